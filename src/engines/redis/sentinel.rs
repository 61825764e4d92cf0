//! The state that a sentinel reports.

use std::collections::{BTreeMap, BTreeSet};

use super::info::parts;
use super::probe;
use super::topology::{ProbedPod, ProbedPods};
use crate::engine_api::answer::{self, identifier, quoted};
use crate::model::{Known, Objection, Part, PartCopy, Pod, ProbeOutput, Rule};

/// A sentinel sends `INFO` to its master every 10 s.
const MAX_INFO_AGE_MS: u64 = 12_000;

/// A sentinel sends `PING` to its master every second.
const MAX_PING_AGE_MS: u64 = 2_000;

/// What `sentinels.sh` prints for a sentinel in another pod that it cannot reach.
const SILENT: &str = "it does not respond";

/// A master that a sentinel monitors. Usually there is only one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MonitoredMaster {
    /// The master's name in the configuration of the sentinels.
    pub(super) name: String,
    /// The master's address.
    pub(super) master: Address,
    /// Whether the master has ever answered this sentinel. A new sentinel that cannot log in is
    /// flagged only after `down-after-milliseconds`.
    has_reached_master: bool,
    /// Number of sentinels that must agree that the master is down.
    pub(super) quorum: u32,
    /// The time until this sentinel considers its master down, if that has stopped answering; 0 if
    /// it does already.
    pub(super) down_in_ms: Option<u64>,
    /// Whether a failover is running.
    pub(super) failover_in_progress: bool,
    /// The replicas that the sentinel lists, including those that disconnected long ago.
    pub(super) replicas: Vec<Address>,
    /// The other sentinels that it lists.
    pub(super) others: Vec<Address>,
    /// Why a failover is impossible; `None` if it is possible.
    pub(super) failover_blocked: Known<Option<String>>,
}

/// The address of a server or sentinel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    /// An IP address or host name.
    pub(super) host: String,
    pub(super) port: String,
    /// The `replica-priority` of a replica. Sentinels prefer the lowest one; 0 means never.
    pub(super) priority: Option<u32>,
    /// Whether the sentinel does not consider it down.
    pub(super) is_up: bool,
}

/// Parses the answer of a pod's sentinel; `None` if it has none.
pub(super) fn read(
    outputs: &[&ProbeOutput],
    pod: &Pod,
) -> Option<Result<Vec<MonitoredMaster>, String>> {
    let was_probed = outputs
        .iter()
        .any(|output| output.pod.0 == pod.meta.name && output.id == probe::SENTINEL_ID);
    was_probed.then(|| {
        monitored(
            &parts(answer::stdout_of(outputs, pod, probe::SENTINEL_ID)?)?,
            "",
        )
    })
}

/// Parses what each sentinel outside the database says about the master of a pod's server; `None`
/// if that has found none.
pub(super) fn read_outside(
    outputs: &[&ProbeOutput],
    pod: &Pod,
) -> Option<Result<Vec<MonitoredMaster>, String>> {
    let parts = parts(answer::stdout_of(outputs, pod, probe::ID).ok()?).ok()?;
    let view = |at: &str| {
        let mut all =
            monitored(&parts, at).map_err(|why| format!("{}: {why}", identifier(&at[1..])))?;
        // It may monitor other databases as well.
        let is_only = all.len() == 1;
        all.retain(|one| {
            is_only
                || one
                    .replicas
                    .iter()
                    .chain([&one.master])
                    .any(|address| pod.is_host(&address.host))
        });
        Ok(all)
    };
    let mut addresses: Vec<&str> = parts
        .keys()
        .filter_map(|name| {
            name.strip_prefix("masters")
                .filter(|at| at.starts_with('@'))
        })
        .collect();
    // The others can do without one whose node has just failed.
    let is_silent = |at: &&str| parts[format!("masters{at}").as_str()].trim() == SILENT;
    if !addresses.iter().all(is_silent) {
        addresses.retain(|at| !is_silent(at));
    }
    let views: Vec<_> = addresses.into_iter().map(view).collect();
    (!views.is_empty()).then(|| {
        views
            .into_iter()
            .collect::<Result<Vec<_>, String>>()
            .map(|all| all.concat())
    })
}

/// `at` is empty for the sentinel of the pod itself, and else `@HOST:PORT`.
fn monitored(parts: &BTreeMap<&str, &str>, at: &str) -> Result<Vec<MonitoredMaster>, String> {
    let masters = parts
        .get(format!("masters{at}").as_str())
        .ok_or("unexpected output: no masters")?;
    if !at.is_empty() && records(masters).is_empty() {
        return Err(quoted(masters));
    }
    let part =
        |section: &str, name: &str| parts.get(format!("{section}{at} {name}").as_str()).copied();
    let monitored = records(masters).into_iter().map(|record| {
        let name = record.text("name")?;
        Some(MonitoredMaster {
            name: name.to_owned(),
            master: record.address()?,
            has_reached_master: record.has_answered(),
            quorum: record.text("quorum")?.parse().ok()?,
            down_in_ms: record.down_in_ms(),
            failover_in_progress: record
                .text("flags")?
                .split(',')
                .any(|flag| flag.starts_with("failover")),
            replicas: addresses(part("replicas", name)?)?,
            others: addresses(part("sentinels", name)?)?,
            failover_blocked: match part("ckquorum", name) {
                Some(reply) if reply.starts_with("OK ") => Known::Value(None),
                Some(reply) if reply.starts_with("NOQUORUM ") => Known::Value(Some(quoted(reply))),
                Some(reply) => Known::Unknown(quoted(reply)),
                None => Known::unknown("not reported"),
            },
        })
    });
    monitored
        .collect::<Option<Vec<_>>>()
        .ok_or_else(|| answer::unexpected(masters))
}

