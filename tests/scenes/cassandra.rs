//! Cassandra: drained nodes.

use serde_json::{Value, json};

use crate::exec::{fails, prints};
use crate::recorded;
use crate::scene::{Scene, steps_of};

/// Returns a section of a recording; each starts with `== NAME`.
pub(crate) fn section(recording: &str, name: &str) -> Option<String> {
    let sections = recording
        .split("== ")
        .filter_map(|section| section.split_once('\n'));
    sections
        .filter(|(title, _)| *title == name)
        .map(|(_, content)| content.to_owned())
        .next()
}

#[test]
fn drained_node_is_decommissioned_before_removal() {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("ca", "cassandra:5.0.6", 2);
    scene.cluster(|cluster| {
        cluster.change(
            "statefulsets/ca",
            json!({"spec": {"ordinals": {"start": 1}}}),
        );
    });
    for pod in ["ca-1", "ca-2"] {
        scene.patch(
            &format!("pods/{pod}"),
            json!({"status": {"podIP": pod.replace("ca-", "127.0.0.2")}}),
        );
    }
    // `nodetool drain` was run on ca-2.
    scene.exec(|_, call| {
        let recording = recorded(&format!("cassandra/5.0.6/drained-{}.txt", call.pod));
        let [.., word] = call.args()[..] else {
            return None;
        };
        section(&recording, &format!("cassandra-{word}"))
            .map_or_else(|| fails("not recorded"), prints)
    });
    let output = scene.run(&[
        "scale-down",
        "ca",
        "--replicas",
        "1",
        "--dry-run",
        "-o",
        "json",
    ]);
    let steps = || {
        steps_of(&serde_json::from_str::<Value>(&output.stdout).unwrap())
            .as_array()
            .unwrap()
            .len()
    };
    // With a single step, the StatefulSet is scaled without a decommission.
    let is_fixed = output.code == Some(4) || steps() > 1;
    assert!(
        is_fixed,
        "a drained node counts as decommissioned: {output:?}"
    );
}

/// No probe lists tables, so each of them has a keyspace of its own here.
#[test]
fn ten_thousand_keyspaces_are_shown_and_planned() {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("ca", "cassandra:5.0.6", 3);
    scene.patch(
        "statefulsets/ca",
        json!({"spec": {"ordinals": {"start": 1}}}),
    );
    for pod in ["ca-1", "ca-2", "ca-3"] {
        scene.patch(
            &format!("pods/{pod}"),
            json!({"status": {"podIP": pod.replace("ca-", "127.0.0.2")}}),
        );
    }
    let keyspaces: Vec<String> = (0..10_000)
        .map(|number| {
            format!(
                "\ttenant_{number} -> Replication class: SimpleStrategy {{replication_factor=2}}"
            )
        })
        .collect();
    let keyspaces = format!("Keyspaces:\n{}\n", keyspaces.join("\n"));
    scene.exec(move |_, call| {
        let recording = recorded(&format!("cassandra/5.0.6/healthy-{}.txt", call.pod));
        let recording = recording
            .replace("=3}", "=2}")
            .replace("=1}", "=2}")
            .replace("-info\n", "-info\nseeds \"ca-1.ca\"\n")
            .replace("Keyspaces:\n", &keyspaces);
        prints(section(
            &recording,
            &format!("cassandra-{}", call.args().last()?),
        )?)
    });
    scene.assert_shown_and_planned("ca");
}
