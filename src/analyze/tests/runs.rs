//! The command that is suggested for a leftover never starts a second primary.

use super::build::TestCluster;
use crate::model::{
    Code, FENCE_LABEL, HOLD_FINALIZER, Known, Role, RunState, Severity, Subject, UnfinishedRun,
    WayOut, WritePause,
};

/// A cluster in which db-0 does not run, after runs that have ended in these states.
fn without_db_0(states: &[RunState], role_of_db_1: Role) -> TestCluster {
    let mut cluster = TestCluster::healthy();
    let workload = cluster.set().meta.uid.clone();
    "Pending".clone_into(&mut cluster.pod(0).phase);
    cluster.member(0).role = Known::Unknown("not running".to_owned());
    cluster.member(1).role = Known::Value(role_of_db_1);
    let run = |&state| UnfinishedRun {
        members: vec!["db-0".into()],
        moves_primary: true,
        ..UnfinishedRun::new(workload.clone(), String::new(), state)
    };
    cluster.snapshot.runs = Some(states.iter().map(run).collect());
    cluster
}

/// For each finding about the held db-0, whether it suggests to release that.
fn releases(states: &[RunState], role_of_db_1: Role) -> Vec<bool> {
    let mut cluster = without_db_0(states, role_of_db_1);
    cluster.pod(0).meta.deleting = Some(cluster.snapshot.taken_at);
    cluster
        .pod(0)
        .meta
        .finalizers
        .push(HOLD_FINALIZER.to_owned());
    let of_pods = cluster
        .findings(Code::RunLeftover)
        .into_iter()
        .filter(|finding| matches!(finding.subject, Subject::Pod(_)));
    of_pods
        .map(|finding| {
            finding
                .next
                .is_some_and(|command| command.to_string().starts_with("kubectl stateful cleanup"))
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
    cluster.volume(0).keeper = Some("keeper".into());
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
        ["kubectl stateful rebuild"; 2]
    );
    assert_eq!(
        ways_back(RunState::NeedsResume, Role::Primary),
        ["kubectl stateful history"]
    );
}

#[test]
fn a_hold_is_only_removed_if_no_other_member_was_promoted() {
    assert_eq!(releases(&[RunState::PrimaryEvicted], Role::Replica), [true]);
    assert_eq!(
        releases(&[RunState::PrimaryEvicted], Role::Primary),
        [false]
    );
}

#[test]
fn an_older_abandoned_promotion_does_not_hide_an_evicted_primary() {
    let states = [
        RunState::Abandoned { needs_fence: false },
        RunState::PrimaryEvicted,
    ];
    assert_eq!(releases(&states, Role::Primary), [false]);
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

#[test]
fn a_promoted_candidate_ends_the_pause_only_if_clients_follow_it() {
    let findings = |primary: Option<&str>| {
        let mut cluster = without_db_0(&[RunState::Running], Role::Primary);
        cluster.snapshot.runs.as_mut().unwrap()[0].write_pause = Some(WritePause {
            set: "db".into(),
            run: "one".to_owned(),
            is_local: false,
            primary: primary.map(Into::into),
            way_out: WayOut::Resume,
            lost_node: None,
        });
        cluster.report().findings
    };
    assert!(
        findings(None)
            .iter()
            .all(|finding| finding.code != Code::WritesDown)
    );

    let of_exchange = findings(Some("db-0"));
    assert_eq!(of_exchange[0].code, Code::WritesDown);
    assert_eq!(of_exchange[0].severity, Severity::Critical);
}
