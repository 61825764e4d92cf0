//! Follows the fixes of a refusal, as a user would type them, in dry runs.
//!
//! A chain may end in a plan, or in advice that only a person can follow. It must not return to an
//! earlier command, keep a reason whose fix was applied, or end in a reason without advice that the
//! first refusal did not show.

mod kubectl;
mod screen;
mod tests;

use std::cell::RefCell;
use std::collections::BTreeSet;

use self::kubectl::Change;
use self::screen::{Fix, Obstacle, obstacles};
use crate::running::Output;

/// The subcommands that have a dry run.
const CHANGES: [&str; 14] = [
    "promote",
    "restart",
    "debug",
    "rollout",
    "migrate",
    "rebuild",
    "adopt",
    "resize",
    "scale-down",
    "scale-up",
    "drain",
    "cleanup",
    "resume",
    "undo",
];

/// The most refusals that a user may meet in a row.
const MAX_REFUSALS: usize = 4;

/// Reasons that only the fakes cause. A chain that meets one proves nothing.
const CAUSED_BY_FAKES: [&str; 1] = [
    // A recorded master of Redis lists the addresses of its recording.
    "exactly once, under its own address",
];

thread_local! {
    /// The refusals that this test has followed. A sweep meets the same one many times.
    static FOLLOWED: RefCell<BTreeSet<String>> = const { RefCell::new(BTreeSet::new()) };
}

/// A command of the program, after some changes with kubectl.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) changes: Vec<Change>,
    /// The arguments, without the namespace.
    pub(crate) args: Vec<String>,
}

impl Attempt {
    fn apply(&mut self, fix: &Fix) {
        match fix {
            Fix::Allow(word) => self.args.push(format!("--allow={word}")),
            Fix::Pass { flag, value } => {
                self.omit(flag);
                self.args.push(flag.clone());
                self.args.extend(value.clone());
                if flag == "--by" {
                    self.omit("--replicas");
                }
            }
            Fix::Omit(flag) => {
                self.omit(flag);
                if flag == "--failover" {
                    self.omit("--accept-loss");
                }
            }
            Fix::Kubectl(changes) => self.changes.extend_from_slice(changes),
        }
    }

    /// Removes a flag with its value. In scenes, names precede all flags.
    fn omit(&mut self, flag: &str) {
        let mut is_omitted = false;
        self.args.retain(|arg| {
            if arg.starts_with('-') {
                is_omitted = arg.split('=').next() == Some(flag);
            }
            !is_omitted
        });
    }

    /// Only a server-side dry run has all checks of a real run.
    fn into_dry_run(mut self) -> Self {
        if !self.args.iter().any(|arg| arg.starts_with("--dry-run")) {
            self.args.push("--dry-run=server".to_owned());
        }
        self
    }

    fn transcript(&self, output: &Output) -> String {
        let mut lines: Vec<String> = self
            .changes
            .iter()
            .map(|change| format!("$ {}", change.line))
            .collect();
        lines.push(format!("$ kubectl stateful {}", self.args.join(" ")));
        lines.push(format!(
            "{}{}(exit code {:?})\n",
            output.stdout, output.stderr, output.code
        ));
        lines.join("\n")
    }
}

/// Runs an attempt; `None` if the scene cannot simulate it.
type Run<'a> = &'a dyn Fn(&Attempt) -> Option<Output>;

/// Follows the fixes in the output of a command, if that was refused. An error has the commands and
/// the screens of the chain that has failed.
pub(crate) fn follow(args: &[&str], output: &Output, run: Run<'_>) -> Result<(), String> {
    let is_change = args.first().is_some_and(|name| CHANGES.contains(name));
    if output.code != Some(4) || !is_change || !is_new(output) {
        return Ok(());
    }

    let first = Attempt {
        changes: Vec::new(),
        args: args.iter().map(ToString::to_string).collect(),
    };
    let shown = obstacles(output);
    let chain = Chain {
        run,
        shown_first: &shown,
        attempts: vec![first.clone().into_dry_run()],
        transcript: first.transcript(output),
    };
    chain.follow(&first, &shown)
}

