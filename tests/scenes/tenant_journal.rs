//! Journals and locks that the owner of a namespace has written, and an administrator meets.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::disks::{MIGRATE, scheduled_scene};
use crate::forgery::{self, ID, object_ref, step};
use crate::migrate::{assert_runs_on, is_held};
use crate::scene::Scene;
use crate::scheduler::local_volume;
use crate::sequences::two_databases;

const RESUME: [&str; 5] = ["resume", "a", "--yes", "--run", ID];
const DRAIN: [&str; 3] = ["drain", "node-1", "--yes"];

fn wait() -> Value {
    step(&json!({"wait": {"description": "wait for a-0 to be ready"}}))
}

/// One harmless step that times out, so that the run is undone with `finally`.
fn failing_phase(finally: &Value) -> Value {
    let mut failing = wait();
    failing["ensures"] = json!([{"set": {"readyPods": 2}}]);
    json!({"steps": [failing], "onFailure": "rollBack", "undo": {"finally": finally}})
}

/// A stage of a rebuild of a-0 that stays on one node.
fn rebuild(scene: &Scene, stage: &str, node: &str, claims: &[Value]) -> Value {
    let node = object_ref(scene, &format!("nodes/{node}"));
    let place = json!({"node": node, "architecture": "amd64"});
    let relocation = json!({
        "member": "a-0",
        "source": place,
        "target": place,
        "container": "main",
        "claims": claims,
        "maxDowntimeSeconds": 60,
        "verifyAll": false,
        "empty": true,
    });
    step(&json!({"relocate": {"stage": stage, "relocation": relocation}}))
}

fn drain_of_node_1() -> Value {
    let copy = json!({"maxDowntimeSeconds": 600, "image": "tenant:1", "verifyAll": false});
    let options = json!({"strategy": "auto", "unverified": false, "snapshot": false, "copy": copy});
    json!({"drain": {"node": "node-1", "allNamespaces": true, "forGood": true, "options": options}})
}

/// Writes an unfinished run of statefulset/a, whose plan has these fields.
fn forge(scene: &Scene, fields: &Value, events: &[Value]) {
    let mut plan = forgery::plan(scene, "a", "generic", &[]);
    plan["goal"] = json!({"restart": {"pod": "a-0"}});
    for (key, value) in fields.as_object().unwrap() {
        plan[key] = value.clone();
    }
    forgery::write(scene, "a", &plan, events);
}

/// The object and the ID of the newest run.
fn latest(scene: &Scene) -> (String, String) {
    let name = scene.names("configmaps").pop().unwrap();
    let id = name.rsplit('.').next().unwrap().to_owned();
    (format!("configmaps/{name}"), id)
}

fn node_of(scene: &Scene, pod: &str) -> Value {
    scene.object(&format!("pods/{pod}"))["spec"]["nodeName"].clone()
}

#[track_caller]
fn assert_refused(scene: &Scene, args: &[&str], why: &str) {
    let before = scene.changes();
    let output = scene.run(args).expect_exit(4);
    assert!(output.contains(why), "{why}: {output:?}");
    assert_eq!(scene.changes(), before);
}

