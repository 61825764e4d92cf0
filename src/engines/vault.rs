//! Vault and OpenBao with integrated storage.
//!
//! One probe per pod, with the token that its container has, if any. The status needs no token, the
//! list of peers does. The recordings in `tests/data/vault` are from OpenBao 2.6; those of Vault
//! were written from its documentation.

use serde::Deserialize;

use crate::engine_api::answer::identifier;
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::operation::Parameter::Text;
use crate::engine_api::operation::operations;
use crate::engine_api::probed::{self, ProbedPod, ProbedPods};
use crate::engine_api::script::{change_argv, single_probe};
use crate::engine_api::sections::Sections;
use crate::engine_api::voting_group::{
    MemberReport, RaftRole, RoleNames, VoterRemoval, VotingGroup, VotingMember, host,
};
use crate::engine_api::{
    AdditionMethod, Engine, Joining, LeaderTransfer, Leadership, Maintenance, MemberServer,
    ProbeAnswers, RemovalMethod, Restart, Resync, StopRequest, Transfer, TransferRequest,
};
use crate::model::{
    Call, Code, Command, Finding, Known, Objection, Pod, PodName, ProbeOutput, Role, Rule,
    Severity, Topology, Workload,
};
use crate::phrase::{command, kubectl, text};
use crate::plan::{Effect, Step, Timeout, Undo};

/// How a workload is recognised as Vault.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("vault")),
        ("app.kubernetes.io/name", Some("openbao")),
    ],
    images: &["vault", "openbao"],
    sidecars: &[
        "k8s", "agent", "injector", "csi", "operator", "secrets", "exporter", "unsealer", "ui",
        "init", "backup",
    ],
    ports: &[&[8200, 8201]],
    variables: &["VAULT_K8S_POD_NAME", "BAO_K8S_POD_NAME"],
};

/// Name of the engine and ID of the probe.
const ID: &str = "vault";

/// Defines `$server`, the program of this container, and `state`, whose exit code would be 2 if the
/// server is sealed.
const CLIENT: &str = r#"
server=vault
if command -v bao >/dev/null 2>&1; then server=bao; fi
state() { "$server" status -format=json || [ $? = 2 ]; }
"#;

const PROBE: &str = concat!(
    include_str!("sections.sh"),
    r#"
printf '# program\n%s\n' "$server"
print_section status state || exit
status=$output
print_section peers "$server" operator raft list-peers -format=json
case $status in *'"is_self": true'*)
  print_section capabilities "$server" token capabilities sys/step-down ;;
esac
echo '# end'
"#
);

/// Sent to a standby, the command would depose whichever server is active.
const STEP_DOWN_SCRIPT: &str = r#"
attempt state
case $output in *'"is_self": true'*) attempt "$server" operator step-down ;; esac
ok
"#;

operations! {
    REMOVE_PEER = "vault.remove-peer" (Text) => |args| {
        change_argv(
            &[
                CLIENT,
                "attempt \"$server\" operator raft remove-peer \"$1\"\nok",
            ]
            .concat(),
            args,
        )
    };
    STEP_DOWN = "vault.step-down" ()
        => |args| change_argv(&[CLIENT, STEP_DOWN_SCRIPT].concat(), args);
}

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "Vault",
    directories: r#"configured "path VAULT_RAFT_PATH" /vault/config/*; at /vault/file"#,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, &[CLIENT, PROBE].concat()),
    read,
    // An active server steps down by itself when it is stopped.
    removal: RemovalMethod::Voter(VoterRemoval {
        read: |pods, outputs| voting_group(&probed::parse(pods, outputs, Answer::read)),
        command_name: "raft remove-peer",
        command: |member| REMOVE_PEER.with(&[&member.id]),
        stale_volume_reason: Some("a removed peer can rejoin only with an empty volume"),
    }),
    leader_transfer: LeaderTransfer::StepDown(transfer),
    restart: Restart {
        maintenance: |answers, request| Maintenance::draining(drain(answers, request)),
        ..Restart::PLAIN
    },
    is_verified: true,
    resync: Resync::Manual {
        why: "a server with an empty volume must be joined and unsealed manually",
        steps: "run `vault operator raft remove-peer` with its ID on the active server, delete its \
                PVC and its pod, and unseal it; without `retry_join`, `raft join` comes first",
    },
    role_probes: &[ID],
    operations: OPERATIONS,
    addition: AdditionMethod {
        joining: Joining::TemplateOnEmptyVolume,
        ..AdditionMethod::by_template_or("vault operator raft join")
    },
    peer_ports: &[8201],
    ..Engine::UNKNOWN
};

