//! What a seed draws for each job.

use std::time::Duration;

use fastrand::Rng;

use crate::soak::choose;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Task {
    Promote,
    /// The node of the primary fails, and returns after the command.
    Failover,
    Restart,
    RestartMember,
    Rollout,
    /// The new template mounts another directory of the volume.
    RolloutElsewhere,
    Recreate,
    /// Down from three members, and otherwise up.
    Scale,
    ScaleAndDelete,
    Debug,
    Migrate,
    ChangeClass,
    Drain,
    DrainForGood,
    Resize,
    Rebuild,
    /// A volume with another database is adopted, and that is undone.
    Adopt,
    Undo,
    Cleanup,
}

/// What somebody has done before a job, and takes back after it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Unseen {
    Nothing,
    RejectedLogin,
    /// Another pod uses the PVC of the member.
    SecondUser,
}

/// What a scale-up finds on the PVC of the new member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kept {
    WhatWasLeft,
    AnotherDatabase,
    /// The old data, which has run as a primary since.
    FormerPrimary,
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) task: Task,
    /// Chooses the member, among those that the task can have.
    pub(super) member: usize,
    pub(super) unseen: Unseen,
    pub(super) kept: Kept,
    /// The time after which the command is killed, so that `resume` or `undo` must end it.
    pub(super) kill: Option<Duration>,
    /// Whether a refusal that offers `--allow data-loss` is answered with it.
    pub(super) insists: bool,
}

const TASKS: [(Task, usize); 19] = [
    (Task::Promote, 5),
    (Task::Failover, 1),
    (Task::Restart, 1),
    (Task::RestartMember, 2),
    (Task::Rollout, 1),
    (Task::RolloutElsewhere, 1),
    (Task::Recreate, 1),
    (Task::Scale, 9),
    (Task::ScaleAndDelete, 2),
    (Task::Debug, 1),
    (Task::Migrate, 1),
    (Task::ChangeClass, 1),
    (Task::Drain, 1),
    (Task::DrainForGood, 1),
    (Task::Resize, 1),
    (Task::Rebuild, 1),
    (Task::Adopt, 1),
    (Task::Undo, 1),
    (Task::Cleanup, 1),
];

impl Job {
    pub(super) fn draw(random: &mut Rng) -> Self {
        use Kept::{AnotherDatabase, FormerPrimary, WhatWasLeft};
        let weighted = TASKS.iter().flat_map(|(task, weight)| vec![*task; *weight]);
        let tasks: Vec<Task> = weighted.collect();
        let unseen = match random.u32(..8) {
            0 => Unseen::RejectedLogin,
            1 => Unseen::SecondUser,
            _ => Unseen::Nothing,
        };
        let kill = Duration::from_millis(random.u64(1000..10_000));
        let task = choose(random, &tasks);
        // Only its refusal tells the person to take that template back.
        let may_be_killed = task != Task::RolloutElsewhere;
        Self {
            task,
            member: random.usize(..6),
            unseen,
            kept: choose(
                random,
                &[WhatWasLeft, WhatWasLeft, AnotherDatabase, FormerPrimary],
            ),
            kill: (random.u32(..6) == 0 && may_be_killed).then_some(kill),
            insists: random.u32(..4) == 0,
        }
    }
}
