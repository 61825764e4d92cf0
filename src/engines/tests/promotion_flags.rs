//! Every flag of `promote` against every method: it has its effect, or it is refused.

use serde_json::{Value, json};
use strum::VariantNames;

use super::hostile::build_snapshot;
use super::scenes::{Scene, scenes};
use super::{pod, probe_stdout, recorded, recorded_outputs};
use crate::analyze::tests::build::{mk_service, now};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, POD_NAME_LABEL};
use crate::engine_api::{AcceptedLoss, SwitchoverPath};
use crate::model::{Answer, ContainerSpec, PodName, Rule, Snapshot};
use crate::phrase::Flags;
use crate::plan::{Goal, Plan, RunId, Timeout};
use crate::planner::{Choice, Method, Promote, Refusal, Situation, choose_method, promote};

#[test]
fn every_flag_is_honoured_or_refused_by_every_method() {
    let mut table = vec![row("", FLAGS.map(|(name, _)| name))];
    let mut methods = Vec::new();
    for case in cases() {
        let (method, _) = case.plan().expect("a plan without flags");
        table.push(row(method, FLAGS.map(|(_, effect)| effect(case.clone()))));
        methods.push(method);
    }

    assert_eq!(methods, Method::VARIANTS);
    insta::assert_snapshot!(table.join("\n"), @r"
    |                    | to      | expect  | fail    | loss    | always  | never   | verify  | lag     | timeout |
    | Switchover         | yes     | yes     | refused | refused | yes     | yes     | yes     | yes     | yes     |
    | Exchange           | yes     | yes     | refused | refused | refused | refused | yes     | yes     | yes     |
    | Election           | yes     | yes     | refused | refused | refused | refused | yes     | yes     | yes     |
    | Failover           | yes     | yes     | yes     | yes     | refused | refused | yes     | refused | yes     |
    | FailoverByExchange | yes     | yes     | yes     | yes     | refused | refused | yes     | refused | yes     |
    | Transfer           | yes     | yes     | refused | refused | refused | refused | refused | refused | yes     |
    | StepDown           | refused | yes     | refused | refused | refused | refused | refused | refused | yes     |
    | LeadShards         | yes     | refused | peers   | peers   | refused | refused | refused | refused | yes     |
    | Repair             | yes     | yes     | refused | refused | refused | refused | yes     | refused | yes     |
    | KeepPrimary        | yes     | yes     | refused | refused | refused | refused | yes     | refused | yes     |
    | Recovery           | yes     | refused | yes     | yes     | refused | refused | refused | refused | yes     |
    ");
}

#[test]
fn an_order_that_the_engine_cannot_take_is_refused() {
    for (engine, to, effect) in [("mariadb", "db-1", "yes"), ("patroni", "pg-2", "refused")] {
        let mut case = Case::new(&healthy(engine), Some(to)).with_write_service();
        case.plan().expect("a plan without flags");
        for (path, pause) in [
            (SwitchoverPath::Safe, "a few seconds"),
            (SwitchoverPath::Fast, "about a second"),
        ] {
            case.request.path = path;
            let has_pause = |plan: &Plan| plan.summary.clients.contains(pause);
            let found = case.changes_plan("--wait-for-restart", has_pause);
            assert_eq!(found, effect, "{engine}");
        }
    }
}

#[test]
fn with_nothing_to_do_limits_are_honoured_and_a_test_of_a_write_is_refused() {
    let mut case = cases().remove(0).with_failover();
    case.to = Some("db-0".into());
    case.request.path = SwitchoverPath::Safe;
    case.request.step_timeout = Some(Timeout::seconds(7));
    case.request.has_max_lag = true;
    case.criteria.max_lag_bytes = 0;
    assert!(case.has_nothing_to_do());

    case.request.verify_write = true;
    let refusal = case.plan().expect_err("no write is tested");
    assert!(advises_to_omit(&refusal, "--verify-write"), "{refusal:?}");
    assert!(case.without("--verify-write").has_nothing_to_do());
}

#[test]
fn a_transfer_refuses_a_candidate_that_would_only_be_ready_as_the_leader() {
    let mut case = Case::new(&healthy("etcd"), Some("etcd-1"));
    let candidate = &mut case.snapshot.pods[1];
    candidate.containers.push(ContainerSpec {
        name: candidate.container_states[0].name.clone(),
        is_ready_only_as_primary: true,
        ..ContainerSpec::default()
    });
    candidate.container_states[0].ready = false;
    candidate
        .conditions
        .retain(|condition| condition.kind != "Ready");
    assert!(candidate.awaits_promotion());

    let refusal = case.plan().expect_err("an unready candidate");
    assert!(
        refusal.objections[0]
            .reason
            .starts_with("etcd-1 is not ready"),
        "{refusal:?}"
    );
}

fn row(name: &str, cells: [&str; 9]) -> String {
    format!(
        "| {name:18} | {} |",
        cells.map(|cell| format!("{cell:7}")).join(" | ")
    )
}

/// Adds a flag to a request that has a plan without it, and names the effect.
type Flag = fn(Case) -> &'static str;

/// `--allow` is not among them: it applies to the objections of all methods alike.
const FLAGS: [(&str, Flag); 9] = [
    ("to", |mut case| {
        let to = case
            .to
            .get_or_insert(case.snapshot.workloads[0].pod_name(1))
            .clone();
        case.changes_plan("--to", |plan| plan.goal.to_string().contains(to.as_str()))
    }),
    ("expect", |mut case| {
        case.request.expected = Some(case.snapshot.workloads[0].pod_name(9));
        case.enforces("--expected-primary", Rule::ExpectedPrimary)
    }),
    ("fail", |mut case| {
        case.request.failover = Some(AcceptedLoss::Confirm);
        case.changes_plan("--failover", |plan| {
            matches!(
                plan.goal,
                Goal::Promote { failover: true, .. }
                    | Goal::Exchange { failover: true, .. }
                    | Goal::Recover { .. }
            )
        })
    }),
    ("loss", |mut case| {
        case.request.failover = Some(AcceptedLoss::Bytes(0));
        case.enforces("--failover", Rule::Loss)
    }),
    ("always", |case| {
        wait_for_restart(case, SwitchoverPath::Safe, "always")
    }),
    ("never", |case| {
        wait_for_restart(case, SwitchoverPath::Fast, "never")
    }),
    ("verify", |mut case| {
        case.request.verify_write = true;
        case.changes_plan("--verify-write", |plan| {
            plan.steps()
                .any(|step| step.effect.to_string().starts_with("test a write"))
        })
    }),
    ("lag", |mut case| {
        case.request.has_max_lag = true;
        case.criteria.max_lag_bytes = 0;
        case.enforces("--max-lag", Rule::Lag)
    }),
    ("timeout", |mut case| {
        let timeout = Timeout::seconds(7);
        case.request.step_timeout = Some(timeout);
        case.changes_plan("--step-timeout", |plan| {
            plan.step_count() > 0 && plan.steps().all(|step| step.timeout == timeout)
        })
    }),
];

fn wait_for_restart(mut case: Case, path: SwitchoverPath, word: &str) -> &'static str {
    case.request.path = path;
    case.changes_plan("--wait-for-restart", |plan| {
        plan.summary
            .clients
            .contains(&format!("--wait-for-restart {word}"))
    })
}

