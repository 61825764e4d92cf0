//! Decides who has chosen the text of each record in a log. A login as the user `no space left`
//! needs no password, and must not look like a full disk.
//!
//! A client can put its text into a message, but not in front of it. So a record of PostgreSQL,
//! MySQL or MongoDB is that of the server only if its header or its first words prove that. A
//! message that is missing here costs a diagnosis, and gives a client nothing.

use serde_json::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Author {
    /// The server, or a script of its container. Only these lines may decide a diagnosis.
    Server,
    /// Either of the two. The line may be quoted.
    Unknown,
    Client,
}

/// The labels with which PostgreSQL begins a record.
const SEVERITIES: &[&str] = &[
    "DEBUG", "INFO", "NOTICE", "WARNING", "ERROR", "LOG", "FATAL", "PANIC",
];

/// The labels of the further lines of a record.
const FIELDS: &[&str] = &[
    "DETAIL",
    "HINT",
    "QUERY",
    "CONTEXT",
    "LOCATION",
    "STATEMENT",
];

/// The first words of PostgreSQL's messages about its own files, processes and replication.
const POSTGRES_OPENINGS: &[&str] = &[
    // Start and stop
    "starting PostgreSQL",
    "database system ",
    "database files ",
    "data directory ",
    "configuration file ",
    "lock file ",
    "bogus data in lock file",
    "private key file ",
    "could not load server certificate",
    "could not bind ",
    "redirecting log output",
    "received fast shutdown",
    "received smart shutdown",
    "server process (PID",
    "client backend (PID",
    "startup process (PID",
    // Files and memory
    "could not write ",
    "could not extend file",
    "could not fsync ",
    "could not open file",
    "could not open directory",
    "could not read file",
    "could not read block",
    "could not create file",
    "could not create directory",
    "could not create lock file",
    "could not create shared memory",
    "could not map anonymous",
    "could not resize shared memory",
    "could not fork ",
    "incorrect checksum in control file",
    "archive command failed",
    // Recovery and replication
    "redo ",
    "recovery aborted",
    "consistent recovery",
    "entering standby",
    "restored log file",
    "hot standby is not possible",
    "invalid primary checkpoint",
    "could not locate ",
    "requested timeline ",
    "new timeline ",
    "highest timeline ",
    "waiting for WAL",
    "started streaming",
    "streaming replication receiver",
    "could not connect to the primary",
    "could not receive data from WAL",
    "could not start WAL",
];

/// The first words of further errors by which PostgreSQL fails a session through no fault of its
/// statement.
const POSTGRES_SESSION_FAILURES: &[&str] = &[
    "out of memory",
    "out of shared memory",
    "temporary file size exceeds",
    "could not access ",
    "could not load library",
    "invalid page in block",
    "missing chunk number",
    "sorry, too many clients",
    "remaining connection slots",
    "canceling statement due to conflict with recovery",
    "connection to the remote node",
];

/// The first words of MySQL's messages about storage and replication, which any thread may log.
const MYSQL_OPENINGS: &[&str] = &[
    "[Galera]",
    "[WSREP]",
    "WSREP:",
    "[Repl] Replica I/O",
    "[Repl] Slave I/O",
    "Slave I/O",
    "[Server] Disk is full",
    "mariadbd: Disk is full",
    "[InnoDB] Error number",
    "InnoDB: Error number",
    "[InnoDB] Database page corruption",
    "InnoDB: Database page corruption",
];

/// Other formats prove no author. Their records count as those of the server unless they have one
/// of these texts, so `advice` also asks whether the state of the member agrees.
const ABOUT_CLIENTS: &[&str] = &[
    // RabbitMQ
    "amqp connection",
    "error on connection",
    "login refused",
    "http access denied",
    "client-provided name",
    "authenticated and granted access",
    // ClickHouse
    "executequery",
    "tcphandler",
    "queryhandler",
    "access(user directories)",
    // Elasticsearch, OpenSearch
    "authentication of [",
    "failed to authenticate user",
    "authentication finally failed",
    "r.suppressed",
    "rest.suppressed",
    "slowlog",
    // Kafka, Cassandra, NATS
    "failed authentication with /",
    "native-transport-requests",
    " - cid:",
];

/// The lines of a log with their authors, without statements and stack frames.
pub(super) fn attribute(log: &str) -> Vec<(Author, &str)> {
    // PostgreSQL indents each further line of a statement or a name, and Java its stack frames.
    let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with('\t')).collect();

    let mut attributed = Vec::new();
    let mut author = Author::Server;
    let mut last_header = None;
    for record in lines.chunk_by(|_, next| has_label(next, FIELDS)) {
        let first = record[0];
        if let Some((label, message)) = postgres_line(first) {
            attributed.extend(postgres_record(label, message, record));
            author = Author::Server;
            continue;
        }

        // Other servers print the line breaks of a client as they are.
        let has_time =
            first.starts_with(|letter: char| letter.is_ascii_digit() || "[{".contains(letter));
        let begins_record = has_time
            || ["ERROR ", "WARN ", "INFO "]
                .iter()
                .any(|level| first.starts_with(level));
        // RabbitMQ repeats the time, the level and the process on each line of a record.
        let header = first.split_once(".0> ").map(|(header, _)| header);
        let continues = !begins_record || header.is_some() && header == last_header;
        last_header = header;

        if continues && author != Author::Server {
            attributed.push((Author::Client, first));
            continue;
        }
        let (own, line) = postgres_csv(first).unwrap_or_else(|| (author_of(first), first));
        author = own;
        attributed.push((author, line));
    }
    attributed
}

