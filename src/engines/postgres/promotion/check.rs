//! The checks of a switchover.

use serde::{Deserialize, Serialize};

use crate::engine_api::ProbeAnswers;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::engines::postgres::server::Server;
use crate::engines::postgres::topology::{ProbedPod, ProbedPods, read_pods};
use crate::model::Verdict;
use crate::plan::Check;

/// The checks of a switchover, a failover and a repair.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(in crate::engines) enum PromotionCheck {
    /// The names of `slots` are separated by commas.
    SlotsExist {
        slots: String,
    },
    SlotsDropped {
        slots: String,
    },
    /// The standby retains the WAL that the consumers of these slots on `primary` still need.
    RetainsWal {
        primary: String,
        slots: String,
    },
    Primary,
    InRecovery,
    /// `started` is the start time of its process as the primary.
    RestartedAsStandby {
        candidate: String,
        started: String,
    },
    ReadyToStop {
        candidate: String,
    },
    ReadyToPromote {
        from: String,
    },
    MostWal,
    /// The standby streams from `primary`, and has replayed its latest checkpoint: any later
    /// shutdown checkpoint is a new one.
    PastCheckpoint {
        primary: String,
    },
    Disconnected,
    /// The member is the primary, and its data has the system identifier `system`.
    TookOver {
        system: String,
    },
    StreamsFrom {
        primary: String,
    },
    /// The member is the primary, and all other members stream from it.
    AllStreaming,
}

impl Condition for PromotionCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = &read_pods(answers.pods, answers.outputs);
        let own = with_server(all, pod, |server| match self {
            Self::SlotsExist { slots } => check_slots(pod, server, slots, true),
            Self::SlotsDropped { slots } => check_slots(pod, server, slots, false),
            Self::RetainsWal { primary, slots } => with_server(all, primary, |primary| {
                super::consumers::retains_wal(server, primary, slots)
            }),
            Self::Primary => passes_if(!server.in_recovery, || format!("{pod} is a standby")),
            Self::InRecovery => passes_if(server.in_recovery, || format!("{pod} is the primary")),
            Self::RestartedAsStandby { candidate, started } => {
                restarted_as_standby(pod, server, candidate, started, all)
            }
            Self::ReadyToStop { candidate } => ready_to_stop(pod, server, candidate, all),
            Self::ReadyToPromote { from } => {
                super::failover::ready_to_promote(pod, server, from, all)
            }
            Self::MostWal => super::repair::has_most_wal(pod, server, all),
            Self::StreamsFrom { primary } => streams_from(pod, server, primary, all),
            Self::PastCheckpoint { primary } => is_past_checkpoint(pod, server, primary, all),
            Self::Disconnected => passes_if(server.streaming_from().is_none(), || {
                format!("{pod} still receives WAL")
            }),
            Self::TookOver { system } if server.system_identifier.as_ref() != Some(system) => {
                Verdict::broken(format!("{pod} has started with another database"))
            }
            Self::TookOver { .. } => {
                passes_if(!server.in_recovery, || format!("{pod} is in recovery"))
            }
            Self::AllStreaming if server.in_recovery => {
                Verdict::broken(format!("{pod} is a standby"))
            }
            Self::AllStreaming => Verdict::Passes,
        });
        if !matches!(self, Self::AllStreaming) {
            return own;
        }

        // A second primary must be found even if `pod` does not respond.
        let standbys = all.except(pod).map(ProbedPod::name);
        standbys.fold(own, |sum, name| {
            sum.and(with_server(all, name, |standby| {
                streams_from(name, standby, pod, all)
            }))
        })
    }
}

pub(super) fn slots_exist(pod: &str, names: &[String]) -> Check {
    let description = format!(
        "{} {} on {pod}",
        slot_names(names),
        if names.len() == 1 { "exists" } else { "exist" }
    );
    PromotionCheck::SlotsExist {
        slots: names.join(", "),
    }
    .of(pod, description)
}

pub(super) fn slots_dropped(pod: &str, names: &[String]) -> Check {
    let description = format!(
        "{} {} dropped on {pod}",
        slot_names(names),
        if names.len() == 1 { "is" } else { "are" }
    );
    PromotionCheck::SlotsDropped {
        slots: names.join(", "),
    }
    .of(pod, description)
}

/// Formats `slot a` or `slots a, b`.
pub(super) fn slot_names(names: &[String]) -> String {
    format!(
        "{} {}",
        if names.len() == 1 { "slot" } else { "slots" },
        names.join(", ")
    )
}

/// Judges a check on one server; returns `Unknown` if the server does not respond.
fn with_server(
    probed_pods: &ProbedPods<'_>,
    pod: &str,
    judge: impl FnOnce(&Server) -> Verdict,
) -> Verdict {
    match probed_pods.answer_of(pod) {
        Ok(server) => judge(server),
        Err(why) => Verdict::unknown(format!("{pod} does not respond ({why})")),
    }
}

