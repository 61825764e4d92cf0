//! Switchover with Sentinel, which must promote the requested replica.
//!
//! `SENTINEL FAILOVER` treats the master as dead: writes that are not replicated are lost, and the
//! old master stays writable for seconds. So it refuses writes from before the failover until it
//! replicates from the candidate.

use super::check::{
    all_caught_up, has_data, has_priority, is_fenced, is_master, is_not_being_replaced,
    is_promoted, replicates_from, sentinel_reports_master, sentinels_prefer,
    sentinels_report_master,
};
use super::preconditions::test_logins;
use super::sentinel_failover::SAVES_PASSWORDS;
use super::{Switchover, eligibility};
use crate::engine_api::answer::identifier;
use crate::engine_api::operation::Definition;
use crate::engine_api::promotion::step;
use crate::engine_api::{MemberServer, Promotion, Redirect, SwitchoverDetails};
use crate::engines::redis::sentinel::MonitoredMaster;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::ProbedPod;
use crate::engines::redis::{former_pods, modules, operations};
use crate::model::{Known, Objection, Rule};
use crate::phrase::text;
use crate::plan::{AppliedWhen, Effect, Process, Reversal, Step, Summary, Timeout, Undo, When};

/// A sentinel refreshes its view of the servers every 10 s.
pub(super) const STEP_TIMEOUT: Timeout = Timeout::seconds(120);

/// The highest priority: sentinels prefer the lowest number except 0. The default is 100.
/// <https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/#replica-selection-and-priority>
pub(super) const HIGHEST_PRIORITY: &str = "1";

/// The value of `min-replicas-to-write` that fences a master; also in `unfence.sh`.
pub(in crate::engines::redis) const FENCE_REPLICAS: u32 = 10_000;

/// A sentinel that monitors the master.
struct Sentinel<'c> {
    process: Process,
    pod: &'c str,
    name: String,
}

pub(super) const FAILOVER: [Definition; 2] = [
    operations::SENTINEL_FAILOVER,
    operations::OUTSIDE_SENTINEL_FAILOVER,
];

/// Returns the objections and steps.
pub(super) fn promotion(switchover: &Switchover<'_>) -> Promotion<SwitchoverDetails> {
    let mut objections = eligibility::objections(switchover);
    objections.extend(check_sentinels(switchover));
    objections.extend(check_no_fence_left(switchover));
    objections.extend(check_has_config(
        &switchover.from.pod.name,
        switchover.primary,
    ));

    let refuse = |mut objections: Vec<Objection>| {
        if objections.is_empty() {
            let reason = format!(
                "replica-priority of {} is unknown",
                switchover.request.candidate.pod.name
            );
            objections.push(
                Rule::Manager
                    .unknown(reason)
                    .requirement("sentinels choose the new master by priority"),
            );
        }
        Promotion::refused(objections)
    };
    let Some(address) = eligibility::listed_candidate(switchover) else {
        return refuse(objections);
    };
    let Some(priority) = switchover.candidate.priority else {
        return refuse(objections);
    };
    let Some(sentinel) = sentinel_of_master(switchover) else {
        return refuse(objections);
    };

    let from = switchover.from;
    let to = &switchover.request.candidate;
    let Known::Value(min_replicas) = &switchover.primary.min_replicas else {
        let reason = format!("min-replicas-to-write of {} is unknown", from.pod.name);
        objections.push(
            Rule::MinReplicas
                .unknown(reason)
                .requirement("it is used to stop writes"),
        );
        return Promotion::refused(objections);
    };

    let min_replicas = min_replicas.to_string();
    Promotion::unless_refused(objections, || Promotion {
        summary: Summary::lossless(format!(
            "writes fail with NOREPLICAS for some seconds, until the replicas have caught up and \
             the sentinels have promoted {}",
            to.pod.name
        )),
        notes: vec![
            "clients that use Sentinel get the address of the new master from it".into(),
            SAVES_PASSWORDS.into(),
        ],
        before: former_pods::forget(switchover.probed_pods, former_pods::Former::Listed)
            .into_iter()
            .chain(test_logins(switchover, switchover.future_replicas(), to))
            .chain([raise_priority(from, to, priority)])
            .collect(),
        fence: vec![Step {
            requires: vec![is_not_being_replaced(from)],
            ..fence(switchover, &min_replicas)
        }],
        promote: vec![switch_master(switchover, &sentinel)],
        details: SwitchoverDetails {
            redirect: Redirect::AfterPromotion,
            ..SwitchoverDetails::default()
        },
        after: [
            demote(switchover, &min_replicas, &address.host, &address.port),
            restore_priority(switchover, priority),
        ]
        .into_iter()
        .chain(modules::after_rewrite(switchover.members()))
        .collect(),
        ..Promotion::default()
    })
}

fn sentinels<'c>(
    switchover: &'c Switchover<'_>,
) -> impl Iterator<Item = (&'c ProbedPod<'c>, &'c Result<Vec<MonitoredMaster>, String>)> {
    switchover
        .probed_pods
        .iter()
        .filter_map(|probed| Some((probed, probed.sentinel_views()?)))
}

