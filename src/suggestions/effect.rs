//! What the commands of kubectl that findings suggest do to a snapshot, once the controllers have
//! reacted.

use std::collections::BTreeMap;

use crate::model::{
    Call, Change, Claim, ClaimPolicy, ClaimReference, DATA_ACCEPTED_ANNOTATION,
    EARLY_ROUTE_ANNOTATION, Endpoint, FENCE_LABEL, HELPER_LABEL, Meta, Namespace, Node, NodeName,
    OUT_OF_SERVICE_TAINT, Pdb, Pod, PodManagement, RETAINED_LABEL, REVISION_LABEL, Selector,
    Snapshot, Taint, Uid, UpdateStrategy, Volume, VolumeName, Workload, WorkloadName, keeper_name,
};

/// Applies a call, if it is a change by kubectl. An object that the snapshot lacks is not changed.
///
/// # Errors
/// If it would not do what its action promises; with the reason.
pub(super) fn apply(call: &Call, snapshot: &mut Snapshot) -> Result<(), String> {
    let Call::Change(namespace, change) = call else {
        return Ok(());
    };
    match change {
        Change::DeletePod(pod) => replace_pod(snapshot, pod.as_str())?,
        Change::ForceDeletePod(name) => delete_pods(snapshot, |pod| pod.name() == *name),
        Change::UnfencePod { pod: name, .. } => {
            for pod in snapshot.pods.iter_mut().filter(|pod| pod.name() == *name) {
                pod.meta.finalizers.clear();
            }
            delete_pods(snapshot, |pod| {
                pod.name() == *name && pod.meta.deleting.is_some()
            });
        }
        Change::CopyPod { .. }
        | Change::ConfirmDatabase { .. }
        | Change::RestartProxy(_)
        | Change::EditTemplate(..)
        | Change::KeepFileModes(_)
        | Change::SetFsGroup { .. } => {}
        Change::LabelPod { pod, labels } => relabel(snapshot, pod.as_str(), labels),
        Change::DeleteHelpers { run, with_claims } => {
            let is_helper = |meta: &Meta| meta.labels.get(HELPER_LABEL) == Some(run);
            delete_pods(snapshot, |pod| is_helper(&pod.meta));
            delete_claims(snapshot, |claim| *with_claims && is_helper(&claim.meta))?;
        }
        Change::DeleteClaims(names) => {
            delete_claims(snapshot, |claim| names.contains(&claim.name()))?;
        }
        Change::RetainVolume(name) => {
            change_volume(snapshot, name, |volume| {
                "Retain".clone_into(&mut volume.reclaim_policy);
            });
        }
        Change::RepinVolume(repinning) => change_volume(snapshot, &repinning.volume, |volume| {
            "Retain".clone_into(&mut volume.reclaim_policy);
            let term = volume.node_terms.get_mut(repinning.term);
            if let Some(label) = term.and_then(|term| term.labels.get_mut(repinning.expression)) {
                label.values = vec![repinning.value.clone()];
            }
        }),
        Change::KeepCopy {
            volume,
            claim,
            retained_for,
        } => change_volume(snapshot, volume, |volume| {
            "Available".clone_into(&mut volume.phase);
            volume.keeper = Some(keeper_name(claim.as_str(), &volume.meta.name).into());
            volume.claim = Some(ClaimReference {
                namespace: namespace.clone(),
                name: claim.clone(),
                uid: Uid::default(),
            });
            volume.meta.labels.remove(HELPER_LABEL);
            volume
                .meta
                .labels
                .insert(RETAINED_LABEL.to_owned(), retained_for.clone());
        }),
        Change::UnfenceVolume { volume, claim, uid } => {
            change_volume(snapshot, volume, |volume| {
                volume.meta.labels.remove(FENCE_LABEL);
                volume.keeper = None;
                "Bound".clone_into(&mut volume.phase);
                volume.claim = Some(ClaimReference {
                    namespace: namespace.clone(),
                    name: claim.clone(),
                    uid: uid.clone(),
                });
            });
            snapshot
                .claims
                .iter_mut()
                .filter(|one| one.meta.uid == *uid)
                .for_each(|one| "Bound".clone_into(&mut one.phase));
        }
        Change::DeleteAttachment(name) => snapshot.attachments.retain(|one| one.meta.name != *name),
        Change::Uncordon(name) => {
            change_node(snapshot, name, |node| node.unschedulable = false);
            remove_taint(snapshot, name, "node.kubernetes.io/unschedulable");
        }
        Change::MarkOutOfService(name) => mark_out_of_service(snapshot, name),
        Change::ReturnToService(node) => remove_taint(snapshot, node, OUT_OF_SERVICE_TAINT),
        Change::RemoveTaint { node, key } => remove_taint(snapshot, node, key),
        Change::Scale { set, replicas } => scale(snapshot, set, *replicas)?,
        Change::RetainWhenScaled(name) => {
            change_set(snapshot, name, |set| set.when_scaled = ClaimPolicy::Retain);
        }
        Change::CloseEarlyRoute(name) => {
            for service in &mut snapshot.services {
                if service.meta.name == *name {
                    service.publish_not_ready = false;
                    service.meta.annotations.remove(EARLY_ROUTE_ANNOTATION);
                }
            }
        }
        Change::RetainWhenDeleted(name) => {
            change_set(snapshot, name, |set| set.when_deleted = ClaimPolicy::Retain);
        }
        Change::AcceptData { set, until } => change_set(snapshot, set, |set| {
            set.meta
                .annotations
                .insert(DATA_ACCEPTED_ANNOTATION.to_owned(), until.to_string());
        }),
        Change::RemovePartition(name) => change_set(snapshot, name, |set| {
            if let UpdateStrategy::RollingUpdate { partition, .. } = &mut set.update {
                *partition = 0;
            }
        }),
        Change::Select { service, labels } => select(snapshot, service, labels),
        Change::Retarget {
            service,
            port,
            target,
        } => retarget(snapshot, service, *port, *target),
        Change::CreatePdb { name, selector } => create_pdb(snapshot, namespace, name, selector),
        Change::PauseScaledObject(name) => {
            snapshot
                .autoscalers
                .retain(|one| !one.meta.labels.values().any(|value| value == name));
        }
    }
    Ok(())
}

