//! `resize`: expands the volumes of a StatefulSet with their template, or changes CPU and memory in
//! place.

use super::restart;
use crate::execute::effects::resize::container_sizes;
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, Workload, standalone_claim};
use crate::phrase::{alternatives, kubectl, quantity, text};
use crate::plan::{
    AccessMode, Plan, Resources, RestartKind, StorageChange, Timeout, VolumeChange, WorkloadRef,
};
use crate::planner::{ContainerResize, resize_containers};
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Target};

/// The size, the class or the access mode that volumes get.
#[derive(Clone)]
pub(crate) struct NewVolumes {
    /// Empty for the only one, or with only a class for all.
    pub(crate) templates: Vec<String>,
    pub(crate) keeps_template: bool,
    pub(crate) bytes: Option<u64>,
    pub(crate) class: Option<String>,
    pub(crate) access_mode: Option<AccessMode>,
}

impl NewVolumes {
    pub(super) fn change(&self, set: &Workload) -> Result<StorageChange, Failure> {
        let names: Vec<&str> = set
            .claims_of(&set.pod_name(set.first_ordinal))
            .into_iter()
            .map(|(volume, _)| volume)
            .collect();
        if names.is_empty() {
            let message = format!("{} has no volumeClaimTemplate", set.display());
            return Err(Failure::new(FailureKind::Usage, message));
        }
        // One size rarely fits all volumes, but one class does.
        let mut chosen = self.templates.clone();
        if chosen.is_empty() && (names.len() == 1 || self.bytes.is_none()) {
            chosen = names.iter().map(|name| (*name).to_owned()).collect();
        }
        if chosen.is_empty() || chosen.iter().any(|name| !names.contains(&name.as_str())) {
            let message = format!("specify a volumeClaimTemplate of {}", set.display());
            let failure = Failure::new(FailureKind::Usage, message);
            return Err(failure.hint(format!("pass --pvc {}", alternatives(&names))));
        }
        Ok(StorageChange {
            keeps_template: self.keeps_template,
            ..StorageChange::new(
                set.name(),
                VolumeChange {
                    template: chosen.remove(0),
                    others: chosen,
                    bytes: self.bytes,
                    class: self.class.clone(),
                    access_mode: self.access_mode,
                },
            )
        })
    }
}

pub(crate) async fn volumes(
    runner: Runner<'_>,
    name: &Name,
    volumes: &NewVolumes,
    restart_after: Timeout,
) -> Result<(), Failure> {
    let target = runner.find_whole(&name.clone().or_claim()).await?;
    if let (Some(claim), Some(bytes)) = (standalone_claim(target.name.as_str()), volumes.bytes) {
        let migrate = kubectl(
            "stateful migrate pvc/{} --size {} -n {}",
            &[&claim, &quantity(bytes), &target.set()?.meta.namespace],
        );
        let failure = Failure::new(FailureKind::Usage, name.without_member());
        return Err(failure.hint(text!("copy it to a volume of that size: {}", migrate)));
    }
    let change = |set: &Workload| {
        Ok(StorageChange {
            restart_after,
            ..volumes.change(set)?
        })
    };
    change_sets(runner, &target, RestartKind::Expansion, change).await
}

/// The StatefulSets that a name means. Of several, the one with the primary comes last, so that no
/// replica is ever smaller than its primary.
async fn sets_of(runner: Runner<'_>, target: &Target) -> Result<Vec<Workload>, Failure> {
    if let Ok(set) = target.set() {
        return Ok(vec![set.clone()]);
    }
    let reader = runner.reader_for(target).with_surveys(false);
    let snapshot = reader.read().await?;
    let situation = reader.situation(&snapshot)?;
    let mut sets = target.sets.clone();
    sets.retain(|set| situation.stores_data(set));
    sets.sort_by_key(|set| {
        let mut members = set.ordinals().map(|ordinal| set.pod_name(ordinal));
        members.any(|member| situation.is_primary(&member))
    });
    if sets.len() > 1 {
        let names: Vec<String> = sets.iter().map(Workload::display).collect();
        let plans = names.join(", then for ");
        let message = format!("each StatefulSet gets a plan of its own: first for {plans}");
        runner.context.ui.status(&message);
    }
    Ok(sets)
}

/// Changes the volumes of the StatefulSets that a name means, unless one of them is refused.
pub(super) async fn change_sets(
    runner: Runner<'_>,
    target: &Target,
    kind: RestartKind,
    change: impl Fn(&Workload) -> Result<StorageChange, Failure>,
) -> Result<(), Failure> {
    let mut changes = Vec::new();
    for set in Box::pin(sets_of(runner, target)).await? {
        changes.push((target.narrowed_to(&set), change(&set)?));
    }
    for (target, storage) in changes.iter().skip(1) {
        Box::pin(restart::check_storage(
            runner,
            target,
            kind,
            storage.clone(),
        ))
        .await?;
    }

    for (position, (mut target, storage)) in changes.into_iter().enumerate() {
        let is_later = position > 0 && runner.settings.applies_changes();
        if is_later {
            // The earlier StatefulSets were created again.
            let set = WorkloadRef::of(target.set()?);
            target = Target::of(&set, runner.context, runner.cluster).await?;
        }
        let result = restart::change_storage(runner, &target, kind, storage).await;
        result.map_err(|failure| {
            if is_later {
                after_changes(failure)
            } else {
                failure
            }
        })?;
    }
    Ok(())
}

/// The exit code of a refusal would claim that nothing was changed.
fn after_changes(mut failure: Failure) -> Failure {
    if failure.kind != FailureKind::Refused {
        return failure;
    }
    let cause = failure.cause.take().unwrap_or(failure.message);
    Failure {
        kind: FailureKind::Stopped,
        message: text!("only the earlier StatefulSets are changed: {}", cause),
        ..failure
    }
    .hint("run the same command again to change the others")
}

pub(crate) async fn containers(
    runner: Runner<'_>,
    name: &Name,
    to: &Resources,
) -> Result<(), Failure> {
    let target = runner.find_whole(name).await?;
    let sets = Box::pin(sets_of(runner, &target)).await?;
    let sets: Vec<WorkloadRef> = sets.iter().map(WorkloadRef::of).collect();
    for set in sets.iter().skip(1) {
        Box::pin(plan_containers(runner, set, to)).await?;
    }

    for (position, set) in sets.iter().enumerate() {
        let build_plan = async || plan_containers(runner, set, to).await;
        let journals = runner.journals(set.clone()).await;
        let result = Box::pin(runner.plan_and_run(journals, build_plan)).await;
        let is_later = position > 0 && runner.settings.applies_changes();
        result.map_err(|failure| {
            if is_later {
                after_changes(failure)
            } else {
                failure
            }
        })?;
    }
    Ok(())
}

async fn plan_containers(
    runner: Runner<'_>,
    set: &WorkloadRef,
    to: &Resources,
) -> Result<Plan, Failure> {
    let reader = runner.reader(set);
    let plan_with = async |overrides: Overrides| {
        let snapshot = reader.read().await?;
        let situation = reader.situation(&snapshot)?;
        let container = situation.server_container().unwrap_or_default();
        let sizes = container_sizes(runner.cluster, set, &container).await?;
        let request = ContainerResize {
            container,
            to: to.clone(),
            overrides,
            step_timeout: runner.settings.step_timeout,
        };
        let (id, now) = runner.stamp();
        resize_containers(&situation, &request, &sizes, id, now)
            .map_err(|refusal| runner.refused(refusal, &situation))
    };
    runner.plan_or_all_obstacles(&plan_with).await
}
