//! Whether a member can start with an empty or outdated volume without a loss of data.

use super::removal::{check_no_cascade, replicating_check};
use super::topology::{ProbedPod, is_cluster, read_pods};
use crate::engine::removal::no_resync;
use crate::engine::{ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Member, Objection, PodName};
use crate::plan::Check;

/// Plans the rebuild of a replica. Most templates make their first ordinal the master.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let is_first = *request.name == request.workload.pod_name(request.workload.first_ordinal);
    let plan = if is_first {
        Rebuild::by_template("may start as a master, because it has the first ordinal")
    } else {
        Rebuild::default()
    };
    resynced_when(answers, request.name)
        .map_or_else(Rebuild::refused, |check| Rebuild { resynced_when: Some(check), ..plan })
}

/// Returns the check that a replica has resynced, or the reason why it must not start on an empty volume.
pub(super) fn resynced_when(answers: &ProbeAnswers<'_>, name: &PodName) -> Result<Check, Objection> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if is_cluster(&probed_pods) {
        let description =
            "a Redis Cluster node stores its ID on its volume: with an empty one it would not belong to the cluster";
        return Err(no_resync(description));
    }
    if probed_pods.iter().any(|probed| probed.name() == name.as_str() && probed.details.sentinel.is_some()) {
        return Err(no_resync(format!("the sentinel of {name} stores its ID and the other sentinels on its volume")));
    }
    let masters: Vec<&Member> = answers.topology.primaries().collect();
    match masters.as_slice() {
        [master] if master.pod == *name => {
            Err(no_resync(format!("{name} is the master: the other members replicate from it"))
                .hint("promote another member first"))
        }
        [_] => check_no_cascade(answers, name).map_or_else(|| Ok(replicating_check(name)), Err),
        [] => Err(no_resync("no member is known to be the master")),
        [_, _, ..] => Err(no_resync("several members are masters: it is unknown which one has the current data")),
    }
}

/// A master that restarts has only what it had saved, and its replicas discard everything else when they resync from it.
pub(super) fn restart_risk(answers: &ProbeAnswers<'_>, name: &PodName) -> Option<String> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    // Its settings may be only in memory, or its ConfigMap may have changed.
    let own = probed_pods.named(name.as_str()).filter(|probed| probed.is_master());
    if own.and_then(ProbedPod::server).is_some_and(|server| server.followers.is_empty()) {
        return Some(format!(
            "{name} has no replica, and starts empty if its configuration has another appendonly or dir than it runs with"
        ));
    }
    let others = || probed_pods.except(name.as_str());
    let has_lost_its_master = |probed: &ProbedPod<'_>| {
        probed.server().and_then(|server| server.upstream.as_ref()).is_some_and(|upstream| !upstream.is_up)
    };
    let has_no_master = others().next().is_some() && !others().any(ProbedPod::is_master);
    (has_no_master || others().any(has_lost_its_master))
        .then(|| format!("{name} may restart as the master, with older data than its replicas"))
}
