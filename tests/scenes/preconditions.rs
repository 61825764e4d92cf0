//! What must hold before a server stops, and servers that run but cannot be queried.

use serde_json::{Value, json};

use crate::exec::{exits, prints};
use crate::postgres::postgres;
use crate::promotions::postgres_answer;
use crate::report::finding;
use crate::restart::add_first_revision;
use crate::routes::without_write_service;
use crate::running::Output;
use crate::scene::Scene;

const PROMOTE: &str = "promote db --to 1";

/// A database in which `change` edits the state of each ordinal.
fn edited(change: fn(usize, &mut Value)) -> Scene {
    let scene = postgres();
    add_first_revision(&scene, "db");
    scene.exec(move |_, call| {
        let answer = postgres_answer(call, &[])?;
        let Ok(mut server) = serde_json::from_str::<Value>(&answer.stdout) else {
            return Some(answer);
        };
        change(call.ordinal(), &mut server);
        prints(server.to_string())
    });
    scene
}

/// From now on, `promote` exchanges volumes, and the primary restarts in place.
fn fix_roles(scene: &Scene) {
    let annotations = json!({"kubectl-stateful.io/keeps-role": null});
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": annotations}}),
    );
}

#[track_caller]
fn dry_run(scene: &Scene, line: &str, code: i32, text: &str) -> Output {
    let args: Vec<&str> = line.split(' ').chain(["--dry-run"]).collect();
    let output = scene.run(&args).expect_exit(code);
    assert!(output.contains(text), "{output:?}");
    output
}

#[test]
fn a_rejected_replication_login_keeps_the_primary_running_but_not_a_standby() {
    let scene = edited(|_, _| {});
    scene.cluster(|cluster| cluster.preconditions = "login rejected wrong password\nend\n");
    let reason = "a new replication login of db-2 fails";
    dry_run(&scene, PROMOTE, 4, reason);
    dry_run(&scene, "restart db-2", 0, "starts with another login");

    fix_roles(&scene);
    dry_run(&scene, PROMOTE, 4, reason);
    dry_run(&scene, "restart db-0", 4, reason);
    dry_run(&scene, "restart db-0 --allow downtime", 0, "db-0");
}

#[test]
fn a_restart_in_place_names_unlogged_tables_and_begins_with_a_checkpoint() {
    let scene = edited(|_, server| server["is_superuser"] = json!(true));
    fix_roles(&scene);
    scene.cluster(|cluster| {
        cluster.preconditions = "login unused\nstop direct\nshop.public.cache\nend\n";
    });
    dry_run(&scene, "restart db-0", 0, "shop.public.cache");
    dry_run(
        &scene,
        "restart db-0 -o json",
        0,
        "postgres.write-checkpoint",
    );
}

#[test]
fn unlogged_tables_get_a_longer_grace_period_and_are_checked_after_the_start() {
    for (answer, seconds) in [
        (
            "login unused\nstop direct\nshop.public.cache\nend\n",
            Some(600),
        ),
        (
            "login unused\nstop shell\nshop.public.cache\nend\n",
            Some(120),
        ),
        ("login unused\nend\n", None),
    ] {
        let scene = edited(|_, _| {});
        fix_roles(&scene);
        scene.cluster(|cluster| cluster.preconditions = answer);
        let done = scene
            .run(&["restart", "db-0", "--yes", "-o", "wide"])
            .expect_exit(0);
        assert_eq!(
            done.contains("has kept its unlogged tables"),
            seconds.is_some(),
            "{done:?}"
        );

        let requests = scene.requests();
        let eviction = requests
            .iter()
            .rfind(|request| request.path.ends_with("/eviction"));
        let options = &eviction.unwrap().body["deleteOptions"];
        assert_eq!(options["gracePeriodSeconds"].as_u64(), seconds);
    }
}

#[test]
fn unlogged_tables_need_an_override_if_the_server_may_not_get_the_stop_signal() {
    let scene = edited(|_, _| {});
    fix_roles(&scene);
    let answer = "login unused\nstop other supervisord\nshop.public.cache\nend\n";
    scene.cluster(|cluster| cluster.preconditions = answer);
    for line in ["restart db-0", "debug db-0 --allow downtime"] {
        dry_run(&scene, line, 4, "it runs under supervisord");
    }
    dry_run(
        &scene,
        "restart db-0 --allow data-loss",
        0,
        "unlogged tables are LOST",
    );
    dry_run(&scene, "restart db-2", 0, "db-2");
}

