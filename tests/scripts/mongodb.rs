//! MongoDB: helper pods that run as root, for a server that does not.

use kubectl_stateful::plan::{HELPER_INPUT, Operation};

use crate::image;
use crate::node::{Container, Node};
use crate::program::{argv, result};

#[test]
fn the_server_can_open_the_files_that_a_helper_pod_has_written_as_root() {
    let node = Node::new(&["10.0.0.10 db-0".to_owned()]);
    let path = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/mongodb/bin";
    let container = Container {
        image: &image::root("mongodb:4.2"),
        environment: &[path, "HOME=/tmp"].map(str::to_owned),
        volume: ("db-0", "/data"),
        command: &["sleep", "1d"].map(str::to_owned),
    };
    let pod = node.pod("db-0", "10.0.0.10", &container);
    let run = |name: &str, arguments: &[&str]| {
        let operation = Operation {
            name: name.to_owned(),
            arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
        };
        let argv = argv(&operation);
        result(&argv, pod.run(&argv, "")).unwrap()
    };
    let server = |flags: &str| {
        let user = "setpriv --reuid 999 --regid 999 --clear-groups";
        pod.sh(&format!("{user} mongod --dbpath '/data/my db' {flags}"))
    };
    let start = "--fork --logpath /dev/shm/log --replSet rs";

    pod.sh("ln -s /proc/self/fd/0 /dev/stdin; install -d -o 999 -g 999 '/data/my db'");
    server(start);
    let description = run("mongodb.describe", &[]);
    server("--shutdown");
    pod.sh(&format!(
        "rm -r /data/*; mkdir -p $(dirname {HELPER_INPUT}); echo '{description}' >{HELPER_INPUT}"
    ));

    for (operation, argument) in [("mongodb.seed", "rs"), ("mongodb.read-position", "/data")] {
        run(operation, &[argument]);
        assert_eq!(pod.sh("find /data -mindepth 1 -user 0"), "", "{operation}");
        server(start);
        server("--shutdown");
    }
}
