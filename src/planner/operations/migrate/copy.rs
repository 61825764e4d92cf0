//! Plans a copy: first while the member runs, then the last changes while it is down. Then its PVCs
//! are bound to the new volumes.

use super::claims::why_exclusive;
use super::rebuild::{is_redundant, source_claims, starts_afresh};
use super::{
    MemberVolume, MemberVolumes, Migrate, MoveSteps, START_TIMEOUT, Strategy, downtime_phase,
    evict, eviction_phase, health, may_stop, no_other_primary, reattach_notes, restart_notes,
    stays_cordoned_note, zone,
};
use crate::engine_api::FollowEmpty;
use crate::model::{Node, NodeName, Objection, Rule, Taint};
use crate::phrase::{Text, bytes, kubectl, quantity, text};
use crate::plan::{
    AppliedWhen, Check, Effect, MemberIs, NewVolume, ObjectRef, Outage, Pause, Phase,
    RelocatedClaim, Relocation, RelocationNode, Reversal, SetHas, Stage, Step, Timeout, Undo,
    UndoRules,
};
use crate::planner::Situation;
use crate::planner::operations::restart::storage::own_usage;
use crate::planner::operations::scale::up::can_add_replica;
use crate::planner::parts::downtime::estimate::WhileDown;
use crate::planner::parts::downtime::{Downtime, Start, Work};
use crate::planner::parts::fixed_primary::check_other_primary;
use crate::planner::parts::images::{self, Images};
use crate::planner::parts::stop::outage_with;
use crate::planner::parts::{clients, gitops, hold, placement};

/// Timeout of a stage that only sends API requests.
pub(super) const API_STAGE_TIMEOUT: Timeout = Timeout::seconds(60);

/// Time to provision a volume and to start the copy pods: a node may have to pull the image first.
pub(super) const PREPARE_TIMEOUT: Timeout = Timeout::seconds(600);

/// Timeout of the copy while the member runs.
pub(super) const COPY_TIMEOUT: Timeout = Timeout::seconds(7 * 24 * 60 * 60);

/// The limit of a downtime that clients notice, unless the user sets one.
const DEFAULT_MAX_DOWNTIME: Timeout = Timeout::seconds(60);

/// Up to this many bytes, reading all files takes no longer than a restart.
const SMALL_VOLUME_BYTES: u64 = 1 << 30;

/// Plans the migration of a member with at least one volume that is copied; the others are
/// reattached. `may_last` means that nothing suffers from a long downtime.
pub(super) fn plan_copy(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    target: &Node,
    request: &Migrate,
    may_last: bool,
) -> MoveSteps {
    let relocation = build_relocation(situation, member, target, request);
    let pod = &member.row.pod;
    let (while_down, part) = if relocation.is_offline {
        (WhileDown::WholeCopy, "whole")
    } else {
        (WhileDown::FinalPass, "last")
    };
    let summary = if member.is_pending() {
        format!("{pod} is down already, and starts after the copy")
    } else if member.is_crashing(situation) {
        format!("{pod} is crashing: the run ends once it is scheduled, and does not wait for it")
    } else {
        outage_with(situation, pod, while_down)
            .unwrap_or_else(|| format!("only {pod} goes down, for the {part} copy and its restart"))
    };

    // A whole copy would exceed any default, and the plan announces it.
    let may_last = may_last || member.is_crashing(situation);
    let default = (!may_last && !relocation.is_offline).then_some(DEFAULT_MAX_DOWNTIME);
    let requested = request.copy.max_downtime_seconds.map(Timeout::seconds);
    let limit = requested.or(default);

    let mut notes = notes(situation, member, &relocation);
    notes.extend(zone::note(member, target));
    notes.extend(neighbour_note(situation, member, request, &target.name()));
    MoveSteps {
        to: Some(target.name()),
        summary,
        retained_notes: retained_notes(situation, &relocation),
        notes,
        confirmations: Vec::new(),
        max_downtime: limit,
        cordons: !relocation.is_in_place() && !member.is_pending(),
        work: work(situation, member, downtime, &relocation, request, limit),
    }
}

