//! The objects of a small cluster, stored, selected and changed as an API server does.
//!
//! There is one namespace. Objects are written as `pods/mq-0`.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use kubectl_stateful::model::{kept_claim, original_claim};
use serde_json::{Value, json};

use super::disks::Disks;
use super::replication::Replication;

/// An annotation with a finalizer that its object gets just before it is deleted, too late for the
/// preflight.
pub(crate) const LATE_FINALIZER: &str = "scenes/late-finalizer";

/// A served kind of object.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kind {
    /// The API group and version, as in an object's `apiVersion`.
    pub(crate) api: &'static str,
    /// The name in API paths.
    pub(crate) resource: &'static str,
    /// The short name for kubectl.
    pub(crate) short: &'static str,
    /// The `kind` in objects.
    pub(crate) name: &'static str,
    pub(crate) is_namespaced: bool,
}

const fn namespaced(
    api: &'static str,
    resource: &'static str,
    short: &'static str,
    name: &'static str,
) -> Kind {
    Kind {
        api,
        resource,
        short,
        name,
        is_namespaced: true,
    }
}

const fn cluster_wide(
    api: &'static str,
    resource: &'static str,
    short: &'static str,
    name: &'static str,
) -> Kind {
    Kind {
        api,
        resource,
        short,
        name,
        is_namespaced: false,
    }
}

/// All kinds that the program requests, and those that `kubectl cluster-info dump` requests in
/// addition.
static KINDS: [Kind; 27] = [
    namespaced("apps/v1", "controllerrevisions", "", "ControllerRevision"),
    namespaced("apps/v1", "daemonsets", "ds", "DaemonSet"),
    namespaced("apps/v1", "deployments", "deploy", "Deployment"),
    namespaced("apps/v1", "replicasets", "rs", "ReplicaSet"),
    namespaced("apps/v1", "statefulsets", "sts", "StatefulSet"),
    namespaced(
        "autoscaling/v2",
        "horizontalpodautoscalers",
        "hpa",
        "HorizontalPodAutoscaler",
    ),
    namespaced("batch/v1", "cronjobs", "cj", "CronJob"),
    namespaced("batch/v1", "jobs", "", "Job"),
    namespaced("coordination.k8s.io/v1", "leases", "", "Lease"),
    namespaced("discovery.k8s.io/v1", "endpointslices", "", "EndpointSlice"),
    namespaced(
        "networking.k8s.io/v1",
        "networkpolicies",
        "netpol",
        "NetworkPolicy",
    ),
    namespaced(
        "policy/v1",
        "poddisruptionbudgets",
        "pdb",
        "PodDisruptionBudget",
    ),
    cluster_wide(
        "snapshot.storage.k8s.io/v1",
        "volumesnapshotclasses",
        "",
        "VolumeSnapshotClass",
    ),
    namespaced(
        "snapshot.storage.k8s.io/v1",
        "volumesnapshots",
        "",
        "VolumeSnapshot",
    ),
    cluster_wide("storage.k8s.io/v1", "csinodes", "", "CSINode"),
    cluster_wide("storage.k8s.io/v1", "storageclasses", "sc", "StorageClass"),
    cluster_wide(
        "storage.k8s.io/v1",
        "volumeattachments",
        "",
        "VolumeAttachment",
    ),
    namespaced("v1", "configmaps", "cm", "ConfigMap"),
    namespaced("v1", "events", "ev", "Event"),
    namespaced("v1", "limitranges", "limits", "LimitRange"),
    cluster_wide("v1", "nodes", "no", "Node"),
    namespaced(
        "v1",
        "persistentvolumeclaims",
        "pvc",
        "PersistentVolumeClaim",
    ),
    cluster_wide("v1", "persistentvolumes", "pv", "PersistentVolume"),
    namespaced("v1", "pods", "po", "Pod"),
    namespaced(
        "v1",
        "replicationcontrollers",
        "rc",
        "ReplicationController",
    ),
    namespaced("v1", "resourcequotas", "quota", "ResourceQuota"),
    namespaced("v1", "services", "svc", "Service"),
];

