//! Plans the commands of this program, so that none is shown that would be refused.

use super::command::Command;
use super::{Checker, Verdict};
use crate::analyze::Criteria;
use crate::analyze::report::{Report, Safe};
use crate::engines;
use crate::model::{Objection, ObjectionKind, Overrides, PodName, Rule, Snapshot, Uid, WorkloadName};
use crate::phrase::kubectl;
use crate::plan::{Plan, RestartKind, Revert, RunId, StorageChange, VolumeChange};
use crate::planner::{self, AcceptedLoss, Candidate, Migrate, Promote, Refusal, Restart, Situation, Strategy};
use crate::wire::parse_bytes;

/// A change by this program that a finding suggests.
pub(super) enum Proposal {
    /// `promote --failover`.
    Failover,
    /// `promote --to` the primary, or `promote` if there is none.
    Repair(Option<PodName>),
    /// `migrate`, or `rebuild`.
    Migrate(PodName, Strategy),
    /// `resize --size`, with the size in bytes and the value of `--pvc`.
    Resize(WorkloadName, u64, Option<String>),
    /// `migrate --finish`.
    Finish(PodName),
    /// `rollout`, with the StatefulSet and the revision of `--to-revision`.
    Rollout(Option<(WorkloadName, String)>),
    /// `rollout --hold`.
    Hold,
}

impl Proposal {
    fn verb(&self) -> &'static str {
        match self {
            Self::Failover => "promote --failover",
            Self::Repair(_) => "promote",
            Self::Migrate(_, Strategy::Rebuild) => "rebuild",
            Self::Migrate(..) => "migrate",
            Self::Resize(..) => "resize",
            Self::Finish(_) => "migrate --finish",
            Self::Rollout(_) | Self::Hold => "rollout",
        }
    }

    pub(super) fn of(command: &Command) -> Option<Self> {
        Some(match command.words()[1..] {
            ["promote", _, "--failover"] => Self::Failover,
            ["promote", _] => Self::Repair(None),
            ["promote", _, "--to", primary] => Self::Repair(Some(primary.into())),
            ["migrate", pod] => Self::Migrate(pod.into(), Strategy::Auto),
            ["resize", set, "--size", size] => Self::Resize(set.into(), parse_bytes(size)?, None),
            ["resize", set, "--size", size, "--pvc", name] => {
                Self::Resize(set.into(), parse_bytes(size)?, Some(name.to_owned()))
            }
            ["rebuild", pod] => Self::Migrate(pod.into(), Strategy::Rebuild),
            ["migrate", pod, "--finish"] => Self::Finish(pod.into()),
            ["rollout", _] => Self::Rollout(None),
            ["rollout", set, "--to-revision", revision] => Self::Rollout(Some((set.into(), revision.to_owned()))),
            ["rollout", _, "--hold"] => Self::Hold,
            _ => return None,
        })
    }
}

/// Adds the command for a switchover to the reason why the primary is not safe to stop, if a candidate is eligible.
pub(super) fn suggest_switchover(
    snapshot: &Snapshot,
    criteria: &Criteria,
    container: Option<&str>,
    report: &mut Report,
) {
    let Report { head, rows, .. } = report;
    let mut blockers =
        rows.iter_mut().filter_map(|row| if let Safe::No(all) = &mut row.safe { Some(all) } else { None }).flatten();
    let Some(blocker) = blockers.find(|blocker| blocker.rule == Rule::Primary) else { return };
    if !engines::by_name(&head.engine.engine).is_some_and(|engine| engine.is_verified) {
        return;
    }
    let snapshot = snapshot.around(&head.uid);
    let situation = Situation::new(&snapshot, &head.uid, container, criteria);
    let candidates = situation.and_then(|situation| planner::candidates(&situation, &Promote::default()).ok());
    if candidates.iter().flatten().any(Candidate::is_eligible) {
        blocker.next = Some(kubectl("stateful promote {} -n {}", &[&head.name, &head.namespace]));
    }
}

