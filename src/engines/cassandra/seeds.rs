//! The seeds of `cassandra.yaml`, which a node contacts when it starts.

use super::topology::ProbedPod;
use crate::engine::RemovalRequest;
use crate::model::{Known, Objection, Pod, Rule};
use crate::phrase::{agree, few};

const REQUIREMENT: &str = "a starting node must reach a seed";

/// Returns an objection if a remaining node would have no seed left.
pub(super) fn objections(
    probed: &ProbedPod<'_>,
    probed_pods: &[ProbedPod<'_>],
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let set = request.workload;
    let is_removed = |seed: &String| {
        let ordinal = seed.split(['.', ':']).next().and_then(|name| set.ordinal_of(name));
        probed_pods.iter().any(|one| !request.remains(one.pod) && belongs_to(seed, one.pod))
            || ordinal.is_some_and(|ordinal| ordinal >= set.ordinals().end)
    };
    let (mut dependent, mut unknown) = (Vec::new(), Vec::new());
    for other in probed_pods.iter().filter(|other| request.remains(other.pod)) {
        let name = other.pod.meta.name.as_str();
        match &other.info {
            Known::Value(info) => match &info.seeds {
                Known::Value(seeds)
                    if seeds.iter().all(is_removed) && seeds.iter().any(|seed| belongs_to(seed, probed.pod)) =>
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
        let measured = format!("{} {lists} {} as the only seed", few(&dependent), probed.pod.meta.name);
        found.push(
            Rule::Settings
                .permanent(measured)
                .limit(REQUIREMENT)
                .hint("add a remaining node as a seed first (`seeds` in cassandra.yaml, CASSANDRA_SEEDS)"),
        );
    }
    if let Some((name, why)) = unknown.first() {
        let measured = format!("the seeds of {name} are unknown ({why})");
        found.push(Rule::Seeds.unknown(measured).limit(REQUIREMENT));
    }
    found
}

/// Whether a seed is the node of a pod: by address, by pod name, or by pod name and Service.
fn belongs_to(seed: &str, pod: &Pod) -> bool {
    let host = match seed.rsplit_once(':') {
        // An IPv6 address contains colons; with a port it is in brackets.
        Some((host, port)) if !host.contains(':') && port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => seed,
    };
    pod.is_host(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_is_matched_by_address_and_by_name() {
        let mut pod = Pod { ip: Some("10.1.2.3".to_owned()), ..Pod::default() };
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
