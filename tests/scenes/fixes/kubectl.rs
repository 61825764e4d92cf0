//! The calls of kubectl that fixes suggest. They are applied directly, because every scene needs
//! them, and kubectl may not be installed.

use serde_json::{Value, json};

use super::screen::arguments;
use crate::cluster::{Cluster, Kind};

/// A call of kubectl.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Change {
    pub(super) line: String,
    action: Action,
}

#[derive(Clone, PartialEq, Eq)]
enum Action {
    /// Merge patches, each with its object: `services/db`.
    Patch(Vec<(String, Value)>),
    CreateService(String),
    DeletePod(String),
}

impl Change {
    /// `None` for a call whose effect is not simulated.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let args = arguments(line.strip_prefix("kubectl ")?)?;
        let words: Vec<&str> = args
            .iter()
            .map(String::as_str)
            .filter(|word| *word != "--overwrite")
            .collect();
        let action = match words.as_slice() {
            [
                "annotate",
                kind @ ("statefulset" | "service"),
                names @ ..,
                annotation,
            ] => {
                let (key, value) = annotation.split_once('=')?;
                let patch = json!({"metadata": {"annotations": {key: value}}});
                let patches = names
                    .iter()
                    .map(|name| (format!("{kind}s/{name}"), patch.clone()));
                Action::Patch(patches.collect())
            }
            ["set", "selector", "service", name, labels] => {
                let mut selector = json!({});
                for label in labels.split(',') {
                    let (key, value) = label.split_once('=')?;
                    selector[key] = json!(value);
                }
                let object = format!("services/{name}");
                Action::Patch(vec![
                    (object.clone(), json!({"spec": {"selector": null}})),
                    (object, json!({"spec": {"selector": selector}})),
                ])
            }
            ["patch", kind, name, "--type", "merge", "-p", patch]
            | ["patch", kind, name, "-p", patch] => {
                let kind = Kind::find(|served| {
                    served.name.eq_ignore_ascii_case(kind) || served.short == *kind
                })?;
                let mut patch: Value = serde_json::from_str(patch).ok()?;
                // No controller of a scene copies the limits.
                if kind.resource == "resourcequotas" {
                    patch["status"] = patch["spec"].clone();
                }
                Action::Patch(vec![(format!("{}/{name}", kind.resource), patch)])
            }
            ["uncordon", node] => {
                let patch = json!({"spec": {"unschedulable": null}});
                Action::Patch(vec![(format!("nodes/{node}"), patch)])
            }
            ["create", "service", "clusterip", name, _] => {
                Action::CreateService((*name).to_owned())
            }
            ["delete", "pod", name] => Action::DeletePod(format!("pods/{name}")),
            _ => return None,
        };
        Some(Self {
            line: line.to_owned(),
            action,
        })
    }

    /// `None` if the scene cannot show its effect.
    pub(crate) fn apply(&self, cluster: &mut Cluster) -> Option<()> {
        match &self.action {
            Action::Patch(patches) => {
                for (object, patch) in patches {
                    assert!(cluster.find(object).is_some(), "not found: {}", self.line);
                    cluster.change(object, patch.clone());
                }
            }
            Action::CreateService(name) => {
                // Several obstacles may have the same fix.
                if cluster.find(&format!("services/{name}")).is_none() {
                    let spec = json!({"clusterIP": "10.96.0.99", "selector": {"app": name}});
                    cluster.make(
                        "services",
                        json!({"metadata": {"name": name}, "spec": spec}),
                    );
                }
            }
            Action::DeletePod(pod) => {
                // The recorded answers of a member stay the same after its restart.
                if cluster.find(pod)?["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet" {
                    return None;
                }
                cluster.delete(pod, &Value::Null, 0).ok()?;
            }
        }
        Some(())
    }
}
