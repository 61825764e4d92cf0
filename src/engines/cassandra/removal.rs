//! Removes a node from the ring: decommissions it and waits until no remaining node lists it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::description::Replication;
use super::netstats::Netstats;
use super::nodetool;
use super::topology::{ProbedPod, ProbedPods, RingMember, RingView, read_pods};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, Pod, Rule, Verdict};
use crate::phrase::{agree, count, few, kubectl, text};
use crate::plan::{AppliedWhen, Check, Step, Timeout, Undo};

/// Streaming the data of a large node takes hours; anything longer needs attention.
const STREAM_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let view = RingView::of(&probed_pods);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return Removal::refused(vec![unknown("pod not found")]);
    };
    let stale_volume_reason =
        Some("a decommissioned node does not start again on its old volume".to_owned());
    if probed
        .details
        .netstats
        .value()
        .is_some_and(Netstats::is_drained)
    {
        let reason = format!("{} is drained (nodetool drain)", request.name);
        let rule = "only a running node can be decommissioned";
        let drained = Rule::Health.permanent(reason).requirement(rule);
        let hint = text!(
            "restart it first: {}",
            kubectl(
                "delete pod {} -n {}",
                &[&request.name, &request.workload.meta.namespace]
            )
        );
        return Removal::refused(vec![drained.fix(hint)]);
    }
    if probed
        .details
        .netstats
        .value()
        .is_some_and(Netstats::is_decommissioned)
    {
        let id = probed.details.host_id.as_deref().unwrap_or_default();
        return Removal {
            still_empty: Some(removed_check(&probed.pod.meta.name, id)),
            removed_when: vec![removed_check(&probed.pod.meta.name, id)],
            stale_volume_reason,
            ..Removal::default()
        };
    }
    let mut objections = objections(probed, &probed_pods, &view, request);
    let rule = "all nodes must be in one ring";
    objections.extend(
        view.split
            .iter()
            .map(|split| Rule::Clusters.transient(split).requirement(rule)),
    );
    objections.extend(check_seeds(probed, &probed_pods, request));
    let decommission = decommission_step(probed, request);
    let load = view
        .member_of(probed)
        .and_then(|member| member.node.load.as_deref())
        .map(bytes);
    Removal {
        objections,
        before: decommission.into_iter().collect(),
        still_empty: probed
            .details
            .host_id
            .as_deref()
            .map(|id| removed_check(&probed.pod.meta.name, id)),
        bytes_to_move: Some(
            load.flatten()
                .map_or_else(|| Known::unknown("its load is unknown"), Known::Value),
        ),
        stale_volume_reason,
        ..Removal::default()
    }
}

fn unknown(why: &str) -> Objection {
    Rule::NotRead
        .unknown(why)
        .requirement("the state of the ring must be known")
}

fn decommission_step(probed: &ProbedPod<'_>, request: &RemovalRequest<'_>) -> Option<Step> {
    let (name, id) = (probed.name(), probed.details.host_id.as_deref()?);
    let description = format!("decommission {name} (nodetool decommission)");
    let effect = request
        .own_server(probed.pod)?
        .command(description, nodetool::DECOMMISSION.with(&[]));
    let started =
        WithId::new(id, NodeState::Leaving).of(name, format!("{name} is leaving the ring"));
    let undo = Undo::impossible("it can rejoin only as a new, empty node");
    let has_left = WithId::new(id, NodeState::Decommissioned)
        .of(name, format!("no other node lists {name} in its ring"));
    let step = Step::observed(effect, has_left, undo, STREAM_TIMEOUT);
    Some(request.when_safe(Step {
        applied_when: AppliedWhen::Observed(started),
        ..step
    }))
}

/// Check that a node has left the ring.
fn removed_check(name: &str, id: &str) -> Check {
    WithId::new(id, NodeState::Removed).of(name, format!("no other node lists {name} in its ring"))
}

