//! Names of the members: as standbys, as replication slots, and in `synchronous_standby_names`.

use super::Switchover;
use crate::engines::postgres::server::Server;
use crate::engines::postgres::sync::required_standbys;
use crate::engines::postgres::topology::find_standby_pod;

/// The synchronous standbys of the new primary.
pub(super) struct SyncStandbys {
    /// Its `synchronous_standby_names`.
    pub(super) setting: String,
    /// How many must confirm a commit.
    pub(super) required: usize,
    /// How many of the other standbys the setting names.
    pub(super) siblings: usize,
    /// 1 if the setting names the old primary, otherwise 0.
    pub(super) old_primary: usize,
}

impl Switchover<'_> {
    /// Returns the candidate's `application_name` on the primary; `None` if it is empty or the
    /// default `walreceiver`.
    pub(super) fn application_name(&self) -> Option<&str> {
        let probed = self.probed_pod(&self.request.candidate)?;
        let row = self.primary.standbys.iter().find(|row| {
            find_standby_pod(self.primary, row, self.probed_pods)
                .is_some_and(|owner| owner.name() == probed.name())
        })?;
        row.application_name
            .as_deref()
            .filter(|name| !name.is_empty() && *name != "walreceiver")
    }

    pub(super) fn future_sync_standbys(&self) -> SyncStandbys {
        let current = || self.candidate.settings.synchronous_standby_names.clone();
        let setting = self
            .new_synchronous_standby_names()
            .or_else(current)
            .unwrap_or_default();
        let names = parse_standby_names(&setting);
        let is_named = |name: &str| {
            names
                .iter()
                .any(|listed| listed == "*" || listed.eq_ignore_ascii_case(name))
        };
        let connected = self
            .primary
            .standbys
            .iter()
            .filter_map(|row| row.application_name.as_deref());
        let siblings = connected
            .filter(|name| self.application_name() != Some(*name) && is_named(name))
            .count();
        let undelayed = self
            .siblings
            .iter()
            .filter(|(_, server)| !server.is_delayed());

        SyncStandbys {
            required: if names.is_empty() {
                0
            } else {
                required_standbys(&setting) as usize
            },
            siblings: siblings.min(undelayed.count()),
            old_primary: usize::from(is_named(&self.old_primary_application_name())),
            setting,
        }
    }

    /// Returns the old primary's `application_name` as a standby, in the style of the candidate's.
    pub(super) fn old_primary_application_name(&self) -> String {
        let old = &self.from.pod.name;
        let new = &self.request.candidate.pod.name;
        match self.application_name() {
            Some(name) if name == new.replace('-', "_") => old.replace('-', "_"),
            Some(_) | None => old.clone(),
        }
    }

    /// Returns the slot for the old primary; `None` if the standbys use no slots.
    pub(super) fn old_primary_slot(&self) -> Option<String> {
        let uses_slot = |server: &Server| server.slot().is_some();
        let any =
            uses_slot(self.candidate) || self.siblings.iter().any(|(_, server)| uses_slot(server));
        any.then(|| self.from.pod.name.replace('-', "_"))
    }

    /// Lists the slots that still have to be created on the candidate.
    pub(super) fn missing_slots(&self) -> Vec<String> {
        let siblings = self
            .siblings
            .iter()
            .filter_map(|(_, server)| server.slot().map(str::to_owned));
        let required = self.old_primary_slot().into_iter().chain(siblings);
        required
            .filter(|name| {
                !self
                    .candidate
                    .slots
                    .iter()
                    .any(|slot| slot.slot_name == *name)
            })
            .collect()
    }

    /// Lists the members' slots on the old primary: after the switchover they are inactive and
    /// would retain WAL indefinitely.
    pub(super) fn obsolete_slots(&self) -> Vec<String> {
        let member_slots = self
            .candidate
            .slot()
            .into_iter()
            .chain(self.siblings.iter().filter_map(|(_, server)| server.slot()));
        let exists_on_primary = |name: &&str| {
            self.primary
                .slots
                .iter()
                .any(|slot| slot.slot_name == **name)
        };
        member_slots
            .filter(exists_on_primary)
            .map(str::to_owned)
            .collect()
    }

    /// Returns the host name under which standbys reach the candidate. It has the domain that the
    /// candidate uses for its primary, so that certificates match.
    pub(super) fn host(&self) -> Option<String> {
        let old = &self.from.pod.name;
        let new = &self.request.candidate.pod.name;
        let receiver = self.candidate.wal_receiver.as_ref();
        let upstream = receiver.and_then(|receiver| receiver.sender_host.as_deref());
        let own = self.request.candidate.host.as_deref();
        // The governing Service differs if the members are in different StatefulSets.
        let in_same_domain = || {
            let old_service_and_domain = upstream?.strip_prefix(old.as_str())?.strip_prefix('.')?;
            let mut labels: Vec<&str> = old_service_and_domain.split('.').collect();
            labels[0] = own
                .and_then(|host| host.split('.').nth(1))
                .unwrap_or(labels[0]);
            Some(format!("{new}.{}", labels.join(".")))
        };
        let Some(host) = in_same_domain() else {
            return own.map(str::to_owned);
        };

        // While the pod is down, a Service in a namespace `db` would answer for `db-1.db`, and get
        // the password of the standbys.
        let is_needed =
            receiver.is_some_and(|receiver| receiver.depends_on_host_name == Some(true));
        match own {
            Some(full) if !is_needed && full.starts_with(&format!("{host}.")) => {
                Some(full.to_owned())
            }
            Some(_) | None => Some(host),
        }
    }

    /// Returns `synchronous_standby_names` for the new roles, with the old primary in place of the
    /// candidate. `None` if the candidate has that value already.
    pub(super) fn new_synchronous_standby_names(&self) -> Option<String> {
        let setting = self
            .primary
            .settings
            .synchronous_standby_names
            .as_deref()?
            .trim();
        let new = match self.application_name() {
            Some(name) => replace_standby_name(setting, name, &self.old_primary_application_name()),
            None => setting.to_owned(),
        };
        let current = self
            .candidate
            .settings
            .synchronous_standby_names
            .as_deref()
            .unwrap_or_default()
            .trim();
        (current != new).then_some(new)
    }
}

