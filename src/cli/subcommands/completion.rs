//! `completion`: prints shell completion scripts.

use clap::ValueEnum;
use clap_complete::env::{Bash, EnvCompleter, Fish, Powershell, Zsh};

use crate::failure::{Failure, FailureKind};
use crate::terminal::Written;
use crate::workflow::context::Context;

/// The script that kubectl runs to complete a plugin. It must be on PATH as
/// `kubectl_complete-stateful`.
pub const SHIM: &str = include_str!("../../../completions/kubectl_complete-stateful");

/// The name of the program when it is run without kubectl.
pub const PROGRAM: &str = "kubectl-stateful";

/// The environment variable through which completion scripts request candidates.
///
/// Not `COMPLETE`, the default of the library: other programs may set that.
pub const VARIABLE: &str = "KUBECTL_STATEFUL_COMPLETE";

/// Arguments of `completion`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Let kubectl complete this plugin; the file must be on PATH, and executable
  kubectl stateful completion kubectl > ~/.local/bin/kubectl_complete-stateful

  # Complete the command kubectl-stateful in bash
  kubectl stateful completion bash > ~/.local/share/bash-completion/completions/kubectl-stateful

  # The same in fish
  kubectl stateful completion fish > ~/.config/fish/completions/kubectl-stateful.fish")]
pub(in crate::cli) struct Args {
    /// Shell to complete in; `kubectl` prints the script that kubectl runs to complete this plugin
    #[arg(value_enum)]
    shell: Shell,
}

/// The supported shells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    /// Completion through kubectl, in every shell
    Kubectl,
    /// bash
    Bash,
    /// zsh
    Zsh,
    /// fish
    Fish,
    /// PowerShell
    Powershell,
}

/// The completion script of a shell.
///
/// # Errors
/// If the script cannot be generated, which is a defect.
pub fn script(shell: Shell) -> std::io::Result<String> {
    let completer: &dyn EnvCompleter = match shell {
        Shell::Kubectl => return Ok(SHIM.to_owned()),
        Shell::Bash => &Bash,
        Shell::Zsh => &Zsh,
        Shell::Fish => &Fish,
        Shell::Powershell => &Powershell,
    };
    let mut script = Vec::new();
    completer.write_registration(VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut script)?;
    String::from_utf8(script).map_err(std::io::Error::other)
}

/// Prints the script.
pub(super) fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    let script = script(args.shell)
        .map_err(|error| Failure::new(FailureKind::Unexpected, error.to_string()))?;
    let (Written::All | Written::ReaderGone) = context.ui.print(&script)?;
    Ok(())
}
