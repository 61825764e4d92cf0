//! All data that was read at one moment, from a cluster or from a file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use itertools::Itertools;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    Attachment, Autoscaler, Claim, ClaimName, ContainerLog, ContainerName, CsiNode, Deployment,
    Endpoint, Event, Heartbeat, Known, LastChange, Meta, Namespace, NetworkPolicy, Node, Obstacle,
    Oversized, Pdb, Pod, PodName, Service, StorageClass, StrandedPod, Survey, Uid, UnfinishedRun,
    Volume, VolumeUsage, Workload,
};

/// All data that was read at one moment.
///
/// Lists are sorted by namespace and name, so that equal clusters give equal output.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// When reading started. Ages are relative to it.
    pub taken_at: Timestamp,
    /// StatefulSets.
    pub workloads: Vec<Workload>,
    /// The databases that are too large. Their StatefulSets are not in `workloads`.
    pub skipped: Vec<Oversized>,
    /// The Deployments with a PVC; `None` if Deployments were not read.
    pub deployments: Option<Vec<Deployment>>,
    /// The PVCs of other pods, of Jobs and of CronJobs; `None` unless they were searched for unused
    /// volumes.
    pub claims_in_use: Option<Known<BTreeSet<(Namespace, ClaimName)>>>,
    /// Pods. A file may also have pods that do not belong to a StatefulSet.
    pub pods: Vec<Pod>,
    /// PersistentVolumeClaims.
    pub claims: Vec<Claim>,
    /// PersistentVolumes.
    pub volumes: Vec<Volume>,
    /// StorageClasses.
    pub classes: Vec<StorageClass>,
    /// Nodes.
    pub nodes: Vec<Node>,
    /// VolumeAttachments.
    pub attachments: Vec<Attachment>,
    /// CSINodes.
    pub csi_nodes: Vec<CsiNode>,
    /// The last heartbeats of nodes that are down.
    pub heartbeats: Vec<Heartbeat>,
    /// The pods on nodes that are down.
    pub stranded_pods: Vec<StrandedPod>,
    /// PodDisruptionBudgets.
    pub pdbs: Vec<Pdb>,
    /// HorizontalPodAutoscalers.
    pub autoscalers: Vec<Autoscaler>,
    /// Services.
    pub services: Vec<Service>,
    /// The endpoints of Services.
    pub endpoints: Vec<Endpoint>,
    /// NetworkPolicies; read only if a member has a problem.
    pub network_policies: Vec<NetworkPolicy>,
    /// Events of PVCs, pods and StatefulSets with problems.
    pub events: Vec<Event>,
    /// The logs of members with a problem.
    pub logs: Vec<ContainerLog>,
    /// The previous images of members that fail.
    pub last_changes: Vec<LastChange>,
    /// The usage of volumes.
    pub usage: Vec<VolumeUsage>,
    /// The output of the engines' probes.
    pub probes: Vec<ProbeOutput>,
    /// The files of the members; read only for a plan.
    pub surveys: Vec<Survey>,
    /// How much the PVCs of members hold; read only for a comparison.
    pub measurements: Vec<super::Measurement>,
    /// Runs of this program that did not end; `None` if the journals were not read.
    pub runs: Option<Vec<UnfinishedRun>>,
    /// The namespaces whose runs are missing in `runs`.
    pub unread_journals: Vec<Namespace>,
    /// For each StatefulSet, the member of its database that was promoted last, according to the
    /// journals.
    pub last_promoted: BTreeMap<Uid, PodName>,
    /// Whether the API server has reported that the user may not patch PVs. False if it was not
    /// asked.
    pub are_volumes_read_only: bool,
    /// Why admission has denied the dry run of a fence on a PV. Only a failover sends it.
    pub fence_denial: Option<String>,
    /// Resources that could not be read completely, at most one entry for each.
    pub gaps: Vec<Gap>,
}

