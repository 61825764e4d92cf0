//! Makes a snapshot of the objects in a file, a directory or a bundle.

use std::collections::{BTreeMap, HashMap};
use std::io::{BufRead, Read};
use std::path::Path;

use jiff::Timestamp;
use serde_json::Value;

use super::files::{Files, Origin};
use super::info::{self, Info, Rejection};
use super::{documents, gaps, memory};
use crate::model::{Namespace, RawObjects, Snapshot, is_name};
use crate::phrase::{Quote, name_or_quote};
use crate::wire;

/// The fields with a time that has passed. `deletionTimestamp` may be in the future.
const PAST_TIMES: [&str; 8] = [
    "creationTimestamp",
    "lastTransitionTime",
    "lastHeartbeatTime",
    "lastTimestamp",
    "eventTime",
    "renewTime",
    "startedAt",
    "finishedAt",
];

/// The name of standard input in messages.
pub(super) const STDIN: &str = "standard input";

/// How many errors of single objects are reported one by one.
const MAX_REPORTED_PROBLEMS: usize = 10;

/// The estimated memory of all objects of the kinds that are kept.
const MAX_KEPT_BYTES: u64 = 2 << 30;

/// The memory that even an empty object takes, in the snapshot and its indexes.
const OBJECT_BYTES: usize = 4 << 10;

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
    #[error("{path} {why}")]
    Malformed {
        /// The file.
        path: String,
        /// The fault and its position, as a predicate.
        why: String,
    },
    /// A later version has written it. Its objects alone could make a broken database look healthy.
    #[error("{path} {why}")]
    Newer {
        /// The file.
        path: String,
        /// Its format and the version that reads it, as a predicate.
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
    /// It has more files than the limit.
    #[error("{path} has more than {limit} files; name the directory of one namespace")]
    TooMany { path: String, limit: usize },
    /// It has no StatefulSet.
    #[error("{path} contains no StatefulSet{found}")]
    NoStatefulSets {
        /// The file or directory.
        path: String,
        /// A description of the actual contents.
        found: String,
    },
    /// It has different versions of a StatefulSet.
    #[error(
        "{path} contains statefulset/{name} of namespace {namespace} from different times; read \
         one dump at a time"
    )]
    Duplicate {
        /// The file or directory.
        path: String,
        /// The namespace of the StatefulSet.
        namespace: String,
        name: String,
    },
}

impl ArchiveError {
    pub(super) fn unreadable(path: &str) -> impl Fn(std::io::Error) -> Self {
        move |error| Self::Unreadable {
            path: path.to_owned(),
            error,
        }
    }

    pub(super) fn malformed(path: &str, why: impl Into<String>) -> Self {
        Self::Malformed {
            path: path.to_owned(),
            why: why.into(),
        }
    }

    pub(super) fn too_large(path: &str, limit: u64, hint: &'static str) -> Self {
        Self::TooLarge {
            path: path.to_owned(),
            limit_mib: limit >> 20,
            hint,
        }
    }
}

/// The decoded objects, and the errors of single objects.
#[derive(Debug, Default)]
pub struct Contents {
    /// The objects that were read.
    pub snapshot: Snapshot,
    /// One sentence for each object that could not be decoded.
    pub problems: Vec<String>,
    /// Empty, unless it is read by [`read_with_objects`].
    pub objects: BTreeMap<Namespace, RawObjects>,
    /// Whether this program has written the file, with its gaps and without free text.
    pub is_own: bool,
}

impl Contents {
    /// Records what the file lacks about the StatefulSets that are still in the snapshot.
    pub fn record_gaps(&mut self) {
        if !self.is_own {
            for gap in gaps::of(&self.snapshot) {
                self.snapshot.record_gap(gap);
            }
            self.snapshot.gaps.sort_by_key(|gap| gap.resource);
        }
    }
}

/// Reads `-` (standard input), a file, a directory, or a `.tar`, `.tar.gz` or `.zip` bundle, with
/// JSON or YAML. Objects that cannot be decoded are skipped and reported. `now` is the time of a
/// file whose objects have none.
///
/// # Errors
/// If nothing can be read, a limit is exceeded, there is no StatefulSet, or there are two versions
/// of one.
pub fn read(path: &str, stdin: impl Read, now: Timestamp) -> Result<Contents, ArchiveError> {
    read_into(Reader::default(), path, stdin, now)
}

/// Like [`read`], and keeps each workload, Service and PVC whole.
///
/// # Errors
/// Like [`read`].
pub fn read_with_objects(
    path: &str,
    stdin: impl Read,
    now: Timestamp,
) -> Result<Contents, ArchiveError> {
    let reader = Reader {
        keeps_objects: true,
        ..Reader::default()
    };
    read_into(reader, path, stdin, now)
}

