//! Plans a scale-up: one ordinal at a time, each in sync before the next.

use jiff::Timestamp;

use super::directories;
use super::down::{claim_deletion_note, delete_claim_step, remaining_claims_kept};
use super::kept::{self, Fate, Orphans};
use super::objections::scale_down_objections;
use crate::analyze::facts::Rollout;
use crate::analyze::{is_for_primary, is_primary_label, is_replica_label};
use crate::engine_api::{Addition, AdditionRequest, FollowEmpty, OldVolume, Rebuild};
use crate::model::{Code, Known, Objection, Overrides, PodName, Role, Rule, Verdict};
use crate::phrase::{Text, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, HelperVolumes, MemberIs, OnFailure, Phase, Plan, RunId,
    SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::parts::members::member_server;
use crate::planner::parts::rejoined::has_rejoined;
use crate::planner::parts::{clients, configuration, gitops, helper};
use crate::planner::{Refusal, Situation};

/// Timeout for a new member to start and to receive its data.
const JOIN_TIMEOUT: Timeout = Timeout::seconds(60 * 60);

/// Timeout for the StatefulSet controller to create a pod.
const CREATE_TIMEOUT: Timeout = Timeout::seconds(120);

/// A request for a scale-up.
#[derive(Clone)]
pub struct ScaleUp {
    /// The replicas after it.
    pub to: u32,
    /// Whether to delete the orphaned PVCs of the added ordinals (`--delete-pvcs`).
    pub delete_pvcs: bool,
    /// The members whose orphaned PVCs an earlier run has read, and could not accept.
    pub rejected: Vec<PodName>,
    /// The overrides (`--allow`).
    pub overrides: Overrides,
    /// The timeout of each step, if set.
    pub step_timeout: Option<Timeout>,
    /// See [`AdditionRequest::launch_settings`].
    pub launch_settings: Vec<String>,
}

/// Plans a scale-up.
///
/// # Errors
/// If any check refuses it.
pub fn scale_up(
    situation: &Situation<'_>,
    request: &ScaleUp,
    id: RunId,
    now: Timestamp,
) -> Result<Plan, Refusal> {
    let set = situation.workload;
    let mut plan = situation.plan(
        id,
        now,
        Goal::ScaleUp {
            from: set.replicas,
            to: request.to,
        },
        Vec::new(),
    );
    let mut objections = check_cluster(situation);
    if set.replicas > 0 {
        objections.extend(check_plain_claim(situation));
    }
    let rows = situation.remaining(set.replicas);
    let servers: Vec<_> = rows
        .filter_map(|row| member_server(situation, &row.pod).ok())
        .collect();

    // The judgement of an engine is based on healthy members.
    let additions = if request.overrides.remaining(objections.clone()).is_empty() {
        set.replicas..request.to
    } else {
        0..0
    };
    if !additions.is_empty() {
        let first = set.pod_name(set.first_ordinal.saturating_add(set.replicas));
        let clients = clients::keep_with_primary(situation, &first);
        objections.extend(clients.objections);
        plan.notes.extend(clients.notes);
        if !clients.steps.is_empty() {
            plan.phases.push(Phase::of(clients.steps));
        }
    }
    let mut inspections = Vec::new();
    for from in additions {
        let pod = set.pod_name(set.first_ordinal.saturating_add(from));
        let orphans = Orphans::of(situation, &pod);
        let ask_engine = |reuses_volume| {
            let member = AdditionRequest {
                container: situation.server_container().unwrap_or_default(),
                workload: set,
                name: pod.clone(),
                added_before: from - set.replicas,
                added_after: request.to - from - 1,
                reuses_volume,
                old_claims_created: orphans.created(),
                servers: &servers,
                launch_settings: &request.launch_settings,
            };
            let addition =
                situation.with_answers(|answers| situation.engine.addition(answers, &member));
            (member, addition)
        };
        let (fate, mut found) = orphans.decide(request, || ask_engine(true).1);
        let (member, mut addition) = ask_engine(fate == Fate::Reused);

        found.splice(..0, prepare(situation, &member, &mut addition, &mut plan));
        if fate == Fate::Deleted {
            found.extend(directories::check_deletion(situation, &pod));
        } else {
            found.extend(directories::check_addition(situation, &pod));
        }
        found.retain(|objection| !objections.contains(objection));
        objections.extend(found);

        add_notes(&mut plan, &orphans, fate, &addition);
        if let Some(task) = &addition.inspection {
            inspections.push(orphans.inspection(&member.container, task));
        }
        add_phases(&mut plan, situation, &member, &orphans, fate, addition);
    }
    // Before any change, so that a run which rejects a volume can be undone completely.
    plan.phases.splice(..0, inspections);

    plan.accepted = request.overrides.accept(objections).map_err(|objections| {
        let operation = format!(
            "{}, {} -> {} replicas",
            situation.display(),
            set.replicas,
            request.to
        );
        Refusal::new(operation, objections)
    })?;

    plan.notes
        .extend(gitops::revert_notes(situation, request.to));
    Ok(plan.with_step_timeout(request.step_timeout))
}

/// Completes the engine's part of an addition, and returns the reasons against it.
fn prepare(
    situation: &Situation<'_>,
    member: &AdditionRequest<'_>,
    addition: &mut Addition,
    plan: &mut Plan,
) -> Vec<Objection> {
    let rebuild = helper::plan_fill(situation, &member.name, false);
    let settings = configuration::copy_to_new_pod(situation, &member.name, &rebuild);
    let is_fillable = !addition.is_cloned_by_template && can_fill(situation, &rebuild);
    let is_filled = is_fillable && !member.reuses_volume;
    if is_filled {
        fill(situation, member, rebuild, addition, plan);
    }
    let ready = has_started(situation, member);
    addition
        .after
        .extend(helper::once([ready], Vec::from_iter(settings)));

    let mut found = addition.objections.clone();
    let is_prepared = is_filled
        || addition.is_known_to_join
        || (member.reuses_volume
            && addition.old_volume == OldVolume::CatchesUp
            && !situation.topology.is_peer_cluster());
    if let Some(mut objection) = check_template_role(situation, is_prepared) {
        if is_fillable && check_template_role(situation, true).is_none() {
            objection = objection.fix("pass --delete-pvcs: new volumes get the role of a replica");
        }
        found.push(objection);
    }
    found
}

fn has_started(situation: &Situation<'_>, member: &AdditionRequest<'_>) -> Check {
    Check::Set(SetHas::ReadyPods(
        situation.workload.replicas + member.added_before + 1,
    ))
}

fn add_notes(plan: &mut Plan, orphans: &Orphans<'_>, fate: Fate, addition: &Addition) {
    let pod = orphans.member;
    for orphan in &orphans.claims {
        let name = &orphan.claim.name;
        match fate {
            Fate::Reused if addition.inspection.is_some() => plan.interim_notes.push(text!(
                "{pod} starts on pvc/{name} if its old data can catch up; if not, a second plan \
                 keeps that volume, and fills a new one"
            )),
            Fate::Reused => plan
                .interim_notes
                .push(text!("{pod} starts on pvc/{name} with its old data")),
            Fate::Deleted => plan
                .interim_notes
                .push(claim_deletion_note(&orphan.claim, orphan.node.as_ref())),
            Fate::SetAside | Fate::Absent => {}
        }
    }
    plan.caveats.extend_from_slice(&addition.caveats);
    if fate == Fate::SetAside {
        plan.notes.push(orphans.set_aside_note());
    }

    if addition.after.is_empty()
        && let Some(command) = addition.manual_command
    {
        plan.notes.push(text!(
            "if {pod} does not join by itself, add it with `{command}`"
        ));
    }
    if let Some(note) = addition.note.map(Text::from)
        && !plan.notes.contains(&note)
    {
        plan.notes.push(note);
    }
}

/// Whether a new member would become a replica, whatever the template does with empty volumes.
pub(in crate::planner) fn can_add_replica(situation: &Situation<'_>, pod: &PodName) -> bool {
    can_fill(situation, &helper::plan_fill(situation, pod, false))
        && check_template_role(situation, true).is_none()
        && clients::keep_with_primary(situation, pod)
            .objections
            .is_empty()
}

/// Whether the engine can make empty volumes those of a replica: by a copy, or by a resync.
fn can_fill(situation: &Situation<'_>, rebuild: &Rebuild) -> bool {
    let resyncs = rebuild.resynced_when.is_some()
        && situation.engine.copies.follow_empty == FollowEmpty::Primary;
    rebuild.objection.is_none() && (rebuild.clone.is_some() || resyncs)
}

/// Adds the steps that make the new volumes those of a replica, whatever the template does with
/// empty ones.
fn fill(
    situation: &Situation<'_>,
    member: &AdditionRequest<'_>,
    rebuild: Rebuild,
    addition: &mut Addition,
    plan: &mut Plan,
) {
    let clone = rebuild.clone;
    let (before, after) = if clone.is_some() {
        plan.notes
            .extend(rebuild.note.map(|note| Text::from(note).essential()));
        (rebuild.before, rebuild.after)
    } else if situation.topology.has_manual_roles() {
        // A replica that resyncs over the network is attached once it runs, by these steps or by
        // its failover manager.
        (Vec::new(), rebuild.after)
    } else {
        (Vec::new(), Vec::new())
    };
    let container = situation.server_container().unwrap_or_default();
    let steps = clone.iter().flat_map(|clone| {
        helper::steps(&member.name, &container, HelperVolumes::First, None, clone)
    });
    let ready = has_started(situation, member);
    addition
        .objections
        .retain(|objection| objection.rule != Rule::SelfJoin);
    addition.before.extend(before.into_iter().chain(steps));
    addition.after.extend(helper::once(
        [ready]
            .into_iter()
            .chain(clone.into_iter().flat_map(|clone| clone.rejoined_when)),
        after,
    ));
}

/// The addition of one ordinal: the PVCs, the engine's preparation, the scale-up, the engine's
/// steps, the wait.
fn add_phases(
    plan: &mut Plan,
    situation: &Situation<'_>,
    member: &AdditionRequest<'_>,
    orphans: &Orphans<'_>,
    fate: Fate,
    addition: Addition,
) {
    let set = situation.workload;
    let pod = &member.name;
    let from = set.replicas + member.added_before;
    let to = set.replicas + member.added_before + 1;
    let revision = &set.status.update_revision;
    let safe = |deletes_pvcs| {
        vec![
            Check::Set(SetHas::Replicas(from)),
            Check::Safe(SafeTo::Add {
                pod: pod.clone(),
                revision: revision.clone(),
                deletes_pvcs,
            }),
        ]
    };
    let mut requires = safe(false);
    let mut steps = Vec::new();
    let has_other_copy = [
        safe(true),
        vec![remaining_claims_kept(situation, set.replicas)],
    ]
    .concat();
    match fate {
        Fate::Absent => {}
        Fate::Reused => {
            plan.claims.extend(orphans.references());
            requires.push(Check::ClaimsKept(orphans.references()));
        }
        Fate::Deleted => steps.extend(orphans.claims.iter().filter_map(|orphan| {
            delete_claim_step(situation, &orphan.claim, has_other_copy.clone())
        })),
        Fate::SetAside => steps.push(orphans.set_aside(has_other_copy)),
    }

    steps.extend(addition.before.into_iter().map(|step| Step {
        requires: requires.clone(),
        ..step
    }));

    let undo = Undo::impossible(text!("{pod} may have data or a vote"));
    let scale = Step::observed(
        Effect::SetReplicas { from, to },
        Check::Set(SetHas::Replicas(to)),
        undo,
        CREATE_TIMEOUT,
    );
    let ensures = vec![
        Check::Set(SetHas::Replicas(to)),
        Check::Set(SetHas::Pods(vec![pod.clone()])),
    ];
    steps.push(Step {
        requires,
        ensures,
        ..scale
    });
    // Old data that cannot catch up must not leave a run in the way of its replacement.
    let (before_start, after_start) = if member.reuses_volume {
        (OnFailure::RollBack, OnFailure::Conclude)
    } else {
        (OnFailure::Stop, OnFailure::Stop)
    };
    plan.phases.push(Phase {
        on_failure: before_start,
        ..Phase::of(steps).relying_on([Check::Set(SetHas::Replicas(from))])
    });

    let after = addition.after.into_iter().map(|step| Step {
        timeout: JOIN_TIMEOUT,
        ..step
    });
    let wait = Step {
        when: When::Always,
        requires: Vec::new(),
        effect: Effect::Wait {
            description: format!("wait for {pod} to join"),
        },
        applied_when: AppliedWhen::Idempotent,
        ensures: vec![
            Check::Set(SetHas::ReadyPods(to)),
            Check::Member(pod.clone(), MemberIs::InSync),
        ],
        undo: Undo::not_needed("waiting changes nothing"),
        timeout: JOIN_TIMEOUT,
    };
    plan.phases.push(Phase {
        on_failure: after_start,
        ..Phase::of(after.chain([wait])).relying_on([Check::Set(SetHas::Replicas(to))])
    });
}

/// The reasons against any new member: the current ones must be a healthy cluster, as after a
/// scale-down.
fn check_cluster(situation: &Situation<'_>) -> Vec<Objection> {
    let set = situation.workload;
    let head = &situation.database.head;
    if set.replicas == 0 {
        let rule = "a member is added to a running cluster";
        let objection = Rule::NotReady
            .permanent("the StatefulSet has no members")
            .requirement(rule);
        return vec![objection.fix(if situation.remaining(0).next().is_some() {
            "make sure that its template starts no second primary or cluster, then use `kubectl \
             scale`"
        } else {
            "start all former members together with `kubectl scale`"
        })];
    }

    let has_rollout = matches!(
        head.rollout,
        Rollout::InProgress { .. } | Rollout::Stuck { .. }
    ) || head
        .partition
        .is_some_and(|partition| partition > set.replicas);
    let mut found = scale_down_objections(situation, set.replicas);

    // Another member can only help a PDB and synchronous replication. A paused rollout gives new
    // pods the new revision.
    found.retain(|objection| {
        !matches!(objection.rule, Rule::PdbKept | Rule::MinReplicas)
            && (objection.rule != Rule::Rollout || has_rollout)
    });

    let split = situation
        .topology
        .findings
        .iter()
        .find(|finding| finding.code == Code::SeparateCluster);
    found.extend(split.map(|finding| {
        Rule::Clusters
            .transient(finding.message())
            .requirement("all members must be in one cluster")
    }));

    let detached = situation
        .rows()
        .filter(|row| row.role == Known::Value(Role::Detached));

    // An arbiter only votes.
    let detached = detached.filter(|row| has_rejoined(situation, &row.pod) != Verdict::Passes);
    found.extend(detached.map(|row| {
        let reason = format!("{} takes no part in the cluster", row.pod);
        Rule::NotReady
            .transient(reason)
            .requirement("all current members must be in the cluster")
    }));
    found
}

/// Refuses a template that may start a primary or a cluster. Where a database has several
/// StatefulSets, one of them usually does. `is_prepared` is whether the volumes are those of a
/// replica.
fn check_template_role(situation: &Situation<'_>, is_prepared: bool) -> Option<Objection> {
    let set = situation.workload;
    let has_label = |is_role: fn(&str, &str) -> bool| {
        set.template
            .labels
            .iter()
            .any(|(key, value)| is_role(key, value))
    };
    let is_one_of_several = situation.statefulsets().count() > 1;
    let is_for_replicas = has_label(is_replica_label)
        || situation
            .statefulsets()
            .any(|other| other.meta.uid != set.meta.uid && is_for_primary(other, set));
    let has_only_replicas = set.ordinals().all(|ordinal| {
        let row = situation.row_of(&set.pod_name(ordinal));
        row.is_some_and(|row| row.role == Known::Value(Role::Replica))
    });
    let has_only_voters =
        (situation.topology.members.iter()).all(|member| member.stores_data == Known::Value(false));
    let makes_primary = has_label(is_primary_label)
        || (is_one_of_several && !is_for_replicas && !has_only_replicas);
    let risk = if makes_primary && situation.topology.has_manual_roles() {
        "may start a second primary"
    } else if is_for_replicas || is_prepared || has_only_voters {
        return None;
    } else {
        situation.engine.addition.risk?
    };
    let reason = format!("the template of {} {risk}", set.display());
    let hint = if is_one_of_several && situation.topology.has_manual_roles() {
        "scale up the StatefulSet of the replicas"
    } else {
        "check that the template adds a new member to the cluster"
    };
    let objection = Rule::NewCluster
        .unknown(reason)
        .requirement("a new member must join the others");
    Some(objection.fix(hint).under(Rule::SelfJoin))
}

/// Refuses a second server on the PVC of an only member: all pods of a template get the same one.
fn check_plain_claim(situation: &Situation<'_>) -> Option<Objection> {
    let set = situation.workload;
    if !set.claim_templates.is_empty() {
        return None;
    }
    let first = set.pod_name(set.first_ordinal);
    let server = situation.server_template(&first)?;
    let is_shared = |(volume, _): &(&str, String)| {
        server.mounts.iter().any(|(name, path)| {
            let sub_path = server.sub_paths.get(path);
            name == volume && !sub_path.is_some_and(|sub_path| sub_path.contains("$("))
        })
    };
    let (_, claim) = set.claims_of(&first).into_iter().find(is_shared)?;
    let objection = Rule::InUse
        .permanent(format!("a new pod would use pvc/{claim} of {first} too"))
        .requirement("each server needs a volume of its own");
    Some(objection.fix(
        "use a volumeClaimTemplate; only if the application is made to share these files, use \
         `kubectl scale`",
    ))
}

/// Runs the safety checks of an addition again.
pub(in crate::planner) fn recheck(
    situation: &Situation<'_>,
    plan: &Plan,
    pod: &PodName,
    revision: &str,
    deletes_pvcs: bool,
) -> Vec<Objection> {
    let mut found = plan.overrides().remaining(check_cluster(situation));
    if deletes_pvcs {
        found.extend(kept::check_other_copy(situation, pod));
    }
    if situation.workload.status.update_revision != revision {
        let rule = "a new pod must have the template for which the plan was made";
        found.push(
            Rule::Rollout
                .permanent("the pod template has changed")
                .requirement(rule),
        );
    }
    found
}
