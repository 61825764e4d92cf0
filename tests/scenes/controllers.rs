//! The controllers of a scene. They act immediately, and do only this:
//!
//! - Each ordinal of a StatefulSet has a ready pod and the PVCs of its templates (`volumes.rs`).
//!   Pods above `spec.replicas` are deleted; PVCs are kept. A deleted pod is recreated with a new
//!   uid and the update revision. A pod without a controller is adopted.
//! - If a `ControllerRevision` has the template of its StatefulSet, it is the update revision.
//! - Pods run on the nodes in turn (`nodes.rs`).
//! - A Service with a selector has an EndpointSlice with its pods.
//! - A PDB counts its ready pods and the allowed disruptions.
//! - A `ConfigMap` whose owner is a StatefulSet that does not exist is deleted.
//!
//! There are no rollouts and no other garbage collection. Pods are scheduled only if a scene asks
//! for it (`scheduler.rs`). Only then does an explicit `OrderedReady`, or a pod that is refused,
//! delay the creation and deletion of other pods.

use std::ops::Range;

use serde_json::{Value, json};

use super::cluster::{Cluster, Kind, Kubernetes, is_terminating};

const REVISION: &str = "controller-revision-hash";

/// The start time of all pods and conditions.
pub(crate) const START: &str = "2026-01-01T00:00:00Z";

pub(crate) fn is_helper(pod: &Value) -> bool {
    pod["metadata"]["annotations"]["kubectl-stateful.io/operation"].is_string()
}

impl Cluster {
    /// Brings all objects to their desired state.
    pub(crate) fn reconcile(&mut self) {
        while self.has_changed() {
            self.observe_servers();
            self.reconcile_all();
        }
    }

    fn reconcile_all(&mut self) {
        if self.all("nodes").is_empty() {
            self.make_node("node-1");
        }
        for pod in self.names("pods", is_terminating) {
            self.stop_pod(&pod);
        }
        if self.has_scheduler {
            self.bind_volumes();
            self.schedule();
            self.finish_volume_helpers();
        } else {
            self.reclaim_volumes();
            self.bind_fenced_volumes();
            for pod in self.names("pods", |pod| pod["spec"]["nodeName"].is_null()) {
                self.select_node(&pod);
            }
        }
        if self.helper_log.is_some() {
            for pod in self.names("pods", |pod| {
                is_helper(pod) && pod["status"]["phase"] != "Running"
            }) {
                self.change(
                    &format!("pods/{pod}"),
                    json!({"status": {"phase": "Running"}}),
                );
            }
        }
        self.expand_volumes();
        let sets: Vec<Value> = self.all("statefulsets").into_iter().cloned().collect();
        for set in &sets {
            if !is_terminating(set) && !set["status"]["updateRevision"].is_null() {
                self.reconcile_pods(set);
            }
            self.reconcile_status(set);
        }
        self.collect_garbage(&sets);
        let pdbs: Vec<Value> = self
            .all("poddisruptionbudgets")
            .into_iter()
            .cloned()
            .collect();
        for pdb in &pdbs {
            self.reconcile_pdb(pdb, &sets);
        }
        let services: Vec<Value> = self.all("services").into_iter().cloned().collect();
        for service in services
            .iter()
            .filter(|service| service["spec"]["selector"].is_object())
        {
            self.reconcile_endpoints(service);
        }
    }

    fn collect_garbage(&mut self, sets: &[Value]) {
        let has_lost_owner = |object: &Value| {
            let owner = &object["metadata"]["ownerReferences"][0];
            let is_owner = |set: &Value| set["metadata"]["uid"] == owner["uid"];
            owner["kind"] == "StatefulSet" && !sets.iter().any(is_owner)
        };
        for name in self.names("configmaps", has_lost_owner) {
            self.remove(&format!("configmaps/{name}"));
        }
    }

    /// Deletes a pod of a StatefulSet, which cannot be created again because of a quota.
    pub(crate) fn delete_pod_permanently(&mut self, set: &str, ordinal: u32) {
        self.max_pods = self.all("pods").len() - 1;
        self.remove(&format!("pods/{set}-{ordinal}"));
    }

