//! A member on new volumes: a helper pod makes a physical copy of the primary, and then the member
//! replicates from there.

use super::channel::Channel;
use super::operations;
use super::probed_pod::ProbedPods;
use super::promotion::{PromotionCheck, steps};
use super::server::Server;
use crate::engine_api::condition::Condition;
use crate::engine_api::{
    Addition, AdditionRequest, HelperTask, MemberServer, OldVolume, ProbeAnswers, Rebuild,
    RebuildRequest,
};
use crate::model::{Authority, Objection, PodName, Rule};
use crate::phrase::Quote;
use crate::plan::{AppliedWhen, Operation, Process, Step, Timeout, Undo, When};

/// The first version of MySQL with the clone plugin.
const FIRST_WITH_CLONE: &[u32] = &[8, 0, 17];

const PLUGIN_TIMEOUT: Timeout = Timeout::seconds(60);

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
    if let Some(objection) = check_copy(answers) {
        return Rebuild::refused(objection);
    }
    clone(answers, &answers.parse(Server::read), request).unwrap_or_else(|why| {
        Rebuild::by_template(&format!(
            "starts a new, writable database unless its template clones the primary; a helper pod \
             cannot, because {why}"
        ))
    })
}

/// Plans the addition of a replica. Its old data may still name the primary by another address.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let topology = answers.topology;
    if topology.is_peer_cluster() || topology.has_failover_manager() {
        return Addition::by_template();
    }
    let probed_pods = answers.parse(Server::read);
    if let Some(objection) = check_server_id(&probed_pods, request) {
        return Addition::new(OldVolume::CatchesUp).refuse(objection);
    }
    if !request.reuses_volume {
        return Addition {
            objections: Vec::from_iter(check_copy(answers)),
            ..Addition::by_template()
        };
    }

    let primary = request.primary(answers).filter(|one| one.host.is_some());
    let Some((primary, server)) =
        primary.and_then(|one| Some((one, probed_pods.answer_of(&one.pod.name).ok()?)))
    else {
        return Addition::by_template();
    };
    let name = request.name.as_str();
    let mut requires = request.has_started(primary);
    requires.push(PromotionCheck::HasSource.of(name, format!("{name} has started as a replica")));
    let follows = PromotionCheck::Follows {
        primary: primary.pod.name.clone(),
    }
    .of(name, format!("{name} replicates from {}", primary.pod.name));
    let follow = Step {
        when: When::UnlessApplied,
        requires,
        applied_when: AppliedWhen::Observed(follows.clone()),
        ensures: vec![follows],
        ..steps::replicate_from(&request.server(), primary, server)
    };
    let Some(directory) = server.variable("datadir") else {
        return Addition::by_template();
    };
    Addition {
        after: vec![follow],
        ..Addition::inspecting(
            primary.process(operations::LIST_LOGS.with(&[])),
            operations::INSPECT_OLD_DATA.with(&[directory]),
        )
    }
}

/// Refuses if the template gives each of its pods the same `server_id`. A primary serves only one
/// replica of an ID, and disconnects the other.
fn check_server_id(
    probed_pods: &ProbedPods<'_>,
    request: &AdditionRequest<'_>,
) -> Option<Objection> {
    let set = request.workload;
    let mut siblings = probed_pods
        .responding()
        .filter(|(probed, _)| set.ordinal_of(probed.name()).is_some());
    let (sibling, server) = siblings.next()?;
    if siblings.any(|(_, other)| other.id != server.id) {
        return None;
    }
    let settings = request.launch_settings.iter();
    let mut words = settings.flat_map(|setting| setting.split_whitespace());
    let is_literal = words.any(|word| {
        let option = word.to_lowercase().replace('_', "-");
        option.ends_with(&format!("server-id={}", server.id))
            && (option.starts_with("--") || option.starts_with('m'))
    });
    // The official images compute no ID, and a file that no container has written is the same in
    // all pods.
    let containers = &set.template.containers;
    let own = containers
        .iter()
        .find(|one| one.name == request.container)?;
    let is_from_file = own.uses_image_entrypoint
        && set.template.init_images.is_empty()
        && !own.image.contains("bitnami")
        && matches!(own.image_base(), "mysql" | "mariadb")
        && !request.launch_settings.iter().any(|one| one.contains('$'));
    (is_literal || is_from_file).then(|| {
        let reason = format!(
            "{} would get the server_id {} of {}",
            request.name,
            server.id,
            sibling.name()
        );
        Rule::Settings
            .permanent(reason)
            .requirement("each member needs a server_id of its own")
            .fix("derive --server-id from the ordinal of the pod in the template")
    })
}

/// Refuses if no exact copy of the primary is possible. With the override, the member starts empty,
/// and its template must fill it.
fn check_copy(answers: &ProbeAnswers<'_>) -> Option<Objection> {
    let name = &answers.topology.primaries().next()?.pod;
    let probed_pods = answers.parse(Server::read);
    let server = probed_pods.answer_of(name.as_str()).ok()?;
    let refuse = |reason: String, fix: &'static str| {
        let objection = Rule::NewCluster
            .permanent(reason)
            .requirement("without an exact copy, the member starts empty, perhaps as a primary");
        Some(objection.fix(fix).under(Rule::SelfJoin))
    };

    if server.is_mariadb() {
        if server.lacks_backup {
            return refuse(
                format!("the image of {name} has no mariadb-backup"),
                "use an image that has it, such as the official one",
            );
        }
        if server
            .variable("secure_file_priv")
            .is_some_and(|path| path.starts_with("/dev/null"))
        {
            return refuse(
                format!("secure_file_priv keeps {name} from sending its backup"),
                "set secure_file_priv to a writable directory",
            );
        }
        return None;
    }

    // https://dev.mysql.com/doc/refman/8.0/en/clone-plugin-limitations.html
    if server
        .release()
        .is_some_and(|release| release.as_slice() < FIRST_WITH_CLONE)
    {
        return refuse(
            format!("{name} has no CLONE, which needs MySQL 8.0.17"),
            "upgrade MySQL, or check that the template fills an empty member from the others",
        );
    }
    let tables = Quote::new(server.not_cloned.as_deref()?);
    refuse(
        format!("CLONE copies only InnoDB, and would leave tables of {name} empty: {tables}"),
        "on the primary, run `ALTER TABLE <table> ENGINE=InnoDB` for each; writes to that table \
         wait meanwhile",
    )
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

