//! Plans the copy of volumes that no pod uses: those of a member out of range, or a PVC without a
//! StatefulSet.
//!
//! There is no pod to hold, so the volumes are fenced. A pod that is created meanwhile stays
//! pending, and starts once its PVC is bound again.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::copy::{
    API_STAGE_TIMEOUT, COPY_TIMEOUT, PREPARE_TIMEOUT, check_architectures, create_volumes,
    relocate, relocated_claim, relocation_node, retained_notes, stage_step, undo_by,
    undo_of_reserve,
};
use super::{MemberVolume, Migrate, claims, fit, target};
use crate::analyze::facts::scheduling::conflicts;
use crate::model::{
    Claim, Deployment, HELPER_LABEL, Node, NodeName, Objection, Pod, PodName, Rule,
};
use crate::phrase::{CommandLine, few, kubectl, quantity, text};
use crate::plan::{
    AppliedWhen, Check, Goal, OnFailure, Phase, Plan, Relocation, Reversal, RunId, Stage, Summary,
    Undo,
};
use crate::planner::Situation;
use crate::planner::parts::fence::set_fence;
use crate::planner::parts::images;
use crate::planner::parts::objections::check_not_deleting;
use crate::planner::parts::owner::{self, Touched};

pub(super) fn plan(
    situation: &Situation<'_>,
    member: &PodName,
    request: &Migrate,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Vec<Objection>> {
    let one = |objection| vec![objection];
    if !situation
        .snapshot
        .stopped_members(situation.workload)
        .contains(member)
    {
        let reason = if situation.workload.is_standalone() {
            format!("{member} does not exist")
        } else {
            format!("{member} is not in the range of the StatefulSet, and has no PVC")
        };
        return Err(one(Rule::Claim.permanent(reason)));
    }
    let mut volumes = MemberVolume::all(situation, member).map_err(one)?;
    let pinned_to = volumes.iter().find_map(|volume| volume.pinned_to.clone());
    let source = pinned_to.map(|name| ready_node(situation, &NodeName(name)));
    let source = source.transpose().map_err(one)?;

    let target = choose_target(situation, member, &volumes, source, request)?;
    let source = source.unwrap_or(target);
    let stays = source.meta.uid == target.meta.uid;
    for volume in &mut volumes {
        volume.is_replaced &= !stays;
        volume.apply_request(situation, request);
    }
    volumes.retain(|volume| volume.is_replaced);
    if volumes.is_empty() {
        let reason = format!(
            "the next pod can use the data of {member} on {}",
            target.name()
        );
        let objection = Rule::Target.permanent(reason);
        return Err(one(
            objection.requirement("a volume must get another node, class or size")
        ));
    }

    let is_unpinned = stays || volumes.iter().any(MemberVolume::becomes_unpinned);
    let mut objections = check_architectures(source, target);
    objections.extend(check_not_deleting(situation));
    objections.extend(owner::check(situation, Touched::Placement));
    for volume in &volumes {
        objections.extend(claims::check_bound(volume));
        objections.extend(claims::check_copyable(situation, volume));
        objections.extend(claims::check_class(situation, volume, is_unpinned));
    }
    let running = if request.is_user_stopped_first {
        volumes
            .iter()
            .find_map(|own| only_user(situation, own.claim))
    } else {
        None
    };
    // The fix of this one stops a workload, which must not be in vain.
    if running.is_none()
        && objections
            .iter()
            .all(|found| request.overrides.allows(found.rule))
    {
        objections.extend(
            volumes
                .iter()
                .find_map(|own| check_unused(situation, own.claim, request)),
        );
    }
    let accepted = request.overrides.accept(objections)?;

    let images = images::choose(situation, member, request.copy.image.as_ref());
    let relocated = volumes
        .iter()
        .map(|volume| relocated_claim(situation, volume, request));
    let relocation = Relocation {
        member: member.clone(),
        source: relocation_node(source),
        target: relocation_node(target),
        container: situation.server_container().unwrap_or_default(),
        image: images.first,
        spare_images: images.spare,
        claims: relocated.collect(),
        bytes_per_second: request.copy.bytes_per_second,
        verify_all: request.copy.verify_all,
        empty: false,
        is_offline: true,
        is_unpinned,
        is_on_network: false,
        sources: Vec::new(),
        may_have_diverged: false,
        was_fenced: false,
        is_absent: true,
    };
    let goal = Goal::Migrate {
        pod: member.clone(),
        from: source.name(),
        to: Some(target.name()),
        empty: false,
    };
    let notes = retained_notes(situation, &relocation);
    let clients = match running {
        Some(user) => format!("deployment/{} must be stopped first", user.meta.name),
        None => "a pod that is created meanwhile waits for the copy".to_owned(),
    };
    let plan = Plan {
        summary: Summary::of_clients(clients),
        cleanup_notes: notes.clone(),
        notes,
        ..situation.plan(id, now, goal, accepted)
    };
    Ok(plan.with_phases(phases(&relocation)))
}

fn phases(relocation: &Relocation) -> [Phase; 3] {
    let delete_reader = undo_by(Stage::DeleteReader, relocation);
    let mut copy = Vec::from(create_volumes(relocation));
    copy.extend([
        set_fence(&relocation.member, &relocation.bound_volumes(), true),
        stage_step(Stage::Finish, relocation, delete_reader, COPY_TIMEOUT),
        stage_step(
            Stage::Reserve,
            relocation,
            undo_of_reserve(relocation),
            PREPARE_TIMEOUT,
        ),
    ]);
    let copy = Phase {
        on_failure: OnFailure::RollBack,
        ..Phase::of(copy)
    };

    let last_chance = Undo::PointOfNoReturn {
        by: Box::new(Reversal {
            effect: relocate(Stage::SwapBack, relocation),
            applied_when: AppliedWhen::Idempotent,
            ensures: Vec::new(),
        }),
        why: "`migrate` copies the data back".into(),
    };
    let mut swap = Phase::of([stage_step(
        Stage::Swap,
        relocation,
        last_chance,
        PREPARE_TIMEOUT,
    )]);
    // The fence can be lifted only with the PVCs that it was raised on.
    let old_claims = relocation.claims.iter().map(|one| one.claim.clone());
    swap.undo
        .requires
        .push(Check::ClaimsKept(old_claims.collect()));

    let kept = Undo::not_needed("the old volume is kept");
    let finalize = stage_step(Stage::Finalize, relocation, kept, API_STAGE_TIMEOUT);
    [copy, swap, Phase::of([finalize])]
}

fn ready_node<'a>(situation: &Situation<'a>, name: &NodeName) -> Result<&'a Node, Objection> {
    let node = situation.node(name).filter(|node| node.is_ready());
    node.ok_or_else(|| {
        Rule::Node
            .transient(format!("node/{name} has the data, and is down or deleted"))
            .requirement("a volume can be copied only while its node runs")
    })
}

