//! The parts of a pod template that are copied into the pods that this program creates.
//!
//! These pods are created with the rights of the user, who may be exempt from admission rules that
//! apply to the owner of the template. So only listed fields are copied, all of which the Pod
//! Security Standard `baseline` allows. They are copied as JSON, so that they keep the subfields of
//! newer Kubernetes versions.

use k8s_openapi::api::core::v1::EnvVar;
use serde_json::{Value, json};

use super::{elements, pick, statefulset};
use crate::cluster::{Cluster, ClusterError};
use crate::plan::WorkloadRef;

/// The fields that every created pod needs to start like a member.
pub(super) const COMMON_FIELDS: &[&str] = &[
    "hostUsers",
    "imagePullSecrets",
    "priorityClassName",
    "runtimeClassName",
];

/// The fields that the scheduler evaluates.
pub(super) const SCHEDULING_FIELDS: &[&str] = &[
    "affinity",
    "nodeSelector",
    "tolerations",
    "topologySpreadConstraints",
    "schedulerName",
];

/// The fields of the security context of a pod or a container.
const SECURITY_FIELDS: &[&str] = &[
    "allowPrivilegeEscalation",
    "fsGroup",
    "fsGroupChangePolicy",
    "readOnlyRootFilesystem",
    "runAsGroup",
    "runAsNonRoot",
    "runAsUser",
    "seLinuxChangePolicy",
    "supplementalGroups",
    "supplementalGroupsPolicy",
];

/// The capabilities that `baseline` allows.
/// <https://kubernetes.io/docs/concepts/security/pod-security-standards/#baseline>
const CAPABILITIES: &[&str] = &[
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The CSI driver that provides secrets as files.
const SECRETS_DRIVER: &str = "secrets-store.csi.k8s.io";

/// The annotations that keep node autoscalers from evicting a created pod.
pub(super) fn autoscaler_annotations() -> Value {
    json!({
        "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
        "karpenter.sh/do-not-disrupt": "true",
    })
}

/// Finds a container of a pod template.
pub(super) fn container<'t>(template: &'t Value, name: &str) -> Result<&'t Value, String> {
    elements(&template["containers"])
        .find(|container| container["name"] == name)
        .ok_or_else(|| format!("the pod template has no container {name}"))
}

/// Copies the security context of a pod or a container, without privileges.
pub(super) fn security_context(owner: &Value) -> Value {
    let context = &owner["securityContext"];
    let mut copy = Value::Object(pick(context, SECURITY_FIELDS));
    // The level labels the volumes. A type such as `spc_t` would be a privilege.
    if let Some(level) = context.pointer("/seLinuxOptions/level") {
        copy["seLinuxOptions"] = json!({"level": level});
    }
    if let Some(profile) = context.get("seccompProfile")
        && profile["type"] != "Unconfined"
    {
        copy["seccompProfile"] = profile.clone();
    }
    if let Some(capabilities) = context.get("capabilities") {
        let added: Vec<_> = elements(&capabilities["add"])
            .filter(|name| CAPABILITIES.iter().any(|allowed| *name == allowed))
            .collect();
        copy["capabilities"] =
            json!({"add": added, "drop": elements(&capabilities["drop"]).collect::<Vec<_>>()});
    }
    copy
}

/// Copies a volume with configuration or temporary files; `None` for any other volume. Tokens of
/// the service account are left out.
pub(super) fn configuration_volume(volume: &Value) -> Option<Value> {
    let mut copy = pick(volume, &["configMap", "downwardAPI", "emptyDir", "secret"]);
    if let Some(projected) = volume.get("projected") {
        let sources = elements(&projected["sources"])
            .map(|source| pick(source, &["configMap", "downwardAPI", "secret"]));
        let mut projected = pick(projected, &["defaultMode"]);
        projected.insert(
            "sources".to_owned(),
            sources.filter(|source| !source.is_empty()).collect(),
        );
        copy.insert("projected".to_owned(), projected.into());
    }
    if volume["csi"]["driver"] == SECRETS_DRIVER {
        copy.extend(pick(volume, &["csi"]));
    }

    if copy.is_empty() {
        return None;
    }
    Some(pick(volume, &["name"]).into_iter().chain(copy).collect())
}

/// Reads the commands, arguments and literal variables (`NAME=VALUE`) of the init containers of a
/// pod template, and of the container `server`. Snapshots omit them: they may contain secrets.
pub(crate) async fn launch_settings(
    cluster: &Cluster,
    workload: &WorkloadRef,
    server: &str,
) -> Result<Vec<String>, ClusterError> {
    let set = statefulset::read(cluster, workload).await?;
    let Some(spec) = set
        .spec
        .as_ref()
        .and_then(|spec| spec.template.spec.as_ref())
    else {
        return Ok(Vec::new());
    };

    let servers = spec
        .containers
        .iter()
        .filter(|container| container.name == server);
    // An init container with `restartPolicy: Always` is a sidecar.
    // <https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/>
    let init = spec
        .init_containers
        .iter()
        .flatten()
        .filter(|container| container.restart_policy.as_deref() != Some("Always"));

    let assignment =
        |variable: &EnvVar| Some(format!("{}={}", variable.name, variable.value.as_ref()?));
    let mut settings = Vec::new();
    for container in init.chain(servers) {
        settings.extend(
            container
                .command
                .iter()
                .chain(&container.args)
                .flatten()
                .cloned(),
        );
        settings.extend(container.env.iter().flatten().filter_map(assignment));
    }
    Ok(settings)
}

/// A template with every privilege, and its only container.
#[cfg(test)]
pub(super) fn privileged_template() -> Value {
    let context = json!({
        "runAsNonRoot": true,
        "runAsUser": 999,
        "privileged": true,
        "procMount": "Unmasked",
        "sysctls": [{"name": "kernel.x"}],
        "capabilities": {"add": ["SYS_ADMIN", "CHOWN"]},
        "seLinuxOptions": {"type": "spc_t", "level": "s0:c1"},
        "seccompProfile": {"type": "Unconfined"},
        "appArmorProfile": {"type": "Unconfined"},
    });
    json!({
        "hostPID": true,
        "hostIPC": true,
        "hostNetwork": true,
        "securityContext": context,
        "volumes": [
            {"name": "node", "hostPath": {"path": "/"}},
            {"name": "other", "persistentVolumeClaim": {"claimName": "foreign"}},
            {"name": "token", "projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}},
        ],
        "containers": [{
            "name": "postgres",
            "image": "postgres:17",
            "securityContext": context,
            "ports": [{"hostPort": 22}],
            "volumeMounts": [
                {"name": "node", "mountPath": "/host"},
                {"name": "data", "mountPath": "/d", "mountPropagation": "Bidirectional"},
            ],
        }],
    })
}

/// Asserts that a pod made from [`privileged_template`] has its user, and none of its privileges.
#[cfg(test)]
#[track_caller]
pub(super) fn assert_unprivileged(pod: &Value) {
    let text = pod["spec"].to_string();
    for word in [
        "host",
        "privileged",
        "Unmasked",
        "sysctls",
        "SYS_ADMIN",
        "spc_t",
        "Unconfined",
        "foreign",
        "serviceAccountToken",
        "Bidirectional",
    ] {
        assert!(!text.contains(word), "{word}: {text}");
    }
    assert!(
        text.contains("\"runAsUser\":999") && text.contains("s0:c1") && text.contains("CHOWN"),
        "{text}"
    );
}
