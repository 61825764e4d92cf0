//! Redis with values that exist only in memory, and with hardened servers.

use serde_json::json;

use crate::exec::{Answer, Call, fails, prints, refuses};
use crate::postgres::on_three_nodes;
use crate::recorded;
use crate::redis_save::is_save;
use crate::report::finding;
use crate::scene::{Scene, steps_of};

const AS_STARTED: &str = "== next-start\nsame\n";
const IN_MEMORY: &str =
    "user\tapp\tmemory\tnow\tactive\thunter2\nsetting\tmodule:search\tmemory\tnever\tactive\t1\n";

/// redis-0 stays the master. All answers have the `sections`, and only redis-0 has the `entries`.
fn redis(sections: &'static str, entries: &'static str) -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    let mut sections = sections.to_owned();
    scene.exec(move |_, call| {
        if is_save(call) {
            sections += "== last-snapshot\ndone\n";
        }
        answer(call, &sections, entries)
    });
    scene
}

fn state(call: &Call, sections: &str) -> String {
    let files = "== dir\ndir\n/data\n== dbfilename\ndbfilename\ndump.rdb\n";
    recorded(&format!("redis/7.0.15/healthy-{}.txt", call.pod))
        .replace("10.102.131.9", "10.0.0.2")
        .replace("10.102.129.9", "10.0.0.3")
        .replace("== end", &format!("{files}{sections}== end"))
}

pub(crate) fn answer(call: &Call, sections: &str, entries: &str) -> Option<Answer> {
    let mut state = state(call, sections);
    if call.argv[2].contains("== configuration") {
        state += "\n== configuration\n";
        if call.ordinal() == 0 {
            state += entries;
        }
        state += "== end\n";
    }
    prints(state)
}

/// Asserts that a plan has effects with these texts, in this order.
#[track_caller]
fn assert_order(scene: &Scene, command: &[&str], texts: &[&str]) {
    let plan = scene.plan(command);
    assert!(!plan.to_string().contains("hunter2"));
    let steps = steps_of(&plan);
    let mut effects = steps
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["effect"].to_string());
    for text in texts {
        assert!(
            effects.any(|effect| effect.contains(text)),
            "{text}: {steps}"
        );
    }
}

#[test]
fn an_exchange_tests_logins_and_restores_the_memory_of_both_members() {
    assert_order(
        &redis("== next-start\nsame\n== login\nyes\n", IN_MEMORY),
        &["promote", "redis", "--to", "1"],
        &[
            "configure redis-1 like redis-0: user app",
            "unsaved configuration of redis-0",
            "unsaved configuration of redis-1",
            "redis-2 can log in to redis-0",
            "redis.fence",
            "saved configuration on redis-0",
            "saved configuration on redis-1",
        ],
    );
}

#[test]
fn a_reconfigured_master_restarts_without_an_override_and_keeps_its_users() {
    let scene = redis("== next-start\neither\n", IN_MEMORY);
    let shown = scene
        .run(&["restart", "redis-0", "--dry-run"])
        .expect_exit(0);
    assert!(
        shown.contains("LOST from the memory of redis-0: module:search"),
        "{shown:?}"
    );

    let done = scene
        .run(&["restart", "redis-0", "--yes", "--timeout=20s"])
        .expect_exit(0);
    for step in [
        "save the unsaved configuration of redis-0",
        "pause writes on redis-0, and save its data",
        "apply the saved configuration on redis-0",
    ] {
        assert!(done.contains(step), "{done:?}");
    }
}

#[test]
fn a_restarted_master_gets_its_users_before_its_replicas_are_awaited() {
    let shown = redis(AS_STARTED, IN_MEMORY)
        .run(&["restart", "redis-0", "--dry-run", "-o", "wide"])
        .expect_exit(0);
    let (_, rest) = shown.stdout.rsplit_once("apply the saved").unwrap();
    let (restore, _) = rest.split_once("compare the configuration").unwrap();
    assert!(restore.contains("redis-1"), "{shown:?}");
}

