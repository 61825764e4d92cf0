//! Holds the clients of PgBouncer while there is no primary, so that none of their transactions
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

use super::Situation;
use crate::analyze::facts::poolers::{PoolWay, Pooler, RoutedPool, name, poolers};
use crate::engines::pgbouncer::{self, PATIENCE_SECONDS, Pool};
use crate::model::{Objection, PodName, Rule};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, ObjectRef, Operation, Outage, Phase, Plan, PodIs, Process,
    Step, Timeout, Undo, UndoRules,
};

/// The longest pause for a switchover, in seconds.
const SWITCHOVER_SECONDS: u64 = 30;

/// The longest pause if the primary gets a new pod, in seconds. After 120 s, PgBouncer fails
/// waiting clients by default.
/// <https://www.pgbouncer.org/config.html#query_wait_timeout>
const RESTART_SECONDS: u64 = 90;

const TIMEOUT: Timeout = Timeout::seconds(60);

pub(super) fn find<'a>(situation: &Situation<'a>) -> Vec<Pooler<'a>> {
    poolers(
        situation.snapshot,
        &situation.statefulsets().collect::<Vec<_>>(),
    )
}

/// Whether any clients of a primary can be held while it is down.
pub fn holds_clients(situation: &Situation<'_>, primary: &PodName) -> bool {
    !Pause::new(&find(situation), primary, |_| false)
        .held
        .is_empty()
}

