//! One StatefulSet with its ordinals and their objects: the input of all findings.

use std::collections::BTreeMap;

use super::index::Index;
use super::poolers::{Pooler, poolers};
use super::reach::Reach;
use super::route::Routes;
use super::{PodState, state};
use crate::model::{
    Change, Claim, ClaimName, ClaimTemplate, Command, Node, Pdb, Pod, PodName, Request, Resource,
    RunState, Service, Subject, Verb, Volume, VolumeUsage, Workload,
};

/// Maximum number of listed ordinals without a pod: `replicas` can be any number.
const MAX_LISTED_ORDINALS: u32 = 10_000;

/// The StatefulSets of one database; there is at least one.
pub(crate) struct DatabaseContext<'a> {
    pub(crate) sets: Vec<SetContext<'a>>,
    pub(crate) poolers: Vec<Pooler<'a>>,
}

impl<'a> DatabaseContext<'a> {
    pub(crate) fn new(index: &'a Index<'a>, sets: &[&'a Workload]) -> Self {
        Self {
            sets: sets.iter().map(|set| SetContext::new(index, set)).collect(),
            poolers: poolers(index.snapshot(), sets),
        }
    }

    pub(crate) fn first(&self) -> &SetContext<'a> {
        &self.sets[0]
    }

    pub(crate) fn ordinals(&self) -> impl Iterator<Item = &OrdinalContext<'a>> {
        self.sets.iter().flat_map(|set| &set.ordinals)
    }

    pub(crate) fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.sets.iter().flat_map(SetContext::pods)
    }

    pub(crate) fn ordinal_of(&self, pod: &PodName) -> Option<&OrdinalContext<'a>> {
        self.sets.iter().find_map(|set| set.ordinal_of(pod))
    }

    /// The ordinal whose pod, PVC or PV is the subject of a finding.
    pub(crate) fn ordinal_about(
        &self,
        subject: &Subject,
    ) -> Option<(&SetContext<'a>, &OrdinalContext<'a>)> {
        self.sets.iter().find_map(|set| {
            let ordinal = match subject {
                Subject::Pod(pod) => set.ordinal_of(pod),
                Subject::Claim(_) | Subject::Volume(_) => set
                    .ordinals
                    .iter()
                    .find(|ordinal| ordinal.claims.iter().any(|pvc| pvc.is(subject))),
                Subject::Database(_)
                | Subject::Set(_)
                | Subject::Node(_)
                | Subject::Service(_)
                | Subject::Pdb(_)
                | Subject::Autoscaler(_)
                | Subject::Deployment(_)
                | Subject::Unread(_) => None,
            };
            Some((set, ordinal?))
        })
    }

    /// How clients would find each member, in a database without shards.
    pub(crate) fn routes(&self) -> Routes<'a> {
        let sets: Vec<_> = self.sets.iter().map(|set| set.workload).collect();
        let members = self
            .ordinals()
            .filter(|one| one.wanted)
            .map(|one| one.name.clone());
        Routes::of(self.first().index.snapshot(), &sets, members, false)
    }

    /// The sum of `spec.replicas`.
    pub(crate) fn replicas(&self) -> usize {
        self.sets
            .iter()
            .map(|set| set.workload.replicas as usize)
            .sum()
    }
}

pub(crate) struct SetContext<'a> {
    pub(crate) index: &'a Index<'a>,
    pub(crate) workload: &'a Workload,
    /// One per ordinal that is in range or has a pod, sorted.
    pub(crate) ordinals: Vec<OrdinalContext<'a>>,
    /// The governing Service, if it exists.
    pub(crate) service: Option<&'a Service>,
    /// How many of the ordinals in range are ready. This and the next two are found once, because
    /// each ordinal is judged by them.
    pub(crate) ready: usize,
    first_unready: Option<usize>,
    first_missing: Option<usize>,
    lacks_pods: bool,
}

pub(crate) struct OrdinalContext<'a> {
    pub(crate) ordinal: u32,
    pub(crate) wanted: bool,
    pub(crate) name: PodName,
    /// Its pod, if the StatefulSet controls it.
    pub(crate) pod: Option<&'a Pod>,
    /// A pod with the ordinal's name that the StatefulSet does not control.
    pub(crate) foreign: Option<&'a Pod>,
    pub(crate) state: PodState,
    pub(crate) node: Option<&'a Node>,
    pub(crate) claims: Vec<ClaimContext<'a>>,
}

