//! Unfinished runs, and the temporary changes of abandoned runs.

use std::collections::BTreeSet;

use super::pause;
use super::storage::saved;
use super::workload::nodes;
use crate::analyze::facts::context::{ClaimContext, DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::{Facts, state};
use crate::model::{
    Call, Change, Claim, Code, Command, Ending, FENCE_FINALIZER, Finding, HELPER_LABEL, Pod,
    PodManagement, PodName, RELOCATION_TAINT, Request, Resource, RunState, Severity, Subject,
    Taint, Topology, UnfinishedRun, Variant, Volume, copy_claim_name, newer_program,
    relocation_taint_value, retained_for,
};
use crate::phrase::kubectl;

const ABANDONED_COPY: &str = "is a copy from an abandoned migration";

/// What a run causes for the members that it changes. A crash or a full volume is never planned.
const OF_MEMBERS: &[Code] = &[
    Code::PodMissing,
    Code::PodPending,
    Code::PodNotReady,
    Code::ProbeFailed,
    Code::NameMissing,
    Code::MemberFenced,
    Code::MemberDown,
    Code::MemberNotServing,
    Code::PodWithoutMember,
    Code::ReplicaDisconnected,
    Code::LagHigh,
    Code::ClaimMissing,
    Code::ClaimPending,
    Code::ClaimTerminating,
    Code::ClaimLost,
    Code::VolumeOfAnotherClaim,
];

/// What a change of the primary causes for all members.
const OF_PROMOTIONS: &[Code] = &[
    Code::NoPrimary,
    Code::PrimaryReadOnly,
    Code::WritesToReplica,
    Code::WritesUnrouted,
    Code::FormerPrimary,
    Code::PoolerPaused,
    Code::PoolerMisrouted,
    Code::ReplicaDisconnected,
    Code::SentinelWrongMaster,
    Code::SyncStandbyMissing,
    Code::SemiSyncOff,
    Code::MinReplicasUnmet,
];

/// What any run may cause.
const OF_RUNS: &[Code] = &[
    Code::VolumeNodeCordoned,
    Code::VolumeNodeTainted,
    Code::VolumeReleased,
    Code::VolumeRetained,
    Code::PdbBlocks,
    Code::SlotInactive,
    Code::OnDeletePending,
    Code::ResizePending,
    Code::TemplateSmaller,
    Code::ExclusionLeft,
    Code::ClaimsOrphaned,
    Code::MemberWithoutPod,
];

/// Relates the findings of a database to its unfinished run.
pub(crate) fn attribute(database: &DatabaseContext<'_>, topology: &Topology, sets: &mut [Facts]) {
    let runs = database.first().index.runs().unwrap_or_default();
    let Some(run) = runs
        .iter()
        .find(|run| sets.iter().any(|set| set.head.uid == run.workload))
    else {
        return;
    };
    let needs_failover = sets
        .iter()
        .flat_map(|set| &set.findings)
        .any(pause::suggests_failover);

    if let Some(outage) = pause::find(database, topology, sets, run) {
        pause::add_as_cause(database, sets, run, outage);
    } else if let Some(member) = stopped_for_debug(database, run) {
        match pause::find_for_debug(database, topology, sets, run, member) {
            Some(outage) => pause::add_as_cause(database, sets, run, outage),
            None => attribute_to_running(database, run, sets),
        }
    } else if run.yields_to_failover && needs_failover {
        pause::put_failover_first(sets);
    } else if run.state == RunState::Running {
        attribute_to_running(database, run, sets);
    }
}

/// Makes the findings that a running plan causes its consequences. Their advice would work against
/// it.
fn attribute_to_running(database: &DatabaseContext<'_>, run: &UnfinishedRun, sets: &mut [Facts]) {
    let all = || sets.iter().flat_map(|set| &set.findings);
    let Some(plan) = all()
        .find(|one| one.code == Code::UnfinishedRun)
        .map(Finding::reference)
    else {
        return;
    };
    let planned: Vec<_> = all()
        .filter(|one| one.is_cause() && is_planned(database, run, one))
        .map(Finding::reference)
        .collect();
    for finding in sets.iter_mut().flat_map(|set| &mut set.findings) {
        let was_cause = finding.is_cause();
        finding.caused_by.retain(|cause| !planned.contains(cause));
        if finding.is_cause() && (!was_cause || planned.contains(&finding.reference())) {
            (finding.severity, finding.caused_by) = (Severity::Note, vec![plan.clone()]);
            (finding.next, finding.options) = (None, Vec::new());
        }
    }
}

pub(super) fn is_planned(
    database: &DatabaseContext<'_>,
    run: &UnfinishedRun,
    finding: &Finding,
) -> bool {
    let is_changed = |(set, member): (&SetContext<'_>, &OrdinalContext<'_>)| {
        let is_broken = member.pod.is_some_and(|pod| {
            pod.node.is_some() && state::broken_reason(pod, set.index.now()).is_some()
        });
        run.members.contains(&member.name) && !is_broken
    };
    OF_RUNS.contains(&finding.code)
        || stopped_for_debug(database, run).is_some_and(|member| finding.subject.is_pod(member))
        || run.moves_primary
            && (OF_PROMOTIONS.contains(&finding.code)
                || finding.variant == Some(Variant::OtherTimeline))
        || OF_MEMBERS.contains(&finding.code)
            && database
                .ordinal_about(&finding.subject)
                .is_some_and(is_changed)
}

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let set = || context.workload.name();
    let undo_to_old_volumes = || {
        Command::from(Call::Line(kubectl(
            "stateful undo {} --volume old -n {}",
            &[&set(), &context.namespace()],
        )))
    };
    find_pods_behind_fence(context, findings);
    let runs = context.index.runs().unwrap_or_default();
    // A run has its journal at one StatefulSet, but may hold and fence the members of all.
    let states: Vec<RunState> = runs
        .iter()
        .filter(|run| {
            database
                .sets
                .iter()
                .any(|set| set.workload.meta.uid == run.workload)
        })
        .map(|run| run.state)
        .collect();
    for run in runs
        .iter()
        .filter(|run| run.workload == context.workload.meta.uid)
    {
        let finding = |severity, code, predicate| {
            Finding::new(severity, code, context.workload, predicate).evidence(run.evidence())
        };
        let changes = if run.changes.is_empty() {
            "no temporary ones".to_owned()
        } else {
            run.changes.join("; ")
        };
        let (severity, blocked) = match member_kept_down(database) {
            Some(member) => (Severity::Critical, format!("{member} stays down until")),
            None => (
                Severity::Warning,
                "no other change can start before".to_owned(),
            ),
        };
        if let Some(ending) = &run.other_version
            && run.state != RunState::Running
        {
            let unfinished = finding(severity, Code::UnfinishedRun, "has an unfinished run");
            findings.push(of_other_version(
                context, unfinished, ending, &blocked, &changes,
            ));
            continue;
        }
        let stopped = |request: Request| {
            finding(severity, Code::UnfinishedRun, "has an unfinished run")
                .why(format!(
                    "{blocked} `{}`; changes still in effect: {changes}",
                    request.name()
                ))
                .next(context.plugin(request))
        };
        findings.push(match run.state {
            RunState::Running => finding(Severity::Note, Code::UnfinishedRun, "is being changed"),
            RunState::NeedsResume => match &run.awaited_node {
                None => stopped(Request::Resume(set())),
                Some(node) => finding(
                    Severity::Warning,
                    Code::UnfinishedRun,
                    "has an unfinished run",
                )
                .why(format!(
                    "it blocks other changes, and `resume` needs node/{node}; changes still \
                         in effect: {changes}"
                ))
                .option(
                    format!("if {node} does not return, end the run"),
                    context.plugin(Request::Abandon(set())),
                ),
            },
            RunState::NeedsUndo if run.may_resume => stopped(Request::Undo(set())).option(
                "or complete the run",
                context.plugin(Request::Resume(set())),
            ),
            RunState::NeedsUndo => stopped(Request::Undo(set())),
            RunState::NeedsAbandon => {
                // The evidence has the reason of a run that has failed.
                let why = match run.reason {
                    Some(_) => "it can be neither continued nor undone",
                    None => "its next step is for a member whose PVCs were deleted",
                };
                finding(severity, Code::UnfinishedRun, "has an unfinished run")
                    .why(format!("{why}; changes still in effect: {changes}"))
                    .next(context.plugin(Request::Abandon(set())))
            }
            RunState::BackOnOldVolumes => {
                finding(severity, Code::UnfinishedRun, "has an unfinished run")
                    .why("the member has its old volumes again, and may have written data there")
                    .option(
                        "keep it there, WITHOUT what it has written on the new ones",
                        undo_to_old_volumes(),
                    )
            }
            RunState::NeedsOldVolumes => {
                let unfinished = finding(
                    Severity::Critical,
                    Code::UnfinishedRun,
                    "has an unfinished run",
                );
                unfinished
                    .why("the primary runs on the promoted volumes, and `resume` has failed there")
                    .option(
                        "if it lacks its data, return to its old volumes, WITHOUT what it has \
                         written since",
                        undo_to_old_volumes(),
                    )
                    .option(
                        "otherwise repair it, and continue",
                        context.plugin(Request::Resume(set())),
                    )
            }
            RunState::NeedsOverride { way_out, volume } => finding(
                Severity::Critical,
                Code::UnfinishedRun,
                "has an unfinished run",
            )
            .why(
                "a PVC of the member was deleted meanwhile, and it has got a volume without its \
                 data",
            )
            .option(
                "restart it with its data; the present volume is retained with its writes",
                Command::from(Call::Line(kubectl(
                    "stateful {} {} --volume {} -n {}",
                    &[&way_out.subcommand(), &set(), &volume, &context.namespace()],
                ))),
            ),
            RunState::PrimaryEvicted => continue,
            RunState::Abandoned { .. } => {
                let to = topology
                    .primaries()
                    .next()
                    .map(|primary| primary.pod.clone());
                finding(
                    Severity::Warning,
                    Code::RunLeftover,
                    "may have temporary settings",
                )
                .why("a member that restarts may get another role")
                .next(context.plugin(Request::Promote {
                    database: set(),
                    to,
                }))
            }
        });
    }
    for ordinal in context
        .desired_ordinals()
        .filter(|ordinal| ordinal.is_fenced())
    {
        findings.push(fenced_member(context, topology, ordinal, &states));
    }
    for ordinal in &context.ordinals {
        if !ordinal.wanted && ordinal.pod.is_some_and(Pod::is_fenced) {
            findings.push(fenced_out_of_range(context, ordinal));
        }
    }
    // Taints and copies of an unfinished run are not reported: `resume` or `undo` removes them.
    if context.index.has_read_runs(context.workload)
        && !states.iter().any(|state| state.blocks_changes())
    {
        find_holds(context, topology, &states, findings);
        find_copies(context, findings);
        saved::find(context, findings);
        find_stale_volumes(context, findings);
        find_early_routes(context, findings);
    }
}

