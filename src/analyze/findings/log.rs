//! Chooses the line of a log that explains a problem, by the severity that its format gives it.

use itertools::Itertools;
use serde_json::Value;

use super::advice;
use super::authorship::{Author, attribute, may_be_own_failure};
use crate::model::Source;
use crate::phrase::{self, Quote};

/// So many messages count as the end of a log.
const LAST_MESSAGES: usize = 5;

/// Errors with at most so many other messages between them are one event.
const MAX_GAP: usize = 4;

/// A working server must log an error so often before it is reported.
const MIN_REPEATS: usize = 3;

/// The severity is within so many bytes, after the time and the thread.
const HEADER_BYTES: usize = 160;

/// Words of a failure, for formats without a severity and for servers that log failures as
/// information.
const FAILURES: &[&str] = &[
    "error",
    "exception",
    "failed",
    "failure",
    "cannot",
    "can't",
    "could not",
    "couldn't",
    "unable",
    "refused",
    "denied",
    "not permitted",
    "not found",
    "no such",
    "invalid",
    "timed out",
    "fatal",
    "panic",
    "illegal",
    "killed",
    "overcoming",
];

/// Messages that follow any error.
const ENDINGS: &[&str] = &[
    "aborting",
    "exiting",
    "shutting down",
    "traceback",
    "exit code",
    "exited",
    "fatal assertion",
    "boot failed",
    "backtrace",
];

/// The first message of a shutdown.
const STOP_SIGNALS: &[&str] = &[
    "received signal",
    "got signal 15",
    "sigterm",
    "shutdown request",
    "received shutdown",
    "normal shutdown",
];

/// The errors before these messages are over.
const RECOVERED: &[&str] = &[
    "ready to accept",
    "ready for connections",
    "waiting for connections",
    "startup complete",
    "finished with success",
    "binding to port",
    "started streaming",
    "accepted a partial resynchronization",
    "synchronization with replica",
    "connected to master",
    "connected to source",
];

/// Errors that probes and clients get, or cause.
const OF_CLIENTS: &[&str] = &[
    "the database system is",
    "due to administrator command",
    "from client",
];

/// Healthy servers log these all day, so they are not worth a quotation.
const FAILED_LOGINS: &[&str] = &["user \"", "role \"", "database \""];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Info,
    /// A warning, or information about a failure.
    Warning,
    Error,
    Fatal,
}

impl Level {
    fn of_word(word: &str) -> Option<Self> {
        Some(match word.to_ascii_lowercase().as_str() {
            "fatal" | "panic" | "critical" | "crit" | "emerg" | "ftl" | "f" => Self::Fatal,
            "error" | "err" | "erro" | "severe" | "e" => Self::Error,
            "warn" | "warning" | "wrn" | "w" => Self::Warning,
            "info" | "information" | "inf" | "note" | "notice" | "system" | "log" | "debug"
            | "trace" | "i" => Self::Info,
            _ => return None,
        })
    }

    /// `ERROR`, `[Warning]`, `<error>`, `level=error`, `panic:`, the letters of glog and the signs
    /// of Redis.
    fn of_line(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split_whitespace().take(7).collect();
        match words[..] {
            [_, _, _, _, _, "*" | "-", ..] if words[0].contains(':') => return Some(Self::Info),
            [first, ..]
                if first.len() > 4 && first.bytes().skip(1).all(|byte| byte.is_ascii_digit()) =>
            {
                return Self::of_word(first.get(..1)?);
            }
            ["panic:", ..] => return Some(Self::Fatal),
            _ => {}
        }
        let mut before = ' ';
        let header = line.get(..HEADER_BYTES).unwrap_or(line);
        header
            .split_inclusive(|letter: char| !letter.is_alphanumeric() && letter != '_')
            .find_map(|piece| {
                let word = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
                let is_marked =
                    "[<=".contains(before) || word.bytes().all(|byte| byte.is_ascii_uppercase());
                before = piece.chars().next_back()?;
                Self::of_word(word).filter(|_| is_marked)
            })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) level: Level,
    text: String,
    lower: String,
    /// Whether its line has no severity.
    is_detail: bool,
    /// The part that must not be cut off, in lower case.
    focus: &'static str,
}

