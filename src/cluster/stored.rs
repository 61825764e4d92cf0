//! Objects as the API server has returned them, and short names for their nested, optional fields.

use std::collections::BTreeMap;
use std::ops::Deref;

use k8s_openapi::Metadata;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    ConfigMap, ContainerState, ContainerStateTerminated, ContainerStatus, Node, ObjectReference,
    PersistentVolume, PersistentVolumeClaim, Pod, PodCondition, Taint,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::model::parse_bytes;
use crate::model::{
    DEFAULT_CONTAINER, Namespace, OUT_OF_SERVICE_LABELS, OUT_OF_SERVICE_TAINT,
    OUT_OF_SERVICE_VALUE, STANDALONE_OWNER, Uid, is_terminal_phase,
};
use crate::phrase::{Quote, name_or_quote};

pub(crate) type Pv = Stored<PersistentVolume>;
pub(crate) type Pvc = Stored<PersistentVolumeClaim>;

/// An object in two forms. Decisions read the typed one, to which it dereferences. Methods that
/// return `&str` return an empty one for a missing field, as the API does.
#[derive(Clone, Default)]
pub(crate) struct Stored<K> {
    typed: Box<K>,
    json: Value,
}

impl<K> Deref for Stored<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.typed
    }
}

impl<K: DeserializeOwned> Stored<K> {
    /// `None` if the object does not match the schema of its kind.
    pub(crate) fn decode(json: Value) -> Option<Self> {
        Some(Self {
            typed: Box::new(K::deserialize(&json).ok()?),
            json,
        })
    }

    /// The form from which parts are copied into a patch or a new object: the typed one lacks the
    /// fields of newer Kubernetes versions.
    pub(crate) fn json(&self) -> &Value {
        &self.json
    }
}

impl<K: Metadata<Ty = ObjectMeta>> Stored<K> {
    pub(crate) fn name(&self) -> &str {
        self.metadata().name.as_deref().unwrap_or_default()
    }

    pub(crate) fn uid(&self) -> &str {
        self.metadata().uid.as_deref().unwrap_or_default()
    }

    pub(crate) fn version(&self) -> &str {
        self.metadata()
            .resource_version
            .as_deref()
            .unwrap_or_default()
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.metadata()
            .labels
            .as_ref()?
            .get(key)
            .map(String::as_str)
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata()
            .annotations
            .as_ref()?
            .get(key)
            .map(String::as_str)
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.metadata().deletion_timestamp.is_some()
    }

    pub(crate) fn finalizers(&self) -> &[String] {
        self.metadata().finalizers.as_deref().unwrap_or_default()
    }

    pub(crate) fn has_finalizer(&self, name: &str) -> bool {
        self.finalizers().iter().any(|finalizer| finalizer == name)
    }

    pub(crate) fn owners(&self) -> &[OwnerReference] {
        self.metadata()
            .owner_references
            .as_deref()
            .unwrap_or_default()
    }

    pub(crate) fn is_owned_by(&self, uid: &Uid) -> bool {
        // Anybody can write the annotation, so it counts only for a uid that no object has.
        let is_standalone = uid.as_str().starts_with("pvc-");
        self.owners().iter().any(|owner| owner.uid == uid.as_str())
            || (is_standalone && self.annotation(STANDALONE_OWNER) == Some(uid.as_str()))
    }
}

impl Stored<StatefulSet> {
    pub(crate) fn replicas(&self) -> i32 {
        self.spec
            .as_ref()
            .and_then(|spec| spec.replicas)
            .unwrap_or(1)
    }

    pub(crate) fn first_ordinal(&self) -> i32 {
        self.spec
            .as_ref()
            .and_then(|spec| spec.ordinals.as_ref()?.start)
            .unwrap_or(0)
    }

    pub(crate) fn is_on_delete(&self) -> bool {
        self.spec
            .as_ref()
            .and_then(|spec| spec.update_strategy.as_ref()?.type_.as_deref())
            == Some("OnDelete")
    }

    /// Whether its PVCs are deleted together with it.
    pub(crate) fn deletes_pvcs(&self) -> bool {
        let policy = self
            .spec
            .as_ref()
            .and_then(|spec| spec.persistent_volume_claim_retention_policy.as_ref());
        policy.and_then(|policy| policy.when_deleted.as_deref()) == Some("Delete")
    }