impl Snapshot {
    /// Like [`Workload::claims_of`], without the PVCs that another StatefulSet of the database
    /// mounts too, such as a WAL archive.
    pub fn own_claims<'s>(&self, set: &'s Workload, member: &PodName) -> Vec<(&'s str, String)> {
        let mut claims = set.claims_of(member);
        if !set.claim_templates.is_empty() {
            return claims;
        }

        for other in self.database_of(set) {
            if other.meta.name != set.meta.name {
                claims.retain(|(_, name)| !other.has_plain_claim(name));
            }
        }
        claims
    }

    /// The members out of range that still have a PVC.
    pub fn stopped_members(&self, set: &Workload) -> Vec<PodName> {
        let claims = self.claims.iter();
        let near = claims.filter(|claim| claim.meta.namespace == set.meta.namespace);
        let members = near.filter_map(|claim| Some(set.member_of_claim(&claim.meta.name)?.0));
        let stopped = members.filter(|member| !set.has_member(member.as_str()));
        stopped.sorted().dedup().collect()
    }

    /// The PVCs of a member that have a PV, each with that PV.
    pub fn volumes_of(
        &self,
        set: &Workload,
        member: &PodName,
    ) -> impl Iterator<Item = (&Claim, &Volume)> {
        self.own_claims(set, member)
            .into_iter()
            .filter_map(move |(_, name)| self.volume_of(set, &name))
    }

    /// A volume of a member that a node is known to be unable to mount.
    pub fn volume_out_of_reach(&self, member: &PodName, node: &str) -> Option<&Volume> {
        let set = self
            .workloads
            .iter()
            .find(|set| set.has_member(member.as_str()))?;
        let node = self.nodes.iter().find(|found| found.meta.name == node)?;
        self.volumes_of(set, member)
            .map(|(_, volume)| volume)
            .find(|volume| !volume.is_accessible_from(node))
    }

    /// What was seen of the files of a pod.
    pub fn survey_of(&self, pod: &Pod) -> Option<&Survey> {
        let mut surveys = self.surveys.iter();
        surveys.find(|survey| survey.pod_uid == pod.meta.uid)
    }

    /// How much the PVCs of a pod hold.
    pub fn measurement_of(&self, pod: &Pod) -> Option<&super::Measurement> {
        let mut measurements = self.measurements.iter();
        measurements.find(|one| one.pod_uid == pod.meta.uid)
    }

    /// A PVC in the namespace of a StatefulSet.
    pub fn claim_named(&self, set: &Workload, name: &str) -> Option<&Claim> {
        let mut claims = self.claims.iter();
        claims.find(|claim| claim.meta.namespace == set.meta.namespace && claim.meta.name == name)
    }

    /// A PVC in the namespace of a StatefulSet, with its PV.
    pub fn volume_of(&self, set: &Workload, claim: &str) -> Option<(&Claim, &Volume)> {
        let claim = self.claim_named(set, claim)?;
        Some((
            claim,
            self.volumes
                .iter()
                .find(|volume| volume.belongs_to(claim))?,
        ))
    }

    /// Whether an exchange has given the PV of a PVC to another one, and has ended before it could
    /// replace this one.
    pub fn is_given_away(&self, claim: &Claim) -> bool {
        let is_successor = |other: &Claim| {
            other.meta.namespace == claim.meta.namespace
                && other.meta.uid != claim.meta.uid
                && other.is_exchanged
                && other.volume == claim.volume
        };
        let has_volume = || self.volumes.iter().any(|volume| volume.belongs_to(claim));
        claim.phase == "Lost" && self.claims.iter().any(is_successor) && !has_volume()
    }

    /// Lets a pod use the PVC to which `recreate` has moved its volume. Until it is replaced, it
    /// still names the former one, which is being deleted.
    pub fn follow_renamed_claims(&mut self) {
        let is_former = |claim: &&Claim| claim.meta.deleting.is_some() && claim.volume.is_some();
        let mut renamed = Vec::new();
        for former in self.claims.iter().filter(is_former) {
            let is_successor = |claim: &&Claim| {
                claim.meta.namespace == former.meta.namespace
                    && claim.renamed_from.as_ref() == Some(&former.meta.name)
                    && claim.volume == former.volume
                    && claim.phase == "Bound"
            };
            if let Some(successor) = self.claims.iter().find(is_successor) {
                renamed.push((former.meta.clone(), successor.name()));
            }
        }

        for (former, successor) in renamed {
            self.claims.retain(|claim| claim.meta.uid != former.uid);
            let pods = self.pods.iter_mut();
            let pods = pods.filter(|pod| pod.meta.namespace == former.namespace);
            for (_, claim) in pods.flat_map(|pod| &mut pod.claims) {
                if claim.0 == former.name {
                    claim.clone_from(&successor);
                }
            }
        }
    }

    /// Records why a resource could not be read completely. The first reason counts.
    pub fn record_gap(&mut self, gap: Gap) {
        if self.has_read(gap.resource) {
            self.gaps.push(gap);
        }
    }

    /// Returns the gap of a resource that could not be read completely.
    pub fn gap(&self, resource: Resource) -> Option<&Gap> {
        self.gaps.iter().find(|gap| gap.resource == resource)
    }

    /// Whether a resource was read completely. Otherwise an object that is not in its list may
    /// exist.
    pub fn has_read(&self, resource: Resource) -> bool {
        self.gap(resource).is_none()
    }

    /// The StatefulSets of each database, in the order of their first ones.
    pub fn databases(&self) -> Vec<Vec<&Workload>> {
        let (mut databases, mut positions) = (
            Vec::<Vec<&Workload>>::new(),
            std::collections::HashMap::new(),
        );
        for set in &self.workloads {
            let position = *positions
                .entry((&set.meta.namespace, set.database_name()))
                .or_insert(databases.len());
            match databases.get_mut(position) {
                Some(sets) => sets.push(set),
                None => databases.push(vec![set]),
            }
        }
        databases
    }

    /// The StatefulSets of the database to which one belongs, including itself.
    pub fn database_of(&self, set: &Workload) -> Vec<&Workload> {
        self.workloads
            .iter()
            .filter(|other| set.is_in_database_of(other))
            .collect()
    }

    /// The pods that these StatefulSets control, in the order of StatefulSets and ordinals.
    pub fn pods_of(&self, sets: &[&Workload]) -> Vec<&Pod> {
        let of_set = |set: &&Workload| {
            let is_member = |pod: &&Pod| {
                pod.meta
                    .controller()
                    .is_some_and(|owner| owner.uid == set.meta.uid)
            };
            let mut pods: Vec<&Pod> = self.pods.iter().filter(is_member).collect();
            pods.sort_by_key(|pod| set.ordinal_of(&pod.meta.name));
            pods
        };
        sets.iter().flat_map(of_set).collect()
    }

    /// Keeps only the databases that have a selected StatefulSet, and returns the other
    /// StatefulSets.
    pub fn select(&mut self, is_selected: impl Fn(&Workload) -> bool) -> Vec<Workload> {
        let key = |set: &Workload| (set.meta.namespace.clone(), set.database_name().to_owned());
        let selected: std::collections::HashSet<_> = self
            .workloads
            .iter()
            .filter(|set| is_selected(set))
            .map(key)
            .collect();
        self.workloads
            .extract_if(.., |set| !selected.contains(&key(set)))
            .collect()
    }

    /// Finds a pod. It is known to be deleted only if all pods were read.
    pub fn pod(&self, uid: &Uid) -> Known<Option<&Pod>> {
        self.found(
            Resource::Pods,
            self.pods.iter().find(|pod| pod.meta.uid == *uid),
        )
    }

    /// Finds a PVC. It is known to be deleted only if all PVCs were read.
    pub fn claim(&self, uid: &Uid) -> Known<Option<&Claim>> {
        self.found(
            Resource::Claims,
            self.claims.iter().find(|claim| claim.meta.uid == *uid),
        )
    }

    /// Finds a PV. It is known to be deleted only if all PVs were read.
    pub fn volume(&self, uid: &Uid) -> Known<Option<&Volume>> {
        self.found(
            Resource::Volumes,
            self.volumes.iter().find(|volume| volume.meta.uid == *uid),
        )
    }

    /// The result of a search in the objects of a resource: "not found" is unknown if they were not
    /// all read.
    pub fn found<T>(&self, resource: Resource, found: Option<T>) -> Known<Option<T>> {
        match (found, self.gap(resource)) {
            (None, Some(gap)) => Known::unknown(gap.to_string()),
            (found, _) => Known::Value(found),
        }
    }

    /// Adds everything from another snapshot.
    pub fn merge(&mut self, other: Self) {
        let Self {
            taken_at: _,
            workloads,
            skipped,
            deployments,
            claims_in_use,
            pods,
            claims,
            volumes,
            classes,
            nodes,
            attachments,
            csi_nodes,
            heartbeats,
            stranded_pods,
            pdbs,
            autoscalers,
            services,
            endpoints,
            network_policies,
            events,
            logs,
            last_changes,
            usage,
            probes,
            surveys,
            measurements,
            runs,
            unread_journals,
            last_promoted,
            are_volumes_read_only,
            fence_denial,
            gaps,
        } = other;
        self.workloads.extend(workloads);
        self.skipped.extend(skipped);
        if let Some(deployments) = deployments {
            self.deployments.get_or_insert_default().extend(deployments);
        }
        self.claims_in_use = self.claims_in_use.take().or(claims_in_use);
        self.pods.extend(pods);
        self.claims.extend(claims);
        self.volumes.extend(volumes);
        self.classes.extend(classes);
        self.nodes.extend(nodes);
        self.attachments.extend(attachments);
        self.csi_nodes.extend(csi_nodes);
        self.heartbeats.extend(heartbeats);
        self.stranded_pods.extend(stranded_pods);
        self.pdbs.extend(pdbs);
        self.autoscalers.extend(autoscalers);
        self.services.extend(services);
        self.endpoints.extend(endpoints);
        self.network_policies.extend(network_policies);
        self.events.extend(events);
        self.logs.extend(logs);
        self.last_changes.extend(last_changes);
        self.usage.extend(usage);
        self.probes.extend(probes);
        self.surveys.extend(surveys);
        self.measurements.extend(measurements);
        self.runs = self.runs.take().or(runs);
        self.unread_journals.extend(unread_journals);
        self.last_promoted.extend(last_promoted);
        self.are_volumes_read_only |= are_volumes_read_only;
        self.fence_denial = self.fence_denial.take().or(fence_denial);
        for gap in gaps {
            self.record_gap(gap);
        }
    }

    /// Sorts all lists, so that equal clusters give equal output.
    pub fn sort(&mut self) {
        fn by_name<T>(list: &mut [T], meta: impl Fn(&T) -> &Meta) {
            list.sort_by(|a, b| {
                let (a, b) = (meta(a), meta(b));
                (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name))
            });
        }
        by_name(&mut self.workloads, |workload| &workload.meta);
        if let Some(deployments) = &mut self.deployments {
            by_name(deployments, |deployment| &deployment.meta);
        }
        by_name(&mut self.pods, |pod| &pod.meta);
        by_name(&mut self.claims, |claim| &claim.meta);
        by_name(&mut self.volumes, |volume| &volume.meta);
        by_name(&mut self.classes, |class| &class.meta);
        by_name(&mut self.nodes, |node| &node.meta);
        by_name(&mut self.attachments, |attachment| &attachment.meta);
        by_name(&mut self.csi_nodes, |node| &node.meta);
        self.heartbeats.sort_by(|a, b| a.node.cmp(&b.node));
        by_name(&mut self.stranded_pods, |pod| &pod.meta);
        by_name(&mut self.pdbs, |pdb| &pdb.meta);
        by_name(&mut self.autoscalers, |autoscaler| &autoscaler.meta);
        by_name(&mut self.services, |service| &service.meta);
        by_name(&mut self.network_policies, |policy| &policy.meta);
        self.endpoints.sort_by(|a, b| {
            (&a.namespace, &a.service, &a.hostname, &a.pod).cmp(&(
                &b.namespace,
                &b.service,
                &b.hostname,
                &b.pod,
            ))
        });
        self.events.sort_by(|a, b| {
            (&a.namespace, &a.kind, &a.name, a.last_seen, &a.message).cmp(&(
                &b.namespace,
                &b.kind,
                &b.name,
                b.last_seen,
                &b.message,
            ))
        });
        self.usage.sort_by(|a, b| {
            (&a.namespace, &a.claim, &a.pod).cmp(&(&b.namespace, &b.claim, &b.pod))
        });
        self.probes
            .sort_by(|a, b| (&a.namespace, &a.pod, &a.id).cmp(&(&b.namespace, &b.pod, &b.id)));
        self.gaps
            .sort_by(|a, b| (a.resource, &a.why).cmp(&(b.resource, &b.why)));
    }
}

