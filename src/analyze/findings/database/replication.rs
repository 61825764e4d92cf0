//! Findings about the cluster as a whole: primaries, replicas, lag, membership.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use super::responses::first_sync;
use super::scaled_away::external_source;
use super::slots;
use crate::analyze::facts::context::{DatabaseContext, OrdinalContext};
use crate::analyze::facts::leadership::{
    Divergence, Leadership, ReplicationState, is_disconnected, is_leader,
};
use crate::analyze::{Criteria, names};
use crate::model::{
    Code, Command, DATABASE_ANNOTATION, Finding, Form, Member, PodName, Request, Resource, Role,
    Severity, Topology, Variant, Wording, Workload, is_at,
};
use crate::phrase;

struct ReplicationCheck<'s, 'a> {
    database: &'s DatabaseContext<'a>,
    topology: &'s Topology,
    replication: &'s ReplicationState<'s>,
    max_lag_bytes: u64,
}

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    replication: &ReplicationState<'_>,
    criteria: &Criteria,
    findings: &mut Vec<Finding>,
) {
    let cluster = ReplicationCheck {
        database,
        topology,
        replication,
        max_lag_bytes: criteria.max_lag_bytes,
    };
    cluster.check_primaries(findings);
    cluster.check_divergence(findings);
    for member in &topology.members {
        cluster.check_replica(member, findings);
    }
    findings.extend(cluster.check_source_addresses());
    cluster.check_sync_standbys(findings);
    slots::find(database, topology, findings);
    cluster.check_membership(findings);
    // An engine words each finding, and makes its command, for one object.
    let alone = |finding: &Finding| {
        let form = if finding.form == Form::Sentence {
            Form::Sentence
        } else {
            Form::Alone
        };
        Finding {
            form,
            ..finding.clone()
        }
    };
    findings.extend(topology.findings.iter().map(alone));
}

/// The old primary of a failover, if it has started again beside the new one.
fn stale_primary(primaries: &[&Member]) -> Option<Finding> {
    let [one, other] = primaries else { return None };
    let (old, new) = if one.timeline? < other.timeline? {
        (one, other)
    } else {
        (other, one)
    };
    let has_replicas = |member: &Member| {
        member
            .followers
            .as_ref()
            .map(|followers| !followers.is_empty())
    };
    let is_stale = old.system_id == new.system_id
        && old.timeline < new.timeline
        && has_replicas(new)?
        && !has_replicas(old)?;
    let predicate = "is a second primary";
    let evidence = format!(
        "{} was promoted later (timeline {}), and has the replicas",
        new.pod, new.timeline?
    );
    is_stale.then(|| {
        Finding::new(Severity::Critical, Code::StalePrimary, &old.pod, predicate)
            .evidence(evidence)
            .why("each accepts writes that the other does not have")
    })
}

impl ReplicationCheck<'_, '_> {
    fn workload_finding(
        &self,
        severity: Severity,
        code: Code,
        predicate: impl Into<String>,
    ) -> Finding {
        Finding::new(
            severity,
            code,
            self.database.first().workload.database_subject(),
            predicate,
        )
    }

    /// Separating the StatefulSets silently would hide a split brain.
    fn with_grouping_hint(&self, why: &str) -> String {
        self.database
            .first()
            .workload
            .database
            .as_ref()
            .map_or_else(
                || why.to_owned(),
                |database| {
                    format!(
                        "{why}; if the StatefulSets of {} are separate databases, give each its \
                         own value of the annotation {DATABASE_ANNOTATION}",
                        database.grouped_by
                    )
                },
            )
    }

    /// Offers to keep each of the primaries, with the data that it has.
    fn with_choices(&self, finding: Finding, primaries: &[&Member]) -> Finding {
        let keep = |finding: Finding, Member { pod, unshared, .. }: &&Member| {
            let data = unshared
                .as_ref()
                .map_or_default(|data| format!(", which has {data}"));
            finding.option(format!("keep {pod}{data}"), self.repair_with(pod))
        };
        // The one that was promoted last comes first.
        let by_timeline = primaries
            .iter()
            .sorted_by_key(|member| std::cmp::Reverse(member.timeline));
        by_timeline
            .filter(|_| self.topology.has_manual_roles())
            .fold(finding, keep)
    }