/// Says which program can end a run that this one cannot resume. `blocked` begins that sentence.
fn of_other_version(
    context: &SetContext<'_>,
    unfinished: Finding,
    ending: &Ending,
    blocked: &str,
    changes: &str,
) -> Finding {
    match ending {
        Ending::Newer { version } => {
            let program = newer_program(Some(version));
            unfinished
                .why(format!("{blocked} it is ended"))
                .option(format!("resume or undo it with {program}"), None)
        }
        Ending::Older {
            commit,
            awaited_claim: Some(claim),
        } => unfinished.why(format!(
            "pvc/{claim} is half replaced, and only the build of commit {commit} can resume or \
             undo the run; changes still in effect: {changes}"
        )),
        Ending::Older { commit, .. } => unfinished
            .why(format!(
                "{blocked} it is ended; only the build of commit {commit} can resume or undo it; \
                 changes still in effect: {changes}"
            ))
            .option(
                format!("without the build of commit {commit}, end the run, and keep its changes"),
                context.plugin(Request::Abandon(context.workload.name())),
            ),
    }
}

fn find_early_routes(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let set = context.workload;
    for service in context.index.services_in(set.meta.namespace.as_str()) {
        if let Some(member) = service.early_member()
            && set.has_member(member)
        {
            let predicate = "has publishNotReadyAddresses from an abandoned run";
            let subject = Subject::Service(service.meta.name.clone());
            let restore = Change::CloseEarlyRoute(service.meta.name.clone());
            findings.push(
                Finding::new(Severity::Warning, Code::RunLeftover, subject, predicate)
                    .why("clients reach its pod even while that is not ready")
                    .next(context.change(restore)),
            );
        }
    }
}

