//! Failover: a replica becomes the primary while the old primary does not respond. The candidate
//! must have all transactions that any remaining member has. The phases of the plan:
//!
//! ```text
//! before   without other replicas, save the replication credentials of the candidate
//! (fence)  stop the failed primary's pod and keep it from starting
//! promote  once no member is connected to the failed primary and the candidate has applied
//!          everything, make it writable
//! after    make the other replicas replicate from it
//! (rejoin) a helper pod configures the failed primary to start read-only; then its pod may start
//!          again, and it replicates from the new primary unless it has unreplicated transactions
//! ```

use super::delayed::{self, not_most_advanced};
use super::{Failover, eligibility, semi_sync_settings, steps};
use crate::engine_api::script::probe_argv;
use crate::engine_api::{
    AcceptedLoss, DataLoss, FailedPrimary, FailoverDetails, HelperTask, MemberServer, OldPrimary,
    ProbeAnswers, Promotion, Redirect, Unreplicated,
};
use crate::engines::mysql::channel::Channel;
use crate::engines::mysql::operations;
use crate::engines::mysql::server::Server;
use crate::model::{Known, Objection, Probe, Rule, is_at};
use crate::phrase::{bytes, count, kubectl, text};
use crate::plan::{Step, Summary, Timeout};

/// The ID of the probe for unreplicated transactions.
const DATA_LOSS_PROBE: &str = "mysql-remains";

/// Timeout for starting a helper pod and writing one small file.
const HELPER_POD_TIMEOUT: Timeout = Timeout::seconds(300);

/// Builds the probe for unreplicated transactions. It runs in the failed primary's container.
pub(in crate::engines::mysql) fn measure_data_loss(
    answers: &ProbeAnswers<'_>,
    old_primary: &OldPrimary,
    candidate: &MemberServer,
) -> Option<Probe> {
    let OldPrimary::Failed(FailedPrimary {
        server: Some(member),
        ..
    }) = old_primary
    else {
        return None;
    };

    let probed_pods = answers.parse(Server::read);
    let candidate = probed_pods.answer_of(&candidate.pod.name).ok()?;
    let script = if candidate.is_mariadb() {
        include_str!("measure-data-loss-mariadb.sh")
    } else {
        include_str!("measure-data-loss.sh")
    };
    let arguments = end_of_replication(candidate)?;
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    Some(Probe {
        id: DATA_LOSS_PROBE,
        container: member.container.clone(),
        argv: probe_argv(script, &arguments),
    })
}

/// Describes how far the candidate has received the binary log of its source, as the arguments of
/// the script that measures the rest.
fn end_of_replication(candidate: &Server) -> Option<Vec<String>> {
    if candidate.is_mariadb() {
        let (name, _) = candidate.logs.last()?.0.rsplit_once('.')?;
        let gtids = candidate.received_and_executed_gtids()?;
        return Some(vec![name.to_owned(), gtids.to_string()]);
    }

    let channel = candidate.channels.first()?;
    let (file, offset) = channel.received_position.clone()?;
    Some(vec![channel.source_uuid.clone()?, file, offset.to_string()])
}

