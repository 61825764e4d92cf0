//! Limits shard allocation to primaries while a node is down for a short time.
//!
//! One minute after a node stops (`index.unassigned.node_left.delayed_timeout`), the cluster starts to copy its shards to other
//! nodes. That timeout is a setting of each index, and some indices may not be changed; `cluster.routing.allocation.enable` is one
//! setting of the cluster that one request changes and one restores. `status` reports it when it was forgotten. A node flushes its
//! shards by itself when it stops.

use serde_json::{Value, json};

use super::node::Settings;
use super::operations::SET_ALLOCATION;
use super::removal::{DRAIN_TIMEOUT, ENABLE, check_allocation_enabled, unknown};
use super::topology::{ClusterView, ProbedPod};
use crate::engine::removal::holds_if;
use crate::engine::{Maintenance, ProbeAnswers, RemovalRequest};
use crate::model::{Known, Objection, PodName, Rule, Verdict};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, Step, Undo, When};

/// Value of [`ENABLE`] while a node is down.
const ALLOCATION_DURING_RESTART: &str = "primaries";

/// Returns the steps and checks around the time for which a node is down.
pub(super) fn prepare_maintenance(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Maintenance {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let own = probed_pods.iter().find(|probed| probed.pod.meta.name == request.name.0);
    let shard_count = own.and_then(|own| Some(view.shards.value()?.count_on(own.name())));
    // Without shards on this node or without another node there is nothing to copy.
    let (Some(exec_target), false) = (request.any_remaining_pod(), shard_count == Some(0)) else {
        return Maintenance::default();
    };
    let settings = match &view.settings {
        Known::Value(settings) => settings,
        Known::Unknown(why) => {
            let objections = vec![unknown(format!("cluster settings are unknown ({why})"))];
            return Maintenance { objections, ..Maintenance::default() };
        }
    };
    let objections =
        check_allocation_enabled(settings).or_else(|| check_transient_override(settings)).into_iter().collect();
    let before = settings.persistent.get(ENABLE).cloned().unwrap_or_default();
    let set = |description: String, value: &Value| {
        let (pod, container) = exec_target.clone();
        Effect::Command {
            pod,
            container,
            description,
            operation: SET_ALLOCATION.with(&[value.as_str().unwrap_or_default()]),
        }
    };
    let disable = set(
        format!("disable allocation of replicas while {} is down", request.name),
        &json!(ALLOCATION_DURING_RESTART),
    );
    let enable = set("enable allocation of replicas again".to_owned(), &before);
    Maintenance {
        objections,
        before: vec![restrict(disable, enable.clone(), &before)],
        rejoined_when: vec![node_rejoined(&request.name)],
        after: vec![restore(enable, &before)],
    }
}

/// A transient setting overrides the persistent one that the plan changes.
fn check_transient_override(settings: &Settings) -> Option<Objection> {
    settings.transient.contains_key(ENABLE).then(|| {
        let measured = format!("{ENABLE} is set as a transient setting");
        let rule = "a transient setting overrides the one that is set while the node is down";
        Rule::Allocation.permanent(measured).limit(rule).hint("remove the transient setting first")
    })
}

fn restrict(disable: Effect, enable: Effect, before: &Value) -> Step {
    let is_disabled = allocation(&json!(ALLOCATION_DURING_RESTART), "allocation of replicas is disabled");
    let is_enabled = allocation(before, "allocation of replicas is enabled");
    Step::observed(
        disable,
        is_disabled,
        Undo::by(enable, AppliedWhen::Observed(is_enabled.clone()), vec![is_enabled, cluster_green()]),
        DRAIN_TIMEOUT,
    )
}

/// Restores the previous value once the node has rejoined. Sends nothing when it is restored already.
fn restore(enable: Effect, before: &Value) -> Step {
    let is_enabled = allocation(before, "allocation of replicas is enabled");
    Step {
        when: When::UnlessApplied,
        requires: Vec::new(),
        effect: enable,
        applied_when: AppliedWhen::Observed(is_enabled.clone()),
        ensures: vec![is_enabled, cluster_green()],
        undo: Undo::NotNeeded { why: "it is only needed while the node is down".to_owned() },
        timeout: DRAIN_TIMEOUT,
    }
}

fn allocation(value: &Value, description: &str) -> Check {
    Check::Engine(EngineCheck::new("allocation", &[("enable", value.as_str().unwrap_or_default())], description))
}

fn cluster_green() -> Check {
    Check::Engine(EngineCheck::new("green", &[], "cluster health is green"))
}

fn node_rejoined(pod: &PodName) -> Check {
    Check::Engine(EngineCheck::new("rejoined", &[("pod", pod.as_str())], format!("{pod} has rejoined the cluster")))
}

/// Checks that the setting has the desired value.
pub(super) fn check_allocation(settings: &Settings, check: &EngineCheck) -> Verdict {
    let found = settings.persistent.get(ENABLE).and_then(Value::as_str).unwrap_or_default();
    holds_if(found == check.param("enable"), || {
        format!("{ENABLE} is {}", if found.is_empty() { "not set" } else { found })
    })
}

/// Checks that a node is in the cluster, both by its own response and by the node list. A terminating pod does not count.
pub(super) fn has_rejoined(check: &EngineCheck, probed_pods: &[ProbedPod<'_>], view: &ClusterView) -> Verdict {
    let name = check.param("pod");
    let Some(own) =
        probed_pods.iter().find(|probed| probed.pod.meta.name == name && probed.pod.meta.deleting.is_none())
    else {
        return Verdict::not_yet(format!("{name} is missing or terminating"));
    };
    match &own.node {
        Err(why) => Verdict::unknown(format!("{name} does not respond yet ({why})")),
        Ok(node) => holds_if(node.master().is_some() && view.row(own.name()).is_some(), || {
            format!("{name} has not joined the cluster yet")
        }),
    }
}
