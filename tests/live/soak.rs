//! Random jobs with random faults, after some of which a second person acts. Then only the commands
//! on the screens are typed, and the oracle judges the result of each job. `make soak` runs this
//! with new seeds.

use std::thread;
use std::time::Duration;

use fastrand::Rng;

use crate::early_route::with_slow_probe;
use crate::exchange;
use crate::support::{
    Database, Dialect, Difference, Engine, Job, MARIADB, MYSQL, Oracle, PLAN_HAS_CHANGED, POSTGRES,
    REDIS, Running, Topic, eventually, proves, with_archive, workload,
};

const JOBS_PER_SEED: usize = 5;

/// A step is printed before it is journaled, so a fault without a delay would never hit its middle.
const MAX_DELAY: Duration = Duration::from_millis(400);

/// An undo, and the failover again.
const MAX_FAILOVER_COMMANDS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Server {
    Postgres,
    Mariadb,
    Mysql,
    Redis,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Layout {
    /// Any member can be the primary, and a Service follows it.
    Service,
    /// The first member is always the primary, and clients use its name.
    FixedRoles,
    /// The same with a Service, and probes that begin late.
    SlowProbes,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Task {
    Promote,
    Restart,
    Migrate,
    Rebuild,
    ScaleDown,
    /// The node of the primary fails, and returns once writes work again. Of the faults, only those
    /// of the client apply to its failover.
    LoseNode,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Kill,
    Interrupt,
    /// A policy denies all changes of pods and Services until the run has ended.
    Deny,
    /// The pod with this ordinal is deleted.
    Evict(u32),
    Reapply,
}

/// What happens between a kill and the next command. The numbers are ordinals.
#[derive(Clone, Copy, Debug, PartialEq)]
enum SecondPerson {
    RemoveFinalizers,
    DeletePod(u32),
    /// The usual repair of a replica, by hand: its finalizers, its PVC and its pod are deleted.
    DeleteClaim,
    Reapply,
    /// The StatefulSet is deleted without its pods, and is applied again.
    Recreate,
    /// The same with its pods.
    Reinstall,
    FailNode(u32),
    TaintNode(u32),
}

impl SecondPerson {
    /// With `KUBECTL_STATEFUL_SECOND_PERSON`, every job has one.
    fn draw(random: &mut Rng) -> Option<Self> {
        let ordinal = random.u32(..3);
        let acts = [
            Self::RemoveFinalizers,
            Self::DeletePod(ordinal),
            Self::DeleteClaim,
            Self::Reapply,
            Self::Recreate,
            Self::Reinstall,
            Self::FailNode(ordinal),
            Self::TaintNode(ordinal),
        ];
        let act = choose(random, &acts);
        let is_forced = std::env::var_os("KUBECTL_STATEFUL_SECOND_PERSON").is_some();
        (random.u32(..3) == 0 || is_forced).then_some(act)
    }
}

/// The choices of a seed that last for all its jobs.
#[derive(Debug)]
struct World {
    server: Server,
    layout: Layout,
    class: &'static str,
    /// The end of a name in `support/conditions.rs`.
    conditions: &'static str,
}

pub(crate) fn choose<T: Copy>(random: &mut Rng, options: &[T]) -> T {
    options[random.usize(..options.len())]
}

impl World {
    fn draw(random: &mut Rng) -> Self {
        use Layout::{FixedRoles, Service, SlowProbes};
        use Server::{Mariadb, Mysql, Postgres, Redis};
        Self {
            server: choose(random, &[Postgres, Postgres, Mariadb, Mysql, Redis]),
            layout: choose(
                random,
                &[Service, Service, FixedRoles, FixedRoles, SlowProbes],
            ),
            class: choose(random, &["local-path", "network"]),
            conditions: choose(random, &["soak", "soak", "soak-as-admin"]),
        }
    }

    fn engine(&self) -> (Engine, Dialect, u16) {
        match self.server {
            Server::Postgres => (POSTGRES, Dialect::POSTGRES, 5432),
            Server::Mariadb => (MARIADB, Dialect::MYSQL, 3306),
            Server::Mysql => (MYSQL, Dialect::MYSQL, 3306),
            Server::Redis => (REDIS, Dialect::REDIS, 6379),
        }
    }

    fn manifest(&self) -> String {
        let mut manifest = match (self.server, self.layout) {
            (Server::Postgres, Layout::Service) => with_archive(&workload("postgres")),
            (Server::Postgres, _) => with_archive(&exchange::postgres("local-path")),
            (Server::Mariadb, Layout::Service) => workload("mariadb"),
            (Server::Mariadb, _) => exchange::mariadb(),
            (Server::Mysql, Layout::Service) => workload("mysql"),
            (Server::Mysql, _) => exchange::by_ordinal("mysql", "local-path", &[]),
            (Server::Redis, Layout::Service) => workload("redis"),
            (Server::Redis, _) => exchange::redis("local-path"),
        };
        if self.layout == Layout::SlowProbes {
            let (engine, _, port) = self.engine();
            manifest = with_slow_probe(&manifest, engine.set, port, 15);
        }
        manifest.replace("local-path", self.class)
    }
}

struct Soak<'d> {
    world: World,
    set: &'static str,
    db: &'d Database,
    oracle: Oracle<'d>,
    random: Rng,
}

impl Soak<'_> {
    /// Runs a job on a healthy database, and leaves it healthy. Returns the primary.
    fn job(&mut self, primary: &str) -> String {
        use Task::{LoseNode, Migrate, Promote, Rebuild, Restart, ScaleDown};
        // All is drawn in advance, so that the series does not depend on how earlier jobs ended.
        let random = &mut self.random;
        let tasks = [
            Promote, Promote, Promote, Restart, Migrate, Rebuild, ScaleDown, LoseNode,
        ];
        let mut task = choose(random, &tasks);
        let evict = Fault::Evict(random.u32(..3));
        let faults = [
            Fault::Kill,
            Fault::Kill,
            Fault::Interrupt,
            Fault::Deny,
            evict,
            Fault::Reapply,
        ];
        let fault = choose(random, &faults);
        let second_person = SecondPerson::draw(random);
        let progress = random.f64();
        let replicas: Vec<String> = (0..3)
            .map(|n| self.db.pod(n))
            .filter(|pod| pod != primary)
            .collect();
        let replica = &replicas[random.usize(..2)];

        let namespace = &self.db.namespace;
        let set = self.set;
        let is_possible = match task {
            LoseNode => second_person.is_none() && self.is_alone_on_node(primary),
            ScaleDown => primary != self.db.pod(2),
            Promote | Restart | Migrate | Rebuild => true,
        };
        if !is_possible {
            task = Promote;
        }
        let line = match task {
            Promote => format!("promote {set} --to {replica}"),
            Restart => format!("restart {set}"),
            Migrate => format!("migrate {replica}"),
            Rebuild => format!("rebuild {replica}"),
            ScaleDown => format!("scale-down {set} --replicas 2"),
            LoseNode => return self.lose_node(primary, fault, progress),
        };
        if let Some(act) = second_person {
            self.run_with_fault(&line, Fault::Kill, progress);
            let spare = self.spare_replica(task, primary, replica);
            self.recover_after(act, spare.as_deref());
        } else {
            self.run_with_fault(&line, fault, progress);
        }
        namespace.recover(set);
        if namespace.replicas(set) == 2 {
            // The old data of the member may be unable to catch up.
            let line = format!("scale-up {set} --replicas 3");
            let tried = namespace.try_job(&line);
            if tried.code != 0 {
                assert!(tried.stderr.contains("--delete-pvcs"), "{tried:?}");
                namespace.job(&format!("{line} --delete-pvcs"));
            }
        }
        if second_person.is_some() {
            // No plan could announce what that person has changed, so only the writes are judged.
            let primary = self.db.assert_healthy(&line);
            self.prepare_next_job();
            self.oracle.accept_changes();
            return primary;
        }
        self.judge(Job::Planned, Some(fault), primary, &line)
    }

    /// A member that has no write of its own, wherever the task was killed.
    fn spare_replica(&self, task: Task, primary: &str, replica: &str) -> Option<String> {
        if self.world.layout != Layout::Service {
            return Some(replica.to_owned());
        }
        let mut pods = (0..3).map(|ordinal| self.db.pod(ordinal));
        match task {
            Task::Promote => pods.find(|pod| pod != primary && pod != replica),
            Task::Migrate | Task::Rebuild | Task::ScaleDown => Some(replica.to_owned()),
            Task::Restart | Task::LoseNode => None,
        }
    }

    /// Lets the second person act, and follows the screens until writes work and no run is open.
    /// Only then does a node return, or lose its taint.
    fn recover_after(&self, act: SecondPerson, spare: Option<&str>) {
        let (db, namespace) = (self.db, &self.db.namespace);
        let node_of = |ordinal| {
            let node = format!("pod/{} --ignore-not-found", db.pod(ordinal));
            let words = format!("get {node} -o jsonpath={{.spec.nodeName}}");
            let found = namespace.kubectl(&words.split(' ').collect::<Vec<_>>());
            found.ok()
        };
        let remove_finalizers = || {
            for ordinal in (0..3).filter(|ordinal| !node_of(*ordinal).is_empty()) {
                let patch = r#"{"metadata":{"finalizers":null}}"#;
                // A pod that was terminating may be gone by now.
                namespace.kubectl(&["patch", "pod", &db.pod(ordinal), "-p", patch]);
            }
        };
        let delete = |object: &str| {
            db.kubectl(&format!("delete {object} --wait=false --ignore-not-found"));
        };

        println!("! then {act:?}");
        let failing;
        let mut dead = None;
        let mut tainted = None;
        match (act, spare) {
            (SecondPerson::RemoveFinalizers, _) | (SecondPerson::DeleteClaim, None) => {
                remove_finalizers();
            }
            (SecondPerson::DeleteClaim, Some(replica)) => {
                remove_finalizers();
                delete(&format!("pvc/data-{replica} pod/{replica}"));
            }
            (SecondPerson::FailNode(ordinal), _)
                if !node_of(ordinal).is_empty() && self.is_alone_on_node(&db.pod(ordinal)) =>
            {
                failing = db.failing_node_of(&db.pod(ordinal));
                dead = Some(failing.kill());
                failing.until_down();
            }
            (SecondPerson::TaintNode(ordinal), _) if !node_of(ordinal).is_empty() => {
                let node = node_of(ordinal);
                db.kubectl(&format!("taint node {node} maintenance:NoSchedule"));
                tainted = Some(node);
            }
            (
                SecondPerson::DeletePod(ordinal)
                | SecondPerson::FailNode(ordinal)
                | SecondPerson::TaintNode(ordinal),
                _,
            ) => delete(&format!("pod/{}", db.pod(ordinal))),
            (SecondPerson::Reapply, _) => namespace.apply(&self.world.manifest()),
            (SecondPerson::Recreate, _) => {
                db.kubectl("delete statefulset SET --cascade=orphan");
                namespace.apply(&self.world.manifest());
            }
            (SecondPerson::Reinstall, _) => {
                db.kubectl("delete statefulset SET");
                namespace.apply(&self.world.manifest());
            }
        }

        namespace.restore_writes(self.set);
        db.until_written(1);
        drop(dead);
        if let Some(node) = tainted {
            // A printed command may have removed it.
            namespace.kubectl(&["taint", "node", &node, "maintenance-"]);
        }
    }

    /// The client must survive, and a failover needs to know the state of the other members.
    fn is_alone_on_node(&self, pod: &str) -> bool {
        let namespace = &self.db.namespace;
        let node = namespace.field(&format!("pod/{pod}"), "{.spec.nodeName}");
        let nodes = namespace.field("pod", "{.items[*].spec.nodeName}");
        nodes.matches(&node).count() == 1
    }

    fn lose_node(&self, primary: &str, fault: Fault, progress: f64) -> String {
        let node = self.db.failing_node_of(primary);
        println!("! {} fails", node.name);
        let dead = node.kill();
        node.until_down();
        let line = self.db.suggested("--failover");
        if matches!(fault, Fault::Kill | Fault::Interrupt) {
            let answers = "--accept-loss any --allow node-off";
            self.run_with_fault(&format!("{line} {answers}"), fault, progress);
            self.finish_failover();
        } else {
            let (failover, _) = self.db.type_command(&line);
            assert_eq!(failover.code, 0, "{failover:?}");
        }
        self.db.until_written(1);
        drop(dead);
        self.db.namespace.recover(self.set);
        self.judge(Job::Failover, None, primary, "a lost node")
    }

    /// Types what `status` prints, while the node is still down.
    fn finish_failover(&self) {
        let namespace = &self.db.namespace;
        let mut typed = Vec::new();
        while let Some(printed) = namespace.next_failover_command(self.set) {
            assert!(typed.len() < MAX_FAILOVER_COMMANDS, "a circle: {typed:#?}");
            println!("$ {printed}");
            let line = self.db.printed(&printed, "").expect("a plugin command");
            let (result, _) = self.db.type_command(&line);
            assert_eq!(result.code, 0, "{result:?}");
            typed.push(line);
        }
    }

    /// `progress` is the share of the steps before the fault.
    fn run_with_fault(&self, line: &str, fault: Fault, progress: f64) {
        let namespace = &self.db.namespace;
        println!("$ {line}");
        let words: Vec<&str> = line.split(' ').chain(["--yes", "--timeout=200s"]).collect();
        let mut running = Running::begin_until(namespace, &words, "plan for ");
        let moment = if words[0] == "restart" {
            running.until_share_of_restart(progress)
        } else {
            running.until_progress(progress)
        };
        let delay = MAX_DELAY.mul_f64((1000.0 * progress).fract());
        thread::sleep(delay);
        let moment = moment.as_deref().unwrap_or("the end");
        println!("! {fault:?} {delay:.0?} after {moment}");

        let mut policy = None;
        match fault {
            Fault::Kill => running.try_signal("-KILL"),
            Fault::Interrupt => running.try_signal("-INT"),
            Fault::Deny => {
                let rule = "!has(request.options.fieldManager) || \
                            request.options.fieldManager != 'kubectl-stateful'";
                policy = Some(namespace.policy("freeze", "UPDATE", &["pods", "services"], rule));
            }
            Fault::Evict(ordinal) => {
                self.db.kubectl(&format!(
                    "delete pod SET-{ordinal} --wait=false --ignore-not-found"
                ));
            }
            Fault::Reapply => namespace.apply(&self.world.manifest()),
        }
        let ended = running.end();
        drop(policy);
        println!("  exit code {}", ended.code);
        // A fault follows the first step, so only traffic can have changed the plan.
        assert!(!ended.stderr.contains(PLAN_HAS_CHANGED), "{}", ended.stderr);
        namespace.record(&ended.stderr);
    }

    /// A job may leave something that only the next start of a server finds. The plugin would
    /// prepare that start, so kubectl deletes the pods.
    fn restart_every_member(&self, primary: &str) {
        let after = "a restart of every member";
        for ordinal in (0..3).rev() {
            self.db.namespace.recreate(&[&self.db.pod(ordinal)]);
        }
        assert_eq!(self.db.assert_healthy(after), primary);

        let mut unannounced = self.oracle.judge(Job::Planned).unannounced;
        for ordinal in 0..3 {
            let fault = Fault::Evict(ordinal);
            unannounced.retain(|difference| !self.is_caused_by(fault, [primary; 2], difference));
        }
        assert!(unannounced.is_empty(), "{after}: {unannounced:#?}");
    }

    /// Asks the oracle, and prepares the next job. Returns the primary.
    fn judge(&self, job: Job, fault: Option<Fault>, old_primary: &str, after: &str) -> String {
        let primary = self.db.assert_healthy(after);
        let mut unannounced = self.oracle.judge(job).unannounced;
        if let Some(fault) = fault {
            let primaries = [old_primary, &primary];
            unannounced.retain(|difference| !self.is_caused_by(fault, primaries, difference));
        }
        assert!(unannounced.is_empty(), "{after}: {unannounced:#?}");
        self.prepare_next_job();
        primary
    }

    fn prepare_next_job(&self) {
        // The quota has room for only one retained volume.
        let namespace = &self.db.namespace;
        self.db.kubectl("uncordon node-1 node-2 node-3");
        if namespace.claims().len() > 3 {
            namespace.job(&format!("cleanup {} --allow data-loss", self.set));
            eventually("three PVCs", || match namespace.claims() {
                claims if claims.len() == 3 => Ok(()),
                claims => Err(claims.join(" ")),
            });
        }
        self.oracle.configure_primary();
    }

    /// Whether the fault would make this difference without any run. `primaries` are those before
    /// and after the job.
    fn is_caused_by(&self, fault: Fault, primaries: [&str; 2], difference: &Difference) -> bool {
        let Difference { topic, name, .. } = difference;
        match fault {
            Fault::Kill | Fault::Interrupt | Fault::Deny => false,
            // It may point the Service to a replica.
            Fault::Reapply => *topic == Topic::Pause && self.world.layout == Layout::Service,
            Fault::Evict(ordinal) => {
                let evicted = self.db.pod(ordinal);
                let is_in_memory = self.world.server != Server::Postgres
                    && matches!(topic, Topic::Setting | Topic::Login);
                // MariaDB cannot persist `event_scheduler`.
                let stops_events = self.world.server == Server::Mariadb
                    && *topic == Topic::Event
                    && primaries.contains(&evicted.as_str());
                is_in_memory
                    || stops_events
                    || *topic == Topic::Pause
                    || *name == format!("pod/{evicted}")
            }
        }
    }
}

