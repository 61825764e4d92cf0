//! `adopt`: starts a member with the data on an existing volume.

use std::cell::RefCell;
use std::collections::VecDeque;

use super::Context;
use super::change::{Change, Next, Runs, run_id, unless_interrupted};
use super::journal_args::{resume_hint, undo_hint};
use super::migrate::{Member, SETTLE_TIME, parse_member};
use super::plan_input::{PlanArgs, PlanInput, find_workload};
use crate::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES};
use crate::cluster::Cluster;
use crate::collect::Logins;
use crate::engine::data_directory::parse_path;
use crate::execute::Interrupt;
use crate::execute::effects::adoption::find_source;
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Namespace, Objection, Overrides, PodName, VolumeSource, is_name};
use crate::phrase::{kubectl, text};
use crate::plan::{Plan, Sequence, WorkloadRef, restored_claim};
use crate::planner::adopt::{Adopt, FoundSource, Planning, awaits_rebuild, login_fix};
use crate::planner::{Migrate, Strategy};

/// Arguments of `adopt`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:
  # Start db-0 with the PVC of a former release or Deployment
  kubectl stateful adopt db-0 --from pvc/data-old-0 -n shop

  # Give it a Released PV that another namespace has used
  kubectl stateful adopt db-0 --from pv/disk-7 --from-namespace old

  # Restore a snapshot
  kubectl stateful adopt db-0 --from volumesnapshot/nightly")]
pub struct Args {
    /// Member that gets the volume: name of its pod, or NAME/ORDINAL
    #[arg(value_name = "POD|NAME/ORDINAL")]
    member: String,
    /// Volume with the data: pvc/NAME, pv/NAME or volumesnapshot/NAME
    // Completion takes an argument with the ID `from` for the file of `status --from`.
    #[arg(long = "from", value_name = "KIND/NAME")]
    source: VolumeSource,
    /// Namespace of the PVC, or of the last PVC of the PV
    #[arg(long, value_name = "NAME", value_parser = parse_namespace)]
    from_namespace: Option<Namespace>,
    /// Name of the volumeClaimTemplate [default: the one with the data]
    #[arg(long, value_name = "NAME")]
    pvc: Option<String>,
    /// Data directory on the volume, if it has several
    #[arg(long, value_name = "PATH", value_parser = parse_directory)]
    directory: Option<String>,
    /// Give the files to the user of the server; helper pods run as root
    #[arg(long)]
    chown: bool,
    #[command(flatten)]
    allow: super::AllowArgs,
    #[command(flatten)]
    pub(super) plan: PlanArgs,
}

fn parse_namespace(text: &str) -> Result<Namespace, &'static str> {
    if is_name(text) {
        Ok(text.into())
    } else {
        Err("expected the name of a namespace")
    }
}

fn parse_directory(text: &str) -> Result<String, &'static str> {
    parse_path(&format!("/{text}")).ok_or("expected a path from the top of the volume")
}

