//! The connection poolers of databases. Their pods may belong to any workload of the namespace.

use std::collections::BTreeSet;

use super::probes::PendingProbe;
use super::{Collected, Keep, POD_LABEL, ReadRequest, read};
use crate::analyze::facts::poolers::{proxy, proxy_kind};
use crate::analyze::is_for_writes;
use crate::cluster::{Cluster, ClusterError, Filter, Scope};
use crate::engines::{self, pgbouncer, pgpool};
use crate::model::{Namespace, Pod, Resource, Service, Snapshot, Workload};
use crate::wire;

/// The selected StatefulSets whose clients may use a pooler.
fn pooled<'s>(snapshot: &'s Snapshot, request: &ReadRequest) -> impl Iterator<Item = &'s Workload> {
    snapshot.workloads.iter().filter(|set| {
        engines::recognise(set, request.engine.as_deref())
            .0
            .has_postgres_poolers
    })
}

fn namespaces(snapshot: &Snapshot, request: &ReadRequest) -> BTreeSet<Namespace> {
    pooled(snapshot, request)
        .map(|set| set.meta.namespace.clone())
        .collect()
}

/// The Services of a namespace through which a member may log in: those of members and of proxies.
fn login_services(
    snapshot: &Snapshot,
    request: &ReadRequest,
    namespace: &Namespace,
) -> Vec<Service> {
    let sets: Vec<&Workload> = pooled(snapshot, request)
        .filter(|set| set.meta.namespace == *namespace)
        .collect();
    let members = snapshot.pods_of(&sets);
    let is_used = |service: &&Service| {
        proxy_kind(service).is_some()
            || is_for_writes(service)
            || members.iter().any(|pod| service.selects(pod))
    };
    snapshot
        .services
        .iter()
        .filter(|service| service.meta.namespace == *namespace)
        .filter(is_used)
        .cloned()
        .collect()
}

/// Adds the pods of no StatefulSet that run PgBouncer or are behind [`login_services`], with one
/// request for each namespace that has PostgreSQL.
pub(super) async fn read_pods(
    cluster: &Cluster,
    request: &ReadRequest,
    keep: Keep,
    collected: &mut Collected,
) -> Result<(), ClusterError> {
    let others = format!("!{POD_LABEL}");
    for namespace in namespaces(&collected.snapshot, request) {
        let services = login_services(&collected.snapshot, request, &namespace);
        let is_needed = |pod: &Pod| {
            pgbouncer::container(pod).is_some()
                || services.iter().any(|service| service.selects(pod))
        };
        let filter = Filter {
            labels: Some(&others),
            fields: None,
        };
        let pods = read::<wire::Pod>(cluster, &Scope::One(namespace), filter, keep)
            .await
            .map(|mut all| {
                all.snapshot.pods.retain(is_needed);
                let Collected {
                    snapshot, objects, ..
                } = &mut all;
                objects.retain(|object| {
                    snapshot
                        .pods
                        .iter()
                        .any(|pod| object["metadata"]["uid"] == pod.meta.uid.as_str())
                });
                all
            });
        collected.merge_or_record_gap(Resource::Pods, pods)?;
    }
    Ok(())
}

/// The queries to each PgBouncer that runs, and through each Pgpool-II.
pub(super) fn pending_probes(snapshot: &Snapshot, request: &ReadRequest) -> Vec<PendingProbe> {
    let namespaces = namespaces(snapshot, request);
    let is_new = |pod: &&Pod| {
        snapshot
            .probes
            .iter()
            .all(|output| output.pod_uid != pod.meta.uid)
    };
    let near = snapshot
        .pods
        .iter()
        .filter(|pod| namespaces.contains(&pod.meta.namespace));
    let of_pgbouncer = near.filter_map(|pod| {
        Some((
            pod,
            pgbouncer::container(pod).filter(|name| pod.runs(name))?,
        ))
    });
    let of_pgbouncer = of_pgbouncer
        .filter(|(pod, _)| is_new(pod))
        .map(|(pod, container)| PendingProbe::new(snapshot, pod, pgbouncer::probe(container)));
    let through_pgpool = pooled(snapshot, request).filter_map(|set| {
        let service = proxy(snapshot, set).filter(|service| service.host().ends_with("pgpool"))?;
        let pod = snapshot
            .pods_of(&[set])
            .into_iter()
            .find(|pod| pod.is_ready())?;
        let engine = engines::recognise(set, request.engine.as_deref()).0;
        let container = engines::container(engine, set, pod, request.container.as_deref())?;
        let probe = pgpool::probe(&container, &service);
        Some(PendingProbe::new(snapshot, pod, probe))
    });
    of_pgbouncer.chain(through_pgpool).collect()
}
