//! Manifests that are not applied yet, and how they differ from the objects of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;
use serde_json::{Map, Value, json};

use super::revision::{ChangedField, TemplateDifference, fields, template_changes};
use super::{ContainerName, Labels, Namespace, Snapshot, Workload, image_tag, parse_quantity};
use crate::phrase::{name_or_quote, quantity};

/// The annotation of each object that Helm has applied, with its release.
pub const RELEASE_ANNOTATION: &str = "meta.helm.sh/release-name";

/// The field of a StatefulSet with the templates of its PVCs.
pub const CLAIM_TEMPLATES: &str = "volumeClaimTemplates";

/// The fields in the spec of a StatefulSet that no update may change.
/// <https://github.com/kubernetes/kubernetes/blob/v1.34.0/pkg/apis/apps/validation/validation.go>
pub const IMMUTABLE_FIELDS: [&str; 4] = [
    "selector",
    "serviceName",
    "podManagementPolicy",
    CLAIM_TEMPLATES,
];

/// `kubectl rollout restart` adds it, and no upgrade removes it.
pub(super) const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The maps whose keys a user chooses.
const FREE_MAPS: [&str; 4] = ["labels", "matchLabels", "annotations", "nodeSelector"];

/// The objects that a user is about to apply. They have none of a kind that may be secret.
#[derive(Clone, Debug, Default)]
pub struct Manifests {
    /// StatefulSets, Services, PDBs, NetworkPolicies, PVCs, and the Deployments that mount one.
    pub objects: Snapshot,
    /// The names of all Deployments.
    pub deployments: Vec<String>,
    /// The spec of each StatefulSet, by its name.
    pub specs: BTreeMap<String, SetSpec>,
    /// The `ports` of each Service as they are written, by its name.
    pub ports: BTreeMap<String, Value>,
    /// All of these objects, whole.
    pub raw: RawObjects,
    pub sources: Sources,
}

/// Whole objects of one namespace, by their kinds and names. They may contain passwords, so they
/// are never stored.
pub type RawObjects = BTreeMap<(String, String), Value>;

/// Where manifests come from.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// Their names, as a screen shows them.
    pub files: Vec<String>,
    /// The number of objects of all kinds.
    pub objects: usize,
    /// The number of those that are not compared, by their kinds.
    pub left_out: BTreeMap<String, usize>,
    pub coverage: Coverage,
}

/// How much of a Helm release manifests are. Helm deletes what a new version lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Coverage {
    WholeRelease,
    /// The output of a small chart, or a part of that of a larger one.
    OneTemplate,
    #[default]
    Unknown,
}

/// The labels, the annotations and the fields of the spec in which two versions of an object
/// differ.
pub fn changed_paths(before: &Value, after: &Value) -> Vec<Vec<String>> {
    let reduced = |object: &Value| {
        let map = |name: &str| normalise("metadata", name, &object["metadata"][name]);
        json!({
            "metadata": {"labels": map("labels"), "annotations": map("annotations")},
            "spec": normalise("", "spec", &object["spec"]),
        })
    };
    let (before, after) = (reduced(before), reduced(after));
    let (before, after) = (fields(&before), fields(&after));
    let paths: BTreeSet<&Vec<&str>> = before.keys().chain(after.keys()).collect();
    let changed = paths
        .into_iter()
        .filter(|path| before.get(*path) != after.get(*path));
    changed
        .map(|path| path.iter().map(ToString::to_string).collect())
        .collect()
}

impl Manifests {
    /// The StatefulSet of this name, with its spec.
    pub fn set(&self, name: &str) -> Option<(&Workload, &SetSpec)> {
        let mut sets = self.objects.workloads.iter();
        sets.find(|set| set.meta.name == name)
            .zip(self.specs.get(name))
    }

    pub fn service(&self, name: &str) -> Option<&super::Service> {
        let mut services = self.objects.services.iter();
        services.find(|service| service.meta.name == name)
    }
}

/// The spec of a StatefulSet. Its pod template may contain passwords, so it is never stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetSpec(pub Value);

/// The specs of running StatefulSets, by their namespaces and names.
pub type SetSpecs = BTreeMap<(Namespace, String), SetSpec>;

