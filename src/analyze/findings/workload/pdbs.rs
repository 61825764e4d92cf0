//! PDBs, autoscalers, and controllers that revert changes.

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::{Owner, head, owners, safety};
use crate::analyze::is_primary_label;
use crate::model::{
    Autoscaler, Change, ClaimPolicy, Code, Command, Finding, Needs, Pdb, Resource, Severity,
    Subject, Topology,
};
use crate::phrase;

/// The label of autoscalers that KEDA created, with the name of their `ScaledObject`.
const KEDA_LABEL: &str = "scaledobject.keda.sh/name";

/// In a conflict, an older change of the replicas would have been reverted.
const RECENT_RESCALE_SECONDS: i64 = 15 * 60;

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    findings: &mut Vec<Finding>,
) {
    if !context.index.has_read(Resource::Pdbs) {
        return;
    }
    let pdbs = context.pdbs();
    if pdbs.is_empty() && context.workload.replicas > 1 && !has_pdb_for_role(context) {
        findings.push(missing_finding(database, context, engine));
    }
    let is_pod_starting = context
        .desired_ordinals()
        .any(|ordinal| !ordinal.is_ready())
        && findings
            .iter()
            .all(|finding| finding.severity == Severity::Note || finding.code.is_precaution());
    let running = context.pods().next().is_some();
    for pdb in pdbs
        .iter()
        .filter(|pdb| running && pdb.observed && pdb.disruptions_allowed <= 0)
    {
        findings.push(blocking_finding(context, pdb, is_pod_starting));
    }
    report_overlaps(context, findings);
}

fn missing_finding(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
) -> Finding {
    let predicate = "has no PodDisruptionBudget";
    let finding = Finding::new(
        Severity::Note,
        Code::PdbMissing,
        context.workload,
        predicate,
    )
    .why("draining two nodes at once takes down two members at once");
    if !safety::shows_no_role(database, context, engine) {
        return finding.next(create_pdb_command(context));
    }
    // Plans take such a PDB as evidence, so its limit must come from the user, and not from here.
    finding.option(
        "look up how many members this workload needs, and create a PDB with that minAvailable",
        None,
    )
}

/// Whether a PDB selects these pods by a label that none has at the moment, such as that of the
/// primary. A second one would overlap with it.
fn has_pdb_for_role(context: &SetContext<'_>) -> bool {
    let template = &context.workload.template.labels;
    context
        .index
        .pdbs_in(context.namespace())
        .iter()
        .any(|pdb| {
            let mut known = pdb
                .selector
                .labels
                .iter()
                .filter_map(|(key, value)| Some(template.get(key)? == value))
                .peekable();
            known.peek().is_some()
                && known.all(|is_equal| is_equal)
                && pdb
                    .selector
                    .labels
                    .iter()
                    .any(|(key, value)| !template.contains_key(key) && is_primary_label(key, value))
        })
}

/// The command that creates a PDB, if the StatefulSet's selector can be written on a command line.
fn create_pdb_command(context: &SetContext<'_>) -> Option<Command> {
    let (name, selector) = (&context.workload.meta.name, &context.workload.selector);
    let mut words = selector.labels.iter().flat_map(|(key, value)| [key, value]);
    let is_plain = !selector.labels.is_empty()
        && words.all(|word| phrase::is_plain(word))
        && selector.expressions.is_empty();
    is_plain.then(|| {
        context.change(Change::CreatePdb {
            name: name.clone(),
            selector: selector.labels.clone(),
        })
    })
}

fn blocking_finding(context: &SetContext<'_>, pdb: &Pdb, is_pod_starting: bool) -> Finding {
    let (have, need) = (pdb.current_healthy, pdb.desired_healthy);
    let predicate = "allows no disruption";
    let evidence = format!("{have} healthy, {need} required ({})", head::pdb_rule(pdb));
    let finding = |severity| {
        Finding::new(
            severity,
            Code::PdbBlocks,
            Subject::Pdb(pdb.meta.name.clone()),
            predicate,
        )
        .evidence(evidence)
    };
    // A label of the pod template is on every pod, even if its value is `master`.
    let is_on_one_pod = |key: &String| !context.workload.template.labels.contains_key(key);
    if pdb
        .selector
        .labels
        .iter()
        .any(|(key, value)| is_primary_label(key, value) && is_on_one_pod(key))
    {
        let has_operator =
            owners::of(context.workload).is_some_and(|owner| owner.reverts && !owner.is_gitops);
        let severity = if has_operator {
            Severity::Note
        } else {
            Severity::Warning
        };
        return finding(severity)
            .why("it selects only the primary: draining its node waits for a switchover");
    }
    // It may count the pods of other StatefulSets, too. Without that count, only a single
    // StatefulSet can be judged.
    let is_count_known = pdb.expected_pods > 0 || context.workload.database.is_none();
    let requires_all = is_count_known
        && i64::from(need) >= i64::from(pdb.expected_pods.max(context.workload.replicas));
    let why = if requires_all {
        "it requires every pod: draining a node never finishes, even when all pods are healthy"
    } else {
        "draining a node waits until more pods are healthy"
    };
    let mut finding = finding(if is_pod_starting && !requires_all {
        Severity::Note
    } else {
        Severity::Warning
    })
    .why(why);
    finding.suspect = (!requires_all).then_some(Code::PodNotReady);
    finding
}

fn report_overlaps(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for ordinal in context.ordinals.iter().filter(|entry| entry.pod.is_some()) {
        let pdbs = context.pdbs_covering(ordinal);
        if pdbs.len() < 2 {
            continue;
        }
        let names: Vec<String> = pdbs.iter().map(|pdb| pdb.meta.name.clone()).collect();
        findings.push(
            Finding::new(
                Severity::Warning,
                Code::PdbsOverlap,
                &ordinal.name,
                format!("is covered by {}", phrase::count(names.len(), "PDB")),
            )
            .evidence(phrase::list(&names))
            .why(
                "the API server refuses to evict a pod with several PDBs: draining its node never \
                 finishes",
            ),
        );
    }
}

