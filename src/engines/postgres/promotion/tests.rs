//! Recorded from PostgreSQL 17.11: db-0 the primary, db-1 and db-2 streaming from it through slots.

mod wal_readers;

use serde_json::{Value, json};

use super::METHODS;
use crate::engine_api::{
    FailedPrimary, FailoverDetails, MemberServer, PlanPromotion, ProbeAnswers, Promotion,
    PromotionRequest, SwitchoverDetails, SwitchoverPath,
};
use crate::engines::postgres::{ENGINE, server};
use crate::engines::tests::{pod, probe_stdout, recorded};
use crate::model::{
    Allow, ContainerSpec, Known, ObjectionKind, Pod, ProbeOutput, Rule, Verdict, Workload,
};
use crate::plan::{Check, Effect, EngineCheck, ObjectRef, Undo};

/// The state of the three servers, to be modified, and the output of `measure-data-loss.sh`.
struct Scene([Value; 3], Option<String>);

fn member_server(name: &str) -> MemberServer {
    MemberServer {
        pod: ObjectRef {
            name: name.to_owned(),
            uid: format!("uid-{name}").as_str().into(),
        },
        container: "postgres".into(),
        host: Some(format!("{name}.db.shop.svc")),
    }
}

const NAMES: [&str; 3] = ["db-0", "db-1", "db-2"];

impl Scene {
    fn new() -> Self {
        let state = NAMES.map(|name| {
            serde_json::from_str(&recorded(&format!("postgres/17/promote-{name}.json")))
                .expect("a recording")
        });
        Self(state, None)
    }

    /// Changes one field in the state of one server.
    fn with(mut self, server: usize, path: &str, value: Value) -> Self {
        *self.0[server].pointer_mut(path).expect("a field") = value;
        self
    }

    fn with_answers<T>(&self, f: impl FnOnce(&ProbeAnswers<'_>) -> T) -> T {
        let pods: Vec<Pod> = NAMES.map(pod).to_vec();
        let pods: Vec<&Pod> = pods.iter().collect();
        let mut outputs: Vec<ProbeOutput> = NAMES
            .iter()
            .zip(&self.0)
            .map(|(name, state)| probe_stdout(name, server::ID, &state.to_string()))
            .collect();
        outputs.extend(
            self.1
                .iter()
                .map(|loss_output| probe_stdout("db-0", "postgres-remains", loss_output)),
        );
        let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
        let topology = ENGINE.read(&Workload::default(), &pods, &outputs);
        f(&ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        })
    }

    fn promotion(&self, path: SwitchoverPath, image: &str) -> Promotion<SwitchoverDetails> {
        self.promotion_with_backoff(path, image, Known::Value(0))
    }

    fn promotion_with_backoff(
        &self,
        path: SwitchoverPath,
        image: &str,
        backoff: Known<u64>,
    ) -> Promotion<SwitchoverDetails> {
        self.promotion_by(
            METHODS.switchover,
            &member_server("db-0"),
            path,
            image,
            backoff,
            None,
        )
    }

    /// The failover to db-1 while db-0 does not respond; `remains` is the output of
    /// `measure-data-loss.sh`.
    fn failover(mut self, loss_output: &str, node_ready: bool) -> Promotion<FailoverDetails> {
        self.0[0] = Value::Null;
        self.1 = Some(loss_output.to_owned());
        let failed = FailedPrimary {
            pod: "db-0".into(),
            server: Some(member_server("db-0")),
            container: "postgres".into(),
            volumes: Vec::new(),
            node: Some("node-1".into()),
            node_ready,
            former_node: None,
        };
        self.promotion_by(
            METHODS.failover,
            &failed,
            SwitchoverPath::Auto,
            "postgres:17",
            Known::Value(0),
            None,
        )
    }

