//! The source's listing on the receiver: sorted, complete, and without a path that points outside
//! the volume.

use super::entry::{Entry, Kind};
use super::fault::{DisplayPath, Fault};

/// The expected contents of the volume.
#[derive(Debug, Default)]
pub(super) struct Listing(Vec<Entry>);

impl Listing {
    /// Checks the entries: sorted by path, parent directories first, hard links after the file they
    /// refer to.
    pub(super) fn accept(entries: Vec<Entry>) -> Result<Self, Fault> {
        let wrong = |entry: &Entry, why: &str| {
            Err(Fault::protocol(format!(
                "{} {why}",
                DisplayPath(&entry.path)
            )))
        };
        for (at, entry) in entries.iter().enumerate() {
            if at == 0 {
                if !entry.path.is_empty() || entry.kind != Kind::Directory {
                    return wrong(
                        entry,
                        "is the first entry instead of the root of the volume",
                    );
                }
                continue;
            }
            if entries[at - 1].path >= entry.path {
                return wrong(entry, "is out of order in the listing");
            }
            let named = |component: &[u8]| {
                !matches!(component, b"" | b"." | b"..") && !component.contains(&0)
            };
            if !entry.path.split(|byte| *byte == b'/').all(named) {
                return wrong(entry, "is not a valid path inside a volume");
            }
            let parent = entry
                .path
                .iter()
                .rposition(|byte| *byte == b'/')
                .map_or(&[][..], |slash| &entry.path[..slash]);
            if find(&entries[..at], parent).is_none_or(|(_, parent)| parent.kind != Kind::Directory)
            {
                return wrong(entry, "has no parent directory in the listing");
            }
            match entry.kind {
                Kind::Socket => return wrong(entry, "is a socket; sockets are not copied"),
                Kind::File {
                    first_link: Some(first_link),
                    ..
                } => {
                    let first = entries[..at]
                        .get(first_link as usize)
                        .map(|first| &first.kind);
                    if !matches!(
                        first,
                        Some(Kind::File {
                            first_link: None,
                            ..
                        })
                    ) {
                        return wrong(
                            entry,
                            "is a hard link to an entry that is not an earlier file",
                        );
                    }
                }
                Kind::File {
                    first_link: None, ..
                }
                | Kind::Directory
                | Kind::Symlink { .. }
                | Kind::Fifo
                | Kind::Device { .. } => {}
            }
        }
        Ok(Self(entries))
    }

    /// Returns all entries.
    pub(super) fn entries(&self) -> &[Entry] {
        &self.0
    }

    /// Returns an entry with its index.
    pub(super) fn find(&self, path: &[u8]) -> Option<(usize, &Entry)> {
        find(&self.0, path)
    }

    /// Returns a file by its index. Additional hard links have no contents of their own.
    pub(super) fn file(&self, at: u32) -> Result<(&Entry, u64), Fault> {
        match self.0.get(at as usize) {
            Some(entry) => {
                if let Kind::File {
                    size,
                    first_link: None,
                } = entry.kind
                {
                    return Ok((entry, size));
                }
                Err(Fault::protocol(format!(
                    "{} has no contents of its own",
                    DisplayPath(&entry.path)
                )))
            }
            None => Err(Fault::protocol(format!("entry {at} is not in the listing"))),
        }
    }
}

fn find<'a>(entries: &'a [Entry], path: &[u8]) -> Option<(usize, &'a Entry)> {
    let at = entries
        .binary_search_by(|entry| entry.path.as_slice().cmp(path))
        .ok()?;
    Some((at, &entries[at]))
}

#[cfg(test)]
mod tests {
    use super::Listing;
    use crate::entry::{Entry, Kind, Metadata};

    fn entry(path: &[u8], kind: Kind) -> Entry {
        Entry {
            path: path.to_vec(),
            kind,
            metadata: Metadata::default(),
        }
    }

    fn file(first_link: Option<u32>) -> Kind {
        Kind::File {
            size: 0,
            first_link,
        }
    }

    #[test]
    fn a_complete_listing_is_accepted() {
        let entries = vec![
            entry(b"", Kind::Directory),
            entry(b"a", Kind::Directory),
            entry(b"a.b", file(None)),
            entry(b"a/\xff", file(Some(2))),
        ];
        let listing = Listing::accept(entries).unwrap();
        assert_eq!(listing.find(b"a.b").map(|(at, _)| at), Some(2));
        assert!(listing.file(2).is_ok());
        assert!(listing.file(3).is_err() && listing.file(0).is_err() && listing.file(9).is_err());
    }

    #[test]
    fn a_listing_with_paths_outside_the_volume_is_refused() {
        let own = || entry(b"", Kind::Directory);
        let link = || {
            entry(
                b"l",
                Kind::Symlink {
                    target: b"/".to_vec(),
                },
            )
        };
        let wrong = [
            vec![entry(b"a", Kind::Directory)],
            vec![entry(b"", file(None))],
            vec![own(), entry(b"..", file(None))],
            vec![own(), entry(b"/etc", file(None))],
            vec![own(), entry(b"a\0b", file(None))],
            vec![
                own(),
                entry(b"d", Kind::Directory),
                entry(b"d/../../x", file(None)),
            ],
            vec![own(), link(), entry(b"l/x", file(None))],
            vec![own(), entry(b"b", file(None)), entry(b"a", file(None))],
            vec![own(), entry(b"a", file(None)), entry(b"a", file(None))],
            vec![own(), entry(b"a", file(Some(1)))],
            vec![own(), entry(b"a", file(Some(0)))],
            vec![own(), entry(b"a", Kind::Socket)],
        ];
        for entries in wrong {
            let text = format!("{entries:?}");
            assert!(Listing::accept(entries).is_err(), "{text}");
        }
        assert!(Listing::accept(Vec::new()).is_ok());
    }
}
