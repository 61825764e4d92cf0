//! Reads snapshots, output of kubectl, and directories of both, object by object.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::encoding::Encoding;
use super::{API_VERSION, INFO, Info};
use crate::model::{Gap, Resource, Snapshot, is_name};
use crate::wire;

/// The maximum size of a JSON file. It bounds the time, not the memory, since objects are read one by one.
const MAX_JSON_BYTES: u64 = 4 << 30;

/// The maximum size of a YAML file, which has to be held in memory as a whole.
const MAX_YAML_BYTES: u64 = 256 << 20;

/// The maximum depth of directories; `kubectl cluster-info dump` writes one level.
const MAX_DEPTH: usize = 4;

/// The name of standard input in messages.
const STDIN: &str = "standard input";

/// How many errors of single objects are reported one by one.
const MAX_REPORTED_PROBLEMS: usize = 10;

/// Why a file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It cannot be opened or read.
    #[error("{path} cannot be read: {error}")]
    Unreadable {
        /// The file or directory.
        path: String,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// It is neither JSON nor YAML, or is incomplete.
    #[error("{path} is not output of kubectl: {why}")]
    Malformed {
        /// The file.
        path: String,
        /// The position and the error.
        why: String,
    },
    /// It is larger than the limit.
    #[error("{path} is larger than {limit_mib} MiB; {hint}")]
    TooLarge {
        /// The file.
        path: String,
        limit_mib: u64,
        /// The suggested workaround.
        hint: &'static str,
    },
    /// It has no StatefulSet.
    #[error("{path} contains no StatefulSet{found}")]
    NoStatefulSets {
        /// The file or directory.
        path: String,
        /// A description of the actual contents.
        found: String,
    },
    /// It has several copies of a StatefulSet, probably from different times.
    #[error("{path} contains statefulset/{name} of namespace {namespace} more than once; read one snapshot at a time")]
    Duplicate {
        /// The file or directory.
        path: String,
        /// The namespace of the StatefulSet.
        namespace: String,
        name: String,
    },
}

/// The decoded objects, and the errors of single objects.
#[derive(Debug, Default)]
pub struct Contents {
    /// The objects that were read.
    pub snapshot: Snapshot,
    /// One sentence for each object that could not be decoded.
    pub problems: Vec<String>,
}

/// Reads `-` (standard input), a file, or a directory, as written by `kubectl get -o json|yaml`, `snapshot` or `kubectl cluster-info dump`.
/// Objects that cannot be decoded are skipped and reported.
///
/// # Errors
/// If nothing can be read, there is no StatefulSet, or one is there twice.
pub fn read(path: &str, stdin: impl Read, now: Timestamp) -> Result<Contents, ArchiveError> {
    let mut reader = Reader { now, ..Reader::default() };
    if path == "-" {
        reader.read_source(STDIN, BufReader::new(stdin), Timestamp::MIN)?;
        return reader.finish(STDIN);
    }
    let mut files = Vec::new();
    collect_files(Path::new(path), 0, &mut files)?;
    if files.is_empty() {
        let found = ": it has no .json, .yaml or .yml files".to_owned();
        return Err(ArchiveError::NoStatefulSets { path: path.to_owned(), found });
    }
    let is_directory = Path::new(path).is_dir();
    for file in files {
        let before = reader.objects;
        match reader.read_file(&file) {
            // A directory may have other files. But an incomplete file is an error: its missing objects would look deleted.
            Err(error @ ArchiveError::Malformed { .. }) if is_directory && reader.objects == before => {
                reader.report_problem(error.to_string());
            }
            read => read?,
        }
    }
    reader.finish(path)
}

fn unreadable(path: &Path, error: std::io::Error) -> ArchiveError {
    ArchiveError::Unreadable { path: path.display().to_string(), error }
}

