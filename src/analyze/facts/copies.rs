//! The replicas of a primary as parts, so that the same safety rule applies to them as to shards
//! and quorums.

use super::context::{DatabaseContext, OrdinalContext};
use super::leadership::{Leadership, ReplicationState};
use crate::model::{
    CopyState, Known, Lag, Member, Needs, Part, PartCopy, Role, SyncState, Topology,
};
use crate::phrase::bytes;

/// The states of a PostgreSQL standby before it streams.
const CATCHING_UP: [&str; 3] = ["startup", "catchup", "backup"];

/// Returns the synchronous replicas and the replicas of the primary, as far as the database needs
/// them.
pub(crate) fn replica_parts(
    database: &DatabaseContext<'_>,
    topology: &Topology,
    max_lag_bytes: u64,
) -> Vec<Part> {
    let replication = ReplicationState::new(database, topology);
    let is_available = |member: &Member| {
        database
            .ordinal_of(&member.pod)
            .is_some_and(OrdinalContext::is_ready)
            && replication.divergence_of(&member.pod).is_none()
            && member.receiving != Some(Known::Value(false))
    };
    let part = |needs, state: &dyn Fn(&Member) -> Option<CopyState>| {
        let copy = |member: &Member| {
            let state = state(member).map(|state| {
                if is_available(member) {
                    state
                } else {
                    CopyState::Unavailable
                }
            })?;
            Some(PartCopy {
                pod: Some(member.pod.clone()),
                state,
            })
        };
        let replicas = topology.members.iter().filter(|member| {
            matches!(member.role, Known::Value(Role::Replica) | Known::Unknown(_))
        });
        Part {
            noun: "replica",
            name: None,
            needs,
            copies: replicas.filter_map(copy).collect(),
        }
    };
    let synchronous = topology.sync.as_ref().filter(|rule| rule.wanted > 0);
    let synchronous =
        synchronous.map(|rule| part(Needs::Confirmations(rule.wanted as usize), &sync_state));
    // An external primary has a copy of all data. Without any role, nothing is known to be a
    // replica.
    let has_replicas = !matches!(
        replication.leadership,
        Leadership::Peers | Leadership::External | Leadership::Unknown
    );
    // A cascading replica falls behind when its source stops, and its source counts otherwise.
    let is_cascading = |member: &Member| {
        let others = topology
            .members
            .iter()
            .filter(|one| one.pod != member.pod && one.role == Known::Value(Role::Replica));
        let is_follower = others
            .clone()
            .flat_map(|one| one.followers.iter().flatten())
            .any(|name| *name == member.pod.0);
        let mut pods = others.filter_map(|one| database.ordinal_of(&one.pod)?.pod);
        is_follower
            || member
                .source
                .as_deref()
                .is_some_and(|source| pods.any(|pod| pod.is_host(source)))
    };
    let state = |member: &Member| {
        // On a quiet database, the lag of a replica that applies nothing stays below the limit for
        // days.
        Some(
            match member
                .incomplete
                .as_deref()
                .or(member.replay_paused.then_some("has replay paused"))
            {
                _ if is_cascading(member) || topology.is_delayed(&member.pod) => {
                    CopyState::Unavailable
                }
                Some(why) => CopyState::Behind(format!("{} {why}", member.pod)),
                None => lag_state(member, max_lag_bytes),
            },
        )
    };
    let replicas = has_replicas.then(|| part(Needs::Replica, &state));
    synchronous.into_iter().chain(replicas).collect()
}

/// Whether a replica confirms commits; `None` if it is asynchronous.
fn sync_state(replica: &Member) -> Option<CopyState> {
    match replica.sync {
        Some(SyncState::Async) => None,
        Some(_)
            if replica
                .replication
                .as_deref()
                .is_some_and(|state| CATCHING_UP.contains(&state)) =>
        {
            Some(CopyState::Behind(format!(
                "{} is still catching up, and confirms no commits",
                replica.pod
            )))
        }
        Some(SyncState::Sync | SyncState::Quorum | SyncState::Potential) => Some(CopyState::InSync),
        None => Some(CopyState::Unknown(format!(
            "it is unknown whether commits wait for {}",
            replica.pod
        ))),
    }
}

fn lag_state(replica: &Member, limit: u64) -> CopyState {
    let pod = &replica.pod;
    if let Some(why) = replica
        .role
        .why()
        .or_else(|| replica.receiving.as_ref()?.why())
    {
        return CopyState::Unknown(format!(
            "it is unknown whether {pod} receives changes ({why})"
        ));
    }
    match replica.lag.as_ref().map(|lag| &lag.bytes) {
        Some(Known::Value(lag)) if *lag <= limit => CopyState::InSync,
        Some(Known::Value(lag)) => CopyState::Behind(format!(
            "{pod} is {} behind, limit {} (--max-lag)",
            bytes(*lag),
            bytes(limit)
        )),
        Some(Known::Unknown(_)) if replica.lag.as_ref().is_some_and(Lag::is_short_delay) => {
            CopyState::InSync
        }
        Some(Known::Unknown(why)) => CopyState::Unknown(format!("lag of {pod} unknown ({why})")),
        None => CopyState::Unknown(format!("lag of {pod} unknown")),
    }
}
