//! Plans a rebuild: the member starts with empty volumes on its own node or another one, and
//! resyncs from the other members.

use super::claims::why_exclusive;
use super::copy::{
    API_STAGE_TIMEOUT, build_relocation, create_volumes, guard_sources, hold_steps, neighbour_note,
    relocate, stage_step, undo_by,
};
use super::{
    MemberVolume, MemberVolumes, Migrate, MoveSteps, downtime_phase, evict, eviction_notes,
    eviction_phase, health, may_stop, stays_cordoned_note,
};
use crate::analyze::facts::PodState;
use crate::analyze::find_diverged;
use crate::engine_api::Rebuild;
use crate::model::{
    Claim, Code, Finding, Known, Member, Node, NodeName, Objection, PodName, Rule, Verdict,
};
use crate::phrase::{Text, kubectl, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, HelperVolumes, MemberIs, ObjectRef, Outage, Pause, Phase, PodIs,
    Relocation, Reversal, RolesHave, SafeTo, SetHas, Stage, Step, Timeout, Undo, UndoRules,
    VolumeIs, When,
};
use crate::planner::Situation;
use crate::planner::operations::scale::objections;
use crate::planner::parts::downtime::{Downtime, Start, Work};
use crate::planner::parts::fence::{move_to_volumes, set_fence};
use crate::planner::parts::objections::{HAS_COPY, check_other_copies, node_off_confirmation};
use crate::planner::parts::{
    clients, configuration, consumers, helper, last_copy, rejoined, tables,
};

/// Whether a member has lost its disk, and no other one is known to have its data.
pub(super) fn starts_afresh(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> bool {
    let of_volumes = situation.pinned_node_of(&member.row.pod);
    let is_lost = |node| !situation.node(&node).is_some_and(Node::is_ready);
    (situation.engine.is_generic() || situation.is_alone())
        && (member.is_absent || of_volumes.is_some_and(is_lost))
}

/// Reasons not to start a member with empty volumes.
pub(super) fn objections(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Vec<Objection> {
    let name = &member.row.pod;
    if starts_afresh(situation, member) {
        let reason = format!("the volume of {name} is out of reach, and nothing refills a new one");
        let adopt = match last_copy::volumes(situation, name).first() {
            Some(old) => text!(
                "start {name} on its old volume, without the later writes: {}",
                last_copy::adopt_command(situation, name, old)
            ),
            None => text!(
                "start {name} with a copy, a snapshot or a restored backup \
                 (docs/commands/adopt.md); if there is none"
            ),
        };
        return vec![Rule::LostDisk.permanent(reason).fix(adopt)];
    }
    let mut objections =
        Vec::from_iter(helper::plan_fill(situation, name, member.is_absent).objection);
    if objections
        .iter()
        .any(|objection| !objection.can_be_overridden())
    {
        return objections;
    }

    if let Some(objection) = check_other_copies(situation, name)
        && !objections.contains(&objection)
    {
        objections.push(objection);
    }
    if situation.is_primary(name) {
        return objections;
    }

    objections.extend(check_own_data(situation, member));
    objections.extend(consumers::check_position_kept(situation, name));
    objections.extend(
        source_claims(situation, name)
            .filter(|claim| claim.meta.deleting.is_some())
            .map(|claim| {
                let reason = format!(
                    "pvc/{} is terminating: it is deleted with its pod",
                    claim.name()
                );
                Rule::Claim
                    .permanent(reason)
                    .requirement(HAS_COPY)
                    .fix(text!(
                        "{} shows how to keep its data",
                        situation.command("status", "")
                    ))
            }),
    );

    let misrouted = situation
        .database
        .findings
        .iter()
        .find(|finding| finding.code == Code::WritesToReplica);
    let mut writes = misrouted.map(Finding::message);
    if writes.is_none()
        && situation.topology.has_manual_roles()
        && let Verdict::Fails(routed) = clients::no_writes_routed(situation, name)
    {
        writes = Some(routed.reason);
    }

    if let Some(why) = writes {
        objections.push(
            Rule::Clients
                .permanent(why)
                .requirement("clients must not write to an empty member"),
        );
    }
    objections
}

/// The PVCs from which a member is filled: those of the primary, or of all other peers.
pub(super) fn source_claims<'s>(
    situation: &'s Situation<'_>,
    name: &'s PodName,
) -> impl Iterator<Item = &'s Claim> {
    let others = situation
        .topology
        .members
        .iter()
        .map(|member| &member.pod)
        .filter(move |pod| *pod != name);
    let sources =
        others.filter(|pod| situation.topology.is_peer_cluster() || situation.is_primary(pod));
    let claims = || {
        situation
            .snapshot
            .claims
            .iter()
            .filter(|claim| claim.meta.namespace == situation.workload.meta.namespace)
    };
    sources
        .filter_map(|pod| situation.pod(pod))
        .flat_map(|pod| &pod.claims)
        .filter_map(move |(_, name)| claims().find(|claim| claim.name() == *name))
}

