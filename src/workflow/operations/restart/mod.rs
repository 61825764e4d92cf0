//! `restart` and `rollout`: replace the pods of a database in the order of roles. A change of all
//! volumes goes the same way.

mod actions;
mod findings;
mod outline;
mod rolling;

use std::time::Duration;

use tokio::time::Instant;

use self::findings::{Revisions, broken_pods, find_revision, read_revisions, template_changes};
use self::rolling::Rolling;
use crate::collect::{Diagnostics, Keep, read_diagnostics};
use crate::execute::Interrupt;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{ClaimPolicy, Objection, Snapshot};
use crate::plan::{Consent, Plan, RestartKind, RollingRestart, StorageChange, WorkloadRef};
use crate::planner::{self, Restart, Situation, select_pods};
use crate::workflow::reader::{Reader, keep_planned_sets};
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Target, Wanted};

/// How long the controllers may take to follow a recreated StatefulSet.
const SETTLE_TIME: Duration = Duration::from_secs(60);

/// Restarts all members of a database, or one.
pub(crate) async fn restart(runner: Runner<'_>, name: &Name) -> Result<(), Failure> {
    let target = runner.find(name, Wanted::Either).await?.present()?;
    let member = target.member.as_ref();
    let kind = if member.is_some() {
        RestartKind::Member
    } else {
        RestartKind::Database
    };
    let select = |situation: &Situation<'_>, _: &Revisions| {
        let rolling = select_pods(situation, kind, member, None);
        if let Some(member) = member
            && rolling.pods.is_empty()
        {
            return Err(Failure::new(
                FailureKind::Usage,
                format!("pod/{member} not found"),
            ));
        }
        Ok(rolling)
    };
    Box::pin(start(runner, &target, kind, select)).await
}

/// How far a rollout goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// It only sets `OnDelete`.
    Hold,
    Canary,
    All,
}

/// Applies the template of a database, or an earlier `revision`, to its outdated pods.
pub(crate) async fn rollout(
    runner: Runner<'_>,
    name: &Name,
    extent: Extent,
    revision: Option<&str>,
) -> Result<(), Failure> {
    let target = runner.find_whole(name).await?;
    let kind = if extent == Extent::All {
        RestartKind::Rollout
    } else {
        RestartKind::Canary
    };
    let select = |situation: &Situation<'_>, revisions: &Revisions| {
        let revert = match revision {
            Some(word) => Some(find_revision(revisions, &target.name, word)?),
            None => None,
        };
        let mut rolling = select_pods(situation, kind, None, revert);
        if extent == Extent::Hold {
            rolling.pods.clear();
        }
        Ok(rolling)
    };
    Box::pin(start(runner, &target, kind, select)).await
}

/// Changes the volumes of all members of a StatefulSet, and then its template.
pub(super) async fn change_storage(
    runner: Runner<'_>,
    target: &Target,
    kind: RestartKind,
    storage: StorageChange,
) -> Result<(), Failure> {
    let select = |situation: &Situation<'_>, _: &Revisions| {
        Ok(RollingRestart {
            storage: Some(storage),
            ..select_pods(situation, kind, None, None)
        })
    };
    Box::pin(start(runner, target, kind, select)).await
}

/// Fails if [`change_storage`] would be refused now, and shows nothing otherwise.
pub(super) async fn check_storage(
    runner: Runner<'_>,
    target: &Target,
    kind: RestartKind,
    storage: StorageChange,
) -> Result<(), Failure> {
    let reader = &runner.reader_for(target);
    let snapshot = reader.read().await?;
    let restart = Restart {
        rolling: RollingRestart {
            storage: Some(storage),
            ..select_pods(&reader.situation(&snapshot)?, kind, None, None)
        },
        overrides: runner.settings.overrides(),
    };
    let rolling = Rolling {
        runner,
        reader,
        restart,
        consent: None,
    };
    let journals = runner.journals(WorkloadRef::of(target.set()?)).await;
    rolling.check(&snapshot, &journals).await
}