    fn reconcile_pods(&mut self, set: &Value) {
        let first = set["spec"]["ordinals"]["start"]
            .as_u64()
            .unwrap_or_default();
        let desired = first..first + set["spec"]["replicas"].as_u64().unwrap_or(1);
        self.adopt_orphans(set, desired.clone());
        let is_ordered = self.has_scheduler && set["spec"]["podManagementPolicy"] == "OrderedReady";
        let is_complete = self.create_pods(set, desired.clone(), is_ordered);
        if !is_complete && self.has_scheduler {
            return;
        }

        let ordinal_of = |pod: &String| pod.rsplit('-').next()?.parse::<u64>().ok();
        let mut surplus = self.pods_of(set);
        surplus.retain(|pod| ordinal_of(pod).is_none_or(|ordinal| !desired.contains(&ordinal)));
        surplus.sort_by_key(ordinal_of);
        while let Some(pod) = surplus.pop() {
            // OrderedReady deletes a pod that is not ready only if no lower one is like that.
            let works = |pod: &String| self.find(&format!("pods/{pod}")).is_some_and(is_ready);
            if is_ordered && !works(&pod) && !surplus.iter().all(works) {
                return;
            }
            self.remove(&format!("pods/{pod}"));
        }
    }

    /// Returns whether the controller gets past the last ordinal. Even with Parallel, it works in
    /// batches of 1, 2, 4 and so on, and stops after a batch in which a creation has failed.
    fn create_pods(&mut self, set: &Value, ordinals: Range<u64>, is_ordered: bool) -> bool {
        let mut has_failed = false;
        for (position, ordinal) in (1_u64..).zip(ordinals) {
            if has_failed && position.is_power_of_two() && self.has_scheduler {
                return false;
            }
            let pod = format!("{}-{ordinal}", name_of(set));
            let path = format!("pods/{pod}");
            let needs_pvcs = match self.find(&path) {
                None => true,
                Some(found) if has_ended(found) => self.kubernetes == Kubernetes::V1_29,
                Some(found) => found["status"]["phase"] == "Pending",
            };
            let has_pvcs =
                !(self.has_scheduler && needs_pvcs) || self.ensure_pending_pvcs(set, &pod);
            if has_pvcs && self.find(&path).is_none() {
                self.make_pod(set, &pod, ordinal);
                has_failed |= self.find(&path).is_none();
            }
            if is_ordered && !self.find(&path).is_some_and(is_ready) {
                return false;
            }
        }
        !has_failed
    }

    /// The controller adopts all at once, but none that is terminating.
    fn adopt_orphans(&mut self, set: &Value, ordinals: Range<u64>) {
        for ordinal in ordinals {
            let path = format!("pods/{}-{ordinal}", name_of(set));
            let is_adopted = self.find(&path).is_some_and(|pod| {
                pod["metadata"]["ownerReferences"].is_null()
                    && has_labels(&pod["metadata"], &set["spec"]["selector"]["matchLabels"])
                    && !is_terminating(pod)
            });
            if is_adopted {
                let owned = json!({"metadata": {"ownerReferences": [controller(set)]}});
                self.change(&path, owned);
            }
        }
    }

    fn pods_of(&self, set: &Value) -> Vec<String> {
        self.names("pods", |pod| {
            pod["metadata"]["ownerReferences"][0] == controller(set)
        })
    }

    /// Returns the sorted names of some objects of a resource.
    pub(crate) fn names(&self, resource: &str, predicate: impl Fn(&Value) -> bool) -> Vec<String> {
        self.all(resource)
            .into_iter()
            .filter(|object| predicate(object))
            .map(|object| name_of(object).to_owned())
            .collect()
    }

    /// The node of an ordinal.
    fn node_of(&self, ordinal: u64) -> String {
        let nodes = self.all("nodes");
        let turn = usize::try_from(ordinal).expect("a small ordinal") % nodes.len();
        name_of(nodes[turn]).to_owned()
    }