/// Returns the objections against removing a node.
fn objections(
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    view: &RingView<'_>,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let remains = |member: &RingMember<'_>| {
        member
            .pod
            .and_then(|at| probed_pods.get(at))
            .is_none_or(|one| request.remains(one.pod))
    };
    let remaining: Vec<&RingMember<'_>> = view
        .members
        .values()
        .filter(|member| remains(member))
        .collect();
    let mut found = Vec::new();
    let abnormal: Vec<String> = view
        .members
        .values()
        .filter(|member| !member.is_normal() && !is_own(probed, member))
        .map(|member| format!("{} ({})", member.node.address, member.state()))
        .collect();
    if !abnormal.is_empty() {
        let reason = format!("nodes not up and normal: {}", few(&abnormal));
        found.push(
            Rule::NotRead
                .transient(reason)
                .requirement("every other node must be up and normal (UN)"),
        );
    }
    let descriptions = || {
        probed_pods
            .iter()
            .filter_map(|other| other.details.description.value())
    };
    match descriptions().next() {
        None => found.push(unknown("schema and replication are unknown")),
        Some(description) => {
            if descriptions().any(|description| description.schemas > 1) {
                found.push(
                    Rule::Health
                        .transient("the nodes have different schema versions")
                        .requirement("all nodes must have the same schema version"),
                );
            }
            match (&description.keyspaces, view.member_of(probed)) {
                (Known::Value(keyspaces), Some(member)) => {
                    found.extend(keyspaces.iter().filter_map(|keyspace| {
                        check_replication_factor(
                            &keyspace.name,
                            &keyspace.replication,
                            member,
                            &remaining,
                        )
                    }));
                }
                (Known::Unknown(why), _) => {
                    found.push(unknown(&format!("replication is unknown ({why})")));
                }
                (Known::Value(_), None) => {
                    found.push(unknown("no other node lists it in its ring"));
                }
            }
        }
    }
    found.extend(check_cleanups(probed, probed_pods));
    found
}

fn is_own(probed: &ProbedPod<'_>, member: &RingMember<'_>) -> bool {
    probed.details.host_id.as_deref() == Some(&member.node.host_id)
}

/// Returns an objection if fewer nodes than the replication factor would remain. Cassandra refuses
/// such a decommission itself, but counts nodes that are down.
fn check_replication_factor(
    name: &str,
    replication: &Replication,
    removed: &RingMember<'_>,
    remaining_members: &[&RingMember<'_>],
) -> Option<Objection> {
    let datacenter = &removed.node.datacenter;
    let others = |in_scope: &dyn Fn(&RingMember<'_>) -> bool| {
        u32::try_from(
            remaining_members
                .iter()
                .filter(|member| in_scope(member))
                .count(),
        )
        .unwrap_or(u32::MAX)
    };
    let (factor, remaining) = match replication {
        Replication::Local | Replication::Everywhere => return None,
        Replication::Simple(factor) => (*factor, others(&|_| true)),
        Replication::Datacenters(factors) => (
            *factors.get(datacenter)?,
            others(&|member| member.node.datacenter == *datacenter),
        ),
        Replication::Other(class) => {
            return Some(unknown(&format!(
                "the replication of {name} is unknown ({class})"
            )));
        }
    };
    (remaining < factor).then(|| {
        Rule::MinReplicas
            .permanent(format!("{} would remain", count(remaining, "node")))
            .requirement(format!("keyspace {name} has replication factor {factor}"))
            .fix(format!(
                "lower its replication factor first (ALTER KEYSPACE {name}) and run a repair"
            ))
    })
}

/// A cleanup that runs during a decommission deletes the streamed data (CASSANDRA-16418).
fn check_cleanups(probed: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>) -> Vec<Objection> {
    let others = probed_pods
        .iter()
        .filter(|other| other.pod.meta.name != probed.pod.meta.name);
    let judge = |other: &ProbedPod<'_>| {
        let name = &other.pod.meta.name;
        let rule = "no cleanup may run: it deletes data that a leaving node streams";
        match &other.details.compactions {
            Known::Value(compactions) if compactions.cleanup_running => Some(
                Rule::MembersChanging
                    .transient(format!("nodetool cleanup is running on {name}"))
                    .requirement(rule),
            ),
            Known::Value(_) => None,
            Known::Unknown(why) => Some(
                Rule::MembersChanging
                    .unknown(format!("the compactions of {name} are unknown ({why})"))
                    .requirement(rule),
            ),
        }
    };
    others.filter_map(judge).collect()
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    Leaving,
    /// Like `Removed`, once it has been leaving.
    Decommissioned,
    Removed,
}

