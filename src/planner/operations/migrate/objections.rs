//! Reasons not to migrate a member: its StatefulSet, other controllers, its volumes, its role.

use super::{Destination, MemberVolumes, claims, fit, rebuild, switchover, target, unreachable};
use crate::analyze::facts::PodState;
use crate::model::{Code, NodeName, Objection, Pod, PodName, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{Check, DowntimeStage, Goal, Plan, PodIs, Stage};
use crate::planner::Situation;
use crate::planner::parts::objections::{check_autoscalers, check_not_deleting, check_rollout};
use crate::planner::parts::owner::{self, Touched};
use crate::planner::parts::stop::{Moment, Stop, may_stop, once_prepared};

/// The properties of a migration that select its checks.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub(super) struct MoveKind {
    /// The volumes are not moved: the member starts with empty ones, and resyncs.
    pub(super) is_rebuild: bool,
    /// The node is down: no step waits for its kubelet.
    pub(super) node_off: bool,
    /// The state in which the member stops.
    pub(super) moment: Moment,
    /// No node can run it yet: the plan waits for one.
    pub(super) awaits_node: bool,
    /// The plan does not wait until it is ready.
    pub(super) is_crashing: bool,
}

impl MoveKind {
    /// A copy needs the source node, so only a rebuild or a reattach can treat it as off.
    pub(super) fn of(member: &MemberVolumes<'_>, is_rebuild: bool) -> Self {
        Self {
            is_rebuild,
            moment: Moment::Now,
            awaits_node: false,
            is_crashing: false,
            node_off: member.is_absent
                || (!member.node.is_ready() && !is_rebuild && member.reattaches_all()),
        }
    }
}

/// Runs all checks of a migration.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    to: Destination<'_>,
    move_kind: MoveKind,
) -> Vec<Objection> {
    let mut objections = Vec::new();
    objections.extend(check_not_deleting(situation));
    objections.extend(owner::check(situation, Touched::Placement));
    objections.extend(check_autoscalers(
        situation,
        "the StatefulSet must not be scaled during the migration",
    ));

    // A rollout waits for a member that is absent, and its next pod may get the new revision in any
    // case.
    if !member.is_absent {
        objections.extend(check_rollout(situation));
    }

    objections.extend(check_tolerations(situation, to, move_kind));

    objections.extend(match to {
        Destination::Node(target) => target::objections(situation, member, target),
        Destination::SchedulerChoice(_) if move_kind.awaits_node => Vec::new(),
        Destination::SchedulerChoice(requested_node) => {
            fit::objections(situation, member, requested_node)
        }
    });
    objections.extend(target::source_objections(member));
    objections.extend(check_primary_has_data(situation));
    objections.extend(
        member
            .volumes
            .iter()
            .flat_map(|volume| claims::objections(situation, member, volume)),
    );
    if move_kind.is_rebuild {
        objections.extend(rebuild::objections(situation, member));
    }
    if !move_kind.node_off {
        if !member.node.is_ready() {
            objections.push(target::source_not_ready(situation, member));
        }
        // A pod without a node is deleted, not evicted.
        if !member.is_pending() {
            if !move_kind.is_rebuild && !move_kind.is_crashing {
                objections.extend(check_ready(member));
            }
            objections.extend(check_pdbs(situation, member));
        }
    } else if !member.is_absent {
        objections.extend(unreachable::objections(situation, member));
    }

    objections.extend(check_safe_to_stop(situation, member, move_kind));
    objections
}

fn check_primary_has_data(situation: &Situation<'_>) -> Option<Objection> {
    situation.topology.primaries().next()?;
    let finding = situation
        .database
        .findings
        .iter()
        .find(|finding| finding.code == Code::PrimaryRestartsEmpty)?;
    let objection = Rule::Diverged
        .permanent(finding.message())
        .requirement(finding.why.without_flags());
    Some(objection.fix("back up the volumes of the members that are down"))
}

/// Runs all checks again, immediately before the member is taken down.
pub(in crate::planner) fn recheck(
    situation: &Situation<'_>,
    pod_name: &PodName,
    to: Option<&NodeName>,
    is_drained: bool,
    plan: &Plan,
) -> Vec<Objection> {
    let mut member = match MemberVolumes::of(situation, pod_name) {
        Ok(member) => member,
        Err(objection) => return vec![objection],
    };
    if let Some((_, relocation)) = plan.stage(Stage::Swap) {
        member.apply(relocation);
    }
    if let Some(objection) = member.check_scheduled() {
        return vec![objection];
    }
    if plan.stage(Stage::Swap).is_some() && !situation.pod(pod_name).is_some_and(Pod::is_held) {
        let reason = format!("another user has removed the finalizer from pod/{pod_name}");
        return vec![
            Rule::Changed
                .permanent(reason)
                .requirement("the member must not start on its old volumes again"),
        ];
    }

    let was_redundant = plan
        .stage(Stage::Swap)
        .is_some_and(|(_, relocation)| relocation.empty && !relocation.may_have_diverged);
    if was_redundant && member.row.role.value().is_none() {
        let reason = format!("{pod_name} no longer responds");
        let rule = "the plan is for a member whose data can be compared";
        return vec![Rule::History.transient(reason).requirement(rule)];
    }

    match (target::choose(situation, &member, to), to) {
        (Ok(Destination::Node(_)), None) => {
            let reason = format!("volumes of {pod_name} are now pinned to its node");
            vec![
                Rule::Volume
                    .permanent(reason)
                    .requirement("the new node must be able to use them"),
            ]
        }
        (Ok(destination), _) => {
            let is_rebuild = matches!(plan.goal, Goal::Migrate { empty: true, .. });
            let mut awaited = plan.steps().flat_map(|step| &step.requires);
            let move_kind = MoveKind {
                awaits_node: awaited
                    .any(|check| matches!(check, Check::Pod(_, PodIs::Rescheduled))),
                is_crashing: plan.first_step_of(DowntimeStage::Start).is_none(),
                ..MoveKind::of(&member, is_rebuild)
            };
            let mut found = objections(situation, &member, destination, move_kind);
            if is_drained {
                once_prepared(member.row, &mut found);
            }
            plan.overrides().remaining(found)
        }
        (Err(objections), _) => objections,
    }
}

