//! Failover with Sentinel when the sentinels have not replaced the failed master by themselves: too
//! few of them respond, or their time has not passed yet.
//!
//! `SENTINEL FAILOVER` needs no agreement. The sentinel makes the old master a replica as soon as
//! that responds. So its pod is deleted only after the promotion, and may start again immediately.
//! <https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/>

use super::Failover;
use super::check::{
    is_promoted, pod_replicates_from, replicates_from, sentinel_prefers, sentinel_reports_master,
};
use super::sentinel_switchover::{FAILOVER, HIGHEST_PRIORITY, STEP_TIMEOUT, check_priorities};
use crate::engine_api::promotion::step;
use crate::engine_api::{FailoverDetails, MemberServer, Promotion, Redirect, Rejoin, Unreplicated};
use crate::engines::redis::topology::ProbedPod;
use crate::engines::redis::{automatic_failover, modules, operations};
use crate::model::{Objection, Rule};
use crate::phrase::{Text, text};
use crate::plan::{AppliedWhen, Effect, Process, Step, Undo};

/// The note on a side effect of every failover by Sentinel.
pub(super) const SAVES_PASSWORDS: &str = "the sentinels run CONFIG REWRITE, which saves passwords \
    from arguments in the configuration files";

/// A sentinel that monitors the failed master and lists the candidate.
struct Sentinel<'s> {
    probed: &'s ProbedPod<'s>,
    process: Process,
}

/// Returns the objections and steps.
pub(super) fn promotion(failover: &Failover<'_>) -> Promotion<FailoverDetails> {
    let to = &failover.request.candidate;
    let mut objections = failover.objections();
    objections.extend(check_no_failover_running(failover));

    let siblings = failover.siblings.iter().copied();
    objections.extend(check_priorities(&to.pod.name, failover.candidate, siblings));
    let Some((sentinel, priority)) = usable_sentinel(failover).zip(failover.candidate.priority)
    else {
        let reason = format!(
            "no responding sentinel monitors {} and lists {}",
            failover.failed_primary.pod, to.pod.name
        );
        let rule = "a sentinel must run the failover";
        objections.push(
            Rule::Manager
                .unknown(reason)
                .requirement(rule)
                .fix("bring a sentinel back first"),
        );
        return Promotion::refused(objections);
    };
    if !objections.is_empty() {
        return Promotion::refused(objections);
    }

    let name = sentinel.probed.name();
    let shortage = automatic_failover::shortage(failover.probed_pods);
    Promotion {
        notes: vec![
            SAVES_PASSWORDS.into(),
            Text::from("clients that use Sentinel get the address of the new master from it"),
            text!(
                "the sentinels make {} a replica when it restarts, and discard data that exists \
                 only there{}",
                failover.failed_primary.pod,
                shortage.map_or_default(|shortage| format!("; {shortage}"))
            ),
        ],
        interim_notes: vec![text!(
            "{} is stopped only after the promotion: if it responds again before that, it is a \
             second master",
            failover.failed_primary.pod
        )],
        before: vec![raise_priority(to, priority, name)],
        promote: vec![trigger_failover(failover, &sentinel)],
        after: std::iter::once(restore_priority(failover, priority, name))
            .chain(modules::after_rewrite(failover.members()))
            .collect(),
        details: FailoverDetails {
            unreplicated: Unreplicated::of(failover.data_loss()),
            redirect: Redirect::BeforePromotion,
            rejoin: Some(Rejoin::ByFailoverManager(pod_replicates_from(
                failover.failed_primary.pod.as_str(),
                to,
            ))),
            verify: None,
        },
        ..failover.base_promotion()
    }
}