/// The files to read: the file itself, or the `.json`, `.yaml` and `.yml` files of a directory, sorted.
fn collect_files(path: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), ArchiveError> {
    let kind = std::fs::metadata(path).map_err(|error| unreadable(path, error))?;
    if !kind.is_dir() {
        files.push(path.to_owned());
        return Ok(());
    }
    let entries = std::fs::read_dir(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut entries: Vec<PathBuf> =
        entries.map_err(|error| unreadable(path, error))?.into_iter().map(|entry| entry.path()).collect();
    entries.sort();
    for entry in entries {
        let is_manifest = entry.extension().is_some_and(|end| end == "json" || end == "yaml" || end == "yml");
        if is_manifest || (entry.is_dir() && depth < MAX_DEPTH) {
            collect_files(&entry, depth + 1, files)?;
        }
    }
    Ok(())
}

#[derive(Default)]
struct Reader {
    now: Timestamp,
    contents: Contents,
    problems: usize,
    /// The number of objects read.
    objects: usize,
    /// The number of objects of each kind that is not part of a snapshot.
    other_kinds: BTreeMap<String, usize>,
    info: Option<Info>,
    newest_file: Option<Timestamp>,
}

impl Reader {
    fn read_file(&mut self, path: &Path) -> Result<(), ArchiveError> {
        let file = File::open(path).map_err(|error| unreadable(path, error))?;
        let modified =
            file.metadata().and_then(|metadata| metadata.modified()).map_err(|error| unreadable(path, error))?;
        let modified = Timestamp::try_from(modified).unwrap_or(self.now);
        self.read_source(&path.display().to_string(), BufReader::new(file), modified)
    }

    fn read_source(&mut self, path: &str, mut input: impl BufRead, modified: Timestamp) -> Result<(), ArchiveError> {
        self.newest_file = self.newest_file.max(Some(modified));
        let malformed = |why: String| ArchiveError::Malformed { path: path.to_owned(), why };
        let start = input.fill_buf().map_err(|error| unreadable(Path::new(path), error))?;
        let encoding = Encoding::of(start);
        if let Encoding::Utf8(mark) = encoding {
            input.consume(mark);
        }
        let start = input.fill_buf().map_err(|error| unreadable(Path::new(path), error))?;
        if start.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'{') {
            return self.read_json(path, input);
        }
        let mut bytes = Vec::new();
        let mut input = input.take(MAX_YAML_BYTES);
        input.read_to_end(&mut bytes).map_err(|error| unreadable(Path::new(path), error))?;
        if input.limit() == 0 {
            return Err(too_large(path, MAX_YAML_BYTES, "write it with `-o json`, which allows larger files"));
        }
        let text = encoding.decode(bytes).ok_or_else(|| malformed("it is not text".to_owned()))?;
        if text.trim_start().starts_with('{') {
            self.read_json(path, text.as_bytes())
        } else {
            self.read_yaml(path, &text)
        }
    }

    fn read_json(&mut self, path: &str, input: impl Read) -> Result<(), ArchiveError> {
        let mut input = input.take(MAX_JSON_BYTES);
        let mut documents = serde_json::Deserializer::from_reader(&mut input);
        let read = Document { reader: self, path }.deserialize(&mut documents).and_then(|()| documents.end());
        let full = input.limit() == 0;
        read.map_err(|error| {
            if full {
                return too_large(path, MAX_JSON_BYTES, "split it by namespace");
            }
            ArchiveError::Malformed { path: path.to_owned(), why: error.to_string() }
        })
    }

    fn read_yaml(&mut self, path: &str, text: &str) -> Result<(), ArchiveError> {
        let malformed = |why: &str| ArchiveError::Malformed { path: path.to_owned(), why: why.to_owned() };
        let documents: Vec<Value> =
            serde_saphyr::from_multiple_with_options(text, yaml_options()).map_err(|error| {
                let why = error.to_string();
                malformed(why.lines().next().unwrap_or("not YAML").trim_start_matches("error: "))
            })?;
        for document in documents {
            if !document.is_object() {
                return Err(malformed("it has neither JSON nor YAML objects"));
            }
            Document { reader: self, path }
                .deserialize(document)
                .map_err(|error: serde_json::Error| malformed(&error.to_string()))?;
        }
        Ok(())
    }

    /// Adds one object, or the items of a nested list.
    fn add_object(&mut self, object: Value, path: &str) {
        if object.get("items").is_some_and(Value::is_array) {
            if let Err(error) = (Document { reader: self, path }).deserialize(object) {
                self.report_problem(format!("{path}: a list was skipped: {error}"));
            }
            return;
        }
        self.objects += 1;
        let text = |field: &str| object.get(field).and_then(Value::as_str).unwrap_or_default();
        let (api_version, kind) = (text("apiVersion").to_owned(), text("kind").to_owned());
        let name = object.pointer("/metadata/name").and_then(Value::as_str).unwrap_or_default().to_owned();
        if (api_version.as_str(), kind.as_str()) == (API_VERSION, INFO) {
            match Info::deserialize(object) {
                Ok(info) => self.info = Some(info),
                Err(error) => self.report_problem(format!("{path}: its {INFO} was skipped: {error}")),
            }
            return;
        }
        let namespace = object.pointer("/metadata/namespace").and_then(Value::as_str).unwrap_or_default();
        // Objects of other kinds may have other names: `system:node`.
        let invalid =
            [name.as_str(), namespace].into_iter().find(|text| !text.is_empty() && !is_name(text)).map(str::to_owned);
        let mut one = Snapshot::default();
        match wire::read_any(object, &mut one) {
            Some(Ok(())) if name.is_empty() => {
                self.report_problem(format!("{path}: a {} without a name was skipped", kind.to_lowercase()));
            }
            Some(_) if invalid.is_some() && kind != "Event" => {
                let name = invalid.unwrap_or_default();
                self.report_problem(format!(
                    "{path}: a {} was skipped: {name:?} is not a valid name",
                    kind.to_lowercase()
                ));
            }
            Some(Ok(())) => self.contents.snapshot.merge(one),
            Some(Err(error)) => {
                self.contents.snapshot.merge(one);
                self.report_problem(format!("{path}: {}/{name} was skipped: {error}", kind.to_lowercase()));
            }
            None if kind.is_empty() => self.report_problem(format!("{path}: an object without a kind was skipped")),
            None if kind == "StatefulSet" => self.count(format!("{kind} of {api_version}")),
            None => self.count(kind),
        }
    }

    fn count(&mut self, kind: String) {
        *self.other_kinds.entry(kind).or_default() += 1;
    }

    fn report_problem(&mut self, problem: String) {
        self.problems += 1;
        if self.problems <= MAX_REPORTED_PROBLEMS {
            self.contents.problems.push(problem);
        }
    }

    fn finish(mut self, path: &str) -> Result<Contents, ArchiveError> {
        if self.problems > MAX_REPORTED_PROBLEMS {
            self.contents.problems.push(format!("{} more objects were skipped", self.problems - MAX_REPORTED_PROBLEMS));
        }
        let snapshot = &mut self.contents.snapshot;
        if snapshot.workloads.is_empty() {
            let found = match (self.objects, self.contents.problems.first()) {
                (_, Some(problem)) => format!(" that can be read; {problem}"),
                (0, None) => ": it is empty".to_owned(),
                (_, None) => describe_kinds(snapshot, &self.other_kinds),
            };
            return Err(ArchiveError::NoStatefulSets { path: path.to_owned(), found });
        }
        if let Some(info) = self.info {
            snapshot.taken_at = info.taken_at;
            for gap in info.gaps {
                snapshot.record_gap(gap);
            }
            snapshot.usage = info.usage;
            snapshot.probes = info.probes;
            snapshot.logs = info.logs;
        } else {
            // Output of kubectl has no timestamp; the time of the file approximates it.
            snapshot.taken_at = self.newest_file.filter(|at| *at > Timestamp::MIN).unwrap_or(self.now);
            for gap in gaps_of(snapshot) {
                snapshot.record_gap(gap);
            }
        }
        snapshot.sort();
        let names: Vec<_> = snapshot.workloads.iter().map(|set| (&set.meta.namespace, &set.meta.name)).collect();
        if let Some([(namespace, name), _]) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            let (namespace, name) = (namespace.to_string(), (*name).clone());
            return Err(ArchiveError::Duplicate { path: path.to_owned(), namespace, name });
        }
        Ok(self.contents)
    }
}

