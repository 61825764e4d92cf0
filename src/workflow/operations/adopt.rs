//! `adopt`: reads both volumes, gives the member the other one, and rebuilds its replicas.

use std::cell::RefCell;

use super::tasks::Tasks;
use crate::cluster::Cluster;
use crate::collect::Logins;
use crate::execute::Interrupt;
use crate::execute::effects::adoption::find_source;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Namespace, PodName, VolumeSource};
use crate::phrase::{kubectl, text};
use crate::plan::{Plan, Sequence, WorkloadRef, restored_claim};
use crate::planner::Migrate;
use crate::planner::adopt::{Adopt, FoundSource, Planning, login_fix, rebind_terminating};
use crate::planner::sequences::tasks::Task;
use crate::workflow::hints::{resume_hint, undo_hint};
use crate::workflow::reader::Reader;
use crate::workflow::runner::Runner;
use crate::workflow::settings::Settings;
use crate::workflow::target::{Name, Wanted};

pub(crate) struct Request {
    pub(crate) source: VolumeSource,
    /// That of the source, if it is another one.
    pub(crate) namespace: Option<Namespace>,
    pub(crate) template: Option<String>,
    pub(crate) directory: Option<String>,
    pub(crate) may_chown: bool,
    pub(crate) image: Option<String>,
}

pub(crate) async fn run(runner: Runner<'_>, name: &Name, given: Request) -> Result<(), Failure> {
    let Runner {
        context,
        cluster,
        settings,
        ..
    } = runner;
    let target = runner.find(name, Wanted::Member).await?;
    let set = WorkloadRef::of(target.set()?);
    let reader = &runner.reader(&set).with_attachments(true);
    let request = &Adopt {
        member: target.one_member()?,
        source: given.source,
        namespace: given.namespace.unwrap_or_else(|| set.namespace.clone()),
        template: given.template,
        directory: given.directory,
        may_chown: given.may_chown,
        image: given.image,
        tag: runner.stamp().0.0,
        overrides: settings.overrides(),
    };
    let journals = runner.journals(set).await;

    let plan_rebinding = async || {
        let snapshot = reader.read().await?;
        let (id, now) = runner.stamp();
        let situation = reader.situation(&snapshot)?;
        rebind_terminating(&situation, request, id, now)
            .transpose()
            .map_err(|refusal| runner.refused(refusal, &situation))
    };
    runner.ensure_no_unfinished_run(&journals, None).await?;
    if Box::pin(plan_rebinding()).await?.is_some() {
        let gone = || Failure::refused(format!("{} is no longer terminating", request.source));
        let build_plan = async || Box::pin(plan_rebinding()).await?.ok_or_else(gone);
        return Box::pin(runner.plan_and_run(journals, build_plan))
            .await
            .map(drop);
    }

    // The second plan must have the volume that was read, whatever its name leads to by then.
    let inspected = RefCell::new(None);
    let plan_inspection = async || {
        let snapshot = reader.read().await?;
        let found = find_source(cluster, &request.namespace, &request.source).await?;
        let situation = reader.situation(&snapshot)?;
        let (id, now) = runner.stamp();
        let plan = Planning::new(&situation, request, &found)
            .and_then(|planning| planning.inspection(id, now));
        inspected.replace(Some(found));
        plan.map_err(|refusal| runner.refused(refusal, &situation))
    };
    let without_snapshots = Settings {
        snapshot: false,
        ..settings.clone()
    };
    let inspecting = runner.with(&without_snapshots);
    if Box::pin(inspecting.plan_and_run(journals.clone(), plan_inspection))
        .await?
        .is_none()
    {
        return Ok(());
    }

    let inspected = inspected.take();
    let source = if let Some(FoundSource::Snapshot { snapshot, .. }) = &inspected {
        VolumeSource::Claim(restored_claim(snapshot))
    } else {
        request.source.clone()
    };
    let reports = context.records.inspections.take();
    let plan_adoption = async || {
        let snapshot = reader.read().await?;
        let found = find_source(cluster, &request.namespace, &source).await?;
        if let Some(FoundSource::Volume { uid: read, .. }) = &inspected
            && let FoundSource::Volume { uid, .. } = &found
            && uid != read
        {
            return Err(Failure::refused(format!(
                "{source} was replaced after it was read"
            )));
        }
        let situation = reader.situation(&snapshot)?;
        let (id, now) = runner.stamp();
        Planning::new(&situation, request, &found)
            .and_then(|planning| planning.adoption(&reports, id, now))
            .map_err(|refusal| runner.refused(refusal, &situation))
    };
    let done = Box::pin(runner.plan_and_run(journals, plan_adoption)).await?;

    let rejection = Box::pin(test_login(cluster, reader, &request.member)).await?;
    if let Some(plan) = &done
        && let Some(Sequence::Adoption { replicas }) = &plan.part_of
    {
        // The login may be the reason why a rebuild fails.
        if let Some(failure) = &rejection {
            context.ui.warn(&failure.message);
        }
        let journals = &mut runner.journals(plan.workload.clone()).await;
        Box::pin(rebuild_replicas(
            runner,
            plan,
            replicas,
            journals,
            &Interrupt::default(),
        ))
        .await?;
    }
    match rejection {
        Some(failure) => Err(failure),
        None => Ok(()),
    }
}

