//! Members that a lower `replicas` has removed, although the database cannot work without them.

use itertools::Itertools;

use crate::analyze::facts::OrphanedClaim;
use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::names;
use crate::model::{
    Change, Code, Command, Finding, Known, Member, Resource, Role, Severity, Topology, Verb, Volume,
};

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    topology: &Topology,
    orphaned: &[OrphanedClaim],
    findings: &mut Vec<Finding>,
) {
    let set = context.workload;
    let (ordinals, what) = if topology
        .findings
        .iter()
        .any(|finding| finding.code == Code::NoPrimary)
    {
        let listed = topology.members_without_pod.value().into_iter().flatten();
        (
            removed_ordinals(context, listed),
            "the remaining members have no quorum",
        )
    } else if lacks_source(database, topology) && !context.has_run() {
        (
            possible_primaries(context, topology, orphaned),
            "only replicas remain",
        )
    } else if lacks_data(database, topology) {
        let has_pvc = |ordinal: &u32| orphaned.iter().any(|one| one.ordinal == *ordinal);
        (
            (set.ordinals().end..u32::MAX).take_while(has_pvc).collect(),
            "the data that is unavailable may be there",
        )
    } else {
        return;
    };
    let Some(last) = ordinals
        .last()
        .filter(|_| context.index.has_read(Resource::Claims))
    else {
        return;
    };
    let pods = names::list(
        &ordinals
            .iter()
            .map(|ordinal| set.pod_name(*ordinal).0)
            .collect::<Vec<_>>(),
    );
    let predicate = format!("was scaled to {}, which removed {pods}", set.replicas);
    let finding = Finding::new(
        Severity::Critical,
        Code::ScaledAway,
        context.workload,
        predicate,
    )
    .evidence(what);
    let replicas = last.saturating_sub(set.first_ordinal).saturating_add(1);
    let is_kept = |ordinal: &u32| {
        orphaned
            .iter()
            .any(|one| one.ordinal == *ordinal && one.claim.phase == "Bound")
    };
    findings.push(match ordinals.iter().find(|ordinal| !is_kept(ordinal)) {
        None => finding
            .why("the orphaned PVCs may have the newest data: do not delete them")
            .option(
                format!("scale back to {replicas}"),
                context.change(Change::Scale {
                    set: set.name(),
                    replicas,
                }),
            ),
        Some(empty) => {
            let finding = finding.why(format!(
                "{} has no PVC, so it would start empty",
                set.pod_name(*empty)
            ));
            match released_volume(context, *empty) {
                Some(volume) => finding.option(
                    format!(
                        "bind a new PVC of the old name to pv/{}, then scale back to {replicas}",
                        volume.meta.name
                    ),
                    Command::read(Verb::Get, "pv {} -o yaml", &[&volume.meta.name]),
                ),
                None => finding.option(
                    "continue with the data of the remaining members, or restore a backup",
                    None,
                ),
            }
        }
    });
}

/// Whether all members are replicas, and one of them is not known to follow another.
fn lacks_source(database: &DatabaseContext<'_>, topology: &Topology) -> bool {
    let is_replica = |member: &Member| member.role == Known::Value(Role::Replica);
    let follows_member = |member: &Member| {
        member
            .source
            .iter()
            .any(|host| database.ordinals().any(|ordinal| ordinal.is_host(host)))
    };
    topology.upstream.is_none()
        && external_source(database, topology).is_none()
        && database
            .ordinals()
            .all(|ordinal| topology.member(&ordinal.name).is_some_and(is_replica))
        && !topology.members.iter().all(follows_member)
}

/// Whether data is unavailable although all pods run.
fn lacks_data(database: &DatabaseContext<'_>, topology: &Topology) -> bool {
    let is_about_data = |code| {
        matches!(
            code,
            Code::DataUnserved | Code::SlotsUnserved | Code::ShardsUnassigned
        )
    };
    topology
        .findings
        .iter()
        .any(|one| one.severity == Severity::Critical && is_about_data(one.code))
        && database
            .ordinals()
            .all(|ordinal| topology.has_role(&ordinal.name))
}

/// The source of all members, if it is neither the name of a pod or a Service here, nor an address
/// that a pod may have had.
pub(crate) fn external_source<'t>(
    database: &DatabaseContext<'_>,
    topology: &'t Topology,
) -> Option<&'t str> {
    let (members, set) = (&topology.members, database.first());
    let host = members.first()?.source.as_deref()?;
    let name = host.split('.').next()?;
    let is_local = host.parse::<std::net::IpAddr>().is_ok()
        || set
            .index
            .service(set.namespace(), name)
            .is_some_and(|service| service.is_host(host))
        || database
            .sets
            .iter()
            .any(|set| set.workload.ordinal_of(name).is_some());
    (!is_local
        && members
            .iter()
            .all(|member| member.source.as_deref() == Some(host)))
    .then_some(host)
}

/// The ordinals above the range that these hosts or names of members mention, in ascending order.
fn removed_ordinals<'t>(
    context: &SetContext<'_>,
    texts: impl Iterator<Item = &'t String>,
) -> Vec<u32> {
    let set = context.workload;
    let words = texts.flat_map(|text| text.split([' ', '.', '(', ')', '@', ':']));
    let ordinals = words
        .filter_map(|word| set.ordinal_of(word))
        .filter(|ordinal| *ordinal >= set.ordinals().end);
    ordinals.sorted().dedup().collect()
}

/// The removed members that the others still name; otherwise the removed ordinals that have left a
/// trace.
fn possible_primaries(
    context: &SetContext<'_>,
    topology: &Topology,
    orphaned: &[OrphanedClaim],
) -> Vec<u32> {
    let sources = topology
        .members
        .iter()
        .filter_map(|member| member.source.as_ref());
    let named = removed_ordinals(context, sources.chain(&topology.listed_hosts));
    if !named.is_empty() || !topology.listed_hosts.is_empty() {
        return named;
    }
    let has_trace = |ordinal: &u32| {
        orphaned.iter().any(|one| one.ordinal == *ordinal)
            || released_volume(context, *ordinal).is_some()
            || *ordinal == context.workload.first_ordinal
    };
    (context.workload.ordinals().end..u32::MAX)
        .take_while(has_trace)
        .collect()
}

fn released_volume<'a>(context: &SetContext<'a>, ordinal: u32) -> Option<&'a Volume> {
    let pod = context.workload.pod_name(ordinal);
    context
        .workload
        .claim_templates
        .iter()
        .find_map(|template| {
            let volumes = context
                .index
                .volumes_of(context.namespace(), &format!("{}-{pod}", template.name));
            volumes.iter().copied().find(|volume| volume.is_unused())
        })
}
