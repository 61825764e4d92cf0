use super::ENGINE;
use crate::engines::recognise;
use crate::engines::tests::{judge, pod, probe_stdout, read, recorded, without_pod};
use crate::model::{
    Code, ContainerSpec, Known, Member, Pod, ProbeOutput, Role, Sessions, Severity, SyncRule,
    SyncState, Topology, Verdict, Workload,
};
use crate::plan::EngineCheck;

fn document(file: &str) -> String {
    recorded(&format!("patroni/4/{file}.json"))
        .trim()
        .to_owned()
}

fn rest(pod: &str, status: &str, cluster: Option<&str>) -> ProbeOutput {
    let status = document(status).replace("\"name\": \"pg-1\"", &format!("\"name\": \"{pod}\""));
    let status = status.replace("\"name\": \"pg-2\"", &format!("\"name\": \"{pod}\""));
    let cluster = cluster.map_or_default(|file| format!("cluster {}\n", document(file)));
    probe_stdout(pod, "patroni", &format!("patroni {status}\n{cluster}"))
}

/// Uses the recording of a plain server for a Patroni member; `db-0` was the primary.
fn sql(pod: &str, file: &str) -> ProbeOutput {
    let text = recorded(&format!("postgres/15/{file}.json"));
    probe_stdout(
        pod,
        "postgres",
        &text
            .replace("\"db-1\"", "\"pg-0\"")
            .replace("\"db-2\"", "\"pg-2\""),
    )
}

fn pods() -> [Pod; 3] {
    ["pg-0", "pg-1", "pg-2"].map(pod)
}

fn servers() -> Vec<ProbeOutput> {
    vec![
        sql("pg-0", "healthy-db-1"),
        sql("pg-1", "healthy-db-0"),
        sql("pg-2", "healthy-db-2"),
    ]
}

fn with_cluster(cluster: &str) -> Topology {
    let mut outputs = servers();
    outputs.push(rest("pg-0", "patroni-on-replica", Some(cluster)));
    outputs.push(rest("pg-1", "patroni-on-leader", Some(cluster)));
    outputs.push(rest("pg-2", "patroni-on-replica", Some(cluster)));
    read(&ENGINE, &pods(), &outputs)
}

fn roles(topology: &Topology) -> Vec<Option<Role>> {
    topology
        .members
        .iter()
        .map(|member| member.role.value().copied())
        .collect()
}

fn findings(topology: &Topology) -> Vec<(Severity, Code, &str)> {
    topology
        .findings
        .iter()
        .map(|finding| (finding.severity, finding.code, &*finding.message().leak()))
        .collect()
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    let topology = with_cluster("cluster-healthy");
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Replica),
            Some(Role::Primary),
            Some(Role::Replica)
        ]
    );
    assert_eq!(findings(&topology), []);
    assert_eq!(without_pod(&topology), Some(vec![]));
    assert_eq!(
        topology.members[0].replication.as_deref(),
        Some("streaming")
    );
    assert_eq!(topology.members[0].name, None);
    assert!(
        topology
            .slots
            .iter()
            .all(|slot| slot.pod.as_str() == "pg-1")
    );
}

/// Reads the recorded output of both queries from a real cluster.
fn scene(name: &str, answering: &[&str]) -> Topology {
    let both = |pod: &&str| {
        let status = recorded(&format!("patroni/4/{name}-{pod}.rest.txt"));
        let server = recorded(&format!("patroni/4/{name}-{pod}.sql.json"));
        [
            probe_stdout(pod, "patroni", &status),
            probe_stdout(pod, "postgres", &server),
        ]
    };
    let outputs: Vec<_> = answering.iter().flat_map(both).collect();
    read(&ENGINE, &pods(), &outputs)
}

fn rule(setting: &str, confirming: u32) -> SyncRule {
    SyncRule {
        setting: setting.to_owned(),
        wanted: 1,
        confirming: Known::Value(confirming),
    }
}

