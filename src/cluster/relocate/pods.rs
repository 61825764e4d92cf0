//! The two copy pods. They are made from the pod template: its image is on the node already, and the scheduler checks that the member
//! fits on the target node.

use serde_json::{Map, Value, json};

use crate::cluster::pod_template::{self, COMMON_FIELDS, pick, security_context};
use crate::model::HELPER_LABEL;
use crate::plan::{Relocation, RunId};

/// The directory for the mover and its index.
pub(super) const WORK_DIR: &str = "/kubectl-stateful/work";

/// The directory with the volumes, each mounted under the name of its volumeClaimTemplate.
pub(super) const VOLUMES_DIR: &str = "/kubectl-stateful/volumes";

/// The capabilities that `root` needs to copy owners, modes and attributes. The Pod Security Standard `baseline` allows all of them.
const CAPABILITIES: &[&str] = &["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "MKNOD", "SETFCAP"];

/// Fields of the pod template that the scheduler evaluates.
const SCHEDULING_FIELDS: &[&str] =
    &["affinity", "nodeSelector", "tolerations", "topologySpreadConstraints", "schedulerName"];

/// A side of the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// Reads the old volumes, on the node of the member.
    Reader,
    /// Writes the new volumes, and reserves capacity for the member on the target node.
    Writer,
}

impl Side {
    /// The name of the pod.
    pub(super) fn pod(self, relocation: &Relocation) -> String {
        match self {
            Self::Reader => relocation.reader_pod(),
            Self::Writer => relocation.writer_pod(),
        }
    }
}

/// Makes the manifest of one of the two pods from the StatefulSet as the server returns it.
pub(super) fn manifest(set: &Value, relocation: &Relocation, run: &RunId, side: Side) -> Result<Value, String> {
    let template = &set["spec"]["template"]["spec"];
    let database = pod_template::container(template, relocation.container.as_str())?;
    let mut spec = pick(template, COMMON_FIELDS);
    match side {
        Side::Reader => {
            spec.insert("nodeName".to_owned(), json!(relocation.source.node.name));
            spec.insert("tolerations".to_owned(), json!([{"operator": "Exists"}]));
        }
        Side::Writer => {
            spec.extend(pick(template, SCHEDULING_FIELDS));
            pin_to_node(&mut spec, &relocation.target.node.name);
        }
    }
    let (pod_context, context) = security_contexts(template, database, side);
    spec.insert("securityContext".to_owned(), pod_context);
    let volumes = relocation.claims.iter().map(|one| {
        let claim = if side == Side::Reader { one.claim.name.clone() } else { one.copy_claim_name() };
        json!({"name": one.template, "persistentVolumeClaim": {"claimName": claim}})
    });
    spec.insert("containers".to_owned(), json!([container(database, relocation, side, &context)]));
    let work = json!({"name": "kubectl-stateful", "emptyDir": {}});
    spec.insert("volumes".to_owned(), json!(volumes.chain([work]).collect::<Vec<_>>()));
    spec.insert("restartPolicy".to_owned(), json!("Never"));
    spec.insert("automountServiceAccountToken".to_owned(), json!(false));
    spec.insert("enableServiceLinks".to_owned(), json!(false));
    spec.insert("terminationGracePeriodSeconds".to_owned(), json!(1));
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": side.pod(relocation),
            "labels": {HELPER_LABEL: run.0, "app.kubernetes.io/managed-by": "kubectl-stateful"},
            "annotations": {
                "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
                "karpenter.sh/do-not-disrupt": "true",
                "linkerd.io/inject": "disabled",
                "sidecar.istio.io/inject": "false",
            },
            "ownerReferences": [{
                "apiVersion": "apps/v1", "kind": "StatefulSet",
                "name": set.pointer("/metadata/name"), "uid": set.pointer("/metadata/uid"),
            }],
        },
        "spec": spec,
    }))
}

/// The only container of the pod.
fn container(database: &Value, relocation: &Relocation, side: Side, context: &Value) -> Value {
    let mounts = relocation.claims.iter().map(|one| {
        json!({"name": one.template, "mountPath": format!("{VOLUMES_DIR}/{}", one.template), "readOnly": side == Side::Reader})
    });
    let work = json!({"name": "kubectl-stateful", "mountPath": WORK_DIR});
    let resources = match side {
        Side::Reader => json!({"requests": {"cpu": "10m", "memory": "64Mi"}}),
        Side::Writer => database.get("resources").cloned().unwrap_or_else(|| json!({})),
    };
    let image = relocation.image.as_ref().map_or_else(|| database["image"].clone(), |image| json!(image));
    json!({
        "name": relocation.container,
        "image": image,
        "imagePullPolicy": database.get("imagePullPolicy"),
        // Idle until SIGTERM: the mover is started with exec.
        "command": ["sh", "-c", "trap 'exit 0' TERM; read -r line"],
        "stdin": true,
        "securityContext": context,
        "resources": resources,
        "volumeMounts": mounts.chain([work]).collect::<Vec<_>>(),
    })
}

/// Restricts the pod to one node, in addition to the rules of the template. `spec.nodeName` would not do: no volume is provisioned for a
/// pod that bypasses the scheduler.
fn pin_to_node(spec: &mut Map<String, Value>, node: &str) {
    let requirement = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let affinity = spec.entry("affinity").or_insert_with(|| json!({}));
    let path = "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    if let Some(terms) = affinity.pointer_mut(path).and_then(Value::as_array_mut).filter(|terms| !terms.is_empty()) {
        for term in terms {
            match term.get_mut("matchFields").and_then(Value::as_array_mut) {
                Some(fields) => fields.push(requirement.clone()),
                None => term["matchFields"] = json!([requirement]),
            }
        }
        return;
    }
    affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({"nodeSelectorTerms": [{"matchFields": [requirement]}]});
}

