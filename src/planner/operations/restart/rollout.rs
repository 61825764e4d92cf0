//! The revisions of a rolling restart, and the `OnDelete` that keeps the controller from replacing
//! pods in its own order.
//! <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#update-strategies>

use itertools::Itertools;
use jiff::Timestamp;

use super::Restart;
use crate::analyze::facts::upgrade::{Servers, short_image, working_pods};
use crate::analyze::facts::{Head, PodState, Row};
use crate::engine_api::Compatibility;
use crate::engine_api::upgrade::is_same_image;
use crate::engines;
use crate::model::{
    ContainerSpec, Objection, ObjectionKind, Phase, Pod, PodName, Rule, STRATEGY_ANNOTATION,
    UpdateStrategy, Workload, image_base,
};
use crate::phrase::{Text, kubectl, list, text};
use crate::plan::{
    self, AppliedWhen, Check, Effect, Goal, OnFailure, Plan, RestartKind, RunId, SetHas, Step,
    Timeout, Undo, When, WorkloadRef,
};
use crate::planner::Situation;

/// The timeout for the controller to observe a change.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// The revision that the pods of a StatefulSet are to get; `None` if it has joined the database
/// since.
fn target<'r>(restart: &'r Restart, set: &Workload) -> Option<&'r String> {
    restart.rolling.revisions.get(&set.name())
}

/// Whether only the answer of a repaired replica has added a StatefulSet to the database. Its
/// revisions do not concern this rollout.
fn is_newly_linked(restart: &Restart, set: &Workload) -> bool {
    target(restart, set).is_none()
        && set
            .database
            .as_ref()
            .is_some_and(|database| database.is_inferred)
}

/// Whether the template of a StatefulSet is still to be replaced.
fn is_reverted(restart: &Restart, set: &Workload) -> bool {
    restart
        .rolling
        .revert
        .as_ref()
        .is_some_and(|revert| revert.from.as_ref() == Some(&set.status.update_revision))
}

fn rows_of<'s>(situation: &'s Situation<'_>, set: &'s Workload) -> impl Iterator<Item = &'s Row> {
    situation
        .rows()
        .filter(|row| row.wanted && set.ordinal_of(row.pod.as_str()).is_some())
}

/// The StatefulSets whose controller would replace pods by itself: now, or with `--hold` after the
/// next change.
pub(super) fn unfrozen<'a>(situation: &Situation<'a>, restart: &Restart) -> Vec<&'a Workload> {
    if !restart.rolling.kind.is_rollout() {
        return Vec::new();
    }
    let has_work = |set: &Workload| {
        let is_outdated =
            |row: &Row| row.revision.is_some() && row.revision.as_ref() != target(restart, set);
        (restart.rolling.kind == RestartKind::Canary && restart.rolling.pods.is_empty())
            || is_reverted(restart, set)
            || rows_of(situation, set).any(is_outdated)
    };
    let needs_freeze = |set: &&Workload| {
        set.update != UpdateStrategy::OnDelete && !is_newly_linked(restart, set) && has_work(set)
    };
    situation.statefulsets().filter(needs_freeze).collect()
}

pub(in crate::planner) fn freeze_step(set: &Workload, frozen: bool) -> Step {
    let set = WorkloadRef::of(set);
    let effect = |frozen| Effect::FreezeRollout {
        set: set.clone(),
        frozen,
    };
    let check = |frozen| {
        Check::Set(SetHas::Freeze {
            set: set.clone(),
            frozen,
        })
    };
    let (undo, requires) = if frozen {
        (
            Undo::by(
                effect(false),
                AppliedWhen::Observed(check(false)),
                Vec::new(),
            ),
            Vec::new(),
        )
    } else {
        (
            Undo::not_needed("no pod restarts"),
            vec![Check::Set(SetHas::UpdatedPods(set.clone()))],
        )
    };
    Step {
        requires,
        ..Step::observed(effect(frozen), check(frozen), undo, TIMEOUT)
    }
}

/// The steps before the first pod is replaced.
pub(super) fn freeze_steps(situation: &Situation<'_>, restart: &Restart) -> Vec<Step> {
    let revert = |workload: &Workload| {
        let set = WorkloadRef::of(workload);
        let from = workload.status.update_revision.clone();
        let to = target(restart, workload)?.clone();
        let done = Check::Set(SetHas::Revision {
            set: set.clone(),
            revision: to.clone(),
        });
        let undo = Undo::NotNeeded {
            why: format!("no pod restarts, and revision {from} is kept"),
        };
        let step = Step::observed(Effect::SetTemplate { set, from, to }, done, undo, TIMEOUT);
        Some(Step {
            when: When::UnlessApplied,
            ..step
        })
    };
    let reverts = situation
        .statefulsets()
        .filter(|set| is_reverted(restart, set))
        .filter_map(revert);
    unfrozen(situation, restart)
        .into_iter()
        .map(|set| freeze_step(set, true))
        .chain(reverts)
        .collect()
}