/// Returns a sentinel that monitors the master, preferably the one in the master's pod.
fn sentinel_of_master<'c>(switchover: &'c Switchover<'_>) -> Option<Sentinel<'c>> {
    let mut all: Vec<_> = sentinels(switchover).collect();
    all.sort_by_key(|(probed, _)| probed.name() != switchover.from.pod.name);
    all.into_iter().find_map(|(probed, state)| {
        let monitored = state.as_ref().ok()?.first()?;
        Some(Sentinel {
            process: probed.ask_sentinel(FAILOVER, &monitored.name)?,
            pod: probed.name(),
            name: probed.sentinel_name(),
        })
    })
}

/// The fence of an abandoned run would be restored as if it were the setting of the member.
fn check_no_fence_left(switchover: &Switchover<'_>) -> Option<Objection> {
    let (member, _) = switchover
        .members()
        .find(|(_, server)| server.min_replicas == Known::Value(FENCE_REPLICAS))?;
    let reason = format!(
        "{} is still fenced (min-replicas-to-write {FENCE_REPLICAS})",
        member.pod.name
    );
    Some(
        Rule::Manager
            .permanent(reason)
            .requirement("an earlier switchover must be repaired first")
            .fix(switchover.from.repair_hint()),
    )
}

/// Returns the objections that concern the sentinels.
fn check_sentinels(switchover: &Switchover<'_>) -> Vec<Objection> {
    let mut objections = Vec::new();
    let from = switchover.probed_pod(switchover.from);
    for (probed, state) in sentinels(switchover) {
        let name = probed.sentinel_name();
        let unknown = |reason: String| {
            Rule::Manager
                .unknown(reason)
                .requirement("all sentinels must agree")
        };
        let all = match state {
            Ok(all) => all,
            Err(why) => {
                objections.push(unknown(format!("{name} does not respond ({why})")));
                continue;
            }
        };
        if all.is_empty() || (all.len() > 1 && probed.details.sentinel.is_some()) {
            let reason = format!("{name} monitors {} masters", all.len());
            objections.push(
                Rule::Manager
                    .permanent(reason)
                    .requirement("every sentinel must monitor exactly one master"),
            );
            continue;
        }

        for monitored in all {
            objections.extend(monitored.check_no_failover(&name));

            if !from.is_some_and(|from| from.is_host(&monitored.master.host)) {
                let reason = format!(
                    "{name} reports {} as the master",
                    identifier(&monitored.master.host)
                );
                objections.push(
                    Rule::Manager
                        .transient(reason)
                        .requirement("all sentinels must report the current master"),
                );
            }

            match &monitored.failover_blocked {
                Known::Value(None) => {}
                // The plan first makes the sentinel forget its stale entries.
                Known::Value(Some(_)) if monitored.stale_entries(switchover.probed_pods) > 0 => {}
                Known::Value(Some(why)) => {
                    objections.push(
                        Rule::QuorumKept
                            .transient(why.clone())
                            .requirement("a majority of sentinels must agree"),
                    );
                }
                Known::Unknown(why) => {
                    objections.push(unknown(format!(
                        "it is unknown whether the sentinels can agree on a failover ({why})"
                    )));
                }
            }
        }
    }

    objections.dedup();
    let siblings = switchover.siblings.iter().copied();
    objections.extend(check_priorities(
        &switchover.request.candidate.pod.name,
        switchover.candidate,
        siblings,
    ));
    objections
}

/// A sentinel changes a role in one transaction with `CONFIG REWRITE`, which fails as a whole.
/// The only fence without `CONFIG` is `CLIENT PAUSE`, which makes sentinels start their own
/// failover.
fn check_has_config(name: &str, server: &Server) -> Option<Objection> {
    if server.has_config {
        return None;
    }
    let objection = Rule::Settings
        .permanent(format!("CONFIG is disabled on {name}"))
        .requirement("sentinels need CONFIG to change a role, also in an automatic failover")
        .fix(
            "give it a secret name with `rename-command CONFIG NAME` on the servers and `SENTINEL \
             SET MASTER rename-command CONFIG NAME` on the sentinels, and restart the servers",
        );
    Some(objection)
}

/// Sentinels must be allowed to promote the candidate, and prefer it to all other replicas.
pub(super) fn check_priorities<'s>(
    name: &str,
    candidate: &Server,
    siblings: impl Iterator<Item = (&'s MemberServer, &'s Server)>,
) -> Vec<Objection> {
    let mut objections = Vec::from_iter(check_has_config(name, candidate));
    if candidate.priority == Some(0) {
        let hint = "run `CONFIG SET replica-priority 100` on it";
        let reason = format!("replica-priority of {name} is 0");
        objections.push(
            Rule::Manager
                .permanent(reason)
                .requirement("sentinels never promote a replica with priority 0")
                .fix(hint),
        );
    }

    let first = HIGHEST_PRIORITY.parse().unwrap_or_default();
    let preferred_siblings = siblings.filter(|(_, server)| {
        server
            .priority
            .is_some_and(|priority| (1..=first).contains(&priority))
    });
    for (member, _) in preferred_siblings {
        let reason = format!(
            "replica-priority of {} is {HIGHEST_PRIORITY}",
            member.pod.name
        );
        objections.push(
            Rule::Manager
                .permanent(reason)
                .requirement(format!("sentinels must prefer {name}")),
        );
    }
    objections
}

