//! A member on new volumes: a helper pod loads a dump of the primary, and then the member
//! replicates from there.

use super::operations;
use super::probed_pod::ProbedPods;
use super::promotion::steps;
use super::server::Server;
use crate::engine::{HelperTask, MemberServer, ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::Authority;

/// Plans the rebuild of a member. In a group, its template must make it join.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    if let Some(seed) = seed_galera(answers, request) {
        return Rebuild {
            clone: Some(seed),
            ..Rebuild::default()
        };
    }
    if answers.topology.is_peer_cluster() || answers.topology.has_failover_manager() {
        return Rebuild::by_template(
            "starts a new, writable database unless its template makes it join the others",
        );
    }
    clone(answers, &answers.parse(Server::read), request).unwrap_or_else(|why| {
        Rebuild::by_template(&format!(
            "starts a new, writable database unless its template clones the primary; a helper pod \
             cannot, because {why}"
        ))
    })
}

/// Galera fills a member by itself, once that knows that it has to join.
fn seed_galera(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Option<HelperTask> {
    let probed_pods = answers.parse(Server::read);
    let serves = |member: &&MemberServer| {
        probed_pods
            .answer_of(&member.pod.name)
            .is_ok_and(|server| server.is_galera() && super::galera::is_serving(server))
    };
    let description =
        "make the new volume that of an empty member of the cluster, in a helper pod".to_owned();
    let input = Some(steps::helper_input(request.servers.iter().find(serves)?));
    Some(HelperTask {
        input,
        ..HelperTask::alone(description, operations::SEED_GALERA.with(&[]))
    })
}

/// Plans the dump, or returns why none is possible.
fn clone(
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    request: &RebuildRequest<'_>,
) -> Result<Rebuild, &'static str> {
    let name = request.name;
    let responding = || {
        request
            .servers
            .iter()
            .filter_map(|member| Some((member, probed_pods.answer_of(&member.pod.name).ok()?)))
    };
    let is_primary = |member: &MemberServer| {
        answers
            .topology
            .primaries()
            .any(|one| one.pod == member.name())
    };
    let (primary, server) = responding()
        .find(|(member, _)| is_primary(member))
        .ok_or("no primary responds")?;
    let (host, port) = (
        primary
            .host
            .as_deref()
            .ok_or("the primary has no DNS name")?,
        server.variable("port").unwrap_or("3306"),
    );
    if !server.is_on("log_bin") {
        return Err("the primary has no binary log");
    }
    let directory = server.variable("datadir").unwrap_or_default();
    let mut mounts = request
        .workload
        .template
        .containers
        .iter()
        .flat_map(|container| &container.mounts);
    mounts
        .find(|(volume, path)| {
            request.workload.has_claim_for(volume) && directory.starts_with(path)
        })
        .ok_or("its data directory is unknown")?;

    // Only replicas have the credentials. Without another one they are saved on the primary, as a
    // failover does.
    let replicas = || {
        responding()
            .filter(|(_, server)| server.channels.len() == 1)
            .map(|(member, _)| member)
    };
    let (before, credentials, last) = match (
        replicas().find(|member| member.name() != *name),
        replicas().next(),
    ) {
        (Some(other), _) => (None, steps::credentials(other), None),
        (None, own) => (
            own.map(|own| steps::save_credentials(own, primary, name.as_str())),
            steps::saved_credentials(primary),
            Some(steps::delete_saved_credentials(primary)),
        ),
    };
    // A template that sets the roles also decides whether a replica is read-only, and its start
    // scripts may write.
    let is_writable = matches!(answers.topology.authority, Authority::Template(_))
        || !server.can_persist_read_only();
    let operation = match (server.is_mariadb(), is_writable) {
        (true, _) => operations::CLONE_MARIADB,
        (false, true) => operations::CLONE_WRITABLE,
        (false, false) => operations::CLONE,
    };
    let clone = HelperTask {
        description: format!(
            "load a dump of {} onto the new volume in a helper pod",
            primary.pod.name
        ),
        operation: operation.with(&[host, port]),
        input: Some(steps::helper_input(primary)),
        port: port.parse().ok(),
        timeout: Rebuild::TIMEOUT,
        why: String::new(),
        rejoined_when: Vec::new(),
        after: Vec::new(),
    };
    let attach = steps::attach_new_pod(name, &primary.container, credentials, primary, server);
    let note = replicas().next().is_none().then(|| {
        format!(
            "unless a failover has saved the credentials of a replica, {name} replicates as the \
             user in MYSQL_REPLICATION_USER or MARIADB_REPLICATION_USER, or else as root"
        )
    });
    Ok(Rebuild {
        note,
        before: Vec::from_iter(before),
        clone: Some(clone),
        after: [attach].into_iter().chain(last).collect(),
        ..Rebuild::default()
    })
}
