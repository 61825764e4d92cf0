//! Reads files that may have changed and sends the changed blocks over several connections.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};

use rustix::fs::OFlags;
use rustix::io::Errno;

use super::block::{self, BlockReader, Contents, HOLE, Hash, UNIT, UNKNOWN};
use super::channel::{Channel, unexpected};
use super::entry::Kind;
use super::event::FaultKind;
use super::fault::{DisplayPath, Fault};
use super::frame::Frame;
use super::hashes::{FileHashes, UnitHashes};
use super::progress::ProgressCounters;
use super::request::PassKind;
use super::root::Root;
use super::throttle::Throttle;
use super::walk::ScannedEntry;

/// The known state of a file on the target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Basis {
    /// The file was just created: it is one hole.
    Nothing,
    /// The file has unknown contents: request its hashes.
    RequestHashes,
    /// Blocks with these hashes; later blocks are unknown.
    Known(FileHashes),
}

/// A file to read.
#[derive(Debug)]
pub(super) struct Task<'a> {
    /// Its index in the listing.
    pub(super) at: u32,
    pub(super) scanned: &'a ScannedEntry,
    pub(super) basis: Basis,
}

/// The result for a file or a unit of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Copied<Hashes = FileHashes> {
    pub(super) blocks: Hashes,
    /// The blocks that were sent.
    pub(super) sent: Vec<Range<u32>>,
    /// Whether the file disappeared or changed size while it was read.
    pub(super) unsettled: bool,
}

impl Task<'_> {
    pub(super) fn size(&self) -> u64 {
        if let Kind::File { size, .. } = self.scanned.entry.kind {
            size
        } else {
            0
        }
    }

    fn path(&self) -> &[u8] {
        &self.scanned.entry.path
    }
}

/// State shared by all connections.
#[derive(Debug)]
pub(super) struct Copy<'a> {
    pub(super) root: &'a Root,
    pub(super) pass_kind: PassKind,
    pub(super) throttle: &'a Throttle,
    pub(super) counters: &'a ProgressCounters,
}

struct Unit {
    task: usize,
    blocks: Range<u32>,
}

