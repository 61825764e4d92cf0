//! A database whose primary has failed with its node, and whose replicas fail their liveness probe
//! without it. Most of the time, none of them responds.

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext};
use crate::engines;
use crate::model::{Code, Finding, Request, Severity, Topology};

/// The only member that has no role for another reason than its probe, if its node is down and no
/// other member is the primary.
pub(crate) fn failed_member<'d, 'a>(
    database: &'d DatabaseContext<'a>,
    topology: &Topology,
) -> Option<&'d OrdinalContext<'a>> {
    if topology.serving().next().is_some() || topology.has_lost_majority {
        return None;
    }
    let now = database.first().index.now();
    let is_unexplained = |one: &&OrdinalContext<'a>| {
        let is_restarting = one.pod.is_some_and(|pod| pod.is_restarted_by_probe(now));
        one.wanted && !topology.has_role(&one.name) && !is_restarting
    };
    let failed = database
        .ordinals()
        .filter(is_unexplained)
        .exactly_one()
        .ok()?;
    failed.node.filter(|node| !node.is_ready())?;
    Some(failed)
}

/// With the answer of any replica, the missing primary has its usual finding.
pub(crate) fn find(
    database: &DatabaseContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Option<Finding> {
    let can_fail_over = engines::by_name(engine)?.promoter.is_some() && database.replicas() > 1;
    if !can_fail_over || database.ordinals().any(|one| topology.has_role(&one.name)) {
        return None;
    }
    let failed = &failed_member(database, topology)?.name;

    let set = database.first();
    let subject = set.workload.database_subject();
    let failover = Request::Failover(set.workload.database_name().into());
    let predicate = "has no member that responds";
    let finding = Finding::new(Severity::Critical, Code::NoPrimary, subject, predicate);
    Some(finding.why("every write fails").option(
        format!(
            "if {failed} was the primary, fail over; that waits for the next start of the others"
        ),
        set.plugin(failover),
    ))
}
