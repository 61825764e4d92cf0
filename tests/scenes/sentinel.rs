//! Failovers of Redis with Sentinel, where the sentinels may change the roles while a run is
//! interrupted.

use std::sync::{Arc, Mutex};

use serde_json::json;

use crate::exec::{Call, fails, prints};
use crate::fault::{Fault, When};
use crate::postgres::on_three_nodes;
use crate::recorded;
use crate::scene::Scene;

const FAILOVER: [&str; 8] = [
    "promote",
    "node",
    "--failover",
    "--to",
    "1",
    "--accept-loss",
    "any",
    "--yes",
];

#[derive(Default)]
struct Servers {
    /// The master; `None` while node-0 has failed and is not replaced.
    master: Option<usize>,
    /// Whether the sentinels report the raised priority of node-1.
    prefer_candidate: bool,
    /// Whether `SENTINEL FAILOVER` was sent.
    was_triggered: bool,
}

impl Servers {
    fn state(&self, call: &Call) -> String {
        let master = format!("node-{}.node", self.master.unwrap_or_default());
        if call.args() == ["sentinel"] {
            let state = recorded(&format!("redis/7.0.15/healthy-{}.sentinel.txt", call.pod));
            let priority = if self.prefer_candidate {
                "priority\n1\n"
            } else {
                "priority\n100\n"
            };
            return state
                .replacen("node-0.node", &master, 1)
                .replace("priority\n100\n", priority);
        }
        let recording = if self.master == Some(call.ordinal()) {
            0
        } else {
            2
        };
        let link = if self.master.is_some() {
            "link_status:up"
        } else {
            "link_status:down"
        };
        let state = recorded(&format!("redis/7.0.15/healthy-node-{recording}.txt"));
        let announced = format!(
            "== announced\nreplica-announce-ip\n{}.node\n== end",
            call.pod
        );
        let state = state.replace("== end", &announced);
        state
            .replace("master_host:node-0.node", &format!("master_host:{master}"))
            .replace("link_status:up", link)
    }
}

/// node-0 has failed, and a Service selects it.
fn failed_master(prefer_candidate: bool) -> (Scene, Arc<Mutex<Servers>>) {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis-sentinel.yaml"));
    let selector = json!({"app": "node", "statefulset.kubernetes.io/pod-name": "node-0"});
    scene.add(
        "services",
        json!({
            "metadata": {"name": "rw"},
            "spec": {"clusterIP": "10.96.0.9", "selector": selector},
        }),
    );
    let shared = Arc::new(Mutex::new(Servers {
        prefer_candidate,
        ..Servers::default()
    }));
    let servers = Arc::clone(&shared);
    scene.exec(move |_, call| {
        let mut servers = servers.lock().unwrap();
        if call.ordinal() == 0 && servers.master != Some(0) {
            return fails("the server does not respond");
        }
        if call.args() == ["sentinel", "mymaster"] {
            (servers.master, servers.was_triggered) = (Some(1), true);
        }
        prints(servers.state(call))
    });
    (scene, shared)
}

/// Kills the failover before the first change at which `has_progressed` holds.
fn killed_when(has_progressed: impl Fn(&Scene, &Servers) -> bool) -> (Scene, Arc<Mutex<Servers>>) {
    let killed = |change| {
        let (scene, servers) = failed_master(true);
        scene.run_with_fault(&FAILOVER, change, Fault::Killed(When::BeforeChange));
        (scene, servers)
    };
    (6..30)
        .map(killed)
        .find(|(scene, servers)| has_progressed(scene, &servers.lock().unwrap()))
        .unwrap()
}