fn check_slots(pod: &str, server: &Server, slots: &str, should_exist: bool) -> Verdict {
    let exists = |name: &str| server.slots.iter().any(|slot| slot.slot_name == name);
    match slots.split(", ").find(|name| exists(name) != should_exist) {
        None => Verdict::Passes,
        Some(name) if should_exist => {
            Verdict::not_yet(format!("slot {name} does not exist on {pod}"))
        }
        Some(name) => Verdict::not_yet(format!("slot {name} still exists on {pod}")),
    }
}

/// Holds when the old primary is a standby and the candidate has all of its WAL.
fn restarted_as_standby(
    pod: &str,
    old: &Server,
    candidate: &str,
    started: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    if !old.in_recovery {
        let same = old.started.map(|started| started.to_string()).as_deref() == Some(started);
        return if same {
            Verdict::not_yet(format!("{pod} is stopping"))
        } else {
            Verdict::broken(format!(
                "{pod} restarted as the primary and accepts writes again: the container removes \
                 standby.signal at startup"
            ))
        };
    }

    with_server(probed_pods, candidate, |new| {
        let lsns = (
            old.checkpoint
                .as_ref()
                .and_then(|checkpoint| checkpoint.lsn),
            old.wal_end(),
            new.wal_end(),
        );
        match lsns {
            (Some(end), Some(old_wal_end), Some(new_wal_end))
                if new_wal_end > end && new_wal_end >= old_wal_end =>
            {
                Verdict::Passes
            }
            (Some(_), Some(old_wal_end), Some(new_wal_end)) => Verdict::not_yet(format!(
                "{candidate} is catching up: it has WAL up to {new_wal_end}, {pod} up to \
                 {old_wal_end}"
            )),
            _ => Verdict::unknown("no WAL position reported"),
        }
    })
}

/// Right before the shutdown: the old primary is still the primary, and the candidate streams from
/// it.
fn ready_to_stop(
    pod: &str,
    old: &Server,
    candidate: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    with_server(probed_pods, candidate, |new| {
        if old.in_recovery && new.in_recovery {
            return Verdict::outdated(format!(
                "{pod} has restarted as a standby before {candidate} was promoted"
            ));
        }
        let is_streaming = new
            .wal_receiver
            .as_ref()
            .and_then(|receiver| receiver.status.as_deref())
            == Some("streaming");
        if !new.in_recovery {
            Verdict::broken(format!("{candidate} already accepts writes"))
        } else if is_streaming && new.timeline() == old.timeline() {
            Verdict::Passes
        } else {
            Verdict::not_yet(format!("{candidate} is not streaming from {pod}"))
        }
    })
}

fn is_past_checkpoint(
    pod: &str,
    standby: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    with_server(probed_pods, primary, |old| {
        let checkpoint = old
            .checkpoint
            .as_ref()
            .and_then(|checkpoint| checkpoint.lsn);
        let is_past = checkpoint.is_some() && standby.replay_lsn > checkpoint;
        ready_to_stop(primary, old, pod, probed_pods)
            .and(passes_if(is_past, || format!("{pod} is catching up")))
    })
}

/// Holds when a standby streams from the new primary, on its timeline. A delayed one does that only
/// after its delay, and is not awaited.
fn streams_from(
    pod: &str,
    standby: &Server,
    primary: &str,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    if !standby.in_recovery {
        return Verdict::broken(format!("{pod} accepts writes: there are two primaries"));
    }
    if standby.is_delayed() {
        return Verdict::Passes;
    }
    with_server(probed_pods, primary, |primary_server| {
        if is_streaming_from(pod, standby, primary_server, probed_pods) {
            Verdict::Passes
        } else {
            Verdict::not_yet(format!("{pod} is not streaming from {primary} yet"))
        }
    })
}

/// Whether a standby streams directly from a server, on its timeline.
pub(super) fn is_streaming_from(
    pod: &str,
    standby: &Server,
    upstream: &Server,
    probed_pods: &ProbedPods<'_>,
) -> bool {
    let is_listed = upstream.standbys.iter().any(|row| {
        row.state.as_deref() == Some("streaming") && belongs_to_pod(row, pod, probed_pods)
    });
    let is_streaming = standby
        .wal_receiver
        .as_ref()
        .and_then(|receiver| receiver.status.as_deref())
        == Some("streaming");
    is_streaming && is_listed && standby.timeline() == upstream.timeline()
}

/// Whether a row of `pg_stat_replication` belongs to a pod.
fn belongs_to_pod(
    row: &super::super::server::Standby,
    pod: &str,
    probed_pods: &ProbedPods<'_>,
) -> bool {
    let address = probed_pods
        .named(pod)
        .and_then(|probed| probed.pod.ip.as_deref());
    let name = row.application_name.as_deref().unwrap_or_default();
    name == pod
        || name == pod.replace('-', "_")
        || (row.client_addr.is_some() && row.client_addr.as_deref() == address)
}
