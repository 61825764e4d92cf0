//! The only way to change a PV or a Node, and to create a pod or a PVC.
//!
//! These requests reach beyond a namespace, and may be sent with an administrator's rights. The
//! owner of a namespace writes its journals, its templates, the `volumeName` of a PVC and the
//! `nodeName` of a pod, so none of those is a proof. The proofs are the `claimRef` of a PV, Nodes,
//! the status that a kubelet reports, and the pods that have passed admission.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::{Api, Cluster, ClusterError, MANAGER, Pv, Pvc, RequestMode, Stored, elements};
use crate::model::{
    Namespace, OUT_OF_SERVICE_TAINT, RELOCATION_TAINT, SchedulingRules, Taint, Toleration, Uid,
    WorkloadName, original_claim, parse_ordinal, relocation_taint_value,
};
use crate::phrase::text;

/// The annotation of the old PV of a migration with the node on which its member has run.
pub(crate) const USED_ON_ANNOTATION: &str = "kubectl-stateful.io/used-on";

/// The start of the names of helper pods and copy pods.
const CREATED_PREFIX: &str = "kubectl-stateful-";

/// The start of the taints that describe the state of a node, and reserve it for nobody.
const STATE_TAINT_PREFIX: &str = "node.kubernetes.io/";

/// The taints of that kind that evict pods.
const EVICTING_TAINTS: [&str; 3] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    OUT_OF_SERVICE_TAINT,
];

/// The nodes that a StatefulSet was proven to use, as its namespace, its name and the node. A proof
/// lasts until the command ends, because a run deletes the pods that have given it.
pub(super) type UsedNodes = RefCell<BTreeSet<[String; 3]>>;

/// Whether a PV records that a StatefulSet has run on a node, by the key of [`UsedNodes`]. A wait
/// needs this result in every poll, and it costs a list of all PVs.
pub(super) type FormerNodes = RefCell<BTreeMap<[String; 3], bool>>;

/// Who has chosen the objects of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NamedBy {
    /// The user, in a plan that was made on this machine.
    User,
    /// A journal that other users may have written.
    ForeignJournal,
}

/// The kinds of changes to a node. Each has its own proof.
#[derive(Clone, Copy)]
pub(crate) enum NodeChange<'a> {
    Cordon,
    Uncordon,
    /// Removes the annotation that a migration has set with its cordon.
    RemoveAnnotation,
    AddTaint,
    /// Removes the taint of a migration that has this key.
    RemoveTaint(&'a str),
    /// Removes the out-of-service taint that was added for this member.
    ReturnToService(&'a str),
}

/// Decides which PVs and nodes belong to one database.
pub(crate) struct Ownership<'a> {
    cluster: &'a Cluster,
    namespace: &'a Namespace,
    /// The StatefulSet that is changed.
    name: &'a str,
    /// All StatefulSets of its database.
    sets: Vec<&'a Uid>,
    named_by: NamedBy,
    mode: RequestMode,
}

/// A PV of the database. A change fails if the PV has changed since it was read.
pub(crate) struct OwnedVolume<'a> {
    ownership: &'a Ownership<'a>,
    read: &'a Pv,
}

/// A node that the database may change, unless the node has changed since it was read.
pub(crate) struct OwnedNode<'a> {
    ownership: &'a Ownership<'a>,
    read: &'a Stored<Node>,
}

