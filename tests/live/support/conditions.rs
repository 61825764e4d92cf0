//! The conditions of a company's cluster. Every test runs under all of them, unless [`EXEMPTIONS`]
//! has a reason.

use serde_json::{Deserializer, Value, json};

use super::{ClusterObject, Namespace, eventually, run};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Condition {
    /// The program has only the roles of `contrib/rbac.yaml`.
    Roles,
    /// The namespace enforces the Pod Security Standard `restricted`.
    Restricted,
    /// The namespace has the quota [`QUOTA`].
    Quota,
    /// Pods, PVCs and `ConfigMaps` need the label `team`, which no selector has.
    Labels,
}

/// Three members and a client, two helper pods, a new volume and a retained one.
const QUOTA: &str = "--hard=pods=6,persistentvolumeclaims=5";

/// The label that [`Condition::Labels`] requires, for `kubectl run`.
pub(crate) const TEAM_LABEL: &str = "team=shop";

struct Exemption {
    /// The arguments of [`Namespace::new`], separated by spaces. A final `*` stands for any text.
    tests: &'static str,
    from: &'static [Condition],
    because: &'static str,
}

const EXEMPTIONS: &[Exemption] = &[
    Exemption {
        tests: "db-soak-as-admin maria-soak-as-admin my-soak-as-admin redis-soak-as-admin data-*",
        from: &[
            Condition::Roles,
            Condition::Restricted,
            Condition::Quota,
            Condition::Labels,
        ],
        because: "a soak also covers servers that start as root, on a cluster without rules",
    },
    Exemption {
        tests: "promote-pg",
        from: &[Condition::Roles],
        because: "the roles leave out the permission to patch Endpoints",
    },
    Exemption {
        tests: "adopt-new",
        from: &[Condition::Roles, Condition::Restricted],
        because: "it reads another namespace, and only root can change the owner of files",
    },
    Exemption {
        tests: "clients-unsaved",
        from: &[Condition::Roles, Condition::Restricted, Condition::Labels],
        because: "the printed `kubectl run` attaches to a pod of root, which has no labels",
    },
    Exemption {
        tests: "places",
        from: &[Condition::Roles, Condition::Restricted],
        because: "only root writes to the layer of these images, and the kubelets are asked",
    },
    Exemption {
        tests: "pg-owner own-pvc life-own-pvc deployment meanwhile",
        from: &[Condition::Restricted],
        because: "only root can change the owner of files",
    },
    Exemption {
        tests: "pg-emptydir",
        from: &[Condition::Roles],
        because: "`kubectl rollout status` needs the permission to watch",
    },
    Exemption {
        tests: "shared-pvc*",
        from: &[Condition::Roles],
        because: "the printed `kubectl delete pod` watches pods, which the program never does",
    },
    Exemption {
        tests: "down-pg",
        from: &[Condition::Roles],
        because: "it keeps journals in another namespace",
    },
    Exemption {
        tests: "db-loop maria-loop redis-loop db-drain life-* pending deployment kept-on-node",
        from: &[Condition::Roles],
        because: "it drains the databases of all namespaces",
    },
    Exemption {
        tests: "db-resize",
        from: &[Condition::Restricted, Condition::Quota, Condition::Labels],
        because: "Helm installs a chart without values for labels and security contexts, and three \
                  volumes are retained at once",
    },
    Exemption {
        tests: "db-upgraded chart-*",
        from: &[Condition::Restricted, Condition::Labels],
        because: "Helm installs a chart without values for labels and security contexts",
    },
    Exemption {
        tests: "applied-*",
        from: &[Condition::Restricted, Condition::Quota, Condition::Labels],
        because: "it applies many manifests as they are",
    },
    Exemption {
        tests: "tutorial",
        from: &[Condition::Restricted, Condition::Labels],
        because: "the reader applies the manifests as they are",
    },
    Exemption {
        tests: "other-chart",
        from: &[Condition::Restricted],
        because: "`adopt --chown` runs as root",
    },
    Exemption {
        tests: "adopter",
        from: &[Condition::Roles],
        because: "it stops a pod of another namespace",
    },
    Exemption {
        tests: "zero life-prometheus life-no-shell life-own-pvc",
        from: &[Condition::Quota],
        because: "it keeps the old volumes of several migrations",
    },
    Exemption {
        tests: "db-tablespace",
        from: &[Condition::Quota],
        because: "each member has two PVCs",
    },
    Exemption {
        tests: "cassandra citus* db-repmgr etcd* ga ga-* gr-* kafka lost-kafka-* minio \
                mongo-* mq nats opensearch patroni rethink undrainable vault yb zk",
        from: &[Condition::Quota],
        because: "the quota is sized for a primary with two replicas",
    },
    Exemption {
        tests: "db-fallback db-pause db-pooled db-sidecar pooled-* redis-sentinels-apart",
        from: &[Condition::Quota],
        because: "it adds pods for poolers, their clients or sentinels",
    },
    Exemption {
        tests: "db-fallback db-pause db-pooled db-sidecar mongo-* pooled-*",
        from: &[Condition::Restricted],
        because: "`kubectl run` starts its client without a security context",
    },
    Exemption {
        tests: "kafka lost-kafka-* lost-zk opensearch zk",
        from: &[Condition::Restricted],
        because: "its image is made for user 1000, and `drop_privileges` sets 999",
    },
    Exemption {
        tests: "citus* rethink yb",
        from: &[Condition::Restricted],
        because: "its image is supplied from outside, and may need root",
    },
    Exemption {
        tests: "cassandra etcd* ga ga-* lost-etcd lost-ga lost-mq lost-pat mq* patroni",
        from: &[Condition::Restricted],
        because: "its image starts as root, and was not tried with another user; this covers \
                  helper pods that run as root",
    },
    Exemption {
        tests: "promote-nasty",
        from: &[Condition::Restricted],
        because: "it changes its user in a container",
    },
    Exemption {
        tests: "placement-*",
        from: &[Condition::Restricted],
        because: "pods compete for a host port",
    },
    Exemption {
        tests: "db-obstacles",
        from: &[Condition::Restricted],
        because: "it tightens Pod Security after the members have started",
    },
    Exemption {
        tests: "after grace interference lost-shard placement-* plain shard shard-*",
        from: &[Condition::Quota],
        because: "its members alone have six PVCs",
    },
    Exemption {
        tests: "life-*",
        from: &[Condition::Quota],
        because: "it retains the volumes of many runs, and may have sentinels",
    },
    Exemption {
        tests: "db-fail db-random lost-db lost-nats migrate-sweep redis-random",
        from: &[Condition::Quota],
        because: "it retains the volumes of many runs",
    },
];