impl SetSpec {
    /// Whether it sets a field. One that a manifest omits may keep its value.
    pub fn sets(&self, field: &str) -> bool {
        !self.0[field].is_null()
    }

    /// The immutable fields that differ in another spec.
    pub fn immutable_differences(&self, new: &Self) -> Vec<&'static str> {
        let mut fields = IMMUTABLE_FIELDS.to_vec();
        fields.retain(|field| self.field(field) != new.field(field));
        fields
    }

    /// Describes how a field differs in another spec: "serviceName: db -> db-headless".
    pub fn describe(&self, new: &Self, field: &str) -> Vec<String> {
        let (old, new) = (self.field(field), new.field(field));
        let show = |value: &Value| {
            if value.is_null() && field == "podManagementPolicy" {
                return "OrderedReady".to_owned();
            }
            show_value(value)
        };
        match field {
            CLAIM_TEMPLATES => describe_claim_templates(&old, &new),
            "selector" => vec![describe_selector(&old, &new)],
            _ => vec![format!("{field}: {} -> {}", show(&old), show(&new))],
        }
    }

    /// Describes how the pod template of another spec differs; empty if no pod restarts for it.
    pub fn template_differences(&self, new: &Self) -> Vec<TemplateDifference> {
        let (old, new) = (self.field("template"), new.field("template"));
        let mut changes = template_changes(&old, &new);
        if changes.is_empty() && old != new {
            changes.push(TemplateDifference {
                field: ChangedField::Spec,
                description: "the order or a repeated item of a list changed".to_owned(),
            });
        }
        changes
    }

    /// The words of the command and the arguments of a container.
    pub fn words(&self, container: &ContainerName) -> Vec<&str> {
        let containers = self.0["template"]["spec"]["containers"].as_array();
        let own = containers
            .into_iter()
            .flatten()
            .filter(|one| one["name"] == container.as_str());
        own.flat_map(|one| [&one["command"], &one["args"]])
            .filter_map(Value::as_array)
            .flatten()
            .filter_map(Value::as_str)
            .flat_map(|text| text.split([' ', '\n', '=']))
            .map(|word| word.trim_matches(['"', '\'']))
            .filter(|word| !word.is_empty())
            .collect()
    }

    /// The value of a variable of a container, if the spec itself has it.
    pub fn variable(&self, container: &ContainerName, name: &str) -> Option<&str> {
        let mut containers = self.0["template"]["spec"]["containers"].as_array()?.iter();
        let own = containers.find(|one| one["name"] == container.as_str())?;
        let mut variables = own["env"].as_array()?.iter();
        variables.rfind(|one| one["name"] == name)?["value"].as_str()
    }

    /// A copy with other labels in its pod template.
    pub fn with_labels(&self, labels: &Labels) -> Self {
        let mut spec = self.0.clone();
        if let Some(metadata) = spec.pointer_mut("/template/metadata") {
            metadata["labels"] = json!(labels);
        }
        Self(spec)
    }

    /// A field without what the API server fills in or leaves out.
    fn field(&self, name: &str) -> Value {
        normalise("spec", name, &self.0[name])
    }
}