/// The failure with which `adopt` ends if the login of the pod does not work with the adopted data.
async fn test_login(
    cluster: &Cluster,
    reader: &Reader<'_>,
    member: &PodName,
) -> Result<Option<Failure>, Failure> {
    let mut snapshot = reader.read().await?;
    let request = reader.request();
    Logins::default()
        .test(cluster, &request, &reader.queries.criteria(), &mut snapshot)
        .await;

    let situation = reader.situation(&snapshot)?;
    let Some(fix) = login_fix(&situation, member) else {
        return Ok(None);
    };
    let status = kubectl(
        "stateful status {} -n {}",
        &[&reader.name, situation.namespace()],
    );
    let message = format!("the data is adopted, but {member} rejects the login of its pod");
    let failure = Failure::new(FailureKind::Stopped, message)
        .hint(fix)
        .hint(text!("{} shows the details", status));
    Ok(Some(failure))
}

/// Rebuilds the replicas after the run of `plan`. Each plan is confirmed by itself.
pub(super) async fn rebuild_replicas(
    runner: Runner<'_>,
    plan: &Plan,
    replicas: &[PodName],
    journals: &mut Journals<'_>,
    interrupt: &Interrupt,
) -> Result<(), Failure> {
    let settings = runner.settings.continuing(plan);
    let runner = runner.with(&settings);
    let mut tasks = Tasks {
        runner,
        reader: runner.reader(&plan.workload).with_attachments(true),
        request: &Migrate {
            follows_adoption: true,
            ..settings.rebuild()
        },
        queue: replicas.iter().cloned().map(Task::Rebuild).collect(),
        consent: None,
    };
    let Err(mut failure) = runner.drive(&mut tasks, journals, interrupt).await else {
        if runner.settings.applies_changes() {
            runner.context.ui.status("no replica is left to rebuild");
        }
        return Ok(());
    };

    // The exit code of a refusal would claim that nothing was changed.
    if failure.kind == FailureKind::Refused {
        failure.kind = FailureKind::Stopped;
        if failure.hints.is_empty() {
            failure = failure
                .hint(resume_hint(&journals.workload, journals.location))
                .hint(undo_hint(&journals.workload, journals.location));
        }
    }
    let cause = failure
        .cause
        .take()
        .unwrap_or_else(|| failure.message.clone());
    failure.message = text!(
        "the data is adopted, but a replica is not rebuilt: {}",
        cause
    );
    Err(failure)
}
