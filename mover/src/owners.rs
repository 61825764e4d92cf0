//! The owners and groups that a receiver without root can give to its files.

use rustix::fs::{Gid, Mode};

use super::entry::{Entry, Kind};
use super::event::FaultKind;
use super::fault::{DisplayPath, Fault};
use super::listing::Listing;
use super::metadata::is_foreign_root;
use super::request::TakeOwnership;
use super::walk::ScannedEntry;

/// Replaces the owners and groups that this process cannot set with its own, as far as allowed.
/// The rest of the session then creates and compares the changed entries.
pub(super) fn take_ownership(entries: &mut [Entry], allowed: TakeOwnership) -> Result<(), Fault> {
    let euid = rustix::process::geteuid();
    if euid.is_root() {
        return Ok(());
    }
    let groups = own_groups()?;

    for entry in entries {
        let is_allowed = match allowed {
            TakeOwnership::MountPoints => may_be_mount_point(entry),
            TakeOwnership::All => true,
        };
        // The provisioner has created the root of the volume.
        if !is_allowed || entry.path.is_empty() {
            continue;
        }

        let metadata = &mut entry.metadata;
        let has_own_group = groups.contains(&Gid::from_raw(metadata.group));
        if metadata.owner == euid.as_raw() && has_own_group {
            continue;
        }
        metadata.owner = euid.as_raw();
        if !has_own_group {
            metadata.group = rustix::process::getegid().as_raw();
        }
        // As with `chown`: the program of another user must not run with the rights of this one.
        if entry.kind != Kind::Directory {
            metadata.mode &= !(Mode::SUID | Mode::SGID).bits();
        }
    }
    Ok(())
}

pub(super) fn may_be_mount_point(entry: &Entry) -> bool {
    entry.metadata.owner == 0 && matches!(entry.kind, Kind::Directory | Kind::File { size: 0, .. })
}

/// Refuses files whose owner this process cannot set, before anything is written. `root_entry` is
/// the root of the volume: it may belong to another user if source and target have the same one.
pub(super) fn check_owners(listing: &Listing, root_entry: &ScannedEntry) -> Result<(), Fault> {
    let euid = rustix::process::geteuid();
    if euid.is_root() {
        return Ok(());
    }
    let groups = own_groups()?;
    let existing = &root_entry.entry.metadata;
    for entry in listing.entries() {
        let metadata = &entry.metadata;
        if is_foreign_root(entry)
            && (metadata.owner, metadata.group) == (existing.owner, existing.group)
        {
            continue;
        }
        let foreign = if metadata.owner != euid.as_raw() {
            format!("owner {}", metadata.owner)
        } else if !groups.contains(&Gid::from_raw(metadata.group)) {
            format!("group {}", metadata.group)
        } else {
            continue;
        };
        let message = format!(
            "{} belongs to {foreign}: only root can set other owners and groups; this mover runs \
             as user {}",
            DisplayPath(&entry.path),
            euid.as_raw()
        );
        return Err(Fault::new(FaultKind::Owner, message));
    }
    Ok(())
}

fn own_groups() -> Result<Vec<Gid>, Fault> {
    let mut groups =
        rustix::process::getgroups().map_err(|errno| Fault::system("list the groups", errno))?;
    groups.push(rustix::process::getegid());
    Ok(groups)
}
