//! The roles in contrib are generated from the requests of the commands, and missing
//! permissions are reported.
//!
//! `UPDATE_RBAC=1 cargo test --test scenes permissions -- --test-threads=1` writes their rules;
//! without it, they are compared. Repeat it if a role has changed that others build on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::cluster::Kind;
use crate::exec::{fails, prints};
use crate::postgres::postgres;
use crate::recorded;
use crate::report::{codes, finding, row, rows, short};
use crate::request::Permission;
use crate::scene::Scene;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rbac.md");
const BY_COMMAND: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/contrib/roles-by-command.yaml");

/// Returns the permissions of some roles in contrib/roles-by-command.yaml.
fn documented(names: &[&str]) -> BTreeSet<Permission> {
    let file = std::fs::read_to_string(BY_COMMAND).unwrap();
    let roles = serde_saphyr::from_multiple::<Value>(&file).unwrap();
    let mut permissions = BTreeSet::new();
    for role in roles.iter().filter(|role| {
        names
            .iter()
            .any(|name| role["metadata"]["name"] == format!("kubectl-stateful-{name}"))
    }) {
        for rule in role["rules"].as_array().unwrap() {
            let words = |field: &str| {
                rule[field]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|word| word.as_str().unwrap())
            };
            let group = words("apiGroups").next().unwrap();
            for resource in words("resources") {
                permissions
                    .extend(words("verbs").map(|verb| Permission::new(verb, group, resource, "")));
            }
        }
    }
    permissions
}

/// Writes permissions as the rules of a role: one for each API group and set of verbs.
fn rules(permissions: &BTreeSet<Permission>) -> String {
    let mut verbs: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for Permission {
        verb,
        group,
        resource,
    } in permissions
    {
        verbs
            .entry((group.as_str(), resource.as_str()))
            .or_default()
            .push(verb);
    }
    let mut resources: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for ((group, resource), verbs) in verbs {
        resources
            .entry((group, verbs.join(", ")))
            .or_default()
            .push(resource);
    }
    let mut text = String::new();
    for ((group, verbs), resources) in resources {
        let resources = resources.join(", ");
        writeln!(
            text,
            "  - apiGroups: [\"{group}\"]\n    resources: [{resources}]\n    verbs: [{verbs}]"
        )
        .unwrap();
    }
    text
}

/// Generates the rules of a role in contrib/roles-by-command.yaml.
#[track_caller]
fn generate(name: &str, permissions: &BTreeSet<Permission>) {
    generate_in(BY_COMMAND, name, permissions);
}

#[track_caller]
fn generate_in(path: &str, name: &str, permissions: &BTreeSet<Permission>) {
    let docs = std::fs::read_to_string(path).unwrap();
    let head = format!("name: kubectl-stateful-{name}\nrules:\n");
    let (before, rest) = docs
        .split_once(&head)
        .unwrap_or_else(|| panic!("no role {name}"));
    let length = rest
        .lines()
        .take_while(|line| line.starts_with("  "))
        .map(|line| line.len() + 1)
        .sum();
    let (old, after) = rest.split_at(length);
    if std::env::var_os("UPDATE_RBAC").is_some() {
        std::fs::write(path, [before, &head, &rules(permissions), after].concat()).unwrap();
    } else {
        assert_eq!(old, rules(permissions), "the role {name} is out of date");
    }
}

/// Generates the Role `name` and the `ClusterRole` `name-cluster`, with the permissions that
/// `others` do not grant.
#[track_caller]
fn generate_both(name: &str, others: &[&str], required: &BTreeSet<Permission>) {
    let is_namespaced = |permission: &Permission| {
        Kind::find(|kind| permission.resource.split('/').next() == Some(kind.resource))
            .is_none_or(|kind| kind.is_namespaced)
    };
    let (role, cluster_role) = (required - &documented(others))
        .into_iter()
        .partition(is_namespaced);
    generate(name, &role);
    generate(&format!("{name}-cluster"), &cluster_role);
}

/// `status` and `promote` ask whether the user has this permission, and also work without it.
fn only_reviewed() -> BTreeSet<Permission> {
    BTreeSet::from([Permission::new("patch", "", "persistentvolumes", "")])
}

/// The roles for `status`.
const STATUS: [&str; 2] = ["status", "status-cluster"];

