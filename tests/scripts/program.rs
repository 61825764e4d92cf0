//! Plans and runs a removal or promotion as the program does: probes, the engine's plan, its
//! commands and checks. The program runs commands through the API server (`cluster/exec.rs`,
//! `execute/live`); these tests run them directly.

use std::hash::{BuildHasherDefault, DefaultHasher};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use kubectl_stateful::engine_api::{
    FailedPrimary, FailoverDetails, HelperTask, MemberServer, OldPrimary, Places, ProbeAnswers,
    Promotion, PromotionRequest, Rejoin, Removal, RemovalRequest, StopRequest, SwitchoverDetails,
    SwitchoverPath, separate_configurations,
};
use kubectl_stateful::model::{
    Answer, Configuration, Known, Outcome, Pod as PodModel, Probe, ProbeOutput, Role,
    RowComparison, Verdict,
};
use kubectl_stateful::plan::{
    Check, Effect, HELPER_INPUT, ObjectRef, Operation, Returns, Step, Undo,
};
use kubectl_stateful::{collect, execute};

use super::node::{COMMAND_TIMEOUT_SECONDS, Pod};
use super::set::{StatefulSet, TIMEOUT, eventually};
use kubectl_stateful::plan::RouteIs;

/// Timeout of a probe of the role, in seconds. It is short, because some tests freeze a server.
const PROBE_TIMEOUT_SECONDS: u32 = 5;

/// Builds the command of an operation.
#[track_caller]
pub(crate) fn argv(operation: &Operation) -> Vec<String> {
    kubectl_stateful::engines::argv(operation).unwrap()
}

impl StatefulSet {
    /// Runs the engine's probes on every member.
    fn run_probes(&self) -> Vec<ProbeOutput> {
        let probes = |ordinal: usize| {
            let model = &self.models[ordinal];
            let probes = self
                .engine
                .probes(&self.workload, model, &model.containers[0].name);
            probes
                .into_iter()
                .map(move |probe| self.start_probe(ordinal, &probe, PROBE_TIMEOUT_SECONDS))
        };
        let started: Vec<_> = (0..self.models.len()).flat_map(probes).collect();
        started.into_iter().map(|finish| finish()).collect()
    }

    /// Reads the state of a member that does not replicate.
    pub(crate) fn configuration(&self, ordinal: usize) -> Configuration {
        self.configuration_with(ordinal, Places::Exact)
    }

    pub(crate) fn configuration_with(&self, ordinal: usize, places: Places) -> Configuration {
        let model = &self.models[ordinal];
        let probes = self.engine.probes_with_configuration(
            &self.workload,
            model,
            &model.containers[0].name,
            places,
        );
        let timeout_seconds = u32::try_from(execute::PROBE_TIMEOUT.as_secs()).unwrap();
        let mut outputs: Vec<_> = probes
            .iter()
            .map(|probe| self.start_probe(ordinal, probe, timeout_seconds)())
            .collect();
        separate_configurations(
            &mut outputs,
            &BuildHasherDefault::<DefaultHasher>::default(),
        );
        self.read(&outputs, |answers| {
            answers.topology.configuration_of(&model.name()).cloned()
        })
        .unwrap_or_else(|| panic!("{outputs:?}"))
    }

    /// The output of the probe that only plans need.
    pub(crate) fn preconditions(&self, ordinal: usize) -> Result<String, String> {
        let probe = self
            .engine
            .precondition_probe(&self.server(ordinal).container)
            .unwrap();
        stdout_of(self.pods[ordinal].run(&probe.argv, ""))
    }

    /// Compares the rows of the second and the third member with the first one's rows.
    pub(crate) fn compare_rows(&self) -> Vec<RowComparison> {
        let servers: Vec<_> = self
            .models
            .iter()
            .map(|model| (model, model.containers[0].name.clone()))
            .collect();
        let send = async |probes: Vec<(&PodModel, Probe)>| {
            let run = |(pod, probe): (&PodModel, Probe)| {
                let ordinal = self.models.iter().position(|model| model == pod).unwrap();
                self.start_probe(ordinal, &probe, COMMAND_TIMEOUT_SECONDS)()
            };
            probes.into_iter().map(run).collect()
        };
        let counter = self.engine.row_counter.unwrap();
        let comparing = collect::compare_rows(counter, &servers[0], &servers[1..], send);
        comparing.now_or_never().unwrap()
    }

