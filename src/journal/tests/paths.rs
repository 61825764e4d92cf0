//! Lists what a JSON schema allows, without the names of Rust's types.

use std::collections::BTreeSet;

use serde_json::Value;

/// Stands between the path of an object and a field that it must have.
pub(super) const REQUIRES: &str = " requires ";

/// One line for each value that a document may have: `.plan.phases[].steps[].limit: integer`.
pub(super) fn of(schema: &Value) -> BTreeSet<String> {
    let mut walk = Walk {
        root: schema,
        enclosing: Vec::new(),
        lines: BTreeSet::new(),
    };
    walk.visit(schema, "", false);
    walk.lines
}

struct Walk<'s> {
    root: &'s Value,
    /// The definitions that contain the current one.
    enclosing: Vec<&'s str>,
    lines: BTreeSet<String>,
}

impl<'s> Walk<'s> {
    fn visit(&mut self, schema: &'s Value, path: &str, is_variant: bool) {
        if let Some(reference) = schema["$ref"].as_str() {
            if self.enclosing.contains(&reference) {
                self.lines.insert(format!("{path}: recursive"));
                return;
            }
            self.enclosing.push(reference);
            self.visit(self.root.pointer(&reference[1..]).unwrap(), path, false);
            self.enclosing.pop();
        }
        if *schema == Value::Bool(true) {
            self.lines.insert(format!("{path}: any"));
        }

        let constants = items(&schema["enum"]).iter().chain(schema.get("const"));
        let constants: Vec<_> = constants.map(Value::to_string).collect();
        let types = items(&schema["type"]).iter().chain(schema.get("type"));
        let types: Vec<_> = types.filter_map(Value::as_str).map(str::to_owned).collect();
        for value in if constants.is_empty() {
            types
        } else {
            constants
        } {
            self.lines.insert(format!("{path}: {value}"));
        }

        // The one field of a variant is its tag, which other variants do not have.
        if !is_variant {
            for field in items(&schema["required"]).iter().filter_map(Value::as_str) {
                self.lines.insert(format!("{path}{REQUIRES}{field}"));
            }
        }
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            self.visit(field, &format!("{path}.{name}"), false);
        }
        for (index, item) in items(&schema["prefixItems"]).iter().enumerate() {
            self.visit(item, &format!("{path}[{index}]"), false);
        }
        for (key, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
            if let Some(inner) = schema.get(key) {
                self.visit(inner, &format!("{path}{suffix}"), false);
            }
        }
        for key in ["oneOf", "anyOf", "allOf"] {
            for alternative in items(&schema[key]) {
                self.visit(alternative, path, key == "oneOf");
            }
        }
    }
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
