//! What the commands of kubectl that findings suggest do to a snapshot, once the controllers have reacted.

use serde_json::Value;

use super::command::Command;
use crate::model::{
    Claim, ClaimPolicy, Meta, Namespace, Node, Pdb, Pod, PodManagement, REVISION_LABEL, Selector, Snapshot, Taint,
    UpdateStrategy, Workload,
};

/// The reason for a command that this module does not know.
pub(super) const UNKNOWN: &str = "the effect of its command is unknown";

/// Applies a command. An object that the snapshot lacks is not changed.
///
/// # Errors
/// If the command is unknown, or would not do what its action promises; with the reason.
pub(super) fn apply(command: &Command, snapshot: &mut Snapshot) -> Result<(), String> {
    let namespace = &command.namespace;
    match command.words()[..] {
        ["delete", "pod", name] => replace_pod(snapshot, name)?,
        ["delete", "pvc", ref names @ ..] => {
            delete_claims(snapshot, |claim| names.contains(&claim.meta.name.as_str()))?;
        }
        ["delete", kinds @ ("pods" | "pods,pvc"), "-l", selector] => {
            let selector = selector_of(selector.split(','));
            delete_pods(snapshot, |pod| selector.matches(&pod.meta.labels));
            delete_claims(snapshot, |claim| kinds != "pods" && selector.matches(&claim.meta.labels))?;
        }
        ["delete", "volumeattachment", name] => snapshot.attachments.retain(|one| one.meta.name != name),
        ["uncordon", name] => {
            for node in nodes(snapshot, name) {
                node.unschedulable = false;
                node.taints.retain(|taint| taint.key != "node.kubernetes.io/unschedulable");
            }
        }
        ["taint", "nodes", name, taint] => change_taint(snapshot, name, taint),
        ["label", "pod", name, ref labels @ .., "--overwrite"] => relabel(snapshot, name, labels),
        ["label", "pv", name, removal] => {
            let key = removal.strip_suffix('-').ok_or(UNKNOWN)?;
            for volume in snapshot.volumes.iter_mut().filter(|volume| volume.meta.name == name) {
                volume.meta.labels.remove(key);
            }
        }
        ["annotate", "scaledobject", name, _] => {
            snapshot.autoscalers.retain(|one| !one.meta.labels.values().any(|value| value == name));
        }
        ["create", "pdb", name, selector, "--max-unavailable=1"] => create_pdb(snapshot, namespace, name, selector),
        ["scale", "statefulset", name, "--replicas", replicas] => {
            scale(snapshot, name, replicas.parse().or(Err(UNKNOWN))?)?;
        }
        ["patch", kind, name, "--type", "merge", "-p", patch] => {
            merge(snapshot, kind, name, &serde_json::from_str(patch).or(Err(UNKNOWN))?).ok_or(UNKNOWN)?;
        }
        _ => return Err(UNKNOWN.to_owned()),
    }
    Ok(())
}

fn sets<'s>(snapshot: &'s mut Snapshot, name: &str) -> impl Iterator<Item = &'s mut Workload> {
    snapshot.workloads.iter_mut().filter(move |set| set.meta.name == name)
}

fn nodes<'s>(snapshot: &'s mut Snapshot, name: &str) -> impl Iterator<Item = &'s mut Node> {
    snapshot.nodes.iter_mut().filter(move |node| node.meta.name == name)
}

fn selector_of<'w>(labels: impl Iterator<Item = &'w str>) -> Selector {
    let pairs = labels.filter_map(|label| label.split_once('='));
    Selector { labels: pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(), ..Selector::default() }
}

/// Gives a pod the revision of a new one. Whether that runs better is the condition of the action.
fn replace_pod(snapshot: &mut Snapshot, name: &str) -> Result<(), String> {
    let Some((set, ordinal)) = snapshot.workloads.iter().find_map(|set| Some((set, set.ordinal_of(name)?))) else {
        return Ok(());
    };
    let pod_of = |ordinal| snapshot.pods.iter().find(|pod| pod.meta.name == set.pod_name(ordinal).0);
    let is_refused = set.ordinals().any(|ordinal| pod_of(ordinal).is_none())
        && snapshot.events.iter().any(|event| event.name == set.meta.name && event.reason == "FailedCreate");
    if is_refused {
        return Err(format!("the API server refuses new pods of {}", set.display()));
    }
    let is_blocking = |lower: &u32| *lower < ordinal && !pod_of(*lower).is_some_and(Pod::is_ready);
    if let Some(lower) = set.ordinals().find(is_blocking).filter(|_| set.pod_management == PodManagement::OrderedReady)
    {
        return Err(format!("it is not created again until {} is ready", set.pod_name(lower)));
    }
    let is_held = set.is_held_by_partition(ordinal);
    let revision = if is_held { &set.status.current_revision } else { &set.status.update_revision };
    for pod in snapshot.pods.iter_mut().filter(|pod| pod.meta.name == name) {
        pod.meta.labels.insert(REVISION_LABEL.to_owned(), revision.clone());
    }
    Ok(())
}

fn delete_pods(snapshot: &mut Snapshot, is_deleted: impl Fn(&Pod) -> bool) {
    snapshot.pods.retain(|pod| !is_deleted(pod));
}

