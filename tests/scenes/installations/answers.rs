//! The answers of healthy servers: recordings with the names and addresses of an installation, or
//! written in their format.

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::exec::{Answer, Call, exits, prints, sections};
use crate::mongodb::recorded_section;
use crate::recorded;
use crate::scene::Scene;

/// A pod with its addresses.
pub(super) struct Member {
    pub(super) pod: String,
    pub(super) set: String,
    /// Its name in the governing Service.
    host: String,
    ip: String,
    /// The name and the address of a Service that selects only this pod; one with an address is
    /// preferred.
    service: Option<(String, String)>,
}

impl Member {
    /// The pods of these StatefulSets.
    pub(super) fn all(scene: &Scene, sets: &[&str]) -> Vec<Self> {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let service = |pod: &str| {
            let is_own = |name: &String| {
                let endpoints = &scene.object(&format!("endpointslices/{name}"))["endpoints"];
                endpoints
                    .as_array()
                    .is_some_and(|all| all.len() == 1 && all[0]["targetRef"]["name"] == pod)
            };
            let names = scene.names("endpointslices").into_iter().filter(is_own);
            let services = names.map(|slice| {
                scene.object(&format!("services/{}", slice.strip_suffix("-1").unwrap()))
            });
            let services = services.map(|one| {
                (
                    text(&one["metadata"]["name"]),
                    text(&one["spec"]["clusterIP"]),
                )
            });
            services.max_by_key(|(_, address)| address != "None")
        };
        let of_set = |set: &&str| {
            let spec = scene.object(&format!("statefulsets/{set}"))["spec"].clone();
            let member = |ordinal| {
                let pod = format!("{set}-{ordinal}");
                Self {
                    set: (*set).to_owned(),
                    host: format!(
                        "{pod}.{}.shop.svc.cluster.local",
                        text(&spec["serviceName"])
                    ),
                    ip: text(&scene.object(&format!("pods/{pod}"))["status"]["podIP"]),
                    service: service(&pod),
                    pod,
                }
            };
            (0..spec["replicas"].as_u64().unwrap())
                .map(member)
                .collect::<Vec<_>>()
        };
        sets.iter().flat_map(of_set).collect()
    }

    fn service_name(&self) -> &str {
        &self.service.as_ref().unwrap().0
    }
}

/// One way to address a member.
type Address = fn(&Member) -> &str;

const POD: Address = |member| &member.pod;
const HOST: Address = |member| &member.host;
const IP: Address = |member| &member.ip;
const SERVICE_IP: Address = |member| &member.service.as_ref().unwrap().1;

/// Replaces the recorded addresses by those of the members, in this order.
fn rename(text: &str, old: &[impl AsRef<str>], members: &[Member], address: Address) -> String {
    // In two passes, because a new name may contain an old one.
    let mark = |at: usize| format!("\0{at}\0");
    let marked = old
        .iter()
        .enumerate()
        .fold(text.to_owned(), |text, (at, old)| {
            text.replace(old.as_ref(), &mark(at))
        });
    members
        .iter()
        .enumerate()
        .fold(marked, |text, (at, member)| {
            text.replace(&mark(at), address(member))
        })
}

/// `db-{}` for the ordinals 0 to 2.
fn three(pattern: &str) -> [String; 3] {
    ["0", "1", "2"].map(|ordinal| pattern.replace("{}", ordinal))
}

fn recorded_json(path: &str) -> Value {
    serde_json::from_str(&recorded(path)).unwrap()
}

/// Returns the answer to one probe from a recording of several; each starts with `== NAME`.
fn part(recording: &str, name: &str) -> Option<String> {
    recording
        .split("== ")
        .find_map(|part| Some(part.strip_prefix(name)?.strip_prefix('\n')?.to_owned()))
}