impl OwnedVolume<'_> {
    pub(crate) async fn patch(self, patch: Value) -> Result<Pv, ClusterError> {
        // Any namespace could then bind the PV, with the files that this one has left on it.
        let is_unbinding = patch.pointer("/spec/claimRef").is_some_and(Value::is_null);
        if is_unbinding && self.ownership.named_by == NamedBy::ForeignJournal {
            return Err(ClusterError::Blocked(text!(
                "pv/{} keeps its claimRef, because the run was not recorded on this machine",
                self.read.name()
            )));
        }
        self.api().send_conditional_patch(self.read, patch).await
    }

    pub(crate) async fn delete(self) -> Result<(), ClusterError> {
        let options = json!({"preconditions": {"resourceVersion": self.read.version()}});
        self.api()
            .send_delete(self.read.name(), self.read.uid(), options)
            .await
    }

    /// Creates a PVC that names this PV.
    pub(crate) async fn create_claim(self, mut manifest: Value) -> Result<Pvc, ClusterError> {
        manifest["spec"]["volumeName"] = json!(self.read.name());
        self.ownership.send_claim(&manifest).await
    }

    fn api(&self) -> Api<'_, PersistentVolume> {
        let volumes = self.ownership.cluster.cluster_scoped::<PersistentVolume>();
        volumes.with_mode(self.ownership.mode)
    }
}

impl OwnedNode<'_> {
    pub(crate) async fn patch(self, patch: Value) -> Result<(), ClusterError> {
        let nodes = self.ownership.nodes();
        nodes.send_conditional_patch(self.read, patch).await?;
        Ok(())
    }

    /// Sends a cordon that the database may remove even after its member has left the node.
    pub(crate) async fn patch_as_database(self, patch: Value) -> Result<(), ClusterError> {
        let nodes = self
            .ownership
            .nodes()
            .with_manager(self.ownership.field_manager());
        nodes.send_conditional_patch(self.read, patch).await?;
        Ok(())
    }
}

