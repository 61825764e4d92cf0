//! Copies of a snapshot with one database each, and without most objects of others, so that each is
//! cheap to analyse again.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use super::index::ByLabel;
use crate::model::{
    Claim, Endpoint, Event, Labels, Meta, POOLER_PROBE, Pdb, Pod, ProbeOutput, Service, Snapshot,
    Uid, Volume, VolumeUsage, Workload,
};

/// The copy for the database of one StatefulSet.
pub fn around(snapshot: &Snapshot, set: &Uid) -> Snapshot {
    let Some(set) = snapshot.workloads.iter().find(|one| one.meta.uid == *set) else {
        return Snapshot::default();
    };
    let sets = snapshot.database_of(set);
    Surroundings::new(snapshot, &sets).of(&sets)
}

/// A namespace, and the name of an object in it.
type Name<'a> = (&'a str, &'a str);

/// The names that objects are looked up by.
#[derive(Default)]
struct Wanted<'a> {
    names: BTreeSet<Name<'a>>,
    /// The lengths of these names, by their namespaces.
    lengths: BTreeMap<&'a str, BTreeSet<usize>>,
}

impl<'a> Wanted<'a> {
    fn new(names: impl Iterator<Item = Name<'a>>) -> Self {
        let mut wanted = Self::default();
        for (namespace, name) in names {
            wanted.names.insert((namespace, name));
            let lengths = wanted.lengths.entry(namespace).or_default();
            lengths.insert(name.len());
        }
        wanted
    }

    /// Those that are whole words of a name: `db` in `data-db-0`, but not in `db2-0`.
    fn within(&self, (namespace, name): Name<'a>) -> Vec<Name<'a>> {
        let Some(lengths) = self.lengths.get(namespace) else {
            return Vec::new();
        };
        let after_dashes = name.match_indices('-').map(|(at, _)| at + 1);
        let mut found = Vec::new();
        for start in std::iter::once(0).chain(after_dashes) {
            for length in lengths {
                if let Some((word, rest)) = name[start..].split_at_checked(*length)
                    && (rest.is_empty() || rest.starts_with('-'))
                    && self.names.contains(&(namespace, word))
                {
                    found.push((namespace, word));
                }
            }
        }
        found
    }
}

/// One list of a snapshot, with the positions of the objects that have each wanted name.
struct ByName<'a, T> {
    list: &'a [T],
    positions: BTreeMap<Name<'a>, Vec<usize>>,
}

