//! Redis: switchover and failover with and without Sentinel, rejoin of a failed master, removal of
//! a replica.

use kubectl_stateful::engine_api::{
    Promotion, Rejoin, RepairDetails, RepairRequest, SwitchoverDetails, SwitchoverPath,
};
use kubectl_stateful::model::{Outcome, RecipientKind, RecipientTable, Snapshot};
use kubectl_stateful::plan::{Effect, Undo};

use super::node::{COMMAND_TIMEOUT_SECONDS, Pod};
use super::program::{argv, result, stdout_of};
use super::set::{Fixture, StatefulSet, eventually};

pub(crate) const REDIS: Fixture = Fixture {
    engine: "redis",
    name: "redis",
    image: "redis:7",
    environment: &[
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "REDIS_PASSWORD=a-password",
    ],
    path: "/data",
    command: r#"
        cd /data
        if [ ! -s redis.conf ]; then
          printf '%s\n' 'appendonly yes' 'repl-diskless-sync-delay 0' 'repl-timeout 3' \
            'repl-ping-replica-period 1' >redis.conf
          if [ "$HOSTNAME" != redis-0 ]; then echo 'replicaof redis-0.redis 6379' >>redis.conf; fi
        fi
        exec docker-entrypoint.sh redis.conf --requirepass "$REDIS_PASSWORD" \
          --masterauth "$REDIS_PASSWORD""#,
    initialise: "",
    programs: "redis-cli",
    stop: "TERM",
};

/// The same with a sentinel in each pod.
pub(crate) const WITH_SENTINEL: Fixture = Fixture {
    name: "node",
    command: r#"
        cd /data
        if [ ! -s redis.conf ]; then
          printf '%s\n' 'repl-diskless-sync-delay 0' 'repl-timeout 3' \
            'repl-ping-replica-period 1' >redis.conf
          if [ "$HOSTNAME" != node-0 ]; then echo 'replicaof node-0.node 6379' >>redis.conf; fi
          printf '%s\n' 'port 26379' 'sentinel resolve-hostnames yes' \
            'sentinel announce-hostnames yes' \
            "sentinel announce-ip $HOSTNAME.node" 'sentinel monitor mymaster node-0.node 6379 2' \
            "sentinel auth-pass mymaster $REDIS_PASSWORD" \
              'sentinel down-after-milliseconds mymaster 5000' \
            'sentinel failover-timeout mymaster 10000' >sentinel.conf
        fi
        docker-entrypoint.sh sentinel.conf --sentinel &
        exec docker-entrypoint.sh redis.conf --requirepass "$REDIS_PASSWORD" \
          --masterauth "$REDIS_PASSWORD" \
          --replica-announce-ip "$HOSTNAME.node""#,
    ..REDIS
};

/// Runs a command with redis-cli.
#[track_caller]
pub(crate) fn redis_cli(set: &StatefulSet, ordinal: usize, command: &str) -> String {
    set.pods[ordinal].sh(&format!(
        "REDISCLI_AUTH=$REDIS_PASSWORD redis-cli {command}"
    ))
}

/// Keeps a frozen replica connected, however long the next script takes to start.
fn keep_connected(set: &StatefulSet) {
    for ordinal in 0..2 {
        assert_eq!(redis_cli(set, ordinal, "CONFIG SET repl-timeout 60"), "OK");
    }
}

/// Starts a StatefulSet with three keys.
pub(crate) fn start_with_data(fixture: &'static Fixture) -> StatefulSet {
    let set = StatefulSet::start(fixture);
    assert_eq!(redis_cli(&set, 0, "MSET a 1 b 2 c 3"), "OK");
    assert_eq!(redis_cli(&set, 0, "WAIT 2 5000"), "2");
    // After a full synchronization, Redis ignores SIGTERM until it has written this file.
    for ordinal in 1..3 {
        eventually("the append-only file is written", || {
            let info = redis_cli(&set, ordinal, "INFO persistence");
            let is_written = info.contains("aof_rewrite_in_progress:0")
                && info.contains("aof_rewrite_scheduled:0");
            if is_written { Ok(()) } else { Err(info) }
        });
    }
    set
}