/// The node of `--to`, or else the present one for another class or size, or else the best one.
fn choose_target<'a>(
    situation: &Situation<'a>,
    member: &PodName,
    volumes: &[MemberVolume<'_>],
    source: Option<&'a Node>,
    request: &Migrate,
) -> Result<&'a Node, Vec<Objection>> {
    let on_network = volumes.iter().filter(|own| own.pinned_to.is_none());
    let on_network: Vec<_> = on_network.map(|own| own.volume.as_ref()).collect();
    let reasons_against = |node: &Node| -> Vec<String> {
        let found = conflicts(
            situation.snapshot,
            situation.workload,
            &on_network,
            node,
            &[member],
        );
        found.iter().map(ToString::to_string).collect()
    };
    if let Some(source) = source
        && request.to.is_none()
        && request.may_stay
        && reasons_against(source).is_empty()
    {
        return Ok(source);
    }

    let mut nodes: Vec<&Node> = situation.snapshot.nodes.iter().collect();
    nodes.retain(|node| source.is_none_or(|source| source.meta.uid != node.meta.uid));
    if let Some(name) = &request.to {
        nodes = vec![target::find(situation, name).map_err(|missing| vec![missing])?];
    }
    let pinned = nodes_of_other_volumes(situation, volumes);
    nodes.sort_by_key(|node| {
        let count = pinned
            .iter()
            .filter(|name| **name == node.meta.name)
            .count();
        // The pod of a Deployment needs all its volumes on one node; members spread.
        let rank = if situation.workload.is_standalone() {
            usize::MAX - count
        } else {
            count
        };
        (rank, !node.taints.is_empty())
    });

    let mut rejected: BTreeMap<String, Vec<NodeName>> = BTreeMap::new();
    for node in nodes {
        let reasons = reasons_against(node);
        if reasons.is_empty() {
            return Ok(node);
        }
        for why in reasons {
            rejected.entry(why).or_default().push(node.name());
        }
    }
    if rejected.is_empty() {
        return Err(vec![Rule::Target.permanent("there is no other node")]);
    }
    let objection =
        |(why, nodes): (&String, &Vec<NodeName>)| fit::unsuitable_nodes(&few(nodes), why);
    Err(rejected.iter().map(objection).collect())
}

