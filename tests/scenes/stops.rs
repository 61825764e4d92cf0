//! Whether a member may stop, for each state of its pod and each command. stops.txt has the rules
//! by which a command is refused. `FREEZE_STOPS=1` writes that file again.

use std::collections::BTreeSet;
use std::sync::Mutex;

use itertools::{Itertools, iproduct};
use kubectl_stateful::model::Rule;
use serde_json::{Value, json};

use crate::exec::{fails, prints};
use crate::postgres::{on_three_nodes, postgres};
use crate::restart::{add_first_revision, add_revision, fail_to_pull};
use crate::sample::sample;
use crate::scene::{Scene, stateful_set};
use crate::sweep::for_each;

const RECORDED: &str = include_str!("stops.txt");

const LAYOUTS: [&str; 8] = [
    "only member",
    "pair",
    "three with a PDB",
    "three with a PDB and no PVC",
    "three caches with a PDB",
    "only PostgreSQL",
    "PostgreSQL primary",
    "PostgreSQL replica",
];
const STATES: [&str; 5] = ["ready", "unready", "silent", "crashing", "never started"];
const TEMPLATES: [&str; 2] = ["same template", "other subPath"];

fn installation(layout: &str) -> Scene {
    if layout.starts_with("PostgreSQL") {
        return postgres();
    }
    let (image, replicas) = match layout {
        "only PostgreSQL" => ("postgres:17", 1),
        "only member" => ("example/app:1", 1),
        "pair" => ("example/app:1", 2),
        "three caches with a PDB" => ("memcached:1", 3),
        _ => ("example/app:1", 3),
    };
    let mut set = stateful_set("db", image, replicas);
    set["kind"] = json!("StatefulSet");
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("local-path");
    if layout.contains("no PVC") || layout.contains("caches") {
        set["spec"]["volumeClaimTemplates"] = json!([]);
        set["spec"]["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
    }
    let scene = on_three_nodes(&set.to_string());
    if layout.contains("PDB") {
        let spec = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"app": "db"}}});
        let pdb = json!({"metadata": {"name": "db"}, "spec": spec});
        scene.add("poddisruptionbudgets", pdb);
    }
    scene
}

fn answer_probes(scene: &Scene, layout: &'static str, silent: Option<String>) {
    scene.exec(move |_, call| match call.args()[..] {
        _ if call.argv[0] == "du" => prints("40960\t/data"),
        _ if silent.as_ref() == Some(&call.pod) => fails("connection refused"),
        [_] => {
            let recorded = crate::recorded(&format!("postgres/17/promote-{}.json", call.pod));
            let mut server: Value = serde_json::from_str(&recorded).unwrap();
            if layout == "only PostgreSQL" {
                (server["standbys"], server["slots"]) = (json!([]), json!([]));
                server["settings"]["data_directory"] = json!("/data");
            }
            prints(server.to_string())
        }
        [] if call.argv[2].contains("relpersistence") => prints("end"),
        _ => None,
    });
}

