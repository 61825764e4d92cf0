//! `migrate --off-node`: one confirmation for all members on a node. They move one at a time, each planned again when it is due.

use std::time::Duration;

use tokio::time::Instant;

use super::{Args, Member};
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::analyze::facts::{NodeIndex, Reach};
use crate::cluster::{Cluster, Scope};
use crate::collect::{Keep, ReadRequest, read_cluster};
use crate::commands::Context;
use crate::commands::change::Change;
use crate::commands::promote::{default_switchover, plan_promotion};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Claim, NodeName, Pod, PodName, Resource, Workload};
use crate::phrase::{count, kubectl, list};
use crate::plan::{Consent, Effect, Goal, Plan};
use crate::view::restart::{Action, Outline};

/// How long a member that was in the plan may be refused: PDBs and replicas need a moment after the one before.
const SETTLE_TIME: Duration = Duration::from_secs(60);
const SETTLE_INTERVAL: Duration = Duration::from_secs(2);

/// Migrates all members on a node. Refused ones are skipped and listed at the end; any other failure stops the command.
pub(super) async fn free(args: &Args, context: &Context, cluster: &Cluster, node: &NodeName) -> Result<(), Failure> {
    let (change, request) = (&args.plan.change(context, cluster), &args.request());
    let criteria = &args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES);
    let found = members_on(context, cluster, node).await?;
    let inputs: Vec<_> = found.iter().map(|(set, _)| args.input(set)).collect();
    let (mut movable, mut refused) = (Vec::new(), Vec::new());
    for ((set, pod), input) in found.iter().zip(&inputs) {
        let member = Member { change, input, criteria, pod, request };
        match Box::pin(preview(&member, node)).await {
            Ok(plans) if plans.is_empty() => {
                context.ui.warn(&format!("{} is down, and its volume is on {node}: see `status`", display(set, pod)));
                refused.push(display(set, pod));
            }
            Ok(plans) => movable.push((member, plans)),
            Err(failure) if matches!(failure.kind, FailureKind::Refused | FailureKind::Locked) => {
                context.ui.warn(&failure.message);
                context.ui.print_stderr(&failure.details);
                refused.push(display(set, pod));
            }
            Err(failure) => return Err(failure),
        }
    }
    let uncordon = format!("{node} stays cordoned until `{}`", kubectl("uncordon {}", &[node]));
    let drain = format!(
        "only StatefulSet pods are migrated; `{}` evicts the others",
        kubectl("drain {} --ignore-daemonsets", &[node])
    );
    let cordons = movable
        .iter()
        .flat_map(|(_, plans)| plans)
        .flat_map(|plan| &plan.steps)
        .any(|step| matches!(step.effect, Effect::Evict { .. }));
    let notes: Vec<String> = [drain].into_iter().chain(cordons.then_some(uncordon)).collect();
    if !movable.is_empty() {
        let outline = Outline {
            headline: format!("plan for node/{node}: migrate {}, one at a time", count(movable.len(), "member")),
            findings: refused.iter().map(|name| format!("{name} STAYS on {node}, for the reasons above")).collect(),
            actions: movable.iter().flat_map(|(_, plans)| plans).map(describe).collect(),
            notes: notes.clone(),
        };
        let place = change.place(outline.plans().map(|plan| &plan.workload.namespace));
        let Some(consent) = change.confirm_outline(&outline, &format!("run this plan on node/{node}"), &place).await?
        else {
            return require_none(&refused, node);
        };
        let interrupt = &Interrupt::default();
        let all = async {
            for (member, shown) in &movable {
                Box::pin(migrate(member, node, shown, consent, interrupt)).await?;
            }
            Ok::<_, Failure>(())
        };
        let result = tokio::select! {
            biased;
            result = all => result,
            listened = interrupt.listen(|| ()) => listened.map_err(Failure::from).and(Err(Failure::new(FailureKind::Interrupted, "stopped immediately"))),
        };
        result.map_err(|failure| failure.hint("afterwards, repeat this command for the remaining members"))?;
    }
    let remaining: Vec<String> =
        members_on(context, cluster, node).await?.iter().map(|(set, pod)| display(set, pod)).collect();
    require_none(&remaining, node)?;
    let result = match context.namespaces.scope(cluster) {
        Scope::All => format!("{node} is free of StatefulSet pods"),
        Scope::One(namespace) => {
            format!("{node} has no StatefulSet pod of namespace {namespace}; -A covers all namespaces")
        }
    };
    change.report_completed(&result, &notes)
}

fn display(set: &Workload, pod: &PodName) -> String {
    format!("{pod} in {}", set.meta.namespace)
}

fn require_none(remaining: &[String], node: &NodeName) -> Result<(), Failure> {
    let message = format!("{node} is not free: it keeps {}", list(remaining));
    if remaining.is_empty() { Ok(()) } else { Err(Failure::new(FailureKind::Refused, message)) }
}

fn describe(plan: &Plan) -> Action {
    let namespace = &plan.workload.namespace;
    if let Goal::Promote { from: Some(from), to, .. } = &plan.goal {
        let description = format!("{namespace}: switch over from {from} to {to}, or the best candidate by then");
        return Action { description, plan: Some(plan.clone()) };
    }
    let unverified = if plan.unverified { " (UNVERIFIED)" } else { "" };
    // Notes with a command are about the cleanup, and are printed after each run. Those about a node that is down matter now.
    let notes =
        plan.notes.iter().filter(|note| !note.contains('`') || !plan.confirmations.is_empty()).cloned().collect();
    Action {
        description: format!("{namespace}: {}{unverified}", plan.goal),
        plan: Some(Plan { notes, ..plan.clone() }),
    }
}

