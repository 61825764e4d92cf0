//! What the helper and copy pods have from their member: see [`Origin`].
//!
//! These pods are created with the rights of the user, who may be exempt from admission rules that
//! apply to the owner of the template. So only listed fields are copied, all of which the Pod
//! Security Standard `baseline` allows. They are copied as JSON, so that they keep the subfields of
//! newer Kubernetes versions.

use k8s_openapi::api::core::v1::{EnvVar, Pod};
use serde_json::{Value, json};

use super::labels::PodLabeller;
use super::{elements, pick, statefulset};
use crate::cluster::{Cluster, ClusterError, Stored};
use crate::model::{
    DEFAULT_CONTAINER, HELPER_LABEL, Labels, PodName, REVISION_LABEL, STANDALONE_OWNER,
    has_proxy_of, is_mesh_switch, is_opt_out, standalone_claim,
};
use crate::plan::WorkloadRef;

/// The fields of the template that every created pod needs to start like a member.
const COMMON_FIELDS: &[&str] = &["hostUsers", "priorityClassName", "runtimeClassName"];

/// The same, but admission may add to them: a service account brings its pull secrets.
const ADMITTED_FIELDS: &[&str] = &["imagePullSecrets", "serviceAccountName"];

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

/// The annotation of a helper pod with its operation. Its command cannot be compared: admission
/// webhooks may wrap it.
pub(super) const OPERATION_ANNOTATION: &str = "kubectl-stateful.io/operation";

/// What a created pod is for. That alone decides its labels and annotations.
#[derive(Clone, Copy)]
pub(super) enum Purpose<'a> {
    /// It connects to members, which may accept only pods of their mesh.
    Helper {
        operation: &'a str,
        /// Whether the DNS name of its member must lead to it.
        has_member_name: bool,
    },
    /// It connects only to another created pod, and has its own encryption.
    Copy,
}

/// The member that a pod is created for.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    /// Its StatefulSet as the server returns it.
    pub(super) set: &'a Value,
    /// Its pod, or else that of another member. Unlike the template it has passed admission, which
    /// may assign the user, and adds pull secrets, sidecars and default resources.
    pub(super) admitted: Option<&'a Value>,
}

impl<'a> Origin<'a> {
    /// The spec of the template.
    pub(super) fn template(self) -> &'a Value {
        &self.set["spec"]["template"]["spec"]
    }

    /// The spec with which the member runs now.
    pub(super) fn spec(self) -> &'a Value {
        self.admitted.map_or(self.template(), |pod| &pod["spec"])
    }

    /// The `uid` and the `gid` of a running container, if its runtime reports them.
    pub(super) fn user_of(self, container: &str) -> Option<&'a Value> {
        let mut statuses = elements(&self.admitted?["status"]["containerStatuses"]);
        let status = statuses.find(|status| status["name"] == container)?;
        status.pointer("/user/linux")
    }

    /// The security contexts with which the next pod of the member runs: of the pod, and of one of
    /// its containers.
    pub(super) fn next_contexts(self, name: &str) -> Result<(Value, Value), String> {
        let in_template = container(self.template(), name)?;
        let admitted = container(self.spec(), name).unwrap_or(in_template);
        let is_outdated = self.admitted.is_some_and(|pod| {
            pod["metadata"]["labels"][REVISION_LABEL] != self.set["status"]["updateRevision"]
        });
        let next = |admitted: &Value, in_template: &Value| {
            let mut context = security_context(admitted);
            if is_outdated && let Value::Object(fields) = security_context(in_template) {
                for (key, value) in fields {
                    context[key] = value;
                }
            }
            context
        };
        Ok((
            next(self.spec(), self.template()),
            next(admitted, in_template),
        ))
    }

    /// Completes the manifest of a pod whose first container does the work. Labels and annotations
    /// make webhooks add containers and tokens, so nothing may add one afterwards.
    pub(super) fn pod(
        self,
        name: &str,
        mut spec: Value,
        purpose: Purpose<'_>,
        labeller: &PodLabeller,
    ) -> Value {
        let inherited = pick(self.template(), COMMON_FIELDS)
            .into_iter()
            .chain(pick(self.template(), ADMITTED_FIELDS))
            .chain(pick(self.spec(), ADMITTED_FIELDS));
        for (field, value) in inherited {
            spec[field] = value;
        }
        spec["restartPolicy"] = json!("Never");
        spec["automountServiceAccountToken"] = json!(false);

        let mut annotations = json!(self.mesh_switches(purpose, "annotations"));
        // The Cluster Autoscaler evicts no pod without a controller. Its own annotation would make
        // GKE Autopilot require another kind of node.
        annotations["karpenter.sh/do-not-disrupt"] = json!("true");
        annotations[DEFAULT_CONTAINER] = spec["containers"][0]["name"].clone();
        let has_member_name = match purpose {
            Purpose::Helper {
                operation,
                has_member_name,
            } => {
                annotations[OPERATION_ANNOTATION] = json!(operation);
                has_member_name
            }
            Purpose::Copy => {
                annotations["linkerd.io/inject"] = json!("disabled");
                annotations["sidecar.istio.io/inject"] = json!("false");
                false
            }
        };

        let set = &self.set["metadata"];
        let mut owners = Vec::new();
        if set["name"].as_str().and_then(standalone_claim).is_some() {
            annotations[STANDALONE_OWNER] = set["uid"].clone();
        } else {
            owners.push(json!({
                "apiVersion": "apps/v1", "kind": "StatefulSet",
                "name": set["name"], "uid": set["uid"],
            }));
        }
        let metadata = json!({
            "name": name,
            "labels": labeller.labels(self.mesh_switches(purpose, "labels"), has_member_name),
            "annotations": annotations,
            "ownerReferences": owners,
        });
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    }

    /// The `labels` or the `annotations` of the member by which a pod joins its mesh, or stays out.
    /// A mesh adds privileged containers, so a pod joins it only if admission has done the same to
    /// the member.
    fn mesh_switches(self, purpose: Purpose<'_>, place: &str) -> Labels {
        let member = self.admitted.unwrap_or(&self.set["spec"]["template"]);
        let spec = &member["spec"];
        let containers = elements(&spec["initContainers"]).chain(elements(&spec["containers"]));
        let names: Vec<&str> = containers.filter_map(|one| one["name"].as_str()).collect();
        let may_join = matches!(purpose, Purpose::Helper { .. }) && self.admitted.is_some();

        let mut switches = Labels::new();
        for (key, value) in member["metadata"][place].as_object().into_iter().flatten() {
            if let Some(value) = value.as_str()
                && is_mesh_switch(key)
                && (is_opt_out(value) || (may_join && has_proxy_of(key, &names)))
            {
                switches.insert(key.clone(), value.to_owned());
            }
        }
        switches
    }
}

/// Reads the pod for [`Origin::admitted`].
pub(super) async fn admitted_pod(
    cluster: &Cluster,
    workload: &WorkloadRef,
    member: &PodName,
) -> Result<Option<Stored<Pod>>, ClusterError> {
    let pods = cluster.namespaced::<Pod>(&workload.namespace);
    let is_member =
        |pod: &Stored<Pod>| pod.is_owned_by(&workload.uid) && pod.label(HELPER_LABEL).is_none();
    if let Some(own) = pods.find(member.as_str()).await?.filter(is_member) {
        return Ok(Some(own));
    }
    Ok(pods.list().await?.into_iter().find(is_member))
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