/// Refuses nodes on which the mover cannot run.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
) -> Vec<Objection> {
    let mut objections = Vec::new();
    // The pod that reads the volumes may tolerate only what the member does.
    let rules = &situation.workload.template.scheduling;
    let evicts = |taint: &&Taint| taint.effect == "NoExecute" && !rules.tolerates(taint);
    if let Some(taint) = member.node.taints.iter().find(evicts)
        && member.is_pending()
        && member.node.is_ready()
    {
        let (source, key) = (&member.node.meta.name, &taint.key);
        let soften = kubectl("taint node {} {}:NoSchedule --overwrite", &[source, key])
            .and(kubectl("taint node {} {}:NoExecute-", &[source, key]));
        objections.push(
            Rule::Node
                .permanent(format!("node/{source} has the taint {key} (NoExecute)"))
                .requirement("a pod must read the volumes there")
                .fix(text!("let the taint only keep new pods away: {}", soften)),
        );
    }
    objections.extend(check_architectures(member.node, target));
    objections.extend(zone::check_classes(situation, member, target));
    objections
}

pub(super) fn check_architectures(source: &Node, target: &Node) -> Vec<Objection> {
    let mut objections = Vec::new();
    for (node, side) in [(source, "source"), (target, "target")] {
        let name = &node.meta.name;
        let architecture = node.meta.labels.get("kubernetes.io/arch");
        if !architecture.is_some_and(|word| matches!(word.as_str(), "amd64" | "arm64")) {
            let reason = format!(
                "{side} node {name} has architecture {}",
                architecture.map_or("unknown", |word| word)
            );
            objections.push(
                Rule::Unsupported
                    .permanent(reason)
                    .requirement("volumes can be copied only on amd64 and arm64"),
            );
        }
    }
    objections
}

/// Describes the volumes to copy, with the source and target nodes.
pub(super) fn build_relocation(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    target: &Node,
    request: &Migrate,
) -> Relocation {
    let claims = member
        .copied()
        .map(|volume| relocated_claim(situation, volume, request));
    let empty = request.strategy == Strategy::Rebuild;
    let has_exclusive_volume = member
        .copied()
        .any(|volume| why_exclusive(situation, volume).is_some());

    // Replicas of other engines refuse to follow a primary that has started empty.
    let resyncs = empty
        || (situation.engine.copies.follow_empty == FollowEmpty::Primary
            && situation.topology.has_manual_roles());
    let mut sources = Vec::new();
    if resyncs && !starts_afresh(situation, member) {
        sources.extend(
            source_claims(situation, &member.row.pod).map(|claim| ObjectRef::of(&claim.meta)),
        );
    }

    // A placeholder needs no shell.
    let images = if empty {
        Images {
            first: request.copy.image.clone(),
            spare: Vec::new(),
        }
    } else {
        images::choose(situation, &member.row.pod, request.copy.image.as_ref())
    };
    Relocation {
        member: member.row.pod.clone(),
        source: relocation_node(member.node),
        target: relocation_node(target),
        container: situation.server_container().unwrap_or_default(),
        image: images.first,
        spare_images: images.spare,
        claims: claims.collect(),
        bytes_per_second: request.copy.bytes_per_second,
        verify_all: request.copy.verify_all,
        empty,
        is_offline: !empty
            && (request.strategy == Strategy::Offline
                || has_exclusive_volume
                || member.is_pending()
                || member.is_crashing(situation)),
        is_unpinned: member.is_unpinned(),
        is_on_network: member.is_unpinned() && member.stays_on_network(situation),
        may_have_diverged: empty
            && !request.follows_adoption
            && !is_redundant(situation, &member.row.pod),
        was_fenced: situation.is_fenced(&member.row.pod),
        is_absent: member.is_absent,
        sources,
    }
}

