//! ClickHouse Keeper: the ZooKeeper protocol with its own Raft implementation.
//!
//! Never tested against a real server: the responses in its tests were written from its
//! documentation and source code.

use super::server::ID;
use super::topology::{read_pods, topology};
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::removal::with_other_server;
use crate::engine_api::script::single_probe;
use crate::engine_api::{AdditionMethod, Engine, LeaderTransfer, RemovalMethod, Resync};
use crate::model::{Pod, ProbeOutput, Topology, Workload};

/// How a workload is recognised as ClickHouse Keeper.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("clickhouse-keeper")),
        ("clickhouse-keeper.altinity.com/chk", None),
    ],
    images: &["keeper"],
    sidecars: &[
        "operator",
        "exporter",
        "backup",
        "metrics",
        "client",
        "init",
        "stolon",
        "converter",
    ],
    ports: &[&[9181, 9234], &[9181, 9444], &[2181, 9234], &[2181, 9444]],
    variables: &[],
};

const SCRIPT: &str = concat!(
    include_str!("srvr.sh"),
    r#"
client() {
  if command -v clickhouse-keeper-client >/dev/null 2>&1; then clickhouse-keeper-client "$@"
  else clickhouse keeper-client "$@"; fi
}
for client_port in 9181 2181; do
  output=$(srvr "$client_port" 2>/dev/null)
  if [ -n "$output" ]; then break; fi
done
if [ -z "$output" ]; then
  echo "no response on port 9181 or 2181" >&2
  exit 1
fi
printf '%s\n' "$output"
# Without a quorum this returns nothing. The client fails if it cannot create its history file.
client --history-file=/dev/null -h 127.0.0.1 -p "$client_port" -q "get '/keeper/config'" \
  2>/dev/null </dev/null
printf '\nend\n'
"#
);

/// How to remove a server manually.
const MANUAL_REMOVAL_HINT: &str = "run `reconfig remove NUMBER` in clickhouse-keeper-client if \
    enable_reconfiguration is set; otherwise remove it from raft_configuration on every server and \
    restart them one by one";

