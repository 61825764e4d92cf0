//! Members that could not be queried, do not respond, or run without serving.

use std::collections::BTreeMap;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::state::{PATIENCE_SECONDS, STARTUP_GRACE_SECONDS};
use crate::analyze::names;
use crate::model::{
    Answer, Code, Command, ContainerName, Finding, Known, Member, Node, Obstacle, Recognised,
    Request, Resource, Role, Severity, Subject, Topology,
};
use crate::phrase::Quote;
use crate::{engines, phrase};

/// Findings about a database because of which members do not serve.
const EXPLAIN_IDLE_MEMBERS: [Code; 4] = [
    Code::NoPrimary,
    Code::MemberNotServing,
    Code::MembersChanging,
    Code::UnfinishedRun,
];

/// The states in which a member copies the data: of Redis, Group Replication and MongoDB.
const SYNCING: [&str; 3] = ["syncing", "recovering", "STARTUP2"];

/// More than the largest tool of an engine needs.
const TOOL_MEMORY_BYTES: u64 = 256 << 20;

/// The note for a new pod that copies the data.
pub(crate) fn first_sync(
    context: &SetContext<'_>,
    ordinal: Option<&OrdinalContext<'_>>,
    member: &Member,
) -> Option<Finding> {
    let state = state_of(member).filter(|state| SYNCING.contains(state))?;
    let age = context
        .index
        .seconds_since(ordinal?.pod?.meta.created)
        .filter(|age| *age < PATIENCE_SECONDS)?;
    let why = format!(
        "for at most {} so far; after {} this becomes a warning",
        phrase::duration(age),
        phrase::duration(PATIENCE_SECONDS)
    );
    Some(
        Finding::new(
            Severity::Note,
            Code::MembersChanging,
            &member.pod,
            "is catching up",
        )
        .evidence(state)
        .why(why),
    )
}

fn state_of(member: &Member) -> Option<&str> {
    member.shown_as.as_deref().or(member.replication.as_deref())
}

/// Reports members that run without serving, unless a finding explains that: their readiness probes
/// often pass.
pub(crate) fn find_idle(
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let is_idle = |member: &&Member| member.role == Known::Value(Role::Detached);
    let severity = Severity::critical_if(topology.members.iter().all(|one| is_idle(&one)));
    for member in topology
        .members
        .iter()
        .filter(is_idle)
        .filter(|member| member.stores_data != Known::Value(false))
    {
        let explains = |finding: &Finding| {
            finding.subject.is_pod(&member.pod)
                && finding.code != Code::PodNotReady
                && !finding.code.is_precaution()
                || EXPLAIN_IDLE_MEMBERS.contains(&finding.code)
                    && !matches!(finding.subject, Subject::Pod(_))
        };
        if context
            .ordinal_of(&member.pod)
            .is_some_and(|ordinal| ordinal.wanted)
            && !findings.iter().any(explains)
        {
            let state = state_of(member).unwrap_or("it is neither the primary nor a replica");
            let finding = Finding::new(
                severity,
                Code::MemberNotServing,
                &member.pod,
                "runs without serving",
            )
            .evidence(state);
            let note = first_sync(context, context.ordinal_of(&member.pod), member);
            let why = if topology.serving().next().is_some() {
                "it is no copy of the current data"
            } else {
                "it may have the only copy of the data: keep its volume"
            };
            findings.push(note.unwrap_or_else(|| finding.why(why)));
        }
    }
}

/// Reports members that did not respond or reported only a part of their status.
pub(crate) fn find_unresponsive(
    context: &SetContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    if !engines::needs_probes(context.workload, recognised) {
        return;
    }
    // A member on a failed node has a finding about its pod already.
    let reachable = |ordinal: &&OrdinalContext<'_>| ordinal.node.is_none_or(Node::is_ready);
    for entry in context
        .ordinals
        .iter()
        .filter(|entry| entry.is_running())
        .filter(reachable)
    {
        let (Some(pod), Some(member)) = (entry.pod, topology.member(&entry.name)) else {
            continue;
        };
        let mut outputs = context.index.outputs(pod).peekable();
        // If no member was queried, that is one finding: see `gaps`.
        if outputs.peek().is_none() && !context.index.has_read(Resource::Probes) {
            continue;
        }
        if member.obstacle.is_some() {
            continue;
        }
        let failed = outputs.find_map(|output| match &output.answer {
            Answer::Failed(why) => Some(why.as_str()),
            Answer::Ended { .. } => None,
        });
        let age = context
            .index
            .seconds_since(entry.first_claim().and_then(|claim| claim.meta.created));
        let is_first_start = !entry.is_ready()
            && pod.restarts() == 0
            && age.is_some_and(|age| age < STARTUP_GRACE_SECONDS);
        let (severity, what, reason) = match (&member.role, failed) {
            (Known::Unknown(_), _) if is_first_start => {
                (Severity::Note, "is starting", "the role is not known yet")
            }
            (Known::Unknown(why), failed) => (
                Severity::Warning,
                "has an unknown role",
                failed.unwrap_or(why),
            ),
            (Known::Value(_), Some(failed)) => (Severity::Note, "has an incomplete status", failed),
            (Known::Value(_), None) => continue,
        };
        let finding = Finding::new(severity, Code::ProbeFailed, &entry.name, what)
            .evidence(phrase::clause(Quote::new(reason).unmarked()));
        findings.push(finding);
    }
}

