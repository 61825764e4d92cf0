//! Failover to the most advanced standby while the primary does not respond. The data loss is
//! measured before the user confirms.
//!
//! ```text
//! before   create replication slots on the candidate; clear synchronous_standby_names if commits
//!          would hang
//! (fence)  delete the old primary's pod, and fence the old primary
//! promote  promote the candidate once no standby streams from the old primary and none has more
//!          WAL
//! after    the other standbys stream from the new primary
//! (rejoin) a helper pod rewinds or re-clones the old primary's data; only then may its pod restart
//! ```

use serde::Deserialize;

use super::steps::Address;
use super::{Failover, eligibility, names, steps};
use crate::engine_api::replication::check_dns_name;
use crate::engine_api::script::probe_argv;
use crate::engine_api::{
    AcceptedLoss, DataLoss, FailedPrimary, FailoverDetails, HelperTask, MemberServer, ProbeAnswers,
    Promotion, Redirect, Unreplicated, answer,
};
use crate::engines::postgres::server::{Lsn, Server};
use crate::engines::postgres::topology::ProbedPods;
use crate::engines::postgres::{archive, operations, preconditions};
use crate::model::{Known, Objection, PodName, Probe, Rule, Verdict};
use crate::phrase::{list, text};
use crate::plan::{Step, Summary, Timeout};

/// Identifies the output of the data loss measurement.
const DATA_LOSS_PROBE: &str = "postgres-remains";

/// Timeout for a re-clone of a whole server.
const RECLONE_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

pub(super) const DATA_LOSS_SCRIPT: &str =
    concat!(include_str!("wal.sh"), include_str!("measure-data-loss.sh"));

/// Builds the probe that measures unreplicated WAL in the failed primary's container.
pub(super) fn measure_data_loss(
    answers: &ProbeAnswers<'_>,
    candidate: &MemberServer,
    member: &MemberServer,
) -> Option<Probe> {
    let probed_pods = answers.parse(Server::read);
    let candidate = probed_pods.answer_of(&candidate.pod.name).ok()?;
    let wal_end = candidate.wal_end()?.to_string();
    let timeline = candidate.timeline()?.to_string();
    let argv = probe_argv(DATA_LOSS_SCRIPT, &[&wal_end, &timeline]);
    Some(Probe {
        id: DATA_LOSS_PROBE,
        container: member.container.clone(),
        argv,
    })
}

/// The output of `measure-data-loss.sh`.
#[derive(Deserialize)]
struct MeasuredLoss {
    /// The end of the candidate's WAL at the time of the query.
    from: Lsn,
    /// The end of the failed primary's WAL.
    end: Option<Lsn>,
    /// Transactions committed in between.
    commits: u64,
    /// The last message of `pg_waldump`.
    #[serde(rename = "said")]
    waldump_message: String,
}