/// The member that is down for the shell of `debug`, with or without a connection to that.
fn stopped_for_debug<'r>(
    database: &DatabaseContext<'_>,
    run: &'r UnfinishedRun,
) -> Option<&'r PodName> {
    let member = run.debugged.as_ref()?;
    let pod = database.ordinal_of(member)?.pod?;
    pod.blocks_successor().then_some(member)
}

/// A member that a run has stopped, and holds.
fn member_kept_down<'c>(database: &'c DatabaseContext<'_>) -> Option<&'c PodName> {
    let is_down = |ordinal: &&OrdinalContext<'_>| {
        ordinal
            .pod
            .is_some_and(|pod| pod.is_held() && pod.meta.deleting.is_some())
    };
    database
        .ordinals()
        .filter(|ordinal| ordinal.wanted)
        .find(is_down)
        .map(|ordinal| &ordinal.name)
}

fn is_relocation_taint(context: &SetContext<'_>, taint: &Taint) -> bool {
    let meta = &context.workload.meta;
    taint.key.starts_with(RELOCATION_TAINT)
        && taint.value == relocation_taint_value(&meta.namespace, &meta.name)
}

/// With `OrderedReady`, no pod is recreated while a lower ordinal is fenced, and the fence stays
/// until the new primary responds.
fn find_pods_behind_fence(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    if context.workload.pod_management != PodManagement::OrderedReady
        || !context.index.has_read(Resource::Pods)
    {
        return;
    }
    for missing in context
        .desired_ordinals()
        .filter(|one| one.pod.is_none() && one.foreign.is_none() && !one.is_fenced())
    {
        let mut blocking = context
            .ordinals
            .iter()
            .filter(|one| one.ordinal < missing.ordinal && one.pod.is_some() && !one.is_ready());
        let Some(OrdinalContext { name: fenced, .. }) = blocking.find(|one| one.is_fenced()) else {
            return;
        };
        let predicate = format!("is not recreated while {fenced} is fenced (OrderedReady)");
        let copy = Change::CopyPod {
            namespace: context.workload.meta.namespace.clone(),
            from: fenced.clone(),
            to: missing.name.clone(),
            ordinal: missing.ordinal,
        };
        findings.push(
            Finding::new(
                Severity::Critical,
                Code::RunLeftover,
                &missing.name,
                predicate,
            )
            .why(format!(
                "without the fence, {fenced} could start as a second primary"
            ))
            .option(
                format!("create the pod from the manifest of {fenced}"),
                context.change(copy),
            ),
        );
    }
}

