//! The members on a node, and what a drain does with each.

use itertools::Itertools;
use serde::Serialize;

use super::paragraph::{Paragraph, labelled_command};
use super::plan::{self, Detail};
use super::style::{HEADLINE, PLAIN, WARNING};
use super::table::{self, Cell, Column};
use super::{Screen, phases, refusal};
use crate::model::{Namespace, NodeName};
use crate::phrase::{Flags, count, kubectl};
use crate::plan::{Account, Consequences, Goal, Plan, Stage, Summary};
use crate::planner::drain::{Clients, Departure, Switchover, Way};

/// The databases that have members on a node.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outline {
    pub node: NodeName,
    /// "context prod"; `None` for a file.
    pub cluster: Option<String>,
    /// The namespace to which a drain is limited.
    #[serde(skip)]
    pub namespace: Option<Namespace>,
    pub for_good: bool,
    pub databases: Vec<Database>,
}

/// One database of an [`Outline`].
#[derive(Clone, Serialize)]
pub struct Database {
    pub namespace: Namespace,
    pub name: String,
    pub members: Vec<Departure>,
    /// The runs for its members that can leave, as far as they can be planned now.
    pub plans: Vec<Plan>,
}

impl Outline {
    pub fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.databases.iter().flat_map(|database| &database.plans)
    }

    fn members(&self) -> impl Iterator<Item = (&Database, &Departure)> {
        self.databases.iter().flat_map(|database| {
            database
                .members
                .iter()
                .map(move |member| (database, member))
        })
    }

    fn leaving(&self) -> impl Iterator<Item = &Departure> {
        self.members()
            .map(|(_, member)| member)
            .filter(|member| member.objections.is_empty())
    }

    /// The members that cannot leave: "db-0 in shop".
    pub fn blocked(&self) -> Vec<String> {
        let blocked = self
            .members()
            .filter(|(_, member)| !member.objections.is_empty());
        blocked
            .map(|(database, member)| format!("{} in {}", member.member, database.namespace))
            .collect()
    }
}

/// Writes the table of the members, and why some cannot leave.
pub fn members(outline: &Outline, screen: &Screen) -> String {
    let (mut out, node) = (String::new(), &outline.node);
    let cluster = outline
        .cluster
        .as_ref()
        .map_or_default(|cluster| format!(" ({cluster})"));
    let (members, databases) = (
        count(outline.members().count(), "member"),
        count(outline.databases.len(), "workload"),
    );
    if outline.databases.is_empty() {
        let scope = match &outline.namespace {
            Some(namespace) => format!(" in namespace {namespace}"),
            None => String::new(),
        };
        paragraph(
            &mut out,
            &format!("{node}{cluster} has no member of a StatefulSet{scope}"),
            HEADLINE,
            screen,
        );
        return out;
    }
    paragraph(
        &mut out,
        &format!("{node}{cluster} has {members} of {databases}"),
        HEADLINE,
        screen,
    );
    out.push('\n');
    write_table(&mut out, outline, screen);
    for (
        database,
        Departure {
            member, objections, ..
        },
    ) in outline.members()
    {
        if !objections.is_empty() {
            out.push('\n');
            paragraph(
                &mut out,
                &format!("{member} in {} cannot leave {node}:", database.namespace),
                WARNING,
                screen,
            );
            out += &refusal::reasons(objections, screen);
        }
    }
    out
}

/// Writes what is confirmed: the members, and the consequences; with details, the plan of each run.
pub fn outline(outline: &Outline, detail: Detail, screen: &Screen) -> String {
    let mut out = members(outline, screen);
    if detail != Detail::Effect {
        out.extend(
            outline
                .plans()
                .map(|one| format!("\n{}", plan::plan(one, detail, screen))),
        );
    }
    let notes = notes(outline, &screen.flags);
    if !notes.is_empty() {
        out.push('\n');
    }
    for note in notes {
        paragraph(&mut out, &note, PLAIN, screen);
    }
    phases::write_labelled(&mut out, last_lines(outline), screen);
    out
}

