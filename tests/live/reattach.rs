//! `migrate` of members with network volumes: a driver detaches them from one node and attaches
//! them to another. Needs the storage class `network`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::migrate::node_of;
use crate::permissions::CHANGE;
use crate::postgres::{start_from, streams};
use crate::promote::{Writer, assert_nothing_lost, wait_for_primary};
use crate::support::{
    Namespace, Node, Running, eventually, print_screen, proves, row, rows, run, workload,
};

/// Starts the PostgreSQL workload on network volumes.
pub(crate) fn start(namespace: &Namespace) -> Value {
    let local = "storageClassName: local-path";
    let manifest = workload("postgres");
    assert!(manifest.contains(local), "{manifest}");
    start_from(
        namespace,
        &manifest.replace(local, "storageClassName: network"),
    )
}

/// Names the nodes that a volume is attached to.
pub(crate) fn attached(volume: &str) -> BTreeSet<String> {
    let each = "jsonpath={range .items[*]}{.spec.source.persistentVolumeName} \
                {.spec.nodeName}{'\\n'}{end}";
    let all = run("kubectl", &["get", "volumeattachments", "-o", each]).ok();
    let words = all.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    words
        .filter(|words| words.first() == Some(&volume))
        .filter_map(|words| Some((*words.get(1)?).to_owned()))
        .collect()
}

fn uncordon(nodes: &[Node]) {
    for node in nodes {
        node.uncordon();
    }
}

#[test]
fn members_are_migrated_with_network_volumes() {
    let namespace = Namespace::new("reattach");
    start(&namespace);
    a_replica_is_migrated_while_clients_write(&namespace);
    a_primary_switches_over_first(&namespace);
    the_migration_after_a_switchover_is_resumed(&namespace);
    namespace.changes(&["promote", "db", "--to", "0", "--yes"]);
    an_interrupted_migration_is_resumed_on_the_only_schedulable_node(&namespace);
    the_documented_roles_are_sufficient_and_volume_attachments_must_be_readable(&namespace);
}

fn a_replica_is_migrated_while_clients_write(namespace: &Namespace) {
    let report = wait_for_primary(namespace, "db-0");
    let source = Node::new(&node_of(&report, "db-2"));
    let _uncordoned = source.uncordoned_at_end();
    let volume = namespace.volume_of("data-db-2");
    assert_eq!(
        attached(&volume),
        BTreeSet::from([source.name.clone()]),
        "attached to the node of its pod"
    );
    let other = node_of(&report, "db-1");
    for (arguments, expected) in [
        (
            &["migrate", "db-2", "--to", source.name.as_str()][..],
            &["is already on"][..],
        ),
        (
            &["migrate", "db-2", "--to", other.as_str()],
            &["could also run db-2", "--allow placement"],
        ),
        (
            &["migrate", "db-2", "--strategy", "copy"],
            &["can be attached to another node"],
        ),
    ] {
        namespace.refuses(arguments, expected);
    }
    proves("options that make no sense for network volumes are refused");

    let others = |namespace: &Namespace| {
        ["db-0", "db-1"].map(|pod| namespace.field(&format!("pod/{pod}"), "{.metadata.uid}"))
    };
    let before = others(namespace);
    let writer = Writer::begin(namespace, "db-1");
    let done = namespace.changes(&["migrate", "db-2", "--yes"]);
    print_screen(&done.combined());
    let expected = format!(
        "migrate db-2 off {} done; db-2 was down for at most",
        source.name
    );
    assert!(done.stdout.contains(&expected), "{done:?}");
    writer.until_more();
    let acknowledged = writer.end();
    let report = namespace.until("db", "db-2 streams on its new node", |report| {
        report["head"]["ready"] == 3
            && node_of(report, "db-2") != source.name
            && streams(row(report, "db-2"))
    });
    assert_nothing_lost(namespace, "db-0", &acknowledged);
    assert_eq!(namespace.volume_of("data-db-2"), volume, "the same volume");
    assert_eq!(
        attached(&volume),
        BTreeSet::from([node_of(&report, "db-2")]),
        "attached to the new node only"
    );
    assert_eq!(others(namespace), before, "no other pod was replaced");
    proves(format!(
        "db-2 was migrated with its volume, {} acknowledged writes exist: {}",
        acknowledged.len(),
        done.stdout.trim()
    ));

    let undone = namespace.changes(&["undo", "db", "--yes"]);
    let cordoned = source.field("{.spec.unschedulable}");
    assert_eq!(cordoned, "", "{undone:?}");
    let report = namespace.until_ready("db", 3);
    assert_ne!(node_of(&report, "db-2"), source.name);
    proves("undo uncordons the node, and the member stays on its new node");
}

