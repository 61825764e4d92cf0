//! Where a server has its files. For the server of another database, a snapshot keeps nothing else
//! of its answer.

use serde::{Deserialize, Serialize};

use super::Engine;
use super::answer::stdout_of;
use crate::model::{Answer, Member, Pod, ProbeOutput, Workload};

const ID: &str = "server-files";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerFiles {
    pub(crate) path: String,
    /// If not, it is the file to which the server saves its memory.
    pub(crate) is_directory: bool,
}

pub(crate) fn of(member: &Member) -> Option<ServerFiles> {
    let path = member.snapshot_file.as_ref();
    Some(ServerFiles {
        is_directory: path.is_none(),
        path: path.or(member.data_directory.as_ref())?.clone(),
    })
}

/// Reads them from the `outputs` of one pod, or from what [`reduce`] has left of those.
pub(crate) fn read(
    engine: &Engine,
    set: &Workload,
    pod: &Pod,
    outputs: &[&ProbeOutput],
) -> Option<ServerFiles> {
    match stdout_of(outputs, pod, ID) {
        Ok(reduced) => serde_json::from_str(reduced).ok(),
        Err(_) => of(engine.read(set, &[pod], outputs).member(&pod.name())?),
    }
}

/// The part of the `outputs` of one pod that says where its files are.
pub(crate) fn reduce(
    engine: &Engine,
    set: &Workload,
    pod: &Pod,
    outputs: &[&ProbeOutput],
) -> Option<ProbeOutput> {
    let answer = Answer::Ended {
        exit_code: 0,
        stdout: serde_json::json!(read(engine, set, pod, outputs)?).to_string(),
        stderr: String::new(),
    };
    Some(ProbeOutput {
        id: ID.to_owned(),
        answer,
        obstacle: None,
        ..(*outputs.first()?).clone()
    })
}
