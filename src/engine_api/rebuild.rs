//! The rebuild of a member on empty volumes: the types that engines share.

use super::removal::no_resync;
use super::{HelperTask, MemberServer, ProbeAnswers};
use crate::model::{
    ContainerName, CopyState, Namespace, Needs, Objection, PartCopy, PodName, Rule, Workload,
};
use crate::phrase::{kubectl, text};
use crate::plan::{Check, Step, Timeout, Undo};

/// Whether a member that starts with empty volumes gets its data from the others.
pub(crate) enum Resync {
    Unknown,
    /// No plan does that.
    Manual {
        why: &'static str,
        /// How the engine's own manual replaces a member whose node is gone.
        steps: &'static str,
    },
    /// It does, as tested on a real cluster. See [`Engine::rebuild`](super::Engine::rebuild).
    Verified(fn(&ProbeAnswers<'_>, &RebuildRequest<'_>) -> Rebuild),
}

/// A member that gets empty volumes: it is rebuilt, or added.
pub struct RebuildRequest<'a> {
    pub workload: &'a Workload,
    pub name: &'a PodName,
    /// The container of its server. That of another StatefulSet may have another name.
    pub container: &'a ContainerName,
    /// Whether it is down already, and cannot start with its volumes.
    pub is_absent: bool,
    /// All members that have a pod.
    pub servers: &'a [MemberServer],
}

impl RebuildRequest<'_> {
    /// Whether the member does not exist yet, so that nothing is replaced.
    pub(crate) fn is_addition(&self) -> bool {
        !self.workload.has_member(self.name.as_str())
    }
}

/// An engine's part of a rebuild. By default, an empty member joins and resyncs by itself.
#[derive(Debug, Default)]
pub struct Rebuild {
    /// The reason against it.
    pub objection: Option<Objection>,
    /// A helper pod that changes nothing, and shows that the clone can start. Needed if a step
    /// before the clone cannot be undone.
    pub rehearsal: Option<HelperTask>,
    /// Steps before the clone.
    pub before: Vec<Step>,
    /// The helper pod that clones another member onto the new volumes, before this one stops.
    pub clone: Option<HelperTask>,
    /// What the plan says about these steps.
    pub note: Option<String>,
    /// A step without which the started member may never pass its readiness probe.
    pub admission: Option<Step>,
    /// Steps once the member is ready on its new volumes.
    pub after: Vec<Step>,
    /// The engine's own check that the member has resynced, instead of the general one.
    pub resynced_when: Option<Check>,
    /// The member with the only other copy of its data. If possible, it gets another node.
    pub apart_from: Option<PodName>,
}

impl Rebuild {
    /// The timeout for copying all data of a member.
    pub const TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

    /// Whether a step keeps the member from returning to its old volumes.
    pub fn is_final(&self) -> bool {
        let mut steps = self.before.iter().chain(&self.admission);
        steps.any(|step| matches!(step.undo, Undo::Impossible { .. }))
    }

    pub(crate) fn add_note(&mut self, note: &str) {
        self.note = Some(match &self.note {
            Some(earlier) => format!("{earlier}; {note}"),
            None => note.to_owned(),
        });
    }

    pub(crate) fn refused(objection: Objection) -> Self {
        Self {
            objection: Some(objection),
            ..Self::default()
        }
    }

    /// A rebuild that depends on scripts, which cannot be inspected. `risk` is what an empty member
    /// may do instead of joining.
    pub(crate) fn by_template(risk: &str) -> Self {
        let objection = Rule::NewCluster
            .permanent(format!("an empty member {risk}"))
            .requirement("it must join the others");
        Self::refused(
            objection
                .fix("check what the template does for this ordinal")
                .under(Rule::SelfJoin),
        )
    }
}

/// The refusal of a member that only the engine's own `steps` can replace.
pub(super) fn by_hand(reason: impl Into<String>, steps: &str) -> Rebuild {
    let fix = format!("if its node is off for good, and the others have a quorum: {steps}");
    Rebuild::refused(no_resync(reason).fix(fix))
}

/// The reason not to empty a member that works.
pub(crate) fn still_works(member: &PodName, namespace: &Namespace) -> Objection {
    let migrate = kubectl("stateful migrate {} -n {}", &[member, namespace]);
    no_resync(format!(
        "{member} works, and would have to leave the cluster first"
    ))
    .fix(text!("move it with its data: {}", migrate))
}

/// Refuses a member that may be a voter. With an empty volume, it could elect a leader that lacks
/// committed changes. `steps` replace it by hand.
pub(crate) fn unless_voter(
    answers: &ProbeAnswers<'_>,
    request: &RebuildRequest<'_>,
    steps: &str,
) -> Rebuild {
    let quorums = answers
        .topology
        .parts
        .iter()
        .filter(|part| part.needs == Needs::Quorum);
    let mut votes = quorums.flat_map(|part| &part.copies).peekable();
    let may_be_own = |vote: &PartCopy| {
        vote.pod
            .as_ref()
            .map_or(vote.state != CopyState::InSync, |pod| pod == request.name)
    };
    if votes.peek().is_some() && !votes.any(may_be_own) {
        return Rebuild::default();
    }
    let reason = format!(
        "{} may be a voter, and could elect a leader that lacks committed changes",
        request.name
    );
    by_hand(reason, steps)
}
