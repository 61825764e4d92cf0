//! One change to the cluster, as data.

use serde::{Deserialize, Serialize};

use super::{
    Adoption, Check, DebugStage, DebugTarget, EarlyRoute, ObjectRef, Operation, Permission,
    Relocation, ResizeEffect, RouteStage, Stage, Touch, WholeVolume, WorkloadRef,
};
use crate::model::{
    AddressList, AddressListKind, ContainerName, NodeName, Pod, PodName, writer_pod_name,
};

/// One change to the cluster. Objects are identified by uid, so that a new object of the same name
/// is never changed.
#[derive(
    Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr, strum::VariantNames,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Effect {
    /// Scales the StatefulSet, if replicas and version are still as just read.
    SetReplicas {
        /// The replicas before.
        from: u32,
        /// The replicas after.
        to: u32,
    },
    /// Runs a command in a container until it ends.
    Command {
        pod: ObjectRef,
        container: ContainerName,
        /// The text shown in the plan: "drop the replication slot".
        description: String,
        operation: Operation,
    },
    /// Repeats a command in a container while it reports `again`, or, without a script, until it
    /// succeeds.
    Poll {
        pod: ObjectRef,
        container: ContainerName,
        description: String,
        operation: Operation,
    },
    /// Pipes the output of a command into a command in another pod. It may be a secret, so it is
    /// only kept in memory.
    Pipe {
        /// The command that writes the output.
        from: Process,
        /// The command that reads it.
        into: Process,
        description: String,
    },
    /// Like `Pipe`, into a pod that does not exist yet when the plan is made. It is identified by
    /// the volumes it mounts: no two pods mount them.
    PipeToNewPod {
        /// The command that writes the output.
        from: Process,
        /// The member in whose pod the other command reads it.
        member: PodName,
        container: ContainerName,
        description: String,
        /// The command that reads.
        operation: Operation,
    },
    /// Runs two commands at the same time. Both are started before either acts, to keep the
    /// interruption short.
    Coordinate {
        /// The command that waits for the effect of the other one. It prints `ready` once it does.
        waiter: Process,
        /// The command that acts. It prints `ready`, and does nothing before it reads a line from
        /// stdin.
        trigger: Process,
        description: String,
    },
    /// Runs commands in connection poolers, all at the same time, and repeats them while one
    /// reports `again`. A pooler whose pod is gone has no clients, and is skipped.
    Poolers {
        commands: Vec<Process>,
        description: String,
    },
    /// Changes a label in a Service's selector, if it still has the old value. If both values are
    /// the same pod, the label is added to a selector that has that pod among others.
    SetServiceSelector {
        service: ObjectRef,
        /// The label in the selector.
        key: String,
        /// The old value.
        from: String,
        /// The new value.
        to: String,
    },
    /// Changes an address of a Service without selector, if it is still the old one.
    ReplaceEndpoint {
        service: String,
        /// The object that lists its addresses.
        list: AddressList,
        /// The old pod.
        from: EndpointTarget,
        /// The new pod.
        to: EndpointTarget,
    },
    /// One stage of sending clients to a primary whose pod is not ready yet.
    EarlyRoute {
        stage: RouteStage,
        route: Box<EarlyRoute>,
    },
    /// Changes a label of a pod, if it still has the old value.
    Label {
        pod: ObjectRef,
        /// The label.
        key: String,
        /// The old value; `None` if the label does not exist.
        from: Option<String>,
        /// The new value; `None` removes the label.
        to: Option<String>,
    },
    /// Sets an annotation on the StatefulSet. No controller reads it.
    Annotate {
        /// The annotation.
        key: String,
        /// The new value.
        value: String,
    },
    /// Sets the update strategy of a StatefulSet to `OnDelete` and saves its own in an annotation,
    /// or restores that.
    FreezeRollout {
        set: WorkloadRef,
        /// Whether to set `OnDelete`.
        frozen: bool,
    },
    /// Replaces the pod template of a frozen StatefulSet with that of one of its revisions.
    SetTemplate {
        set: WorkloadRef,
        /// The revision that the template must have.
        from: String,
        /// The name of the `ControllerRevision`.
        to: String,
    },
    /// Changes the size of volumes or containers, or their template.
    Resize(ResizeEffect),
    /// Creates a `VolumeSnapshot` of each PVC, and waits until all are ready.
    SnapshotClaims {
        /// The PVCs, each with the name of a `VolumeSnapshotClass`.
        claims: Vec<(ObjectRef, String)>,
    },
    /// Deletes a PVC, and with most reclaim policies its data.
    DeleteClaim { claim: ObjectRef },
    /// Takes its PVs from a member without a pod, and deletes their empty PVCs, so that it gets new
    /// volumes. The PVs are retained until `cleanup`.
    SetAside {
        member: PodName,
        volumes: Vec<BoundVolume>,
    },
    /// Deletes an unused PV and its data.
    DeleteVolume {
        volume: ObjectRef,
        /// Whether it has no provisioner, or its node no longer exists. Its data may then never be
        /// erased, and the PV object is deleted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        orphaned: bool,
    },
    /// Cordons or uncordons a node.
    Cordon {
        node: ObjectRef,
        /// Whether to cordon it.
        cordoned: bool,
    },
    /// Keeps a member from starting again once its pod has stopped. See
    /// [`HOLD_FINALIZER`](crate::model::HOLD_FINALIZER).
    Hold { member: PodName },
    /// Ends the hold of a member, if it has one.
    Release {
        member: PodName,
        /// Whether it is done only once the next pod is on a node that can use its volumes.
        awaits_node: bool,
    },
    /// Takes its volumes from a member, so that no new pod of it can start, or returns them. See
    /// [`FENCE_LABEL`](crate::model::FENCE_LABEL).
    Fence {
        member: PodName,
        /// Without any, the fence is a finalizer on its pod.
        volumes: Vec<BoundVolume>,
        fenced: bool,
    },
    /// Gives a held or fenced member the volumes of another one. A `Release` must follow.
    Rebind(Box<Rebinding>),
    /// One stage of giving a member a volume from outside its database.
    Adopt(Box<Adoption>),
    /// Adds the out-of-service taint to a node that is down, or removes it. With the taint,
    /// Kubernetes force-deletes the pods there and detaches their volumes without its kubelet.
    /// <https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#non-graceful-node-shutdown>
    OutOfService {
        node: ObjectRef,
        /// Whether to add the taint.
        tainted: bool,
        /// The member that is moved off the node.
        member: PodName,
    },
    /// Deletes a pod. The StatefulSet controller recreates it.
    DeletePod {
        pod: ObjectRef,
        /// The grace period in seconds. 0 does not wait for a kubelet that is down, and is only for
        /// a member that gets other volumes.
        grace_seconds: u32,
    },
    /// Evicts a pod, which respects PDBs. The StatefulSet controller recreates it.
    /// <https://kubernetes.io/docs/concepts/scheduling-eviction/api-eviction/>
    Evict { pod: ObjectRef },
    /// Waits until a dry run of that eviction succeeds.
    TestEviction { pod: ObjectRef },
    /// One stage of a migration that copies or rebuilds volumes.
    Relocate {
        stage: Stage,
        /// The migration.
        relocation: Box<Relocation>,
    },
    /// One stage of `debug`, in the helper pod of a held member.
    Debug {
        stage: DebugStage,
        target: Box<DebugTarget>,
    },
    /// Changes nothing: the step only waits for its conditions.
    Wait { description: String },
    /// Runs a helper pod on the volumes of a member that is down.
    RunHelperPod(Box<HelperPod>),
    /// Deletes the helper pod.
    DeleteHelperPod {
        /// Its name.
        helper: String,
        /// The member whose volumes it mounts.
        member: PodName,
    },
    /// Taints a node to keep a member from starting there, or removes that taint. Only a
    /// [converted](super::Plan::converted_from) plan has it.
    FormerTaint {
        node: ObjectRef,
        member: PodName,
        tainted: bool,
    },
}

