//! Helper pods: they mount the volumes of a member that does not run. Each is like the pod of
//! that member, with another command.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use serde_json::{Value, json};

use super::binding::Bindings;
use super::fence::Fence;
use super::labels::PodLabeller;
use super::pod_template::{
    self, OPERATION_ANNOTATION, Origin, Purpose, SCHEDULING_FIELDS, configuration_volume,
    security_context,
};
use super::spare_images::{attempt_of, lacks_shell, set_attempt};
use super::{StageProgress, elements, ownership, pick, remove, statefulset};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::engines;
use crate::model::{HELPER_LABEL, PodName, keeper_name};
use crate::phrase::{Quote, kubectl, text};
use crate::plan::{
    HelperPod, HelperVolumes, Plan, RelocatedClaim, RunId, Stage, WholeVolume, WorkloadRef,
};

/// Fields of the pod template that the helper pod needs to reach the primary as a member does.
const POD_FIELDS: &[&str] = &[
    "dnsConfig",
    "dnsPolicy",
    "enableServiceLinks",
    "hostAliases",
];

/// Fields of the container that the helper pod needs.
const CONTAINER_FIELDS: &[&str] = &[
    "envFrom",
    "image",
    "imagePullPolicy",
    "name",
    "resources",
    "workingDir",
];

const MOUNT_FIELDS: &[&str] = &["mountPath", "name", "readOnly", "subPath", "subPathExpr"];

/// The name of a [`WholeVolume`] in its pod, and of the directory in which `volume.sh` expects it.
const WHOLE_VOLUME: &str = "kubectl-stateful";

/// The restarts after which a helper pod with the name of its member has failed. The kubelet delays
/// them by 30 s in all.
const MAX_RESTARTS: i32 = 3;

/// The state of a helper pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::execute) enum HelperState {
    /// It does not run yet, with the reason.
    Starting(String),
    Running,
    Succeeded,
    /// With the end of its output. Only for a pod without an input: a check finds the failure of
    /// another one.
    Failed(String),
}

/// Creates a helper pod, unless this run has done so already. One that failed, or that belongs to
/// another step, is deleted first.
///
/// # Errors
/// If it cannot be created, or a PVC is not the planned one.
pub(in crate::execute) async fn create(
    cluster: &Cluster,
    plan: &Plan,
    helper: &HelperPod,
    argv: &[String],
) -> Result<HelperState, ClusterError> {
    let workload = &plan.workload;
    let run = &plan.id;
    if let Some(pod) = find(cluster, workload, &helper.name).await? {
        // The input may be a secret, and a forged journal may have started a pod with a script that
        // prints it.
        let has_operation =
            pod.annotation(OPERATION_ANNOTATION) == Some(&helper.operation.to_string());
        let is_own = has_operation && pod.label(HELPER_LABEL) == Some(run.0.as_str());
        if is_own && let Some(state) = state(&pod) {
            return Ok(state);
        }
        if let HelperVolumes::Whole(volume) = &helper.volumes
            && is_own
            && lacks_shell(&pod)
            && attempt_of(&pod) < volume.spare_images.len()
        {
            let mut next = build(cluster, plan, run, helper, argv).await?;
            set_attempt(&mut next, &volume.spare_images, attempt_of(&pod) + 1);
            let pods = cluster.namespaced::<Pod>(&workload.namespace);
            pods.delete_with(pod.name(), pod.uid(), json!({"gracePeriodSeconds": 0}))
                .await?;
            ownership(cluster, plan).create_pod(next).await?;
            return Ok(HelperState::Starting(
                "the helper pod gets another image".to_owned(),
            ));
        }
        let rejection = pod.rejection().filter(|_| is_own && !pod.is_terminating());
        if is_own && helper.input.is_none() && !pod.is_terminating() && rejection.is_none() {
            return Ok(HelperState::Failed(
                last_message(&pod).unwrap_or_default().to_owned(),
            ));
        }

        cluster
            .namespaced::<Pod>(&workload.namespace)
            .delete(pod.name(), pod.uid())
            .await?;
        if let Some(why) = rejection {
            return Err(ClusterError::Conflict(why));
        }
        return Ok(HelperState::Starting(
            "the old helper pod is terminating".to_owned(),
        ));
    }

    if let HelperVolumes::Whole(volume) = &helper.volumes
        && !volume.is_read_only
    {
        let claim = &volume.claim;
        let pods = cluster
            .namespaced::<Pod>(&workload.namespace)
            .list()
            .await?;
        if let Some(user) = pods.iter().find(|pod| pod.may_mount(claim.as_str())) {
            return Err(ClusterError::Blocked(text!(
                "pod/{} uses pvc/{claim}",
                user.name()
            )));
        }
    }

    let fence = Fence {
        bindings: Bindings { cluster, plan },
        volumes: helper.volumes.fenced(),
    };
    if let StageProgress::Waiting(why) = fence.require_keepers().await? {
        return Ok(HelperState::Starting(why.without_flags()));
    }

    let set = statefulset::read(cluster, workload).await?;
    let ownership = ownership(cluster, plan);
    for claim in first_claims(set.json(), helper) {
        match ownership.create_claim(&claim).await {
            // An earlier attempt has created it. No script overwrites a database.
            Ok(_) | Err(ClusterError::Conflict(_)) => {}
            Err(error) => return Err(error),
        }
    }

    // Once its pod is deleted, nothing relates a fenced member with network volumes to its former
    // node. The scheduler then chooses one.
    let mut helper = helper.clone();
    if let HelperVolumes::Fenced(_) = helper.volumes
        && let Some(node) = &helper.node
        && !ownership.may_run_on(node.as_str()).await?
    {
        helper.node = None;
    }

    let pod = build(cluster, plan, run, &helper, argv).await?;
    ownership.create_pod(pod).await?;
    Ok(HelperState::Starting(
        "the helper pod is starting".to_owned(),
    ))
}

