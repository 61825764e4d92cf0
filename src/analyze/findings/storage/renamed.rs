//! A volumeClaimTemplate with another name than before. A pod keeps its PVC until it is replaced,
//! while the controller creates an empty one for its successor.

use super::older_data;
use crate::analyze::facts::context::{ClaimContext, OrdinalContext, SetContext};
use crate::model::{ClaimName, Code, ContainerSpec, Finding, Severity, VolumeSource};
use crate::phrase::text;

/// The finding for the PVC of a template, if the pod has its data on another one.
pub(super) fn check(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Option<Finding> {
    let former = former_claim(context, ordinal, pvc)?;
    let member = &ordinal.name;
    let predicate = match pvc.claim {
        Some(_) => format!("lacks the data of {member}"),
        None => "does not exist".to_owned(),
    };
    let finding = Finding::new(Severity::Critical, Code::ClaimMissing, &pvc.name, predicate)
        .evidence(format!("{member} still uses pvc/{former}"))
        .why("its next pod starts without that data")
        .option("give the volumeClaimTemplate its former name again", None);

    let Some(adopt) = older_data::adopt(context, member, VolumeSource::Claim(former.clone()))
    else {
        return Some(finding);
    };
    let action = text!(
        "or stop the clients, delete {member}, and give its next pod that data with {}",
        adopt.line()
    );
    Some(finding.option(action, None))
}

/// The PVC that the pod has at a path where its successor gets `pvc`, unless its volume follows.
fn former_claim<'c>(
    context: &SetContext<'_>,
    ordinal: &'c OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Option<&'c ClaimName> {
    let (pod, template) = (ordinal.pod?, pvc.template?);
    let is_at_its_path = |other: &&ClaimContext<'_>| {
        let next = paths_of(&context.workload.template.containers, &template.name);
        let volumes = pod.claims.iter().filter(|(_, name)| *name == other.name);
        let mut paths = volumes.flat_map(|(volume, _)| paths_of(&pod.containers, volume));
        paths.any(|path| next.contains(&path))
    };
    let claims = ordinal.claims.iter();
    let mut others = claims.filter(|other| other.template.is_none());
    let former = others.find(is_at_its_path)?;

    // `recreate` creates the new PVC for the same volume.
    let volume = former.claim?.volume.as_ref()?;
    let follows = pvc.claim.and_then(|claim| claim.volume.as_ref()) == Some(volume);
    (!follows).then_some(&former.name)
}

fn paths_of<'c>(containers: &'c [ContainerSpec], volume: &str) -> Vec<&'c str> {
    let mounts = containers.iter().flat_map(|container| &container.mounts);
    let own = mounts.filter(|(name, _)| name == volume);
    own.map(|(_, path)| path.as_str()).collect()
}
