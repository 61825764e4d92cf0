//! Removal of a member: the types and checks that engines share.

use super::MemberServer;
use super::condition::{Condition, WithId};
use super::operation::Definition;
use super::probed::{self, ProbedPods};
use super::voting_group::VoterRemoval;
use crate::model::{
    self, ContainerName, Known, Measure, Objection, ObjectionKind, Pod, PodName, ProbeOutput, Rule,
    Topology, Verdict, Workload,
};
use crate::phrase::count;
use crate::plan::{AppliedWhen, Check, Effect, Operation, SafeTo, Step, Undo};

/// The output of the probes, as text and parsed.
pub struct ProbeAnswers<'a> {
    /// The pods, in the order of ordinals.
    pub pods: &'a [&'a Pod],
    /// The output of their probes.
    pub outputs: &'a [&'a ProbeOutput],
    /// The state that the engine parsed from it.
    pub topology: &'a Topology,
}

impl<'a> ProbeAnswers<'a> {
    /// See [`probed::parse`].
    pub(crate) fn parse<S>(
        &self,
        read: impl Fn(&[&'a ProbeOutput], &Pod) -> Result<S, String>,
    ) -> ProbedPods<'a, S> {
        probed::parse(self.pods, self.outputs, read)
    }
}

/// How an engine removes a member.
pub(crate) enum RemovalMethod {
    /// The user removes it with the commands in this hint. Until then,
    /// [`Member::is_removed`](model::Member::is_removed) refuses.
    Manual(&'static str),
    /// One command removes it from the voters, after its pod is deleted.
    Voter(VoterRemoval),
    /// This function plans the steps.
    Steps(fn(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> Removal),
}

/// The removal of a member.
#[derive(Clone)]
pub struct RemovalRequest<'a> {
    pub workload: &'a Workload,
    /// The pod to be removed.
    pub name: PodName,
    /// The container in which to run its commands, if known.
    pub container: Option<ContainerName>,
    /// The remaining pods, each with the container in which to run commands, if known.
    pub remaining: Vec<(&'a Pod, Option<ContainerName>)>,
    /// Those of the `remaining` members that the same plan removes afterwards.
    pub removed_later: Vec<PodName>,
    /// The limit for moving its data to the remaining members, in bytes per second.
    pub throttle: Option<u64>,
}

impl RemovalRequest<'_> {
    /// Refuses the removal because the member's state in the cluster is unknown.
    pub fn refuse_unknown(&self, why: &str, rule: &str) -> Removal {
        let reason = format!(
            "the state of {} in the cluster is unknown ({why})",
            self.name
        );
        Removal::refused(vec![Rule::NotRead.unknown(reason).requirement(rule)])
    }

    /// Whether a pod remains. Several may be removed, one after another.
    pub fn remains(&self, pod: &Pod) -> bool {
        self.remaining
            .iter()
            .any(|(one, _)| one.meta.uid == pod.meta.uid)
    }

    /// Whether the member of a pod is removed: now, or later in the same plan.
    pub fn removes(&self, pod: &PodName) -> bool {
        !self.remaining.iter().any(|(one, _)| one.meta.name == pod.0)
    }

    /// Returns any remaining pod in which a command can run.
    pub(crate) fn any_remaining_server(&self) -> Option<MemberServer> {
        self.remaining
            .iter()
            .find_map(|(pod, _)| self.remaining_server(&pod.name()))
    }

    /// Returns a remaining pod, if a command can run in it.
    pub(crate) fn remaining_server(&self, pod: &PodName) -> Option<MemberServer> {
        let (pod, container) = self
            .remaining
            .iter()
            .find(|(one, _)| one.meta.name == pod.0)?;
        Some(MemberServer::in_container(pod, container.clone()?))
    }

    /// Returns the pod to be removed, if a command can run in it.
    pub(crate) fn own_server(&self, pod: &Pod) -> Option<MemberServer> {
        Some(MemberServer::in_container(pod, self.container.clone()?))
    }

    /// Prepares the removal of the member with this ID through any remaining pod.
    pub(crate) fn admin(&self, id: &str) -> Option<ClusterAdmin<'_>> {
        Some(ClusterAdmin {
            via: self.any_remaining_server()?,
            name: self.name.as_str(),
            id: id.to_owned(),
        })
    }

    /// Makes a step start only while the member is still safe to remove.
    pub(crate) fn when_safe(&self, mut step: Step) -> Step {
        step.requires
            .push(Check::Safe(SafeTo::Remove(self.name.clone())));
        step
    }
}

/// Takes a member out of its cluster with commands in a remaining pod.
pub(crate) struct ClusterAdmin<'a> {
    pub(crate) via: MemberServer,
    /// The pod to be removed.
    pub(crate) name: &'a str,
    /// What the cluster calls its member.
    pub(crate) id: String,
}

