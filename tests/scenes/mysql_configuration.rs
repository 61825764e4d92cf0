//! The variables, events and MEMORY tables of MySQL in an exchange of volumes.

use serde_json::json;

use crate::exec::prints;
use crate::recorded;
use crate::scene::{Scene, steps_of};

const OF_PRIMARY: &str = "variable max_connections volume now active 2000\n\
    variable wait_timeout memory now active 60\n\
    variable audit_log_policy volume now active ALL\n\
    plugin audit_log volume never active ACTIVE\n\
    table shop.carts memory never active -\n";
const OF_REPLICA: &str = "variable max_connections default now active 151\n\
    variable wait_timeout default now active 28800\n";
const PROMOTE: [&str; 4] = ["promote", "db", "--to", "db-1"];

/// The replicas are writable, so only an exchange can promote one.
fn configured_primary() -> Scene {
    configured(OF_PRIMARY, OF_REPLICA)
}

fn configured(of_primary: &'static str, of_replica: &'static str) -> Scene {
    configured_by(move |is_primary| if is_primary { of_primary } else { of_replica }.to_owned())
}

/// `entries` is called for each query, with whether it goes to the primary.
fn configured_by(mut entries: impl FnMut(bool) -> String + Send + 'static) -> Scene {
    let scene = Scene::new("db", "mysql:9", 3);
    scene.add(
        "services",
        json!({
            "metadata": {"name": "db"},
            "spec": {"clusterIP": "None", "selector": {"app": "db"}},
        }),
    );
    let scratch = json!({"kubectl-stateful.io/scratch": "shop.carts"});
    scene.patch(
        "statefulsets/db",
        json!({"metadata": {"annotations": scratch}}),
    );
    crate::routes::add_write_service(&scene, "db-0");
    scene.exec(move |_, call| {
        let is_primary = call.ordinal() == 0;
        let events = format!(
            "events\nid\tname\tis_enabled\n0123456789ab\tshop.nightly\t{}\nkubectl_stateful\n",
            u8::from(is_primary)
        );
        let mut answer = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod))
            .replace("read_only\tON", "read_only\tOFF")
            .replace("\nlogs\n", &format!("\n{events}logs\n"));
        if call.argv[2].contains("== configuration") {
            answer += "\n== configuration\n";
            answer += &entries(is_primary).replace(' ', "\t");
            answer += "== end\n";
        }
        prints(answer)
    });
    scene
}

#[test]
fn accounts_that_come_and_go_are_no_difference_between_members() {
    let mut queries = 0;
    let scene = configured_by(move |is_primary| {
        queries += 1;
        let lasting = if is_primary { "unlogged" } else { "stray" };
        format!("user guest{queries} volume never active 1\nuser {lasting} volume never active 1\n")
    });
    let plan = scene.plan(&PROMOTE).to_string();
    let caveat = json!("NOT carried over: user stray and user unlogged").to_string();
    assert!(plan.contains(&caveat) && !plan.contains("guest"), "{plan}");
}

#[test]
fn an_exchange_names_the_values_that_each_member_loses() {
    let scene = configured(
        "variable wait_timeout default now active 28800\n\
         server remote volume never active 1\n\
         local auto_increment_increment memory never active 10\n\
         role rpl_semi_sync_source_enabled memory never active ON\n",
        "variable wait_timeout memory now active 60\n\
         local replica_parallel_workers memory never active 2\n",
    );
    let plan = scene.plan(&PROMOTE).to_string();
    for caveat in [
        "NOT carried over: server remote",
        "DELETED or RESET on db-1: wait_timeout",
        "LOST from the memory of db-0: auto_increment_increment",
        "LOST from the memory of db-1: replica_parallel_workers",
    ] {
        assert!(plan.contains(&json!(caveat).to_string()), "{plan}");
    }
}

#[test]
fn an_exchange_keeps_variables_and_events_and_names_the_rest() {
    let scene = configured_primary();
    let steps = steps_of(&scene.plan(&PROMOTE));
    let steps = steps.as_array().unwrap();
    let mut effects = steps.iter().map(|step| step["effect"].to_string());
    for expected in [
        "configure db-1 like db-0: max_connections and wait_timeout",
        "save the unsaved configuration of db-1",
        "disable the scheduled events on db-0",
        "make db-0 read-only",
        "apply the saved configuration on db-0",
        "make sure that db-0 accepts writes",
        "enable the same scheduled events on db-0",
        "compare the configuration again",
    ] {
        assert!(
            effects.any(|effect| effect.contains(expected)),
            "{expected}"
        );
    }

    // Clients arrive once the pod is ready, so no earlier step may wait for that.
    let first_wait = steps
        .iter()
        .find(|step| step["ensures"].to_string().contains(r#"["db-0","ready"]"#))
        .unwrap();
    assert!(
        first_wait["effect"]
            .to_string()
            .contains("mysql.restore-configuration"),
        "{first_wait}"
    );

    let shown = scene
        .run(&[&PROMOTE[..], &["--dry-run"]].concat())
        .expect_exit(0);
    for caveat in [
        "NOT carried over: plugin audit_log and audit_log_policy",
        "LOST from the memory of db-0: the rows of shop.carts",
    ] {
        assert!(shown.contains(caveat), "{shown:?}");
    }
}

#[test]
fn the_rows_of_a_memory_table_are_data_unless_they_are_declared_scratch() {
    let scene = configured_primary();
    let dry_run = [&PROMOTE[..], &["--dry-run"]].concat();
    scene.run(&dry_run).expect_exit(0);

    let undeclared = json!({"metadata": {"annotations": {"kubectl-stateful.io/scratch": null}}});
    scene.patch("statefulsets/db", undeclared);
    let refused = scene.run(&dry_run).expect_exit(4);
    assert!(refused.contains("MEMORY table shop.carts"), "{refused:?}");
}
