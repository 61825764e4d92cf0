//! The probe output of a healthy cluster of every engine.

use super::*;

/// The pods of a StatefulSet and their probe output.
pub(crate) struct Scene {
    pub(crate) engine: &'static Engine,
    pub(crate) pods: Vec<Pod>,
    pub(crate) outputs: Vec<ProbeOutput>,
}

/// The output of one pod: the id of the probe, and the text.
type PodOutput = Vec<(&'static str, String)>;

/// Makes a scene with the output that `output_of` returns for each ordinal.
fn build_scene(
    engine: &str,
    set: &str,
    ordinals: std::ops::Range<usize>,
    output_of: impl Fn(usize) -> PodOutput,
) -> Scene {
    let name = |ordinal: usize| format!("{set}-{ordinal}");
    let outputs = ordinals.clone().flat_map(|ordinal| {
        let probes = output_of(ordinal).into_iter();
        probes
            .map(move |(id, text)| probe_stdout(&name(ordinal), id, &text))
            .collect::<Vec<_>>()
    });
    let outputs = outputs.collect();
    let pods = ordinals.map(|ordinal| pod(&name(ordinal))).collect();
    Scene {
        engine: by_name(engine).expect("in the list"),
        pods,
        outputs,
    }
}

/// Makes a scene from recorded files that contain the ids of the probes.
fn recorded_scene(
    engine: &str,
    set: &str,
    ordinals: std::ops::Range<usize>,
    folder: &str,
) -> Scene {
    let outputs = ordinals
        .clone()
        .flat_map(|ordinal| recorded_outputs(folder, "healthy", &format!("{set}-{ordinal}")));
    Scene {
        outputs: outputs.collect(),
        ..build_scene(engine, set, ordinals, |_| Vec::new())
    }
}

impl Scene {
    /// Sets the pods' IP addresses to those in the recordings.
    fn with_addresses(mut self, addresses: &[&str]) -> Self {
        for (pod, address) in self.pods.iter_mut().zip(addresses) {
            pod.ip = Some((*address).to_owned());
        }
        self
    }
}

/// Adds a section to an output.
fn append_section(sections: &str, more: &str) -> String {
    sections.replace("# end\n", &format!("{more}\n# end\n"))
}

/// A scene for every engine except `generic`, which only reads labels and hooks.
pub(crate) fn scenes() -> Vec<Scene> {
    let plain = |folder: &'static str, id: &'static str| {
        move |ordinal: usize| vec![(id, recorded(&format!("{folder}/healthy-db-{ordinal}.txt")))]
    };
    let mut all = vec![
        build_scene("postgres", "db", 0..3, |ordinal| {
            vec![(
                "postgres",
                recorded(&format!("postgres/15/healthy-db-{ordinal}.json")),
            )]
        }),
        build_scene("patroni", "pg", 0..3, |ordinal| {
            let recording = |end: &str| recorded(&format!("patroni/4/sync-pg-{ordinal}.{end}"));
            vec![
                ("patroni", recording("rest.txt")),
                ("postgres", recording("sql.json")),
            ]
        }),
        build_scene("citus", "worker", 1..4, |ordinal| {
            let own = format!("\"group\": {ordinal}");
            let nodes = recorded("citus/13.0.5/healthy.json").replace("\"group\": 0", &own);
            vec![
                ("postgres", recorded("postgres/15/healthy-db-0.json")),
                ("citus", nodes),
            ]
        }),
        build_scene("mysql", "db", 0..3, plain("mysql/9.7.4", "mysql")),
        build_scene("mariadb", "db", 0..3, plain("mariadb/10.11.18", "mysql")),
        recorded_scene("cassandra", "ca", 1..4, "cassandra/5.0.6").with_addresses(&[
            "127.0.0.21",
            "127.0.0.22",
            "127.0.0.23",
        ]),
        build_scene("elasticsearch", "os", 1..4, |ordinal| {
            vec![(
                "elasticsearch",
                recorded(&format!(
                    "elasticsearch/opensearch-2.19.1/healthy-os-{ordinal}.txt"
                )),
            )]
        }),
        build_scene("redis", "redis", 0..3, |ordinal| {
            vec![(
                "redis",
                recorded(&format!("redis/7.0.15/healthy-redis-{ordinal}.txt")),
            )]
        })
        .with_addresses(&["10.102.130.5", "10.102.131.9", "10.102.129.9"]),
        recorded_scene("etcd", "etcd", 0..3, "etcd/3.4.23"),
        recorded_scene("zookeeper", "zk", 0..3, "zookeeper/3.9.3"),
        build_scene("clickhouse-keeper", "keeper", 0..3, |ordinal| {
            let mode = if ordinal == 0 { "leader" } else { "follower" };
            vec![(
                "zookeeper",
                recorded(&format!("clickhouse-keeper/documented/{mode}.txt")),
            )]
        }),
        build_scene("vault", "vault", 0..3, |ordinal| {
            let status = if ordinal == 0 {
                "status-active"
            } else {
                "status-standby"
            };
            vec![(
                "vault",
                scene(
                    "vault/documented",
                    &[("status", status), ("peers", "peers-healthy")],
                ),
            )]
        }),
        build_scene("consul", "consul-server", 0..3, |_| {
            vec![("consul", recorded("consul/documented/state-healthy.txt"))]
        }),
    ];
    all.extend(sectioned_scenes());
    all
}

/// The scenes whose output is combined from several commands.
fn sectioned_scenes() -> Vec<Scene> {
    vec![
        build_scene("rethinkdb", "s", 1..4, |_| {
            let text = scene("rethinkdb/2.4.4", &[("answer", "healthy")]);
            vec![(
                "rethinkdb",
                (1..4).fold(text, |text, one| {
                    text.replace(&format!("\"s{one}\""), &format!("\"s-{one}\""))
                }),
            )]
        }),
        build_scene("yugabytedb", "yb-tserver", 0..3, |_| {
            let sections = [
                ("masters", "list_all_masters-healthy"),
                ("servers", "list_all_tablet_servers-healthy"),
                ("universe", "get_universe_config-healthy"),
                ("health", "api-v1-health-check-healthy"),
            ];
            vec![(
                "yugabytedb",
                append_section(
                    &scene("yugabytedb/documented", &sections),
                    "# build\n{\"version_number\":\"2.20.1.0\"}",
                ),
            )]
        })
        .with_addresses(&["10.60.1.21", "10.60.2.21", "10.60.3.21"]),
        build_scene("mongodb", "orders-mongo", 0..2, |ordinal| {
            vec![(
                "mongodb",
                recorded(&format!(
                    "mongodb/8.0.23/healthy-orders-mongo-{ordinal}.txt"
                )),
            )]
        }),
        build_scene("cockroachdb", "ledger-crdb", 0..3, |_| {
            let text = scene(
                "cockroachdb/documented",
                &[("nodes", "node-status-all-csv-healthy")],
            );
            vec![("cockroachdb", text.replace(".bank.svc", ".shop.svc"))]
        }),
        build_scene("kafka", "kafka", 0..3, |ordinal| {
            let topics = scene("kafka/3.9.1", &[("topics", "topics-healthy")]);
            let voters = scene("kafka/3.9.1", &[("voters", "voters-healthy")]);
            vec![
                ("kafka", format!("# id\n{}\n# end\n", ordinal + 1)),
                ("kafka-topics", topics),
                ("kafka-voters", voters),
            ]
        }),
        build_scene("rabbitmq", "mq", 0..3, |ordinal| {
            let status = scene("rabbitmq/3.10.8", &[("status", "cluster_status-healthy")]);
            let own = format!("# node\nrmq{}@localhost", ordinal + 1);
            let queues = scene("rabbitmq/3.10.8", &[("queues", "queues-healthy")]);
            vec![
                ("rabbitmq", append_section(&status, &own)),
                ("rabbitmq-queues", queues),
            ]
        }),
        build_scene("nats", "nats", 0..1, |_| {
            vec![(
                "nats",
                scene(
                    "nats/2.9.10",
                    &[("server", "varz-healthy"), ("streams", "jsz-healthy")],
                ),
            )]
        }),
        build_scene("minio", "minio", 0..1, |_| {
            vec![("minio", recorded("minio/2025-01-20/healthy.txt"))]
        }),
        build_scene("clickhouse", "chi", 0..1, |_| {
            let replicas = scene(
                "clickhouse/documented",
                &[("replicas", "system-replicas-healthy")],
            );
            vec![(
                "clickhouse",
                format!("# version\n24.8.4.13\n# local\n0\n# connections\n4\n{replicas}"),
            )]
        }),
    ]
}

#[test]
fn every_engine_has_a_scene_in_which_all_members_are_known() {
    let all = scenes();
    let known: BTreeSet<&str> = all
        .iter()
        .map(|scene| scene.engine.name)
        .chain(["generic"])
        .collect();
    assert_eq!(known, ENGINES.iter().map(|engine| engine.name).collect());
    for scene in all {
        let topology = read(scene.engine, &scene.pods, &scene.outputs);
        let unknown: Vec<_> = topology
            .members
            .iter()
            .filter_map(|member| Some((&member.pod, member.role.why()?)))
            .collect();
        assert_eq!(unknown, [], "{}", scene.engine.name);
    }
}
