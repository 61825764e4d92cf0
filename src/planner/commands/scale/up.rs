//! Plans a scale-up: one ordinal at a time, each in sync before the next.

use jiff::Timestamp;

use super::directories;
use super::down::{claim_deletion_note, delete_claim_step, remaining_claims_kept};
use super::objections::scale_down_objections;
use crate::analyze::facts::{OrphanedClaim, Rollout};
use crate::analyze::{is_for_primary, is_primary_label, is_replica_label};
use crate::engine::{Addition, AdditionRequest, FollowEmpty, OldVolume, Rebuild};
use crate::model::{
    Code, Known, Objection, ObjectionKind, Overrides, PodName, Role, Rule, Severity, Verdict,
};
use crate::phrase::{Text, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, HelperVolumes, MemberIs, ObjectRef, OnFailure, Phase, Plan,
    RunId, SafeTo, SetHas, Step, Timeout, Undo, When,
};
use crate::planner::parts::members::member_server;
use crate::planner::parts::rejoined::has_rejoined;
use crate::planner::parts::{clients, gitops, helper};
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
    for from in additions {
        let ordinal = set.first_ordinal.saturating_add(from);
        let pod = set.pod_name(ordinal);
        let orphaned: Vec<_> = situation
            .database
            .orphaned_claims
            .iter()
            .filter(|orphan| orphan.ordinal == ordinal)
            .collect();
        let member = AdditionRequest {
            container: situation.server_container().unwrap_or_default(),
            workload: set,
            name: pod.clone(),
            added_before: from - set.replicas,
            added_after: request.to - from - 1,
            reuses_volume: !orphaned.is_empty() && !request.delete_pvcs,
            servers: &servers,
            launch_settings: &request.launch_settings,
        };
        let mut addition =
            situation.with_answers(|answers| situation.engine.addition(answers, &member));
        let rebuild = helper::plan_fill(situation, &pod, false);
        let is_fillable = !addition.is_cloned_by_template && can_fill(situation, &rebuild);
        let is_filled = is_fillable && !member.reuses_volume;
        if is_filled {
            fill(situation, &member, rebuild, &mut addition, &mut plan);
        }
        let mut found = addition.objections.clone();
        let is_prepared = is_filled
            || addition.is_known_to_join
            || (member.reuses_volume
                && addition.old_volume == OldVolume::CatchesUp
                && !situation.topology.is_peer_cluster());
        if let Some(mut objection) = check_template_role(situation, is_prepared) {
            if is_fillable && check_template_role(situation, true).is_none() {
                objection =
                    objection.fix("pass --delete-pvcs: new volumes get the role of a replica");
            }
            found.push(objection);
        }
        if request.delete_pvcs {
            found.extend(directories::check_deletion(situation, &pod));
        } else {
            found.extend(directories::check_addition(situation, &pod));
        }
        found.extend(check_orphaned(
            situation,
            &member,
            &orphaned,
            &addition.old_volume,
        ));
        found.retain(|objection| !objections.contains(objection));
        objections.extend(found);
        plan.interim_notes.extend(orphaned.iter().map(|orphan| {
            let reused = || {
                text!(
                    "{pod} starts on pvc/{} with its old data",
                    orphan.claim.name
                )
            };
            if member.reuses_volume {
                reused()
            } else {
                claim_deletion_note(&orphan.claim, orphan.node.as_ref())
            }
        }));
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
        add_phases(&mut plan, situation, &member, &orphaned, addition);
    }

    plan.accepted = request.overrides.accept(objections).map_err(|objections| {
        let operation = format!(
            "{}, {} -> {} replicas",
            situation.display(),
            set.replicas,
            request.to
        );
        Refusal {
            operation,
            objections,
        }
    })?;

    plan.notes
        .extend(gitops::revert_notes(situation, request.to));
    Ok(plan.with_step_timeout(request.step_timeout))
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
        plan.notes.extend(rebuild.note.map(Text::from));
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
    let ready = Check::Set(SetHas::ReadyPods(
        situation.workload.replicas + member.added_before + 1,
    ));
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
    orphaned: &[&OrphanedClaim],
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
    if member.reuses_volume {
        let claims = situation
            .snapshot
            .claims
            .iter()
            .filter(|claim| claim.meta.namespace == set.meta.namespace);
        let own = claims.filter(|claim| {
            orphaned
                .iter()
                .any(|orphan| orphan.claim.name == claim.name())
        });
        let claims: Vec<_> = own.map(|claim| ObjectRef::of(&claim.meta)).collect();
        plan.claims.extend(claims.clone());
        requires.push(Check::ClaimsKept(claims));
    } else {
        let requires = [
            safe(true),
            vec![remaining_claims_kept(situation, set.replicas)],
        ]
        .concat();
        steps.extend(
            orphaned
                .iter()
                .filter_map(|orphan| delete_claim_step(situation, &orphan.claim, requires.clone())),
        );
    }

    let inspection = addition
        .inspection
        .iter()
        .flat_map(|task| helper::steps(pod, &member.container, HelperVolumes::First, None, task));
    let preparation = addition.before.into_iter().chain(inspection);
    steps.extend(preparation.map(|step| Step {
        requires: requires.clone(),
        ..step
    }));

    let undo = Undo::Impossible {
        why: text!("{pod} may have data or a vote; `scale-down` removes it"),
    };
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
        undo: Undo::NotNeeded {
            why: "waiting changes nothing".to_owned(),
        },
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
        .database
        .rows
        .iter()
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