fn retarget(snapshot: &mut Snapshot, name: &str, number: u16, target: u16) {
    let services = snapshot
        .services
        .iter_mut()
        .filter(|service| service.meta.name == name);
    for port in services.flat_map(|service| &mut service.ports) {
        if port.port == number {
            port.target = target.to_string();
        }
    }
}

fn change_set(snapshot: &mut Snapshot, name: &WorkloadName, change: impl FnMut(&mut Workload)) {
    snapshot
        .workloads
        .iter_mut()
        .filter(|set| set.meta.name == name.0)
        .for_each(change);
}

fn change_volume(snapshot: &mut Snapshot, name: &VolumeName, change: impl FnMut(&mut Volume)) {
    snapshot
        .volumes
        .iter_mut()
        .filter(|volume| volume.meta.name == name.0)
        .for_each(change);
}

fn change_node(snapshot: &mut Snapshot, name: &NodeName, change: impl FnMut(&mut Node)) {
    snapshot
        .nodes
        .iter_mut()
        .filter(|node| node.meta.name == name.0)
        .for_each(change);
}

fn remove_taint(snapshot: &mut Snapshot, name: &NodeName, key: &str) {
    change_node(snapshot, name, |node| {
        node.taints.retain(|taint| taint.key != key);
    });
}

fn mark_out_of_service(snapshot: &mut Snapshot, name: &NodeName) {
    let [key, value, effect] =
        [OUT_OF_SERVICE_TAINT, "nodeshutdown", "NoExecute"].map(str::to_owned);
    remove_taint(snapshot, name, &key);
    let taint = Taint { key, value, effect };
    change_node(snapshot, name, |node| node.taints.push(taint.clone()));
    delete_pods(snapshot, |pod| pod.node.as_ref() == Some(name));
    snapshot.attachments.retain(|one| one.node != *name);
}

fn select(snapshot: &mut Snapshot, name: &str, labels: &BTreeMap<String, Option<String>>) {
    for service in snapshot
        .services
        .iter_mut()
        .filter(|service| service.meta.name == name)
    {
        service.selector.retain(|key, _| !labels.contains_key(key));
        service.selector.extend(
            labels
                .iter()
                .filter_map(|(key, value)| Some((key.clone(), value.clone()?))),
        );
    }
}

/// Gives a pod the revision of a new one. Whether that runs better is the condition of the action.
fn replace_pod(snapshot: &mut Snapshot, name: &str) -> Result<(), String> {
    let Some((set, ordinal)) = snapshot
        .workloads
        .iter()
        .find_map(|set| Some((set, set.ordinal_of(name)?)))
    else {
        return Ok(());
    };
    if !set.has_member(name) {
        delete_pods(snapshot, |pod| pod.meta.name == name);
        return Ok(());
    }
    let pod_of = |ordinal| {
        snapshot
            .pods
            .iter()
            .find(|pod| pod.meta.name == set.pod_name(ordinal).0)
    };
    let is_refused = set.ordinals().any(|ordinal| pod_of(ordinal).is_none())
        && snapshot
            .events
            .iter()
            .any(|event| event.name == set.meta.name && event.reason == "FailedCreate");
    if is_refused {
        return Err(format!(
            "the API server refuses new pods of {}",
            set.display()
        ));
    }
    let is_blocking = |lower: &u32| *lower < ordinal && !pod_of(*lower).is_some_and(Pod::is_ready);
    if let Some(lower) = set
        .ordinals()
        .find(is_blocking)
        .filter(|_| set.pod_management == PodManagement::OrderedReady)
    {
        return Err(format!(
            "it is not created again until {} is ready",
            set.pod_name(lower)
        ));
    }
    let is_kept = set.is_below_partition(ordinal);
    let revision = if is_kept {
        &set.status.current_revision
    } else {
        &set.status.update_revision
    };
    for pod in snapshot.pods.iter_mut().filter(|pod| pod.meta.name == name) {
        pod.meta
            .labels
            .insert(REVISION_LABEL.to_owned(), revision.clone());
    }
    Ok(())
}

