//! A migration is killed at a random message, other users change the cluster, and the run is
//! resumed or undone. `tests/scenes` does the same with many more cases.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::Duration;

use fastrand::Rng;

use crate::migrate::assert_no_leftovers;
use crate::migrate_after::of;
use crate::migrate_faults::Move;
use crate::migrate_plain::SET;
use crate::support::{Namespace, Running, eventually, proves};

/// The seeds, unless `KUBECTL_STATEFUL_LIVE_SEEDS` names others: `0..20`.
const SEEDS: &str = "0..4";

/// Parts of the progress messages, in their order.
const MESSAGES: [&str; 10] = [
    "target is starting",
    "3/12",
    "6/12",
    "evict pod/web-0: done",
    "verify the copy: done",
    "9/12",
    "new volumes: done",
    "10/12",
    "web-0 is not scheduled on",
    "11/12",
];

/// Time for a member to start, if it can.
const START: Duration = Duration::from_secs(4);

struct Case<'n> {
    of: Move<'n>,
    /// The acknowledged writes.
    writes: &'n mut Vec<String>,
}

impl Case<'_> {
    /// Writes to both volumes, if the member runs with its data. After its PVC was deleted, it may
    /// have started empty.
    fn write(&mut self) {
        let line = fastrand::u64(..).to_string();
        let script = format!(
            "test -e /data/writes && echo {line} >>/data/writes && echo {line} >>/logs/writes && \
             sync /data/writes /logs/writes"
        );
        if self.of.namespace.exec("web-0", &["sh", "-c", &script]).code == 0 {
            self.writes.push(line);
        }
    }

    fn interfere(&mut self, random: &mut Rng) {
        let delete = |objects: &[&str]| {
            self.of
                .kubectl(&[&["delete", "--wait=false", "--ignore-not-found"], objects].concat());
        };
        let policy = || {
            let volume = self
                .of
                .namespace
                .try_field("pvc/data-web-0", "{.spec.volumeName}")
                .unwrap_or_default();
            self.of
                .namespace
                .kubectl(&[
                    "get",
                    "pv",
                    &volume,
                    "-o",
                    "jsonpath={.spec.persistentVolumeReclaimPolicy}",
                ])
                .stdout
        };
        let choice = random.u8(..7);
        println!("  interference {choice}");
        match choice {
            0..3 => {
                self.of.remove_taints_and_cordons();
                self.of.namespace.remove_finalizers();
            }
            3 => delete(&["pod/web-0"]),
            4 if policy() == "Retain" => delete(&["pvc/data-web-0", "pod/web-0"]),
            5 => delete(&[
                "pod/kubectl-stateful-web-0-source",
                "pod/kubectl-stateful-web-0-target",
            ]),
            _ => {
                self.of.kubectl(&["cordon", &self.of.source.name]);
                delete(&["pod/web-0"]);
            }
        }
        sleep(START);
        self.write();
    }

    /// The arguments of the command that `status` suggests for the unfinished run.
    fn suggestion(&self) -> Option<Vec<String>> {
        let report = self.of.namespace.report("web", &[]);
        let finding = report["findings"]
            .as_array()?
            .iter()
            .find(|finding| finding["code"] == "unfinished-run")?;
        let words = finding["next"]
            .as_str()
            .or(finding["options"][0]["command"].as_str())
            .unwrap_or("no command")
            .split(' ')
            .skip(2)
            .take_while(|word| *word != "-n");
        Some(words.chain(["--yes"]).map(str::to_owned).collect())
    }

    fn run(&mut self, seed: u64) {
        let mut random = Rng::with_seed(seed);
        let message = MESSAGES[random.usize(..MESSAGES.len())];
        println!("seed {seed}: killed at {message:?}");
        self.write();
        let begun = Running::begin_until(self.of.namespace, &self.of.words(), message);
        begun.signal("-KILL");
        begun.end();
        // As if its lock had expired.
        self.of.kubectl(&["delete", "leases", "--all"]);
        (0..random.u8(1..4)).for_each(|_| self.interfere(&mut random));
        // The user may try one of the commands without asking `status`.
        if let Some(command) = [None, Some("resume"), Some("undo")][random.usize(..3)] {
            println!("  {command}: {}", self.of.recover(command).code);
        }
        if let Some(command) = self.suggestion() {
            println!("  {command:?}, as suggested");
            self.of
                .namespace
                .changes(&command.iter().map(String::as_str).collect::<Vec<_>>());
        }
        assert_no_leftovers(self.of.namespace, &self.of.source.name);
        assert_no_leftovers(self.of.namespace, &self.of.target.name);
        self.of.remove_taints_and_cordons();
        eventually("every acknowledged write on both volumes", || {
            for file in ["/data/writes", "/logs/writes"] {
                let read = self.of.namespace.exec("web-0", &["cat", file]);
                let found: BTreeSet<&str> = read.stdout.lines().collect();
                if let Some(lost) = self
                    .writes
                    .iter()
                    .find(|line| !found.contains(line.as_str()))
                {
                    return Err(format!("{file} lacks {lost:?}: {}", read.combined()));
                }
            }
            Ok(())
        });
    }
}

#[test]
fn the_member_runs_with_every_write_after_any_interruption() {
    let namespace = Namespace::new("interference");
    namespace.apply(SET);
    let seeds = std::env::var("KUBECTL_STATEFUL_LIVE_SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    let (first, end) = seeds.split_once("..").expect("a range");
    of(&namespace).exec("touch /data/writes");
    let mut writes = Vec::new();
    for seed in first.parse().expect("a number")..end.parse().expect("a number") {
        Case {
            of: of(&namespace),
            writes: &mut writes,
        }
        .run(seed);
    }
    proves(format!(
        "seeds {seeds}: all {} acknowledged writes are on the volumes that the member uses",
        writes.len()
    ));
}
