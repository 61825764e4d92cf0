//! The facts about a StatefulSet as a whole.

use std::collections::BTreeSet;

use super::context::{DatabaseContext, SetContext};
use super::leadership::is_leader;
use super::reach::Reach;
use super::{Assessment, Head, PdbSummary, Rollout, ServiceSummary, owners, poolers, rows};
use crate::analyze::names;
use crate::model::{
    ClaimPolicy, Known, Member, Pdb, PodManagement, PodName, Recognised, Resource, Role, Sessions,
    Topology, UpdateStrategy,
};

pub(crate) fn head(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    recognised: Recognised,
    topology: &Topology,
    rollout: Rollout,
) -> Head {
    let workload = context.workload;
    let (update_strategy, partition, max_unavailable) = describe_update_strategy(&workload.update);
    let no_pods = context
        .index
        .gap(Resource::Pods)
        .map_or("no pod is running", |gap| &gap.why);
    Head {
        namespace: workload.meta.namespace.clone(),
        name: workload.name(),
        uid: workload.meta.uid.clone(),
        database: workload.database.clone(),
        replicas: workload.replicas,
        ready: ready(context),
        unchecked: super::unchecked::of(database, &recognised, topology),
        first_ordinal: workload.first_ordinal,
        pod_management: match workload.pod_management {
            PodManagement::OrderedReady => "OrderedReady".to_owned(),
            PodManagement::Parallel => "Parallel".to_owned(),
        },
        update_strategy,
        partition,
        max_unavailable,
        when_deleted: policy_name(workload.when_deleted),
        when_scaled: policy_name(workload.when_scaled),
        rollout,
        update_revision: workload.status.update_revision.clone(),
        owner: owners::of(workload),
        engine: recognised,
        version: topology.version.clone(),
        primaries: primaries(topology, no_pods),
        cluster: topology.cluster.clone(),
        automatic_failover: topology.automatic_failover.clone(),
        timeline: timeline(topology),
        sync: topology.sync.clone(),
        sessions: sessions(topology, no_pods),
        service: service_summary(context),
        poolers: poolers::describe(&database.poolers),
        classes: classes(context),
        pinned_to_nodes: pinned_to_nodes(context),
        pdbs: pdb_summaries(context),
        verdict: Assessment::default(),
    }
}

/// Without the pods, the controller's count is the best that is known.
fn ready(context: &SetContext<'_>) -> Option<u32> {
    let status = &context.workload.status;
    if context.lacks_pods() {
        return status.is_reported().then_some(status.ready);
    }
    u32::try_from(
        context
            .desired_ordinals()
            .filter(|ordinal| ordinal.is_ready())
            .count(),
    )
    .ok()
}

fn describe_update_strategy(strategy: &UpdateStrategy) -> (String, Option<u32>, Option<String>) {
    match strategy {
        UpdateStrategy::RollingUpdate {
            partition,
            max_unavailable,
        } => (
            "RollingUpdate".to_owned(),
            Some(*partition).filter(|partition| *partition > 0),
            max_unavailable.clone(),
        ),
        UpdateStrategy::OnDelete => ("OnDelete".to_owned(), None, None),
        UpdateStrategy::Other(name) => (name.clone(), None, None),
    }
}

/// The primary's timeline; `None` if several primaries are on different ones.
fn timeline(topology: &Topology) -> Option<u32> {
    let mut leaders = topology.members.iter().filter(|member| is_leader(member));
    let first = leaders.next()?.timeline;
    if leaders.all(|other| other.timeline == first) {
        first
    } else {
        None
    }
}

fn policy_name(policy: ClaimPolicy) -> String {
    match policy {
        ClaimPolicy::Retain => "Retain".to_owned(),
        ClaimPolicy::Delete => "Delete".to_owned(),
    }
}

/// The members that accept writes. An empty list requires that every member reported its role.
fn primaries(topology: &Topology, no_pods: &str) -> Known<Vec<PodName>> {
    let writes = |member: &&Member| matches!(member.role.value(), Some(Role::Primary | Role::Peer));
    let found: Vec<PodName> = topology
        .members
        .iter()
        .filter(writes)
        .map(|member| member.pod.clone())
        .collect();
    if !found.is_empty() {
        return Known::Value(found);
    }
    if topology.members.is_empty() {
        return Known::unknown(no_pods);
    }
    let unreported = topology
        .members
        .iter()
        .filter_map(|member| Some((member.pod.to_string(), member.role.why()?)));
    not_reported(&unreported.collect::<Vec<_>>(), topology).unwrap_or(Known::Value(Vec::new()))
}