#[test]
fn synchronous_mode_is_read_from_postgres() {
    let topology = scene("sync", &["pg-0", "pg-1", "pg-2"]);
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Primary),
            Some(Role::Replica),
            Some(Role::Replica)
        ]
    );
    let states: Vec<_> = topology.members.iter().map(|member| member.sync).collect();
    assert_eq!(
        states,
        [None, Some(SyncState::Async), Some(SyncState::Sync)]
    );
    assert_eq!(topology.sync, Some(rule("\"pg-2\"", 1)));
    assert_eq!(
        (findings(&topology), without_pod(&topology)),
        (vec![], Some(vec![]))
    );
    // Patroni's own sessions do not count, and neither do the slots that it keeps on replicas.
    assert!(
        topology
            .members
            .iter()
            .all(|member| member.sessions == Known::Value(Sessions::default()))
    );
    let slots: Vec<_> = topology
        .slots
        .iter()
        .map(|slot| (slot.pod.as_str(), slot.name.as_str(), slot.active))
        .collect();
    assert_eq!(slots, [("pg-0", "pg_1", true), ("pg-0", "pg_2", true)]);
}

#[test]
fn quorum_mode_is_read_from_postgres() {
    let topology = scene("quorum", &["pg-0", "pg-1", "pg-2"]);
    let states: Vec<_> = topology.members.iter().map(|member| member.sync).collect();
    assert_eq!(
        states,
        [None, Some(SyncState::Quorum), Some(SyncState::Quorum)]
    );
    assert_eq!(topology.sync, Some(rule("ANY 1 (\"pg-1\",\"pg-2\")", 2)));
}

