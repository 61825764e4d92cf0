//! The kernel's clocks. The start of a pass is compared with file times, so both must come from the same clock. No other module reads a
//! clock.

use rustix::time::{ClockId, Timespec, clock_gettime};

/// A file time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Time {
    /// Since 1970; can be negative.
    pub(super) seconds: i64,
    /// Always below 1,000,000,000.
    pub(super) nanoseconds: u32,
}

impl Time {
    /// Reads the clock that the kernel uses for file times.
    pub(super) fn now() -> Self {
        let now = clock_gettime(ClockId::Realtime);
        Self { seconds: now.tv_sec, nanoseconds: u32::try_from(now.tv_nsec).unwrap_or(0) }
    }

    /// Returns the time this many seconds earlier.
    pub(super) fn minus_seconds(self, seconds: i64) -> Self {
        Self { seconds: self.seconds.saturating_sub(seconds), ..self }
    }

    /// Converts it for system calls.
    pub(super) fn timespec(self) -> Timespec {
        Timespec { tv_sec: self.seconds, tv_nsec: self.nanoseconds.into() }
    }
}

/// A point in time on the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment(Timespec);

impl Moment {
    /// Reads the monotonic clock.
    pub(super) fn now() -> Self {
        Self(clock_gettime(ClockId::Monotonic))
    }

    /// Returns the seconds since this moment.
    #[expect(clippy::cast_precision_loss, reason = "spans of a pass are far below 2^52 nanoseconds")]
    pub(super) fn elapsed_seconds(self) -> f64 {
        let now = clock_gettime(ClockId::Monotonic);
        (now.tv_sec - self.0.tv_sec) as f64 + (now.tv_nsec - self.0.tv_nsec) as f64 / 1e9
    }

    /// Returns the seconds since this moment and resets it.
    pub(super) fn lap(&mut self) -> f64 {
        let seconds = self.elapsed_seconds();
        *self = Self::now();
        seconds
    }
}
