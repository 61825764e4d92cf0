//! Finds `NetworkPolicies` that may block the connection between the copy pods: a dropped packet reports no reason.

use serde_json::Value;

use super::RelocationContext;
use crate::cluster::{Address, Cluster};

impl Cluster {
    /// Names the policies that apply to the copy pods, as the end of an error message. Empty if there are none.
    pub(super) async fn network_policy_hint(&self, context: &RelocationContext<'_>) -> String {
        let list = Address::new("/apis/networking.k8s.io/v1", &context.workload.namespace, "networkpolicies", None);
        let policies = match self.list_all(&list).await {
            Ok(policies) => policies,
            Err(error) => {
                return format!("; it is unknown whether a NetworkPolicy blocks the pods that copy ({error})");
            }
        };
        let names: Vec<&str> = policies.iter().filter(|policy| covers(policy)).filter_map(name).collect();
        if names.is_empty() {
            return String::new();
        }
        format!(
            "; NetworkPolicy {} applies to the pods that copy: allow traffic between pods with the label \
             app.kubernetes.io/managed-by=kubectl-stateful",
            names.join(", ")
        )
    }
}

fn name(policy: &Value) -> Option<&str> {
    policy.pointer("/metadata/name")?.as_str()
}

/// Whether a policy selects pods without the labels of any application.
fn covers(policy: &Value) -> bool {
    let selector = &policy["spec"]["podSelector"];
    let labels = selector["matchLabels"].as_object().is_some_and(|labels| !labels.is_empty());
    let lacks = |one: &Value| matches!(one["operator"].as_str(), Some("NotIn" | "DoesNotExist"));
    !labels && selector["matchExpressions"].as_array().is_none_or(|all| all.iter().all(lacks))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_policies_that_require_no_label_apply_to_the_pods_that_copy() {
        let covered = |selector: Value| covers(&json!({"spec": {"podSelector": selector}}));
        let expression = |operator: &str| json!({"matchExpressions": [{"key": "app", "operator": operator}]});
        assert!(covered(json!({})) && covered(expression("DoesNotExist")) && covered(expression("NotIn")));
        assert!(!covered(json!({"matchLabels": {"app": "db"}})) && !covered(expression("Exists")));
    }
}
