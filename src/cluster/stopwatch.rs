//! Elapsed time that includes a suspend of this machine.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// Measures the age of a check. The monotonic clock stops while a laptop is closed, and the wall clock can be set back, so it uses both.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch {
    monotonic: Instant,
    wall: SystemTime,
}

impl Stopwatch {
    #[expect(clippy::disallowed_methods, reason = "only differences are used")]
    pub(crate) fn start() -> Self {
        Self { monotonic: Instant::now(), wall: SystemTime::now() }
    }

    pub(crate) fn elapsed(self) -> Duration {
        self.monotonic.elapsed().max(self.wall.elapsed().unwrap_or_default())
    }
}
