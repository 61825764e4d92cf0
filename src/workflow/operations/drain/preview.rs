//! Plans for all databases on the node, before anything changes.

use futures_util::stream::{self, StreamExt};
use itertools::Itertools;

use super::super::member::Member;
use super::super::promotion::Promotion;
use super::{MAX_CONCURRENT_DATABASES, NodeDrain};
use crate::cluster::Scope;
use crate::execute::preflight::{Bookings, Remaining};
use crate::failure::{Failure, FailureKind};
use crate::journal::Journals;
use crate::model::{Objection, Rule, Snapshot, Workload};
use crate::phrase::{Flags, text};
use crate::plan::{Plan, WorkloadRef};
use crate::planner::Migrate;
use crate::planner::drain::{self as planner, Departure, Drain, Way, departures};
use crate::view::drain::{Database, Outline};
use crate::workflow::reader::Reader;

/// A database whose runs have passed their own preflights, and are not in its `plans` yet.
struct Preview {
    database: Database,
    leaving: Vec<Leaving>,
}

/// The runs of one member.
struct Leaving {
    /// Its position among the members of its database.
    position: usize,
    plans: Vec<Plan>,
    bookings: Bookings,
}

impl<'a> NodeDrain<'a> {
    /// Plans for all databases on the node; also returns a StatefulSet of each.
    pub(super) async fn outline(
        &self,
        snapshot: &Snapshot,
    ) -> Result<(Vec<Workload>, Outline), Failure> {
        let runner = self.runner;
        let sets: Vec<Workload> = snapshot
            .databases()
            .into_iter()
            .map(|sets| sets[0].clone())
            .collect();
        let previews = stream::iter(&sets)
            .map(|set| Box::pin(self.preview(set)))
            .buffered(MAX_CONCURRENT_DATABASES);
        let mut previews = previews.collect::<Vec<_>>().await;
        if self.stored.for_good {
            let planned = previews.iter_mut().flatten();
            let by_namespace = planned.into_group_map_by(|one| one.database.namespace.clone());
            for mut neighbours in by_namespace.into_values() {
                Box::pin(self.share_quotas(&mut neighbours)).await;
            }
        }
        let mut finished = Vec::new();
        for preview in previews {
            finished.push(async { self.with_plans(preview?).await }.await);
        }
        let databases = self.isolate_failures(snapshot, &sets, finished)?;
        let node = self.stored.node.clone();
        let cluster = Some(runner.cluster.display().clone());
        Ok((
            sets,
            Outline {
                node,
                cluster,
                namespace: match &self.scope {
                    Scope::One(namespace) => Some(namespace.clone()),
                    Scope::All => None,
                },
                for_good: self.stored.for_good,
                databases,
            },
        ))
    }

    /// Each migration keeps its old volume, and so leaves less of a quota to the next one. From the
    /// first member that does not fit, all others of the namespace stay.
    async fn share_quotas(&self, previews: &mut [&mut Preview]) {
        let leaving: Vec<&Leaving> = previews.iter().flat_map(|one| &one.leaving).collect();
        // These have the limits that let all of them leave.
        let obstacles = self.quota_obstacles(&leaving).await;
        if obstacles.is_empty() {
            return;
        }
        let mut fitting = 1;
        while fitting + 1 < leaving.len()
            && self.quota_obstacles(&leaving[..=fitting]).await.is_empty()
        {
            fitting += 1;
        }

        for preview in previews {
            let own = fitting.min(preview.leaving.len());
            fitting -= own;
            for staying in preview.leaving.split_off(own) {
                let member = &mut preview.database.members[staying.position];
                member.objections.clone_from(&obstacles);
            }
        }
    }

    /// A single member has passed its own preflight.
    async fn quota_obstacles(&self, members: &[&Leaving]) -> Vec<Objection> {
        let mut plans = members.iter().skip(1).flat_map(|member| &member.plans);
        let Some(last) = plans.next_back() else {
            return Vec::new();
        };
        let mut booked = Bookings::default();
        for member in members {
            booked.add(&member.bookings);
        }
        Box::pin(booked.obstacles(self.runner.cluster, last)).await
    }

    async fn with_plans(&self, preview: Preview) -> Result<Database, Failure> {
        let leaving = preview.leaving.into_iter();
        let mut plans: Vec<Plan> = leaving.flat_map(|member| member.plans).collect();
        if let Some(first) = plans.first()
            && let Some(snapshots) = self.runner.plan_snapshots(first).await?
        {
            plans.insert(0, snapshots);
        }
        Ok(Database {
            plans,
            ..preview.database
        })
    }

    /// The members of a database that cannot be planned stay, and the other databases are drained.
    /// If none can be planned, the cause is probably the user's own, such as a missing permission.
    fn isolate_failures(
        &self,
        snapshot: &Snapshot,
        sets: &[Workload],
        previews: Vec<Result<Database, Failure>>,
    ) -> Result<Vec<Database>, Failure> {
        if previews.iter().all(Result::is_err) {
            return previews.into_iter().collect();
        }

        let on_node = crate::analyze::members_on(snapshot, &self.stored.node);
        let mut databases = Vec::new();
        for (set, preview) in sets.iter().zip(previews) {
            match preview {
                Ok(database) => databases.push(database),
                Err(failure) if failure.kind == FailureKind::Interrupted => return Err(failure),
                Err(failure) => {
                    let objections = objections_of(failure, self.runner.context.ui.flags());
                    let members = on_node
                        .iter()
                        .filter(|(owner, _)| owner.is_in_database_of(set))
                        .map(|(_, pod)| Departure::unplanned(pod.name(), objections.clone()));
                    databases.push(Database {
                        namespace: set.meta.namespace.clone(),
                        name: set.database_name().to_owned(),
                        members: members.collect(),
                        plans: Vec::new(),
                    });
                }
            }
        }
        Ok(databases)
    }