    fn promotion_by<Primary, Details>(
        &self,
        method: Option<PlanPromotion<Primary, Details>>,
        old_primary: &Primary,
        path: SwitchoverPath,
        image: &str,
        restart_backoff: Known<u64>,
        exchange: Option<MemberServer>,
    ) -> Promotion<Details> {
        let mut workload = Workload::default();
        workload.template.containers = vec![ContainerSpec {
            name: "postgres".into(),
            image: image.to_owned(),
            uses_image_entrypoint: true,
            ..ContainerSpec::default()
        }];
        let request = PromotionRequest {
            exchange,
            proxy: None,
            workload: &workload,
            candidate: member_server("db-1"),
            siblings: vec![member_server("db-2")],
            max_lag_bytes: 1 << 24,
            path,
            unreachable: Vec::new(),
            restart_is_safe: false,
            accepted_loss: None,
            restart_backoff,
            replace_pod: None,
        };
        self.with_answers(|answers| method.expect("a method")(answers, &request, old_primary))
    }

    fn objection_codes(&self) -> Vec<&'static str> {
        self.promotion(SwitchoverPath::Auto, "postgres:17")
            .objections
            .iter()
            .map(|objection| objection.rule.code())
            .collect()
    }

    fn judge(&self, code: &str, params: &[(&str, &str)]) -> Verdict {
        let check = EngineCheck::new(code, params, "");
        self.with_answers(|answers| ENGINE.judge(&check, answers))
    }
}

fn step_descriptions<Details>(promotion: &Promotion<Details>) -> Vec<String> {
    let Promotion {
        before,
        fence,
        promote,
        after,
        ..
    } = promotion;
    [before, fence, promote, after]
        .into_iter()
        .flatten()
        .map(|step| step.effect.to_string())
        .collect()
}

#[test]
fn the_fast_path_is_used_with_the_official_image() {
    let promotion = Scene::new().promotion(SwitchoverPath::Auto, "docker.io/library/postgres:17");
    assert_eq!(promotion.objections, []);
    assert_eq!(
        step_descriptions(&promotion),
        [
            "create replication slots db_0, db_2 on db-1",
            "configure db-0 to restart as a standby of db-1",
            "shut down PostgreSQL on db-0, and promote db-1 once it has all WAL",
            "make db-2 replicate from db-1",
            "wait for db-0 to restart as a standby of db-1",
            "remove the temporary read-only setting and slots db_1, db_2 from db-0",
        ]
    );
    assert!(
        promotion.fence.is_empty()
            && matches!(promotion.promote[0].undo, Undo::PointOfNoReturn { .. })
    );
    assert!(
        matches!(promotion.before[1].effect, Effect::Pipe { .. }),
        "conninfo is held in memory only"
    );
}

#[test]
fn with_other_images_the_old_primary_must_restart_as_a_standby_before_the_promotion() {
    for (path, image, fences) in [
        (SwitchoverPath::Auto, "example/database:17", 1),
        (SwitchoverPath::Safe, "postgres:17", 1),
        (SwitchoverPath::Fast, "example/database:17", 0),
    ] {
        let promotion = Scene::new().promotion(path, image);
        assert_eq!(promotion.fence.len(), fences, "{path:?} {image}");
    }
    let safe = Scene::new().promotion(SwitchoverPath::Safe, "postgres:17");
    let ensures: Vec<String> = safe.fence[0]
        .ensures
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(ensures, ["db-0 is a standby and db-1 has all of its WAL"]);
}

#[test]
fn a_delay_by_the_kubelets_back_off_is_shown_in_seconds() {
    let with_backoff =
        |path, seconds| Scene::new().promotion_with_backoff(path, "postgres:17", seconds);
    let safe = with_backoff(SwitchoverPath::Safe, Known::Value(40));
    assert!(
        safe.summary
            .clients
            .contains("writes pause until db-0 has restarted, about 42 s"),
        "{safe:?}"
    );
    let fast = with_backoff(SwitchoverPath::Auto, Known::Value(40));
    assert!(
        fast.summary.clients.contains("about half a second")
            && fast.interim_notes[0].contains("in about 40 s"),
        "{fast:?}"
    );
    let unknown = with_backoff(SwitchoverPath::Safe, Known::Unknown("no status".to_owned()));
    assert!(
        unknown.summary.clients.contains("2 s to 5 min: no status"),
        "{unknown:?}"
    );
    assert_eq!(
        with_backoff(SwitchoverPath::Auto, Known::Value(0)).interim_notes,
        [""; 0]
    );
}

