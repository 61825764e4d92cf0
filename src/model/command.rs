//! The commands that findings suggest. They are values: `suggestions` finds out what they would
//! do, and they are printed only at the end.

use std::collections::BTreeMap;
use std::fmt::Display;

use itertools::Itertools;
use serde::{Serialize, Serializer};

use super::{
    ClaimName, DATA_ACCEPTED_ANNOTATION, DATABASE_ANNOTATION, EARLY_ROUTE_ANNOTATION, FENCE_LABEL,
    HELPER_LABEL, Namespace, NodeName, OUT_OF_SERVICE_TAINT, PodName, RETAINED_LABEL, Repinning,
    TemplateEdit, Uid, VolumeName, VolumeSource, Workload, WorkloadName, WritePause, keeper_name,
};
use crate::phrase::{CommandLine, Flags, Text, command, few, kubectl, quantity, text};

/// A strategic merge patch, which keeps the other ports.
const RETARGET: &str = r#"patch service {} -p '{"spec":{"ports":[{"port":{},"targetPort":{}}]}}'"#;

/// One line for the user to copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Each runs only if the one before has succeeded.
    pub calls: Vec<Call>,
}

/// One call of kubectl.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// It changes nothing, so its arguments are only text.
    Read(Verb, String),
    /// `kubectl exec`. A snapshot cannot show what it does in a database, so its arguments are only
    /// text, too.
    Exec {
        target: String,
        program: String,
    },
    /// A line that changes nothing in a snapshot, such as one around `stateful exec`.
    Line(CommandLine),
    Plugin(Namespace, Request),
    /// The namespace is not printed for nodes, PVs and attachments.
    Change(Namespace, Change),
}

/// How an engine prints all data of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DumpMethod {
    /// The command for `exec`.
    pub program: &'static str,
    /// The extension of the file.
    pub extension: &'static str,
}

impl DumpMethod {
    /// The command that writes a dump of a member to a file on this machine.
    pub fn line(&self, pod: &PodName, namespace: &Namespace) -> CommandLine {
        // With a fixed name, a repetition would overwrite the only copy of a member that is gone.
        let file = command("{}-$(date +%s).{}", &[pod, &self.extension]);
        crate::phrase::stateful_exec(pod, namespace, self.program).followed_by(&format!("> {file}"))
    }
}

/// The subcommands that change nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "lowercase")]
pub enum Verb {
    Get,
    Describe,
    Logs,
    #[strum(serialize = "rollout history")]
    RolloutHistory,
    #[strum(serialize = "stateful status")]
    Status,
    #[strum(serialize = "stateful history")]
    History,
}

/// A change by this plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Promotes `to`, or else the best member. If `to` is the primary already, that repairs
    /// replication.
    Promote {
        database: WorkloadName,
        to: Option<PodName>,
    },
    Failover(WorkloadName),
    /// Gives a member an existing volume. With its own PVC, it gets the other data directory there.
    Adopt {
        pod: PodName,
        from: VolumeSource,
        /// The namespace of the PVC, or of the former PVC of the PV, if it is not that of the pod.
        from_namespace: Option<Namespace>,
        chown: bool,
    },
    Migrate(PodName),
    Rebuild(PodName),
    /// Lets a fenced member return as a replica on its own volumes.
    Rejoin(PodName),
    /// Deletes the old volumes of a StatefulSet, and removes its holds and taints.
    Cleanup(WorkloadName),
    ScaleDown {
        set: WorkloadName,
        replicas: u32,
    },
    ScaleUp {
        set: WorkloadName,
        replicas: u32,
    },
    /// `template` is needed only if the StatefulSet has several.
    Resize {
        set: WorkloadName,
        bytes: u64,
        template: Option<String>,
    },
    /// Copies all members to volumes of another class or size.
    MigrateVolumes {
        set: WorkloadName,
        class: Option<String>,
        bytes: Option<u64>,
        template: Option<String>,
    },
    /// Changes the memory of the database container without a restart.
    ResizeMemory {
        set: WorkloadName,
        request_bytes: u64,
        limit_bytes: u64,
    },
    /// Restarts `pod`, or else all members.
    Restart {
        set: WorkloadName,
        pod: Option<PodName>,
    },
    /// With `revision`, returns to that one.
    Rollout {
        set: WorkloadName,
        revision: Option<String>,
    },
    FreezeRollout(WorkloadName),
    /// Stops a member, and runs `command` on its volumes; without one, a shell. Its words are
    /// quoted when they are printed. `copy` adds `--copy`, which `--yes` does not imply.
    Debug {
        pod: PodName,
        image: Option<String>,
        copy: bool,
        command: Vec<String>,
    },
    Resume(WorkloadName),
    Undo(WorkloadName),
    /// Ends a run without its remaining steps.
    Abandon(WorkloadName),
    /// Resumes or undoes a run from any machine, without waiting for its lock to expire.
    EndPause(WritePause),
}