fn read_into(
    mut reader: Reader,
    path: &str,
    stdin: impl Read,
    now: Timestamp,
) -> Result<Contents, ArchiveError> {
    let mut files = Files::new(|name: &str, origin, input: &mut dyn BufRead| {
        reader.read_file(name, origin, input)
    });
    if path == "-" {
        files.of_stream(STDIN, stdin)?;
        return reader.finish(STDIN, now);
    }
    files.of_path(Path::new(path))?;
    reader.finish(path, now)
}

/// The API versions and the kinds whose apply is predicted.
const APPLIED_KINDS: [(&str, &str); 4] = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("v1", "PersistentVolumeClaim"),
    ("v1", "Service"),
];

#[derive(Default)]
struct Reader {
    contents: Contents,
    keeps_objects: bool,
    problems: usize,
    kept_bytes: u64,
    /// That of the current file; `None` before the first one.
    origin: Option<Origin>,
    /// The uid and the version of each object, by its kind, namespace and name.
    versions: HashMap<[String; 3], [String; 2]>,
    /// The number of objects of each kind that is not part of a snapshot.
    other_kinds: BTreeMap<String, usize>,
    /// The namespace and the name of a StatefulSet with two versions.
    duplicate: Option<(String, String)>,
    info: Option<Info>,
    newer_report: Option<ArchiveError>,
    newest_time: Option<Timestamp>,
}

impl Reader {
    fn read_file(
        &mut self,
        path: &str,
        origin: Origin,
        input: &mut dyn BufRead,
    ) -> Result<(), ArchiveError> {
        let before = self.versions.len();
        self.origin = Some(origin);
        let read = documents::read(path, input, &mut |object| self.add_object(object, path));
        if self.kept_bytes > MAX_KEPT_BYTES {
            let subject = format!("the memory for the objects up to the end of {path}");
            let hint = "read one namespace at a time";
            return Err(ArchiveError::too_large(&subject, MAX_KEPT_BYTES, hint));
        }
        match read {
            // A bundle may have other files. But an incomplete list is an error: its missing
            // objects could look deleted.
            Err(error @ ArchiveError::Malformed { .. })
                if origin == Origin::Found && self.versions.len() == before =>
            {
                self.report_problem(error.to_string());
                Ok(())
            }
            read => read,
        }
    }

    /// Bundles store objects twice: in a list and alone, or for each version of the API.
    fn is_new(&mut self, key: [String; 3], version: &[String; 2]) -> bool {
        let Some(earlier) = self.versions.insert(key.clone(), version.clone()) else {
            return true;
        };
        let [kind, namespace, name] = key;
        if kind == "StatefulSet" && earlier != *version {
            self.duplicate = Some((namespace, name));
        }
        false
    }

    fn add_object(&mut self, mut object: Value, path: &str) {
        if self.kept_bytes > MAX_KEPT_BYTES {
            return;
        }
        self.newest_time = self.newest_time.max(newest_time(&object));
        let text = |field: &str| {
            object
                .get(field)
                .and_then(Value::as_str)
                .unwrap_or_default()
        };
        let (api_version, kind) = (text("apiVersion").to_owned(), text("kind").to_owned());
        let name = object
            .pointer("/metadata/name")
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned();
        if info::is_info(&api_version, &kind) {
            match Info::from_object(object) {
                Ok(info) => self.info = Some(info),
                Err(Rejection::Newer(why)) => {
                    let path = path.to_owned();
                    self.newer_report = Some(ArchiveError::Newer { path, why });
                }
                Err(Rejection::Damaged(error)) => {
                    let error = Quote::brief(&error.to_string());
                    self.report_problem(format!("{path}: its {kind} was skipped: {error}"));
                }
            }
            return;
        }
        let namespace = object
            .pointer("/metadata/namespace")
            .and_then(Value::as_str)
            .unwrap_or_default();
        // Objects of other kinds may have other names: `system:node`.
        let invalid = [name.as_str(), namespace]
            .into_iter()
            .find(|text| !text.is_empty() && !is_name(text))
            .map(str::to_owned);
        let key = [kind.clone(), namespace.to_owned(), name.clone()];
        let version = ["uid", "resourceVersion"].map(|field| object["metadata"][field].to_string());
        if self.keeps_objects && APPLIED_KINDS.contains(&(&api_version, &kind)) {
            let objects = self.contents.objects.entry(namespace.into()).or_default();
            objects.insert((kind.clone(), name.clone()), object.clone());
        }
        super::identifiers::quote_invalid(&mut object, "");
        let mut one = Snapshot::default();
        let bytes =
            memory::of_value(&object) - memory::of_value(&object["metadata"]["managedFields"]);
        let decoded = wire::read_any(object, &mut one);
        if decoded.is_some() {
            self.keep(bytes);
        }
        match decoded {
            Some(Ok(())) if name.is_empty() => {
                self.report_problem(format!(
                    "{path}: a {} without a name was skipped",
                    kind.to_lowercase()
                ));
            }
            Some(_) if invalid.is_some() && kind != "Event" => {
                let name = invalid.unwrap_or_default();
                self.report_problem(format!(
                    "{path}: a {} was skipped: {name:?} is not a valid name",
                    kind.to_lowercase()
                ));
            }
            Some(Ok(())) => {
                if self.is_new(key, &version) || kind == "Event" {
                    self.contents.snapshot.merge(one);
                }
            }
            Some(Err(error)) => {
                self.contents.snapshot.merge(one);
                self.report_problem(format!(
                    "{path}: {}/{name} was skipped: {error}",
                    kind.to_lowercase()
                ));
            }
            None if kind.is_empty() && self.origin == Some(Origin::Found) => {}
            None if kind.is_empty() => {
                self.report_problem(format!("{path}: an object without a kind was skipped"));
            }
            None if kind == "StatefulSet" => {
                self.count(format!("{kind} of {}", name_or_quote(api_version)));
            }
            None => self.count(name_or_quote(kind)),
        }
    }