/// Reads both volumes, gives the member the other one, and rebuilds its replicas.
///
/// # Errors
/// If one of these runs is refused, stops or fails.
pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let (name, ordinal) = parse_member(&args.member)?;
    let cluster = &Cluster::connect(&context.connect).await?;
    let workload = find_workload(&name, context, cluster).await?;
    let namespace = &workload.meta.namespace;
    let input = &PlanInput {
        attachments: true,
        ..args.plan.engine.plan_input(&name)
    };
    let criteria = &args.plan.engine.criteria(DEFAULT_MAX_LAG_BYTES);
    let request = &Adopt {
        member: workload.pod_name(ordinal),
        source: args.source.clone(),
        namespace: args.from_namespace.as_ref().unwrap_or(namespace).clone(),
        template: args.pvc.clone(),
        directory: args.directory.clone(),
        may_chown: args.chown,
        tag: run_id((context.now)()).0,
        overrides: args.allow.overrides(),
    };
    let member = &request.member;
    let change = args.plan.change(context, cluster);
    let without_snapshots = Change {
        snapshot: false,
        ..change
    };

    // The second plan must have the volume that was read, whatever its name leads to by then.
    let inspected = RefCell::new(None);
    let plan_inspection = async || {
        let snapshot = input.read(context, cluster, criteria).await?;
        let found = find_source(cluster, &request.namespace, &request.source).await?;
        let situation = input.situation(&snapshot, criteria)?;
        let now = (context.now)();
        let plan = Planning::new(&situation, request, &found)
            .and_then(|planning| planning.inspection(run_id(now), now));
        inspected.replace(Some(found));
        plan.map_err(|refusal| change.refusal_failure(&refusal))
    };
    Box::pin(without_snapshots.plan_and_run(
        WorkloadRef::of(&workload),
        &request.overrides,
        plan_inspection,
    ))
    .await?;
    if !change.applies_changes() {
        return Ok(());
    }

    let inspected = inspected.take();
    let source = if let Some(FoundSource::Snapshot { snapshot, .. }) = &inspected {
        VolumeSource::Claim(restored_claim(snapshot))
    } else {
        request.source.clone()
    };
    let reports = context.records.inspections.take();
    let planned: RefCell<Option<Plan>> = RefCell::new(None);
    let plan_adoption = async || {
        let snapshot = input.read(context, cluster, criteria).await?;
        let found = find_source(cluster, &request.namespace, &source).await?;
        if let Some(FoundSource::Volume { uid: read, .. }) = &inspected
            && let FoundSource::Volume { uid, .. } = &found
            && uid != read
        {
            return Err(Failure::refused(format!(
                "{source} was replaced after it was read"
            )));
        }
        let situation = input.situation(&snapshot, criteria)?;
        let now = (context.now)();
        let plan = Planning::new(&situation, request, &found)
            .and_then(|planning| planning.adoption(&reports, run_id(now), now))
            .map_err(|refusal| change.refusal_failure(&refusal))?;
        planned.replace(Some(plan.clone()));
        Ok(plan)
    };
    Box::pin(change.plan_and_run(
        WorkloadRef::of(&workload),
        &request.overrides,
        plan_adoption,
    ))
    .await?;

    let rejection = Box::pin(test_login(&change, input, criteria, member)).await?;
    if let Some(plan) = planned.take()
        && let Some(Sequence::Adoption { replicas }) = &plan.part_of
    {
        // The login may be the reason why a rebuild fails.
        if let Some(failure) = &rejection {
            context.ui.warn(&failure.message);
        }
        let journal_args = &change.args.journal_args;
        let mut journals = context
            .journals(cluster, plan.workload.clone(), journal_args)
            .await;
        let rebuilds = Rebuilds::new(&without_snapshots, &plan, replicas, args.allow.overrides());
        Box::pin(rebuilds.run(&mut journals, &Interrupt::default())).await?;
    }
    match rejection {
        Some(failure) => Err(failure),
        None => Ok(()),
    }
}

/// The failure with which `adopt` ends if the login of the pod does not work with the adopted data.
async fn test_login(
    change: &Change<'_>,
    input: &PlanInput,
    criteria: &Criteria,
    member: &PodName,
) -> Result<Option<Failure>, Failure> {
    let Change {
        context, cluster, ..
    } = *change;
    let mut snapshot = input.read(context, cluster, criteria).await?;
    let request = input.request(context, cluster, criteria)?;
    Logins::default()
        .test(cluster, &request, criteria, &mut snapshot)
        .await;

    let situation = input.situation(&snapshot, criteria)?;
    let Some(fix) = login_fix(&situation, member) else {
        return Ok(None);
    };
    let status = kubectl(
        "stateful status {} -n {}",
        &[&input.name, situation.namespace()],
    );
    let message = format!("the data is adopted, but {member} rejects the login of its pod");
    let failure = Failure::new(FailureKind::Stopped, message)
        .hint(fix)
        .hint(text!("{} shows the details", status));
    Ok(Some(failure))
}

