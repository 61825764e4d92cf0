use super::super::tests::{BOTH, MARIA, MY, NAMES, answer, pods};
use super::super::{MYSQL, server};
use super::METHODS;
use crate::engine_api::{
    FailedPrimary, FailoverDetails, MemberServer, PlanPromotion, ProbeAnswers, Promotion,
    PromotionRequest, Redirect, RepairRequest, SwitchoverDetails, SwitchoverPath,
};
use crate::engines::tests::helper_task;
use crate::engines::tests::{allow_running, probe_stdout, recorded};
use crate::model::{
    Answer, Known, Objection, ObjectionKind, Pod, ProbeOutput, Rule, Verdict, Workload,
};
use crate::phrase::Text;
use crate::plan::{Check, Effect, EngineCheck, ObjectRef, Step, Undo};

fn member_server(name: &str) -> MemberServer {
    let pod = ObjectRef {
        name: name.to_owned(),
        uid: format!("uid-{name}").as_str().into(),
    };
    MemberServer {
        pod,
        container: "main".into(),
        host: Some(format!("{name}.db")),
    }
}

/// Returns the promotion of db-1, given these probe outputs.
fn promotion_of(outputs: &[ProbeOutput]) -> Promotion<SwitchoverDetails> {
    plan_promotion(outputs, METHODS.switchover, &member_server("db-0"))
}

fn plan_promotion<Primary, Details>(
    outputs: &[ProbeOutput],
    method: Option<PlanPromotion<Primary, Details>>,
    old_primary: &Primary,
) -> Promotion<Details> {
    promotion_with_siblings(&["db-2"], outputs, method, old_primary)
}

fn promotion_with_siblings<Primary, Details>(
    siblings: &[&str],
    outputs: &[ProbeOutput],
    method: Option<PlanPromotion<Primary, Details>>,
    old_primary: &Primary,
) -> Promotion<Details> {
    let pods = pods();
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let workload = Workload::default();
    let topology = MYSQL.read(&workload, &pods, &outputs);
    let request = PromotionRequest {
        exchange: None,
        proxy: None,
        workload: &workload,
        candidate: member_server("db-1"),
        siblings: siblings.iter().map(|name| member_server(name)).collect(),
        max_lag_bytes: 0,
        path: SwitchoverPath::Auto,
        unreachable: Vec::new(),
        restart_is_safe: false,
        accepted_loss: None,
        restart_backoff: Known::Value(0),
        replace_pod: None,
    };
    method.expect("a method")(
        &ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        },
        &request,
        old_primary,
    )
}

fn promotion(folder: &str, scene: &str) -> Promotion<SwitchoverDetails> {
    promotion_of(&NAMES.map(|name| answer(folder, scene, name)))
}

fn objections<Details>(promotion: &Promotion<Details>) -> Vec<(&'static str, &str)> {
    promotion
        .objections
        .iter()
        .map(|objection| (objection.rule.code(), objection.reason.as_str()))
        .collect()
}

#[test]
fn a_replica_is_promoted_after_the_old_primary_is_fenced_and_replicates_from_it() {
    let promotion = promotion(MY, "healthy");
    assert_eq!(objections(&promotion), []);
    let (fencing, promoting) = promotion.promote.split_at(3);
    let parts = [&promotion.before, fencing, promoting, &promotion.after];
    let descriptions = parts.map(|steps| {
        steps
            .iter()
            .map(|step| step.effect.to_string())
            .collect::<Vec<_>>()
    });
    assert_eq!(
        descriptions[0],
        ["check that db-0 can connect to db-1 as its replica"]
    );
    let fence = [
        "make db-0 read-only and disconnect its clients",
        "wait for db-1 to apply all transactions of db-0",
        "make db-0 replicate from db-1",
    ];
    assert_eq!(descriptions[1], fence);
    assert_eq!(
        (descriptions[2].clone(), descriptions[3].clone()),
        (
            vec!["promote db-1".to_owned()],
            vec![
                "disconnect the remaining clients of db-0".to_owned(),
                "make db-2 replicate from db-1".to_owned()
            ]
        )
    );
    assert!(matches!(promoting[0].undo, Undo::PointOfNoReturn { .. }));
    let required = promoting[0].requires.iter().map(ToString::to_string);
    assert_eq!(
        required.collect::<Vec<_>>(),
        [
            "db-0 is read-only for all users",
            "db-1 has all transactions of db-0",
            "db-0 is read-only",
            "db-0 replicates from db-1"
        ]
    );
    assert!(fencing.iter().all(|step| !step.undo.is_final()));
}