impl Failover<'_> {
    pub(super) fn objections(&self) -> Vec<Objection> {
        let mut objections = eligibility::check_replay_active(
            self.candidate_name(),
            &self.request.workload.meta.namespace,
            self.candidate,
        );
        objections.extend(eligibility::check_major_version(
            self.candidate,
            self.siblings.len(),
        ));
        objections.extend(self.check_most_advanced());
        objections.extend(self.check_disconnected());
        for (member, server) in &self.siblings {
            objections.extend(self.check_can_replicate(&member.pod.name, server));
        }
        objections.extend(check_dns_name(self.request.new_primary()));
        objections
    }

    /// No other standby may have more WAL: it could not follow the candidate.
    pub(in crate::engines) fn check_most_advanced(&self) -> Vec<Objection> {
        let name = self.candidate_name();
        let Some((lsn, timeline)) = self.candidate.wal_end().zip(self.candidate.timeline()) else {
            let reason = format!("WAL position of {name} is unknown");
            return vec![Rule::NotRead.unknown(reason)];
        };

        let others = self.siblings.iter().filter_map(|(member, server)| {
            let other = &member.pod.name;
            match (server.timeline(), server.wal_end()) {
                (Some(other_timeline), Some(other_lsn))
                    if (other_timeline, other_lsn) <= (timeline, lsn) =>
                {
                    None
                }
                // After a restart, a delayed standby receives no WAL until it has replayed its own.
                (_, None) if server.is_delayed() => None,
                (_, Some(_)) if server.is_delayed() => Some(
                    Rule::Diverged
                        .permanent(format!(
                            "the delayed standby {other} has more WAL than {name}"
                        ))
                        .requirement("that WAL would be lost, and the standby would need a rebuild")
                        .fix(format!(
                            "set recovery_min_apply_delay = 0 on {other}, then use --to {other}"
                        )),
                ),
                (Some(other_timeline), Some(other_lsn)) => Some(
                    Rule::Lag
                        .permanent(format!(
                            "{name} has WAL up to {lsn}, {other} up to {other_lsn} (timelines \
                             {timeline}, {other_timeline})"
                        ))
                        .requirement(
                            "promote the standby with the most WAL: this minimizes data loss and \
                             lets the others replicate from it",
                        )
                        .fix(format!("--to {other}")),
                ),
                (_, _) => {
                    Some(Rule::NotRead.unknown(format!("WAL position of {other} is unknown")))
                }
            }
        });
        others.collect()
    }

    /// The old primary counts as stopped only once no standby streams from it.
    pub(in crate::engines) fn check_disconnected(&self) -> Vec<Objection> {
        let standbys: Vec<&str> = self
            .members()
            .filter(|(_, server)| server.in_recovery)
            .map(|(member, _)| member.pod.name.as_str())
            .chain([self.candidate_name()])
            .collect();
        let receiving = self
            .members()
            .filter(|(_, server)| streams_from_other_than(server, &standbys));
        receiving
            .map(|(member, _)| {
                self.failed_primary
                    .still_connected(&member.pod.name, "wal_receiver_timeout")
            })
            .collect()
    }

    /// A standby needs the history of its primary, and does not start with a lower
    /// `max_connections` or similar setting.
    fn check_can_replicate(&self, other: &str, server: &Server) -> Vec<Objection> {
        let number = |server: &Server, read: eligibility::Setting| {
            read(server).and_then(|value| value.parse::<i64>().ok())
        };
        let mut objections = Vec::new();
        for (setting, read) in eligibility::STANDBY_MINIMUM_SETTINGS {
            if let Some(candidate_value) = number(self.candidate, *read)
                && let Some(value) = number(server, *read)
                && value < candidate_value
            {
                let reason = format!(
                    "{setting} is {value} on {other} and {candidate_value} on {}",
                    self.candidate_name()
                );
                objections.push(
                    Rule::Settings
                        .permanent(reason)
                        .requirement("a standby does not start with a lower value than its primary")
                        .fix(format!("--to {other}")),
                );
            }
        }

        if server.system_identifier.is_none()
            || server.system_identifier != self.candidate.system_identifier
        {
            let reason = format!(
                "system identifiers of {other} and {} do not match",
                self.candidate_name()
            );
            objections.push(
                Rule::Clusters
                    .permanent(reason)
                    .requirement("all members must be copies of the same primary"),
            );
        }

        let has_diverged = server.timeline() < self.candidate.timeline()
            && server.wal_end() > self.candidate.wal_end();
        if has_diverged {
            objections.push(FailedPrimary::diverged_replica(
                other,
                "has WAL of an older timeline",
            ));
        }
        objections
    }

    /// Whether the standbys use replication slots.
    fn uses_slots(&self) -> bool {
        self.members().any(|(_, server)| {
            server
                .settings
                .primary_slot_name
                .as_deref()
                .is_some_and(|name| !name.is_empty())
        })
    }

    /// Returns the name of a member's slot on the candidate; empty if the standbys use no slots.
    pub(super) fn slot(&self, pod: &str) -> String {
        if self.uses_slots() {
            pod.replace('-', "_")
        } else {
            String::new()
        }
    }

    /// Whether commits on the candidate would wait for missing standbys.
    pub(super) fn blocks_commits(&self) -> bool {
        let setting = self
            .candidate
            .settings
            .synchronous_standby_names
            .as_deref()
            .unwrap_or_default();
        let named = names::parse_standby_names(setting);
        if named.is_empty() {
            return false;
        }

        let is_listed = |pod: &str| {
            named
                .iter()
                .any(|name| name == "*" || name == pod || *name == pod.replace('-', "_"))
        };
        let matching = self
            .siblings
            .iter()
            .filter(|(member, server)| is_listed(&member.pod.name) && !server.is_delayed())
            .count();
        matching < crate::engines::postgres::sync::required_standbys(setting) as usize
    }

    pub(super) fn promotion(&self) -> Promotion<FailoverDetails> {
        let to = &self.request.candidate;
        let from = self.failed_primary.pod.as_str();
        let port = self
            .candidate
            .settings
            .port
            .clone()
            .unwrap_or_else(|| "5432".to_owned());
        let address = Address {
            host: to.host.clone().unwrap_or_default(),
            port,
        };
        let absent: Vec<&str> = [from]
            .into_iter()
            .chain(self.request.unreachable.iter().map(PodName::as_str))
            .collect();
        let members = self
            .siblings
            .iter()
            .map(|(member, _)| member.pod.name.as_str())
            .chain(absent.iter().copied());
        let mut slots: Vec<String> = members
            .map(|pod| self.slot(pod))
            .filter(|slot| !slot.is_empty())
            .collect();
        slots.retain(|name| {
            !self
                .candidate
                .slots
                .iter()
                .any(|slot| slot.slot_name == *name)
        });

        let loss = self.data_loss();
        let mut notes = vec![
            text!("unlogged tables are emptied; slots of backups and subscribers may be lost")
                .essential(),
        ];
        if self.blocks_commits() {
            notes.push(
                text!(
                    "commits on {} would wait for missing standbys: the failover clears \
                 synchronous_standby_names; set it again when all members have rejoined",
                    to.pod.name
                )
                .essential(),
            );
        }

        if self
            .candidate
            .settings
            .synchronous_standby_names
            .as_deref()
            .is_none_or(str::is_empty)
            && self.request.exchange.is_none()
        {
            notes.push(
                text!(
                    "commits on {} wait for no standby: if those on {from} did, set \
                 synchronous_standby_names",
                    to.pod.name
                )
                .essential(),
            );
        }

        let mut interim_notes = Vec::new();
        if self.uses_slots() {
            interim_notes.push(text!(
                "{} retains WAL for {} in the meantime: watch the free disk space",
                to.pod.name,
                list(&absent)
            ));
        }

        let mut before = Vec::from_iter(steps::create_slots(to, &slots));
        if self.blocks_commits() {
            before.push(steps::set_synchronous_standby_names(to, ""));
        }

        let mut rejoin = rejoin(from, to, self.candidate, &address, &self.slot(from));
        if self.request.accepted_loss != Some(AcceptedLoss::Any)
            && let Some(wal_end) = self.candidate.wal_end()
            && let Known::Value(commits) = &loss.transactions
        {
            rejoin
                .operation
                .arguments
                .extend([wal_end.to_string(), commits.to_string()]);
        }

        if self.request.unreachable.is_empty() {
            rejoin
                .rejoined_when
                .push(steps::all_stream_from(&to.pod.name));
        }

        Promotion {
            summary: describe_data_loss(from, &to.pod.name, &loss),
            notes,
            interim_notes,
            before,
            promote: vec![steps::promote_without_primary(self.request, from)],
            after: self.attach_siblings(&address),
            details: FailoverDetails {
                unreplicated: Unreplicated {
                    limit_loss: self.limit_loss(),
                    ..Unreplicated::of(loss)
                },
                redirect: Redirect::BeforePromotion,
                rejoin: Some(rejoin.into()),
                verify: self.verify_archiver(),
            },
            ..Promotion::default()
        }
    }

    /// Repoints all standbys before it waits for any: commits may need only the fastest one.
    fn attach_siblings(&self, address: &Address) -> Vec<Step> {
        let mut planned = Vec::new();
        let mut streaming = Vec::new();
        for (member, _) in &self.siblings {
            let slot = self.slot(&member.pod.name);
            let mut repoint = steps::replicate_from(member, self.candidate_name(), address, &slot);
            streaming.append(&mut repoint.ensures);
            planned.push(repoint);
        }

        planned.extend(preconditions::catch_up_siblings(self));
        if let Some(last) = planned.last_mut() {
            last.ensures = streaming;
        }
        planned
    }

    /// The step that warns if the new primary cannot reach the archive. The step that records the
    /// gap already warns of a missing command.
    pub(in crate::engines) fn verify_archiver(&self) -> Option<Step> {
        self.candidate
            .archives()
            .then(|| archive::verify_archiver(self.request.new_primary()))
    }

    fn limit_loss(&self) -> Option<HelperTask> {
        let limit = if let Some(AcceptedLoss::Bytes(limit)) = self.request.accepted_loss {
            limit
        } else {
            0
        };
        let timeline = self.candidate.timeline()?.to_string();
        let limit = limit.min(i64::MAX.unsigned_abs()).to_string();
        let operation = operations::LIMIT_DATA_LOSS.with(&[
            self.candidate.settings.data_directory.as_deref()?,
            &timeline,
            &limit,
        ]);
        let input = self
            .request
            .candidate
            .process(operations::WAL_END.with(&[]));
        Some(HelperTask::measuring(
            self.failed_primary.pod.as_str(),
            operation,
            input,
        ))
    }

    /// Returns the unreplicated WAL and transactions, if measurable.
    pub(in crate::engines) fn data_loss(&self) -> DataLoss {
        let age = self
            .candidate
            .replay_age_ms
            .and_then(|age| u64::try_from(age).ok());
        let estimate = age.map(|age| {
            format!(
                "the last transaction on {} is {} s old",
                self.candidate_name(),
                age / 1000
            )
        });
        let read =
            |text: &str| serde_json::from_str::<MeasuredLoss>(text).map_err(answer::unexpected);
        let loss = match self.measured_loss(DATA_LOSS_PROBE).and_then(read) {
            Ok(MeasuredLoss {
                from,
                end: Some(end),
                commits,
                waldump_message: _,
            }) => {
                // The candidate may have received more WAL since.
                let wal_end = self.candidate.wal_end().unwrap_or(from).max(from);
                let bytes = Known::Value(end.0.saturating_sub(wal_end.0));
                DataLoss {
                    bytes,
                    transactions: Known::Value(commits),
                    estimate: None,
                }
            }
            Ok(MeasuredLoss {
                waldump_message, ..
            }) => {
                let pod = &self.failed_primary.pod;
                let message = answer::quoted(&waldump_message);
                DataLoss::unknown(format!("end of WAL on {pod} not found: {message}"))
            }
            Err(why) => DataLoss::unknown(why),
        };
        DataLoss { estimate, ..loss }
    }
}