/// The poolers that would stay with a primary, because they connect to its name.
pub(super) fn check_follow(situation: &Situation<'_>, primary: &PodName) -> Option<Objection> {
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

/// The poolers in front of a primary.
#[derive(Default)]
struct Pause<'p, 'a> {
    /// The poolers that are paused, each with its pools that lead to the primary.
    held: Vec<(&'p Pooler<'a>, Vec<&'p RoutedPool<'a>>)>,
    /// The poolers whose fallback pool is not paused, because that would hold other clients too.
    partly_held: Vec<&'p Pooler<'a>>,
    /// The pooler in the primary's own pod, whose clients would stay with a standby.
    local: Vec<(&'p Pooler<'a>, Vec<&'p RoutedPool<'a>>)>,
    /// The others, each with the reason why it is not paused.
    unheld: Vec<(&'p Pooler<'a>, String)>,
}

impl<'p, 'a> Pause<'p, 'a> {
    /// `is_deleted` tells whether the plan deletes a pod.
    fn new(
        poolers: &'p [Pooler<'a>],
        primary: &PodName,
        is_deleted: impl Fn(&PodName) -> bool,
    ) -> Self {
        let mut pause = Self::default();
        for pooler in poolers {
            // A pool that another user has paused is left alone, so that this run does not resume
            // it.
            let pools = pooler.pools.iter().filter(|routed| {
                routed.members == std::slice::from_ref(primary) && !routed.pool.is_paused
            });
            let (mut local, remote): (Vec<_>, Vec<_>) =
                pools.partition(|routed| matches!(routed.way, PoolWay::Local));
            let (by_session, mut held): (Vec<_>, Vec<_>) = remote
                .into_iter()
                .partition(|routed| routed.pool.is_by_session);
            if local.is_empty() && by_session.is_empty() && held.is_empty() {
                continue;
            }

            let has_unusual_name = || {
                !held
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
                pause.unheld.push((pooler, why.to_owned()));
                continue;
            }

            if !by_session.is_empty() {
                let why = "it pools by session";
                pause.unheld.push((pooler, why.to_owned()));
            } else if !local.is_empty() {
                let why = "it connects only to its own member";
                pause.unheld.push((pooler, why.to_owned()));
            }

            // A statement for the fallback applies to all pools.
            let is_part = |pools: &[_]| pooler.is_shared || pools.len() < pooler.pools.len();
            if is_part(&local) {
                local.retain(|routed| !routed.pool.is_fallback());
            }
            if is_part(&held) && held.iter().any(|routed| routed.pool.is_fallback()) {
                held.retain(|routed| !routed.pool.is_fallback());
                pause.partly_held.push(pooler);
            }

            if !held.is_empty() {
                pause.held.push((pooler, held));
            }
            if !local.is_empty() {
                pause.local.push((pooler, local));
            }
        }
        pause
    }

    fn verify(&self, undo: Undo) -> Step {
        let effect = on_each(&self.held, "check that {} reaches the primary", |pools| {
            pgbouncer::verify(&plain(pools))
        });
        Step::idempotent(effect, undo, TIMEOUT)
    }

    fn pause(&self, seconds: u64) -> Step {
        let effect = on_each(&self.held, "pause {}", |pools| {
            pgbouncer::pause(&plain(pools), seconds)
        });
        Step::idempotent(
            effect,
            Undo::NotNeeded {
                why: format!("a timer in the pod ends the pause after {seconds} s"),
            },
            TIMEOUT,
        )
    }

    fn resume(&self) -> Effect {
        let is_by_pod = |routed: &&RoutedPool<'_>| {
            let has_cluster_ip =
                matches!(routed.way, PoolWay::Service(service) if !service.is_headless());
            !has_cluster_ip
        };
        on_each(
            &self.held,
            "resume {} once it reaches the primary",
            |pools| pgbouncer::resume(&plain(pools), pools.iter().any(is_by_pod)),
        )
    }

    fn notes(&self, seconds: u64) -> Vec<Text> {
        let mut notes = Vec::new();
        if !self.held.is_empty() {
            notes.push(text!(
                "clients of PgBouncer wait, and get no error, unless a transaction is open for \
                 more than {PATIENCE_SECONDS} s; the pause ends by itself after {seconds} s"
            ));
        }

        let groups = self
            .unheld
            .iter()
            .map(|(pooler, why)| (why, pooler.pod.meta.name.as_str()))
            .into_group_map();
        let unheld = groups.into_iter().sorted().map(|(why, pods)| {
            text!(
                "{} is not paused, because {why}: open transactions fail, and new ones may fail or \
                 wait for up to server_login_retry (15 s by default)",
                name(&pods)
            )
        });
        let pods: Vec<&str> = self
            .partly_held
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

        notes.extend(unheld);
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

/// One effect for several poolers. `{}` in the description stands for them.
fn on_each<'a>(
    poolers: &[(&Pooler<'a>, Vec<&RoutedPool<'a>>)],
    description: &str,
    operation: impl Fn(&[&RoutedPool<'a>]) -> Operation,
) -> Effect {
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
    Effect::Poolers {
        commands: poolers.iter().map(command).collect(),
        description,
    }
}

fn no_undo() -> Undo {
    Undo::NotNeeded {
        why: "clients must reach the primary".to_owned(),
    }
}

/// Adds the pause to the plan of a switchover from `primary`.
pub(super) fn around_switchover(
    situation: &Situation<'_>,
    primary: &PodName,
    mut plan: Plan,
) -> Plan {
    let poolers = find(situation);
    let pause = Pause::new(&poolers, primary, |pod| plan.deletes_pod(pod));
    let seconds = if let Goal::Exchange { .. } = plan.goal {
        RESTART_SECONDS
    } else {
        SWITCHOVER_SECONDS
    };
    plan.interim_notes.extend(pause.notes(seconds));

    let is_down = |phase: &Phase| phase.outage == Some(Outage::Down);
    let Some(first) = plan.phases.iter().position(is_down) else {
        return plan;
    };

    let last = plan.phases.iter().rposition(is_down).unwrap_or(first);
    let like = |phase: &Phase, step| Phase {
        undo: UndoRules::default(),
        ..phase.with([step])
    };
    if !pause.local.is_empty() {
        let effect = on_each(&pause.local, "disconnect the clients of {}", |pools| {
            pgbouncer::disconnect(&plain(pools))
        });
        plan.phases.insert(
            last + 1,
            Phase::of([Step::idempotent(effect, no_undo(), TIMEOUT)]),
        );
    }

    if pause.held.is_empty() {
        return plan;
    }
    let verify = like(
        &plan.phases[0],
        pause.verify(Undo::by(
            pause.resume(),
            AppliedWhen::Idempotent,
            Vec::new(),
        )),
    );
    let hold = like(&plan.phases[first], pause.pause(seconds));
    let resume = Phase {
        outage: Some(Outage::Down),
        ..Phase::of([Step::idempotent(pause.resume(), no_undo(), TIMEOUT)])
    };
    plan.phases.push(Phase::of([pause.verify(no_undo())]));
    plan.phases.insert(last + 1, resume);
    plan.phases.insert(first, hold);
    plan.phases.insert(
        0,
        Phase {
            outage: None,
            is_batch: false,
            ..verify
        },
    );
    plan
}

/// Adds the pause to the plan that replaces the pod of a primary. That plan has one phase.
pub(super) fn around_restart(situation: &Situation<'_>, primary: &PodName, mut plan: Plan) -> Plan {
    let poolers = find(situation);
    let pause = Pause::new(&poolers, primary, |pod| pod == primary);
    plan.interim_notes.extend(pause.notes(RESTART_SECONDS));
    if pause.held.is_empty() {
        return plan;
    }

    let eviction = plan.steps().enumerate().find_map(|(at, step)| {
        if let Effect::Evict { pod } = &step.effect {
            Some((at, pod.clone()))
        } else {
            None
        }
    });
    let Some((at, pod)) = eviction else {
        return plan;
    };
    let [phase] = &plan.phases[..] else {
        return plan;
    };
    let (before, [evict, wait, after @ ..]) = phase.steps.split_at(at) else {
        return plan;
    };

    // The checks of the eviction run before the pause, and the wait for the replicas after it:
    // clients must wait for neither.
    let hold = Step {
        requires: evict.requires.clone(),
        ..pause.pause(RESTART_SECONDS)
    };
    let effect = Effect::Wait {
        description: format!("wait for the new pod of {primary}"),
    };
    let is_back = Step {
        effect,
        ensures: vec![Check::Pod(pod, PodIs::Replaced)],
        ..wait.clone()
    };
    let paused = [
        hold,
        evict.clone(),
        is_back,
        Step::idempotent(pause.resume(), no_undo(), TIMEOUT),
    ];
    let phases = [
        phase.with(before.iter().cloned()),
        Phase {
            outage: Some(Outage::Down),
            ..phase.with(paused)
        },
        phase.with(
            [wait]
                .into_iter()
                .chain(after)
                .cloned()
                .chain([pause.verify(no_undo())]),
        ),
    ];
    plan.with_phases(phases)
}
