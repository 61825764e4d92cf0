//! A promotion by exchange of volumes. The candidate never becomes a master: it saves its data, and
//! the master starts with those files.
//!
//! ```text
//! before   the candidate writes each kind of file that the master may read
//! fence    the master refuses writes until the replicas have all; the candidate saves a snapshot,
//!          if the master needs one; a master that has only snapshots saves one for the undo
//! promote  a configuration file on the candidate's volume no longer names a master
//! after    the replicas find the master under its old name, and resync by themselves
//! ```

use super::check::{
    all_caught_up, has_loaded, is_fenced, is_master, is_most_advanced, replicates_from,
};
use super::eligibility::{self, is_on_pvc};
use super::failover_command::{COMMAND_TIMEOUT, REPLICATION_TIMEOUT};
use super::preconditions::test_logins;
use super::{FENCE_REPLICAS, Failover, Switchover};
use crate::engine_api::operation::Definition;
use crate::engine_api::promotion::wait_until;
use crate::engine_api::{
    ExchangeDetails, FailoverByExchangeDetails, MemberServer, Promotion, PromotionRequest, Takeover,
};
use crate::engines::redis::last_snapshot::save_before_stop;
use crate::engines::redis::persistence::{
    ModeChange, Need, Spare, check_keys, count_keys, drop_spare, mode_change, new_path_risk,
    prepare_files, save_candidate, save_snapshot, write_missing_aof, write_snapshot,
    write_spare_aof,
};
use crate::engines::redis::server::{NextStart, Server};
use crate::engines::redis::{consumers, operations};
use crate::model::{Known, Objection, Rule};
use crate::phrase::text;
use crate::plan::{AppliedWhen, Effect, Reversal, Step, Summary, Undo};

pub(super) fn switchover(switchover: &Switchover<'_>) -> Promotion<ExchangeDetails> {
    let request = switchover.request;
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let master = switchover.primary;
    let candidate = switchover.candidate;
    let mut objections = eligibility::check_replication(switchover);
    objections.extend(check_files(request, candidate).or_else(|| check_alike(switchover)));
    objections.extend(check_next_path(switchover));

    let files = Files::of(switchover);
    let replicas = switchover.replicas().map(|(member, _)| member);
    let mut before = test_logins(switchover, replicas, from);
    before.extend(files.before);
    let mut after = follow(request);
    after.extend(check_keys(from, master, files.spare));
    let mut fence = vec![stop_writes(switchover), count_keys(to)];
    fence.extend(files.in_pause);
    fence.extend(save_for_undo(from, master));
    if has_config_on_volume(request, from, master) {
        fence.push(configure_as_replica(from, candidate));
    }

    Promotion {
        objections,
        summary: Summary::lossless(format!(
            "writes pause until {} has restarted and is ready",
            from.pod.name
        )),
        notes: Vec::from_iter(consumers::note(
            master,
            switchover.probed_pods,
            consumers::RESYNC,
        )),
        before,
        fence,
        promote: vec![hand_over(request, candidate)],
        details: ExchangeDetails {
            way_back_note: None,
            restart_risk: restart_risk(from, master),
            may_stop: vec![
                is_fenced(from),
                all_caught_up(from, switchover.members().map(|(_, server)| server)),
            ],
            demote: vec![wait_until(replicates_from(to, from), REPLICATION_TIMEOUT)],
            stopped_when: Vec::new(),
            takeover: takeover(request, candidate),
        },
        after,
        ..Promotion::default()
    }
}

/// An undo starts the master with its own files, and its replicas then resync from it.
fn save_for_undo(member: &MemberServer, master: &Server) -> Option<Step> {
    if master.has_aof || restart_risk(member, master).is_some() {
        return None;
    }
    let last = save_before_stop(member, master, Need::Required);
    let undo = Undo::by(last.continue_writes, AppliedWhen::Idempotent, Vec::new());
    Some(Step::idempotent(last.save, undo, last.timeout))
}

fn restart_risk(member: &MemberServer, master: &Server) -> Option<String> {
    let start = if master.persists != Known::Value(true) {
        "saves no data: it would restart empty"
    } else if !master.has_aof && master.failed_to_write.is_some() {
        "cannot save its data: it would restart without its last writes"
    } else {
        return None;
    };
    Some(format!(
        "{} {start}, and its replicas would resync from it",
        member.pod.name
    ))
}

