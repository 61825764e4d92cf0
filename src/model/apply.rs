//! What an object becomes when a manifest is applied to it.
//!
//! Each tool sets the fields of the manifest, and removes those that only its earlier manifest had.
//! The object records which those are: in its last applied manifest, or in its managed fields.
//! <https://kubernetes.io/docs/reference/using-api/server-side-apply/#field-management>

use serde_json::{Map, Value, json};

use super::manifest::{RESTARTED_AT, normalise};

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The managers that apply no manifest of a user.
const OF_KUBERNETES: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

/// The managers that refuse to take a field from another one. Flux and Argo CD force that.
const WITHOUT_FORCE: [&str; 2] = ["helm", "kubectl"];

/// The fields that the API server keeps, or that Helm adds to the output of its templates.
const NEVER_REMOVED: [&str; 12] = [
    "clusterIP",
    "clusterIPs",
    "healthCheckNodePort",
    "ipFamilies",
    "ipFamilyPolicy",
    "nodePort",
    "volumeName",
    "meta.helm.sh/release-name",
    "meta.helm.sh/release-namespace",
    "helm.toolkit.fluxcd.io/name",
    LAST_APPLIED,
    RESTARTED_AT,
];

/// The result of an apply.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// The object before it.
    pub before: Value,
    pub after: Value,
    /// The fields of the spec that are assumed to stay, although the apply may remove them.
    pub uncertain: Vec<String>,
    /// The fields on which the apply fails, each with the manager that has set it.
    pub conflicts: Vec<(String, String)>,
    /// Why the API server has refused the result in a dry run.
    pub rejection: Option<String>,
}

/// What an object records about one of its values.
#[derive(Clone)]
enum Record<'a> {
    /// The same value in the last manifest of `kubectl apply`; `Null` if that had none.
    LastApplied(&'a Value),
    Managed {
        /// The entry of the tool that applies the manifests.
        own: Option<&'a Value>,
        others: Vec<(&'a str, &'a Value)>,
        /// Helm 3 is not: it compares with its last manifest, which is in a Secret.
        is_server_side: bool,
    },
    Missing,
}

/// What happens to a value that the manifest lacks.
enum Fate {
    Removed,
    Kept,
    Unknown,
    /// Each of its fields has its own.
    Split,
}

/// A set of managed fields without members stands for a value that is managed as a whole.
fn is_leaf(fields: &Value) -> bool {
    fields.as_object().is_some_and(Map::is_empty)
}

impl<'a> Record<'a> {
    /// Also returns whether a conflict fails the apply.
    fn of(object: &'a Value, last_applied: Option<&'a Value>) -> (Self, bool) {
        let entries = object["metadata"]["managedFields"].as_array();
        let manager = |entry: &'a Value| entry["manager"].as_str().unwrap_or_default();
        let of_users = entries.into_iter().flatten().filter(|entry| {
            entry["subresource"] != "status" && !OF_KUBERNETES.contains(&manager(entry))
        });
        // The tool that has installed an object has most of its fields.
        let tool = of_users
            .clone()
            .max_by_key(|entry| entry["fieldsV1"].to_string().len());
        let is_server_side = tool.is_some_and(|tool| tool["operation"] == "Apply");
        let Some(tool) = tool.filter(|tool| is_server_side || manager(tool) == "helm") else {
            return (last_applied.map_or(Self::Missing, Self::LastApplied), false);
        };
        let others = of_users.filter(|entry| !std::ptr::eq(*entry, tool));
        let record = Self::Managed {
            own: Some(&tool["fieldsV1"]),
            others: others.map(|one| (manager(one), &one["fieldsV1"])).collect(),
            is_server_side,
        };
        let can_conflict = is_server_side && WITHOUT_FORCE.contains(&manager(tool));
        (record, can_conflict)
    }

