//! Workloads that no other engine recognises. Roles are read from pod labels, unless the
//! StatefulSet has [`hooks`]: commands that return the role and drain a member.

pub(super) mod hooks;

use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::fingerprint::Recognition;
use crate::engine_api::{
    AdditionMethod, Engine, Evidence, ProbeAnswers, Removal, RemovalMethod, RemovalRequest, answer,
};
use crate::model::{
    ContainerName, Known, Lag, Member, Part, PartCopy, Pod, Probe, ProbeOutput, Role, Rule,
    Topology, Workload,
};
use crate::plan::{AppliedWhen, Effect, Step, Timeout, Undo};

/// Labels in which operators and sidecars publish a member's role.
const ROLE_LABELS: &[&str] = &[
    "kubeblocks.io/role",
    "cnpg.io/instanceRole",
    "postgres-operator.crunchydata.com/role",
    "k8s.mariadb.com/role",
    "moco.cybozu.com/role",
    "mysql.oracle.com/cluster-role",
    "redis-role",
    "spilo-role",
    "app.kubernetes.io/role",
    "role",
];

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    is_verified: true,
    // Nothing shows that the StatefulSets run the same program.
    spans_statefulsets: false,
    probes,
    read,
    removal: RemovalMethod::Steps(removal),
    recognition: &AnyWorkload,
    role_probes: &[ROLE_ID],
    without_free_text: |id, text| {
        ([ROLE_ID, LAG_ID].contains(&id) && !is_valid_answer(text))
            .then(|| answer::REMOVED.to_owned())
    },
    operations: hooks::OPERATIONS,
    addition: AdditionMethod::VERIFIED,
    data_format: Some(DataFormat::Files),
    ..Engine::UNKNOWN
};

/// Recognises every workload.
struct AnyWorkload;

impl Recognition for AnyWorkload {
    fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        let by = if hooks::has_hooks(workload) {
            "hook annotations"
        } else {
            "no engine detected"
        };
        Some(Evidence::Other(by))
    }

    /// With several containers the right one is unknown: the user must name it.
    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        match pod.containers.as_slice() {
            [only] => Some(only.name.clone()),
            [] | [_, _, ..] => None,
        }
    }
}

fn probes(workload: &Workload, _: &Pod, container: &ContainerName) -> Vec<Probe> {
    let probe = |(id, annotation): (&'static str, &str)| {
        let argv = hooks::command(workload, annotation, "")?.ok()?;
        Some(Probe {
            id,
            container: container.clone(),
            argv,
        })
    };
    [(ROLE_ID, hooks::ROLE), (LAG_ID, hooks::LAG)]
        .into_iter()
        .filter_map(probe)
        .collect()
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let why = "no engine to query";
    let member = |pod: &&Pod| {
        let role = if workload.meta.annotations.contains_key(hooks::ROLE) {
            role_from_hook(outputs, pod)
        } else {
            role(pod)
        };
        let lag = workload
            .meta
            .annotations
            .contains_key(hooks::LAG)
            .then(|| lag(outputs, pod));
        let lag = lag.filter(|_| role == Known::Value(Role::Replica));
        Member {
            role,
            lag,
            ..Member::unknown(pod.name(), why)
        }
    };
    let members: Vec<Member> = pods.iter().map(member).collect();
    // It is unknown how peers share their data, so a quorum of all ordinals must remain.
    let is_peer = |member: &Member| member.role == Known::Value(Role::Peer);
    let vote = |(member, pod): (&Member, &&Pod)| {
        PartCopy::new(Some(pod.name()), is_peer(member) && pod.is_ready())
    };
    // With as many pods missing as present, the quorum is lost, however large `replicas` is.
    let missing = (pods.len()..workload.replicas as usize)
        .take(pods.len())
        .map(|_| PartCopy::new(None, false));
    let peers = || Part::voters("member", members.iter().zip(pods).map(vote).chain(missing));
    let parts = members
        .iter()
        .any(is_peer)
        .then(peers)
        .into_iter()
        .collect();
    Topology {
        members,
        parts,
        ..Topology::unknown([], why)
    }
}