/// The answer of the member `own`. The first member is the primary.
pub(super) fn answer(kind: &str, all: &[Member], own: usize, call: &Call) -> Option<Answer> {
    let args = call.args();
    prints(match kind {
        "postgres" => postgres(
            &format!("postgres/15/healthy-db-{own}.json"),
            all,
            None,
            &all[0].host,
        ),
        // Bitnami gives all standbys one name, and they connect to a Service.
        "postgres-unnamed" => postgres(
            &format!("postgres/15/healthy-db-{own}.json"),
            all,
            Some("my_application"),
            all[0].service_name(),
        ),
        "patroni" if args.is_empty() => patroni(all, own),
        "patroni" => postgres(
            &format!("patroni/4/sync-pg-{own}.sql.json"),
            all,
            None,
            &all[0].ip,
        ),
        "mysql" => mysql_replication("mysql/9.7.4", all, own),
        "mariadb" => mysql_replication("mariadb/10.11.18", all, own),
        "mysql-group" => rename(
            &recorded(&format!("mysql/9.7.4/group-healthy-db-{own}.txt")),
            &three("db-{}.db"),
            all,
            HOST,
        ),
        "galera" => {
            let text = recorded(&format!("mariadb/10.11.18/galera-healthy-db-{own}.txt"));
            rename(
                &rename(&text, &three("10.77.0.1{}"), all, IP),
                &three("db-{}"),
                all,
                POD,
            )
        }
        "redis-locked-master" if own == 0 => return exits(77, ""),
        "redis" | "redis-locked-master" => redis(all, own, HOST),
        "redis-by-ip" => redis(all, own, IP),
        "sentinel" => sentinel(all, own, &args, HOST),
        "sentinel-by-service" => sentinel(all, own, &args, SERVICE_IP),
        "redis-cluster" => {
            let ips = ["131.3", "129.6", "130.6", "129.7", "130.7", "131.7"]
                .map(|end| format!("10.102.{end}"));
            rename(
                &recorded(&format!("redis/valkey-8.1/healthy-shard-{own}.txt")),
                &ips,
                all,
                IP,
            )
        }
        "mongodb" => mongodb(all, own),
        "elasticsearch" | "elasticsearch-without-indices" | "opensearch" => {
            elasticsearch(kind, all, own, &args)
        }
        "kafka" => kafka(all, own, args[0]),
        "cassandra" => {
            let text = recorded(&format!("cassandra/5.0.6/healthy-ca-{}.txt", own + 1));
            let text = part(&text, &format!("cassandra-{}", args.last()?))?;
            rename(&text, &["127.0.0.21", "127.0.0.22", "127.0.0.23"], all, IP)
        }
        "etcd" => {
            let id = if args.contains(&"status") {
                "etcd-status"
            } else {
                "etcd-members"
            };
            let text = part(
                &recorded(&format!("etcd/3.4.23/healthy-etcd-{own}.txt")),
                id,
            )?;
            let text = rename(&text, &three("etcd-{}"), all, POD);
            rename(
                &text.replace("127.0.0.1:3393", "peer-"),
                &three("peer-{}"),
                all,
                HOST,
            )
        }
        "zookeeper" => {
            let text = part(
                &recorded(&format!("zookeeper/3.9.3/healthy-zk-{own}.txt")),
                "zookeeper",
            )?;
            rename(
                &text.replace(":3395", ":2888:388"),
                &three("127.0.0.1:3394{}"),
                all,
                HOST,
            )
        }
        "keeper" => keeper(all, own, HOST),
        "keeper-by-service" => keeper(all, own, Member::service_name),
        _ => peer(kind, all, own, &args)?,
    })
}

