//! Which StatefulSets form one database.
//!
//! Kubernetes objects decide which pods are queried; only the engine decides who counts.
//! Identifiers of an engine never join StatefulSets: a restored copy keeps them, and many are
//! defaults.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::context::DatabaseContext;
use super::index::Index;
use super::members;
use crate::analyze::{Criteria, POD_NAME_LABEL, is_primary_label, is_replica_label};
use crate::engines;
use crate::model::{
    DATABASE_ANNOTATION, Database, Pod, Role, Service, Snapshot, Topology, Uid, Workload,
    split_ordinal,
};

/// Labels with which an operator names a cluster that has several owners, one for each datacenter.
const CLUSTER_LABELS: &[&str] = &["cassandra.datastax.com/cluster"];

/// Labels that distinguish the shards of an installation. Each has its own primary or its own
/// replicas.
const SHARD_LABELS: &[&str] = &[
    "app.kubernetes.io/replset",
    "clickhouse.altinity.com/shard",
    "shard",
];

/// Components of a sharded MongoDB that are not members of a shard.
const SEPARATE_COMPONENTS: &[&str] = &["configsvr", "configsvr-arbiter", "mongos"];

/// Name labels that a chart gives to the components of one database.
const COMPONENT_NAMES: &[&str] = &["yb-master", "yb-tserver"];

/// The characters around a host in an engine's name of a member.
const HOST_SEPARATORS: [char; 7] = [' ', '@', ':', '(', ')', ',', '/'];

/// A namespace with more StatefulSets of one engine is not searched for the replicas of a primary.
const MAX_POSSIBLE_FOLLOWERS: usize = 5;

/// A fact that joins all StatefulSets that have it.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Evidence {
    /// "Helm release orders".
    description: String,
    /// What must be equal in addition to the description.
    detail: String,
    /// The name that it gives to the database.
    name: Option<String>,
}

/// Groups the StatefulSets of a snapshot by their objects.
pub fn group_by_objects(snapshot: &mut Snapshot) {
    let mut joined: HashMap<_, (Evidence, Vec<usize>)> = HashMap::new();
    let mut order = Vec::new();
    for (position, set) in snapshot.workloads.iter().enumerate() {
        for (rank, (scope, evidence)) in evidence_of(set).into_iter().enumerate() {
            let key = (set.meta.namespace.clone(), scope, evidence.clone());
            let (_, sets) = joined
                .entry(key.clone())
                .or_insert_with(|| (evidence, Vec::new()));
            sets.push(position);
            order.extend((sets.len() == 2).then_some((rank, key)));
        }
    }
    // The strongest evidence comes first, and names the database.
    order.sort_by_key(|(rank, _)| *rank);
    for (_, key) in order {
        let (evidence, sets) = &joined[&key];
        join(&mut snapshot.workloads, sets, evidence);
    }
    add_service_names(snapshot);
}

/// Makes all StatefulSets of a snapshot one database, as a plan has recorded them.
pub fn group_all(snapshot: &mut Snapshot) {
    group_by_objects(snapshot);
    let all: Vec<usize> = (0..snapshot.workloads.len()).collect();
    join(&mut snapshot.workloads, &all, &link_evidence());
    add_service_names(snapshot);
}

/// Joins the StatefulSets whose pods the members of another one name as their source or as members.
pub fn group_by_links(snapshot: &mut Snapshot, criteria: &Criteria) {
    let links = if snapshot.probes.is_empty() {
        Vec::new()
    } else {
        find_links(snapshot, criteria)
    };
    for link in &links {
        let sets = snapshot
            .workloads
            .iter()
            .enumerate()
            .filter(|(_, set)| link.contains(&set.meta.uid));
        let positions: Vec<usize> = sets.map(|(position, _)| position).collect();
        join(&mut snapshot.workloads, &positions, &link_evidence());
    }
    add_service_names(snapshot);
}

