//! Links each finding to the findings that explain it.
//!
//! Trouble spreads from a node to volumes, pods, members and the database, and back through probes:
//! they fail, and restart members, because of the state of the database. A finding stays a cause
//! unless all objects that it depends on have a finding of their own.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a finding without a rule here is a cause"
)]

use std::collections::HashMap;
use std::net::IpAddr;

use itertools::Itertools;

use super::network;
use super::workload::{ordinals, services};
use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::{Facts, PodState};
use crate::analyze::{is_for_writes, is_primary_label};
use crate::model::{
    Call, Code, Command, Finding, FindingRef, Form, Member, Needs, Pod, PodManagement, Remedy,
    Request, Severity, Subject, Topology, Variant,
};

/// Findings about a PVC or a PV that keep a pod from starting.
const STORAGE: &[Code] = &[
    Code::ClaimMissing,
    Code::ClaimPending,
    Code::ClaimLost,
    Code::ClaimTerminating,
    Code::VolumeMissing,
    Code::VolumeFailed,
    Code::VolumeOfAnotherClaim,
    Code::VolumeNotAttached,
    Code::VolumeOnOtherNode,
    Code::VolumeLabelDiffers,
    Code::VolumeNodeGone,
    Code::VolumeNodeNotReady,
];

/// Findings about a PV that keep a pod only from being scheduled.
const SCHEDULING: &[Code] = &[Code::VolumeNodeCordoned, Code::VolumeNodeTainted];

/// Findings about the state of a pod.
const POD: &[Code] = &[
    Code::PodNotOwned,
    Code::PodRestarting,
    Code::PodPending,
    Code::PodStuckTerminating,
    Code::PodMissing,
    Code::PodNotReady,
];

/// Findings about a running member that does not serve.
const MEMBER: &[Code] = &[
    Code::SeparateCluster,
    Code::MemberNotServing,
    Code::PodWithoutMember,
    Code::ProbeFailed,
];

/// Findings about a replica that explain why it is behind.
const REPLICATION: &[Code] = &[
    Code::ServerIdShared,
    Code::ReplicationBroken,
    Code::TimelineDiverged,
    Code::SlotMissing,
    Code::ReplayPaused,
];

/// Findings about members that run, but cannot reach each other.
const NETWORK: &[Code] = &[Code::AddressesChanged, Code::NetworkPartition];

/// Findings about members that form several clusters.
const SPLIT: &[Code] = &[Code::SeparateCluster, Code::TwoPrimaries];

/// Findings that a fence causes, or makes irrelevant.
const FENCED: &[Code] = &[
    Code::PodPending,
    Code::PodMissing,
    Code::PodNotReady,
    Code::PodStuckTerminating,
    Code::VolumeNodeNotReady,
    Code::ProbeFailed,
];

/// Findings about a database whose members fail their readiness probes.
const UNAVAILABLE: &[Code] = &[
    Code::AlarmRaised,
    Code::MemberNotServing,
    Code::SlotsUnserved,
];

/// The longest chain of causes: with `OrderedReady`, all missing pods wait for the same one.
const MAX_DEPTH: usize = 8;

/// Sets `caused_by` in the findings of all StatefulSets of a database. A cause gets the severity of
/// its worst consequence.
pub(crate) fn link(database: &DatabaseContext<'_>, topology: &Topology, sets: &mut [Facts]) {
    let all: Vec<&Finding> = sets.iter().flat_map(|set| &set.findings).collect();
    if all.iter().all(|finding| finding.severity == Severity::Note) {
        return;
    }
    let causes = Causes::new(database, topology, &all);
    let roots: Vec<Vec<FindingRef>> = all
        .iter()
        .map(|finding| causes.roots(finding, MAX_DEPTH).unwrap_or_default())
        .collect();
    let is_outage = database.ordinals().all(is_down);
    let mut consequences: HashMap<FindingRef, Vec<Finding>> = HashMap::new();
    for (finding, roots) in all.iter().zip(&roots) {
        for root in roots {
            consequences
                .entry(root.clone())
                .or_default()
                .push((*finding).clone());
        }
    }
    for (finding, roots) in sets.iter_mut().flat_map(|set| &mut set.findings).zip(roots) {
        finding.caused_by = roots;
        let own = consequences
            .get(&finding.reference())
            .map_or(&[][..], Vec::as_slice);
        for consequence in own {
            inherit(finding, consequence, topology);
        }
        let is_symptom =
            |one: &Finding| one.severity == Severity::Warning && POD.contains(&one.code);
        if is_outage && finding.is_cause() && (is_symptom(finding) || own.iter().any(is_symptom)) {
            finding.severity = Severity::Critical;
        }
    }
}