    /// Runs an operation on a member, and returns its value.
    pub(crate) fn run_operation(
        &self,
        ordinal: usize,
        name: &str,
        arguments: &[String],
        input: &str,
    ) -> Result<String, String> {
        let operation = Operation {
            name: name.to_owned(),
            arguments: arguments.to_vec(),
        };
        run_with_retries(&self.pods[ordinal], &argv(&operation), input)
    }

    /// Starts a probe, and returns the function that waits for its output.
    fn start_probe(
        &self,
        ordinal: usize,
        probe: &Probe,
        timeout_seconds: u32,
    ) -> impl FnOnce() -> ProbeOutput + use<'_> {
        let (meta, id) = (&self.models[ordinal].meta, probe.id.to_owned());
        let running = self.pods[ordinal].spawn(&probe.argv, timeout_seconds);
        move || ProbeOutput {
            obstacle: None,
            namespace: meta.namespace.clone(),
            pod: meta.name.as_str().into(),
            pod_uid: meta.uid.clone(),
            id,
            answer: running.finish(""),
        }
    }

    /// Parses the output of probes with the engine.
    fn read<T>(&self, outputs: &[ProbeOutput], make: impl FnOnce(&ProbeAnswers<'_>) -> T) -> T {
        let (pods, outputs) = (
            self.models.iter().collect::<Vec<_>>(),
            outputs.iter().collect::<Vec<_>>(),
        );
        let topology = self.engine.read(&self.workload, &pods, &outputs);
        make(&ProbeAnswers {
            pods: &pods,
            outputs: &outputs,
            topology: &topology,
        })
    }

    /// Runs the probes and parses their output with the engine.
    pub(crate) fn with_answers<T>(&self, make: impl FnOnce(&ProbeAnswers<'_>) -> T) -> T {
        self.read(&self.run_probes(), make)
    }

    /// Waits until one member is the primary and the others replicate from it.
    #[track_caller]
    pub(crate) fn wait_until_all_replicate_from(&self, primary: usize) {
        eventually("one primary, and replicas that receive from it", || {
            self.with_answers(|answers| {
                let wrong =
                    answers
                        .topology
                        .members
                        .iter()
                        .enumerate()
                        .find(|(ordinal, member)| {
                            let is_primary = member.role == Known::Value(Role::Primary);
                            is_primary != (*ordinal == primary)
                                || (!is_primary && member.receiving != Some(Known::Value(true)))
                        });
                wrong.map_or(Ok(()), |(_, member)| Err(format!("{member:?}")))
            })
        });
    }

    /// Returns the timeline of each member.
    pub(crate) fn timelines(&self) -> Vec<Option<u32>> {
        self.with_answers(|answers| {
            answers
                .topology
                .members
                .iter()
                .map(|member| member.timeline)
                .collect()
        })
    }

    pub(crate) fn server(&self, ordinal: usize) -> MemberServer {
        let model = &self.models[ordinal];
        let host = Some(self.fixture.host(ordinal));
        MemberServer {
            pod: ObjectRef::of(&model.meta),
            container: model.containers[0].name.clone(),
            host,
        }
    }

    /// Waits until a member has a role.
    #[track_caller]
    pub(crate) fn wait_for_role(&self, ordinal: usize, role: Role) {
        eventually("the role", || {
            let actual =
                self.with_answers(|answers| answers.topology.members[ordinal].role.clone());
            if actual == Known::Value(role) {
                Ok(())
            } else {
                Err(format!("{actual:?}"))
            }
        });
    }

    /// Plans a switchover.
    #[track_caller]
    pub(crate) fn plan_switchover(
        &self,
        from: usize,
        to: usize,
        path: SwitchoverPath,
    ) -> Promotion<SwitchoverDetails> {
        without_objections(|| self.switchover(from, to, path))
    }

    /// Plans a failover.
    #[track_caller]
    pub(crate) fn plan_failover(&self, from: usize, to: usize) -> Promotion<FailoverDetails> {
        without_objections(|| self.failover(from, to))
    }

    /// Plans a failover once, from a primary on a ready node.
    pub(crate) fn failover(&self, from: usize, to: usize) -> Promotion<FailoverDetails> {
        let server = self.server(from);
        let failed = FailedPrimary {
            pod: server.name(),
            container: server.container.clone(),
            server: Some(server),
            volumes: Vec::new(),
            node: Some("node".into()),
            node_ready: true,
            former_node: None,
        };
        let request = self.request(from, to, SwitchoverPath::Auto);
        let outputs = self.probe_with_loss(from, &OldPrimary::Failed(failed.clone()), &request);
        let plan = self.engine.promotion_methods().failover.unwrap();
        self.read(&outputs, |answers| plan(answers, &request, &failed))
    }

    /// Waits until the switchover from the first member to the second is refused with an objection
    /// that has this code. Returns its reason.
    #[track_caller]
    pub(crate) fn refusal(&self, word: &str) -> String {
        eventually("a refusal", || {
            let objections = self.switchover(0, 1, SwitchoverPath::Auto).objections;
            let found = objections
                .iter()
                .find(|objection| objection.rule.code() == word);
            found
                .map(|objection| objection.reason.clone())
                .ok_or_else(|| format!("{objections:?}"))
        })
    }

    /// Plans a switchover once.
    pub(crate) fn switchover(
        &self,
        from: usize,
        to: usize,
        path: SwitchoverPath,
    ) -> Promotion<SwitchoverDetails> {
        let primary = self.server(from);
        let request = self.request(from, to, path);
        let outputs = self.probe_with_loss(from, &OldPrimary::Healthy(primary.clone()), &request);
        let plan = self.engine.promotion_methods().switchover.unwrap();
        self.read(&outputs, |answers| plan(answers, &request, &primary))
    }

    fn request(&self, from: usize, to: usize, path: SwitchoverPath) -> PromotionRequest<'_> {
        PromotionRequest {
            exchange: None,
            proxy: None,
            workload: &self.workload,
            candidate: self.server(to),
            siblings: (0..self.models.len())
                .filter(|one| ![from, to].contains(one))
                .map(|one| self.server(one))
                .collect(),
            max_lag_bytes: 1 << 24,
            path,
            unreachable: Vec::new(),
            restart_is_safe: true,
            accepted_loss: None,
            restart_backoff: Known::Value(0),
            replace_pod: None,
        }
    }

    /// Runs the probes of all members, and the one that measures the data loss.
    fn probe_with_loss(
        &self,
        from: usize,
        old_primary: &OldPrimary,
        request: &PromotionRequest<'_>,
    ) -> Vec<ProbeOutput> {
        let mut outputs = self.run_probes();
        if let Some(probe) = self.read(&outputs, |answers| {
            (self.engine.promoter.as_ref()?.measure_data_loss)(
                answers,
                old_primary,
                &request.candidate,
            )
        }) {
            outputs.push(self.start_probe(from, &probe, COMMAND_TIMEOUT_SECONDS)());
        }
        outputs
    }

    /// Plans a switchover and runs all its steps.
    #[track_caller]
    pub(crate) fn run_switchover(&self, from: usize, to: usize, path: SwitchoverPath) {
        let Promotion {
            before,
            fence,
            promote,
            after,
            ..
        } = self.plan_switchover(from, to, path);
        self.run_steps([&before, &fence, &promote, &after].into_iter().flatten());
        if let Some(test_write) = self.engine.promotion_methods().test_write {
            let step = self.read(&self.run_probes(), |answers| {
                test_write(answers, &self.server(to), &self.fixture.host(to))
            });
            self.run_steps([&step]);
        }
    }

    /// Runs the steps of a failover, and deletes the pod of the failed primary as the planner does:
    /// before the promotion, unless a failover manager fences it. Returns how the failed primary
    /// rejoins.
    #[track_caller]
    pub(crate) fn run_failover(
        &mut self,
        from: usize,
        promotion: &Promotion<FailoverDetails>,
    ) -> Option<HelperTask> {
        self.run_steps(&promotion.before);
        if !matches!(promotion.details.rejoin, Some(Rejoin::ByFailoverManager(_))) {
            self.pods[from].kill();
        }
        self.run_steps(promotion.promote.iter().chain(&promotion.after));
        let Some(Rejoin::PrepareVolumes(task)) = promotion.details.rejoin.clone() else {
            return None;
        };
        Some(*task)
    }

    /// Runs steps. Waits for the required checks before each step, and for the ensured checks after
    /// it.
    #[track_caller]
    pub(crate) fn run_steps<'s>(&self, steps: impl IntoIterator<Item = &'s Step>) {
        for step in steps {
            self.wait_for_checks(&step.requires);
            self.apply(&step.effect)
                .unwrap_or_else(|why| panic!("{}: {why}", step.effect));
            self.wait_for_checks(&step.ensures);
        }
    }

    /// Undoes steps, the last one first.
    #[track_caller]
    pub(crate) fn undo<'s>(&self, steps: impl DoubleEndedIterator<Item = &'s Step>) {
        for step in steps.rev() {
            if let Undo::Reverse(by) | Undo::PointOfNoReturn { by, .. } = &step.undo {
                self.apply(&by.effect)
                    .unwrap_or_else(|why| panic!("{}: {why}", by.effect));
                self.wait_for_checks(&by.ensures);
            }
        }
    }

    /// Waits until the engine's checks hold at the same time.
    #[track_caller]
    pub(crate) fn wait_for_checks(&self, checks: &[Check]) {
        // There are no Services.
        let checks: Vec<Check> = checks
            .iter()
            .filter(|check| !matches!(check, Check::Route(RouteIs::Avoiding(_))))
            .cloned()
            .collect();
        assert!(
            checks.iter().all(|check| matches!(check, Check::Engine(_))),
            "not only of the engine: {checks:?}"
        );
        if !checks.is_empty() {
            eventually("checks that hold", || {
                Some(self.unmet(&checks))
                    .filter(|unmet| unmet != "[]")
                    .map_or(Ok(()), Err)
            });
        }
    }

    /// Describes the checks of the engine that do not hold now.
    pub(crate) fn unmet(&self, checks: &[Check]) -> String {
        self.with_answers(|answers| {
            let checks = checks.iter().filter_map(|check| {
                if let Check::Engine(check) = check {
                    Some(check)
                } else {
                    None
                }
            });
            let verdicts = checks.map(|check| self.engine.judge(check, answers));
            format!(
                "{:?}",
                verdicts
                    .filter(|verdict| *verdict != Verdict::Passes)
                    .collect::<Vec<_>>()
            )
        })
    }

    /// Runs the commands of an effect.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other effects need Kubernetes"
    )]
    pub(crate) fn apply(&self, effect: &Effect) -> Result<(), String> {
        match effect {
            Effect::Command { pod, operation, .. } | Effect::Poll { pod, operation, .. } => {
                run_with_retries(self.pod(pod), &argv(operation), "").map(|_| ())
            }
            Effect::Pipe { from, into, .. } => {
                let text = run_with_retries(self.pod(&from.pod), &argv(&from.operation), "")?;
                run_with_retries(self.pod(&into.pod), &argv(&into.operation), &text).map(|_| ())
            }
            Effect::PipeToNewPod {
                from,
                member,
                operation,
                ..
            } => {
                let text = run_with_retries(self.pod(&from.pod), &argv(&from.operation), "")?;
                let ordinal = self
                    .models
                    .iter()
                    .position(|model| model.name() == *member)
                    .unwrap();
                run_with_retries(&self.pods[ordinal], &argv(operation), &text).map(|_| ())
            }
            Effect::Coordinate {
                waiter: waits,
                trigger: acts,
                ..
            } => {
                let mut waiting = self
                    .pod(&waits.pod)
                    .spawn(&argv(&waits.operation), COMMAND_TIMEOUT_SECONDS);
                let mut acting = self
                    .pod(&acts.pod)
                    .spawn(&argv(&acts.operation), COMMAND_TIMEOUT_SECONDS);
                let ready = acting.wait_until_ready() && waiting.wait_until_ready();
                let acted = acting.finish(if ready { "act\n" } else { "" });
                result(&argv(&waits.operation), waiting.finish(""))
                    .map(|_| ())
                    .map_err(|why| format!("{why:?}; {acted:?}"))
            }
            Effect::Wait { .. } => Ok(()),
            other => panic!("{other} is not a command"),
        }
    }

    fn pod(&self, pod_ref: &ObjectRef) -> &Pod {
        &self.pods[self
            .models
            .iter()
            .position(|model| model.meta.name == pod_ref.name)
            .unwrap()]
    }

    /// Plans the removal of the last member, and runs its steps.
    #[track_caller]
    pub(crate) fn remove_last(&mut self) {
        let request = self.request_for_last();
        let Removal {
            objections,
            before,
            after,
            ..
        } = self.with_answers(|answers| self.engine.removal(answers, &request));
        // Three pods leave two sentinels, which needs an override.
        assert!(
            objections.iter().all(|objection| objection.rule.allow()
                == Some(kubectl_stateful::model::Allow::Redundancy)),
            "{objections:?}"
        );
        self.run_steps(&before);
        self.delete_last_pod();
        self.run_steps(&after);
    }

    /// Plans the steps before the last member is stopped for a restart.
    pub(crate) fn steps_before_stop_of_last(&self) -> Vec<Step> {
        let plan = self.engine.restart.maintenance;
        let stop = StopRequest {
            member: self.request_for_last(),
            returns: Returns::Unchanged,
            is_failover: false,
        };
        self.with_answers(|answers| plan(answers, &stop).before)
    }

    fn request_for_last(&self) -> RemovalRequest<'_> {
        let container = |model: &PodModel| Some(model.containers[0].name.clone());
        let (last, remaining) = self.models.split_last().unwrap();
        RemovalRequest {
            removed_later: Vec::new(),
            throttle: None,
            workload: &self.workload,
            name: last.name(),
            container: container(last),
            remaining: remaining
                .iter()
                .map(|model| (model, container(model)))
                .collect(),
        }
    }

    /// Waits until a replica has lost the connection to its primary.
    #[track_caller]
    pub(crate) fn wait_until_disconnected(&self, ordinal: usize) {
        eventually("a replica without a connection", || {
            let receives =
                self.with_answers(|answers| answers.topology.members[ordinal].receiving.clone());
            if receives == Some(Known::Value(false)) {
                Ok(())
            } else {
                Err(format!("{receives:?}"))
            }
        });
    }

    /// Runs the command of a rejoin in a helper pod on the volume of the failed member, then starts
    /// the member again. Returns the output of the command.
    pub(crate) fn rejoin(&mut self, ordinal: usize, rejoin: &HelperTask) -> Result<String, String> {
        let outcome = self.run_helper(ordinal, rejoin);
        self.restart(ordinal);
        outcome
    }

    /// Kills a member, and runs a command in a helper pod on its volume.
    pub(crate) fn run_helper(
        &mut self,
        ordinal: usize,
        task: &HelperTask,
    ) -> Result<String, String> {
        self.pods[ordinal].kill();
        let input = task.input.as_ref().expect("an input");
        let input = run_with_retries(self.pod(&input.pod), &argv(&input.operation), "")?;
        let sleep = ["sleep", "infinity"].map(str::to_owned);
        let helper = self
            .fixture
            .pod(&self.node, ("helper", "10.0.0.9"), ordinal, &sleep);
        let write = format!("umask 077; cat >{HELPER_INPUT}");
        stdout_of(helper.run(&["sh", "-c", &write].map(str::to_owned), &input))?;
        result(
            &argv(&task.operation),
            // A clone of MySQL starts three servers.
            helper
                .spawn(&argv(&task.operation), 4 * COMMAND_TIMEOUT_SECONDS)
                .finish(""),
        )
        .map_err(|outcome| format!("{outcome:?}"))
    }
}

