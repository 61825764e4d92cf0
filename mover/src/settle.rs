//! The end of a pass on the target: hard links, metadata, sync to disk.

use std::collections::HashSet;
use std::sync::PoisonError;

use rustix::fs::{AtFlags, OFlags};
use rustix::io::Errno;

use super::copy::thread_panicked;
use super::entry::{Entry, Kind};
use super::fault::Fault;
use super::metadata;
use super::parallel;
use super::root::Root;
use super::session::Session;
use super::walk::scan_entry;

/// Completes the tree. `sync_each_file` also syncs each written file on its own, so that a disk
/// error names the file.
pub(super) fn settle(session: &Session, sync_each_file: bool) -> Result<(), Fault> {
    let (root, listing) = (&session.root, session.listing()?);
    for entry in listing.entries() {
        if let Kind::File {
            first_link: Some(first_link),
            ..
        } = entry.kind
        {
            link(root, &listing.file(first_link)?.0.path, &entry.path)?;
        }
    }
    if sync_each_file {
        let touched: HashSet<u32> = std::mem::take(
            &mut *session
                .touched
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        );
        for at in touched {
            let (entry, _) = listing.file(at)?;
            let synced = root
                .file(&entry.path, OFlags::WRONLY)
                .and_then(|(file, _)| rustix::fs::fsync(&file));
            synced.map_err(|errno| Fault::at("sync", &entry.path, errno))?;
        }
    }
    let is_further_name = |entry: &&Entry| {
        matches!(
            entry.kind,
            Kind::File {
                first_link: Some(_),
                ..
            }
        )
    };
    let (directories, others): (Vec<&Entry>, Vec<&Entry>) = listing
        .entries()
        .iter()
        .filter(|entry| !is_further_name(entry))
        .partition(|entry| entry.kind == Kind::Directory);
    // The disk writes the contents meanwhile.
    std::thread::scope(|scope| {
        let syncing = scope.spawn(|| sync(root));
        parallel::map(root, &others, |root, entry| apply_metadata(root, entry))?;
        syncing.join().map_err(|_| thread_panicked())?
    })?;
    // Changes inside a directory update its times, so directories come after their contents. The
    // root is last: until then the volume does not look complete.
    for entry in directories.into_iter().rev() {
        apply_metadata(root, entry)?;
    }
    sync(root)
}

fn sync(root: &Root) -> Result<(), Fault> {
    rustix::fs::syncfs(root.fd())
        .map_err(|errno| Fault::system("sync the target's file system", errno))
}

fn link(root: &Root, first: &[u8], link_path: &[u8]) -> Result<(), Fault> {
    let linked = || -> Result<(), Errno> {
        let (from, old) = root.open_parent(first)?;
        let (to, new) = root.open_parent(link_path)?;
        let inode = scan_entry(&from, old, first)?.inode;
        match scan_entry(&to, new, link_path) {
            Ok(existing) if existing.inode == inode => return Ok(()),
            Ok(_) => rustix::fs::unlinkat(&to, new, AtFlags::empty())?,
            Err(Errno::NOENT) => {}
            Err(errno) => return Err(errno),
        }
        rustix::fs::linkat(&from, old, &to, new, AtFlags::empty())
    };
    linked().map_err(|errno| Fault::at("create the hard link", link_path, errno))
}

fn apply_metadata(root: &Root, entry: &Entry) -> Result<(), Fault> {
    let (parent, name) = root
        .open_parent(&entry.path)
        .map_err(|errno| Fault::at("open", &entry.path, errno))?;
    let found = scan_entry(&parent, name, &entry.path)
        .map_err(|errno| Fault::at("read the metadata of", &entry.path, errno))?;
    metadata::set(&parent, name, entry, found)
}
