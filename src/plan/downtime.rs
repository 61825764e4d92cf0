//! What a plan states about the member that it stops and starts again.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Check, JournalEvent, MemberIs, OnFailure, Plan, Progress, Run};
use crate::model::PodName;

/// The member that a plan takes down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct StoppedMember {
    pub name: PodName,
    /// Whether it is the primary when it stops, or may be.
    pub is_primary: bool,
    /// Whether its server takes commands. A stop that is the cure for a member must not depend on
    /// them.
    pub is_working: bool,
    pub returns: Returns,
    pub next_node: NextNode,
    /// The grace period of its eviction, if that is longer than the one of its pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_seconds: Option<u32>,
    /// The stages that have no step in this plan.
    pub omitted: BTreeMap<DowntimeStage, Omission>,
}

/// How a stopped member comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Returns {
    /// At once, with its files or a copy of them.
    Unchanged,
    /// With its files, but only after the run.
    Later,
    /// With its files, after a person has worked on them for any length of time.
    Repaired,
    /// With other data. Its present data is kept, and may be needed again.
    Replaced,
    /// With new volumes, which get their data from the other members.
    Rebuilt,
    /// With the volumes of another member, which gets its volumes.
    Exchanged,
}

impl Returns {
    /// Whether the run sees the member start with the data that it has now.
    pub fn has_own_data(self) -> bool {
        matches!(self, Self::Unchanged | Self::Repaired)
    }
}

/// Where the next pod of a stopped member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum NextNode {
    /// On any node that can mount its volumes.
    Any,
    /// Not on its present node.
    Other,
    /// On its present node, once that is uncordoned.
    Cordoned,
}

/// The stages of a downtime, in their order. `planner::parts::downtime` describes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum DowntimeStage {
    SaveSettings,
    Prepare,
    Drain,
    PausePoolers,
    SaveData,
    Stop,
    WhileDown,
    Start,
    RestoreSettings,
    Serve,
    EarlyRoute,
    ResumePoolers,
    Rejoin,
    CleanUp,
}

/// Why a stage has no step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Omission {
    /// Neither the engine nor the command needs a step here for this member.
    NotNeeded,
    /// The server takes no commands now.
    NotWorking,
    /// The run ends while the member is down.
    NotAwaited,
    /// The member gets other data, to which its present settings and clients do not belong.
    OtherData,
    /// A person works on the files: nobody knows for how long, or whether they work afterwards.
    Repair,
    /// Clients do not write to this member.
    NotPrimary,
    /// No other member could take its clients.
    Primary,
    /// The server has no setting in memory only.
    NoUnsavedSettings,
    /// No pooler that can be paused leads to the member.
    NoPooler,
    /// The readiness probe begins so soon that further steps would save no time.
    PromptProbe,
    /// A failover manager may give the member another role, which only its probe would notice.
    ManagedRoles,
    /// Writes would still wait for replicas, or for a pooler.
    WritesWait,
    /// No Service is known to lead to this member alone.
    NoService,
    /// The step before it also waits for this.
    AwaitedEarlier,
}

impl Plan {
    /// The number of the step that begins to stop its member.
    pub fn stop_step(&self) -> Option<usize> {
        self.first_step_of(DowntimeStage::Stop)
    }

    /// The limit of the downtime, if this step counts towards it. After the point of no return, an
    /// undo could lose data.
    pub fn downtime_limit(&self, index: usize) -> Option<Duration> {
        let limit = self.max_downtime?;
        let counts = self.keeps_member_down(index) && index <= self.point_of_no_return()?;
        counts.then(|| limit.duration())
    }

    /// Whether a step is not before the time in which its member serves no writes. An eviction may
    /// wait for a PDB, so without a save, that time begins after it.
    pub fn keeps_member_down(&self, index: usize) -> bool {
        let first = self.save_step().or_else(|| Some(self.stop_step()? + 1));
        first.is_some_and(|first| first <= index)
    }

    /// The number of the step that stops the writes of its member, and saves its data.
    pub fn save_step(&self) -> Option<usize> {
        self.first_step_of(DowntimeStage::SaveData)
    }

    pub fn first_step_of(&self, stage: DowntimeStage) -> Option<usize> {
        let steps = self.span(|phase| phase.stage == Some(stage))?;
        Some(*steps.start())
    }

    /// The primary that it starts with the volumes of a replica.
    pub fn exchanged_primary(&self) -> Option<&PodName> {
        let stopped = self.stopped.as_ref()?;
        (stopped.returns == Returns::Exchanged).then_some(&stopped.name)
    }

    /// The member that the plan has stopped, if this step waits for it to start or to serve.
    fn member_starting_in(&self, index: usize) -> Option<&PodName> {
        let phase = self.phase_of(index)?;
        if let Some(stage) = phase.stage
            && (DowntimeStage::Start..=DowntimeStage::Rejoin).contains(&stage)
        {
            return Some(&self.stopped.as_ref()?.name);
        }
        // A failed primary that cannot rejoin is rebuilt.
        if phase.on_failure == OnFailure::Conclude {
            return None;
        }

        // Reversed steps and the return of the candidate of an exchange have no stage.
        let step = self.step(index)?;
        for check in step.requires.iter().chain(&step.ensures) {
            if let Check::Member(member, MemberIs::NotFailing) = check {
                return Some(member);
            }
        }
        None
    }
}

impl Run {
    /// The member at whose start the run has stopped.
    pub fn member_not_started(&self) -> Option<&PodName> {
        let (JournalEvent::Failed { step, .. } | JournalEvent::Interrupted { step }) =
            self.entries.last()?.event
        else {
            return None;
        };
        self.plan.member_starting_in(step)
    }

    /// The member that has not started, if the run still has steps of this stage for it.
    pub fn member_awaiting(&self, stage: DowntimeStage) -> Option<&PodName> {
        let step = self.plan.first_step_of(stage)?;
        if self.progress(step) == Progress::Done {
            return None;
        }
        self.member_not_started()
    }

    /// Whether the run has done its work on the stopped member, which may be running again.
    pub fn has_reached_start(&self) -> bool {
        self.plan
            .span(|phase| phase.stage == Some(DowntimeStage::WhileDown))
            .is_some_and(|steps| self.progress(*steps.end()) == Progress::Done)
    }
}