/// The plans that move a member: a switchover if it needs one, and its migration. Only the first one may run.
async fn next_plans(member: &Member<'_>, node: &NodeName) -> Result<Vec<Plan>, Failure> {
    let (Member { change, input, criteria, pod, .. }, snapshot) = (*member, member.read().await?);
    // The out-of-service taint for an earlier member also removes the other pods from the node.
    if input.situation(&snapshot, criteria)?.node_of(pod) != Some(node) {
        return Ok(Vec::new());
    }
    let plans = if let Some(to) = member.successor(&snapshot)? {
        let migration = member.preview(&snapshot).await?;
        vec![plan_promotion(change, (input, criteria), &default_switchover(pod), snapshot, &to).await?, migration]
    } else {
        vec![member.plan(&snapshot).await?]
    };
    plans.into_iter().map(|plan| change.complete(plan)).collect()
}

/// The plans that are shown for a member, if it can be changed.
async fn preview(member: &Member<'_>, node: &NodeName) -> Result<Vec<Plan>, Failure> {
    let (change, mut plans) = (member.change, next_plans(member, node).await?);
    if let Some(first) = plans.first() {
        plans.splice(..0, change.plan_snapshots(first).await?);
    }
    for plan in &plans {
        let journals = journals(change, plan).await;
        change.ensure_no_unfinished_run(&journals, None).await?;
        change.check_permissions(plan, &journals).await?;
    }
    Ok(plans)
}

async fn journals<'c>(change: &Change<'c>, plan: &Plan) -> Journals<'c> {
    let mut journals = change.context.journals(change.cluster, plan.workload.clone(), &change.args.journal_args).await;
    journals.include(plan.statefulsets().cloned());
    journals
}

/// Runs the current plan for each one that was shown.
async fn migrate(
    member: &Member<'_>,
    node: &NodeName,
    shown: &[Plan],
    consent: Consent,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    for shown in shown {
        let started = Instant::now();
        let plan = loop {
            let plans =
                if shown.goal == Goal::Snapshot { Ok(vec![shown.clone()]) } else { next_plans(member, node).await };
            match plans {
                _ if interrupt.is_requested() => return Err(Failure::new(FailureKind::Interrupted, "interrupted")),
                Err(failure) if failure.kind != FailureKind::Refused => return Err(failure),
                Err(_) if started.elapsed() < SETTLE_TIME => tokio::time::sleep(SETTLE_INTERVAL).await,
                Err(failure) => {
                    let message = failure.message.replace("nothing was changed", "after the earlier actions");
                    return Err(Failure { kind: FailureKind::Stopped, message, ..failure });
                }
                Ok(plans) => break plans.into_iter().next(),
            }
        };
        let Some(plan) = plan else { return Ok(()) };
        let is_confirmed = std::mem::discriminant(&plan.goal) == std::mem::discriminant(&shown.goal)
            && plan.workload == shown.workload
            && plan.confirmations.iter().all(|word| shown.confirmations.contains(word));
        if !is_confirmed {
            let message =
                format!("the cluster has changed, and the next action is not in the confirmed plan: {}", plan.goal);
            return Err(Failure::new(FailureKind::Stopped, message));
        }
        let journals = journals(member.change, &plan).await;
        member.change.run_plan(&plan.approve(consent), &journals, interrupt).await?;
    }
    Ok(())
}

/// The members on a node with their StatefulSets, highest ordinals first.
async fn members_on(
    context: &Context,
    cluster: &Cluster,
    node: &NodeName,
) -> Result<Vec<(Workload, PodName)>, Failure> {
    let request = ReadRequest::objects_of(context.namespaces.scope(cluster));
    let snapshot = read_cluster(cluster, &request, Keep::Nothing, (context.now)(), &|_| ()).await?.snapshot;
    if let Some(gap) =
        [Resource::StatefulSets, Resource::Pods, Resource::Nodes].into_iter().find_map(|kind| snapshot.gap(kind))
    {
        return Err(Failure::new(FailureKind::Unreachable, format!("the members on {node} are unknown: {gap}")));
    }
    if snapshot.nodes.iter().all(|one| one.name() != *node) {
        return Err(Failure::new(FailureKind::Usage, format!("node/{node} not found")));
    }
    let member = |pod: &Pod| {
        let owner = pod.meta.controller()?;
        Some((snapshot.workloads.iter().find(|set| set.meta.uid == owner.uid)?.clone(), pod.name()))
    };
    let nodes = NodeIndex::new(&snapshot.nodes);
    // After a drain or an interrupted migration, only its volume shows where a member is.
    let is_pinned = |pod: &Pod| {
        let own = |claim: &&Claim| {
            claim.meta.namespace == pod.meta.namespace && claim.meta.name.ends_with(&format!("-{}", pod.meta.name))
        };
        let mut names = snapshot.claims.iter().filter(own).filter_map(|claim| claim.volume.as_ref());
        names.any(|name| {
            let volume = snapshot.volumes.iter().find(|volume| volume.name() == *name);
            volume.is_some_and(|volume| nodes.reach(volume) == Reach::Node(node.as_str()))
        })
    };
    let is_on_node = |pod: &&Pod| pod.node.as_ref().map_or_else(|| is_pinned(pod), |own| own == node);
    let mut members: Vec<_> = snapshot.pods.iter().filter(is_on_node).filter_map(member).collect();
    members.sort_by_key(|(set, pod)| {
        (set.meta.namespace.clone(), set.name(), std::cmp::Reverse(set.ordinal_of(pod.as_str())))
    });
    Ok(members)
}
