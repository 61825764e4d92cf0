//! The etcdctl probes and the command line of etcdctl.

use super::status::{ListedMember, hex};
use crate::engine::operation::Parameter::{self, Host, OneOf, Word};
use crate::engine::operation::{Definition, operations};
use crate::engine::script::{change_argv, probe_argv};
use crate::engine::{IdLookup, answer};
use crate::model::{Answer, ContainerName, Pod, Probe, ProbeOutput, Workload};
use crate::plan::Operation;

/// Translates the container's variables and queries the server.
const PROBE: &str = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), "exec etcdctl \"$@\"\n");

/// Translates the container's variables and changes the cluster.
const CHANGE: &str =
    concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), "attempt etcdctl \"$@\"\nok \"$output\"\n");

/// Only an image with a shell can add its member again, so this always is a script.
const REMOVE_REJOINED_SCRIPT: &str =
    concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"), include_str!("remove-rejoined.sh"));

/// Variables that need the script: etcdctl does not know those of the server, and refuses those that duplicate its flags.
const NEEDS_TRANSLATION: &[&str] = &[
    "ETCD_ROOT_PASSWORD",
    "ETCD_ROOT_PASSWORD_FILE",
    "ETCD_CERT_FILE",
    "ETCDCTL_WRITE_OUT",
    "ETCDCTL_COMMAND_TIMEOUT",
];

/// An etcdctl probe.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Query {
    /// The member's own status.
    Status,
    /// The member list.
    Members,
}

impl Query {
    /// ID of the probe.
    pub(super) const fn id(self) -> &'static str {
        match self {
            Self::Status => "etcd-status",
            Self::Members => "etcd-members",
        }
    }

    fn args(self) -> [&'static str; 2] {
        match self {
            Self::Status => ["endpoint", "status"],
            Self::Members => ["member", "list"],
        }
    }
}

/// Creates the probes.
pub(super) fn probes(workload: &Workload, container: &ContainerName) -> Vec<Probe> {
    let probe = |query: Query| Probe {
        id: query.id(),
        container: container.clone(),
        argv: argv(client(workload, container), &query.args(), |args| probe_argv(PROBE, args)),
    };
    [Query::Status, Query::Members].map(probe).to_vec()
}

/// How etcdctl is started.
const CLIENT: Parameter = OneOf(&["etcdctl", "script"]);

operations! {
    MOVE_LEADER = "etcd.move-leader" (CLIENT, Word) => |args| argv(args[0], &["move-leader", args[1]], change_script);
    REMOVE_MEMBER = "etcd.remove-member" (CLIENT, Word) => |args| argv(args[0], &["member", "remove", args[1]], change_script);
    /// The host in the member's peer URL.
    REMOVE_REJOINED = "etcd.remove-rejoined" (Word) => |args| change_argv(REMOVE_REJOINED_SCRIPT, args);
    LIST_MEMBERS = "etcd.list-members" (CLIENT) => |args| argv(args[0], &["member", "list"], change_script);
    /// The name, and the scheme and address of the peer URL.
    ADD_LEARNER = "etcd.add-learner" (CLIENT, Word, OneOf(&["http", "https"]), Host) => |args| {
        let url = format!("--peer-urls={}://{}", args[2], args[3]);
        argv(args[0], &["member", "add", args[1], "--learner", &url], change_script)
    };
    /// The address of the peer URL; see [`id_lookup`].
    PROMOTE_LEARNER = "etcd.promote-learner" (CLIENT, Host) => |args| argv(args[0], &["member", "promote", args[1]], change_script);
    /// The address of the peer URL; see [`id_lookup`].
    REMOVE_LEARNER = "etcd.remove-learner" (CLIENT, Host) => |args| argv(args[0], &["member", "remove", args[1]], change_script);
}

/// The ID of a learner does not exist when the plan is made, so the plan has its address, and the image may have no shell to look it up.
pub(super) fn id_lookup(operation: &Operation) -> Option<IdLookup> {
    let client = operation.arguments.first()?;
    let is_on_learner = [PROMOTE_LEARNER.name, REMOVE_LEARNER.name].contains(&operation.name.as_str());
    is_on_learner.then(|| IdLookup { query: LIST_MEMBERS.with(&[client]), complete: with_member_id })
}

/// Replaces the address of a learner with its ID in the member list.
fn with_member_id(operation: &Operation, output: &str) -> Result<Operation, String> {
    let mut operation = operation.clone();
    let address = operation.arguments.last_mut().ok_or("the address of the learner is missing")?;
    let has_address = |url: &String| url.split_once("://").is_some_and(|(_, found)| found == address);
    let members = ListedMember::all(output)?;
    let learner = members.iter().find(|member| member.is_learner && member.peer_urls.iter().any(has_address));
    *address = hex(learner.ok_or_else(|| format!("no learner has the address {address}"))?.id);
    Ok(operation)
}

fn change_script(args: &[&str]) -> Vec<String> {
    change_argv(CHANGE, args)
}

/// Creates an operation on the member with this ID.
pub(super) fn change(definition: &Definition, workload: &Workload, container: &ContainerName, id: &str) -> Operation {
    definition.with(&[client(workload, container), id])
}

/// Chooses a [`CLIENT`]: a script only if necessary, because the image may have no shell.
pub(super) fn client(workload: &Workload, container: &ContainerName) -> &'static str {
    let spec = workload.template.containers.iter().find(|one| one.name == *container);
    let needs_script =
        spec.is_some_and(|spec| spec.env_names.iter().any(|name| NEEDS_TRANSLATION.contains(&name.as_str())));
    if needs_script { "script" } else { "etcdctl" }
}

/// Command line of etcdctl. The timeout matters: without a quorum, `member list` blocks.
fn argv(client: &str, args: &[&str], by_script: fn(&[&str]) -> Vec<String>) -> Vec<String> {
    let args = [&["--write-out=json", "--command-timeout=3s"], args].concat();
    if client == "script" {
        return by_script(&args);
    }
    std::iter::once("etcdctl").chain(args).map(str::to_owned).collect()
}

/// Returns the output of a probe. When `ETCDCTL_ENDPOINTS` lists several members and one is down, etcdctl fails but still prints the
/// status of the others.
pub(super) fn output_of<'a>(outputs: &[&'a ProbeOutput], pod: &Pod, query: Query) -> Result<&'a str, String> {
    let is_match = |output: &&&ProbeOutput| output.pod.0 == pod.meta.name && output.id == query.id();
    answer::stdout_of(outputs, pod, query.id()).or_else(|why| {
        match outputs.iter().find(is_match).map(|one| &one.answer) {
            Some(Answer::Ended { stdout, .. }) if stdout.starts_with("[{") => Ok(stdout),
            Some(Answer::Ended { .. } | Answer::Failed(_)) | None => Err(why),
        }
    })
}
