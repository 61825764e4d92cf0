//! The steps after which the next start of a server finds all its data.
//!
//! A start loads either the snapshot or the append-only file. No probe can tell which, because a
//! new pod may get other arguments or files. So a master writes the other kind too, as a spare,
//! while it still serves. A snapshot must follow the last write (see [`super::last_snapshot`]) and
//! prolongs the pause, so a spare one is left out unless something indicates a change. A last step
//! checks which data the start has loaded, and deletes the spare file.
//! <https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/>

use super::former_pods::{Former, forget};
use super::last_snapshot::{lift_saved_fence, save_before_stop};
use super::server::{NextStart, Server};
use super::topology::{ProbedPod, ProbedPods, read_pods};
use super::{modules, operations, sentinel_set};
use crate::engine_api::{Maintenance, MemberServer, ProbeAnswers, StopRequest};
use crate::model::{Known, Pod, Workload};
use crate::plan::{AppliedWhen, Effect, Returns, Step, Timeout, Undo};

/// A server that does not persist never updates such a file, but loads it whenever it starts.
const STAYS: &str = "it stays on the volume, so a later start can bring deleted keys back";

/// Timeout for writing all data to a file.
pub(super) const SAVE_TIMEOUT: Timeout = Timeout::seconds(600);

/// Whether a master starts again with all its data, after the steps of [`keep_data`].
pub(super) fn survives_restart(master: &ProbedPod<'_>) -> bool {
    let Some(server) = master.server() else {
        return false;
    };
    if server.persists != Known::Value(true) {
        return false;
    }
    match server.next_start {
        NextStart::Same => true,
        NextStart::Either => server.has_config && can_save(master, server),
        NextStart::Unknown => false,
    }
}

/// A restart may be the cure for a server that cannot save, so it must not depend on that.
fn can_save(probed: &ProbedPod<'_>, server: &Server) -> bool {
    probed.pod.is_ready() && server.failed_to_write.is_none()
}

/// How strongly something indicates that a new pod has another `appendonly`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ModeChange {
    NoSign,
    Possible,
    Likely,
}

impl ModeChange {
    /// A new template may be the cure for a lack of memory or space, so it requires no spare file.
    pub(super) fn need(self) -> Need {
        match self {
            Self::NoSign | Self::Possible => Need::Optional,
            Self::Likely => Need::Required,
        }
    }
}

pub(super) fn mode_change(
    workload: &Workload,
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
) -> ModeChange {
    let pod = probed.pod;
    let Some(own) = probed.server() else {
        return ModeChange::Likely;
    };
    let updated = updated_members(pod, probed_pods);
    if own.next_start != NextStart::Same
        || updated
            .iter()
            .any(|(_, other)| other.has_aof != own.has_aof)
    {
        return ModeChange::Likely;
    }

    let is_outdated = pod
        .revision()
        .is_some_and(|revision| revision != workload.status.update_revision);
    // The container may have started with a file that was edited in an emptyDir.
    let has_restarted = pod
        .container_states
        .iter()
        .any(|state| !state.init && state.restarts > 0);
    let has_outside_settings = pod
        .containers
        .iter()
        .any(|container| container.has_outside_settings);
    if is_outdated || has_restarted || has_outside_settings {
        ModeChange::Possible
    } else {
        ModeChange::NoSign
    }
}

/// The members whose pods were created later from another template of the same StatefulSet. They
/// show how that template starts a server.
fn updated_members<'p>(pod: &Pod, probed_pods: &'p ProbedPods<'_>) -> Vec<(&'p str, &'p Server)> {
    let set_of = |pod: &Pod| pod.meta.controller().map(|owner| owner.uid.clone());
    let mut found = Vec::new();
    for other in probed_pods {
        if let Some(server) = other.server()
            && set_of(other.pod) == set_of(pod)
            && other.pod.revision() != pod.revision()
            && other.pod.meta.created >= pod.meta.created
        {
            found.push((other.name(), server));
        }
    }
    found
}

/// Why a new template would make a master look for its files elsewhere.
pub(super) fn new_path_risk(
    master: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
) -> Option<String> {
    let path = master.server()?.snapshot.value()?;
    let (other, _) = updated_members(master.pod, probed_pods)
        .into_iter()
        .find(|(_, server)| server.snapshot.value().is_some_and(|new| new != path))?;
    Some(format!(
        "{} would not find its files: with the new template, {other} has another dir or dbfilename",
        master.name()
    ))
}

/// Why a new template would make a master load a file that lacks its last writes.
pub(super) fn new_mode_risk(
    master: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
) -> Option<String> {
    let own = master.server()?;
    let keeps_both = own.has_config || (own.has_aof && own.has_save_points);
    if keeps_both && can_save(master, own) {
        return None;
    }
    let (other, _) = updated_members(master.pod, probed_pods)
        .into_iter()
        .find(|(_, server)| server.has_aof != own.has_aof)?;
    Some(format!(
        "{} cannot save its last writes for the new template, with which {other} has another \
         appendonly",
        master.name()
    ))
}

