//! The command that is suggested for a leftover never starts a second primary.

use super::build::TestCluster;
use crate::model::{
    Code, Known, RELOCATION_TAINT, Role, RunState, Subject, Taint, UnfinishedRun, fence_taint, relocation_taint_value,
};

/// The suggestions for a taint that keeps db-0 from starting, after an abandoned run.
fn suggestions(states: &[RunState], role_of_db_1: Role) -> Vec<Option<String>> {
    let mut cluster = TestCluster::healthy();
    let workload = cluster.set().meta.uid.clone();
    let (key, value) = if states.contains(&RunState::PrimaryEvicted) {
        (format!("{RELOCATION_TAINT}one"), relocation_taint_value(&cluster.set().meta.namespace, "db"))
    } else {
        (fence_taint(&cluster.set().meta.namespace, &"db-0".into()), "db-0".to_owned())
    };
    cluster.node(0).taints.push(Taint { key, value, effect: "NoSchedule".to_owned() });
    "Pending".clone_into(&mut cluster.pod(0).phase);
    cluster.member(0).role = Known::Unknown("not running".to_owned());
    cluster.member(1).role = Known::Value(role_of_db_1);
    let run = |&state| UnfinishedRun {
        workload: workload.clone(),
        summary: String::new(),
        changes: Vec::new(),
        is_migration: false,
        state,
    };
    cluster.snapshot.runs = Some(states.iter().map(run).collect());
    let of_nodes =
        cluster.findings(Code::RunLeftover).into_iter().filter(|one| matches!(one.subject, Subject::Node(_)));
    of_nodes.map(|one| one.next.and_then(|command| command.to_string().split(' ').nth(1).map(str::to_owned))).collect()
}

#[test]
fn a_taint_is_only_removed_if_no_other_member_was_promoted() {
    for (state, role, command) in [
        (RunState::Abandoned { needs_fence: false }, Role::Replica, Some("taint")),
        (RunState::Abandoned { needs_fence: true }, Role::Replica, Some("stateful")),
        (RunState::Abandoned { needs_fence: true }, Role::Primary, Some("stateful")),
        (RunState::PrimaryEvicted, Role::Replica, Some("taint")),
        (RunState::PrimaryEvicted, Role::Primary, None),
    ] {
        assert_eq!(suggestions(&[state], role), [command.map(str::to_owned)], "{state:?}");
    }
}

#[test]
fn the_taint_of_an_unfinished_run_is_no_leftover() {
    assert_eq!(suggestions(&[RunState::NeedsResume], Role::Primary), []);
}

#[test]
fn an_older_abandoned_promotion_does_not_hide_an_evicted_primary() {
    let states = [RunState::Abandoned { needs_fence: false }, RunState::PrimaryEvicted];
    assert_eq!(suggestions(&states, Role::Primary), [None]);
}
