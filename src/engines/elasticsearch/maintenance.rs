//! Limits shard allocation to primaries while a node is down for a short time.
//!
//! One minute after a node stops (`index.unassigned.node_left.delayed_timeout`), the cluster starts
//! to copy its shards to other nodes. That timeout is a setting of each index, and some indices may
//! not be changed; `cluster.routing.allocation.enable` is one setting of the cluster that one
//! request changes and one restores. `status` reports it when it was forgotten. A node flushes its
//! shards by itself when it stops.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::node::Settings;
use super::operations::SET_ALLOCATION;
use super::removal::{DRAIN_TIMEOUT, ENABLE, check_allocation_enabled, judge_reported, unknown};
use super::topology::{ClusterView, ProbedPods, read_pods};
use crate::engine_api::answer::identifier;
use crate::engine_api::condition::Condition;
use crate::engine_api::removal::passes_if;
use crate::engine_api::{Maintenance, ProbeAnswers, StopRequest};
use crate::model::{Known, Objection, Rule, Verdict};
use crate::plan::{AppliedWhen, Returns, Step, Undo, When};

/// Value of [`ENABLE`] while a node is down.
const ALLOCATION_DURING_RESTART: &str = "primaries";

/// Returns the steps and checks around the time for which a node is down.
pub(super) fn prepare_maintenance(
    answers: &ProbeAnswers<'_>,
    stop: &StopRequest<'_>,
) -> Maintenance {
    // The cluster must replace the shards of a node that does not return with them at once.
    if stop.returns != Returns::Unchanged {
        return Maintenance::default();
    }
    let request = &stop.member;
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let own = probed_pods.named(request.name.as_str());
    let shard_count = own.and_then(|own| Some(view.shards.value()?.count_on(own.node_name())));
    // Without shards on this node or without another node there is nothing to copy.
    let (Some(via), false) = (request.any_remaining_server(), shard_count == Some(0)) else {
        return Maintenance::default();
    };
    let settings = match &view.settings {
        Known::Value(settings) => settings,
        Known::Unknown(why) => {
            let objections = vec![unknown(format!("cluster settings are unknown ({why})"))];
            return Maintenance {
                objections,
                ..Maintenance::default()
            };
        }
    };
    let objections = check_allocation_enabled(settings)
        .or_else(|| check_transient_override(settings))
        .into_iter()
        .collect();
    let pod = request.name.as_str();
    let before = allocation(settings);
    let description = format!("disable allocation of replicas while {pod} is down");
    let disable = via.command(
        description,
        SET_ALLOCATION.with(&[ALLOCATION_DURING_RESTART]),
    );
    let enable = via.command(
        "enable allocation of replicas again",
        SET_ALLOCATION.with(&[before]),
    );
    let is_set = |value: &str, state| {
        MaintenanceCheck::Allocation {
            enable: value.to_owned(),
        }
        .of(pod, format!("allocation of replicas is {state}"))
    };
    let is_enabled = is_set(before, "enabled");
    let restored = vec![
        is_enabled.clone(),
        MaintenanceCheck::Green.of(pod, "cluster health is green"),
    ];
    // The node may never return, so an undo does not wait for its shards.
    let undo = Undo::by(
        enable.clone(),
        AppliedWhen::Observed(is_enabled.clone()),
        vec![is_enabled.clone()],
    );
    let restrict = Step::observed(
        disable,
        is_set(ALLOCATION_DURING_RESTART, "disabled"),
        undo,
        DRAIN_TIMEOUT,
    );
    let undo = Undo::not_needed("it is only needed while the node is down");
    let restore = Step::observed(enable, is_enabled, undo, DRAIN_TIMEOUT);
    Maintenance {
        objections,
        before: vec![restrict],
        rejoined_when: vec![
            MaintenanceCheck::Rejoined.of(pod, format!("{pod} has rejoined the cluster")),
        ],
        after: vec![Step {
            when: When::UnlessApplied,
            ensures: restored,
            ..restore
        }],
        ..Maintenance::default()
    }
}

/// A transient setting overrides the persistent one that the plan changes.
fn check_transient_override(settings: &Settings) -> Option<Objection> {
    settings.transient.contains_key(ENABLE).then(|| {
        let reason = format!("{ENABLE} is set as a transient setting");
        let rule = "a transient setting overrides the one that is set while the node is down";
        Rule::Allocation
            .permanent(reason)
            .requirement(rule)
            .fix("remove the transient setting first")
    })
}

/// The persistent value of [`ENABLE`]; empty if it is not set.
fn allocation(settings: &Settings) -> &str {
    settings
        .persistent
        .get(ENABLE)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// The checks around a downtime.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum MaintenanceCheck {
    Allocation { enable: String },
    Green,
    Rejoined,
}

impl Condition for MaintenanceCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let view = ClusterView::of(&probed_pods);
        match self {
            Self::Allocation { enable } => judge_reported(&view.settings, |settings| {
                let found = allocation(settings);
                passes_if(found == enable, || {
                    format!(
                        "{ENABLE} is {}",
                        if found.is_empty() { "not set" } else { found }
                    )
                })
            }),
            Self::Green => judge_reported(&view.health, |health| {
                passes_if(health.status == "green", || {
                    format!("cluster health is {}", identifier(&health.status))
                })
            }),
            Self::Rejoined => has_rejoined(pod, &probed_pods, &view),
        }
    }
}

/// Checks that a node is in the cluster, both by its own response and by the node list. A
/// terminating pod does not count.
fn has_rejoined(name: &str, probed_pods: &ProbedPods<'_>, view: &ClusterView) -> Verdict {
    let Some(own) = probed_pods
        .iter()
        .find(|probed| probed.pod.meta.name == name && probed.pod.meta.deleting.is_none())
    else {
        return Verdict::not_yet(format!("{name} is missing or terminating"));
    };
    match &own.server {
        Err(why) => Verdict::unknown(format!("{name} does not respond yet ({why})")),
        Ok(node) => passes_if(
            node.master().is_some() && view.row(own.node_name()).is_some(),
            || format!("{name} has not joined the cluster yet"),
        ),
    }
}
