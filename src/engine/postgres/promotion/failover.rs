//! Failover to the most advanced standby while the primary does not respond. The data loss is measured before the user
//! confirms.
//!
//! ```text
//! before   create replication slots on the candidate; clear synchronous_standby_names if commits would hang
//! (fence)  delete the old primary's pod, and keep it from running
//! lead     promote the candidate once no standby streams from the old primary and none has more WAL
//! after    the other standbys stream from the new primary
//! (rejoin) a helper pod rewinds or re-clones the old primary's data; only then its pod may run again
//! ```

use serde::Deserialize;

use super::eligibility::{self, no};
use super::{names, server, steps};
use crate::engine::postgres::server::{Lsn, Server};
use crate::engine::script::probe_argv;
use crate::engine::{
    DataLoss, FailedPrimary, FailoverEffects, MemberServer, OldPrimary, ProbeAnswers, Promotion, PromotionRequest,
    Rejoin, answer,
};
use crate::model::{Known, Pod, Probe};
use crate::plan::{EngineCheck, Limit, Objection, ObjectionKind, Verdict};

/// Identifies the output of the data loss measurement.
const DATA_LOSS_PROBE: &str = "postgres-remains";

/// Timeout for a re-clone of a whole server.
const COPY_LIMIT: Limit = Limit::seconds(24 * 60 * 60);

/// The members without the failed primary.
pub(in crate::engine) struct Failover<'a> {
    promoting: &'a PromotionRequest<'a>,
    failed_primary: &'a FailedPrimary,
    candidate: Server,
    siblings: Vec<(&'a MemberServer, Server)>,
}

/// Plans the failover to a standby.
pub(super) fn promotion(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    failed: &FailedPrimary,
) -> Promotion {
    let failover = match Failover::new(answers, request, failed) {
        Ok(survivors) => survivors,
        Err(objection) => return Promotion { objections: vec![objection], ..Promotion::default() },
    };
    let objections = failover.objections();
    if !objections.is_empty() {
        return Promotion { objections, ..Promotion::default() };
    }
    failover.promotion(answers)
}

/// Builds the query that measures, in the container of the failed primary, which WAL exists only there.
pub(in crate::engine) fn measure_data_loss(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
) -> Option<Probe> {
    let OldPrimary::Failed(FailedPrimary { server: Some(place), .. }) = &request.old_primary else { return None };
    let candidate = server(answers, &request.candidate.pod.name).ok()?;
    let has = candidate.has()?;
    let argv = probe_argv(include_str!("measure-data-loss.sh"), &[&has.to_string()]);
    Some(Probe { id: DATA_LOSS_PROBE, container: place.container.clone(), argv })
}

/// The output of `remains.sh`.
#[derive(Deserialize)]
struct MeasuredLoss {
    /// The end of the candidate's WAL at the time of the query.
    from: Lsn,
    /// The end of the failed primary's WAL.
    end: Option<Lsn>,
    /// Transactions committed in between.
    commits: u64,
    /// The last message of `pg_waldump`.
    said: String,
}

impl<'a> Failover<'a> {
    /// Reads the state of the remaining members.
    ///
    /// # Errors
    /// When a member did not respond.
    pub(in crate::engine) fn new(
        answers: &ProbeAnswers<'_>,
        request: &'a PromotionRequest<'a>,
        failed: &'a FailedPrimary,
    ) -> Result<Self, Objection> {
        let read = |place: &MemberServer| {
            server(answers, &place.pod.name).map_err(|why| {
                let measured = format!("{} does not respond: {why}", place.pod.name);
                Objection::new("silent", ObjectionKind::Unknown, measured, "all remaining members must respond")
            })
        };
        let candidate = read(&request.candidate)?;
        let siblings = request.siblings.iter().map(|place| Ok((place, read(place)?))).collect::<Result<_, _>>()?;
        Ok(Self { promoting: request, failed_primary: failed, candidate, siblings })
    }

    fn name(&self) -> &str {
        &self.promoting.candidate.pod.name
    }