/// Replaces one standby name in a `synchronous_standby_names` value.
fn replace_standby_name(setting: &str, from: &str, to: &str) -> String {
    let plain = |name: &str| {
        name.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && !name.starts_with(|first: char| first.is_ascii_digit())
    };
    let replacement = if plain(to) {
        to.to_owned()
    } else {
        format!("\"{}\"", to.replace('"', "\"\""))
    };
    let mut out = String::new();
    let mut rest = setting;
    while let Some(first) = rest.chars().next() {
        let length = if first == '"' {
            rest[1..].find('"').map_or(rest.len(), |end| end + 2)
        } else if first.is_ascii_alphanumeric() || first == '_' {
            rest.find(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'))
                .unwrap_or(rest.len())
        } else {
            first.len_utf8()
        };
        let (word, after) = rest.split_at(length);
        let matches =
            word == from || word.eq_ignore_ascii_case(from) || word.trim_matches('"') == from;
        out.push_str(if matches { &replacement } else { word });
        rest = after;
    }
    out
}

/// Lists the names in a `synchronous_standby_names` value; `*` matches every standby.
/// <https://www.postgresql.org/docs/current/runtime-config-replication.html#GUC-SYNCHRONOUS-STANDBY-NAMES>
pub(super) fn parse_standby_names(setting: &str) -> Vec<String> {
    let list = match setting.split_once('(') {
        Some((_, rest)) => rest.trim_end().trim_end_matches(')'),
        None => setting,
    };
    list.split(',')
        .map(|name| name.trim().trim_matches('"').to_owned())
        .filter(|name| !name.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_old_primary_replaces_the_candidate_in_synchronous_standby_names() {
        for (setting, from, to, new) in [
            ("ANY 1 (db_1, db_2)", "db_1", "db_0", "ANY 1 (db_0, db_2)"),
            ("db_1,db_2", "db_1", "db_0", "db_0,db_2"),
            (
                "FIRST 1 (\"db-1\", \"db-10\")",
                "db-1",
                "db-0",
                "FIRST 1 (\"db-0\", \"db-10\")",
            ),
            ("*", "db_1", "db_0", "*"),
            ("2 (db_1, db_11)", "db_1", "db-0", "2 (\"db-0\", db_11)"),
            ("DB_1", "db_1", "db_0", "db_0"),
            ("", "db_1", "db_0", ""),
        ] {
            assert_eq!(replace_standby_name(setting, from, to), new, "{setting}");
        }
    }

    #[test]
    fn standby_names_are_parsed() {
        assert_eq!(
            parse_standby_names("ANY 1 (db_1, \"db-2\")"),
            ["db_1", "db-2"]
        );
        assert_eq!(parse_standby_names("a, b"), ["a", "b"]);
        assert_eq!(parse_standby_names("*"), ["*"]);
        assert_eq!(parse_standby_names(""), [""; 0]);
    }
}