#[test]
fn switchover_loses_no_data_and_survives_restarts() {
    let set = start_with_data(&REDIS);
    let without_role = || {
        let read = |pod: &Pod| pod.sh("grep -v ^replicaof /data/redis.conf");
        set.pods.iter().map(read).collect::<Vec<_>>()
    };
    let before = without_role();
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(redis_cli(&set, 1, "DBSIZE"), "3");
    assert_eq!(without_role(), before);
    for pod in &set.pods {
        // A server still responds while it shuts down.
        pod.sh(
            "old=$(cat /server); kill $old; while kill -0 $old 2>/dev/null; do sleep 0.05; done",
        );
    }
    set.wait_until_all_replicate_from(1);
    assert_eq!(redis_cli(&set, 1, "DBSIZE"), "3");
}

#[test]
fn switchover_works_with_busybox_and_a_read_only_root_file_system() {
    let mut set = start_with_data(&REDIS);
    set.use_busybox();
    set.remount_read_only("/");
    set.run_switchover(0, 1, SwitchoverPath::Auto);
}

#[test]
fn switchover_ignores_client_warnings() {
    let set = start_with_data(&REDIS);
    set.inject_client_warnings();
    set.run_switchover(0, 1, SwitchoverPath::Auto);
}

/// Returns the commands of the candidate and of the master that switch their roles.
fn commands_of_switch(promotion: &Promotion<SwitchoverDetails>) -> [Vec<String>; 2] {
    let Effect::Coordinate {
        waiter, trigger, ..
    } = &promotion.promote[0].effect
    else {
        panic!("{:?}", promotion.promote)
    };
    [argv(&waiter.operation), argv(&trigger.operation)]
}

#[test]
fn timeout_of_an_unresponsive_replica_leaves_the_master_in_place() {
    let set = start_with_data(&REDIS);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    set.run_steps(&promotion.before);
    let [waiter, mut trigger] = commands_of_switch(&promotion);
    let mut waiting = set.pods[1].spawn(&waiter, COMMAND_TIMEOUT_SECONDS);
    assert!(waiting.wait_until_ready());
    keep_connected(&set);
    set.pods[1].sh("kill -STOP $(cat /server)");
    // A replica that has acknowledged everything would be asked to take over at once, without a
    // timeout.
    assert_eq!(redis_cli(&set, 0, "SET d 3"), "OK");
    // The last argument but one is the timeout in milliseconds.
    "1000".clone_into(trigger.iter_mut().nth_back(1).unwrap());
    let outcome = result(&trigger, set.pods[0].run(&trigger, "act\n"));
    assert!(
        matches!(
            &outcome,
            Err(Outcome::Failed(why)) if why.contains("this server is still the master")
        ),
        "{outcome:?}"
    );
    assert_eq!(redis_cli(&set, 0, "SET d 4"), "OK");
    set.pods[1].sh("kill -CONT $(cat /server)");
    assert_eq!(
        result(&waiter, waiting.finish("")),
        Err(Outcome::Failed(
            "the candidate has not taken over".to_owned()
        ))
    );
    let Undo::PointOfNoReturn { by, .. } = &promotion.promote[0].undo else {
        panic!("{:?}", promotion.promote)
    };
    set.apply(&by.effect).unwrap();
    set.wait_until_all_replicate_from(0);
}

fn fail_master(set: &StatefulSet) {
    set.disconnect(0);
    // A stopped process would make every probe wait for its timeout.
    set.pods[0].sh("REDISCLI_AUTH=$REDIS_PASSWORD redis-cli CONFIG SET port 0");
    set.wait_until_disconnected(1);
}

#[test]
fn a_role_that_a_new_pod_would_lose_is_refused() {
    let mut set = start_with_data(&REDIS);
    set.remove_pvc_templates();
    assert_eq!(
        set.refusal("roleUndeclared"),
        "redis-0, redis-1 and redis-2 have no configuration file on a PVC"
    );
}

