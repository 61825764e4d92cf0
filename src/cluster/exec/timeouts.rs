//! The probes that have timed out. A command reads its members many times, and must not wait for
//! one that hangs each time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::model::Uid;

/// How long a timeout is remembered. After that, a server that was only slow gets its full time
/// again.
const REMEMBERED_FOR: Duration = Duration::from_secs(120);

/// When each probe has timed out, by its pod and its ID.
#[derive(Default)]
pub(crate) struct RecentTimeouts(RefCell<BTreeMap<(Uid, &'static str), Instant>>);

impl RecentTimeouts {
    pub(crate) fn contains(&self, pod: &Uid, probe: &'static str) -> bool {
        let timeouts = self.0.borrow();
        let timed_out = timeouts.get(&(pod.clone(), probe));
        timed_out.is_some_and(|time| time.elapsed() < REMEMBERED_FOR)
    }

    /// Records a timeout, unless a recent one has shortened the time of this probe.
    pub(crate) fn insert(&self, pod: &Uid, probe: &'static str) {
        if !self.contains(pod, probe) {
            let key = (pod.clone(), probe);
            self.0.borrow_mut().insert(key, Instant::now());
        }
    }

    /// Forgets the timeout of a probe, and returns whether it had one.
    pub(crate) fn remove(&self, pod: &Uid, probe: &str) -> bool {
        let mut timeouts = self.0.borrow_mut();
        let before = timeouts.len();
        timeouts.retain(|(uid, id), _| uid != pod || *id != probe);
        timeouts.len() < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn further_timeouts_do_not_prolong_the_memory_of_the_first() {
        let timeouts = RecentTimeouts::default();
        let pod = Uid::from("pod");
        for _ in 0..2 {
            timeouts.insert(&pod, "role");
            assert!(timeouts.contains(&pod, "role") && !timeouts.contains(&pod, "other"));
            tokio::time::advance(REMEMBERED_FOR / 2).await;
        }
        assert!(!timeouts.contains(&pod, "role"));
    }
}