#[test]
fn mariadb_is_promoted_without_a_probe_once_its_old_primary_confirms_the_fence() {
    let promotion = promotion(MARIA, "healthy");
    assert_eq!(objections(&promotion), []);
    assert_eq!(promotion.details.redirect, Redirect::AfterPromotion);
    let steps = &promotion.promote;
    let descriptions: Vec<_> = steps.iter().map(|step| step.effect.to_string()).collect();
    assert_eq!(
        descriptions,
        [
            "make db-0 read-only, and wait for db-1 to apply all its transactions",
            "make db-0 replicate from db-1",
            "check that writes on db-0 have stopped, and that db-1 has them all",
            "promote db-1"
        ]
    );
    assert_eq!(
        steps[2].ensures[0].to_string(),
        "db-0 is read-only for all users"
    );
    assert_eq!(steps[3].requires, []);
}

#[test]
fn unfit_candidates_are_refused_with_the_reason() {
    let codes = |folder, scene| {
        objections(&promotion(folder, scene))
            .iter()
            .map(|(code, _)| *code)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        codes(MY, "stopped"),
        ["replicating"],
        "db-2 would miss transactions"
    );
    assert_eq!(codes(MY, "cut"), ["replicating"]);
    assert_eq!(codes(MY, "delayed"), [] as [&str; 0]);
    assert_eq!(
        codes(MY, "chained"),
        ["twoPrimaries", "replicating", "errant"]
    );
    for folder in BOTH {
        assert_eq!(
            codes(folder, "errant"),
            ["twoPrimaries", "errant"],
            "{folder}"
        );
    }
    let with = |name: &str, from: &str, to: &str| {
        let text = |pod: &str| recorded(&format!("mysql/9.7.4/healthy-{pod}.txt"));
        let changed = |pod: &str| {
            if pod == name {
                text(pod).replace(from, to)
            } else {
                text(pod)
            }
        };
        let promotion =
            promotion_of(&NAMES.map(|pod| probe_stdout(pod, server::ID, &changed(pod))));
        promotion
            .objections
            .iter()
            .map(|objection| objection.rule.code())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        with("db-0", "gtid_mode\tON", "gtid_mode\tOFF"),
        ["settings"]
    );
    assert_eq!(with("db-1", "log_bin\tON", "log_bin\tOFF"), ["settings"]);
    assert_eq!(
        with("db-0", "version\t9.7.4", "version\t9.6.0"),
        ["settings"]
    );
    assert_eq!(
        with(
            "db-1",
            "gtid_purged\t",
            "gtid_purged\tb5265278-e5b3-11f1-a2bf-689dd8656f00:1-3"
        ),
        ["incomplete"]
    );
    assert_eq!(
        with("db-1", "version\t9.7.4", "version\t8.0.22"),
        ["settings"]
    );
    assert_eq!(
        with(
            "db-0",
            "kubectl_stateful\nend",
            "kubectl_stateful\nbinlog\nFile\tBinlog_Do_DB\na\tshop\nkubectl_stateful\nend"
        ),
        ["filters"]
    );
    assert_eq!(with("db-2", "db-2", "db-2"), [] as [&str; 0]);
}

#[test]
fn group_replication_changes_its_primary_itself() {
    let group = promotion(MY, "group-healthy");
    assert_eq!(
        (objections(&group), group.fence.len(), group.promote.len()),
        (vec![], 0, 1)
    );
    assert_eq!(
        group.promote[0].effect.to_string(),
        "make db-1 the primary of the group"
    );
    let unresponsive =
        promotion_of(&[answer(MY, "healthy", "db-0"), answer(MY, "healthy", "db-1")]);
    assert_eq!(
        objections(&unresponsive),
        [("unresponsive", "db-2 does not respond: no result")]
    );
}

