//! Lookups in a snapshot, so that the analysis never scans a whole list for one StatefulSet.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use itertools::Itertools;

use super::outside::claims_outside_sets;
use super::reach::{NodeAccess, NodeIndex};
use crate::model::{
    Attachment, Autoscaler, Claim, ContainerName, Endpoint, Event, Gap, KEEPER_LABEL, Meta,
    NetworkPolicy, Node, Pdb, Pod, ProbeOutput, RETAINED_LABEL, Resource, SAVED_LABEL, Service,
    Snapshot, StorageClass, UnfinishedRun, Volume, VolumeUsage, Workload, split_ordinal,
};
use crate::phrase::Quote;

/// Namespace and name.
type Name<'a> = (&'a str, &'a str);

/// Objects by namespace, then by name: two maps, so that names with any lifetime can be looked up.
type Named<'a, V> = HashMap<&'a str, HashMap<&'a str, V>>;

/// Lookups in one snapshot, built in one pass over every list.
pub(crate) struct Index<'a> {
    snapshot: &'a Snapshot,
    pods: HashMap<Name<'a>, &'a Pod>,
    /// Pods by the name of their controlling StatefulSet, whatever its uid.
    controlled: HashMap<Name<'a>, Vec<&'a Pod>>,
    claims: HashMap<Name<'a>, &'a Claim>,
    /// PVCs by their name without the ordinal.
    claims_by_stem: Named<'a, Vec<(u32, &'a Claim)>>,
    claim_users: Named<'a, Vec<&'a Pod>>,
    saved_claims: Vec<&'a Claim>,
    unused_claims: HashMap<&'a str, Vec<&'a Claim>>,
    /// See [`Volume::was_unbound`].
    pub(crate) unbound_volumes: Vec<&'a Volume>,
    volumes: HashMap<&'a str, &'a Volume>,
    volumes_of: Named<'a, Vec<&'a Volume>>,
    volumes_at: HashMap<&'a str, Vec<&'a Volume>>,
    retained: HashMap<&'a str, Vec<&'a Volume>>,
    attachments: HashMap<&'a str, Vec<&'a Attachment>>,
    classes: HashMap<&'a str, &'a StorageClass>,
    pub(crate) nodes: NodeIndex<'a>,
    usable: Vec<&'a Node>,
    out_of_service: Vec<&'a Node>,
    usable_zones: BTreeSet<&'a str>,
    pdbs: ByLabel<'a, &'a Pdb>,
    services: HashMap<Name<'a>, &'a Service>,
    services_by_label: ByLabel<'a, &'a Service>,
    autoscalers: Named<'a, Vec<&'a Autoscaler>>,
    endpoints: HashMap<(&'a str, &'a str, &'a str), &'a Endpoint>,
    events: HashMap<(&'a str, &'a str, &'a str), Vec<&'a Event>>,
    usage: HashMap<Name<'a>, Vec<&'a VolumeUsage>>,
    probes: HashMap<Name<'a>, Vec<&'a ProbeOutput>>,
}

fn name(meta: &Meta) -> Name<'_> {
    (meta.namespace.as_str(), meta.name.as_str())
}

fn group_by_name<'a, V>(pairs: impl Iterator<Item = (Name<'a>, V)>) -> Named<'a, Vec<V>> {
    let mut groups: Named<'a, Vec<V>> = HashMap::new();
    for ((namespace, name), value) in pairs {
        groups
            .entry(namespace)
            .or_default()
            .entry(name)
            .or_default()
            .push(value);
    }
    groups
}

pub(super) fn in_namespace<'l, T>(
    sorted: &'l [T],
    namespace: &str,
    meta: fn(&T) -> &Meta,
) -> &'l [T] {
    let start = sorted.partition_point(|one| meta(one).namespace.as_str() < namespace);
    &sorted[start..sorted.partition_point(|one| meta(one).namespace.as_str() <= namespace)]
}

fn lookup<'m, V>(groups: &'m Named<'_, Vec<V>>, namespace: &str, name: &str) -> &'m [V] {
    groups
        .get(namespace)
        .and_then(|names| names.get(name))
        .map_or(&[], Vec::as_slice)
}

