//! Finds the objects in a text. People append the output of several commands to one file, and paste
//! it with their prompts.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::{ArchiveError, memory};
use crate::wire::JsonPosition;

/// The maximum size of YAML, which is kept in memory as a whole.
const MAX_TEXT_BYTES: u64 = 256 << 20;

/// The memory for JSON that is parsed but not passed on yet: usually one item of a list.
const MAX_USED_BYTES: usize = 512 << 20;

/// The keys and values of the YAML that is parsed at once.
const MAX_YAML_NODES: usize = 2_000_000;

/// A longer list in YAML is parsed in parts, which stay below [`MAX_YAML_NODES`].
const YAML_PART_BYTES: usize = 4 << 20;

/// The longest `kind` and `apiVersion` of a list that are copied to each of its items.
const MAX_TYPE_BYTES: usize = 512;

/// A document has each of these keys once, so the next one begins with a repetition.
const DOCUMENT_KEYS: [&str; 3] = ["apiVersion", "kind", "items"];

/// `kubectl cluster-info dump` prints logs, which may be JSON, between these lines.
const LOG_MARKS: [&str; 2] = ["==== START logs", "==== END logs"];

/// Passes each object of a file to `add`, without the lists around it.
pub(super) fn read(
    path: &str,
    input: &mut dyn BufRead,
    add: &mut dyn FnMut(Value),
) -> Result<(), ArchiveError> {
    read_text(path, &mut BufReader::new(decoded(input)), add)
}

/// A file as UTF-8. `>` in PowerShell writes UTF-16, and other tools a byte order mark.
pub(super) fn decoded(input: &mut dyn Read) -> impl Read {
    let mut builder = DecodeReaderBytesBuilder::new();
    builder.utf8_passthru(true).strip_bom(true).build(input)
}

fn read_text(
    path: &str,
    input: &mut dyn BufRead,
    add: &mut dyn FnMut(Value),
) -> Result<(), ArchiveError> {
    let mut input = Counted { input, lines: 0 };
    let (mut yaml, mut is_log) = (Yaml::default(), false);
    loop {
        let next = input
            .input
            .fill_buf()
            .map_err(ArchiveError::unreadable(path))?;
        if next.is_empty() {
            return yaml.read(path, add);
        }
        if !is_log
            && !yaml.is_flow
            && is_json(if yaml.text.is_empty() {
                next.trim_ascii_start()
            } else {
                next
            })
        {
            std::mem::take(&mut yaml).read(path, add)?;
            read_json(path, &mut input, add)?;
            continue;
        }
        let mut line = Vec::new();
        input
            .input
            .take(MAX_TEXT_BYTES)
            .read_until(b'\n', &mut line)
            .map_err(ArchiveError::unreadable(path))?;
        require_room(path, yaml.text.len() + line.len())?;
        let line = String::from_utf8_lossy(&line);
        is_log = if is_log {
            !line.contains(LOG_MARKS[1])
        } else {
            line.starts_with(LOG_MARKS[0])
        };
        if !is_log {
            if line.contains('\0') {
                return Err(not_text(path));
            }
            if yaml.ends_before(&line) {
                std::mem::take(&mut yaml).read(path, add)?;
            } else if yaml.is_full_before(&line) {
                let rest = yaml.next_part(input.lines);
                std::mem::replace(&mut yaml, rest).read(path, add)?;
            }
            yaml.push(&line, input.lines);
        }
        input.lines += 1;
    }
}

/// An object, or an array of them. A prompt may begin with a bracket, too, and KYAML has keys
/// without quotes.
fn is_json(text: &[u8]) -> bool {
    let object = text
        .strip_prefix(b"[")
        .map_or(text, <[u8]>::trim_ascii_start);
    let first_key = object.strip_prefix(b"{").map(<[u8]>::trim_ascii_start);
    first_key.is_some_and(|key| !key.starts_with(b"apiVersion:") && !key.starts_with(b"#"))
}

fn read_json(
    path: &str,
    input: &mut Counted<'_>,
    add: &mut dyn FnMut(Value),
) -> Result<(), ArchiveError> {
    let before = input.lines;
    let used = &Cell::new(0);
    let input = Metered {
        input,
        position: JsonPosition::Structure,
        used,
    };
    Document { add, used }
        .deserialize(&mut serde_json::Deserializer::from_reader(input))
        .map_err(|error| {
            let fault = if used.get() > MAX_USED_BYTES {
                "has an object that is too large"
            } else if error.is_eof() || error.is_io() {
                "is cut off"
            } else {
                "has invalid JSON"
            };
            ArchiveError::malformed(
                path,
                format!("{fault} in line {}", before + error.line() as u64),
            )
        })
}

