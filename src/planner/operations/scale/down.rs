//! Plans a scale-down: one ordinal at a time, the highest first.

use jiff::Timestamp;

use super::objections::{self, check_data_kept, check_retention_policy, scale_down_objections};
use super::steps::{removal_phases, unstarted_phases};
use super::unstarted::{self, has_never_run};
use super::{directories, named};
use crate::analyze::facts::{PodState, Row, RowClaim};
use crate::engine_api::{Removal, RemovalRequest};
use crate::model::{NodeName, Objection, Overrides, PodName, Rule, Separation};
use crate::phrase::{Text, bytes, count, kubectl, text};
use crate::plan::{
    AppliedWhen, Check, ClaimIs, Effect, Goal, ObjectRef, Plan, RunId, Step, Summary, Timeout,
    Undo, When,
};
use crate::planner::parts::consumers::{self, NextLog};
use crate::planner::parts::{clients, gitops, tables};
use crate::planner::{Refusal, Situation};

/// Timeout for deleting a PVC, which is protected until no pod uses it.
const DELETE_CLAIM_TIMEOUT: Timeout = Timeout::seconds(120);

/// A request for a scale-down.
#[derive(Clone, Debug)]
pub struct ScaleDown {
    /// The replicas after it.
    pub to: u32,
    /// Whether scaling to zero is allowed (`--to-zero`).
    pub to_zero: bool,
    /// Whether to delete the PVCs of the removed ordinals (`--delete-pvcs`).
    pub delete_pvcs: bool,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// The timeout of each step, if set.
    pub step_timeout: Option<Timeout>,
    /// The limit for moving data to the remaining members, in bytes per second (`--throttle`).
    pub throttle: Option<u64>,
}

/// Plans a scale-down.
///
/// # Errors
/// If any check refuses it.
pub fn scale_down(
    situation: &Situation<'_>,
    request: &ScaleDown,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let set = situation.workload;
    let accepted = request
        .overrides
        .accept(objections(situation, request))
        .map_err(|objections| {
            let operation = format!(
                "{}, {} -> {} replicas",
                situation.display(),
                set.replicas,
                request.to
            );
            Refusal::new(operation, objections)
        })?;
    let mut phases = Vec::new();
    let removed = named::describe(&named::removed_members(set, request.to));
    let mut notes = vec![text!("removes {removed}").essential()];
    let mut needs_scale_up = false;
    let mut all_drained = true;
    let groups = groups(situation, request.to);
    for group in &groups {
        let (row, to) = match group {
            Group::Member { row, to } => (*row, *to),
            Group::Unstarted { rows, from, to } => {
                phases.extend(unstarted_phases(situation, request, rows, *from, *to));
                continue;
            }
        };
        let removal = removal_in_plan(situation, request, &row.pod, to);
        all_drained &= removal.drains_data;
        needs_scale_up |= removal.stale_volume_reason.is_some()
            || removal.rejoin_risk.is_some()
            || !removal.after.is_empty();
        notes.extend(sessions_note(row));
        let consumers = consumers::caveats(situation, &row.pod, NextLog::Other);
        notes.extend(
            consumers
                .into_iter()
                .map(|note| Text::from(note).essential()),
        );
        notes.extend(
            removal
                .note
                .clone()
                .map(|note| Text::from(note).essential()),
        );
        notes.extend(claim_notes(situation, row, &removal, request));
        if request.delete_pvcs {
            notes.extend(tables::notes(situation, &row.pod));
        }
        notes.extend(situation.retained_volumes(&row.pod).iter().map(|volume| {
            text!(
                "keeps the old volume pv/{}: {} deletes it",
                volume.meta.name,
                situation.cleanup_command()
            )
        }));
        phases.extend(removal_phases(situation, request, row, removal, to));
    }

    let is_shared = matches!(
        situation.topology.separation,
        Some(Separation::SharedDirectory(_))
    );
    if needs_scale_up && request.to > 0 && !is_shared {
        let command = kubectl(
            "stateful scale-up {} --by 1 -n {}",
            &[&set.meta.name, &set.meta.namespace],
        );
        notes.push(text!(
            "add a member again with {}, not with kubectl scale",
            command
        ));
    }

    let have_never_run = matches!(groups[..], [Group::Unstarted { .. }]);
    if request.to == 2 && !have_never_run {
        notes.extend(situation.engine.addition.note.map(Text::from));
    }
    notes.extend(gitops::revert_notes(situation, request.to));
    let mut cleanup_notes = Vec::new();
    if request.to == 1 {
        cleanup_notes = clients::release_notes(situation, &set.pod_name(set.first_ordinal));
        notes.extend(cleanup_notes.clone());
    }

    let goal = Goal::ScaleDown {
        from: set.replicas,
        to: request.to,
    };
    let is_running = |row: &Row| row.state == PodState::Ready || row.role.value().is_some();
    let summary = match (
        set.claim_templates.is_empty(),
        request.delete_pvcs,
        all_drained,
    ) {
        _ if have_never_run => "no data is lost, because the removed members have never run",
        _ if is_shared && situation.removed(request.to).any(is_running) => {
            "the servers overwrite each other's files: writes are LOST unless you have a dump of \
             each"
        }
        _ if is_shared && !request.delete_pvcs => "the shared PVC is kept",
        (true, ..) => "a removed member has no PVC of its own: its local data ends with its pod",
        (false, true, _) => "the PVCs of each removed member are DELETED",
        (false, false, true) => {
            "each removed member is drained first; its PVCs are kept, without data"
        }
        (false, false, false) => "the PVCs of each removed member are kept",
    };
    Ok(Plan {
        summary: Summary::of_data(summary),
        notes,
        cleanup_notes,
        ..situation.plan(id, now, goal, accepted)
    }
    .with_phases(phases)
    .with_step_timeout(request.step_timeout))
}

