//! Describes a volume: counts, and a fingerprint that changes with every write.

use std::collections::BTreeSet;

use super::entry::Kind;
use super::event::{Contents, Event};
use super::fault::{DisplayPath, Fault};
use super::frame::encode;
use super::progress::EventWriter;
use super::request::ManifestRequest;
use super::root::Root;
use super::walk::{OnVanished, ScannedEntry, resolve_hard_links, walk};

/// Maximum number of links listed as examples.
const MAX_EXAMPLES: usize = 10;

/// Lists a volume and prints its manifest.
pub(super) fn manifest(request: &ManifestRequest, events: &EventWriter) -> Result<(), Fault> {
    let root = Root::open(&request.root)?;
    let mut scanned = walk(&root, OnVanished::Allowed)?;
    let sockets = remove_sockets(&mut scanned);
    resolve_hard_links(&mut scanned);
    events.write(&Event::Manifest {
        contents: contents(&scanned, sockets),
        fingerprint: fingerprint(&scanned),
    });
    Ok(())
}

/// Removes sockets from a listing and returns their number.
pub(super) fn remove_sockets(scanned: &mut Vec<ScannedEntry>) -> u64 {
    let before = scanned.len();
    scanned.retain(|one| one.entry.kind != Kind::Socket);
    (before - scanned.len()) as u64
}

/// Counts the entries of a listing.
pub(super) fn contents(scanned: &[ScannedEntry], sockets: u64) -> Contents {
    let mut contents = Contents {
        sockets,
        ..Contents::default()
    };
    let (mut owners, mut groups) = (BTreeSet::new(), BTreeSet::new());
    for one in scanned {
        owners.insert(one.entry.metadata.owner);
        groups.insert(one.entry.metadata.group);
        let mut is_extra_link = false;
        match &one.entry.kind {
            Kind::Directory => contents.directories += 1,
            Kind::File { size, first_link } => {
                contents.files += 1;
                is_extra_link = first_link.is_some();
                contents.links += u64::from(is_extra_link);
                contents.bytes += if is_extra_link { 0 } else { *size };
            }
            Kind::Symlink { target } => {
                contents.symlinks += 1;
                if points_outside(&one.entry.path, target) {
                    contents.external_links += 1;
                    if contents.external_link_examples.len() < MAX_EXAMPLES {
                        contents.external_link_examples.push(format!(
                            "{} -> {}",
                            DisplayPath(&one.entry.path),
                            DisplayPath(target)
                        ));
                    }
                }
            }
            Kind::Fifo => contents.fifos += 1,
            Kind::Device { .. } => contents.devices += 1,
            Kind::Socket => contents.sockets += 1,
        }
        if !is_extra_link {
            contents.inodes += 1;
            contents.allocated_bytes += one.allocated;
        }
    }
    contents.owners = owners.into_iter().collect();
    contents.groups = groups.into_iter().collect();
    contents
}

/// Returns whether a symbolic link points outside the volume, judging by its text only.
fn points_outside(path: &[u8], target: &[u8]) -> bool {
    if target.starts_with(b"/") {
        return true;
    }
    let mut depth = path.split(|byte| *byte == b'/').count().saturating_sub(1);
    for component in target.split(|byte| *byte == b'/') {
        match component {
            b"" | b"." => {}
            b".." if depth == 0 => return true,
            b".." => depth -= 1,
            _ => depth += 1,
        }
    }
    false
}

/// Hashes the identity and the change time of all entries.
pub(super) fn fingerprint(scanned: &[ScannedEntry]) -> String {
    let (mut hasher, mut bytes) = (blake3::Hasher::new(), Vec::new());
    for one in scanned {
        bytes.clear();
        encode(&one.version(), &mut bytes);
        hasher.update(&bytes);
    }
    hasher.finalize().to_string()
}

#[cfg(test)]
mod tests {
    use super::points_outside;

    #[test]
    fn links_that_point_outside_the_volume_are_recognised() {
        let cases: [(&[u8], &[u8], bool); 8] = [
            (b"pg_wal", b"/wal", true),
            (b"pg_wal", b"wal", false),
            (b"a", b"..", true),
            (b"a/b", b"..", false),
            (b"a/b", b"../..", true),
            (b"a/b/c", b"./../../d", false),
            (b"a/b", b"x/../../../y", true),
            (b"a", b"", false),
        ];
        for (path, target, expected) in cases {
            assert_eq!(
                points_outside(path, target),
                expected,
                "{path:?} -> {target:?}"
            );
        }
    }
}
