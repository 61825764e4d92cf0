//! Plans the snapshots of `--snapshot`.

use crate::model::{ClaimName, HELPER_LABEL, PodName, VolumeSource};
use crate::phrase::{CommandLine, Text, kubectl, text};
use crate::plan::{Effect, Goal, Phase, Plan, RunId, Step, Summary, Timeout, Undo};

/// The first snapshot of a cloud disk copies all its data.
const TIMEOUT: Timeout = Timeout::seconds(6 * 60 * 60);

/// Puts the snapshots in front of a plan. Its own steps check their conditions again afterwards.
pub fn put_in_front(snapshots: Plan, mut plan: Plan) -> Plan {
    plan.phases.splice(..0, snapshots.phases);
    plan.notes.extend(snapshots.notes);
    plan.interim_notes.push(snapshots.summary.data.into());
    plan.interim_notes.extend(snapshots.interim_notes);
    plan
}

/// Plans a snapshot of each PVC of another plan, in the order of their `classes`. All members get
/// one, because the data includes the role: a single restored volume could start a second primary.
///
/// # Errors
/// If a PVC has no class.
pub fn plan(
    plan: &Plan,
    id: RunId,
    classes: Vec<Option<String>>,
    restoring: Option<(PodName, ClaimName)>,
) -> Result<Plan, String> {
    let mut claims = Vec::new();
    for (claim, class) in plan.claims.iter().zip(classes) {
        let Some(class) = class else {
            return Err(format!(
                "the driver of pvc/{} has no default VolumeSnapshotClass",
                claim.name
            ));
        };
        claims.push((claim.clone(), class));
    }
    let undo = Undo::not_needed("the snapshots are kept");
    let step = Step::idempotent(Effect::SnapshotClaims { claims }, undo, TIMEOUT);

    let namespace = &plan.workload.namespace;
    let interim_notes = if let Some((member, claim)) = restoring {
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
    Ok(Plan {
        summary,
        notes,
        interim_notes,
        may_create_pod: None,
        ..plan.sibling(id, Goal::Snapshot)
    }
    .with_phases([Phase::of([step])]))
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