/// The steps after the last pod is replaced.
pub(super) fn release_steps(situation: &Situation<'_>, restart: &Restart) -> Vec<Step> {
    if restart.rolling.kind != RestartKind::Rollout {
        return Vec::new();
    }
    let unfrozen = unfrozen(situation, restart);
    let is_frozen = |set: &&Workload| {
        set.meta.annotations.contains_key(STRATEGY_ANNOTATION) || unfrozen.contains(set)
    };
    situation
        .statefulsets()
        .filter(is_frozen)
        .map(|set| freeze_step(set, false))
        .collect()
}

/// Plans the rollout freeze or its end.
pub(super) fn plan(
    situation: &Situation<'_>,
    restart: &Restart,
    frozen: bool,
    id: RunId,
    now: Timestamp,
) -> Plan {
    let steps = if frozen {
        freeze_steps(situation, restart)
    } else {
        release_steps(situation, restart)
    };
    let mut notes = Vec::new();
    if frozen
        && restart.rolling.revert.is_some()
        && let Some(owner) = &situation.database.head.owner
    {
        notes.push(text!(
            "{} still has the other template: correct it there, too",
            owner.title
        ));
    }

    let on_failure = if frozen {
        OnFailure::Stop
    } else {
        OnFailure::Close
    };
    Plan {
        notes,
        ..situation.plan(id, now, Goal::Rollout { frozen }, Vec::new())
    }
    .with_phases([plan::Phase {
        on_failure,
        ..plan::Phase::of(steps)
    }])
}

/// The reasons why pods would get another revision than planned, or be replaced by others.
pub(super) fn objections(situation: &Situation<'_>, restart: &Restart) -> Vec<Objection> {
    let unfrozen = unfrozen(situation, restart);
    let of_set = |(set, head): &(&Workload, Head)| {
        let refuse = |rule: Rule, kind, reason: &str, limit: &str| {
            Some(
                rule.objection(kind, format!("{} {reason}", set.display()))
                    .requirement(limit),
            )
        };
        let revision = &set.status.update_revision;
        if !set.is_observed() || revision.is_empty() {
            let reason = "has a change that its controller has not observed";
            return refuse(
                Rule::NotObserved,
                ObjectionKind::Transient,
                reason,
                "the revision of new pods must be known",
            );
        }
        if Some(revision) != target(restart, set) && !is_reverted(restart, set) {
            // A pod gets the template of the moment at which it is created.
            let has_it: Vec<_> = rows_of(situation, set)
                .filter(|row| row.revision.as_ref() == Some(revision))
                .map(|row| &row.pod)
                .collect();
            let reached = if has_it.is_empty() {
                String::new()
            } else {
                format!("; that revision has reached {}", list(&has_it))
            };
            let reason = format!(
                "was changed to revision {revision} by another user or controller{reached}"
            );
            let hint = text!("continue with {}", situation.command("rollout", ""));
            return Some(
                refuse(
                    Rule::Changed,
                    ObjectionKind::Permanent,
                    &reason,
                    "pods are replaced only for the planned revision",
                )?
                .fix(hint),
            );
        }
        if let UpdateStrategy::Other(name) = &set.update {
            let rule = "it is unknown when its controller replaces pods";
            return refuse(
                Rule::Rollout,
                ObjectionKind::Permanent,
                &format!("has update strategy {name}"),
                rule,
            );
        }
        let owner = head
            .owner
            .as_ref()
            .filter(|owner| owner.is_gitops && owner.reverts);
        if let Some(owner) = owner
            && (unfrozen.contains(set) || is_reverted(restart, set))
        {
            let rule = "if it reverts the StatefulSet, the controller replaces pods from the \
                        highest ordinal";
            let source = owner.instead.as_deref().unwrap_or("its source");
            let objection = refuse(
                Rule::Gitops,
                ObjectionKind::Permanent,
                &format!("is managed by {}", owner.title),
                rule,
            )?;
            let hint = format!(
                "set updateStrategy OnDelete and the template in {source}, or suspend its \
                 synchronization"
            );
            return Some(objection.fix(hint));
        }
        check_same_revision(situation, restart, set)
    };
    situation
        .sets
        .iter()
        .filter(|(set, _)| !is_newly_linked(restart, set))
        .filter_map(of_set)
        .chain(check_downgrade(situation, restart))
        .chain(
            situation
                .statefulsets()
                .filter_map(|set| check_data(situation, restart, set)),
        )
        .collect()
}

