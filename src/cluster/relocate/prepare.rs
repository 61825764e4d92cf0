//! Starts and deletes the copy pods, and makes sure that the new volumes contain no data of others.

use std::time::Duration;

use serde_json::{Value, json};

use super::copy::stop_movers_script;
use super::pods::{Blueprint, Relabelling, Side, VOLUMES_DIR, WORK_DIR};
use super::volumes::COPIED_ANNOTATION;
use super::{RelocationContext, StageProgress, annotation, is_terminating, scheduling_failure, text};
use crate::cluster::{Cluster, ClusterError, RequestMode};
use crate::model::{Answer, PodName, Probe, Script};
use crate::phrase::few;
use crate::plan::RelocatedClaim;

/// Timeout of a command that only reads.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for erasing a volume. The stage continues it afterwards.
const ERASE_TIMEOUT: Duration = Duration::from_secs(50);

/// A script that runs a command for each entry `$f` of the volume `$1`. `lost+found` belongs to the file system.
fn for_each_entry(command: &str) -> String {
    format!(
        r#"cd "$1" && [ -r . ] || exit 1
for f in * .[!.]* ..?*; do if [ "$f" != lost+found ] && {{ [ -e "$f" ] || [ -L "$f" ]; }}; then {command}; fi; done"#
    )
}

/// Whether a `LimitRange` has refused small requests, by the messages of its admission plugin.
fn is_below_limit_range(error: &str) -> bool {
    error.contains("minimum") && error.contains("usage per") || error.contains("max limit to request ratio")
}

impl Cluster {
    /// Creates the new volumes and the copy pods. Done when the pods run, and the new volumes are protected from deletion and have only
    /// data of this run.
    pub(super) async fn prepare(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let (mut awaited, mut terminating) = (None, None);
        let mut old_claims = Vec::new();
        for relocated in &context.relocation.claims {
            let old = self.old_claim(context, relocated).await?;
            terminating = terminating.or(is_terminating(&old).then_some(&relocated.claim.name));
            awaited = awaited.or(self.ensure_copy_claim(context, relocated, &old).await?);
            old_claims.push(old);
        }
        if let Some(name) = terminating
            && !self.is_running(context, Side::Reader).await?
        {
            return Err(ClusterError::Conflict(format!("pvc/{name} is terminating: no pod can mount it")));
        }
        // Without a copy, the pod on the target node only reserves capacity for the member, and proves that it can be scheduled there.
        let sides = if context.relocation.empty { &[Side::Writer][..] } else { &[Side::Writer, Side::Reader] };
        for &side in sides {
            if let Some(why) = self.ensure_copy_pod(context, side).await? {
                return Ok(StageProgress::Waiting(awaited.unwrap_or(why)));
            }
        }
        for (relocated, old) in context.relocation.claims.iter().zip(&old_claims) {
            let volume = self.protect_new_volume(context, relocated, old).await?;
            if annotation(&volume, COPIED_ANNOTATION).is_none() {
                complete!(self.require_empty(context, relocated, &volume));
            }
        }
        Ok(StageProgress::Done)
    }

