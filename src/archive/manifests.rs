//! Reads the manifests that a user is about to apply. They may have Secrets, so no error quotes a
//! value, and all kinds that are not needed are dropped at once.

use std::io::{BufRead, Read};
use std::path::Path;

use serde_json::Value;

use super::files::{Files, read_whole};
use super::read::STDIN;
use super::{ArchiveError, documents, identifiers};
use crate::model::{Manifests, SetSpec, Workload, is_name};
use crate::wire;

const MAX_FILE_BYTES: u64 = 64 << 20;

/// The comment before each object in the output of `helm template`.
const HELM_MARK: &[u8] = b"\n# Source: ";

const KINDS: [&str; 6] = [
    "Deployment",
    "StatefulSet",
    "Service",
    "PodDisruptionBudget",
    "NetworkPolicy",
    "PersistentVolumeClaim",
];

/// Reads files, directories and `-` (standard input).
///
/// # Errors
/// If one cannot be read completely, or has no object: a missing object would look deleted.
pub fn read_manifests(paths: &[String], mut stdin: impl Read) -> Result<Documents, ArchiveError> {
    let mut found = Documents::default();
    for path in paths {
        let before = found.count;
        let mut files =
            Files::new(|name: &str, _, input: &mut dyn BufRead| found.read_file(name, input));
        let name = if path == "-" {
            files.of_stream(STDIN, &mut stdin)?;
            STDIN
        } else {
            files.of_path(Path::new(path))?;
            path
        };
        if found.count == before {
            return Err(ArchiveError::malformed(name, "has no Kubernetes object"));
        }
    }
    Ok(found)
}

/// The objects of the kinds that matter, each with the name of its file.
#[derive(Default)]
pub struct Documents {
    objects: Vec<(String, Value)>,
    /// The number of objects of all kinds.
    count: usize,
    is_from_helm: bool,
}

impl Documents {
    fn read_file(&mut self, path: &str, input: &mut dyn BufRead) -> Result<(), ArchiveError> {
        // Its files alone would be compared, without its patches.
        if Path::new(path)
            .file_stem()
            .is_some_and(|stem| stem == "kustomization")
        {
            return Err(ArchiveError::malformed(path, "is not rendered"));
        }
        let bytes = read_whole(path, input, MAX_FILE_BYTES, "split it")?;
        self.is_from_helm |= bytes.windows(HELM_MARK.len()).any(|part| part == HELM_MARK);
        documents::read(path, &mut &bytes[..], &mut |object| {
            let Some(kind) = object["kind"].as_str() else {
                return;
            };
            self.count += 1;
            let is_hook = object["metadata"]["annotations"]["helm.sh/hook"].is_string();
            if KINDS.contains(&kind) && !is_hook {
                self.objects.push((path.to_owned(), object));
            }
        })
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
    /// If one is invalid or repeated.
    pub fn decode(self, namespace: &str) -> Result<Manifests, ArchiveError> {
        let mut manifests = Manifests {
            is_from_helm: self.is_from_helm,
            ..Manifests::default()
        };
        let mut seen = Vec::new();
        for (path, mut object) in self.objects {
            if namespace_of(&object).is_some_and(|own| own != namespace) {
                continue;
            }
            let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
            let name = object["metadata"]["name"].as_str();
            let Some(name) = name.filter(|name| is_name(name)).map(str::to_owned) else {
                let why = format!("has a {kind} without a valid name");
                return Err(ArchiveError::malformed(&path, why));
            };
            let fault = |fault: &str| {
                ArchiveError::malformed(&path, format!("has {kind}/{name}, which {fault}"))
            };
            if seen.contains(&(kind.clone(), name.clone())) {
                return Err(fault("is in the manifests twice"));
            }
            seen.push((kind.clone(), name.clone()));

            object["metadata"]["namespace"] = namespace.into();
            let spec = object["spec"].clone();
            identifiers::quote_invalid(&mut object, "");
            match wire::read_any(object, &mut manifests.objects) {
                Some(Ok(())) => {}
                Some(Err(_)) => return Err(fault("has a field of a wrong type")),
                None if kind == "statefulset" => return Err(fault("is not of apps/v1")),
                // Another group has a kind of the same name.
                None => continue,
            }

            if kind == "service" {
                manifests.ports.insert(name, spec["ports"].clone());
            } else if kind == "deployment" {
                manifests.deployments.push(name);
            } else if kind == "statefulset" {
                manifests.specs.insert(name.clone(), SetSpec(spec));
                let set = manifests.objects.workloads.last();
                if let Some(why) = set.and_then(invalid_field) {
                    return Err(fault(why));
                }
            }
        }
        Ok(manifests)
    }
}

fn namespace_of(object: &Value) -> Option<&str> {
    let namespace = object["metadata"]["namespace"].as_str();
    namespace.filter(|namespace| !namespace.is_empty())
}

/// What makes a StatefulSet incomplete, as a patch or a truncated file is.
fn invalid_field(set: &Workload) -> Option<&'static str> {
    if set.template.containers.is_empty() {
        Some("has no containers")
    } else if set.selector.is_empty() {
        Some("has no selector")
    } else if !set.selector.matches(&set.template.labels) {
        Some("has a selector that does not match the labels of its template")
    } else {
        None
    }
}