/// The resources in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Resource {
    /// StatefulSets.
    StatefulSets,
    /// Deployments.
    Deployments,
    /// Pods.
    Pods,
    /// PersistentVolumeClaims.
    Claims,
    /// PersistentVolumes.
    Volumes,
    /// StorageClasses.
    Classes,
    /// Nodes.
    Nodes,
    /// PodDisruptionBudgets.
    Pdbs,
    /// HorizontalPodAutoscalers.
    Autoscalers,
    /// Services.
    Services,
    /// EndpointSlices.
    Endpoints,
    /// Events.
    Events,
    /// The logs of members with a problem.
    Logs,
    /// The volume statistics of the kubelets.
    Usage,
    /// The output of the engines' probes.
    Probes,
    /// VolumeAttachments.
    Attachments,
    /// CSINodes.
    CsiNodes,
    /// The Leases of nodes that are down.
    Heartbeats,
    /// The pods of nodes that are down, in every namespace.
    StrandedPods,
    /// The journals of this program.
    Runs,
    /// NetworkPolicies.
    NetworkPolicies,
    /// The time of a file. Without it, [`Snapshot::taken_at`] is the newest time in its objects.
    Time,
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StatefulSets => "StatefulSets",
            Self::Deployments => "Deployments",
            Self::Pods => "pods",
            Self::Claims => "PVCs",
            Self::Volumes => "PVs",
            Self::Classes => "storage classes",
            Self::Nodes => "nodes",
            Self::Pdbs => "PDBs",
            Self::Autoscalers => "autoscalers",
            Self::Services => "Services",
            Self::Endpoints => "EndpointSlices",
            Self::Events => "events",
            Self::Logs => "logs",
            Self::Usage => "volume statistics",
            Self::Probes => "roles",
            Self::Attachments => "VolumeAttachments",
            Self::CsiNodes => "CSINodes",
            Self::Heartbeats => "heartbeats of nodes",
            Self::StrandedPods => "pods of nodes that are down",
            Self::Runs => "journals",
            Self::NetworkPolicies => "NetworkPolicies",
            Self::Time => "ages",
        })
    }
}

