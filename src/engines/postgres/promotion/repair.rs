//! Repairs streaming replication, so that all members stream from the given primary.

use super::check::is_streaming_from;
use super::eligibility::check_replay_active;
use super::steps::Address;
use super::{PromotionCheck, failover, steps};
use crate::engine_api::condition::Condition;
use crate::engine_api::{MemberServer, ProbeAnswers, Promotion, RepairDetails, RepairRequest};
use crate::engines::postgres::server::Server;
use crate::engines::postgres::topology::{ProbedPods, read_pods};
use crate::engines::postgres::{archive, slots};
use crate::model::{Objection, Rule, Verdict};
use crate::phrase::{kubectl, text};

/// Returns the steps that are missing; `None` if a member does not respond.
pub(in crate::engines::postgres) fn repair(
    answers: &ProbeAnswers<'_>,
    request: &RepairRequest<'_>,
) -> Option<Promotion<RepairDetails>> {
    let to = &request.primary;
    let name = request.primary.pod.name.as_str();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let (primary, standbys) = request.read_all(&probed_pods)?;
    let (diverged, standbys): (Vec<_>, Vec<_>) = standbys.into_iter().partition(|(_, server)| {
        primary
            .fork_from(server)
            .is_some_and(|fork| server.replay_lsn > Some(fork))
    });
    let needs_rebuild = |(member, _): &(&MemberServer, &Server)| {
        let rebuild = kubectl(
            "stateful rebuild {} -n {}",
            &[&member.pod.name, &request.workload.meta.namespace],
        );
        text!(
            "{} has WAL that {name} lacks, and cannot replicate from it before {}",
            member.pod.name,
            rebuild
        )
    };
    let is_detached = |(member, server): &&(&MemberServer, &Server)| {
        primary.in_recovery || !is_streaming_from(&member.pod.name, server, primary, &probed_pods)
    };
    let detached: Vec<_> = standbys.iter().filter(is_detached).collect();
    let mut repair: Promotion<RepairDetails> = Promotion {
        notes: diverged.iter().map(needs_rebuild).collect(),
        ..Promotion::default()
    };
    // Any standby may have been the primary of the timeline that a promotion ends.
    let ends_archived_timeline = primary.in_recovery && primary.archives();
    let transfers: Vec<_> = standbys
        .iter()
        .filter(|(_, server)| ends_archived_timeline || server.has_wal_to_transfer(primary))
        .map(|(member, _)| archive::transfer(member, to))
        .collect();
    // No rebuild is in progress, because it would block this run.
    let left_by_rebuilds: Vec<String> = primary
        .slots
        .iter()
        .filter(|slot| slots::is_of_rebuild(slot, &probed_pods))
        .map(|slot| slot.slot_name.clone())
        .collect();
    repair
        .after
        .extend(steps::drop_unused_slots(to, &left_by_rebuilds));
    if detached.is_empty()
        && transfers.is_empty()
        && !primary.in_recovery
        && !request.has_leftovers
        && request.fenced.is_none()
    {
        return Some(repair);
    }

    if primary.in_recovery {
        let all = standbys.iter().copied().chain([(to, primary)]);
        let upstreams = all.filter_map(|(member, server)| {
            request.check_upstream(answers, member, server.primary_host.as_deref())
        });
        repair
            .objections
            .extend(upstreams.chain(check_replay_active(
                name,
                &request.workload.meta.namespace,
                primary,
            )));

        if let Verdict::Fails(Objection { reason: why, .. }) =
            has_most_wal(name, primary, &probed_pods)
        {
            repair.objections.push(
                Rule::Lag
                    .permanent(why)
                    .requirement("the member with the most WAL must be promoted"),
            );
        }
        let most_wal = PromotionCheck::MostWal.of(
            name,
            format!("all members are standbys, and none has more WAL than {name}"),
        );
        repair.promote.push(steps::promote_step(
            to,
            "another member",
            steps::promote(to),
            vec![most_wal],
        ));
    }

    let slot = |server: &Server| {
        server
            .settings
            .primary_slot_name
            .clone()
            .unwrap_or_default()
    };
    let has_slot =
        |server: &Server, name: &str| server.slots.iter().any(|slot| slot.slot_name == name);

    // Only slots named after members: the names become part of statements.
    let member_slots: Vec<String> = answers
        .pods
        .iter()
        .map(|pod| pod.meta.name.replace('-', "_"))
        .collect();
    let missing = detached.iter().map(|(_, server)| slot(server));
    let mut missing: Vec<String> = missing.filter(|name| member_slots.contains(name)).collect();
    let address = Address {
        host: to.host.clone()?,
        port: primary.settings.port.clone()?,
    };
    if let Some(fenced) = request.fenced {
        let uses_slots = standbys
            .iter()
            .map(|(_, server)| *server)
            .chain([primary])
            .any(|server| !slot(server).is_empty());
        let member = fenced.pod.as_str();
        let slot = slots::existing_slot(member, primary, &probed_pods)
            .or_else(|| uses_slots.then(|| member.replace('-', "_")));
        if let Some(note) = slots::unclaimed_note(member, primary, &probed_pods) {
            repair.notes.push(note.into());
        }
        let task = failover::rejoin(
            fenced.pod.as_str(),
            to,
            primary,
            &address,
            slot.as_deref().unwrap_or_default(),
        );
        repair.details.rejoin = Some(task.into());
        missing.extend(slot);
    }

    missing.retain(|name| !has_slot(primary, name));
    repair.after.push(steps::keep_as_primary(to));
    repair.after.extend(steps::create_slots(to, &missing));
    repair.after.extend(
        detached
            .iter()
            .map(|(member, server)| steps::replicate_from(member, name, &address, &slot(server))),
    );
    repair.after.extend(transfers);
    for (member, server) in &standbys {
        let obsolete: Vec<String> = member_slots
            .iter()
            .filter(|name| has_slot(server, name))
            .cloned()
            .collect();
        repair.after.push(steps::clean_up_standby(
            member,
            &obsolete,
            steps::streams_from(&member.pod.name, name),
        ));
    }
    if primary.in_recovery && probed_pods.servers().any(Server::archives) {
        repair.after.push(archive::verify_archiver(to));
    }
    Some(repair)
}

/// Passes if all members are standbys of the same database, and none has more WAL than the
/// candidate.
pub(super) fn has_most_wal(
    name: &str,
    candidate: &Server,
    probed_pods: &ProbedPods<'_>,
) -> Verdict {
    let history = |server: &Server| (server.system_identifier.clone(), server.timeline());
    let compare = |other: &str| match probed_pods.answer_of(other) {
        Err(why) => Verdict::unknown(format!("{other} does not respond ({why})")),
        Ok(server) if !server.in_recovery => Verdict::broken(format!("{other} is the primary")),
        Ok(server) if server.wal_end().is_none() || server.replay_idle != Some(true) => {
            Verdict::not_yet(format!("{other} has not replayed all of its WAL"))
        }
        Ok(server) if history(server) != history(candidate) => Verdict::broken(format!(
            "{other} and {name} have different timelines or system identifiers"
        )),
        Ok(server) if server.replay_lsn > candidate.replay_lsn => Verdict::broken(format!(
            "{other} has more WAL than {name}: promote {other} instead"
        )),
        Ok(_) => Verdict::Passes,
    };
    probed_pods
        .iter()
        .map(|probed| compare(probed.name()))
        .fold(Verdict::Passes, Verdict::and)
}