impl<'a> Index<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let usable: Vec<&Node> = snapshot
            .nodes
            .iter()
            .filter(|node| accepts_pods(node))
            .collect();
        Self {
            snapshot,
            pods: snapshot
                .pods
                .iter()
                .map(|pod| (name(&pod.meta), pod))
                .collect(),
            controlled: snapshot
                .pods
                .iter()
                .filter_map(|pod| Some((controlling_set(pod)?, pod)))
                .into_group_map(),
            claims: snapshot
                .claims
                .iter()
                .map(|claim| (name(&claim.meta), claim))
                .collect(),
            claims_by_stem: group_by_name(snapshot.claims.iter().filter_map(claim_stem)),
            saved_claims: saved_claims(snapshot),
            unused_claims: unused_claims(snapshot),
            unbound_volumes: snapshot
                .volumes
                .iter()
                .filter(|one| one.was_unbound())
                .collect(),
            claim_users: group_by_name(snapshot.pods.iter().flat_map(|pod| {
                pod.claims
                    .iter()
                    .map(move |(_, claim)| ((pod.meta.namespace.as_str(), claim.as_str()), pod))
            })),
            volumes: snapshot
                .volumes
                .iter()
                .map(|volume| (volume.meta.name.as_str(), volume))
                .collect(),
            volumes_of: group_by_name(snapshot.volumes.iter().filter_map(|volume| {
                let claim = volume.claim.as_ref()?;
                Some(((claim.namespace.as_str(), claim.name.as_str()), volume))
            })),
            volumes_at: snapshot
                .volumes
                .iter()
                .filter(|volume| !volume.location.is_empty())
                .map(|volume| (volume.location.as_str(), volume))
                .into_group_map(),
            retained: snapshot
                .volumes
                .iter()
                .filter(|volume| volume.meta.labels.contains_key(RETAINED_LABEL))
                .filter_map(|volume| Some((volume.claim.as_ref()?.namespace.as_str(), volume)))
                .into_group_map(),
            attachments: snapshot
                .attachments
                .iter()
                .filter_map(|one| Some((one.volume.as_ref()?.as_str(), one)))
                .into_group_map(),
            classes: snapshot
                .classes
                .iter()
                .map(|class| (class.meta.name.as_str(), class))
                .collect(),
            nodes: NodeIndex::new(snapshot),
            usable_zones: usable.iter().filter_map(|node| node.zone()).collect(),
            usable,
            out_of_service: snapshot
                .nodes
                .iter()
                .filter(|node| node.is_out_of_service() && node.is_ready())
                .collect(),
            pdbs: ByLabel::new(
                snapshot
                    .pdbs
                    .iter()
                    .filter(|pdb| pdb.has_selector)
                    .map(|pdb| (pdb.meta.namespace.as_str(), &pdb.selector.labels, pdb)),
            ),
            services: snapshot
                .services
                .iter()
                .map(|service| (name(&service.meta), service))
                .collect(),
            services_by_label: ByLabel::new(
                snapshot
                    .services
                    .iter()
                    .filter(|service| !service.selector.is_empty())
                    .map(|service| (service.meta.namespace.as_str(), &service.selector, service)),
            ),
            autoscalers: group_by_name(
                snapshot
                    .autoscalers
                    .iter()
                    .filter(|scaler| scaler.target_kind == "StatefulSet")
                    .map(|scaler| {
                        (
                            (scaler.meta.namespace.as_str(), scaler.target_name.as_str()),
                            scaler,
                        )
                    }),
            ),
            endpoints: endpoints(snapshot),
            events: snapshot
                .events
                .iter()
                .map(|event| {
                    (
                        (
                            event.kind.as_str(),
                            event.namespace.as_str(),
                            event.name.as_str(),
                        ),
                        event,
                    )
                })
                .into_group_map(),
            usage: snapshot
                .usage
                .iter()
                .map(|usage| ((usage.namespace.as_str(), usage.claim.as_str()), usage))
                .into_group_map(),
            probes: snapshot
                .probes
                .iter()
                .map(|output| ((output.namespace.as_str(), output.pod.as_str()), output))
                .into_group_map(),
        }
    }

    /// When the snapshot was taken.
    pub(crate) fn now(&self) -> jiff::Timestamp {
        self.snapshot.taken_at
    }

    /// Seconds since a moment; `None` if the moment is unknown.
    pub(crate) fn seconds_since(&self, then: Option<jiff::Timestamp>) -> Option<i64> {
        Some(self.now().duration_since(then?).as_secs())
    }

    /// Why objects of this kind could not be read.
    pub(crate) fn gap(&self, resource: Resource) -> Option<&'a Gap> {
        self.snapshot.gap(resource)
    }

    /// The unfinished runs; `None` if the journals were not read.
    pub(crate) fn runs(&self) -> Option<&'a [UnfinishedRun]> {
        self.snapshot.runs.as_deref()
    }

    pub(crate) fn has_read_runs(&self, set: &Workload) -> bool {
        self.snapshot.runs.is_some() && !self.snapshot.unread_journals.contains(&set.meta.namespace)
    }

    pub(crate) fn snapshot(&self) -> &'a Snapshot {
        self.snapshot
    }

    pub(crate) fn gaps(&self) -> &'a [Gap] {
        &self.snapshot.gaps
    }

    /// Whether objects of this kind were read. If not, an object that is not listed may still
    /// exist.
    pub(crate) fn has_read(&self, resource: Resource) -> bool {
        self.snapshot.has_read(resource)
    }

    /// Finds a pod by its name, whatever controls it.
    pub(crate) fn pod(&self, namespace: &str, pod: &str) -> Option<&'a Pod> {
        self.pods.get(&(namespace, pod)).copied()
    }

    /// The pods that the StatefulSet controls, matched by uid: a deleted StatefulSet may have had
    /// the same name.
    pub(crate) fn members(&self, workload: &Workload) -> Vec<&'a Pod> {
        let pods = self
            .controlled
            .get(&name(&workload.meta))
            .into_iter()
            .flatten()
            .copied();
        pods.filter(|pod| is_controlled_by(pod, workload)).collect()
    }

    pub(crate) fn claim(&self, namespace: &str, claim: &str) -> Option<&'a Claim> {
        self.claims.get(&(namespace, claim)).copied()
    }

    /// The PVCs named `STEM-ORDINAL`, with their ordinals.
    pub(crate) fn claims_with_stem(&self, namespace: &str, stem: &str) -> &[(u32, &'a Claim)] {
        lookup(&self.claims_by_stem, namespace, stem)
    }

    /// The bound PVCs of a namespace that no known pod or Deployment mounts.
    pub(crate) fn unused_claims(&self, namespace: &str) -> &[&'a Claim] {
        self.unused_claims.get(namespace).map_or(&[], Vec::as_slice)
    }

    /// The PVCs with copies of `debug`, in all namespaces.
    pub(crate) fn saved_claims(&self) -> &[&'a Claim] {
        &self.saved_claims
    }

    /// The pods that mount a PVC.
    pub(crate) fn users(&self, namespace: &str, claim: &str) -> &[&'a Pod] {
        lookup(&self.claim_users, namespace, claim)
    }

    pub(crate) fn volume(&self, volume: &str) -> Option<&'a Volume> {
        self.volumes.get(volume).copied()
    }

    /// The PVs whose `claimRef` names this PVC, regardless of the PVC's `volumeName`.
    pub(crate) fn volumes_of(&self, namespace: &str, claim: &str) -> &[&'a Volume] {
        lookup(&self.volumes_of, namespace, claim)
    }

    /// The PVs with this [`Volume::location`], on any node.
    pub(crate) fn volumes_at(&self, location: &str) -> &[&'a Volume] {
        self.volumes_at.get(location).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn kept_volumes(&self) -> super::kept::KeptVolumes<'_, 'a> {
        super::kept::KeptVolumes {
            snapshot: self.snapshot,
            nodes: &self.nodes,
        }
    }

    /// The PVs that migrations in a namespace have retained.
    pub(crate) fn retained_volumes(&self, namespace: &str) -> &[&'a Volume] {
        self.retained.get(namespace).map_or(&[], Vec::as_slice)
    }

    /// The VolumeAttachments of a PV.
    pub(crate) fn attachments(&self, volume: &str) -> &[&'a Attachment] {
        self.attachments.get(volume).map_or(&[], Vec::as_slice)
    }

    /// The last lines of a container, if they were read. Only a few containers have them.
    pub(crate) fn log(&self, pod: &Pod, container: &ContainerName) -> Option<&'a Quote> {
        let mut logs = self.snapshot.logs.iter().filter(|log| log.since.is_none());
        let log = logs.find(|log| log.pod_uid == pod.meta.uid && log.container == *container)?;
        Some(&log.text)
    }

    /// The recent lines of the server in a pod that works, and the time at which they begin.
    pub(crate) fn recent_log(&self, pod: &Pod) -> Option<(&'a Quote, jiff::Timestamp)> {
        let logs = self.snapshot.logs.iter();
        logs.filter(|log| log.pod_uid == pod.meta.uid)
            .find_map(|log| Some((&log.text, log.since?)))
    }

    pub(crate) fn classes(&self) -> &'a [StorageClass] {
        &self.snapshot.classes
    }

    /// The PDBs of a namespace, whatever they select.
    pub(crate) fn pdbs_in(&self, namespace: &str) -> &'a [Pdb] {
        in_namespace(&self.snapshot.pdbs, namespace, |pdb| &pdb.meta)
    }

    pub(crate) fn services_in(&self, namespace: &str) -> &'a [Service] {
        in_namespace(&self.snapshot.services, namespace, |service| &service.meta)
    }

    pub(crate) fn policies_in(&self, namespace: &str) -> &'a [NetworkPolicy] {
        in_namespace(&self.snapshot.network_policies, namespace, |policy| {
            &policy.meta
        })
    }

    pub(crate) fn pods_in(&self, namespace: &str) -> &'a [Pod] {
        in_namespace(&self.snapshot.pods, namespace, |pod| &pod.meta)
    }

    pub(crate) fn class(&self, class: &str) -> Option<&'a StorageClass> {
        self.classes.get(class).copied()
    }

    pub(crate) fn node(&self, node: &str) -> Option<&'a Node> {
        self.nodes.get(node)
    }

    /// The state of the nodes that can use a volume. Nodes that were not read count as available.
    pub(crate) fn node_access(&self, volume: &Volume) -> NodeAccess<'a> {
        if self.has_read(Resource::Nodes) {
            self.nodes.access(volume)
        } else {
            NodeAccess::Available
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &'a Node> {
        self.snapshot.nodes.iter()
    }

    /// The nodes that accept pods without tolerations.
    pub(crate) fn usable_nodes(&self) -> &[&'a Node] {
        &self.usable
    }

    /// The nodes that are Ready, but have the out-of-service taint.
    pub(crate) fn leftover_out_of_service_nodes(&self) -> &[&'a Node] {
        &self.out_of_service
    }

    /// The zones of [`Self::usable_nodes`].
    pub(crate) fn usable_zones(&self) -> &BTreeSet<&'a str> {
        &self.usable_zones
    }

    /// The PDBs that select a pod with these labels.
    pub(crate) fn pdbs(&self, namespace: &str, labels: &BTreeMap<String, String>) -> Vec<&'a Pdb> {
        self.pdbs
            .find(namespace, labels, |pdb| pdb.selector.matches(labels))
    }

    pub(crate) fn service(&self, namespace: &str, service: &str) -> Option<&'a Service> {
        self.services.get(&(namespace, service)).copied()
    }

    /// Whether a Service has this IP address. Scans all Services.
    pub(crate) fn is_service_address(&self, ip: &str) -> bool {
        self.snapshot
            .services
            .iter()
            .any(|service| service.cluster_ip == ip)
    }

    /// The Services that select a pod with these labels.
    pub(crate) fn services_selecting(
        &self,
        namespace: &str,
        labels: &BTreeMap<String, String>,
    ) -> Vec<&'a Service> {
        self.services_by_label
            .find(namespace, labels, |service| service.selects_labels(labels))
    }

    pub(crate) fn autoscalers(&self, workload: &Workload) -> &[&'a Autoscaler] {
        lookup(
            &self.autoscalers,
            workload.meta.namespace.as_str(),
            &workload.meta.name,
        )
    }

    /// The endpoint behind `hostname.service.namespace`.
    pub(crate) fn endpoint(
        &self,
        namespace: &str,
        service: &str,
        hostname: &str,
    ) -> Option<&'a Endpoint> {
        self.endpoints.get(&(namespace, service, hostname)).copied()
    }

    /// The events of an object, without those of an earlier object of the same name.
    pub(crate) fn events(&self, kind: &'a str, meta: &'a Meta) -> impl Iterator<Item = &'a Event> {
        let (namespace, name) = name(meta);
        let events = self
            .events
            .get(&(kind, namespace, name))
            .into_iter()
            .flatten()
            .copied();
        events.filter(|event| event.uid.is_empty() || meta.uid.is_empty() || event.uid == meta.uid)
    }

    /// The usage of a PVC. If several pods mount it, the given pod's measurement is preferred.
    pub(crate) fn usage(&self, namespace: &str, claim: &str, pod: &str) -> Option<&'a VolumeUsage> {
        let found = self.usage.get(&(namespace, claim))?;
        found
            .iter()
            .find(|usage| usage.pod.as_str() == pod)
            .or(found.first())
            .copied()
    }

    /// The probe output of exactly this pod, not of an earlier one of the same name.
    pub(crate) fn outputs(&self, pod: &'a Pod) -> impl Iterator<Item = &'a ProbeOutput> {
        let outputs = self
            .probes
            .get(&name(&pod.meta))
            .into_iter()
            .flatten()
            .copied();
        outputs.filter(|output| output.pod_uid == pod.meta.uid)
    }
}