/// The lines `data`, `clients` and `undo` of the whole drain; none if no member leaves.
fn last_lines(outline: &Outline) -> Vec<(&'static str, String)> {
    let Some(worst) = outline.leaving().map(|member| member.clients).max() else {
        return Vec::new();
    };
    let (mut lines, of_clients): (Vec<_>, Vec<_>) = outline
        .databases
        .iter()
        .flat_map(consequences)
        .partition(|(label, _)| *label == "data");
    if lines.is_empty() {
        let whole = Summary::default().consequences(&Account::of(outline.plans()), &[], &[]);
        lines = whole.labelled();
    }
    lines.push(("clients", effect_on_clients(worst).to_owned()));
    lines.extend(of_clients);

    let mut undo = format!("uncordon {}", outline.node);
    if outline.leaving().any(|member| member.switchover.is_some()) {
        undo += "; roles stay as they are then";
    }
    if outline.leaving().any(|member| member.way == Way::Migrate) {
        undo += "; moved volumes stay where they are";
    }
    lines.push(("undo", undo));
    lines
}

fn effect_on_clients(worst: Clients) -> &'static str {
    match worst {
        Clients::Nothing => "notice nothing",
        Clients::Reconnect => "reconnect to another member",
        Clients::Wait => "wait in PgBouncer",
        Clients::Switchover => "writes pause briefly",
        Clients::Restart => "writes pause until their member has restarted",
        Clients::Unknown => "unknown; requests may fail",
        Clients::Outage => "requests FAIL until the node is uncordoned",
    }
}

/// The lines `data` and `clients` of a database, as far as they go beyond its rows in the table.
fn consequences(database: &Database) -> Vec<(&'static str, String)> {
    let mut summary = Summary::default();
    let mut accepted = Vec::new();
    for member in &database.members {
        if member.objections.is_empty() {
            accepted.extend_from_slice(&member.accepted);
        }
    }
    for plan in &database.plans {
        summary.add_to_data(&plan.summary.data);
        accepted.extend_from_slice(&plan.accepted);
    }

    // What all databases have in common is promised once, and only if none has a line of its own.
    summary.is_promise_withdrawn = true;
    let mut account = Account::of(&database.plans);
    if !account.has_remarks() {
        account = Account::default();
    }
    let Consequences { data, clients, .. } = summary.consequences(&account, &accepted, &[]);

    let mut lines = Vec::new();
    for (label, line) in [("data", data), ("clients", clients)] {
        if !line.is_empty() {
            lines.push((
                label,
                format!("{} in {}: {line}", database.name, database.namespace),
            ));
        }
    }
    lines
}

fn notes(outline: &Outline, flags: &Flags) -> Vec<String> {
    let node = &outline.node;
    let leaving = || outline.leaving();
    let has = |way| leaving().any(|member| member.way == way);
    let exchanges = leaving()
        .flat_map(|member| &member.switchover)
        .any(|switchover| switchover.is_exchange);
    // Each migration is planned when the one before it has taken its place.
    let moves_several = outline.databases.iter().any(|database| {
        let moved = database
            .members
            .iter()
            .filter(|member| member.way == Way::Migrate);
        moved.filter(|member| member.objections.is_empty()).count() > 1
    });
    let mut swaps = outline.plans().filter_map(|plan| plan.stage(Stage::Swap));
    let copies = swaps.any(|(_, relocation)| !relocation.empty);
    let ways = [
        exchanges.then(|| {
            format!("A replica that gives its volumes to the primary gets those on {node}.")
        }),
        has(Way::Stop).then(|| {
            format!(
                "Members that stop are down until {node} is uncordoned; their volumes stay. If it \
                 will not come back, use --for-good: that moves their data."
            )
        }),
        copies.then(|| {
            format!("Local volumes are copied one member at a time; the old ones stay on {node}.")
        }),
        moves_several
            .then(|| "A later member may get another node, to keep them apart.".to_owned()),
    ];
    let migrations = outline
        .plans()
        .filter(|plan| matches!(plan.goal, Goal::Migrate { .. }));
    let destinations = migrations.map(|plan| plan.goal.to_string());
    let accepted = leaving()
        .flat_map(|member| &member.accepted)
        .chain(outline.plans().flat_map(|plan| &plan.accepted));
    // If a node is down, all notes of a migration matter before it starts. So do those of an
    // exchange, which may give a primary a smaller or slower volume.
    let risks = outline
        .plans()
        .flat_map(|plan| {
            let is_risky =
                !plan.confirmations.is_empty() || matches!(plan.goal, Goal::Exchange { .. });
            let notes = plan.notes.iter();
            notes.filter(move |note| is_risky || note.is_essential())
        })
        .map(|note| note.render(flags));
    let caveats = outline.plans().flat_map(|plan| {
        plan.caveats
            .iter()
            .map(move |caveat| format!("{}: {caveat}", plan.goal))
    });
    let unverified = outline
        .plans()
        .filter(|plan| plan.unverified)
        .map(|plan| format!("UNVERIFIED: {}", plan.goal));
    ways.into_iter()
        .flatten()
        .chain(destinations)
        .chain(plan::image_notes(outline.plans()))
        .chain(accepted.map(ToString::to_string))
        .chain(risks)
        .chain(caveats)
        .chain(unverified)
        .unique()
        .collect()
}

