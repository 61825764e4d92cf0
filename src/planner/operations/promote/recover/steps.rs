//! The steps of the two runs of a recovery.

use std::collections::BTreeSet;

use super::{Position, Source};
use crate::engine_api::{
    DataPlace, EMPTY, HelperTask, MemberServer, Rebuild, Recovering, Recovery, Start, Survivor,
};
use crate::model::{Objection, PodManagement, PodName, Rule, Uid, Verdict};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, DownMember, Effect, HelperVolumes, MemberIs, ObjectRef, OnFailure, Phase,
    Plan, PodIs, Reversal, Step, Undo,
};
use crate::planner::operations::promote::fence::delete_pod;
use crate::planner::operations::promote::volumes::VolumeExchange;
use crate::planner::parts::clients::{no_writes_routed, plan_failover_routing};
use crate::planner::parts::fence::{fence_step, set_fence};
use crate::planner::parts::{helper, hold};
use crate::planner::{START_TIMEOUT, Situation};

/// Fences and stops the members that were not read yet, and reads each. The fences stay for the
/// second run.
pub(super) fn read(
    situation: &Situation<'_>,
    recovery: &dyn Recovery,
    positions: &[Position],
) -> Result<[Phase; 1], Objection> {
    let unread: Vec<&PodName> = positions
        .iter()
        .filter(|position| position.source == Source::Unread)
        .map(|position| &position.member)
        .collect();
    let mut steps = stop(situation, &unread, &BTreeSet::new());
    for member in &unread {
        let [mut run, delete] = reader_steps(situation, recovery, member)?;
        if let Effect::RunHelperPod(helper) = &mut run.effect {
            helper.records_position = true;
        }
        steps.extend([run, delete]);
    }

    if let Some((first, member)) = steps.first_mut().zip(unread.first()) {
        first.requires.push(Recovering::NobodyServes.check(member));
    }
    Ok([Phase::of(steps)])
}

/// The helper pod that reads the position of a fenced member, and changes none of its data.
fn reader_steps(
    situation: &Situation<'_>,
    recovery: &dyn Recovery,
    member: &PodName,
) -> Result<[Step; 2], Objection> {
    let reader = recovery.reader(member, &data_place(situation, member)?)?;
    let [mut run, delete] = helper_steps(situation, member, &reader);
    run.undo = Undo::by(
        delete.effect.clone(),
        AppliedWhen::Idempotent,
        delete.ensures.clone(),
    );
    Ok([run, delete])
}

