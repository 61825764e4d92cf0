//! Engines that are defined as data: their characteristics, and functions of their own modules.

use super::fingerprint::Fingerprint;
use super::removal::no_resync;
use super::script::probe_argv;
use super::{Engine, ProbeAnswers, Promotion, PromotionRequest, Removal, RemovalRequest};
use crate::model::{ContainerName, Known, Pod, PodName, Probe, ProbeOutput, Topology, Workload};
use crate::plan::{Check, EngineCheck, Objection, ObjectionKind, Verdict};

/// An engine.
pub(super) struct System {
    /// The value of `--engine`.
    pub(super) name: &'static str,
    /// The display name.
    pub(super) title: &'static str,
    /// How it is recognised.
    pub(super) fingerprint: Fingerprint,
    /// The probes for one pod, to be run in a container.
    pub(super) probes: fn(&Workload, &ContainerName) -> Vec<Probe>,
    /// Parses the output of the probes.
    pub(super) read: fn(&Workload, &[&Pod], &[&ProbeOutput]) -> Topology,
    /// Plans the removal of a member.
    pub(super) removal: fn(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> Removal,
    /// Evaluates one of its checks.
    pub(super) judge: fn(&EngineCheck, &ProbeAnswers<'_>) -> Verdict,
    /// How to move its leaders manually, as a sentence.
    pub(super) leader_transfer_hint: &'static str,
    /// Why a member cannot start with empty volumes.
    pub(super) no_resync_reason: &'static str,
    /// Whether its plans were tested on a real cluster: [`Engine::is_verified`].
    pub(super) is_verified: bool,
}

impl Engine for System {
    fn name(&self) -> &'static str {
        self.name
    }

    fn title(&self) -> &'static str {
        self.title
    }

    fn recognise(&self, workload: &Workload) -> Option<String> {
        self.fingerprint.recognise(workload)
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        self.fingerprint.container(pod)
    }

    fn probes(&self, workload: &Workload, _pod: &Pod, container: &ContainerName) -> Vec<Probe> {
        (self.probes)(workload, container)
    }

    fn read(&self, workload: &Workload, pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
        (self.read)(workload, pods, outputs)
    }

    fn removal(&self, answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
        (self.removal)(answers, request)
    }

    fn promotion(&self, _answers: &ProbeAnswers<'_>, _request: &PromotionRequest<'_>) -> Promotion {
        Promotion::none(
            format!("{} has its own commands to move leaders", self.title),
            "a promotion must rule out data loss",
            Some(self.leader_transfer_hint),
        )
    }

    fn judge(&self, check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
        (self.judge)(check, answers)
    }

    fn leader_transfer_hint(&self) -> Option<&'static str> {
        Some(self.leader_transfer_hint)
    }

    fn resynced_when(&self, _answers: &ProbeAnswers<'_>, _member: &PodName) -> Result<Check, Objection> {
        Err(no_resync(self.no_resync_reason))
    }

    fn is_verified(&self) -> bool {
        self.is_verified
    }
}

/// Makes the probe of a script that is run without arguments.
pub(super) fn single_probe(id: &'static str, container: &ContainerName, script: &str) -> Vec<Probe> {
    vec![Probe { id, container: container.clone(), argv: probe_argv(script, &[]) }]
}

/// Refuses to remove a member that is still part of its cluster, for engines whose members are removed manually; `hint` has the command.
/// `remaining_data` describes the member's data or membership, or `None` if it was removed.
pub(super) fn manual_removal(
    request: &RemovalRequest<'_>,
    remaining_data: Known<Option<String>>,
    hint: &str,
) -> Removal {
    let rule = "a member must be removed from its cluster before its pod is deleted";
    let objection = match remaining_data {
        Known::Value(None) => return Removal::default(),
        Known::Value(Some(what)) => Objection::new("stillMember", ObjectionKind::Permanent, what, rule),
        Known::Unknown(why) => {
            let measured = format!("it is unknown whether {} is still part of its cluster ({why})", request.name);
            Objection::new("stillMember", ObjectionKind::Unknown, measured, rule)
        }
    };
    Removal { objections: vec![objection.hint(hint)], ..Removal::default() }
}

/// The checks of an engine whose members are removed manually: there are none.
pub(super) fn no_checks(check: &EngineCheck, _answers: &ProbeAnswers<'_>) -> Verdict {
    Verdict::broken(format!("there is no check named {}", check.code))
}
