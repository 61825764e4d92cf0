//! PersistentVolumeClaims, PersistentVolumes and StorageClasses.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    ClaimName, Condition, LargestFiles, Meta, Namespace, Node, PodName, Requirement, Uid,
    VolumeName,
};
use crate::phrase::Quote;

/// The label of a new PV that has replaced the old one of a member, who may start on it from then
/// on. Its value is the uid of the member's pod at that time: as long as that pod is held or
/// pending, the member has not started.
pub const SWAPPED_LABEL: &str = "kubectl-stateful.io/swapped";

/// The label of a PV that is fenced, or on its way to another PVC. Its value is the reclaim policy
/// that the PV had before.
///
/// The fence is a reference to another PVC than that of the member. That PVC is then `Lost`: the
/// scheduler places no pod with it, no kubelet mounts it, and it cannot get another volume. No Node
/// takes part, because clouds delete those by themselves.
pub const FENCE_LABEL: &str = "kubectl-stateful.io/fenced";

/// The label of a keeper: the PVC of a fenced or retained volume. Its value is the uid of the PV.
pub const KEEPER_LABEL: &str = "kubectl-stateful.io/keeps";

const KEEPER_PREFIX: &str = "kubectl-stateful-kept-";

pub(super) const COPY_PREFIX: &str = "kubectl-stateful-";

const COPY_HASH_LENGTH: usize = 6;

/// The finalizer that Kubernetes removes from a PVC once no pod has it.
/// <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#storage-object-in-use-protection>
pub const PVC_PROTECTION: &str = "kubernetes.io/pvc-protection";

/// The annotation of a PVC that has taken over the volume of an older one, with the creation time
/// of that.
pub const DATA_SINCE_ANNOTATION: &str = "kubectl-stateful.io/data-since";

/// The annotation of a PVC with the name that it had before its template was renamed.
pub const RENAMED_FROM_ANNOTATION: &str = "kubectl-stateful.io/renamed-from";

/// The annotation of an adopted PV with the run, and with its `claimRef`, phase and policy before.
pub const TAKEN_FROM_ANNOTATION: &str = "kubectl-stateful.io/taken-from";

/// The annotation of a fenced PVC with what a helper pod has read on its volume. It ends with the
/// fence.
pub const POSITION_ANNOTATION: &str = "kubectl-stateful.io/position";

/// Begins the value of [`POSITION_ANNOTATION`] if the helper pod has failed.
pub const UNREADABLE: &str = "unreadable: ";

/// The name of the keeper of a volume that was taken from a PVC, which may have had several.
pub fn keeper_name(claim: &str, volume: &str) -> String {
    format!("{KEEPER_PREFIX}{}-{claim}", short_hash(volume).split_off(8))
}

/// The PVC in a [`keeper_name`]; `None` for any other name.
pub fn kept_claim(keeper: &str) -> Option<&str> {
    let (_, claim) = keeper.strip_prefix(KEEPER_PREFIX)?.split_once('-')?;
    Some(claim)
}

/// The annotation of a PV with the provisioner that created it, and deletes it.
pub const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

/// The PVCs of one installation are created within this time.
const INSTALLATION_SECONDS: i64 = 3600;

/// 16 hexadecimal digits (FNV-1a).
pub(super) fn short_hash(name: &str) -> String {
    let hash = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    format!("{:016x}", name.bytes().fold(0xcbf2_9ce4_8422_2325, hash))
}

/// The name of the temporary PVC with which a migration provisions the new volume of a PVC. Some
/// provisioners name a directory after it, so it differs for each PVC that a member has had.
pub fn copy_claim_name(claim: &str, uid: &Uid) -> String {
    let hash = short_hash(uid.as_str()).split_off(16 - COPY_HASH_LENGTH);
    format!("{COPY_PREFIX}{hash}-{claim}")
}

/// The PVC in a text that begins with its [`copy_claim_name`], and whatever follows it.
pub(super) fn copied_claim(text: &str) -> Option<&str> {
    let (hash, claim) = text.strip_prefix(COPY_PREFIX)?.split_once('-')?;
    let is_hash = hash.len() == COPY_HASH_LENGTH && hash.bytes().all(|it| it.is_ascii_hexdigit());
    is_hash.then_some(claim)
}

/// The label of a PVC with the copy that `debug` has made. Its value is a [`SavedState`].
pub const SAVED_LABEL: &str = "kubectl-stateful.io/saved";

