//! Sentinels never forget a replica or another sentinel, and a new pod often has another address
//! and ID. They also take a name and an address of one server for two servers, and a failover then
//! makes it a replica of itself.

use serde::{Deserialize, Serialize};

use super::operations::{RESET_OUTSIDE_SENTINELS, RESET_SENTINEL};
use super::sentinel::{Address, MonitoredMaster};
use super::topology::{ProbedPod, ProbedPods, read_pods};
use crate::engine_api::ProbeAnswers;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::model::{Known, Verdict};
use crate::plan::{AppliedWhen, Effect, Process, Step, Timeout, Undo, When};

/// A sentinel refreshes its view of the servers every 10 s.
pub(super) const RESET_TIMEOUT: Timeout = Timeout::seconds(120);

/// The pods whose sentinels differ: all with one of their own, or else one that sees those in other
/// pods.
pub(super) fn distinct_views<'p, 'a>(probed_pods: &'p ProbedPods<'a>) -> Vec<&'p ProbedPod<'a>> {
    let own: Vec<_> = probed_pods
        .iter()
        .filter(|probed| probed.details.sentinel.is_some())
        .collect();
    let outside = probed_pods
        .iter()
        .filter(|probed| probed.sentinel_views().is_some())
        .min_by_key(|probed| !probed.is_master());
    if own.is_empty() {
        Vec::from_iter(outside)
    } else {
        own
    }
}

/// The pods that the sentinels are to forget.
#[derive(Clone, Copy)]
pub(super) enum Former<'a> {
    /// Those that they list now, if any.
    Listed,
    /// Also those that a restart replaces.
    Restarted,
    /// The host by which they monitor a master that has been demoted by then.
    Demoted(&'a str),
    /// The pod of a member that is rebuilt: its sentinel gets a new ID.
    Rebuilt(&'a str),
    /// The members that have been removed by then.
    Removed(&'a [&'a str]),
}

/// Plans the reset of the sentinels. Each has found all others again before the next one is reset:
/// otherwise none could agree on a failover meanwhile. Nothing is planned while another member is
/// down, because it would be forgotten too.
pub(super) fn forget(probed_pods: &ProbedPods<'_>, former: Former<'_>) -> Vec<Step> {
    let is_removed = |probed: &ProbedPod<'_>| {
        let name = probed.name();
        matches!(former, Former::Removed(gone) if gone.contains(&name))
    };
    let stays = |probed: &ProbedPod<'_>| {
        !is_removed(probed) && !matches!(former, Former::Rebuilt(pod) if pod == probed.name())
    };
    if probed_pods
        .iter()
        .any(|probed| stays(probed) && probed.server.is_err())
    {
        return Vec::new();
    }
    let members: Vec<_> = probed_pods
        .iter()
        .filter(|probed| !is_removed(probed))
        .collect();
    let sentinels = members
        .iter()
        .filter(|probed| probed.details.sentinel.is_some())
        .count();
    let reset = |probed: &ProbedPod<'_>| {
        let views = probed.sentinel_views()?.as_ref().ok()?;
        let is_stale = views.iter().any(|view| {
            view.stale_entries(probed_pods) > 0 || view.duplicate_entries(probed_pods) > 0
        });
        let view = views
            .first()
            .filter(|_| is_stale || !matches!(former, Former::Listed))?;
        let is_current = |address: &&Address| {
            let owner = probed_pods
                .iter()
                .find(|probed| probed.is_host(&address.host));
            owner.map_or(address.is_up, |owner| !is_removed(owner))
        };
        let [replicas, others] =
            [&view.replicas, &view.others].map(|list| list.iter().filter(is_current).count());
        let replicas = replicas.saturating_sub(view.duplicate_entries(probed_pods));
        let (pod, name, sentinel) = (probed.name(), view.name.clone(), probed.sentinel_name());
        let most = format!(
            "{} {}",
            replicas.max(members.len() - 1),
            others.max(sentinels.saturating_sub(1))
        );
        let is_exact = Listing::ListsOnly {
            name: name.clone(),
            most,
        }
        .of(pod, format!("{sentinel} lists no former pod"));
        let is_complete = Listing::ListsAll { name: name.clone() }
            .of(pod, format!("{sentinel} lists all members"));
        let Process {
            pod,
            container,
            operation,
        } = probed.ask_sentinel([RESET_SENTINEL, RESET_OUTSIDE_SENTINELS], &name)?;
        let who = if probed.details.sentinel.is_some() {
            sentinel
        } else {
            "the sentinels".to_owned()
        };
        let what = if let Former::Demoted(member) = former {
            format!("the second address of {member}")
        } else {
            "former pods".to_owned()
        };
        let effect = Effect::Poll {
            pod,
            container,
            operation,
            description: format!("make {who} forget {what} (SENTINEL RESET {name})"),
        };
        let undo = Undo::not_needed("sentinels find the members by themselves");
        let mut step = Step {
            when: When::UnlessApplied,
            requires: vec![is_complete],
            ..Step::observed(effect, is_exact, undo, RESET_TIMEOUT)
        };
        if let Former::Demoted(_) = former {
            // The second entry appears only with the next refresh, so the list may still look
            // right.
            step.when = When::Always;
            step.applied_when = AppliedWhen::Idempotent;
        }
        Some(step)
    };
    distinct_views(probed_pods)
        .into_iter()
        .filter(|probed| stays(probed))
        .filter_map(reset)
        .collect()
}