/// Whether the scheduler could place a pod without tolerations on the node.
pub(crate) fn accepts_pods(node: &Node) -> bool {
    node.is_ready()
        && !node.unschedulable
        && node.meta.deleting.is_none()
        && !node
            .taints
            .iter()
            .any(|taint| matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute"))
}

fn controlling_set(pod: &Pod) -> Option<Name<'_>> {
    let owner = pod
        .meta
        .controller()
        .filter(|owner| owner.kind == "StatefulSet")?;
    Some((pod.meta.namespace.as_str(), owner.name.as_str()))
}

/// Whether the StatefulSet controls the pod: by uid, or by name where a hand-written dump has no
/// uids.
fn is_controlled_by(pod: &Pod, workload: &Workload) -> bool {
    let Some(owner) = pod.meta.controller() else {
        return false;
    };
    let no_uids = owner.uid.is_empty() || workload.meta.uid.is_empty();
    let same = if no_uids {
        owner.name == workload.meta.name
    } else {
        owner.uid == workload.meta.uid
    };
    owner.kind == "StatefulSet" && same
}

fn saved_claims(snapshot: &Snapshot) -> Vec<&Claim> {
    snapshot
        .claims
        .iter()
        .filter(|claim| claim.meta.labels.contains_key(SAVED_LABEL))
        .collect()
}

