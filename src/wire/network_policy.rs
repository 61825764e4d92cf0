//! NetworkPolicies.

use serde::{Deserialize, Serialize};

use super::meta::{LabelSelector, ObjectMeta};
use super::scalar::IntOrString;
use super::{Ignored, Object};
use crate::model::{self, Resource, Snapshot};

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct NetworkPolicy {
    #[prost(message, optional, tag = "1")]
    metadata: Option<ObjectMeta>,
    #[prost(message, optional, tag = "2")]
    spec: Option<Spec>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    #[prost(message, optional, tag = "1")]
    pod_selector: Option<LabelSelector>,
    #[prost(message, repeated, tag = "2")]
    ingress: Vec<Ingress>,
    #[prost(message, repeated, tag = "3")]
    egress: Vec<Egress>,
    #[prost(string, repeated, tag = "4")]
    policy_types: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Ingress {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<Ports>,
    #[prost(message, repeated, tag = "2")]
    from: Vec<Peer>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Egress {
    #[prost(message, repeated, tag = "1")]
    ports: Vec<Ports>,
    #[prost(message, repeated, tag = "2")]
    to: Vec<Peer>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Ports {
    #[prost(string, optional, tag = "1")]
    protocol: Option<String>,
    #[prost(message, optional, tag = "2")]
    port: Option<IntOrString>,
    #[prost(int32, optional, tag = "3")]
    end_port: Option<i32>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Peer {
    #[prost(message, optional, tag = "1")]
    pod_selector: Option<LabelSelector>,
    #[prost(message, optional, tag = "2")]
    namespace_selector: Option<LabelSelector>,
    #[prost(message, optional, tag = "3")]
    ip_block: Option<Ignored>,
}

impl Object for NetworkPolicy {
    type Api = k8s_openapi::api::networking::v1::NetworkPolicy;
    const RESOURCE: Resource = Resource::NetworkPolicies;

    fn store(self, snapshot: &mut Snapshot) {
        let Spec {
            pod_selector,
            ingress,
            egress,
            policy_types,
        } = self.spec.unwrap_or_default();
        // Without types, a policy is for incoming connections, and for outgoing ones if it has
        // rules for them.
        let has = |kind, default| {
            if policy_types.is_empty() {
                default
            } else {
                policy_types.iter().any(|one| one == kind)
            }
        };
        snapshot.network_policies.push(model::NetworkPolicy {
            meta: self.metadata.unwrap_or_default().into(),
            pods: pod_selector.unwrap_or_default().into(),
            ingress: has("Ingress", true).then(|| {
                ingress
                    .into_iter()
                    .map(|one| rule(one.from, &one.ports))
                    .collect()
            }),
            egress: has("Egress", !egress.is_empty()).then(|| {
                egress
                    .into_iter()
                    .map(|one| rule(one.to, &one.ports))
                    .collect()
            }),
        });
    }
}

fn rule(peers: Vec<Peer>, ports: &[Ports]) -> model::PolicyRule {
    let range = |ports: &Ports| match ports
        .port
        .as_ref()
        .and_then(|port| port.to_text().parse().ok())
    {
        Some(first) => {
            first
                ..=ports
                    .end_port
                    .and_then(|last| u16::try_from(last).ok())
                    .unwrap_or(first)
        }
        None => 0..=u16::MAX,
    };
    let ranges = |protocol| {
        let listed = ports
            .iter()
            .filter(|one| one.protocol.as_deref().unwrap_or("TCP") == protocol)
            .map(range);
        listed
            .chain(ports.is_empty().then_some(0..=u16::MAX))
            .collect()
    };
    let peer = |peer: Peer| model::Peer {
        namespaces: peer
            .namespace_selector
            .or(peer.ip_block.map(|_| LabelSelector::default()))
            .map(Into::into),
        pods: peer.pod_selector.unwrap_or_default().into(),
    };
    model::PolicyRule {
        peers: peers.into_iter().map(peer).collect(),
        tcp: ranges("TCP"),
        udp: ranges("UDP"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn policies(specs: &[Value]) -> Vec<model::NetworkPolicy> {
        let mut snapshot = Snapshot::default();
        for (at, spec) in specs.iter().enumerate() {
            let policy = json!({"metadata": {"name": format!("p{at}")}, "spec": spec});
            crate::wire::read_json::<NetworkPolicy>(policy, &mut snapshot).unwrap();
        }
        snapshot.network_policies
    }

    fn blocking_names(specs: &[Value]) -> Vec<String> {
        let member = [("app".to_owned(), "db".to_owned())].into();
        model::blocking_connection(&policies(specs), &[].into(), &member, 5432)
            .into_iter()
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn a_connection_is_blocked_unless_a_policy_allows_it() {
        let db = json!({"matchLabels": {"app": "db"}});
        let own = json!({"podSelector": db, "ingress": [{"from": [{"podSelector": db}]}]});
        assert_eq!(blocking_names(&[]), [] as [&str; 0]);
        assert_eq!(blocking_names(std::slice::from_ref(&own)), ["p0"]);
        for fine in [
            json!({"podSelector": {}, "ingress": [{}]}),
            json!({
                "podSelector": db,
                "ingress": [{"from": [{"namespaceSelector": {}}], "ports": [{"port": 5432}]}],
            }),
            json!({
                "podSelector": db,
                "ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}],
            }),
            json!({"podSelector": db, "ingress": [{"ports": [{"port": 5000, "endPort": 6000}]}]}),
        ] {
            assert_eq!(
                blocking_names(&[own.clone(), fine.clone()]),
                [] as [&str; 0],
                "{fine}"
            );
        }
        let other = json!({"podSelector": db, "ingress": [{"ports": [{"port": 9187}]}]});
        assert_eq!(blocking_names(&[own, other]), ["p0", "p1"]);
        assert_eq!(
            blocking_names(&[json!({"podSelector": {"matchLabels": {"app": "web"}}})]),
            [] as [&str; 0]
        );
        let closed = json!({"podSelector": {}, "policyTypes": ["Egress"]});
        assert_eq!(blocking_names(&[closed]), ["p0"]);
    }

    #[test]
    fn dns_needs_udp_to_another_namespace() {
        let is_blocked = |rule: Value| {
            !model::blocking_dns(&policies(&[json!({"egress": [rule]})]), &[].into()).is_empty()
        };
        assert!(
            is_blocked(json!({"ports": [{"port": 53}]}))
                && is_blocked(json!({"to": [{"podSelector": {}}]}))
        );
        assert!(!is_blocked(
            json!({"ports": [{"port": 53, "protocol": "UDP"}]})
        ));
        assert!(!is_blocked(json!({"to": [{"namespaceSelector": {}}]})));
    }
}
