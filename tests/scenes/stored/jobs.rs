//! One job for each command that changes something, with the scene in which it is recorded.

use serde_json::{Value, json};

use crate::disks::scheduled_scene;
use crate::exchange_sweep::one_local_volume;
use crate::exec::{Call, prints};
use crate::postgres::on_three_nodes;
use crate::redis_configuration::answer;
use crate::scene::Scene;

const MIGRATE: &str = "migrate db-0 --to node-4 --allow unknown-role";

const FAILOVER: &str = "promote db --to db-1 --failover --accept-loss any --allow node-off";

const SCALE_DOWN: &str = "scale-down db --by 1";

pub(super) struct Job {
    pub(super) name: &'static str,
    /// A replay takes the answers of the servers from it, and replaces all else.
    pub(super) scene: fn() -> Scene,
    pub(super) set: &'static str,
    /// All but the last one only prepare the scene.
    pub(super) commands: &'static [&'static str],
    /// The last command is killed once after each of so many parts of its writes, but the last.
    pub(super) parts: usize,
}

const fn job(
    name: &'static str,
    scene: fn() -> Scene,
    set: &'static str,
    commands: &'static [&'static str],
    parts: usize,
) -> Job {
    Job {
        name,
        scene,
        set,
        commands,
        parts,
    }
}

#[rustfmt::skip]
pub(super) const JOBS: [Job; 18] = [
    job("scale-down", one_local_volume, "db", &[SCALE_DOWN], 2),
    job("local-journal", one_local_volume, "db", &["scale-down db --by 1 --journal local"], 3),
    job("scale-up", generic, "q", &["scale-up q --by 2"], 2),
    job("switchover", redis, "redis", &["promote redis --to 1"], 3),
    job("exchange", one_local_volume, "db", &["promote db --to db-1"], 5),
    job("failover", dead_node, "db", &[FAILOVER], 3),
    job("migrate", movable, "db", &[MIGRATE], 4),
    job("undo", one_local_volume, "db", &[SCALE_DOWN, "undo db"], 2),
    job("cleanup", movable, "db", &[MIGRATE, "cleanup db-0"], 2),
    job("rebuild", cloning, "db", &["rebuild db-1"], 3),
    job("adopt", crate::adopt::beside_released_volume, "db", &["adopt db-0 --from pv/old"], 4),
    job("debug", crate::debug::single, "db", &["debug db-0 --copy"], 3),
    job("drain", one_local_volume, "db", &["drain node-3"], 3),
    job("restart", one_local_volume, "db", &["restart db-2"], 2),
    job("rollout", crate::restart::changed_template, "q", &["rollout q --allow unknown-role"], 2),
    job("resize-volumes", expandable, "q", &["resize q --size 20Gi"], 4),
    job("resize-memory", crate::resize::with_larger_revision, "q", &["resize q --memory 2Gi"], 2),
    job("recreate", crate::upgrades::before_upgrade, "db", &["recreate db -f upgrade.yaml"], 3),
];

fn generic() -> Scene {
    Scene::new("q", "busybox:1.37", 2)
}

fn expandable() -> Scene {
    crate::resize::expandable("online")
}

fn movable() -> Scene {
    scheduled_scene(&["data"])
}

pub(super) fn dead_node() -> Scene {
    let scene = one_local_volume();
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    scene
}

fn cloning() -> Scene {
    let scene = one_local_volume();
    scene.cluster(|cluster| cluster.replication.as_mut().unwrap().has_init_clone = true);
    crate::dead_ends::answer_clone_helper(&scene);
    scene
}

/// What a server has been told is a mark on its pod, so that a recording has it.
fn redis() -> Scene {
    let scene = on_three_nodes(include_str!("../../cluster/workloads/redis.yaml"));
    scene.exec(|cluster, call| {
        let pod = format!("pods/{}", call.pod);
        let mut mark = |key: &str| {
            cluster.change(&pod, json!({"metadata": {"annotations": {key: "yes"}}}));
        };
        if call.args().contains(&"10000") {
            mark("scenes/fenced");
        }
        if call.argv[2].contains("REPLICAOF NO ONE") || call.argv[2].contains("FAILOVER") {
            mark("scenes/switched");
        }
        let has_mark = |pod: &Value, key: &str| pod["metadata"]["annotations"][key].is_string();

        let pods = cluster.all("pods");
        if !pods.iter().any(|pod| has_mark(pod, "scenes/switched")) {
            let mut answer = answer(call, "", "")?;
            if has_mark(cluster.find(&pod)?, "scenes/fenced") {
                answer.stdout = answer
                    .stdout
                    .replace("min-replicas-to-write\n0", "min-replicas-to-write\n10000")
                    .replace("role:master", "min_slaves_good_slaves:2\nrole:master");
            }
            return Some(answer);
        }

        // redis-0 and redis-1 have each other's answer, but stay the same processes.
        let counterpart = Call {
            pod: format!("redis-{}", [1, 0, 2][call.ordinal()]),
            ..call.clone()
        };
        let process = |state: &str| {
            let line = state.lines().find(|line| line.starts_with("run_id:"));
            line.unwrap().to_owned()
        };
        let (own, state) = (answer(call, "", "")?, answer(&counterpart, "", "")?);
        let state = state
            .stdout
            .replace(&process(&state.stdout), &process(&own.stdout))
            .replace("host:redis-0", "host:redis-1")
            .replace("10.0.0.2", "10.0.0.1");
        prints(state)
    });
    scene
}
