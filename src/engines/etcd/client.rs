//! The etcdctl probes and the command line of etcdctl.

use super::status::{ListedMember, hex};
use crate::engine_api::operation::Parameter::{self, Host, OneOf, Optional, Path, Text, Word};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::script::{change_argv, console_argv, probe_argv};
use crate::engine_api::{Lookup, answer};
use crate::model::{Answer, ContainerName, ContainerSpec, Pod, Probe, ProbeOutput, Workload};
use crate::plan::Operation;

/// Translates the container's variables and queries the server.
const PROBE: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    "exec etcdctl \"$@\"\n"
);

/// Translates the container's variables and changes the cluster.
const CHANGE: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    "attempt etcdctl \"$@\"\nok \"$output\"\n"
);

/// Only an image with a shell can add its member again, so this always is a script.
const REMOVE_REJOINED_SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("remove-rejoined.sh")
);

/// Variables that need the script: etcdctl does not know those of the server, and refuses those
/// that duplicate its flags.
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
        argv: argv(&client(workload, container), &query.args(), |args| {
            probe_argv(PROBE, args)
        }),
    };
    [Query::Status, Query::Members].map(probe).to_vec()
}

/// The command of `exec`. etcdctl has no prompt, so it needs words; and the usual image has no
/// shell.
pub(super) fn console(
    workload: &Workload,
    container: &ContainerName,
    words: &[&str],
) -> Option<Vec<String>> {
    let script = [
        include_str!("../env_or_file.sh"),
        include_str!("client.sh"),
        "exec \"$@\"",
    ];
    let client = client(workload, container);
    match words {
        [] => None,
        _ if client == "script" => Some(console_argv(&script, words)),
        ["etcdctl", rest @ ..] if client != "etcdctl" => Some(direct(&client, rest)),
        _ => None,
    }
}

/// How etcdctl is started: `script`, or `etcdctl` with the settings that [`direct`] accepts.
const CLIENT: Parameter = Text;

operations! {
    MOVE_LEADER = "etcd.move-leader" (CLIENT, Word)
        => |args| argv(args[0], &["move-leader", args[1]], change_script);
    REMOVE_MEMBER = "etcd.remove-member" (CLIENT, Word)
        => |args| argv(args[0], &["member", "remove", args[1]], change_script);
    /// The host in the member's peer URL.
    REMOVE_REJOINED = "etcd.remove-rejoined" (Word)
        => |args| change_argv(REMOVE_REJOINED_SCRIPT, args);
    LIST_MEMBERS = "etcd.list-members" (CLIENT)
        => |args| argv(args[0], &["member", "list"], change_script);
    /// The name, and the scheme and address of the peer URL.
    ADD_LEARNER = "etcd.add-learner" (CLIENT, Word, OneOf(&["http", "https"]), Host) => |args| {
        let url = format!("--peer-urls={}://{}", args[2], args[3]);
        argv(args[0], &["member", "add", args[1], "--learner", &url], change_script)
    };
    /// The address of the peer URL; see [`lookup`].
    PROMOTE_LEARNER = "etcd.promote-learner" (CLIENT, Host)
        => |args| argv(args[0], &["member", "promote", args[1]], change_script);
    /// The address of the peer URL; see [`lookup`].
    REMOVE_LEARNER = "etcd.remove-learner" (CLIENT, Host)
        => |args| argv(args[0], &["member", "remove", args[1]], change_script);
    /// The old and the new pod of the only member; [`lookup`] makes them its ID and its new URL.
    UPDATE_PEER_URL = "etcd.update-peer-url" (CLIENT, Word, Text) => |args| {
        argv(
            args[0],
            &[
                "member",
                "update",
                args[1],
                &format!("--peer-urls={}", args[2]),
            ],
            change_script,
        )
    };
    /// Shows only that the server can be started.
    VERSION = "etcd.version" () => |_| ["etcd", "--version"].map(str::to_owned).to_vec();
    /// The data directory, that of the log, and the member.
    READ_POSITION = "etcd.read-position" (Optional(&Path), Optional(&Path), Word)
        => |args| server([args[0], args[1]], args[2], LOOPBACK, &[], &[]);
    /// The data directory, that of the log, and the member.
    FORCE_NEW_CLUSTER = "etcd.force-new-cluster" (Optional(&Path), Optional(&Path), Word)
        => |args| {
            let force = ["ETCD_FORCE_NEW_CLUSTER=true".to_owned()];
            server([args[0], args[1]], args[2], LOOPBACK, &[], &force)
        };
    /// The data directory, and that of the log; the name, and the scheme and address of the peer
    /// URL; its options for TLS; the names and addresses of the others.
    JOIN = "etcd.join"
        (Optional(&Path), Optional(&Path), Word, OneOf(&["http", "https"]), Host, Optional(&Text))
        [Word, Host]
        => |args| {
            let others: Vec<_> = args[6..]
                .chunks(2)
                .map(|other| format!("{}={}://{}", other[0], args[3], other[1]))
                .collect();
            let tls: Vec<_> = args[5].split(' ').filter_map(peer_variable).collect();
            server(
                [args[0], args[1]],
                args[2],
                &format!("{}://{}", args[3], args[4]),
                &others,
                &tls,
            )
        };
}