#[test]
fn a_pod_is_not_deleted_once_the_sentinels_have_made_it_the_master_again() {
    let steps_done = |scene: &Scene| {
        scene
            .cluster(|cluster| json!(cluster.all("configmaps")).to_string())
            .matches(r#"{\"done\""#)
            .count()
    };
    let (scene, servers) =
        killed_when(|scene, servers| servers.was_triggered && steps_done(scene) == 3);
    servers.lock().unwrap().master = Some(0);
    let changes = scene.changes();
    scene
        .run(&["resume", "node", "--yes", "--timeout", "1s"])
        .expect_exit(5);
    assert_eq!(scene.changes(), changes);
}

#[test]
fn a_failover_finishes_while_the_node_of_the_master_is_down() {
    let (scene, servers) = failed_master(true);
    crate::promotions::set_not_ready(&scene, "node-1");
    scene
        .run(&[&FAILOVER[..], &["--allow", "node-off"]].concat())
        .expect_exit(0);
    assert!(servers.lock().unwrap().was_triggered);
}

#[test]
fn an_old_master_that_responds_after_the_promotion_is_still_stopped() {
    let (scene, _) = killed_when(|_, servers| servers.was_triggered);
    scene.exec(|_, call| {
        let master = usize::from(call.ordinal() != 0 || call.args() == ["sentinel"]);
        prints(
            Servers {
                master: Some(master),
                ..Servers::default()
            }
            .state(call),
        )
    });
    scene
        .run(&["resume", "node", "--yes", "--timeout", "5s"])
        .expect_exit(5);
    assert_eq!(crate::restart::replaced(&scene), ["node-0"]);
}

#[test]
fn an_undo_does_not_send_clients_to_the_old_master_once_the_sentinels_have_replaced_it() {
    let (scene, servers) = killed_when(|scene, _| !scene.changes().is_empty());
    scene
        .run(&["undo", "node", "--dry-run", "--allow", "unknown-role"])
        .expect_exit(0);
    servers.lock().unwrap().master = Some(2);
    let refused = scene
        .run(&["undo", "node", "--yes", "--allow", "unknown-role"])
        .expect_exit(4);
    assert!(refused.contains("node-2 is the primary now"), "{refused:?}");
}

#[test]
fn a_failover_without_a_fence_does_not_continue_after_a_suspension() {
    let (scene, servers) = failed_master(false);
    let running = scene.start(&FAILOVER);
    running.wait_for_text("still reports priority 100");
    running.suspend();
    servers.lock().unwrap().prefer_candidate = true;
    let output = running.wait().expect_exit(5);
    assert!(
        output.contains("may have accepted writes since the data loss was measured"),
        "{output:?}"
    );
    assert!(!servers.lock().unwrap().was_triggered);
}

#[test]
fn an_undo_ends_the_fence_only_while_no_sentinel_replaces_the_master() {
    let (scene, servers) = failed_master(true);
    servers.lock().unwrap().master = Some(0);
    let running = scene.start(&["promote", "node", "--to", "1", "--yes"]);
    running.wait_for_text("node-0 accepts writes again");
    let output = running.wait().expect_exit(5);
    assert!(
        output.contains("all steps were undone") && !servers.lock().unwrap().was_triggered,
        "{output:?}"
    );
    let journals = scene.cluster(|cluster| json!(cluster.all("configmaps")).to_string());
    assert_eq!(
        journals.matches("no sentinel is replacing node-0").count(),
        2,
        "the run and its undo require it"
    );
}

/// Three healthy pods; `change` edits the state that each sentinel reports.
fn healthy(change: fn(&Call, String) -> String) -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis-sentinel.yaml"));
    let servers = Servers {
        master: Some(0),
        ..Servers::default()
    };
    scene.exec(move |_, call| {
        let state = servers.state(call);
        prints(if call.args() == ["sentinel"] {
            change(call, state)
        } else {
            state
        })
    });
    scene
}

#[test]
fn a_sentinel_that_a_failover_needs_is_not_safe_to_stop() {
    let safe = |scene: Scene| scene.status("node")["rows"][1]["safe"].to_string();
    assert!(safe(healthy(|_, state| state)).contains("yes"));
    let without_third = safe(healthy(|call, state| {
        if call.ordinal() == 2 {
            String::new()
        } else {
            state
        }
    }));
    assert!(
        without_third.contains("1 of 3 sentinels would remain"),
        "{without_third}"
    );
}

#[test]
fn two_sentinels_remain_only_with_an_override_and_are_reset_only_while_the_master_is_up() {
    let down = ["scale-down", "node", "--by", "1"];
    let scene = healthy(|_, state| state);
    assert!(
        scene
            .run(&[&down[..], &["--dry-run"]].concat())
            .expect_exit(4)
            .contains("2 sentinels of 3 would remain")
    );
    let servers = Servers {
        master: Some(0),
        ..Servers::default()
    };
    scene.exec(move |cluster, call| {
        let state = servers.state(call);
        if cluster.all("pods").len() == 3 {
            return prints(state);
        }
        prints(state.replace("node-2.node", "elsewhere").replacen(
            "flags\nmaster",
            "flags\ns_down,master",
            1,
        ))
    });
    let stopped = scene
        .run(
            &[
                &down[..],
                &["--allow", "redundancy", "--yes", "--timeout", "3s"],
            ]
            .concat(),
        )
        .expect_exit(5);
    assert!(
        stopped.contains("the master of mymaster is down"),
        "{stopped:?}"
    );
}

#[test]
fn a_sentinel_that_is_gone_does_not_count_as_remaining() {
    let scene = healthy(|_, state| {
        let gone = "name\nold\nip\nnode-3.node\nport\n26379\nflags\ns_down,sentinel\n";
        state.replace(
            "== sentinels mymaster\n",
            &format!("== sentinels mymaster\n{gone}"),
        )
    });
    let refused = scene
        .run(&["scale-down", "node", "--by", "1", "--dry-run"])
        .expect_exit(4);
    assert!(
        refused.contains("2 sentinels of 4 would remain"),
        "{refused:?}"
    );
}

