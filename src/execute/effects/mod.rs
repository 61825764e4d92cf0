//! What each effect does to the objects of a cluster, one subject in each file, together with the
//! reads that its plan is made from.
//!
//! An effect addresses its objects by uid, and fails with [`ClusterError::Conflict`] if another
//! user or controller has changed what it relies on. One with several requests first detects its
//! progress, so it can be repeated after a crash.

/// Returns from a stage unless this part of it is done.
macro_rules! complete {
    ($part:expr) => {
        match $part.await? {
            StageProgress::Done => {}
            unfinished => return Ok(unfinished),
        }
    };
}

pub(crate) mod adoption;
pub(super) mod binding;
pub(crate) mod debug;
pub(super) mod early_route;
pub(super) mod fence;
pub(crate) mod helper;
pub(crate) mod hold;
pub(super) mod labels;
pub(super) mod manifests;
pub(super) mod migrate;
pub(crate) mod mover;
pub(crate) mod network_policies;
pub(super) mod next_pod;
pub(crate) mod nodes;
pub(crate) mod pod_template;
mod protection;
pub(crate) mod recreate;
pub(super) mod replacement;
pub(crate) mod resize;
pub(crate) mod rollout;
pub(super) mod routing;
pub(super) mod set_aside;
mod spare_images;
pub(crate) mod statefulset;
pub(crate) mod volume_snapshots;

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use serde_json::{Map, Value};

pub(super) use crate::cluster::elements;
use crate::cluster::{Cluster, ClusterError, NamedBy, Ownership};
use crate::model::{Requirement, Selector};
use crate::phrase::Text;
use crate::plan::Plan;

/// Whether a stage is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StageProgress {
    Done,
    /// It must be called again, with the reason.
    Waiting(Text),
    /// The final pass must be repeated first, with the reason.
    CopyOutdated(Text),
}

/// The PVs and nodes that the effects of a plan may use.
pub(super) fn ownership<'a>(cluster: &'a Cluster, plan: &'a Plan) -> Ownership<'a> {
    let named_by = if plan.is_foreign() {
        NamedBy::ForeignJournal
    } else {
        NamedBy::User
    };
    let workload = &plan.workload;
    let sets = plan.statefulsets().map(|set| &set.uid).collect();
    Ownership::new(
        cluster,
        &workload.namespace,
        workload.name.as_str(),
        sets,
        named_by,
    )
}

/// Whether a selector matches these labels. A missing one matches all.
fn selects(selector: Option<&LabelSelector>, labels: &BTreeMap<String, String>) -> bool {
    to_selector(selector.cloned().unwrap_or_default()).matches(labels)
}

fn to_selector(selector: LabelSelector) -> Selector {
    let LabelSelector {
        match_labels,
        match_expressions,
    } = selector;
    let requirement = |expression: LabelSelectorRequirement| Requirement {
        key: expression.key,
        operator: expression.operator,
        values: expression.values.unwrap_or_default(),
    };
    let expressions = match_expressions
        .into_iter()
        .flatten()
        .map(requirement)
        .collect();
    Selector {
        labels: match_labels.unwrap_or_default(),
        expressions,
    }
}

/// Copies these fields of a JSON object.
fn pick(object: &Value, fields: &[&str]) -> Map<String, Value> {
    fields
        .iter()
        .filter_map(|field| Some(((*field).to_owned(), object.get(field)?.clone())))
        .collect()
}

/// Removes a field of the object at a JSON pointer, and returns its value.
fn remove(object: &mut Value, pointer: &str, field: &str) -> Option<Value> {
    object.pointer_mut(pointer)?.as_object_mut()?.remove(field)
}

/// The volume mounts and devices of all containers in the spec of a pod.
fn mounts(spec: &mut Value) -> Vec<&mut Value> {
    fn lists<'v>(object: &'v mut Value, names: [&str; 2]) -> Vec<&'v mut Value> {
        let fields = object.as_object_mut().into_iter().flatten();
        let lists = fields.filter(|(name, _)| names.contains(&name.as_str()));
        lists
            .filter_map(|(_, list)| list.as_array_mut())
            .flatten()
            .collect()
    }
    lists(spec, ["containers", "initContainers"])
        .into_iter()
        .flat_map(|container| lists(container, ["volumeMounts", "volumeDevices"]))
        .collect()
}

/// Reads until something is found; `None` after `limit`. It is for waits of milliseconds while a
/// member is down, which another attempt of the whole step would prolong.
async fn poll<T>(
    limit: Duration,
    read: impl AsyncFn() -> Result<Option<T>, ClusterError>,
) -> Result<Option<T>, ClusterError> {
    let deadline = tokio::time::Instant::now() + limit;
    loop {
        let found = read().await?;
        if found.is_some() || tokio::time::Instant::now() >= deadline {
            return Ok(found);
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}
