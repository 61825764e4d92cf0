//! Checks of a member, whichever pod it has by now.

use super::judge_deleted;
use super::pod::deletion_progress;
use crate::analyze::start_failure;
use crate::model::{Claim, Known, NodeName, Pod, PodName, Resource, Role, Verdict};
use crate::plan::{BoundVolume, MemberIs, ObjectRef, RequiredReads};
use crate::planner::Situation;
use crate::planner::operations::debug;
use crate::planner::parts::rejoined::{has_rejoined, is_in_sync, is_ready};
use crate::planner::parts::{commits, configuration, files};

pub(super) fn describe(member: &PodName, is: &MemberIs) -> String {
    let node_or_any =
        |node: &Option<NodeName>| node.as_ref().map_or("a node", NodeName::as_str).to_owned();
    match is {
        MemberIs::Held => format!("{member} is held"),
        MemberIs::HeldDown => format!("{member} is held, and has stopped"),
        MemberIs::Evicted { node } => format!("{member} is evicted from {node}"),
        MemberIs::NotScheduled { .. } => format!("no new pod of {member} is scheduled"),
        MemberIs::ScheduledOn { to, .. } => format!("{member} is scheduled on {}", node_or_any(to)),
        MemberIs::RunningOn { to, .. } => format!("{member} is ready on {}", node_or_any(to)),
        MemberIs::Fenced(_) => format!("{member} is fenced"),
        MemberIs::NotFailing => format!("{member} can start"),
        MemberIs::NotCrashed => format!("{member} has not crashed"),
        MemberIs::InRange => format!("{member} is not scaled away"),
        MemberIs::Started => format!("{member} has started"),
        MemberIs::Ready => format!("{member} is ready"),
        MemberIs::Responding => format!("{member} responds"),
        MemberIs::InSync => format!("{member} is in sync"),
        MemberIs::Rejoined => format!("{member} is in its cluster and in sync"),
        MemberIs::Committing => format!("{member} has the replicas that its writes need"),
        MemberIs::ConfiguredLike { other, .. } => format!("{member} is configured like {other}"),
        MemberIs::ConfiguredWith(_) => format!("{member} has its earlier configuration"),
        MemberIs::WithItsData { .. } => format!("{member} has its earlier data"),
        MemberIs::WithItsFiles { .. } => format!("{member} has its earlier files"),
        MemberIs::WithoutClients => format!("{member} has no clients, or does not respond"),
    }
}

pub(super) fn reads(is: &MemberIs) -> RequiredReads {
    let pods = RequiredReads {
        pods: true,
        ..RequiredReads::default()
    };
    match is {
        MemberIs::Held
        | MemberIs::Evicted { .. }
        | MemberIs::NotScheduled { .. }
        | MemberIs::NotFailing
        | MemberIs::Ready => pods,
        MemberIs::Fenced(volumes) if volumes.is_empty() => pods,
        MemberIs::Fenced(_) => RequiredReads {
            claims: true,
            volumes: true,
            ..RequiredReads::default()
        },
        MemberIs::ConfiguredLike { .. } | MemberIs::ConfiguredWith(_) => RequiredReads {
            members: true,
            configuration: true,
            ..pods
        },
        MemberIs::WithItsFiles { .. } => RequiredReads {
            members: true,
            files: true,
            ..pods
        },
        MemberIs::InRange => RequiredReads::default(),
        MemberIs::HeldDown => RequiredReads {
            nodes: true,
            ..pods
        },
        MemberIs::ScheduledOn { .. } | MemberIs::RunningOn { .. } => RequiredReads {
            claims: true,
            ..pods
        },
        MemberIs::NotCrashed
        | MemberIs::Started
        | MemberIs::Responding
        | MemberIs::InSync
        | MemberIs::Rejoined
        | MemberIs::Committing
        | MemberIs::WithItsData { .. }
        | MemberIs::WithoutClients => RequiredReads {
            members: true,
            ..pods
        },
    }
}