#[test]
fn the_fast_path_and_the_exchange_have_no_upper_limit_of_the_version() {
    for (version, is_supported) in [("110022", false), ("130003", true), ("250000", true)] {
        let mut scene = Scene::new();
        for server in 0..3 {
            scene = scene.with(server, "/settings/server_version_num", json!(version));
        }

        let switchover = scene.promotion(SwitchoverPath::Fast, "postgres");
        let is_fast = switchover.objections.is_empty() && switchover.fence.is_empty();
        assert_eq!(is_fast, is_supported, "{version}");

        let exchange = scene.promotion_by(
            METHODS.exchange,
            &member_server("db-0"),
            SwitchoverPath::Auto,
            "postgres",
            Known::Value(0),
            Some(member_server("db-0")),
        );
        let is_refused = exchange
            .objections
            .iter()
            .any(|objection| objection.rule == Rule::Settings);
        assert_eq!(is_refused, !is_supported, "{version}");
    }
}

#[test]
fn candidates_that_are_unfit_as_primary_are_refused() {
    let cases = [
        ("replicating", 1, "/replay_paused", json!(true)),
        ("replicating", 1, "/replay_paused", json!(null)),
        (
            "replicating",
            1,
            "/settings/recovery_min_apply_delay",
            json!("60000"),
        ),
        ("replicating", 1, "/wal_receiver", json!(null)),
        ("clusters", 1, "/system_identifier", json!("1")),
        ("clusters", 1, "/system_identifier", json!(null)),
        ("history", 1, "/wal_receiver/received_tli", json!(99)),
        ("settings", 1, "/settings/max_connections", json!("50")),
        ("settings", 1, "/settings/max_connections", json!("150")),
        ("settings", 2, "/settings/max_worker_processes", json!("4")),
        (
            "settings",
            1,
            "/settings/default_transaction_read_only",
            json!("on"),
        ),
        ("settings", 1, "/settings/max_wal_senders", json!("1")),
        ("settings", 1, "/settings/max_replication_slots", json!("1")),
        ("subscribers", 0, "/slots/0/slot_type", json!("logical")),
        ("backup", 0, "/standbys/1/state", json!("backup")),
        (
            "settings",
            0,
            "/settings/server_version_num",
            json!("110009"),
        ),
    ];
    for (code, server, path, value) in cases {
        let refused = Scene::new()
            .with(server, path, value.clone())
            .objection_codes();
        assert!(
            refused.contains(&code),
            "{code} by {path} = {value}: {refused:?}"
        );
    }
}

#[test]
fn an_archiving_backlog_is_refused_unless_overridden() {
    let behind = Scene::new()
        .with(0, "/settings/archive_mode", json!("on"))
        .with(
            0,
            "/archiver/last_archived_wal",
            json!("000000010000000000000001"),
        )
        .with(0, "/wal_file", json!("000000010000000000000030"));
    let promotion = behind.promotion(SwitchoverPath::Auto, "postgres:17");
    assert_eq!(
        (
            promotion.before.len(),
            promotion.promote.len(),
            promotion.after.len()
        ),
        (2, 1, 5),
        "the steps are planned in any case"
    );
    let archive = promotion
        .objections
        .iter()
        .find(|objection| objection.rule == Rule::Archive)
        .expect("an objection");
    assert_eq!(
        (archive.reason.as_str(), archive.rule.allow()),
        (
            "46 WAL files are waiting to be archived on db-0",
            Some(Allow::Downtime)
        )
    );
}