/// Whether the kind of file that a server does not load at present gets its last write.
#[derive(Clone, Copy)]
pub(super) enum Spare {
    Current,
    Older,
}

/// Whether a run stops if the spare file cannot be written.
#[derive(Clone, Copy)]
pub(super) enum Need {
    Required,
    Optional,
}

impl Need {
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Required => "required",
            Self::Optional => "optional",
        }
    }
}

/// Keeps the data of a master, lets any member start again, and makes the sentinels forget its pod.
pub(super) fn maintenance(answers: &ProbeAnswers<'_>, stop: &StopRequest<'_>) -> Maintenance {
    let name = stop.member.name.as_str();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if sentinel_set::is_one(stop.member.workload) {
        return sentinel_set::maintenance(&probed_pods, stop);
    }
    let mut maintenance = keep_data(&probed_pods, stop).unwrap_or_default();

    if let Ok(server) = probed_pods.answer_of(name)
        && let Some(member) = stop.server(answers)
    {
        maintenance
            .before
            .extend(modules::before_stop(&member, server));

        // In an exchange, the candidate saves a snapshot even without save points.
        let is_exchange = stop.returns == Returns::Exchanged;
        let bytes = server.memory_used.unwrap_or_default();
        let saves = maintenance.save.is_some() || (is_exchange && !server.has_aof);
        if server.has_save_points || saves {
            maintenance.saved_bytes = bytes;
        }
        if server.persists == Known::Value(true) || is_exchange {
            maintenance.loaded_bytes = bytes;
        }
    }

    let former = if stop.returns.has_own_data() {
        Former::Restarted
    } else {
        Former::Rebuilt(name)
    };
    maintenance.clean_up = forget(&probed_pods, former);
    maintenance
}

/// Makes a master write each file that its next start may load. A replica resyncs instead, and in
/// an exchange the candidate writes the files.
fn keep_data(probed_pods: &ProbedPods<'_>, stop: &StopRequest<'_>) -> Option<Maintenance> {
    let probed = probed_pods.named(stop.member.name.as_str())?;
    let server = probed.server()?;
    let member = stop.member.own_server(probed.pod)?;
    if !probed.is_master() || !survives_restart(probed) || stop.returns == Returns::Exchanged {
        return None;
    }

    let change = mode_change(stop.member.workload, probed, probed_pods);
    let need = change.need();
    // The plan announces the loss of data outside of PVCs.
    let has_pvc = !probed.pod.claims.is_empty();
    let mut maintenance = Maintenance::default();
    if server.failed_to_write.is_none() {
        let last_snapshot = if server.has_aof {
            (change != ModeChange::NoSign).then_some(need)
        } else {
            Some(Need::Required)
        };
        maintenance.save = last_snapshot.map(|need| save_before_stop(&member, server, need));
    }
    if maintenance.save.is_some() && stop.returns.has_own_data() {
        let unfence = lift_saved_fence(stop.member.workload, &member, server);
        maintenance.verify.extend(unfence);
    }

    let is_current = if !can_save(probed, server) {
        false
    } else if !server.has_aof {
        let spare = write_spare_aof(&member, need);
        if matches!(stop.returns, Returns::Replaced | Returns::Rebuilt) {
            // No step could delete the file from a volume that the member no longer has.
            if change == ModeChange::Likely {
                maintenance.early.push(without_undo(spare.effect));
            }
        } else if has_pvc || change == ModeChange::Likely {
            maintenance.early.push(spare);
        }
        // A server that cannot save must fail before its writes are stopped.
        maintenance.flush = Some(write_snapshot(&member, Need::Required));
        maintenance.before.extend(maintenance.flush.clone());
        server.has_config
    } else if change == ModeChange::NoSign {
        server.has_save_points
    } else {
        maintenance.before.push(write_snapshot(&member, need));
        true
    };

    let spare = if is_current {
        Spare::Current
    } else {
        Spare::Older
    };
    if has_pvc
        && stop.returns.has_own_data()
        && let Some(check) = check_keys(&member, server, spare)
    {
        maintenance.before.push(count_keys(&member));
        maintenance.verify.push(check);
    }
    Some(maintenance)
}

fn without_undo(effect: Effect) -> Step {
    let undo = Undo::not_needed("a further copy on disk does no harm");
    Step::idempotent(effect, undo, SAVE_TIMEOUT)
}

fn write_file(member: &MemberServer, description: String, kind: &str, need: Need) -> Step {
    let operation = operations::WRITE_SPARE.with(&[kind, need.word()]);
    without_undo(member.poll(description, operation))
}

