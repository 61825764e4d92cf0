//! The revisions of a pod template, and their differences.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// The fields whose values are shown. Others, such as `env` and `args`, may contain passwords.
const PUBLIC_FIELDS: [&str; 8] = [
    "image",
    "resources",
    "port",
    "path",
    "nodeSelector",
    "secretName",
    "configMap",
    "kubectl.kubernetes.io/restartedAt",
];

/// A `ControllerRevision` of a StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// Its name, as in the label of a pod.
    pub name: String,
    /// Its number, as `kubectl rollout history` shows it.
    pub number: u64,
    /// The pod template. It may contain passwords, so it is never stored.
    pub template: Value,
}

impl Revision {
    /// Whether a user means it by this word: its number, its name, or the hash in its name.
    #[must_use]
    pub fn is_called(&self, word: &str) -> bool {
        word == self.name || word == self.number.to_string() || self.name.rsplit('-').next() == Some(word)
    }

    /// Describes each field that differs in another revision: "containers.db.image postgres:17.1 -> postgres:17.2".
    #[must_use]
    pub fn changes(&self, other: &Self) -> Vec<String> {
        let (old, new) = (self.fields(), other.fields());
        let paths: BTreeSet<_> = old.keys().chain(new.keys()).filter(|path| old.get(*path) != new.get(*path)).collect();
        let describe = |path: &Vec<&str>| {
            let is_private = path.iter().any(|part| ["env", "command", "args"].contains(part));
            let is_public = !is_private && path.iter().any(|part| PUBLIC_FIELDS.contains(part));
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let change = match (old.get(path), new.get(path)) {
                (Some(old), Some(new)) if is_public => format!("{} -> {}", text(old), text(new)),
                (None, Some(new)) if is_public => format!("added {}", text(new)),
                (None, _) => "added".to_owned(),
                (_, None) => "removed".to_owned(),
                (Some(_), Some(_)) => "changed".to_owned(),
            };
            format!("{} {change}", path.strip_prefix(&["spec"]).unwrap_or(path).join("."))
        };
        paths.into_iter().map(describe).collect()
    }

    /// Whether both have the same images.
    #[must_use]
    pub fn has_images_of(&self, other: &Self) -> bool {
        let is_image = |(path, _): &(Vec<&str>, &Value)| matches!(path[..], ["spec", "containers", _, "image"]);
        self.fields().into_iter().filter(is_image).eq(other.fields().into_iter().filter(is_image))
    }

    /// All values by their paths. The items of a list are addressed by their names; a list without names is one value.
    fn fields(&self) -> BTreeMap<Vec<&str>, &Value> {
        let (mut fields, mut pending) = (BTreeMap::new(), vec![(Vec::new(), &self.template)]);
        while let Some((path, value)) = pending.pop() {
            let children: Option<Vec<(&str, &Value)>> = match value {
                Value::Object(map) => Some(map.iter().map(|(key, value)| (key.as_str(), value)).collect()),
                Value::Array(items) => items.iter().map(|item| Some((item["name"].as_str()?, item))).collect(),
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
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn revision(container: &Value) -> Revision {
        Revision { name: "db-5f54".to_owned(), number: 2, template: json!({"spec": {"containers": [container]}}) }
    }

    #[test]
    fn changes_show_no_value_that_may_be_a_password() {
        let env = |value: &str| json!([{"name": "image", "value": value}]);
        let old = revision(&json!({"name": "db", "image": "postgres:17.1", "env": env("one"), "args": ["-p", "one"]}));
        let limits = json!({"limits": {"memory": "1Gi"}});
        let new = revision(&json!({"name": "db", "image": "postgres:17.2", "env": env("two"), "resources": limits}));
        let expected = [
            "containers.db.args removed",
            "containers.db.env.image.value changed",
            "containers.db.image postgres:17.1 -> postgres:17.2",
            "containers.db.resources.limits.memory added 1Gi",
        ];
        assert_eq!(old.changes(&new), expected);
        assert!(!old.has_images_of(&new) && old.has_images_of(&old));
    }
}
