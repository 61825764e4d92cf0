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
    let scene = Scene::new("db", "mysql:9", 3);
    scene.add(
        "services",
        json!({
            "metadata": {"name": "db"},
            "spec": {"clusterIP": "None", "selector": {"app": "db"}},
        }),
    );
    crate::routes::add_write_service(&scene, "db-0");
    scene.exec(|_, call| {
        let is_primary = call.ordinal() == 0;
        let events = format!(
            "events\nid\tname\tis_enabled\n0123456789ab\tshop.nightly\t{}\nkubectl_stateful\n",
            u8::from(is_primary)
        );
        let mut answer = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod))
            .replace("read_only\tON", "read_only\tOFF")
            .replace("\nlogs\n", &format!("\n{events}logs\n"));
        if call.argv[2].contains("== configuration") {
            let entries = if is_primary { OF_PRIMARY } else { OF_REPLICA };
            answer += "\n== configuration\n";
            answer += &entries.replace(' ', "\t");
            answer += "== end\n";
        }
        prints(answer)
    });
    scene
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
