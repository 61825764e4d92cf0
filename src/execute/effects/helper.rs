//! Helper pods: they mount the volumes of a member that does not run. Each is made from the pod template of the StatefulSet, with another
//! command.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::pod_template::{self, COMMON_FIELDS, configuration_volume, security_context};
use super::{elements, pick, statefulset};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::model::{HELPER_LABEL, copy_claim_name};
use crate::plan::{HelperPod, RunId, WorkloadRef};

/// Fields of the pod template that the helper pod needs to reach the primary as a member does.
const POD_FIELDS: &[&str] = &["dnsConfig", "dnsPolicy", "enableServiceLinks", "hostAliases", "serviceAccountName"];

/// Fields of the container that the helper pod needs.
const CONTAINER_FIELDS: &[&str] = &["env", "envFrom", "image", "imagePullPolicy", "name", "resources", "workingDir"];

const MOUNT_FIELDS: &[&str] = &["mountPath", "name", "readOnly", "subPath", "subPathExpr"];

/// The annotation of a helper pod with its operation. Its command cannot be compared: admission webhooks may wrap it.
const OPERATION_ANNOTATION: &str = "kubectl-stateful.io/operation";

/// The state of a helper pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::execute) enum HelperState {
    /// It does not run yet, with the reason.
    Starting(String),
    Running,
    Succeeded,
}

/// Creates a helper pod, unless this run has done so already. One that failed, or that belongs to another step, is deleted first.
///
/// # Errors
/// If it cannot be created, or a PVC is not the planned one.
pub(in crate::execute) async fn create(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
    helper: &HelperPod,
    argv: &[String],
) -> Result<HelperState, ClusterError> {
    if let Some(pod) = find(cluster, workload, &helper.name).await? {
        // The input may be a secret, and a forged journal may have started a pod with a script that prints it.
        let has_operation = pod.annotation(OPERATION_ANNOTATION) == Some(&helper.operation.to_string());
        if let Some(state) = state(&pod).filter(|_| has_operation && pod.label(HELPER_LABEL) == Some(run.0.as_str())) {
            return Ok(state);
        }
        delete(cluster, workload, &helper.name).await?;
        return Ok(HelperState::Starting("the old helper pod is terminating".to_owned()));
    }
    for claim in &helper.claims {
        cluster.namespaced::<PersistentVolumeClaim>(&workload.namespace).get_same(&claim.name, &claim.uid).await?;
    }
    let set = statefulset::read(cluster, workload).await?;
    let pod = manifest(set.json(), helper, argv, run).map_err(ClusterError::Malformed)?;
    cluster.namespaced::<Pod>(&workload.namespace).create(&pod).await?;
    Ok(HelperState::Starting("the helper pod is starting".to_owned()))
}

/// Deletes a helper pod of any run. A missing pod is not an error.
///
/// # Errors
/// If it cannot be deleted, or the pod is not a helper pod.
pub(in crate::execute) async fn delete(
    cluster: &Cluster,
    workload: &WorkloadRef,
    name: &str,
) -> Result<(), ClusterError> {
    let Some(pod) = find(cluster, workload, name).await? else { return Ok(()) };
    cluster.namespaced::<Pod>(&workload.namespace).delete(name, pod.uid()).await
}

/// Reads a helper pod; `None` if there is none.
async fn find(cluster: &Cluster, workload: &WorkloadRef, name: &str) -> Result<Option<Stored<Pod>>, ClusterError> {
    let pod = cluster.namespaced::<Pod>(&workload.namespace).find(name).await?;
    if pod.as_ref().is_some_and(|pod| pod.label(HELPER_LABEL).is_none()) {
        return Err(ClusterError::Conflict(format!("pod/{name} exists and is not a helper pod")));
    }
    Ok(pod)
}

