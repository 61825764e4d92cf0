//! The differences between a plan that was shown and the one that is valid now.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::phrase::{Flags, list};
use crate::plan::{Check, Goal, Plan, Step, Undo};

/// How an element of a plan changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChangeKind {
    /// It was replaced, or has another value.
    Changed,
    /// It was added.
    New,
    /// It was removed.
    Gone,
}

/// One difference between two plans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    /// How the element changed.
    pub(super) kind: ChangeKind,
    /// The description of the change, on one line.
    pub(super) description: String,
}

impl Difference {
    fn new(kind: ChangeKind, description: impl Into<String>) -> Self {
        Self {
            kind,
            description: description.into(),
        }
    }
}

/// Lists the differences between two plans for the same StatefulSet: replicas first, then objects,
/// steps and notes.
pub(super) fn differences(before: &Plan, now: &Plan, flags: &Flags) -> Vec<Difference> {
    let mut found = Vec::new();
    found.extend(diff_goal(&before.goal, &now.goal));
    if before.engine != now.engine {
        found.push(Difference::new(
            ChangeKind::Changed,
            format!("the engine is {}, not {}", now.engine, before.engine),
        ));
    }
    let replaced = replaced_objects(before, now);
    found.extend(
        replaced
            .iter()
            .map(|name| Difference::new(ChangeKind::Changed, format!("{name} was replaced"))),
    );
    if !before.statefulsets().eq(now.statefulsets()) {
        let names: Vec<_> = now.statefulsets().map(|set| &set.name).collect();
        let description = format!("the StatefulSets of the database are {}", list(&names));
        found.push(Difference::new(ChangeKind::Changed, description));
    }
    found.extend(diff_steps(
        &before.decisions(),
        &now.decisions(),
        replaced.is_empty(),
    ));
    if before.may_create_pod != now.may_create_pod {
        for (kind, plan) in [(ChangeKind::Gone, before), (ChangeKind::New, now)] {
            if let Some(member) = &plan.may_create_pod {
                found.push(Difference::new(kind, super::plan::pod_creation(member)));
            }
        }
    }
    found.extend(diff_notes(before, now, flags));
    for (kind, plan, other) in [
        (ChangeKind::Gone, before, now),
        (ChangeKind::New, now, before),
    ] {
        for accepted in plan.accepted.iter().filter(|one| !other.lists(one)) {
            found.push(Difference::new(kind, accepted.to_string()));
        }
        for caveat in &plan.caveats {
            if !other.caveats.contains(caveat) {
                found.push(Difference::new(kind, caveat));
            }
        }
        for confirmation in &plan.confirmations {
            if !other.confirmations.contains(confirmation) {
                found.push(Difference::new(kind, &confirmation.statement));
            }
        }
    }
    found
}

fn diff_goal(before: &Goal, now: &Goal) -> Option<Difference> {
    match (before, now) {
        (Goal::ScaleDown { from: before, .. }, Goal::ScaleDown { from: now, .. })
        | (Goal::ScaleUp { from: before, .. }, Goal::ScaleUp { from: now, .. })
            if before != now =>
        {
            Some(Difference::new(
                ChangeKind::Changed,
                format!("replicas is {now}, not {before}"),
            ))
        }
        (
            Goal::Promote {
                from: Some(before), ..
            }
            | Goal::Exchange {
                primary: before, ..
            },
            Goal::Promote {
                from: Some(now), ..
            }
            | Goal::Exchange { primary: now, .. },
        ) if before != now => Some(Difference::new(
            ChangeKind::Changed,
            format!("the primary is {now}, not {before}"),
        )),
        (before, now) if before == now => None,
        (_, now) => Some(Difference::new(
            ChangeKind::Changed,
            format!("the operation is {now}"),
        )),
    }
}

