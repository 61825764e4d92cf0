//! Progress of an execution, as one line.

use crate::phrase::{self, Flags};
use crate::plan::{Event, Goal, Plan};

/// Describes an event: `1/2 scale from 3 to 2 replicas, 12s (timeout 6m): pod/db-2 is
/// terminating`. Only steps that were shown are `numbered`.
pub fn line(event: &Event, plan: &Plan, numbered: bool, flags: &Flags) -> String {
    let step = |at: usize| {
        let effect = plan.step(at).map_or_default(|step| step.effect.to_string());
        if numbered {
            format!("{}/{} {effect}", at + 1, plan.step_count())
        } else {
            effect
        }
    };
    match event {
        Event::Started { step: at } => step(*at),
        Event::Waiting {
            step: at,
            why,
            since,
            timeout,
            progress: _,
        } => {
            let (since, timeout) = (
                phrase::duration(since.as_secs()),
                phrase::duration(timeout.as_secs()),
            );
            format!(
                "{}, {since} (timeout {timeout}): {}",
                step(*at),
                why.render(flags)
            )
        }
        Event::Done { step: at, took } => {
            let took = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
            format!("{}: done in {}", step(*at), phrase::delay(took))
        }
        Event::Measured { result, .. } => result.render(flags),
        Event::Retrying { step: at, why } => {
            format!("{}: retrying: {}", step(*at), why.render(flags))
        }
    }
}

/// The message after the step of a failover with which writes resume. The remaining steps can take
/// much longer.
pub fn service_restored(step: usize, plan: &Plan, now: jiff::Timestamp) -> Option<String> {
    let (Goal::Promote {
        from: Some(from),
        to,
        failover: true,
    }
    | Goal::Exchange {
        primary: from,
        candidate: to,
        failover: true,
    }) = &plan.goal
    else {
        return None;
    };
    // Kubernetes reports a failure only after several missed heartbeats or probes.
    let outage = match plan.failed_at {
        Some(at) => format!(
            ", {} after {from} was reported down; the outage began before that report",
            phrase::duration(now.duration_since(at).as_secs())
        ),
        None => "; the outage began before this run, at an unknown time".to_owned(),
    };
    let result = if let Goal::Exchange { .. } = plan.goal {
        format!("{from} has the data of {to}")
    } else {
        format!("{to} is the primary")
    };
    let message = if plan.leaves_outage() {
        format!("{result}; {}", plan.summary.clients)
    } else {
        format!("{result}: writes work again{outage}")
    };
    (step == plan.restoring_step()?).then_some(message)
}