impl Message {
    fn parse(line: &str) -> Self {
        let (level, text) =
            of_json(line).unwrap_or_else(|| (Level::of_line(line), line.trim().to_owned()));
        let lower = text.to_ascii_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| lower.contains(word));
        let is_detail = level.is_none();
        let level = match level {
            _ if has(OF_CLIENTS) && !lower.contains("primary") => Level::Info,
            None if has(FAILURES) && !lower.starts_with("warning") => Level::Error,
            Some(Level::Info) if has(FAILURES) => Level::Warning,
            level => level.unwrap_or(Level::Info),
        };
        Self {
            level,
            text,
            lower,
            is_detail,
            focus: "",
        }
    }

    /// Whether it is an exception with a message. Java and Python print the original one last.
    fn is_exception(&self) -> bool {
        let text = self.text.strip_prefix("Caused by: ").unwrap_or(&self.text);
        let class = text.split_once(": ").map_or("", |(class, _)| class);
        !class.contains(' ')
            && class != "Error"
            && (class.ends_with("Exception") || class.ends_with("Error"))
    }

    /// Whether it says more than that something has failed.
    fn is_specific(&self) -> bool {
        let words = self
            .lower
            .split_whitespace()
            .filter(|word| word.starts_with(char::is_alphabetic))
            .count();
        words
            > if ENDINGS.iter().any(|word| self.lower.contains(word)) {
                12
            } else {
                4
            }
    }

    /// Equal for the repetitions of a message.
    fn shape(&self) -> String {
        phrase::without_numbers(&self.lower)
    }

    /// The line as it is shown: short, and without passwords.
    pub(super) fn excerpt(&self) -> Quote {
        Quote::new(&self.text).around(self.focus)
    }
}

/// The severity of a JSON record, and its message followed by its errors.
fn of_json(line: &str) -> Option<(Option<Level>, String)> {
    let record: Value = serde_json::from_str(line).ok()?;
    let field = |names: &[&str]| names.iter().find_map(|name| record[name].as_str());
    let mut text = field(&["msg", "message", "@message"])?.trim().to_owned();
    for detail in ["error", "err", "error.message", "attr"]
        .iter()
        .filter_map(|name| record.get(name))
    {
        text.extend([
            ": ",
            &detail
                .as_str()
                .map_or_else(|| detail.to_string().replace('"', ""), str::to_owned),
        ]);
    }
    Some((
        field(&[
            "s",
            "level",
            "log.level",
            "@level",
            "severity",
            "error_severity",
        ])
        .and_then(Level::of_word),
        text,
    ))
}

/// The last recent error that either the server or a client has worded.
pub(super) fn unverified_error(log: &Quote) -> Option<Message> {
    let lines = attribute(log.unmarked());
    for (author, line) in lines.into_iter().rev().take(3 * LAST_MESSAGES) {
        let message = Message::parse(line);
        let has = |texts: &[&str]| texts.iter().any(|text| message.lower.contains(text));
        if author == Author::Server && has(RECOVERED) {
            return None;
        }
        if author == Author::Unknown && message.level >= Level::Error && !has(FAILED_LOGINS) {
            return Some(message);
        }
    }
    None
}

/// An error that is in a log several times.
pub(super) struct RepeatedError {
    pub(super) count: usize,
    /// Its last occurrence.
    pub(super) text: Quote,
    pub(super) source: Source,
}

/// The state of a server that decides which errors of its clients are its own trouble.
#[derive(Clone, Copy)]
pub(super) struct ServerState<'a> {
    /// It is a replica, and clients have no Service that leads only to the primary.
    pub(super) may_get_writes: bool,
    pub(super) has_clients: bool,
    /// The address of its pod, from which its probes and ours connect.
    pub(super) address: &'a str,
}

impl ServerState<'_> {
    /// Whether a line shows that a setting of the server turns a client away.
    fn turns_away(&self, line: &str) -> bool {
        if let Some((_, rest)) = line.split_once("FATAL:  no pg_hba.conf entry for host \"") {
            let host = rest.split('"').next().unwrap_or_default();
            // Beside working clients, the rules may keep this one out on purpose.
            return !self.has_clients
                && !["[local]", "127.0.0.1", "::1", self.address].contains(&host);
        }
        line.ends_with("(Got a packet bigger than 'max_allowed_packet' bytes)")
    }
}