/// A resource that could not be read, or only in part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Gap {
    pub resource: Resource,
    /// The reason, as a lower-case fragment: "forbidden: list nodes".
    pub why: String,
    /// Whether reading it was attempted. If not, it is unknown, but there is no error to report.
    #[serde(rename = "asked")]
    pub attempted: bool,
    /// Whether the user lacks the permission to read it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_forbidden: bool,
}

impl Gap {
    /// A resource that was deliberately not requested.
    pub fn skipped(resource: Resource, why: &str) -> Self {
        Self {
            attempted: false,
            ..Self::failed(resource, why)
        }
    }

    /// A resource that could not be read, for another reason than a missing permission.
    pub fn failed(resource: Resource, why: &str) -> Self {
        Self {
            resource,
            why: why.to_owned(),
            attempted: true,
            is_forbidden: false,
        }
    }

    /// Whether the user lacks a permission that no role in a namespace can grant.
    pub fn needs_cluster_role(&self) -> bool {
        let is_outside_namespace = matches!(
            self.resource,
            Resource::Volumes
                | Resource::Classes
                | Resource::Nodes
                | Resource::Usage
                | Resource::Attachments
                | Resource::CsiNodes
                | Resource::Heartbeats
                | Resource::StrandedPods
        );
        is_outside_namespace && self.is_forbidden
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} are unknown ({})", self.resource, self.why)
    }
}