impl Copy<'_> {
    /// Copies files and returns their results in the same order.
    pub(super) fn run(
        &self,
        channels: &mut [Channel],
        tasks: &[Task<'_>],
    ) -> Result<Vec<Copied>, Fault> {
        let mut copied = vec![Copied::<FileHashes>::default(); tasks.len()];
        let mut units = Vec::new();
        let mut pending_units = Vec::new();
        for (number, task) in tasks.iter().enumerate() {
            let count = block::count(task.size());
            pending_units.push(AtomicU32::new(count.div_ceil(UNIT)));
            let starts = (0..count).step_by(UNIT as usize);
            units.extend(starts.map(|first| Unit {
                task: number,
                blocks: first..(first + UNIT).min(count),
            }));
            self.counters
                .files
                .fetch_add(u64::from(count == 0), Ordering::Relaxed);
        }
        let (next, stop) = (AtomicUsize::new(0), AtomicBool::new(false));
        let results = std::thread::scope(|scope| {
            let workers: Vec<_> = channels
                .iter_mut()
                .map(|channel| {
                    let (units, pending_units, next, stop) = (&units, &pending_units, &next, &stop);
                    scope.spawn(move || {
                        let done =
                            self.run_worker(channel, tasks, units, pending_units, next, stop);
                        stop.fetch_or(done.is_err(), Ordering::Relaxed);
                        done
                    })
                })
                .collect();
            workers
                .into_iter()
                .map(|worker| worker.join().unwrap_or_else(|_| Err(thread_panicked())))
                .collect::<Vec<_>>()
        });
        let mut parts: Vec<_> = results
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?
            .into_iter()
            .flatten()
            .collect();
        parts.sort_unstable_by_key(|(unit, _)| *unit);
        for (unit, part) in parts {
            let into = &mut copied[units[unit].task];
            into.blocks.push(part.blocks);
            into.sent.extend(part.sent);
            into.unsettled |= part.unsettled;
        }
        Ok(copied)
    }

    fn run_worker(
        &self,
        channel: &mut Channel,
        tasks: &[Task<'_>],
        units: &[Unit],
        pending_units: &[AtomicU32],
        next: &AtomicUsize,
        stop: &AtomicBool,
    ) -> Result<Vec<(usize, Copied<UnitHashes>)>, Fault> {
        let root = self.root.clone_for_thread();
        let (mut done, mut buffer) = (Vec::new(), Vec::new());
        while !stop.load(Ordering::Relaxed) {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(unit) = units.get(number) else { break };
            let task = &tasks[unit.task];
            let Copied {
                blocks,
                sent,
                unsettled,
            } = self.copy_unit(&root, channel, task, unit.blocks.clone(), &mut buffer, stop)?;
            done.push((
                number,
                Copied {
                    blocks: blocks.into(),
                    sent,
                    unsettled,
                },
            ));
            let last = pending_units[unit.task].fetch_sub(1, Ordering::Relaxed) == 1;
            self.counters
                .files
                .fetch_add(u64::from(last), Ordering::Relaxed);
        }
        channel.send(&Frame::Written)?;
        match channel.receive()? {
            Frame::Written => Ok(done),
            other => Err(unexpected(&other)),
        }
    }

    fn copy_unit(
        &self,
        root: &Root,
        channel: &mut Channel,
        task: &Task<'_>,
        blocks: Range<u32>,
        buffer: &mut Vec<u8>,
        stop: &AtomicBool,
    ) -> Result<Copied<Vec<Hash>>, Fault> {
        let mut part = Copied {
            blocks: vec![UNKNOWN; blocks.len()],
            ..Copied::default()
        };
        let failed = |errno| Fault::at("read", task.path(), errno).of_source();
        let (file, found) = match root.file(task.path(), OFlags::RDONLY) {
            Err(Errno::NOENT | Errno::NXIO | Errno::LOOP | Errno::NOTDIR) => {
                self.mark_changed(task, &mut part)?;
                return Ok(part);
            }
            opened => opened.map_err(failed)?,
        };
        if (found.stx_size, found.stx_ino) != (task.size(), task.scanned.inode) {
            self.mark_changed(task, &mut part)?;
        }
        let reader = if root.is_trusted {
            BlockReader::of(&file, task.size(), blocks.clone()).map_err(failed)?
        } else {
            BlockReader::ignoring_holes(&file, task.size())
        };
        let known = target_hashes(channel, task, &blocks)?;
        let mut holes = blocks.start..blocks.start;
        for (number, index) in blocks.enumerate() {
            if stop.load(Ordering::Relaxed) {
                break;
            }
            let before = known.get(number).copied();
            let contents = reader.read(index, buffer).map_err(failed)?;
            let length = block::length(task.size(), index);
            self.counters
                .bytes
                .fetch_add(length as u64, Ordering::Relaxed);
            let parts = match contents {
                Contents::Short => {
                    self.mark_changed(task, &mut part)?;
                    continue;
                }
                Contents::Hole => {
                    part.blocks[number] = HOLE;
                    if before.is_some_and(|before| before != HOLE) {
                        queue_hole(channel, task, &mut part, &mut holes, index)?;
                    }
                    continue;
                }
                Contents::Data(parts) => parts,
            };
            self.counters
                .read
                .fetch_add(length as u64, Ordering::Relaxed);
            self.throttle.consume(length);
            part.blocks[number] = block::hash(buffer);
            if before != Some(part.blocks[number]) {
                let sent = send_block(channel, task, index, parts, buffer)?;
                self.counters.sent.fetch_add(sent, Ordering::Relaxed);
                extend(&mut part.sent, index);
            }
        }
        flush_holes(channel, task, &holes)?;
        Ok(part)
    }

    /// A live pass leaves such a file to the next pass. In a final pass it means that a process
    /// still writes.
    fn mark_changed(&self, task: &Task<'_>, part: &mut Copied<Vec<Hash>>) -> Result<(), Fault> {
        part.unsettled = true;
        match self.pass_kind {
            PassKind::Live => Ok(()),
            PassKind::Final => Err(source_changed(task.path())),
        }
    }
}

/// The error for a file that changed although all writers are stopped.
pub(super) fn source_changed(path: &[u8]) -> Fault {
    let message = format!(
        "{} changed although all writers should be stopped",
        DisplayPath(path)
    );
    Fault::new(FaultKind::Changing, message)
}

/// The error for a thread that panicked.
pub(super) fn thread_panicked() -> Fault {
    Fault::new(
        FaultKind::Io,
        "internal error: a thread of the mover panicked",
    )
}

fn target_hashes(
    channel: &mut Channel,
    task: &Task<'_>,
    blocks: &Range<u32>,
) -> Result<Vec<Hash>, Fault> {
    match &task.basis {
        Basis::Nothing => Ok(vec![HOLE; blocks.len()]),
        Basis::Known(hashes) => Ok(blocks.clone().map(|index| hashes.get(index)).collect()),
        Basis::RequestHashes => {
            channel.send(&Frame::RequestHashes {
                file: task.at,
                blocks: blocks.clone(),
            })?;
            match channel.receive()? {
                Frame::Hashes(hashes) if hashes.len() == blocks.len() => Ok(hashes),
                other => Err(unexpected(&other)),
            }
        }
    }
}

fn extend(ranges: &mut Vec<Range<u32>>, index: u32) {
    match ranges.last_mut() {
        Some(last) if last.end == index => last.end += 1,
        _ => ranges.push(index..index + 1),
    }
}

/// Adds a hole to the pending range, and sends that range first if the hole does not extend it.
fn queue_hole(
    channel: &mut Channel,
    task: &Task<'_>,
    part: &mut Copied<Vec<Hash>>,
    holes: &mut Range<u32>,
    index: u32,
) -> Result<(), Fault> {
    extend(&mut part.sent, index);
    if holes.start < holes.end && holes.end == index {
        holes.end += 1;
        return Ok(());
    }
    flush_holes(channel, task, holes)?;
    *holes = index..index + 1;
    Ok(())
}

fn flush_holes(channel: &mut Channel, task: &Task<'_>, holes: &Range<u32>) -> Result<(), Fault> {
    if holes.start < holes.end {
        channel.send(&Frame::Holes {
            file: task.at,
            blocks: holes.clone(),
        })
    } else {
        Ok(())
    }
}

fn send_block(
    channel: &mut Channel,
    task: &Task<'_>,
    index: u32,
    parts: Vec<Range<u32>>,
    buffer: &mut [u8],
) -> Result<u64, Fault> {
    if channel.peer_has_failed() {
        return Err(match channel.receive() {
            Ok(frame) => unexpected(&frame),
            Err(fault) => fault,
        });
    }
    // Holes between the ranges are not sent.
    let mut length = 0;
    for part in &parts {
        buffer.copy_within(part.start as usize..part.end as usize, length);
        length += part.len();
    }
    channel.send(&Frame::Block {
        file: task.at,
        index,
        parts,
        bytes: &buffer[..length],
    })?;
    Ok(length as u64)
}
