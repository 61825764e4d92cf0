//! The messages between two movers: frames with a length and a value in the format of postcard
//! (mover/README.md).

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::block::Hash;
use super::clock::Time;
use super::entry::Entry;
use super::fault::Fault;
use super::request::PassKind;

/// Maximum length of a frame, in bytes: well above any valid frame, low enough to protect the
/// memory.
pub(super) const MAX_FRAME_BYTES: u32 = 8 * 1024 * 1024;
/// Size at which a batch of entries, or of files to read back, is sent.
pub(super) const BATCH_BYTES: usize = 256 * 1024;

/// Purpose of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Purpose {
    Copy(PassKind),
    /// Read the target back; nothing is written.
    Verify,
}

/// A file that the target already had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExistingFile {
    pub(super) file: u32,
    pub(super) size: u64,
    pub(super) modified: Time,
}

/// Blocks of a file to read back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Portion {
    pub(super) path: Vec<u8>,
    pub(super) size: u64,
    pub(super) first: u32,
    pub(super) hashes: Vec<Hash>,
}

/// One message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Frame<'a> {
    /// First message on every connection, from both sides. `stream` 0 is the control connection. It
    /// stays the first variant, so that all versions can read it.
    Hello { version: String, stream: u32 },
    /// Last message of a side that failed.
    Failed(Fault),
    /// Purpose of the session, and the space and inodes that the source uses.
    Begin {
        purpose: Purpose,
        allocated: u64,
        inodes: u64,
        /// Whether the source has that directory.
        has_lost_and_found: bool,
    },
    /// Part of the listing.
    Entries(Vec<Entry>),
    /// End of the listing.
    Listed,
    /// Files that the target already had.
    Existing(Vec<ExistingFile>),
    /// The target's tree is reconciled; `removed` entries were deleted.
    Reconciled { removed: u64 },
    /// Requests the hashes of blocks on the target.
    RequestHashes { file: u32, blocks: Range<u32> },
    /// Response to `RequestHashes`.
    Hashes(Vec<Hash>),
    /// A block: the ranges that are not holes, and their data.
    Block {
        file: u32,
        index: u32,
        parts: Vec<Range<u32>>,
        #[serde(serialize_with = "as_bytes")]
        bytes: &'a [u8],
    },
    /// Blocks that are holes.
    Holes { file: u32, blocks: Range<u32> },
    /// End of the data on this connection. The receiver returns it after it has written everything.
    Written,
    /// Requests hard links, metadata and a sync; `sync_each_file` also syncs every written file on
    /// its own.
    Settle { sync_each_file: bool },
    /// Response to `Settle`.
    Settled,
    /// Requests to read blocks back from the disk.
    Verify(Vec<Portion>),
    /// Response to `Verify`: the blocks that differ, as portion and block.
    Verified(Vec<(u32, u32)>),
    /// Requests a comparison of the complete listing.
    Check,
    /// Response to `Check`: how many entries differ, and the first of them.
    Checked { count: u64, examples: Vec<String> },
    /// End of the session.
    Bye,
}

/// Serde would write a slice byte by byte.
fn as_bytes<S: serde::Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// Appends a value to a buffer.
pub(super) fn encode(value: &impl Serialize, out: &mut Vec<u8>) {
    postcard::to_io(value, out).expect("plain data, written to memory");
}

impl<'a> Frame<'a> {
    /// Appends a frame with its length to `out`.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        encode(self, out);
        let length = u32::try_from(out.len() - start - 4).unwrap_or(u32::MAX);
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }

    /// Decodes a frame without its length.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Fault> {
        match postcard::take_from_bytes(bytes) {
            Ok((frame, [])) => Ok(frame),
            Ok(_) => Err(Fault::protocol("unexpected data at the end of a message")),
            Err(error) => Err(Fault::protocol(format!("invalid message: {error}"))),
        }
    }
}

#[cfg(test)]
mod tests;
