//! A session on the receiver: the control connection, and the state shared with the data
//! connections.

use std::collections::HashSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, OnceLock, PoisonError};

use super::apply;
use super::channel::{Channel, unexpected};
use super::check::compare_listing;
use super::entry::{Entry, Kind};
use super::fault::Fault;
use super::frame::{BATCH_BYTES, ExistingFile, Frame, Purpose};
use super::free_space;
use super::listing::Listing;
use super::metadata::is_foreign_root;
use super::owners::{check_owners, take_ownership};
use super::reconcile::{reconcile, remove_lost_and_found};
use super::request::TakeOwnership;
use super::root::Root;
use super::settle::settle;
use super::walk::{OnVanished, walk};

/// Number of existing files listed in one message.
const EXISTING_FILES_PER_FRAME: usize = BATCH_BYTES / 24;

/// State shared by all connections of a session.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) root: Root,
    ownership: TakeOwnership,
    keeps_root: bool,
    listing: OnceLock<Listing>,
    /// Files written since the last sync.
    pub(super) touched: Mutex<HashSet<u32>>,
    /// Bytes written.
    pub(super) written: AtomicU64,
    fault: Mutex<Option<Fault>>,
}

impl Session {
    /// Starts a session for a volume.
    pub(super) fn new(root: Root, ownership: TakeOwnership, keeps_root: bool) -> Self {
        Self {
            root,
            ownership,
            keeps_root,
            listing: OnceLock::new(),
            touched: Mutex::default(),
            written: AtomicU64::new(0),
            fault: Mutex::default(),
        }
    }

    /// Returns the listing, which must arrive before any file.
    pub(super) fn listing(&self) -> Result<&Listing, Fault> {
        self.listing
            .get()
            .ok_or_else(|| Fault::protocol("files arrived before the listing"))
    }

    /// Records why a connection failed. Only the first reason is kept.
    pub(super) fn record_fault(&self, fault: Fault) {
        self.fault
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_or_insert(fault);
    }

    /// Returns the recorded reason.
    pub(super) fn first_fault(&self) -> Option<Fault> {
        self.fault
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Serves a data connection.
    pub(super) fn serve_data(&self, channel: &mut Channel) -> Result<(), Fault> {
        apply::serve(channel, self)
    }

    /// Serves the control connection.
    pub(super) fn serve_control(&self, channel: &mut Channel) -> Result<(), Fault> {
        let (purpose, allocated, inodes, has_lost_and_found) = match channel.receive()? {
            Frame::Begin {
                purpose,
                allocated,
                inodes,
                has_lost_and_found,
            } => (purpose, allocated, inodes, has_lost_and_found),
            other => return Err(unexpected(&other)),
        };
        self.receive_listing(channel)?;
        match purpose {
            Purpose::Copy(_) => self.prepare(channel, allocated, inodes, has_lost_and_found)?,
            // The sender opens its data connections after this response, because they need the
            // listing.
            Purpose::Verify => {
                channel.send(&Frame::Reconciled { removed: 0 })?;
                channel.flush()?;
            }
        }
        loop {
            let response = match channel.receive()? {
                Frame::Settle { sync_each_file } if purpose != Purpose::Verify => {
                    settle(self, sync_each_file)?;
                    Frame::Settled
                }
                Frame::Check if purpose != Purpose::Verify => {
                    let (count, examples) = compare_listing(&self.root, self.listing()?)?;
                    Frame::Checked { count, examples }
                }
                Frame::Bye => return Ok(()),
                other => return Err(unexpected(&other)),
            };
            channel.send(&response)?;
            channel.flush()?;
        }
    }

    fn receive_listing(&self, channel: &mut Channel) -> Result<(), Fault> {
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            match channel.receive()? {
                Frame::Entries(more) => entries.extend(more),
                Frame::Listed => break,
                other => return Err(unexpected(&other)),
            }
        }
        take_ownership(&mut entries, self.ownership)?;
        if self.keeps_root
            && let Some(root) = entries.first_mut()
            && let Some(existing) = walk(&self.root, OnVanished::Fault)?.into_iter().next()
            && is_foreign_root(&existing.entry)
        {
            root.metadata = existing.entry.metadata;
        }
        let listing = Listing::accept(entries)?;
        self.listing
            .set(listing)
            .map_err(|_| Fault::protocol("the listing arrived twice"))
    }

    fn prepare(
        &self,
        channel: &mut Channel,
        allocated: u64,
        inodes: u64,
        has_lost_and_found: bool,
    ) -> Result<(), Fault> {
        let listing = self.listing()?;
        if listing.entries().is_empty() {
            return Err(Fault::protocol("the listing is empty"));
        }
        let existing = walk(&self.root, OnVanished::Fault)?;
        check_owners(listing, &existing[0])?;
        free_space::check(&self.root, &existing, allocated, inodes)?;
        if !has_lost_and_found {
            remove_lost_and_found(&self.root)?;
        }
        let reconciled = reconcile(&self.root, listing, &existing)?;
        for batch in reconciled.existing_files.chunks(EXISTING_FILES_PER_FRAME) {
            let batch: Vec<ExistingFile> = batch.to_vec();
            channel.send(&Frame::Existing(batch))?;
        }
        channel.send(&Frame::Reconciled {
            removed: reconciled.removed,
        })?;
        channel.flush()
    }
}

/// Counts the inodes that a listing needs: additional names of a file need none.
pub(super) fn inodes<'e>(entries: impl Iterator<Item = &'e Entry>) -> u64 {
    entries
        .filter(|entry| {
            !matches!(
                entry.kind,
                Kind::File {
                    first_link: Some(_),
                    ..
                }
            )
        })
        .count() as u64
}