/// Adds the steps of the recovery from `newest` to a plan.
pub(super) fn recover(
    situation: &Situation<'_>,
    recovery: &dyn Recovery,
    positions: &[Position],
    newest: &Position,
    fenced_for_reading: &BTreeSet<PodName>,
    mut plan: Plan,
) -> Result<Plan, Objection> {
    let place = data_place(situation, &newest.member)?;
    // A start script may found a cluster on an empty volume, which only a rebuild prevents.
    let is_kept = |position: &&Position| {
        position.value() != Some(EMPTY) && newest.includes(recovery, position)
    };
    let kept = || {
        positions
            .iter()
            .filter(|position| position.member != newest.member)
            .filter(is_kept)
    };
    let bootstrap_as = |name: &PodName| {
        let survivor = |position: &Position| survivor(situation, position, [&newest.member, name]);
        let first = survivor(newest);
        let others = kept().map(survivor).collect::<Vec<_>>();
        let running: Vec<&Survivor> = others
            .iter()
            .filter(|survivor| survivor.is_running)
            .collect();
        let start = recovery.bootstrap(&first, &running, &place)?;
        Ok::<_, Objection>((first, start, others))
    };
    let (mut first, mut start, mut others) = bootstrap_as(&newest.member)?;
    let mut exchange = None;
    if needs_new_pod(&first, &start)
        && awaited(situation, &first.owner).any(|lower| !is_up(situation, &lower))
    {
        let set = situation.set_of(first.owner.as_str());
        let lowest = set.pod_name(set.first_ordinal);
        let reason = format!(
            "with OrderedReady, {} gets no pod before the lower ordinals are ready",
            first.owner
        );
        exchange = Some(VolumeExchange::new(
            situation,
            &lowest,
            &first.owner,
            reason,
        )?);
        (first, start, others) = bootstrap_as(&lowest)?;
    }

    let joining = plan_joins(situation, recovery, &first, others, &place);
    let starting = || {
        std::iter::once((&first, &start))
            .chain(joining.iter().map(|(survivor, start)| (survivor, start)))
    };
    let keeps_running = |name: &PodName| {
        starting()
            .any(|(survivor, start)| survivor.owner == *name && !needs_new_pod(survivor, start))
    };
    let members = || positions.iter().map(|position| &position.member);
    let stopped: Vec<&PodName> = members().filter(|name| !keeps_running(name)).collect();
    let absent: Vec<&PodName> = members()
        .filter(|name| starting().all(|(survivor, _)| survivor.server.name() != **name))
        .collect();

    // A helper pod finds volumes by the PVCs of their owner, which an exchange replaces.
    let exchanged = joining
        .iter()
        .filter(|(survivor, _)| survivor.is_exchanged());
    let mut begin: Vec<Step> = exchanged
        .flat_map(|(survivor, start)| prepare_steps(situation, survivor, start))
        .collect();
    begin.extend(prepare_steps(situation, &first, &start));
    begin.extend(start_steps(
        situation,
        &first,
        &start,
        exchange.as_ref(),
        true,
    ));

    let name = first.server.name();
    begin.push(wait(
        format!("wait for {name} to accept writes"),
        [
            Recovering::Serves.check(&name),
            Check::Member(name.clone(), MemberIs::Ready),
        ],
    ));
    for old in members()
        .filter(|member| **member != name && no_writes_routed(situation, member) != Verdict::Passes)
    {
        begin.extend(plan_failover_routing(situation, old, &first.server).steps);
    }
    if let Some(exchange) = &exchange
        && absent.contains(&&first.owner)
    {
        begin.extend([
            exchange.rebind(&first.owner, true),
            hold::release(&first.owner),
        ]);
    }

    let mut join = Vec::new();
    for (member, start) in &joining {
        let name = member.server.name();
        let can_start = !needs_new_pod(member, start)
            || awaited(situation, &name).all(|lower| !absent.contains(&&lower));
        if !member.is_exchanged() {
            join.extend(prepare_steps(situation, member, start));
        }

        join.extend(start_steps(
            situation,
            member,
            start,
            exchange.as_ref(),
            can_start,
        ));

        let rejoined =
            [MemberIs::Rejoined, MemberIs::Ready].map(|is| Check::Member(name.clone(), is));
        let in_sync = Step {
            timeout: Rebuild::TIMEOUT,
            ..wait(format!("wait for {name} to be in sync"), rejoined)
        };
        if can_start {
            join.push(in_sync);
        }
    }

    plan.notes.extend(start.note.as_ref().map(Text::from));
    plan.interim_notes.extend(exchange.iter().map(|exchange| {
        text!(
            "{name} gets the volumes of {}: {}",
            first.owner,
            exchange.reason
        )
    }));

    let left_out = |pod: &&PodName| DownMember {
        pod: (*pod).clone(),
        node: None,
        is_cordoned: false,
        is_fenced: true,
    };
    plan.left_down = absent
        .iter()
        .filter(|pod| !situation.bound_volumes(pod).is_empty())
        .map(left_out)
        .collect();

    // The reader is the rehearsal of the helper pod that changes the data: it starts in the same
    // way. If that fails, the members may still heal by themselves, so all fences are lifted.
    let mut reversible = stop(situation, &stopped, fenced_for_reading);
    if start.prepare.is_some() && newest.is_running() {
        reversible.extend(reader_steps(situation, recovery, &newest.member)?);
    }
    reversible.push(point_of_no_return(situation, &name, &stopped));

    Ok(plan.with_phases([
        Phase {
            on_failure: OnFailure::RollBack,
            ..Phase::of(reversible)
        },
        Phase::of(begin),
        Phase {
            on_failure: OnFailure::Conclude,
            ..Phase::of(join)
        },
    ]))
}

