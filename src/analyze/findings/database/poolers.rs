//! Connection poolers and proxies that keep writes from the primary.

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::poolers::{PoolWay, Pooler, RoutedPool, proxy};
use crate::analyze::facts::route::{is_for_writes, suggests_reads};
use crate::engines::pgbouncer::Pool;
use crate::engines::pgpool;
use crate::model::{Change, Code, Finding, PodName, Role, Severity, Subject, Topology};
use crate::phrase::few;

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    // A switchover pauses them, and moves their route.
    if database.sets.iter().any(SetContext::has_active_run) {
        return;
    }
    findings.extend(database.poolers.iter().filter_map(find_paused));
    let mut primaries = topology.primaries();
    let Some(primary) = primaries.next().filter(|_| primaries.next().is_none()) else {
        return;
    };
    findings.extend(
        database
            .poolers
            .iter()
            .filter_map(|pooler| find_misrouted(pooler, topology, &primary.pod)),
    );
    findings.extend(find_broken_proxy(context, &primary.pod));
}

fn find_paused(pooler: &Pooler<'_>) -> Option<Finding> {
    let paused: Vec<&Pool> = pooler
        .pools
        .iter()
        .map(|one| &one.pool)
        .filter(|pool| pool.is_paused)
        .collect();
    let (names, statement) = match paused.first()? {
        first if first.is_fallback() => ("all databases".to_owned(), "RESUME".to_owned()),
        first => (
            few(&paused.iter().map(|pool| &pool.name).collect::<Vec<_>>()),
            format!("RESUME {} (or RESUME, if all are paused)", first.name),
        ),
    };
    let finding = Finding::new(
        Severity::Critical,
        Code::PoolerPaused,
        pooler.pod,
        format!("has paused {names} in PgBouncer"),
    );
    Some(
        finding
            .why("its clients wait, and fail after query_wait_timeout")
            .option(
                "if a run of this program was killed, wait: its pause ends by itself within 90 s",
                None,
            )
            .option(
                format!("otherwise, once its reason is over, run {statement} on the admin console"),
                None,
            ),
    )
}

/// A pooler with a pool for the primary uses its other ones for reads, and so does one whose names
/// say that.
fn find_misrouted(pooler: &Pooler<'_>, topology: &Topology, primary: &PodName) -> Option<Finding> {
    let is_replica = |pod: &PodName| {
        topology
            .member(pod)
            .is_some_and(|member| member.role.value() == Some(&Role::Replica))
    };
    let is_misrouted = |one: &RoutedPool<'_>| {
        let is_for_primary = match one.way {
            PoolWay::Local => false,
            PoolWay::Member => true,
            // A Service for writes has a finding of its own.
            PoolWay::Service(service) => {
                !suggests_reads(&service.meta.name) && !is_for_writes(service)
            }
        };
        is_for_primary
            && !suggests_reads(&one.pool.name)
            && matches!(&one.members[..], [only] if is_replica(only))
    };
    let first = pooler.pools.first().filter(|_| {
        pooler.pools.iter().all(is_misrouted) && !suggests_reads(&pooler.pod.meta.name)
    })?;
    let predicate = format!(
        "has a PgBouncer that connects only to {}, a replica",
        first.members.first()?
    );
    let finding = Finding::new(
        Severity::Critical,
        Code::PoolerMisrouted,
        pooler.pod,
        predicate,
    );
    Some(
        finding
            .evidence(format!("host={}", first.pool.host))
            .why("writes through it fail")
            .option(
                format!("set its host to a Service that selects the primary, {primary}"),
                None,
            ),
    )
}

fn find_broken_proxy(context: &SetContext<'_>, primary: &PodName) -> Option<Finding> {
    let why = context
        .pods()
        .flat_map(|pod| context.index.outputs(pod))
        .find_map(pgpool::failure)?;
    let recipient = proxy(context.index.snapshot(), context.workload)?;
    let service = recipient.host();
    let predicate = format!("passes no writes to the primary, {primary}");
    let finding = Finding::new(
        Severity::Critical,
        Code::PoolerMisrouted,
        Subject::Service(service.to_owned()),
        predicate,
    );
    let selector = &context
        .index
        .service(context.namespace(), service)?
        .selector;
    let restart = Some(context.change(Change::RestartProxy(selector.clone())));
    let action = "unless a failover has just begun, restart Pgpool-II, so that it looks for the \
                  primary again";
    Some(
        finding
            .evidence(why)
            .why("its clients cannot write")
            .option(action, restart),
    )
}