impl<'a> OrdinalContext<'a> {
    /// The PVC whose age stands for that of the member's data.
    pub(crate) fn first_claim(&self) -> Option<&'a Claim> {
        self.claims.first()?.claim
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.state == PodState::Ready
    }

    /// Whether the pod is not ready although its node is, and all its containers run.
    pub(crate) fn fails_readiness_probe(&self) -> bool {
        let runs = |pod: &Pod| {
            pod.container_states
                .iter()
                .all(|container| container.init || pod.runs(&container.name))
        };
        matches!(self.state, PodState::NotReady(_))
            && self.node.is_none_or(Node::is_ready)
            && self.pod.is_some_and(runs)
    }

    /// Whether `host` refers to its pod, which may not exist.
    pub(crate) fn is_host(&self, host: &str) -> bool {
        self.pod.map_or_else(
            || host.split('.').next() == Some(self.name.as_str()),
            |pod| pod.is_host(host),
        )
    }

    pub(crate) fn is_running(&self) -> bool {
        self.pod.is_some_and(|pod| pod.phase == "Running")
    }

    /// Whether its pod is pending, and the kubelet reports no problem; only events do.
    pub(crate) fn is_being_created(&self) -> bool {
        matches!(self.state, PodState::Pending(_))
            && self
                .pod
                .is_some_and(|pod| state::pending_reason(pod).is_none())
    }

    /// Whether it cannot start, because it may be a former primary.
    pub(crate) fn is_fenced(&self) -> bool {
        self.pod.is_some_and(Pod::is_fenced) || self.has_fenced_volumes()
    }

    /// Whether its volumes were taken from it, which only a user who may patch PVs can revert.
    pub(crate) fn has_fenced_volumes(&self) -> bool {
        self.claims.iter().any(ClaimContext::is_fenced)
    }

    /// Whether one of its PVs is a hostPath that any node would mount, as another, empty directory.
    pub(crate) fn has_unpinned_directory(&self) -> bool {
        self.claims.iter().any(|pvc| pvc.reach == Reach::Unpinned)
    }

    /// The name of the node that one of its volumes is pinned to.
    pub(crate) fn pinned_to(&self) -> Option<&'a str> {
        self.claims.iter().find_map(|pvc| pvc.reach.node())
    }
}

/// A PVC of an ordinal, with its volume.
pub(crate) struct ClaimContext<'a> {
    /// Its volumeClaimTemplate; `None` for a PVC that the pod template references itself.
    pub(crate) template: Option<&'a ClaimTemplate>,
    pub(crate) name: ClaimName,
    pub(crate) claim: Option<&'a Claim>,
    /// The PV that [belongs](Volume::belongs_to) to it.
    pub(crate) volume: Option<&'a Volume>,
    /// The PV that it names, which may belong to another PVC. No command may change that PV.
    pub(crate) named_volume: Option<&'a Volume>,
    pub(crate) reach: Reach<'a>,
    pub(crate) usage: Option<&'a VolumeUsage>,
}

impl ClaimContext<'_> {
    pub(crate) fn is_fenced(&self) -> bool {
        match self.volume {
            Some(volume) => volume.is_fenced(),
            None => self.claim.is_some_and(|claim| claim.is_fenced),
        }
    }
}

impl ClaimContext<'_> {
    /// Whether it is a directory on the node's disk.
    pub(crate) fn is_node_disk(&self) -> bool {
        let sizes = self
            .claim
            .and_then(|claim| claim.capacity_bytes)
            .zip(self.usage);
        sizes.is_some_and(|(size, usage)| usage.is_node_disk(size))
    }

    /// Whether it, or the PV that it names, is the subject of a finding.
    pub(crate) fn is(&self, subject: &Subject) -> bool {
        let volume = self.claim.and_then(|claim| claim.volume.as_ref());
        matches!(subject, Subject::Claim(name) if *name == self.name)
            || matches!(subject, Subject::Volume(name) if Some(name) == volume)
    }
}

