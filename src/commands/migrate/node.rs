//! `migrate --off-node`: one confirmation for all members on a node. They move one at a time, each planned again when it is due.

use std::collections::VecDeque;

use super::migrations::SETTLE_TIME;
use super::{Member, Migrations};
use crate::analyze::facts::{NodeIndex, Reach};
use crate::cluster::Scope;
use crate::collect::{Keep, ReadRequest, read_cluster};
use crate::commands::change::{Change, Next, Runs, unless_interrupted};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Claim, NodeName, Overrides, Pod, PodName, Resource, Workload};
use crate::phrase::{count, kubectl, list};
use crate::plan::{Consent, Effect, Evacuation, Goal, Plan, Sequence};
use crate::planner::Migrate;
use crate::view::restart::{Action, Outline};

impl Migrations<'_> {
    /// Migrates all members on a node. Refused ones are skipped and listed at the end; any other failure stops the command.
    pub(super) async fn evacuate(&self, node: &NodeName, scope: Scope, interrupt: &Interrupt) -> Result<(), Failure> {
        let members = members_on(&self.change, node, &scope).await?;
        self.move_off(node, scope, members, interrupt).await
    }

    /// Migrates the members that were still to leave the node after the run of `plan`.
    pub(in crate::commands) async fn resume_evacuation(
        &self,
        plan: &Plan,
        rest: &Evacuation,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let namespace = &plan.workload.namespace;
        let scope = if rest.all_namespaces { Scope::All } else { Scope::One(namespace.clone()) };
        let has_moved = matches!(plan.goal, Goal::Migrate { .. });
        let mut members = members_on(&self.change, &rest.node, &scope).await?;
        members.retain(|(_, pod)| {
            rest.later.contains(&pod.meta.uid)
                || !has_moved && pod.meta.namespace == *namespace && pod.name() == rest.current
        });
        if members.is_empty() {
            self.change.context.ui.status(&format!("node/{}: nothing left to do", rest.node));
            return Ok(());
        }
        self.move_off(&rest.node, scope, members, interrupt).await
    }

    async fn move_off(
        &self,
        node: &NodeName,
        scope: Scope,
        members: Vec<(Workload, Pod)>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let (change, ui) = (&self.change, &self.change.context.ui);
        let (mut movable, mut refused) = (VecDeque::new(), Vec::new());
        for (set, pod) in members {
            match Box::pin(self.preview(&set, &pod.name(), node)).await {
                Ok(shown) if !shown.is_empty() => {
                    movable.push_back(Leaving { set, pod, shown: shown.into() });
                    continue;
                }
                Ok(_) => ui.warn(&format!("{} is down, and its volume is on {node}: see `status`", display(&pod))),
                Err(failure) if matches!(failure.kind, FailureKind::Refused | FailureKind::Locked) => {
                    ui.warn(&failure.message);
                    ui.print_stderr(&failure.details);
                }
                Err(failure) => return Err(failure),
            }
            refused.push(display(&pod));
        }
        let outline = outline(node, &movable, &refused);
        if let Some(first) = movable.front() {
            let place = change.place(outline.plans().map(|plan| &plan.workload.namespace));
            let Some(consent) =
                change.confirm_outline(&outline, &format!("run this plan on node/{node}"), &place).await?
            else {
                return require_none(&refused, node);
            };
            let journals = &mut self.journals(&first.set).await;
            let mut runs =
                Confirmed { migrations: self, node, all_namespaces: scope == Scope::All, members: movable, consent };
            Box::pin(change.drive(&mut runs, journals, interrupt)).await?;
        }
        let remaining: Vec<String> =
            members_on(change, node, &scope).await?.iter().map(|(_, pod)| display(pod)).collect();
        require_none(&remaining, node)?;
        let result = match scope {
            Scope::All => format!("{node} is free of StatefulSet pods"),
            Scope::One(namespace) => {
                format!("{node} has no StatefulSet pod of namespace {namespace}; -A covers all namespaces")
            }
        };
        change.report_completed(&result, &outline.notes)
    }

    /// The plans that are shown for a member, if it can be changed.
    async fn preview(&self, set: &Workload, pod: &PodName, node: &NodeName) -> Result<Vec<Plan>, Failure> {
        let (change, mut plans) = (&self.change, next_plans(&self.member(&self.input(set), pod), node).await?);
        if let Some(first) = plans.first() {
            plans.splice(..0, change.plan_snapshots(first).await?);
        }
        let mut journals = self.journals(set).await;
        for plan in &plans {
            journals.switch_to(plan);
            change.ensure_no_unfinished_run(&journals, None).await?;
            change.check_permissions(plan, &journals).await?;
        }
        Ok(plans)
    }
}