fn unused_claims(snapshot: &Snapshot) -> HashMap<&str, Vec<&Claim>> {
    let mut mounted = BTreeSet::new();
    for deployment in snapshot.deployments.iter().flatten() {
        if deployment.replicas > 0 {
            let namespace = deployment.meta.namespace.as_str();
            mounted.extend(
                deployment
                    .claims
                    .iter()
                    .map(|(_, claim)| (namespace, claim.as_str())),
            );
        }
    }
    claims_outside_sets(snapshot)
        .into_iter()
        .filter(|claim| !mounted.contains(&name(&claim.meta)))
        .map(|claim| (claim.meta.namespace.as_str(), claim))
        .into_group_map()
}

fn claim_stem(claim: &Claim) -> Option<(Name<'_>, (u32, &Claim))> {
    if claim.meta.labels.contains_key(KEEPER_LABEL) {
        return None;
    }
    let (stem, ordinal) = split_ordinal(&claim.meta.name)?;
    Some(((claim.meta.namespace.as_str(), stem), (ordinal, claim)))
}

/// Endpoints by host name, without which a pod has no DNS name. A pod can be in several
/// EndpointSlices, one per address family: a ready endpoint wins.
fn endpoints(snapshot: &Snapshot) -> HashMap<(&str, &str, &str), &Endpoint> {
    let mut found = HashMap::new();
    for endpoint in &snapshot.endpoints {
        let Some(hostname) = endpoint.hostname.as_deref() else {
            continue;
        };
        let known = found
            .entry((
                endpoint.namespace.as_str(),
                endpoint.service.as_str(),
                hostname,
            ))
            .or_insert(endpoint);
        if endpoint.ready {
            *known = endpoint;
        }
    }
    found
}

