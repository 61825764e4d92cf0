//! A person who knows nothing but the screens: reads `status`, types its command, and reads again.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::report::findings;
use super::{CommandResult, Namespace, eventually, print_screen, short, truncate};

/// A cure that takes more commands counts as none.
const MAX_COMMANDS: usize = 4;

/// The time that a command gets to take effect before another one is typed.
const PATIENCE: Duration = Duration::from_secs(30);

/// The most commands after a fault in a run, where a command may come too early.
const MAX_RECOVERY_COMMANDS: usize = 8;

/// The most commands until writes work and no run is open, whatever has happened since a kill.
const MAX_COMMANDS_FOR_WRITES: usize = 3;

/// The answers to the questions of a failover.
const FAILOVER_ANSWERS: &str = "--accept-loss any --allow node-off";

/// The answer to the question whether a node is off.
const NODE_IS_OFF: &str = "--allow node-off";

/// The words for a second primary whose data the first one has too.
const NOTHING_OWN: &str = "has no transaction that";

/// The time in which a person reads an error.
const READING_TIME: Duration = Duration::from_secs(5);

/// The findings that do not end by themselves.
const OF_RUNS: [&str; 5] = [
    "writes-down",
    "unfinished-run",
    "run-leftover",
    "member-fenced",
    "writes-to-replica",
];

/// With these findings, clients cannot write although there is a primary.
const AGAINST_WRITES: [&str; 3] = ["primary-read-only", "writes-to-replica", "writes-unrouted"];

/// The findings that the setup of a test causes, or a job that has ended as planned.
const UNRELATED: &[&str] = &[
    "configuration-differs",
    "volume-node-cordoned",
    "node-shared",
    "volumes-in-one-zone",
    "pvc-orphaned",
    "replica-writable",
];

/// The beginnings of commands that cure nothing.
const READS: [&str; 6] = [
    "kubectl get ",
    "kubectl describe ",
    "kubectl logs ",
    "kubectl rollout history ",
    "kubectl stateful status ",
    "kubectl stateful history ",
];

/// Answers the question of each plan in a line, which itself stays as it was printed.
const CONFIRM: &str = r#"kubectl() {
  if [ "$1" = stateful ] && [ "$2" != exec ] && [ "$2" != status ] && [ "$2" != history ]; then
    verb=$2
    shift 2
    set -- stateful "$verb" --yes "$@"
  fi
  command kubectl "$@"
}"#;

impl Namespace {
    /// Waits for a finding with the words `cause`, and then types the first change that `status`
    /// prints, until only notes are left. Returns the commands.
    #[track_caller]
    pub(crate) fn follow(&self, set: &str, cause: &str) -> Vec<String> {
        let mut typed = Vec::new();
        let mut next = Some(self.printed_cure(set, cause));
        while let Some(line) = next {
            assert!(typed.len() < MAX_COMMANDS, "{line} after {typed:#?}");
            self.type_line(&line);
            typed.push(line);
            let ended = Instant::now();

            next = eventually("a healthy database, or another command", || {
                let report = self.try_report(set, &[])?;
                if problems(&report).next().is_none() && report["head"]["ready"] != 0 {
                    return Ok(None);
                }
                // A finding may outlast its cure for a moment.
                match first_change(&report) {
                    Some(line) if !typed.contains(&line) && ended.elapsed() > PATIENCE => {
                        Ok(Some(line))
                    }
                    Some(_) | None => Err(short(&report)),
                }
            });
        }
        typed
    }

    /// Waits for a finding with the words `cause`, and returns the first change on that screen.
    #[track_caller]
    pub(crate) fn printed_cure(&self, set: &str, cause: &str) -> String {
        let cure = eventually(cause, || {
            let report = self.try_report(set, &[])?;
            if !short(&report).contains(cause) {
                return Err(short(&report));
            }
            first_change(&report).ok_or_else(|| format!("no command in {}", report["findings"]))
        });
        self.save_snapshot(set);
        cure
    }

    /// Waits until the first screen that everybody types has a text, and returns it without its
    /// line breaks.
    #[track_caller]
    pub(crate) fn until_plain_status_shows(&self, text: &str) -> String {
        let screen = eventually(text, || {
            let screen = self.stateful(&["status"]).combined();
            let words = screen.split_whitespace().filter(|word| *word != "|");
            let line = words.collect::<Vec<_>>().join(" ");
            if line.contains(text) {
                Ok(line)
            } else {
                Err(screen)
            }
        });
        assert_eq!(self.stateful(&["status", "--check"]).code, 8);
        self.save_snapshot("db");
        screen
    }