/// Vault's terms for the roles.
const ROLE_NAMES: RoleNames = RoleNames {
    leader: "active",
    follower: "standby",
    learner: "non-voter",
    unlisted_hint: || {
        text!(
            "it was removed, and can rejoin only with an empty volume: scale down, then run {}",
            kubectl("stateful scale-up --delete-pvcs", &[])
        )
    },
};

/// The status of a server.
#[derive(Deserialize)]
struct Status {
    sealed: bool,
    cluster_id: Option<String>,
    version: String,
    ha_enabled: bool,
    #[serde(default)]
    storage_type: String,
    #[serde(default)]
    is_self: bool,
    #[serde(default)]
    leader_address: String,
}

impl Status {
    fn role(&self) -> RaftRole {
        match self {
            Self { sealed: true, .. } => RaftRole::NoLeader,
            Self { is_self: true, .. }
            | Self {
                ha_enabled: false, ..
            } => RaftRole::Leader,
            Self { leader_address, .. } if leader_address.is_empty() => RaftRole::NoLeader,
            _ => RaftRole::Follower,
        }
    }
}

/// The output of `list-peers`.
#[derive(Deserialize)]
struct Peers {
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    config: Config,
}

#[derive(Deserialize)]
struct Config {
    servers: Vec<ListedPeer>,
}

#[derive(Deserialize)]
struct ListedPeer {
    node_id: String,
    address: String,
    voter: bool,
}

/// The output of one pod.
struct Answer {
    /// Its command: `vault` or `bao`.
    program: &'static str,
    status: Status,
    peers: Result<Peers, String>,
    /// Whether it is the active server, and the token of its container may make it step down.
    can_step_down: bool,
}

impl Answer {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let sections = Sections::read(outputs, pod, ID)?;
        let status: Status = sections.json("status")?;
        let program = if sections
            .text("program")
            .is_ok_and(|name| name.trim() == "bao")
        {
            "bao"
        } else {
            "vault"
        };
        let external_storage = !matches!(status.storage_type.as_str(), "raft" | "");
        let peers = if external_storage {
            Err(format!(
                "data is stored in {}",
                identifier(&status.storage_type)
            ))
        } else if sections.text("peers").is_err() {
            Err(format!(
                "listing peers needs a token: run `{}` in a pod",
                command("{} login", &[&program])
            ))
        } else {
            sections.json("peers")
        };
        let can_step_down = sections
            .text("capabilities")
            .is_ok_and(|list| list.contains("root") || list.contains("sudo"));
        Ok(Self {
            program,
            status,
            peers,
            can_step_down,
        })
    }
}

/// The step-down of the active server; `None` for another one, or without a token for that.
fn step_down(answers: &ProbeAnswers<'_>, server: &MemberServer) -> Option<Effect> {
    answers
        .parse(Answer::read)
        .answer_of(&server.pod.name)
        .ok()
        .filter(|answer| answer.can_step_down)?;
    Some(server.command(
        format!("make {} step down (operator step-down)", server.pod.name),
        STEP_DOWN.with(&[]),
    ))
}

fn transfer(
    answers: &ProbeAnswers<'_>,
    request: &TransferRequest<'_>,
) -> Result<Transfer, Objection> {
    let effect = step_down(answers, &request.leader).ok_or_else(|| {
        let (pod, program) = (
            &request.leader.pod.name,
            answers
                .parse(Answer::read)
                .servers()
                .next()
                .map_or("vault", |one| one.program),
        );
        let login = kubectl(
            "exec -it -n {} {}",
            &[&request.workload.meta.namespace, pod],
        )
        .followed_by(&command("-- {} login", &[&program]));
        Rule::NotQueried
            .permanent(format!("{pod} has no token with sudo on sys/step-down"))
            .fix(text!("log in there: {}", login))
    })?;
    Ok(Transfer {
        clients: "requests fail for about two seconds",
        notes: Vec::new(),
        before: Vec::new(),
        effect,
    })
}