/// Objects that select pods, by the first label of their selector: a namespace with 1,000
/// StatefulSets has 1,000 PDBs and Services, too many to compare with every pod.
pub(super) struct ByLabel<'a, T> {
    by_first: HashMap<(&'a str, &'a str, &'a str), Vec<T>>,
    /// Objects whose selector has no labels, by namespace.
    others: HashMap<&'a str, Vec<T>>,
}

impl<'a, T: Copy> ByLabel<'a, T> {
    pub(super) fn new(
        objects: impl Iterator<Item = (&'a str, &'a BTreeMap<String, String>, T)>,
    ) -> Self {
        let mut found = Self {
            by_first: HashMap::new(),
            others: HashMap::new(),
        };
        for (namespace, labels, object) in objects {
            match labels.first_key_value() {
                Some((key, value)) => found
                    .by_first
                    .entry((namespace, key, value))
                    .or_default()
                    .push(object),
                None => found.others.entry(namespace).or_default().push(object),
            }
        }
        found
    }

    pub(super) fn find(
        &self,
        namespace: &str,
        labels: &BTreeMap<String, String>,
        selects: impl Fn(T) -> bool,
    ) -> Vec<T> {
        let by_label = labels
            .iter()
            .filter_map(|(key, value)| self.by_first.get(&(namespace, key, value)));
        by_label
            .chain(self.others.get(namespace))
            .flatten()
            .copied()
            .filter(|object| selects(*object))
            .collect()
    }
}
