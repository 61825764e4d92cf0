//! Approximates the scheduler: why a node cannot run a pod of a StatefulSet. `status`, the planner
//! and the preflight all ask [`conflicts`]; the preflight adds the requests of other pods.

use std::fmt;

use itertools::Itertools;

use super::neighbours;
use super::reach::describe_affinity;
use crate::model::{Amounts, Node, PodName, RELOCATION_TAINT, Snapshot, Taint, Volume, Workload};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conflict<'a> {
    NotReady,
    Cordoned,
    Deleting,
    Taint(&'a Taint),
    NotSelected,
    /// With this pod, in the nodes with the same value of this label.
    AntiAffinity {
        pod: &'a str,
        topology: &'a str,
    },
    /// The node lacks this label, or the nodes with its value have too many of the pods.
    Spread(&'a str),
    /// Even the empty node would have too little of this resource.
    TooSmall(&'static str),
    /// This volume is pinned to other nodes.
    Pinned(&'a Volume),
    NoDriver(&'a str),
    /// <https://kubernetes.io/docs/concepts/storage/storage-limits/>
    VolumeLimit {
        driver: &'a str,
        attached: usize,
        limit: usize,
    },
}

impl Conflict<'_> {
    /// Whether it follows from how the installation is set up, and not from an incident, a
    /// maintenance or the other pods of the moment.
    pub fn is_lasting(&self) -> bool {
        match self {
            Self::NotSelected | Self::TooSmall(_) | Self::Pinned(_) | Self::NoDriver(_) => true,
            Self::Taint(taint) => !["node.kubernetes.io/", RELOCATION_TAINT]
                .iter()
                .any(|prefix| taint.key.starts_with(prefix)),
            Self::NotReady
            | Self::Cordoned
            | Self::Deleting
            | Self::AntiAffinity { .. }
            | Self::Spread(_)
            | Self::VolumeLimit { .. } => false,
        }
    }
}

impl fmt::Display for Conflict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotReady => f.write_str("NotReady"),
            Self::Cordoned => f.write_str("cordoned"),
            Self::Deleting => f.write_str("being deleted"),
            Self::Taint(taint) => write!(f, "taint {} ({})", taint.key, taint.effect),
            Self::NotSelected => f.write_str("does not match the pod's node selector or affinity"),
            Self::AntiAffinity { pod, topology } => {
                write!(
                    f,
                    "{pod} runs there, which violates an anti-affinity ({topology})"
                )
            }
            Self::Spread(topology) => write!(f, "violates the pod's topology spread ({topology})"),
            Self::TooSmall(resource) => {
                write!(f, "less allocatable {resource} than the pod requests")
            }
            Self::Pinned(volume) => {
                write!(f, "cannot use pv/{}", volume.meta.name)?;
                if let Some(claim) = &volume.claim {
                    write!(f, " of pvc/{}", claim.name)?;
                }
                write!(f, ", which is pinned to {}", describe_affinity(volume))
            }
            Self::NoDriver(driver) => write!(f, "no CSI driver {driver}"),
            Self::VolumeLimit {
                driver,
                attached,
                limit,
            } => write!(
                f,
                "volume limit of {driver} reached ({attached} of {limit} attached)"
            ),
        }
    }
}

/// The conflicts of a pod that has these `volumes`, once the `leaving` members have stopped.
pub fn conflicts<'a>(
    snapshot: &'a Snapshot,
    set: &'a Workload,
    volumes: &[&'a Volume],
    node: &'a Node,
    leaving: &[&PodName],
) -> Vec<Conflict<'a>> {
    let rules = &set.template.scheduling;
    let mut found = Vec::new();
    found.extend((!node.is_ready()).then_some(Conflict::NotReady));
    found.extend(node.unschedulable.then_some(Conflict::Cordoned));
    found.extend(node.meta.deleting.map(|_| Conflict::Deleting));
    // Kubernetes adds these taints to nodes that are NotReady or cordoned.
    let is_implied = |key: &str| {
        key.starts_with("node.kubernetes.io/") && (node.unschedulable || !node.is_ready())
    };
    found.extend(
        node.taints
            .iter()
            .filter(|one| !rules.tolerates(one) && !is_implied(&one.key))
            .map(Conflict::Taint),
    );
    found.extend((!rules.selects(node)).then_some(Conflict::NotSelected));
    found.extend(neighbours::conflicts(snapshot, set, node, leaving));
    let exceeds = |of: fn(Amounts) -> Option<u64>| {
        of(node.allocatable).is_some_and(|all| of(set.template.requests) > Some(all))
    };
    found.extend(exceeds(|amounts| amounts.millicores).then_some(Conflict::TooSmall("CPU")));
    found.extend(exceeds(|amounts| amounts.memory_bytes).then_some(Conflict::TooSmall("memory")));

    let (reached, pinned): (Vec<&Volume>, Vec<&Volume>) = volumes
        .iter()
        .partition(|volume| volume.is_accessible_from(node));
    found.extend(pinned.into_iter().map(Conflict::Pinned));
    let drivers = reached.iter().filter_map(|one| driver_of(snapshot, one));
    for driver in drivers.unique() {
        found.extend(driver_conflict(snapshot, &reached, node, driver));
    }
    found
}

/// The driver that attaches or mounts a volume; `None` if Kubernetes itself does.
fn driver_of<'a>(snapshot: &'a Snapshot, volume: &'a Volume) -> Option<&'a str> {
    let mut attachments = snapshot.attachments.iter();
    match attachments.find(|one| one.volume.as_ref() == Some(&volume.name())) {
        Some(attachment) => Some(&attachment.driver),
        None => volume.driver(),
    }
}

/// `None` also if the CSINodes were not read.
fn driver_conflict<'a>(
    snapshot: &'a Snapshot,
    volumes: &[&'a Volume],
    node: &Node,
    driver: &'a str,
) -> Option<Conflict<'a>> {
    if snapshot.csi_nodes.is_empty() {
        return None;
    }
    let own = snapshot.csi_nodes.iter();
    let own = own.filter(|csi_node| csi_node.meta.name == node.meta.name);
    let mut drivers = own.flat_map(|csi_node| &csi_node.drivers);
    let Some(installed) = drivers.find(|one| one.name == driver) else {
        return Some(Conflict::NoDriver(driver));
    };

    let limit = usize::try_from(installed.limit?).ok()?;
    let attached: Vec<_> = snapshot
        .attachments
        .iter()
        .filter(|attachment| attachment.driver == driver && attachment.node == node.name())
        .map(|attachment| &attachment.volume)
        .collect();
    let needs_attaching = |volume: &&&Volume| {
        driver_of(snapshot, volume) == Some(driver) && !attached.contains(&&Some(volume.name()))
    };
    let more = volumes.iter().filter(needs_attaching).count();
    (more > 0 && attached.len() + more > limit).then_some(Conflict::VolumeLimit {
        driver,
        attached: attached.len(),
        limit,
    })
}