impl Failover<'_> {
    /// Refuses for Group Replication, which elects its primary itself.
    pub(super) fn refuse_group_replication(&self) -> Option<Promotion<FailoverDetails>> {
        if !self.candidate.is_group_member() {
            return None;
        }
        let objection = Rule::Unsupported
            .permanent(
                "Group Replication elects a new primary by itself as long as a majority of members \
                 is online",
            )
            .requirement("a majority is online, or it is not known which members are")
            .fix(text!(
                "if the group has lost its majority, {} prints the command that recovers it",
                self.request.workload.command("status", "")
            ));
        Some(Promotion::refused(vec![objection]))
    }

    pub(super) fn objections(&self) -> Vec<Objection> {
        let mut objections = eligibility::check_gtids(self.members());
        objections.extend(self.rejoin_objection());
        objections.extend(self.check_replication());
        if objections
            .iter()
            .all(|objection| objection.can_be_overridden() && objection.rule != Rule::Diverged)
        {
            objections.extend(self.check_most_advanced());
        }
        objections.extend(eligibility::check_promotable(
            self.request,
            self.candidate,
            &self.siblings,
        ));
        objections.extend(eligibility::check_versions(self.candidate, self.members()));
        objections
    }

    /// Refuses if the failed primary cannot be configured to start read-only through a file on its
    /// volume. The candidate is checked in its place, because both have the same pod template.
    fn rejoin_objection(&self) -> Option<Objection> {
        if self.candidate.can_persist_read_only() {
            return None;
        }

        let name = self.candidate_name();
        let version = self.candidate.short_version();
        let reason = if self.candidate.is_mariadb() {
            format!(
                "{version} does not persist read_only, and does not seem to read option files in \
                 its data directory (the home directory of its process on {name})"
            )
        } else if self.candidate.ignores_persisted_variables() {
            format!("persisted_globals_load is off on {name}")
        } else {
            format!("{version} does not persist read_only across restarts")
        };
        let objection = Rule::RoleKept
            .permanent(reason)
            .requirement("the failed primary must not restart writable");
        Some(objection.fix(
            "fail over manually: make sure that the failed primary cannot start; on the most \
             advanced replica, run `STOP SLAVE; RESET SLAVE ALL` and set read_only = OFF; on the \
             others, run `CHANGE MASTER TO MASTER_HOST`",
        ))
    }

    /// Every replica must replicate from the failed primary, or from one that does: an interrupted
    /// switchover leaves such a chain. Replicas must apply transactions and be read-only.
    pub(super) fn check_replication(&self) -> Vec<Objection> {
        let namespace = &self.request.workload.meta.namespace;
        let from = self.failed_primary.pod.as_str();
        // The failed primary may have no pod.
        let is_direct = |channel: &Channel| {
            let source = eligibility::source_of(self.probed_pods, channel);
            // In an exchange, the planner has checked that another host is a Service of a member.
            let is_service =
                self.request.exchange.is_some() && self.probed_pods.named(&source).is_none();
            source == from || is_at(namespace, from, None, &channel.host) || is_service
        };
        let direct = self
            .members()
            .filter(|(_, server)| server.channels.iter().any(is_direct));
        let mut objections = Vec::new();
        for (member, server) in self.members() {
            let name = &member.pod.name;
            if server.is_writable && self.request.exchange.is_none() {
                objections.push(
                    Rule::TwoPrimaries
                        .permanent(format!("{name} is writable: read_only is off"))
                        .requirement("only the primary may be writable"),
                );
            }

            if server.channels.is_empty() && name != self.candidate_name() {
                objections.push(FailedPrimary::diverged_replica(
                    name,
                    "replicates from no server",
                ));
                continue;
            }

            let [channel] = server.channels.as_slice() else {
                let reason = format!("{name} has {} sources", server.channels.len());
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement("the primary must be the only source of every replica"),
                );
                continue;
            };

            let source = eligibility::source_of(self.probed_pods, channel);
            if !is_direct(channel) && !direct.clone().any(|(member, _)| member.pod.name == source) {
                let reason = format!(
                    "{name} replicates from {source}, not from {}",
                    self.failed_primary.pod
                );
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement("all replicas must replicate from the failed primary"),
                );
            }

            if channel.has_delayed_transactions() && name == self.candidate_name() {
                objections.push(delayed::refuse_candidate(name, server));
            }

            // A broken sibling can be rebuilt only once there is a primary.
            let stays_behind = channel.has_failed_applier() && name != self.candidate_name();
            if !channel.is_applying() && !stays_behind {
                let reason = format!("{name} does not apply transactions ({})", channel.state());
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement("received transactions must be applied before the promotion")
                        .fix(super::applier::start_advice(name, server, channel)),
                );
            }

            if is_direct(channel) && channel.is_receiving() {
                objections.push(
                    self.failed_primary
                        .still_connected(name, "replica_net_timeout"),
                );
            }
        }
        objections
    }

    /// The candidate must have, or have received, all transactions that any member has.
    pub(super) fn check_most_advanced(&self) -> Vec<Objection> {
        let name = self.candidate_name();
        let candidate_gtids = self.candidate.received_and_executed_gtids();
        let others = self.siblings.iter().filter_map(|(member, server)| {
            let other = &member.pod.name;
            let Some(missing) = candidate_gtids.as_ref().and_then(|candidate_gtids| {
                server
                    .received_and_executed_gtids()?
                    .difference(candidate_gtids)
            }) else {
                let reason = format!(
                    "it is unknown whether {other} has transactions that {name} does not have"
                );
                return Some(Rule::NotRead.unknown(reason));
            };
            (!missing.is_empty()).then(|| {
                not_most_advanced(
                    other,
                    server,
                    format!("{other} has transactions that {name} does not have: {missing}"),
                )
            })
        });
        others.collect()
    }

    pub(super) fn promotion(&self) -> Promotion<FailoverDetails> {
        let to = &self.request.candidate;
        let from = self.failed_primary.pod.as_str();
        let loss = self.data_loss();
        let unreplicated = loss
            .transactions
            .value()
            .copied()
            .filter(|number| *number > 0);

        // The promotion deletes the candidate's replication credentials.
        let read_credentials = match self.siblings.first() {
            Some((member, _)) => steps::credentials(member),
            None => steps::saved_credentials(to),
        };
        let account = steps::create_account(read_credentials.clone(), to);
        let follow = self.siblings.iter().map(|(member, server)| {
            delayed::awaited_if_current(steps::replicate_from(member, to, self.candidate), server)
        });
        let saves_credentials = self.siblings.is_empty();
        let mut after_rejoin = Vec::new();
        if unreplicated.is_none() {
            after_rejoin.push(steps::rejoin(
                self.failed_primary,
                read_credentials,
                to,
                self.candidate,
            ));
            if saves_credentials {
                after_rejoin.push(steps::delete_saved_credentials(to));
            }
        }

        let name = &to.pod.name;
        let rejoin_note = unreplicated.map(|number| {
            let rebuild = kubectl(
                "stateful rebuild {} -n {}",
                &[&from, &self.request.workload.meta.namespace],
            );
            text!(
                "{from} restarts read-only with {} that {name} does not have, and cannot replicate \
                 before {}",
                transactions(number),
                rebuild
            )
            .essential()
        });
        let mut notes = Vec::from_iter(rejoin_note);
        notes.extend(semi_sync_settings::failover_note(
            name,
            self.candidate,
            &self.siblings,
        ));
        if self.candidate.is_mariadb() {
            notes.push(text!(
                "read_only does not apply to privileged users: if they reach {from} again, {name} \
                 does not get their writes"
            ));
        }

        let mut before = Vec::new();
        let mut interim_notes = Vec::new();
        if saves_credentials {
            before.push(steps::save_credentials(to, to, from));
            interim_notes.push(text!(
                "the replication credentials of {name} are saved in its data directory until \
                 {from} rejoins"
            ));
        }

        Promotion {
            summary: self.summary(from, &loss),
            notes,
            interim_notes,
            before,
            promote: vec![steps::promote_without_primary(to, self.candidate, from)],
            after: [account].into_iter().chain(follow).collect(),
            details: FailoverDetails {
                unreplicated: Unreplicated {
                    limit_loss: self.limit_loss(),
                    ..Unreplicated::of(loss)
                },
                redirect: Redirect::AfterPromotion,
                rejoin: Some(rejoin(from, to, self.candidate, after_rejoin).into()),
                verify: None,
            },
            ..Promotion::default()
        }
    }

    fn limit_loss(&self) -> Option<HelperTask> {
        let mut arguments = end_of_replication(self.candidate)?;
        let operation = if self.candidate.is_mariadb() {
            // The size of its transactions is not measured, so every limit allows none.
            operations::LIMIT_DATA_LOSS_MARIADB
        } else {
            let limit = match self.request.accepted_loss {
                Some(AcceptedLoss::Bytes(limit)) => limit.min(i64::MAX.unsigned_abs()),
                Some(AcceptedLoss::Any | AcceptedLoss::Confirm) | None => 0,
            };
            arguments.push(limit.to_string());
            operations::LIMIT_DATA_LOSS
        };
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let operation = operation.with(&arguments);
        Some(HelperTask::measuring(
            self.failed_primary.pod.as_str(),
            operation,
            steps::helper_input(&self.request.candidate),
        ))
    }

    /// Names the transactions that were written directly to the candidate. Its promotion makes them
    /// part of the database.
    fn errant_warning(&self) -> Option<String> {
        let own = |sibling: &Server| {
            let extra = self
                .candidate
                .executed_gtids()?
                .difference(&sibling.executed_gtids()?)?;
            let own = extra.difference(
                &extra
                    .clone()
                    .without_origin(self.candidate.uuid(), self.candidate.id),
            );
            [self.candidate.own_missing_from(sibling), own]
                .into_iter()
                .flatten()
                .find(|gtids| !gtids.is_empty())
        };
        let errant = self.siblings.iter().find_map(|(_, sibling)| own(sibling))?;
        Some(format!(
            "{} has ERRANT transactions ({errant}), which all members then get",
            self.candidate_name()
        ))
    }

    fn summary(&self, from: &str, loss: &DataLoss) -> Summary {
        let mut summary = describe_data_loss(from, self.candidate_name(), loss);
        if let Some(warning) = self.errant_warning() {
            summary.add_to_data(&warning);
        }
        summary
    }

    /// Returns the unreplicated transactions of the failed primary, as far as they could be
    /// measured.
    fn data_loss(&self) -> DataLoss {
        let loss = self.measured_loss(DATA_LOSS_PROBE).and_then(|text| {
            if self.candidate.is_mariadb() {
                self.loss_of_mariadb(text)
            } else {
                self.loss_of_mysql(text).ok_or_else(unexpected_output)
            }
        });
        loss.unwrap_or_else(DataLoss::unknown)
    }

    /// Adds up the transactions in the output of `measure-data-loss.sh` that the candidate does not
    /// have.
    fn loss_of_mysql(&self, text: &str) -> Option<DataLoss> {
        let candidate_gtids = self.candidate.received_and_executed_gtids();
        let mut transactions = 0;
        let mut bytes: u64 = 0;
        for line in text.trim_end().strip_suffix("end")?.lines() {
            let (gtid, size) = line.split_once(' ')?;
            // The candidate may have received it since the probe.
            if gtid != "-"
                && let Some(received) = &candidate_gtids
                && received.count_missing(gtid)? == 0
            {
                continue;
            }
            transactions += 1;
            bytes = bytes.checked_add(size.parse().ok()?)?;
        }
        Some(DataLoss {
            bytes: Known::Value(bytes),
            transactions: Known::Value(transactions),
            estimate: None,
        })
    }

    /// Counts the transactions in the output of `measure-data-loss-mariadb.sh` that the candidate
    /// does not have.
    fn loss_of_mariadb(&self, text: &str) -> Result<DataLoss, String> {
        let line = |prefix: &str| {
            let found = text.lines().find_map(|line| line.strip_prefix(prefix));
            found.map(str::trim).ok_or_else(unexpected_output)
        };
        let before = line("before")?;
        let lost = line("lost")?;
        let candidate_gtids = self
            .candidate
            .received_and_executed_gtids()
            .ok_or("the transactions of the candidate are unknown")?;
        let before = self
            .candidate
            .parse_gtids(before)
            .ok_or_else(unexpected_output)?;
        if before
            .difference(&candidate_gtids)
            .is_none_or(|missing| !missing.is_empty())
        {
            return Err(format!(
                "{} is more than two binary log files behind the failed primary",
                self.candidate_name()
            ));
        }

        // The candidate may have received more since the probe.
        let number = candidate_gtids
            .count_missing(lost)
            .ok_or_else(unexpected_output)?;
        let bytes = if number == 0 {
            Known::Value(0)
        } else {
            Known::unknown(format!("{}, size not measured", transactions(number)))
        };
        Ok(DataLoss {
            bytes,
            transactions: Known::Value(number),
            estimate: None,
        })
    }
}

