//! MongoDB replica sets: a primary, secondaries, and arbiters that only vote.
//!
//! One probe per pod with `mongosh` or `mongo`. `tests/data/mongodb` was recorded with mongosh
//! 2.12.0.

mod addition;
mod clients;
mod old_address;
mod operations;
mod recovery;
mod removal;
#[cfg(test)]
mod tests;
mod transfer;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::engine_api::addition::{separate_cluster, unlisted_member};
use crate::engine_api::answer::{self, identifier};
use crate::engine_api::condition::{WithId, judge};
use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::script::{console_argv, single_probe};
use crate::engine_api::sections::Sections;
use crate::engine_api::{
    AdditionMethod, Engine, FixedSettings, Joining, LeaderTransfer, Operations, RemovalMethod,
    Resync, probed,
};
use crate::model::{
    Code, Finding, Known, Lag, Member, Needs, Part, PartCopy, Pod, ProbeOutput, Role, Rule,
    Sessions, Severity, Topology, Workload,
};
use crate::phrase::count;

/// How a workload is recognised as MongoDB.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("mongodb")),
        ("app.kubernetes.io/name", Some("percona-server-mongodb")),
    ],
    images: &["mongo", "mongodb"],
    sidecars: &[
        "exporter", "express", "mongos", "operator", "agent", "backup", "init", "ui", "metrics",
        "client",
    ],
    ports: &[],
    variables: &[
        "MONGO_INITDB_ROOT_USERNAME",
        "MONGODB_REPLICA_SET_MODE",
        "MONGODB_REPLICA_SET_NAME",
    ],
};

/// Name of the engine and ID of the probe.
const ID: &str = "mongodb";

/// The script of `exec`.
const CONSOLE: &[&str] = &[operations::CLIENT, include_str!("console.sh")];

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "MongoDB",
    directories: r#"configured "dbpath dbPath" /etc/mongod.conf; at /data/db /data/db/journal"#,
    is_verified: true,
    // mongosh starts Node.js, often under the CPU limit of its container.
    client_start_seconds: 15,
    recognition: &FINGERPRINT,
    probes: |_, _, container| {
        single_probe(
            ID,
            container,
            &[operations::CLIENT, include_str!("probe.sh")].concat(),
        )
    },
    read,
    removal: RemovalMethod::Steps(removal::removal),
    conditions: &[judge::<WithId<removal::MemberState>>],
    leader_transfer: LeaderTransfer::ToCandidate(transfer::transfer),
    recovery: |_, _| Some(&recovery::ReplicaSet),
    resync: Resync::Verified(addition::rebuild),
    role_probes: &[ID],
    clients: clients::CLIENTS,
    console: |_, _, words| Some(console_argv(CONSOLE, words)),
    operations: Operations {
        pipes: operations::PIPES,
        ..operations::OPERATIONS
    },
    fixed_settings: FixedSettings {
        memory: "the WiredTiger cache",
        cpu: "its thread pools",
    },
    addition: AdditionMethod {
        joining: Joining::Steps(addition::addition),
        manual_command: Some("rs.add(HOST)"),
        ..AdditionMethod::VERIFIED
    },
    peer_ports: &[27017],
    log_files: Some("/var/log/mongodb/mongod.log /var/log/mongodb-mms-automation/mongodb.log"),
    data_format: Some(DataFormat::Files),
    upgrades: super::upgrades::MONGODB,
    ..Engine::UNKNOWN
};

/// Response to `hello`, which needs no login.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Hello {
    #[serde(alias = "ismaster")]
    is_writable_primary: bool,
    /// Missing on a standalone server.
    #[serde(default)]
    secondary: bool,
    #[serde(default)]
    arbiter_only: bool,
    set_name: Option<String>,
    /// The members that can be elected.
    #[serde(default)]
    hosts: Vec<String>,
    /// Its host in the replica set.
    me: Option<String>,
    /// `isdbgrid` on a `mongos` router.
    msg: Option<String>,
}

/// The replica set as one member reports it (`rs.status()`).
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    set: String,
    members: Vec<MemberStatus>,
    voting_members_count: Option<usize>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MemberStatus {
    name: String,
    state_str: String,
    #[serde(rename = "self", default)]
    is_self: bool,
    optime: Option<OpTime>,
    #[serde(default)]
    sync_source_host: String,
    /// Why another member is not reachable.
    #[serde(default)]
    last_heartbeat_message: String,
}

