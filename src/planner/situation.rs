//! One StatefulSet, with everything that plans and checks are based on.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::analyze::facts::kept::KeptVolumes;
use crate::analyze::facts::places::Surveyed;
use crate::analyze::facts::route::{Routes, future_pod};
use crate::analyze::facts::scheduling::conflicts;
use crate::analyze::facts::{Facts, Head, NodeIndex, PodState, Row};
use crate::analyze::{Analysis, Criteria, is_kubelet_silent};
use crate::engine_api::{Engine, ProbeAnswers, Recovery, RemovalRequest};
use crate::engines;
use crate::model::{
    Accepted, Change, Claim, ClaimName, Code, Command, ContainerName, ContainerSpec, DataPlace,
    Finding, Known, Namespace, Node, NodeName, Objection, Pdb, Pod, PodName, ProbeOutput,
    RETAINED_LABEL, Resource, Role, Snapshot, Topology, Uid, Volume, VolumeName, Workload,
    original_claim, retained_for,
};
use crate::phrase::{CommandLine, Text, kubectl};
use crate::plan::{
    BoundVolume, FORMAT, Goal, ObjectRef, Origin, Plan, RunId, Stage, Step, Summary, WorkloadRef,
    WritableReplica,
};

/// Additional time for the kubelet to stop a pod after its grace period, in seconds.
const STOP_MARGIN_SECONDS: u64 = 60;

/// One StatefulSet, with everything that plans and checks are based on.
pub struct Situation<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) workload: &'a Workload,
    /// All StatefulSets of its database, with their heads.
    pub(super) sets: Vec<(&'a Workload, Head)>,
    /// The facts of the StatefulSet, with the rows of the whole database.
    pub(super) database: Facts,
    pub(super) nodes: NodeIndex<'a>,
    pub(super) routes: Routes<'a>,
    pub(crate) topology: Topology,
    pub(super) engine: &'static Engine,
    /// The container given with `--container`.
    pub(crate) container: Option<&'a str>,
    pub(super) max_lag_bytes: u64,
}

impl<'a> Situation<'a> {
    /// Analyzes one StatefulSet of a snapshot; `None` if it is not in the snapshot.
    pub fn new(
        snapshot: &'a Snapshot,
        uid: &Uid,
        container: Option<&'a str>,
        criteria: &Criteria,
    ) -> Option<Self> {
        let workload = snapshot
            .workloads
            .iter()
            .find(|workload| workload.meta.uid == *uid)?;
        let sets = snapshot.database_of(workload);
        let analysed = Analysis::new(snapshot, criteria).database(&sets);
        let heads = sets
            .iter()
            .copied()
            .zip(analysed.sets.iter().map(|set| set.head.clone()))
            .collect();
        let (mut database, topology) = analysed.seen_from(uid)?;
        let (engine, recognised) = engines::recognise(workload, criteria.engine.as_deref());

        // `status` shows a system without the engine's client as generic. That is a guess, and must
        // not lift the engine's checks.
        if database.head.engine.engine != recognised.engine {
            database.head.engine = recognised;
        }

        let max_lag_bytes = criteria.max_lag_bytes;
        let nodes = NodeIndex::new(snapshot);
        let routes = Routes::default();
        let mut situation = Self {
            snapshot,
            workload,
            sets: heads,
            database,
            nodes,
            routes,
            topology,
            engine,
            container,
            max_lag_bytes,
        };
        let members = situation
            .rows()
            .filter(|row| row.wanted)
            .map(|row| row.pod.clone());
        situation.routes = Routes::of(snapshot, &sets, members, situation.is_sharded());
        Some(situation)
    }

    /// The criteria with which another StatefulSet of the database is judged alike.
    pub(crate) fn criteria(&self) -> Criteria {
        Criteria {
            max_lag_bytes: self.max_lag_bytes,
            engine: Some(self.engine.name.to_owned()),
        }
    }