/// Refuses if the primary may have started empty, so that the member has the data of the database.
fn check_own_data(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Objection> {
    let name = &member.row.pod;
    let topology = &situation.topology;
    let is_replicating = topology
        .member(name)
        .is_some_and(|member| member.receiving == Some(Known::Value(true)));
    let is_older = |own: &&MemberVolume<'_>| {
        if own.is_deleted() {
            return false;
        }
        let mut sources = source_claims(situation, name);
        let fenced_at = match situation.unused_since(&own.volume) {
            Some(since) if own.volume.is_fenced() => since,
            Some(_) | None => return !is_replicating && own.claim.predates(sources),
        };
        let is_newer = |source: &Claim| source.meta.created > Some(fenced_at);
        if topology.is_peer_cluster() || situation.recovery().is_some() {
            // One older volume is enough: its member wins the election, and the others resync.
            sources.all(is_newer)
        } else {
            sources.any(is_newer)
        }
    };
    let is_alone = !topology.is_peer_cluster()
        && !member.is_absent
        && !has_history_of_primary(situation, name)
        && topology
            .members
            .iter()
            .all(|other| other.receiving != Some(Known::Value(true)));

    let why = if topology.has_several_clusters() {
        "the members have the data of different clusters".to_owned()
    } else if let Some(older) = member.volumes.iter().find(is_older) {
        objections::older_claim(&older.claim.name())
    } else if is_alone {
        "no member replicates from the primary, which may have started empty".to_owned()
    } else {
        return None;
    };
    let hint = format!("data that only {name} has stays on its old volume, until `cleanup`");
    Some(
        Rule::Diverged
            .permanent(why)
            .requirement(HAS_COPY)
            .fix(hint),
    )
}

/// Whether the primary is known to have started from the same data as a member, and not to be
/// behind it.
fn has_history_of_primary(situation: &Situation<'_>, name: &PodName) -> bool {
    let topology = &situation.topology;
    let id = topology.member(name).and_then(|own| own.system_id.as_ref());
    let is_same = |primary: &Member| id.is_some() && primary.system_id.as_ref() == id;
    let is_behind = |finding: &Finding| finding.code == Code::PrimaryBehind;
    topology.primaries().any(is_same) && !topology.findings.iter().any(is_behind)
}

/// The data that only a member is known to have.
fn unreplicated_data(situation: &Situation<'_>, name: &PodName) -> Option<String> {
    let errant = situation
        .topology
        .finding_about(name, Code::ErrantTransactions)
        .map(Finding::message);
    let diverged = find_diverged(&situation.topology)
        .into_iter()
        .find(|(member, _)| member.pod == *name);
    errant
        .or_else(|| diverged.map(|(_, how)| format!("{name} {how}")))
        .or_else(|| tables::own_data(situation, name))
}

/// Whether a member is known to have only data of the others. One that is down or disconnected
/// cannot be compared, and a delayed one has data that the others have deleted.
pub(super) fn is_redundant(situation: &Situation<'_>, name: &PodName) -> bool {
    // Such a member counts as having rejoined, although nothing refills its volume.
    let has_no_source = situation.engine.is_generic() || situation.is_alone();
    !has_no_source
        && rejoined::has_rejoined(situation, name) == Verdict::Passes
        && !situation.topology.is_delayed(name)
        && unreplicated_data(situation, name).is_none()
        && tables::is_conclusive(situation, name)
}

