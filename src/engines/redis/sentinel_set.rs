//! A StatefulSet of sentinels for a Redis in another one. Its members have votes, but no data. The
//! database itself reaches them through its servers: see `sentinel::read_outside`.

use serde::{Deserialize, Serialize};

use super::former_pods::RESET_TIMEOUT;
use super::objections::sentinel_blockers;
use super::operations::{RESET_OUTSIDE_SENTINELS, RESET_SENTINEL};
use super::recognise::only_sentinel;
use super::removal::check_sentinel_quorum;
use super::sentinel::{Address, MonitoredMaster};
use super::topology::{ProbedPod, ProbedPods, read_pods, sentinel_summary, sentinel_votes};
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::engine_api::{Maintenance, ProbeAnswers, Rebuild, Removal, RemovalRequest, StopRequest};
use crate::model::{Known, Member, PodName, Role, Rule, Topology, Verdict, Workload};
use crate::plan::{Effect, Process, Step, Undo, When};

pub(super) fn is_one(workload: &Workload) -> bool {
    only_sentinel(&workload.template.containers).is_some()
}

pub(super) fn topology(probed_pods: &ProbedPods<'_>) -> Topology {
    let member = |probed: &ProbedPod<'_>| {
        let role = match views(probed) {
            Ok(_) => Known::Value(Role::Peer),
            Err(why) => Known::unknown(why),
        };
        Member {
            role,
            shown_as: views(probed).is_ok().then(|| "sentinel".to_owned()),
            stores_data: Known::Value(false),
            ..Member::unknown(probed.pod.name(), "not measured for a sentinel")
        }
    };
    Topology {
        members: probed_pods.iter().map(member).collect(),
        cluster: sentinel_summary(probed_pods),
        title: Some("Redis Sentinel".to_owned()),
        parts: sentinel_votes(probed_pods),
        objections: probed_pods.iter().flat_map(sentinel_blockers).collect(),
        members_without_pod: Known::Value(Vec::new()),
        ..Topology::unknown([], "a sentinel does not report it")
    }
}

/// A sentinel whose configuration is on no PVC returns with a new ID, and the old one keeps its
/// vote.
pub(super) fn maintenance(probed_pods: &ProbedPods<'_>, stop: &StopRequest<'_>) -> Maintenance {
    Maintenance {
        clean_up: forget_former_pod(probed_pods, stop.member.name.as_str()),
        ..Maintenance::default()
    }
}

fn forget_former_pod(probed_pods: &ProbedPods<'_>, member: &str) -> Vec<Step> {
    let others = probed_pods.except(member);
    others.flat_map(|other| forget(other, &[])).collect()
}

/// A sentinel has no data. Its pod tells it what to monitor, and the others correct the master.
pub(super) fn rebuild(probed_pods: &ProbedPods<'_>, member: &PodName) -> Rebuild {
    let mut others = probed_pods.except(member.as_str());
    let Some(view) = others.find_map(|other| views(other).ok()?.first()) else {
        let reason = "no other sentinel knows the master";
        let objection = Rule::Resync.transient(reason);
        return Rebuild::refused(objection.fix("bring another sentinel back first"));
    };
    let name = view.name.clone();
    let description = format!("{member} reaches the master of {name}");
    // The stop of a member that responds has these steps already.
    let responds = probed_pods
        .named(member.as_str())
        .is_some_and(|own| views(own).is_ok());
    let after = if responds {
        Vec::new()
    } else {
        forget_former_pod(probed_pods, member.as_str())
    };
    Rebuild {
        after,
        resynced_when: Some(Peers::ReachesMaster { name }.of(member.as_str(), description)),
        ..Rebuild::default()
    }
}