/// Refuses a template whose server cannot open the data.
fn check_data(situation: &Situation<'_>, restart: &Restart, set: &Workload) -> Option<Objection> {
    let mut rows = rows_of(situation, set);
    if !restart.rolling.kind.is_rollout()
        || !rows.any(|row| restart.is_pending(situation, &row.pod))
    {
        return None;
    }
    let pods = situation.snapshot.pods_of(&[set]);
    let servers = Servers::running(situation.engine, set, &pods, &situation.topology);
    if is_reverted(restart, set) {
        let image = reverted_image(situation, restart, set)?;
        return Some(Rule::DataFiles.permanent(servers.obstacle_of_image(image)?));
    }

    let objection = Rule::DataFiles.permanent(servers.obstacle(set)?);
    let revision = working_pods(&pods, &situation.topology)
        .next()?
        .revision()?;
    let rollback = kubectl(
        "stateful rollout {} --to-revision {} -n {}",
        &[&set.meta.name, &revision, &set.meta.namespace],
    );
    Some(objection.fix(text!("go back with {}", rollback)))
}

/// The image of the server in the revision of `--to-revision`.
fn reverted_image<'r>(
    situation: &Situation<'_>,
    restart: &'r Restart,
    set: &Workload,
) -> Option<&'r str> {
    let images = &restart.rolling.revert.as_ref()?.images;
    if let [only] = &images[..] {
        return Some(only);
    }
    let server = engines::template_server(situation.engine, set)?;
    let mut images = images.iter().map(String::as_str);
    images.find(|image| image_base(image) == server.image_base())
}

/// For each StatefulSet whose pods get another image: what is unknown or final about that.
pub fn upgrade_notes(situation: &Situation<'_>, restart: &Restart) -> Vec<Text> {
    let note = |set: &Workload| {
        let image = &engines::template_server(situation.engine, set)?.image;
        let pods = situation.snapshot.pods_of(&[set]);
        let servers = Servers::running(situation.engine, set, &pods, &situation.topology);
        servers.first()?;
        let name = short_image(image);
        match servers.with_image(image) {
            Compatibility::OneWay => Some(text!("{name} converts the data: there is no way back")),
            Compatibility::Unknown(why) => {
                Some(text!("it is unknown whether {name} opens the data: {why}"))
            }
            Compatibility::Compatible | Compatibility::Incompatible(_) => None,
        }
    };
    if !restart.rolling.kind.is_rollout() || restart.rolling.revert.is_some() {
        return Vec::new();
    }
    situation.statefulsets().filter_map(note).unique().collect()
}

/// Refuses if a member has failed after another one started with the new revision. Replacing it
/// would count as a repair, and spread the cause.
pub(super) fn check_canary(situation: &Situation<'_>, restart: &Restart) -> Option<Objection> {
    // A switchover stops the old primary on purpose.
    if situation.engine.promoter.is_some() {
        return None;
    }

    let pods = || situation.rows().filter_map(|row| situation.pod(&row.pod));
    let is_canary = |pod: &&Pod| {
        pod.revision() == target(restart, situation.set_of(&pod.meta.name)).map(String::as_str)
    };
    let mut failed = pods().filter(|pod| {
        restart.rolling.kind.is_rollout()
            && restart.is_pending(situation, &pod.name())
            && !pod.is_ready()
    });
    let (failed, canary) = failed.find_map(|pod| {
        // Without a probe, a container that was already crashing is ready for a moment at each
        // start.
        let has_probe = pod
            .containers
            .iter()
            .any(|container| container.readiness_probe);
        if pod.restarts() != 0 && !has_probe {
            return None;
        }
        let created = pod.meta.created?;
        let failed_at = pod.condition("Ready")?.since?;
        let mut canaries = pods().filter(is_canary);
        Some((
            pod,
            canaries.find(|canary| {
                canary
                    .meta
                    .created
                    .is_some_and(|at| created < at && at <= failed_at)
            })?,
        ))
    })?;
    let reason = format!(
        "{} has failed since {} started with the new revision",
        failed.meta.name, canary.meta.name
    );
    let objection = Rule::Canary.transient(reason);
    Some(objection.fix(format!(
        "read the log of {}; --to-revision rolls back",
        failed.meta.name
    )))
}

