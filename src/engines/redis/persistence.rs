//! The steps after which the next start of a server finds all its data.
//! <https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/>

use super::operations;
use super::server::{NextStart, Server};
use super::topology::{ProbedPod, read_pods};
use crate::engine::{Maintenance, MemberServer, ProbeAnswers, RemovalRequest};
use crate::model::Known;
use crate::plan::{AppliedWhen, Step, Timeout, Undo};

/// Timeout for writing all data to a file.
const SAVE_TIMEOUT: Timeout = Timeout::seconds(600);

/// Whether a master starts again with all its data, after [`before_stop`] and a clean shutdown.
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

/// Makes a master write each file that its next start may load. A replica resyncs instead.
pub(super) fn before_stop(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Maintenance {
    let mut maintenance = Maintenance::default();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    if let Some(probed) = probed_pods.named(request.name.as_str())
        && let Some(server) = probed.server()
        && let Some(member) = request.own_server(probed.pod)
        && probed.is_master()
        && survives_restart(probed)
        && can_save(probed, server)
    {
        maintenance.before = save_before_stop(&member, server);
    }
    maintenance
}

fn save_before_stop(member: &MemberServer, server: &Server) -> Vec<Step> {
    let needs_both = server.next_start == NextStart::Either;
    if server.has_aof && !needs_both {
        return Vec::new();
    }

    // A restart that does not wait for its member leaves out the steps that need an undo.
    let undo = Undo::NotNeeded {
        why: "a further copy on disk does no harm".to_owned(),
    };
    let mut steps = vec![Step {
        undo: undo.clone(),
        ..prepare_files(member, server, needs_both)
    }];
    if server.has_aof {
        let effect = member.command(
            format!("make {} save a snapshot when it stops", member.pod.name),
            operations::SAVE_AT_SHUTDOWN.with(&[]),
        );
        steps.push(Step::idempotent(effect, undo, SAVE_TIMEOUT));
    }
    // The shutdown saves again, but it is killed at the end of the grace period.
    steps.push(save_snapshot(member));
    steps
}

/// Must precede the other steps of this module.
pub(super) fn prepare_files(member: &MemberServer, server: &Server, needs_aof: bool) -> Step {
    let name = &member.pod.name;
    let set = |description, is_on| {
        member.poll(
            description,
            operations::PREPARE_FILES.with(&[if is_on { "yes" } else { "no" }]),
        )
    };
    if needs_aof && !server.has_aof && server.has_config {
        let undo = Undo::by(
            set(format!("disable the append-only file of {name}"), false),
            AppliedWhen::Idempotent,
            Vec::new(),
        );
        return Step::idempotent(
            set(format!("make {name} write an append-only file"), true),
            undo,
            SAVE_TIMEOUT,
        );
    }

    let undo = Undo::NotNeeded {
        why: "it changes no setting".to_owned(),
    };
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
        format!("save the data of {} (BGSAVE)", member.pod.name),
        operations::SAVE_SNAPSHOT.with(&[]),
    );
    Step::idempotent(
        effect,
        Undo::NotNeeded {
            why: "a snapshot does no harm".to_owned(),
        },
        SAVE_TIMEOUT,
    )
}

/// Without `CONFIG`, `appendonly` cannot be enabled. The file is then written after the last write.
pub(super) fn write_missing_aof(member: &MemberServer, server: &Server) -> Option<Step> {
    if server.has_aof || server.has_config {
        return None;
    }
    let effect = member.poll(
        format!("save the data of {} (BGREWRITEAOF)", member.pod.name),
        operations::WRITE_AOF.with(&[]),
    );
    let undo = Undo::NotNeeded {
        why: "the server does not read this file".to_owned(),
    };
    Some(Step::idempotent(effect, undo, SAVE_TIMEOUT))
}