/// Plans the reset after a switchover, if the sentinels would then list the old master twice: by
/// the host that they monitor now, and by the one that it announces as a replica.
pub(super) fn forget_demoted(probed_pods: &ProbedPods<'_>, master: &str) -> Vec<Step> {
    let Some(demoted) = probed_pods.named(master) else {
        return Vec::new();
    };
    let changes_host = |view: &MonitoredMaster| {
        host_as_replica(demoted, view, probed_pods).is_some_and(|host| host != view.master.host)
    };
    for probed in probed_pods {
        if let Some(Ok(views)) = probed.sentinel_views()
            && views.iter().any(changes_host)
        {
            return forget(probed_pods, Former::Demoted(master));
        }
    }
    Vec::new()
}

/// The host under which a sentinel would find a master once that is a replica.
fn host_as_replica<'p>(
    master: &'p ProbedPod<'_>,
    view: &MonitoredMaster,
    probed_pods: &ProbedPods<'_>,
) -> Option<&'p str> {
    // Without `announce-hostnames`, it lists addresses even if the members announce names.
    let is_pod_address = |replica: &Address| {
        probed_pods
            .iter()
            .any(|probed| probed.pod.ip.as_ref() == Some(&replica.host))
    };
    if view.replicas.iter().any(is_pod_address) {
        return master.pod.ip.as_deref();
    }
    match &master.server()?.announced_host {
        Known::Value(host) if host.is_empty() => master.pod.ip.as_deref(),
        Known::Value(host) => Some(host.as_str()),
        Known::Unknown(_) => None,
    }
}

/// The checks of what the sentinels of a pod list for the master of a `name`.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum Listing {
    /// Every member is there, and the master is up: a sentinel finds the others only through it.
    ListsAll { name: String },
    /// Also no more than `most`: the numbers of replicas and of other sentinels.
    ListsOnly { name: String, most: String },
}

impl Condition for Listing {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let all = &read_pods(answers.pods, answers.outputs);
        let (Self::ListsAll { name } | Self::ListsOnly { name, .. }) = self;
        let Some((own, Ok(views))) = all
            .named(pod)
            .and_then(|own| Some((own, own.sentinel_views()?)))
        else {
            return Verdict::not_yet(format!("no sentinel of {pod} responds"));
        };
        let judge = |view: &MonitoredMaster| {
            let is_within = match self {
                Self::ListsAll { .. } => true,
                Self::ListsOnly { most, .. } => {
                    let counts = [view.replicas.len(), view.others.len()];
                    most.split(' ')
                        .zip(counts)
                        .all(|(most, count)| most.parse().is_ok_and(|most: usize| count <= most))
                }
            };
            lists_all(own, view, all).and(passes_if(is_within, || {
                format!("{} lists a former pod", own.sentinel_name())
            }))
        };
        let verdicts = views.iter().filter(|view| view.name == *name).map(judge);
        verdicts
            .reduce(Verdict::and)
            .unwrap_or_else(|| Verdict::not_yet(format!("no sentinel monitors {name}")))
    }
}

fn lists_all(own: &ProbedPod<'_>, view: &MonitoredMaster, probed_pods: &ProbedPods<'_>) -> Verdict {
    let is_listed = |probed: &&ProbedPod<'_>| {
        let has_sentinel = probed.details.sentinel.is_some() && probed.name() != own.name();
        view.replicas
            .iter()
            .chain([&view.master])
            .any(|address| probed.is_host(&address.host))
            && (!has_sentinel || view.lists_sentinel(probed))
    };
    match probed_pods.iter().find(|probed| !is_listed(probed)) {
        Some(missing) => Verdict::not_yet(format!(
            "{} has not found {} yet",
            own.sentinel_name(),
            missing.name()
        )),
        None => reaches_master(view, probed_pods),
    }
}

/// A sentinel finds the replicas only through the master: after a reset, it could not replace one
/// that is down.
fn reaches_master(monitored: &MonitoredMaster, probed_pods: &ProbedPods<'_>) -> Verdict {
    let is_silent =
        |probed: &ProbedPod<'_>| probed.is_host(&monitored.master.host) && !probed.is_master();
    let is_reached = monitored.master.is_up
        && !monitored.failover_in_progress
        && !probed_pods.iter().any(is_silent);
    passes_if(is_reached, || {
        format!(
            "the master of {} is down, or is being replaced",
            monitored.name
        )
    })
}