/// A change by kubectl itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    DeletePod(PodName),
    /// Removes a pod without its kubelet.
    ForceDeletePod(PodName),
    /// Removes the finalizer of a fence or a hold from a pod that has no other one.
    UnfencePod {
        pod: PodName,
        finalizer: &'static str,
    },
    /// Deletes the pods of a proxy, by their label selector.
    RestartProxy(BTreeMap<String, String>),
    /// Creates the pod `to` from the manifest of another member, in the place of a controller that
    /// waits.
    CopyPod {
        namespace: Namespace,
        from: PodName,
        to: PodName,
        ordinal: u32,
    },
    LabelPod {
        pod: PodName,
        labels: BTreeMap<String, String>,
    },
    /// Deletes the helper pods of a run.
    DeleteHelpers {
        run: String,
        with_claims: bool,
    },
    DeleteClaims(Vec<ClaimName>),
    /// Sets the reclaim policy to Retain.
    RetainVolume(VolumeName),
    RepinVolume(Repinning),
    /// Turns the copy of an abandoned migration into a retained volume of `claim`. `retained_for`
    /// is the value of [`RETAINED_LABEL`].
    KeepCopy {
        volume: VolumeName,
        claim: ClaimName,
        retained_for: String,
    },
    /// Binds a fenced PV to its PVC again. It keeps the reclaim policy Retain: with Delete, a PV
    /// that is Released, because its keeper was deleted, would be erased.
    UnfenceVolume {
        volume: VolumeName,
        claim: ClaimName,
        uid: Uid,
    },
    DeleteAttachment(String),
    /// Removes what a run has set on the Service of this name for an early route.
    CloseEarlyRoute(String),
    Uncordon(NodeName),
    /// Evicts all pods of a node, and detaches its volumes.
    MarkOutOfService(NodeName),
    ReturnToService(NodeName),
    RemoveTaint {
        node: NodeName,
        key: String,
    },
    Scale {
        set: WorkloadName,
        replicas: u32,
    },
    RetainWhenScaled(WorkloadName),
    RetainWhenDeleted(WorkloadName),
    /// Keeps the kubelet from applying fsGroup at every mount. It changes the pod template.
    KeepFileModes(WorkloadName),
    /// Lets the kubelet give the volumes to a group, once. It changes the pod template.
    SetFsGroup {
        set: WorkloadName,
        group: i64,
    },
    EditTemplate(WorkloadName, TemplateEdit),
    /// Sets [`DATABASE_ANNOTATION`] on all StatefulSets of a database.
    ConfirmDatabase {
        sets: Vec<WorkloadName>,
        name: String,
    },
    /// Sets [`DATA_ACCEPTED_ANNOTATION`].
    AcceptData {
        set: WorkloadName,
        until: jiff::Timestamp,
    },
    /// The controller then replaces ready pods, regardless of PDBs and quorums.
    RemovePartition(WorkloadName),
    /// Changes labels in the selector of a Service; `None` removes one.
    Select {
        service: String,
        labels: BTreeMap<String, Option<String>>,
    },
    /// Sets the `targetPort` of one port of a Service.
    Retarget {
        service: String,
        port: u16,
        target: u16,
    },
    /// With maxUnavailable 1.
    CreatePdb {
        name: String,
        selector: BTreeMap<String, String>,
    },
    /// Pauses the autoscaler of KEDA.
    PauseScaledObject(String),
}