/// After a stop signal alone, the election sometimes takes half a minute. Without a token, or a
/// standby, that has to do.
fn drain(answers: &ProbeAnswers<'_>, request: &StopRequest<'_>) -> Option<Step> {
    let server = &request.server(answers)?;
    answers
        .topology
        .members
        .iter()
        .find(|member| member.role == Known::Value(Role::Peer) && !member.is_leader)?;
    let undo = Undo::not_needed("clients follow the active server");
    Some(Step::observed(
        step_down(answers, server)?,
        Leadership::IsLed.check(&server.pod.name),
        undo,
        Timeout::seconds(60),
    ))
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, Answer::read);
    let version = probed_pods
        .version(|one| &one.status.version)
        .map(|version| identifier(&version));
    let mut topology = voting_group(&probed_pods).topology(workload, version);
    topology.title = probed_pods
        .servers()
        .any(|one| one.program == "bao")
        .then(|| "OpenBao".to_owned());
    for (member, ProbedPod { server: answer, .. }) in topology.members.iter_mut().zip(&probed_pods)
    {
        member.system_id = answer
            .as_ref()
            .ok()
            .and_then(|answer| answer.status.cluster_id.as_deref())
            .filter(|id| !id.is_empty())
            .map(identifier);
        if let Ok(Answer {
            program,
            status: Status { sealed: true, .. },
            ..
        }) = answer
        {
            member.shown_as = Some("sealed".to_owned());
            let finding = sealed_finding(workload, &member.pod, program);
            topology
                .findings
                .retain(|one| one.subject != finding.subject);
            topology.findings.push(finding);
        }
    }
    topology
}

/// A server that must be unsealed, as after every start without auto-unseal.
fn sealed_finding(workload: &Workload, pod: &PodName, program: &str) -> Finding {
    let target = command("-it -n {} {}", &[&workload.meta.namespace, pod]);
    let unseal = Call::Exec {
        target,
        program: command("{} operator unseal", &[&program]),
    };
    Finding::new(Severity::Warning, Code::MemberNotServing, pod, "is sealed")
        .why("it serves no requests and does not count for the quorum until it is unsealed")
        .next(Command::from(unseal))
}

fn voting_group<'a>(probed_pods: &ProbedPods<'a, Answer>) -> VotingGroup<'a> {
    let report = |probed: &ProbedPod<'a, Answer>| MemberReport {
        pod: probed.pod,
        id: None,
        role: probed.answer().map(|answer| answer.status.role()),
    };
    let mut lists = probed_pods
        .iter()
        .map(|probed| probed.answer()?.peers.as_ref().map_err(Clone::clone));
    let probe_error = lists
        .clone()
        .find_map(Result::err)
        .unwrap_or_else(|| "no pods".to_owned());
    let listed = lists.find_map(Result::ok).map(|peers| {
        peers
            .data
            .config
            .servers
            .iter()
            .map(voting_member)
            .collect()
    });
    VotingGroup {
        reports: probed_pods.iter().map(report).collect(),
        members: Known::or_unknown(listed, &probe_error),
        role_names: &ROLE_NAMES,
    }
}