/// Makes sentinels prefer the candidate.
fn raise_priority(from: &MemberServer, to: &MemberServer, priority: u32) -> Step {
    let name = &to.pod.name;
    let set = |description: String, value: &str| {
        to.command(description, operations::SET_PRIORITY.with(&[value]))
    };
    let revert = set(
        format!("restore replica-priority {priority} on {name}"),
        &priority.to_string(),
    );

    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: set(
            format!("make sentinels prefer {name} (replica-priority {HIGHEST_PRIORITY})"),
            HIGHEST_PRIORITY,
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![sentinels_prefer(to, HIGHEST_PRIORITY)],
        // A candidate that hung may still execute the request of a sentinel.
        undo: Undo::by(
            revert,
            AppliedWhen::Idempotent,
            vec![replicates_from(to, from)],
        ),
        timeout: STEP_TIMEOUT,
    }
}

/// Makes the master refuse writes, and waits until all replicas have the last one.
fn fence(switchover: &Switchover<'_>, min_replicas: &str) -> Step {
    let from = switchover.from;
    let replicas = switchover.siblings.len() + 1;
    let name = &from.pod.name;
    let description = format!("make {name} refuse writes (min-replicas-to-write {FENCE_REPLICAS})");
    let revert = from.command(
        format!("restore min-replicas-to-write {min_replicas} on {name}"),
        operations::UNFENCE.with(&[min_replicas]),
    );
    let effect = from.command(
        description,
        operations::FENCE.with(&[&FENCE_REPLICAS.to_string(), &replicas.to_string()]),
    );
    Step::idempotent(
        effect,
        Undo::by(revert, AppliedWhen::Idempotent, Vec::new()),
        STEP_TIMEOUT,
    )
}

/// Makes a sentinel promote the candidate. All replicas must have caught up, because it may choose
/// another one.
fn switch_master(switchover: &Switchover<'_>, sentinel: &Sentinel<'_>) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let Process {
        pod,
        container,
        operation,
    } = sentinel.process.clone();
    let description = format!(
        "make {} promote {} (SENTINEL FAILOVER)",
        sentinel.name, to.pod.name
    );
    let no_failover = sentinel_reports_master(from, sentinel.pod);

    // Writes resume only when the sentinel has aborted its failover: a later promotion would
    // discard them.
    let reversal = Reversal {
        effect: from.poll(
            format!("keep {} as the master", from.pod.name),
            operations::CANCEL_SWITCHOVER.with(&[]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![is_master(from), no_failover.clone()],
    };
    let undo = Undo::PointOfNoReturn {
        by: Box::new(reversal),
        why: text!("promote {} to switch back", from.pod.name),
    };
    let effect = Effect::Command {
        pod,
        container,
        description,
        operation,
    };
    let promoted = is_promoted(to, &from.pod.name);

    Step {
        requires: vec![
            is_fenced(from),
            has_priority(to, HIGHEST_PRIORITY),
            all_caught_up(from, switchover.members().map(|(_, server)| server)),
            no_failover,
        ],
        // A sentinel that has aborted its failover does not adopt a late promotion.
        ensures: vec![promoted.clone(), sentinel_reports_master(to, sentinel.pod)],
        ..Step::observed(effect, promoted, undo, STEP_TIMEOUT)
    }
}

/// Makes the old master a replica at once. The sentinels would do that only after some seconds.
fn demote(switchover: &Switchover<'_>, min_replicas: &str, host: &str, port: &str) -> Step {
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let description = format!(
        "make {} replicate from {}, and restore min-replicas-to-write {min_replicas}",
        from.pod.name, to.pod.name
    );
    let effect = from.command(
        description,
        operations::DEMOTE_AND_UNFENCE.with(&[min_replicas, host, port]),
    );
    let undo = Undo::not_needed("replicas always replicate from the current master");
    let requires = vec![
        is_fenced(from),
        is_promoted(to, &from.pod.name),
        has_data(to, switchover.candidate),
    ];

    Step {
        requires,
        ..step(
            effect,
            AppliedWhen::Idempotent,
            vec![is_master(to)],
            undo,
            STEP_TIMEOUT,
        )
    }
}

/// Restores the priority of the new master. All sentinels must report it, and all others must
/// replicate from it.
fn restore_priority(switchover: &Switchover<'_>, priority: u32) -> Step {
    let to = &switchover.request.candidate;
    let description = format!("restore replica-priority {priority} on {}", to.pod.name);
    let others = switchover.future_replicas();
    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: to.command(
            description,
            operations::SET_PRIORITY.with(&[&priority.to_string()]),
        ),
        applied_when: AppliedWhen::Idempotent,
        ensures: std::iter::once(sentinels_report_master(to))
            .chain(others.map(|member| replicates_from(member, to)))
            .collect(),
        undo: Undo::not_needed("it restores the original value"),
        timeout: STEP_TIMEOUT,
    }
}