/// The configured members with all their settings (`rs.conf()`).
#[derive(Deserialize)]
struct Configuration {
    members: Vec<ConfiguredMember>,
    version: u64,
    /// Since 4.4.
    term: Option<Value>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct ConfiguredMember {
    host: String,
    votes: u8,
    priority: f64,
    hidden: bool,
    arbiter_only: bool,
    /// The undo of a removal restores them too.
    #[serde(flatten)]
    other_settings: Map<String, Value>,
}

impl ConfiguredMember {
    /// How far it stays behind on purpose, in seconds.
    fn delay(&self) -> u64 {
        ["secondaryDelaySecs", "slaveDelay"]
            .iter()
            .find_map(|key| self.other_settings.get(*key)?.as_u64())
            .unwrap_or(0)
    }
}

impl Status {
    fn is_up(&self, host: &str) -> bool {
        self.members
            .iter()
            .any(|member| member.name == host && member.is_up())
    }
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
struct OpTime {
    #[serde(rename = "t")]
    term: Option<i64>,
    ts: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
struct Timestamp {
    #[serde(rename = "$timestamp")]
    at: OplogPosition,
}

/// Timestamp of an oplog entry: seconds, and a counter within the second.
#[derive(Clone, Copy, PartialEq, Deserialize)]
struct OplogPosition {
    t: u64,
    i: u64,
}

impl MemberStatus {
    fn is_up(&self) -> bool {
        matches!(self.state_str.as_str(), "PRIMARY" | "SECONDARY" | "ARBITER")
    }

    fn belongs_to(&self, pod: &Pod) -> bool {
        let host = self
            .name
            .rsplit_once(':')
            .map_or(self.name.as_str(), |(host, _)| host);
        pod.is_host(host)
    }
}

/// Output of one pod.
struct Answer {
    hello: Hello,
    status: Result<Status, String>,
    configuration: Result<Configuration, String>,
    connections: Known<u32>,
    version: Known<String>,
}

/// A pod and the state of its server.
type ProbedPod<'a> = probed::ProbedPod<'a, Answer>;
type ProbedPods<'a> = probed::ProbedPods<'a, Answer>;

impl Answer {
    fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let sections = Sections::read(outputs, pod, ID)?;
        let hello: Hello = sections.json("hello")?;
        if hello.msg.as_deref() == Some("isdbgrid") {
            return Err("it is a mongos router, not a member of a replica set".to_owned());
        }
        Ok(Self {
            hello,
            status: sections.json("status"),
            configuration: sections.json("configuration"),
            connections: sections
                .json("connections")
                .map_or_else(Known::Unknown, Known::Value),
            version: sections
                .json::<String>("version")
                .map_or_else(Known::Unknown, |text| Known::Value(identifier(&text))),
        })
    }

    /// The state of the replica set and its configured members, as this member knows them.
    fn replica_set(&self) -> Result<(&Status, &[ConfiguredMember]), String> {
        Ok((self.status.as_ref()?, &self.configuration.as_ref()?.members))
    }

    fn configured(&self, host: &str) -> Option<&ConfiguredMember> {
        self.configuration
            .as_ref()
            .ok()?
            .members
            .iter()
            .find(|member| member.host == host)
    }