#[test]
fn debug_restores_the_memory_after_the_shell() {
    assert_order(
        &redis(AS_STARTED, IN_MEMORY),
        &["debug", "redis-0", "--allow", "downtime"],
        &[
            "redis.save-configuration",
            "evict",
            "shell",
            "redis.restore-configuration",
        ],
    );
}

#[test]
fn a_migration_restores_the_memory_as_soon_as_the_member_runs() {
    let scene = redis(AS_STARTED, IN_MEMORY);
    scene.cluster(|cluster| cluster.make_node("node-4"));
    assert_order(
        &scene,
        &[
            "migrate", "redis-0", "--to", "node-4", "--allow", "downtime",
        ],
        &[
            "redis.save-configuration",
            "evict",
            "redis.restore-configuration",
            "redis.check-keys",
            "finalize",
        ],
    );
}

#[test]
fn a_master_that_cannot_write_both_files_is_not_restarted() {
    let scene = redis("== next-start\neither\n== without-config\nyes\n", "");
    let refused = scene
        .run(&["restart", "redis-0", "--dry-run"])
        .expect_exit(4);
    assert!(refused.contains("data-loss"), "{refused:?}");
}

#[test]
fn the_fix_for_the_taint_of_another_run_is_to_wait() {
    let scene = redis(AS_STARTED, "");
    let pod = scene.object("pods/redis-1");
    let node = format!("nodes/{}", pod["spec"]["nodeName"].as_str().unwrap());
    let taint = json!({"key": "kubectl-stateful.io/migrating-one", "effect": "NoSchedule"});
    scene.patch(&node, json!({"spec": {"taints": [taint]}}));
    let promote = ["promote", "redis", "--to", "1", "--dry-run"];
    let refused = scene.run(&promote).expect_exit(4);
    assert!(refused.contains("wait until the run"), "{refused:?}");

    scene.patch(&node, json!({"spec": {"taints": null}}));
    scene.run(&promote).expect_exit(0);
}

#[test]
fn the_taint_of_another_run_is_no_reason_to_leave_the_replica_down() {
    let scene = redis(AS_STARTED, "");
    let pod = scene.object("pods/redis-0");
    let node = format!("nodes/{}", pod["spec"]["nodeName"].as_str().unwrap());
    let promote = ["promote", "redis", "--to", "1", "--dry-run"];
    for (key, stays_down) in [("kubectl-stateful.io/migrating-one", false), ("gpu", true)] {
        let taint = json!({"key": key, "effect": "NoSchedule"});
        scene.patch(&node, json!({"spec": {"taints": [taint]}}));
        let plan = scene.run(&promote).expect_exit(0);
        assert_eq!(
            plan.contains("does not start again"),
            stays_down,
            "{plan:?}"
        );
    }
}

#[test]
fn replicas_count_towards_maxclients() {
    let scene = redis("== connections\nconnected_clients:9\nmaxclients:10\n", "");
    let report = scene.status("redis");
    let found = finding(&report, "connections-exhausted").to_string();
    assert!(
        found.contains("redis-0") && found.contains("maxclients"),
        "{found}"
    );
}

#[test]
fn a_master_whose_container_has_restarted_saves_both_files_and_its_keys_are_checked() {
    let scene = redis(AS_STARTED, "");
    let command = ["restart", "redis-0", "--dry-run", "-o", "wide"];
    let shown = scene.run(&command).expect_exit(0);
    assert!(shown.contains("redis-0 has loaded its keys"), "{shown:?}");
    assert!(!shown.contains("BGSAVE"), "{shown:?}");

    let mut states = scene.object("pods/redis-0")["status"]["containerStatuses"].clone();
    states[0]["restartCount"] = json!(1);
    scene.patch(
        "pods/redis-0",
        json!({"status": {"containerStatuses": states}}),
    );
    let shown = scene.run(&command).expect_exit(0);
    for text in [
        "leave a snapshot on the volume of redis-0",
        "pause writes on redis-0, and save its data",
        "delete spare files",
    ] {
        assert!(shown.contains(text), "{shown:?}");
    }
}

