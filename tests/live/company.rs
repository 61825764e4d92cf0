//! What an exchange of volumes meets on a company's cluster, beyond the conditions of all tests.
//! It either gets done, or is refused before anything has changed.

use serde_json::{Value, json};

use crate::exchange::{
    assert_settled, exchange_with, fail_over, install, mariadb, postgres, redis, volume_of,
};
use crate::migrate::migrate_member;
use crate::support::{
    ClusterObject, Database, Dialect, Job, MARIADB, Oracle, POSTGRES, REDIS, Running, VolumeWatch,
    codes, eventually, field, proves, run, volume_state, with_archive, workload,
};

const EXCHANGE: &str = "promote db --to 1";

/// A step after the point of no return, while both members are down.
const IN_THE_PAUSE: &str = "give db-0 the volumes of db-1";

/// The spec of somebody else's pod on the node of a member.
fn pod_beside(db: &Database, ordinal: u32, script: &str) -> Value {
    json!({
        "nodeSelector": {"kubernetes.io/hostname": db.node_of(ordinal).name},
        "restartPolicy": "Never",
        "terminationGracePeriodSeconds": 1,
        "containers": [{
            "name": "main",
            "image": "docker.io/library/busybox:1",
            "command": ["sh", "-c", script],
        }],
    })
}

/// The spec of a pod that reads the PVC of the primary.
fn backup_pod(db: &Database, script: &str) -> Value {
    let claim = json!({"claimName": format!("data-{}", db.pod(0))});
    let mut spec = pod_beside(db, 0, script);
    spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": claim}]);
    spec["containers"][0]["volumeMounts"] =
        json!([{"name": "data", "mountPath": "/data", "readOnly": true}]);
    spec
}

fn start_pod(db: &Database, name: &str, spec: &Value) {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    db.namespace.apply(&pod.to_string());
    db.namespace
        .until_field(&format!("pod/{name}"), "{.status.phase}", "Running");
}

/// Sets limits of the quota, and waits until they apply.
fn set_quota(db: &Database, limits: &str) {
    let quota = "resourcequota/team";
    db.namespace
        .patch(quota, &format!(r#"{{"spec": {{"hard": {limits}}}}}"#));
    let wanted = db.namespace.field(quota, "{.spec.hard}");
    db.namespace.until_field(quota, "{.status.hard}", &wanted);
}

/// The finished pod of a backup names the PVC of the primary, and the quota has no room for another
/// pod or PVC. The pod stays for whatever the test does next.
fn exchange_despite_harmless_obstacles(db: &Database) {
    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "backup"},
        "spec": {"template": {"spec": backup_pod(db, "ls /data")}},
    });
    db.namespace.apply(&job.to_string());
    db.kubectl("wait job/backup --for=condition=Complete --timeout=240s");

    let usual = db.namespace.field("resourcequota/team", "{.spec.hard}");
    set_quota(db, r#"{"pods": "4", "persistentvolumeclaims": "3"}"#);
    exchange_with(db, 1);
    set_quota(db, &usual);
}

#[test]
fn postgresql_is_exchanged_despite_a_finished_job_and_a_full_quota() {
    let db = install(POSTGRES, "company", &with_archive(&postgres("local-path")));
    let oracle = Oracle::begin(&db.namespace, Dialect::POSTGRES, "db-0.db");
    let volume_watch = VolumeWatch::begin(&db.namespace);
    exchange_despite_harmless_obstacles(&db);
    oracle.assert_same("an exchange");
    volume_watch.assert_never_at_risk();
}

#[test]
fn mariadb_is_exchanged_failed_over_and_migrated() {
    let db = install(MARIADB, "company", &mariadb());
    let oracle = Oracle::begin(&db.namespace, Dialect::MYSQL, "maria-0.maria");
    let volume_watch = VolumeWatch::begin(&db.namespace);
    exchange_despite_harmless_obstacles(&db);
    oracle.assert_announced(Job::Planned, "an exchange");
    fail_over(&db);
    oracle.assert_announced(Job::Failover, "a failover");
    proves(migrate_member(&db.namespace, "maria-2", &[]));
    db.assert_healthy("a migration");
    oracle.assert_same("a migration");
    volume_watch.assert_never_at_risk();
}