/// The most frequent failure of a working server since it has last recovered.
pub(super) fn repeated_error(log: &Quote, server: ServerState<'_>) -> Option<RepeatedError> {
    let mut errors = Vec::new();
    for (author, line) in attribute(log.unmarked()) {
        let message = Message::parse(line);
        let has = |texts: &[&str]| texts.iter().any(|text| message.lower.contains(text));
        if author == Author::Server && has(RECOVERED) {
            errors.clear();
        }
        // A line without a severity may belong to a warning. The gravest sign of Redis is `#`.
        let has_severity = !message.is_detail || line.split_whitespace().nth(5) == Some("#");
        let is_own = message.level >= Level::Error
            && has_severity
            && !has(FAILED_LOGINS)
            && may_be_own_failure(author, line, server.may_get_writes);
        if is_own || server.turns_away(line) {
            errors.push((author, message));
        }
    }

    let counts = errors.iter().counts_by(|(_, message)| message.shape());
    let (author, mut message) = errors
        .into_iter()
        .max_by_key(|(_, message)| counts[&message.shape()])?;
    let count = counts[&message.shape()];
    let mut failures = FAILURES.iter().copied();
    message.focus = failures
        .find(|word| message.lower.contains(word))
        .unwrap_or_default();
    (count >= MIN_REPEATS).then(|| RepeatedError {
        count,
        text: message.excerpt(),
        source: match author {
            Author::Server => Source::Log,
            Author::Unknown | Author::Client => Source::UnverifiedLog,
        },
    })
}

/// The server's own messages in a log, the oldest first, without the frames of stack traces.
pub(super) struct Log(Vec<Message>);

impl Log {
    pub(super) fn parse(log: &Quote) -> Self {
        let (mut lines, mut is_source) = (Vec::<String>::new(), false);
        for (author, line) in attribute(log.unmarked()) {
            if author != Author::Server || !line.contains(char::is_alphabetic) {
                continue;
            }
            // Python prints the source below each frame.
            let is_frame = is_source && line.starts_with(' ')
                || ["at ", "\"at ", "... ", "File \""]
                    .iter()
                    .any(|one| line.trim_start().starts_with(one));
            is_source = line.trim_start().starts_with("File \"");
            match lines.last_mut() {
                _ if is_frame => {}
                Some(last) if line.contains("DETAIL:") => {
                    last.extend(line.find(" DETAIL:").map(|at| &line[at..]));
                }
                Some(last) if last.trim_end().ends_with(':') && Level::of_line(line).is_none() => {
                    last.extend([" ", line.trim()]);
                }
                _ => lines.push(line.to_owned()),
            }
        }
        Self(lines.iter().map(|line| Message::parse(line)).collect())
    }

    /// The message that explains why the process has ended.
    pub(super) fn reason_of_exit(&self, engine: &str) -> Option<Message> {
        let warning = || self.end().iter().rfind(|one| one.level == Level::Warning);
        self.known(engine).or_else(|| {
            self.last_error()
                .or_else(warning)
                .or(self.0.last())
                .cloned()
        })
    }

    /// The message that explains the state of a process which has kept running, or else its last
    /// one. An error that is neither recent nor repeated is over, and those of a shutdown that the
    /// kubelet has requested mean nothing.
    pub(super) fn lasting_trouble(mut self, engine: &str, was_stopped: bool) -> Option<Message> {
        let is_stop = |one: &Message| STOP_SIGNALS.iter().any(|signal| one.lower.contains(signal));
        if let Some(stop) = self.0.iter().rposition(is_stop).filter(|_| was_stopped) {
            self.0.truncate(stop);
        }
        let (counts, last) = (
            self.0.iter().counts_by(Message::shape),
            self.0
                .iter()
                .rfind(|one| !OF_CLIENTS.iter().any(|text| one.lower.contains(text)))
                .cloned(),
        );
        let recovery = self
            .0
            .iter()
            .rposition(|one| RECOVERED.iter().any(|text| one.lower.contains(text)));
        self.0.drain(..recovery.unwrap_or(0));
        self.forget_replaced_errors();
        let recent = self.0.len().saturating_sub(3 * LAST_MESSAGES);
        let lasts = |(at, one): &(usize, Message)| {
            one.level > Level::Info && (*at >= recent || counts[&one.shape()] > 1)
        };
        let lasting = Self(
            self.0
                .into_iter()
                .enumerate()
                .filter(lasts)
                .map(|(_, one)| one)
                .collect(),
        );
        lasting.reason_of_exit(engine).or(last)
    }