impl<'a, T: Clone> ByName<'a, T> {
    fn new(list: &'a [T], wanted: &Wanted<'a>, name: impl Fn(&'a T) -> Option<Name<'a>>) -> Self {
        let mut positions: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (position, object) in list.iter().enumerate() {
            for found in name(object).map_or_default(|name| wanted.within(name)) {
                positions.entry(found).or_default().push(position);
            }
        }
        Self { list, positions }
    }

    /// The objects with one of these names and those at `more` positions, in the order of the list.
    fn copy(&self, names: &[Name<'a>], more: &[usize]) -> Vec<T> {
        let found = names.iter().filter_map(|name| self.positions.get(name));
        let positions = found.flatten().chain(more).sorted().dedup();
        positions.map(|at| self.list[*at].clone()).collect()
    }
}

/// The Services or PDBs of a snapshot.
struct Selecting<'a, T> {
    by_name: ByName<'a, T>,
    by_label: ByLabel<'a, usize>,
    selects: fn(&T, &Labels) -> bool,
    /// The positions of those that select the template of no StatefulSet, by their namespaces.
    unowned: BTreeMap<&'a str, Vec<usize>>,
}

impl<'a, T: Clone> Selecting<'a, T> {
    fn new(
        (snapshot, wanted): (&'a Snapshot, &Wanted<'a>),
        list: &'a [T],
        parts: fn(&'a T) -> (&'a Meta, &'a Labels),
        selects: fn(&T, &Labels) -> bool,
    ) -> Self {
        let is_near = |meta: &Meta| wanted.lengths.contains_key(meta.namespace.as_str());
        let near = list.iter().map(parts).enumerate();
        let near: Vec<_> = near.filter(|(_, (meta, _))| is_near(meta)).collect();
        let mut found = Self {
            by_name: ByName::new(list, wanted, |one| Some(name(parts(one).0))),
            by_label: ByLabel::new(
                near.iter()
                    .map(|&(at, (meta, labels))| (meta.namespace.as_str(), labels, at)),
            ),
            selects,
            unowned: BTreeMap::new(),
        };
        let sets = snapshot.workloads.iter().filter(|set| is_near(&set.meta));
        let owned: BTreeSet<usize> = sets
            .flat_map(|set| found.selecting(&set.meta, &set.template.labels))
            .collect();
        for (at, (meta, _)) in near.into_iter().filter(|(at, _)| !owned.contains(at)) {
            let unowned = found.unowned.entry(meta.namespace.as_str());
            unowned.or_default().push(at);
        }
        found
    }

    fn selecting(&self, meta: &Meta, labels: &Labels) -> Vec<usize> {
        let selects = |at: usize| (self.selects)(&self.by_name.list[at], labels);
        self.by_label.find(meta.namespace.as_str(), labels, selects)
    }

    /// Leaves out those that belong to another StatefulSet, and not to these.
    fn copy(&self, names: &[Name<'a>], sets: &[&'a Workload], pods: &[Pod]) -> Vec<T> {
        let templates = sets.iter().map(|set| (&set.meta, &set.template.labels));
        let labels = templates.chain(pods.iter().map(|pod| (&pod.meta, &pod.meta.labels)));
        let mut positions: Vec<usize> = labels
            .flat_map(|(meta, labels)| self.selecting(meta, labels))
            .collect();
        let unowned = self.unowned.get(sets[0].meta.namespace.as_str());
        positions.extend(unowned.into_iter().flatten());
        self.by_name.copy(names, &positions)
    }
}

fn name(meta: &Meta) -> Name<'_> {
    (meta.namespace.as_str(), meta.name.as_str())
}

/// The objects of some StatefulSets, found in one pass over each list.
pub struct Surroundings<'a> {
    snapshot: &'a Snapshot,
    poolers: Vec<Name<'a>>,
    unbound_volumes: Vec<usize>,
    pods: ByName<'a, Pod>,
    claims: ByName<'a, Claim>,
    volumes: ByName<'a, Volume>,
    endpoints: ByName<'a, Endpoint>,
    events: ByName<'a, Event>,
    usage: ByName<'a, VolumeUsage>,
    probes: ByName<'a, ProbeOutput>,
    services: Selecting<'a, Service>,
    pdbs: Selecting<'a, Pdb>,
}