#[test]
fn redis_is_exchanged_and_failed_over() {
    let db = install(REDIS, "company", &redis("local-path"));
    let oracle = Oracle::begin(&db.namespace, Dialect::REDIS, "redis-0.redis");
    let volume_watch = VolumeWatch::begin(&db.namespace);
    exchange_despite_harmless_obstacles(&db);
    oracle.assert_announced(Job::Planned, "an exchange");
    fail_over(&db);
    oracle.assert_announced(Job::Failover, "a failover");
    volume_watch.assert_never_at_risk();
}

/// Everything that a run would change about the members.
fn member_objects(db: &Database) -> Vec<String> {
    let state =
        "{.metadata['uid','finalizers','deletionTimestamp','labels','annotations']} {.spec}";
    let mut objects = Vec::new();
    for ordinal in 0..3 {
        objects.push(db.namespace.field(&format!("pod/db-{ordinal}"), state));
        objects.push(db.namespace.field(&format!("pvc/data-db-{ordinal}"), state));
        objects.push(field(&format!("pv/{}", volume_of(db, ordinal)), state));
    }
    objects
}

/// Proves that the dry run and the run are refused with a word, given in lower case, and that the
/// dry run passes once the obstacle is removed.
#[track_caller]
fn assert_refused_until(db: &Database, word: &str, remove_obstacle: impl FnOnce()) {
    assert_command_refused_until(db, EXCHANGE, word, remove_obstacle);
}

#[track_caller]
fn assert_command_refused_until(
    db: &Database,
    command: &str,
    word: &str,
    remove_obstacle: impl FnOnce(),
) {
    let refusal = |line: &str| {
        let result = db.try_run(line);
        if result.code == 4 && result.stderr.to_lowercase().contains(word) {
            Ok(())
        } else {
            Err(result.combined())
        }
    };
    let dry_run = format!("{command} --dry-run=server");
    let before = member_objects(db);
    eventually(word, || refusal(&dry_run));
    assert_eq!(refusal(command), Ok(()));
    assert_eq!(member_objects(db), before);
    assert_eq!(db.namespace.journaled_plans(), [] as [Value; 0]);
    db.until_written(1);

    remove_obstacle();
    db.run(&dry_run);
    proves(format!("{word}: refused without a change"));
}

/// The next pod of the primary requests more CPU than the candidate would free.
fn the_node_of_the_candidate_has_no_room(db: &Database) {
    db.namespace.patch(
        "statefulset/db",
        r#"{"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}}"#,
    );
    db.kubectl("set resources statefulset/db -c postgres --requests=cpu=500m");
    // An exchange is also refused while no pod runs the new template.
    db.kubectl("delete pod db-2");
    let cores: u32 = db
        .node_of(1)
        .field("{.status.allocatable.cpu}")
        .parse()
        .expect("whole cores");
    let mut neighbour = pod_beside(db, 1, "sleep 3600");
    neighbour["containers"][0]["resources"]["requests"]["cpu"] =
        json!(format!("{}m", cores * 1000 - 300));
    start_pod(db, "neighbour", &neighbour);
    assert_refused_until(db, "cpu", || db.kubectl("delete pod neighbour --now"));
}

#[test]
fn obstacles_are_refused_before_any_change() {
    let db = install(POSTGRES, "obstacles", &postgres("local-path"));
    let namespace = &db.namespace;
    for (name, operation, rule) in [
        (
            "undeletable",
            "DELETE",
            "request.userInfo.username.contains('kube-system')",
        ),
        (
            "unbilled",
            "CREATE",
            "'cost-center' in object.metadata.labels",
        ),
    ] {
        let policy = namespace.policy(name, operation, &["persistentvolumeclaims"], rule);
        assert_refused_until(&db, name, || drop(policy));
    }

    namespace.enforce_pod_security("restricted");
    assert_refused_until(&db, "restricted", || {
        namespace.enforce_pod_security("baseline");
    });

    start_pod(&db, "archiver", &backup_pod(&db, "sleep 3600"));
    assert_refused_until(&db, "archiver", || db.kubectl("delete pod archiver"));

    the_node_of_the_candidate_has_no_room(&db);
    exchange_with(&db, 1);
}