/// A restart must not roll out a template, nor run beside a rollout of the controller.
fn check_same_revision(
    situation: &Situation<'_>,
    restart: &Restart,
    set: &Workload,
) -> Option<Objection> {
    let differs = |row: &&Row| {
        let is_kept = set.is_below_partition(row.ordinal);
        let next = if is_kept {
            &set.status.current_revision
        } else {
            &set.status.update_revision
        };
        let is_replaced = restart.is_pending(situation, &row.pod)
            || (set.update != UpdateStrategy::OnDelete && !is_kept);
        is_replaced
            && row
                .revision
                .as_ref()
                .is_some_and(|revision| revision != next)
    };
    let outdated: Vec<&PodName> = rows_of(situation, set)
        .filter(differs)
        .map(|row| &row.pod)
        .collect();
    if restart.rolling.kind.is_rollout() || outdated.is_empty() {
        return None;
    }

    let reason = format!(
        "the template of {} has changed since {} started",
        set.display(),
        list(&outdated)
    );
    Some(
        Rule::Rollout
            .permanent(reason)
            .requirement("a restart does not change the revision of a pod")
            .fix(text!("apply it with {}", situation.command("rollout", ""))),
    )
}

/// Refuses to replace a pod beside the controller.
pub(super) fn check_still_frozen(
    situation: &Situation<'_>,
    restart: &Restart,
) -> Option<Objection> {
    let set = *unfrozen(situation, restart).first()?;
    let reason = format!(
        "another user or controller reverted the update strategy of {}",
        set.display()
    );
    let rule = "its controller now replaces pods from the highest ordinal, without a switchover";
    Some(Rule::Rollout.permanent(reason).requirement(rule))
}

/// Refuses to return to other images if a member has started with the new ones. Many databases
/// cannot read their data after an upgrade.
fn check_downgrade(situation: &Situation<'_>, restart: &Restart) -> Option<Objection> {
    let revert = restart.rolling.revert.as_ref()?;
    if super::safety::is_only_member_down(situation, restart) {
        return None;
    }
    let set = situation
        .statefulsets()
        .find(|set| set.name() == revert.set)?;
    let has_started = |pod: &Pod, container: &ContainerSpec| {
        let mut states = pod
            .container_states
            .iter()
            .filter(|state| state.name == container.name);
        states.any(|state| {
            state.last_end.is_some() || matches!(state.now, Phase::Running { .. } | Phase::Ended(_))
        })
    };
    // An image that cannot open the data has not changed it either.
    let may_convert = |new: &ContainerSpec| {
        let mut images = revert.images.iter();
        let judged = reverted_image(situation, restart, set)
            .map(|old| situation.engine.upgrades.judge(old, None, &new.image));
        !images.any(|old| is_same_image(old, &new.image))
            && !matches!(judged, Some(Compatibility::Incompatible(_)))
    };
    let is_upgraded = |pod: &&Pod| {
        let is_server = |container: &&ContainerSpec| {
            situation
                .container(pod)
                .is_none_or(|name| name == container.name)
        };
        let mut servers = pod.containers.iter().filter(is_server);
        servers.any(|container| may_convert(container) && has_started(pod, container))
    };
    let pods = situation
        .snapshot
        .pods_of(&[set])
        .into_iter()
        .filter(|pod| pod.revision() != target(restart, set).map(String::as_str));
    let upgraded: Vec<&String> = pods.filter(is_upgraded).map(|pod| &pod.meta.name).collect();
    let reason = match upgraded[..] {
        [] => format!(
            "other images may have run with revision {}",
            list(&revert.passed)
        ),
        _ => format!("the new image has already run on {}", list(&upgraded)),
    };
    if upgraded.is_empty() && revert.passed.is_empty() {
        return None;
    }
    let rule = "the previous image must be able to read the data that the new one has written";
    Some(Rule::DataFiles.permanent(reason).requirement(rule))
}

/// The ways out if a member does not work with the new revision, and other members still have
/// another one.
pub(super) fn stuck_hint(situation: &Situation<'_>, restart: &Restart, row: &Row) -> Option<Text> {
    let set = situation.set_of(row.pod.as_str());
    let new = row
        .revision
        .as_ref()
        .filter(|revision| Some(*revision) == target(restart, set))?;
    // With OnDelete, the current revision in the status does not advance.
    let ready = rows_of(situation, set).filter(|other| other.state == PodState::Ready);
    let mut known = ready
        .filter_map(|other| other.revision.as_ref())
        .chain([&set.status.current_revision]);
    let previous = known.find(|old| *old != new && !old.is_empty())?;
    let rollback = kubectl(
        "stateful rollout {} --to-revision {} -n {}",
        &[&set.meta.name, previous, &set.meta.namespace],
    );
    Some(text!(
        "correct the template and repeat this command, or go back with {}",
        rollback
    ))
}