/// The answers of engines whose members report almost the same.
fn peer(kind: &str, all: &[Member], own: usize, args: &[&str]) -> Option<String> {
    let renamed =
        |path: &str, pattern: &str, address| rename(&recorded(path), &three(pattern), all, address);
    Some(match kind {
        "clickhouse" => {
            let replicas = recorded("clickhouse/documented/system-replicas-healthy.txt");
            let replicas = replicas.replace("_replicas\":3", &format!("_replicas\":{}", all.len()));
            sections([
                ("version", "25.3.2.39"),
                ("replicas", &replicas),
                ("local", "0"),
                ("connections", "1"),
            ])
        }
        "cockroachdb" => {
            let host = "ledger-crdb-{}.ledger-crdb.bank.svc.cluster.local";
            sections([(
                "nodes",
                &*renamed(
                    "cockroachdb/documented/node-status-all-csv-healthy.txt",
                    host,
                    HOST,
                ),
            )])
        }
        "consul" => {
            let text = renamed("consul/1.22/state-healthy.txt", "consul-{}", POD);
            rename(
                &text,
                &["10.101.129.7", "10.101.131.6", "10.101.130.10"],
                all,
                IP,
            )
        }
        "minio" => sections([("live", "200"), ("cluster", "200"), ("maintenance", "200")]),
        "nats" => {
            let mut server: Value =
                serde_json::from_str(&renamed("nats/2.9.10/varz-healthy.txt", "nats-{}", POD))
                    .unwrap();
            server["server_name"] = json!(all[own].pod);
            let mut streams: Value =
                serde_json::from_str(&renamed("nats/2.9.10/jsz-healthy.txt", "nats-{}", POD))
                    .unwrap();
            // A new installation has no streams.
            merge(
                &mut streams,
                &json!({"streams": 0, "account_details": null}),
            );
            sections([
                ("server", &*server.to_string()),
                ("streams", &streams.to_string()),
            ])
        }
        "rabbitmq" if args == ["rabbitmq"] => {
            let status = renamed(
                "rabbitmq/4.0.5/cluster_status-healthy.txt",
                "mq-{}.mq",
                HOST,
            );
            sections([
                ("status", &*status),
                ("node", &format!("rabbit@{}", all[own].host)),
            ])
        }
        "rabbitmq" => sections([("queues", r#"{"value": []}"#)]),
        // The containers have no token, so the peers are not listed.
        "vault" => {
            let status = recorded(&format!(
                "vault/documented/status-{}.txt",
                if own == 0 { "active" } else { "standby" }
            ));
            sections([
                ("program", "vault"),
                ("status", &status.replace("10.1.42.101", &all[0].ip)),
            ])
        }
        "yugabytedb" => {
            let documented =
                |name: &str| recorded(&format!("yugabytedb/documented/{name}-healthy.txt"));
            let ips =
                ["1.11", "2.11", "3.11", "1.21", "2.21", "3.21"].map(|end| format!("10.60.{end}"));
            let text = sections([
                ("masters", &*documented("list_all_masters")),
                ("servers", &documented("list_all_tablet_servers")),
                ("takedown", "safe"),
                ("universe", &documented("get_universe_config")),
                ("health", &documented("api-v1-health-check")),
            ]);
            let hosts = ["master", "tserver"]
                .map(|part| three(&format!("yb-{part}-{{}}.yb-{part}s.shop.svc.cluster.local")));
            ips.iter()
                .zip(hosts.as_flattened())
                .fold(text, |text, (ip, host)| text.replace(ip, host))
        }
        _ => return None,
    })
}

fn postgres(recording: &str, all: &[Member], standby_name: Option<&str>, source: &str) -> String {
    let mut state = recorded_json(recording);
    state["standbys"]
        .as_array_mut()
        .unwrap()
        .truncate(all.len() - 1);
    for standby in state["standbys"].as_array_mut().unwrap() {
        let ordinal = standby["application_name"]
            .as_str()
            .unwrap()
            .rsplit('-')
            .next()
            .unwrap();
        let member = &all[ordinal.parse::<usize>().unwrap()];
        merge(
            standby,
            &json!({
                "application_name": standby_name.unwrap_or(&member.pod),
                "client_addr": member.ip,
            }),
        );
    }
    if state["in_recovery"] == true {
        state["wal_receiver"]["sender_host"] = json!(source);
    }
    if standby_name.is_some() || all.len() == 1 {
        state["slots"] = json!([]);
    }
    let slot = |(at, member): (usize, &Member)| (format!("pg_{at}"), member.pod.replace('-', "_"));
    let text = rename(&state.to_string(), &three("pg-{}"), all, POD);
    all.iter()
        .enumerate()
        .map(slot)
        .fold(text, |text, (old, new)| text.replace(&old, &new))
}

fn patroni(all: &[Member], own: usize) -> String {
    let text = rename(
        &recorded(&format!("patroni/4/sync-pg-{own}.rest.txt")),
        &three("pg-{}"),
        all,
        POD,
    );
    let text = rename(&text, &three("127.0.0.1:2645{}"), all, IP);
    let host = |(at, member): (usize, &Member)| {
        (
            format!("\"127.0.0.1\", \"port\": 2646{at}"),
            format!("\"{}\", \"port\": 5432", member.ip),
        )
    };
    all.iter()
        .enumerate()
        .map(host)
        .fold(text, |text, (old, new)| text.replace(&old, &new))
}

/// Replicas connect to a Service, and have no `report_host`.
fn mysql_replication(folder: &str, all: &[Member], own: usize) -> String {
    let text = recorded(&format!("{folder}/healthy-db-{own}.txt"));
    text.replace("db-1.db", "")
        .replace("db-2.db", "")
        .replace("db-0.db", all[0].service_name())
}

/// `address` is the one that replicas announce.
fn redis(all: &[Member], own: usize, address: Address) -> String {
    let text = recorded(&format!("redis/7.0.15/healthy-redis-{}.txt", own.min(1)));
    if own > 0 {
        return text.replace("redis-0.redis", &all[0].host);
    }
    let (before, rest) = text.split_once("connected_slaves:").unwrap();
    let (_, after) = rest.split_once("master_failover_state").unwrap();
    let line = |(at, one)| {
        format!(
            "slave{at}:ip={},port=6379,state=online,offset=504,lag=1\r\n",
            address(one)
        )
    };
    let replicas: Vec<String> = all[1..].iter().enumerate().map(line).collect();
    format!(
        "{before}connected_slaves:{}\r\n{}master_failover_state{after}",
        replicas.len(),
        replicas.concat()
    )
}

fn sentinel(all: &[Member], own: usize, args: &[&str], address: Address) -> String {
    let end = if args == ["sentinel"] {
        "sentinel.txt"
    } else {
        "txt"
    };
    let text = recorded(&format!("redis/7.0.15/healthy-node-{own}.{end}"));
    let announced = format!("== announced\nreplica-announce-ip\nnode-{own}.node\n== cluster\n");
    rename(
        &text.replace("== cluster\n", &announced),
        &three("node-{}.node"),
        all,
        address,
    )
}

fn keeper(all: &[Member], own: usize, address: Address) -> String {
    let text = recorded(&format!(
        "clickhouse-keeper/documented/{}.txt",
        if own == 0 { "leader" } else { "follower" }
    ));
    rename(&text, &three("keeper-{}.keeper"), all, address)
}

fn mongodb(all: &[Member], own: usize) -> String {
    let role = |at: usize| match at {
        0 => "primary",
        _ if all[at].set.ends_with("arbiter") => "arbiter",
        _ => "secondary",
    };
    if role(own) == "arbiter" {
        // An arbiter has no users. Without the localhost exception, all other commands need a
        // login.
        return sections([("hello", recorded_section("arbiter", 3, "hello").as_str())]);
    }
    let hello = recorded_section("healthy", own.min(1), "hello");
    let name = |at: usize| format!("{}:27017", all[at].host);
    let mut status: Value =
        serde_json::from_str(&recorded_section("healthy", 0, "status")).unwrap();
    let member = |at: usize| {
        let source = if role(at) == "secondary" {
            name(0)
        } else {
            String::new()
        };
        json!({
            "name": name(at),
            "stateStr": role(at).to_uppercase(),
            "self": at == own,
            "syncSourceHost": source,
            "optime": status["members"][0]["optime"],
        })
    };
    let members: Vec<Value> = (0..all.len()).map(member).collect();
    let votes = json!({
        "members": members,
        "votingMembersCount": all.len(),
        "majorityVoteCount": all.len() / 2 + 1,
    });
    merge(&mut status, &votes);
    sections([
        ("hello", &*hello),
        ("status", &status.to_string()),
        ("version", "\"8.0.13\""),
        ("connections", "12"),
    ])
}

/// The roles of a node follow from the name of its StatefulSet; the only StatefulSet has all roles.
fn elasticsearch(kind: &str, all: &[Member], own: usize, args: &[&str]) -> String {
    let is_only_set = all.iter().all(|member| member.set == all[0].set);
    let roles = |member: &Member| match member.set.rsplit('-').next().unwrap() {
        _ if is_only_set => "dimr",
        "master" => "m",
        "ingest" => "i",
        "coordinating" => "-",
        _ => "d",
    };
    let data = all.iter().filter(|member| roles(member).contains('d'));
    let shards = data
        .zip(["p", "r"])
        .map(|(member, copy)| crate::elasticsearch::shard("orders", 0, copy, &member.pod));
    let distribution = if kind == "opensearch" {
        json!(kind)
    } else {
        Value::Null
    };
    let cluster = crate::elasticsearch::Cluster {
        version: json!({
            "number": if kind == "opensearch" { "3.6.0" } else { "9.1.2" },
            "distribution": distribution,
        }),
        nodes: all
            .iter()
            .map(|member| (member.pod.clone(), roles(member)))
            .collect(),
        shards: shards.collect(),
    };
    let text = cluster.answer(&all[own].pod, args);
    if kind != "elasticsearch-without-indices" {
        return text;
    }
    // The user of ECK's readiness probe has no privileges for indices.
    let denied = r#"{"error":{"type":"security_exception","reason":"unauthorized"},"status":403}"#;
    text.replace(
        &format!("shards {}\n", cluster.shards),
        &format!("shards {denied}\n"),
    )
}

/// The first three members are the controllers, and the last three the brokers.
fn kafka(all: &[Member], own: usize, probe: &str) -> String {
    let is_apart = all.len() > 3;
    if probe == "kafka-voters" {
        let observer = |id| {
            format!(
                "{id}\tAAAAAAAAAAAAAAAAAAAAAA\t30\t0\t1795201835880\t1795201835880\tObserver\t\n"
            )
        };
        let observers: Vec<String> = (4..=all.len()).map(observer).collect();
        return sections([(
            "voters",
            &*(recorded("kafka/3.9.1/voters-healthy.txt") + &observers.concat()),
        )]);
    }
    let id = (own + 1).to_string();
    if is_apart && own < 3 {
        return sections([("roles", "controller"), ("id", &id)]);
    }
    if probe != "kafka-topics" {
        return sections([("id", &*id), ("stored", "o")]);
    }
    let (leader, brokers) = if is_apart { (4, "4,5,6") } else { (1, "1,2,3") };
    let head = recorded("kafka/3.9.1/topics-healthy.txt")
        .lines()
        .next()
        .unwrap()
        .replace("Count: 3", "Count: 1");
    let topics = format!(
        "{head}\n\tTopic: o\tPartition: 0\tLeader: {leader}\tReplicas: {brokers}\tIsr: {brokers}"
    );
    sections([("topics", &*topics)])
}
