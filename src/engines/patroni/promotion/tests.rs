//! Recorded from Patroni 4.1.5 on PostgreSQL 15.18: pg-0 is the leader, pg-1 and pg-2 stream from
//! it; in synchronous mode, commits wait for pg-2.

use super::super::ENGINE;
use super::METHODS;
use crate::engine_api::{
    FailedPrimary, FailoverDetails, MemberServer, PlanPromotion, ProbeAnswers, Promotion,
    PromotionRequest, Redirect, SwitchoverDetails, SwitchoverPath,
};
use crate::engines::tests::{pod, probe_stdout, recorded};
use crate::model::{Answer, Known, Pod, ProbeOutput, Verdict, Workload};
use crate::plan::{Check, Effect, EngineCheck, MemberIs, ObjectRef, Undo};

const NAMES: [&str; 3] = ["pg-0", "pg-1", "pg-2"];

/// The output of all members, with one text replaced in that of Patroni.
fn outputs(scene: &str, (from, to): (&str, &str)) -> Vec<ProbeOutput> {
    let mut found = false;
    let both = |name: &&str| {
        let api_output = recorded(&format!("patroni/4/{scene}-{name}.rest.txt"));
        found |= api_output.contains(from);
        let server = recorded(&format!("patroni/4/{scene}-{name}.sql.json"));
        [
            probe_stdout(name, "patroni", &api_output.replace(from, to)),
            probe_stdout(name, "postgres", &server),
        ]
    };
    let outputs = NAMES.iter().flat_map(both).collect();
    assert!(found, "no output contains {from}");
    outputs
}

fn with_answers<T>(outputs: &[ProbeOutput], f: impl FnOnce(&ProbeAnswers<'_>) -> T) -> T {
    let pods = NAMES.map(pod);
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = ENGINE.read(&Workload::default(), &pods, &outputs);
    f(&ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &topology,
    })
}

fn member_server(name: &str) -> MemberServer {
    MemberServer {
        pod: ObjectRef {
            name: name.to_owned(),
            uid: format!("uid-{name}").as_str().into(),
        },
        container: "patroni".into(),
        host: None,
    }
}

fn promotion_for_workload(
    workload: &Workload,
    outputs: &[ProbeOutput],
    to: &str,
) -> Promotion<SwitchoverDetails> {
    plan_promotion(
        workload,
        outputs,
        to,
        METHODS.switchover,
        &member_server("pg-0"),
    )
}

fn plan_promotion<Primary, Details>(
    workload: &Workload,
    outputs: &[ProbeOutput],
    to: &str,
    method: Option<PlanPromotion<Primary, Details>>,
    old_primary: &Primary,
) -> Promotion<Details> {
    let request = PromotionRequest {
        exchange: None,
        proxy: None,
        workload,
        candidate: member_server(to),
        siblings: NAMES
            .iter()
            .filter(|name| **name != "pg-0" && **name != to)
            .map(|name| member_server(name))
            .collect(),
        max_lag_bytes: 0,
        path: SwitchoverPath::Auto,
        unreachable: Vec::new(),
        restart_is_safe: false,
        accepted_loss: None,
        restart_backoff: Known::Value(0),
        replace_pod: None,
    };
    with_answers(outputs, |answers| {
        method.expect("a method")(answers, &request, old_primary)
    })
}

fn promotion(scene: &str, change: (&str, &str), to: &str) -> Promotion<SwitchoverDetails> {
    promotion_for_workload(&Workload::default(), &outputs(scene, change), to)
}

const UNCHANGED: (&str, &str) = ("pg-0", "pg-0");

fn objections<Details>(promotion: &Promotion<Details>) -> Vec<(&str, &str)> {
    promotion
        .objections
        .iter()
        .map(|one| (one.rule.code(), one.reason.as_str()))
        .collect()
}

