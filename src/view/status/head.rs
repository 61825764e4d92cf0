//! The headline, and one line for each aspect of the StatefulSet.

use super::{Omit, cells, findings, is_only_member, knows_engine};
use crate::analyze::facts::{Head, Owner, PdbSummary, Rollout, is_peer_cluster};
use crate::analyze::report::Report;
use crate::model::{Code, Known, PodName, Role};
use crate::phrase;
use crate::view::paragraph::Paragraph;
use crate::view::style::{DIM, HEADLINE, PLAIN};
use crate::view::{Layout, Screen, Width};

const INDENT: usize = 12;

pub(super) fn write_headline(
    out: &mut String,
    report: &Report,
    omit: Omit,
    layout: Layout,
    screen: &Screen,
) {
    let (state, mut verdict) = headline(report);
    if is_only_member(report, layout) && report.head.is_ready() {
        verdict.take_if(|verdict| *verdict == report.head.verdict.safe_to_stop);
    }
    if omit >= Omit::Details && report.first_problem().is_some() {
        // The cause follows on the same screen.
        verdict = report.head.verdict.alarm.clone().or(verdict);
    }
    let line = verdict
        .as_ref()
        .map_or_else(|| state.clone(), |verdict| format!("{state}; {verdict}"));
    let mut write = |prefix, body: &str| {
        Paragraph::new(body, 2)
            .after(prefix, PLAIN)
            .styled(HEADLINE)
            .write(out, screen);
    };
    // A healthy database has two statements, which are read more easily on a line each.
    match verdict
        .as_ref()
        .filter(|_| report.is_healthy() && screen.width.is_some_and(|width| line.len() > width))
    {
        Some(safe) => {
            write("", &state);
            write("  ", safe);
        }
        None => write("", &line),
    }
}

pub(super) fn write_details(
    out: &mut String,
    report: &Report,
    sets: &[Report],
    omit: Omit,
    layout: Layout,
    screen: &Screen,
) {
    let is_alone = is_only_member(report, layout);
    let mut lines = vec![
        ("engine", describe_engine(report, is_alone)),
        ("commits", commits(&report.head, layout)),
    ];
    lines.extend(
        std::iter::once("clients")
            .chain(std::iter::repeat(""))
            .zip(report.head.poolers.clone()),
    );
    if omit >= Omit::Details {
        lines.retain(|_| omit < Omit::Notes);
    } else if let Some(database) = &report.head.database {
        let names: Vec<&str> = sets.iter().map(|set| set.head.name.as_str()).collect();
        lines.push((
            "members",
            format!(
                "in StatefulSets {} ({})",
                phrase::list(&names),
                database.grouped_by
            ),
        ));
        lines.extend(by_statefulset("storage", sets, storage));
        lines.push(("sessions", sessions(report)));
        let unfinished = |set: &Report| {
            if set.head.rollout == Rollout::Complete {
                String::new()
            } else {
                rollout(set)
            }
        };
        lines.extend(by_statefulset("rollout", sets, unfinished));
        lines.extend(by_statefulset("managed", sets, |set| {
            set.head.owner.as_ref().map_or_default(manager)
        }));
    } else if is_alone {
        lines.push(("storage", storage(report)));
        if report.head.rollout != Rollout::Complete {
            lines.push(("rollout", rollout(report)));
        }
        lines.extend(report.head.owner.iter().map(|by| ("managed", manager(by))));
    } else {
        lines.extend([
            ("storage", storage(report)),
            ("network", describe_network(report)),
            ("sessions", sessions(report)),
            ("rollout", rollout(report)),
            ("managed", report.head.owner.as_ref().map_or_default(owner)),
        ]);
    }
    let automatic = report.head.automatic_failover.clone();
    lines.extend(automatic.map(|when| ("failover", when)));
    lines.extend(
        report
            .is_healthy()
            .then(|| ("unchecked", report.head.unchecked.join(", "))),
    );
    lines.extend(
        report
            .first_problem()
            .filter(|_| omit == Omit::Nothing && !is_alone)
            .map(|_| ("pods", report.head.verdict.safe_to_stop.clone())),
    );
    for (label, body) in lines.iter().filter(|(_, body)| !body.is_empty()) {
        let prefix = format!("{:INDENT$}", format!("  {label}"));
        Paragraph::new(body, INDENT)
            .after(&prefix, DIM)
            .write(out, screen);
    }
}

/// One line if the text is the same for all StatefulSets, otherwise one for each text, with its
/// StatefulSets.
fn by_statefulset(
    label: &'static str,
    sets: &[Report],
    describe: impl Fn(&Report) -> String,
) -> Vec<(&'static str, String)> {
    let mut texts: Vec<(String, Vec<&str>)> = Vec::new();
    for set in sets {
        let (text, name) = (describe(set), set.head.name.as_str());
        match texts.iter_mut().find(|(other, _)| *other == text) {
            Some((_, names)) => names.push(name),
            None => texts.push((text, vec![name])),
        }
    }
    if let [(text, _)] = &texts[..] {
        return vec![(label, text.clone())];
    }
    let lines = texts
        .iter()
        .filter(|(text, _)| !text.is_empty())
        .map(|(text, names)| format!("{}: {text}", phrase::list(names)));
    std::iter::once(label)
        .chain(std::iter::repeat(""))
        .zip(lines)
        .collect()
}

