//! Lists a volume, sorted by path: a directory comes before its contents.

use std::collections::HashMap;
use std::os::fd::OwnedFd;

use rustix::fs::{Dir, FileType, Statx};
use rustix::io::Errno;

use super::attribute;
use super::clock::Time;
use super::entry::{Entry, Kind, Metadata};
use super::event::FaultKind;
use super::fault::{DisplayPath, Fault};
use super::parallel;
use super::root::{Root, file_type, stat};

/// Part of the file system, not of the data.
pub(super) const LOST_AND_FOUND: &[u8] = b"lost+found";

/// Whether a volume has that directory, which no listing contains.
pub(super) fn has_lost_and_found(root: &Root) -> bool {
    stat(root.fd(), LOST_AND_FOUND).is_ok_and(|found| file_type(&found) == FileType::Directory)
}

/// How to handle an entry that disappears while it is listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnVanished {
    /// The volume is in use.
    Allowed,
    /// An error: all writers should be stopped.
    Fault,
}

/// An entry with the metadata that only its own file system uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ScannedEntry {
    pub(super) entry: Entry,
    pub(super) inode: u64,
    pub(super) changed: Time,
    /// The number of hard links.
    pub(super) names: u32,
    /// The allocated space in bytes.
    pub(super) allocated: u64,
}

impl ScannedEntry {
    /// Returns the values of which at least one changes with every write.
    pub(super) fn version(&self) -> (&[u8], &Kind, u64, Time, u32) {
        (
            &self.entry.path,
            &self.entry.kind,
            self.inode,
            self.changed,
            self.names,
        )
    }
}

/// Lists a volume.
pub(super) fn walk(root: &Root, vanishing: OnVanished) -> Result<Vec<ScannedEntry>, Fault> {
    let root_entry = scan_entry(root.fd(), b".", &[])
        .map_err(|errno| Fault::at("read the metadata of", b"", errno))?;
    let mut scanned = vec![root_entry];
    let mut level = vec![Vec::new()];
    while !level.is_empty() {
        let lists = parallel::map(root, &level, |root, path| list(root, path, vanishing))?;
        let first = scanned.len();
        scanned.extend(lists.into_iter().flatten());
        level = scanned[first..]
            .iter()
            .filter(|one| one.entry.kind == Kind::Directory)
            .map(|one| one.entry.path.clone())
            .collect();
    }
    scanned.sort_unstable_by(|one, other| one.entry.path.cmp(&other.entry.path));
    Ok(scanned)
}

/// Lists one directory.
fn list(root: &Root, path: &[u8], vanishing: OnVanished) -> Result<Vec<ScannedEntry>, Fault> {
    let (directory, names) = match read_directory(root, path) {
        Ok(found) => found,
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) if vanishing == OnVanished::Allowed => {
            return Ok(Vec::new());
        }
        Err(Errno::NOENT) => return Err(vanished_error(path)),
        Err(errno) => return Err(Fault::at("list", path, errno)),
    };
    let mut scanned = Vec::with_capacity(names.len());
    for name in names {
        let full = if path.is_empty() {
            name.clone()
        } else {
            [path, b"/".as_slice(), &name].concat()
        };
        scanned.extend(visit_entry(root, &directory, &name, &full, vanishing)?);
    }
    Ok(scanned)
}

fn vanished_error(path: &[u8]) -> Fault {
    Fault::new(
        FaultKind::Changing,
        format!(
            "{} was deleted although all writers should be stopped",
            DisplayPath(path)
        ),
    )
}

fn read_directory(
    root: &Root,
    path: &[u8],
) -> Result<(std::sync::Arc<OwnedFd>, Vec<Vec<u8>>), Errno> {
    let directory = root.directory(path)?;
    let mut names = Vec::new();
    for entry in Dir::read_from(&directory)? {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if name != b"." && name != b".." {
            names.push(name.to_vec());
        }
    }
    Ok((directory, names))
}

