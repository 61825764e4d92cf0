//! Addition and rebuild of a standby. An added one is cloned by its pod template, a rebuilt one by
//! a helper pod.

use std::path::Path;

use super::clients::ADMIT_STANDBYS;
use super::operations::{CLONE, CONNINFO, INSPECT_OLD_DATA, OLDEST_WAL};
use super::promotion::{Address, create_slots, drop_unused_slots, replicate_from, streams_from};
use super::server::Server;
use super::topology::{ProbedPods, read_pods};
use super::{archive_before_rebuild, slots};
use crate::engine_api::{
    Addition, AdditionRequest, HelperTask, MemberServer, OldVolume, ProbeAnswers, Rebuild,
    RebuildRequest,
};
use crate::model::{Known, Objection, PodName, Role, Rule, Topology, Workload};
use crate::phrase::{Quote, text};
use crate::plan::{AppliedWhen, Step, When};

/// Plans the addition of a standby.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let (name, topology) = (&request.name, answers.topology);
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let Some((primary, address)) = primary_with_address(topology, &probed_pods, request.servers)
    else {
        let why = "the primary or its host name is unknown";
        let objection = Rule::NoPrimary
            .unknown(why)
            .requirement("a standby must reach the primary")
            .fix("a pod has a host name only if the headless Service in `serviceName` exists");
        return Addition::new(OldVolume::Unknown(why.to_owned())).refuse(objection);
    };
    let own_slot = slot_name(name);
    let found = topology
        .slots
        .iter()
        .find(|slot| slot.pod == primary.name() && slot.name == own_slot);
    let mut addition = Addition::new(match found.map(|slot| slot.state.as_deref()) {
        Some(Some("lost")) => {
            OldVolume::Stale(format!("slot {own_slot} was invalidated: WAL is missing"))
        }
        Some(_) | None => OldVolume::CatchesUp,
    });
    if let Ok(server) = probed_pods.answer_of(&primary.pod.name)
        && let Some(objection) = check_sends_wal(&primary.pod.name, server)
            .or_else(|| check_admits(request, primary, server))
    {
        return addition.refuse(objection);
    }
    if !request.reuses_volume {
        addition
            .objections
            .extend(check_clones(request.launch_settings));
        addition.is_cloned_by_template = addition.objections.is_empty();
        return addition;
    }
    if addition.old_volume == OldVolume::CatchesUp {
        addition = inspection(primary, &probed_pods, found.is_some());
    }

    let standbys: Vec<_> = topology
        .members
        .iter()
        .filter(|one| one.role.value() == Some(&Role::Replica))
        .collect();
    let uses_slot = standbys.is_empty()
        || standbys
            .iter()
            .any(|one| one.slot == Some(slot_name(&one.pod)));
    let slot = if uses_slot || found.is_some() {
        own_slot
    } else {
        String::new()
    };
    if uses_slot && found.is_none() {
        addition
            .before
            .extend(create_slots(primary, std::slice::from_ref(&slot)));
    }
    // Its volume still has the primary of the time of its removal.
    addition.after.push(Step {
        // Without another standby as an example, it might stream without the new slot.
        when: if standbys.is_empty() {
            When::Always
        } else {
            When::UnlessApplied
        },
        requires: request.has_started(primary),
        applied_when: AppliedWhen::Observed(streams_from(name.as_str(), &primary.pod.name)),
        ..replicate_from(&request.server(), &primary.pod.name, &address, &slot)
    });
    addition
}

fn check_sends_wal(name: &str, primary: &Server) -> Option<Objection> {
    let settings = &primary.settings;
    let senders = settings.max_wal_senders.as_deref();
    let senders = senders.and_then(|number| number.parse::<usize>().ok());
    let reason = if settings.wal_level.as_deref() == Some("minimal") {
        format!("wal_level is minimal on {name}")
    } else if senders.is_some_and(|senders| senders <= primary.standbys.len()) {
        format!("{name} has no free WAL sender")
    } else {
        return None;
    };
    let objection = Rule::Settings.permanent(reason);
    Some(
        objection
            .requirement("a standby needs wal_level = replica, and one of max_wal_senders")
            .fix(format!("change these settings, and restart {name}")),
    )
}