/// The survivors that can join with their data, in the order in which the controller starts them.
fn plan_joins(
    situation: &Situation<'_>,
    recovery: &dyn Recovery,
    first: &Survivor,
    mut others: Vec<Survivor>,
    place: &DataPlace<'_>,
) -> Vec<(Survivor, Start)> {
    others.sort_by_key(|survivor| {
        situation
            .rows()
            .position(|row| row.pod == survivor.server.name())
    });

    let mut joining: Vec<(Survivor, Start)> = Vec::new();
    for member in others {
        let Some(start) = recovery.join(&member, first, place) else {
            continue;
        };
        let starts = |name: PodName| {
            first.server.name() == name
                || joining
                    .iter()
                    .any(|(survivor, _)| survivor.server.name() == name)
        };
        // Nobody would send its commands to a member that starts only after a rebuild.
        if start.commands.is_empty()
            || !needs_new_pod(&member, &start)
            || awaited(situation, &member.server.name()).all(starts)
        {
            joining.push((member, start));
        }
    }
    joining
}

/// The data of a member, after the two members of `exchanged` have got each other's volumes.
fn survivor(situation: &Situation<'_>, data: &Position, exchanged: [&PodName; 2]) -> Survivor {
    let name = match exchanged {
        [own, other] | [other, own] if *own == data.member => other,
        _ => &data.member,
    };
    let is_running = data.is_running() && *name == data.member;
    let uid = match situation.pod(name) {
        Some(pod) if is_running => pod.meta.uid.clone(),
        Some(_) | None => Uid::default(),
    };
    let container = situation.container_of(name);
    let server = MemberServer {
        pod: ObjectRef {
            name: name.to_string(),
            uid,
        },
        container,
        host: None,
    };
    Survivor {
        owner: data.member.clone(),
        server,
        is_running,
    }
}

fn needs_new_pod(member: &Survivor, start: &Start) -> bool {
    !member.is_running || start.prepare.is_some()
}

/// The members that must be ready before the controller creates the pod of this one.
/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#deployment-and-scaling-guarantees>
fn awaited<'s>(
    situation: &Situation<'s>,
    member: &PodName,
) -> impl Iterator<Item = PodName> + use<'s> {
    let set = situation.set_of(member.as_str());
    let is_ordered = set.pod_management == PodManagement::OrderedReady;
    let own = set.ordinal_of(member.as_str());
    set.ordinals()
        .filter(move |ordinal| is_ordered && Some(*ordinal) < own)
        .map(|ordinal| set.pod_name(ordinal))
}

fn is_up(situation: &Situation<'_>, member: &PodName) -> bool {
    situation.topology.has_role(member)
        && situation
            .pod(member)
            .is_some_and(crate::model::Pod::is_ready)
}

/// Fences all these members first, so that none starts again while another one stops.
///
/// The fences of `taken_over` become those of this run, so that one undo lifts them all.
fn stop(
    situation: &Situation<'_>,
    members: &[&PodName],
    taken_over: &BTreeSet<PodName>,
) -> Vec<Step> {
    let needs_fence = |member: &&&PodName| {
        let is_own = !situation.is_fenced(member) || taken_over.contains(**member);
        is_own && !situation.bound_volumes(member).is_empty()
    };
    let fences = members
        .iter()
        .filter(needs_fence)
        .map(|member| fence_step(situation, member));
    let deletions = members.iter().filter_map(|member| {
        let mut step = delete_pod(situation, &scheduled_pod(situation, member)?);
        // A server that does not respond has nothing to finish, and often ignores the signal.
        if let Effect::DeletePod { grace_seconds, .. } = &mut step.effect
            && !situation.topology.has_role(member)
        {
            *grace_seconds = 1;
        }
        Some(step)
    });
    fences.chain(deletions).collect()
}

fn scheduled_pod(situation: &Situation<'_>, member: &PodName) -> Option<ObjectRef> {
    situation
        .pod(member)
        .filter(|pod| pod.node.is_some())
        .map(|pod| ObjectRef::of(&pod.meta))
}

/// No engine can take back the start of a new cluster, nor tell whether a command for that has been
/// applied in part.
fn point_of_no_return(situation: &Situation<'_>, first: &PodName, stopped: &[&PodName]) -> Step {
    let is_reachable = |member: &&&PodName| {
        situation
            .node_of(member)
            .and_then(|name| situation.node(name))
            .is_some_and(crate::model::Node::is_ready)
    };
    let fenced = stopped
        .iter()
        .filter(|member| !situation.bound_volumes(member).is_empty())
        .map(|member| {
            Check::Member(
                (*member).clone(),
                MemberIs::Fenced(situation.bound_volumes(member)),
            )
        });
    let gone = stopped
        .iter()
        .filter(is_reachable)
        .filter_map(|member| scheduled_pod(situation, member));
    let requires = fenced.chain(gone.map(|pod| Check::Pod(pod, PodIs::Deleted)));
    let effect = Effect::Wait {
        description: "keep the cluster as it is".to_owned(),
    };
    let by = Box::new(Reversal {
        effect,
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    });

    Step {
        requires: requires
            .chain([Recovering::NobodyServes.check(first)])
            .collect(),
        undo: Undo::PointOfNoReturn {
            by,
            why: "the fenced members would be a second cluster".into(),
        },
        ..wait(
            "make sure that no other member can accept writes".to_owned(),
            [],
        )
    }
}

