//! The revisions of a pod template, and their differences.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ContainerName, ContainerState, Pod, Uid, UpdateStrategy, Workload};
use crate::phrase::{mask, name_or_quote};

/// Whether the value of a field is shown. Others, such as `env` and `args`, may contain passwords.
fn is_public(path: &[&str]) -> bool {
    match path {
        ["spec", "containers" | "initContainers", _, field @ ..] => {
            matches!(
                field,
                ["image"] | ["resources", ..] | [_, "httpGet" | "tcpSocket", "port" | "path"]
            )
        }
        _ => matches!(
            path,
            ["spec", "nodeSelector", _] | ["spec", "volumes", _, "secret" | "configMap", _]
        ),
    }
}

/// Whether the first argument of a container names a program, such as a start script, that an
/// entrypoint would run instead of the server.
pub fn is_other_program(argument: &str) -> bool {
    let servers = [
        "postgres",
        "mysqld",
        "mariadbd",
        "redis-server",
        "valkey-server",
    ];
    !argument.starts_with('-') && !servers.contains(&argument)
}

/// The fields of a container that may decide which data it starts with, in which role, and whether
/// a Service reaches it.
fn startup(container: &Value) -> Vec<&Value> {
    let is_about_data = |variable: &&Value| {
        let name = variable["name"].as_str().unwrap_or_default();
        [
            "PGDATA",
            "DIR",
            "CLUSTER",
            "REPLICATION_MODE",
            "BOOTSTRAP",
            "AOF",
            "MASTER_HOST",
            "PRIMARY_HOST",
        ]
        .iter()
        .any(|word| name.contains(word))
    };
    // The arguments of a command are often a script.
    let args = container["args"].to_string().replace('_', "-");
    let options = [
        "dir",
        "\"-D",
        ".conf",
        "-file",
        "filename",
        "appendonly",
        "replicaof",
        "slaveof",
        "read-only",
        "server-id",
        "cluster",
    ];
    let args_matter = !container["command"].is_null()
        || container["args"][0].as_str().is_some_and(is_other_program)
        || options.iter().any(|option| args.contains(option));
    let script = args_matter.then_some(&container["args"]);
    let variables = container["env"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(is_about_data);
    [
        "command",
        "workingDir",
        "volumeMounts",
        "ports",
        "lifecycle",
        "envFrom",
    ]
    .iter()
    .map(|field| &container[field])
    .chain(script)
    .chain(variables)
    .collect()
}

/// A pod that becomes ready and fails again within this time has never worked.
const FIRST_MOMENTS: SignedDuration = SignedDuration::from_secs(30);

/// The longest round of a crash loop: the back-off of the kubelet, and an attempt.
const CRASH_ROUND: SignedDuration = SignedDuration::from_mins(6);

/// The kubelet doubles its wait before each restart of a container, within these limits.
const FIRST_BACK_OFF: SignedDuration = SignedDuration::from_secs(10);
const MAX_BACK_OFF: SignedDuration = SignedDuration::from_mins(5);

/// The kubelet notices the end of a back-off only at its next look at the pod.
const RESTART_TIME: SignedDuration = SignedDuration::from_secs(15);

/// More than a month of crashes. A report may have any number.
const MAX_COUNTED_RESTARTS: u32 = 10_000;

/// A pod that is created within this time of its revision was replaced for it.
const ROLLOUT_TIME: SignedDuration = SignedDuration::from_hours(1);

/// The change of the template since which a member has not worked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct LastChange {
    pub pod_uid: Uid,
    /// The name of the revision before it.
    pub revision: String,
    pub number: u64,
    /// The images of that revision, by container.
    pub images: BTreeMap<String, String>,
    /// The fields of the pod's spec that it has changed, the images first.
    pub differences: Vec<FieldChange>,
}

