//! Semi-synchronous replication in a switchover: it stays enabled on the new primary, and enough
//! replicas must acknowledge, or commits would block.
//! <https://dev.mysql.com/doc/refman/8.0/en/replication-semisync.html>

use super::Switchover;
use crate::engine_api::MemberServer;
use crate::engines::mysql::semi_sync::{self, Flag};
use crate::engines::mysql::server::Server;
use crate::model::{Objection, Rule};
use crate::phrase::{Text, text};

/// Boolean system variables, each with its new value.
pub(super) type Flags = Vec<(&'static str, bool)>;

/// Whether semi-synchronous replication is enabled on the primary, even if it has fallen back to
/// asynchronous.
pub(super) fn is_enabled(switchover: &Switchover<'_>) -> bool {
    semi_sync::is_on(semi_sync::source_flag(switchover.primary))
}

/// Returns how many acknowledgements a commit on the candidate needs, and how many replicas would
/// send one.
fn ack_counts(switchover: &Switchover<'_>) -> (u32, u32) {
    let old_primary_acks = u32::from(semi_sync::replica_flag(switchover.primary).is_some());
    (
        semi_sync::required_acks(switchover.candidate),
        old_primary_acks + count_semi_sync_replicas(&switchover.siblings),
    )
}

/// Whether commits on the candidate wait for more replicas than the old primary, which is attached
/// before the promotion.
pub(super) fn needs_siblings(switchover: &Switchover<'_>) -> bool {
    let old_primary_acks = u32::from(semi_sync::replica_flag(switchover.primary).is_some());
    required_acks(switchover).is_some_and(|required| required > old_primary_acks)
}

fn count_semi_sync_replicas(siblings: &[(&MemberServer, &Server)]) -> u32 {
    siblings
        .iter()
        .map(|(_, server)| u32::from(semi_sync::is_on(semi_sync::replica_flag(server))))
        .sum()
}

/// Returns the reasons why commits on the candidate would block, or would not be semi-synchronous.
pub(super) fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let from = &switchover.from.pod.name;
    let to = &switchover.request.candidate.pod.name;
    let source = semi_sync::source_flag(switchover.candidate);
    if !is_enabled(switchover) && !semi_sync::is_on(source) {
        return Vec::new();
    }

    let mut objections = Vec::new();
    if source.is_none() {
        let reason =
            format!("{to} has no rpl_semi_sync_source_enabled: the plugin is not installed");
        let rule =
            format!("semi-synchronous replication is enabled on {from} and must stay enabled");
        objections.push(
            Rule::Settings
                .permanent(reason)
                .requirement(rule)
                .fix("install it as on the primary (`INSTALL PLUGIN`)"),
        );
    }

    let (required, available) = ack_counts(switchover);
    if available < required {
        let reason = format!(
            "{available} of {required} required replicas would acknowledge commits of {to}"
        );
        let hint =
            "set rpl_semi_sync_replica_enabled on the replicas, or require fewer acknowledgements";
        objections.push(
            Rule::Settings
                .permanent(reason)
                .requirement("commits must not block")
                .fix(hint),
        );
    }
    objections
}

/// Describes the semi-synchronous replication of the new primary.
pub(super) fn note(switchover: &Switchover<'_>) -> Option<Text> {
    if !is_enabled(switchover) {
        return None;
    }
    let (required, available) = ack_counts(switchover);
    let to = &switchover.request.candidate.pod.name;
    Some(text!(
        "commits on {to} wait for {required} of {available} replicas (semi-synchronous)"
    ))
}

/// Returns the variable to enable on the candidate, if it is off and has to be on.
pub(super) fn candidate_flag(switchover: &Switchover<'_>) -> Option<Flag> {
    semi_sync::source_flag(switchover.candidate)
        .filter(|flag| is_enabled(switchover) && !flag.is_on)
}