fn delete_pods(snapshot: &mut Snapshot, is_deleted: impl Fn(&Pod) -> bool) {
    snapshot.pods.retain(|pod| !is_deleted(pod));
}

fn delete_claims(
    snapshot: &mut Snapshot,
    is_deleted: impl Fn(&Claim) -> bool,
) -> Result<(), String> {
    for claim in snapshot.claims.extract_if(.., |claim| is_deleted(claim)) {
        let name = claim.name();
        if let Some(pod) = snapshot
            .pods
            .iter()
            .find(|pod| pod.claims.iter().any(|(_, used)| *used == name))
        {
            return Err(format!("pod/{} uses pvc/{name}", pod.meta.name));
        }
        snapshot.volumes.retain(|volume| {
            claim.volume != Some(volume.name()) || is_bound_elsewhere(volume, &claim)
        });
    }
    Ok(())
}

/// Sets labels; a StatefulSet that selects the pod then adopts it, and Services list it.
fn relabel(snapshot: &mut Snapshot, name: &str, labels: &BTreeMap<String, String>) {
    for pod in snapshot.pods.iter_mut().filter(|pod| pod.meta.name == name) {
        pod.meta.labels.extend(labels.clone());
        let adopts = |set: &&Workload| {
            set.ordinal_of(name).is_some() && set.selector.matches(&pod.meta.labels)
        };
        let owner = snapshot
            .workloads
            .iter()
            .find(adopts)
            .map(Workload::as_owner);
        pod.meta.owners.extend(owner);

        for service in &snapshot.services {
            if service.selects(pod) {
                snapshot.endpoints.push(Endpoint {
                    namespace: pod.meta.namespace.clone(),
                    service: service.meta.name.clone(),
                    hostname: Some(name.to_owned()),
                    pod: Some(pod.name()),
                    addresses: Vec::from_iter(pod.ip.clone()),
                    ready: pod.is_ready(),
                    ..Endpoint::default()
                });
            }
        }
    }
}

fn create_pdb(
    snapshot: &mut Snapshot,
    namespace: &Namespace,
    name: &str,
    labels: &BTreeMap<String, String>,
) {
    let selector = Selector {
        labels: labels.clone(),
        ..Selector::default()
    };
    let pods = || {
        snapshot
            .pods
            .iter()
            .filter(|pod| selector.matches(&pod.meta.labels))
    };
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let (expected, current_healthy) = (
        count(pods().count()),
        count(pods().filter(|pod| pod.is_ready()).count()),
    );
    snapshot.pdbs.push(Pdb {
        meta: Meta {
            namespace: namespace.clone(),
            name: name.to_owned(),
            ..Meta::default()
        },
        selector,
        has_selector: true,
        min_available: None,
        always_evicts_unready: false,
        max_unavailable: Some("1".to_owned()),
        disruptions_allowed: current_healthy - expected + 1,
        current_healthy,
        desired_healthy: expected - 1,
        expected_pods: expected.unsigned_abs(),
        observed: true,
    });
}

fn scale(snapshot: &mut Snapshot, name: &WorkloadName, replicas: u32) -> Result<(), String> {
    let Some(set) = snapshot
        .workloads
        .iter_mut()
        .find(|set| set.meta.name == name.0)
    else {
        return Ok(());
    };
    if replicas < set.replicas && set.when_scaled == ClaimPolicy::Delete {
        return Err("whenScaled: Delete would delete PVCs".to_owned());
    }
    set.replicas = replicas;
    let set = set.clone();
    delete_pods(snapshot, |pod| {
        set.ordinal_of(&pod.meta.name)
            .is_some_and(|own| !set.ordinals().contains(&own))
    });
    Ok(())
}

/// A keeper still names a volume that was returned to its member.
fn is_bound_elsewhere(volume: &Volume, claim: &Claim) -> bool {
    volume
        .claim
        .as_ref()
        .is_some_and(|reference| reference.name != claim.name())
}