    pub(crate) fn update_revision(&self) -> &str {
        self.status
            .as_ref()
            .and_then(|status| status.update_revision.as_deref())
            .unwrap_or_default()
    }

    /// The number of pods that exist.
    pub(crate) fn pods(&self) -> i32 {
        self.status.as_ref().map_or(0, |status| status.replicas)
    }
}

impl Stored<Pod> {
    pub(crate) fn phase(&self) -> &str {
        self.status
            .as_ref()
            .and_then(|status| status.phase.as_deref())
            .unwrap_or_default()
    }

    /// Whether it runs and is not terminating.
    pub(crate) fn is_running(&self) -> bool {
        self.phase() == "Running" && !self.is_terminating()
    }

    /// Whether it is ready and not terminating.
    pub(crate) fn is_ready(&self) -> bool {
        let mut conditions = self.conditions().iter();
        !self.is_terminating()
            && conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    }

    /// Whether it is scheduled, and has not ended.
    pub(crate) fn may_run(&self) -> bool {
        self.node().is_some() && !is_terminal_phase(self.phase())
    }

    /// Whether it has mounted a PVC, or is about to. A pod that has ended only names it.
    pub(crate) fn may_mount(&self, claim: &str) -> bool {
        self.may_run() && self.uses_claim(claim)
    }

    pub(crate) fn uses_claim(&self, name: &str) -> bool {
        let volumes = self
            .spec
            .iter()
            .flat_map(|spec| spec.volumes.iter().flatten());
        volumes
            .filter_map(|volume| volume.persistent_volume_claim.as_ref())
            .any(|source| source.claim_name == name)
    }

    /// `None` until it is scheduled.
    pub(crate) fn node(&self) -> Option<&str> {
        self.spec.as_ref()?.node_name.as_deref()
    }

    pub(crate) fn conditions(&self) -> &[PodCondition] {
        self.status
            .as_ref()
            .and_then(|status| status.conditions.as_deref())
            .unwrap_or_default()
    }

    /// The scheduler's reason for not scheduling it.
    pub(crate) fn scheduling_failure(&self) -> Option<Quote> {
        self.conditions()
            .iter()
            .find(|one| one.type_ == "PodScheduled" && one.status == "False")?
            .message
            .as_deref()
            .map(Quote::new)
    }

    /// Why it does not run yet.
    pub(crate) fn pending_reason(&self) -> String {
        match self.scheduling_failure() {
            Some(failure) => failure.to_string(),
            None => name_or_quote(self.waiting_reason().unwrap_or("Pending")),
        }
    }

    /// The status of the container that it was created for. Admission may have added others, which
    /// can run for ever.
    fn main_container_status(&self) -> Option<&ContainerStatus> {
        let mut statuses = self.status.as_ref()?.container_statuses.iter().flatten();
        let main = self.annotation(DEFAULT_CONTAINER);
        statuses.find(|status| main.is_none_or(|name| status.name == name))
    }

    pub(crate) fn main_container_state(&self) -> Option<&ContainerState> {
        self.main_container_status()?.state.as_ref()
    }

    pub(crate) fn runs_main_container(&self) -> bool {
        self.main_container_state()
            .is_some_and(|state| state.running.is_some())
    }

    pub(crate) fn main_container_restarts(&self) -> i32 {
        self.main_container_status()
            .map_or(0, |status| status.restart_count)
    }

    pub(crate) fn restarts_on_failure(&self) -> bool {
        let policy = self
            .spec
            .as_ref()
            .and_then(|one| one.restart_policy.as_deref());
        policy == Some("OnFailure")
    }

    /// The end of that container before its last restart.
    pub(crate) fn main_container_last_end(&self) -> Option<&ContainerStateTerminated> {
        let state = self.main_container_status()?.last_state.as_ref()?;
        state.terminated.as_ref()
    }

    /// The end of that container, with its exit code and its message.
    pub(crate) fn main_container_end(&self) -> Option<&ContainerStateTerminated> {
        self.main_container_state()?.terminated.as_ref()
    }