/// A PVC of a member, and its PV.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BoundVolume {
    pub claim: ObjectRef,
    pub volume: ObjectRef,
}

/// The new volumes of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Rebinding {
    pub member: PodName,
    /// The member to which the volumes belonged before.
    pub source: PodName,
    pub claims: Vec<ReboundClaim>,
    /// Whether `member` stays fenced.
    pub fenced: bool,
}

/// A PVC that is replaced by one with another PV.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ReboundClaim {
    pub name: String,
    pub from: ObjectRef,
    pub to: ObjectRef,
    /// The creation time of the PVC to which the new PV was bound before.
    pub data_since: Option<jiff::Timestamp>,
    /// Whether the new PV gets the reclaim policy `Retain`, because the old one has it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_retain: bool,
}

/// The volumes of a helper pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum HelperVolumes {
    /// The volumes of a fenced member, through their keepers. Without any, through its own PVCs.
    Fenced(Vec<BoundVolume>),
    /// The new volumes of a rebuild.
    Replacements,
    /// Any one PVC, mounted without a `subPath`, instead of the volumes of the member.
    Whole(WholeVolume),
    /// The volumes of a member that is added. Their PVCs are created from the templates.
    First,
}

impl HelperVolumes {
    /// The fenced volumes, if any.
    pub fn fenced(&self) -> &[BoundVolume] {
        if let Self::Fenced(volumes) = self {
            volumes
        } else {
            &[]
        }
    }
}

