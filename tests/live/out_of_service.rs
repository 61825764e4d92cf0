//! `migrate` of members whose node is off: after a time without heartbeat and a confirmation, the
//! node gets the out-of-service taint, and the volumes are reattached. Needs the storage class
//! `network`.

use std::collections::BTreeSet;

use crate::migrate::node_of;
use crate::permissions::CHANGE;
use crate::postgres::streams;
use crate::promote::{Writer, assert_nothing_lost};
use crate::reattach::{attached, start};
use crate::support::{
    Namespace, Node, Running, codes, eventually, finding, network_volumes, plain_set, print_screen,
    proves, row, run,
};

/// The migration. The short timeout avoids long waits for members that are down.
const MOVE: [&str; 2] = ["migrate", "db-2"];

/// Returns the effect of the out-of-service taint, and the labels that name the member; empty
/// without the taint.
fn out_of_service_taint(node: &Node) -> String {
    let path = "jsonpath={.spec.taints[?(@.key==\"node.kubernetes.io/out-of-service\")].effect} \
                {.metadata.labels.kubectl-stateful\\.io/out-of-service-in} \
                {.metadata.labels.kubectl-stateful\\.io/out-of-service-for}";
    run("kubectl", &["get", "node", &node.name, "-o", path])
        .ok()
        .trim()
        .to_owned()
}

/// Counts the processes of a pod on all nodes.
fn processes(uid: &str) -> usize {
    let uid = uid.replace('-', "_");
    let own = |process: &std::fs::DirEntry| {
        let groups = std::fs::read_to_string(process.path().join("cgroup")).unwrap_or_default();
        groups.replace('-', "_").contains(&uid)
    };
    std::fs::read_dir("/proc")
        .expect("/proc")
        .flatten()
        .filter(own)
        .count()
}

/// Creates a pod without a controller on a node.
fn create_bare_pod(namespace: &Namespace, node: &Node) {
    namespace.apply(&format!(
        "{{apiVersion: v1, kind: Pod, metadata: {{name: lodger}}, spec: {{nodeName: {}, \
         containers: [{{name: main, image: 'docker.io/library/busybox:1', imagePullPolicy: Never, \
         command: [sleep, '100000']}}]}}}}",
        node.name
    ));
    namespace
        .kubectl(&[
            "wait",
            "pod/lodger",
            "--for=condition=Ready",
            "--timeout=120s",
        ])
        .ok();
}

#[test]
fn a_member_is_migrated_off_a_node_that_is_off_until_the_node_is_in_service_again() {
    let namespace = Namespace::new("off");
    let report = start(&namespace);
    let source = Node::new(&node_of(&report, "db-2"));
    let _in_service = source.in_service_at_end();
    create_bare_pod(&namespace, &source);
    let volume = namespace.volume_of("data-db-2");
    let uid = |pod: &str| namespace.field(&format!("pod/{pod}"), "{.metadata.uid}");
    let (others, gone) = (["db-0", "db-1"].map(uid), uid("db-2"));
    assert!(processes(&gone) > 0, "the processes are visible");
    let writer = Writer::begin(&namespace, "db-1");
    let dead = source.kill();
    source.until_down();

    is_confirmed_by_name(&namespace, &source);
    assert_eq!(
        (out_of_service_taint(&source), uid("db-2")),
        (String::new(), gone.clone())
    );
    let mut moving = Running::at_terminal(&namespace, &MOVE);
    moving.wait_for_output("name: ");
    moving.answer(&source.name);
    let done = moving.end();
    assert_eq!(done.code, 0, "{done:?}");
    let unwrapped = done
        .combined()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    assert!(
        unwrapped.contains(&format!("migrate db-2 off {} done", source.name)),
        "{done:?}"
    );
    writer.until_more();
    let acknowledged = writer.end();
    let report = namespace.until("db", "db-2 streams on its new node", |report| {
        report["head"]["ready"] == 3
            && node_of(report, "db-2") != source.name
            && streams(row(report, "db-2"))
    });
    assert_nothing_lost(&namespace, "db-0", &acknowledged);
    assert_nothing_lost(&namespace, "db-2", &acknowledged);
    assert_eq!(namespace.volume_of("data-db-2"), volume, "the same volume");
    assert_eq!(
        attached(&volume),
        BTreeSet::from([node_of(&report, "db-2")]),
        "attached to the new node only"
    );
    assert_eq!(
        ["db-0", "db-1"].map(uid),
        others,
        "no other pod was replaced"
    );
    assert_eq!(
        namespace
            .kubectl(&["get", "pod", "lodger", "--ignore-not-found", "-o", "name"])
            .ok(),
        ""
    );
    assert_eq!(
        out_of_service_taint(&source),
        format!("NoExecute {} db-2", namespace.name)
    );
    proves(format!(
        "db-2 was migrated with its volume off a node that is off, {} acknowledged writes exist",
        acknowledged.len()
    ));

    namespace.refuses(&["cleanup", "db-2"], &["is NotReady"]);
    drop(dead);
    in_service_again(&namespace, &source, &gone);
    assert_eq!(
        node_of(&namespace.until_ready("db", 3), "db-2"),
        node_of(&report, "db-2"),
        "it stays where it is"
    );
    proves("the node is back without the member, and after a while it is in service again");
}