#[test]
fn status_and_snapshot_need_exactly_the_documented_roles() {
    let scene = postgres();
    scene.run(&["status", "db"]).expect_exit(0);
    // Events are only read if something is missing.
    scene.cluster(|cluster| cluster.delete_pod_permanently("db", 2));
    // Deployments, Jobs and CronJobs are only read if a PVC has no member.
    crate::other_data::add_old_claim(&scene, "uploads");
    scene.run(&["status"]).expect_exit(0);
    // Logs are only read if a container crashes.
    let waiting = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    let crashed = json!({"name": "postgres", "restartCount": 1, "state": waiting});
    scene.patch(
        "pods/db-0",
        json!({"status": {"containerStatuses": [crashed]}}),
    );
    // Revisions are only read if a member has never worked with its own.
    crate::restart::change_image(&scene, "db", "docker.io/library/postgres:17.99", "two");
    crate::restart::fail_to_pull(&scene, "db-1");
    scene.run(&["status", "db"]).expect_exit(0);
    scene.run(&["report", "db"]).expect_exit(0);
    generate_both("status", &[], &(&scene.permissions() - &only_reviewed()));
}

#[test]
fn the_roles_to_apply_combine_the_documented_ones() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/contrib/rbac.yaml");
    let roles = |names: &str| documented(&names.split(' ').collect::<Vec<_>>());
    let usage = BTreeSet::from([Permission::new("get", "", "nodes/proxy", "")]);
    generate_in(file, "volume-usage", &usage);
    // `kubectl exec` reads the pod first.
    generate_in(
        file,
        "inspect",
        &(&roles("status") | &BTreeSet::from([Permission::new("get", "", "pods", "")])),
    );
    generate_in(
        file,
        "operate",
        &roles(
            "status change preflight journal scale-down promote restart resize recreate snapshots \
             failover copy migrate",
        ),
    );
    let mut cluster = roles(
        "status-cluster snapshots-cluster failover-cluster copy-cluster migrate-cluster \
         migrate-off preflight-cluster",
    );
    // For `cleanup`, which has no role of its own.
    cluster.insert(Permission::new("delete", "", "persistentvolumes", ""));

    let mut reads = &roles("status-cluster snapshots-cluster") - &usage;
    reads.insert(Permission::new("get", "", "nodes", ""));
    let on = |resources: &[&str]| {
        let mut part = cluster.clone();
        part.retain(|permission| resources.contains(&permission.resource.as_str()));
        part
    };
    let mut granted = usage;
    for (name, permissions) in [
        ("inspect-all-pods", on(&["pods", "leases"])),
        ("operate-nodes", &reads | &on(&["nodes"])),
        ("operate-volumes", &reads | &on(&["persistentvolumes"])),
        ("inspect-cluster", reads),
    ] {
        generate_in(file, name, &permissions);
        granted.extend(permissions);
    }
    assert!(cluster.is_subset(&granted), "a permission is in no role");
}

#[test]
fn the_first_recipe_stays_in_its_namespace_and_each_role_is_explained() {
    let docs = std::fs::read_to_string(DOCS).unwrap();
    let recipe = docs.split("```").nth(1).unwrap();
    assert!(recipe.contains("create rolebinding"), "{recipe}");
    assert!(!recipe.contains("clusterrolebinding"), "{recipe}");

    let roles = include_str!("../../contrib/rbac.yaml");
    for role in serde_saphyr::from_multiple::<Value>(roles).unwrap() {
        let name = role["metadata"]["name"].as_str().unwrap();
        assert!(docs.contains(&format!("\n| `{name}` |")), "{name}");
    }
}

const SCALE_DOWN: [&str; 7] = [
    "scale-down",
    "q",
    "--replicas",
    "2",
    "--allow",
    "data-loss",
    "--yes",
];

/// Runs a change that is refused because one permission is missing, after all permissions were
/// checked. Returns these.
#[track_caller]
fn checked_permissions(scene: &Scene, command: &str) -> BTreeSet<Permission> {
    scene.forbid("create leases");
    let output = scene
        .shell(&format!("{command} -n shop --yes"))
        .expect_exit(7);
    assert!(
        output.contains("missing permission to create leases") && scene.changes().is_empty(),
        "{output:?}"
    );
    scene.permissions()
}