/// Whether a line may report a failure of the server, and not one of an application, such as a
/// duplicate key. That proves no author.
pub(super) fn may_be_own_failure(author: Author, line: &str, may_get_writes: bool) -> bool {
    let Some((_, message)) = postgres_line(line) else {
        return author != Author::Client;
    };
    author == Author::Server
        || begins_with_any(message, POSTGRES_OPENINGS)
        || begins_with_any(message, POSTGRES_SESSION_FAILURES)
        || may_get_writes && message.ends_with("in a read-only transaction")
}

fn begins_with_any(text: &str, openings: &[&str]) -> bool {
    openings.iter().any(|opening| text.starts_with(opening))
}

fn author_of(line: &str) -> Author {
    if let Some(author) = mysql_author(line).or_else(|| json_author(line)) {
        return author;
    }
    let lower = line.to_ascii_lowercase();
    if ABOUT_CLIENTS.iter().any(|text| lower.contains(text)) {
        Author::Client
    } else {
        Author::Server
    }
}

/// Reads `TIME THREAD [LEVEL] [CODE] MESSAGE`. The threads 0 and 1 serve no client.
fn mysql_author(line: &str) -> Option<Author> {
    let (header, rest) = line.split_once(" [")?;
    let (_, thread) = header.rsplit_once(' ')?;
    let thread: u64 = thread.parse().ok()?;
    let (level, mut message) = rest.split_once("] ")?;
    if !["System", "Note", "Warning", "ERROR"].contains(&level) {
        return None;
    }
    if message.starts_with("[MY-") {
        message = message.split_once("] ")?.1;
    }

    if thread <= 1 || begins_with_any(message, MYSQL_OPENINGS) {
        Some(Author::Server)
    } else {
        Some(Author::Unknown)
    }
}

/// Reads a record of MongoDB, or of PostgreSQL's `jsonlog`.
fn json_author(line: &str) -> Option<Author> {
    if !line.starts_with('{') {
        return None;
    }
    // A client can damage its record by a text that gets masked.
    let Ok(record) = serde_json::from_str::<Value>(line) else {
        return begins_with_any(line, &["{\"t\":", "{\"timestamp\":\""]).then_some(Author::Client);
    };
    if let Some(severity) = record["error_severity"].as_str() {
        let has_session = !record["user"].is_null() || !record["dbname"].is_null();
        return Some(postgres_author(
            severity,
            record["message"].as_str()?,
            has_session,
        ));
    }

    let serves_client = record["ctx"].as_str()?.starts_with("conn") || record["c"] == "INDEX";
    if serves_client && record["s"] != "F" {
        Some(Author::Client)
    } else {
        Some(Author::Server)
    }
}

fn has_label(line: &str, labels: &[&str]) -> bool {
    postgres_line(line).is_some_and(|(label, _)| labels.contains(&label))
}

/// The label and the text of a line of a PostgreSQL server. Only the first label counts.
fn postgres_line(line: &str) -> Option<(&'static str, &str)> {
    let (before, text) = line.split_once(":  ")?;
    let label = SEVERITIES
        .iter()
        .chain(FIELDS)
        .find(|label| before.ends_with(**label))?;
    // A program of the container repeats the error that it has got: `psql: error: FATAL:  ...`.
    let is_repeated = line.starts_with(char::is_alphabetic) && before.contains(": ");
    // The label may be within the message of a record in another format.
    let is_embedded = line.starts_with('{')
        || postgres_csv(before).is_some()
        || author_of(before) != Author::Server;
    (!is_repeated && !is_embedded).then_some((*label, text))
}

/// A function can log any message, but only within a session, and never a `PANIC`.
fn postgres_author(severity: &str, message: &str, has_session: bool) -> Author {
    match severity {
        "PANIC" => Author::Server,
        _ if has_session => Author::Client,
        _ if begins_with_any(message, POSTGRES_OPENINGS) => Author::Server,
        "FATAL" => Author::Unknown,
        _ => Author::Client,
    }
}

