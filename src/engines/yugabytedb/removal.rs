//! Removes a tablet server: blacklists it, so that its tablets move to other servers first. Masters
//! cannot be removed.

use serde::{Deserialize, Serialize};

use super::universe::{ListedServer, Universe};
use super::{SCRIPT, belongs_to};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::{OneOf, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::removal::{
    ClusterAdmin, current_objections, last_pod, none_remaining, observed_undo, passes_if,
};
use crate::engine_api::script::change_argv;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, Pod, Rule, Verdict};
use crate::phrase::count;
use crate::plan::{AppliedWhen, Check, Effect, Step, Timeout, Undo};

/// Moving the tablets of a large server takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// The masters report a server as dead after one minute.
const SETTING_TIMEOUT: Timeout = Timeout::seconds(180);

operations! {
    CHANGE_BLACKLIST = "yugabytedb.change-blacklist" (OneOf(&["ADD", "REMOVE"]), Word)
        => |args| change_argv(SCRIPT, &["change_blacklist", args[0], args[1]]);
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let refused = |objection| Removal::refused(vec![objection]);
    let unknown =
        |why: &str| request.refuse_unknown(why, "the state of the universe must be known");
    let Some(pod) = answers
        .pods
        .iter()
        .find(|pod| pod.meta.name == request.name.0)
    else {
        return unknown("pod not found");
    };
    let universe = match Universe::read(answers.outputs, pod) {
        Ok(universe) => universe,
        Err(why) => return unknown(&why),
    };
    if universe.masters.iter().any(|row| belongs_to(row, pod)) {
        return refused(master_objection(pod));
    }
    let servers = match &universe.servers {
        Ok(servers) => servers,
        Err(why) => return unknown(why),
    };
    let Some(own) = servers.iter().find(|row| belongs_to(row, pod)) else {
        return unknown("no master lists it");
    };
    let mut objections = objections(answers, request, &universe, own);
    objections.extend(last_pod(request));
    let Some(admin) = request.admin(own.address) else {
        return Removal::refused(objections);
    };
    Removal {
        objections,
        before: vec![request.when_safe(drain(&admin))],
        still_empty: Some(is_empty(&admin)),
        after: vec![clear_blacklist(&admin)],
        bytes_to_move: Some(Known::or_unknown(
            own.bytes,
            "the amount of data on the server is unknown",
        )),
        drains_data: true,
        ..Removal::default()
    }
}

fn master_objection(pod: &Pod) -> Objection {
    Rule::PrimaryKept
        .permanent(format!("{} is a master", pod.meta.name))
        .requirement(
            "the number of masters must match the replication factor and the master list of every \
             server",
        )
        .fix(
            "change replicas.master of the chart, and the master list with `yb-admin \
             change_master_config`",
        )
}

fn objections(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    universe: &Universe<'_>,
    own: &ListedServer<'_>,
) -> Vec<Objection> {
    let requirement = "the universe must be healthy before a server is removed";
    let mut found: Vec<Objection> = current_objections(answers, request, requirement, |one| {
        one.rule != Rule::Quorum
    })
    .collect();
    let is_being_removed = |row: &ListedServer<'_>| {
        answers
            .pods
            .iter()
            .any(|pod| !request.remains(pod) && belongs_to(row, pod))
    };
    let remaining = universe
        .servers
        .iter()
        .flatten()
        .filter(|row| row.is_alive() && !is_being_removed(row))
        .count();
    match &universe.replication_factor {
        Ok(replication_factor) if remaining < *replication_factor => found.push(
            Rule::CopyKept
                .permanent(format!(
                    "{} would remain",
                    count(remaining, "tablet server")
                ))
                .requirement(format!(
                    "every tablet needs {replication_factor} replicas, each on its own server"
                )),
        ),
        Ok(_) => {}
        Err(why) => {
            let reason = format!("the replication factor is unknown ({why})");
            found.push(Rule::CopyKept.unknown(reason).requirement(requirement));
        }
    }
    let others = universe
        .blacklist
        .iter()
        .flatten()
        .filter(|address| *address != own.address)
        .count();
    if others > 0 {
        let reason = format!("{} already blacklisted", count(others, "other server"));
        let hint = "`yb-admin get_universe_config` lists them; `yb-admin change_blacklist REMOVE` \
                    removes them";
        found.push(
            Rule::Allocation
                .permanent(reason)
                .requirement("only one server can be removed at a time")
                .fix(hint),
        );
    }
    found
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(ServerState::Empty, "has no tablets")
}

/// The effect that removes the server from the blacklist, and its result.
fn unlist(admin: &ClusterAdmin<'_>) -> (Effect, Check) {
    let description = format!("remove {} from the blacklist", admin.name);
    let effect = admin
        .via
        .command(description, CHANGE_BLACKLIST.with(&["REMOVE", &admin.id]));
    (
        effect,
        admin.check(ServerState::NotBlacklisted, "is no longer blacklisted"),
    )
}

/// Blacklists the server, so that its tablets move to other servers.
fn drain(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!(
        "move the tablets of {} to other servers (change_blacklist)",
        admin.name
    );
    let effect = admin
        .via
        .command(description, CHANGE_BLACKLIST.with(&["ADD", &admin.id]));
    let (unlist, is_unlisted) = unlist(admin);
    Step {
        applied_when: AppliedWhen::Observed(
            admin.check(ServerState::Blacklisted, "is blacklisted"),
        ),
        ..Step::observed(
            effect,
            is_empty(admin),
            observed_undo(unlist, is_unlisted),
            DRAIN_TIMEOUT,
        )
    }
}

/// Removes it from the blacklist once it is dead: a new server with its address would otherwise get
/// no tablets.
fn clear_blacklist(admin: &ClusterAdmin<'_>) -> Step {
    let (unlist, is_unlisted) = unlist(admin);
    let undo = Undo::not_needed("it is only needed for the removal");
    Step {
        requires: vec![admin.check(ServerState::Dead, "is dead according to the masters")],
        ..Step::observed(unlist, is_unlisted, undo, SETTING_TIMEOUT)
    }
}

/// The checks of a removal. The ID is the address of the server.
#[derive(PartialEq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum ServerState {
    Blacklisted,
    NotBlacklisted,
    Empty,
    Dead,
}

impl Condition for WithId<ServerState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let (server, probed_pods) = (&self.id, answers.parse(Universe::read));
        let mut universes = probed_pods.servers();
        let verdict = match self.condition {
            ServerState::Blacklisted | ServerState::NotBlacklisted => universes
                .find_map(|universe| universe.blacklist.as_ref().ok())
                .map(|blacklist| {
                    passes_if(
                        blacklist.contains(server) == (self.condition == ServerState::Blacklisted),
                        || format!("the blacklist entry of {server} has not changed yet"),
                    )
                }),
            // Counted by the server itself: after a change of the master leader, the reported
            // progress is 100% too early.
            ServerState::Empty => {
                let tablets = probed_pods
                    .answer_of(pod)
                    .and_then(|universe| universe.tablets.clone());
                tablets.ok().map(|remaining| {
                    none_remaining(remaining, "tablet", &format!("still on {pod}"))
                })
            }
            ServerState::Dead => universes
                .find_map(|universe| universe.servers.as_ref().ok())
                .map(|servers| {
                    let alive = servers
                        .iter()
                        .any(|row| row.address == server && row.is_alive());
                    passes_if(!alive, || {
                        format!("the masters still report {server} as alive")
                    })
                }),
        };
        verdict.unwrap_or_else(|| Verdict::unknown("the masters do not report it"))
    }
}
