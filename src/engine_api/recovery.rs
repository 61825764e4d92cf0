//! The recovery of a cluster that has lost its majority: the engine compares the positions of the
//! members, and starts the newest one alone.

use serde::{Deserialize, Serialize};

use super::condition::Condition;
use super::removal::passes_if;
use super::{HelperTask, MemberServer, ProbeAnswers};
use crate::model::{ContainerSpec, Objection, PodName, Verdict};
use crate::plan::{Check, Effect};

/// The position of a volume without data. Every other one includes it.
pub const EMPTY: &str = "empty";

/// An engine's part of a recovery. Positions are short texts, which people can read too.
pub trait Recovery {
    /// Whether enough members respond to elect a leader without help.
    fn can_elect(&self, _answers: &ProbeAnswers<'_>) -> bool {
        false
    }

    /// The position of a server that responds.
    fn position(&self, answers: &ProbeAnswers<'_>, pod: &PodName) -> Option<String>;

    /// The helper pod that reports the position of a member whose server does not run.
    ///
    /// # Errors
    /// If the place of the data is unknown.
    fn reader(&self, member: &PodName, place: &DataPlace<'_>) -> Result<HelperTask, Objection>;

    /// Finds the position in the report of that pod.
    fn parse_report(&self, report: &str) -> Option<String> {
        Some(super::answer::one_line(report))
    }

    /// Whether a member at the position `one` has every write that a member at `other` may have
    /// acknowledged.
    fn includes(&self, one: &str, other: &str) -> bool;

    /// What the start of a cluster may discard although the newest member has it.
    fn discards(&self) -> Option<&'static str> {
        None
    }

    /// How the newest member starts the cluster. `running` are the other survivors whose servers
    /// keep running.
    ///
    /// # Errors
    /// If the place of the data is unknown.
    fn bootstrap(
        &self,
        newest: &Survivor,
        running: &[&Survivor],
        place: &DataPlace<'_>,
    ) -> Result<Start, Objection>;

    /// How another survivor joins; `None` if it needs new volumes.
    fn join(&self, member: &Survivor, newest: &Survivor, place: &DataPlace<'_>) -> Option<Start>;
}

/// Where the template puts the data.
pub struct DataPlace<'a> {
    /// The container of the server.
    pub container: &'a ContainerSpec,
    /// The paths at which it mounts PVCs.
    pub mounts: Vec<&'a str>,
}

/// Data whose position is known.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// The member that has it now.
    pub owner: PodName,
    /// The server that runs with it afterwards. That is another member after an exchange of
    /// volumes.
    pub server: MemberServer,
    /// Whether that server runs with it now, and responds.
    pub is_running: bool,
}

impl Survivor {
    /// Whether the data gets another name.
    pub fn is_exchanged(&self) -> bool {
        self.owner.0 != self.server.pod.name
    }
}

/// What makes a survivor a part of the new cluster.
#[derive(Default)]
pub struct Start {
    /// The helper pod that prepares its volumes. A server that runs is stopped for that.
    pub prepare: Option<HelperTask>,
    /// The commands once its server responds.
    pub commands: Vec<Effect>,
    /// What the plan says about it.
    pub note: Option<String>,
}

/// The numbers in a position, in their order; `None` without any.
pub(crate) fn numbers(position: &str) -> Option<Vec<u64>> {
    let words = position
        .split(|one: char| !one.is_ascii_digit())
        .filter(|word| !word.is_empty());
    words
        .map(|word| word.parse().ok())
        .collect::<Option<Vec<_>>>()
        .filter(|numbers| !numbers.is_empty())
}

/// The checks of a recovery, for all engines.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum Recovering {
    /// No member accepts writes.
    NobodyServes,
    HasRole,
    /// It accepts writes.
    Serves,
}

impl Recovering {
    /// The check for the member of a pod.
    pub fn check(&self, pod: &PodName) -> Check {
        let description = match self {
            Self::NobodyServes => "no member accepts writes".to_owned(),
            Self::HasRole => format!("{pod} responds"),
            Self::Serves => format!("{pod} accepts writes"),
        };
        self.of(pod.as_str(), description)
    }
}

impl Condition for Recovering {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let mut serving = answers.topology.serving();
        match self {
            Self::NobodyServes => serving.next().map_or(Verdict::Passes, |member| {
                Verdict::broken(format!("{} accepts writes again", member.pod))
            }),
            Self::HasRole => passes_if(answers.topology.has_role(&pod.into()), || {
                format!("{pod} does not respond yet")
            }),
            Self::Serves => passes_if(serving.any(|member| member.pod.as_str() == pod), || {
                format!("{pod} accepts no writes yet")
            }),
        }
    }
}