impl Kind {
    /// Returns all served kinds.
    pub(crate) fn all() -> &'static [Self] {
        &KINDS
    }

    /// Finds a kind.
    pub(crate) fn find(is: impl Fn(&Self) -> bool) -> Option<&'static Self> {
        KINDS.iter().find(|kind| is(kind))
    }

    /// The API group and the version.
    pub(crate) fn group_and_version(&self) -> (&'static str, &'static str) {
        self.api.split_once('/').unwrap_or(("", self.api))
    }
}

/// The `Status` with which an API server refuses a request.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    pub(crate) code: u16,
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

impl ApiError {
    pub(crate) fn new(code: u16, reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            code,
            reason,
            message: message.into(),
        }
    }

    fn not_found(object: &str) -> Self {
        Self::new(404, "NotFound", format!("{object} not found"))
    }
}

/// The selectors of a list request.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Labels with their values; `None` accepts any value.
    pub(crate) labels: Vec<(String, Option<String>)>,
    /// Labels that must not exist.
    pub(crate) without: Vec<String>,
    /// Fields as JSON pointers, and their values.
    pub(crate) fields: Vec<(String, String)>,
}

impl Selection {
    fn matches(&self, object: &Value) -> bool {
        let labels = &object["metadata"]["labels"];
        let has = |(key, value): &(String, Option<String>)| match (labels.get(key), value) {
            (Some(found), Some(value)) => found == value,
            (found, None) => found.is_some(),
            (None, Some(_)) => false,
        };
        let is = |(path, value): &(String, String)| {
            object.pointer(path).is_some_and(|found| found == value)
        };
        self.labels.iter().all(has)
            && self.without.iter().all(|key| labels.get(key).is_none())
            && self.fields.iter().all(is)
    }
}

/// A change of an existing object.
#[derive(Debug)]
pub(crate) enum Patch {
    Merge(Value),
    /// A JSON patch. Only `test` and `replace` are supported.
    Operations(Vec<Value>),
    /// A strategic merge patch that only removes these finalizers.
    RemoveFinalizers(Vec<Value>),
    /// The pod spec in a strategic merge patch that only changes containers of a template.
    Containers(Value),
}

/// The versions of Kubernetes whose controllers differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kubernetes {
    /// The StatefulSet controller creates the missing PVCs of a pod that has ended.
    V1_29,
    /// It first waits until that pod is gone.
    V1_34,
}

