//! Failover: the most advanced replica becomes the master while the old master does not respond.
//!
//! ```text
//! before   check that the others can connect to the candidate, and that all can save their
//!          configuration
//! (fence)  stop the failed master's pod and keep it from starting
//! promote  once no replica is connected to it, and none is ahead of the candidate, promote the
//!          candidate
//! after    make the other replicas replicate from it
//! (rejoin) a helper pod configures the failed master as a replica; only then may its pod restart
//! ```
//!
//! If its configuration file is not on its volume, it restarts as a master and becomes a replica as
//! soon as it responds (`demote`); by then the Services select the new master. With Sentinel, a
//! sentinel runs the failover (`sentinel_failover`); in a Redis Cluster a replica replaces the
//! master of its own slots with the votes of a majority of masters (`cluster_failover_force`).

use super::check::{has_data, is_master, is_most_advanced, pod_replicates_from};
use super::failover_command::{
    COMMAND_TIMEOUT, REPLICATION_TIMEOUT, replicate_from, save_role, test_connection,
    test_save_role,
};
use super::{Failover, eligibility};
use crate::engine_api::answer::identifier;
use crate::engine_api::promotion::step;
use crate::engine_api::replication::{check_dns_name, not_most_advanced};
use crate::engine_api::{
    DataLoss, FailedPrimary, FailoverDetails, HelperTask, MemberServer, Promotion, Redirect,
    Rejoin, Unreplicated,
};
use crate::engines::redis::operations;
use crate::engines::redis::server::{Server, Upstream};
use crate::model::{Known, Objection, Recipient, Rule, Workload, is_at};
use crate::phrase::{Text, text};
use crate::plan::{AppliedWhen, Check, Effect, Reversal, RouteIs, Step, Summary, Timeout, Undo};

/// Timeout for starting a helper pod and writing one line.
pub(in crate::engines::redis) const HELPER_POD_TIMEOUT: Timeout = Timeout::seconds(300);

/// Returns the objections and steps for promoting a replica without its master.
pub(super) fn promotion(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    let mut objections = failover.objections();
    objections.extend(check_dns_name(&failover.request.candidate));
    match (
        &failover.request.candidate.host,
        &failover.candidate.upstream,
    ) {
        (Some(host), Some(upstream)) if objections.is_empty() => failover.promotion(host, upstream),
        (_, _) => Promotion::refused(objections),
    }
}

