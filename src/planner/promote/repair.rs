//! The plan that repairs replication: one member is the primary, the others replicate from it, and
//! clients reach it.
//!
//! It is planned from the current state, so it also repairs manual changes. The journal of an
//! abandoned run adds its leftovers.

use jiff::Timestamp;

use super::clients::repair_routing;
use super::phases::{Promoted, keeping_source};
use super::{
    Promote, check_roles_known, common_objections, failover, member_server, two_primaries,
    unexpected_primary,
};
use crate::engine::{FailedPrimary, MemberServer, Promotion, RepairRequest};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, OnFailure, Phase, Plan, RolesHave, Run, RunId, SetHas, Step,
    Timeout, Undo, UndoRules, When,
};
use crate::planner::{Refusal, Situation};

/// Plans a repair with `to` as the primary. It is promoted if no member is the primary. `abandoned`
/// is a promotion that may have left temporary settings. `None` if only another member is the
/// primary, or if nothing needs a repair.
///
/// # Errors
/// If any check refuses it.
pub fn repair(
    situation: &Situation<'_>,
    to: &PodName,
    request: &Promote,
    abandoned: Option<&Run>,
    id: RunId,
    now: Timestamp,
) -> Result<Option<Plan>, Refusal> {
    let primary = member_server(situation, to)
        .ok()
        .filter(|_| !super::transfer::applies(situation));
    let Some(primary) = primary else {
        return Ok(None);
    };
    let has_rivals = !situation.is_sharded() && !two_primaries::rivals(situation, to).is_empty();
    if situation.is_primary(to) && situation.topology.has_manual_roles() && has_rivals {
        return two_primaries::keep(situation, &primary, request, id, now).map(Some);
    }
    let fenced = failover::fenced_members(situation).filter(|_| situation.is_primary(to));
    let (startable, waiting): (Vec<_>, Vec<_>) =
        fenced.partition(|one| failover::can_start(situation, one).is_ok());
    let fenced = startable.first().cloned();
    let promotion = engine_steps(
        situation,
        &primary,
        (fenced.as_ref(), &blocked_members(situation, to)),
        abandoned.is_some(),
    );
    let Some(promotion) = promotion.or_else(|| common_steps(situation, &primary, abandoned)) else {
        return nothing_to_repair(situation, &waiting);
    };
    let clients = repair_routing(situation, &primary, abandoned.map(|run| &run.plan));
    let is_promotion = !promotion.promote.is_empty();
    let rejoin = fenced.iter().map(|fenced| {
        failover::rejoin(
            situation,
            fenced,
            promotion.rejoin.clone(),
            promotion.demote_on_return.clone(),
        )
    });
    let promoted = Promoted::new(
        to,
        fenced.iter().map(|fenced| &fenced.pod),
        &promotion.promote,
    );
    let guarded = |steps: Vec<Step>| {
        steps
            .into_iter()
            .map(|step| guard(step, to))
            .collect::<Vec<_>>()
    };
    let phases = [
        promotion_phase(situation, to, promotion.promote),
        promoted.redirecting(guarded(clients.steps)),
        promoted.phase(guarded(promotion.after)),
        Phase {
            on_failure: OnFailure::Conclude,
            ..promoted.phase(guarded(rejoin.flatten().collect()))
        },
    ];
    if phases.iter().all(|phase| phase.steps.is_empty()) && promotion.objections.is_empty() {
        return nothing_to_repair(situation, &waiting);
    }
    let mut objections = [
        common_objections(situation),
        promotion.objections,
        clients.objections,
    ]
    .concat();
    if is_promotion {
        objections.extend(super::role_reset::check_fixed_roles(situation));
        objections.extend(super::role_reset::check_persistent(situation, to));
        objections.extend(super::role_reset::check_roles_last(
            situation,
            situation.database.rows.iter().map(|row| &row.pod),
        ));
    }
    if let Some((run, fenced)) = request.last_fencing.as_ref().zip(fenced.as_ref()) {
        objections.extend(check_promoted(situation, run, to, fenced));
        objections.extend(check_comparable(situation, run, fenced));
        objections.extend(check_same_volumes(situation, run, to, fenced));
    }
    objections.extend(
        request
            .expected
            .as_ref()
            .filter(|pod| !situation.is_primary(pod))
            .map(|expected| {
                if situation.is_primary(to) {
                    return unexpected_primary(to, expected);
                }
                let rule = format!("the expected primary is {expected} (--expected-primary)");
                Rule::ExpectedPrimary
                    .permanent("no member is the primary")
                    .limit(rule)
            }),
    );
    let accepted = request
        .overrides
        .accept(objections)
        .map_err(|objections| Refusal {
            operation: format!("{}, repair with {to} as the primary", situation.display()),
            objections,
        })?;
    let summary = summary(situation, to, fenced.as_ref());
    let goal = Goal::Promote {
        from: None,
        to: to.clone(),
        failover: false,
    };
    let confirmations = fenced
        .iter()
        .map(failover::data_loss_confirmation)
        .collect();
    let absent = startable
        .iter()
        .skip(1)
        .chain(&waiting)
        .map(|one| failover::absent(situation, one))
        .collect();
    let plan = Plan {
        summary,
        notes: promotion.notes,
        interim_notes: promotion.interim_notes,
        confirmations,
        absent,
        ..situation.plan(id, now, goal, accepted)
    };
    Ok(Some(
        keeping_source(plan.with_phases(phases)).with_step_timeout(request.step_timeout),
    ))
}

