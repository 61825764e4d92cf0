//! Finds the mover's executable. It is installed beside the plugin, one file per node architecture,
//! and is static: it runs in any image.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Why the mover cannot be copied into a pod.
#[derive(Debug, thiserror::Error)]
pub enum NoMover {
    /// The file does not exist.
    #[error("{} not found: `make install` builds it, or prints what it needs", .0.display())]
    Missing(PathBuf),
    /// The file cannot be read.
    #[error("cannot read {}: {error}", .path.display())]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// The file is not a static program for this architecture.
    #[error(
        "{} is not a static Linux program for {architecture}: `make install` builds one",
        .path.display()
    )]
    Unfit {
        /// The path of the file.
        path: PathBuf,
        /// The architecture of the node, as in the label `kubernetes.io/arch`.
        architecture: String,
    },
}

/// Finds the mover for an architecture (`amd64`, `arm64`) beside the plugin's real executable. krew
/// installs only a symbolic link.
pub fn find_mover(executable: &Path, architecture: &str) -> Result<PathBuf, NoMover> {
    let unreadable = |path: &Path, error| NoMover::Unreadable {
        path: path.to_owned(),
        error,
    };
    let real = fs::canonicalize(executable).map_err(|error| unreadable(executable, error))?;
    let path = real.with_file_name(format!("stateful-mover-linux-{architecture}"));
    match fs::read(&path) {
        Ok(program) if is_static(&program, architecture) => Ok(path),
        Ok(_) => Err(NoMover::Unfit {
            path,
            architecture: architecture.to_owned(),
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(NoMover::Missing(path)),
        Err(error) => Err(unreadable(&path, error)),
    }
}

/// Program header type of a dynamic loader (`PT_INTERP`).
const INTERPRETER: [u8; 4] = 3_u32.to_le_bytes();

/// Returns whether a file is a 64-bit ELF program for this architecture without a dynamic loader.
fn is_static(program: &[u8], architecture: &str) -> bool {
    // Offsets in the ELF header: machine, then offset, size and number of the program headers.
    let machine = match architecture {
        "amd64" => 62,
        "arm64" => 183,
        _ => return false,
    };
    let read_u16 = |at: usize| {
        program
            .get(at..at + 2)
            .map(|bytes| usize::from(bytes[0]) | usize::from(bytes[1]) << 8)
    };
    let header = || {
        let offset = program
            .get(32..40)?
            .try_into()
            .ok()
            .map(u64::from_le_bytes)?;
        Some((usize::try_from(offset).ok()?, read_u16(54)?, read_u16(56)?))
    };
    if !program.starts_with(b"\x7fELF\x02\x01") || read_u16(18) != Some(machine) {
        return false;
    }
    let Some((offset, size, count)) = header() else {
        return false;
    };
    let mut kinds = (0..count).map(|number| {
        program
            .get(offset + number * size..)
            .and_then(|header| header.get(..4))
    });
    count > 0 && kinds.all(|kind| kind.is_some_and(|kind| kind != INTERPRETER))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{NoMover, find_mover, is_static};

    /// An ELF header with two program headers.
    fn elf(machine: u8, kinds: [u8; 2]) -> Vec<u8> {
        let mut file = vec![0; 64 + 2 * 56];
        file[..6].copy_from_slice(b"\x7fELF\x02\x01");
        (file[18], file[32], file[54], file[56]) = (machine, 64, 56, 2);
        (file[64], file[64 + 56]) = (kinds[0], kinds[1]);
        file
    }

    #[test]
    fn only_static_programs_for_the_architecture_are_accepted() {
        assert!(is_static(&elf(62, [1, 2]), "amd64"));
        assert!(is_static(&elf(183, [1, 2]), "arm64"));
        assert!(!is_static(&elf(62, [1, 3]), "amd64"));
        assert!(!is_static(&elf(62, [1, 2]), "arm64"));
        assert!(!is_static(&elf(62, [1, 2]), "s390x"));
        assert!(!is_static(&elf(62, [1, 2])[..100], "amd64"));
        assert!(!is_static(b"#!/bin/sh", "amd64"));
    }

    #[test]
    #[cfg(unix)]
    fn the_mover_is_found_beside_the_real_executable() {
        let directory = tempfile::TempDir::new().unwrap();
        let (plugin, linked) = (
            directory.path().join("kubectl-stateful"),
            directory.path().join("bin"),
        );
        fs::write(&plugin, b"").unwrap();
        std::os::unix::fs::symlink(&plugin, &linked).unwrap();
        assert!(matches!(
            find_mover(&linked, "amd64"),
            Err(NoMover::Missing(_))
        ));
        let mover = directory.path().join("stateful-mover-linux-amd64");
        fs::write(&mover, b"#!/bin/sh").unwrap();
        assert!(matches!(
            find_mover(&linked, "amd64"),
            Err(NoMover::Unfit { .. })
        ));
        fs::write(&mover, elf(62, [1, 1])).unwrap();
        assert_eq!(
            find_mover(&linked, "amd64").unwrap(),
            fs::canonicalize(mover).unwrap()
        );
    }
}
