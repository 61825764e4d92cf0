//! The installation of a seed.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::exchange;
use crate::kept_volumes::mariadb_chart;
use crate::mysql::mariadb_with_remote_root;
use crate::soak::choose;
use crate::support::{edited, plain_set, workload};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Server {
    Postgres,
    Mariadb,
    Mysql,
    Redis,
    /// A program without an engine, which appends to a file. Clients use its first member.
    Files,
}

/// Where the server has its data.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Storage {
    Claim,
    /// A start script empties each volume that the same member has not used before.
    WipedClaim,
    /// The PVC is mounted where another image has its data.
    BesideClaim,
    EmptyDir,
    HostPath,
}

/// The choices of a seed that last for all its jobs.
#[derive(Debug)]
pub(super) struct World {
    pub(super) server: Server,
    /// Whether the template makes the first member the primary, and clients use its name. MariaDB
    /// then lacks `log_slave_updates`.
    has_fixed_roles: bool,
    pub(super) members: u32,
    pub(super) storage: Storage,
    pub(super) class: &'static str,
    /// Whether the application can write to a read-only MariaDB.
    pub(super) writes_as_root: bool,
    /// Whether all keys of Redis have an expiry.
    pub(super) keys_expire: bool,
}

impl World {
    pub(super) fn draw(random: &mut Rng) -> Self {
        use Server::{Files, Mariadb, Mysql, Postgres, Redis};
        use Storage::{BesideClaim, Claim, EmptyDir, HostPath, WipedClaim};
        let servers = [
            Postgres, Postgres, Mariadb, Mariadb, Mysql, Redis, Redis, Files,
        ];
        let storages = [
            Claim,
            Claim,
            Claim,
            Claim,
            WipedClaim,
            BesideClaim,
            EmptyDir,
            HostPath,
        ];
        let server = choose(random, &servers);
        let storage = choose(random, &storages);
        let members = choose(random, &[1, 3, 3, 3]);
        Self {
            server,
            has_fixed_roles: random.bool() || server == Files,
            // The init container of a replica could not fill a directory of another container.
            members: if storage == BesideClaim { 1 } else { members },
            storage,
            class: choose(random, &["local-path", "network"]),
            writes_as_root: random.bool() && server == Mariadb,
            keys_expire: random.bool() && server == Redis,
        }
    }

