//! The data on the volumes of a scene, a member that writes it, and a mover that copies it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::controllers::{name_of, pvcs_of};
use crate::exec::{Answer, Call, fails, prints};
use crate::scene::{Scene, stateful_set};

/// The member that writes, and is migrated.
pub(crate) const MEMBER: &str = "db-0";

/// Migrates it from node-1 to a node without members.
pub(crate) const MIGRATE: [&str; 7] = [
    "migrate",
    MEMBER,
    "--to",
    "node-4",
    "--yes",
    "--allow",
    "unknown-role",
];

/// The contents of all volumes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Disks {
    /// The writes on each PV. A write is the number of the request before which it happened.
    pub(crate) data: BTreeMap<String, Vec<usize>>,
    /// The PVs that got each write.
    pub(crate) writes: Vec<Vec<String>>,
    /// The number of final passes.
    pub(crate) final_passes: usize,
    /// Whether the disk of the source fails during a final pass.
    pub(crate) is_failing: bool,
}

impl Cluster {
    /// The PVs of the member, if it runs.
    pub(crate) fn mounted_volumes(&self) -> Option<Vec<String>> {
        let pod = self
            .find(&format!("pods/{MEMBER}"))
            .filter(|pod| pod["status"]["phase"] == "Running")?;
        let is_on = !self.is_off(pod["spec"]["nodeName"].as_str()?);
        pvcs_of(pod)
            .map(|claim| Some(name_of(self.volume_of(claim)?).to_owned()))
            .collect::<Option<_>>()
            .filter(|_| is_on)
    }

    /// Lets the member write to all its volumes, if it runs.
    pub(crate) fn write(&mut self) {
        if self.replication.is_some() {
            self.run_servers();
            return;
        }
        let Some(volumes) = self.mounted_volumes().filter(|_| self.has_scheduler) else {
            return;
        };
        for volume in &volumes {
            self.disks
                .data
                .entry(volume.clone())
                .or_default()
                .push(self.disks.writes.len());
        }
        self.disks.writes.push(volumes);
    }

    /// The PV that a copy pod has mounted at a path.
    fn mounted_at(&self, pod: &str, path: &str) -> Option<String> {
        let is_copy_pod = |found: &&Value| name_of(found).ends_with(&format!("-{pod}"));
        let found = self.all("pods").into_iter().find(is_copy_pod)?;
        let volumes = found["spec"]["volumes"].as_array()?;
        let volume = volumes
            .iter()
            .find(|volume| path.rsplit('/').next() == volume["name"].as_str())?;
        Some(
            name_of(self.volume_of(volume["persistentVolumeClaim"]["claimName"].as_str()?)?)
                .to_owned(),
        )
    }

    /// Answers the commands of a migration.
    pub(crate) fn run_command(&mut self, call: &Call) -> Option<Answer> {
        let argv: Vec<&str> = call.argv.iter().map(String::as_str).collect();
        let request: Value = serde_json::from_str(&call.stdin).unwrap_or_default();
        let root = request["root"].as_str().unwrap_or_default();
        let fingerprint = |cluster: &Self| {
            Some(
                cluster
                    .disks
                    .data
                    .get(&cluster.mounted_at("source", root)?)?
                    .len()
                    .to_string(),
            )
        };
        match argv[..] {
            ["cat", "/proc/self/attr/current"] => {
                prints("system_u:system_r:container_t:s0:c12,c34\0")
            }
            ["sh", "-c", script, "kubectl-stateful", directory]
                if directory.starts_with("/kubectl-stateful/") =>
            {
                let volume = self.mounted_at("target", directory)?;
                let data = self.disks.data.entry(volume).or_default();
                if script.contains("rm -rf") {
                    data.clear();
                }
                prints(if data.is_empty() { "" } else { "/ledger\n" })
            }
            [.., "sh", "-c", script] if script.contains("test -x") => prints(""),
            [_, "receive"] => prints(format!(
                "{}\n",
                json!({"event": "listening", "version": "", "port": 1})
            )),
            [_, "manifest"] => {
                let contents = kubectl_stateful::mover::event::Contents {
                    allocated_bytes: self.used_bytes,
                    ..Default::default()
                };
                prints(format!(
                    "{}\n",
                    json!({
                        "event": "manifest",
                        "contents": contents,
                        "fingerprint": fingerprint(self),
                    })
                ))
            }
            [_, "send"] if request["pass"] == "final" && self.disks.is_failing => prints(format!(
                "{}\n",
                json!({
                    "event": "failed",
                    "kind": "unreadable",
                    "message": "cannot read base/1: I/O error",
                })
            )),
            [_, work @ ("send" | "verify")] => {
                if work == "send" {
                    let data = self
                        .disks
                        .data
                        .get(&self.mounted_at("source", root)?)
                        .cloned()
                        .unwrap_or_default();
                    self.disks
                        .data
                        .insert(self.mounted_at("target", root)?, data);
                    self.disks.final_passes += usize::from(request["pass"] == "final");
                }
                let done = json!({
                    "event": "done",
                    "rule": "times",
                    "filesRead": 0,
                    "filesChanged": 0,
                    "bytesRead": 0,
                    "bytesSent": 0,
                    "bytesVerified": 0,
                    "blocksRepaired": 0,
                    "removed": 0,
                    "unsettled": 0,
                    "fingerprint": fingerprint(self),
                    "seconds": kubectl_stateful::mover::event::Seconds::default(),
                });
                prints(format!("{done}\n"))
            }
            _ if call.pod.starts_with("db-") => fails("no such program"),
            _ => None,
        }
    }
}

/// Three members with these local volumes on four nodes, with a scheduler and a mover.
pub(crate) fn scheduled_scene(templates: &[&str]) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| {
        cluster.has_scheduler = true;
        for node in ["node-2", "node-3", "node-4"] {
            cluster.make_node(node);
        }
    });
    let class = json!({
        "metadata": {"name": "local-path"},
        "provisioner": "rancher.io/local-path",
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    scene.add("storageclasses", class);
    let mut set = stateful_set("db", "busybox:1.37", 3);
    let mut spec = set["spec"]["volumeClaimTemplates"][0]["spec"].clone();
    spec["storageClassName"] = json!("local-path");
    set["spec"]["volumeClaimTemplates"] = templates
        .iter()
        .map(|name| json!({"metadata": {"name": name}, "spec": spec}))
        .collect();
    set["spec"]["template"]["spec"]["containers"][0]["resources"] =
        json!({"requests": {"cpu": "1"}});
    scene.add("statefulsets", set);
    scene.exec(Cluster::run_command);
    scene
}
