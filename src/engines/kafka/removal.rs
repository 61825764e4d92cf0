//! Removes a broker: moves its partitions to other brokers and removes it from the controller
//! quorum; unregisters it once its pod is gone.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::answers::{self, Partition, ProbedPod, ProbedPods, Voter, read_pods, running_brokers};
use super::assignment::{self, Racks, count_racks};
use super::topology::{controllers, in_sync};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::{Json, Number, Optional, Text, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::removal::{
    ClusterAdmin, none_remaining, observed_undo, one_per_run, passes_if,
};
use crate::engine_api::script::change_argv;
use crate::engine_api::shortage::check_remaining_voters;
use crate::engine_api::{Lookup, ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Objection, Part, PodName, Rule, Verdict};
use crate::phrase::{bytes, count, few};
use crate::plan::{AppliedWhen, Check, Effect, Operation, Step, Timeout, Undo, When};

/// Moving large partitions takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// For a while after an election, commands are still sent to the previous leader.
const TIMEOUT: Timeout = Timeout::seconds(5 * 60);

/// The size of an assignment that a journal can store, in bytes: about 1,200 partitions.
const MAX_PLAN_BYTES: usize = 100_000;

const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("tool.sh"),
    include_str!("change.sh")
);

operations! {
    /// The broker, the throttle, and the other brokers with their racks. It only lists the
    /// partitions: [`lookup`] makes a `REASSIGN` of it.
    DRAIN = "kafka.drain" (Number, Optional(&Number)) [Number, Optional(&Text)]
        => |args| change_argv(SCRIPT, &["describe", args[0]]);
    REASSIGN = "kafka.reassign" (Number, Json, Optional(&Number))
        => |args| change_argv(SCRIPT, &[&["reassign"], args].concat());
    /// It only lists the partitions: [`lookup`] makes a `REMOVE_THROTTLE` of it.
    UNTHROTTLE = "kafka.unthrottle" (Number) => |args| change_argv(SCRIPT, &["describe", args[0]]);
    REMOVE_THROTTLE = "kafka.remove-throttle" (Number, Json)
        => |args| change_argv(SCRIPT, &["remove-throttle", args[0], args[1]]);
    REMOVE_CONTROLLER = "kafka.remove-controller" (Number, Word)
        => |args| change_argv(SCRIPT, &["remove-controller", args[0], args[1]]);
    ADD_CONTROLLER = "kafka.add-controller" (Number)
        => |args| change_argv(SCRIPT, &["add-controller", args[0]]);
    UNREGISTER = "kafka.unregister" (Number)
        => |args| change_argv(SCRIPT, &["unregister", args[0]]);
    /// The input of a command in a new pod that needs none.
    NO_INPUT = "kafka.no-input" () => |_| vec!["true".to_owned()];
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let removal = plan(&read_pods(answers.pods, answers.outputs), request).unwrap_or_else(|why| {
        let rule = "the cluster state must be known";
        Removal::refused(vec![Rule::NotRead.unknown(why).requirement(rule)])
    });
    Removal {
        supports_throttle: true,
        ..removal
    }
}