/// The first statement of the headline, with the name of the database, and the second one.
fn headline(report: &Report) -> (String, Option<String>) {
    let head = &report.head;
    let location = if head.namespace.is_empty() {
        String::new()
    } else {
        format!(" in {}", head.namespace)
    };
    let ready = match head.replicas {
        // The verdict is "scaled to 0" then.
        0 => None,
        _ if report.is_healthy() => Some(format!("healthy, {} ready", head.readiness())),
        _ => Some(format!("{} ready", head.readiness())),
    };
    let subject = head.database_subject();
    let verdict = match (report.first_problem(), &head.verdict.alarm) {
        // The alarm already names these.
        (Some(cause), Some(alarm))
            if matches!(
                cause.code,
                Code::NoPrimary | Code::TwoPrimaries | Code::SetDeleting | Code::WritesDown
            ) =>
        {
            alarm.clone()
        }
        (Some(cause), _) => head
            .verdict
            .with_alarm(&cause.message_after(&subject).summary()),
        (None, _) if findings::running_change(report).is_some() => "a change is running".to_owned(),
        (None, _) => head.verdict.to_string(),
    };
    match ready {
        Some(ready) => (format!("{subject}{location}: {ready}"), Some(verdict)),
        None => (format!("{subject}{location}: {verdict}"), None),
    }
}

fn standby_leader(report: &Report) -> Option<&str> {
    let leader = report
        .rows
        .iter()
        .find(|row| row.role == Known::Value(Role::StandbyLeader))?;
    Some(leader.pod.as_str())
}

fn describe_engine(report: &Report, is_alone: bool) -> String {
    let head = &report.head;
    let version = head
        .version
        .value()
        .map_or_else(String::new, |version| format!(" {version}"));
    let engine = format!("{}{version} ({})", head.engine.title, head.engine.by);
    if !knows_engine(report) && head.primaries.value().is_none() && head.replicas > 0 {
        return format!("{engine}: roles, lag and sessions are unknown");
    }
    let mut parts = vec![engine];
    match &head.primaries {
        Known::Value(pods) if pods.is_empty() => {
            parts.extend(standby_leader(report).map(|pod| format!("standby leader {pod}")));
        }
        // All members are peers.
        Known::Value(_) if is_alone || is_peer_cluster(&report.rows) => {}
        Known::Value(pods) => {
            let names: Vec<&str> = pods.iter().map(PodName::as_str).collect();
            let noun = if names.len() == 1 {
                "primary"
            } else {
                "primaries"
            };
            parts.push(format!("{noun} {}", phrase::list(&names)));
        }
        Known::Unknown(_) if head.replicas == 0 => {}
        Known::Unknown(why) => parts.push(format!("roles unknown: {why}")),
    }
    parts.extend(head.cluster.clone());
    if !is_alone {
        parts.extend(head.timeline.map(|timeline| format!("timeline {timeline}")));
    }
    parts.join(", ")
}

fn commits(head: &Head, layout: Layout) -> String {
    let Some(rule) = &head.sync else {
        return String::new();
    };
    let replicas = phrase::count(rule.wanted, "synchronous replica");
    let available = match &rule.confirming {
        Known::Value(number) => format!("{number} available"),
        Known::Unknown(why) => format!("unknown how many are available: {why}"),
    };
    match layout.width {
        Width::Default => format!("wait for {replicas}; {available}"),
        Width::Wide => format!("wait for {replicas}; {available} ({})", rule.setting),
    }
}

fn storage(report: &Report) -> String {
    let head = &report.head;
    let claims: Vec<_> = report.rows.iter().flat_map(|row| &row.claims).collect();
    if report.rows.iter().any(|row| row.restarts.is_some())
        && claims.is_empty()
        && head.classes.is_empty()
    {
        return "no PVCs: data is deleted with the pods".to_owned();
    }
    let mut parts = Vec::new();
    if !head.classes.is_empty() {
        parts.push(phrase::list(&head.classes));
    }
    match &head.pinned_to_nodes {
        Known::Value(true) => parts.push("pinned to nodes".to_owned()),
        Known::Value(false) => {}
        Known::Unknown(why) => parts.push(format!(
            "unknown whether volumes are pinned to nodes: {why}"
        )),
    }
    let location = parts.join(", ");
    let retention = match (head.when_scaled.as_str(), head.when_deleted.as_str()) {
        ("Retain", "Retain") => "PVCs kept on scale-down and deletion".to_owned(),
        ("Delete", "Delete") => {
            "PVCs are DELETED on scale-down and when the StatefulSet is deleted".to_owned()
        }
        ("Delete", _) => {
            "PVCs are DELETED on scale-down, kept when the StatefulSet is deleted".to_owned()
        }
        (_, "Delete") => {
            "PVCs are kept on scale-down, DELETED when the StatefulSet is deleted".to_owned()
        }
        (scaled, deleted) => format!("PVCs: {scaled} on scale-down, {deleted} on deletion"),
    };
    if location.is_empty() {
        retention
    } else {
        format!("{location}; {retention}")
    }
}