#[test]
fn semi_synchronous_replication_stays_enabled_and_has_enough_replicas() {
    let semi_sync_source = |name: &&str| {
        let text = recorded(&format!("mariadb/10.11.18/healthy-{name}.txt"));
        let word = if *name == "db-0" { "master" } else { "slave" };
        let off = format!("{word}_enabled\tOFF");
        let on = format!("{word}_enabled\tON");
        assert!(text.contains(&off), "{name}");
        probe_stdout(
            name,
            server::ID,
            &if *name == "db-1" {
                text
            } else {
                text.replace(&off, &on)
            },
        )
    };
    let semi_sync = promotion_of(&NAMES.iter().map(semi_sync_source).collect::<Vec<_>>());
    assert_eq!(objections(&semi_sync), []);
    let fence: Vec<String> = semi_sync
        .promote
        .iter()
        .map(|step| step.effect.to_string())
        .collect();
    let demote = "make db-0 replicate from db-1, with rpl_semi_sync_slave_enabled = ON and \
                  rpl_semi_sync_master_enabled = OFF";
    assert_eq!(
        fence[2..4],
        [
            "enable semi-synchronous replication on db-1, as on the old primary",
            demote
        ]
    );
    let ensured = |steps: &[Step], at: usize| {
        steps[at]
            .ensures
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        ensured(&semi_sync.promote, 3),
        [
            "db-0 replicates from db-1",
            "db-0 acknowledges received transactions"
        ]
    );
    assert_eq!(
        ensured(&semi_sync.after, 1)[2],
        "1 or more replicas acknowledge commits of db-1"
    );
    let reversal = |step: &Step| {
        let Undo::Reverse(reversal) = &step.undo else {
            panic!("{:?}", step.undo)
        };
        reversal.effect.to_string()
    };
    let undo_demote = "stop replication on db-0, with rpl_semi_sync_slave_enabled = OFF and \
                       rpl_semi_sync_master_enabled = ON";
    assert_eq!(
        [
            reversal(&semi_sync.promote[2]),
            reversal(&semi_sync.promote[3])
        ],
        ["disable semi-synchronous replication on db-1", undo_demote]
    );
    assert!(
        semi_sync.notes.iter().any(|note| note
            .without_flags()
            .contains("commits on db-1 wait for 1 of 2 replicas")),
        "{:?}",
        semi_sync.notes
    );

    let refused = |promotion: &Promotion<_>| {
        let objections = promotion
            .objections
            .iter()
            .filter(|objection| objection.rule == Rule::Settings);
        objections
            .map(|objection| objection.reason.clone())
            .collect::<Vec<_>>()
    };
    let without = ["db-1 has no rpl_semi_sync_source_enabled: the plugin is not installed"];
    assert_eq!(refused(&promotion(MY, "semisync")), without);
    let two = |name: &&str| {
        let text = recorded(&format!("mysql/9.7.4/semisync-{name}.txt"));
        let flags = "rpl_semi_sync_source_enabled\tON\n\
                     rpl_semi_sync_source_wait_for_replica_count\t2\n\
                     version\t";
        probe_stdout(
            name,
            server::ID,
            &if *name == "db-1" {
                text.replace("version\t", flags)
            } else {
                text
            },
        )
    };
    let few = promotion_of(&NAMES.iter().map(two).collect::<Vec<_>>());
    assert_eq!(
        refused(&few),
        ["1 of 2 required replicas would acknowledge commits of db-1"]
    );
}

#[test]
fn a_failover_notes_the_semi_synchronous_replication_of_the_new_primary() {
    let note = |replacement| {
        failover(without_primary(MARIA, "orphaned", replacement), None, true)
            .notes
            .iter()
            .map(Text::without_flags)
            .collect::<String>()
    };
    let semi_sync_source = (
        "db-1",
        "rpl_semi_sync_master_enabled\tOFF",
        "rpl_semi_sync_master_enabled\tON",
    );
    let expected = "(replicas required: 1, available: 0): commits block for the configured timeout";
    assert!(
        note(semi_sync_source).contains(expected),
        "{}",
        note(semi_sync_source)
    );
    let semi_sync_replica = (
        "db-1",
        "rpl_semi_sync_slave_enabled\tOFF",
        "rpl_semi_sync_slave_enabled\tON",
    );
    let expected = "commits on db-1 do not wait for replicas, even if they did on the old primary";
    assert!(
        note(semi_sync_replica).contains(expected),
        "{}",
        note(semi_sync_replica)
    );
    assert!(!note(UNCHANGED).contains("commits"), "{}", note(UNCHANGED));
}