impl ClusterAdmin<'_> {
    /// Builds a check of the member; `predicate` follows the name of its pod.
    pub(crate) fn check<C>(&self, condition: C, predicate: &str) -> Check
    where
        WithId<C>: Condition,
    {
        WithId::new(&self.id, condition).of(self.name, format!("{} {predicate}", self.name))
    }

    /// Builds an operation whose first argument is the member.
    pub(crate) fn operation(&self, definition: &Definition, more: &[&str]) -> Operation {
        definition.with(&[&[self.id.as_str()], more].concat())
    }
}

/// An undo that is done when `done` passes, like [`Step::observed`].
pub(crate) fn observed_undo(effect: Effect, done: Check) -> Undo {
    Undo::by(effect, AppliedWhen::Observed(done.clone()), vec![done])
}

/// An engine's part of a removal plan.
#[derive(Clone, Debug, Default)]
pub struct Removal {
    /// Reasons not to remove it.
    pub objections: Vec<Objection>,
    /// A consequence that the plan must name.
    pub note: Option<String>,
    /// Steps while it is still running.
    pub before: Vec<Step>,
    /// Checks, right before the pod is deleted, that a drained member has got no data that
    /// depends on it.
    pub still_empty: Option<Check>,
    /// Additional checks after its pod is deleted.
    pub removed_when: Vec<Check>,
    /// Additional checks once its pod exists again, if the removal is undone.
    pub rejoined_when: Vec<Check>,
    /// If set, why its template may not make it join again. The removal then has no undo.
    pub rejoin_risk: Option<String>,
    /// Steps after its pod is deleted.
    pub after: Vec<Step>,
    /// The amount of data that moves to the remaining members, in bytes; `None` if none does.
    pub bytes_to_move: Option<Known<u64>>,
    /// How many of those bytes each remaining member gets, if the plan decides that.
    pub shares: Option<std::collections::BTreeMap<PodName, u64>>,
    /// Whether the member is drained before its pod is deleted, so that its volume has no data
    /// left.
    pub drains_data: bool,
    /// Whether the steps apply [`RemovalRequest::throttle`].
    pub supports_throttle: bool,
    /// If set, why its volume must not be reused. Its PVC must then be deleted before scaling up.
    pub stale_volume_reason: Option<String>,
}

/// Makes it unknown whether the members are safe to stop or to remove, if their pods declare a port
/// of a server that was not queried.
pub(crate) fn with_other_server(
    mut topology: Topology,
    workload: &Workload,
    ports: &[u16],
    why: &str,
) -> Topology {
    if workload
        .template
        .containers
        .iter()
        .flat_map(|container| &container.ports)
        .any(|port| ports.contains(port))
    {
        let blocker = |pod| Rule::OtherServer.unknown(why).about(pod);
        topology.objections.extend(
            topology
                .members
                .iter()
                .map(|member| blocker(member.pod.clone())),
        );
    }
    topology
}

/// Refuses to remove a member together with a server that was not queried.
pub(crate) fn check_other_server(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
) -> Vec<Objection> {
    let rule = "every server in a pod must be removed from its cluster";
    let objections = current_objections(answers, request, rule, |blocker| {
        blocker.rule == Rule::OtherServer
    });
    objections
        .filter(|_| !request.remaining.is_empty())
        .collect()
}

/// Refuses to delete the pod of a member that is still part of its cluster.
pub(crate) fn require_removed(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    hint: &str,
) -> Removal {
    let (name, rule) = (
        &request.name,
        "a member must be removed from its cluster before its pod is deleted",
    );
    let member = answers.topology.member(name);
    let (kind, reason) = match member.map_or_else(
        || Known::unknown("pod not found"),
        |one| one.is_removed.clone(),
    ) {
        Known::Value(true) => return Removal::default(),
        Known::Value(false) => (
            ObjectionKind::Permanent,
            format!("{name} still has data or a vote"),
        ),
        Known::Unknown(why) => (
            ObjectionKind::Unknown,
            format!("it is unknown whether {name} is still part of its cluster ({why})"),
        ),
    };
    Removal::refused(vec![
        Rule::StillMember
            .objection(kind, reason)
            .requirement(rule)
            .fix(hint),
    ])
}

/// The reason why a member cannot start with empty volumes.
pub(crate) fn no_resync(reason: impl Into<String>) -> Objection {
    Rule::Resync.permanent(reason)
}

/// The reason not to remove a member that is in no cluster with the others, but not empty either.
pub(crate) fn other_cluster(name: &PodName) -> Objection {
    let reason = format!(
        "{name} is not in the cluster of the remaining members, but serves data of its own"
    );
    let rule = "its data would be lost: no other member has it";
    Rule::CopyKept.permanent(reason).requirement(rule)
}