fn a_primary_switches_over_first(namespace: &Namespace) {
    let report = wait_for_primary(namespace, "db-0");
    let source = Node::new(&node_of(&report, "db-0"));
    let _uncordoned = source.uncordoned_at_end();
    // On a busy machine, one attempt may switch over and the next one migrate.
    let mut shown = String::new();
    eventually("a primary off its node", || {
        let result = namespace.stateful(&["migrate", "db-0", "--yes"]);
        shown += &result.stderr;
        if result.code == 0 {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
    assert!(
        shown.contains("db-0 is the primary. Two plans follow: switchover to "),
        "{shown}"
    );
    assert!(shown.contains(", then migrate db-0 off"), "{shown}");
    let report = namespace.until("db", "all replicas stream", |report| {
        report["head"]["ready"] == 3 && rows(report).iter().filter(|row| streams(row)).count() == 2
    });
    assert_ne!(node_of(&report, "db-0"), source.name);
    assert_ne!(row(&report, "db-0")["role"]["value"], "primary");
    proves("a primary is migrated after a switchover");
}

fn the_migration_after_a_switchover_is_resumed(namespace: &Namespace) {
    let report = namespace.until_ready("db", 3);
    let primary = rows(&report)
        .iter()
        .find(|row| row["role"]["value"] == "primary")
        .expect("a primary")["pod"]
        .as_str()
        .expect("a name");
    let source = Node::new(&node_of(&report, primary));
    let _uncordoned = source.uncordoned_at_end();
    let mut asked = Running::at_terminal(namespace, &["migrate", primary]);
    asked.wait_for_output("[y/N]");
    asked.answer("y");
    asked.wait_for_output("run these 4 steps");
    asked.answer("n");
    let declined = asked.end();
    assert!(
        declined.code == 5 && declined.combined().contains("kubectl stateful resume db"),
        "{declined:?}"
    );
    namespace.changes(&["resume", "db", "--yes"]);
    assert_ne!(
        node_of(&namespace.until_ready("db", 3), primary),
        source.name
    );
    proves("resume migrates the old primary after its switchover");
}

fn an_interrupted_migration_is_resumed_on_the_only_schedulable_node(namespace: &Namespace) {
    let source = node_of(&wait_for_primary(namespace, "db-0"), "db-2");
    let nodes: Vec<Node> = ["node-1", "node-2", "node-3"].map(Node::new).into();
    let _uncordoned: Vec<_> = nodes.iter().map(Node::uncordoned_at_end).collect();
    let others: Vec<&str> = nodes
        .iter()
        .map(|node| node.name.as_str())
        .filter(|node| *node != source)
        .collect();
    let (target, other) = (others[0].to_owned(), others[1]);
    run("kubectl", &["cordon", other]).ok();

    let moving = eventually("a migration that starts", || {
        let migrate = [
            "migrate",
            "db-2",
            "--to",
            &target,
            "--allow=redundancy",
            "--yes",
        ];
        let mut moving = Running::begin(namespace, &migrate);
        if moving.prints("#/# wait for db-2") {
            Ok(moving)
        } else {
            Err(moving.end().combined())
        }
    });
    moving.signal("-INT");
    let ended = moving.end();
    assert!(ended.code == 130 || ended.code == 0, "{ended:?}");
    if ended.code != 0 {
        namespace.changes(&["resume", "db", "--yes"]);
    }
    let report = namespace.until_ready("db", 3);
    assert_eq!(node_of(&report, "db-2"), target);
    assert_eq!(
        attached(&namespace.volume_of("data-db-2")),
        BTreeSet::from([target.clone()])
    );
    proves(format!(
        "an interrupted migration can be resumed, to {target}, the only schedulable node"
    ));

    uncordon(&nodes);
    run("kubectl", &["cordon", other, &source]).ok();
    namespace.refuses(&["migrate", "db-2"], &["cordoned"]);
    uncordon(&nodes);
    proves("without a schedulable node, the migration is refused");
}

fn the_documented_roles_are_sufficient_and_volume_attachments_must_be_readable(
    namespace: &Namespace,
) {
    let report = wait_for_primary(namespace, "db-0");
    let source = Node::new(&node_of(&report, "db-2"));
    let _uncordoned = source.uncordoned_at_end();
    let user = "mover";
    let _roles = namespace.grant(
        user,
        &[&CHANGE[..], &["status-cluster", "failover-cluster"]].concat(),
    );
    let allow_storage = |resources: &[&str]| {
        let patch = serde_json::json!([{
            "op": "replace",
            "path": "/rules/2/resources",
            "value": resources,
        }]);
        let role = format!("{}-{user}-status-cluster", namespace.name);
        run(
            "kubectl",
            &[
                "patch",
                "clusterrole",
                &role,
                "--type",
                "json",
                "-p",
                &patch.to_string(),
            ],
        )
        .ok();
    };
    allow_storage(&["storageclasses"]);
    namespace
        .kubectl(&[
            "create",
            "role",
            "evictor",
            "--verb=create",
            "--resource=pods/eviction",
        ])
        .ok();
    namespace
        .kubectl(&[
            "create",
            "rolebinding",
            "evictor",
            "--role=evictor",
            "--user",
            user,
        ])
        .ok();
    let call = |expected: &str| {
        eventually(expected, || {
            let result = namespace.stateful(&["migrate", "db-2", "--yes", "--as", user]);
            if result.combined().contains(expected) {
                Ok(result)
            } else {
                Err(result.combined())
            }
        })
    };
    let refused = call("forbidden: list volumeattachments");
    assert_eq!(refused.code, 4, "{refused:?}");
    allow_storage(&["csinodes", "storageclasses", "volumeattachments"]);
    let _nodes = namespace.grant(user, &["migrate-cluster"]);
    let done = call("migrate db-2 off");
    assert_eq!(done.code, 0, "{done:?}");
    proves(
        "the Roles of docs/rbac.md are sufficient, and without access to VolumeAttachments the \
         migration is refused",
    );
}

/// Each zone of the cluster has one node. The test plays the autoscaler: it moves another node into
/// the zone.
#[test]
fn a_zonal_disk_waits_for_a_new_node_and_returns_if_none_comes() {
    const ZONE: &str = "topology.kubernetes.io/zone";
    let namespace = Namespace::new("zonal");
    let manifest = workload("postgres").replace("local-path", "network-zonal");
    namespace.start(&manifest.replace("replicas: 3", "replicas: 2"), "db", 2);
    let until_streaming =
        || namespace.until("db", "db-1 streams", |report| streams(row(report, "db-1")));
    let report = until_streaming();
    let source = Node::new(&node_of(&report, "db-1"));
    let _uncordoned = source.uncordoned_at_end();

    let undone = namespace.stateful(&["migrate", "db-1", "--max-downtime", "25s", "--yes"]);
    print_screen(&undone.combined());
    assert_eq!(undone.code, 5, "{undone:?}");
    assert_eq!(node_of(&until_streaming(), "db-1"), source.name);
    assert_eq!(source.field("{.spec.unschedulable}"), "");

    let spare = ["node-1", "node-2", "node-3"]
        .into_iter()
        .find(|node| rows(&report).iter().all(|row| row["node"] != *node));
    let spare = Node::new(spare.expect("a node without members"));
    let zone_of = |node: &Node| node.field(&format!("{{.metadata.labels['{ZONE}']}}"));
    let label = |zone: &str| {
        let label = format!("{ZONE}={zone}");
        run(
            "kubectl",
            &["label", "--overwrite", "node", &spare.name, &label],
        )
        .ok();
    };
    let own_zone = zone_of(&spare);
    let mut waiting = Running::begin(&namespace, &["migrate", "db-1", "--yes"]);
    waiting.wait_for_output("db-1 is not scheduled yet");
    label(&zone_of(&source));
    waiting.wait_for_output("wait for a new node that can run db-1: done");
    let scheduled = namespace.field("pod/db-1", "{.spec.nodeName}");
    // The driver knows the real zone of that node, and attaches nothing there.
    label(&own_zone);
    waiting.signal("-INT");
    waiting.end();
    assert_eq!(scheduled, spare.name);
}
