//! Reads a snapshot from a cluster: all kinds of objects concurrently, then queries to the
//! databases. Unreadable resources become gaps.

mod applied;
mod clients;
mod cures;
mod data_loss;
mod deployments;
mod diagnostics;
mod members;
mod migration;
mod part;
mod permissions;
mod poolers;
mod probes;
mod recipients;
mod rows;
mod shared_passwords;
mod sharers;
mod surveys;
mod unused;

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::Value;

use crate::analyze::{
    PODS_ONLY_OPERATORS, deployed_databases, group_all, group_by_objects, members_on,
    pods_only_operator_hints,
};
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::engine_api::Places;
use crate::model::{
    Gap, Namespace, NodeName, Oversized, PodName, Resource, SetSpec, SetSpecs, Snapshot, Workload,
    WorkloadName,
};
use crate::phrase::{Text, kubectl, text};
use crate::plan::{WorkloadRef, ask_for_nodes_role};
use crate::wire::{self, Object};
pub(crate) use applied::{read_whole_objects, try_results};
pub(crate) use clients::Logins;
pub use clients::RejectedLogins;
pub use data_loss::measure_data_loss;
pub use deployments::{read_deployed_on, read_deployments};
pub use diagnostics::{Diagnostics, read_diagnostics};
pub use members::probe_members;
pub(crate) use members::{forget_timeouts, members};
use migration::{read_attachments, read_neighbours, read_unreachable_nodes};
pub use part::read_part;
pub(crate) use permissions::is_allowed;
pub use permissions::review_volume_access;
pub(crate) use probes::SHORT_PROBE_TIMEOUT;
pub(crate) use recipients::read_recipients;
pub use rows::{compare_members, compare_rows};
pub use surveys::survey_members;
pub use unused::read_claims_in_use;

/// The label of all pods of StatefulSets, and of few others: it lets the server filter them.
const POD_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// How many missing pods are searched by name. The first ones are enough: with `OrderedReady` the
/// others wait for them.
const MISSING_POD_LOOKUPS: usize = 8;

/// Selects the objects and probes of a snapshot.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct ReadRequest {
    /// The namespaces.
    pub scope: Scope,
    /// StatefulSets or databases; empty means all. A StatefulSet stands for its whole database.
    pub names: Vec<WorkloadName>,
    /// A label selector for the StatefulSets.
    pub labels: Option<String>,
    /// Selects only the databases with a member on this node.
    pub node: Option<NodeName>,
    /// Whether databases are queried.
    pub probe: Probing,
    /// Whether the queries include the state that does not replicate.
    pub configuration: Option<Places>,
    /// Whether they include the preconditions of a plan.
    pub preconditions: bool,
    /// The logins that are not repeated. `None` for a change, which tries all ways to log in.
    pub rejected_logins: Option<RejectedLogins>,
    /// Whether kubelets are queried for the usage of volumes.
    pub usage: bool,
    /// Whether VolumeAttachments, CSINodes and the heartbeats of failed nodes are read.
    pub attachments: bool,
    /// The container of the database, instead of the detected one.
    pub container: Option<String>,
    /// The engine, instead of the detected one.
    pub engine: Option<String>,
    /// Whether the commands in the annotations of a StatefulSet are run to query its members.
    pub hooks: bool,
}

impl ReadRequest {
    /// All StatefulSets of these namespaces, from the API server only.
    pub fn objects_of(scope: Scope) -> Self {
        Self {
            scope,
            names: Vec::new(),
            labels: None,
            node: None,
            probe: Probing::No("not queried".to_owned()),
            configuration: None,
            preconditions: false,
            rejected_logins: None,
            usage: false,
            attachments: false,
            container: None,
            engine: None,
            hooks: true,
        }
    }
}

/// Whether databases are queried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probing {
    /// Yes, with this timeout for each query.
    Within(Duration),
    /// Like `Within`, and again soon: the connections to the containers stay open.
    Repeatedly(Duration),
    /// No, with the reason: "not queried (--no-probe)".
    No(String),
}