/// The manifest with which a helper pod is created.
pub(in crate::execute) async fn build(
    cluster: &Cluster,
    plan: &Plan,
    run: &RunId,
    helper: &HelperPod,
    argv: &[String],
) -> Result<Value, ClusterError> {
    let operation = helper.operation.to_string();
    build_for_operation(cluster, plan, run, helper, argv, &operation).await
}

/// Like [`build`], with any text as its [`OPERATION_ANNOTATION`].
pub(super) async fn build_for_operation(
    cluster: &Cluster,
    plan: &Plan,
    run: &RunId,
    helper: &HelperPod,
    argv: &[String],
    operation: &str,
) -> Result<Value, ClusterError> {
    let workload = &plan.workload;
    let set = statefulset::read(cluster, workload).await?;
    let admitted = pod_template::admitted_pod(cluster, workload, &helper.member).await?;
    let origin = Origin {
        set: set.json(),
        admitted: admitted.as_ref().map(Stored::json),
    };
    let replaced = match plan.stage(Stage::Prepare) {
        Some((_, relocation)) => relocation.claims.as_slice(),
        None => &[],
    };
    let labeller = PodLabeller::read(cluster, workload, run).await?;
    manifest(origin, helper, replaced, argv, operation, &labeller).map_err(ClusterError::Malformed)
}

/// What a helper pod that has succeeded reports to the user, if anything.
///
/// # Errors
/// If it cannot be read.
pub(in crate::execute) async fn report(
    cluster: &Cluster,
    workload: &WorkloadRef,
    name: &str,
) -> Result<Option<String>, ClusterError> {
    let Some(pod) = find(cluster, workload, name).await? else {
        return Ok(None);
    };
    if state(&pod) != Some(HelperState::Succeeded) || pod.is_terminating() {
        return Ok(None);
    }
    Ok(last_message(&pod).map(str::to_owned))
}

/// The reason in the last output of a helper pod that has failed.
pub(in crate::execute) fn failure(output: &str) -> String {
    let output = Quote::new(output);
    let last = output.unmarked().lines().last().unwrap_or("no output");
    last.strip_prefix("failed ").unwrap_or(last).to_owned()
}

fn last_message(pod: &Stored<Pod>) -> Option<&str> {
    let end = pod.main_container_end().or(pod.main_container_last_end());
    end?.message.as_deref()
}