    fn child(
        &self,
        in_manifest: impl Fn(&'a Value) -> Option<&'a Value>,
        in_fields: impl Fn(&'a Value) -> Option<&'a Value>,
    ) -> Self {
        let managed = |fields| in_fields(fields).or(is_leaf(fields).then_some(fields));
        match self {
            Self::LastApplied(last) => Self::LastApplied(in_manifest(last).unwrap_or(&Value::Null)),
            Self::Managed {
                own,
                others,
                is_server_side,
            } => Self::Managed {
                own: own.and_then(managed),
                others: others
                    .iter()
                    .filter_map(|(name, fields)| Some((*name, managed(fields)?)))
                    .collect(),
                is_server_side: *is_server_side,
            },
            Self::Missing => Self::Missing,
        }
    }

    fn field(&self, name: &str) -> Self {
        let key = format!("f:{name}");
        self.child(|last| last.get(name), |fields| fields.get(&key))
    }

    /// `key` is the field that identifies the items of the list.
    fn item(&self, key: &str, item: &Value) -> Self {
        let is_same = |other: &Value| other[key] == item[key];
        let is_its_name = |name: &str| {
            let keys = name.strip_prefix("k:").map(serde_json::from_str::<Value>);
            keys.is_some_and(|keys| keys.is_ok_and(|keys| is_same(&keys)))
        };
        self.child(
            |last| last.as_array()?.iter().find(|other| is_same(other)),
            |fields| {
                let mut all = fields.as_object()?.iter();
                all.find_map(|(name, fields)| is_its_name(name).then_some(fields))
            },
        )
    }

    fn fate(&self) -> Fate {
        match self {
            Self::LastApplied(Value::Null) => Fate::Kept,
            Self::LastApplied(_) => Fate::Removed,
            Self::Managed {
                own,
                others,
                is_server_side,
            } => match own {
                Some(_) if others.is_empty() => Fate::Removed,
                Some(own) if !is_leaf(own) => Fate::Split,
                _ if *is_server_side || others.is_empty() => Fate::Kept,
                // Only who has created a list or an item manages it as a whole.
                None if others.iter().any(|(_, fields)| fields.get(".").is_some()) => Fate::Kept,
                // A manager takes each field that it changes, also one of Helm's manifest.
                _ => Fate::Unknown,
            },
            Self::Missing => Fate::Unknown,
        }
    }

    /// Another manager of the whole value.
    fn rival(&self) -> Option<&'a str> {
        let Self::Managed { others, .. } = self else {
            return None;
        };
        let (name, _) = others.iter().find(|(_, fields)| is_leaf(fields))?;
        Some(name)
    }

    fn is_server_side(&self) -> bool {
        matches!(self, Self::Managed { is_server_side, .. } if *is_server_side)
    }
}

/// The field by which the items of a list are merged; `None` for a list that is replaced.
fn merge_key(path: &[&str]) -> Option<&'static str> {
    Some(match path {
        ["spec", "ports"] => "port",
        [.., "ports"] => "containerPort",
        [.., "volumeMounts"] => "mountPath",
        [.., "volumeDevices"] => "devicePath",
        [.., "hostAliases"] => "ip",
        [.., "topologySpreadConstraints"] => "topologyKey",
        [
            ..,
            "containers" | "initContainers" | "env" | "volumes" | "imagePullSecrets",
        ] => "name",
        _ => return None,
    })
}

impl Applied {
    pub fn new(live: &Value, manifest: &Value) -> Self {
        let annotation = live["metadata"]["annotations"][LAST_APPLIED].as_str();
        let last_applied = annotation.and_then(|text| serde_json::from_str(text).ok());
        let (record, can_conflict) = Record::of(live, last_applied.as_ref());
        let mut applied = Self::default();

        let mut after = live.clone();
        let (path, spec) = (&["spec"], record.field("spec"));
        after["spec"] = applied.merge(path, &live["spec"], &manifest["spec"], &spec);
        let metadata = record.field("metadata");
        for map in ["labels", "annotations"] {
            let (old, new) = (&live["metadata"][map], &manifest["metadata"][map]);
            let new = if new.is_null() { &json!({}) } else { new };
            after["metadata"][map] =
                applied.merge(&["metadata", map], old, new, &metadata.field(map));
        }
        if !can_conflict {
            applied.conflicts.clear();
        }
        Self {
            before: live.clone(),
            after,
            ..applied
        }
    }

