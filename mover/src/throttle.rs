//! Limits how fast the source is read, for all connections together: other processes use the
//! volume, too.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::clock::Moment;

/// Unused capacity that may be saved, in seconds. Without this limit a pause would be followed by a
/// burst.
const BURST_SECONDS: f64 = 0.1;

/// A rate limit, or none.
#[derive(Debug)]
pub(super) struct Throttle {
    bytes_per_second: Option<f64>,
    /// When the balance was last updated, and the bytes that may be read now; negative if the limit
    /// was exceeded.
    bucket: Mutex<(Moment, f64)>,
}

impl Throttle {
    /// Starts with an empty balance.
    #[expect(
        clippy::cast_precision_loss,
        reason = "a limit is no more exact than that"
    )]
    pub(super) fn new(bytes_per_second: Option<u64>) -> Self {
        let limit = bytes_per_second.map(|limit| limit.max(1) as f64);
        Self {
            bytes_per_second: limit,
            bucket: Mutex::new((Moment::now(), 0.0)),
        }
    }

    /// Counts bytes as read and waits as long as the limit requires.
    pub(super) fn consume(&self, bytes: usize) {
        let Some(limit) = self.bytes_per_second else {
            return;
        };
        let owed = {
            let mut bucket = self.bucket.lock().unwrap_or_else(PoisonError::into_inner);
            let earned = bucket.0.lap() * limit;
            #[expect(clippy::cast_precision_loss, reason = "a block is small")]
            let spent = bytes as f64;
            bucket.1 = (bucket.1 + earned).min(limit * BURST_SECONDS) - spent;
            -bucket.1
        };
        if owed > 0.0 {
            std::thread::sleep(Duration::from_secs_f64(owed / limit));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Throttle;
    use crate::clock::Moment;

    #[test]
    fn the_limit_applies_to_all_readers_together() {
        let throttle = Throttle::new(Some(1_000_000));
        let started = Moment::now();
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..10).for_each(|_| throttle.consume(10_000)));
            }
        });
        assert!(
            started.elapsed_seconds() > 0.25,
            "{}",
            started.elapsed_seconds()
        );
    }

    #[test]
    fn without_a_limit_no_wait_is_owed() {
        let unlimited = Throttle::new(None);
        unlimited.consume(1 << 30);
        assert!(unlimited.bucket.lock().unwrap().1 >= 0.0);
    }
}