    /// Creates one of the copy pods, unless it exists. Returns why it does not run yet.
    pub(super) async fn ensure_copy_pod(
        &self,
        context: &RelocationContext<'_>,
        side: Side,
    ) -> Result<Option<String>, ClusterError> {
        let name = side.pod(context.relocation);
        let Some(pod) = self.read_optional(&context.pod_address(Some(&name))).await? else {
            let (set, member) = (self.read_statefulset(context.workload).await?, self.member_pod(context).await?);
            let relabelling = self.relabelling(context, member.as_ref().filter(|_| side == Side::Reader)).await;
            let blueprint = Blueprint {
                set: &set,
                member: member.as_ref(),
                relocation: context.relocation,
                run: context.run,
                relabelling,
            };
            let mut manifest = blueprint.manifest(side).map_err(ClusterError::Malformed)?;
            match self.create_object(&context.pod_address(None), &manifest).await {
                Err(error) if is_below_limit_range(&error.to_string()) => {
                    manifest["spec"]["containers"][0]["resources"] =
                        blueprint.member_resources().map_err(ClusterError::Malformed)?;
                    self.create_object(&context.pod_address(None), &manifest).await?
                }
                created => created?,
            };
            return Ok(Some(format!("{name} is starting")));
        };
        context.require_owned(&pod, &format!("pod/{name}"))?;
        let state =
            |path: &str| pod.pointer(&format!("/status/containerStatuses/0/state/{path}")).and_then(Value::as_str);
        match text(&pod, "/status/phase") {
            _ if is_terminating(&pod) => Ok(Some(format!("{name} is terminating"))),
            "Running" => Ok(None),
            // A new pod would fail in the same way.
            "Failed" if state("terminated/reason") == Some("StartError") => Err(ClusterError::Conflict(format!(
                "{name} does not start: its image has no shell; pass another one with --helper-image ({})",
                state("terminated/message").unwrap_or_default()
            ))),
            "Failed" | "Succeeded" => {
                self.delete_object(&context.pod_address(Some(&name)), text(&pod, "/metadata/uid")).await?;
                Ok(Some(format!("{name} has ended and is being recreated")))
            }
            _ => Ok(Some(format!(
                "{name} is starting ({})",
                scheduling_failure(&pod).or(state("waiting/reason")).unwrap_or("Pending")
            ))),
        }
    }

    /// Finds out how the reader can mount the volumes without locking the running member out of them.
    async fn relabelling(&self, context: &RelocationContext<'_>, member: Option<&Value>) -> Relabelling {
        if member.is_none_or(|pod| pod["status"]["phase"] != "Running") {
            return Relabelling::Harmless;
        }
        match self
            .run_in(
                context,
                context.relocation.member.clone(),
                ["cat", "/proc/self/attr/current"].map(str::to_owned).to_vec(),
                COMMAND_TIMEOUT,
            )
            .await
        {
            Answer::Ended { exit_code: 0, stdout, .. } => Relabelling::of_context(&stdout),
            // The kernel has no security module.
            Answer::Ended { stderr, .. }
                if stderr.contains("Invalid argument")
                    || stderr.contains("No such file") && stderr.contains("/proc/") =>
            {
                Relabelling::Harmless
            }
            Answer::Ended { .. } | Answer::Failed(_) => Relabelling::Forbidden,
        }
    }

    async fn run_in(
        &self,
        context: &RelocationContext<'_>,
        pod: PodName,
        argv: Vec<String>,
        timeout: Duration,
    ) -> Answer {
        let probe = Probe { id: "migration", container: context.relocation.container.clone(), argv };
        self.exec(&context.workload.namespace, &pod, &probe, timeout).await
    }

    /// Runs a script in the writer, with the directory of a new volume as `$1`.
    async fn run_on_volume(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        script: &str,
        timeout: Duration,
    ) -> Answer {
        let argv = Script::argv(script, &[&format!("{VOLUMES_DIR}/{}", relocated.template)]);
        self.run_in(context, PodName(context.relocation.writer_pod()), argv, timeout).await
    }