/// The progress of such a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum SavedState {
    /// Its volume was not seen empty. It may share the directory of another volume, whose data
    /// would be deleted with it.
    Unchecked,
    Partial,
    Complete,
    /// Complete, but it may have overwritten only a part of the files of its member.
    Restoring,
}

/// The name of the PVC with the copy that a run of `debug` makes of `claim`.
pub fn saved_claim_name(claim: &str, run: &str) -> String {
    format!("kubectl-stateful-{claim}-saved-{run}")
}

/// The name of the member's PVC, from that name itself, its keeper or its temporary PVC.
pub fn original_claim(name: &str) -> &str {
    let name = kept_claim(name).unwrap_or(name);
    copied_claim(name).unwrap_or(name)
}

/// A PersistentVolumeClaim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// The value of [`RENAMED_FROM_ANNOTATION`].
    pub renamed_from: Option<String>,
    /// The Helm release that deletes it once its chart no longer has it.
    pub release: Option<String>,
    /// Identity, labels, owners.
    pub meta: Meta,
    /// Whether it has got the volume of another member. The creation time in `meta` is then that of
    /// the PVC of that member.
    pub is_exchanged: bool,
    /// Whether it is `Lost` and has the annotation [`FENCE_LABEL`]. That shows the fence where the
    /// PV cannot be read, or was deleted.
    pub is_fenced: bool,
    /// The value of [`POSITION_ANNOTATION`].
    pub position: Option<String>,
    /// `Pending`, `Bound` or `Lost`.
    pub phase: String,
    /// The requested storage class.
    pub class: Option<String>,
    /// The requested access modes.
    pub access_modes: Vec<String>,
    /// `Filesystem` or `Block`.
    pub volume_mode: String,
    /// The PV that it is bound to.
    pub volume: Option<VolumeName>,
    /// The requested size, in bytes.
    pub requested_bytes: Option<u64>,
    /// The actual size, in bytes.
    pub capacity_bytes: Option<u64>,
    /// The conditions of its status: `Resizing`, `FileSystemResizePending`.
    pub conditions: Vec<Condition>,
    /// `status.allocatedResourceStatuses`.
    pub resize_status: Option<ResizeStatus>,
}

/// The status of an expansion that has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResizeStatus {
    /// It is pending or in progress.
    Unfinished,
    /// The driver has refused the requested size.
    Infeasible,
}

/// The state of the expansion of a PVC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expansion<'a> {
    /// It has the requested size.
    Complete,
    /// The driver has not finished; with the time at which it began.
    InProgress(Option<Timestamp>),
    /// The disk has grown, but not its file system.
    AwaitsNode {
        /// When the disk has grown.
        since: Option<Timestamp>,
        /// Whether the driver has refused to grow it while it is in use.
        needs_remount: bool,
    },
    /// The driver has returned this error, and is called again.
    Failing(&'a Quote),
    /// The driver has refused the size with this error.
    Infeasible(&'a Quote),
}

/// The status of a refused expansion, for a PVC without a message of its driver.
static INFEASIBLE: LazyLock<Quote> = LazyLock::new(|| Quote::new("ResizeInfeasible"));

impl Claim {
    /// The state of its expansion.
    pub fn expansion(&self) -> Expansion<'_> {
        let condition = |end: &str| {
            self.conditions
                .iter()
                .find(|one| one.kind.ends_with(end) && one.status == "True")
        };
        let error = condition("ResizeError").map(|error| &error.message);
        let is_smaller =
            self.capacity_bytes.is_some() && self.capacity_bytes < self.requested_bytes;
        match (
            self.resize_status,
            error,
            condition("FileSystemResizePending"),
            condition("Resizing"),
        ) {
            (Some(ResizeStatus::Infeasible), ..) => {
                Expansion::Infeasible(error.unwrap_or(&INFEASIBLE))
            }
            // CSI defines this code for a volume in use.
            (_, _, Some(pending), _)
                if error.is_none_or(|error| error.unmarked().contains("FailedPrecondition")) =>
            {
                Expansion::AwaitsNode {
                    since: pending.since,
                    needs_remount: error.is_some(),
                }
            }
            (_, Some(error), ..) => Expansion::Failing(error),
            (None, _, _, None) if !is_smaller => Expansion::Complete,
            (.., running) => Expansion::InProgress(running.and_then(|running| running.since)),
        }
    }

    pub fn name(&self) -> ClaimName {
        ClaimName(self.meta.name.clone())
    }

    /// Whether it is from an earlier time than all of `others`, of which there is at least one.
    /// Their members may have started empty.
    pub fn predates<'c>(&self, others: impl IntoIterator<Item = &'c Self>) -> bool {
        let first = others
            .into_iter()
            .map(|other| other.meta.created)
            .min()
            .flatten();
        self.meta
            .created
            .zip(first)
            .is_some_and(|(own, first)| first.duration_since(own).as_secs() > INSTALLATION_SECONDS)
    }
}