/// Reads the database, lets `select` choose the pods, and replaces them.
async fn start(
    runner: Runner<'_>,
    target: &Target,
    kind: RestartKind,
    select: impl FnOnce(&Situation<'_>, &Revisions) -> Result<RollingRestart, Failure>,
) -> Result<(), Failure> {
    let cluster = runner.cluster;
    let reader = &runner.reader_for(target);
    let sets: Vec<_> = target.sets.iter().map(WorkloadRef::of).collect();
    let mut journals = runner.journals(sets[0].clone()).await;
    journals.include(sets.clone());
    runner.ensure_no_unfinished_run(&journals, None).await?;

    let revisions = if kind.is_rollout() {
        read_revisions(cluster, &sets).await
    } else {
        Ok(Vec::new())
    };
    let mut collected = Box::pin(reader.collect()).await?;
    let (scope, criteria) = (&reader.request().scope, &reader.queries.criteria());
    read_diagnostics(
        cluster,
        scope,
        criteria,
        Diagnostics::WithOutput,
        Keep::Nothing,
        &mut collected,
    )
    .await?;
    let snapshot = collected.snapshot;

    let situation = reader.situation(&snapshot)?;
    let mut rolling = RollingRestart {
        step_timeout: runner.settings.step_timeout,
        ..select(&situation, &revisions)?
    };
    let changes = template_changes(&snapshot, &rolling, &revisions);
    rolling.changes_startup = changes.iter().any(|(_, changes_startup)| *changes_startup);
    if !situation.is_ready() {
        let runs = journals.runs().await?;
        rolling.last_promoted = runs
            .last_promotion()
            .and_then(|run| run.plan.new_primary())
            .cloned();
    }

    let restart = Restart {
        rolling,
        overrides: runner.settings.overrides(),
    };
    let mut findings = broken_pods(cluster, &situation, &snapshot).await;
    findings.extend(changes.into_iter().map(|(text, _)| text));
    let rolling = Rolling {
        runner,
        reader,
        restart,
        consent: None,
    };
    Box::pin(rolling.run(snapshot, findings, &mut journals, &Interrupt::default())).await
}

/// Continues the rolling restart that a finished run is a part of, with the flags of that run.
pub(super) async fn resume(
    runner: Runner<'_>,
    consent: Option<Consent>,
    plan: &Plan,
    rolling: &RollingRestart,
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let name = rolling
        .storage
        .as_ref()
        .map_or(&plan.workload.name, |storage| &storage.set)
        .clone();
    if plan.statefulsets().all(|set| set.name != name) {
        return Err(Failure::new(
            FailureKind::Refused,
            format!("run {} refers to another database", plan.id),
        ));
    }

    let mut settings = runner.settings.continuing(plan);
    let shown = plan
        .accepted
        .iter()
        .filter_map(|accepted| accepted.rule.allow());
    settings.allow.extend(shown);
    let runner = runner.with(&settings);
    let reader = &runner.reader(&plan.workload).named(name);
    let mut restart = Restart {
        rolling: rolling.clone(),
        overrides: settings.overrides(),
    };
    let mut snapshot = reader.read().await?;
    if plan.is_recreation() && rolling.storage.is_none() {
        let _progress = runner.context.ui.progress("waiting for the controllers");
        snapshot = Box::pin(settle(reader, snapshot, &mut restart)).await?;
    }
    keep_planned_sets(&mut snapshot, rolling);
    let rolling = Rolling {
        runner,
        reader,
        restart,
        consent,
    };
    Box::pin(rolling.run(snapshot, Vec::new(), journals, interrupt)).await
}

/// Waits until the PDBs and Services have noticed the StatefulSet of `recreate`, and gives its
/// revision to the restart, whose plan could not know it.
async fn settle(
    reader: &Reader<'_>,
    mut snapshot: Snapshot,
    restart: &mut Restart,
) -> Result<Snapshot, Failure> {
    let deadline = Instant::now() + SETTLE_TIME;
    loop {
        let situation = reader.situation(&snapshot)?;
        let set = situation.set_of(reader.name.as_str());
        let revision = set.status.update_revision.clone();
        restart.rolling.revisions.insert(set.name(), revision);
        // The recreation changes the spec once more, to restore the retention policy. Any further
        // change is another user's, whose template was not compared.
        let own_generation = 1 + i64::from(set.when_deleted == ClaimPolicy::Delete);
        restart.rolling.changes_startup =
            restart.rolling.kind.is_rollout() && set.generation > own_generation;
        let may_pass = planner::outline(&situation, restart)
            .is_err_and(|refusal| !refusal.objections.iter().any(Objection::is_lasting));
        if !may_pass || Instant::now() >= deadline {
            return Ok(snapshot);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        snapshot = reader.read().await?;
    }
}
