//! One pass: list the source, reconcile the target, send changed blocks. A final pass also verifies
//! and compares both sides.
//!
//! Every pass after the first one compares both trees, so that a final pass does nothing that has
//! not been tried and timed before.

use std::collections::HashMap;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rustls::ClientConfig;

use super::block;
use super::channel::{Channel, unexpected};
use super::clock::{Moment, PassStart, Time};
use super::copy::{Basis, Copied, Copy, Task, source_changed};
use super::entry::Kind;
use super::event::{ChangeRule, Event, FaultKind, Outcome, Seconds, Stage};
use super::fault::Fault;
use super::frame::{BATCH_BYTES, ExistingFile, Frame, Purpose, encode};
use super::index::{Index, IndexFile, LoadedIndex, Record};
use super::manifest::{contents, fingerprint, remove_sockets};
use super::progress::{EventWriter, ProgressCounters};
use super::request::{Extent, PassKind, SendRequest};
use super::root::{Root, stat};
use super::session::inodes;
use super::throttle::Throttle;
use super::tls;
use super::verify::{amount, verify};
use super::walk::{OnVanished, ScannedEntry, has_lost_and_found, resolve_hard_links, walk};

/// Timeout for connecting to the receiver.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of data connections: more would only compete for the same disk.
pub(super) const MAX_STREAMS: u32 = 32;
/// How often differing blocks are sent again before the pass fails.
const MAX_REPAIRS: u32 = 2;

/// A pass in progress.
struct Pass<'a> {
    request: &'a SendRequest,
    events: &'a EventWriter,
    root: Root,
    control: Channel,
    streams: Vec<Channel>,
    scanned: &'a [ScannedEntry],
    rule: ChangeRule,
    started: PassStart,
    throttle: Throttle,
    counters: ProgressCounters,
    outcome: Outcome,
    stopwatch: Moment,
}

/// Runs one pass.
pub(super) fn send(request: &SendRequest, events: &EventWriter) -> Result<(), Fault> {
    let root = Root::open(&request.root)?;
    let volume = volume_id(&root)?;
    let index_file = IndexFile::at(&request.index)?;
    let mut stopwatch = Moment::now();
    let started = PassStart::now();
    rustix::fs::syncfs(root.fd())
        .map_err(|errno| Fault::system("flush the source's file system", errno).of_source())?;
    let rule = change_rule(&root, request);
    let (scanned, sockets) = list(&root, request.pass)?;
    let contents = contents(&scanned, sockets);
    events.write(&Event::Scanned {
        contents: contents.clone(),
        rule,
    });
    let found = index_file.load(volume)?;
    let scan = stopwatch.lap();
    let config = tls::client(&request.key, &request.peer)?;
    let control = connect(request, &config, 0)?;
    let mut pass = Pass {
        request,
        events,
        root,
        control,
        streams: Vec::new(),
        scanned: &scanned,
        rule,
        started,
        // During a final pass the member is down, and does not need its disk.
        throttle: Throttle::new(
            request
                .bytes_per_second
                .filter(|_| request.pass == PassKind::Live),
        ),
        counters: ProgressCounters::default(),
        outcome: outcome(
            Some(request.pass),
            rule,
            Seconds {
                scan,
                ..Seconds::default()
            },
        ),
        stopwatch,
    };
    index_file.open()?;
    match pass.run(&config, contents.allocated_bytes, found) {
        Ok(records) => {
            index_file.save(&Index {
                started,
                volume,
                records,
            })?;
            pass.end()?;
            events.write(&Event::Done(pass.outcome));
            Ok(())
        }
        Err(fault) => {
            pass.control.fail(&fault);
            Err(fault)
        }
    }
}