/// The reason not to remove a replica, or a member that is down, from which others replicate;
/// `hint` says how to move them.
///
/// A member that is down lists no replicas, so their configured sources count, too.
pub(crate) fn check_no_followers(
    answers: &ProbeAnswers<'_>,
    name: &PodName,
    hint: &str,
) -> Option<Objection> {
    let topology = answers.topology;
    let member = topology.member(name);
    if member
        .and_then(|member| member.role.value())
        .is_some_and(|role| !matches!(role, model::Role::Replica | model::Role::StandbyLeader))
    {
        return None;
    }
    let pod = answers.pods.iter().find(|pod| pod.name() == *name);
    let is_own = |host: &str| {
        pod.map_or_else(
            || host.split('.').next() == Some(name.as_str()),
            |pod| pod.is_host(host),
        )
    };
    let configured = topology
        .members
        .iter()
        .filter(|other| other.source.as_deref().is_some_and(is_own));
    let listed = member.and_then(|member| member.followers.clone());
    let followers =
        listed.unwrap_or_else(|| configured.map(|other| other.pod.to_string()).collect());
    if followers.is_empty() {
        return None;
    }
    let reason = format!("{name} has replicas: {}", followers.join(", "));
    Some(Rule::Cascade.permanent(reason).fix(hint))
}

/// The reason not to remove the last pod of a StatefulSet from a cluster that continues outside its
/// database.
pub(crate) fn last_pod(request: &RemovalRequest<'_>) -> Option<Objection> {
    request.remaining.is_empty().then(|| {
        let reason = format!("no pod of {} would remain", request.workload.display());
        let rule =
            "a member is removed from its cluster by commands in another pod of its database";
        Rule::PrimaryKept.permanent(reason).requirement(rule).fix(
            "remove the member from its cluster manually, then scale to zero with `kubectl scale`",
        )
    })
}

/// The reason not to remove several members if the plan lists where the data of each one goes.
pub(crate) fn one_per_run() -> Objection {
    let rule = "where the data of a member goes depends on the removal before";
    Rule::Unsupported
        .permanent("several members with data would be removed in one run")
        .requirement(rule)
        .fix("remove one at a time, with --by 1")
}

/// Converts the member's blockers that `applies` accepts into objections. Measured blockers are
/// transient.
pub(crate) fn current_objections<'a>(
    answers: &'a ProbeAnswers<'_>,
    request: &'a RemovalRequest<'_>,
    rule: &'a str,
    applies: fn(&Objection) -> bool,
) -> impl Iterator<Item = Objection> + 'a {
    super::blockers(answers.topology, &request.name)
        .into_iter()
        .filter(applies)
        .map(move |one| for_good(one).requirement(rule))
}

/// The verdict of a single condition.
pub(crate) fn passes_if(passes: bool, why: impl FnOnce() -> String) -> Verdict {
    if passes {
        Verdict::Passes
    } else {
        Verdict::not_yet(why())
    }
}

/// The verdict of a condition that no element is left: "3 queues still on mq-2", with their number.
pub(crate) fn none_remaining(left: usize, noun: &str, state: &str) -> Verdict {
    if left == 0 {
        return Verdict::Passes;
    }
    let measure = u64::try_from(left).ok().map(|left| Measure {
        remaining: left,
        total: None,
    });
    Verdict::measured(format!("{} {state}", count(left, noun)), measure)
}

impl Removal {
    pub(crate) fn refused(objections: Vec<Objection>) -> Self {
        Self {
            objections,
            ..Self::default()
        }
    }

    /// Creates a removal whose only step takes the member out of its cluster. Its result is checked
    /// again before the pod and the PVCs are deleted: another user may add the member again in the
    /// meantime.
    pub(crate) fn in_one_step(step: Option<Step>, objections: Vec<Objection>) -> Self {
        let removed_when: Vec<Check> = step.iter().flat_map(|step| step.ensures.clone()).collect();
        let still_empty = removed_when.first().cloned();
        Self {
            objections,
            before: step.into_iter().collect(),
            still_empty,
            removed_when,
            ..Self::default()
        }
    }

    /// Makes the result of an engine that cannot remove members.
    pub fn unknown(title: &str) -> Self {
        let objection = Rule::NoDrain
            .permanent(format!("it is unknown how to remove a member from {title}"))
            .requirement(
                "a member must be removed from its cluster before its pod is deleted, or quorum \
                 and data can be lost",
            )
            .fix(
                "override this only if its members have neither votes nor data that the others \
                 need",
            );
        Self::refused(vec![objection])
    }
}

/// A reason not to stop a member, as one not to remove it. No override applies: what is downtime
/// during a restart lasts after a removal.
pub(crate) fn for_good(objection: Objection) -> Objection {
    let pairs = [
        (Rule::LastCopy, Rule::CopyKept),
        (Rule::Quorum, Rule::QuorumKept),
        (Rule::InSync, Rule::MinReplicas),
        (Rule::SyncStandby, Rule::MinReplicas),
        (Rule::Primary, Rule::PrimaryKept),
    ];
    let rule = pairs
        .into_iter()
        .find(|(stop, _)| *stop == objection.rule)
        .map_or(objection.rule, |(_, kept)| kept);
    Objection {
        rule,
        about: None,
        ..objection
    }
}
