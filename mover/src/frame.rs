//! The messages between two movers: frames with a length, a byte for the type, and values (docs/mover.md).

use std::ops::Range;

use super::block::Hash;
use super::clock::Time;
use super::codec::{Decoder, Encoder};
use super::entry::Entry;
use super::event::FaultKind;
use super::fault::Fault;
use super::request::PassKind;

/// Maximum length of a frame, in bytes: well above any valid frame, low enough to protect the memory.
pub(super) const MAX_FRAME_BYTES: u32 = 8 * 1024 * 1024;
/// Size at which a batch of entries, or of files to read back, is sent.
pub(super) const BATCH_BYTES: usize = 256 * 1024;

/// Purpose of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Copy(PassKind),
    /// Read the target back; nothing is written.
    Verify,
}

/// A file that the target already had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ExistingFile {
    pub(super) file: u32,
    pub(super) size: u64,
    pub(super) modified: Time,
}

/// Blocks of a file to read back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Portion {
    pub(super) path: Vec<u8>,
    pub(super) size: u64,
    pub(super) first: u32,
    pub(super) hashes: Vec<Hash>,
}

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame<'a> {
    /// First message on every connection, from both sides. `stream` 0 is the control connection.
    Hello { version: String, stream: u32 },
    /// Last message of a side that failed.
    Failed(Fault),
    /// Purpose of the session, and the space and inodes that the source uses.
    Begin { purpose: Purpose, allocated: u64, inodes: u64 },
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
    Block { file: u32, index: u32, parts: Vec<Range<u32>>, bytes: &'a [u8] },
    /// Blocks that are holes.
    Holes { file: u32, blocks: Range<u32> },
    /// End of the data on this connection. The receiver returns it after it has written everything.
    Written,
    /// Requests hard links, metadata and a sync; `sync_each_file` syncs every file on its own, for a final pass.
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

const FAULTS: [FaultKind; 11] = [
    FaultKind::Request,
    FaultKind::Version,
    FaultKind::Busy,
    FaultKind::Connection,
    FaultKind::Protocol,
    FaultKind::NoSpace,
    FaultKind::Permission,
    FaultKind::Unsupported,
    FaultKind::Changing,
    FaultKind::Mismatch,
    FaultKind::Io,
];

impl Frame<'_> {
    /// Appends a frame to `out`: length, type, values.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        let mut to = Encoder(std::mem::take(out));
        to.u32(0);
        self.encode_body(&mut to);
        *out = to.0;
        let length = u32::try_from(out.len() - start - 4).unwrap_or(u32::MAX);
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }

    fn encode_body(&self, to: &mut Encoder) {
        match self {
            Self::Hello { version, stream } => _ = to.u8(1).bytes(version.as_bytes()).u32(*stream),
            Self::Failed(fault) => {
                let kind = FAULTS.iter().position(|kind| *kind == fault.kind).unwrap_or(FAULTS.len() - 1);
                to.u8(2).count(kind).bytes(fault.message.as_bytes());
            }
            Self::Begin { purpose, allocated, inodes } => {
                let purpose = match purpose {
                    Purpose::Copy(PassKind::Live) => 0,
                    Purpose::Copy(PassKind::Final) => 1,
                    Purpose::Verify => 2,
                };
                to.u8(3).u8(purpose).u64(*allocated).u64(*inodes);
            }
            Self::Entries(entries) => {
                to.u8(4).count(entries.len());
                for entry in entries {
                    entry.encode(to);
                }
            }
            Self::Listed => _ = to.u8(5),
            Self::Existing(files) => {
                to.u8(6).count(files.len());
                for existing in files {
                    to.u32(existing.file).u64(existing.size).time(existing.modified);
                }
            }
            Self::Reconciled { removed } => _ = to.u8(7).u64(*removed),
            Self::RequestHashes { file, blocks } => _ = to.u8(8).u32(*file).u32(blocks.start).u32(blocks.end),
            Self::Hashes(hashes) => to.u8(9).hashes(hashes),
            Self::Block { file, index, parts, bytes } => {
                to.u8(10).u32(*file).u32(*index).count(parts.len());
                for part in parts {
                    to.u32(part.start).u32(part.end);
                }
                to.0.extend_from_slice(bytes);
            }
            Self::Holes { file, blocks } => _ = to.u8(11).u32(*file).u32(blocks.start).u32(blocks.end),
            Self::Written => _ = to.u8(12),
            Self::Settle { sync_each_file } => _ = to.u8(13).u8(u8::from(*sync_each_file)),
            Self::Settled => _ = to.u8(14),
            Self::Verify(portions) => {
                to.u8(15).count(portions.len());
                for portion in portions {
                    to.bytes(&portion.path).u64(portion.size).u32(portion.first).hashes(&portion.hashes);
                }
            }
            Self::Verified(different) => {
                to.u8(16).count(different.len());
                for (portion, block) in different {
                    to.u32(*portion).u32(*block);
                }
            }
            Self::Check => _ = to.u8(17),
            Self::Checked { count, examples } => {
                to.u8(18).u64(*count).count(examples.len());
                for example in examples {
                    to.bytes(example.as_bytes());
                }
            }
            Self::Bye => _ = to.u8(19),
        }
    }
}