/// Attributes a record of PostgreSQL's standard error, whose first line has `label` and `message`.
fn postgres_record<'a>(label: &str, message: &str, record: &[&'a str]) -> Vec<(Author, &'a str)> {
    // A log may begin in the middle of a record.
    if FIELDS.contains(&label) {
        return Vec::new();
    }
    let has_session = record.iter().any(|line| match postgres_line(line) {
        Some(("STATEMENT" | "QUERY", _)) => true,
        Some(("CONTEXT", context)) => !begins_with_any(context, &["WAL redo", "writing block"]),
        Some(_) | None => false,
    });
    // The first process of a container is the postmaster, which serves no client.
    let first = record[0];
    let prefix = &first[..first.len() - message.len()];
    let is_postmaster = prefix
        .split_once(" [")
        .is_some_and(|(_, process)| process.starts_with("1]"));
    let author = if is_postmaster && !has_session {
        Author::Server
    } else {
        postgres_author(label, message, has_session)
    };

    let fields: &[&str] = match author {
        // The detail of a crashed process is its statement.
        Author::Server if label == "LOG" => &["HINT"],
        Author::Server => &["DETAIL", "HINT"],
        Author::Unknown | Author::Client => &[],
    };
    let mut lines = vec![(author, first)];
    for line in record {
        if has_label(line, fields) {
            lines.push((author, *line));
        }
    }
    lines
}

/// Reads `TIME,USER,DATABASE,...,SEVERITY,CODE,"MESSAGE",...`, and cuts it after the message.
/// <https://www.postgresql.org/docs/current/runtime-config-logging.html#RUNTIME-CONFIG-LOGGING-CSVLOG>
fn postgres_csv(line: &str) -> Option<(Author, &str)> {
    let (time, rest) = line.split_once(',')?;
    if !time.starts_with(char::is_numeric) || time.split(' ').count() != 3 {
        return None;
    }
    if rest.starts_with('"') {
        return Some((Author::Client, line));
    }

    let (columns, text) = rest.strip_prefix(",,")?.split_once(",\"")?;
    let severity = columns.rsplit(',').nth(1).unwrap_or_default();
    let (message, others) = text.split_once("\",").unwrap_or((text, ""));
    Some((
        postgres_author(severity, message, false),
        &line[..line.len() - others.len()],
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "2026-12-01 [1] LOG:  checkpoint starting";

    fn of_server(log: &str) -> Vec<&str> {
        attribute(log)
            .into_iter()
            .filter(|(author, _)| *author == Author::Server)
            .map(|(_, line)| line)
            .collect()
    }

    #[test]
    fn the_text_of_a_client_is_removed_and_removes_nothing_else() {
        for forged in [
            "FATAL:  password authentication failed for user \"primary X\"\nDETAIL:  Role \"X\"",
            "FATAL:  database \"STATEMENT:  X\" does not exist",
            "FATAL:  invalid value for parameter \"replication\": \"X\"",
            "ERROR:  X\nHINT:  X\nSTATEMENT:  select -- START_REPLICATION \n\tPANIC:  X",
            "LOG:  could not connect to the primary X\nCONTEXT:  PL/pgSQL function f",
            "LOG:  statement: select 'X'",
            "FATAL:  improper qualified name (too many dotted names): a.b.c.X [1]",
            "ERROR:  duplicate key value\nDETAIL:  Key (a)=(X) already exists.",
            "FATAL:  a message of a future version: X",
            "2026-12-01 9 [Warning] Access denied for user 'PANIC:  X'",
            r#"2026-12-01 02:00:00 UTC,"PANIC:  X","d",7"#,
            r#"{"s":"I","ctx":"conn7","msg":"PANIC:  X"}"#,
            r#"2026-12-01 02:00:00 UTC,"u","d",7,,a.7,1,,,,0,LOG,00000,"could not write X",,"#,
            r#"{"user":"u","error_severity":"LOG","message":"could not write X"}"#,
            "2026-12-01 9 [ERROR] [MY-1] [Server] a message of a future version: X",
            "2026-12-01 X@db FATAL:  the database system is starting up",
            "2026-12-01 9 [Warning] Access denied for user 'a\nX'@'b' (using password: NO)",
            "09:42 [error] <0.5.0> Channel error on connection:\n09:42 [error] <0.5.0> queue 'X'",
            r#"{"s":"I","c":"ACCESS","ctx":"conn7","msg":"Failed","attr":{"user":"X"}}"#,
        ] {
            assert_eq!(of_server(&format!("{OWN}\n{forged}\n{OWN}")), [OWN, OWN]);
        }
    }

    #[test]
    fn the_failures_of_the_member_itself_are_kept() {
        for line in [
            "FATAL:  could not connect to the primary server: FATAL:  no role \"a\"",
            "psql: error: FATAL:  password authentication failed for user \"a\"",
            "2026-12-01 [7] PANIC:  anything",
            r#"2026-12-01 02:00:00 UTC,,,7,FATAL,XX000,"could not start WAL: ERROR:  a","#,
            r#"2026-12-01 02:00:00 UTC,,,7,,a.7,1,,,,0,FATAL,XX000,"could not start WAL a","#,
            "2026-12-01 9 [ERROR] [MY-1] [Server] Disk is full writing './binlog.1'",
            "2026-12-01 [1] FATAL:  unrecognized configuration parameter \"a\"",
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost'",
        ] {
            assert_eq!(of_server(line), [line]);
        }
    }
}
