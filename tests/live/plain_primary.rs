//! A primary whose PVC is from no volumeClaimTemplate.

use crate::promote::{Writer, assert_nothing_lost};
use crate::support::{Namespace, Node, proves, rows, with_plain_primary, workload};

const CLAIM: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: main-data, labels: {app: db}}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: local-path
  resources: {requests: {storage: 1Gi}}
";

fn wait_for_standbys(namespace: &Namespace) {
    namespace.until("db", "two standbys", |report| {
        let standbys = rows(report).iter().filter(|row| {
            row["role"]["value"] == "replica" && row["lag"]["bytes"]["value"].is_u64()
        });
        report["head"]["ready"] == 3 && standbys.count() == 2
    });
}

#[test]
fn a_primary_on_a_plain_pvc_is_switched_over_and_failed_over() {
    let namespace = Namespace::new("plain-primary");
    let change = |line: &str| {
        namespace.changes(&line.split(' ').chain(["--yes"]).collect::<Vec<_>>());
    };
    let volumes = || ["main-data", "data-db-read-0"].map(|claim| namespace.volume_of(claim));
    let manifest = format!("{CLAIM}---\n{}", with_plain_primary(&workload("postgres")));
    namespace.start(&manifest, "db-read", 2);
    wait_for_standbys(&namespace);
    namespace.sql(
        "db-0",
        "CREATE TABLE written (n bigint PRIMARY KEY, through text)",
    );
    let [first, second] = volumes();

    let writer = Writer::begin_through(&namespace, "db-read-1", "0");
    writer.until_more();
    change("promote db --to db-read-0");
    assert_eq!(volumes(), [second.as_str(), first.as_str()]);
    namespace.apply(&manifest);
    writer.until_more();
    let mut acknowledged = writer.end();
    assert_nothing_lost(&namespace, "db-0", &acknowledged);
    proves("the switchover loses no write, and the manifest still applies");

    // Replication is asynchronous, so the writer pauses until the primary has failed.
    wait_for_standbys(&namespace);
    let node = Node::new(&namespace.field("pod/db-0", "{.spec.nodeName}"));
    let dead = node.kill();
    node.until_down();
    change("promote db --failover --to db-read-0 --accept-loss any --allow node-off");
    assert_eq!(volumes(), [first, second]);
    let writer = Writer::begin_through(&namespace, "db-read-1", "0");
    change("rebuild db-read-0");
    change("cleanup db-read --allow data-loss");
    drop(dead);
    wait_for_standbys(&namespace);
    writer.until_more();
    acknowledged.extend(writer.end());
    assert_nothing_lost(&namespace, "db-0", &acknowledged);
    proves("after the failover, the primary has all writes and two standbys");
}
