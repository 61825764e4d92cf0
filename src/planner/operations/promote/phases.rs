//! The rules that the phases of several methods share.

use crate::engine_api::{MemberServer, Redirect};
use crate::model::PodName;
use crate::plan::{
    AppliedWhen, Check, Effect, MemberIs, OnFailure, OnInterruption, Phase, RolesHave, SafeTo,
    Step, Undo, UndoRules, When,
};
use crate::planner::Situation;
use crate::planner::parts::clients::ClientRouting;
use crate::planner::parts::draft::Draft;

/// The rules of steps that are undone at once if the run stops, for whatever reason.
pub(super) fn rolling_back() -> Phase {
    Phase {
        on_failure: OnFailure::RollBack,
        on_interruption: OnInterruption::RollBack,
        ..Phase::default()
    }
}

/// The conditions on which the steps after a promotion rely.
pub(super) struct Promoted {
    invariants: Vec<Check>,
    /// The engine's own proof of the promotion. The `invariants` always pass under a failover
    /// manager, which may have replaced the candidate again.
    pub(super) is_promoted: Option<Check>,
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
            invariants: vec![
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

    /// After a promotion that the engine can revert, its results must still hold.
    pub(super) fn reversibly(from: &PodName, to: &PodName, promote: &[Step]) -> Self {
        let mut invariants: Vec<Check> = promote
            .iter()
            .flat_map(|step| step.ensures.clone())
            .collect();
        invariants.push(only_primaries([from, to]));
        Self {
            invariants,
            is_promoted: None,
        }
    }

    pub(super) fn phase(&self, steps: impl IntoIterator<Item = Step>) -> Phase {
        Phase::of(steps).relying_on(self.invariants.clone())
    }

    /// A phase whose failure ends the run, so that it blocks no repair and no further failover.
    pub(super) fn concluding(&self, steps: impl IntoIterator<Item = Step>) -> Phase {
        Phase {
            on_failure: OnFailure::Conclude,
            ..self.phase(steps)
        }
    }

    /// A phase that sends clients to the new primary.
    pub(super) fn redirecting(&self, steps: Vec<Step>) -> Phase {
        self.phase(steps).relying_on(self.is_promoted.clone())
    }
}

pub(super) fn only_primaries<const N: usize>(pods: [&PodName; N]) -> Check {
    Check::Roles(RolesHave::NoPrimaryExcept {
        pods: pods.into_iter().cloned().collect(),
        unless_managed: false,
    })
}

/// The steps that redirect clients before the promotion, and those after it.
pub(super) fn split_redirect(
    clients: &ClientRouting,
    redirect: Redirect,
) -> (Vec<Step>, Vec<Step>) {
    let steps = clients.steps.clone();
    if redirect == Redirect::AfterPromotion {
        (Vec::new(), steps)
    } else {
        (steps, Vec::new())
    }
}

pub(super) fn has_point_of_no_return(steps: &[Step]) -> bool {
    steps
        .iter()
        .any(|step| matches!(step.undo, Undo::PointOfNoReturn { .. }))
}

/// The engine's steps that promote, with the `explanation` of a method for their point of no
/// return. That of the engine is written for a plain switchover.
pub(super) fn explained(promote: &[Step], explanation: &str) -> Vec<Step> {
    let mut steps = promote.to_vec();
    for step in &mut steps {
        if let Undo::PointOfNoReturn { why, .. } = &mut step.undo {
            *why = explanation.into();
        }
    }
    steps
}

/// The undo of steps that have sent clients to the candidate before its promotion: it ends their
/// sessions there.
pub(super) fn redirect_undo(
    situation: &Situation<'_>,
    steps: &[Step],
    from: &PodName,
    candidate: &MemberServer,
) -> UndoRules {
    let mut rules = UndoRules::default();
    if let Some(promoter) = &situation.engine.promoter
        && let Some(operation) = (promoter.disconnect_clients)()
    {
        rules.finally = Some(Box::new(Step {
            when: When::UnlessApplied,
            applied_when: AppliedWhen::Observed(Check::Member(
                candidate.name(),
                MemberIs::WithoutClients,
            )),
            ..candidate.disconnect_clients(operation)
        }));
    }

    // A failover manager does not change a selector. If it has promoted another member meanwhile,
    // the undo would leave the Service at a replica.
    let changes_selector = steps
        .iter()
        .any(|step| matches!(step.effect, Effect::SetServiceSelector { .. }));
    if changes_selector && !situation.topology.has_manual_roles() {
        rules.requires.push(only_primaries([from]));
    }
    rules
}

/// An undo makes the old primary writable, so no other member may have become the primary. `roles`
/// is `None` if the engine itself hands the role back.
pub(super) fn undo_guard(from: &PodName, to: &PodName, roles: Option<Check>) -> UndoRules {
    UndoRules {
        defers: Some(to.clone()),
        restores: roles.is_some().then(|| from.clone()),
        requires: Vec::from_iter(roles),
        ..UndoRules::default()
    }
}

/// Repeats the checks of the candidate: the user may have read the plan for a long time.
pub(super) fn is_still_safe(candidate: &PodName) -> Vec<Check> {
    vec![Check::Safe(SafeTo::Promote(candidate.clone()))]
}

/// A new primary from which other members resync must keep its data and its PVCs. The engine alone
/// cannot tell its volume from a new one that has had some writes.
pub(super) fn rely_on_source(draft: &mut Draft, source: &PodName, keeps_data: Option<&Check>) {
    let Some(keeps_data) = keeps_data else {
        return;
    };
    let suffix = format!("-{source}");
    let mut claims = draft.plan.claims.clone();
    claims.retain(|claim| claim.name.ends_with(&suffix));
    draft.rely_on([keeps_data.clone(), Check::ClaimsKept(claims)]);
}
