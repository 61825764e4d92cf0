//! Common troubles of a database with one member, cured by the printed commands alone.

use crate::support::{Namespace, Single, edited, finding, load_image};

const POSTGRES: Single = Single::POSTGRES;
const SMALL_VOLUME: [(&str, &str); 2] = [("local-path", "network-sized"), ("1Gi", "300Mi")];

fn postgres(test: &str, changes: &[(&str, &str)]) -> Namespace {
    let namespace = Namespace::new(test);
    POSTGRES.start(&namespace, &edited(&POSTGRES.manifest(), changes));
    namespace
}

/// Runs a script on the volume, at /v, while the server is stopped.
fn damage(namespace: &Namespace, script: &str) {
    namespace.patch("statefulset/db", r#"{"spec":{"replicas":0}}"#);
    namespace.until_field("pod", "{.items[*].metadata.name}", "client");
    namespace.apply(&format!(
        "
apiVersion: v1
kind: Pod
metadata: {{name: damage}}
spec:
  restartPolicy: Never
  containers:
  - name: main
    image: docker.io/library/busybox:1
    command: [sh, -c, '{script}']
    volumeMounts: [{{name: data, mountPath: /v}}]
  volumes: [{{name: data, persistentVolumeClaim: {{claimName: data-db-0}}}}]
"
    ));
    namespace.until_field("pod/damage", "{.status.phase}", "Succeeded");
    namespace.kubectl(&["delete", "pod", "damage"]).ok();
    namespace.patch("statefulset/db", r#"{"spec":{"replicas":1}}"#);
}

#[test]
fn postgres_has_lost_its_checkpoint() {
    let namespace = postgres("pg-checkpoint", &[]);
    damage(
        &namespace,
        "for f in /v/pgdata/pg_wal/0*; do dd if=/dev/zero of=$f bs=1M count=16; done",
    );
    namespace.follow("db", "has damaged data files");
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn postgres_does_not_start_on_a_full_volume() {
    let namespace = postgres("pg-disk-full", &SMALL_VOLUME);
    // The file system frees its preallocated blocks when a file is closed.
    damage(
        &namespace,
        "for f in 1 2 3; do dd if=/dev/zero of=/v/rest$f bs=4k; sync; done",
    );
    namespace.follow("db", "has no disk space left");
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn binary_logs_fill_the_volume_of_mariadb() {
    let mariadb = Single::MARIADB;
    let namespace = Namespace::new("mariadb-binlogs");
    let logging = "args: [--log-bin=binlog, --binlog-format=row, --max-binlog-size=16M]";
    let manifest = edited(&mariadb.manifest(), &[("args: []", logging)]);
    mariadb.start(&namespace, &edited(&manifest, &SMALL_VOLUME));
    let query = |statement: &str| mariadb.query(&namespace, Single::PASSWORD, statement);
    query("create or replace table shop.state (v longblob) engine=myisam select '' v");
    let fill = r#"while [ $(df -m --output=avail /var/lib/mysql | tail -n 1) -gt 12 ]; do
        mysql -uroot -p"$0" -e 'update shop.state set v = repeat(md5(rand()), 64000)'
    done"#;
    namespace
        .exec("db-0", &["sh", "-ec", fill, Single::PASSWORD])
        .ok();

    let report = namespace.until("db", "a purge", |report| {
        report.to_string().contains("purge-binary-logs")
    });
    let purge = &finding(&report, "volume-full")["options"][1]["command"];
    let logs = query("show binary logs").lines().count();
    // Both are on one screen. The kubelet measures the volume only once a minute.
    namespace.type_line(&namespace.printed_cure("db", "are binary logs"));
    namespace.type_line(purge.as_str().expect("a command"));
    assert!(query("show binary logs").lines().count() < logs);
    mariadb.assert_serves(&namespace, Single::PASSWORD);
}

/// This job has no finding: its command is in `migrate --help`.
#[test]
fn a_manifest_with_another_storage_class_applies_after_the_migration() {
    let namespace = postgres("helm-storage-class", &[]);
    let migrate = "kubectl stateful migrate db --storage-class network";
    namespace.type_line(&format!("{migrate} -n {}", namespace.name));
    namespace.apply(&edited(&POSTGRES.manifest(), &[("local-path", "network")]));
    assert_eq!(
        namespace.field("pvc/data-db-0", "{.spec.storageClassName}"),
        "network"
    );
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn fs_group_opens_the_data_directory_at_each_mount() {
    // The entrypoint of the image would correct the mode.
    let start = "command: [sh, -c, '[ -s $PGDATA/PG_VERSION ] && exec postgres; exec \
                 docker-entrypoint.sh postgres']";
    let namespace = postgres(
        "pg-permissions",
        &[("args: []", start), ("local-path", "network")],
    );
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    namespace.follow("db", "rejects the permissions");
    namespace.recreate(&["db-0"]);
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn postgres_gets_a_new_volume_of_root_and_later_the_files_of_another_user() {
    let namespace = Namespace::new("pg-owner");
    let run_as = |user: u32| {
        let context = format!("securityContext: {{runAsUser: {user}}}\n      containers:");
        edited(
            &POSTGRES.manifest(),
            &[("containers:", context.as_str()), ("local-path", "network")],
        )
    };
    namespace.apply(&run_as(999));
    namespace.follow("db", "has no permission for a file");
    POSTGRES.start(&namespace, &run_as(999));

    // The image must know the user, as it does `nobody`.
    namespace.apply(&run_as(65534));
    namespace.until_found("db", "pod-restarting");
    let way_back = namespace.printed_cure("db", "has no permission for a file");
    assert!(way_back.contains("--to-revision"), "{way_back}");

    // Whoever wants the new user takes the next option.
    let chown = namespace.printed(&namespace.screen("db"), "adopt");
    namespace.job(&chown.expect("a change of the owner"));
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

/// Starts a primary, and a replica with a lower limit in a StatefulSet that no object links to it.
/// Also returns the manifest of that.
fn replica_with_a_lower_limit(test: &str) -> (Namespace, String) {
    let namespace = postgres(test, &[("args: []", "args: [-c, max_connections=200]")]);
    let allow = "echo host replication all all scram-sha-256 >>$PGDATA/pg_hba.conf";
    namespace.exec("db-0", &["sh", "-c", allow]).ok();
    namespace.sql("db-0", "select pg_reload_conf()");

    let start = "command: [sh, -c, '[ -s $PGDATA/PG_VERSION ] || PGPASSWORD=$POSTGRES_PASSWORD \
                 pg_basebackup -h db -U postgres -D $PGDATA -R -c fast || exit; exec \
                 docker-entrypoint.sh postgres']";
    let replica = edited(
        &POSTGRES.manifest(),
        &[(": db", ": db-read"), ("args: []", start)],
    );
    namespace.apply(&replica);
    (namespace, replica)
}

/// `status` goes on to suggest precautions for two members, which are no part of the cure.
fn cure_replica(namespace: &Namespace, subcommand: &str) {
    let cure = namespace.printed_cure("db-read", "has a lower limit");
    assert!(cure.contains(subcommand), "{cure}");
    namespace.type_line(&cure);
    assert_eq!(
        namespace
            .sql("db-read-0", "select count(*) from orders")
            .trim(),
        "1000"
    );
}

#[test]
fn a_replica_has_a_lower_limit_than_its_primary() {
    let (namespace, _) = replica_with_a_lower_limit("pg-replica-settings");
    cure_replica(&namespace, "stateful debug");
}

#[test]
fn the_rollout_of_a_repaired_replica_ends_although_its_primary_was_unknown() {
    let (namespace, replica) = replica_with_a_lower_limit("pg-replica-template");
    namespace.until_found("db-read", "pod-restarting");
    namespace.apply(&edited(
        &replica,
        &[("sh postgres'", "sh postgres -N 200'")],
    ));
    namespace.until_field("statefulset/db-read", "{.status.observedGeneration}", "2");
    cure_replica(&namespace, "stateful rollout");
    namespace.until_field(
        "statefulset/db-read",
        "{.spec.updateStrategy.type}",
        "RollingUpdate",
    );
}

#[test]
fn postgres_moves_from_an_empty_dir_to_a_pvc() {
    let volumes = "      volumes: [{name: data, emptyDir: {}}]\n";
    let namespace = postgres("pg-emptydir", &[(Single::CLAIM_TEMPLATE, volumes)]);
    namespace.follow("db", "outside of PVCs");
    namespace.recreate(&["db-0"]);
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}

#[test]
fn postgres_returns_from_the_image_of_another_major_version() {
    let namespace = Namespace::new("pg-major-upgrade");
    load_image("postgres:15");
    let older = edited(&POSTGRES.manifest(), &[("postgres:17", "postgres:15")]);
    POSTGRES.start(&namespace, &older);
    namespace.apply(&POSTGRES.manifest());
    let typed = namespace.follow("db", "has data of another version");
    assert!(typed[0].contains("--to-revision 1"), "{typed:?}");
    POSTGRES.assert_serves(&namespace, Single::PASSWORD);
}
