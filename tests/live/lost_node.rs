//! A node fails for good. With only the commands that the screens print, the database gets all its
//! members back, and each write that it had acknowledged.
//!
//! A row names a workload, a StorageClass, the members on the node that fails, and what becomes of
//! its Node.

mod host_paths;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::mysql::mariadb_with_remote_root;
use crate::support::{
    CommandResult, Namespace, Node, edited, eventually, load_image, plain_set, proves, run,
    workload,
};

const LOCAL: &str = "local-path";
const NETWORK: &str = "network";

/// A cloud provider deletes the Node of a machine that is gone. Its pods then lose their addresses.
#[derive(Clone, Copy, PartialEq)]
enum NodeObject {
    Stays,
    IsDeleted,
}

macro_rules! rows {
    ($($name:ident: $workload:expr, $class:expr, $lost:expr, $node:ident;)*) => {$(
        #[test]
        fn $name() {
            loses_a_node(&$workload, $class, &$lost, NodeObject::$node);
        }
    )*};
}

rows! {
    redis_cluster_loses_a_master_and_a_replica: REDIS_CLUSTER, LOCAL, [0, 3], Stays;
    redis_cluster_loses_two_masters_on_local_volumes: REDIS_CLUSTER, LOCAL, [0, 1], Stays;
    redis_cluster_loses_two_masters_on_network_volumes: REDIS_CLUSTER, NETWORK, [0, 1], Stays;
    redis_cluster_loses_two_masters_and_their_pods: REDIS_CLUSTER, LOCAL, [0, 1], IsDeleted;
    nats_loses_one_of_three_on_a_local_volume: NATS, LOCAL, [0], Stays;
    nats_loses_one_of_three_on_a_network_volume: NATS, NETWORK, [0], Stays;
    nats_loses_two_of_five_on_local_volumes: NATS_OF_FIVE, LOCAL, [0, 1], Stays;
    rabbitmq_loses_one_of_three_on_a_local_volume: RABBITMQ, LOCAL, [0], Stays;
    rabbitmq_without_discovery_loses_one_of_three: RABBITMQ_JOINED_BY_HAND, LOCAL, [0], Stays;
    redis_loses_its_master_on_a_local_volume: REDIS, LOCAL, [0], Stays;
    redis_loses_both_replicas_on_network_volumes: REDIS, NETWORK, [1, 2], Stays;
    sentinels_lose_the_master_on_a_local_volume: SENTINELS, LOCAL, [0], Stays;
    sentinels_lose_a_master_that_returns_as_one: SENTINELS_WITH_FIXED_START, NETWORK, [0], Stays;
    independent_servers_lose_one_on_a_network_volume: INDEPENDENT, NETWORK, [0], Stays;
    postgres_loses_its_primary_on_a_network_volume: POSTGRES, NETWORK, [0], Stays;
    postgres_loses_both_standbys_on_local_volumes: POSTGRES, LOCAL, [1, 2], Stays;
    mariadb_loses_its_primary_on_a_local_volume: MARIADB, LOCAL, [0], Stays;
    mariadb_loses_the_only_member_with_its_account: MARIADB_PAIR, LOCAL, [0], Stays;
    mariadb_of_three_loses_the_member_with_its_account: MARIADB_WITH_ONE_ACCOUNT, LOCAL, [0], Stays;
    mysql_loses_its_primary_on_a_network_volume: MYSQL, NETWORK, [0], Stays;
    mysql_loses_the_only_member_with_its_account: MYSQL_PAIR, LOCAL, [0], Stays;
    galera_loses_its_first_member_on_a_local_volume: GALERA, LOCAL, [0], Stays;
    patroni_loses_its_leader_on_a_local_volume: PATRONI, LOCAL, [0], Stays;
    etcd_loses_one_of_three_on_a_local_volume: ETCD, LOCAL, [0], Stays;
    etcd_loses_its_majority_on_local_volumes: ETCD, LOCAL, [0, 2], Stays;
    etcd_loses_two_of_three_on_network_volumes: ETCD, NETWORK, [0, 1], Stays;
    mongodb_loses_its_first_member_on_a_local_volume: MONGODB, LOCAL, [0], Stays;
    cassandra_loses_one_of_three_on_a_network_volume: CASSANDRA, NETWORK, [1], Stays;
    opensearch_loses_one_of_three_on_a_local_volume: OPENSEARCH, LOCAL, [0], Stays;
    zookeeper_loses_one_of_three_on_a_local_volume: ZOOKEEPER, LOCAL, [0], Stays;
    kafka_loses_a_broker_on_a_local_volume: KAFKA_BROKERS, LOCAL, [1], Stays;
    kafka_loses_a_controller_on_a_local_volume: KAFKA_COMBINED, LOCAL, [1], Stays;
    vault_loses_one_of_three_on_a_local_volume: VAULT, LOCAL, [2], Stays;
    minio_loses_one_of_four_on_a_local_volume: MINIO, LOCAL, [1], Stays;
    files_lose_their_node_on_network_volumes: FILES, NETWORK, [0, 1], Stays;
}

