//! Pauses the clients of PgBouncer while there is no primary, so that none of their transactions
//! fails.
//!
//! ```text
//! verify   the admin console works, and the pools lead to the primary; the undo of this step
//!          resumes them, after all other undos
//! pause    clients wait, and a timer starts in each pod, which ends the pause if this program dies
//!          ... the steps during which nothing accepts writes ...
//! resume   once the address of each pool leads to a primary from its own pod
//! verify   at the very end, so that a pooler which never gets there does not keep the replicas
//!          from following
//! ```

use itertools::Itertools;

use crate::analyze::facts::poolers::{PoolWay, Pooler, RoutedPool, name, poolers};
use crate::engines::pgbouncer::{self, PATIENCE_SECONDS, Pool};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{Text, text};
use crate::plan::{AppliedWhen, Effect, ObjectRef, Operation, Process, Step, Timeout, Undo};
use crate::planner::Situation;

/// The longest pause for a switchover, in seconds.
const SWITCHOVER_SECONDS: u64 = 30;

/// The longest pause if the primary gets a new pod, in seconds. After 120 s, PgBouncer fails
/// waiting clients by default.
/// <https://www.pgbouncer.org/config.html#query_wait_timeout>
const RESTART_SECONDS: u64 = 90;

const TIMEOUT: Timeout = Timeout::seconds(60);

pub(crate) fn find<'a>(situation: &Situation<'a>) -> Vec<Pooler<'a>> {
    poolers(
        situation.snapshot,
        &situation.statefulsets().collect::<Vec<_>>(),
    )
}

/// Whether any clients of a primary can be paused while it is down.
pub fn can_pause_clients(situation: &Situation<'_>, primary: &PodName) -> bool {
    !Pools::new(&find(situation), primary, |_| false)
        .paused
        .is_empty()
}

/// The poolers that would stay with a primary, because they connect to its name.
pub(crate) fn check_follow(situation: &Situation<'_>, primary: &PodName) -> Option<Objection> {
    let is_fixed = |routed: &RoutedPool<'_>| {
        matches!(routed.way, PoolWay::Member) && routed.members == std::slice::from_ref(primary)
    };
    let pooler = find(situation)
        .into_iter()
        .find(|pooler| pooler.pools.iter().any(is_fixed))?;
    let reason = format!(
        "PgBouncer in {} connects to {primary} by its name",
        pooler.pod.meta.name
    );
    Some(
        Rule::Clients
            .permanent(reason)
            .fix("set its host to a Service that selects the primary"),
    )
}

/// The steps for the poolers in front of a primary. Each is `None` if no pooler needs it.
pub(crate) struct PoolerPause {
    pub(crate) notes: Vec<Text>,
    seconds: u64,
    verify: Option<Effect>,
    pause: Option<Effect>,
    resume: Option<Effect>,
    disconnect: Option<Effect>,
}

impl PoolerPause {
    /// For a primary that gets a new pod, as the `others` do.
    pub(crate) fn for_restart(
        situation: &Situation<'_>,
        primary: &PodName,
        others: &[&PodName],
    ) -> Self {
        let is_deleted = |pod: &PodName| pod == primary || others.contains(&pod);
        Pools::new(&find(situation), primary, is_deleted).plan(RESTART_SECONDS)
    }

    /// For a primary that another member replaces. `is_deleted` tells whether the plan deletes a
    /// pod.
    pub(crate) fn for_switchover(
        situation: &Situation<'_>,
        primary: &PodName,
        is_deleted: impl Fn(&PodName) -> bool,
    ) -> Self {
        Pools::new(&find(situation), primary, is_deleted).plan(SWITCHOVER_SECONDS)
    }

    /// Like [`Self::verify`], with an undo that resumes the poolers.
    pub(crate) fn prepare(&self) -> Option<Step> {
        let undo = Undo::by(self.resume.clone()?, AppliedWhen::Idempotent, Vec::new());
        Some(Step::idempotent(self.verify.clone()?, undo, TIMEOUT))
    }

