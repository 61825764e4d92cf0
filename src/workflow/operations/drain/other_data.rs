//! The data on a node that `drain --for-good` does not move.

use super::NodeDrain;
use crate::analyze::facts::outside::{move_command, moves_off};
use crate::analyze::{claims_left_on, volumes_on};
use crate::cluster::Scope;
use crate::failure::{Failure, FailureKind};
use crate::model::{KEEPER_LABEL, Resource, Snapshot};
use crate::phrase::{kubectl, list, text};

impl NodeDrain<'_> {
    /// Fails if a node that does not come back has data besides that of its members.
    pub(super) fn require_no_other_data(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        if !self.stored.for_good {
            return Ok(());
        }
        let node = &self.stored.node;
        if let Some(gap) = snapshot
            .gap(Resource::Volumes)
            .or(snapshot.gap(Resource::Claims))
        {
            let message = format!("{node} may keep local volumes: {gap}");
            return Err(Failure::new(FailureKind::Unreachable, message));
        }

        let left = claims_left_on(snapshot, node);
        if left.is_empty() {
            return Ok(());
        }
        let claims: Vec<String> = left
            .iter()
            .map(|claim| format!("pvc/{} in {}", claim.meta.name, claim.meta.namespace))
            .collect();
        let message = format!(
            "{node} keeps local volumes that `drain` does not move: {}",
            list(&claims)
        );

        let mut hints = moves_off(snapshot, node);
        for claim in left {
            let mut deployments = snapshot.deployments.iter().flatten();
            let hint = if claim.meta.labels.contains_key(KEEPER_LABEL) {
                let cleanup = kubectl("stateful cleanup --all -n {}", &[&claim.meta.namespace]);
                text!("{} deletes the old volumes that runs have kept", cleanup)
            } else if deployments.any(|deployment| deployment.mounts(claim)) {
                continue;
            } else {
                text!("once no pod uses it: {}", move_command(claim))
            };
            if !hints.contains(&hint) {
                hints.push(hint);
            }
        }
        hints.push(
            "data that stays is lost with the node; delete the PVCs that you do not need".into(),
        );
        let failure = Failure::new(FailureKind::Refused, message);
        Err(hints.into_iter().fold(failure, Failure::hint))
    }

    /// Fails if a node that does not come back has data outside the namespace of `-n`.
    pub(super) fn require_no_other_namespace(&self, snapshot: &Snapshot) -> Result<(), Failure> {
        let Scope::One(namespace) = &self.scope else {
            return Ok(());
        };
        if !self.stored.for_good {
            return Ok(());
        }

        let node = &self.stored.node;
        let mut claims = Vec::new();
        for volume in volumes_on(snapshot, node) {
            if let Some(claim) = &volume.claim
                && volume.phase == "Bound"
                && claim.namespace != *namespace
            {
                let name = volume.keeper.as_ref().unwrap_or(&claim.name);
                claims.push(format!("pvc/{name} in {}", claim.namespace));
            }
        }
        if claims.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{node} keeps local volumes of other namespaces: {}",
            list(&claims)
        );
        Err(Failure::new(FailureKind::Refused, message).hint(text!(
            "their data is lost with the node; {} includes them",
            kubectl("stateful drain {} --for-good", &[node])
        )))
    }
}