/// The entry in `ENGINES`.
pub(in crate::engines) const KEEPER: Engine = Engine {
    name: "clickhouse-keeper",
    title: "ClickHouse Keeper",
    directories: r#"configured "log_storage_path snapshot_storage_path storage_path" \
        /etc/clickhouse-keeper/*.xml /etc/clickhouse-keeper/*.d/*
        at /var/lib/clickhouse-keeper /var/lib/clickhouse/coordination"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read,
    removal: RemovalMethod::Manual(MANUAL_REMOVAL_HINT),
    leader_transfer: LeaderTransfer::Manual(
        "to change the leader anyway, send `rqld` to the server that should become the leader",
    ),
    resync: Resync::Manual {
        why: "a server with an empty volume could elect a leader that lacks committed transactions",
        steps: "remove it from `raft_configuration`, delete its PVC and its pod, and add it again",
    },
    role_probes: &[ID],
    quorum_ports: &[9234, 9444],
    addition: AdditionMethod::by_template_or("reconfig add"),
    peer_ports: &[9234],
    log_files: Some("/var/log/clickhouse-keeper/*.err.log"),
    ..Engine::UNKNOWN
};

/// The ports of a ClickHouse server: HTTP and native.
const SERVER_PORTS: [u16; 2] = [8123, 9000];

/// Keeper may run inside or beside a ClickHouse server, whose tables this engine does not query.
fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let why = "the pod also runs a ClickHouse server, whose tables `--engine clickhouse` checks";
    with_other_server(
        topology(workload, &read_pods(pods, outputs)),
        workload,
        &SERVER_PORTS,
        why,
    )
}

#[cfg(test)]
mod tests {
    use super::KEEPER;
    use crate::engines::tests::{
        blockers_of, pod, probe_stdout, read, recorded, removal_refusals, replace_in_outputs,
        role_names, shown_states,
    };
    use crate::model::{ContainerSpec, Known, Pod, ProbeOutput, Workload};

    fn pods() -> [Pod; 3] {
        ["keeper-0", "keeper-1", "keeper-2"].map(pod)
    }

    fn answers(scenes: &[&str]) -> Vec<ProbeOutput> {
        let text = |scene: &str| recorded(&format!("clickhouse-keeper/documented/{scene}.txt"));
        scenes
            .iter()
            .zip(pods())
            .map(|(scene, pod)| probe_stdout(&pod.meta.name, "zookeeper", &text(scene)))
            .collect()
    }

    #[test]
    fn roles_version_and_members_are_parsed() {
        let topology = read(
            &KEEPER,
            &pods(),
            &answers(&["leader", "follower", "follower"]),
        );
        assert_eq!(topology.version, Known::Value("24.8.4.13".to_owned()));
        assert_eq!(
            topology.cluster.as_deref(),
            Some("3 of 3 voters up, leader keeper-0")
        );
        assert_eq!(
            (role_names(&topology), topology.objections),
            (vec!["peer"; 3], vec![])
        );
        let topology = read(&KEEPER, &pods(), &answers(&["leader", "follower"]));
        assert_eq!(blockers_of(&topology, "keeper-1").len(), 1);
    }

    #[test]
    fn the_tables_of_a_server_in_the_same_pod_are_unknown() {
        let mut workload = Workload::default();
        workload.template.containers = vec![ContainerSpec {
            ports: vec![8123, 2181, 9444],
            ..ContainerSpec::default()
        }];
        let (pods, outputs) = (pods(), answers(&["leader", "follower", "follower"]));
        let topology = KEEPER.read(
            &workload,
            &pods.each_ref(),
            &outputs.iter().collect::<Vec<_>>(),
        );
        assert!(
            blockers_of(&topology, "keeper-1")
                .concat()
                .contains("also runs a ClickHouse server")
        );
    }

    #[test]
    fn the_quorum_of_keeper_in_the_pod_of_another_database_is_unknown() {
        let mut workload = Workload::default();
        workload.template.containers = vec![ContainerSpec {
            ports: vec![8123, 9444],
            ..ContainerSpec::default()
        }];
        let topology = crate::engines::read(
            &crate::engines::clickhouse::ENGINE,
            &workload,
            &pods().each_ref(),
            &[],
        );
        assert!(
            blockers_of(&topology, "keeper-1")
                .concat()
                .contains("also runs clickhouse-keeper")
        );
    }

    #[test]
    fn the_probe_is_not_among_the_connections() {
        let topology = read(&KEEPER, &pods(), &answers(&["leader"]));
        assert_eq!(
            topology.members[0]
                .sessions
                .value()
                .map(|sessions| sessions.total()),
            Some(4)
        );
    }

    #[test]
    fn a_learner_is_neither_a_voter_nor_a_standalone_server() {
        let mut outputs = answers(&["leader", "follower"]);
        outputs.extend(replace_in_outputs(
            &answers(&["follower"; 3])[2..],
            "Mode: follower",
            "Mode: standalone",
        ));
        let outputs = replace_in_outputs(
            &outputs,
            "keeper-2.keeper:9234;participant",
            "keeper-2.keeper:9234;learner",
        );
        let topology = read(&KEEPER, &pods(), &outputs);
        assert_eq!(
            shown_states(&topology),
            [Some("leader"), Some("follower"), Some("observer")]
        );
        assert_eq!(
            blockers_of(&topology, "keeper-1"),
            ["quorum: 1 of 2 voters would remain; a quorum needs 2"]
        );
    }

    #[test]
    fn without_a_quorum_there_is_no_leader() {
        let topology = read(&KEEPER, &pods(), &answers(&["quorum-lost"]));
        assert_eq!(shown_states(&topology), [Some("no leader"), None, None]);
        assert_eq!(
            blockers_of(&topology, "keeper-0"),
            ["quorum: it has no leader"]
        );
    }

    #[test]
    fn a_server_is_removable_once_the_others_do_not_list_it() {
        let mut outputs = answers(&["leader", "follower", "follower"]);
        let refusals = removal_refusals(&KEEPER, &pods(), &outputs, "keeper-2");
        assert_eq!(refusals, ["stillMember: keeper-2 still has data or a vote"]);
        outputs = replace_in_outputs(
            &outputs,
            "server.3=keeper-2.keeper:9234;participant;1\n",
            "",
        );
        assert_eq!(
            removal_refusals(&KEEPER, &pods(), &outputs, "keeper-2"),
            [] as [&str; 0]
        );
        let unknown = "stillMember: it is unknown whether keeper-2 is still part of its cluster \
                       (its configuration lists no servers)";
        assert_eq!(
            removal_refusals(&KEEPER, &pods(), &answers(&["quorum-lost"]), "keeper-2"),
            [unknown]
        );
    }
}