impl<'a> Frame<'a> {
    /// Decodes a frame without its length.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Fault> {
        let mut from = Decoder::new(bytes);
        let frame = match from.u8()? {
            // The data is the rest of the frame.
            10 => return Self::block(from),
            1 => Self::Hello { version: from.text()?, stream: from.u32()? },
            2 => {
                let kind = from.u32()? as usize;
                Self::Failed(Fault::new(FAULTS.get(kind).copied().unwrap_or(FaultKind::Io), from.text()?))
            }
            3 => Self::Begin { purpose: purpose(from.u8()?)?, allocated: from.u64()?, inodes: from.u64()? },
            4 => Self::Entries(decode_list(&mut from, Entry::decode)?),
            5 => Self::Listed,
            6 => Self::Existing(decode_list(&mut from, |from| {
                Ok(ExistingFile { file: from.u32()?, size: from.u64()?, modified: from.time()? })
            })?),
            7 => Self::Reconciled { removed: from.u64()? },
            8 => Self::RequestHashes { file: from.u32()?, blocks: from.u32()?..from.u32()? },
            9 => Self::Hashes(hashes(&mut from)?),
            11 => Self::Holes { file: from.u32()?, blocks: from.u32()?..from.u32()? },
            12 => Self::Written,
            13 => Self::Settle { sync_each_file: from.u8()? != 0 },
            14 => Self::Settled,
            15 => Self::Verify(decode_list(&mut from, |from| {
                let path = from.bytes()?.to_vec();
                Ok(Portion { path, size: from.u64()?, first: from.u32()?, hashes: hashes(from)? })
            })?),
            16 => Self::Verified(decode_list(&mut from, |from| Ok((from.u32()?, from.u32()?)))?),
            17 => Self::Check,
            18 => Self::Checked { count: from.u64()?, examples: decode_list(&mut from, Decoder::text)? },
            19 => Self::Bye,
            other => return Err(Fault::protocol(format!("unknown message type {other}"))),
        };
        from.end()?;
        Ok(frame)
    }

    fn block(mut from: Decoder<'a>) -> Result<Self, Fault> {
        let (file, index) = (from.u32()?, from.u32()?);
        let parts = decode_list(&mut from, |from| Ok(from.u32()?..from.u32()?))?;
        Ok(Self::Block { file, index, parts, bytes: from.rest() })
    }
}

fn purpose(number: u8) -> Result<Purpose, Fault> {
    match number {
        0 => Ok(Purpose::Copy(PassKind::Live)),
        1 => Ok(Purpose::Copy(PassKind::Final)),
        2 => Ok(Purpose::Verify),
        other => Err(Fault::protocol(format!("unknown session purpose {other}"))),
    }
}

fn decode_list<'a, T>(
    from: &mut Decoder<'a>,
    mut one: impl FnMut(&mut Decoder<'a>) -> Result<T, Fault>,
) -> Result<Vec<T>, Fault> {
    let count = from.count()?;
    (0..count).map(|_| one(from)).collect()
}

/// Decodes hashes written by [`Encoder::hashes`].
pub(super) fn hashes(from: &mut Decoder<'_>) -> Result<Vec<Hash>, Fault> {
    decode_list(from, |from| {
        let mut hash = Hash::default();
        hash.copy_from_slice(from.take(size_of::<Hash>())?);
        Ok(hash)
    })
}

impl Encoder {
    /// Encodes hashes with their number.
    pub(super) fn hashes(&mut self, hashes: &[Hash]) {
        self.count(hashes.len());
        for hash in hashes {
            self.0.extend_from_slice(hash);
        }
    }
}

#[cfg(test)]
mod tests;