/// Deletes a helper pod of any run. Done when it is gone.
///
/// # Errors
/// If it cannot be deleted, or the pod is not a helper pod.
pub(in crate::execute) async fn delete(
    cluster: &Cluster,
    workload: &WorkloadRef,
    name: &str,
) -> Result<StageProgress, ClusterError> {
    if let Some(pod) = find(cluster, workload, name).await? {
        let is_stranded =
            pod.is_terminating() && super::nodes::is_down(cluster, pod.node()).await?;
        if is_stranded && super::debug::is_writer(&pod) {
            let force = kubectl("delete pod {} --force -n {}", &[&name, &workload.namespace]);
            return Ok(StageProgress::Waiting(text!(
                "pod/{name} may still write; only if its node is powered off, run {}",
                force
            )));
        }

        // No member uses the volumes of another helper pod, so its deletion need not wait for a
        // kubelet that is down.
        let options = if is_stranded {
            json!({"gracePeriodSeconds": 0})
        } else {
            json!({})
        };
        cluster
            .namespaced::<Pod>(&workload.namespace)
            .delete_with(name, pod.uid(), options)
            .await?;
        return Ok(StageProgress::Waiting(text!(
            "helper pod {name} still exists"
        )));
    }
    Ok(StageProgress::Done)
}

/// Deletes the helper and copy pods of a run, without waiting for their kubelets.
///
/// # Errors
/// The first reason why a pod remains.
pub(crate) async fn force_delete_all(
    cluster: &Cluster,
    workload: &WorkloadRef,
    run: &RunId,
) -> Result<(), ClusterError> {
    let pods = cluster.namespaced::<Pod>(&workload.namespace);
    let claims = cluster
        .namespaced::<PersistentVolumeClaim>(&workload.namespace)
        .list()
        .await?;

    let mut result = Ok(());
    for pod in pods.list_labelled(HELPER_LABEL, &run.0).await? {
        if !pod.is_owned_by(&workload.uid) {
            continue;
        }
        // The pod may be all that keeps such a PVC, and with it a member from starting empty.
        let terminating = claims
            .iter()
            .find(|claim| claim.is_terminating() && pod.uses_claim(claim.name()));
        let deleted = match terminating {
            Some(claim) => Err(ClusterError::Conflict(format!(
                "pod/{} keeps the terminating pvc/{}",
                pod.name(),
                claim.name()
            ))),
            None => {
                pods.delete_with(pod.name(), pod.uid(), json!({"gracePeriodSeconds": 0}))
                    .await
            }
        };
        result = result.and(deleted);
    }
    result
}

/// The PVCs of a member that is added, as the StatefulSet controller would create them.
fn first_claims(set: &Value, helper: &HelperPod) -> Vec<Value> {
    if helper.volumes != HelperVolumes::First {
        return Vec::new();
    }

    let claim = |template: &Value| {
        let mut metadata = Value::Object(pick(&template["metadata"], &["labels", "annotations"]));
        metadata["name"] = json!(format!(
            "{}-{}",
            template["metadata"]["name"].as_str()?,
            helper.member
        ));
        for (key, value) in set["spec"]["selector"]["matchLabels"]
            .as_object()
            .into_iter()
            .flatten()
        {
            metadata["labels"][key] = value.clone();
        }
        Some(json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": metadata,
            "spec": template["spec"],
        }))
    };
    elements(&set["spec"]["volumeClaimTemplates"])
        .filter_map(claim)
        .collect()
}

/// Reads a helper pod; `None` if there is none.
pub(super) async fn find(
    cluster: &Cluster,
    workload: &WorkloadRef,
    name: &str,
) -> Result<Option<Stored<Pod>>, ClusterError> {
    let pod = cluster
        .namespaced::<Pod>(&workload.namespace)
        .find(name)
        .await?;
    if pod
        .as_ref()
        .is_some_and(|pod| pod.label(HELPER_LABEL).is_none())
    {
        return Err(ClusterError::Conflict(format!(
            "pod/{name} exists and is not a helper pod"
        )));
    }
    Ok(pod)
}

/// The state of a helper pod; `None` if it failed.
fn state(pod: &Stored<Pod>) -> Option<HelperState> {
    if pod.restarts_on_failure() && pod.phase() == "Running" && !pod.runs_main_container() {
        let starting = "the helper pod waits for its DNS name".to_owned();
        return (pod.main_container_restarts() < MAX_RESTARTS)
            .then_some(HelperState::Starting(starting));
    }
    if let Some(end) = pod.main_container_end() {
        return (end.exit_code == 0).then_some(HelperState::Succeeded);
    }
    let reason = match pod.phase() {
        "Failed" => return None,
        "Running" => return Some(HelperState::Running),
        "Succeeded" => return Some(HelperState::Succeeded),
        _ => pod.pending_reason(),
    };
    Some(HelperState::Starting(format!(
        "the helper pod is starting ({reason})"
    )))
}

