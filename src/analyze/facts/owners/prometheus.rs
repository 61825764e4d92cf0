//! The Prometheus operator, which manages only StatefulSets. It has no permission for PVCs, and
//! deletes a pod only to free a stuck rollout, if it is told to.
//! <https://github.com/prometheus-operator/prometheus-operator/blob/main/example/rbac/prometheus-operator/prometheus-operator-cluster-role.yaml>

use crate::analyze::facts::Owner;
use crate::model::{ClaimPolicy, Meta, Snapshot, Workload};
use crate::phrase::{Text, text};

const KINDS: [&str; 4] = [
    "Prometheus",
    "PrometheusAgent",
    "Alertmanager",
    "ThanosRuler",
];

pub(super) fn of(meta: &Meta) -> Option<Owner> {
    let owner = meta.controller()?;
    let is_its_resource = owner.api_version.starts_with("monitoring.coreos.com/")
        && KINDS.contains(&owner.kind.as_str());
    if !is_its_resource {
        return None;
    }
    let resource = format!("{}/{}", owner.kind.to_lowercase(), owner.name);
    Some(Owner {
        title: "Prometheus operator".to_owned(),
        by: format!("owner {} {}", owner.kind, owner.name),
        instead: Some(format!("spec.replicas of {resource}")),
        volumes: Some(format!("spec.storage of {resource}")),
        reverts: true,
        leaves_pods: true,
        ..Owner::default()
    })
}

/// How the template gets these `values`; `None` if the StatefulSet has another owner.
///
/// The operator changes a `volumeClaimTemplate` by deleting the StatefulSet with all that it owns.
/// <https://github.com/prometheus-operator/prometheus-operator/blob/main/pkg/k8s/statefulset.go>
pub(crate) fn template_advice(snapshot: &Snapshot, set: &Workload, values: &str) -> Option<Text> {
    let field = of(&set.meta)?.volumes?;
    // The PVCs lose their owner some time after the policy has changed.
    let mut owners = snapshot.claims.iter().flat_map(|claim| &claim.meta.owners);
    let owns_claims = owners.any(|owner| owner.uid == set.meta.uid);
    let advice = if set.when_deleted == ClaimPolicy::Delete || owns_claims {
        text!(
            "do not change {field} yet: the operator would delete the StatefulSet with its PVCs; \
             first set spec.persistentVolumeClaimRetentionPolicy.whenDeleted there to Retain, and \
             `status` shows the next step"
        )
    } else {
        text!("set {values} in {field}; the operator then restarts all members at once")
    };
    Some(advice.essential())
}