/// The objects of a cluster.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Cluster {
    pub(crate) namespace: String,
    /// The simulated time.
    pub(crate) now: Timestamp,
    /// How long the command takes that is running in a container. Its closure may set this.
    pub(crate) command_time: Duration,
    /// The used bytes of each volume.
    pub(crate) used_bytes: u64,
    /// The limit of the `ResourceQuota` for pods.
    pub(crate) max_pods: usize,
    /// The same for PVCs.
    pub(crate) max_pvcs: usize,
    /// Whether the controllers of `scheduler.rs` run.
    pub(crate) has_scheduler: bool,
    /// Whether nodes and addresses are assigned in the order in which pods are created. Otherwise
    /// they depend on the ordinal.
    pub(crate) spreads_pods: bool,
    /// The name of a pod that the scheduler starts without a result of its readiness probe.
    pub(crate) unprobed_pod: Option<&'static str>,
    /// The name of a pod that the scheduler starts in a crash loop.
    pub(crate) crashing_pod: Option<&'static str>,
    /// The names of the pods that admission refuses.
    pub(crate) refused_pods: Vec<String>,
    /// The names of the pods for which the scheduler finds no node.
    pub(crate) unschedulable_pods: Vec<String>,
    /// Whether the EndpointSlice controller runs.
    pub(crate) updates_endpoints: bool,
    pub(crate) kubernetes: Kubernetes,
    /// Changes every merge patch, as if the program had a defect.
    pub(crate) distort_patch: fn(&mut Value),
    /// How often the StatefulSet controller is the first to replace a deleted PVC of a pod that
    /// exists.
    pub(crate) pvc_races: usize,
    /// The data on the PVs.
    pub(crate) disks: Disks,
    /// The PostgreSQL servers and their data, if a scene simulates them.
    pub(crate) replication: Option<Replication>,
    /// The pods whose server has got a command to shut down.
    pub(crate) shutdowns: Vec<String>,
    /// The output of the probe for what a client finds.
    pub(crate) clients: &'static str,
    /// The logins that each of those probes was not to repeat.
    pub(crate) earlier_logins: Vec<String>,
    /// What each server has written to its log file.
    pub(crate) log_file: &'static str,
    /// What a look at the files of a container finds, see `survey.rs`; empty for an image without a
    /// shell. By default, the server writes to one file on each PVC, and to nothing else.
    pub(crate) survey: Option<&'static str>,
    /// The size of that file on a PVC; `None` if the look fails.
    pub(crate) stored_bytes: fn(&Self, &crate::exec::Call) -> Option<u64>,
    /// The size that the kubelets report for each emptyDir.
    pub(crate) empty_dir_bytes: u64,
    /// How many more requests for a log find that the runtime has removed its container.
    pub(crate) removed_logs: u32,
    /// The output of the probe for the preconditions of a plan.
    pub(crate) preconditions: &'static str,
    /// Whether the scene answers the probe that counts rows. Otherwise no member has a table.
    pub(crate) has_tables: bool,
    /// If it is set, helper pods run, and log this line.
    pub(crate) helper_log: Option<&'static str>,
    objects: BTreeMap<String, Value>,
    changes: u64,
    /// The number of changes and the quota when the controllers acted last.
    reconciled: Option<(u64, usize)>,
}

