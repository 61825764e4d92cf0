//! Repairs replication without Sentinel, so that all members replicate from the given master.

use super::check::{has_data, has_highest_offset, is_master};
use super::eligibility::check_role_saved;
use super::failover::rejoin;
use super::failover_command::{COMMAND_TIMEOUT, replicate_from, save_role};
use crate::engine::promotion::step;
use crate::engine::{ProbeAnswers, Promotion, Rejoin, RepairDetails, RepairRequest};
use crate::engines::redis::operations;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::read_pods;
use crate::model::Rule;
use crate::phrase::{kubectl, text};
use crate::plan::{AppliedWhen, Step, Undo};

/// Returns the steps that are missing; `None` if a member does not respond.
pub(in crate::engines::redis) fn repair(
    answers: &ProbeAnswers<'_>,
    request: &RepairRequest<'_>,
) -> Option<Promotion<RepairDetails>> {
    let to = &request.primary;
    let name = request.primary.pod.name.as_str();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let (master, replicas) = request.read_all(&probed_pods)?;
    let mut repair = Promotion::<RepairDetails>::default();
    if let Some(fenced) = request.fenced {
        let servers = replicas.iter().map(|(_, server)| *server).chain([master]);
        // Replicas may use a port other than the one that the master reports, for TLS.
        let port = servers
            .clone()
            .find_map(|server| Some(&server.upstream.as_ref()?.port))
            .or(master.port.as_ref())?;
        repair.details.rejoin = Some(rejoin(
            request.workload,
            fenced,
            servers,
            to,
            to.host.as_deref()?,
            port,
        ));
    }

    let needs_promotion = master.upstream.is_some();
    if needs_promotion {
        for (member, server) in replicas.iter().chain([&(to, master)]) {
            let host = server
                .upstream
                .as_ref()
                .map(|upstream| upstream.host.as_str());
            repair
                .objections
                .extend(request.check_upstream(answers, member, host));
        }
        repair.objections.extend(check_role_saved(
            request.workload,
            replicas.iter().copied().chain([(to, master)]),
        ));
        let effect = to.command(
            format!("promote {name} (REPLICAOF NO ONE)"),
            operations::PROMOTE.with(&[]),
        );
        let undo = Undo::Impossible {
            why: text!("switch over with {}", kubectl("stateful promote", &[])),
        };
        let promote = step(
            effect,
            AppliedWhen::Observed(is_master(to)),
            vec![is_master(to)],
            undo,
            COMMAND_TIMEOUT,
        );
        let discarded = replicas
            .iter()
            .filter(|(_, server)| !contains(master, server));
        let discarded: Vec<&str> = discarded
            .map(|(member, _)| member.pod.name.as_str())
            .collect();
        repair.promote.push(Step {
            requires: vec![has_highest_offset(to, &discarded)],
            ..promote
        });
    }

    if needs_promotion || request.has_leftovers {
        repair
            .after
            .push(save_role(to, operations::REWRITE_CONFIG.with(&[])));
    }
    for (member, server) in &replicas {
        let upstream = server.upstream.as_ref()?;
        if probed_pods.named(name)?.is_host(&upstream.host)
            && !needs_promotion
            && !request.has_leftovers
        {
            continue;
        }

        if !contains(master, server) {
            let replica = &member.pod.name;
            let reason = format!(
                "{replica} may have data that {name} does not have (replication IDs or offsets \
                 differ)"
            );
            let objection = Rule::Lag
                .permanent(reason)
                .requirement("a resync replaces all data of a replica");
            repair.objections.push(
                objection
                    .fix(format!("promote {replica}, or discard its data"))
                    .under(Rule::Diverged),
            );
        }

        repair.after.push(replicate_from(
            member,
            to,
            to.host.as_deref()?,
            &upstream.port,
        ));
    }

    let keeps_data = has_data(to, master);
    match (repair.after.last_mut(), &mut repair.details.rejoin) {
        (Some(last), _) => last.ensures.push(keeps_data),
        (None, Some(Rejoin::DemoteOnReturn(demote))) => demote.ensures.push(keeps_data),
        (None, Some(Rejoin::PrepareVolumes(task))) => task.rejoined_when.push(keeps_data),
        (None, Some(Rejoin::ByFailoverManager(_)) | None) => {}
    }
    Some(repair)
}

/// Whether a server has all data of a replica. The offset of a master grows while the members are
/// probed.
pub(super) fn contains(server: &Server, replica: &Server) -> bool {
    let is_ancestor =
        |(id, end): &(String, u64)| *id == replica.replication_id && replica.offset < *end;
    server.previous_history.as_ref().is_some_and(is_ancestor)
        || replica
            .comparable_offset(server)
            .is_some_and(|offset| server.upstream.is_none() || offset <= server.offset)
}
