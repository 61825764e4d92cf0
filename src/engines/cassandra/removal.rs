//! Removes a node from the ring: decommissions it and waits until no remaining node lists it.

use std::collections::BTreeSet;

use super::description::Replication;
use super::netstats::Netstats;
use super::topology::{ProbedPod, RingMember, RingView};
use super::{nodetool, seeds};
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, Rule, Verdict};
use crate::phrase::{count, few, kubectl};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Step, Timeout, Undo, When};

/// Streaming the data of a large node takes hours; anything longer needs attention.
const STREAM_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let view = RingView::of(&probed_pods);
    let Some(probed) = probed_pods.iter().find(|probed| probed.pod.meta.name == request.name.0) else {
        return Removal { objections: vec![unknown("pod not found")], ..Removal::default() };
    };
    let stale_volume_reason = Some("a decommissioned node does not start again on its old volume".to_owned());
    if probed.netstats.value().is_some_and(Netstats::is_drained) {
        let measured = format!("{} is drained (nodetool drain)", request.name);
        let rule = "only a running node can be decommissioned";
        let drained = Rule::Health.permanent(measured).limit(rule);
        let hint = format!(
            "restart it first: `{}`",
            kubectl("delete pod {} -n {}", &[&request.name, &request.workload.meta.namespace])
        );
        return Removal { objections: vec![drained.hint(hint)], ..Removal::default() };
    }
    if probed.netstats.value().is_some_and(Netstats::is_decommissioned) {
        let id = probed.host_id.as_deref().unwrap_or_default();
        return Removal {
            still_empty: Some(removed_check(&probed.pod.meta.name, id)),
            removed_when: vec![removed_check(&probed.pod.meta.name, id)],
            stale_volume_reason,
            ..Removal::default()
        };
    }
    let mut objections = objections(probed, &probed_pods, &view, request);
    let rule = "all nodes must be in one ring";
    objections.extend(view.split.iter().map(|split| Rule::Clusters.transient(split).limit(rule)));
    objections.extend(seeds::objections(probed, &probed_pods, request));
    let decommission = request.container.clone().and_then(|container| decommission_step(probed, container));
    let load = view.member_of(probed).and_then(|member| member.node.load.as_deref()).map(bytes);
    Removal {
        objections,
        before: decommission.into_iter().collect(),
        still_empty: probed.host_id.as_deref().map(|id| removed_check(&probed.pod.meta.name, id)),
        bytes_to_move: Some(load.flatten().map_or_else(|| Known::unknown("its load is unknown"), Known::Value)),
        stale_volume_reason,
        ..Removal::default()
    }
}

fn unknown(why: &str) -> Objection {
    Rule::NotRead.unknown(why).limit("the state of the ring must be known")
}

fn decommission_step(probed: &ProbedPod<'_>, container: crate::model::ContainerName) -> Option<Step> {
    let name = &probed.pod.meta.name;
    let id = probed.host_id.as_deref()?;
    let started = EngineCheck::new("leaving", &[("pod", name), ("id", id)], format!("{name} is leaving the ring"));
    Some(Step {
        when: When::Always,
        requires: vec![Check::SafeToRemove { pod: probed.pod.name() }],
        effect: Effect::Command {
            pod: ObjectRef::of(&probed.pod.meta),
            container,
            description: format!("decommission {name} (nodetool decommission)"),
            operation: nodetool::DECOMMISSION.with(&[]),
        },
        applied_when: AppliedWhen::Observed(Check::Engine(started)),
        ensures: vec![removed_check(name, id)],
        undo: Undo::Impossible { why: "it can rejoin only as a new, empty node".to_owned() },
        timeout: STREAM_TIMEOUT,
    })
}

/// Check that a node has left the ring.
fn removed_check(name: &str, id: &str) -> Check {
    let description = format!("no other node lists {name} in its ring");
    Check::Engine(EngineCheck::new("removed", &[("pod", name), ("id", id)], description))
}

