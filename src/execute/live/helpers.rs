//! Runs the pods that work on the volumes of a member.

use super::{LiveCluster, require_done};
use crate::cluster::ExecRequest;
use crate::engine_api::data_directory::VolumeContent;
use crate::engines;
use crate::execute::effects::adoption;
use crate::execute::effects::debug::Debugger;
use crate::execute::effects::fence::Fence;
use crate::execute::effects::helper::{self, HelperState};
use crate::execute::effects::migrate::{Migration, OldFiles, VolumeCopy};
use crate::execute::target::SendError;
use crate::model::{PodName, Script, UNREADABLE};
use crate::phrase::{Quote, text};
use crate::plan::{
    Adoption, AdoptionStage, DebugStage, DebugTarget, Effect, HELPER_INPUT, HelperPod,
    HelperVolumes, Relocation, Stage, Step,
};

/// Writes a line from its standard input to the file $1, readable only by its owner.
const SAVE_LINE: &str = r#"umask 077
IFS= read -r line && printf '%s\n' "$line" >"$1.new" && mv "$1.new" "$1" && echo ok"#;

impl LiveCluster<'_> {
    pub(super) async fn adopt(&self, effect: &Adoption) -> Result<(), SendError> {
        let progress = Box::pin(adoption::advance(self.hold(&effect.member), effect)).await?;
        if effect.stage == AdoptionStage::Stop {
            Box::pin(self.shut_down(&effect.member)).await?;
        }
        require_done(progress)
    }

    /// Starts a helper pod, and writes its input file. For a pod without an input, the effect is
    /// done only when the pod has finished its work.
    pub(super) async fn run_helper_pod(&self, helper: &HelperPod) -> Result<(), SendError> {
        let argv = self.argv(&helper.operation).await?;
        let state = helper::create(self.cluster, self.plan, helper, &argv).await?;
        let input = match (state, &helper.input) {
            (HelperState::Starting(why), _) => return Err(SendError::RetryLater(why.into())),
            (state, None) => return Box::pin(self.finish_helper_pod(helper, state)).await,
            (HelperState::Running, Some(input)) => input,
            (HelperState::Succeeded | HelperState::Failed(_), Some(_)) => return Ok(()),
        };

        let save = ExecRequest {
            namespace: &self.plan.workload.namespace,
            pod: PodName(helper.name.clone()),
            container: &helper.container,
            name: "save-input",
            argv: Script::argv(SAVE_LINE, &[HELPER_INPUT]),
        };
        self.pipe(input, &save).await
    }

    /// Takes the result of a helper pod that has ended, or whose server has logged that it is done.
    async fn finish_helper_pod(
        &self,
        helper: &HelperPod,
        state: HelperState,
    ) -> Result<(), SendError> {
        let cluster = self.cluster;
        let workload = &self.plan.workload;
        let result = match (state, engines::awaited_log(&helper.operation)) {
            (HelperState::Failed(output), _) => Err(helper::failure(&output)),
            (HelperState::Succeeded, None) => Ok(helper::report(cluster, workload, &helper.name)
                .await?
                .unwrap_or_default()),
            (HelperState::Succeeded, Some(_)) => Err("the server has stopped".to_owned()),
            (HelperState::Starting(_) | HelperState::Running, awaited) => {
                let at_work = || SendError::RetryLater("the helper pod is at work".into());
                let Some(text) = awaited else {
                    return Err(at_work());
                };
                let log = cluster
                    .log(&workload.namespace, &helper.name, &helper.container)
                    .await?;
                let Some(line) = log.lines().find(|line| line.contains(text)) else {
                    return Err(at_work());
                };
                Ok(line.to_owned())
            }
        };

        if let HelperVolumes::Whole(volume) = &helper.volumes
            && volume.is_read_only
        {
            let (Ok(output) | Err(output)) = result;
            self.inspections
                .borrow_mut()
                .insert(volume.claim.clone(), output);
            return Ok(());
        }
        if helper.records_position {
            let fence = Fence {
                bindings: self.bindings(),
                volumes: helper.volumes.fenced(),
            };
            let position = result.unwrap_or_else(|why| format!("{UNREADABLE}{why}"));
            fence.record_position(&position).await?;
            return Ok(());
        }

        if let Err(why) = result {
            // The failed pod is deleted, so that `resume` creates a new one.
            helper::delete(cluster, workload, &helper.name).await?;
            return Err(SendError::Refused(text!(
                "the helper pod has failed: {}",
                Quote::from(why)
            )));
        }
        Ok(())
    }

    pub(super) async fn delete_helper_pod(
        &self,
        name: &str,
        member: &PodName,
    ) -> Result<(), SendError> {
        let report = helper::report(self.cluster, &self.plan.workload, name).await?;
        let records_position = |step: &Step| {
            let Effect::RunHelperPod(helper) = &step.effect else {
                return false;
            };
            helper.records_position
        };
        // A recovery shows the reported positions in a table instead, and `adopt` has its plan.
        if let Some(report) = report
            && !self.plan.steps().any(records_position)
            && VolumeContent::parse(&report).is_none()
        {
            let line = format!("volumes of {member}: {}", Quote::from(report));
            let mut reports = self.reports.borrow_mut();
            // The deletion is repeated until the pod is gone.
            if !reports.contains(&line) {
                reports.push(line);
            }
        }

        require_done(helper::delete(self.cluster, &self.plan.workload, name).await?)
    }

    pub(super) async fn debug(
        &self,
        stage: DebugStage,
        target: &DebugTarget,
    ) -> Result<(), SendError> {
        let debugger = Debugger {
            cluster: self.cluster,
            plan: self.plan,
            target,
        };
        let Some(terminal) = &self.terminal else {
            return Err(SendError::Refused(
                "this command cannot continue `debug`".into(),
            ));
        };
        let start = &self.debug_pod;
        match stage {
            DebugStage::Open => {
                debugger
                    .while_held(Box::pin(debugger.start_pod(stage, start)))
                    .await
            }
            DebugStage::Shell => {
                debugger
                    .while_held(Box::pin(debugger.open_shell(terminal, start)))
                    .await
            }
            DebugStage::Discard => debugger.discard_copies(terminal.ui).await,
            DebugStage::Save | DebugStage::Restore => {
                let report = |activity, measure| {
                    *self.current_activity.borrow_mut() = Some((activity, measure));
                };
                let copied = debugger
                    .while_held(Box::pin(debugger.copy(stage, start, &report)))
                    .await;
                self.current_activity.take();
                copied
            }
        }
    }

    /// Runs one stage of a migration.
    pub(super) async fn run_relocation_stage(
        &self,
        stage: Stage,
        relocation: &Relocation,
    ) -> Result<(), SendError> {
        if stage.is_interruptible() {
            // A pass that fails may have changed the result of an earlier one.
            self.final_copy.take();
        }

        let mut files = OldFiles::default();
        if stage == Stage::Protect {
            files.amounts = Box::pin(self.amounts_of(&relocation.member)).await?;
        } else if stage == Stage::Finalize {
            files.may_be_missing = Box::pin(self.doubts_new_volumes()).await?;
        }

        let final_copy = self.final_copy.borrow().clone();
        let migration = Migration {
            cluster: self.cluster,
            workload: &self.plan.workload,
            run: self.plan.original_run(),
            plan: self.plan,
            relocation,
            final_copy: final_copy.as_ref(),
        };
        require_done(Box::pin(migration.advance(stage, &files)).await?)?;
        if !stage.is_interruptible() {
            return Ok(());
        }

        let program = |architecture: &str| {
            crate::mover::program(architecture).map_err(|why| SendError::Refused(why.into()))
        };
        let programs = [
            program(&relocation.source.architecture)?,
            program(&relocation.target.architecture)?,
        ];

        let report_progress =
            |activity, measure| *self.current_activity.borrow_mut() = Some((activity, measure));
        let copy = VolumeCopy {
            migration,
            programs,
            on_progress: &report_progress,
        };
        let done = if stage == Stage::Copy {
            copy.copy_live().await
        } else if stage == Stage::Measure {
            let predicted = copy.measure().await;
            predicted.map(|prediction| *self.measurement.borrow_mut() = Some(prediction))
        } else {
            copy.copy_final()
                .await
                .map(|made| *self.final_copy.borrow_mut() = Some(made))
        };
        *self.current_activity.borrow_mut() = None;
        done
    }
}
