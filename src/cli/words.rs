//! The words that people bring from other tools.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Guessed verbs that must not simply run, and the commands that do their jobs.
const TIPS: [(&[&str], &[&str]); 12] = [
    (
        &[
            "show", "ls", "info", "check", "health", "doctor", "diagnose", "watch", "top", "logs",
        ],
        &["status"],
    ),
    (&["snapshot", "dump", "bundle"], &["report"]),
    (
        &["psql", "mysql", "sql", "shell", "connect", "cli"],
        &["exec"],
    ),
    (&["switch", "stepdown", "demote"], &["promote"]),
    (&["upgrade", "update", "apply"], &["diff", "rollout"]),
    (&["scale"], &["scale-up", "scale-down"]),
    (&["remove", "shrink", "decommission"], &["scale-down"]),
    (&["grow", "expand"], &["resize"]),
    (&["move", "relocate"], &["migrate"]),
    (&["cordon", "evacuate", "evict", "maintenance"], &["drain"]),
    (&["reinit", "reclone", "resync", "repair"], &["rebuild"]),
    (
        &["rollback", "revert", "abort", "cancel", "continue"],
        &["undo", "resume"],
    ),
];

/// kubectl also takes a switch with a value, and a level for `-v`.
fn with_own_switches(parser: &Command, args: Vec<OsString>) -> Vec<OsString> {
    let is_switch = |flag: &str| {
        let commands = parser.get_subcommands().chain([parser]);
        commands.flat_map(Command::get_arguments).any(|arg| {
            arg.get_long() == flag.strip_prefix("--") && !arg.get_action().takes_values()
        })
    };
    let is_level = |word: &str| word.parse::<u8>().is_ok();

    let mut words = args.into_iter();
    let mut own = Vec::new();
    while let Some(word) = words.next() {
        let text = word.to_str().unwrap_or_default();
        let (flag, mut value) = match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value.to_owned())),
            None => (text, None),
        };
        if flag == "--v" && value.is_none() {
            value = words.next().and_then(|level| level.into_string().ok());
        }
        match (flag, value.as_deref()) {
            ("--", None) => {
                own.push(word);
                break;
            }
            ("-v" | "--v", Some("0")) | ("--dry-run", Some("none")) => {}
            ("-v" | "--v", Some(level)) if is_level(level) => own.push("-v".into()),
            (_, Some("true")) if flag.starts_with("--") && is_switch(flag) => own.push(flag.into()),
            (_, Some("false")) if flag.starts_with("--") && is_switch(flag) => {}
            _ => own.push(word),
        }
    }
    own.extend(words);
    own
}

/// Replaces the phrases that an alias cannot express. The first argument is the program.
pub(super) fn translate(parser: &Command, args: Vec<OsString>) -> Vec<OsString> {
    let mut args = with_own_switches(parser, args);
    let takes_value = |word: &OsString| {
        parser
            .get_arguments()
            .filter(|arg| arg.get_action().takes_values())
            .any(|arg| {
                let spellings = [
                    arg.get_long().map(|long| format!("--{long}")),
                    arg.get_short().map(|short| format!("-{short}")),
                ];
                spellings
                    .iter()
                    .flatten()
                    .any(|spelling| word == spelling.as_str())
            })
    };
    let is_word =
        |at: &usize| !args[*at].as_encoded_bytes().starts_with(b"-") && !takes_value(&args[at - 1]);
    let places: Vec<usize> = (1..args.len()).filter(is_word).take(3).collect();
    let words: Vec<&str> = places
        .iter()
        .map(|at| args[*at].to_str().unwrap_or_default())
        .collect();
    let (length, replacement): (usize, &[&str]) = match words[..] {
        ["version"] => (1, &["--version"]),
        ["help"] => (1, &["--help"]),
        ["help", command] => (2, &[command, "--help"]),
        ["failover", ..] if !args.contains(&"--failover".into()) => (1, &["promote", "--failover"]),
        ["rollout", "restart", _] => (2, &["restart"]),
        ["rollout", "status", _] => (2, &["status", "--wait"]),
        _ => return args,
    };
    let replacement: Vec<OsString> = replacement.iter().map(OsString::from).collect();
    for at in places[..length].iter().rev() {
        args.remove(*at);
    }
    args.splice(places[0]..places[0], replacement);
    args
}

/// Whether the words ask for a change with `-o json`, even if they cannot be parsed.
pub(super) fn expects_result(parser: &Command, args: &[OsString]) -> bool {
    let command = args
        .iter()
        .skip(1)
        .find_map(|word| parser.find_subcommand(word));
    let is_change =
        command.is_some_and(|command| command.get_arguments().any(|arg| arg.get_id() == "yes"));
    let in_one_word = args.iter().any(|word| {
        ["-ojson", "-o=json", "--output=json"]
            .iter()
            .any(|flag| word == flag)
    });
    let in_two_words = args
        .windows(2)
        .any(|pair| (pair[0] == "-o" || pair[0] == "--output") && pair[1] == "json");
    is_change && (in_one_word || in_two_words)
}

/// Suggests a command by the meaning of an unknown one. clap goes by its spelling.
pub(super) fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && let Some((_, commands)) = TIPS
            .iter()
            .find(|(words, _)| words.contains(&word.as_str()))
    {
        let commands = commands.iter().map(ToString::to_string).collect();
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(commands),
        );
    }
    error
}
