//! Checks the free space of the target before the first byte is written: a disk that fills up later
//! costs the whole copy.

use rustix::fs::fstatvfs;

use super::event::FaultKind;
use super::fault::Fault;
use super::root::Root;
use super::walk::ScannedEntry;

/// The same tree takes more space on some file systems: 1/20 is added.
const MARGIN: u64 = 20;

/// Refuses a copy that does not fit. Space that the target already uses for the copy counts as
/// free.
pub(super) fn check(
    root: &Root,
    existing: &[ScannedEntry],
    allocated: u64,
    inodes: u64,
) -> Result<(), Fault> {
    let free = fstatvfs(root.fd())
        .map_err(|errno| Fault::system("read the free space of the target", errno))?;
    let used = existing
        .iter()
        .map(|scanned| scanned.allocated / u64::from(scanned.names.max(1)))
        .sum();
    let as_root = rustix::process::geteuid().is_root();
    let blocks = if as_root { free.f_bfree } else { free.f_bavail };
    let available = blocks.saturating_mul(free.f_frsize);
    if let Some(missing) = missing(allocated, used, available) {
        let message = format!(
            "the target has {available} bytes free and already holds {used}; the source needs \
             {allocated}: {missing} more required, including a margin of 5%"
        );
        return Err(Fault::new(FaultKind::NoSpace, message));
    }
    // Some file systems create inodes on demand and report a total of 0.
    if free.f_files > 0
        && let Some(missing) = missing(inodes, existing.len() as u64, free.f_ffree)
    {
        let message = format!(
            "the target has {} free inodes, the source needs {inodes}: {missing} more required",
            free.f_ffree
        );
        return Err(Fault::new(FaultKind::NoSpace, message));
    }
    Ok(())
}

fn missing(desired: u64, used: u64, available: u64) -> Option<u64> {
    let more = desired.saturating_sub(used);
    let more = more.saturating_add(more / MARGIN);
    (more > available).then(|| more - available)
}

#[cfg(test)]
mod tests {
    use super::missing;

    #[test]
    fn only_missing_data_needs_free_space_plus_the_margin() {
        assert_eq!(missing(1000, 0, 1050), None);
        assert_eq!(missing(1000, 0, 1049), Some(1));
        assert_eq!(missing(1000, 1000, 0), None);
        assert_eq!(missing(1000, 900, 0), Some(105));
        assert_eq!(missing(0, 500, 0), None);
    }
}