    /// Plans the runs of one database. A member with a run that would be refused stays.
    async fn preview(&self, set: &Workload) -> Result<Preview, Failure> {
        let runner = self.runner;
        let reader = self.reader(set);
        let request = self.request(runner.settings.overrides());
        let snapshot = reader.read().await?;
        let mut members = departures(&reader.any_situation(&snapshot)?, &request);

        let mut leaving = Vec::new();
        let mut journals = runner.journals(WorkloadRef::of(set)).await;
        journals.include(snapshot.workloads.iter().map(WorkloadRef::of));
        let unfinished = runner.ensure_no_unfinished_run(&journals, None).await.err();
        for (position, departure) in members
            .iter_mut()
            .enumerate()
            .filter(|(_, member)| member.way != Way::Stopped)
        {
            let planned = match &unfinished {
                Some(failure) => Err(failure.clone()),
                None if departure.objections.is_empty() => {
                    Box::pin(self.checked_plans(&reader, &snapshot, departure, &request, &journals))
                        .await
                }
                None => continue,
            };
            match planned {
                Ok((plans, bookings)) => leaving.push(Leaving {
                    position,
                    plans,
                    bookings,
                }),
                // Journals that cannot be listed block only their database, too.
                Err(failure)
                    if unfinished.is_some()
                        || matches!(failure.kind, FailureKind::Refused | FailureKind::Locked) =>
                {
                    departure.objections = objections_of(failure, self.runner.context.ui.flags());
                }
                Err(failure) => return Err(failure),
            }
        }

        let database = Database {
            namespace: set.meta.namespace.clone(),
            name: set.database_name().to_owned(),
            members,
            plans: Vec::new(),
        };
        Ok(Preview { database, leaving })
    }

    /// The plans for a member, if they pass the preflight together with the cordon.
    async fn checked_plans(
        &self,
        reader: &Reader<'_>,
        snapshot: &Snapshot,
        departure: &Departure,
        request: &Drain,
        journals: &Journals<'_>,
    ) -> Result<(Vec<Plan>, Bookings), Failure> {
        let runner = self.runner;
        let plans = Box::pin(self.plans(reader, snapshot, departure, request)).await?;
        let cordon = self.plan_cordon(reader, snapshot)?;
        let runs: Vec<_> = plans.iter().chain(&cordon).map(Remaining::all).collect();
        let clearance = Box::pin(runner.preflight(&runs, &request.overrides, journals)).await?;

        for note in &clearance.notes {
            runner
                .context
                .ui
                .status(&text!("{}: {}", departure.member, note));
        }
        let cleared = |plan: Plan| plan.accepting(clearance.accepted.clone());
        let plans = plans.into_iter().map(cleared).collect();
        Ok((plans, clearance.bookings))
    }

    pub(super) fn reader(&self, set: &Workload) -> Reader<'a> {
        let reader = self.runner.reader(&WorkloadRef::of(set));
        reader
            .with_attachments(true)
            .with_usage(self.stored.for_good)
    }

    /// The plans for a member: its switchover if it needs one, and its departure. Only the first
    /// plan may run: a second one is a preview that assumes the switchover.
    pub(super) async fn plans(
        &self,
        reader: &Reader<'_>,
        snapshot: &Snapshot,
        departure: &Departure,
        request: &Drain,
    ) -> Result<Vec<Plan>, Failure> {
        let (runner, pod) = (self.runner, &departure.member);
        let situation = reader.situation(snapshot)?;
        let reader = &reader.named(situation.set_of(pod.as_str()).name());

        let mut plans = Vec::new();
        if let Some(switchover) = &departure.switchover {
            let promotion = Promotion {
                runner,
                reader,
                request: &request.switchover(pod),
            };
            plans.push(promotion.plan(snapshot.clone(), &switchover.to).await?);
        }
        if departure.way == Way::Migrate {
            let request = &Migrate {
                overrides: request.overrides.clone(),
                is_demoted_first: departure.switchover.is_some(),
                is_cordoned_first: true,
                copy: self.stored.options.copy.clone(),
                ..runner.settings.migration()
            };
            plans.push(
                Member {
                    runner,
                    reader,
                    pod,
                }
                .plan(snapshot, request)
                .await?,
            );
        } else {
            let (id, now) = runner.stamp();
            plans.extend(planner::evict(&situation, departure, id, now));
        }
        plans
            .into_iter()
            .map(|plan| runner.complete(plan))
            .collect()
    }

    pub(super) fn plan_cordon(
        &self,
        reader: &Reader<'_>,
        snapshot: &Snapshot,
    ) -> Result<Option<Plan>, Failure> {
        let (id, now) = self.runner.stamp();
        Ok(planner::cordon(
            &reader.situation(snapshot)?,
            &self.stored.node,
            id,
            now,
        ))
    }
}

/// The reasons of a refusal, also if it has only a message.
fn objections_of(failure: Failure, flags: &Flags) -> Vec<Objection> {
    if !failure.objections.is_empty() {
        return failure.objections;
    }
    let summary = failure.summary();
    let objection = Rule::Condition.permanent(failure.cause.unwrap_or(summary).render(flags));
    let objection = objection.requirement("each run of a drain must be able to start");
    match failure.hints.into_iter().next() {
        Some(hint) => vec![objection.fix(hint)],
        None => vec![objection],
    }
}
