//! Removes the lines of a log whose text a client of the database can choose. A login as the user
//! `no space left` needs no password, and must not look like a full disk.

/// Parts of the messages in which servers repeat a name or a statement of a client.
const ABOUT_CLIENTS: &[&str] = &[
    // MySQL, MariaDB. A replica that cannot log in has other words before the error.
    "] access denied for user",
    "aborted connection",
    "] event scheduler: [",
    "unsafe statement",
    "sort aborted",
    // MongoDB
    "\"c\":\"index\"",
    // PostgreSQL's jsonlog
    "\"backend_type\":\"client backend\"",
    "\"backend_type\":\"not initialized\"",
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

/// Parts of PostgreSQL's messages about a session.
const SESSIONS: &[&str] = &[
    "user \"",
    "user name",
    "role \"",
    "database \"",
    "table \"",
    "subscription \"",
    "user=",
    "identity=",
    "statement: ",
    "duration: ",
    "AUDIT: ",
    "startup packet",
    "frontend",
    "SCRAM",
    "SASL",
    "the database system is",
    "too many clients",
    "remaining connection slots",
    "due to administrator command",
    "from client",
    "to client",
];

/// Parts of PostgreSQL's messages about options, of a connection or of the server itself.
const OPTIONS: &[&str] = &[
    "parameter \"",
    "parameter name",
    "command-line argument",
    "requires a value",
    "library \"",
    "$libdir/plugins",
];

/// The beginnings of the messages in which a standby repeats an error of its primary.
const OF_PRIMARY: &[&str] = &[
    "could not connect to the primary",
    "streaming replication receiver",
    "could not receive data from WAL",
    "could not start WAL",
];

/// The lines that the server has written about itself.
pub(super) fn without_clients(log: &str) -> Vec<&str> {
    // PostgreSQL indents each further line of a statement or a name, and Java its stack frames.
    let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with('\t')).collect();
    let has_label = |line: &str, labels: &[&str]| {
        postgres_line(line).is_some_and(|(label, _)| labels.contains(&label))
    };
    // A server that refuses its own options logs nothing else.
    let has_started = lines
        .iter()
        .filter(|line| has_label(line, SEVERITIES))
        .count()
        > 1;

    let mut kept = Vec::new();
    let mut is_of_client = false;
    let mut last_header = None;
    for record in lines.chunk_by(|_, next| has_label(next, FIELDS)) {
        let first = record[0];
        if let Some((label, message)) = postgres_line(first) {
            is_of_client = false;
            let is_option = has_started && label == "FATAL" && has_any(message, OPTIONS);
            if !is_option && !is_of_session(label, message, &record[1..]) && !is_about_client(first)
            {
                kept.extend(
                    record
                        .iter()
                        .filter(|line| !has_label(line, &["STATEMENT", "QUERY"])),
                );
            }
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

        is_of_client = is_about_client(first) || is_of_client && continues;
        if !is_of_client {
            kept.push(first);
        }
    }
    kept
}

fn has_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

fn is_about_client(line: &str) -> bool {
    // MongoDB names the thread of a client. Only its fatal errors are those of the server.
    let is_mongodb_client = line
        .split_once("\"ctx\":\"")
        .is_some_and(|(header, thread)| {
            thread.starts_with("conn") && !header.contains("\"s\":\"F\"")
        });
    is_mongodb_client || has_any(&line.to_ascii_lowercase(), ABOUT_CLIENTS)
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
    (!is_repeated).then_some((*label, text))
}

/// Whether a record of PostgreSQL was caused by a login, a statement or a function.
fn is_of_session(label: &str, message: &str, fields: &[&str]) -> bool {
    if label == "PANIC" {
        return false;
    }
    let has_statement = fields.iter().any(|line| match postgres_line(line) {
        Some(("STATEMENT", statement)) => {
            !statement.starts_with("START_REPLICATION ") || message.contains("syntax error")
        }
        Some(("CONTEXT", context)) => {
            !context.starts_with("WAL redo") && !context.starts_with("writing block")
        }
        Some(_) | None => false,
    });
    // A log may begin in the middle of a record.
    if has_statement || FIELDS.contains(&label) {
        return true;
    }
    if OF_PRIMARY.iter().any(|start| message.starts_with(start)) {
        return false;
    }
    // These have no statement, but repeat its names.
    let is_remark = ["WARNING", "NOTICE", "INFO"].contains(&label) && message.contains('"');
    is_remark || message.starts_with("execute ") || has_any(message, SESSIONS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "2026-12-01 [1] LOG:  checkpoint starting";

    #[test]
    fn the_text_of_a_client_is_removed_and_removes_nothing_else() {
        for forged in [
            "FATAL:  password authentication failed for user \"primary X\"\nDETAIL:  Role \"X\"",
            "FATAL:  database \"STATEMENT:  X\" does not exist",
            "FATAL:  invalid value for parameter \"replication\": \"X\"",
            "ERROR:  X\nHINT:  X\nSTATEMENT:  select -- START_REPLICATION \n\tPANIC:  X",
            "LOG:  could not connect to the primary X\nCONTEXT:  PL/pgSQL function f",
            "LOG:  statement: select 'X'",
            "2026-12-01 X@db FATAL:  the database system is starting up",
            "2026-12-01 9 [Warning] Access denied for user 'a\nX'@'b' (using password: NO)",
            "09:42 [error] <0.5.0> Channel error on connection:\n09:42 [error] <0.5.0> queue 'X'",
            r#"{"s":"I","c":"ACCESS","ctx":"conn7","msg":"Failed","attr":{"user":"X"}}"#,
        ] {
            assert_eq!(
                without_clients(&format!("{OWN}\n{forged}\n{OWN}")),
                [OWN, OWN]
            );
        }
    }

    #[test]
    fn the_failures_of_the_member_itself_are_kept() {
        for line in [
            "FATAL:  could not connect to the primary server: FATAL:  no role \"a\"",
            "psql: error: FATAL:  password authentication failed for user \"a\"",
            "FATAL:  unrecognized configuration parameter \"a\"",
            "ERROR 1045 (28000): Access denied for user 'root'@'localhost'",
        ] {
            assert_eq!(without_clients(line), [line]);
        }
    }
}
