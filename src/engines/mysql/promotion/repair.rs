//! Repairs asynchronous replication, so that all members replicate from the given primary.

use super::check::has_all_transactions;
use super::eligibility::{check_filters, check_gtids, check_no_errant_transactions, source_of};
use super::{PromotionCheck, events, failover, steps};
use crate::engine_api::condition::Condition;
use crate::engine_api::{
    FailedPrimary, HelperTask, MemberServer, ProbeAnswers, Promotion, RepairDetails, RepairRequest,
};
use crate::engines::mysql::server::Server;
use crate::model::{Objection, Rule, Verdict};
use crate::phrase::{kubectl, text};
use crate::plan::Step;

/// Returns the steps that are missing; `None` if a member does not respond, and for Group
/// Replication.
pub(in crate::engines::mysql) fn repair(
    answers: &ProbeAnswers<'_>,
    request: &RepairRequest<'_>,
) -> Option<Promotion<RepairDetails>> {
    let to = &request.primary;
    let name = request.primary.pod.name.as_str();
    let probed_pods = answers.parse(Server::read);
    let (primary, replicas) = request.read_all(&probed_pods)?;
    let all = || replicas.iter().copied().chain([(to, primary)]);
    if all().any(|(_, server)| server.is_group_member()) {
        return None;
    }

    let mut repair = Promotion::<RepairDetails>::default();
    if !primary.is_writable || !primary.channels.is_empty() {
        for (member, server) in all() {
            let sources = server
                .channels
                .iter()
                .map(|channel| source_of(&probed_pods, channel));
            repair.objections.extend(
                sources.filter_map(|source| request.check_upstream(answers, member, Some(&source))),
            );
        }
        if let Verdict::Fails(Objection { reason: why, .. }) =
            has_all_transactions(name, None, primary, &probed_pods)
        {
            repair.objections.push(
                Rule::Lag
                    .permanent(why)
                    .requirement("the member with all transactions must be promoted"),
            );
        }
        repair.objections.extend(check_filters(to, primary));
        let complete = PromotionCheck::AllTransactions
            .of(name, format!("{name} has the transactions of all members"));
        let requires = request
            .replicas
            .iter()
            .map(|member| steps::fenced(&member.pod.name))
            .chain([complete])
            .collect();
        repair.promote.push(Step {
            requires,
            ..steps::make_writable(
                to,
                text!("switch over with {}", kubectl("stateful promote", &[])),
            )
        });
    } else if request.has_leftovers && primary.is_mariadb() {
        repair.after.push(steps::unfence(to));
    }

    let with_credentials = replicas
        .iter()
        .find(|(_, server)| server.channels.len() == 1);
    for (member, server) in &replicas {
        let replica = &member.pod.name;
        let refuse = |reason: String| {
            Rule::Replicating
                .permanent(reason)
                .requirement("every replica must be read-only, with one source")
        };
        match (server.channels.as_slice(), with_credentials) {
            _ if server.is_writable => {
                repair
                    .objections
                    .push(refuse(format!("{replica} is writable: read_only is off")));
            }
            ([channel], _)
                if source_of(&probed_pods, channel) == name
                    && channel.is_applying()
                    && !request.has_leftovers => {}
            ([_], _) => {
                if primary.is_writable {
                    repair.objections.extend(check_no_errant_transactions(
                        request.workload,
                        member,
                        server,
                        primary,
                    ));
                }
                repair
                    .after
                    .push(steps::replicate_from(member, to, primary));
            }
            ([], _)
                if primary.is_writable
                    && server
                        .difference(primary)
                        .is_some_and(|own| !own.is_empty()) =>
            {
                repair.notes.push(text!(
                    "{replica} stays detached until its `rebuild`: it has transactions that {name} \
                     does not have"
                ).essential());
            }
            // An abandoned switchover may have left clients and the read-only default there.
            ([], Some((other, _))) => {
                repair.after.extend([
                    steps::attach(member, other, to, primary),
                    steps::disconnect_clients(member),
                ]);
            }
            (channels, _) => repair
                .objections
                .push(refuse(format!("{replica} has {} sources", channels.len()))),
        }
    }

    if let Some(fenced) = request.fenced {
        let replica = with_credentials.map(|(other, _)| *other);
        repair.details.rejoin = Some(rejoin(fenced, to, primary, replica).into());
        repair.interim_notes.push(text!(
            "{} cannot discard transactions: if it has unreplicated ones, it stays read-only until \
             its `rebuild`",
            fenced.pod
        ));
    }

    if !repair.promote.is_empty() || !repair.after.is_empty() || repair.details.rejoin.is_some() {
        repair.objections.extend(check_gtids(all()));
        repair.notes.extend(events::disabled_notes(
            &request.workload.meta.namespace,
            to,
            primary,
        ));
    }
    Some(repair)
}

/// Lets a fenced member rejoin with the credentials of `replica`. Without one, the failover has
/// saved them on the new primary.
fn rejoin(
    fenced: &FailedPrimary,
    to: &MemberServer,
    primary: &Server,
    replica: Option<&MemberServer>,
) -> HelperTask {
    let replicate = |credentials| steps::rejoin(fenced, credentials, to, primary);
    let after = match replica {
        Some(replica) => vec![replicate(steps::credentials(replica))],
        None => vec![
            replicate(steps::saved_credentials(to)),
            steps::delete_saved_credentials(to),
        ],
    };
    failover::rejoin(fenced.pod.as_str(), to, primary, after)
}