/// The reasons not to reuse or to delete the orphaned PVCs of a new member.
fn check_orphaned(
    situation: &Situation<'_>,
    member: &AdditionRequest<'_>,
    orphaned: &[&OrphanedClaim],
    old_volume: &OldVolume,
) -> Option<Objection> {
    let pod = &member.name;
    if let Some(busy) = orphaned
        .iter()
        .find(|orphan| orphan.used_by.is_some() || orphan.claim.phase == "Terminating")
    {
        let state = busy
            .used_by
            .as_ref()
            .map_or("terminating".to_owned(), |user| {
                format!("used by pod/{user}")
            });
        let reason = format!("pvc/{} is {state}", busy.claim.name);
        return Some(
            Rule::Claim
                .transient(reason)
                .requirement("an orphaned PVC must be unused"),
        );
    }

    if !member.reuses_volume {
        if !orphaned.is_empty()
            && let Some(objection) = check_deletion(situation, pod)
        {
            return Some(objection);
        }
        let older = orphaned
            .iter()
            .find(|orphan| situation.predates_members(&orphan.claim.name))?;
        let reason = super::objections::older_claim(&older.claim.name);
        let rule = format!("the PVCs of {pod} are deleted only if the other members have all data");
        return Some(Rule::Diverged.unknown(reason).requirement(rule));
    }

    let names: Vec<String> = orphaned
        .iter()
        .map(|orphan| format!("pvc/{}", orphan.claim.name))
        .collect();
    let refuse = |kind, why: &str| {
        let reason = format!(
            "{pod} would start with the old data on {}: {why}",
            list(&names)
        );
        Rule::StaleVolume
            .objection(kind, reason)
            .fix("pass --delete-pvcs to delete that data and give it new volumes")
    };
    if situation.is_fenced(pod) {
        return Some(refuse(
            ObjectionKind::Permanent,
            "it is a fenced former primary, which cannot start",
        ));
    }

    let bound = orphaned
        .iter()
        .filter(|orphan| orphan.claim.phase == "Bound")
        .count();
    let why = match old_volume {
        OldVolume::Stale(why) => return Some(refuse(ObjectionKind::Permanent, why)),
        OldVolume::Unknown(why) => why,
        OldVolume::CatchesUp if bound < situation.workload.claim_templates.len() => {
            "some of its PVCs are missing or not bound, so it may start empty"
        }
        OldVolume::CatchesUp if clients::no_writes_routed(situation, pod) != Verdict::Passes => {
            "a Service for writes may select it, so it may have been a primary"
        }
        OldVolume::CatchesUp => return None,
    };
    Some(refuse(ObjectionKind::Unknown, why).under(Rule::SelfJoin))
}

/// Refuses to delete orphaned PVCs that may have the only copy of some data: `kubectl scale` may
/// have removed their pod.
fn check_deletion(situation: &Situation<'_>, pod: &PodName) -> Option<Objection> {
    let critical = situation
        .database
        .findings
        .iter()
        .find(|finding| finding.severity == Severity::Critical);
    let why = match (critical, &situation.topology.members_without_pod) {
        (Some(finding), _) => finding.message(),
        _ if situation.topology.primaries().count() == 1
            && situation.engine.copies.are_full
            && !situation.is_sharded() =>
        {
            match clients::no_writes_routed(situation, pod) {
                Verdict::Passes => return None,
                Verdict::Fails(objection) if objection.is_unknown() => objection.reason,
                Verdict::Fails(_) => {
                    format!("a Service for writes selects {pod}")
                }
            }
        }
        (None, Known::Value(members)) if members.is_empty() => return None,
        (None, Known::Value(members)) => format!("the cluster still lists {}", list(members)),
        (None, Known::Unknown(why)) => format!("the members of the cluster are unknown ({why})"),
    };
    let rule = format!("the PVCs of {pod} are deleted only if the other members have all data");
    Some(Rule::CopyKept.unknown(why).requirement(rule))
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
        found.extend(check_deletion(situation, pod));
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
