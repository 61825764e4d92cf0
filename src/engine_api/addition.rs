//! Addition of a member: the types that engines share.

use itertools::Itertools;
use jiff::Timestamp;

use super::voting_group::non_member_finding;
use super::{Engine, HelperTask, MemberServer, ProbeAnswers};
use crate::model::{
    Change, ClaimPolicy, Code, Command, ContainerName, Finding, Objection, Pod, PodName, Role,
    Severity, Uid, Variant, Workload,
};
use crate::phrase::{kubectl, text};
use crate::plan::{Check, ObjectRef, Operation, Process, RolesHave, SetHas, Step};

/// The addition of a member.
pub struct AdditionRequest<'a> {
    pub workload: &'a Workload,
    /// The pod to be added.
    pub name: PodName,
    /// The container of its server.
    pub container: ContainerName,
    /// The number of members that the plan adds before this one.
    pub added_before: u32,
    /// The number of members that it adds after this one.
    pub added_after: u32,
    /// Whether the member starts on orphaned PVCs.
    pub reuses_volume: bool,
    /// When its orphaned PVCs were created, whatever becomes of them. It was removed after that.
    pub old_claims_created: Option<Timestamp>,
    /// The current members.
    pub servers: &'a [MemberServer],
    /// The commands, arguments and variables (`NAME=VALUE`) of the server and the init containers,
    /// if [`AdditionMethod::needs_launch_settings`]. They may contain secrets.
    pub launch_settings: &'a [String],
}

impl AdditionRequest<'_> {
    /// The server of the new member. Its pod has no uid yet: its PVCs identify it.
    pub(crate) fn server(&self) -> MemberServer {
        let pod = ObjectRef {
            name: self.name.to_string(),
            uid: Uid::default(),
        };
        MemberServer {
            pod,
            container: self.container.clone(),
            host: None,
        }
    }

    /// The checks that its pod is ready, and that `primary` still is the primary.
    pub(crate) fn has_started(&self, primary: &MemberServer) -> Vec<Check> {
        let before = self.workload.replicas.saturating_add(self.added_before);
        vec![
            Check::Set(SetHas::ReadyPods(before.saturating_add(1))),
            Check::Roles(RolesHave::Primary(primary.name())),
        ]
    }

    /// The only primary.
    pub(crate) fn primary(&self, answers: &ProbeAnswers<'_>) -> Option<&MemberServer> {
        let primary = answers.topology.primaries().exactly_one().ok()?;
        self.servers.iter().find(|one| one.name() == primary.pod)
    }
}

/// Whether a member can start on its orphaned PVCs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OldVolume {
    /// It catches up with the other members, unless [`Addition::inspection`] rejects it, or its
    /// server finds that it belongs to another cluster.
    CatchesUp,
    /// It must start empty, for this reason.
    Stale(String),
    /// Unknown, for this reason.
    Unknown(String),
}

/// An engine's part of the plan that adds a member.
#[derive(Clone, Debug)]
pub struct Addition {
    /// Reasons not to add it.
    pub objections: Vec<Objection>,
    /// Whether it can start on orphaned PVCs.
    pub old_volume: OldVolume,
    /// Whether the pod template clones another member onto an empty volume, so that no helper pod
    /// has to.
    pub is_cloned_by_template: bool,
    /// Whether [`AdditionMethod::risk`] is ruled out for this member.
    pub is_known_to_join: bool,
    /// What the new member does not get by itself.
    pub note: Option<&'static str>,
    /// The settings and users of the others that it will lack.
    pub caveats: Vec<String>,
    /// Steps before its pod is created.
    pub before: Vec<Step>,
    /// The helper pod that first reads the old data. It fails unless that is the data of a replica
    /// of this database, and can catch up.
    pub inspection: Option<HelperTask>,
    /// Steps after its pod is created.
    pub after: Vec<Step>,
    /// The engine's own command, if a person may have to add the member.
    pub manual_command: Option<&'static str>,
}

impl Addition {
    /// Creates an addition without steps.
    pub(crate) fn new(old_volume: OldVolume) -> Self {
        Self {
            objections: Vec::new(),
            caveats: Vec::new(),
            old_volume,
            is_cloned_by_template: false,
            is_known_to_join: false,
            note: None,
            before: Vec::new(),
            inspection: None,
            after: Vec::new(),
            manual_command: None,
        }
    }

    /// An addition of which nothing is known but that its pod template must make the member join.
    pub(crate) fn by_template() -> Self {
        let why = "it is unknown whether that data can catch up";
        Self::new(OldVolume::Unknown(why.to_owned()))
    }

    /// An addition by the pod template to a cluster of peers. A template that has made two members
    /// join each other does the same for a third; an only member proves nothing.
    pub(crate) fn by_discovery(answers: &ProbeAnswers<'_>, old_volume: OldVolume) -> Self {
        let members = answers.topology.members.iter();
        let joined =
            members.filter(|one| one.role.value().is_some_and(|role| *role != Role::Detached));
        Self {
            is_known_to_join: joined.count() > 1,
            ..Self::new(old_volume)
        }
    }

    /// An addition on old data, which a helper pod reads with `operation`. It gets the output of
    /// `input`, a command on the primary.
    pub(crate) fn inspecting(input: Process, operation: Operation) -> Self {
        let description = format!(
            "check in a helper pod that the old data can catch up with {}",
            input.pod.name
        );
        Self {
            inspection: Some(HelperTask {
                input: Some(input),
                ..HelperTask::alone(description, operation)
            }),
            ..Self::new(OldVolume::CatchesUp)
        }
    }

    /// Adds a reason not to add the member.
    pub(crate) fn refuse(mut self, objection: Objection) -> Self {
        self.objections.push(objection);
        self
    }
}

