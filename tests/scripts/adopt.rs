//! The scripts of `adopt`, on a real data directory.

use crate::image;
use crate::node::{Container, Node, Pod};
use kubectl_stateful::engines;
use kubectl_stateful::model::Answer;
use kubectl_stateful::plan::Operation;

/// Makes `mv` fail once it has run as often as /dev/shm/moves says.
const LIMIT_MOVES: &str = r#"mkdir /limited; echo '#!/bin/sh' >/limited/mv
cat >>/limited/mv <<'END'
read -r left </dev/shm/moves
[ "$left" != 0 ] && echo $((left - 1)) >/dev/shm/moves && exec /bin/mv "$@"
END
chmod +x /limited/mv"#;

fn succeeds(pod: &Pod, name: &str, arguments: &[&str]) -> bool {
    let operation = Operation {
        name: name.to_owned(),
        arguments: arguments.iter().map(ToString::to_string).collect(),
    };
    let answer = pod.run(&engines::argv(&operation).unwrap(), "");
    matches!(answer, Answer::Ended { exit_code: 0, .. })
}

#[test]
fn a_data_directory_is_moved_and_restored_after_an_interruption() {
    let node = Node::new(&[]);
    let path = "PATH=/limited:/usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    let container = Container {
        image: &image::root("postgres:17"),
        environment: &[path.to_owned()],
        volume: ("data", "/kubectl-stateful"),
        command: &["sleep".to_owned(), "600".to_owned()],
    };
    let pod = node.pod("helper", "10.0.0.2", &container);
    pod.sh("cd /kubectl-stateful; chown postgres: .
        chroot --userspec=postgres / initdb -N $PWD/old
        mkdir -p new/global; touch new/global/pg_control; echo 16 >new/PG_VERSION");
    pod.sh(LIMIT_MOVES);
    let owner = pod.sh("id -u postgres");
    let list = || pod.sh("cd /kubectl-stateful; ls -AR; stat -c '%n %u %a' . * */*");
    let before = list();

    for place in ["/new", "/", "/old/base"] {
        let arrange = |direction: &str, moves: i32| {
            pod.sh(&format!("echo {moves} >/dev/shm/moves"));
            succeeds(
                &pod,
                "volume.arrange-files",
                &[direction, "run", "/old", place, &owner, "1001"],
            )
        };
        assert!(!arrange("apply", 1) && arrange("revert", -1), "{place}");
        assert_eq!(list(), before, "{place}");

        assert!(!arrange("apply", 1) && arrange("apply", -1), "{place}");
        assert!(succeeds(&pod, "volume.inspect", &["postgres"]));
        let report = pod.sh("cat /dev/termination-log");
        assert!(
            report.contains(&format!("data {place} postgres 17 1001 ")),
            "{report}"
        );

        assert!(!arrange("revert", 1) && arrange("revert", -1), "{place}");
        assert_eq!(list(), before, "{place}");
    }
}

#[test]
fn the_version_and_the_role_of_mysql_and_mariadb_are_read_from_their_files() {
    for name in ["mariadb:10.11", "mysql:9"] {
        let (engine, version) = name.split_once(':').unwrap();
        let node = Node::new(&[]);
        let container = Container {
            image: &image::root(name),
            environment: &["PATH=/usr/sbin:/usr/bin:/sbin:/bin".to_owned()],
            volume: ("data", "/kubectl-stateful"),
            command: &["sleep".to_owned(), "600".to_owned()],
        };
        let pod = node.pod("helper", "10.0.0.2", &container);
        pod.sh(include_str!("adopt-replica.sh"));

        assert!(succeeds(&pod, "volume.inspect", &[engine]));
        let report = pod.sh("cat /dev/termination-log");
        for role in ["primary", "replica", "promoted"] {
            let start = format!("data /{role} {engine} {version}.");
            let line = report.lines().find(|line| line.starts_with(&start));
            let is_replica = line.map(|line| line.ends_with(",replica"));
            assert_eq!(is_replica, Some(role == "replica"), "{report}");
        }

        assert!(succeeds(&pod, "volume.inspect", &["files"]));
        assert!(
            pod.sh("cat /dev/termination-log")
                .contains("data / files unknown 0 ")
        );
    }
}
