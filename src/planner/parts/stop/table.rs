//! Which rule applies to which kind of stop. No other code removes an objection to a stop.

use super::has_one_replica;
use crate::analyze::facts::safety::keeps_state;
use crate::analyze::facts::{PodState, Row};
use crate::model::{Objection, Overrides, Role, Rule};
use crate::planner::Situation;
use crate::planner::parts::crash_loop::is_server_down;
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::rejected_login::is_rejected;

/// What happens to a member that is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It gets a new pod with the same volumes.
    Restart,
    /// Like `Restart`, with the template that it had before it started empty.
    Revert,
    /// Like `Restart`, with new PVCs in the place of its terminating ones.
    Rebind,
    /// Like `Restart`, but it stays down while the user works on its files.
    Debug,
    /// It is evicted from a cordoned node.
    Drain,
    /// It starts on another node with its data.
    Move,
    /// Like `Move`, but its node is off: it has stopped already.
    MoveOffDeadNode,
    /// It starts with empty volumes.
    Rebuild,
    /// Like `Rebuild`, for a member that is not ready, or whose node is off.
    RebuildWhileDown,
    /// It is the primary, and starts with the volumes of a replica.
    Exchange,
}

/// The state in which a member is judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Now,
    /// After a switchover from it.
    Demoted,
    /// It is the successor of a primary that stops later. That primary then is a replica in its
    /// place, and is needed as much as the successor is now.
    Successor,
    /// After earlier runs of the same command have rebuilt the lower ordinals that are down.
    AfterLowerOrdinals,
}

/// What a rule is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    /// The copies and votes that remain while the member is down.
    Copies,
    /// The data and the role with which its next pod starts.
    NextPod,
    /// Something that the engine's own steps before the stop change.
    Preparation,
    Other,
}

pub(super) struct Case<'c, 's> {
    pub(super) situation: &'c Situation<'s>,
    pub(super) row: &'c Row,
    pub(super) stop: Stop,
    pub(super) moment: Moment,
}

struct Entry {
    topic: Topic,
    stops: &'static [Stop],
    /// The cases of those stops in which the rule does not apply. If no order of steps could keep a
    /// rule, the plan states the consequences instead.
    except: fn(&Case<'_, '_>, &Objection) -> bool,
}

const fn entry(topic: Topic, stops: &'static [Stop]) -> Entry {
    Entry {
        topic,
        stops,
        except: |_, _| false,
    }
}

impl Entry {
    const fn except(self, except: fn(&Case<'_, '_>, &Objection) -> bool) -> Self {
        Self { except, ..self }
    }
}

