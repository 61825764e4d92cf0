//! MySQL Group Replication. Every member has its own view of the group.

use std::collections::{BTreeMap, BTreeSet};

use super::findings;
use super::probed_pod::{ProbedPod, ProbedPods, version};
use super::server::{GroupRow, Server};
use super::topology::is_caught_up;
use crate::engine_api::answer::identifier;
use crate::engine_api::voting_group::is_majority;
use crate::model::{
    Authority, Code, Finding, Known, Lag, Member, Objection, Role, Rule, Severity, Subject,
    Topology, Variant, Workload,
};
use crate::phrase::{count, few};

/// State of a member that participates in the group.
const ONLINE: &str = "ONLINE";

/// State of a member that the others lost contact with: it counts for the majority until it is
/// expelled.
const UNREACHABLE: &str = "UNREACHABLE";

/// Why the members of the group are unknown.
const NO_MAJORITY: &str = "no member reaches a majority of the group";

/// Builds the topology from the members' views.
pub(super) fn topology(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Topology {
    let primaries: Vec<_> = probed_pods
        .responding()
        .filter(|(_, server)| role(server) == Role::Primary)
        .collect();
    let primary = match primaries.as_slice() {
        [(_, server)] => Some(*server),
        [] | [_, ..] => None,
    };
    let members = probed_pods.iter().map(|probed| match &probed.server {
        Ok(server) => member(probed, server, primary),
        Err(why) => Member::unknown(probed.pod.name(), why),
    });
    Topology {
        authority: Authority::Unknown,
        automatic_failover: None,
        has_lost_majority: false,
        separation: None,
        version: version(probed_pods, primary),
        members: members.collect(),
        sync: None,
        slots: Vec::new(),
        members_without_pod: members_without_pod(probed_pods),
        member_ids: BTreeMap::new(),
        listed_hosts: Vec::new(),
        upstream: None,
        title: Some("MySQL, Group Replication".to_owned()),
        cluster: best_view(probed_pods)
            .map(|rows| format!("group of {}", count(rows.len(), "member"))),
        parts: Vec::new(),
        objections: probed_pods
            .iter()
            .flat_map(|one| objections(probed_pods, one))
            .collect(),
        findings: cluster_findings(workload, probed_pods)
            .into_iter()
            .chain(group_behind(probed_pods))
            .chain(findings::server_findings(probed_pods))
            .collect(),
    }
}

/// Returns the role of a member, as it reports it. Without a majority nothing commits, whatever
/// role it reports.
pub(super) fn role(server: &Server) -> Role {
    let standalone = if server.is_writable {
        Role::Primary
    } else {
        Role::Detached
    };
    let Some(row) = server.own_row() else {
        return standalone;
    };
    if !has_majority(server) {
        return Role::Detached;
    }
    match (row.state.as_str(), row.role.as_str()) {
        (ONLINE, "PRIMARY") if !server.is_on("group_replication_single_primary_mode") => Role::Peer,
        (ONLINE, "PRIMARY") => Role::Primary,
        (ONLINE | "RECOVERING", _) => Role::Replica,
        // A writable server outside its group is a standalone primary.
        _ => standalone,
    }
}

/// Whether a row describes a participating member.
pub(super) fn is_online(row: &GroupRow) -> bool {
    row.state == ONLINE
}

/// Whether the group could make a member its primary without help.
pub(super) fn is_electable(server: &Server) -> bool {
    server.own_row().is_some_and(is_online) && has_majority(server)
}

/// Whether a member reaches the majority of its group.
fn has_majority(server: &Server) -> bool {
    let reachable = server
        .group
        .iter()
        .filter(|row| row.state != UNREACHABLE)
        .count();
    is_majority(reachable, server.group.len())
}

fn member(probed: &ProbedPod<'_>, server: &Server, primary: Option<&Server>) -> Member {
    let role = role(server);
    let state = server.own_row().map(|row| row.state.to_lowercase());
    let state = if has_majority(server) {
        state
    } else {
        Some(describe_minority(server))
    };
    let mut member = Member {
        role: Known::Value(role),
        position: server
            .executed_gtids()
            .map(|history| history.to_string())
            .filter(|position| !position.is_empty()),
        sessions: server.count_sessions(),
        data_directory: server.variable("datadir").map(str::to_owned),
        system_id: server
            .variable("group_replication_group_name")
            .map(str::to_owned),
        replication: state,
        ..Member::unknown(probed.pod.name(), "")
    };
    if role == Role::Replica {
        let online = server.own_row().is_some_and(|row| row.state == ONLINE);
        member.receiving = Some(Known::Value(online));
        member.lag = Some(lag(server, primary, online));
    }
    member
}

fn describe_minority(server: &Server) -> String {
    let reachable = server
        .group
        .iter()
        .filter(|row| row.state != UNREACHABLE)
        .count();
    format!("sees {reachable} of {}", server.group.len())
}

/// Returns the lag. Members have separate binary logs, so bytes are known only when nothing is
/// missing.
fn lag(server: &Server, primary: Option<&Server>, online: bool) -> Lag {
    let all = primary.map(|primary| is_caught_up(primary, server));
    let why = match all {
        Some(Some(true)) => return Lag::NONE,
        Some(Some(false)) if online => {
            if let Some(lag) = primary.and_then(|primary| short_delay(server, primary)) {
                return lag;
            }
            "transactions are queued; Group Replication does not report their size"
        }
        Some(Some(false)) => "recovering",
        Some(None) => "GTIDs are not enabled",
        None => "no primary",
    };
    Lag::unknown(why)
}

/// The lag of a member that has applied a recent transaction. While clients write, some newer ones
/// are always on their way. An old one proves nothing: the primary may have been idle since.
fn short_delay(server: &Server, primary: &Server) -> Option<Lag> {
    let delay_ms = primary
        .now_ms?
        .saturating_sub(server.applied_from_group_ms?);
    Some(Lag::of_timestamps(delay_ms)).filter(Lag::is_short_delay)
}

/// Chooses the view to use: the largest one of a participating member that reaches a majority.
fn best_view<'s>(probed_pods: &'s ProbedPods<'_>) -> Option<&'s [GroupRow]> {
    let views = probed_pods.responding().map(|(_, server)| server);
    let participating = views.filter(|server| role(server) != Role::Detached);
    participating
        .map(|server| server.group.as_slice())
        .max_by_key(|rows| rows.len())
}

/// Finds the row of a pod in a view, by its UUID or, if that is unknown, by its host.
fn row_of<'r>(rows: &'r [GroupRow], probed: &ProbedPod<'_>) -> Option<&'r GroupRow> {
    let uuid = probed.server().and_then(Server::uuid);
    let same = |row: &&GroupRow| match uuid {
        Some(uuid) => row.uuid == uuid,
        None => probed.is_host(&row.host),
    };
    rows.iter().find(same)
}

fn members_without_pod(probed_pods: &ProbedPods<'_>) -> Known<Vec<String>> {
    let Some(rows) = best_view(probed_pods) else {
        return Known::unknown(NO_MAJORITY);
    };
    let unknown = rows
        .iter()
        .filter(|row| !probed_pods.iter().any(|one| row_of(rows, one) == Some(row)));
    let hosts: BTreeSet<String> = unknown.map(|row| identifier(&row.host)).collect();
    Known::Value(hosts.into_iter().collect())
}

/// Returns the blockers for stopping a member: the others must be a majority of the group, and all
/// online.
pub(super) fn objections(probed_pods: &ProbedPods<'_>, target: &ProbedPod<'_>) -> Vec<Objection> {
    let Some(rows) = best_view(probed_pods) else {
        return vec![Rule::Quorum.unknown(NO_MAJORITY).about(target.pod.name())];
    };
    let own = row_of(rows, target);
    let remaining = || rows.iter().filter(|row| Some(*row) != own);
    let not_online: Vec<_> = remaining().filter(|row| row.state != ONLINE).collect();
    let online = remaining().count() - not_online.len();
    let mut found = Vec::new();
    let is_apart = |(probed, server): &(&ProbedPod<'_>, &Server)| {
        role(server) == Role::Peer && row_of(rows, probed).is_none()
    };
    if let Some((probed, _)) = probed_pods.responding().find(is_apart) {
        found.push(
            Rule::Clusters.transient(format!("{} accepts writes in another group", probed.name())),
        );
    }
    if let Some(row) = not_online.first() {
        let why = format!("{} is {}", identifier(&row.host), row.state.to_lowercase());
        found.push(Rule::Quorum.transient(why));
    }
    if own.is_some() && !is_majority(online, rows.len() - 1) {
        let why = format!(
            "{online} of {} would remain online, which is no majority",
            rows.len() - 1
        );
        found.push(Rule::Quorum.transient(why));
    }
    found
        .into_iter()
        .map(|one| one.about(target.pod.name()))
        .collect()
}

/// A group that was bootstrapped from a member with older data: a server outside has transactions
/// of the group that it lacks.
fn group_behind(probed_pods: &ProbedPods<'_>) -> Option<Finding> {
    let (writer, group) = probed_pods
        .responding()
        .find(|(_, server)| matches!(role(server), Role::Primary | Role::Peer))?;
    probed_pods
        .responding()
        .filter(|(_, server)| role(server) == Role::Detached)
        .find_map(|(probed, server)| {
            let extra = server
                .difference(group)?
                .without_origin(server.uuid(), server.id);
            let other = probed.name();
            let predicate = "is the primary with older data than a member outside the group";
            let evidence = format!("{other} also has {extra}");
            (!extra.is_empty()).then(|| {
                Finding::new(
                    Severity::Critical,
                    Code::PrimaryBehind,
                    writer.pod,
                    predicate,
                )
                .evidence(evidence)
            })
        })
}

/// Returns the findings about the group.
fn cluster_findings(workload: &Workload, probed_pods: &ProbedPods<'_>) -> Vec<Finding> {
    let rows = best_view(probed_pods).unwrap_or_default();
    let down = rows.iter().filter(|row| row.state != ONLINE).map(|row| {
        let named = probed_pods
            .iter()
            .find(|one| row_of(rows, one) == Some(row));
        let name = named.map_or_else(|| identifier(&row.host), |one| one.name().to_owned());
        let (severity, code) = match row.state.as_str() {
            "RECOVERING" => (Severity::Note, Code::MembersChanging),
            _ => (Severity::Warning, Code::MemberDown),
        };
        Finding::new(
            severity,
            code,
            Subject::Pod(name.into()),
            format!("is {} in its group", row.state.to_lowercase()),
        )
        .why("it counts for the majority but does not participate")
    });
    let lost: Vec<_> = probed_pods
        .responding()
        .filter(|(_, server)| !server.group.is_empty() && !has_majority(server))
        .map(|(probed, server)| format!("{} {}", probed.name(), describe_minority(server)))
        .collect();
    let lost = (!lost.is_empty() && rows.is_empty()).then(|| {
        Finding::sentence(
            Severity::Critical,
            Code::MemberNotServing,
            workload.database_subject(),
            format!(
                "the group of {} has no majority",
                workload.database_display()
            ),
        )
        .evidence(few(&lost))
        .variant(Variant::NoMajority)
        .why("writes block until a majority of members is back")
    });
    lost.into_iter().chain(down).collect()
}
