//! A Redis Cluster whose bus a pod of somebody else has joined.

use kubectl_stateful::engines::argv;
use kubectl_stateful::model::{Outcome, Pod as PodModel, RecipientKind, RecipientTable, Snapshot};
use kubectl_stateful::plan::Operation;

use crate::image;
use crate::node::{Container, Node, Pod};
use crate::set::eventually;

/// The master, its replica, the new member, and the stranger.
const NAMES: [&str; 4] = ["db-0", "db-1", "db-2", "other-0"];

fn address(number: usize) -> String {
    format!("10.0.0.1{number}")
}

fn cli(pod: &Pod, command: &str) -> String {
    pod.sh(&format!(
        "REDISCLI_AUTH=secret redis-cli {command} 2>&1 || true"
    ))
}

fn until_listed(pod: &Pod, text: &str) {
    eventually(text, || {
        let nodes = cli(pod, "CLUSTER NODES");
        nodes.contains(text).then_some(()).ok_or(nodes)
    });
}

/// Runs an operation until it no longer asks for that, as the executor does.
fn run(pod: &Pod, name: &str, arguments: &[&str]) -> Outcome {
    let mut members = Snapshot::default();
    for (number, name) in NAMES[..3].iter().enumerate() {
        let mut model = PodModel {
            ip: Some(address(number)),
            phase: "Running".to_owned(),
            ..PodModel::default()
        };
        (*name).clone_into(&mut model.meta.name);
        members.pods.push(model);
    }
    let operation = Operation {
        name: name.to_owned(),
        arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
    };
    let table = RecipientTable::new(RecipientKind::Members, &members, |_| true);
    let argv = table.add_to(&argv(&operation).unwrap());
    eventually(name, || match Outcome::of(&argv, pod.run(&argv, "")) {
        Outcome::Again(why) | Outcome::More(why) => Err(why),
        ended @ (Outcome::Done(_)
        | Outcome::Warned(_)
        | Outcome::Failed(_)
        | Outcome::Unknown(_)) => Ok(ended),
    })
}

#[test]
fn a_stranger_with_a_slot_gets_neither_a_replica_nor_the_password() {
    let mut hosts: Vec<String> = (0..4)
        .map(|at| format!("{} {}", address(at), NAMES[at]))
        .collect();
    hosts.push(format!("{} db-0.other", address(3)));
    let node = Node::new(&hosts);
    let server = "redis-server --dir /data --cluster-enabled yes --requirepass secret \
                  --masterauth secret";
    let start = |number: usize| {
        let container = Container {
            image: &image::root("redis:7"),
            environment: &[
                "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                "REDIS_PASSWORD=secret",
            ]
            .map(str::to_owned),
            volume: (NAMES[number], "/data"),
            command: &server.split(' ').map(str::to_owned).collect::<Vec<_>>(),
        };
        let pod = node.pod(NAMES[number], &address(number), &container);
        until_listed(&pod, "myself");
        pod
    };
    let [master, replica, new, stranger] = [0, 1, 2, 3].map(start);
    let [master_id, new_id, stranger_id] =
        [&master, &new, &stranger].map(|pod| cli(pod, "CLUSTER MYID"));

    cli(&master, "CLUSTER ADDSLOTSRANGE 1 16383");
    cli(&stranger, "CLUSTER ADDSLOTS 0");
    for pod in [&replica, &stranger] {
        cli(pod, &format!("CLUSTER MEET {} 6379", address(0)));
        until_listed(pod, &master_id);
    }
    cli(&replica, &format!("CLUSTER REPLICATE {master_id}"));
    until_listed(&master, &format!("slave {master_id}"));
    until_listed(&master, "connected 0");

    // The stranger has the fewest replicas.
    let joined = run(&master, "redis.join-cluster", &["db-2", "replica"]);
    assert_eq!(joined, Outcome::Done(String::new()));
    until_listed(&new, &format!("myself,slave {master_id}"));

    let rejoined = run(
        &master,
        "redis.rejoin-cluster",
        &["db-2", &new_id, &stranger_id],
    );
    assert!(
        matches!(&rejoined, Outcome::Failed(why) if why.contains("no running pod")),
        "{rejoined:?}"
    );

    // The tool that moves slots would log in at a name that only begins like that of a member.
    cli(&stranger, "CONFIG SET cluster-announce-ip db-0.other");
    until_listed(&master, "db-0.other:6379");
    let moved = run(&master, "redis.spread-slots", &[&master_id, &stranger_id]);
    assert!(
        matches!(&moved, Outcome::Failed(why) if why.contains("no pod of this")),
        "{moved:?}"
    );
}
