//! Whether a member can start with an empty or outdated volume without a loss of data.

use super::persistence::{new_mode_risk, new_path_risk, survives_restart};
use super::promotion::{
    HELPER_POD_TIMEOUT, REPLICATION_TIMEOUT, is_on_pvc, is_replica, pod_replicates_from,
};
use super::removal::{check_no_cascade, replicating_check};
use super::topology::{ProbedPod, ProbedPods, is_cluster, read_pods};
use super::{cluster_replacement, only_sentinel, operations, sentinel_set};
use crate::engine_api::removal::no_resync;
use crate::engine_api::{
    Addition, AdditionRequest, HelperTask, MemberServer, OldVolume, ProbeAnswers, Rebuild,
    RebuildRequest,
};
use crate::model::{ContainerName, Known, Member, Objection, PodName};
use crate::plan::{Check, Effect, RouteIs, Step, Undo, When};

/// Plans the rebuild of a replica. Many templates start their first ordinal as a master, and the
/// others as its replicas.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if sentinel_set::is_one(request.workload) {
        return sentinel_set::rebuild(&probed_pods, request.name);
    }
    if is_cluster(&probed_pods) {
        return cluster_replacement::rebuild(&probed_pods, request);
    }
    match resynced_when(answers, request.name) {
        Err(objection) => Rebuild::refused(objection),
        // The sentinels attach it, and clients ask them for the master.
        Ok(check) if answers.topology.has_failover_manager() => Rebuild {
            resynced_when: Some(check),
            ..Rebuild::default()
        },
        Ok(check) => {
            let unknown = || {
                Rebuild::by_template(
                    "may start as a master, and the address of the present one is unknown",
                )
            };
            Rebuild {
                resynced_when: Some(check),
                ..attach(answers, request).unwrap_or_else(unknown)
            }
        }
    }
}

/// Plans the addition of a replica. A resync erases its old data, which must therefore be an
/// earlier state of the master. Its configuration may still name that by another address.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if only_sentinel(&request.workload.template.containers).is_some() {
        return Addition::new(OldVolume::CatchesUp);
    }
    if is_cluster(&probed_pods) {
        return super::cluster_addition::addition(answers, &probed_pods, request);
    }
    if !request.reuses_volume {
        return Addition::by_template();
    }
    let Some(master) = request.primary(answers) else {
        return Addition::by_template();
    };
    let Some((host, port)) = address(master, &probed_pods) else {
        return Addition::by_template();
    };

    let name = request.name.as_str();
    let mut requires = request.has_started(master);
    requires.push(is_replica(name));
    let follow = Step {
        when: When::UnlessApplied,
        requires,
        ..follow(&request.name, &request.container, master, (host, port))
    };
    let Some(inspection) = inspection(request, master, &probed_pods) else {
        let why = "its files are unknown";
        return Addition::new(OldVolume::Unknown(why.to_owned()));
    };
    Addition {
        after: vec![follow],
        ..inspection
    }
}

/// Makes a member that has got a new pod a replica.
fn follow(
    member: &PodName,
    container: &ContainerName,
    master: &MemberServer,
    (host, port): (&str, &str),
) -> Step {
    let effect = Effect::PipeToNewPod {
        from: master.process(operations::ROLE.with(&[])),
        member: member.clone(),
        container: container.clone(),
        description: format!("make {member} replicate from {}", master.pod.name),
        operation: operations::FOLLOW.with(&[host, port]),
    };
    let follows = pod_replicates_from(member.as_str(), master);
    let undo = Undo::not_needed("replicas always replicate from the current master");
    Step {
        // `kubectl apply` may have reverted the selector of a Service.
        requires: vec![Check::Route(RouteIs::Avoiding(member.clone()))],
        ..Step::observed(effect, follows, undo, REPLICATION_TIMEOUT)
    }
}

/// A member of the same StatefulSet shows where the files are.
fn inspection(
    request: &AdditionRequest<'_>,
    master: &MemberServer,
    probed_pods: &ProbedPods<'_>,
) -> Option<Addition> {
    let is_sibling = |name: &str| request.workload.ordinal_of(name).is_some();
    let (_, example) = probed_pods
        .responding()
        .max_by_key(|(probed, _)| is_sibling(probed.name()))?;
    let is_kept = |file: &&str| is_on_pvc(request.workload, &request.container, file);
    let mut arguments = vec![example.snapshot.value()?.as_str()];
    arguments.extend(example.file.as_deref().filter(is_kept));
    Some(Addition::inspecting(
        master.process(operations::SHOW_HISTORY.with(&[])),
        operations::INSPECT_OLD_DATA.with(&arguments),
    ))
}