/// An installation with its own client. Each command runs in a member.
struct Workload {
    manifest: fn() -> String,
    set: &'static str,
    members: u32,
    /// Runs in the first member, once all servers run.
    setup: &'static [&'static str],
    /// Writes the number `{}`, and succeeds if that was acknowledged.
    write: &'static [&'static str],
    /// Prints the numbers that this member has.
    read: &'static [&'static str],
    /// The members that have each number.
    copies: usize,
    /// Runs before `setup`.
    prepare: fn(&Namespace),
    /// Set if no plan replaces a member on a local volume.
    by_hand: Option<OwnSteps>,
}

/// The steps that `status` then gives, around the deletion of the member's PVC and pod.
struct OwnSteps {
    words: &'static str,
    /// Runs in the first member.
    before: &'static [&'static str],
}

const REDIS_CLUSTER: Workload = Workload {
    // As in Bitnami's chart, a node is ready only once it is in a cluster that works.
    manifest: || {
        let probe = "exec: {command: [sh, -c, 'test -e /tmp/joined || { valkey-cli CLUSTER INFO | \
                     grep -q state:ok && touch /tmp/joined; }']}";
        edited(
            &workload("redis-cluster"),
            &[("tcpSocket: {port: redis}", probe)],
        )
    },
    set: "shard",
    members: 6,
    setup: &["sh", "/scripts/create.sh"],
    write: &["sh", "-c", "valkey-cli -c SET {} kept | grep OK"],
    read: &["valkey-cli", "--scan"],
    copies: 2,
    ..FILES
};

/// Defines `request SUBJECT TEXT`, which prints the response. Parallel ones differ in `$at`.
macro_rules! with_nats_client {
    ($script:literal) => {
        &[
            "sh",
            "-c",
            concat!(
                r#"request() {
                  { printf 'CONNECT { }\r\nSUB %s 1\r\nPUB %s %s %s\r\n%s\r\n' \
                    "answer$at" "$1" "answer$at" "${#2}" "$2"; sleep 0.5; } |
                    nc 127.0.0.1 4222 | grep -m 1 '^{'
                }
                "#,
                $script
            ),
        ]
    };
}