    fn check_primaries(&self, findings: &mut Vec<Finding>) {
        match &self.replication.leadership {
            Leadership::None | Leadership::NoneKnown(_)
                if self
                    .topology
                    .findings
                    .iter()
                    .any(|one| one.code == Code::NoPrimary) => {}
            Leadership::Unknown if self.topology.has_lost_majority => {
                findings.extend(self.majority_on_failed_nodes());
            }
            Leadership::Unknown | Leadership::One(_) | Leadership::Peers | Leadership::External => {
            }
            Leadership::Several(primaries) => {
                let on = |member: &Member| {
                    member
                        .timeline
                        .map(|timeline| format!(" (timeline {timeline})"))
                };
                let names: Vec<String> = primaries
                    .iter()
                    .map(|member| format!("{}{}", member.pod, on(member).unwrap_or_default()))
                    .collect();
                let predicate = format!("has {} primaries", names.len());
                let evidence = phrase::list(&names);
                let why = "each accepts writes that the others do not have: first disconnect the \
                           clients from all but one";
                let finding = self
                    .workload_finding(Severity::Critical, Code::TwoPrimaries, predicate)
                    .evidence(evidence);
                let finding = finding
                    .variant(Variant::Independent)
                    .why(self.with_grouping_hint(why));
                findings.extend(
                    [finding]
                        .into_iter()
                        .chain(stale_primary(primaries))
                        .map(|one| self.with_choices(one, primaries)),
                );
            }
            Leadership::None => {
                let members = self.topology.members.len();
                let external = external_source(self.database, self.topology);
                let none = if let Some(host) = external {
                    format!(
                        "its members cannot replicate from {host}, which is outside this database"
                    )
                } else if members == 1 {
                    "its only member accepts no writes".to_owned()
                } else {
                    format!("none of its {members} members accepts writes")
                };
                findings.push(
                    self.workload_finding(Severity::Critical, Code::NoPrimary, "has no primary")
                        .evidence(none)
                        .variant(external.map(|_| Variant::ExternalSource))
                        .why("every write fails"),
                );
            }
            Leadership::NoneKnown(_) if self.replication.is_primary_unqueried => {}
            Leadership::NoneKnown(unresponsive) => {
                findings.push(self.no_known_primary(unresponsive));
            }
        }
    }

    /// Members that all fail for another reason usually have one cause, and find each other again
    /// when that is mended.
    fn majority_on_failed_nodes(&self) -> Option<Finding> {
        let is_down =
            |one: &&OrdinalContext<'_>| one.wanted && one.node.is_some_and(|node| !node.is_ready());
        let (down, all) = (
            self.database.ordinals().filter(is_down).count(),
            self.database.replicas(),
        );
        let is_reported = self
            .topology
            .findings
            .iter()
            .any(|one| one.code == Code::NoPrimary);
        (2 * down >= all && !is_reported).then(|| {
            self.workload_finding(Severity::Critical, Code::NoPrimary, "has lost its majority")
                .evidence(format!(
                    "{down} of {all} members are on nodes that are down"
                ))
                .why("nothing can be written")
        })
    }

    /// Reports that no primary responded. If a replica still receives changes, a primary is
    /// probably running.
    fn no_known_primary(&self, unresponsive: &[&Member]) -> Finding {
        let any_receiving = self
            .topology
            .members
            .iter()
            .any(Member::receives_from_primary);
        let severity = if any_receiving {
            Severity::Warning
        } else {
            Severity::Critical
        };
        let names: Vec<String> = unresponsive
            .iter()
            .map(|member| member.pod.to_string())
            .collect();
        let mut reasons: Vec<&str> = unresponsive
            .iter()
            .filter_map(|member| member.role.why())
            .collect();
        reasons.dedup();
        let predicate = "has no known primary";
        let evidence = format!("{} unknown ({})", roles_of(&names), reasons.join("; "));
        let why = if any_receiving {
            "a replica still receives changes, so a primary seems to be running"
        } else {
            "writes may fail"
        };
        self.workload_finding(severity, Code::NoPrimary, predicate)
            .evidence(evidence)
            .why(why)
    }

