//! Troubles of systems that shard or vote, cured by the printed commands alone.

use crate::support::{Namespace, Node, edited, eventually, proves, run, workload};

const ROWS: usize = 200;

/// Starts a ring of three, whose only seed is ca-0, with three copies of each row.
fn cassandra() -> Namespace {
    let namespace = Namespace::new("cassandra");
    namespace.start(&workload("cassandra"), "ca", 3);
    let mut statements = vec![
        "CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', \
         'replication_factor': 3}"
            .to_owned(),
        "CREATE TABLE shop.orders (id int PRIMARY KEY); CONSISTENCY ALL".to_owned(),
    ];
    statements.extend((0..ROWS).map(|id| format!("INSERT INTO shop.orders (id) VALUES ({id})")));
    namespace.stateful(&["status", "ca", "--wait"]).ok();
    let script = statements.join("; ");
    namespace.exec("ca-1", &["cqlsh", "-e", &script]).ok();
    namespace
}

/// Proves that the ring has three nodes, and that the files of the member have every row.
#[track_caller]
fn assert_replaced(namespace: &Namespace, member: &str) {
    let ring = namespace.exec(member, &["nodetool", "status"]).ok();
    let states: Vec<&str> = ring
        .lines()
        .filter(|line| line.contains(" rack1"))
        .map(|line| &line[..2])
        .collect();
    assert_eq!(states, ["UN"; 3], "{ring}");

    // Without gossip, it can ask no other node.
    namespace.exec(member, &["nodetool", "disablegossip"]).ok();
    let count = "CONSISTENCY ONE; SELECT count(*) FROM shop.orders";
    let rows = namespace.exec(member, &["cqlsh", "-e", count]).ok();
    assert_eq!(rows.trim(), ROWS.to_string());
    namespace.exec(member, &["nodetool", "enablegossip"]).ok();
    namespace.stateful(&["status", "ca", "--wait"]).ok();
    proves(format!("{member} is in the ring again, with all rows"));
}

fn lose_volume(namespace: &Namespace, member: &str) {
    let claim = format!("pvc/data-{member}");
    namespace.kubectl(&["delete", &claim, "--wait=false"]).ok();
    namespace.kubectl(&["delete", "pod", member]).ok();
}

#[test]
fn members_of_cassandra_lose_their_volumes() {
    let namespace = &cassandra();
    lose_volume(namespace, "ca-2");
    namespace.type_line(&namespace.printed_cure("ca", "has an empty volume"));
    assert_replaced(namespace, "ca-2");

    lose_volume(namespace, "ca-0");
    namespace.type_line(&namespace.printed_cure("ca", "empty volume"));
    assert_replaced(namespace, "ca-0");
}

#[test]
fn a_member_of_cassandra_loses_its_node() {
    let namespace = &cassandra();
    let node = Node::new(&namespace.field("pod/ca-2", "{.spec.nodeName}"));
    let _dead = node.kill();
    node.until_down();

    let cure = namespace.printed_cure("ca", "NotReady");
    assert!(cure.contains("stateful rebuild ca-2"), "{cure}");
    // At a terminal, that is the answer to a question.
    namespace.type_line(&format!("{cure} --allow node-off"));
    assert_replaced(namespace, "ca-2");
}

#[test]
fn the_probe_of_the_only_node_of_opensearch_waits_for_green() {
    let namespace = &Namespace::new("opensearch");
    let all = workload("opensearch");
    let masters: Vec<&str> = all.split("\n---\n").skip(1).take(2).collect();
    let changes = [
        ("replicas: 2", "replicas: 1"),
        ("value: cluster_manager}", "value: 'cluster_manager,data'}"),
        ("value: os-master-1", "value: os-master-0"),
        ("cluster_manager_timeout=1s", "wait_for_status=green"),
    ];
    namespace.start(&edited(&masters.join("\n---\n"), &changes), "os-master", 1);
    let request = |arguments: &str| {
        let script =
            format!("curl -sf -H content-type:application/json localhost:9200/{arguments}");
        namespace.exec("os-master-0", &["sh", "-c", &script])
    };
    request("orders/_doc/4711 -XPUT -d {}").ok();
    namespace.until_field("statefulset/os-master", "{.status.readyReplicas}", "");

    let typed = namespace.follow("os-master", "yellow");
    assert_eq!(typed.len(), 1, "{typed:?}");
    namespace.wait_for_ready_pods("os-master", 1);
    request("orders/_doc/4711").ok();
}

/// A learner fails this probe until it is promoted.
#[test]
fn a_member_of_etcd_whose_probe_needs_a_voter_loses_its_node() {
    let namespace = &Namespace::new("etcd-learner");
    let probe = (
        "httpGet: {port: client, path: /health}",
        "exec: {command: [etcdctl, endpoint, health]}",
    );
    namespace.start(&edited(&workload("etcd"), &[probe]), "etcd", 3);
    let put = ["etcdctl", "put", "order", "4711"];
    namespace.exec("etcd-0", &put).ok();
    let node = Node::new(&namespace.field("pod/etcd-2", "{.spec.nodeName}"));
    let _dead = node.kill();
    run("kubectl", &["delete", "node", &node.name]).ok();

    let cure = namespace.printed_cure("etcd", "etcd-2");
    assert!(cure.contains("stateful rebuild etcd-2"), "{cure}");
    namespace.type_line(&cure);
    eventually("the key", || {
        let get = namespace.exec("etcd-2", &["etcdctl", "get", "order"]);
        let has_key = get.stdout.contains("4711");
        has_key.then_some(()).ok_or(get.combined())
    });
}
