//! The test cluster: its script, node failures, and the cleanup after killed runs.

use std::cell::LazyCell;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::Path;

use super::api::until_field;
use super::holds::remove_finalizers;
use super::{READY, field, run};

/// The label of all objects of a test run; its value is the process ID.
const RUN_LABEL: &str = "kubectl-stateful-live";

/// The cluster-scoped kinds that tests create.
const CLUSTER_SCOPED_KINDS: &str = "namespaces,persistentvolumes,clusterroles,clusterrolebindings,\
    storageclasses,validatingadmissionpolicybindings,validatingadmissionpolicies";

pub(super) fn name() -> String {
    std::env::var("KUBECTL_STATEFUL_CLUSTER").unwrap_or_else(|_| "stateful".to_owned())
}

/// Runs the script that manages the cluster.
#[track_caller]
fn script(arguments: &[&str]) -> String {
    let here = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/cluster");
    let script =
        std::env::var("KUBECTL_STATEFUL_CLUSTER_SCRIPT").unwrap_or_else(|_| here.to_owned());
    let name = name();
    let arguments: Vec<&str> = ["--name", &name]
        .into_iter()
        .chain(arguments.iter().copied())
        .collect();
    run(&script, &arguments).ok()
}

/// Builds an image that the clusters do not have from their start, and loads it.
pub(crate) fn load_image(image: &str) {
    script(&["image", "build", image]);
    script(&["image", "load", image]);
}

/// Loads one of the images of the clusters under another name.
pub(crate) fn load_image_as(image: &str, name: &str) {
    let archive = script(&["image", "path", image]);
    script(&["image", "import", archive.trim(), name]);
}

/// Loads the image archive whose path is in a variable, under the name `docker.io/NAME`. Without
/// one, the test counts as skipped.
pub(crate) fn load_supplied_image(variable: &str, name: &str) -> bool {
    let Ok(archive) = std::env::var(variable) else {
        println!("SKIPPED: set {variable} to the path of an image archive (docker save)");
        return false;
    };
    script(&["image", "import", &archive, &format!("docker.io/{name}")]);
    true
}

/// Labels an object, so that a later run can delete it if this one is killed.
pub(super) fn mark(kind: &str, name: &str) {
    run(
        "kubectl",
        &[
            "label",
            kind,
            name,
            &format!("{RUN_LABEL}={}", std::process::id()),
        ],
    )
    .ok();
}

/// A cluster-scoped object that is deleted at the end, even after a failed test.
pub(crate) struct ClusterObject {
    kind: &'static str,
    name: String,
}

impl ClusterObject {
    /// Takes ownership of an existing object.
    pub(crate) fn new(kind: &'static str, name: &str) -> Self {
        mark(kind, name);
        Self {
            kind,
            name: name.to_owned(),
        }
    }
}

impl Drop for ClusterObject {
    fn drop(&mut self) {
        run(
            "kubectl",
            &[
                "delete",
                self.kind,
                &self.name,
                "--wait=false",
                "--ignore-not-found",
            ],
        );
    }
}

/// One of the cluster's nodes.
pub(crate) struct Node {
    pub(crate) name: String,
    number: String,
}

/// A failed node. It is started again when this is dropped, even after a failed test.
pub(crate) struct KilledNode<'a>(&'a Node);

/// A node on which a script runs when this is dropped.
pub(crate) struct Changed<'a>(&'a Node, &'static str);

/// A node that loses its out-of-service taint when this is dropped.
pub(crate) struct InService<'a>(&'a Node);

/// A cordoned node. It is uncordoned when this is dropped.
pub(crate) struct Cordoned<'a>(&'a Node);

impl Node {
    pub(crate) fn new(name: &str) -> Self {
        let number = name.rsplit('-').next().expect("a number").to_owned();
        Self {
            name: name.to_owned(),
            number,
        }
    }

