//! Repairs replication, so that all members replicate from the given master.
//!
//! With Sentinel, it only promotes the member that the sentinels report as the master: they would
//! demote any other one, and never promote this one again.

use super::check::{has_data, has_highest_offset, is_master, is_not_being_replaced};
use super::eligibility::check_role_saved;
use super::failover::rejoin;
use super::failover_command::{COMMAND_TIMEOUT, replicate_from, save_role};
use crate::engine_api::answer::identifier;
use crate::engine_api::promotion::step;
use crate::engine_api::{
    MemberServer, ProbeAnswers, Promotion, Rejoin, RepairDetails, RepairRequest,
};
use crate::engines::redis::operations;
use crate::engines::redis::sentinel::MonitoredMaster;
use crate::engines::redis::server::Server;
use crate::engines::redis::topology::{ProbedPods, has_sentinels, read_pods};
use crate::model::{Known, Objection, Rule};
use crate::phrase::{count, kubectl, text};
use crate::plan::{AppliedWhen, Step, Undo};

/// Enough of a replication ID to tell it from that of another member.
const SHORT_ID_CHARS: usize = 8;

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
        let undo = Undo::impossible(text!(
            "switch over with {}",
            kubectl("stateful promote", &[])
        ));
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
        let mut requires = vec![has_highest_offset(to, &discarded)];
        if has_sentinels(&probed_pods) {
            repair.objections.extend(check_monitored(to, &probed_pods));
            requires.push(is_not_being_replaced(to));
        }
        repair.promote.push(Step {
            requires,
            ..promote
        });
    }

    if needs_promotion || request.has_leftovers {
        repair.after.push(save_role(to));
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
                "{replica} may have data that {name} does not have ({replica}: {}; {name}: {})",
                describe_data(server),
                describe_data(master)
            );
            let fix = if !needs_promotion || !has_all_data(server, &probed_pods) {
                format!("save the keys that you need from {replica} first")
            } else if has_sentinels(&probed_pods) || request.workload.keeps_role() {
                format!("use --to {replica}")
            } else {
                // The template may allow no other master.
                format!(
                    "to keep that data, run `REPLICAOF NO ONE` on {replica}, let {name} replicate \
                     from it until it is in sync, and then reverse the two roles in the same way"
                )
            };
            repair.objections.push(
                Rule::Diverged
                    .permanent(reason)
                    .requirement("a resync replaces all data of a replica")
                    .fix(fix),
            );
        }

        let mut attach = replicate_from(member, to, to.host.as_deref()?, &upstream.port);
        if has_sentinels(&probed_pods) {
            attach
                .requires
                .extend([is_master(to), is_not_being_replaced(to)]);
        }
        repair.after.push(attach);
    }

    let keeps_data = has_data(to, master);
    repair.keeps_data = Some(keeps_data.clone());
    match (repair.after.last_mut(), &mut repair.details.rejoin) {
        (Some(last), _) => last.ensures.push(keeps_data),
        (None, Some(Rejoin::DemoteOnReturn(demote))) => demote.ensures.push(keeps_data),
        (None, Some(Rejoin::PrepareVolumes(task))) => task.rejoined_when.push(keeps_data),
        // No member resyncs from it.
        (None, Some(Rejoin::ByFailoverManager(_)) | None) => repair.keeps_data = None,
    }
    Some(repair)
}

/// Refuses unless the sentinels that respond report `to` as the master.
fn check_monitored(to: &MemberServer, probed_pods: &ProbedPods<'_>) -> Option<Objection> {
    let name = &to.pod.name;
    let requirement = "sentinels demote every master but the one that they monitor";
    let mut views: Vec<&MonitoredMaster> = Vec::new();
    for probed in probed_pods {
        if let Some(Ok(all)) = probed.sentinel_views() {
            views.extend(all);
        }
    }
    if views.is_empty() {
        let objection = Rule::Manager.unknown("no sentinel reports a master");
        return Some(
            objection
                .requirement(requirement)
                .fix("bring a sentinel back first"),
        );
    }

    let candidate = probed_pods.named(name)?;
    let other = views
        .iter()
        .find(|view| !candidate.is_host(&view.master.host))?;
    let monitored = probed_pods
        .responding()
        .find(|(probed, _)| views.iter().all(|view| probed.is_host(&view.master.host)));
    let fix = match monitored {
        Some((probed, server)) if has_all_data(server, probed_pods) => {
            format!("use --to {}", probed.name())
        }
        // A sentinel that still has the old master would spread it to the others again.
        Some(_) | None => format!(
            "run `SENTINEL REMOVE` on all sentinels; then, on each, `SENTINEL MONITOR` with the \
             address of {name}, and `SENTINEL SET` with its former options"
        ),
    };
    let reason = format!(
        "a sentinel reports {} as the master",
        identifier(&other.master.host)
    );
    Some(
        Rule::Manager
            .permanent(reason)
            .requirement(requirement)
            .fix(fix),
    )
}

/// The figures by which a person compares members: `1500 keys, offset 33309 of history 3fa2c1d0`.
fn describe_data(server: &Server) -> String {
    let keys = match &server.keys {
        Known::Value(keys) => count(*keys, "key"),
        Known::Unknown(_) => "keys unknown".to_owned(),
    };
    let history: String = server.replication_id.chars().take(SHORT_ID_CHARS).collect();
    format!(
        "{keys}, offset {} of history {}",
        server.offset,
        identifier(&history)
    )
}

fn has_all_data(server: &Server, probed_pods: &ProbedPods<'_>) -> bool {
    probed_pods.servers().all(|other| contains(server, other))
}

/// Whether a replica has started empty, and has received nothing since. An RDB file would have
/// restored its offset. An append-only file does not, and the probe may not count all its keys.
fn has_no_data(replica: &Server) -> bool {
    let may_have_aof = replica.has_aof || replica.persists.value().is_none();
    replica.offset <= 1 && !may_have_aof && replica.keys == Known::Value(0)
}

/// Whether a server has all data of a replica. The offset of a master grows while the members are
/// probed.
pub(super) fn contains(server: &Server, replica: &Server) -> bool {
    let is_ancestor =
        |(id, end): &(String, u64)| *id == replica.replication_id && replica.offset < *end;
    has_no_data(replica)
        || server.previous_history.as_ref().is_some_and(is_ancestor)
        || replica
            .comparable_offset(server)
            .is_some_and(|offset| server.upstream.is_none() || offset <= server.offset)
}
