//! The next pod of a member as admission would create it now. Its current pod may be older than a
//! `LimitRange` or a webhook.

use k8s_openapi::api::core::v1::{LimitRange, Pod};
use serde_json::{Value, json};

use super::Problem;
use super::needs::Kind;
use super::objects::{Objects, name_of};
use super::usage::{CPU, MEMORY, Usage, parse_amount};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::execute::effects::elements;
use crate::model::Namespace;
use crate::plan::Plan;

/// Appended to the name of a member, it gives an ordinal that no pod has.
const UNUSED_DIGITS: &str = "99999";

/// The annotation of a pod that has got defaults from a `LimitRange`.
const DEFAULTED: &str = "kubernetes.io/limit-ranger";

const CONTAINER_LISTS: [&str; 2] = ["initContainers", "containers"];

pub(super) struct Admitted {
    pub(super) pod: Value,
    /// Set if the pod is only an estimate.
    pub(super) doubt: Option<Problem>,
}

/// Asks the API server what it makes of the manifest of a member's next pod.
pub(super) async fn read(
    cluster: &Cluster,
    plan: &Plan,
    objects: &Objects,
    manifest: &Value,
) -> Admitted {
    // A dry run returns no object if its name is taken.
    let member = name_of(manifest);
    let mut renamed = manifest.clone();
    renamed["metadata"]["name"] = json!(format!("{member}{UNUSED_DIGITS}"));
    let pods = cluster.namespaced::<Pod>(&objects.namespace);
    let refusal = match pods.dry_run_create(&renamed).await {
        Ok(created) => {
            let mut pod = manifest.clone();
            pod["spec"] = created.json()["spec"].clone();
            return Admitted { pod, doubt: None };
        }
        Err(error) => error,
    };

    // Usually a quota has no room for both the current pod and the next one.
    let mut pod = objects.estimated_pod(manifest);
    let doubt = match Defaults::read(cluster, &objects.namespace).await {
        Ok(defaults) => {
            let current = objects.pod(member);
            if current.is_some_and(|current| current.annotation(DEFAULTED).is_some()) {
                reset_resources(&mut pod, manifest);
            }
            defaults.apply(&mut pod);
            Problem::Untestable("changes of new webhooks to the next pods".to_owned())
        }
        Err(error) => Problem::unread(plan, "LimitRanges", &error),
    };
    apply_refused_amounts(&mut pod, &refusal);
    Admitted {
        pod,
        doubt: Some(doubt),
    }
}

/// Whether the pod of a member requests more than its successor would. A pod keeps the defaults of
/// a `LimitRange` after that was corrected.
pub(in crate::execute) async fn is_oversized(
    cluster: &Cluster,
    plan: &Plan,
    pod: &Stored<Pod>,
) -> Result<bool, ClusterError> {
    let objects = Objects::read(cluster, plan, &[]).await?;
    let Some(set) = objects.set_of(pod.name()) else {
        return Ok(false);
    };
    let successor = read(cluster, plan, &objects, &set.next_pod(pod.name())).await;
    let next = Usage::of(Kind::Pod, &successor.pod);
    let current = Usage::of(Kind::Pod, pod.json());
    Ok(next.get(CPU) < current.get(CPU) || next.get(MEMORY) < current.get(MEMORY))
}

/// Gives a pod the amounts for which a quota has refused it. They include those of webhooks:
/// `exceeded quota: team, requested: pods=1,requests.cpu=2, used: ...`.
pub(super) fn apply_refused_amounts(pod: &mut Value, refusal: &ClusterError) {
    let message = refusal.to_string();
    let Some((_, rest)) = message.split_once(", requested: ") else {
        return;
    };
    let Some((amounts, _)) = rest.split_once(", used: ") else {
        return;
    };

    let estimate = Usage::of(Kind::Pod, pod);
    for (resource, amount) in amounts.split(',').filter_map(|pair| pair.split_once('=')) {
        let amount = json!(amount);
        if parse_amount(resource, &amount) != estimate.get(resource) {
            let (bound, name) = resource.split_once('.').unwrap_or(("requests", resource));
            pod["spec"]["resources"][bound][name] = amount;
        }
    }
}

/// Gives the containers of a pod the resources that they have in its manifest.
fn reset_resources(pod: &mut Value, manifest: &Value) {
    for list in CONTAINER_LISTS {
        for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
            let declared =
                elements(&manifest["spec"][list]).find(|other| other["name"] == container["name"]);
            if let Some(declared) = declared {
                container["resources"] = declared["resources"].clone();
            }
        }
    }
}

/// The entries for containers in the `LimitRanges` of a namespace.
/// <https://kubernetes.io/docs/concepts/policy/limit-range/>
pub(super) struct Defaults(Vec<Value>);

impl Defaults {
    pub(super) async fn read(
        cluster: &Cluster,
        namespace: &Namespace,
    ) -> Result<Self, ClusterError> {
        let mut entries = Vec::new();
        for range in cluster.namespaced::<LimitRange>(namespace).list().await? {
            entries.extend(elements(&range.json()["spec"]["limits"]).cloned());
        }
        entries.retain(|entry| entry["type"] == "Container");
        Ok(Self(entries))
    }

    pub(super) fn apply(&self, pod: &mut Value) {
        for list in CONTAINER_LISTS {
            for container in pod["spec"][list].as_array_mut().into_iter().flatten() {
                // A declared limit becomes the request before admission.
                let resources = &mut container["resources"];
                let limits = resources["limits"].clone();
                fill(&mut resources["requests"], &limits);
                for entry in &self.0 {
                    fill(&mut resources["limits"], &entry["default"]);
                    fill(&mut resources["requests"], &entry["defaultRequest"]);
                }
            }
        }
    }
}

fn fill(amounts: &mut Value, defaults: &Value) {
    for (resource, amount) in defaults.as_object().into_iter().flatten() {
        if amounts[resource].is_null() {
            amounts[resource] = amount.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_has_the_defaults_and_the_amounts_that_a_quota_reports() {
        let limited = json!({"resources": {"limits": {"cpu": "100m"}}});
        let mut pod = json!({"spec": {"containers": [limited, {}]}});
        Defaults(vec![json!({"defaultRequest": {"cpu": "2"}})]).apply(&mut pod);

        let refusal = ClusterError::Server {
            server: String::new(),
            action: String::new(),
            code: 403,
            message: "exceeded quota: q, requested: memory=1Gi,pods=1, used: pods=3".to_owned(),
            cause: None,
        };
        apply_refused_amounts(&mut pod, &refusal);
        let usage = Usage::of(Kind::Pod, &pod);
        assert_eq!(usage.get(CPU), 2100);
        assert_eq!(usage.get(MEMORY), 1 << 30);
    }
}