/// Plans the copy, or returns why none is possible.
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
    let host = primary
        .host
        .as_deref()
        .ok_or("the primary has no DNS name")?;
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
    // A failover has saved them for the former primary. The last member that returns deletes them.
    let absent: Vec<PodName> = request
        .workload
        .ordinals()
        .map(|ordinal| request.workload.pod_name(ordinal))
        .filter(|pod| !responding().any(|(member, _)| member.name() == *pod))
        .collect();
    let (before, credentials, last) = match (
        replicas().find(|member| member.name() != *name),
        replicas().next(),
    ) {
        (Some(other), _) if absent == [name.clone()] => (
            None,
            steps::credentials(other),
            Some(steps::delete_saved_credentials(primary)),
        ),
        (Some(other), _) => (None, steps::credentials(other), None),
        (None, own) => (
            own.map(|own| steps::save_credentials(own, primary, name.as_str())),
            steps::saved_credentials(primary),
            Some(steps::delete_saved_credentials(primary)),
        ),
    };
    let mut channels = responding().flat_map(|(_, server)| &server.channels);
    let account = (!channels.any(Channel::is_receiving))
        .then(|| steps::create_account(credentials.clone(), primary));
    let attach = steps::attach_new_pod(name, request.container, credentials, primary, server);
    let note = replicas().next().is_none().then(|| {
        format!(
            "unless a failover has saved the credentials of a replica, {name} replicates as the \
             user in MYSQL_REPLICATION_USER or MARIADB_REPLICATION_USER, or else as root"
        )
    });
    // Best is a replica with the same start script. After an exchange, the primary has its files.
    let alike = responding().min_by_key(|(member, _)| {
        let ordinal = request.workload.ordinal_of(&member.pod.name);
        (ordinal.is_none(), is_primary(member))
    });
    let markers = alike.map_or(&[][..], |(_, server)| &server.markers);
    let mut rebuild = Rebuild {
        note,
        before: before.into_iter().chain(account).collect(),
        clone: Some(copy_task(answers, primary, server, host, markers)),
        after: [attach].into_iter().chain(last).collect(),
        ..Rebuild::default()
    };
    if lacks_plugin(server) {
        let [install, uninstall] = plugin_steps(primary);
        rebuild.before.push(install);
        rebuild.after.push(uninstall);
    }
    Ok(rebuild)
}

/// The helper pod that copies the primary at `host`.
fn copy_task(
    answers: &ProbeAnswers<'_>,
    primary: &MemberServer,
    server: &Server,
    host: &str,
    markers: &[String],
) -> HelperTask {
    let port = server.variable("port").unwrap_or("3306");
    let markers: Vec<&str> = markers.iter().map(String::as_str).collect();
    let task = |tool: &str, operation: Operation, input: Process| {
        let name = &primary.pod.name;
        let description = format!("clone {name} onto the new volume in a helper pod ({tool})");
        HelperTask {
            input: Some(input),
            port: port.parse().ok(),
            timeout: Rebuild::TIMEOUT,
            ..HelperTask::alone(description, operation)
        }
    };
    if server.is_mariadb() {
        return task(
            "mariadb-backup",
            operations::CLONE_MARIADB.with(&[&[host, port], &markers[..]].concat()),
            primary.process(operations::SEND_BACKUP.with(&[])),
        );
    }

    // A template that sets the roles also decides whether a replica is read-only, and its start
    // scripts may write.
    let starts_writable = matches!(answers.topology.authority, Authority::Template(_))
        || !server.can_persist_read_only();
    let definition = if starts_writable {
        operations::CLONE_WRITABLE
    } else {
        operations::CLONE
    };
    let plugin = if lacks_plugin(server) {
        "temporary"
    } else {
        "permanent"
    };
    task(
        "CLONE",
        definition.with(&[&[host, port, plugin], &markers[..]].concat()),
        steps::helper_input(primary),
    )
}

/// Whether MySQL runs without the clone plugin, which defines this variable.
fn lacks_plugin(server: &Server) -> bool {
    !server.is_mariadb() && server.variable("clone_buffer_size").is_none()
}

/// Installs the clone plugin on the primary, and uninstalls it.
fn plugin_steps(primary: &MemberServer) -> [Step; 2] {
    let effect = |action: &str| {
        primary.command(
            format!("{action} the clone plugin on {}", primary.pod.name),
            operations::CLONE_PLUGIN.with(&[action]),
        )
    };
    let revert = Undo::by(effect("uninstall"), AppliedWhen::Idempotent, Vec::new());
    let not_needed = Undo::not_needed("the plugin is no longer needed");
    [
        Step::idempotent(effect("install"), revert, PLUGIN_TIMEOUT),
        Step::idempotent(effect("uninstall"), not_needed, PLUGIN_TIMEOUT),
    ]
}
