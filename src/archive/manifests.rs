//! Reads the manifests that a user is about to apply, as kubectl does. They may have Secrets, so no
//! error quotes a value, and of the kinds that are not compared only the number is kept.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use serde_json::Value;

use super::documents::{YamlError, decoded, parse_yaml};
use super::files::{is_manifest, read_whole, sorted_entries};
use super::read::STDIN;
use super::{ArchiveError, identifiers, validation};
use crate::model::{Coverage, Manifests, RawObjects, SetSpec, Sources};
use crate::phrase::name_or_quote;
use crate::wire;

const MAX_FILE_BYTES: u64 = 64 << 20;

/// The comment before each object in the output of `helm template`.
const HELM_MARK: &str = "# Source: ";

/// Files that were joined have one at the start of each.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The API versions and the kinds that are compared.
const KINDS: [(&str, &str); 6] = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("v1", "Service"),
    ("policy/v1", "PodDisruptionBudget"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("v1", "PersistentVolumeClaim"),
];

/// Reads files, directories and `-` (standard input).
///
/// # Errors
/// If one cannot be read completely, or has no object: a missing object would look deleted.
pub fn read_manifests(
    paths: &[String],
    is_recursive: bool,
    mut stdin: impl Read,
) -> Result<Documents, ArchiveError> {
    let mut found = Documents::default();
    for path in paths {
        let before = found.sources.objects;
        let (name, advice) = if path == "-" {
            found.read_file(STDIN, &mut stdin)?;
            (STDIN, "")
        } else if Path::new(path).is_dir() {
            found.read_directory(Path::new(path), is_recursive)?;
            let advice = if is_recursive {
                ""
            } else {
                "; its subdirectories need -R"
            };
            (path.as_str(), advice)
        } else {
            found.read_path(Path::new(path))?;
            (path.as_str(), "")
        };
        if found.sources.objects == before {
            let why = format!("has no Kubernetes object{advice}");
            return Err(ArchiveError::malformed(name, why));
        }
    }
    Ok(found)
}

/// The objects of the kinds that are compared, each with the name of its file.
#[derive(Default)]
pub struct Documents {
    objects: Vec<(String, Value)>,
    sources: Sources,
    /// The files of a chart that Helm's comments name.
    templates: BTreeSet<String>,
}

/// The text between two separators.
pub(super) struct Document<'a> {
    pub(super) path: &'a str,
    pub(super) text: &'a str,
    pub(super) lines_before: usize,
}

impl Document<'_> {
    /// `line` counts from the start of the document.
    pub(super) fn fault(&self, what: &str, line: usize) -> ArchiveError {
        let line = self.lines_before + line;
        ArchiveError::malformed(self.path, format!("has {what} in line {line}"))
    }

    /// YAML includes JSON, but not several of its objects in a row.
    fn parse(&self) -> Result<Vec<Value>, ArchiveError> {
        if self.text.trim_start().starts_with('{') {
            let mut stream = serde_json::Deserializer::from_str(self.text).into_iter::<Value>();
            if let Some(Ok(first)) = stream.next() {
                let all: Result<Vec<Value>, _> = [Ok(first)].into_iter().chain(stream).collect();
                return all.map_err(|error| self.fault("invalid JSON", error.line()));
            }
        }
        match parse_yaml(self.text) {
            Ok(Value::Null) => Ok(Vec::new()),
            Ok(value) => Ok(vec![value]),
            Err(YamlError::Invalid { line }) => Err(self.fault("invalid YAML", line)),
            Err(YamlError::TooLarge) => {
                Err(self.fault("YAML with too many values, aliases or levels", 1))
            }
        }
    }
}

/// Splits at each line `---`, which only a comment may follow.
fn split<'a>(path: &'a str, text: &'a str) -> Result<Vec<Document<'a>>, ArchiveError> {
    let document = |range: std::ops::Range<usize>, lines_before| Document {
        path,
        text: text[range].trim_start_matches(BYTE_ORDER_MARK),
        lines_before,
    };
    let mut documents = Vec::new();
    let (mut start, mut lines_before, mut offset) = (0, 0, 0);
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if let Some(rest) = line.trim_start_matches(BYTE_ORDER_MARK).strip_prefix("---") {
            if !rest.trim().is_empty() && !rest.trim().starts_with('#') {
                let why = format!("has text after `---` in line {}", index + 1);
                return Err(ArchiveError::malformed(path, why));
            }
            documents.push(document(start..offset, lines_before));
            (start, lines_before) = (offset + line.len(), index + 1);
        }
        offset += line.len();
    }
    documents.push(document(start..offset, lines_before));
    Ok(documents)
}

impl Documents {
    fn read_directory(&mut self, directory: &Path, is_recursive: bool) -> Result<(), ArchiveError> {
        for entry in sorted_entries(directory)? {
            if !entry.is_dir() && is_manifest(&entry) {
                self.read_path(&entry)?;
            } else if is_recursive && entry.is_dir() && !entry.is_symlink() {
                self.read_directory(&entry, is_recursive)?;
            }
        }
        Ok(())
    }

    fn read_path(&mut self, path: &Path) -> Result<(), ArchiveError> {
        let name = path.display().to_string();
        // Its files alone would be compared, without its patches.
        if path.file_stem().is_some_and(|stem| stem == "kustomization") {
            return Err(ArchiveError::malformed(&name, "is not rendered"));
        }
        let mut file = File::open(path).map_err(ArchiveError::unreadable(&name))?;
        self.read_file(&name, &mut file)
    }

