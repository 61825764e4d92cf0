//! Removals of MySQL members that may have the only copy of transactions.

use crate::exec::prints;
use crate::recorded;
use crate::scene::Scene;

/// The uuid of a server that is not a member.
const OTHER_SERVER: &str = "00000000-e5b4-11f1-8eda-22812534944c";

/// The output of `scale-down` by one, with the recordings of a state, which `change` edits for each
/// ordinal.
fn scale_down(
    state: &'static str,
    change: fn(usize, String) -> String,
    more: &[&str],
) -> (Option<i32>, String) {
    let scene = Scene::new("db", "mysql:9", 3);
    scene.exec(move |_, call| {
        prints(change(
            call.ordinal(),
            recorded(&format!("mysql/9.7.4/{state}-{}.txt", call.pod)),
        ))
    });
    let output = scene.run(&[&["scale-down", "db", "--dry-run"], more].concat());
    (output.code, format!("{output:?}"))
}

#[track_caller]
fn assert_refused(state: &'static str, change: fn(usize, String) -> String, reason: &str) {
    let (code, output) = scale_down(state, change, &["--by", "1"]);
    assert!(code == Some(4) && output.contains(reason), "{output}");
}

/// The header and the row of the replication channel of db-1, with some other values.
fn channel(values: &[(&str, &str)]) -> String {
    let text = recorded("mysql/9.7.4/healthy-db-1.txt");
    let mut lines = text
        .lines()
        .skip_while(|line| *line != "replication")
        .skip(1);
    let (header, row) = (lines.next().unwrap(), lines.next().unwrap());
    let value = |(name, own)| {
        values
            .iter()
            .find(|(key, _)| *key == name)
            .map_or(own, |(_, value)| *value)
    };
    format!(
        "{header}\n{}\n",
        header
            .split('\t')
            .zip(row.split('\t'))
            .map(value)
            .collect::<Vec<_>>()
            .join("\t")
    )
}

#[test]
fn a_replica_with_a_stopped_applier_or_a_filter_is_no_copy() {
    assert_eq!(
        scale_down("healthy", |_, text| text, &["--by", "1"]).0,
        Some(0)
    );
    assert_refused(
        "conflict",
        |_, text| text,
        "db-1 has stopped applying transactions",
    );
    let filtered = |ordinal, text: String| {
        if ordinal == 1 {
            text.replace(&channel(&[]), &channel(&[("Replicate_Do_DB", "reports")]))
        } else {
            text
        }
    };
    assert_refused("healthy", filtered, "db-1 has a replication filter");
}

#[test]
fn a_writable_replica_without_gtids_may_have_transactions_of_its_own() {
    let change = |ordinal, text: String| {
        let text = text.replace("gtid_mode\tON", "gtid_mode\tOFF");
        if ordinal == 2 {
            text.replace("read_only\tON", "read_only\tOFF")
        } else {
            text
        }
    };
    assert_refused(
        "healthy",
        change,
        "db-2 accepts writes, and its transactions cannot be compared",
    );
}

#[test]
fn a_stopped_channel_on_the_primary_lifts_no_check() {
    let change = |ordinal, text: String| {
        let old = [
            ("Source_Host", "old"),
            ("Source_UUID", OTHER_SERVER),
            ("Source_Server_Id", "7"),
            ("Replica_IO_Running", "No"),
            ("Replica_SQL_Running", "No"),
        ];
        match ordinal {
            0 => text.replacen(
                "replication\n",
                &format!("replication\n{}", channel(&old)),
                1,
            ),
            2 => text.replace(
                "gtid_executed\t",
                "gtid_executed\t153082be-e5b4-11f1-8eda-22812534944c:1-500,",
            ),
            _ => text,
        }
    };
    assert_refused("healthy", change, "db-2 has errant transactions");
    assert!(
        scale_down("healthy", change, &["--replicas", "1"])
            .1
            .contains("only the primary would remain")
    );
}

#[test]
fn a_group_is_not_stopped_completely() {
    let (code, output) = scale_down(
        "group-healthy",
        |_, text| text,
        &["--replicas", "0", "--to-zero"],
    );
    assert!(
        code == Some(4) && output.contains("must be bootstrapped manually"),
        "{output}"
    );
}

#[test]
fn a_new_server_is_not_assumed_to_start_as_a_replica() {
    let scene = Scene::new("db", "mysql:9", 3);
    scene.exec(|_, call| prints(recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod))));
    let up = ["scale-up", "db", "--by", "1", "--unverified", "--dry-run"];
    assert!(
        scene
            .run(&up)
            .expect_exit(4)
            .contains("may start a second primary")
    );
    scene
        .run(&[&up[..], &["--allow", "split-brain"]].concat())
        .expect_exit(0);
}

#[test]
fn a_read_only_server_without_a_source_may_restart_as_a_primary() {
    let scene = Scene::new("db", "mysql:9", 3);
    scene.exec(|_, call| {
        let text = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod));
        prints(if call.ordinal() == 1 {
            text.replace(&channel(&[]), "")
        } else {
            text
        })
    });
    let row = scene.status("db")["rows"][1].to_string();
    assert!(
        row.contains("detached") && row.contains("may restart as a second primary"),
        "{row}"
    );
}

/// db-1 has replayed the binary log on an empty volume, and skipped what it had written as the
/// primary.
#[test]
fn a_replica_that_has_skipped_its_own_transactions_is_not_in_sync_and_no_candidate() {
    let mariadb = |ordinal: usize, state: String| {
        let logged = if ordinal == 1 {
            "0-100-3"
        } else {
            "0-101-2,0-100-3"
        };
        state.replace(
            "\ngtid_current_pos\t",
            &format!("\ngtid_binlog_state\t{logged}\ngtid_current_pos\t"),
        )
    };
    let mysql = |ordinal: usize, state: String| {
        let earlier = if ordinal == 1 {
            String::new()
        } else {
            format!("{OTHER_SERVER}:1-57,")
        };
        state.replace("\ngtid_executed\t", &format!("\ngtid_executed\t{earlier}"))
    };
    let families = [
        (
            "mariadb",
            "10.11.18",
            mariadb as fn(usize, String) -> String,
        ),
        ("mysql", "9.7.4", mysql),
    ];
    for (family, version, change) in families {
        let scene = Scene::new("db", &format!("{family}:{version}"), 3);
        scene.add(
            "services",
            serde_json::json!({
                "metadata": {"name": "db"},
                "spec": {"clusterIP": "None", "selector": {"app": "db"}},
            }),
        );
        crate::routes::add_write_service(&scene, "db-0");
        scene.exec(move |_, call| {
            prints(change(
                call.ordinal(),
                recorded(&format!("{family}/{version}/healthy-{}.txt", call.pod)),
            ))
        });
        let report = scene.status("db");
        assert_eq!(
            crate::report::finding(&report, "replica-incomplete")["subject"],
            "pod/db-1"
        );
        assert!(
            report["rows"][1]["lag"]["bytes"]["unknown"].is_string(),
            "{report}"
        );
        let refused = scene
            .run(&["promote", "db", "--to", "1", "--dry-run"])
            .expect_exit(4);
        assert!(
            refused.contains("pod/db-1 has skipped transactions"),
            "{refused:?}"
        );
        assert!(
            scene
                .run(&["restart", "db", "--dry-run"])
                .expect_exit(4)
                .contains("has skipped transactions")
        );
    }
}