    /// Kills all processes of the node, like a power loss.
    pub(crate) fn kill(&self) -> KilledNode<'_> {
        let dead = KilledNode(self);
        script(&["node", "kill", &self.number]);
        dead
    }

    /// Stops the kubelet. The containers continue, and keep their network.
    pub(crate) fn stop_kubelet(&self) -> KilledNode<'_> {
        let stopped = KilledNode(self);
        script(&["node", "stop", &self.number]);
        stopped
    }

    /// Runs a script on the node.
    #[track_caller]
    pub(crate) fn sh(&self, text: &str) -> String {
        script(&["node", "run", &self.number, "sh", "-ec", text])
    }

    /// Runs a script on the node now, and `cleanup` when the result is dropped.
    #[track_caller]
    pub(crate) fn change(&self, text: &str, cleanup: &'static str) -> Changed<'_> {
        self.sh(text);
        Changed(self, cleanup)
    }

    /// Cordons the node until the result is dropped.
    #[track_caller]
    pub(crate) fn cordon(&self) -> Cordoned<'_> {
        run("kubectl", &["cordon", &self.name]).ok();
        Cordoned(self)
    }

    /// Uncordons the node.
    #[track_caller]
    pub(crate) fn uncordon(&self) {
        run("kubectl", &["uncordon", &self.name]).ok();
    }

    /// Proves that no taint keeps pods off the node. A cordon has a taint, too.
    #[track_caller]
    pub(crate) fn assert_schedulable(&self) {
        assert_eq!(self.field("{.spec.taints}"), "");
    }

    /// Waits until the node is `NotReady`.
    pub(crate) fn until_down(&self) {
        self.until_ready_is("Unknown");
    }

    fn until_ready_is(&self, status: &str) {
        until_field(&format!("node/{}", self.name), READY, status);
    }

    /// Reads fields, like [`field`].
    #[track_caller]
    pub(crate) fn field(&self, template: &str) -> String {
        field(&format!("node/{}", self.name), template)
    }

    /// Moves the last heartbeat of a failed node into the past, so that the node counts as off at
    /// once.
    pub(crate) fn backdate_heartbeat(&self) {
        let lease = format!("lease/{}", self.name);
        let renewed = format!(
            r#"{{"spec":{{"renewTime":"{}.000000Z"}}}}"#,
            two_minutes_ago()
        );
        run(
            "kubectl",
            &[
                "patch",
                &lease,
                "-n",
                "kube-node-lease",
                "--type=merge",
                "-p",
                &renewed,
            ],
        )
        .ok();
    }

    /// Uncordons the node at the end, if something cordons it.
    pub(crate) fn uncordoned_at_end(&self) -> Cordoned<'_> {
        Cordoned(self)
    }

    /// Removes the out-of-service taint at the end, if something adds it.
    pub(crate) fn in_service_at_end(&self) -> InService<'_> {
        InService(self)
    }

    fn start(&self) {
        script(&["node", "start", &self.number]);
        self.until_ready_is("True");
    }
}

fn two_minutes_ago() -> String {
    run("date", &["-u", "-d", "2 minutes ago", "+%FT%T"])
        .ok()
        .trim()
        .to_owned()
}

impl Drop for KilledNode<'_> {
    fn drop(&mut self) {
        self.0.start();
    }
}

impl Drop for Changed<'_> {
    fn drop(&mut self) {
        self.0.sh(self.1);
    }
}

impl Drop for InService<'_> {
    fn drop(&mut self) {
        run(
            "kubectl",
            &[
                "taint",
                "nodes",
                &self.0.name,
                "node.kubernetes.io/out-of-service-",
            ],
        );
        let labels = [
            "kubectl-stateful.io/out-of-service-in-",
            "kubectl-stateful.io/out-of-service-for-",
        ];
        run(
            "kubectl",
            &[&["label", "node", &self.0.name], &labels[..]].concat(),
        );
    }
}

impl Drop for Cordoned<'_> {
    fn drop(&mut self) {
        run("kubectl", &["uncordon", &self.0.name]);
    }
}

