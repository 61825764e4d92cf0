//! How clients find the primary. The answer comes from the pods that each Service really selects.

use std::collections::BTreeMap;

use crate::model::{
    AddressList, Endpoint, Known, Meta, Pod, PodName, Resource, Service, Snapshot,
    WRITES_ANNOTATION, Workload,
};

/// The label by which a Service can select a single pod.
pub(crate) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// Values of a role label that mean the primary.
const PRIMARY_ROLES: [&str; 3] = ["primary", "master", "leader"];

/// Words in the name of a Service that suggest writes.
const WRITE_WORDS: [&str; 7] = [
    "rw", "primary", "master", "leader", "main", "write", "writer",
];

/// Values of a role label that mean a replica.
const REPLICA_ROLES: [&str; 6] = [
    "replica",
    "replicas",
    "read",
    "secondary",
    "standby",
    "slave",
];

/// The Services that lead to one member as the primary.
pub struct Route<'a> {
    /// Those that select it and no other member, whatever they are meant for.
    pub exclusive: Vec<&'a Service>,
    /// Those that select it by its name, and can be pointed to another member. `kubectl apply` or
    /// an abandoned run may have left one at a replica.
    pub repointable: Vec<&'a Service>,
    /// Those that select it by a role label, or list its address. The label or the address can move
    /// to another member.
    pub movable: Vec<&'a Service>,
    /// Those that select only it, by the labels of its template. Every new pod has them, whatever
    /// its role is.
    pub fixed: Vec<&'a Service>,
}

/// The route to each member of a database, if it were the primary.
#[derive(Default)]
pub struct Routes<'a> {
    by_member: BTreeMap<PodName, Route<'a>>,
    /// Why the Services could not be read.
    gap: Option<&'a str>,
}

impl<'a> Routes<'a> {
    /// `sets` are the StatefulSets of one database, and `members` its ordinals in range.
    pub fn of(
        snapshot: &'a Snapshot,
        sets: &[&Workload],
        members: impl Iterator<Item = PodName>,
        is_sharded: bool,
    ) -> Self {
        if let Some(gap) = snapshot.gap(Resource::Services) {
            return Self {
                gap: Some(&gap.why),
                ..Self::default()
            };
        }
        let pods = snapshot.pods_of(sets).into_iter();
        let pods: BTreeMap<&str, &Pod> = pods.map(|pod| (pod.meta.name.as_str(), pod)).collect();
        let with_pod = |name: PodName| {
            let set = *sets
                .iter()
                .find(|set| set.ordinal_of(name.as_str()).is_some())?;
            let pod = pods.get(name.as_str()).map(|pod| (*pod).clone());
            Some((set, pod.unwrap_or_else(|| future_pod(set, &name))))
        };
        let members: Vec<_> = members.filter_map(with_pod).collect();
        let is_near = |service: &&Service| {
            sets.iter()
                .any(|set| set.meta.namespace == service.meta.namespace)
        };
        let services = snapshot.services.iter().filter(is_near).collect();
        let database = Database {
            snapshot,
            services,
            sets,
            members: &members,
            is_sharded,
        };
        Self {
            by_member: members
                .iter()
                .map(|(set, pod)| (pod.name(), database.route_to(set, pod)))
                .collect(),
            gap: None,
        }
    }

    /// The Services for writes that select a member by its name.
    pub fn repointable(&self) -> impl Iterator<Item = &'a Service> {
        self.by_member
            .values()
            .flat_map(|route| route.repointable.iter().copied())
    }

    /// Unknown if the Services could not be read, and for a name that is no member.
    pub fn to(&self, member: &PodName) -> Known<&Route<'a>> {
        self.by_member.get(member).map_or_else(
            || Known::unknown(self.gap.unwrap_or("it is no member")),
            Known::Value,
        )
    }
}

/// A member without a pod, with the name and the labels that it would get.
pub fn future_pod(set: &Workload, member: &PodName) -> Pod {
    let mut labels = set.template.labels.clone();
    labels.insert(POD_NAME_LABEL.to_owned(), member.0.clone());
    let meta = Meta {
        name: member.0.clone(),
        namespace: set.meta.namespace.clone(),
        labels,
        ..Meta::default()
    };
    Pod {
        meta,
        ..Pod::default()
    }
}

struct Database<'a, 'm> {
    snapshot: &'a Snapshot,
    /// Those of its namespace.
    services: Vec<&'a Service>,
    sets: &'m [&'m Workload],
    members: &'m [(&'m Workload, Pod)],
    is_sharded: bool,
}