impl<'a> Surroundings<'a> {
    pub fn new(snapshot: &'a Snapshot, sets: &[&'a Workload]) -> Self {
        let answers = snapshot.probes.iter().filter(|one| one.id == POOLER_PROBE);
        let poolers: Vec<Name<'a>> = answers
            .map(|one| (one.namespace.as_str(), one.pod.as_str()))
            .collect();
        let of_sets = || sets.iter().map(|set| name(&set.meta));
        let wanted = &Wanted::new(of_sets().chain(poolers.iter().copied()));
        let pods = ByName::new(&snapshot.pods, wanted, |pod| Some(name(&pod.meta)));

        let found = pods.positions.values().flatten();
        let used = found.flat_map(|at| claims_of(&snapshot.pods[*at]));
        let plain = sets.iter().flat_map(|set| plain_claims(set));
        let claims = &Wanted::new(of_sets().chain(used).chain(plain));
        let volumes = snapshot.volumes.iter();
        Self {
            snapshot,
            unbound_volumes: volumes.positions(Volume::was_unbound).collect(),
            claims: ByName::new(&snapshot.claims, claims, |one| Some(name(&one.meta))),
            volumes: ByName::new(&snapshot.volumes, claims, |one| {
                let claim = one.claim.as_ref()?;
                Some((claim.namespace.as_str(), claim.name.as_str()))
            }),
            endpoints: ByName::new(&snapshot.endpoints, wanted, |one| {
                Some((one.namespace.as_str(), one.pod.as_ref()?.as_str()))
            }),
            events: ByName::new(&snapshot.events, wanted, |one| {
                Some((one.namespace.as_str(), one.name.as_str()))
            }),
            usage: ByName::new(&snapshot.usage, wanted, |one| {
                Some((one.namespace.as_str(), one.pod.as_str()))
            }),
            probes: ByName::new(&snapshot.probes, wanted, |one| {
                Some((one.namespace.as_str(), one.pod.as_str()))
            }),
            services: Selecting::new(
                (snapshot, wanted),
                &snapshot.services,
                |service| (&service.meta, &service.selector),
                Service::selects_labels,
            ),
            pdbs: Selecting::new(
                (snapshot, wanted),
                &snapshot.pdbs,
                |pdb| (&pdb.meta, &pdb.selector.labels),
                |pdb, labels| pdb.selector.matches(labels),
            ),
            poolers,
            pods,
        }
    }

    /// The copy for the StatefulSets of one database, which must be among the given ones.
    pub fn of(&self, sets: &[&'a Workload]) -> Snapshot {
        let snapshot = self.snapshot;
        let namespace = &sets[0].meta.namespace;
        let own: Vec<Name<'a>> = sets.iter().map(|set| name(&set.meta)).collect();
        let poolers = self
            .poolers
            .iter()
            .filter(|one| one.0 == namespace.as_str());
        let related: Vec<Name<'a>> = own.iter().chain(poolers).copied().collect();
        let pods = self.pods.copy(&related, &[]);

        let positions = related
            .iter()
            .filter_map(|one| self.pods.positions.get(one));
        let mut claims = own.clone();
        claims.extend(
            positions
                .flatten()
                .flat_map(|at| claims_of(&snapshot.pods[*at])),
        );
        claims.extend(sets.iter().flat_map(|set| plain_claims(set)));
        let mut services = own.clone();
        services.extend(
            sets.iter()
                .map(|set| (namespace.as_str(), set.service.as_str())),
        );
        let autoscalers = snapshot.autoscalers.iter();
        let policies = snapshot.network_policies.iter();
        Snapshot {
            taken_at: snapshot.taken_at,
            workloads: sets.iter().copied().cloned().collect(),
            claims: self.claims.copy(&claims, &[]),
            volumes: self.volumes.copy(&claims, &self.unbound_volumes),
            classes: snapshot.classes.clone(),
            nodes: snapshot.nodes.clone(),
            attachments: snapshot.attachments.clone(),
            pdbs: self.pdbs.copy(&own, sets, &pods),
            autoscalers: autoscalers
                .filter(|one| one.meta.namespace == *namespace)
                .cloned()
                .collect(),
            services: self.services.copy(&services, sets, &pods),
            endpoints: self.endpoints.copy(&own, &[]),
            network_policies: policies
                .filter(|one| one.meta.namespace == *namespace)
                .cloned()
                .collect(),
            events: self.events.copy(&own, &[]),
            logs: snapshot.logs.clone(),
            usage: self.usage.copy(&own, &[]),
            probes: self.probes.copy(&related, &[]),
            runs: snapshot.runs.clone(),
            unread_journals: snapshot.unread_journals.clone(),
            last_promoted: snapshot.last_promoted.clone(),
            are_volumes_read_only: snapshot.are_volumes_read_only,
            fence_denial: snapshot.fence_denial.clone(),
            gaps: snapshot.gaps.clone(),
            pods,
            ..Snapshot::default()
        }
    }
}

fn claims_of(pod: &Pod) -> impl Iterator<Item = Name<'_>> {
    let claims = pod.claims.iter();
    claims.map(|(_, claim)| (pod.meta.namespace.as_str(), claim.as_str()))
}

fn plain_claims(set: &Workload) -> impl Iterator<Item = Name<'_>> {
    let claims = set.plain_claims.iter();
    claims.map(|(_, claim)| (set.meta.namespace.as_str(), claim.as_str()))
}