/// Only the cordon keeps a member that takes all its volumes along off its old node.
fn check_tolerations(
    situation: &Situation<'_>,
    to: Destination<'_>,
    move_kind: MoveKind,
) -> Option<Objection> {
    let scheduling = &situation.workload.template.scheduling;
    // A node that is off is not cordoned: nothing can start on it.
    if move_kind.node_off {
        return None;
    }

    if matches!(to, Destination::Node(_)) || !scheduling.tolerates_cordon() {
        return None;
    }
    Some(
        Rule::Fence
            .permanent("the pods tolerate the taint of a cordoned node")
            .requirement("the cordon must keep the member off its old node"),
    )
}

/// Refuses a member whose pod the run could neither hold nor evict.
pub(super) fn check_not_terminating(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    move_kind: MoveKind,
) -> Option<Objection> {
    if move_kind.node_off || !member.node.is_ready() || member.row.state != PodState::Terminating {
        return None;
    }
    let objection = Rule::NotReady
        .transient(format!("pod/{} is terminating", member.row.pod))
        .requirement("the run must stop the member itself");
    let status = situation.command("status", "");
    Some(objection.fix(text!(
        "wait for its next pod; if none comes, {} shows why",
        status
    )))
}

fn check_ready(member: &MemberVolumes<'_>) -> Option<Objection> {
    if member.row.state == PodState::Ready {
        return None;
    }
    let reason = format!("{} is not ready", member.row.pod);
    Some(
        Rule::MovedUnready
            .transient(reason)
            .fix("fix it first, unless it cannot start on its current node"),
    )
}

/// Refuses if the API server would deny the eviction because of the way the PDBs are set up.
/// <https://kubernetes.io/docs/concepts/scheduling-eviction/api-eviction/>
/// <https://kubernetes.io/docs/tasks/run-application/configure-pdb/#unhealthy-pod-eviction-policy>
fn check_pdbs(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Objection> {
    let set = situation.workload;
    let pdbs = situation.pdbs_of(&member.row.pod);
    let is_unready = situation
        .pod(&member.row.pod)
        .is_some_and(|pod| pod.phase == "Running" && !pod.is_ready());
    if let [pdb] = pdbs[..]
        && is_unready
        && pdb.current_healthy < pdb.desired_healthy
        && !pdb.always_evicts_unready
    {
        let reason = format!(
            "pdb/{} has too few healthy pods, and protects the others too",
            pdb.meta.name
        );
        let patch = concat!(
            "patch pdb {} -n {} --type merge -p ",
            r#"'{"spec":{"unhealthyPodEvictionPolicy":"AlwaysAllow"}}'"#
        );
        let hint = text!(
            "let it release pods that are not ready: {}",
            kubectl(patch, &[&pdb.meta.name, &set.meta.namespace])
        );
        return Some(Rule::Pdb.transient(reason).fix(hint));
    }

    let names: Vec<&str> = pdbs.iter().map(|pdb| pdb.meta.name.as_str()).collect();
    if names.len() <= 1 {
        return None;
    }

    Some(
        Rule::Pdb
            .permanent(format!(
                "{} PDBs cover the pods: {}",
                names.len(),
                names.join(", ")
            ))
            .requirement("a pod with more than one PDB cannot be evicted"),
    )
}

fn check_safe_to_stop(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    move_kind: MoveKind,
) -> Vec<Objection> {
    let is_down = move_kind.node_off || member.row.state != PodState::Ready;
    let stop = match (move_kind.is_rebuild, move_kind.node_off) {
        (true, _) if is_down => Stop::RebuildWhileDown,
        (true, _) => Stop::Rebuild,
        (false, true) => Stop::MoveOffDeadNode,
        (false, false) => Stop::Move,
    };
    let with_hint = |objection: Objection| {
        if objection.rule != Rule::Primary {
            return objection;
        }
        // No override lets a primary start empty.
        let rule = if move_kind.is_rebuild
            && situation.is_sole_primary(&member.row.pod)
            && !situation.topology.is_peer_cluster()
        {
            Rule::CopyKept
        } else {
            objection.rule
        };
        objection
            .under(rule)
            .fix(switchover::hint(situation, member.row))
    };
    may_stop(situation, member.row, stop, move_kind.moment)
        .into_iter()
        .map(with_hint)
        .collect()
}
