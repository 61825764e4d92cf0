//! `diff`, `recreate`, and the images that cannot open the data.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::fault::{Fault, When};
use crate::postgres::{answer_probes, on_three_nodes};
use crate::preflight::add_quota;
use crate::report::{finding, suggestion};
use crate::restart::{add_first_revision, add_revision, change_image};
use crate::running::Output;
use crate::scene::Scene;
use crate::sweep::for_each_change;

const MANIFEST: &str = include_str!("../cluster/workloads/postgres.yaml");
const SET: &str = "statefulsets/db";
const RELEASE: &str = "{meta.helm.sh/release-name: db}";

const POLICY: &str = "---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress: [{from: [{podSelector: {matchLabels: {app: db}}}]}]
";

/// Texts, and what replaces each.
type Changes<'a> = &'a [(&'a str, &'a str)];

/// The manifest with each text replaced wherever it is.
pub(crate) fn changed(changes: Changes<'_>) -> String {
    changes
        .iter()
        .fold(format!("{MANIFEST}{POLICY}"), |manifest, (old, new)| {
            assert!(manifest.contains(old), "{old}");
            manifest.replace(old, new)
        })
}

/// Another value of the only label.
fn relabelled() -> String {
    changed(&[("app: db", "app: orders")])
}

/// The running database, with the file `upgrade.yaml` that changes its selector.
pub(crate) fn before_upgrade() -> Scene {
    let scene = on_three_nodes(&changed(&[]));
    answer_probes(&scene);
    let strategy = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}});
    scene.patch(SET, json!({"spec": {"updateStrategy": strategy}}));
    add_first_revision(&scene, "db");
    let set = scene.object(SET);
    let mut template = set["spec"]["template"].clone();
    template["metadata"]["labels"]["app"] = json!("orders");
    add_revision(&scene, &set, "db-two", &template);
    scene.file("upgrade.yaml", &relabelled());
    scene
}

fn run_with(scene: &Scene, manifest: &str, command: &[&str]) -> Output {
    let file = scene.file("upgrade.yaml", manifest);
    scene.run(&[command, &["-f", &file]].concat())
}

/// The codes of the critical findings and the warnings.
fn problems(scene: &Scene, manifest: &str) -> Vec<String> {
    let output = run_with(scene, manifest, &["diff", "-o", "json"]);
    let list: Value = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let sets = list["items"].as_array().unwrap().iter();
    let findings = sets.flat_map(|set| set["findings"].as_array().unwrap());
    let mut codes: Vec<String> = findings
        .filter(|finding| finding["severity"] != "note")
        .map(|finding| finding["code"].as_str().unwrap().to_owned())
        .collect();
    codes.dedup();
    assert_eq!(output.code, Some(if codes.is_empty() { 0 } else { 8 }));
    codes
}

