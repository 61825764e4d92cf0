//! Every flag of `promote` against every method: it has its effect, or it is refused.

use serde_json::{Value, json};
use strum::VariantNames;

use super::hostile::build_snapshot;
use super::scenes::{Scene, scenes};
use super::{pod, probe_stdout, recorded, recorded_outputs};
use crate::analyze::tests::build::{mk_service, now};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, POD_NAME_LABEL};
use crate::engine::{AcceptedLoss, SwitchoverPath};
use crate::model::{Answer, ContainerSpec, PodName, Rule, Snapshot};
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
    | LeadShards         | yes     | refused | refused | refused | refused | refused | refused | refused | yes     |
    | Repair             | yes     | yes     | refused | refused | refused | refused | yes     | refused | yes     |
    | KeepPrimary        | yes     | yes     | refused | refused | refused | refused | yes     | refused | yes     |
    | Recovery           | yes     | refused | yes     | yes     | refused | refused | refused | refused | yes     |
    ");
}

#[test]
fn an_order_that_the_engine_cannot_take_is_refused() {
    for (engine, to, always) in [("mariadb", "db-1", "yes"), ("patroni", "pg-2", "refused")] {
        let mut case = Case::new(&healthy(engine), Some(to)).with_write_service();
        case.plan().expect("a plan without flags");
        case.request.path = SwitchoverPath::Safe;
        assert_eq!(
            case.changes_plan(|plan| plan.summary.contains("a few seconds")),
            always,
            "{engine}"
        );
        assert_eq!(
            wait_for_restart(case, SwitchoverPath::Fast, "never"),
            "refused",
            "{engine}"
        );
    }
}

fn row(name: &str, cells: [&str; 9]) -> String {
    format!(
        "| {name:18} | {} |",
        cells.map(|cell| format!("{cell:7}")).join(" | ")
    )
}

/// Adds a flag to a request that has a plan without it, and names the effect.
type Flag = fn(Case) -> &'static str;

/// `--allow` is not among them: it asks for nothing, and `Method::plan` applies it to all
/// objections.
const FLAGS: [(&str, Flag); 9] = [
    ("to", |mut case| {
        let to = case
            .to
            .get_or_insert(case.snapshot.workloads[0].pod_name(1))
            .clone();
        case.changes_plan(|plan| plan.goal.to_string().contains(to.as_str()))
    }),
    ("expect", |mut case| {
        case.request.expected = Some(case.snapshot.workloads[0].pod_name(9));
        case.enforces(Rule::ExpectedPrimary)
    }),
    ("fail", |mut case| {
        case.request.failover = Some(AcceptedLoss::Confirm);
        case.changes_plan(|plan| {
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
        case.enforces(Rule::Loss)
    }),
    ("always", |case| {
        wait_for_restart(case, SwitchoverPath::Safe, "always")
    }),
    ("never", |case| {
        wait_for_restart(case, SwitchoverPath::Fast, "never")
    }),
    ("verify", |mut case| {
        case.request.verify_write = true;
        case.changes_plan(|plan| {
            plan.steps()
                .any(|step| step.effect.to_string().starts_with("test a write"))
        })
    }),
    ("lag", |mut case| {
        case.request.has_max_lag = true;
        case.criteria.max_lag_bytes = 0;
        case.enforces(Rule::Lag)
    }),
    ("timeout", |mut case| {
        let timeout = Timeout::seconds(7);
        case.request.step_timeout = Some(timeout);
        case.changes_plan(|plan| {
            plan.step_count() > 0 && plan.steps().all(|step| step.timeout == timeout)
        })
    }),
];

fn wait_for_restart(mut case: Case, path: SwitchoverPath, word: &str) -> &'static str {
    case.request.path = path;
    case.changes_plan(|plan| plan.summary.contains(&format!("--wait-for-restart {word}")))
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

    /// Plans as the command does, and names the method.
    fn plan(&self) -> Result<(&'static str, Plan), Refusal> {
        let Self {
            snapshot,
            criteria,
            to,
            request,
        } = self;
        let set = &snapshot.workloads[0].meta.uid;
        let situation =
            Situation::new(snapshot, set, Some("postgres"), criteria).expect("the StatefulSet");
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

    fn changes_plan(&self, has_effect: impl Fn(&Plan) -> bool) -> &'static str {
        match self.plan() {
            Ok((_, plan)) if has_effect(&plan) => "yes",
            Ok(_) => "IGNORED",
            Err(_) => "refused",
        }
    }

    /// For a flag that sets a condition, which the database violates.
    fn enforces(&self, rule: Rule) -> &'static str {
        match self.plan() {
            Err(refusal)
                if refusal
                    .objections
                    .iter()
                    .any(|objection| objection.rule == rule) =>
            {
                "yes"
            }
            Err(_) => "refused",
            Ok(_) => "IGNORED",
        }
    }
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