pub(super) fn judge(situation: &Situation<'_>, member: &PodName, is: &MemberIs) -> Verdict {
    match is {
        MemberIs::Held | MemberIs::HeldDown => {
            is_held(situation, member, *is == MemberIs::HeldDown)
        }
        MemberIs::Evicted { node } => is_evicted(situation, member, node),
        MemberIs::NotScheduled { terminating } => {
            is_not_scheduled(situation, member, terminating.as_ref())
        }
        MemberIs::ScheduledOn { to, claims } => {
            is_scheduled_on(situation, member, to.as_ref(), claims)
        }
        MemberIs::RunningOn { to, claims } => runs_on(situation, member, to.as_ref(), claims),
        MemberIs::Fenced(volumes) if volumes.is_empty() => is_pod_fenced(situation, member),
        MemberIs::Fenced(volumes) => is_fenced(situation, member, volumes),
        MemberIs::NotFailing => match situation
            .pod(member)
            .filter(|pod| pod.meta.deleting.is_none())
            .and_then(start_failure)
        {
            Some(why) => Verdict::broken(format!("{member} cannot start: {why}")),
            None => Verdict::Passes,
        },
        MemberIs::Ready => match situation
            .rows()
            .find(|row| row.wanted && row.pod == *member)
        {
            Some(row) => is_ready(row),
            None => Verdict::broken(format!("{member} was removed by a scale-down")),
        },
        MemberIs::InRange
            if situation
                .set_of(member.as_str())
                .has_member(member.as_str()) =>
        {
            Verdict::Passes
        }
        MemberIs::InRange => Verdict::broken(format!(
            "{member} was removed by a scale-down, and the run cannot continue without it"
        )),
        MemberIs::NotCrashed => match debug::crash(situation, member) {
            Some(why) => Verdict::broken(format!("{member} does not start: {why}")),
            None => judge(situation, member, &MemberIs::NotFailing),
        },
        MemberIs::Started => has_started(situation, member),
        MemberIs::Responding => responds(situation, member),
        MemberIs::InSync => is_in_sync(situation, member),
        MemberIs::Rejoined => has_rejoined(situation, member),
        MemberIs::Committing => commits::judge(situation, member),
        MemberIs::ConfiguredLike { other, except } => {
            configuration::judge_like(situation, member, other, except)
        }
        MemberIs::ConfiguredWith(entries) => configuration::judge_with(situation, member, entries),
        MemberIs::WithItsData { system_id } => has_its_data(situation, member, system_id.as_ref()),
        MemberIs::WithItsFiles { .. } => files::judge(situation, member, is),
        MemberIs::WithoutClients => has_no_clients(situation, member),
    }
}

fn has_its_data(situation: &Situation<'_>, name: &PodName, planned: Option<&String>) -> Verdict {
    let Some(member) = situation.topology.member(name) else {
        return Verdict::Passes;
    };
    let created = situation.pod(name).and_then(|pod| pod.meta.created);
    let present = member.system_id.as_ref();
    let evidence = match &member.older_directory {
        Some(older) if Some(older.replaced) >= created => format!("its data is in {}", older.path),
        _ if planned.zip(present).is_some_and(|(old, new)| old != new) => {
            "it has another system identifier".to_owned()
        }
        Some(_) | None => return Verdict::Passes,
    };
    Verdict::broken(format!("{name} {}: {evidence}", files::STARTED_EMPTY))
}

fn is_evicted(situation: &Situation<'_>, name: &PodName, node: &NodeName) -> Verdict {
    let on_node = situation
        .pod(name)
        .filter(|pod| pod.node.as_ref() == Some(node));
    judge_deleted(
        situation.snapshot.found(Resource::Pods, on_node),
        |pod| match pod.meta.deleting {
            None => Verdict::broken(format!(
                "{name} was scheduled on {node}: it may have written data there"
            )),

            Some(_) => Verdict::Passes,
        },
    )
}

fn is_held(situation: &Situation<'_>, member: &PodName, must_have_stopped: bool) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Verdict::unknown(gap.to_string());
    }
    let Some(pod) = situation.pod(member).filter(|pod| pod.is_held()) else {
        return Verdict::broken(format!(
            "pod/{member} is no longer held: another user has removed its finalizer"
        ));
    };
    if must_have_stopped && !pod.is_held_down() {
        return Verdict::not_yet(format!(
            "pod/{member} {}",
            deletion_progress(situation, pod)
        ));
    }
    Verdict::Passes
}

fn is_pod_fenced(situation: &Situation<'_>, member: &PodName) -> Verdict {
    if let Some(gap) = situation.snapshot.gap(Resource::Pods) {
        return Verdict::unknown(gap.to_string());
    }
    if situation.pod(member).is_some_and(Pod::blocks_successor) {
        return Verdict::Passes;
    }
    Verdict::broken(format!(
        "pod/{member} is no longer fenced: it may start as a primary"
    ))
}

fn is_fenced(situation: &Situation<'_>, member: &PodName, volumes: &[BoundVolume]) -> Verdict {
    let snapshot = situation.snapshot;
    let judge = |BoundVolume { claim, volume }: &BoundVolume| match (
        snapshot.claim(&claim.uid),
        snapshot.volume(&volume.uid),
    ) {
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => Verdict::unknown(why),
        (Known::Value(None), _) => Verdict::broken(format!(
            "pvc/{} was deleted: {member} may start empty",
            claim.name
        )),
        (_, Known::Value(Some(found))) if !found.is_fenced() => Verdict::broken(format!(
            "another user has bound pv/{} again: {member} may start as a primary",
            volume.name
        )),
        (_, Known::Value(_)) => Verdict::Passes,
    };
    volumes
        .iter()
        .map(judge)
        .fold(Verdict::Passes, Verdict::and)
}