/// Reports the servers that could not be queried, once for each obstacle. They are not known to be
/// broken, so this is only a note, unless the user of the pod does not exist, or its memory is
/// nearly used up.
pub(crate) fn find_unqueried(
    database: &DatabaseContext<'_>,
    recognised: &Recognised,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let mut pods: BTreeMap<&Obstacle, Vec<String>> = BTreeMap::new();
    for (obstacle, member) in topology
        .members
        .iter()
        .filter_map(|member| Some((member.obstacle.as_ref()?, member)))
    {
        pods.entry(obstacle)
            .or_default()
            .push(member.pod.to_string());
    }
    for (obstacle, pods) in pods {
        let unknown = match pods.as_slice() {
            all if all.len() == topology.members.len() => "roles".to_owned(),
            [one] => format!("role of {one}"),
            several => format!("roles of {}", names::list(several)),
        };
        let (code, what, why) = match obstacle {
            Obstacle::NoCredentials(container) => (
                Code::CredentialsMissing,
                format!(
                    "no credentials for {} in container {container}",
                    recognised.title
                ),
                "the server requires a login",
            ),
            Obstacle::NoSetting { .. } => (
                Code::SettingMissing,
                obstacle.to_string(),
                "the server runs, but the query cannot reach it or log in",
            ),
            Obstacle::NoProgram { .. } => (
                Code::NotRead,
                obstacle.to_string(),
                "the query needs it, and the server may be well",
            ),
            Obstacle::NoMemory { .. } => (
                Code::NotRead,
                obstacle.to_string(),
                "the tool of the query was not started, because it could get the server OOM-killed",
            ),
            Obstacle::Forbidden | Obstacle::NoVerb(_) => (
                Code::NotRead,
                format!(
                    "missing permission to {}",
                    obstacle.permission().unwrap_or_default()
                ),
                "the servers are queried inside their pods, and may be well",
            ),
        };
        let subject = Subject::Unread(database.first().workload.database_name().to_owned());
        let mut finding = Finding::sentence(Severity::Note, code, subject, what)
            .evidence(format!("{unknown} unknown"));
        if let Some(variable) = obstacle.missing_user_variable() {
            finding.severity = Severity::Critical;
            let consequence = "the default user does not exist in the data: its clients cannot log \
                               in, and changes are refused";
            let cure = format!(
                "set {variable} in the pod template to the superuser that created the data, and \
                 put its password into the Secret"
            );
            findings.push(finding.why(consequence).option(cure, None));
            continue;
        }
        if let Obstacle::NoMemory { container, .. } = obstacle {
            let command = more_memory(database, &pods[0], container);
            finding.severity = Severity::Warning;
            finding = finding.option("raise the memory limit", command);
        }
        findings.push(finding.why(format!(
            "{why}; unknown counts as unsafe, so changes are refused"
        )));
    }
}

/// The command that makes room for a tool beside a server; `None` if only a restart can change the
/// limit.
fn more_memory(
    database: &DatabaseContext<'_>,
    pod: &str,
    container: &ContainerName,
) -> Option<Command> {
    let mut sets = database.sets.iter();
    let set = sets.find(|set| set.workload.has_member(pod))?;
    let mut containers = set.workload.template.containers.iter();
    let container = containers.find(|spec| spec.name == *container)?;
    let old_request = container.requests.memory_bytes?;
    let old_limit = container.limits.memory_bytes?;

    let limit_bytes = old_limit.saturating_add(TOOL_MEMORY_BYTES);
    // A resize cannot change the QoS class of a pod.
    let request_bytes = if old_request == old_limit {
        limit_bytes
    } else {
        old_request
    };
    Some(set.plugin(Request::ResizeMemory {
        set: set.workload.name(),
        request_bytes,
        limit_bytes,
    }))
}