    fn save_snapshot(&self, set: &str) {
        if let Ok(directory) = std::env::var("LIVE_SNAPSHOTS") {
            self.screen(set);
            let file = format!("{directory}/{}.json", self.name);
            let arguments = ["report", set, "--logs", "--file", &file, "--yes"];
            let mut program = self.program("kubectl-stateful");
            CommandResult::of(program.args(arguments).args(["-n", &self.name]), |_| ()).ok();
        }
    }

    /// Types a line into a shell, with the permissions of the program, and returns its output. The
    /// line must succeed.
    #[track_caller]
    pub(crate) fn type_line(&self, line: &str) -> String {
        let mut result = self.try_line(line);
        // A container that crashes runs for a moment at each attempt, which can refuse a plan.
        if result.code == 4 {
            println!("repeated after: {}", truncate(&result.stderr));
            result = self.try_line(line);
        }
        let output = result.combined();
        print_screen(&output);
        assert_eq!(result.code, 0, "{line}: {}", truncate(&output));
        output
    }

    fn try_line(&self, line: &str) -> CommandResult {
        println!("$ {line}");
        let mut shell = self.program("sh");
        shell.current_dir(self.directory());
        shell.args(["-c", &format!("{CONFIRM}\n{line}")]);
        CommandResult::of(&mut shell, |_| ())
    }

    /// After a fault, types what `status` prints, and what a command that fails prints, until all
    /// members are ready and no problem is left. Fails on a dead end.
    #[track_caller]
    pub(crate) fn recover(&self, set: &str) {
        self.recover_despite(set, &[]);
    }

    /// The same for an installation that always has these findings.
    #[track_caller]
    pub(crate) fn recover_despite(&self, set: &str, lasting: &[&str]) {
        let mut hinted = None;
        for _ in 0..MAX_RECOVERY_COMMANDS {
            let next = || self.next_recovery_command(set, lasting, PATIENCE);
            let Some(line) = hinted.take().or_else(next) else {
                return;
            };
            let result = self.try_line(&line);
            self.record(&result.combined());
            if result.code != 0 {
                let (_, error) = result.stderr.split_once("error: ").unwrap_or_default();
                println!("  exit code {}: {}", result.code, truncate(error));
                let mut parts = error.split('`');
                let hint = parts
                    .find(|part| part.starts_with("kubectl ") && *part != line && !is_read(part));
                hinted = hint.map(str::to_owned);
                // On a terminal, the person would type the name of the primary that stays.
                if error.contains("only one primary can stay") && error.contains(NOTHING_OWN) {
                    hinted = Some(format!("{line} --allow data-loss"));
                }
                std::thread::sleep(READING_TIME);
            }
        }
        panic!("a dead end: {}", self.screen(set));
    }

    /// After the loss of a node, types what `status` prints until all members are ready and no
    /// problem is left. Each command must succeed at once. Returns the commands.
    #[track_caller]
    pub(crate) fn outlast_node(&self, set: &str) -> Vec<String> {
        self.until(set, "a member that is down", |report| {
            report["head"]["ready"] != report["head"]["replicas"]
        });
        let mut typed = Vec::new();
        // A failover manager may act first.
        let mut patience = PATIENCE;
        while let Some(line) = self.next_recovery_command(set, &[], patience) {
            patience = READING_TIME;
            let screen = self.screen(set);
            assert!(typed.len() < MAX_COMMANDS, "after {typed:#?}: {screen}");
            let answers = if line.contains("--failover") {
                FAILOVER_ANSWERS
            } else {
                NODE_IS_OFF
            };
            assert!(line.starts_with("kubectl stateful "), "{screen}");
            let result = self.try_line(&format!("{line} {answers}"));
            print_screen(&result.combined());
            assert_eq!(result.code, 0, "{line}: {}", result.combined());
            typed.push(line);
        }
        self.screen(set);
        typed
    }

