//! Clients work while a person reads a plan. That does not change the plan; other changes do.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::exec::{Answer, Call, prints, sections};
use crate::postgres::{on_three_nodes, postgres};
use crate::promotions::postgres_answer;
use crate::running::Running;
use crate::scene::Scene;
use crate::{candidates, kafka, poolers, rabbitmq, recorded, redis_configuration};

const CHANGED: &str = "changed since the plan was made";

/// The answer of a server, before the question or after it.
type Server = fn(&Call, Moment) -> Option<Answer>;

#[derive(Clone, Copy, PartialEq)]
enum Moment {
    Before,
    After,
}

/// Runs a command up to its question, lets time pass in the servers, and confirms the plan.
fn confirm_later(
    scene: &Scene,
    command: &str,
    mut server: impl FnMut(&Call, Moment) -> Option<Answer> + Send + 'static,
) -> Running {
    let has_answered = Arc::<AtomicBool>::default();
    let is_after = Arc::clone(&has_answered);
    scene.exec(move |_, call| {
        if is_after.load(Ordering::SeqCst) {
            server(call, Moment::After)
        } else {
            server(call, Moment::Before)
        }
    });
    let running = scene.start_on_terminal(&command.split(' ').collect::<Vec<_>>());
    running.wait_for_text("[y/N]");
    has_answered.store(true, Ordering::SeqCst);
    running.send_keys("y\r");
    running
}

/// Returns the plan of the run that starts, or else the screen.
fn started_plan(scene: &Scene, running: &Running) -> Result<String, String> {
    let journal = || {
        let names = scene.names("configmaps");
        let mut maps = names
            .iter()
            .map(|name| scene.object(&format!("configmaps/{name}")));
        maps.find_map(|map| Some(map["data"]["plan"].as_str()?.to_owned()))
    };
    let screen = Mutex::new(String::new());
    running.wait_until("a run or a second question", |shown| {
        shown.clone_into(&mut screen.lock().unwrap());
        journal().is_some()
            || shown.matches("[y/N]").count() > 1 && shown.contains(CHANGED)
            || shown.contains("refused")
    });
    journal().ok_or_else(|| screen.into_inner().unwrap())
}

/// Returns the commands that no longer run after the traffic, with their screens.
fn stopped_by_traffic(scene: fn() -> Scene, server: Server, commands: &[&str]) -> Vec<String> {
    let mut stopped = Vec::new();
    for command in commands {
        let scene = scene();
        let running = confirm_later(&scene, command, server);
        if let Err(screen) = started_plan(&scene, &running) {
            stopped.push(format!("{command}: {screen}"));
        }
    }
    stopped
}

#[track_caller]
fn assert_survive(scene: fn() -> Scene, server: Server, commands: &[&str]) {
    let stopped = stopped_by_traffic(scene, server, commands);
    assert!(stopped.is_empty(), "{}", stopped.join("\n"));
}

fn redis() -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    scene.cluster(|cluster| cluster.make_node("node-4"));
    scene
}

fn growing_redis(call: &Call, moment: Moment) -> Option<Answer> {
    // The preflight of a migration looks at the image.
    if call.argv.len() < 3 || call.argv[0] == "du" {
        return prints("40960\t/data");
    }
    let keys = if moment == Moment::Before { 10 } else { 1210 };
    let sections = format!(
        "== next-start\nsame\n== keyspace\ndb0:keys={keys},expires=1,avg_ttl=0\n\
         == memory\nused_memory:{keys}00\n"
    );
    redis_configuration::answer(call, &sections, "")
}

#[test]
fn redis_gets_keys() {
    let commands = [
        "promote redis --to 1",
        "migrate redis-0 --to node-4 --allow downtime",
        "migrate redis-1 --to node-4",
        "restart redis",
        "rebuild redis-2",
        "scale-down redis --by 1",
        "scale-up redis --by 1",
        "debug redis-0 --no-copy --allow downtime",
    ];
    assert_survive(redis, growing_redis, &commands);
}

#[test]
fn a_restarted_redis_is_named_as_such() {
    let scene = redis();
    let running = confirm_later(&scene, "promote redis --to 1", |call, moment| {
        let mut answer = growing_redis(call, moment)?;
        if moment == Moment::After && call.ordinal() == 2 {
            answer.stdout = answer.stdout.replace("run_id:", "run_id:new");
        }
        Some(answer)
    });
    running.wait_for_text("\"all replicas have the data of redis-0\" differs in its processes");
}

