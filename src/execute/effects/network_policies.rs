//! Finds `NetworkPolicies` that block the pods of this program: these have none of the StatefulSet's labels, and a dropped packet reports no
//! reason.

use std::collections::BTreeMap;

use itertools::Itertools;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{helper, selects};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::model::Namespace;
use crate::plan::RunId;

type Labels = BTreeMap<String, String>;

/// The label that selects a namespace by its name.
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

/// Names the policies that allow no connection from the helper pod of a run to a port of a member with these labels.
pub(crate) async fn blocking_helper_pod(
    cluster: &Cluster,
    namespace: &Namespace,
    run: &RunId,
    member: &Labels,
    port: u16,
) -> Result<Vec<String>, ClusterError> {
    let policies = cluster.namespaced(namespace).list().await?;
    Ok(blocking_policies(&policies, namespace.as_str(), (&helper::labels(run), member), port))
}

/// Names the policies that apply to the copy pods, as the end of an error message. Empty if there are none.
pub(super) async fn hint_for_copy_pods(cluster: &Cluster, namespace: &Namespace) -> String {
    let policies = match cluster.namespaced(namespace).list().await {
        Ok(policies) => policies,
        Err(error) => return format!("; it is unknown whether a NetworkPolicy blocks the pods that copy ({error})"),
    };
    let names = policies.iter().filter(|policy| isolates(policy, &Labels::new())).map(Stored::name).join(", ");
    if names.is_empty() {
        return names;
    }
    format!(
        "; NetworkPolicy {names} applies to the pods that copy: allow traffic between pods with the label \
         app.kubernetes.io/managed-by=kubectl-stateful"
    )
}

fn isolates(policy: &Stored<NetworkPolicy>, pod: &Labels) -> bool {
    selects(policy.spec.as_ref().and_then(|spec| spec.pod_selector.as_ref()), pod)
}

/// The policies that isolate one of the pods from the other. Policies add up: one that allows the connection is enough at each end.
fn blocking_policies(
    policies: &[Stored<NetworkPolicy>],
    namespace: &str,
    (from, to): (&Labels, &Labels),
    port: u16,
) -> Vec<String> {
    let isolating = |own: &Labels, other: &Labels, direction: Direction| -> Vec<String> {
        let selecting = policies.iter().filter(|policy| isolates(policy, own));
        let found = selecting.filter_map(|policy| Some((policy, direction.rules(policy)?))).collect_vec();
        let is_allowed = found.iter().flat_map(|(_, rules)| rules).any(|rule| rule.allows(namespace, other, port));
        if is_allowed { Vec::new() } else { found.iter().map(|(policy, _)| policy.name().to_owned()).collect() }
    };
    isolating(to, from, Direction::Ingress).into_iter().chain(isolating(from, to, Direction::Egress)).dedup().collect()
}

/// The values of `policyTypes`.
#[derive(Clone, Copy, PartialEq, Eq, strum::Display)]
enum Direction {
    Ingress,
    Egress,
}

impl Direction {
    /// The rules of a policy; `None` if it does not restrict this direction.
    fn rules(self, policy: &NetworkPolicy) -> Option<Vec<Rule<'_>>> {
        let NetworkPolicySpec { ingress, egress, policy_types, .. } = policy.spec.as_ref()?;
        let rules = match self {
            Self::Ingress => ingress
                .iter()
                .flatten()
                .map(|rule| Rule::new(rule.from.as_deref(), rule.ports.as_deref()))
                .collect_vec(),
            Self::Egress => {
                egress.iter().flatten().map(|rule| Rule::new(rule.to.as_deref(), rule.ports.as_deref())).collect_vec()
            }
        };
        let applies = match policy_types.as_deref().unwrap_or_default() {
            // Without types, a policy is for incoming connections, and for outgoing ones if it has rules for them.
            [] => self == Self::Ingress || !rules.is_empty(),
            types => types.contains(&self.to_string()),
        };
        applies.then_some(rules)
    }
}

