//! Patroni's REST API: the state of a member and of the cluster.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::engine_api::answer;
use crate::engine_api::script::probe_argv;
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};

/// Identifies the output of the query.
const ID: &str = "patroni";

/// Queries `/patroni` and `/cluster` inside the container; reading needs no credentials.
const SCRIPT: &str = concat!(include_str!("client.sh"), include_str!("probe.sh"));

/// Builds the query.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[]),
    }
}

/// The responses from one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ApiState {
    /// The member's current state.
    pub(super) status: MemberStatus,
    /// The cluster as stored in the DCS: up to `ttl` (30 s) old, so a dead member can still look
    /// healthy. `None` while the DCS does not respond.
    pub(super) cluster: Option<ClusterView>,
    /// The seconds for which the leader key outlasts its last renewal.
    pub(super) ttl: Option<u64>,
}

/// The response to `GET /patroni`, without unused fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct MemberStatus {
    /// `running`, `starting`, `stopped`, `crashed`, ...
    pub(super) state: Option<String>,
    /// `primary` (`master` before 4.0), `replica`, `standby_leader`.
    pub(super) role: Option<String>,
    /// `streaming` or `in archive recovery`, on a replica, since 3.0.4.
    pub(super) replication_state: Option<String>,
    /// Set while the member knows of no leader.
    pub(super) cluster_unlocked: Option<bool>,
    /// Whether the cluster is paused; absent if not.
    pub(super) pause: Option<bool>,
    /// The member's identity.
    pub(super) patroni: Option<Identity>,
}

/// The identity of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct Identity {
    /// The member's name.
    pub(super) name: Option<String>,
}

/// The response to `GET /cluster`, without unused fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct ClusterView {
    /// The members in the DCS.
    pub(super) members: Vec<ClusterMember>,
    /// Whether the cluster is paused; absent if not.
    pub(super) pause: Option<bool>,
    /// The scheduled switchover, if there is one.
    pub(super) scheduled_switchover: Option<ScheduledSwitchover>,
}

/// A member in the cluster's list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct ClusterMember {
    /// The member's name.
    pub(super) name: String,
    /// `leader`, `standby_leader`, `replica`, `sync_standby`, `quorum_standby`.
    pub(super) role: Option<String>,
    /// Its host name or address.
    pub(super) host: Option<String>,
    /// `running` on a leader, `streaming` or `in archive recovery` on a replica (`running` before
    /// 3.0.4), `stopped`, ...
    pub(super) state: Option<String>,
    /// Its current timeline.
    pub(super) timeline: Option<u32>,
    /// Lag in bytes behind the leader's last position in the DCS, or a word if unknown.
    pub(super) lag: Option<Value>,
    /// Its tags, including custom ones; absent if there are none.
    #[serde(default)]
    pub(super) tags: BTreeMap<String, Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(super) struct ScheduledSwitchover {
    /// The time, as Patroni formats it.
    pub(super) at: Option<String>,
    /// The current leader.
    pub(super) from: Option<String>,
    /// The future leader; absent if Patroni chooses it.
    pub(super) to: Option<String>,
}

impl ClusterView {
    pub(super) fn member(&self, name: &str) -> Option<&ClusterMember> {
        self.members.iter().find(|listed| listed.name == name)
    }
}

impl ClusterMember {
    /// Whether it is the leader, including the leader of a standby cluster.
    pub(super) fn is_leader(&self) -> bool {
        matches!(self.role.as_deref(), Some("leader" | "standby_leader"))
    }

    /// Whether it receives WAL; before 3.0.4 Patroni reports only that it runs.
    pub(super) fn is_streaming(&self) -> bool {
        matches!(self.state.as_deref(), Some("streaming" | "running"))
    }

    /// Whether its tags exclude it from becoming the leader: `nofailover` or, since 3.2 and only
    /// without the former, `failover_priority`.
    pub(super) fn is_nofailover(&self) -> bool {
        match self.tags.get("nofailover") {
            None | Some(Value::Null) => {
                let priority = self.tags.get("failover_priority").and_then(Value::as_i64);
                priority.is_some_and(|priority| priority <= 0)
            }
            Some(tag) => *tag != Value::Bool(false),
        }
    }
}

impl ApiState {
    /// Reads the output of one pod; anything but complete documents is an error.
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let mut lines = answer::stdout_of(outputs, pod, ID)?.lines();
        let status = parse_document(lines.next(), "patroni ")?.ok_or("empty output")?;
        let cluster = parse_document(lines.next(), "cluster ")?;
        let ttl = parse_document(lines.next(), "ttl ")?;
        match lines.next() {
            None => Ok(Self {
                status,
                cluster,
                ttl,
            }),
            Some(_) => Err("unexpected output: more than three lines".to_owned()),
        }
    }

    /// Returns the member's name.
    pub(super) fn name(&self) -> Option<&str> {
        self.status.patroni.as_ref()?.name.as_deref()
    }

    /// Whether the member or its cluster reports a pause.
    pub(super) fn is_paused(&self) -> bool {
        let cluster = self.cluster.as_ref().and_then(|cluster| cluster.pause);
        self.status.pause == Some(true) || cluster == Some(true)
    }
}

/// Parses the document after a keyword, if there is a line.
fn parse_document<'a, T: Deserialize<'a>>(
    line: Option<&'a str>,
    keyword: &str,
) -> Result<Option<T>, String> {
    let Some(line) = line else { return Ok(None) };
    let text = line
        .strip_prefix(keyword)
        .ok_or_else(|| format!("unexpected output: no {keyword}document"))?;
    let read = serde_json::from_str(text);
    read.map(Some).map_err(answer::unexpected)
}
