//! The mover's command line: a subcommand; everything else is in the order on stdin.

use std::ffi::OsString;
use std::io::{BufRead, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use serde::de::DeserializeOwned;

use super::event::{Event, FaultKind};
use super::fault::Fault;
use super::progress::EventWriter;
use super::request::{ManifestOrder, ReceiveOrder, SendOrder, VERSION};
use super::{manifest, pass, receive};

/// Longest accepted order, in bytes.
const MAX_ORDER_BYTES: u64 = 64 * 1024;

/// Copy a volume between two pods, for `kubectl stateful migrate`; reads its order as one line of JSON from stdin
#[derive(Debug, Parser)]
#[command(name = "kubectl-stateful-mover", version, disable_help_subcommand = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum Command {
    /// Read a volume and send changed blocks
    Send,
    /// Receive a volume from one sender
    Receive,
    /// Make the receiver read back the data sent, and compare it
    Verify,
    /// Describe the contents of a volume
    Manifest,
}

/// Runs the mover with these arguments.
pub fn main(args: Vec<OsString>, stdin: impl BufRead, out: Box<dyn Write + Send>) -> ExitCode {
    let cli = match Cli::try_parse_from(args) {
        Ok(cli) => cli,
        Err(error) => {
            // Help goes to stdout and is a success. A closed stdout is not an error.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    let events = EventWriter::new(out);
    match events.with_heartbeat(|| run(cli.command, stdin, &events)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(fault) => {
            events.write(&Event::Failed { kind: fault.kind, message: fault.message });
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command, stdin: impl BufRead, events: &EventWriter) -> Result<(), Fault> {
    match command {
        Command::Send => {
            let order: SendOrder = read_order(stdin)?;
            require_same_version(&order.version)?;
            pass::send(&order, events)
        }
        Command::Verify => {
            let order: SendOrder = read_order(stdin)?;
            require_same_version(&order.version)?;
            pass::verify_only(&order, events)
        }
        Command::Receive => {
            let order: ReceiveOrder = read_order(stdin)?;
            require_same_version(&order.version)?;
            receive::receive(&order, events)
        }
        Command::Manifest => {
            let order: ManifestOrder = read_order(stdin)?;
            require_same_version(&order.version)?;
            manifest::manifest(&order, events)
        }
    }
}

fn read_order<T: DeserializeOwned>(stdin: impl BufRead) -> Result<T, Fault> {
    let mut line = String::new();
    // Reads one line, not all of stdin: exec may keep stdin open while the mover runs.
    stdin.take(MAX_ORDER_BYTES).read_line(&mut line).map_err(|error| invalid_order(&error.to_string()))?;
    serde_json::from_str(&line).map_err(|error| invalid_order(&error.to_string()))
}

fn invalid_order(why: &str) -> Fault {
    Fault::new(FaultKind::Order, format!("invalid order on stdin: {why}"))
}

fn require_same_version(version: &str) -> Result<(), Fault> {
    if version == VERSION {
        return Ok(());
    }
    let message = format!("this mover has version {VERSION}, the plugin that started it has version {version}");
    Err(Fault::new(FaultKind::Version, message))
}