/// The user who asks for a repair while a member is `waiting` wants it to rejoin.
fn nothing_to_repair(
    situation: &Situation<'_>,
    waiting: &[FailedPrimary],
) -> Result<Option<Plan>, Refusal> {
    let Some((pod, why)) = waiting
        .iter()
        .find_map(|one| Some((&one.pod, failover::can_start(situation, one).err()?)))
    else {
        return Ok(None);
    };
    let rebuild = kubectl("stateful rebuild {} -n {}", &[pod, situation.namespace()]);
    let objection = Rule::Node
        .transient(why)
        .limit(format!("{pod} must be able to start"));
    Err(Refusal {
        operation: format!("{}, rejoin of {pod}", situation.display()),
        objections: vec![objection.hint(text!(
            "wait for that, or give {pod} a new volume: {}",
            rebuild
        ))],
    })
}

fn summary(situation: &Situation<'_>, to: &PodName, fenced: Option<&FailedPrimary>) -> String {
    if let Some(FailedPrimary { pod, .. }) = fenced {
        format!(
            "{to} stays the primary, and the fenced {pod} rejoins as a replica: its unreplicated \
             data is lost"
        )
    } else if situation.is_primary(to) {
        format!("{to} stays the primary; writes do not pause")
    } else {
        format!("no data loss: no member is the primary, and {to} has the data of all members")
    }
}

/// A member without a pod may have more data than the one that is promoted.
fn promotion_phase(situation: &Situation<'_>, to: &PodName, mut steps: Vec<Step>) -> Phase {
    for step in &mut steps {
        step.requires.push(Check::Set(SetHas::Pods(
            other_members(situation, to).cloned().collect(),
        )));
    }
    let undo = UndoRules {
        defers: Some(to.clone()),
        ..UndoRules::default()
    };
    Phase {
        undo,
        ..Phase::of(steps).holding([Check::Roles(RolesHave::NoPrimaryExcept {
            pods: vec![to.clone()],
            unless_managed: true,
        })])
    }
}

/// A repair runs only while its primary has that role, and is not reverted.
pub(super) fn guard(mut step: Step, primary: &PodName) -> Step {
    step.requires
        .push(Check::Roles(RolesHave::Primary(primary.clone())));
    if !step.undo.is_final() {
        step.undo = Undo::NotNeeded {
            why: "a repair is never reverted".to_owned(),
        };
    }
    step
}

