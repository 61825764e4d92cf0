//! Shells on the volumes of a stopped member.

use crate::support::{
    Database, Namespace, POSTGRES, Running, Single, edited, enable_snapshots, eventually,
    plain_set, proves,
};

/// One member with generated configuration, which crashes while its volume has the file `broken`.
fn fragile() -> String {
    let mounts = "
            - {name: data, mountPath: /data, subPath: files}
            - {name: conf, mountPath: /conf}
          readinessProbe: {exec: {command: [test, -e, /conf/started]}, periodSeconds: 1}
      initContainers:
        - name: render
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sh, -c, 'hostname >/conf/name']
          volumeMounts: [{name: conf, mountPath: /conf}]
      volumes: [{name: conf, emptyDir: {}}]";
    plain_set("q", 1, "")
        .replace(" [{name: data, mountPath: /data}]", mounts)
        .replace(
            "trap exit",
            "test -e /data/broken && exit 7; touch /conf/started; trap exit",
        )
}

#[test]
fn the_role_edit_breaks_a_member_inspects_it_and_restores_its_copy() {
    let namespace = Namespace::new("debug");
    namespace.apply(&fragile());
    namespace.wait_for_ready_pods("q", 1);
    namespace
        .exec_in("q-0", "main", &["sh", "-c", "echo kept >/data/rows"])
        .ok();
    namespace
        .kubectl(&[
            "create",
            "rolebinding",
            "owner",
            "--clusterrole=edit",
            "--user=owner",
        ])
        .ok();
    let debug =
        |copy, script| namespace.debug(&["q-0", "--as=owner", copy, "--", "sh", "-c", script]);

    let broken = debug("--copy", "cat /conf/name; mv /data/rows /data/broken");
    assert_eq!(
        (broken.code, broken.stdout.as_str()),
        (5, "q-0\n"),
        "{}",
        broken.stderr
    );
    assert!(broken.stderr.contains("exit code 7"), "{}", broken.stderr);
    let plans = namespace.journaled_plans();
    let with_copy = plans[0]["id"].as_str().expect("a run");

    let inspected = debug("--no-copy", "cat /data/broken; exit 3");
    assert_eq!(
        (inspected.code, inspected.stdout.as_str()),
        (3, "kept\n"),
        "{}",
        inspected.stderr
    );
    proves("a command runs on the files of a member that crashes");

    namespace.changes(&[
        "undo",
        "q",
        "--run",
        with_copy,
        "--yes",
        "--allow=data-loss",
        "--as=owner",
    ]);
    assert_eq!(
        namespace
            .exec_in("q-0", "main", &["cat", "/data/rows"])
            .ok()
            .trim(),
        "kept"
    );
    namespace.changes(&["cleanup", "q", "--yes", "--allow=data-loss", "--as=owner"]);
    eventually("the deletion of the copy", || {
        let claims = namespace.claims();
        if claims.len() == 1 {
            Ok(())
        } else {
            Err(claims.join(" "))
        }
    });
    proves("the role edit makes, restores and deletes a copy");
}

#[test]
fn a_snapshot_is_the_copy_and_the_undo_restores_it() {
    let namespace = Namespace::new("debug-snapshot");
    enable_snapshots();
    let class = "storageClassName: network\n        accessModes:";
    namespace.start(
        &plain_set("q", 1, "").replace("accessModes:", class),
        "q",
        1,
    );
    let in_member = |script| namespace.exec_in("q-0", "main", &["sh", "-c", script]).ok();
    in_member("echo kept >/data/rows; sync");

    namespace
        .debug(&["q-0", "--copy", "--", "mv", "/data/rows", "/data/moved"])
        .ok();
    assert_eq!(namespace.claims().len(), 1, "the copy is a PVC");
    namespace.changes(&["undo", "q", "--yes", "--allow=data-loss"]);
    assert_eq!(
        in_member("test ! -e /data/moved && cat /data/rows").trim(),
        "kept"
    );
}

#[test]
fn a_replica_stays_down_after_a_lost_shell_until_resume_has_opened_another() {
    let db = Database::start(POSTGRES, "debug-shell");
    let type_in = |arguments: &[&str], line: &str| {
        let mut shell = Running::at_terminal(&db.namespace, arguments);
        shell.wait_for_output("is stopped, and starts");
        shell.answer(line);
        shell.end()
    };

    // The parent of the shell would record its end.
    let lost = type_in(&["debug", "db-2", "--yes"], "kill -9 $PPID; exit");
    assert_eq!(lost.code, 5, "{}", lost.combined());
    db.suggested("resume");
    db.until_written(1);

    let resumed = type_in(&["resume", "db", "--yes"], "ls $PGDATA; exit 0");
    assert!(
        resumed.code == 0 && resumed.combined().contains("PG_VERSION"),
        "{}",
        resumed.combined()
    );
    assert_eq!(db.assert_healthy("a shell on a replica"), "db-0");
}

#[test]
fn unsaved_settings_survive_a_failed_start_in_a_restart_and_in_the_undo_of_a_migration() {
    let redis = Single::REDIS;
    let namespace = Namespace::new("debug-settings");
    let start = "args: [sh, -c, 'test ! -e /data/broken && exec redis-server --dir /data \
                 --protected-mode no']";
    redis.start(
        &namespace,
        &edited(&redis.manifest(), &[("args: []", start)]),
    );
    let shell = |script| namespace.exec("db-0", &["sh", "-ec", script]).ok();
    shell("redis-cli config set maxmemory 77000000");

    for commands in [
        &["restart db"][..],
        &["migrate db-0", "undo db --volume old"],
    ] {
        shell("touch /data/broken");
        for command in commands {
            let failed =
                namespace.stateful(&command.split(' ').chain(["--yes"]).collect::<Vec<_>>());
            assert!(
                failed.code == 5 && failed.stderr.contains("stateful debug db-0"),
                "{failed:?}"
            );
        }
        if commands == ["restart db"] {
            let ended = namespace.changes(&["undo", "db", "--dry-run"]).combined();
            assert!(ended.contains("ending this run LOSES"), "{ended}");
        }
        let repaired = namespace.type_line(&format!(
            "kubectl stateful debug db-0 -n {} -- rm /data/broken",
            namespace.name
        ));
        assert!(repaired.contains("stateful resume db"), "{repaired}");
        namespace.changes(&["resume", "db", "--yes"]);

        assert!(shell("redis-cli config get maxmemory").contains("77000000"));
        assert_eq!(shell("ls /data").trim(), "dump.rdb");
        redis.assert_serves(&namespace, Single::PASSWORD);
    }
    namespace.changes(&["cleanup", "db", "--yes", "--allow", "data-loss"]);
}