#[test]
fn a_dead_member_is_unknown_although_patroni_lists_it_as_running() {
    assert!(
        recorded("patroni/4/died-pg-0.rest.txt")
            .contains(r#""name": "pg-2", "role": "quorum_standby", "state": "running""#)
    );
    let topology = scene("died", &["pg-0", "pg-1"]);
    let unresponsive = Member {
        slot: Some("pg_2".to_owned()),
        ..Member::unknown("pg-2".into(), "no result")
    };
    assert_eq!(topology.members[2], unresponsive);
    assert_eq!(topology.sync, Some(rule("ANY 1 (\"pg-1\",\"pg-2\")", 1)));
    assert_eq!(
        (findings(&topology), without_pod(&topology)),
        (vec![], Some(vec![]))
    );
}

#[test]
fn the_election_is_announced_while_a_silent_leader_has_its_key() {
    let status = recorded("patroni/4/died-pg-1.rest.txt");
    let announced = |status: &str| {
        let outputs = [probe_stdout("pg-1", "patroni", status)];
        read(&ENGINE, &pods(), &outputs).automatic_failover
    };
    assert_eq!(
        announced(&format!("{}\nttl 45\n", status.trim_end())).unwrap(),
        "if pg-0 is down, Patroni elects a new leader by itself when its key expires, within 45s"
    );
    let paused = status.replace(r#""scope": "demo"}"#, r#""pause": true}"#);
    assert_eq!(announced(&paused), None);
    assert_eq!(scene("died", &["pg-0", "pg-1"]).automatic_failover, None);
}

#[test]
fn a_paused_cluster_is_a_finding() {
    let topology = with_cluster("cluster-paused");
    let message = "Patroni is paused on statefulset/db";
    assert_eq!(
        findings(&topology),
        [(Severity::Warning, Code::FailoverPaused, message)]
    );
}

#[test]
fn a_scheduled_switchover_is_a_finding() {
    let topology = with_cluster("cluster-with-scheduled-switchover");
    let message = "Patroni switchover of statefulset/db from pg-1 to pg-2 is scheduled for \
                   2030-01-01T00:00:00+00:00";
    assert_eq!(
        findings(&topology),
        [(Severity::Note, Code::SwitchoverScheduled, message)]
    );
}

#[test]
fn a_running_pod_that_patroni_does_not_list_is_a_finding() {
    let topology = with_cluster("cluster-replica-down");
    let message = "pod/pg-0 runs, but Patroni does not list its member pg-0";
    assert_eq!(
        findings(&topology),
        [(Severity::Warning, Code::PodWithoutMember, message)]
    );
}

#[test]
fn members_without_a_pod_are_listed() {
    let two = [pod("pg-0"), pod("pg-1")];
    let outputs = [rest("pg-0", "patroni-on-replica", Some("cluster-healthy"))];
    assert_eq!(
        without_pod(&read(&ENGINE, &two, &outputs)),
        Some(vec!["pg-2"])
    );
}

#[test]
fn postgresql_decides_the_roles_not_patronis_list() {
    // Patroni lists pg-1 as the leader and pg-0 as streaming; the servers report the opposite.
    let mut outputs = vec![sql("pg-0", "split-db-1"), sql("pg-1", "disconnected-db-1")];
    outputs.push(rest("pg-1", "patroni-on-leader", Some("cluster-healthy")));
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        roles(&topology),
        [Some(Role::Primary), Some(Role::Replica), None]
    );
    assert_eq!(topology.members[1].receiving, Some(Known::Value(false)));
    // pg-2 did not respond: it is unknown, although Patroni lists it as healthy.
    assert_eq!(topology.members[2].role, Known::unknown("no result"));
}

#[test]
fn synchronous_standbys_are_read_from_patronis_list_while_no_primary_responds() {
    let outputs = [
        sql("pg-2", "healthy-db-2"),
        rest("pg-2", "patroni-on-replica", Some("cluster-sync")),
    ];
    let topology = read(&ENGINE, &pods(), &outputs);
    let states: Vec<_> = topology.members.iter().map(|member| member.sync).collect();
    assert_eq!(states, [None, None, Some(SyncState::Sync)]);
}

#[test]
fn members_are_still_known_while_the_dcs_is_down() {
    let mut outputs = servers();
    outputs.extend(["pg-0", "pg-1", "pg-2"].map(|pod| rest(pod, "patroni-dcs-down", None)));
    let topology = read(&ENGINE, &pods(), &outputs);
    assert_eq!(
        roles(&topology),
        [
            Some(Role::Replica),
            Some(Role::Primary),
            Some(Role::Replica)
        ]
    );
    assert_eq!(
        (findings(&topology), without_pod(&topology)),
        (vec![], None)
    );
    // A member that Patroni may still list is not removed.
    let description = "Patroni no longer lists pg-3".to_owned();
    let forgotten = EngineCheck::new(
        "unlisted",
        &[("pod", "pg-3"), ("member", "pg-3")],
        description,
    );
    let why = "the member list of Patroni is unknown (no member returned the list)";
    assert_eq!(
        judge(&ENGINE, &pods(), &outputs, &forgotten),
        Verdict::unknown(why)
    );
}

#[test]
fn the_leader_of_a_standby_cluster_is_not_a_primary() {
    // Not recorded: the role is inserted into a recording, as Patroni's source code writes it.
    let standby_leader = document("patroni-on-replica")
        .replace("\"role\": \"replica\"", "\"role\": \"standby_leader\"");
    let outputs = [
        sql("pg-2", "healthy-db-2"),
        probe_stdout("pg-2", "patroni", &format!("patroni {standby_leader}\n")),
    ];
    assert_eq!(
        roles(&read(&ENGINE, &pods(), &outputs)),
        [None, None, Some(Role::StandbyLeader)]
    );
    let outputs = [
        sql("pg-2", "healthy-db-0"),
        probe_stdout("pg-2", "patroni", &format!("patroni {standby_leader}\n")),
    ];
    assert_eq!(
        roles(&read(&ENGINE, &pods(), &outputs)),
        [None, None, Some(Role::Primary)]
    );
}

#[test]
fn a_member_whose_name_differs_from_its_pod_is_matched_by_its_own_api() {
    let mut outputs = vec![sql("db-0", "sync-first-db-0"), sql("db-1", "healthy-db-1")];
    let status = document("patroni-on-replica").replace("\"name\": \"pg-2\"", "\"name\": \"pg-0\"");
    let listed = document("cluster-healthy");
    outputs.push(probe_stdout(
        "db-1",
        "patroni",
        &format!("patroni {status}\ncluster {listed}\n"),
    ));
    let topology = read(&ENGINE, &["db-0", "db-1"].map(pod), &outputs);
    assert_eq!(topology.members[1].name.as_deref(), Some("pg-0"));
    assert_eq!(topology.members[1].sync, Some(SyncState::Sync));
    assert_eq!(without_pod(&topology), Some(vec!["pg-1", "pg-2"]));
}

#[test]
fn a_patroni_that_does_not_respond_while_its_server_does_is_a_finding() {
    let topology = read(
        &ENGINE,
        &[pod("pg-1")],
        &[
            sql("pg-1", "healthy-db-0"),
            probe_stdout("pg-1", "patroni", ""),
        ],
    );
    let message = "Patroni on pod/pg-1 does not respond: empty output";
    assert_eq!(
        findings(&topology),
        [(Severity::Warning, Code::ProbeFailed, message)]
    );
    assert_eq!(roles(&topology), [Some(Role::Primary)]);
}

#[test]
fn the_reason_for_an_unknown_role_includes_patronis_state() {
    let starting =
        document("patroni-on-replica").replace("\"state\": \"running\"", "\"state\": \"starting\"");
    let topology = read(
        &ENGINE,
        &[pod("pg-2")],
        &[probe_stdout(
            "pg-2",
            "patroni",
            &format!("patroni {starting}\n"),
        )],
    );
    assert_eq!(
        topology.members[0].role,
        Known::unknown("no result; Patroni reports state starting")
    );
}

#[test]
fn truncated_output_adds_no_member_or_switchover() {
    let status = document("patroni-on-replica");
    let whole = format!(
        "patroni {status}\ncluster {}",
        document("cluster-with-scheduled-switchover")
    );
    let kept = status.len() + "patroni ".len();
    for end in 0..whole.len() {
        let outputs = [
            sql("pg-2", "healthy-db-2"),
            probe_stdout("pg-2", "patroni", &whole[..end]),
        ];
        let topology = read(&ENGINE, &[pod("pg-2")], &outputs);
        let codes: Vec<_> = topology
            .findings
            .iter()
            .map(|finding| finding.code)
            .collect();
        let complete = end == kept || end == kept + 1;
        let expected = if complete {
            vec![]
        } else {
            vec![Code::ProbeFailed]
        };
        assert_eq!(
            (codes, without_pod(&topology)),
            (expected, None),
            "cut at {end}"
        );
    }
}

#[test]
fn patroni_is_recognised_before_postgresql() {
    let mut workload = Workload::default();
    let container = |name: &str, image: &str, ports: &[u16], env: &[&str]| ContainerSpec {
        name: name.into(),
        image: image.to_owned(),
        ports: ports.to_vec(),
        env_names: env.iter().map(|name| (*name).to_owned()).collect(),
        ..ContainerSpec::default()
    };
    for (spec, by) in [
        (
            container(
                "postgres",
                "ghcr.io/zalando/spilo-16:3.2-p3",
                &[5432, 8008],
                &[],
            ),
            "image spilo-16:3.2-p3",
        ),
        (
            container(
                "database",
                "crunchy-postgres:15",
                &[5432],
                &["PATRONI_NAME"],
            ),
            "variable PATRONI_NAME",
        ),
        (
            container("db", "example/postgres:15", &[8008, 5432], &[]),
            "ports 5432 and 8008",
        ),
        (
            container("patroni", "example/db", &[5432], &[]),
            "container patroni",
        ),
    ] {
        workload.template.containers = vec![spec];
        let (engine, recognised) = recognise(&workload, None);
        assert_eq!((engine.name, recognised.by.as_str()), ("patroni", by));
    }
    workload
        .template
        .labels
        .insert("application".to_owned(), "spilo".to_owned());
    assert_eq!(recognise(&workload, None).1.by, "label application=spilo");
}

#[test]
fn patronis_container_is_chosen_among_several_of_its_image() {
    let container = |name: &str, image: &str, ports: &[u16]| ContainerSpec {
        name: name.into(),
        image: image.to_owned(),
        ports: ports.to_vec(),
        ..ContainerSpec::default()
    };
    let chosen = |containers: Vec<ContainerSpec>| {
        ENGINE.container(&Pod {
            containers,
            ..Pod::default()
        })
    };
    let helper = container("replication-cert-copy", "crunchy-postgres:15", &[]);
    let server = container("database", "crunchy-postgres:15", &[5432]);
    assert_eq!(chosen(vec![helper, server]), Some("database".into()));
    let sidecar = container("metrics", "postgres-exporter", &[9187]);
    let spilo = container("postgres", "spilo-16", &[8008, 5432, 8080]);
    assert_eq!(chosen(vec![sidecar, spilo]), Some("postgres".into()));
}
