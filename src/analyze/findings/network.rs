//! What is between members that do not reach each other. Both causes need that symptom: not every
//! network plugin enforces policies, and a mesh can be configured well.

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::leadership::is_receiving;
use crate::analyze::facts::rows;
use crate::model::{
    Code, Finding, Form, Node, Pod, Resource, Severity, Topology, Variant, Verb,
    blocking_connection, blocking_dns, is_mesh_proxy,
};
use crate::{engines, phrase};

/// Findings that follow if members cannot connect.
const DISCONNECTED: &[Code] = &[
    Code::ReplicaDisconnected,
    Code::MemberDown,
    Code::MemberNotServing,
    Code::NoPrimary,
    Code::NetworkPartition,
    Code::SentinelDisconnected,
    Code::SentinelQuorum,
    Code::PodWithoutMember,
];

/// Parts of the messages about a connection or a name.
const CONNECTION_WORDS: &[&str] = &[
    "connect",
    "resol",
    "lookup",
    "unknownhost",
    "nxdomain",
    "host name",
    "reach",
    "discover",
    "timeout",
    "timed out",
];

/// Whether a failed connection would explain a finding, and nothing else is known to.
pub(super) fn is_symptom(finding: &Finding) -> bool {
    let is_killed = finding.variant == Some(Variant::KilledByProbe);
    // The errors of probes are about connections within the pod.
    let text = if finding.code == Code::PodRestarting && !is_killed {
        finding.reported()
    } else {
        finding.logged()
    };
    let is_explained =
        matches!(finding.form, Form::Cause { .. }) && !is_killed && finding.suspect.is_none();
    let is_unwell = matches!(
        finding.code,
        Code::PodRestarting | Code::PodNotReady | Code::PodPending | Code::ProbeFailed
    );
    let is_about_connection = finding.suspect == Some(Code::ServiceMissing)
        || CONNECTION_WORDS.iter().any(|word| text.contains(word));
    finding.is_acute()
        && !is_explained
        && (DISCONNECTED.contains(&finding.code) || is_unwell && is_about_connection)
}

pub(super) fn find(
    database: &DatabaseContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &[Finding],
) -> Option<Finding> {
    let symptom = findings
        .iter()
        .filter(|finding| is_symptom(finding))
        .min_by_key(|one| one.logged().is_empty())?;
    let is_placed = |one: &OrdinalContext<'_>| {
        one.pod.is_none_or(|pod| pod.node.is_some()) && one.node.is_none_or(Node::is_ready)
    };
    database.ordinals().all(is_placed).then_some(())?;
    let ports = peer_ports(database, engine);
    let found =
        check_policies(database, &ports).or_else(|| check_proxy(database, topology, &ports))?;
    Some(Finding {
        quotes: symptom.quotes.iter().take(1).cloned().collect(),
        ..found
    })
}

/// The engine's ports for its members that the containers declare, or else its first one.
fn peer_ports(database: &DatabaseContext<'_>, engine: &str) -> Vec<u16> {
    let usual = engines::by_name(engine).map_or(&[][..], |engine| engine.peer_ports);
    let declared = database
        .pods()
        .flat_map(|pod| &pod.containers)
        .flat_map(|container| &container.ports)
        .collect_vec();
    let ports = usual
        .iter()
        .copied()
        .filter(|port| declared.contains(&port))
        .collect_vec();
    if declared.is_empty() {
        usual.iter().copied().take(1).collect()
    } else {
        ports
    }
}

fn check_policies(database: &DatabaseContext<'_>, ports: &[u16]) -> Option<Finding> {
    let set = database.first();
    // A policy that was not read may allow the connection.
    let policies = set
        .index
        .has_read(Resource::NetworkPolicies)
        .then(|| set.index.policies_in(set.namespace()))?;
    let finding = |predicate: &str, names: Vec<&str>, what: String| {
        let describe = set.read(Verb::Describe, "networkpolicy {}", &[names.first()?]);
        let finding = Finding::new(
            Severity::Warning,
            Code::NetworkBlocked,
            set.workload.database_subject(),
            predicate,
        );
        Some(
            finding
                .evidence(format!("no rule of {} allows {what}", phrase::list(&names)))
                .option("allow that in the policy", describe),
        )
    };
    let dns = |pod: &Pod| {
        finding(
            "is cut off from DNS by a NetworkPolicy",
            blocking_dns(policies, &pod.meta.labels),
            "UDP port 53 to another namespace".to_owned(),
        )
    };
    let peers = |((from, to), port): ((&Pod, &Pod), &u16)| {
        let names = blocking_connection(policies, &from.meta.labels, &to.meta.labels, *port);
        finding(
            "has members that a NetworkPolicy keeps apart",
            names,
            format!("port {port} from {} to {}", from.meta.name, to.meta.name),
        )
    };
    // The pods of one StatefulSet are alike.
    let sample = database
        .sets
        .iter()
        .flat_map(|set| set.pods().take(2))
        .collect_vec();
    let pairs = sample
        .iter()
        .copied()
        .array_combinations()
        .map(|[first, later]| (later, first));
    sample
        .iter()
        .copied()
        .find_map(dns)
        .or_else(|| pairs.cartesian_product(ports).find_map(peers))
}

