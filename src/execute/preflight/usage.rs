//! The resources of a pod or a PVC, as quotas and the scheduler count them. No I/O.
//! <https://kubernetes.io/docs/concepts/policy/resource-quotas/>

use std::collections::BTreeMap;

use serde_json::Value;

use super::needs::Kind;
use super::objects::has_ended;
use crate::execute::effects::elements;
use crate::model::parse_quantity;
use crate::phrase::quantity;

pub(super) const CPU: &str = "requests.cpu";
pub(super) const MEMORY: &str = "requests.memory";

/// Amounts by their names in a `ResourceQuota`: CPU in millicores, all others in their base unit.
#[derive(Clone, Default)]
pub(super) struct Usage(BTreeMap<String, u64>);

impl Usage {
    pub(super) fn of(kind: Kind, object: &Value) -> Self {
        match kind {
            Kind::Pod => Self::of_pod(object),
            Kind::Pvc => Self::of_claim(object),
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

    /// <https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/#resource-sharing-within-containers>
    fn of_pod(pod: &Value) -> Self {
        let mut total = Self::default();
        total.0.insert("count/pods".to_owned(), 1);
        if has_ended(pod) {
            return total;
        }
        total.0.insert("pods".to_owned(), 1);

        // An init container runs beside the sidecars that precede it.
        let spec = &pod["spec"];
        let mut during_init = Self::default();
        for container in elements(&spec["initContainers"]) {
            let mut own = Self::of_resources(&container["resources"]);
            if container["restartPolicy"] == "Always" {
                total.combine(&own, u64::saturating_add);
            } else {
                own.combine(&total, u64::saturating_add);
                during_init.combine(&own, u64::max);
            }
        }
        for container in elements(&spec["containers"]) {
            total.combine(
                &Self::of_resources(&container["resources"]),
                u64::saturating_add,
            );
        }
        total.combine(&during_init, u64::max);

        // Resources of the whole pod replace those of its containers.
        total.set_all("requests", &spec["resources"]["requests"]);
        total.set_all("limits", &spec["resources"]["limits"]);
        let mut overhead = Self::default();
        overhead.set_all("requests", &spec["overhead"]);
        total.combine(&overhead, u64::saturating_add);
        total
    }

    fn of_resources(resources: &Value) -> Self {
        let mut usage = Self::default();
        usage.set_all("limits", &resources["limits"]);
        // A limit is the default of its request.
        usage.set_all("requests", &resources["limits"]);
        usage.set_all("requests", &resources["requests"]);
        usage
    }

    fn of_claim(claim: &Value) -> Self {
        let spec = &claim["spec"];
        let mut usage = Self::default();
        usage.set_all("requests", &spec["resources"]["requests"]);
        usage.0.insert("persistentvolumeclaims".to_owned(), 1);
        if let Some(class) = spec["storageClassName"].as_str() {
            for (resource, amount) in usage.0.clone() {
                let of_class = format!("{class}.storageclass.storage.k8s.io/{resource}");
                usage.0.insert(of_class, amount);
            }
        }
        usage.0.insert("count/persistentvolumeclaims".to_owned(), 1);
        usage
    }

    fn set_all(&mut self, prefix: &str, quantities: &Value) {
        for (resource, value) in quantities.as_object().into_iter().flatten() {
            self.0.insert(
                format!("{prefix}.{resource}"),
                parse_amount(resource, value),
            );
        }
    }

    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        for (resource, amount) in &other.0 {
            let own = self.0.entry(resource.clone()).or_default();
            *own = operation(*own, *amount);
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
