//! Checks the target: blocks are read back from the disk, and the tree is compared with the
//! listing.

use std::num::NonZeroU64;

use rustix::fs::{Advice, OFlags};
use rustix::io::Errno;

use super::block::{self, BlockReader, HOLE, UNKNOWN};
use super::entry::{Entry, Kind};
use super::fault::{DisplayPath, Fault};
use super::frame::Portion;
use super::listing::Listing;
use super::metadata::is_kept;
use super::root::Root;
use super::walk::{OnVanished, resolve_hard_links, walk};

/// Maximum number of differences described.
const MAX_EXAMPLES: usize = 10;

/// Reads blocks from the disk, not from the page cache, and returns those that differ as portion
/// and block.
pub(super) fn read_back(root: &Root, portions: &[Portion]) -> Result<Vec<(u32, u32)>, Fault> {
    let mut different = Vec::new();
    for (number, portion) in (0_u32..).zip(portions) {
        let end = portion
            .first
            .saturating_add(u32::try_from(portion.hashes.len()).unwrap_or(u32::MAX));
        if end > block::count(portion.size) {
            return Err(Fault::protocol(format!(
                "invalid request to read back {}: beyond its end",
                DisplayPath(&portion.path)
            )));
        }
        match differing_blocks(root, portion, end) {
            Ok(blocks) => different.extend(blocks.into_iter().map(|block| (number, block))),
            // Missing or of another type: all blocks differ.
            Err(Errno::NOENT | Errno::NXIO | Errno::LOOP | Errno::NOTDIR) => {
                different.extend((portion.first..end).map(|block| (number, block)));
            }
            Err(errno) => return Err(Fault::at("read back", &portion.path, errno)),
        }
    }
    Ok(different)
}

fn differing_blocks(root: &Root, portion: &Portion, end: u32) -> Result<Vec<u32>, Errno> {
    let (file, found) = root.file(&portion.path, OFlags::RDONLY)?;
    if found.stx_size != portion.size {
        return Ok((portion.first..end).collect());
    }
    let start = block::offset(portion.first);
    let length = block::offset(end).min(portion.size) - start;
    // Only clean pages can be dropped from the page cache: every pass ends with a sync of the file
    // system.
    rustix::fs::fadvise(&file, start, NonZeroU64::new(length), Advice::DontNeed)?;
    let reader = BlockReader::of(&file, portion.size, portion.first..end)?;
    let mut buffer = Vec::new();
    let mut different = Vec::new();
    for (index, expected) in (portion.first..).zip(&portion.hashes) {
        let found = reader.hash(index, &mut buffer)?;
        let length = block::length(portion.size, index);
        // Zeros are hashed only if one side has a hole and the other does not, which is rare.
        let equal =
            found == *expected || hole_as_zeros(found, length) == hole_as_zeros(*expected, length);
        if found == UNKNOWN || !equal {
            different.push(index);
        }
    }
    Ok(different)
}

/// A hole and a block of zeros have the same contents, and file systems may convert one to the
/// other.
fn hole_as_zeros(hash: block::Hash, length: usize) -> block::Hash {
    if hash == HOLE {
        block::hash(&vec![0; length])
    } else {
        hash
    }
}

/// Compares the tree with the listing. Returns the number of differences and a description of the
/// first ones.
pub(super) fn compare_listing(root: &Root, listing: &Listing) -> Result<(u64, Vec<String>), Fault> {
    let mut existing = walk(root, OnVanished::Fault)?;
    resolve_hard_links(&mut existing);
    let mut differences = Vec::new();
    let mut found = existing.iter().map(|scanned| &scanned.entry).peekable();
    let name = |entries: &dyn Fn(u32) -> Vec<u8>, entry: &Entry| match entry.kind {
        Kind::File {
            first_link: Some(first_link),
            ..
        } => Some(entries(first_link)),
        Kind::File {
            first_link: None, ..
        }
        | Kind::Directory
        | Kind::Symlink { .. }
        | Kind::Fifo
        | Kind::Device { .. }
        | Kind::Socket => None,
    };
    let on_source = |at: u32| listing.entries()[at as usize].path.clone();
    let on_target = |at: u32| existing[at as usize].entry.path.clone();
    for desired in listing.entries() {
        while let Some(extra) = found.next_if(|entry| entry.path < desired.path) {
            differences.push(format!("{}: not on the source", DisplayPath(&extra.path)));
        }
        let Some(entry) = found.next_if(|entry| entry.path == desired.path) else {
            differences.push(format!("{}: missing", DisplayPath(&desired.path)));
            continue;
        };
        let linked = name(&on_source, desired) == name(&on_target, entry);
        if let Some(what) = difference(desired, entry, linked) {
            differences.push(format!("{}: {what}", DisplayPath(&desired.path)));
        }
    }
    differences
        .extend(found.map(|extra| format!("{}: not on the source", DisplayPath(&extra.path))));
    let count = differences.len() as u64;
    differences.truncate(MAX_EXAMPLES);
    Ok((count, differences))
}

fn difference(desired: &Entry, found: &Entry, linked: bool) -> Option<&'static str> {
    match (&desired.kind, &found.kind) {
        (Kind::File { size, .. }, Kind::File { size: other, .. }) if size != other => {
            return Some("size");
        }
        (Kind::File { .. }, Kind::File { .. }) if !linked => return Some("hard link"),
        (Kind::File { .. }, Kind::File { .. }) => {}
        (kind, other) if kind != other => return Some("kind"),
        _ => {}
    }
    if is_kept(desired, found) {
        return None;
    }
    desired.metadata.difference(&found.metadata)
}