#[test]
fn changes_that_only_the_next_pods_would_meet_cause_no_outage() {
    let db = install(POSTGRES, "next-pods", &postgres("local-path"));
    let namespace = &db.namespace;
    let volume_watch = VolumeWatch::begin(namespace);

    // The init container has no requests. A quota of four pods is full, and fails the dry run.
    let defaults = json!({
        "apiVersion": "v1",
        "kind": "LimitRange",
        "metadata": {"name": "huge"},
        "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "900"}}]},
    });
    for limits in [r#"{"pods": "6"}"#, r#"{"pods": "4"}"#] {
        set_quota(&db, limits);
        namespace.apply(&defaults.to_string());
        assert_refused_until(&db, "900000m", || db.kubectl("delete limitrange huge"));
    }

    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "report"},
        "spec": {"template": {"spec": pod_beside(&db, 2, "sleep 3600")}},
    });
    namespace.apply(&job.to_string());
    assert_refused_until(&db, "job/report", || db.kubectl("delete job report"));

    let taint = format!(
        "taint node {} kubectl-stateful.test/repair:NoSchedule",
        db.node_of(0).name
    );
    db.kubectl(&taint);
    assert_command_refused_until(&db, "restart db-0", "test/repair", || {
        db.kubectl(&format!("{taint}-"));
    });

    let data: Value =
        serde_json::from_str(&namespace.field("configmap/db", "{.data}")).expect("JSON");
    let scripts =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "db"}, "data": data});
    db.kubectl("delete configmap db");
    assert_refused_until(&db, "configmap/db", || {
        namespace.apply(&scripts.to_string());
    });

    let rule =
        "!has(oldObject.metadata.deletionTimestamp) || request.userInfo.username.contains('kube-')";
    let _policy = namespace.policy("terminating", "UPDATE", &["persistentvolumeclaims"], rule);
    exchange_with(&db, 1);
    volume_watch.assert_never_at_risk();
}

fn is_unfinished(db: &Database) -> bool {
    codes(&db.report()).contains(&"unfinished-run")
}

#[test]
fn signals_end_the_pause_and_one_resume_ends_it_after_a_kill() {
    let db = install(POSTGRES, "signals", &postgres("local-path"));
    let volume_watch = VolumeWatch::begin(&db.namespace);
    for signal in ["-INT", "-HUP"] {
        let promoted = volume_of(&db, 1);
        let mut was_sent = false;
        db.interrupt(EXCHANGE, signal, |progress| {
            was_sent = progress.contains(IN_THE_PAUSE);
            was_sent
        });
        assert!(was_sent, "no step \"{IN_THE_PAUSE}\"");
        db.until_written(1);
        assert_eq!(volume_of(&db, 0), promoted);
        if is_unfinished(&db) {
            db.run("resume db");
        }
        assert_settled(&db, signal);
    }

    db.kill_at(EXCHANGE, IN_THE_PAUSE);
    let screen = db.namespace.screen("db");
    let headline = screen.lines().next().unwrap_or_default();
    assert!(headline.contains("WRITES ARE DOWN"), "{screen}");
    assert_eq!(db.try_run("resume db").code, 0);
    assert_settled(&db, "a kill");
    volume_watch.assert_never_at_risk();
}

/// To a pod, an eviction that its PDB allows is a deletion.
fn the_candidate_is_evicted(db: &Database) {
    let own = volume_of(db, 0);
    let running = Running::begin_until(
        &db.namespace,
        &["promote", "db", "--to", "1", "--yes"],
        "hold db-1: keep it down once it stops: done",
    );
    running.signal("-STOP");
    db.namespace.stop_pod("db-1");
    running.signal("-CONT");

    let ended = running.end();
    db.until_written(1);
    assert!(
        ended.code == 5 && !ended.stderr.contains("timed out"),
        "{ended:?}"
    );
    assert_eq!(volume_of(db, 0), own);
    if db.printed(&ended.stderr, "rebuild").is_some() {
        db.rebuild_as_printed(&ended.stderr);
    }
    assert_settled(db, "an evicted candidate");
}

