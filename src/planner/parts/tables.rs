//! Whether a replica and its primary have the same tables and rows. A write that skips the binary
//! log is on one member only, although replication reports no lag.

use crate::model::{
    Known, Objection, ObjectionKind, PodName, RowComparison, RowCounts, Rule, entry_names,
};
use crate::phrase::{Text, count, few, kubectl, text};
use crate::planner::Situation;

/// Data that one of two members lacks.
struct Gap {
    /// A sentence.
    evidence: String,
    /// Transient if the lag of the replica may be the cause.
    kind: ObjectionKind,
}

/// Refuses a candidate that lacks a database, a table or most rows of a table.
pub(crate) fn check_candidate(
    situation: &Situation<'_>,
    primary: &PodName,
    candidate: &PodName,
) -> Vec<Objection> {
    let rebuild = kubectl(
        "stateful rebuild {} -n {}",
        &[candidate, situation.namespace()],
    );
    let objection = |gap: Gap| {
        let fix = if gap.kind == ObjectionKind::Transient {
            text!(
                "unless it is still catching up, copy the primary: {}",
                rebuild
            )
        } else {
            text!("copy the primary: {}", rebuild)
        };
        Rule::MissingTables
            .objection(gap.kind, gap.evidence)
            .fix(fix)
    };
    let gaps = gaps(situation, candidate, candidate, primary);
    let mut found: Vec<Objection> = gaps.into_iter().map(objection).collect();
    found.extend(check_compared(situation, candidate));
    found
}

/// Refuses to delete the volumes of a replica that has tables or rows which its primary lacks.
pub(crate) fn check_deletion(situation: &Situation<'_>, replica: &PodName) -> Vec<Objection> {
    let objection = |gap: Gap| {
        Rule::Diverged
            .objection(gap.kind, gap.evidence)
            .requirement("a volume with data that no other member has must be kept")
            .about(replica.clone())
    };
    let gaps = gaps_of_primary(situation, replica);
    let mut found: Vec<Objection> = gaps.into_iter().map(objection).collect();
    found.extend(check_compared(situation, replica));
    found
}

/// The evidence that a replica has tables or rows which its primary lacks.
pub(crate) fn own_data(situation: &Situation<'_>, replica: &PodName) -> Option<String> {
    let gap = gaps_of_primary(situation, replica).into_iter().next()?;
    Some(gap.evidence)
}

/// Whether the comparison of a replica has neither failed, nor left a difference unexplained.
pub(crate) fn is_conclusive(situation: &Situation<'_>, replica: &PodName) -> bool {
    rows_of(situation, replica)
        .is_none_or(|rows| rows.failure.is_none() && rows.too_large.is_empty())
}

/// What the comparison of a replica has left open.
pub(crate) fn notes(situation: &Situation<'_>, replica: &PodName) -> Vec<Text> {
    let Some(rows) = rows_of(situation, replica) else {
        return Vec::new();
    };
    let mut notes = Vec::new();
    if !rows.too_large.is_empty() {
        let tables = few(&rows.too_large);
        let note = text!(
            "the statistics of {tables} do not show that {replica} and the primary have the same \
             rows, and those are too many to count"
        );
        notes.push(note.essential());
    }
    if rows.is_partial {
        let note = text!("only some of the tables of {replica} were compared with the primary");
        notes.push(note.essential());
    }
    notes
}

fn check_compared(situation: &Situation<'_>, replica: &PodName) -> Option<Objection> {
    let why = rows_of(situation, replica)?.failure.as_ref()?;
    let objection = Rule::ConfigurationUnread
        .unknown(why)
        .requirement("the rows of a replica must be compared with the primary's rows");
    Some(objection.fix("if a server was busy, or a table was locked, try again"))
}

fn rows_of<'s>(situation: &'s Situation<'_>, replica: &PodName) -> Option<&'s RowComparison> {
    situation.topology.member(replica)?.rows.as_ref()
}

/// A replica that is stopped or delayed is not compared: it has what the primary has deleted since.
fn gaps_of_primary(situation: &Situation<'_>, replica: &PodName) -> Vec<Gap> {
    match situation.topology.primaries().next() {
        Some(primary) if rows_of(situation, replica).is_some() => {
            gaps(situation, replica, &primary.pod, replica)
        }
        Some(_) | None => Vec::new(),
    }
}

/// What `emptier` lacks of the data of `fuller`. One of the two is `replica`.
fn gaps(
    situation: &Situation<'_>,
    replica: &PodName,
    emptier: &PodName,
    fuller: &PodName,
) -> Vec<Gap> {
    let gap = |evidence, is_behind| Gap {
        evidence,
        kind: if is_behind {
            ObjectionKind::Transient
        } else {
            ObjectionKind::Permanent
        },
    };
    let topology = &situation.topology;
    let mut found = Vec::new();
    if let Some(of_fuller) = topology.configuration_of(fuller)
        && let Some(of_emptier) = topology.configuration_of(emptier)
        && let missing = of_fuller.data_missing_on(of_emptier)
        && !missing.is_empty()
    {
        let lag = topology.member(replica).and_then(|one| one.lag.as_ref());
        let names = few(&entry_names(&missing));
        found.push(gap(
            format!("{emptier} lacks {names} of {fuller}"),
            lag.is_none_or(|lag| lag.bytes != Known::Value(0)),
        ));
    }

    if let Some(rows) = rows_of(situation, replica) {
        let tables = if emptier == replica {
            &rows.lacking
        } else {
            &rows.extra
        };
        let evidence = describe_rows(tables, emptier, fuller);
        found.extend(evidence.map(|evidence| gap(evidence, rows.is_behind)));
    }
    found
}

fn describe_rows(tables: &[RowCounts], emptier: &PodName, fuller: &PodName) -> Option<String> {
    let (first, others) = tables.split_first()?;
    let at_least = if first.is_cut_off { "at least " } else { "" };
    let mut evidence = format!(
        "{} has {} on {emptier}, but {at_least}{} on {fuller}",
        first.table,
        count(first.fewer, "row"),
        first.more
    );
    if !others.is_empty() {
        let names: Vec<&str> = others.iter().map(|one| one.table.as_str()).collect();
        evidence = format!("{evidence}; {emptier} also lacks rows of {}", few(&names));
    }
    Some(evidence)
}