impl ReadRequest {
    /// The same request for scripts that are sent only once, so that no connection stays open.
    /// `None` if the members are not queried.
    fn probing_once(&self) -> Option<Self> {
        let (Probing::Within(timeout) | Probing::Repeatedly(timeout)) = self.probe else {
            return None;
        };
        Some(Self {
            probe: Probing::Within(timeout),
            ..self.clone()
        })
    }
}

/// The objects that were read.
#[derive(Debug, Default)]
pub struct Collected {
    /// The objects that were read.
    pub snapshot: Snapshot,
    /// The StatefulSets that are not selected. The answers of the members may show that some belong
    /// to their database.
    unselected: Vec<Workload>,
    /// The objects as JSON, without secrets; only with [`Keep::Objects`].
    pub(crate) objects: Vec<Value>,
}

/// Whether objects are kept as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// No: only the model is kept, which is fast and small.
    Nothing,
    /// Yes, for the command `report`.
    Objects,
}

/// Reads the selected objects, all kinds concurrently. `progress` receives the text of the progress
/// line.
///
/// # Errors
/// If StatefulSets cannot be read, or a selected one does not exist. Anything else that is refused
/// becomes a gap.
pub async fn read_cluster(
    cluster: &Cluster,
    request: &ReadRequest,
    keep: Keep,
    now: jiff::Timestamp,
    progress: &dyn Fn(&str),
) -> Result<Collected, ClusterError> {
    progress("reading objects from the API server");
    let mut collected = Box::pin(read_objects(cluster, request, keep)).await?;
    collected.snapshot.taken_at = now;
    collected.snapshot.follow_renamed_claims();
    collected.snapshot.sort();
    group_by_objects(&mut collected.snapshot);
    if let Some(labels) = &request.labels {
        let filter = Filter {
            labels: Some(labels),
            fields: None,
        };
        let matching = read::<wire::StatefulSet>(cluster, &request.scope, filter, Keep::Nothing)
            .await?
            .snapshot;
        let matching: HashSet<_> = matching.workloads.iter().map(|set| &set.meta.uid).collect();
        collected.unselected = collected
            .snapshot
            .select(|set| matching.contains(&set.meta.uid));
    }
    if request.names.iter().any(WorkloadName::is_standalone) {
        read_deployments(cluster, &request.scope, keep, &mut collected).await?;
    }
    if lacks_requested_sets(&collected.snapshot, request) {
        if !request.names.is_empty() {
            read_deployments(cluster, &request.scope, keep, &mut collected).await?;
        }
        Box::pin(read_operator_pods(cluster, request, keep, &mut collected)).await?;
    }
    if !request.hooks {
        collected
            .snapshot
            .workloads
            .iter_mut()
            .for_each(crate::engines::remove_probe_hooks);
    }
    retain_requested(&mut collected, request)?;
    if let Some(node) = &request.node {
        let others = select_on_node(&mut collected.snapshot, node)?;
        collected.unselected.extend(others);
    }
    if !matches!(request.probe, Probing::No(_)) {
        Box::pin(poolers::read_pods(cluster, request, keep, &mut collected)).await?;
    }
    if needs_events(&collected.snapshot) {
        progress("reading events");
        Box::pin(read_events(cluster, request, keep, &mut collected)).await?;
        Box::pin(read_pods_in_place_of_missing(cluster, keep, &mut collected)).await?;
    } else {
        collected.snapshot.record_gap(Gap::skipped(
            Resource::Events,
            "not read: no pod or PVC is missing",
        ));
    }
    if request.attachments {
        Box::pin(read_attachments(cluster, keep, &mut collected)).await?;
        Box::pin(read_neighbours(cluster, &mut collected)).await?;
        Box::pin(read_unreachable_nodes(cluster, keep, &mut collected)).await?;
    } else {
        let migration_only = [
            Resource::Attachments,
            Resource::CsiNodes,
            Resource::Heartbeats,
            Resource::StrandedPods,
        ];
        let gap = |resource| Gap::skipped(resource, "not read: only needed for a migration");
        for resource in migration_only {
            collected.snapshot.record_gap(gap(resource));
        }
    }
    collected.snapshot.sort();
    Ok(collected)
}