    /// Makes a plan without notes. The caller adds the phases.
    pub(super) fn plan(
        &self,
        id: RunId,
        now: Timestamp,
        goal: Goal,
        accepted: Vec<Accepted>,
    ) -> Plan {
        let set = self.workload;
        let is_mounted = |claim: &&Claim| {
            let uses = |pod: &Pod| {
                self.owns_pod(pod) && pod.claims.iter().any(|(_, name)| name.0 == claim.meta.name)
            };
            claim.meta.namespace == set.meta.namespace && self.snapshot.pods.iter().any(uses)
        };

        Plan {
            format: FORMAT,
            converted_from: None,
            origin: Origin::Own,
            id,
            made_at: now,
            goal,
            workload: WorkloadRef::of(set),
            others: self
                .statefulsets()
                .filter(|other| other.meta.uid != set.meta.uid)
                .map(WorkloadRef::of)
                .collect(),
            engine: self.database.head.engine.engine.clone(),
            container: self.container.map(str::to_owned),
            probe_timeout: None,
            max_lag_bytes: self.max_lag_bytes,
            accepted,
            unverified: false,
            volume: None,
            summary: Summary::default(),
            notes: Vec::new(),
            confirmations: Vec::new(),
            max_downtime: None,
            failed_at: None,
            caveats: Vec::new(),
            cleanup_notes: Vec::new(),
            way_back_notes: Vec::new(),
            interim_notes: Vec::new(),
            unreachable: Vec::new(),
            writable_replicas: self.writable_replicas(),
            left_down: Vec::new(),
            may_create_pod: None,
            stopped: None,
            part_of: None,
            claims: self
                .snapshot
                .claims
                .iter()
                .filter(is_mounted)
                .map(|claim| ObjectRef::of(&claim.meta))
                .collect(),
            places: self.places(),
            phases: Vec::new(),
        }
    }

    /// The replicas that would accept a write.
    pub(super) fn writable_replicas(&self) -> Vec<WritableReplica> {
        let mut found = Vec::new();
        for member in &self.topology.members {
            if self
                .topology
                .finding_about(&member.pod, Code::ReplicaWritable)
                .is_some()
                && let Some(pod) = self.pod(&member.pod)
            {
                let selecting = self.snapshot.services.iter().filter(|one| one.selects(pod));
                found.push(WritableReplica {
                    pod: member.pod.clone(),
                    services: selecting.map(|one| one.meta.name.clone()).collect(),
                });
            }
        }
        found
    }