impl Command {
    /// `template` has a `{}` for each name, as in [`command`].
    pub fn read(verb: Verb, template: &str, names: &[&dyn Display]) -> Self {
        Call::Read(verb, command(template, names)).into()
    }

    pub fn plugin(namespace: &Namespace, request: Request) -> Self {
        Call::Plugin(namespace.clone(), request).into()
    }

    pub fn change(namespace: &Namespace, change: Change) -> Self {
        Call::Change(namespace.clone(), change).into()
    }

    /// The command that declares these StatefulSets as one database; `None` if objects do that
    /// already.
    pub fn confirm_database(sets: &[&Workload]) -> Option<Self> {
        let first = sets.first()?;
        let database = first.database.as_ref().filter(|one| one.is_inferred)?;
        let confirmation = Change::ConfirmDatabase {
            sets: sets.iter().map(|set| set.name()).collect(),
            name: database.name.clone(),
        };
        Some(Self::change(&first.meta.namespace, confirmation))
    }

    /// What it does, in the imperative: for a place where it cannot be shown itself.
    pub fn action(&self) -> Text {
        let action = |call: &Call| match call {
            Call::Read(..) | Call::Exec { .. } | Call::Line(_) => text!("run {}", call.line()),
            Call::Plugin(_, request) => request.action().into(),
            Call::Change(_, change) => change.action().into(),
        };
        Text::join(&self.calls.iter().map(action).collect_vec(), ", then ")
    }

    pub fn line(&self) -> CommandLine {
        self.calls.iter().map(Call::line).collect()
    }
}

impl From<Call> for Command {
    fn from(call: Call) -> Self {
        Self { calls: vec![call] }
    }
}

/// Runs several commands in turn.
impl FromIterator<Self> for Command {
    fn from_iter<I: IntoIterator<Item = Self>>(commands: I) -> Self {
        Self {
            calls: commands
                .into_iter()
                .flat_map(|command| command.calls)
                .collect(),
        }
    }
}

#[cfg(test)]
impl Display for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.line().render(&Flags::NONE))
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let flags = Flags::of_document().unwrap_or_default();
        serializer.serialize_str(&self.line().render(&flags))
    }
}

impl Call {
    fn line(&self) -> CommandLine {
        let scope = |namespace: &Namespace| command(" -n {}", &[namespace]);
        match self {
            Self::Read(verb, rest) => CommandLine::new(format!("{verb} {rest}")),
            Self::Line(line) => line.clone(),
            Self::Exec { target, program } => {
                CommandLine::new(format!("exec {target}")).followed_by(&format!("-- {program}"))
            }
            Self::Plugin(namespace, request) => {
                let arguments = format!("stateful {}{}", request.arguments(), scope(namespace));
                let line = CommandLine::new(arguments);
                if let Request::Debug { command, .. } = request {
                    line.running(command)
                } else {
                    line
                }
            }
            Self::Change(_, change @ Change::RepinVolume(repinning)) => {
                CommandLine::new(change.arguments()).and(repinning.recreation())
            }
            Self::Change(namespace, change) => {
                let mut arguments = change.arguments();
                if change.is_namespaced() {
                    arguments += &scope(namespace);
                }
                let line = CommandLine::new(arguments);
                match change.input() {
                    Some(input) => input.pipe(line),
                    None => line,
                }
            }
        }
    }
}

