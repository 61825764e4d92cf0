//! The statement with which a stopped replica applies what it has received.

use crate::engines::mysql::channel::Channel;
use crate::engines::mysql::server::Server;
use crate::phrase::{command, is_plain};

/// A position in the relay log keeps it, and turns `relay_log_purge` off.
const APPLY_RELAY_LOG: &str = "SET @purge = @@relay_log_purge; CHANGE MASTER TO MASTER_USE_GTID = \
    no, RELAY_LOG_FILE = '{}', RELAY_LOG_POS = {}; SET GLOBAL relay_log_purge = @purge; START \
    SLAVE SQL_THREAD";

const RETURN_TO_GTIDS: &str =
    "STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = slave_pos; START SLAVE SQL_THREAD";

/// The advice for a replica whose source has failed, and so cannot send anything again.
pub(super) fn start_advice(name: &str, server: &Server, channel: &Channel) -> String {
    let start = if server.is_mariadb() || server.release() < Some(vec![8, 0, 22]) {
        "START SLAVE SQL_THREAD"
    } else {
        "START REPLICA SQL_THREAD"
    };

    // With GTIDs, MariaDB empties the relay log when the first of its two threads starts.
    // https://mariadb.com/kb/en/gtid/
    let has_backlog = channel.applied.is_none() || channel.applied != channel.received_position;
    if !server.is_mariadb() || !channel.by_gtid || channel.has_receiver() || !has_backlog {
        return format!("correct any error, and run `{start}` on {name}");
    }

    let position = channel.relay_position.as_ref();
    let Some((file, offset)) = position.filter(|(file, _)| is_plain(file)) else {
        return format!(
            "start no thread on {name} before a CHANGE MASTER has set MASTER_USE_GTID = no, and \
             its present RELAY_LOG_FILE and RELAY_LOG_POS: it would DISCARD its relay log"
        );
    };
    let apply = command(APPLY_RELAY_LOG, &[file, offset]);
    format!(
        "correct any error, and run all of this on {name}, or it DISCARDS its relay log: \
         `{apply}`; only once it has applied everything, run `{RETURN_TO_GTIDS}`"
    )
}
