//! Safe access to a volume: every path is opened from the volume's root, one component after
//! another, never through a symbolic link or into another file system. So no writer can redirect a
//! path between two calls.

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, Statx, StatxAttributes, StatxFlags};
use rustix::io::Errno;

use super::event::FaultKind;
use super::fault::Fault;

/// Flags for opening directories.
const DIRECTORY: OFlags = OFlags::RDONLY
    .union(OFlags::DIRECTORY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::CLOEXEC);

/// File systems on which every write updates a file time once dirty pages were flushed, and that
/// report holes correctly: ext4, XFS and Btrfs.
const TRUSTED_FILE_SYSTEMS: [u64; 3] = [0xef53, 0x5846_5342, 0x9123_683e];

/// The directory opened last: the next path is usually in it, too.
type Visited = Option<(Vec<u8>, Arc<OwnedFd>)>;

/// A volume.
#[derive(Debug)]
pub(super) struct Root {
    directory: Arc<OwnedFd>,
    device: (u32, u32),
    /// Whether the file times and the holes that its file system reports are reliable.
    pub(super) is_trusted: bool,
    visited: Mutex<Visited>,
}

impl Root {
    /// Opens the volume mounted at `path`.
    pub(super) fn open(path: &Path) -> Result<Self, Fault> {
        let action = format!("open {}", path.display());
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::open(path, flags, Mode::empty())
            .map_err(|errno| Fault::system(&action, errno))?;
        let found = stat(&directory, b".").map_err(|errno| Fault::system(&action, errno))?;
        let file_system =
            rustix::fs::fstatfs(&directory).map_err(|errno| Fault::system(&action, errno))?;
        let is_trusted = u64::try_from(file_system.f_type)
            .is_ok_and(|kind| TRUSTED_FILE_SYSTEMS.contains(&kind));
        let root = Self {
            directory: Arc::new(directory),
            device: device(&found),
            is_trusted,
            visited: Mutex::new(None),
        };
        // Attributes and modes are accessed through `/proc`. Without it every file would seem to be
        // missing.
        rustix::fs::stat(entry_path(&root.directory, b".")).map_err(|errno| {
            Fault::new(
                FaultKind::Request,
                format!("/proc is not mounted: {}", std::io::Error::from(errno)),
            )
        })?;
        Ok(root)
    }

    /// Returns the same volume for another thread, with its own cached directory.
    pub(super) fn clone_for_thread(&self) -> Self {
        Self {
            directory: Arc::clone(&self.directory),
            visited: Mutex::new(None),
            ..*self
        }
    }

    /// Returns the root directory of the volume.
    pub(super) fn fd(&self) -> &OwnedFd {
        &self.directory
    }

    /// Opens a directory; the empty path is the root of the volume.
    pub(super) fn directory(&self, path: &[u8]) -> Result<Arc<OwnedFd>, Errno> {
        let mut visited = self.visited.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, directory)) = visited.as_ref().filter(|(last, _)| last == path) {
            return Ok(Arc::clone(directory));
        }
        let mut directory = Arc::clone(&self.directory);
        for component in path
            .split(|byte| *byte == b'/')
            .filter(|component| !component.is_empty())
        {
            if component == b".." || component == b"." {
                return Err(Errno::INVAL);
            }
            let next = rustix::fs::openat(&directory, component, DIRECTORY, Mode::empty())?;
            if device(&stat(&next, b"")?) != self.device {
                return Err(Errno::XDEV);
            }
            directory = Arc::new(next);
        }
        *visited = Some((path.to_vec(), Arc::clone(&directory)));
        Ok(directory)
    }

    /// Opens the parent directory of an entry and returns it with the entry's name. The name of the
    /// root itself is `.`.
    pub(super) fn open_parent<'p>(
        &self,
        path: &'p [u8],
    ) -> Result<(Arc<OwnedFd>, &'p [u8]), Errno> {
        if path.is_empty() {
            return Ok((Arc::clone(&self.directory), b"."));
        }
        match path.iter().rposition(|byte| *byte == b'/') {
            None => Ok((Arc::clone(&self.directory), path)),
            Some(slash) => Ok((self.directory(&path[..slash])?, &path[slash + 1..])),
        }
    }

    /// Opens a regular file. Any other type is `ELOOP` or `ENXIO` and never blocks.
    pub(super) fn file(&self, path: &[u8], access: OFlags) -> Result<(OwnedFd, Statx), Errno> {
        let (parent, name) = self.open_parent(path)?;
        let flags = access | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let file = match rustix::fs::openat(&parent, name, flags | OFlags::NOATIME, Mode::empty()) {
            // Only the owner may open a file without updating its access time.
            Err(Errno::PERM) => rustix::fs::openat(&parent, name, flags, Mode::empty())?,
            opened => opened?,
        };
        let found = stat(&file, b"")?;
        if file_type(&found) == FileType::RegularFile {
            Ok((file, found))
        } else {
            Err(Errno::NXIO)
        }
    }

    /// Returns whether an entry is on this file system and not a mount point.
    pub(super) fn is_same_mount(&self, found: &Statx) -> bool {
        // The device of a file is not compared: on overlay file systems it is that of a layer.
        let elsewhere = file_type(found) == FileType::Directory && device(found) != self.device;
        !elsewhere && !found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)
    }
}

fn device(found: &Statx) -> (u32, u32) {
    (found.stx_dev_major, found.stx_dev_minor)
}

pub(super) fn file_type(found: &Statx) -> FileType {
    FileType::from_raw_mode(found.stx_mode.into())
}

/// Reads the metadata of a directory entry without following links; the empty name is the open file
/// itself.
pub(super) fn stat(directory: &OwnedFd, name: &[u8]) -> Result<Statx, Errno> {
    let flags = AtFlags::SYMLINK_NOFOLLOW
        | if name.is_empty() {
            AtFlags::EMPTY_PATH
        } else {
            AtFlags::empty()
        };
    rustix::fs::statx(directory, name, flags, StatxFlags::BASIC_STATS)
}

/// Returns a path below `/proc/self/fd` for system calls that accept only paths.
pub(super) fn entry_path(directory: &OwnedFd, name: &[u8]) -> Vec<u8> {
    let mut path = format!("/proc/self/fd/{}/", directory.as_raw_fd()).into_bytes();
    path.extend_from_slice(name);
    path
}