fn other_members<'s>(
    situation: &'s Situation<'_>,
    primary: &PodName,
) -> impl Iterator<Item = &'s PodName> {
    situation
        .database
        .rows
        .iter()
        .filter(move |row| row.wanted && row.pod != *primary)
        .map(|row| &row.pod)
}

/// The members that cannot respond before a fenced one has rejoined under `primary`: all fenced
/// ones, and those whose pods are not created (`OrderedReady`).
pub(super) fn blocked_members(situation: &Situation<'_>, primary: &PodName) -> Vec<PodName> {
    let fenced: Vec<PodName> = failover::fenced_members(situation)
        .map(|member| member.pod)
        .collect();
    if fenced.is_empty() || !situation.is_primary(primary) {
        return Vec::new();
    }
    let members = situation.database.rows.iter().map(|row| &row.pod);
    members
        .filter(|pod| fenced.contains(pod) || situation.pod(pod).is_none())
        .cloned()
        .collect()
}

/// Refuses if one of the blocked members was promoted by the run that has fenced another one: its
/// data is still that of a primary.
fn check_promoted(
    situation: &Situation<'_>,
    fencing: &Run,
    primary: &PodName,
    fenced: &FailedPrimary,
) -> Option<Objection> {
    let to = fencing.plan.goal.new_primary()?;
    let is_blocked = !situation.is_fenced(to) && blocked_members(situation, primary).contains(to);
    (is_blocked && fencing.has_started_point_of_no_return()).then(|| {
        let measured = format!(
            "{to} was promoted by run {}, and has no running pod",
            fencing.plan.id
        );
        let limit = format!(
            "{to} could start as a second primary once {} has rejoined",
            fenced.pod
        );
        Rule::RoleUnconfirmed
            .unknown(measured)
            .limit(limit)
            .hint(format!(
                "first save the data of {to}, and delete its PVCs so that it is re-cloned"
            ))
    })
}

/// Refuses the rejoin of volumes whose transactions cannot be compared with those of the primary
/// any more.
fn check_comparable(
    situation: &Situation<'_>,
    fencing: &Run,
    fenced: &FailedPrimary,
) -> Option<Objection> {
    (matches!(fencing.plan.goal, Goal::Exchange { .. }) && !super::exchange::can_rejoin(situation))
        .then(|| {
            let rebuild = kubectl(
                "stateful rebuild {} -n {}",
                &[&fenced.pod, situation.namespace()],
            );
            let measured = format!(
                "{} has the volumes of the old primary, whose binary log has ended",
                fenced.pod
            );
            Rule::History.permanent(measured).hint(text!(
                "give it a new volume, and keep the old one: {}",
                rebuild
            ))
        })
}

/// Refuses if the primary has got new volumes since the run that has fenced a member. Redis has no
/// identifier that tells an empty master from one with the data, and a resync replaces everything.
fn check_same_volumes(
    situation: &Situation<'_>,
    fencing: &Run,
    to: &PodName,
    fenced: &FailedPrimary,
) -> Option<Objection> {
    (!situation.has_planned_claims(&fencing.plan, situation.pod(to)?)).then(|| {
        let measured = format!(
            "{to} has new PVCs since run {}, and may have started empty",
            fencing.plan.id
        );
        let rule = format!(
            "the fenced {} may have the only copy of the data",
            fenced.pod
        );
        Rule::EmptyPrimary
            .unknown(measured)
            .limit(rule)
            .hint(format!(
                "first check that {to} has the data, or save the data of {}",
                fenced.pod
            ))
    })
}

