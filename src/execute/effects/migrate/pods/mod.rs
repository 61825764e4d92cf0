//! The two copy pods. They are made from the pod template: its image is on the node already, and
//! the scheduler checks that the member fits on the target node. The parts of the template stay
//! JSON, so that the scheduler also gets the rules of newer Kubernetes versions.

use serde_json::{Map, Value, json};

use super::nodes::toleration;
use crate::analyze::POD_NAME_LABEL;
use crate::execute::effects::labels::PodLabeller;
use crate::execute::effects::pod_template::{
    self, Origin, Purpose, SCHEDULING_FIELDS, security_context,
};
use crate::execute::effects::{elements, pick};
use crate::model::parse_bytes;
use crate::plan::{Relocation, RunId};

/// The directory for the mover and its index.
pub(in crate::execute::effects) const WORK_DIR: &str = "/kubectl-stateful/work";

/// The directory with the volumes, each mounted under the name of its volumeClaimTemplate.
pub(in crate::execute::effects) const VOLUMES_DIR: &str = "/kubectl-stateful/volumes";

/// The capabilities that `root` needs to copy owners, modes and attributes. The Pod Security
/// Standard `baseline` allows all of them.
/// <https://kubernetes.io/docs/concepts/security/pod-security-standards/#baseline>
const CAPABILITIES: &[&str] = &[
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "MKNOD",
    "SETFCAP",
];

/// Idles until SIGTERM: the mover is started with exec.
pub(in crate::execute::effects) const IDLE: [&str; 3] =
    ["sh", "-c", "trap 'exit 0' TERM; read -r line"];

/// The memory that the reader requests, in bytes.
const READER_MEMORY: u64 = 64 << 20;

/// A side of the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::execute) enum Side {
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

/// How the reader avoids that the kubelet gives the files of the running member another `SELinux`
/// label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Relabelling {
    /// The member does not run, or has no `SELinux` level of its own.
    Harmless,
    /// The reader gets the level of the member: `s0:c12,c34`.
    ToLevel(String),
    /// The level is unknown. A read-only volume source is never relabelled, but not every CSI
    /// driver can add such a mount.
    Forbidden,
}

impl Relabelling {
    /// Decides by the security context of the member's process:
    /// `system_u:system_r:container_t:s0:c12,c34`.
    pub(super) fn of_context(context: &str) -> Self {
        let Some(level) = context.trim_end_matches(['\0', '\n']).splitn(4, ':').nth(3) else {
            return Self::Harmless;
        };
        let is_category = |word: &str| {
            word.strip_prefix('c')
                .is_some_and(|number| number.parse::<u16>().is_ok())
        };
        let is_valid = level == "s0"
            || level
                .strip_prefix("s0:")
                .is_some_and(|categories| categories.split(',').all(is_category));
        if is_valid {
            Self::ToLevel(level.to_owned())
        } else {
            Self::Forbidden
        }
    }
}

/// Everything that the copy pods are made from.
pub(super) struct Blueprint<'a> {
    pub(super) origin: Origin<'a>,
    pub(super) relocation: &'a Relocation,
    pub(super) run: &'a RunId,
    pub(super) relabelling: Relabelling,
}