/// Reads the StatefulSets of namespaces without other objects, grouped into databases.
///
/// # Errors
/// If they cannot be read completely.
pub async fn read_statefulsets(cluster: &Cluster, scope: &Scope) -> Result<Snapshot, ClusterError> {
    let mut snapshot = read::<wire::StatefulSet>(cluster, scope, Filter::default(), Keep::Nothing)
        .await?
        .snapshot;
    snapshot.sort();
    group_by_objects(&mut snapshot);
    require_all_sets(&snapshot).map(|()| snapshot)
}

/// Reads the whole spec of each StatefulSet of a namespace.
pub(crate) async fn read_specs(
    cluster: &Cluster,
    namespace: &Namespace,
) -> Result<SetSpecs, ClusterError> {
    let sets = cluster.namespaced::<StatefulSet>(namespace).list().await?;
    let specs = sets.iter().map(|set| {
        let spec = SetSpec(set.json()["spec"].clone());
        ((namespace.clone(), set.name().to_owned()), spec)
    });
    Ok(specs.collect())
}

/// Reads the StatefulSet of this name, whatever its uid; `None` while it is being recreated. It
/// needs only the permission to list, which every command has.
pub(crate) async fn find_statefulset(
    cluster: &Cluster,
    workload: &WorkloadRef,
) -> Result<Option<Workload>, ClusterError> {
    let scope = Scope::One(workload.namespace.clone());
    let selector = format!("metadata.name={}", workload.name.as_str());
    let filter = Filter {
        labels: None,
        fields: Some(&selector),
    };
    let names = std::slice::from_ref(&workload.name);
    let mut found = Box::pin(read_sets(cluster, &scope, names, filter, Keep::Nothing)).await?;
    Ok(found.snapshot.workloads.pop())
}

/// Lists StatefulSets. If the only name stands for a PVC, the list has only that one.
async fn read_sets(
    cluster: &Cluster,
    scope: &Scope,
    names: &[WorkloadName],
    filter: Filter<'_>,
    keep: Keep,
) -> Result<Collected, ClusterError> {
    if let (Scope::One(namespace), [name]) = (scope, names)
        && let Some(set) = Box::pin(cluster.standalone_set(namespace, name.as_str())).await?
    {
        let mut collected = Collected::default();
        // An error is a gap in the snapshot.
        let _ = wire::read_json::<wire::StatefulSet>(set.json().clone(), &mut collected.snapshot);
        return Ok(collected);
    }
    read::<wire::StatefulSet>(cluster, scope, filter, keep).await
}

/// Adds the node and the PVs of one pod to a snapshot that has its PVCs. A cluster may have
/// thousands of both.
pub(crate) async fn read_placement_of(
    cluster: &Cluster,
    snapshot: &mut Snapshot,
    member: &PodName,
) -> Result<(), ClusterError> {
    let Some(pod) = snapshot.pods.iter().find(|pod| pod.name() == *member) else {
        return Ok(());
    };
    let mut found = Snapshot::default();
    if let Some(node) = &pod.node {
        found.merge(read_named::<wire::Node>(cluster, &Scope::All, node.as_str()).await?);
    }
    for claim in &snapshot.claims {
        if pod.claims.iter().any(|(_, name)| *name == claim.name())
            && let Some(volume) = &claim.volume
        {
            found.merge(read_named::<wire::Volume>(cluster, &Scope::All, volume.as_str()).await?);
        }
    }
    snapshot.merge(found);
    Ok(())
}

/// Reads one object with the permission to list.
async fn read_named<T: Object>(
    cluster: &Cluster,
    scope: &Scope,
    name: &str,
) -> Result<Snapshot, ClusterError> {
    let named = format!("metadata.name={name}");
    let filter = Filter {
        labels: None,
        fields: Some(&named),
    };
    let found = Box::pin(read::<T>(cluster, scope, filter, Keep::Nothing)).await?;
    Ok(found.snapshot)
}

/// Refuses an incomplete list of StatefulSets: one that is not in it may exist.
fn require_all_sets(snapshot: &Snapshot) -> Result<(), ClusterError> {
    let gap = snapshot.gap(Resource::StatefulSets);
    gap.map_or(Ok(()), |gap| Err(ClusterError::Malformed(gap.to_string())))
}

