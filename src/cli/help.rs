//! Help in the layout of kubectl: the purpose, examples, and the flags of the command in groups. `options` has the global flags.

use clap::builder::StyledStr;
use clap::{Arg, Command};

/// The groups of flags by their IDs, in the order in which they are shown. The other flags of a command come first.
const GROUPS: [(&str, &[&str]); 3] = [
    (
        "Safety checks",
        &["allow", "unverified", "max_lag", "current_replicas", "expected_primary", "to_zero", "accept_loss"],
    ),
    (
        "Plan and run",
        &["yes", "dry_run", "snapshot", "timeout", "step_timeout", "evict_timeout", "journal", "take_over"],
    ),
    ("Database", &["engine", "container", "probe", "no_probe", "no_hooks", "probe_timeout"]),
];

const TEMPLATE: &str = "{about}{after-help}

{all-args}

{usage-heading} {usage}

Use \"kubectl stateful options\" for the flags of all commands, such as --context.";

/// Arranges the help of all commands. Completion does not use this, because it would not offer the hidden flags.
pub(super) fn arrange(parser: Command) -> Command {
    let subcommand = |command: Command| {
        let mut flags: Vec<&Arg> = command.get_arguments().filter(|arg| !arg.is_positional()).collect();
        flags.sort_by_key(|arg| group(arg));
        let ids: Vec<_> = flags.iter().map(|arg| (arg.get_id().clone(), group(arg))).collect();
        // A changed flag moves to the end, and headings are shown in the order of their first flags.
        let move_to_group = |command: Command, (id, group): (clap::Id, Option<usize>)| {
            command.mut_arg(id, |arg| arg.help_heading(group.map(|at| GROUPS[at].0)))
        };
        ids.into_iter().fold(command, move_to_group).help_template(TEMPLATE)
    };
    parser
        .mut_args(|arg| if is_option(&arg) { arg.hide(true) } else { arg })
        .mut_subcommands(subcommand)
        .help_template(TEMPLATE)
}

/// The text of `options`.
pub(super) fn options(parser: &Command) -> StyledStr {
    let flags = parser.get_arguments().filter(|arg| arg.is_global_set()).cloned();
    let command = Command::new("options").args(flags).disable_help_flag(true).max_term_width(100);
    command.help_template("These flags can be passed to any command.\n\n{all-args}").render_help()
}

/// Whether only `options` shows a flag.
fn is_option(arg: &Arg) -> bool {
    arg.is_global_set() && arg.get_id() != "namespace"
}

fn group(arg: &Arg) -> Option<usize> {
    GROUPS.iter().position(|(_, ids)| ids.contains(&arg.get_id().as_str()))
}