/// The candidate responds, but receives nothing.
#[test]
fn sentinels_get_no_request_before_the_candidate_has_caught_up() {
    let set = start_with_data(&WITH_SENTINEL);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(redis_cli(&set, 1, "CONFIG SET masterauth wrong"), "OK");
    assert_eq!(redis_cli(&set, 1, "CLIENT KILL TYPE master"), "1");
    assert_eq!(redis_cli(&set, 0, "SET d 4"), "OK");
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("node-0 accepts writes")
    );
    assert_eq!(
        fence_once(&set, &promotion),
        Err(Outcome::Again(
            "only 1 of its replicas have caught up".to_owned()
        ))
    );
    assert!(redis_cli(&set, 0, "INCR d").starts_with("NOREPLICAS"));
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("node-1 has not caught up")
    );
    set.undo(promotion.fence.iter());
    assert_eq!(redis_cli(&set, 0, "INCR d"), "5");
}

#[test]
fn the_fencing_waits_for_the_last_write_but_not_for_later_messages() {
    let set = start_with_data(&WITH_SENTINEL);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    keep_connected(&set);
    set.pods[1].sh("kill -STOP $(cat /server)");
    assert_eq!(redis_cli(&set, 0, "SET d 4"), "OK");
    assert!(matches!(
        fence_once(&set, &promotion),
        Err(Outcome::Again(_))
    ));
    set.pods[1].sh("kill -CONT $(cat /server)");
    set.run_steps(&promotion.fence);
    assert_eq!(redis_cli(&set, 1, "GET d"), "4");
    // The replica responds, but does not apply the next message.
    assert_eq!(redis_cli(&set, 1, "CLIENT PAUSE 60000 WRITE"), "OK");
    assert_eq!(redis_cli(&set, 0, "PUBLISH news 1"), "0");
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("replica-priority of node-1 is 100")
    );
    set.apply(&promotion.before.last().unwrap().effect).unwrap();
    assert_eq!(set.unmet(&promotion.promote[0].requires), "[]");
    assert_eq!(
        redis_cli(&set, 0, "CONFIG SET min-replicas-max-lag 0"),
        "OK"
    );
    assert!(
        set.unmet(&promotion.promote[0].requires)
            .contains("node-0 accepts writes")
    );
}

fn fence_once(
    set: &StatefulSet,
    promotion: &Promotion<SwitchoverDetails>,
) -> Result<String, Outcome> {
    let Effect::Command { operation, .. } = &promotion.fence[0].effect else {
        panic!("{:?}", promotion.fence)
    };
    result(&argv(operation), set.pods[0].run(&argv(operation), ""))
}

#[test]
fn a_candidate_that_would_evict_keys_or_persists_less_is_refused() {
    let set = start_with_data(&REDIS);
    for (settings, expected) in [
        ("maxmemory 100kb", "of data"),
        ("maxmemory 1gb", "less than on redis-0"),
        ("maxmemory 0 appendonly no", "appendonly is off on redis-1"),
    ] {
        assert_eq!(redis_cli(&set, 1, &format!("CONFIG SET {settings}")), "OK");
        let refusal = set.refusal("durability");
        assert!(refusal.contains(expected), "{refusal}");
    }
}

#[test]
fn no_replica_resyncs_from_a_new_master_that_has_restarted_with_an_old_snapshot() {
    let mut set = start_with_data(&REDIS);
    for (ordinal, command) in [
        (1, "CONFIG SET appendonly no"),
        (2, "CONFIG SET appendonly no"),
        (1, "SAVE"),
        (0, "SET d 4"),
    ] {
        assert_eq!(redis_cli(&set, ordinal, command), "OK");
    }
    eventually("the write", || {
        Some(redis_cli(&set, 1, "GET d"))
            .filter(|value| value != "4")
            .map_or(Ok(()), Err)
    });
    fail_master(&set);
    let promotion = set.plan_failover(0, 1);
    set.run_steps(&promotion.promote);
    set.restart(1);
    set.wait_for_role(1, kubectl_stateful::model::Role::Primary);
    assert!(
        set.unmet(&promotion.promote[0].ensures)
            .contains("redis-1 has restarted")
    );
}