#[test]
fn synchronous_standby_names_that_would_make_commits_hang_are_refused() {
    let rule =
        |rule: &str| Scene::new().with(0, "/settings/synchronous_standby_names", json!(rule));
    assert_eq!(
        rule("ANY 1 (\"db-1\", \"db-2\")").objection_codes(),
        [""; 0]
    );
    assert_eq!(rule("*").objection_codes(), [""; 0]);
    assert_eq!(
        rule("\"db-1\"").objection_codes(),
        [""; 0],
        "the old primary replaces the candidate"
    );
    assert_eq!(
        rule("2 (\"db-1\", elsewhere)").objection_codes(),
        ["minReplicas"]
    );
    let planned = rule("\"db-1\"").promotion(SwitchoverPath::Auto, "postgres:17");
    assert!(
        step_descriptions(&planned)
            .contains(&"set synchronous_standby_names = '\"db-0\"' on db-1".to_owned()),
        "{planned:?}"
    );
}

#[test]
fn a_switchover_is_refused_while_a_member_does_not_respond() {
    let mut scene = Scene::new();
    scene.0[2] = json!({});
    assert_eq!(scene.objection_codes(), ["unresponsive"]);
}

#[test]
fn the_old_primary_is_fenced_once_the_candidate_has_all_of_its_wal() {
    let params = [("pod", "db-0"), ("candidate", "db-1"), ("started", "1")];
    let stopping = Scene::new()
        .with(0, "/started", json!(1))
        .judge("restarted-as-standby", &params);
    assert_eq!(stopping, Verdict::not_yet("db-0 is stopping"));
    let writable = Scene::new().judge("restarted-as-standby", &params);
    assert!(writable.is(ObjectionKind::Permanent), "{writable:?}");
    let judge_restart = |end: &str, old: &str, new: &str| {
        Scene::new()
            .with(0, "/in_recovery", json!(true))
            .with(0, "/checkpoint/lsn", json!(end))
            .with(0, "/replay_lsn", json!(old))
            .with(1, "/receive_lsn", json!("0/0"))
            .with(1, "/replay_lsn", json!(new))
            .judge("restarted-as-standby", &params)
    };
    assert_eq!(
        judge_restart("0/4027C38", "0/4027CB0", "0/4027CB0"),
        Verdict::Passes
    );
    for (end, old, new) in [
        ("0/4027C38", "0/4027CB0", "0/4027C38"),
        ("0/4027C38", "0/4027CB0", "0/4027CA8"),
    ] {
        assert!(
            judge_restart(end, old, new).is(ObjectionKind::Transient),
            "{new} is not all of {old}"
        );
    }
}

#[test]
fn a_switchover_ends_with_one_primary_that_all_others_stream_from() {
    assert_eq!(
        Scene::new().judge("all-streaming", &[("pod", "db-0")]),
        Verdict::Passes
    );
    let two = Scene::new()
        .with(2, "/in_recovery", json!(false))
        .judge("all-streaming", &[("pod", "db-0")]);
    assert_eq!(
        two,
        Verdict::broken("db-2 accepts writes: there are two primaries")
    );
    let disconnected = Scene::new()
        .with(2, "/wal_receiver", json!(null))
        .judge("all-streaming", &[("pod", "db-0")]);
    assert!(
        disconnected.is(ObjectionKind::Transient),
        "{disconnected:?}"
    );
    assert!(matches!(
        Scene::new().judge("ready-to-stop", &[("pod", "db-0"), ("candidate", "db-1")]),
        Verdict::Passes
    ));
    let gone = Scene::new().with(0, "/in_recovery", json!(true));
    assert!(
        gone.judge("ready-to-stop", &[("pod", "db-0"), ("candidate", "db-1")])
            .is(ObjectionKind::Permanent)
    );
}