pub(super) fn relocated_claim(
    situation: &Situation<'_>,
    volume: &MemberVolume<'_>,
    request: &Migrate,
) -> RelocatedClaim {
    let template = situation
        .workload
        .claim_templates
        .iter()
        .find(|template| template.name == volume.template);
    let sizes = [
        volume.claim.requested_bytes,
        volume.volume.capacity_bytes,
        template.and_then(|template| template.size_bytes),
    ];
    let bytes = sizes.into_iter().flatten().max().unwrap_or_default();
    let change = request.change_of(volume.template);
    let class = situation
        .snapshot
        .classes
        .iter()
        .find(|class| Some(&class.meta.name) == volume.class.as_ref());
    let differs = change.is_some() || volume.class != volume.claim.class;
    let new = class.filter(|_| differs).map(|class| NewVolume {
        class: class.meta.name.clone(),
        bytes: change
            .and_then(|change| change.bytes.or(volume.claim.requested_bytes))
            .unwrap_or(bytes),
        access_mode: change.and_then(|change| change.access_mode),
        is_retained: class.reclaim_policy == "Retain",
    });
    RelocatedClaim {
        template: volume.template.to_owned(),
        claim: ObjectRef::of(&volume.claim.meta),
        volume: ObjectRef::of(&volume.volume.meta),
        policy: volume.volume.own_reclaim_policy().to_owned(),
        bytes,
        new,
    }
}

pub(super) fn relocation_node(node: &Node) -> RelocationNode {
    let architecture = node
        .meta
        .labels
        .get("kubernetes.io/arch")
        .cloned()
        .unwrap_or_default();
    RelocationNode {
        node: ObjectRef::of(&node.meta),
        architecture,
    }
}

