//! Looks at the structure of JSON before it is parsed.

/// `serde_json` refuses a whole document that is nested more than 128 levels deep.
const MAX_DEPTH: usize = 100;

/// The position in a JSON text that is read byte by byte.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum JsonPosition {
    Structure,
    InString,
    AfterBackslash,
}

impl JsonPosition {
    pub(crate) fn after(self, byte: u8) -> Self {
        match self {
            Self::Structure if byte == b'"' => Self::InString,
            Self::InString if byte == b'"' => Self::Structure,
            Self::InString if byte == b'\\' => Self::AfterBackslash,
            Self::AfterBackslash => Self::InString,
            Self::Structure | Self::InString => self,
        }
    }
}

/// Empties the objects and arrays at the maximum depth. Only free-form fields such as
/// `managedFields` can be nested that deeply.
pub(crate) fn without_deep_values(json: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(json.len());
    let mut position = JsonPosition::Structure;
    let mut depth: usize = 0;
    for &byte in json {
        let is_structure = position == JsonPosition::Structure;
        if is_structure && matches!(byte, b'}' | b']') {
            depth = depth.saturating_sub(1);
        }
        if depth < MAX_DEPTH {
            kept.push(byte);
        }
        if is_structure && matches!(byte, b'{' | b'[') {
            depth += 1;
        }
        position = position.after(byte);
    }
    kept
}