/// A rule allows all peers and all ports, unless it lists them.
struct Rule<'p> {
    peers: &'p [NetworkPolicyPeer],
    ports: &'p [NetworkPolicyPort],
}

impl<'p> Rule<'p> {
    fn new(peers: Option<&'p [NetworkPolicyPeer]>, ports: Option<&'p [NetworkPolicyPort]>) -> Self {
        Self { peers: peers.unwrap_or_default(), ports: ports.unwrap_or_default() }
    }

    /// Ranges of addresses and named ports count as allowed: they are not looked up.
    fn allows(&self, namespace: &str, labels: &Labels, port: u16) -> bool {
        let own = BTreeMap::from([(NAMESPACE_LABEL.to_owned(), namespace.to_owned())]);
        let peer = |peer: &NetworkPolicyPeer| {
            selects(peer.namespace_selector.as_ref(), &own) && selects(peer.pod_selector.as_ref(), labels)
        };
        let includes = |one: &NetworkPolicyPort| match one.port {
            Some(IntOrString::Int(first)) => (first..=one.end_port.unwrap_or(first)).contains(&port.into()),
            Some(IntOrString::String(_)) | None => true,
        };
        (self.peers.is_empty() || self.peers.iter().any(peer))
            && (self.ports.is_empty() || self.ports.iter().any(includes))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    fn blocking_names(specs: &[Value]) -> Vec<String> {
        let policy = |(at, spec): (usize, &Value)| json!({"metadata": {"name": format!("p{at}")}, "spec": spec});
        let policies: Vec<Stored<NetworkPolicy>> =
            specs.iter().enumerate().map(policy).map(|one| Stored::decode(one).expect("a policy")).collect();
        let (helper, member) = (labels(&[("run", "1")]), labels(&[("app", "db")]));
        blocking_policies(&policies, "shop", (&helper, &member), 5432)
    }

    #[test]
    fn a_helper_pod_is_blocked_unless_a_policy_allows_it() {
        let db = json!({"matchLabels": {"app": "db"}});
        let own = json!({"podSelector": db, "ingress": [{"from": [{"podSelector": db}]}]});
        assert_eq!(blocking_names(&[]), [] as [&str; 0]);
        assert_eq!(blocking_names(std::slice::from_ref(&own)), ["p0"]);
        for fine in [
            json!({"podSelector": {}, "ingress": [{}]}),
            json!({"podSelector": db, "ingress": [{"from": [{"namespaceSelector": {}}], "ports": [{"port": 5432}]}]}),
            json!({"podSelector": db, "ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}]}),
            json!({"podSelector": db, "ingress": [{"ports": [{"port": 5000, "endPort": 6000}]}]}),
        ] {
            assert_eq!(blocking_names(&[own.clone(), fine.clone()]), [] as [&str; 0], "{fine}");
        }
        let other = json!({"podSelector": db, "ingress": [{"ports": [{"port": 9187}]}]});
        assert_eq!(blocking_names(&[own, other]), ["p0", "p1"]);
        assert_eq!(blocking_names(&[json!({"podSelector": {"matchLabels": {"app": "web"}}})]), [] as [&str; 0]);
        let closed = json!({"podSelector": {}, "policyTypes": ["Egress"]});
        assert_eq!(blocking_names(&[closed]), ["p0"]);
    }

    #[test]
    fn only_policies_that_require_no_label_apply_to_the_pods_that_copy() {
        let covered = |selector: Value| {
            isolates(&Stored::decode(json!({"spec": {"podSelector": selector}})).unwrap(), &Labels::new())
        };
        let expression = |operator: &str| json!({"matchExpressions": [{"key": "app", "operator": operator}]});
        assert!(covered(json!({})) && covered(expression("DoesNotExist")) && covered(expression("NotIn")));
        assert!(!covered(json!({"matchLabels": {"app": "db"}})) && !covered(expression("Exists")));
    }
}