/// No limit for the length, which is checked before. Aliases stay forbidden: they can expand without end, and kubectl writes none.
fn yaml_options() -> serde_saphyr::Options {
    let mut options = serde_saphyr::Options::default();
    options.budget = None;
    options
}

fn too_large(path: &str, limit: u64, hint: &'static str) -> ArchiveError {
    ArchiveError::TooLarge { path: path.to_owned(), limit_mib: limit >> 20, hint }
}

/// A kind without any object is unknown, not absent: it may not have been requested from kubectl.
fn gaps_of(snapshot: &Snapshot) -> Vec<Gap> {
    let missing = |resource, asked| Gap { resource, why: "not in the file".to_owned(), attempted: asked };
    // If StatefulSets that should have pods report none, an empty list is right.
    let sets = || snapshot.workloads.iter();
    let has_no_pods = sets().any(|set| set.replicas > 0)
        && sets().all(|set| set.status.observed_generation.is_some() && set.status.replicas == 0);
    // The missing kinds that matter are reported on the screen, the others only in the JSON output.
    let important = [
        (Resource::Pods, snapshot.pods.is_empty() && !has_no_pods),
        (Resource::Claims, snapshot.claims.is_empty()),
        (Resource::Volumes, snapshot.volumes.is_empty()),
        (Resource::Nodes, snapshot.nodes.is_empty()),
        (Resource::Pdbs, snapshot.pdbs.is_empty()),
        (Resource::Services, snapshot.services.is_empty()),
        (Resource::Endpoints, snapshot.endpoints.is_empty()),
    ];
    let details = [
        (Resource::Classes, snapshot.classes.is_empty()),
        (Resource::Autoscalers, snapshot.autoscalers.is_empty()),
        (Resource::Events, snapshot.events.is_empty()),
        (Resource::Usage, true),
        (Resource::Probes, true),
        (Resource::Attachments, snapshot.attachments.is_empty()),
        (Resource::CsiNodes, snapshot.csi_nodes.is_empty()),
        (Resource::Heartbeats, true),
        (Resource::StrandedPods, true),
        (Resource::Runs, true),
    ];
    let important = important.into_iter().filter(|(_, empty)| *empty).map(|(resource, _)| missing(resource, true));
    let details = details.into_iter().filter(|(_, empty)| *empty).map(|(resource, _)| missing(resource, false));
    important.chain(details).collect()
}