/// Plans a removal, or returns why the cluster state is unknown.
fn plan(probed_pods: &ProbedPods<'_>, request: &RemovalRequest<'_>) -> Result<Removal, String> {
    let own = probed_pods
        .named(request.name.as_str())
        .ok_or("pod not found")?;
    let own = own
        .server
        .as_ref()
        .map_err(|why| format!("the broker ID of {} is unknown ({why})", request.name))?;
    if let Some(why) = own.hidden_topics() {
        return Err(format!(
            "the partitions of {} are unknown: {why}",
            request.name
        ));
    }
    let remaining = || {
        probed_pods
            .iter()
            .filter(|probed| request.remains(probed.pod))
    };
    if remaining().any(|probed| probed.id().is_none()) {
        return Err("not all remaining servers report their ID".to_owned());
    }
    if own.partitions.is_some()
        && remaining().next().is_some()
        && remaining().all(|one| one.partitions().is_none())
    {
        let rule = "controllers store no partitions, and serve no clients";
        let last = Rule::PrimaryKept
            .permanent("no broker would remain")
            .requirement(rule);
        return Ok(Removal::refused(vec![last]));
    }
    // Only a broker can reassign partitions.
    let can_send =
        |probed: &&ProbedPod<'_>| own.partitions.is_none() || probed.partitions().is_some();
    let reported = remaining()
        .filter(can_send)
        .filter_map(|probed| Some((probed, probed.details.voters.as_ref().ok()?)))
        .min_by_key(|(probed, _)| !probed.server().is_some_and(|server| server.has_room));
    let (sender, voters) = reported.ok_or("no remaining server reports the cluster state")?;
    let via = request
        .remaining_server(&sender.pod.name())
        .ok_or("the container of the server is unknown")?;
    let admin = ClusterAdmin {
        via,
        name: request.name.as_str(),
        id: own.id.to_string(),
    };
    let mut removal = match &own.partitions {
        Some(own_view) => {
            let partitions = sender.partitions().unwrap_or_default();
            check_all_listed(request, own.id, own_view, partitions)?;
            drain(&admin, request, own.id, probed_pods, partitions)
        }
        None => Removal::default(),
    };
    if let Some(voter) = voters.iter().find(|voter| voter.id == own.id) {
        removal.objections.extend(controller_objections(
            voter,
            &controllers(voters, probed_pods),
            request,
        ));
        // Other controllers may have failed during the drain.
        removal
            .before
            .push(request.when_safe(remove_controller(&admin, request, voter)));
        removal
            .after
            .insert(0, remove_rejoined_controller(&admin, voter));
    }
    Ok(removal)
}