/// Lets the engine attach all members but the `blocked` ones, and plan the rejoin of `fenced`.
pub(super) fn engine_steps(
    situation: &Situation<'_>,
    primary: &MemberServer,
    (fenced, blocked): (Option<&FailedPrimary>, &[PodName]),
    has_leftovers: bool,
) -> Option<Promotion> {
    let to = primary.name();
    let has_other_primary = situation
        .topology
        .primaries()
        .any(|member| member.pod != to && !blocked.contains(&member.pod));
    if has_other_primary
        || !situation.topology.has_manual_roles()
        || !check_roles_known(situation, blocked).is_empty()
    {
        return None;
    }
    let replicas = other_members(situation, &to).filter(|pod| !blocked.contains(pod));
    let request = RepairRequest {
        workload: situation.workload,
        primary: primary.host.as_ref().map(|_| primary.clone())?,
        fenced,
        replicas: replicas
            .map(|pod| member_server(situation, pod).ok())
            .collect::<Option<_>>()?,
        has_leftovers,
    };
    situation
        .with_answers(|answers| (situation.engine.promoter.as_ref()?.repair)(answers, &request))
}

/// Plans a repair without steps of the engine. Either the roles do not allow one, or a failover
/// manager attaches the replicas itself: then only the preparations of the abandoned run are
/// reverted, such as a priority.
fn common_steps(
    situation: &Situation<'_>,
    primary: &MemberServer,
    abandoned: Option<&Run>,
) -> Option<Promotion> {
    let to = &primary.name();
    if !situation.is_primary(to) {
        return None;
    }
    let mut objections = check_roles_known(situation, &blocked_members(situation, to));
    let others = situation
        .topology
        .primaries()
        .filter(|member| member.pod != *to && !situation.is_sharded());
    objections.extend(others.map(|other| {
        let measured = format!("{to} and {} both accept writes", other.pod);
        Rule::TwoPrimaries
            .permanent(measured)
            .limit("each may have data that the other lacks")
            .hint("stop the writes to one of them, save its data, and re-clone it")
    }));
    let Some(run) = abandoned else {
        let after = situation.manager_cleanup(false);
        return (!objections.is_empty() || !after.is_empty()).then(|| Promotion {
            objections,
            after,
            ..Promotion::default()
        });
    };
    let end = run
        .plan
        .point_of_no_return()
        .or(run.plan.downtime().map(|steps| *steps.start()))
        .unwrap_or_default();
    let is_preparation = |step: &&Step| {
        matches!(step.effect, Effect::Command { .. })
            && run.plan.steps().take(end).any(|early| early == *step)
    };
    // With this step there is always a run, whose journal records that the leftovers are gone.
    let confirm = Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Wait {
            description: "wait for all members to be ready".to_owned(),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![Check::Set(SetHas::ReadyPods(situation.workload.replicas))],
        undo: Undo::NotNeeded {
            why: "waiting changes nothing".to_owned(),
        },
        timeout: Timeout::seconds(60),
    };
    // The journal may be forged, so only harmless operations are taken from it, without their
    // texts, checks and undo.
    let cleanup = |reversal: Step| {
        let Effect::Command {
            pod,
            container,
            operation,
            description: _,
        } = reversal.effect
        else {
            return None;
        };
        let description = format!(
            "revert a preparation of the abandoned run on {}: {operation}",
            pod.name
        );
        let undo = Undo::NotNeeded {
            why: "it was only needed for the abandoned run".to_owned(),
        };
        crate::engines::is_cleanup(&operation).then(|| Step {
            effect: Effect::Command {
                pod,
                container,
                description,
                operation,
            },
            requires: situation
                .engine
                .promoter
                .iter()
                .flat_map(|promoter| (promoter.manager.stays_primary)(primary))
                .collect(),
            ensures: Vec::new(),
            undo,
            ..confirm.clone()
        })
    };
    let reversals = run
        .changes()
        .filter(is_preparation)
        .filter_map(Step::reversed);
    let after = reversals
        .filter_map(cleanup)
        .chain([confirm.clone()])
        .collect();
    Some(Promotion {
        objections,
        after,
        ..Promotion::default()
    })
}