/// A helper pod on the volumes of a member that is down, built like the pods of the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HelperPod {
    /// The name of the helper pod; its label has the run.
    pub name: String,
    /// The member whose volumes it mounts.
    pub member: PodName,
    pub volumes: HelperVolumes,
    /// The node on which its volumes are mounted; `None` if the scheduler chooses one, as for a
    /// member.
    pub node: Option<NodeName>,
    /// The container in the StatefulSet's template whose image and environment it uses.
    pub container: ContainerName,
    pub description: String,
    /// The command that it runs. It may start once [`HELPER_INPUT`] exists.
    pub operation: Operation,
    /// The command whose output is written to [`HELPER_INPUT`]; it may be a secret, so it is only
    /// kept in memory.
    pub input: Option<Process>,
    /// Whether its report, or else its failure, is recorded on the first PVC of the member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub records_position: bool,
    /// The port of the pod of `input` to which it connects, if any.
    pub port: Option<u16>,
}

/// The input file of a helper pod: in memory, not on a disk.
pub const HELPER_INPUT: &str = "/dev/shm/kubectl-stateful";

/// A pod behind an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct EndpointTarget {
    pub pod: ObjectRef,
    pub address: String,
    pub node: NodeName,
}

impl EndpointTarget {
    /// The address of a pod; `None` if it has none yet.
    pub fn of(pod: &Pod) -> Option<Self> {
        Some(Self {
            pod: ObjectRef::of(&pod.meta),
            address: pod.ip.clone()?,
            node: pod.node.clone()?,
        })
    }
}

/// A command in a container of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Process {
    pub pod: ObjectRef,
    pub container: ContainerName,
    pub operation: Operation,
}