    fn check_divergence(&self, findings: &mut Vec<Finding>) {
        let leader = self
            .topology
            .members
            .iter()
            .find(|member| is_leader(member));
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
            Some(leader) if !has_several => {
                original.filter(|members| members[0].system_id != leader.system_id)
            }
            _ => original.or_else(|| clusters.values().find(is_majority)),
        };
        if let Some(main) = main {
            let names = names::list(
                &main
                    .iter()
                    .map(|member| member.pod.to_string())
                    .collect::<Vec<_>>(),
            );
            let evidence = evidence.unwrap_or_default();
            for member in clusters
                .values()
                .flatten()
                .filter(|member| member.system_id != main[0].system_id)
            {
                let finding = Finding::new(
                    Severity::Critical,
                    Code::SeparateCluster,
                    &member.pod,
                    "is in a separate cluster",
                )
                .evidence(format!("another cluster ID than {names}{evidence}"))
                .why(
                    "each cluster has its own data; either may have started empty, also the larger \
                     one",
                );
                findings.push(self.with_choice_of_primary(finding, [main[0], member]));
            }
            return;
        }
        for (member, how) in &self.replication.diverged {
            // An older timeline is no proof: the member may have stopped before the newer one
            // began.
            let why = match leader {
                Some(leader) if leader.system_id != member.system_id => {
                    "either of them may have started empty".to_owned()
                }
                Some(leader) if leader.timeline > member.timeline => format!(
                    "it may only be behind: make it replicate from {}, and rewind or re-clone it \
                     only if that fails",
                    leader.pod
                ),
                _ => "it must be rewound or re-cloned, and may have unreplicated transactions"
                    .to_owned(),
            };
            let Wording {
                predicate,
                evidence,
                ..
            } = how.wording();
            let variant =
                matches!(how, Divergence::Timeline { .. }).then_some(Variant::OtherTimeline);
            let finding = Finding::new(
                Severity::Critical,
                Code::TimelineDiverged,
                &member.pod,
                predicate,
            );
            findings.push(
                finding
                    .optional_evidence(evidence)
                    .variant(variant)
                    .why(why),
            );
        }
        if leader.is_none() && clusters.len() > 1 {
            let predicate = format!("has members of {} different clusters", clusters.len());
            findings.push(
                self.workload_finding(Severity::Critical, Code::TimelineDiverged, predicate)
                    .why(self.with_grouping_hint("they cannot form one cluster")),
            );
        }
    }

    /// Adds the commands that keep one of two clusters, if each has a primary that no manager
    /// controls.
    fn with_choice_of_primary(&self, finding: Finding, members: [&Member; 2]) -> Finding {
        let [Some(first), Some(second)] = members.map(|member| self.primary_of(member)) else {
            return finding;
        };
        if !self.topology.has_manual_roles() {
            return finding;
        }
        let mut finding = finding.option(
            "find out which cluster has the data that clients need",
            None,
        );
        for (kept, other) in [(first, second), (second, first)] {
            let action = format!(
                "if {} has it, keep that primary; {} is fenced, and its volume is kept",
                kept.pod, other.pod
            );
            finding = finding.option(action, self.repair_with(&kept.pod));
        }
        finding
    }

    /// The only primary that has the cluster ID of a member.
    fn primary_of(&self, member: &Member) -> Option<&Member> {
        let has_same_id =
            |primary: &&Member| member.system_id.is_some() && primary.system_id == member.system_id;
        let own = self.topology.primaries().filter(has_same_id);
        own.exactly_one().ok()
    }

    /// The command that makes the other members replicate from this one.
    fn repair_with(&self, primary: &PodName) -> Command {
        let set = self.database.first();
        set.plugin(Request::Promote {
            database: set.workload.name(),
            to: Some(primary.clone()),
        })
    }

    /// The members of the cluster that has probably not started empty, and the evidence.
    fn original_cluster<'c, 'm>(
        &self,
        clusters: &'c BTreeMap<&str, Vec<&'m Member>>,
    ) -> Option<(&'c Vec<&'m Member>, &'static str)> {
        let pvc = |member: &&Member| self.database.ordinal_of(&member.pod)?.claims.first();
        let claim = |member: &&Member| pvc(member)?.claim;
        let used = |member: &&Member| Some(pvc(member)?.usage?.used_bytes);
        let others = |own: &'m Member| {
            clusters
                .values()
                .flatten()
                .filter(move |other| other.system_id != own.system_id)
        };
        let is_oldest = |own: &&'m Member| {
            claim(own).is_some_and(|one| one.predates(others(own).filter_map(claim)))
        };
        let is_fullest = |own: &&'m Member| {
            others(own).all(|other| {
                used(other)
                    .zip(used(own))
                    .is_some_and(|(less, more)| less < more / 4)
            })
        };
        let oldest = clusters
            .values()
            .find(|members| members.iter().any(is_oldest));
        let fullest = clusters
            .values()
            .find(|members| members.iter().any(is_fullest));
        oldest
            .zip(Some(", whose PVCs are older"))
            .or(fullest.zip(Some(", whose volumes have much more data")))
    }

    fn check_replica(&self, member: &Member, findings: &mut Vec<Finding>) {
        let follows = matches!(
            member.role.value(),
            Some(Role::Replica | Role::StandbyLeader)
        );
        if !follows {
            return;
        }
        let may_have_primary = !matches!(self.replication.leadership, Leadership::None);
        let has_diverged = self.replication.divergence_of(&member.pod).is_some();
        if let Some(note) = first_sync(
            self.database.first(),
            self.database.ordinal_of(&member.pod),
            member,
        ) {
            return findings.push(note);
        }
        findings.extend(
            self.check_own_address(member)
                .or_else(|| self.check_source_name(member)),
        );
        if is_disconnected(member) && may_have_primary && !has_diverged && !member.awaits_delay {
            let (state, error) = match &member.replication {
                // An error of the server is too long for the headline.
                Some(error) if member.has_replication_error => (String::new(), Some(error)),
                Some(state) => (format!(" ({state})"), None),
                None => (String::new(), None),
            };
            let finding = Finding::new(
                Severity::Warning,
                Code::ReplicaDisconnected,
                &member.pod,
                format!("receives no changes{state}"),
            );
            findings.push(
                finding
                    .optional_evidence(error)
                    .why("the lag keeps growing"),
            );
        }
        if member.replay_paused {
            let why = if is_disconnected(member) {
                "it does not apply the changes that it has received until replay is resumed"
            } else {
                "it receives changes but does not apply them until replay is resumed"
            };
            findings.push(
                Finding::new(
                    Severity::Warning,
                    Code::ReplayPaused,
                    &member.pod,
                    "has replay paused",
                )
                .why(why),
            );
        }
        let is_delayed = self.topology.is_delayed(&member.pod);
        let Some(lag) = member.lag.as_ref().filter(|_| !is_delayed) else {
            return;
        };
        if let Some(bytes) = lag
            .bytes
            .value()
            .filter(|bytes| **bytes > self.max_lag_bytes)
        {
            let delay = lag
                .delay_ms
                .value()
                .map_or_default(|delay| format!(" ({})", phrase::delay(*delay)));
            let limit = phrase::bytes(self.max_lag_bytes);
            findings.push(
                Finding::new(
                    Severity::Warning,
                    Code::LagHigh,
                    &member.pod,
                    format!(
                        "is {}{delay} behind, limit {limit} (--max-lag)",
                        phrase::bytes(*bytes)
                    ),
                )
                .why(
                    "reads from it are outdated; changes that it has not received are lost if the \
                     primary fails",
                ),
            );
        }
    }

    fn check_own_address(&self, member: &Member) -> Option<Finding> {
        let own = self.database.ordinal_of(&member.pod)?.pod?.ip.as_ref();
        let source = member
            .source
            .as_ref()
            .filter(|source| is_disconnected(member) && own == Some(source))?;
        let predicate = format!("replicates from its own address, {source}");
        let finding = Finding::new(
            Severity::Warning,
            Code::AddressesChanged,
            &member.pod,
            predicate,
        );
        Some(
            finding
                .why("it may have got the IP address of an earlier primary")
                .option("configure replicas and sentinels with DNS names", None),
        )
    }

    /// A replica that tries a name which leads to no pod, although the primary runs here.
    fn check_source_name(&self, member: &Member) -> Option<Finding> {
        let set = self.database.first();
        let only = self.topology.primaries().exactly_one().ok();
        let primary = only.or_else(|| self.primary_of(member))?;
        let source = member
            .source
            .as_ref()
            .filter(|host| is_disconnected(member) && host.parse::<std::net::IpAddr>().is_err())?;
        let exists = self.database.ordinals().any(|one| one.is_host(source))
            || set
                .index
                .services_in(set.namespace())
                .iter()
                .any(|service| service.is_host(source));
        (!exists && set.index.has_read(Resource::Services)).then(|| {
            let predicate = format!(
                "replicates from {source}, which is no pod of the database and no Service of its \
                 namespace"
            );
            Finding::new(
                Severity::Warning,
                Code::AddressesChanged,
                &member.pod,
                predicate,
            )
            .option(
                format!(
                    "if {} has all data, make that its source wherever this name is configured",
                    primary.pod
                ),
                None,
            )
            .option(
                format!(
                    "if only the server stores it, let it follow {}",
                    primary.pod
                ),
                self.repair_with(&primary.pod),
            )
        })
    }

    /// Replicas that all try an IP address which no pod has, although every pod runs.
    fn check_source_addresses(&self) -> Option<Finding> {
        let mut sources = self
            .topology
            .members
            .iter()
            .filter(|member| is_disconnected(member))
            .map(|member| &member.source);
        let source = sources
            .next()?
            .as_ref()
            .filter(|source| source.parse::<std::net::IpAddr>().is_ok())?;
        let is_other =
            |ordinal: &OrdinalContext<'_>| ordinal.is_running() && !ordinal.is_host(source);
        let is_service = self.database.first().index.is_service_address(source);
        (!is_service
            && sources.all(|other| other.as_ref() == Some(source))
            && self.database.ordinals().all(is_other))
        .then(|| {
            let predicate =
                format!("has replicas of {source}, which is not the address of any of its pods");
            let why = if self
                .topology
                .members
                .iter()
                .any(|member| member.has_foreign_source)
            {
                "another server responds there: these replicas serve its data"
            } else {
                "unless that is an external server, the primary has got a new IP address"
            };
            self.workload_finding(Severity::Warning, Code::AddressesChanged, predicate)
                .why(why)
                .option(
                    "if the primary has all data, replace this address with its DNS name wherever \
                     it is configured",
                    None,
                )
        })
    }

    fn check_sync_standbys(&self, findings: &mut Vec<Finding>) {
        let Some(rule) = &self.topology.sync else {
            return;
        };
        let Some(confirming) = rule.too_few() else {
            return;
        };
        let predicate = format!(
            "has {confirming} of {} synchronous replicas ({})",
            rule.wanted, rule.setting
        );
        findings.push(
            self.workload_finding(Severity::Critical, Code::SyncStandbyMissing, predicate)
                .why("commits wait until enough replicas confirm"),
        );
    }

    /// Whether a listed replica has the DNS name of a pod that was scaled away. A primary keeps
    /// such a connection until TCP gives up, and nothing depends on it.
    fn is_removed_replica(&self, name: &str) -> bool {
        let is_removed = |host: &str, set: &Workload| {
            host.split_once('.').is_some_and(|(pod, _)| {
                let ordinal = set.ordinal_of(pod);
                is_at(&set.meta.namespace, pod, None, host)
                    && ordinal.is_some_and(|ordinal| !set.ordinals().contains(&ordinal))
            })
        };
        let mut words = name.split([' ', '(', ')']);
        let sets = || self.database.sets.iter().map(|set| set.workload);
        self.topology.has_manual_roles()
            && words.any(|word| sets().any(|set| is_removed(word, set)))
    }

    fn check_membership(&self, findings: &mut Vec<Finding>) {
        // In a split cluster, the member list is that of one side.
        let without_pod = self
            .topology
            .members_without_pod
            .value()
            .filter(|_| !self.topology.has_several_clusters());
        for name in without_pod.into_iter().flatten() {
            if self.is_removed_replica(name) {
                continue;
            }
            let finding = self
                .workload_finding(
                    Severity::Warning,
                    Code::MemberWithoutPod,
                    format!("has member {name}, which has no pod"),
                )
                .why("the database still counts it as a member, for example for its quorum");
            let finding = if self.topology.has_manual_roles() {
                let database = self.database.first().workload.database_name();
                finding
                    .why(
                        "it replicates from a member, and no command of this plugin would change \
                         it",
                    )
                    .option(
                        format!(
                            "if it runs in another StatefulSet, annotate both with \
                             {DATABASE_ANNOTATION}={database}"
                        ),
                        None,
                    )
            } else {
                finding
            };
            findings.push(Finding {
                member: Some(name.clone()),
                ..finding
            });
        }
        let known: BTreeSet<_> = self
            .topology
            .members
            .iter()
            .map(|member| &member.pod)
            .collect();
        for ordinal in self
            .database
            .ordinals()
            .filter(|entry| entry.is_running() && !known.contains(&entry.name))
        {
            findings.push(
                Finding::new(
                    Severity::Warning,
                    Code::PodWithoutMember,
                    &ordinal.name,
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
