//! Plans the migration of a member whose volumes are all reattached: its node is cordoned, it is
//! evicted, and the scheduler chooses another node.

use super::{
    MaintenanceSteps, MemberVolumes, Migrate, MoveSteps, START_SECONDS, cordon, evict,
    eviction_phase, fit, reattach_notes, restart_notes, stays_cordoned_note,
};
use crate::model::Node;
use crate::phrase::{Text, list};
use crate::plan::{self, AppliedWhen, Check, Effect, Outage, SetHas, Step, Timeout, Undo, When};
use crate::planner::{Situation, outage_note, reconnect};

/// Timeout for a driver to detach and attach volumes, in seconds.
const ATTACH_SECONDS: u64 = 600;

/// Builds the steps and notes of the plan.
pub(super) fn plan_reattach(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    requested_node: Option<&Node>,
    request: &Migrate,
) -> MoveSteps {
    let source = &member.node.meta.name;
    let pod_name = &member.row.pod;
    let candidates = fit::candidates(situation, member);
    let sole_candidate = fit::sole_candidate(requested_node, &candidates);
    let mut maintenance = MaintenanceSteps::of(situation, member);
    let mut steps = std::mem::take(&mut maintenance.early);
    steps.append(&mut maintenance.before);
    if !member.node.unschedulable {
        steps.push(cordon(member, maintenance.rejoined_when.clone()));
    }

    let undo_note = "the StatefulSet recreates the pod, and the scheduler chooses its node";
    let evict = evict(
        situation,
        member,
        requested_node.map(Node::name),
        request,
        undo_note,
    );
    let mut wait = wait_reattached_step(
        situation,
        member,
        sole_candidate,
        maintenance.healthy_when.clone(),
    );
    let after = maintenance.into_steps_after(&mut wait);
    let phases = vec![
        plan::Phase::of(steps),
        eviction_phase(situation, member, evict),
        plan::Phase {
            outage: Some(Outage::Down),
            ..plan::Phase::of(reconnect::after(situation, pod_name, wait))
        },
        plan::Phase::of(after),
    ];
    let mut notes = reattach_notes(situation, member);
    notes.push(fit::scheduler_note(&candidates, pod_name));
    notes.extend(ignored_flags_note(request));
    notes.extend(stays_cordoned_note(member));
    notes.extend(restart_notes(situation, member));

    let outage = outage_note(situation, pod_name).unwrap_or_else(|| {
        format!(
            "only {pod_name} goes down, for its restart and while its volumes are detached from \
             {source} and attached to the new node"
        )
    });
    MoveSteps {
        to: sole_candidate.map(Node::name),
        summary: format!("{outage}; nothing is copied"),
        retained_notes: Vec::new(),
        notes,
        confirmations: Vec::new(),
        max_downtime: None,
        phases,
    }
}

/// A note on flags that only matter for copies.
pub(super) fn ignored_flags_note(request: &Migrate) -> Option<Text> {
    let has_copy_flags = request.copy.image.is_some()
        || request.copy.bytes_per_second.is_some()
        || request.copy.verify_all;
    if !has_copy_flags {
        return None;
    }
    Some(Text::from(
        "nothing is copied: --helper-image, --bwlimit and --verify have no effect",
    ))
}

/// Waits for the member on another node. Detaching is never forced: the old node might still write
/// to the volume.
pub(super) fn wait_reattached_step(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    sole_candidate: Option<&Node>,
    healthy_when: Vec<Check>,
) -> Step {
    let pod_name = &member.row.pod;
    let destination =
        sole_candidate.map_or_else(|| "another node".to_owned(), |node| node.meta.name.clone());
    let reattached = member.reattached_check(situation, sole_candidate.map(Node::name));
    let replicas = Check::Set(SetHas::Replicas(situation.workload.replicas));
    let claims: Vec<String> = member
        .volumes
        .iter()
        .map(|volume| volume.claim.meta.name.clone())
        .collect();

    Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Wait {
            description: format!(
                "wait for {pod_name} to be ready on {destination} with {}",
                list(&claims)
            ),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: [reattached, replicas]
            .into_iter()
            .chain(healthy_when)
            .collect(),
        undo: Undo::NotNeeded {
            why: format!("{pod_name} stays on its new node"),
        },
        timeout: Timeout::seconds(situation.pod_stop_seconds() + ATTACH_SECONDS + START_SECONDS),
    }
}
