//! Checks every state of volumes and pods during a run: the data must never be at risk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use serde_json::{Deserializer, Value, json};

use super::{Namespace, command};

/// Records every change of all PVs, and of the pods of a namespace.
pub(crate) struct VolumeWatch<'n> {
    namespace: &'n Namespace,
    watchers: Vec<(Child, PathBuf)>,
}

impl<'n> VolumeWatch<'n> {
    pub(crate) fn begin(namespace: &'n Namespace) -> Self {
        let watchers = ["persistentvolumes", "pods"].map(|kind| {
            let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR"))
                .join(format!("{}-{kind}.json", namespace.name));
            let file = File::create(&path).expect("a file");
            let watch = [
                "get",
                kind,
                "-n",
                &namespace.name,
                "-o",
                "json",
                "--watch",
                "--output-watch-events",
            ];
            (
                command("kubectl")
                    .args(watch)
                    .stdout(Stdio::from(file))
                    .spawn()
                    .expect("kubectl"),
                path,
            )
        });
        Self {
            namespace,
            watchers: watchers.into(),
        }
    }

    /// Stops, and returns the number of states. Fails if the data was at risk in one of them.
    #[track_caller]
    pub(crate) fn assert_never_at_risk(mut self) -> usize {
        let mut events = Vec::new();
        for (watcher, path) in &mut self.watchers {
            let ended = watcher.try_wait().expect("kubectl");
            assert!(ended.is_none(), "the watch ended early: {ended:?}");
            watcher.kill().expect("kubectl");
            watcher.wait().expect("kubectl");
            let text = std::fs::read_to_string(path).expect("the recorded changes");
            // The last line may be incomplete.
            events.extend(
                Deserializer::from_str(&text)
                    .into_iter::<Value>()
                    .map_while(Result::ok),
            );
        }
        let states = events.len();
        assert_eq!(broken(&self.namespace.name, events), None);
        states
    }
}

impl Drop for VolumeWatch<'_> {
    fn drop(&mut self) {
        for (watcher, path) in &mut self.watchers {
            // It may have ended already.
            let _ = watcher.kill();
            let _ = watcher.wait();
            let _ = std::fs::remove_file(path);
        }
    }
}

fn text<'v>(object: &'v Value, path: &str) -> &'v str {
    object
        .pointer(path)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// The state after some of the changes.
#[derive(Default)]
struct State {
    /// All PVs by name.
    volumes: BTreeMap<String, Value>,
    /// For each PVC of a member, the PV that was bound last: it has the data.
    data: BTreeMap<String, String>,
    /// For each pod with a running container, the PVs that it can write to.
    writers: BTreeMap<String, BTreeSet<String>>,
}

impl State {
    fn change(&mut self, namespace: &str, event: &Value) {
        let (object, name) = (
            &event["object"],
            text(&event["object"], "/metadata/name").to_owned(),
        );
        let is_gone = event["type"] == "DELETED";
        if object["kind"] == "PersistentVolume" {
            let claim = text(object, "/spec/claimRef/name");
            let is_members = text(object, "/spec/claimRef/namespace") == namespace
                && !claim.starts_with("kubectl-stateful-");
            // A PV that has just been reserved for another PVC still has its old phase.
            let is_bound = text(object, "/status/phase") == "Bound"
                && !text(object, "/spec/claimRef/uid").is_empty();
            if is_members && is_bound {
                self.data.insert(claim.to_owned(), name.clone());
            }
            if is_gone {
                self.volumes.remove(&name)
            } else {
                self.volumes.insert(name, object.clone())
            };
            return;
        }
        let statuses = object
            .pointer("/status/containerStatuses")
            .and_then(Value::as_array);
        if is_gone
            || !statuses
                .into_iter()
                .flatten()
                .any(|one| one["state"].get("running").is_some())
        {
            self.writers.remove(&name);
        } else if !self.writers.contains_key(&name) {
            let written = self.written_by(namespace, object);
            self.writers.insert(name, written);
        }
    }

