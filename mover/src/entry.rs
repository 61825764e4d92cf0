//! One path of a volume: its type and all metadata that is copied.

use rustix::fs::{FileType, Statx};
use serde::{Deserialize, Serialize};

use super::attribute::Attributes;
use super::clock::Time;

/// The permission bits of a mode, without the file type.
pub(super) const PERMISSIONS: u32 = 0o7777;

/// The type of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Kind {
    Directory,
    File {
        size: u64,
        /// The index in the listing of the first name of the same inode; none if this is the first.
        first_link: Option<u32>,
    },
    Symlink {
        target: Vec<u8>,
    },
    Fifo,
    Device {
        node: Node,
        major: u32,
        minor: u32,
    },
    /// Listed, but never copied.
    Socket,
}

/// The types of device nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Node {
    Character,
    Block,
}

/// The metadata of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Metadata {
    pub(super) mode: u32,
    pub(super) owner: u32,
    pub(super) group: u32,
    pub(super) accessed: Time,
    pub(super) modified: Time,
    pub(super) attributes: Attributes,
}

/// A path with its type and metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Relative to the root of the volume, without slashes at the ends; the root itself is empty.
    pub(super) path: Vec<u8>,
    pub(super) kind: Kind,
    pub(super) metadata: Metadata,
}

impl Metadata {
    /// Converts the result of `statx`.
    pub(super) fn of(found: &Statx, attributes: Attributes) -> Self {
        Self {
            mode: u32::from(found.stx_mode) & PERMISSIONS,
            owner: found.stx_uid,
            group: found.stx_gid,
            accessed: Time {
                seconds: found.stx_atime.tv_sec,
                nanoseconds: found.stx_atime.tv_nsec,
            },
            modified: Time {
                seconds: found.stx_mtime.tv_sec,
                nanoseconds: found.stx_mtime.tv_nsec,
            },
            attributes,
        }
    }

    /// Returns the name of the first field that differs. The access time is not compared.
    pub(super) fn difference(&self, other: &Self) -> Option<&'static str> {
        let checks = [
            (self.mode == other.mode, "mode"),
            (self.owner == other.owner, "owner"),
            (self.group == other.group, "group"),
            (self.modified == other.modified, "modification time"),
            (self.attributes == other.attributes, "extended attributes"),
        ];
        checks
            .iter()
            .find(|(equal, _)| !equal)
            .map(|(_, what)| *what)
    }
}

impl Kind {
    /// Returns the type of an entry. The caller reads the target of a symbolic link.
    pub(super) fn of(found: &Statx, target: Vec<u8>) -> Option<Self> {
        let device = |node| Self::Device {
            node,
            major: found.stx_rdev_major,
            minor: found.stx_rdev_minor,
        };
        Some(match FileType::from_raw_mode(found.stx_mode.into()) {
            FileType::Directory => Self::Directory,
            FileType::RegularFile => Self::File {
                size: found.stx_size,
                first_link: None,
            },
            FileType::Symlink => Self::Symlink { target },
            FileType::Fifo => Self::Fifo,
            FileType::CharacterDevice => device(Node::Character),
            FileType::BlockDevice => device(Node::Block),
            FileType::Socket => Self::Socket,
            FileType::Unknown => return None,
        })
    }

    /// Returns whether an existing entry can be reused for the other one instead of being created
    /// again.
    pub(super) fn is_reusable_for(&self, other: &Self) -> bool {
        matches!((self, other), (Self::File { .. }, Self::File { .. })) || self == other
    }
}