/// Why a total is unknown: names the members that did not report their value.
fn not_reported<T>(unreported: &[(String, &str)], topology: &Topology) -> Option<Known<T>> {
    let (_, why) = unreported.first()?;
    // One reason for all members.
    if unreported.len() == topology.members.len() {
        return Some(Known::unknown(*why));
    }
    let names: Vec<String> = unreported.iter().map(|(name, _)| name.clone()).collect();
    Some(Known::unknown(format!(
        "not reported by {}",
        names::list(&names)
    )))
}

/// The sessions of all members together; unknown if one member's are. The rows and findings give
/// the reasons.
fn sessions(topology: &Topology, no_pods: &str) -> Known<Sessions> {
    if topology.members.is_empty() {
        return Known::unknown(no_pods);
    }
    let mut sum = Sessions::default();
    let mut unreported: Vec<(String, &str)> = Vec::new();
    for member in &topology.members {
        match &member.sessions {
            Known::Value(sessions) => {
                sum.active += sessions.active;
                sum.idle += sessions.idle;
                sum.idle_in_transaction += sessions.idle_in_transaction;
                sum.unclassified += sessions.unclassified;
            }
            Known::Unknown(why) => unreported.push((member.pod.to_string(), why)),
        }
    }
    not_reported(&unreported, topology).unwrap_or(Known::Value(sum))
}

/// The StorageClasses of the existing PVCs, else of the templates.
fn classes(context: &SetContext<'_>) -> Vec<String> {
    let claims = context.ordinals.iter().flat_map(|ordinal| &ordinal.claims);
    let mut classes: BTreeSet<String> = claims.filter_map(|pvc| pvc.claim?.class.clone()).collect();
    if classes.is_empty() {
        classes = context
            .workload
            .claim_templates
            .iter()
            .filter_map(|template| template.class.clone())
            .collect();
    }
    classes
        .into_iter()
        .filter(|class| !class.is_empty())
        .collect()
}

fn pinned_to_nodes(context: &SetContext<'_>) -> Known<bool> {
    if let Some(gap) = context
        .index
        .gap(Resource::Volumes)
        .or(context.index.gap(Resource::Claims))
    {
        return Known::unknown(&gap.why);
    }
    let claims = || context.ordinals.iter().flat_map(|ordinal| &ordinal.claims);
    if claims().all(|pvc| pvc.reach == Reach::Unknown)
        && !context.workload.claim_templates.is_empty()
    {
        return Known::unknown("no ordinal has a volume");
    }
    Known::Value(claims().any(|pvc| pvc.reach.node().is_some()))
}

fn service_summary(context: &SetContext<'_>) -> ServiceSummary {
    let resolving = context
        .desired_ordinals()
        .filter(|ordinal| rows::dns(context, ordinal).is_some())
        .count();
    let resolved_names = match context
        .index
        .gap(Resource::Endpoints)
        .or(context.index.gap(Resource::Pods))
    {
        Some(gap) => Known::unknown(&gap.why),
        None if resolving > 0
            && context
                .service
                .is_some_and(|service| !service.is_headless()) =>
        {
            Known::unknown("it is not headless")
        }
        None => Known::Value(u32::try_from(resolving).unwrap_or(u32::MAX)),
    };
    ServiceSummary {
        name: context.workload.service.clone(),
        resolved_names,
    }
}

fn pdb_summaries(context: &SetContext<'_>) -> Known<Vec<PdbSummary>> {
    if let Some(gap) = context.index.gap(Resource::Pdbs) {
        return Known::unknown(&gap.why);
    }
    let head = |pdb: &Pdb| PdbSummary {
        name: pdb.meta.name.clone(),
        disruptions_allowed: pdb.disruptions_allowed,
        rule: pdb_rule(pdb),
    };
    Known::Value(context.pdbs().into_iter().map(head).collect())
}

pub(crate) fn pdb_rule(pdb: &Pdb) -> String {
    match (&pdb.min_available, &pdb.max_unavailable) {
        (Some(min), _) => format!("minAvailable {min}"),
        (None, Some(max)) => format!("maxUnavailable {max}"),
        // The API server's default.
        (None, None) => "minAvailable 1".to_owned(),
    }
}
