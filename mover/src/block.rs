//! Files as blocks of equal size, the unit of hashing, comparing, sending and reading back. Holes
//! are found without reading them.

use std::ops::Range;
use std::os::fd::OwnedFd;

use rustix::fs::SeekFrom;
use rustix::io::Errno;

/// Small, so that one changed page costs little to send; large enough that the hashes of 1 TiB take
/// only 128 MiB.
pub(super) const SIZE: u32 = 128 * 1024;
/// Blocks in one unit of work: 64 MiB, so that a single large file keeps all connections busy.
pub(super) const UNIT: u32 = 512;

/// The first half of a BLAKE3 hash.
pub(super) type Hash = [u8; 16];

/// Marks a block that is a hole. It reads as zeros.
pub(super) const HOLE: Hash = [0; 16];
/// Marks a block with unknown contents: it is always sent.
pub(super) const UNKNOWN: Hash = [0xff; 16];

/// Hashes the contents of a block.
pub(super) fn hash(contents: &[u8]) -> Hash {
    let mut half = [0; 16];
    half.copy_from_slice(&blake3::hash(contents).as_bytes()[..16]);
    half
}

/// Returns the number of blocks of a file.
pub(super) fn count(size: u64) -> u32 {
    u32::try_from(size.div_ceil(SIZE.into())).unwrap_or(u32::MAX)
}

/// Returns the offset of a block in bytes.
pub(super) fn offset(index: u32) -> u64 {
    u64::from(index) * u64::from(SIZE)
}

/// Returns the length of a block in bytes. The last one of a file is shorter.
pub(super) fn length(size: u64, index: u32) -> usize {
    usize::try_from(size.saturating_sub(offset(index)).min(SIZE.into())).unwrap_or_default()
}

/// A range of an open file with its data and holes.
#[derive(Debug)]
pub(super) struct BlockReader<'f> {
    file: &'f OwnedFd,
    size: u64,
    data: Vec<Range<u64>>,
    /// Whether blocks of zeros count as holes.
    detects_zeros: bool,
}

/// The contents of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Contents {
    Hole,
    /// The ranges that are not holes.
    Data(Vec<Range<u32>>),
    /// The file ends before the block does.
    Short,
}

impl<'f> BlockReader<'f> {
    /// Finds the holes in these blocks. `size` is the expected size of the file.
    pub(super) fn of(file: &'f OwnedFd, size: u64, blocks: Range<u32>) -> Result<Self, Errno> {
        let end = offset(blocks.end).min(size);
        let mut data = Vec::new();
        let mut at = offset(blocks.start);
        while at < end {
            let start = match rustix::fs::seek(file, SeekFrom::Data(at)) {
                // No data up to the end of the file.
                Err(Errno::NXIO) => break,
                start => start?,
            };
            let stop = rustix::fs::seek(file, SeekFrom::Hole(start))?;
            if start >= end || stop <= start {
                break;
            }
            data.push(start..stop.min(end));
            at = stop;
        }
        Ok(Self {
            file,
            size,
            data,
            detects_zeros: false,
        })
    }

    /// Reads every byte, and finds holes by their zeros. Some versions of ZFS report data that was
    /// just written as a hole (openzfs/zfs#15526).
    pub(super) fn ignoring_holes(file: &'f OwnedFd, size: u64) -> Self {
        Self {
            file,
            size,
            data: std::iter::once(0..size).collect(),
            detects_zeros: true,
        }
    }

    /// Reads a block into the buffer, holes as zeros. After a block that is one hole, the buffer is
    /// undefined.
    pub(super) fn read(&self, index: u32, buffer: &mut Vec<u8>) -> Result<Contents, Errno> {
        let (start, length) = (offset(index), length(self.size, index));
        let end = start + length as u64;
        let first = self.data.partition_point(|range| range.end <= start);
        if self.data.get(first).is_none_or(|range| range.start >= end) {
            return Ok(Contents::Hole);
        }
        buffer.clear();
        buffer.resize(length, 0);
        let mut parts = Vec::new();
        for range in self.data[first..]
            .iter()
            .take_while(|range| range.start < end)
        {
            let part = offset_in_block(start, range.start.max(start))
                ..offset_in_block(start, range.end.min(end));
            let into = &mut buffer[part.start as usize..part.end as usize];
            if !fill(self.file, into, start + u64::from(part.start))? {
                return Ok(Contents::Short);
            }
            parts.push(part);
        }
        let is_hole = self.detects_zeros && buffer.iter().all(|byte| *byte == 0);
        Ok(if is_hole {
            Contents::Hole
        } else {
            Contents::Data(parts)
        })
    }

    /// Returns the hash of a block, or `UNKNOWN` if the file ends before it.
    pub(super) fn hash(&self, index: u32, buffer: &mut Vec<u8>) -> Result<Hash, Errno> {
        Ok(match self.read(index, buffer)? {
            Contents::Hole => HOLE,
            Contents::Data(_) => hash(buffer),
            Contents::Short => UNKNOWN,
        })
    }
}

fn offset_in_block(start: u64, at: u64) -> u32 {
    u32::try_from(at - start).unwrap_or(SIZE)
}

/// Fills the buffer. Returns false if the file ends first.
fn fill(file: &OwnedFd, buffer: &mut [u8], offset: u64) -> Result<bool, Errno> {
    let mut done = 0;
    while done < buffer.len() {
        match rustix::io::pread(file, &mut buffer[done..], offset + done as u64) {
            Ok(0) => return Ok(false),
            Ok(read) => done += read,
            Err(Errno::INTR) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;
    use std::os::unix::fs::FileExt;

    use super::{BlockReader, Contents, HOLE, SIZE, UNKNOWN, count, hash, length};

    #[test]
    fn blocks_cover_the_whole_file_and_no_more() {
        for size in [
            0,
            1,
            u64::from(SIZE) - 1,
            SIZE.into(),
            u64::from(SIZE) + 1,
            10 * u64::from(SIZE) + 7,
        ] {
            let lengths: u64 = (0..count(size))
                .map(|index| length(size, index) as u64)
                .sum();
            assert_eq!(lengths, size);
            assert!(size == 0 || length(size, count(size) - 1) > 0);
        }
    }

    #[test]
    fn holes_and_truncated_files_are_detected() {
        let file = tempfile::tempfile().unwrap();
        let size = 4 * u64::from(SIZE) + 100;
        file.set_len(size).unwrap();
        file.write_all_at(b"x", u64::from(SIZE) + 5).unwrap();
        let file: OwnedFd = file.into();
        let reader = BlockReader::of(&file, size, 0..5).unwrap();
        let mut buffer = Vec::new();
        assert_eq!(reader.hash(0, &mut buffer).unwrap(), HOLE);
        let Contents::Data(parts) = reader.read(1, &mut buffer).unwrap() else {
            panic!("no data")
        };
        assert!(parts[0].contains(&5));
        assert_eq!((buffer.len(), buffer[5]), (SIZE as usize, b'x'));
        assert_eq!(reader.hash(1, &mut buffer).unwrap(), hash(&buffer));
        assert_eq!(reader.hash(4, &mut buffer).unwrap(), HOLE);
        rustix::fs::ftruncate(&file, u64::from(SIZE) + 6).unwrap();
        assert_eq!(reader.hash(1, &mut buffer).unwrap(), UNKNOWN);
    }
}