/// Plans the rebuild of a member. `may_change_role` is whether the user has accepted that it
/// restarts with another role.
///
/// The new volumes are filled while the member still has its old ones, so that a failure does not
/// affect it.
pub(super) fn plan_rebuild(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    target: &Node,
    request: &Migrate,
    may_change_role: bool,
) -> MoveSteps {
    let relocation = &build_relocation(situation, member, target, request);
    let pod = &relocation.member;
    let is_afresh = starts_afresh(situation, member);
    let fill = if is_afresh {
        Rebuild::default()
    } else {
        helper::plan_fill(situation, pod, member.is_absent)
    };

    let mut prepare = Vec::new();
    if situation.is_kept_down_by_pod(pod) {
        prepare.extend(move_to_volumes(situation, pod));
    }
    // A rejoin that has failed leaves its helper pod.
    if relocation.was_fenced {
        prepare.push(helper::delete_step(pod));
    }

    prepare.extend(create_volumes(relocation));
    let in_helper_pod = |task| {
        let node = (!relocation.is_on_network).then(|| target.name());
        let volumes = HelperVolumes::Replacements;
        helper::steps(pod, &relocation.container, volumes, node, task)
    };
    // The scheduler places the helper pod then, so no other node may have the volumes attached.
    // An exclusive volume has no room for both pods.
    let is_exclusive = member
        .copied()
        .any(|volume| why_exclusive(situation, volume).is_some());
    let has_helper = fill.clone.is_some() || fill.rehearsal.is_some();
    if (relocation.is_on_network && fill.clone.is_some()) || (is_exclusive && has_helper) {
        prepare.push(helper::delete_placeholder_step(pod));
    }
    prepare.extend(fill.rehearsal.iter().flat_map(in_helper_pod));
    prepare.extend(fill.before.clone());
    prepare.extend(fill.clone.iter().flat_map(in_helper_pod));

    let mut work = if member.is_absent {
        replace_absent(situation, member, relocation, &fill)
    } else {
        replace_running(
            situation,
            member,
            downtime,
            relocation,
            request,
            &fill,
            may_change_role,
        )
    };
    work.while_serving = vec![work.rules.with(prepare)];
    work.afterwards = vec![Phase::of(resync_steps(
        situation, relocation, &fill, is_afresh,
    ))];

    // For a fenced member, the user has confirmed during the failover that its node is off.
    let silent = situation
        .node_of(pod)
        .filter(|node| situation.is_silent(node) && !relocation.was_fenced);

    // The scheduler places a member whose volumes other nodes can mount.
    let is_local = member
        .volumes
        .iter()
        .any(|own| situation.pinned_node(&own.volume).is_some());
    let mut to = relocation.required_node();
    if to.is_none() && is_local {
        to = Some(target.name());
    }

    let neighbours = to
        .as_ref()
        .and_then(|node| neighbour_note(situation, member, request, node));
    let (summary, notes) = if is_afresh {
        (
            format!("{pod} is down: it starts EMPTY, and serves clients"),
            Vec::new(),
        )
    } else {
        (
            summary(member, to.as_ref(), fill.clone.is_some()),
            notes(situation, member, relocation, &fill),
        )
    };
    let notes = notes.into_iter().chain(neighbours).collect();
    let is_final = member.is_absent || fill.is_final();
    MoveSteps {
        summary,
        to,
        retained_notes: vec![retained_note(situation, relocation, is_final)],
        notes,
        confirmations: Vec::from_iter(silent.map(|node| node_off_confirmation(node.as_str()))),
        max_downtime: None,
        cordons: !member.is_absent && !relocation.is_in_place(),
        work,
    }
}

