//! Converts an effect of a journal that can no longer be executed.

use serde_json::{Map, Value, json};

use super::journal::FORMER_OPERATION;
use super::{items, rename, variant};

/// The earlier names of effects, each with that of today.
const EFFECTS: [(&str, &str); 9] = [
    ("await", "poll"),
    ("pass", "pipe"),
    ("tell", "pipeToNewPod"),
    ("handover", "coordinate"),
    ("select", "setServiceSelector"),
    ("readdress", "replaceEndpoint"),
    ("help", "runHelperPod"),
    ("endHelp", "deleteHelperPod"),
    ("holdRollout", "freezeRollout"),
];

/// The same for their fields.
const FIELDS: [(&str, &str); 6] = [
    ("words", "description"),
    ("waits", "waiter"),
    ("acts", "trigger"),
    ("reads", "input"),
    ("out", "tainted"),
    ("held", "frozen"),
];

/// The fields of an effect that may have a command in a pod.
const PROCESSES: [&str; 5] = ["from", "into", "waiter", "trigger", "input"];

/// What is no effect stays as it is, and fails to be read.
pub(super) fn convert(old: &Value) -> Value {
    let Some((name, Value::Object(fields))) = variant(old) else {
        return old.clone();
    };
    let renamed = EFFECTS.iter().find(|(old, _)| *old == name);
    let name = renamed.map_or(name, |(_, new)| new);
    let mut fields = fields.clone();
    for (old, new) in FIELDS {
        rename(&mut fields, old, new);
    }
    replace_commands(&mut fields);

    let mut fields = Value::Object(fields);
    match name {
        "fence" if fields.get("node").is_some() => {
            return taint(&fields["node"], &fields["member"], &fields["fenced"]);
        }
        "relocate" => return relocation(fields),
        // The value was a sentence, which a foreign journal must not have. No screen shows it.
        "annotate" => fields["value"] = "".into(),
        "runHelperPod" => convert_helper_pod(&mut fields),
        _ => {}
    }
    json!({name: fields})
}

fn replace_commands(fields: &mut Map<String, Value>) {
    let description = fields.get("description").cloned().unwrap_or_default();
    replace_command(fields, &description);
    for (name, field) in fields {
        match field {
            Value::Object(process) if PROCESSES.contains(&name.as_str()) => {
                replace_command(process, &description);
            }
            Value::Array(processes) if name == "commands" => {
                for process in processes.iter_mut().filter_map(Value::as_object_mut) {
                    replace_command(process, &description);
                }
            }
            Value::Null
            | Value::Bool(_)
            | Value::Number(_)
            | Value::String(_)
            | Value::Array(_)
            | Value::Object(_) => {}
        }
    }
}

/// No list of the former operations exists to check a name against. So the name becomes an
/// argument, which screens quote. Format 1 has whole scripts, which only their description names.
fn replace_command(fields: &mut Map<String, Value>, description: &Value) {
    let arguments = if let Some(old) = fields.get("operation") {
        [std::slice::from_ref(&old["name"]), items(&old["arguments"])].concat()
    } else if fields.contains_key("argv") {
        vec![description.clone()]
    } else {
        return;
    };
    let operation = json!({"name": FORMER_OPERATION, "arguments": arguments});
    fields.insert("operation".to_owned(), operation);
}

/// Until format 3, a taint on its node kept a member down.
fn taint(node: &Value, member: &Value, tainted: &Value) -> Value {
    json!({"formerTaint": {"node": node, "member": member, "tainted": tainted}})
}

fn relocation(mut fields: Value) -> Value {
    let relocation = &fields["relocation"];
    let (source, member) = (&relocation["source"]["node"], &relocation["member"]);
    match fields["stage"].as_str() {
        Some("hold" | "blockNode") => return taint(source, member, &true.into()),
        Some("liftHold" | "unblockNode") => return taint(source, member, &false.into()),
        Some("letBack") => fields["stage"] = "allowReturn".into(),
        Some("retire") => fields["stage"] = "finalize".into(),
        Some(_) | None => {}
    }
    json!({"relocate": fields})
}

/// Until format 2, a helper pod mounted the PVCs of its member, on a node that had a uid.
fn convert_helper_pod(fields: &mut Value) {
    if fields.get("volumes").is_some() {
        return;
    }
    fields["volumes"] = if fields["onNewVolumes"] == true {
        "replacements".into()
    } else {
        json!({"fenced": []})
    };
    fields["node"] = fields["node"]["name"].clone();
    if let Some(name) = fields.get("helper").cloned() {
        fields["name"] = name;
    }
}
