//! Makes the target's tree match the listing: removes extra entries and creates missing ones,
//! without contents.

use std::collections::HashMap;
use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, Dev, FileType, Mode, OFlags, makedev};
use rustix::io::Errno;

use super::entry::{Entry, Kind, Node};
use super::fault::Fault;
use super::frame::ExistingFile;
use super::listing::Listing;
use super::metadata::chmod;
use super::parallel;
use super::root::Root;
use super::walk::{LOST_AND_FOUND, ScannedEntry};

/// Modes that let a process without root access its own files. The final modes are set at the end
/// of the pass.
const PRIVATE_FILE_MODE: u32 = 0o600;
const PRIVATE_DIRECTORY_MODE: u32 = 0o700;

/// The result of reconciling the target.
#[derive(Debug, Default)]
pub(super) struct Reconciliation {
    /// Files that already existed.
    pub(super) existing_files: Vec<ExistingFile>,
    /// Number of removed entries.
    pub(super) removed: u64,
}

/// Reconciles the tree; `existing` is its current listing.
pub(super) fn reconcile(
    root: &Root,
    listing: &Listing,
    existing: &[ScannedEntry],
) -> Result<Reconciliation, Fault> {
    let mut result = Reconciliation::default();
    if !rustix::process::geteuid().is_root() {
        grant_owner_access(root, existing)?;
    }
    let kept = remove_stale(root, listing, existing, &mut result)?;
    let mut missing = Vec::new();
    for (at, entry) in (0_u32..).zip(listing.entries()).skip(1) {
        if matches!(
            entry.kind,
            Kind::File {
                first_link: Some(_),
                ..
            }
        ) {
            // Hard links are created at the end, when the file they refer to exists.
            continue;
        }
        match (kept.get(&at), &entry.kind) {
            (None, Kind::Directory) => create_entry(root, entry)?,
            (None, _) => missing.push(entry),
            (Some(scanned), Kind::File { size, .. }) => {
                let Kind::File { size: old_size, .. } = scanned.entry.kind else {
                    continue;
                };
                result.existing_files.push(ExistingFile {
                    file: at,
                    size: old_size,
                    modified: scanned.entry.metadata.modified,
                });
                if old_size != *size {
                    resize(root, &entry.path, *size)?;
                }
            }
            (Some(_), _) => {}
        }
    }
    parallel::map(root, &missing, |root, entry| create_entry(root, entry))?;
    Ok(result)
}

/// Removes the empty `lost+found` of a new file system. A server that has not had one may refuse
/// it, as Kafka does, and `fsck` creates it again when it needs it. One with files stays, and so
/// does one that the owner of the root protects.
pub(super) fn remove_lost_and_found(root: &Root) -> Result<(), Fault> {
    match rustix::fs::unlinkat(root.fd(), LOST_AND_FOUND, AtFlags::REMOVEDIR) {
        Ok(())
        | Err(
            Errno::NOENT
            | Errno::NOTDIR
            | Errno::NOTEMPTY
            | Errno::EXIST
            | Errno::ACCESS
            | Errno::PERM,
        ) => Ok(()),
        Err(errno) => Err(Fault::at("remove", LOST_AND_FOUND, errno)),
    }
}

fn grant_owner_access(root: &Root, existing: &[ScannedEntry]) -> Result<(), Fault> {
    for scanned in existing {
        let needed = match scanned.entry.kind {
            Kind::Directory => PRIVATE_DIRECTORY_MODE,
            Kind::File { .. } => PRIVATE_FILE_MODE,
            Kind::Symlink { .. } | Kind::Fifo | Kind::Device { .. } | Kind::Socket => continue,
        };
        let mode = scanned.entry.metadata.mode;
        if mode & needed != needed {
            let path = &scanned.entry.path;
            let (directory, name) = root
                .open_parent(path)
                .map_err(|errno| Fault::at("open", path, errno))?;
            chmod(&directory, name, mode | needed)
                .map_err(|errno| Fault::at("set the mode of", path, errno))?;
        }
    }
    Ok(())
}