/// The members that one step of the plan removes.
enum Group<'r> {
    Member {
        row: &'r Row,
        /// The replicas afterwards.
        to: u32,
    },
    /// Consecutive members that have never run.
    Unstarted {
        rows: Vec<&'r Row>,
        from: u32,
        to: u32,
    },
}

/// The removals down to `replicas`, in their order.
fn groups<'r>(situation: &'r Situation<'_>, replicas: u32) -> Vec<Group<'r>> {
    let mut groups = Vec::new();
    let sizes = (replicas..situation.replicas()).rev();
    for (row, size) in situation.removed(replicas).zip(sizes) {
        if !has_never_run(situation, row) {
            groups.push(Group::Member { row, to: size });
        } else if let Some(Group::Unstarted { rows, to, .. }) = groups.last_mut() {
            rows.push(row);
            *to = size;
        } else {
            groups.push(Group::Unstarted {
                rows: vec![row],
                from: size + 1,
                to: size,
            });
        }
    }
    groups
}

/// The engine's part of the step that leaves `replicas`.
fn removal_in_plan(
    situation: &Situation<'_>,
    request: &ScaleDown,
    pod: &PodName,
    replicas: u32,
) -> Removal {
    // If the whole database stops, its members keep their slots and votes, so that they can start
    // together again.
    let stops_all = situation.remaining(request.to).next().is_none();
    let replicas = if stops_all { 0 } else { replicas };
    removal(situation, pod, replicas, request.to, request.throttle)
}

fn objections(situation: &Situation<'_>, request: &ScaleDown) -> Vec<Objection> {
    let mut members = Vec::new();
    for group in groups(situation, request.to) {
        if let Group::Member { row, to } = group {
            members.push((row, to));
        }
    }
    let mut found = if members.is_empty() {
        unstarted::objections(situation, &[])
    } else {
        check_members(situation, request, &members)
    };
    if request.to == 0 && !request.to_zero {
        let objection = Rule::ToZero.permanent("no replica would remain");
        found.push(objection.fix("pass --to-zero"));
    }
    found
}

