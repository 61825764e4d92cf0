//! `resize`: expands the volumes of a StatefulSet with their template, or changes CPU and memory in
//! place.

use super::restart;
use crate::execute::effects::resize::container_sizes;
use crate::failure::{Failure, FailureKind};
use crate::model::{Overrides, Workload, standalone_claim};
use crate::phrase::{alternatives, kubectl, quantity, text};
use crate::plan::{Resources, RestartKind, StorageChange, Timeout, VolumeChange, WorkloadRef};
use crate::planner::{ContainerResize, resize_containers};
use crate::workflow::runner::Runner;
use crate::workflow::target::{Name, Wanted};

/// The size or the class that volumes get.
#[derive(Clone)]
pub(crate) struct NewVolumes {
    /// Empty for the only one, or with only a class for all.
    pub(crate) templates: Vec<String>,
    pub(crate) keeps_template: bool,
    pub(crate) bytes: Option<u64>,
    pub(crate) class: Option<String>,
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
    let target = runner
        .find(&name.clone().or_claim(), Wanted::Database)
        .await?;
    if let (Some(claim), Some(bytes)) = (standalone_claim(target.name.as_str()), volumes.bytes) {
        let migrate = kubectl(
            "stateful migrate pvc/{} --size {} -n {}",
            &[&claim, &quantity(bytes), &target.set()?.meta.namespace],
        );
        let failure = Failure::new(FailureKind::Usage, name.without_member());
        return Err(failure.hint(text!("copy it to a volume of that size: {}", migrate)));
    }
    let storage = StorageChange {
        restart_after,
        ..volumes.change(target.set()?)?
    };
    restart::change_storage(runner, &target, RestartKind::Expansion, storage).await
}

pub(crate) async fn containers(
    runner: Runner<'_>,
    name: &Name,
    to: &Resources,
) -> Result<(), Failure> {
    let set = WorkloadRef::of(runner.find(name, Wanted::Database).await?.set()?);
    let reader = runner.reader(&set);
    let plan_with = async |overrides: Overrides| {
        let snapshot = reader.read().await?;
        let situation = reader.situation(&snapshot)?;
        let container = situation.server_container().unwrap_or_default();
        let sizes = container_sizes(runner.cluster, &set, &container).await?;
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
    let build_plan = async || runner.plan_or_all_obstacles(&plan_with).await;
    runner
        .plan_and_run(runner.journals(set.clone()).await, build_plan)
        .await?;
    Ok(())
}
