//! Finds the files of a directory or a bundle. Bundles are untrusted: they are read in memory
//! within limits, and nothing is written.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;

use super::ArchiveError;

/// The unpacked size of everything. It bounds the time; the memory depends on the objects that are
/// kept.
const MAX_BYTES: u64 = 4 << 30;

/// A zip file has its index at the end, so it is kept in memory.
const MAX_ZIP_BYTES: u64 = 512 << 20;

/// The number of files and directories.
const MAX_ENTRIES: usize = 200_000;

/// The headers of an entry in a tar file. The library holds them in memory, whatever their size.
const MAX_TAR_HEADER_BYTES: u64 = 1 << 20;

/// A tar file has "ustar" at this offset.
const TAR_MAGIC: std::ops::Range<usize> = 257..262;

/// Whether the user has named a file, or it is one of many, which may be about anything.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Named,
    Found,
}

/// Passes the name and the content of each file that may have objects to a function.
pub(super) struct Files<F> {
    visit: F,
    entries: usize,
}

impl<F: FnMut(&str, Origin, &mut dyn BufRead) -> Result<(), ArchiveError>> Files<F> {
    pub(super) fn new(visit: F) -> Self {
        Self { visit, entries: 0 }
    }

    pub(super) fn of_path(&mut self, path: &Path) -> Result<(), ArchiveError> {
        let name = path.display().to_string();
        if path.is_dir() {
            return self.of_directory(path);
        }
        self.of_stream(
            &name,
            File::open(path).map_err(ArchiveError::unreadable(&name))?,
        )
    }

    /// The format follows from the content, so that standard input can be a bundle, too.
    pub(super) fn of_stream(&mut self, name: &str, input: impl Read) -> Result<(), ArchiveError> {
        let (start, input) = peek(input).map_err(ArchiveError::unreadable(name))?;
        match start[..] {
            [b'P', b'K', 3, 4, ..] => self.of_zip(name, input),
            [0x1f, 0x8b, ..] => self.of_unpacked(name, MultiGzDecoder::new(input)),
            _ => self.of_unpacked(name, input),
        }
    }

    fn of_unpacked(&mut self, name: &str, input: impl Read) -> Result<(), ArchiveError> {
        within(name, &mut { MAX_BYTES }, input, |input| {
            let (start, mut input) = peek(input).map_err(ArchiveError::unreadable(name))?;
            if start.get(TAR_MAGIC) == Some(b"ustar") {
                self.of_tar(name, input)
            } else {
                (self.visit)(name, Origin::Named, &mut input)
            }
        })
    }

    fn of_directory(&mut self, directory: &Path) -> Result<(), ArchiveError> {
        let name = directory.display().to_string();
        for entry in sorted_entries(directory)? {
            self.count(&name)?;
            // A link to a directory may be a loop.
            if entry.is_dir() && !entry.is_symlink() {
                self.of_directory(&entry)?;
            } else if entry.is_file() && is_manifest(&entry) {
                let name = entry.display().to_string();
                let file = File::open(&entry).map_err(ArchiveError::unreadable(&name))?;
                within(&name, &mut { MAX_BYTES }, file, |input| {
                    (self.visit)(&name, Origin::Found, input)
                })?;
            }
        }
        Ok(())
    }

    fn of_tar(&mut self, name: &str, input: impl Read) -> Result<(), ArchiveError> {
        let left = &Cell::new(MAX_TAR_HEADER_BYTES);
        for entry in tar::Archive::new(Rationed { input, left })
            .entries()
            .map_err(|_| damaged(name))?
        {
            self.count(name)?;
            let entry = entry.map_err(|_| damaged(name))?;
            // The size of a sparse file includes its holes, which are not stored.
            let stored_bytes = if entry.header().entry_type().is_gnu_sparse() {
                entry.header().entry_size().map_err(|_| damaged(name))?
            } else {
                entry.size()
            };
            left.set(stored_bytes.saturating_add(MAX_TAR_HEADER_BYTES));

            let path = entry.path().map_err(|_| damaged(name))?.into_owned();
            if entry.header().entry_type().is_file() && is_manifest(&path) {
                (self.visit)(
                    &format!("{name}:{}", path.display()),
                    Origin::Found,
                    &mut BufReader::new(entry),
                )?;
            }
        }
        Ok(())
    }

    fn of_zip(&mut self, name: &str, input: impl Read) -> Result<(), ArchiveError> {
        let advice = "unpack it, and name the directory";
        let bytes = read_whole(name, input, MAX_ZIP_BYTES, advice)?;
        let mut zip = zip::ZipArchive::new(Cursor::new(bytes)).map_err(|_| damaged(name))?;
        let mut left = MAX_BYTES;
        for index in 0..zip.len() {
            self.count(name)?;
            let entry = zip.by_index(index).map_err(|_| damaged(name))?;
            let path = format!("{name}:{}", String::from_utf8_lossy(entry.name_raw()));
            if entry.is_file() && is_manifest(Path::new(&path)) {
                // Entries can share their compressed data, which may unpack to nothing.
                left = left.saturating_sub(entry.compressed_size());
                within(name, &mut left, entry, |input| {
                    (self.visit)(&path, Origin::Found, input)
                })?;
            }
        }
        Ok(())
    }

