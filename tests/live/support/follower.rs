//! A person who knows nothing but the screens: reads `status`, types its command, and reads again.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::report::findings;
use super::{CommandResult, Namespace, eventually, print_screen, short, truncate};

/// A cure that takes more commands counts as none.
const MAX_COMMANDS: usize = 4;

/// The time that a command gets to take effect before another one is typed.
const PATIENCE: Duration = Duration::from_secs(30);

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
  if [ "$1" = stateful ] && [ "$2" != exec ] && [ "$2" != status ]; then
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
        eventually(cause, || {
            let report = self.try_report(set, &[])?;
            if !short(&report).contains(cause) {
                return Err(short(&report));
            }
            first_change(&report).ok_or_else(|| format!("no command in {}", report["findings"]))
        })
    }

    /// Types a line into a shell, with the permissions of the program, and returns its output. The
    /// line must succeed.
    #[track_caller]
    pub(crate) fn type_line(&self, line: &str) -> String {
        println!("$ {line}");
        let mut shell = self.program("sh");
        shell.current_dir(self.directory());
        shell.args(["-c", &format!("{CONFIRM}\n{line}")]);

        let mut result = CommandResult::of(&mut shell, |_| ());
        // A container that crashes runs for a moment at each attempt, which can refuse a plan.
        if result.code == 4 {
            println!("repeated after: {}", truncate(&result.stderr));
            result = CommandResult::of(&mut shell, |_| ());
        }
        let output = result.combined();
        print_screen(&output);
        assert_eq!(result.code, 0, "{line}: {}", truncate(&output));
        output
    }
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
    let is_read = |line: &str| {
        READS.iter().any(|read| line.starts_with(read)) && !line.contains(" | kubectl ")
    };
    commands
        .into_iter()
        .find(|line| !is_read(line) && !needs_person(line))
        .map(str::to_owned)
}
