//! MongoDB during writes.

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::exec::{prints, sections};
use crate::recorded;
use crate::report::row;
use crate::scene::Scene;

/// A section of the recorded output of a member.
pub(crate) fn recorded_section(scene: &str, ordinal: usize, name: &str) -> String {
    let text = recorded(&format!(
        "mongodb/8.0.23/{scene}-orders-mongo-{ordinal}.txt"
    ));
    text.lines()
        .skip_while(|line| line.strip_prefix("# ") != Some(name))
        .nth(1)
        .unwrap()
        .to_owned()
}

#[test]
fn secondary_with_a_lag_of_some_operations_is_safe_to_stop() {
    let scene = Scene::new("orders-mongo", "mongo:8.0", 3);
    scene.exec(|_, call| {
        let mut status: Value =
            serde_json::from_str(&recorded_section("healthy", 0, "status")).unwrap();
        let members = status["members"].as_array_mut().unwrap();
        let primary = members[0]["name"].clone();
        for (at, member) in members.iter_mut().enumerate() {
            // The secondaries are four operations behind, within the same second.
            let position = json!({"t": 1_773_219_612, "i": if at == 0 { 40 } else { 36 }});
            let source = if at == 0 { json!("") } else { primary.clone() };
            let own = if at == call.ordinal() {
                json!(true)
            } else {
                Value::Null
            };
            merge(
                member,
                &json!({
                    "optime": {"ts": {"$timestamp": position}},
                    "syncSourceHost": source,
                    "self": own,
                }),
            );
        }
        let answer = sections([
            (
                "hello",
                recorded_section("healthy", call.ordinal(), "hello").as_str(),
            ),
            ("status", &status.to_string()),
            (
                "configuration",
                &recorded_section("healthy", 0, "configuration"),
            ),
            ("version", "\"8.0.23\""),
            ("connections", "12"),
        ]);
        call.args().is_empty().then(|| prints(answer))?
    });
    let report = scene.status("orders-mongo");
    let safe = &row(&report, "orders-mongo-2")["safe"];
    assert_eq!(
        safe["answer"], "yes",
        "no member is safe to stop while there are writes: {safe:?}"
    );
    scene
        .run(&[
            "scale-down",
            "orders-mongo",
            "--by",
            "1",
            "--allow",
            "redundancy",
            "--unverified",
            "--dry-run",
        ])
        .expect_exit(0);
}
