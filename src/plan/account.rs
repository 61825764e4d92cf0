//! The account of the data: what the effects of a plan do to the places in which members have it.
//!
//! The line `data` of every screen comes from here, and so do the objections to a loss beside the
//! PVCs. An engine's own facts enter as the plan's [`Summary`], and as overridden rules.

use itertools::Itertools;

use super::losses::{self, describe};
use super::{
    AdoptionStage, DebugStage, Effect, Goal, NextNode, Plan, RecreateStage, ResizeEffect, Returns,
    Stage, Summary, VolumeChoice,
};
use crate::model::{
    Accepted, Allow, DataPlace, Namespace, Objection, PlaceContent, PlaceKind, PodName, Rule,
};
use crate::phrase::few;

/// What an effect does to the places of the members.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate<'e> {
    Keeps,
    /// The pod of this member ends, and with it all its places but the PVCs.
    EndsPod(&'e str),
    /// Members are removed, and so many remain.
    Removes {
        remaining: u32,
    },
    /// A member gets a verified copy of its volumes. The old ones stay.
    Copies,
    /// This member gets empty volumes, which the others fill. The old ones stay.
    Refills(&'e str),
    /// This member gets a new pod, on volumes with other data. Its own ones stay.
    Rebinds(&'e str),
    /// The volumes of a member get older files.
    Overwrites,
    /// A PVC or a PV is deleted.
    Deletes,
}

impl Effect {
    /// No arm has a wildcard, so that a new effect or stage does not compile without an answer.
    fn fate(&self) -> Fate<'_> {
        match self {
            Self::SetReplicas { from, to } if to < from => Fate::Removes { remaining: *to },
            Self::DeletePod { pod, .. } | Self::Evict { pod } => Fate::EndsPod(&pod.name),
            Self::OutOfService {
                member,
                tainted: true,
                ..
            } => Fate::EndsPod(member.as_str()),
            Self::Rebind(rebinding) => Fate::Rebinds(rebinding.member.as_str()),
            Self::DeleteClaim { .. } | Self::DeleteVolume { .. } => Fate::Deletes,
            Self::Adopt(adoption) => match adoption.stage {
                AdoptionStage::Stop => Fate::EndsPod(adoption.member.as_str()),
                AdoptionStage::Swap { .. } => Fate::Rebinds(adoption.member.as_str()),
                // The PVC that is discarded has only the files of a snapshot.
                AdoptionStage::Discard { .. }
                | AdoptionStage::Restore { .. }
                | AdoptionStage::Take { .. }
                | AdoptionStage::Return { .. } => Fate::Keeps,
            },
            Self::Relocate { stage, relocation } => match stage {
                Stage::Swap if relocation.empty => Fate::Refills(relocation.member.as_str()),
                Stage::Swap => Fate::Copies,
                Stage::SwapBack if relocation.is_of_stopped_member() => Fate::Keeps,
                Stage::SwapBack => Fate::Rebinds(relocation.member.as_str()),
                // A new volume is discarded only if the member has never used it.
                Stage::Discard
                | Stage::Protect
                | Stage::Unprotect
                | Stage::Prepare
                | Stage::Copy
                | Stage::Measure
                | Stage::Cordon
                | Stage::AllowReturn
                | Stage::Finish
                | Stage::DeleteReader
                | Stage::Reserve
                | Stage::Unreserve
                | Stage::AwaitMember
                | Stage::Finalize => Fate::Keeps,
            },
            Self::Debug { stage, .. } => match stage {
                DebugStage::Restore => Fate::Overwrites,
                DebugStage::Save | DebugStage::Discard | DebugStage::Open | DebugStage::Shell => {
                    Fate::Keeps
                }
            },
            Self::Resize(ResizeEffect::Recreate(stage, _)) => match stage {
                // The PVCs that are deleted have never had a volume with data.
                RecreateStage::DeleteClaims
                | RecreateStage::RetainClaims
                | RecreateStage::CreateClaims
                | RecreateStage::Bridge
                | RecreateStage::Unbridge
                | RecreateStage::Replace
                | RecreateStage::Relabel
                | RecreateStage::CreateService
                | RecreateStage::MoveVolumes
                | RecreateStage::Reselect
                | RecreateStage::Restore => Fate::Keeps,
            },
            // The engine states what its commands do to the data.
            Self::Command { .. }
            | Self::Poll { .. }
            | Self::Pipe { .. }
            | Self::PipeToNewPod { .. }
            | Self::Coordinate { .. }
            | Self::RunHelperPod(_)
            | Self::Resize(
                ResizeEffect::Claims { .. }
                | ResizeEffect::Pod { .. }
                | ResizeEffect::PodTemplate { .. },
            )
            | Self::SetReplicas { .. }
            | Self::OutOfService { tainted: false, .. }
            | Self::Poolers { .. }
            | Self::SetServiceSelector { .. }
            | Self::ReplaceEndpoint { .. }
            | Self::EarlyRoute { .. }
            | Self::Label { .. }
            | Self::Annotate { .. }
            | Self::FreezeRollout { .. }
            | Self::SetTemplate { .. }
            | Self::SnapshotClaims { .. }
            | Self::Cordon { .. }
            | Self::Hold { .. }
            | Self::Release { .. }
            | Self::Fence { .. }
            | Self::FormerTaint { .. }
            | Self::SetAside { .. }
            | Self::TestEviction { .. }
            | Self::Wait { .. }
            | Self::DeleteHelperPod { .. } => Fate::Keeps,
        }
    }
}

/// What plans do to the PVCs, from the least to the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Volumes {
    /// Only the summary of the plan can tell.
    #[default]
    Unstated,
    /// No member stops, or gets another role.
    Untouched,
    /// Pods end, and have none.
    Absent,
    Kept,
    Copied,
    Refilled,
}