/// Separates the assignments with which a command begins, as a shell does.
fn split_assignments(argv: &[String]) -> (Vec<(&str, &str)>, &[String]) {
    let variables: Vec<_> = argv.iter().map_while(|word| word.split_once('=')).collect();
    let command = &argv[variables.len()..];
    (variables, command)
}

/// The variables of the server with these changes. The server's paths may depend on its pod name,
/// so variables with the pod name get the name of the member.
fn environment(server: &Value, member: &PodName, changes: &[(&str, &str)]) -> Value {
    let as_member = |variable: &Value| match variable.pointer("/valueFrom/fieldRef/fieldPath") {
        Some(path) if path == "metadata.name" => {
            json!({"name": variable["name"], "value": member})
        }
        _ => variable.clone(),
    };
    let kept = elements(&server["env"])
        .filter(|variable| changes.iter().all(|(name, _)| variable["name"] != *name));
    kept.map(as_member)
        .chain(
            changes
                .iter()
                .map(|(name, value)| json!({"name": name, "value": value})),
        )
        .collect()
}

/// Copies a container of the pod template without its command, probes and privileges. It keeps the
/// mounts of these volumes.
pub(super) fn copy_container(
    original: &Value,
    member: &PodName,
    volumes: &[Value],
    variables: &[(&str, &str)],
) -> Value {
    let mounts = elements(&original["volumeMounts"]).filter(|mount| has_name_of(volumes, mount));
    let mut container = Value::Object(pick(original, CONTAINER_FIELDS));
    container["env"] = environment(original, member, variables);
    container["volumeMounts"] = mounts.map(|mount| pick(mount, MOUNT_FIELDS)).collect();
    container["securityContext"] = security_context(original);
    container["terminationMessagePolicy"] = json!("FallbackToLogsOnError");
    container
}

pub(super) fn has_name_of<'v>(list: impl IntoIterator<Item = &'v Value>, named: &Value) -> bool {
    list.into_iter()
        .any(|element| element["name"] == named["name"])
}

/// The volumes with the data of the member, each with the PVC through which the helper pod mounts
/// it.
fn data_volumes(set: &Value, helper: &HelperPod, replaced: &[RelocatedClaim]) -> Vec<Value> {
    if let HelperVolumes::Whole(volume) = &helper.volumes {
        // Beside a running member, the kubelet must not give the files another SELinux label.
        let source = json!({"claimName": volume.claim, "readOnly": helper.node.is_some()});
        return vec![json!({"name": WHOLE_VOLUME, "persistentVolumeClaim": source})];
    }

    let spec = &set["spec"];
    let mut claims = Vec::new();
    for template in elements(&spec["volumeClaimTemplates"]) {
        if let Some(name) = template["metadata"]["name"].as_str() {
            claims.push((name, format!("{name}-{}", helper.member)));
        }
    }
    // A plain PVC belongs to a member only if no other one shares it.
    let fenced = helper.volumes.fenced();
    let are_own = claims.is_empty() && spec["replicas"] == 1;
    for volume in elements(&spec["template"]["spec"]["volumes"]) {
        if let Some(name) = volume["name"].as_str()
            && let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str()
            && (are_own || fenced.iter().any(|bound| bound.claim.name == claim))
        {
            claims.push((name, claim.to_owned()));
        }
    }

    let mut volumes = Vec::new();
    for (name, mut claim) in claims {
        if helper.volumes == HelperVolumes::Replacements {
            // The member keeps its other volumes, and may be using them.
            let Some(relocated) = replaced.iter().find(|one| one.claim.name == claim) else {
                continue;
            };
            claim = relocated.copy_claim_name();
        } else if let Some(bound) = fenced.iter().find(|bound| bound.claim.name == claim) {
            claim = keeper_name(&claim, &bound.volume.name);
        }
        volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}));
    }
    volumes
}