/// Makes the receiver read back the data sent. The source is not read.
pub(super) fn verify_only(request: &SendRequest, events: &EventWriter) -> Result<(), Fault> {
    let root = Root::open(&request.root)?;
    let volume = volume_id(&root)?;
    let index_file = IndexFile::at(&request.index)?;
    let found = index_file.load(volume)?.filter(|found| found.trusted);
    let mut index = found.map(|found| found.index).ok_or_else(|| {
        let message = "cannot verify: no pass has completed, so the expected data is unknown; run \
                       `send` first";
        Fault::new(FaultKind::Request, message)
    })?;
    let config = tls::client(&request.key, &request.peer)?;
    let mut control = connect(request, &config, 0)?;
    control.send(&Frame::Begin {
        purpose: Purpose::Verify,
        allocated: 0,
        inodes: 0,
        has_lost_and_found: false,
    })?;
    control.send(&Frame::Listed)?;
    match control.receive()? {
        Frame::Reconciled { .. } => {}
        other => return Err(unexpected(&other)),
    }
    let mut streams = connect_streams(request, &config)?;
    let stopwatch = Moment::now();
    let counters = ProgressCounters::default();
    let amount = amount(&index.records, request.verify);
    let verified = counters.report_while(events, Stage::Verify, amount, || {
        verify(
            &mut streams,
            &mut index.records,
            request.verify,
            &counters.bytes,
        )
    })?;
    index_file.save(&index)?;
    for channel in streams.iter_mut().chain([&mut control]) {
        channel.send(&Frame::Bye)?;
        channel.flush()?;
    }
    if verified.different_blocks > 0 {
        let message = format!(
            "{} blocks of {} files differ on the target from the data sent; the next pass sends \
             them again",
            verified.different_blocks, verified.different_files
        );
        return Err(Fault::new(FaultKind::Mismatch, message));
    }
    let seconds = Seconds {
        verify: stopwatch.elapsed_seconds(),
        ..Seconds::default()
    };
    let outcome = Outcome {
        bytes_verified: verified.bytes,
        ..outcome(None, change_rule(&root, request), seconds)
    };
    events.write(&Event::Done(outcome));
    Ok(())
}

fn outcome(pass: Option<PassKind>, rule: ChangeRule, seconds: Seconds) -> Outcome {
    Outcome {
        pass,
        rule,
        files_read: 0,
        files_changed: 0,
        bytes_read: 0,
        bytes_sent: 0,
        bytes_verified: 0,
        blocks_repaired: 0,
        removed: 0,
        unsettled: 0,
        fingerprint: None,
        seconds,
    }
}

fn volume_id(root: &Root) -> Result<u64, Fault> {
    let found = stat(root.fd(), b".")
        .map_err(|errno| Fault::system("read the metadata of the volume", errno))?;
    Ok(found.stx_ino
        ^ (u64::from(found.stx_dev_major) << 48)
        ^ (u64::from(found.stx_dev_minor) << 32))
}

fn change_rule(root: &Root, request: &SendRequest) -> ChangeRule {
    if root.is_trusted && request.verify != Extent::Full {
        ChangeRule::Times
    } else {
        ChangeRule::Content
    }
}

fn list(root: &Root, pass_kind: PassKind) -> Result<(Vec<ScannedEntry>, u64), Fault> {
    let vanishing = match pass_kind {
        PassKind::Live => OnVanished::Allowed,
        PassKind::Final => OnVanished::Fault,
    };
    let mut scanned = walk(root, vanishing).map_err(Fault::of_source)?;
    let sockets = remove_sockets(&mut scanned);
    resolve_hard_links(&mut scanned);
    Ok((scanned, sockets))
}

fn connect(
    request: &SendRequest,
    config: &Arc<ClientConfig>,
    stream: u32,
) -> Result<Channel, Fault> {
    let tcp = TcpStream::connect_timeout(&request.connect, CONNECT_TIMEOUT).map_err(|error| {
        Fault::connection(&format!("cannot connect to {}", request.connect), &error)
    })?;
    Channel::connect(tcp, Arc::clone(config), stream)
}

fn connect_streams(
    request: &SendRequest,
    config: &Arc<ClientConfig>,
) -> Result<Vec<Channel>, Fault> {
    (1..=request.streams.clamp(1, MAX_STREAMS))
        .map(|stream| connect(request, config, stream))
        .collect()
}

impl<'a> Pass<'a> {
    fn run(
        &mut self,
        config: &Arc<ClientConfig>,
        allocated: u64,
        found: Option<LoadedIndex>,
    ) -> Result<HashMap<Vec<u8>, Record>, Fault> {
        let existing = self.send_listing(allocated)?;
        self.outcome.seconds.reconcile = self.stopwatch.lap();
        self.streams = connect_streams(self.request, config)?;
        let is_final = self.request.pass == PassKind::Final;
        let is_like_final = is_final || found.is_some();
        let (mut records, tasks) = self.plan_tasks(found, &existing);
        self.copy(&tasks, &mut records)?;
        self.settle(is_like_final)?;
        if is_final {
            self.verify(&mut records)?;
        }
        if is_like_final {
            self.compare()?;
        }
        if is_final {
            self.require_source_unchanged()?;
        }
        self.outcome.bytes_read = self.counters.read.load(Ordering::Relaxed);
        self.outcome.bytes_sent = self.counters.sent.load(Ordering::Relaxed);
        Ok(records)
    }

