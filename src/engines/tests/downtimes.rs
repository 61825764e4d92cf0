//! Every command that stops a member against every engine: each stage has steps, or a reason.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use itertools::Itertools;
use serde_json::{Value, json};

use super::hostile::build_snapshot;
use super::scenes::{Scene, scenes};
use super::{probe_stdout, recorded};
use crate::analyze::tests::build::{mk_service, mk_volume, now};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, POD_NAME_LABEL};
use crate::engine_api::AcceptedLoss;
use crate::model::{
    Allow, ClaimName, CsiDriver, CsiNode, Objection, Overrides, PodName, ServicePort, Snapshot,
    StorageClass, VolumeSource, keeper_name,
};
use crate::plan::{
    DowntimeStage, JournalEntry, JournalEvent, Plan, RestartKind, Run, RunId, Strategy,
};
use crate::planner::{self, Action, Migrate, Promote, Restart, Situation, adopt, debug, drain};

const STAGES: [DowntimeStage; 14] = [
    DowntimeStage::SaveSettings,
    DowntimeStage::Prepare,
    DowntimeStage::Drain,
    DowntimeStage::PausePoolers,
    DowntimeStage::SaveData,
    DowntimeStage::Stop,
    DowntimeStage::WhileDown,
    DowntimeStage::Start,
    DowntimeStage::RestoreSettings,
    DowntimeStage::Serve,
    DowntimeStage::EarlyRoute,
    DowntimeStage::ResumePoolers,
    DowntimeStage::Rejoin,
    DowntimeStage::CleanUp,
];

const DRIVER: &str = "disk.example.com";

type Planned = Result<Plan, Vec<Objection>>;
type Command = fn(&Case) -> Planned;

/// `rollout`, `recreate` and `resize` replace pods with the plan of `restart`. All commands but
/// `rebuild` stop the first member, which is the primary if there is one.
const COMMANDS: [(&str, Command); 12] = [
    ("restart, rollout, recreate", Case::restart),
    ("drain, to another node", |case| {
        case.drain(drain::Way::Move)
    }),
    ("drain, until the node is back", |case| {
        case.drain(drain::Way::Stop)
    }),
    ("migrate, by a copy", |case| case.migrate(0, Strategy::Auto)),
    ("migrate, by reattaching", |case| {
        case.with_network_volumes().migrate(0, Strategy::Auto)
    }),
    ("rebuild", |case| case.migrate(2, Strategy::Rebuild)),
    ("undo of rebuild", |case| {
        Ok(case.undo(case.migrate(2, Strategy::Rebuild)?))
    }),
    ("debug", Case::debug),
    ("undo of debug", |case| Ok(case.undo(case.debug()?))),
    ("adopt", Case::adopt),
    ("undo of adopt", |case| Ok(case.undo(case.adopt()?))),
    ("promote, by exchange", |case| case.promote(None)),
];

#[test]
fn each_stage_of_each_command_has_steps_or_a_reason() {
    let cases: Vec<Case> = scenes()
        .into_iter()
        .map(|scene| Case::new(&with_privileges(scene)))
        .collect();
    let mut table = String::new();
    for (command, plan) in COMMANDS {
        let mut rows: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for case in &cases {
            rows.entry(row(&plan(case))).or_default().push(case.engine);
        }
        writeln!(table, "{command}").expect("a string");
        for (row, engines) in rows {
            writeln!(table, "  {}\n{row}", engines.join(", ")).expect("a string");
        }
    }
    let failover = Case::new(&failed_postgres()).promote(Some(AcceptedLoss::Any));
    write!(
        table,
        "failover, by exchange\n  postgres\n{}",
        row(&failover)
    )
    .expect("a string");
    insta::assert_snapshot!(table);
}