    fn keep(&mut self, bytes: usize) {
        self.kept_bytes += (OBJECT_BYTES + bytes) as u64;
    }

    fn count(&mut self, kind: String) {
        if !self.other_kinds.contains_key(&kind) {
            self.keep(kind.len());
        }
        *self.other_kinds.entry(kind).or_default() += 1;
    }

    fn report_problem(&mut self, problem: String) {
        self.problems += 1;
        if self.problems <= MAX_REPORTED_PROBLEMS {
            self.keep(problem.len());
            self.contents
                .problems
                .push(Quote::from(problem).unmarked().to_owned());
        }
    }

    fn finish(mut self, path: &str, now: Timestamp) -> Result<Contents, ArchiveError> {
        if let Some(error) = self.newer_report {
            return Err(error);
        }
        if self.problems > MAX_REPORTED_PROBLEMS {
            self.contents.problems.push(format!(
                "{} more objects were skipped",
                self.problems - MAX_REPORTED_PROBLEMS
            ));
        }
        let snapshot = &mut self.contents.snapshot;
        if snapshot.workloads.is_empty() {
            let is_relevant =
                |_: &&String| self.origin == Some(Origin::Named) || !snapshot.gaps.is_empty();
            let found = match (self.origin, self.contents.problems.iter().find(is_relevant)) {
                (None, _) => ": it has no .json, .yaml or .yml files".to_owned(),
                (_, Some(problem)) => format!(" that can be read; {problem}"),
                _ if self.versions.is_empty() && self.other_kinds.is_empty() => {
                    ", and no other object".to_owned()
                }
                _ => describe_kinds(snapshot, &self.other_kinds),
            };
            return Err(ArchiveError::NoStatefulSets {
                path: path.to_owned(),
                found,
            });
        }
        if let Some(info) = self.info {
            info.add_to(snapshot);
            self.contents.is_own = true;
        } else {
            // The time of the file is that of its last copy.
            snapshot.taken_at = self.newest_time.unwrap_or(now);
        }
        snapshot.follow_renamed_claims();
        snapshot.sort();
        match self.duplicate {
            Some((namespace, name)) => Err(ArchiveError::Duplicate {
                path: path.to_owned(),
                namespace,
                name,
            }),
            None => Ok(self.contents),
        }
    }
}

fn newest_time(value: &Value) -> Option<Timestamp> {
    let of_field = |(name, field): (&String, &Value)| {
        if PAST_TIMES.contains(&name.as_str()) {
            field.as_str()?.parse().ok()
        } else {
            newest_time(field)
        }
    };
    match value {
        Value::Object(fields) => fields.iter().filter_map(of_field).max(),
        Value::Array(items) => items.iter().filter_map(newest_time).max(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

fn describe_kinds(snapshot: &Snapshot, others: &BTreeMap<String, usize>) -> String {
    let ours = [
        ("Pod", snapshot.pods.len()),
        ("PersistentVolumeClaim", snapshot.claims.len()),
    ];
    let found: Vec<String> = ours
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .chain(others.iter().map(|(kind, count)| (kind.as_str(), *count)))
        .map(|(kind, count)| format!("{count} {kind}"))
        .collect();
    let has_members = snapshot
        .pods
        .iter()
        .flat_map(|pod| &pod.meta.owners)
        .any(|owner| owner.kind == "StatefulSet");
    let remark = if has_members {
        "; `kubectl cluster-info dump` leaves StatefulSets out"
    } else {
        ""
    };
    if found.is_empty() {
        String::new()
    } else {
        format!(" (it contains {}){remark}", found.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_object_is_kept_once_the_memory_is_used_up() {
        let pod = r#"{"apiVersion":"v1","kind":"Pod","metadata":{"name":"NAME"}}"#;
        let pods = ["a", "b", "c"]
            .map(|name| pod.replace("NAME", name))
            .concat();
        let mut reader = Reader {
            kept_bytes: MAX_KEPT_BYTES - 1,
            ..Reader::default()
        };
        let result = reader.read_file("dump", Origin::Found, &mut pods.as_bytes());
        assert!(matches!(result, Err(ArchiveError::TooLarge { .. })));
        assert_eq!(reader.contents.snapshot.pods.len(), 1);
    }
}