/// No arm has a wildcard, so that a new rule does not compile without an entry.
fn table(rule: Rule) -> Entry {
    use Stop::{
        Debug, Drain, Exchange, Move, MoveOffDeadNode, Rebind, Rebuild, RebuildWhileDown, Restart,
        Revert,
    };
    use Topic::{Copies, NextPod, Other, Preparation};
    /// The stops of a running member.
    const RUNNING: &[Stop] = &[Restart, Revert, Rebind, Debug, Drain, Move, Rebuild];
    /// The stops after which the member has its own data.
    const WITH_DATA: &[Stop] = &[Restart, Revert, Rebind, Debug, Drain, Move];

    match rule {
        Rule::Primary => entry(Other, RUNNING).except(|case, _| {
            case.is_demoted() || case.is_only_member() || case.is_fixed_primary()
        }),
        Rule::NotReplicated => entry(Other, RUNNING).except(|case, _| case.is_independent()),
        Rule::NoPrimary => entry(Other, RUNNING).except(|case, objection| {
            (case.is_only_member() && (!case.has_role() || case.stop == Debug))
                || (case.gets_new_password() && objection.is_unknown())
        }),
        // An only member is down for the same time in any role.
        Rule::RoleUnknown => entry(Other, RUNNING)
            .except(|case, _| case.is_only_member() || case.is_debugged_crash()),
        Rule::RoleUnconfirmed => entry(Other, RUNNING).except(|case, _| match case.stop {
            // Without an engine, no more is known than to `kubectl drain`. But a member without a
            // PVC may have the only copy in its memory.
            Drain if case.situation.engine.is_generic() => {
                case.is_only_member() || case.keeps_state()
            }
            Debug => case.is_only_member() || case.is_debugged_crash(),
            // A migration has its own rule for a member that is not ready.
            Move | Rebind if case.is_silent() => true,
            // A silent member may be recovering its data.
            Restart | Revert | Rebind | Drain | Move | MoveOffDeadNode | Rebuild
            | RebuildWhileDown | Exchange => case.is_only_member() && !case.is_silent(),
        }),
        // Of a primary, these concern only the time in which it has that role.
        Rule::Backup | Rule::Replaced => entry(Other, RUNNING)
            .except(|case, _| case.is_demoted() && case.situation.is_primary(&case.row.pod)),
        Rule::EmptyPrimary => {
            const STOPS: &[Stop] = &[Restart, Revert, Rebind, Debug, Drain, Move, MoveOffDeadNode];
            entry(Other, STOPS)
                .except(|case, _| case.is_demoted() || case.is_debugged_crash_of_only_member())
        }
        Rule::AllData => entry(Other, WITH_DATA).except(|case, _| case.is_demoted()),
        Rule::Pdb => entry(Other, RUNNING).except(|case, _| case.is_debugged_crash()),
        // A restart has its own checks of revisions: it may be the way out of a stuck rollout.
        Rule::Rollout => entry(Other, &[Drain, Move, Rebuild]),
        Rule::LowerOrdinals => {
            const STOPS: &[Stop] = &[
                Restart,
                Revert,
                Rebind,
                Debug,
                Drain,
                Move,
                Rebuild,
                RebuildWhileDown,
                Exchange,
            ];
            entry(Other, STOPS).except(|case, _| case.moment == Moment::AfterLowerOrdinals)
        }

        Rule::LastCopy => entry(Copies, RUNNING)
            .except(|case, _| case.is_demoted() || case.is_only_member() || case.is_independent()),
        Rule::LastReplica => {
            entry(Copies, RUNNING).except(|case, _| has_one_replica(case.situation, &case.row.pod))
        }
        // A majority of two members would never let either of them leave its node.
        Rule::Quorum => entry(Copies, RUNNING).except(|case, _| {
            case.is_only_member() || (case.stop == Drain && case.is_plain_pair())
        }),
        Rule::InSync => entry(Copies, RUNNING).except(|case, _| case.is_only_member()),
        Rule::SyncStandby | Rule::Lag => entry(Copies, RUNNING),

        Rule::Deleting => entry(NextPod, RUNNING),
        Rule::Claim => entry(NextPod, &[Restart, Revert, Debug, Drain, Move, Rebuild]),
        Rule::Node => entry(NextPod, &[Restart, Revert, Rebind, Debug]),
        Rule::DataPlace => entry(NextPod, &[Restart, Rebind, Debug, Drain, Move, Rebuild]),
        Rule::Clusters => entry(NextPod, WITH_DATA),
        Rule::History => {
            entry(NextPod, WITH_DATA).except(|case, _| case.is_debugged_crash_of_only_member())
        }
        Rule::Ephemeral => {
            entry(NextPod, RUNNING).except(|case, _| case.is_demoted() && case.resyncs_as_replica())
        }
        // A detached member is meant to lose its role together with its old volumes.
        Rule::RoleReset => entry(NextPod, RUNNING).except(|case, _| {
            (case.stop == Rebuild && is_detached(case.row))
                || (case.stop == Debug && case.is_only_member())
        }),
        Rule::FormerPrimary => {
            const STOPS: &[Stop] = &[Restart, Revert, Rebind, Debug, Drain, Move, MoveOffDeadNode];
            entry(NextPod, STOPS).except(|case, _| case.stop == Debug && case.is_only_member())
        }

        Rule::Allocation | Rule::MovedUnready => entry(Preparation, RUNNING),

        // An engine may raise any of these, and then no stop of a running member is exempt.
        Rule::NotRead
        | Rule::NotObserved
        | Rule::NotQueried
        | Rule::Unresponsive
        | Rule::Changed
        | Rule::Condition
        | Rule::Unsupported
        | Rule::Unverified
        | Rule::OtherPod
        | Rule::ToZero
        | Rule::ExpectedPrimary
        | Rule::Owner
        | Rule::Operator
        | Rule::Gitops
        | Rule::Autoscaler
        | Rule::PdbKept
        | Rule::Canary
        | Rule::OldNames
        | Rule::Resources
        | Rule::LessMemory
        | Rule::NotReady
        | Rule::AlreadyDown
        | Rule::MemberDown
        | Rule::MembersChanging
        | Rule::DataMoving
        | Rule::Health
        | Rule::OtherServer
        | Rule::Settings
        | Rule::Seeds
        | Rule::PrimaryKept
        | Rule::PrimaryUnready
        | Rule::TwoPrimaries
        | Rule::NoReplica
        | Rule::Upstream
        | Rule::UpstreamUnknown
        | Rule::Manager
        | Rule::OtherManager
        | Rule::RoleKept
        | Rule::RoleUndeclared
        | Rule::OwnPod
        | Rule::Clients
        | Rule::PrimaryResponds
        | Rule::PrimaryRunning
        | Rule::Loss
        | Rule::Unreachable
        | Rule::Fence
        | Rule::NodeOff
        | Rule::Replicating
        | Rule::Login
        | Rule::LongStatement
        | Rule::Cascade
        | Rule::ReplicaLag
        | Rule::Incomplete
        | Rule::ConfigurationUnread
        | Rule::ConfigurationInactive
        | Rule::Diverged
        | Rule::Errant
        | Rule::Filters
        | Rule::Subscribers
        | Rule::MissingTables
        | Rule::Unlogged
        | Rule::Durability
        | Rule::ArchiveKept
        | Rule::Archive
        | Rule::CopyKept
        | Rule::QuorumKept
        | Rule::Tolerance
        | Rule::MinReplicas
        | Rule::StillMember
        | Rule::NoDrain
        | Rule::FreeSpace
        | Rule::Resync
        | Rule::NewCluster
        | Rule::SelfJoin
        | Rule::StaleVolume
        | Rule::LostDisk
        | Rule::ClaimsDeleted
        | Rule::Finalizer
        | Rule::Volume
        | Rule::SharedLocation
        | Rule::NamedDirectory
        | Rule::Class
        | Rule::Resize
        | Rule::Fit
        | Rule::Target
        | Rule::Together
        | Rule::OtherNode
        | Rule::InUse
        | Rule::OtherNamespace
        | Rule::HostNames
        | Rule::Overwritten
        | Rule::ReplicaData
        | Rule::OtherVolumes
        | Rule::NoData
        | Rule::DataFiles
        | Rule::Admission
        | Rule::Quota
        | Rule::NextPod
        | Rule::Room
        | Rule::Held
        | Rule::Irreversible
        | Rule::Journal
        | Rule::JournalNode
        | Rule::NotPromoted
        | Rule::Restored
        | Rule::HalfRestored
        | Rule::OldRole
        | Rule::StaleData => entry(Other, RUNNING),
    }
}

