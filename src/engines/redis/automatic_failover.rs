//! Predicts the failover that the sentinels start by themselves.
//! <https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/#sdown-and-odown-failure-state>

use itertools::Itertools;

use super::sentinel::MonitoredMaster;
use super::topology::{ProbedPod, ProbedPods};
use crate::phrase::duration;

/// Says when the sentinels will replace a master that does not respond; `None` unless their answers
/// show that they will.
pub(super) fn announcement(probed_pods: &ProbedPods<'_>) -> Option<String> {
    if probed_pods.iter().any(ProbedPod::is_master) {
        return None;
    }
    let views = views(probed_pods);
    if views.iter().any(|view| view.failover_in_progress) {
        return Some("the sentinels are promoting a replica now".to_owned());
    }
    if shortage(probed_pods).is_some() {
        return None;
    }

    let first = views.first()?;
    let mut replicas = first.replicas.iter();
    if !replicas.any(|replica| replica.is_up && replica.priority != Some(0)) {
        return None;
    }
    // Each sentinel has its own clock, and a quorum of them must consider the master down.
    let mut times = views.iter().filter_map(|view| view.down_in_ms).sorted();
    let remaining_ms = times.nth((first.quorum as usize).saturating_sub(1))?;
    (remaining_ms > 0).then(|| {
        format!(
            "the sentinels promote a replica by themselves in about {}",
            duration(remaining_ms.div_ceil(1000))
        )
    })
}

/// Counts the sentinels that respond, if they are too few for a failover. The answer to `SENTINEL
/// CKQUORUM` still counts those that have failed together with the master.
pub(super) fn shortage(probed_pods: &ProbedPods<'_>) -> Option<String> {
    let views = views(probed_pods);
    let first = views.first()?;
    let listed = first.others.len() + 1;
    let needed = (first.quorum as usize).max(listed / 2 + 1);
    (views.len() < needed).then(|| {
        format!(
            "an automatic failover needs {needed} of {listed} sentinels, and has {}",
            views.len()
        )
    })
}

/// What each sentinel that responds reports about the master.
fn views<'p>(probed_pods: &'p ProbedPods<'_>) -> Vec<&'p MonitoredMaster> {
    let mut own = Vec::new();
    for probed in probed_pods {
        // Among several masters, it is unknown which one is that of these pods.
        if let Some(Ok(monitored)) = &probed.details.sentinel
            && let [only] = &monitored[..]
        {
            own.push(only);
        }
    }
    if !own.is_empty() {
        return own;
    }

    // Each member has asked all sentinels in other pods.
    let mut pods = probed_pods.iter();
    let outside = pods.find_map(|probed| probed.details.outside.as_ref()?.as_ref().ok());
    outside.into_iter().flatten().collect()
}