/// A scale-down cannot remove a pod that has the finalizer of a fence.
fn fenced_out_of_range(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> Finding {
    let set = context.workload;
    let replicas = ordinal.ordinal.saturating_sub(set.first_ordinal) + 1;
    let scale = Change::Scale {
        set: set.name(),
        replicas: replicas.max(set.replicas),
    };
    Finding::new(
        Severity::Warning,
        Code::MemberFenced,
        &ordinal.name,
        "is fenced",
    )
    .evidence("its ordinal is out of range")
    .why(explain_fence(ordinal))
    .option(
        "scale up, and let it rejoin before you remove it",
        context.change(scale),
    )
}

fn explain_fence(ordinal: &OrdinalContext<'_>) -> String {
    if ordinal.has_fenced_volumes() {
        return "it may be a former primary, so its volume is kept apart; do not delete its PVC, \
                which kubectl shows as Lost"
            .to_owned();
    }
    let finalizer = ordinal.pod.map_or(FENCE_FINALIZER, Pod::fence_finalizer);
    format!(
        "it may be a former primary, and only the finalizer {finalizer} keeps it from starting as \
         a second one: do not remove that; draining its node waits for this pod"
    )
}

/// The option for a member that was fenced in vain.
fn with_unfence_option(
    finding: Finding,
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
) -> Finding {
    if !ordinal.has_fenced_volumes() {
        let action = "only if it is to stay the primary, end the fence";
        if ordinal.pod.is_some_and(|pod| pod.meta.finalizers.len() > 1) {
            return finding.option(action, None);
        }
        return finding.option(
            action,
            context.change(Change::UnfencePod {
                pod: ordinal.name.clone(),
                finalizer: ordinal.pod.map_or(FENCE_FINALIZER, Pod::fence_finalizer),
            }),
        );
    }

    if !context.index.has_read(Resource::Volumes) || context.index.snapshot().are_volumes_read_only
    {
        return finding.option(
            "if it is to stay the primary, a user with the role kubectl-stateful-operate-volumes \
             must bind its volumes again",
            None,
        );
    }

    let unbound = ordinal
        .claims
        .iter()
        .filter_map(|pvc| pvc.claim.zip(pvc.volume))
        .filter(|(_, volume)| volume.is_fenced());
    let unfence = unbound.map(|(claim, volume)| {
        context.change(Change::UnfenceVolume {
            volume: volume.name(),
            claim: claim.name(),
            uid: claim.meta.uid.clone(),
        })
    });
    let keepers = ordinal
        .claims
        .iter()
        .filter_map(|pvc| pvc.volume?.keeper.clone())
        .filter(|keeper| {
            context
                .index
                .claim(context.namespace(), keeper.as_str())
                .is_some()
        });
    let delete_keepers = keepers.map(|keeper| context.change(Change::DeleteClaims(vec![keeper])));
    finding.option(
        "if it is to stay the primary, bind its volumes again",
        unfence.chain(delete_keepers).collect::<Command>(),
    )
}

/// The command that lets a member start whose volumes tie it to a cordoned node.
fn uncordon_for(context: &SetContext<'_>, ordinal: &OrdinalContext<'_>) -> Option<Command> {
    context
        .node_of(ordinal)
        .filter(|node| node.unschedulable && ordinal.pinned_to().is_some())
        .map(|node| context.change(Change::Uncordon(node.name())))
}

/// A former primary that has not rejoined. `states` are those of the runs of its database.
fn fenced_member(
    context: &SetContext<'_>,
    topology: &Topology,
    ordinal: &OrdinalContext<'_>,
    states: &[RunState],
) -> Finding {
    let (pod, database) = (&ordinal.name, context.workload.name());
    // A pod that has ended no longer ties a network volume to its node.
    let can_move = ordinal.pod.is_some_and(Pod::is_held_down) && ordinal.pinned_to().is_none();
    let down = context
        .node_of(ordinal)
        .filter(|node| !node.is_ready() && !can_move);
    let uncordon = uncordon_for(context, ordinal);
    let is_node_gone = context.index.has_read(Resource::Nodes)
        && ordinal.pinned_to().is_some()
        && context.node_of(ordinal).is_none();
    let evidence = down.map(|node| {
        format!(
            "node/{} {}",
            node.meta.name,
            nodes::down_since(context, &[node])
        )
    });
    let finding = Finding::new(Severity::Warning, Code::MemberFenced, pod, "is fenced")
        .optional_evidence(evidence)
        .why(explain_fence(ordinal));
    let is_silent = ordinal
        .pod
        .is_some_and(|pod| state::is_kubelet_silent(context.index.snapshot(), pod));
    let is_volume_deleted = context.index.has_read(Resource::Volumes)
        && ordinal.claims.iter().any(|pvc| {
            pvc.named_volume.is_none() && pvc.claim.is_some_and(|claim| claim.is_fenced)
        });
    let others_respond = context
        .ordinals
        .iter()
        .all(|other| other.is_fenced() || topology.has_role(&other.name));
    let promoter = crate::engines::recognise(context.workload, None)
        .0
        .promoter
        .as_ref();
    let needs_rebuild = ordinal
        .claims
        .iter()
        .filter_map(|pvc| pvc.claim)
        .any(|claim| claim.is_exchanged)
        && promoter.is_some_and(|promoter| !promoter.rejoins_after_exchange);
    // In a cluster that elects, only a recovery fences.
    let was_fenced_by_recovery = topology.serving().next().is_some()
        && (promoter.is_none() || topology.is_peer_cluster() || topology.has_failover_manager());
    match topology.primaries().next() {
        _ if states.iter().any(|state| state.blocks_changes()) => finding,
        _ if topology.has_lost_majority => {
            finding.next(context.plugin(Request::Failover(database)))
        }
        _ if is_volume_deleted => finding
            .evidence("its PV was deleted")
            .why("it may be a former primary; its data may still be on the disk of that PV")
            .option(
                "give it a new volume",
                context.plugin(Request::Rebuild(pod.clone())),
            ),
        primary if was_fenced_by_recovery || primary.is_some() && needs_rebuild => finding.option(
            "keep its volume, and give it a new one",
            context.plugin(Request::Rebuild(pod.clone())),
        ),
        Some(_) if down.is_some() || is_node_gone || is_silent => finding
            .option(
                "give it a new volume on another node",
                context.plugin(Request::Rebuild(pod.clone())),
            )
            .option("or bring its node back; then it can rejoin", None),
        Some(_) if uncordon.is_some() && !topology.has_role(pod) => finding
            .option(
                "if the work on its node is done, uncordon that; then it can rejoin",
                uncordon,
            )
            .option(
                "or give it a new volume on another node",
                context.plugin(Request::Rebuild(pod.clone())),
            ),
        Some(_) if !topology.has_role(pod) => finding
            .option(
                "let it rejoin, without its unreplicated data",
                context.plugin(Request::Rejoin(pod.clone())),
            )
            .option(
                "or keep its volume, and give it a new one",
                context.plugin(Request::Rebuild(pod.clone())),
            ),
        None if !others_respond => finding,
        None if !states.contains(&RunState::Abandoned { needs_fence: false }) => {
            finding.next(context.plugin(Request::Failover(database)))
        }
        Some(_) | None => with_unfence_option(finding, context, ordinal),
    }
}

/// The pods that abandoned runs have left held. `states` are those of the runs of their
/// database.
fn find_holds(
    context: &SetContext<'_>,
    topology: &Topology,
    states: &[RunState],
    findings: &mut Vec<Finding>,
) {
    let has_stopped_primary = states
        .iter()
        .any(|state| matches!(state, RunState::PrimaryEvicted | RunState::Abandoned { .. }));
    let is_replaced = has_stopped_primary
        && !topology.has_failover_manager()
        && topology.primaries().next().is_some();
    for ordinal in context
        .ordinals
        .iter()
        .filter(|ordinal| !ordinal.is_fenced())
    {
        let Some(pod) = ordinal.pod.filter(|pod| pod.is_held()) else {
            continue;
        };
        let finding = Finding::new(
            Severity::Warning,
            Code::RunLeftover,
            &ordinal.name,
            "is held by an abandoned run",
        );
        let cleanup = context.plugin(Request::Cleanup(context.workload.name()));
        findings.push(if is_replaced && pod.blocks_successor() {
            finding
                .why("it may have been the primary, and would start as a second one")
                .option(
                    "keep its volume, and give it a new one",
                    context.plugin(Request::Rebuild(ordinal.name.clone())),
                )
        } else if pod.blocks_successor()
            && let Some(uncordon) = uncordon_for(context, ordinal)
        {
            finding
                .why("it gets no new pod, and its volumes are on a cordoned node")
                .option("first uncordon that node", uncordon)
                .option("then let it start", cleanup)
        } else {
            finding
                .why("once its pod is deleted, it gets no new one")
                .next(cleanup)
        });
    }
}

/// Copy pods, PVCs and taints of abandoned migrations.
fn find_copies(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    let mut runs = BTreeSet::new();
    // A copy pod may be all that keeps a terminating PVC, and with it the member from starting
    // empty.
    let is_kept =
        |pvc: &&ClaimContext<'_>| pvc.claim.is_none_or(|claim| claim.meta.deleting.is_none());
    for pvc in context
        .ordinals
        .iter()
        .flat_map(|ordinal| &ordinal.claims)
        .filter(is_kept)
    {
        let Some(copy) =
            copy_name(pvc).and_then(|it| context.index.claim(context.namespace(), &it))
        else {
            continue;
        };
        let Some(run) = copy
            .meta
            .labels
            .get(HELPER_LABEL)
            .filter(|run| runs.insert(*run))
        else {
            continue;
        };
        let finding = left_by_migration(Subject::Claim(copy.name()), ABANDONED_COPY)
            .why("the member cannot be migrated while the copy exists");
        findings.push(finding.next(context.change(Change::DeleteHelpers {
            run: run.clone(),
            with_claims: true,
        })));
    }
    for node in context.index.nodes() {
        for taint in node
            .taints
            .iter()
            .filter(|taint| is_relocation_taint(context, taint))
        {
            let finding = left_by_migration(node.into(), "accepts no pods")
                .evidence("an abandoned migration has tainted it");
            findings.push(finding.next(context.change(Change::RemoveTaint {
                node: node.name(),
                key: taint.key.clone(),
            })));
        }
    }
}

/// The name of the temporary PVC that a migration creates for this one.
fn copy_name(pvc: &ClaimContext<'_>) -> Option<String> {
    let meta = &pvc.claim?.meta;
    Some(copy_claim_name(&meta.name, &meta.uid))
}

/// New PVs of abandoned migrations that no PVC uses. The command keeps them until `cleanup`.
fn find_stale_volumes(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for ordinal in &context.ordinals {
        // Skip unbound PVCs: such a PVC may be about to be bound to the copy.
        let is_bound = |claim: &Claim| claim.phase == "Bound" && claim.meta.deleting.is_none();
        for pvc in ordinal
            .claims
            .iter()
            .filter(|pvc| pvc.claim.is_some_and(is_bound))
        {
            let names = [Some(pvc.name.to_string()), copy_name(pvc)];
            let is_stale = |volume: &&Volume| {
                volume.phase != "Bound" && volume.meta.labels.contains_key(HELPER_LABEL)
            };
            let volumes = names
                .iter()
                .flatten()
                .flat_map(|name| context.index.volumes_of(context.namespace(), name));
            for volume in volumes.copied().filter(is_stale) {
                let run = volume.meta.labels[HELPER_LABEL].clone();
                let delete_reader = context.change(Change::DeleteHelpers {
                    run,
                    with_claims: false,
                });
                let retained_for = retained_for(&context.workload.meta.namespace, &ordinal.name);
                let keep = context.change(Change::KeepCopy {
                    volume: volume.name(),
                    claim: pvc.name.clone(),
                    retained_for,
                });
                let command = Command::from_iter([keep, delete_reader]);
                let finding = left_by_migration(volume.into(), ABANDONED_COPY);
                let why = format!(
                    "a new pvc/{} could get its data, so the command reserves the PV for another \
                     name; it also deletes the helper pods",
                    pvc.name
                );
                findings.push(finding.why(why).next(command));
            }
        }
    }
}

fn left_by_migration(subject: Subject, predicate: &str) -> Finding {
    Finding::new(Severity::Warning, Code::RunLeftover, subject, predicate)
}