/// The `others` that may have replicas of a primary of the snapshot, where nothing but the answer
/// of that replica relates the two: MySQL lists a replica only by its ID, and no primary lists one
/// that is disconnected.
pub fn possible_followers(
    snapshot: &Snapshot,
    others: &[Workload],
    criteria: &Criteria,
) -> Vec<Uid> {
    let index = Index::new(snapshot);
    let mut found = Vec::new();
    for sets in snapshot.databases() {
        let own = sets[0];
        let is_alike = |other: &&Workload| {
            other.meta.namespace == own.meta.namespace
                && (!is_annotated(own) || !is_annotated(other))
                && scope_of(other).is_some_and(|scope| Some(scope) == scope_of(own))
        };
        let alike: Vec<&Workload> = others.iter().filter(is_alike).collect();
        if alike.is_empty() || alike.len() > MAX_POSSIBLE_FOLLOWERS {
            continue;
        }
        let (_, topology) = members::read(&DatabaseContext::new(&index, &sets), criteria);
        let strangers = topology.members_without_pod.value();
        // An address identifies a replica by itself.
        let is_anonymous = (topology.members.iter()).all(|one| one.follower_addresses.is_empty());
        // A primary that lists its replicas could contradict their claims.
        let is_alone = topology.members.len() == 1
            && topology.primaries().count() == 1
            && is_anonymous
            && strangers.is_none_or(Vec::is_empty);
        if is_anonymous && strangers.is_some_and(|names| !names.is_empty()) {
            found.extend(alike.iter().map(|set| set.meta.uid.clone()));
        } else if is_alone {
            let related = alike.iter().filter(|other| is_related(own, other));
            found.extend(related.map(|set| set.meta.uid.clone()));
        }
    }
    found
}

/// Whether two StatefulSets are worth a query to find out if they are one database: `db` and
/// `db-read`, or two of one application.
fn is_related(one: &Workload, other: &Workload) -> bool {
    let names = [one.meta.name.as_str(), other.meta.name.as_str()];
    let has_same = |key: &&str| {
        let value = one.template.labels.get(*key);
        value.is_some() && value == other.template.labels.get(*key)
    };
    !common_start(names.into_iter()).is_empty()
        || ["app.kubernetes.io/instance", "app"].iter().any(has_same)
}

/// One annotation does not separate members that replicate from each other: the other one may just
/// be missing.
fn is_annotated(set: &Workload) -> bool {
    set.meta.annotations.contains_key(DATABASE_ANNOTATION)
}

fn link_evidence() -> Evidence {
    Evidence {
        description: "the addresses that its members report".to_owned(),
        detail: String::new(),
        name: None,
    }
}

/// The engine and the shard, which must be equal in all StatefulSets of a database; `None` for a
/// StatefulSet that is never joined.
fn scope_of(set: &Workload) -> Option<(&'static str, String)> {
    let (engine, _) = engines::recognise(set, None);
    // Sentinels are reached through the servers that they monitor, and have no role among them.
    if engines::only_sentinel(&set.template.containers).is_some() {
        return None;
    }
    let labels = &set.template.labels;
    let component = labels
        .get("app.kubernetes.io/component")
        .filter(|name| SEPARATE_COMPONENTS.contains(&name.as_str()));
    let shard = component.or_else(|| SHARD_LABELS.iter().find_map(|key| labels.get(*key)));
    let shard = shard
        .and_then(|name| name.strip_suffix("-arbiter").or(Some(name)))
        .unwrap_or_default();
    engine
        .spans_statefulsets
        .then(|| (engine.name, shard.to_owned()))
}