#[test]
fn diff_names_each_kind_of_harm_and_changes_nothing() {
    let scene = before_upgrade();
    let deleting = "replicas: 2\n  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}";
    let table: [(Changes<'_>, &[&str]); 13] = [
        (&[], &[]),
        (&[("postgres:17", "postgres:17.7"), ("64MB", "128MB")], &[]),
        (&[("replicas: 3", "replicas: 4")], &[]),
        (&[("  replicas: 3\n", "")], &["members-unknown"]),
        (
            &[("app: db", "app: orders")],
            &["immutable-field", "service-loses-primary"],
        ),
        (
            &[("{name: data", "{name: files")],
            &["immutable-field", "starts-empty"],
        ),
        (&[("data/pgdata", "data/17")], &["starts-empty"]),
        (
            &[("mountPath: /var/lib/postgresql/data}", "mountPath: /d}")],
            &["starts-empty"],
        ),
        (&[("postgres:17", "postgres:16")], &["cannot-open-data"]),
        (
            &[("postgres:17", "postgres:latest")],
            &["compatibility-unknown"],
        ),
        (
            &[("replicas: 3", deleting)],
            &["members-removed", "policy-deletes-data"],
        ),
        (
            &[("pod-name: db-0", "pod-name: db-1")],
            &["service-loses-primary"],
        ),
        (
            &[(
                "{name: postgres, port: 5432}",
                "{port: 5432, targetPort: sql}",
            )],
            &["writes-unrouted"],
        ),
    ];
    for (changes, expected) in table {
        assert_eq!(problems(&scene, &changed(changes)), expected, "{changes:?}");
    }
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
#[ignore = "needs kubectl"]
fn the_commands_that_diff_prints_end_its_problems() {
    let policy = (
        "replicas: 3",
        "replicas: 3\n  podManagementPolicy: Parallel",
    );
    for changes in [
        [("app: db", "app: orders")],
        [("storage: 1Gi", "storage: 2Gi")],
        [policy],
    ] {
        let scene = before_upgrade();
        let expansion =
            json!({"allowVolumeExpansion": true, "parameters": {"expansion": "online"}});
        scene.patch("storageclasses/local-path", expansion);
        let manifest = changed(&changes);
        let screen = run_with(&scene, &manifest, &["diff"]).expect_exit(8).stdout;
        let mut lines = screen.lines().map(str::trim);
        let line = lines.find(|line| line.starts_with("kubectl ")).unwrap();
        scene.shell(&format!("{line} --yes")).expect_exit(0);
        assert_eq!(problems(&scene, &manifest), [""; 0], "{line}");
    }
}

#[test]
fn diff_advises_a_migration_only_to_a_class_that_can_be_used() {
    let scene = before_upgrade();
    let manifest = changed(&[("local-path", "fast")]);
    let command = "kubectl stateful migrate db --storage-class fast -n shop";
    let screen = run_with(&scene, &manifest, &["diff"]).expect_exit(8);
    assert!(
        !screen.contains(command) && screen.contains("StorageClass fast does not exist"),
        "{screen:?}"
    );

    let class = json!({"metadata": {"name": "fast"}, "volumeBindingMode": "WaitForFirstConsumer"});
    scene.add("storageclasses", class);
    let screen = run_with(&scene, &manifest, &["diff"]).expect_exit(8);
    assert!(screen.contains(command), "{screen:?}");
    let dry_run = ["migrate", "db", "--storage-class", "fast", "--dry-run"];
    scene.run(&dry_run).expect_exit(0);
}

#[test]
fn diff_shows_a_new_init_image_beside_a_new_server_image() {
    let scene = before_upgrade();
    let same_images = changed(&[("postgres:17", "postgres:17.7")]);
    let shown = run_with(&scene, &same_images, &["diff"]).expect_exit(0);
    assert_eq!(
        shown.stdout.matches("postgres:17.7").count(),
        1,
        "{shown:?}"
    );

    // The init container is the first one in the manifest.
    let other_images = same_images.replacen("postgres:17.7", "busybox:1.38", 1);
    let shown = run_with(&scene, &other_images, &["diff"]).expect_exit(0);
    for text in [
        "image postgres:17 -> postgres:17.7",
        "initContainers.clone.image",
        "busybox:1.38",
    ] {
        assert!(shown.contains(text), "{shown:?}");
    }
}

#[test]
fn diff_knows_what_helm_deletes_and_what_replaces_it() {
    let annotated = format!("labels: {{app: db}}, annotations: {RELEASE}}}\nspec");
    let installed = changed(&[
        ("labels: {app: db}}\nspec", &annotated),
        ("{kubectl-stateful.io/keeps-role: \"true\"}", RELEASE),
    ]);
    let scene = on_three_nodes(&installed);
    answer_probes(&scene);
    let set = "metadata: {name: db, labels: {app: db}, annotations: {kubectl";
    let renamed = changed(&[(set, &set.replace("name: db", "name: orders"))]);
    let from_helm = |manifest: &str| {
        let rest = manifest.replacen("---\n", "---\n# Source: db/templates/db.yaml\n", 1);
        format!("---\n# Source: db/templates/secret.yaml\n{rest}")
    };
    assert_eq!(problems(&scene, &renamed), ["starts-empty"]);
    assert_eq!(
        problems(&scene, &from_helm(&renamed)),
        ["statefulset-deleted", "starts-empty"]
    );

    let other_service = changed(&[("name: db-rw", "name: db-primary")]);
    assert_eq!(problems(&scene, &other_service), [""; 0]);
    assert_eq!(
        problems(&scene, &from_helm(&other_service)),
        ["service-loses-primary"]
    );

    // This may be the output of `helm template --show-only`.
    let one_template = format!("---\n# Source: db/templates/db.yaml\n{other_service}");
    let unsure = run_with(&scene, &one_template, &["diff"]).expect_exit(8);
    assert!(unsure.contains("deletions were not checked") && !unsure.contains("CRITICAL"));
    let whole = run_with(&scene, &other_service, &["diff", "--whole-release"]).expect_exit(8);
    assert!(whole.contains("CRITICAL"), "{whole:?}");
}

#[test]
fn diff_notices_that_redis_would_load_another_file() {
    let scene = Scene::new("cache", "redis:7", 1);
    let manifest = |args: &[&str]| {
        let mut set = scene.object("statefulsets/cache");
        set["spec"]["template"]["spec"]["containers"][0]["args"] = json!(args);
        set.to_string()
    };
    let diff = |args| run_with(&scene, &manifest(args), &["diff", "--no-probe"]);
    diff(&["--dir", "/data"]).expect_exit(0);
    assert!(
        diff(&["--appendonly", "yes"])
            .expect_exit(8)
            .contains("--appendonly no -> yes")
    );
}

#[test]
fn diff_reads_a_pipe_and_a_report() {
    let scene = before_upgrade();
    scene
        .shell("kubectl-stateful report db -n shop > db.json")
        .expect_exit(0);
    let line = "kubectl-stateful diff -f - --from db.json < upgrade.yaml";
    assert!(
        scene
            .shell(line)
            .expect_exit(8)
            .contains("selector: adds app=orders; drops app=db")
    );

    scene.file("upgrade.yaml", MANIFEST);
    assert!(
        scene
            .shell(line)
            .expect_exit(0)
            .contains("unknown whether pods restart")
    );
}

#[test]
fn bad_manifests_get_a_clear_error_without_their_values() {
    let scene = before_upgrade();
    let table = [
        (String::new(), "has no Kubernetes object"),
        (
            "Error: hunter2 is not a chart".to_owned(),
            "has an object without the field kind in line 1",
        ),
        (
            changed(&[("replicas: 3", "replicas: hunter2")]),
            "whose spec.replicas must be a whole number, in line",
        ),
        (
            changed(&[("replicas: 3", "replicas: [hunter2")]),
            "has invalid YAML in line",
        ),
        (
            format!("{MANIFEST}---\n{MANIFEST}"),
            "is in the manifests twice",
        ),
        (
            changed(&[("metadata: {labels: {app: db}}", "metadata: {}")]),
            "does not match the labels",
        ),
        (
            changed(&[(
                "metadata: {name: db,",
                "metadata: {namespace: other, name: db,",
            )]),
            "not shop",
        ),
    ];
    for (manifest, expected) in table {
        for command in ["diff", "recreate"] {
            let output = run_with(&scene, &manifest, &[command]).expect_exit(2);
            assert!(
                output.contains(expected) && !output.contains("hunter2"),
                "{output:?}"
            );
        }
    }
}

#[test]
fn no_secret_of_the_manifests_is_printed_or_stored() {
    let scene = before_upgrade();
    let manifest = relabelled().replace("not-a-secret", "hunter2").replace(
        "valueFrom: {secretKeyRef: {name: db, key: superuser}}",
        "value: hunter2",
    );
    for command in [
        &["diff", "-v"][..],
        &["diff", "-o", "json"],
        &["recreate", "--yes", "-o", "wide"],
    ] {
        let output = run_with(&scene, &manifest, command);
        assert!(
            matches!(output.code, Some(0 | 8)) && !output.contains("hunter2"),
            "{output:?}"
        );
    }
    let journals = scene.cluster(|cluster| json!(cluster.all("configmaps")).to_string());
    assert!(journals.contains("orders") && !journals.contains("hunter2"));
}

/// The selectors of all objects, and the pods with their labels and owners.
fn state(scene: &Scene) -> Value {
    let set = scene.object(SET);
    let spec = |object| scene.object(object)["spec"].clone();
    let pods = ["db-0", "db-1", "db-2"].map(|pod| {
        let metadata = &scene.object(&format!("pods/{pod}"))["metadata"];
        let is_adopted = metadata["ownerReferences"][0]["uid"] == set["metadata"]["uid"];
        json!([metadata["uid"], metadata["labels"], is_adopted])
    });
    let others = [
        "services/db",
        "services/db-rw",
        "poddisruptionbudgets/db",
        "networkpolicies/db",
    ];
    json!([
        set["spec"],
        set["metadata"]["annotations"],
        pods,
        others.map(spec)
    ])
}

fn has_lost_a_member(cluster: &Cluster) -> bool {
    let selectors = [
        ("services/db-rw", "/spec/selector"),
        ("poddisruptionbudgets/db", "/spec/selector/matchLabels"),
        ("networkpolicies/db", "/spec/podSelector/matchLabels"),
        (
            "networkpolicies/db",
            "/spec/ingress/0/from/0/podSelector/matchLabels",
        ),
    ];
    let labels = &cluster.find("pods/db-0").unwrap()["metadata"]["labels"];
    selectors.iter().any(|(object, pointer)| {
        let selector = cluster.find(object).unwrap().pointer(pointer).unwrap();
        let mut required = selector.as_object().unwrap().iter();
        required.any(|(key, value)| labels[key] != *value)
    })
}

#[test]
fn a_recreation_that_is_killed_at_any_change_keeps_its_members_and_is_resumed_or_undone() {
    let baseline = before_upgrade();
    let before = state(&baseline);
    run_with(&baseline, &relabelled(), &["recreate", "--yes"]).expect_exit(0);
    let after = state(&baseline);
    assert!(
        !after.to_string().contains("member-of") && after != before,
        "{after}"
    );

    for_each_change(&baseline, |change| {
        let scene = before_upgrade();
        let file = scene.file("upgrade.yaml", &relabelled());
        let recreate = ["recreate", "db", "-f", &file, "--yes"];
        let old_uid = scene.object(SET)["metadata"]["uid"].clone();
        let (first, _) =
            scene.try_with_fault(&recreate, change, Fault::Killed(When::BeforeResponse));
        assert!(
            !scene.cluster(|cluster| has_lost_a_member(cluster)),
            "{change}: {first:?}"
        );

        let other = scene.copy();
        answer_probes(&other);
        // A restart of the pods may follow, which `resume` finds only through this journal.
        let is_new = |set: &Value| set["metadata"]["uid"] != old_uid;
        if other.cluster(|cluster| cluster.find(SET).is_some_and(is_new)) {
            let history = other.run(&["history", "db"]);
            assert!(history.stdout.contains("recreate"), "{change}: {history:?}");
        }
        let resumed = crate::resize::resume_elsewhere(&other, &recreate);
        assert_eq!(state(&other), after, "{change}: {first:?} {resumed:?}");

        let undone = scene.run(&["undo", "db", "--yes"]);
        if undone.code == Some(0) {
            assert_eq!(state(&scene), before, "{change}: {first:?} {undone:?}");
        }
    });
}

#[test]
fn a_service_that_a_refused_upgrade_has_changed_gets_its_pods_back() {
    let scene = before_upgrade();
    scene.patch(
        "services/db-rw",
        json!({"spec": {"selector": {"app": "orders"}}}),
    );
    let diff = run_with(&scene, &relabelled(), &["diff"]).expect_exit(8);
    assert!(
        diff.contains("service/db-rw selects no pod NOW"),
        "{diff:?}"
    );
    run_with(&scene, &relabelled(), &["recreate", "--yes"]).expect_exit(0);
    assert!(!scene.cluster(|cluster| has_lost_a_member(cluster)));
}

#[test]
fn a_new_status_of_the_statefulset_needs_no_second_answer() {
    let scene = before_upgrade();
    let write_status = |time: &str| {
        let entry = json!({"manager": "controller", "subresource": "status", "time": time});
        let patch = json!({"metadata": {"managedFields": [entry]}});
        scene.patch("statefulsets/db", patch);
    };
    write_status("2026-01-01T03:00:00Z");
    let file = scene.file("upgrade.yaml", &relabelled());
    let running = scene.start_on_terminal(&["recreate", "-f", &file]);
    running.wait_for_text("[y/N]");
    write_status("2026-01-01T03:01:00Z");
    running.send_keys("y\r");
    running.wait().expect_exit(0);
}

#[test]
fn a_refused_statefulset_leaves_everything_as_it_was() {
    let scene = before_upgrade();
    let before = state(&scene);
    scene.deny(|request| {
        request.is_change()
            && request.body.to_string().contains("\"orders\"")
            && request.path.contains("statefulsets")
    });
    let output = run_with(&scene, &relabelled(), &["recreate", "--yes"]);
    assert!(output.code != Some(0), "{output:?}");
    assert_eq!(state(&scene), before, "{output:?}");
}

#[test]
fn recreate_refuses_to_take_a_volume_or_a_pod_of_a_selector() {
    let scene = before_upgrade();
    let without_template = MANIFEST.split("  volumeClaimTemplates").next().unwrap();
    let output = run_with(&scene, without_template, &["recreate", "--yes"]).expect_exit(4);
    assert!(
        output.contains("remove volumeClaimTemplate data"),
        "{output:?}"
    );

    let shared = before_upgrade();
    let both = json!({"key": "app", "operator": "In", "values": ["db", "cache"]});
    let spec = json!({"podSelector": {"matchExpressions": [both]}});
    shared.add(
        "networkpolicies",
        json!({"metadata": {"name": "shared"}, "spec": spec}),
    );
    let output = run_with(&shared, &relabelled(), &["recreate", "--yes"]).expect_exit(4);
    assert!(output.contains("networkpolicy/shared"), "{output:?}");

    let metadata = json!({"name": "pooler", "labels": {"app": "db"}});
    scene.add(
        "pods",
        json!({"metadata": metadata, "spec": {"containers": []}}),
    );
    let output = run_with(&scene, &relabelled(), &["recreate", "--yes"]).expect_exit(4);
    assert!(
        output.contains("service/db selects the pods by the label app"),
        "{output:?}"
    );
    assert_eq!(scene.changes(), [""; 0]);
}

#[test]
fn recreate_asks_on_the_terminal_if_its_input_is_a_pipe() {
    let scene = before_upgrade();
    let file = scene.file("upgrade.yaml", &relabelled());
    let without_pipe = scene.start_on_terminal(&["recreate", "-f", "-"]);
    assert!(without_pipe.wait().expect_exit(2).contains("reads a pipe"));

    let run = scene.start_on_terminal(&["recreate", "-f", "-", "<", &file]);
    run.wait_for_text("[y/N]");
    run.send_keys("y\n");
    assert!(run.wait().expect_exit(0).contains("next, upgrade without"));
}

#[test]
#[ignore = "needs kubectl"]
fn no_rollout_starts_an_image_that_cannot_open_the_data() {
    let scene = before_upgrade();
    scene
        .run(&["rollout", "db", "--hold", "--yes"])
        .expect_exit(0);
    change_image(&scene, "db", "docker.io/library/postgres:18", "newer");
    let output = scene.run(&["rollout", "db", "--yes"]).expect_exit(4);
    assert!(
        output.contains("postgres:18 cannot open the data"),
        "{output:?}"
    );

    let report = scene.status("db");
    let back = suggestion(finding(&report, "template-incompatible"));
    scene.shell(&format!("{back} --yes")).expect_exit(0);
    let template = &scene.object(SET)["spec"]["template"];
    assert_eq!(
        template["spec"]["containers"][0]["image"],
        "docker.io/library/postgres:17"
    );
}

#[test]
fn a_quota_must_have_room_for_all_pvcs_of_a_renamed_template() {
    for limit in [3, 5] {
        let scene = before_upgrade();
        add_quota(&scene, "persistentvolumeclaims", limit);
        let renamed = changed(&[("{name: data", "{name: files")]);
        let refused = run_with(&scene, &renamed, &["recreate", "--yes"]).expect_exit(4);
        let shortage = format!("persistentvolumeclaims 6 (limit {limit})");
        assert!(refused.contains(&shortage), "{refused:?}");
    }
}

#[test]
fn diff_prints_no_recreation_that_would_be_refused() {
    let scene = before_upgrade();
    let manifest = relabelled();
    let printed = || run_with(&scene, &manifest, &["diff"]).expect_exit(8);
    assert!(printed().contains("kubectl stateful recreate"));

    change_image(&scene, "db", "docker.io/library/postgres:17.99", "two");
    let output = printed();
    assert!(
        output.contains("`recreate` refuses that") && !output.contains("stateful recreate"),
        "{output:?}"
    );
}

#[test]
fn diff_fails_if_it_has_compared_nothing() {
    let other = changed(&[("name: db", "name: other"), ("app: db", "app: other")]);
    let output = run_with(&before_upgrade(), &other, &["diff"]).expect_exit(8);
    assert!(output.contains("nothing was compared"), "{output:?}");
}
