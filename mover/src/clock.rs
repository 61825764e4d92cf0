//! The kernel's clocks. The start of a pass is compared with file times, so both must come from the
//! same clock. No other module reads a clock.

use rustix::time::{ClockId, Timespec, clock_gettime};
use serde::{Deserialize, Serialize};

/// A file time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Time {
    /// Since 1970; can be negative.
    pub(super) seconds: i64,
    /// Always below 1,000,000,000.
    pub(super) nanoseconds: u32,
}

impl Time {
    /// Converts it for system calls.
    pub(super) fn timespec(self) -> Timespec {
        Timespec {
            tv_sec: self.seconds,
            tv_nsec: self.nanoseconds.into(),
        }
    }
}

/// The start of a pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PassStart {
    /// Seconds on the clock that the kernel uses for file times.
    realtime: i64,
    /// Seconds since the node has started. This clock cannot be set.
    uptime: i64,
}

/// A larger difference between both clocks, in seconds, is more than their rounding: the time of
/// the node was set.
const MAX_CLOCK_DIFFERENCE: u64 = 2;

impl PassStart {
    /// Reads the clocks.
    pub(super) fn now() -> Self {
        Self {
            realtime: clock_gettime(ClockId::Realtime).tv_sec,
            uptime: clock_gettime(ClockId::Boottime).tv_sec,
        }
    }

    /// Returns the time before which all writes had ended when this pass began, if none takes
    /// longer than `write_seconds`. `None` if the time of the node was set between this pass and
    /// the `next` one: file times then prove nothing.
    pub(super) fn writes_ended_before(self, next: Self, write_seconds: u32) -> Option<Time> {
        let step = (next.realtime - self.realtime).abs_diff(next.uptime - self.uptime);
        let seconds = self.realtime - i64::from(write_seconds);
        (step <= MAX_CLOCK_DIFFERENCE).then_some(Time {
            seconds,
            nanoseconds: 0,
        })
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
    #[expect(
        clippy::cast_precision_loss,
        reason = "spans of a pass are far below 2^52 nanoseconds"
    )]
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

#[cfg(test)]
mod tests {
    use super::PassStart;

    #[test]
    fn file_times_prove_nothing_after_the_clock_was_set() {
        let first = PassStart {
            realtime: 1000,
            uptime: 50,
        };
        let before = |realtime| {
            first
                .writes_ended_before(
                    PassStart {
                        realtime,
                        uptime: 80,
                    },
                    120,
                )
                .map(|time| time.seconds)
        };
        assert_eq!([1031, 1090, 900].map(before), [Some(880), None, None]);
    }
}
