//! File systems of a known kind and size. Mounting them needs root.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

pub(crate) fn run(program: &str, arguments: &[&str]) {
    let output = Command::new(program).args(arguments).output().unwrap();
    assert!(
        output.status.success(),
        "{program} {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// A file system in an image file, unmounted when the value is dropped.
pub(crate) struct Disk {
    pub(crate) place: tempfile::TempDir,
}

impl Disk {
    pub(crate) fn new(megabytes: u64, options: &[&str]) -> Self {
        let place = tempfile::TempDir::new().unwrap();
        let (image, mounted) = (place.path().join("image"), place.path().join("mounted"));
        fs::File::create(&image)
            .unwrap()
            .set_len(megabytes << 20)
            .unwrap();
        fs::create_dir(&mounted).unwrap();
        let image = image.to_str().unwrap();
        run(
            "mkfs.ext4",
            &[&["-q", "-F", "-m", "0"], options, &[image]].concat(),
        );
        run("mount", &["-o", "loop", image, mounted.to_str().unwrap()]);
        Self { place }
    }

    /// A file system whose file times and holes the mover does not rely on.
    pub(crate) fn in_memory() -> Self {
        let disk = Self {
            place: tempfile::TempDir::new().unwrap(),
        };
        run(
            "mount",
            &[
                "--mkdir",
                "-t",
                "tmpfs",
                "tmpfs",
                disk.path().to_str().unwrap(),
            ],
        );
        disk
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.place.path().join("mounted")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A process that another test is starting has a copy of all open files for a moment.
        run("umount", &["--lazy", self.path().to_str().unwrap()]);
    }
}
