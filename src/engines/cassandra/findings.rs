//! Findings from the ring: members that are down or changing, schema, replication.

use itertools::Itertools;

use super::description::Replication;
use super::ring::{Liveness, Phase};
use super::topology::{ProbedPod, ProbedPods, RingMember, RingView, dead_without_pod};
use crate::engine_api::addition::restarting_non_members;
use crate::model::{Code, Finding, Known, Severity, Variant, Workload};
use crate::phrase::{agree, few};

/// Returns all findings of the ring.
pub(super) fn collect(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for member in view.members.values() {
        found.extend(member_down(probed_pods, member));
        found.extend(membership_change(workload, probed_pods, member));
    }
    found.extend(view.split.as_ref().map(|split| {
        if let Some(alone) = started_alone(probed_pods, view) {
            return alone;
        }
        Finding::sentence(
            Severity::Critical,
            Code::SeparateCluster,
            workload.database_subject(),
            format!(
                "the nodes of {} form several rings",
                workload.database_display()
            ),
        )
        .evidence(split)
        .why("each ring has its own data; a node that is its own only seed starts a new ring")
    }));
    for probed in probed_pods {
        found.extend(check_serving(probed));
        found.extend(check_listed(probed, view));
        found.extend(check_cleanup(probed));
    }
    found.extend(check_restarting(workload, probed_pods, view));
    found.extend(check_schema(workload, probed_pods));
    found.extend(check_single_copies(workload, probed_pods, view));
    found
}

/// A seed that has lost its volume: it lists only itself, and the others list its former node.
fn started_alone(probed_pods: &ProbedPods<'_>, view: &RingView<'_>) -> Option<Finding> {
    let is_alone =
        |probed: &&ProbedPod<'_>| probed.server().is_some_and(|ring| ring.nodes.len() == 1);
    let alone = probed_pods.iter().filter(is_alone).exactly_one().ok()?;
    let former = dead_without_pod(view).exactly_one().ok()?;
    let predicate = "has started a ring of its own on an empty volume";
    let why = "its clients find no data";
    Some(
        Finding::new(
            Severity::Critical,
            Code::SeparateCluster,
            alone.pod,
            predicate,
        )
        .why(why)
        .variant(Variant::StartedEmpty)
        .evidence(format!("the others list {} as down", former.node.address)),
    )
}

/// A pod whose node is down for others. Members without a pod are reported separately.
fn member_down(probed_pods: &ProbedPods<'_>, member: &RingMember<'_>) -> Option<Finding> {
    // A drained node has its own finding.
    let probed = probed_pods
        .get(member.pod?)
        .filter(|probed| member.node.liveness != Liveness::Up && !probed.is_out_of_service())?;
    let name = probed.pod.meta.name.as_str();
    let others: Vec<&str> = member
        .reported_up_by
        .iter()
        .copied()
        .filter(|pod| *pod != name)
        .collect();
    let disagreement = if others.is_empty() {
        String::new()
    } else {
        format!(", but {} up", format_reporters(&others))
    };
    let predicate = format!("is {} in the ring", member.state());
    let evidence = format!(
        "{} down{disagreement}",
        format_reporters(&member.reported_down_by)
    );
    let why = if others.is_empty() {
        "its data has one replica less, and hints for missed writes are kept for a few hours only"
    } else {
        "nodes that cannot reach each other miss writes until a repair"
    };
    Some(
        Finding::new(Severity::Warning, Code::MemberDown, probed.pod, predicate)
            .why(why)
            .evidence(evidence),
    )
}

fn format_reporters(pods: &[&str]) -> String {
    format!("{} {}", few(pods), agree(pods.len(), "reports it"))
}

fn membership_change(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    member: &RingMember<'_>,
) -> Option<Finding> {
    let activity = match member.node.phase {
        Phase::Normal => return None,
        Phase::Leaving => "is leaving the ring",
        Phase::Joining => "is joining the ring",
        Phase::Moving => "is moving in the ring",
    };
    let probed = member.pod.and_then(|at| probed_pods.get(at));
    let progress = probed.and_then(|probed| probed.details.netstats.value()?.progress());
    let progress = progress.map_or_default(|progress| format!(", {progress}"));
    let predicate = format!("{activity} ({}){progress}", member.state());
    let why = "do not add or remove nodes, and run no cleanup, until it finishes";
    Some(if let Some(probed) = probed {
        Finding::new(Severity::Note, Code::MembersChanging, probed.pod, predicate).why(why)
    } else {
        let message = format!(
            "{} in the ring of {} {predicate}",
            member.node.address,
            workload.database_display()
        );
        Finding::sentence(
            Severity::Note,
            Code::MembersChanging,
            workload.database_subject(),
            message,
        )
        .why(why)
    })
}