/// Removes defaults and empty values, and writes each quantity in one way; `Null` if nothing
/// remains. `key` is the name of the field that has this value, and `parent` that of its object.
pub(super) fn normalise(parent: &str, key: &str, value: &Value) -> Value {
    match value {
        Value::Object(fields) if FREE_MAPS.contains(&key) => {
            let mut fields = fields.clone();
            fields.retain(|name, value| name != RESTARTED_AT && !value.is_null());
            non_empty(fields)
        }
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .filter(|(name, _)| !is_filled_in(key, name, value))
                .map(|(name, field)| (name.clone(), normalise(key, name, field)))
                .filter(|(_, field)| !field.is_null());
            non_empty(fields.collect())
        }
        Value::Array(items) if items.is_empty() => Value::Null,
        Value::Array(items) => items
            .iter()
            .map(|item| match item {
                Value::Object(_) => normalise(parent, key, item),
                // An empty argument counts.
                Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_) => item.clone(),
            })
            .collect(),
        _ if is_default(parent, key, value) => Value::Null,
        _ if ["requests", "limits"].contains(&parent)
            || ["sizeLimit", "divisor"].contains(&key) =>
        {
            canonical_quantity(key, value).map_or_else(|| value.clone(), Value::from)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

fn non_empty(fields: Map<String, Value>) -> Value {
    if fields.is_empty() {
        Value::Null
    } else {
        Value::Object(fields)
    }
}

/// Whether the API server derives a field of an object from its other fields, or from its place.
fn is_filled_in(parent: &str, key: &str, object: &Value) -> bool {
    match (parent, key) {
        (CLAIM_TEMPLATES, "apiVersion" | "kind" | "status") | (_, "creationTimestamp") => true,
        ("ports", "targetPort") => object[key] == object["port"],
        ("spec", "serviceAccount") => object["serviceAccountName"] == object[key],
        (_, "imagePullPolicy") => {
            let image = object["image"].as_str().unwrap_or_default();
            let floats = image_tag(image).map_or(!image.contains('@'), |tag| tag == "latest");
            object[key] == if floats { "Always" } else { "IfNotPresent" }
        }
        _ => false,
    }
}

/// <https://github.com/kubernetes/kubernetes/blob/v1.34.0/pkg/apis/core/v1/defaults.go>
fn is_default(parent: &str, key: &str, value: &Value) -> bool {
    let default = match (parent, key) {
        // An empty class is not the default class.
        (_, "storageClassName") => return false,
        _ if value == "" => return true,
        (_, "podManagementPolicy") => json!("OrderedReady"),
        ("spec", "replicas") | (_, "timeoutSeconds" | "successThreshold") => json!(1),
        ("spec", "revisionHistoryLimit") | (_, "periodSeconds") => json!(10),
        ("spec", "progressDeadlineSeconds") => json!(600),
        ("spec", "minReadySeconds") | ("rollingUpdate", "partition") | ("ordinals", "start") => {
            json!(0)
        }
        ("rollingUpdate", "maxSurge" | "maxUnavailable") => json!("25%"),
        ("updateStrategy" | "strategy", "type") => json!("RollingUpdate"),
        (_, "whenDeleted" | "whenScaled") => json!("Retain"),
        ("spec", "type") => json!("ClusterIP"),
        ("spec", "sessionAffinity") => json!("None"),
        ("spec", "internalTrafficPolicy" | "externalTrafficPolicy") => json!("Cluster"),
        ("spec", "allocateLoadBalancerNodePorts") => json!(true),
        ("spec", "publishNotReadyAddresses" | "paused") => json!(false),
        (_, "volumeMode") => json!("Filesystem"),
        (_, "dnsPolicy") => json!("ClusterFirst"),
        ("spec", "restartPolicy") => json!("Always"),
        (_, "schedulerName") => json!("default-scheduler"),
        ("spec", "terminationGracePeriodSeconds") => json!(30),
        (_, "terminationMessagePath") => json!("/dev/termination-log"),
        (_, "terminationMessagePolicy") => json!("File"),
        (_, "protocol") => json!("TCP"),
        ("httpGet", "scheme") => json!("HTTP"),
        ("httpGet", "path") => json!("/"),
        (_, "failureThreshold") => json!(3),
        (_, "defaultMode") => json!(0o644),
        ("fieldRef", "apiVersion") => json!("v1"),
        (_, "divisor") => json!("0"),
        (_, "expirationSeconds") => json!(3600),
        (_, "initialDelaySeconds" | "hostPort") => json!(0),
        (_, "hostNetwork" | "hostPID" | "hostIPC" | "readOnly" | "stdin" | "stdinOnce" | "tty") => {
            json!(false)
        }
        _ => return false,
    };
    *value == default
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a quantity that does not fit is refused by the API server"
)]
fn canonical_quantity(resource: &str, value: &Value) -> Option<String> {
    let amount = value.as_f64().or_else(|| parse_quantity(value.as_str()?))?;
    let thousandths = (amount * 1000.0).round() as u64;
    Some(if !thousandths.is_multiple_of(1000) {
        format!("{thousandths}m")
    } else if resource == "cpu" || thousandths == 0 {
        (thousandths / 1000).to_string()
    } else {
        quantity(thousandths / 1000)
    })
}