/// Refuses the snapshot of one database that has become too large during a run.
pub(crate) fn require_examinable(snapshot: &Snapshot) -> Result<(), ClusterError> {
    let sets: Vec<&Workload> = snapshot.workloads.iter().collect();
    let skipped = snapshot.skipped.first().cloned();
    match skipped.or_else(|| Oversized::of(&sets, &[])) {
        Some(oversized) => Err(ClusterError::Conflict(oversized.to_string())),
        None => Ok(()),
    }
}

/// Adds these nodes to a snapshot, or a gap if the user may not read them.
pub(crate) async fn read_nodes(
    cluster: &Cluster,
    snapshot: &mut Snapshot,
    nodes: BTreeSet<NodeName>,
) -> Result<(), ClusterError> {
    for node in nodes {
        let named = format!("metadata.name={node}");
        let filter = Filter {
            labels: None,
            fields: Some(&named),
        };
        let found = read::<wire::Node>(cluster, &Scope::All, filter, Keep::Nothing).await;
        let mut collected = Collected {
            snapshot: std::mem::take(snapshot),
            ..Collected::default()
        };
        collected.merge_or_record_gap(Resource::Nodes, found)?;
        *snapshot = collected.snapshot;
    }
    Ok(())
}

async fn read_objects(
    cluster: &Cluster,
    request: &ReadRequest,
    keep: Keep,
) -> Result<Collected, ClusterError> {
    let scope = &request.scope;
    let pods = Filter {
        labels: Some(POD_LABEL),
        fields: None,
    };
    let all = Filter::default();
    let lists = tokio::join!(
        read_sets(cluster, scope, &request.names, all, keep),
        read::<wire::Pod>(cluster, scope, pods, keep),
        read::<wire::Claim>(cluster, scope, all, keep),
        read::<wire::Volume>(cluster, scope, all, keep),
        read::<wire::StorageClass>(cluster, scope, all, keep),
        read::<wire::Node>(cluster, scope, all, keep),
        read::<wire::Pdb>(cluster, scope, all, keep),
        read::<wire::Autoscaler>(cluster, scope, all, keep),
        read::<wire::Service>(cluster, scope, all, keep),
        read::<wire::EndpointSlice>(cluster, scope, all, keep),
    );
    let (sets, pods, claims, volumes, classes, nodes, pdbs, autoscalers, services, endpoints) =
        lists;
    let mut collected = sets?;
    for (resource, part) in [
        (Resource::Pods, pods),
        (Resource::Claims, claims),
        (Resource::Volumes, volumes),
        (Resource::Classes, classes),
        (Resource::Nodes, nodes),
        (Resource::Pdbs, pdbs),
        (Resource::Autoscalers, autoscalers),
        (Resource::Services, services),
        (Resource::Endpoints, endpoints),
    ] {
        collected.merge_or_record_gap(resource, part)?;
    }
    Ok(collected)
}

impl Collected {
    fn take(&mut self, part: Self) {
        self.snapshot.merge(part.snapshot);
        self.objects.extend(part.objects);
    }

