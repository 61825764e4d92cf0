//! Removes a broker: moves its partitions to other brokers and removes it from the controller quorum; unregisters it once its pod is
//! gone.

use std::collections::BTreeSet;

use super::answers::{Partition, ProbedPod, Voter, running_brokers};
use super::assignment::{self, Racks, count_racks};
use super::topology::{controllers, in_sync};
use crate::engine::operation::Parameter::{Json, Number, Word};
use crate::engine::operation::{Definition, operations};
use crate::engine::removal::{holds_if, none_remaining, one_per_run};
use crate::engine::script::change_argv;
use crate::engine::shortage::check_remaining_voters;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Known, Objection, Part, Rule, Verdict};
use crate::phrase::{bytes, count, few};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Operation, Process, Step, Timeout, Undo, When};

/// Moving large partitions takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// For a while after an election, commands are still sent to the previous leader.
const TIMEOUT: Timeout = Timeout::seconds(5 * 60);

/// Maximum length of a reassignment in bytes: it is passed as one command-line argument.
const MAX_PLAN_BYTES: usize = 100_000;

const SCRIPT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("tool.sh"), include_str!("change.sh"));

operations! {
    REASSIGN = "kafka.reassign" (Number, Json) => |args| change_argv(SCRIPT, &["reassign", args[0], args[1]]);
    REASSIGN_THROTTLED = "kafka.reassign-throttled" (Number, Json, Number)
        => |args| change_argv(SCRIPT, &["reassign", args[0], args[1], args[2]]);
    REMOVE_THROTTLE = "kafka.remove-throttle" (Number, Json) => |args| change_argv(SCRIPT, &["remove-throttle", args[0], args[1]]);
    REMOVE_CONTROLLER = "kafka.remove-controller" (Number, Word) => |args| change_argv(SCRIPT, &["remove-controller", args[0], args[1]]);
    ADD_CONTROLLER = "kafka.add-controller" (Number) => |args| change_argv(SCRIPT, &["add-controller", args[0]]);
    UNREGISTER = "kafka.unregister" (Number) => |args| change_argv(SCRIPT, &["unregister", args[0]]);
    /// The input of a command in a new pod that needs none.
    NO_INPUT = "kafka.no-input" () => |_| vec!["true".to_owned()];
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let removal = plan(&ProbedPod::all(answers.pods, answers.outputs), request).unwrap_or_else(|why| {
        let rule = "the cluster state must be known";
        Removal { objections: vec![Rule::NotRead.unknown(why).limit(rule)], ..Removal::default() }
    });
    Removal { supports_throttle: true, ..removal }
}

