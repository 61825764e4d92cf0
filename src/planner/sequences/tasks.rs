//! Runs in a fixed order: a migration after its switchover, and the rebuilds of several members.

use super::Decision;
use crate::model::{Objection, PodName};
use crate::plan::{Account, MigrateOptions, Plan, Sequence, Summary};
use crate::planner::operations::adopt::awaits_rebuild;
use crate::planner::{Cost, Situation};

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
pub fn sequence_of(task: &Task, later: &[Task], follows_adoption: bool) -> Option<Sequence> {
    match task {
        Task::Switchover { from, options, .. } => Some(Sequence::Migration {
            pod: from.clone(),
            options: *options.clone(),
        }),
        Task::Migration(_) => None,
        Task::Rebuild(_) => {
            let all = std::iter::once(task).chain(later);
            let members = all.map(|one| one.member().clone()).collect();
            Some(if follows_adoption {
                Sequence::Adoption { replicas: members }
            } else {
                Sequence::Rebuild { members }
            })
        }
    }
}

/// The fenced members of a database, the lowest ordinal first.
pub fn fenced_members(situation: &Situation<'_>) -> Vec<PodName> {
    let members = situation.rows().map(|row| row.pod.clone());
    members
        .filter(|member| awaits_rebuild(situation, member))
        .collect()
}

/// What the user accepts with the rebuilds of fenced members.
pub fn cost_of_rebuilds(plans: &[Plan]) -> Cost {
    let account = Account::of(plans);
    Cost {
        summary: Summary::promising(account.promise()),
        account,
        caveats: Vec::new(),
        irreversible: "not possible once a member has its new volumes; the old ones are kept",
    }
}