fn is_not_scheduled(
    situation: &Situation<'_>,
    member: &PodName,
    terminating: Option<&ObjectRef>,
) -> Verdict {
    let is_old_pod = |pod: &Pod| terminating.is_some_and(|pod_ref| pod_ref.uid == pod.meta.uid);
    judge_deleted(
        situation
            .snapshot
            .found(Resource::Pods, situation.pod(member)),
        |pod| match &pod.node {
            // The successor of a terminating pod may get a node before it is held.
            Some(_) if !is_old_pod(pod) && pod.blocks_successor() && !pod.has_run() => {
                if pod.is_held_down() {
                    Verdict::Passes
                } else {
                    Verdict::not_yet(format!("pod/{member} is terminating"))
                }
            }
            Some(node) if !is_old_pod(pod) => Verdict::broken(format!(
                "{member} was scheduled on {node}: it may have written data there"
            )),
            Some(_) | None => Verdict::Passes,
        },
    )
}

/// Whether a member is scheduled on a node with new volumes.
fn is_scheduled_on(
    situation: &Situation<'_>,
    name: &PodName,
    to: Option<&NodeName>,
    before: &[ObjectRef],
) -> Verdict {
    for resource in [Resource::Pods, Resource::Claims] {
        if let Some(gap) = situation.snapshot.gap(resource) {
            return Verdict::unknown(gap.to_string());
        }
    }

    let namespace = &situation.workload.meta.namespace;
    for claim_ref in before {
        let has_name = |claim: &&Claim| {
            claim.meta.namespace == *namespace && claim.meta.name == claim_ref.name
        };
        match situation.snapshot.claims.iter().find(has_name) {
            // A terminating PVC is `Lost` once its volume is reserved for the next one.
            Some(claim)
                if claim.meta.uid != claim_ref.uid
                    && (claim.phase == "Bound" || claim.meta.deleting.is_some()) => {}
            Some(_) | None => {
                return Verdict::not_yet(format!(
                    "pvc/{} is not bound to its new volume yet",
                    claim_ref.name
                ));
            }
        }
    }

    match situation.pod(name).map(|pod| (&pod.node, to)) {
        Some((Some(node), Some(to))) if node != to => {
            Verdict::broken(format!("{name} is not on {to} but on another node"))
        }
        Some((Some(_), _)) => Verdict::Passes,
        Some((None, _)) => Verdict::not_yet(format!("{name} is not scheduled yet")),
        None => Verdict::not_yet(format!("{name} is not created yet")),
    }
}

/// Whether a member is scheduled on a node with new volumes, and is ready there.
fn runs_on(
    situation: &Situation<'_>,
    name: &PodName,
    to: Option<&NodeName>,
    before: &[ObjectRef],
) -> Verdict {
    let starting = situation
        .pod(name)
        .filter(|pod| !pod.is_ready())
        .and_then(|pod| pod.node.as_ref());
    let is_ready = match starting {
        Some(node) => Verdict::not_yet(format!("{name} is starting on {node}")),
        None => Verdict::Passes,
    };
    is_scheduled_on(situation, name, to, before).and(is_ready)
}

/// Judges [`MemberIs::Started`]. A peer may refuse commands while it joins its cluster.
fn has_started(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    if let Some(server) = situation.topology.member(pod)
        && matches!(server.role, Known::Value(Role::Primary | Role::Replica))
    {
        return Verdict::Passes;
    }
    judge(situation, pod, &MemberIs::Ready)
}

/// Judges [`MemberIs::Responding`].
fn responds(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let server = situation.topology.member(pod);
    if server.is_some_and(|server| server.rejects_login) {
        return Verdict::Passes;
    }

    let ready = judge(situation, pod, &MemberIs::Ready);
    if situation.engine.is_generic()
        || situation.topology.has_role(pod)
        || server.is_some_and(|server| server.obstacle.is_some())
    {
        return ready;
    }
    ready.and(Verdict::not_yet(format!("{pod} does not respond yet")))
}

/// Judges [`MemberIs::WithoutClients`].
fn has_no_clients(situation: &Situation<'_>, pod: &PodName) -> Verdict {
    let member = situation
        .topology
        .member(pod)
        .filter(|member| member.role.value().is_some());
    if member.is_some_and(|member| {
        member
            .sessions
            .value()
            .is_none_or(|sessions| sessions.total() > 0)
    }) {
        return Verdict::not_yet(format!("{pod} has clients"));
    }
    Verdict::Passes
}
