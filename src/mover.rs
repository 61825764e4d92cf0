//! The program that copies a volume between two pods (mover/README.md), and the messages by which
//! the plugin drives it.

#[path = "../mover/src/event.rs"]
pub mod event;
#[path = "../mover/src/key.rs"]
pub mod key;
#[path = "../mover/src/request.rs"]
pub mod request;

/// Each is empty if `build.rs` had no toolchain for it.
static AMD64: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/mover-amd64"));
static ARM64: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/mover-arm64"));

/// The static program for nodes with this value of the label `kubernetes.io/arch`.
///
/// # Errors
/// If this build has none; with the way to get it.
pub fn program(architecture: &str) -> Result<&'static [u8], String> {
    let (program, machine) = match architecture {
        "amd64" => (AMD64, "x86_64"),
        "arm64" => (ARM64, "aarch64"),
        _ => return Err("the mover runs only on amd64 and arm64 nodes".to_owned()),
    };
    if !program.is_empty() {
        return Ok(program);
    }
    Err(format!(
        "this build has no mover for {architecture} nodes; with cargo-zigbuild from pip or brew, \
         this builds one: `rustup target add {machine}-unknown-linux-musl && cargo install --force \
         --locked --git {}`",
        env!("CARGO_PKG_REPOSITORY")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_architecture_has_its_program_or_a_command_that_needs_no_clone() {
        // <https://refspecs.linuxfoundation.org/elf/gabi4+/ch4.eheader.html>
        for (architecture, machine) in [("amd64", 62), ("arm64", 183)] {
            match program(architecture) {
                Ok(elf) => assert_eq!((&elf[..4], elf[18]), (&b"\x7fELF"[..], machine)),
                Err(why) => assert!(why.contains("cargo install --force --locked --git https://")),
            }
        }
        assert!(program("s390x").is_err());
    }
}