/// The taint needs a time without heartbeat, and the name of the node as confirmation.
fn is_confirmed_by_name(namespace: &Namespace, source: &Node) {
    let recent = [
        "the last heartbeat of ",
        "a node is considered powered off after 60 s without a heartbeat",
    ];
    namespace.refuses(&MOVE, &recent);
    assert_eq!(out_of_service_taint(source), "");
    proves("a node with a recent heartbeat does not get the out-of-service taint");
    source.backdate_heartbeat();
    let unconfirmed = eventually("a node without heartbeat for long enough", || {
        let result = namespace.stateful(&[&MOVE[..], &["--yes"]].concat());
        if result.combined().contains("--allow node-off") {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    assert!(
        unconfirmed.code == 4
            && unconfirmed
                .stderr
                .contains("it is unknown whether db-2 still runs there"),
        "{unconfirmed:?}"
    );
    let mut asked = Running::at_terminal(namespace, &MOVE);
    asked.wait_for_output("name: ");
    asked.answer("yes");
    let output = asked.end().combined();
    assert!(
        output.contains(&format!(
            "nothing was changed: the input does not match {}",
            source.name
        )),
        "{output}"
    );
    assert!(output.contains("lodger"), "{output}");
    proves("a node gets the taint only after its name was typed, or with --allow node-off");
}

/// Proves that the node is in service again after it has been back for a while, and that the member
/// does not run there.
fn in_service_again(namespace: &Namespace, source: &Node, gone: &str) {
    let report = namespace.until_found("db", "node-out-of-service");
    let found = finding(&report, "node-out-of-service");
    let next = format!("kubectl stateful cleanup db -n {}", namespace.name);
    assert_eq!(
        (found["next"].as_str(), &found["subject"]),
        (Some(next.as_str()), &format!("node/{}", source.name).into())
    );
    let finished = namespace.stateful(&["cleanup", "db-2", "--yes"]);
    assert!(
        finished.code == 0 && finished.stderr.contains("has been ready for"),
        "{finished:?}"
    );
    print_screen(&finished.combined());
    assert_eq!(
        (out_of_service_taint(source), processes(gone)),
        (String::new(), 0)
    );
    print_screen(&network_volumes());
    namespace.until("db", "no finding about the node", |report| {
        !codes(report).contains(&"node-out-of-service")
    });
}

#[test]
fn the_documented_roles_are_sufficient_and_the_taint_can_be_undone() {
    let namespace = Namespace::new("off-role");
    let claim = "        accessModes: [ReadWriteOnce]";
    let manifest = plain_set("box", 1, "");
    assert!(manifest.contains(claim), "{manifest}");
    namespace.apply(&manifest.replace(
        claim,
        &format!("        storageClassName: network\n{claim}"),
    ));
    let source = Node::new(&node_of(&namespace.until_ready("box", 1), "box-0"));
    let _in_service = source.in_service_at_end();
    namespace
        .exec("box-0", &["sh", "-c", "echo kept >/data/mark && sync"])
        .ok();
    let user = "mover";
    let _roles = namespace.grant(
        user,
        &[
            &CHANGE[..],
            &["status-cluster", "migrate", "migrate-cluster"],
        ]
        .concat(),
    );

    let _dead = source.kill();
    source.until_down();
    let arguments = [
        "migrate", "box-0", "--yes", "--allow", "node-off", "--as", user,
    ];
    let refused = eventually("a refusal without permissions", || {
        let result = namespace.stateful(&arguments);
        if result.code == 4 && result.stderr.contains("list leases") {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    assert!(refused.stderr.contains("list pods"), "{refused:?}");
    let _off = namespace.grant(user, &["migrate-off"]);
    proves("without permission to read the node's lease and pods, the migration is refused");
    source.backdate_heartbeat();

    let begun = eventually("a waiting run", || {
        let mut moving = Running::begin(&namespace, &arguments);
        if moving.prints("/2 wait for box-0") {
            Ok(moving)
        } else {
            Err(moving.end().combined())
        }
    });
    begun.signal("-INT");
    let ended = begun.end();
    assert!(ended.code == 130 || ended.code == 0, "{ended:?}");
    assert!(out_of_service_taint(&source).starts_with("NoExecute"));
    let undone = namespace.changes(&["undo", "box", "--yes", "--as", user]);
    assert_eq!(out_of_service_taint(&source), "", "{undone:?}");
    let how = if ended.code == 0 {
        "completed"
    } else {
        "interrupted"
    };
    proves(format!(
        "a run that was {how} can be undone: the node has no taint"
    ));

    if namespace.field("pod/box-0", "{.spec.nodeName}") == source.name {
        namespace.changes(&arguments);
        proves("the migration can be repeated");
    }
    let report = namespace.until_ready("box", 1);
    assert_ne!(node_of(&report, "box-0"), source.name);
    assert_eq!(
        namespace.exec("box-0", &["cat", "/data/mark"]).ok(),
        "kept\n"
    );
    proves("the Roles of docs/rbac.md are sufficient, and the data exists");
}
