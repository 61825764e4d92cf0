//! Output of one server: its state, the meta group, and its streams.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;

use crate::engine_api::script::probe_argv;
use crate::engine_api::sections::Sections;
use crate::model::{ContainerName, Pod, Probe, ProbeOutput};

/// Queries the server.
const SCRIPT: &str = concat!(
    include_str!("../sections.sh"),
    include_str!("client.sh"),
    include_str!("probe.sh")
);

/// ID of the probe.
pub(super) const ID: &str = "nats";

/// Creates the probe.
pub(super) fn probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(SCRIPT, &[ID]),
    }
}

/// State of a server.
#[derive(Deserialize)]
pub(super) struct Server {
    #[serde(rename = "server_name")]
    pub(super) name: String,
    pub(super) version: String,
    pub(super) connections: u32,
    pub(super) start: Option<Timestamp>,
    #[serde(default)]
    cluster: Cluster,
    jetstream: Option<JetStream>,
}

#[derive(Default, Deserialize)]
struct Cluster {
    /// The routes of its configuration.
    #[serde(default)]
    urls: Vec<String>,
}

impl Server {
    /// Whether its configuration names other servers, to which it connects when it starts.
    pub(super) fn has_routes(&self) -> bool {
        !self.cluster.urls.is_empty()
    }
}

/// Empty when JetStream is off, or when the server was removed from the meta group.
#[derive(Deserialize)]
struct JetStream {
    meta: Option<Group>,
}

/// A Raft group: the meta group, or the one of a stream. Its leader lists the other members.
#[derive(Deserialize)]
pub(super) struct Group {
    /// Missing or empty without a majority.
    leader: Option<String>,
    /// Raft peer ID of the leader.
    #[serde(default)]
    pub(super) peer: String,
    #[serde(default)]
    pub(super) replicas: Vec<Replica>,
}

/// A member of a group as its leader sees it.
#[derive(Deserialize)]
pub(super) struct Replica {
    pub(super) name: String,
    /// Raft peer ID.
    #[serde(default)]
    pub(super) peer: String,
    /// Whether it is up to date.
    pub(super) current: bool,
    #[serde(default)]
    pub(super) offline: bool,
    /// Nanoseconds since its last message.
    #[serde(default)]
    pub(super) active: u64,
}

impl Group {
    pub(super) fn leader(&self) -> Option<&str> {
        self.leader.as_deref().filter(|leader| !leader.is_empty())
    }
}

/// The number of accounts that `/jsz` lists by default.
const ACCOUNTS_PER_PAGE: usize = 1024;

#[derive(Deserialize)]
struct Streams {
    /// Whether JetStream is off. A server turns it off by itself when its disk is full.
    #[serde(default)]
    disabled: bool,
    /// The number of streams of all accounts, including those that are not listed.
    #[serde(default, rename = "streams")]
    total: usize,
    #[serde(default)]
    account_details: Vec<Account>,
}

#[derive(Deserialize)]
struct Account {
    #[serde(default)]
    name: String,
    #[serde(default)]
    stream_detail: Vec<Stream>,
}

/// A stream with a replica on the server.
#[derive(Deserialize)]
pub(super) struct Stream {
    /// Its account: accounts can have streams of the same name.
    #[serde(default)]
    pub(super) account: String,
    pub(super) name: String,
    pub(super) cluster: Option<Group>,
    config: Settings,
    #[serde(default)]
    pub(super) state: StreamState,
}

/// The last message of a replica.
#[derive(Default, Deserialize)]
pub(super) struct StreamState {
    pub(super) last_seq: u64,
    pub(super) last_ts: Option<Timestamp>,
}

/// The response to `STREAM.NAMES`.
#[derive(Deserialize)]
struct NamesPage {
    total: usize,
    streams: Option<Vec<String>>,
    error: Option<serde::de::IgnoredAny>,
}

/// Parses the section `names`, without the accounts whose list is incomplete.
fn stream_names(section: &str) -> BTreeMap<String, Vec<String>> {
    let read = |line: &str| {
        let (account, response) = line.split_once(' ')?;
        let page: NamesPage = serde_json::from_str(response).ok()?;
        let names = page.streams.unwrap_or_default();
        (page.error.is_none() && names.len() == page.total).then(|| (account.to_owned(), names))
    };
    section.lines().filter_map(read).collect()
}

#[derive(Deserialize)]
struct Settings {
    num_replicas: usize,
}

impl Stream {
    /// Whether the stream has a leader. A standalone server is always the leader.
    pub(super) fn has_leader(&self) -> bool {
        self.cluster
            .as_ref()
            .is_none_or(|group| group.leader().is_some())
    }

    /// Whether both are replicas of one stream.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        (&self.account, &self.name) == (&other.account, &other.name)
    }

    /// Configured number of replicas.
    pub(super) fn replica_count(&self) -> usize {
        self.config.num_replicas
    }
}

/// Output of one pod.
pub(super) struct Answer {
    pub(super) server: Server,
    pub(super) streams: Result<Vec<Stream>, String>,
    /// Whether login to the system account works.
    pub(super) has_system_account: bool,
    /// The accounts that may have streams.
    pub(super) accounts: Vec<String>,
    /// The streams of the whole cluster, for each account in which the probe could log in. Only the
    /// meta leader has them, and only while a server is down.
    pub(super) stream_names: BTreeMap<String, Vec<String>>,
}

impl Answer {
    pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Result<Self, String> {
        let sections = Sections::read(outputs, pod, ID)?;
        let streams = sections.json::<Streams>("streams");
        let details = streams.iter().flat_map(|all| &all.account_details);
        let accounts = details.map(|account| account.name.clone()).collect();
        let of_account = |Account {
                              name,
                              stream_detail,
                          }| {
            stream_detail.into_iter().map(move |stream| Stream {
                account: name.clone(),
                ..stream
            })
        };
        let all = |Streams {
                       disabled,
                       total,
                       account_details,
                   }| {
            if disabled && !pod.claims.is_empty() {
                return Err("JetStream is disabled, and its volume may have streams".to_owned());
            }
            // With fewer accounts, the numbers differ only while a stream is created or deleted.
            let may_be_cut_off = account_details.len() >= ACCOUNTS_PER_PAGE;
            let listed: Vec<Stream> = account_details.into_iter().flat_map(of_account).collect();
            if may_be_cut_off && listed.len() < total {
                return Err(format!(
                    "the server lists only {} of {total} streams",
                    listed.len()
                ));
            }
            Ok(listed)
        };
        Ok(Self {
            server: sections.json("server")?,
            streams: streams.and_then(all),
            has_system_account: sections.text("system").is_ok(),
            accounts,
            stream_names: sections.text("names").map_or_default(stream_names),
        })
    }

    /// The meta group; `None` without JetStream and for a standalone server.
    pub(super) fn group(&self) -> Option<&Group> {
        self.server.jetstream.as_ref()?.meta.as_ref()
    }
}
