//! Promotion of a standby as soon as it has replayed the shutdown checkpoint of its primary. The
//! fast switchover and the exchange of volumes both depend on it.
//!
//! `wait-for-wal-end.sql` recognizes that record by its size and layout, which any major version
//! may change. The script would then time out while the primary is already down. The sources:
//!
//! - `CreateCheckPoint` makes sure that no WAL follows a shutdown checkpoint:
//!   <https://github.com/postgres/postgres/blob/REL_18_STABLE/src/backend/access/transam/xlog.c>
//! - `XLogRecord`, the header of the record:
//!   <https://github.com/postgres/postgres/blob/REL_18_STABLE/src/include/access/xlogrecord.h>
//! - `CheckPoint`, its data:
//!   <https://github.com/postgres/postgres/blob/REL_18_STABLE/src/include/catalog/pg_control.h>

use std::ops::RangeInclusive;

use crate::engines::postgres::server::Server;
use crate::model::{Objection, Rule};

/// The size of a checkpoint record without padding: a header of 24 bytes, 2 bytes for the length of
/// the data, and 88 bytes of data.
pub(in crate::engines::postgres) const CHECKPOINT_BYTES: u32 = 24 + 2 + 88;

/// The major versions on which `pg_waldump` has shown [`CHECKPOINT_BYTES`], and the script was run.
/// In PostgreSQL 19, `CheckPoint` grows to 96 bytes.
const MAJORS: RangeInclusive<u32> = 12..=18;

/// Objects unless a standby can detect the end of the WAL of `primary`.
pub(super) fn check_detectable(primary: &Server) -> Option<Objection> {
    let objection = match primary.major() {
        Some(major) if MAJORS.contains(&major) => return None,
        Some(major) => Rule::Settings.permanent(format!("PostgreSQL {major}")),
        None => Rule::Settings.unknown("the version of PostgreSQL is unknown"),
    };
    Some(objection.requirement(format!(
        "only on versions {} to {} can the candidate verify that it has all WAL of a stopped \
         primary",
        MAJORS.start(),
        MAJORS.end()
    )))
}