/// The host and the port at which replicas reach the master.
fn address<'a>(
    master: &'a MemberServer,
    probed_pods: &'a ProbedPods<'_>,
) -> Option<(&'a str, &'a str)> {
    let server = probed_pods.answer_of(&master.pod.name).ok()?;
    // Replicas may use a port other than the one that the master reports, for TLS.
    let port = probed_pods
        .servers()
        .find_map(|server| Some(&server.upstream.as_ref()?.port))
        .or(server.port.as_ref())?;
    Some((master.host.as_deref()?, port))
}

/// Gives the new volume the configuration of a replica. If the configuration is not on a volume,
/// the member is attached as soon as it responds.
fn attach(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Option<Rebuild> {
    let (name, probed_pods) = (
        request.name.as_str(),
        read_pods(answers.pods, answers.outputs),
    );
    let master = request.servers.iter().find(|one| {
        answers
            .topology
            .primaries()
            .any(|master| master.pod == one.name())
    })?;
    let server = probed_pods.answer_of(&master.pod.name).ok()?;
    let (host, port) = address(master, &probed_pods)?;
    let Some(file) = server
        .file
        .as_deref()
        .filter(|file| is_on_pvc(request.workload, &master.container, file))
    else {
        let step = follow(request.name, request.container, master, (host, port));
        return Some(Rebuild {
            after: vec![step],
            ..Rebuild::default()
        });
    };
    let clone = HelperTask {
        description: format!(
            "configure the new volume for a replica of {}, in a helper pod",
            master.pod.name
        ),
        operation: operations::SEED_CONFIG.with(&[file, host, port, name]),
        input: Some(master.process(operations::SHOW_CONFIG.with(&[]))),
        port: None,
        timeout: HELPER_POD_TIMEOUT,
        why: String::new(),
        rejoined_when: Vec::new(),
        after: Vec::new(),
    };
    Some(Rebuild {
        clone: Some(clone),
        ..Rebuild::default()
    })
}

/// Returns the check that a replica has resynced, or the reason why it must not start on an empty
/// volume.
pub(super) fn resynced_when(
    answers: &ProbeAnswers<'_>,
    name: &PodName,
) -> Result<Check, Objection> {
    let masters: Vec<&Member> = answers.topology.primaries().collect();
    match masters.as_slice() {
        [master] if master.pod == *name => Err(no_resync(format!(
            "{name} is the master: the other members replicate from it"
        ))
        .fix("promote another member first")),
        [_] => check_no_cascade(answers, name).map_or_else(|| Ok(replicating_check(name)), Err),
        [] => Err(no_resync("no member is known to be the master")),
        [_, _, ..] => Err(no_resync(
            "several members are masters: it is unknown which one has the current data",
        )),
    }
}

/// A master that restarts has only what it had saved, and its replicas discard everything else when
/// they resync from it.
pub(super) fn restart_risk(answers: &ProbeAnswers<'_>, name: &PodName) -> Option<String> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let own = probed_pods.named(name.as_str());
    if own.is_some_and(|own| only_sentinel(&own.pod.containers).is_some()) {
        return None;
    }
    if is_cluster(&probed_pods) && own.and_then(ProbedPod::server).is_none() {
        return cluster_replacement::restart_risk(&probed_pods, name);
    }
    let own = own.filter(|probed| probed.is_master());
    if let Some(master) = own
        && survives_restart(master)
    {
        return new_path_risk(master, &probed_pods).or_else(|| new_mode_risk(master, &probed_pods));
    }
    if let Some(server) = own.and_then(ProbedPod::server)
        && let Known::Unknown(why) = &server.persists
    {
        return Some(format!("`save` of {name} is unknown ({why})"));
    }
    if own
        .and_then(ProbedPod::server)
        .is_some_and(|server| server.followers.is_empty())
    {
        return Some(format!(
            "{name} has no replica, and starts empty if its configuration has another appendonly \
             or dir than it runs with"
        ));
    }
    let others = || probed_pods.except(name.as_str());
    let has_lost_its_master = |probed: &ProbedPod<'_>| {
        probed
            .server()
            .and_then(|server| server.upstream.as_ref())
            .is_some_and(|upstream| !upstream.is_up)
    };
    let has_no_master = others().next().is_some() && !others().any(ProbedPod::is_master);
    (has_no_master || others().any(has_lost_its_master))
        .then(|| format!("{name} may restart as the master, with older data than its replicas"))
}
