//! Removes a server: moves its replicas to other servers first.
//!
//! The plan writes the replicas of each shard to `table_config`. `reconfigure` would choose the
//! servers itself, possibly the one that is removed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Config, SCRIPT, ShardConfig, Tables, label};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::{Optional, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::probed::ProbedPod;
use crate::engine_api::removal::{none_remaining, observed_undo, one_per_run, passes_if};
use crate::engine_api::script::change_argv;
use crate::engine_api::shortage::SAFE_SIZE;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Objection, Rule, Verdict};
use crate::phrase::{count, few};
use crate::plan::{AppliedWhen, Operation, Step, Timeout};

/// Copying large tables takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

operations! {
    /// For each shard: the ID of its table, its primary replica, and lists of its replicas and
    /// non-voting replicas.
    SET_REPLICAS = "rethinkdb.set-replicas"
        () [Word, Optional(&Word), Optional(&Word), Optional(&Word)]
        => |args| change_argv(SCRIPT, &[&update_query(args.as_chunks().0)]);
}

/// A table whose configuration changes.
pub(super) struct Move<'a> {
    pub(super) table: &'a Config,
    /// Its shards afterwards.
    pub(super) after: Vec<ShardConfig>,
}

impl Move<'_> {
    fn name(&self) -> String {
        label(&self.table.db, &self.table.name)
    }
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let pod = request.name.as_str();
    let probed_pods = answers.parse(Tables::read);
    let tables = match probed_pods.first_answer(|pod| request.remains(pod), ProbedPod::answer) {
        Ok(tables) => tables,
        Err(why) => {
            let reason = format!("the tables on {pod} are unknown ({why})");
            let rule = "every table must have a replica on another server";
            let objection = Rule::CopyKept.unknown(reason).requirement(rule);
            return Removal::refused(vec![objection]);
        }
    };
    // A server that does not run is listed only in `table_config`, under its name.
    let server = tables.server(pod).map_or(pod, |server| &server.name);
    let hosted = tables.tables_on(server);
    if hosted.is_empty() && tables.server(pod).is_none() {
        let reason = format!("no server in the cluster has the name or host name {pod}");
        let rule = "its replicas must be known";
        let objection = Rule::CopyKept.unknown(reason).requirement(rule);
        return Removal::refused(vec![objection]);
    }
    let check =
        |state, predicate: &str| WithId::new(server, state).of(pod, format!("{pod} {predicate}"));
    let rejoined_when = vec![check(
        ServerState::Joined,
        "is in the cluster and its replicas are ready",
    )];
    let still_empty = Some(check(ServerState::Empty, "has no replicas"));
    if hosted.is_empty() {
        return Removal {
            still_empty,
            rejoined_when,
            drains_data: true,
            ..Removal::default()
        };
    }
    let remaining = answers.pods.iter().filter(|pod| request.remains(pod));
    let targets: Vec<&str> = remaining
        .filter_map(|pod| tables.server(&pod.meta.name))
        .map(|server| server.name.as_str())
        .collect();
    let moves = plan_moves(&tables.config, server, &targets);
    let mut objections = objections(tables, &moves, &hosted);
    objections.extend(
        (answers
            .pods
            .iter()
            .filter(|pod| !request.remains(pod))
            .count()
            > 1)
        .then(one_per_run),
    );
    let Some(via) = request.any_remaining_server() else {
        return Removal::refused(objections);
    };
    let reconfigure = |description: String, shards: fn(&Move<'_>) -> Vec<ShardConfig>| {
        via.command(description, set_replicas(&moves, shards))
    };
    let restored = check(
        ServerState::Restored {
            tables: hosted.len().to_string(),
        },
        "has its previous replicas again",
    );
    let restore = reconfigure(
        format!("add the replicas on {pod} again (table_config)"),
        |one| one.table.shards.clone(),
    );
    let step = Step::observed(
        reconfigure(
            format!("move all replicas from {pod} to other servers (table_config)"),
            |one| one.after.clone(),
        ),
        check(ServerState::Empty, "has no replicas"),
        observed_undo(restore, restored),
        DRAIN_TIMEOUT,
    );
    let applied_when =
        AppliedWhen::Observed(check(ServerState::Unlisted, "is not in table_config"));
    Removal {
        objections,
        before: vec![request.when_safe(Step {
            applied_when,
            ..step
        })],
        still_empty,
        rejoined_when,
        drains_data: true,
        ..Removal::default()
    }
}