/// A node that runs but does not serve clients.
fn check_serving(probed: &ProbedPod<'_>) -> Option<Finding> {
    let mode = probed.details.netstats.value()?.mode.as_str();
    let (predicate, evidence, why) = match mode {
        "DECOMMISSIONED" => (
            "is decommissioned",
            Some("it runs but is not in the ring"),
            "it does not start again on the same volume; it can rejoin only with an empty one",
        ),
        "DRAINED" | "DRAINING" => (
            "is drained",
            Some("it runs but accepts no reads or writes"),
            "restart it to serve clients again",
        ),
        "DECOMMISSION_FAILED" => (
            "failed to decommission (DECOMMISSION_FAILED)",
            None,
            "it is still a member; data that it has streamed so far is on two nodes",
        ),
        _ if probed
            .details
            .info
            .value()
            .is_some_and(|info| info.native_transport_active == Some(false))
            && mode == "NORMAL" =>
        {
            (
                "accepts no client connections (native transport is off)",
                None,
                "clients cannot connect to it",
            )
        }
        _ => return None,
    };
    Some(
        Finding::new(
            Severity::Warning,
            Code::MemberNotServing,
            probed.pod,
            predicate,
        )
        .why(why)
        .optional_evidence(evidence),
    )
}

/// A node that responds and is neither decommissioned nor in the ring.
fn check_listed(probed: &ProbedPod<'_>, view: &RingView<'_>) -> Option<Finding> {
    let id = probed
        .details
        .host_id
        .as_ref()
        .filter(|_| probed.server.is_ok() && !probed.is_out_of_service())?;
    let missing = !view.members.is_empty() && view.member_of(probed).is_none();
    missing.then(|| {
        let predicate = format!("runs, but its host ID {id} is not in the ring");
        let why = "its data does not count as a replica";
        Finding::new(
            Severity::Warning,
            Code::PodWithoutMember,
            probed.pod,
            predicate,
        )
        .why(why)
    })
}

/// Pods that keep restarting while the ring is complete without them, as after a decommission and
/// `kubectl scale`.
fn check_restarting(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
) -> Vec<Finding> {
    if view.members.is_empty() || view.members.values().any(|member| member.pod.is_none()) {
        return Vec::new();
    }
    let outside = probed_pods
        .iter()
        .filter(|probed| probed.server.is_err() && view.member_of(probed).is_none());
    restarting_non_members(workload, outside.map(|probed| probed.pod))
}

fn check_cleanup(probed: &ProbedPod<'_>) -> Option<Finding> {
    probed
        .details
        .compactions
        .value()
        .filter(|compactions| compactions.cleanup_running)?;
    let why = "removing a node meanwhile can lose data (CASSANDRA-16418): wait until it finishes";
    Some(
        Finding::new(
            Severity::Note,
            Code::CleanupRunning,
            probed.pod,
            "is running a cleanup",
        )
        .why(why),
    )
}

fn check_schema(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let described = probed_pods
        .iter()
        .filter(|probed| !probed.is_out_of_service())
        .filter_map(|probed| probed.details.description.value());
    let schemas = described
        .map(|description| description.schemas)
        .max()
        .filter(|schemas| *schemas > 1)?;
    let message = format!(
        "the nodes of {} have {schemas} schema versions",
        workload.database_display()
    );
    let why = "reads and writes of the affected tables fail; expected only for a moment after a \
               schema change";
    Some(
        Finding::sentence(
            Severity::Warning,
            Code::SchemaDisagreement,
            workload.database_subject(),
            message,
        )
        .why(why),
    )
}

/// Keyspaces of users with replication factor 1, in a ring of several nodes.
fn check_single_copies(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
) -> Option<Finding> {
    let Known::Value(keyspaces) = probed_pods
        .iter()
        .find_map(|probed| Some(&probed.details.description.value()?.keyspaces))?
    else {
        return None;
    };
    let is_unreplicated = |replication: &Replication| match replication {
        Replication::Simple(factor) => *factor == 1,
        Replication::Datacenters(factors) => factors.values().sum::<u32>() == 1,
        Replication::Local | Replication::Everywhere | Replication::Other(_) => false,
    };
    let user_keyspaces = keyspaces.iter().filter(|keyspace| {
        !keyspace.name.starts_with("system") && is_unreplicated(&keyspace.replication)
    });
    let names: Vec<&str> = user_keyspaces
        .map(|keyspace| keyspace.name.as_str())
        .collect();
    (!names.is_empty() && view.members.len() > 1).then(|| {
        let why = "rows are unavailable while their node is down, and lost if its volume is lost";
        let nouns = ("keyspace", "keyspaces");
        Finding::single_copy(workload, nouns, &names, "has replication factor 1").why(why)
    })
}