/// The candidate ignores the sentinel, and could obey it at any time.
#[test]
fn the_master_stays_fenced_while_a_sentinel_waits_for_the_promotion() {
    let set = start_with_data(&WITH_SENTINEL);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    set.run_steps(promotion.before.iter().chain(&promotion.fence));
    assert_eq!(
        redis_cli(&set, 1, "ACL SETUSER default -slaveof -replicaof"),
        "OK"
    );
    set.apply(&promotion.promote[0].effect).unwrap();
    assert!(
        set.unmet(&promotion.promote[0].reversed().unwrap().ensures)
            .contains("is running a failover")
    );
    set.undo(promotion.fence.iter().chain(&promotion.promote));
    assert_eq!(redis_cli(&set, 0, "SET d 4"), "OK");
}

#[test]
fn failed_master_becomes_a_replica_by_its_configuration_file() {
    let mut set = start_with_data(&REDIS);
    fail_master(&set);
    let promotion = set.plan_failover(0, 1);
    set.undo(promotion.promote.iter());
    let rejoin = set.run_failover(0, &promotion).unwrap();
    set.rejoin(0, &rejoin).unwrap();
    set.wait_until_all_replicate_from(1);
    assert_eq!(redis_cli(&set, 0, "DBSIZE"), "3");
}

#[test]
fn failover_is_not_undone_after_a_restart_of_the_candidate() {
    let mut set = start_with_data(&REDIS);
    fail_master(&set);
    let promotion = set.plan_failover(0, 1);
    set.restart(1);
    let Undo::PointOfNoReturn { by, .. } = &promotion.promote[0].undo else {
        panic!("{:?}", promotion.promote)
    };
    let refusal = format!("{:?}", set.apply(&by.effect));
    assert!(refusal.contains("this server has restarted"), "{refusal}");
}

#[test]
fn failed_master_without_a_persistent_configuration_becomes_a_replica() {
    let mut set = start_with_data(&REDIS);
    fail_master(&set);
    set.remove_pvc_templates();
    let promotion = set.plan_failover(0, 1);
    assert!(set.run_failover(0, &promotion).is_none());
    set.restart(0);
    let Some(Rejoin::DemoteOnReturn(demote)) = promotion.details.rejoin else {
        panic!("no step")
    };
    set.run_steps([&*demote]);
    set.wait_until_all_replicate_from(1);
}

#[test]
fn sentinels_promote_the_candidate_and_forget_a_removed_replica() {
    let mut set = start_with_data(&WITH_SENTINEL);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    set.wait_until_all_replicate_from(1);
    assert_eq!(redis_cli(&set, 1, "DBSIZE"), "3");
    set.remove_last();
}

#[test]
fn members_start_again_with_their_settings_after_sentinels_have_rewritten_their_files() {
    let mut set = start_with_data(&WITH_SENTINEL);
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    let candidate = set.pods[1].sh("cat /data/redis.conf");
    assert!(candidate.contains("CONFIG REWRITE"), "{candidate}");
    assert!(candidate.contains("replica-priority 100"), "{candidate}");

    for ordinal in 0..3 {
        // The restart of the master must not cause a failover.
        let command = "-p 26379 SENTINEL SET mymaster down-after-milliseconds 60000";
        assert_eq!(redis_cli(&set, ordinal, command), "OK");
    }
    for ordinal in 0..3 {
        set.restart(ordinal);
    }
    set.wait_until_all_replicate_from(1);
}

#[test]
fn a_fence_that_a_sentinel_has_saved_ends_in_the_file_too() {
    let set = start_with_data(&WITH_SENTINEL);
    assert_eq!(
        redis_cli(&set, 0, "CONFIG SET min-replicas-max-lag 0"),
        "OK"
    );
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    set.run_steps(&promotion.fence);
    assert_eq!(redis_cli(&set, 0, "CONFIG REWRITE"), "OK");
    set.undo(promotion.fence.iter());
    assert_eq!(
        set.pods[0].sh("grep ^min-replicas /data/redis.conf"),
        "min-replicas-max-lag 0\nmin-replicas-to-write 0"
    );
}

