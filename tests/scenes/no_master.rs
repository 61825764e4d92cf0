//! Redis whose members all respond, and are all replicas.

use serde_json::json;

use crate::exec::prints;
use crate::postgres::on_three_nodes;
use crate::primary_volumes::dry_run;
use crate::recorded;
use crate::scene::Scene;

/// The start script sets the roles by ordinal. Only one member has data; the others have restarted.
fn roles_by_ordinal(with_data: usize) -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis.yaml"));
    scene.patch(
        "statefulsets/redis",
        json!({"metadata": {"annotations": null}}),
    );
    scene.exec(move |_, call| {
        let state = recorded("redis/7.0.15/healthy-redis-2.txt")
            .replace("config_file:/data/redis.conf", "config_file:")
            .replace("aof_enabled:1", "aof_enabled:0")
            .replace("appendonly\nyes", "appendonly\nno")
            .replace("link_status:up", "link_status:down")
            .replace(
                "master_replid:",
                &format!("master_replid:{}", call.ordinal()),
            );
        if call.ordinal() == with_data {
            return prints(state);
        }
        prints(state.replace("offset:518", "offset:0"))
    });
    scene
}

/// All members have the same data, and the sentinels report this host as the master.
fn with_sentinels(master: &'static str) -> Scene {
    let scene = on_three_nodes(include_str!("../cluster/workloads/redis-sentinel.yaml"));
    scene.exec(move |_, call| {
        if call.args() == ["sentinel"] {
            let state = recorded(&format!("redis/7.0.15/healthy-{}.sentinel.txt", call.pod));
            return prints(state.replacen("node-0.node", master, 1));
        }
        prints(
            recorded("redis/7.0.15/healthy-node-2.txt")
                .replace("link_status:up", "link_status:down"),
        )
    });
    scene
}

#[test]
fn the_master_of_the_template_is_promoted_without_a_declaration_or_an_override() {
    let scene = roles_by_ordinal(0);
    dry_run(
        &scene,
        "promote redis",
        0,
        "redis-0 has the data of all members",
    );
    dry_run(
        &scene,
        "promote redis --failover",
        4,
        "`kubectl stateful promote redis -n shop`",
    );
    let status = scene.run(&["status", "redis"]);
    assert!(
        status.contains("kubectl stateful promote redis"),
        "{status:?}"
    );
}

#[test]
fn an_empty_master_of_the_template_does_not_replace_the_data_of_a_replica() {
    let scene = roles_by_ordinal(1);
    dry_run(&scene, "promote redis", 4, "`REPLICAOF NO ONE` on redis-1");
    dry_run(&scene, "promote redis --to 1", 4, "may set a role");
}

#[test]
fn only_the_master_of_the_sentinels_is_promoted() {
    let scene = with_sentinels("node-1.node");
    dry_run(
        &scene,
        "promote node",
        0,
        "node-1 has the data of all members",
    );
    dry_run(&scene, "promote node --to 2", 4, "use --to node-1");
    dry_run(
        &scene,
        "promote node --failover",
        4,
        "`kubectl stateful promote node -n shop`",
    );
    dry_run(
        &with_sentinels("10.9.9.9"),
        "promote node",
        4,
        "SENTINEL MONITOR",
    );
}