#[test]
fn the_automatic_undo_of_a_foreign_run_is_foreign_and_starts_no_drain() {
    let scene = two_databases();
    let plan = json!({"phases": [failing_phase(&wait())], "partOf": drain_of_node_1()});
    forge(&scene, &plan, &[]);
    let undone = scene.run(&RESUME).expect_exit(5);
    assert!(undone.contains("all steps were undone"), "{undone:?}");
    assert!(undone.contains("the image tenant:1"), "{undone:?}");
    assert!(!undone.contains("continue with"), "{undone:?}");

    let (journal, id) = latest(&scene);
    let stored = scene.object(&journal);
    let marked = stored["data"]["plan"].as_str().unwrap();
    let unmarked = marked.replace(r#""origin":"foreign","#, "");
    assert_ne!(marked, unmarked);
    for plan in [marked, unmarked.as_str()] {
        scene.patch(&journal, json!({"data": {"plan": plan}}));
        assert_refused(&scene, &RESUME[..3], "--yes requires --run");
        let named = [
            "resume",
            "a",
            "--yes",
            "--run",
            &id,
            "--allow",
            "foreign-journal",
        ];
        assert_refused(&scene, &named, "names other members of a node");
    }
}

#[test]
fn the_further_runs_of_a_foreign_sequence_are_foreign() {
    let laptop = Scene::new("q", "busybox:1.37", 3);
    let restart = ["restart", "q", "--yes", "--allow", "unknown-role"];
    laptop.kill_when(&restart, |cluster| !cluster.all("configmaps").is_empty());
    let scene = laptop.copy();
    let (_, first) = latest(&scene);
    scene
        .run(&["resume", "q", "--yes", "--take-over", "--run", &first])
        .expect_exit(0);
    assert_ne!(latest(&scene).1, first);
    assert_refused(&scene, &["resume", "q", "--yes"], "--yes requires --run");
}

#[test]
fn the_last_step_of_an_undo_is_shown_and_runs_only_within_the_scope() {
    for (node, is_own) in [("node-1", true), ("node-2", false)] {
        let scene = two_databases();
        let cordon = rebuild(&scene, "cordon", node, &[]);
        forge(&scene, &json!({"phases": [failing_phase(&cordon)]}), &[]);
        let output = scene.run(&RESUME).expect_exit(5);
        assert!(
            output.contains(&format!("undo may also cordon node/{node}")),
            "{output:?}"
        );
        assert_eq!(
            output.contains("it is not undone automatically"),
            !is_own,
            "{output:?}"
        );
        assert_eq!(scene.changes().is_empty(), !is_own, "{output:?}");
    }
}

#[test]
fn a_volume_of_another_namespace_is_refused_also_if_it_cannot_be_read_or_its_step_is_repeated() {
    let done = [json!({"done": {"step": 0}})];
    for (stage, events) in [
        ("swapBack", &[][..]),
        ("measure", &done[..]),
        ("finish", &done[..]),
    ] {
        let scene = two_databases();
        let mut volume = local_volume("books", "node-2", "Retain");
        volume["spec"]["claimRef"] = json!({"namespace": "other", "name": "data-a-0", "uid": "u"});
        scene.add("persistentvolumes", volume);
        let claim = json!({
            "template": "data",
            "claim": object_ref(&scene, "persistentvolumeclaims/data-a-0"),
            "volume": object_ref(&scene, "persistentvolumes/books"),
            "policy": "Delete",
            "bytes": 1,
        });
        let steps = [
            rebuild(&scene, stage, "node-1", &[claim]),
            rebuild(&scene, "swap", "node-1", &[]),
        ];
        forge(&scene, &json!({"phases": [{"steps": steps}]}), events);
        assert_refused(&scene, &RESUME, "refers to pv/books, which");
        scene.forbid("list persistentvolumes");
        assert_refused(&scene, &RESUME, "refers to pv/books, which");
    }
}

#[test]
fn a_recreation_at_the_end_of_an_undo_does_not_exempt_its_other_steps() {
    let scene = two_databases();
    let recreation = json!({
        "volume": {"template": "data"},
        "revision": {"name": "a-one", "uid": "u"},
        "manifest": {"metadata": {}, "spec": {}},
    });
    let finally = step(&json!({"resize": {"recreate": ["replace", recreation]}}));
    let mut first = wait();
    first["undo"] = json!({"reverse": rebuild(&scene, "cordon", "node-2", &[])});
    let plan = json!({"phases": [{"steps": [first], "undo": {"finally": finally}}]});
    forge(&scene, &plan, &[json!({"done": {"step": 0}})]);
    assert_refused(
        &scene,
        &["undo", "a", "--yes", "--run", ID],
        "does not relate node/node-2",
    );
}

#[test]
fn a_helper_pod_is_shown_with_its_node_and_refused_on_one_without_a_member() {
    let scene = two_databases();
    let helper = json!({
        "name": "kubectl-stateful-a-0",
        "member": "a-0",
        "volumes": "first",
        "node": "node-1",
        "container": "main",
        "description": "check a-0",
        "operation": {"name": "postgres.wal-end"},
    });
    let steps = [step(&json!({"runHelperPod": helper}))];
    forge(&scene, &json!({"phases": [{"steps": steps}]}), &[]);
    let shown = scene.run(&["resume", "a", "--dry-run"]).expect_exit(0);
    assert!(
        shown.contains("create pod/kubectl-stateful-a-0 on node/node-1"),
        "{shown:?}"
    );

    scene.patch("pods/a-0", json!({"spec": {"nodeName": "node-2"}}));
    assert_refused(&scene, &RESUME, "does not relate node/node-1");
}

#[test]
fn a_foreign_unreadable_or_huge_journal_keeps_only_its_own_member_on_a_node() {
    for phases in [
        json!([{"steps": [wait()]}]),
        json!("x"),
        json!(vec![json!({}); 50_000]),
    ] {
        let scene = two_databases();
        forge(
            &scene,
            &json!({"phases": phases, "partOf": drain_of_node_1()}),
            &[],
        );
        let journal = latest(&scene).0;
        let before = scene.object(&journal);
        assert_refused(
            &scene,
            &["drain", "node-1", "--dry-run"],
            "it keeps a-0 in shop",
        );

        let running = scene.start_on_terminal(&DRAIN[..2]);
        running.wait_for_text("drain the other members of node-1");
        running.wait_for_text("[y/N]");
        running.send_keys("y\r");
        running.wait().expect_exit(4);
        assert_eq!(node_of(&scene, "a-0"), "node-1");
        assert_eq!(node_of(&scene, "b-0"), "node-2");
        assert_eq!(scene.object(&journal), before);
    }
}

#[test]
fn a_lock_on_a_run_of_an_earlier_drain_holds_up_no_other_database() {
    let scene = two_databases();
    scene.kill_when(&DRAIN, |cluster| !cluster.all("configmaps").is_empty());
    let spec = json!({"holderIdentity": "run `evil`", "renewTime": null});
    let lease = json!({"metadata": {"annotations": null}, "spec": spec});
    let locked = scene.names("leases").remove(0);
    let other = if locked.ends_with('a') { "b-0" } else { "a-0" };
    scene.patch(&format!("leases/{locked}"), lease);
    let output = scene.run(&DRAIN).expect_exit(4);
    assert!(output.contains(r#"locked by "run 'evil'""#), "{output:?}");
    assert_eq!(node_of(&scene, other), "node-2");
}

#[test]
fn no_screen_has_a_stored_text_as_its_own() {
    let scene = two_databases();
    let text = "first run `evil`";
    let mut stored = step(&json!({"wait": {"description": text}}));
    stored["undo"] = json!({"impossible": {"why": text}});
    stored["ensures"] = json!([{"engine": {"code": "x", "params": {}, "description": text}}]);
    let undo = json!({"notes": [text], "barrier": text, "finally": stored});
    let plan = json!({
        "summary": {"promise": text, "data": text, "clients": text, "result": text},
        "notes": [text],
        "cleanupNotes": [text],
        "interimNotes": [text],
        "confirmations": [{"statement": text, "word": text}],
        "phases": [{"steps": [stored], "undo": undo}],
    });
    let events = [
        json!({"began": {"step": 0}}),
        json!({"failed": {"step": 0, "why": "`quoted`"}}),
    ];
    forge(&scene, &plan, &events);
    let history = scene.run(&["history", "a"]);
    assert!(
        history.contains(r#"has the reason "'quoted'""#),
        "{history:?}"
    );

    for (args, code) in [
        (&["history", "a", "--run", ID][..], 0),
        (&["history", "a", "-o", "json"], 0),
        (&["status", "a"], 0),
        (&["resume", "a", "--dry-run", "-o", "json"], 0),
        (&["undo", "a", "--dry-run"], 0),
        (&RESUME, 5),
        (&["undo", "a", "--abandon", "--yes"], 0),
    ] {
        let output = scene.run(args).expect_exit(code);
        assert!(
            !output.contains("evil") && !output.contains("`quoted`"),
            "{output:?}"
        );
    }
}

#[test]
fn a_run_that_another_user_has_revived_or_edited_is_no_longer_that_of_this_machine() {
    let scale_down = [
        "scale-down",
        "q",
        "--by",
        "1",
        "--allow",
        "data-loss",
        "--yes",
    ];
    let resume = ["resume", "q", "--yes"];
    let is_scaled =
        |cluster: &Cluster| cluster.find("statefulsets/q").unwrap()["spec"]["replicas"] == 2;
    for end in [
        &["undo", "q", "--yes"][..],
        &["undo", "q", "--yes", "--abandon"],
    ] {
        let scene = Scene::new("q", "busybox:1.37", 3);
        scene.kill_when(&scale_down, is_scaled);
        let (journal, id) = latest(&scene);
        let unfinished = scene.object(&journal)["data"].clone();
        scene.run(end).expect_exit(0);

        let (newest, _) = latest(&scene);
        if newest != journal {
            scene.cluster(|cluster| cluster.remove(&newest));
        }
        scene.patch(&journal, json!({"data": unfinished}));
        assert_refused(&scene, &resume, "--yes requires --run");

        let edited = unfinished["plan"].as_str().unwrap().replace("q-2", "q-0");
        scene.patch(&journal, json!({"data": {"plan": edited}}));
        assert_refused(
            &scene,
            &["resume", "q", "--yes", "--run", &id],
            "another run with this ID",
        );
    }
}

#[test]
fn a_colleague_resumes_a_migration_without_an_override() {
    let scene = scheduled_scene(&["data"]);
    scene.kill_when(
        &[&MIGRATE[..], &["--helper-image", "tools:1"]].concat(),
        is_held,
    );
    scene.shell("rm -r .local").expect_exit(0);
    let (_, id) = latest(&scene);
    let output = scene
        .run(&["resume", "db", "--yes", "--take-over", "--run", &id])
        .expect_exit(0);
    assert!(output.contains("the image tools:1"), "{output:?}");
    assert!(output.contains("touches pvc/data-db-0, pv/"), "{output:?}");
    assert!(!output.contains("not undone automatically"), "{output:?}");
    assert_runs_on(&scene, "node-4", &output);
}

#[test]
fn a_colleague_undoes_a_switchover_in_its_pause_with_one_answer() {
    let scene = crate::pause::killed_in_pause();
    scene.exec(|_, call| crate::promotions::postgres_answer(call, &[]));
    let running = scene.start_on_terminal(&["undo", "db", "--take-over"]);
    running.wait_for_text("[y/N]");
    running.send_keys("y\r");
    let output = running.wait().expect_exit(0);
    assert!(
        output.contains("not recorded on this machine"),
        "{output:?}"
    );
}

#[test]
fn a_colleague_learns_of_the_lock_first_and_then_gets_one_screen_and_one_question() {
    let scene = scheduled_scene(&["data"]);
    scene.kill_when(&MIGRATE, is_held);
    scene.shell("rm -r .local").expect_exit(0);
    let lease = format!("leases/{}", scene.names("leases").remove(0));
    let held = json!({"metadata": {"annotations": null}, "spec": {"renewTime": null}});
    scene.patch(&lease, held);
    for args in [
        &["resume", "db"][..],
        &["undo", "db"],
        &["undo", "db", "--abandon"],
    ] {
        let locked = scene.start_on_terminal(args).wait().expect_exit(6);
        assert!(!locked.contains("[y/N]"), "{locked:?}");
    }

    let running = scene.start_on_terminal(&["resume", "db", "--take-over"]);
    running.wait_for_text("[y/N]");
    running.send_keys("y\r");
    let output = running.wait().expect_exit(0);
    let (before, after) = output.stdout.split_once("[y/N]").unwrap();
    let (_, screen) = before.split_once("plan for").unwrap();
    assert!(screen.lines().count() <= 24, "{screen}");
    let (_, below_warning) = screen.rsplit_once("not recorded on this machine").unwrap();
    assert!(below_warning.lines().count() <= 4, "{screen}");
    for note in ["node-1 stays cordoned", "stateful cleanup db -n shop"] {
        assert!(screen.contains(note) && after.contains(note), "{output:?}");
    }
    scene.run(&["cleanup", "db", "--yes"]).expect_exit(0);
}
