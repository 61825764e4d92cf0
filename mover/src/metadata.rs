//! Sets owner, mode, attributes and times of an entry on the target. The order matters: a change of
//! owner clears set-user-ID bits and capabilities, and every change of contents updates the times.

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, Gid, Mode, OFlags, Timestamps, Uid};
use rustix::io::Errno;

use super::attribute;
use super::entry::{Entry, Kind, Metadata};
use super::fault::Fault;
use super::owners::may_be_mount_point;
use super::root::entry_path;
use super::walk::{ScannedEntry, scan_entry};

/// Returns whether an entry is the root of the volume and owned by another user, as provisioners
/// create it for pods that do not run as root. This process cannot change its metadata, nor could
/// the member.
pub(super) fn is_foreign_root(entry: &Entry) -> bool {
    let euid = rustix::process::geteuid();
    entry.path.is_empty() && !euid.is_root() && entry.metadata.owner != euid.as_raw()
}

/// Returns whether an entry of the target keeps its metadata, because only root could change that:
/// the root of the volume, and the mount points on a volume that a member has used.
pub(super) fn is_kept(desired: &Entry, found: &Entry) -> bool {
    if found.path.is_empty() {
        return is_foreign_root(desired) && is_foreign_root(found);
    }
    !rustix::process::geteuid().is_root() && may_be_mount_point(found)
}

/// Sets everything that differs from `found`, the current state of the entry.
pub(super) fn set(
    directory: &OwnedFd,
    name: &[u8],
    desired: &Entry,
    found: ScannedEntry,
) -> Result<(), Fault> {
    if is_kept(desired, &found.entry) {
        return Ok(());
    }
    let path = desired.path.as_slice();
    let is_link = matches!(desired.kind, Kind::Symlink { .. });
    let mut found = found.entry.metadata;
    let goal = &desired.metadata;
    if (found.owner, found.group) != (goal.owner, goal.group) {
        chown(directory, name, goal).map_err(|errno| {
            let action = format!("change to owner {} and group {}:", goal.owner, goal.group);
            Fault::at(&action, path, errno)
        })?;
        found = scan_entry(directory, name, path)
            .map_err(|errno| Fault::at("read the metadata of", path, errno))?
            .entry
            .metadata;
    }

    let set_mode = |mode| {
        chmod(directory, name, mode).map_err(|errno| Fault::at("set the mode of", path, errno))
    };
    if found.mode != goal.mode && !is_link {
        set_mode(goal.mode)?;
    }
    if found.attributes != goal.attributes {
        // Even the owner needs the permission to write for an attribute named `user.*`.
        // https://man7.org/linux/man-pages/man7/xattr.7.html
        let writable = goal.mode | Mode::WUSR.bits();
        let is_read_only = goal.mode != writable && !is_link;
        if is_read_only {
            set_mode(writable)?;
        }
        attribute::write(directory, name, &goal.attributes, &found.attributes)
            .map_err(|errno| Fault::at("set the extended attributes of", path, errno))?;
        if is_read_only {
            set_mode(goal.mode)?;
        }
    }

    if found.modified != goal.modified {
        set_times(directory, name, goal)
            .map_err(|errno| Fault::at("set the times of", path, errno))?;
    }
    Ok(())
}

fn chown(directory: &OwnedFd, name: &[u8], goal: &Metadata) -> Result<(), Errno> {
    let (owner, group) = (Uid::from_raw(goal.owner), Gid::from_raw(goal.group));
    rustix::fs::chownat(
        directory,
        name,
        Some(owner),
        Some(group),
        AtFlags::SYMLINK_NOFOLLOW,
    )
}

fn set_times(directory: &OwnedFd, name: &[u8], goal: &Metadata) -> Result<(), Errno> {
    let times = Timestamps {
        last_access: goal.accessed.timespec(),
        last_modification: goal.modified.timespec(),
    };
    rustix::fs::utimensat(directory, name, &times, AtFlags::SYMLINK_NOFOLLOW)
}

/// Sets the mode of the entry itself, not of the target of a link. `fchmodat2` exists only since
/// Linux 6.6.
pub(super) fn chmod(directory: &OwnedFd, name: &[u8], mode: u32) -> Result<(), Errno> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let entry = rustix::fs::openat(directory, name, flags, Mode::empty())?;
    let mut path = entry_path(&entry, b"");
    path.pop();
    rustix::fs::chmod(path, Mode::from_raw_mode(mode))
}
