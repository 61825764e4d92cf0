//! `--snapshot`: the first step of a plan, or the first run of a sequence.

use jiff::SignedDuration;

use super::{Change, run_id};
use crate::execute::effects::volume_snapshots;
use crate::failure::Failure;
use crate::model::{HELPER_LABEL, VolumeSource};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{Effect, Goal, Phase, Plan, RunId, Step, Summary, Timeout, Undo};
use crate::planner::adopt::restoring_member;

/// The first snapshot of a cloud disk copies all its data.
const TIMEOUT: Timeout = Timeout::seconds(6 * 60 * 60);

impl Change<'_> {
    /// Puts the snapshots in front of a plan, if the user has asked for them. Its own steps check
    /// their conditions again afterwards.
    pub(super) async fn with_snapshots(&self, mut plan: Plan) -> Result<Plan, Failure> {
        if let Some(snapshots) = self.snapshots(&plan, plan.id.clone()).await? {
            plan.phases.splice(..0, snapshots.phases);
            plan.notes.extend(snapshots.notes);
            plan.interim_notes.push(snapshots.summary.data.into());
            plan.interim_notes.extend(snapshots.interim_notes);
        }
        Ok(plan)
    }

    /// Plans the snapshots as a run before the `first` one of a sequence, if the user has asked for
    /// them.
    pub(in crate::commands) async fn plan_snapshots(
        &self,
        first: &Plan,
    ) -> Result<Option<Plan>, Failure> {
        // Runs of the same second are sorted by their IDs.
        self.snapshots(
            first,
            run_id(first.made_at - SignedDuration::from_millis(1)),
        )
        .await
    }

    async fn snapshots(&self, plan: &Plan, id: RunId) -> Result<Option<Plan>, Failure> {
        if !self.snapshot {
            return Ok(None);
        }

        // All members get snapshots, even if the plan changes only one. The data includes the role,
        // so a single restored volume could start as a second primary.
        let claims = plan.claims.clone();
        let refuse = |why: String| {
            Failure::refused(why).hint("take a backup in another way, and omit --snapshot")
        };
        if claims.is_empty() {
            return Err(refuse("no member has a PVC".to_owned()));
        }
        let classes = volume_snapshots::classes(self.cluster, &claims).await?;
        let claims = claims
            .into_iter()
            .zip(classes)
            .map(|(claim, class)| match class {
                Some(class) => Ok((claim, class)),
                None => Err(refuse(format!(
                    "the driver of pvc/{} has no default VolumeSnapshotClass",
                    claim.name
                ))),
            });
        let effect = Effect::SnapshotClaims {
            claims: claims.collect::<Result<_, _>>()?,
        };
        let step = Step::idempotent(
            effect,
            Undo::NotNeeded {
                why: "the snapshots are kept".to_owned(),
            },
            TIMEOUT,
        );

        let namespace = &plan.workload.namespace;
        let restoring = self.with_situation(plan, restoring_member).await;
        let interim_notes = if let Ok(Some((member, claim))) = restoring {
            let source = VolumeSource::Snapshot(format!("{claim}-{id}"));
            vec![text!(
                "return to the snapshots, without later writes: {}",
                kubectl(
                    "stateful adopt {} --from {} -n {}",
                    &[&member, &source, namespace]
                )
            )]
        } else {
            manual_restore(plan, &id)
        };
        let notes = vec![text!(
            "the snapshots are kept until {}",
            select("delete", plan, &id)
        )];
        let summary = Summary::of_data(
            "each snapshot is crash-consistent, but they are not from the same instant",
        );
        Ok(Some(
            Plan {
                summary,
                notes,
                interim_notes,
                may_create_pod: None,
                ..plan.sibling(id, Goal::Snapshot)
            }
            .with_phases([Phase::of([step])]),
        ))
    }
}

fn select(verb: &str, plan: &Plan, id: &RunId) -> CommandLine {
    kubectl(
        "{} volumesnapshots -l {}={} -n {}",
        &[&verb, &HELPER_LABEL, id, &plan.workload.namespace],
    )
}

/// The notes for a database whose volumes must be restored together, which `adopt` cannot do.
fn manual_restore(plan: &Plan, id: &RunId) -> Vec<Text> {
    let namespace = &plan.workload.namespace;
    let names = plan
        .claims
        .iter()
        .map(|claim| format!("pvc/{}", claim.name))
        .collect::<Vec<_>>()
        .join(", ");
    let stop_all: CommandLine = plan
        .statefulsets()
        .map(|set| {
            kubectl(
                "scale statefulset {} --replicas 0 -n {}",
                &[&set.name, namespace],
            )
        })
        .collect();
    let manifests = kubectl(
        r"get volumesnapshots -l {}={} -n {} -o jsonpath='{..kubectl-stateful\.io/restore}'",
        &[&HELPER_LABEL, id, namespace],
    );
    vec![
        text!(
            "only if {} lists all as ready, you can return to the snapshots, with their roles and \
             without later writes:",
            select("get", plan, id)
        ),
        text!("1. {}", stop_all),
        text!("2. delete {names}; a PV survives only with reclaim policy Retain"),
        text!(
            "3. restore the PVCs: {}",
            manifests.pipe(kubectl("create -f - -n {}", &[namespace]))
        ),
        "4. scale up with `kubectl scale`".into(),
        text!(
            "5. {} shows whether a Service must select another pod; then `rebuild` the replicas, \
             which may be ahead",
            kubectl(
                "stateful status {} -n {}",
                &[&plan.workload.name, namespace]
            )
        ),
    ]
}
