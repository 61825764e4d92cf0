//! Starts and deletes the copy pods, and makes sure that the new volumes contain no data of others.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::Migration;
use super::pods::{Blueprint, Relabelling, Side, VOLUMES_DIR, WORK_DIR};
use super::volumes::{COPIED_ANNOTATION, STATIC_ANNOTATION};
use crate::cluster::{ClusterError, Pv, Stored};
use crate::execute::effects::fence::Fence;
use crate::execute::effects::labels::PodLabeller;
use crate::execute::effects::mover::stop_movers_script;
use crate::execute::effects::pod_template::{self, Origin};
use crate::execute::effects::spare_images::{attempt_of, lacks_shell, set_attempt};
use crate::execute::effects::{StageProgress, statefulset};
use crate::model::{Answer, PodName, Probe, Script};
use crate::phrase::{Quote, few, name_or_quote, text};
use crate::plan::{RelocatedClaim, Stage};

/// Timeout of a command that only reads.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for erasing a volume. The stage continues it afterwards.
const ERASE_TIMEOUT: Duration = Duration::from_secs(50);

/// A script that runs a command for each entry `$f` of the volume `$1`. `lost+found` belongs to the
/// file system.
fn for_each_entry(command: &str) -> String {
    format!(
        r#"cd "$1" && [ -r . ] || exit 1
for f in * .[!.]* ..?*; do
  if [ "$f" != lost+found ] && {{ [ -e "$f" ] || [ -L "$f" ]; }}; then {command}; fi
done"#
    )
}

