//! Lets the API server validate, before the member stops, the requests that are sent while it is down.
//!
//! An admission webhook or policy that refuses one of them would otherwise stop the member in vain, or keep it down.

use serde_json::{Value, json};

use super::volumes::{reservation, saved_claim_manifest, volume_address};
use super::{RelocationContext, text};
use crate::cluster::pod_template::elements;
use crate::cluster::{Cluster, ClusterError, RequestMode::DryRun};
use crate::model::SWAPPED_LABEL;

impl Cluster {
    /// Sends the requests of the swap as dry runs.
    pub(super) async fn validate_swap(&self, context: &RelocationContext<'_>) -> Result<(), ClusterError> {
        let (relocation, member) = (context.relocation, &context.relocation.member);
        let accepted = |change: String, result: Result<(), ClusterError>| match result {
            // Admission comes before the comparison with the stored object, and a quota still counts the object that is replaced.
            Err(ClusterError::Conflict(_) | ClusterError::Outdated(_)) => Ok(()),
            Err(error) if error.is_quota_exceeded() => Ok(()),
            Err(error) if !error.is_outcome_unknown() => Err(ClusterError::Conflict(format!(
                "the migration must {change} while {member} is down, and the API server refuses that: {error}"
            ))),
            result => result,
        };
        for (relocated, volume) in relocation.claims.iter().zip(self.new_volumes(context).await?) {
            let (claim, name) = (&relocated.claim, text(&volume, "/metadata/name"));
            let address = context.claim_address(Some(&claim.name));
            accepted(
                format!("delete pvc/{}", claim.name),
                self.delete(&address, claim.uid.as_str(), &json!({}), DryRun).await,
            )?;
            let created =
                self.create_with_mode(&context.claim_address(None), &saved_claim_manifest(&volume), DryRun).await;
            accepted(format!("create pvc/{}", claim.name), created.map(|_| ()))?;
            let mut patch = reservation(context, &claim.name);
            patch["metadata"] = json!({"labels": {SWAPPED_LABEL: ""}});
            accepted(
                format!("patch pv/{name}"),
                self.patch_with_mode(&volume_address(name), &patch, DryRun).await.map(|_| ()),
            )?;
        }
        let tainted = self.set_relocation_taint(context, &relocation.target, true, DryRun).await;
        accepted(format!("taint node/{}", relocation.target.node.name), tainted)?;
        if let Some(pod) = self.member_pod(context).await? {
            let added = self.add_tolerations(context, &pod, &[&context.run.relocation_taint()], DryRun).await;
            accepted(format!("add a toleration to pod/{member}"), added.map(|_| ()))?;
        }
        let pod = member_manifest(&self.read_statefulset(context.workload).await?, member.as_str());
        let created = self.create_with_mode(&context.pod_address(None), &pod, DryRun).await;
        accepted(format!("have pod/{member} created again"), created.map(|_| ()))
    }
}

/// The pod that the StatefulSet controller creates for a member.
fn member_manifest(set: &Value, member: &str) -> Value {
    let mut pod = set["spec"]["template"].clone();
    let templates: Vec<&str> =
        elements(&set["spec"]["volumeClaimTemplates"]).map(|one| text(one, "/metadata/name")).collect();
    let claims = templates
        .iter()
        .map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": format!("{name}-{member}")}}));
    let others = elements(&pod["spec"]["volumes"]).filter(|volume| !templates.contains(&text(volume, "/name")));
    pod["spec"]["volumes"] = claims.chain(others.cloned()).collect();
    pod["metadata"]["name"] = json!(member);
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1", "kind": "StatefulSet", "controller": true,
        "name": set["metadata"]["name"], "uid": set["metadata"]["uid"],
    }]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": pod["metadata"], "spec": pod["spec"]})
}
