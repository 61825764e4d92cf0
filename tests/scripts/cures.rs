//! The logins of `status`, and the commands for `exec` that findings print, on a server in trouble.

use kubectl_stateful::engine_api::{FirstLogin, Places, Trouble};
use kubectl_stateful::engines::by_name;
use kubectl_stateful::model::{
    ContainerName, Pod as PodModel, Recipient, RecipientKind, RecipientTable, Snapshot, Workload,
};

use crate::image;
use crate::node::{Container, Node, Pod};
use crate::program::stdout_of;

const POSTGRES: &str = include_str!("cures/postgres.sh");
const MYSQL: &str = include_str!("cures/mysql.sh");
const REDIS: &str = include_str!("cures/redis.sh");

const MONGODB: &str = include_str!("cures/mongodb.sh");

const TROUBLES: [Trouble<'static>; 11] = [
    Trouble::ReadOnly {
        setting: "read_only",
        database: None,
    },
    Trouble::ReadOnly {
        setting: "read_only",
        database: Some("app"),
    },
    Trouble::NoConnections { limit: 20 },
    Trouble::NoMemory {
        new_limit_bytes: 64 << 20,
    },
    Trouble::SaveFailed,
    Trouble::RewriteFailed,
    Trouble::Wraparound,
    Trouble::Collation,
    Trouble::ProtectedMode,
    Trouble::MissingDatabase {
        name: "app",
        owner: "app",
    },
    Trouble::MovedWorker {
        database: "app",
        node: 2,
        pod: "db-0",
    },
];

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
    let node = Node::new(&["10.0.0.10 db-0 db-0.db.shop.svc".to_owned()]);
    let container = Container {
        image: &image::root(image),
        environment: &["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned()],
        volume: ("db-0", "/data"),
        command: &["sleep", "1d"].map(str::to_owned),
    };
    let pod = node.pod("db-0", "10.0.0.10", &container);

    let engine = by_name(engine).unwrap();
    let mut set = Workload {
        service: "db".to_owned(),
        ..Workload::default()
    };
    set.meta.namespace = "shop".into();
    let main = ContainerName::from("main");
    let mut model = PodModel {
        ip: Some("10.0.0.10".to_owned()),
        phase: "Running".to_owned(),
        ..PodModel::default()
    };
    "db-0".clone_into(&mut model.meta.name);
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

    let namespace = Snapshot {
        pods: vec![model],
        ..Snapshot::default()
    };
    let cures = TROUBLES
        .into_iter()
        .filter_map(|trouble| engine.cure(trouble));
    for repair in cures.chain(engine.repairs()) {
        let mut argv = Recipient::member(&set, "db-0").add_as_own_host(&repair.argv());
        if let Some(kind) = RecipientKind::needed_by(&argv) {
            argv = RecipientTable::new(kind, &namespace, |_| true).add_to(&argv);
        }
        install(&pod, &repair.words().join(" "), &argv);
    }
    if let Some(repair) = engine.stopped_repair(&["reset-password".to_owned()]) {
        install(&pod, "reset-stopped", &repair.unwrap().argv());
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
    run("mongodb", "mongodb:4.2", MONGODB);
}

#[test]
fn each_repair_of_these_engines_is_typed() {
    for (engine, script) in [
        ("postgres", POSTGRES),
        ("mysql", MYSQL),
        ("redis", REDIS),
        ("mongodb", MONGODB),
    ] {
        for repair in by_name(engine).unwrap().repairs() {
            let name = &repair.words()[0];
            // `clients.rs` runs that one.
            let is_typed = script.contains(&format!("typed '{name}")) || name == "reset-password";
            assert!(is_typed, "{engine}: {name}");
        }
    }
}
