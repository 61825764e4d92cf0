//! ZooKeeper: servers are migrated, removed and added again by reconfiguration, and lost.

use crate::etcd::{is_healthy, loses_its_majority};
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{Namespace, codes, proves, row, short, workload};

fn client(namespace: &Namespace, pod: &str, words: &[&str]) -> String {
    namespace.exec(pod, &[&["zkCli.sh"], words].concat()).ok()
}

#[test]
fn zookeeper_servers_are_migrated_removed_and_added_again() {
    let namespace = Namespace::new("zk");
    namespace.start(&workload("zookeeper"), "zk", 3);
    let report = namespace.until("zk", "three voting servers", is_healthy);
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    namespace.screen("zk");
    namespace.refuses(
        &["promote", "zk", "--to", "1"],
        &["ZooKeeper has no primary"],
    );
    client(&namespace, "zk-1", &["create", "/shop", "kept"]);
    let done = migrate_member(&namespace, "zk-1", &TOGETHER);
    restart(&namespace, "zk", &["zk"]);
    namespace.until("zk", "three voting servers", is_healthy);
    assert!(client(&namespace, "zk-1", &["get", "/shop"]).contains("kept"));
    proves(format!("a server is migrated with its data: {done}"));

    let down = ["scale-down", "zk", "--replicas", "2"];
    let quorum = [
        "2 members would remain",
        "at least 3 members must remain to survive the loss of one",
    ];
    namespace.refuses(&down, &quorum);
    namespace.changes(&[&down[..], &["--allow", "redundancy", "--yes"]].concat());
    assert!(client(&namespace, "zk-0", &["get", "/shop"]).contains("kept"));
    let agreed = client(&namespace, "zk-0", &["config"]);
    assert!(
        agreed.contains("zk-1.zk") && !agreed.contains("zk-2.zk"),
        "{agreed}"
    );
    proves("3 -> 2: the configuration lists two servers, and the data exists");

    namespace.refuses(
        &["scale-down", "zk", "--by", "1", "--allow", "redundancy"],
        &["needs at least 2 voters"],
    );
    client(&namespace, "zk-0", &["create", "/meanwhile", "kept"]);
    namespace.changes(&["undo", "zk", "--yes"]);
    let report = namespace.until("zk", "three voting servers", is_healthy);
    assert!(
        row(&report, "zk-2")["role"]["value"] == "peer",
        "{}",
        short(&report)
    );
    assert!(client(&namespace, "zk-2", &["get", "/meanwhile"]).contains("kept"));
    proves(
        "a second server is not removed; undo adds the first one again, with a vote and the new \
         data",
    );
    loses_its_majority(&namespace, "zk", "java");
}