/// Stops a member whose kubelet takes part, and swaps its volumes. This can be undone as long as
/// the old volumes exist.
fn replace_running(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    relocation: &Relocation,
    request: &Migrate,
    fill: &Rebuild,
    may_change_role: bool,
) -> Work {
    let pod = &relocation.member;
    // An undo does not wait for replication, which may be broken on the old volumes.
    let mut ready = Vec::new();
    if member.row.state == PodState::Ready && !relocation.may_have_diverged {
        let is_ready = Check::Member(pod.clone(), MemberIs::Ready);
        ready.push(health::unless_scaled_down(situation, is_ready));
    }

    let rules = while_not_scaled(situation);
    let hold = rules.with(hold_steps(relocation, ready));
    let keeping_down = |phase: Phase| Phase {
        pause: Some(Pause::Member),
        ..phase.relying_on(rules.invariants.clone())
    };

    let undo_note = "the StatefulSet recreates the pod once the node is schedulable";
    let target = Some(NodeName(relocation.target.node.name.clone()));
    let evict = evict(
        situation,
        member,
        downtime,
        target.clone(),
        request,
        undo_note,
    );
    let mut eviction = eviction_phase(situation, member, evict);
    guard_sources(&mut eviction.undo, relocation);

    let reserve = reserve_step(situation, relocation, MemberIs::HeldDown);

    let mut swap = swap_step(
        situation,
        member,
        relocation,
        undo_by(Stage::SwapBack, relocation),
    );
    swap.timeout = super::START_TIMEOUT;

    // The pause ends with the swap: readiness may need the resync, which may take hours.
    let mut start = start(relocation, fill, rules.clone());
    start.rules.outage = Some(Outage::Down);
    if fill.after.is_empty() {
        start.has_rejoined.extend(fill.resynced_when.clone());
    }

    let mut swap = Phase {
        outage: Some(Outage::Down),
        ..Phase::of([swap])
    };
    let old_volumes = relocation
        .claims
        .iter()
        .map(|relocated| Check::Volume(relocated.volume.clone(), VolumeIs::Reachable));
    swap.undo.requires_if_finished.extend(old_volumes);
    if relocation.may_have_diverged || may_change_role {
        let why = format!(
            "{pod} was no exact replica when it was rebuilt: on its old volume, it may start as \
             a second primary"
        );
        swap.undo.risks.push((Rule::OldRole, why));
    }
    Work {
        before_stop: vec![hold],
        may_stop: may_stop(situation, member, target, downtime.is_drained()),
        stop: vec![keeping_down(eviction)],
        while_down: vec![keeping_down(downtime_phase([reserve])), keeping_down(swap)],
        start: Some(start),
        rules,
        ..Work::default()
    }
}

fn while_not_scaled(situation: &Situation<'_>) -> Phase {
    Phase::default().relying_on([Check::Set(SetHas::Replicas(situation.workload.replicas))])
}

fn start(relocation: &Relocation, fill: &Rebuild, rules: Phase) -> Start {
    let member = &relocation.member;
    let step = if let Some(mut admission) = fill.admission.clone() {
        let claims = relocation.claims.iter().map(|one| one.claim.clone());
        let is_scheduled = MemberIs::ScheduledOn {
            to: relocation.required_node(),
            claims: claims.collect(),
        };
        let checks = [is_scheduled, MemberIs::NotFailing];
        admission
            .requires
            .extend(checks.map(|is| Check::Member(member.clone(), is)));
        admission
    } else {
        let description = format!("wait for {member} to be ready");
        Step::wait(description, Vec::new(), Rebuild::TIMEOUT)
    };
    Start::new(rules, step, vec![runs_on_new_volumes(relocation)])
}

