//! Compares the files of a member before and after its start, where no engine can.
//!
//! A server may compact its files or replay its log when it starts, and that looks like a loss. So
//! there are three results. Only a loss that compaction cannot explain fails the run. A smaller one
//! is a doubt: the run warns, and an old volume stays protected.

use itertools::Itertools;

use crate::engine_api::Engine;
use crate::model::{Amount, FileMark, Measurement, PodName, Verdict, WrittenFile, WrittenPlaces};
use crate::phrase::Quote;
use crate::plan::{Check, EarlierFiles, MemberIs};
use crate::planner::Situation;

/// What a check says about a member that has started without its data.
pub const STARTED_EMPTY: &str = "has STARTED EMPTY";

/// Less than this may be settings, or a queue that is emptied at a shutdown.
const MIN_LOST_BYTES: u64 = 1 << 20;

/// A smaller difference may be a lock file, or a line of a setting.
const MIN_DOUBTED_BYTES: u64 = 1 << 10;

/// The number of files that a plan stores.
const MAX_MARKS: usize = 16;

/// What has become of the files of a member at its start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilesFate {
    Kept,
    Doubtful(String),
    Lost(String),
}

/// Whether only its files show that a member has kept its data. No other member refills it, and its
/// engine has no check of its own.
fn compares_files(engine: &Engine, is_alone: bool) -> bool {
    engine.is_generic() || (engine.promoter.is_none() && is_alone)
}

/// The check for a member that gets a new pod with its files; `None` if they were not measured.
pub(crate) fn check_after_start(situation: &Situation<'_>, member: &PodName) -> Option<Check> {
    if !compares_files(situation.engine, situation.is_alone()) {
        return None;
    }
    let pod = situation.pod(member)?;
    let measured = situation.snapshot.measurement_of(pod)?;
    let is = MemberIs::WithItsFiles {
        bytes: measured.total().bytes,
        earlier_pod: pod.meta.uid.clone(),
        details: Some(Box::new(details(measured))),
    };
    Some(Check::Member(member.clone(), is))
}

fn details(measured: &Measurement) -> EarlierFiles {
    let written = &measured.written;
    let marks: Vec<_> = written.iter().map(WrittenFile::mark).collect();
    let namesakes = marks.iter().counts_by(|mark| &mark.name);
    let mut files = Vec::new();
    for (file, mark) in written.iter().zip(&marks) {
        if file.is_on_claim && namesakes[&mark.name] == 1 && files.len() < MAX_MARKS {
            files.push(mark.clone());
        }
    }
    let total = measured.total();
    EarlierFiles {
        data_bytes: total.data_bytes,
        is_partial: total.is_partial,
        claims: measured.claims.len(),
        written: WrittenPlaces {
            files,
            is_only_on_claims: !written.is_empty() && written.iter().all(|one| one.is_on_claim),
        },
    }
}

/// Judges [`MemberIs::WithItsFiles`].
pub(crate) fn judge(situation: &Situation<'_>, member: &PodName, is: &MemberIs) -> Verdict {
    match fate(situation, member, is) {
        FilesFate::Kept | FilesFate::Doubtful(_) => Verdict::Passes,
        FilesFate::Lost(why) => Verdict::broken(why),
    }
}

/// Compares a [`MemberIs::WithItsFiles`] with the present pod of the member.
pub(crate) fn fate(situation: &Situation<'_>, member: &PodName, is: &MemberIs) -> FilesFate {
    let MemberIs::WithItsFiles {
        bytes,
        earlier_pod,
        details,
    } = is
    else {
        return FilesFate::Kept;
    };
    let pod = situation.pod(member);
    if pod.is_some_and(|pod| pod.meta.uid == *earlier_pod) {
        return FilesFate::Kept;
    }
    let earlier = details.as_deref().cloned().unwrap_or_default();
    let measured = pod.and_then(|pod| situation.snapshot.measurement_of(pod));
    let Some(now) = measured.filter(|now| now.claims.len() >= earlier.claims) else {
        return FilesFate::Doubtful(format!(
            "the files of {member} could not be measured after its start"
        ));
    };
    let before = Amount {
        bytes: *bytes,
        data_bytes: earlier.data_bytes,
        is_partial: earlier.is_partial,
    };
    let has_engine = !situation.engine.is_generic();
    compare(member, before, &earlier.written, now, has_engine)
}