impl Failover<'_> {
    /// Whether a host name or address is the failed master's.
    pub(super) fn is_failed_primary(&self, host: &str) -> bool {
        let name = self.failed_primary.pod.as_str();
        let pod = self.probed_pods.named(name).map(|probed| probed.pod);
        let namespace = &self.request.workload.meta.namespace;
        let ip = pod.and_then(|pod| pod.ip.as_deref());
        if is_at(namespace, name, ip, host) || pod.is_some_and(|pod| pod.is_host(host)) {
            return true;
        }

        // In an exchange, the planner has checked that the source is a member, or a Service of one.
        self.request.exchange.is_some() && self.probed_pods.iter().all(|other| !other.is_host(host))
    }

    pub(super) fn objections(&self) -> Vec<Objection> {
        let mut objections: Vec<Objection> = self
            .members()
            .flat_map(|(member, server)| self.check_replica(member, server))
            .collect();
        for (member, server) in self.members() {
            let upstream = server
                .upstream
                .as_ref()
                .map(|upstream| upstream.host.as_str());
            if let Some(host) = upstream.filter(|host| !self.is_failed_primary(host)) {
                let host = identifier(host);
                let reason = format!(
                    "{} replicates from {host}, not from {}",
                    member.pod.name, self.failed_primary.pod
                );
                objections.push(
                    Rule::Replicating
                        .permanent(reason)
                        .requirement("all replicas must replicate from the failed master"),
                );
            }
        }

        objections.extend(self.check_most_advanced(self.siblings.iter().copied()));
        // The failed master counts as a replica: it rejoins as one. An unknown limit is no reason
        // to stay without a master.
        if self.candidate.min_replicas.value().is_some() {
            objections.extend(eligibility::check_min_replicas(
                self.candidate_name(),
                self.candidate,
                self.siblings.len() + 1,
            ));
        }
        objections
    }

    /// Every replica must be disconnected from the failed master, have a complete copy, and be
    /// read-only.
    pub(super) fn check_replica(&self, member: &MemberServer, server: &Server) -> Vec<Objection> {
        let name = &member.pod.name;
        let from = &self.failed_primary.pod;
        let Some(upstream) = &server.upstream else {
            let reason = format!("{name} is a master");
            return vec![
                Rule::TwoPrimaries
                    .permanent(reason)
                    .requirement("only the master may be writable"),
            ];
        };

        let mut objections = Vec::new();
        if !upstream.read_only {
            objections.push(eligibility::writable_replica(member));
        }
        if upstream.is_syncing {
            objections.push(
                Rule::Replicating
                    .transient(format!("{name} is syncing from {from}"))
                    .requirement("replicas must have a complete copy"),
            );
        } else if upstream.is_up {
            let reason = format!("{name} is still connected to {from}");
            objections.push(
                Rule::PrimaryResponds
                    .transient(reason)
                    .requirement("a failover needs a master that does not respond")
                    .fix(
                        "wait for repl-timeout (60 s by default); if the connection persists, the \
                         master is still running",
                    ),
            );
        }
        objections
    }

    /// No other replica may be ahead of the candidate.
    pub(super) fn check_most_advanced<'s>(
        &self,
        others: impl Iterator<Item = (&'s MemberServer, &'s Server)>,
    ) -> Vec<Objection> {
        let name = self.candidate_name();
        let unknown = |reason| Rule::NotRead.unknown(reason);
        if self.candidate.has_restarted_empty() {
            let reason = format!("{name} has no keys, and has received none since it started");
            return vec![
                unknown(reason)
                    .requirement("the other members would resync from an empty master")
                    .fix(format!(
                        "promote a replica that has data, or bring {} back",
                        self.failed_primary.pod
                    )),
            ];
        }
        // An offset of 0 or 1 means that the replica has lost its position in a restart.
        if self.candidate.offset <= 1
            && !(self.candidate.has_aof
                && self.candidate.keys.value().is_some_and(|keys| *keys > 0))
        {
            return vec![unknown(format!(
                "the replication offset of {name} is unknown"
            ))];
        }

        let others = others.filter_map(|(member, server)| {
            let other = &member.pod.name;
            match server.is_ahead_of(self.candidate) {
                None => Some(
                    unknown(format!(
                        "{name} and {other} have different replication IDs: it is unknown which \
                         one is ahead"
                    ))
                    .fix(format!("bring {} back", self.failed_primary.pod)),
                ),
                Some(true) if server.replication_id != self.candidate.replication_id => Some(
                    not_most_advanced(other, format!("{other} has more keys than {name}")),
                ),
                Some(true) => Some(not_most_advanced(
                    other,
                    format!(
                        "{name} is at replication offset {}, {other} at {}",
                        self.candidate.offset, server.offset
                    ),
                )),
                Some(false) => None,
            }
        });
        others.collect()
    }

    fn promotion(&self, host: &str, upstream: &Upstream) -> Promotion<FailoverDetails> {
        let to = &self.request.candidate;
        // All servers of a StatefulSet use the same port.
        let port = upstream.port.as_str();
        let servers = self.members().map(|(_, server)| server);
        let rejoin = rejoin(
            self.request.workload,
            self.failed_primary,
            servers,
            to,
            host,
            port,
        );
        let members: Vec<&MemberServer> = self.siblings.iter().map(|(member, _)| *member).collect();
        let connection_tests = members
            .iter()
            .map(|member| test_connection(member, to, host, port));
        let description = format!("promote {} (REPLICAOF NO ONE)", to.pod.name);
        let mut promote = self.promote(
            to.command(description, operations::PROMOTE.with(&[])),
            COMMAND_TIMEOUT,
        );
        promote.ensures.push(has_data(to, self.candidate));

        Promotion {
            notes: self.notes(matches!(rejoin, Rejoin::PrepareVolumes(_))),
            before: connection_tests.chain([test_save_role(to)]).collect(),
            promote: vec![promote],
            keeps_data: Some(has_data(to, self.candidate)),
            // An interrupted promotion counts as done even if it has not saved the role.
            after: std::iter::once(save_role(to))
                .chain(
                    members
                        .iter()
                        .map(|member| replicate_from(member, to, host, port)),
                )
                .collect(),
            details: FailoverDetails {
                unreplicated: self.unreplicated(),
                redirect: Redirect::BeforePromotion,
                rejoin: Some(rejoin),
                verify: None,
            },
            ..self.base_promotion()
        }
    }

    /// Returns why the failed master must not restart as the master. It is assumed to have the
    /// candidate's settings. An AOF survives a crash of the process, but a crash of the node may
    /// lose its last writes.
    /// <https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/>
    fn restart_risk(&self) -> Option<String> {
        let from = &self.failed_primary.pod;
        if self.candidate.has_aof && self.failed_primary.node_ready {
            return None;
        }
        Some(format!(
            "{from} would restart with older data than its replicas, and they would resync from it"
        ))
    }

    /// Describes the data loss, which does not depend on how the candidate is promoted.
    pub(super) fn base_promotion<Details: Default>(&self) -> Promotion<Details> {
        let loss = self.data_loss();
        let estimate = loss
            .estimate
            .as_ref()
            .map_or_default(|estimate| format!("; {estimate}"));
        let from = &self.failed_primary.pod;
        Promotion {
            summary: Summary::of_data(format!(
                "failover discards data that exists only on {from}; its size is unknown{estimate}"
            )),
            ..Promotion::default()
        }
    }

    /// The data at stake if the failed master is stopped before the promotion.
    pub(super) fn unreplicated(&self) -> Unreplicated {
        Unreplicated {
            restart_risk: self.restart_risk(),
            ..Unreplicated::of(self.data_loss())
        }
    }

    /// Returns the data loss. The latest offset of a master is only in its memory, so the loss is
    /// unknown.
    pub(super) fn data_loss(&self) -> DataLoss {
        let why = format!(
            "the last replication offset of {} is unknown",
            self.failed_primary.pod
        );
        let since = match self
            .candidate
            .upstream
            .as_ref()
            .and_then(|upstream| upstream.down_seconds)
        {
            Some(seconds) => format!("lost its connection {seconds} s ago"),
            None => "does not report when it lost its connection".to_owned(),
        };
        let name = self.candidate_name();
        let estimate = match self.candidate.keys.value() {
            Some(keys) if self.candidate.offset <= 1 => format!(
                "{name} has restarted, and has {} from its append-only file",
                crate::phrase::count(*keys, "key")
            ),
            Some(_) | None => format!(
                "{name} has replicated up to offset {}, and {since}",
                self.candidate.offset
            ),
        };
        DataLoss {
            estimate: Some(estimate),
            ..DataLoss::unknown(why)
        }
    }

    fn notes(&self, is_on_pvc: bool) -> Vec<Text> {
        let to = self.candidate_name();
        let from = self.failed_primary.pod.as_str();
        let rejoin_note = if is_on_pvc {
            text!(
                "{from} resyncs from {to} when it rejoins, and discards data that exists only on \
                 {from}"
            )
        } else {
            text!(
                "{from} has no configuration file on its volume: it restarts as a master, and \
                 becomes a replica of {to} as soon as it responds; writes that clients send \
                 directly to {from} before that are lost; this repeats after every restart of \
                 {from}, and {to} restarts as its replica: change the roles in the pod template"
            )
            .essential()
        };
        let mut notes = vec![rejoin_note];
        let followers = self.siblings.len();
        if let Known::Value(required) = self.candidate.min_replicas
            && required as usize > followers
        {
            notes.push(
                text!(
                    "{to} refuses writes until {from} replicates from it (min-replicas-to-write \
                 {required})"
                )
                .essential(),
            );
        }
        notes
    }

    /// The candidate is promoted by `effect`, after the check that no other replica is ahead of it.
    pub(super) fn promote(&self, effect: Effect, timeout: Timeout) -> Step {
        let to = &self.request.candidate;
        let from = self.failed_primary.pod.as_str();
        let name = &to.pod.name;
        let run_id = self.candidate.run_id.as_deref().unwrap_or_default();
        let reversal = Reversal {
            effect: to.command(
                format!("keep {name} as a replica"),
                operations::CHECK_STILL_REPLICA.with(&[run_id]),
            ),
            applied_when: AppliedWhen::Idempotent,
            ensures: Vec::new(),
        };
        let why = format!(
            "data that exists only on {from} is lost, and {from} rejoins as a replica of {name}"
        );
        let undo = Undo::PointOfNoReturn {
            by: Box::new(reversal),
            why: why.into(),
        };
        let step = step(
            effect,
            AppliedWhen::Observed(is_master(to)),
            vec![is_master(to)],
            undo,
            timeout,
        );
        Step {
            requires: vec![is_most_advanced(to, from)],
            ..step
        }
    }
}