#[test]
fn scale_down_needs_exactly_the_documented_roles() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    let hook = json!({"kubectl-stateful.io/hook-before-removal": r#"["drain"]"#});
    scene.patch("statefulsets/q", json!({"metadata": {"annotations": hook}}));
    scene.exec(|_, _| prints(""));
    scene.run(&SCALE_DOWN).expect_exit(0);
    // Old journals are deleted.
    let [journal] = &scene.names("configmaps")[..] else {
        panic!("one journal")
    };
    let id = journal.replace("kubectl-stateful.q.", "");
    let journal = scene.object(&format!("configmaps/{journal}"));
    for number in 0..10 {
        let old = format!("20250101-000000-{number:03}");
        let metadata = json!({
            "name": format!("kubectl-stateful.q.{old}"),
            "labels": journal["metadata"]["labels"],
        });
        let data: Value =
            serde_json::from_str(&journal["data"].to_string().replace(&id, &old)).unwrap();
        scene.add("configmaps", json!({"metadata": metadata, "data": data}));
    }
    scene.run(&["undo", "q", "--yes"]).expect_exit(0);
    scene
        .run(&["scale-up", "q", "--by", "1", "--yes"])
        .expect_exit(0);
    scene.run(&["history", "q"]).expect_exit(0);
    let on = |resources: &[&str]| {
        scene
            .permissions()
            .into_iter()
            .filter(|one| resources.contains(&one.resource.as_str()))
            .collect()
    };
    generate("journal", &on(&["configmaps", "leases"]));
    let mut scaling: BTreeSet<Permission> = on(&["statefulsets/scale"]);
    // For `managedFields`, which the fake server does not record for a StatefulSet.
    scaling.insert(Permission::new("patch", "apps", "statefulsets", ""));
    generate("scale-down", &scaling);
    generate(
        "change",
        &(&scene.permissions()
            - &documented(&[&STATUS[..], &["journal", "scale-down", "preflight"]].concat())),
    );
}

#[test]
#[ignore = "needs kubectl"]
fn switchovers_need_exactly_the_documented_role() {
    // Clients are routed to the primary by its name, and by a label.
    let scene = postgres();
    let selector = json!({"app": "db", "role": "primary"});
    scene.add(
        "services",
        json!({"metadata": {"name": "db-primary"}, "spec": {"selector": selector}}),
    );
    for (pod, role) in [
        ("db-0", "primary"),
        ("db-1", "replica"),
        ("db-2", "replica"),
    ] {
        scene.patch(
            &format!("pods/{pod}"),
            json!({"metadata": {"labels": {"role": role}}}),
        );
    }
    let checked = checked_permissions(&scene, "kubectl stateful promote db --to db-1");
    let mut required = &checked - &only_reviewed();
    // After two restarts, the pod of the old primary is replaced to avoid the kubelet's back-off.
    required.insert(Permission::new("delete", "", "pods", ""));
    generate("promote", &(&required - &documented(&CHANGE)));
}

#[test]
#[ignore = "needs kubectl"]
fn rollouts_need_exactly_the_documented_role() {
    let scene = network_volumes();
    crate::restart::change_image(&scene, "q", "busybox:broken", "two");
    crate::restart::fail_to_pull(&scene, "q-2");
    crate::restart::change_image(&scene, "q", "busybox:1.38", "three");
    let required = checked_permissions(&scene, "kubectl stateful rollout q --allow unknown-role");
    generate("restart", &(&required - &documented(&CHANGE)));
}

#[test]
fn recreate_needs_exactly_the_documented_role() {
    let scene = crate::upgrades::before_upgrade();
    scene
        .shell("kubectl-stateful recreate -f upgrade.yaml -n shop --yes")
        .expect_exit(0);
    let mut required = scene.permissions();
    // For a new governing Service, and the PVCs of a new claim template.
    for verb in ["get", "create", "delete"] {
        required.insert(Permission::new(verb, "", "persistentvolumeclaims", ""));
    }
    required.insert(Permission::new("create", "", "services", ""));
    generate("recreate", &(&required - &documented(&CHANGE)));
}

#[test]
#[ignore = "needs kubectl"]
fn resizes_and_snapshots_need_exactly_the_documented_roles() {
    let required = |flags: &[&str]| {
        let scene = crate::resize::with_larger_revision();
        scene
            .run(&[&["resize", "q", "--yes"], flags].concat())
            .expect_exit(0);
        scene.permissions()
    };
    let resize = &required(&["--size", "20Gi"]) | &required(&["--memory", "2Gi"]);
    generate("resize", &(&resize - &documented(&CHANGE)));
    let scene = crate::resize::expandable("online");
    crate::resize::add_snapshot_class(&scene);
    let required = checked_permissions(&scene, "kubectl stateful resize q --size 20Gi --snapshot");
    generate_both("snapshots", &[&CHANGE[..], &["resize"]].concat(), &required);
}

#[test]
fn the_preflight_uses_exactly_the_documented_role() {
    let required = |dry_run: &str| {
        let scene = postgres();
        // Some objects are read only if a quota is full.
        crate::preflight::add_quota(&scene, "pods", 3);
        scene.cluster(|cluster| cluster.max_pods = 3);
        scene.run(&["restart", "db-2", dry_run]).expect_exit(0);
        scene.permissions()
    };
    let additional = &required("--dry-run=server") - &required("--dry-run=client");
    generate("preflight", &(&additional - &documented(&CHANGE)));
}

/// The roles that all changes need.
const CHANGE: [&str; 4] = ["status", "status-cluster", "change", "journal"];

#[test]
fn migration_of_local_volumes_needs_exactly_the_documented_roles() {
    let scene = postgres();
    let mut required = checked_permissions(&scene, "kubectl-stateful migrate db-2");
    // It is listed after the run has started.
    required.insert(Permission::new(
        "list",
        "networking.k8s.io",
        "networkpolicies",
        "",
    ));
    generate_both("copy", &CHANGE, &required);
}

#[test]
fn debug_and_its_copy_need_no_further_role() {
    let scene = postgres();
    let required = checked_permissions(&scene, "kubectl-stateful debug db-2 --copy");
    let granted = documented(&[&CHANGE[..], &["copy", "snapshots-cluster"]].concat());
    assert_eq!(&(&required - &granted) - &only_reviewed(), BTreeSet::new());
}

#[test]
fn an_adoption_needs_only_documented_roles() {
    let scene = crate::adopt::beside_released_volume();
    scene
        .run(&["adopt", "db-0", "--from", "pv/old", "--yes"])
        .expect_exit(0);
    let further = ["copy", "copy-cluster", "preflight", "preflight-cluster"];
    let granted = documented(&[CHANGE, further].concat());
    assert_eq!(&scene.permissions() - &granted, BTreeSet::new());
}

/// Three members of an unknown engine on two nodes, with network volumes.
fn network_volumes() -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-2"));
    scene.add_stateful_set("q", "busybox:1.37", 3);
    scene
}