impl std::fmt::Display for Effect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::SetReplicas { from, to } => write!(f, "scale from {from} to {to} replicas"),
            Self::Command { description, .. }
            | Self::Poll { description, .. }
            | Self::Pipe { description, .. }
            | Self::PipeToNewPod { description, .. }
            | Self::Coordinate { description, .. }
            | Self::Poolers { description, .. }
            | Self::Wait { description } => f.write_str(description),
            Self::SetServiceSelector { service, to, .. } => {
                write!(f, "point service/{} to {to}", service.name)
            }
            Self::ReplaceEndpoint {
                service, list, to, ..
            } => {
                write!(
                    f,
                    "point service/{service} to {} (its address in {list})",
                    to.pod.name
                )
            }
            Self::Label {
                pod,
                key,
                to: Some(value),
                ..
            } => write!(f, "label {} {key}={value}", pod.name),
            Self::Label {
                pod, key, to: None, ..
            } => write!(f, "remove label {key} from {}", pod.name),
            Self::Annotate { key, .. } => write!(f, "annotate the StatefulSet with {key}"),
            Self::FreezeRollout { set, frozen: true } => {
                write!(
                    f,
                    "set OnDelete on statefulset/{}, so that no pod restarts by itself",
                    set.name
                )
            }
            Self::FreezeRollout { set, frozen: false } => {
                write!(f, "restore the update strategy of statefulset/{}", set.name)
            }
            Self::SetTemplate { set, to, .. } => {
                write!(
                    f,
                    "set the template of statefulset/{} to revision {to}",
                    set.name
                )
            }
            Self::EarlyRoute { stage, route } => f.write_str(&route.describe(*stage)),
            Self::Adopt(adoption) => adoption.fmt(f),
            Self::Resize(effect) => effect.fmt(f),
            Self::SnapshotClaims { claims } => {
                let claims = super::resize::claim_names(claims.iter().map(|(claim, _)| claim));
                write!(f, "snapshot {claims}, and wait until ready")
            }
            Self::DeleteClaim { claim } => write!(f, "delete pvc/{}", claim.name),
            Self::SetAside { member, .. } => {
                write!(f, "unbind the old volumes of {member}, and keep them")
            }
            Self::DeleteVolume {
                volume,
                orphaned: false,
            } => write!(f, "delete pv/{}", volume.name),
            Self::DeleteVolume {
                volume,
                orphaned: true,
            } => {
                write!(
                    f,
                    "delete pv/{} (only the object, not its data)",
                    volume.name
                )
            }
            Self::Cordon {
                node,
                cordoned: true,
            } => write!(f, "cordon node/{}", node.name),
            Self::Cordon {
                node,
                cordoned: false,
            } => write!(f, "uncordon node/{}", node.name),
            Self::OutOfService {
                node,
                tainted: true,
                ..
            } => write!(f, "taint node/{} as out-of-service", node.name),
            Self::OutOfService {
                node,
                tainted: false,
                ..
            } => {
                write!(f, "remove the out-of-service taint from node/{}", node.name)
            }
            Self::FormerTaint {
                node,
                member,
                tainted: true,
            } => write!(f, "taint node/{} to keep {member} down", node.name),
            Self::FormerTaint { node, member, .. } => {
                write!(f, "remove the taint for {member} from node/{}", node.name)
            }
            Self::Hold { member } => write!(f, "hold {member}: keep it down once it stops"),
            Self::Release { member, .. } => write!(f, "release {member}: let it start"),
            Self::Fence {
                member,
                volumes,
                fenced: true,
            } if volumes.is_empty() => write!(f, "fence {member}: keep its pod with a finalizer"),
            Self::Fence {
                member,
                volumes,
                fenced: false,
            } if volumes.is_empty() => {
                write!(f, "unfence {member}: remove the finalizer from its pod")
            }
            Self::Fence {
                member,
                fenced: true,
                ..
            } => write!(f, "fence {member}: unbind its volumes, and keep them"),
            Self::Fence {
                member,
                fenced: false,
                ..
            } => write!(f, "unfence {member}: bind its volumes again"),
            Self::Rebind(rebinding) => match rebinding.as_ref() {
                Rebinding {
                    member,
                    source,
                    fenced: true,
                    ..
                } if member == source => {
                    write!(f, "fence {member} with its own volumes, and stop it")
                }
                Rebinding { member, source, .. } if member == source => {
                    write!(f, "give {member} its own volumes again")
                }
                Rebinding {
                    member,
                    source,
                    fenced: true,
                    ..
                } => {
                    write!(f, "give {member} the volumes of {source}, and fence it")
                }
                Rebinding { member, source, .. } => {
                    write!(f, "give {member} the volumes of {source}")
                }
            },
            Self::DeletePod {
                pod,
                grace_seconds: 0,
            } => write!(f, "force-delete pod/{}", pod.name),
            Self::DeletePod { pod, .. } => write!(f, "delete pod/{}", pod.name),
            Self::Evict { pod } => write!(f, "evict pod/{}", pod.name),
            Self::TestEviction { pod } => write!(f, "check that pod/{} can be evicted", pod.name),
            Self::Relocate { stage, relocation } => {
                f.write_str(&stage.description(relocation))?;
                if *stage == Stage::Prepare
                    && let Some(image) = &relocation.image
                {
                    write!(f, ", with the image {image}")?;
                }
                Ok(())
            }
            Self::Debug { stage, target } => f.write_str(&stage.description(target)),
            Self::RunHelperPod(helper) => f.write_str(&helper.description),
            Self::DeleteHelperPod { helper, member } if *helper == writer_pod_name(member) => {
                f.write_str("delete the placeholder pod")
            }
            Self::DeleteHelperPod { member, .. } => {
                write!(f, "make sure no helper pod uses the volumes of {member}")
            }
        }
    }
}