/// `None` for an entry that is not copied.
fn visit_entry(
    root: &Root,
    directory: &OwnedFd,
    name: &[u8],
    path: &[u8],
    vanishing: OnVanished,
) -> Result<Option<ScannedEntry>, Fault> {
    let found = match stat(directory, name) {
        Err(Errno::NOENT) if vanishing == OnVanished::Allowed => return Ok(None),
        Err(Errno::NOENT) => return Err(vanished_error(path)),
        found => found.map_err(|errno| Fault::at("read the metadata of", path, errno))?,
    };
    if !root.is_same_mount(&found) {
        let message = format!(
            "{} is a mount point: other file systems inside the volume are not copied",
            DisplayPath(path)
        );
        return Err(Fault::new(FaultKind::Unsupported, message));
    }
    if path == LOST_AND_FOUND && file_type(&found) == FileType::Directory {
        return Ok(None);
    }
    match entry_from_stat(directory, name, path, &found) {
        Ok(one) => Ok(Some(one)),
        Err(Errno::NOENT) if vanishing == OnVanished::Allowed => Ok(None),
        Err(errno) => Err(Fault::at("read the attributes of", path, errno)),
    }
}

/// Reads one directory entry.
pub(super) fn scan_entry(
    directory: &OwnedFd,
    name: &[u8],
    path: &[u8],
) -> Result<ScannedEntry, Errno> {
    entry_from_stat(directory, name, path, &stat(directory, name)?)
}

fn entry_from_stat(
    directory: &OwnedFd,
    name: &[u8],
    path: &[u8],
    found: &Statx,
) -> Result<ScannedEntry, Errno> {
    let is_link = file_type(found) == FileType::Symlink;
    let target = if is_link {
        rustix::fs::readlinkat(directory, name, Vec::new())?.into_bytes()
    } else {
        Vec::new()
    };
    let kind = Kind::of(found, target).ok_or(Errno::OPNOTSUPP)?;
    let metadata = Metadata::of(found, attribute::read(directory, name)?);
    Ok(ScannedEntry {
        entry: Entry {
            path: path.to_vec(),
            kind,
            metadata,
        },
        inode: found.stx_ino,
        changed: Time {
            seconds: found.stx_ctime.tv_sec,
            nanoseconds: found.stx_ctime.tv_nsec,
        },
        names: found.stx_nlink,
        // `st_blocks` counts units of 512 bytes on every file system.
        allocated: found.stx_blocks.saturating_mul(512),
    })
}

/// Makes every additional name of a file refer to its first one, with the same size and metadata:
/// the file may have been written between the visits of its names.
pub(super) fn resolve_hard_links(scanned: &mut [ScannedEntry]) {
    let mut first: HashMap<u64, (u32, u64, Metadata)> = HashMap::new();
    for (
        at,
        ScannedEntry {
            entry,
            inode,
            names,
            ..
        },
    ) in (0_u32..).zip(scanned)
    {
        if let Kind::File { size, .. } = entry.kind
            && *names > 1
        {
            let (of, size, metadata) = first
                .entry(*inode)
                .or_insert_with(|| (at, size, entry.metadata.clone()));
            entry.kind = Kind::File {
                size: *size,
                first_link: (*of != at).then_some(*of),
            };
            entry.metadata.clone_from(metadata);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_names_of_a_file_get_the_size_of_the_first_one() {
        let mut scanned = [5, 9].map(|size| ScannedEntry {
            entry: Entry {
                path: Vec::new(),
                kind: Kind::File {
                    size,
                    first_link: None,
                },
                metadata: Metadata::default(),
            },
            inode: 1,
            changed: Time::default(),
            names: 2,
            allocated: 0,
        });
        resolve_hard_links(&mut scanned);
        assert_eq!(
            scanned.map(|one| one.entry.kind),
            [None, Some(0)].map(|first_link| Kind::File {
                size: 5,
                first_link
            })
        );
    }
}