fn work(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    downtime: &Downtime<'_>,
    relocation: &Relocation,
    request: &Migrate,
    limit: Option<Timeout>,
) -> Work {
    let step = |stage, why: &str, timeout| {
        stage_step(
            stage,
            relocation,
            Undo::NotNeeded {
                why: why.to_owned(),
            },
            timeout,
        )
    };
    let undone_by_discard = "the undo of an earlier step deletes the copy";
    let pod = &relocation.member;
    let swap_timeout = limit.unwrap_or(PREPARE_TIMEOUT);

    // Checked from the start, so that a long copy is not wasted on a run that a later step would
    // stop.
    let replicas = Check::Set(SetHas::Replicas(situation.workload.replicas));
    let rules = Phase::default().relying_on([replicas.clone()]);

    let mut copy = rules.with(create_volumes(relocation));
    let mut once_flushed = Vec::new();
    if !relocation.is_offline {
        let [pass, measure] =
            [Stage::Copy, Stage::Measure].map(|stage| step(stage, undone_by_discard, COPY_TIMEOUT));
        copy.steps.push(pass);
        once_flushed.push(rules.with([measure]));
    }

    // Cordon only after the copy: a pod that restarts during the copy must be able to return to its
    // node.
    let hold = if member.is_pending() {
        // Its node needs no cordon, and an undo leaves it pending. The plan has none of the steps
        // that a running server needs before it stops.
        let is_pending = MemberIs::NotScheduled { terminating: None };
        rules.with([Step {
            requires: vec![Check::Member(pod.clone(), is_pending)],
            ..hold::hold(pod, Vec::new())
        }])
    } else {
        let is_back = health::after_undo(situation, member, downtime);
        rules.with(hold_steps(relocation, is_back))
    };

    // Kubernetes starts a replica once it has its new volumes. A primary needs the run until it
    // accepts writes.
    let (pause, pause_at_start) = if no_other_primary(situation, member).is_some() {
        (Some(Pause::Writes), Some(Pause::Writes))
    } else {
        (Some(Pause::Member), None)
    };

    let undo_note =
        "the StatefulSet recreates the pod on the old volume once the node is schedulable";
    let target = Some(NodeName(relocation.target.node.name.clone()));
    let evict = evict(
        situation,
        member,
        downtime,
        target.clone(),
        request,
        undo_note,
    );
    let mut eviction = eviction_phase(situation, member, evict).relying_on([replicas.clone()]);
    eviction.pause = pause;
    let stopped = Phase {
        pause,
        invariants: eviction.undo.requires.clone(),
        invariants_after_resume: eviction.invariants_after_resume.clone(),
        ..downtime_phase([])
    };
    guard_sources(&mut eviction.undo, relocation);

    let is_down = vec![
        Check::Member(pod.clone(), MemberIs::HeldDown),
        replicas.clone(),
    ];
    let mut finish = step(
        Stage::Finish,
        undone_by_discard,
        limit.unwrap_or(COPY_TIMEOUT),
    );
    if relocation.is_offline {
        finish.undo = undo_by(Stage::DeleteReader, relocation);
    }
    let reserve = stage_step(
        Stage::Reserve,
        relocation,
        undo_of_reserve(relocation),
        swap_timeout,
    );
    let final_pass = [finish, reserve].map(|step| Step {
        requires: is_down.clone(),
        ..step
    });

    // The swap checks the pod itself, between its requests. It may be the only way to get the
    // member running again, so it requires only that the member's ordinal is still in range.
    let exists = Check::Set(SetHas::MinReplicas(
        member
            .row
            .ordinal
            .saturating_sub(situation.workload.first_ordinal)
            + 1,
    ));
    let mut swap = stopped.with([Step {
        requires: vec![exists],
        ..swap_step(situation, relocation, swap_timeout)
    }]);
    let finish = situation.cleanup_command();
    swap.undo.notes.push(text!(
        "a volume that {pod} may have used is retained until {}",
        finish
    ));

    let starting = Phase {
        outage: Some(Outage::Down),
        pause: pause_at_start,
        ..Phase::default()
    };
    let finalize = step(Stage::Finalize, "the old volume is kept", API_STAGE_TIMEOUT);
    Work {
        rules,
        requires: Vec::new(),
        while_serving: vec![copy],
        once_flushed,
        before_stop: vec![hold],
        may_stop: may_stop(situation, member, target, downtime.is_drained()),
        stop: vec![eviction],
        while_down: vec![stopped.with(final_pass).relying_on([replicas]), swap],
        start: (!member.is_crashing(situation))
            .then(|| start(situation, member, relocation, starting)),
        afterwards: vec![Phase::of([finalize])],
    }
}

/// Once a member that resyncs has stopped, it may start on its old volume only while the others
/// still have their data.
pub(super) fn guard_sources(undo: &mut UndoRules, relocation: &Relocation) {
    if !relocation.sources.is_empty() {
        undo.requires
            .push(Check::ClaimsKept(relocation.sources.clone()));
        let note = "the member then resyncs, which may overwrite its old volume: copy that first \
                    if the others have lost data";
        undo.notes.push(Text::from(note).essential());
    }
}

/// Keeps the member from starting again on its old volumes. The undo waits for `rejoined_when`.
pub(super) fn hold_steps(relocation: &Relocation, rejoined_when: Vec<Check>) -> Vec<Step> {
    if relocation.is_in_place() {
        return vec![hold::hold(&relocation.member, rejoined_when)];
    }
    let allow_return = Undo::by(
        relocate(Stage::AllowReturn, relocation),
        AppliedWhen::Idempotent,
        hold::unless_failing(&relocation.member, rejoined_when),
    );
    vec![
        stage_step(Stage::Cordon, relocation, allow_return, START_TIMEOUT),
        hold::hold(&relocation.member, Vec::new()),
    ]
}

pub(super) fn undo_by(stage: Stage, relocation: &Relocation) -> Undo {
    Undo::by(
        relocate(stage, relocation),
        AppliedWhen::Idempotent,
        Vec::new(),
    )
}

