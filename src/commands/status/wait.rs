//! `status --wait`: a gate for scripts.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{Draft, StatusView};
use crate::analyze::Analysis;
use crate::analyze::report::Report;
use crate::cluster::Cluster;
use crate::failure::{Failure, FailureKind};
use crate::model::{Code, Resource, Snapshot, Workload};
use crate::phrase::{self, Text, few, kubectl, text};
use crate::planner;
use crate::ui::Written;
use crate::view::text;

/// The shortest pause between two reads. After a slower read, the pause is as long as the read.
const INTERVAL: Duration = Duration::from_secs(1);

/// The name under which an error of the API server is printed.
const CLUSTER: &str = "cluster";

const GOAL: &str = "ready and in sync";

/// For each database, by namespace and name: what it is waited for; `None` if it is ready and in
/// sync.
type Awaited = BTreeMap<String, Option<String>>;

impl StatusView<'_> {
    /// Waits until all selected databases are ready and in sync. Only an error in the first read
    /// ends it: the API server may restart with a node.
    pub(super) async fn wait(&self, cluster: &Cluster) -> Result<(), Failure> {
        let deadline = Instant::now() + self.args.timeout;
        let mut last = Awaited::new();
        let mut hint = None;
        loop {
            let started = Instant::now();
            let awaited = match Box::pin(self.collect(cluster, Draft::Never)).await {
                Ok(collected) if collected.snapshot.workloads.is_empty() => {
                    return Err(Failure::new(FailureKind::Findings, self.nothing_found()));
                }
                Ok(mut collected) => {
                    // Few CI pipelines have the permission to query kubelets, and the usage of
                    // volumes does not decide whether members are in sync.
                    collected
                        .snapshot
                        .gaps
                        .retain(|gap| gap.resource != Resource::Usage);
                    let (awaited, first) = self.awaited(&collected.snapshot);
                    hint = first;
                    awaited
                }
                Err(failure) if last.is_empty() => return Err(failure),
                Err(failure) => {
                    let mut awaited = last.clone();
                    let why = failure.message.render(self.context.ui.flags());
                    awaited.insert(CLUSTER.to_owned(), Some(why));
                    awaited
                }
            };
            self.print_changes(&last, &awaited)?;

            let waiting: Vec<&String> = awaited
                .iter()
                .filter(|(_, why)| why.is_some())
                .map(|(name, _)| name)
                .collect();
            if waiting.is_empty() {
                return self.print_line(&match awaited.keys().collect::<Vec<_>>()[..] {
                    [only] => format!("{only} is {GOAL}"),
                    ref all => format!("all {} databases are {GOAL}", all.len()),
                });
            }
            if Instant::now() >= deadline {
                let message = format!(
                    "not {GOAL} after {}: {}",
                    phrase::duration(self.args.timeout.as_secs()),
                    few(&waiting)
                );
                let mut failure = Failure::new(FailureKind::Findings, message);
                if let Some(hint) = hint {
                    failure = failure.hint(hint);
                }
                return Err(failure);
            }

            last = awaited;
            tokio::time::sleep_until(
                deadline.min(Instant::now() + started.elapsed().max(INTERVAL)),
            )
            .await;
        }
    }

    /// Also returns a hint for the first database that is waited for.
    fn awaited(&self, snapshot: &Snapshot) -> (Awaited, Option<Text>) {
        let criteria = self.criteria();
        let analysis = Analysis::new(snapshot, &criteria);
        let gap = snapshot
            .gap(Resource::StatefulSets)
            .map(|gap| (CLUSTER.to_owned(), Some(gap.to_string())));
        let mut awaited = Awaited::from_iter(gap);
        for skipped in &snapshot.skipped {
            let name = format!("{}/{}", skipped.namespace, skipped.name);
            awaited.insert(name, Some(skipped.to_string()));
        }
        let mut hint = None;
        for sets in snapshot.databases() {
            let reports = Report::of_sets(analysis.database(&sets).sets);
            let first: &Workload = sets[0];
            let mut report = Report::of_database(&reports).into_owned();
            // Precautions are ignored, because waiting does not end them. A drain even causes some:
            // members that have moved may share a node.
            report
                .findings
                .retain(|finding| !finding.code.is_precaution() || finding.code == Code::NotRead);
            // A partial drain leaves members running on its cordoned node, and continues only after
            // this wait.
            if report.head.is_ready() {
                report
                    .findings
                    .retain(|finding| finding.code != Code::VolumeNodeCordoned);
            }

            let why = report
                .doubt()
                .or_else(|| planner::out_of_sync(&self.situation(snapshot, first)?));
            let namespace = &first.meta.namespace;
            let name = first.database_name();
            let status = || {
                text!(
                    "{} shows what to do",
                    kubectl("stateful status {} -n {}", &[&name, namespace])
                )
            };
            if hint.is_none() && why.is_some() {
                hint = Some(status());
            }
            awaited.insert(format!("{namespace}/{name}"), why);
        }
        (awaited, hint)
    }

    fn print_changes(&self, before: &Awaited, now: &Awaited) -> Result<(), Failure> {
        let width = now.keys().map(String::len).max().unwrap_or_default();
        let is_over = now.values().all(Option::is_none);
        for (name, why) in now {
            let earlier = before.get(name).and_then(Option::as_deref);
            if why.as_deref().map(without_amounts) != earlier.map(without_amounts) && !is_over {
                self.print_line(&format!(
                    "{name:width$}  {}",
                    why.as_deref().unwrap_or(GOAL)
                ))?;
            }
        }
        Ok(())
    }

    fn print_line(&self, line: &str) -> Result<(), Failure> {
        let ui = &self.context.ui;
        let stamp = format!("{}  ", self.stamp());
        let line = text::clean(line);
        let width = ui
            .screen()
            .width
            .map(|width| width.saturating_sub(stamp.len()).max(1));
        let lines = match width.filter(|width| text::width(&line) > *width) {
            Some(width) => {
                text::wrap(&line, width, width).join(&format!("\n{}", " ".repeat(stamp.len())))
            }
            None => line.into_owned(),
        };
        let (Written::All | Written::ReaderGone) = ui.print(&format!("{stamp}{lines}\n"))?;
        Ok(())
    }
}

/// The words of a reason without ages and sizes, which change with every read. "2/3" is a state.
fn without_amounts(reason: &str) -> Vec<&str> {
    reason
        .split(' ')
        .filter(|word| {
            !word.starts_with(|first: char| first.is_ascii_digit()) || word.contains('/')
        })
        .collect()
}