/// Plans a removal, or returns why the cluster state is unknown.
fn plan(probed_pods: &[ProbedPod<'_>], request: &RemovalRequest<'_>) -> Result<Removal, String> {
    let own = probed_pods.iter().find(|probed| probed.pod.meta.name == request.name.0).ok_or("pod not found")?;
    let own = own.server.as_ref().map_err(|why| format!("the broker ID of {} is unknown ({why})", request.name))?;
    if let Some(why) = own.hidden_topics() {
        return Err(format!("the partitions of {} are unknown: {why}", request.name));
    }
    let remaining = || probed_pods.iter().filter(|probed| request.remains(probed.pod));
    if remaining().any(|probed| probed.id().is_none()) {
        return Err("not all remaining servers report their ID".to_owned());
    }
    if own.partitions.is_some() && remaining().next().is_some() && remaining().all(|one| one.partitions().is_none()) {
        let rule = "controllers store no partitions, and serve no clients";
        let last = Rule::PrimaryKept.permanent("no broker would remain").limit(rule);
        return Ok(Removal { objections: vec![last], ..Removal::default() });
    }
    // Only a broker can reassign partitions.
    let can_send = |probed: &&ProbedPod<'_>| own.partitions.is_none() || probed.partitions().is_some();
    let reported = remaining().filter(can_send).find_map(|probed| Some((probed, probed.voters.as_ref().ok()?)));
    let (sender, voters) = reported.ok_or("no remaining server reports the cluster state")?;
    let (pod, container) = request.exec_target(&sender.pod.name()).ok_or("the container of the server is unknown")?;
    let admin = ClusterAdmin { pod, container, id: own.id, request };
    let mut removal = match &own.partitions {
        Some(own_view) => drain(&admin, probed_pods, own_view, sender.partitions().unwrap_or_default())?,
        None => Removal::default(),
    };
    if let Some(voter) = voters.iter().find(|voter| voter.id == own.id) {
        removal.objections.extend(controller_objections(voter, &controllers(voters, probed_pods), request));
        removal.before.push(admin.remove_controller(voter));
        removal.after.insert(0, admin.remove_rejoined_controller(voter));
    }
    Ok(removal)
}

/// Plans the removal of the server's broker. `own_view` are the partitions as that broker lists them.
fn drain(
    admin: &ClusterAdmin<'_>,
    probed_pods: &[ProbedPod<'_>],
    own_view: &[Partition<'_>],
    partitions: &[Partition<'_>],
) -> Result<Removal, String> {
    let request = admin.request;
    let unlisted =
        |one: &&Partition<'_>| one.is_on(admin.id) && !partitions.iter().any(|other| other.name() == one.name());
    if let Some(partition) = own_view.iter().find(unlisted) {
        return Err(format!("{} has {}, which the remaining brokers do not list", request.name, partition.name()));
    }
    let brokers = probed_pods.iter().filter(|probed| request.remains(probed.pod) && probed.partitions().is_some());
    let targets: Vec<u32> = brokers.filter_map(ProbedPod::id).collect();
    let servers = probed_pods.iter().flat_map(|probed| &probed.server);
    let racks: Racks<'_> = servers.filter_map(|server| Some((server.id, server.rack?))).collect();
    let mut objections = Vec::from_iter(under_replicated(partitions, &running_brokers(probed_pods)));
    let moved = assignment::drain_broker(admin.id, &targets, &racks, partitions).unwrap_or_else(|unmovable| {
        objections.push(too_few_brokers(&unmovable, targets.len()));
        Vec::new()
    });
    objections.extend(fewer_racks(&moved, &racks));
    let mut before = Vec::new();
    if !moved.is_empty() {
        let to = assignment::json(moved.iter().map(|(partition, replicas)| (*partition, replicas.as_slice())));
        let original = assignment::json(moved.iter().map(|(partition, _)| (*partition, partition.replicas.as_slice())));
        objections.extend((to.len() > MAX_PLAN_BYTES).then(|| too_many_partitions(moved.len())));
        let removed = probed_pods.iter().filter(|probed| !request.remains(probed.pod) && probed.partitions().is_some());
        objections.extend((removed.count() > 1).then(one_per_run));
        objections.extend(request.throttle.and_then(|_| already_throttled(partitions)));
        before = admin.with_throttle_removal(admin.reassign(moved.len(), &to, &original), &original);
    }
    Ok(Removal {
        objections,
        before,
        still_empty: Some(admin.is_empty()),
        rejoined_when: vec![admin.check("in-sync", "is in sync for all its partitions")],
        after: vec![admin.unregister()],
        bytes_to_move: (!moved.is_empty()).then(|| Known::unknown("the size of its partitions is unknown")),
        drains_data: true,
        ..Removal::default()
    })
}

/// Returns an objection if the replicas of partitions would be in fewer racks than now.
fn fewer_racks(moved: &[(&Partition<'_>, Vec<u32>)], racks: &Racks<'_>) -> Option<Objection> {
    let narrowed = moved.iter().filter(|(one, after)| count_racks(after, racks) < count_racks(&one.replicas, racks));
    let names: Vec<String> = narrowed.map(|(partition, _)| partition.name()).collect();
    (!names.is_empty()).then(|| {
        let measured = format!("{} would have replicas in fewer racks (broker.rack)", few(&names));
        Rule::Settings
            .permanent(measured)
            .limit("a partition must keep its number of racks")
            .hint("to accept this, move these partitions first with `kafka-reassign-partitions`")
    })
}

/// Returns an objection if partitions are under-replicated or already being reassigned.
fn under_replicated(partitions: &[Partition<'_>], is_up: &impl Fn(u32) -> bool) -> Option<Objection> {
    let is_unhealthy = |one: &&Partition<'_>| one.is_reassigning || in_sync(one, is_up).count() < one.replicas.len();
    let found: Vec<String> = partitions.iter().filter(is_unhealthy).map(Partition::name).collect();
    (!found.is_empty()).then(|| {
        let measured = format!("{} under-replicated or being reassigned", few(&found));
        Rule::MinReplicas.transient(measured).limit("all replicas of every partition must be in sync")
    })
}

fn throttled_topics(partitions: &[Partition<'_>]) -> Vec<String> {
    let topics: BTreeSet<&str> = partitions.iter().filter(|one| one.is_throttled).map(|one| one.topic).collect();
    topics.into_iter().map(crate::engine::answer::one_line).collect()
}

/// Returns an objection if another user has set a throttle: its rate would be overwritten, and then removed.
fn already_throttled(partitions: &[Partition<'_>]) -> Option<Objection> {
    let topics = throttled_topics(partitions);
    (!topics.is_empty()).then(|| {
        let measured = format!("the replication of {} is already throttled", few(&topics));
        Rule::Unsupported
            .permanent(measured)
            .limit("an existing throttle is not overwritten")
            .hint("remove it with `kafka-reassign-partitions --verify`, or omit --throttle")
    })
}

fn too_few_brokers(unmovable: &[String], left: usize) -> Objection {
    let rule = "each replica of a partition needs its own broker";
    Rule::CopyKept
        .permanent(format!("{} already on all {} that would remain", few(unmovable), count(left, "broker")))
        .limit(rule)
        .hint("reduce the number of replicas first: `kafka-reassign-partitions` with a shorter replica list")
}

fn too_many_partitions(number: usize) -> Objection {
    let rule = "the reassignment must fit into one command";
    Rule::Health
        .permanent(format!("{} to move", count(number, "partition")))
        .limit(rule)
        .hint("move most of them first with `kafka-reassign-partitions`")
}

/// Returns the objections against removing a controller from the quorum.
fn controller_objections(own: &Voter<'_>, voters: &Part, request: &RemovalRequest<'_>) -> Vec<Objection> {
    if own.is_static() {
        let rule = "removing a controller needs a dynamic quorum (kraft.version 1)";
        let measured = "the controller quorum is static (controller.quorum.voters)";
        let fixed = Rule::QuorumKept.permanent(measured).limit(rule);
        return vec![fixed.hint("remove it from controller.quorum.voters on every server and restart them")];
    }
    let remaining = voters.without(|pod| request.removes(pod)).copies.len();
    if remaining == 0 {
        let rule = "only controllers can change the cluster metadata";
        return vec![Rule::PrimaryKept.permanent("no controller would remain").limit(rule)];
    }
    check_remaining_voters(voters, request)
}

/// Sends changes through a remaining broker.
struct ClusterAdmin<'a> {
    pod: ObjectRef,
    container: ContainerName,
    id: u32,
    request: &'a RemovalRequest<'a>,
}

impl ClusterAdmin<'_> {
    fn check(&self, code: &str, description: &str) -> Check {
        let params = [("pod", self.request.name.as_str()), ("id", &self.id.to_string())];
        Check::Engine(EngineCheck::new(code, &params, format!("{} {description}", self.request.name)))
    }

    fn is_empty(&self) -> Check {
        self.check("empty", "has no partitions")
    }

    fn operation(&self, definition: &Definition, arguments: &[&str]) -> Operation {
        let id = self.id.to_string();
        definition.with(&[&[id.as_str()], arguments].concat())
    }

    fn run(&self, definition: &Definition, arguments: &[&str], description: String) -> Effect {
        Effect::Poll {
            pod: self.pod.clone(),
            container: self.container.clone(),
            description,
            operation: self.operation(definition, arguments),
        }
    }

    /// Moves the broker's partitions to the remaining brokers.
    fn reassign(&self, number: usize, to: &str, original: &str) -> Step {
        let (name, partitions) = (&self.request.name, count(number, "partition"));
        let move_to = |plan: &str, description: String| match self.request.throttle {
            Some(rate) => {
                let description = format!("{description}, throttled to {}/s", bytes(rate));
                self.run(&REASSIGN_THROTTLED, &[plan, &rate.to_string()], description)
            }
            None => self.run(&REASSIGN, &[plan], description),
        };
        let move_back = move_to(original, format!("move {partitions} back to {name}"));
        let resynced = self.check("in-sync", "is in sync for all its partitions");
        let empty = self.is_empty();
        Step {
            when: When::Always,
            requires: vec![Check::SafeToRemove { pod: name.clone() }],
            effect: move_to(to, format!("move {partitions} of {name} to other brokers (kafka-reassign-partitions)")),
            applied_when: AppliedWhen::Observed(empty.clone()),
            ensures: vec![empty],
            undo: Undo::by(move_back, AppliedWhen::Idempotent, vec![resynced]),
            timeout: DRAIN_TIMEOUT,
        }
    }

    /// A throttle outlasts its reassignment, and slows down every replica that falls behind. It is removed after the reassignment, and by
    /// the undo of a step before it, because the partitions move back with the throttle, too.
    fn with_throttle_removal(&self, reassign: Step, plan: &str) -> Vec<Step> {
        if self.request.throttle.is_none() {
            return vec![reassign];
        }
        let params = [("pod", self.request.name.as_str()), ("id", &self.id.to_string())];
        let unthrottled = Check::Engine(EngineCheck::new("unthrottled", &params, "no topic is throttled"));
        let description = "remove the replication throttle (kafka-reassign-partitions --verify)";
        let remove = self.run(&REMOVE_THROTTLE, &[plan], description.to_owned());
        let step = |effect, undo| Step {
            when: When::Always,
            requires: Vec::new(),
            effect,
            applied_when: AppliedWhen::Idempotent,
            ensures: vec![unthrottled.clone()],
            undo,
            timeout: TIMEOUT,
        };
        let check = Effect::Wait { description: "check that no replication throttle is set".to_owned() };
        vec![
            step(check, Undo::by(remove.clone(), AppliedWhen::Idempotent, vec![unthrottled.clone()])),
            reassign,
            step(remove, Undo::NotNeeded { why: "the throttle is only needed while partitions move".to_owned() }),
        ]
    }

    /// Removes the server from the controller quorum. Only the server itself can add itself again, by then in another pod.
    fn remove_controller(&self, voter: &Voter<'_>) -> Step {
        let name = &self.request.name;
        let not_voter = self.check("not-voter", "is not in the controller quorum");
        let is_voter = self.check("voter", "is in the controller quorum again");
        let add_controller = Effect::PipeToNewPod {
            from: Process { pod: self.pod.clone(), container: self.container.clone(), operation: NO_INPUT.with(&[]) },
            member: name.clone(),
            container: self.request.container.clone().unwrap_or_else(|| self.container.clone()),
            description: format!("add {name} to the controller quorum again (add-controller)"),
            operation: self.operation(&ADD_CONTROLLER, &[]),
        };
        let description = format!("remove {name} from the controller quorum (kafka-metadata-quorum remove-controller)");
        let effect = self.run(&REMOVE_CONTROLLER, &[voter.directory], description);
        let undo = Undo::by(add_controller, AppliedWhen::Observed(is_voter.clone()), vec![is_voter]);
        // Other controllers may have failed during the drain.
        Step {
            requires: vec![Check::SafeToRemove { pod: name.clone() }],
            ..Step::observed(effect, not_voter, undo, TIMEOUT)
        }
    }

    /// With `controller.quorum.auto.join.enable`, a removed controller adds itself again until its pod is deleted.
    fn remove_rejoined_controller(&self, voter: &Voter<'_>) -> Step {
        let description = format!("make sure that {} has not rejoined the controller quorum", self.request.name);
        Step {
            when: When::UnlessApplied,
            requires: Vec::new(),
            effect: self.run(&REMOVE_CONTROLLER, &[voter.directory], description),
            undo: Undo::NotNeeded { why: "it only repeats an earlier step".to_owned() },
            ..self.remove_controller(voter)
        }
    }

    /// Unregisters the broker. A broker registers itself when it starts.
    fn unregister(&self) -> Step {
        Step {
            when: When::Always,
            requires: Vec::new(),
            effect: self.run(&UNREGISTER, &[], format!("unregister {} (kafka-cluster unregister)", self.request.name)),
            applied_when: AppliedWhen::Idempotent,
            ensures: vec![self.is_empty()],
            undo: Undo::NotNeeded { why: "it registers itself when it starts".to_owned() },
            timeout: TIMEOUT,
        }
    }
}

/// Evaluates the checks of a removal by the output of the other brokers. Missing information counts as "not yet".
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let pod = check.param("pod");
    let Ok(id) = check.param("id").parse::<u32>() else { return Verdict::broken("invalid broker ID") };
    let mut others = probed_pods.iter().filter(|probed| probed.pod.meta.name != pod);
    let verdict = match check.code.as_str() {
        "empty" => others.find_map(ProbedPod::partitions).map(|partitions| {
            let moving = partitions.iter().filter(|one| one.is_reassigning).count();
            let why = || format!("{} still being reassigned", count(moving, "partition"));
            let left = partitions.iter().filter(|one| one.is_on(id)).count();
            none_remaining(left, "partition", &format!("still on {pod}")).and(holds_if(moving == 0, why))
        }),
        "in-sync" => others.find_map(ProbedPod::partitions).map(|partitions| {
            let is_out_of_sync =
                |one: &&Partition<'_>| one.is_on(id) && (one.is_reassigning || !one.in_sync.contains(&id));
            none_remaining(
                partitions.iter().filter(is_out_of_sync).count(),
                "partition",
                &format!("not in sync on {pod} yet"),
            )
        }),
        "unthrottled" => others.find_map(ProbedPod::partitions).map(|partitions| {
            let topics = throttled_topics(partitions);
            holds_if(topics.is_empty(), || format!("the replication of {} is throttled", few(&topics)))
        }),
        code @ ("not-voter" | "voter") => others.find_map(|probed| probed.voters.as_ref().ok()).map(|voters| {
            let votes = voters.iter().any(|voter| voter.id == id);
            let why = if votes { "is still in the controller quorum" } else { "is not in the controller quorum yet" };
            if votes == (code == "voter") { Verdict::Holds } else { Verdict::not_yet(format!("{pod} {why}")) }
        }),
        other => return Verdict::broken(format!("Kafka has no check named {other}")),
    };
    verdict.unwrap_or_else(|| Verdict::unknown("no other broker reports the cluster state"))
}