/// Makes the manifest: same image, user, environment and data as the member, but the command
/// `argv`. The values of the environment are only copied.
fn manifest(
    origin: Origin<'_>,
    helper: &HelperPod,
    replaced: &[RelocatedClaim],
    argv: &[String],
    operation: &str,
    labeller: &PodLabeller,
) -> Result<Value, String> {
    let template = origin.template();
    let server = pod_template::container(template, helper.container.as_str())?;
    let (of_pod, of_container) = origin.next_contexts(helper.container.as_str())?;

    let mut volumes = data_volumes(origin.set, helper, replaced);
    let others = elements(&template["volumes"]).filter(|volume| !has_name_of(&volumes, volume));
    volumes.extend(others.filter_map(configuration_volume).collect::<Vec<_>>());

    let (variables, command) = split_assignments(argv);
    let mut container = copy_container(server, &helper.member, &volumes, &variables);
    container["command"] = json!(command);
    container["securityContext"] = of_container;
    // The pod of the member still exists then, and has the requested capacity.
    let is_beside_member = matches!(
        helper.volumes,
        HelperVolumes::Replacements | HelperVolumes::Whole(_)
    );
    if is_beside_member {
        container["resources"] = resources_beside(&container["resources"]);
    }

    let mut fields = POD_FIELDS.to_vec();
    if helper.node.is_none() {
        fields.extend(SCHEDULING_FIELDS);
    }
    let mut spec = Value::Object(pick(template, &fields));
    spec["securityContext"] = of_pod;
    spec["containers"] = json!([container]);
    spec["volumes"] = json!(volumes);
    if let Some(node) = &helper.node {
        spec["nodeName"] = json!(node);
        spec["tolerations"] = json!([{"operator": "Exists"}]);
    }
    if is_beside_member {
        remove(&mut spec, "/affinity", "podAntiAffinity");
        remove(&mut spec, "", "topologySpreadConstraints");
    }
    if let HelperVolumes::Whole(volume) = &helper.volumes {
        mount_whole_volume(&mut spec, volume);
    }

    let has_member_name = engines::needs_member_name(&helper.operation);
    let purpose = Purpose::Helper {
        operation,
        has_member_name,
    };
    let mut pod = origin.pod(&helper.name, spec, purpose, labeller);
    if has_member_name {
        take_member_name(&mut pod["spec"], origin.set, &helper.member);
    }
    Ok(pod)
}

/// Makes the DNS name of a member lead to its helper pod. The governing Service publishes pods that
/// are not ready, or its members could not have found each other. The helper pod never becomes
/// ready, so other Services send it no client.
fn take_member_name(spec: &mut Value, set: &Value, member: &PodName) {
    spec["hostname"] = json!(member);
    spec["subdomain"] = set["spec"]["serviceName"].clone();
    spec["readinessGates"] = json!([{"conditionType": "kubectl-stateful.io/never"}]);
    // The name is published only after the container has started.
    spec["restartPolicy"] = json!("OnFailure");
}

/// Adapts the spec of a helper pod to a volume that may have the files of another user.
fn mount_whole_volume(spec: &mut Value, volume: &WholeVolume) {
    let append = |list: &mut Value, element: Value| {
        *list = elements(list).cloned().chain([element]).collect();
    };

    // For `fsGroup`, the kubelet would change the group and the mode of every file.
    if volume.is_read_only
        && let Some(group) = remove(spec, "/securityContext", "fsGroup")
    {
        append(&mut spec["securityContext"]["supplementalGroups"], group);
    }

    let pod_user = spec["securityContext"]
        .get("runAsUser")
        .and_then(Value::as_u64);
    let container = &mut spec["containers"][0];
    if let Some(image) = &volume.image {
        container["image"] = json!(image);
    }
    let mount = json!({
        "name": WHOLE_VOLUME,
        "mountPath": format!("/{WHOLE_VOLUME}"),
        "readOnly": volume.is_read_only,
    });
    append(&mut container["volumeMounts"], mount);

    let user = container["securityContext"]["runAsUser"]
        .as_u64()
        .or(pod_user);
    if volume.as_root
        && let Some(user) = user
    {
        append(
            &mut container["env"],
            json!({"name": "SERVER_USER", "value": user.to_string()}),
        );
        let context = &mut container["securityContext"];
        context["runAsUser"] = json!(0);
        context["runAsNonRoot"] = json!(false);
        context["capabilities"] =
            json!({"drop": ["ALL"], "add": ["CHOWN", "DAC_OVERRIDE", "FOWNER"]});
    }
}