/// ID of the probe for the role.
const ROLE_ID: &str = "hook-role";

/// ID of the probe for the lag.
const LAG_ID: &str = "hook-lag";

/// The timeout of a hook that drains a member.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(60 * 60);

/// Whether a hook has printed a role or a number.
fn is_valid_answer(text: &str) -> bool {
    parse_role(text.trim()).is_some() || text.trim().parse::<u64>().is_ok()
}

/// Parses the output of the role hook.
fn role_from_hook(outputs: &[&ProbeOutput], pod: &Pod) -> Known<Role> {
    match answer::stdout_of(outputs, pod, ROLE_ID) {
        Err(why) => Known::Unknown(why),
        Ok(value) => parse_role(value.trim()).unwrap_or_else(|| {
            Known::unknown(format!(
                "hook-role printed {}, which is not a role",
                answer::quoted(value)
            ))
        }),
    }
}

/// Parses the output of the lag hook.
fn lag(outputs: &[&ProbeOutput], pod: &Pod) -> Lag {
    let bytes = answer::stdout_of(outputs, pod, LAG_ID).and_then(|text| {
        let invalid = || {
            format!(
                "hook-lag printed {}, which is not a number",
                answer::quoted(text)
            )
        };
        text.trim().parse().map_err(|_| invalid())
    });
    Lag::new(
        bytes.map_or_else(Known::Unknown, Known::Value),
        Known::unknown("not queried"),
    )
}

/// Plans a removal with the hooks of the StatefulSet.
fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let workload = request.workload;
    let name = request.name.as_str();
    let before = hooks::command(workload, hooks::BEFORE_REMOVAL, name);
    let removed = hooks::command(workload, hooks::REMOVED, name);
    let undo_hook = hooks::command(workload, hooks::UNDO_REMOVAL, name);
    if before.is_none() && removed.is_none() {
        return Removal::unknown("this engine");
    }
    let declared = [&before, &removed, &undo_hook];
    let invalid: Vec<&String> = declared
        .into_iter()
        .flatten()
        .filter_map(|command| command.as_ref().err())
        .collect();
    if let Some(why) = invalid.first() {
        let rule = "a hook must be a command as a JSON array: [\"sh\", \"-c\", \"...\"]";
        return Removal::refused(vec![
            Rule::Unsupported
                .permanent((*why).clone())
                .requirement(rule),
        ]);
    }
    let pod = answers.pods.iter().find(|pod| pod.meta.name == name);
    let own = pod.and_then(|pod| request.own_server(pod));
    let container_unknown = before.is_some() && own.is_none()
        || removed.is_some() && request.any_remaining_server().is_none();
    if container_unknown {
        let reason = "it is unknown in which container to run the hook";
        let rule = "set annotation kubectl-stateful.io/container, or pass --container";
        return Removal::refused(vec![Rule::Unsupported.unknown(reason).requirement(rule)]);
    }
    let undo = match undo_hook
        .and_then(Result::ok)
        .zip(request.any_remaining_server())
    {
        Some((argv, server)) => {
            let description = format!(
                "run hook-undo-removal for {name} in {}: {}",
                server.pod.name,
                hooks::display(&argv)
            );
            let operation = hooks::HOOK.with(&[hooks::UNDO_REMOVAL, name]);
            Undo::by(
                server.command(description, operation),
                AppliedWhen::Idempotent,
                Vec::new(),
            )
        }
        None if request.remaining.is_empty() => {
            Undo::impossible("no member remains to add it again")
        }
        None => Undo::not_needed("hook-undo-removal is not set"),
    };
    let drain = before.and_then(Result::ok).zip(own).map(|(argv, server)| {
        let description = format!(
            "run hook-before-removal in {name}: {}",
            hooks::display(&argv)
        );
        let operation = hooks::HOOK.with(&[hooks::BEFORE_REMOVAL, name]);
        let effect = server.command(description, operation);
        step(request, effect, undo)
    });
    let wait = removed
        .and_then(Result::ok)
        .zip(request.any_remaining_server())
        .map(|(argv, server)| {
            let description = format!(
                "wait until hook-removed confirms the removal of {name}: {}",
                hooks::display(&argv)
            );
            let operation = hooks::HOOK.with(&[hooks::REMOVED, name]);
            let undo = Undo::not_needed("waiting changes nothing");
            step(request, server.poll(description, operation), undo)
        });
    Removal {
        before: drain.into_iter().chain(wait).collect(),
        ..Removal::default()
    }
}