    /// The member's own position in the oplog.
    fn position(&self) -> Option<OplogPosition> {
        let own = self
            .status
            .as_ref()
            .ok()?
            .members
            .iter()
            .find(|one| one.is_self)?;
        Some(own.optime?.ts.at)
    }
}

fn read(workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let all = probed::parse(pods, outputs, Answer::read);
    let answers = || {
        all.responding()
            .map(|(probed, answer)| (probed.pod, answer))
    };
    // The version of the primary stands for all: a rolling upgrade ends with it.
    let first = answers().max_by_key(|(_, answer)| answer.hello.is_writable_primary);
    let primaries = answers()
        .map(|(_, answer)| answer)
        .filter(|answer| answer.hello.is_writable_primary);
    // A member that has started a replica set of its own is a primary, too.
    let primary = primaries.max_by_key(|answer| {
        answer
            .status
            .as_ref()
            .map_or(0, |status| status.members.len())
    });
    // Only the primary's own position is current: the other members know a value that is seconds
    // old.
    let newest = primary.and_then(Answer::position);
    let statuses =
        || answers().filter_map(|(pod, answer)| Some((pod, answer.status.as_ref().ok()?)));
    let status = statuses().map(|(_, status)| status).reduce(|one, other| {
        if other.members.len() > one.members.len() {
            other
        } else {
            one
        }
    });
    let is_alone = |(_, own): &(&Pod, &Status)| {
        own.members.len() == 1 && status.is_some_and(|largest| largest.members.len() > 1)
    };
    let separate = statuses().filter(is_alone).map(|(pod, _)| {
        separate_cluster(&ENGINE, &pod.name(), "its replica set has no other member")
    });
    let has_pod = |one: &MemberStatus| pods.iter().any(|pod| one.belongs_to(pod));
    let unresponsive: Vec<&Pod> = all
        .iter()
        .filter(|probed| probed.server.is_err())
        .map(|probed| probed.pod)
        .collect();
    let dead = |status: &Status| {
        let without_pod = status
            .members
            .iter()
            .filter(|one| !one.is_up() && !has_pod(one));
        without_pod.map(|one| identifier(&one.name)).collect()
    };
    let votes_unknown = |(pod, answer): (&Pod, &Answer)| {
        let is_standalone = answer.hello.is_writable_primary && answer.hello.set_name.is_none();
        if is_standalone && pods.len() == 1 {
            return None;
        }
        let why = Known::Unknown(parts(pod, answer, primary, &unresponsive).err()?);
        Some(Rule::Quorum.for_now(why).about(pod.name()))
    };
    let is_unlisted = |(pod, answer): &(&Pod, &Answer)| {
        let members = primary
            .and_then(|primary| primary.status.as_ref().ok())
            .map(|status| &status.members);
        let Hello {
            is_writable_primary,
            secondary,
            arbiter_only,
            ..
        } = answer.hello;
        !(is_writable_primary || secondary || arbiter_only)
            && members.is_some_and(|members| !members.iter().any(|one| one.belongs_to(pod)))
    };
    let moved = match first {
        Some((pod, answer)) if pods.len() == 1 => old_address::find(workload, pod, answer),
        Some(_) | None => None,
    };
    Topology {
        findings: answers()
            .filter(is_unlisted)
            .map(|(pod, _)| unlisted_member(&ENGINE, &pod.name()))
            .chain(separate)
            .chain(moved.or_else(|| no_valid_configuration(workload, &all)))
            .collect(),
        version: first.map_or_else(
            || Known::unknown(all.first_error().unwrap_or("no pods")),
            |(_, answer)| answer.version.clone(),
        ),
        members: all
            .iter()
            .map(|probed| member(probed.pod, &probed.server, newest))
            .collect(),
        members_without_pod: Known::or_unknown(
            status.map(dead),
            "no member reports the replica set",
        ),
        listed_hosts: status
            .iter()
            .flat_map(|status| &status.members)
            .map(|member| member.name.clone())
            .collect(),
        cluster: status.map(|status| {
            format!(
                "replica set {}, {}",
                identifier(&status.set),
                count(status.members.len(), "member")
            )
        }),
        parts: answers()
            .filter_map(|(pod, answer)| parts(pod, answer, primary, &unresponsive).ok())
            .flatten()
            .collect(),
        objections: answers().filter_map(votes_unknown).collect(),
        ..Topology::unknown([], "")
    }
}

/// Reports a replica set in which no member is the primary or a secondary.
fn no_valid_configuration(workload: &Workload, all: &ProbedPods<'_>) -> Option<Finding> {
    let is_idle = |probed: &ProbedPod<'_>| {
        probed.server().is_some_and(|Answer { hello, .. }| {
            !(hello.is_writable_primary || hello.secondary || hello.set_name.is_some())
        })
    };
    (!all.is_empty() && all.iter().all(is_idle)).then_some(())?;
    let subject = workload.database_subject();
    let predicate = "has no member with a valid replica set configuration";
    Some(
        Finding::new(Severity::Critical, Code::NoPrimary, &subject, predicate)
            .why("nothing can be read or written")
            .option(
                "if their addresses have changed, run `rs.reconfig(CONFIG, {force: true})` with \
                 DNS names on the member with the newest data",
                None,
            )
            .option(
                "if the replica set is new, run `rs.initiate()` on one member",
                None,
            ),
    )
}

fn member(pod: &Pod, answer: &Result<Answer, String>, newest: Option<OplogPosition>) -> Member {
    let answer = match answer {
        Ok(answer) => answer,
        Err(why) => {
            return Member {
                stores_data: Known::unknown(why),
                ..Member::unknown(pod.name(), why)
            };
        }
    };
    let Hello {
        is_writable_primary,
        secondary,
        arbiter_only,
        set_name,
        ..
    } = &answer.hello;
    let own = answer
        .status
        .as_ref()
        .map(|status| status.members.iter().find(|one| one.is_self));
    let state = own
        .as_ref()
        .ok()
        .copied()
        .flatten()
        .map(|own| identifier(&own.state_str));
    let role = match (is_writable_primary, secondary) {
        (true, _) => Role::Primary,
        (_, true) => Role::Replica,
        _ => Role::Detached,
    };
    let own_settings = answer
        .hello
        .me
        .as_ref()
        .and_then(|host| answer.configured(host));
    let idle = || {
        if set_name.is_some() {
            "neither primary nor secondary"
        } else {
            "not in a replica set"
        }
        .to_owned()
    };
    let receiving = own
        .as_ref()
        .map(|own| own.is_some_and(|own| !own.sync_source_host.is_empty()));
    let is_cut_off = role == Role::Replica && receiving == Ok(false);
    let others = answer
        .status
        .iter()
        .flat_map(|status| &status.members)
        .filter(|one| !one.is_self && !one.is_up());
    let heartbeat_error = others
        .map(|one| &one.last_heartbeat_message)
        .find(|message| !message.is_empty());
    Member {
        role: Known::Value(role),
        stores_data: Known::Value(!arbiter_only),
        shown_as: match role {
            // An arbiter votes but has no data.
            Role::Detached if *arbiter_only => Some("arbiter".to_owned()),
            Role::Detached => Some(state.unwrap_or_else(idle)),
            Role::Replica if own_settings.is_some_and(|own| own.delay() > 0) => {
                Some("delayed".to_owned())
            }
            Role::Replica if own_settings.is_some_and(|own| own.hidden) => {
                Some("hidden".to_owned())
            }
            Role::Primary | Role::Replica | Role::StandbyLeader | Role::Peer => None,
        },
        lag: (role == Role::Replica).then(|| lag(answer, newest)),
        receiving: (role == Role::Replica)
            .then(|| receiving.map_or_else(|why| Known::unknown(why.as_str()), Known::Value)),
        has_replication_error: is_cut_off && heartbeat_error.is_some(),
        replication: heartbeat_error
            .filter(|_| is_cut_off)
            .map(|error| format!("heartbeat: {}", answer::quoted(error))),
        sessions: answer.connections.clone().map(|unclassified| Sessions {
            unclassified,
            ..Sessions::default()
        }),
        ..Member::unknown(pod.name(), "")
    }
}

/// Replication lag, beyond a configured delay. Oplog positions are timestamps, so the lag in bytes
/// is known only when it is zero.
fn lag(answer: &Answer, newest: Option<OplogPosition>) -> Lag {
    let (Some(primary), Some(own)) = (newest, answer.position()) else {
        let why = answer.status.as_ref().err().map_or(
            "no response from the primary to compare with",
            String::as_str,
        );
        return Lag::unknown(why);
    };
    if primary == own {
        return Lag::NONE;
    }
    let delay = answer
        .hello
        .me
        .as_ref()
        .and_then(|host| answer.configured(host))
        .map_or(0, ConfiguredMember::delay);
    Lag::of_timestamps(
        primary
            .t
            .saturating_sub(own.t)
            .saturating_sub(delay)
            .saturating_mul(1000),
    )
}

/// The voters and those with data, as the member of a pod reports them, or why they are unknown.
/// Other members notice an unresponsive one only after some seconds, so members without a response
/// do not count.
fn parts(
    pod: &Pod,
    answer: &Answer,
    primary: Option<&Answer>,
    unresponsive: &[&Pod],
) -> Result<Vec<Part>, String> {
    // An arbiter has no users: without the localhost exception, its status cannot be read. The
    // primary's is used instead.
    let instead = primary.filter(|_| answer.hello.arbiter_only && answer.status.is_err());
    let is_own = |one: &MemberStatus| {
        if instead.is_some() {
            one.belongs_to(pod)
        } else {
            one.is_self
        }
    };
    let reporter = instead.unwrap_or(answer);
    let status = reporter
        .status
        .as_ref()
        .map_err(|why| format!("the voting members are unknown ({why})"))?;
    let all_vote = status.voting_members_count == Some(status.members.len());
    if !all_vote && reporter.configuration.is_err() || !status.members.iter().any(is_own) {
        return Err("it is unknown which members vote".to_owned());
    }
    let voters = || {
        status.members.iter().filter(|one| {
            reporter
                .configured(&one.name)
                .is_none_or(|member| member.votes > 0)
        })
    };
    let voting = voters().count();
    let is_up =
        |one: &MemberStatus| one.is_up() && !unresponsive.iter().any(|pod| one.belongs_to(pod));
    let vote = |one: &MemberStatus| PartCopy::new(is_own(one).then(|| pod.name()), is_up(one));
    let is_arbiter = |one: &MemberStatus| {
        one.state_str == "ARBITER"
            || reporter
                .configured(&one.name)
                .is_some_and(|member| member.arbiter_only)
    };
    // Arbiters raise the majority, but acknowledge no writes.
    let copies: Vec<PartCopy> = voters().filter(|one| !is_arbiter(one)).map(vote).collect();
    let needs = Needs::Writable(
        copies.len().min(voting / 2 + 1),
        "with write concern majority",
    );
    let writers = (copies.len() < voting)
        .then(|| Part::data("replica set", identifier(&status.set), needs, copies));
    Ok(std::iter::once(Part::voters("voter", voters().map(vote)))
        .chain(writers)
        .collect())
}
