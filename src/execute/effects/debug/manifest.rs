//! The pods of `debug`: helper pods that idle. The scheduler places them like the member.

use serde_json::{Value, json};

use super::Debugger;
use crate::cluster::{ClusterError, Stored};
use crate::execute::effects::helper::{self, copy_container, has_name_of};
use crate::execute::effects::migrate::{IDLE, Side, VOLUMES_DIR, WORK_DIR, security_contexts};
use crate::execute::effects::pod_template::{self, Origin};
use crate::execute::effects::{elements, remove, statefulset};
use crate::plan::{DebugStage, HelperPod, HelperVolumes, Operation};

const WORK_VOLUME: &str = "kubectl-stateful";

/// The annotation by which a stage recognises its pod.
pub(super) fn operation(stage: DebugStage) -> &'static str {
    match stage {
        DebugStage::Save | DebugStage::Discard => "debug-save",
        DebugStage::Open | DebugStage::Shell => "debug-shell",
        DebugStage::Restore => "debug-restore",
    }
}

impl Debugger<'_> {
    pub(in crate::execute) async fn pod_manifest(
        &self,
        stage: DebugStage,
    ) -> Result<Value, ClusterError> {
        let Self {
            cluster,
            plan,
            target,
        } = *self;
        let helper = HelperPod {
            name: self.pod_name().0,
            member: target.member.clone(),
            volumes: HelperVolumes::Fenced(Vec::new()),
            node: None,
            container: target.container.clone(),
            description: String::new(),
            operation: Operation {
                name: String::new(),
                arguments: Vec::new(),
            },
            input: None,
            records_position: false,
            port: None,
        };
        let idle = IDLE.map(str::to_owned);
        let run = plan.original_run();
        let mut pod =
            helper::build_for_operation(cluster, plan, run, &helper, &idle, operation(stage))
                .await?;

        let set = statefulset::read(cluster, &plan.workload).await?;
        let template = &set.json()["spec"]["template"];
        let held = statefulset::member_pod(cluster, plan, target.member.as_str()).await?;
        let member = match &held {
            Some(held) => held.json(),
            None => template,
        };

        let spec = &mut pod["spec"];
        if matches!(stage, DebugStage::Save | DebugStage::Restore) {
            let origin = Origin {
                set: set.json(),
                admitted: held.as_ref().map(Stored::json),
            };
            self.prepare_for_copy(spec, origin, stage)?;
        } else {
            self.prepare_for_shell(spec, &template["spec"], member);
        }

        let container = &mut spec["containers"][0];
        container["stdin"] = json!(true);
        if let Some(image) = &target.image {
            container["image"] = json!(image);
        }
        push(
            &mut container["volumeMounts"],
            json!({"name": WORK_VOLUME, "mountPath": WORK_DIR}),
        );
        push(
            &mut spec["volumes"],
            json!({"name": WORK_VOLUME, "emptyDir": {}}),
        );
        spec["terminationGracePeriodSeconds"] = json!(1);
        // Otherwise the kubelet makes all files writable for the group. PostgreSQL refuses such a
        // directory, and no entrypoint corrects it here.
        if spec["securityContext"]["fsGroup"].is_number() {
            spec["securityContext"]["fsGroupChangePolicy"] = json!("OnRootMismatch");
        }
        // That node has the image, and may still have the volumes attached.
        if let Some(node) = member["spec"]["nodeName"].as_str() {
            let preferred = "preferredDuringSchedulingIgnoredDuringExecution";
            let is_node = json!({"key": "metadata.name", "operator": "In", "values": [node]});
            push(
                &mut spec["affinity"]["nodeAffinity"][preferred],
                json!({"weight": 100, "preference": {"matchFields": [is_node]}}),
            );
        }
        Ok(pod)
    }

    /// Adds the identity of the member, and the init containers that write its configuration.
    fn prepare_for_shell(&self, spec: &mut Value, template: &Value, member: &Value) {
        let name = &self.target.member;
        spec["hostname"] = json!(name);
        resolve_labels(&mut spec["containers"][0], member);

        let volumes: Vec<Value> = elements(&spec["volumes"]).cloned().collect();
        for original in configuring_containers(template, self.target.container.as_str()) {
            // An init container that fails or hangs may be the reason for the shell.
            let has_succeeded =
                elements(&member["status"]["initContainerStatuses"]).any(|status| {
                    status["name"] == original["name"]
                        && status["state"]["terminated"]["exitCode"] == 0
                });
            if has_succeeded {
                let mut container = copy_container(original, name, &volumes, &[]);
                container["command"] = original["command"].clone();
                container["args"] = original["args"].clone();
                resolve_labels(&mut container, member);
                push(&mut spec["initContainers"], container);
            }
        }
    }

    /// Replaces the variables and mounts by the PVCs and their copies.
    fn prepare_for_copy(
        &self,
        spec: &mut Value,
        origin: Origin<'_>,
        stage: DebugStage,
    ) -> Result<(), ClusterError> {
        let mut volumes = Vec::new();
        let mut mounts = Vec::new();
        for (index, claim) in self.target.claims.iter().enumerate() {
            let mut ends = [claim.name.clone(), self.saved_name(&claim.name)];
            if stage == DebugStage::Restore {
                ends.reverse();
            }
            for (end, claim) in ["source", "target"].into_iter().zip(ends) {
                let name = format!("{end}-{index}");
                volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}));
                let path = format!("{VOLUMES_DIR}/{name}");
                mounts.push(json!({"name": name, "mountPath": path, "readOnly": end == "source"}));
            }
        }

        let server = pod_template::container(origin.spec(), self.target.container.as_str())
            .map_err(ClusterError::Malformed)?;
        let (of_pod, of_container) = security_contexts(origin, server, Side::Writer);
        spec["securityContext"] = of_pod;
        spec["volumes"] = json!(volumes);
        spec["containers"][0]["securityContext"] = of_container;
        spec["containers"][0]["volumeMounts"] = json!(mounts);
        for field in ["env", "envFrom", "workingDir"] {
            remove(spec, "/containers/0", field);
        }
        Ok(())
    }
}