fn describe_kinds(snapshot: &Snapshot, others: &BTreeMap<String, usize>) -> String {
    let ours = [("Pod", snapshot.pods.len()), ("PersistentVolumeClaim", snapshot.claims.len())];
    let found: Vec<String> = ours
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .chain(others.iter().map(|(kind, count)| (kind.as_str(), *count)))
        .map(|(kind, count)| format!("{count} {kind}"))
        .collect();
    if found.is_empty() { String::new() } else { format!(" (it contains {})", found.join(", ")) }
}

/// Reads one document. The items of a list are read one by one, so that a list is never held in memory as a whole.
struct Document<'a> {
    reader: &'a mut Reader,
    path: &'a str,
}

impl<'de> DeserializeSeed<'de> for Document<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Document<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a Kubernetes object or a list of them")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut fields = serde_json::Map::new();
        while let Some(field) = map.next_key::<String>()? {
            // kubectl writes `apiVersion`, `items`, `kind`, in this order: the items of typed lists get their kind later.
            if field == "items" {
                let list_kind = fields.get("kind").and_then(Value::as_str).map(str::to_owned);
                let version = fields.get("apiVersion").and_then(Value::as_str).map(str::to_owned);
                map.next_value_seed(Items { reader: self.reader, path: self.path, list_kind, version })?;
                fields.insert(field, Value::Bool(true));
            } else if field == "status" && fields.contains_key("items") {
                map.next_value::<IgnoredAny>()?;
            } else {
                fields.insert(field, map.next_value()?);
            }
        }
        if !fields.contains_key("items") {
            self.reader.add_object(Value::Object(fields), self.path);
        }
        Ok(())
    }
}

struct Items<'a> {
    reader: &'a mut Reader,
    path: &'a str,
    list_kind: Option<String>,
    version: Option<String>,
}

impl<'de> DeserializeSeed<'de> for Items<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Items<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of Kubernetes objects")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let kind = self.list_kind.as_deref().and_then(|kind| kind.strip_suffix("List")).filter(|kind| !kind.is_empty());
        while let Some(mut item) = items.next_element::<Value>()? {
            if let (Value::Object(fields), Some(kind)) = (&mut item, kind) {
                fields.entry("kind").or_insert_with(|| kind.into());
                fields.entry("apiVersion").or_insert_with(|| self.version.clone().unwrap_or_default().into());
            }
            self.reader.add_object(item, self.path);
        }
        Ok(())
    }
}
