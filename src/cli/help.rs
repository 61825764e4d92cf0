//! Help in the layout of kubectl: the purpose, examples, and the flags of the command in groups.
//! `options` has the global flags.

use clap::builder::StyledStr;
use clap::{Arg, ArgAction, Command};
use itertools::Itertools;

/// The groups of commands.
const COMMANDS: [(&str, &[&str]); 5] = [
    ("Look", &["status", "diff", "exec", "history", "report"]),
    (
        "Roles and pods",
        &[
            "promote",
            "restart",
            "rollout",
            "recreate",
            "scale-down",
            "scale-up",
            "debug",
        ],
    ),
    (
        "Volumes and nodes",
        &["migrate", "drain", "resize", "rebuild", "adopt"],
    ),
    ("Unfinished work", &["resume", "undo", "cleanup"]),
    ("Other", &["completion", "options"]),
];

/// The flags of a group that `-h` shows, too.
const USUAL: [&str; 3] = ["yes", "dry_run", "probe"];

/// A longer list of values is left to the book, to Tab and to the error for a wrong one.
const MAX_VALUES: usize = 5;

/// The groups of flags by their IDs, in the order in which they are shown. The other flags of a
/// command come first.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Method",
        &[
            "strategy",
            "pvc",
            "only_pvcs",
            "max_downtime",
            "helper_image",
            "bwlimit",
            "verify",
            "wait_for_restart",
            "verify_write",
            "restart_after",
        ],
    ),
    (
        "Safety checks",
        &[
            "allow",
            "unverified",
            "max_lag",
            "current_replicas",
            "expected_primary",
            "to_zero",
            "accept_loss",
        ],
    ),
    (
        "Plan and run",
        &[
            "yes",
            "dry_run",
            "snapshot",
            "timeout",
            "step_timeout",
            "evict_timeout",
            "journal",
            "take_over",
        ],
    ),
    (
        "Database",
        &[
            "engine",
            "container",
            "probe",
            "no_probe",
            "no_hooks",
            "probe_timeout",
        ],
    ),
];

const TEMPLATE: &str = "{about}{after-help}

{all-args}

{usage-heading} {usage}

Use \"kubectl stateful options\" for the flags of all commands, such as --context.";

/// Arranges the help of all commands. Completion does not use this, because it would not offer the
/// hidden flags.
pub(super) fn arrange(parser: Command) -> Command {
    let subcommand = |command: Command| {
        let mut flags: Vec<&Arg> = command
            .get_arguments()
            .filter(|arg| !arg.is_positional())
            .collect();
        flags.sort_by_key(|arg| group(arg));
        let ids: Vec<_> = flags
            .iter()
            .map(|arg| (arg.get_id().clone(), group(arg)))
            .collect();
        // A changed flag moves to the end, and headings are shown in the order of their first
        // flags.
        let move_to_group = |command: Command, (id, group): (clap::Id, Option<usize>)| {
            command.mut_arg(id, |arg| {
                without_needless_values(arg).help_heading(group.map(|at| GROUPS[at].0))
            })
        };
        ids.into_iter()
            .fold(command, move_to_group)
            .help_template(TEMPLATE)
    };
    // The long layout of clap takes twice the lines.
    let help = Arg::new("help")
        .short('h')
        .long("help")
        .action(ArgAction::HelpShort)
        .global(true);
    let overview = TEMPLATE.replace("{all-args}\n\n", &commands(&parser));
    parser
        .disable_help_flag(true)
        .arg(
            help.help("Print help: -h the usual flags, --help all")
                .help_heading(None),
        )
        .mut_args(|arg| if is_option(&arg) { arg.hide(true) } else { arg })
        .mut_subcommands(subcommand)
        .help_template(overview)
}

/// The help of `-h`: only the usual flags.
pub(super) fn shorten(parser: Command) -> Command {
    let flag = |arg: Arg| {
        let is_rare =
            arg.is_hide_set() || group(&arg).is_some() && !USUAL.contains(&arg.get_id().as_str());
        arg.hide(is_rare).help_heading(None)
    };
    let (start, _) = TEMPLATE.rsplit_once('\n').unwrap_or_default();
    parser.mut_subcommands(|command| {
        command
            .mut_args(flag)
            .help_template(format!("{start}\nUse --help for all flags."))
    })
}

fn commands(parser: &Command) -> String {
    let line = |command: &Command| {
        let aliases = command.get_all_aliases().join(", ");
        let also = if aliases.is_empty() {
            aliases
        } else {
            format!("{:14}(also: {aliases})\n", "")
        };
        format!(
            "  {:12}{}\n{also}",
            command.get_name(),
            command.get_about().unwrap_or_default()
        )
    };
    let group = |(title, names): (&str, &[&str])| {
        format!(
            "{title}:\n{}\n",
            names
                .iter()
                .filter_map(|name| parser.find_subcommand(name))
                .map(line)
                .join("")
        )
    };
    COMMANDS.map(group).concat()
}

fn without_needless_values(arg: Arg) -> Arg {
    let is_in_name = arg
        .get_value_names()
        .unwrap_or_default()
        .iter()
        .any(|name| name.contains('|'));
    if is_in_name || arg.get_possible_values().len() > MAX_VALUES {
        arg.hide_possible_values(true)
    } else {
        arg
    }
}

/// The text of `options`.
pub(super) fn options(parser: &Command) -> StyledStr {
    let flags = parser
        .get_arguments()
        .filter(|arg| arg.is_global_set())
        .cloned();
    let command = Command::new("options")
        .args(flags)
        .disable_help_flag(true)
        .max_term_width(100);
    command
        .help_template("These flags can be passed to any command.\n\n{all-args}")
        .render_help()
}

/// Whether only `options` shows a flag.
fn is_option(arg: &Arg) -> bool {
    arg.is_global_set() && arg.get_id() != "namespace"
}

fn group(arg: &Arg) -> Option<usize> {
    GROUPS
        .iter()
        .position(|(_, ids)| ids.contains(&arg.get_id().as_str()))
}