/// Returns the sentinels that are already running a failover, or monitor another master.
fn check_no_failover_running(failover: &Failover<'_>) -> Vec<Objection> {
    let from = failover.failed_primary.pod.as_str();
    let mut objections = Vec::new();
    for probed in failover.probed_pods {
        let name = probed.sentinel_name();
        for monitored in probed.sentinel_views().into_iter().flatten().flatten() {
            objections.extend(monitored.check_no_failover(&name));
            if !failover.is_failed_primary(&monitored.master.host) {
                let reason = format!("{name} reports {} as the master", monitored.master.host);
                objections.push(Rule::Manager.permanent(reason).requirement(format!(
                    "a sentinel can replace only its own master, not {from}"
                )));
            }
        }
    }
    objections
}

/// Returns a sentinel for the failover, preferably not in the failed master's pod.
fn usable_sentinel<'s>(failover: &'s Failover<'_>) -> Option<Sentinel<'s>> {
    let mut all: Vec<&ProbedPod<'_>> = failover.probed_pods.iter().collect();
    all.sort_by_key(|probed| probed.name() == failover.failed_primary.pod.as_str());
    let candidate = all
        .iter()
        .find(|probed| probed.name() == failover.request.candidate.pod.name)?;
    all.iter().find_map(|probed| {
        let views = probed.sentinel_views()?.as_ref().ok()?;
        let monitored = views.first()?;
        let has_one_master = views.iter().all(|view| view.name == monitored.name);
        let lists_candidate = monitored
            .replicas
            .iter()
            .any(|replica| candidate.is_host(&replica.host));
        if !has_one_master || !lists_candidate {
            return None;
        }
        Some(Sentinel {
            probed,
            process: probed.ask_sentinel(FAILOVER, &monitored.name)?,
        })
    })
}

fn set_priority(to: &MemberServer, description: String, value: &str) -> Effect {
    to.command(description, operations::SET_PRIORITY.with(&[value]))
}

/// Makes the sentinel prefer the candidate.
fn raise_priority(to: &MemberServer, priority: u32, sentinel: &str) -> Step {
    let name = &to.pod.name;
    let description = format!(
        "make the sentinel of {sentinel} prefer {name} (replica-priority {HIGHEST_PRIORITY})"
    );
    let revert = set_priority(
        to,
        format!("restore replica-priority {priority} on {name}"),
        &priority.to_string(),
    );
    let undo = Undo::by(revert, AppliedWhen::Idempotent, Vec::new());
    step(
        set_priority(to, description, HIGHEST_PRIORITY),
        AppliedWhen::Idempotent,
        vec![sentinel_prefers(to, HIGHEST_PRIORITY, sentinel)],
        undo,
        STEP_TIMEOUT,
    )
}

/// Makes the sentinel run the failover.
fn trigger_failover(failover: &Failover<'_>, sentinel: &Sentinel<'_>) -> Step {
    let to = &failover.request.candidate;
    let description = format!(
        "make {} promote {} (SENTINEL FAILOVER)",
        sentinel.probed.sentinel_name(),
        to.pod.name
    );
    let Process {
        pod,
        container,
        operation,
    } = sentinel.process.clone();
    let effect = Effect::Command {
        pod,
        container,
        description,
        operation,
    };

    // If the old master responds again by then, the next step must still delete its pod.
    let promoted = is_promoted(to, failover.failed_primary.pod.as_str());
    Step {
        applied_when: AppliedWhen::Observed(promoted.clone()),
        ensures: vec![promoted],
        ..failover.promote(effect, STEP_TIMEOUT)
    }
}

/// Restores the priority of the new master. The sentinel must report it, and all others must
/// replicate from it.
fn restore_priority(failover: &Failover<'_>, priority: u32, sentinel: &str) -> Step {
    let to = &failover.request.candidate;
    let description = format!("restore replica-priority {priority} on {}", to.pod.name);
    let others = failover
        .siblings
        .iter()
        .map(|(member, _)| replicates_from(member, to));
    step(
        set_priority(to, description, &priority.to_string()),
        AppliedWhen::Idempotent,
        std::iter::once(sentinel_reports_master(to, sentinel))
            .chain(others)
            .collect(),
        Undo::not_needed("it restores the original value"),
        STEP_TIMEOUT,
    )
}
