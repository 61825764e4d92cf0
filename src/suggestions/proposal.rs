//! Plans the commands of this program, so that none is shown that would be refused.

use jiff::Timestamp;

use super::Verdict;
use crate::analyze::facts::surroundings::around;
use crate::analyze::facts::{Row, Safe};
use crate::analyze::report::Report;
use crate::analyze::{Criteria, diff};
use crate::engine_api::AcceptedLoss;
use crate::engines;
use crate::model::{
    Code, Command, Finding, Gap, Objection, ObjectionKind, Overrides, PodName, Request, Rule,
    Severity, Snapshot, Subject, Uid, Workload, WorkloadName,
};
use crate::phrase::text;
use crate::plan::{Plan, RestartKind, Revert, RunId, StorageChange, VolumeChange};
use crate::planner::debug::DebugRequest;
use crate::planner::recreate::{self, Recreate, Selections};
use crate::planner::{
    self, Action, Candidate, Choice, Cleanup, Method, Migrate, Promote, Refusal, Restart,
    ScaleDown, ScaleUp, Situation, Strategy,
};

/// The rules whose facts are in the first lines of every report.
const SHOWN_IN_HEAD: [Rule; 2] = [Rule::Operator, Rule::Rollout];

/// Adds the command for a switchover to the reason why the primary is not safe to stop, if a
/// candidate is eligible.
pub(super) fn suggest_switchover(
    snapshot: &Snapshot,
    criteria: &Criteria,
    container: Option<&str>,
    report: &mut Report,
) {
    let Report { head, rows, .. } = report;
    let mut blockers = rows
        .iter_mut()
        .filter_map(|row| {
            if let Safe::No(all) = &mut row.safe {
                Some(all)
            } else {
                None
            }
        })
        .flatten();
    let Some(blocker) = blockers.find(|blocker| blocker.rule == Rule::Primary) else {
        return;
    };
    if !engines::by_name(&head.engine.engine).is_some_and(|engine| engine.is_verified) {
        return;
    }
    let snapshot = around(snapshot, &head.uid);
    let situation = Situation::new(&snapshot, &head.uid, container, criteria);
    // With a primary for each shard, `promote` chooses no candidate by itself.
    let Some(situation) = situation.filter(|situation| !situation.is_sharded()) else {
        return;
    };
    let candidates = planner::candidates(&situation, &Promote::default());
    if candidates.iter().flatten().any(Candidate::is_eligible) {
        let switchover = Request::Promote {
            database: head.name.clone(),
            to: None,
        };
        blocker.next = Some(Box::new(Command::plugin(&head.namespace, switchover)));
    }
}

/// Adds a note if a failover would need permissions that the user lacks, while there is time to ask
/// for them.
pub(super) fn note_forbidden_failover(
    snapshot: &Snapshot,
    criteria: &Criteria,
    container: Option<&str>,
    report: &mut Report,
) {
    if !snapshot.are_volumes_read_only && !snapshot.gaps.iter().any(Gap::needs_cluster_role) {
        return;
    }
    let snapshot = around(snapshot, &report.head.uid);
    let Some(situation) = Situation::new(&snapshot, &report.head.uid, container, criteria) else {
        return;
    };
    if let Some(objection) = planner::check_failover_permitted(&situation) {
        let sentence = "a failover would be refused with your permissions";
        add_note(report, Code::FailoverForbidden, sentence, objection);
    }
}

/// Adds a note for each rule that refuses the restart of every member. Most plans stop a member, so
/// that is worth knowing before one is needed. It asks the planner, and so covers rules that have
/// no finding of their own.
pub(super) fn note_refused_changes(
    snapshot: &Snapshot,
    criteria: &Criteria,
    container: Option<&str>,
    report: &mut Report,
) {
    let snapshot = around(snapshot, &report.head.uid);
    let Some(situation) = Situation::new(&snapshot, &report.head.uid, container, criteria) else {
        return;
    };
    let objections_to_restart = |row: &Row| {
        let restart = Restart {
            rolling: planner::select_pods(&situation, RestartKind::Member, Some(&row.pod), None),
            overrides: Overrides::default(),
        };
        rollout_objections(&situation, &restart)
    };
    let mut members = report.rows.iter().filter(|row| row.wanted).rev();
    let mut common = members.next().map_or_default(objections_to_restart);
    let is_shown = |rule: Rule| {
        let mut in_column_safe = report.rows.iter().flat_map(|row| &row.objections);
        SHOWN_IN_HEAD.contains(&rule) || in_column_safe.any(|shown| shown.rule == rule)
    };
    common.retain(|objection| {
        objection.kind == ObjectionKind::Permanent && !is_shown(objection.rule)
    });
    for row in members {
        if common.is_empty() {
            break;
        }
        let own = objections_to_restart(row);
        common.retain(|objection| own.iter().any(|other| other.rule == objection.rule));
    }

    for objection in common {
        add_note(
            report,
            Code::ChangesRefused,
            "no member can be restarted",
            objection,
        );
    }
}

