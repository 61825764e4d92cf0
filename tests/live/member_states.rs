//! Whatever state the members are in, a job is refused at once, or it finishes. The scenes have
//! many more cases; here, the real controllers and servers judge a sample.

use std::thread::sleep;
use std::time::Duration;

use fastrand::Rng;
use kubectl_stateful::model::FENCE_FINALIZER;
use serde_json::{Value, json};

use crate::soak::seed_at;
use crate::support::states::{Case, State};
use crate::support::{ClusterObject, Namespace, Node, eventually, proves, run};
use crate::support::{plain_set, workload};

const BUSYBOX: &str = "docker.io/library/busybox:1";

/// Refuses each pod whose name is a label of its namespace.
const POLICY: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: refused-pods}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  validations:
  - expression: '!(object.metadata.name in namespaceObject.metadata.labels)'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: refused-pods}
spec: {policyName: refused-pods, validationActions: [Deny]}
";

#[test]
fn of_a_file_server() {
    // The image has no server that could crash, so the files in an emptyDir decide.
    let script = "test ! -e /flags/crash || exit 1; trap exit TERM; while sleep 1; do :; done";
    let adapt = |pod: &mut Value| {
        let main = &mut pod["containers"][0];
        main["command"] = json!(["sh", "-c", script]);
        add_flags(main);
    };
    try_cases("files", &plain_set("files", 3, ""), adapt, 0, 12);
}

#[test]
fn of_etcd() {
    try_cases("etcd", &workload("etcd"), add_gate, 1, 6);
}

#[test]
fn of_postgresql() {
    try_cases("db", &workload("postgres"), add_gate, 2, 6);
}

/// Adds a container that can make the pod unready while its server works.
fn add_gate(pod: &mut Value) {
    let mut gate = json!({
        "name": "gate",
        "image": BUSYBOX,
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", "trap exit TERM; while sleep 1; do :; done"],
        "volumeMounts": [],
    });
    add_flags(&mut gate);
    pod["containers"].as_array_mut().unwrap().push(gate);
}

fn add_flags(container: &mut Value) {
    let test = json!({"command": ["test", "!", "-e", "/flags/unready"]});
    container["readinessProbe"] = json!({"exec": test, "periodSeconds": 2, "failureThreshold": 1});
    let mount = json!({"name": "flags", "mountPath": "/flags"});
    container["volumeMounts"]
        .as_array_mut()
        .unwrap()
        .push(mount);
}

