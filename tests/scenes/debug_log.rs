//! The debug log of `-v`.

use serde_json::{Value, json};

use crate::exec::{exits, prints};
use crate::postgres::postgres;
use crate::recorded;
use crate::scene::Scene;

const TOKEN: &str = "token-of-the-user";
const PASSWORD: &str = "password-of-the-database";

/// PostgreSQL with a password in its pod template and in the output of every command.
fn with_password() -> Scene {
    let scene = postgres();
    let mut containers =
        scene.object("statefulsets/db")["spec"]["template"]["spec"]["containers"].take();
    containers[0]["env"] = json!([{"name": "POSTGRES_PASSWORD", "value": PASSWORD}]);
    scene.patch(
        "statefulsets/db",
        json!({"spec": {"template": {"spec": {"containers": containers}}}}),
    );
    let mut has_slot = true;
    scene.exec(move |cluster, call| {
        if !call.args().concat().contains("'in_recovery'") {
            has_slot = false;
            return prints(PASSWORD);
        }
        let mut server: Value =
            serde_json::from_str(&recorded(&format!("postgres/17/promote-{}.json", call.pod)))
                .unwrap();
        server["password"] = json!(PASSWORD);
        if call.pod == "db-0" && cluster.find("pods/db-2").is_none() {
            server["standbys"]
                .as_array_mut()
                .unwrap()
                .retain(|row| row["application_name"] != "db-2");
            let slots = server["slots"].as_array_mut().unwrap();
            slots.retain(|slot| has_slot || slot["slot_name"] != "db_2");
            for slot in slots {
                slot["active"] = json!(slot["slot_name"] != "db_2");
            }
        }
        prints(server.to_string())
    });
    scene
}

/// The lines of the log, without their durations.
#[track_caller]
fn log_of(scene: &Scene, args: &[&str]) -> Vec<String> {
    let output = scene
        .run(&[args, &["-v", "--token", TOKEN]].concat())
        .expect_exit(0);
    assert!(
        !output.contains(TOKEN) && !output.stdout.contains("debug:"),
        "{output:?}"
    );
    let lines = output
        .stderr
        .lines()
        .filter_map(|line| line.strip_prefix("debug: "));
    lines
        .map(|line| line.rsplit_once(" ms=").expect("a duration").0.to_owned())
        .collect()
}

#[test]
fn the_log_has_requests_commands_and_steps_and_no_secret() {
    let scene = with_password();
    let mut log = log_of(&scene, &["scale-down", "db", "--by", "1", "--yes"]);
    scene.exec(|_, _| exits(2, PASSWORD));
    log.extend(log_of(&scene, &["status", "db"]));
    for expected in [
        "PATCH /apis/apps/v1/namespaces/shop/statefulsets/db/scale status=200",
        "step \"scale from 3 to 2 replicas\" result=applied",
        "exec postgres.drop-slots in shop/db-0 container=postgres exit=0",
        "in shop/db-1 container=postgres exit=2",
    ] {
        assert!(
            log.iter().any(|line| line.ends_with(expected)),
            "{expected}: {log:#?}"
        );
    }
    for line in &log {
        // Any further word could be an argument, a header, or an event of another crate.
        let is_known = match line.split(' ').collect::<Vec<_>>()[..] {
            ["GET" | "POST" | "PATCH" | "DELETE", path, _] => !path.contains('?'),
            ["exec", _, "in", _, _, _] | ["step", ..] => true,
            _ => false,
        };
        assert!(is_known && !line.contains(PASSWORD), "{line}");
    }
    assert!(!scene.run(&["status", "db"]).contains("debug:"));
}