/// An exchange stops before the candidate resyncs from a master without keys, unless the record on
/// the volume shows that clients had deleted them.
#[test]
fn redis_may_have_no_keys_by_the_time_of_its_exchange() {
    for (recorded_keys, is_stopped) in [
        ("== recorded-keys\n0\n", false),
        ("== recorded-keys\n5\n", true),
        ("", true),
    ] {
        let scene = redis();
        scene.cluster(|cluster| cluster.has_scheduler = true);
        let first = scene.object("pods/redis-0")["metadata"]["uid"].clone();
        let mut is_fenced = false;
        scene.exec(move |cluster, call| {
            is_fenced |= call.args().contains(&"10000");
            let master = cluster.find("pods/redis-0");
            let has_restarted = master.is_some_and(|pod| pod["metadata"]["uid"] != first);
            if has_restarted {
                return redis_configuration::answer(call, recorded_keys, "");
            }
            let mut answer = growing_redis(call, Moment::Before)?;
            if is_fenced {
                answer.stdout = answer
                    .stdout
                    .replace("min-replicas-to-write\n0", "min-replicas-to-write\n10000")
                    .replace("role:master", "min_slaves_good_slaves:2\nrole:master");
            }
            Some(answer)
        });
        let running = scene.start(&["promote", "redis", "--to", "1", "--yes"]);
        running.wait_for_text(if is_stopped {
            "redis-0 has started without data"
        } else {
            "delete spare files: done"
        });
    }
}

fn busy_postgres(call: &Call, moment: Moment) -> Option<Answer> {
    if call.argv[0] == "du" {
        return prints(if moment == Moment::Before {
            "40960\t/data"
        } else {
            "50000\t/data"
        });
    }
    let mut answer = postgres_answer(call, &[])?;
    if moment == Moment::After {
        // All positions advance by 4 GiB.
        answer.stdout = answer.stdout.replace("\"0/", "\"1/");
    }
    Some(answer)
}

#[test]
fn postgresql_writes_wal() {
    let with_free_node = || {
        let scene = postgres();
        scene.cluster(|cluster| cluster.make_node("node-4"));
        scene
    };
    let commands = [
        "promote db --to 1",
        "migrate db-2",
        "restart db",
        "rebuild db-2",
        "scale-down db --by 1",
        "scale-up db --by 1",
        "debug db-2 --no-copy",
    ];
    assert_survive(with_free_node, busy_postgres, &commands);
}

fn postgres_with_reports(call: &Call, moment: Moment) -> Option<Answer> {
    let mut answer = postgres_answer(call, &[])?;
    if let Ok(mut server) = serde_json::from_str::<Value>(&answer.stdout) {
        server["settings"]["max_standby_streaming_delay"] = json!("30000");
        if moment == Moment::After {
            server["replay_blockers"] = json!([4711]);
        }
        answer.stdout = server.to_string();
    }
    Some(answer)
}

#[test]
fn a_query_on_a_standby_begins_to_block_its_replay() {
    assert_survive(postgres, postgres_with_reports, &["promote db --to 1"]);
}

#[test]
fn the_pools_of_a_fallback_come_and_go() {
    let scene = poolers::with_sidecar(String::new());
    let running = confirm_later(&scene, "promote db --to 1", |call, moment| {
        if call.pod != "web" {
            return postgres_answer(call, &[]);
        }
        let tenant = if moment == Moment::Before {
            "earlier"
        } else {
            "later"
        };
        prints(format!(
            "== databases\nname\thost\tport\tpaused\n{tenant}\tdb-rw\t5432\t0\n\
             == pool_mode\ntransaction\n== fallback\nname\thost\tport\tpool_mode\n*\tdb-rw\t\t\n"
        ))
    });
    let plan = started_plan(&scene, &running).unwrap();
    assert!(
        plan.contains("\"later\"") && !plan.contains("\"earlier\""),
        "{plan}"
    );
}

fn mysql_with_consumer(call: &Call, is_connected: bool) -> Option<Answer> {
    let text = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod));
    if call.ordinal() == 0 && is_connected {
        let consumer = "readers\nuser\thost\tcommand\nbackup\t192.0.2.1:3\tBinlog Dump GTID\n";
        return prints(format!("kubectl_stateful\n{consumer}{text}"));
    }
    prints(text)
}

#[test]
fn a_risk_that_has_ended_needs_no_second_answer_but_a_new_one_does() {
    let mysql = || candidates::renamed_to_db(include_str!("../cluster/workloads/mysql.yaml"), "my");
    let leaves: Server = |call, moment| mysql_with_consumer(call, moment == Moment::Before);
    assert_survive(
        mysql,
        leaves,
        &["promote db --to 1", "debug db-0 --no-copy --allow downtime"],
    );

    let scene = mysql();
    let running = confirm_later(&scene, "promote db --to 1", |call, moment| {
        mysql_with_consumer(call, moment == Moment::After)
    });
    running.wait_for_text("binary log consumers must reconnect");
    assert!(started_plan(&scene, &running).is_err());
}

fn partition(topic: &str, replicas: &str, in_sync: &str) -> String {
    format!("\tTopic: {topic}\tPartition: 0\tLeader: 0\tReplicas: {replicas}\tIsr: {in_sync}")
}

/// The answer of a broker of four to its probes, and to the query of a step.
fn broker(call: &Call, partitions: &[String]) -> Option<Answer> {
    match call.args()[..] {
        ["kafka" | "kafka-stored"] => kafka::server(call.ordinal()),
        ["kafka-topics"] => prints(sections([("topics", partitions.join("\n").as_str())])),
        ["kafka-voters"] => {
            let status = |id| if id == 0 { "Leader" } else { "Follower" };
            let voters = kafka::voters(&[0, 1, 2].map(|id| (id, 100, 0, 5, status(id))));
            prints(sections([("voters", voters.as_str())]))
        }
        ["describe", _] => prints(partitions.join("\u{1e}")),
        _ => prints(""),
    }
}