#[test]
#[ignore = "needs kubectl"]
fn migration_of_network_volumes_needs_exactly_the_documented_role() {
    let required = checked_permissions(
        &network_volumes(),
        "kubectl stateful migrate q-2 --allow unknown-role",
    );
    generate_both("migrate", &CHANGE, &required);
}

#[test]
#[ignore = "needs kubectl"]
fn migration_off_a_node_that_is_down_needs_exactly_the_documented_role() {
    let scene = network_volumes();
    let heartbeat = json!({"renewTime": "2026-01-01T00:00:00.000000Z"});
    scene.add(
        "leases",
        json!({"metadata": {"name": "node-1"}, "spec": heartbeat}),
    );
    scene.cluster(|cluster| {
        cluster.set_power("node-1", false);
        cluster.update_conditions("node-1");
    });
    let required = checked_permissions(
        &scene,
        "kubectl stateful migrate q-2 --allow unknown-role,node-off",
    );
    let mut additional = &required - &documented(&[&CHANGE[..], &["migrate-cluster"]].concat());
    let lists_all_pods = scene
        .requests()
        .iter()
        .any(|request| request.path == "/api/v1/pods");
    additional.extend(lists_all_pods.then(|| Permission::new("list", "", "pods", "")));
    generate("migrate-off", &additional);
}

#[test]
#[ignore = "needs kubectl"]
fn failover_needs_exactly_the_documented_roles() {
    let scene = postgres();
    scene.exec(|_, call| match (call.pod.as_str(), &call.args()[..]) {
        ("db-0", _) => {
            fails("psql: error: connection to server on socket failed: Connection refused")
        }
        (pod, [_]) => prints(recorded(&format!("postgres/17/promote-{pod}.json"))),
        _ => None,
    });
    let failover = checked_permissions(
        &scene,
        "kubectl stateful promote db --to db-1 --failover --accept-loss any --allow data-loss",
    );
    generate_both("failover", &[&CHANGE[..], &["promote"]].concat(), &failover);
}