/// Fails if the broker `id` lists a partition of its own that the remaining brokers do not.
fn check_all_listed(
    request: &RemovalRequest<'_>,
    id: u32,
    own_view: &[Partition<'_>],
    partitions: &[Partition<'_>],
) -> Result<(), String> {
    let listed: BTreeSet<_> = partitions.iter().map(Partition::key).collect();
    let unlisted = |one: &&Partition<'_>| one.is_on(id) && !listed.contains(&one.key());
    own_view.iter().find(unlisted).map_or(Ok(()), |partition| {
        Err(format!(
            "{} has {}, which the remaining brokers do not list",
            request.name,
            partition.name()
        ))
    })
}

/// Plans the removal of the broker `id`.
fn drain(
    admin: &ClusterAdmin<'_>,
    request: &RemovalRequest<'_>,
    id: u32,
    probed_pods: &ProbedPods<'_>,
    partitions: &[Partition<'_>],
) -> Removal {
    let brokers = probed_pods
        .iter()
        .filter(|probed| request.remains(probed.pod) && probed.partitions().is_some());
    let targets: Vec<u32> = brokers.filter_map(ProbedPod::id).collect();
    let servers = probed_pods.iter().flat_map(|probed| &probed.server);
    let racks: Racks<'_> = servers
        .filter_map(|server| Some((server.id, server.rack?)))
        .collect();
    let mut objections =
        Vec::from_iter(under_replicated(partitions, &running_brokers(probed_pods)));
    let moved =
        assignment::drain_broker(id, &targets, &racks, partitions).unwrap_or_else(|unmovable| {
            objections.push(too_few_brokers(&unmovable, targets.len()));
            Vec::new()
        });
    objections.extend(fewer_racks(&moved, &racks));
    objections.extend(request.throttle.and_then(|_| already_throttled(partitions)));
    let original = assignment::json(
        moved
            .iter()
            .map(|(partition, _)| (*partition, partition.replicas.as_slice())),
    );
    let original = Some(original.as_str()).filter(|json| json.len() <= MAX_PLAN_BYTES);
    let removed = probed_pods
        .iter()
        .filter(|probed| !request.remains(probed.pod) && probed.partitions().is_some());
    if !moved.is_empty() && removed.count() > 1 {
        objections.push(one_per_run());
    }

    let shares = shares(id, &moved, probed_pods);
    // Even a broker that is empty now may have partitions when the steps run.
    let [first, late, last] = reassign(admin, request.throttle, &targets, &racks, original);
    let mut before = vec![request.when_safe(first), late];
    if request.throttle.is_some() {
        before = with_throttle_removal(admin, before);
    }
    Removal {
        objections,
        before,
        still_empty: Some(admin.check(BrokerState::Dispensable, "has no partition that needs it")),
        rejoined_when: vec![is_in_sync(admin)],
        after: vec![unregister(admin), last],
        bytes_to_move: (!moved.is_empty()).then(|| match &shares {
            Some(shares) => {
                Known::Value(shares.values().fold(0, |sum, one| one.saturating_add(sum)))
            }
            None => Known::unknown("the size of its partitions is unknown"),
        }),
        shares,
        drains_data: true,
        ..Removal::default()
    }
}

/// The bytes that each pod gets with the partitions of the broker `id`; `None` if a size is
/// unknown.
fn shares(
    id: u32,
    moved: &[(&Partition<'_>, Vec<u32>)],
    probed_pods: &ProbedPods<'_>,
) -> Option<BTreeMap<PodName, u64>> {
    let broker = |id| probed_pods.iter().find(|probed| probed.id() == Some(id));
    let source = broker(id)?.server()?;
    let mut shares = BTreeMap::new();
    for (partition, after) in moved {
        let target = after.iter().find(|one| !partition.is_on(**one))?;
        let share: &mut u64 = shares.entry(broker(*target)?.pod.name()).or_default();
        *share = share.saturating_add(source.size_of(partition)?);
    }
    Some(shares)
}

/// Returns an objection if the replicas of partitions would be in fewer racks than now.
fn fewer_racks(moved: &[(&Partition<'_>, Vec<u32>)], racks: &Racks<'_>) -> Option<Objection> {
    let narrowed = moved
        .iter()
        .filter(|(one, after)| count_racks(after, racks) < count_racks(&one.replicas, racks));
    let names: Vec<String> = narrowed.map(|(partition, _)| partition.name()).collect();
    (!names.is_empty()).then(|| {
        let reason = format!(
            "{} would have replicas in fewer racks (broker.rack)",
            few(&names)
        );
        Rule::Settings
            .permanent(reason)
            .requirement("a partition must keep its number of racks")
            .fix("to accept this, move these partitions first with `kafka-reassign-partitions`")
    })
}

/// Returns an objection if partitions are under-replicated or already being reassigned.
fn under_replicated(
    partitions: &[Partition<'_>],
    is_up: &impl Fn(u32) -> bool,
) -> Option<Objection> {
    let is_unhealthy = |one: &&Partition<'_>| {
        one.is_reassigning || in_sync(one, is_up).count() < one.replicas.len()
    };
    let found: Vec<String> = partitions
        .iter()
        .filter(is_unhealthy)
        .map(Partition::name)
        .collect();
    (!found.is_empty()).then(|| {
        let reason = format!("{} under-replicated or being reassigned", few(&found));
        Rule::MinReplicas
            .transient(reason)
            .requirement("all replicas of every partition must be in sync")
    })
}

fn throttled_topics(partitions: &[Partition<'_>]) -> Vec<String> {
    let topics: BTreeSet<&str> = partitions
        .iter()
        .filter(|one| one.is_throttled)
        .map(|one| one.topic)
        .collect();
    topics
        .into_iter()
        .map(crate::engine_api::answer::identifier)
        .collect()
}

/// Returns an objection if another user has set a throttle: its rate would be overwritten, and then
/// removed.
fn already_throttled(partitions: &[Partition<'_>]) -> Option<Objection> {
    let topics = throttled_topics(partitions);
    (!topics.is_empty()).then(|| {
        let reason = format!("the replication of {} is already throttled", few(&topics));
        Rule::Unsupported
            .permanent(reason)
            .requirement("an existing throttle is not overwritten")
            .fix("remove it with `kafka-reassign-partitions --verify`, or omit --throttle")
    })
}

fn too_few_brokers(unmovable: &[String], left: usize) -> Objection {
    let rule = "each replica of a partition needs its own broker";
    Rule::CopyKept
        .permanent(format!(
            "{} already on all {} that would remain",
            few(unmovable),
            count(left, "broker")
        ))
        .requirement(rule)
        .fix(
            "reduce the number of replicas first: `kafka-reassign-partitions` with a shorter \
             replica list",
        )
}

/// Returns the objections against removing a controller from the quorum.
fn controller_objections(
    own: &Voter<'_>,
    voters: &Part,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    if own.is_static() {
        let rule = "removing a controller needs a dynamic quorum (kraft.version 1)";
        let reason = "the controller quorum is static (controller.quorum.voters)";
        let fixed = Rule::QuorumKept.permanent(reason).requirement(rule);
        return vec![
            fixed.fix("remove it from controller.quorum.voters on every server and restart them"),
        ];
    }
    let remaining = voters.without(|pod| request.removes(pod)).copies.len();
    if remaining == 0 {
        let rule = "only controllers can change the cluster metadata";
        return vec![
            Rule::PrimaryKept
                .permanent("no controller would remain")
                .requirement(rule),
        ];
    }
    check_remaining_voters(voters, request)
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(BrokerState::Empty, "has no partitions")
}

fn is_in_sync(admin: &ClusterAdmin<'_>) -> Check {
    admin.check(BrokerState::InSync, "is in sync for all its partitions")
}

/// Moves the broker's partitions to the `targets`. The undo restores the `original` assignment, if
/// the journal has room for it.
///
/// Kafka places new topics on this broker until it is unregistered. A second step moves those that
/// came during the first, which can take hours. A third, for the end of the run, replaces the
/// broker in those of the last seconds.
fn reassign(
    admin: &ClusterAdmin<'_>,
    throttle: Option<u64>,
    targets: &[u32],
    racks: &Racks<'_>,
    original: Option<&str>,
) -> [Step; 3] {
    let name = admin.name;
    let (rate, limit) = match throttle {
        Some(rate) => (
            rate.to_string(),
            format!(", throttled to {}/s", bytes(rate)),
        ),
        None => (String::new(), String::new()),
    };
    let drain = |rate: &str| {
        let mut operation = admin.operation(&DRAIN, &[rate]);
        for target in targets {
            let rack = racks.get(target).copied().unwrap_or_default();
            operation
                .arguments
                .extend([target.to_string(), rack.to_owned()]);
        }
        operation
    };

    let move_away = admin.via.poll(
        format!(
            "move the partitions of {name} to other brokers (kafka-reassign-partitions){limit}"
        ),
        drain(&rate),
    );
    let undo = match original {
        Some(original) => {
            let move_back = admin.via.poll(
                format!("move the partitions back to {name}{limit}"),
                admin.operation(&REASSIGN, &[original, &rate]),
            );
            Undo::by(move_back, AppliedWhen::Idempotent, vec![is_in_sync(admin)])
        }
        None => Undo::not_needed("so many partitions stay on their new brokers"),
    };
    // A wait for an empty broker would not end if a topic is created after the listing.
    let one_pass = |effect, undo| Step {
        ensures: vec![admin.check(BrokerState::Settled, "has no partition that is moving")],
        when: When::UnlessApplied,
        ..Step::observed(effect, is_empty(admin), undo, DRAIN_TIMEOUT)
    };
    let first = one_pass(move_away, undo);

    let undo = Undo::not_needed("new partitions may be on any broker");
    let move_late = admin.via.poll(
        format!("move any partitions that were created on {name} meanwhile"),
        drain(&rate),
    );
    let late = one_pass(move_late, undo.clone());

    let replace = admin.via.poll(
        format!("replace {name} in any partitions that were created while it stopped"),
        drain(""),
    );
    let last = Step {
        when: When::UnlessApplied,
        ..Step::observed(replace, is_empty(admin), undo, DRAIN_TIMEOUT)
    };
    [first, late, last]
}

/// Clients create and delete topics at any time, so a step lists the partitions when it runs.
pub(super) fn lookup(operation: &Operation) -> Option<Lookup> {
    let complete = match operation.name.as_str() {
        name if name == DRAIN.name => with_assignment,
        name if name == UNTHROTTLE.name => with_throttled_topics,
        _ => return None,
    };
    Some(Lookup {
        query: operation.clone(),
        complete,
    })
}

/// Restores the lines of the output of `describe` in `change.sh`.
fn lines_of(output: &str) -> String {
    output.replace('\u{1e}', "\n")
}

fn with_assignment(drain: &Operation, output: &str) -> Result<Operation, String> {
    let parse = |id: &String| id.parse::<u32>().map_err(|_| "invalid broker ID");
    let [broker, rate, remaining @ ..] = &drain.arguments[..] else {
        return Err("too few arguments".to_owned());
    };
    let id = parse(broker)?;
    let mut targets = Vec::new();
    let mut racks = Racks::new();
    for [target, rack] in remaining.as_chunks().0 {
        targets.push(parse(target)?);
        if !rack.is_empty() {
            racks.insert(parse(target)?, rack);
        }
    }

    // A partition that is moving lists both its old and its new replicas.
    let text = lines_of(output);
    let partitions = answers::partitions(&text)?;
    let moving = count_moving(&partitions, id);
    if moving > 0 {
        return Err(format!(
            "{} still being reassigned",
            count(moving, "partition")
        ));
    }

    let moved = assignment::drain_broker(id, &targets, &racks, &partitions)
        .map_err(|unmovable| too_few_brokers(&unmovable, targets.len()).reason)?;
    let json = assignment::json(
        moved
            .iter()
            .map(|(partition, replicas)| (*partition, replicas.as_slice())),
    );
    Ok(REASSIGN.with(&[broker, &json, rate]))
}

/// The tool removes the throttles of all brokers, and of the topics that it is given: at least one.
fn with_throttled_topics(unthrottle: &Operation, output: &str) -> Result<Operation, String> {
    let broker = unthrottle.arguments.first().ok_or("too few arguments")?;
    let text = lines_of(output);
    let mut partitions = answers::partitions(&text)?;
    if partitions.iter().any(|partition| partition.is_throttled) {
        partitions.retain(|partition| partition.is_throttled);
    } else {
        partitions.truncate(1);
    }
    if partitions.iter().any(|partition| partition.is_reassigning) {
        return Err("partitions are still being reassigned".to_owned());
    }
    partitions.dedup_by_key(|partition| partition.topic);
    let json = assignment::json(
        partitions
            .iter()
            .map(|partition| (partition, partition.replicas.as_slice())),
    );
    Ok(REMOVE_THROTTLE.with(&[broker, &json]))
}

fn count_moving(partitions: &[Partition<'_>], id: u32) -> usize {
    let own = partitions.iter().filter(|partition| partition.is_on(id));
    own.filter(|partition| partition.is_reassigning).count()
}

/// A throttle outlasts its reassignment, and slows down every replica that falls behind. It is
/// removed after the reassignment, and by the undo of a step before it, because the partitions move
/// back with the throttle, too.
fn with_throttle_removal(admin: &ClusterAdmin<'_>, reassignment: Vec<Step>) -> Vec<Step> {
    let unthrottled =
        WithId::new(&admin.id, BrokerState::Unthrottled).of(admin.name, "no topic is throttled");
    let description = "remove the replication throttle (kafka-reassign-partitions --verify)";
    let remove = admin
        .via
        .poll(description, admin.operation(&UNTHROTTLE, &[]));
    let step = |effect, undo| Step {
        ensures: vec![unthrottled.clone()],
        ..Step::idempotent(effect, undo, TIMEOUT)
    };
    let check = Effect::Wait {
        description: "check that no replication throttle is set".to_owned(),
    };
    let undo = Undo::by(
        remove.clone(),
        AppliedWhen::Idempotent,
        vec![unthrottled.clone()],
    );
    let mut steps = vec![step(check, undo)];
    steps.extend(reassignment);
    let undo = Undo::not_needed("the throttle is only needed while partitions move");
    steps.push(step(remove, undo));
    steps
}

/// Removes the server from the controller quorum. Only the server itself can add itself again, by
/// then in another pod.
fn remove_controller(
    admin: &ClusterAdmin<'_>,
    request: &RemovalRequest<'_>,
    voter: &Voter<'_>,
) -> Step {
    let name = &request.name;
    let add_controller = Effect::PipeToNewPod {
        from: admin.via.process(NO_INPUT.with(&[])),
        member: name.clone(),
        container: request
            .container
            .clone()
            .unwrap_or_else(|| admin.via.container.clone()),
        description: format!("add {name} to the controller quorum again (add-controller)"),
        operation: admin.operation(&ADD_CONTROLLER, &[]),
    };
    let undo = observed_undo(
        add_controller,
        admin.check(BrokerState::Voter, "is in the controller quorum again"),
    );
    let description = format!(
        "remove {name} from the controller quorum (kafka-metadata-quorum remove-controller)"
    );
    remove_vote(admin, voter, description, undo)
}

/// With `controller.quorum.auto.join.enable`, a removed controller adds itself again until its pod
/// is deleted.
fn remove_rejoined_controller(admin: &ClusterAdmin<'_>, voter: &Voter<'_>) -> Step {
    let description = format!(
        "make sure that {} has not rejoined the controller quorum",
        admin.name
    );
    let undo = Undo::not_needed("it only repeats an earlier step");
    Step {
        when: When::UnlessApplied,
        ..remove_vote(admin, voter, description, undo)
    }
}

fn remove_vote(
    admin: &ClusterAdmin<'_>,
    voter: &Voter<'_>,
    description: String,
    undo: Undo,
) -> Step {
    let effect = admin.via.poll(
        description,
        admin.operation(&REMOVE_CONTROLLER, &[voter.directory]),
    );
    Step::observed(
        effect,
        admin.check(BrokerState::NotVoter, "is not in the controller quorum"),
        undo,
        TIMEOUT,
    )
}

/// Unregisters the broker. A broker registers itself when it starts.
fn unregister(admin: &ClusterAdmin<'_>) -> Step {
    let description = format!("unregister {} (kafka-cluster unregister)", admin.name);
    let effect = admin
        .via
        .poll(description, admin.operation(&UNREGISTER, &[]));
    let undo = Undo::not_needed("it registers itself when it starts");
    Step::idempotent(effect, undo, TIMEOUT)
}

/// The checks of a removal. They are judged by the output of the other brokers.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum BrokerState {
    Empty,
    /// Each of its partitions can get a new replica from another broker.
    Dispensable,
    Settled,
    InSync,
    Unthrottled,
    NotVoter,
    Voter,
}

impl Condition for WithId<BrokerState> {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let Ok(id) = self.id.parse::<u32>() else {
            return Verdict::broken("invalid broker ID");
        };
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let partitions = probed_pods.except(pod).find_map(ProbedPod::partitions);
        let voters = probed_pods
            .except(pod)
            .find_map(|probed| probed.details.voters.as_ref().ok());
        let is_voter = voters.map(|voters| voters.iter().any(|voter| voter.id == id));
        let verdict = match self.condition {
            BrokerState::Empty => partitions.map(|partitions| {
                let moving = partitions.iter().filter(|one| one.is_reassigning).count();
                let why = || format!("{} still being reassigned", count(moving, "partition"));
                let left = partitions.iter().filter(|one| one.is_on(id)).count();
                none_remaining(left, "partition", &format!("still on {pod}"))
                    .and(passes_if(moving == 0, why))
            }),
            BrokerState::Dispensable => partitions.map(|partitions| {
                let others = probed_pods.except(pod).filter_map(ProbedPod::partitions);
                let other_brokers = others.count();
                let needs_it = |one: &&Partition<'_>| {
                    one.in_sync.iter().all(|replica| *replica == id)
                        || one.replicas.len() > other_brokers
                };
                let own = partitions.iter().filter(|one| one.is_on(id));
                let left = own.filter(needs_it).count();
                none_remaining(left, "partition", &format!("still on {pod}"))
            }),
            BrokerState::Settled => partitions.map(|partitions| {
                none_remaining(
                    count_moving(partitions, id),
                    "partition",
                    &format!("still on {pod}"),
                )
            }),
            BrokerState::InSync => partitions.map(|partitions| {
                let own = partitions.iter().filter(|one| one.is_on(id));
                let left = own
                    .filter(|one| one.is_reassigning || !one.in_sync.contains(&id))
                    .count();
                none_remaining(left, "partition", &format!("not in sync on {pod} yet"))
            }),
            BrokerState::Unthrottled => partitions.map(throttled_topics).map(|topics| {
                passes_if(topics.is_empty(), || {
                    format!("the replication of {} is throttled", few(&topics))
                })
            }),
            BrokerState::NotVoter => is_voter.map(|is_voter| {
                passes_if(!is_voter, || {
                    format!("{pod} is still in the controller quorum")
                })
            }),
            BrokerState::Voter => is_voter.map(|is_voter| {
                passes_if(is_voter, || {
                    format!("{pod} is not in the controller quorum yet")
                })
            }),
        };
        verdict.unwrap_or_else(|| Verdict::unknown("no other broker reports the cluster state"))
    }
}