/// Returns the value of a command that succeeded.
pub(crate) fn result(argv: &[String], answer: Answer) -> Result<String, Outcome> {
    match Outcome::of(argv, answer) {
        Outcome::Done(value) => Ok(value),
        Outcome::Warned(warning) => Ok(format!("warning: {warning}")),
        other @ (Outcome::Again(_)
        | Outcome::More(_)
        | Outcome::Failed(_)
        | Outcome::Unknown(_)) => Err(other),
    }
}

/// Runs a command that changes something, and repeats it while it reports `again`. Returns its
/// value.
fn run_with_retries(pod: &Pod, argv: &[String], input: &str) -> Result<String, String> {
    let start = Instant::now();
    loop {
        match result(argv, pod.run(argv, &format!("{input}\n"))) {
            Err(Outcome::Again(_)) if start.elapsed() < TIMEOUT => {
                thread::sleep(Duration::from_millis(100));
            }
            result => return result.map_err(|outcome| format!("{outcome:?}")),
        }
    }
}

/// Returns the output of a command that succeeded.
pub(crate) fn stdout_of(answer: Answer) -> Result<String, String> {
    match answer {
        Answer::Ended {
            exit_code: 0,
            stdout,
            ..
        } => Ok(stdout),
        Answer::Ended {
            exit_code, stderr, ..
        } => Err(format!("exit code {exit_code}: {stderr}")),
        Answer::Failed(why) => Err(why),
    }
}

/// Plans a promotion again and again, until the engine has no objections.
#[track_caller]
fn without_objections<Details>(plan: impl Fn() -> Promotion<Details>) -> Promotion<Details> {
    eventually("a promotion without objections", || {
        let promotion = plan();
        if promotion.objections.is_empty() {
            Ok(promotion)
        } else {
            Err(format!("{:?}", promotion.objections))
        }
    })
}