    /// A loop that fails with another error now has got past the earlier one.
    fn forget_replaced_errors(&mut self) {
        let errors = self
            .0
            .iter()
            .filter(|one| one.level >= Level::Error)
            .map(Message::shape)
            .collect_vec();
        let Some(third_last) = errors
            .iter()
            .positions(|shape| Some(shape) == errors.last())
            .nth_back(2)
        else {
            return;
        };
        let (earlier, present) = errors.split_at(third_last);
        let replaced = earlier
            .iter()
            .duplicates()
            .filter(|shape| !present.contains(shape))
            .collect_vec();
        self.0.retain(|one| !replaced.contains(&&one.shape()));
    }

    /// The first of the last errors, unless their cause is known. A wrapper often reports only that
    /// its server has failed.
    pub(super) fn onset(&self, engine: &str) -> Option<Message> {
        self.known(engine).or_else(|| {
            self.last_errors()
                .into_iter()
                .find(|one| one.is_specific())
                .cloned()
        })
    }

    fn end(&self) -> &[Message] {
        &self.0[self.0.len().saturating_sub(LAST_MESSAGES)..]
    }

    /// A message with a known symptom. An earlier one counts only if no other is clearly worse.
    fn known(&self, engine: &str) -> Option<Message> {
        let least = self
            .0
            .iter()
            .map(|one| one.level)
            .max()?
            .clamp(Level::Warning, Level::Error);
        advice::log_texts(engine).find_map(|(text, is_common)| {
            // The details of an error often follow it without a severity.
            let earlier = self
                .0
                .iter()
                .filter(|one| (one.level >= least || one.is_detail) && !is_common);
            let at_end = self
                .end()
                .iter()
                .filter(|one| one.level >= least || !is_common);
            let found = earlier
                .chain(at_end)
                .rfind(|one| one.lower.contains(text))?;
            Some(Message {
                focus: text,
                ..found.clone()
            })
        })
    }

    /// The last errors that belong together.
    fn last_errors(&self) -> Vec<&Message> {
        let errors: Vec<usize> = self
            .0
            .iter()
            .positions(|one| one.level >= Level::Error)
            .collect();
        let event = errors
            .chunk_by(|one, next| next - one <= MAX_GAP + 1)
            .next_back();
        event.into_iter().flatten().map(|at| &self.0[*at]).collect()
    }

