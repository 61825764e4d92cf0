//! `scale-down` and `scale-up`: remove or add members, one at a time.

use std::cell::RefCell;

use crate::collect::review_volume_access;
use crate::engines;
use crate::execute::effects::pod_template;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Command, Overrides, Pod, PodName, Request, Snapshot, Workload};
use crate::phrase::{agree, few, text};
use crate::plan::{Plan, RunId, WorkloadRef};
use crate::planner::{
    ScaleDown, ScaleUp, refuse_other_pod, rejected_member, removed_members, scale_down, scale_up,
    unverified_objection,
};
use crate::workflow::runner::Runner;
use crate::workflow::runner::advice::planned_hint;
use crate::workflow::target::{Name, Target, Wanted};

/// The most members that one run adds: its journal is limited to 1 MiB.
const MAX_ADDED: u32 = 50;

/// How many members there are afterwards.
#[derive(Clone, Copy)]
pub(crate) enum Replicas {
    Exactly(u32),
    /// The difference to their present number.
    By(u32),
}

pub(crate) struct Down {
    /// `None` removes the pod that is named.
    pub(crate) replicas: Option<Replicas>,
    /// The number that the user expects now.
    pub(crate) current: Option<u32>,
    pub(crate) to_zero: bool,
    pub(crate) delete_pvcs: bool,
    pub(crate) throttle: Option<u64>,
}

fn usage(message: String) -> Failure {
    Failure::new(FailureKind::Usage, message)
}

/// Finds the StatefulSet to scale. The name of a database means the one with its replicas.
async fn find_scaled(runner: Runner<'_>, target: &Target) -> Result<Workload, Failure> {
    let several = match target.set() {
        Ok(set) => return Ok(set.clone()),
        Err(several) => several,
    };
    let reader = runner.reader_for(target);
    let snapshot = reader.read().await?;
    reader
        .situation(&snapshot)?
        .set_of_replicas()
        .cloned()
        .ok_or(several)
}

fn report_unchanged(runner: Runner<'_>, set: &Workload) {
    let message = format!(
        "{} already has {} replicas: nothing to do",
        set.name(),
        set.replicas
    );
    runner.context.nothing_to_do(&message);
}

/// The StatefulSet may have more pods than replicas, so that its user expects a change.
async fn warn_out_of_range(runner: Runner<'_>, set: &Workload) -> Result<(), Failure> {
    let only_set = Snapshot {
        workloads: vec![set.clone()],
        ..Snapshot::default()
    };
    let snapshot = runner
        .reader(&WorkloadRef::of(set))
        .read_pods(&only_set)
        .await?;
    let mut pods: Vec<PodName> = snapshot
        .pods_of(&[set])
        .into_iter()
        .map(Pod::name)
        .collect();
    pods.retain(|pod| !set.has_member(pod.as_str()));
    if !pods.is_empty() {
        runner.context.ui.warn(&text!(
            "{} {} out of range, but not deleted yet: {} shows why",
            few(&pods),
            agree(pods.len(), "is"),
            set.command("status", "")
        ));
    }
    Ok(())
}

/// The error for a number of replicas that only the other command reaches.
async fn wrong_direction(runner: Runner<'_>, set: &Workload, replicas: u32) -> Failure {
    let (from, name) = (set.replicas, set.name());
    let (comparison, request) = if replicas > from {
        (
            "more",
            Request::ScaleUp {
                set: name,
                replicas,
            },
        )
    } else {
        (
            "less",
            Request::ScaleDown {
                set: name,
                replicas,
            },
        )
    };
    let hint = text!(
        "use {}",
        Command::plugin(&set.meta.namespace, request).line()
    );
    let hint = planned_hint(&runner.reader(&WorkloadRef::of(set)), hint).await;
    usage(format!(
        "{replicas} is {comparison} than the current {from} replicas"
    ))
    .hint(hint)
}

fn scaled_by_another(replicas: u32) -> Failure {
    Failure::refused(format!(
        "another user or controller set replicas to {replicas}"
    ))
}