fn row(planned: &Planned) -> String {
    let plan = match planned {
        Ok(plan) => plan,
        Err(objections) => return format!("    refused: {:?}", objections[0].rule),
    };
    let Some(stopped) = &plan.stopped else {
        return "    takes another method".to_owned();
    };
    let present = plan
        .phases
        .iter()
        .filter_map(|phase| phase.stage)
        .collect_vec();
    assert!(present.is_sorted(), "{present:?}");

    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for stage in STAGES {
        let group = match (present.contains(&stage), stopped.omitted.get(&stage)) {
            (true, None) => "has steps".to_owned(),
            (false, Some(why)) => format!("omits, {why:?}"),
            found => panic!("{stage:?} of {}: {found:?}", plan.goal),
        };
        groups.entry(group).or_default().push(format!("{stage:?}"));
    }
    let line =
        |(group, stages): (String, Vec<String>)| format!("    {group:25}{}", stages.join(" "));
    groups.into_iter().map(line).join("\n")
}

/// Adds the answers without which a server is not asked to write its files.
fn with_privileges(mut scene: Scene) -> Scene {
    for output in &mut scene.outputs {
        let pod = output.pod.to_string();
        let answer = match scene.engine.name {
            "postgres" => recorded(&format!("postgres/15/healthy-{pod}.json")).replacen(
                '{',
                r#"{"is_superuser": true, "#,
                1,
            ),
            "redis" => recorded(&format!("redis/7.0.15/healthy-{pod}.txt")).replace(
                "== end",
                "== dir\ndir\n/var/lib/postgresql/data\n\
                 == dbfilename\ndbfilename\ndump.rdb\n== next-start\nsame\n== end",
            ),
            _ => continue,
        };
        *output = probe_stdout(&pod, scene.engine.name, &answer);
    }
    scene
}

fn failed_postgres() -> Scene {
    let mut standby: Value =
        serde_json::from_str(&recorded("postgres/17/promote-db-1.json")).expect("JSON");
    standby["wal_receiver"] = Value::Null;
    standby["replay_idle"] = json!(true);
    standby["primary_host"] = json!("db-0.db");
    let mut scene = scenes().remove(0);
    for (output, state) in scene
        .outputs
        .iter_mut()
        .zip([&Value::Null, &standby, &standby])
    {
        *output = probe_stdout(output.pod.as_str(), "postgres", &state.to_string());
    }
    scene
}

fn id() -> RunId {
    RunId("one".to_owned())
}

/// The table is about steps, so it accepts what it can.
fn overrides() -> Overrides {
    Overrides::Given(<Allow as clap::ValueEnum>::value_variants().to_vec())
}

/// A healthy database with a slow readiness probe, a spare node and a released volume.
#[derive(Clone)]
struct Case {
    engine: &'static str,
    snapshot: Snapshot,
}

impl Case {
    fn new(scene: &Scene) -> Self {
        let mut snapshot = build_snapshot(scene, &scene.outputs);
        let first = snapshot.pods[0].meta.name.clone();
        let mut service = mk_service("rw", &[(POD_NAME_LABEL, &first)]);
        service.ports.push(ServicePort {
            port: 5432,
            target: "5432".to_owned(),
        });
        snapshot.services.push(service);
        snapshot.workloads[0].template.containers[0].readiness_delay_seconds = 30;

        for node in &mut snapshot.nodes {
            node.meta
                .labels
                .insert("kubernetes.io/arch".to_owned(), "amd64".to_owned());
        }
        let mut class = StorageClass {
            waits_for_consumer: true,
            ..StorageClass::default()
        };
        "fast".clone_into(&mut class.meta.name);
        snapshot.classes = vec![class];
        snapshot.volumes.push(mk_volume("old", "former", "spare"));
        Self {
            engine: scene.engine.name,
            snapshot,
        }
    }

    fn with_network_volumes(&self) -> Self {
        let mut case = self.clone();
        for volume in &mut case.snapshot.volumes {
            DRIVER.clone_into(&mut volume.source);
            volume.node_terms.clear();
        }
        for node in &case.snapshot.nodes {
            case.snapshot.csi_nodes.push(CsiNode {
                meta: node.meta.clone(),
                drivers: vec![CsiDriver {
                    name: DRIVER.to_owned(),
                    node_id: node.meta.name.clone(),
                    limit: None,
                }],
            });
        }
        case
    }