/// The resources of a helper beside a container that has `original`. Kubernetes turns a limit
/// without a request into one, which for a GPU or a disk no node may be able to meet. Huge pages
/// stay, because a server that is configured for them crashes without.
fn resources_beside(original: &Value) -> Value {
    let mut limits = original["limits"].as_object().cloned().unwrap_or_default();
    limits.retain(|name, _| name == "cpu" || name == "memory" || name.starts_with("hugepages-"));
    json!({"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": limits})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{BoundVolume, ObjectRef, Operation, Process};

    #[test]
    fn a_helper_beside_its_member_asks_for_no_disk_and_no_device() {
        let limits = json!({"memory": "1Gi", "ephemeral-storage": "512G", "nvidia.com/gpu": 1});
        assert_eq!(
            resources_beside(&json!({"limits": limits}))["limits"],
            json!({"memory": "1Gi"})
        );
    }

    #[test]
    fn a_failed_helper_pod_is_created_again_and_a_succeeded_one_is_not() {
        let phase =
            |phase: &str| state(&Stored::decode(json!({"status": {"phase": phase}})).unwrap());
        assert_eq!(
            (phase("Failed"), phase("Running"), phase("Succeeded")),
            (
                None,
                Some(HelperState::Running),
                Some(HelperState::Succeeded)
            )
        );
        let waiting = json!({"status": {"phase": "Pending", "containerStatuses": [
            {"state": {"waiting": {"reason": "ImagePullBackOff"}}}]}});
        assert_eq!(
            state(&Stored::decode(waiting).unwrap()),
            Some(HelperState::Starting(
                "the helper pod is starting (ImagePullBackOff)".to_owned()
            ))
        );
    }

    fn object_ref(name: &str) -> ObjectRef {
        ObjectRef {
            name: name.to_owned(),
            uid: format!("{name}-uid").into(),
        }
    }

    fn build_manifest(set: &Value) -> Value {
        build_for(set, None)
    }

    fn build_for(set: &Value, admitted: Option<&Value>) -> Value {
        let operation = Operation {
            name: String::new(),
            arguments: Vec::new(),
        };
        let helper = HelperPod {
            name: "kubectl-stateful-db-0".to_owned(),
            member: "db-0".into(),
            volumes: HelperVolumes::Fenced(vec![BoundVolume {
                claim: object_ref("data-db-0"),
                volume: object_ref("pv"),
            }]),
            node: Some("n1".into()),
            container: "postgres".into(),
            description: String::new(),
            operation: operation.clone(),
            input: Some(Process {
                pod: object_ref("db-1"),
                container: "postgres".into(),
                operation,
            }),
            records_position: false,
            port: None,
        };
        let argv = ["sh", "-c", "true"].map(str::to_owned);
        let origin = Origin { set, admitted };
        manifest(origin, &helper, &[], &argv, "", &PodLabeller::default()).expect("a pod")
    }

    #[test]
    fn a_helper_pod_has_no_privileges_of_the_pod_template() {
        let template = json!({"spec": pod_template::privileged_template()});
        let set = json!({
            "spec": {
                "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
                "template": template,
            },
        });
        pod_template::assert_unprivileged(&build_manifest(&set));
        pod_template::assert_unprivileged(&build_for(&set, Some(&template)));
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
                        "securityContext": {"fsGroup": 999, "seLinuxChangePolicy": "Recursive"},
                        "hostUsers": false,
                        "affinity": {},
                        "initContainers": [{"name": "init"}],
                        "volumes": [{"name": "conf", "configMap": {"name": "conf"}}],
                        "containers": [
                            {"name": "exporter", "image": "x"},
                            {
                                "name": "postgres",
                                "image": "postgres:17",
                                "args": ["-c", "x=y"],
                                "env": [{
                                    "name": "P",
                                    "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}},
                                }],
                                "readinessProbe": {},
                                "volumeMounts": [{"name": "data", "mountPath": "/d"}],
                            },
                        ],
                    },
                },
            },
        });
        let pod = build_manifest(&set);
        assert_eq!(pod["spec"]["hostUsers"], false);
        assert_eq!(
            pod["spec"]["securityContext"]["seLinuxChangePolicy"],
            "Recursive"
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
                {
                    "name": "data",
                    "persistentVolumeClaim": {"claimName": keeper_name("data-db-0", "pv")},
                },
                {"name": "conf", "configMap": {"name": "conf"}},
            ])
        );
        let spec = pod["spec"].as_object().expect("a spec");
        assert!(
            !spec.contains_key("affinity") && !spec.contains_key("initContainers"),
            "{pod}"
        );
        assert_eq!(
            (&pod["spec"]["nodeName"], &pod["spec"]["restartPolicy"]),
            (&json!("n1"), &json!("Never"))
        );
    }

    #[test]
    fn a_helper_pod_has_what_admission_has_given_its_member() {
        let of_template = json!({"name": "postgres", "securityContext": {"runAsGroup": 5}});
        let mut set = json!({
            "spec": {"template": {"spec": {"containers": [of_template]}}},
            "status": {"updateRevision": "one"},
        });
        let context = json!({"runAsUser": 1_000_680_000, "runAsGroup": 0});
        let member = json!({
            "metadata": {
                "labels": {"controller-revision-hash": "one", "sidecar.istio.io/inject": "true"},
                "annotations": {"linkerd.io/inject": "enabled"},
            },
            "spec": {
                "serviceAccountName": "db",
                "imagePullSecrets": [{"name": "registry"}],
                "securityContext": {"fsGroup": 1_000_680_000},
                "initContainers": [{"name": "istio-proxy"}],
                "containers": [
                    {"name": "linkerd-proxy"},
                    {"name": "postgres", "securityContext": context},
                ],
            },
        });

        let pod = build_for(&set, Some(&member));
        for field in ["serviceAccountName", "imagePullSecrets", "securityContext"] {
            assert_eq!(pod["spec"][field], member["spec"][field], "{field}");
        }
        assert_eq!(pod["spec"]["containers"][0]["securityContext"], context);
        assert_eq!(pod["metadata"]["labels"]["sidecar.istio.io/inject"], "true");
        assert_eq!(
            pod["metadata"]["annotations"]["linkerd.io/inject"],
            "enabled"
        );

        set["status"]["updateRevision"] = json!("two");
        assert_eq!(
            build_for(&set, Some(&member))["spec"]["containers"][0]["securityContext"],
            json!({"runAsUser": 1_000_680_000, "runAsGroup": 5})
        );
    }

    #[test]
    fn a_helper_pod_joins_no_mesh_whose_proxy_its_member_lacks() {
        let spec = json!({"containers": [{"name": "postgres"}, {"name": "kuma-sidecar"}]});
        let set = json!({"spec": {"template": {"spec": spec}}});
        let switches = json!({"sidecar.istio.io/inject": "true", "linkerd.io/inject": "enabled"});
        let member =
            json!({"metadata": {"labels": switches, "annotations": switches}, "spec": spec});
        let metadata = build_for(&set, Some(&member))["metadata"].to_string();
        assert!(!metadata.contains("inject"), "{metadata}");
    }

    #[test]
    fn a_helper_pod_has_ended_with_its_own_container() {
        let beside_proxy = |code: i32| {
            let pod = json!({
                "metadata": {"annotations": {crate::model::DEFAULT_CONTAINER: "postgres"}},
                "status": {"phase": "Running", "containerStatuses": [
                    {"name": "istio-proxy", "state": {"running": {}}},
                    {"name": "postgres", "state": {"terminated": {"exitCode": code}}},
                ]},
            });
            state(&Stored::decode(pod).unwrap())
        };
        assert_eq!(beside_proxy(0), Some(HelperState::Succeeded));
        assert_eq!(beside_proxy(1), None);
    }

    #[test]
    fn a_helper_pod_opts_out_of_a_mesh_only_with_its_members() {
        let of_members =
            json!({"sidecar.istio.io/inject": "false", "linkerd.io/inject": "enabled"});
        let template = json!({
            "metadata": {"annotations": of_members},
            "spec": {"containers": [{"name": "postgres"}]},
        });
        let pod = build_manifest(&json!({"spec": {"template": template}}));
        let annotations = &pod["metadata"]["annotations"];
        assert_eq!(annotations["sidecar.istio.io/inject"], "false");
        assert_eq!(annotations["linkerd.io/inject"], Value::Null);
        assert_eq!(annotations["karpenter.sh/do-not-disrupt"], "true");
    }
}
