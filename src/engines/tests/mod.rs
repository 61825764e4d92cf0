//! Tests of all engines, and functions that the engines' own tests share.

#[cfg(target_os = "linux")]
mod credentials;
#[cfg(target_os = "linux")]
mod directories;
mod downtimes;
mod hostile;
mod markers;
mod operations;
#[cfg(target_os = "linux")]
pub(crate) mod programs;
mod promotion_flags;
mod scenes;
mod secrets;
mod shellcheck;

use std::collections::BTreeSet;
use std::path::Path;

use super::*;
use crate::engine_api::{
    FailoverDetails, HelperTask, Maintenance, MemberServer, ProbeAnswers, Promotion, Rebuild,
    RebuildRequest, Rejoin, Removal, RemovalRequest, StopRequest, blockers,
};
use crate::model::{
    Answer, Code, ContainerSpec, Known, Objection, Obstacle, Probe, Role, Rule, Severity, Verdict,
};
use crate::plan::{AppliedWhen, Check, EngineCheck, Returns};

/// Reads a file with recorded output.
pub(crate) fn recorded(path: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(path);
    std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// Makes a pod in namespace `shop` with a name and an IP address.
pub(crate) fn pod(name: &str) -> Pod {
    let mut pod = Pod {
        ip: Some(format!("10.0.0.{}", name.len())),
        ..Pod::default()
    };
    pod.meta.name = name.to_owned();
    pod.meta.namespace = "shop".into();
    pod
}

/// Makes the result of a probe.
pub(crate) fn probe_result(pod: &str, id: &str, answer: Answer) -> ProbeOutput {
    ProbeOutput {
        obstacle: None,
        namespace: String::new().into(),
        pod: pod.into(),
        pod_uid: String::new().into(),
        id: id.to_owned(),
        answer,
    }
}

/// Makes the result of a probe that succeeded.
pub(crate) fn probe_stdout(pod: &str, id: &str, stdout: &str) -> ProbeOutput {
    probe_result(
        pod,
        id,
        Answer::Ended {
            exit_code: 0,
            stdout: stdout.to_owned(),
            stderr: String::new(),
        },
    )
}

/// Reads the recorded results of all probes of a pod, including those that failed.
pub(crate) fn recorded_outputs(server: &str, scene: &str, pod: &str) -> Vec<ProbeOutput> {
    let text = recorded(&format!("{server}/{scene}-{pod}.txt"));
    let failed = text
        .lines()
        .filter_map(|line| line.strip_prefix("!! "))
        .map(|line| {
            let (id, rest) = line.split_once(' ').unwrap();
            let (code, stderr) = rest.split_once(' ').unwrap();
            let answer = Answer::Ended {
                exit_code: code.parse().unwrap(),
                stdout: String::new(),
                stderr: stderr.to_owned(),
            };
            probe_result(pod, id, answer)
        });
    let printed = text.split("== ").skip(1).map(|part| {
        let (id, text) = part.split_once('\n').unwrap();
        probe_stdout(pod, id, text)
    });
    failed
        .collect::<Vec<_>>()
        .into_iter()
        .chain(printed)
        .collect()
}

/// The reasons not to take a member down: `code: why`, or `code? why` if a value is unknown.
pub(crate) fn blockers_of(topology: &Topology, pod: &str) -> Vec<String> {
    let of = blockers(topology, &pod.into()).into_iter();
    let describe = of.map(|objection| {
        format!(
            "{}{} {}",
            objection.rule,
            if objection.is_unknown() { "?" } else { ":" },
            objection.reason
        )
    });
    describe.collect()
}

pub(crate) fn findings_of(topology: &Topology) -> Vec<(Severity, Code, &str)> {
    topology
        .findings
        .iter()
        .map(|finding| (finding.severity, finding.code, &*finding.message().leak()))
        .collect()
}

/// The members without a pod, if they are known.
pub(crate) fn without_pod(topology: &Topology) -> Option<Vec<&str>> {
    topology
        .members_without_pod
        .value()
        .map(|names| names.iter().map(String::as_str).collect())
}

/// The roles of the members.
pub(crate) fn roles(topology: &Topology) -> Vec<Option<Role>> {
    topology
        .members
        .iter()
        .map(|member| member.role.value().copied())
        .collect()
}

/// The engine's terms for the state of the members.
pub(crate) fn shown_states(topology: &Topology) -> Vec<Option<&str>> {
    topology
        .members
        .iter()
        .map(|member| member.shown_as.as_deref())
        .collect()
}

/// Makes an engine parse the output of its probes.
pub(crate) fn read(engine: &Engine, pods: &[Pod], outputs: &[ProbeOutput]) -> Topology {
    let mut workload = Workload::default();
    workload.meta.name = "db".to_owned();
    super::read(
        engine,
        &workload,
        &pods.iter().collect::<Vec<_>>(),
        &outputs.iter().collect::<Vec<_>>(),
    )
}

/// Calls an engine with a member to be removed and the remaining pods.
fn with_request<T>(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    (removed, remaining): (&str, &[&str]),
    call: impl FnOnce(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> T,
) -> T {
    let mut pods = pods.to_vec();
    for pod in &mut pods {
        pod.meta.uid = pod.meta.name.as_str().into();
    }
    let topology = read(engine, &pods, outputs);
    let all: Vec<&Pod> = pods.iter().collect();
    let outputs: Vec<&ProbeOutput> = outputs.iter().collect();
    let container = || Some(ContainerName::from("main"));
    let remaining = all
        .iter()
        .filter(|pod| remaining.contains(&pod.meta.name.as_str()))
        .map(|pod| (*pod, container()));
    let workload = Workload::default();
    let request = RemovalRequest {
        removed_later: Vec::new(),
        throttle: None,
        workload: &workload,
        name: removed.into(),
        container: container(),
        remaining: remaining.collect(),
    };
    call(
        &ProbeAnswers {
            pods: &all,
            outputs: &outputs,
            topology: &topology,
        },
        &request,
    )
}

/// Returns an engine's plan to remove a member.
pub(crate) fn removal(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    removed: &str,
    remaining: &[&str],
) -> Removal {
    with_request(
        engine,
        pods,
        outputs,
        (removed, remaining),
        |answers, request| engine.removal(answers, request),
    )
}

/// Returns an engine's plan to replace a member of a StatefulSet with so many `replicas`.
pub(crate) fn rebuild(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    replaced: &str,
    replicas: u32,
) -> Rebuild {
    let mut workload = Workload {
        replicas,
        ..Workload::default()
    };
    let (set, _) = replaced.rsplit_once('-').expect("an ordinal");
    workload.meta.name = set.to_owned();
    let container = ContainerName::from("main");
    let server = |pod| MemberServer::in_container(pod, container.clone());
    let request = RebuildRequest {
        workload: &workload,
        name: &replaced.into(),
        container: &container,
        is_absent: true,
        servers: &pods.iter().map(server).collect::<Vec<_>>(),
    };
    with_request(engine, pods, outputs, ("", &[]), |answers, _| {
        let mut rebuild = engine.rebuild(answers, &request);
        let verdict = (engine.copies.can_refill)(answers, request.name);
        rebuild.objection = verdict.and_then(Verdict::objection).or(rebuild.objection);
        rebuild
    })
}

/// The reason against a rebuild, as `code: reason`; empty if there is none.
pub(crate) fn refusal_of(rebuild: Rebuild) -> String {
    let describe = |one: Objection| format!("{}: {}", one.rule.code(), one.reason);
    rebuild.objection.map_or_default(describe)
}

/// Returns what an engine needs while a member is down for a short time.
pub(crate) fn plan_maintenance(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    removed: &str,
    remaining: &[&str],
) -> Maintenance {
    with_request(
        engine,
        pods,
        outputs,
        (removed, remaining),
        |answers, request| {
            let stop = StopRequest {
                member: request.clone(),
                returns: Returns::Unchanged,
                is_failover: false,
            };
            (engine.restart.maintenance)(answers, &stop)
        },
    )
}

/// Makes an engine evaluate one of its checks.
pub(crate) fn judge(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    check: &EngineCheck,
) -> Verdict {
    with_request(engine, pods, outputs, ("", &[]), |answers, _| {
        engine.judge(check, answers)
    })
}

/// The reason why a check does not hold; empty if it does.
pub(crate) fn why(verdict: Verdict) -> String {
    match verdict {
        Verdict::Passes => String::new(),
        Verdict::Fails(Objection { reason: why, .. }) => why,
    }
}

/// The reasons not to remove a member: `code: measured (rule)`.
pub(crate) fn objection_texts(removal: &Removal) -> Vec<String> {
    let describe =
        |one: &Objection| format!("{}: {} ({})", one.rule.code(), one.reason, one.requirement);
    removal.objections.iter().map(describe).collect()
}

/// Combines recorded files to an output with sections.
pub(crate) fn scene(folder: &str, sections: &[(&str, &str)]) -> String {
    let part = |(word, file): &(&str, &str)| {
        format!("# {word}\n{}", recorded(&format!("{folder}/{file}.txt")))
    };
    sections
        .iter()
        .map(part)
        .chain(["# end\n".to_owned()])
        .collect()
}

/// Replaces text in all outputs.
pub(crate) fn replace_in_outputs(
    outputs: &[ProbeOutput],
    from: &str,
    to: &str,
) -> Vec<ProbeOutput> {
    let mut outputs = outputs.to_vec();
    for output in &mut outputs {
        if let Answer::Ended { stdout, .. } = &mut output.answer {
            *stdout = stdout.replace(from, to);
        }
    }
    outputs
}

/// The role of each member, `?` if unknown.
pub(crate) fn role_names(topology: &Topology) -> Vec<&'static str> {
    topology
        .members
        .iter()
        .map(|member| member.role.value().map_or("?", |role| role.word()))
        .collect()
}

/// The reasons not to remove a member if all others remain: `code: measured`.
pub(crate) fn removal_refusals(
    engine: &Engine,
    pods: &[Pod],
    outputs: &[ProbeOutput],
    removed: &str,
) -> Vec<String> {
    let remaining: Vec<&str> = pods
        .iter()
        .map(|pod| pod.meta.name.as_str())
        .filter(|name| *name != removed)
        .collect();
    let removal = removal(engine, pods, outputs, removed, &remaining);
    removal
        .objections
        .iter()
        .map(|one| format!("{}: {}", one.rule.code(), one.reason))
        .collect()
}

#[test]
fn engine_names_are_unique_and_lower_case() {
    let names: BTreeSet<_> = ENGINES.iter().map(|engine| engine.name).collect();
    assert_eq!(names.len(), ENGINES.len());
    for engine in ENGINES {
        let word = |letter: char| letter.is_ascii_lowercase() || letter == '-';
        assert!(
            !engine.name.is_empty() && engine.name.chars().all(word),
            "{}",
            engine.name
        );
        assert!(!engine.title.is_empty());
        let found = by_name(engine.name).expect("in the list");
        assert_eq!(found.name, engine.name);
    }
}

#[test]
fn generic_is_last_and_the_only_engine_that_accepts_every_workload() {
    let matching: Vec<_> = ENGINES
        .iter()
        .filter(|engine| engine.recognise(&Workload::default()).is_some())
        .collect();
    assert_eq!(
        matching
            .iter()
            .map(|engine| engine.name)
            .collect::<Vec<_>>(),
        ["generic"]
    );
    assert_eq!(ENGINES.last().map(|engine| engine.name), Some("generic"));
}

#[test]
fn without_output_every_member_is_unknown() {
    let pods = [pod("db-0"), pod("db-1"), pod("db-10")];
    for engine in ENGINES {
        let topology = read(engine, &pods, &[]);
        let names: Vec<_> = topology
            .members
            .iter()
            .map(|member| member.pod.as_str())
            .collect();
        assert_eq!(names, ["db-0", "db-1", "db-10"], "{}", engine.name);
        assert!(
            topology.version.why().is_some_and(|why| !why.is_empty()),
            "{}",
            engine.name
        );
        for member in &topology.members {
            assert!(
                member.role.why().is_some_and(|why| !why.is_empty()),
                "{}",
                engine.name
            );
            assert!(
                member.sessions.why().is_some_and(|why| !why.is_empty()),
                "{}",
                engine.name
            );
            assert_eq!(
                (&member.lag, &member.receiving, &member.sync),
                (&None, &None, &None),
                "{}",
                engine.name
            );
        }
        assert_eq!(
            (&topology.sync, &topology.findings),
            (&None, &Vec::new()),
            "{}",
            engine.name
        );
        assert_eq!(
            (&topology.slots, without_pod(&topology)),
            (&Vec::new(), None),
            "{}",
            engine.name
        );
    }
}

#[test]
fn without_pods_there_are_no_members() {
    for engine in ENGINES {
        assert_eq!(read(engine, &[], &[]).members, [], "{}", engine.name);
    }
}

#[test]
fn unexpected_output_never_becomes_a_value() {
    let texts = [
        "",
        "\n",
        "{",
        "{}",
        "null",
        "[]",
        "true",
        "patroni {}",
        "psql (15.3)\n{}",
        "\u{0}\u{1b}[2J",
        "{\"in_recovery\":true}",
    ];
    let pods = [pod("db-0")];
    let container = ContainerName::from("main");
    for engine in ENGINES {
        for text in texts {
            let ids = engine
                .probes(&Workload::default(), &pods[0], &container)
                .into_iter()
                .map(|probe| probe.id);
            let outputs: Vec<_> = ids.map(|id| probe_stdout("db-0", id, text)).collect();
            let topology = read(engine, &pods, &outputs);
            assert_eq!(
                topology.members[0].role.value(),
                None,
                "{}: {text:?}",
                engine.name
            );
            assert_eq!(
                topology.members[0].sessions.value(),
                None,
                "{}: {text:?}",
                engine.name
            );
        }
    }
}

#[test]
fn a_drained_member_is_checked_again_before_its_pod_is_deleted() {
    let mut drained = 0;
    for scene in scenes::scenes() {
        let names: Vec<&str> = scene
            .pods
            .iter()
            .map(|pod| pod.meta.name.as_str())
            .collect();
        let Some((removed, remaining)) = names.split_last() else {
            continue;
        };
        let removal = removal(
            scene.engine,
            &scene.pods,
            &scene.outputs,
            removed,
            remaining,
        );
        let is_empty =
            |check: &&Check| matches!(check, Check::Engine(check) if check.code == "empty");
        let mut checks = Vec::new();
        for step in &removal.before {
            checks.extend(&step.ensures);
            if let AppliedWhen::Observed(check) = &step.applied_when {
                checks.push(check);
            }
        }
        let Some(Check::Engine(waited_for)) = checks.into_iter().find(is_empty) else {
            continue;
        };
        let name = scene.engine.name;
        let Some(Check::Engine(repeated)) = &removal.still_empty else {
            panic!("{name}");
        };
        // These place new data on a drained member, and replace it there at the end.
        if ["kafka", "nats", "rabbitmq"].contains(&name) {
            assert_eq!(repeated.code, "dispensable", "{name}");
            assert_eq!(repeated.params, waited_for.params, "{name}");
        } else {
            assert_eq!(repeated, waited_for, "{name}");
        }
        drained += 1;
    }
    assert!(drained >= 6, "only {drained} engines drain members");
}

#[test]
fn errors_of_probes_are_passed_on() {
    let pods = [pod("db-0")];
    let container = ContainerName::from("main");
    for engine in ENGINES.iter().filter(|engine| {
        !engine
            .probes(&Workload::default(), &pods[0], &container)
            .is_empty()
    }) {
        let probes = engine.probes(&Workload::default(), &pods[0], &container);
        let failed = |probe: &Probe| {
            probe_result(
                "db-0",
                probe.id,
                Answer::Failed("no response within 5s".to_owned()),
            )
        };
        let outputs: Vec<_> = probes.iter().map(failed).collect();
        let topology = read(engine, &pods, &outputs);
        assert_eq!(
            topology.members[0].role,
            Known::unknown("no response within 5s"),
            "{}",
            engine.name
        );
    }
}

#[test]
fn a_member_has_only_the_obstacle_of_the_probe_for_its_role() {
    let failed = |id: &str, obstacle| ProbeOutput {
        obstacle,
        ..probe_result("db-0", id, Answer::Failed("no".to_owned()))
    };
    let obstacle = |outputs: &[ProbeOutput]| {
        read(&patroni::ENGINE, &[pod("db-0")], outputs).members[0]
            .obstacle
            .clone()
    };
    let forbidden = || Some(Obstacle::Forbidden);
    assert_eq!(
        obstacle(&[failed("patroni", None), failed("postgres", forbidden())]),
        forbidden()
    );
    assert_eq!(
        obstacle(&[failed("patroni", forbidden()), failed("postgres", None)]),
        None
    );
}

#[test]
fn probes_run_in_the_given_container_and_contain_no_secret() {
    let container = ContainerName::from("main");
    for engine in ENGINES {
        let probes = engine.probes(&Workload::default(), &pod("db-0"), &container);
        let ids: BTreeSet<_> = probes.iter().map(|probe| probe.id).collect();
        assert_eq!(ids.len(), probes.len(), "{}", engine.name);
        let has_role_probes =
            !engine.role_probes.is_empty() && engine.role_probes.iter().all(|id| ids.contains(id));
        assert!(has_role_probes || engine.is_generic(), "{}", engine.name);
        for probe in probes {
            assert_eq!(probe.container, container, "{}", engine.name);
            // A command without a shell expands no variables, so it must not contain any.
            let is_plain = probe.argv.iter().all(|word| !word.contains('$'));
            assert!(
                probe.argv[..2] == ["sh", "-c"] || is_plain,
                "{}: {:?}",
                engine.name,
                probe.argv
            );
        }
    }
}

#[test]
fn a_named_engine_is_preferred_to_a_recognised_one() {
    let mut workload = Workload::default();
    let image = |image: &str| ContainerSpec {
        image: image.to_owned(),
        ..ContainerSpec::default()
    };
    workload.template.containers = vec![image("postgres:15")];
    let detect = |workload: &Workload, requested| recognise(workload, requested).1;
    assert_eq!(
        (
            detect(&workload, None).engine.as_str(),
            detect(&workload, None).by.as_str()
        ),
        ("postgres", "image postgres:15")
    );
    workload
        .meta
        .annotations
        .insert(ENGINE_ANNOTATION.to_owned(), "patroni".to_owned());
    assert_eq!(
        detect(&workload, None).by,
        "annotation kubectl-stateful.io/engine"
    );
    assert_eq!(detect(&workload, Some("generic")).by, "--engine");
}

/// The output of one pod of each engine that prints sections.
fn complete_outputs() -> Vec<(&'static str, &'static str, String)> {
    let of = |engine, pod, folder: &str, sections: &[(&str, &str)]| {
        (engine, pod, scene(folder, sections))
    };
    let masters = ("masters", "list_all_masters-healthy");
    vec![
        of(
            "cockroachdb",
            "ledger-crdb-0",
            "cockroachdb/documented",
            &[("nodes", "node-status-all-csv-healthy")],
        ),
        of(
            "clickhouse",
            "chi-0",
            "clickhouse/documented",
            &[("version", "system-replicas-healthy")],
        ),
        of(
            "kafka",
            "kafka-0",
            "kafka/3.9.1",
            &[("topics", "topics-healthy")],
        ),
        (
            "mongodb",
            "orders-mongo-0",
            recorded("mongodb/8.0.23/standalone-orders-mongo-0.txt"),
        ),
        of(
            "nats",
            "nats-0",
            "nats/2.9.10",
            &[("streams", "jsz-healthy"), ("server", "varz-healthy")],
        ),
        of(
            "rabbitmq",
            "rmq1",
            "rabbitmq/3.10.8",
            &[("node", "node"), ("status", "cluster_status-healthy")],
        ),
        of(
            "rethinkdb",
            "s1",
            "rethinkdb/2.4.4",
            &[("answer", "healthy")],
        ),
        of(
            "yugabytedb",
            "yb-0",
            "yugabytedb/documented",
            &[("servers", "list_all_tablet_servers-healthy"), masters],
        ),
    ]
}

#[test]
fn output_with_sections_is_used_only_if_it_is_complete() {
    for (engine, name, complete) in complete_outputs() {
        let engine = by_name(engine).expect("in the list");
        let read = |text: &str| {
            read(
                engine,
                &[pod(name)],
                &[probe_stdout(name, engine.name, text)],
            )
        };
        for end in (0..complete.len()).filter(|end| complete.is_char_boundary(*end)) {
            assert_eq!(
                read(&complete[..end]).members[0].role.value(),
                None,
                "{} cut at {end}",
                engine.name
            );
            // If only one command was cut off, its section is invalid and the others are used.
            // Parsing that many outputs takes long.
            if end % 7 == 0 {
                assert_eq!(
                    read(&format!("{}\n# end\n", &complete[..end]))
                        .members
                        .len(),
                    1,
                    "{}",
                    engine.name
                );
            }
        }
    }
}

#[test]
fn other_systems_are_not_recognised_by_their_ports() {
    let engine = |image: &str, ports: &[u16]| {
        let mut workload = Workload::default();
        let container = ContainerSpec {
            image: image.to_owned(),
            ports: ports.to_vec(),
            ..ContainerSpec::default()
        };
        workload.template.containers = vec![container];
        recognise(&workload, None).0.name
    };
    let cases: [(&str, &[u16], &str); 3] = [
        ("pingcap/pd:v8.5.3", &[2379, 2380], "etcd"),
        ("crate:5.10.10", &[4200, 5432], "postgres"),
        ("bitnami/scylladb:2025", &[7000, 9042], "cassandra"),
    ];
    for (image, ports, by_ports) in cases {
        assert_eq!(
            (engine(image, ports), engine("example/database", ports)),
            ("generic", by_ports)
        );
    }
}

#[test]
fn servers_are_distinguished_from_tools_by_their_images() {
    for (image, engine) in [
        ("yugabytedb/yugabyte:2.20.1.0-b97", "yugabytedb"),
        ("rethinkdb:2.4", "rethinkdb"),
        ("citusdata/citus:13.0", "citus"),
        ("mongo:7", "mongodb"),
        ("bitnami/mongodb:7.0", "mongodb"),
        ("mongodb/mongodb-community-server:7.0-ubi8", "mongodb"),
        ("cockroachdb/cockroach:v24.1.8", "cockroachdb"),
        ("apache/kafka:3.9.1", "kafka"),
        ("confluentinc/cp-kafka:7.7", "kafka"),
        ("rabbitmq:3.13-management", "rabbitmq"),
        ("nats:2.10-alpine", "nats"),
        ("minio/minio:RELEASE.2024-11-07T00-52-20Z", "minio"),
        ("clickhouse/clickhouse-server:24.8", "clickhouse"),
        ("mongo-express:1", "generic"),
        ("percona/mongodb_exporter:0.40", "generic"),
        ("provectuslabs/kafka-ui:0.7", "generic"),
        ("confluentinc/cp-kafka-connect:7.7", "generic"),
        ("natsio/nats-box:0.14", "generic"),
        ("natsio/prometheus-nats-exporter:0.15", "generic"),
        ("minio/mc:latest", "generic"),
        ("clickhouse/clickhouse-keeper:24.8", "clickhouse-keeper"),
        ("hashicorp/vault:1.19", "vault"),
        ("openbao/openbao:2.2", "vault"),
        ("hashicorp/vault-k8s:1.6", "generic"),
    ] {
        let mut workload = Workload::default();
        workload.template.containers = vec![ContainerSpec {
            image: image.to_owned(),
            ..ContainerSpec::default()
        }];
        assert_eq!(recognise(&workload, None).1.engine, engine, "{image}");
    }
}

/// Applies `--allow data-loss`: in most recordings, the replicas are connected.
pub(crate) fn allow_running(
    mut promotion: Promotion<FailoverDetails>,
) -> Promotion<FailoverDetails> {
    promotion
        .objections
        .retain(|objection| objection.rule != Rule::PrimaryRunning);
    promotion
}

/// The helper pod with which a former primary rejoins.
pub(crate) fn helper_task(rejoin: Option<Rejoin>) -> HelperTask {
    let Some(Rejoin::PrepareVolumes(task)) = rejoin else {
        panic!("{rejoin:?}")
    };
    *task
}