pub(super) fn relocate(stage: Stage, relocation: &Relocation) -> Effect {
    Effect::Relocate {
        stage,
        relocation: Box::new(relocation.clone()),
    }
}

/// Protects the old volumes, and creates the new ones.
pub(super) fn create_volumes(relocation: &Relocation) -> [Step; 2] {
    let unprotect = undo_by(Stage::Unprotect, relocation);
    let discard = undo_by(Stage::Discard, relocation);
    [
        stage_step(Stage::Protect, relocation, unprotect, API_STAGE_TIMEOUT),
        stage_step(Stage::Prepare, relocation, discard, PREPARE_TIMEOUT),
    ]
}

/// Builds the step for a stage. Stages detect their own progress, so they are idempotent.
pub(super) fn stage_step(
    stage: Stage,
    relocation: &Relocation,
    undo: Undo,
    timeout: Timeout,
) -> Step {
    Step::idempotent(relocate(stage, relocation), undo, timeout)
}

/// Binds the PVCs to the new volumes. This is the point of no return: once the member is scheduled
/// on the target node, it may write there.
fn swap_step(situation: &Situation<'_>, relocation: &Relocation, timeout: Timeout) -> Step {
    let member = &relocation.member;
    let why = match relocation.required_node() {
        Some(target) if !relocation.is_in_place() => {
            let source = &relocation.source.node.name;
            let namespace = &situation.workload.meta.namespace;
            let command = kubectl("uncordon {}", &[source]).and(kubectl(
                "stateful migrate {} --to {} -n {}",
                &[member, source, namespace],
            ));
            text!(
                "new data exists only on {target}; the way back is {}",
                command
            )
        }
        Some(_) | None => text!(
            "new data exists only on the new volume: migrate {member} back with its old class and \
             size"
        ),
    };
    let mut step = stage_step(
        Stage::Swap,
        relocation,
        Undo::NotNeeded { why: String::new() },
        timeout,
    );
    step.ensures.push(Check::Member(
        member.clone(),
        MemberIs::ScheduledOn {
            to: relocation.required_node(),
            claims: claim_refs(relocation),
        },
    ));

    let by = Reversal {
        effect: relocate(Stage::SwapBack, relocation),
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    };
    step.undo = Undo::PointOfNoReturn {
        by: Box::new(by),
        why,
    };
    step
}

/// The start of the member with its new volumes.
fn start(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
    rules: Phase,
) -> Start {
    let pod = &relocation.member;
    let to = relocation.required_node();
    let claims = claim_refs(relocation);
    let is_scheduled = MemberIs::ScheduledOn {
        to: to.clone(),
        claims: claims.clone(),
    };
    let mut is_ready = Vec::new();
    if member.reattached().next().is_some() {
        is_ready.push(member.reattached_check(situation, to.clone()));
    }
    is_ready.push(Check::Member(
        pod.clone(),
        MemberIs::RunningOn { to, claims },
    ));

    let undo = Undo::NotNeeded {
        why: format!("{pod} stays on {}", relocation.target.node.name),
    };
    let wait = stage_step(Stage::AwaitMember, relocation, undo, START_TIMEOUT);
    Start {
        is_new: vec![Check::Member(pod.clone(), is_scheduled)],
        has_rejoined: health::after_move(situation, member),
        ..Start::new(rules, wait, is_ready)
    }
}

fn claim_refs(relocation: &Relocation) -> Vec<ObjectRef> {
    relocation
        .claims
        .iter()
        .map(|relocated| relocated.claim.clone())
        .collect()
}