/// Gives a cause the severity of a consequence, and those of its commands that help while the cause
/// remains.
fn inherit(cause: &mut Finding, consequence: &Finding, topology: &Topology) {
    cause.severity = cause.severity.min(consequence.severity);
    if consequence.code == Code::PodWithoutMember
        && consequence.subject == cause.subject
        && cause.code == Code::SeparateCluster
    {
        let stop = |command: Command| Remedy::new("stop the pods of the second cluster", command);
        cause.options.extend(consequence.next.clone().map(stop));
    }
    let moves_member = cause.options.iter().any(is_migration);
    let position = match consequence.code {
        Code::VolumeFull | Code::FormerPrimary => 0,
        // A majority that returns with its volumes has every write; a recovery may lose some.
        Code::NoPrimary if topology.has_lost_majority && moves_member => cause.options.len(),
        Code::SlotsUnserved if !consequence.options.iter().any(is_failover) => return,
        // A pod is mended without losing data; a node may take hours.
        Code::NoPrimary | Code::SlotsUnserved if cause.code == Code::NodeNotReady => 0,
        Code::NoPrimary | Code::SlotsUnserved | Code::MemberNotServing => cause.options.len(),
        // A node or a volume does not fail because of the template.
        Code::RolloutStuck if POD.contains(&cause.code) => cause.options.len(),
        _ => return,
    };
    let is_new = |option: &&Remedy| {
        option.command.is_some()
            && cause
                .options
                .iter()
                .all(|own| own.command != option.command)
    };
    let options: Vec<Remedy> = consequence.options.iter().filter(is_new).cloned().collect();
    cause.options.splice(position..position, options);
}

fn calls(option: &Remedy) -> impl Iterator<Item = &Call> {
    option.command.iter().flat_map(|command| &command.calls)
}

fn is_failover(option: &Remedy) -> bool {
    calls(option).any(|call| matches!(call, Call::Plugin(_, Request::Failover(_))))
}

fn is_migration(option: &Remedy) -> bool {
    calls(option).any(|call| matches!(call, Call::Plugin(_, Request::Migrate(_))))
}

type Explanation<'s> = Option<Vec<&'s Finding>>;

struct Causes<'s, 'a> {
    database: &'s DatabaseContext<'a>,
    topology: &'s Topology,
    /// The warnings and critical findings by their subject.
    troubles: HashMap<&'s Subject, Vec<&'s Finding>>,
    /// The first of them with each code.
    by_code: HashMap<Code, &'s Finding>,
}