pub(super) fn topic(rule: Rule) -> Topic {
    table(rule).topic
}

/// Whether a rule still applies after the engine's steps. They change its settings, or take the
/// member out of service, which only its restart ends.
pub(super) fn applies_once_prepared(row: &Row, rule: Rule) -> bool {
    if is_detached(row) {
        return topic(rule) == Topic::NextPod;
    }
    topic(rule) != Topic::Preparation
}

fn is_detached(row: &Row) -> bool {
    row.role.value() == Some(&Role::Detached)
}

impl Case<'_, '_> {
    pub(super) fn applies(&self, objection: &Objection) -> bool {
        let entry = table(objection.rule);
        entry.stops.contains(&self.stop)
            && (self.moment != Moment::Successor || entry.topic == Topic::Copies)
            && !(entry.except)(self, objection)
    }

    /// Whether the member rejects the login, and the stop gives it the present password.
    pub(super) fn gets_new_password(&self) -> bool {
        matches!(self.stop, Stop::Restart | Stop::Revert | Stop::Debug)
            && is_rejected(self.situation, &self.row.pod)
    }

    /// Whether it is neither ready nor reports a role.
    pub(super) fn is_silent(&self) -> bool {
        self.row.state != PodState::Ready && !self.has_role()
    }

    fn is_demoted(&self) -> bool {
        self.moment == Moment::Demoted
    }

    fn has_role(&self) -> bool {
        self.row.role.value().is_some()
    }

    /// A rebuild needs another member that has the data, so this and the next two never excuse one.
    fn is_only_member(&self) -> bool {
        self.stop != Stop::Rebuild && self.situation.is_alone()
    }

    fn is_independent(&self) -> bool {
        self.stop != Stop::Rebuild && self.situation.topology.has_independent_servers()
    }

    fn is_fixed_primary(&self) -> bool {
        let (situation, member) = (self.situation, &self.row.pod);
        self.stop != Stop::Rebuild
            && !self.is_independent()
            && situation.is_sole_primary(member)
            && why_primary_stays(situation, member, &Overrides::default()).is_some()
    }

    fn is_plain_pair(&self) -> bool {
        self.situation.engine.is_generic() && self.situation.database.rows.len() == 2
    }

    fn keeps_state(&self) -> bool {
        keeps_state(self.situation.set_of(self.row.pod.as_str()))
    }

    fn is_debugged_crash(&self) -> bool {
        self.stop == Stop::Debug && is_server_down(self.situation, &self.row.pod)
    }

    fn is_debugged_crash_of_only_member(&self) -> bool {
        self.is_debugged_crash() && self.is_only_member()
    }

    /// Whether a former primary gets its data back. A node of a sharded cluster would lose its ID
    /// too.
    fn resyncs_as_replica(&self) -> bool {
        let situation = self.situation;
        situation.engine.copies.resync_empty_replica && !situation.topology.is_peer_cluster()
    }
}