    /// Refuses a new volume that is not empty, as a static PV may be: the first pass would delete its files.
    async fn require_empty(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        volume: &Value,
    ) -> Result<StageProgress, ClusterError> {
        let name = format!("pv/{}, the new volume of {},", text(volume, "/metadata/name"), relocated.claim.name);
        match self.run_on_volume(context, relocated, &for_each_entry(r#"echo "/$f""#), COMMAND_TIMEOUT).await {
            Answer::Ended { exit_code: 0, stdout, .. } if stdout.is_empty() => {
                self.patch_volume(volume, json!({"metadata": {"annotations": {COPIED_ANNOTATION: "true"}}})).await?;
                Ok(StageProgress::Done)
            }
            Answer::Ended { exit_code: 0, stdout, .. } => {
                self.retain_foreign_data(context, volume).await?;
                let entries = few(&stdout.lines().collect::<Vec<_>>());
                Err(ClusterError::Conflict(format!("{name} is not empty: it contains {entries}")))
            }
            Answer::Ended { stderr, .. } => {
                Err(ClusterError::Conflict(format!("{name} cannot be listed: {}", stderr.trim())))
            }
            Answer::Failed(why) => Ok(StageProgress::Waiting(format!("{name} cannot be listed: {why}"))),
        }
    }

    /// Deletes the copy from a new volume that was empty before. If the writer cannot do that, the volume stays marked as a copy.
    pub(super) async fn erase_copy(
        &self,
        context: &RelocationContext<'_>,
        relocated: &RelocatedClaim,
        volume: &Value,
    ) -> Result<StageProgress, ClusterError> {
        if !self.is_running(context, Side::Writer).await? {
            return Ok(StageProgress::Done);
        }
        let erase = format!("{}\n{}", stop_movers_script(WORK_DIR), for_each_entry(r#"rm -rf -- "$f" || exit 1"#));
        match self.run_on_volume(context, relocated, &erase, ERASE_TIMEOUT).await {
            Answer::Ended { exit_code: 0, .. } => {
                self.patch_volume(volume, json!({"metadata": {"annotations": {COPIED_ANNOTATION: null}}})).await?;
                Ok(StageProgress::Done)
            }
            Answer::Ended { .. } => Ok(StageProgress::Done),
            Answer::Failed(why) => {
                Ok(StageProgress::Waiting(format!("erasing the copy on pv/{}: {why}", text(volume, "/metadata/name"))))
            }
        }
    }

    async fn copy_pod(&self, context: &RelocationContext<'_>, side: Side) -> Result<Option<Value>, ClusterError> {
        let name = side.pod(context.relocation);
        let pod = self.read_optional(&context.pod_address(Some(&name))).await?;
        Ok(pod.filter(|pod| context.owns(pod)))
    }

    /// Whether a copy pod runs and is not terminating.
    pub(super) async fn is_running(&self, context: &RelocationContext<'_>, side: Side) -> Result<bool, ClusterError> {
        Ok(self
            .copy_pod(context, side)
            .await?
            .is_some_and(|pod| pod["status"]["phase"] == "Running" && !is_terminating(&pod)))
    }

    /// Deletes a copy pod without waiting for its kubelet.
    pub(super) async fn force_delete_copy_pod(
        &self,
        context: &RelocationContext<'_>,
        side: Side,
    ) -> Result<(), ClusterError> {
        let Some(pod) = self.copy_pod(context, side).await? else { return Ok(()) };
        self.force_delete_pod(context, &pod).await
    }

    pub(super) async fn force_delete_pod(
        &self,
        context: &RelocationContext<'_>,
        pod: &Value,
    ) -> Result<(), ClusterError> {
        let address = context.pod_address(Some(text(pod, "/metadata/name")));
        self.delete(&address, text(pod, "/metadata/uid"), &json!({"gracePeriodSeconds": 0}), RequestMode::Apply).await
    }

    /// Deletes the writer and the PVCs with which the new volumes were created. Done when they no longer exist.
    pub(super) async fn delete_writer(&self, context: &RelocationContext<'_>) -> Result<StageProgress, ClusterError> {
        let writer = context.relocation.writer_pod();
        let mut objects =
            vec![(self.copy_pod(context, Side::Writer).await?, context.pod_address(Some(&writer)), writer)];
        for relocated in &context.relocation.claims {
            let name = relocated.copy_claim_name();
            objects.push((
                self.copy_claim(context, relocated).await?,
                context.claim_address(Some(&name)),
                format!("pvc/{name}"),
            ));
        }
        let mut terminating = None;
        for (object, address, name) in objects {
            let Some(object) = object else { continue };
            if !is_terminating(&object) {
                self.delete_object(&address, text(&object, "/metadata/uid")).await?;
            }
            terminating.get_or_insert(StageProgress::Waiting(format!("{name} is terminating")));
        }
        Ok(terminating.unwrap_or(StageProgress::Done))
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
            let output = std::process::Command::new("sh").args(["-c", &script, "sh"]).arg(directory).output().unwrap();
            (output.status.success(), String::from_utf8(output.stdout).unwrap())
        };
        std::fs::create_dir(volume.path().join("lost+found")).unwrap();
        assert_eq!(list(volume.path()), (true, String::new()));
        std::fs::create_dir(volume.path().join(".empty")).unwrap();
        std::os::unix::fs::symlink("nowhere", volume.path().join("..link")).unwrap();
        assert_eq!(list(volume.path()), (true, "/.empty\n/..link\n".to_owned()));
        assert!(!list(&volume.path().join("missing")).0);
    }
}