/// Returns the variables to change on the old primary. The replica side is enabled, and the source
/// side is set as on the candidate. With the source side enabled, a replica can block while it
/// waits for acknowledgements that no server sends.
pub(super) fn old_primary_flags(switchover: &Switchover<'_>) -> Flags {
    if !is_enabled(switchover) {
        return Vec::new();
    }
    let source = semi_sync::is_on(semi_sync::source_flag(switchover.candidate));
    let after = [
        (semi_sync::replica_flag(switchover.primary), true),
        (semi_sync::source_flag(switchover.primary), source),
    ];
    after
        .into_iter()
        .filter_map(|(flag, is_on)| {
            flag.filter(|flag| flag.is_on != is_on)
                .map(|flag| (flag.name, is_on))
        })
        .collect()
}

/// Returns how many replicas must acknowledge commits of the new primary; `None` without
/// semi-synchronous replication.
pub(super) fn required_acks(switchover: &Switchover<'_>) -> Option<u32> {
    is_enabled(switchover).then(|| semi_sync::required_acks(switchover.candidate))
}

/// Returns the settings for a failed primary. They are copied from the candidate, because the
/// failed primary cannot be queried.
pub(super) fn failed_primary_flags(candidate: &Server) -> Flags {
    let mut flags = Vec::new();
    if let Some(replica) = semi_sync::replica_flag(candidate)
        && replica.is_on
    {
        flags.push((replica.name, true));
        if let Some(source) = semi_sync::source_flag(candidate) {
            flags.push((source.name, source.is_on));
        }
    }
    flags
}

/// Describes semi-synchronous replication after a failover; `None` if it is not in use.
pub(super) fn failover_note(
    to: &str,
    candidate: &Server,
    siblings: &[(&MemberServer, &Server)],
) -> Option<Text> {
    let source = semi_sync::source_flag(candidate);
    let replica = semi_sync::replica_flag(candidate);
    let required = semi_sync::required_acks(candidate);
    let available = count_semi_sync_replicas(siblings);
    if !semi_sync::is_on(source) {
        if !semi_sync::is_on(replica) {
            return None;
        }
        let description = format!(
            "commits on {to} do not wait for replicas, even if they did on the old primary"
        );
        return Some(match source {
            Some(flag) => text!("{description} ({} is off)", flag.name),
            None => description.into(),
        });
    }

    let note = format!(
        "commits on {to} are semi-synchronous (replicas required: {required}, available: \
         {available})"
    );
    if available >= required {
        return Some(note.into());
    }

    let timeout = match semi_sync::timeout_ms(candidate) {
        Some(ms) => format!("{} s", ms / 1000),
        None => "the configured timeout".to_owned(),
    };
    Some(
        text!("{note}: commits block for {timeout} unless the old primary returns first")
            .essential(),
    )
}

/// Like [`failover_note`], if the data of the candidate starts in the pod of the failed primary.
pub(super) fn failover_by_exchange_note(primary: &str, candidate: &Server) -> Option<Text> {
    if !semi_sync::is_on(semi_sync::replica_flag(candidate)) {
        return None;
    }
    Some(text!(
        "semi-synchronous replication is OFF on {primary} afterwards, unless it is enabled at \
         startup"
    ))
}

/// Builds the arguments of a script that sets variables.
pub(super) fn to_args(flags: &[(&'static str, bool)]) -> Vec<&'static str> {
    flags
        .iter()
        .flat_map(|(name, is_on)| [*name, on_off(*is_on)])
        .collect()
}

/// Describes variables that a step sets, to be appended to its text.
pub(super) fn describe(flags: &[(&'static str, bool)]) -> String {
    let each: Vec<String> = flags
        .iter()
        .map(|(name, is_on)| format!("{name} = {}", on_off(*is_on)))
        .collect();
    if each.is_empty() {
        String::new()
    } else {
        format!(", with {}", each.join(" and "))
    }
}

fn on_off(is_on: bool) -> &'static str {
    if is_on { "ON" } else { "OFF" }
}
