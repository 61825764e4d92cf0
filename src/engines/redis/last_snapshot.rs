//! The snapshot that follows the last write of a master.
//!
//! A shutdown saves one too, but the kubelet kills it at the end of the grace period. So a run
//! stops the writes, lets the server save for as long as that takes, and ends the pod only while
//! the snapshot has all writes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::clients::{ALLOW_WRITES, LOAD_LAST_WRITES};
use super::operations;
use super::persistence::{Need, SAVE_TIMEOUT};
use super::promotion::{FENCE_REPLICAS, is_on_pvc};
use super::server::Server;
use super::topology::{ProbedPod, read_pods};
use crate::engine_api::condition::Condition;
use crate::engine_api::{LastSave, MemberServer, ProbeAnswers};
use crate::model::{Call, Code, Command, Finding, Known, Request, Severity, Verdict, Workload};
use crate::plan::{Step, Undo};

/// How far `save-before-stop.sh` has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LastSnapshot {
    Running,
    Done,
    /// It was only a spare file, and the run has warned of its failure.
    Failed,
}

impl LastSnapshot {
    pub(super) fn of(parts: &BTreeMap<&str, &str>) -> Option<Self> {
        Some(match parts.get("last-snapshot")?.trim() {
            "done" => Self::Done,
            "failed" => Self::Failed,
            _ => Self::Running,
        })
    }
}

pub(super) fn save_before_stop(member: &MemberServer, server: &Server, need: Need) -> LastSave {
    let name = &member.pod.name;
    let watchers = if may_have_sentinels(server) {
        "sentinels"
    } else {
        "none"
    };
    LastSave {
        save: member.poll(
            format!("pause writes on {name}, and save its data (BGSAVE)"),
            operations::SAVE_BEFORE_STOP.with(&[need.word(), watchers]),
        ),
        continue_writes: member.poll(
            format!("end the pause of the writes on {name}"),
            operations::CONTINUE_WRITES.with(&[]),
        ),
        pod: member.pod.clone(),
        is_saved: SaveCheck::Saved.of(name, format!("{name} has saved its last write")),
        timeout: SAVE_TIMEOUT,
    }
}

fn may_have_sentinels(server: &Server) -> bool {
    !server.in_cluster && server.sentinels != Known::Value(0)
}

/// The step after the start of a master that sentinels monitor. If they replace it while it stops,
/// they write the setting that has stopped its writes to its configuration file.
pub(super) fn lift_saved_fence(
    workload: &Workload,
    member: &MemberServer,
    server: &Server,
) -> Option<Step> {
    let is_file_kept = is_on_pvc(workload, &member.container, server.file.as_ref()?);
    if !may_have_sentinels(server) || !server.has_config || !is_file_kept {
        return None;
    }
    let required = server.min_replicas.value()?.to_string();
    let effect = member.poll(
        format!("restore min-replicas-to-write on {}", member.pod.name),
        operations::UNFENCE.with(&[&required]),
    );
    let undo = Undo::not_needed("this is the earlier value");
    Some(Step::idempotent(effect, undo, SAVE_TIMEOUT))
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum SaveCheck {
    /// The server that has saved still runs, and has accepted no write since.
    Saved,
}

impl Condition for SaveCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let server = match probed_pods.answer_of(pod) {
            Ok(server) => server,
            Err(why) => return Verdict::unknown(why),
        };
        match (server.last_snapshot, server.unsaved_changes) {
            (None | Some(LastSnapshot::Running), _) => {
                Verdict::outdated(format!("{pod} accepts writes again: it may have restarted"))
            }
            (Some(LastSnapshot::Done), Some(0)) | (Some(LastSnapshot::Failed), _) => {
                Verdict::Passes
            }
            (Some(LastSnapshot::Done), Some(_)) => {
                Verdict::outdated(format!("{pod} has accepted writes since its snapshot"))
            }
            (Some(LastSnapshot::Done), None) => {
                Verdict::unknown(format!("{pod} does not report its unsaved changes"))
            }
        }
    }
}

/// A master whose writes a run has stopped before a restart, or after a start with older data.
pub(super) fn stopped_writes(probed: &ProbedPod<'_>, server: &Server) -> Option<Finding> {
    if !server.is_paused && server.min_replicas != Known::Value(FENCE_REPLICAS) {
        return None;
    }
    let meta = &probed.pod.meta;
    let finding = |predicate| {
        Finding::new(
            Severity::Critical,
            Code::MinReplicasUnmet,
            probed.pod,
            predicate,
        )
    };
    let allow = ALLOW_WRITES.without_arguments();
    let allow = Command::from(Call::Line(allow.line(&meta.name, &meta.namespace)));
    if !server.is_outdated {
        server.last_snapshot?;
        return Some(
            finding("accepts no writes")
                .why("a run has paused them, so that the server can save its data before it stops")
                .option("if that run was abandoned, let writes continue", allow),
        );
    }

    let run_id = server.run_id.as_deref().unwrap_or_default();
    let load = LOAD_LAST_WRITES.call(&[run_id]).ok().map(|repair| {
        let request = Request::Debug {
            pod: probed.pod.name(),
            image: None,
            copy: false,
            command: repair.words(),
        };
        Command::plugin(&meta.namespace, request)
    });
    Some(
        finding("has started without its last writes, and accepts no new ones")
            .why("it was killed before it had saved them in its snapshot; they are on its volume")
            .option(
                "restart it with those writes, and without any that it has accepted since",
                load,
            )
            .option("or continue without them", allow),
    )
}
