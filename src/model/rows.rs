//! Large differences in the number of rows between a replica and its primary. Replication does not
//! show them: a write that skips the binary log leaves all positions equal.

use serde::{Deserialize, Serialize};

/// The result for one replica. The default means that it has the rows of its primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowComparison {
    /// The tables in which the replica has far fewer rows than the primary.
    pub lacking: Vec<RowCounts>,
    /// The tables in which it has far more.
    pub extra: Vec<RowCounts>,
    /// Whether the replica had not caught up when it was counted, so that its lag may be the cause.
    pub is_behind: bool,
    /// The tables whose estimates differ or are stale, and which are too large to count.
    pub too_large: Vec<String>,
    /// Whether there are too many tables to compare all of them.
    pub is_partial: bool,
    /// Why the comparison has failed. Another attempt may succeed.
    pub failure: Option<String>,
}

/// The counted rows of one table on two members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCounts {
    /// Its name, ready for a sentence.
    pub table: String,
    pub fewer: u64,
    pub more: u64,
    /// Whether the count of `more` has stopped at its limit.
    pub is_cut_off: bool,
}