/// A member that is to leave the node, with the plans that were shown for it and have not run yet.
struct Leaving {
    set: Workload,
    pod: Pod,
    shown: VecDeque<Plan>,
}

fn outline(node: &NodeName, movable: &VecDeque<Leaving>, refused: &[String]) -> Outline {
    let plans = || movable.iter().flat_map(|member| &member.shown);
    let uncordon = format!("{node} stays cordoned until `{}`", kubectl("uncordon {}", &[node]));
    let drain = format!(
        "only StatefulSet pods are migrated; `{}` evicts the others",
        kubectl("drain {} --ignore-daemonsets", &[node])
    );
    let cordons = plans().flat_map(Plan::steps).any(|step| matches!(step.effect, Effect::Evict { .. }));
    Outline {
        headline: format!("plan for node/{node}: migrate {}, one at a time", count(movable.len(), "member")),
        findings: refused.iter().map(|name| format!("{name} STAYS on {node}, for the reasons above")).collect(),
        actions: plans().map(describe).collect(),
        accepted: plans().flat_map(|plan| plan.accepted.clone()).collect(),
        notes: [drain].into_iter().chain(cordons.then_some(uncordon)).collect(),
    }
}

fn display(pod: &Pod) -> String {
    format!("{} in {}", pod.meta.name, pod.meta.namespace)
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
    // The notes on the cleanup are printed after each run. If a node is down, all matter now.
    let notes = plan
        .notes
        .iter()
        .filter(|note| !plan.cleanup_notes.contains(note) || !plan.confirmations.is_empty())
        .cloned()
        .collect();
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
        vec![member.plan_switchover(snapshot, &to).await?, migration]
    } else {
        vec![member.plan(&snapshot).await?]
    };
    plans.into_iter().map(|plan| change.complete(plan)).collect()
}

/// The members whose migration the user has confirmed.
struct Confirmed<'a> {
    migrations: &'a Migrations<'a>,
    node: &'a NodeName,
    all_namespaces: bool,
    members: VecDeque<Leaving>,
    consent: Consent,
}

impl Runs for Confirmed<'_> {
    /// Each plan is made again from the current state, with the overrides that were shown for its member.
    async fn next(&mut self, _: &mut Journals<'_>, interrupt: &Interrupt) -> Result<Next, Failure> {
        while let Some(Leaving { set, pod, shown }) = self.members.front_mut() {
            let (input, current) = (self.migrations.input(set), pod.name());
            let overrides = Overrides::Shown(shown.iter().flat_map(|plan| plan.accepted.clone()).collect());
            let request = &Migrate { overrides, ..self.migrations.request.clone() };
            let member = Member { request, ..self.migrations.member(&input, &current) };
            let plans = match shown.front() {
                None => Vec::new(),
                Some(snapshots) if snapshots.goal == Goal::Snapshot => vec![snapshots.clone()],
                Some(_) => match unless_interrupted(interrupt, next_plans(&member, self.node)).await {
                    Err(refusal) if refusal.kind == FailureKind::Refused => {
                        return Ok(Next::Wait { refusal, timeout: SETTLE_TIME });
                    }
                    plans => plans?,
                },
            };
            let Some((plan, shown)) = plans.into_iter().next().zip(shown.pop_front()) else {
                self.members.pop_front();
                continue;
            };
            let is_confirmed = std::mem::discriminant(&plan.goal) == std::mem::discriminant(&shown.goal)
                && plan.workload == shown.workload
                && plan.confirmations.iter().all(|word| shown.confirmations.contains(word));
            if !is_confirmed {
                let why =
                    format!("the cluster has changed, and the next action is not in the confirmed plan: {}", plan.goal);
                return Err(Failure::refused(why));
            }
            let rest = Evacuation {
                node: self.node.clone(),
                current,
                later: self.members.iter().skip(1).map(|member| member.pod.meta.uid.clone()).collect(),
                all_namespaces: self.all_namespaces,
                options: self.migrations.options(),
            };
            return Ok(Next::Run(Box::new(
                Plan { part_of: Some(Sequence::Evacuation(rest)), ..plan }.approve(self.consent),
            )));
        }
        Ok(Next::Done)
    }
}

/// The members on a node with their StatefulSets, highest ordinals first.
async fn members_on(change: &Change<'_>, node: &NodeName, scope: &Scope) -> Result<Vec<(Workload, Pod)>, Failure> {
    let (Change { context, cluster, .. }, request) = (change, ReadRequest::objects_of(scope.clone()));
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
        Some((snapshot.workloads.iter().find(|set| set.meta.uid == owner.uid)?.clone(), pod.clone()))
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
        (set.meta.namespace.clone(), set.name(), std::cmp::Reverse(set.ordinal_of(&pod.meta.name)))
    });
    Ok(members)
}