    pub(crate) fn pause(&self) -> Option<Step> {
        let why = format!("a timer in the pod ends the pause after {} s", self.seconds);
        Some(Step::idempotent(
            self.pause.clone()?,
            Undo::NotNeeded { why },
            TIMEOUT,
        ))
    }

    pub(crate) fn resume(&self) -> Option<Step> {
        self.resume.clone().map(without_undo)
    }

    /// Ends the sessions of the pooler in the pod of the old primary.
    pub(crate) fn disconnect(&self) -> Option<Step> {
        self.disconnect.clone().map(without_undo)
    }

    pub(crate) fn verify(&self) -> Option<Step> {
        self.verify.clone().map(without_undo)
    }
}

fn without_undo(effect: Effect) -> Step {
    let undo = Undo::not_needed("clients must reach the primary");
    Step::idempotent(effect, undo, TIMEOUT)
}

/// The poolers in front of a primary, by what a plan can do with them.
#[derive(Default)]
struct Pools<'p, 'a> {
    /// The poolers that are paused, each with its pools that lead to the primary.
    paused: Vec<(&'p Pooler<'a>, Vec<&'p RoutedPool<'a>>)>,
    /// The poolers whose fallback pool is not paused, because that would pause other clients too.
    partly_paused: Vec<&'p Pooler<'a>>,
    /// The pooler in the primary's own pod, whose clients would stay with a standby.
    local: Vec<(&'p Pooler<'a>, Vec<&'p RoutedPool<'a>>)>,
    /// The others, each with the reason why it is not paused.
    unpaused: Vec<(&'p Pooler<'a>, String)>,
}