/// How a later run finds out whether an effect was applied, if the run that sent it died before it
/// could record that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum AppliedWhen {
    /// It was applied if this check passes, and was not if it does not.
    Observed(Check),
    /// Sending it again does no harm.
    Idempotent,
}

impl AppliedWhen {
    /// The check that shows the effect; `None` if it is sent again instead.
    pub fn check(&self) -> Option<&Check> {
        if let Self::Observed(check) = self {
            Some(check)
        } else {
            None
        }
    }
}

impl Effect {
    pub fn deletes_pod(&self, member: &PodName) -> bool {
        matches!(self, Self::DeletePod { pod, .. } if pod.name == member.0)
    }

    /// Whether it may be interrupted while it runs, and started again later.
    pub fn is_interruptible(&self) -> bool {
        matches!(self, Self::Relocate { stage, .. } if stage.is_interruptible())
            || matches!(self, Self::Debug { .. })
    }

    /// Whether it ends the hold, the reservation of a node or the early route that an earlier
    /// effect has begun.
    pub(super) fn ends(&self, earlier: &Self) -> bool {
        if let Self::EarlyRoute { stage, .. } = self {
            return *stage == RouteStage::Close && matches!(earlier, Self::EarlyRoute { .. });
        }
        let starts = matches!(
            self,
            Self::Release { .. }
                | Self::Relocate {
                    stage: Stage::Swap,
                    ..
                }
        );
        let is_temporary = matches!(
            earlier,
            Self::Hold { .. }
                | Self::Relocate {
                    stage: Stage::Reserve,
                    ..
                }
        );
        starts && is_temporary && self.members() == earlier.members()
    }

    /// The commands that it runs, each with the name of its pod.
    pub fn operations(&self) -> Vec<(&str, &Operation)> {
        let mut operations = Vec::new();
        for touch in self.touches() {
            if let Touch::Command { pod, operation } = touch {
                operations.push((pod, operation));
            }
        }
        operations
    }

    /// The PVC or PV that it deletes, with kubectl's name of its kind.
    pub fn deleted_storage(&self) -> Option<(&'static str, &ObjectRef)> {
        if let Self::DeleteClaim { claim } = self {
            return Some(("pvc", claim));
        }
        if let Self::DeleteVolume { volume, .. } = self {
            Some(("pv", volume))
        } else {
            None
        }
    }

    /// Whether it changes the pods to which a Service sends clients.
    pub fn redirects_clients(&self) -> bool {
        matches!(
            self,
            Self::SetServiceSelector { .. } | Self::Label { .. } | Self::ReplaceEndpoint { .. }
        )
    }