fn compare(
    member: &PodName,
    before: Amount,
    written: &WrittenPlaces,
    now: &Measurement,
    has_engine: bool,
) -> FilesFate {
    let after = now.total();
    let sizes = format!("its PVCs held {before} before its start, and hold {after} now");
    if is_emptied(before, now, has_engine) {
        return FilesFate::Lost(format!("{member} {STARTED_EMPTY}: {sizes}"));
    }
    if has_shrunk(before, after, has_engine) {
        return FilesFate::Doubtful(format!("{member} may have lost data: {sizes}"));
    }
    // An engine reports the directory of its server.
    if has_engine {
        return FilesFate::Kept;
    }
    compare_places(member, written, now)
}

/// Whether so little is left that no compaction explains it.
fn is_emptied(before: Amount, now: &Measurement, has_engine: bool) -> bool {
    let after = now.total();
    if after.is_partial {
        return false;
    }
    let has_lost_data =
        before.data_bytes >= MIN_LOST_BYTES && after.bytes <= before.data_bytes / 100;

    // No known database rewrites all its files at a start. Another server may have only a log.
    let divisor = if has_engine { 2 } else { 1000 };
    let has_lost_all_files = !now.has_old_files
        && before.bytes >= MIN_LOST_BYTES
        && after.bytes < before.bytes / divisor;
    has_lost_data || has_lost_all_files
}

/// Whether a fifth of the data is missing, or half of all files. A known database often shrinks
/// that much, so only half of its data counts.
fn has_shrunk(before: Amount, after: Amount, has_engine: bool) -> bool {
    // These are two samples, which may have different files.
    if before.is_partial && after.is_partial {
        return false;
    }
    let lacks = |earlier: u64, later: u64, divisor: u64, minimum: u64| {
        earlier.saturating_sub(later) > (earlier / divisor).max(minimum)
    };
    if has_engine {
        return lacks(before.data_bytes, after.data_bytes, 2, MIN_LOST_BYTES);
    }
    lacks(before.data_bytes, after.data_bytes, 5, MIN_DOUBTED_BYTES)
        || lacks(before.bytes, after.bytes, 2, MIN_DOUBTED_BYTES)
}

/// Notices a server that leaves its files where they are, and writes somewhere else.
fn compare_places(member: &PodName, before: &WrittenPlaces, now: &Measurement) -> FilesFate {
    if now.total().is_partial {
        return FilesFate::Kept;
    }

    let written = &now.written;
    let marks: Vec<_> = written.iter().map(WrittenFile::mark).collect();
    let mut fate = FilesFate::Kept;
    for (file, mark) in written.iter().zip(&marks) {
        let Some(earlier) = before.files.iter().find(|one| one.name == mark.name) else {
            continue;
        };
        let is_earlier_file =
            |one: &FileMark| one.directory == earlier.directory && one.name == mark.name;
        if marks.iter().any(is_earlier_file) {
            continue;
        }
        let path = Quote::brief(&file.path);
        // A working copy would have the size of its original.
        if !file.is_on_claim && file.bytes < earlier.bytes / 2 {
            return FilesFate::Lost(format!(
                "{member} {STARTED_EMPTY}: it now writes {path}, which is on no PVC, and no \
                 longer the file of that name on its PVC"
            ));
        }
        // Some servers begin a new directory at each start, or each day.
        fate = FilesFate::Doubtful(format!(
            "{member} may not use its earlier data: it now writes {path}, and no longer the file \
             of that name in another directory"
        ));
    }

    if let Some(first) = written.first()
        && fate == FilesFate::Kept
        && before.is_only_on_claims
        && written.iter().all(|file| !file.is_on_claim)
    {
        return FilesFate::Doubtful(format!(
            "{member} may not use its earlier data: it wrote only to its PVCs before its start, \
             and now writes only outside them, to {}",
            Quote::brief(&first.path)
        ));
    }
    fate
}

