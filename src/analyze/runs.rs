//! Unfinished runs, which may have left temporary changes behind.

use super::context::SetContext;
use super::findings::{Findings, Kind, Remark};
use crate::model::{Code, Severity};

pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    let meta = &context.workload.meta;
    for run in context.index.runs().iter().filter(|run| run.workload == meta.uid) {
        let severity = if run.possibly_running { Severity::Note } else { Severity::Warning };
        let predicate = format!("has an unfinished run: {}", run.summary);
        findings.add_remark(
            Remark::new(severity, Code::UnfinishedRun, Kind::Set, meta.name.as_str(), predicate)
                .why("its last steps are missing, and no other change can start")
                .next(context.command(&format!("stateful resume {}", meta.name))),
        );
    }
}