#[test]
fn status_without_the_cluster_role_reports_what_is_unknown() {
    let scene = postgres();
    let report = scene.status("db");
    assert!(
        rows(&report).iter().all(|row| row["zone"].is_string()),
        "{}",
        short(&report)
    );
    let wide = scene.run(&["status", "db", "-o", "wide"]).expect_exit(0);
    assert!(
        wide.contains("local-path") && wide.contains("Delete"),
        "{wide:?}"
    );

    for permission in documented(&["status-cluster"]) {
        scene.forbid(&permission.to_string());
    }
    let report = scene.status("db");
    assert_eq!(row(&report, "db-1")["role"]["value"], "replica");
    let notes = report["findings"].as_array().unwrap();
    for resource in ["nodes", "persistentvolumes", "storageclasses"] {
        let missing = format!("list {resource}");
        let notes = notes
            .iter()
            .filter(|note| note["message"].to_string().contains(&missing))
            .count();
        assert_eq!(notes, 1, "{resource}: {}", short(&report));
    }
    assert!(
        codes(&report).iter().all(|code| *code == "not-read"),
        "findings without data: {}",
        short(&report)
    );
}

#[test]
fn status_without_permission_to_list_statefulsets() {
    let scene = postgres();
    scene.forbid("list statefulsets");
    assert!(
        scene
            .run(&["status", "db"])
            .expect_exit(7)
            .contains("forbidden: list statefulsets")
    );
}

#[test]
fn a_denied_exec_names_the_verbs_that_are_missing() {
    let scene = postgres();
    for (verb, missing) in [("get", "get"), ("create", "get and create")] {
        scene.forbid(&format!("{verb} pods/exec"));
        let output = scene.run(&["restart", "db", "--dry-run"]).expect_exit(7);
        let message = format!("missing permission to {missing} pods/exec");
        assert!(output.contains(&message), "{output:?}");
    }
}

#[test]
fn no_pod_is_safe_to_stop_without_exec() {
    let scene = postgres();
    scene.forbid("create pods/exec");
    let report = scene.status("db");
    for row in rows(&report) {
        let why = row["role"]["unknown"].as_str().unwrap();
        assert!(why.contains("forbidden: create pods/exec"), "{why}");
        assert_eq!(row["safe"]["answer"], "unknown", "{}", short(&report));
    }
    assert_eq!(
        finding(&report, "not-read")["message"],
        "missing permission to create pods/exec: roles unknown"
    );
    assert!(
        !report.to_string().contains("--failover"),
        "{}",
        short(&report)
    );
    for command in [
        &["promote", "db"][..],
        &["promote", "db", "--failover"],
        &["restart", "db"],
        &["migrate", "db-1"],
    ] {
        let output = scene
            .run(&[command, &["--dry-run"]].concat())
            .expect_exit(7);
        assert!(
            output.contains("missing permission to create pods/exec")
                && !output.contains("fail over"),
            "{output:?}"
        );
    }
}

#[test]
fn runs_without_configmaps_need_a_local_journal() {
    for (allowed, missing) in [
        (&["get", "list"][..], "create configmaps, patch configmaps"),
        (&[], "list configmaps"),
    ] {
        let scene = Scene::new("q", "busybox:1.37", 3);
        for verb in ["get", "list", "create", "patch", "delete"]
            .iter()
            .filter(|verb| !allowed.contains(verb))
        {
            scene.forbid(&format!("{verb} configmaps"));
        }
        let refused = scene.run(&SCALE_DOWN).expect_exit(7);
        assert!(
            refused.contains(missing) && refused.contains("--journal local"),
            "{refused:?}"
        );
        assert_eq!(scene.changes(), [] as [String; 0]);

        let local = ["--journal", "local"];
        scene
            .run(&[&SCALE_DOWN[..], &local].concat())
            .expect_exit(0);
        assert_eq!(scene.names("pods").len(), 2);
        assert!(
            scene
                .run(&[&["history", "q"][..], &local].concat())
                .expect_exit(0)
                .contains("scale-down 3 -> 2")
        );
        scene
            .run(&[&["undo", "q", "--yes"][..], &local].concat())
            .expect_exit(0);
        assert_eq!(
            (scene.names("pods").len(), scene.names("configmaps").len()),
            (3, 0)
        );
    }
}

#[test]
fn delete_pvcs_needs_another_permission() {
    let scene = Scene::new("q", "busybox:1.37", 3);
    scene.forbid("delete persistentvolumeclaims");
    let refused = scene
        .run(&[&SCALE_DOWN[..], &["--delete-pvcs"]].concat())
        .expect_exit(7);
    assert!(
        refused.contains("missing permission to delete persistentvolumeclaims"),
        "{refused:?}"
    );
    assert_eq!(scene.changes(), [] as [String; 0]);
}
