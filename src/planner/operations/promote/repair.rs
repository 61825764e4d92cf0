//! The plan that repairs replication: one member is the primary, the others replicate from it, and
//! clients reach it.
//!
//! It is planned from the current state, so it also repairs manual changes. The journal of an
//! abandoned run adds its leftovers.

use std::cmp::Reverse;

use itertools::Itertools;

use super::checks::check_roles_known;
use super::phases::{Promoted, rely_on_source, rolling_back};
use super::{Planning, Promote, fence, loss, volumes};
use crate::engine_api::{FailedPrimary, MemberServer, Promotion, RepairDetails, RepairRequest};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{kubectl, text};
use crate::plan::{
    Check, Effect, Goal, OnFailure, Phase, Plan, RolesHave, Run, SetHas, Step, Summary, Timeout,
    Undo, UndoRules, ask_for_cluster_role,
};
use crate::planner::parts::clients::{ClientRouting, repair_routing};
use crate::planner::parts::draft::Draft;
use crate::planner::parts::fence::move_to_volumes;
use crate::planner::parts::members::member_server;
use crate::planner::parts::{access, configuration, role_reset};
use crate::planner::{Refusal, Situation};

/// Timeout of each step that cleans up after an abandoned run.
const CLEANUP_TIMEOUT: Timeout = Timeout::seconds(60);

/// See [`Method::Repair`](super::Method::Repair).
pub struct Repair {
    /// The member that is or becomes the primary.
    pub(super) primary: MemberServer,
    /// The fenced member that rejoins in this run.
    rejoining: Option<FailedPrimary>,
    /// The other fenced members.
    still_fenced: Vec<FailedPrimary>,
    promotion: Promotion<RepairDetails>,
    clients: ClientRouting,
    /// The steps that configure the replicas like the primary.
    alignment: Vec<Step>,
}

impl Repair {
    /// Finds the repair with the `requested` member as the primary or, if there is no primary, with
    /// the first member that loses no data. `None` if only another member is the primary, or if
    /// nothing needs a repair.
    ///
    /// # Errors
    /// If only the rejoin of a member is missing, and that member cannot start.
    pub(super) fn if_needed(
        situation: &Situation<'_>,
        requested: Option<&PodName>,
        request: &Promote,
    ) -> Result<Option<Self>, Refusal> {
        let members = situation
            .statefulsets()
            .flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
        let is_choice = |member: &PodName| match requested {
            Some(to) => member == to,
            None => !situation.is_primary(member),
        };

        let mut ranked = Vec::new();
        for member in members.filter(is_choice) {
            let Some(repair) = Self::with_primary(situation, &member, request)? else {
                return Ok(None);
            };
            let objections = repair.objections(situation, request);
            if objections.is_empty() {
                return Ok(Some(repair));
            }

            let loses_role = objections.iter().any(is_about_template);
            let loses_data = objections
                .iter()
                .any(|objection| objection.rule == Rule::Diverged);
            let is_refused = !request.overrides.remaining(objections).is_empty();
            // Histories that cannot be compared leave the amount of data.
            let keys = situation.topology.member(&member).and_then(|one| one.keys);
            ranked.push((
                ([is_refused, loses_role, loses_data], Reverse(keys)),
                repair,
            ));
        }
        let best = ranked.into_iter().min_by_key(|(rank, _)| *rank);
        Ok(best.map(|(_, repair)| repair))
    }

    /// Finds the repair in which a fenced member returns as a replica of the primary.
    ///
    /// # Errors
    /// If the member is not fenced or cannot start, or unless there is exactly one primary.
    pub(super) fn for_rejoin(
        situation: &Situation<'_>,
        member: &PodName,
        request: &Promote,
    ) -> Result<Self, Refusal> {
        let refused = |objection| {
            Refusal::new(
                format!("{}, rebuild {member} in place", situation.display()),
                vec![objection],
            )
        };
        let Ok(primary) = situation.topology.primaries().exactly_one() else {
            let status = situation.command("status", "");
            return Err(refused(
                Rule::Fence
                    .permanent("no member is known to be the only primary")
                    .fix(text!("{} shows what to do", status)),
            ));
        };
        let repair = Self::with_primary(situation, &primary.pod, request)?;
        repair.filter(|one| one.rejoining.is_some()).ok_or_else(|| {
            let rebuild = kubectl(
                "stateful rebuild {} -n {}",
                &[member, situation.namespace()],
            );
            refused(
                Rule::Fence
                    .permanent(format!("{member} is no fenced member that can start"))
                    .fix(text!("give it a new volume: {}", rebuild)),
            )
        })
    }

