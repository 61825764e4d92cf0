//! Findings from the cluster's own state: health, single copies, forgotten exclusions.

use super::node::Settings;
use super::topology::{ClusterView, ProbedPods, Product};
use crate::engine_api::answer::identifier;
use crate::engine_api::voting_group::leaderless_findings;
use crate::model::{Code, Finding, Known, Severity, Variant, Workload};
use crate::phrase::{count, few};

/// Value that the ECK operator writes when no node is excluded.
const NONE_EXCLUDED: &str = "none_excluded";

/// Prefix of the settings that exclude nodes from shard allocation.
const EXCLUDE: &str = "cluster.routing.allocation.exclude.";

/// Setting that enables or restricts shard allocation.
const ENABLE: &str = "cluster.routing.allocation.enable";

/// Returns all findings of the cluster.
pub(super) fn collect(
    workload: &Workload,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView,
    product: Product,
) -> Vec<Finding> {
    let mut found = Vec::new();
    let responders: Vec<_> = probed_pods
        .iter()
        .filter(|one| one.server.is_ok())
        .map(|one| (one.pod, !one.has_no_master()))
        .collect();
    found.extend(leaderless_findings(
        workload,
        "node",
        &format!("elected {}", product.master()),
        &responders,
    ));
    found.extend(check_health(workload, view));
    found.extend(check_single_copies(workload, view));
    found.extend(
        view.settings
            .value()
            .into_iter()
            .flat_map(|settings| check_allocation_settings(workload, settings)),
    );
    found.extend(check_voting_exclusions(workload, view));
    found
}

fn check_health(workload: &Workload, view: &ClusterView) -> Option<Finding> {
    let health = view
        .health
        .value()
        .filter(|health| health.status != "green")?;
    let severity = Severity::critical_if(health.status == "red");
    let all = health
        .active_shards
        .saturating_add(health.unassigned_shards)
        .saturating_add(health.initializing_shards);
    let all = count(all, "shard");
    let lost = view
        .shards
        .value()
        .map_or_default(super::shards::Shards::describe_unavailable);
    let message = format!(
        "cluster health of {} is {}",
        workload.database_display(),
        identifier(&health.status)
    );
    let evidence = format!(
        "{} of {all} unassigned, {} initializing{lost}",
        health.unassigned_shards, health.initializing_shards
    );
    let why = match severity {
        Severity::Critical => "data in shards without an active copy cannot be read or written",
        Severity::Warning | Severity::Note => {
            "shards have fewer copies than configured: losing another node can lose data"
        }
    };
    let finding = Finding::sentence(
        severity,
        Code::ShardsUnassigned,
        workload.database_subject(),
        message,
    )
    .evidence(evidence);
    let is_alone = workload.replicas == 1
        && workload.database.is_none()
        && view.nodes.value().is_some_and(|rows| rows.len() == 1);
    if is_alone && severity == Severity::Warning && health.initializing_shards == 0 {
        let why = "its only node cannot hold the replicas of its shards, so it never turns green";
        return Some(finding.variant(Variant::OnlyNode).why(why));
    }
    Some(finding.why(why))
}

fn check_single_copies(workload: &Workload, view: &ClusterView) -> Option<Finding> {
    let several = view.nodes.value().is_some_and(|rows| rows.len() > 1);
    let indices = view.shards.value()?.unreplicated_indices();
    let single: Vec<String> = indices.into_iter().map(identifier).collect();
    (several && !single.is_empty()).then(|| {
        let why = "shards are unavailable while their node is down, and lost if its volume is lost";
        let lack = "has no replica shards (number_of_replicas 0)";
        Finding::single_copy(workload, ("index", "indices"), &single, lack).why(why)
    })
}

/// Settings that exclude nodes from shard allocation, or restrict allocation as a whole.
fn check_allocation_settings(workload: &Workload, settings: &Settings) -> Vec<Finding> {
    let kinds = [
        ("transient", &settings.transient),
        ("persistent", &settings.persistent),
    ];
    let mut found = Vec::new();
    for (kind, values) in kinds {
        for (key, value) in values {
            let Some(value) = value
                .as_str()
                .filter(|value| !value.is_empty() && *value != NONE_EXCLUDED)
            else {
                continue;
            };
            let restriction = if key.starts_with(EXCLUDE) {
                format!("excludes {} from shard allocation", identifier(value))
            } else if key == ENABLE && value != "all" {
                format!("restricts shard allocation to {}", identifier(value))
            } else {
                continue;
            };
            let predicate = format!("{restriction} ({kind} {})", identifier(key));
            let why = "expected during maintenance; if forgotten, nodes stay empty and missing \
                       copies are not rebuilt";
            found.push(
                Finding::new(
                    Severity::Warning,
                    Code::ExclusionLeft,
                    workload.database_subject(),
                    predicate,
                )
                .why(why),
            );
        }
    }
    found
}

fn check_voting_exclusions(workload: &Workload, view: &ClusterView) -> Option<Finding> {
    let Known::Value(coordination) = &view.coordination else {
        return None;
    };
    let names: Vec<&str> = coordination
        .voting_config_exclusions
        .iter()
        .map(|exclusion| exclusion.node_name.as_str())
        .collect();
    (!names.is_empty()).then(|| {
        let predicate = format!(
            "excludes {} from voting (voting_config_exclusions)",
            few(&names)
        );
        let why = "expected while a node is being removed; if forgotten, the cluster loses its \
                   quorum earlier";
        Finding::new(
            Severity::Warning,
            Code::ExclusionLeft,
            workload.database_subject(),
            predicate,
        )
        .why(why)
    })
}