    fn read_file(&mut self, path: &str, input: &mut dyn Read) -> Result<(), ArchiveError> {
        let bytes = read_whole(path, decoded(input), MAX_FILE_BYTES, "split it")?;
        let text = String::from_utf8_lossy(&bytes);
        self.sources.files.push(if path == STDIN {
            STDIN.to_owned()
        } else {
            name_or_quote(path)
        });
        let templates = text.lines().filter_map(|line| line.strip_prefix(HELM_MARK));
        self.templates.extend(templates.map(str::to_owned));
        for document in split(path, &text)? {
            for object in document.parse()? {
                self.add(object, &document, &[])?;
            }
        }
        Ok(())
    }

    /// `place` is the path to the object in its document.
    fn add(
        &mut self,
        mut object: Value,
        document: &Document<'_>,
        place: &[String],
    ) -> Result<(), ArchiveError> {
        let list = object["kind"].as_str().unwrap_or_default();
        if let Some(kind) = list.strip_suffix("List").map(str::to_owned)
            && let Some(Value::Array(items)) = object.get_mut("items").map(Value::take)
        {
            for (index, mut item) in items.into_iter().enumerate() {
                // The items of a typed list have no kind of their own.
                if item.is_object() && item["kind"].is_null() && !kind.is_empty() {
                    item["kind"] = kind.as_str().into();
                    item["apiVersion"] = object["apiVersion"].clone();
                }
                let place = [place, &["items".to_owned(), index.to_string()]].concat();
                self.add(item, document, &place)?;
            }
            return Ok(());
        }

        let (api_version, kind) = validation::type_of(&object, document, place)?;
        self.sources.objects += 1;
        let is_hook = object["metadata"]["annotations"]["helm.sh/hook"].is_string();
        if KINDS.contains(&(api_version, kind)) && !is_hook {
            validation::check(&object, document, place)?;
            self.objects.push((document.path.to_owned(), object));
            return Ok(());
        }
        let name = if is_hook {
            "hook".to_owned()
        } else if KINDS.iter().any(|(_, compared)| *compared == kind) {
            format!("{kind} of {}", name_or_quote(api_version))
        } else {
            name_or_quote(kind)
        };
        *self.sources.left_out.entry(name).or_default() += 1;
        Ok(())
    }

    /// Takes the user's word for what no comment of Helm shows.
    pub fn declare_whole_release(&mut self) {
        self.sources.coverage = Coverage::WholeRelease;
    }

    /// The namespace of each StatefulSet, if it names one.
    pub fn namespaces(&self) -> impl Iterator<Item = Option<&str>> {
        let objects = self.objects.iter().map(|(_, object)| object);
        objects
            .filter(|object| object["kind"] == "StatefulSet")
            .map(namespace_of)
    }

    /// Decodes the objects that are applied to a namespace.
    ///
    /// # Errors
    /// If one is repeated.
    pub fn decode(self, namespace: &str) -> Result<Manifests, ArchiveError> {
        let mut sources = self.sources;
        let mut written = RawObjects::new();
        for (path, mut object) in self.objects {
            if namespace_of(&object).is_some_and(|own| own != namespace) {
                let name = "object of another namespace".to_owned();
                *sources.left_out.entry(name).or_default() += 1;
                continue;
            }
            object["metadata"]["namespace"] = namespace.into();
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let key = (text(&object["kind"]), text(&object["metadata"]["name"]));
            if written.insert(key.clone(), object).is_some() {
                let (kind, name) = (key.0.to_lowercase(), key.1);
                let why = format!("has {kind}/{name}, which is in the manifests twice");
                return Err(ArchiveError::malformed(&path, why));
            }
        }

        let has = |kind: &str| written.keys().any(|(own, _)| own == kind);
        let is_application = has("Service") && (has("StatefulSet") || has("Deployment"));
        sources.coverage = match self.templates.len() {
            _ if sources.coverage == Coverage::WholeRelease => Coverage::WholeRelease,
            // `helm template --show-only` prints one template.
            1 if is_application => Coverage::OneTemplate,
            2.. if is_application => Coverage::WholeRelease,
            _ => Coverage::Unknown,
        };
        Ok(manifests_of(written, sources))
    }
}

/// Decodes objects that have passed the validation, or are the API server's own.
pub fn manifests_of(objects: RawObjects, sources: Sources) -> Manifests {
    let mut manifests = Manifests {
        sources,
        ..Manifests::default()
    };
    for ((kind, name), object) in &objects {
        let mut quoted = object.clone();
        identifiers::quote_invalid(&mut quoted, "");
        // An error leaves a gap in the snapshot.
        let _ = wire::read_any(quoted, &mut manifests.objects);
        let (name, spec) = (name.clone(), &object["spec"]);
        match kind.as_str() {
            "Service" => _ = manifests.ports.insert(name, spec["ports"].clone()),
            "Deployment" => manifests.deployments.push(name),
            "StatefulSet" => _ = manifests.specs.insert(name, SetSpec(spec.clone())),
            _ => {}
        }
    }
    manifests.raw = objects;
    manifests
}

fn namespace_of(object: &Value) -> Option<&str> {
    let namespace = object["metadata"]["namespace"].as_str();
    namespace.filter(|namespace| !namespace.is_empty())
}