#[test]
fn blocked_replay_is_named_as_the_cause_of_a_lag_and_ended_by_the_plan() {
    let scene = edited(|ordinal, server| {
        if ordinal == 1 {
            server["replay_blockers"] = json!([4711]);
            server["replay_lsn"] = json!("0/1000000");
            server["settings"]["max_standby_streaming_delay"] = json!("30000");
        }
    });
    dry_run(&scene, PROMOTE, 4, "PID 4711");
    dry_run(
        &scene,
        "promote db --to 1 --max-lag 1Gi",
        0,
        "end the transactions on db-1",
    );
}

#[test]
fn a_delayed_standby_that_has_not_reconnected_is_healthy_and_blocks_no_restart() {
    let scene = edited(|ordinal, server| {
        if ordinal == 2 {
            server["settings"]["recovery_min_apply_delay"] = json!("3600000");
            server["wal_receiver"] = Value::Null;
            server["replay_idle"] = json!(false);
        }
    });
    let findings = scene.status("db")["findings"].to_string();
    assert!(!findings.contains("replica-disconnected"), "{findings}");
    for line in [PROMOTE, "restart db"] {
        dry_run(&scene, line, 0, "db-2 is not awaited");
    }
    let rebuild = dry_run(&scene, "rebuild db-2", 0, "rebuild");
    assert!(!rebuild.contains("is not awaited"), "{rebuild:?}");
}

#[test]
fn a_full_volume_refuses_a_switchover_but_no_failover() {
    let scene = edited(|_, _| {});
    scene.cluster(|cluster| cluster.used_bytes = (10 << 30) - (3 << 20));
    dry_run(&scene, PROMOTE, 4, "pvc/data-db-1 of db-1 is full");
    assert_ne!(
        finding(&scene.status("db"), "volume-full")["options"],
        json!([])
    );

    scene.exec(|_, call| postgres_answer(call, &[0]));
    dry_run(&scene, "promote db --failover", 0, "may stop at any time");
}

#[test]
fn a_primary_without_free_connections_fails_the_check() {
    let scene = edited(|ordinal, server| {
        server["connection_limit"] = json!(97);
        server["connections"] = json!(if ordinal == 0 { 97 } else { 90 });
    });
    let check = scene.run(&["status", "db", "--check"]).expect_exit(8);
    assert!(
        check.contains("97 of 97 connections (max_connections)"),
        "{check:?}"
    );
    assert!(!check.contains("90 of 97"), "{check:?}");
}

#[test]
fn no_failover_is_suggested_for_a_primary_that_cannot_be_queried() {
    for (code, error, shown) in [
        (
            78,
            "missing setting POSTGRES_USER",
            "POSTGRES_USER must be set",
        ),
        (
            76,
            "FATAL:  sorry, too many clients already",
            "too many clients",
        ),
    ] {
        let scene = postgres();
        scene.exec(move |_, call| match call.ordinal() {
            0 => exits(code, error),
            _ => postgres_answer(call, &[0]),
        });
        for screen in [
            dry_run(&scene, PROMOTE, 4, shown),
            scene.run(&["status", "db"]),
        ] {
            assert!(!screen.contains("--failover"), "{screen:?}");
        }
    }
}

#[test]
fn a_failover_accepts_a_candidate_that_gets_its_dns_name_from_the_redirect() {
    let scene = without_write_service(postgres());
    let selector = json!({"statefulset.kubernetes.io/pod-name": "db-0"});
    scene.patch("services/db", json!({"spec": {"selector": selector}}));
    scene.exec(|_, call| postgres_answer(call, &[0]));
    dry_run(
        &scene,
        "promote db --failover --to 1 -o json",
        0,
        "db-1.db.shop.svc",
    );
}

#[test]
fn the_only_survivor_needs_no_dns_name() {
    let scene = postgres();
    scene.patch(
        "services/db",
        json!({"spec": {"selector": {"app": "other"}}}),
    );
    scene.exec(|_, call| postgres_answer(call, &[0]));
    dry_run(&scene, "promote db --failover --to 1", 4, "no DNS name");

    scene.patch("statefulsets/db", json!({"spec": {"replicas": 2}}));
    dry_run(
        &scene,
        "promote db --failover --to 1",
        0,
        "no member can rejoin",
    );
}