impl Checker<'_> {
    /// Plans a proposal. An override is the user's decision after reading the refusal, so none is suggested.
    pub(super) fn plan(&self, proposal: &Proposal) -> Verdict {
        let Some(objections) = self.objections(proposal) else { return Verdict::Needless };
        match (objections.iter().find(|one| !one.can_be_overridden()), objections.first()) {
            (Some(Objection { measured, hint, .. }), _) => {
                let hint = hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
                Verdict::Withheld(format!("not with this plugin now: {measured}{hint}"))
            }
            (None, Some(first)) => {
                Verdict::Withheld(format!("`{}` refuses that without an override: {}", proposal.verb(), first.measured))
            }
            (None, None) => Verdict::Safe,
        }
    }

    fn situation(&self, set: &Uid) -> Option<Situation<'_>> {
        Situation::new(self.snapshot, set, self.container, self.criteria)
    }

    /// The reasons against a proposal; `None` if it does not apply to any member.
    fn objections(&self, proposal: &Proposal) -> Option<Vec<Objection>> {
        let situation = self.situation(self.set)?;
        let (id, now) = (RunId(String::new()), self.snapshot.taken_at);
        let promoted = |request: &Promote| self.situation(&planner::promoted_set(&situation, request).meta.uid);
        let last_promoted = self.snapshot.last_promoted.get(self.set).cloned();
        let of_member = |pod: &PodName| self.situation(&situation.set_of(pod.as_str()).meta.uid);
        match proposal {
            Proposal::Migrate(pod, strategy) => {
                let request =
                    Migrate { strategy: *strategy, may_stay: *strategy == Strategy::Rebuild, ..Migrate::default() };
                Some(objections_to(planner::migrate(&of_member(pod)?, pod, &request, id, now)))
            }
            // A cleanup is not urgent: its command tells the user to wait.
            Proposal::Finish(pod) => {
                let objections = objections_to(planner::finish(&of_member(pod)?, pod, &Overrides::default(), id, now));
                Some(objections.into_iter().filter(|one| one.kind != ObjectionKind::Transient).collect())
            }
            Proposal::Repair(primary) => {
                let request = Promote { last_promoted, ..Promote::default() };
                let situation = promoted(&request)?;
                let members =
                    situation.statefulsets().flat_map(|set| set.ordinals().map(|ordinal| set.pod_name(ordinal)));
                let choices = members.filter(|member| primary.as_ref().is_none_or(|primary| primary == member));
                let plans = choices
                    .filter_map(|to| planner::repair(&situation, &to, &request, None, id.clone(), now).transpose());
                plans.map(objections_to).min_by_key(Vec::len)
            }
            Proposal::Rollout(revert) => {
                // A snapshot has no revisions, but the pods have their images.
                let revert = revert.clone().map(|(set, to)| {
                    let pod = self.snapshot.pods.iter().find(|pod| pod.revision() == Some(&to));
                    let images = pod.iter().flat_map(|pod| &pod.containers).map(|one| one.image.clone()).collect();
                    (Revert { set, images, passed: Vec::new(), from: None }, to)
                });
                let rolling = planner::select_pods(&situation, RestartKind::Rollout, None, revert);
                Some(rollout_objections(&situation, &Restart { rolling, overrides: Overrides::default() }))
            }
            Proposal::Resize(name, bytes, template) => {
                let set = situation.statefulsets().find(|set| set.name() == *name)?;
                let (situation, template) = (
                    self.situation(&set.meta.uid)?,
                    template.as_ref().unwrap_or(&set.claim_templates.first()?.name).clone(),
                );
                let mut rolling = planner::select_pods(&situation, RestartKind::Expansion, None, None);
                rolling.storage =
                    Some(StorageChange::new(set.name(), VolumeChange { template, bytes: Some(*bytes), class: None }));
                Some(rollout_objections(&situation, &Restart { rolling, overrides: Overrides::default() }))
            }
            Proposal::Hold => {
                let rolling = planner::select_pods(&situation, RestartKind::Canary, None, None);
                Some(rollout_objections(&situation, &Restart { rolling, overrides: Overrides::default() }))
            }
            // The plan itself needs the data loss, which only the command measures.
            Proposal::Failover => {
                let request = Promote { failover: Some(AcceptedLoss::Confirm), last_promoted, ..Promote::default() };
                match planner::candidates(&promoted(&request)?, &request) {
                    Ok(candidates) => candidates.into_iter().next().map(|best| best.objections),
                    Err(refusal) => Some(refusal.objections),
                }
            }
        }
    }
}

fn rollout_objections(situation: &Situation<'_>, restart: &Restart) -> Vec<Objection> {
    planner::outline(situation, restart).err().map(|refusal| refusal.objections).unwrap_or_default()
}

fn objections_to(plan: Result<Plan, Refusal>) -> Vec<Objection> {
    let verified = plan.and_then(|plan| planner::require_verified_engine(plan, false));
    verified.err().map(|refusal| refusal.objections).unwrap_or_default()
}