    fn objections(&self) -> Vec<Objection> {
        let mut found = eligibility::decides_by_itself(self.promoting.workload);
        found.extend(eligibility::applies(self.name(), &self.candidate));
        found.extend(self.most_advanced());
        found.extend(self.still_streaming());
        for (place, server) in &self.siblings {
            found.extend(self.can_follow(&place.pod.name, server));
        }
        if self.promoting.candidate.host.is_none() {
            let measured = format!("{} has no DNS name", self.name());
            found.push(no("host", measured, "standbys need a stable name to connect to"));
        }
        found
    }

    /// No other standby may have more WAL: it could not follow the candidate.
    pub(in crate::engine) fn most_advanced(&self) -> Vec<Objection> {
        let name = self.name();
        let (Some(own), Some(line)) = (self.candidate.has(), self.candidate.timeline()) else {
            let measured = format!("WAL position of {name} is unknown");
            return vec![Objection::new("position", ObjectionKind::Unknown, measured, "unknown counts as unsafe")];
        };
        let others = self.siblings.iter().filter_map(|(place, server)| {
            let other = &place.pod.name;
            match (server.timeline(), server.has()) {
                (Some(others), Some(has)) if (others, has) <= (line, own) => None,
                (Some(others), Some(has)) => Some(
                    no(
                        "behind",
                        format!("{name} has WAL up to {own}, {other} up to {has} (timelines {line}, {others})"),
                        "promote the standby with the most WAL: it loses least, and only then can the others follow it",
                    )
                    .way_out(format!("--to {other}")),
                ),
                (_, _) => Some(Objection::new(
                    "position",
                    ObjectionKind::Unknown,
                    format!("WAL position of {other} is unknown"),
                    "unknown counts as unsafe",
                )),
            }
        });
        others.collect()
    }

    /// If its node is down, the old primary counts as stopped only once no standby streams from it.
    pub(in crate::engine) fn still_streaming(&self) -> Vec<Objection> {
        if self.failed_primary.node_ready {
            return Vec::new();
        }
        let all = std::iter::once((self.name(), &self.candidate))
            .chain(self.siblings.iter().map(|(place, server)| (place.pod.name.as_str(), server)));
        let receiving = all.filter(|(_, server)| receives(server, self.name()));
        receiving
            .map(|(name, _)| {
                Objection::new(
                    "alive",
                    ObjectionKind::Transient,
                    format!("{name} still reports a connection to {}", self.failed_primary.pod),
                    format!(
                        "node/{} cannot confirm that {} has stopped, so no standby may be connected",
                        self.failed_primary.node.name, self.failed_primary.pod
                    ),
                )
                .way_out(format!(
                    "wait for wal_receiver_timeout (60 s by default); if the connection stays, {} still runs",
                    self.failed_primary.pod
                ))
            })
            .collect()
    }

    /// A standby does not start with lower values than its primary has.
    fn can_follow(&self, other: &str, server: &Server) -> Vec<Objection> {
        let number =
            |server: &Server, read: eligibility::Setting| read(server).and_then(|value| value.parse::<i64>().ok());
        let short = eligibility::AT_LEAST.iter().filter_map(|(setting, read)| {
            let (own, value) = (number(&self.candidate, *read)?, number(server, *read)?);
            (value < own).then(|| {
                no(
                    "settings",
                    format!("{setting} is {value} on {other} and {own} on {}", self.name()),
                    "a standby does not start with a lower value than its primary",
                )
                .way_out(format!("--to {other}"))
            })
        });
        let ids = (&server.system_identifier, &self.candidate.system_identifier);
        let same = matches!(ids, (Some(own), Some(other)) if own == other);
        let differs = (!same).then(|| {
            let measured = format!("system identifiers of {other} and {} do not match", self.name());
            no("otherData", measured, "all members must be copies of the same primary")
        });
        short.chain(differs).collect()
    }