impl Blueprint<'_> {
    /// Makes the manifest of one of the two pods.
    pub(super) fn manifest(&self, side: Side, labeller: &PodLabeller) -> Result<Value, String> {
        let relocation = self.relocation;
        let template = self.origin.template();
        let database = pod_template::container(template, relocation.container.as_str())?;
        let member = self.origin.spec();
        let admitted = pod_template::container(member, relocation.container.as_str())?;
        let (mut pod_context, mut context) = security_contexts(self.origin, admitted, side);
        // Another image would bring another user.
        if context["runAsUser"].is_null()
            && pod_context["runAsUser"].is_null()
            && (relocation.image.is_some() || !relocation.spare_images.is_empty())
            && let Some(user) = self.origin.user_of(relocation.container.as_str())
        {
            context["runAsUser"] = user["uid"].clone();
            context["runAsGroup"] = user["gid"].clone();
        }
        if let Relabelling::ToLevel(level) = &self.relabelling {
            // With a level in its spec, the reader would otherwise need a mount with that context,
            // which conflicts with the mount of a member that declares none.
            let declared = [&pod_context, &context].map(|one| one["seLinuxOptions"].is_object());
            if declared == [false, false] {
                pod_context["seLinuxChangePolicy"] = json!("Recursive");
            }
            pod_context["seLinuxOptions"] = json!({"level": level});
        }

        let image = match &relocation.image {
            Some(image) => json!(image),
            None => database["image"].clone(),
        };
        let idle = json!({
            "name": relocation.container,
            "image": image,
            "imagePullPolicy": database.get("imagePullPolicy"),
            "command": IDLE,
            "stdin": true,
            "securityContext": context,
        });

        let spec = match side {
            Side::Reader => self.reader_spec(idle)?,
            Side::Writer => self.writer_spec(&idle)?,
        };
        let (volumes, mounts) = self.volumes(side);
        let mut spec = Value::Object(spec);
        spec["securityContext"] = pod_context;
        spec["containers"][0]["volumeMounts"] = json!(mounts);
        spec["volumes"] = json!(volumes);
        spec["enableServiceLinks"] = json!(false);
        spec["terminationGracePeriodSeconds"] = json!(1);
        let name = side.pod(relocation);
        Ok(self.origin.pod(&name, spec, Purpose::Copy, labeller))
    }

    /// The requests and limits of the database container, which its namespace has admitted.
    pub(super) fn member_resources(&self) -> Result<Value, String> {
        let database =
            pod_template::container(self.origin.spec(), self.relocation.container.as_str())?;
        Ok(json!(pick(&database["resources"], &["requests", "limits"])))
    }

    /// The volumes of a pod, and their mounts.
    fn volumes(&self, side: Side) -> (Vec<Value>, Vec<Value>) {
        let mut volumes = Vec::new();
        let mut mounts = Vec::new();
        for relocated in &self.relocation.claims {
            let claim = match side {
                Side::Reader if self.relocation.is_absent => relocated.keeper_name(),
                Side::Reader => relocated.claim.name.clone(),
                Side::Writer => relocated.copy_claim_name(),
            };
            let source = json!({
                "claimName": claim,
                "readOnly": self.relabelling == Relabelling::Forbidden,
            });
            volumes.push(json!({"name": relocated.template, "persistentVolumeClaim": source}));
            mounts.push(json!({
                "name": relocated.template,
                "mountPath": format!("{VOLUMES_DIR}/{}", relocated.template),
                "readOnly": side == Side::Reader,
            }));
        }

        volumes.push(json!({"name": "kubectl-stateful", "emptyDir": {}}));
        mounts.push(json!({"name": "kubectl-stateful", "mountPath": WORK_DIR}));
        (volumes, mounts)
    }

    /// With a memory limit, reading the volume evicts only the reader's own page cache, not that of
    /// the member. The limits of the member are known to satisfy quotas and `LimitRanges`.
    fn reader_spec(&self, mut container: Value) -> Result<Map<String, Value>, String> {
        let database =
            pod_template::container(self.origin.spec(), self.relocation.container.as_str())?;
        let mut limits = pick(&database["resources"]["limits"], &["cpu"]);

        // The index needs 16 bytes for 128 KiB, in up to four copies; a million files need 500 MB.
        let needed = (1 << 30)
            + self
                .relocation
                .claims
                .iter()
                .map(|relocated| relocated.bytes >> 11)
                .max()
                .unwrap_or_default();
        let memory = database["resources"]["limits"]["memory"]
            .as_str()
            .and_then(parse_bytes)
            .map_or(needed, |limit| limit.clamp(READER_MEMORY, needed));
        limits.insert("memory".to_owned(), json!(memory.to_string()));

        // A node whose CPU is fully requested is a reason to migrate, and must admit this pod.
        container["resources"] = json!({
            "requests": {"cpu": "0", "memory": READER_MEMORY.to_string()},
            "limits": limits,
        });
        Ok(Map::from_iter([
            (
                "nodeName".to_owned(),
                json!(self.relocation.source.node.name),
            ),
            ("tolerations".to_owned(), json!([{"operator": "Exists"}])),
            ("containers".to_owned(), json!([container])),
        ]))
    }

    /// The writer has the scheduling rules of the member, and an idle container for each of its
    /// containers that needs resources or ports.
    fn writer_spec(&self, idle: &Value) -> Result<Map<String, Value>, String> {
        let member = self.origin.spec();
        let mut spec = pick(self.origin.template(), SCHEDULING_FIELDS);
        spec.extend(pick(member, &["resources"]));
        let tolerations = spec.entry("tolerations").or_insert_with(|| json!([]));
        *tolerations = elements(tolerations)
            .cloned()
            .chain([toleration(&self.run.relocation_taint())])
            .collect();
        pin_to_node(&mut spec, &self.relocation.target.node.name);
        ignore_in_anti_affinity(&mut spec, self.relocation.member.as_str());

        // The member itself holds its capacity on this node.
        if self.relocation.is_in_place() {
            spec.retain(|field, _| {
                !["resources", "topologySpreadConstraints"].contains(&field.as_str())
            });
            spec.extend(self.reader_spec(idle.clone())?.remove_entry("containers"));
            return Ok(spec);
        }

        let stand_in = |original: &Value| {
            let ports = elements(&original["ports"]).filter(|port| {
                self.origin.admitted.is_some() && port["hostPort"].as_u64() > Some(0)
            });
            let mut container = idle.clone();
            container["name"] = original["name"].clone();
            container["resources"] = json!(pick(&original["resources"], &["requests", "limits"]));
            container["ports"] = ports
                .map(|port| {
                    json!(pick(
                        port,
                        &["containerPort", "hostIP", "hostPort", "protocol"]
                    ))
                })
                .collect();
            container
        };
        let needs_capacity = |container: &Value| {
            container["resources"] != json!({}) || container["ports"] != json!([])
        };

        let database = pod_template::container(member, self.relocation.container.as_str())?;
        let (sidecars, init): (Vec<_>, Vec<_>) = elements(&member["initContainers"])
            .partition(|container| container["restartPolicy"] == "Always");
        let others = elements(&member["containers"])
            .filter(|container| container["name"] != database["name"])
            .chain(sidecars);
        let containers =
            std::iter::once(stand_in(database)).chain(others.map(stand_in).filter(needs_capacity));
        spec.insert("containers".to_owned(), containers.collect());

        let exits = |mut container: Value| {
            container["command"] = json!(["sh", "-c", ":"]);
            container
        };
        spec.insert(
            "initContainers".to_owned(),
            init.into_iter()
                .map(stand_in)
                .filter(needs_capacity)
                .map(exits)
                .collect(),
        );
        Ok(spec)
    }
}

