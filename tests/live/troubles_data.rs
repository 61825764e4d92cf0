//! An empty database beside its data, and pods that are not one database: cured by the printed
//! commands.

use std::time::Duration;

use crate::support::{ClusterObject, Namespace, READY, Single, codes, edited, proves, short};

/// A database on a PVC that its pod template names.
fn with_existing_claim(database: &Single) -> String {
    let claim = "      volumes: [{name: data, persistentVolumeClaim: {claimName: db-data}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: db-data, labels: {app: db}}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local-path
  resources: {requests: {storage: 1Gi}}
";
    edited(&database.manifest(), &[(Single::CLAIM_TEMPLATE, claim)])
}

fn uninstall(namespace: &Namespace) {
    namespace
        .kubectl(&["delete", "statefulset/db", "--cascade=foreground"])
        .ok();
}

fn scale_to_two(namespace: &Namespace) {
    namespace
        .kubectl(&["scale", "statefulset/db", "--replicas=2"])
        .ok();
    namespace.wait_for_ready_pods("db", 2);
}

#[test]
fn the_data_returns_from_an_unused_pvc_and_from_an_unused_directory() {
    let namespace = Namespace::new("older-data");
    let database = Single::POSTGRES;
    database.start(&namespace, &with_existing_claim(&database));
    // PVCs of nearly the same age count as one installation.
    std::thread::sleep(Duration::from_secs(15));
    uninstall(&namespace);
    namespace.start(&database.manifest(), "db", 1);
    let typed = namespace.follow("db", "may have the earlier data of db-0");
    database.assert_serves(&namespace, Single::PASSWORD);
    proves(format!("a dropped existingClaim is cured by {typed:?}"));

    let moved = "PGDATA=/var/lib/postgresql/data/moved";
    namespace
        .kubectl(&["set", "env", "statefulset/db", moved])
        .ok();
    namespace.until_found("db", "data-replaced");
    namespace.until_field("pod/db-0", READY, "True");
    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    namespace.until_field("pod/db-0", READY, "True");
    let typed = namespace.follow("db", "beside an older data directory");
    database.assert_serves(&namespace, Single::PASSWORD);
    proves(format!(
        "a moved PGDATA is cured in a later pod by {typed:?}"
    ));
}

#[test]
fn the_data_follows_a_claim_template_that_was_renamed() {
    let namespace = Namespace::new("renamed-template");
    let database = Single::POSTGRES;
    database.start(&namespace, &database.manifest());
    namespace
        .kubectl(&["delete", "statefulset/db", "--cascade=orphan"])
        .ok();
    let changes = [
        ("{name: data, mountPath", "{name: store, mountPath"),
        ("metadata: {name: data}", "metadata: {name: store}"),
        (
            "  replicas: 1",
            "  replicas: 1\n  updateStrategy: {type: OnDelete}",
        ),
    ];
    namespace.apply(&edited(&database.manifest(), &changes));
    let screen = namespace.until_plain_status_shows("still uses pvc/data-db-0");
    let adopt = namespace.printed(&screen, "adopt");
    assert_eq!(namespace.try_job("rollout db").code, 4);

    namespace.kubectl(&["delete", "pod", "db-0"]).ok();
    namespace.until_field("pod/db-0", READY, "True");
    namespace.job(&adopt.unwrap_or_else(|| panic!("no command: {screen}")));
    database.assert_serves(&namespace, Single::PASSWORD);
    proves("the next pod gets the data of the former PVC by the printed command");
}

#[test]
fn a_reinstallation_gets_its_released_pv() {
    let namespace = Namespace::new("static-pv");
    let database = Single::POSTGRES;
    database.start(&namespace, &database.manifest());
    // A provisioned PV becomes a hand-made one: the server could not write to a new hostPath.
    let volume = namespace.field("pvc/data-db-0", "{.spec.volumeName}");
    let by_hand = r#"{
        "metadata": {"annotations": {"pv.kubernetes.io/provisioned-by": null}},
        "spec": {"persistentVolumeReclaimPolicy": "Retain", "storageClassName": "manual"}
    }"#;
    namespace.patch(&format!("pv/{volume}"), by_hand);
    let _volume = ClusterObject::new("persistentvolume", &volume);
    uninstall(&namespace);
    namespace.kubectl(&["delete", "pvc", "data-db-0"]).ok();
    namespace.apply(&edited(&database.manifest(), &[("local-path", "manual")]));

    let typed = namespace.follow("db", "which is Released");
    database.assert_serves(&namespace, Single::PASSWORD);
    proves(format!("a Released PV is bound again by {typed:?}"));
}

#[test]
fn a_scale_up_without_replication_is_reverted_with_both_sets_of_data() {
    let namespace = Namespace::new("independent");
    let database = Single::MARIADB;
    database.start(&namespace, &database.manifest());
    scale_to_two(&namespace);
    let write = "MYSQL_PWD=$MARIADB_ROOT_PASSWORD mysql -uroot -e 'create database billing'";
    namespace.exec("db-1", &["sh", "-c", write]).ok();
    namespace.until_found("db", "independent-servers");
    namespace.type_line(&format!(
        "kubectl stateful migrate db-1 --dry-run -n {}",
        namespace.name
    ));

    namespace.type_line(&namespace.printed_cure("db", "2 independent servers"));
    database.assert_serves(&namespace, Single::PASSWORD);
    namespace.type_line("grep -q billing db-1-*.sql && rm db-1-*.sql");
    let report = namespace.until_found("db", "pvc-orphaned");
    assert!(
        !codes(&report).contains(&"independent-servers"),
        "{}",
        short(&report)
    );
    proves("db-0 serves alone, and the data of db-1 is in a dump and on its PVC");
}

#[test]
fn two_servers_on_one_pvc_are_dumped_before_one_stops() {
    let namespace = Namespace::new("shared-pvc");
    let database = Single::POSTGRES;
    database.start(&namespace, &with_existing_claim(&database));
    namespace.sql("db-0", "checkpoint");
    scale_to_two(&namespace);
    namespace.until("db", "two servers that respond", |report| {
        report["rows"][1]["role"]["value"] == "primary"
    });
    namespace.sql("db-0", "insert into orders values (-700)");
    namespace.sql("db-1", "insert into orders values (-701)");

    namespace.type_line(&namespace.printed_cure("db", "one data directory"));
    database.assert_serves(&namespace, Single::PASSWORD);
    namespace.type_line("grep -xe -700 db-0-*.sql && grep -xe -701 db-1-*.sql && rm db-*.sql");
    proves("db-0 serves alone, and the writes to each server are in its dump");
}

#[test]
fn a_first_server_that_is_locked_out_gets_its_files_back() {
    let namespace = Namespace::new("shared-pvc-lock");
    let database = Single::MARIADB;
    // db-1 starts alone, and stays when db-0 is added.
    let from_one = [("  replicas: 1", "  replicas: 1\n  ordinals: {start: 1}")];
    database.start(
        &namespace,
        &edited(&with_existing_claim(&database), &from_one),
    );
    namespace.patch(
        "statefulset/db",
        r#"{"spec": {"replicas": 2, "ordinals": {"start": 0}}}"#,
    );

    namespace.type_line(&namespace.printed_cure("db", "one data directory"));
    database.assert_serves(&namespace, Single::PASSWORD);
    namespace.type_line("grep -q orders db-1-*.sql && rm db-1-*.sql");
    proves("db-0 serves the data that db-1 had locked");
}