    /// Whether the standbys use replication slots.
    fn uses_slots(&self) -> bool {
        let mut all = std::iter::once(&self.candidate).chain(self.siblings.iter().map(|(_, server)| server));
        all.any(|server| server.settings.primary_slot_name.as_deref().is_some_and(|name| !name.is_empty()))
    }

    /// Returns the name of a member's slot on the candidate; empty if the standbys use no slots.
    fn slot(&self, pod: &str) -> String {
        if self.uses_slots() { pod.replace('-', "_") } else { String::new() }
    }

    /// Whether commits on the candidate would wait for missing standbys.
    fn blocks_commits(&self) -> bool {
        let rule = self.candidate.settings.synchronous_standby_names.as_deref().unwrap_or_default();
        let named = names::names(rule);
        if named.is_empty() {
            return false;
        }
        let is_named =
            |pod: &str| named.iter().any(|name| name == "*" || name == pod || *name == pod.replace('-', "_"));
        let there = self.siblings.iter().filter(|(place, _)| is_named(&place.pod.name)).count();
        there < crate::engine::postgres::sync::wanted(rule) as usize
    }

    fn promotion(&self, answers: &ProbeAnswers<'_>) -> Promotion {
        let (to, from) = (&self.promoting.candidate, self.failed_primary.pod.as_str());
        let port = self.candidate.settings.port.clone().unwrap_or_else(|| "5432".to_owned());
        let way = (to.host.clone().unwrap_or_default(), port);
        let members = self.siblings.iter().map(|(place, _)| place.pod.name.as_str()).chain([from]);
        let mut slots: Vec<String> = members.map(|pod| self.slot(pod)).filter(|slot| !slot.is_empty()).collect();
        slots.retain(|name| !self.candidate.slots.iter().any(|slot| slot.slot_name == *name));
        let loss = self.loss(answers);
        let mut notes = Vec::new();
        if self.blocks_commits() {
            notes.push(format!(
                "commits on {} would wait for missing standbys: its synchronous_standby_names is cleared; set it again \
                 when all members are back",
                to.pod.name
            ));
        }
        if self.uses_slots() {
            notes.push(format!("{} retains WAL for {from} until it is back: watch the free disk space", to.pod.name));
        }
        let hangs = self.blocks_commits().then(|| steps::set_rule(to, ""));
        let directory = self.candidate.settings.data_directory.clone().unwrap_or_default();
        Promotion {
            summary: manner(from, &to.pod.name, &loss),
            notes,
            before: steps::create_slots(to, &slots).into_iter().chain(hangs).collect(),
            promote: vec![steps::promote_without_primary(self.promoting, from)],
            after: self
                .siblings
                .iter()
                .map(|(place, _)| steps::follow(place, &to.pod.name, &way, &self.slot(&place.pod.name)))
                .collect(),
            verify_write: steps::verify(self.promoting, &way.1),
            failover: Some(FailoverEffects {
                loss,
                rejoin: Some(Rejoin {
                    words: format!("rewind {from} to {} in a helper pod (pg_rewind), or re-clone it", to.pod.name),
                    argv: steps::rejoin(&directory, &way, &self.slot(from)),
                    input: to.process(steps::conninfo(&way, from)),
                    port: way.1.parse().ok(),
                    limit: COPY_LIMIT,
                    why: format!("data that exists only on {from} is discarded"),
                    rejoined_when: vec![steps::follows(from, &to.pod.name), steps::settled(&to.pod.name)],
                    after: Vec::new(),
                }),
            }),
            ..Promotion::default()
        }
    }