/// A PersistentVolume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// Identity and labels.
    pub meta: Meta,
    /// `Available`, `Bound`, `Released`, `Failed` or `Pending`.
    pub phase: String,
    /// When it entered that phase.
    pub phase_since: Option<Timestamp>,
    /// Why it failed.
    pub message: Quote,
    /// Whether it was created manually: no provisioner deletes its data.
    pub is_static: bool,
    /// The PVC that it is bound to or reserved for. With a `keeper`, the name is that of the PVC
    /// from which it was taken.
    pub claim: Option<ClaimReference>,
    /// The PVC that keeps it while no member uses it: see [`KEEPER_LABEL`]. It may not exist.
    pub keeper: Option<ClaimName>,
    /// The PVC from which `adopt` has taken it.
    pub taken_from: Option<ClaimReference>,
    /// How much it held when a run took it from its member.
    pub amount: Option<super::Amount>,
    /// Its storage class.
    pub class: String,
    pub access_modes: Vec<String>,
    /// Its size, in bytes.
    pub capacity_bytes: Option<u64>,
    /// `Retain`, `Delete` or `Recycle`.
    pub reclaim_policy: String,
    /// The type of storage: the name of a CSI driver, `local`, `hostPath`, `nfs`, ...
    pub source: String,
    /// Its path, `SERVER:PATH` for NFS, or the handle of its CSI driver; empty if it is unknown.
    pub location: String,
    /// Its node affinity: at least one term must match; empty means that it is available on every
    /// node.
    pub node_terms: Vec<NodeTerm>,
}

impl Volume {
    /// Whether a PVC names it, and its own reference confirms that. The name alone proves nothing:
    /// the owner of a namespace can write any `volumeName`. The uid is not compared, because a
    /// fenced or reserved PV does not have it.
    pub fn belongs_to(&self, claim: &Claim) -> bool {
        if claim
            .volume
            .as_ref()
            .is_none_or(|name| name.0 != self.meta.name)
        {
            return false;
        }
        let Some(reference) = &self.claim else {
            // Only the volume controller writes the phase, and it restores a missing reference.
            return claim.phase == "Bound";
        };

        let has_name = reference.name.0 == claim.meta.name || self.keeper == Some(claim.name());
        has_name && reference.namespace == claim.meta.namespace
    }

    /// Whether it belongs to a former primary, which cannot start with it: see [`FENCE_LABEL`].
    pub fn is_fenced(&self) -> bool {
        self.meta.labels.contains_key(FENCE_LABEL) && self.keeper.is_some()
    }

    /// Whether it has data, and no PVC of a member.
    pub fn is_unused(&self) -> bool {
        self.keeper.is_some() || self.phase == "Released"
    }

    /// Whether a provisioner has created it for a PVC, and its reference to that was cleared.
    pub fn was_unbound(&self) -> bool {
        self.phase == "Available" && self.claim.is_none() && self.meta.name.starts_with("pvc-")
    }

    /// Whether its node affinity allows this node.
    pub fn is_accessible_from(&self, node: &Node) -> bool {
        self.node_terms.is_empty() || self.node_terms.iter().any(|term| term.matches(node))
    }

    /// Its reclaim policy without a fence.
    pub fn own_reclaim_policy(&self) -> &str {
        self.meta
            .labels
            .get(FENCE_LABEL)
            .unwrap_or(&self.reclaim_policy)
    }

    pub fn name(&self) -> VolumeName {
        VolumeName(self.meta.name.clone())
    }

    /// Its CSI driver; `None` for types that Kubernetes mounts itself.
    pub fn driver(&self) -> Option<&str> {
        Some(self.source.as_str())
            .filter(|source| !matches!(*source, "" | "local" | "hostPath" | "nfs" | "other"))
    }
}

/// A term of a node affinity: all of its requirements must match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeTerm {
    /// Requirements on the node's labels.
    pub labels: Vec<Requirement>,
    /// Requirements on the node's fields (`metadata.name`).
    pub fields: Vec<Requirement>,
}