    /// The PVs of a member. Its pod may have PVCs besides those of the templates.
    pub(super) fn mounted_volumes(&self, member: &PodName) -> Vec<&'a Volume> {
        let set = self.set_of(member.as_str());
        let mut names: BTreeSet<String> = BTreeSet::new();
        names.extend(
            self.snapshot
                .own_claims(set, member)
                .into_iter()
                .map(|(_, name)| name),
        );
        let of_pod = self.pod(member).into_iter().flat_map(|pod| &pod.claims);
        names.extend(of_pod.map(|(_, name)| name.0.clone()));
        let volume = |name: &String| Some(self.snapshot.volume_of(set, name)?.1);
        names.iter().filter_map(volume).collect()
    }

    /// The PDBs that cover a member.
    pub(super) fn pdbs_of(&self, member: &PodName) -> Vec<&'a Pdb> {
        let names = self.row_of(member).map_or(&[][..], |row| &row.pdbs);
        let pdbs = self.snapshot.pdbs.iter();
        pdbs.filter(|pdb| pdb.meta.namespace == *self.namespace() && names.contains(&pdb.meta.name))
            .collect()
    }

    /// The places beside the PVCs in which the surveyed members have data, or may have it.
    fn places(&self) -> Vec<DataPlace> {
        let mut places = Vec::new();
        for row in &self.database.rows {
            let Some(pod) = self.pod(&row.pod) else {
                continue;
            };
            let Some(survey) = self.snapshot.survey_of(pod) else {
                continue;
            };
            let set = self.set_of(row.pod.as_str());
            let nodes = self.snapshot.nodes.iter();
            let selected = nodes.filter(|node| set.template.scheduling.selects(node));
            let node = pod.node.as_ref().and_then(|name| self.node(name));
            let volumes = self.snapshot.volumes_of(set, &row.pod);
            let volumes: Vec<&Volume> = volumes.map(|(_, volume)| volume).collect();
            let member = Surveyed {
                snapshot: self.snapshot,
                set,
                pod,
                survey,
                engine: self.engine,
                topology: &self.topology,
                server: self.container(pod),
                is_node_down: node.map_or_else(
                    || pod.is_marked_by_node_controller(),
                    |node| !node.is_ready(),
                ),
                is_pinned: selected.count() == 1 || self.pinned_node_of(&row.pod).is_some(),
                unpinned: self.nodes.left_behind(&set.template.scheduling, &volumes),
            };
            places.extend(member.places());
        }
        places
    }

    /// `spec.replicas` of the StatefulSet.
    pub fn replicas(&self) -> u32 {
        self.workload.replicas
    }

    /// All StatefulSets of the database.
    pub fn statefulsets(&self) -> impl Iterator<Item = &'a Workload> {
        self.sets.iter().map(|(set, _)| *set)
    }

    /// The StatefulSet of a member.
    pub fn set_of(&self, member: &str) -> &'a Workload {
        self.statefulsets()
            .find(|set| set.ordinal_of(member).is_some())
            .unwrap_or(self.workload)
    }

    /// Whether the members of a StatefulSet may have data, unlike arbiters and sentinels.
    pub fn stores_data(&self, set: &Workload) -> bool {
        let members = set.ordinals().map(|ordinal| set.pod_name(ordinal));
        let mut known = members.filter_map(|pod| self.topology.member(&pod));
        let only_votes = known.any(|member| member.stores_data == Known::Value(false));
        !only_votes && engines::only_sentinel(&set.template.containers).is_none()
    }

    /// Whether a PVC is older than the PVCs of all members that take part in the cluster.
    pub(super) fn predates_members(&self, name: &ClaimName) -> bool {
        let namespace = &self.workload.meta.namespace;
        let claim = |name: &ClaimName| {
            self.snapshot
                .claims
                .iter()
                .find(|claim| claim.meta.namespace == *namespace && claim.meta.name == name.0)
        };
        let members = self
            .rows()
            .filter(|row| row.role.value().is_some_and(|role| *role != Role::Detached));
        claim(name).is_some_and(|own| {
            own.predates(
                members
                    .flat_map(|row| &row.claims)
                    .filter_map(|mounted| claim(&mounted.name)),
            )
        })
    }

    /// Whether the database has one member, and knows of no other.
    pub fn is_alone(&self) -> bool {
        self.database.rows.len() == 1
            && self
                .topology
                .members_without_pod
                .value()
                .is_none_or(Vec::is_empty)
    }

    /// What a member is once it works again. Only an engine with replicas has anything to sync.
    pub fn when_back(&self) -> &'static str {
        if self.engine.is_generic() || self.is_alone() {
            "ready"
        } else {
            "ready and in sync"
        }
    }

    /// The members in range whose role is unknown.
    pub fn unresponsive(&self) -> Vec<PodName> {
        let rows = self.rows();
        rows.filter(|row| row.wanted && row.role.value().is_none())
            .map(|row| row.pod.clone())
            .collect()
    }

    /// Whether a member is the only leader of its peers, and that is the role which `promote`
    /// gives.
    pub fn is_leader(&self, member: &PodName) -> bool {
        self.engine.can_switch_over()
            && self
                .topology
                .leaders()
                .map(|leader| (&leader.pod, leader.is_leader))
                .eq([(member, true)])
    }

    /// Whether a member is the primary.
    pub fn is_primary(&self, pod: &PodName) -> bool {
        self.topology.primaries().any(|member| member.pod == *pod)
    }

    /// The primary of a replica's shard, if there are several primaries.
    pub(super) fn shard_primary_of(&self, to: &PodName) -> Option<PodName> {
        self.with_answers(|answers| (self.engine.promoter.as_ref()?.shard_primary_of)(answers, to))
    }

    /// Whether there are several primaries, each for a shard, at least one of them with a replica.
    pub fn is_sharded(&self) -> bool {
        self.shard_replicas().next().is_some()
    }

    /// The StatefulSet without the primary, if there is one such, and all its members replicate.
    pub fn set_of_replicas(&self) -> Option<&'a Workload> {
        let has_only_replicas = |set: &&Workload| {
            set.ordinals().all(|ordinal| {
                let row = self.row_of(&set.pod_name(ordinal));
                row.is_some_and(|row| row.role == Known::Value(Role::Replica))
            })
        };
        let sets: Vec<&Workload> = self.statefulsets().filter(has_only_replicas).collect();
        match sets[..] {
            [only] => Some(only),
            _ => None,
        }
    }

    /// Each replica of a shard, with its primary.
    pub fn shard_replicas(&self) -> impl Iterator<Item = (&PodName, PodName)> {
        let replicas: Vec<(&PodName, PodName)> = self.with_answers(|answers| {
            let with_primary = |pod| {
                let promoter = self.engine.promoter.as_ref()?;
                Some((pod, (promoter.shard_primary_of)(answers, pod)?))
            };
            self.rows()
                .map(|row| &row.pod)
                .filter_map(with_primary)
                .collect()
        });
        replicas.into_iter()
    }

    /// Whether `pod` is the only primary, or the primary of a shard.
    pub fn is_sole_primary(&self, pod: &PodName) -> bool {
        self.is_primary(pod) && (self.is_sharded() || self.topology.primaries().count() == 1)
    }

    /// The evidence of a failover manager that this program cannot ask.
    pub(super) fn other_manager(&self) -> Option<Objection> {
        self.with_answers(self.engine.promoter.as_ref()?.manager.check_no_other)
    }

    /// The steps that make a failover manager forget former pods that it still lists.
    pub(super) fn manager_cleanup(&self) -> Vec<Step> {
        let Some(promoter) = &self.engine.promoter else {
            return Vec::new();
        };
        self.with_answers(promoter.manager.forget_former_pods)
    }

    /// The name with the namespace: `statefulset/db in shop`.
    pub fn display(&self) -> String {
        format!(
            "{} in {}",
            self.workload.display(),
            self.workload.meta.namespace
        )
    }

    /// The engine's notes on stopping this member in its present role.
    pub fn stop_notes(&self, member: &PodName) -> Vec<Text> {
        self.with_answers(|answers| (self.engine.restart.member_notes)(answers, member))
    }

    /// The namespace of the database.
    pub fn namespace(&self) -> &'a Namespace {
        &self.workload.meta.namespace
    }

    /// Whether all members are ready.
    pub fn is_ready(&self) -> bool {
        self.database.head.is_ready() && self.snapshot.has_read(Resource::Pods)
    }

    /// See [`Workload::command`].
    pub(super) fn command(&self, subcommand: &str, flags: &str) -> CommandLine {
        self.workload.command(subcommand, flags)
    }

    /// The command that deletes the old volumes of the StatefulSet.
    pub(super) fn cleanup_command(&self) -> CommandLine {
        kubectl(
            "stateful cleanup {} -n {}",
            &[&self.workload.name(), self.namespace()],
        )
    }

    /// The command that deletes the old volumes of a member, also if they have unique data.
    pub(super) fn lossy_cleanup_command(&self, member: &PodName) -> CommandLine {
        let set = self.set_of(member.as_str());
        let name = if set.is_standalone() {
            set.name().to_string()
        } else {
            member.to_string()
        };
        kubectl(
            "stateful cleanup {} --allow data-loss -n {}",
            &[&name, self.namespace()],
        )
    }

    /// The rows of the members that remain if the StatefulSet keeps its first `replicas` ordinals,
    /// including those of other StatefulSets.
    pub(super) fn remaining(&self, replicas: u32) -> impl Iterator<Item = &Row> {
        let end = self.workload.first_ordinal.saturating_add(replicas);
        self.rows().filter(move |row| {
            if self.is_own(row) {
                row.ordinal < end
            } else {
                row.wanted
            }
        })
    }

    /// The rows of all other ordinals in range, in the order of their removal: the highest first.
    pub(super) fn removed(&self, replicas: u32) -> impl Iterator<Item = &Row> {
        let end = self.workload.first_ordinal.saturating_add(replicas);
        self.rows()
            .rev()
            .filter(move |row| self.is_own(row) && row.wanted && row.ordinal >= end)
    }

    fn is_own(&self, row: &Row) -> bool {
        self.workload.ordinal_of(row.pod.as_str()).is_some()
    }

    /// Why the pod of a member is not ready: the first finding about it, or else its state.
    pub fn problem_of(&self, member: &PodName) -> Option<String> {
        let is_problem =
            |finding: &&Finding| finding.subject.is_pod(member) && !finding.code.is_precaution();
        let finding = self.database.findings.iter().find(is_problem);
        let state = || match &self.row_of(member)?.state {
            PodState::NotReady(why) | PodState::Pending(why) | PodState::Failed(why) => {
                Some(format!("pod/{member} is not ready: {why}"))
            }
            PodState::Ready | PodState::Terminating | PodState::Missing | PodState::Unknown(_) => {
                None
            }
        };
        finding.map(Finding::message).or_else(state)
    }

    /// The node that a volume is pinned to, if only one can use it.
    pub(super) fn pinned_node(&self, volume: &Volume) -> Option<String> {
        self.nodes.reach(volume).node().map(str::to_owned)
    }

    /// Whether the volumes of a member are known to be on no node.
    pub(super) fn is_on_network(&self, member: &PodName) -> bool {
        let set = self.set_of(member.as_str());
        let mut volumes = self.snapshot.volumes_of(set, member).peekable();
        volumes.peek().is_some() && volumes.all(|(_, volume)| self.nodes.is_on_network(volume))
    }

    /// The node that a volume of a member is pinned to.
    pub(super) fn pinned_node_of(&self, member: &PodName) -> Option<NodeName> {
        let mut volumes = self
            .snapshot
            .volumes_of(self.set_of(member.as_str()), member);
        volumes
            .find_map(|(_, volume)| self.pinned_node(volume))
            .map(NodeName)
    }

    /// How the cluster starts again without its majority.
    pub(super) fn recovery(&self) -> Option<&'static dyn Recovery> {
        self.with_answers(|answers| (self.engine.recovery)(self.workload, answers))
    }

    /// The container of the server of a member, which may have no pod.
    pub(super) fn container_of(&self, member: &PodName) -> ContainerName {
        let pod = pod_or_template(self, member);
        self.container(&pod)
            .or_else(|| self.server_container())
            .unwrap_or_default()
    }

    /// The container of a member's server in its pod template.
    pub(super) fn server_template(&self, member: &PodName) -> Option<&'a ContainerSpec> {
        let name = self.container_of(member);
        let containers = &self.set_of(member.as_str()).template.containers;
        containers.iter().find(|container| container.name == name)
    }

    /// The node of a member.
    pub fn node_of(&self, member: &PodName) -> Option<&'a NodeName> {
        self.pod(member)?.node.as_ref()
    }

    /// Whether a node can run the next pod of a member, with these volumes.
    pub(super) fn can_run(&self, member: &PodName, volumes: &[&Volume], node: &Node) -> bool {
        let set = self.set_of(member.as_str());
        conflicts(self.snapshot, set, volumes, node, &[member]).is_empty()
    }

    /// The row of a member in `status`.
    pub(super) fn row_of(&self, member: &PodName) -> Option<&Row> {
        self.rows().find(|row| row.pod == *member)
    }

    /// One for each member of the database.
    pub(super) fn rows(&self) -> std::slice::Iter<'_, Row> {
        self.database.rows.iter()
    }

    /// Finds a pod of the database.
    pub(super) fn pod(&self, name: &PodName) -> Option<&'a Pod> {
        self.snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.name == name.0 && self.owns_pod(pod))
    }

    /// Finds the pod of a planned member: the planned pod, or one that replaced it, if that has the
    /// volumes of the plan. Another pod with the same name may have other data.
    pub(super) fn member(&self, plan: &Plan, planned: &ObjectRef) -> Known<Option<&'a Pod>> {
        let found = self.pod(&PodName(planned.name.clone())).filter(|pod| {
            pod.meta.uid == planned.uid
                || self.has_planned_claims(plan, pod)
                || continues_on_copy(plan, &planned.name)
        });
        let gap = [Resource::Pods, Resource::Claims]
            .into_iter()
            .find_map(|resource| self.snapshot.gap(resource));
        match (found, gap) {
            (None, Some(gap)) => Known::unknown(gap.to_string()),
            (found, _) => Known::Value(found),
        }
    }

    /// Whether a pod has PVCs, and all of them existed when the plan was made, or have the volume
    /// that it gives them.
    pub(super) fn has_planned_claims(&self, plan: &Plan, pod: &Pod) -> bool {
        let is_planned = |name: &ClaimName| {
            let claim = self.snapshot.claims.iter().find(|claim| {
                claim.meta.namespace == self.workload.meta.namespace && claim.meta.name == name.0
            });
            claim.is_some_and(|claim| {
                let has_existed = plan
                    .claims
                    .iter()
                    .any(|planned| planned.uid == claim.meta.uid);
                has_existed
                    || claim
                        .volume
                        .as_ref()
                        .is_some_and(|volume| binds(plan, name, volume))
            })
        };
        !pod.claims.is_empty() && pod.claims.iter().all(|(_, name)| is_planned(name))
    }

    /// Whether a member cannot start, because it may be a former primary.
    pub(super) fn is_fenced(&self, member: &PodName) -> bool {
        self.has_fenced_pod(member) || self.has_fenced_volumes(member)
    }

    /// Whether the pod of a member has the finalizer of a fence.
    pub(super) fn has_fenced_pod(&self, member: &PodName) -> bool {
        self.pod(member).is_some_and(Pod::is_fenced)
    }

    /// Since when no member uses a volume. A PV that went straight to its keeper has not changed
    /// its phase.
    pub(super) fn unused_since(&self, volume: &Volume) -> Option<Timestamp> {
        let keeper = self.snapshot.claims.iter().find(|claim| {
            claim.meta.namespace == *self.namespace() && Some(claim.name()) == volume.keeper
        });
        volume
            .phase_since
            .max(keeper.and_then(|claim| claim.meta.created))
    }

    /// Whether a finalizer keeps a member down: its fence, or the hold of an abandoned run.
    pub(super) fn is_kept_down_by_pod(&self, member: &PodName) -> bool {
        self.has_fenced_pod(member) || self.pod(member).is_some_and(Pod::blocks_successor)
    }

    /// Whether its volumes were taken from a member.
    pub(super) fn has_fenced_volumes(&self, member: &PodName) -> bool {
        let mut volumes = self
            .snapshot
            .volumes_of(self.set_of(member.as_str()), member);
        volumes.any(|(_, volume)| volume.is_fenced())
            || self.fenced_claim_without_volume(member).is_some()
    }

    /// A fenced PVC of a member whose PV was not read, or was deleted.
    pub(super) fn fenced_claim_without_volume(&self, member: &PodName) -> Option<&'a Claim> {
        let set = self.set_of(member.as_str());
        let names = set.claims_of(member);
        self.snapshot.claims.iter().find(|claim| {
            claim.is_fenced
                && claim.meta.namespace == set.meta.namespace
                && names.iter().any(|(_, name)| *name == claim.meta.name)
                && self.snapshot.volume_of(set, &claim.meta.name).is_none()
        })
    }

    /// The PVCs of a member that have a PV.
    pub(super) fn bound_volumes(&self, member: &PodName) -> Vec<BoundVolume> {
        let volumes = self
            .snapshot
            .volumes_of(self.set_of(member.as_str()), member);
        volumes
            .map(|(claim, volume)| BoundVolume {
                claim: ObjectRef::of(&claim.meta),
                volume: ObjectRef::of(&volume.meta),
            })
            .collect()
    }

    /// A node by its name; `None` if it was deleted.
    pub(super) fn node(&self, name: &NodeName) -> Option<&'a Node> {
        self.nodes.get(name.as_str())
    }

    /// Whether pods may still run on a node that cannot stop them. One that is deleted or out of
    /// service was declared to be off.
    pub(super) fn is_silent(&self, node: &NodeName) -> bool {
        if let Some(node) = self.node(node) {
            return !node.is_ready() && !node.is_out_of_service();
        }
        self.snapshot.pods.iter().any(|pod| {
            pod.node.as_ref() == Some(node)
                && self.owns_pod(pod)
                && is_kubelet_silent(self.snapshot, pod)
        })
    }

    /// A node that is down or deleted, and to which a volume is still attached. Kubernetes detaches
    /// it after six minutes.
    /// <https://kubernetes.io/docs/concepts/cluster-administration/node-shutdown/#storage-force-detach-on-timeout>
    pub(super) fn stranded_on(&self, volume: &Volume) -> Option<&NodeName> {
        let attachments = self
            .snapshot
            .attachments
            .iter()
            .filter(|attachment| attachment.volume == Some(volume.name()));
        attachments
            .map(|attachment| &attachment.node)
            .find(|node| !self.node(node).is_some_and(Node::is_ready))
    }

    /// The command that removes a pod without its kubelet.
    pub(super) fn force_deletion(&self, pod: &PodName) -> Command {
        Command::change(self.namespace(), Change::ForceDeletePod(pod.clone()))
    }

    pub(super) fn kept_volumes(&self) -> KeptVolumes<'_, 'a> {
        KeptVolumes {
            snapshot: self.snapshot,
            nodes: &self.nodes,
        }
    }

    /// The volumes that migrations of a member have retained.
    pub fn retained_volumes(&self, member: &PodName) -> Vec<&'a Volume> {
        let namespace = &self.workload.meta.namespace;
        let label = retained_for(namespace, member);
        // A PVC without a StatefulSet inherits the volumes of the member that once had it.
        let is_inherited = |volume: &Volume| {
            let mut claims = volume.claim.iter();
            self.workload.is_standalone()
                && claims.any(|claim| {
                    self.workload
                        .has_plain_claim(original_claim(claim.name.as_str()))
                })
        };
        let labelled = self.snapshot.volumes.iter().filter(|volume| {
            let found = volume.meta.labels.get(RETAINED_LABEL);
            found.is_some_and(|found| *found == label || is_inherited(volume))
        });
        // The label may be a hash.
        labelled
            .filter(|volume| {
                volume
                    .claim
                    .as_ref()
                    .is_some_and(|claim| claim.namespace == *namespace)
            })
            .collect()
    }

    /// Whether a pod belongs to the database.
    fn owns_pod(&self, pod: &Pod) -> bool {
        pod.meta
            .controller()
            .is_some_and(|owner| self.statefulsets().any(|set| owner.uid == set.meta.uid))
    }

    /// Passes the probe output of the database's pods to a function of the engine.
    pub(super) fn with_answers<T>(&self, read: impl FnOnce(&ProbeAnswers<'_>) -> T) -> T {
        self.with_answers_except(&[], read)
    }

    /// Whether a member has not followed an earlier promotion: it is detached, or a replica on an
    /// older timeline.
    pub(super) fn is_left_behind(&self, pod: &PodName) -> bool {
        let newest = self
            .topology
            .members
            .iter()
            .filter_map(|member| member.timeline)
            .max();
        self.topology.member(pod).is_some_and(|member| {
            member.role == Known::Value(Role::Detached)
                || (member.role == Known::Value(Role::Replica) && member.timeline < newest)
        })
    }

    /// Like [`Self::with_answers`], without those of the `optional` members that do not respond or
    /// were left behind.
    pub(super) fn with_answers_except<T>(
        &self,
        optional: &[PodName],
        read: impl FnOnce(&ProbeAnswers<'_>) -> T,
    ) -> T {
        let takes_part = |pod: &PodName| self.topology.has_role(pod) && !self.is_left_behind(pod);
        let mut pods = self
            .snapshot
            .pods_of(&self.statefulsets().collect::<Vec<_>>());
        pods.retain(|pod| !optional.contains(&pod.name()) || takes_part(&pod.name()));
        let answers = |output: &&ProbeOutput| pods.iter().any(|pod| pod.meta.uid == output.pod_uid);
        let outputs: Vec<&ProbeOutput> = self.snapshot.probes.iter().filter(answers).collect();
        read(&ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &self.topology,
        })
    }

    /// Describes the downtime of a member for the engine.
    pub(super) fn maintenance_request(&self, member: &PodName) -> RemovalRequest<'a> {
        let others = self.rows().filter(|row| row.wanted && row.pod != *member);
        let remaining = others
            .filter_map(|row| self.pod(&row.pod))
            .map(|pod| (pod, self.container(pod)))
            .collect();
        let container = self.pod(member).and_then(|pod| self.container(pod));
        RemovalRequest {
            removed_later: Vec::new(),
            workload: self.workload,
            name: member.clone(),
            container,
            remaining,
            throttle: None,
        }
    }

    /// The timeout for one of its pods to stop, in seconds.
    pub(super) fn pod_stop_seconds(&self) -> u64 {
        u64::from(self.workload.grace_seconds()) + STOP_MARGIN_SECONDS
    }

    /// The same database, analysed from one of its StatefulSets.
    pub(super) fn of_set(&self, set: &Workload) -> Option<Self> {
        let criteria = Criteria {
            max_lag_bytes: self.max_lag_bytes,
            engine: Some(self.engine.name.to_owned()),
        };
        Self::new(self.snapshot, &set.meta.uid, self.container, &criteria)
    }

    /// The container of the server in the pod template.
    pub fn server_container(&self) -> Option<ContainerName> {
        let of_pod = self
            .snapshot
            .pods_of(&[self.workload])
            .first()
            .and_then(|pod| self.container(pod));
        let first = || {
            self.workload
                .template
                .containers
                .first()
                .map(|container| container.name.clone())
        };
        self.container
            .map(ContainerName::from)
            .or(of_pod)
            .or_else(first)
    }

    /// The container in which to run commands.
    pub(super) fn container(&self, pod: &Pod) -> Option<ContainerName> {
        engines::container(
            self.engine,
            self.set_of(&pod.meta.name),
            pod,
            self.container,
        )
    }
}