fn four_brokers() -> Scene {
    Scene::new("kafka", kafka::IMAGE, 4)
}

#[test]
fn kafka_gets_topics() {
    let commands = [
        "scale-down kafka --by 1",
        "scale-down kafka --by 1 --throttle 1MiB",
    ];
    let gets_its_first: Server = |call, moment| {
        let mut partitions = vec![partition("old", "0,1", "0,1")];
        if moment == Moment::After {
            partitions.push(partition("new", "0,3", "0,3"));
        }
        broker(call, &partitions)
    };
    assert_survive(four_brokers, gets_its_first, &commands);
}

#[test]
fn a_topic_that_is_created_during_a_reassignment_is_moved_too() {
    let scene = four_brokers();
    let mut topics = vec![("old", "0,3")];
    scene.exec(move |_, call| {
        if let ["reassign", _, plan, ..] = call.args()[..] {
            for (topic, replicas) in &mut topics {
                if plan.contains(*topic) {
                    *replicas = "0,1";
                }
            }
            if topics.len() == 1 {
                topics.push(("new", "0,3"));
            }
        }
        let line = |(topic, replicas): &(&str, &str)| partition(topic, replicas, replicas);
        broker(call, &topics.iter().map(line).collect::<Vec<_>>())
    });
    scene
        .run(&[
            "scale-down",
            "kafka",
            "--by",
            "1",
            "--yes",
            "--timeout",
            "30s",
        ])
        .expect_exit(0);
}

/// Scales down while a topic with these replicas is created just after the broker was drained.
fn scale_down_with_late_topic(replicas: &'static str, code: i32) -> Scene {
    let scene = four_brokers();
    let mut topics = vec![("old", "0,3")];
    scene.exec(move |_, call| {
        match call.args()[..] {
            ["reassign", ..] => topics.iter_mut().for_each(|topic| topic.1 = "0,1"),
            ["remove-throttle", ..] => topics.push(("late", replicas)),
            _ => {}
        }
        let line = |(topic, replicas): &(&str, &str)| partition(topic, replicas, replicas);
        broker(call, &topics.iter().map(line).collect::<Vec<_>>())
    });
    let line = "scale-down kafka --by 1 --throttle 1MiB --yes --timeout 60s";
    let arguments: Vec<&str> = line.split(' ').collect();
    scene.run(&arguments).expect_exit(code);
    scene
}

#[test]
fn a_topic_that_is_created_after_the_drain_stops_the_run_only_if_it_needs_the_broker() {
    let replicas = |scene: Scene| scene.object("statefulsets/kafka")["spec"]["replicas"].clone();
    assert_eq!(replicas(scale_down_with_late_topic("0,3", 0)), 3);
    assert_eq!(replicas(scale_down_with_late_topic("3", 5)), 4);
    assert_eq!(replicas(scale_down_with_late_topic("0,1,2,3", 5)), 4);
}

#[test]
fn a_brief_objection_does_not_cost_the_answer() {
    let scene = four_brokers();
    let probes = AtomicUsize::new(0);
    let running = confirm_later(&scene, "scale-down kafka --by 1", move |call, moment| {
        // Only the first plan after the answer finds a replica that is not in sync.
        let is_probe = moment == Moment::After && call.args() == ["kafka-topics"];
        let lags = is_probe && probes.fetch_add(1, Ordering::SeqCst) == 0;
        let other = partition("other", "0,1,2", if lags { "0,1" } else { "0,1,2" });
        broker(call, &[partition("old", "0,3", "0,3"), other])
    });
    started_plan(&scene, &running).unwrap();
    running.wait_for_text("waiting: other[0] under-replicated");
}

#[test]
fn rabbitmq_gets_streams_and_the_undo_has_them() {
    let scene = Scene::new("mq", "rabbitmq:4.1.3", 4);
    let running = confirm_later(&scene, "scale-down mq --by 1", |call, moment| {
        let nodes: Vec<String> = (0..4)
            .map(|at| rabbitmq::node(&format!("mq-{at}")))
            .collect();
        let name = if moment == Moment::Before {
            "earlier"
        } else {
            "later"
        };
        let stream: Value = json!({
            "name": ["resource", "/", "queue", name],
            "type": "stream",
            "durable": true,
            "home": nodes[0],
            "members": nodes,
            "online": nodes,
        });
        match call.args()[..] {
            ["rabbitmq"] => prints(rabbitmq::status(&rabbitmq::node(&call.pod), &nodes, &[])),
            ["rabbitmq-queues"] => prints(sections([(
                "queues",
                json!({"value": [stream]}).to_string().as_str(),
            )])),
            _ => prints(""),
        }
    });
    let plan = started_plan(&scene, &running).unwrap();
    assert!(
        plan.contains("\"later\"") && !plan.contains("\"earlier\""),
        "{plan}"
    );
}