    /// Names the PVs that a pod can write to.
    fn written_by(&self, namespace: &str, pod: &Value) -> BTreeSet<String> {
        let list = |path: &str| {
            pod.pointer(path)
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default()
        };
        let mounts: Vec<Value> = list("/spec/containers")
            .iter()
            .filter_map(|one| one["volumeMounts"].as_array().cloned())
            .flatten()
            .collect();
        let writes = |volume: &Value| {
            mounts
                .iter()
                .any(|mount| mount["name"] == volume["name"] && mount["readOnly"] != json!(true))
        };
        let claims: Vec<String> = list("/spec/volumes")
            .iter()
            .filter(|volume| writes(volume))
            .map(|volume| text(volume, "/persistentVolumeClaim/claimName").to_owned())
            .collect();
        let is_its = |volume: &Value| {
            let of = |field: &str| text(volume, &format!("/spec/claimRef/{field}"));
            of("namespace") == namespace
                && claims.iter().any(|claim| claim == of("name"))
                && text(volume, "/status/phase") == "Bound"
        };
        self.volumes
            .iter()
            .filter(|(_, volume)| is_its(volume))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Describes the risk; `None` if there is none.
    fn broken(&self) -> Option<String> {
        for (claim, name) in &self.data {
            let Some(volume) = self.volumes.get(name) else {
                return Some(format!("{name} was deleted, with the data of {claim}"));
            };
            let (phase, policy) = (
                text(volume, "/status/phase"),
                text(volume, "/spec/persistentVolumeReclaimPolicy"),
            );
            if volume["spec"]["claimRef"].is_null() {
                return Some(format!(
                    "{name} with the data of {claim} can be bound to any PVC"
                ));
            }
            if policy != "Retain" && phase != "Bound" {
                return Some(format!(
                    "{name} with the data of {claim} is {phase}, and will be deleted"
                ));
            }
            if phase == "Released" {
                return Some(format!(
                    "{name} with the data of {claim} is Released, and looks unused"
                ));
            }
        }
        let mut all = self
            .writers
            .iter()
            // The placeholder of a rebuild is idle while a helper pod fills its volumes.
            .filter(|(pod, _)| {
                pod.strip_suffix("-target")
                    .is_none_or(|helper| !self.writers.contains_key(helper))
            })
            .flat_map(|(pod, volumes)| volumes.iter().map(move |volume| (volume, pod)));
        let mut seen = BTreeMap::new();
        all.find_map(|(volume, pod)| {
            seen.insert(volume, pod)
                .map(|other| format!("{other} and {pod} can both write to {volume}"))
        })
    }
}

/// Finds the first state in which data was at risk: its PV was deleted, will be deleted, is
/// `Released`, or can be bound to any PVC; or two running pods can write to it. Sorts the changes
/// by resource version.
fn broken(namespace: &str, mut events: Vec<Value>) -> Option<String> {
    let version = |event: &Value| {
        text(&event["object"], "/metadata/resourceVersion")
            .parse()
            .unwrap_or(0_u64)
    };
    events.sort_by_key(version);
    let mut state = State::default();
    events.iter().find_map(|event| {
        state.change(namespace, event);
        state
            .broken()
            .map(|what| format!("at version {}: {what}", version(event)))
    })
}

#[test]
fn data_at_risk_is_detected() {
    let volume = |version: u32, name: &str, claim: &str, phase: &str, policy: &str| {
        json!({
            "type": "MODIFIED",
            "object": {
                "kind": "PersistentVolume",
                "metadata": {"name": name, "resourceVersion": version.to_string()},
                "spec": {
                    "claimRef": {"namespace": "shop", "name": claim, "uid": claim},
                    "persistentVolumeReclaimPolicy": policy,
                },
                "status": {"phase": phase},
            },
        })
    };
    let pod = |version: u32, name: &str, claim: &str, state: &str| {
        json!({"type": "MODIFIED", "object": {
            "kind": "Pod", "metadata": {"name": name, "resourceVersion": version.to_string()},
            "spec": {
                "containers": [{"volumeMounts": [{"name": "data"}]}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
            },
            "status": {"containerStatuses": [{"state": {state: {}}}]},
        }})
    };
    let bound = volume(1, "old", "data-db-2", "Bound", "Delete");
    let kept = volume(2, "old", "data-db-2", "Bound", "Retain");
    let copy = volume(3, "new", "kubectl-stateful-data-db-2", "Bound", "Retain");
    let copies = pod(4, "copies", "kubectl-stateful-data-db-2", "running");
    let moved = [
        bound.clone(),
        kept.clone(),
        copy.clone(),
        copies.clone(),
        pod(5, "copies", "kubectl-stateful-data-db-2", "terminated"),
        volume(6, "old", "kubectl-stateful-kept", "Available", "Retain"),
        volume(7, "new", "data-db-2", "Bound", "Retain"),
        pod(8, "db-2", "data-db-2", "running"),
        volume(9, "new", "data-db-2", "Bound", "Delete"),
    ];
    assert_eq!(broken("shop", moved.to_vec()), None);
    let gone = json!({
        "type": "DELETED",
        "object": volume(3, "old", "data-db-2", "Released", "Retain")["object"],
    });
    let mut free = volume(3, "old", "data-db-2", "Available", "Retain");
    free["object"]["spec"]["claimRef"] = Value::Null;
    for (events, expected) in [
        (
            vec![
                bound.clone(),
                volume(2, "old", "data-db-2", "Released", "Delete"),
            ],
            "is Released, and will be deleted",
        ),
        (vec![bound, kept.clone(), free], "can be bound to any PVC"),
        (vec![kept.clone(), gone], "was deleted"),
        (
            vec![
                kept.clone(),
                volume(3, "old", "data-db-2", "Released", "Retain"),
            ],
            "looks unused",
        ),
        (
            vec![
                kept,
                copy,
                copies,
                volume(6, "new", "data-db-2", "Bound", "Retain"),
                pod(7, "db-2", "data-db-2", "running"),
            ],
            "can both write to new",
        ),
    ] {
        let found = broken("shop", events).unwrap_or_default();
        assert!(found.contains(expected), "{expected}: {found}");
    }
}