/// Whether a plan binds a PVC to an existing PV: in an exchange, or in the undo of a migration.
fn binds(plan: &Plan, claim: &ClaimName, volume: &VolumeName) -> bool {
    let mut rebound = plan.rebindings().flat_map(|(_, step)| &step.claims);
    let swap_back = plan.stage(Stage::SwapBack);
    let mut returned = swap_back.iter().flat_map(|(_, step)| &step.claims);
    rebound.any(|new| new.name == claim.0 && new.to.name == volume.0)
        || returned.any(|old| old.claim.name == claim.0 && old.volume.name == volume.0)
}

/// Whether a plan copies the volumes of a member, and then runs a command in its new pod.
fn continues_on_copy(plan: &Plan, member: &str) -> bool {
    let Some((swap, relocation)) = plan.stage(Stage::Swap) else {
        return false;
    };
    let runs_in_member =
        |step: &Step| !step.effect.operations().is_empty() && step.effect.members() == [member];
    !relocation.empty
        && relocation.member.as_str() == member
        && plan.steps().skip(swap).any(runs_in_member)
}

/// The pod of a member. If it is gone, Services are matched by the name and labels that it had.
pub(super) fn pod_or_template(situation: &Situation<'_>, member: &PodName) -> Pod {
    situation
        .pod(member)
        .cloned()
        .unwrap_or_else(|| future_pod(situation.set_of(member.as_str()), member))
}
