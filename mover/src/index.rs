//! The sender's index: for each file its metadata, the hash of every block sent, and which blocks
//! were never read back. It is a file outside the volume.
//!
//! It is valid only after a completed pass. During a pass it has another name; a sender that finds
//! it under that name requests the hashes from the target instead. A lost index costs time, never
//! correctness.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};

use rustix::fs::FlockOperation;
use serde::{Deserialize, Serialize};

use super::clock::{PassStart, Time};
use super::entry::Kind;
use super::event::FaultKind;
use super::fault::Fault;
use super::frame::encode;
use super::hashes::FileHashes;
use super::walk::ScannedEntry;

/// Magic number with the version of the format.
const MAGIC: &[u8; 8] = b"KSMOVER2";

/// A file at the time it was sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) size: u64,
    pub(super) inode: u64,
    pub(super) modified: Time,
    pub(super) changed: Time,
    pub(super) blocks: FileHashes,
    /// Ascending, without overlaps.
    pub(super) unverified: Vec<Range<u32>>,
}

impl Record {
    /// Creates a record from the metadata before the file is read.
    pub(super) fn of(scanned: &ScannedEntry) -> Self {
        let size = if let Kind::File { size, .. } = scanned.entry.kind {
            size
        } else {
            0
        };
        let (modified, changed) = (scanned.entry.metadata.modified, scanned.changed);
        Self {
            size,
            inode: scanned.inode,
            modified,
            changed,
            blocks: FileHashes::default(),
            unverified: Vec::new(),
        }
    }

    /// Returns whether the metadata is unchanged and all hashes are known.
    pub(super) fn matches(&self, scanned: &ScannedEntry) -> bool {
        let now = Self::of(scanned);
        (now.size, now.inode, now.modified, now.changed)
            == (self.size, self.inode, self.modified, self.changed)
            && self.blocks.are_known()
    }

    /// Marks blocks as sent but not read back.
    pub(super) fn mark_unverified(&mut self, blocks: Range<u32>) {
        let at = self
            .unverified
            .partition_point(|range| range.end < blocks.start);
        let mut joined = blocks;
        while let Some(next) = self
            .unverified
            .get(at)
            .filter(|next| next.start <= joined.end)
        {
            joined = joined.start.min(next.start)..joined.end.max(next.end);
            self.unverified.remove(at);
        }
        self.unverified.insert(at, joined);
    }
}

/// All records of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Index {
    /// Start of the last pass.
    pub(super) started: PassStart,
    /// Identifies the volume: the index of another volume is ignored.
    pub(super) volume: u64,
    pub(super) records: HashMap<Vec<u8>, Record>,
}

impl Index {
    /// Encodes the index, with a checksum at its end.
    fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        encode(self, &mut bytes);
        let sum = blake3::hash(&bytes);
        bytes.extend_from_slice(sum.as_bytes());
        bytes
    }

    /// Decodes an index; `None` if it is damaged.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (content, _) = bytes
            .split_last_chunk()
            .filter(|(content, sum)| blake3::hash(content).as_bytes() == *sum)?;
        postcard::from_bytes(content.strip_prefix(MAGIC)?).ok()
    }
}

/// The index of an earlier pass.
#[derive(Debug)]
pub(super) struct LoadedIndex {
    pub(super) index: Index,
    /// Whether the last pass completed. If not, the target may have newer data than the index.
    pub(super) trusted: bool,
}

/// The index file, locked while this value exists.
#[derive(Debug)]
pub(super) struct IndexFile {
    path: PathBuf,
    _lock: File,
}

