//! Who else relies on the binding that a plan changes: the manifest of a PV or a PVC, and backups
//! that select a disk.

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};

use super::remaining::Upcoming;
use super::{Outcome, Preflight, push_once};
use crate::cluster::{ClusterError, Pv, Pvc};
use crate::execute::effects::manifests::Manifest;
use crate::model::Rule;
use crate::phrase::{Text, text};
use crate::plan::{AdoptionStage, Effect, ObjectRef, Stage};

/// A PVC that gets another volume.
struct Move<'p> {
    claim: &'p str,
    from: Option<&'p ObjectRef>,
    /// `None` for a volume that does not exist yet.
    to: Option<&'p ObjectRef>,
}

fn moves<'p>(upcoming: &Upcoming<'p>) -> Vec<Move<'p>> {
    let mut moves = Vec::new();
    if upcoming.is_way_back || upcoming.plan.is_undo() {
        return moves;
    }
    if let Effect::Rebind(rebinding) = upcoming.effect {
        moves.extend(rebinding.claims.iter().map(|planned| Move {
            claim: &planned.name,
            from: Some(&planned.from),
            to: Some(&planned.to),
        }));
    }
    if let Effect::Relocate {
        stage: Stage::Swap,
        relocation,
    } = upcoming.effect
    {
        moves.extend(relocation.claims.iter().map(|planned| Move {
            claim: &planned.claim.name,
            from: planned.has_volume().then_some(&planned.volume),
            to: None,
        }));
    }
    if let Effect::Adopt(adoption) = upcoming.effect
        && let AdoptionStage::Swap { from, to, .. } = &adoption.stage
    {
        moves.push(Move {
            claim: adoption.claim.as_str(),
            from: from.as_ref(),
            to: to.as_ref(),
        });
    }
    moves
}

impl Preflight<'_> {
    /// Adds what the owners of the volumes must change after the plans. It only reads, so a
    /// client-side dry run has it too.
    ///
    /// # Errors
    /// If a PV or a PVC cannot be read.
    pub(crate) async fn check_owners(&self, outcome: &mut Outcome) -> Result<(), ClusterError> {
        let Some(first) = self.runs.first() else {
            return Ok(());
        };
        let moves: Vec<Move<'_>> = self.effects().iter().flat_map(moves).collect();
        let volumes = self.cluster.cluster_scoped::<PersistentVolume>();
        let claims = self
            .cluster
            .namespaced::<PersistentVolumeClaim>(&first.plan.workload.namespace);

        let mut planned: Vec<&ObjectRef> = Vec::new();
        for volume in moves.iter().flat_map(|one| [one.from, one.to]).flatten() {
            push_once(&mut planned, volume);
        }
        for planned in planned {
            let Some(volume) = volumes.find_same(&planned.name, &planned.uid).await? else {
                continue;
            };
            if volume.json()["spec"]["csi"].is_object() {
                push_once(&mut outcome.notes, BACKUPS.into());
            }
            let Some(manifest) = Manifest::of_binding(&volume) else {
                continue;
            };
            let next = moves.iter().find(|one| one.to == Some(planned));
            let note = volume_note(&volume, &manifest, next.map(|one| one.claim));
            if !manifest.deletes_volume {
                push_once(&mut outcome.notes, note);
                continue;
            }

            let objection = Rule::Gitops
                .permanent(format!(
                    "{} applies pv/{} with its claimRef and the reclaim policy Delete",
                    manifest.manager,
                    volume.name()
                ))
                .requirement("the next apply would release the volume, and erase its data")
                .fix("first set persistentVolumeReclaimPolicy to Retain in that manifest");
            if first.can_be_refused() && !first.plan.ends_outage() {
                outcome.obstacles.push(objection);
            } else {
                outcome.notes.extend([objection.full_reason(), note]);
            }
        }

        for one in &moves {
            if let Some(claim) = claims.find(one.claim).await?
                && let Some(manifest) = Manifest::of_volume_name(&claim)
            {
                push_once(&mut outcome.notes, claim_note(&claim, &manifest, one.to));
            }
        }
        Ok(())
    }
}

const BACKUPS: &str = "the data gets another disk: backups that select a disk by its ID, tags or \
    labels must follow";

fn volume_note(volume: &Pv, manifest: &Manifest, next_claim: Option<&str>) -> Text {
    let change = match next_claim {
        Some(claim) => format!("change claimRef.name to {claim}"),
        None => "remove claimRef".to_owned(),
    };
    text!(
        "in the manifest of pv/{} ({}), {change} before it is applied again; the PV keeps the \
         reclaim policy Retain",
        volume.name(),
        manifest.manager
    )
}

fn claim_note(claim: &Pvc, manifest: &Manifest, next: Option<&ObjectRef>) -> Text {
    let change = match next {
        Some(volume) => format!("change volumeName to {}", volume.name),
        None => "change volumeName to the new PV".to_owned(),
    };
    text!(
        "in the manifest of pvc/{} ({}), {change}: applying the old value fails, and forcing it \
         deletes the PVC",
        claim.name(),
        manifest.manager
    )
}
