//! Whether a replica can become the primary, and the notes of a switchover.

use super::{Switchover, delayed, semi_sync_settings};
use crate::engine_api::replication::check_dns_name;
use crate::engine_api::{MemberServer, PromotionRequest};
use crate::engines::mysql::channel::Channel;
use crate::engines::mysql::findings::errant_transactions;
use crate::engines::mysql::history::Gtids;
use crate::engines::mysql::probed_pod::{ProbedPods, source};
use crate::engines::mysql::server::Server;
use crate::model::{Objection, Rule, Workload};
use crate::phrase::{Text, few, text};

/// Returns all objections against the candidate.
pub(super) fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut objections = check_gtids(switchover.members());
    objections.extend(check_replication(switchover));
    objections.extend(switchover.members().filter_map(|(member, server)| {
        check_no_errant_transactions(
            switchover.request.workload,
            member,
            server,
            switchover.primary,
        )
    }));
    objections.extend(check_promotable(
        switchover.request,
        switchover.candidate,
        &switchover.siblings,
    ));
    objections.extend(check_versions(switchover.candidate, switchover.members()));
    objections.extend(check_filters(switchover.from, switchover.primary));
    if switchover.primary.ignores_persisted_variables() {
        let reason = format!(
            "persisted_globals_load is off on {}",
            switchover.from.pod.name
        );
        objections.push(
            Rule::RoleKept
                .permanent(reason)
                .requirement("the old primary must not restart writable")
                .fix("start the server without --persisted-globals-load=OFF"),
        );
    }

    objections.extend(semi_sync_settings::objections(switchover));
    objections
}

/// GTIDs are required everywhere: a position in the old primary's binary log is not valid in the
/// binary log of another server.
pub(super) fn check_gtids<'c>(
    members: impl Iterator<Item = (&'c MemberServer, &'c Server)> + Clone,
) -> Vec<Objection> {
    let rule = "a replica can change its source only with GTIDs";
    let without_gtids = members
        .clone()
        .filter(|(_, server)| server.executed_gtids().is_none());
    let by_position =
        members.filter(|(_, server)| server.channels.iter().any(|channel| !channel.by_gtid));
    let without_gtids = without_gtids.map(|(member, _)| {
        Rule::Settings
            .permanent(format!("GTIDs are not enabled on {}", member.pod.name))
            .requirement(rule)
    });
    let by_position = by_position.map(|(member, _)| {
        Rule::Settings
            .permanent(format!(
                "{} replicates by binary log position, not by GTID",
                member.pod.name
            ))
            .requirement(rule)
            .fix(
                "set `SOURCE_AUTO_POSITION = 1` on MySQL, `MASTER_USE_GTID = slave_pos` on MariaDB",
            )
    });
    without_gtids.chain(by_position).collect()
}

/// Returns the member that a channel replicates from, or the host if it is not a member.
pub(super) fn source_of(probed_pods: &ProbedPods<'_>, channel: &Channel) -> String {
    source(probed_pods, channel)
        .map_or_else(|| channel.host.clone(), |source| source.name().to_owned())
}

/// The primary must be the only source of every replica, and replication must be running.
pub(super) fn check_replication(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut objections = Vec::new();
    for (member, server) in switchover.replicas() {
        let name = &member.pod.name;
        let from = |channel| source_of(switchover.probed_pods, channel);
        match server.channels.as_slice() {
            [channel] if from(channel) != switchover.from.pod.name => {
                let reason = format!(
                    "{name} replicates from {}, not from {}",
                    from(channel),
                    switchover.from.pod.name
                );
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement(
                            "all replicas must replicate from the primary before a switchover",
                        )
                        .fix(switchover.from.repair_hint()),
                );
            }
            [_] if server.is_delayed() && member.pod == switchover.request.candidate.pod => {
                objections.push(delayed::refuse_candidate(name, server));
            }
            [channel] if !channel.is_receiving() || !channel.is_applying() => {
                let reason = format!("{name} does not replicate ({})", channel.state());
                let rule = "every replica must receive and apply transactions";
                objections.push(Rule::Replicating.transient(reason).requirement(rule));
            }
            [_] => {}
            channels => {
                let reason = format!("{name} has {} sources", channels.len());
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement("the primary must be the only source of every replica")
                        .fix(switchover.from.repair_hint()),
                );
            }
        }

        if server.is_writable && switchover.request.exchange.is_none() {
            let reason = format!("{name} is writable: read_only is off");
            objections.push(
                Rule::TwoPrimaries
                    .permanent(reason)
                    .requirement("only the primary may be writable")
                    .fix(format!("run `SET GLOBAL read_only = ON` on {name}")),
            );
        }
    }
    objections
}