#[test]
fn the_last_step_names_its_slots_and_the_new_primary() {
    let promotion = Scene::new().promotion(SwitchoverPath::Auto, "postgres:17");
    let last = promotion.after.last().expect("a step");
    let ensures: Vec<String> = last.ensures.iter().map(Check::to_string).collect();
    assert_eq!(
        ensures,
        [
            "slots db_1, db_2 are dropped on db-0",
            "db-1 is the only primary and all other members stream from it"
        ]
    );
}

/// Standbys that lost their primary: no WAL receivers, and db-1 is ahead of db-2.
fn without_primary() -> Scene {
    Scene::new()
        .with(1, "/wal_receiver", json!(null))
        .with(2, "/wal_receiver", json!(null))
        .with(1, "/receive_lsn", json!("0/5000100"))
        .with(1, "/replay_lsn", json!("0/5000100"))
        .with(2, "/receive_lsn", json!("0/5000000"))
        .with(2, "/replay_lsn", json!("0/5000000"))
}

const LOSS_OUTPUT: &str = concat!(
    r#"{"from":"0/5000100","end":"0/5000238","commits":3,"#,
    r#""said":"invalid record length at 0/5000238"}"#
);

#[test]
fn the_data_loss_of_a_failover_is_shown_in_bytes_and_transactions() {
    let cases = [
        (
            LOSS_OUTPUT,
            Known::Value(312),
            Known::Value(3),
            "3 committed transactions (312B of WAL) that exist only on db-0",
        ),
        (
            concat!(
                r#"{"from":"0/5000100","end":"0/5000100","commits":0,"#,
                r#""said":"could not find a valid record after 0/5000100"}"#
            ),
            Known::Value(0),
            Known::Value(0),
            "without data loss: db-1 has all of its WAL",
        ),
    ];
    for (loss_output, bytes, transactions, expected) in cases {
        let promotion = without_primary().failover(loss_output, true);
        assert_eq!(promotion.objections, []);
        let loss = promotion.details.unreplicated.loss.expect("a failover");
        assert_eq!((loss.bytes, loss.transactions), (bytes, transactions));
        let data = promotion
            .summary
            .consequences(&crate::plan::Account::default(), &[], &[])
            .data;
        assert!(data.contains(expected), "{data}");
    }
    for loss_output in [
        "",
        "{",
        r#"{"from":"0/5000100","end":null,"commits":9,"said":"could not find file"}"#,
    ] {
        let promotion = without_primary().failover(loss_output, true);
        let loss = promotion.details.unreplicated.loss.expect("a failover");
        assert!(
            loss.bytes.value().is_none() && loss.transactions.value().is_none(),
            "{loss_output}: {loss:?}"
        );
        assert!(
            promotion.summary.data.contains("cannot be measured"),
            "{}",
            promotion.summary.data
        );
    }
}

#[test]
fn a_failover_needs_the_standby_with_the_most_wal_and_a_stopped_primary() {
    let codes = |scene: Scene, node_ready| -> Vec<_> {
        scene
            .failover(LOSS_OUTPUT, node_ready)
            .objections
            .iter()
            .map(|objection| objection.rule.code())
            .collect()
    };
    assert_eq!(
        codes(
            without_primary().with(2, "/replay_lsn", json!("0/5000108")),
            true
        ),
        ["lag"]
    );
    assert_eq!(
        codes(
            without_primary().with(2, "/recovery_timeline", json!(9)),
            true
        ),
        ["lag"]
    );
    assert_eq!(
        codes(
            without_primary().with(1, "/replay_paused", json!(true)),
            true
        ),
        ["replicating"]
    );
    assert_eq!(
        codes(
            without_primary().with(2, "/settings/max_connections", json!("50")),
            true
        ),
        ["settings"]
    );
    assert_eq!(
        codes(
            without_primary().with(2, "/system_identifier", json!("1")),
            true
        ),
        ["clusters"]
    );
    let receiving = || {
        let receiver = Scene::new().0[2]["wal_receiver"].clone();
        let timeline = receiver["received_tli"].clone();
        without_primary()
            .with(2, "/wal_receiver", receiver)
            .with(1, "/recovery_timeline", timeline)
    };
    assert_eq!(
        codes(receiving(), false),
        ["primaryResponds"],
        "a node that is down cannot confirm that it has stopped"
    );
    assert_eq!(codes(receiving(), true), ["primaryRunning"]);
    let can_override =
        |node_ready| receiving().failover("", node_ready).objections[0].can_be_overridden();
    assert!(
        can_override(true) && !can_override(false),
        "only a kubelet that runs can stop it"
    );
    assert_eq!(
        codes(
            without_primary().with(1, "/settings/server_version_num", json!("120022")),
            true
        ),
        ["settings"]
    );
}

