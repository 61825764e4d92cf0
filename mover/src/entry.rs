//! One path of a volume: its type and all metadata that is copied.

use rustix::fs::{FileType, Statx};

use super::attribute::Attributes;
use super::clock::Time;
use super::codec::{Decoder, Encoder};
use super::fault::Fault;

/// The permission bits of a mode, without the file type.
pub(super) const PERMISSIONS: u32 = 0o7777;

/// The type of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Node {
    Character,
    Block,
}

/// The metadata of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Metadata {
    pub(super) mode: u32,
    pub(super) owner: u32,
    pub(super) group: u32,
    pub(super) accessed: Time,
    pub(super) modified: Time,
    pub(super) attributes: Attributes,
}

/// A path with its type and metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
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
            accessed: Time { seconds: found.stx_atime.tv_sec, nanoseconds: found.stx_atime.tv_nsec },
            modified: Time { seconds: found.stx_mtime.tv_sec, nanoseconds: found.stx_mtime.tv_nsec },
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
        checks.iter().find(|(equal, _)| !equal).map(|(_, what)| *what)
    }
}

impl Kind {
    /// Returns the type of an entry. The caller reads the target of a symbolic link.
    pub(super) fn of(found: &Statx, target: Vec<u8>) -> Option<Self> {
        let device = |node| Self::Device { node, major: found.stx_rdev_major, minor: found.stx_rdev_minor };
        Some(match FileType::from_raw_mode(found.stx_mode.into()) {
            FileType::Directory => Self::Directory,
            FileType::RegularFile => Self::File { size: found.stx_size, first_link: None },
            FileType::Symlink => Self::Symlink { target },
            FileType::Fifo => Self::Fifo,
            FileType::CharacterDevice => device(Node::Character),
            FileType::BlockDevice => device(Node::Block),
            FileType::Socket => Self::Socket,
            FileType::Unknown => return None,
        })
    }

    /// Returns whether an existing entry can be reused for the other one instead of being created again.
    pub(super) fn is_reusable_for(&self, other: &Self) -> bool {
        matches!((self, other), (Self::File { .. }, Self::File { .. })) || self == other
    }
}

impl Entry {
    /// Encodes an entry.
    pub(super) fn encode(&self, to: &mut Encoder) {
        to.bytes(&self.path);
        match &self.kind {
            Kind::Directory => _ = to.u8(0),
            Kind::File { size, first_link: None } => _ = to.u8(1).u64(*size),
            Kind::File { size, first_link: Some(first_link) } => _ = to.u8(2).u64(*size).u32(*first_link),
            Kind::Symlink { target } => _ = to.u8(3).bytes(target),
            Kind::Fifo => _ = to.u8(4),
            Kind::Device { node: Node::Character, major, minor } => _ = to.u8(5).u32(*major).u32(*minor),
            Kind::Device { node: Node::Block, major, minor } => _ = to.u8(6).u32(*major).u32(*minor),
            Kind::Socket => _ = to.u8(7),
        }
        let metadata = &self.metadata;
        to.u32(metadata.mode).u32(metadata.owner).u32(metadata.group);
        to.time(metadata.accessed).time(metadata.modified).count(metadata.attributes.len());
        for (name, value) in &metadata.attributes {
            to.bytes(name).bytes(value);
        }
    }

    /// Decodes an entry.
    pub(super) fn decode(from: &mut Decoder<'_>) -> Result<Self, Fault> {
        let path = from.bytes()?.to_vec();
        let kind = match from.u8()? {
            0 => Kind::Directory,
            1 => Kind::File { size: from.u64()?, first_link: None },
            2 => Kind::File { size: from.u64()?, first_link: Some(from.u32()?) },
            3 => Kind::Symlink { target: from.bytes()?.to_vec() },
            4 => Kind::Fifo,
            5 => Kind::Device { node: Node::Character, major: from.u32()?, minor: from.u32()? },
            6 => Kind::Device { node: Node::Block, major: from.u32()?, minor: from.u32()? },
            7 => Kind::Socket,
            other => return Err(Fault::protocol(format!("unknown entry type {other}"))),
        };
        let mut metadata =
            Metadata { mode: from.u32()?, owner: from.u32()?, group: from.u32()?, ..Metadata::default() };
        metadata.accessed = from.time()?;
        metadata.modified = from.time()?;
        for _ in 0..from.count()? {
            metadata.attributes.push((from.bytes()?.to_vec(), from.bytes()?.to_vec()));
        }
        Ok(Self { path, kind, metadata })
    }
}