/// Swaps the volumes of a member that is down already. The fence keeps it from starting on the old
/// ones, whatever becomes of its node.
fn replace_absent(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
    fill: &Rebuild,
) -> Work {
    let pod = &relocation.member;
    let volumes = situation.bound_volumes(&relocation.member);
    let mut stop = Vec::new();

    // A member whose PVs were all deleted cannot start either.
    if !relocation.was_fenced && !situation.is_kept_down_by_pod(pod) && !volumes.is_empty() {
        stop.push(set_fence(pod, &volumes, true));
    }
    if let Some(found) = situation.pod(pod)
        && found.node.is_some()
    {
        let pod = ObjectRef::of(&found.meta);
        let deleted = Check::Pod(pod.clone(), PodIs::Deleted);
        let delete = Effect::DeletePod {
            pod,
            grace_seconds: 0,
        };
        let undo = Undo::not_needed("the StatefulSet recreates the pod");
        stop.push(Step {
            when: When::UnlessApplied,
            ..Step::observed(delete, deleted, undo, API_STAGE_TIMEOUT)
        });
    }

    let reserve = reserve_step(
        situation,
        relocation,
        MemberIs::NotScheduled { terminating: None },
    );

    let why = format!("{pod} may have been a primary, so it does not return to its old volumes");
    let by = Reversal {
        effect: relocate(Stage::SwapBack, relocation),
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    };
    let mut swap = swap_step(
        situation,
        member,
        relocation,
        Undo::PointOfNoReturn {
            by: Box::new(by),
            why: why.into(),
        },
    );
    let claims: Vec<_> = relocation
        .claims
        .iter()
        .map(|relocated| relocated.claim.clone())
        .collect();
    swap.ensures.push(Check::Member(
        pod.clone(),
        MemberIs::ScheduledOn {
            to: None,
            claims: claims.clone(),
        },
    ));

    let undo = UndoRules {
        requires: vec![Check::ClaimsKept(claims)],
        ..UndoRules::default()
    };
    let rules = while_not_scaled(situation);
    let swap = Phase {
        undo,
        ..rules.with([swap])
    };
    Work {
        may_stop: Vec::from_iter(has_other_copy(situation, member)),
        stop: vec![rules.with(stop)],
        while_down: vec![rules.with([reserve]), swap],
        start: Some(start(relocation, fill, Phase::default())),
        rules,
        ..Work::default()
    }
}

/// The steps once the member has its new volumes.
fn resync_steps(
    situation: &Situation<'_>,
    relocation: &Relocation,
    fill: &Rebuild,
    is_afresh: bool,
) -> Vec<Step> {
    let running = runs_on_new_volumes(relocation);
    let started: Vec<Check> = [running]
        .into_iter()
        .chain(
            fill.clone
                .iter()
                .flat_map(|clone| clone.rejoined_when.clone()),
        )
        .collect();
    let mut steps = fill.after.clone();
    steps.extend(configuration::copy_to_new_pod(
        situation,
        &relocation.member,
        fill,
    ));
    let mut steps = helper::once(started.clone(), steps);
    if !is_afresh {
        let description = format!("wait for {} to be in sync", relocation.member);
        let in_sync = fill
            .resynced_when
            .clone()
            .unwrap_or_else(|| Check::Member(relocation.member.clone(), MemberIs::Rejoined));
        let ensures = started.into_iter().chain([in_sync]).collect();
        steps.push(Step::wait(description, ensures, Rebuild::TIMEOUT));
    }

    // The PVCs of the sources are checked only now: if a source has lost its data, the old volume
    // is safest while no member runs on it.
    let finalize = stage_step(
        Stage::Finalize,
        relocation,
        Undo::not_needed("the old volume is kept"),
        API_STAGE_TIMEOUT,
    );
    steps.push(Step {
        requires: vec![Check::ClaimsKept(relocation.sources.clone())],
        ..finalize
    });
    steps
}

fn runs_on_new_volumes(relocation: &Relocation) -> Check {
    let claims = relocation
        .claims
        .iter()
        .map(|relocated| relocated.claim.clone())
        .collect();
    Check::Member(
        relocation.member.clone(),
        MemberIs::RunningOn {
            to: relocation.required_node(),
            claims,
        },
    )
}

/// `None` if the user has accepted that there is none.
fn has_other_copy(situation: &Situation<'_>, member: &MemberVolumes<'_>) -> Option<Check> {
    let pod = member.row.pod.clone();
    if starts_afresh(situation, member) {
        None
    } else if situation.topology.is_peer_cluster() {
        Some(Check::Safe(SafeTo::Empty(pod)))
    } else {
        Some(Check::Roles(RolesHave::PrimaryOtherThan(pod)))
    }
}