/// The evidence of a StatefulSet, the strongest first. Labels are those of the template: Argo CD
/// overwrites those of the StatefulSet.
fn evidence_of(set: &Workload) -> Vec<((&'static str, String), Evidence)> {
    let Some((engine, shard)) = scope_of(set) else {
        return Vec::new();
    };
    let evidence = |description: String, detail: &str, name: Option<&String>| Evidence {
        description,
        detail: detail.to_owned(),
        name: name.cloned(),
    };
    if let Some(name) = set.meta.annotations.get(DATABASE_ANNOTATION) {
        return vec![(
            (engine, String::new()),
            evidence(format!("annotation {DATABASE_ANNOTATION}"), "", Some(name)),
        )];
    }
    let label = |keys: &[&str]| keys.iter().find_map(|key| set.template.labels.get(*key));
    let cluster = CLUSTER_LABELS
        .iter()
        .find_map(|key| Some(evidence(format!("label {key}"), "", Some(label(&[key])?))));
    let owner = set.meta.controller().map(|owner| {
        let name = shard.is_empty().then_some(&owner.name);
        evidence(
            format!("{}/{}", owner.kind.to_lowercase(), owner.name),
            owner.uid.as_str(),
            name,
        )
    });
    let service =
        (!set.service.is_empty()).then(|| evidence(format!("service/{}", set.service), "", None));
    // An alias renames the chart, so two aliases of one chart are two databases.
    let chart = ["helm.sh/chart", "chart"]
        .iter()
        .find_map(|key| label(&[key]).or(set.meta.labels.get(*key)));
    // Without a chart, only the roles show that these are the parts of one installation.
    let has_role = set
        .template
        .labels
        .iter()
        .any(|(key, value)| is_primary_label(key, value) || is_replica_label(key, value));
    let release = label(&["app.kubernetes.io/instance", "release"])
        .zip(label(&["app.kubernetes.io/name", "app"]))
        .filter(|_| chart.is_some() || has_role)
        .map(|(release, name)| {
            (
                release,
                if COMPONENT_NAMES.contains(&name.as_str()) {
                    ""
                } else {
                    name
                },
            )
        })
        .map(|(release, name)| {
            let kind = if chart.is_some() {
                "Helm release"
            } else {
                "instance"
            };
            evidence(format!("{kind} {release}"), name, None)
        });
    [cluster, owner, service, release]
        .into_iter()
        .flatten()
        .map(|one| ((engine, shard.clone()), one))
        .collect()
}

/// Makes one database of these StatefulSets and of the databases that they belong to.
fn join(sets: &mut [Workload], positions: &[usize], evidence: &Evidence) {
    let is_joined = |set: &Workload| {
        positions
            .iter()
            .any(|position| sets[*position].is_in_database_of(set))
    };
    let joined: Vec<usize> = (0..sets.len())
        .filter(|position| is_joined(&sets[*position]))
        .collect();
    let [first, _, ..] = joined[..] else { return };
    if joined
        .iter()
        .all(|position| sets[first].is_in_database_of(&sets[*position]))
    {
        return;
    }
    let names = joined
        .iter()
        .map(|position| sets[*position].meta.name.as_str());
    let is_taken = |name: &String| {
        let others = sets
            .iter()
            .filter(|set| set.meta.namespace == sets[first].meta.namespace && !is_joined(set));
        // An annotation or an owner reference can have any text, of any length.
        !crate::model::is_name(name)
            || others
                .flat_map(|set| [set.meta.name.as_str(), set.database_name()])
                .any(|one| one == name)
    };
    let is_inferred = *evidence == link_evidence();
    // A command finds its target before any member has answered, so that name must be an object's.
    let common = (!is_inferred).then(|| common_start(names.clone()));
    let mut proposals = evidence.name.clone().into_iter().chain(common);
    let name = proposals.find(|name| !is_taken(name));
    let name = name.unwrap_or_else(|| names.min().unwrap_or_default().to_owned());
    let database = Database {
        name,
        grouped_by: evidence.description.clone(),
        is_inferred,
    };
    for position in joined {
        sets[position].database = Some(database.clone());
    }
}

/// The words with which all names begin: `orders` for `orders-primary` and `orders-read`.
fn common_start<'n>(names: impl Iterator<Item = &'n str>) -> String {
    let common = |one: Vec<&'n str>, other: Vec<&'n str>| {
        one.into_iter()
            .zip(other)
            .take_while(|(one, other)| one == other)
            .map(|(word, _)| word)
            .collect()
    };
    names
        .map(|name| name.split('-').collect())
        .reduce(common)
        .unwrap_or_default()
        .join("-")
}