impl LastChange {
    /// Whether a pod has the current template, and has failed since its creation, while no other of
    /// the `pods` of its StatefulSet works with that template.
    pub fn is_suspected(set: &Workload, pod: &Pod, pods: &[&Pod], now: Timestamp) -> bool {
        let is_updated = |pod: &Pod| pod.revision() == Some(&set.status.update_revision);
        let works = |pod: &&Pod| is_updated(pod) && pod.is_ready() && pod.restarts() == 0;
        if set.generation <= 1 || !is_updated(pod) || pods.iter().any(works) {
            return false;
        }

        let was_revision_ready = was_ready(set, &set.status.update_revision);
        // Without a readiness probe, a crashing container is ready for a moment at each start.
        let is_unprobed = |state: &&ContainerState| {
            let mut specs = pod.containers.iter();
            specs.any(|spec| spec.name == state.name && !spec.readiness_probe)
        };
        let has_always_crashed = |state: &ContainerState| {
            let limit = if was_revision_ready {
                time_of_crashes(state)
            } else {
                CRASH_ROUND.saturating_mul(i32::try_from(state.restarts).unwrap_or(i32::MAX))
            };
            let age = pod.meta.created.map(|created| now.duration_since(created));
            state.restarts > 0 && age.is_some_and(|age| age <= limit)
        };
        let mut unprobed = pod.container_states.iter().filter(is_unprobed);
        if unprobed.any(has_always_crashed) {
            return true;
        }

        let since = |kind| pod.condition(kind).and_then(|condition| condition.since);
        let was_never_ready = !pod.is_ready()
            && since("Ready")
                .zip(since("PodScheduled").or(pod.meta.created))
                .is_none_or(|(unready, started)| unready.duration_since(started) <= FIRST_MOMENTS);
        was_never_ready && !was_revision_ready
    }

    /// Compares the revision of a [suspected](Self::is_suspected) pod with the one before. `None`
    /// if earlier pods may have worked with it, or only labels and annotations differ.
    pub fn find(set: &Workload, pod: &Pod, revisions: &[Revision]) -> Option<Self> {
        let own = revisions
            .iter()
            .find(|revision| Some(revision.name.as_str()) == pod.revision())?;
        let was_ready = |revision: &Revision| was_ready(set, &revision.name);
        let earlier = revisions
            .iter()
            .filter(|revision| revision.name != own.name)
            .max_by_key(|revision| (was_ready(revision), revision.number))?;
        let is_first_pod = (pod.meta.created.zip(own.created))
            .is_none_or(|(pod, revision)| pod.duration_since(revision) <= ROLLOUT_TIME);
        if !was_ready(earlier) && !is_first_pod {
            return None;
        }

        let mut changes = field_changes(&earlier.template, &own.template);
        changes.retain(|(field, _)| *field != ChangedField::Metadata);
        changes.sort_by(|(left, _), (right, _)| left.cmp(right));
        let images = pod.containers.iter().filter_map(|container| {
            let image = earlier.image_of(&container.name)?;
            Some((container.name.to_string(), image.to_owned()))
        });
        (!changes.is_empty()).then(|| Self {
            pod_uid: pod.meta.uid.clone(),
            revision: earlier.name.clone(),
            number: earlier.number,
            images: images.collect(),
            differences: changes.into_iter().map(|(_, change)| change).collect(),
        })
    }
}

/// Whether all pods were ready with a revision: only then does it become the current one. With
/// `OnDelete`, that is unknown.
fn was_ready(set: &Workload, revision: &str) -> bool {
    set.update != UpdateStrategy::OnDelete && revision == set.status.current_revision
}

/// The greatest age of a pod whose container has failed at every start as it did at the last one.
/// In an older pod, it has run for longer once.
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>
fn time_of_crashes(state: &ContainerState) -> SignedDuration {
    let last = state.last_end.as_ref();
    let attempt = last.and_then(|end| Some(end.at?.duration_since(end.started?)));
    let attempt = attempt.unwrap_or_default().min(CRASH_ROUND) + RESTART_TIME;

    let mut total = FIRST_MOMENTS + attempt;
    let mut back_off = FIRST_BACK_OFF;
    for _ in 0..state.restarts.min(MAX_COUNTED_RESTARTS) {
        total += back_off + attempt;
        back_off = (back_off * 2).min(MAX_BACK_OFF);
    }
    total
}

/// A `ControllerRevision` of a StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// Its name, as in the label of a pod.
    pub name: String,
    /// Its number, as `kubectl rollout history` shows it.
    pub number: u64,
    pub created: Option<Timestamp>,
    /// The pod template. It may contain passwords, so it is never stored.
    pub template: Value,
}