/// The sum of what one or more plans do to the data.
#[derive(Clone, Debug, Default)]
pub struct Account {
    namespace: Namespace,
    volumes: Volumes,
    /// What an undo does to the volumes.
    reverted: Option<String>,
    lost: Vec<DataPlace>,
    /// Places that end, each with only the copies that stay.
    resynced: Vec<DataPlace>,
    unchecked: Vec<DataPlace>,
    scratch: Vec<DataPlace>,
    /// The memory of members without a PVC.
    forgotten: Vec<DataPlace>,
}

impl Account {
    pub fn of<'p>(plans: impl IntoIterator<Item = &'p Plan>) -> Self {
        let mut account = Self::default();
        for plan in plans {
            let fates: Vec<Fate<'_>> = plan.steps().map(|step| step.effect.fate()).collect();
            account.namespace.clone_from(&plan.workload.namespace);
            if plan.is_undo() {
                account.reverted = Some(reverted(plan, &fates));
            } else {
                account.volumes = account.volumes.max(volumes(plan, &fates));
            }
            for place in &plan.places {
                if ends(plan, &fates, place) {
                    account.add(plan, &fates, place.clone());
                }
            }
        }
        account
    }

    fn add(&mut self, plan: &Plan, fates: &[Fate<'_>], mut place: DataPlace) {
        let member = &place.member;
        let stopped = plan.stopped.as_ref();
        let starts_as_primary = plan.new_primary() == Some(member)
            || stopped.is_some_and(|stopped| stopped.name == *member && stopped.is_primary);
        place
            .copies
            .retain(|holder| !starts_as_primary && !ends_pod(plan, fates, holder));

        let is_memory = place.kind == PlaceKind::Memory;
        let list = match place.content {
            PlaceContent::Unchecked => &mut self.unchecked,
            PlaceContent::Scratch { .. } if !is_memory => &mut self.scratch,
            _ if !place.copies.is_empty() => &mut self.resynced,
            PlaceContent::Scratch { .. } => &mut self.forgotten,
            PlaceContent::Data { .. } | PlaceContent::Unreadable => &mut self.lost,
        };
        if !list.iter().any(|other| other.is_same_as(&place)) {
            list.push(place);
        }
    }

    /// Whether it loses no place that `other` keeps.
    pub(super) fn is_within(&self, other: &Self) -> bool {
        let is_listed = |place: &DataPlace| other.lost.iter().any(|one| one.is_same_as(place));
        self.lost.iter().all(is_listed)
    }

    /// One objection for each member that loses data with its pod.
    pub fn objections(&self) -> Vec<Objection> {
        let members = self.lost.iter().map(|place| &place.member).unique();
        let objection = |member: &PodName| {
            let own = self.lost.iter().filter(|place| place.member == *member);
            losses::objection(member, &own.collect_vec(), &self.namespace)
        };
        members.map(objection).collect()
    }

    /// Whether it has anything to say about a place beside the PVCs.
    pub fn has_remarks(&self) -> bool {
        let lists = [
            &self.lost,
            &self.resynced,
            &self.unchecked,
            &self.scratch,
            &self.forgotten,
        ];
        lists.iter().any(|list| !list.is_empty())
    }

    /// What follows from the effects alone, for plans in which nothing is lost.
    pub fn promise(&self) -> &'static str {
        match self.volumes {
            Volumes::Unstated => "",
            Volumes::Untouched => "data of the running members is not changed",
            Volumes::Absent => "no member has a PVC",
            Volumes::Kept => "every PVC is kept",
            Volumes::Copied => "data is copied and verified",
            Volumes::Refilled => "data comes from the other members",
        }
    }

    /// The line `data`. A loss comes first, and takes the place of any promise.
    pub(super) fn line(&self, summary: &Summary, accepted: &[Accepted]) -> String {
        let mut rules: Vec<Rule> = accepted.iter().map(|objection| objection.rule).collect();
        if !self.lost.is_empty() {
            rules.retain(|rule| *rule != Rule::Ephemeral);
        }
        let mut parts: Vec<String> = risks_to_data(rules).map(str::to_owned).collect();
        if !self.lost.is_empty() {
            parts.push(format!("LOST with the pod: {}", describe(&self.lost)));
        }

        if parts.is_empty() && !summary.is_promise_withdrawn {
            if !summary.promise.is_empty() && self.unchecked.is_empty() {
                parts.push(summary.promise.clone());
            } else if !summary.promise.is_empty() || summary.data.is_empty() {
                parts.push(self.promise().to_owned());
            }
        }
        if self.volumes >= Volumes::Copied {
            parts.push("no volume is deleted".to_owned());
        }
        parts.push(self.reverted.as_ref().unwrap_or(&summary.data).clone());
        if !self.resynced.is_empty() {
            let holders = self.resynced.iter().flat_map(|place| &place.copies);
            parts.push(format!(
                "resynced from {}: {}",
                few(&holders.unique().collect_vec()),
                describe(&self.resynced)
            ));
        }
        if !self.forgotten.is_empty() {
            let members = self.forgotten.iter().map(|place| &place.member);
            let members = few(&members.collect_vec());
            parts.push(format!("all state in the memory of {members} is lost"));
        }
        if !self.scratch.is_empty() {
            let scratch = describe(&self.scratch);
            parts.push(format!("deleted as scratch space: {scratch}"));
        }
        if !self.unchecked.is_empty() {
            parts.push(format!(
                "deleted without a check: {}",
                describe(&self.unchecked)
            ));
        }
        super::summary::join(parts.iter().map(String::as_str))
    }
}