/// Chooses a new server for each replica: the one with the fewest replicas that has none of this
/// shard.
fn plan_moves<'a>(tables: &'a [Config], server: &str, targets: &[&str]) -> Vec<Move<'a>> {
    let mut load: BTreeMap<String, usize> = BTreeMap::new();
    for name in tables
        .iter()
        .flat_map(|table| &table.shards)
        .flat_map(|shard| &shard.replicas)
    {
        *load.entry(name.clone()).or_default() += 1;
    }
    let mut reassign = |shard: &ShardConfig| {
        let mut after = shard.clone();
        after.nonvoting_replicas.retain(|name| name != server);
        if !shard.replicas.iter().any(|name| name == server) {
            return after;
        }
        after.replicas.retain(|name| name != server);
        let candidates = targets.iter().filter(|name| !after.is_on(name));
        if let Some(next) =
            candidates.min_by_key(|name| (load.get(**name).copied().unwrap_or_default(), **name))
        {
            *load.entry((*next).to_owned()).or_default() += 1;
            after.replicas.push((*next).to_owned());
            after
                .nonvoting_replicas
                .extend((!shard.has_vote(server)).then(|| (*next).to_owned()));
        }
        // The first replica is complete already, unless it is the only one.
        if after.primary_replica.as_deref() == Some(server) {
            let first = after.voters().next().cloned();
            after.primary_replica = first;
        }
        after
    };
    let moved = tables
        .iter()
        .filter(|table| table.shards.iter().any(|shard| shard.is_on(server)));
    moved
        .map(|table| Move {
            table,
            after: table.shards.iter().map(&mut reassign).collect(),
        })
        .collect()
}

fn objections(tables: &Tables, moves: &[Move<'_>], hosted: &[String]) -> Vec<Objection> {
    let mut found = Vec::new();
    let unready: Vec<String> = tables
        .status
        .iter()
        .filter(|table| !table.is_ready())
        .map(super::Status::label)
        .collect();
    if !unready.is_empty() || moves.len() < hosted.len() {
        let which = if unready.is_empty() { hosted } else { &unready };
        let reason = format!("{} still backfilling or not available", few(which));
        found.push(
            Rule::CopyKept
                .transient(reason)
                .requirement("all replicas must be ready"),
        );
    }
    let tables_where = |predicate: fn(&ShardConfig, &ShardConfig) -> bool| -> Vec<String> {
        let predicate = |one: &&Move<'_>| {
            one.table
                .shards
                .iter()
                .zip(&one.after)
                .any(|(before, after)| predicate(before, after))
        };
        moves.iter().filter(predicate).map(Move::name).collect()
    };
    let lost = tables_where(|_, after| after.voters().next().is_none());
    if !lost.is_empty() {
        let reason = format!("{} would be lost", few(&lost));
        found.push(
            Rule::CopyKept
                .permanent(reason)
                .requirement("a remaining server must be able to take over its replica"),
        );
    }
    let under_replicated = tables_where(|before, after| {
        (1..before.voters().count().min(SAFE_SIZE)).contains(&after.voters().count())
    });
    if !under_replicated.is_empty() {
        let reason = format!(
            "{} would have fewer than {SAFE_SIZE} replicas",
            few(&under_replicated)
        );
        found.push(
            Rule::Tolerance
                .permanent(reason)
                .requirement("a table must survive the loss of one more server"),
        );
    }
    found
}