fn summary(member: &MemberVolumes<'_>, node: Option<&NodeName>, is_cloned: bool) -> String {
    let pod = &member.row.pod;
    let start = if is_cloned { "as a replica" } else { "empty" };
    let down = if member.is_absent {
        format!("{pod} is down: it")
    } else {
        format!("only {pod} goes down: it stops,")
    };
    let place = node.map_or_default(|node| format!(" on {node}"));
    format!("{down} starts {start}{place}, and resyncs from the other members")
}

/// Reserves the target node for the member, once it has `stopped`.
fn reserve_step(situation: &Situation<'_>, relocation: &Relocation, stopped: MemberIs) -> Step {
    let undo = super::copy::undo_of_reserve(relocation);
    let timeout = situation.pod_stop_seconds();
    let requires = vec![
        Check::Member(relocation.member.clone(), stopped),
        Check::Set(SetHas::Replicas(situation.workload.replicas)),
    ];
    Step {
        requires,
        ..stage_step(Stage::Reserve, relocation, undo, Timeout::seconds(timeout))
    }
}

/// Binds the PVCs to the new volumes.
fn swap_step(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
    undo: Undo,
) -> Step {
    // Only a member that was running can return to its old volumes.
    let returnable = if relocation.is_absent {
        &[]
    } else {
        relocation.claims.as_slice()
    };
    let kept = returnable
        .iter()
        .map(|relocated| Check::Volume(relocated.volume.clone(), VolumeIs::Kept));
    let replicas = Check::Set(SetHas::Replicas(situation.workload.replicas));
    Step {
        requires: kept
            .chain(has_other_copy(situation, member))
            .chain([replicas])
            .collect(),
        ..stage_step(Stage::Swap, relocation, undo, Rebuild::TIMEOUT)
    }
}

fn notes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
    fill: &Rebuild,
) -> Vec<Text> {
    let pod = &relocation.member;
    let unreplicated = unreplicated_data(situation, pod)
        .map(|data| text!("{data}: that data stays only on its old volume").essential());
    let mut notes: Vec<Text> = unreplicated
        .into_iter()
        .chain(fill.note.as_ref().map(|note| Text::from(note).essential()))
        .collect();
    if fill.clone.is_none() && fill.after.is_empty() && situation.topology.has_manual_roles() {
        notes.push(text!(
            "{pod} must start as a replica when its volumes are empty, which depends on its image \
             and configuration"
        ));
    }

    notes.extend(configuration::lost_in_rebuild(situation, pod, fill).map(Text::from));
    if !member.is_absent {
        notes.push(text!(
            "settings that only {pod} has on its volume, such as a replication delay, are not kept"
        ));
        notes.extend(stays_cordoned_note(member));

        // The engine would describe a member that returns with its old data and its delay.
        let of_engine = if situation.topology.is_delayed(pod) {
            Vec::new()
        } else {
            situation.stop_notes(pod)
        };
        notes.extend(eviction_notes(situation, member, of_engine));
    }
    notes
}

fn retained_note(situation: &Situation<'_>, relocation: &Relocation, is_final: bool) -> Text {
    let volumes: Vec<String> = relocation
        .claims
        .iter()
        .filter(|relocated| relocated.has_volume())
        .map(|relocated| format!("pv/{}", relocated.volume.name))
        .collect();
    if volumes.is_empty() {
        return text!(
            "the old PV of {} was deleted, or another member has it; its disk is not changed",
            relocation.member
        );
    }

    let undo = kubectl(
        "stateful undo {} -n {}",
        &[&situation.workload.meta.name, situation.namespace()],
    );
    let undo = if is_final {
        Text::default()
    } else {
        text!(
            "; until then, or the next change, {} restores the old volumes",
            undo
        )
    };
    let pod = &relocation.member;
    if relocation.was_fenced && relocation.may_have_diverged {
        return text!(
            "the old data of {pod} stays on {}, with any writes that no other member has; if you \
             do not need them, {} deletes it{}",
            list(&volumes),
            situation.lossy_cleanup_command(pod),
            undo
        );
    }
    let cleanup = situation.cleanup_command();
    text!(
        "the old data of {pod} stays on {} until {} deletes it{}",
        list(&volumes),
        cleanup,
        undo
    )
}