/// The primary starts on its own volume, and acknowledges writes that the promoted data lacks.
fn the_finalizer_of_the_primary_is_removed(db: &Database) {
    let own = volume_of(db, 0);
    db.kill_at(EXCHANGE, "delete pod/db-1");
    db.namespace.until_held_down("db-0");
    db.namespace
        .patch("pod/db-0", r#"{"metadata": {"finalizers": null}}"#);
    db.namespace
        .until_field("pod/db-0", "{.status.phase}", "Running");

    let resumed = db.try_run("resume db");
    assert!(!is_unfinished(db), "{resumed:?}");
    assert_eq!(volume_of(db, 0), own, "{resumed:?}");
    db.until_written(1);
    db.rebuild_as_printed(&resumed.stderr);
    assert_settled(db, "a finalizer that was removed by hand");
}

#[test]
fn an_evicted_candidate_and_a_removed_finalizer_lose_no_write() {
    let db = install(POSTGRES, "others", &postgres("local-path"));
    let volume_watch = VolumeWatch::begin(&db.namespace);
    the_candidate_is_evicted(&db);
    the_finalizer_of_the_primary_is_removed(&db);
    volume_watch.assert_never_at_risk();
}

#[test]
fn pvcs_for_one_pod_that_are_deleted_on_scale_down_are_exchanged() {
    let retention =
        "  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete, whenDeleted: Delete}\n";
    let manifest = postgres("local-path").replace("ReadWriteOnce", "ReadWriteOncePod") + retention;
    let db = install(POSTGRES, "one-pod", &manifest);
    let volume_watch = VolumeWatch::begin(&db.namespace);
    exchange_with(&db, 2);
    volume_watch.assert_never_at_risk();
    assert_eq!(
        db.namespace.field(
            "pvc/data-db-0",
            "{.spec.accessModes[*]} {.metadata.ownerReferences[*].kind}"
        ),
        "ReadWriteOncePod StatefulSet"
    );

    let removed = volume_of(&db, 2);
    db.kubectl("scale statefulset db --replicas 2");
    eventually("the deletion of the volume that db-2 has now", || {
        let state = volume_state(&removed);
        if state.is_empty() { Ok(()) } else { Err(state) }
    });
    db.kubectl("scale statefulset db --replicas 3");
    assert_settled(&db, "a scale-down that deletes a PVC");
}

/// Such a class provisions an empty volume as soon as a PVC lacks one.
#[test]
fn volumes_of_a_class_that_binds_immediately_are_exchanged() {
    let name = format!("immediate-{}", std::process::id());
    let class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": "network.kubectl-stateful.test",
        "volumeBindingMode": "Immediate",
    });
    let db = Database::install(POSTGRES.by_name(), "immediate", |namespace| {
        namespace.apply(&class.to_string());
        namespace.apply(&postgres(&name));
    });
    let _class = ClusterObject::new("storageclass", &name);
    let volume_watch = VolumeWatch::begin(&db.namespace);
    exchange_with(&db, 1);
    let classes = field("pv", "{.items[*].spec.storageClassName}");
    assert_eq!(
        classes.matches(&name).count(),
        3,
        "no further volume was provisioned"
    );
    volume_watch.assert_never_at_risk();
}

