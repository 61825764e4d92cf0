//! `synchronous_standby_names`: the standbys that commits wait for.

use super::server::{Server, Standby};
use crate::engine_api::answer::quoted;
use crate::engine_api::operation::Parameter;
use crate::model::{CopyState, Known, Needs, Part, PartCopy, PodName, SyncRule};

/// Reads the primary's setting; `None` if commits wait for no standby.
pub(super) fn rule(primary: &Server) -> Option<SyncRule> {
    let settings = &primary.settings;
    let setting = settings.synchronous_standby_names.as_deref()?.trim();
    let waits = !matches!(
        settings.synchronous_commit.as_deref(),
        Some("local" | "off")
    );
    (waits && !setting.is_empty()).then(|| SyncRule {
        setting: shown(setting),
        wanted: required_standbys(setting),
        confirming: count_sync_standbys(primary),
    })
}

/// The standbys that commits wait for although `synchronous_commit` is off in the session of the
/// probe: roles, databases and transactions can turn it on. `pod_of` finds the pod of a standby.
pub(super) fn optional_part(
    primary: &Server,
    pod_of: impl Fn(&Standby) -> Option<PodName>,
) -> Option<Part> {
    let setting = primary
        .settings
        .synchronous_standby_names
        .as_deref()?
        .trim();
    let is_confirming = |row: &&Standby| {
        row.state.as_deref() == Some("streaming")
            && row
                .sync_state
                .as_deref()
                .is_some_and(|state| state != "async")
    };
    let copy = |row: &Standby| match pod_of(row) {
        None => PartCopy {
            pod: None,
            state: CopyState::Unknown("a synchronous standby matches no pod".to_owned()),
        },
        pod => PartCopy::new(pod, true),
    };
    let (copies, required): (Vec<_>, _) = (
        primary
            .standbys
            .iter()
            .filter(is_confirming)
            .map(copy)
            .collect(),
        required_standbys(setting) as usize,
    );
    // Without enough standbys already, no application can depend on the setting.
    let is_usable = !setting.is_empty() && rule(primary).is_none() && copies.len() >= required;
    is_usable.then_some(Part {
        noun: "replica",
        name: None,
        needs: Needs::Confirmations(required),
        copies,
    })
}

/// Counts the standbys that a `synchronous_standby_names` value requires.
///
/// `FIRST n (..)`, `ANY n (..)` and `n (..)` name the number; a plain list requires one. The server
/// has validated the syntax, so a misread value still counts as one.
pub(super) fn required_standbys(setting: &str) -> u32 {
    let head = setting.split(['(', '"']).next().unwrap_or_default();
    let number = |word: &str| word.parse().ok();
    if setting.contains('(') {
        head.split_whitespace().find_map(number).unwrap_or(1)
    } else {
        1
    }
}

/// The setting for a message. It is quoted unless it lists only plain names.
fn shown(setting: &str) -> String {
    let (method, list) = setting.split_once('(').unwrap_or(("", setting));
    let is_method = method.split_whitespace().all(|word| {
        ["ANY", "FIRST"].contains(&word.to_uppercase().as_str()) || Parameter::Number.accepts(word)
    });
    let is_name = |name: &str| {
        let name = name.trim().trim_matches('"');
        name == "*" || Parameter::Name.accepts(name)
    };
    if is_method && list.trim_end_matches(')').split(',').all(is_name) {
        setting.to_owned()
    } else {
        quoted(setting)
    }
}

/// Counts the standbys that confirm commits now, with or without a pod.
fn count_sync_standbys(primary: &Server) -> Known<u32> {
    if !primary.sees_all && !primary.standbys.is_empty() {
        return Known::unknown(primary.permission_error("pg_stat_replication"));
    }
    let synchronous = primary.standbys.iter().filter(|row| {
        row.state.as_deref() == Some("streaming")
            && matches!(row.sync_state.as_deref(), Some("sync" | "quorum"))
    });
    Known::or_unknown(u32::try_from(synchronous.count()).ok(), "too many standbys")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_the_standbys_that_a_rule_requires() {
        for (setting, number) in [
            ("a", 1),
            ("a, b", 1),
            ("*", 1),
            ("FIRST 2 (a, b)", 2),
            ("first 2(a, b)", 2),
            ("ANY 1 (a,b)", 1),
            ("2 (a,b)", 2),
            ("3(*)", 3),
            ("ANY 2 (\"db-1\", \"db-2\", \"db-3\")", 2),
            ("\"2 (\"", 1),
        ] {
            assert_eq!(required_standbys(setting), number, "{setting}");
        }
    }
}