#[test]
fn checks_of_a_switchover_are_judged_from_the_members_answers() {
    let judge = |code, pod, scene: &str| {
        judge_rejoin(
            code,
            pod,
            "db-0",
            &NAMES.map(|name| answer(MY, scene, name)),
        )
    };
    assert_eq!(judge("primary", "db-0", "healthy"), Verdict::Passes);
    assert!(judge("primary", "db-1", "healthy").is(ObjectionKind::Transient));
    assert_eq!(judge("fenced", "db-1", "healthy"), Verdict::Passes);
    assert!(judge("fenced", "db-0", "healthy").is(ObjectionKind::Permanent));
    assert_eq!(judge("replicates-from", "db-1", "healthy"), Verdict::Passes);
    assert!(judge("replicates-from", "db-1", "cut").is(ObjectionKind::Transient));
    assert!(judge("replicates-from", "db-2", "chained").is(ObjectionKind::Transient));
    assert!(judge("replicates-from", "db-2", "split").is(ObjectionKind::Permanent));
}

/// Executed and received GTIDs of the recorded members.
const ALL: &str = "1542aa7d-e5b4-11f1-a545-30ba163deffa:1-3";

/// Answers of the remaining members without db-0. In the answer of member `name`, `from` is
/// replaced with `to`.
fn without_primary(
    folder: &str,
    scene: &str,
    (name, from, to): (&str, &str, &str),
) -> Vec<ProbeOutput> {
    let output = |pod: &&str| {
        let text = recorded(&format!("{folder}/{scene}-{pod}.txt"));
        assert!(
            *pod != name || text.contains(from),
            "{pod} does not contain {from}"
        );
        probe_stdout(
            pod,
            server::ID,
            &if *pod == name {
                text.replace(from, to)
            } else {
                text
            },
        )
    };
    NAMES[1..].iter().map(output).collect()
}

/// The failover to db-1; `remains` is the answer about unreplicated transactions of db-0.
fn failover(
    mut outputs: Vec<ProbeOutput>,
    loss_output: Option<&str>,
    node_ready: bool,
) -> Promotion<FailoverDetails> {
    outputs
        .extend(loss_output.map(|loss_output| probe_stdout("db-0", "mysql-remains", loss_output)));
    allow_running(plan_promotion(
        &outputs,
        METHODS.failover,
        &failed_primary(loss_output.is_some(), node_ready),
    ))
}

fn failed_primary(runs: bool, node_ready: bool) -> FailedPrimary {
    FailedPrimary {
        pod: "db-0".into(),
        server: runs.then(|| member_server("db-0")),
        container: "main".into(),
        volumes: Vec::new(),
        node: Some("node-1".into()),
        node_ready,
        former_node: None,
    }
}

const UNCHANGED: (&str, &str, &str) = ("", "", "");

#[test]
fn a_failed_primary_is_configured_to_start_read_only() {
    let promotion = failover(without_primary(MY, "healthy", UNCHANGED), None, true);
    assert_eq!(objections(&promotion), []);
    assert!(
        promotion.before.is_empty() && promotion.fence.is_empty(),
        "the planner fences"
    );
    assert_eq!(promotion.promote[0].effect.to_string(), "promote db-1");
    let needs: Vec<String> = promotion.promote[0]
        .requires
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        needs,
        [
            "db-1 has applied all received transactions, no replica is ahead of it, and none is \
             connected to db-0"
        ]
    );
    assert!(matches!(
        promotion.promote[0].undo,
        Undo::PointOfNoReturn { .. }
    ));
    assert_eq!(
        promotion.after[1].effect.to_string(),
        "make db-2 replicate from db-1"
    );
    assert_eq!(
        promotion
            .details
            .unreplicated
            .loss
            .expect("a failover")
            .bytes,
        Known::unknown("no container is running in db-0")
    );
    let rejoin = helper_task(promotion.details.rejoin);
    assert_eq!(
        rejoin
            .rejoined_when
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        ["db-0 is read-only"]
    );
    let [step] = rejoin.after.as_slice() else {
        panic!("{:?}", rejoin.after)
    };
    assert_eq!(step.effect.to_string(), "make db-0 replicate from db-1");
    let needs: Vec<String> = step.requires.iter().map(ToString::to_string).collect();
    assert_eq!(
        needs,
        ["db-0 is read-only", "db-1 has all transactions of db-0"]
    );
}