impl<'a> Ownership<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        namespace: &'a Namespace,
        name: &'a str,
        sets: Vec<&'a Uid>,
        named_by: NamedBy,
    ) -> Self {
        Self {
            cluster,
            namespace,
            name,
            sets,
            named_by,
            mode: RequestMode::Apply,
        }
    }

    pub(crate) fn with_mode(self, mode: RequestMode) -> Self {
        Self { mode, ..self }
    }

    /// The manager of its cordons. Unlike an annotation, this record ends with any uncordon.
    /// <https://kubernetes.io/docs/reference/using-api/server-side-apply/#field-management>
    fn field_manager(&self) -> String {
        format!("{MANAGER}-{}", self.taint_value())
    }

    /// Whether a field of a node was last set by [`OwnedNode::patch_as_database`].
    fn manages(&self, node: &Stored<Node>, field: &str) -> bool {
        let manager = self.field_manager();
        elements(&node.json()["metadata"]["managedFields"])
            .any(|entry| entry["manager"] == manager && entry["fieldsV1"].pointer(field).is_some())
    }

    /// The value of the taints of its migrations.
    pub(crate) fn taint_value(&self) -> String {
        relocation_taint_value(self.namespace, self.name)
    }

    /// Proves by its `claimRef` that a PV belongs to the database. For a plan of this machine that
    /// takes no request: the planner has compared the name of the PVC.
    pub(crate) async fn volume<'v>(
        &'v self,
        read: &'v Pv,
    ) -> Result<OwnedVolume<'v>, ClusterError> {
        let is_own = match self.named_by {
            NamedBy::User => read.is_claimed_in(self.namespace),
            NamedBy::ForeignJournal => self.is_claimed_by(read, &self.read_sets().await?),
        };
        if !is_own {
            return Err(ClusterError::Blocked(text!(
                "pv/{} does not belong to statefulset/{}: its claimRef names no PVC of that \
                 database",
                read.name(),
                self.name
            )));
        }
        Ok(OwnedVolume {
            ownership: self,
            read,
        })
    }

    /// Accepts any PV that the user has named as the source of an adoption. A foreign journal
    /// names nothing for the user.
    pub(crate) async fn named_volume<'v>(
        &'v self,
        read: &'v Pv,
    ) -> Result<OwnedVolume<'v>, ClusterError> {
        match self.named_by {
            NamedBy::User => Ok(OwnedVolume {
                ownership: self,
                read,
            }),
            NamedBy::ForeignJournal => self.volume(read).await,
        }
    }

    /// Proves that the database may make a change to a node.
    pub(crate) async fn node<'n>(
        &'n self,
        read: &'n Stored<Node>,
        change: NodeChange<'_>,
    ) -> Result<OwnedNode<'n>, ClusterError> {
        // The preflight tries the taint of a migration before its copy pod runs on the node.
        let needs_proof =
            self.named_by == NamedBy::ForeignJournal && self.mode == RequestMode::Apply;
        if needs_proof && !self.may_change(read, change).await? {
            return Err(self.unrelated_node(read.name()));
        }
        Ok(OwnedNode {
            ownership: self,
            read,
        })
    }

    /// Creates a PVC for which Kubernetes finds or provisions a volume.
    pub(crate) async fn create_claim(&self, manifest: &Value) -> Result<Pvc, ClusterError> {
        if !string(&manifest["spec"]["volumeName"]).is_empty() {
            return Err(refused_claim(manifest, "a volumeName"));
        }
        self.send_claim(manifest).await
    }

    /// Creates a pod that can run only where the database may run. The user may be exempt from a
    /// policy that keeps the owner of the template off a node, so the pod gets only tolerations
    /// and classes with which a member was admitted.
    pub(crate) async fn create_pod(&self, mut manifest: Value) -> Result<(), ClusterError> {
        let pods = self.read_pods().await?;
        let admitted = admitted_tolerations(&pods);
        let node = string(&manifest["spec"]["nodeName"]).to_owned();
        limit_classes(&mut manifest["spec"], &pods);

        if node.is_empty() {
            if let Some(Value::Array(tolerations)) = manifest.pointer_mut("/spec/tolerations") {
                tolerations.retain(|toleration| {
                    admitted.contains(toleration)
                        || string(&toleration["key"]).starts_with(RELOCATION_TAINT)
                });
            }
        } else if !has_run_on(&pods, &node) {
            if !self.may_run_on(&node).await? {
                return Err(self.unrelated_node(&node));
            }

            // The pod bypasses the scheduler, but the kubelet still enforces `NoExecute`.
            let of_states = EVICTING_TAINTS.map(|key| json!({"key": key, "operator": "Exists"}));
            manifest["spec"]["tolerations"] = of_states.into_iter().chain(admitted).collect();
        }

        self.pods().send_create(&manifest).await?;
        Ok(())
    }

    /// Whether [`Self::create_pod`] accepts this `nodeName`.
    pub(crate) async fn may_run_on(&self, node: &str) -> Result<bool, ClusterError> {
        match self.named_by {
            NamedBy::User => Ok(true),
            NamedBy::ForeignJournal => self.uses_node(node).await,
        }
    }

    /// Whether a member may tolerate the cordon of a node. Its pod there may be gone by then.
    pub(crate) async fn may_return_to(&self, node: &str) -> Result<bool, ClusterError> {
        if self.may_run_on(node).await? {
            return Ok(true);
        }

        let key = [self.namespace.as_str(), self.name, node].map(str::to_owned);
        if let Some(&is_recorded) = self.cluster.former_nodes.borrow().get(&key) {
            return Ok(is_recorded);
        }

        let sets = self.read_sets().await?;
        let volumes = self
            .cluster
            .cluster_scoped::<PersistentVolume>()
            .list()
            .await?;
        let is_recorded = volumes.iter().any(|volume| {
            volume.annotation(USED_ON_ANNOTATION) == Some(node) && self.is_claimed_by(volume, &sets)
        });
        self.cluster
            .former_nodes
            .borrow_mut()
            .insert(key, is_recorded);
        Ok(is_recorded)
    }

    /// Fails if a taint would keep the scheduler from placing a created pod on a node.
    pub(crate) async fn require_tolerated(&self, name: &str) -> Result<(), ClusterError> {
        let node = self.nodes().get(name).await?;
        let pods = self.read_pods().await?;
        match reserving_taint(&node, &pods) {
            Some(key) => Err(ClusterError::Blocked(text!(
                "node/{name} has the taint {key}, which no current pod of {} tolerates",
                WorkloadName::from(self.name).with_kind()
            ))),
            None => Ok(()),
        }
    }

    /// Whether [`Self::node`] accepts this change from a foreign journal.
    pub(crate) async fn may_change(
        &self,
        node: &Stored<Node>,
        change: NodeChange<'_>,
    ) -> Result<bool, ClusterError> {
        match change {
            // A pod on the node gives no right to end the maintenance of an administrator.
            NodeChange::Uncordon => Ok(self.manages(node, "/f:spec/f:unschedulable")),
            NodeChange::RemoveAnnotation => Ok(self.manages(node, "/f:metadata/f:annotations")),
            NodeChange::Cordon | NodeChange::AddTaint => self.uses_node(node.name()).await,
            NodeChange::RemoveTaint(key) => {
                let value = Some(self.taint_value());
                Ok(node
                    .taints()
                    .iter()
                    .any(|taint| taint.key == key && taint.value == value))
            }
            NodeChange::ReturnToService(member) => {
                Ok(node.out_of_service_for() == Some((self.namespace.as_str(), member)))
            }
        }
    }

    /// Whether the database has a started pod on a node, or had one during this command. A local
    /// volume proves nothing: the annotation `selected-node` of a PVC provisions one on any node.
    async fn uses_node(&self, name: &str) -> Result<bool, ClusterError> {
        let key = [self.namespace.as_str(), self.name, name].map(str::to_owned);
        if self.cluster.used_nodes.borrow().contains(&key) {
            return Ok(true);
        }

        let is_used = has_run_on(&self.read_pods().await?, name);
        if is_used {
            self.cluster.used_nodes.borrow_mut().insert(key);
        }
        Ok(is_used)
    }

    /// Whether a PV refers to a PVC of these StatefulSets, to its keeper, or to its temporary PVC.
    fn is_claimed_by(&self, volume: &Pv, sets: &[Stored<StatefulSet>]) -> bool {
        let claim = original_claim(volume.claim_name());
        volume.is_claimed_in(self.namespace) && sets.iter().any(|set| has_claim(set, claim))
    }

    async fn send_claim(&self, manifest: &Value) -> Result<Pvc, ClusterError> {
        let source = string(&manifest["spec"]["dataSourceRef"]["namespace"]);
        if !source.is_empty() && source != self.namespace.as_str() {
            return Err(refused_claim(
                manifest,
                "a data source in another namespace",
            ));
        }

        let claims = self
            .cluster
            .namespaced::<PersistentVolumeClaim>(self.namespace);
        claims.with_mode(self.mode).send_create(manifest).await
    }

    fn unrelated_node(&self, node: &str) -> ClusterError {
        ClusterError::Blocked(text!(
            "the cluster does not relate node/{node} to statefulset/{}, and the run was not \
             recorded on this machine",
            self.name
        ))
    }

    async fn read_sets(&self) -> Result<Vec<Stored<StatefulSet>>, ClusterError> {
        let mut sets = self.cluster.sets_beside(self.namespace, self.name).await?;
        sets.retain(|set| self.sets.iter().any(|uid| uid.as_str() == set.uid()));
        Ok(sets)
    }

    /// The members, and the helper and copy pods.
    async fn read_pods(&self) -> Result<Vec<Stored<Pod>>, ClusterError> {
        let mut pods = self.pods().list().await?;
        pods.retain(|pod| self.sets.iter().any(|uid| pod.is_owned_by(uid)));
        Ok(pods)
    }

    fn pods(&self) -> Api<'a, Pod> {
        self.cluster
            .namespaced::<Pod>(self.namespace)
            .with_mode(self.mode)
    }

    fn nodes(&self) -> Api<'a, Node> {
        self.cluster.cluster_scoped::<Node>().with_mode(self.mode)
    }
}