/// Raft logs its state once the data directory is complete. A forced cluster serves once it has
/// removed the other members.
pub(super) const SERVERS: &[(Definition, &str)] = &[
    (READ_POSITION, "newRaft "),
    (JOIN, "newRaft "),
    (FORCE_NEW_CLUSTER, "ready to serve client requests"),
];

/// A peer with an authority accepts a certificate only from an address that this names.
/// <https://etcd.io/docs/v3.5/op-guide/security/#notes-for-tls-authentication>
pub(super) fn needs_member_name(operation: &Operation) -> bool {
    match &operation.arguments[..] {
        [_, _, _, scheme, _, tls, ..] if operation.name == JOIN.name => {
            scheme == "https" && !tls.contains("auto-tls")
        }
        _ => false,
    }
}

const LOOPBACK: &str = "http://127.0.0.1:2380";

/// The command of a server that no client reaches, and that never founds a cluster in an empty
/// directory. It has variables only: etcd refuses an option that the template also sets as a
/// variable.
fn server(
    [data, log]: [&str; 2],
    name: &str,
    peer_url: &str,
    others: &[String],
    more: &[String],
) -> Vec<String> {
    let cluster = [&[format!("{name}={peer_url}")], others].concat().join(",");
    let listener = if peer_url.starts_with("https") {
        "https://127.0.0.1:2380"
    } else {
        LOOPBACK
    };
    let settings = [
        ("NAME", name),
        ("LISTEN_CLIENT_URLS", "http://127.0.0.1:2379"),
        ("ADVERTISE_CLIENT_URLS", "http://127.0.0.1:2379"),
        ("LISTEN_PEER_URLS", listener),
        ("INITIAL_ADVERTISE_PEER_URLS", peer_url),
        ("INITIAL_CLUSTER", &cluster),
        ("INITIAL_CLUSTER_STATE", "existing"),
        ("LOG_LEVEL", "info"),
    ];
    let directories = [("DATA_DIR", data), ("WAL_DIR", log)];
    let settings = settings
        .into_iter()
        .chain(directories.into_iter().filter(|(_, path)| !path.is_empty()));
    let variables = settings.map(|(name, value)| format!("ETCD_{name}={value}"));
    variables
        .chain(more.iter().cloned())
        .chain(["etcd".to_owned()])
        .collect()
}

/// The variable for an option such as `cert-file=/tls/peer.crt` or `auto-tls`; `None` if Kubernetes
/// might expand its value.
fn peer_variable(option: &str) -> Option<String> {
    let (name, value) = option.split_once('=').unwrap_or((option, "true"));
    (!name.is_empty() && !option.contains('$')).then(|| {
        format!(
            "ETCD_PEER_{}={value}",
            name.to_uppercase().replace('-', "_")
        )
    })
}

/// The ID of a learner does not exist when the plan is made, so the plan has its address, and the
/// image may have no shell to look it up.
pub(super) fn lookup(operation: &Operation) -> Option<Lookup> {
    let client = operation.arguments.first()?;
    let query = LIST_MEMBERS.with(&[client]);
    if operation.name == UPDATE_PEER_URL.name {
        return Some(Lookup {
            query,
            complete: with_new_url,
        });
    }
    let is_on_learner =
        [PROMOTE_LEARNER.name, REMOVE_LEARNER.name].contains(&operation.name.as_str());
    is_on_learner.then_some(Lookup {
        query,
        complete: with_member_id,
    })
}

fn with_new_url(operation: &Operation, output: &str) -> Result<Operation, String> {
    let ([client, old, new], [member]) =
        (&operation.arguments[..], &ListedMember::all(output)?[..])
    else {
        return Err("the cluster does not have exactly one member".to_owned());
    };
    let url = member
        .peer_urls
        .first()
        .ok_or("the member has no peer URL")?;
    Ok(UPDATE_PEER_URL.with(&[
        client,
        &hex(member.id),
        &url.replacen(&format!("//{old}."), &format!("//{new}."), 1),
    ]))
}