/// Reports autoscalers, and controllers that revert changes: operators, Argo CD, Flux.
pub(crate) fn find_controllers(
    context: &SetContext<'_>,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let deletes = context.workload.when_scaled == ClaimPolicy::Delete
        && !context.workload.claim_templates.is_empty();
    for scaler in context.index.autoscalers(context.workload) {
        let min_replicas = scaler.min_replicas.unwrap_or(1);
        let predicate = format!(
            "scales {} between {min_replicas} and {} replicas",
            context.workload.meta.name, scaler.max_replicas
        );
        let (severity, why) = if deletes {
            (
                Severity::Critical,
                "with whenScaled: Delete, it deletes data whenever the load falls",
            )
        } else if owners::of(context.workload).is_some_and(|owner| owner.is_gitops && owner.reverts)
        {
            (
                Severity::Note,
                "it reverts manual scaling, and conflicts with GitOps if the manifest sets \
                 `replicas`",
            )
        } else {
            (Severity::Note, "it reverts manual scaling")
        };
        let name = scaler.meta.name.as_str();
        let finding = Finding::new(
            severity,
            Code::AutoscalerPresent,
            Subject::Autoscaler(name.to_owned()),
            predicate,
        )
        .why(why);
        // KEDA reverts changes of its autoscalers.
        findings.push(match scaler.meta.labels.get(KEDA_LABEL) {
            Some(object) => {
                let pause = context.change(Change::PauseScaledObject(object.clone()));
                finding
                    .qualifier(format!("KEDA ScaledObject {object}"))
                    .next(pause)
            }
            None => finding,
        });
    }
    findings.extend(check_autoscaler_conflict(context, topology));
    if let Some(owner) = owners::of(context.workload).filter(|owner| owner.reverts) {
        let predicate = format!("is managed by {} ({})", owner.title, owner.by);
        let why = owner.instead.map_or_else(
            || "changes to the StatefulSet are reverted".to_owned(),
            |instead| format!("changes to the StatefulSet are reverted: change {instead} instead"),
        );
        findings.push(
            Finding::new(
                Severity::Note,
                Code::OwnedByOperator,
                context.workload,
                predicate,
            )
            .why(why),
        );
    }
}

/// How often an autoscaler has set the same size again, if that is recent, and it has set no other
/// one in between.
fn reverted_rescales<'a>(context: &SetContext<'a>, scaler: &'a Autoscaler) -> Option<u32> {
    let events = context
        .index
        .events("HorizontalPodAutoscaler", &scaler.meta);
    let [only] = events
        .filter(|event| event.reason == "SuccessfulRescale")
        .collect::<Vec<_>>()[..]
    else {
        return None;
    };
    (only.count > 2 && context.index.seconds_since(only.last_seen)? < RECENT_RESCALE_SECONDS)
        .then(|| only.count - 1)
}

/// An autoscaler reports the value that it has set. Another value in the StatefulSet was set by
/// something else afterwards.
fn check_autoscaler_conflict(context: &SetContext<'_>, topology: &Topology) -> Option<Finding> {
    let (scalers, replicas) = (
        context.index.autoscalers(context.workload),
        context.workload.replicas,
    );
    // An autoscaler is inactive while its target has no replicas.
    let mut active = scalers
        .iter()
        .filter(|one| replicas > 0 && one.desired_replicas > 0);
    let (scaler, reverted) = active.find_map(|one| {
        if one.desired_replicas != replicas {
            return Some((one, format!("are reverted to {replicas}")));
        }
        Some((
            one,
            format!("were reverted {} times", reverted_rescales(context, one)?),
        ))
    })?;
    // KEDA creates its autoscalers again.
    let autoscaler = scaler
        .meta
        .labels
        .get(KEDA_LABEL)
        .map_or("the autoscaler".to_owned(), |name| {
            format!("ScaledObject {name}")
        });
    let (other, remedy) = match scalers
        .iter()
        .find(|other| other.meta.name != scaler.meta.name)
    {
        Some(other) => (
            format!("hpa/{}", other.meta.name),
            "delete one of the autoscalers".to_owned(),
        ),
        None => match owners::of(context.workload).filter(|owner| owner.reverts)? {
            Owner {
                title,
                is_gitops: true,
                ..
            } => {
                let remedy = format!(
                    "make {title} ignore `replicas`, or delete {autoscaler}; removing `replicas` \
                     from the manifest can scale to 1"
                );
                (title, remedy)
            }
            Owner { title, .. } => (
                title,
                "make the autoscaler scale the resource of the operator, or delete it".to_owned(),
            ),
        },
    };
    let shares_data = topology.is_peer_cluster()
        || topology
            .parts
            .iter()
            .any(|part| part.needs == Needs::Quorum);
    let removes_data =
        scaler.desired_replicas < replicas && !context.workload.claim_templates.is_empty();
    let remedy = if shares_data || removes_data {
        format!("delete {autoscaler}: it removes members that have votes or data")
    } else {
        remedy
    };
    let predicate = format!("conflicts with {other}");
    let evidence = format!(
        "it sets {} replicas, which {reverted}",
        scaler.desired_replicas
    );
    Some(
        Finding::new(
            Severity::Warning,
            Code::AutoscalerConflict,
            Subject::Autoscaler(scaler.meta.name.clone()),
            predicate,
        )
        .evidence(evidence)
        .why("pods are created and deleted again and again")
        .option(remedy, None),
    )
}