    /// The pods that it changes or refers to.
    pub fn members(&self) -> Vec<&str> {
        match self {
            Self::SetServiceSelector { from, to, .. } => vec![from, to],
            Self::ReplaceEndpoint { from, to, .. } => vec![&from.pod.name, &to.pod.name],
            Self::Label { pod, .. }
            | Self::DeletePod { pod, .. }
            | Self::Evict { pod }
            | Self::TestEviction { pod } => {
                vec![&pod.name]
            }
            Self::Hold { member }
            | Self::Release { member, .. }
            | Self::Fence { member, .. }
            | Self::SetAside { member, .. }
            | Self::OutOfService { member, .. }
            | Self::FormerTaint { member, .. }
            | Self::DeleteHelperPod { member, .. } => {
                vec![member.as_str()]
            }
            Self::Relocate { relocation, .. } => vec![relocation.member.as_str()],
            Self::Debug { target, .. } => vec![target.member.as_str()],
            Self::EarlyRoute { route, .. } => vec![route.member.as_str()],
            Self::Adopt(adoption) => vec![adoption.member.as_str()],
            Self::Rebind(rebinding) => vec![rebinding.member.as_str()],
            Self::Resize(ResizeEffect::Pod { member, .. }) => vec![member.as_str()],
            Self::Command { .. }
            | Self::Poll { .. }
            | Self::Pipe { .. }
            | Self::PipeToNewPod { .. }
            | Self::Coordinate { .. }
            | Self::RunHelperPod(_) => self.operations().into_iter().map(|(pod, _)| pod).collect(),
            Self::SetReplicas { .. }
            | Self::Annotate { .. }
            | Self::FreezeRollout { .. }
            | Self::SetTemplate { .. }
            | Self::DeleteClaim { .. }
            | Self::Resize(_)
            | Self::SnapshotClaims { .. }
            | Self::DeleteVolume { .. }
            | Self::Cordon { .. }
            | Self::Poolers { .. }
            | Self::Wait { .. } => Vec::new(),
        }
    }

