//! Root file systems of the test cluster's images, unpacked once.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;

/// Returns the root file system of an image (`postgres:17`). Builds and unpacks the image if
/// necessary.
pub(crate) fn root(image: &'static str) -> PathBuf {
    static ROOTS: Mutex<BTreeMap<&str, PathBuf>> = Mutex::new(BTreeMap::new());
    ROOTS
        .lock()
        .unwrap()
        .entry(image)
        .or_insert_with(|| unpack(image))
        .clone()
}

fn unpack(image: &str) -> PathBuf {
    let cluster = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cluster/cluster");
    let output = Command::new(cluster)
        .args(["image", "path", image])
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(output.status.success(), "no image {image}");
    let archive = PathBuf::from(String::from_utf8(output.stdout).unwrap().trim());
    cached_directory(archive.file_stem().unwrap().to_str().unwrap(), |root| {
        let mut layer = Command::new("tar")
            .arg("-xOf")
            .arg(&archive)
            .arg("layer.tar")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let from = layer.stdout.take().unwrap();
        let unpacked = Command::new("tar")
            .args(["-xp", "-C"])
            .arg(root)
            .stdin(from)
            .status()
            .unwrap();
        assert!(
            unpacked.success() && layer.wait().unwrap().success(),
            "{} cannot be unpacked",
            archive.display()
        );
    })
}

/// Returns a directory that is filled once and kept for later runs. An interrupted run leaves only
/// a `.part`, which is replaced.
pub(crate) fn cached_directory(name: &str, fill: impl FnOnce(&Path)) -> PathBuf {
    let all = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scripts");
    fs::create_dir_all(&all).unwrap();
    let lock = File::create(all.join(format!("{name}.lock"))).unwrap();
    lock.lock().unwrap();
    let directory = all.join(name);
    if !directory.exists() {
        let part = all.join(format!("{name}.part"));
        if part.exists() {
            fs::remove_dir_all(&part).unwrap();
        }
        fs::create_dir(&part).unwrap();
        fill(&part);
        fs::rename(&part, &directory).unwrap();
    }
    directory
}