fn check_proxy(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    ports: &[u16],
) -> Option<Finding> {
    let set = database.first();
    let proxy = database
        .pods()
        .flat_map(|pod| &pod.container_states)
        .find(|one| is_mesh_proxy(one.name.as_str()))?;
    let exceptions = set
        .workload
        .template
        .annotations
        .iter()
        .filter(|(key, _)| key.to_ascii_lowercase().ends_with("ports"));
    let excepted = exceptions
        .flat_map(|(_, ports)| ports.split(','))
        .map(str::trim)
        .collect_vec();
    let ports = ports
        .iter()
        .map(u16::to_string)
        .filter(|port| !excepted.contains(&port.as_str()))
        .join(", ");
    let are_connected = topology.members.iter().any(is_receiving)
        || topology.serving().count() > 1 && !topology.has_several_clusters();
    (!ports.is_empty() && !are_connected && database.replicas() > 1).then(|| {
        let predicate = format!(
            "has members that do not connect through the injected {}",
            proxy.name
        );
        Finding::new(
            Severity::Warning,
            Code::SidecarInPath,
            set.workload.database_subject(),
            predicate,
        )
        .why(
            "it is the likely cause: a mesh passes nothing for init containers, and often nothing \
             to pods that are not ready",
        )
        .option(
            format!(
                "exclude port {ports} from the mesh in both directions, or turn the injection off"
            ),
            None,
        )
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter))
}

/// The host names of a message that have a domain.
pub(super) fn hosts(text: &str) -> impl Iterator<Item = &str> {
    words(text).filter(|word| word.contains('.'))
}

/// Why the name of a pod or a Service in a message has no address.
pub(super) fn why_unresolved(set: &SetContext<'_>, text: &str) -> Option<String> {
    why_no_pod_name(set, text).or_else(|| {
        let domain = format!(".{}.svc", set.namespace());
        let qualified = hosts(text).find_map(|host| host.split_once(&domain)?.0.rsplit('.').next());
        let name = qualified.or_else(|| {
            words(text).find(|word| word.ends_with("-headless") && !word.contains('.'))
        })?;
        let Some(service) = set.index.service(set.namespace(), name) else {
            let is_known = set.index.has_read(Resource::Services);
            return is_known.then(|| {
                format!(
                    "service/{name} does not exist; the governing Service is {}",
                    set.workload.service
                )
            });
        };
        let selected = set
            .index
            .pods_in(set.namespace())
            .iter()
            .filter(|pod| service.selects_labels(&pod.meta.labels));
        (service.is_headless()
            && !service.publish_not_ready
            && selected.map(Pod::is_ready).max() == Some(false))
        .then(|| {
            format!(
                "service/{name} has no address while no pod is ready, because it lacks \
                 publishNotReadyAddresses"
            )
        })
    })
}

fn why_no_pod_name(set: &SetContext<'_>, text: &str) -> Option<String> {
    hosts(text).find_map(|host| {
        let [pod, service, rest @ ..] = &host.split('.').collect_vec()[..] else {
            return None;
        };
        let (ordinal, own) = (set.workload.ordinal_of(pod)?, &set.workload.service);
        if service != own
            || rest
                .first()
                .is_some_and(|namespace| !["", set.namespace()].contains(namespace))
        {
            return Some(format!(
                "the name of that pod is {pod}.{own}.{}, by the serviceName of the StatefulSet",
                set.namespace()
            ));
        }
        if !set.workload.ordinals().contains(&ordinal) {
            return Some(format!(
                "{pod} is not among the {} replicas of the StatefulSet",
                set.workload.replicas
            ));
        }
        let member = set.ordinal_of(&(*pod).into())?;
        Some(match member.pod {
            None => {
                format!(
                    "{pod} does not exist; with OrderedReady, it is created only when the pods \
                     before it are ready"
                )
            }
            Some(_) if !member.is_ready() && !set.service?.publish_not_ready => {
                format!(
                    "{pod} has no name while it is not ready, because service/{own} lacks \
                     publishNotReadyAddresses"
                )
            }
            Some(_) => {
                rows::dns(set, member)?;
                format!(
                    "service/{own} lists {pod}, so the cluster domain in the name is wrong, or DNS \
                     does not respond"
                )
            }
        })
    })
}