/// The security contexts of pod and container: root with the capabilities for copying, or the user of the member if the template requires
/// `runAsNonRoot`. The reader has no `fsGroup`, because the kubelet would change the group of all files under the running member.
fn security_contexts(template: &Value, database: &Value, side: Side) -> (Value, Value) {
    let (mut pod, mut container) = (security_context(template), security_context(database));
    let requires_non_root = |context: &Value| context["runAsNonRoot"] == json!(true);
    let as_member = requires_non_root(&pod) || requires_non_root(&container);
    if let Some(fields) = pod.as_object_mut().filter(|_| side == Side::Reader || !as_member) {
        let group = fields.remove("fsGroup");
        fields.remove("fsGroupChangePolicy");
        // Without root, the files of the member are readable through this group.
        if let Some(group) = group.filter(|_| as_member) {
            let groups = fields.entry("supplementalGroups").or_insert_with(|| json!([]));
            groups.as_array_mut().into_iter().for_each(|groups| groups.push(group.clone()));
        }
    }
    if !as_member {
        for field in ["runAsUser", "runAsGroup"] {
            container[field] = json!(0);
        }
        container["allowPrivilegeEscalation"] = json!(false);
        container["privileged"] = json!(false);
        container["capabilities"] = json!({"drop": ["ALL"], "add": CAPABILITIES});
    }
    (pod, container)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{ObjectRef, RelocatedClaim, RelocationNode};

    fn relocation() -> Relocation {
        let object_ref = |name: &str| ObjectRef { name: name.to_owned(), uid: format!("{name}-uid").into() };
        let node = |name: &str| RelocationNode { node: object_ref(name), architecture: "amd64".to_owned() };
        Relocation {
            member: "db-2".into(),
            source: node("n1"),
            target: node("n2"),
            container: "postgres".into(),
            image: None,
            claims: vec![RelocatedClaim {
                template: "data".to_owned(),
                claim: object_ref("data-db-2"),
                volume: object_ref("pv-1"),
                policy: "Delete".to_owned(),
                bytes: 1 << 30,
            }],
            max_downtime_seconds: 60,
            bytes_per_second: None,
            verify_all: false,
            empty: false,
        }
    }

    fn build_manifest(template: &Value, side: Side) -> Value {
        let set = json!({"metadata": {"name": "db", "uid": "u"}, "spec": {"template": {"spec": template}}});
        manifest(&set, &relocation(), &RunId("20261121-093015-001".to_owned()), side).expect("a pod")
    }

    #[test]
    fn the_writer_has_the_scheduling_rules_of_the_member_and_one_possible_node() {
        let template = json!({
            "nodeSelector": {"disk": "ssd"},
            "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}]}}},
            "containers": [{"name": "postgres", "image": "postgres:17", "resources": {"requests": {"cpu": "2"}}}],
        });
        let spec = &build_manifest(&template, Side::Writer)["spec"];
        assert_eq!(spec["nodeSelector"], json!({"disk": "ssd"}));
        let terms = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let term = &terms["nodeSelectorTerms"][0];
        assert_eq!(term["matchExpressions"][0]["key"], "zone");
        assert_eq!(term["matchFields"], json!([{"key": "metadata.name", "operator": "In", "values": ["n2"]}]));
        assert_eq!(spec["containers"][0]["resources"], json!({"requests": {"cpu": "2"}}));
        assert_eq!(spec["volumes"][0]["persistentVolumeClaim"]["claimName"], "kubectl-stateful-data-db-2");
        assert!(spec.get("nodeName").is_none(), "the scheduler must choose the node");
    }

    #[test]
    fn copy_pods_have_no_privileges_of_the_pod_template() {
        for side in [Side::Reader, Side::Writer] {
            pod_template::assert_unprivileged(&build_manifest(&pod_template::privileged_template(), side));
        }
    }

    #[test]
    fn the_reader_does_not_change_the_volume_of_the_member() {
        let template = json!({
            "securityContext": {"fsGroup": 999, "runAsUser": 999},
            "containers": [{"name": "postgres", "image": "postgres:17"}],
        });
        let pod = build_manifest(&template, Side::Reader);
        let spec = &pod["spec"];
        assert_eq!(spec["securityContext"], json!({"runAsUser": 999}), "fsGroup would change the group of every file");
        assert_eq!(spec["containers"][0]["volumeMounts"][0]["readOnly"], json!(true));
        assert_eq!(
            (&spec["nodeName"], &spec["containers"][0]["securityContext"]["runAsUser"]),
            (&json!("n1"), &json!(0))
        );
        assert_eq!(pod["metadata"]["labels"].as_object().map(Map::len), Some(2), "no labels of the StatefulSet");
    }

    #[test]
    fn the_copy_runs_as_the_user_of_the_member_if_root_is_not_allowed() {
        let template = json!({
            "securityContext": {"fsGroup": 999, "runAsUser": 999, "runAsNonRoot": true},
            "containers": [{"name": "postgres", "image": "postgres:17"}],
        });
        let reader = &build_manifest(&template, Side::Reader)["spec"]["securityContext"];
        assert_eq!((&reader["fsGroup"], &reader["supplementalGroups"]), (&Value::Null, &json!([999])));
        let spec = &build_manifest(&template, Side::Writer)["spec"];
        assert_eq!(spec["securityContext"]["fsGroup"], json!(999), "without it the new volume is not writable");
        assert_eq!(spec["containers"][0]["securityContext"], json!({}));
    }
}
