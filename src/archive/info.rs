//! `SnapshotInfo`, the only object in a report that is not from Kubernetes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::conversion;
use crate::model::{
    Answer, ContainerLog, Gap, LastChange, Namespace, Obstacle, PodName, ProbeOutput, Snapshot,
    Uid, UnfinishedRun, VolumeUsage, is_name, newer_program,
};
use crate::phrase::{Quote, name_or_quote};

pub const API_VERSION: &str = "kubectl-stateful.io/v1";

const KIND: &str = "SnapshotInfo";

/// The number of the shape of [`Info`]. `conversion` reads the earlier ones.
pub(crate) const FORMAT: u64 = 3;

/// The data of a snapshot that does not come from objects of the API server.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Info {
    taken_at: Timestamp,
    gaps: Vec<Gap>,
    usage: Vec<VolumeUsage>,
    probes: Vec<ProbeOutput>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    logs: Vec<ContainerLog>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    last_changes: Vec<LastChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    runs: Option<Vec<UnfinishedRun>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unread_journals: Vec<Namespace>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    last_promoted: BTreeMap<Uid, PodName>,
}

/// Why a `SnapshotInfo` cannot be read.
pub(super) enum Rejection {
    /// A later version has written it. The text is a predicate about its file.
    Newer(String),
    Damaged(serde_json::Error),
}

/// Whether an object is a `SnapshotInfo` of any version.
pub(super) fn is_info(api_version: &str, kind: &str) -> bool {
    kind == KIND && api_version.starts_with("kubectl-stateful.io/")
}

impl Info {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        Self {
            taken_at: snapshot.taken_at,
            gaps: snapshot.gaps.clone(),
            usage: snapshot.usage.clone(),
            probes: snapshot.probes.clone(),
            logs: snapshot.logs.clone(),
            last_changes: snapshot.last_changes.clone(),
            runs: snapshot.runs.clone(),
            unread_journals: snapshot.unread_journals.clone(),
            last_promoted: snapshot.last_promoted.clone(),
        }
    }

    /// Every version reads `format` and `writtenBy`, so their names never change.
    pub(super) fn to_object(&self) -> Result<Value, serde_json::Error> {
        let mut object = serde_json::to_value(self)?;
        object["apiVersion"] = API_VERSION.into();
        object["kind"] = KIND.into();
        object["metadata"] = serde_json::json!({"name": "info"});
        object["format"] = FORMAT.into();
        object["writtenBy"] = env!("CARGO_PKG_VERSION").into();
        Ok(object)
    }

    pub(super) fn from_object(mut object: Value) -> Result<Self, Rejection> {
        let newer = |format: String| {
            let version = object["writtenBy"].as_str().filter(|word| is_name(word));
            let program = newer_program(version);
            Rejection::Newer(format!("is a report of {format}, which needs {program}"))
        };
        let api_version = object["apiVersion"].as_str().unwrap_or_default();
        if api_version != API_VERSION {
            return Err(newer(name_or_quote(api_version)));
        }
        let format = object["format"].as_u64();
        let format = format.unwrap_or(conversion::report::UNNUMBERED);
        if format > FORMAT {
            return Err(newer(format!("format {format}")));
        }

        conversion::report::convert(&mut object, format);
        Self::deserialize(object).map_err(Rejection::Damaged)
    }

    pub(super) fn add_to(mut self, snapshot: &mut Snapshot) {
        self.quote_reasons();
        self.quote_runs();
        snapshot.taken_at = self.taken_at;
        for gap in self.gaps {
            snapshot.record_gap(gap);
        }
        snapshot.usage = self.usage;
        snapshot.probes = self.probes;
        snapshot.logs = self.logs;
        snapshot.last_changes = self.last_changes;
        snapshot.runs = self.runs;
        snapshot.unread_journals = self.unread_journals;
        snapshot.last_promoted = self.last_promoted;
    }

    /// These texts stand next to our advice, and the sender of a file can change them.
    fn quote_runs(&mut self) {
        for run in self.runs.iter_mut().flatten() {
            let texts = run.changes.iter_mut().chain(&mut run.reason);
            for text in texts.chain([&mut run.summary]) {
                *text = Quote::brief(text).to_string();
            }
        }
    }

    /// The reasons were sentences of this program, but the sender of a file can change them.
    fn quote_reasons(&mut self) {
        for gap in &mut self.gaps {
            gap.why = Quote::brief(&gap.why).to_string();
        }
        for output in &mut self.probes {
            output.obstacle = output.obstacle.take().map(Obstacle::with_only_names);
            if let Answer::Failed(why) = &mut output.answer {
                *why = match &output.obstacle {
                    Some(obstacle) => obstacle.to_string(),
                    None => Quote::brief(why).to_string(),
                };
            }
        }
    }
}
