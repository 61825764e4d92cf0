//! The order of a switchover and of a failover, whatever the engine is.

use jiff::Timestamp;

use super::clients::ClientRouting;
use super::old_primary::record_safe_restart;
use super::{PlanParts, exchange, failover};
use crate::engine::{FailedPrimary, MemberServer, OldPrimary, Promotion, Redirect};
use crate::model::{PodName, Rule};
use crate::plan::{
    AppliedWhen, Check, Effect, EngineCheck, MemberIs, OnFailure, OnInterruption, Outage, Phase,
    Plan, RolesHave, SafeTo, Step, Undo, UndoRules, When,
};
use crate::planner::Situation;

/// Prepare, fence the old primary, promote the candidate and redirect the clients, attach the
/// others.
pub(super) fn switchover(
    situation: &Situation<'_>,
    parts: PlanParts<'_>,
    now: Timestamp,
) -> Vec<Phase> {
    let PlanParts {
        old_primary,
        candidate,
        promotion,
        clients,
        ..
    } = parts;
    let Promotion {
        before,
        fence,
        promote,
        mut after,
        in_one_batch: is_batch,
        ..
    } = promotion;
    let (from, to) = (&old_primary.name(), &candidate.name());
    let is_final = promote
        .iter()
        .any(|step| matches!(step.undo, Undo::PointOfNoReturn { .. }));
    let (early_redirect, late_redirect) = split_redirect(&clients, promotion.redirect);

    // Until the candidate is asked to take over, a run that stops gives the writes back to the old
    // primary.
    let roles_known =
        is_final.then(|| Check::Roles(RolesHave::NoUnknownExcept(vec![from.clone(), to.clone()])));
    let unpromoted = Phase {
        holds_after_absence: roles_known
            .into_iter()
            .chain([Check::Safe(SafeTo::ContinuePromotion(to.clone()))])
            .collect(),
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    };
    let paused = Phase {
        outage: Some(Outage::Down),
        ..unpromoted.clone().holding([only_primaries([from, to])])
    };
    let promoted = if is_final {
        Promoted::new(to, [from], &promote)
    } else {
        let results = promote.iter().flat_map(|step| step.ensures.clone());
        Promoted {
            holds: results.chain([only_primaries([from, to])]).collect(),
            is_promoted: None,
        }
    };
    let is_coordinated = is_batch
        && promote
            .iter()
            .any(|step| matches!(step.effect, Effect::Coordinate { .. }));
    let begins_with_promotion =
        fence.is_empty() && (is_coordinated || early_redirect.len() + promote.len() == 1);
    let has_fence = !fence.is_empty() || early_redirect.len() + promote.len() > 1;

    let early_undo = if is_final {
        redirect_undo(situation, &early_redirect, from, &candidate)
    } else {
        UndoRules::default()
    };
    let mut pause = vec![
        paused.with(fence),
        Phase {
            is_batch,
            undo: early_undo,
            ..paused.with(early_redirect)
        },
        Phase {
            is_batch,
            undo: UndoRules {
                is_first: true,
                ..UndoRules::default()
            },
            ..paused.with(promote)
        },
        Phase {
            is_batch,
            outage: Some(Outage::Down),
            ..promoted.redirecting(late_redirect)
        },
    ];
    pause.retain(|phase| !phase.steps.is_empty());
    if let Some(first) = pause
        .first_mut()
        .filter(|_| is_final && !begins_with_promotion)
    {
        // Until the old primary is fenced, only somebody else can have promoted the candidate.
        let step = first.steps.remove(0);
        let unfenced = Phase {
            holds: vec![only_primaries([from])],
            ..first.with([step])
        };
        pause.insert(0, unfenced);
    }

    let attach = after.split_off(promotion.steps_until_commits.min(after.len()));
    let mut phases = vec![unpromoted.with(before).holding([only_primaries([from])])];
    phases.extend(pause);
    phases.extend([
        Phase {
            outage: Some(Outage::CommitsWait),
            ..promoted.phase(after)
        },
        promoted.phase(attach),
    ]);
    await_failover_manager(&mut phases, &clients);
    let record = promotion
        .records_safe_restart
        .then(|| record_safe_restart(situation, from, now));
    phases.extend([
        promoted.redirecting(clients.repeated_steps()),
        promoted.phase(promotion.verify_write.into_iter().chain(record)),
    ]);
    // A failover manager keeps a single primary, but does not know of a fence.
    let roles = Check::Roles(RolesHave::NoPrimaryExcept {
        pods: vec![from.clone()],
        unless_managed: !has_fence,
    });
    guard_undo(&mut phases, (from, to), is_final.then_some(roles));
    phases
}

