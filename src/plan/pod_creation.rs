//! The steps that may create the pod of a member in place of the StatefulSet controller.
//!
//! This is no effect of its own, because a swap of PVCs needs the pod between two of its requests.

use super::{DowntimeStage, Effect, Plan, Stage};
use crate::model::PodName;

impl Plan {
    /// [`Self::may_create_pod`], if a step waits for the next pod of that member.
    pub fn pod_created_in(&self, index: usize) -> Option<&PodName> {
        let primary = self.may_create_pod.as_ref()?;
        self.awaits_pod(index, primary).then_some(primary)
    }

    /// The pod that any step from `first` on may create.
    pub fn pod_created_from(&self, first: usize) -> Option<&PodName> {
        (first..self.step_count()).find_map(|index| self.pod_created_in(index))
    }

    /// The member that a restart or a migration has stopped, if a step waits for its next pod.
    pub fn member_awaited_in(&self, index: usize) -> Option<PodName> {
        let member = &self.stopped.as_ref()?.name;
        // The step that starts the primary of an exchange looks for causes itself.
        (self.exchanged_primary().is_none() && self.awaits_pod(index, member))
            .then(|| member.clone())
    }

    fn awaits_pod(&self, index: usize, primary: &PodName) -> bool {
        let Some(step) = self.step(index) else {
            return false;
        };
        if let Effect::Release {
            member,
            awaits_node,
        } = &step.effect
        {
            return member == primary && (*awaits_node || !step.ensures.is_empty());
        }
        if let Effect::Relocate { stage, .. } = &step.effect {
            return matches!(
                stage,
                Stage::Swap | Stage::AwaitMember | Stage::SwapBack | Stage::AllowReturn
            );
        }
        if matches!(step.effect, Effect::Wait { .. }) {
            return self.first_step_of(DowntimeStage::Start) == Some(index);
        }
        // The undo of a migration that reattaches volumes waits for the member in this step.
        matches!(
            step.effect,
            Effect::Cordon {
                cordoned: false,
                ..
            }
        )
    }
}
