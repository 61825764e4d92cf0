//! The mover's command line: a subcommand; everything else is in the request on stdin.

use std::ffi::OsString;
use std::io::{BufRead, Write};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use serde::de::DeserializeOwned;

use super::event::{Event, FaultKind};
use super::fault::Fault;
use super::progress::EventWriter;
use super::request::{ManifestRequest, ReceiveRequest, SendRequest, VERSION};
use super::{manifest, pass, receive};

/// Longest accepted request, in bytes.
const MAX_REQUEST_BYTES: u64 = 64 * 1024;

/// Copy a volume between two pods, for `kubectl stateful migrate`; reads its request as one line of
/// JSON from stdin
#[derive(Debug, Parser)]
#[command(name = "stateful-mover", version, disable_help_subcommand = true)]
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
pub(crate) fn main(
    args: Vec<OsString>,
    stdin: impl BufRead,
    out: Box<dyn Write + Send>,
) -> ExitCode {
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
            events.write(&Event::Failed {
                kind: fault.kind,
                message: fault.message,
            });
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command, stdin: impl BufRead, events: &EventWriter) -> Result<(), Fault> {
    match command {
        Command::Send => {
            let request: SendRequest = read_request(stdin)?;
            require_same_version(&request.version)?;
            pass::send(&request, events)
        }
        Command::Verify => {
            let request: SendRequest = read_request(stdin)?;
            require_same_version(&request.version)?;
            pass::verify_only(&request, events)
        }
        Command::Receive => {
            let request: ReceiveRequest = read_request(stdin)?;
            require_same_version(&request.version)?;
            receive::receive(&request, events)
        }
        Command::Manifest => {
            let request: ManifestRequest = read_request(stdin)?;
            require_same_version(&request.version)?;
            manifest::manifest(&request, events)
        }
    }
}

fn read_request<T: DeserializeOwned>(stdin: impl BufRead) -> Result<T, Fault> {
    let mut line = String::new();
    // Reads one line, not all of stdin: exec may keep stdin open while the mover runs.
    stdin
        .take(MAX_REQUEST_BYTES)
        .read_line(&mut line)
        .map_err(|error| invalid_request(&error.to_string()))?;
    serde_json::from_str(&line).map_err(|error| invalid_request(&error.to_string()))
}

fn invalid_request(why: &str) -> Fault {
    Fault::new(
        FaultKind::Request,
        format!("invalid request on stdin: {why}"),
    )
}

fn require_same_version(version: &str) -> Result<(), Fault> {
    if version == VERSION {
        return Ok(());
    }
    let message = format!(
        "this mover has version {VERSION}, the plugin that started it has version {version}"
    );
    Err(Fault::new(FaultKind::Version, message))
}
