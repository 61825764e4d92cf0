//! A helper pod whose image has no shell is created again with the next one of its plan. Only a
//! start shows that, unless a container with the image runs.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::elements;
use crate::cluster::Stored;

/// The variable with the number of images that were given up. The image of a pod does not show
/// that, because admission may rewrite it.
const ATTEMPT: &str = "KUBECTL_STATEFUL_ATTEMPT";

/// Whether a pod has failed because a container could not start its command.
pub(super) fn lacks_shell(pod: &Stored<Pod>) -> bool {
    let status = &pod.json()["status"];
    let mut containers =
        elements(&status["initContainerStatuses"]).chain(elements(&status["containerStatuses"]));
    containers.any(|container| container["state"]["terminated"]["reason"] == "StartError")
}

pub(super) fn attempt_of(pod: &Stored<Pod>) -> usize {
    let containers = elements(&pod.json()["spec"]["containers"]);
    let mut variables = containers.flat_map(|container| elements(&container["env"]));
    let found = variables.find(|variable| variable["name"] == ATTEMPT);
    found
        .and_then(|variable| variable["value"].as_str()?.parse().ok())
        .unwrap_or(0)
}

/// Gives all containers of a manifest the image of an attempt. That of the first one stays.
pub(super) fn set_attempt(manifest: &mut Value, spare_images: &[String], attempt: usize) {
    let Some(image) = attempt.checked_sub(1).and_then(|at| spare_images.get(at)) else {
        return;
    };
    for list in ["initContainers", "containers"] {
        let containers = manifest["spec"].get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let variable = json!({"name": ATTEMPT, "value": attempt.to_string()});
            container["image"] = json!(image);
            container["env"] = elements(&container["env"])
                .cloned()
                .chain([variable])
                .collect();
        }
    }
}