/// Exempts the member from the writer's anti-affinity. The member still runs while the writer is
/// scheduled, and would keep the writer out of its zone.
fn ignore_in_anti_affinity(spec: &mut Map<String, Value>, member: &str) {
    let path = "/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution";
    let terms = spec
        .get_mut("affinity")
        .and_then(|affinity| affinity.pointer_mut(path)?.as_array_mut());
    for selector in terms
        .into_iter()
        .flatten()
        .filter_map(|term| term.get_mut("labelSelector"))
    {
        let other_pods = json!({"key": POD_NAME_LABEL, "operator": "NotIn", "values": [member]});
        selector["matchExpressions"] = elements(&selector["matchExpressions"])
            .cloned()
            .chain([other_pods])
            .collect();
    }
}

/// Restricts the pod to one node, in addition to the rules of the template. `spec.nodeName` would
/// not do: no volume is provisioned for a pod that bypasses the scheduler.
/// <https://kubernetes.io/docs/concepts/storage/storage-classes/#volume-binding-mode>
fn pin_to_node(spec: &mut Map<String, Value>, node: &str) {
    let requirement = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let affinity = spec.entry("affinity").or_insert_with(|| json!({}));
    let path = "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    if let Some(terms) = affinity
        .pointer_mut(path)
        .and_then(Value::as_array_mut)
        .filter(|terms| !terms.is_empty())
    {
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

/// Whether the copy pods run as the user of the member instead of root.
pub(super) fn runs_as_member(origin: Origin<'_>, database: &Value) -> bool {
    let requires_non_root = |owner: &Value| owner["securityContext"]["runAsNonRoot"] == json!(true);
    // A template proves nothing: admission may reject it.
    let has_root = origin
        .admitted
        .is_some_and(|pod| lets_root_write_to_claim(&pod["spec"]));
    (requires_non_root(origin.spec()) || requires_non_root(database)) && !has_root
}

/// Whether a container may write to a PVC as root, such as an init container that runs `chown`.
pub(super) fn lets_root_write_to_claim(spec: &Value) -> bool {
    let is_claim = |mount: &Value| {
        elements(&spec["volumes"]).any(|volume| {
            volume["name"] == mount["name"] && volume["persistentVolumeClaim"].is_object()
        })
    };
    let mut containers = elements(&spec["initContainers"]).chain(elements(&spec["containers"]));
    containers.any(|container| {
        let effective = |field: &str| {
            let own = container["securityContext"].get(field);
            own.or(spec["securityContext"].get(field))
        };
        let mut mounts = elements(&container["volumeMounts"]);
        effective("runAsNonRoot").is_none_or(|value| value == false)
            && effective("runAsUser").is_none_or(|user| user == 0)
            && mounts.any(|mount| is_claim(mount) && mount["readOnly"] != true)
    })
}

/// The security contexts of pod and container: root with the capabilities for copying, unless they
/// [run as the member](runs_as_member). The reader has no `fsGroup`, because the kubelet would
/// change the group of all files under the running member.
/// <https://kubernetes.io/docs/tasks/configure-pod-container/security-context/>
pub(in crate::execute::effects) fn security_contexts(
    origin: Origin<'_>,
    database: &Value,
    side: Side,
) -> (Value, Value) {
    let mut pod = security_context(origin.spec());
    let mut container = security_context(database);
    let as_member = runs_as_member(origin, database);

    if (side == Side::Reader || !as_member)
        && let Some(fields) = pod.as_object_mut()
    {
        let group = fields.remove("fsGroup");
        fields.remove("fsGroupChangePolicy");
        // Without root, the files of the member are readable through this group.
        if as_member && let Some(group) = group {
            let groups = fields
                .entry("supplementalGroups")
                .or_insert_with(|| json!([]));
            if let Some(groups) = groups.as_array_mut() {
                groups.push(group);
            }
        }
    }

    if !as_member {
        for field in ["runAsUser", "runAsGroup"] {
            container[field] = json!(0);
        }
        if pod["runAsNonRoot"] == true || container["runAsNonRoot"] == true {
            container["runAsNonRoot"] = json!(false);
        }
        container["allowPrivilegeEscalation"] = json!(false);
        container["privileged"] = json!(false);
        container["capabilities"] = json!({"drop": ["ALL"], "add": CAPABILITIES});
    }
    (pod, container)
}

#[cfg(test)]
mod tests;