fn refused_claim(manifest: &Value, reason: &str) -> ClusterError {
    let name = string(&manifest["metadata"]["name"]);
    ClusterError::Blocked(text!("pvc/{name} is not created, because it has {reason}"))
}

/// Whether a StatefulSet gives a PVC of this name to a member.
fn has_claim(set: &Stored<StatefulSet>, claim: &str) -> bool {
    let spec = &set.json()["spec"];
    for template in elements(&spec["volumeClaimTemplates"]) {
        let stem = format!("{}-{}-", string(&template["metadata"]["name"]), set.name());
        if claim.strip_prefix(&stem).and_then(parse_ordinal).is_some() {
            return true;
        }
    }

    elements(&spec["template"]["spec"]["volumes"])
        .any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
}

/// Whether the kubelet of a node has started one of these pods. `nodeName` alone can name a node
/// that is down, or that rejects the pod.
fn has_run_on(pods: &[Stored<Pod>], node: &str) -> bool {
    pods.iter()
        .any(|pod| pod.node() == Some(node) && has_started(pod))
}

fn has_started(pod: &Stored<Pod>) -> bool {
    let status = &pod.json()["status"];
    let mut containers =
        elements(&status["initContainerStatuses"]).chain(elements(&status["containerStatuses"]));
    matches!(pod.phase(), "Running" | "Succeeded")
        || containers.any(|container| container["containerID"].is_string())
}