#[test]
fn a_failed_primary_with_unreplicated_transactions_does_not_rejoin() {
    let source = ALL.split(':').next().expect("a source");
    let plan_rejoin = |loss_output: &str| {
        let promotion = failover(
            without_primary(MY, "healthy", UNCHANGED),
            Some(loss_output),
            true,
        );
        let rejoin = helper_task(promotion.details.rejoin);
        (
            Text::join(&promotion.notes, "").without_flags(),
            rejoin.after.len(),
        )
    };
    let (note, steps) = plan_rejoin(&format!("{source}:4 200\n{source}:5 300\nend\n"));
    assert_eq!(steps, 0);
    assert!(
        note.contains("2 committed transactions that db-1 does not have")
            && note.contains("rebuild db-0"),
        "{note}"
    );
    let (note, steps) = plan_rejoin("end\n");
    assert_eq!((steps, note.as_str()), (1, ""));
}

#[test]
fn the_only_replica_saves_the_replication_credentials_for_the_failed_primary() {
    let descriptions = |steps: &[Step]| {
        steps
            .iter()
            .map(|step| step.effect.to_string())
            .collect::<Vec<_>>()
    };
    let alone = allow_running(promotion_with_siblings(
        &[],
        &[answer(MY, "healthy", "db-1")],
        METHODS.failover,
        &failed_primary(false, true),
    ));
    assert_eq!(objections(&alone), []);
    assert_eq!(
        descriptions(&alone.before),
        ["save the replication credentials on db-1 for db-0"]
    );
    let Undo::Reverse(reversal) = &alone.before[0].undo else {
        panic!("{:?}", alone.before[0].undo)
    };
    assert_eq!(
        reversal.effect.to_string(),
        "delete the saved replication credentials on db-1"
    );
    assert!(
        alone.interim_notes[0].contains("are saved in its data directory until db-0 rejoins"),
        "{:?}",
        alone.interim_notes
    );
    let rejoin = helper_task(alone.details.rejoin);
    assert_eq!(
        descriptions(&rejoin.after),
        [
            "make db-0 replicate from db-1",
            "delete the saved replication credentials on db-1"
        ]
    );

    let source = ALL.split(':').next().expect("a source");
    let old_primary = probe_stdout("db-0", "mysql-remains", &format!("{source}:4 200\nend\n"));
    let left = promotion_with_siblings(
        &[],
        &[answer(MY, "healthy", "db-1"), old_primary],
        METHODS.failover,
        &failed_primary(true, true),
    );
    assert_eq!(
        descriptions(&left.before),
        descriptions(&alone.before),
        "its rebuild needs them"
    );
    assert!(helper_task(left.details.rejoin).after.is_empty());
}

/// Judges a check about `pod` replicating from `primary`.
fn judge_rejoin(code: &str, pod: &str, primary: &str, outputs: &[ProbeOutput]) -> Verdict {
    let pods = pods();
    let pods: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
    let check = EngineCheck::new(code, &[("pod", pod), ("primary", primary)], "");
    MYSQL.judge(
        &check,
        &ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        },
    )
}

#[test]
fn gtids_that_cannot_be_read_do_not_prove_that_the_old_primary_has_accepted_no_writes() {
    let with = |gtids: &str| {
        let old_primary = probe_stdout(
            "db-0",
            server::ID,
            &recorded("mysql/9.7.4/healthy-db-0.txt").replace(ALL, gtids),
        );
        judge_rejoin(
            "no-errant",
            "db-0",
            "db-1",
            &[old_primary, answer(MY, "healthy", "db-1")],
        )
    };
    assert_eq!(with(ALL), Verdict::Passes);
    assert!(with("garbled:x").is(ObjectionKind::Unknown));
}

#[test]
fn a_failed_primary_rejoins_only_without_unreplicated_transactions() {
    let with = |number: u32| {
        let text =
            recorded("mysql/9.7.4/healthy-db-0.txt").replace("read_only\tOFF", "read_only\tON");
        let old_primary = probe_stdout(
            "db-0",
            server::ID,
            &text.replace(ALL, &ALL.replace("1-3", &format!("1-{number}"))),
        );
        [
            old_primary,
            answer(MY, "healthy", "db-1"),
            answer(MY, "healthy", "db-2"),
        ]
    };
    let judge = |code, number| judge_rejoin(code, "db-0", "db-1", &with(number));
    assert_eq!(judge("fully-replicated", 3), Verdict::Passes);

    let rest = ALL.replace("1-3", "4-5");
    let why = format!(
        "db-0 has transactions that db-1 does not have, and stays read-only without a source: \
         {rest}"
    );
    assert_eq!(judge("fully-replicated", 5), Verdict::broken(why));
    let unresponsive = judge_rejoin("fully-replicated", "db-0", "db-1", &with(3)[..1]);
    assert_eq!(
        unresponsive,
        Verdict::unknown("db-1 does not respond (no result)")
    );
}