    /// The permissions that it needs.
    pub fn permissions(&self) -> Vec<Permission> {
        match self {
            Self::SetReplicas { .. } => vec![
                Permission::new("get", "apps", "statefulsets/scale"),
                Permission::new("patch", "apps", "statefulsets/scale"),
            ],
            Self::Command { .. }
            | Self::Poll { .. }
            | Self::Pipe { .. }
            | Self::PipeToNewPod { .. }
            | Self::Coordinate { .. }
            | Self::Poolers { .. } => {
                vec![
                    Permission::new("get", "", "pods"),
                    Permission::new("create", "", "pods/exec"),
                ]
            }
            Self::SetServiceSelector { .. } => {
                vec![
                    Permission::new("get", "", "services"),
                    Permission::new("patch", "", "services"),
                ]
            }
            Self::ReplaceEndpoint { list, .. } => {
                let (group, resource) = match list.kind {
                    AddressListKind::Endpoints => ("", "endpoints"),
                    AddressListKind::EndpointSlice => ("discovery.k8s.io", "endpointslices"),
                };
                vec![
                    Permission::new("get", group, resource),
                    Permission::new("patch", group, resource),
                ]
            }
            Self::Label { .. } => vec![
                Permission::new("get", "", "pods"),
                Permission::new("patch", "", "pods"),
            ],
            Self::Annotate { .. } => vec![Permission::new("patch", "apps", "statefulsets")],
            Self::FreezeRollout { .. } | Self::SetTemplate { .. } => ["get", "patch"]
                .map(|verb| Permission::new(verb, "apps", "statefulsets"))
                .to_vec(),
            Self::DeleteClaim { .. } => {
                vec![Permission::new("delete", "", "persistentvolumeclaims")]
            }
            Self::DeleteVolume { orphaned, .. } => {
                let mut verbs = vec!["get", "list", "patch"];
                if *orphaned {
                    verbs.push("delete");
                }
                verbs
                    .into_iter()
                    .map(|verb| Permission::new(verb, "", "persistentvolumes"))
                    .chain([Permission::new("delete", "", "persistentvolumeclaims")])
                    .collect()
            }
            Self::Hold { .. }
            | Self::Release {
                awaits_node: false, ..
            } => pod_permissions(&["get", "patch"]),
            Self::Release { .. } => pod_permissions(&["get", "patch", "delete"]),
            Self::Fence { volumes, .. } if volumes.is_empty() => {
                pod_permissions(&["get", "patch", "delete"])
            }
            Self::Fence { .. } | Self::SetAside { .. } => {
                storage_permissions(&["get", "list", "patch", "create", "delete"])
            }
            Self::Rebind(_) => [
                storage_permissions(&["get", "list", "patch", "create", "delete"]),
                pod_permissions(&["get", "list", "patch", "delete"]),
                vec![Permission::new("get", "apps", "statefulsets")],
            ]
            .concat(),
            Self::Cordon { .. } | Self::OutOfService { .. } | Self::FormerTaint { .. } => {
                vec![
                    Permission::new("get", "", "nodes"),
                    Permission::new("patch", "", "nodes"),
                ]
            }
            Self::DeletePod { .. } | Self::DeleteHelperPod { .. } => {
                pod_permissions(&["get", "delete"])
            }
            Self::Evict { .. } | Self::TestEviction { .. } => {
                vec![Permission::new("create", "", "pods/eviction")]
            }
            Self::Relocate { .. } => Stage::permissions(),
            Self::Debug { stage, .. } => stage.permissions(),
            // Without the permission to patch Services, clients wait until the pod is ready.
            Self::EarlyRoute { .. } => vec![
                Permission::new("get", "", "pods"),
                Permission::new("list", "", "services"),
            ],
            Self::Adopt(adoption) => adoption.permissions(),
            Self::Resize(effect) => effect.permissions(),
            Self::SnapshotClaims { .. } => vec![
                Permission::new("get", "", "persistentvolumeclaims"),
                Permission::new("list", "snapshot.storage.k8s.io", "volumesnapshots"),
                Permission::new("create", "snapshot.storage.k8s.io", "volumesnapshots"),
            ],
            Self::Wait { .. } => Vec::new(),
            Self::RunHelperPod(helper) => helper.permissions(),
        }
    }
}

impl HelperPod {
    fn permissions(&self) -> Vec<Permission> {
        let mut needed = match &self.volumes {
            HelperVolumes::Fenced(volumes) if !volumes.is_empty() => {
                storage_permissions(&["get", "create", "patch"])
            }
            HelperVolumes::Fenced(_) | HelperVolumes::Replacements | HelperVolumes::Whole(_) => {
                Vec::new()
            }
            HelperVolumes::First => vec![Permission::new("create", "", "persistentvolumeclaims")],
        };
        needed.extend([
            Permission::new("get", "", "pods"),
            Permission::new("create", "", "pods"),
            Permission::new("create", "", "pods/exec"),
            Permission::new("get", "apps", "statefulsets"),
        ]);
        if self.input.is_none() {
            needed.push(Permission::new("get", "", "pods/log"));
        }
        needed
    }
}

/// The permissions to change the PVC of a PV, and these verbs for PVCs.
pub(super) fn storage_permissions(claim_verbs: &[&'static str]) -> Vec<Permission> {
    let claims = claim_verbs
        .iter()
        .map(|verb| Permission::new(verb, "", "persistentvolumeclaims"));
    claims
        .chain(["get", "patch"].map(|verb| Permission::new(verb, "", "persistentvolumes")))
        .collect()
}

pub(super) fn pod_permissions(verbs: &[&'static str]) -> Vec<Permission> {
    verbs
        .iter()
        .map(|verb| Permission::new(verb, "", "pods"))
        .collect()
}