impl<'a> Database<'a, '_> {
    fn route_to(&self, set: &Workload, primary: &Pod) -> Route<'a> {
        let Self {
            snapshot,
            sets,
            is_sharded,
            ..
        } = *self;
        let services = || self.services.iter().copied();
        let others = || {
            self.members
                .iter()
                .map(|(_, pod)| pod)
                .filter(|pod| pod.meta.name != primary.meta.name)
        };
        let is_member = |pod: &&String| sets.iter().any(|set| set.ordinal_of(pod).is_some());
        let named = |service: &'a Service| service.selector.get(POD_NAME_LABEL).filter(is_member);
        // Without a name that says so, a Service for one pod is meant for writes if no other member
        // has one.
        let is_the_only_one = services()
            .filter_map(named)
            .all(|pod| *pod == primary.meta.name);
        let is_repointable = |service: &&'a Service| match named(service) {
            Some(pod) if *pod == primary.meta.name => is_for_writes(service) || is_the_only_one,
            Some(_) => is_for_writes(service) && !is_sharded,
            None => false,
        };
        let is_fixed = |service: &Service| service.selects_labels(&set.template.labels);
        let is_movable = |service: &&Service| {
            let mut labels = service
                .selector
                .iter()
                .filter(|(key, _)| !is_in_selector(sets.iter().copied(), key));
            let by_label = labels.any(|(key, value)| is_primary_label(key, value))
                && service.selects_labels(&primary.meta.labels);
            let by_address =
                || others().any(|to| address_list(snapshot, service, primary, to).is_some());
            !is_fixed(service) && (by_label || service.selector.is_empty() && by_address())
        };
        let is_exclusive = |service: &&Service| {
            service.selects_labels(&primary.meta.labels)
                && !others().any(|pod| service.selects_labels(&pod.meta.labels))
        };
        let mut route = Route {
            exclusive: services().filter(is_exclusive).collect(),
            repointable: services().filter(is_repointable).collect(),
            movable: services().filter(is_movable).collect(),
            fixed: Vec::new(),
        };
        let is_for_writers = |service: &&Service| {
            // Beside a Service for writes, the governing one only gives the pods their names.
            let only_gives_names = route.can_follow() && gives_names(service, set);
            is_fixed(service) && !only_gives_names
        };
        route.fixed = route
            .exclusive
            .iter()
            .copied()
            .filter(is_for_writers)
            .collect();
        route
    }
}

impl Route<'_> {
    /// Whether some clients can be sent to another member.
    pub fn can_follow(&self) -> bool {
        !self.repointable.is_empty() || !self.movable.is_empty()
    }
}

/// Whether a Service is the governing one of a StatefulSet, and has no address for writers.
pub fn gives_names(service: &Service, set: &Workload) -> bool {
    service.meta.name == set.service && (service.is_headless() || is_without_writers(service))
}

/// Whether a user has declared that no writer connects through a Service.
pub(crate) fn is_without_writers(service: &Service) -> bool {
    let declared = service.meta.annotations.get(WRITES_ANNOTATION);
    declared.is_some_and(|value| value == "false")
}

/// Whether a StatefulSet selects its pods by a label, which therefore must not change.
pub fn is_in_selector<'s>(sets: impl Iterator<Item = &'s Workload>, key: &str) -> bool {
    sets.flat_map(|set| &set.selector.labels)
        .any(|(one, _)| one == key)
}

/// The object in which a Service without selector lists the address of `from`. `None` if it also
/// lists that of `to`: then it is not for the primary only.
pub fn address_list(
    snapshot: &Snapshot,
    service: &Service,
    from: &Pod,
    to: &Pod,
) -> Option<AddressList> {
    let (from, to) = (from.ip.as_ref()?, to.ip.as_ref()?);
    let is_own = |one: &&Endpoint| {
        one.namespace == service.meta.namespace && one.service == service.meta.name
    };
    let mut endpoints = snapshot.endpoints.iter().filter(is_own);
    if !service.selector.is_empty() || endpoints.clone().any(|one| one.addresses.contains(to)) {
        return None;
    }
    endpoints
        .find(|one| one.addresses.contains(from))?
        .written
        .clone()
}

/// Whether a Service is meant for writes: it selects the primary's label, or it selects one pod and
/// is named or annotated accordingly.
pub(crate) fn is_for_writes(service: &Service) -> bool {
    if is_without_writers(service) {
        return false;
    }
    let by_label = service
        .selector
        .iter()
        .any(|(key, value)| is_primary_label(key, value));
    let named = has_word(service, &PRIMARY_ROLES) || has_word(service, &["rw"]);
    let annotated = service.meta.annotations.contains_key(WRITES_ANNOTATION);
    by_label || ((named || annotated) && service.selector.contains_key(POD_NAME_LABEL))
}

/// Whether the name of a Service says that it is for replicas. A word that the name of the primary
/// has too belongs to the application.
pub(crate) fn is_named_for_reads(service: &Service, primary: &str) -> bool {
    let mut words = service.meta.name.split('-');
    words.any(|word| suggests_reads(word) && primary.split('-').all(|own| own != word))
}

/// Whether a name has a word that stands for replicas.
pub(crate) fn suggests_reads(name: &str) -> bool {
    name.split(['-', '_'])
        .any(|word| REPLICA_ROLES.contains(&word) || ["ro", "reader", "readonly"].contains(&word))
}

/// Whether the name of one Service suggests writes, and nothing about another one does.
pub(crate) fn is_rather_for_writes(service: &Service, other: &Service) -> bool {
    has_word(service, &WRITE_WORDS) && !has_word(other, &WRITE_WORDS) && !is_for_writes(other)
}

fn has_word(service: &Service, words: &[&str]) -> bool {
    service
        .meta
        .name
        .split('-')
        .any(|word| words.contains(&word))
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
