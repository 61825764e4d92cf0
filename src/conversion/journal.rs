//! Converts the plan and the entries of an earlier journal.
//!
//! From [`OLDEST_RESUMABLE`] on, a plan keeps all its meaning. Of an older one, the goal, the
//! effects and their undo are kept: enough for `history`, and to tell what it has left in the
//! cluster. Its checks and scripts no longer exist, so it is marked, and is never executed.

use serde_json::{Map, Value, json};

use super::{effect, items, rename, variant};

/// The oldest format whose runs can be resumed and undone.
pub const OLDEST_RESUMABLE: u32 = 6;

/// The name of every operation in a plan of an older format. No engine has it.
pub const FORMER_OPERATION: &str = "former.run-a-command";

/// The fields of a plan that have meant the same in all formats.
const UNCHANGED: [&str; 14] = [
    "id",
    "origin",
    "madeAt",
    "workload",
    "others",
    "engine",
    "container",
    "probeTimeout",
    "maxLagBytes",
    "volume",
    "failedAt",
    "unreachable",
    "absent",
    "claims",
];

/// The commit whose build can resume and undo the runs of a format that is older than
/// [`OLDEST_RESUMABLE`]. Those builds all have the same version number.
pub fn writer(format: u32) -> &'static str {
    match format {
        1 => "49a996f0",
        2 => "bd4005bd",
        3 => "ceedca78",
        4 => "a071030f",
        _ => "fd96968d",
    }
}

/// Gives the fields of a plan today's shape, except for its `format`.
pub fn plan(mut old: Map<String, Value>, format: u32) -> Map<String, Value> {
    if format >= OLDEST_RESUMABLE {
        return old;
    }
    rename(&mut old, "subject", "workload");
    rename(&mut old, "pause", "writePause");

    let mut new = Map::new();
    for field in UNCHANGED {
        new.extend(old.remove_entry(field));
    }
    let old = Value::Object(old);
    let phases = if let Some(phases) = old["phases"].as_array() {
        phases.iter().map(phase).collect()
    } else if let Some(steps) = old["steps"].as_array() {
        phases_around_pause(steps, &old["writePause"])
    } else {
        Value::Null
    };
    new.insert("phases".to_owned(), phases);
    new.insert("goal".to_owned(), goal(&old["goal"]));
    new.insert("notes".to_owned(), json!([]));
    new.insert("convertedFrom".to_owned(), format.into());
    new
}

/// Gives an entry today's shape. One that has it stays as it is: a run that this version abandons
/// has both kinds.
pub fn entry(mut entry: Map<String, Value>) -> Map<String, Value> {
    rename(&mut entry, "who", "author");
    rename(&mut entry, "what", "event");
    match entry.get_mut("event") {
        Some(event) if *event == "left" => *event = "abandoned".into(),
        // The process had ended before a step that could wait.
        Some(Value::Object(event)) => rename(event, "pending", "failed"),
        Some(_) | None => {}
    }
    entry
}

fn goal(old: &Value) -> Value {
    match variant(old) {
        Some(("finish", _)) => "cleanup".into(),
        Some(("rollout", fields)) => {
            json!({"rollout": {"frozen": either(fields, "held", "frozen")}})
        }
        Some(_) | None => old.clone(),
    }
}

/// A field that has one of two names.
fn either<'v>(fields: &'v Value, old: &str, new: &str) -> &'v Value {
    fields.get(old).unwrap_or(&fields[new])
}

fn phase(old: &Value) -> Value {
    let rules = &old["undo"];
    // Only this risk has a meaning without an undo: the old primary must stay fenced.
    let mut risks = items(&rules["risks"]).to_vec();
    risks.retain(|risk| risk[0] == "staleData");
    json!({
        "steps": items(&old["steps"]).iter().map(step).collect::<Value>(),
        "outage": old["outage"],
        "undo": {"restores": rules["restores"], "risks": risks},
    })
}

/// Formats 1 and 2 have one list of steps, and the numbers of the first and last one of the pause.
fn phases_around_pause(steps: &[Value], pause: &Value) -> Value {
    let number = |field: &str| usize::try_from(pause[field].as_u64()?).ok();
    let paused = number("first").zip(number("last"));
    let mut phases: Vec<(bool, Vec<Value>)> = Vec::new();
    for (index, old) in steps.iter().enumerate() {
        let is_down = paused.is_some_and(|(first, last)| (first..=last).contains(&index));
        match phases.last_mut() {
            Some((was_down, steps)) if *was_down == is_down => steps.push(step(old)),
            Some(_) | None => phases.push((is_down, vec![step(old)])),
        }
    }
    phases
        .into_iter()
        .map(|(is_down, steps)| json!({"steps": steps, "outage": is_down.then_some("down")}))
        .collect()
}

fn step(old: &Value) -> Value {
    json!({
        "when": "always",
        "requires": [],
        "effect": effect::convert(&old["effect"]),
        "appliedWhen": "idempotent",
        "ensures": [],
        "undo": undo(&old["undo"]),
        "limit": old["limit"],
    })
}

fn undo(old: &Value) -> Value {
    let reversal = |by: &Value| {
        let effect = effect::convert(&by["effect"]);
        json!({"effect": effect, "appliedWhen": "idempotent", "ensures": []})
    };
    // The stored reasons have commands that may no longer exist.
    let why = "according to its journal";
    match variant(old) {
        Some(("by" | "reverse", by)) => json!({"reverse": reversal(by)}),
        Some(("keep" | "notNeeded", _)) => json!({"notNeeded": {"why": why}}),
        Some(("never" | "impossible", _)) => json!({"impossible": {"why": why}}),
        Some(("barrier" | "pointOfNoReturn", fields)) => {
            json!({"pointOfNoReturn": {"by": reversal(&fields["by"]), "why": why}})
        }
        Some(_) | None => old.clone(),
    }
}