/// Returns the objections against removing a node.
fn objections(
    probed: &ProbedPod<'_>,
    probed_pods: &[ProbedPod<'_>],
    view: &RingView<'_>,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let remains = |member: &RingMember<'_>| {
        member.pod.and_then(|at| probed_pods.get(at)).is_none_or(|one| request.remains(one.pod))
    };
    let remaining: Vec<&RingMember<'_>> = view.members.values().filter(|member| remains(member)).collect();
    let mut found = Vec::new();
    let abnormal: Vec<String> = view
        .members
        .values()
        .filter(|member| !member.is_normal() && !is_own(probed, member))
        .map(|member| format!("{} ({})", member.node.address, member.state()))
        .collect();
    if !abnormal.is_empty() {
        let measured = format!("nodes not up and normal: {}", few(&abnormal));
        found.push(Rule::NotRead.transient(measured).limit("every other node must be up and normal (UN)"));
    }
    let descriptions = || probed_pods.iter().filter_map(|other| other.description.value());
    match descriptions().next() {
        None => found.push(unknown("schema and replication are unknown")),
        Some(description) => {
            if descriptions().any(|description| description.schemas > 1) {
                found.push(
                    Rule::Health
                        .transient("the nodes have different schema versions")
                        .limit("all nodes must have the same schema version"),
                );
            }
            match (&description.keyspaces, view.member_of(probed)) {
                (Known::Value(keyspaces), Some(member)) => {
                    found.extend(keyspaces.iter().filter_map(|keyspace| {
                        check_replication_factor(&keyspace.name, &keyspace.replication, member, &remaining)
                    }));
                }
                (Known::Unknown(why), _) => found.push(unknown(&format!("replication is unknown ({why})"))),
                (Known::Value(_), None) => found.push(unknown("no other node lists it in its ring")),
            }
        }
    }
    found.extend(check_cleanups(probed, probed_pods));
    found
}

fn is_own(probed: &ProbedPod<'_>, member: &RingMember<'_>) -> bool {
    probed.host_id.as_deref() == Some(&member.node.host_id)
}

/// Returns an objection if fewer nodes than the replication factor would remain. Cassandra refuses such a decommission itself, but counts
/// nodes that are down.
fn check_replication_factor(
    name: &str,
    replication: &Replication,
    removed: &RingMember<'_>,
    remaining_members: &[&RingMember<'_>],
) -> Option<Objection> {
    let datacenter = &removed.node.datacenter;
    let others = |in_scope: &dyn Fn(&RingMember<'_>) -> bool| {
        u32::try_from(remaining_members.iter().filter(|member| in_scope(member)).count()).unwrap_or(u32::MAX)
    };
    let (factor, remaining) = match replication {
        Replication::Local | Replication::Everywhere => return None,
        Replication::Simple(factor) => (*factor, others(&|_| true)),
        Replication::Datacenters(factors) => {
            (*factors.get(datacenter)?, others(&|member| member.node.datacenter == *datacenter))
        }
        Replication::Other(class) => return Some(unknown(&format!("the replication of {name} is unknown ({class})"))),
    };
    (remaining < factor).then(|| {
        Rule::MinReplicas
            .permanent(format!("{} would remain", count(remaining, "node")))
            .limit(format!("keyspace {name} has replication factor {factor}"))
            .hint(format!("lower its replication factor first (ALTER KEYSPACE {name}) and run a repair"))
    })
}

/// A cleanup that runs during a decommission deletes the streamed data (CASSANDRA-16418).
fn check_cleanups(probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>]) -> Vec<Objection> {
    let others = probed_pods.iter().filter(|other| other.pod.meta.name != probed.pod.meta.name);
    let judge = |other: &ProbedPod<'_>| {
        let name = &other.pod.meta.name;
        let rule = "no cleanup may run: it deletes data that a leaving node streams";
        match &other.compactions {
            Known::Value(compactions) if compactions.cleanup_running => {
                Some(Rule::MembersChanging.transient(format!("nodetool cleanup is running on {name}")).limit(rule))
            }
            Known::Value(_) => None,
            Known::Unknown(why) => Some(
                Rule::MembersChanging.unknown(format!("the compactions of {name} are unknown ({why})")).limit(rule),
            ),
        }
    };
    others.filter_map(judge).collect()
}