#[test]
fn an_exchange_with_an_append_only_file_saves_in_its_pause_only_if_that_setting_may_change() {
    let command = ["promote", "redis", "--to", "1"];
    assert_order(
        &redis("== next-start\neither\n", ""),
        &command,
        &[
            "redis.write-spare",
            "redis.fence",
            "redis.count-keys",
            "redis.save-candidate",
            "redis.check-keys",
        ],
    );
    let plan = redis(AS_STARTED, "").plan(&command).to_string();
    assert!(!plan.contains("BGSAVE"), "{plan}");
}

#[test]
fn an_exchange_names_the_snapshot_that_stays() {
    let scene = redis(AS_STARTED, "");
    scene.exec(|_, call| {
        let mut answer = answer(call, AS_STARTED, "")?;
        answer.stdout = answer.stdout.replace("appendonly\nyes", "appendonly\nno");
        Some(answer)
    });
    assert_order(
        &scene,
        &["promote", "redis", "--to", "1"],
        &["redis.fence", "(BGSAVE); it stays on the volume"],
    );
}

#[test]
fn edits_and_a_replication_password_are_named_as_lost() {
    let entries = "edits\tredis.conf\tmemory\tnever\tactive\t-\n\
                   local\tmasterauth\tmemory\tnever\tactive\t-\n";
    let plan = redis(AS_STARTED, entries)
        .plan(&["promote", "redis", "--to", "1"])
        .to_string();
    let lost = "LOST from the memory of redis-0: any edits of redis.conf and masterauth";
    assert!(plan.contains(lost), "{plan}");
    assert!(
        !plan.contains("EXCHANGED") && !plan.contains("NOT carried"),
        "{plan}"
    );
}

#[test]
fn a_failover_continues_if_the_memory_of_its_candidate_cannot_be_saved() {
    let scene = redis(AS_STARTED, "");
    scene.exec(|_, call| {
        if call.ordinal() == 0 {
            return fails("Could not connect to Redis at 127.0.0.1:6379: Connection refused");
        }
        if call.argv[2].contains("start:keys $keys") {
            return refuses("cannot write /data");
        }
        let mut answer = answer(call, AS_STARTED, "")?;
        answer.stdout = answer
            .stdout
            .replace("master_link_status:up", "master_link_status:down")
            .replace(
                "== configuration\n",
                &format!("== configuration\n{IN_MEMORY}"),
            );
        Some(answer)
    });
    let line = "promote redis --failover --to 1 --accept-loss any --yes";
    // The scene cannot complete an exchange, so only the first steps count.
    let output = scene.run(&line.split(' ').collect::<Vec<_>>());
    for text in [
        "could not save the unsaved configuration of redis-1",
        "fence redis-0: unbind its volumes, and keep them: done",
    ] {
        assert!(output.contains(text), "{output:?}");
    }
}

#[test]
fn both_kinds_of_switchover_name_the_script_cache() {
    let scene = redis(AS_STARTED, "cache\tscript\tmemory\tnever\tactive\t-\n");
    let plan = || {
        scene
            .run(&["promote", "redis-1", "--dry-run"])
            .expect_exit(0)
    };
    assert!(plan().contains("LOST from the memory of redis-0: the script cache"));

    let annotations = json!({"kubectl-stateful.io/keeps-role": "true"});
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": annotations}}),
    );
    let shown = plan();
    assert!(
        shown.contains("NOT carried over: the script cache"),
        "{shown:?}"
    );
}

#[test]
fn a_rebuild_names_the_values_that_the_replica_loses() {
    let scene = redis(AS_STARTED, IN_MEMORY);
    scene.exec(|_, call| {
        let mut state = state(call, AS_STARTED);
        if call.argv[2].contains("== configuration") {
            state = format!("{state}\n== configuration\n{IN_MEMORY}== end\n");
        }
        prints(state)
    });
    let plan = scene
        .run(&["rebuild", "redis-2", "--dry-run"])
        .expect_exit(0);
    assert!(plan.contains("LOST from the memory of redis-2"), "{plan:?}");
}