/// Shows an objection as a note about the StatefulSet, after the causes.
fn add_note(report: &mut Report, code: Code, sentence: &'static str, objection: Objection) {
    let subject = Subject::Set(report.head.name.clone());
    let mut note = Finding::sentence(Severity::Note, code, subject, sentence)
        .evidence(objection.reason)
        .why(objection.requirement);
    if let Some(fix) = objection.fix {
        note = note.option(fix, None);
    }
    let after_causes = report.causes().count();
    report.findings.insert(after_causes, note.into());
}

/// The objection whose fix leads past an obstacle: its own, or one that opens another way.
fn with_fix<'o>(obstacle: &'o Objection, objections: &'o [Objection]) -> &'o Objection {
    if obstacle.fix.is_some() {
        return obstacle;
    }
    let is_open = |one: &&Objection| one.rule == Rule::OwnPod && one.fix.is_some();
    objections.iter().find(is_open).unwrap_or(obstacle)
}

/// Plans commands for one StatefulSet of a snapshot.
pub(super) struct Proposals<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) criteria: &'a Criteria,
    pub(super) container: Option<&'a str>,
    pub(super) set: &'a Uid,
}

impl Proposals<'_> {
    /// Plans a proposal. An override is the user's decision after reading the refusal, so none is
    /// suggested.
    pub(super) fn plan(&self, proposal: &Request) -> Verdict {
        match self.objections(proposal) {
            Some(objections) => self.judge(proposal.name(), &objections),
            None => Verdict::Needless,
        }
    }

    /// The same for an option that names the risk itself: what can be overridden does not count.
    pub(super) fn plan_with_overrides(&self, proposal: &Request) -> Verdict {
        let Some(mut objections) = self.objections(proposal) else {
            return Verdict::Needless;
        };
        objections.retain(|one| !one.can_be_overridden());
        self.judge(proposal.name(), &objections)
    }

    fn judge(&self, command: &str, objections: &[Objection]) -> Verdict {
        match (
            objections.iter().find(|one| !one.can_be_overridden()),
            objections.first(),
        ) {
            (Some(obstacle), _) => Verdict::Withheld(text!(
                "`{command}` refuses that now: {}{}",
                obstacle.reason,
                self.way_past(with_fix(obstacle, objections), &[])
            )),
            (None, Some(first)) => Verdict::Withheld(text!(
                "`{command}` refuses that without an override: {}",
                first.reason
            )),
            (None, None) => Verdict::Safe,
        }
    }

    /// Plans a recreation, apart from the other controllers and selectors of the namespace.
    pub(super) fn plan_recreation(&self, input: &diff::Input<'_>, set: &Workload) -> Verdict {
        let key = (set.meta.namespace.clone(), set.meta.name.clone());
        let (Some(situation), Some(old_spec), Some((new, new_spec)), false) = (
            self.situation(self.set),
            input.specs.get(&key),
            input.written.set(&set.meta.name),
            input.is_report,
        ) else {
            return Verdict::Safe;
        };
        let request = Recreate {
            manifests: input.written,
            old_spec,
            new,
            new_spec,
            namespace: &Selections::default(),
            competitors: &[],
            overrides: &Overrides::default(),
            unverified: false,
        };
        match recreate::decide(&situation, &request) {
            Ok(_) => Verdict::Safe,
            Err(refusal) => self.judge("recreate", &refusal.objections),
        }
    }

    fn situation(&self, set: &Uid) -> Option<Situation<'_>> {
        Situation::new(self.snapshot, set, self.container, self.criteria)
    }

    /// The return to a revision, and its name. A snapshot has no revisions, only their images.
    fn revert(&self, set: &WorkloadName, word: &str) -> (Revert, String) {
        let mut name = word.to_owned();
        let mut images = Vec::new();
        for pod in &self.snapshot.pods {
            if pod.revision() == Some(word) {
                images.extend(pod.containers.iter().map(|own| own.image.clone()));
            }
            let is_member = pod
                .meta
                .controller()
                .is_some_and(|owner| owner.uid == *self.set);
            for earlier in &self.snapshot.last_changes {
                if is_member
                    && earlier.pod_uid == pod.meta.uid
                    && earlier.number.to_string() == word
                {
                    name.clone_from(&earlier.revision);
                    images.extend(earlier.images.values().cloned());
                }
            }
        }
        let revert = Revert {
            set: set.clone(),
            images,
            passed: Vec::new(),
            from: None,
        };
        (revert, name)
    }

    /// The reasons against other volumes for all members of a StatefulSet.
    fn storage_objections(
        &self,
        set: &Workload,
        kind: RestartKind,
        volume: &VolumeChange,
    ) -> Option<Vec<Objection>> {
        let situation = self.situation(&set.meta.uid)?;
        let mut restart = Restart {
            rolling: planner::select_pods(&situation, kind, None, None),
            overrides: Overrides::default(),
        };
        restart.rolling.storage = Some(StorageChange::new(set.name(), volume.clone()));
        let actions = match planner::outline(&situation, &restart) {
            Ok(schedule) if kind == RestartKind::Migration => schedule.actions,
            Ok(_) => Vec::new(),
            Err(refusal) => return Some(refusal.objections),
        };

        let mut objections = Vec::new();
        let mut is_demoted_first = false;
        for action in &actions {
            if let Action::Restart { pod, .. } = action {
                let request = Migrate {
                    volume: Some(volume.clone()),
                    may_stay: true,
                    is_demoted_first,
                    ..Migrate::default()
                };
                objections.extend(migration_objections(
                    &situation,
                    pod,
                    &request,
                    self.snapshot.taken_at,
                ));
            }
            is_demoted_first = matches!(action, Action::Switchover { .. });
        }
        Some(objections)
    }

    /// The reasons against the member that a switchover names. [`Self::objections`] leaves this
    /// out, because the `promote` of a finding must only repair.
    pub(super) fn switchover_objections(&self, proposal: &Request) -> Option<Vec<Objection>> {
        let Request::Promote { to: Some(to), .. } = proposal else {
            return None;
        };
        let request = Promote {
            may_exchange: true,
            ..Promote::default()
        };
        let own = self.situation(self.set)?;
        let situation = self.situation(&planner::promoted_set(&own, &request).meta.uid)?;
        match planner::candidates(&situation, &request) {
            Ok(all) => Some(all.into_iter().find(|one| one.row.pod == *to)?.objections),
            Err(refusal) => Some(refusal.objections),
        }
    }

    /// The reasons against a proposal; `None` if it does not apply to any member.
    pub(super) fn objections(&self, proposal: &Request) -> Option<Vec<Objection>> {
        let situation = self.situation(self.set)?;
        let (id, now) = (RunId(String::new()), self.snapshot.taken_at);
        let promoted = |request: &Promote| {
            self.situation(&planner::promoted_set(&situation, request).meta.uid)
        };
        let last_promoted = self.snapshot.last_promoted.get(self.set).cloned();
        let of_member = |pod: &PodName| self.situation(&situation.set_of(pod.as_str()).meta.uid);
        let migration =
            |pod, request| Some(migration_objections(&of_member(pod)?, pod, &request, now));
        match proposal {
            Request::Adopt {
                pod,
                from,
                from_namespace,
                chown: _,
            } => {
                let namespace = from_namespace.as_ref().unwrap_or(situation.namespace());
                Some(planner::adopt::check_suggestion(
                    &of_member(pod)?,
                    pod,
                    from,
                    namespace,
                ))
            }
            Request::Migrate(pod) => migration(pod, Migrate::default()),
            Request::Rebuild(pod) => migration(
                pod,
                Migrate {
                    strategy: Strategy::Rebuild,
                    may_stay: true,
                    ..Migrate::default()
                },
            ),
            // Only a journal or the whole spec of a container could object, and a snapshot has
            // neither.
            Request::Resume(_)
            | Request::Undo(_)
            | Request::Abandon(_)
            | Request::EndPause(_)
            | Request::ResizeMemory { .. } => Some(Vec::new()),
            // A cleanup is not urgent: its command tells the user to wait.
            Request::Cleanup(_) => {
                let objections =
                    objections_to(planner::cleanup(&situation, &Cleanup::default(), id, now));
                Some(
                    objections
                        .into_iter()
                        .filter(|one| one.kind != ObjectionKind::Transient)
                        .collect(),
                )
            }
            Request::ScaleDown { replicas, .. } => {
                let request = ScaleDown {
                    to: *replicas,
                    to_zero: false,
                    delete_pvcs: false,
                    overrides: Overrides::default(),
                    step_timeout: None,
                    throttle: None,
                };
                Some(objections_to(planner::scale_down(
                    &situation, &request, id, now,
                )))
            }
            Request::ScaleUp { replicas, .. } => {
                let request = ScaleUp {
                    to: *replicas,
                    delete_pvcs: false,
                    rejected: Vec::new(),
                    overrides: Overrides::default(),
                    step_timeout: None,
                    launch_settings: Vec::new(),
                };
                Some(objections_to(planner::scale_up(
                    &situation, &request, id, now,
                )))
            }
            Request::Promote { to: primary, .. } => {
                let request = Promote {
                    last_promoted,
                    may_exchange: true,
                    ..Promote::default()
                };
                let situation = promoted(&request)?;
                match planner::choose_method(&situation, primary.as_ref(), &request) {
                    Ok(Choice::Method(repair @ (Method::Repair(_) | Method::KeepPrimary(_)))) => {
                        Some(objections_to(repair.plan(&situation, &request, id, now)))
                    }
                    Ok(_) => None,
                    Err(refusal) => Some(refusal.objections),
                }
            }
            Request::Rejoin(pod) => {
                let request = Promote {
                    last_promoted,
                    rejoining: Some(pod.clone()),
                    ..Promote::default()
                };
                let situation = promoted(&request)?;
                match planner::choose_method(&situation, None, &request) {
                    Ok(Choice::Method(repair)) => {
                        Some(objections_to(repair.plan(&situation, &request, id, now)))
                    }
                    Ok(_) => None,
                    Err(refusal) => Some(refusal.objections),
                }
            }
            Request::Rollout { set, revision } => {
                let revert = revision.as_ref().map(|word| self.revert(set, word));
                let rolling = planner::select_pods(&situation, RestartKind::Rollout, None, revert);
                Some(rollout_objections(
                    &situation,
                    &Restart {
                        rolling,
                        overrides: Overrides::default(),
                    },
                ))
            }
            Request::Resize {
                set: name,
                bytes,
                template,
            } => {
                let set = situation.statefulsets().find(|set| set.name() == *name)?;
                let volume = VolumeChange {
                    template: claim_template(set, template.as_ref())?,
                    others: Vec::new(),
                    bytes: Some(*bytes),
                    class: None,
                    access_mode: None,
                };
                self.storage_objections(set, RestartKind::Expansion, &volume)
            }
            Request::MigrateVolumes {
                set: name,
                class,
                bytes,
                template,
            } => {
                let set = situation.statefulsets().find(|set| set.name() == *name)?;
                let volume = VolumeChange {
                    template: claim_template(set, template.as_ref())?,
                    others: Vec::new(),
                    bytes: *bytes,
                    class: class.clone(),
                    access_mode: None,
                };
                self.storage_objections(set, RestartKind::Migration, &volume)
            }
            // The lack of a copy must not hide the only cure. The command then shows another
            // backup.
            Request::Debug { pod, .. } => {
                let request = DebugRequest::default();
                Some(objections_to(planner::debug::plan(
                    &of_member(pod)?,
                    pod,
                    &request,
                    id,
                    now,
                )))
            }
            Request::Restart { pod, .. } => {
                let kind = match pod {
                    Some(_) => RestartKind::Member,
                    None => RestartKind::Database,
                };
                let restart = Restart {
                    rolling: planner::select_pods(&situation, kind, pod.as_ref(), None),
                    overrides: Overrides::default(),
                };
                Some(rollout_objections(&situation, &restart))
            }
            Request::FreezeRollout(_) => {
                let rolling = planner::select_pods(&situation, RestartKind::Canary, None, None);
                Some(rollout_objections(
                    &situation,
                    &Restart {
                        rolling,
                        overrides: Overrides::default(),
                    },
                ))
            }
            // The plan itself needs the data loss, which only the command measures.
            Request::Failover(_) => {
                let request = Promote {
                    failover: Some(AcceptedLoss::Confirm),
                    last_promoted,
                    may_exchange: true,
                    ..Promote::default()
                };
                // The command waits for them, and then has the answers that are missing now.
                if !planner::restarting_replicas(&promoted(&request)?, &request).is_empty() {
                    return Some(Vec::new());
                }
                if let Ok(Choice::Method(method)) =
                    planner::choose_method(&situation, None, &request)
                {
                    return Some(method.objections(&situation, &request));
                }
                match planner::candidates(&promoted(&request)?, &request) {
                    Ok(candidates) => candidates.into_iter().next().map(|best| best.objections),
                    Err(refusal) => Some(refusal.objections),
                }
            }
        }
    }
}

/// The `volumeClaimTemplate` that was named, or else the only one.
fn claim_template(set: &Workload, named: Option<&String>) -> Option<String> {
    Some(named.unwrap_or(&set.claim_templates.first()?.name).clone())
}

fn rollout_objections(situation: &Situation<'_>, restart: &Restart) -> Vec<Objection> {
    planner::outline(situation, restart)
        .err()
        .map_or_default(|refusal| refusal.objections)
}

fn migration_objections(
    situation: &Situation<'_>,
    pod: &PodName,
    request: &Migrate,
    now: Timestamp,
) -> Vec<Objection> {
    let id = RunId(String::new());
    objections_to(planner::migrate(situation, pod, request, id, now))
}

fn objections_to(plan: Result<Plan, Refusal>) -> Vec<Objection> {
    let verified = plan.and_then(|plan| planner::require_verified_engine(plan, false));
    verified.err().map_or_default(|refusal| refusal.objections)
}