#[test]
fn a_switchover_is_tested_and_requested_once_and_patroni_redirects_clients() {
    let promotion = promotion("quorum", UNCHANGED, "pg-1");
    assert_eq!(objections(&promotion), []);
    let descriptions = |steps: &[crate::plan::Step]| {
        steps
            .iter()
            .map(|step| step.effect.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        descriptions(&promotion.before),
        ["check that Patroni on pg-0 accepts API requests from its own container"]
    );
    assert_eq!(
        descriptions(&promotion.promote),
        ["run a Patroni switchover from pg-0 to pg-1"]
    );
    assert_eq!(
        descriptions(&promotion.after),
        [
            "wait until pg-1 can commit",
            "wait for all other members to stream from pg-1"
        ]
    );
    assert!(
        promotion.fence.is_empty() && promotion.details.redirect == Redirect::ByFailoverManager
    );
    let Effect::Command { operation, .. } = &promotion.promote[0].effect else {
        panic!("no command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(
        argv[4..],
        ["pg-0", "pg-1", r#"{"candidate":"pg-1","leader":"pg-0"}"#]
    );
    let Undo::PointOfNoReturn { by, why } = &promotion.promote[0].undo else {
        panic!("expected a point of no return")
    };
    assert!(why.contains("promote pg-0 to switch back"), "{why:?}");
    assert_eq!(
        by.effect.to_string(),
        "check that pg-0 remains the leader and no switchover is pending"
    );
}

#[test]
fn in_synchronous_mode_the_pause_lasts_until_the_new_leader_can_commit() {
    let planned = promotion("sync", UNCHANGED, "pg-2");
    assert_eq!(planned.details.steps_until_commits, 1);
    assert_eq!(
        planned.after[0].ensures,
        [Check::Member("pg-2".into(), MemberIs::Committing)]
    );

    with_answers(&outputs("sync", UNCHANGED), |answers| {
        assert_eq!(super::required_replicas(answers, &"pg-2".into()), Some(1));
        assert_eq!(super::required_replicas(answers, &"pg-1".into()), None);
    });
}

#[test]
fn an_asynchronous_standby_is_refused_in_synchronous_mode() {
    assert_eq!(objections(&promotion("sync", UNCHANGED, "pg-2")), []);
    let refused = promotion("sync", UNCHANGED, "pg-1");
    assert_eq!(
        objections(&refused),
        [("manager", "commits wait for pg-2, not for pg-1")]
    );
    assert_eq!(refused.promote.len(), 0);
}

#[test]
fn a_switchover_is_refused_for_reasons_that_patroni_checks_late_or_not_at_all() {
    fn codes(change: (&str, &str)) -> Vec<(&'static str, String)> {
        let promotion = promotion("quorum", change, "pg-1");
        promotion
            .objections
            .into_iter()
            .map(|one| (one.rule.code(), one.reason))
            .collect()
    }
    let one = |code, reason: &str| vec![(code, reason.to_owned())];
    let plan = concat!(
        r#""scope": "demo", "scheduled_switchover": {"at": "2030-01-01T00:00:00+00:00", "#,
        r#""from": "pg-0", "to": "pg-2"}}"#
    );
    let expected = "a Patroni switchover to pg-2 is scheduled for 2030-01-01T00:00:00+00:00";
    let pause = r#""scope": "demo", "pause": true}"#;
    assert_eq!(
        codes((r#""scope": "demo"}"#, pause)),
        one("manager", "Patroni is paused")
    );
    assert_eq!(
        codes((r#""scope": "demo"}"#, plan)),
        one("manager", expected)
    );
    let barred = "pg-1 has the tag nofailover, or failover_priority 0";
    let tagged = |tag: &str| {
        codes((
            r#""name": "pg-1", "role""#,
            &format!(r#""name": "pg-1", "tags": {tag}, "role""#),
        ))
    };
    for tag in [r#"{"nofailover": true}"#, r#"{"failover_priority": 0}"#] {
        assert_eq!(tagged(tag), one("manager", barred), "{tag}");
    }
    assert_eq!(
        tagged(r#"{"nofailover": false, "failover_priority": 0}"#),
        []
    );
    let stopped = (
        r#""name": "pg-2", "role": "quorum_standby", "state": "streaming""#,
        r#""name": "pg-2", "state": "stopped""#,
    );
    assert_eq!(codes(stopped), one("notReady", "pg-2 is stopped"));
    let archive = (
        r#""role": "quorum_standby", "state": "streaming""#,
        r#""state": "in archive recovery""#,
    );
    assert_eq!(codes(archive).len(), 2);
    let no_leader = (r#""role": "leader""#, r#""role": "replica""#);
    assert_eq!(
        codes(no_leader),
        one("primaryKept", "Patroni has no leader")
    );
}

#[test]
fn a_switchover_is_refused_without_a_response() {
    let mut unresponsive = outputs("quorum", UNCHANGED);
    unresponsive.retain(|output| !(output.pod.as_str() == "pg-2" && output.id == "patroni"));
    let refused = promotion_for_workload(&Workload::default(), &unresponsive, "pg-1");
    assert_eq!(
        objections(&refused),
        [(
            "unresponsive",
            "Patroni on pg-2 does not respond: no result"
        )]
    );
}

#[test]
fn checks_are_judged_by_the_state_of_the_servers() {
    let judge = |scene, code, pod| {
        let check = EngineCheck::new(code, &[("pod", pod), ("leader", "pg-0")], "");
        with_answers(&outputs(scene, UNCHANGED), |answers| {
            ENGINE.judge(&check, answers)
        })
    };
    assert_eq!(judge("sync", "is-leader", "pg-0"), Verdict::Passes);
    assert_eq!(
        judge("sync", "is-leader", "pg-1"),
        Verdict::not_yet("pg-0 is the leader, not pg-1")
    );
    assert_eq!(judge("sync", "streams-from", "pg-1"), Verdict::Passes);
    assert_eq!(
        judge("sync", "streams-from", "pg-0"),
        Verdict::broken("pg-0 and pg-0 both accept writes")
    );
    assert_eq!(
        judge("sync", "streams-from", "pg-9"),
        Verdict::unknown("pod pg-9 not found")
    );
}

/// The output of pg-1 and pg-2 while pg-0 does not respond; the DCS has no leader unless a change
/// adds one.
fn without_primary(changes: &[(&str, &str)]) -> Vec<ProbeOutput> {
    let mut outputs = outputs("quorum", (r#""role": "leader""#, r#""role": "replica""#));
    outputs.retain(|output| output.pod.as_str() != "pg-0");
    for (from, to) in changes {
        let mut found = false;
        for output in &mut outputs {
            let Answer::Ended { stdout: text, .. } = &mut output.answer else {
                panic!("an answer")
            };
            found |= text.contains(from);
            *text = text.replace(from, to);
        }
        assert!(found, "no output contains {from}");
    }
    outputs
}

fn failover(
    changes: &[(&str, &str)],
    loss_output: Option<&str>,
    node_ready: bool,
) -> Promotion<FailoverDetails> {
    failover_by(without_primary(changes), loss_output, node_ready)
}

fn failover_by(
    mut outputs: Vec<ProbeOutput>,
    loss_output: Option<&str>,
    node_ready: bool,
) -> Promotion<FailoverDetails> {
    outputs.extend(
        loss_output.map(|loss_output| probe_stdout("pg-0", "postgres-remains", loss_output)),
    );
    let failed = FailedPrimary {
        pod: "pg-0".into(),
        server: loss_output.map(|_| member_server("pg-0")),
        container: "patroni".into(),
        volumes: Vec::new(),
        node: Some("node-1".into()),
        node_ready,
        former_node: None,
    };
    crate::engines::tests::allow_running(plan_promotion(
        &Workload::default(),
        &outputs,
        "pg-1",
        METHODS.failover,
        &failed,
    ))
}

const PAUSED: (&str, &str) = (r#""scope": "demo"}"#, r#""scope": "demo", "pause": true}"#);

#[test]
fn a_failover_is_refused_while_a_member_holds_the_leader_lock() {
    let locked = (
        r#""name": "pg-0", "role": "replica""#,
        r#""name": "pg-0", "role": "leader""#,
    );
    let refused = failover(&[locked], None, true);
    assert_eq!(
        objections(&refused),
        [("primaryKept", "Patroni still has pg-0 as the leader")]
    );
    let hint = |refused: &Promotion<_>| {
        refused.objections[0]
            .fix
            .clone()
            .unwrap_or_default()
            .without_flags()
    };
    assert!(
        hint(&refused).contains("promotes another member itself"),
        "{}",
        hint(&refused)
    );
    assert_eq!(
        hint(&failover(&[locked, PAUSED], None, true)),
        "wait until it has expired"
    );
    let mut without_dcs = without_primary(&[]);
    for output in without_dcs
        .iter_mut()
        .filter(|output| output.id == "patroni")
    {
        let Answer::Ended { stdout, .. } = &mut output.answer else {
            panic!("an answer")
        };
        *stdout = stdout.lines().next().map_or_default(str::to_owned);
    }
    assert_eq!(
        objections(&failover_by(without_dcs, None, true)),
        [("notRead", "Patroni on pg-1 cannot reach its DCS")]
    );
    let tagged = failover(
        &[(
            r#""name": "pg-1", "role""#,
            r#""name": "pg-1", "tags": {"nofailover": true}, "role""#,
        )],
        None,
        true,
    );
    assert_eq!(
        objections(&tagged),
        [(
            "manager",
            "pg-1 has the tag nofailover, or failover_priority 0"
        )]
    );
}

#[test]
fn a_failover_is_requested_once_and_the_plan_mentions_a_pause() {
    let promotion = failover(&[PAUSED], None, true);
    assert_eq!(objections(&promotion), []);
    assert!(
        promotion.details.redirect == Redirect::ByFailoverManager
            && promotion
                .notes
                .iter()
                .any(|note| note.contains("patronictl resume"))
    );
    let Effect::Command { operation, pod, .. } = &promotion.promote[0].effect else {
        panic!("no command")
    };
    let argv = crate::engines::argv(operation).unwrap();
    assert_eq!(
        (pod.name.as_str(), &argv[4..]),
        (
            "pg-1",
            &["pg-1", r#"{"candidate":"pg-1"}"#].map(str::to_owned)[..]
        )
    );
    assert!(matches!(
        promotion.promote[0].undo,
        Undo::PointOfNoReturn { .. }
    ));
    assert_eq!(
        promotion.after[0].effect.to_string(),
        "wait for pg-2 to stream from pg-1"
    );
    assert!(promotion.details.rejoin.is_none());

    // The plan waits for the old leader only if Patroni can restart it.
    let check_count = |paused: &[_], ready| failover(paused, None, ready).after[0].ensures.len();
    assert_eq!(
        (check_count(&[PAUSED], true), check_count(&[], true)),
        (1, 2)
    );
}

#[test]
fn the_data_loss_is_measured_on_the_old_leader_or_estimated_by_patronis_lag() {
    let unknown = failover(&[PAUSED, (r#""lag": 0"#, r#""lag": 32768"#)], None, true);
    assert!(
        unknown
            .summary
            .data
            .contains("cannot be measured (no container is running in pg-0)"),
        "{}",
        unknown.summary.data
    );
    assert!(
        unknown
            .summary
            .data
            .contains("pg-1 lacks at least 32Ki of the WAL that Patroni last recorded"),
        "{}",
        unknown.summary.data
    );
    let loss = unknown.details.unreplicated.loss.expect("a failover");
    assert_eq!(
        loss.bytes,
        Known::unknown("no container is running in pg-0")
    );
    let measured = r#"{"from":"0/4000000","end":"0/4000900","commits":3,"said":""}"#;
    let summary = failover(&[PAUSED], Some(measured), true).summary.data;
    assert!(
        summary.contains("3 committed transactions") && summary.contains("last recorded"),
        "{summary}"
    );
}