#[cfg(test)]
mod tests {
    use super::*;

    const MI: u64 = 1 << 20;

    /// A member whose PVC has so many bytes of data and of logs, and that has written these files.
    /// Only those under `/data` are on the PVC.
    fn measured(data_bytes: u64, log_bytes: u64, written: &[(&str, u64)]) -> Measurement {
        let amount = Amount {
            bytes: data_bytes + log_bytes,
            data_bytes,
            is_partial: false,
        };
        let file = |&(path, bytes): &(&str, u64)| WrittenFile {
            path: path.to_owned(),
            bytes,
            is_on_claim: path.starts_with("/data/"),
        };
        Measurement {
            claims: [("data".into(), amount)].into(),
            has_old_files: true,
            written: written.iter().map(file).collect(),
            ..Measurement::default()
        }
    }

    fn all_new(measurement: Measurement) -> Measurement {
        Measurement {
            has_old_files: false,
            ..measurement
        }
    }

    fn partial(mut measurement: Measurement) -> Measurement {
        for amount in measurement.claims.values_mut() {
            amount.is_partial = true;
        }
        measurement
    }

    fn result(before: &Measurement, now: &Measurement, has_engine: bool) -> &'static str {
        let written = details(before).written;
        match compare(&"app-0".into(), before.total(), &written, now, has_engine) {
            FilesFate::Kept => "kept",
            FilesFate::Doubtful(_) => "doubtful",
            FilesFate::Lost(_) => "lost",
        }
    }

    #[test]
    fn only_a_loss_that_no_compaction_explains_fails() {
        let holds = |data, logs| measured(data, logs, &[]);
        let store = holds(20 * MI, 0);
        let log = holds(0, 20 * MI);
        let cases = [
            ("the same files", &store, holds(20 * MI, 0), "kept", "kept"),
            ("only settings", &store, holds(9, 0), "lost", "lost"),
            ("a tenth", &store, holds(2 * MI, 0), "doubtful", "doubtful"),
            ("two thirds", &store, holds(13 * MI, 0), "doubtful", "kept"),
            (
                "all rewritten",
                &store,
                all_new(holds(2 * MI, 0)),
                "doubtful",
                "lost",
            ),
            (
                "a replayed log",
                &log,
                holds(MI / 16, 0),
                "doubtful",
                "kept",
            ),
            ("a lost log", &log, all_new(holds(30, 0)), "lost", "lost"),
            (
                "a sample",
                &store,
                partial(holds(9, 0)),
                "doubtful",
                "doubtful",
            ),
            (
                "two samples",
                &partial(store.clone()),
                partial(holds(MI, 0)),
                "kept",
                "kept",
            ),
            (
                "many files",
                &partial(store.clone()),
                holds(9, 0),
                "lost",
                "lost",
            ),
            ("little", &holds(MI / 8, 0), holds(9, 0), "doubtful", "kept"),
            ("a lock file", &holds(90, 0), holds(9, 0), "kept", "kept"),
        ];
        for (name, before, now, without_engine, with_engine) in cases {
            assert_eq!(result(before, &now, false), without_engine, "{name}");
            assert_eq!(result(before, &now, true), with_engine, "{name}");
        }
    }

    #[test]
    fn a_server_that_writes_somewhere_else_is_noticed() {
        let store = ("/data/a/store", MI);
        let cases: [(&[_], &[_], _); 8] = [
            (&[store], &[store], "kept"),
            (&[store], &[], "kept"),
            (&[store], &[("/data/started", 9)], "kept"),
            (&[store, ("/work/store", 9)], &[("/work/store", 9)], "kept"),
            (&[store], &[("/work/store", 9)], "lost"),
            (&[store], &[("/work/store", MI)], "doubtful"),
            (&[store], &[("/data/b/store", 9)], "doubtful"),
            (&[store], &[("/tmp/segment-2", 9)], "doubtful"),
        ];
        for (before, now, expected) in cases {
            let found = result(&measured(MI, 0, before), &measured(MI, 0, now), false);
            assert_eq!(found, expected, "{before:?} {now:?}");
        }
    }
}