/// Errant transactions would replicate to all other members, or stop their replication.
pub(super) fn check_no_errant_transactions(
    set: &Workload,
    member: &MemberServer,
    server: &Server,
    primary: &Server,
) -> Option<Objection> {
    let gtids = errant_transactions(primary, server)?;
    let reason = format!(
        "{} has errant transactions that the primary does not have: {gtids}",
        member.pod.name
    );
    let objection = Rule::History
        .permanent(reason)
        .requirement("all members must have the same transactions");
    Some(
        objection
            .fix(text!(
                "{} shows the cures; none is needed if they are older than the binary log of a \
                 primary that was cloned itself",
                set.command("status", "")
            ))
            .under(Rule::Errant),
    )
}

/// Equal GTIDs do not show that a filter has skipped transactions.
pub(super) fn check_filters(member: &MemberServer, server: &Server) -> Option<Objection> {
    let filters: Vec<&String> = server
        .channels
        .iter()
        .flat_map(|channel| &channel.filters)
        .chain(&server.binlog_filters)
        .collect();
    if filters.is_empty() {
        return None;
    }
    let reason = format!("{} filters replication: {}", member.pod.name, few(&filters));
    Some(Rule::Filters.permanent(reason))
}

/// The candidate needs a stable host name, and a binary log with everything that the other replicas
/// are missing.
pub(super) fn check_promotable(
    request: &PromotionRequest<'_>,
    candidate: &Server,
    siblings: &[(&MemberServer, &Server)],
) -> Vec<Objection> {
    let name = &request.candidate.pod.name;
    let mut objections = Vec::from_iter(check_filters(&request.candidate, candidate));
    objections.extend(check_dns_name(&request.candidate));
    if !candidate.logs_updates() {
        let reason =
            format!("{name} does not log received transactions (log_bin, log_replica_updates)");
        objections.push(
            Rule::Settings
                .permanent(reason)
                .requirement("the other members will replicate from its binary log"),
        );
    }

    let purged = candidate.variable("gtid_purged").and_then(Gtids::parse_set);
    for (member, server) in siblings {
        let missing = purged
            .as_ref()
            .zip(server.kept_gtids())
            .and_then(|(purged, executed)| purged.difference(&executed));
        if missing.is_some_and(|missing| !missing.is_empty()) {
            let reason = format!(
                "{name} has purged binary logs that {} still needs",
                member.pod.name
            );
            objections.push(Rule::Incomplete.permanent(reason).requirement(
                "the candidate must have all transactions that other replicas are missing",
            ));
        }
    }
    objections
}

/// A replica may be newer than its source, but not older.
/// <https://dev.mysql.com/doc/refman/8.0/en/replication-compatibility.html>
pub(super) fn check_versions<'c>(
    candidate: &Server,
    members: impl Iterator<Item = (&'c MemberServer, &'c Server)> + Clone,
) -> Vec<Objection> {
    let Some(candidate_version) = candidate.release() else {
        return vec![
            Rule::Settings
                .unknown("unknown candidate version")
                .requirement("unknown counts as unsafe"),
        ];
    };

    // Older versions do not know `CHANGE REPLICATION SOURCE TO`.
    // <https://dev.mysql.com/doc/refman/8.0/en/change-replication-source-to.html>
    let is_unsupported = |server: &Server| {
        !server.is_mariadb()
            && server
                .release()
                .is_some_and(|release| release[..] < [8, 0, 23][..])
    };
    if let Some((member, server)) = members.clone().find(|(_, server)| is_unsupported(server)) {
        let reason = format!("{} runs MySQL {}", member.pod.name, server.short_version());
        return vec![
            Rule::Settings
                .permanent(reason)
                .requirement("a promotion needs MySQL 8.0.23 or later"),
        ];
    }

    let older = members.filter(|(_, server)| {
        server
            .release()
            .is_none_or(|version| version < candidate_version)
    });
    older
        .map(|(member, server)| {
            let reason = format!(
                "{} runs {}, but the candidate runs {}",
                member.pod.name,
                server.short_version(),
                candidate.short_version()
            );
            Rule::Settings
                .permanent(reason)
                .requirement("a replica must not be older than its source")
        })
        .collect()
}

/// Returns the notes of the plan.
pub(super) fn notes(switchover: &Switchover<'_>) -> Vec<Text> {
    let from = &switchover.from.pod.name;
    let mut notes = Vec::new();
    if switchover.primary.is_mariadb() {
        let remote = switchover
            .primary
            .privileged_accounts
            .as_ref()
            .map(|accounts| format!(" ({accounts})"));
        notes.push(text!(
            "read_only does not apply to privileged users{}, so new transactions on {from} are \
             read-only during the switchover; afterwards these users must connect through a \
             Service, or they write to a replica",
            remote.unwrap_or_default()
        ));
        if !switchover.primary.can_persist_read_only() {
            notes.push(
                "MariaDB does not persist read_only: after a restart, the value in the \
                 configuration of the pod applies"
                    .into(),
            );
        }
    }

    notes.extend(semi_sync_settings::note(switchover));
    notes
}