fn show_value(value: &Value) -> String {
    match value {
        Value::Null => "none".to_owned(),
        Value::String(text) if text.is_empty() => "\"\"".to_owned(),
        Value::String(text) => name_or_quote(text.as_str()),
        Value::Array(items) => items.iter().map(show_value).join(","),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

fn describe_selector(old: &Value, new: &Value) -> String {
    let (old, new) = (requirements(old), requirements(new));
    let parts = [("adds", &new - &old), ("drops", &old - &new)].into_iter();
    let parts = parts.filter(|(_, changed)| !changed.is_empty());
    let mut parts = parts.map(|(verb, changed)| format!("{verb} {}", changed.iter().join(", ")));
    format!("selector: {}", parts.join("; "))
}

fn requirements(selector: &Value) -> BTreeSet<String> {
    let labels = selector["matchLabels"].as_object().into_iter().flatten();
    let labels =
        labels.map(|(key, value)| format!("{}={}", name_or_quote(key.as_str()), show_value(value)));
    let expressions = selector["matchExpressions"]
        .as_array()
        .into_iter()
        .flatten();
    let expressions = expressions.map(|expression| {
        let parts = ["key", "operator", "values"].map(|part| show_value(&expression[part]));
        parts.join(" ")
    });
    labels.chain(expressions).collect()
}

fn describe_claim_templates(old: &Value, new: &Value) -> Vec<String> {
    let by_name = |templates: &Value| -> BTreeMap<String, Value> {
        let all = templates.as_array().into_iter().flatten();
        all.map(|one| (show_value(&one["metadata"]["name"]), one.clone()))
            .collect()
    };
    let (old, new) = (by_name(old), by_name(new));

    let mut changes = Vec::new();
    for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
        let change = match (old.get(name), new.get(name)) {
            (Some(old), Some(new)) if old == new => continue,
            (Some(old), Some(new)) => describe_claim_template(old, new),
            (Some(_), None) => "removed".to_owned(),
            (None, _) => "added".to_owned(),
        };
        changes.push(format!("volumeClaimTemplate {name}: {change}"));
    }
    if changes.is_empty() {
        changes.push(format!("{CLAIM_TEMPLATES}: another order"));
    }
    changes
}

fn describe_claim_template(old: &Value, new: &Value) -> String {
    let mut changes = Vec::new();
    for section in ["metadata", "spec"] {
        let (old, new) = (&old[section], &new[section]);
        let fields = [old, new].into_iter().filter_map(Value::as_object);
        for key in fields.flat_map(Map::keys).collect::<BTreeSet<_>>() {
            let (old, new) = (&old[key], &new[key]);
            let (old_size, new_size) = (&old["requests"]["storage"], &new["requests"]["storage"]);
            if old_size != new_size {
                let (old, new) = (show_value(old_size), show_value(new_size));
                changes.push(format!("size {old} -> {new}"));
            } else if old != new && (old.is_object() || new.is_object()) {
                changes.push(format!("other {}", name_or_quote(key.as_str())));
            } else if old != new {
                let (old, new) = (show_value(old), show_value(new));
                changes.push(format!("{} {old} -> {new}", name_or_quote(key.as_str())));
            }
        }
    }
    changes.join(", ")
}

/// The templates that have another name in a new StatefulSet: each old name with the new one.
/// Those are mounted at the same path, or are the only one that is removed and added.
pub fn renamed_templates(old: &Workload, new: &Workload) -> BTreeMap<String, String> {
    fn only_in<'w>(one: &'w Workload, other: &Workload) -> Vec<&'w String> {
        let names = one.claim_templates.iter().map(|template| &template.name);
        let is_in_other = |name: &String| other.claim_templates.iter().any(|own| own.name == *name);
        names.filter(|name| !is_in_other(name)).collect()
    }
    fn paths<'w>(set: &'w Workload, volume: &str) -> BTreeSet<&'w String> {
        let mounts = set.template.containers.iter().flat_map(|one| &one.mounts);
        let own = mounts.filter(|(name, _)| name == volume);
        own.map(|(_, path)| path).collect()
    }

    let (removed, mut added) = (only_in(old, new), only_in(new, old));
    let is_only_pair = removed.len() == 1 && added.len() == 1;
    let mut renamed = BTreeMap::new();
    for from in removed {
        let is_same = |to: &&String| is_only_pair || !paths(old, from).is_disjoint(&paths(new, to));
        if let Some(index) = added.iter().position(is_same) {
            renamed.insert(from.clone(), added.remove(index).clone());
        }
    }
    renamed
}