    fn with_primary(
        situation: &Situation<'_>,
        to: &PodName,
        request: &Promote,
    ) -> Result<Option<Self>, Refusal> {
        let Ok(primary) = member_server(situation, to) else {
            return Ok(None);
        };
        let is_primary = situation.is_primary(to);
        let abandoned = request.abandoned.as_ref();

        // One fenced member rejoins in each run, and only under a member that is the primary
        // already.
        let mut rejoining = None;
        let mut still_fenced = Vec::new();
        if is_primary {
            for fenced in fence::fenced_members(situation) {
                let is_wanted = (request.rejoining.iter()).all(|one| *one == fenced.pod);
                if is_wanted && rejoining.is_none() && fence::can_start(situation, &fenced).is_ok()
                {
                    rejoining = Some(fenced);
                } else {
                    still_fenced.push(fenced);
                }
            }
        }

        let blocked = blocked_members(situation, to);
        let promotion = engine_steps(
            situation,
            &primary,
            rejoining.as_ref(),
            &blocked,
            abandoned.is_some(),
        )
        .or_else(|| steps_without_engine(situation, &primary, abandoned));
        let tests_write = is_primary && request.verify_write;
        let clients = if promotion.is_some() || tests_write {
            repair_routing(situation, &primary, abandoned.map(|run| &run.plan))
        } else {
            ClientRouting::default()
        };
        let mut repair = Self {
            primary,
            rejoining,
            still_fenced,
            promotion: promotion.unwrap_or_default(),
            clients,
            alignment: Vec::new(),
        };
        if repair.is_needed() {
            return Ok(Some(repair));
        }

        // The user who asks for a repair while a member is fenced wants that member to rejoin.
        for fenced in &repair.still_fenced {
            if let Err(why) = fence::can_start(situation, fenced) {
                return Err(cannot_rejoin(situation, &fenced.pod, why));
            }
        }
        // The test of a write is then the only step.
        if tests_write {
            return Ok(Some(repair));
        }

        // This is never part of another repair: after a failover, the old primary may be the
        // member with the right configuration.
        repair.alignment = configuration::align_replicas(situation, to);
        if !repair.alignment.is_empty() {
            return Ok(Some(repair));
        }
        Ok(None)
    }

    fn is_needed(&self) -> bool {
        let promotion = &self.promotion;
        !promotion.objections.is_empty()
            || !promotion.promote.is_empty()
            || !promotion.after.is_empty()
            || promotion.details.rejoin.is_some()
            || !self.clients.steps.is_empty()
    }

    pub(super) fn objections(
        &self,
        situation: &Situation<'_>,
        request: &Promote,
    ) -> Vec<Objection> {
        let to = &self.primary.name();
        let mut found = self.promotion.objections.clone();
        found.extend(self.clients.objections.clone());

        if !self.promotion.promote.is_empty() {
            let members = situation.rows().map(|row| &row.pod);
            found.extend(role_reset::check_fixed_roles(situation));
            found.extend(role_reset::check_persistent(situation, to));
            found.extend(role_reset::check_roles_last(situation, members));

            // No new pod reverts the choice of its own template, or that of a failover manager.
            let by_template = role_reset::template_primary(situation);
            if by_template.as_ref() == Some(to) || situation.topology.has_failover_manager() {
                found.retain(|objection| !is_about_template(objection));
            } else if let Some(primary) = by_template {
                for objection in &mut found {
                    if is_about_template(objection) && objection.is_final() {
                        objection.fix =
                            Some(text!("use --to {primary}, which starts as the primary"));
                    }
                }
            }
        }

        if let Some(fenced) = &self.rejoining
            && let Some(run) = request.last_fencing.get(&fenced.pod)
        {
            found.extend(check_promoted(situation, run, to, fenced));
            found.extend(check_comparable(situation, run, fenced));
            found.extend(check_same_volumes(situation, run, to, fenced));
        }
        found
    }

