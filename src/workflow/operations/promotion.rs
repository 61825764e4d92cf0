//! The plan that promotes one candidate, for `promote` and for a switchover inside other commands.

use crate::collect;
use crate::execute::effects::network_policies;
use crate::failure::Failure;
use crate::model::{PodName, Snapshot};
use crate::phrase::{Text, text};
use crate::plan::{Effect, Goal, Plan, Step};
use crate::planner::{Promote, Situation, measure_data_loss, promote, promoted_set};
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;
use crate::workflow::settings::DryRun;

/// A promotion that is being planned.
#[derive(Clone, Copy)]
pub(super) struct Promotion<'a> {
    pub(super) runner: Runner<'a>,
    pub(super) reader: &'a Reader<'a>,
    pub(super) request: &'a Promote,
}

impl<'a> Promotion<'a> {
    /// Analyses the database from the StatefulSet that the promotion changes, whichever the user
    /// has named.
    pub(super) fn situation(self, snapshot: &'a Snapshot) -> Result<Situation<'a>, Failure> {
        let named = self.reader.situation(snapshot)?;
        let uid = &promoted_set(&named, self.request).meta.uid;
        let queries = &self.reader.queries;
        let own = Situation::new(
            snapshot,
            uid,
            queries.container.as_deref(),
            &queries.criteria(),
        );
        Ok(own.unwrap_or(named))
    }

    pub(super) async fn plan(self, mut snapshot: Snapshot, to: &PodName) -> Result<Plan, Failure> {
        let loss_probe = measure_data_loss(&self.situation(&snapshot)?, to, self.request);
        if let Some((pod, probe)) = loss_probe {
            let _progress = self
                .runner
                .context
                .ui
                .progress(&format!("comparing the log of {} with {to}", pod.name));
            collect::measure_data_loss(self.runner.cluster, &mut snapshot, pod, &probe).await;
        }
        let situation = self.situation(&snapshot)?;
        let (id, now) = self.runner.stamp();
        let plan = promote(&situation, to, self.request, id, now)
            .map_err(|refusal| self.runner.refuse(refusal, &situation))?;
        let blocked = self.blocked_helper_pod(&plan, &snapshot).await;
        let mut notes = Vec::from_iter(blocked.map(Text::from));
        if self.runner.settings.dry_run == Some(DryRun::Server) {
            notes.extend(free_space_notes(&plan, &snapshot));
        }
        Ok(plan.noting(notes))
    }

    /// A note if the helper pod of a failover cannot connect to the new primary.
    async fn blocked_helper_pod(&self, plan: &Plan, snapshot: &Snapshot) -> Option<String> {
        let helper_of = |step: &'_ Step| {
            if let Effect::RunHelperPod(helper) = &step.effect {
                Some(helper.clone())
            } else {
                None
            }
        };
        let helper = plan.steps().find_map(helper_of)?;
        let port = helper.port?;
        let to = &helper.input.as_ref()?.pod;
        let from = &helper.member;
        let labels = &snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.uid == to.uid)?
            .meta
            .labels;
        match network_policies::blocking_helper_pod(
            self.runner.cluster,
            &plan.workload,
            &plan.id,
            labels,
            port,
        )
        .await
        {
            Ok(policies) if policies.is_empty() => None,
            Ok(policies) => Some(format!(
                "NetworkPolicy {} does not allow the helper pod to connect to port {port} of {}: \
                 {from} cannot rejoin until it allows pods with the label \
                 app.kubernetes.io/managed-by=kubectl-stateful",
                policies.join(", "),
                to.name
            )),
            Err(why) => Some(format!(
                "cannot determine whether a NetworkPolicy blocks the helper pod's connection to {} \
                 ({why})",
                to.name
            )),
        }
    }
}

/// For a server-side dry run, a note on each next volume of the primary that has no statistics.
/// Many drivers have none, so other plans do not mention it.
fn free_space_notes(plan: &Plan, snapshot: &Snapshot) -> Vec<Text> {
    let Goal::Exchange {
        primary, candidate, ..
    } = &plan.goal
    else {
        return Vec::new();
    };

    let mut notes = Vec::new();
    for (_, rebinding) in plan.rebindings() {
        for claim in &rebinding.claims {
            let is_measured = snapshot.usage.iter().any(|usage| {
                usage.namespace == plan.workload.namespace && usage.claim.0 == claim.name
            });
            if rebinding.member == *candidate && !is_measured {
                notes.push(text!(
                    "{primary} gets the volume of pvc/{}, whose free space is unknown",
                    claim.name
                ));
            }
        }
    }
    notes
}
