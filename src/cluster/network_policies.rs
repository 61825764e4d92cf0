//! Finds `NetworkPolicies` that block a helper pod's connection to a member: the helper pod has none of the StatefulSet's labels.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::helper::labels;
use super::{Address, Cluster, ClusterError};
use crate::model::{Namespace, Selector};
use crate::plan::RunId;
use crate::wire::LabelSelector;

type Labels = BTreeMap<String, String>;

/// The label that selects a namespace by its name.
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

#[derive(Deserialize)]
struct Policy {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    #[serde(default)]
    pod_selector: LabelSelector,
    #[serde(default)]
    policy_types: Vec<String>,
    #[serde(default)]
    ingress: Vec<Rule>,
    #[serde(default)]
    egress: Vec<Rule>,
}

/// A rule allows all peers and all ports, unless it lists them.
#[derive(Deserialize)]
struct Rule {
    #[serde(default, alias = "from", alias = "to")]
    peers: Vec<PolicyPeer>,
    #[serde(default)]
    ports: Vec<Port>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PolicyPeer {
    pod_selector: Option<LabelSelector>,
    namespace_selector: Option<LabelSelector>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Port {
    /// A number or a name.
    port: Option<serde_json::Value>,
    end_port: Option<u16>,
}

impl Cluster {
    /// Names the policies that allow no connection from the helper pod of a run to a port of a member with these labels.
    ///
    /// # Errors
    /// If the policies cannot be read.
    pub(crate) async fn policies_blocking_helper_pod(
        &self,
        namespace: &Namespace,
        run: &RunId,
        member: &Labels,
        port: u16,
    ) -> Result<Vec<String>, ClusterError> {
        let list = Address::new("/apis/networking.k8s.io/v1", namespace, "networkpolicies", None);
        let read = |policy| serde_json::from_value(policy).map_err(|error| ClusterError::Malformed(error.to_string()));
        let policies: Vec<Policy> = self.list_all(&list).await?.into_iter().map(read).collect::<Result<_, _>>()?;
        Ok(blocking_policies(&policies, namespace.as_str(), (&labels(run), member), port))
    }
}

/// The policies that isolate one of the pods from the other. Policies add up: one that allows the connection is enough at each end.
fn blocking_policies(policies: &[Policy], namespace: &str, (from, to): (&Labels, &Labels), port: u16) -> Vec<String> {
    let isolating = |own: &Labels, other: &Labels, kind: &str, rules: fn(&Spec) -> &[Rule]| -> Vec<String> {
        let isolates = |policy: &&Policy| policy.spec.applies(kind) && selector(&policy.spec.pod_selector).matches(own);
        let found: Vec<&Policy> = policies.iter().filter(isolates).collect();
        let is_allowed =
            found.iter().flat_map(|policy| rules(&policy.spec)).any(|rule| rule.allows(namespace, other, port));
        let names = found.iter().map(|policy| policy.metadata.name.clone());
        if is_allowed { Vec::new() } else { names.collect() }
    };
    let mut names = isolating(to, from, "Ingress", |spec| &spec.ingress);
    names.extend(isolating(from, to, "Egress", |spec| &spec.egress));
    names.dedup();
    names
}

fn selector(raw: &LabelSelector) -> Selector {
    raw.clone().into()
}

impl Spec {
    /// Without types, a policy is for incoming connections, and for outgoing ones if it has rules for them.
    fn applies(&self, kind: &str) -> bool {
        match self.policy_types.as_slice() {
            [] => kind == "Ingress" || !self.egress.is_empty(),
            types => types.iter().any(|one| one == kind),
        }
    }
}

impl Rule {
    /// Ranges of addresses and named ports count as allowed: they are not looked up.
    fn allows(&self, namespace: &str, labels: &Labels, port: u16) -> bool {
        let own = BTreeMap::from([(NAMESPACE_LABEL.to_owned(), namespace.to_owned())]);
        let peer = |peer: &PolicyPeer| {
            peer.namespace_selector.as_ref().is_none_or(|required| selector(required).matches(&own))
                && peer.pod_selector.as_ref().is_none_or(|required| selector(required).matches(labels))
        };
        let includes = |one: &Port| match one.port.as_ref().and_then(serde_json::Value::as_u64) {
            Some(first) => (first..=one.end_port.map_or(first, u64::from)).contains(&u64::from(port)),
            None => true,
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
        let policies: Vec<Policy> =
            specs.iter().enumerate().map(policy).map(|one| serde_json::from_value(one).expect("a policy")).collect();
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
}
