//! One StatefulSet with its ordinals and their objects: the input of all findings.

use std::collections::BTreeMap;

use super::findings::Kind;
use super::index::Index;
use super::report::PodState;
use super::state;
use crate::model::{
    Claim, ClaimName, ClaimTemplate, Node, Pdb, Pod, PodName, Resource, RunState, Service, Volume, VolumeUsage,
    Workload,
};

/// Maximum number of listed ordinals without a pod: `replicas` can be any number.
const MAX_LISTED_ORDINALS: u32 = 10_000;

/// The StatefulSets of one database; there is at least one.
pub(super) struct DatabaseContext<'a> {
    pub(super) sets: Vec<SetContext<'a>>,
}

impl<'a> DatabaseContext<'a> {
    pub(super) fn new(index: &'a Index<'a>, sets: &[&'a Workload]) -> Self {
        Self { sets: sets.iter().map(|set| SetContext::new(index, set)).collect() }
    }

    pub(super) fn first(&self) -> &SetContext<'a> {
        &self.sets[0]
    }

    pub(super) fn ordinals(&self) -> impl Iterator<Item = &OrdinalContext<'a>> {
        self.sets.iter().flat_map(|set| &set.ordinals)
    }

    pub(super) fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.sets.iter().flat_map(SetContext::pods)
    }

    pub(super) fn ordinal_of(&self, pod: &PodName) -> Option<&OrdinalContext<'a>> {
        self.sets.iter().find_map(|set| set.ordinal_of(pod))
    }

    /// The ordinal whose pod, PVC or PV is the subject of a finding.
    pub(super) fn ordinal_about(&self, subject: &str) -> Option<(&SetContext<'a>, &OrdinalContext<'a>)> {
        let name = |kind: Kind| subject.strip_prefix(&kind.subject(""));
        let (pod, claim, volume) = (name(Kind::Pod), name(Kind::Claim), name(Kind::Volume));
        let is_subject = |pvc: &ClaimContext<'_>| {
            claim == Some(pvc.name.as_str())
                || pvc.claim.and_then(|claim| claim.volume.as_ref()).is_some_and(|name| volume == Some(name.as_str()))
        };
        self.sets.iter().find_map(|set| {
            let ordinal = match (pod, claim.or(volume)) {
                (Some(pod), _) => set.ordinal_of(&pod.into()),
                (None, Some(_)) => set.ordinals.iter().find(|ordinal| ordinal.claims.iter().any(is_subject)),
                (None, None) => None,
            };
            Some((set, ordinal?))
        })
    }

    /// The sum of `spec.replicas`.
    pub(super) fn replicas(&self) -> usize {
        self.sets.iter().map(|set| set.workload.replicas as usize).sum()
    }
}

pub(super) struct SetContext<'a> {
    pub(super) index: &'a Index<'a>,
    pub(super) workload: &'a Workload,
    /// One per ordinal that is in range or has a pod, sorted.
    pub(super) ordinals: Vec<OrdinalContext<'a>>,
    /// The governing Service, if it exists.
    pub(super) service: Option<&'a Service>,
}

pub(super) struct OrdinalContext<'a> {
    pub(super) ordinal: u32,
    pub(super) wanted: bool,
    pub(super) name: PodName,
    /// Its pod, if the StatefulSet controls it.
    pub(super) pod: Option<&'a Pod>,
    /// A pod with the ordinal's name that the StatefulSet does not control.
    pub(super) foreign: Option<&'a Pod>,
    pub(super) state: PodState,
    pub(super) node: Option<&'a Node>,
    pub(super) claims: Vec<ClaimContext<'a>>,
}

impl<'a> OrdinalContext<'a> {
    /// The PVC whose age stands for that of the member's data.
    pub(super) fn first_claim(&self) -> Option<&'a Claim> {
        self.claims.first()?.claim
    }

    pub(super) fn is_ready(&self) -> bool {
        self.state == PodState::Ready
    }

    /// Whether the pod is not ready although its node is, and all its containers run.
    pub(super) fn fails_readiness_probe(&self) -> bool {
        let runs = |pod: &Pod| pod.container_states.iter().all(|container| container.init || pod.runs(&container.name));
        matches!(self.state, PodState::NotReady(_))
            && self.node.is_none_or(Node::is_ready)
            && self.pod.is_some_and(runs)
    }

    /// Whether `host` refers to its pod, which may not exist.
    pub(super) fn is_host(&self, host: &str) -> bool {
        self.pod.map_or_else(|| host.split('.').next() == Some(self.name.as_str()), |pod| pod.is_host(host))
    }

    pub(super) fn is_running(&self) -> bool {
        self.pod.is_some_and(|pod| pod.phase == "Running")
    }
}

/// A PVC of an ordinal, with its volume.
pub(super) struct ClaimContext<'a> {
    /// Its volumeClaimTemplate; `None` for a PVC that the pod template references itself.
    pub(super) template: Option<&'a ClaimTemplate>,
    pub(super) name: ClaimName,
    pub(super) claim: Option<&'a Claim>,
    pub(super) volume: Option<&'a Volume>,
    pub(super) usage: Option<&'a VolumeUsage>,
}