    /// Sends the listing and returns the files that the target already has.
    fn send_listing(&mut self, allocated: u64) -> Result<HashMap<u32, ExistingFile>, Fault> {
        let entries = self.scanned.iter().map(|scanned| &scanned.entry);
        let inodes = inodes(entries.clone());
        self.control.send(&Frame::Begin {
            purpose: Purpose::Copy(self.request.pass),
            allocated,
            inodes,
            has_lost_and_found: has_lost_and_found(&self.root),
        })?;
        let (mut batch, mut encoded) = (Vec::new(), Vec::new());
        for entry in entries {
            encode(entry, &mut encoded);
            batch.push(entry.clone());
            if encoded.len() >= BATCH_BYTES {
                self.control
                    .send(&Frame::Entries(std::mem::take(&mut batch)))?;
                encoded.clear();
            }
        }
        self.control.send(&Frame::Entries(batch))?;
        self.control.send(&Frame::Listed)?;
        let mut existing = HashMap::new();
        loop {
            match self.control.receive()? {
                Frame::Existing(files) => {
                    existing.extend(files.into_iter().map(|file| (file.file, file)));
                }
                Frame::Reconciled { removed } => {
                    self.outcome.removed = removed;
                    return Ok(existing);
                }
                other => return Err(unexpected(&other)),
            }
        }
    }

    /// Keeps the records of unchanged files and creates tasks for all others.
    fn plan_tasks(
        &self,
        found: Option<LoadedIndex>,
        existing: &HashMap<u32, ExistingFile>,
    ) -> (HashMap<Vec<u8>, Record>, Vec<Task<'a>>) {
        let (mut before, trusted) =
            found.map_or_else(Default::default, |found| (found.index, found.trusted));
        let since = before
            .started
            .writes_ended_before(self.started, self.request.write_seconds);
        let since = since.filter(|_| self.rule == ChangeRule::Times);
        let (mut records, mut tasks) = (HashMap::new(), Vec::new());
        for (at, scanned) in (0_u32..).zip(self.scanned) {
            if !matches!(
                scanned.entry.kind,
                Kind::File {
                    first_link: None,
                    ..
                }
            ) {
                continue;
            }
            let record = before.records.remove(&scanned.entry.path);
            let existing = existing.get(&at);
            // A record is valid only if the target's file has the size and time that the last pass
            // set.
            let record = record.filter(|record| {
                existing.is_some_and(|existing| {
                    (existing.size, existing.modified) == (record.size, record.modified)
                })
            });
            let basis = match (record, existing) {
                (Some(record), _)
                    if since.is_some_and(|since| is_unchanged(&record, scanned, since)) =>
                {
                    records.insert(scanned.entry.path.clone(), record);
                    continue;
                }
                (Some(record), _) if trusted => {
                    let basis = Basis::Known(record.blocks.clone());
                    records.insert(scanned.entry.path.clone(), record);
                    basis
                }
                (_, Some(_)) => Basis::RequestHashes,
                (_, None) => Basis::Nothing,
            };
            tasks.push(Task { at, scanned, basis });
        }
        (records, tasks)
    }