    /// Returns what exists only on the failed primary, as far as it could be measured.
    pub(in crate::engine) fn loss(&self, answers: &ProbeAnswers<'_>) -> DataLoss {
        let age = self.candidate.replay_age_ms.and_then(|age| u64::try_from(age).ok());
        let bound = age.map(|age| format!("the last transaction on {} is {} s old", self.name(), age / 1000));
        let read = |text: &str| {
            serde_json::from_str::<MeasuredLoss>(text).map_err(|error| answer::one_line(&error.to_string()))
        };
        let outputs: Vec<_> = answers.outputs.to_vec();
        let pod = answers.pods.iter().find(|pod| pod.meta.name == self.failed_primary.pod.0);
        let printed = |pod: &&Pod| answer::stdout_of(&outputs, pod, DATA_LOSS_PROBE);
        let remains = match (&self.failed_primary.server, pod.map(printed)) {
            (None, _) | (_, None) => Err(format!("no container is running in {}", self.failed_primary.pod)),
            (Some(_), Some(printed)) => printed.and_then(read),
        };
        let (bytes, transactions) = match remains {
            Ok(MeasuredLoss { from, end: Some(end), commits, said: _ }) => {
                // The candidate may have received more WAL since.
                let has = self.candidate.has().unwrap_or(from).max(from);
                (Known::Value(end.0.saturating_sub(has.0)), Known::Value(commits))
            }
            Ok(MeasuredLoss { said, .. }) => {
                let why = format!("end of WAL on {} not found: {}", self.failed_primary.pod, answer::one_line(&said));
                (Known::unknown(why.clone()), Known::unknown(why))
            }
            Err(why) => (Known::unknown(why.clone()), Known::unknown(why)),
        };
        DataLoss { bytes, transactions, bound }
    }
}

/// Describes the data loss of a failover.
pub(in crate::engine) fn manner(from: &str, to: &str, loss: &DataLoss) -> String {
    let bound = loss.bound.as_ref().map(|bound| format!("; {bound}")).unwrap_or_default();
    match (&loss.bytes, &loss.transactions) {
        (Known::Value(0), _) => format!("failover from {from} without data loss: {to} has all of its WAL"),
        (Known::Value(bytes), Known::Value(transactions)) => {
            let wal = crate::phrase::bytes(*bytes);
            let failed = match transactions {
                1 => format!("1 committed transaction ({wal} of WAL) that exists"),
                number => format!("{number} committed transactions ({wal} of WAL) that exist"),
            };
            format!("failover discards {failed} only on {from}{bound}")
        }
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => {
            format!("failover discards the data that exists only on {from}, which cannot be measured ({why}){bound}")
        }
    }
}

/// Whether a standby streams from a server other than the candidate.
fn receives(server: &Server, candidate: &str) -> bool {
    server.wal_receiver.as_ref().is_some_and(|receiver| {
        let host = receiver.sender_host.as_deref().unwrap_or_default();
        receiver.status.as_deref() == Some("streaming") && host.split('.').next() != Some(candidate)
    })
}

/// Right before the promotion: no standby streams from the old primary or has more WAL, and the candidate has replayed all.
pub(super) fn received(check: &EngineCheck, candidate: &Server, answers: &ProbeAnswers<'_>) -> Verdict {
    let (pod, from) = (check.name("pod"), check.name("from"));
    if !candidate.in_recovery {
        return Verdict::broken(format!("{pod} already accepts writes"));
    }
    let (Some(has), Some(replayed)) = (candidate.has(), candidate.replay_lsn) else {
        return Verdict::unknown(format!("WAL position of {pod} is unknown"));
    };
    let others = answers.pods.iter().filter(|one| one.meta.name != pod && one.meta.name != from);
    let others = others.map(|other| (other.meta.name.as_str(), server(answers, &other.meta.name)));
    for (name, server) in others.chain([(pod, Ok(candidate.clone()))]) {
        match server {
            Err(why) => return Verdict::unknown(format!("{name} does not respond ({why})")),
            Ok(server) if receives(&server, pod) => {
                return Verdict::not_yet(format!("{name} still reports a connection to {from}"));
            }
            Ok(server) if server.has() > Some(has) => {
                return Verdict::broken(format!("{name} has more WAL than {pod}: promote {name} instead"));
            }
            Ok(_) => {}
        }
    }
    if replayed < has {
        return Verdict::not_yet(format!("{pod} has replayed WAL up to {replayed}, of {has}"));
    }
    Verdict::Holds
}
