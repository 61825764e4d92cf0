//! NetworkPolicies, and the connections that they block. What is not looked up counts as allowed:
//! address ranges and named ports.

use std::ops::RangeInclusive;

use itertools::Itertools;

use super::{Labels, Meta, Selector};

/// The only label of a namespace that is known without reading it.
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

/// The usual port of the cluster's DNS pods, and that of Red Hat's distribution.
const DNS_PORTS: [u16; 2] = [53, 5353];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NetworkPolicy {
    pub meta: Meta,
    /// The pods that it isolates.
    pub pods: Selector,
    /// The allowed incoming connections; `None` if it does not restrict them.
    pub ingress: Option<Vec<PolicyRule>>,
    /// The same for outgoing ones.
    pub egress: Option<Vec<PolicyRule>>,
}

/// A rule allows all peers, unless it lists some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyRule {
    pub peers: Vec<Peer>,
    pub tcp: Vec<RangeInclusive<u16>>,
    pub udp: Vec<RangeInclusive<u16>>,
}

/// The pods at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// `None` for the namespace of the policy.
    pub namespaces: Option<Selector>,
    pub pods: Selector,
}

impl Peer {
    fn may_be_in(&self, namespace: &str) -> bool {
        let name = self
            .namespaces
            .as_ref()
            .and_then(|selector| selector.labels.get(NAMESPACE_LABEL));
        name.is_none_or(|name| name == namespace)
    }
}

impl PolicyRule {
    fn has_peer(&self, is_wanted: impl Fn(&Peer) -> bool) -> bool {
        self.peers.is_empty() || self.peers.iter().any(is_wanted)
    }
}

/// The names of the policies of a namespace that allow no TCP connection between two of its pods.
pub fn blocking_connection<'p>(
    policies: &'p [NetworkPolicy],
    from: &Labels,
    to: &Labels,
    port: u16,
) -> Vec<&'p str> {
    let allows = |rule: &PolicyRule, other: &Labels| {
        rule.has_peer(|peer| {
            peer.may_be_in(policies[0].meta.namespace.as_str()) && peer.pods.matches(other)
        }) && rule.tcp.iter().any(|ports| ports.contains(&port))
    };
    let incoming = blocking(
        policies,
        to,
        |policy| policy.ingress.as_deref(),
        |rule| allows(rule, from),
    );
    let outgoing = blocking(
        policies,
        from,
        |policy| policy.egress.as_deref(),
        |rule| allows(rule, to),
    );
    incoming.into_iter().chain(outgoing).unique().collect()
}

/// The names of the policies of a namespace that keep one of its pods from the DNS server, which
/// runs in another one.
pub fn blocking_dns<'p>(policies: &'p [NetworkPolicy], pod: &Labels) -> Vec<&'p str> {
    let allows = |rule: &PolicyRule| {
        rule.has_peer(|peer| peer.namespaces.is_some())
            && rule
                .udp
                .iter()
                .any(|ports| DNS_PORTS.iter().any(|port| ports.contains(port)))
    };
    blocking(policies, pod, |policy| policy.egress.as_deref(), allows)
}

/// Policies add up: one rule of any that selects the pod is enough.
fn blocking<'p>(
    policies: &'p [NetworkPolicy],
    pod: &Labels,
    rules: impl Fn(&'p NetworkPolicy) -> Option<&'p [PolicyRule]>,
    allows: impl Fn(&PolicyRule) -> bool,
) -> Vec<&'p str> {
    let isolating = || {
        policies
            .iter()
            .filter(|policy| policy.pods.matches(pod) && rules(policy).is_some())
    };
    if isolating().filter_map(&rules).flatten().any(allows) {
        return Vec::new();
    }
    isolating()
        .map(|policy| policy.meta.name.as_str())
        .collect()
}