/// A database, and a request that leads to one method.
#[derive(Clone)]
struct Case {
    snapshot: Snapshot,
    criteria: Criteria,
    to: Option<PodName>,
    request: Promote,
}

impl Case {
    fn new(scene: &Scene, to: Option<&str>) -> Self {
        Self {
            snapshot: build_snapshot(scene, &scene.outputs),
            criteria: Criteria {
                max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
                engine: Some(scene.engine.name.to_owned()),
            },
            to: to.map(PodName::from),
            request: Promote {
                may_exchange: true,
                ..Promote::default()
            },
        }
    }

    fn with_write_service(mut self) -> Self {
        let first = &self.snapshot.pods[0].meta.name;
        self.snapshot
            .services
            .push(mk_service("db-rw", &[(POD_NAME_LABEL, first)]));
        self
    }

    fn with_failover(mut self) -> Self {
        self.request.failover = Some(AcceptedLoss::Confirm);
        self
    }

    fn without(mut self, flag: &str) -> Self {
        match flag {
            "--to" => self.to = None,
            "--expected-primary" => self.request.expected = None,
            "--failover" => self.request.failover = None,
            "--wait-for-restart" => self.request.path = SwitchoverPath::Auto,
            "--verify-write" => self.request.verify_write = false,
            "--max-lag" => {
                self.request.has_max_lag = false;
                self.criteria.max_lag_bytes = DEFAULT_MAX_LAG_BYTES;
            }
            _ => panic!("no method should refuse {flag}"),
        }
        self
    }

