//! The copy before the shell, and its return. Both movers run in one pod, so no NetworkPolicy
//! applies.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use super::{Debugger, PodStart};
use crate::cluster::{ClusterError, Pvc};
use crate::execute::SendError;
use crate::execute::effects::labels::label_claim;
use crate::execute::effects::migrate::VOLUMES_DIR;
use crate::execute::effects::mover::{Mover, Session, SessionError, Transfer};
use crate::execute::effects::replacement::replacement_claim;
use crate::execute::effects::{StageProgress, helper, ownership, remove, volume_snapshots};
use crate::model::parse_bytes;
use crate::model::{Measure, SAVED_LABEL, SavedState, saved_claim_name};
use crate::mover::event::FaultKind;
use crate::mover::request::{PassKind, TakeOwnership};
use crate::phrase::{Quote, Text, kubectl, quantity, text};
use crate::plan::{DebugStage, ObjectRef};
use crate::terminal::Ui;

/// The annotation of a copy with its own uid. A PVC that was created again from its manifest has
/// the labels, but not the files.
const UID_ANNOTATION: &str = "kubectl-stateful.io/saved-uid";

fn state(saved: &Pvc) -> Option<SavedState> {
    saved.label(SAVED_LABEL)?.parse().ok()
}

impl Debugger<'_> {
    /// Runs [`DebugStage::Save`] or [`DebugStage::Restore`].
    pub(in crate::execute) async fn copy(
        &self,
        stage: DebugStage,
        start: &PodStart,
        on_progress: &dyn Fn(String, Option<Measure>),
    ) -> Result<(), SendError> {
        if stage == DebugStage::Restore
            && let Some(why) = self.why_not_restorable().await?
        {
            return Err(SendError::Refused(why.into()));
        }
        let mut copies = Vec::new();
        for claim in &self.target.claims {
            let saved = self.find_or_create_copy(claim).await?;
            if stage == DebugStage::Restore && !self.is_complete(&saved, &claim.name) {
                return Err(SendError::Refused(text!(
                    "pvc/{} was replaced",
                    saved.name()
                )));
            }
            copies.push(saved);
        }
        self.start_pod(stage, start).await?;
        if stage == DebugStage::Save {
            for (index, saved) in copies.iter().enumerate() {
                self.begin_copy(saved, index).await?;
            }
        }

        let program = self.mover_program().await?;
        let mover = Mover {
            cluster: self.cluster,
            namespace: &self.plan.workload.namespace,
            pod: self.pod_name(),
            container: &self.target.container,
            program,
            on_progress,
        };
        mover.install("--image").await?;

        for (index, (claim, saved)) in self.target.claims.iter().zip(&copies).enumerate() {
            let target = format!("{VOLUMES_DIR}/target-{index}");
            let transfer = Transfer {
                session: Session {
                    pass: PassKind::Final,
                    description: "copying",
                    ..Session::LIVE
                },
                claim: &claim.name,
                source: format!("{VOLUMES_DIR}/source-{index}").into(),
                target: target.into(),
                sender_address: Ipv4Addr::LOCALHOST.into(),
                receiver_address: Ipv4Addr::LOCALHOST.into(),
                index: &claim.name,
                // Without root, other files of other users could be copied, but not restored.
                take_ownership: TakeOwnership::MountPoints,
                keeps_root: false,
                bytes_per_second: None,
            };
            if stage == DebugStage::Restore {
                self.set_state(saved, SavedState::Restoring).await?;
            }
            let sent = Box::pin(mover.send_to(&mover, &transfer)).await;
            if stage == DebugStage::Restore
                && let Err(SessionError::Mover(FaultKind::Owner, why)) = &sent
            {
                // This attempt has written nothing, so the state from before it applies.
                self.set_state(saved, state(saved).unwrap_or(SavedState::Restoring))
                    .await?;
                return Err(SendError::Refused(self.way_past_owners(why, &claim.name)));
            }
            sent?;
        }

        // The volumes of a member are consistent only together.
        for saved in &copies {
            self.set_state(saved, SavedState::Complete).await?;
        }
        Ok(())
    }

    /// `adopt` replaces the volume, and so keeps the owners of all files.
    fn way_past_owners(&self, why: &str, claim: &str) -> Text {
        let set = &self.plan.workload;
        let member = &self.target.member;
        let abandon = kubectl(
            "stateful undo {} --abandon -n {}",
            &[&set.name, &set.namespace],
        );
        let cleanup = kubectl("stateful cleanup {} -n {}", &[&set.name, &set.namespace]);
        let release = text!(
            "{why}; to start {member} without the copy, run {}",
            abandon.and(cleanup)
        );
        if !self.target.has_snapshots {
            return release;
        }
        let adopt = kubectl(
            "stateful adopt {} --from volumesnapshot/{} -n {}",
            &[member, &self.snapshot_name(claim), &set.namespace],
        );
        text!("{}; then return to the snapshot with {}", release, adopt)
    }

    /// Whether `saved` has all files that this run has copied from `claim`.
    fn is_complete(&self, saved: &Pvc, claim: &str) -> bool {
        let is_genuine = if self.target.has_snapshots {
            let source = &saved.json()["spec"]["dataSource"];
            source["kind"] == "VolumeSnapshot" && source["name"] == self.snapshot_name(claim)
        } else {
            saved.annotation(UID_ANNOTATION) == saved.metadata.uid.as_deref()
        };
        is_genuine
            && !saved.is_terminating()
            && matches!(
                state(saved),
                Some(SavedState::Complete | SavedState::Restoring)
            )
    }

    fn snapshot_name(&self, claim: &str) -> String {
        format!("{claim}-{}", self.plan.original_run())
    }

    /// The pod reports its architecture, because the user may not be allowed to read nodes.
    async fn mover_program(&self) -> Result<&'static [u8], SendError> {
        let program = match self.query("uname -m").await?.as_str() {
            "x86_64" => crate::mover::program("amd64"),
            "aarch64" => crate::mover::program("arm64"),
            other => Err(format!("the mover does not run on {}", Quote::brief(other))),
        };
        program.map_err(|why| SendError::Refused(why.into()))
    }

    /// Refuses a new volume with files, which the mover would erase.
    async fn begin_copy(&self, saved: &Pvc, index: usize) -> Result<(), SendError> {
        if !matches!(
            state(saved),
            Some(SavedState::Partial | SavedState::Complete)
        ) {
            let names = self
                .query(&format!("ls -A {VOLUMES_DIR}/target-{index}"))
                .await?;
            if names.lines().any(|name| name != "lost+found") {
                return Err(SendError::Refused(text!(
                    "the new pvc/{} is not empty",
                    saved.name()
                )));
            }
        }
        Ok(self.set_state(saved, SavedState::Partial).await?)
    }

    async fn set_state(&self, saved: &Pvc, state: SavedState) -> Result<(), ClusterError> {
        let labels = json!({SAVED_LABEL: state.to_string()});
        let annotations = json!({UID_ANNOTATION: saved.uid()});
        let patch = json!({
            "metadata": {"uid": saved.uid(), "labels": labels, "annotations": annotations},
        });
        self.claims().patch(saved.name(), &patch).await.map(drop)
    }

    async fn find_or_create_copy(&self, planned: &ObjectRef) -> Result<Pvc, ClusterError> {
        if let Some(saved) = self.claims().find(&self.saved_name(&planned.name)).await? {
            return Ok(saved);
        }
        let claim = self.claims().get_same(&planned.name, &planned.uid).await?;
        let manifest = self.saved_manifest(&claim).await?;
        ownership(self.cluster, self.plan)
            .create_claim(&manifest)
            .await
    }

    /// The PVC for the copy of `claim`: an empty one, or one with the data of its snapshot.
    pub(in crate::execute) async fn saved_manifest(
        &self,
        claim: &Pvc,
    ) -> Result<Value, ClusterError> {
        let capacity = claim.json()["status"]["capacity"]["storage"]
            .as_str()
            .and_then(parse_bytes);
        let mut bytes = capacity.or(claim.requested_bytes()).unwrap_or_default();
        let mut saved = replacement_claim(claim, None);
        // Provisioners refuse a PVC with a selector.
        remove(&mut saved, "/spec", "selector");
        if self.target.uses_default_class {
            saved["spec"] = json!({"accessModes": ["ReadWriteOnce"]});
        }
        let state = if self.target.has_snapshots {
            let source =
                volume_snapshots::data_source(self.cluster, self.plan, claim.name()).await?;
            saved["spec"]["dataSource"] = source.ok_or_else(|| {
                ClusterError::Conflict(format!("the snapshot of pvc/{} is gone", claim.name()))
            })?;
            SavedState::Complete
        } else {
            // The volume may be full, and the mover needs a margin.
            bytes = (bytes + bytes / 10).next_multiple_of(1 << 20);
            SavedState::Unchecked
        };
        saved["metadata"]["name"] = json!(self.saved_name(claim.name()));
        saved["metadata"]["labels"][SAVED_LABEL] = json!(state.to_string());
        saved["spec"]["resources"] = json!({"requests": {"storage": quantity(bytes)}});
        label_claim(self.cluster, &self.plan.workload, &mut saved).await?;
        Ok(saved)
    }

    /// Checks that the member still has its PVCs, and that each has a complete copy.
    pub(crate) async fn why_not_restorable(&self) -> Result<Option<String>, ClusterError> {
        for ObjectRef { name, uid } in &self.target.claims {
            if self.claims().find_same(name, uid).await?.is_none() {
                return Ok(Some(format!("pvc/{name} was replaced since its copy")));
            }
            let is_complete = match self.claims().find(&self.saved_name(name)).await? {
                Some(saved) => self.is_complete(&saved, name),
                None if self.target.has_snapshots => {
                    volume_snapshots::data_source(self.cluster, self.plan, name)
                        .await?
                        .is_some()
                }
                None => false,
            };
            if !is_complete {
                return Ok(Some(format!(
                    "the copy of pvc/{name} is deleted or incomplete"
                )));
            }
        }
        Ok(None)
    }

    /// Runs [`DebugStage::Discard`].
    pub(in crate::execute) async fn discard_copies(&self, ui: &Ui) -> Result<(), SendError> {
        let pod = self.pod_name();
        if let StageProgress::Waiting(why) =
            helper::delete(self.cluster, &self.plan.workload, pod.as_str()).await?
        {
            return Err(SendError::RetryLater(why));
        }
        for claim in &self.target.claims {
            let name = self.saved_name(&claim.name);
            let Some(saved) = self.claims().find(&name).await? else {
                continue;
            };
            match state(&saved) {
                Some(SavedState::Unchecked) if !saved.volume_name().is_empty() => {
                    ui.warn(&format!(
                        "pvc/{name} is kept: delete it only if its volume has no data of another \
                         PVC"
                    ));
                }
                Some(_) => self.claims().delete(&name, saved.uid()).await?,
                None => {}
            }
        }
        Ok(())
    }

    pub(super) fn saved_name(&self, claim: &str) -> String {
        saved_claim_name(claim, &self.plan.original_run().0)
    }
}
