//! PostgreSQL whose data follows its volume, and a client that writes to db-0 before every request.
//!
//! A server starts as a standby if its data directory says so. Standbys stream from whichever
//! server has the name db-0, without lag. Their answers are recordings, with the state filled in.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::{Cluster, is_terminating};
use crate::controllers::{name_of, pvcs_of};
use crate::exec::{Answer, Call, fails, prints, refuses};
use crate::nodes::SLOW_STOP;
use crate::promotions::postgres_answer;
use crate::recorded;
use crate::scene::Scene;

pub(crate) const PRIMARY: &str = "db-0";

pub(crate) const MEMBERS: [&str; 3] = [PRIMARY, "db-1", "db-2"];

/// The timeline of the recordings.
const FIRST_TIMELINE: u32 = 3;

/// The number of requests that a pod with [`SLOW_STOP`] outlives its deletion: more than a step
/// makes that does not wait for it.
const SLOW_STOP_REQUESTS: usize = 40;

/// The data of a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DataDirectory {
    pub(crate) writes: Vec<usize>,
    pub(crate) has_standby_signal: bool,
    timeline: u32,
    slots: BTreeSet<String>,
}

/// A running server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Process {
    pod_uid: Value,
    /// The PVs that were mounted at its start. They stay mounted whatever happens to their PVCs.
    pub(crate) volumes: Vec<String>,
    /// The member to which its data directory belonged at first.
    pub(crate) origin: &'static str,
    pub(crate) is_standby: bool,
    requests_since_deletion: usize,
}

/// The state of the database.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, bound(deserialize = "'de: 'static"))]
pub(crate) struct Replication {
    /// The names of each member's PVCs.
    pub(crate) claims: BTreeMap<&'static str, Vec<String>>,
    /// The PVs with data, and the member to which each belonged at first.
    pub(crate) origins: BTreeMap<String, &'static str>,
    /// The data directories by their origin.
    pub(crate) directories: BTreeMap<&'static str, DataDirectory>,
    /// The servers by their pod.
    pub(crate) servers: BTreeMap<&'static str, Process>,
    /// For each write, the origin of the data directory that has acknowledged it.
    pub(crate) acknowledged: Vec<&'static str>,
    /// Whether a standby with empty volumes clones the server of db-0.
    pub(crate) has_init_clone: bool,
    /// What `hazards.rs` has found so far, oldest first.
    pub(crate) hazards: Vec<String>,
}

/// Puts data on the volumes of three running members, and starts the scheduler.
pub(crate) fn replicate(scene: &Scene) {
    scene.cluster(|cluster| {
        let mut database = Replication::default();
        for member in MEMBERS {
            let pod = cluster.find(&format!("pods/{member}")).unwrap();
            database
                .claims
                .insert(member, pvcs_of(pod).map(str::to_owned).collect());
            for volume in cluster.volumes_of(pod) {
                database.origins.insert(volume, member);
            }
            let mut directory = DataDirectory {
                writes: Vec::new(),
                has_standby_signal: member != PRIMARY,
                timeline: FIRST_TIMELINE,
                slots: BTreeSet::new(),
            };
            if member == PRIMARY {
                directory.slots.extend(["db_1", "db_2"].map(str::to_owned));
            }
            database.directories.insert(member, directory);
        }
        cluster.replication = Some(database);
        cluster.has_scheduler = true;
        cluster.observe_servers();
        cluster.write();
    });
    scene.exec(|cluster, call| cluster.replication.as_mut()?.answer(call));
}

impl Cluster {
    fn volumes_of(&self, pod: &Value) -> Vec<String> {
        pvcs_of(pod)
            .filter_map(|claim| self.volume_of(claim))
            .map(|volume| name_of(volume).to_owned())
            .collect()
    }

    fn running_pod(&self, member: &str) -> Option<&Value> {
        let pod = self.find(&format!("pods/{member}"))?;
        let is_on = !self.is_off(pod["spec"]["nodeName"].as_str()?);
        (is_on && pod["status"]["phase"] == "Running").then_some(pod)
    }

    /// Starts and stops the servers with their pods, and records the hazards of this instant.
    pub(crate) fn observe_servers(&mut self) {
        let Some(mut database) = self.replication.take() else {
            return;
        };
        for member in MEMBERS {
            let previous = database.servers.remove(member);
            let Some(pod) = self.running_pod(member) else {
                continue;
            };
            let server = match previous {
                Some(server) if server.pod_uid == pod["metadata"]["uid"] => Some(server),
                Some(_) | None => database.start(pod, self.volumes_of(pod)),
            };
            if let Some(server) = server {
                database.servers.insert(member, server);
            }
        }
        for hazard in crate::hazards::find(self, &database) {
            if !database.hazards.contains(&hazard) {
                database.hazards.push(hazard);
            }
        }
        self.replication = Some(database);
    }

    /// Lets the time between two requests pass for the servers.
    pub(crate) fn run_servers(&mut self) {
        let Some(mut database) = self.replication.take() else {
            return;
        };
        database.write();
        for (member, server) in &mut database.servers {
            let pod = format!("pods/{member}");
            if self.find(&pod).is_some_and(is_terminating) {
                server.requests_since_deletion += 1;
                if server.requests_since_deletion == SLOW_STOP_REQUESTS {
                    self.change(
                        &pod,
                        json!({"metadata": {"annotations": {SLOW_STOP: null}}}),
                    );
                }
            }
        }
        self.replication = Some(database);
    }
}

