//! Describes a volume: counts and, on request, a digest that is equal for volumes with equal contents.

use std::collections::BTreeSet;

use rustix::fs::OFlags;

use super::block::{self, BlockReader, Contents as Found};
use super::codec::Encoder;
use super::entry::{Entry, Kind, Metadata};
use super::event::{Contents, Event};
use super::fault::{DisplayPath, Fault};
use super::progress::EventWriter;
use super::request::ManifestRequest;
use super::root::Root;
use super::walk::{OnVanished, ScannedEntry, resolve_hard_links, walk};

/// Maximum number of links listed as examples.
const MAX_EXAMPLES: usize = 10;

/// Lists a volume and prints its manifest. A digest requires that all writers are stopped.
pub(super) fn manifest(request: &ManifestRequest, events: &EventWriter) -> Result<(), Fault> {
    let root = Root::open(&request.root)?;
    let mut scanned = walk(&root, if request.digest { OnVanished::Fault } else { OnVanished::Allowed })?;
    let sockets = remove_sockets(&mut scanned);
    resolve_hard_links(&mut scanned);
    let digest = if request.digest { Some(digest(&root, &scanned)?) } else { None };
    events.write(&Event::Manifest { contents: contents(&scanned, sockets), digest });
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
    let mut contents = Contents { sockets, ..Contents::default() };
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

fn digest(root: &Root, scanned: &[ScannedEntry]) -> Result<String, Fault> {
    let mut hasher = blake3::Hasher::new();
    for one in scanned {
        // The access time is not part of the digest.
        let accessed = super::clock::Time::default();
        let metadata = Metadata { accessed, ..one.entry.metadata.clone() };
        let mut line = Encoder::default();
        Entry { metadata, ..one.entry.clone() }.encode(&mut line);
        hasher.update(&line.0);
        if let Kind::File { size, first_link: None } = one.entry.kind {
            let content = hash_file(root, &one.entry.path, size)?;
            hasher.update(content.as_bytes());
        }
    }
    Ok(hasher.finalize().to_string())
}

fn hash_file(root: &Root, path: &[u8], size: u64) -> Result<blake3::Hash, Fault> {
    let failed = |errno| Fault::at("read", path, errno);
    let (file, _) = root.file(path, OFlags::RDONLY).map_err(failed)?;
    let reader = BlockReader::of(&file, size, 0..block::count(size)).map_err(failed)?;
    let mut content = blake3::Hasher::new();
    let mut buffer = Vec::new();
    for index in 0..block::count(size) {
        match reader.read(index, &mut buffer).map_err(failed)? {
            Found::Short => return Err(super::copy::source_changed(path)),
            Found::Hole => _ = content.update(&vec![0; block::length(size, index)]),
            Found::Data(_) => _ = content.update(&buffer),
        }
    }
    Ok(content.finalize())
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
            assert_eq!(points_outside(path, target), expected, "{path:?} -> {target:?}");
        }
    }
}
