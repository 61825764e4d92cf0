//! The outline of a rolling restart, and its result.

use std::time::Duration;

use itertools::Itertools;

use super::rolling::Rolling;
use crate::failure::{Failure, FailureKind};
use crate::model::{Snapshot, Workload};
use crate::phrase::{self, Text, kubectl, text};
use crate::plan::RestartKind;
use crate::planner::{self, Action, Schedule, Situation};
use crate::view;
use crate::view::restart::Outline;

/// The note of every outline that restarts a member.
const UNCHECKED_CONFIGURATION: &str = "new pods use the current variables, arguments, ConfigMaps \
    and Secrets; a wrong role or data directory there is not detected in advance";

/// The note in its place for an only member, which needs no override for such a template.
const CHANGED_START: &str = "the template may change a command, a volume, a port or the data \
    directory; if the member fails or starts empty, --to-revision rolls back";

/// The step of each migration that concerns other users.
const MIGRATION_TAINT: &str =
    "just before a member starts, a taint keeps new pods off its target node";

impl Rolling<'_> {
    pub(super) async fn outline(
        &self,
        snapshot: &Snapshot,
        Schedule { actions, accepted }: &Schedule,
        findings: Vec<String>,
    ) -> Result<Outline, Failure> {
        let storage = &self.restart.rolling.storage;
        let kind = self.restart.rolling.kind;
        let mut shown = Vec::<view::restart::Action>::new();
        let mut follows_switchover = false;
        for action in actions {
            if let Action::Restart { pod, .. } = action
                && let Some(previous) = shown.last()
                && let Some(plan) = &previous.plan
                && plan.deletes_pod(pod)
            {
                shown.push(view::restart::Action {
                    description: format!("{action}, during the switchover"),
                    plan: None,
                });
                continue;
            }

            let plan = self.plan(snapshot, action, follows_switchover).await?;
            follows_switchover = matches!(action, Action::Switchover { .. });
            let description = match (&plan, action) {
                (
                    Some(plan),
                    Action::Freeze | Action::Release | Action::Expand | Action::Recreate,
                ) => view::restart::effects(plan),
                (_, Action::Restart { .. }) if kind == RestartKind::Migration => {
                    format!("copy the volume, then {action}")
                }
                _ => action.to_string(),
            };
            shown.push(view::restart::Action { description, plan });
        }

        let set = self.workload(snapshot)?;
        let members = actions
            .iter()
            .filter(|action| matches!(action, Action::Restart { .. }))
            .count();
        let is_unverified = shown
            .iter()
            .flat_map(|action| &action.plan)
            .any(|plan| plan.unverified);
        let operation = match (members, storage) {
            (_, Some(storage)) => {
                format!(
                    "{} of volume {} to {}",
                    kind.noun(),
                    phrase::list(&storage.volume.templates()),
                    storage.volume
                )
            }
            (0, _) if kind == RestartKind::Canary => "freeze its rollouts".to_owned(),
            (0, _) => "end the freeze of its rollouts".to_owned(),
            _ => format!("{} of {}", kind.noun(), phrase::count(members, "member")),
        };
        let headline = format!(
            "{}plan for {} in namespace {}: {operation}",
            if is_unverified { "UNVERIFIED " } else { "" },
            set.database_display(),
            set.meta.namespace,
        );

        let accepted_by_plans = shown
            .iter()
            .flat_map(|action| &action.plan)
            .flat_map(|plan| &plan.accepted);
        let accepted: Vec<_> = accepted
            .iter()
            .chain(accepted_by_plans)
            .unique()
            .cloned()
            .collect();
        let situation = self.reader.situation(snapshot)?;
        let plans = shown.iter().flat_map(|action| &action.plan);
        let cost = planner::cost_of_actions(&situation, kind, actions, plans);
        Ok(Outline {
            headline,
            statefulsets: situation.statefulsets().map(Workload::name).collect(),
            findings,
            accepted,
            actions: shown,
            notes: self.notes(snapshot, actions, members)?,
            background: self.background(&situation, members),
            cost,
        })
    }

    fn notes(
        &self,
        snapshot: &Snapshot,
        actions: &[Action],
        members: usize,
    ) -> Result<Vec<Text>, Failure> {
        let kind = self.restart.rolling.kind;
        let situation = self.reader.situation(snapshot)?;
        let mut notes = Vec::new();
        notes.extend(
            actions
                .iter()
                .find_map(|action| redundancy_note(&situation, action)),
        );
        for action in actions {
            if let Action::Restart { pod, .. } = action {
                notes.extend(situation.stop_notes(pod));
            }
        }
        if members > 1 && !situation.is_ready() {
            notes.push("pods that are down are replaced first".into());
        }
        if members > 0 {
            notes.extend(planner::upgrade_notes(&situation, &self.restart));
            if self.restart.rolling.changes_startup && situation.is_alone() {
                notes.push(CHANGED_START.into());
            } else if self.restart.rolling.changes_startup {
                notes.push(UNCHECKED_CONFIGURATION.into());
            }
            if kind == RestartKind::Expansion {
                notes.push("the file systems have not grown while they are mounted".into());
            }
        }
        if kind == RestartKind::Canary {
            let rollout = situation.workload.command("rollout", "");
            notes.push(text!("other pods keep their revision until {}", rollout));
            if actions.contains(&Action::Freeze) {
                notes.extend(planner::rollout_freeze_note(&situation));
            }
        }
        notes.extend(self.storage_notes(snapshot)?);
        Ok(notes)
    }

    fn background(&self, situation: &Situation<'_>, members: usize) -> Vec<Text> {
        let mut notes = Vec::new();
        if members > 1 {
            let back = situation.when_back();
            notes.push(text!(
                "one member is down at a time, and is {back} before the next"
            ));
        }
        if members > 0 && !self.restart.rolling.changes_startup {
            notes.push(UNCHECKED_CONFIGURATION.into());
        }
        if members > 0 && self.restart.rolling.kind == RestartKind::Migration {
            notes.push(MIGRATION_TAINT.into());
        }
        notes
    }

    fn storage_notes(&self, snapshot: &Snapshot) -> Result<Vec<Text>, Failure> {
        let Some(storage) = &self.restart.rolling.storage else {
            return Ok(Vec::new());
        };
        Ok(planner::storage_notes(
            &self.reader.situation(snapshot)?,
            self.restart.rolling.kind,
            storage,
        ))
    }

    /// Describes the database at the end: "the primary is db-1".
    pub(super) fn state(&self, snapshot: &Snapshot) -> Result<Text, Failure> {
        let situation = self.reader.situation(snapshot)?;
        let set = self.workload(snapshot)?;
        if self.restart.rolling.kind == RestartKind::Canary {
            let rollout = kubectl(
                "stateful rollout {} -n {}",
                &[&set.database_name(), &set.meta.namespace],
            );
            return Ok(text!(
                "no pod restarts by itself until you continue with {}",
                rollout
            ));
        }
        if let Some(storage) = &self.restart.rolling.storage {
            self.require_same_revision(snapshot)?;
            return Ok(planner::storage_state(&situation, storage));
        }

        let mut members = situation
            .statefulsets()
            .flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
        let primary = members.find(|member| situation.is_sole_primary(member));
        let done = if self.restart.rolling.kind.is_rollout() {
            "all pods are updated"
        } else if self.restart.rolling.kind == RestartKind::Member {
            "the member is restarted"
        } else {
            "its pods are restarted"
        };
        match primary {
            Some(primary) => Ok(text!("{done}; the primary is {primary}")),
            None => Ok(done.into()),
        }
    }

    pub(super) fn report_end(&self, snapshot: &Snapshot, took: Duration) -> Result<(), Failure> {
        let name = self.workload(snapshot)?.database_display();
        let command = self.restart.rolling.kind.noun();
        let result = text!(
            "{name}: {command} took {}; {}",
            phrase::duration(took.as_secs()),
            self.state(snapshot)?
        );
        self.runner
            .report_completed(&result, &self.storage_notes(snapshot)?)?;
        self.runner
            .show_state(snapshot, &self.reader.queries.criteria());
        Ok(())
    }

    /// Fails if the new StatefulSet has another pod template than the old one.
    fn require_same_revision(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        let set = self.workload(snapshot)?;
        if !set.is_rollout_frozen()
            || self.restart.rolling.revisions.get(&set.name()) == Some(&set.status.update_revision)
        {
            return Ok(());
        }
        let message = format!(
            "the volumes are changed, but a webhook or another user changed the pod template of \
             {}: it keeps OnDelete, so no pod has restarted",
            set.display()
        );
        let rollout = kubectl(
            "stateful rollout {} -n {}",
            &[&set.meta.name, &set.meta.namespace],
        );
        Err(Failure::new(FailureKind::Stopped, message)
            .hint(text!("{} shows the difference, and applies it", rollout)))
    }
}

/// The note about the redundancy that the primary loses while a replica restarts.
fn redundancy_note(situation: &Situation<'_>, action: &Action) -> Option<Text> {
    match action {
        Action::Restart {
            pod,
            as_primary: false,
        } => planner::redundancy_note(situation, pod, None),
        Action::Switchover { from, to } => planner::redundancy_note(situation, from, to.as_ref()),
        Action::Restart { .. }
        | Action::Freeze
        | Action::CreatePod(_)
        | Action::Release
        | Action::Copy(_)
        | Action::Expand
        | Action::Recreate => None,
    }
}