impl<'a> SetContext<'a> {
    pub(super) fn new(index: &'a Index<'a>, workload: &'a Workload) -> Self {
        let members =
            index.members(workload).into_iter().filter_map(|pod| Some((workload.ordinal_of(&pod.meta.name)?, pod)));
        let mut pods: BTreeMap<u32, Option<&Pod>> = members.map(|(ordinal, pod)| (ordinal, Some(pod))).collect();
        for ordinal in workload.ordinals().take(MAX_LISTED_ORDINALS as usize) {
            pods.entry(ordinal).or_insert(None);
        }
        let mut context = Self { index, workload, ordinals: Vec::new(), service: None };
        context.service = index.service(context.namespace(), &workload.service);
        context.ordinals = pods.into_iter().map(|(ordinal, pod)| context.ordinal(ordinal, pod)).collect();
        context
    }

    pub(super) fn namespace(&self) -> &'a str {
        self.workload.meta.namespace.as_str()
    }

    /// The ordinals in range.
    pub(super) fn desired_ordinals(&self) -> impl Iterator<Item = &OrdinalContext<'a>> {
        self.ordinals.iter().filter(|ordinal| ordinal.wanted)
    }

    /// The pods, sorted by ordinal.
    pub(super) fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.ordinals.iter().filter_map(|ordinal| ordinal.pod)
    }

    /// Whether a run of this program is known to be unfinished.
    pub(super) fn has_run(&self) -> bool {
        self.index.runs().is_some_and(|runs| runs.iter().any(|run| run.workload == self.workload.meta.uid))
    }

    /// Whether a process is changing it now.
    pub(super) fn has_active_run(&self) -> bool {
        self.index
            .runs()
            .into_iter()
            .flatten()
            .any(|run| run.workload == self.workload.meta.uid && run.state == RunState::Running)
    }

    pub(super) fn ordinal_of(&self, pod: &PodName) -> Option<&OrdinalContext<'a>> {
        let ordinal = self.workload.ordinal_of(pod.as_str())?;
        let found = self.ordinals.binary_search_by_key(&ordinal, |entry| entry.ordinal).ok()?;
        self.ordinals.get(found)
    }

    /// A kubectl command for this namespace.
    pub(super) fn command(&self, template: &str, names: &[&dyn std::fmt::Display]) -> String {
        crate::phrase::kubectl(&format!("{template} -n {{}}"), &[names, &[&self.namespace()]].concat())
    }

    /// The labels that PDBs and Services select by: of the pod, else of the template.
    pub(super) fn labels_of(&self, ordinal: &OrdinalContext<'a>) -> &'a BTreeMap<String, String> {
        ordinal.pod.map_or(&self.workload.template.labels, |pod| &pod.meta.labels)
    }

    /// The PDBs that cover any pod, without duplicates.
    pub(super) fn pdbs(&self) -> Vec<&'a Pdb> {
        let mut pdbs: Vec<&Pdb> = self.ordinals.iter().flat_map(|ordinal| self.pdbs_covering(ordinal)).collect();
        if self.ordinals.is_empty() {
            pdbs = self.index.pdbs(self.namespace(), &self.workload.template.labels);
        }
        pdbs.sort_by_key(|pdb| &pdb.meta.name);
        pdbs.dedup_by_key(|pdb| &pdb.meta.name);
        pdbs
    }

    /// The PDBs that cover one pod.
    pub(super) fn pdbs_covering(&self, ordinal: &OrdinalContext<'a>) -> Vec<&'a Pdb> {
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
        let foreign = if pod.is_none() { self.index.pod(self.namespace(), name.as_str()) } else { None };
        let claims = self.claims(ordinal, &name, pod);
        let wanted = self.workload.ordinals().contains(&ordinal);
        OrdinalContext { ordinal, wanted, name, pod, foreign, state, node, claims }
    }

    /// The PVCs of an ordinal: one per volumeClaimTemplate, then those that the pod template references itself.
    fn claims(&self, ordinal: u32, pod_name: &PodName, pod: Option<&'a Pod>) -> Vec<ClaimContext<'a>> {
        let templates = &self.workload.claim_templates;
        let from_templates = templates.iter().map(|template| {
            let name = ClaimName(format!("{}-{}-{ordinal}", template.name, self.workload.meta.name));
            (Some(template), name)
        });
        let mut names: Vec<_> = from_templates.collect();
        for (_, claim) in pod.iter().flat_map(|pod| &pod.claims) {
            if !names.iter().any(|(_, name)| name == claim) {
                names.push((None, claim.clone()));
            }
        }
        let pvc = |(template, name): (_, ClaimName)| {
            let claim = self.index.claim(self.namespace(), name.as_str());
            let volume = claim.and_then(|claim| self.index.volume(claim.volume.as_ref()?.as_str()));
            let usage = self.index.usage(self.namespace(), name.as_str(), pod_name.as_str());
            ClaimContext { template, name, claim, volume, usage }
        };
        names.into_iter().map(pvc).collect()
    }
}