/// The settings of the failed master are unknown, so the candidate writes both kinds of files.
pub(super) fn failover(failover: &Failover<'_>) -> Promotion<FailoverByExchangeDetails> {
    let request = failover.request;
    let to = &failover.request.candidate;
    let from = failover.failed_primary.pod.as_str();
    let mut objections = failover.objections();
    objections.extend(check_files(request, failover.candidate));
    let mut fence = vec![Step {
        requires: vec![is_most_advanced(to, from)],
        ..save_snapshot(to)
    }];
    fence.extend(write_missing_aof(to, failover.candidate));
    let before = vec![prepare_files(to, failover.candidate, true)];
    Promotion::unless_refused(objections, || Promotion {
        before,
        fence,
        promote: vec![hand_over(request, failover.candidate)],
        details: FailoverByExchangeDetails {
            unreplicated: failover.unreplicated(),
            takeover: takeover(request, failover.candidate),
            verify: None,
        },
        after: follow(request),
        ..failover.base_promotion()
    })
}

/// The steps with which the candidate writes the files for the start of the master.
struct Files {
    before: Vec<Step>,
    in_pause: Vec<Step>,
    spare: Spare,
}

impl Files {
    fn of(switchover: &Switchover<'_>) -> Self {
        let request = switchover.request;
        let to = &request.candidate;
        let master = switchover.primary;
        let candidate = switchover.candidate;
        let change_of = |member: &MemberServer| match switchover.probed_pod(member) {
            Some(probed) => mode_change(request.workload, probed, switchover.probed_pods),
            None => ModeChange::Likely,
        };

        // The master starts with its own template, but with the configuration on the candidate's
        // volume.
        let mut change = change_of(switchover.from);
        if has_config_on_volume(request, switchover.from, candidate) {
            change = change.max(change_of(to));
            if candidate.has_aof != master.has_aof {
                change = ModeChange::Likely;
            }
        }
        let may_change = change != ModeChange::NoSign;
        let mut files = Self {
            before: vec![prepare_files(to, candidate, master.has_aof)],
            in_pause: Vec::new(),
            spare: Spare::Current,
        };

        if !master.has_aof {
            files
                .in_pause
                .push(save_candidate(to, Need::Required, false));
        } else if may_change {
            files.before.push(Step {
                undo: drop_spare(to),
                ..write_snapshot(to, change.need())
            });
            files.in_pause.push(save_candidate(to, change.need(), true));
        } else if !master.has_save_points || !candidate.has_save_points {
            files.spare = Spare::Older;
        }

        if master.has_aof || may_change {
            files.in_pause.extend(write_missing_aof(to, candidate));
        }
        if !master.has_aof && !candidate.has_aof {
            let is_cache = master.persists == Known::Value(false);
            if may_change || !is_cache {
                files.before.push(write_spare_aof(to, change.need()));
            }
            if !may_change && (is_cache || !candidate.has_config) {
                files.spare = Spare::Older;
            }
        }
        files
    }
}

fn check_next_path(switchover: &Switchover<'_>) -> Option<Objection> {
    let from = switchover.from;
    // An unknown path is an objection already.
    switchover.primary.snapshot.value()?;
    let reason = if switchover.primary.next_start == NextStart::Unknown {
        format!(
            "the configuration file of {} has another dir or dbfilename than its server",
            from.pod.name
        )
    } else {
        new_path_risk(switchover.probed_pod(from)?, switchover.probed_pods)?
    };
    let fix = "give its next start the dir and dbfilename of the running server";
    Some(Rule::EmptyPrimary.permanent(reason).fix(fix))
}

fn check_files(request: &PromotionRequest<'_>, candidate: &Server) -> Option<Objection> {
    let name = &request.candidate.pod.name;
    let limit = "the master must find the files of the candidate on its volume";
    match &candidate.snapshot {
        Known::Value(path)
            if is_on_pvc(request.workload, &request.new_primary().container, path) =>
        {
            None
        }
        Known::Value(path) => Some(
            Rule::Durability
                .permanent(format!("{path} of {name} is not on a PVC"))
                .requirement(limit),
        ),
        Known::Unknown(why) => Some(
            Rule::NotRead
                .unknown(format!("the files of {name} are unknown ({why})"))
                .requirement(limit),
        ),
    }
}