impl NodeTerm {
    /// Whether a node matches the term. An empty term matches no node, as in the scheduler.
    pub fn matches(&self, node: &Node) -> bool {
        let empty = self.labels.is_empty() && self.fields.is_empty();
        let fields = || BTreeMap::from([("metadata.name".to_owned(), node.meta.name.clone())]);
        !empty
            && self
                .labels
                .iter()
                .all(|requirement| requirement.matches(&node.meta.labels))
            && (self.fields.is_empty()
                || self
                    .fields
                    .iter()
                    .all(|requirement| requirement.matches(&fields())))
    }
}

/// A PV's reference to its PVC.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimReference {
    /// The namespace of the PVC.
    pub namespace: Namespace,
    /// The name of the PVC.
    pub name: ClaimName,
    /// The uid of the PVC; empty if the PV is only reserved for it.
    pub uid: Uid,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct StorageClass {
    /// Identity and annotations.
    pub meta: Meta,
    /// The provisioner of its volumes.
    pub provisioner: String,
    /// Whether volumes are bound only when a pod uses them (`WaitForFirstConsumer`).
    pub waits_for_consumer: bool,
    /// The reclaim policy of its volumes.
    pub reclaim_policy: String,
    /// Whether its volumes can be expanded.
    pub expandable: bool,
    /// Whether it has the parameter `shared: "yes"` of the drivers of `OpenEBS`.
    pub is_shared: bool,
    /// Whether a volume is pinned to the node that first attaches it, whatever the binding mode is:
    /// `dataLocality: strict-local` of Longhorn.
    pub follows_first_pod: bool,
    /// Its `allowedTopologies`, of which one must match; empty if it allows all nodes.
    pub allowed_nodes: Vec<NodeTerm>,
}

impl StorageClass {
    /// Whether it may create a volume for a pod on this node.
    pub fn allows(&self, node: &Node) -> bool {
        self.allowed_nodes.is_empty() || self.allowed_nodes.iter().any(|term| term.matches(node))
    }

    /// Whether PVCs without a storage class get this one.
    pub fn is_default(&self) -> bool {
        self.meta
            .annotations
            .get("storageclass.kubernetes.io/is-default-class")
            .is_some_and(|value| value == "true")
    }
}

/// The usage of a mounted volume, as the kubelet reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct VolumeUsage {
    /// The namespace of the pod and the PVC.
    pub namespace: Namespace,
    /// The pod that mounts it.
    pub pod: PodName,
    pub claim: ClaimName,
    /// The used space, in bytes.
    pub used_bytes: u64,
    /// The size of the file system, in bytes.
    pub capacity_bytes: u64,
    /// The free space that a database cannot use, in bytes: by default, ext4 reserves 5% for root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserved_bytes: Option<u64>,
    /// The used inodes; `None` if the file system does not count them.
    pub used_inodes: Option<u64>,
    /// The total number of inodes; `None` if the file system does not count them.
    pub inodes: Option<u64>,
    /// What fills it; measured in its pod, and only if it is nearly full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub largest: Option<LargestFiles>,
    /// The time of the measurement.
    pub at: Option<Timestamp>,
    /// The seconds until it is full, if an earlier measurement shows that it grows.
    #[serde(skip)]
    pub seconds_until_full: Option<u64>,
}

/// In a shorter time, one new WAL file looks like a trend.
const MIN_TREND_SECONDS: u64 = 300;

impl VolumeUsage {
    /// Whether the file system is much larger than a PVC of this size, which is then only a
    /// directory on it.
    pub fn is_node_disk(&self, claim_bytes: u64) -> bool {
        self.capacity_bytes > claim_bytes.saturating_add(claim_bytes / 2)
    }

    /// The usage at which writes fail, in bytes. `df` uses the same base for its percentage.
    pub fn usable_bytes(&self) -> u64 {
        self.capacity_bytes
            .saturating_sub(self.reserved_bytes.unwrap_or(0))
    }

    /// The seconds until it is full, at the rate since an earlier measurement; `None` if it has not
    /// grown.
    pub fn extrapolate(&self, earlier: &Self) -> Option<u64> {
        let seconds = u64::try_from(self.at?.duration_since(earlier.at?).as_secs())
            .ok()
            .filter(|time| *time >= MIN_TREND_SECONDS)?;
        let free = self.usable_bytes().saturating_sub(self.used_bytes);
        free.saturating_mul(seconds)
            .checked_div(self.used_bytes.checked_sub(earlier.used_bytes)?)
    }
}