    /// Adds a part. A kind that is forbidden or not supported becomes a gap; any other error is
    /// returned.
    fn merge_or_record_gap(
        &mut self,
        resource: Resource,
        part: Result<Self, ClusterError>,
    ) -> Result<(), ClusterError> {
        match part {
            Ok(part) => self.take(part),
            Err(
                error @ (ClusterError::Forbidden { .. }
                | ClusterError::NotFound(_)
                | ClusterError::NotServed { .. }),
            ) => {
                self.snapshot.record_gap(error.to_gap(resource));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

async fn read<T: Object>(
    cluster: &Cluster,
    scope: &Scope,
    filter: Filter<'_>,
    keep: Keep,
) -> Result<Collected, ClusterError> {
    let mut collected = Collected::default();
    if keep == Keep::Nothing {
        cluster
            .list::<T>(scope, filter, &mut collected.snapshot)
            .await?;
        return Ok(collected);
    }
    let mut continue_token = None;
    loop {
        let page = cluster
            .list_values::<T::Api>(scope, filter, continue_token.as_deref())
            .await?;
        for object in page.content {
            let object = wire::scrub::<T>(object);
            // An error is a gap in the snapshot.
            let _ = wire::read_json::<T>(object.clone(), &mut collected.snapshot);
            collected.objects.push(object);
        }
        continue_token = page.continue_token;
        if continue_token.is_none() {
            return Ok(collected);
        }
    }
}

/// Whether a selected StatefulSet does not exist, or there is none at all.
fn lacks_requested_sets(snapshot: &Snapshot, request: &ReadRequest) -> bool {
    let exists = |name: &WorkloadName| snapshot.workloads.iter().any(|set| set.is_called(name));
    snapshot.workloads.is_empty() || !request.names.iter().all(exists)
}

/// Finds pods of operators that do not use StatefulSets, so that the message can name the operator.
async fn read_operator_pods(
    cluster: &Cluster,
    request: &ReadRequest,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    for (_, label, _) in PODS_ONLY_OPERATORS {
        let filter = Filter {
            labels: Some(label),
            fields: None,
        };
        let pods = read::<wire::Pod>(cluster, &request.scope, filter, keep).await;
        collected.merge_or_record_gap(Resource::Pods, pods)?;
    }
    Ok(())
}

/// Keeps only the selected databases.
fn retain_requested(collected: &mut Collected, request: &ReadRequest) -> Result<(), ClusterError> {
    if request.names.is_empty() {
        return Ok(());
    }
    let sets = &collected.snapshot.workloads;
    let existing: Vec<String> = sets.iter().map(|set| set.meta.name.clone()).collect();
    match request
        .names
        .iter()
        .find(|name| !sets.iter().any(|set| set.is_called(name)))
    {
        None => {
            let others = collected
                .snapshot
                .select(|set| request.names.iter().any(|name| set.is_called(name)));
            collected.unselected.extend(others);
            Ok(())
        }
        Some(missing) => {
            require_all_sets(&collected.snapshot)?;
            Err(ClusterError::NotFound(not_found_message(
                missing,
                &request.scope,
                &existing,
                &collected.snapshot,
            )))
        }
    }
}

/// Keeps only the databases with a member on a node, and returns the other StatefulSets.
///
/// # Errors
/// If the node does not exist, or its members are unknown.
pub fn select_on_node(
    snapshot: &mut Snapshot,
    node: &NodeName,
) -> Result<Vec<Workload>, ClusterError> {
    if let Some(gap) = [Resource::Pods, Resource::Nodes]
        .into_iter()
        .find_map(|kind| snapshot.gap(kind))
    {
        let message = format!("the members on {node} are unknown: {gap}");
        if gap.needs_cluster_role() {
            return Err(ClusterError::Blocked(text!(
                "{message}; {}",
                ask_for_nodes_role()
            )));
        }
        return Err(ClusterError::Conflict(message));
    }
    if snapshot.nodes.iter().all(|one| one.name() != *node) {
        return Err(ClusterError::NotFound(text!(
            "node/{node} not found; {} lists them",
            kubectl("get nodes", &[])
        )));
    }
    let sets: HashSet<_> = members_on(snapshot, node)
        .iter()
        .map(|(set, _)| set.meta.uid.clone())
        .collect();
    Ok(snapshot.select(|set| sets.contains(&set.meta.uid)))
}

/// The message for a missing StatefulSet: names the existing ones, and an operator that runs this
/// database without a StatefulSet.
pub fn not_found_message(
    missing: &WorkloadName,
    scope: &Scope,
    existing: &[String],
    snapshot: &Snapshot,
) -> Text {
    let location = match scope {
        Scope::All => "in any namespace".to_owned(),
        Scope::One(namespace) => format!("in namespace {namespace}"),
    };
    let others = match existing {
        [] => Text::default(),
        [first @ .., last] if first.len() < 6 => {
            let first = first.iter().map(|name| name.clone() + ", ");
            text!("; existing: {}{last}", first.collect::<String>())
        }
        many => text!(
            "; there are {} others, run {}",
            many.len(),
            kubectl("stateful status", &[])
        ),
    };
    let mut parts = vec![text!(
        "statefulset/{missing} not found {location}{}",
        others
    )];
    parts.extend(pods_only_operator_hints(
        &snapshot.pods,
        Some(missing.as_str()),
    ));
    for database in deployed_databases(snapshot) {
        let meta = &database.deployment.meta;
        if database.is_called(missing.as_str()) && scope.covers(&meta.namespace) {
            parts.push(database.answer());
        }
    }
    Text::join(&parts, "; ")
}

/// Whether events may explain a problem: pods are missing, or PVCs are not bound or not resized.
fn needs_events(snapshot: &Snapshot) -> bool {
    snapshot
        .claims
        .iter()
        .any(|claim| claim.phase != "Bound" || claim.requested_bytes > claim.capacity_bytes)
        || snapshot
            .workloads
            .iter()
            .any(|set| set.status.replicas < set.replicas)
        // Such a pod counts in the status, and can hide a missing one.
        || members(snapshot).any(|(set, pod)| !set.has_member(&pod.meta.name))
}

/// Reads the events that explain missing pods and volumes, always with two lists.
async fn read_events(
    cluster: &Cluster,
    request: &ReadRequest,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let about = |fields| Filter {
        labels: None,
        fields: Some(fields),
    };
    let (claims, sets) = tokio::join!(
        read::<wire::Event>(
            cluster,
            &request.scope,
            about("involvedObject.kind=PersistentVolumeClaim"),
            keep
        ),
        read::<wire::Event>(
            cluster,
            &request.scope,
            about("involvedObject.kind=StatefulSet,type=Warning"),
            keep
        ),
    );
    collected.merge_or_record_gap(Resource::Events, claims)?;
    collected.merge_or_record_gap(Resource::Events, sets)
}

/// Adds the warning events of a namespace, or the reason why they cannot be read.
pub(crate) async fn read_warnings(
    cluster: &Cluster,
    scope: &Scope,
    snapshot: &mut Snapshot,
) -> Result<(), ClusterError> {
    let filter = Filter {
        labels: None,
        fields: Some("type=Warning"),
    };
    let found = read::<wire::Event>(cluster, scope, filter, Keep::Nothing).await;
    let mut collected = Collected {
        snapshot: std::mem::take(snapshot),
        ..Collected::default()
    };
    collected.merge_or_record_gap(Resource::Events, found)?;
    *snapshot = collected.snapshot;
    Ok(())
}

/// Finds other pods that have the name of a missing one: they may lack the label by which members
/// are selected.
async fn read_pods_in_place_of_missing(
    cluster: &Cluster,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    if !collected.snapshot.has_read(Resource::Pods) {
        return Ok(());
    }
    let found: Vec<_> = stream::iter(missing_pods(&collected.snapshot))
        .map(|(namespace, pod)| async move {
            let named = format!("metadata.name={pod}");
            let filter = Filter {
                labels: None,
                fields: Some(&named),
            };
            read::<wire::Pod>(cluster, &Scope::One(namespace), filter, keep).await
        })
        .buffer_unordered(MISSING_POD_LOOKUPS)
        .collect()
        .await;
    for part in found {
        collected.merge_or_record_gap(Resource::Pods, part)?;
    }
    Ok(())
}

/// The missing pods of the StatefulSets, up to the number that is searched by name.
fn missing_pods(snapshot: &Snapshot) -> Vec<(Namespace, PodName)> {
    let lacking = || {
        snapshot
            .workloads
            .iter()
            .filter(|set| set.status.replicas < set.replicas)
    };
    if lacking().next().is_none() {
        return Vec::new();
    }
    let existing: HashSet<(&str, &str)> = snapshot
        .pods
        .iter()
        .map(|pod| (pod.meta.namespace.as_str(), pod.meta.name.as_str()))
        .collect();
    let mut missing = Vec::new();
    for (set, ordinal) in
        lacking().flat_map(|set| set.ordinals().map(move |ordinal| (set, ordinal)))
    {
        let pod = set.pod_name(ordinal);
        if !existing.contains(&(set.meta.namespace.as_str(), pod.as_str())) {
            missing.push((set.meta.namespace.clone(), pod));
        }
        if missing.len() == MISSING_POD_LOOKUPS {
            break;
        }
    }
    missing
}