    pub(super) fn plan(&self, planning: &Planning<'_>) -> Plan {
        let situation = planning.situation;
        let Self {
            primary,
            rejoining,
            still_fenced,
            promotion,
            clients,
            alignment,
        } = self;
        let to = &primary.name();
        let mut plan = Plan {
            summary: summary(situation, to, rejoining.as_ref()),
            notes: promotion.notes.clone(),
            interim_notes: promotion.interim_notes.clone(),
            left_down: still_fenced
                .iter()
                .map(|fenced| fence::left_down(situation, fenced))
                .collect(),
            ..planning.empty_plan(Goal::Promote {
                from: None,
                to: to.clone(),
                failover: false,
            })
        };

        // Promote the member, unless it is the primary already.
        let mut phases = vec![promotion_phase(situation, to, promotion.promote.clone())];
        let promoted = Promoted::new(
            to,
            rejoining.iter().map(|fenced| &fenced.pod),
            &promotion.promote,
        );

        // Redirect the clients, and attach the members that run.
        phases.push(promoted.redirecting(guarded(clients.steps.clone(), to)));
        phases.push(promoted.phase(guarded(promotion.after.clone(), to)));

        // Let a fenced member rejoin, which discards its unreplicated data.
        if let Some(fenced) = rejoining {
            plan.confirmations.push(loss::confirmation(fenced));
            let mut steps = Vec::new();
            // A rebuild that was interrupted may have left both fences.
            if situation.has_fenced_pod(&fenced.pod) && !fenced.volumes.is_empty() {
                steps.extend(move_to_volumes(situation, &fenced.pod));
            }
            steps.extend(fence::rejoin(
                situation,
                fenced,
                promotion.details.rejoin.as_ref(),
            ));
            phases.push(Phase {
                on_failure: OnFailure::Conclude,
                ..promoted.phase(guarded(steps, to))
            });
        }

        phases.push(rolling_back().with(alignment.clone()));

        // Test a write last: a commit may wait for the member that rejoins. A run that only tests
        // must not stay unfinished, because that would block the next command.
        let test = guarded(clients.write_test(planning, primary), to);
        if self.is_needed() {
            phases.push(promoted.phase(test));
        } else {
            phases.push(rolling_back().with(test));
        }
        let mut draft = Draft::new(plan);
        rely_on_source(&mut draft, to, promotion.keeps_data.as_ref());
        draft.extend(phases);
        draft.finish()
    }
}

/// Whether an objection is that a new pod would lose the role of its member.
fn is_about_template(objection: &Objection) -> bool {
    matches!(objection.rule, Rule::RoleKept | Rule::RoleUndeclared)
}

fn cannot_rejoin(situation: &Situation<'_>, pod: &PodName, why: String) -> Refusal {
    let rebuild = kubectl("stateful rebuild {} -n {}", &[pod, situation.namespace()]);
    let fix = if access::check_rebinding(situation).is_some() {
        text!(
            "wait for that; to give {pod} a new volume, {}",
            ask_for_cluster_role()
        )
    } else {
        text!("wait for that, or give {pod} a new volume: {}", rebuild)
    };
    let objection = fence::check_liftable(situation, pod).unwrap_or_else(|| {
        Rule::Node
            .transient(why)
            .requirement(format!("{pod} must be able to start"))
            .fix(fix)
    });
    Refusal::new(
        format!("{}, rejoin of {pod}", situation.display()),
        vec![objection],
    )
}

fn summary(situation: &Situation<'_>, to: &PodName, fenced: Option<&FailedPrimary>) -> Summary {
    if let Some(FailedPrimary { pod, .. }) = fenced {
        Summary::of_data(format!(
            "{to} stays the primary, and the fenced {pod} rejoins as a replica: its unreplicated \
             data is lost"
        ))
    } else if situation.is_primary(to) {
        Summary::of_clients(format!("{to} stays the primary; writes do not pause"))
    } else {
        Summary::promising(format!(
            "no data loss: no member is the primary, and {to} has the data of all members"
        ))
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
        ..Phase::of(steps).relying_on([Check::Roles(RolesHave::NoPrimaryExcept {
            pods: vec![to.clone()],
            unless_managed: true,
        })])
    }
}