/// The rebuilds after an adoption. Each plan is confirmed by itself.
pub(super) struct Rebuilds<'a> {
    change: &'a Change<'a>,
    input: PlanInput,
    criteria: Criteria,
    request: Migrate,
    queue: VecDeque<PodName>,
}

impl<'a> Rebuilds<'a> {
    /// `plan` is that of the run before.
    pub(super) fn new(
        change: &'a Change<'a>,
        plan: &Plan,
        replicas: &[PodName],
        overrides: Overrides,
    ) -> Self {
        let mut input = PlanInput {
            attachments: true,
            ..PlanInput::of(plan)
        };
        if let Some(timeout) = change.probe_timeout {
            input.probe_timeout = timeout.duration();
        }
        Self {
            change,
            input,
            criteria: Criteria {
                max_lag_bytes: plan.max_lag_bytes,
                engine: Some(plan.engine.clone()),
            },
            request: Migrate {
                strategy: Strategy::Rebuild,
                overrides,
                interactive: !change.args.skips_confirmation(),
                may_stay: true,
                ..Migrate::default()
            },
            queue: replicas.iter().cloned().collect(),
        }
    }

    pub(super) async fn run(
        mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<(), Failure> {
        let change = self.change;
        let Err(mut failure) = change.drive(&mut self, journals, interrupt).await else {
            if change.applies_changes() {
                change.context.ui.status("no replica is left to rebuild");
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

    /// Drops the replicas that need no rebuild any more, and selects the StatefulSet of the next.
    async fn next_replica(&mut self) -> Result<Option<PodName>, Failure> {
        if self.queue.is_empty() {
            return Ok(None);
        }
        let Change {
            context, cluster, ..
        } = *self.change;
        let input = self.input.clone();
        let snapshot = input.read(context, cluster, &self.criteria).await?;
        let situation = input.situation(&snapshot, &self.criteria)?;
        self.queue
            .retain(|replica| awaits_rebuild(&situation, replica));
        let next = self.queue.front().cloned();
        if let Some(replica) = &next {
            self.input.name = situation.set_of(replica.as_str()).name();
        }
        Ok(next)
    }
}

impl Runs for Rebuilds<'_> {
    async fn next(
        &mut self,
        journals: &mut Journals<'_>,
        interrupt: &Interrupt,
    ) -> Result<Next, Failure> {
        let Some(pod) = unless_interrupted(interrupt, self.next_replica()).await? else {
            return Ok(Next::Done);
        };
        let change = self.change;
        let member = Member {
            change,
            input: &self.input,
            criteria: &self.criteria,
            pod: &pod,
            request: &self.request,
        };
        let sequence = Sequence::Adoption {
            replicas: self.queue.clone().into(),
        };
        let plan = async || member.plan(&member.read().await?).await;
        let build_plan = async || {
            Ok(Plan {
                part_of: Some(sequence.clone()),
                ..Box::pin(unless_interrupted(interrupt, plan())).await?
            })
        };

        let is_transient = |refusal: &Failure| {
            !refusal.objections.is_empty() && !refusal.objections.iter().any(Objection::is_lasting)
        };
        let approval =
            Box::pin(change.approve(journals, &self.request.overrides, build_plan)).await;
        match approval {
            Ok(Some(approved)) => {
                self.queue.pop_front();
                Ok(Next::Run(Box::new(approved)))
            }
            Ok(None) => Ok(Next::Done),
            // The controller creates the pod of a replica only once the one before is ready.
            Err(refusal) if is_transient(&refusal) => Ok(Next::Wait {
                refusal,
                timeout: SETTLE_TIME,
            }),
            Err(failure) => Err(failure),
        }
    }
}
