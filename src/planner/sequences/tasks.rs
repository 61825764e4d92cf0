//! Runs that are confirmed one by one: a migration after its switchover, and the rebuilds after an
//! adoption.

use super::Decision;
use crate::model::{Objection, PodName};
use crate::plan::{MigrateOptions, Sequence};
use crate::planner::Situation;
use crate::planner::operations::adopt::awaits_rebuild;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// From the member that is migrated next, with these options.
    Switchover {
        from: PodName,
        to: PodName,
        options: Box<MigrateOptions>,
    },
    Migration(PodName),
    Rebuild(PodName),
}

impl Task {
    pub fn member(&self) -> &PodName {
        match self {
            Self::Switchover { from: member, .. }
            | Self::Migration(member)
            | Self::Rebuild(member) => member,
        }
    }

    /// Whether its refusal may end by itself. An old primary is ready only a moment after its
    /// switchover, and a replica gets its pod once the one before is ready.
    pub fn may_wait_for(&self, objections: &[Objection]) -> bool {
        !matches!(self, Self::Switchover { .. })
            && !objections.is_empty()
            && !objections.iter().any(Objection::is_lasting)
    }
}

/// Chooses the next task, and returns it with those that follow.
pub fn next(situation: &Situation<'_>, tasks: &[Task]) -> Decision<(Task, Vec<Task>)> {
    let mut open = tasks.iter().filter(|task| match task {
        Task::Rebuild(replica) => awaits_rebuild(situation, replica),
        Task::Switchover { .. } | Task::Migration(_) => true,
    });
    match open.next() {
        Some(first) => Decision::Run((first.clone(), open.cloned().collect())),
        None => Decision::Done,
    }
}

/// What the run of a task stores for `resume`.
pub fn sequence_of(task: &Task, later: &[Task]) -> Option<Sequence> {
    match task {
        Task::Switchover { from, options, .. } => Some(Sequence::Migration {
            pod: from.clone(),
            options: *options.clone(),
        }),
        Task::Migration(_) => None,
        Task::Rebuild(_) => {
            let replicas = std::iter::once(task)
                .chain(later)
                .map(|one| one.member().clone());
            Some(Sequence::Adoption {
                replicas: replicas.collect(),
            })
        }
    }
}