fn prepare_steps(situation: &Situation<'_>, member: &Survivor, start: &Start) -> Vec<Step> {
    start
        .prepare
        .iter()
        .flat_map(|work| helper_steps(situation, &member.owner, work))
        .collect()
}

/// Gives the prepared volumes of a survivor to its server, and sends its commands.
fn start_steps(
    situation: &Situation<'_>,
    member: &Survivor,
    start: &Start,
    exchange: Option<&VolumeExchange<'_>>,
    can_start: bool,
) -> Vec<Step> {
    let name = member.server.name();
    let mut steps = Vec::new();
    let mut starts = Vec::new();
    if can_start {
        starts.push(Recovering::HasRole.check(&name));
    }
    if let Some(exchange) = exchange
        && member.is_exchanged()
    {
        // The new pod needs the name of the old one. Force-deleting the old pod is safe: its node
        // has stopped it, or was declared to be off.
        let old_pod = scheduled_pod(situation, &name);
        steps.extend(old_pod.iter().map(|pod| Step {
            effect: Effect::DeletePod {
                pod: pod.clone(),
                grace_seconds: 0,
            },
            ensures: vec![Check::Pod(pod.clone(), PodIs::Deleted)],
            applied_when: AppliedWhen::Observed(Check::Pod(pod.clone(), PodIs::Deleted)),
            when: crate::plan::When::UnlessApplied,
            ..delete_pod(situation, pod)
        }));
        steps.push(exchange.rebind(&name, false));
        if starts.is_empty() {
            steps.push(hold::release(&name));
        } else {
            steps.push(hold::start(&name, starts));
        }
    } else if needs_new_pod(member, start) {
        let unfence = set_fence(&name, &situation.bound_volumes(&name), false);
        steps.push(Step {
            ensures: starts,
            timeout: Rebuild::TIMEOUT,
            ..unfence
        });
    }

    let undo = Undo::not_needed("the new cluster stays");
    steps.extend(
        start
            .commands
            .iter()
            .map(|effect| Step::idempotent(effect.clone(), undo.clone(), START_TIMEOUT)),
    );
    steps
}

fn helper_steps(situation: &Situation<'_>, member: &PodName, work: &HelperTask) -> [Step; 2] {
    let [mut run, delete] = helper::steps(
        member,
        &situation.container_of(member),
        HelperVolumes::Fenced(situation.bound_volumes(member)),
        situation
            .pinned_node_of(member)
            .filter(|_| !situation.is_on_network(member)),
        work,
    );
    run.requires
        .extend(scheduled_pod(situation, member).map(|pod| Check::Pod(pod, PodIs::Deleted)));
    [run, delete]
}

fn wait(description: String, until: impl IntoIterator<Item = Check>) -> Step {
    let undo = Undo::not_needed("it changes nothing");
    Step {
        ensures: until.into_iter().collect(),
        ..Step::idempotent(Effect::Wait { description }, undo, START_TIMEOUT)
    }
}

fn data_place<'s>(situation: &Situation<'s>, member: &PodName) -> Result<DataPlace<'s>, Objection> {
    let set = situation.set_of(member.as_str());
    let name = situation.container_of(member);
    let container = set
        .template
        .containers
        .iter()
        .find(|container| container.name == name);
    let container = container
        .ok_or_else(|| Rule::Settings.permanent(format!("the template has no container {name}")))?;
    let is_claimed = |volume: &String| {
        set.claim_templates
            .iter()
            .any(|template| template.name == *volume)
    };
    let mounts = container
        .mounts
        .iter()
        .filter(|(volume, _)| is_claimed(volume))
        .map(|(_, path)| path.as_str());
    Ok(DataPlace {
        container,
        mounts: mounts.collect(),
    })
}