impl Revision {
    /// Whether a user means it by this word: its number, its name, or the hash in its name.
    pub fn is_called(&self, word: &str) -> bool {
        word == self.name
            || word == self.number.to_string()
            || self.name.rsplit('-').next() == Some(word)
    }

    /// Describes each field that differs in another revision: "containers.db.image postgres:17.1 ->
    /// postgres:17.2".
    pub fn changes(&self, other: &Self) -> Vec<String> {
        template_changes(&self.template, &other.template)
            .into_iter()
            .map(|change| change.description)
            .collect()
    }

    /// Whether the containers of another revision start in the same way and in the same
    /// directories, or are new and mount nothing.
    pub fn starts_like(&self, other: &Self) -> bool {
        let volumes = |one: &Self| {
            one.template["spec"]["volumes"]
                .as_array()
                .cloned()
                .unwrap_or_default()
        };
        // A volume may have the start script or the configuration.
        let is_replaced = |old: &Value| {
            volumes(other)
                .iter()
                .any(|new| new["name"] == old["name"] && new != old)
        };
        !volumes(self).iter().any(is_replaced)
            && ["initContainers", "containers"].into_iter().all(|kind| {
                let [old, new] = [self, other].map(|one| {
                    one.template["spec"][kind]
                        .as_array()
                        .map_or(&[][..], Vec::as_slice)
                });
                new.iter().all(
                    |new| match old.iter().find(|old| old["name"] == new["name"]) {
                        Some(old) => startup(old) == startup(new),
                        None => new["volumeMounts"].is_null(),
                    },
                )
            })
    }

    fn image_of(&self, name: &ContainerName) -> Option<&str> {
        let containers = self.template["spec"]["containers"].as_array()?;
        let container = containers
            .iter()
            .find(|container| container["name"] == name.as_str())?;
        container["image"].as_str()
    }

    /// The images of its containers.
    pub fn images(&self) -> Vec<String> {
        let containers = self.template["spec"]["containers"]
            .as_array()
            .into_iter()
            .flatten();
        containers
            .filter_map(|container| Some(container["image"].as_str()?.to_owned()))
            .collect()
    }
}

/// A field that differs between two pod templates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplateDifference {
    pub field: ChangedField,
    /// "containers.db.image postgres:17.1 -> postgres:17.2"
    pub description: String,
}

/// The kinds of fields in a pod template, the most important one first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangedField {
    /// The image of a container or an init container that both templates have.
    Image {
        from: String,
        to: String,
    },
    Spec,
    Metadata,
}

/// What has become of a field. A report stores its parts apart, so that its sender cannot make a
/// sentence of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FieldChange {
    /// "containers.db.image"
    pub field: String,
    pub edit: FieldEdit,
}

/// It has values only if they cannot be secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum FieldEdit {
    Added(Option<String>),
    Removed,
    Changed,
    Replaced { old: String, new: String },
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let field = name_or_quote(&self.field);
        match &self.edit {
            FieldEdit::Added(None) => write!(f, "{field} added"),
            FieldEdit::Added(Some(new)) => write!(f, "{field} added {}", name_or_quote(new)),
            FieldEdit::Removed => write!(f, "{field} removed"),
            FieldEdit::Changed => write!(f, "{field} changed"),
            FieldEdit::Replaced { old, new } => {
                write!(
                    f,
                    "{field} {} -> {}",
                    name_or_quote(old),
                    name_or_quote(new)
                )
            }
        }
    }
}

pub(super) fn template_changes(old: &Value, new: &Value) -> Vec<TemplateDifference> {
    let describe = |(field, change): (ChangedField, FieldChange)| TemplateDifference {
        field,
        description: change.to_string(),
    };
    field_changes(old, new).into_iter().map(describe).collect()
}

