//! The guards of the data. They belong to effects, and so apply to every command.

use super::objects::Objects;
use super::remaining::{Upcoming, Weight};
use super::{Outcome, Preflight, Problem};
use crate::cluster::{ClusterError, Scope};
use crate::collect::{Keep, ReadRequest, read_cluster};
use crate::model::{HELPER_LABEL, Objection, Rule, Snapshot, Volume};
use crate::plan::{Account, Effect, Plan};

impl Preflight<'_> {
    /// Adds the losses that the plans would cause. It only reads, so a client-side dry run has it
    /// too.
    ///
    /// # Errors
    /// If the objects of the namespace cannot be read.
    pub(crate) async fn check_data(&self, outcome: &mut Outcome) -> Result<(), ClusterError> {
        let refusable = self.runs.iter().filter(|run| run.needs_answers());
        for objection in Account::of(refusable.map(|run| run.plan)).objections() {
            outcome.add(objection.into(), Weight::Required);
        }

        let mut deletions = self.effects();
        deletions.retain(|one| !one.is_way_back && one.effect.deleted_storage().is_some());
        let Some(first) = deletions.first() else {
            return Ok(());
        };
        let request = ReadRequest::objects_of(Scope::One(first.plan.workload.namespace.clone()));
        let (objects, collected) = tokio::try_join!(
            Objects::read(self.cluster, first.plan, &[]),
            Box::pin(read_cluster(
                self.cluster,
                &request,
                Keep::Nothing,
                (self.now)(),
                &|_| ()
            )),
        )?;
        let snapshot = &collected.snapshot;

        let erased: Vec<&Volume> = deletions
            .iter()
            .filter_map(|deletion| erased_volume(snapshot, deletion))
            .collect();
        for deletion in &deletions {
            let mut found = Vec::new();
            if let Effect::DeleteClaim { claim } = deletion.effect {
                found.extend(check_unused(&objects, deletion.plan, &claim.name));
            }
            if let Some(volume) = erased_volume(snapshot, deletion)
                && let Some((kind, object)) = deletion.effect.deleted_storage()
            {
                let kept = snapshot.volumes.iter().filter(|one| !erased.contains(one));
                found.extend(volume.check_erasable(&format!("{kind}/{}", object.name), kept));
            }
            for objection in found {
                outcome.add(Problem::from(objection), deletion.weight);
            }
        }
        Ok(())
    }
}

/// The PV whose files a deletion erases.
fn erased_volume<'s>(snapshot: &'s Snapshot, deletion: &Upcoming<'_>) -> Option<&'s Volume> {
    let mut volumes = snapshot.volumes.iter();
    if let Effect::DeleteVolume { volume, orphaned } = deletion.effect {
        return volumes.find(|one| one.meta.uid == volume.uid && !orphaned);
    }
    let (_, deleted) = deletion.effect.deleted_storage()?;
    let claim = snapshot
        .claims
        .iter()
        .find(|claim| claim.meta.uid == deleted.uid)?;
    volumes.find(|one| one.belongs_to(claim) && one.reclaim_policy != "Retain")
}

/// Kubernetes would delete the PVC as soon as that pod ends.
fn check_unused(objects: &Objects, plan: &Plan, claim: &str) -> Vec<Objection> {
    let removes_members = plan
        .steps()
        .any(|step| matches!(step.effect, Effect::SetReplicas { from, to } if to < from));
    let mut found = Vec::new();
    for pod in &objects.pods {
        let is_removed = removes_members && pod.is_owned_by(&plan.workload.uid);
        if pod.may_mount(claim) && !is_removed && pod.label(HELPER_LABEL).is_none() {
            let reason = format!("pod/{} also uses pvc/{claim}", pod.name());
            let objection = Rule::InUse
                .permanent(reason)
                .requirement("a PVC is deleted only if no other pod uses it");
            found.push(objection.fix("keep the PVC, or wait until that pod has ended"));
        }
    }
    found
}