impl Cluster {
    pub(crate) fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            now: super::clock::real_time(),
            command_time: Duration::ZERO,
            used_bytes: 100 << 20,
            max_pods: usize::MAX,
            max_pvcs: usize::MAX,
            has_scheduler: false,
            spreads_pods: false,
            unprobed_pod: None,
            crashing_pod: None,
            refused_pods: Vec::new(),
            unschedulable_pods: Vec::new(),
            updates_endpoints: true,
            kubernetes: Kubernetes::V1_34,
            distort_patch: |_| (),
            pvc_races: usize::MAX,
            disks: Disks::default(),
            replication: None,
            shutdowns: Vec::new(),
            clients: "",
            earlier_logins: Vec::new(),
            log_file: "",
            survey: None,
            stored_bytes: |_, _| Some(1 << 10),
            empty_dir_bytes: 0,
            removed_logs: 0,
            preconditions: "login works\nend\n",
            has_tables: false,
            helper_log: None,
            objects: BTreeMap::new(),
            changes: 0,
            reconciled: None,
        }
    }

    /// All objects, by resource and name.
    pub(crate) fn objects(&self) -> &BTreeMap<String, Value> {
        &self.objects
    }

    /// Replaces all objects. New uids and versions differ from theirs.
    pub(crate) fn restore(&mut self, objects: BTreeMap<String, Value>) {
        let version = |object: &Value| object["metadata"]["resourceVersion"].as_str()?.parse().ok();
        self.changes = objects.values().filter_map(version).max().unwrap_or(0) + 1000;
        self.objects = objects;
    }

    /// Whether anything has changed since the last call.
    pub(crate) fn has_changed(&mut self) -> bool {
        let now = Some((self.changes, self.max_pods));
        std::mem::replace(&mut self.reconciled, now) != now
    }

    /// Returns an object: `pods/mq-0`.
    pub(crate) fn find(&self, object: &str) -> Option<&Value> {
        self.objects.get(object)
    }

    /// Returns the objects of a resource, sorted by name.
    pub(crate) fn all(&self, resource: &str) -> Vec<&Value> {
        // `0` is the character after `/`.
        self.objects
            .range(format!("{resource}/")..format!("{resource}0"))
            .map(|(_, object)| object)
            .collect()
    }

    /// The name of the temporary PVC that a migration has created for a member's PVC.
    pub(crate) fn copy_claim(&self, claim: &str) -> Option<String> {
        let claims = self.all("persistentvolumeclaims").into_iter();
        let mut names = claims.filter_map(|found| found["metadata"]["name"].as_str());
        let is_copy = |name: &&str| {
            *name != claim && kept_claim(name).is_none() && original_claim(name) == claim
        };
        names.find(is_copy).map(str::to_owned)
    }

    /// The PV of that PVC.
    pub(crate) fn new_volume_of(&self, claim: &str) -> Option<&Value> {
        self.volume_of(&self.copy_claim(claim)?)
    }

    /// Returns copies of the objects of a resource, for a controller that changes them.
    pub(crate) fn cloned(&self, resource: &str) -> Vec<Value> {
        self.all(resource).into_iter().cloned().collect()
    }

    /// Returns the selected objects of a resource.
    pub(crate) fn select(&self, resource: &str, selection: &Selection) -> Vec<&Value> {
        self.all(resource)
            .into_iter()
            .filter(|object| selection.matches(object))
            .collect()
    }

    /// Creates an object.
    pub(crate) fn create(&mut self, kind: &Kind, mut object: Value) -> Result<Value, ApiError> {
        if kind.resource == "pods" {
            self.admit_pod(&mut object)?;
        }
        let change = self.changes + 1;
        let entries = object["data"]["entries"].clone();
        let metadata = &mut object["metadata"];
        if let Some(prefix) = metadata["generateName"].as_str() {
            metadata["name"] = json!(format!("{prefix}{change}"));
        }
        let name = metadata["name"].as_str().unwrap_or_default().to_owned();
        if name.is_empty() {
            return Err(ApiError::new(
                422,
                "Invalid",
                "metadata.name: Required value",
            ));
        }
        metadata["uid"] = json!(format!("uid-{change}"));
        metadata["generation"] = json!(1);
        metadata["resourceVersion"] = json!(change.to_string());
        if metadata["creationTimestamp"].is_null() {
            // Journals are sorted by it, together with local ones. Other objects are old.
            let opened = entries
                .as_str()
                .and_then(|lines| serde_json::from_str::<Value>(lines.lines().next()?).ok());
            metadata["creationTimestamp"] =
                opened.map_or(json!("2026-01-01T00:00:00Z"), |entry| entry["at"].clone());
        }
        if kind.is_namespaced {
            metadata["namespace"] = json!(self.namespace);
        }
        object["apiVersion"] = json!(kind.api);
        object["kind"] = json!(kind.name);
        let path = format!("{}/{name}", kind.resource);
        if self.objects.contains_key(&path) {
            return Err(ApiError::new(
                409,
                "AlreadyExists",
                format!("{} \"{name}\" already exists", kind.resource),
            ));
        }
        if kind.resource == "persistentvolumeclaims"
            && self.all(kind.resource).len() >= self.max_pvcs
        {
            let message = format!("{} \"{name}\" is forbidden: exceeded quota", kind.resource);
            return Err(ApiError::new(403, "Forbidden", message));
        }
        let (used, limit) = (self.all("pods").len(), self.max_pods);
        if kind.resource == "pods" && used >= limit {
            let quota = format!(
                "exceeded quota: few-pods, requested: pods=1, used: pods={used}, limited: \
                 pods={limit}"
            );
            return Err(ApiError::new(
                403,
                "Forbidden",
                format!("pods \"{name}\" is forbidden: {quota}"),
            ));
        }
        self.changes = change;
        self.objects.insert(path, object.clone());
        Ok(object)
    }

    /// Changes an object, if the uid and version in the patch match.
    pub(crate) fn patch(&mut self, name: &str, patch: &Patch) -> Result<Value, ApiError> {
        let before = self
            .find(name)
            .ok_or_else(|| ApiError::not_found(name))?
            .clone();
        let mut object = before.clone();
        match patch {
            Patch::Merge(changes) => {
                let mut changes = changes.clone();
                (self.distort_patch)(&mut changes);
                merge(&mut object, &changes);
            }
            Patch::Containers(changes) => {
                merge_containers(&mut object["spec"]["template"]["spec"], changes);
            }
            Patch::RemoveFinalizers(removed) => {
                if let Some(finalizers) = object["metadata"]["finalizers"].as_array_mut() {
                    finalizers.retain(|finalizer| !removed.contains(finalizer));
                }
            }
            Patch::Operations(operations) => operations
                .iter()
                .try_for_each(|one| apply_operation(&mut object, one))?,
        }
        check_precondition("uid", &object["metadata"], &before["metadata"])?;
        check_precondition("resourceVersion", &object["metadata"], &before["metadata"])?;
        check_finalizers(&object, &before)?;
        if !has_finalizers(&object) {
            merge(&mut object, &json!({"metadata": {"finalizers": null}}));
        }
        if before["spec"]["unschedulable"] == true
            && object["spec"]["unschedulable"] != true
            && let Some(fields) = object.pointer_mut("/metadata/managedFields/0/fieldsV1")
        {
            merge(fields, &json!({"f:spec": null}));
        }
        if object == before {
            return Ok(object);
        }
        self.changes += 1;
        object["metadata"]["resourceVersion"] = json!(self.changes.to_string());
        if object["spec"] != before["spec"] {
            let generation = before["metadata"]["generation"]
                .as_u64()
                .unwrap_or_default();
            object["metadata"]["generation"] = json!(generation + 1);
        }
        if is_terminating(&object) && !self.remains(&object) {
            self.objects.remove(name);
        } else {
            self.objects.insert(name.to_owned(), object.clone());
        }
        Ok(object)
    }

    /// Like [`Self::patch`], and records the manager of a new cordon.
    pub(crate) fn patch_node(
        &mut self,
        name: &str,
        patch: &Patch,
        manager: Option<&str>,
    ) -> Result<Value, ApiError> {
        let is_cordoned = |node: &Value| node["spec"]["unschedulable"] == true;
        if let Patch::Merge(changes) = patch
            && is_cordoned(changes)
            && !self.find(name).is_some_and(is_cordoned)
        {
            let mut fields = json!({"f:spec": {"f:unschedulable": {}}});
            if changes["metadata"]["annotations"].is_object() {
                fields["f:metadata"] = json!({"f:annotations": {}});
            }
            let mut recorded = changes.clone();
            recorded["metadata"]["managedFields"] =
                json!([{"manager": manager, "fieldsV1": fields}]);
            return self.patch(name, &Patch::Merge(recorded));
        }
        self.patch(name, patch)
    }

    /// Whether a deleted object remains: until its finalizers are removed, and a pod until its
    /// kubelet has stopped it, unless the deletion was forced.
    fn remains(&self, object: &Value) -> bool {
        let has_grace = object["metadata"]["deletionGracePeriodSeconds"] != 0;
        has_finalizers(object) || has_grace && self.delays_stop(object)
    }

    /// Removes a deleted object from its dependents, as the garbage collector does for
    /// `--cascade=orphan`.
    pub(crate) fn orphan(&mut self, owner: &Value) {
        let dependents = self.objects.iter().filter(|(_, one)| {
            one["metadata"]["ownerReferences"][0]["uid"] == owner["metadata"]["uid"]
        });
        for name in dependents.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.change(&name, json!({"metadata": {"ownerReferences": null}}));
        }
    }

    /// Deletes an object, if the preconditions match. If it remains, it is terminating.
    pub(crate) fn delete(
        &mut self,
        name: &str,
        preconditions: &Value,
        grace_seconds: i64,
    ) -> Result<Value, ApiError> {
        let mut object = self
            .find(name)
            .ok_or_else(|| ApiError::not_found(name))?
            .clone();
        check_precondition("uid", preconditions, &object["metadata"])?;
        check_precondition("resourceVersion", preconditions, &object["metadata"])?;
        if !is_terminating(&object)
            && let Some(late) = object["metadata"]["annotations"]
                .get(LATE_FINALIZER)
                .cloned()
        {
            let mut all = object["metadata"]["finalizers"]
                .as_array()
                .cloned()
                .unwrap_or_default();
            all.push(late);
            object["metadata"]["finalizers"] = json!(all);
        }
        let shortens_grace =
            grace_seconds == 0 && object["metadata"]["deletionGracePeriodSeconds"] != 0;
        if !self.remains(&object) || grace_seconds == 0 && !has_finalizers(&object) {
            self.changes += 1;
            self.objects.remove(name);
        } else if !is_terminating(&object) || shortens_grace {
            self.changes += 1;
            object["metadata"]["resourceVersion"] = json!(self.changes.to_string());
            object["metadata"]["deletionTimestamp"] =
                json!(deletion_timestamp(self.now, grace_seconds));
            object["metadata"]["deletionGracePeriodSeconds"] = json!(grace_seconds);
            self.objects.insert(name.to_owned(), object.clone());
        }
        Ok(object)
    }
}