    /// Types what `status` prints, and what a command that fails prints, until there is a primary
    /// and no run is open.
    #[track_caller]
    pub(crate) fn restore_writes(&self, set: &str) {
        let mut typed: Vec<String> = Vec::new();
        let mut hinted = None;
        let mut succeeded = None;
        while let Some(printed) = self.next_command_for_writes(set, succeeded.as_deref()) {
            let mut line = hinted.take().unwrap_or(printed);
            assert!(
                typed.len() < MAX_COMMANDS_FOR_WRITES,
                "a dead end after {typed:#?}: {}",
                self.screen(set)
            );
            if line.contains("--failover") {
                line = format!("{line} {FAILOVER_ANSWERS}");
            }
            let result = self.try_line(&line);
            self.record(&result.combined());
            if result.code != 0 {
                let (_, error) = result.stderr.split_once("error: ").unwrap_or_default();
                println!("  exit code {}: {error}", result.code);
                let is_other = |part: &&str| verb_of(part) != verb_of(&line) && !is_read(part);
                let mut commands = error.split('`').filter(|part| part.starts_with("kubectl "));
                hinted = commands.find(is_other).map(str::to_owned);
            }
            succeeded = (result.code == 0).then(|| line.clone());
            typed.push(line);
        }
    }

    /// `None` once clients have a primary, and no run is open. A finding may outlast the command
    /// that has just `succeeded`.
    #[track_caller]
    fn next_command_for_writes(&self, set: &str, succeeded: Option<&str>) -> Option<String> {
        let began = Instant::now();
        eventually("a primary, or a command", || {
            let report = self.try_report(set, &[])?;
            let has = |codes: &[&str]| {
                findings(&report)
                    .iter()
                    .any(|finding| codes.iter().any(|code| finding["code"] == *code))
            };
            let is_open = has(&["writes-down", "unfinished-run"]);
            let has_primary = report["head"]["primaries"]["value"][0].is_string();
            if has_primary && !is_open && !has(&AGAINST_WRITES) {
                return Ok(None);
            }
            // Nobody repairs a member that is only starting.
            let is_due = began.elapsed() > PATIENCE || (is_open && succeeded.is_none());
            match first_change(&report) {
                Some(line) if is_due || (is_open && has_primary) => Ok(Some(line)),
                Some(_) | None => Err(short(&report)),
            }
        })
    }

    /// Waits for the first change that `status` prints while writes are down or a run is
    /// unfinished. `None` once there is a primary, and no such run.
    #[track_caller]
    pub(crate) fn next_failover_command(&self, set: &str) -> Option<String> {
        eventually("a primary, or a command", || {
            let report = self.try_report(set, &[])?;
            let has_primary = report["head"]["primaries"]["value"][0].is_string();
            let is_unfinished = problems(&report).any(|finding| {
                finding["code"] == "writes-down" || finding["code"] == "unfinished-run"
            });
            if has_primary && !is_unfinished {
                return Ok(None);
            }
            first_change(&report)
                .map(Some)
                .ok_or_else(|| short(&report))
        })
    }

    /// `None` once the database is healthy.
    #[track_caller]
    fn next_recovery_command(
        &self,
        set: &str,
        lasting: &[&str],
        patience: Duration,
    ) -> Option<String> {
        let began = Instant::now();
        eventually("a healthy database, or a command", || {
            let mut report = self.try_report(set, &[])?;
            let found = report["findings"].as_array_mut().expect("findings");
            let ignored = [UNRELATED, lasting].concat();
            found.retain(|finding| !ignored.iter().any(|code| finding["code"] == *code));
            let is_ready = report["head"]["ready"] == report["head"]["replicas"];
            if is_ready && problems(&report).next().is_none() {
                return Ok(None);
            }

            // Nobody repairs a member that is only starting.
            let is_of_run = problems(&report)
                .any(|finding| OF_RUNS.iter().any(|code| finding["code"] == *code));
            match first_change(&report) {
                Some(line) if is_of_run || began.elapsed() > patience => Ok(Some(line)),
                Some(_) | None => Err(short(&report)),
            }
        })
    }
}

/// What a line does, whichever run it names.
fn verb_of(line: &str) -> (Option<&str>, bool) {
    (line.split(' ').nth(2), line.contains("--abandon"))
}

fn is_read(line: &str) -> bool {
    READS.iter().any(|read| line.starts_with(read)) && !line.contains(" | kubectl ")
}

fn problems(report: &Value) -> impl Iterator<Item = &Value> {
    findings(report)
        .iter()
        .filter(|finding| finding["severity"] != "note")
}

fn first_change(report: &Value) -> Option<String> {
    let mut commands = Vec::new();
    for finding in problems(report) {
        commands.extend(finding["next"].as_str());
        for option in finding["options"].as_array().into_iter().flatten() {
            commands.extend(option["command"].as_str());
        }
    }
    let needs_person = |line: &str| line.contains(" debug ") && !line.contains(" -- ");
    commands
        .into_iter()
        .find(|line| !is_read(line) && !needs_person(line))
        .map(str::to_owned)
}