/// Members address a StatefulSet with one pod by its Service. A Service that may select other pods
/// later is no name of a pod.
fn add_service_names(snapshot: &mut Snapshot) {
    let mut names: BTreeMap<&Uid, Vec<String>> = BTreeMap::new();
    for set in snapshot
        .workloads
        .iter()
        .filter(|set| set.database.is_some() && set.replicas == 1)
    {
        let siblings = || {
            snapshot
                .workloads
                .iter()
                .filter(|other| set.is_in_database_of(other))
        };
        let own = snapshot.services.iter().filter(|service| {
            let selects = |set: &&Workload| service.selects_labels(&set.template.labels);
            service.meta.namespace == set.meta.namespace
                && !service.selector.is_empty()
                && selects(&set)
                && siblings().filter(selects).take(2).count() == 1
        });
        names.insert(
            &set.meta.uid,
            own.map(|service| service.meta.name.clone()).collect(),
        );
    }
    let mut by_pod: HashMap<_, Vec<&Service>> = HashMap::new();
    for service in &snapshot.services {
        if let Some(pod) = dedicated_pod(service) {
            by_pod
                .entry((service.meta.namespace.as_str(), pod))
                .or_default()
                .push(service);
        }
    }
    for pod in &mut snapshot.pods {
        let dedicated = by_pod
            .get(&(pod.meta.namespace.as_str(), pod.meta.name.as_str()))
            .cloned()
            .unwrap_or_default();
        let of_set = pod
            .meta
            .controller()
            .and_then(|owner| names.get(&owner.uid))
            .into_iter()
            .flatten();
        pod.service_names = of_set
            .chain(dedicated.iter().map(|service| &service.meta.name))
            .cloned()
            .collect();
        let with_address = dedicated
            .iter()
            .filter(|service| !service.is_headless() && !service.cluster_ip.is_empty());
        pod.service_ips = with_address
            .map(|service| service.cluster_ip.clone())
            .collect();
    }
}

/// The pod that a Service stands for, as in charts that give each member a stable address. A
/// Service for writes may select a pod by name, too, but it moves with the primary and so has no
/// ordinal in its own name.
fn dedicated_pod(service: &Service) -> Option<&str> {
    let pod = service.selector.get(POD_NAME_LABEL)?;
    let (set, ordinal) = split_ordinal(pod)?;
    let ordinal = ordinal.to_string();
    let count = |name: &str| name.split('-').filter(|word| *word == ordinal).count();
    (count(&service.meta.name) > count(set)).then_some(pod)
}

/// Pairs of StatefulSets in different databases, of which the first one names exactly one pod of
/// the second.
fn find_links(snapshot: &Snapshot, criteria: &Criteria) -> Vec<[Uid; 2]> {
    let index = Index::new(snapshot);
    let mut links = HashSet::new();
    let is_probed = |set: &&Workload| {
        index
            .members(set)
            .into_iter()
            .any(|pod| index.outputs(pod).next().is_some())
    };
    let mut probed = snapshot.databases();
    probed.retain(|sets| sets.iter().any(is_probed));
    let (examined, _) = snapshot.split_by_size(probed);
    for sets in examined {
        let database = DatabaseContext::new(&index, &sets);
        let own = database.first().workload;
        let Some(scope) = scope_of(own) else {
            continue;
        };
        let (_, topology) = members::read(&database, criteria);
        let hosts = foreign_hosts(&topology, &database);
        let others = snapshot.workloads.iter().filter(|set| {
            !hosts.is_empty()
                && set.meta.namespace == own.meta.namespace
                && !own.is_in_database_of(set)
                && (!is_annotated(own) || !is_annotated(set))
                && scope_of(set).as_ref() == Some(&scope)
        });
        let pods: Vec<(&Workload, &Pod)> = others
            .flat_map(|set| index.members(set).into_iter().map(move |pod| (set, pod)))
            .collect();
        for host in hosts {
            let service = host
                .split('.')
                .next()
                .and_then(|name| index.service(own.meta.namespace.as_str(), name));
            let service =
                service.filter(|service| service.is_host(host) && !service.selector.is_empty());
            let is_selected =
                |pod: &Pod| service.is_some_and(|service| service.selects_labels(&pod.meta.labels));
            if let [(set, pod)] = pods
                .iter()
                .filter(|(_, pod)| pod.is_host(host) || is_selected(pod))
                .collect::<Vec<_>>()[..]
                && !is_impersonated(pod, host, &topology)
                && (!is_only_announced(pod, host, &topology)
                    || may_follow(&index, set, pod, &database, criteria))
            {
                links.insert([own.meta.uid.clone(), set.meta.uid.clone()]);
            }
        }
    }
    let mut links = Vec::from_iter(links);
    links.sort();
    links
}