/// Merges a change into a value (RFC 7396).
pub(crate) fn merge(value: &mut Value, change: &Value) {
    let Value::Object(fields) = change else {
        *value = change.clone();
        return;
    };
    if !value.is_object() {
        *value = json!({});
    }
    for (name, change) in fields {
        if change.is_null() {
            value.as_object_mut().expect("an object").remove(name);
        } else {
            merge(&mut value[name], change);
        }
    }
}

/// Applies one operation of a JSON patch (RFC 6902).
fn apply_operation(object: &mut Value, operation: &Value) -> Result<(), ApiError> {
    let target = operation["path"]
        .as_str()
        .and_then(|path| object.pointer_mut(path));
    let done = match (operation["op"].as_str(), target) {
        (Some("test"), Some(found)) => *found == operation["value"],
        (Some("replace"), Some(found)) => {
            *found = operation["value"].clone();
            true
        }
        _ => false,
    };
    let message =
        || format!("the server rejected our request due to an error in our request: {operation}");
    if done {
        Ok(())
    } else {
        Err(ApiError::new(422, "Invalid", message()))
    }
}

fn merge_containers(spec: &mut Value, changes: &Value) {
    for list in ["containers", "initContainers"] {
        for change in changes[list].as_array().into_iter().flatten() {
            let mut present = spec[list].as_array_mut().unwrap().iter_mut();
            let found = present.find(|container| container["name"] == change["name"]);
            merge(found.unwrap(), change);
        }
    }
}