fn write_table(out: &mut String, outline: &Outline, screen: &Screen) {
    let column = |title, rank, cell: &dyn Fn(&Database, &Departure) -> Cell| Column {
        title,
        rank,
        cells: outline
            .members()
            .map(|(database, member)| cell(database, member))
            .collect(),
    };
    let mut columns = vec![
        column("NAMESPACE", 0, &|database, _| {
            Cell::new(database.namespace.as_str())
        }),
        column("MEMBER", 0, &|_, member| Cell::new(member.member.as_str())),
        column("ROLE", 1, &|_, member| {
            member.role.as_ref().map_or_else(Cell::unknown, Cell::new)
        }),
        column("ACTION", 0, &|_, member| action(member, screen)),
        column("CLIENTS", 0, &|_, member| clients(member)),
    ];
    if let Some(width) = screen.width {
        columns[0].abbreviate(width / 5, screen);
        columns[1].abbreviate(width / 4, screen);
    }
    table::fit_by_wrapping(&mut columns, "ACTION", screen.width);
    table::write(out, &columns, true, screen.width, screen);
}

fn action(departure: &Departure, screen: &Screen) -> Cell {
    let way = match departure.way {
        _ if !departure.objections.is_empty() => return Cell::styled("STAYS", WARNING),
        Way::Stopped => "none: it is down",
        Way::Stop => "stop",
        Way::Move => "move",
        Way::Migrate => "migrate",
    };
    let Some(Switchover { to, is_exchange }) = &departure.switchover else {
        return Cell::new(way);
    };
    let text = if *is_exchange {
        format!("restart on the volumes of {to}, {way} {to}")
    } else {
        format!("switch over to {to}, {way}")
    };
    if screen.width.is_none() {
        return Cell::new(text);
    }
    let names = [departure.member.as_str(), to.as_str()];
    let sets = names.map(|pod| pod.rsplit_once('-').map_or(pod, |(set, _)| set));
    Cell::new(screen.eliding(sets).shorten(&text))
}

fn clients(departure: &Departure) -> Cell {
    match departure.clients {
        _ if !departure.objections.is_empty() => Cell::none(),
        Clients::Nothing => Cell::none(),
        Clients::Reconnect => Cell::new("reconnect"),
        Clients::Wait => Cell::new("wait in PgBouncer"),
        Clients::Switchover => Cell::new("brief write pause"),
        Clients::Restart => Cell::new("write pause"),
        Clients::Outage => Cell::styled("DOWN with the node", WARNING),
        Clients::Unknown => Cell::unknown(),
    }
}

/// Writes the commands that follow a drain. `scope` has the flags that select its namespaces.
pub fn next_steps(outline: &Outline, scope: &str, screen: &Screen) -> String {
    let node = &outline.node;
    let others = (
        "other pods",
        kubectl("drain {} --ignore-daemonsets", &[node]),
    );
    let status = kubectl(&format!("stateful status {scope} --wait"), &[]);
    let mut wait = kubectl("uncordon {}", &[node]);
    if !outline.databases.is_empty() {
        wait = wait.and(status);
    }
    let lines = [
        Some(others),
        (!outline.for_good).then_some(("afterwards", wait)),
    ];
    let mut out = String::new();
    for (label, line) in lines.into_iter().flatten() {
        labelled_command(&mut out, label, &line.render(&screen.flags), screen);
    }
    out
}

fn paragraph(out: &mut String, body: &str, body_style: anstyle::Style, screen: &Screen) {
    Paragraph::new(body, 0)
        .styled(body_style)
        .write(out, screen);
}
