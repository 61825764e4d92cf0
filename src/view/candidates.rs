//! The replicas that could be promoted, the best one first.

use super::style::{BAD, DIM, GOOD, HEADLINE, PLAIN};
use super::table::{self, Cell, Column, OPTIONAL_RANK};
use super::{Layout, Screen};
use crate::model::{Known, Member, Objection, PodName, SyncState, Topology};
use crate::phrase;
use crate::planner::{Candidate, Position, Source};

/// The end of an ID that is enough to tell two of them apart.
const ID_LENGTH: usize = 8;

/// Writes the candidates and marks `chosen`.
pub fn candidates(
    found: &[Candidate],
    topology: &Topology,
    chosen: Option<&str>,
    screen: &Screen,
) -> String {
    let column = |title, rank, cell: &dyn Fn(&Candidate) -> Cell| Column {
        title,
        rank,
        cells: found.iter().map(cell).collect(),
    };
    let mut columns = vec![
        column("CANDIDATE", 0, &|candidate| {
            marked(
                candidate.row.pod.as_str(),
                chosen == Some(candidate.row.pod.as_str()),
            )
        }),
        column("LAG", 0, &lag),
        column("TIMELINE", 3, &|candidate| optional(candidate.row.timeline)),
        column("SYNC", OPTIONAL_RANK, &|candidate| {
            candidate.row.sync.map_or_else(Cell::none, sync)
        }),
        column("NODE", 2, &|candidate| {
            candidate
                .row
                .node
                .as_ref()
                .map_or_else(Cell::none, |node| Cell::new(node.as_str()))
        }),
        column("ZONE", OPTIONAL_RANK, &|candidate| {
            candidate
                .row
                .zone
                .as_ref()
                .map_or_else(Cell::none, Cell::new)
        }),
        column("ELIGIBLE", 0, &eligibility),
    ];
    // Without a primary there is no lag, and the candidates are compared with each other.
    let members: Option<Vec<&Member>> = found
        .iter()
        .map(|candidate| topology.member(&candidate.row.pod))
        .collect();
    if let Some(members) = members
        && topology.primaries().next().is_none()
        && members.iter().any(|member| member.position.is_some())
    {
        columns.splice(1..2, figures(&members));
    }
    write(&mut columns, screen)
}

/// Writes the members side by side, where one of them must become or stay the only primary.
pub fn members(topology: &Topology, screen: &Screen) -> String {
    let members: Vec<&Member> = topology.members.iter().collect();
    let role = |member: &Member| match &member.role {
        Known::Value(role) => Cell::new(role.word()),
        Known::Unknown(_) => Cell::unknown(),
    };
    let timeline = |member: &Member| optional(member.timeline);
    let mut columns = vec![
        member_column("MEMBER", 0, &members, |one| Cell::new(one.pod.as_str())),
        member_column("ROLE", 0, &members, role),
    ];
    columns.extend(figures(&members));
    columns.push(member_column("TIMELINE", 3, &members, timeline));
    write(&mut columns, screen)
}

/// The position, the amount of data and the identity of each member.
fn figures(members: &[&Member]) -> [Column; 3] {
    let identity = |member: &Member| {
        let id = member.history_id.as_ref().or(member.system_id.as_ref());
        optional(id.map(|id| {
            let skipped = id.chars().count().saturating_sub(ID_LENGTH);
            id.chars().skip(skipped).collect::<String>()
        }))
    };
    [
        member_column("POSITION", 1, members, |one| {
            optional(one.position.as_ref())
        }),
        member_column("KEYS", 1, members, |one| optional(one.keys)),
        member_column("IDENTITY", 2, members, identity),
    ]
}

fn member_column(
    title: &'static str,
    rank: u8,
    members: &[&Member],
    cell: impl Fn(&Member) -> Cell,
) -> Column {
    let cells = members.iter().map(|member| cell(member)).collect();
    Column { title, rank, cells }
}

fn optional(value: Option<impl ToString>) -> Cell {
    value.map_or_else(Cell::none, |value| Cell::new(value.to_string()))
}

fn write(columns: &mut Vec<Column>, screen: &Screen) -> String {
    columns.retain(|column| column.rank == 0 || column.is_filled());
    let max_width = Layout::default().available_width(screen);
    table::fit(columns, max_width);
    let mut out = String::new();
    table::write(&mut out, columns, true, max_width, screen);
    out
}

/// Writes the positions of a cluster without a majority, and marks the member from which it starts.
pub fn positions(all: &[Position], chosen: Option<&PodName>, screen: &Screen) -> String {
    let column = |title, rank, cell: &dyn Fn(&Position) -> Cell| Column {
        title,
        rank,
        cells: all.iter().map(cell).collect(),
    };
    let mut columns = vec![
        column("MEMBER", 0, &|one| {
            marked(one.member.as_str(), chosen == Some(&one.member))
        }),
        column("NODE", 2, &|one| {
            one.node
                .as_ref()
                .map_or_else(Cell::none, |node| Cell::new(node.as_str()))
        }),
        column("POSITION", 0, &|one| match &one.source {
            Source::Server(position) | Source::Volume(position) => Cell::new(position),
            Source::Unread => Cell::styled("to be read from its volume", DIM),
            Source::Lost(why) => Cell::styled(format!("unknown: {why}"), BAD),
        }),
    ];
    write(&mut columns, screen)
}

fn marked(pod: &str, is_chosen: bool) -> Cell {
    if is_chosen {
        Cell::styled(format!("> {pod}"), HEADLINE)
    } else {
        Cell::styled(format!("  {pod}"), PLAIN)
    }
}

fn lag(candidate: &Candidate) -> Cell {
    let Some(lag) = &candidate.row.lag else {
        return Cell::unknown();
    };
    let Known::Value(behind) = &lag.bytes else {
        return Cell::unknown();
    };
    let delay = lag
        .delay_ms
        .value()
        .map_or_default(|delay| format!(" {}", phrase::delay(*delay)));
    Cell::new(format!("{}{delay}", phrase::bytes(*behind)))
}

fn sync(state: SyncState) -> Cell {
    match state {
        SyncState::Async => Cell::styled("async", DIM),
        SyncState::Potential => Cell::new("potential"),
        SyncState::Sync => Cell::new("sync"),
        SyncState::Quorum => Cell::new("quorum"),
    }
}

fn eligibility(candidate: &Candidate) -> Cell {
    match candidate.objections.as_slice() {
        [] => Cell::styled("yes", GOOD),
        [first, rest @ ..] => {
            let more = if rest.is_empty() {
                String::new()
            } else {
                format!(" (and {} more)", rest.len())
            };
            Cell::styled(format!("no: {}{more}", measured(first)), BAD)
        }
    }
}

fn measured(objection: &Objection) -> &str {
    &objection.reason
}