/// Lists the network volumes with their mounts. Fails if one is mounted on a node to which it is
/// not attached.
#[track_caller]
pub(crate) fn network_volumes() -> String {
    script(&["volumes"])
}

/// Adds CSI snapshots to the cluster.
#[track_caller]
pub(crate) fn enable_snapshots() {
    script(&["snapshots"]);
}

/// Waits until no other test uses the cluster, and keeps it until the thread of this test ends.
pub(super) fn lock() {
    thread_local!(static LOCK: LazyCell<File> = LazyCell::new(|| {
        let path = format!("{}/{}.lock", env!("CARGO_TARGET_TMPDIR"), name());
        let file = File::create(path).expect("a lock file");
        file.lock().expect("the lock of the cluster");
        sweep();
        file
    }));
    LOCK.with(|lock| _ = LazyCell::force(lock));
}

/// Deletes the objects of killed and failed runs, and repairs their nodes.
fn sweep() {
    let query = format!(
        "jsonpath={{range .items[*]}}{{.kind}}/{{.metadata.name}} \
         {{.metadata.labels.{RUN_LABEL}}}{{\"\\n\"}}{{end}}"
    );
    let all = run(
        "kubectl",
        &["get", CLUSTER_SCOPED_KINDS, "-l", RUN_LABEL, "-o", &query],
    )
    .ok();
    for (object, run_id) in all.lines().filter_map(|line| line.split_once(' ')) {
        if !Path::new("/proc").join(run_id).exists() {
            // A held pod would keep its namespace for ever.
            if let Some(namespace) = object.strip_prefix("Namespace/") {
                remove_finalizers(namespace);
            }
            run(
                "kubectl",
                &["delete", object, "--wait=false", "--ignore-not-found"],
            )
            .ok();
        }
    }
    repair_nodes();
}

/// Repairs nodes that a killed run has cordoned, tainted or stopped.
fn repair_nodes() {
    let query = "jsonpath={range .items[*]}{.metadata.name} {.spec.unschedulable} \
                 {.spec.taints[*].key} \
                 {.status.conditions[?(@.type==\"Ready\")].status}{\"\\n\"}{end}";
    let nodes = run(
        "kubectl",
        &["get", "nodes", "-l", "type!=kwok", "-o", query],
    )
    .ok();
    for line in nodes.lines() {
        let node = Node::new(line.split(' ').next().expect("a name"));
        if line.contains("true") {
            run("kubectl", &["uncordon", &node.name]).ok();
        }
        for taint in line
            .split(' ')
            .filter(|key| key.contains("out-of-service") || key.contains("kubectl-stateful"))
        {
            run(
                "kubectl",
                &["taint", "nodes", &node.name, &format!("{taint}-")],
            )
            .ok();
        }
        if !line.ends_with("True") {
            node.start();
        }
    }
}

/// `ip route get` only looks into the routing table, so even a failure sends no packet.
#[test]
fn no_address_of_the_cluster_is_routed_off_the_machine() {
    let query = [
        "get",
        "service/kubernetes",
        "--namespace=default",
        "--output=jsonpath={.spec.clusterIP}",
    ];
    let service: Ipv4Addr = run("kubectl", &query)
        .ok()
        .trim()
        .parse()
        .expect("an address");
    // The addresses and the name of the bridge are those of tests/cluster/lib/layout.sh.
    let network = service.octets()[1];
    let bridge = format!("ks{}", network - 100);
    let pod_of_no_node = Ipv4Addr::new(10, network, 250, 2);

    for address in [service, pod_of_no_node] {
        let route = run("ip", &["route", "get", &address.to_string()]).ok();
        assert!(route.contains(&format!(" dev {bridge} ")), "{route}");
    }

    let forwarding =
        std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{bridge}/forwarding"));
    assert_eq!(forwarding.expect("a bridge").trim(), "0");
}