pub(super) fn retained_notes(situation: &Situation<'_>, relocation: &Relocation) -> Vec<Text> {
    let source = &relocation.source.node.name;
    let place = if relocation.is_unpinned {
        String::new()
    } else {
        format!(" on {source}")
    };
    let copied = relocation.claims.iter().map(|relocated| {
        let new = relocated.new.as_ref().map_or_default(|new| {
            let mode = new
                .access_mode
                .map_or_default(|mode| format!(" with {mode}"));
            format!(
                " to {} of StorageClass {}{mode}",
                quantity(new.bytes),
                new.class
            )
        });
        text!(
            "pvc/{} ({}) is copied{new}; its old volume pv/{} stays{place}, unused, until {} \
             deletes it",
            relocated.claim.name,
            bytes(relocated.bytes),
            relocated.volume.name,
            situation.cleanup_command()
        )
    });
    copied.collect()
}

/// A note on the other members that run on the target node, if the member moves there.
pub(super) fn neighbour_note(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    request: &Migrate,
    target: &NodeName,
) -> Option<Text> {
    if member.row.node.as_ref() == Some(target) {
        return None;
    }
    placement::note(&request.placement(situation), &member.row.pod, target)
}

fn notes(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
) -> Vec<Text> {
    let exclusive = member
        .copied()
        .find_map(|volume| why_exclusive(situation, volume))
        .filter(|_| !member.is_pending())
        .map(|why| text!("nothing is copied while {} runs: {why}", relocation.member));
    reattach_notes(situation, member)
        .into_iter()
        .chain(exclusive)
        .chain(temporary_replica_note(situation, member, relocation))
        .chain(stays_cordoned_note(member))
        .chain(restart_notes(situation, member))
        .collect()
}

/// Offers the only member of a large database a way whose pause does not grow with its data.
fn temporary_replica_note(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    relocation: &Relocation,
) -> Option<Text> {
    let set = situation.workload;
    let is_large = member.copied().any(|volume| {
        let used = own_usage(situation, volume.claim).map(|usage| usage.used_bytes);
        used.or(volume.claim.capacity_bytes) > Some(SMALL_VOLUME_BYTES)
    });
    let keeps_class = relocation.claims.iter().all(|claim| claim.new.is_none());
    if member.is_pending() || !situation.is_alone() || !is_large || !keeps_class {
        return None;
    }

    let pod = &relocation.member;
    let replica = set.pod_name(set.first_ordinal + 1);
    if !situation.topology.has_manual_roles() || !can_add_replica(situation, &replica) {
        return None;
    }

    // `scale-up` may make a Service select one pod, which a switchover can then change, unless
    // it belongs to a chart.
    let gets_route = !clients::keep_with_primary(situation, &replica)
        .steps
        .is_empty();
    let route = situation.routes.to(pod);
    let mut services = route.value().into_iter().flat_map(|route| &route.exclusive);
    let keeps_route = services.any(|service| gitops::check_helm(service).is_some());
    let is_exchange = keeps_route
        || check_other_primary(situation, pod, None).iter().any(|why| {
            !gets_route
                || matches!(
                    why.rule,
                    Rule::RoleKept | Rule::RoleUndeclared | Rule::FormerPrimary
                )
        });
    let promote = situation.command("promote", "");
    let moves = if !is_exchange {
        let migrate = kubectl("stateful migrate {} -n {}", &[pod, situation.namespace()]);
        text!("{}, {}", migrate, promote)
    } else if situation.engine.copies.follow_empty == FollowEmpty::Primary {
        // Such a server loads all its data in an exchange too.
        return None;
    } else {
        // It gets the volume of the replica, and with that another node.
        text!("{}", promote)
    };
    Some(text!(
        "for a pause that does not grow with the data, use a temporary replica instead: {}, {}, {}",
        situation.command("scale-up", " --by 1"),
        moves,
        situation.command("scale-down", " --by 1 --allow redundancy")
    ))
}

/// Without a taint, the next steps of an undo revert all that [`Stage::Reserve`] does.
pub(super) fn undo_of_reserve(relocation: &Relocation) -> Undo {
    if relocation.taints() {
        undo_by(Stage::Unreserve, relocation)
    } else {
        Undo::not_needed("no node is tainted")
    }
}
