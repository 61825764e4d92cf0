//! The stages from the start of a member until it is back in its cluster.

use std::mem;

use super::{Downtime, Stages};
use crate::model::PodName;
use crate::plan::{
    Check, DowntimeStage, Effect, MemberIs, NextNode, Omission, OnFailure, Phase, Returns, SetHas,
    Step, Timeout,
};
use crate::planner::parts::pooler::PoolerPause;
use crate::planner::parts::{early_route, files, hold};

/// The stages that need a member that has started.
pub(super) const STAGES: [DowntimeStage; 7] = [
    DowntimeStage::Start,
    DowntimeStage::RestoreSettings,
    DowntimeStage::Serve,
    DowntimeStage::EarlyRoute,
    DowntimeStage::ResumePoolers,
    DowntimeStage::Rejoin,
    DowntimeStage::CleanUp,
];

/// How a command recognises the progress of its member. The fields are in the order of time.
pub(crate) struct Start {
    /// The rules of the steps until the member serves.
    pub(crate) rules: Phase,
    /// Lets the member start, or only waits. Its timeout applies to each wait for the member.
    pub(crate) step: Step,
    /// The checks that a server which responds is no longer the old one.
    pub(crate) is_new: Vec<Check>,
    /// The checks of the role and the data with which it has started.
    pub(crate) is_intact: Vec<Check>,
    /// The steps without which it would not accept writes.
    pub(crate) enable_writes: Vec<Step>,
    /// Work that need not wait for the readiness probe, once an early route has resumed writes.
    pub(crate) until_probed: Vec<Phase>,
    /// The checks that its new pod is ready. They imply `is_new`.
    pub(crate) is_ready: Vec<Check>,
    /// The checks that the Services have that pod.
    pub(crate) is_reached: Vec<Check>,
    /// The checks that depend on other members.
    pub(crate) has_rejoined: Vec<Check>,
}

impl Start {
    pub(crate) fn new(rules: Phase, step: Step, is_ready: Vec<Check>) -> Self {
        Self {
            rules,
            step,
            is_new: Vec::new(),
            is_intact: Vec::new(),
            enable_writes: Vec::new(),
            until_probed: Vec::new(),
            is_ready,
            is_reached: Vec::new(),
            has_rejoined: Vec::new(),
        }
    }

    /// For a member whose files may not work. If it fails, the run ends, so that it blocks no
    /// further attempt.
    pub(crate) fn until_responding(member: &PodName, timeout: Timeout) -> Self {
        let rules = Phase {
            on_failure: OnFailure::Conclude,
            ..Phase::default()
        };
        let wait = Step::wait(format!("wait for {member} to start"), Vec::new(), timeout);
        Self::new(
            rules,
            wait,
            vec![Check::Member(member.clone(), MemberIs::Responding)],
        )
    }

    /// Without invariants: no check may keep the run from restoring a Service.
    pub(super) fn rules_once_serving(&self) -> Phase {
        Phase {
            on_failure: self.rules.on_failure,
            ..Phase::default()
        }
    }
}

