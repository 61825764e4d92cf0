//! Estimates the memory of parsed values, in bytes. The length of their text is no limit for it:
//! `{"":0}` takes a hundred times its length.

use serde_json::Value;

use crate::wire::JsonPosition;

/// The first node of a map.
const OBJECT: usize = 640;

/// The first allocation of a vector.
const ARRAY: usize = 128;

/// An item or a field, with the spare capacity of its container.
const ELEMENT: usize = 64;

/// A byte of a string, which is also in the buffer of the parser.
const TEXT: usize = 2;

/// The memory that one more byte of JSON takes.
pub(super) fn of_byte(position: JsonPosition, byte: u8) -> usize {
    if position != JsonPosition::Structure {
        return TEXT;
    }
    match byte {
        b'{' => OBJECT,
        b'[' => ARRAY,
        b',' | b':' => ELEMENT,
        _ => 1,
    }
}

pub(super) fn of_value(value: &Value) -> usize {
    let content = match value {
        Value::Object(fields) => {
            let sizes = fields
                .iter()
                .map(|(name, field)| name.len() * TEXT + of_value(field));
            OBJECT + sizes.sum::<usize>()
        }
        Value::Array(items) => ARRAY + items.iter().map(of_value).sum::<usize>(),
        Value::String(text) => text.len() * TEXT,
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    ELEMENT + content
}