/// Replaces the address of a learner with its ID in the member list.
fn with_member_id(operation: &Operation, output: &str) -> Result<Operation, String> {
    let mut operation = operation.clone();
    let address = operation
        .arguments
        .last_mut()
        .ok_or("the address of the learner is missing")?;
    let has_address = |url: &String| {
        url.split_once("://")
            .is_some_and(|(_, found)| found == address)
    };
    let members = ListedMember::all(output)?;
    let learner = members
        .iter()
        .find(|member| member.is_learner && member.peer_urls.iter().any(has_address));
    *address = hex(learner
        .ok_or_else(|| format!("no learner has the address {address}"))?
        .id);
    Ok(operation)
}

fn change_script(args: &[&str]) -> Vec<String> {
    change_argv(CHANGE, args)
}

/// Creates an operation on the member with this ID.
pub(super) fn change(
    definition: &Definition,
    workload: &Workload,
    container: &ContainerName,
    id: &str,
) -> Operation {
    definition.with(&[&client(workload, container), id])
}

/// Chooses a [`CLIENT`]: a script only if necessary, because the image may have no shell.
pub(super) fn client(workload: &Workload, container: &ContainerName) -> String {
    workload
        .template
        .containers
        .iter()
        .find(|one| one.name == *container)
        .map_or("etcdctl".to_owned(), of_container)
}

pub(super) fn of_container(container: &ContainerSpec) -> String {
    let needs_script = container
        .env_names
        .iter()
        .any(|name| NEEDS_TRANSLATION.contains(&name.as_str()));
    if needs_script {
        return "script".to_owned();
    }
    let mut words = vec!["etcdctl".to_owned()];
    words.extend(settings_from_arguments(container).into_iter().flatten());
    words.join(" ")
}

/// The settings with which etcdctl reaches the server on the loopback address. `None` if the
/// defaults do, or if the container may configure etcdctl, which refuses a flag beside its
/// variable.
fn settings_from_arguments(container: &ContainerSpec) -> Option<Vec<String>> {
    let is_for_client = |name: &String| name.starts_with("ETCDCTL_") && name != "ETCDCTL_API";
    if container.has_outside_settings || container.env_names.iter().any(is_for_client) {
        return None;
    }
    let options = &container.client_options;
    let mut urls = options.get("listen-client-urls")?.split(',');
    let (scheme, port) = urls.find_map(|url| {
        let (scheme, address) = url.split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        matches!(host, "0.0.0.0" | "127.0.0.1" | "localhost" | "[::]").then_some((scheme, port))
    })?;
    if (scheme, port) == ("http", "2379") {
        return None;
    }

    let mut settings = vec![format!("{scheme}={port}")];
    if let ("https", Some(certificate), Some(key)) =
        (scheme, options.get("cert-file"), options.get("key-file"))
    {
        settings.extend([format!("cert={certificate}"), format!("key={key}")]);
    }
    Some(settings)
}

/// The command line of etcdctl without a script. A journal may be forged, so no setting can name
/// another host. The certificate of the server need not name the loopback address.
fn direct(client: &str, words: &[&str]) -> Vec<String> {
    let mut argv = vec!["etcdctl".to_owned()];
    for (name, value) in client.split(' ').filter_map(|word| word.split_once('=')) {
        match name {
            "http" | "https" if Parameter::Number.accepts(value) => {
                argv.push(format!("--endpoints={name}://127.0.0.1:{value}"));
                argv.extend((name == "https").then(|| "--insecure-skip-tls-verify".to_owned()));
            }
            "cert" | "key" if Path.accepts(value) => argv.push(format!("--{name}={value}")),
            _ => {}
        }
    }
    argv.extend(words.iter().map(|&word| word.to_owned()));
    argv
}

/// Command line of etcdctl. The timeout matters: without a quorum, `member list` blocks.
fn argv(client: &str, args: &[&str], by_script: fn(&[&str]) -> Vec<String>) -> Vec<String> {
    let args = [&["--write-out=json", "--command-timeout=3s"], args].concat();
    if client == "script" {
        return by_script(&args);
    }
    direct(client, &args)
}

/// Returns the output of a probe. When `ETCDCTL_ENDPOINTS` lists several members and one is down,
/// etcdctl fails but still prints the status of the others.
pub(super) fn output_of<'a>(
    outputs: &[&'a ProbeOutput],
    pod: &Pod,
    query: Query,
) -> Result<&'a str, String> {
    let is_match =
        |output: &&&ProbeOutput| output.pod.0 == pod.meta.name && output.id == query.id();
    answer::stdout_of(outputs, pod, query.id()).or_else(|why| {
        match outputs.iter().find(is_match).map(|one| &one.answer) {
            Some(Answer::Ended { stdout, .. }) if stdout.starts_with("[{") => Ok(stdout),
            Some(Answer::Ended { .. } | Answer::Failed(_)) | None => Err(why),
        }
    })
}
