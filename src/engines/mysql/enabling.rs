//! The statements with which a user enables scheduled events. A plain `ALTER EVENT` would give an
//! event the account and the character set of that user.
//! <https://dev.mysql.com/doc/refman/8.4/en/alter-event.html>

use super::result_tables::{Row, cell};

/// The statements for one event. They have no single quotes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Enabling {
    session: String,
    alteration: String,
}

impl Enabling {
    /// Reads a row of the probe. Any user may have chosen the names, and root runs the statements.
    pub(super) fn read(row: &Row) -> Option<Self> {
        let (schema, name) = cell(row, &["name"])?.split_once('.')?;
        let (user, host) = cell(row, &["definer"])?.split_once('@')?;
        let character_set = cell(row, &["character_set"])?;
        let collation = cell(row, &["collation_name"])?;

        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.%:/".contains(c);
        let words = [schema, name, user, host, character_set, collation];
        if name.contains('.') || !words.concat().chars().all(is_plain) {
            return None;
        }

        // A role of MariaDB has no host.
        let definer = if host.is_empty() {
            format!(r#""{user}""#)
        } else {
            format!(r#""{user}"@"{host}""#)
        };
        Some(Self {
            session: format!(
                "SET sql_mode=ANSI_QUOTES, character_set_client={character_set}, \
                 collation_connection={collation}"
            ),
            alteration: format!(r#"ALTER DEFINER={definer} EVENT "{schema}"."{name}" ENABLE"#),
        })
    }

    /// The statements for several events in one session.
    pub(super) fn statements<'e>(events: impl IntoIterator<Item = &'e Self>) -> Vec<&'e str> {
        let mut statements = Vec::new();
        let mut session = "";
        for event in events {
            if event.session != session {
                session = event.session.as_str();
                statements.push(session);
            }
            statements.push(event.alteration.as_str());
        }
        statements
    }
}