fn try_cases(set: &str, manifest: &str, adapt: impl Fn(&mut Value), offset: u64, cases: usize) {
    let mut random = Rng::with_seed(seed_at(offset));
    let mut faults = Vec::new();
    for number in 0..cases {
        let case = Case::draw(&mut random, set, 3);
        println!("{} {:?}", case.policy, case.states);
        let namespace = Namespace::new(&format!("states-{number}"));
        namespace.apply(POLICY);
        let _policy = [
            "validatingadmissionpolicy",
            "validatingadmissionpolicybinding",
        ]
        .map(|kind| ClusterObject::new(kind, "refused-pods"));
        install(&namespace, set, manifest, &adapt, case.policy);
        faults.extend(try_case(&namespace, set, &case, &mut random));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Starts all members together, as a quorum needs it, and then gives their StatefulSet its policy.
fn install(
    namespace: &Namespace,
    set: &str,
    manifest: &str,
    adapt: &impl Fn(&mut Value),
    policy: &str,
) {
    let path = namespace.save(manifest);
    let parsed = ["create", "-f", &path, "--dry-run=client", "-o", "json"];
    let parsed = namespace.kubectl(&parsed).ok();
    for object in serde_json::Deserializer::from_str(&parsed).into_iter::<Value>() {
        let mut object = object.unwrap();
        if object["kind"] != "StatefulSet" {
            namespace.apply(&object.to_string());
            continue;
        }
        let pod = &mut object["spec"]["template"]["spec"];
        adapt(pod);
        let mut volumes = pod["volumes"].as_array().cloned().unwrap_or_default();
        volumes.push(json!({"name": "flags", "emptyDir": {}}));
        pod["volumes"] = json!(volumes);
        object["spec"]["podManagementPolicy"] = json!("Parallel");
        namespace.start(&object.to_string(), set, 3);
        if policy != "Parallel" {
            let orphan = ["delete", "statefulset", set, "--cascade=orphan"];
            namespace.kubectl(&orphan).ok();
            object["spec"]["podManagementPolicy"] = json!(policy);
            namespace.start(&object.to_string(), set, 3);
        }
    }
}

/// Produces the states, and runs one of the jobs that are accepted. Returns what has gone wrong.
fn try_case(namespace: &Namespace, set: &str, case: &Case, random: &mut Rng) -> Option<String> {
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    let _uncordoned = nodes.each_ref().map(Node::uncordoned_at_end);
    let _in_service = nodes.each_ref().map(Node::in_service_at_end);
    let members = Members {
        namespace,
        set,
        nodes: &nodes,
    };
    let is_dead = |state: &State| matches!(state, State::OnDeadNode | State::TerminatingOnDeadNode);
    let dying = case.states.iter().position(is_dead);
    let dying = dying.map(|ordinal| members.node_of(ordinal));

    for (ordinal, state) in case.states.iter().enumerate().skip(case.members) {
        members.produce(ordinal, *state);
    }
    members.scale(case.states.len());
    for (ordinal, state) in case.states[..case.members].iter().enumerate().rev() {
        members.produce(ordinal, *state);
    }
    let _dead = dying.map(Node::kill);
    if let Some(node) = dying {
        node.until_down();
        node.backdate_heartbeat();
    }
    for (ordinal, state) in case.states.iter().enumerate() {
        if *state == State::TerminatingOnDeadNode {
            members.delete(ordinal);
        } else if *state == State::OutOfRange {
            members.scale(ordinal);
        }
    }
    // The controllers must have seen the states, or a job would rightly stop at their reaction.
    sleep(Duration::from_secs(8));

    let fault = run_accepted_job(namespace, case, random);
    let no_finalizers = r#"{"metadata": {"finalizers": null}}"#;
    for pod in namespace
        .kubectl(&["get", "pods", "-o", "name"])
        .ok()
        .lines()
    {
        namespace.kubectl(&["patch", pod, "--type=merge", "-p", no_finalizers]);
    }
    fault.map(|fault| format!("{} {:?}: {fault}", case.policy, case.states))
}

fn run_accepted_job(namespace: &Namespace, case: &Case, random: &mut Rng) -> Option<String> {
    let mut jobs = case.jobs.clone();
    random.shuffle(&mut jobs);
    for job in jobs {
        let result = namespace.try_job(&format!("{job} --timeout 3m"));
        match result.code {
            2 | 4 => {}
            0 => {
                proves(format!("{job} has finished"));
                return None;
            }
            _ => return Some(format!("{job}\n{}", result.combined())),
        }
    }
    proves("all jobs are refused");
    None
}

struct Members<'a> {
    namespace: &'a Namespace,
    set: &'a str,
    nodes: &'a [Node; 3],
}

impl<'a> Members<'a> {
    fn name(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.set)
    }

    fn node_of(&self, ordinal: usize) -> &'a Node {
        let pod = format!("pod/{}", self.name(ordinal));
        let name = self.namespace.field(&pod, "{.spec.nodeName}");
        self.nodes.iter().find(|node| node.name == name).unwrap()
    }

    fn scale(&self, replicas: usize) {
        let patch = json!({"spec": {"replicas": replicas}}).to_string();
        self.namespace
            .patch(&format!("statefulset/{}", self.set), &patch);
    }

    fn delete(&self, ordinal: usize) {
        let delete = ["delete", "pod", &self.name(ordinal), "--wait=false"];
        self.namespace.kubectl(&delete).ok();
    }

    fn refuse(&self, name: &str) {
        let label = format!("{name}=refused");
        run(
            "kubectl",
            &["label", "namespace", &self.namespace.name, &label],
        )
        .ok();
        // The pod of a member passes the other policies of the namespace.
        let spec = self
            .namespace
            .field(&format!("pod/{}", self.name(0)), "{.spec}");
        let spec: Value = serde_json::from_str(&spec).unwrap();
        let metadata = json!({"name": name});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        let path = self.namespace.save(&pod.to_string());
        eventually("the refusal of the pod", || {
            let create = ["create", "-f", &path, "--dry-run=server"];
            let answer = self.namespace.kubectl(&create).combined();
            answer.contains("refused-pods").then_some(()).ok_or(answer)
        });
    }

    fn produce(&self, ordinal: usize, state: State) {
        let (namespace, name) = (self.namespace, &self.name(ordinal));
        let pod = &format!("pod/{name}");
        let with_flags = if self.set == "files" { "main" } else { "gate" };
        let in_flags = |script| {
            namespace
                .exec_in(name, with_flags, &["sh", "-c", script])
                .ok()
        };
        let until_unready = || {
            let ready = r#"{.status.conditions[?(@.type=="Ready")].status}"#;
            namespace.until_field(pod, ready, "False");
        };
        match state {
            State::Ready | State::OutOfRange | State::OnDeadNode | State::TerminatingOnDeadNode => {
            }
            State::Unready => {
                in_flags("touch /flags/unready");
                until_unready();
            }
            State::Crashing if self.set == "files" => {
                in_flags("touch /flags/crash /flags/unready; kill 1");
                until_unready();
            }
            State::Crashing => {
                let server = namespace.field(pod, "{.spec.containers[0].name}");
                let image = format!("{server}={BUSYBOX}");
                namespace.kubectl(&["set", "image", pod, &image]).ok();
                until_unready();
            }
            State::Pending => {
                run("kubectl", &["cordon", &self.node_of(ordinal).name]).ok();
                namespace.kubectl(&["delete", pod]).ok();
            }
            State::Missing => {
                self.refuse(name);
                namespace.kubectl(&["delete", pod]).ok();
            }
            State::Fenced => {
                let fence = json!({"metadata": {"finalizers": [FENCE_FINALIZER]}});
                namespace.patch(pod, &fence.to_string());
                self.delete(ordinal);
            }
            State::NeverCreated => self.refuse(name),
            State::NeverScheduled => {
                let spec = json!({
                    "accessModes": ["ReadWriteOnce"],
                    "storageClassName": "none",
                    "resources": {"requests": {"storage": "64Mi"}},
                });
                let metadata = json!({"name": format!("data-{name}")});
                let kind = "PersistentVolumeClaim";
                let claim =
                    json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec});
                namespace.apply(&claim.to_string());
            }
        }
    }
}
