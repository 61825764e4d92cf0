//! Readers of the binary log that are no members: change data capture, backups, other replicas.

use super::probed_pod::{ProbedPods, source};
use super::result_tables::{Row, cell};
use super::server::Server;
use crate::engine_api::answer::identifier;
use crate::model::{Consumer, Positioning};

/// A `Binlog Dump` thread in the process list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DumpThread {
    user: String,
    host: String,
    /// MariaDB does not show this.
    shows_gtids: bool,
}

impl DumpThread {
    pub(super) fn read(row: &Row) -> Option<Self> {
        let address = cell(row, &["host"])?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        Some(Self {
            user: cell(row, &["user"])?.to_owned(),
            host: host.to_owned(),
            shows_gtids: cell(row, &["command"])?.ends_with("GTID"),
        })
    }
}

/// Returns the consumers that are connected to the server of the member `name`.
pub(super) fn of(probed_pods: &ProbedPods<'_>, name: &str, server: &Server) -> Vec<Consumer> {
    let mut threads: Vec<&DumpThread> = server.dump_threads.iter().collect();
    let mut unmatched_users = Vec::new();
    for other in probed_pods.except(name) {
        let count = threads.len();
        threads.retain(|thread| !other.is_host(&thread.host));
        if threads.len() < count {
            continue;
        }
        for channel in other.server.iter().flat_map(|replica| &replica.channels) {
            if source(probed_pods, channel).is_some_and(|found| found.name() == name) {
                unmatched_users.push(&channel.user);
            }
        }
    }

    // A service mesh or reverse DNS hides the address of a member, so its account must identify it.
    for user in unmatched_users {
        if let Some(index) = threads.iter().position(|thread| thread.user == *user) {
            threads.remove(index);
        }
    }

    let mut consumers = Vec::new();
    for thread in threads {
        let positioning = if thread.shows_gtids {
            Positioning::Gtid
        } else if server.is_mariadb() {
            Positioning::Unknown
        } else {
            Positioning::File
        };
        consumers.push(Consumer {
            name: format!("{}@{}", identifier(&thread.user), identifier(&thread.host)),
            positioning,
        });
    }
    consumers.sort();
    consumers.dedup();
    consumers
}
