//! Failover: the most advanced replica becomes the master while the old master does not respond.
//!
//! ```text
//! before   check that the others can connect to the candidate, and that all can save their configuration
//! (fence)  stop the failed master's pod and keep it from starting
//! lead     once no replica is connected to it, and none is ahead of the candidate, promote the candidate
//! after    make the other replicas replicate from it
//! (rejoin) a helper pod configures the failed master as a replica; only then its pod may start again
//! ```
//!
//! If its configuration file is not on its volume, it comes back as a master and becomes a replica as soon as it responds
//! (`demote`); by then the Services select the new master. With Sentinel, a sentinel runs the failover (`telling`); in a Redis
//! Cluster a replica replaces the master of its own slots if a majority of masters votes for it (`forcing`).

use super::check::{follows_by_name, furthest, leads};
use super::eligibility::{self, no, passing};
use super::failover_command::{COMMAND_LIMIT, FOLLOW_LIMIT, follow, rehearse, rewrite, step};
use super::{cluster_failover_force, sentinel_failover};
use crate::engine::redis::probe::change;
use crate::engine::redis::server::{Server, Upstream};
use crate::engine::redis::topology::{ProbedPod, is_cluster};
use crate::engine::script::change_argv;
use crate::engine::{
    DataLoss, FailedPrimary, FailoverEffects, MemberServer, ProbeAnswers, Promotion, PromotionRequest, Rejoin,
};
use crate::model::{Known, Workload, is_at};
use crate::plan::{AppliedWhen, Effect, HELPER_INPUT, Limit, Objection, ObjectionKind, Reversal, Step, Undo};

/// Limit for starting a helper pod and writing one line.
const HELPER_POD_LIMIT: Limit = Limit::seconds(300);

/// The remaining members.
pub(super) struct Failover<'a> {
    pub(super) promoting: &'a PromotionRequest<'a>,
    pub(super) lost: &'a FailedPrimary,
    /// The IP address of the failed master's pod, if it still has one.
    pub(super) ip: Option<&'a str>,
    pub(super) subjects: Vec<ProbedPod<'a>>,
    pub(super) candidate: Server,
    pub(super) siblings: Vec<(&'a MemberServer, Server)>,
}

/// Returns the objections and steps for promoting a replica without its master.
pub(super) fn promotion(
    answers: &ProbeAnswers<'_>,
    request: &PromotionRequest<'_>,
    failed: &FailedPrimary,
) -> Promotion {
    let refused = |objections| Promotion { objections, ..Promotion::default() };
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let failover = match Failover::new(answers, probed_pods, request, failed) {
        Ok(survivors) => survivors,
        Err(objection) => return refused(vec![objection]),
    };
    if is_cluster(&failover.subjects) {
        return cluster_failover_force::promotion(&failover);
    }
    if failover.subjects.iter().any(|probed| probed.sentinel.is_some()) {
        return sentinel_failover::promotion(&failover);
    }
    let mut objections = failover.objections();
    if request.candidate.host.is_none() {
        let measured = format!("{} has no DNS name in the governing Service", failover.name());
        objections.push(no("noName", measured, "the other members need a name that survives a restart"));
    }
    match (&request.candidate.host, &failover.candidate.upstream) {
        (Some(host), Some(upstream)) if objections.is_empty() => failover.promotion(host, upstream),
        (_, _) => refused(objections),
    }
}

impl<'a> Failover<'a> {
    fn new(
        answers: &ProbeAnswers<'a>,
        probed_pods: Vec<ProbedPod<'a>>,
        request: &'a PromotionRequest<'a>,
        failed: &'a FailedPrimary,
    ) -> Result<Self, Objection> {
        let read = |place: &MemberServer| {
            let found = probed_pods.iter().find(|one| one.name() == place.pod.name);
            let server = found.map_or(Err("no pod"), |one| one.server.as_ref().map_err(String::as_str));
            server.cloned().map_err(|why| {
                let measured = format!("{} does not respond: {why}", place.pod.name);
                Objection::new("silent", ObjectionKind::Unknown, measured, "all remaining members must respond")
            })
        };
        let candidate = read(&request.candidate)?;
        let siblings = request.siblings.iter().map(|place| Ok((place, read(place)?))).collect::<Result<_, _>>()?;
        let pod = answers.pods.iter().find(|pod| pod.meta.name == failed.pod.0);
        let ip = pod.and_then(|pod| pod.ip.as_deref());
        Ok(Self { promoting: request, lost: failed, ip, subjects: probed_pods, candidate, siblings })
    }

    fn name(&self) -> &str {
        &self.promoting.candidate.pod.name
    }

    fn all(&self) -> impl Iterator<Item = (&MemberServer, &Server)> {
        let siblings = self.siblings.iter().map(|(place, server)| (*place, server));
        std::iter::once((&self.promoting.candidate, &self.candidate)).chain(siblings)
    }