fn deletion_timestamp(now: Timestamp, grace_seconds: i64) -> String {
    let end = now + jiff::SignedDuration::from_secs(grace_seconds);
    end.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

pub(crate) fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

pub(crate) fn finalizers_of(object: &Value) -> Vec<&str> {
    let finalizers = object["metadata"]["finalizers"].as_array();
    finalizers
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}

fn has_finalizers(object: &Value) -> bool {
    !finalizers_of(object).is_empty()
}

/// Refuses a new finalizer on an object that is terminating.
fn check_finalizers(object: &Value, before: &Value) -> Result<(), ApiError> {
    let known = finalizers_of(before);
    let has_new = finalizers_of(object)
        .iter()
        .any(|finalizer| !known.contains(finalizer));
    if has_new && is_terminating(before) {
        let message = "metadata.finalizers: Forbidden: no new finalizers can be added if the \
                       object is being deleted";
        return Err(ApiError::new(422, "Invalid", message));
    }
    Ok(())
}

/// Refuses a request with another uid or version than the object's. The program distinguishes the
/// two by these messages.
fn check_precondition(field: &str, expected: &Value, found: &Value) -> Result<(), ApiError> {
    let (expected, found) = (&expected[field], &found[field]);
    if expected.is_null() || expected == found {
        return Ok(());
    }
    let message = if field == "uid" {
        format!("Precondition failed: UID in precondition: {expected}, UID in object meta: {found}")
    } else {
        "the object has been modified; please apply your changes to the latest version and try \
         again"
            .to_owned()
    };
    Err(ApiError::new(409, "Conflict", message))
}