impl Condition for WithId<NodeState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let netstats = probed_pods
            .named(pod)
            .and_then(|probed| probed.details.netstats.value());
        match (
            &self.condition,
            netstats.map(|netstats| netstats.mode.as_str()),
        ) {
            (NodeState::Leaving, Some("LEAVING" | "DECOMMISSIONED")) => Verdict::Passes,
            (NodeState::Leaving, Some(mode)) => Verdict::not_yet(format!("{pod} is {mode}")),
            (NodeState::Leaving, None) => {
                Verdict::unknown(format!("{pod} does not report its mode"))
            }
            (NodeState::Decommissioned, Some("NORMAL")) => Verdict::broken(format!(
                "{pod} is NORMAL again, as after a restart: its decommission was reset, and must \
                 begin again"
            )),
            (NodeState::Decommissioned | NodeState::Removed, Some("DECOMMISSION_FAILED")) => {
                Verdict::broken(format!(
                    "the decommission of {pod} failed: check its log, and retry it manually"
                ))
            }
            (NodeState::Decommissioned | NodeState::Removed, _) => {
                is_removed(pod, &self.id, &probed_pods)
            }
        }
    }
}

fn is_removed(name: &str, id: &str, probed_pods: &ProbedPods<'_>) -> Verdict {
    let own = probed_pods.named(name);
    let runs_cleanup = |other: &&ProbedPod<'_>| {
        other.pod.meta.name != name
            && other
                .details
                .compactions
                .value()
                .is_some_and(|running| running.cleanup_running)
    };
    let mut unresponsive = BTreeSet::new();
    for other in probed_pods.except(name) {
        match &other.server {
            Err(_) => _ = unresponsive.insert(other.pod.meta.name.clone()),
            Ok(ring) => {
                if let Some(node) = ring.node(id) {
                    if let Some(cleaning) = probed_pods.iter().find(runs_cleanup) {
                        return Verdict::outdated(format!(
                            "nodetool cleanup is running on {} and deletes data that {name} \
                             streams: keep the PVC of {name}, and run a repair after the \
                             decommission",
                            cleaning.pod.meta.name
                        ));
                    }
                    let state = super::ring::state(node.liveness, node.phase);
                    let netstats = own.and_then(|own| own.details.netstats.value());
                    let progress = netstats.and_then(Netstats::progress);
                    let progress = progress.map_or_default(|progress| format!(", {progress}"));
                    let why = format!(
                        "{} still lists {name} in its ring ({state}{progress})",
                        other.pod.meta.name
                    );
                    return Verdict::measured(why, netstats.and_then(Netstats::measure));
                }
            }
        }
    }
    match (unresponsive.first(), own.map(|own| &own.details.netstats)) {
        (Some(other), _) => Verdict::unknown(format!("{other} does not report its ring")),
        (None, Some(Known::Value(netstats))) if netstats.mode != "DECOMMISSIONED" => {
            Verdict::not_yet(format!("{name} is {}", netstats.mode))
        }
        (None, Some(Known::Unknown(why))) => {
            Verdict::unknown(format!("{name} does not report its mode ({why})"))
        }
        (None, Some(Known::Value(_)) | None) if probed_pods.is_empty() => {
            Verdict::unknown("no pod was queried")
        }
        (None, Some(Known::Value(_)) | None) => Verdict::Passes,
    }
}

