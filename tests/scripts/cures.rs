//! The logins of `status`, and the commands for `exec` that findings print, on a server in trouble.

use kubectl_stateful::engine::{FirstLogin, Places, Trouble};
use kubectl_stateful::engines::by_name;
use kubectl_stateful::model::{ContainerName, Pod as PodModel, Workload};

use crate::image;
use crate::node::{Container, Node, Pod};
use crate::program::stdout_of;

const POSTGRES: &str = include_str!("cures/postgres.sh");
const MYSQL: &str = include_str!("cures/mysql.sh");
const REDIS: &str = include_str!("cures/redis.sh");

const TABLES: &str = concat!(
    include_str!("../../src/analyze/findings/remedies.yaml"),
    include_str!("../../src/analyze/findings/symptoms.yaml")
);

const TROUBLES: [Trouble<'static>; 8] = [
    Trouble::ReadOnly {
        setting: "read_only",
        database: None,
    },
    Trouble::ReadOnly {
        setting: "read_only",
        database: Some("postgres"),
    },
    Trouble::NoConnections { limit: 20 },
    Trouble::NoMemory {
        new_limit_bytes: 64 << 20,
    },
    Trouble::SaveFailed,
    Trouble::RewriteFailed,
    Trouble::Wraparound,
    Trouble::Collation,
];

fn programs_in_tables() -> impl Iterator<Item = &'static str> {
    TABLES
        .lines()
        .filter_map(|line| line.split_once(" => CLIENT ")?.1.split("; ").next())
}

/// Writes a script that runs this command, with its own arguments appended.
fn install(pod: &Pod, name: &str, argv: &[String]) {
    let quoted: Vec<String> = argv
        .iter()
        .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
        .collect();
    let write = [
        "bash",
        "-c",
        "mkdir -p /commands; cat >\"/commands/$0\"",
        name,
    ]
    .map(str::to_owned);
    stdout_of(pod.run(&write, &format!("exec {} \"$@\"", quoted.join(" ")))).unwrap();
}

fn run(engine: &str, image: &'static str, script: &str) {
    let node = Node::new(&["10.0.0.10 db-0".to_owned()]);
    let container = Container {
        image: &image::root(image),
        environment: &["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()],
        volume: ("db-0", "/data"),
        command: &["sleep", "1d"].map(str::to_owned),
    };
    let pod = node.pod("db-0", "10.0.0.10", &container);

    let engine = by_name(engine).unwrap();
    let set = Workload::default();
    let main = ContainerName::from("main");
    let model = PodModel {
        ip: Some("10.0.0.10".to_owned()),
        ..PodModel::default()
    };
    for state in [FirstLogin::Allowed, FirstLogin::Rejected] {
        let mut role = engine
            .probes_with_configuration(&set, &model, &main, Places::Estimated)
            .remove(0);
        state.pass_to(&mut role);
        install(&pod, &format!("role-{state:?}"), &role.argv);

        let mut clients = engine.client_probe(&model, &main, "");
        state.pass_to(&mut clients);
        // The test passes the earlier answer.
        clients.argv.pop();
        install(&pod, &format!("clients-{state:?}"), &clients.argv);
    }

    let cures = TROUBLES
        .into_iter()
        .filter_map(|trouble| engine.cure_program(trouble));
    for program in cures.chain(programs_in_tables().map(str::to_owned)) {
        let typed = pod.sh(&format!(r"printf '%s\n' {program}"));
        let words: Vec<String> = typed.lines().map(str::to_owned).collect();
        install(
            &pod,
            &program,
            &engine.exec_command(&set, &main, &words).unwrap(),
        );
    }
    if let Some(argv) = engine.stopped_repair_command(&["reset-password".to_owned()]) {
        install(&pod, "reset-stopped", &argv);
    }
    pod.sh(&[include_str!("cures/common.sh"), script].concat());
}

#[test]
fn postgres_logs_one_failed_login_and_each_printed_cure_works() {
    run("postgres", "postgres:17", POSTGRES);
}

#[test]
fn mysql_logs_one_failed_login_and_each_printed_cure_works() {
    run("mariadb", "mariadb:10.11", MYSQL);
    run("mysql", "mysql:9", MYSQL);
}

#[test]
fn redis_counts_one_failed_login_and_each_printed_cure_works() {
    run("redis", "redis:7", REDIS);
}

#[test]
fn mongodb_logs_one_failed_login_and_gets_the_passwords_of_its_pod() {
    run("mongodb", "mongodb:4.2", include_str!("cures/mongodb.sh"));
}

#[test]
fn each_command_for_exec_in_the_tables_is_typed() {
    let scripts = [POSTGRES, MYSQL, REDIS].concat();
    for program in programs_in_tables() {
        let mut parts = scripts
            .split("typed '")
            .skip(1)
            .filter_map(|rest| rest.split('\'').next());
        assert!(parts.any(|part| program.contains(part)), "{program}");
    }
}