fn step(request: &RemovalRequest<'_>, effect: Effect, undo: Undo) -> Step {
    request.when_safe(Step::idempotent(effect, undo, DRAIN_TIMEOUT))
}

/// Whether a hook or a label stands for the role of a pod, even if its value is not understood.
pub fn shows_role(workload: &Workload, pod: &Pod) -> bool {
    workload.meta.annotations.contains_key(hooks::ROLE) || role_label(pod).is_some()
}

/// Images of servers that are made highly available by running several, with no vote among them.
/// <https://prometheus.io/docs/introduction/faq/#can-prometheus-be-made-highly-available>
/// <https://docs.victoriametrics.com/victoriametrics/single-server-victoriametrics/#high-availability>
const INDEPENDENT_IMAGES: [&str; 3] = ["alertmanager", "prometheus", "victoria-metrics"];

/// Whether each member is known to serve without the others.
pub fn has_independent_members(workload: &Workload) -> bool {
    let server = workload.template.containers.first();
    server.is_some_and(|server| INDEPENDENT_IMAGES.contains(&server.image_base()))
}

/// The name and the value of the label that has the role of a pod.
fn role_label(pod: &Pod) -> Option<(&'static str, &String)> {
    ROLE_LABELS
        .iter()
        .find_map(|label| Some((*label, pod.meta.labels.get(*label)?)))
}

/// Reads the role from a pod's labels.
fn role(pod: &Pod) -> Known<Role> {
    let Some((label, value)) = role_label(pod) else {
        return Known::unknown("no role label");
    };
    parse_role(value)
        .unwrap_or_else(|| Known::unknown(format!("label {label}={value} is not a known role")))
}

/// Parses the name of a role.
fn parse_role(value: &str) -> Option<Known<Role>> {
    match value.to_ascii_lowercase().as_str() {
        "primary" | "master" | "leader" => Some(Known::Value(Role::Primary)),
        "replica" | "slave" | "secondary" | "standby" | "follower" => {
            Some(Known::Value(Role::Replica))
        }
        "peer" => Some(Known::Value(Role::Peer)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labelled(label: &str, value: &str) -> Known<Role> {
        let mut pod = Pod::default();
        pod.meta.labels.insert(label.to_owned(), value.to_owned());
        role(&pod)
    }

    #[test]
    fn the_only_peer_is_not_safe_to_stop() {
        use crate::engines::tests::{blockers_of, pod, probe_stdout};
        let mut workload = Workload {
            replicas: 1,
            ..Workload::default()
        };
        workload
            .meta
            .annotations
            .insert(hooks::ROLE.to_owned(), "role".to_owned());
        let topology = read(
            &workload,
            &[&pod("q-0")],
            &[&probe_stdout("q-0", ROLE_ID, "peer")],
        );
        assert_eq!(
            blockers_of(&topology, "q-0"),
            ["quorum: 0 of 1 member would remain; a quorum needs 1"]
        );
    }

    #[test]
    fn roles_are_read_from_labels() {
        assert_eq!(
            labelled("kubeblocks.io/role", "leader"),
            Known::Value(Role::Primary)
        );
        assert_eq!(labelled("role", "Slave"), Known::Value(Role::Replica));
        assert_eq!(
            labelled("role", "learner"),
            Known::unknown("label role=learner is not a known role")
        );
        assert_eq!(role(&Pod::default()), Known::unknown("no role label"));
    }

    #[test]
    fn specific_role_labels_are_preferred_to_the_generic_one() {
        let mut pod = Pod::default();
        pod.meta.labels.insert("role".into(), "database".into());
        pod.meta.labels.insert("spilo-role".into(), "master".into());
        assert_eq!(role(&pod), Known::Value(Role::Primary));
    }
}