/// The official image admits clients from anywhere, but no standby. Who may read all data is for
/// the owner to decide, so the rule is no step of the plan.
fn check_admits(
    request: &AdditionRequest<'_>,
    primary: &MemberServer,
    server: &Server,
) -> Option<Objection> {
    let name = &primary.pod.name;
    let method = server.missing_standby_method.as_deref()?;
    let admit = ADMIT_STANDBYS.call(&[method]).ok()?;
    let add = admit.line(name, &request.workload.meta.namespace);
    Some(
        Rule::Settings
            .permanent(format!("pg_hba.conf of {name} admits no standby"))
            .requirement("a standby needs a rule for the database `replication`")
            .fix(text!(
                "add one with {}; if a ConfigMap has that file, add it there",
                add
            )),
    )
}

/// Only the old data itself tells whose it is, and without a slot which WAL it needs.
fn inspection(primary: &MemberServer, probed_pods: &ProbedPods<'_>, has_slot: bool) -> Addition {
    // The StatefulSets of a database may have different directories.
    let server = probed_pods
        .servers()
        .max_by_key(|server| server.in_recovery);
    let Some(directory) = server.and_then(|one| one.settings.data_directory.as_deref()) else {
        return Addition::new(OldVolume::Unknown("its directory is unknown".to_owned()));
    };
    let mut arguments = vec![directory];
    if has_slot {
        arguments.push("slot");
    }
    Addition::inspecting(
        primary.process(OLDEST_WAL.with(&[])),
        INSPECT_OLD_DATA.with(&arguments),
    )
}

/// Plans the rebuild of a standby.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let mut rebuild = clone(answers, request).unwrap_or_else(|why| {
        Rebuild::by_template(&format!(
            "runs `initdb` unless its template clones the primary; a helper pod cannot, because \
             {why}"
        ))
    });

    let name = request.name.as_str();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if let Some(note) = slots::lost_with_volume_note(name, &probed_pods) {
        rebuild.add_note(&note);
    }
    if let Some(primary) = probed_pods.servers().find(|server| !server.in_recovery)
        && let Some(note) = slots::unclaimed_note(name, primary, &probed_pods)
    {
        rebuild.add_note(&note);
    }
    archive_before_rebuild(answers, request, rebuild)
}

/// Plans a base backup onto the new volume, or returns why none is possible.
fn clone(
    answers: &ProbeAnswers<'_>,
    request: &RebuildRequest<'_>,
) -> Result<Rebuild, &'static str> {
    let (name, topology) = (request.name, answers.topology);
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let (primary, Address { host, port }) =
        primary_with_address(topology, &probed_pods, request.servers)
            .ok_or("the address of the primary is unknown")?;
    let standbys = request.servers.iter().filter_map(|member| {
        Some((
            member,
            probed_pods
                .answer_of(&member.pod.name)
                .ok()
                .filter(|server| server.in_recovery)?,
        ))
    });
    let (example, server) = standbys
        .max_by_key(|(member, server)| (server.wal_receiver.is_some(), member.name() == *name))
        // A standby keeps its primary_conninfo when it is promoted. Without one, the variables of
        // the primary give the login.
        .or_else(|| Some((primary, probed_pods.answer_of(&primary.pod.name).ok()?)))
        .ok_or("the primary does not respond")?;
    let directory = server
        .settings
        .data_directory
        .as_deref()
        .unwrap_or_default();
    if !is_on_claim(request.workload, directory) {
        return Err("its data directory is unknown");
    }
    let tablespaces = probed_pods
        .answer_of(&primary.pod.name)
        .ok()
        .and_then(|source| source.tablespaces.as_deref())
        .unwrap_or_default();

    // repmgr gives each of its standbys a slot by its own name.
    let uses_slot = server
        .settings
        .primary_slot_name
        .as_ref()
        .is_some_and(|slot| !slot.is_empty() && !slot.starts_with("repmgr_slot_"));
    let current = topology.member(name).and_then(|member| member.slot.clone());
    let primary_server = probed_pods.answer_of(&primary.pod.name).ok();
    let slot = current
        .or_else(|| slots::existing_slot(name.as_str(), primary_server?, &probed_pods))
        .or_else(|| uses_slot.then(|| slot_name(name)))
        .unwrap_or_default();
    let found = topology
        .slots
        .iter()
        .find(|one| one.pod == primary.name() && one.name == slot);
    let is_lost = found.is_some_and(|slot| slot.state.as_deref() == Some("lost"));
    // The slot of a member that still streams advances beyond the start of the base backup.
    let temporary = slots::rebuild_slot(name.as_str());
    let missing =
        Some(slot.clone()).filter(|slot| !slot.is_empty() && (found.is_none() || is_lost));
    let drop_slot = |slot: &String| drop_unused_slots(primary, std::slice::from_ref(slot));
    let created = create_slots(
        primary,
        &missing
            .into_iter()
            .chain([temporary.clone()])
            .collect::<Vec<_>>(),
    );
    let mut arguments = vec![directory, host.as_str(), port.as_str(), slot.as_str()];
    arguments.extend(tablespaces.iter().map(String::as_str));
    let clone = HelperTask {
        description: format!(
            "clone {} onto the new volume in a helper pod (pg_basebackup)",
            primary.pod.name
        ),
        operation: CLONE.with(&arguments),
        input: Some(example.process(CONNINFO.with(&[&host, &port, name.as_str()]))),
        port: port.parse().ok(),
        timeout: Rebuild::TIMEOUT,
        why: String::new(),
        rejoined_when: vec![streams_from(name.as_str(), &primary.pod.name)],
        after: Vec::new(),
    };
    let before = drop_slot(&slot)
        .filter(|_| is_lost)
        .into_iter()
        .chain(created)
        .collect();
    Ok(Rebuild {
        before,
        clone: Some(clone),
        note: clone_note(request, server, tablespaces),
        after: Vec::from_iter(drop_slot(&temporary)),
        ..Rebuild::default()
    })
}

