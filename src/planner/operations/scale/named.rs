//! The pods that a scale-down removes, and the refusal if the user has named another one.

use crate::model::{Command, PodName, Request, Rule, Workload};
use crate::phrase::{Text, list, text};
use crate::planner::{Refusal, Situation};

/// More pods than this are named as a range.
const MAX_LISTED: usize = 4;

/// The members that a StatefulSet loses if it keeps `replicas`, the lowest ordinal first.
pub fn removed_members(set: &Workload, replicas: u32) -> Vec<PodName> {
    let ordinals = set.ordinals().skip(replicas as usize);
    ordinals.map(|ordinal| set.pod_name(ordinal)).collect()
}

/// "db-3 and db-4", or "db-3 to db-19"
pub(super) fn describe(members: &[PodName]) -> String {
    match members {
        [first, .., last] if members.len() > MAX_LISTED => format!("{first} to {last}"),
        _ => list(members),
    }
}

/// Refuses a scale-down to `replicas` that was given the name of a pod that it does not remove.
pub fn refuse_other_pod(situation: &Situation<'_>, pod: &PodName, replicas: u32) -> Refusal {
    let set = situation.workload;
    let removed = match &removed_members(set, replicas)[..] {
        [] => "no pod".to_owned(),
        members => describe(members),
    };
    let objection = if set.has_member(pod.as_str()) {
        let reason = format!("this would remove {removed}, and {pod} would stay");
        Rule::OtherPod.permanent(reason).fix(fixes(situation, pod))
    } else {
        let reason = format!("this would remove {removed}, and {pod} is removed already");
        let status = situation.command("status", "");
        let fix = text!("{} shows the PVCs of removed members", status);
        Rule::OtherPod.permanent(reason).fix(fix)
    };
    let operation = format!("{}, remove {pod}", situation.display());
    Refusal::new(operation, vec![objection])
}

/// People who want to remove one member usually need another node or another volume for it.
fn fixes(situation: &Situation<'_>, pod: &PodName) -> Text {
    let line = |request| Command::plugin(situation.namespace(), request).line();
    let mut fixes = vec![text!(
        "to move {pod} to another node, run {}",
        line(Request::Migrate(pod.clone()))
    )];
    if !situation.engine.is_generic() && !situation.is_alone() && !situation.is_primary(pod) {
        fixes.push(text!(
            "to give it a new volume with the data of the other members, run {}",
            line(Request::Rebuild(pod.clone()))
        ));
    }
    Text::join(&fixes, "; ")
}
