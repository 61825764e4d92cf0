//! Reads the obstacles and their fixes from a refusal, as it is printed to a pipe.

use super::CHANGES;
use super::kubectl::Change;
use crate::running::Output;

/// The flags without a value that a fix may name.
const SWITCHES: [&str; 4] = ["--to-zero", "--unverified", "--delete-pvcs", "--only-pvcs"];

/// The flags that a fix may name with their value.
const OPTIONS: [&str; 8] = [
    "--accept-loss",
    "--by",
    "--helper-image",
    "--journal",
    "--run",
    "--size",
    "--to",
    "--volume",
];

/// A change after which the refused command is typed again.
#[derive(PartialEq, Eq)]
pub(super) enum Fix {
    Allow(String),
    Pass { flag: String, value: Option<String> },
    Omit(String),
    Kubectl(Vec<Change>),
}

/// One reason of a refusal.
#[derive(Default)]
pub(super) struct Obstacle {
    /// The reason with its rule.
    pub(super) reason: String,
    /// Whether it has any advice, even if only a person can follow that.
    pub(super) has_advice: bool,
    /// Each of them must end it.
    pub(super) fixes: Vec<Fix>,
    /// The arguments of the other commands of the program that it suggests.
    pub(super) commands: Vec<Vec<String>>,
}

impl Obstacle {
    fn new(reason: &str) -> Self {
        Self {
            reason: reason.to_owned(),
            has_advice: reason.contains('`'),
            ..Self::default()
        }
    }

    pub(super) fn can_be_followed(&self) -> bool {
        !self.fixes.is_empty() || !self.commands.is_empty()
    }

    fn read_advice(&mut self, advice: &str) {
        self.has_advice = true;
        // Such a command is for a later state of the cluster.
        if ["when ", "once ", "after "]
            .iter()
            .any(|word| advice.starts_with(word))
        {
            return;
        }
        for (index, piece) in advice.split('`').enumerate() {
            let is_prose = index.is_multiple_of(2);
            if is_prose {
                self.read_flags(piece);
            } else {
                self.read_command(piece);
            }
        }
    }

    fn read_flags(&mut self, prose: &str) {
        let mut words = vec![""];
        words.extend(
            prose
                .split(' ')
                .map(|word| word.trim_matches([',', ';', ':', '(', ')'])),
        );
        words.push("");

        for window in words.windows(3) {
            let fix = match *window {
                ["omit" | "without", flag, _] if flag.starts_with("--") => {
                    Fix::Omit(flag.to_owned())
                }
                [_, "--allow", word] => Fix::Allow(word.to_owned()),
                [_, flag, _] if SWITCHES.contains(&flag) => Fix::Pass {
                    flag: flag.to_owned(),
                    value: None,
                },
                [_, flag, value] if OPTIONS.contains(&flag) && !is_placeholder(value) => {
                    Fix::Pass {
                        flag: flag.to_owned(),
                        value: Some(value.to_owned()),
                    }
                }
                _ => continue,
            };
            if !self.fixes.contains(&fix) {
                self.fixes.push(fix);
            }
        }
    }

    fn read_command(&mut self, line: &str) {
        if let Some(args) = line.strip_prefix("kubectl stateful ") {
            if let Some(args) = arguments(args)
                && CHANGES.contains(&args[0].as_str())
            {
                self.commands.push(args);
            }
            return;
        }
        let changes: Option<Vec<Change>> = line.split(" && ").map(Change::parse).collect();
        self.fixes.extend(changes.map(Fix::Kubectl));
    }
}

/// Whether the user must choose the value: `POD`, `KEY=VALUE`, or none at all.
fn is_placeholder(word: &str) -> bool {
    word.chars().all(|c| c.is_ascii_uppercase() || c == '=') || word.ends_with("=VALUE")
}

/// The words of one call, without its namespace and context; `None` if it cannot be typed as it is.
pub(super) fn arguments(line: &str) -> Option<Vec<String>> {
    let mut words = shell_words::split(line).ok()?.into_iter();
    let mut args = Vec::new();
    while let Some(word) = words.next() {
        if is_placeholder(&word) || word == "&&" {
            return None;
        }
        if word == "-n" || word == "--context" {
            words.next();
        } else {
            args.push(word);
        }
    }
    Some(args)
}

/// The obstacles of a refusal: its reasons, or else its message with its hints.
pub(super) fn obstacles(refusal: &Output) -> Vec<Obstacle> {
    let mut reasons: Vec<Obstacle> = Vec::new();
    let mut message = Obstacle::default();
    for line in refusal.stdout.lines().chain(refusal.stderr.lines()) {
        if let Some(error) = line.strip_prefix("error: ") {
            message.reason.push_str(error);
            message.has_advice |= error.contains('`');
        } else if let Some(hint) = line.strip_prefix("hint: ") {
            message.read_advice(hint);
        } else if let Some((label, text)) = line.trim_start().split_once("  ") {
            read_line(&mut reasons, label, text.trim_start());
        }
    }
    // Nothing makes such a run reversible. Its hints are alternatives to `undo`.
    if message.reason.contains("\" cannot be undone") {
        message.fixes.clear();
    }
    if reasons.is_empty() {
        reasons.push(message);
    }
    reasons
}

fn read_line(reasons: &mut Vec<Obstacle>, label: &str, text: &str) {
    if label == "reason" {
        reasons.push(Obstacle::new(text));
        return;
    }
    let Some(last) = reasons.last_mut() else {
        return;
    };
    match label {
        "rule" => last.reason = format!("{} ({text})", last.reason),
        "fix" | "or" | "to force" => {
            // All parts of a fix are needed, so each counts as an obstacle of its own.
            let mut parts = text.split("; and ");
            last.read_advice(parts.next().unwrap_or_default());
            let reason = last.reason.clone();
            for part in parts {
                let mut obstacle = Obstacle::new(&reason);
                obstacle.read_advice(part);
                reasons.push(obstacle);
            }
        }
        _ => {}
    }
}