impl Downtime<'_> {
    pub(super) fn start(&self, stages: &mut Stages, mut start: Start) {
        let member = &self.member.name;
        let timeout = start.step.timeout;
        let down = self.paused(start.rules.clone());
        let serving = start.rules_once_serving();

        let step = self.start_step(stages, &start);
        stages.push(DowntimeStage::Start, down.with([step]));

        // Clients and replicas may log in as a user that only this step creates again.
        let restore = self.settings.restore.clone().map(|restore| Step {
            requires: vec![self.can_start()],
            ..restore
        });
        let restore = restore.ok_or(self.why_no_settings());
        stages.add_step(DowntimeStage::RestoreSettings, &down, restore);

        // A start script may first run a temporary server, which listens only locally. Readiness
        // shows that this is over, and so does an open port.
        let mut is_ready = [vec![self.can_start()], mem::take(&mut start.is_ready)].concat();
        if self.has_commands_after_start() || self.is_ready_before_server() {
            is_ready.push(Check::Member(member.clone(), MemberIs::Responding));
        }
        if let Ok(route) = &self.route {
            let wait = early_route::await_ports(self.situation, route);
            stages.push(DowntimeStage::Serve, down.with([wait]));
            stages.draft.require(start.is_intact);
        } else if self.rejoined_when().is_empty() {
            stages.draft.ensure(mem::take(&mut is_ready), timeout);
            stages.draft.ensure(start.is_intact, timeout);
        }
        let mut serve = start.enable_writes;
        serve.extend_from_slice(&self.maintenance.verify);
        if serve.is_empty() && self.route.is_err() {
            stages.omit(DowntimeStage::Serve, Omission::AwaitedEarlier);
        }
        stages.push(DowntimeStage::Serve, down.with(serve));

        match &self.route {
            Ok(route) => {
                let open = early_route::open(self.situation, route);
                let close = early_route::close(self.situation, route);
                let description = format!("wait for {member} to be ready");
                let wait = Step::wait(description, mem::take(&mut is_ready), close.timeout);
                stages.push(DowntimeStage::EarlyRoute, down.with([open]));
                stages.draft.extend(mem::take(&mut start.until_probed));
                stages.push(DowntimeStage::EarlyRoute, serving.with([close, wait]));
            }
            Err(why) => stages.omit(DowntimeStage::EarlyRoute, *why),
        }
        stages.draft.ensure(start.is_reached, timeout);

        let resume = self.in_poolers(PoolerPause::resume);
        let ends_own_pause = resume.is_ok() || self.pauses_for_save();
        stages.add_step(
            DowntimeStage::ResumePoolers,
            &serving.clone().pausing_writes(),
            resume,
        );

        // If writes need replicas, clients wait until those have reconnected.
        let committing = Check::Member(member.clone(), MemberIs::Committing);
        let serves_early = self.route.is_ok() || ends_own_pause;
        let mut reconnect = if serves_early && !start.has_rejoined.contains(&committing) {
            serving.with(self.maintenance.reconnect.clone())
        } else {
            down.with(self.maintenance.reconnect.clone())
        };
        if ends_own_pause && !start.has_rejoined.is_empty() {
            let description = format!("wait for {member} and its replicas to be in sync");
            reconnect
                .steps
                .push(Step::wait(description, Vec::new(), timeout));
        }
        let phases = [reconnect, serving.with(self.maintenance.after.clone())];
        let why = if start.has_rejoined.is_empty() {
            Omission::NotNeeded
        } else {
            Omission::AwaitedEarlier
        };
        stages.add(DowntimeStage::Rejoin, phases, why);
        if self.member.returns == Returns::Unchanged {
            is_ready.extend(files::check_after_start(self.situation, member));
        }
        stages
            .draft
            .ensure([is_ready, start.has_rejoined].concat(), timeout);
    }

    /// The step of the command. If other steps must precede readiness, it waits only for the
    /// server.
    fn start_step(&self, stages: &mut Stages, start: &Start) -> Step {
        let member = &self.member.name;
        let mut step = start.step.clone();

        let has_started = Check::Member(member.clone(), MemberIs::Started);
        let server_runs = if !self.rejoined_when().is_empty() {
            [self.rejoined_when(), &start.is_intact].concat()
        } else if self.settings.restore.is_some() {
            // The role and the data count as the server has started with them.
            [vec![has_started], start.is_intact.clone()].concat()
        } else if self.route.is_ok() {
            vec![has_started]
        } else {
            Vec::new()
        };
        let has_further_waits = !server_runs.is_empty()
            || self.has_commands_after_start()
            || self.in_poolers(PoolerPause::resume).is_ok();
        if has_further_waits && let Effect::Wait { description } = &mut step.effect {
            *description = format!("wait for {member} to start");
        }
        if !server_runs.is_empty() {
            step.ensures.extend_from_slice(&start.is_new);
            step.ensures.push(self.can_start());
            step.ensures.extend(server_runs);
        }

        // Writes must not wait for a lower ordinal. A failover has the next pod already.
        let plan = &mut stages.draft.plan;
        if self.member.is_primary
            && !plan.ends_outage()
            && hold::may_wait_for_lower_ordinal(self.situation, member, None)
        {
            plan.may_create_pod = Some(member.clone());
        }
        if plan.may_create_pod.is_some() {
            // No later step creates the pod.
            step.ensures
                .push(Check::Set(SetHas::Pods(vec![member.clone()])));
        }
        step
    }

    /// Whether only a query shows that clients are served again: a pod without a readiness probe is
    /// ready once it has started. A running server that answers no query now will not later.
    fn is_ready_before_server(&self) -> bool {
        let (situation, member) = (self.situation, &self.member.name);
        let server = situation.server_template(member);
        let is_on_failed_node = !self.member.is_working && self.member.next_node == NextNode::Other;
        self.member.is_primary
            && self.member.returns == Returns::Unchanged
            && server.is_some_and(|server| !server.readiness_probe)
            && (situation.topology.has_role(member) || is_on_failed_node)
    }

    fn has_commands_after_start(&self) -> bool {
        !self.maintenance.verify.is_empty() || !self.maintenance.reconnect.is_empty()
    }

    /// The check that ends a wait which could only time out.
    fn can_start(&self) -> Check {
        // After a repair, the first crash shows that it has failed.
        let is = if self.member.returns == Returns::Repaired {
            MemberIs::NotCrashed
        } else {
            MemberIs::NotFailing
        };
        Check::Member(self.member.name.clone(), is)
    }
}
