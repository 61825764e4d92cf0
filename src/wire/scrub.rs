//! Reduces objects to what a snapshot may contain: the fields that this program reads, without free
//! text that may quote a secret.

use serde_json::{Map, Value, json};

use super::Object;
use crate::model::is_other_program;
use crate::phrase::{Quote, mask};

/// The annotations whose values are read.
const ANNOTATIONS: &[&str] = &[
    "argocd.argoproj.io/tracking-id",
    "kubectl-stateful.io/container",
    "kubectl-stateful.io/database",
    "kubectl-stateful.io/engine",
    "kubectl-stateful.io/keeps-role",
    "kubectl-stateful.io/restarts-as-replica",
    "kubectl-stateful.io/selects-primary",
    crate::model::AMOUNT_ANNOTATION,
    crate::model::DATA_ACCEPTED_ANNOTATION,
    crate::model::DATA_SINCE_ANNOTATION,
    crate::model::FENCE_LABEL,
    crate::model::SCRATCH_ANNOTATION,
    crate::model::STRATEGY_ANNOTATION,
    crate::model::TAKEN_FROM_ANNOTATION,
    crate::model::RELEASE_ANNOTATION,
    crate::model::RENAMED_FROM_ANNOTATION,
    super::storage::RESOURCE_POLICY,
    crate::model::PROVISIONED_BY,
    "storageclass.kubernetes.io/is-default-class",
];

/// The start of the annotations with commands. Only their presence is kept.
const HOOKS: &str = "kubectl-stateful.io/hook-";

/// Replaces a command.
const REMOVED: &str = "(removed)";

/// Keeps only the fields that `T` declares. An object that cannot be decoded is reduced to its name
/// and a field of the wrong type, so that it is still known to be invalid.
pub(crate) fn scrub<T: Object>(mut object: Value) -> Value {
    super::drop_nulls(&mut object);
    let invalid = json!({"metadata": {"name": 0, "namespace": 0, "ownerReferences": [{"uid": 0}]}});
    let decoded = T::deserialize(&object)
        .ok()
        .and_then(|decoded| serde_json::to_value(decoded).ok());
    let is_valid = decoded.is_some();
    let mut declared = decoded.unwrap_or(invalid);
    (declared["apiVersion"], declared["kind"]) = (Value::Null, Value::Null);
    keep_declared(&mut object, &declared);
    remove_free_text(&mut object, "");
    if !is_valid {
        object["metadata"]["labels"] = json!("the object could not be decoded");
    }
    object
}

fn keep_declared(value: &mut Value, declared: &Value) {
    match (value, declared) {
        // Only a scalar is decoded from a value that is not an object.
        (Value::Object(fields), _) => {
            fields.retain(|name, field| {
                declared
                    .get(name)
                    .inspect(|declared| keep_declared(field, declared))
                    .is_some()
            });
        }
        (Value::Array(items), Value::Array(declared)) => {
            items.truncate(declared.len());
            items
                .iter_mut()
                .zip(declared)
                .for_each(|(item, declared)| keep_declared(item, declared));
        }
        (Value::Array(items), _) => items.clear(),
        (_, _) => {}
    }
}

/// `parent` is the name of the field that has this value.
fn remove_free_text(value: &mut Value, parent: &str) {
    match value {
        Value::Object(fields) if parent == "annotations" => keep_known_annotations(fields),
        Value::Object(_)
            if ["labels", "matchLabels", "nodeSelector", "selector"].contains(&parent) => {}
        Value::Object(fields) => {
            // The output of containers, and errors of the runtime that quote their commands.
            if ["status", "terminated", "waiting"].contains(&parent) {
                fields.remove("message");
            }
            if fields
                .remove("args")
                .is_some_and(|args| args[0].as_str().is_some_and(is_other_program))
            {
                fields.insert("args".to_owned(), json!([REMOVED]));
            }
            fields
                .iter_mut()
                .for_each(|(name, field)| remove_free_text(field, name));
        }
        Value::Array(words) if parent == "command" => {
            *words = words.iter().take(1).map(|_| json!(REMOVED)).collect();
        }
        Value::Array(items) => items
            .iter_mut()
            .for_each(|item| remove_free_text(item, parent)),
        Value::String(text) if parent == "message" => {
            *text = without_values(Quote::new(text).unmarked());
        }
        Value::String(text) => *text = mask(text),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn keep_known_annotations(annotations: &mut Map<String, Value>) {
    annotations.retain(|key, _| ANNOTATIONS.contains(&key.as_str()) || key.starts_with(HOOKS));
    for (key, value) in annotations {
        if key.starts_with(HOOKS) {
            *value = json!([REMOVED]).to_string().into();
        } else if let Value::String(text) = value {
            *text = mask(text);
        }
    }
}

/// Removes URLs and assignments from a message of the scheduler, a kubelet or a storage driver.
fn without_values(message: &str) -> String {
    let has_value = |word: &str| {
        word.contains("://") || word.contains('@') || word.len() > 1 && word.contains('=')
    };
    let words: Vec<&str> = message
        .split(' ')
        .map(|word| if has_value(word) { REMOVED } else { word })
        .collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Pod;

    #[test]
    fn an_invalid_object_stays_invalid_without_its_content() {
        let pod =
            json!({"kind": "Pod", "metadata": {"name": "db-0"}, "spec": {"containers": "hunter2"}});
        let scrubbed = scrub::<Pod>(pod);
        assert!(
            !scrubbed.to_string().contains("hunter2") && scrubbed["metadata"]["name"] == "db-0",
            "{scrubbed}"
        );
        assert!(serde_json::from_value::<Pod>(scrubbed).is_err());
    }

    #[test]
    fn messages_of_controllers_lose_urls_and_assignments() {
        let message =
            "rpc error: code = Internal: mount -o password=hunter2 https://u:hunter2@nas failed";
        assert_eq!(
            without_values(message),
            "rpc error: code = Internal: mount -o (removed) (removed) failed"
        );
    }
}