/// The steps of a repair run only while its primary has that role, and are not reverted.
pub(super) fn guarded(steps: impl IntoIterator<Item = Step>, primary: &PodName) -> Vec<Step> {
    let mut steps = Vec::from_iter(steps);
    for step in &mut steps {
        step.requires
            .push(Check::Roles(RolesHave::Primary(primary.clone())));
        if !step.undo.is_final() {
            step.undo = Undo::not_needed("a repair is never reverted");
        }
    }
    steps
}

fn other_members<'s>(
    situation: &'s Situation<'_>,
    primary: &PodName,
) -> impl Iterator<Item = &'s PodName> {
    situation
        .rows()
        .filter(move |row| row.wanted && row.pod != *primary)
        .map(|row| &row.pod)
}

/// The members that cannot respond before a fenced one has rejoined under `primary`: all fenced
/// ones, and those whose pods are not created (`OrderedReady`).
pub(super) fn blocked_members(situation: &Situation<'_>, primary: &PodName) -> Vec<PodName> {
    let fenced: Vec<PodName> = fence::fenced_members(situation)
        .map(|member| member.pod)
        .collect();
    if fenced.is_empty() || !situation.is_primary(primary) {
        return Vec::new();
    }
    let members = situation.rows().map(|row| &row.pod);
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
    let to = fencing.plan.new_primary()?;
    let is_blocked = !situation.is_fenced(to) && blocked_members(situation, primary).contains(to);
    if !is_blocked || !fencing.has_started_point_of_no_return() {
        return None;
    }
    Some(
        Rule::RoleUnconfirmed
            .unknown(format!(
                "{to} was promoted by run {}, and has no running pod",
                fencing.plan.id
            ))
            .requirement(format!(
                "{to} could start as a second primary once {} has rejoined",
                fenced.pod
            ))
            .fix(format!(
                "first save the data of {to}, and delete its PVCs so that it is re-cloned"
            )),
    )
}

/// Refuses the rejoin of volumes whose transactions cannot be compared with those of the primary
/// any more.
fn check_comparable(
    situation: &Situation<'_>,
    fencing: &Run,
    fenced: &FailedPrimary,
) -> Option<Objection> {
    if !matches!(fencing.plan.goal, Goal::Exchange { .. }) || volumes::can_rejoin(situation) {
        return None;
    }
    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[&fenced.pod, situation.namespace()],
    );
    Some(
        Rule::History
            .permanent(format!(
                "{} has the volumes of the old primary, whose binary log has ended",
                fenced.pod
            ))
            .fix(text!(
                "give it a new volume, and keep the old one: {}",
                rebuild
            )),
    )
}

/// Refuses if the primary has got new volumes since the run that has fenced a member. Redis has no
/// identifier that tells an empty master from one with the data, and a resync replaces everything.
fn check_same_volumes(
    situation: &Situation<'_>,
    fencing: &Run,
    to: &PodName,
    fenced: &FailedPrimary,
) -> Option<Objection> {
    if situation.has_planned_claims(&fencing.plan, situation.pod(to)?) {
        return None;
    }
    Some(
        Rule::EmptyPrimary
            .unknown(format!(
                "{to} has new PVCs since run {}, and may have started empty",
                fencing.plan.id
            ))
            .requirement(format!(
                "the fenced {} may have the only copy of the data",
                fenced.pod
            ))
            .fix(format!(
                "first check that {to} has the data, or save the data of {}",
                fenced.pod
            )),
    )
}

