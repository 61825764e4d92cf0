//! Volumes that are attached to nodes, and the nodes' attach limits.

use super::{Meta, NodeName, VolumeName};
use crate::phrase::Quote;

/// A VolumeAttachment: a volume that a CSI driver has attached to a node, or is attaching or
/// detaching.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// Identity. If it is terminating, the volume is being detached.
    pub meta: Meta,
    /// The CSI driver.
    pub driver: String,
    pub node: NodeName,
    /// The PV; `None` for volumes that a pod defines inline.
    pub volume: Option<VolumeName>,
    /// Whether the driver reports it as attached.
    pub attached: bool,
    /// The driver's error if it could not attach or detach the volume.
    pub problem: Option<Quote>,
}

/// A CSINode: the CSI drivers on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CsiNode {
    /// Identity; its name is that of the node.
    pub meta: Meta,
    /// The drivers that are registered with the kubelet.
    pub drivers: Vec<CsiDriver>,
}

/// A CSI driver on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CsiDriver {
    pub name: String,
    /// What the driver calls the node.
    pub node_id: String,
    /// The maximum number of volumes that it can attach; `None` if it reports no limit.
    pub limit: Option<u32>,
}