/// The seed that is `offset` after `KUBECTL_STATEFUL_SEED`.
pub(crate) fn seed_at(offset: u64) -> u64 {
    let first = std::env::var("KUBECTL_STATEFUL_SEED");
    first.map_or(0, |seed| seed.parse().expect("a number")) + offset
}

fn soak(offset: u64) {
    let seed = seed_at(offset);
    let mut random = Rng::with_seed(seed);
    let world = World::draw(&mut random);
    println!("seed {seed}: {world:?}");
    println!("repeat it with: KUBECTL_STATEFUL_SEED={seed} tests/live/run soak::first_seed");

    let (engine, dialect, _) = world.engine();
    let set = engine.set;
    let (engine, route) = match world.layout {
        Layout::Service => (engine, format!("{set}-rw")),
        Layout::FixedRoles => (engine.by_name(), format!("{set}-0.{set}")),
        Layout::SlowProbes => (engine.by_name(), format!("{set}-primary")),
    };
    let db = &Database::install(engine, world.conditions, |namespace| {
        namespace.apply(&world.manifest());
    });
    let oracle = Oracle::begin(&db.namespace, dialect, &route);
    let mut soak = Soak {
        world,
        set,
        db,
        oracle,
        random,
    };

    let mut primary = db.pod(0);
    for number in 1..=JOBS_PER_SEED {
        primary = soak.job(&primary);
        proves(format!("job {number} of seed {seed}"));
    }
    soak.restart_every_member(&primary);
}

// One test for each cluster of `tests/live/run`.

#[test]
fn first_seed() {
    soak(0);
}

#[test]
fn second_seed() {
    soak(1);
}

#[test]
fn third_seed() {
    soak(2);
}