/// Whether the pod of a member ends, and the plan has no other account of its data. The rules of
/// the engine decide whether the others have all data of a member that is rebuilt or removed, and
/// who deletes the PVCs of all members keeps nothing.
fn ends_pod(plan: &Plan, fates: &[Fate<'_>], member: &PodName) -> bool {
    let name = member.as_str();
    if fates.contains(&Fate::Refills(name)) || fates.contains(&Fate::Deletes) {
        return false;
    }
    stops_all(plan, fates)
        || fates.contains(&Fate::EndsPod(name))
        || fates.contains(&Fate::Rebinds(name))
}

fn stops_all(plan: &Plan, fates: &[Fate<'_>]) -> bool {
    fates.contains(&Fate::Removes { remaining: 0 }) && plan.others.is_empty()
}

fn ends(plan: &Plan, fates: &[Fate<'_>], place: &DataPlace) -> bool {
    let stopped = plan.stopped.as_ref().filter(|one| one.name == place.member);
    let moves = stopped.is_some_and(|stopped| stopped.next_node == NextNode::Other);
    let stays_down = stopped.is_some_and(|stopped| stopped.returns == Returns::Later);
    let is_left_behind = match place.kind {
        PlaceKind::Unsaved => stops_all(plan, fates) || (stays_down && place.copies.is_empty()),
        PlaceKind::PinnedHostPath => moves || fates.contains(&Fate::Rebinds(place.member.as_str())),
        // These plans end the use of the PV, and say what becomes of it.
        PlaceKind::UnpinnedVolume => !fates
            .iter()
            .any(|fate| matches!(fate, Fate::Copies | Fate::Rebinds(_) | Fate::Removes { .. })),
        PlaceKind::HostPath
        | PlaceKind::EmptyDir
        | PlaceKind::EphemeralVolume
        | PlaceKind::ImageVolume
        | PlaceKind::Container
        | PlaceKind::Memory
        | PlaceKind::MemoryTable => true,
    };
    is_left_behind && ends_pod(plan, fates, &place.member)
}

fn volumes(plan: &Plan, fates: &[Fate<'_>]) -> Volumes {
    let mut found = Volumes::Unstated;
    for fate in fates {
        found = found.max(match fate {
            Fate::Deletes | Fate::Overwrites | Fate::Removes { .. } if !spares_members(plan) => {
                return Volumes::Unstated;
            }
            Fate::Keeps | Fate::Deletes | Fate::Overwrites | Fate::Removes { .. } => {
                Volumes::Unstated
            }
            Fate::EndsPod(_) if plan.claims.is_empty() => Volumes::Absent,
            Fate::EndsPod(_) | Fate::Rebinds(_) => Volumes::Kept,
            Fate::Copies => Volumes::Copied,
            Fate::Refills(_) => Volumes::Refilled,
        });
    }
    if spares_members(plan) {
        return found.max(Volumes::Untouched);
    }
    found
}

/// Whether its goal is one that stops no member, and gives none another role.
pub(super) fn spares_members(plan: &Plan) -> bool {
    matches!(
        plan.goal,
        Goal::ScaleUp { .. }
            | Goal::Cleanup
            | Goal::Inspect { .. }
            | Goal::Cordon { .. }
            | Goal::Rollout { .. }
            | Goal::Resize(_)
            | Goal::Snapshot
    ) && plan.stopped.is_none()
}

/// Whether a plan stops or removes a member.
pub(super) fn stops_members(plan: &Plan) -> bool {
    plan.steps().any(|step| {
        matches!(
            step.effect.fate(),
            Fate::EndsPod(_) | Fate::Rebinds(_) | Fate::Removes { .. }
        )
    })
}

fn reverted(undo: &Plan, fates: &[Fate<'_>]) -> String {
    if fates.contains(&Fate::Overwrites) {
        return "data is replaced by its copy; what was written since is LOST".into();
    }
    let mut rebound = Vec::new();
    for fate in fates {
        if let Fate::Rebinds(member) = fate {
            rebound.push(*member);
        }
    }
    if rebound.is_empty() || undo.volume == Some(VolumeChoice::Current) {
        return "data stays on its volumes".into();
    }
    let members = rebound.iter().unique().join(", ");
    if undo.stopped.is_some() || undo.volume == Some(VolumeChoice::Old) {
        return format!("data of {members} is that of the old volumes again, without later writes");
    }
    format!("data of {members} is that of the old volumes again")
}

/// What overridden rules mean for the data.
pub(super) fn risks_to_data(mut rules: Vec<Rule>) -> impl Iterator<Item = &'static str> {
    if rules.contains(&Rule::AllData) {
        // Any other loss is a part of this one.
        rules = vec![Rule::AllData];
    }
    rules.into_iter().filter_map(risk_to_data)
}

/// The meaning of an overridden rule for the data. The line `risk` has the evidence.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the word of --allow covers other rules"
)]
fn risk_to_data(rule: Rule) -> Option<&'static str> {
    let risk = match rule {
        Rule::AllData => "all data is LOST, on all members",
        Rule::LostDisk => "clients LOSE the data of the old volume",
        Rule::EmptyPrimary => "all data may be LOST: the primary may start without it",
        Rule::Ephemeral => "all data outside of PVCs is LOST with its pod",
        Rule::DataPlace => "clients LOSE the data that the new template does not use",
        Rule::Restored => "all writes since the copy are LOST",
        Rule::Unlogged => "the rows of all unlogged tables are LOST",
        Rule::MissingTables => "clients LOSE the tables or rows that the candidate lacks",
        Rule::Subscribers => "consumers of the log may MISS changes",
        Rule::Errant => "members may DIFFER by errant transactions",
        Rule::Filters => "writes that replication filters have skipped may be LOST",
        Rule::Diverged | Rule::Unreachable => "writes that only one member has may be LOST",
        Rule::PrimaryRunning | Rule::Replaced | Rule::StaleData => "the latest writes may be LOST",
        Rule::Durability => "the new primary may LOSE data that the old one would keep",
        Rule::NoDrain => "data that only a removed member has is LOST to the others",
        Rule::NamedDirectory => "a later PVC may OVERWRITE the data of a member",
        Rule::ConfigurationUnread | Rule::ConfigurationInactive => return None,
        _ => match rule.allow()? {
            Allow::DataLoss => "data may be LOST",
            Allow::Consistency => "members may end up with DIFFERENT data",
            Allow::SplitBrain => {
                "writes may be LOST if a member starts with the wrong role or data"
            }
            Allow::Downtime
            | Allow::Redundancy
            | Allow::UnknownRole
            | Allow::NodeOff
            | Allow::Crash
            | Allow::Revert
            | Allow::Placement
            | Allow::ForeignJournal => return None,
        },
    };
    Some(risk)
}