#[test]
fn a_configured_quorum_counts_if_it_is_more_than_the_majority() {
    let scene = healthy(|_, state| state.replace("quorum\n2\n", "quorum\n3\n"));
    let safe = scene.status("node")["rows"][1]["safe"].to_string();
    assert!(safe.contains("a failover needs the quorum of 3"), "{safe}");
}

#[test]
fn a_new_sentinel_counts_only_once_it_has_reached_the_master() {
    let restart = |runid: &'static str, info_age_ms: u32| {
        let scene = on_three_nodes(include_str!("../cluster/workloads/redis-sentinel.yaml"));
        scene.exec(move |_, call| {
            let state = Servers {
                master: Some(0),
                ..Servers::default()
            }
            .state(call);
            let is_new = call.pod == "node-2" && call.args() == ["sentinel"];
            // The first value of a field counts.
            let fields = format!("{runid}\ninfo-refresh\n{info_age_ms}");
            prints(if is_new {
                state.replace("5652f93686637ab3143458067a7a6b34952f8269", &fields)
            } else {
                state
            })
        });
        scene.run(&["restart", "node-1", "--dry-run"])
    };
    restart("1", 0).expect_exit(0);
    // Right after a failover.
    restart("", 9390).expect_exit(0);
    for info_age_ms in [0, 60_000] {
        assert!(
            restart("", info_age_ms)
                .expect_exit(4)
                .contains("1 of 3 sentinels would remain")
        );
    }
}

#[test]
fn a_sentinel_that_cannot_reach_the_master_is_reported() {
    let scene = healthy(|call, state| {
        if call.pod == "node-2" {
            state.replace("flags\nmaster\n", "flags\ns_down,master\n")
        } else {
            state
        }
    });
    let output = scene.run(&["status", "node", "--check"]).expect_exit(8);
    assert!(
        output.contains("node-2 has a sentinel that reports node-0 as down, although it responds"),
        "{output:?}"
    );
}

#[test]
fn sentinels_of_earlier_pods_are_reported_if_they_prevent_a_failover() {
    let scene = healthy(|_, state| {
        let stale =
            |host| format!("name\n{host}\nip\n{host}\nport\n26379\nflags\ns_down,sentinel\n");
        state.replace(
            "== sentinels mymaster\n",
            &format!(
                "== sentinels mymaster\n{}{}",
                stale("10.9.0.1"),
                stale("10.9.0.2")
            ),
        )
    });
    let output = scene.run(&["status", "node", "--check"]).expect_exit(8);
    assert!(
        output.contains("cannot run a failover") && output.contains("promote node --to node-0"),
        "{output:?}"
    );
}

#[test]
fn sentinels_are_reset_after_a_switchover_only_if_the_old_master_announces_another_host() {
    let resets = |scene: Scene| {
        let plan = scene.plan(&["promote", "node", "--to", "1"]);
        plan.to_string()
            .contains("forget the second address of node-0")
    };
    assert!(!resets(healthy(|_, state| state)));
    assert!(resets(healthy(|_, state| state.replacen(
        "node-0.node",
        "10.0.0.1",
        1
    ))));
}

#[test]
fn a_member_that_the_sentinels_list_twice_is_reported_with_its_repair() {
    let scene = healthy(|_, state| {
        let list = "== replicas mymaster\n";
        state.replace(
            list,
            &format!("{list}name\nsecond\nip\n10.0.0.2\nport\n6379\nflags\nslave\n"),
        )
    });
    let output = scene.run(&["status", "node", "--check"]).expect_exit(8);
    assert!(
        output.contains("list a member twice") && output.contains("--to node-0"),
        "{output:?}"
    );
    let plan = scene.plan(&["promote", "node", "--to", "node-0"]);
    assert!(plan.to_string().contains("SENTINEL RESET"), "{plan}");
}

#[test]
fn the_name_of_a_release_means_its_servers_and_not_their_sentinels() {
    let scene = Scene::new("servers", "redis:7", 2);
    scene.add_stateful_set("watchers", "bitnami/redis-sentinel:7", 3);
    for set in ["statefulsets/servers", "statefulsets/watchers"] {
        let template = serde_json::json!({"metadata": {"labels": {"release": "kv"}}});
        scene.patch(set, serde_json::json!({"spec": {"template": template}}));
    }
    for (name, set) in [("kv", "servers"), ("watchers", "watchers")] {
        let history = scene.run(&["history", name]).expect_exit(0);
        assert!(
            history.contains(&format!("statefulset/{set} has no run")),
            "{history:?}"
        );
    }
}