/// Plans the read-only restart of the failed primary `from` while `to` is the primary. The steps
/// `after` make it replicate.
pub(super) fn rejoin(
    from: &str,
    to: &MemberServer,
    server: &Server,
    after: Vec<Step>,
) -> HelperTask {
    HelperTask {
        description: format!("configure {from} to start read-only, in a helper pod"),
        operation: steps::start_read_only(server),
        input: Some(steps::helper_input(to)),
        port: None,
        timeout: HELPER_POD_TIMEOUT,
        why: format!(
            "{from} must not be writable while {} is the primary",
            to.pod.name
        ),
        rejoined_when: vec![steps::fenced(from)],
        after,
    }
}

fn unexpected_output() -> String {
    "unexpected output".to_owned()
}

fn transactions(number: u64) -> String {
    count(number, "committed transaction")
}

fn describe_data_loss(from: &str, to: &str, loss: &DataLoss) -> Summary {
    match &loss.transactions {
        Known::Value(0) => Summary::promising(format!(
            "failover from {from} without data loss: {to} has all of its transactions"
        )),
        Known::Value(number) => {
            let size = match &loss.bytes {
                Known::Value(size) => format!(" ({} of binary log)", bytes(*size)),
                Known::Unknown(_) => String::new(),
            };
            Summary::of_data(format!(
                "failover discards data that exists only on {from}: {}{size}",
                transactions(*number)
            ))
        }
        Known::Unknown(why) => Summary::of_data(format!(
            "failover discards all transactions that exist only on {from}; their number is unknown \
             ({why})"
        )),
    }
}