/// How the labels of a pod template change for the selector of a new StatefulSet: `None` removes
/// one. Labels that no selector has are kept, because other tools may have added them.
pub fn label_changes(old: &Workload, new: &Workload) -> BTreeMap<String, Option<String>> {
    let (before, after) = (&old.template.labels, &new.template.labels);
    let selected = old.selector.keys().chain(new.selector.keys());
    let removed = selected
        .filter(|key| before.contains_key(*key) && !after.contains_key(*key))
        .map(|key| (key.clone(), None));
    let set = after
        .iter()
        .filter(|(key, value)| before.get(*key) != Some(value))
        .map(|(key, value)| (key.clone(), Some(value.clone())));
    removed.chain(set).collect()
}

/// The labels of a pod template after its [`label_changes`].
pub fn new_labels(old: &Workload, new: &Workload) -> Labels {
    let labels = &old.template.labels;
    relabelled(labels, labels, &label_changes(old, new))
}

/// The labels of a pod after these changes of its template. One that differs from the template,
/// such as a role, stays.
pub fn relabelled(
    pod: &Labels,
    template: &Labels,
    changes: &BTreeMap<String, Option<String>>,
) -> Labels {
    let mut labels = pod.clone();
    for (key, value) in changes {
        if pod.contains_key(key) && pod.get(key) != template.get(key) {
            continue;
        }
        match value {
            Some(value) => labels.insert(key.clone(), value.clone()),
            None => labels.remove(key),
        };
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(container: &Value, claim: &Value) -> SetSpec {
        SetSpec(json!({
            "template": {"spec": {"containers": [container]}},
            "volumeClaimTemplates": [claim],
        }))
    }

    #[test]
    fn what_the_server_fills_in_or_rewrites_is_no_difference() {
        let written = spec(
            &json!({
                "name": "db",
                "image": "postgres:17",
                "env": [{"name": "EMPTY", "value": ""}],
                "resources": {"requests": {"cpu": 0.5, "memory": "1024Mi"}, "limits": {}},
                "volumeMounts": [{"name": "data", "mountPath": "/d", "readOnly": false}],
            }),
            &json!({"metadata": {"name": "data", "annotations": null}, "spec": {}}),
        );
        let stored = spec(
            &json!({
                "name": "db",
                "image": "postgres:17",
                "imagePullPolicy": "IfNotPresent",
                "terminationMessagePolicy": "File",
                "env": [{"name": "EMPTY"}],
                "resources": {"requests": {"cpu": "500m", "memory": "1Gi"}},
                "volumeMounts": [{"name": "data", "mountPath": "/d"}],
            }),
            &json!({
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": "data"},
                "spec": {"volumeMode": "Filesystem"},
                "status": {"phase": "Pending"},
            }),
        );
        assert_eq!(stored.template_differences(&written), []);
        assert_eq!(stored.immutable_differences(&written), [""; 0]);
    }

    #[test]
    fn an_empty_class_and_the_user_root_are_differences() {
        let claim = json!({"metadata": {"name": "data"}});
        let old = spec(&json!({"name": "db"}), &claim);
        let new = spec(
            &json!({"name": "db", "securityContext": {"runAsUser": 0}}),
            &json!({"metadata": {"name": "data"}, "spec": {"storageClassName": ""}}),
        );
        assert_eq!(old.immutable_differences(&new), [CLAIM_TEMPLATES]);
        assert_eq!(
            old.describe(&new, CLAIM_TEMPLATES),
            ["volumeClaimTemplate data: storageClassName none -> \"\""]
        );
        assert_eq!(
            old.template_differences(&new),
            [TemplateDifference {
                field: ChangedField::Spec,
                description: "containers.db.securityContext.runAsUser added".to_owned()
            }]
        );
    }
}