pub(crate) async fn down(runner: Runner<'_>, name: &Name, request: &Down) -> Result<(), Failure> {
    let target = runner.find(name, Wanted::Database).await?;
    let set = find_scaled(runner, &target).await?;
    let from = set.replicas;
    if let Some(expected) = request.current
        && expected != from
    {
        return Err(Failure::refused(format!(
            "the StatefulSet has {from} replicas, not {expected} (--current-replicas)"
        )));
    }
    let replicas = match (request.replicas, &target.member) {
        (Some(replicas), _) => replicas,
        (None, Some(_)) => Replicas::By(1),
        (None, None) => {
            let message = format!("specify how many replicas {} keeps", set.display());
            return Err(usage(message).hint("pass --replicas N or --by K"));
        }
    };
    let to = match replicas {
        Replicas::Exactly(to) => to,
        Replicas::By(by) if by <= from => from - by,
        Replicas::By(by) => {
            return Err(usage(format!(
                "--by {by} exceeds the current {from} replicas"
            )));
        }
    };
    if to > from {
        return Err(wrong_direction(runner, &set, to).await);
    }
    let reader = runner.reader(&WorkloadRef::of(&set));
    if let Some(pod) = &target.member
        && !removed_members(&set, to).contains(pod)
    {
        let snapshot = reader.clone().with_attachments(true).read().await?;
        let situation = reader.situation(&snapshot)?;
        return Err(runner.refused(refuse_other_pod(&situation, pod, to), &situation));
    }
    if to == from {
        report_unchanged(runner, &set);
        return warn_out_of_range(runner, &set).await;
    }

    let build_plan = async || {
        let snapshot = reader.read().await?;
        let plan_with = async |overrides: Overrides| {
            let situation = reader.situation(&snapshot)?;
            if situation.replicas() <= to {
                return Err(scaled_by_another(situation.replicas()));
            }
            let request = ScaleDown {
                to,
                to_zero: request.to_zero,
                delete_pvcs: request.delete_pvcs,
                overrides,
                step_timeout: runner.settings.step_timeout,
                throttle: request.throttle,
            };
            let (id, now) = runner.stamp();
            scale_down(&situation, &request, id, now)
                .map_err(|refusal| runner.refuse(refusal, &situation))
        };
        runner.plan_or_all_obstacles(plan_with).await
    };
    runner
        .plan_and_run(runner.journals(WorkloadRef::of(&set)).await, build_plan)
        .await?;
    Ok(())
}

pub(crate) async fn up(
    runner: Runner<'_>,
    name: &Name,
    replicas: Replicas,
    delete_pvcs: bool,
) -> Result<(), Failure> {
    let set = find_scaled(runner, &runner.find_whole(name).await?).await?;
    let from = set.replicas;
    let to = match replicas {
        Replicas::Exactly(to) => to,
        Replicas::By(by) => from.saturating_add(by),
    };
    match to.checked_sub(from) {
        None => {
            return Err(wrong_direction(runner, &set, to).await);
        }
        Some(0) => {
            report_unchanged(runner, &set);
            return Ok(());
        }
        Some(1..=MAX_ADDED) => {}
        Some(added) => {
            return Err(usage(format!(
                "one run adds at most {MAX_ADDED} members, not {added}"
            )));
        }
    }

    let mut request = ScaleUp {
        to,
        delete_pvcs,
        rejected: Vec::new(),
        overrides: Overrides::default(),
        step_timeout: runner.settings.step_timeout,
        launch_settings: Vec::new(),
    };
    let journals = runner.journals(WorkloadRef::of(&set)).await;
    // Each further plan has one volume less to read.
    loop {
        let planned = RefCell::new(Vec::new());
        let plan_with = async |overrides: Overrides| {
            let plan = plan_up(
                runner,
                &set,
                ScaleUp {
                    overrides,
                    ..request.clone()
                },
            )
            .await?;
            planned.borrow_mut().push(plan.id.clone());
            Ok(plan)
        };
        let build_plan = async || runner.plan_or_all_obstacles(&plan_with).await;
        let Err(failure) = runner.plan_and_run(journals.clone(), build_plan).await else {
            return Ok(());
        };
        if failure.kind != FailureKind::Stopped {
            return Err(failure);
        }
        let Some(member) = find_rejected(&journals, &planned.take()).await else {
            return Err(failure);
        };
        runner
            .context
            .ui
            .status(&format!("{member} needs new volumes; planning again"));
        request.rejected.push(member);
    }
}

async fn plan_up(
    runner: Runner<'_>,
    set: &Workload,
    mut request: ScaleUp,
) -> Result<Plan, Failure> {
    let (cluster, settings) = (runner.cluster, runner.settings);
    let reference = WorkloadRef::of(set);
    let reader = runner.reader(&reference);
    let mut snapshot = reader.read().await?;
    if !request.rejected.is_empty() {
        review_volume_access(cluster, &mut snapshot).await;
    }
    let situation = reader.situation(&snapshot)?;
    if situation.replicas() >= request.to {
        return Err(scaled_by_another(situation.replicas()));
    }

    // Read after the snapshot: if the template changes in between, the revision in the plan is
    // outdated and stops the run.
    let (engine, _) = engines::recognise(set, settings.queries.engine.as_deref());
    let template = Pod {
        containers: set.template.containers.clone(),
        ..Pod::default()
    };
    if engine.addition.needs_launch_settings()
        && let Some(server) = engines::container(
            engine,
            set,
            &template,
            settings.queries.container.as_deref(),
        )
    {
        request.launch_settings =
            pod_template::launch_settings(cluster, &reference, server.as_str()).await?;
    }
    let (id, now) = runner.stamp();
    scale_up(&situation, &request, id, now).map_err(|mut refusal| {
        // Most engines need `--unverified`. It is named together with the other objections, so that
        // the user is not refused a second time.
        if !settings.unverified && !engine.addition.is_verified {
            refusal.objections.push(unverified_objection(engine));
        }
        runner.refused(refusal, &situation)
    })
}

/// The member whose old data one of these runs has rejected.
async fn find_rejected(journals: &Journals<'_>, ids: &[RunId]) -> Option<PodName> {
    let stored = journals.runs().await.ok()?;
    let runs = stored.runs.iter().filter_map(|one| one.run.as_ref().ok());
    runs.filter(|run| ids.contains(&run.plan.id))
        .find_map(rejected_member)
        .cloned()
}
