//! The command that is suggested for a leftover never starts a second primary.

use super::build::TestCluster;
use crate::model::{
    Code, FENCE_LABEL, FENCED_UID, Known, RELOCATION_TAINT, Role, RunState, Severity, Subject,
    Taint, UnfinishedRun, relocation_taint_value,
};

/// A cluster in which db-0 does not run, after runs that have ended in these states.
fn without_db_0(states: &[RunState], role_of_db_1: Role) -> TestCluster {
    let mut cluster = TestCluster::healthy();
    let workload = cluster.set().meta.uid.clone();
    "Pending".clone_into(&mut cluster.pod(0).phase);
    cluster.member(0).role = Known::Unknown("not running".to_owned());
    cluster.member(1).role = Known::Value(role_of_db_1);
    let run = |&state| UnfinishedRun {
        workload: workload.clone(),
        summary: String::new(),
        changes: Vec::new(),
        is_migration: false,
        members: vec!["db-0".into()],
        moves_primary: true,
        state,
    };
    cluster.snapshot.runs = Some(states.iter().map(run).collect());
    cluster
}

/// For each finding about the taint of a migration, whether it suggests to remove that.
fn removes_taint(states: &[RunState], role_of_db_1: Role) -> Vec<bool> {
    let mut cluster = without_db_0(states, role_of_db_1);
    let value = relocation_taint_value(&cluster.set().meta.namespace, "db");
    cluster.node(0).taints.push(Taint {
        key: format!("{RELOCATION_TAINT}one"),
        value,
        effect: "NoSchedule".to_owned(),
    });
    let of_nodes = cluster
        .findings(Code::RunLeftover)
        .into_iter()
        .filter(|one| matches!(one.subject, Subject::Node(_)));
    of_nodes
        .map(|one| {
            one.next
                .is_some_and(|command| command.to_string().starts_with("kubectl taint"))
        })
        .collect()
}

/// The first three words of each suggestion for the fenced db-0.
fn ways_back(state: RunState, role_of_db_1: Role) -> Vec<String> {
    let mut cluster = without_db_0(&[state], role_of_db_1);
    cluster
        .volume(0)
        .meta
        .labels
        .insert(FENCE_LABEL.to_owned(), "Delete".to_owned());
    cluster.volume(0).claim.as_mut().unwrap().uid = FENCED_UID.into();
    let finding = cluster.findings(Code::MemberFenced).remove(0);
    let commands = finding
        .next
        .iter()
        .chain(finding.options.iter().flat_map(|one| &one.command));
    commands
        .map(|command| {
            command
                .to_string()
                .split(' ')
                .take(3)
                .collect::<Vec<_>>()
                .join(" ")
        })
        .collect()
}

#[test]
fn a_fence_is_only_removed_if_no_other_member_was_promoted() {
    let abandoned = |needs_fence| RunState::Abandoned { needs_fence };
    assert_eq!(
        ways_back(abandoned(false), Role::Replica),
        ["kubectl patch pv"]
    );
    assert_eq!(
        ways_back(abandoned(true), Role::Replica),
        ["kubectl stateful promote"]
    );
    assert_eq!(
        ways_back(abandoned(false), Role::Primary),
        ["kubectl stateful promote", "kubectl stateful rebuild"]
    );
    assert_eq!(
        ways_back(RunState::NeedsResume, Role::Primary),
        ["kubectl stateful history"]
    );
}

#[test]
fn a_taint_is_only_removed_if_no_other_member_was_promoted() {
    assert_eq!(
        removes_taint(&[RunState::PrimaryEvicted], Role::Replica),
        [true]
    );
    assert_eq!(
        removes_taint(&[RunState::PrimaryEvicted], Role::Primary),
        [false]
    );
}

#[test]
fn an_older_abandoned_promotion_does_not_hide_an_evicted_primary() {
    let states = [
        RunState::Abandoned { needs_fence: false },
        RunState::PrimaryEvicted,
    ];
    assert_eq!(removes_taint(&states, Role::Primary), [false]);
}

#[test]
fn a_running_plan_explains_what_it_causes_and_nothing_else() {
    let causes = |cluster: &TestCluster| {
        let acute = cluster
            .report()
            .findings
            .into_iter()
            .filter(|one| one.is_cause() && one.severity != Severity::Note);
        acute.map(|one| one.subject.id()).collect::<Vec<_>>()
    };
    let mut running = without_db_0(&[RunState::Running], Role::Replica);
    assert_eq!(causes(&running), [""; 0]);
    let planned = running.finding(Code::NoPrimary);
    assert_eq!(
        (planned.caused_by[0].code, planned.next, planned.options),
        (Code::UnfinishedRun, None, vec![])
    );

    running.not_ready(2);
    assert_eq!(causes(&running), ["pod/db-2"]);
    assert_eq!(
        causes(&without_db_0(&[], Role::Replica)),
        ["statefulset/db"]
    );
}
