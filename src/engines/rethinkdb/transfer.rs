//! Makes a server the primary replica of every shard in which it votes. The table's own Raft
//! cluster hands each over without a loss.

use super::removal::{Move, ServerState, set_replicas};
use super::{ShardConfig, Status, Tables};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::{MemberServer, ProbeAnswers};
use crate::model::{Objection, Rule};
use crate::phrase::{count, few};
use crate::plan::{AppliedWhen, Step, Timeout, Undo};

/// Each shard needs about a second, and all move at the same time.
const TIMEOUT: Timeout = Timeout::seconds(300);

/// Returns the step; `None` if the server is the primary of all these shards already.
pub(super) fn lead_shards(
    answers: &ProbeAnswers<'_>,
    to: &MemberServer,
) -> Result<Option<Step>, Objection> {
    let (pod, probed_pods) = (&to.pod.name, answers.parse(Tables::read));
    let unknown =
        |why: String| Rule::RoleUnknown.unknown(format!("the shards of {pod} are unknown ({why})"));
    let tables = probed_pods.answer_of(pod).map_err(unknown)?;
    let server = &tables
        .server(pod)
        .ok_or_else(|| unknown("no server has its name".to_owned()))?
        .name;
    let unready: Vec<String> = tables
        .status
        .iter()
        .filter(|table| !table.is_ready())
        .map(Status::label)
        .collect();
    if !unready.is_empty() {
        let reason = format!("{} still backfilling or not available", few(&unready));
        return Err(Rule::Lag
            .transient(reason)
            .requirement("writes pause until the new primary replica is ready"));
    }

    let votes = |shard: &ShardConfig| shard.voters().any(|name| name == server);
    let changes =
        |shard: &ShardConfig| votes(shard) && shard.primary_replica.as_ref() != Some(server);
    let shards = || tables.config.iter().flat_map(|table| &table.shards);
    if !shards().any(votes) {
        return Err(Rule::NoReplica.permanent(format!("{pod} has no replica with a vote")));
    }
    let led = |shard: &ShardConfig| {
        let primary_replica = if votes(shard) {
            Some(server.clone())
        } else {
            shard.primary_replica.clone()
        };
        ShardConfig {
            primary_replica,
            ..shard.clone()
        }
    };
    let affected = tables
        .config
        .iter()
        .filter(|table| table.shards.iter().any(changes));
    let moves: Vec<_> = affected
        .map(|table| Move {
            table,
            after: table.shards.iter().map(led).collect(),
        })
        .collect();

    let leads = |shards: usize| {
        let description = format!("{pod} is the primary replica of {}", count(shards, "shard"));
        WithId::new(
            server,
            ServerState::Leads {
                shards: shards.to_string(),
            },
        )
        .of(pod, description)
    };
    let (all, gained) = (
        shards().filter(|one| votes(one)).count(),
        shards().filter(|one| changes(one)).count(),
    );
    let restore = to.command(
        "restore the primary replicas (table_config)",
        set_replicas(&moves, |one| one.table.shards.clone()),
    );
    let description = format!(
        "make {pod} the primary replica of {} more (table_config)",
        count(gained, "shard")
    );
    let effect = to.command(description, set_replicas(&moves, |one| one.after.clone()));
    let undo = Undo::by(restore, AppliedWhen::Idempotent, vec![leads(all - gained)]);
    Ok((gained > 0).then(|| Step {
        ensures: vec![leads(all)],
        ..Step::idempotent(effect, undo, TIMEOUT)
    }))
}