#[test]
fn sentinels_list_the_old_master_once_although_it_announces_another_host() {
    let set = start_with_data(&WITH_SENTINEL);
    assert_eq!(
        redis_cli(&set, 0, "CONFIG SET replica-announce-ip node-0"),
        "OK"
    );
    set.run_switchover(0, 1, SwitchoverPath::Auto);
    for ordinal in 0..3 {
        let replicas = redis_cli(&set, ordinal, "-p 26379 SENTINEL REPLICAS mymaster");
        assert!(
            replicas.contains("node-0:6379") && !replicas.contains("node-0.node"),
            "{replicas}"
        );
    }
}

fn plan_repair(set: &StatefulSet) -> Promotion<RepairDetails> {
    let request = RepairRequest {
        workload: &set.workload,
        primary: set.server(0),
        replicas: vec![set.server(1), set.server(2)],
        fenced: None,
        has_leftovers: false,
    };
    let plan = set.engine.promoter.as_ref().unwrap().repair;
    set.with_answers(|answers| plan(answers, &request)).unwrap()
}

/// Makes all sentinels monitor another host, as the refusal of a repair describes it.
fn monitor(set: &StatefulSet, host: &str) {
    for command in [
        "REMOVE mymaster",
        &format!("MONITOR mymaster {host} 6379 2"),
        "SET mymaster auth-pass a-password",
    ] {
        for ordinal in 0..3 {
            assert_eq!(
                redis_cli(set, ordinal, &format!("-p 26379 SENTINEL {command}")),
                "OK"
            );
        }
    }
}

#[test]
fn a_master_that_replicates_from_itself_is_promoted_once_its_sentinels_monitor_it() {
    let set = start_with_data(&WITH_SENTINEL);
    assert_eq!(redis_cli(&set, 0, "REPLICAOF node-0.node 6379"), "OK");
    monitor(&set, "10.0.0.99");
    let refusal = format!("{:?}", plan_repair(&set).objections);
    assert!(refusal.contains("SENTINEL MONITOR"), "{refusal}");

    monitor(&set, "node-0.node");
    let repair = plan_repair(&set);
    assert!(repair.objections.is_empty(), "{:?}", repair.objections);
    set.run_steps(repair.promote.iter().chain(&repair.after));
    set.wait_until_all_replicate_from(0);
    assert_eq!(redis_cli(&set, 0, "INCR c"), "4");
}

/// With a quorum of 4, three sentinels do not start a failover themselves.
#[test]
fn sentinel_without_quorum_fails_over_on_request() {
    let mut set = start_with_data(&WITH_SENTINEL);
    for ordinal in 0..3 {
        assert_eq!(
            redis_cli(&set, ordinal, "-p 26379 SENTINEL SET mymaster quorum 4"),
            "OK"
        );
        // A sentinel discovers replicas every 10 s, and only through the master.
        let knows_replicas = |_| {
            std::thread::sleep(std::time::Duration::from_millis(200));
            redis_cli(&set, ordinal, "-p 26379 SENTINEL MASTER mymaster").contains("num-slaves\n2")
        };
        assert!(
            (0..300).any(knows_replicas),
            "the sentinel of node-{ordinal} has not found both replicas"
        );
    }
    fail_master(&set);
    let promotion = set.plan_failover(0, 1);
    assert!(set.run_failover(0, &promotion).is_none());
    set.restart(0);
    set.wait_until_all_replicate_from(1);
}

#[test]
fn the_end_of_a_fence_changes_no_other_value() {
    let set = start_with_data(&WITH_SENTINEL);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(
        redis_cli(&set, 0, "CONFIG SET min-replicas-to-write 1"),
        "OK"
    );
    set.undo(promotion.fence.iter());
    assert!(redis_cli(&set, 0, "CONFIG GET min-replicas-to-write").ends_with("\n1"));
}