    /// A value that the manifest has.
    fn merge(&mut self, path: &[&str], old: &Value, new: &Value, record: &Record<'_>) -> Value {
        if record.is_server_side()
            && let Some(rival) = record.rival()
        {
            let [.., parent, key] = path else {
                return new.clone();
            };
            if !old.is_null() && normalise(parent, key, old) != normalise(parent, key, new) {
                self.conflicts.push((path.join("."), rival.to_owned()));
            }
            return new.clone();
        }
        match (old, new, merge_key(path)) {
            (Value::Object(old), Value::Object(new), _) => {
                Value::Object(self.merge_fields(path, old, new, record))
            }
            (Value::Array(old), Value::Array(new), Some(key)) => {
                Value::Array(self.merge_items(path, key, old, new, record))
            }
            _ => new.clone(),
        }
    }

    fn merge_fields(
        &mut self,
        path: &[&str],
        old: &Map<String, Value>,
        new: &Map<String, Value>,
        record: &Record<'_>,
    ) -> Map<String, Value> {
        let mut merged = new.clone();
        merged.retain(|_, value| !value.is_null());
        for (name, value) in old {
            let (path, record) = ([path, &[name.as_str()]].concat(), record.field(name));
            let result = match new.get(name) {
                // In a patch, null deletes.
                Some(Value::Null) if name == "replicas" && !record.is_server_side() => None,
                Some(Value::Null) | None => self.leftover(&path, value, &record),
                Some(written) => Some(self.merge(&path, value, written, &record)),
            };
            merged.extend(result.map(|value| (name.clone(), value)));
        }
        merged
    }

    fn merge_items(
        &mut self,
        path: &[&str],
        key: &str,
        old: &[Value],
        new: &[Value],
        record: &Record<'_>,
    ) -> Vec<Value> {
        // One port may be listed for TCP and for UDP.
        let is_same = |one: &Value, other: &Value| {
            let is_udp = |item: &Value| item["protocol"] == "UDP";
            one[key] == other[key] && is_udp(one) == is_udp(other)
        };
        let mut merged = Vec::new();
        for written in new {
            let path = [path, &[written["name"].as_str().unwrap_or_default()]].concat();
            merged.push(match old.iter().find(|item| is_same(item, written)) {
                Some(item) => self.merge(&path, item, written, &record.item(key, item)),
                None => written.clone(),
            });
        }
        for (index, item) in old.iter().enumerate() {
            if !new.iter().any(|written| is_same(item, written))
                && matches!(record.item(key, item).fate(), Fate::Kept)
            {
                merged.insert(index.min(merged.len()), item.clone());
            }
        }
        merged
    }

    /// What remains of a field that the manifest lacks. If that is unknown, it is the outcome that
    /// the rules of `diff` can judge: most fields are gone.
    fn leftover(&mut self, path: &[&str], old: &Value, record: &Record<'_>) -> Option<Value> {
        if NEVER_REMOVED.contains(path.last()?) || path == MANAGED_BY {
            return Some(old.clone());
        }
        match (record.fate(), path) {
            (Fate::Kept, _) | (Fate::Unknown, ["metadata", ..] | ["spec", "storageClassName"]) => {
                Some(old.clone())
            }
            (Fate::Unknown, ["spec", field @ ("replicas" | "updateStrategy")]) => {
                if !normalise("spec", field, old).is_null() {
                    self.uncertain.push((*field).to_owned());
                }
                Some(old.clone())
            }
            (Fate::Split, _) if old.is_object() => Some(self.merge(path, old, &json!({}), record)),
            (Fate::Split, _) if merge_key(path).is_some() => {
                Some(self.merge(path, old, &json!([]), record))
            }
            (Fate::Removed | Fate::Unknown | Fate::Split, _) => None,
        }
    }
}

/// Helm adds this label to every object.
const MANAGED_BY: [&str; 3] = ["metadata", "labels", "app.kubernetes.io/managed-by"];