fn field_changes(old: &Value, new: &Value) -> Vec<(ChangedField, FieldChange)> {
    let (old, new) = (fields(old), fields(new));
    let paths: BTreeSet<_> = old
        .keys()
        .chain(new.keys())
        .filter(|path| old.get(*path) != new.get(*path))
        .collect();
    let describe = |path: &Vec<&str>| {
        let is_public = is_public(path);
        // The query of a probe may have a token.
        let text = |value: &Value| match value.as_str() {
            Some(text) => mask(text.split_inclusive('?').next().unwrap_or_default()),
            None => value.to_string(),
        };
        let edit = match (old.get(path), new.get(path)) {
            (Some(old), Some(new)) if is_public => FieldEdit::Replaced {
                old: text(old),
                new: text(new),
            },
            (None, Some(new)) if is_public => FieldEdit::Added(Some(text(new))),
            (None, _) => FieldEdit::Added(None),
            (_, None) => FieldEdit::Removed,
            (Some(_), Some(_)) => FieldEdit::Changed,
        };
        let field = match (path.as_slice(), old.get(path), new.get(path)) {
            (["spec", "containers" | "initContainers", _, "image"], Some(old), Some(new)) => {
                ChangedField::Image {
                    from: text(old),
                    to: text(new),
                }
            }
            (["metadata", ..], _, _) => ChangedField::Metadata,
            _ => ChangedField::Spec,
        };
        let name = mask(&path.strip_prefix(&["spec"]).unwrap_or(path).join("."));
        (field, FieldChange { field: name, edit })
    };
    paths.into_iter().map(describe).collect()
}

/// All values by their paths. The items of a list are addressed by their names; a list without
/// names is one value.
pub(super) fn fields(template: &Value) -> BTreeMap<Vec<&str>, &Value> {
    let (mut fields, mut pending) = (BTreeMap::new(), vec![(Vec::new(), template)]);
    while let Some((path, value)) = pending.pop() {
        let children: Option<Vec<(&str, &Value)>> = match value {
            Value::Object(map) => Some(
                map.iter()
                    .map(|(key, value)| (key.as_str(), value))
                    .collect(),
            ),
            Value::Array(items) => items
                .iter()
                .map(|item| Some((item["name"].as_str()?, item)))
                .collect(),
            Value::Null => Some(Vec::new()),
            Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
        };
        match children {
            Some(children) => {
                let children = children.into_iter().filter(|(key, name)| {
                    *key != "name" || name.as_str().is_none_or(|name| path.last() != Some(&name))
                });
                pending.extend(children.map(|(key, child)| ([&path[..], &[key]].concat(), child)));
            }
            None => fields.extend([(path, value)]),
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn revision(container: &Value) -> Revision {
        Revision {
            name: "db-5f54".to_owned(),
            number: 2,
            created: None,
            template: json!({"spec": {"containers": [container]}}),
        }
    }

    #[test]
    fn scripts_and_data_directories_change_the_start_but_other_settings_do_not() {
        let starts_alike = |old: Value, new: Value| revision(&old).starts_like(&revision(&new));
        let env = |name: &str| json!({"name": "db", "env": [{"name": name, "value": "/data/new"}]});
        assert!(
            starts_alike(json!({"name": "db"}), env("TZ"))
                && !starts_alike(json!({"name": "db"}), env("PGDATA"))
        );
        let args =
            |command: Value, arg: &str| json!({"name": "db", "command": command, "args": [arg]});
        assert!(starts_alike(
            args(Value::Null, "-a"),
            args(Value::Null, "-b")
        ));
        assert!(!starts_alike(
            args(Value::Null, "a.sh"),
            args(Value::Null, "b.sh")
        ));
        assert!(!starts_alike(
            args(json!(["sh"]), "a"),
            args(json!(["sh"]), "b")
        ));
    }

    #[test]
    fn changes_show_no_value_that_may_be_a_password() {
        let env = |value: &str| json!([{"name": "image", "value": value}]);
        let old = revision(&json!({
            "name": "db",
            "image": "postgres:17.1",
            "env": env("one"),
            "args": ["-p", "one"],
        }));
        let limits = json!({"limits": {"memory": "1Gi"}});
        let new = revision(&json!({
            "name": "db",
            "image": "postgres:17.2",
            "env": env("two"),
            "resources": limits,
        }));
        let expected = [
            "containers.db.args removed",
            "containers.db.env.image.value changed",
            "containers.db.image postgres:17.1 -> postgres:17.2",
            "containers.db.resources.limits.memory added 1Gi",
        ];
        assert_eq!(old.changes(&new), expected);
        let probe = |path: &str| {
            revision(&json!({"name": "db", "livenessProbe": {"httpGet": {"path": path}}}))
        };
        assert_eq!(
            probe("/a").changes(&probe("/b?token=one")),
            ["containers.db.livenessProbe.httpGet.path /a -> /b?"]
        );
    }
}