/// How the failed primary `from` becomes a standby of `to`, using `slot` unless it is empty.
pub(super) fn rejoin(
    from: &str,
    to: &MemberServer,
    server: &Server,
    address: &Address,
    slot: &str,
) -> HelperTask {
    HelperTask {
        description: format!(
            "rewind {from} to {} in a helper pod (pg_rewind), or re-clone it",
            to.pod.name
        ),
        operation: steps::rejoin(
            server
                .settings
                .data_directory
                .as_deref()
                .unwrap_or_default(),
            address,
            slot,
        ),
        input: Some(to.process(steps::conninfo(address, from))),
        port: address.port.parse().ok(),
        timeout: RECLONE_TIMEOUT,
        why: format!("data that exists only on {from} is discarded"),
        rejoined_when: vec![steps::streams_from(from, &to.pod.name)],
        after: Vec::from_iter(archive::report_gap(to, server)),
    }
}

/// Describes the data loss of a failover.
pub(in crate::engines) fn describe_data_loss(from: &str, to: &str, loss: &DataLoss) -> Summary {
    let estimate = loss
        .estimate
        .as_ref()
        .map_or_default(|estimate| format!("; {estimate}"));
    match (&loss.bytes, &loss.transactions) {
        (Known::Value(0), _) => Summary::promising(format!(
            "failover from {from} without data loss: {to} has all of its WAL"
        )),
        (Known::Value(bytes), Known::Value(transactions)) => {
            let wal = crate::phrase::bytes(*bytes);
            let discarded = match transactions {
                1 => format!("1 committed transaction ({wal} of WAL) that exists"),
                number => format!("{number} committed transactions ({wal} of WAL) that exist"),
            };
            Summary::of_data(format!(
                "failover discards {discarded} only on {from}{estimate}"
            ))
        }
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => Summary::of_data(format!(
            "failover discards any unreplicated transactions on {from}; the amount cannot be \
             measured ({why}){estimate}"
        )),
    }
}