fn require_room(path: &str, bytes: usize) -> Result<(), ArchiveError> {
    if bytes as u64 >= MAX_TEXT_BYTES {
        return Err(ArchiveError::too_large(
            path,
            MAX_TEXT_BYTES,
            "write it with `-o json`, which allows larger files",
        ));
    }
    Ok(())
}

fn not_text(path: &str) -> ArchiveError {
    ArchiveError::malformed(path, "is neither text nor a .tar, .tar.gz or .zip archive")
}

/// Counts lines, because each parser counts from the start of its own document.
struct Counted<'a> {
    input: &'a mut dyn BufRead,
    lines: u64,
}

impl Read for Counted<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.lines += buffer[..length]
            .iter()
            .map(|byte| u64::from(*byte == b'\n'))
            .sum::<u64>();
        Ok(length)
    }
}

/// Adds the memory that JSON will take to `used`, and fails before the parser allocates too much.
struct Metered<'a, R> {
    input: R,
    position: JsonPosition,
    used: &'a Cell<usize>,
}

impl<R: Read> Read for Metered<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        if self.used.get() > MAX_USED_BYTES {
            return Err(std::io::ErrorKind::OutOfMemory.into());
        }
        let length = self.input.read(buffer)?;
        for &byte in &buffer[..length] {
            self.used
                .set(self.used.get() + memory::of_byte(self.position, byte));
            self.position = self.position.after(byte);
        }
        Ok(length)
    }
}

/// The lines of one YAML document.
#[derive(Default)]
struct Yaml {
    text: String,
    lines_before: u64,
    /// The indentation of the whole document.
    margin: String,
    keys: BTreeSet<String>,
    /// Whether the last line without indentation was no YAML, but a prompt or other output.
    is_interrupted: bool,
    /// Whether it is in the braces of KYAML, which its first line has opened.
    is_flow: bool,
}

impl Yaml {
    fn ends_before(&self, line: &str) -> bool {
        let line = line.strip_prefix(&self.margin).unwrap_or(line);
        line.starts_with("---") || key_of(line).is_some_and(|key| self.keys.contains(key))
    }

    /// Whether a line begins another item of a long list, as kubectl writes it.
    fn is_full_before(&self, line: &str) -> bool {
        let line = line.strip_prefix(&self.margin).unwrap_or(line);
        self.text.len() > YAML_PART_BYTES
            && self.keys.contains("items")
            && line.starts_with("- apiVersion:")
    }

    /// A document for the remaining items of this list.
    fn next_part(&self, lines_before: u64) -> Self {
        Self {
            text: "items:\n".to_owned(),
            lines_before: lines_before - 1,
            margin: self.margin.clone(),
            keys: self.keys.clone(),
            is_interrupted: false,
            is_flow: false,
        }
    }

    fn push(&mut self, line: &str, lines_before: u64) {
        if self.text.is_empty() && line.starts_with('{') {
            (self.lines_before, self.is_flow) = (lines_before, true);
        }
        if self.is_flow {
            self.is_flow = !line.starts_with('}');
            self.text.push_str(line);
            return;
        }
        if self.text.is_empty() {
            let content = line.trim_start();
            if key_of(line).is_none()
                && key_of(content) != Some("apiVersion")
                && !line.starts_with("- apiVersion:")
            {
                return;
            }
            (self.lines_before, self.margin) =
                (lines_before, line[..line.len() - content.len()].to_owned());
        }
        let line = line.strip_prefix(&self.margin).unwrap_or(line);
        self.keys.extend(
            key_of(line)
                .filter(|key| DOCUMENT_KEYS.contains(key))
                .map(str::to_owned),
        );
        if !line.starts_with([' ', '\t', '\r', '\n', '#']) {
            self.is_interrupted = key_of(line).is_none() && !line.starts_with('-');
        }
        self.text
            .push_str(if self.is_interrupted { "\n" } else { line });
    }

    fn read(self, path: &str, add: &mut dyn FnMut(Value)) -> Result<(), ArchiveError> {
        if self.text.is_empty() {
            return Ok(());
        }
        let invalid = |line| {
            ArchiveError::malformed(
                path,
                format!("has invalid YAML in line {}", self.lines_before + line),
            )
        };
        let document = parse_yaml(&self.text).map_err(|error| match error {
            YamlError::Invalid { line } => invalid(line as u64),
            YamlError::TooLarge => {
                ArchiveError::malformed(path, "has YAML with too many values, aliases or levels")
            }
        })?;
        let used = &Cell::new(0);
        Document { add, used }
            .deserialize(document)
            .map_err(|_| invalid(1))
    }
}