impl Request {
    /// The name of the command in a sentence.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Promote { .. } => "promote",
            Self::Failover(_) => "promote --failover",
            Self::Adopt { .. } => "adopt",
            Self::Migrate(_) | Self::MigrateVolumes { .. } => "migrate",
            Self::Rebuild(_) => "rebuild",
            Self::Rejoin(_) => "rebuild --in-place",
            Self::Cleanup(_) => "cleanup",
            Self::ScaleDown { .. } => "scale-down",
            Self::ScaleUp { .. } => "scale-up",
            Self::Resize { .. } | Self::ResizeMemory { .. } => "resize",
            Self::Restart { .. } => "restart",
            Self::Rollout { .. } | Self::FreezeRollout(_) => "rollout",
            Self::Debug { .. } => "debug",
            Self::Resume(_) => "resume",
            Self::Undo(_) | Self::Abandon(_) => "undo",
            Self::EndPause(pause) => pause.way_out.subcommand(),
        }
    }

    fn arguments(&self) -> String {
        match self {
            Self::Promote { database, to: None } => command("promote {}", &[database]),
            Self::Promote {
                database,
                to: Some(to),
            } => command("promote {} --to {}", &[database, to]),
            Self::Failover(database) => command("promote {} --failover", &[database]),
            Self::Adopt {
                pod,
                from,
                from_namespace,
                chown,
            } => {
                let mut arguments = command("adopt {} --from {}", &[pod, from]);
                if let Some(namespace) = from_namespace {
                    arguments += &command(" --from-namespace {}", &[namespace]);
                }
                if *chown {
                    arguments += " --chown";
                }
                arguments
            }
            Self::Migrate(pod) => command("migrate {}", &[pod]),
            Self::MigrateVolumes {
                set,
                class,
                bytes,
                template,
            } => {
                let mut arguments = command("migrate {}", &[set]);
                if let Some(class) = class {
                    arguments += &command(" --storage-class {}", &[class]);
                }
                if let Some(bytes) = bytes {
                    arguments += &command(" --size {}", &[&quantity(*bytes)]);
                }
                if let Some(template) = template {
                    arguments += &command(" --pvc {}", &[template]);
                }
                arguments
            }
            Self::Rebuild(pod) => command("rebuild {}", &[pod]),
            Self::Rejoin(pod) => command("rebuild {} --in-place", &[pod]),
            Self::Cleanup(set) => command("cleanup {}", &[set]),
            Self::ScaleDown { set, replicas } => {
                command("scale-down {} --replicas {}", &[set, replicas])
            }
            Self::ScaleUp { set, replicas } => {
                command("scale-up {} --replicas {}", &[set, replicas])
            }
            Self::Resize {
                set,
                bytes,
                template: None,
            } => command("resize {} --size {}", &[set, &quantity(*bytes)]),
            Self::Resize {
                set,
                bytes,
                template: Some(template),
            } => command(
                "resize {} --size {} --pvc {}",
                &[set, &quantity(*bytes), template],
            ),
            Self::ResizeMemory {
                set,
                request_bytes,
                limit_bytes,
            } => command(
                "resize {} --memory {}:{}",
                &[set, &quantity(*request_bytes), &quantity(*limit_bytes)],
            ),
            Self::Rollout {
                set,
                revision: None,
            } => command("rollout {}", &[set]),
            Self::Rollout {
                set,
                revision: Some(revision),
            } => command("rollout {} --to-revision {}", &[set, revision]),
            Self::FreezeRollout(set) => command("rollout {} --hold", &[set]),
            Self::Restart { set, pod: None } => command("restart {}", &[set]),
            Self::Restart { pod: Some(pod), .. } => command("restart {}", &[pod]),
            Self::Debug {
                pod, image, copy, ..
            } => {
                let mut arguments = command("debug {}", &[pod]);
                if let Some(image) = image {
                    arguments += &command(" --image {}", &[image]);
                }
                if *copy {
                    arguments += " --copy";
                }
                arguments
            }
            Self::Resume(set) => command("resume {}", &[set]),
            Self::Undo(set) => command("undo {}", &[set]),
            Self::Abandon(set) => command("undo --abandon {}", &[set]),
            Self::EndPause(pause) => {
                let mut arguments = command(
                    "{} {} --run {} --take-over",
                    &[&self.name(), &pause.set, &pause.run],
                );
                if pause.lost_node.is_some() {
                    arguments += " --volume old";
                }
                if pause.is_local {
                    arguments += " --journal local";
                }
                arguments
            }
        }
    }

    fn action(&self) -> String {
        match self {
            Self::Promote { to: None, .. } => {
                "make the member with the newest data the primary".to_owned()
            }
            Self::Promote { to: Some(to), .. } => format!("make all members follow {to}"),
            Self::Failover(_) => "fail over".to_owned(),
            Self::Adopt { pod, from, .. } => format!("start {pod} with the data on {from}"),
            Self::Migrate(pod) => format!("move {pod} to another node"),
            Self::MigrateVolumes { set, .. } => format!("copy the data of {set} to new volumes"),
            Self::Rebuild(pod) => format!("re-clone {pod}"),
            Self::Rejoin(pod) => format!("let {pod} rejoin"),
            Self::Cleanup(set) => format!("clean up after earlier runs of {set}"),
            Self::ScaleDown { set, replicas } => format!("scale {set} down to {replicas}"),
            Self::ScaleUp { set, replicas } => format!("scale {set} up to {replicas}"),
            Self::Resize { set, bytes, .. } => {
                format!("resize the volumes of {set} to {}", quantity(*bytes))
            }
            Self::ResizeMemory { set, .. } => format!("raise the memory limit of {set}"),
            Self::Rollout {
                set,
                revision: None,
            } => format!("continue the rollout of {set}"),
            Self::Rollout {
                set,
                revision: Some(revision),
            } => format!("return {set} to revision {revision}"),
            Self::FreezeRollout(set) => format!("freeze the rollout of {set}"),
            Self::Restart { set, pod: None } => format!("restart the members of {set}"),
            Self::Restart { pod: Some(pod), .. } => format!("restart {pod}"),
            Self::Debug { pod, .. } => format!("stop {pod}, and repair its files"),
            Self::Resume(_) => "complete the run".to_owned(),
            Self::Undo(_) => "revert the run".to_owned(),
            Self::Abandon(_) => "end the run".to_owned(),
            Self::EndPause(_) => "end the pause of writes".to_owned(),
        }
    }
}

