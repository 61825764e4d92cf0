//! The connection poolers of a database. A PgBouncer belongs to it if one of its pools connects to
//! a member, whatever its pod is called.

use itertools::Itertools;

use crate::engines::pgbouncer::{self, Console, Pool};
use crate::model::{
    ContainerName, Endpoint, POOLER_PROBE, Pod, PodName, ProbeOutput, Recipient, Service, Snapshot,
    Workload, is_at,
};
use crate::phrase::{few, list};

/// The last word in the name of a Service that suggests a proxy or a connection pooler.
pub const PROXIES: &[&str] = &[
    "pgbouncer",
    "pooler",
    "pgpool",
    "pgcat",
    "odyssey",
    "proxysql",
    "haproxy",
    "maxscale",
    "router",
    "twemproxy",
];

const RELEASE_LABEL: &str = "app.kubernetes.io/instance";

/// One PgBouncer, with its pools for the database.
pub struct Pooler<'a> {
    pub pod: &'a Pod,
    pub container: &'a ContainerName,
    pub pools: Vec<RoutedPool<'a>>,
    /// Whether it also has pools for other servers.
    pub is_shared: bool,
    /// Why its admin console cannot be used.
    pub refusal: Option<String>,
}

/// A pool, and where its connections go.
pub struct RoutedPool<'a> {
    pub pool: Pool,
    pub way: PoolWay<'a>,
    /// The members that it reaches now.
    pub members: Vec<PodName>,
}

/// What the host of a pool is.
#[derive(Clone, Copy)]
pub enum PoolWay<'a> {
    /// The server in the same pod.
    Local,
    /// The name or the address of a member.
    Member,
    Service(&'a Service),
}

/// Finds the poolers of a database, as far as they were queried.
pub fn poolers<'a>(snapshot: &'a Snapshot, sets: &[&Workload]) -> Vec<Pooler<'a>> {
    let answers = snapshot.probes.iter().filter(|output| {
        output.id == POOLER_PROBE
            && sets
                .iter()
                .any(|set| set.meta.namespace == output.namespace)
    });
    let pooler = |output: &ProbeOutput| {
        let pod = snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.uid == output.pod_uid && pod.meta.deleting.is_none())?;
        let Console { pools, refusal } = pgbouncer::read(&[output], pod).ok()?;
        let (members, total) = (snapshot.pods_of(sets), pools.len());
        let pools: Vec<_> = pools
            .into_iter()
            .filter_map(|pool| route(snapshot, &members, pod, pool))
            .collect();
        Some(Pooler {
            pod,
            container: pgbouncer::container(pod)?,
            is_shared: pools.len() < total,
            pools,
            refusal,
        })
        .filter(|one| !one.pools.is_empty())
    };
    answers.filter_map(pooler).collect()
}

/// Follows the host of a pool; `None` if it leads to no member.
fn route<'a>(
    snapshot: &'a Snapshot,
    members: &[&Pod],
    pooler: &Pod,
    pool: Pool,
) -> Option<RoutedPool<'a>> {
    let (namespace, host) = (&pooler.meta.namespace, pool.host.as_str());
    let is_local =
        host.starts_with(['/', '@']) || ["", "localhost", "127.0.0.1", "::1"].contains(&host);
    let mut labels = host.split('.');
    let name = labels.next().filter(|_| {
        labels
            .next()
            .is_none_or(|label| label == namespace.as_str())
    });
    let service = snapshot.services.iter().find(|service| {
        service.meta.namespace == *namespace
            && (Some(service.meta.name.as_str()) == name || service.cluster_ip == host)
    });
    let way = if is_local {
        PoolWay::Local
    } else {
        service.map_or(PoolWay::Member, PoolWay::Service)
    };
    let is_reached = |member: &&&Pod| match way {
        PoolWay::Local => member.meta.uid == pooler.meta.uid,
        PoolWay::Member => is_at(namespace, &member.meta.name, member.ip.as_deref(), host),
        PoolWay::Service(service) if service.selector.is_empty() => {
            let is_own =
                |one: &&Endpoint| one.namespace == *namespace && one.service == service.meta.name;
            snapshot
                .endpoints
                .iter()
                .filter(is_own)
                .any(|one| member.ip.iter().any(|ip| one.addresses.contains(ip)))
        }
        PoolWay::Service(service) => service.selects_labels(&member.meta.labels),
    };
    let members: Vec<PodName> = members
        .iter()
        .filter(is_reached)
        .map(|member| member.name())
        .collect();
    (!members.is_empty()).then_some(RoutedPool { pool, way, members })
}