pub(super) enum YamlError {
    Invalid { line: usize },
    TooLarge,
}

/// Parses one document as Kubernetes does.
pub(super) fn parse_yaml(text: &str) -> Result<Value, YamlError> {
    let mut options = serde_saphyr::Options::default();
    options.budget = Some(budget(text.len()));
    // Helm and kubectl also use the last of two equal keys.
    options.duplicate_keys = serde_saphyr::DuplicateKeyPolicy::LastWins;
    // As in YAML 1.1: `defaultMode: 0755`.
    options.legacy_octal_numbers = true;
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        if exceeds_budget(&error) {
            return YamlError::TooLarge;
        }
        let line = error.location().map(|location| location.line());
        YamlError::Invalid {
            line: line.and_then(|line| line.try_into().ok()).unwrap_or(1),
        }
    })
}

/// Aliases count as the values that they repeat. The limits follow from the length of the text,
/// because a file can have any number of short documents.
fn budget(length: usize) -> serde_saphyr::Budget {
    let mut budget = serde_saphyr::Budget::default();
    budget.max_nodes = MAX_YAML_NODES.min(4 * length + 1);
    budget.max_total_scalar_bytes = length + (32 * length).min(64 << 20);
    // As in JSON.
    budget.max_depth = 128;
    // The limit of the nodes covers both.
    budget.max_events = usize::MAX;
    budget.enforce_alias_anchor_ratio = false;
    budget
}

/// An excess inside an alias is reported as an error of that alias.
fn exceeds_budget(error: &serde_saphyr::Error) -> bool {
    matches!(
        error.without_snippet(),
        serde_saphyr::Error::Budget { .. } | serde_saphyr::Error::AliasError { .. }
    )
}

/// The field that a line without indentation begins with. kubectl's own messages look like one.
fn key_of(line: &str) -> Option<&str> {
    let (key, value) = line.split_once(':')?;
    let key = key.trim_matches('"');
    let is_field = key.starts_with(|letter: char| letter.is_ascii_lowercase())
        && key.bytes().all(|letter| letter.is_ascii_alphanumeric())
        && !["error", "warning"].contains(&key);
    (is_field && value.chars().next().is_none_or(char::is_whitespace)).then_some(key)
}

/// Reads an object, or the items of a list one by one, so that a list is never kept in memory as a
/// whole.
struct Document<'a> {
    add: &'a mut dyn FnMut(Value),
    /// The memory of the values that were parsed, and not passed to `add`.
    used: &'a Cell<usize>,
}

impl<'de> DeserializeSeed<'de> for Document<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Document<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a Kubernetes object or a list of them")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let mut used_before = self.used.get();
        while let Some(item) = items.next_element::<Value>()? {
            self.used.set(used_before);
            if item["items"].is_array() {
                Document {
                    add: &mut *self.add,
                    used: self.used,
                }
                .deserialize(item)
                .map_err(serde::de::Error::custom)?;
            } else {
                (self.add)(item);
            }
            used_before = self.used.get();
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Self { add, used } = self;
        let (mut fields, mut untyped) = (Map::new(), None::<Vec<Value>>);
        while let Some(field) = map.next_key::<String>()? {
            if field != "items" {
                fields.insert(field, map.next_value()?);
                continue;
            }
            // The items of a typed list have no kind, and that of the list may follow them.
            let untyped = untyped.get_or_insert_default();
            let is_typed = fields.contains_key("kind") && fields.contains_key("apiVersion");
            let mut add_item = |item: Value| {
                if is_typed || item["kind"].is_string() {
                    add(typed(item, &fields));
                } else {
                    used.set(used.get() + memory::of_value(&item));
                    untyped.push(item);
                }
            };
            map.next_value_seed(Document {
                add: &mut add_item,
                used,
            })?;
        }
        match untyped {
            Some(items) => items.into_iter().for_each(|item| add(typed(item, &fields))),
            None => add(Value::Object(fields)),
        }
        Ok(())
    }
}

/// Gives an item of a `PodList` the kind `Pod`.
fn typed(mut item: Value, list: &Map<String, Value>) -> Value {
    let text_of = |field: &str| {
        list.get(field)
            .and_then(Value::as_str)
            .filter(|text| text.len() <= MAX_TYPE_BYTES)
    };
    let kind = text_of("kind")
        .and_then(|kind| kind.strip_suffix("List"))
        .filter(|kind| !kind.is_empty());
    if let (Value::Object(fields), Some(kind)) = (&mut item, kind) {
        fields.entry("kind").or_insert_with(|| kind.into());
        fields
            .entry("apiVersion")
            .or_insert_with(|| text_of("apiVersion").into());
    }
    item
}