/// How the members of an engine join their cluster.
pub struct AdditionMethod {
    pub(crate) joining: Joining,
    /// Whether it was tested on a real cluster, or needs nothing but Kubernetes.
    pub is_verified: bool,
    /// What a new member does unless its pod template, which is not inspected, makes it join.
    pub risk: Option<&'static str>,
    /// What to prepare before a removal, so that the member can be added again without an outage.
    pub note: Option<&'static str>,
    /// The command that adds a member, or reverts a removal, if the pod template does not.
    pub(crate) manual_command: Option<&'static str>,
}

/// What makes a new member join.
pub(crate) enum Joining {
    /// Its pod template, unless this function objects.
    Template(fn(&ProbeAnswers<'_>, &AdditionRequest<'_>) -> Option<Objection>),
    /// Its pod template, but a removed member never starts again on its volume.
    TemplateOnEmptyVolume,
    /// The steps that this function plans.
    Steps(fn(&ProbeAnswers<'_>, &AdditionRequest<'_>) -> Addition),
}

impl AdditionMethod {
    pub(crate) const BY_TEMPLATE: Self = Self {
        joining: Joining::Template(|_, _| None),
        is_verified: false,
        risk: Some("may start a cluster of its own"),
        note: None,
        manual_command: None,
    };

    /// An addition that was tested, and leaves no risk unchecked.
    pub(crate) const VERIFIED: Self = Self {
        is_verified: true,
        risk: None,
        ..Self::BY_TEMPLATE
    };

    /// A tested addition whose function rules out the risk where it can.
    pub(crate) const fn planned(
        plan: fn(&ProbeAnswers<'_>, &AdditionRequest<'_>) -> Addition,
    ) -> Self {
        Self {
            joining: Joining::Steps(plan),
            is_verified: true,
            ..Self::BY_TEMPLATE
        }
    }

    /// The template makes a member join, or else a person with this command.
    pub(crate) const fn by_template_or(manual_command: &'static str) -> Self {
        Self {
            manual_command: Some(manual_command),
            ..Self::BY_TEMPLATE
        }
    }

    /// Whether it needs [`AdditionRequest::launch_settings`].
    pub fn needs_launch_settings(&self) -> bool {
        matches!(self.joining, Joining::Steps(_))
    }

    pub(super) fn plan(
        &self,
        title: &str,
        answers: &ProbeAnswers<'_>,
        request: &AdditionRequest<'_>,
    ) -> Addition {
        let lists_only_pods = answers
            .topology
            .members_without_pod
            .value()
            .is_some_and(Vec::is_empty);
        match self.joining {
            Joining::Steps(plan) => plan(answers, request),
            Joining::Template(check) => check(answers, request)
                .into_iter()
                .fold(Addition::by_template(), Addition::refuse),
            Joining::TemplateOnEmptyVolume if lists_only_pods => Addition::new(OldVolume::Stale(
                format!("a removed member of {title} can rejoin only with an empty volume"),
            )),
            Joining::TemplateOnEmptyVolume => Addition::by_template(),
        }
    }
}

/// The finding for a pod that runs outside its cluster, as after a removal and `kubectl scale`.
pub(crate) fn unlisted_member(engine: &Engine, pod: &PodName) -> Finding {
    let command = engine
        .addition
        .manual_command
        .map_or_default(|command| format!("; `{command}` adds it"));
    non_member_finding(
        pod,
        "is running but is not in the cluster",
        format!("it is no copy of the data{command}"),
    )
}

/// The finding for a member that has not found the others, usually after it has started on an empty
/// volume.
pub(crate) fn separate_cluster(engine: &Engine, pod: &PodName, evidence: &str) -> Finding {
    let command = engine
        .addition
        .manual_command
        .map_or_default(|command| format!(" (`{command}`)"));
    Finding::new(
        Severity::Critical,
        Code::SeparateCluster,
        pod,
        "is a cluster of its own",
    )
    .evidence(evidence)
    .variant(Variant::Founder)
    .why("its clients do not see the data of the other members, and their writes exist only there")
    .option(
        format!(
            "if the other members have the data, save the writes of this one, then empty it and \
             add it to them{command}"
        ),
        None,
    )
}

/// The findings for pods outside the cluster that keep restarting, if a removed member does not
/// start on its volume.
pub(crate) fn restarting_non_members<'a>(
    workload: &Workload,
    outside: impl Iterator<Item = &'a Pod>,
) -> Vec<Finding> {
    let pods: Vec<PodName> = outside
        .filter(|pod| pod.restarts() > 0)
        .map(Pod::name)
        .collect();
    let next = scale_back_command(workload, &pods);
    let why = text!(
        "a decommissioned node does not start on its old volume; {} adds it as a new one",
        kubectl("stateful scale-up --delete-pvcs", &[])
    );
    let finding = |pod| {
        non_member_finding(pod, "restarts and is not in the cluster", &why).next(next.clone())
    };
    pods.iter().map(finding).collect()
}

/// The command that stops pods which are no members. `None` if it would also stop a member, or
/// delete PVCs.
pub(crate) fn scale_back_command(workload: &Workload, non_members: &[PodName]) -> Option<Command> {
    let is_member = |ordinal: &u32| !non_members.contains(&workload.pod_name(*ordinal));
    let replicas = workload.ordinals().take_while(is_member).count();
    let is_safe = replicas > 0
        && replicas == workload.ordinals().filter(is_member).count()
        && workload.when_scaled == ClaimPolicy::Retain;
    let scale = Change::Scale {
        set: workload.name(),
        replicas: replicas.try_into().ok()?,
    };
    is_safe.then(|| Command::change(&workload.meta.namespace, scale))
}