/// Evaluates whether a node is leaving or has left the ring. Missing information counts as "not yet".
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let (name, id) = (check.param("pod"), check.param("id"));
    let own = probed_pods.iter().find(|probed| probed.pod.meta.name == name);
    let netstats = own.and_then(|probed| probed.netstats.value());
    let mode = netstats.map(|netstats| netstats.mode.as_str());
    match check.code.as_str() {
        "leaving" => match mode {
            Some("LEAVING" | "DECOMMISSIONED") => Verdict::Holds,
            Some(mode) => Verdict::not_yet(format!("{name} is {mode}")),
            None => Verdict::unknown(format!("{name} does not report its mode")),
        },
        "removed" if mode == Some("DECOMMISSION_FAILED") => Verdict::broken(format!(
            "the decommission of {name} failed: check its log, retry it manually, then run `resume`"
        )),
        "removed" => is_removed(name, id, &probed_pods),
        other => Verdict::broken(format!("Cassandra has no check named {other}")),
    }
}

fn is_removed(name: &str, id: &str, probed_pods: &[ProbedPod<'_>]) -> Verdict {
    let own = probed_pods.iter().find(|probed| probed.pod.meta.name == name);
    let runs_cleanup = |other: &&ProbedPod<'_>| {
        other.pod.meta.name != name && other.compactions.value().is_some_and(|running| running.cleanup_running)
    };
    let mut unresponsive = BTreeSet::new();
    for other in probed_pods.iter().filter(|other| other.pod.meta.name != name) {
        match &other.ring {
            Err(_) => _ = unresponsive.insert(other.pod.meta.name.clone()),
            Ok(ring) => {
                if let Some(node) = ring.node(id) {
                    if let Some(cleaning) = probed_pods.iter().find(runs_cleanup) {
                        return Verdict::broken(format!(
                            "nodetool cleanup is running on {} and deletes data that {name} streams: keep the PVC of {name} \
                             (`undo --abandon` closes this run), and run a repair after the decommission",
                            cleaning.pod.meta.name
                        ));
                    }
                    let state = super::ring::state(node.liveness, node.phase);
                    let netstats = own.and_then(|own| own.netstats.value());
                    let progress = netstats.and_then(Netstats::progress);
                    let progress = progress.map(|progress| format!(", {progress}")).unwrap_or_default();
                    let why = format!("{} still lists {name} in its ring ({state}{progress})", other.pod.meta.name);
                    return Verdict::measured(why, netstats.and_then(Netstats::measure));
                }
            }
        }
    }
    match (unresponsive.first(), own.map(|own| &own.netstats)) {
        (Some(other), _) => Verdict::unknown(format!("{other} does not report its ring")),
        (None, Some(Known::Value(netstats))) if netstats.mode != "DECOMMISSIONED" => {
            Verdict::not_yet(format!("{name} is {}", netstats.mode))
        }
        (None, Some(Known::Unknown(why))) => Verdict::unknown(format!("{name} does not report its mode ({why})")),
        (None, Some(Known::Value(_)) | None) if probed_pods.is_empty() => Verdict::unknown("no pod was queried"),
        (None, Some(Known::Value(_)) | None) => Verdict::Holds,
    }
}

/// Parses a load as nodetool prints it: "26.55 MiB".
fn bytes(load: &str) -> Option<u64> {
    let (number, unit) = load.split_once(' ')?;
    let unit = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB"].iter().position(|one| *one == unit)?;
    let (whole, rest) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 1_u64.checked_shl(u32::try_from(unit).ok()? * 10)?;
    let tenth = rest.chars().next()?.to_digit(10)?;
    whole.parse::<u64>().ok()?.checked_mul(scale)?.checked_add(scale / 10 * u64::from(tenth))
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn loads_are_parsed_as_nodetool_prints_them() {
        let read = ["512 bytes", "26.55 MiB", "1 GiB", "?", "x KiB"].map(bytes);
        assert_eq!(read, [Some(512), Some(27_787_261), Some(1 << 30), None, None]);
    }
}