#[test]
fn transactions_of_a_failed_mariadb_primary_are_looked_up_in_the_new_primarys_binary_log() {
    let contained = |pod, primary, replacement| {
        judge_rejoin(
            "fully-replicated",
            pod,
            primary,
            &without_primary(MARIA, "orphaned", replacement),
        )
    };
    assert_eq!(contained("db-2", "db-1", UNCHANGED), Verdict::Passes);
    let why = "db-1 has transactions that db-2 does not have, and stays read-only without a \
               source: 0-100-8";
    assert_eq!(contained("db-1", "db-2", UNCHANGED), Verdict::broken(why));
    // A higher number of another server proves nothing.
    let diverged = (
        "db-1",
        "gtid_binlog_state\t0-100-8",
        "gtid_binlog_state\t0-100-2,0-101-9",
    );
    assert!(contained("db-2", "db-1", diverged).is(ObjectionKind::Permanent));
    let unknown = ("db-1", "gtid_binlog_state\t0-100-8", "other\t");
    let why = "it is unknown whether db-2 has transactions that db-1 does not have";
    assert_eq!(contained("db-2", "db-1", unknown), Verdict::unknown(why));
}

#[test]
fn unreplicated_transactions_are_counted_in_the_failed_primarys_binary_log() {
    let lost = |loss_output: &str| {
        let promotion = failover(
            without_primary(MY, "healthy", UNCHANGED),
            Some(loss_output),
            true,
        );
        let loss = promotion.details.unreplicated.loss.expect("a failover");
        (
            promotion.summary.data,
            loss.transactions.value().copied(),
            loss.bytes.value().copied(),
        )
    };
    let source = ALL.split(':').next().expect("a source");
    let (summary, transactions, bytes) = lost(&format!(
        "- 10\n{source}:3 100\n{source}:4 200\n{source}:5 300\nend\n"
    ));
    assert_eq!(
        (transactions, bytes),
        (Some(3), Some(510)),
        "the candidate received one of them meanwhile"
    );
    assert!(
        summary.ends_with("only on db-0: 3 committed transactions (510B of binary log)"),
        "{summary}"
    );
    let (_, transactions, bytes) = lost("end\n");
    assert_eq!((transactions, bytes), (Some(0), Some(0)));
    for incomplete in ["", &format!("{source}:4 200\n"), "- many\nend\n"] {
        assert_eq!(lost(incomplete).1, None, "{incomplete}");
    }
}

#[test]
fn unreplicated_transactions_of_mariadb_are_counted_one_by_one() {
    let lost = |loss_output: &str, replacement: (&str, &str, &str)| {
        let promotion = failover(
            without_primary(MARIA, "orphaned", replacement),
            Some(loss_output),
            true,
        );
        let loss = promotion.details.unreplicated.loss.expect("a failover");
        (
            promotion.summary.data,
            loss.transactions.value().copied(),
            loss.bytes.value().copied(),
        )
    };
    let recorded = recorded("mariadb/10.11.18/orphaned-remains.txt");
    let (summary, transactions, bytes) = lost(&recorded, UNCHANGED);
    assert_eq!((transactions, bytes), (Some(2), None));
    assert_eq!(
        summary,
        "failover discards data that exists only on db-0: 2 committed transactions"
    );
    let since = ("db-1", "Slave_Pos\t0-100-8", "Slave_Pos\t0-100-10");
    assert_eq!(
        (lost(&recorded, since).1, lost(&recorded, since).2),
        (Some(0), Some(0)),
        "the candidate received them meanwhile"
    );
    let (summary, transactions, _) = lost("before 0-100-9\nlost 0-100-10\n", UNCHANGED);
    assert_eq!(transactions, None);
    assert!(
        summary.contains("db-1 is more than two binary log files behind"),
        "{summary}"
    );
    assert_eq!(lost("before \nlost none\n", UNCHANGED).1, None);
}