/// The reasons against removing members that have run, each with the replicas after its step.
fn check_members(
    situation: &Situation<'_>,
    request: &ScaleDown,
    members: &[(&Row, u32)],
) -> Vec<Objection> {
    let mut found = scale_down_objections(situation, request.to);
    if request.delete_pvcs {
        for (row, _) in members {
            if situation.topology.has_independent_servers() {
                let reason = format!("no other server has the data of {}", row.pod);
                found.push(Rule::Diverged.permanent(reason).about(row.pod.clone()));
            }
            let mut against_deletion = tables::check_deletion(situation, &row.pod);
            against_deletion.extend(directories::check_deletion(situation, &row.pod));
            for mut objection in against_deletion {
                if check_retention_policy(situation).is_none() {
                    objection = objection.fix("omit --delete-pvcs");
                }
                found.push(objection);
            }
        }
    } else {
        found.extend(check_data_kept(situation, request.to));
    }

    for (row, _) in members {
        if situation.remaining(request.to).next().is_some() {
            found.extend(consumers::check_position_kept(situation, &row.pod));
        }
        for objection in removal_in_plan(situation, request, &row.pod, request.to).objections {
            if !found.contains(&objection) {
                found.push(objection);
            }
        }
    }

    // Each step is checked again when it runs, while the members of later steps still count.
    for (row, to) in members {
        for objection in removal_in_plan(situation, request, &row.pod, *to).objections {
            let is_known =
                |known: &Objection| known.rule == objection.rule && known.about == objection.about;
            if !found.iter().any(is_known) {
                let reason = format!("after the removal of {}, {}", row.pod, objection.reason);
                found.push(Objection {
                    reason,
                    ..objection
                });
            }
        }
    }
    found
}

/// Asks the engine how to remove a member so that the first `replicas` ordinals remain, and
/// at the end of the plan `last_replicas`.
pub(in crate::planner) fn removal(
    situation: &Situation<'_>,
    pod: &PodName,
    replicas: u32,
    last_replicas: u32,
    throttle: Option<u64>,
) -> Removal {
    let remaining_pods = situation
        .remaining(replicas)
        .filter_map(|row| situation.pod(&row.pod));
    let remaining = remaining_pods
        .map(|pod| (pod, situation.container(pod)))
        .collect();
    let container = situation.pod(pod).and_then(|pod| situation.container(pod));
    let set = situation.workload;
    let removed_later = (last_replicas..replicas)
        .map(|index| set.pod_name(set.first_ordinal.saturating_add(index)))
        .collect();
    let request = RemovalRequest {
        removed_later,
        workload: situation.workload,
        name: pod.clone(),
        container,
        remaining,
        throttle,
    };
    let mut removal = match &situation.topology.separation {
        Some(separation) => separate_removal(pod, separation),
        None => situation.with_answers(|answers| situation.engine.removal(answers, &request)),
    };
    removal.objections.extend(objections::check_free_space(
        situation, pod, &removal, replicas,
    ));
    if throttle.is_some() && !removal.supports_throttle {
        let reason = format!("--throttle is not supported for {}", situation.engine.title);
        let objection = Rule::Unsupported
            .permanent(reason)
            .requirement("a limit is never ignored");
        removal.objections.push(objection.fix("omit --throttle"));
    }
    removal
}

/// A server that takes no part in replication only has to stop.
fn separate_removal(pod: &PodName, separation: &Separation) -> Removal {
    match separation {
        Separation::Independent => Removal {
            note: Some(format!(
                "{pod} is an independent server: clients no longer find the data that they wrote \
                 to it"
            )),
            ..Removal::default()
        },
        Separation::SharedDirectory(claim) => Removal {
            stale_volume_reason: Some(format!(
                "{pod} would be a second server on pvc/{claim} again"
            )),
            ..Removal::default()
        },
    }
}

/// The check that the first `replicas` ordinals still have their PVCs.
pub(in crate::planner) fn remaining_claims_kept(situation: &Situation<'_>, replicas: u32) -> Check {
    let remaining = situation
        .remaining(replicas)
        .flat_map(|row| &row.claims)
        .collect::<Vec<_>>();
    let claims = situation
        .snapshot
        .claims
        .iter()
        .filter(|claim| remaining.iter().any(|row| row.name == claim.name()));
    Check::ClaimsKept(claims.map(|claim| ObjectRef::of(&claim.meta)).collect())
}

