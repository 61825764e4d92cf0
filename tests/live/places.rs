//! What the plugin sees of the files beside a PVC, in real containers and through a real kubelet.

use crate::support::{Namespace, eventually, plain_set, proves};

/// MariaDB with its PVC where another image has its data.
const MISPLACED: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: mariadb
        image: docker.io/library/mariadb:10.11
        imagePullPolicy: Never
        env: [{name: MARIADB_ROOT_PASSWORD, value: not-a-secret}]
        readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 2}
        volumeMounts: [{name: data, mountPath: /bitnami/mariadb}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

/// One member with an empty PVC inside an emptyDir, and an emptyDir that an init container fills.
fn with_empty_dirs(name: &str) -> String {
    let mounts = "
            - {name: store, mountPath: /store}
            - {name: data, mountPath: /store/pvc}
            - {name: rendered, mountPath: /rendered}
      initContainers:
        - name: render
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sh, -c, 'hostname >/rendered/name']
          volumeMounts: [{name: rendered, mountPath: /rendered}]
      volumes: [{name: store, emptyDir: {}}, {name: rendered, emptyDir: {}}]";
    plain_set(name, 1, "").replace(" [{name: data, mountPath: /data}]", mounts)
}

/// The screen of a command with this exit code, in one line.
#[track_caller]
fn screen(namespace: &Namespace, line: &str, code: i32) -> String {
    let result = namespace.stateful(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(result.code, code, "{result:?}");
    let combined = result.combined();
    combined.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_shows(namespace: &Namespace, line: &str, code: i32, text: &str) {
    let shown = screen(namespace, line, code);
    assert!(shown.contains(text), "{shown}");
}

#[test]
fn data_beside_a_pvc_is_found_without_a_login_and_without_a_shell() {
    let namespace = Namespace::new("places");
    let without_shell = with_empty_dirs("bare").replace(
        "command: [sh, -c, 'trap",
        "env: [{name: PATH, value: /nowhere}]\n          \
         command: [/bin/sh, -c, 'PATH=/bin; head -c 3000000 /dev/urandom >/store/file; trap",
    );
    namespace.apply(&without_shell);
    namespace.apply(MISPLACED);
    namespace.start(&with_empty_dirs("app"), "app", 1);
    let sh = |script| namespace.exec("app-0", &["sh", "-c", script]).ok();

    assert_shows(&namespace, "restart app --dry-run", 0, "every PVC is kept");
    proves("an empty emptyDir, and one that an init container fills, are scratch space");

    sh("echo 1 >/store/id; mkdir /state; echo 2 >/state/id");
    assert_shows(&namespace, "restart app --dry-run", 0, "every PVC is kept");
    sh("for place in store state; do head -c 2097152 /dev/zero >/$place/file; done");
    let node = namespace.field("pod/app-0", "{.spec.nodeName}");
    for line in ["restart app --yes", &format!("drain {node} --dry-run")] {
        let refused = screen(&namespace, line, 4);
        for place in ["emptyDir store (", "container main ("] {
            assert!(refused.contains(place), "{refused}");
        }
    }
    assert_eq!(sh("cat /store/id").trim(), "1");
    proves("files in an emptyDir and in the layer of a container are not deleted");

    sh("echo 4 >/store/pvc/dump.rdb");
    assert_shows(&namespace, "restart app --dry-run", 4, "emptyDir store (2");
    sh("rm /store/file");
    let named = "deleted as scratch space: files in container main of app-0 (2";
    assert_shows(&namespace, "restart app --dry-run", 0, named);
    sh("sleep 600 3<>/store/id >/dev/null 2>&1 &");
    assert_shows(&namespace, "restart app --dry-run", 4, "emptyDir store (");
    let accepted = "restart app --yes --allow data-loss";
    assert_shows(&namespace, accepted, 0, "LOST with the pod: emptyDir store");
    assert_eq!(sh("cat /store/pvc/dump.rdb; ls /store").trim(), "4\npvc");
    proves("with a PVC in use, the layer is only named, and an open file needs the override");

    sh("cd /store; seq 100000 | xargs touch; echo 1 >99");
    assert_shows(
        &namespace,
        "restart app --dry-run",
        4,
        "emptyDir store (more than",
    );
    proves("the files beyond the limit of the list count as data");

    namespace.wait_for_ready_pods("db", 1);
    let rotate = "mariadb -uroot -pnot-a-secret -h127.0.0.1 -e \"ALTER USER IF EXISTS \
                  root@localhost IDENTIFIED BY 'rotated', root@'%' IDENTIFIED BY 'rotated'\"";
    namespace.exec("db-0", &["sh", "-c", rotate]).ok();
    let role = &namespace.report("db", &[])["rows"][0]["role"];
    assert!(role["unknown"].is_string(), "{role}");
    assert_shows(&namespace, "restart db-0 --yes", 4, "db-0 would lose");
    proves("a database whose login is rejected keeps the data beside its PVC");

    eventually("the kubelet's measurement", || {
        let result = namespace.stateful(&["restart", "bare", "--dry-run"]);
        if result.code == 4 && result.combined().contains("emptyDir store (2.") {
            return Ok(());
        }
        Err(result.combined())
    });
    proves("without a shell, the kubelet measures an emptyDir");
}

#[test]
fn a_member_without_an_engine_keeps_its_files_or_fails_its_run() {
    let namespace = Namespace::new("files");
    let start = "command: [sh, -c, 'if [ -e /data/wipe ]; then rm /data/*; fi; \
                 date >/data/started; trap";
    let manifest = plain_set("app", 1, "").replace("command: [sh, -c, 'trap", start);
    namespace.start(&manifest, "app", 1);
    let sh = |script| namespace.exec("app-0", &["sh", "-c", script]).ok();
    sh("head -c 3000000 /dev/urandom >/data/store");

    namespace.job("rollout app --hold");
    let mount = "/spec/template/spec/containers/0/volumeMounts/0/subPath";
    let patch = |operation: &str| {
        let patch = format!(r#"[{{"op": "{operation}", "path": "{mount}", "value": "v2"}}]"#);
        namespace
            .kubectl(&["patch", "sts/app", "--type=json", "-p", &patch])
            .ok();
    };
    patch("add");
    for line in [
        "rollout app --yes",
        "restart app-0 --yes",
        "migrate app-0 --yes",
    ] {
        assert_shows(&namespace, line, 4, "it would start EMPTY");
    }
    patch("remove");
    namespace.job("rollout app");
    namespace.job("restart app");
    proves("no command starts a member on a template that hides its files");

    sh("touch /data/wipe");
    assert_shows(
        &namespace,
        "restart app --yes",
        5,
        "app-0 has STARTED EMPTY",
    );
    proves("a start script that wipes the volume fails the run");
}

#[test]
fn the_archive_and_the_binary_log_are_data_also_under_tmp() {
    let namespace = Namespace::new("data-logs");
    let with = |image: &str, variable: &str, path: &str, arguments: &str| {
        MISPLACED
            .replace(
                "mariadb:10.11",
                &format!("{image}\n        args: [{arguments}]"),
            )
            .replace("MARIADB_ROOT_PASSWORD", variable)
            .replace("/bitnami/mariadb", path)
    };
    let archive = "postgres, -c, archive_mode=on, -c, 'archive_command=cp %p /tmp/%f'";
    let postgres = with(
        "postgres:17",
        "POSTGRES_PASSWORD",
        "/var/lib/postgresql/data",
        archive,
    );
    namespace.start(&postgres.replace("3306", "5432"), "db", 1);
    namespace.sql("db-0", "CREATE TABLE t (); SELECT pg_switch_wal()");
    eventually("a file in the archive", || {
        let listed = namespace.exec("db-0", &["ls", "/tmp"]).ok();
        listed.contains("0000000").then_some(()).ok_or(listed)
    });
    let refused = screen(&namespace, "restart db --dry-run", 4);
    assert!(refused.contains("files in container"), "{refused}");
    assert!(!refused.contains("annotate"), "{refused}");
    proves("the archive of PostgreSQL is found in its archive_command");

    namespace
        .kubectl(&["delete", "sts,pvc", "--all", "--cascade=foreground"])
        .ok();
    let log = "--log-bin=/tmp/changes, --server-id=1";
    let mariadb = with(
        "mariadb:10.11",
        "MARIADB_ROOT_PASSWORD",
        "/var/lib/mysql",
        log,
    );
    namespace.start(&mariadb, "db", 1);
    let refused = screen(&namespace, "restart db --dry-run", 4);
    assert!(refused.contains("files in container"), "{refused}");
    assert!(!refused.contains("annotate"), "{refused}");
    proves("the binary log of MariaDB is found in its options");
}