pub(super) fn write_spare_aof(member: &MemberServer, need: Need) -> Step {
    let description = format!(
        "save the data of {} also for a restart with appendonly",
        member.pod.name
    );
    Step {
        undo: drop_spare(member),
        ..write_file(member, description, "aof", need)
    }
}

pub(super) fn drop_spare(member: &MemberServer) -> Undo {
    let effect = member.poll(
        format!("delete the spare data file of {}", member.pod.name),
        operations::DROP_SPARE.with(&[]),
    );
    Undo::by(effect, AppliedWhen::Idempotent, Vec::new())
}

/// Saves a snapshot while writes continue.
pub(super) fn write_snapshot(member: &MemberServer, need: Need) -> Step {
    let description = format!(
        "leave a snapshot on the volume of {} (BGSAVE)",
        member.pod.name
    );
    write_file(member, description, "snapshot", need)
}

/// Clients change the number of keys until the server stops, so a plan cannot have it.
pub(super) fn count_keys(member: &MemberServer) -> Step {
    let effect = member.poll(
        format!(
            "record the number of keys on the volume of {}",
            member.pod.name
        ),
        operations::COUNT_KEYS.with(&[]),
    );
    Step::idempotent(effect, drop_spare(member), SAVE_TIMEOUT)
}

/// Compares a master that has started again with the `earlier` server. It needs [`count_keys`] on
/// the same volume.
pub(super) fn check_keys(master: &MemberServer, earlier: &Server, spare: Spare) -> Option<Step> {
    let path = earlier.snapshot.value()?.as_str();
    let appendonly = if earlier.has_aof { "yes" } else { "no" };
    let spare = match spare {
        Spare::Current => "current",
        Spare::Older => "older",
    };
    let effect = master.poll(
        format!(
            "check that {} has loaded its keys; delete spare files",
            master.pod.name
        ),
        operations::CHECK_KEYS.with(&[path, appendonly, spare]),
    );
    let undo = Undo::not_needed("it changes no key");
    Some(Step::idempotent(effect, undo, SAVE_TIMEOUT))
}

fn disable_aof(member: &MemberServer) -> Undo {
    let effect = member.poll(
        format!("disable the append-only file of {}", member.pod.name),
        operations::PREPARE_FILES.with(&["no"]),
    );
    Undo::by(effect, AppliedWhen::Idempotent, Vec::new())
}

/// Must precede [`save_snapshot`] and [`write_missing_aof`].
pub(super) fn prepare_files(member: &MemberServer, server: &Server, needs_aof: bool) -> Step {
    let name = &member.pod.name;
    let set = |description, is_on| {
        member.poll(
            description,
            operations::PREPARE_FILES.with(&[if is_on { "yes" } else { "no" }]),
        )
    };
    if needs_aof && !server.has_aof && server.has_config {
        return Step::idempotent(
            set(
                format!("make {name} write an append-only file; {STAYS}"),
                true,
            ),
            disable_aof(member),
            SAVE_TIMEOUT,
        );
    }

    let undo = Undo::not_needed("it changes no setting");
    Step::idempotent(
        set(
            format!("check that {name} can save its data"),
            server.has_aof,
        ),
        undo,
        SAVE_TIMEOUT,
    )
}

pub(super) fn save_snapshot(member: &MemberServer) -> Step {
    let effect = member.poll(
        format!("save a snapshot of {} (BGSAVE); {STAYS}", member.pod.name),
        operations::SAVE_SNAPSHOT.with(&[]),
    );
    Step::idempotent(
        effect,
        Undo::not_needed("a snapshot does no harm"),
        SAVE_TIMEOUT,
    )
}

/// Saves the candidate of an exchange once it has the last write. It must follow [`count_keys`],
/// whose undo also reverts this step.
pub(super) fn save_candidate(member: &MemberServer, need: Need, is_spare: bool) -> Step {
    let mut description = format!("save a snapshot of {} (BGSAVE)", member.pod.name);
    if !is_spare {
        description = format!("{description}; {STAYS}");
    }
    without_undo(member.poll(description, operations::SAVE_CANDIDATE.with(&[need.word()])))
}

/// Without `CONFIG`, `appendonly` cannot be enabled. The file is then written after the last write.
pub(super) fn write_missing_aof(member: &MemberServer, server: &Server) -> Option<Step> {
    if server.has_aof || server.has_config {
        return None;
    }
    let effect = member.poll(
        format!(
            "leave an append-only file on the volume of {}",
            member.pod.name
        ),
        operations::WRITE_AOF.with(&[]),
    );
    let undo = Undo::not_needed("the server does not read this file");
    Some(Step::idempotent(effect, undo, SAVE_TIMEOUT))
}