impl Exemption {
    fn covers(&self, test: &str) -> bool {
        self.tests
            .split(' ')
            .any(|name| match name.strip_suffix('*') {
                Some(beginning) => test.starts_with(beginning),
                None => test == name,
            })
    }
}

/// Returns the conditions of a test, and prints why it lacks the others.
pub(super) fn of(test: &str) -> Vec<Condition> {
    let mut conditions = vec![
        Condition::Roles,
        Condition::Restricted,
        Condition::Quota,
        Condition::Labels,
    ];
    for exemption in EXEMPTIONS {
        if exemption.covers(test) {
            println!("without {:?}: {}", exemption.from, exemption.because);
            conditions.retain(|condition| !exemption.from.contains(condition));
        }
    }
    conditions
}

/// An admission policy, which stands in for Kyverno or Gatekeeper. It takes effect within about a
/// second, and is deleted when this is dropped.
pub(crate) struct Policy {
    _objects: [ClusterObject; 2],
}

impl Namespace {
    /// Sets up the conditions of a new namespace.
    pub(super) fn impose_conditions(&mut self) {
        if self.conditions.contains(&Condition::Labels) {
            // The controller manager creates this ConfigMap in every namespace.
            let rule = "(has(object.metadata.labels) && 'team' in object.metadata.labels) || \
                        object.metadata.name == 'kube-root-ca.crt'";
            let resources = ["pods", "persistentvolumeclaims", "configmaps"];
            self.label_policy = Some(self.policy("team-label", "CREATE", &resources, rule));
        }
        if self.conditions.contains(&Condition::Roles) {
            self.use_roles_of_contrib();
        }
        if self.conditions.contains(&Condition::Restricted) {
            self.enforce_pod_security("restricted");
        }
        if self.conditions.contains(&Condition::Quota) {
            self.kubectl(&["create", "quota", "team", QUOTA]).ok();
            // A quota refuses everything until its usage is known.
            self.until_field("resourcequota/team", "{.status.used.pods}", "0");
        }
    }

    pub(crate) fn enforce_pod_security(&self, level: &str) {
        let label = format!("pod-security.kubernetes.io/enforce={level}");
        self.kubectl(&["label", "--overwrite", "namespace", &self.name, &label])
            .ok();
    }

