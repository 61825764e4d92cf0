//! The resources of a pod or a PVC, as quotas and the scheduler count them. No I/O.
//! <https://kubernetes.io/docs/concepts/policy/resource-quotas/>

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::needs::Kind;
use super::objects::has_ended;
use crate::model::{Lifetime, parse_quantity, peak_amount};
use crate::phrase::quantity;

pub(super) const CPU: &str = "requests.cpu";
pub(super) const MEMORY: &str = "requests.memory";

/// The fields of a pod or a PVC that count. Others are not decoded, so that an invalid one in an
/// object that is yet to be admitted cannot hide its usage.
#[derive(Default, Deserialize)]
struct Object {
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    init_containers: Option<Vec<Container>>,
    containers: Option<Vec<Container>>,
    resources: Option<Resources>,
    overhead: Option<Quantities>,
    storage_class_name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    restart_policy: Option<String>,
    resources: Option<Resources>,
}

#[derive(Default, Deserialize)]
struct Resources {
    requests: Option<Quantities>,
    limits: Option<Quantities>,
}

type Quantities = BTreeMap<String, Value>;

/// Amounts by their names in a `ResourceQuota`: CPU in millicores, all others in their base unit.
#[derive(Clone, Default)]
pub(super) struct Usage(BTreeMap<String, u64>);

impl Usage {
    pub(super) fn of(kind: Kind, object: &Value) -> Self {
        // The API server accepts no object in which these fields have other types.
        let Object { spec } = Object::deserialize(object).unwrap_or_default();
        match kind {
            Kind::Pod if has_ended(object) => Self([("count/pods".to_owned(), 1)].into()),
            Kind::Pod => Self::of_pod(spec),
            Kind::Pvc => Self::of_claim(spec),
        }
    }

    /// The amount of a resource. In a quota, `cpu` is short for `requests.cpu`.
    pub(super) fn get(&self, resource: &str) -> u64 {
        let amount = self
            .0
            .get(resource)
            .or_else(|| self.0.get(&format!("requests.{resource}")));
        amount.copied().unwrap_or(0)
    }

    fn of_pod(spec: Spec) -> Self {
        let mut containers = Vec::new();
        for init in spec.init_containers.unwrap_or_default() {
            let lifetime = Lifetime::of_init_container(&init.restart_policy.unwrap_or_default());
            containers.push((lifetime, Self::of_container(init.resources)));
        }
        for app in spec.containers.unwrap_or_default() {
            containers.push((Lifetime::Pod, Self::of_container(app.resources)));
        }

        let mut total = Self::default();
        total.0.insert("count/pods".to_owned(), 1);
        total.0.insert("pods".to_owned(), 1);
        for resource in containers.iter().flat_map(|(_, usage)| usage.0.keys()) {
            let amounts = containers
                .iter()
                .map(|(lifetime, usage)| (*lifetime, usage.get(resource)));
            total
                .0
                .entry(resource.clone())
                .or_insert_with(|| peak_amount(amounts).unwrap_or(0));
        }

        // Resources of the whole pod replace those of its containers.
        let Resources { requests, limits } = spec.resources.unwrap_or_default();
        total.set_all("requests", requests);
        total.set_all("limits", limits);
        for (resource, overhead) in spec.overhead.unwrap_or_default() {
            let request = total.0.entry(format!("requests.{resource}")).or_default();
            *request = request.saturating_add(parse_amount(&resource, &overhead));
        }
        total
    }

    fn of_container(resources: Option<Resources>) -> Self {
        let Resources { requests, limits } = resources.unwrap_or_default();
        let mut usage = Self::default();
        usage.set_all("limits", limits.clone());
        // A limit is the default of its request.
        usage.set_all("requests", limits);
        usage.set_all("requests", requests);
        usage
    }

    fn of_claim(spec: Spec) -> Self {
        let mut usage = Self::default();
        usage.set_all("requests", spec.resources.unwrap_or_default().requests);
        usage.0.insert("persistentvolumeclaims".to_owned(), 1);
        if let Some(class) = spec.storage_class_name {
            for (resource, amount) in usage.0.clone() {
                let of_class = format!("{class}.storageclass.storage.k8s.io/{resource}");
                usage.0.insert(of_class, amount);
            }
        }
        usage.0.insert("count/persistentvolumeclaims".to_owned(), 1);
        usage
    }

    fn set_all(&mut self, prefix: &str, quantities: Option<Quantities>) {
        for (resource, value) in quantities.unwrap_or_default() {
            let amount = parse_amount(&resource, &value);
            self.0.insert(format!("{prefix}.{resource}"), amount);
        }
    }
}

fn is_cpu(resource: &str) -> bool {
    matches!(resource, "cpu" | CPU | "limits.cpu")
}

/// Parses a quantity to the unit of [`Usage`]. A missing one is 0.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and the API server refuses negative amounts"
)]
pub(super) fn parse_amount(resource: &str, value: &Value) -> u64 {
    let number = value.as_str().and_then(parse_quantity).unwrap_or(0.0);
    let factor = if is_cpu(resource) { 1000.0 } else { 1.0 };
    (number * factor).round() as u64
}

/// Formats an amount as an exact quantity.
pub(super) fn format_amount(resource: &str, amount: u64) -> String {
    if is_cpu(resource) {
        format!("{amount}m")
    } else if amount > 0 && (resource.ends_with("memory") || resource.ends_with("storage")) {
        quantity(amount)
    } else {
        amount.to_string()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_requests_the_most_that_its_containers_need_at_one_time() {
        let sidecar = json!({"restartPolicy": "Always", "resources": {"limits": {"cpu": "100m"}}});
        let init = json!({"resources": {"requests": {"cpu": "2", "memory": "1Mi"}}});
        let server = json!({"resources": {"requests": {"cpu": "1", "memory": "1Gi"}}});
        let pod = json!({"spec": {"initContainers": [sidecar, init], "containers": [server]}});

        let usage = Usage::of(Kind::Pod, &pod);
        assert_eq!(usage.get("cpu"), 2100);
        assert_eq!(usage.get(MEMORY), 1 << 30);
        assert_eq!(usage.get("pods"), 1);
    }
}