#[test]
fn unfit_failover_candidates_are_refused_with_the_reason() {
    let codes = |outputs, ready| {
        failover(outputs, None, ready)
            .objections
            .into_iter()
            .map(|objection| objection.rule.code())
            .collect::<Vec<_>>()
    };
    let more = ALL.replace("1-3", "1-4");
    assert_eq!(
        codes(without_primary(MY, "healthy", ("db-2", ALL, &more)), true),
        ["lag"]
    );
    assert_eq!(
        codes(without_primary(MY, "healthy", ("db-1", ALL, &more)), true),
        [] as [&str; 0]
    );
    assert_eq!(
        codes(without_primary(MY, "healthy", UNCHANGED), false),
        ["primaryResponds", "primaryResponds"]
    );
    assert_eq!(
        codes(
            without_primary(MY, "healthy", ("db-1", "log_bin\tON", "log_bin\tOFF")),
            true
        ),
        ["settings"]
    );
    assert_eq!(
        codes(
            without_primary(MY, "healthy", ("db-2", "gtid_mode\tON", "gtid_mode\tOFF")),
            true
        )[0],
        "settings"
    );
    let chained = |source| without_primary(MY, "healthy", ("db-2", "db-0.db", source));
    assert_eq!(
        codes(chained("db-1.db"), true),
        [] as [&str; 0],
        "as after an interrupted switchover"
    );
    assert_eq!(codes(chained("other.example.com"), true), ["replicating"]);
    assert_eq!(
        codes(without_primary(MY, "delayed", UNCHANGED), true),
        [] as [&str; 0]
    );
    assert_eq!(
        codes(without_primary(MY, "group-healthy", UNCHANGED), true),
        ["unsupported"]
    );
    assert_eq!(
        codes(without_primary(MARIA, "healthy", UNCHANGED), true),
        ["roleKept"],
        "this recording has no home directory"
    );
    assert_eq!(
        codes(without_primary(MARIA, "orphaned", UNCHANGED), true),
        [] as [&str; 0]
    );
    let elsewhere = ("db-1", "home\t/var/lib/mysql", "home\t/home/mysql");
    assert_eq!(
        codes(without_primary(MARIA, "orphaned", elsewhere), true),
        ["roleKept"]
    );
    let further = ("db-2", "Slave_Pos\t0-100-3", "Slave_Pos\t0-100-9");
    assert_eq!(
        codes(without_primary(MARIA, "orphaned", further), true),
        ["lag"]
    );
    assert_eq!(
        codes(vec![answer(MY, "healthy", "db-1")], true),
        ["unresponsive"]
    );
}

#[test]
fn a_failover_candidate_must_have_executed_everything_it_received() {
    let judge = |outputs: &[ProbeOutput]| {
        let pods = pods();
        let pods: Vec<&Pod> = pods.iter().collect();
        let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
        let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
        let check = EngineCheck::new(
            "ready-to-promote",
            &[
                ("pod", "db-1"),
                ("from", "db-0"),
                (EngineCheck::MINIMUM, ""),
            ],
            "",
        );
        MYSQL.judge(
            &check,
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
        )
    };
    let receiving = without_primary(MY, "healthy", UNCHANGED);
    assert_eq!(
        judge(&receiving),
        Verdict::not_yet("db-1 is still connected to db-0")
    );
    let cut = |name: &str, from: &str, to: &str| {
        let mut outputs = receiving.clone();
        for output in &mut outputs {
            let Answer::Ended { stdout, .. } = &mut output.answer else {
                panic!("an answer")
            };
            *stdout = stdout.replace("\tYes\tYes\t", "\tConnecting\tYes\t");
            if output.pod.as_str() == name {
                assert!(stdout.contains(from), "{from}");
                *stdout = stdout.replace(from, to);
            }
        }
        outputs
    };
    assert_eq!(judge(&cut("", "", "")), Verdict::Passes);
    let source = ALL.split(':').next().expect("a source");
    let executed = |last| format!("gtid_executed\t{source}:1-{last}");
    let late = judge(&cut("db-1", &executed(3), &executed(2)));
    assert_eq!(
        late,
        Verdict::not_yet(format!("db-1 has not executed {source}:3 yet"))
    );
    let further = judge(&cut("db-2", &executed(3), &executed(4)));
    assert_eq!(
        further,
        Verdict::broken(format!(
            "db-2 has transactions that db-1 does not have: {source}:4"
        ))
    );
}