fn is_new(refusal: &Output) -> bool {
    // The ID of a run is its time: `20260101-093015-123`.
    let is_run_id = |word: &str| word.starts_with("20") && word.contains('-');
    let words = refusal.stderr.split(' ').chain(refusal.stdout.split(' '));
    let text: String = words.filter(|word| !is_run_id(word)).collect();
    FOLLOWED.with_borrow_mut(|followed| followed.insert(text))
}

/// The refusals that a user has met so far.
#[derive(Clone)]
struct Chain<'a> {
    run: Run<'a>,
    shown_first: &'a [Obstacle],
    attempts: Vec<Attempt>,
    transcript: String,
}

impl Chain<'_> {
    /// Tries each way out of the refusal of `refused`.
    fn follow(&self, refused: &Attempt, shown: &[Obstacle]) -> Result<(), String> {
        let commands: BTreeSet<&Vec<String>> = shown
            .iter()
            .flat_map(|obstacle| &obstacle.commands)
            .collect();
        for args in commands {
            let other = Attempt {
                changes: refused.changes.clone(),
                args: args.clone(),
            };
            self.clone().try_next(other, &[])?;
        }

        // Each round applies one fix of every obstacle, until all fixes have had their turn.
        let fixable: Vec<&Obstacle> = shown
            .iter()
            .filter(|obstacle| !obstacle.fixes.is_empty())
            .collect();
        let rounds = fixable.iter().map(|obstacle| obstacle.fixes.len()).max();
        for round in 0..rounds.unwrap_or(0) {
            let mut again = refused.clone();
            for obstacle in &fixable {
                again.apply(&obstacle.fixes[round % obstacle.fixes.len()]);
            }
            self.clone().try_next(again, &fixable)?;
        }
        Ok(())
    }

    /// Runs an attempt that must no longer meet the `fixed` obstacles.
    fn try_next(mut self, attempt: Attempt, fixed: &[&Obstacle]) -> Result<(), String> {
        let attempt = attempt.into_dry_run();
        if self.attempts.contains(&attempt) {
            return Err(self.report(
                "a circle; this command was refused before",
                &attempt.args.join(" "),
            ));
        }
        let Some(output) = (self.run)(&attempt) else {
            return Ok(());
        };
        self.attempts.push(attempt.clone());
        self.transcript.push('\n');
        self.transcript.push_str(&attempt.transcript(&output));

        match output.code {
            // A lock or a missing permission says nothing about the fix.
            Some(0 | 6 | 7) => return Ok(()),
            Some(4) => {}
            _ => return Err(self.report("an error", &attempt.args.join(" "))),
        }
        if CAUSED_BY_FAKES.iter().any(|text| output.contains(text)) {
            return Ok(());
        }

        let shown = obstacles(&output);
        let can_continue = shown.iter().any(Obstacle::can_be_followed);
        for Obstacle {
            reason, has_advice, ..
        } in &shown
        {
            if fixed.iter().any(|obstacle| obstacle.reason == *reason) {
                return Err(self.report("a circle; this reason remains", reason));
            }
            let was_shown = self
                .shown_first
                .iter()
                .any(|obstacle| obstacle.reason == *reason);
            if !can_continue && !has_advice && !was_shown {
                return Err(self.report("a dead end; this reason is new", reason));
            }
        }
        if self.attempts.len() > MAX_REFUSALS {
            return Err(self.report("too many refusals", &attempt.args.join(" ")));
        }
        self.follow(&attempt, &shown)
    }

    fn report(&self, defect: &str, evidence: &str) -> String {
        format!(
            "the fixes of a refusal lead to {defect}: {evidence}\n\n{}",
            self.transcript
        )
    }
}
