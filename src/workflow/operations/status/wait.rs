//! `status --wait`: a gate for scripts.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::{Draft, StatusView};
use crate::analyze::Analysis;
use crate::analyze::report::Report;
use crate::cluster::Cluster;
use crate::failure::{Failure, FailureKind};
use crate::model::{Code, FindingRef, Resource, Snapshot, Workload};
use crate::phrase::{self, Flags, Text, few, kubectl, text};
use crate::planner::{self, Situation};
use crate::suggestions;
use crate::terminal::Written;
use crate::view::text;

/// The shortest pause between two reads. After a slower read, the pause is as long as the read.
const INTERVAL: Duration = Duration::from_secs(1);

/// The name under which an error of the API server is printed.
const CLUSTER: &str = "cluster";

const GOAL: &str = "ready and in sync";

/// The state of each database, by namespace and name.
type Awaited = BTreeMap<String, State>;

#[derive(Clone)]
enum State {
    /// It is ready and in sync, perhaps with a problem that time does not mend.
    Reached(Option<String>),
    /// The reason why it is not, which may pass.
    Pending(String),
    /// The reason why that will remain unknown.
    Unseen(String),
}

impl State {
    fn reason(&self) -> Option<&str> {
        match self {
            Self::Reached(_) => None,
            Self::Pending(why) | Self::Unseen(why) => Some(why),
        }
    }
}

impl StatusView<'_> {
    /// Waits until all selected databases are ready and in sync. Only an error in the first read
    /// ends it: the API server may restart with a node.
    pub(super) async fn wait(&self, cluster: &Cluster) -> Result<(), Failure> {
        let deadline = Instant::now() + self.request.timeout;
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
                    awaited.insert(CLUSTER.to_owned(), State::Pending(why));
                    awaited
                }
            };
            self.print_changes(&last, &awaited)?;

            let waiting: Vec<&String> = awaited
                .iter()
                .filter(|(_, state)| state.reason().is_some())
                .map(|(name, _)| name)
                .collect();
            if waiting.is_empty() {
                return self.print_end(&awaited);
            }
            let may_pass = awaited
                .values()
                .any(|state| matches!(state, State::Pending(_)));
            if !may_pass || Instant::now() >= deadline {
                let message = if may_pass {
                    let timeout = phrase::duration(self.request.timeout.as_secs());
                    format!("not {GOAL} after {timeout}: {}", few(&waiting))
                } else {
                    format!("the replication cannot be read: {}", few(&waiting))
                };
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
            .map(|gap| (CLUSTER.to_owned(), State::Pending(gap.to_string())));
        let mut awaited = Awaited::from_iter(gap);
        for skipped in &snapshot.skipped {
            let name = format!("{}/{}", skipped.namespace, skipped.name);
            awaited.insert(name, State::Unseen(skipped.to_string()));
        }
        let mut hint = None;
        for sets in snapshot.databases() {
            let mut reports = Report::of_sets(analysis.database(&sets).sets);
            let container = self.request.queries.container.as_deref();
            suggestions::check_commands(snapshot, &criteria, container, &mut reports);
            let first: &Workload = sets[0];
            let report = Report::of_database(&reports).into_owned();
            let state = state_of(
                report,
                self.situation(snapshot, first).as_ref(),
                self.context.ui.flags(),
            );
            let namespace = &first.meta.namespace;
            let name = first.database_name();
            let status = || {
                text!(
                    "{} shows what to do",
                    kubectl("stateful status {} -n {}", &[&name, namespace])
                )
            };
            if hint.is_none() && state.reason().is_some() {
                hint = Some(status());
            }
            awaited.insert(format!("{namespace}/{name}"), state);
        }
        (awaited, hint)
    }

    fn print_changes(&self, before: &Awaited, now: &Awaited) -> Result<(), Failure> {
        let width = now.keys().map(String::len).max().unwrap_or_default();
        let is_over = now.values().all(|state| state.reason().is_none());
        for (name, state) in now {
            let earlier = before.get(name).and_then(State::reason);
            let why = state.reason();
            if why.map(without_amounts) != earlier.map(without_amounts) && !is_over {
                self.print_line(&format!("{name:width$}  {}", why.unwrap_or(GOAL)))?;
            }
        }
        Ok(())
    }

    fn print_end(&self, awaited: &Awaited) -> Result<(), Failure> {
        for (name, state) in awaited {
            if let State::Reached(Some(problem)) = state {
                self.print_line(&format!("{name}  not waited for: {problem}"))?;
            }
        }
        self.print_line(&match awaited.keys().collect::<Vec<_>>()[..] {
            [only] => format!("{only} is {GOAL}"),
            ref all => format!("all {} databases are {GOAL}", all.len()),
        })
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

/// Decides whether a database is waited for.
fn state_of(mut report: Report, situation: Option<&Situation<'_>>, flags: &Flags) -> State {
    // A drain causes some precautions: members that have moved may share a node.
    report
        .findings
        .retain(|finding| !finding.code.is_precaution() || finding.code == Code::NotRead);
    if !report.head.is_ready() {
        return report.doubt().map_or(State::Reached(None), State::Pending);
    }

    // A partial drain leaves members running on its cordoned node.
    report
        .findings
        .retain(|finding| finding.code != Code::VolumeNodeCordoned);
    let cure = report
        .first_problem()
        .and_then(|problem| problem.next.as_ref());
    let lasting = report.doubt().map(|doubt| match cure {
        Some(cure) => format!("{doubt}; run {}", cure.line().render(flags)),
        None => doubt,
    });
    if situation.is_some_and(planner::is_locked_out) {
        return match (&report.rows[..], lasting) {
            ([_, _, ..], Some(why)) => State::Unseen(why),
            // An only member has nobody to be in sync with.
            (_, lasting) => State::Reached(lasting),
        };
    }

    // Sentinels never forget the former pods that deprive them of a majority.
    let lasts = |cause: &FindingRef| cause.code == Code::SentinelStale;
    report
        .findings
        .retain(|finding| finding.code.may_pass() && !finding.caused_by.iter().any(lasts));
    match report.doubt().or_else(|| planner::out_of_sync(situation?)) {
        Some(why) => State::Pending(why),
        None => State::Reached(lasting),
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