impl Replication {
    /// Promotes a member that runs as a standby, as a person would.
    pub(crate) fn promote(&mut self, member: &str) {
        let Some(server) = self.servers.get_mut(member).filter(|it| it.is_standby) else {
            return;
        };
        server.is_standby = false;
        let directory = self.directories.get_mut(server.origin).unwrap();
        directory.has_standby_signal = false;
        directory.timeline += 1;
    }

    /// Starts a server; `None` if its first volume has no data.
    fn start(&mut self, pod: &Value, volumes: Vec<String>) -> Option<Process> {
        if self.has_init_clone
            && name_of(pod) != PRIMARY
            && !self.origins.contains_key(volumes.first()?)
        {
            let clone = DataDirectory {
                has_standby_signal: true,
                slots: BTreeSet::new(),
                ..self.directories[self.servers.get(PRIMARY)?.origin].clone()
            };
            self.directories.insert("clone", clone);
            self.origins
                .extend(volumes.iter().map(|volume| (volume.clone(), "clone")));
        }
        let origin = *self.origins.get(volumes.first()?)?;
        Some(Process {
            pod_uid: pod["metadata"]["uid"].clone(),
            volumes,
            origin,
            is_standby: self.directories[origin].has_standby_signal,
            requests_since_deletion: 0,
        })
    }

    /// The server that clients reach, if it accepts writes.
    pub(crate) fn primary(&self) -> Option<&Process> {
        self.servers
            .get(PRIMARY)
            .filter(|server| !server.is_standby)
    }

    /// Whether a member streams from the primary. One that has diverged cannot.
    pub(crate) fn is_streaming(&self, member: &str) -> bool {
        let Some((server, primary)) = self.servers.get(member).zip(self.primary()) else {
            return false;
        };
        let own = &self.directories[server.origin];
        let source = &self.directories[primary.origin];
        server.is_standby
            && own.timeline <= source.timeline
            && source.writes.starts_with(&own.writes)
    }

    fn write(&mut self) {
        let Some(origin) = self.primary().map(|primary| primary.origin) else {
            return;
        };
        let source = self.directories.get_mut(origin).unwrap();
        source.writes.push(self.acknowledged.len());
        self.acknowledged.push(origin);

        let source = source.clone();
        for member in MEMBERS {
            if self.is_streaming(member) {
                let copy = self
                    .directories
                    .get_mut(self.servers[member].origin)
                    .unwrap();
                copy.writes.clone_from(&source.writes);
                copy.timeline = source.timeline;
            }
        }
    }

    pub(crate) fn answer(&mut self, call: &Call) -> Option<Answer> {
        if call.argv[0] == "du" {
            return prints("40960\t/data");
        }
        let member = call.pod.as_str();
        let script = call.argv.get(2)?;
        let arguments = call.args();
        let statement = arguments.first().copied().unwrap_or_default();
        if !self.servers.contains_key(member) {
            return fails("the server does not respond");
        }
        if statement.contains("'in_recovery'") {
            return prints(self.state(member).to_string());
        }

        let is_streaming = self.is_streaming(member);
        let server = self.servers.get_mut(member)?;
        let directory = self.directories.get_mut(server.origin)?;
        let quoted: Vec<&str> = statement.split('\'').skip(1).step_by(2).collect();
        if statement.contains("pg_create_physical_replication_slot") {
            directory
                .slots
                .extend(quoted.into_iter().map(str::to_owned));
        } else if statement.contains("pg_drop_replication_slot") {
            directory
                .slots
                .retain(|slot| !quoted.contains(&slot.as_str()));
        } else if script.contains("obsolete_slots=$*") {
            directory
                .slots
                .retain(|slot| !arguments.contains(&slot.as_str()));
        } else if script.contains("\nsignal_standby\n") {
            directory.has_standby_signal = true;
        } else if script.contains("restarting as the primary") {
            directory.has_standby_signal = false;
            server.is_standby = false;
        } else if script.contains("discard the promotion request") && !server.is_standby {
            return refuses("it is already the primary");
        } else if script.contains("promote_sql=$2") && server.is_standby {
            if is_streaming {
                return refuses("the primary has not shut down");
            }
            directory.has_standby_signal = false;
            directory.timeline += 1;
            server.is_standby = false;
        }
        postgres_answer(call, &[])
    }

    /// The answer of a running server to the probe.
    fn state(&self, member: &str) -> Value {
        let server = &self.servers[member];
        let directory = &self.directories[server.origin];
        let recording = match (server.is_standby, member) {
            (false, _) => PRIMARY,
            (true, PRIMARY) => "db-1",
            (true, _) => member,
        };
        let text = recorded(&format!("postgres/17/promote-{recording}.json"));
        let mut state: Value = serde_json::from_str(&text).unwrap();

        let sends_to = |standby: &str| member == PRIMARY && self.is_streaming(standby);
        let slot = |name: &String| {
            let is_active = sends_to(&name.replace('_', "-"));
            json!({"slot_name": name, "slot_type": "physical", "active": is_active})
        };
        state["slots"] = directory.slots.iter().map(slot).collect();
        state["standbys"]
            .as_array_mut()
            .unwrap()
            .retain(|row| sends_to(row["application_name"].as_str().unwrap()));
        state["checkpoint_timeline"] = json!(directory.timeline);
        if !server.is_standby {
            state["wal_file"] = json!(format!("{:08X}0000000000000005", directory.timeline));
            return state;
        }

        state["primary_host"] = json!("db-0.db");
        if self.is_streaming(member) {
            state["wal_receiver"]["received_tli"] = json!(directory.timeline);
        } else {
            state["wal_receiver"] = Value::Null;
        }
        state
    }
}