/// Whether nothing but the name that a follower has chosen relates a pod to a database.
fn is_only_announced(pod: &Pod, host: &str, topology: &Topology) -> bool {
    let is_proven = topology.members.iter().any(|member| {
        member.source.as_deref() == Some(host)
            || member
                .follower_addresses
                .iter()
                .any(|(_, address)| pod.ip.as_ref() == Some(address))
    });
    let mut names = topology
        .members
        .iter()
        .flat_map(|member| member.followers.iter().flatten());
    !is_proven && names.any(|name| name.split(HOST_SEPARATORS).any(|word| word == host))
}

/// Whether a pod of `set` itself reports that it replicates from `database`, or has yet to be
/// queried.
fn may_follow<'a>(
    index: &'a Index<'a>,
    set: &'a Workload,
    pod: &'a Pod,
    database: &DatabaseContext<'_>,
    criteria: &Criteria,
) -> bool {
    if index.outputs(pod).next().is_none() {
        let (engine, _) = engines::recognise(set, criteria.engine.as_deref());
        return engines::container(engine, set, pod, None).is_some_and(|name| pod.runs(&name));
    }

    let (_, topology) = members::read(&DatabaseContext::new(index, &[set]), criteria);
    let Some(source) = topology
        .member(&pod.name())
        .and_then(|member| member.source.as_deref())
    else {
        return false;
    };
    let services = index.services_in(pod.meta.namespace.as_str());
    let service = services
        .iter()
        .find(|service| service.is_host(source) || service.cluster_ip == source);
    database
        .pods()
        .any(|own| own.is_host(source) || service.is_some_and(|service| service.selects(own)))
}

/// Whether only followers at other addresses than that of the pod call themselves `host`.
fn is_impersonated(pod: &Pod, host: &str, topology: &Topology) -> bool {
    let members = &topology.members;
    if members
        .iter()
        .any(|member| member.source.as_deref() == Some(host))
    {
        return false;
    }
    let addresses: Vec<&String> = members
        .iter()
        .flat_map(|member| &member.follower_addresses)
        .filter(|(name, _)| name.split(HOST_SEPARATORS).any(|word| word == host))
        .map(|(_, address)| address)
        .collect();
    !addresses.is_empty() && pod.ip.as_ref().is_none_or(|ip| !addresses.contains(&ip))
}