    /// Denies an operation on resources of core and apps unless a CEL rule holds. The denial has
    /// the name.
    pub(crate) fn policy(
        &self,
        name: &str,
        operation: &str,
        resources: &[&str],
        rule: &str,
    ) -> Policy {
        // The test cluster serves the beta API only where the stable one lacks these kinds.
        let beta = "admissionregistration.k8s.io/v1beta1";
        let version = if run("kubectl", &["api-versions"]).ok().contains(beta) {
            beta
        } else {
            "admissionregistration.k8s.io/v1"
        };
        let full_name = format!("{}-{name}", self.name);
        let policy = json!({
            "apiVersion": version,
            "kind": "ValidatingAdmissionPolicy",
            "metadata": {"name": full_name},
            "spec": {
                "matchConstraints": {
                    "namespaceSelector": {
                        "matchLabels": {"kubernetes.io/metadata.name": self.name},
                    },
                    "resourceRules": [{
                        "apiGroups": ["", "apps"],
                        "apiVersions": ["v1"],
                        "operations": [operation],
                        "resources": resources,
                    }],
                },
                "validations": [{"expression": rule, "message": name, "reason": "Forbidden"}],
            },
        });
        let binding = json!({
            "apiVersion": version,
            "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": full_name},
            "spec": {"policyName": full_name, "validationActions": ["Deny"]},
        });
        self.apply_objects(&[policy, binding]);
        let kinds = [
            "validatingadmissionpolicybinding",
            "validatingadmissionpolicy",
        ];
        Policy {
            _objects: kinds.map(|kind| ClusterObject::new(kind, &full_name)),
        }
    }

    /// Returns the objects of a manifest, with what their owner would add to get them admitted.
    /// The manifests themselves stay plain, because the demo and the scenes use them too.
    #[track_caller]
    pub(super) fn compliant_objects(&self, manifest: &str) -> Vec<Value> {
        let label = ["label", "--local", "-f", "-", "-o", "json", TEAM_LABEL];
        let labelled = self.kubectl_with_input(&label, manifest).ok();
        let mut objects = Vec::new();
        for object in Deserializer::from_str(&labelled).into_iter::<Value>() {
            let mut object = object.expect("an object");
            label_templates(&mut object);
            if self.conditions.contains(&Condition::Restricted) {
                drop_privileges(&mut object);
            }
            objects.push(object);
        }
        objects
    }
}

/// Gives the templates of an object its own label `team`.
fn label_templates(object: &mut Value) {
    let team = object["metadata"]["labels"]["team"].clone();
    if let Some(pod) = object.pointer_mut("/spec/template") {
        pod["metadata"]["labels"]["team"] = team.clone();
    }
    if let Some(Value::Array(claims)) = object.pointer_mut("/spec/volumeClaimTemplates") {
        for claim in claims {
            claim["metadata"]["labels"]["team"] = team.clone();
        }
    }
}

/// <https://kubernetes.io/docs/concepts/security/pod-security-standards/#restricted>
fn drop_privileges(object: &mut Value) {
    /// The user and the group of the servers in the images.
    const SERVER_ID: u32 = 999;

    let owns_volumes = object["kind"] == "StatefulSet";
    let path = if object["kind"] == "Pod" {
        "/spec"
    } else {
        "/spec/template/spec"
    };
    let Some(pod) = object.pointer_mut(path) else {
        return;
    };

    let context = &mut pod["securityContext"];
    context["runAsNonRoot"] = json!(true);
    context["seccompProfile"] = json!({"type": "RuntimeDefault"});
    if context["runAsUser"].is_null() {
        context["runAsUser"] = json!(SERVER_ID);
        context["runAsGroup"] = json!(SERVER_ID);
        if owns_volumes {
            context["fsGroup"] = json!(SERVER_ID);
        }
    }

    for list in ["initContainers", "containers"] {
        if let Some(Value::Array(containers)) = pod.get_mut(list) {
            for container in containers {
                container["securityContext"]["allowPrivilegeEscalation"] = json!(false);
                container["securityContext"]["capabilities"] = json!({"drop": ["ALL"]});
            }
        }
    }
}

#[test]
fn all_conditions_are_in_force() {
    let namespace = Namespace::new("conditions");
    for (line, denial) in [
        ("create configmap unlabelled", "team-label"),
        ("run root --image=busybox:1", "violates PodSecurity"),
    ] {
        let words: Vec<&str> = line.split(' ').chain(["--dry-run=server"]).collect();
        eventually(denial, || {
            let output = namespace.kubectl(&words).combined();
            if output.contains(denial) {
                Ok(())
            } else {
                Err(output)
            }
        });
    }
    assert_eq!(
        namespace.field("resourcequota/team", "{.status.hard.pods}"),
        "6"
    );

    let question = ["auth", "can-i", "get", "secrets", "-n", &namespace.name];
    let answer = namespace
        .program("kubectl")
        .args(question)
        .output()
        .expect("kubectl");
    assert_eq!(String::from_utf8_lossy(&answer.stdout).trim(), "no");
}