/// A command that queries an engine in a container.
///
/// Credentials are expanded inside the container, so that no secret is ever on a local command
/// line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// Its name, by which the engine finds the output.
    pub id: &'static str,
    /// The container to run it in.
    pub container: ContainerName,
    /// The command and its arguments.
    pub argv: Vec<String>,
}

/// The name of the probe of a connection pooler, whose pod may be no member.
pub const POOLER_PROBE: &str = "pgbouncer";

/// The result of a probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ProbeOutput {
    /// The pod's namespace.
    pub namespace: Namespace,
    pub pod: PodName,
    /// The pod's uid: the output of an earlier pod of the same name does not count.
    pub pod_uid: Uid,
    /// The name of the probe.
    pub id: String,
    /// The result.
    pub answer: Answer,
    /// Why the server was not queried, if that is the reason of a failed answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
}

/// The result of a probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    /// The command has ended.
    #[serde(rename_all = "camelCase")]
    Ended {
        exit_code: i32,
        /// The standard output.
        stdout: String,
        /// The standard error.
        stderr: String,
    },
    /// There is no output, with the reason: "no response within 5s".
    Failed(String),
}

impl Answer {
    /// Returns the error message of a failed command: the first line that is not a JSON log record,
    /// which some print before it.
    pub fn error_message(stderr: &str) -> Option<&str> {
        let lines = || {
            stderr
                .lines()
                .map(str::trim)
                .filter(|line| !line.is_empty())
        };
        lines()
            .find(|line| !line.starts_with('{'))
            .or_else(|| lines().next())
    }
}