/// Prepare, take the primary down until the failover manager has promoted the candidate, let it
/// start, wait until clients write again.
pub(super) fn by_absence(situation: &Situation<'_>, parts: PlanParts<'_>) -> Vec<Phase> {
    let PlanParts {
        old_primary: OldPrimary::Healthy(primary),
        promotion,
        clients,
        ..
    } = parts
    else {
        return Vec::new();
    };
    let Promotion {
        before,
        promote,
        after,
        handover,
        verify_write,
        ..
    } = promotion;
    let (from, volumes) = (&primary.name(), situation.bound_volumes(&primary.name()));
    let unchanged = Phase {
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    };
    let fence = exchange::fence_step(situation, from);
    let undo = Undo::Impossible {
        why: "the failover manager promotes another member".into(),
    };
    let stop = Step {
        requires: handover.may_stop,
        undo,
        ..exchange::delete_pod(situation, &primary.pod)
    };
    let why = format!(
        "the failover manager may be promoting another member, and {from} would start as a primary"
    );
    let undo = UndoRules {
        requires: vec![only_primaries([from])],
        risks: vec![(Rule::NotPromoted, why)],
        ..UndoRules::default()
    };
    let unfence = failover::set_fence(from, &volumes, false);
    // Pgpool-II may accept no client while a member that it takes for up has no address.
    let paused = [stop]
        .into_iter()
        .chain(promote)
        .chain([unfence])
        .chain(handover.take_over);
    let rejoin = after
        .into_iter()
        .chain(clients.steps)
        .chain(handover.demote)
        .chain(verify_write);
    vec![
        unchanged.with(before.into_iter().chain([fence])),
        Phase {
            outage: Some(Outage::Down),
            undo,
            ..Phase::of(paused)
        },
        Phase::of(rejoin),
    ]
}

/// Prepare, fence the failed primary, promote the candidate and redirect the clients, attach the
/// others, let the failed primary rejoin. `max_loss` is the announced number of transactions,
/// unless any loss is accepted.
pub(super) fn failover(
    situation: &Situation<'_>,
    (failed, rejoining): (&FailedPrimary, &FailedPrimary),
    parts: PlanParts<'_>,
    max_loss: Option<u64>,
    measurement: Vec<Step>,
) -> Vec<Phase> {
    let PlanParts {
        candidate,
        siblings,
        promotion,
        clients,
        exchange,
        ..
    } = parts;
    let Promotion {
        before,
        mut promote,
        after,
        rejoins_when,
        ..
    } = promotion.clone();
    let (from, to) = (&failed.pod, &candidate.name());
    let is_final = promote
        .iter()
        .any(|step| matches!(step.undo, Undo::PointOfNoReturn { .. }));
    let (early_redirect, late_redirect) = split_redirect(&clients, promotion.redirect);

    // A failed primary that has recovered must not be replaced: it has accepted writes since the
    // data loss was measured.
    let unfenced = Phase {
        on_interruption: OnInterruption::Expire,
        ..Phase::default().holding([only_primaries([to])])
    };
    let redirecting = |rules: &Phase, steps: Vec<Step>| Phase {
        undo: redirect_undo(situation, &steps, from, &candidate),
        ..rules.with(steps)
    };
    let mut phases = vec![unfenced.with(before)];
    let mut fenced = unfenced.clone();
    if rejoins_when.is_none() {
        phases.push(redirecting(&unfenced, clients.before_fencing.clone()));
        for step in failover::fence(situation, failed, max_loss, promotion.restart_risk.clone()) {
            phases.push(failover::fence_phase(&unfenced, step));
            fenced.on_interruption = OnInterruption::Resume;
        }
    }

    if let Some(first) = promote.first_mut() {
        first.requires.extend(failover::promotion_preconditions(
            situation, failed, siblings,
        ));
    }
    let promoted = Promoted::new(to, [from], &promote);
    // Without a fence, the failed primary may return and accept writes at any time.
    let must_be_watched = is_final && situation.topology.has_failover_manager();
    let deletion = rejoins_when.map(|rejoined| {
        failover::delete_after_failover(situation, failed, promoted.is_promoted.clone(), rejoined)
    });
    phases.extend([
        Phase {
            on_failure: OnFailure::RollBack,
            ..fenced.with(measurement)
        },
        fenced.with(promotion.fence.clone()),
        redirecting(&fenced, early_redirect),
        fenced.with(exchange.iter().map(|_| exchange::fence_step(situation, to))),
        Phase {
            must_be_watched,
            undo: exchange
                .as_ref()
                .map(|_| exchange::promotion_undo(from, &promotion.handover))
                .unwrap_or_default(),
            ..fenced.with(promote)
        },
    ]);
    let roles = Check::Roles(RolesHave::NoPrimaryExcept {
        pods: vec![from.clone()],
        unless_managed: true,
    });
    guard_undo(&mut phases, (from, to), is_final.then_some(roles));
    if let Some(exchange) = &exchange {
        phases.extend(exchange::after_failover(
            situation, exchange, &candidate, promotion,
        ));
        return phases;
    }

    phases.extend([
        promoted.redirecting(late_redirect),
        promoted.phase(deletion.into_iter().flatten().chain(after)),
    ]);
    await_failover_manager(&mut phases, &clients);

    phases.push(promoted.phase(promotion.verify_write));
    if failover::can_start(situation, rejoining).is_ok() {
        let rejoin = failover::rejoin(
            situation,
            rejoining,
            promotion.rejoin,
            promotion.demote_on_return,
        );
        phases.push(Phase {
            on_failure: OnFailure::Conclude,
            ..promoted.phase(rejoin)
        });
    }
    phases.push(promoted.redirecting(clients.repeated_steps()));
    phases
}