pub(super) fn removal(probed_pods: &ProbedPods<'_>, request: &RemovalRequest<'_>) -> Removal {
    let (remaining, removed): (Vec<_>, Vec<_>) = probed_pods
        .iter()
        .partition(|probed| request.remains(probed.pod));
    let mut removal = Removal::default();
    for probed in &remaining {
        match views(probed) {
            Ok(all) => {
                for view in all {
                    // A sentinel that has just started has no vote yet.
                    let mut voters = removed.clone();
                    voters.retain(|one| view.lists_sentinel(one));
                    let objections = check_sentinel_quorum(view, probed, &voters);
                    removal.objections.extend(objections);
                }
            }
            Err(why) => return request.refuse_unknown(why, "every sentinel must respond"),
        }
    }
    removal
        .objections
        .dedup_by(|one, other| one.reason == other.reason);
    // The lowest ordinal goes last.
    if removed.first().map(|probed| probed.name()) == Some(request.name.as_str()) {
        let resets = remaining.iter().flat_map(|one| forget(one, &removed));
        removal.after = resets.collect();
    }
    removal
}

fn views<'p>(probed: &'p ProbedPod<'_>) -> Result<&'p [MonitoredMaster], &'p str> {
    match &probed.details.sentinel {
        Some(Ok(views)) => Ok(views),
        Some(Err(why)) => Err(why),
        None => Err("not queried"),
    }
}

/// Resets the sentinel of a pod if it lists more sentinels than are up now, without `removed` ones.
fn forget(probed: &ProbedPod<'_>, removed: &[&ProbedPod<'_>]) -> Vec<Step> {
    let pod = probed.name();
    let reset = |view: &MonitoredMaster| {
        let name = &view.name;
        let stays = |other: &&Address| !removed.iter().any(|one| one.is_host(&other.host));
        let up = view.others.iter().filter(|other| other.is_up).filter(stays);
        let is_exact = Peers::ListsSentinels {
            name: name.clone(),
            number: up.count().to_string(),
        }
        .of(pod, format!("{pod} lists no former sentinel"));
        let is_safe = Peers::ReachesMaster { name: name.clone() }
            .of(pod, format!("{pod} reaches the master of {name}"));
        let Process {
            pod,
            container,
            operation,
        } = probed.ask_sentinel([RESET_SENTINEL, RESET_OUTSIDE_SENTINELS], name)?;
        let description = format!(
            "make {} forget former pods (SENTINEL RESET {name})",
            pod.name
        );
        let effect = Effect::Poll {
            pod,
            container,
            operation,
            description,
        };
        let undo = Undo::not_needed("sentinels find each other by themselves");
        Some(Step {
            when: When::UnlessApplied,
            requires: vec![is_safe],
            ..Step::observed(effect, is_exact, undo, RESET_TIMEOUT)
        })
    };
    let views = views(probed).unwrap_or_default();
    views.iter().filter_map(reset).collect()
}

/// The checks of what the sentinel of a pod knows about the master of a `name`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum Peers {
    /// After a reset, a sentinel finds the replicas and the other sentinels only through the
    /// master.
    ReachesMaster { name: String },
    /// It lists the sentinels of all other pods, and no more than `number` or those.
    ListsSentinels { name: String, number: String },
}

impl Condition for Peers {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = read_pods(answers.pods, answers.outputs);
        let (Self::ReachesMaster { name } | Self::ListsSentinels { name, .. }) = self;
        let own = all.named(pod).and_then(|own| views(own).ok());
        let Some(view) = own.into_iter().flatten().find(|view| view.name == *name) else {
            return Verdict::not_yet(format!("the sentinel of {pod} does not respond"));
        };
        match self {
            Self::ReachesMaster { .. } => {
                passes_if(view.master.is_up && !view.failover_in_progress, || {
                    format!("the master of {name} is down, or is being replaced")
                })
            }
            Self::ListsSentinels { number, .. } => {
                let running = || all.except(pod).filter(|other| views(other).is_ok());
                if let Some(missing) = running().find(|other| !view.lists_sentinel(other)) {
                    return Verdict::not_yet(format!("{pod} has not found {} yet", missing.name()));
                }
                let most = running().count().max(number.parse().unwrap_or_default());
                passes_if(view.others.len() <= most, || {
                    format!("{pod} lists a former sentinel")
                })
            }
        }
    }
}