impl Change {
    /// The command that prints the manifest for this change, if it reads one.
    fn input(&self) -> Option<CommandLine> {
        let Self::CopyPod {
            namespace,
            from,
            to,
            ordinal,
        } = self
        else {
            return None;
        };
        let rename = command(
            concat!(
                r"| sed -E '/^  nodeName:/d; /^  - kubectl-stateful.io.fence$/d; ",
                r"s/(ame: [a-z0-9.-]*){}$/\1{}/; ",
                r#"s/(pod-index:).*/\1 "{}"/'"#
            ),
            &[from, to, ordinal],
        );
        Some(kubectl("get pod {} -n {} -o yaml", &[from, namespace]).followed_by(&rename))
    }

    fn is_namespaced(&self) -> bool {
        !matches!(
            self,
            Self::RetainVolume(_)
                | Self::KeepCopy { .. }
                | Self::UnfenceVolume { .. }
                | Self::DeleteAttachment(_)
                | Self::Uncordon(_)
                | Self::MarkOutOfService(_)
                | Self::ReturnToService(_)
                | Self::RemoveTaint { .. }
        )
    }

    fn arguments(&self) -> String {
        let pair = |(key, value): (&String, &String)| command("{}={}", &[key, value]);
        let patch = |kind: &str, name: &dyn Display, json: &str| {
            format!(
                "patch {kind} {} --type merge -p '{json}'",
                command("{}", &[name])
            )
        };
        // JSON does not escape the apostrophe that would end the patch in a shell.
        let checked = |name: &dyn Display| command("{}", &[name]);
        let retain = |field: &str| {
            format!(
                r#"{{"spec":{{"persistentVolumeClaimRetentionPolicy":{{"{field}":"Retain"}}}}}}"#
            )
        };
        match self {
            Self::DeletePod(pod) => command("delete pod {}", &[pod]),
            Self::RestartProxy(selector) => {
                format!("delete pods -l {}", selector.iter().map(pair).join(","))
            }
            Self::ForceDeletePod(pod) => command("delete pod {} --force", &[pod]),
            Self::UnfencePod { pod, finalizer } => {
                let json = serde_json::json!([
                    {"op": "test", "path": "/metadata/finalizers", "value": [finalizer]},
                    {"op": "replace", "path": "/metadata/finalizers", "value": []},
                ]);
                format!(
                    "patch pod {} --type json -p '{json}'",
                    command("{}", &[pod])
                )
            }
            Self::CopyPod { .. } => "create -f -".to_owned(),
            Self::LabelPod { pod, labels } => {
                format!(
                    "label pod {} {} --overwrite",
                    command("{}", &[pod]),
                    labels.iter().map(pair).join(" ")
                )
            }
            Self::DeleteHelpers {
                run,
                with_claims: false,
            } => command("delete pods -l {}={}", &[&HELPER_LABEL, run]),
            Self::DeleteHelpers {
                run,
                with_claims: true,
            } => command("delete pods,pvc -l {}={}", &[&HELPER_LABEL, run]),
            Self::DeleteClaims(claims) => {
                format!(
                    "delete pvc {}",
                    claims.iter().map(|claim| command("{}", &[claim])).join(" ")
                )
            }
            // A PV is retained before it is created again.
            Self::RetainVolume(volume) | Self::RepinVolume(Repinning { volume, .. }) => patch(
                "pv",
                volume,
                r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#,
            ),
            Self::KeepCopy {
                volume,
                claim,
                retained_for,
            } => {
                // Without a uid the PV is Available. Other tools take a Released one for garbage.
                let keeper = keeper_name(claim.as_str(), volume.as_str());
                let json = serde_json::json!({
                    "metadata": {
                        "labels": {HELPER_LABEL: null, RETAINED_LABEL: checked(retained_for)},
                    },
                    "spec": {"claimRef": {"name": checked(&keeper), "uid": null}},
                });
                patch("pv", volume, &json.to_string())
            }
            Self::UnfenceVolume { volume, claim, uid } => {
                let json = serde_json::json!({
                    "metadata": {"labels": {FENCE_LABEL: null}},
                    "spec": {"claimRef": {"name": checked(claim), "uid": checked(uid)}},
                });
                patch("pv", volume, &json.to_string())
            }
            Self::DeleteAttachment(name) => command("delete volumeattachment {}", &[name]),
            Self::Uncordon(node) => command("uncordon {}", &[node]),
            Self::MarkOutOfService(node) => command(
                "taint nodes {} {}=nodeshutdown:NoExecute",
                &[node, &OUT_OF_SERVICE_TAINT],
            ),
            Self::ReturnToService(node) => command(
                "taint nodes {} {}:NoExecute-",
                &[node, &OUT_OF_SERVICE_TAINT],
            ),
            Self::RemoveTaint { node, key } => command("taint nodes {} {}-", &[node, key]),
            Self::Scale { set, replicas } => {
                command("scale statefulset {} --replicas {}", &[set, replicas])
            }
            Self::RetainWhenScaled(set) => patch("statefulset", set, &retain("whenScaled")),
            Self::RetainWhenDeleted(set) => patch("statefulset", set, &retain("whenDeleted")),
            Self::CloseEarlyRoute(service) => {
                let json = serde_json::json!({
                    "metadata": {"annotations": {EARLY_ROUTE_ANNOTATION: null}},
                    "spec": {"publishNotReadyAddresses": null},
                });
                patch("service", service, &json.to_string())
            }
            Self::KeepFileModes(set) => {
                let spec = serde_json::json!({
                    "securityContext": {"fsGroupChangePolicy": "OnRootMismatch"},
                });
                let json = serde_json::json!({"spec": {"template": {"spec": spec}}});
                patch("statefulset", set, &json.to_string())
            }
            Self::SetFsGroup { set, group } => {
                let spec = serde_json::json!({
                    "securityContext": {"fsGroup": group, "fsGroupChangePolicy": "OnRootMismatch"},
                });
                let json = serde_json::json!({"spec": {"template": {"spec": spec}}});
                patch("statefulset", set, &json.to_string())
            }
            Self::EditTemplate(set, edit) => edit.arguments(set),
            Self::ConfirmDatabase { sets, name } => format!(
                "annotate statefulset {} --overwrite {DATABASE_ANNOTATION}={}",
                sets.iter().map(|set| checked(set)).join(" "),
                checked(name)
            ),
            Self::AcceptData { set, until } => format!(
                "annotate statefulset {} {DATA_ACCEPTED_ANNOTATION}={until} --overwrite",
                checked(set)
            ),
            Self::RemovePartition(set) => patch(
                "statefulset",
                set,
                r#"{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}"#,
            ),
            Self::Select { service, labels } => {
                let entry = |(key, value): (&String, &Option<String>)| match value {
                    Some(value) => command(r#""{}":"{}""#, &[key, value]),
                    None => command(r#""{}":null"#, &[key]),
                };
                let selector = labels.iter().map(entry).join(",");
                patch(
                    "service",
                    service,
                    &format!(r#"{{"spec":{{"selector":{{{selector}}}}}}}"#),
                )
            }
            Self::Retarget {
                service,
                port,
                target,
            } => command(RETARGET, &[service, port, target]),
            Self::CreatePdb { name, selector } => {
                let selector = selector.iter().map(pair).join(",");
                format!(
                    "create pdb {} --selector={selector} --max-unavailable=1",
                    command("{}", &[name])
                )
            }
            Self::PauseScaledObject(name) => command(
                "annotate scaledobject {} autoscaling.keda.sh/paused=true",
                &[name],
            ),
        }
    }

    fn action(&self) -> String {
        match self {
            Self::DeletePod(pod) | Self::ForceDeletePod(pod) => format!("delete {pod}"),
            Self::UnfencePod { pod, .. } => format!("remove the fence from pod/{pod}"),
            Self::ConfirmDatabase { name, .. } => format!("confirm the StatefulSets of {name}"),
            Self::RestartProxy(_) => "restart the proxy".to_owned(),
            Self::CopyPod { to, .. } => format!("create {to}"),
            Self::LabelPod { pod, .. } => format!("restore the labels of {pod}"),
            Self::DeleteHelpers {
                with_claims: false, ..
            } => "delete the helper pods".to_owned(),
            Self::DeleteHelpers {
                with_claims: true, ..
            } => "delete the helper pods and their PVCs".to_owned(),
            Self::DeleteClaims(claims) => format!("delete {}", few(claims)),
            Self::RetainVolume(volume) => {
                format!("set the reclaim policy of pv/{volume} to Retain")
            }
            Self::RepinVolume(repinning) => format!("create pv/{} again", repinning.volume),
            Self::KeepCopy { volume, .. } => format!("keep pv/{volume} until `cleanup`"),
            Self::UnfenceVolume { volume, .. } => format!("remove the fence from pv/{volume}"),
            Self::DeleteAttachment(_) => "detach the volume".to_owned(),
            Self::Uncordon(node) => format!("uncordon {node}"),
            Self::MarkOutOfService(node) => format!("mark {node} out of service"),
            Self::ReturnToService(node) | Self::RemoveTaint { node, .. } => {
                format!("remove the taint from {node}")
            }
            Self::Scale { set, replicas } => format!("scale {set} to {replicas}"),
            Self::RetainWhenScaled(_) => "set whenScaled to Retain".to_owned(),
            Self::RetainWhenDeleted(_) => "set whenDeleted to Retain".to_owned(),
            Self::CloseEarlyRoute(service) => format!("restore service/{service}"),
            Self::KeepFileModes(_) => "set fsGroupChangePolicy to OnRootMismatch".to_owned(),
            Self::SetFsGroup { group, .. } => format!("set fsGroup to {group}"),
            Self::EditTemplate(set, _) => format!("change the pod template of {set}"),
            Self::AcceptData { set, .. } => format!("accept the present data of {set}"),
            Self::RemovePartition(_) => "set the partition to 0".to_owned(),
            Self::Select { service, .. } => format!("point service/{service} to the primary"),
            Self::Retarget { service, .. } => format!("correct the port of service/{service}"),
            Self::CreatePdb { .. } => "create a PDB with maxUnavailable 1".to_owned(),
            Self::PauseScaledObject(name) => format!("pause ScaledObject {name}"),
        }
    }
}