/// The words in the reports of the members that may be hosts outside their database. A standby
/// cluster is a database of its own.
fn foreign_hosts<'t>(topology: &'t Topology, database: &DatabaseContext<'_>) -> Vec<&'t str> {
    if topology
        .members
        .iter()
        .any(|member| member.role.value() == Some(&Role::StandbyLeader))
    {
        return Vec::new();
    }
    let sources = topology.members.iter().flat_map(|member| {
        member
            .source
            .iter()
            .chain(member.followers.iter().flatten())
    });
    let listed = topology
        .listed_hosts
        .iter()
        .chain(topology.members_without_pod.value().into_iter().flatten());
    let texts = sources.chain(&topology.upstream).chain(listed);
    let words = texts.flat_map(|text| text.split(HOST_SEPARATORS));
    words
        .filter(|word| !database.pods().any(|pod| pod.is_host(word)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ContainerSpec, OwnerReference};

    /// A StatefulSet with its own Service, and template labels written as `key=value`.
    fn set(name: &str, image: &str, labels: &[&str]) -> Workload {
        let mut set = Workload {
            service: name.to_owned(),
            ..Workload::default()
        };
        (set.meta.name, set.meta.uid) = (name.to_owned(), name.into());
        set.template.containers = vec![ContainerSpec {
            image: image.to_owned(),
            ..ContainerSpec::default()
        }];
        let pairs = labels.iter().filter_map(|label| label.split_once('='));
        set.template.labels = pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        set
    }

    fn databases(workloads: impl IntoIterator<Item = Workload>) -> Vec<String> {
        let mut snapshot = Snapshot {
            workloads: workloads.into_iter().collect(),
            ..Snapshot::default()
        };
        group_by_objects(&mut snapshot);
        snapshot
            .databases()
            .iter()
            .map(|sets| format!("{} {}", sets[0].database_name(), sets.len()))
            .collect()
    }

    #[test]
    fn a_release_joins_only_the_statefulsets_of_one_chart_and_engine() {
        let release = |name, image, app| {
            set(
                name,
                image,
                &["release=shop", "chart=any-1.0", &format!("app={app}")],
            )
        };
        let sets = [
            release("shop-cache-master", "redis:7", "cache"),
            release("shop-cache-replicas", "redis:7", "cache"),
            release("shop-queue", "redis:7", "queue"),
            release("shop-sql", "postgres:17", "cache"),
            release("shop-web", "nginx", "web"),
            release("shop-web-canary", "nginx", "web"),
        ];
        assert_eq!(
            databases(sets),
            [
                "shop-cache 2",
                "shop-queue 1",
                "shop-sql 1",
                "shop-web 1",
                "shop-web-canary 1"
            ]
        );
    }

    #[test]
    fn a_service_stands_for_a_pod_only_with_its_ordinal_in_the_name() {
        let is_dedicated = |name: &str, pod: &str| {
            let mut service = crate::analyze::tests::build::TestCluster::with(|_| {})
                .snapshot
                .services
                .remove(0);
            service.meta.name = name.to_owned();
            service
                .selector
                .insert(POD_NAME_LABEL.to_owned(), pod.to_owned());
            dedicated_pod(&service).is_some()
        };
        assert!(
            is_dedicated("db-announce-0", "db-server-0") && is_dedicated("db-1-external", "db-1")
        );
        assert!(!is_dedicated("db-rw", "db-0") && !is_dedicated("shard-0-rw", "shard-0-0"));
    }

    #[test]
    fn labels_without_a_chart_and_other_namespaces_join_nothing() {
        let plain = |name| set(name, "postgres:17", &["release=prod", "app=postgres"]);
        let mut elsewhere = plain("a");
        elsewhere.meta.namespace = "other".into();
        assert_eq!(
            databases([plain("a"), plain("b"), elsewhere]),
            ["a 1", "b 1", "a 1"]
        );
    }

    #[test]
    fn each_shard_of_an_owner_is_a_database_with_a_unique_name() {
        let owned = |name: &str, shard: &str| {
            let mut set = set(
                name,
                "mongo:8",
                &[&format!("app.kubernetes.io/replset={shard}")],
            );
            set.meta.owners.push(OwnerReference {
                name: "m".into(),
                uid: "1".into(),
                controller: true,
                ..OwnerReference::default()
            });
            set
        };
        let sets = [
            owned("m-rs0", "rs0"),
            owned("m-rs0-arbiter", "rs0"),
            owned("m-rs1", "rs1"),
            owned("m-rs1-arbiter", "rs1"),
        ];
        assert_eq!(databases(sets), ["m-rs0 2", "m-rs1 2"]);
    }
}