impl Migration<'_> {
    /// Creates the new volumes and the copy pods. Done when the pods run, and the new volumes are
    /// protected from deletion and have only data of this run.
    pub(super) async fn prepare(&self, stage: Stage) -> Result<StageProgress, ClusterError> {
        let mut awaited = None;
        let mut unmountable = None;
        let mut old_claims = Vec::new();
        for relocated in &self.relocation.claims {
            let old = self.old_claim(relocated).await?;
            if old.is_terminating() {
                unmountable = Some((&relocated.claim.name, "terminating"));
            } else if old.phase() == "Lost" && !self.relocation.empty && !self.relocation.is_absent
            {
                unmountable = Some((&relocated.claim.name, "Lost"));
            }
            let pending = self.ensure_copy_claim(relocated, &old).await?;
            awaited = awaited.or(pending);
            old_claims.push(old);
        }
        if let Some((name, state)) = unmountable
            && !self.is_running(Side::Reader).await?
        {
            return Err(ClusterError::Conflict(format!(
                "pvc/{name} is {state}: no pod can mount it"
            )));
        }

        if self.relocation.has_reader(stage) {
            complete!(self.require_out_of_use());
        }

        // Without a reader, the pod on the target node only reserves capacity for the member, and
        // proves that it can be scheduled there.
        let sides = if self.relocation.has_reader(stage) {
            &[Side::Writer, Side::Reader][..]
        } else {
            &[Side::Writer]
        };
        for &side in sides {
            if let Some(why) = self.ensure_copy_pod(side).await? {
                return Ok(StageProgress::Waiting(awaited.unwrap_or(why).into()));
            }
        }

        for (relocated, old) in self.relocation.claims.iter().zip(&old_claims) {
            let Some(volume) = self.protect_new_volume(relocated, old).await? else {
                return Ok(StageProgress::Waiting(text!(
                    "pvc/{} is not bound yet",
                    relocated.copy_claim_name()
                )));
            };
            if volume.annotation(COPIED_ANNOTATION).is_none() {
                complete!(self.require_empty(relocated, &volume));
            }
        }
        Ok(StageProgress::Done)
    }

    /// For a stopped member, done when only the reader can mount the old volumes. A pod that was
    /// scheduled before the fence may have mounted them.
    pub(super) async fn require_out_of_use(&self) -> Result<StageProgress, ClusterError> {
        if !self.relocation.is_of_stopped_member() {
            return Ok(StageProgress::Done);
        }
        let volumes = self.relocation.bound_volumes();
        let fence = Fence {
            bindings: self.bindings(),
            volumes: &volumes,
        };
        complete!(fence.require_keepers());

        for pod in self.pods().list().await? {
            for relocated in &self.relocation.claims {
                let names = [relocated.claim.name.clone(), relocated.keeper_name()];
                if let Some(name) = names.iter().find(|name| pod.may_mount(name))
                    && !self.owns(&pod)
                {
                    let why = format!("pod/{} has started with pvc/{name}", pod.name());
                    return Err(ClusterError::Conflict(why));
                }
            }
        }
        Ok(StageProgress::Done)
    }

    /// The manifest with which a copy pod is created. It changes nothing.
    pub(in crate::execute) async fn copy_pod_manifest(
        &self,
        side: Side,
    ) -> Result<Value, ClusterError> {
        if side == Side::Writer {
            let target = &self.relocation.target.node.name;
            self.ownership().require_tolerated(target).await?;
        }

        let set = statefulset::read(self.cluster, self.workload).await?;
        let member = &self.relocation.member;
        let admitted = pod_template::admitted_pod(self.cluster, self.workload, member).await?;
        let own = admitted
            .as_ref()
            .filter(|pod| pod.name() == member.as_str());
        let relabelling = match side {
            Side::Reader => self.relabelling(own).await,
            Side::Writer => Relabelling::Harmless,
        };
        let blueprint = Blueprint {
            origin: Origin {
                set: set.json(),
                admitted: admitted.as_ref().map(Stored::json),
            },
            relocation: self.relocation,
            run: self.run,
            relabelling,
        };

        let labeller = PodLabeller::read(self.cluster, self.workload, self.run).await?;
        let mut manifest = blueprint
            .manifest(side, &labeller)
            .map_err(ClusterError::Malformed)?;

        // Only the API server can tell whether a `LimitRange` admits small requests.
        match self.pods().dry_run_create(&manifest).await {
            Err(error) if error.is_below_limit_range() => {
                manifest["spec"]["containers"][0]["resources"] = blueprint
                    .member_resources()
                    .map_err(ClusterError::Malformed)?;
            }
            Err(error) if error.is_outcome_unknown() => return Err(error),
            // The caller gets any other refusal when it sends the manifest.
            Ok(_) | Err(_) => {}
        }
        Ok(manifest)
    }

    /// Creates one of the copy pods, unless it exists. Returns why it does not run yet.
    pub(super) async fn ensure_copy_pod(&self, side: Side) -> Result<Option<String>, ClusterError> {
        let name = side.pod(self.relocation);
        let Some(pod) = self.pods().find(&name).await? else {
            // The writer has found out which image works.
            let writer = self.copy_pod(Side::Writer).await?;
            return self
                .create_copy_pod(side, writer.as_ref().map_or(0, attempt_of))
                .await;
        };
        self.require_owned(&pod, &format!("pod/{name}"))?;

        let ended = pod.main_container_end();
        let lacks_shell = lacks_shell(&pod);
        match pod.phase() {
            _ if pod.is_terminating() => Ok(Some(format!("{name} is terminating"))),
            "Running" => Ok(None),
            // A placeholder needs no shell: its volumes were provisioned and mounted before it
            // failed.
            "Failed" if lacks_shell && side == Side::Writer && self.relocation.empty => Ok(None),
            "Failed" if lacks_shell && attempt_of(&pod) < self.relocation.spare_images.len() => {
                self.force_delete_copy_pod(side).await?;
                self.create_copy_pod(side, attempt_of(&pod) + 1).await
            }
            // A new pod would fail in the same way.
            "Failed" if lacks_shell => Err(ClusterError::Conflict(format!(
                "{name} does not start: its image has no shell; pass another one with \
                 --helper-image ({})",
                ended
                    .and_then(|end| end.message.as_deref())
                    .map_or_default(Quote::new)
            ))),
            "Failed" | "Succeeded" => {
                self.pods().delete(&name, pod.uid()).await?;
                match pod.rejection() {
                    Some(why) => Err(ClusterError::Conflict(why)),
                    None => Ok(Some(format!("{name} has ended and is being recreated"))),
                }
            }
            _ => Ok(Some(format!(
                "{name} is starting ({})",
                pod.pending_reason()
            ))),
        }
    }

    async fn create_copy_pod(
        &self,
        side: Side,
        attempt: usize,
    ) -> Result<Option<String>, ClusterError> {
        let mut manifest = self.copy_pod_manifest(side).await?;
        set_attempt(&mut manifest, &self.relocation.spare_images, attempt);
        self.ownership().create_pod(manifest).await?;
        Ok(Some(format!("{} is starting", side.pod(self.relocation))))
    }

    /// Finds out how the reader can mount the volumes without locking the running member out of
    /// them.
    async fn relabelling(&self, member: Option<&Stored<Pod>>) -> Relabelling {
        if member.is_none_or(|pod| pod.phase() != "Running") {
            return Relabelling::Harmless;
        }

        let pod = self.relocation.member.clone();
        let argv = vec!["cat".to_owned(), "/proc/self/attr/current".to_owned()];
        match self.run_in(pod, argv, COMMAND_TIMEOUT).await {
            Answer::Ended {
                exit_code: 0,
                stdout,
                ..
            } => Relabelling::of_context(&stdout),
            // The kernel has no security module.
            Answer::Ended { stderr, .. }
                if stderr.contains("Invalid argument")
                    || (stderr.contains("No such file") && stderr.contains("/proc/")) =>
            {
                Relabelling::Harmless
            }
            Answer::Ended { .. } | Answer::Failed(_) => Relabelling::Forbidden,
        }
    }

    pub(super) async fn run_in(
        &self,
        pod: PodName,
        argv: Vec<String>,
        timeout: Duration,
    ) -> Answer {
        let probe = Probe {
            id: "migration",
            container: self.relocation.container.clone(),
            argv,
        };
        self.cluster
            .exec(&self.workload.namespace, &pod, &probe, timeout)
            .await
    }

    /// Runs a script in the writer, with the directory of a new volume as `$1`.
    async fn run_on_volume(
        &self,
        relocated: &RelocatedClaim,
        script: &str,
        timeout: Duration,
    ) -> Answer {
        let argv = Script::argv(script, &[&format!("{VOLUMES_DIR}/{}", relocated.template)]);
        self.run_in(PodName(self.relocation.writer_pod()), argv, timeout)
            .await
    }

    /// Refuses a new volume that is not empty, as a static PV may be: the first pass would delete
    /// its files.
    async fn require_empty(
        &self,
        relocated: &RelocatedClaim,
        volume: &Pv,
    ) -> Result<StageProgress, ClusterError> {
        let name = format!(
            "pv/{}, the new volume of {},",
            volume.name(),
            relocated.claim.name
        );
        let mark_as_copy = async || {
            self.patch_volume(
                volume,
                json!({"metadata": {"annotations": {COPIED_ANNOTATION: "true"}}}),
            )
            .await?;
            Ok(StageProgress::Done)
        };

        // Without a shell, the volume cannot be listed. It is empty if it was provisioned for this
        // run.
        if self.relocation.empty
            && volume.annotation(STATIC_ANNOTATION).is_none()
            && let Some(writer) = self.copy_pod(Side::Writer).await?
            && lacks_shell(&writer)
        {
            return mark_as_copy().await;
        }

        match self
            .run_on_volume(relocated, &for_each_entry(r#"echo "/$f""#), COMMAND_TIMEOUT)
            .await
        {
            Answer::Ended {
                exit_code: 0,
                stdout,
                ..
            } if stdout.is_empty() => mark_as_copy().await,
            Answer::Ended {
                exit_code: 0,
                stdout,
                ..
            } => {
                self.retain_foreign_data(volume).await?;
                let entries = few(&stdout.lines().map(name_or_quote).collect::<Vec<_>>());
                Err(ClusterError::Conflict(format!(
                    "{name} is not empty: it contains {entries}"
                )))
            }
            Answer::Ended { stderr, .. } => Err(ClusterError::Conflict(format!(
                "{name} cannot be listed: {}",
                Quote::new(&stderr)
            ))),
            Answer::Failed(why) => Ok(StageProgress::Waiting(text!(
                "{name} cannot be listed: {why}"
            ))),
        }
    }

    /// Deletes the copy from a new volume that was empty before. If the writer cannot do that, the
    /// volume stays marked as a copy.
    pub(super) async fn erase_copy(
        &self,
        relocated: &RelocatedClaim,
        volume: &Pv,
    ) -> Result<StageProgress, ClusterError> {
        if !self.is_running(Side::Writer).await? {
            return Ok(StageProgress::Done);
        }

        let erase = format!(
            "{}\n{}",
            stop_movers_script(WORK_DIR),
            for_each_entry(r#"rm -rf -- "$f" || exit 1"#)
        );
        match self.run_on_volume(relocated, &erase, ERASE_TIMEOUT).await {
            Answer::Ended { exit_code: 0, .. } => {
                self.patch_volume(
                    volume,
                    json!({"metadata": {"annotations": {COPIED_ANNOTATION: null}}}),
                )
                .await?;
                Ok(StageProgress::Done)
            }
            Answer::Ended { .. } => Ok(StageProgress::Done),
            Answer::Failed(why) => Ok(StageProgress::Waiting(text!(
                "erasing the copy on pv/{}: {why}",
                volume.name()
            ))),
        }
    }

    async fn copy_pod(&self, side: Side) -> Result<Option<Stored<Pod>>, ClusterError> {
        let name = side.pod(self.relocation);
        let pod = self.pods().find(&name).await?;
        Ok(pod.filter(|pod| self.owns(pod)))
    }

    /// Whether a copy pod runs and is not terminating.
    pub(super) async fn is_running(&self, side: Side) -> Result<bool, ClusterError> {
        Ok(self
            .copy_pod(side)
            .await?
            .is_some_and(|pod| pod.is_running()))
    }

    /// Deletes a copy pod without waiting for its kubelet.
    pub(super) async fn force_delete_copy_pod(&self, side: Side) -> Result<(), ClusterError> {
        let Some(pod) = self.copy_pod(side).await? else {
            return Ok(());
        };
        self.pods()
            .delete_with(pod.name(), pod.uid(), json!({"gracePeriodSeconds": 0}))
            .await
    }

    /// Deletes the writer and the PVCs with which the new volumes were created. Done when they no
    /// longer exist.
    pub(super) async fn delete_writer(&self) -> Result<StageProgress, ClusterError> {
        let writer = self.copy_pod(Side::Writer).await?;
        let mut claims = Vec::new();
        for relocated in &self.relocation.claims {
            claims.extend(self.copy_claim(relocated).await?);
        }

        if let Some(pod) = &writer
            && !pod.is_terminating()
        {
            self.pods().delete(pod.name(), pod.uid()).await?;
        }
        for claim in claims.iter().filter(|claim| !claim.is_terminating()) {
            self.claims().delete(claim.name(), claim.uid()).await?;
        }

        Ok(match (writer, claims.first()) {
            (Some(pod), _) => StageProgress::Waiting(text!("{} is terminating", pod.name())),
            (None, Some(claim)) => {
                StageProgress::Waiting(text!("pvc/{} is terminating", claim.name()))
            }
            (None, None) => StageProgress::Done,
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[cfg(unix)]
    fn every_entry_of_a_volume_is_found_except_lost_and_found() {
        let volume = tempfile::tempdir().unwrap();
        let list = |directory: &std::path::Path| {
            let script = super::for_each_entry(r#"echo "/$f""#);
            let output = std::process::Command::new("sh")
                .args(["-c", &script, "sh"])
                .arg(directory)
                .output()
                .unwrap();
            (
                output.status.success(),
                String::from_utf8(output.stdout).unwrap(),
            )
        };
        std::fs::create_dir(volume.path().join("lost+found")).unwrap();
        assert_eq!(list(volume.path()), (true, String::new()));
        std::fs::create_dir(volume.path().join(".empty")).unwrap();
        std::os::unix::fs::symlink("nowhere", volume.path().join("..link")).unwrap();
        assert_eq!(list(volume.path()), (true, "/.empty\n/..link\n".to_owned()));
        assert!(!list(&volume.path().join("missing")).0);
    }
}