/// The specs of the members. The other pods were admitted with the rights of a user of this
/// program, and are recognised by their names, which nobody can change.
fn admitted_specs(pods: &[Stored<Pod>]) -> Vec<&Value> {
    pods.iter()
        .filter(|pod| !pod.name().starts_with(CREATED_PREFIX))
        .map(|pod| &pod.json()["spec"])
        .collect()
}

/// Takes the classes from a spec that no member has.
fn limit_classes(spec: &mut Value, pods: &[Stored<Pod>]) {
    const PRIORITY: &str = "priorityClassName";
    const RUNTIME: &str = "runtimeClassName";
    let members = admitted_specs(pods);
    if spec[PRIORITY].is_string()
        && members
            .iter()
            .all(|member| member[PRIORITY] != spec[PRIORITY])
    {
        spec[PRIORITY] = Value::Null;
    }

    // The runtime may be a sandbox, so running without it is a privilege too.
    if let Some(first) = members.first()
        && members
            .iter()
            .all(|member| member[RUNTIME] != spec[RUNTIME])
    {
        spec[RUNTIME] = first[RUNTIME].clone();
    }
}

fn admitted_tolerations(pods: &[Stored<Pod>]) -> Vec<Value> {
    let mut admitted = Vec::new();
    for spec in admitted_specs(pods) {
        for toleration in elements(&spec["tolerations"]) {
            if !admitted.contains(toleration) {
                admitted.push(toleration.clone());
            }
        }
    }
    admitted
}

/// The key of a taint that reserves a node for other pods than the members.
fn reserving_taint(node: &Stored<Node>, pods: &[Stored<Pod>]) -> Option<String> {
    let mut rules = SchedulingRules::default();
    for toleration in admitted_tolerations(pods) {
        rules.tolerations.push(Toleration {
            key: string(&toleration["key"]).to_owned(),
            operator: string(&toleration["operator"]).to_owned(),
            value: string(&toleration["value"]).to_owned(),
            effect: string(&toleration["effect"]).to_owned(),
        });
    }

    for found in node.taints() {
        if found.key.starts_with(STATE_TAINT_PREFIX) || found.key.starts_with(RELOCATION_TAINT) {
            continue;
        }
        let taint = Taint {
            key: found.key.clone(),
            value: found.value.clone().unwrap_or_default(),
            effect: found.effect.clone(),
        };
        if !rules.tolerates(&taint) {
            return Some(taint.key);
        }
    }
    None
}

/// A field that is empty if it is missing.
fn string(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}
