//! Looks at the files of the members: from inside their containers, and through the kubelet where
//! that fails.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::{self, StreamExt};

use super::ReadRequest;
use super::members::{KUBELET_TIMEOUT, MAX_CONCURRENT_KUBELETS, members};
use super::probes::{PendingProbe, is_node_down, send_probes};
use crate::analyze::facts::places::{measurement, own_containers};
use crate::cluster::Cluster;
use crate::engine_api::survey;
use crate::engines;
use crate::model::{ContainerSpec, Obstacle, Pod, Snapshot, Survey};

/// Adds a [`Survey`] of each selected member, and the measurement that follows from it. What cannot
/// be read is missing.
pub async fn survey_members(
    cluster: &Cluster,
    request: &ReadRequest,
    snapshot: &mut Snapshot,
    is_selected: impl Fn(&Pod) -> bool,
) {
    let Some(once) = request.probing_once() else {
        return;
    };

    // An output has its pod, but not its container, so each round has one container of a pod.
    let mut surveys = BTreeMap::new();
    let mut rounds: Vec<Vec<PendingProbe>> = Vec::new();
    for (set, pod) in members(snapshot).filter(|(_, pod)| is_selected(pod)) {
        let survey = Survey {
            pod_uid: pod.meta.uid.clone(),
            ..Survey::default()
        };
        surveys.insert(pod.meta.uid.clone(), survey);
        if is_node_down(snapshot, pod) {
            continue;
        }
        let (engine, _) = engines::recognise(set, request.engine.as_deref());
        let server = engines::container(engine, set, pod, request.container.as_deref());
        let mut containers = own_containers(set, pod, server.as_ref());
        containers.retain(|container| pod.runs(&container.name));
        for (round, container) in containers.iter().enumerate() {
            if round == rounds.len() {
                rounds.push(Vec::new());
            }
            let is_server = Some(&container.name) == server.as_ref();
            let directories = if is_server { engine.directories } else { "" };
            let probe = survey::probe(container, directories);
            rounds[round].push(PendingProbe::new(snapshot, pod, probe));
        }
    }
    for round in rounds {
        let answers = Box::pin(send_probes(cluster, &once, round.clone())).await;
        for query in round {
            let output = answers.probes.iter().find(|one| query.has_output(one));
            let (Some(output), Some(survey)) = (output, surveys.get_mut(&query.pod.meta.uid))
            else {
                continue;
            };
            let container = query.probe.container;
            let obstacle = output.obstacle.clone();
            let obstacle = obstacle.or_else(|| Obstacle::of(&output.answer, &container));
            if let Some(mounts) = survey::parse(&output.answer) {
                survey.mounts.insert(container, mounts);
            } else if matches!(obstacle, Some(Obstacle::NoProgram { .. })) {
                survey.without_shell.push(container);
            }
        }
    }

    let mut surveys: Vec<Survey> = surveys.into_values().collect();
    ask_kubelets(cluster, snapshot, &mut surveys).await;
    snapshot.surveys = surveys;
    snapshot.measurements = members(snapshot)
        .filter_map(|(_, pod)| measurement(pod, snapshot.survey_of(pod)?))
        .collect();
}

/// Adds the kubelet's view of the pods that have an ephemeral volume, and a container that could
/// not be read. Without the permission for `nodes/proxy`, those volumes stay unknown.
async fn ask_kubelets(cluster: &Cluster, snapshot: &Snapshot, surveys: &mut [Survey]) {
    let mut nodes = BTreeSet::new();
    for (_, pod) in members(snapshot) {
        let Some(survey) = surveys.iter().find(|one| one.pod_uid == pod.meta.uid) else {
            continue;
        };
        let is_unread = |container: &ContainerSpec| {
            let mut mounts = container.writable_mounts();
            mounts.any(|(volume, _)| pod.ephemeral_volume(volume).is_some())
                && !survey.mounts.contains_key(&container.name)
        };
        if pod.containers.iter().any(is_unread) && !is_node_down(snapshot, pod) {
            nodes.extend(&pod.node);
        }
    }

    let answers: Vec<_> = stream::iter(nodes)
        .map(|node| tokio::time::timeout(KUBELET_TIMEOUT, cluster.volume_files(node)))
        .buffer_unordered(MAX_CONCURRENT_KUBELETS)
        .collect()
        .await;
    for (pod_uid, volumes) in answers.into_iter().flatten().flatten().flatten() {
        if let Some(survey) = surveys.iter_mut().find(|one| one.pod_uid == pod_uid) {
            survey.volumes = volumes;
        }
    }
}
