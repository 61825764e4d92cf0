//! Runs a job on an installation, and judges it.

use std::collections::BTreeSet;
use std::thread;

use serde_json::{Value, json};

use super::client::Client;
use super::job::{Job, Kept, Task, Unseen};
use super::unseen::FOREIGN_ROW;
use super::world::{Server, Storage, World, data_mounts};
use crate::support::{CommandResult, Namespace, Node, Running, eventually, truncate};

/// The words with which the line `data` names a loss.
const OF_A_LOSS: [&str; 2] = ["LOST", "LOSE"];

/// The words with which it names the loss of only those writes that followed a change of volumes.
const OF_LATER_WRITES: &str = "without later writes";

/// The findings that only describe where the installation has its data.
const OF_THE_STORAGE: [&str; 2] = ["data-without-pvc", "pvc-unused"];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Done,
    Refused,
    /// It was killed or has failed, and printed commands have ended it.
    Recovered,
    LostAsNamed,
}

pub(super) struct Installation<'w> {
    pub(super) namespace: Namespace,
    pub(super) world: &'w World,
}

impl<'w> Installation<'w> {
    pub(super) fn start(world: &'w World, seed: u64, first_job: usize) -> Self {
        let namespace = Namespace::new(&format!("data-{seed}-{first_job}"));
        namespace.start(&world.manifest(&namespace.name), world.set(), world.members);
        let db = Self { namespace, world };
        db.client().install();
        db.recover();
        db.assert_all_writes();
        db
    }