/// Describes the way of clients through the poolers, one text for those that are alike: "PgBouncer
/// in 2 pods pool-* -> service/db-rw -> db-0".
pub(super) fn describe(poolers: &[Pooler<'_>]) -> Vec<String> {
    let way = |one: &RoutedPool<'_>| match one.way {
        PoolWay::Local => "its own member".to_owned(),
        PoolWay::Member => list(&one.members),
        PoolWay::Service(service) => {
            format!("service/{} -> {}", service.meta.name, few(&one.members))
        }
    };
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for pooler in poolers {
        let remark = match &pooler.refusal {
            Some(why) => format!("; cannot be paused: {why}"),
            None if pooler.pools.iter().all(|one| one.pool.is_by_session) => {
                "; session pooling".to_owned()
            }
            None => String::new(),
        };
        let (text, name) = (
            pooler.pools.iter().map(way).unique().join(", ") + &remark,
            pooler.pod.meta.name.as_str(),
        );
        match groups.iter_mut().find(|(other, _)| *other == text) {
            Some((_, pods)) => pods.push(name),
            None => groups.push((text, vec![name])),
        }
    }
    groups
        .iter()
        .map(|(text, pods)| format!("{} -> {text}", name(pods)))
        .collect()
}

/// Names the poolers in these pods. The pods of one workload differ only in their last word.
pub fn name(pods: &[&str]) -> String {
    let stem = |pod: &&str| pod.rsplit_once('-').map(|(stem, _)| stem.to_owned());
    match pods.iter().map(stem).all_equal_value() {
        Ok(Some(stem)) if pods.len() > 1 => format!("PgBouncer in {} pods {stem}-*", pods.len()),
        _ => format!("PgBouncer in {}", few(pods)),
    }
}

/// The kind of proxy that the name of a Service suggests.
pub fn proxy_kind(service: &Service) -> Option<&str> {
    let word = service.meta.name.rsplit('-').next()?;
    PROXIES.contains(&word).then_some(word)
}

/// The Service of a proxy in the same release as a StatefulSet. A name proves nothing, so it must
/// lead to pods that run such a proxy, and nowhere else.
pub fn proxy(snapshot: &Snapshot, set: &Workload) -> Option<Recipient> {
    let release = set
        .meta
        .labels
        .get(RELEASE_LABEL)
        .or(set.template.labels.get(RELEASE_LABEL));
    let near = |service: &&Service| service.meta.namespace == set.meta.namespace;
    snapshot.services.iter().filter(near).find_map(|service| {
        let kind = proxy_kind(service)?;
        let is_related = match release {
            Some(name) => service.selector.get(RELEASE_LABEL) == Some(name),
            None => service.meta.name.starts_with(&set.meta.name),
        };
        let is_proxy = |pod: &Pod| service.selects(pod) && runs_proxy(pod, kind);
        if !is_related || !snapshot.pods.iter().any(is_proxy) {
            return None;
        }
        Recipient::service(snapshot, service, is_proxy)
    })
}

fn runs_proxy(pod: &Pod, kind: &str) -> bool {
    if kind == "pooler" && pgbouncer::container(pod).is_some() {
        return true;
    }
    pod.containers.iter().any(|container| {
        let names = [container.image_base(), container.name.as_str()];
        names.iter().any(|name| name.contains(kind))
            && !names.iter().any(|name| name.contains("exporter"))
    })
}