fn delete_claims(snapshot: &mut Snapshot, is_deleted: impl Fn(&Claim) -> bool) -> Result<(), String> {
    for claim in snapshot.claims.extract_if(.., |claim| is_deleted(claim)) {
        let name = claim.name();
        if let Some(pod) = snapshot.pods.iter().find(|pod| pod.claims.iter().any(|(_, used)| *used == name)) {
            return Err(format!("pod/{} uses pvc/{name}", pod.meta.name));
        }
        snapshot.volumes.retain(|volume| claim.volume != Some(volume.name()));
    }
    Ok(())
}

/// Adds `KEY=VALUE:EFFECT`, which evicts the pods of the node and detaches its volumes, or removes `KEY-`.
fn change_taint(snapshot: &mut Snapshot, name: &str, text: &str) {
    let mut parts = text.trim_end_matches('-').split(['=', ':']).map(str::to_owned);
    let [key, value, effect] = std::array::from_fn(|_| parts.next().unwrap_or_default());
    let added = (!text.ends_with('-')).then(|| Taint { key: key.clone(), value, effect });
    for node in nodes(snapshot, name) {
        node.taints.retain(|taint| taint.key != key);
        node.taints.extend(added.clone());
    }
    if added.is_some() {
        delete_pods(snapshot, |pod| pod.node.as_ref().is_some_and(|node| node.as_str() == name));
        snapshot.attachments.retain(|one| one.node.as_str() != name);
    }
}

/// Sets labels; a StatefulSet that selects the pod then adopts it.
fn relabel(snapshot: &mut Snapshot, name: &str, labels: &[&str]) {
    for pod in snapshot.pods.iter_mut().filter(|pod| pod.meta.name == name) {
        pod.meta.labels.extend(selector_of(labels.iter().copied()).labels);
        let adopts = |set: &&Workload| set.ordinal_of(name).is_some() && set.selector.matches(&pod.meta.labels);
        let owner = snapshot.workloads.iter().find(adopts).map(Workload::as_owner);
        pod.meta.owners.extend(owner);
    }
}

fn create_pdb(snapshot: &mut Snapshot, namespace: &Namespace, name: &str, selector: &str) {
    let selector = selector_of(selector.trim_start_matches("--selector=").split(','));
    let pods = || snapshot.pods.iter().filter(|pod| selector.matches(&pod.meta.labels));
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let (expected, current_healthy) = (count(pods().count()), count(pods().filter(|pod| pod.is_ready()).count()));
    snapshot.pdbs.push(Pdb {
        meta: Meta { namespace: namespace.clone(), name: name.to_owned(), ..Meta::default() },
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

fn scale(snapshot: &mut Snapshot, name: &str, replicas: u32) -> Result<(), String> {
    let Some(set) = sets(snapshot, name).next() else { return Ok(()) };
    if replicas < set.replicas && set.when_scaled == ClaimPolicy::Delete {
        return Err("whenScaled: Delete would delete PVCs".to_owned());
    }
    set.replicas = replicas;
    let set = set.clone();
    delete_pods(snapshot, |pod| set.ordinal_of(&pod.meta.name).is_some_and(|own| !set.ordinals().contains(&own)));
    Ok(())
}

/// Applies a merge patch; `None` if it has none of the known fields.
fn merge(snapshot: &mut Snapshot, kind: &str, name: &str, patch: &Value) -> Option<()> {
    let text = |pointer| patch.pointer(pointer)?.as_str();
    match kind {
        "pv" => {
            let policy = text("/spec/persistentVolumeReclaimPolicy");
            policy.or(text("/spec/claimRef/uid"))?;
            for volume in snapshot.volumes.iter_mut().filter(|volume| volume.meta.name == name) {
                match policy {
                    Some(policy) => policy.clone_into(&mut volume.reclaim_policy),
                    None => "Released".clone_into(&mut volume.phase),
                }
                merge_labels(&mut volume.meta.labels, &patch["metadata"]["labels"]);
            }
        }
        "service" => {
            let selector = patch.pointer("/spec/selector")?;
            for service in snapshot.services.iter_mut().filter(|service| service.meta.name == name) {
                merge_labels(&mut service.selector, selector);
            }
        }
        "statefulset" => sets(snapshot, name).try_for_each(|set| merge_set(set, &patch["spec"]))?,
        _ => return None,
    }
    Some(())
}

fn merge_labels(labels: &mut std::collections::BTreeMap<String, String>, patch: &Value) {
    for (key, value) in patch.as_object().into_iter().flatten() {
        match value.as_str() {
            Some(value) => labels.insert(key.clone(), value.to_owned()),
            None => labels.remove(key),
        };
    }
}

fn merge_set(set: &mut Workload, spec: &Value) -> Option<()> {
    let is_retained = |field: &str| spec["persistentVolumeClaimRetentionPolicy"][field] == "Retain";
    match &mut set.update {
        _ if is_retained("whenScaled") => set.when_scaled = ClaimPolicy::Retain,
        _ if is_retained("whenDeleted") => set.when_deleted = ClaimPolicy::Retain,
        UpdateStrategy::RollingUpdate { partition, .. } => {
            *partition = spec.pointer("/updateStrategy/rollingUpdate/partition")?.as_u64()?.try_into().ok()?;
        }
        UpdateStrategy::OnDelete | UpdateStrategy::Other(_) => return None,
    }
    Some(())
}
