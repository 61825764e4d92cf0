//! Mode and streams of a node (`nodetool netstats`).

use crate::engine_api::answer::identifier;
use crate::model::Measure;

/// Mode and streams of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Netstats {
    /// `NORMAL`, `JOINING`, `LEAVING`, `MOVING`, `DECOMMISSIONED`, `DRAINED`, ...
    pub(super) mode: String,
    /// Total bytes of all streaming sessions.
    total: u64,
    /// Bytes streamed so far.
    streamed: u64,
}

impl Netstats {
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let mode = text
            .lines()
            .find_map(|line| line.strip_prefix("Mode: "))
            .ok_or("unexpected output: no mode")?;
        let mut netstats = Self {
            mode: identifier(mode),
            total: 0,
            streamed: 0,
        };
        for (total, streamed) in text.lines().filter_map(parse_stream) {
            netstats.total = netstats.total.saturating_add(total);
            netstats.streamed = netstats.streamed.saturating_add(streamed);
        }
        Ok(netstats)
    }

    /// Progress of the streams, if there are any: "28% streamed".
    pub(super) fn progress(&self) -> Option<String> {
        let percent = u128::from(self.streamed) * 100
            / u128::from(Some(self.total).filter(|total| *total > 0)?);
        Some(format!("{percent}% streamed"))
    }

    /// Remaining and total bytes of the streams, if there are any.
    pub(super) fn measure(&self) -> Option<Measure> {
        let left = self.total.saturating_sub(self.streamed);
        (self.total > 0).then_some(Measure {
            remaining: left,
            total: Some(self.total),
        })
    }

    /// Whether the node serves no reads or writes because it was decommissioned or drained.
    pub(super) fn is_out_of_service(&self) -> bool {
        self.is_decommissioned() || self.is_drained()
    }

    /// Whether the node has left the ring, after the others received its data.
    pub(super) fn is_decommissioned(&self) -> bool {
        self.mode == "DECOMMISSIONED"
    }

    /// Whether the node was only prepared for a stop (`nodetool drain`): it has its data, and is in
    /// the ring.
    pub(super) fn is_drained(&self) -> bool {
        matches!(self.mode.as_str(), "DRAINED" | "DRAINING")
    }
}

/// Parses `Sending 3 files, 100 bytes total. Already sent 0 files (0.00%), 25 bytes total
/// (25.00%)`.
fn parse_stream(line: &str) -> Option<(u64, u64)> {
    let line = line.trim_start();
    let begins = line.starts_with("Sending ") || line.starts_with("Receiving ");
    let (all, done) = line
        .split_once(" bytes total. Already ")
        .filter(|_| begins)?;
    let total = all.rsplit(' ').next()?.parse().ok()?;
    let streamed = done
        .split(" bytes total")
        .next()?
        .rsplit(' ')
        .next()?
        .parse()
        .ok()?;
    Some((total, streamed))
}