    /// Why its kubelet has refused to start it. A new pod would be refused as well.
    pub(crate) fn rejection(&self) -> Option<String> {
        let status = self.status.as_ref()?;
        let has_run = self
            .main_container_end()
            .is_some_and(|end| end.started_at.is_some());
        if self.phase() != "Failed" || has_run {
            return None;
        }
        Some(format!(
            "node/{} has rejected pod/{} ({}): {}",
            self.node()?,
            self.name(),
            name_or_quote(status.reason.as_deref()?),
            Quote::new(status.message.as_deref().unwrap_or_default())
        ))
    }

    /// Why its main container has not started: `ImagePullBackOff`.
    pub(crate) fn waiting_reason(&self) -> Option<&str> {
        self.main_container_state()?
            .waiting
            .as_ref()?
            .reason
            .as_deref()
    }
}

impl Pvc {
    pub(crate) fn phase(&self) -> &str {
        self.status
            .as_ref()
            .and_then(|status| status.phase.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn volume_name(&self) -> &str {
        self.spec
            .as_ref()
            .and_then(|spec| spec.volume_name.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn class(&self) -> &str {
        self.spec
            .as_ref()
            .and_then(|spec| spec.storage_class_name.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn requested_bytes(&self) -> Option<u64> {
        storage_bytes(self.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?)
    }
}

impl Pv {
    pub(crate) fn phase(&self) -> &str {
        self.status
            .as_ref()
            .and_then(|status| status.phase.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn reclaim_policy(&self) -> Option<&str> {
        self.spec
            .as_ref()?
            .persistent_volume_reclaim_policy
            .as_deref()
    }

    pub(crate) fn claim_ref(&self) -> Option<&ObjectReference> {
        self.spec.as_ref()?.claim_ref.as_ref()
    }

    /// Whether it is bound to a PVC of this namespace, or reserved for one.
    pub(crate) fn is_claimed_in(&self, namespace: &Namespace) -> bool {
        self.claim_ref()
            .and_then(|claim| claim.namespace.as_deref())
            == Some(namespace.as_str())
    }

    pub(crate) fn claim_name(&self) -> &str {
        self.claim_ref()
            .and_then(|claim| claim.name.as_deref())
            .unwrap_or_default()
    }

    pub(crate) fn claim_uid(&self) -> &str {
        self.claim_ref()
            .and_then(|claim| claim.uid.as_deref())
            .unwrap_or_default()
    }

    /// Whether it waits for a PVC of a certain name.
    pub(crate) fn is_reserved(&self) -> bool {
        self.claim_ref().is_some() && self.claim_uid().is_empty()
    }
}

/// The elements of a JSON list, which may be missing.
pub(crate) fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn storage_bytes(resources: &BTreeMap<String, Quantity>) -> Option<u64> {
    parse_bytes(&resources.get("storage")?.0)
}

impl Stored<Node> {
    pub(crate) fn is_ready(&self) -> bool {
        let mut conditions = self
            .status
            .iter()
            .flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|one| one.type_ == "Ready" && one.status == "True")
    }

    pub(crate) fn is_cordoned(&self) -> bool {
        self.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true)
    }

    /// The namespace and the pod for which this program added the current out-of-service taint.
    pub(crate) fn out_of_service_for(&self) -> Option<(&str, &str)> {
        let is_own = |taint: &Taint| {
            taint.key == OUT_OF_SERVICE_TAINT
                && taint.value.as_deref() == Some(OUT_OF_SERVICE_VALUE)
        };
        if !self.taints().iter().any(is_own) {
            return None;
        }
        let [namespace, pod] = OUT_OF_SERVICE_LABELS.map(|key| self.label(key));
        namespace.zip(pod)
    }

    pub(crate) fn taints(&self) -> &[Taint] {
        self.spec
            .as_ref()
            .and_then(|spec| spec.taints.as_deref())
            .unwrap_or_default()
    }
}

impl Stored<ConfigMap> {
    pub(crate) fn value(&self, key: &str) -> &str {
        self.data
            .as_ref()
            .and_then(|data| data.get(key))
            .map_or("", String::as_str)
    }
}
