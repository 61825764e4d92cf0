//! Galera Cluster: every member is writable as long as it belongs to the Primary Component, which
//! has quorum.

use std::collections::BTreeMap;

use super::findings;
use super::probed_pod::{ProbedPod, ProbedPods, version};
use super::server::Server;
use crate::engine_api::answer::identifier;
use crate::model::{
    Authority, Code, Finding, Known, Member, Objection, Role, Rule, Severity, Topology, Variant,
    Workload,
};
use crate::phrase::few;

/// `wsrep_local_state_comment` of a member that is in sync and not a donor.
pub(super) const SYNCED: &str = "Synced";

/// `wsrep_cluster_status` of members in the Primary Component.
pub(super) const PRIMARY: &str = "Primary";

/// Builds the topology from the members' answers.
pub(super) fn topology(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Topology {
    let sizes: Vec<_> = probed_pods
        .responding()
        .filter(|(_, server)| is_serving(server))
        .map(|(_, server)| size(server))
        .collect();
    let members = probed_pods.iter().map(|probed| match &probed.server {
        Ok(server) => member(probed, server),
        Err(why) => Member::unknown(probed.pod.name(), why),
    });
    Topology {
        authority: Authority::Unknown,
        automatic_failover: None,
        has_lost_majority: false,
        separation: None,
        version: version(probed_pods, None),
        members: members.collect(),
        sync: None,
        slots: Vec::new(),
        members_without_pod: Known::unknown("Galera reports only the number of members"),
        member_ids: BTreeMap::new(),
        listed_hosts: Vec::new(),
        upstream: None,
        title: Some(title(probed_pods).to_owned()),
        cluster: sizes
            .first()
            .and_then(|size| Some(format!("cluster of {}, {PRIMARY}", (*size)?))),
        parts: Vec::new(),
        objections: probed_pods
            .iter()
            .flat_map(|target| objections(probed_pods, target))
            .collect(),
        findings: cluster_findings(workload, probed_pods)
            .into_iter()
            .chain(findings::server_findings(probed_pods))
            .collect(),
    }
}

/// Returns the name of the product.
fn title(probed_pods: &ProbedPods<'_>) -> &'static str {
    let percona = |server: &Server| {
        server
            .variable("version_comment")
            .is_some_and(|comment| comment.contains("XtraDB Cluster"))
    };
    let is_percona = probed_pods.responding().any(|(_, server)| percona(server));
    if is_percona {
        "Percona XtraDB Cluster"
    } else {
        "MariaDB Galera"
    }
}

/// Returns the number of members in the server's component.
pub(super) fn size(server: &Server) -> Option<usize> {
    server.status("wsrep_cluster_size")?.parse().ok()
}

/// Returns the node state as the member reports it.
pub(super) fn state(server: &Server) -> Option<&str> {
    server.status("wsrep_local_state_comment")
}

/// Whether a member belongs to the Primary Component and accepts queries.
pub(super) fn is_serving(server: &Server) -> bool {
    server.status("wsrep_cluster_status") == Some(PRIMARY)
        && server.status("wsrep_ready") == Some("ON")
}

fn member(probed: &ProbedPod<'_>, server: &Server) -> Member {
    let is_member = server.is_galera() && is_serving(server);
    Member {
        name: server
            .variable("wsrep_node_name")
            .filter(|name| *name != probed.name())
            .map(identifier),
        role: Known::Value(if is_member {
            Role::Peer
        } else {
            Role::Detached
        }),
        shown_as: state(server).map(identifier),
        position: server.status("wsrep_last_committed").map(identifier),
        sessions: server.count_sessions(),
        data_directory: server.variable("datadir").map(str::to_owned),
        system_id: server.status("wsrep_cluster_state_uuid").map(identifier),
        replication: server.status("wsrep_cluster_status").map(identifier),
        ..Member::unknown(probed.pod.name(), "")
    }
}

/// Returns the blockers for stopping a member: all others must respond, belong to the Primary
/// Component and be in sync.
pub(super) fn objections(probed_pods: &ProbedPods<'_>, target: &ProbedPod<'_>) -> Vec<Objection> {
    let remaining = || probed_pods.except(target.name());
    let mut found = Vec::new();
    for one in remaining() {
        match &one.server {
            Err(why) => {
                found.push(Rule::Quorum.unknown(format!("{} does not respond: {why}", one.name())));
            }
            Ok(server) if !is_serving(server) => {
                found.push(
                    Rule::Quorum.transient(format!("{} does not accept queries", one.name())),
                );
            }
            Ok(server) if state(server) != Some(SYNCED) => {
                let state =
                    state(server).map_or_else(|| "in an unknown state".to_owned(), identifier);
                found.push(Rule::Quorum.transient(format!("{} is {state}", one.name())));
            }
            Ok(_) => {}
        }
    }
    if remaining().next().is_none() {
        found.push(Rule::LastCopy.transient("no other member has a pod"));
    }
    let serving = probed_pods
        .responding()
        .filter(|(_, server)| is_serving(server))
        .count();
    let own = target
        .server
        .as_ref()
        .ok()
        .filter(|server| is_serving(server))
        .and_then(size);
    if let Some(size) = own.filter(|size| *size < serving) {
        let why = format!(
            "its cluster has only {size} of the {serving} members: there are several clusters"
        );
        found.push(Rule::LastCopy.transient(why));
    }
    found
        .into_iter()
        .map(|one| one.about(target.pod.name()))
        .collect()
}

/// The evidence that members which all respond do not reach each other.
fn describe_partition(probed_pods: &ProbedPods<'_>) -> Option<String> {
    let sizes: Option<Vec<usize>> = probed_pods
        .iter()
        .map(|probed| size(probed.server()?))
        .collect();
    let largest = sizes?
        .into_iter()
        .max()
        .filter(|size| (1..probed_pods.len()).contains(size))?;
    Some(format!(
        "{} members run, in partitions of at most {largest}",
        probed_pods.len()
    ))
}

/// Returns the findings about the cluster.
fn cluster_findings(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let mut found = Vec::new();
    let serving: Vec<_> = probed_pods
        .responding()
        .filter(|(_, server)| is_serving(server))
        .collect();
    let subject = workload.database_subject();
    if serving.is_empty() && probed_pods.responding().next().is_some() {
        let unresponsive = probed_pods.iter().any(|probed| probed.server.is_err());
        let which = if unresponsive { " that responds" } else { "" };
        let message = format!("no member of {subject}{which} is in the Primary Component");
        let why = if probed_pods
            .iter()
            .any(|probed| probed.server.is_err() && probed.pod.is_ready())
        {
            "ready members that do not respond may be in it: a bootstrap could then split the \
             cluster"
        } else {
            "queries fail until a majority of members is connected or the most advanced member is \
             bootstrapped"
        };
        found.push(
            Finding::sentence(
                Severity::Critical,
                Code::MemberNotServing,
                &subject,
                message,
            )
            .optional_evidence(describe_partition(probed_pods))
            .variant(Variant::NoMajority)
            .why(why),
        );
    }
    let names = |wanted| {
        few(&serving
            .iter()
            .filter(|(_, server)| size(server) == Some(wanted))
            .map(|(probed, _)| probed.name())
            .collect::<Vec<_>>())
    };
    // The sizes also differ while a member joins, but then they add up to more than all members.
    let sizes = || serving.iter().filter_map(|(_, server)| size(server));
    if let Some((smallest, largest)) = sizes()
        .min()
        .zip(sizes().max())
        .filter(|(one, other)| one.saturating_add(*other) <= serving.len())
    {
        let predicate = "is split into several Primary Components";
        let evidence = format!("of sizes {smallest} ({}) and {largest}", names(smallest));
        let why = "each accepts writes that the others do not have";
        found.push(
            Finding::new(Severity::Critical, Code::TwoPrimaries, &subject, predicate)
                .evidence(evidence)
                .why(why),
        );
    }
    for (probed, server) in probed_pods.responding() {
        let state = state(server).map_or_else(|| "in an unknown state".to_owned(), identifier);
        if !is_serving(server) && !serving.is_empty() {
            let predicate = "does not accept queries";
            let evidence = format!("it is {state}, outside the Primary Component");
            found.push(
                Finding::new(
                    Severity::Warning,
                    Code::MemberNotServing,
                    probed.pod,
                    predicate,
                )
                .evidence(evidence)
                .variant(Variant::NoMajority)
                .why("its clients get errors"),
            );
        } else if is_serving(server) && state != SYNCED {
            let predicate = format!("is {state}");
            let why =
                "it is a state transfer donor or is catching up: no other member is safe to stop";
            found.push(
                Finding::new(Severity::Note, Code::MembersChanging, probed.pod, predicate).why(why),
            );
        }
    }
    found
}