/// Whether a path is on one of the PVCs of a member.
fn is_on_claim(workload: &Workload, path: &str) -> bool {
    let containers = workload.template.containers.iter();
    containers
        .flat_map(|container| &container.mounts)
        .any(|(volume, mount)| workload.has_claim_for(volume) && Path::new(path).starts_with(mount))
}

/// Names the login of the clone, unless `example` has one, and the files that the member will lack.
fn clone_note(
    request: &RebuildRequest<'_>,
    example: &Server,
    tablespaces: &[String],
) -> Option<String> {
    let name = request.name;
    let mut notes = Vec::new();
    if example.primary_host.is_none() {
        notes.push(format!(
            "{name} is cloned as the replication user, or as the superuser if no variable has that \
             password"
        ));
    }
    if request.workload.claims_of(name).len() > 1 {
        notes.push(format!(
            "the new volumes of {name} get only the data directory, the WAL and the tablespaces"
        ));
    }
    for location in tablespaces {
        if !is_on_claim(request.workload, location) {
            notes.push(format!(
                "the tablespace in {} is on no PVC, so {name} will lack its data",
                Quote::new(location)
            ));
        }
    }
    (!notes.is_empty()).then(|| notes.join("; "))
}

fn slot_name(pod: &PodName) -> String {
    pod.as_str().replace('-', "_")
}

/// Returns the primary with its host and port.
fn primary_with_address<'a>(
    topology: &Topology,
    probed_pods: &ProbedPods<'_>,
    servers: &'a [MemberServer],
) -> Option<(&'a MemberServer, Address)> {
    let name = &topology.primaries().next()?.pod;
    let primary = servers.iter().find(|server| server.name() == *name)?;
    let server = probed_pods.answer_of(name.as_str()).ok()?;
    // Without a governing Service, it has only the name that its standbys use.
    let mut streaming = topology
        .members
        .iter()
        .filter(|one| one.receiving == Some(Known::Value(true)));
    // A certificate or a password file may accept only the name that they use.
    let required = probed_pods
        .servers()
        .filter_map(|standby| standby.wal_receiver.as_ref())
        .filter(|receiver| receiver.depends_on_host_name == Some(true))
        .filter_map(|receiver| receiver.sender_host.clone())
        .find(|host| host.split('.').next() == Some(name.as_str()));
    let host = required
        .or_else(|| primary.host.clone())
        .or_else(|| streaming.find_map(|one| one.source.clone()))?;
    let port = server.settings.port.clone()?;
    Some((primary, Address { host, port }))
}

/// Commands and variables with which a pod template clones the primary.
const CLONE_SETTINGS: &[&str] = &[
    "pg_basebackup",
    "REPMGR_PRIMARY_HOST=",
    "_REPLICATION_MODE=slave",
];

/// Refuses unless the template names a way to clone the primary. A script in an image or a mounted
/// file may do anything.
fn check_clones(launch_settings: &[String]) -> Option<Objection> {
    let clones = launch_settings
        .iter()
        .any(|one| CLONE_SETTINGS.iter().any(|word| one.contains(word)));
    (!clones).then(|| {
        let reason = "nothing shows that the pod template clones the primary";
        let rule = "on an empty volume, the image runs `initdb` and starts a second primary";
        Rule::SelfJoin.permanent(reason).requirement(rule).fix(
            "run `pg_basebackup` in an init container if the volume is empty; a script that does \
             so already is not read, and needs the override",
        )
    })
}