/// The labels of a helper pod: none of the StatefulSet, so that no Service and no PDB selects it.
pub(super) fn labels(run: &RunId) -> BTreeMap<String, String> {
    [(HELPER_LABEL, run.0.as_str()), ("app.kubernetes.io/managed-by", "kubectl-stateful")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
}

/// The state of a helper pod; `None` if it failed.
fn state(pod: &Stored<Pod>) -> Option<HelperState> {
    let reason = match pod.phase() {
        "Failed" => return None,
        "Running" => return Some(HelperState::Running),
        "Succeeded" => return Some(HelperState::Succeeded),
        "" => pod.waiting_reason().unwrap_or("Pending"),
        phase => pod.waiting_reason().unwrap_or(phase),
    };
    Some(HelperState::Starting(format!("the helper pod is starting ({reason})")))
}

/// Makes the manifest from the StatefulSet as the server returns it: same image, user, environment and data, but the command `argv`. The
/// values of the environment are only copied.
fn manifest(set: &Value, helper: &HelperPod, argv: &[String], run: &RunId) -> Result<Value, String> {
    let template = &set["spec"]["template"]["spec"];
    let server = pod_template::container(template, helper.container.as_str())?;
    let claimed = elements(&set["spec"]["volumeClaimTemplates"]).filter_map(|template| {
        let name = template["metadata"]["name"].as_str()?;
        let claim = format!("{name}-{}", helper.member);
        let claim = if helper.on_new_volumes { copy_claim_name(&claim) } else { claim };
        Some(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}))
    });
    let has = |volumes: &[Value], named: &Value| volumes.iter().any(|volume| volume["name"] == named["name"]);
    let mut volumes: Vec<Value> = claimed.collect();
    let others = elements(&template["volumes"]).filter(|volume| !has(&volumes, volume));
    volumes.extend(others.filter_map(configuration_volume).collect::<Vec<_>>());
    let mounts = elements(&server["volumeMounts"]).filter(|mount| has(&volumes, mount));
    let mut container = Value::Object(pick(server, CONTAINER_FIELDS));
    container["command"] = json!(argv);
    // The member or its placeholder has the requested capacity.
    if helper.on_new_volumes {
        container["resources"]["requests"] = json!({"cpu": "10m", "memory": "64Mi"});
    }
    container["volumeMounts"] = mounts.map(|mount| pick(mount, MOUNT_FIELDS)).collect();
    container["securityContext"] = security_context(server);
    container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
    let mut spec = Value::Object(pick(template, &[COMMON_FIELDS, POD_FIELDS].concat()));
    spec["securityContext"] = security_context(template);
    spec["containers"] = json!([container]);
    spec["volumes"] = json!(volumes);
    spec["nodeName"] = json!(helper.node.name);
    spec["restartPolicy"] = json!("Never");
    spec["tolerations"] = json!([{"operator": "Exists"}]);
    spec["automountServiceAccountToken"] = json!(false);
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": helper.name,
            "labels": labels(run),
            "annotations": {OPERATION_ANNOTATION: helper.operation.to_string()},
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "StatefulSet",
                "name": set.pointer("/metadata/name"), "uid": set.pointer("/metadata/uid"),
            }],
        },
        "spec": spec,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{ObjectRef, Operation, Process};

    #[test]
    fn a_failed_helper_pod_is_created_again_and_a_succeeded_one_is_not() {
        let phase = |phase: &str| state(&Stored::decode(json!({"status": {"phase": phase}})).unwrap());
        assert_eq!(
            (phase("Failed"), phase("Running"), phase("Succeeded")),
            (None, Some(HelperState::Running), Some(HelperState::Succeeded))
        );
        let waiting = json!({"status": {"phase": "Pending", "containerStatuses": [
            {"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}});
        assert_eq!(
            state(&Stored::decode(waiting).unwrap()),
            Some(HelperState::Starting("the helper pod is starting (ImagePullBackOff)".to_owned()))
        );
    }

    fn object_ref(name: &str) -> ObjectRef {
        ObjectRef { name: name.to_owned(), uid: format!("{name}-uid").into() }
    }

    fn build_manifest(set: &Value) -> Value {
        let operation = Operation { name: String::new(), arguments: Vec::new() };
        let helper = HelperPod {
            on_new_volumes: false,
            name: "kubectl-stateful-db-0".to_owned(),
            member: "db-0".into(),
            claims: vec![object_ref("data-db-0")],
            node: object_ref("n1"),
            container: "postgres".into(),
            description: String::new(),
            operation: operation.clone(),
            input: Process { pod: object_ref("db-1"), container: "postgres".into(), operation },
            port: None,
        };
        let argv = ["sh", "-c", "true"].map(str::to_owned);
        manifest(set, &helper, &argv, &RunId("20261121-093015-001".to_owned())).expect("a pod")
    }

    #[test]
    fn a_helper_pod_has_no_privileges_of_the_pod_template() {
        let template = json!({"spec": pod_template::privileged_template()});
        let set = json!({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}], "template": template}});
        pod_template::assert_unprivileged(&build_manifest(&set));
    }

    #[test]
    fn a_helper_pod_is_made_from_the_pod_template_with_another_command() {
        let set = json!({
            "metadata": {"name": "db", "uid": "u"},
            "spec": {
                "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
                "template": {
                    "metadata": {"labels": {"app": "db"}},
                    "spec": {
                        "securityContext": {"fsGroup": 999},
                        "affinity": {},
                        "initContainers": [{"name": "init"}],
                        "volumes": [{"name": "conf", "configMap": {"name": "conf"}}],
                        "containers": [
                            {"name": "exporter", "image": "x"},
                            {
                                "name": "postgres", "image": "postgres:17", "args": ["-c", "x=y"],
                                "env": [{"name": "P", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
                                "readinessProbe": {}, "volumeMounts": [{"name": "data", "mountPath": "/d"}],
                            },
                        ],
                    },
                },
            },
        });
        let pod = build_manifest(&set);
        assert_eq!(
            pod["metadata"]["labels"],
            json!({
                HELPER_LABEL: "20261121-093015-001", "app.kubernetes.io/managed-by": "kubectl-stateful",
            }),
            "no labels of the StatefulSet: no Service and no PDB may select it"
        );
        assert_eq!(
            pod["spec"]["containers"],
            json!([{
                "name": "postgres", "image": "postgres:17", "command": ["sh", "-c", "true"],
                "env": [{"name": "P", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
                "volumeMounts": [{"name": "data", "mountPath": "/d"}],
                "securityContext": {}, "terminationMessagePolicy": "FallbackToLogsOnError",
            }])
        );
        assert_eq!(
            pod["spec"]["volumes"],
            json!([
                {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}},
                {"name": "conf", "configMap": {"name": "conf"}},
            ])
        );
        let spec = pod["spec"].as_object().expect("a spec");
        assert!(!spec.contains_key("affinity") && !spec.contains_key("initContainers"), "{pod}");
        assert_eq!((&pod["spec"]["nodeName"], &pod["spec"]["restartPolicy"]), (&json!("n1"), &json!("Never")));
    }
}
