//! Measures the files of the member that a run stops and starts.

use std::collections::BTreeMap;
use std::time::Duration;

use super::LiveCluster;
use crate::cluster::ClusterError;
use crate::collect::{Probing, ReadRequest, survey_members};
use crate::model::{Amount, ClaimName, Pod, PodName, Snapshot};
use crate::plan::{Check, RequiredReads, Stage};
use crate::planner::{self, FilesFate};

/// How long a run waits for sizes that it only records. The volume of a member that is rebuilt may
/// hang.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

fn pods() -> RequiredReads {
    RequiredReads {
        pods: true,
        ..RequiredReads::default()
    }
}

impl LiveCluster<'_> {
    /// Adds the files of the stopped member to a snapshot, and remembers a doubt about them for the
    /// end of the run. A loss fails the check of the step.
    pub(super) async fn compare_files(&self, request: &ReadRequest, snapshot: &mut Snapshot) {
        let Some(stopped) = &self.plan.stopped else {
            return;
        };
        let is_member = |pod: &Pod| pod.name() == stopped.name && pod.is_ready();
        survey_members(self.cluster, request, snapshot, is_member).await;

        let has_started = snapshot.pods.iter().any(is_member);
        self.files_doubt
            .replace(match planner::files_fate(self.plan, snapshot) {
                Some(FilesFate::Doubtful(why)) if has_started => Some(why),
                Some(_) | None => None,
            });
    }

    /// Whether the member of a migration may lack files of its old volumes. The comparison is
    /// repeated, because another process may have made the first one.
    pub(super) async fn doubts_new_volumes(&self) -> Result<bool, ClusterError> {
        let mut checks = self.plan.steps().flat_map(|step| &step.ensures);
        if !checks.any(Check::compares_files) {
            return Ok(false);
        }
        let reads = RequiredReads {
            files: true,
            ..pods()
        };
        let doubt = match planner::files_fate(self.plan, &self.read(reads).await?) {
            Some(FilesFate::Doubtful(why) | FilesFate::Lost(why)) => Some(why),
            Some(FilesFate::Kept) | None => None,
        };
        self.files_doubt.replace(doubt.clone());
        Ok(doubt.is_some())
    }

    pub(super) fn files_warning(&self) -> Option<String> {
        let advice = if self.plan.stage(Stage::Swap).is_some() {
            "check its data; `cleanup` keeps its old volume unless you override that"
        } else {
            "check its data"
        };
        Some(format!("{}; {advice}", self.files_doubt.borrow().as_ref()?))
    }

    /// How much the PVCs of a member hold; empty if that cannot be measured.
    pub(super) async fn amounts_of(
        &self,
        member: &PodName,
    ) -> Result<BTreeMap<ClaimName, Amount>, ClusterError> {
        let mut snapshot = self.read(pods()).await?;
        let request = ReadRequest {
            probe: Probing::Within(RECORD_TIMEOUT),
            ..self.read_request(pods())
        };
        let is_member = |pod: &Pod| pod.name() == *member && pod.is_ready();
        survey_members(self.cluster, &request, &mut snapshot, is_member).await;
        Ok(snapshot.measurements.pop().map_or_default(|one| one.claims))
    }
}