/// Removes entries that are not listed, have another type, or are hard links to the wrong file.
/// Returns the remaining entries by their index in the listing.
fn remove_stale<'s>(
    root: &Root,
    listing: &Listing,
    existing: &'s [ScannedEntry],
    result: &mut Reconciliation,
) -> Result<HashMap<u32, &'s ScannedEntry>, Fault> {
    let mut kept: HashMap<u32, &ScannedEntry> = HashMap::new();
    let mut shared: HashMap<u64, u32> = HashMap::new();
    let mut stale: Vec<&ScannedEntry> = Vec::new();
    for scanned in existing.iter().skip(1) {
        let listed = listing
            .find(&scanned.entry.path)
            .filter(|(_, entry)| entry.kind.is_reusable_for(&scanned.entry.kind));
        let Some((at, entry)) = listed else {
            stale.push(scanned);
            continue;
        };
        let at = u32::try_from(at).unwrap_or(u32::MAX);
        if let Kind::File { first_link, .. } = entry.kind
            && scanned.names > 1
            && *shared
                .entry(scanned.inode)
                .or_insert(first_link.unwrap_or(at))
                != first_link.unwrap_or(at)
        {
            stale.push(scanned);
            continue;
        }
        kept.insert(at, scanned);
    }
    // Sorted by path, a directory comes before its contents. It must be removed after them.
    for scanned in stale.iter().rev() {
        remove(root, &scanned.entry)?;
        result.removed += 1;
    }
    Ok(kept)
}

fn remove(root: &Root, entry: &Entry) -> Result<(), Fault> {
    let flags = if entry.kind == Kind::Directory {
        AtFlags::REMOVEDIR
    } else {
        AtFlags::empty()
    };
    let removed = root
        .open_parent(&entry.path)
        .and_then(|(parent, name)| rustix::fs::unlinkat(&parent, name, flags));
    removed.map_err(|errno| Fault::at("remove", &entry.path, errno))
}

fn resize(root: &Root, path: &[u8], size: u64) -> Result<(), Fault> {
    let resized = root
        .file(path, OFlags::WRONLY)
        .and_then(|(file, _)| rustix::fs::ftruncate(&file, size));
    resized.map_err(|errno| Fault::at("set the size of", path, errno))
}

fn create_entry(root: &Root, entry: &Entry) -> Result<(), Fault> {
    let made = root
        .open_parent(&entry.path)
        .and_then(|(parent, name)| create_entry_in(&parent, name, entry));
    made.map_err(|errno| Fault::at("create", &entry.path, errno))
}

fn create_entry_in(parent: &OwnedFd, name: &[u8], entry: &Entry) -> Result<(), Errno> {
    let private = Mode::from_raw_mode(PRIVATE_FILE_MODE);
    let node =
        |kind: FileType, device: Dev| rustix::fs::mknodat(parent, name, kind, private, device);
    match &entry.kind {
        Kind::Directory => {
            rustix::fs::mkdirat(parent, name, Mode::from_raw_mode(PRIVATE_DIRECTORY_MODE))
        }
        Kind::File { size, .. } => {
            let flags =
                OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let file = rustix::fs::openat(parent, name, flags, private)?;
            if *size > 0 {
                rustix::fs::ftruncate(&file, *size)
            } else {
                Ok(())
            }
        }
        Kind::Symlink { target } => rustix::fs::symlinkat(target.as_slice(), parent, name),
        Kind::Fifo => node(FileType::Fifo, 0),
        Kind::Device {
            node: Node::Character,
            major,
            minor,
        } => node(FileType::CharacterDevice, makedev(*major, *minor)),
        Kind::Device {
            node: Node::Block,
            major,
            minor,
        } => node(FileType::BlockDevice, makedev(*major, *minor)),
        Kind::Socket => Err(Errno::OPNOTSUPP),
    }
}