/// Lets the engine attach all members but the `blocked` ones, and plan the rejoin of `fenced`.
/// `None` if the roles do not allow that.
pub(super) fn engine_steps(
    situation: &Situation<'_>,
    primary: &MemberServer,
    fenced: Option<&FailedPrimary>,
    blocked: &[PodName],
    has_leftovers: bool,
) -> Option<Promotion<RepairDetails>> {
    let promoter = situation.engine.promoter.as_ref()?;
    let to = primary.name();
    let has_other_primary = situation
        .topology
        .primaries()
        .any(|member| member.pod != to && !blocked.contains(&member.pod));
    let may_set_roles = situation.topology.has_manual_roles()
        || (!situation.is_primary(&to) && situation.with_answers(promoter.manager.accepts_repair));
    if has_other_primary
        || !may_set_roles
        || !check_roles_known(situation, blocked).is_empty()
        || primary.host.is_none()
    {
        return None;
    }

    let mut replicas = Vec::new();
    for pod in other_members(situation, &to) {
        if !blocked.contains(pod) {
            replicas.push(member_server(situation, pod).ok()?);
        }
    }
    let request = RepairRequest {
        workload: situation.workload,
        primary: primary.clone(),
        replicas,
        fenced,
        has_leftovers,
    };
    situation.with_answers(|answers| (promoter.repair)(answers, &request))
}

/// Plans a repair for which the engine has no steps. Either the roles do not allow one, or a
/// failover manager attaches the replicas itself: then only leftovers are removed.
fn steps_without_engine(
    situation: &Situation<'_>,
    primary: &MemberServer,
    abandoned: Option<&Run>,
) -> Option<Promotion<RepairDetails>> {
    let to = &primary.name();
    if !situation.is_primary(to) {
        return None;
    }

    let mut objections = check_roles_known(situation, &blocked_members(situation, to));
    for other in situation.topology.primaries() {
        if other.pod != *to && !situation.is_sharded() {
            objections.push(
                Rule::TwoPrimaries
                    .permanent(format!("{to} and {} both accept writes", other.pod))
                    .requirement("each may have data that the other lacks")
                    .fix("stop the writes to one of them, save its data, and re-clone it"),
            );
        }
    }

    let after = match abandoned {
        Some(run) => revert_preparations(situation, primary, run),
        None => situation.manager_cleanup(),
    };
    if objections.is_empty() && after.is_empty() {
        return None;
    }
    Some(Promotion {
        objections,
        after,
        ..Promotion::default()
    })
}

/// The steps that revert the preparations of an abandoned run, such as a priority.
fn revert_preparations(situation: &Situation<'_>, primary: &MemberServer, run: &Run) -> Vec<Step> {
    let start_of_downtime = run.plan.downtime().map(|steps| *steps.start());
    let end = run
        .plan
        .point_of_no_return()
        .or(start_of_downtime)
        .unwrap_or_default();
    let is_preparation = |step: &&Step| {
        matches!(step.effect, Effect::Command { .. })
            && run.plan.steps().take(end).any(|early| early == *step)
    };

    let mut steps = Vec::new();
    for reversal in run
        .changes()
        .filter(is_preparation)
        .filter_map(Step::reversed)
    {
        // The journal may be forged, so only harmless operations are taken from it, without their
        // texts, checks and undo.
        let Effect::Command {
            pod,
            container,
            operation,
            description: _,
        } = reversal.effect
        else {
            continue;
        };
        if !crate::engines::is_cleanup(&operation) {
            continue;
        }
        let description = format!(
            "revert a preparation of the abandoned run on {}: {operation}",
            pod.name
        );
        let effect = Effect::Command {
            pod,
            container,
            description,
            operation,
        };
        let undo = Undo::not_needed("it was only needed for the abandoned run");
        let mut step = Step::idempotent(effect, undo, CLEANUP_TIMEOUT);
        if let Some(promoter) = &situation.engine.promoter {
            step.requires = (promoter.manager.stays_primary)(primary);
        }
        steps.push(step);
    }

    // With this step there is always a run, whose journal records that the leftovers are gone.
    let wait = Effect::Wait {
        description: "wait for all members to be ready".to_owned(),
    };
    let undo = Undo::not_needed("waiting changes nothing");
    steps.push(Step {
        ensures: vec![Check::Set(SetHas::ReadyPods(situation.workload.replicas))],
        ..Step::idempotent(wait, undo, CLEANUP_TIMEOUT)
    });
    steps
}