impl<'a> SetContext<'a> {
    pub(crate) fn new(index: &'a Index<'a>, workload: &'a Workload) -> Self {
        let members = index
            .members(workload)
            .into_iter()
            .filter_map(|pod| Some((workload.ordinal_of(&pod.meta.name)?, pod)));
        let mut pods: BTreeMap<u32, Option<&Pod>> =
            members.map(|(ordinal, pod)| (ordinal, Some(pod))).collect();
        for ordinal in workload.ordinals().take(MAX_LISTED_ORDINALS as usize) {
            pods.entry(ordinal).or_insert(None);
        }
        let mut context = Self {
            index,
            workload,
            ordinals: Vec::new(),
            service: None,
            first_unready: None,
            first_missing: None,
            ready: 0,
            lacks_pods: false,
        };
        context.service = index.service(context.namespace(), &workload.service);
        context.ordinals = pods
            .into_iter()
            .map(|(ordinal, pod)| context.ordinal(ordinal, pod))
            .collect();
        for (position, ordinal) in context.ordinals.iter().enumerate() {
            context.lacks_pods |= matches!(ordinal.state, PodState::Unknown(_));
            if ordinal.wanted && ordinal.state == PodState::Missing {
                context.first_missing.get_or_insert(position);
            }
            match (ordinal.wanted, ordinal.is_ready()) {
                (true, true) => context.ready += 1,
                (true, false) => context.first_unready = context.first_unready.or(Some(position)),
                (false, _) => {}
            }
        }
        context
    }