#[test]
fn a_repair_rejoins_a_fenced_primary_with_the_credentials_of_a_replica_or_the_saved_ones() {
    let fenced = FailedPrimary {
        pod: "db-2".into(),
        server: None,
        container: "main".into(),
        volumes: Vec::new(),
        node: Some("node-3".into()),
        node_ready: true,
        former_node: None,
    };
    let pods = pods();
    let outputs = ["db-0", "db-1"].map(|name| answer(MY, "healthy", name));
    let workload = Workload::default();
    let pods = pods.iter().collect::<Vec<_>>();
    let outputs = outputs.each_ref();
    let answers = ProbeAnswers {
        pods: &pods,
        outputs: &outputs,
        topology: &MYSQL.read(&workload, &pods, &outputs),
    };
    for (replicas, source, steps) in [
        (vec![member_server("db-1")], "db-1", 1),
        (Vec::new(), "db-0", 2),
    ] {
        let request = RepairRequest {
            workload: &workload,
            primary: member_server("db-0"),
            replicas,
            fenced: Some(&fenced),
            has_leftovers: false,
        };
        let repair = super::repair(&answers, &request).expect("a repair");
        assert_eq!(objections(&repair), []);
        let after = helper_task(repair.details.rejoin).after;
        let Effect::PipeToNewPod { from, member, .. } = &after[0].effect else {
            panic!("{after:?}")
        };
        assert_eq!(
            (from.pod.name.as_str(), member.as_str(), after.len()),
            (source, "db-2", steps)
        );
    }
}

#[test]
fn a_failover_stops_if_the_candidate_has_discarded_its_relay_log() {
    let state =
        recorded("mysql/9.7.4/healthy-db-1.txt").replace("\tYes\tYes\t", "\tConnecting\tYes\t");
    let applied = ALL.replace("1-3", "1-2");
    let lagging = state.replace(
        &format!("gtid_executed\t{ALL}"),
        &format!("gtid_executed\t{applied}"),
    );
    let planned = promotion_with_siblings(
        &[],
        &[probe_stdout("db-1", server::ID, &lagging)],
        METHODS.failover,
        &failed_primary(false, true),
    );
    let Check::Engine(check) = &planned.promote[0].requires[0] else {
        panic!("{:?}", planned.promote)
    };
    let judge = |state: &str| {
        let all = pods();
        let output = probe_stdout("db-1", server::ID, state);
        let pods = [&all[1]];
        let outputs = [&output];
        let topology = MYSQL.read(&Workload::default(), &pods, &outputs);
        MYSQL.judge(
            check,
            &ProbeAnswers {
                pods: &pods,
                outputs: &outputs,
                topology: &topology,
            },
        )
    };
    assert_eq!(judge(&state), Verdict::Passes);
    let restarted = judge(&state.replace(ALL, &applied));
    let Verdict::Fails(Objection { kind, reason, .. }) = &restarted else {
        panic!("{restarted:?}");
    };
    assert_eq!(*kind, ObjectionKind::Permanent);
    assert!(reason.contains("the data loss has grown"), "{reason}");
}

#[test]
fn an_exchange_does_not_rely_on_a_binary_log_with_another_name() {
    let exchange = |scene: &str, primary_log: &str| {
        let output = |pod: &str| {
            let text = recorded(&format!("mysql/9.7.4/{scene}-{pod}.txt"));
            let log = if pod == "db-0" {
                primary_log
            } else {
                "binlog."
            };
            probe_stdout(pod, server::ID, &text.replace("binlog.", log))
        };
        plan_promotion(&NAMES.map(output), METHODS.exchange, &member_server("db-0"))
    };
    let waits_for_sibling = |log| {
        let mut steps = exchange("healthy", log).fence.into_iter();
        steps.any(|step| step.effect.to_string().contains("wait for db-2"))
    };
    assert!(!waits_for_sibling("binlog.") && waits_for_sibling("mysql-bin."));

    let rule = |log| {
        let mut objections = exchange("errant", log).objections.into_iter();
        let errant = objections.find(|objection| objection.reason.contains("errant"));
        errant.unwrap().rule.code()
    };
    assert_eq!([rule("binlog."), rule("mysql-bin.")], ["errant", "history"]);
}

#[test]
fn a_failover_by_exchange_reads_the_name_of_the_primarys_log_from_the_channel() {
    let starts_new_log = |change| {
        let outputs = without_primary(MY, "healthy", change);
        let failed = failed_primary(false, true);
        plan_promotion(&outputs, METHODS.failover_by_exchange, &failed).starts_new_log
    };
    assert!(!starts_new_log(UNCHANGED));
    assert!(starts_new_log(("db-1", "\tbinlog.", "\tmysql-bin.")));
}