    fn count(&mut self, name: &str) -> Result<(), ArchiveError> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            return Err(ArchiveError::TooMany {
                path: name.to_owned(),
                limit: MAX_ENTRIES,
            });
        }
        Ok(())
    }
}

/// Reads a file into memory. One that reaches the limit is an error, which ends with `advice`.
pub(super) fn read_whole(
    name: &str,
    input: impl Read,
    limit_bytes: u64,
    advice: &'static str,
) -> Result<Vec<u8>, ArchiveError> {
    let mut bytes = Vec::new();
    let mut input = input.take(limit_bytes);
    input
        .read_to_end(&mut bytes)
        .map_err(ArchiveError::unreadable(name))?;
    if input.limit() == 0 {
        return Err(ArchiveError::too_large(name, limit_bytes, advice));
    }
    Ok(bytes)
}

/// Fails after `left` bytes. The limit can be raised while a library owns the reader.
struct Rationed<'a, R> {
    input: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for Rationed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.left.get() == 0 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let length = self.input.by_ref().take(self.left.get()).read(buffer)?;
        self.left.set(self.left.get() - length as u64);
        Ok(length)
    }
}

/// Lets `read` have at most `left` bytes, and subtracts those that it has read.
fn within(
    name: &str,
    left: &mut u64,
    input: impl Read,
    read: impl FnOnce(&mut dyn BufRead) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let mut input = BufReader::new(input.take(*left));
    let result = read(&mut input);
    *left = input.get_ref().limit();
    if *left == 0 {
        Err(ArchiveError::too_large(
            name,
            MAX_BYTES,
            "split it by namespace",
        ))
    } else {
        result
    }
}

/// The first bytes, and the whole input.
fn peek(mut input: impl Read) -> io::Result<(Vec<u8>, impl BufRead)> {
    let mut start = Vec::new();
    input
        .by_ref()
        .take(TAR_MAGIC.end as u64)
        .read_to_end(&mut start)?;
    Ok((
        start.clone(),
        BufReader::new(Cursor::new(start).chain(input)),
    ))
}

pub(super) fn sorted_entries(directory: &Path) -> Result<Vec<PathBuf>, ArchiveError> {
    let name = directory.display().to_string();
    let entries =
        std::fs::read_dir(directory).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> = entries.map_err(ArchiveError::unreadable(&name))?;
    entries.sort();
    Ok(entries)
}

/// Archives from macOS have a file `._NAME` with the attributes of each file.
pub(super) fn is_manifest(path: &Path) -> bool {
    path.extension()
        .is_some_and(|end| end == "json" || end == "yaml" || end == "yml")
        && path
            .file_name()
            .is_some_and(|name| !name.as_encoded_bytes().starts_with(b"._"))
}

fn damaged(name: &str) -> ArchiveError {
    ArchiveError::malformed(name, "is an incomplete, damaged or encrypted archive")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_content_and_endless_entries_are_refused() {
        let drain = |input: &mut dyn BufRead| {
            io::copy(input, &mut io::sink())
                .map(drop)
                .map_err(|_| damaged(""))
        };
        assert!(matches!(
            within("bomb", &mut 1000, io::repeat(b' '), drain),
            Err(ArchiveError::TooLarge { .. })
        ));
        let mut header = tar::Header::new_ustar();
        header.set_size(0);
        header.set_cksum();
        let mut files = Files::new(|_: &str, _, _: &mut dyn BufRead| Ok(()));
        files.entries = MAX_ENTRIES - 2;
        let result = files.of_stream("bomb", &header.as_bytes().repeat(3)[..]);
        assert!(matches!(result, Err(ArchiveError::TooMany { .. })));
    }

    #[test]
    fn an_endless_file_name_is_not_read() {
        const LENGTH: u64 = 64 << 20;
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::GNULongName);
        header.set_size(LENGTH);
        header.set_cksum();
        let mut name = io::repeat(b'a').take(LENGTH);
        let mut files = Files::new(|_: &str, _, _: &mut dyn BufRead| Ok(()));
        let result = files.of_stream("bomb", header.as_bytes().as_slice().chain(&mut name));
        assert!(matches!(result, Err(ArchiveError::Malformed { .. })));
        let read = LENGTH - name.limit();
        assert!(read.abs_diff(MAX_TAR_HEADER_BYTES) < 64 << 10, "{read}");
    }
}