impl<'p, 'a> Pools<'p, 'a> {
    /// `is_deleted` tells whether the plan deletes a pod.
    fn new(
        poolers: &'p [Pooler<'a>],
        primary: &PodName,
        is_deleted: impl Fn(&PodName) -> bool,
    ) -> Self {
        let mut sorted = Self::default();
        for pooler in poolers {
            // A pool that another user has paused is left alone, so that this run does not resume
            // it.
            let pools = pooler.pools.iter().filter(|routed| {
                routed.members == std::slice::from_ref(primary) && !routed.pool.is_paused
            });
            let (mut local, remote): (Vec<_>, Vec<_>) =
                pools.partition(|routed| matches!(routed.way, PoolWay::Local));
            let (by_session, mut paused): (Vec<_>, Vec<_>) = remote
                .into_iter()
                .partition(|routed| routed.pool.is_by_session);
            if local.is_empty() && by_session.is_empty() && paused.is_empty() {
                continue;
            }

            let has_unusual_name = || {
                !paused
                    .iter()
                    .chain(&local)
                    .all(|routed| has_plain_names(&routed.pool))
            };
            let obstacle = if is_deleted(&pooler.pod.name()) {
                Some("its pod is replaced")
            } else if let Some(why) = &pooler.refusal {
                Some(why.as_str())
            } else if has_unusual_name() {
                Some("a pool has an unusual name")
            } else {
                None
            };
            if let Some(why) = obstacle {
                sorted.unpaused.push((pooler, why.to_owned()));
                continue;
            }

            if !by_session.is_empty() {
                let why = "it pools by session";
                sorted.unpaused.push((pooler, why.to_owned()));
            } else if !local.is_empty() {
                let why = "it connects only to its own member";
                sorted.unpaused.push((pooler, why.to_owned()));
            }

            // A statement for the fallback applies to all pools.
            let is_part = |pools: &[_]| pooler.is_shared || pools.len() < pooler.pools.len();
            if is_part(&local) {
                local.retain(|routed| !routed.pool.is_fallback());
            }
            if is_part(&paused) && paused.iter().any(|routed| routed.pool.is_fallback()) {
                paused.retain(|routed| !routed.pool.is_fallback());
                sorted.partly_paused.push(pooler);
            }

            if !paused.is_empty() {
                sorted.paused.push((pooler, paused));
            }
            if !local.is_empty() {
                sorted.local.push((pooler, local));
            }
        }
        sorted
    }

    /// The pause, which lasts for at most `seconds`.
    fn plan(&self, seconds: u64) -> PoolerPause {
        let is_by_pod = |routed: &&RoutedPool<'_>| {
            let has_cluster_ip =
                matches!(routed.way, PoolWay::Service(service) if !service.is_headless());
            !has_cluster_ip
        };
        PoolerPause {
            notes: self.notes(seconds),
            seconds,
            verify: on_each(&self.paused, "check that {} reaches the primary", |pools| {
                pgbouncer::verify(&plain(pools))
            }),
            pause: on_each(&self.paused, "pause {}", |pools| {
                pgbouncer::pause(&plain(pools), seconds)
            }),
            resume: on_each(
                &self.paused,
                "resume {} once it reaches the primary",
                |pools| pgbouncer::resume(&plain(pools), pools.iter().any(is_by_pod)),
            ),
            disconnect: on_each(&self.local, "disconnect the clients of {}", |pools| {
                pgbouncer::disconnect(&plain(pools))
            }),
        }
    }

    fn notes(&self, seconds: u64) -> Vec<Text> {
        let mut notes = Vec::new();
        if !self.paused.is_empty() {
            notes.push(text!(
                "clients of PgBouncer wait, and get no error, unless a transaction is open for \
                 more than {PATIENCE_SECONDS} s; the pause ends by itself after {seconds} s"
            ));
        }

        let groups = self
            .unpaused
            .iter()
            .map(|(pooler, why)| (why, pooler.pod.meta.name.as_str()))
            .into_group_map();
        let unpaused = groups.into_iter().sorted().map(|(why, pods)| {
            text!(
                "{} is not paused, because {why}: open transactions fail, and new ones may fail or \
                 wait for up to server_login_retry (15 s by default)",
                name(&pods)
            )
        });
        let pods: Vec<&str> = self
            .partly_paused
            .iter()
            .map(|pooler| pooler.pod.meta.name.as_str())
            .collect();
        if !pods.is_empty() {
            notes.push(text!(
                "{} has other clients too, so those of a database that gets its first one \
                 meanwhile may fail",
                name(&pods)
            ));
        }

        notes.extend(unpaused);
        notes
    }
}

/// Whether the names of a pool are valid as arguments of an operation.
fn has_plain_names(pool: &Pool) -> bool {
    crate::engines::argv(&pgbouncer::disconnect(&[pool])).is_ok()
        && (pool.host.is_empty()
            || pool.host.starts_with('/')
            || crate::engines::argv(&pgbouncer::verify(&[pool])).is_ok())
}

fn plain<'p>(pools: &[&'p RoutedPool<'_>]) -> Vec<&'p Pool> {
    pools.iter().map(|routed| &routed.pool).collect()
}

/// One effect for several poolers, if there are any. `{}` in the description stands for them.
fn on_each<'a>(
    poolers: &[(&Pooler<'a>, Vec<&RoutedPool<'a>>)],
    description: &str,
    operation: impl Fn(&[&RoutedPool<'a>]) -> Operation,
) -> Option<Effect> {
    if poolers.is_empty() {
        return None;
    }
    let pods: Vec<&str> = poolers
        .iter()
        .map(|(pooler, _)| pooler.pod.meta.name.as_str())
        .collect();
    let command = |(pooler, pools): &(&Pooler<'a>, Vec<&RoutedPool<'a>>)| Process {
        pod: ObjectRef::of(&pooler.pod.meta),
        container: pooler.container.clone(),
        operation: operation(pools),
    };
    let description = description.replace("{}", &name(&pods));
    Some(Effect::Poolers {
        commands: poolers.iter().map(command).collect(),
        description,
    })
}
