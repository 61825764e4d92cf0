//! Findings about the cluster as a whole: primaries, replicas, lag, membership.

use std::collections::{BTreeMap, BTreeSet};

use super::Criteria;
use super::context::{DatabaseContext, OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use super::idle::first_sync;
use super::names;
use super::scaled_away::external_source;
use super::slots;
use super::state::STARTUP_GRACE_SECONDS;
use crate::engines;
use crate::model::{
    Answer, Code, DATABASE_ANNOTATION, Finding, Known, Member, Node, PodName, Recognised, Resource, Role, Severity,
    Topology,
};
use crate::phrase;

struct ReplicationCheck<'s, 'a> {
    database: &'s DatabaseContext<'a>,
    topology: &'s Topology,
    replication: &'s ReplicationState<'s>,
    max_lag_bytes: u64,
}

/// The replication state, combined from the reports of all members.
pub(super) struct ReplicationState<'a> {
    pub(super) leadership: Leadership<'a>,
    /// Whether the primary is unknown only because it could not be queried.
    pub(super) is_primary_unqueried: bool,
    /// Members with another timeline or cluster ID than the primary, and a description of the difference.
    pub(super) diverged: Vec<(&'a Member, String)>,
}

impl<'a> ReplicationState<'a> {
    pub(super) fn new(database: &DatabaseContext<'_>, topology: &'a Topology) -> Self {
        let leadership = leadership(database, topology);
        let is_primary_unqueried =
            matches!(&leadership, Leadership::NoneKnown(unknown) if is_primary_unqueried(topology, unknown));
        Self { leadership, is_primary_unqueried, diverged: find_diverged(topology) }
    }

    /// How a member has diverged from the primary, if it has.
    pub(super) fn divergence_of(&self, pod: &PodName) -> Option<&str> {
        self.diverged.iter().find(|(member, _)| member.pod == *pod).map(|(_, how)| how.as_str())
    }
}

pub(super) fn find(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    replication: &ReplicationState<'_>,
    criteria: &Criteria,
    findings: &mut Findings,
) {
    let cluster = ReplicationCheck { database, topology, replication, max_lag_bytes: criteria.max_lag_bytes };
    cluster.check_primaries(findings);
    cluster.check_divergence(findings);
    for member in &topology.members {
        cluster.check_replica(member, findings);
    }
    findings.add_optional(cluster.check_source_addresses());
    cluster.check_sync_standbys(findings);
    slots::find(topology, findings);
    cluster.check_membership(findings);
    for finding in &topology.findings {
        findings.add(finding.clone());
    }
}

pub(super) fn is_disconnected(member: &Member) -> bool {
    member.receiving.as_ref().is_some_and(|receiving| receiving.value() == Some(&false))
}

pub(super) fn is_receiving(member: &Member) -> bool {
    member.receiving.as_ref().is_some_and(|receiving| receiving.value() == Some(&true))
}

/// Whether a member is the primary, or the leader of a standby cluster.
pub(super) fn is_leader(member: &Member) -> bool {
    matches!(member.role.value(), Some(Role::Primary | Role::StandbyLeader))
}

/// The state of the primary role.
pub(super) enum Leadership<'a> {
    /// No member reported a role, or none is running.
    Unknown,
    /// There is exactly one.
    One(&'a Member),
    /// Several members accept writes.
    Several(Vec<&'a Member>),
    /// There is none: every running member reported another role.
    None,
    /// None is known; these members did not report a role.
    NoneKnown(Vec<&'a Member>),
    /// All members are peers; there is no primary.
    Peers,
    /// All members replicate from a primary outside of this database.
    External,
}

fn leadership<'a>(database: &DatabaseContext<'_>, topology: &'a Topology) -> Leadership<'a> {
    if topology.is_peer_cluster() {
        return Leadership::Peers;
    }
    let primaries: Vec<&Member> = topology.primaries().collect();
    if primaries.len() > 1 {
        return Leadership::Several(primaries);
    }
    if let Some(leader) = topology.members.iter().find(|member| is_leader(member)) {
        return Leadership::One(leader);
    }
    if topology.upstream.is_some() {
        return Leadership::External;
    }
    let any_role_known = topology.members.iter().any(|member| member.role.value().is_some());
    if !any_role_known {
        return Leadership::Unknown;
    }
    let running = |member: &&Member| database.ordinal_of(&member.pod).is_some_and(|ordinal| ordinal.pod.is_some());
    let unresponsive: Vec<&Member> =
        topology.members.iter().filter(|member| member.role.value().is_none()).filter(running).collect();
    if unresponsive.is_empty() { Leadership::None } else { Leadership::NoneKnown(unresponsive) }
}

/// Whether nothing indicates a failed primary: all members of unknown role could not be queried, and all others receive changes.
fn is_primary_unqueried(topology: &Topology, unknown: &[&Member]) -> bool {
    unknown.iter().all(|member| member.obstacle.is_some())
        && topology.members.iter().filter(|member| member.role.value().is_some()).all(is_receiving)
}

/// Finds members whose timeline or cluster ID differs from the primary's.
pub(crate) fn find_diverged(topology: &Topology) -> Vec<(&Member, String)> {
    let mut leaders = topology.members.iter().filter(|member| is_leader(member));
    let (Some(leader), None) = (leaders.next(), leaders.next()) else { return Vec::new() };
    let differs = |member: &Member| {
        if let Some((own, other)) = member.system_id.as_ref().zip(leader.system_id.as_ref())
            && own != other
        {
            return Some(format!(
                "has the data of a different cluster than {}: cluster ID {own}, not {other}",
                leader.pod
            ));
        }
        let (own, other) = member.timeline.zip(leader.timeline)?;
        let has_diverged = own > other || (own < other && is_disconnected(member));
        has_diverged.then(|| format!("is on timeline {own}, {} is on {other}", leader.pod))
    };
    topology.members.iter().filter_map(|member| Some((member, differs(member)?))).collect()
}

pub(super) fn pod_finding(severity: Severity, code: Code, member: &Member, predicate: String) -> RawFinding {
    RawFinding::new(severity, code, Kind::Pod, member.pod.as_str(), predicate)
}

/// The old primary of a failover, if it has started again beside the new one.
fn stale_primary(primaries: &[&Member]) -> Option<RawFinding> {
    let [one, other] = primaries else { return None };
    let (old, new) = if one.timeline? < other.timeline? { (one, other) } else { (other, one) };
    let has_replicas = |member: &Member| member.followers.as_ref().map(|followers| !followers.is_empty());
    let is_stale =
        old.system_id == new.system_id && old.timeline < new.timeline && has_replicas(new)? && !has_replicas(old)?;
    let predicate = format!(
        "is a second primary: {} was promoted later (timeline {}), and has the replicas",
        new.pod, new.timeline?
    );
    is_stale.then(|| {
        pod_finding(Severity::Critical, Code::StalePrimary, old, predicate)
            .why("each accepts writes that the other does not have")
            .option(
                format!("if {0} was promoted on purpose, move the Services and clients away from {1}, save what was written to it, then rewind or re-clone it from {0}", new.pod, old.pod),
                None,
            )
            .option(format!("otherwise keep {}: save what was written to {}, then re-clone the others", old.pod, new.pod), None)
    })
}

impl ReplicationCheck<'_, '_> {
    fn workload_finding(&self, severity: Severity, code: Code, predicate: String) -> RawFinding {
        let set = self.database.first().workload;
        let kind = if set.database.is_some() { Kind::Database } else { Kind::Set };
        RawFinding::new(severity, code, kind, set.database_name(), predicate)
    }

    /// Separating the StatefulSets silently would hide a split brain.
    fn with_grouping_hint(&self, why: &str) -> String {
        self.database.first().workload.database.as_ref().map_or_else(|| why.to_owned(), |database| format!(
            "{why}; if the StatefulSets of {} are separate databases, give each its own value of the annotation {DATABASE_ANNOTATION}",
            database.grouped_by
        ))
    }

    fn check_primaries(&self, findings: &mut Findings) {
        match &self.replication.leadership {
            Leadership::None | Leadership::NoneKnown(_)
                if self.topology.findings.iter().any(|one| one.code == Code::NoPrimary) => {}
            Leadership::Unknown | Leadership::One(_) | Leadership::Peers | Leadership::External => {}
            Leadership::Several(primaries) => {
                let on = |member: &Member| member.timeline.map(|timeline| format!(" (timeline {timeline})"));
                let names: Vec<String> = primaries
                    .iter()
                    .map(|member| format!("{}{}", member.pod, on(member).unwrap_or_default()))
                    .collect();
                let predicate = format!("has {} primaries: {}", names.len(), phrase::list(&names));
                let why =
                    "each accepts writes that the others do not have: first disconnect the clients from all but one";
                let finding = self.workload_finding(Severity::Critical, Code::TwoPrimaries, predicate);
                findings.add(finding.why(self.with_grouping_hint(why)));
                findings.add_optional(stale_primary(primaries));
            }
            Leadership::None => {
                let members = self.topology.members.len();
                let none = if let Some(host) = external_source(self.database, self.topology) {
                    format!("its members cannot replicate from {host}, which is outside this database")
                } else if members == 1 {
                    "its only member accepts no writes".to_owned()
                } else {
                    format!("none of its {members} members accepts writes")
                };
                findings.add(
                    self.workload_finding(Severity::Critical, Code::NoPrimary, format!("has no primary: {none}"))
                        .why("every write fails"),
                );
            }
            Leadership::NoneKnown(_) if self.replication.is_primary_unqueried => {}
            Leadership::NoneKnown(unresponsive) => findings.add(self.no_known_primary(unresponsive)),
        }
    }

    /// Reports that no primary responded. If a replica still receives changes, a primary is probably running.
    fn no_known_primary(&self, unresponsive: &[&Member]) -> RawFinding {
        let any_receiving = self.topology.members.iter().any(is_receiving);
        let severity = if any_receiving { Severity::Warning } else { Severity::Critical };
        let names: Vec<String> = unresponsive.iter().map(|member| member.pod.to_string()).collect();
        let mut reasons: Vec<&str> = unresponsive.iter().filter_map(|member| member.role.why()).collect();
        reasons.dedup();
        let predicate = format!("has no known primary: {} unknown ({})", roles_of(&names), reasons.join("; "));
        let why = if any_receiving {
            "a replica still receives changes, so a primary seems to be running"
        } else {
            "writes may fail"
        };
        self.workload_finding(severity, Code::NoPrimary, predicate).why(why)
    }

    fn check_divergence(&self, findings: &mut Findings) {
        let leader = self.topology.members.iter().find(|member| is_leader(member));
        let has_several = matches!(self.replication.leadership, Leadership::Several(_));
        let mut clusters: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
        for member in &self.topology.members {
            if let Some(id) = &member.system_id {
                clusters.entry(id).or_default().push(member);
            }
        }
        let (original, evidence) = self.original_cluster(&clusters).unzip();
        // In several StatefulSets, the smaller cluster may be a database of its own.
        let is_majority = |members: &&Vec<&Member>| 2 * members.len() > self.topology.members.len();
        let main = match leader {
            _ if clusters.len() < 2 || self.database.sets.len() > 1 => None,
            Some(leader) if !has_several => original.filter(|members| members[0].system_id != leader.system_id),
            _ => original.or_else(|| clusters.values().find(is_majority)),
        };
        if let Some(main) = main {
            let names = names::list(&main.iter().map(|member| member.pod.to_string()).collect::<Vec<_>>());
            let evidence = evidence.unwrap_or_default();
            for member in clusters.values().flatten().filter(|member| member.system_id != main[0].system_id) {
                let predicate = format!("is in a separate cluster: another cluster ID than {names}{evidence}");
                findings.add(
                    pod_finding(Severity::Critical, Code::SeparateCluster, member, predicate)
                        .why("each cluster has its own data; either may have started empty, also the larger one"),
                );
            }
            return;
        }
        for (member, predicate) in &self.replication.diverged {
            // An older timeline is no proof: the member may have stopped before the newer one began.
            let why = match leader {
                Some(leader) if leader.system_id != member.system_id => {
                    "either of them may have started empty".to_owned()
                }
                Some(leader) if leader.timeline > member.timeline => format!(
                    "it may only be behind: make it replicate from {}, and rewind or re-clone it only if that fails",
                    leader.pod
                ),
                _ => "it must be rewound or re-cloned, and may have unreplicated transactions".to_owned(),
            };
            findings.add(pod_finding(Severity::Critical, Code::TimelineDiverged, member, predicate.clone()).why(why));
        }
        if leader.is_none() && clusters.len() > 1 {
            let predicate = format!("has members of {} different clusters", clusters.len());
            findings.add(
                self.workload_finding(Severity::Critical, Code::TimelineDiverged, predicate)
                    .why(self.with_grouping_hint("they cannot form one cluster")),
            );
        }
    }

    /// The members of the cluster that has probably not started empty, and the evidence.
    fn original_cluster<'c, 'm>(
        &self,
        clusters: &'c BTreeMap<&str, Vec<&'m Member>>,
    ) -> Option<(&'c Vec<&'m Member>, &'static str)> {
        let pvc = |member: &&Member| self.database.ordinal_of(&member.pod)?.claims.first();
        let claim = |member: &&Member| pvc(member)?.claim;
        let used = |member: &&Member| Some(pvc(member)?.usage?.used_bytes);
        let others =
            |own: &'m Member| clusters.values().flatten().filter(move |other| other.system_id != own.system_id);
        let is_oldest = |own: &&'m Member| claim(own).is_some_and(|one| one.predates(others(own).filter_map(claim)));
        let is_fullest = |own: &&'m Member| {
            others(own).all(|other| used(other).zip(used(own)).is_some_and(|(less, more)| less < more / 4))
        };
        let oldest = clusters.values().find(|members| members.iter().any(is_oldest));
        let fullest = clusters.values().find(|members| members.iter().any(is_fullest));
        oldest.zip(Some(", whose PVCs are older")).or(fullest.zip(Some(", whose volumes have much more data")))
    }

    fn check_replica(&self, member: &Member, findings: &mut Findings) {
        let follows = matches!(member.role.value(), Some(Role::Replica | Role::StandbyLeader));
        if !follows {
            return;
        }
        let may_have_primary = !matches!(self.replication.leadership, Leadership::None);
        let has_diverged = self.replication.divergence_of(&member.pod).is_some();
        if let Some(note) = first_sync(self.database.first(), self.database.ordinal_of(&member.pod), member) {
            return findings.add(note);
        }
        findings.add_optional(self.check_own_address(member));
        if is_disconnected(member) && may_have_primary && !has_diverged {
            let describe =
                |state: &String| if state.contains(": ") { format!(": {state}") } else { format!(" ({state})") };
            let state = member.replication.as_ref().map(describe).unwrap_or_default();
            findings.add(
                pod_finding(
                    Severity::Warning,
                    Code::ReplicaDisconnected,
                    member,
                    format!("receives no changes{state}"),
                )
                .why("the lag keeps growing"),
            );
        }
        if member.replay_paused {
            findings.add(
                pod_finding(Severity::Warning, Code::ReplayPaused, member, "has replay paused".to_owned())
                    .why("it receives changes but does not apply them until replay is resumed"),
            );
        }
        let is_delayed =
            |one: &Finding| one.code == Code::ReplayDelayed && one.subject == Kind::Pod.subject(&member.pod);
        let Some(lag) = member.lag.as_ref().filter(|_| !self.topology.findings.iter().any(is_delayed)) else { return };
        if let Some(bytes) = lag.bytes.value().filter(|bytes| **bytes > self.max_lag_bytes) {
            let delay = lag.delay_ms.value().map(|delay| format!(" ({})", phrase::delay(*delay))).unwrap_or_default();
            let limit = phrase::bytes(self.max_lag_bytes);
            findings.add(
                pod_finding(
                    Severity::Warning,
                    Code::LagHigh,
                    member,
                    format!("is {}{delay} behind, limit {limit} (--max-lag)", phrase::bytes(*bytes)),
                )
                .why("reads from it are outdated; changes that it has not received are lost if the primary fails"),
            );
        }
    }

    fn check_own_address(&self, member: &Member) -> Option<RawFinding> {
        let own = self.database.ordinal_of(&member.pod)?.pod?.ip.as_ref();
        let source = member.source.as_ref().filter(|source| is_disconnected(member) && own == Some(source))?;
        let predicate = format!("replicates from its own address, {source}");
        let finding = pod_finding(Severity::Warning, Code::AddressesChanged, member, predicate);
        Some(
            finding
                .why("it may have got the IP address of an earlier primary")
                .option("configure replicas and sentinels with DNS names", None),
        )
    }

    /// Replicas that all try an IP address which no pod has, although every pod runs.
    fn check_source_addresses(&self) -> Option<RawFinding> {
        let mut sources =
            self.topology.members.iter().filter(|member| is_disconnected(member)).map(|member| &member.source);
        let source = sources.next()?.as_ref().filter(|source| source.parse::<std::net::IpAddr>().is_ok())?;
        let is_other = |ordinal: &OrdinalContext<'_>| ordinal.is_running() && !ordinal.is_host(source);
        let is_service = self.database.first().index.is_service_address(source);
        (!is_service && sources.all(|other| other.as_ref() == Some(source)) && self.database.ordinals().all(is_other))
            .then(|| {
                let predicate = format!("has replicas of {source}, which is not the address of any of its pods");
                let is_connected =
                    |one: &Member| one.replication.as_ref().is_some_and(|state| state.starts_with("replicates from"));
                let why = if self.topology.members.iter().any(is_connected) {
                    "another server responds there: these replicas serve its data"
                } else {
                    "unless that is an external server, the primary has got a new IP address"
                };
                self.workload_finding(Severity::Warning, Code::AddressesChanged, predicate).why(why).option(
                    "if the primary has all data, replace this address with its DNS name wherever it is configured",
                    None,
                )
            })
    }

    fn check_sync_standbys(&self, findings: &mut Findings) {
        let Some(rule) = &self.topology.sync else { return };
        let Some(confirming) = rule.too_few() else { return };
        let predicate = format!("has {confirming} of {} synchronous replicas ({})", rule.wanted, rule.setting);
        findings.add(
            self.workload_finding(Severity::Critical, Code::SyncStandbyMissing, predicate)
                .why("commits wait until enough replicas confirm"),
        );
    }

    fn check_membership(&self, findings: &mut Findings) {
        // In a split cluster, the member list is that of one side.
        let without_pod = self.topology.members_without_pod.value().filter(|_| !self.topology.has_several_clusters());
        for name in without_pod.into_iter().flatten() {
            findings.add(
                self.workload_finding(
                    Severity::Warning,
                    Code::MemberWithoutPod,
                    format!("has member {name}, which has no pod"),
                )
                .why("the database still counts it as a member, for example for its quorum"),
            );
        }
        let known: BTreeSet<_> = self.topology.members.iter().map(|member| &member.pod).collect();
        for ordinal in self.database.ordinals().filter(|entry| entry.is_running() && !known.contains(&entry.name)) {
            findings.add(
                RawFinding::new(
                    Severity::Warning,
                    Code::PodWithoutMember,
                    Kind::Pod,
                    ordinal.name.as_str(),
                    "runs without being a member of the cluster",
                )
                .why("it does not count as a copy of the data"),
            );
        }
    }
}

fn roles_of(names: &[String]) -> String {
    if names.len() == 1 {
        format!("the role of {} is", names[0])
    } else {
        format!("the roles of {} are", names::list(names))
    }
}

/// Reports members that did not respond or reported only a part of their status.
pub(super) fn find_unresponsive(
    context: &SetContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Findings,
) {
    if !engines::needs_probes(context.workload, recognised) {
        return;
    }
    // A member on a failed node has a finding about its pod already.
    let reachable = |ordinal: &&OrdinalContext<'_>| ordinal.node.is_none_or(Node::is_ready);
    for entry in context.ordinals.iter().filter(|entry| entry.is_running()).filter(reachable) {
        let (Some(pod), Some(member)) = (entry.pod, topology.member(&entry.name)) else { continue };
        let mut outputs = context.index.outputs(pod).peekable();
        // If no member was queried, that is one finding: see `gaps`.
        if outputs.peek().is_none() && !context.index.has_read(Resource::Probes) {
            continue;
        }
        if member.obstacle.is_some() {
            continue;
        }
        let failed = outputs.find_map(|output| match &output.answer {
            Answer::Failed(why) => Some(why.as_str()),
            Answer::Ended { .. } => None,
        });
        let age = context.index.seconds_since(entry.first_claim().and_then(|claim| claim.meta.created));
        let is_first_start =
            !entry.is_ready() && pod.restarts() == 0 && age.is_some_and(|age| age < STARTUP_GRACE_SECONDS);
        let (severity, what, reason) = match (&member.role, failed) {
            (Known::Unknown(_), _) if is_first_start => (Severity::Note, "is starting", "the role is not known yet"),
            (Known::Unknown(why), failed) => (Severity::Warning, "has an unknown role", failed.unwrap_or(why)),
            (Known::Value(_), Some(failed)) => (Severity::Note, "has an incomplete status", failed),
            (Known::Value(_), None) => continue,
        };
        let finding = RawFinding::new(
            severity,
            Code::ProbeFailed,
            Kind::Pod,
            entry.name.as_str(),
            format!("{what}: {}", phrase::clause(reason)),
        );
        findings.add(finding.why("unknown counts as unsafe"));
    }
}