impl IndexFile {
    /// Locks the file.
    pub(super) fn at(path: &Path) -> Result<Self, Fault> {
        let lock = with_suffix(path, "lock");
        let file = File::create(&lock).map_err(|error| index_error("write", &lock, &error))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
            Fault::new(
                FaultKind::Busy,
                format!("another mover uses the index {}", path.display()),
            )
        })?;
        Ok(Self {
            path: path.to_owned(),
            _lock: file,
        })
    }

    /// Reads the index of an earlier pass. A damaged index is ignored.
    pub(super) fn load(&self, volume: u64) -> Result<Option<LoadedIndex>, Fault> {
        for (path, trusted) in [
            (self.path.clone(), true),
            (with_suffix(&self.path, "open"), false),
        ] {
            match fs::read(&path) {
                Ok(bytes) => {
                    let index = Index::decode(&bytes).filter(|index| index.volume == volume);
                    return Ok(index.map(|index| LoadedIndex { index, trusted }));
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(index_error("read", &path, &error)),
            }
        }
        Ok(None)
    }

    /// Marks the index as invalid until the pass completes.
    pub(super) fn open(&self) -> Result<(), Fault> {
        let renamed =
            fs::rename(&self.path, with_suffix(&self.path, "open")).and_then(|()| self.sync());
        match renamed {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            renamed => renamed.map_err(|error| index_error("rename", &self.path, &error)),
        }
    }

    /// Writes a valid index.
    pub(super) fn save(&self, index: &Index) -> Result<(), Fault> {
        let new = with_suffix(&self.path, "new");
        let written = File::create(&new).and_then(|mut file| {
            file.write_all(&index.encode())?;
            file.sync_all()?;
            fs::rename(&new, &self.path)?;
            self.sync()?;
            match fs::remove_file(with_suffix(&self.path, "open")) {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            }
        });
        written.map_err(|error| index_error("write", &self.path, &error))
    }

    fn sync(&self) -> io::Result<()> {
        let directory = self
            .path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(suffix);
    name.into()
}

fn index_error(action: &str, path: &Path, error: &io::Error) -> Fault {
    Fault::new(
        FaultKind::Io,
        format!("cannot {action} the index {}: {error}", path.display()),
    )
}

#[cfg(test)]
mod tests {
    use super::{Index, IndexFile, Record};
    use crate::clock::{PassStart, Time};
    use crate::event::FaultKind;

    fn index() -> Index {
        let time = Time {
            seconds: 5,
            nanoseconds: 6,
        };
        let mut blocks = crate::hashes::FileHashes::default();
        blocks.push(vec![[1; 16], [0; 16], [3; 16]].into());
        let record = Record {
            size: 300_000,
            inode: 12,
            modified: time,
            changed: time,
            blocks,
            unverified: vec![0..1, 2..3],
        };
        let records = [
            (b"base/\xff".to_vec(), record),
            (b"empty".to_vec(), Record::default()),
        ]
        .into();
        Index {
            started: PassStart::default(),
            volume: 77,
            records,
        }
    }

    #[test]
    fn an_index_survives_encoding_and_damage_is_detected() {
        let bytes = index().encode();
        assert_eq!(Index::decode(&bytes).unwrap(), index());
        for at in (0..bytes.len()).step_by(7) {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(Index::decode(&damaged).is_none(), "byte {at}");
        }
        assert!(Index::decode(&bytes[..bytes.len() - 1]).is_none());
        assert!(Index::decode(b"").is_none());
    }

    #[test]
    fn an_index_is_trusted_only_after_a_completed_pass() {
        let directory = tempfile::TempDir::new().unwrap();
        let path = directory.path().join("index");
        let index_file = IndexFile::at(&path).unwrap();
        assert!(index_file.load(77).unwrap().is_none());
        index_file.open().unwrap();
        index_file.save(&index()).unwrap();
        let found = index_file.load(77).unwrap().unwrap();
        assert!(found.trusted && found.index == index());
        assert!(index_file.load(78).unwrap().is_none(), "another volume");
        index_file.open().unwrap();
        assert!(!index_file.load(77).unwrap().unwrap().trusted);
        index_file.save(&index()).unwrap();
        assert!(index_file.load(77).unwrap().unwrap().trusted);
        assert_eq!(IndexFile::at(&path).unwrap_err().kind, FaultKind::Busy);
    }

    #[test]
    fn unverified_ranges_are_merged() {
        let mut record = Record::default();
        for blocks in [5..6, 1..2, 9..12, 2..3, 6..9] {
            record.mark_unverified(blocks);
        }
        assert_eq!(record.unverified, [1..3, 5..12]);
        record.mark_unverified(0..20);
        assert_eq!(
            (record.unverified.len(), record.unverified[0].clone()),
            (1, 0..20)
        );
    }
}
