//! What must be read to evaluate checks.

use super::Check;

/// The resources that must be read to evaluate checks. Kept minimal, because a wait reads them again and again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "one for each list of resources")]
pub struct RequiredReads {
    /// The pods of the StatefulSet.
    pub pods: bool,
    /// The PVCs of the namespace.
    pub claims: bool,
    /// The PVs of the cluster.
    pub volumes: bool,
    /// The VolumeAttachments; together with `everything` also the CSINodes.
    pub attachments: bool,
    /// The output of the engine's probes.
    pub members: bool,
    /// The Services of the namespace.
    pub services: bool,
    /// The EndpointSlices of the namespace.
    pub endpoints: bool,
    /// The nodes on which pods are stuck terminating.
    pub nodes: bool,
    /// Every node.
    pub every_node: bool,
    /// The helper pods of the namespace.
    pub helper_pods: bool,
    /// The unreplicated data of a failed primary, together with `everything`.
    pub data_loss: bool,
    /// Everything that `status` reads.
    pub everything: bool,
}

impl Check {
    /// Returns what must be read to evaluate the check. The StatefulSet itself is always read.
    pub fn required_reads(&self) -> RequiredReads {
        let nothing = RequiredReads::default();
        match self {
            Self::Replicas { .. } | Self::MinReplicas { .. } | Self::Annotated { .. } => nothing,
            Self::Ready { .. } | Self::Exist { .. } | Self::NotScheduled { .. } => {
                RequiredReads { pods: true, ..nothing }
            }
            Self::PodGone { .. } | Self::PodStopped { .. } | Self::Evicted { .. } => {
                RequiredReads { pods: true, nodes: true, ..nothing }
            }
            Self::Selects { .. } | Self::NoWritesRouted { .. } => RequiredReads { services: true, ..nothing },
            Self::Addressed { .. } => RequiredReads { pods: true, endpoints: true, ..nothing },
            Self::VolumeReachable { .. } => RequiredReads { volumes: true, every_node: true, ..nothing },
            Self::VolumeGone { .. } | Self::VolumeKept { .. } => RequiredReads { volumes: true, ..nothing },
            Self::ClaimGone { .. } | Self::ClaimsKept { .. } => RequiredReads { claims: true, ..nothing },
            Self::NewVolumesUnused(_) => RequiredReads { pods: true, claims: true, volumes: true, ..nothing },
            Self::Cordoned { .. } | Self::NodeReady { .. } | Self::NodeStable { .. } | Self::OutOfService { .. } => {
                RequiredReads { every_node: true, ..nothing }
            }
            Self::HelperPodSucceeded { .. } | Self::HelperPodGone { .. } => {
                RequiredReads { helper_pods: true, ..nothing }
            }
            Self::Engine(_)
            | Self::InSync { .. }
            | Self::OtherPrimary { .. }
            | Self::OtherCopies { .. }
            | Self::NoClients { .. }
            | Self::Primary { .. }
            | Self::NoPrimaryExcept { .. }
            | Self::OtherRolesKnown { .. }
            | Self::NotReplaced { .. } => RequiredReads { pods: true, members: true, ..nothing },
            Self::StillEmpty(check) | Self::UnlessScaledDown { check, .. } => check.required_reads(),
            Self::Restart(check) => check.required_reads(),
            Self::Resize(check) => check.required_reads(),
            Self::WhileReleased { check, .. } => RequiredReads { volumes: true, ..check.required_reads() },
            Self::WhileOnNode { check, .. } => RequiredReads { pods: true, ..check.required_reads() },
            Self::Labelled { .. } | Self::ScheduledOn { .. } | Self::RunsOn { .. } => {
                RequiredReads { pods: true, claims: true, ..nothing }
            }
            Self::Reattached { volumes, .. } => {
                RequiredReads { pods: true, nodes: true, attachments: !volumes.is_empty(), ..nothing }
            }
            Self::SafeToRemove { .. } | Self::SafeToAdd { .. } | Self::SafeToPromote { .. } => {
                RequiredReads { everything: true, ..nothing }
            }
            Self::DataLossAtMost { .. } | Self::NoNewRisks { .. } => {
                RequiredReads { everything: true, data_loss: true, ..nothing }
            }
            // The decision to start a member elsewhere depends on the state of its node and its attachments.
            Self::SafeToMove { .. } | Self::NodeUnreachable { .. } => {
                RequiredReads { everything: true, attachments: true, ..nothing }
            }
        }
    }
}

impl RequiredReads {
    /// Returns the union of both sets of resources.
    pub fn and(self, other: Self) -> Self {
        Self {
            pods: self.pods || other.pods,
            claims: self.claims || other.claims,
            volumes: self.volumes || other.volumes,
            attachments: self.attachments || other.attachments,
            members: self.members || other.members,
            services: self.services || other.services,
            endpoints: self.endpoints || other.endpoints,
            nodes: self.nodes || other.nodes,
            every_node: self.every_node || other.every_node,
            helper_pods: self.helper_pods || other.helper_pods,
            data_loss: self.data_loss || other.data_loss,
            everything: self.everything || other.everything,
        }
    }

    /// Whether reading these resources runs commands in the members.
    pub fn runs_probes(self) -> bool {
        self.members || self.everything
    }

    /// Returns what must be read to evaluate all checks.
    pub fn of(checks: &[Check]) -> Self {
        checks.iter().fold(Self::default(), |sum, check| sum.and(check.required_reads()))
    }
}