/// The PVCs from the templates. Any other PVC that the pod mounts is shared, or belongs to
/// something else.
pub(super) fn own_claims<'r>(situation: &Situation<'_>, row: &'r Row) -> Vec<&'r RowClaim> {
    let templates = &situation.workload.claim_templates;
    let is_own = |claim: &&RowClaim| {
        templates
            .iter()
            .any(|template| claim.name.0 == format!("{}-{}", template.name, row.pod))
    };
    row.claims.iter().filter(is_own).collect()
}

pub(in crate::planner) fn delete_claim_step(
    situation: &Situation<'_>,
    claim: &RowClaim,
    requires: Vec<Check>,
) -> Option<Step> {
    let namespace = &situation.workload.meta.namespace;
    let found = situation
        .snapshot
        .claims
        .iter()
        .find(|found| found.meta.namespace == *namespace && found.meta.name == claim.name.0)?;
    let claim_ref = ObjectRef::of(&found.meta);
    let gone = Check::Claim(claim_ref.clone(), ClaimIs::Deleted);
    Some(Step {
        when: When::Always,
        requires,
        effect: Effect::DeleteClaim { claim: claim_ref },
        applied_when: AppliedWhen::Observed(gone.clone()),
        ensures: vec![gone],
        undo: Undo::impossible(text!("the data of pvc/{} is deleted", claim.name)),
        timeout: DELETE_CLAIM_TIMEOUT,
    })
}

/// A note on the client sessions that end.
fn sessions_note(row: &Row) -> Option<Text> {
    let sessions = row
        .sessions
        .value()
        .filter(|sessions| sessions.total() > 0)?;
    let ending = count(sessions.total(), "client session");
    let busy = sessions.active + sessions.idle_in_transaction;
    let busy = if busy > 0 {
        format!(" ({busy} active or in a transaction)")
    } else {
        String::new()
    };
    Some(text!("removing {} disconnects {ending}{busy}", row.pod))
}

/// Notes on what happens to the PVCs of an ordinal.
fn claim_notes(
    situation: &Situation<'_>,
    row: &Row,
    removal: &Removal,
    request: &ScaleDown,
) -> Vec<Text> {
    let reuse = match &removal.stale_volume_reason {
        Some(why) => format!(", but {why}"),
        None if situation.engine.is_generic() => {
            "; nothing can show later that its data is still valid, so `scale-up` needs --allow \
             split-brain to reuse it"
                .to_owned()
        }
        None => "; `scale-up` reuses it only if it can catch up".to_owned(),
    };
    let pinned = situation.pinned_node_of(&row.pod);
    let note = |claim: &RowClaim| {
        let node = pinned.as_ref();
        if request.delete_pvcs {
            claim_deletion_note(claim, node)
        } else {
            text!("keeps {}{reuse}", describe_claim(claim, node))
        }
    };
    own_claims(situation, row)
        .into_iter()
        .filter(|claim| claim.phase != "Missing")
        .map(note)
        .collect()
}

/// A note on what is lost with a PVC.
pub(in crate::planner) fn claim_deletion_note(claim: &RowClaim, node: Option<&NodeName>) -> Text {
    let volume = match claim.reclaim_policy.as_deref() {
        Some("Retain") => "; its PV is kept (Retain)",
        Some(_) => " with its PV and all data",
        None if claim.volume.is_some() => ", and possibly its PV and all data",
        None => "",
    };
    text!("deletes {}{volume}", describe_claim(claim, node)).essential()
}

fn describe_claim(claim: &RowClaim, node: Option<&NodeName>) -> String {
    let size = claim.size_bytes.map_or_default(bytes);
    format!(
        "pvc/{} ({size}{})",
        claim.name,
        node.map_or_default(|node| format!(", on {node}"))
    )
}