#[test]
fn a_quota_that_shrinks_in_the_pause_is_named_at_once() {
    let db = install(POSTGRES, "shrunk", &postgres("local-path"));
    let usual = db.namespace.field("resourcequota/team", "{.spec.hard}");
    db.kill_at(EXCHANGE, "delete pod/db-1");
    set_quota(&db, r#"{"pods": "1"}"#);

    let stopped = db.try_run("resume db");
    let error = stopped
        .stderr
        .lines()
        .find(|line| line.contains("db-0 is not created yet: "));
    assert!(
        stopped.code == 5 && error.is_some_and(|line| line.contains("team")),
        "{stopped:?}"
    );

    set_quota(&db, &usual);
    db.run("resume db");
    assert_settled(&db, "a quota that has shrunk");
}

/// The controller would create no pod for db-1 while db-0 is held.
#[test]
fn a_primary_gets_the_volumes_of_a_lower_ordinal() {
    let db = Database::install(POSTGRES, "lower", |namespace| {
        namespace.apply(&workload("postgres"));
    });
    let volume_watch = VolumeWatch::begin(&db.namespace);
    db.run("promote db --to 1");
    db.assert_healthy("a switchover");

    // Without a Service of its own, clients may use the name of the primary.
    db.kubectl("delete service db-rw");
    let before = [0, 1].map(|ordinal| volume_of(&db, ordinal));
    db.kill_at("promote db --to 0", "release db-1");
    db.run("resume db");
    assert_eq!([1, 0].map(|ordinal| volume_of(&db, ordinal)), before);
    db.kubectl("create service clusterip db-rw --tcp=5432");
    db.kubectl("set selector service db-rw statefulset.kubernetes.io/pod-name=db-1");
    assert_eq!(db.assert_healthy("an exchange"), "db-1");
    volume_watch.assert_never_at_risk();
}

/// The controller creates no pod for db-1 while db-0 is not ready, or is held.
#[test]
fn a_primary_starts_although_a_lower_ordinal_is_ready_only_with_it() {
    let query = "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming' UNION SELECT 1 \
                 WHERE NOT pg_is_in_recovery()";
    let script = format!("psql -U postgres -Atc \"{query}\" | grep -q 1");
    let exec = json!({"command": ["sh", "-c", script]});
    let manifest = workload("postgres").replace(
        "exec: *accepts\n          periodSeconds: 10",
        &format!("exec: {exec}\n          periodSeconds: 1\n          failureThreshold: 1"),
    );
    let db = Database::install(POSTGRES, "ordered", |namespace| {
        namespace.apply(&manifest);
    });
    db.run("promote db --to 1");
    db.assert_healthy("a switchover");

    // Without a Service of its own, the primary keeps its role.
    db.kubectl("delete service db-rw");
    proves(migrate_member(
        &db.namespace,
        "db-1",
        &["--allow", "downtime"],
    ));
    assert_eq!(
        db.namespace.field("pod/db-1", "{.metadata.generateName}"),
        "",
        "only the controller sets this field"
    );

    let own = volume_of(&db, 1);
    db.kill_at("promote db --to 0", "give db-1 the volumes of db-0");
    db.kubectl("delete pod db-1");
    db.run("undo db --volume old");
    db.kubectl("wait pod/db-1 --for=condition=Ready --timeout=240s");
    assert_eq!(volume_of(&db, 1), own);
}

#[test]
fn a_deleted_pv_of_a_failed_primary_is_kept() {
    let db = Database::install(POSTGRES, "deleted", |namespace| {
        namespace.apply(&workload("postgres"));
    });
    let volume = format!("pv/{}", volume_of(&db, 0));
    db.kubectl(&format!("delete {volume} --wait=false"));
    let node = db.node_of(0);
    let dead = node.kill();
    node.until_down();

    db.run("promote db --failover --accept-loss any --allow node-off");
    db.until_written(1);
    db.run("rebuild db-0");
    assert_eq!(field(&volume, "{.status.phase}"), "Bound");
    drop(dead);
}

#[test]
fn cleanup_frees_a_namespace_that_is_deleted_while_members_are_held() {
    let db = install(POSTGRES, "doomed", &postgres("local-path"));
    db.kill_at(EXCHANGE, "delete pod/db-1");
    db.kubectl(&format!(
        "delete namespace {} --wait=false",
        db.namespace.name
    ));

    // As the administrator: the RoleBindings go with the namespace.
    let refused = run(
        env!("CARGO_BIN_EXE_kubectl-stateful"),
        &["cleanup", "db", "-n", &db.namespace.name],
    );
    for command in refused
        .stderr
        .split('`')
        .filter(|part| part.starts_with("kubectl patch pod"))
    {
        run("sh", &["-c", command]).ok();
    }
    assert!(!db.namespace.has_held_pods(), "{refused:?}");
}