    /// Whether a host name or address is the failed master's.
    pub(super) fn is_lost(&self, host: &str) -> bool {
        is_at(&self.promoting.workload.meta.namespace, self.lost.pod.as_str(), self.ip, host)
    }

    /// Returns the member at a place.
    pub(super) fn subject(&self, place: &MemberServer) -> Option<&ProbedPod<'a>> {
        self.subjects.iter().find(|probed| probed.name() == place.pod.name)
    }

    pub(super) fn objections(&self) -> Vec<Objection> {
        let mut found: Vec<Objection> = self.all().flat_map(|(place, server)| self.of_replica(place, server)).collect();
        for (place, server) in self.all() {
            let upstream = server.upstream.as_ref().map(|upstream| upstream.host.as_str());
            if let Some(host) = upstream.filter(|host| !self.is_lost(host)) {
                let measured = format!("{} replicates from {host}, not from {}", place.pod.name, self.lost.pod);
                found.push(no("chained", measured, "all replicas must replicate from the failed master"));
            }
        }
        found.extend(self.most_advanced(self.siblings.iter().map(|(place, server)| (*place, server))));
        // The failed master becomes a replica of the new one in the end.
        found.extend(eligibility::enough(self.name(), &self.candidate, self.siblings.len() + 1));
        found.extend(eligibility::given(self.promoting.workload, &self.lost.container));
        found
    }

    /// Every replica must be disconnected from the failed master, have a complete copy, and be read-only.
    pub(super) fn of_replica(&self, place: &MemberServer, server: &Server) -> Vec<Objection> {
        let (name, from) = (&place.pod.name, &self.lost.pod);
        let writable = |measured| vec![no("writable", measured, "only the master may be writable")];
        let Some(upstream) = &server.upstream else { return writable(format!("{name} is a master")) };
        let mut found = Vec::new();
        if !upstream.read_only {
            found.extend(writable(format!("{name} is writable (replica-read-only no)")));
        }
        if upstream.copies {
            found.push(passing(
                "notReplicating",
                format!("{name} is syncing from {from}"),
                "replicas must have a complete copy",
            ));
        } else if upstream.is_up {
            let measured = format!("{name} is still connected to {from}");
            found
                .push(passing("alive", measured, "a failover needs a master that does not respond").way_out(
                    "wait for repl-timeout (60 s by default); if the connection stays, the master still runs",
                ));
        }
        found
    }

    /// No other replica may be ahead of the candidate.
    pub(super) fn most_advanced<'s>(
        &self,
        others: impl Iterator<Item = (&'s MemberServer, &'s Server)>,
    ) -> Vec<Objection> {
        let name = self.name();
        let unknown =
            |measured| Objection::new("position", ObjectionKind::Unknown, measured, "unknown counts as unsafe");
        // 1 means no offset: the replica restarted without its data, or never had any.
        if self.candidate.offset <= 1 {
            return vec![unknown(format!("the replication offset of {name} is unknown"))];
        }
        let others = others.filter_map(|(place, server)| {
            let other = &place.pod.name;
            match server.offset_beside(&self.candidate) {
                None => Some(
                    unknown(format!(
                        "{name} and {other} have different replication IDs: it is unknown which one is ahead"
                    ))
                    .way_out(format!("bring {} back", self.lost.pod)),
                ),
                Some(offset) if offset > self.candidate.offset => Some(
                    no(
                        "behind",
                        format!("{name} is at replication offset {}, {other} at {offset}", self.candidate.offset),
                        "the most advanced replica must be promoted",
                    )
                    .way_out(format!("use --to {other}")),
                ),
                Some(_) => None,
            }
        });
        others.collect()
    }

    fn promotion(&self, host: &str, upstream: &Upstream) -> Promotion {
        let (to, from) = (&self.promoting.candidate, self.lost.pod.as_str());
        // All servers of a StatefulSet use the same port.
        let port = upstream.port.as_str();
        let file = self.file();
        let rejoin = file.map(|file| Rejoin {
            words: format!("configure {from} to start as a replica of {}, in a helper pod", to.pod.name),
            argv: change_argv(include_str!("configure-replica.sh"), &[HELPER_INPUT, file, host, port]),
            input: to.process(change(include_str!("role.sh"), &["server"])),
            port: None,
            limit: HELPER_POD_LIMIT,
            why: format!("{from} must not start as a second master beside {}", to.pod.name),
            rejoined_when: vec![follows_by_name(from, to)],
            after: Vec::new(),
        });
        let demote_on_return = file.is_none().then(|| self.demote(host, port));
        let places: Vec<&MemberServer> = self.siblings.iter().map(|(place, _)| *place).collect();
        let tries = places.iter().map(|place| rehearse(place, to, host, port));
        let words = format!("promote {} (REPLICAOF NO ONE)", to.pod.name);
        let lead = self.promote(to.command(words, change(include_str!("promote.sh"), &["server"])), COMMAND_LIMIT);
        let without_rejoin = self.without_steps();
        Promotion {
            notes: self.notes(file.is_some()),
            before: tries.chain([rewrite(to)]).collect(),
            promote: vec![lead],
            after: places.iter().map(|place| follow(place, to, host, port)).collect(),
            failover: without_rejoin.failover.map(|failover| FailoverEffects { rejoin, ..failover }),
            demote_on_return,
            ..without_rejoin
        }
    }

    /// Describes the data loss, which does not depend on how the candidate is promoted.
    pub(super) fn without_steps(&self) -> Promotion {
        let loss = self.loss();
        let bound = loss.bound.as_ref().map(|bound| format!("; {bound}")).unwrap_or_default();
        let from = &self.lost.pod;
        Promotion {
            summary: format!("failover discards data that exists only on {from}; its size is unknown{bound}"),
            failover: Some(FailoverEffects { loss, rejoin: None }),
            ..Promotion::default()
        }
    }

    /// Returns the data loss. The latest offset of a master is only in its memory, so the loss is unknown.
    fn loss(&self) -> DataLoss {
        let why = format!("the last replication offset of {} is unknown", self.lost.pod);
        let since = match self.candidate.upstream.as_ref().and_then(|upstream| upstream.down_seconds) {
            Some(seconds) => format!("lost its connection {seconds} s ago"),
            None => "does not report when it lost its connection".to_owned(),
        };
        DataLoss {
            bytes: Known::unknown(why.clone()),
            transactions: Known::Unknown(why),
            bound: Some(format!("{} has replicated up to offset {}, and {since}", self.name(), self.candidate.offset)),
        }
    }

    /// Returns the configuration file, if all members use the same one and it is on a volume with a PVC.
    fn file(&self) -> Option<&str> {
        let file = self.candidate.file.as_deref()?;
        let same = self.siblings.iter().all(|(_, server)| server.file.as_deref() == Some(file));
        (same && is_kept(self.promoting.workload, self.lost, file)).then_some(file)
    }

    fn notes(&self, is_kept: bool) -> Vec<String> {
        let (to, from) = (self.name(), self.lost.pod.as_str());
        let back = if is_kept {
            format!("{from} resyncs from {to} when it rejoins, and discards data that exists only on {from}")
        } else {
            format!(
                "{from} has no configuration file on its volume: it comes back as a master, and becomes a replica of \
                 {to} as soon as it responds; writes that clients send directly to {from} before that are lost; this \
                 repeats after every restart of {from}"
            )
        };
        let mut notes = vec![back];
        let followers = self.siblings.len();
        if let Known::Value(wanted) = self.candidate.wants_followers
            && wanted as usize > followers
        {
            notes.push(format!("{to} refuses writes until {from} replicates from it (min-replicas-to-write {wanted})"));
        }
        notes
    }

    /// The candidate is promoted by `effect`, after the check that no other replica is ahead of it.
    pub(super) fn promote(&self, effect: Effect, limit: Limit) -> Step {
        let (to, from) = (&self.promoting.candidate, self.lost.pod.as_str());
        let name = &to.pod.name;
        let stay = Reversal {
            effect: to
                .command(format!("keep {name} as a replica"), change(include_str!("check-still-replica.sh"), &["server"])),
            applied_when: AppliedWhen::Idempotent,
            ensures: Vec::new(),
        };
        let why = format!("data that exists only on {from} is lost, and {from} comes back as a replica of {name}");
        let undo = Undo::PointOfNoReturn { by: Box::new(stay), why };
        let step = step(effect, AppliedWhen::Observed(leads(to)), vec![leads(to)], undo, limit);
        Step { requires: vec![furthest(to, from)], ..step }
    }

    /// The old master becomes a replica as soon as it responds.
    fn demote(&self, host: &str, port: &str) -> Step {
        let (to, from) = (&self.promoting.candidate, self.lost.pod.as_str());
        // Its DNS name is in the same Service as the candidate's.
        let domain = host.strip_prefix(to.pod.name.as_str()).unwrap_or_default();
        let words = format!("make {from} replicate from {} as soon as it responds", to.pod.name);
        let arguments = ["server", &format!("{from}{domain}"), port, host, port];
        step(
            to.poll(words, change(include_str!("demote.sh"), &arguments)),
            AppliedWhen::Idempotent,
            vec![follows_by_name(from, to)],
            Undo::Impossible { why: format!("{from} must not remain a second master beside {}", to.pod.name) },
            FOLLOW_LIMIT,
        )
    }
}

/// Whether a file is on a volume with a PVC.
fn is_kept(workload: &Workload, failed: &FailedPrimary, file: &str) -> bool {
    let container = workload.template.containers.iter().find(|one| one.name == failed.container);
    let mounts = container.map(|one| one.mounts.as_slice()).unwrap_or_default();
    let holds = |path: &str| {
        let rest = file.strip_prefix(path.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let around = mounts.iter().filter(|(_, path)| holds(path));
    let closest = around.max_by_key(|(_, path)| path.len());
    closest.is_some_and(|(volume, _)| workload.claim_templates.iter().any(|template| template.name == *volume))
}