/// The parts of a pod template that the `spec` of the shell lacks.
pub(super) fn omissions(template: &Value, spec: &Value, server: &str) -> Vec<String> {
    let name = |named: &Value| named["name"].as_str().unwrap_or_default().to_owned();
    let mut found = Vec::new();
    for container in configuring_containers(template, server) {
        if !has_name_of(elements(&spec["initContainers"]), container) {
            found.push(format!("the files of init container {}", name(container)));
        }
    }
    for mount in mounts_of(template, server) {
        if !has_name_of(elements(&spec["volumes"]), mount) {
            found.push(format!("the volume {}", name(mount)));
        }
    }
    found
}

/// The init containers that can write to an emptyDir of the server, without sidecars.
fn configuring_containers<'t>(template: &'t Value, server: &str) -> Vec<&'t Value> {
    let is_shared = |mount: &Value| {
        let temporary =
            elements(&template["volumes"]).filter(|volume| volume["emptyDir"].is_object());
        mount["readOnly"] != true
            && has_name_of(temporary, mount)
            && has_name_of(mounts_of(template, server), mount)
    };
    elements(&template["initContainers"])
        .filter(|container| container["restartPolicy"] != "Always")
        .filter(|container| elements(&container["volumeMounts"]).any(is_shared))
        .collect()
}

fn mounts_of<'t>(template: &'t Value, container: &str) -> Vec<&'t Value> {
    match pod_template::container(template, container) {
        Ok(found) => elements(&found["volumeMounts"]).collect(),
        Err(_) => Vec::new(),
    }
}

/// Gives variables from labels, such as the ordinal, the values of the member. With its labels, the
/// helper pod would get its clients.
fn resolve_labels(container: &mut Value, member: &Value) {
    for variable in container["env"].as_array_mut().into_iter().flatten() {
        if let Some(path) = variable["valueFrom"]["fieldRef"]["fieldPath"].as_str()
            && let Some(key) = path.strip_prefix("metadata.labels['")
        {
            let value = member["metadata"]["labels"][key.trim_end_matches("']")].clone();
            *variable = json!({"name": variable["name"], "value": value});
        }
    }
}

/// Appends to a list that may be missing.
fn push(list: &mut Value, element: Value) {
    match list.as_array_mut() {
        Some(existing) => existing.push(element),
        None => *list = Value::Array(vec![element]),
    }
}