pub(super) fn set_replicas(
    moves: &[Move<'_>],
    shards: fn(&Move<'_>) -> Vec<ShardConfig>,
) -> Operation {
    let mut arguments = Vec::new();
    for one in moves {
        for shard in shards(one) {
            let primary = shard.primary_replica.unwrap_or_default();
            arguments.extend([
                one.table.id.clone(),
                primary,
                shard.replicas.join(","),
                shard.nonvoting_replicas.join(","),
            ]);
        }
    }
    Operation {
        arguments,
        ..SET_REPLICAS.with(&[])
    }
}

/// Builds one query that sets the shards of all these tables.
fn update_query(shards: &[[&str; 4]]) -> String {
    // Term numbers of the protocol: 2 MAKE_ARRAY, 14 DB, 15 TABLE, 16 GET, 53 UPDATE; query type 1
    // START.
    let array = |items: Vec<Value>| json!([2, items]);
    let names = |list: &str| array(list.split_terminator(',').map(|name| json!(name)).collect());
    let shard = |[_, primary, replicas, nonvoting]: &[&str; 4]| {
        json!({
            "primary_replica": Some(primary).filter(|name| !name.is_empty()),
            "replicas": names(replicas),
            "nonvoting_replicas": names(nonvoting),
        })
    };
    let update = |shards: &[[&str; 4]]| {
        let table = json!([15, [[14, ["rethinkdb"]], "table_config"]]);
        json!([
            53,
            [[16, [table, shards[0][0]]], {"shards": array(shards.iter().map(shard).collect())}],
        ])
    };
    json!([
        1,
        array(
            shards
                .chunk_by(|one, next| one[0] == next[0])
                .map(update)
                .collect()
        ),
        {}
    ])
    .to_string()
}

/// The checks of a removal. They are judged by the output of the other servers; the ID is the name
/// of the server.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum ServerState {
    Unlisted,
    Empty,
    /// It has replicas of this number of tables.
    Restored {
        tables: String,
    },
    Joined,
    /// It is the primary replica of this number of shards, and all tables are ready.
    Leads {
        shards: String,
    },
}

impl Condition for WithId<ServerState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let (server, probed_pods) = (self.id.as_str(), answers.parse(Tables::read));
        let tables = match probed_pods.first_answer(|one| one.meta.name != pod, ProbedPod::answer) {
            Ok(tables) => tables,
            Err(why) => {
                return Verdict::unknown(format!("no other server reports the tables ({why})"));
            }
        };
        let table_count = tables.tables_on(server).len();
        let copied = || {
            passes_if(tables.status.iter().all(super::Status::is_ready), || {
                "replicas are still backfilling".to_owned()
            })
        };
        match &self.condition {
            ServerState::Unlisted => {
                let listed = tables
                    .config
                    .iter()
                    .flat_map(|table| &table.shards)
                    .any(|shard| shard.is_on(server));
                passes_if(!listed, || format!("table_config still lists {pod}"))
            }
            ServerState::Empty => copied().and(none_remaining(
                table_count,
                "table",
                &format!("still on {pod}"),
            )),
            ServerState::Restored { tables: expected } => {
                let expected = expected.parse().unwrap_or(usize::MAX);
                copied().and(passes_if(table_count >= expected, || {
                    format!("{pod} has replicas of only {}", count(table_count, "table"))
                }))
            }
            ServerState::Leads { shards } => {
                let all = tables.status.iter().flat_map(super::Status::shards);
                let led = all
                    .filter(|shard| shard.primary_replicas == [server])
                    .count();
                copied().and(passes_if(led.to_string() == *shards, || {
                    format!("{pod} leads {}", count(led, "shard"))
                }))
            }
            ServerState::Joined => {
                let shards = || tables.status.iter().flat_map(super::Status::shards);
                let mut own = shards()
                    .flat_map(|shard| &shard.replicas)
                    .filter(|copy| copy.server == server);
                let is_listed = tables.servers.iter().any(|one| one.name == server);
                passes_if(is_listed, || {
                    format!("{pod} has not joined the cluster yet")
                })
                .and(passes_if(own.all(|copy| copy.state == "ready"), || {
                    format!("replicas on {pod} are still backfilling")
                }))
            }
        }
    }
}