fn voting_member(peer: &ListedPeer) -> VotingMember {
    VotingMember {
        id: peer.node_id.clone(),
        name: identifier(&peer.node_id),
        is_voter: peer.voter,
        reachable: Known::unknown("no pod of this StatefulSet"),
        hosts: vec![host(&peer.address).to_owned(), peer.node_id.clone()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::tests::{
        blockers_of, findings_of, judge, objection_texts, pod, probe_stdout, read, removal,
        replace_in_outputs, role_names, scene, shown_states, without_pod,
    };
    use crate::model::{ObjectionKind, Verdict};
    use crate::plan::{Check, Effect};

    fn pods() -> [Pod; 3] {
        ["vault-0", "vault-1", "vault-2"].map(pod)
    }

    /// The output of each pod; `state` is its status.
    fn answers(state: &[&str]) -> Vec<ProbeOutput> {
        let text = |state: &str| {
            let own = format!("status-{state}");
            let sections = [("status", own.as_str()), ("peers", "peers-healthy")];
            // A sealed server lists no peers.
            scene(
                "vault/documented",
                &sections[..if state == "sealed" { 1 } else { 2 }],
            )
        };
        state
            .iter()
            .zip(pods())
            .map(|(state, pod)| probe_stdout(&pod.meta.name, "vault", &text(state)))
            .collect()
    }

    #[test]
    fn servers_are_active_and_standby() {
        let topology = read(
            &ENGINE,
            &pods(),
            &answers(&["active", "standby", "standby"]),
        );
        assert_eq!(topology.version, Known::Value("1.19.2".to_owned()));
        assert_eq!(
            topology.cluster.as_deref(),
            Some("3 of 3 voters up, active vault-0")
        );
        assert_eq!(
            (role_names(&topology), shown_states(&topology)[1]),
            (vec!["peer"; 3], Some("standby"))
        );
        assert_eq!(
            (findings_of(&topology), &topology.objections),
            (vec![], &vec![])
        );
    }

    #[test]
    fn openbao_is_read_like_vault() {
        let pods = ["openbao-0", "openbao-1", "openbao-2"].map(pod);
        let output_of = |state: &str, pod: &Pod| {
            // A sealed server lists no peers.
            let known = if state == "status-sealed" { 1 } else { 2 };
            let text = scene(
                "vault/openbao-2.6",
                &[("status", state), ("peers", "peers-healthy")][..known],
            );
            probe_stdout(&pod.meta.name, "vault", &format!("# program\nbao\n{text}"))
        };
        let outputs: Vec<_> = ["status-active", "status-standby", "status-sealed"]
            .iter()
            .zip(&pods)
            .map(|(state, pod)| output_of(state, pod))
            .collect();
        let topology = read(&ENGINE, &pods, &outputs);
        assert_eq!(
            (topology.title.as_deref(), without_pod(&topology)),
            (Some("OpenBao"), Some(vec!["openbao-3"]))
        );
        assert_eq!(
            shown_states(&topology),
            [Some("active"), Some("standby"), Some("sealed")]
        );
        let unseal = topology
            .findings
            .iter()
            .find_map(|finding| Some(finding.next.as_ref()?.to_string()));
        assert!(
            unseal
                .as_ref()
                .is_some_and(|command| command.ends_with(" openbao-2 -- bao operator unseal")),
            "{unseal:?}"
        );
    }

    #[test]
    fn with_a_sealed_server_no_other_is_safe_to_stop() {
        let topology = read(&ENGINE, &pods(), &answers(&["active", "standby", "sealed"]));
        assert_eq!(
            shown_states(&topology),
            [Some("active"), Some("standby"), Some("sealed")]
        );
        assert!(findings_of(&topology).contains(&(
            Severity::Warning,
            Code::MemberNotServing,
            "pod/vault-2 is sealed"
        )));
        let why = "quorum: 1 of 3 voters would remain; a quorum needs 2";
        assert_eq!(blockers_of(&topology, "vault-1"), [why]);
    }

    #[test]
    fn voters_are_unknown_without_a_token_or_with_other_storage() {
        let outputs = answers(&["active", "standby", "standby"]);
        let unknown =
            |outputs: &[ProbeOutput]| blockers_of(&read(&ENGINE, &pods(), outputs), "vault-1");
        let refused = replace_in_outputs(&outputs, "# peers", "# nothing");
        let token = "listing peers needs a token: run `vault login` in a pod";
        assert_eq!(
            unknown(&refused),
            [format!("quorum? its vote is unknown ({token})")]
        );
        let external_storage = replace_in_outputs(
            &outputs,
            "\"storage_type\": \"raft\"",
            "\"storage_type\": \"consul\"",
        );
        assert_eq!(
            unknown(&external_storage),
            ["quorum? its vote is unknown (data is stored in consul)"]
        );
    }

    #[test]
    fn a_peer_is_removed_after_its_pod_is_deleted() {
        let outputs = answers(&["active", "standby", "standby"]);
        let plan = removal(
            &ENGINE,
            &pods(),
            &outputs,
            "vault-2",
            &["vault-0", "vault-1"],
        );
        let too_small = "tolerance: 2 members would remain (at least 3 members must remain to \
                         survive the loss of one)";
        assert_eq!(
            (objection_texts(&plan), plan.before.len()),
            (vec![too_small.to_owned()], 0)
        );
        let Effect::Command { pod, operation, .. } = &plan.after[0].effect else {
            panic!("a command")
        };
        let argv = crate::engines::argv(operation).unwrap();
        assert_eq!(
            (pod.name.as_str(), argv[4..].join(" ")),
            ("vault-0", "vault-2".to_owned())
        );
        let Check::Engine(left) = &plan.after[0].ensures[0] else {
            panic!("a check")
        };
        assert!(judge(&ENGINE, &pods(), &outputs, left).is(ObjectionKind::Transient));
        let without = replace_in_outputs(
            &outputs,
            "\"node_id\": \"vault-2\"",
            "\"node_id\": \"vault-3\"",
        );
        assert_eq!(
            judge(&ENGINE, &pods()[..2], &without, left),
            Verdict::Passes
        );
    }

    #[test]
    fn a_server_that_matches_no_listed_peer_is_not_removed() {
        let outputs = replace_in_outputs(
            &answers(&["active", "standby", "standby"]),
            "vault-2",
            "strong-room",
        );
        let plan = removal(
            &ENGINE,
            &pods(),
            &outputs,
            "vault-2",
            &["vault-0", "vault-1"],
        );
        let objections = objection_texts(&plan);
        assert!(
            objections
                .iter()
                .any(|why| why.starts_with("quorumKept: the vote of vault-2 is unknown")),
            "{objections:?}"
        );
    }
}