/// Whether a standby streams from a server that is none of these standbys.
fn streams_from_other_than(server: &Server, standbys: &[&str]) -> bool {
    server.wal_receiver.as_ref().is_some_and(|receiver| {
        let host = receiver.sender_host.as_deref().unwrap_or_default();
        let pod = host.split('.').next().unwrap_or_default();
        receiver.status.as_deref() == Some("streaming") && !standbys.contains(&pod)
    })
}

/// Right before the promotion: no standby streams from the old primary or has more WAL, and the
/// candidate has replayed all received WAL.
pub(super) fn ready_to_promote(
    pod: &str,
    candidate: &Server,
    from: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    if !candidate.in_recovery {
        return Verdict::broken(format!("{pod} already accepts writes"));
    }

    let Some((wal_end, replayed)) = candidate.wal_end().zip(candidate.replay_lsn) else {
        return Verdict::unknown(format!("WAL position of {pod} is unknown"));
    };
    let standbys: Vec<&str> = probed_pods
        .iter()
        .filter(|one| one.server().is_some_and(|server| server.in_recovery))
        .map(|one| one.pod.meta.name.as_str())
        .collect();
    let others = probed_pods.except(pod).filter(|other| other.name() != from);
    for (name, server) in others
        .map(|other| (other.name(), other.answer()))
        .chain([(pod, Ok(candidate))])
    {
        match server {
            Err(why) => return Verdict::unknown(format!("{name} does not respond ({why})")),
            Ok(server) if streams_from_other_than(server, &standbys) => {
                return Verdict::not_yet(format!("{name} still reports a connection to {from}"));
            }
            // The plan has compared a delayed standby, as far as that is possible.
            Ok(server) if server.is_delayed() && name != pod => {}
            Ok(server) if server.wal_end().and(server.timeline()).is_none() => {
                return Verdict::unknown(format!("WAL position of {name} is unknown"));
            }
            Ok(server)
                if (server.timeline(), server.wal_end())
                    > (candidate.timeline(), Some(wal_end)) =>
            {
                return Verdict::broken(format!(
                    "{name} has more WAL than {pod}: promote {name} instead"
                ));
            }
            Ok(_) => {}
        }
    }

    // The last record is incomplete if the primary failed while sending it. It is never replayed.
    if replayed < wal_end && candidate.replay_idle != Some(true) {
        return Verdict::not_yet(format!(
            "{pod} has replayed WAL up to {replayed}, received up to {wal_end}"
        ));
    }
    Verdict::Passes
}