    fn make_pod(&mut self, set: &Value, name: &str, ordinal: u64) {
        let template = &set["spec"]["template"];
        let turn = if self.spreads_pods {
            self.all("pods").len() as u64
        } else {
            ordinal
        };
        let node = self.node_of(turn);
        let mut spec = template["spec"].clone();
        let mut volumes = spec["volumes"].as_array().cloned().unwrap_or_default();
        for desired in set["spec"]["volumeClaimTemplates"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let pvc = format!("{}-{name}", name_of(desired));
            self.make_pvc(set, desired, &pvc, &node);
            volumes.push(
                json!({"name": name_of(desired), "persistentVolumeClaim": {"claimName": pvc}}),
            );
        }
        let mut labels = template["metadata"]["labels"].clone();
        labels[REVISION] = set["status"]["updateRevision"].clone();
        labels["statefulset.kubernetes.io/pod-name"] = json!(name);
        let running = |container: &Value| {
            json!({
                "name": container["name"],
                "image": container["image"],
                "ready": true,
                "restartCount": 0,
                "state": {"running": {"startedAt": START}},
            })
        };
        let containers: Vec<Value> = spec["containers"]
            .as_array()
            .into_iter()
            .flatten()
            .map(running)
            .collect();
        let placement = json!({
            "nodeName": node,
            "hostname": name,
            "subdomain": set["spec"]["serviceName"],
            "volumes": volumes,
        });
        super::cluster::merge(&mut spec, &placement);
        let mut pod = json!({
            "metadata": {"name": name, "labels": labels, "ownerReferences": [controller(set)]},
            "spec": spec,
            "status": {
                "phase": "Running",
                "podIP": format!("10.0.0.{}", turn + 1),
                "containerStatuses": containers,
                "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": START}],
            },
        });
        if self.has_scheduler {
            super::cluster::merge(&mut pod["spec"], &json!({"nodeName": null}));
            pod["status"] = json!({"phase": "Pending"});
        }
        // If a quota refuses it, the controller tries again.
        let _ = self.create(
            Kind::find(|kind| kind.resource == "pods").expect("a served kind"),
            pod,
        );
    }

    fn reconcile_status(&mut self, set: &Value) {
        let pods = self.pods_of(set);
        let has_template = |one: &Value| one["data"]["spec"]["template"] == set["spec"]["template"];
        let known = self.names("controllerrevisions", has_template).pop();
        let revision = &known.map_or_else(|| set["status"]["updateRevision"].clone(), Value::from);
        let count = |is: &dyn Fn(&Value) -> bool| {
            pods.iter()
                .filter_map(|pod| self.find(&format!("pods/{pod}")))
                .filter(|pod| is(pod))
                .count()
        };
        // Time does not pass, so a pod with a new revision never reaches `minReadySeconds`.
        let is_available = |pod: &Value| {
            is_ready(pod)
                && (set["spec"]["minReadySeconds"].is_null()
                    || pod["metadata"]["labels"][REVISION] == set["status"]["currentRevision"])
        };
        let current = &set["status"]["currentRevision"];
        let status = json!({
            "observedGeneration": set["metadata"]["generation"],
            "replicas": pods.len(),
            "readyReplicas": count(&is_ready),
            "availableReplicas": count(&is_available),
            "updateRevision": revision,
            "currentReplicas": count(&|pod| pod["metadata"]["labels"][REVISION] == *current),
            "updatedReplicas": count(&|pod| pod["metadata"]["labels"][REVISION] == *revision),
        });
        self.change(
            &format!("statefulsets/{}", name_of(set)),
            json!({"status": status}),
        );
    }

    fn reconcile_pdb(&mut self, pdb: &Value, sets: &[Value]) {
        let selects =
            |metadata: &Value| has_labels(metadata, &pdb["spec"]["selector"]["matchLabels"]);
        let expected = sets
            .iter()
            .filter(|set| selects(&set["spec"]["template"]["metadata"]));
        let expected: u64 = expected
            .map(|set| set["spec"]["replicas"].as_u64().unwrap_or(1))
            .sum();
        let selected = self
            .all("pods")
            .into_iter()
            .filter(|pod| selects(&pod["metadata"]));
        let healthy = selected.filter(|pod| is_ready(pod)).count() as u64;
        let percent = pdb["spec"]["minAvailable"]
            .as_str()
            .and_then(|text| text.strip_suffix('%')?.parse::<u64>().ok());
        let min_available = pdb["spec"]["minAvailable"]
            .as_u64()
            .or(percent.map(|percent| (expected * percent).div_ceil(100)));
        let max_unavailable = pdb["spec"]["maxUnavailable"].as_u64();
        let desired = min_available.or_else(|| {
            max_unavailable.map(|max_unavailable| expected.saturating_sub(max_unavailable))
        });
        let desired = desired.expect("a PDB with a number in minAvailable or maxUnavailable");
        let status = json!({
            "observedGeneration": pdb["metadata"]["generation"],
            "expectedPods": expected,
            "currentHealthy": healthy,
            "desiredHealthy": desired,
            "disruptionsAllowed": healthy.saturating_sub(desired),
        });
        self.change(
            &format!("poddisruptionbudgets/{}", name_of(pdb)),
            json!({"status": status}),
        );
    }

    fn reconcile_endpoints(&mut self, service: &Value) {
        if !self.updates_endpoints {
            return;
        }
        let name = name_of(service);
        let endpoint = |pod: &Value| {
            let is_published = is_ready(pod) || service["spec"]["publishNotReadyAddresses"] == true;
            let target = json!({
                "kind": "Pod",
                "name": name_of(pod),
                "namespace": self.namespace,
                "uid": pod["metadata"]["uid"],
            });
            let mut endpoint = json!({
                "addresses": [pod["status"]["podIP"]],
                "conditions": {"ready": is_published},
                "targetRef": target,
                "nodeName": pod["spec"]["nodeName"],
            });
            if pod["spec"]["subdomain"] == name {
                endpoint["hostname"] = pod["spec"]["hostname"].clone();
            }
            endpoint
        };
        let pods = self.all("pods").into_iter().filter(|pod| {
            let is_waiting =
                pod["status"]["phase"] == "Pending" && pod["status"]["podIP"].is_null();
            !is_waiting && !has_ended(pod)
        });
        let selected =
            pods.filter(|pod| has_labels(&pod["metadata"], &service["spec"]["selector"]));
        let endpoints: Vec<Value> = selected.map(endpoint).collect();
        let slice = format!("{name}-1");
        if self.find(&format!("endpointslices/{slice}")).is_none() {
            let labels = json!({
                "kubernetes.io/service-name": name,
                "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io",
            });
            self.make(
                "endpointslices",
                json!({"metadata": {"name": slice, "labels": labels}, "addressType": "IPv4"}),
            );
        }
        self.change(
            &format!("endpointslices/{slice}"),
            json!({"endpoints": endpoints}),
        );
    }

    /// Returns the PDBs that select a pod.
    pub(crate) fn pdbs_of(&self, pod: &Value) -> Vec<&Value> {
        let selects =
            |pdb: &&Value| has_labels(&pod["metadata"], &pdb["spec"]["selector"]["matchLabels"]);
        self.all("poddisruptionbudgets")
            .into_iter()
            .filter(selects)
            .collect()
    }

    /// Creates an object and returns it. Panics if that is refused.
    pub(crate) fn make(&mut self, resource: &str, object: Value) -> Value {
        let kind = Kind::find(|kind| kind.resource == resource).expect("a served kind");
        self.create(kind, object).expect("a valid object")
    }

    /// Changes an object as `kubectl patch --type=merge` does. Panics if that is refused.
    #[track_caller]
    pub(crate) fn change(&mut self, object: &str, merge: Value) {
        self.patch(object, &super::cluster::Patch::Merge(merge))
            .expect("a valid change");
    }

    /// Deletes an object, if it exists.
    pub(crate) fn remove(&mut self, object: &str) {
        let _ = self.delete(object, &Value::Null, 30);
    }
}

pub(crate) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(crate) fn pvcs_of(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}

fn has_labels(metadata: &Value, desired: &Value) -> bool {
    let desired = desired.as_object();
    desired.is_some_and(|desired| {
        desired
            .iter()
            .all(|(key, value)| metadata["labels"][key] == *value)
    })
}

/// The reference to a StatefulSet in its pods.
pub(crate) fn controller(set: &Value) -> Value {
    let metadata = &set["metadata"];
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": metadata["name"],
        "uid": metadata["uid"],
        "controller": true,
    })
}

pub(crate) fn has_ended(pod: &Value) -> bool {
    pod["status"]["phase"] == "Succeeded" || pod["status"]["phase"] == "Failed"
}

fn is_ready(pod: &Value) -> bool {
    let ready = |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
    !is_terminating(pod)
        && pod["status"]["conditions"]
            .as_array()
            .is_some_and(|all| all.iter().any(ready))
}
