//! Running compactions of a node (`nodetool compactionstats`).

use super::ring::is_host_id;

/// Running compactions of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Compactions {
    /// Whether a cleanup is running: it deletes data outside the node's token ranges.
    pub(super) cleanup_running: bool,
}

impl Compactions {
    /// Parses the output: each running compaction is a line that starts with its UUID.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let pending = |line: &str| line.starts_with("pending tasks");
        if !text.lines().any(pending) {
            return Err("unexpected output: no pending tasks".to_owned());
        }
        let running = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>());
        let mut running =
            running.filter(|fields| fields.first().is_some_and(|field| is_host_id(field)));
        Ok(Self {
            cleanup_running: running.any(|fields| fields.get(1) == Some(&"Cleanup")),
        })
    }
}