    /// That of them which the others follow from.
    fn last_error(&self) -> Option<&Message> {
        let newest_first = || {
            self.last_errors()
                .into_iter()
                .rev()
                .unique_by(|one| one.shape())
        };
        newest_first()
            .find(|one| one.is_exception())
            .or_else(|| newest_first().max_by_key(|one| (one.is_specific(), one.level)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(log: &str) -> String {
        Log::parse(&log.into())
            .reason_of_exit("postgres")
            .map_or_default(|one| one.excerpt().unmarked().to_owned())
    }

    #[test]
    fn the_severity_is_that_of_the_format() {
        for (line, level) in [
            ("2026-12-01 02:59:50 UTC [1] FATAL:  x", Level::Fatal),
            (
                "2026-12-01T02:59:50Z 0 [Warning] [MY-1] a fatal x",
                Level::Warning,
            ),
            ("E1201 02:59:50.1 7 main.cc:1] x", Level::Error),
            ("ts=1 level=error msg=x", Level::Error),
            (r#"{"s":"F","msg":"x"}"#, Level::Fatal),
            ("1:M 01 Dec 2026 02:59:55.001 * x", Level::Info),
            ("1:M 01 Dec 2026 02:59:55.001 # Failed to x", Level::Error),
            ("db \u{1b}[38;5;1mERROR\u{1b}[0m ==> x", Level::Error),
        ] {
            assert_eq!(Log::parse(&line.into()).0[0].level, level, "{line}");
        }
    }

    #[test]
    fn the_original_error_is_preferred_to_those_that_follow_from_it() {
        assert_eq!(
            reason(
                "starting\nFATAL: no quorum\n\tat Main.failed(Main.java:1)\nshutdown error\nbye\n"
            ),
            "FATAL: no quorum"
        );
        let first = "[ERROR] the page size differs from that of the file";
        assert_eq!(
            reason(&format!(
                "{first}\n[ERROR] the storage engine has not started\n[ERROR] Aborting"
            )),
            first
        );
        assert_eq!(
            reason("ERROR start\na.AException: x\nCaused by: b.BException: y\nINFO bye"),
            "Caused by: b.BException: y"
        );
        assert_eq!([reason("starting\nbye\n"), reason("\n")], ["bye", ""]);
    }

    #[test]
    fn an_old_error_of_a_running_server_counts_only_if_it_is_repeated() {
        let trouble = |log: String| {
            Log::parse(&log.into())
                .lasting_trouble("postgres", false)
                .unwrap()
                .excerpt()
                .unmarked()
                .to_owned()
        };
        let round = format!("ERROR: no space left\n{}", "LOG: fine\n".repeat(20));
        assert_eq!(
            [trouble(round.repeat(2)), trouble(round)],
            ["ERROR: no space left", "LOG: fine"]
        );
    }

    #[test]
    fn a_repeated_error_is_over_when_another_one_has_taken_its_place() {
        let log = "FATAL: password authentication failed\n".repeat(3)
            + &"FATAL: the slot is gone\n".repeat(3);
        assert_eq!(
            Log::parse(&log.into())
                .lasting_trouble("postgres", false)
                .unwrap()
                .excerpt()
                .unmarked(),
            "FATAL: the slot is gone"
        );
    }

    #[test]
    fn only_failures_of_the_server_that_repeat_since_its_last_recovery_count() {
        let count = |log: String, may_get_writes| {
            let server = ServerState {
                may_get_writes,
                has_clients: false,
                address: "10.0.0.1",
            };
            repeated_error(&log.into(), server).map_or(0, |error| error.count)
        };
        let of_session = |error: &str| {
            format!("2027-01-04 [77] ERROR:  {error}\n2027-01-04 [77] STATEMENT:  select\n")
        };
        let memory = of_session("out of shared memory");
        assert_eq!(count(memory.repeat(3), false), 3);
        assert_eq!(count(memory.repeat(2), false), 0);
        let duplicate = of_session("duplicate key value violates unique constraint");
        assert_eq!(count(duplicate.repeat(9) + &memory.repeat(4), false), 4);

        let write = of_session("cannot execute INSERT in a read-only transaction");
        assert_eq!(count(write.repeat(3), true), 3);
        assert_eq!(count(write.repeat(3), false), 0);

        let lost = "2027-01-04 [9] FATAL:  could not connect to the primary server: x\n".repeat(3);
        assert_eq!(count(lost.clone(), true), 3);
        let back = "2027-01-04 [9] LOG:  started streaming WAL from primary\n";
        assert_eq!(count(lost + back, true), 0);

        let refusal =
            |host| format!("2027-01-04 [9] FATAL:  no pg_hba.conf entry for host \"{host}\"\n");
        assert_eq!(count(refusal("10.0.0.2").repeat(3), false), 3);
        assert_eq!(count(refusal("10.0.0.1").repeat(3), false), 0);

        let login = "2027-01-04 [9] FATAL:  role \"root\" does not exist\n";
        let warning = "WARN no route\njava.io.IOException: the connection has failed\n";
        assert_eq!(count(login.repeat(9) + &warning.repeat(9), false), 0);
    }

    #[test]
    fn passwords_are_masked() {
        let line = reason("FATAL: postgresql://repl:hunter2@db-0/x PGPASSWORD=hunter2 port=1");
        assert_eq!(line, "FATAL: postgresql://***@db-0/x PGPASSWORD=*** port=1");
    }

    #[test]
    fn a_long_line_is_cut_around_its_symptom() {
        let line = reason(&format!(
            "{0} No space left on device {0}",
            "\u{e9}".repeat(1000)
        ));
        assert!(
            line.contains("No space left on device") && line.chars().count() <= 306,
            "{line}"
        );
    }
}
