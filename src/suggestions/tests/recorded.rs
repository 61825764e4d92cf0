//! Follows the advice from every snapshot in `tests/cases`, whichever command is typed first.

use std::collections::BTreeSet;

use super::super::*;
use crate::analyze::{Analysis, DEFAULT_MAX_LAG_BYTES, group_by_links, group_by_objects};
use crate::model::Objection;

/// The subcommands that a fix must give with their arguments.
const CHANGES: [&str; 7] = [
    "cleanup", "debug", "migrate", "promote", "rebuild", "restart", "rollout",
];

const CRITERIA: Criteria = Criteria {
    max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
    engine: None,
};

fn recorded() -> Vec<(String, Snapshot)> {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cases")).unwrap();
    let read = |file: std::fs::DirEntry| {
        let path = file.path().display().to_string();
        let now = crate::analyze::tests::build::now();
        let mut contents = crate::archive::read(&path, std::io::empty(), now).unwrap();
        group_by_objects(&mut contents.snapshot);
        group_by_links(&mut contents.snapshot, &CRITERIA);
        contents.record_gaps();
        (file.file_name().into_string().unwrap(), contents.snapshot)
    };
    files.map(|file| read(file.unwrap())).collect()
}

/// What somebody who is paged may type.
fn first_commands(set: &Workload) -> Vec<Request> {
    let mut requests = vec![
        Request::Failover(set.name()),
        Request::Restart {
            set: set.name(),
            pod: None,
        },
    ];
    let ends: BTreeSet<u32> = set
        .ordinals()
        .take(1)
        .chain(set.ordinals().last())
        .collect();
    for pod in ends.into_iter().map(|ordinal| set.pod_name(ordinal)) {
        requests.extend([Request::Migrate(pod.clone()), Request::Rebuild(pod)]);
    }
    requests
}

/// What is wrong with the fix that a refusal shows.
fn fault(proposals: &Proposals<'_>, objection: &Objection, has_advice: bool) -> Option<String> {
    let fix = proposals.checked(objection.fix.as_ref()?, &[&objection.reason]);
    let shown = fix.without_flags();
    // A name alone may stand for a command that is refused, or is for a later time.
    let is_prose = |name: &&str| {
        let is_later = [format!("until `{name}`"), format!("`{name}` again")];
        shown.contains(&format!("`{name}`"))
            && !shown.contains("(refused")
            && !is_later.iter().any(|words| shown.contains(words))
    };
    if CHANGES.iter().any(is_prose) {
        return Some(format!("a command in prose: {shown}"));
    }
    if fix.refers_to_status() && !has_advice && !objection.can_be_overridden() {
        return Some(format!(
            "`status` has no advice for: {}; {shown}",
            objection.reason
        ));
    }
    let (_, objections) = proposals.objections_to_fix(&fix)?;
    let refusal = objections.iter().find(|one| !one.can_be_overridden())?;
    Some(format!("{shown} is refused: {}", refusal.reason))
}

#[test]
fn each_fix_leads_to_a_plan_or_says_why_there_is_none() {
    let mut faults = BTreeSet::new();
    let (mut refusals, mut commands) = (0, 0);
    for (name, snapshot) in recorded() {
        for sets in snapshot.databases() {
            let analysed = Analysis::new(&snapshot, &CRITERIA).database(&sets);
            let mut reports = Report::of_sets(analysed.sets);
            check_commands(&snapshot, &CRITERIA, None, &mut reports);
            let mut findings = reports.iter().flat_map(|report| &report.findings);
            let has_advice = findings.any(|one| one.next.is_some() || !one.options.is_empty());

            let proposals = Proposals {
                snapshot: &snapshot,
                criteria: &CRITERIA,
                container: None,
                set: &sets[0].meta.uid,
            };
            for request in first_commands(sets[0]) {
                for objection in proposals.objections(&request).unwrap_or_default() {
                    refusals += 1;
                    let fix = objection.fix.as_ref();
                    commands += usize::from(fix.is_some_and(Text::has_command));
                    let fault = fault(&proposals, &objection, has_advice);
                    faults.extend(fault.map(|what| format!("{name}, {}: {what}", request.name())));
                }
            }
        }
    }
    assert!(refusals > 1000 && commands > 100, "{refusals}, {commands}");
    assert!(faults.is_empty(), "{faults:#?}");
}
