//! Turns a snapshot into the output of `status`, and into the verdict of `--check`.

use super::{Output, StatusView};
use crate::analyze::facts::outside::{self, DeploymentReport};
use crate::analyze::facts::unused;
use crate::analyze::report::Report;
use crate::analyze::{Analysis, deployed_databases, pods_only_operator_hints};
use crate::failure::{Failure, FailureKind};
use crate::model::{Known, NodeName, Overrides, Resource, Snapshot, Workload};
use crate::phrase::text;
use crate::planner::Situation;
use crate::planner::drain::{Drain, departures};
use crate::terminal::Written;
use crate::view::list::{self, Line, Namespaces};
use crate::view::{Layout, Screen, Width, json, status};
use crate::{suggestions, view};

impl StatusView<'_> {
    pub(super) fn show(&self, snapshot: &Snapshot, problems: &[String]) -> Result<(), Failure> {
        for problem in problems {
            self.context.ui.warn(problem);
        }
        self.warn_of_skipped(snapshot);
        let (text, doubts) = self.render(snapshot, &self.context.ui.screen())?;
        if text.is_empty() {
            self.context.ui.status(&self.nothing_found());
            for hint in pods_only_operator_hints(&snapshot.pods, None) {
                self.context.ui.status(&hint);
            }
        }
        let (Written::All | Written::ReaderGone) = self.context.ui.print(&text)?;

        if let Some(note) = self.unqueried_note(snapshot) {
            self.context.ui.status(&note);
        }
        let deployed = self.deployed_databases(snapshot);
        for database in &deployed {
            if database.at_risk {
                self.context.ui.warn(&database.message);
            } else {
                self.context.ui.status(&database.message);
            }
        }
        if !deployed.is_empty() {
            self.context.ui.status(outside::WAY_OUT);
        }
        // These gaps do not fail the check, and a list does not show their notes.
        if self.request.check && !self.shows_details(snapshot) {
            for gap in snapshot.gaps.iter().filter(|gap| gap.needs_cluster_role()) {
                self.context.ui.status(&format!("not checked: {gap}"));
            }
        }

        let is_well = doubts.is_empty()
            && deployed.iter().all(|database| !database.at_risk)
            && problems.is_empty()
            && snapshot.skipped.is_empty()
            && !snapshot.workloads.is_empty();
        if !self.request.check || is_well {
            return Ok(());
        }
        for doubt in doubts {
            self.context.ui.status(&format!("check failed: {doubt}"));
        }
        Err(Failure::silent(FailureKind::Findings))
    }

    /// The volumes outside StatefulSets that wait for a cordoned node, or that nothing uses.
    pub(super) fn show_other_volumes(&self, snapshot: &Snapshot) {
        let (ui, only) = (&self.context.ui, self.namespace.as_ref());
        let Some(mut found) = unused::find(snapshot, only) else {
            return;
        };
        let width = if matches!(self.request.output, Some(Output::Wide)) {
            Width::Wide
        } else {
            Width::Default
        };
        for node in snapshot
            .nodes
            .iter()
            .filter(|node| node.unschedulable && node.is_ready())
        {
            for advice in outside::moves_off(snapshot, &node.name()) {
                ui.status(&text!("{} is cordoned; {}", node.meta.name, advice));
            }
        }
        // The screen of a StatefulSet has its own.
        if let Known::Value(volumes) = &mut found
            && self.shows_details(snapshot)
        {
            volumes.retain(|volume| volume.statefulset.is_none());
        }
        ui.print_stderr(&view::unused::render(
            &found,
            only,
            width,
            &ui.stderr_screen(),
        ));
    }

    /// Whether the user has selected no StatefulSets, and so asks about all data.
    pub(super) fn is_overview(&self) -> bool {
        self.names.is_empty() && self.request.selector.is_none() && self.request.node.is_none()
    }

    /// The line below a list whose databases were not queried. Otherwise its silence would look
    /// like an all-clear.
    pub(super) fn unqueried_note(&self, snapshot: &Snapshot) -> Option<String> {
        let is_list = matches!(self.request.output, None | Some(Output::Wide))
            && !self.shows_details(snapshot)
            && !snapshot.workloads.is_empty();
        let gap = snapshot.gap(Resource::Probes)?;
        is_list.then(|| format!("servers {}: only the objects were checked", gap.why))
    }

    /// The databases in Deployments, unless the user has selected StatefulSets.
    pub(super) fn deployed_databases(&self, snapshot: &Snapshot) -> Vec<DeploymentReport> {
        if !self.is_overview() {
            return Vec::new();
        }
        // A file may have other namespaces.
        let scope = self.context.namespaces.widest_scope();
        deployed_databases(snapshot)
            .iter()
            .filter(|database| scope.covers(&database.deployment.meta.namespace))
            .map(|database| database.report(self.context.ui.flags()))
            .collect()
    }

    pub(super) fn warn_of_skipped(&self, snapshot: &Snapshot) {
        for skipped in &snapshot.skipped {
            self.context.ui.warn(&skipped.to_string());
        }
    }

    pub(super) fn nothing_found(&self) -> String {
        let with = match &self.request.selector {
            Some(labels) => format!(" with labels {labels}"),
            None => String::new(),
        };
        match (
            self.context.namespaces.explicit_namespace(),
            self.context.namespaces.is_all,
        ) {
            (_, true) => format!("No StatefulSet{with} in any namespace."),
            (Some(name), false) => format!("No StatefulSet{with} in namespace {name}."),
            (None, false) => {
                format!("No StatefulSet{with} in this namespace; use -A for all namespaces.")
            }
        }
    }

    /// Returns the text, and for each database that fails `--check` the reason.
    pub(super) fn render(
        &self,
        snapshot: &Snapshot,
        screen: &Screen,
    ) -> Result<(String, Vec<String>), Failure> {
        let criteria = self.criteria();
        let analysis = Analysis::new(snapshot, &criteria);
        let mut doubts = Vec::new();
        let databases = snapshot
            .databases()
            .into_iter()
            .map(|sets| Report::of_sets(analysis.database(&sets).sets));
        let databases = databases.inspect(|reports| {
            if self.request.check {
                doubts.extend(doubt(reports));
            }
        });
        let wide = if self.request.output == Some(Output::Wide) {
            Width::Wide
        } else {
            Width::Default
        };
        let layout = Layout {
            width: wide,
            no_headers: self.request.no_headers,
        };
        let unexpected =
            |error: json::Error| Failure::new(FailureKind::Unexpected, error.to_string());

        if let Some(node) = &self.request.node
            && matches!(self.request.output, None | Some(Output::Wide))
        {
            // The reports are not shown, but making them collects the doubts.
            databases.for_each(drop);
            return Ok((
                view::drain::members(&self.members_on(snapshot, node), screen),
                doubts,
            ));
        }

        if !self.shows_details(snapshot) && matches!(self.request.output, None | Some(Output::Wide))
        {
            let lines: Vec<Line> = databases
                .map(|reports| Line::of(&Report::of_database(&reports)))
                .collect();
            let namespaces = if self.spans_namespaces(snapshot) {
                Namespaces::Shown
            } else {
                Namespaces::Hidden
            };
            let text = if lines.is_empty() {
                String::new()
            } else {
                list::render(&lines, namespaces, layout, screen)
            };
            return Ok((text, doubts));
        }

        let mut reports: Vec<Report> = Vec::new();
        for mut sets in databases {
            suggestions::check_commands(
                snapshot,
                &criteria,
                self.request.queries.container.as_deref(),
                &mut sets,
            );
            reports.append(&mut sets);
        }
        let unused = unused::find(snapshot, self.namespace.as_ref());
        let others = json::Others {
            deployments: self.deployed_databases(snapshot),
            unused_volumes: unused
                .and_then(|found| found.value().cloned())
                .unwrap_or_default(),
        };
        let text = match self.request.output {
            Some(Output::Json) => json::json(&reports, &others, snapshot.taken_at, &screen.flags)
                .map_err(unexpected)?,
            Some(Output::Yaml) => json::yaml(&reports, &others, snapshot.taken_at, &screen.flags)
                .map_err(unexpected)?,
            Some(Output::Prometheus) => {
                view::prometheus::metrics(&reports, &others.deployments, snapshot.taken_at)
            }
            Some(Output::Name) => json::names(&reports),
            Some(Output::Wide) | None => {
                let screens: Vec<String> = Report::by_database(&reports)
                    .map(|sets| status::render(sets, layout, screen))
                    .collect();
                screens.join("\n")
            }
        };
        Ok((text, doubts))
    }

    pub(super) fn situation<'s>(
        &'s self,
        snapshot: &'s Snapshot,
        set: &Workload,
    ) -> Option<Situation<'s>> {
        Situation::new(
            snapshot,
            &set.meta.uid,
            self.request.queries.container.as_deref(),
            &self.criteria(),
        )
    }

    /// The members on a node, as `drain` shows them.
    fn members_on(&self, snapshot: &Snapshot, node: &NodeName) -> view::drain::Outline {
        let request = Drain {
            node: node.clone(),
            for_good: false,
            overrides: Overrides::default(),
        };
        let database = |sets: Vec<&Workload>| {
            let namespace = sets[0].meta.namespace.clone();
            let name = sets[0].database_name().to_owned();
            let members = departures(&self.situation(snapshot, sets[0])?, &request);
            Some(view::drain::Database {
                namespace,
                name,
                members,
                plans: Vec::new(),
            })
        };
        let databases = snapshot
            .databases()
            .into_iter()
            .filter_map(database)
            .collect();
        view::drain::Outline {
            node: node.clone(),
            cluster: self.cluster.clone(),
            namespace: None,
            for_good: false,
            databases,
        }
    }
}

/// Why a database fails `--check`, with its name.
fn doubt(reports: &[Report]) -> Option<String> {
    let report = Report::of_database(reports);
    Some(format!(
        "{} in {}: {}",
        report.head.database_subject(),
        report.head.namespace,
        report.doubt()?
    ))
}