    pub(super) fn client(&self) -> Client<'_> {
        Client {
            namespace: &self.namespace,
            world: self.world,
        }
    }

    #[track_caller]
    pub(super) fn kubectl(&self, line: &str) {
        self.namespace
            .kubectl(&line.split(' ').collect::<Vec<_>>())
            .ok();
    }

    pub(super) fn members(&self) -> Vec<String> {
        let set = self.world.set();
        let ordinals = 0..self.namespace.replicas(set);
        ordinals.map(|ordinal| format!("{set}-{ordinal}")).collect()
    }

    fn node_of(&self, pod: &str) -> String {
        self.namespace
            .field(&format!("pod/{pod}"), "{.spec.nodeName}")
    }

    /// The replica of a former only member has no name.
    fn address_of(&self, pod: &str) -> String {
        self.namespace
            .field(&format!("pod/{pod}"), "{.status.podIP}")
    }

    pub(super) fn run(&self, job: &Job) -> Outcome {
        let earlier = self.accounts();
        let written_before = self.client().acknowledged().len();
        let members = self.members();
        let report = self.namespace.report(self.world.set(), &[]);
        let primary = report["head"]["primaries"]["value"][0].as_str();
        let primary = primary.unwrap_or(&members[0]);
        let replicas: Vec<&String> = members.iter().filter(|pod| *pod != primary).collect();
        let needs_replica = matches!(job.task, Task::Promote | Task::Rebuild);
        let member = if needs_replica && !replicas.is_empty() {
            replicas[job.member % replicas.len()]
        } else if matches!(job.task, Task::Scale | Task::ScaleAndDelete) {
            &members[members.len() - 1]
        } else {
            &members[job.member % members.len()]
        };

        let can_fail_over = !replicas.is_empty()
            && self.world.server != Server::Files
            && self.node_of(primary) != Client::NODE;
        let is_failover = job.task == Task::Failover && can_fail_over;
        let names_loss = || {
            let accounts = self.accounts();
            let mut new = accounts.difference(&earlier).map(|(_, account)| account);
            let loss = new.find(|line| OF_A_LOSS.iter().any(|word| line.contains(word)));
            // Before a failover, all writes have reached the replicas.
            loss.filter(|_| !is_failover)
                .inspect(|line| println!("  data: {line}"))
                .is_some()
        };
        let result = if is_failover {
            self.fail_over(primary)
        } else {
            self.with_unseen(job, member, || self.type_task(job, member))
        };

        if !names_loss() {
            if job.unseen == Unseen::RejectedLogin && !is_failover {
                self.accept_login();
            }
            self.recover();
        }
        self.kubectl("uncordon node-1 node-2 node-3");
        if names_loss() {
            return Outcome::LostAsNamed;
        }
        let accounts = self.accounts();
        if accounts
            .difference(&earlier)
            .any(|(_, line)| line.contains(OF_LATER_WRITES))
        {
            self.client().forget_after(written_before);
        }
        self.assert_all_writes();
        match result.code {
            0 => Outcome::Done,
            2 | 4 => Outcome::Refused,
            -1 | 5 => Outcome::Recovered,
            _ => panic!("{result:?}"),
        }
    }

    /// The ID and the line `data` of each journal.
    fn accounts(&self) -> BTreeSet<(String, String)> {
        let plans = self.namespace.journaled_plans();
        let entry = |plan: &Value| {
            (
                plan["id"].to_string(),
                plan["summary"]["account"].to_string(),
            )
        };
        plans.iter().map(entry).collect()
    }

    fn recover(&self) {
        let is_misplaced = !matches!(self.world.storage, Storage::Claim | Storage::WipedClaim);
        let lasting: &[&str] = if is_misplaced { &OF_THE_STORAGE } else { &[] };
        self.namespace.recover_despite(self.world.set(), lasting);
    }

    /// `status` has just found no problem with the members, and so calls all of them in sync.
    fn assert_all_writes(&self) {
        let client = self.client();
        client.until_written();
        let acknowledged = client.acknowledged();
        let mut hosts = vec![self.world.address()];
        if self.world.server != Server::Files {
            hosts.extend(self.members().iter().map(|pod| self.address_of(pod)));
        }
        for host in hosts {
            // Replication keeps the order, so nothing arrives after the last write.
            let rows = eventually(&format!("the last write on {host}"), || {
                let rows = client.rows_on(&host)?;
                let is_current = rows.last() >= acknowledged.last();
                is_current
                    .then_some(rows)
                    .ok_or_else(|| "it is behind".to_owned())
            });
            let lost = acknowledged.difference(&rows).count();
            assert_eq!(
                lost,
                0,
                "{host} lacks {lost} of {} writes",
                acknowledged.len()
            );
            assert!(!rows.contains(&FOREIGN_ROW), "{host} has a foreign row");
        }
    }

    fn with_unseen(
        &self,
        job: &Job,
        member: &str,
        command: impl FnOnce() -> CommandResult,
    ) -> CommandResult {
        match job.unseen {
            Unseen::RejectedLogin => {
                self.reject_login();
                command()
            }
            Unseen::SecondUser if self.world.has_claims() => {
                self.start_second_user(member);
                let state = || {
                    let fields = "{.metadata.uid} {.metadata.deletionTimestamp} {.status.phase}";
                    self.namespace
                        .try_field(&format!("pvc/data-{member}"), fields)
                };
                let before = state();
                let result = command();
                assert_eq!(state(), before, "the PVC of another pod: {result:?}");
                self.kubectl("delete pod backup --grace-period=1");
                result
            }
            Unseen::Nothing | Unseen::SecondUser => command(),
        }
    }

    fn type_task(&self, job: &Job, member: &str) -> CommandResult {
        let set = self.world.set();
        let line = match job.task {
            Task::Promote | Task::Failover => format!("promote {set} --to {member}"),
            Task::Restart => format!("restart {set}"),
            Task::RestartMember => format!("restart {member}"),
            Task::Rollout | Task::RolloutElsewhere => return self.roll_out(job),
            Task::Recreate => format!("recreate -f {}", self.save_immutable_change()),
            Task::Scale => self.prepare_scaling(job),
            Task::ScaleAndDelete => format!("{} --delete-pvcs", self.prepare_scaling(job)),
            Task::Debug => format!("debug {member} -n {} -- true", self.namespace.name),
            Task::Migrate => format!("migrate {member}"),
            Task::ChangeClass => {
                let is_local = self.world.class == "local-path";
                let other = if is_local { "network" } else { "local-path" };
                format!("migrate {set} --storage-class {other}")
            }
            Task::Drain | Task::DrainForGood => return self.drain(job, member),
            Task::Resize => format!("resize {set} --size 2Gi"),
            Task::Rebuild => format!("rebuild {member}"),
            Task::Adopt => return self.adopt_and_undo(),
            Task::Undo => format!("undo {set}"),
            Task::Cleanup => format!("cleanup {set}"),
        };
        self.type_for(job, &line)
    }

    fn type_for(&self, job: &Job, line: &str) -> CommandResult {
        let result = self.type_once(line, Some(job));
        if job.insists && result.code == 4 && result.stderr.contains("--allow data-loss") {
            let (verb, rest) = line.split_once(' ').expect("a name");
            return self.type_once(&format!("{verb} --allow data-loss {rest}"), Some(job));
        }
        result
    }

    fn type_once(&self, line: &str, job: Option<&Job>) -> CommandResult {
        println!("$ {line}");
        let mut words: Vec<&str> = line.split(' ').collect();
        words.splice(1..1, ["--yes", "--timeout=200s"]);
        let mut running = Running::begin(&self.namespace, &words);
        if let Some(delay) = job.and_then(|job| job.kill) {
            thread::sleep(delay);
            running.try_signal("-KILL");
        }
        let result = running.end();
        let (_, error) = result.stderr.split_once("error: ").unwrap_or_default();
        println!("  exit code {} {}", result.code, truncate(error.trim_end()));
        result
    }

    fn prepare_scaling(&self, job: &Job) -> String {
        let set = self.world.set();
        let replicas = self.namespace.replicas(set);
        if replicas == 3 {
            return format!("scale-down {set} --by 1");
        }
        let claim = format!("data-{set}-{replicas}");
        // Only the start of a stranger tells whether it could log in.
        if self.world.has_claims() && job.unseen != Unseen::RejectedLogin {
            match job.kept {
                Kept::WhatWasLeft => {}
                Kept::AnotherDatabase => {
                    self.kubectl(&format!("delete pvc {claim} --ignore-not-found"));
                    self.run_stranger_on(&claim);
                }
                Kept::FormerPrimary => self.run_stranger_on(&claim),
            }
        }
        format!("scale-up {set} --by 1")
    }

    fn statefulset(&self) -> Value {
        let get = ["get", "statefulset", self.world.set(), "-o", "json"];
        serde_json::from_str(&self.namespace.kubectl(&get).ok()).expect("a StatefulSet")
    }

    fn roll_out(&self, job: &Job) -> CommandResult {
        let set = self.world.set();
        let held = self.type_once(&format!("rollout {set} --hold"), None);
        if held.code != 0 {
            return held;
        }
        let set_template = |template: &Value| {
            let patch = json!([{"op": "replace", "path": "/spec/template", "value": template}]);
            let words = [
                "patch",
                "statefulset",
                set,
                "--type=json",
                "-p",
                &patch.to_string(),
            ];
            self.namespace.kubectl(&words).ok();
        };
        let statefulset = self.statefulset();
        let old = &statefulset["spec"]["template"];
        let mut new = old.clone();
        let generation = statefulset["metadata"]["generation"].to_string();
        new["metadata"]["annotations"]["example.org/release"] = json!(generation);
        if job.task == Task::RolloutElsewhere && self.world.storage != Storage::HostPath {
            for mount in data_mounts(&mut new["spec"]) {
                mount["subPath"] = json!(format!("release-{generation}"));
            }
        }
        set_template(&new);

        let result = self.type_for(job, &format!("rollout {set}"));
        if result.code == 4 {
            set_template(old);
        }
        result
    }

    /// Returns the path of a manifest that `kubectl apply` would reject.
    fn save_immutable_change(&self) -> String {
        let mut set = self.statefulset();
        let policy = &mut set["spec"]["podManagementPolicy"];
        *policy = json!(if *policy == "Parallel" {
            "OrderedReady"
        } else {
            "Parallel"
        });
        let metadata = &set["metadata"];
        let manifest = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {
                "name": metadata["name"],
                "labels": metadata["labels"],
                "annotations": metadata["annotations"],
            },
            "spec": set["spec"],
        });
        self.namespace.save(&manifest.to_string())
    }

    fn drain(&self, job: &Job, member: &str) -> CommandResult {
        let node = self.node_of(member);
        let flag = if job.task == Task::DrainForGood {
            " --for-good"
        } else {
            ""
        };
        let result = self.type_for(job, &format!("drain {node}{flag}"));
        if result.code == -1 {
            // Its next eviction waits for the cordon.
            self.type_once(&format!("resume {}", self.world.set()), None);
        }
        self.kubectl(&format!("uncordon {node}"));
        result
    }

    /// The application stops meanwhile: it would write to the other database.
    fn adopt_and_undo(&self) -> CommandResult {
        let set = self.world.set();
        let claim = format!("other-{}", self.accounts().len());
        self.run_stranger_on(&claim);
        self.client().end();
        let mut result = self.type_once(&format!("adopt {set}-0 --from pvc/{claim}"), None);
        if result.code == 5 {
            // The rebuild of a replica is a run of its own, and may be open.
            self.type_once(&format!("undo {set}"), None);
        }
        if matches!(result.code, 0 | 5) {
            result = self.type_once(&format!("undo {set}"), None);
        }
        self.client().begin();
        result
    }

    fn fail_over(&self, primary: &str) -> CommandResult {
        // Replication is asynchronous, so only writes that have arrived are expected.
        self.client().end();
        let set = self.world.set();
        let acknowledged = self.client().acknowledged();
        for pod in self.members() {
            eventually("the last write", || {
                let rows = self.client().rows_on(&self.address_of(&pod))?;
                acknowledged
                    .is_subset(&rows)
                    .then_some(())
                    .ok_or_else(|| pod.clone())
            });
        }

        let node = Node::new(&self.node_of(primary));
        let _in_service = node.in_service_at_end();
        let _dead = node.kill();
        node.until_down();
        self.client().begin();
        let line = format!("promote {set} --failover --accept-loss any --allow node-off");
        self.type_once(&line, None)
    }
}