    pub(super) fn set(&self) -> &'static str {
        match self.server {
            Server::Postgres => "db",
            Server::Mariadb => "maria",
            Server::Mysql => "my",
            Server::Redis => "redis",
            Server::Files => "files",
        }
    }

    pub(super) fn has_claims(&self) -> bool {
        !matches!(self.storage, Storage::EmptyDir | Storage::HostPath)
    }

    /// The host to which the application writes.
    pub(super) fn address(&self) -> String {
        let set = self.set();
        if self.has_fixed_roles {
            return format!("{set}-0.{set}");
        }
        format!("{set}-rw")
    }

    fn usual_manifest(&self) -> String {
        match (self.server, self.has_fixed_roles) {
            (Server::Postgres, false) => workload("postgres"),
            (Server::Postgres, true) => exchange::postgres("local-path"),
            (Server::Mariadb, false) if self.writes_as_root => mariadb_with_remote_root(),
            (Server::Mariadb, false) => workload("mariadb"),
            (Server::Mariadb, true) => mariadb_chart(),
            (Server::Mysql, false) => workload("mysql"),
            (Server::Mysql, true) => exchange::by_ordinal("mysql", "local-path", &[]),
            (Server::Redis, false) => workload("redis"),
            (Server::Redis, true) => exchange::redis("local-path"),
            (Server::Files, _) => file_server(),
        }
    }

    /// The StatefulSet as it would be with its data on a PVC.
    pub(super) fn usual_statefulset(&self) -> Value {
        let objects = self.usual_objects().into_iter();
        let mut sets = objects.filter(|object| object["kind"] == "StatefulSet");
        sets.next().expect("a StatefulSet")
    }

    fn usual_objects(&self) -> Vec<Value> {
        let mut objects: Vec<Value> =
            serde_saphyr::from_multiple(&self.usual_manifest()).expect("a manifest");
        for object in &mut objects {
            if object["kind"] == "StatefulSet" {
                object["spec"]["replicas"] = json!(self.members);
                if self.server == Server::Postgres && self.members == 1 {
                    // No standby shows which login a new one needs.
                    let env = &mut object["spec"]["template"]["spec"]["containers"][0]["env"];
                    for (name, value) in
                        [("USER", "replicator"), ("PASSWORD", "not-a-secret-either")]
                    {
                        let name = format!("POSTGRES_REPLICATION_{name}");
                        prepend(env, json!({"name": name, "value": value}));
                    }
                }
                let claim = &mut object["spec"]["volumeClaimTemplates"][0];
                claim["spec"]["storageClassName"] = json!(self.class);
            }
        }
        objects
    }

    pub(super) fn manifest(&self, namespace: &str) -> String {
        let mut objects = self.usual_objects();
        for object in &mut objects {
            if object["kind"] == "StatefulSet" {
                self.place_data(&mut object["spec"], namespace);
            }
        }
        json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()
    }

    fn place_data(&self, set: &mut Value, namespace: &str) {
        if !self.has_claims() {
            set["volumeClaimTemplates"] = json!([]);
        }
        let pod = &mut set["template"]["spec"];
        match self.storage {
            Storage::Claim => {}
            Storage::WipedClaim => {
                // The plugin would carry an empty marker to the other volume.
                let wipe = "grep -qx $HOSTNAME .owner || rm -rf ./*; \
                            echo $HOSTNAME >.owner";
                prepend(&mut pod["initContainers"], init_container(wipe));
            }
            Storage::BesideClaim => {
                for mount in data_mounts(pod) {
                    mount["mountPath"] = json!("/elsewhere");
                }
                pod["initContainers"] = json!([]);
            }
            Storage::EmptyDir => {
                prepend(&mut pod["volumes"], json!({"name": "data", "emptyDir": {}}));
            }
            Storage::HostPath => {
                let path = format!("/var/lib/{namespace}");
                let directory = json!({"path": path, "type": "DirectoryOrCreate"});
                prepend(
                    &mut pod["volumes"],
                    json!({"name": "data", "hostPath": directory}),
                );
                prepend(
                    &mut pod["initContainers"],
                    init_container("chown 999:999 ."),
                );
                for mount in data_mounts(pod) {
                    mount["subPathExpr"] = json!("$(POD)");
                }
                let name = json!({"fieldRef": {"fieldPath": "metadata.name"}});
                for container in containers(pod) {
                    prepend(
                        &mut container["env"],
                        json!({"name": "POD", "valueFrom": name}),
                    );
                }
            }
        }
    }
}

/// A line with a number is appended and returned, and `rows` returns all lines.
fn file_server() -> String {
    let serve = "read n; case $n in rows) cat /data/written ;; [0-9]*) \
                 echo $n >>/data/written && echo $n ;; esac";
    let start = "mkdir -p /data; exec nc -ll -p 80 -e sh -c \"$0\"";
    let command = json!(["sh", "-c", start, serve]).to_string();
    let sleep = "[sh, -c, 'trap exit TERM; while true; do sleep 1; done']";
    edited(&plain_set("files", 1, ""), &[(sleep, &command)])
}

fn init_container(script: &str) -> Value {
    json!({
        "name": "prepare",
        "image": "docker.io/library/busybox:1",
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", script],
        "workingDir": "/volume",
        "securityContext": {"runAsUser": 0},
        "volumeMounts": [{"name": "data", "mountPath": "/volume"}],
    })
}

fn prepend(list: &mut Value, item: Value) {
    let mut items = vec![item];
    items.extend(list.as_array().cloned().unwrap_or_default());
    *list = json!(items);
}

fn containers(pod: &mut Value) -> impl Iterator<Item = &mut Value> {
    let fields = pod.as_object_mut().expect("a pod").iter_mut();
    fields
        .filter(|(name, _)| *name == "containers" || *name == "initContainers")
        .filter_map(|(_, list)| list.as_array_mut())
        .flatten()
}

/// The mounts of the volume `data` in all containers of a pod.
pub(super) fn data_mounts(pod: &mut Value) -> impl Iterator<Item = &mut Value> {
    containers(pod)
        .filter_map(|container| container["volumeMounts"].as_array_mut())
        .flatten()
        .filter(|mount| mount["name"] == "data")
}