/// What the steps after a promotion rely on.
pub(super) struct Promoted {
    holds: Vec<Check>,
    /// The engine's own proof. With a failover manager the others always hold, and it may have
    /// replaced the candidate again.
    is_promoted: Option<Check>,
}

impl Promoted {
    /// Attaching a member that was promoted meanwhile would discard its writes. The `demoted` ones
    /// are exempt: the plan itself demotes them.
    pub(super) fn new<'p>(
        to: &'p PodName,
        demoted: impl IntoIterator<Item = &'p PodName>,
        promote: &[Step],
    ) -> Self {
        let pods = demoted.into_iter().chain([to]).cloned().collect();
        Self {
            holds: vec![
                Check::Roles(RolesHave::Primary(to.clone())),
                Check::Roles(RolesHave::NoPrimaryExcept {
                    pods,
                    unless_managed: true,
                }),
            ],
            is_promoted: promote
                .last()
                .and_then(|step| step.applied_when.check())
                .cloned(),
        }
    }

    pub(super) fn phase(&self, steps: impl IntoIterator<Item = Step>) -> Phase {
        Phase::of(steps).holding(self.holds.clone())
    }

    pub(super) fn redirecting(&self, steps: Vec<Step>) -> Phase {
        self.phase(steps).holding(self.is_promoted.clone())
    }
}

pub(super) fn only_primaries<const N: usize>(pods: [&PodName; N]) -> Check {
    Check::Roles(RolesHave::NoPrimaryExcept {
        pods: pods.into_iter().cloned().collect(),
        unless_managed: false,
    })
}

/// The steps that redirect clients before the promotion, and those after it.
fn split_redirect(clients: &ClientRouting, redirect: Redirect) -> (Vec<Step>, Vec<Step>) {
    let steps = clients.steps.clone();
    if redirect == Redirect::AfterPromotion {
        (Vec::new(), steps)
    } else {
        (steps, Vec::new())
    }
}

fn await_failover_manager(phases: &mut [Phase], clients: &ClientRouting) {
    if let Some(last) = phases
        .iter_mut()
        .flat_map(|phase| &mut phase.steps)
        .next_back()
    {
        last.ensures.extend(clients.awaited.clone());
    }
}

/// The undo of steps that have sent clients to the candidate before its promotion: it ends their
/// sessions there.
fn redirect_undo(
    situation: &Situation<'_>,
    steps: &[Step],
    from: &PodName,
    candidate: &MemberServer,
) -> UndoRules {
    let operation = situation
        .engine
        .promoter
        .as_ref()
        .and_then(|promoter| (promoter.disconnect_clients)());
    let disconnect = operation.map(|operation| Step {
        when: When::UnlessApplied,
        applied_when: AppliedWhen::Observed(Check::Member(
            candidate.name(),
            MemberIs::WithoutClients,
        )),
        ..candidate.disconnect_clients(operation)
    });
    // A failover manager does not change a selector, so its choice of a primary counts too.
    let changes_selector = steps
        .iter()
        .any(|step| matches!(step.effect, Effect::SetServiceSelector { .. }));
    let roles = (changes_selector && !situation.topology.has_manual_roles())
        .then(|| only_primaries([from]));
    UndoRules {
        requires: Vec::from_iter(roles),
        finally: disconnect.map(Box::new),
        ..UndoRules::default()
    }
}

/// An undo makes the old primary writable, so no other member may have become the primary. `roles`
/// is `None` if the engine itself hands the role back.
fn guard_undo(phases: &mut [Phase], (from, to): (&PodName, &PodName), roles: Option<Check>) {
    if let Some(Phase { undo, .. }) = phases.iter_mut().find(|phase| !phase.steps.is_empty()) {
        undo.defers = Some(to.clone());
        undo.restores = roles.is_some().then(|| from.clone());
        undo.requires
            .extend(roles.filter(|roles| !undo.requires.contains(roles)));
    }
}

/// If other members resync from the new primary, it must keep its data. The engine cannot tell its
/// volume from a new one that has had some writes.
pub(super) fn keeping_source(mut plan: Plan) -> Plan {
    let source_has_data = |check: &Check| {
        let Check::Engine(has_data) = check else {
            return None;
        };
        let suffix = format!("-{}", has_data.param("pod"));
        let claims = plan
            .claims
            .iter()
            .filter(|claim| claim.name.ends_with(&suffix))
            .cloned();
        (has_data.code == EngineCheck::HAS_DATA)
            .then(|| [check.clone(), Check::ClaimsKept(claims.collect())])
    };
    let checks = plan
        .steps()
        .flat_map(|step| &step.ensures)
        .find_map(source_has_data);
    for phase in &mut plan.phases {
        phase.holds.extend(checks.iter().flatten().cloned());
    }
    plan
}
