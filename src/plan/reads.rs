//! What must be read to evaluate checks.

/// The resources that must be read to evaluate checks. Kept minimal, because a wait reads them
/// again and again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "one for each list of resources"
)]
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
    /// The state that does not replicate, together with `members`.
    pub configuration: bool,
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
    /// The amounts on the PVCs of the member that the plan stops, together with `members`.
    pub files: bool,
    /// The usage of volumes, together with `everything`.
    pub usage: bool,
    /// Everything else that `status` reads.
    pub everything: bool,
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
            configuration: self.configuration || other.configuration,
            services: self.services || other.services,
            endpoints: self.endpoints || other.endpoints,
            nodes: self.nodes || other.nodes,
            every_node: self.every_node || other.every_node,
            helper_pods: self.helper_pods || other.helper_pods,
            data_loss: self.data_loss || other.data_loss,
            files: self.files || other.files,
            usage: self.usage || other.usage,
            everything: self.everything || other.everything,
        }
    }

    /// Whether reading these resources runs commands in the members.
    pub fn runs_probes(self) -> bool {
        self.members || self.everything
    }
}
