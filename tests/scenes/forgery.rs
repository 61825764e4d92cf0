//! Writes journals as a user who can only write `ConfigMaps`.

use kubectl_stateful::plan::FORMAT;
use serde_json::{Value, json};

use crate::controllers::START;
use crate::scene::Scene;

pub(crate) const ID: &str = "20260101-000000-000";

pub(crate) fn object_ref(scene: &Scene, object: &str) -> Value {
    let metadata = &scene.object(object)["metadata"];
    json!({"name": metadata["name"], "uid": metadata["uid"]})
}

/// A step without checks.
pub(crate) fn step(effect: &Value) -> Value {
    json!({
        "when": "always",
        "requires": [],
        "effect": effect,
        "appliedWhen": "idempotent",
        "ensures": [],
        "undo": {"notNeeded": {"why": "it changes nothing"}},
        "limit": 1,
    })
}

/// A plan with one phase, which claims to come from this machine.
pub(crate) fn plan(scene: &Scene, set: &str, engine: &str, steps: &[Value]) -> Value {
    let mut workload = object_ref(scene, &format!("statefulsets/{set}"));
    workload["namespace"] = json!("shop");
    json!({
        "format": FORMAT,
        "id": ID,
        "origin": "own",
        "madeAt": START,
        "goal": "cleanup",
        "workload": workload,
        "engine": engine,
        "maxLagBytes": 0,
        "notes": [],
        "phases": [{"steps": steps}],
    })
}

/// Stores an unfinished run of a StatefulSet.
pub(crate) fn write(scene: &Scene, set: &str, plan: &Value, events: &[Value]) {
    let mut entries = String::new();
    for event in [json!("opened")].iter().chain(events) {
        entries += &json!({"at": START, "author": "colleague@laptop", "event": event}).to_string();
        entries.push('\n');
    }

    let workload = object_ref(scene, &format!("statefulsets/{set}"));
    let labels = json!({
        "kubectl-stateful.io/set-uid": workload["uid"],
        "app.kubernetes.io/managed-by": "kubectl-stateful",
    });
    let metadata = json!({"name": format!("kubectl-stateful.{set}.{ID}"), "labels": labels});
    let data = json!({"plan": plan.to_string(), "entries": entries});
    scene.add("configmaps", json!({"metadata": metadata, "data": data}));
}