#[test]
fn a_failover_waits_until_no_standby_streams_and_all_wal_is_replayed() {
    let params = [("pod", "db-1"), ("from", "db-0")];
    let gone = |mut scene: Scene| {
        scene.0[0] = Value::Null;
        scene.judge("ready-to-promote", &params)
    };
    assert_eq!(gone(without_primary()), Verdict::Passes);
    let receiver = Scene::new().0[2]["wal_receiver"].clone();
    assert!(
        gone(without_primary().with(2, "/wal_receiver", receiver)).is(ObjectionKind::Transient)
    );
    assert!(
        gone(without_primary().with(1, "/replay_lsn", json!("0/50000F8")))
            .is(ObjectionKind::Transient)
    );
    assert!(
        gone(without_primary().with(2, "/replay_lsn", json!("0/5000200")))
            .is(ObjectionKind::Permanent)
    );
    assert!(
        gone(without_primary().with(1, "/in_recovery", json!(false))).is(ObjectionKind::Permanent)
    );
}

#[test]
fn a_failover_clears_synchronous_standby_names_that_would_make_commits_hang() {
    let steps = |rule: &str| {
        let scene = without_primary().with(1, "/settings/synchronous_standby_names", json!(rule));
        let before = scene.failover(LOSS_OUTPUT, true).before;
        before.iter().any(|step| {
            step.effect
                .to_string()
                .starts_with("set synchronous_standby_names = ''")
        })
    };
    assert!(!steps("") && !steps("*") && !steps("ANY 1 (db_0, db_2)"));
    assert!(steps("db_0") && steps("2 (db_0, db_2)"));
}

#[test]
fn a_short_host_name_is_completed_unless_the_login_depends_on_it() {
    for (current, is_needed, planned) in [
        ("db-0.db", false, "db-1.db.shop.svc"),
        ("db-0.db.shop", false, "db-1.db.shop.svc"),
        ("db-0.db.shop.svc.corp", false, "db-1.db.shop.svc.corp"),
        ("db-0.db", true, "db-1.db"),
    ] {
        let mut scene = Scene::new().with(1, "/wal_receiver/sender_host", json!(current));
        scene.0[1]["wal_receiver"]["depends_on_host_name"] = json!(is_needed);
        let steps = format!("{:?}", scene.promotion(SwitchoverPath::Safe, "postgres:17"));
        assert!(steps.contains(&format!("[\"{planned}\", ")), "{steps}");
        assert_eq!(steps.contains("\"db-1.db\""), is_needed, "{steps}");
    }
}

#[test]
fn a_failover_repoints_a_standby_before_it_waits_for_its_replay() {
    let mut scene = without_primary();
    scene.0[2]["settings"]["max_standby_streaming_delay"] = json!("-1");
    let after = scene.failover(LOSS_OUTPUT, true).after;
    let [repoint, catch_up] = &after[..] else {
        panic!("{after:?}");
    };
    assert_eq!(repoint.effect.to_string(), "make db-2 replicate from db-1");
    assert_eq!(repoint.ensures, []);
    assert_eq!(catch_up.ensures, [super::streams_from("db-2", "db-1")]);
}
