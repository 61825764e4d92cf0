//! Writes received blocks. Nothing is written beyond the file size in the listing.

use std::collections::HashSet;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use rustix::fs::{Advice, FallocateFlags, OFlags};
use rustix::io::Errno;

use super::block::{self, BlockReader, SIZE};
use super::channel::{Channel, unexpected};
use super::check::read_back;
use super::fault::{DisplayPath, Fault};
use super::frame::Frame;
use super::listing::Listing;
use super::root::Root;
use super::session::Session;

/// 8 MiB.
const WRITE_BEHIND_BLOCKS: u32 = 64;

/// The file written last. The next block usually belongs to it, too.
struct OpenFile {
    at: u32,
    file: OwnedFd,
    size: u64,
    path: Vec<u8>,
}

/// Serves a data connection until the sender closes it.
pub(super) fn serve(channel: &mut Channel, session: &Session) -> Result<(), Fault> {
    let listing = session.listing()?;
    let root = session.root.clone_for_thread();
    let mut open = None;
    let mut touched = HashSet::new();
    loop {
        let response = match channel.receive()? {
            Frame::Block {
                file,
                index,
                parts,
                bytes,
            } => {
                touched.insert(file);
                let open = open_cached(&mut open, &root, listing, file)?;
                write(open, index, &parts, bytes)?;
                write_behind(open, index);
                session
                    .written
                    .fetch_add(bytes.len() as u64, Ordering::Relaxed);
                continue;
            }
            Frame::Holes { file, blocks } => {
                touched.insert(file);
                punch_holes(open_cached(&mut open, &root, listing, file)?, &blocks)?;
                continue;
            }
            Frame::RequestHashes { file, blocks } => {
                // The file may be open for writing; it is opened separately for reading.
                Frame::Hashes(hashes(&root, listing, file, blocks)?)
            }
            Frame::Verify(portions) => Frame::Verified(read_back(&root, &portions)?),
            Frame::Written => {
                open = None;
                session
                    .touched
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .extend(touched.drain());
                Frame::Written
            }
            Frame::Bye => return Ok(()),
            other => return Err(unexpected(&other)),
        };
        channel.send(&response)?;
        channel.flush()?;
    }
}

fn open_cached<'o>(
    open: &'o mut Option<OpenFile>,
    root: &Root,
    listing: &Listing,
    at: u32,
) -> Result<&'o OpenFile, Fault> {
    if open.as_ref().is_some_and(|open| open.at != at) {
        *open = None;
    }
    if open.is_none() {
        let (entry, size) = listing.file(at)?;
        let (file, _) = root
            .file(&entry.path, OFlags::WRONLY)
            .map_err(|errno| Fault::at("write to", &entry.path, errno))?;
        *open = Some(OpenFile {
            at,
            file,
            size,
            path: entry.path.clone(),
        });
    }
    open.as_ref()
        .ok_or_else(|| Fault::protocol("no file is open"))
}

fn out_of_bounds(open: &OpenFile) -> Fault {
    Fault::protocol(format!(
        "invalid block of {}: beyond its end",
        DisplayPath(&open.path)
    ))
}

fn write(open: &OpenFile, index: u32, parts: &[Range<u32>], bytes: &[u8]) -> Result<(), Fault> {
    let failed = |errno| Fault::at("write to", &open.path, errno);
    let length = u32::try_from(block::length(open.size, index)).unwrap_or(SIZE);
    let start = block::offset(index);
    let (mut at, mut rest) = (0, bytes);
    for part in parts {
        if part.start < at || part.end <= part.start || part.end > length {
            return Err(out_of_bounds(open));
        }
        let (chunk, later) = rest
            .split_at_checked(part.len())
            .ok_or_else(|| out_of_bounds(open))?;
        clear(open, start + u64::from(at), part.start - at)?;
        pwrite(&open.file, chunk, start + u64::from(part.start)).map_err(failed)?;
        (at, rest) = (part.end, later);
    }
    if !rest.is_empty() {
        return Err(out_of_bounds(open));
    }
    clear(open, start + u64::from(at), length - at)
}

/// Lets the disk write while more blocks arrive; the kernel alone would wait for the final sync.
/// The advice starts the writing of dirty pages, and frees those that are clean by then. That sync
/// reports any error of the disk.
fn write_behind(open: &OpenFile, index: u32) {
    let end = index + 1;
    if end.is_multiple_of(WRITE_BEHIND_BLOCKS) {
        let start = block::offset(index - index % block::UNIT);
        let length = NonZeroU64::new(block::offset(end) - start);
        let _ = rustix::fs::fadvise(&open.file, start, length, Advice::DontNeed);
    }
}

fn pwrite(file: &OwnedFd, bytes: &[u8], offset: u64) -> Result<(), Errno> {
    let mut done = 0;
    while done < bytes.len() {
        match rustix::io::pwrite(file, &bytes[done..], offset + done as u64) {
            Ok(0) => return Err(Errno::IO),
            Ok(written) => done += written,
            Err(Errno::INTR) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(())
}

fn punch_holes(open: &OpenFile, blocks: &Range<u32>) -> Result<(), Fault> {
    if blocks.start >= blocks.end || blocks.end > block::count(open.size) {
        return Err(out_of_bounds(open));
    }
    let mut at = block::offset(blocks.start);
    let end = block::offset(blocks.end).min(open.size);
    while at < end {
        let length = u32::try_from(end - at).unwrap_or(u32::MAX);
        clear(open, at, length)?;
        at += u64::from(length);
    }
    Ok(())
}

/// Turns a range into a hole, or into zeros if the file system does not support holes.
fn clear(open: &OpenFile, offset: u64, length: u32) -> Result<(), Fault> {
    if length == 0 {
        return Ok(());
    }
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let cleared = match rustix::fs::fallocate(&open.file, flags, offset, length.into()) {
        Err(Errno::OPNOTSUPP) => write_zeros(&open.file, offset, length),
        cleared => cleared,
    };
    cleared.map_err(|errno| Fault::at("write to", &open.path, errno))
}

fn write_zeros(file: &OwnedFd, offset: u64, length: u32) -> Result<(), Errno> {
    let block = vec![0; SIZE as usize];
    let mut done = 0;
    while done < length {
        let chunk = (length - done).min(SIZE);
        pwrite(file, &block[..chunk as usize], offset + u64::from(done))?;
        done += chunk;
    }
    Ok(())
}

fn hashes(
    root: &Root,
    listing: &Listing,
    file: u32,
    blocks: Range<u32>,
) -> Result<Vec<block::Hash>, Fault> {
    let (entry, size) = listing.file(file)?;
    let failed = |errno| Fault::at("read", &entry.path, errno);
    if blocks.start >= blocks.end
        || blocks.end > block::count(size)
        || blocks.len() > block::UNIT as usize
    {
        return Err(Fault::protocol(format!(
            "invalid request for hashes of {}: beyond its end",
            DisplayPath(&entry.path)
        )));
    }
    let (file, _) = root.file(&entry.path, OFlags::RDONLY).map_err(failed)?;
    let reader = BlockReader::of(&file, size, blocks.clone()).map_err(failed)?;
    let mut buffer = Vec::new();
    blocks
        .map(|index| reader.hash(index, &mut buffer).map_err(failed))
        .collect()
}
