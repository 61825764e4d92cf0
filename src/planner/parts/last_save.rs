//! The steps with which a server saves its memory before its pod ends.

use crate::engine_api::LastSave;
use crate::plan::{AppliedWhen, Check, Effect, ObjectRef, PodIs, SetHas, Step, Undo, When};
use crate::planner::Situation;

/// Makes `stop` depend on the save of the server, and returns the step that must precede it.
///
/// The pause of the writes ends with the pod. Once that is stopped, also by somebody else, neither
/// the save nor its undo is sent: nothing would end a pause in the next pod.
pub(crate) fn save_before(situation: &Situation<'_>, last: &LastSave, stop: &mut Step) -> Step {
    let has_stopped = match stop.applied_when.check() {
        Some(check) => check.clone(),
        None => Check::Pod(last.pod.clone(), PodIs::Terminating),
    };
    stop.requires.push(Check::Unless {
        exception: Box::new(has_stopped.clone()),
        check: Box::new(last.is_saved.clone()),
    });

    let has_stopped = AppliedWhen::Observed(has_stopped);
    let ordinal = situation.workload.ordinal_of(&last.pod.name);
    let first = situation.workload.first_ordinal;
    let replicas = ordinal.unwrap_or(first).saturating_sub(first) + 1;
    Step {
        when: When::UnlessApplied,
        // Only a step with preconditions reads `applied_when` again before each attempt.
        requires: vec![Check::Set(SetHas::MinReplicas(replicas))],
        effect: last.save.clone(),
        applied_when: has_stopped.clone(),
        ensures: Vec::new(),
        undo: Undo::by(last.continue_writes.clone(), has_stopped, Vec::new()),
        timeout: last.timeout,
    }
}

/// The step that waits for PDBs and admission webhooks while clients can still write.
pub(crate) fn test_eviction(eviction: &Step, pod: &ObjectRef) -> Step {
    let effect = Effect::TestEviction { pod: pod.clone() };
    let undo = Undo::not_needed("it changes nothing");
    Step {
        when: When::UnlessApplied,
        applied_when: eviction.applied_when.clone(),
        ..Step::idempotent(effect, undo, eviction.timeout)
    }
}