fn check_alike(switchover: &Switchover<'_>) -> Option<Objection> {
    let master = switchover.primary;
    let candidate = switchover.candidate;
    let what = if master.snapshot != candidate.snapshot {
        "another dir or dbfilename"
    } else if master.version.release() < candidate.version.release() {
        "a newer version"
    } else {
        return None;
    };
    let reason = format!(
        "{} has {what} than {}",
        switchover.request.candidate.pod.name, switchover.from.pod.name
    );
    Some(
        Rule::Settings
            .permanent(reason)
            .requirement("the master must load the files of the candidate"),
    )
}

fn stop_writes(switchover: &Switchover<'_>) -> Step {
    let from = switchover.from;
    let name = &switchover.from.pod.name;
    let fence = FENCE_REPLICAS.to_string();
    let replicas = switchover.replicas().count().to_string();
    let required = switchover
        .primary
        .min_replicas
        .value()
        .copied()
        .unwrap_or_default()
        .to_string();
    let effect = from.poll(
        format!("make {name} refuse writes, and wait for its replicas"),
        operations::FENCE.with(&[&fence, &replicas]),
    );
    let revert = from.poll(
        format!("make {name} accept writes again"),
        operations::UNFENCE.with(&[&required]),
    );
    Step::idempotent(
        effect,
        Undo::by(revert, AppliedWhen::Idempotent, Vec::new()),
        COMMAND_TIMEOUT,
    )
}

fn has_config_on_volume(
    request: &PromotionRequest<'_>,
    member: &MemberServer,
    server: &Server,
) -> bool {
    server
        .file
        .as_ref()
        .is_some_and(|file| is_on_pvc(request.workload, &member.container, file))
}

/// Names the master of `like` in the configuration file of a member, or none.
fn set_master(member: &MemberServer, description: String, like: Option<&Server>) -> Effect {
    let with = |operation: Definition, arguments: &[&str]| {
        member.command(description, operation.with(arguments))
    };
    match like.and_then(|server| server.upstream.as_ref()) {
        Some(master) => with(operations::SET_MASTER, &[&master.host, &master.port]),
        None => with(operations::UNSET_MASTER, &[]),
    }
}

/// Makes the data of the master start as a replica, with the upstream that the candidate has now.
fn configure_as_replica(master: &MemberServer, candidate: &Server) -> Step {
    let name = &master.pod.name;
    let description = format!("configure the data of {name} to start as a replica");
    let revert = master.poll(
        format!("configure {name} as the master"),
        operations::STAY_MASTER.with(&[]),
    );
    Step::idempotent(
        set_master(master, description, Some(candidate)),
        Undo::by(revert, AppliedWhen::Idempotent, Vec::new()),
        COMMAND_TIMEOUT,
    )
}

fn hand_over(request: &PromotionRequest<'_>, candidate: &Server) -> Step {
    let to = &request.candidate;
    let name = &request.candidate.pod.name;
    let description = format!("make the data of {name} that of the master");
    let revert = format!("keep {name} as a replica");
    let (effect, revert) = if has_config_on_volume(request, request.new_primary(), candidate) {
        (
            set_master(to, description, None),
            set_master(to, revert, Some(candidate)),
        )
    } else {
        (
            Effect::Wait { description },
            Effect::Wait {
                description: revert,
            },
        )
    };
    let by = Box::new(Reversal {
        effect: revert,
        applied_when: AppliedWhen::Idempotent,
        ensures: Vec::new(),
    });

    Step::idempotent(
        effect,
        Undo::PointOfNoReturn {
            by,
            why: text!("the volumes of {name} go to the master"),
        },
        COMMAND_TIMEOUT,
    )
}

fn takeover(request: &PromotionRequest<'_>, candidate: &Server) -> Takeover {
    let master = request.new_primary();
    Takeover {
        started_when: vec![has_loaded(master, candidate), is_master(master)],
        ..Takeover::default()
    }
}

fn follow(request: &PromotionRequest<'_>) -> Vec<Step> {
    let follows = |member| {
        wait_until(
            replicates_from(member, request.new_primary()),
            REPLICATION_TIMEOUT,
        )
    };
    request.siblings.iter().map(follows).collect()
}
