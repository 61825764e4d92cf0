//! Progress events of a run. The executor emits them, a view formats them.

use std::time::Duration;

use crate::phrase::Text;

/// A progress event. Steps count from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A step starts; its requirements are checked first.
    Started { step: usize },
    /// A step is waiting.
    Waiting {
        step: usize,
        /// The condition that is not met yet, and why.
        why: Text,
        /// The time since the step started to wait.
        since: Duration,
        /// The timeout.
        timeout: Duration,
        /// The progress, if it can be measured.
        progress: Option<Amount>,
    },
    /// A step is done.
    Done {
        step: usize,
        /// The duration.
        took: Duration,
    },
    /// A step has measured something that the plan could not know.
    Measured { step: usize, result: Text },
    /// An error occurred, and the executor retries.
    Retrying {
        step: usize,
        /// The error.
        why: Text,
    },
}

/// The progress of a step, in any unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Amount {
    /// The amount that is done.
    pub done: u64,
    /// The total, as far as it is known.
    pub total: u64,
}