    /// The lowest ordinal in range that has no pod.
    pub(crate) fn first_missing(&self) -> Option<&OrdinalContext<'a>> {
        self.ordinals.get(self.first_missing?)
    }

    /// The lowest ordinal in range that is not ready.
    pub(crate) fn first_unready(&self) -> Option<&OrdinalContext<'a>> {
        self.ordinals.get(self.first_unready?)
    }

    pub(crate) fn namespace(&self) -> &'a str {
        self.workload.meta.namespace.as_str()
    }

    /// The ordinals in range.
    pub(crate) fn desired_ordinals(&self) -> impl Iterator<Item = &OrdinalContext<'a>> {
        self.ordinals.iter().filter(|ordinal| ordinal.wanted)
    }

    /// Whether a pod may exist that was not read.
    pub(crate) fn lacks_pods(&self) -> bool {
        self.lacks_pods
    }

    /// The pods, sorted by ordinal.
    pub(crate) fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.ordinals.iter().filter_map(|ordinal| ordinal.pod)
    }

    /// Whether a run of this program is known to be unfinished.
    pub(crate) fn has_run(&self) -> bool {
        self.index.runs().is_some_and(|runs| {
            runs.iter()
                .any(|run| run.workload == self.workload.meta.uid)
        })
    }

    /// Whether a process is changing it now. One that has paused writes may have died with its
    /// lock, so nothing is excused for it.
    pub(crate) fn has_active_run(&self) -> bool {
        self.index.runs().into_iter().flatten().any(|run| {
            run.workload == self.workload.meta.uid
                && run.state == RunState::Running
                && run.write_pause.is_none()
        })
    }

    pub(crate) fn ordinal_of(&self, pod: &PodName) -> Option<&OrdinalContext<'a>> {
        let ordinal = self.workload.ordinal_of(pod.as_str())?;
        let found = self
            .ordinals
            .binary_search_by_key(&ordinal, |entry| entry.ordinal)
            .ok()?;
        self.ordinals.get(found)
    }

    /// The node of an ordinal: that of its pod, or else the one that its volume is pinned to.
    pub(crate) fn node_of(&self, ordinal: &OrdinalContext<'a>) -> Option<&'a Node> {
        ordinal
            .node
            .or_else(|| self.index.node(ordinal.pinned_to()?))
    }

    /// A [`Command::read`] in this namespace.
    pub(crate) fn read(
        &self,
        verb: Verb,
        template: &str,
        names: &[&dyn std::fmt::Display],
    ) -> Command {
        Command::read(
            verb,
            &format!("{template} -n {{}}"),
            &[names, &[&self.namespace()]].concat(),
        )
    }

    pub(crate) fn plugin(&self, request: Request) -> Command {
        Command::plugin(&self.workload.meta.namespace, request)
    }

    pub(crate) fn change(&self, change: Change) -> Command {
        Command::change(&self.workload.meta.namespace, change)
    }

    /// The labels that PDBs and Services select by: of the pod, else of the template.
    pub(crate) fn labels_of(&self, ordinal: &OrdinalContext<'a>) -> &'a BTreeMap<String, String> {
        ordinal
            .pod
            .map_or(&self.workload.template.labels, |pod| &pod.meta.labels)
    }

    /// The PDBs that cover any pod, without duplicates.
    pub(crate) fn pdbs(&self) -> Vec<&'a Pdb> {
        let mut pdbs: Vec<&Pdb> = self
            .ordinals
            .iter()
            .flat_map(|ordinal| self.pdbs_covering(ordinal))
            .collect();
        if self.ordinals.is_empty() {
            pdbs = self
                .index
                .pdbs(self.namespace(), &self.workload.template.labels);
        }
        pdbs.sort_by_key(|pdb| &pdb.meta.name);
        pdbs.dedup_by_key(|pdb| &pdb.meta.name);
        pdbs
    }

    /// The PDBs that cover one pod.
    pub(crate) fn pdbs_covering(&self, ordinal: &OrdinalContext<'a>) -> Vec<&'a Pdb> {
        let mut pdbs = self.index.pdbs(self.namespace(), self.labels_of(ordinal));
        pdbs.sort_by_key(|pdb| &pdb.meta.name);
        pdbs
    }

    fn ordinal(&self, ordinal: u32, pod: Option<&'a Pod>) -> OrdinalContext<'a> {
        let name = self.workload.pod_name(ordinal);
        let node = pod.and_then(|pod| self.index.node(pod.node.as_ref()?.as_str()));
        let state = match (pod, self.index.gap(Resource::Pods)) {
            (Some(pod), _) => state::of(pod, node),
            (None, Some(gap)) => PodState::Unknown(gap.why.clone()),
            (None, None) => PodState::Missing,
        };
        let foreign = if pod.is_none() {
            self.index.pod(self.namespace(), name.as_str())
        } else {
            None
        };
        let claims = self.claims(ordinal, &name, pod);
        let wanted = self.workload.ordinals().contains(&ordinal);
        OrdinalContext {
            ordinal,
            wanted,
            name,
            pod,
            foreign,
            state,
            node,
            claims,
        }
    }

    /// The PVCs of an ordinal: one per volumeClaimTemplate, then those that the pod template
    /// references itself.
    fn claims(
        &self,
        ordinal: u32,
        pod_name: &PodName,
        pod: Option<&'a Pod>,
    ) -> Vec<ClaimContext<'a>> {
        let templates = &self.workload.claim_templates;
        let from_templates = templates.iter().map(|template| {
            let name = ClaimName(format!(
                "{}-{}-{ordinal}",
                template.name, self.workload.meta.name
            ));
            (Some(template), name)
        });
        let mut names: Vec<_> = from_templates.collect();
        for (_, claim) in pod.iter().flat_map(|pod| &pod.claims) {
            if !names.iter().any(|(_, name)| name == claim) {
                names.push((None, claim.clone()));
            }
        }
        // A member without a pod still has its plain PVCs, which may be fenced.
        if pod.is_none() && templates.is_empty() {
            for (_, claim) in self.workload.claims_of(pod_name) {
                if self.index.claim(self.namespace(), &claim).is_some() {
                    names.push((None, ClaimName(claim)));
                }
            }
        }
        names
            .into_iter()
            .map(|(template, name)| self.claim(template, name, pod_name))
            .collect()
    }

    /// Looks up a PVC of the ordinal whose pod has this name.
    pub(crate) fn claim(
        &self,
        template: Option<&'a ClaimTemplate>,
        name: ClaimName,
        pod: &PodName,
    ) -> ClaimContext<'a> {
        let claim = self.index.claim(self.namespace(), name.as_str());
        let named_volume =
            claim.and_then(|claim| self.index.volume(claim.volume.as_ref()?.as_str()));
        let volume =
            named_volume.filter(|volume| claim.is_some_and(|claim| volume.belongs_to(claim)));
        let reach = volume.map_or(Reach::Unknown, |volume| self.index.nodes.reach(volume));
        let usage = self
            .index
            .usage(self.namespace(), name.as_str(), pod.as_str());
        ClaimContext {
            template,
            name,
            claim,
            volume,
            named_volume,
            reach,
            usage,
        }
    }
}
