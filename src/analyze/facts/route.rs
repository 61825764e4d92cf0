//! How clients find the primary. The answer comes from the pods that each Service really selects.

use std::collections::BTreeMap;

use super::index::selects_labels;
use crate::model::WRITES_ANNOTATION;
use crate::model::{AddressList, Endpoint, Known, Pod, Resource, Service, Snapshot, Workload};

/// The label by which a Service can select a single pod.
pub(crate) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// Values of a role label that mean the primary.
const PRIMARY_ROLES: [&str; 3] = ["primary", "master", "leader"];

/// Words in the name of a Service that suggest writes.
const WRITE_WORDS: [&str; 7] = ["rw", "primary", "master", "leader", "main", "write", "writer"];

/// Values of a role label that mean a replica.
const REPLICA_ROLES: [&str; 6] = ["replica", "replicas", "read", "secondary", "standby", "slave"];

/// The Services that lead to one member as the primary.
pub struct Route<'a> {
    /// Those that select it by its name, and can be pointed to another member. `kubectl apply` or an abandoned run may have left one at a replica.
    pub repointable: Vec<&'a Service>,
    /// Those that select it by a role label, or list its address. The label or the address can move to another member.
    pub movable: Vec<&'a Service>,
    /// Those that select only it, by the labels of its template. Every new pod has them, whatever its role is.
    pub fixed: Vec<&'a Service>,
}

/// The members of a database, seen from its primary. One without a pod has the name and the labels that it would get.
pub struct Members<'m> {
    pub sets: &'m [&'m Workload],
    pub primary: &'m Pod,
    pub others: &'m [Pod],
    pub is_sharded: bool,
}

impl<'a> Route<'a> {
    /// Finds the route; unknown if the Services could not be read.
    pub fn of(snapshot: &'a Snapshot, members: &Members<'_>) -> Known<Self> {
        if let Some(gap) = snapshot.gap(Resource::Services) {
            return Known::unknown(gap.why.clone());
        }
        let Members { sets, primary, others, is_sharded } = *members;
        let services: Vec<_> =
            snapshot.services.iter().filter(|one| one.meta.namespace == primary.meta.namespace).collect();
        let set_of = |pod: &str| sets.iter().find(|set| set.ordinal_of(pod).is_some());
        let named = |service: &'a Service| service.selector.get(POD_NAME_LABEL).filter(|pod| set_of(pod).is_some());
        // Without a name that says so, a Service for one pod is meant for writes if no other member has one.
        let is_the_only_one = services.iter().filter_map(|one| named(one)).all(|pod| *pod == primary.meta.name);
        let is_repointable = |service: &&'a Service| match named(service) {
            Some(pod) if *pod == primary.meta.name => is_for_writes(service) || is_the_only_one,
            Some(_) => is_for_writes(service) && !is_sharded,
            None => false,
        };
        let set = set_of(&primary.meta.name);
        let is_fixed = |service: &Service| set.is_some_and(|set| selects_labels(service, &set.template.labels));
        let is_movable = |service: &&Service| {
            let mut labels = service.selector.iter().filter(|(key, _)| !is_in_selector(sets.iter().copied(), key));
            let by_label = labels.any(|(key, value)| is_primary_label(key, value))
                && selects_labels(service, &primary.meta.labels);
            !is_fixed(service)
                && (by_label || others.iter().any(|to| address_list(snapshot, service, primary, to).is_some()))
        };
        let mut route = Self {
            repointable: services.iter().copied().filter(is_repointable).collect(),
            movable: services.iter().copied().filter(is_movable).collect(),
            fixed: Vec::new(),
        };
        let is_for_writers = |service: &&Service| {
            // Beside a Service for writes, the governing one only gives the pods their names.
            let only_gives_names = route.can_follow() && set.is_some_and(|set| gives_names(service, set));
            let others = others.iter().map(|pod| &pod.meta.labels);
            is_fixed(service)
                && leads_only_to(service, &primary.meta.labels, others)
                && !only_gives_names
                && !is_named_for_reads(service)
        };
        route.fixed = services.into_iter().filter(is_for_writers).collect();
        Known::Value(route)
    }

    /// Whether some clients can be sent to another member.
    pub fn can_follow(&self) -> bool {
        !self.repointable.is_empty() || !self.movable.is_empty()
    }
}

type Labels = BTreeMap<String, String>;

/// Whether a Service selects one member and none of the others.
pub fn leads_only_to<'l>(service: &Service, member: &Labels, mut others: impl Iterator<Item = &'l Labels>) -> bool {
    selects_labels(service, member) && !others.any(|labels| selects_labels(service, labels))
}

/// Whether a Service is the governing one of a StatefulSet, and has no address for clients.
pub fn gives_names(service: &Service, set: &Workload) -> bool {
    service.meta.name == set.service && service.is_headless()
}

/// Whether a StatefulSet selects its pods by a label, which therefore must not change.
pub fn is_in_selector<'s>(sets: impl Iterator<Item = &'s Workload>, key: &str) -> bool {
    sets.flat_map(|set| &set.selector.labels).any(|(one, _)| one == key)
}

/// The object in which a Service without selector lists the address of `from`. `None` if it also lists that of `to`: then it is not for the primary only.
pub fn address_list(snapshot: &Snapshot, service: &Service, from: &Pod, to: &Pod) -> Option<AddressList> {
    let (from, to) = (from.ip.as_ref()?, to.ip.as_ref()?);
    let is_own = |one: &&Endpoint| one.namespace == service.meta.namespace && one.service == service.meta.name;
    let mut endpoints = snapshot.endpoints.iter().filter(is_own);
    if !service.selector.is_empty() || endpoints.clone().any(|one| one.addresses.contains(to)) {
        return None;
    }
    endpoints.find(|one| one.addresses.contains(from))?.written.clone()
}

/// Whether a Service is meant for writes: it selects the primary's label, or it selects one pod and is named or annotated
/// accordingly.
pub(crate) fn is_for_writes(service: &Service) -> bool {
    let by_label = service.selector.iter().any(|(key, value)| is_primary_label(key, value));
    let named = has_word(service, &PRIMARY_ROLES) || has_word(service, &["rw"]);
    let annotated = service.meta.annotations.contains_key(WRITES_ANNOTATION);
    by_label || ((named || annotated) && service.selector.contains_key(POD_NAME_LABEL))
}

/// Whether the name of a Service says that it is for replicas.
pub(crate) fn is_named_for_reads(service: &Service) -> bool {
    has_word(service, &REPLICA_ROLES) || has_word(service, &["ro", "reader", "readonly"])
}

/// Whether the name of one Service suggests writes, and nothing about another one does.
pub(crate) fn is_rather_for_writes(service: &Service, other: &Service) -> bool {
    has_word(service, &WRITE_WORDS) && !has_word(other, &WRITE_WORDS) && !is_for_writes(other)
}

fn has_word(service: &Service, words: &[&str]) -> bool {
    service.meta.name.split('-').any(|word| words.contains(&word))
}

/// Whether a label marks the primary.
pub(crate) fn is_primary_label(key: &str, value: &str) -> bool {
    is_role_key(key) && PRIMARY_ROLES.contains(&value)
}

/// Whether a label marks a replica.
pub(crate) fn is_replica_label(key: &str, value: &str) -> bool {
    is_role_key(key) && REPLICA_ROLES.contains(&value)
}

pub(crate) fn is_role_key(key: &str) -> bool {
    let last = key.rsplit('/').next().unwrap_or_default();
    last == "role" || last == "component" || last.ends_with("-role")
}