impl MonitoredMaster {
    /// Refuses if the `sentinel` that reports this is running a failover.
    pub(super) fn check_no_failover(&self, sentinel: &str) -> Option<Objection> {
        let reason = format!("{sentinel} is already running a failover of {}", self.name);
        let objection = Rule::Manager.transient(reason);
        self.failover_in_progress
            .then(|| objection.requirement("only one failover can run at a time"))
    }

    /// The replicas and sentinels that it considers down, and that belong to no pod: a new pod has
    /// another address.
    pub(super) fn stale_entries(&self, probed_pods: &ProbedPods<'_>) -> usize {
        let is_stale = |address: &&Address| {
            !address.is_up
                && !probed_pods
                    .iter()
                    .any(|probed| probed.is_host(&address.host))
        };
        self.replicas
            .iter()
            .chain(&self.others)
            .filter(is_stale)
            .count()
    }

    /// The entries for members that it lists under another host too, such as a name and an address.
    pub(super) fn duplicate_entries(&self, probed_pods: &ProbedPods<'_>) -> usize {
        let hosts: BTreeSet<&str> = self
            .replicas
            .iter()
            .chain([&self.master])
            .map(|address| address.host.as_str())
            .collect();
        let mut duplicates = 0;
        for probed in probed_pods {
            let entries = hosts.iter().filter(|host| probed.is_host(host)).count();
            duplicates += entries.saturating_sub(1);
        }
        duplicates
    }

    /// Whether one of the other sentinels runs in this pod.
    pub(super) fn lists_sentinel(&self, probed: &ProbedPod<'_>) -> bool {
        self.others
            .iter()
            .any(|address| probed.is_host(&address.host))
    }

    /// The sentinels that elect the one to run a failover, as the sentinel of `own` lists them.
    pub(super) fn voters(&self, own: &ProbedPod<'_>, probed_pods: &ProbedPods<'_>) -> Part {
        let vote = |address: &Address| {
            let probed = probed_pods
                .iter()
                .find(|probed| probed.is_host(&address.host));
            let is_cut_off = |one: &Self| one.name == self.name && !one.has_reached_master;
            let works = probed.is_none_or(|probed| match &probed.details.sentinel {
                Some(Ok(all)) => !all.iter().any(is_cut_off),
                Some(Err(_)) | None => false,
            });
            PartCopy::new(None, address.is_up && works)
        };
        Part::voters(
            "sentinel",
            self.others
                .iter()
                .map(vote)
                .chain([PartCopy::new(Some(own.pod.name()), true)]),
        )
    }
}

/// Names and values.
struct Record<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Record<'a> {
    fn text(&self, name: &str) -> Option<&'a str> {
        self.0
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| *value)
    }

    /// A failover clears the run ID until the next `INFO`, but keeps the age of the last one.
    /// Without any, that age is 0.
    fn has_answered(&self) -> bool {
        let age_ms = self.text("info-refresh").and_then(|age| age.parse().ok());
        self.text("runid") != Some("")
            || age_ms.is_some_and(|age| (1..=MAX_INFO_AGE_MS).contains(&age))
    }

    fn down_in_ms(&self) -> Option<u64> {
        let number = |name| self.text(name)?.parse::<u64>().ok();
        let silence = number("last-ok-ping-reply").filter(|age| *age > MAX_PING_AGE_MS)?;
        Some(number("down-after-milliseconds")?.saturating_sub(silence))
    }

    fn address(&self) -> Option<Address> {
        let priority = self
            .text("slave-priority")
            .and_then(|priority| priority.parse().ok());
        let is_up = self
            .text("flags")
            .is_some_and(|flags| !flags.contains("_down"));
        Some(Address {
            host: self.text("ip")?.to_owned(),
            port: self.text("port")?.to_owned(),
            priority,
            is_up,
        })
    }
}

/// Parses names and values on alternating lines; every record begins with `name`.
fn records(text: &str) -> Vec<Record<'_>> {
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    let mut records: Vec<Record<'_>> = Vec::new();
    for &[name, value] in lines.as_chunks().0 {
        if name == "name" {
            records.push(Record(Vec::new()));
        }
        if let Some(record) = records.last_mut() {
            record.0.push((name, value));
        }
    }
    records
}

/// Parses the addresses in a list; an error message is not an empty list.
fn addresses(text: &str) -> Option<Vec<Address>> {
    let records = records(text);
    if records.is_empty() && !text.trim().is_empty() {
        return None;
    }
    records.iter().map(Record::address).collect()
}
