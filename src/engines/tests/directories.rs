//! Each engine finds the directories of its server in the forms in which people configure them.

use std::fs;
use std::process::Command;

use crate::engine_api::survey::DIRECTORIES;
use crate::engines::{ENGINES, by_name};

/// An engine, the command line of its server, and the file `FILE` that this line names. `PLACE` is
/// the directory to find, and `OTHER` one that has no data.
const SERVERS: &[(&str, &str, &str)] = &[
    ("postgres", "postgres -D PLACE -k OTHER", ""),
    (
        "postgres",
        "postgres --config-file=FILE.conf",
        "#data_directory = 'OTHER'\narchive_command = 'test ! -f PLACE/%f && cp %p PLACE/%f'",
    ),
    (
        "patroni",
        "patroni FILE.yml",
        "postgresql:\n  data_dir: PLACE\n  bin_dir: OTHER",
    ),
    ("citus", "postgres -c data_directory=PLACE", ""),
    (
        "mysql",
        "mysqld --innodb-log-group-home-dir=PLACE --tmpdir=OTHER",
        "",
    ),
    (
        "mariadb",
        "mariadbd --defaults-file=FILE.cnf",
        "[mysqld]\r\nlog_bin = PLACE\r\n",
    ),
    (
        "redis",
        "redis-server FILE.conf",
        "dir \"PLACE\"\nlogfile OTHER",
    ),
    (
        "mongodb",
        "mongod -f FILE.conf",
        "storage:\n  dbPath: PLACE\nsystemLog:\n  path: OTHER",
    ),
    ("etcd", "etcd --wal-dir PLACE", ""),
    (
        "zookeeper",
        "java QuorumPeerMain FILE.cfg",
        "dataDir=/none\ndataLogDir=PLACE",
    ),
    (
        "kafka",
        "java -Dkafka.logs.dir=OTHER kafka.Kafka FILE.properties",
        "log.dirs=/none,PLACE",
    ),
    ("nats", "nats-server -js -sd PLACE", ""),
    (
        "nats",
        "nats-server -c FILE.conf",
        "{\"jetstream\": {\"store_dir\": \"PLACE\"}}",
    ),
    (
        "cassandra",
        "java -Dcassandra.config=FILE.yaml",
        "data_file_directories:\n  - /none\n  - PLACE\nsaved_caches_directory: OTHER",
    ),
    (
        "elasticsearch",
        "java -Epath.repo=PLACE -Epath.logs=OTHER",
        "",
    ),
    (
        "rabbitmq",
        "env RABBITMQ_MNESIA_BASE=PLACE rabbitmq-server",
        "",
    ),
    (
        "consul",
        "consul agent -config-dir OTHER -data-dir=PLACE",
        "",
    ),
    (
        "vault",
        "vault server -config=FILE.hcl",
        "storage \"raft\" {\n path = \"PLACE\"\n}",
    ),
    ("rethinkdb", "rethinkdb --directory PLACE", ""),
    (
        "cockroachdb",
        "cockroach start --store=path=PLACE,size=1GB",
        "",
    ),
    ("yugabytedb", "yb-tserver --fs_data_dirs=/none,PLACE", ""),
    ("minio", "minio server PLACE --certs-dir OTHER", ""),
    (
        "clickhouse",
        "clickhouse --config FILE.xml",
        "<path>PLACE</path><tmp_path>OTHER</tmp_path>",
    ),
    (
        "clickhouse-keeper",
        "keeper --config FILE.xml",
        "<log_storage_path>PLACE</log_storage_path>",
    ),
];

#[test]
fn every_engine_finds_its_directory_through_a_link() {
    for engine in ENGINES.iter().filter(|engine| !engine.is_generic()) {
        let mut names = SERVERS.iter().map(|(name, ..)| name);
        assert!(names.any(|name| *name == engine.name), "{}", engine.name);
    }

    for (engine, command_line, configuration) in SERVERS {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().canonicalize().unwrap();
        let path = |name: &str| format!("{}/{name}", root.display());
        let filled = |text: &str| {
            let text = text
                .replace("FILE", &path("file"))
                .replace("OTHER", &path("other"));
            text.replace("PLACE", &path("link"))
        };
        for directory in ["real", "other"] {
            fs::create_dir(path(directory)).unwrap();
        }
        std::os::unix::fs::symlink(path("real"), path("link")).unwrap();
        fs::write(path("cmdline"), filled(command_line).replace(' ', "\0")).unwrap();
        if let Some((_, rest)) = command_line.split_once("FILE") {
            fs::write(path(&format!("file{rest}")), filled(configuration)).unwrap();
        }

        let calls = by_name(engine).unwrap().directories;
        let script = format!("processes=$0\n{DIRECTORIES}{calls}");
        let output = Command::new("sh").args(["-c", &script]).arg(&root).output();
        let stdout = String::from_utf8(output.unwrap().stdout).unwrap();
        let found = |name: &str| stdout.contains(&format!("//directory {}\n", path(name)));
        assert!(found("real") && !found("other"), "{engine}: {stdout}");
    }
}