    fn copy(
        &mut self,
        tasks: &[Task<'_>],
        records: &mut HashMap<Vec<u8>, Record>,
    ) -> Result<(), Fault> {
        let copy = Copy {
            root: &self.root,
            pass_kind: self.request.pass,
            throttle: &self.throttle,
            counters: &self.counters,
        };
        let total = (tasks.len() as u64, tasks.iter().map(Task::size).sum());
        let streams = &mut self.streams;
        let copied = self
            .counters
            .report_while(self.events, Stage::Copy, total, || copy.run(streams, tasks))?;
        self.outcome.files_read += tasks.len() as u64;
        for (task, copied) in tasks.iter().zip(copied) {
            self.outcome.files_changed += u64::from(!copied.sent.is_empty());
            self.outcome.unsettled += u64::from(copied.unsettled);
            let path = &task.scanned.entry.path;
            let record = record(task, copied, records.remove(path));
            records.insert(path.clone(), record);
        }
        self.outcome.seconds.copy += self.stopwatch.lap();
        Ok(())
    }

    fn settle(&mut self, sync_each_file: bool) -> Result<(), Fault> {
        self.control.send(&Frame::Settle { sync_each_file })?;
        match self.control.receive()? {
            Frame::Settled => {}
            other => return Err(unexpected(&other)),
        }
        self.outcome.seconds.settle += self.stopwatch.lap();
        Ok(())
    }

    /// Reads back blocks that were never verified, and sends differing ones again.
    fn verify(&mut self, records: &mut HashMap<Vec<u8>, Record>) -> Result<(), Fault> {
        let mut extent = self.request.verify;
        for round in 0.. {
            let amount = amount(records, extent);
            let (streams, counters) = (&mut self.streams, ProgressCounters::default());
            let verified = counters.report_while(self.events, Stage::Verify, amount, || {
                verify(streams, records, extent, &counters.bytes)
            })?;
            self.outcome.seconds.verify += self.stopwatch.lap();
            self.outcome.bytes_verified += verified.bytes;
            if verified.different_blocks == 0 {
                break;
            }
            if round == MAX_REPAIRS {
                let message = format!(
                    "{} blocks of {} files differ on the target from the data sent, after \
                     {MAX_REPAIRS} repairs",
                    verified.different_blocks, verified.different_files
                );
                return Err(Fault::new(FaultKind::Mismatch, message));
            }
            self.outcome.blocks_repaired += verified.different_blocks;
            extent = Extent::Unverified;
            let tasks = self.repair_tasks(records);
            self.copy(&tasks, records)?;
            self.settle(true)?;
        }
        Ok(())
    }

    fn repair_tasks(&self, records: &HashMap<Vec<u8>, Record>) -> Vec<Task<'a>> {
        let mut tasks = Vec::new();
        for (at, scanned) in (0_u32..).zip(self.scanned) {
            if matches!(
                scanned.entry.kind,
                Kind::File {
                    first_link: None,
                    ..
                }
            ) && let Some(record) = records
                .get(&scanned.entry.path)
                .filter(|record| !record.matches(scanned))
            {
                tasks.push(Task {
                    at,
                    scanned,
                    basis: Basis::Known(record.blocks.clone()),
                });
            }
        }
        tasks
    }

    /// Makes the receiver compare its tree with the listing.
    fn compare(&mut self) -> Result<(), Fault> {
        self.control.send(&Frame::Check)?;
        let differences = match self.control.receive()? {
            Frame::Checked { count: 0, .. } => None,
            Frame::Checked { count, examples } => Some((count, examples)),
            other => return Err(unexpected(&other)),
        };
        self.outcome.seconds.check += self.stopwatch.lap();
        match differences {
            None => Ok(()),
            Some((count, examples)) => {
                let message = format!(
                    "{count} entries differ between source and target: {}",
                    examples.join(", ")
                );
                Err(Fault::new(FaultKind::Mismatch, message))
            }
        }
    }

    /// Lists the source again: any change since the pass began means that a process still writes to
    /// it.
    fn require_source_unchanged(&mut self) -> Result<(), Fault> {
        let (now, _) = list(&self.root, PassKind::Final)?;
        self.outcome.seconds.scan += self.stopwatch.lap();
        self.outcome.fingerprint = Some(fingerprint(&now));
        let moved = self
            .scanned
            .iter()
            .zip(&now)
            .find(|(before, after)| before.version() != after.version());
        match moved {
            Some((before, _)) => Err(source_changed(&before.entry.path)),
            None if self.scanned.len() != now.len() => Err(source_changed(b"")),
            None => Ok(()),
        }
    }

    fn end(&mut self) -> Result<(), Fault> {
        for channel in self.streams.iter_mut().chain([&mut self.control]) {
            channel.send(&Frame::Bye)?;
            channel.flush()?;
        }
        Ok(())
    }
}

/// Returns whether a file is unchanged: same metadata, and times well before the pass that read it
/// began.
fn is_unchanged(record: &Record, scanned: &ScannedEntry, since: Time) -> bool {
    record.matches(scanned) && scanned.entry.metadata.modified < since && scanned.changed < since
}

/// Creates the record of a file that was read.
fn record(task: &Task<'_>, copied: Copied, before: Option<Record>) -> Record {
    let mut record = Record {
        blocks: copied.blocks,
        ..Record::of(task.scanned)
    };
    // Blocks that did not change keep their verification state.
    let unverified = match (&task.basis, before) {
        (Basis::Known(_), Some(before)) => before.unverified,
        _ => std::iter::once(0..u32::MAX).collect(),
    };
    let count = block::count(record.size);
    let in_file = unverified
        .into_iter()
        .map(|range| range.start..range.end.min(count));
    in_file
        .filter(|range| !range.is_empty())
        .for_each(|range| record.mark_unverified(range));
    copied
        .sent
        .into_iter()
        .for_each(|range| record.mark_unverified(range));
    if copied.unsettled {
        // An impossible change time: the next pass reads the file in any case.
        record.changed = Time {
            seconds: i64::MIN,
            nanoseconds: 0,
        };
    }
    record
}