/// Parses a load as nodetool prints it: "26.55 MiB".
fn bytes(load: &str) -> Option<u64> {
    let (number, unit) = load.split_once(' ')?;
    let unit = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB"]
        .iter()
        .position(|one| *one == unit)?;
    let (whole, rest) = number.split_once('.').unwrap_or((number, "0"));
    let scale = 1_u64.checked_shl(u32::try_from(unit).ok()? * 10)?;
    let tenth = rest.chars().next()?.to_digit(10)?;
    whole
        .parse::<u64>()
        .ok()?
        .checked_mul(scale)?
        .checked_add(scale / 10 * u64::from(tenth))
}

const SEED_REQUIREMENT: &str = "a starting node must reach a seed";

/// Returns an objection if a remaining node would have no seed left.
fn check_seeds(
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let set = request.workload;
    let is_removed = |seed: &String| {
        let ordinal = seed
            .split(['.', ':'])
            .next()
            .and_then(|name| set.ordinal_of(name));
        probed_pods
            .iter()
            .any(|one| !request.remains(one.pod) && belongs_to(seed, one.pod))
            || ordinal.is_some_and(|ordinal| ordinal >= set.ordinals().end)
    };
    let (mut dependent, mut unknown) = (Vec::new(), Vec::new());
    for other in probed_pods
        .iter()
        .filter(|other| request.remains(other.pod))
    {
        let name = other.pod.meta.name.as_str();
        match &other.details.info {
            Known::Value(info) => match &info.seeds {
                Known::Value(seeds)
                    if seeds.iter().all(is_removed)
                        && seeds.iter().any(|seed| belongs_to(seed, probed.pod)) =>
                {
                    dependent.push(name);
                }
                Known::Value(_) => {}
                Known::Unknown(why) => unknown.push((name, why)),
            },
            Known::Unknown(why) => unknown.push((name, why)),
        }
    }
    let mut found = Vec::new();
    if !dependent.is_empty() {
        let lists = agree(dependent.len(), "lists");
        let reason = format!(
            "{} {lists} {} as the only seed",
            few(&dependent),
            probed.pod.meta.name
        );
        found.push(
            Rule::Settings
                .permanent(reason)
                .requirement(SEED_REQUIREMENT)
                .fix(
                    "add a remaining node as a seed first (`seeds` in cassandra.yaml, \
                     CASSANDRA_SEEDS)",
                ),
        );
    }
    if let Some((name, why)) = unknown.first() {
        let reason = format!("the seeds of {name} are unknown ({why})");
        found.push(Rule::Seeds.unknown(reason).requirement(SEED_REQUIREMENT));
    }
    found
}

/// Whether a seed is the node of a pod: by address, by pod name, or by pod name and Service.
pub(super) fn belongs_to(seed: &str, pod: &Pod) -> bool {
    let host = match seed.rsplit_once(':') {
        // An IPv6 address contains colons; with a port it is in brackets.
        Some((host, port))
            if !host.contains(':') && port.bytes().all(|byte| byte.is_ascii_digit()) =>
        {
            host
        }
        _ => seed,
    };
    pod.is_host(host)
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn loads_are_parsed_as_nodetool_prints_them() {
        let read = ["512 bytes", "26.55 MiB", "1 GiB", "?", "x KiB"].map(bytes);
        assert_eq!(
            read,
            [Some(512), Some(27_787_261), Some(1 << 30), None, None]
        );
    }

    use super::*;

    #[test]
    fn a_seed_is_matched_by_address_and_by_name() {
        let mut pod = Pod {
            ip: Some("10.1.2.3".to_owned()),
            ..Pod::default()
        };
        pod.meta.name = "ca-2".to_owned();
        pod.meta.namespace = "shop".into();
        let cases = [
            ("ca-2.ca", true),
            ("ca-2.ca.shop.svc.cluster.local:7000", true),
            ("ca-2", true),
            ("10.1.2.3", true),
            ("10.1.2.3:7000", true),
            ("ca-2.ca.staging.svc.cluster.local:7000", false),
            ("ca-20.ca", false),
            ("ca", false),
            ("10.1.2.30", false),
            ("fd00::3", false),
        ];
        for (seed, expected) in cases {
            assert_eq!(belongs_to(seed, &pod), expected, "{seed}");
        }
    }
}