pub(crate) fn set_state(scene: &Scene, pod: &str, state: &str) {
    let object = format!("pods/{pod}");
    let unready = json!([{"type": "Ready", "status": "False", "reason": "ContainersNotReady"}]);
    let mut container = scene.object(&object)["status"]["containerStatuses"][0].clone();
    container["ready"] = json!(false);
    match state {
        "ready" => return,
        "never started" => return fail_to_pull(scene, pod),
        "crashing" => {
            container["restartCount"] = json!(6);
            container["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
            container["lastState"] = json!({"terminated": {"exitCode": 1}});
        }
        _ => {}
    }
    let status = json!({"conditions": unready, "containerStatuses": [container]});
    scene.patch(&object, json!({"status": status}));
}

fn hide_data(scene: &Scene) {
    let set = scene.object("statefulsets/db");
    let mut template = set["spec"]["template"].clone();
    template["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = json!("v2");
    add_revision(scene, &set, "two", &template);
    let spec = json!({"template": template, "updateStrategy": {"type": "OnDelete"}});
    let change = json!({"spec": spec, "status": {"updateRevision": "two"}});
    scene.patch("statefulsets/db", change);
}

fn rules_in(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| rules_in(item, found)),
        Value::Object(fields) => {
            let rule = fields.get("check").or(fields.get("code")).cloned();
            let rule = rule.and_then(|rule| serde_json::from_value::<Rule>(rule).ok());
            found.extend(rule.map(|rule| rule.to_string()));
            fields.values().for_each(|field| rules_in(field, found));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// The rules by which a command is refused, or `yes`.
fn answer(scene: &Scene, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').chain(["--dry-run", "-o", "json"]).collect();
    let output = scene.start(&words).wait();
    let mut rules = BTreeSet::new();
    for document in serde_json::Deserializer::from_str(&output.stdout).into_iter::<Value>() {
        rules_in(&document.unwrap(), &mut rules);
    }
    match output.code {
        Some(0) => "yes".to_owned(),
        Some(4) if !rules.is_empty() => rules.iter().join(","),
        Some(4) => "no".to_owned(),
        _ => panic!("{line}: {output:?}"),
    }
}

fn answers(layout: &'static str, state: &str, template: &str) -> Vec<String> {
    let scene = installation(layout);
    scene.cluster(|cluster| cluster.make_node("node-4"));
    add_first_revision(&scene, "db");
    let pod = match layout {
        "only member" | "only PostgreSQL" | "PostgreSQL primary" => "db-0",
        _ => "db-1",
    };
    let responds = ["ready", "unready"].contains(&state);
    answer_probes(&scene, layout, (!responds).then(|| pod.to_owned()));
    set_state(&scene, pod, state);
    if template == "other subPath" {
        hide_data(&scene);
    }

    let node = scene.object(&format!("pods/{pod}"))["spec"]["nodeName"].clone();
    let commands = [
        format!("restart {pod}"),
        "rollout db".to_owned(),
        format!("drain {}", node.as_str().unwrap()),
        format!("debug {pod}"),
        format!("migrate {pod}"),
        format!("rebuild {pod}"),
    ];
    let line = |command: &String| {
        let verb = command.split(' ').next().unwrap();
        let answer = answer(&scene, command);
        format!("{layout} | {state} | {template} | {verb}: {answer}")
    };
    commands.iter().map(line).collect()
}

#[test]
fn each_command_gives_the_recorded_answer() {
    let cases = iproduct!(LAYOUTS, STATES, TEMPLATES);
    let is_frozen_again = std::env::var_os("FREEZE_STOPS").is_some();
    let cases: Vec<_> = if is_frozen_again {
        cases.collect()
    } else {
        sample(cases).collect()
    };

    let lines = Mutex::new(BTreeSet::new());
    for_each(cases.into_iter(), |(layout, state, template)| {
        let found = answers(layout, state, template);
        lines.lock().unwrap().extend(found);
    });
    let lines = lines.into_inner().unwrap();
    if is_frozen_again {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenes/stops.txt");
        std::fs::write(path, lines.iter().join("\n") + "\n").unwrap();
        return;
    }
    let is_new = |line: &&String| RECORDED.lines().all(|recorded| recorded != *line);
    assert_eq!(lines.iter().filter(is_new).collect_vec(), [""; 0]);
}

#[test]
fn no_command_lets_a_member_that_has_served_start_without_its_data() {
    let has_only_copy = |line: &&str| !line.starts_with("PostgreSQL") && !line.contains("no PVC");
    let lines = RECORDED.lines().filter(has_only_copy);
    let hidden = lines.filter(|line| line.contains("other subPath") && !line.contains("caches"));
    let hidden = hidden.filter(|line| !line.contains("never started") && !line.contains("rebuild"));
    let hidden = hidden.collect_vec();
    assert_eq!(hidden.len(), 80);
    for line in hidden {
        // A rollout begins with the highest ordinal, and waits for a lower one that is down.
        let is_later = line.ends_with("rollout: memberDown");
        assert!(line.contains("dataPlace") || is_later, "{line}");
    }
}