/// The master asks a replica that has acknowledged everything at once, and waits for it without a
/// timeout.
#[test]
fn roles_are_saved_if_the_candidate_takes_over_after_the_command_has_ended() {
    let mut set = start_with_data(&REDIS);
    let promotion = set.plan_switchover(0, 1, SwitchoverPath::Auto);
    assert_eq!(
        redis_cli(
            &set,
            0,
            "CONFIG SET repl-ping-replica-period 100 repl-timeout 200"
        ),
        "OK"
    );
    assert_eq!(redis_cli(&set, 1, "CONFIG SET repl-timeout 200"), "OK");
    std::thread::sleep(std::time::Duration::from_secs(2));
    let [waiter, trigger] = commands_of_switch(&promotion);
    let mut waiting = set.pods[1].spawn(&waiter, COMMAND_TIMEOUT_SECONDS);
    assert!(waiting.wait_until_ready());
    set.pods[1].sh("kill -STOP $(cat /server)");
    let argv: Vec<String> = trigger
        .iter()
        .map(|word| word.replace("wait_for_end 50", "wait_for_end 2"))
        .collect();
    let outcome = result(&argv, set.pods[0].run(&argv, "act\n"));
    assert_eq!(
        outcome,
        Err(Outcome::Unknown(
            "the failover is still in progress".to_owned()
        ))
    );
    set.pods[0].sh("grep ^replicaof /data/redis.conf");
    set.pods[1].sh("kill -CONT $(cat /server)");
    set.pods[0].sh(
        "timeout 20 sh -c 'until grep \"^replicaof redis-1\" /data/redis.conf; do sleep 0.1; done'",
    );
    result(&waiter, waiting.finish("")).unwrap();
    set.restart(1);
    set.wait_for_role(1, kubectl_stateful::model::Role::Primary);
}

/// Connects to the master from the last pod, and stays connected after these commands.
fn connect(set: &StatefulSet, commands: &str, listed_as: &str) {
    set.pods[2].sh(&format!(
        r"(exec 5<>/dev/tcp/redis-0/6379; printf '{commands}\n' >&5; sleep 300) <&- &>/dev/null &"
    ));
    eventually("the client", || {
        let clients = redis_cli(set, 0, "CLIENT LIST");
        if clients.contains(listed_as) {
            Ok(())
        } else {
            Err(clients)
        }
    });
}

/// Probes the master, as if Kubernetes declared this pod as a sentinel.
fn probe_with_sentinel_pod(set: &StatefulSet, ordinal: usize) -> String {
    let mut sentinel = set.models[ordinal].clone();
    "Running".clone_into(&mut sentinel.phase);
    let namespace = Snapshot {
        pods: vec![sentinel],
        ..Snapshot::default()
    };
    let table = RecipientTable::new(RecipientKind::Sentinels, &namespace, |_| true);
    let probes = set
        .engine
        .probes(&set.workload, &set.models[0], &"main".into());
    stdout_of(set.pods[0].run(&table.add_to(&probes[0].argv), "")).unwrap()
}

#[test]
fn a_sentinel_gets_the_password_only_after_its_own_login_and_in_a_sentinel_pod() {
    let set = StatefulSet::start(&REDIS);
    // This server records each login with another password than its own.
    set.pods[2].sh(
        "cd /tmp; redis-server --port 26379 --requirepass other --daemonize yes
        until redis-cli -p 26379 PING; do sleep 0.1; done",
    );
    let has_password = || {
        set.pods[2]
            .sh("REDISCLI_AUTH=other redis-cli -p 26379 ACL LOG")
            .contains("auth")
    };

    for name in ["sentinel-1-cmd", "sentinel-1-pubsub", "kubectl-stateful"] {
        connect(&set, &format!(r"HELLO 2 SETNAME {name}\nSUBSCRIBE a"), name);
    }
    redis_cli(&set, 0, "ACL SETUSER app on nopass +@all -@admin");
    connect(
        &set,
        "HELLO 2 AUTH app a SETNAME sentinel-2-cmd",
        "user=app",
    );
    let output = probe_with_sentinel_pod(&set, 2);
    assert!(
        output.contains("== clients\n4\n== sentinels\n0\n"),
        "{output}"
    );
    assert!(!has_password());

    let login = r"AUTH a-password\nCLIENT SETNAME sentinel-3-pubsub\nSUBSCRIBE a";
    connect(&set, login, " sub=1 ");
    assert!(probe_with_sentinel_pod(&set, 1).contains("\n== withheld@"));
    assert!(!has_password());

    probe_with_sentinel_pod(&set, 2);
    assert!(has_password());
}