/// Returns the objects that have the same name in both plans, and different uids.
fn replaced_objects(before: &Plan, now: &Plan) -> Vec<String> {
    let (before, now) = (uids_by_name(before), uids_by_name(now));
    let has_other_uid =
        |(name, uid): &(&String, &String)| now.get(*name).is_some_and(|other| other != *uid);
    before
        .iter()
        .filter(has_other_uid)
        .map(|(name, _)| name.clone())
        .collect()
}

/// Collects all objects in the steps of a plan with their uids: `pod/db-2`.
fn uids_by_name(plan: &Plan) -> BTreeMap<String, String> {
    let mut uids = BTreeMap::new();
    for step in plan.steps() {
        collect(&serde_json::to_value(step).unwrap_or_default(), &mut uids);
    }
    uids
}

fn collect(value: &Value, uids: &mut BTreeMap<String, String>) {
    match value {
        Value::Object(fields) => {
            for (kind, inner) in fields {
                // A check about an object is a pair with that object first.
                let object = inner
                    .get(0)
                    .filter(|_| ["pod", "claim", "volume", "node"].contains(&kind.as_str()))
                    .unwrap_or(inner);
                let text = |key: &str| object.get(key).and_then(Value::as_str);
                if let (Some(name), Some(uid)) = (text("name"), text("uid")) {
                    uids.insert(format!("{}/{name}", resource(kind)), uid.to_owned());
                }
                collect(inner, uids);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, uids)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The resource's short name for kubectl; `kind` is the name of the field in the stored plan.
fn resource(kind: &str) -> &str {
    match kind {
        "claim" => "pvc",
        "volume" => "pv",
        "from" => "node",
        other => other,
    }
}

/// Compares the steps that have the same effect. `report_uid_changes` includes steps that differ
/// only in what no screen shows, such as uids.
fn diff_steps(before: &[Step], now: &[Step], report_uid_changes: bool) -> Vec<Difference> {
    // A plan may repeat an effect at its end, unless that is still applied.
    let same = |one: &Step, other: &Step| {
        one.when == other.when && one.effect.to_string() == other.effect.to_string()
    };
    let mut found = Vec::new();
    for old in before.iter().filter(|old| !now.contains(old)) {
        let Some(new) = now.iter().find(|new| same(old, new)) else {
            let description = format!("step \"{}\"", old.effect);
            found.push(Difference::new(ChangeKind::Gone, description));
            continue;
        };
        let mut changes = describe_step_changes(old, new);
        if changes.is_empty() && report_uid_changes {
            changes.push(describe_hidden_change(old, new));
        }
        if !changes.is_empty() {
            let description = format!("step \"{}\": {}", old.effect, changes.join(", "));
            found.push(Difference::new(ChangeKind::Changed, description));
        }
    }
    for new in now {
        if !before.iter().any(|old| same(old, new)) {
            let description = format!("step \"{}\"", new.effect);
            found.push(Difference::new(ChangeKind::New, description));
        }
    }
    if found.is_empty() && report_uid_changes && before != now {
        found.push(Difference::new(
            ChangeKind::Changed,
            "the order of the steps",
        ));
    }
    found
}

/// Describes the difference between two steps that look the same in a plan.
fn describe_hidden_change(old: &Step, new: &Step) -> String {
    let (old_members, new_members) = (old.effect.members(), new.effect.members());
    if old_members != new_members {
        return format!("now in {}, not {}", list(&new_members), list(&old_members));
    }

    let old_checks = old.requires.iter().chain(&old.ensures);
    let new_checks = new.requires.iter().chain(&new.ensures);
    for pair in old_checks.zip(new_checks) {
        if let (Check::Engine(old), Check::Engine(new)) = pair
            && let Some(name) = new
                .params
                .keys()
                .find(|name| old.param(name) != new.param(name))
        {
            return format!(
                "the condition \"{}\" differs in its {name}",
                new.description
            );
        }
    }
    "a detail that -o json shows".to_owned()
}

/// Describes the differences between two steps with the same effect, as far as they are visible in
/// a plan.
fn describe_step_changes(old: &Step, new: &Step) -> Vec<String> {
    let mut changes = Vec::new();
    for (verb, old, new) in [
        ("requires that", &old.requires, &new.requires),
        ("waits until", &old.ensures, &new.ensures),
    ] {
        let (old, new) = (descriptions(old), descriptions(new));
        changes.extend(
            new.difference(&old)
                .map(|check| format!("now {verb} {check}")),
        );
        changes.extend(
            old.difference(&new)
                .map(|check| format!("no longer {verb} {check}")),
        );
    }
    if old.timeout != new.timeout {
        let seconds = |step: &Step| step.timeout.duration().as_secs();
        changes.push(format!("timeout {}s, not {}s", seconds(new), seconds(old)));
    }
    if describe_undo(old) != describe_undo(new) {
        changes.push(format!("undo is now: {}", describe_undo(new)));
    }
    changes
}

fn descriptions(checks: &[Check]) -> BTreeSet<String> {
    checks.iter().map(ToString::to_string).collect()
}

fn describe_undo(step: &Step) -> String {
    match &step.undo {
        Undo::Reverse(reversal) | Undo::PointOfNoReturn { by: reversal, .. } => {
            reversal.effect.to_string()
        }
        Undo::NotNeeded { why } => format!("none ({why})"),
        Undo::Impossible { why } => format!("none ({})", why.without_flags()),
    }
}

fn diff_notes(before: &Plan, now: &Plan, flags: &Flags) -> Vec<Difference> {
    let missing = |kind, from: &Plan, other: &Plan| {
        let only = from.notes.iter().filter(|note| !other.notes.contains(note));
        only.map(|note| Difference::new(kind, note.render(flags)))
            .collect::<Vec<_>>()
    };
    [
        missing(ChangeKind::Gone, before, now),
        missing(ChangeKind::New, now, before),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use crate::plan::PodIs;
    use crate::plan::SetHas;
    use jiff::Timestamp;

    use super::*;
    use crate::plan::{
        AppliedWhen, Effect, FORMAT, ObjectRef, RunId, Summary, Timeout, When, WorkloadRef,
    };

    fn step(from: u32, pod: &str, uid: &str) -> Step {
        Step {
            when: When::Always,
            requires: vec![Check::Set(SetHas::Replicas(from))],
            effect: Effect::SetReplicas { from, to: from - 1 },
            applied_when: AppliedWhen::Idempotent,
            ensures: vec![Check::Pod(
                ObjectRef {
                    name: pod.to_owned(),
                    uid: uid.into(),
                },
                PodIs::Deleted,
            )],
            undo: Undo::not_needed("a test"),
            timeout: Timeout::seconds(60),
        }
    }

    fn plan(from: u32, steps: Vec<Step>, notes: &[&str]) -> Plan {
        Plan {
            format: FORMAT,
            converted_from: None,
            writable_replicas: Vec::new(),
            origin: crate::plan::Origin::Own,
            id: RunId("one".to_owned()),
            made_at: Timestamp::UNIX_EPOCH,
            goal: Goal::ScaleDown { from, to: 2 },
            workload: WorkloadRef {
                namespace: "shop".into(),
                name: "db".into(),
                uid: "u".into(),
            },
            others: Vec::new(),
            engine: "generic".to_owned(),
            container: None,
            probe_timeout: None,
            max_lag_bytes: 0,
            accepted: Vec::new(),
            unverified: false,
            volume: None,
            summary: Summary::default(),
            confirmations: Vec::new(),
            max_downtime: None,
            failed_at: None,
            caveats: Vec::new(),
            cleanup_notes: Vec::new(),
            way_back_notes: Vec::new(),
            interim_notes: Vec::new(),
            unreachable: Vec::new(),
            left_down: Vec::new(),
            may_create_pod: None,
            stopped: None,
            part_of: None,
            claims: Vec::new(),
            places: Vec::new(),
            notes: notes.iter().map(|note| (*note).into()).collect(),
            phases: vec![crate::plan::Phase::of(steps)],
        }
    }

    fn describe_differences(before: &Plan, now: &Plan) -> Vec<String> {
        let describe = |one: &Difference| format!("{:?}: {}", one.kind, one.description);
        differences(before, now, &Flags::NONE)
            .iter()
            .map(describe)
            .collect()
    }

    #[test]
    fn equal_plans_have_no_differences() {
        let one = plan(3, vec![step(3, "db-2", "a")], &["keeps pvc/data-db-2"]);
        assert_eq!(describe_differences(&one, &one), [] as [&str; 0]);
    }

    #[test]
    fn more_replicas_add_steps_and_notes() {
        let before = plan(3, vec![step(3, "db-2", "a")], &["keeps pvc/data-db-2"]);
        let notes = ["keeps pvc/data-db-3", "keeps pvc/data-db-2"];
        let now = plan(4, vec![step(4, "db-3", "b"), step(3, "db-2", "a")], &notes);
        assert_eq!(
            describe_differences(&before, &now),
            [
                "Changed: replicas is 4, not 3",
                "New: step \"scale from 4 to 3 replicas\"",
                "New: keeps pvc/data-db-3"
            ]
        );
        assert_eq!(
            describe_differences(&now, &before),
            [
                "Changed: replicas is 3, not 4",
                "Gone: step \"scale from 4 to 3 replicas\"",
                "Gone: keeps pvc/data-db-3"
            ]
        );
    }

    #[test]
    fn a_replaced_pod_is_reported_once() {
        let before = plan(3, vec![step(3, "db-2", "a")], &[]);
        let now = plan(3, vec![step(3, "db-2", "b")], &[]);
        assert_eq!(
            describe_differences(&before, &now),
            ["Changed: pod/db-2 was replaced"]
        );
    }

    #[test]
    fn changed_conditions_and_timeouts_of_a_step_are_reported() {
        let before = plan(3, vec![step(3, "db-2", "a")], &[]);
        let mut other = step(3, "db-2", "a");
        other.ensures.push(Check::Set(SetHas::ReadyPods(2)));
        other.timeout = Timeout::seconds(90);
        let now = plan(3, vec![other], &[]);
        let step = "Changed: step \"scale from 3 to 2 replicas\"";
        let expected = format!("{step}: now waits until 2 pods are ready, timeout 90s, not 60s");
        assert_eq!(describe_differences(&before, &now), [expected]);
    }

    #[test]
    fn another_primary_is_named() {
        let promotion = |from: &str| Plan {
            goal: Goal::Promote {
                from: Some(from.into()),
                to: "db-2".into(),
                failover: false,
            },
            ..plan(3, Vec::new(), &[])
        };
        let (before, now) = (promotion("db-0"), promotion("db-1"));
        assert!(!before.covers(&now));
        assert_eq!(
            describe_differences(&before, &now),
            ["Changed: the primary is db-1, not db-0"]
        );
    }

    #[test]
    fn another_order_of_steps_is_reported() {
        let (first, second) = (step(4, "db-3", "a"), step(3, "db-2", "b"));
        let before = plan(4, vec![first.clone(), second.clone()], &[]);
        let now = plan(4, vec![second, first], &[]);
        assert!(!before.covers(&now));
        assert_eq!(
            describe_differences(&before, &now),
            ["Changed: the order of the steps"]
        );
    }

    #[test]
    fn every_difference_between_steps_is_reported() {
        let before = plan(3, vec![step(3, "db-2", "a")], &[]);
        let mut other = step(3, "db-2", "a");
        other.applied_when = AppliedWhen::Observed(Check::Set(SetHas::Replicas(9)));
        let now = plan(3, vec![other], &[]);
        assert_eq!(describe_differences(&before, &now).len(), 1);
    }
}