/// How the failed master becomes a replica of `to`: in a helper pod if all `servers` have the same
/// configuration file on a PVC, otherwise as soon as it responds.
pub(super) fn rejoin<'s>(
    workload: &Workload,
    failed: &FailedPrimary,
    mut servers: impl Iterator<Item = &'s Server>,
    to: &MemberServer,
    host: &str,
    port: &str,
) -> Rejoin {
    let from = failed.pod.as_str();
    let file = servers.next().and_then(|server| server.file.as_deref());
    let file = file.filter(|file| {
        servers.all(|server| server.file.as_deref() == Some(file))
            && eligibility::is_on_pvc(workload, &failed.container, file)
    });
    let Some(file) = file else {
        return Rejoin::DemoteOnReturn(Box::new(demote(workload, from, to, host, port)));
    };
    Rejoin::from(HelperTask {
        description: format!(
            "configure {from} to start as a replica of {}, in a helper pod",
            to.pod.name
        ),
        operation: operations::CONFIGURE_REPLICA.with(&[file, host, port]),
        input: Some(to.process(operations::ROLE.with(&[]))),
        port: None,
        timeout: HELPER_POD_TIMEOUT,
        why: format!(
            "{from} must not start as a second master while {} is the master",
            to.pod.name
        ),
        rejoined_when: vec![pod_replicates_from(from, to)],
        after: Vec::new(),
    })
}

/// Makes the old master a replica as soon as it responds.
fn demote(set: &Workload, from: &str, to: &MemberServer, host: &str, port: &str) -> Step {
    let description = format!(
        "make {from} replicate from {} as soon as it responds",
        to.pod.name
    );
    let failed = Recipient::member(set, from);
    let arguments = [failed.host(), port, host, port];
    let demote = step(
        to.poll(description, operations::DEMOTE.with(&arguments)),
        AppliedWhen::Idempotent,
        vec![pod_replicates_from(from, to)],
        Undo::impossible(text!(
            "{from} must not remain a second master while {} is the master",
            to.pod.name
        )),
        REPLICATION_TIMEOUT,
    );

    // `kubectl apply` may have reverted the selector of a Service.
    Step {
        requires: vec![Check::Route(RouteIs::Avoiding(from.into()))],
        ..demote
    }
}