    fn situation(&self) -> Situation<'_> {
        let set = &self.snapshot.workloads[0].meta.uid;
        Situation::new(&self.snapshot, set, Some("postgres"), &self.criteria)
            .expect("the StatefulSet")
    }

    fn has_nothing_to_do(&self) -> bool {
        let situation = self.situation();
        let choice = choose_method(&situation, self.to.as_ref(), &self.request);
        matches!(choice, Ok(Choice::NothingToDo(_)))
    }

    /// Plans as the command does, and names the method.
    fn plan(&self) -> Result<(&'static str, Plan), Refusal> {
        let Self { to, request, .. } = self;
        let situation = self.situation();
        let id = RunId("one".to_owned());
        match choose_method(&situation, to.as_ref(), request)? {
            Choice::Method(method) => {
                let plan = method.plan(&situation, request, id, now())?;
                Ok((method.into(), plan))
            }
            Choice::DependsOnCandidate => {
                let to = to.as_ref().expect("a candidate");
                let plan = promote(&situation, to, request, id, now())?;
                let Ok(method) = Method::for_candidate(&situation, to, request) else {
                    panic!("a plan without a method")
                };
                Ok((method.into(), plan))
            }
            Choice::NothingToDo(why) => panic!("{why}"),
        }
    }

    fn changes_plan(&self, flag: &str, has_effect: impl Fn(&Plan) -> bool) -> &'static str {
        match self.plan() {
            Ok((_, plan)) if has_effect(&plan) => "yes",
            Ok(_) => "IGNORED",
            Err(refusal) => self.follow_fix(flag, &refusal),
        }
    }

    /// For a flag that sets a condition, which the database violates.
    fn enforces(&self, flag: &str, rule: Rule) -> &'static str {
        match self.plan() {
            Err(refusal)
                if refusal
                    .objections
                    .iter()
                    .any(|objection| objection.rule == rule) =>
            {
                "yes"
            }
            Err(refusal) => self.follow_fix(flag, &refusal),
            Ok(_) => "IGNORED",
        }
    }

    /// A flag only counts as refused if the fix is to omit it, and a plan exists after that fix.
    fn follow_fix(&self, flag: &str, refusal: &Refusal) -> &'static str {
        if let Err(again) = self.clone().without(flag).plan() {
            panic!("no plan without {flag}: {again:?}");
        }
        let advises_repair =
            flag == "--failover" && has_fix(refusal, "promote the member that has all data");
        if advises_to_omit(refusal, flag) || advises_repair {
            return "refused";
        }
        // Peers have no primary that could fail. Their fix names a whole command instead of a flag.
        assert!(
            has_fix(refusal, "pass --to POD"),
            "{flag} is refused for another reason: {refusal:?}"
        );
        "peers"
    }
}

fn advises_to_omit(refusal: &Refusal, flag: &str) -> bool {
    has_fix(refusal, &format!("omit {flag}")) || has_fix(refusal, &format!("without {flag}"))
}

fn has_fix(refusal: &Refusal, words: &str) -> bool {
    refusal
        .objections
        .iter()
        .filter_map(|objection| objection.fix.as_ref())
        .any(|fix| fix.render(&Flags::default()).contains(words))
}

/// One case for each method, in their order.
fn cases() -> Vec<Case> {
    let state = |ordinal: u32| -> Value {
        serde_json::from_str(&recorded(&format!("postgres/17/promote-db-{ordinal}.json")))
            .expect("JSON")
    };
    let mut primary = state(0);
    primary["current_lsn"] = json!("0/5053000");
    primary["flush_lsn"] = json!("0/5053000");
    let mut orphan = state(1);
    orphan["wal_receiver"] = Value::Null;
    orphan["replay_idle"] = json!(true);
    orphan["primary_host"] = json!("db-0.db");

    let lagging = postgres([&primary, &state(1), &state(2)]);
    let failed = postgres([&Value::Null, &orphan, &orphan]).with_failover();
    let mut repmgr = lagging.clone();
    repmgr.snapshot.pods[0].containers.push(ContainerSpec {
        name: "postgres".into(),
        env_names: vec!["REPMGR_NODE_NAME".to_owned()],
        ..ContainerSpec::default()
    });

    let mut vault = healthy("vault");
    if let Answer::Ended { stdout, .. } = &mut vault.outputs[0].answer {
        *stdout = stdout.replace("# end\n", "# capabilities\nroot\n# end\n");
    }

    let mut survivor = Scene {
        outputs: recorded_outputs("etcd/3.4.23", "quorum-lost", "etcd-0"),
        ..healthy("etcd")
    };
    survivor.pods.push(pod("etcd-3"));
    let mut lost_majority = Case::new(&survivor, Some("etcd-0")).with_failover();
    lost_majority.snapshot.pods.truncate(1);
    lost_majority.snapshot.nodes.truncate(1);
    let server = &mut lost_majority.snapshot.workloads[0].template.containers[0];
    server.data_directory = Some(server.mounts[0].1.clone());

    vec![
        lagging.clone().with_write_service(),
        lagging,
        repmgr,
        failed.clone().with_write_service(),
        failed,
        Case::new(&healthy("etcd"), Some("etcd-1")),
        Case::new(&vault, None),
        Case::new(&healthy("rethinkdb"), Some("s-2")),
        postgres([&orphan, &orphan, &orphan]).with_write_service(),
        postgres([&primary, &primary, &state(2)]).with_write_service(),
        lost_majority,
    ]
}

fn healthy(engine: &str) -> Scene {
    scenes()
        .into_iter()
        .find(|scene| scene.engine.name == engine)
        .expect("a scene")
}

/// The promotion of db-1 among three servers in these states.
fn postgres(states: [&Value; 3]) -> Case {
    let mut scene = healthy("postgres");
    for (output, state) in scene.outputs.iter_mut().zip(states) {
        *output = probe_stdout(output.pod.as_str(), "postgres", &state.to_string());
    }
    Case::new(&scene, Some("db-1"))
}
