//! Writes events as lines of JSON, and the progress of a stage about once a second.

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::clock::Moment;
use super::event::{Event, Stage};

/// Time between two progress events.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time between two events of a mover that reports nothing else.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The output for events. Write errors are ignored: the copy continues between the pods when the
/// plugin is gone.
pub(super) struct EventWriter(Mutex<Box<dyn Write + Send>>);

impl EventWriter {
    pub(super) fn new(out: Box<dyn Write + Send>) -> Self {
        Self(Mutex::new(out))
    }

    /// Writes one event.
    pub(super) fn write(&self, event: &Event) {
        if let Ok(mut line) = serde_json::to_vec(event) {
            line.push(b'\n');
            let mut out = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let _ = out.write_all(&line).and_then(|()| out.flush());
        }
    }

    /// Runs `work` and reports regularly that it is running, so that the plugin notices a dropped
    /// connection.
    pub(super) fn with_heartbeat<T>(&self, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            let (finished, waiting) = channel::<()>();
            scope.spawn(move || {
                while waiting.recv_timeout(HEARTBEAT) == Err(RecvTimeoutError::Timeout) {
                    self.write(&Event::Running);
                }
            });
            let done = work();
            drop(finished);
            done
        })
    }
}

/// Progress of a stage.
#[derive(Debug, Default)]
pub(super) struct ProgressCounters {
    pub(super) files: AtomicU64,
    /// Bytes finished, including holes.
    pub(super) bytes: AtomicU64,
    /// Bytes read from the disk.
    pub(super) read: AtomicU64,
    pub(super) sent: AtomicU64,
}

impl ProgressCounters {
    /// Runs `work` and reports its progress against these totals of files and bytes.
    pub(super) fn report_while<T>(
        &self,
        events: &EventWriter,
        stage: Stage,
        (files_total, bytes_total): (u64, u64),
        work: impl FnOnce() -> T,
    ) -> T {
        std::thread::scope(|scope| {
            let (finished, waiting) = channel::<()>();
            scope.spawn(move || {
                let (mut moment, mut before) = (Moment::now(), 0);
                while waiting.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let bytes = self.bytes.load(Ordering::Relaxed);
                    events.write(&Event::Progress {
                        stage,
                        files: self.files.load(Ordering::Relaxed),
                        files_total,
                        bytes,
                        bytes_total,
                        bytes_sent: self.sent.load(Ordering::Relaxed),
                        bytes_per_second: rate(bytes.saturating_sub(before), moment.lap()),
                    });
                    before = bytes;
                }
            });
            let done = work();
            drop(finished);
            done
        })
    }
}

#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a rate needs no more precision and is never negative"
)]
fn rate(bytes: u64, seconds: f64) -> u64 {
    if seconds > 0.0 {
        (bytes as f64 / seconds) as u64
    } else {
        0
    }
}