/// The nodes to which the other volumes of the StatefulSet or the Deployment are pinned.
fn nodes_of_other_volumes(situation: &Situation<'_>, volumes: &[MemberVolume<'_>]) -> Vec<String> {
    let (snapshot, set) = (situation.snapshot, situation.workload);
    let deployment = volumes
        .first()
        .and_then(|own| deployment_of(situation, own.claim));
    let is_related = |claim: &&Claim| {
        let is_of_set = claim.meta.namespace == set.meta.namespace
            && set.member_of_claim(&claim.meta.name).is_some();
        is_of_set || deployment.is_some_and(|deployment| deployment.mounts(claim))
    };
    let related = snapshot.claims.iter().filter(is_related);
    related
        .filter_map(|claim| situation.pinned_node(snapshot.volume_of(set, &claim.meta.name)?.1))
        .collect()
}

fn deployment_of<'a>(situation: &Situation<'a>, claim: &Claim) -> Option<&'a Deployment> {
    let mut deployments = situation.snapshot.deployments.iter().flatten();
    deployments.find(|deployment| deployment.mounts(claim))
}

/// The Deployment whose stop would leave a PVC unused.
fn only_user<'a>(situation: &Situation<'a>, claim: &Claim) -> Option<&'a Deployment> {
    let deployment = deployment_of(situation, claim).filter(|one| one.replicas > 0)?;
    let users = users(situation, claim);
    users
        .into_iter()
        .all(is_of_deployment)
        .then_some(deployment)
}

fn is_of_deployment(pod: &Pod) -> bool {
    let controller = pod.meta.controller();
    controller.is_some_and(|one| one.kind == "ReplicaSet")
}

/// The pods that have mounted a PVC, or may do so. One without a node has to wait like a later one.
fn users<'a>(situation: &Situation<'a>, claim: &Claim) -> Vec<&'a Pod> {
    let is_user = |pod: &&Pod| {
        pod.meta.namespace == claim.meta.namespace
            && pod.node.is_some()
            && !pod.has_ended()
            && !pod.meta.labels.contains_key(HELPER_LABEL)
            && pod.claims.iter().any(|(_, name)| name.0 == claim.meta.name)
    };
    situation.snapshot.pods.iter().filter(is_user).collect()
}

/// The pods that still use the PVCs of a stopped member, if all of them are about to end.
pub fn ending_users(situation: &Situation<'_>, member: &PodName) -> Vec<PodName> {
    let (snapshot, set) = (situation.snapshot, situation.workload);
    if set.has_member(member.as_str()) {
        return Vec::new();
    }
    let mut ending = Vec::new();
    for (claim, _) in snapshot.volumes_of(set, member) {
        let is_scaled_down = deployment_of(situation, claim).is_some_and(|one| one.replicas == 0);
        for pod in users(situation, claim) {
            let is_surplus = pod.name() == *member || (is_scaled_down && is_of_deployment(pod));
            if pod.meta.deleting.is_none() && !is_surplus {
                return Vec::new();
            }
            ending.push(pod.name());
        }
    }
    ending
}

fn check_unused(situation: &Situation<'_>, claim: &Claim, request: &Migrate) -> Option<Objection> {
    let pods: Vec<PodName> = users(situation, claim).into_iter().map(Pod::name).collect();
    if pods.is_empty() {
        return None;
    }
    let objection = Rule::InUse
        .permanent(format!("pvc/{} is used by {}", claim.meta.name, few(&pods)))
        .requirement("no pod may use a PVC while it is moved");
    let moves = [same_command(claim, request)];
    let commands = only_user(situation, claim).and_then(|user| user.while_stopped(&moves));
    Some(match commands {
        Some(commands) => objection.fix(text!("stop its Deployment for the copy: {}", commands)),
        None => objection.fix("stop its user, or wait until that pod has ended"),
    })
}

/// The command of a request, with all that decides where the data goes.
fn same_command(claim: &Claim, request: &Migrate) -> CommandLine {
    let change = request.volume.as_ref();
    let flags = [
        ("--to", request.to.as_ref().map(NodeName::to_string)),
        ("--storage-class", change.and_then(|one| one.class.clone())),
        ("--size", change.and_then(|one| one.bytes).map(quantity)),
    ];
    let mut template = "stateful migrate pvc/{}".to_owned();
    let mut words: Vec<&dyn std::fmt::Display> = vec![&claim.meta.name];
    for (flag, value) in &flags {
        if let Some(value) = value {
            template = format!("{template} {flag} {{}}");
            words.push(value);
        }
    }
    words.push(&claim.meta.namespace);
    kubectl(&format!("{template} -n {{}}"), &words)
}