    fn situation(&self) -> Situation<'_> {
        let criteria = Criteria {
            max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
            engine: Some(self.engine.to_owned()),
        };
        let set = &self.snapshot.workloads[0].meta.uid;
        Situation::new(&self.snapshot, set, Some("postgres"), &criteria).expect("the StatefulSet")
    }

    fn member(&self, index: usize) -> PodName {
        let pods = &self.snapshot.pods;
        pods[index.min(pods.len() - 1)].name()
    }

    fn restart(&self) -> Planned {
        let situation = self.situation();
        let pod = self.member(0);
        let restart = Restart {
            rolling: planner::select_pods(&situation, RestartKind::Member, Some(&pod), None),
            overrides: overrides(),
        };
        let as_primary = situation.is_primary(&pod);
        let action = Action::Restart { pod, as_primary };
        planner::plan_action(&situation, &restart, &action, id(), now()).ok_or_else(Vec::new)
    }

    fn drain(&self, way: drain::Way) -> Planned {
        let departure = drain::Departure {
            way,
            ..drain::Departure::unplanned(self.member(0), Vec::new())
        };
        drain::evict(&self.situation(), &departure, id(), now()).ok_or_else(Vec::new)
    }

    fn migrate(&self, member: usize, strategy: Strategy) -> Planned {
        let request = Migrate {
            strategy,
            overrides: overrides(),
            ..Migrate::default()
        };
        planner::migrate(
            &self.situation(),
            &self.member(member),
            &request,
            id(),
            now(),
        )
        .map_err(|refusal| refusal.objections)
    }

    fn debug(&self) -> Planned {
        let request = debug::DebugRequest {
            image: None,
            copy: Some(debug::CopyMethod::Mover),
            overrides: overrides(),
        };
        debug::plan(&self.situation(), &self.member(0), &request, id(), now())
            .map_err(|refusal| refusal.objections)
    }

    fn adopt(&self) -> Planned {
        let situation = self.situation();
        let member = self.member(0);
        let old = self.snapshot.volumes.last().expect("the released volume");
        let (_, directory) = &self.snapshot.workloads[0].template.containers[0].mounts[0];
        let format = crate::engines::by_name(self.engine).and_then(|engine| engine.data_format);
        let format = format.map_or("files", |format| format.word());
        let report = format!(
            "server unknown {directory} 999 999 0\ndata / {format} unknown 999 4096 1 -\nend"
        );
        let keeper = ClaimName(keeper_name(&format!("data-{member}"), "old"));
        let request = adopt::Adopt {
            member,
            source: VolumeSource::Volume(old.name()),
            namespace: situation.namespace().clone(),
            template: None,
            directory: None,
            may_chown: false,
            image: None,
            tag: "one".to_owned(),
            overrides: overrides(),
        };
        let found = adopt::FoundSource::Volume {
            uid: old.meta.uid.clone(),
            users: Vec::new(),
            can_stop_user: false,
        };
        adopt::Planning::new(&situation, &request, &found)
            .and_then(|planning| planning.adoption(&[(keeper, report)].into(), id(), now()))
            .map_err(|refusal| refusal.objections)
    }

    /// Without a Service for writes, clients could not follow another primary.
    fn promote(&self, failover: Option<AcceptedLoss>) -> Planned {
        let mut case = self.clone();
        case.snapshot.services.pop();
        let request = Promote {
            may_exchange: true,
            failover,
            ..Promote::default()
        };
        planner::promote(&case.situation(), &self.member(1), &request, id(), now())
            .map_err(|refusal| refusal.objections)
    }

    /// Plans the undo of a run that has finished.
    fn undo(&self, plan: Plan) -> Plan {
        let events = (0..plan.step_count()).map(|step| JournalEvent::Done { step });
        let entry = |event| JournalEntry {
            at: now(),
            author: String::new(),
            event,
        };
        let entries = events.chain([JournalEvent::Finished]).map(entry).collect();
        let run = Run { plan, entries };
        let situation = self.situation();
        if let Some(target) = run.restorable() {
            return debug::restore(&situation, &run, target, id(), now());
        }
        let member = planner::stopped_by_undo(&run).expect("a member with other data");
        planner::undo_with_downtime(&situation, &run, member, id(), now())
    }
}