const NATS: Workload = Workload {
    // As in the official chart, a server has started only once it has caught up.
    manifest: || {
        let probe = "startupProbe:\n          httpGet: {port: monitor, path: \"/healthz";
        let lenient = format!("{probe}?js-server-only=true");
        edited(&workload("nats"), &[(&lenient, probe)])
    },
    set: "nats",
    members: 3,
    setup: with_nats_client!(
        r#"request '$JS.API.STREAM.CREATE.W' '{"name":"W","subjects":["w.*"],"num_replicas":3}' |
          grep '"leader"'"#
    ),
    write: with_nats_client!(r#"request w.{} kept | grep '"seq":[1-9]'"#),
    // Any server answers for the stream, so the number of messages is that of the local replica.
    read: with_nats_client!(
        r#"own=$(wget -qO- 127.0.0.1:8222/jsz | grep -m 1 '"messages"' | tr -dc 0-9)
        for at in $(seq "$own"); do
          request '$JS.API.STREAM.MSG.GET.W' '{"seq":'$at'}' >/tmp/message.$at &
        done
        wait
        for at in $(seq "$own"); do
          sed 's/.*"subject":"w.\([0-9]*\)".*/\1/' /tmp/message.$at
        done"#
    ),
    copies: 3,
    ..FILES
};

const NATS_OF_FIVE: Workload = Workload {
    members: 5,
    setup: with_nats_client!(
        r#"request '$JS.API.STREAM.CREATE.W' '{"name":"W","subjects":["w.*"],"num_replicas":5}' |
          grep '"leader"'"#
    ),
    copies: 5,
    ..NATS
};

const RABBITMQ: Workload = Workload {
    manifest: || workload("rabbitmq"),
    set: "mq",
    members: 3,
    setup: &[
        "sh",
        "-ec",
        r"for other in 1 2; do
          node=rabbit@mq-$other.mq
          rabbitmqctl -n $node await_startup
          rabbitmqctl eval 'rabbit_nodes:list_running().' | grep $node ||
            for order in stop_app 'join_cluster rabbit@mq-0.mq' start_app; do
              rabbitmqctl -n $node $order
            done
        done
        queue declare orders quorum
        queue declare log stream",
    ],
    write: &["sh", "-c", "queue put orders {} && queue put log {}"],
    // Any node answers for a queue, so this one must have its replicas online.
    read: &[
        "sh",
        "-c",
        "[ $(rabbitmqctl -q list_queues online | grep -c $HOSTNAME) = 2 ] && queue read orders",
    ],
    copies: 3,
    ..FILES
};

/// An empty node starts a cluster of its own, as the first ordinal does with the peer discovery for
/// Kubernetes since 4.1.
const RABBITMQ_JOINED_BY_HAND: Workload = Workload {
    manifest: || {
        let changes = [("cluster_formation.", "# cluster_formation.")];
        edited(&workload("rabbitmq"), &changes)
    },
    ..RABBITMQ
};

const REDIS: Workload = Workload {
    // A replica notices a silent master only after this time.
    manifest: || {
        let timeouts = "'appendonly yes' 'repl-timeout 8' 'repl-ping-replica-period 1'";
        edited(&workload("redis"), &[("'appendonly yes'", timeouts)])
    },
    set: "redis",
    members: 3,
    setup: &["true"],
    write: &[
        "sh",
        "-c",
        "REDISCLI_AUTH=$REDIS_PASSWORD redis-cli -h redis-rw SET {} kept | grep OK",
    ],
    read: &["sh", "-c", "REDISCLI_AUTH=$REDIS_PASSWORD redis-cli --scan"],
    copies: 3,
    ..FILES
};

const SENTINELS: Workload = Workload {
    manifest: || workload("redis-sentinel"),
    set: "node",
    // The sentinels need each other and the replicas for a failover.
    setup: &[
        "sh",
        "-c",
        "for at in 0 1 2; do
          redis-cli -h node-$at.node -p 26379 INFO sentinel | grep slaves=2,sentinels=3 || exit
        done",
    ],
    write: &[
        "sh",
        "-c",
        "export REDISCLI_AUTH=$REDIS_PASSWORD
        redis-cli -h $(sh /scripts/master.sh) SET {} kept | grep OK",
    ],
    ..REDIS
};

/// The first member always starts as a master, until the sentinels attach it.
const SENTINELS_WITH_FIXED_START: Workload = Workload {
    manifest: || {
        let asks = r#"[ "$master" = "$HOSTNAME.node" ]"#;
        let fixed = r#"[ "$HOSTNAME" = node-0 ]"#;
        edited(&workload("redis-sentinel"), &[(asks, fixed)])
    },
    ..SENTINELS
};

const SENTINELS_WITHOUT_VOLUMES: Workload = Workload {
    manifest: || {
        let manifest = workload("redis-sentinel");
        let (set, _) = manifest
            .split_once("  volumeClaimTemplates:")
            .expect("a volume");
        format!("{set}      - {{name: data, emptyDir: {{}}}} # storageClassName: local-path\n")
    },
    ..SENTINELS
};

/// Servers that share only their StatefulSet.
const INDEPENDENT: Workload = Workload {
    manifest: || {
        let shell = "[sh, -c, 'trap exit TERM; while true; do sleep 1; done']";
        let server = "[redis-server, --appendonly, 'yes', --appendfsync, always, --dir, /data]";
        edited(
            &(FILES.manifest)(),
            &[("busybox:1", "redis:7"), (shell, server)],
        )
    },
    write: &["sh", "-c", "redis-cli SET {} kept | grep OK"],
    read: &["redis-cli", "--scan"],
    ..FILES
};

/// Runs a statement on this host.
macro_rules! psql {
    ($host:literal, $statement:literal) => {
        &[
            "env",
            "PGPASSWORD=not-a-secret",
            "psql",
            "-U",
            "postgres",
            "-h",
            $host,
            "-XAtqc",
            $statement,
        ]
    };
}

const POSTGRES: Workload = Workload {
    manifest: || workload("postgres"),
    set: "db",
    members: 3,
    setup: psql!("db-rw", "CREATE TABLE written (n bigint)"),
    write: psql!("db-rw", "INSERT INTO written VALUES ({})"),
    read: psql!("127.0.0.1", "SELECT n FROM written"),
    copies: 3,
    ..FILES
};

const PATRONI: Workload = Workload {
    manifest: || workload("patroni"),
    set: "pat",
    setup: psql!("pat", "CREATE TABLE written (n bigint)"),
    write: psql!("pat", "INSERT INTO written VALUES ({})"),
    ..POSTGRES
};

/// Runs statements on this host.
macro_rules! mysql {
    ($host:literal, $statements:literal) => {
        &[
            "env",
            "MYSQL_PWD=not-a-secret",
            "mysql",
            "-uroot",
            "-h",
            $host,
            "-BNe",
            $statements,
        ]
    };
}

const MARIADB: Workload = Workload {
    manifest: mariadb_with_remote_root,
    set: "maria",
    members: 3,
    setup: mysql!(
        "maria-rw",
        "CREATE DATABASE shop; CREATE TABLE shop.written (n BIGINT)"
    ),
    write: mysql!("maria-rw", "INSERT INTO shop.written VALUES ({})"),
    read: mysql!("127.0.0.1", "SELECT n FROM shop.written"),
    copies: 3,
    ..FILES
};

/// Creates the account for replication only on the first primary, and without the binary log.
fn with_account_on_first(name: &str) -> String {
    let statement = "mysql -u root <<SQL\n    CREATE USER";
    let on_first = format!("[ ${{HOSTNAME##*-}} != 0 ] || {statement}");
    edited(&workload(name), &[(statement, &on_first)])
}

const MYSQL_PAIR: Workload = Workload {
    manifest: || with_account_on_first("mysql"),
    members: 2,
    copies: 2,
    ..MYSQL
};

const MARIADB_WITH_ONE_ACCOUNT: Workload = Workload {
    manifest: || with_account_on_first("mariadb"),
    ..MARIADB
};

const MARIADB_PAIR: Workload = Workload {
    members: 2,
    copies: 2,
    ..MARIADB_WITH_ONE_ACCOUNT
};

const MYSQL: Workload = Workload {
    manifest: || workload("mysql"),
    set: "my",
    setup: mysql!(
        "my-rw",
        "CREATE DATABASE shop; CREATE TABLE shop.written (n BIGINT)"
    ),
    write: mysql!("my-rw", "INSERT INTO shop.written VALUES ({})"),
    ..MARIADB
};

const GALERA: Workload = Workload {
    manifest: || workload("mariadb-galera"),
    set: "ga",
    setup: mysql!(
        "127.0.0.1",
        "CREATE DATABASE shop; CREATE TABLE shop.written (n BIGINT PRIMARY KEY)"
    ),
    write: mysql!("127.0.0.1", "REPLACE INTO shop.written VALUES ({})"),
    ..MARIADB
};

const ETCD: Workload = Workload {
    manifest: || workload("etcd"),
    set: "etcd",
    members: 3,
    setup: &["etcdctl", "endpoint", "health"],
    write: &["etcdctl", "put", "written/{}", "{}"],
    read: &[
        "etcdctl",
        "get",
        "--prefix",
        "written/",
        "--consistency=s",
        "--print-value-only",
    ],
    copies: 3,
    ..FILES
};

/// Runs a script with this connection string.
macro_rules! mongosh {
    ($hosts:literal, $script:literal) => {
        &[
            "mongosh",
            "--quiet",
            concat!("mongodb://root:not-a-secret@", $hosts, "&authSource=admin"),
            "--eval",
            $script,
        ]
    };
}

const MONGODB: Workload = Workload {
    manifest: || {
        load_image("mongodb:8.0");
        workload("mongodb")
    },
    set: "mongo",
    setup: mongosh!(
        "127.0.0.1/shop?w=3",
        "db.setup.insertOne({a: 1}); if (rs.conf().members.length < 3) quit(1)"
    ),
    write: mongosh!(
        "mongo-1.mongo,mongo-2.mongo/shop?replicaSet=shop&w=majority",
        "db.written.insertOne({n: {}})"
    ),
    read: mongosh!(
        "127.0.0.1/shop?directConnection=true&readPreference=nearest",
        "print(db.written.distinct('n').join(' '))"
    ),
    ..ETCD
};

const CASSANDRA: Workload = Workload {
    manifest: || workload("cassandra"),
    set: "ca",
    setup: &[
        "cqlsh",
        "-e",
        "CREATE KEYSPACE IF NOT EXISTS shop WITH replication = {'class': 'SimpleStrategy', \
         'replication_factor': 3}; CREATE TABLE IF NOT EXISTS shop.written (n int PRIMARY KEY)",
    ],
    write: &[
        "cqlsh",
        "-e",
        "CONSISTENCY ALL; INSERT INTO shop.written (n) VALUES ({})",
    ],
    read: &["cqlsh", "-e", "CONSISTENCY ONE; SELECT n FROM shop.written"],
    ..ETCD
};

/// Sends a request to this node, and passes the response through a filter.
macro_rules! opensearch {
    ($request:literal) => {
        &[
            "sh",
            "-c",
            concat!(
                "curl -sf -H content-type:application/json localhost:9200/",
                $request
            ),
        ]
    };
}

const OPENSEARCH: Workload = Workload {
    // As in the official chart, each node has all roles, and is one of the initial masters.
    manifest: || {
        let all = workload("opensearch");
        let masters: Vec<&str> = all.split("\n---\n").skip(1).take(2).collect();
        let changes = [
            ("replicas: 2", "replicas: 3"),
            ("value: cluster_manager}", "value: 'cluster_manager,data'}"),
            (
                "value: os-master-1",
                "value: 'os-master-0,os-master-1,os-master-2,'",
            ),
        ];
        edited(&masters.join("\n---\n"), &changes)
    },
    set: "os-master",
    setup: opensearch!(r#"written -XPUT -d '{"settings":{"number_of_replicas":2}}'"#),
    write: opensearch!(r#"written/_doc/{}?refresh -XPUT -d '{"kept":1}'"#),
    read: opensearch!(
        r#"'written/_search?size=99&preference=_only_local' | grep -o '_id":"[0-9]*' | cut -c7-"#
    ),
    ..ETCD
};

const ZOOKEEPER: Workload = Workload {
    manifest: || workload("zookeeper"),
    set: "zk",
    setup: &["zkCli.sh", "ls", "/"],
    write: &[
        "sh",
        "-c",
        "zkCli.sh create /{} 2>&1 | grep -e Created -e 'already exists'",
    ],
    read: &["sh", "-c", "zkCli.sh ls / | tail -n 1 | tr -c 0-9 ' '"],
    ..ETCD
};

/// Runs one of Kafka's own tools against this broker.
macro_rules! kafka {
    ($tool:literal, $arguments:literal) => {
        &[
            "bash",
            "-c",
            concat!(
                "/opt/kafka/bin/kafka-",
                $tool,
                ".sh --bootstrap-server 127.0.0.1:9092 ",
                $arguments
            ),
        ]
    };
}

const KAFKA_BROKERS: Workload = Workload {
    // The only controller stays away from the node that fails.
    manifest: || {
        let all = workload("kafka");
        let (before, rest) = all.split_once(",\\\n    1@").expect("three controllers");
        let (_, after) = rest.split_once('"').expect("the end of their list");
        let controller =
            "\n      nodeSelector: {kubernetes.io/hostname: node-2}\n      termination";
        format!("{before}\"{after}")
            .replacen("replicas: 3", "replicas: 1", 1)
            .replacen("replicas: 2", "replicas: 3", 1)
            .replacen("\n      termination", controller, 1)
    },
    set: "kafka-broker",
    setup: kafka!(
        "topics",
        "--create --if-not-exists --topic written --replication-factor 3"
    ),
    write: kafka!(
        "console-producer",
        "--topic written --sync --producer-property acks=all <<<n{}"
    ),
    // Any broker answers for a topic, so the messages are read from the files of this one.
    read: &[
        "sh",
        "-c",
        "cat /var/lib/kafka/data/written-0/*.log | grep -aoP '[\\x04\\x06]n\\K\\d+(?=\\x00)'",
    ],
    ..ETCD
};

/// As in Bitnami's chart, each controller is also a broker.
const KAFKA_COMBINED: Workload = Workload {
    manifest: || {
        let all = workload("kafka");
        let controllers: Vec<&str> = all.split("\n---\n").take(4).collect();
        edited(
            &controllers.join("\n---\n"),
            &[(r#"[ "$id" = 2 ]"#, "true")],
        )
    },
    set: "kafka-controller",
    // This template formats an empty volume with the directory ID that the quorum lists.
    by_hand: Some(OwnSteps {
        words: "`remove-controller`",
        before: &["true"],
    }),
    ..KAFKA_BROKERS
};

const VAULT: Workload = Workload {
    manifest: || {
        load_image("vault:2");
        workload("vault")
    },
    set: "vault",
    prepare: crate::vault::initialise,
    setup: &["vault", "secrets", "enable", "kv"],
    write: &["vault", "write", "kv/{}", "value=kept"],
    // A standby passes each request on, so this one must be a voter.
    read: &[
        "sh",
        "-c",
        r#"vault operator raft list-peers | grep -q "^$HOSTNAME .* true" && vault list kv"#,
    ],
    by_hand: Some(OwnSteps {
        words: "`vault operator raft remove-peer`",
        before: &["vault", "operator", "raft", "remove-peer", "vault-2"],
    }),
    ..ETCD
};

/// Sends a PUT to this server.
macro_rules! s3_put {
    ($path:literal) => {
        &[
            "sh",
            "-c",
            concat!(
                "curl -sSf -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u root:not-a-secret ",
                "-H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' 127.0.0.1:9000/",
                $path
            ),
        ]
    };
}

const MINIO: Workload = Workload {
    manifest: || {
        load_image("minio:2025");
        workload("minio").replace("replicas: 4", "replicas: 3")
    },
    set: "minio",
    members: 4,
    setup: s3_put!("written"),
    write: s3_put!("written/{} --data-binary kept"),
    read: &["ls", "/data/written"],
    copies: 4,
    by_hand: Some(OwnSteps {
        words: "MinIO heals the new drives",
        before: &["true"],
    }),
    ..FILES
};

/// No engine, and no other copy.
const FILES: Workload = Workload {
    manifest: || {
        let set = plain_set("files", 3, "");
        let class = "storageClassName: local-path\n        accessModes";
        edited(&set, &[("accessModes", class)])
    },
    set: "files",
    members: 3,
    setup: &["true"],
    write: &["sh", "-c", "echo {} >>/data/written && sync"],
    read: &["sh", "-c", "touch /data/written && cat /data/written"],
    copies: 1,
    prepare: |_| (),
    by_hand: None,
};

/// Sentinels in a StatefulSet of their own, for a master that stays away from the node that fails.
const SENTINELS_APART: Workload = Workload {
    manifest: || {
        let pinned = "\n      nodeSelector: {kubernetes.io/hostname: node-2}\n      termination";
        let master = [
            ("replicas: 3", "replicas: 1"),
            ("\n      termination", pinned),
        ];
        let sentinels = [
            ("kind: Deployment", "kind: StatefulSet"),
            (
                "  replicas: 3\n",
                "  replicas: 3\n  serviceName: sentinel\n",
            ),
            (
                "        env:",
                "        volumeMounts: [{name: data, mountPath: /data}]\n        env:",
            ),
        ];
        let plain = (FILES.manifest)();
        let (_, claims) = plain
            .split_once("  volumeClaimTemplates:")
            .expect("a volume");
        format!(
            "{}---\n{}  volumeClaimTemplates:{claims}",
            edited(&workload("redis"), &master),
            edited(&workload("redis-sentinels-apart"), &sentinels)
        )
    },
    set: "sentinel",
    setup: &[
        "sh",
        "-c",
        "redis-cli -p 26380 INFO sentinel | grep 'status=ok.*sentinels=3' &&
          redis-cli -p 26380 SENTINEL CKQUORUM main | grep 'OK 3 usable'",
    ],
    ..FILES
};

#[test]
fn sentinels_of_their_own_lose_one_of_three_on_a_local_volume() {
    let (workload, namespace) = (SENTINELS_APART, Namespace::new("lost-sentinel"));
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    workload.install(&namespace, LOCAL, &nodes, &[1]);

    let [node, ..] = &nodes;
    let _in_service = node.in_service_at_end();
    let _dead = node.kill();
    node.until_down();
    node.backdate_heartbeat();
    let typed = namespace.outlast_node(workload.set);
    workload.until_success(&namespace, workload.setup);
    proves(format!(
        "three sentinels, and no former one, after {typed:#?}"
    ));
}

#[test]
fn sentinels_without_volumes_lose_their_master() {
    let (workload, namespace) = (SENTINELS_WITHOUT_VOLUMES, Namespace::new("lost-cache"));
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    workload.install(&namespace, LOCAL, &nodes, &[0]);
    workload.write(&namespace, 0..12);
    workload.until_all_have(&namespace, 0..12);

    let [node, ..] = &nodes;
    let _in_service = node.in_service_at_end();
    let _dead = node.kill();
    node.until_down();
    let taint = printed_taint(&namespace, workload.set);
    namespace.type_line(&taint);

    workload.write(&namespace, 12..24);
    workload.until_all_have(&namespace, 0..24);
    proves(format!("all members and writes after {taint}"));
}

/// Waits until `status` offers the out-of-service taint, as after a failover by the sentinels.
fn printed_taint(namespace: &Namespace, set: &str) -> String {
    eventually("the taint", || {
        let screen = namespace.screen(set);
        let mut lines = screen.lines().map(str::trim);
        let line = lines.find(|line| line.starts_with("kubectl taint "));
        line.map(str::to_owned).ok_or_else(|| screen.clone())
    })
}

#[test]
fn one_rebuild_replaces_both_members_of_a_lost_majority() {
    let namespace = Namespace::new("lost-majority");
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    ETCD.install(&namespace, LOCAL, &nodes, &[0, 2]);
    ETCD.write(&namespace, 0..12);
    ETCD.until_all_have(&namespace, 0..12);

    let _dead = nodes[0].kill();
    nodes[0].until_down();
    nodes[0].backdate_heartbeat();
    namespace.until("etcd", "the failover", |report| {
        report["findings"].to_string().contains("--failover")
    });
    namespace.job("promote etcd --failover --allow node-off --accept-loss any");
    let done = namespace.job("rebuild etcd").combined();
    assert!(done.contains("rebuild of 2 fenced members"), "{done}");

    ETCD.write(&namespace, 12..24);
    ETCD.until_all_have(&namespace, 0..24);
}

fn loses_a_node(workload: &Workload, class: &str, lost: &[u32], object: NodeObject) {
    let namespace = Namespace::new(&format!("lost-{}", workload.set));
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    workload.install(&namespace, class, &nodes, lost);
    workload.write(&namespace, 0..12);
    // Replication is asynchronous, and only a write that has reached another node can survive.
    workload.until_all_have(&namespace, 0..12);

    let [node, ..] = &nodes;
    let _in_service = node.in_service_at_end();
    let _dead = node.kill();
    node.until_down();
    node.backdate_heartbeat();
    if object == NodeObject::IsDeleted {
        run("kubectl", &["delete", "node", &node.name]).ok();
        for ordinal in lost {
            namespace.until_unscheduled(&workload.pod(*ordinal));
        }
    }
    let typed = match &workload.by_hand {
        Some(steps) => workload.replace_by_hand(&namespace, steps, &workload.pod(lost[0])),
        None => namespace.outlast_node(workload.set),
    };

    workload.write(&namespace, 12..24);
    workload.until_all_have(&namespace, 0..24);
    proves(format!("all members and writes after {typed:#?}"));
}

impl Workload {
    fn pod(&self, ordinal: u32) -> String {
        format!("{}-{ordinal}", self.set)
    }

    /// Starts the `lost` members on the first node, and the others on the other nodes in turn.
    fn install(&self, namespace: &Namespace, class: &str, nodes: &[Node; 3], lost: &[u32]) {
        let class = format!("storageClassName: {class}");
        let manifest = edited(
            &(self.manifest)(),
            &[("storageClassName: local-path", &class)],
        );
        namespace.apply(
            &manifest
                .replace("replicas: 3", "replicas: 0")
                .replace("replicas: 6", "replicas: 0"),
        );

        let mut survivors = nodes[1..].iter().cycle();
        for ordinal in 0..self.members {
            let target = if lost.contains(&ordinal) {
                &nodes[0]
            } else {
                survivors.next().expect("a node")
            };
            let others = nodes.iter().filter(|node| node.name != target.name);
            let _cordoned: Vec<_> = others.map(Node::cordon).collect();
            let replicas = format!(r#"{{"spec":{{"replicas":{}}}}}"#, ordinal + 1);
            namespace.patch(&format!("statefulset/{}", self.set), &replicas);
            let pod = format!("pod/{}", self.pod(ordinal));
            namespace.until_field(&pod, "{.spec.nodeName}", &target.name);
        }

        for ordinal in 0..self.members {
            let pod = format!("pod/{}", self.pod(ordinal));
            namespace.until_field(&pod, "{.status.phase}", "Running");
        }
        (self.prepare)(namespace);
        self.until_success(namespace, self.setup);
        namespace.wait_for_ready_pods(self.set, self.members);
    }

    /// Follows the engine's own steps, which `status` gives where `rebuild` is refused.
    fn replace_by_hand(&self, namespace: &Namespace, steps: &OwnSteps, pod: &str) -> Vec<String> {
        namespace.until(self.set, steps.words, |report| {
            report["findings"].to_string().contains(steps.words)
        });
        namespace.screen(self.set);
        namespace.refuses(&["rebuild", pod], &["if its node is off for good"]);
        self.until_success(namespace, steps.before);
        let claim = format!("pvc/data-{pod}");
        namespace.kubectl(&["delete", &claim, "--wait=false"]).ok();
        namespace.kubectl(&["delete", "pod", pod, "--force"]).ok();
        namespace.wait_for_ready_pods(self.set, self.members);
        vec![steps.words.to_owned()]
    }

    fn exec(&self, namespace: &Namespace, ordinal: u32, command: &[&str]) -> CommandResult {
        let pod = self.pod(ordinal);
        let server = namespace.field(&format!("pod/{pod}"), "{.spec.containers[0].name}");
        namespace.exec_in(&pod, &server, command)
    }

    /// A client repeats what was not acknowledged, as while a server starts.
    fn until_success(&self, namespace: &Namespace, command: &[&str]) {
        eventually(&command.join(" "), || {
            let result = self.exec(namespace, 0, command);
            if result.code == 0 {
                Ok(())
            } else {
                Err(result.combined())
            }
        });
    }

    fn write(&self, namespace: &Namespace, numbers: Range<u32>) {
        for number in numbers {
            let words = self.write.iter();
            let command: Vec<String> = words
                .map(|word| word.replace("{}", &number.to_string()))
                .collect();
            let command: Vec<&str> = command.iter().map(String::as_str).collect();
            self.until_success(namespace, &command);
        }
    }

    /// Waits until exactly these numbers have all their copies.
    fn until_all_have(&self, namespace: &Namespace, numbers: Range<u32>) {
        let expected: BTreeMap<u32, usize> = numbers.map(|number| (number, self.copies)).collect();
        eventually("each write on all its members", || {
            let mut copies = BTreeMap::new();
            for ordinal in 0..self.members {
                let read = self.exec(namespace, ordinal, self.read);
                if read.code != 0 {
                    return Err(format!("{}: {}", self.pod(ordinal), read.combined()));
                }
                // A write that was repeated may be there twice.
                let words = read.stdout.split_whitespace();
                let own: BTreeSet<u32> = words.filter_map(|word| word.parse().ok()).collect();
                for number in own {
                    *copies.entry(number).or_default() += 1;
                }
            }
            if copies == expected {
                Ok(())
            } else {
                Err(format!("the copies of each number: {copies:?}"))
            }
        });
    }
}