fn describe_network(report: &Report) -> String {
    let head = &report.head;
    let last = head
        .first_ordinal
        .saturating_add(head.replicas.saturating_sub(1));
    let ordinals = match head.replicas {
        0 => "no ordinals".to_owned(),
        1 => format!("ordinal {last}"),
        _ => format!("ordinals {}-{last}", head.first_ordinal),
    };
    let parallel = if head.pod_management == "Parallel" {
        " (Parallel)"
    } else {
        ""
    };
    let service = match (head.service.name.as_str(), &head.service.resolved_names) {
        ("", _) => "no governing Service".to_owned(),
        (name, _) if head.replicas == 0 => format!("service/{name}"),
        (name, Known::Value(names)) => {
            format!("service/{name}: {names}/{} names resolve", head.replicas)
        }
        (name, Known::Unknown(why)) => format!("service/{name}: names unknown: {why}"),
    };
    format!("{ordinals}{parallel}, {service}")
}

fn sessions(report: &Report) -> String {
    let head = &report.head;
    match &head.sessions {
        Known::Value(sessions) => cells::describe_sessions(*sessions),
        // The line about the engine has the same reason.
        Known::Unknown(why) if head.primaries.why() == Some(why) || !knows_engine(report) => {
            String::new()
        }
        Known::Unknown(_) if head.replicas == 0 => String::new(),
        Known::Unknown(why) => format!("unknown: {why}"),
    }
}

fn rollout(report: &Report) -> String {
    let head = &report.head;
    let progress = |updated: &u32| format!("{updated} of {} updated", head.replicas);
    let mut parts = Vec::new();
    if head.replicas > 0 && head.ready.is_some() {
        parts.push(match &head.rollout {
            Rollout::Complete if !head.is_ready() => "up to date".to_owned(),
            Rollout::Complete => "complete".to_owned(),
            Rollout::InProgress { updated } => progress(updated),
            Rollout::Stuck { updated, pod } => format!("stuck at {pod}, {}", progress(updated)),
            Rollout::Partitioned { updated, partition } => {
                format!("{}, stops at partition {partition}", progress(updated))
            }
            Rollout::WaitsForDeletion { updated } => {
                format!("{}, the other pods wait to be deleted", progress(updated))
            }
        });
        let revision = head
            .update_revision
            .strip_prefix(head.name.as_str())
            .unwrap_or(&head.update_revision);
        if let Some(state) = parts.last_mut().filter(|_| !revision.is_empty()) {
            *state = format!("revision {} {state}", revision.trim_start_matches('-'));
        }
    }
    if head.update_strategy != "RollingUpdate" {
        parts.push(head.update_strategy.clone());
    }
    if !matches!(head.rollout, Rollout::Partitioned { .. }) {
        parts.extend(
            head.partition
                .filter(|partition| *partition > 0)
                .map(|at| format!("partition {at}")),
        );
    }
    // Omit the default, 1.
    parts.extend(
        head.max_unavailable
            .as_ref()
            .filter(|max| *max != "1")
            .map(|max| format!("maxUnavailable {max}")),
    );
    [parts.join(", "), describe_pdbs(report)]
        .into_iter()
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join("; ")
}

fn describe_pdbs(report: &Report) -> String {
    match &report.head.pdbs {
        Known::Unknown(why) => format!("PDBs unknown: {why}"),
        Known::Value(pdbs) if pdbs.is_empty() => {
            let reported = report
                .findings
                .iter()
                .any(|finding| finding.code == Code::PdbMissing);
            if reported || report.head.replicas == 0 {
                String::new()
            } else {
                "no PDB".to_owned()
            }
        }
        Known::Value(pdbs) => pdbs.iter().map(describe_pdb).collect::<Vec<_>>().join(", "),
    }
}

fn describe_pdb(pdb: &PdbSummary) -> String {
    match pdb.disruptions_allowed {
        0 => format!("pdb/{} allows no disruption", pdb.name),
        allowed => format!(
            "pdb/{} allows {}",
            pdb.name,
            phrase::count(allowed, "disruption")
        ),
    }
}

fn manager(owner: &Owner) -> String {
    let reverts = if owner.reverts {
        ", which reverts changes"
    } else {
        ""
    };
    format!("by {} ({}){reverts}", owner.title, owner.by)
}

fn owner(owner: &Owner) -> String {
    let instead = owner.instead.as_ref().map_or_else(String::new, |instead| {
        format!("; to scale it, change {instead}")
    });
    manager(owner) + &instead
}