impl<'s, 'a> Causes<'s, 'a> {
    fn new(database: &'s DatabaseContext<'a>, topology: &'s Topology, all: &[&'s Finding]) -> Self {
        let (mut troubles, mut by_code) = (HashMap::<_, Vec<_>>::new(), HashMap::new());
        for finding in all
            .iter()
            .copied()
            .filter(|finding| finding.severity != Severity::Note)
        {
            troubles.entry(&finding.subject).or_default().push(finding);
            by_code.entry(finding.code).or_insert(finding);
        }
        Self {
            database,
            topology,
            troubles,
            by_code,
        }
    }

    /// The causes at the beginning of all chains to a finding; `None` if a chain is a cycle.
    fn roots(&self, finding: &Finding, depth: usize) -> Option<Vec<FindingRef>> {
        let mut roots = Vec::new();
        for cause in self.direct(finding).unwrap_or_default() {
            let earlier = self.roots(cause, depth.checked_sub(1)?)?;
            roots.extend(if earlier.is_empty() {
                vec![cause.reference()]
            } else {
                earlier
            });
        }
        Some(roots.into_iter().unique().collect())
    }

    fn direct(&self, finding: &Finding) -> Explanation<'s> {
        if matches!(
            finding.code,
            Code::PodRestarting | Code::PodNotReady | Code::ProbeFailed | Code::VolumeNotAttached
        ) && let Some(shared) = self.any(&[Code::DataDirectoryShared])
        {
            return Some(vec![shared]);
        }
        let nearest = match self.database.ordinal_about(&finding.subject) {
            Some((set, ordinal)) => self.of_ordinal(finding, set, ordinal),
            None => self.of_database(finding),
        };
        nearest.or_else(|| self.of_connection(finding).map(|cause| vec![cause]))
    }

    /// Explains a failed connection by the network, or by the member that the error names.
    fn of_connection(&self, finding: &Finding) -> Option<&'s Finding> {
        let reported = network::is_symptom(finding).then(|| finding.reported())?;
        let is_named = |other: &&OrdinalContext<'_>| {
            matches!(&finding.subject, Subject::Pod(own) if *own != other.name)
                && other.pod.is_some()
                && is_stopped(other)
                && network::hosts(&reported).any(|host| other.is_host(host))
        };
        let mut named = self
            .database
            .ordinals()
            .filter(is_named)
            .filter_map(|other| self.trouble_of(other));
        named
            .find(|trouble| !network::is_symptom(trouble))
            .or_else(|| self.any(&[Code::NetworkBlocked, Code::SidecarInPath]))
    }

    /// The state of the database because of which the probes of all members fail.
    fn unavailability(&self) -> Option<&'s Finding> {
        let database = self.database.first().workload.database_subject();
        self.about(&database, UNAVAILABLE).or_else(|| {
            self.about(&database, &[Code::ShardsUnassigned])
                .filter(|one| one.variant == Some(Variant::OnlyNode))
        })
    }

    fn of_database(&self, finding: &Finding) -> Explanation<'s> {
        let one = |cause: Option<&'s Finding>| cause.map(|cause| vec![cause]);
        let scaled_away = || self.any(&[Code::ScaledAway]);
        let is_missing = |ordinal: &OrdinalContext<'_>| {
            finding
                .member
                .iter()
                .flat_map(|name| name.split([' ', '.', '(', '@', ',']))
                .any(|word| word == ordinal.name.as_str())
        };
        match finding.code {
            Code::TwoPrimaries => one(self.any(&[
                Code::SeparateCluster,
                Code::StalePrimary,
                Code::PrimaryBehind,
            ])),
            Code::NoPrimary | Code::MemberNotServing => {
                let needs_names = |_: &&Finding| {
                    services::uses_missing_name(self.database.first(), self.topology)
                        && !self.database.ordinals().any(is_stopped)
                };
                let names = || {
                    self.any(&[Code::ServiceMissing, Code::ServiceSelectsNothing])
                        .filter(needs_names)
                };
                one(self.any(NETWORK).or_else(scaled_away).or_else(names))
                    .or_else(|| self.of_no_primary())
                    .or_else(|| self.of_explained_members())
            }
            Code::WritesToReplica => one(self.any(&[Code::SeparateCluster, Code::PrimaryBehind])),
            Code::AddressesChanged => one(self.any(&[Code::PrimaryBehind])),
            Code::MemberWithoutPod => self
                .of_each(|ordinal| ordinal.pod.is_none() && is_missing(ordinal))
                .or_else(|| one(scaled_away()))
                .or_else(|| self.of_former_address(finding)),
            Code::SentinelQuorum if !self.database.ordinals().any(is_down) => one(self
                .any(NETWORK)
                .or_else(|| self.any(&[Code::SentinelStale]))),
            Code::ShardsUnassigned if finding.variant == Some(Variant::OnlyNode) => None,
            Code::DataUnserved
            | Code::SlotsUnserved
            | Code::ShardsUnassigned
            | Code::UnderReplicated
            | Code::SyncStandbyMissing
            | Code::SentinelQuorum
            | Code::SentinelStale
            | Code::MemberDown => one(self.any(NETWORK)).or_else(|| self.of_down_members()),
            Code::SingleCopy if finding.variant == Some(Variant::ReplicaDown) => {
                self.of_down_members()
            }
            Code::PdbBlocks if finding.suspect.is_some() => self.of_down_members(),
            // No member is safe to restart meanwhile.
            Code::OnDeletePending => {
                one(self.any(&[Code::UnderReplicated, Code::ShardsUnassigned]))
            }
            Code::AutoscalerPresent | Code::OwnedByOperator | Code::ClaimsOrphaned => {
                one(self.any(&[Code::AutoscalerConflict, Code::ScaledAway]))
            }
            _ => None,
        }
    }

    /// Explains a member that is known only by an old address: it is that of a pod which is down,
    /// or has started empty.
    fn of_former_address(&self, finding: &Finding) -> Explanation<'s> {
        let address = finding.member.as_ref()?.split(' ').next()?;
        address.parse::<IpAddr>().ok()?;
        let empty = self
            .any(&[Code::SeparateCluster])
            .filter(|one| one.variant == Some(Variant::StartedEmpty));
        let is_unidentified = |ordinal: &OrdinalContext<'_>| {
            let member = self.topology.member(&ordinal.name);
            is_down(ordinal) && member.is_none_or(|member| member.name.is_none())
        };
        empty
            .map(|cause| vec![cause])
            .or_else(|| self.of_each(is_unidentified))
    }

    /// Explains a finding about the pod, the PVC or the PV of an ordinal.
    fn of_ordinal(
        &self,
        finding: &Finding,
        set: &SetContext<'a>,
        ordinal: &OrdinalContext<'a>,
    ) -> Explanation<'s> {
        let pod = |codes| self.about(&Subject::from(&ordinal.name), codes);
        let node = |codes| self.about(&set.node_of(ordinal)?.into(), codes);
        let node_down = || node(&[Code::NodeNotReady]);
        let suspect = || self.suspect(finding, ordinal);
        let is_unscheduled = ordinal.pod.is_none_or(|pod| pod.node.is_none());
        // A failing readiness probe is a consequence of the member's state; every other state of a
        // pod is its cause.
        let is_running = ordinal.is_ready()
            || ordinal.fails_readiness_probe() && pod(&[Code::PodRestarting]).is_none();
        let stopped = || node_down().or_else(|| pod(POD).filter(|_| !is_running));
        // An engine suggests stopping a pod only if that cannot start as a member.
        let removed = pod(&[Code::PodWithoutMember]).filter(|one| one.next.is_some());
        let cause = match finding.code {
            code if ordinal.is_fenced() && FENCED.contains(&code) => pod(&[Code::MemberFenced]),
            Code::PodStuckTerminating | Code::ProbeFailed
                if ordinal.pod.is_some_and(Pod::is_held_down) =>
            {
                pod(&[Code::RunLeftover]).or_else(|| self.any(&[Code::UnfinishedRun]))
            }
            Code::VolumeNodeNotReady | Code::PodStuckTerminating => node_down(),
            Code::ClaimPending if finding.severity == Severity::Note => pod(POD),
            Code::PodPending => node_down()
                .or_else(|| self.storage(ordinal, STORAGE))
                .or_else(|| {
                    let blocked = || node(&[Code::NodeOutOfService, Code::NodePressure]);
                    self.storage(ordinal, SCHEDULING)
                        .or_else(blocked)
                        .filter(|_| is_unscheduled)
                }),
            Code::PodMissing if ordinals::failed_create_event(set, ordinal).is_some() => None,
            Code::PodMissing => {
                let is_ordered = set.workload.pod_management == PodManagement::OrderedReady;
                let lower = set.desired_ordinals().find(|lower| {
                    is_ordered && lower.ordinal < ordinal.ordinal && !lower.is_ready()
                });
                self.storage(ordinal, &[Code::ClaimTerminating])
                    .or_else(|| self.trouble_of(lower?))
            }
            Code::PodNotReady if is_running => suspect()
                .or_else(|| pod(MEMBER))
                .or_else(|| pod(REPLICATION))
                .or_else(|| self.unavailability())
                .or_else(|| pod(&[Code::PersistenceFails, Code::PasswordRejected]))
                .or_else(|| self.any(&[Code::ScaledAway]))
                .or_else(|| pod(&[Code::ReplicaDisconnected])),
            Code::PodNotReady if matches!(ordinal.state, PodState::Failed(_)) => {
                node(&[Code::NodePressure])
            }
            Code::PodRestarting => node_down().or(removed).or_else(suspect).or_else(|| {
                let state = self
                    .any(&[Code::AlarmRaised])
                    .or_else(|| pod(REPLICATION))
                    .or_else(|| self.node_of_failed_primary())
                    .or_else(|| {
                        pod(&[Code::ReplicaDisconnected])
                            .and(self.any(&[Code::NetworkBlocked, Code::SidecarInPath]))
                    });
                state.filter(|_| finding.variant == Some(Variant::KilledByProbe))
            }),
            Code::NodeShared => self
                .any(&[Code::PodPending])
                .filter(|one| one.variant == Some(Variant::SharedVolumeNode)),
            Code::DataReplaced => self.any(&[
                Code::SeparateCluster,
                Code::TimelineDiverged,
                Code::PrimaryBehind,
            ]),
            Code::PodNotReady => node_down().or_else(suspect),
            Code::VolumeFull => self
                .about(&finding.subject, &[Code::ResizePending])
                .or_else(|| pod(&[Code::ArchivingFails]))
                .or_else(|| {
                    pod(&[Code::SlotInactive]).filter(|_| self.is_filled_by_slots(ordinal))
                }),
            Code::MemberNotServing if finding.suspect.is_some() => {
                return self.of_each(|other| is_down(other) && !self.has_role(other));
            }
            Code::RolloutStuck => self.trouble_of(ordinal),
            // In a split cluster, the member list is that of one side.
            Code::PodWithoutMember if self.any(SPLIT).is_some() => {
                pod(SPLIT).or_else(|| self.any(SPLIT))
            }
            Code::PodWithoutMember
                if removed.is_some() && pod(&[Code::PodRestarting]).is_some() =>
            {
                node_down()
            }
            Code::ProbeFailed | Code::PodWithoutMember | Code::NameMissing => stopped()
                .or_else(|| self.storage(ordinal, &[Code::VolumeNodeGone]))
                .or_else(suspect)
                .or_else(|| self.lost_data().filter(|_| finding.logged().is_empty()))
                .or_else(|| pod(&[Code::SeparateCluster]))
                .or_else(|| {
                    self.any(&[Code::NoPrimary]).filter(|_| {
                        finding.code == Code::ProbeFailed
                            && !matches!(finding.form, Form::Cause { .. })
                            && self.has_lost_quorum()
                    })
                }),
            Code::MemberDown => stopped()
                .or_else(|| self.any(NETWORK))
                .or_else(|| pod(MEMBER)),
            _ => return self.of_replication(finding, ordinal),
        };
        cause.map(|cause| vec![cause])
    }

    /// Explains a finding about the role or the replication of an ordinal.
    fn of_replication(&self, finding: &Finding, ordinal: &OrdinalContext<'a>) -> Explanation<'s> {
        let cause = match finding.code {
            Code::ReplicaDisconnected | Code::LagHigh => self
                .about(&(&ordinal.name).into(), REPLICATION)
                .or_else(|| self.about(&(&ordinal.name).into(), &[Code::AddressesChanged]))
                // A full sync needs a snapshot on the disk of the primary.
                .or_else(|| {
                    self.about(
                        &(&self.topology.primaries().next()?.pod).into(),
                        &[Code::PersistenceFails],
                    )
                })
                .or_else(|| self.any(&[Code::PrimaryBehind, Code::SeparateCluster]))
                .or_else(|| self.any(NETWORK))
                .or_else(|| self.source_trouble(ordinal))
                .or_else(|| {
                    self.any(&[Code::ServiceMissing])
                        .filter(|_| self.needs_names(ordinal))
                })
                .or_else(|| self.any(&[Code::NoPrimary])),
            Code::SemiSyncOff | Code::MinReplicasUnmet => {
                return self.of_each(|other| other.name != ordinal.name && !other.is_ready());
            }
            Code::SlotInactive => return self.of_inactive_slots(ordinal),
            // A switchover makes the old primary read-only.
            Code::PrimaryReadOnly => self.any(&[
                Code::UnfinishedRun,
                Code::RunLeftover,
                Code::StalePrimary,
                Code::TwoPrimaries,
            ]),
            Code::ErrantTransactions => self.any(&[Code::PrimaryBehind]),
            // Reconnecting it could overwrite its data.
            Code::MemberNotServing => self.any(&[Code::PrimaryBehind, Code::SeparateCluster]),
            Code::TimelineDiverged => self.any(&[Code::PrimaryBehind, Code::StalePrimary]),
            Code::SentinelWrongMaster | Code::FormerPrimary => self.any(&[Code::StalePrimary]),
            _ => None,
        };
        cause.map(|cause| vec![cause])
    }

    /// The finding about an object with the earliest of these codes.
    fn about(&self, subject: &Subject, codes: &[Code]) -> Option<&'s Finding> {
        let troubles = self.troubles.get(subject)?;
        codes.iter().find_map(|code| {
            troubles
                .iter()
                .copied()
                .find(|finding| finding.code == *code)
        })
    }

    fn any(&self, codes: &[Code]) -> Option<&'s Finding> {
        codes
            .iter()
            .find_map(|code| self.by_code.get(code).copied())
    }

    fn storage(&self, ordinal: &OrdinalContext<'_>, codes: &[Code]) -> Option<&'s Finding> {
        ordinal.claims.iter().find_map(|pvc| {
            let of_volume = || self.about(&Subject::Volume(pvc.claim?.volume.clone()?), codes);
            self.about(&Subject::from(&pvc.name), codes)
                .or_else(of_volume)
        })
    }

    /// The finding that the evidence of another one points to. A volume without any free space
    /// needs no evidence.
    fn suspect(&self, finding: &Finding, ordinal: &OrdinalContext<'_>) -> Option<&'s Finding> {
        let mut usages = ordinal.claims.iter().filter_map(|pvc| pvc.usage);
        let is_full = usages
            .any(|usage| usage.used_bytes >= usage.usable_bytes() - usage.usable_bytes() / 100);
        match finding.suspect.or(is_full.then_some(Code::VolumeFull))? {
            Code::VolumeFull => self.storage(ordinal, &[Code::VolumeFull]),
            Code::ServiceMissing => self.any(&[Code::ServiceMissing, Code::ServiceSelectsNothing]),
            code => self.any(&[code]),
        }
    }

    /// The finding that explains why an ordinal is down.
    fn trouble_of(&self, ordinal: &OrdinalContext<'_>) -> Option<&'s Finding> {
        let node = || self.about(&ordinal.node?.into(), &[Code::NodeNotReady]);
        let subject = Subject::from(&ordinal.name);
        self.about(&subject, &[Code::MemberFenced])
            .or_else(node)
            .or_else(|| self.about(&subject, POD).filter(|_| !ordinal.is_ready()))
            .or_else(|| self.about(&subject, MEMBER))
    }

    /// The findings of all selected ordinals, if each has one.
    fn of_each(&self, is_selected: impl Fn(&OrdinalContext<'a>) -> bool) -> Explanation<'s> {
        let selected = self
            .database
            .ordinals()
            .filter(|ordinal| ordinal.wanted && is_selected(ordinal));
        selected
            .map(|ordinal| self.trouble_of(ordinal))
            .collect::<Explanation<'s>>()
            .filter(|found| !found.is_empty())
    }

    fn of_down_members(&self) -> Explanation<'s> {
        self.of_each(is_down)
    }

    /// The node with which the primary has failed. A system that elects its primary has a reason
    /// of its own for not replacing it.
    fn node_of_failed_primary(&self) -> Option<&'s Finding> {
        let mut of_engine = self.topology.findings.iter();
        if of_engine.any(|finding| finding.code == Code::NoPrimary) {
            return None;
        }
        self.any(&[Code::NoPrimary])?;
        let failed = super::database::restarting::failed_member(self.database, self.topology)?;
        self.about(&failed.node?.into(), &[Code::NodeNotReady])
    }

    /// The failure of a majority of the voters, or of the member that was the primary.
    fn of_no_primary(&self) -> Explanation<'s> {
        if self.has_lost_quorum() {
            return self.of_each(is_stopped);
        }
        if let Some(node) = self.node_of_failed_primary() {
            return Some(vec![node]);
        }
        // If all other members are replicas, the only one without a role was the primary. A system
        // that elects its primary has a reason of its own for not replacing it.
        let is_elected = self
            .topology
            .findings
            .iter()
            .any(|finding| finding.code == Code::NoPrimary);
        let is_only_unknown = self
            .database
            .ordinals()
            .filter(|ordinal| !self.has_role(ordinal))
            .count()
            == 1
            && !self.topology.is_peer_cluster()
            && !is_elected;
        if is_only_unknown
            || self
                .topology
                .members
                .iter()
                .any(Member::receives_from_primary)
        {
            return self.of_each(|ordinal| !self.has_role(ordinal));
        }
        let was_primary = |ordinal: &OrdinalContext<'_>| {
            let mut labels = ordinal.pod.iter().flat_map(|pod| &pod.meta.labels);
            let set = self.database.first();
            let services = ordinal.pod.map(|pod| {
                set.index
                    .services_selecting(set.namespace(), &pod.meta.labels)
            });
            labels.any(|(key, value)| is_primary_label(key, value))
                || services.into_iter().flatten().any(is_for_writes)
                || self.topology.members.iter().any(|member| {
                    member
                        .source
                        .as_ref()
                        .is_some_and(|host| ordinal.is_host(host))
                })
        };
        self.of_each(|ordinal| !self.has_role(ordinal) && was_primary(ordinal))
    }

    /// The findings of all members, if each has a cause of its own why it runs without serving.
    fn of_explained_members(&self) -> Explanation<'s> {
        let is_explained =
            |one: &&Finding| matches!(one.form, Form::Cause { .. }) && !one.logged().is_empty();
        self.of_each(|_| true)
            .filter(|all| all.iter().all(is_explained))
    }

    /// The lack of a PVC, if it has made all members start empty.
    fn lost_data(&self) -> Option<&'s Finding> {
        let installed = self.database.first().workload.meta.created?;
        let is_replaced = |pod: &Pod| {
            pod.meta
                .created
                .is_some_and(|created| created.duration_since(installed).as_hours() > 0)
        };
        let is_lost =
            self.topology.serving().next().is_none() && self.database.pods().all(is_replaced);
        self.any(&[Code::DataWithoutClaim]).filter(|_| is_lost)
    }

    fn has_lost_quorum(&self) -> bool {
        let is_elected = self.topology.has_lost_majority
            || self.topology.is_peer_cluster()
            || self
                .topology
                .parts
                .iter()
                .any(|part| part.needs == Needs::Quorum);
        is_elected
            && 2 * self
                .database
                .ordinals()
                .filter(|ordinal| is_stopped(ordinal))
                .count()
                >= self.database.replicas()
    }

    fn has_role(&self, ordinal: &OrdinalContext<'_>) -> bool {
        self.topology.has_role(&ordinal.name)
    }

    /// The finding about the member from which an ordinal replicates.
    fn source_trouble(&self, ordinal: &OrdinalContext<'_>) -> Option<&'s Finding> {
        let host = self.topology.member(&ordinal.name)?.source.as_ref()?;
        self.trouble_of(
            self.database
                .ordinals()
                .find(|source| source.is_host(host) && is_down(source))?,
        )
    }

    /// Whether a replica may reach its primary by the DNS name of a pod.
    fn needs_names(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let source = self
            .topology
            .member(&ordinal.name)
            .and_then(|member| member.source.as_ref());
        let is_pod_name = |host: &String| {
            self.database
                .ordinals()
                .any(|one| host.starts_with(&format!("{}.", one.name)))
        };
        source.is_some_and(is_pod_name) || services::has_unreachable_primary(self.topology)
    }

    /// Whether the WAL of an inactive slot is at least a quarter of the data of an ordinal.
    fn is_filled_by_slots(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let used: u64 = ordinal
            .claims
            .iter()
            .filter_map(|pvc| Some(pvc.usage?.used_bytes))
            .max()
            .unwrap_or(u64::MAX);
        self.topology.slots.iter().any(|slot| {
            slot.pod == ordinal.name && !slot.active && slot.retained_bytes >= Some(used / 4)
        })
    }

    fn of_inactive_slots(&self, ordinal: &OrdinalContext<'_>) -> Explanation<'s> {
        let slots = self
            .topology
            .slots
            .iter()
            .filter(|slot| slot.pod == ordinal.name && !slot.active);
        let reader = |name: &str| {
            self.database
                .ordinals()
                .find(|other| other.name.as_str().replace('-', "_") == name)
        };
        let readers = slots.map(|slot| {
            slot.reader
                .as_ref()
                .map_or_else(|| reader(&slot.name), |pod| self.database.ordinal_of(pod))
        });
        let cut_off = |reader: &OrdinalContext<'_>| {
            self.about(&(&reader.name).into(), &[Code::ReplicaDisconnected])
        };
        readers
            .map(|reader| self.trouble_of(reader?).or_else(|| cut_off(reader?)))
            .collect()
    }
}

fn is_down(ordinal: &OrdinalContext<'_>) -> bool {
    !ordinal.is_ready() || ordinal.node.is_some_and(|node| !node.is_ready())
}

/// Members without a leader still run, but fail their readiness probes.
fn is_stopped(ordinal: &OrdinalContext<'_>) -> bool {
    is_down(ordinal) && !ordinal.fails_readiness_probe()
}
