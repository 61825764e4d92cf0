//! Verification: the receiver reads back the data sent, and the hashes are compared with those in
//! the index. The source is not read.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use super::block::{self, UNIT};
use super::channel::{Channel, unexpected};
use super::copy::thread_panicked;
use super::fault::Fault;
use super::frame::{Frame, Portion};
use super::index::Record;
use super::request::Extent;

/// Maximum number of files in one message.
const MAX_PORTIONS: usize = 256;

/// The result of a verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Verified {
    pub(super) bytes: u64,
    /// Blocks that differ. Their hashes become unknown, so that the blocks are sent again.
    pub(super) different_blocks: u64,
    pub(super) different_files: u64,
}

/// Blocks of one file that are verified together. Their hashes are copied only when they are sent.
#[derive(Clone, Debug)]
struct Piece<'r> {
    path: &'r [u8],
    record: &'r Record,
    blocks: Range<u32>,
}

impl Piece<'_> {
    fn length(&self) -> u64 {
        self.blocks
            .clone()
            .map(|index| block::length(self.record.size, index) as u64)
            .sum()
    }

    fn portion(&self) -> Portion {
        let hashes = self
            .blocks
            .clone()
            .map(|index| self.record.blocks.get(index))
            .collect();
        Portion {
            path: self.path.to_vec(),
            size: self.record.size,
            first: self.blocks.start,
            hashes,
        }
    }
}

/// Verifies records, stores the result in them, and counts the verified bytes.
pub(super) fn verify(
    channels: &mut [Channel],
    records: &mut HashMap<Vec<u8>, Record>,
    extent: Extent,
    bytes: &AtomicU64,
) -> Result<Verified, Fault> {
    let batches = batches(records, extent);
    let (next, different) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let results: Vec<Result<(), Fault>> = std::thread::scope(|scope| {
        let workers: Vec<_> = channels
            .iter_mut()
            .map(|channel| {
                let (batches, next, different) = (&batches, &next, &different);
                scope.spawn(move || {
                    while let Some(batch) = batches.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let found = verify_batch(channel, batch)?;
                        different
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner)
                            .extend(found);
                        bytes.fetch_add(batch.iter().map(Piece::length).sum(), Ordering::Relaxed);
                    }
                    Ok(())
                })
            })
            .collect();
        workers
            .into_iter()
            .map(|worker| worker.join().unwrap_or_else(|_| Err(thread_panicked())))
            .collect()
    });
    results.into_iter().collect::<Result<(), Fault>>()?;
    let all = batches.iter().flatten().map(Piece::length).sum();
    Ok(record_results(
        records,
        all,
        different
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner),
    ))
}

/// Returns the number of files and bytes to verify.
pub(super) fn amount(records: &HashMap<Vec<u8>, Record>, extent: Extent) -> (u64, u64) {
    let files = records
        .values()
        .filter(|record| extent == Extent::Full || !record.unverified.is_empty())
        .count();
    (
        files as u64,
        batches(records, extent)
            .iter()
            .flatten()
            .map(Piece::length)
            .sum(),
    )
}

fn batches(records: &HashMap<Vec<u8>, Record>, extent: Extent) -> Vec<Vec<Piece<'_>>> {
    let mut batches: Vec<Vec<Piece<'_>>> = Vec::new();
    let mut capacity = 0;
    for (path, record) in records {
        let whole = vec![Range {
            start: 0,
            end: block::count(record.size),
        }];
        let ranges = if extent == Extent::Full {
            &whole
        } else {
            &record.unverified
        };
        for range in ranges {
            for first in range.clone().step_by(UNIT as usize) {
                let blocks = first..(first + UNIT).min(range.end);
                let length = blocks.len();
                let piece = Piece {
                    path,
                    record,
                    blocks,
                };
                if let Some(batch) = batches
                    .last_mut()
                    .filter(|batch| batch.len() < MAX_PORTIONS && length <= capacity)
                {
                    batch.push(piece);
                } else {
                    batches.push(vec![piece]);
                    capacity = UNIT as usize;
                }
                capacity -= length;
            }
        }
    }
    batches
}

fn verify_batch(channel: &mut Channel, batch: &[Piece<'_>]) -> Result<Vec<(Vec<u8>, u32)>, Fault> {
    channel.send(&Frame::Verify(batch.iter().map(Piece::portion).collect()))?;
    let different = match channel.receive()? {
        Frame::Verified(different) => different,
        other => return Err(unexpected(&other)),
    };
    let named = |(piece, block): (u32, u32)| {
        let piece = batch
            .get(piece as usize)
            .ok_or_else(|| Fault::protocol("a file that was not named differs"))?;
        Ok((piece.path.to_vec(), block))
    };
    different.into_iter().map(named).collect()
}

/// Both extents cover all unverified blocks, so afterwards only differing blocks are unverified.
fn record_results(
    records: &mut HashMap<Vec<u8>, Record>,
    bytes: u64,
    different: Vec<(Vec<u8>, u32)>,
) -> Verified {
    for record in records.values_mut() {
        record.unverified.clear();
    }
    let mut verified = Verified {
        bytes,
        ..Verified::default()
    };
    let mut files = HashSet::new();
    for (path, index) in different {
        if let Some(record) = records
            .get_mut(&path)
            .filter(|record| index < block::count(record.size))
        {
            record.blocks.forget(index);
            verified.different_blocks += 1;
            verified.bytes = verified
                .bytes
                .saturating_sub(block::length(record.size, index) as u64);
            record.mark_unverified(index..index + 1);
            files.insert(path);
        }
    }
    verified.different_files = files.len() as u64;
    verified
}
