//! The move of the leader in a cluster that elects it. The cluster itself rules out a second leader
//! and a loss of data.

use serde::{Deserialize, Serialize};

use super::condition::Condition;
use super::removal::passes_if;
use super::{MemberServer, ProbeAnswers};
use crate::model::{Objection, Verdict, Workload};
use crate::phrase::Text;
use crate::plan::{Check, Effect, Step};

/// Plans a transfer, or returns the reason against it.
pub(crate) type PlanTransfer =
    fn(&ProbeAnswers<'_>, &TransferRequest<'_>) -> Result<Transfer, Objection>;

/// What `promote` does for an engine without a [`Promoter`](super::Promoter), or for its peers.
#[derive(Clone, Copy)]
pub enum LeaderTransfer {
    /// Nothing is known.
    Unknown,
    /// It refuses with this sentence: how to move leaders, or why that is not needed.
    Manual(&'static str),
    /// The leader hands over to a chosen member.
    ToCandidate(PlanTransfer),
    /// The leader steps down, and the others elect whom they like.
    StepDown(PlanTransfer),
    /// Each shard has a leader. This step makes a member that of all its shards; `None` if it is.
    OfShards(fn(&ProbeAnswers<'_>, &MemberServer) -> Result<Option<Step>, Objection>),
}

impl LeaderTransfer {
    /// What to do instead of choosing a candidate.
    pub fn hint(self) -> Option<&'static str> {
        match self {
            Self::Manual(hint) => Some(hint),
            Self::OfShards(_) => Some(
                "the shards elect by themselves; to make one member the primary of its shards, \
                 pass --to POD",
            ),
            Self::Unknown | Self::ToCandidate(_) | Self::StepDown(_) => None,
        }
    }

    /// The function that plans it, if the plugin can do it.
    pub fn planner(self) -> Option<PlanTransfer> {
        if let Self::ToCandidate(plan) | Self::StepDown(plan) = self {
            Some(plan)
        } else {
            None
        }
    }
}

/// A leader that is to step down.
pub struct TransferRequest<'a> {
    pub workload: &'a Workload,
    pub leader: MemberServer,
    /// `None` for [`LeaderTransfer::StepDown`].
    pub candidate: Option<MemberServer>,
    /// Whether the leader is restarted or moved next, and must not be elected again before.
    pub leader_stops: bool,
}

/// An engine's part of a transfer.
#[derive(Clone)]
pub struct Transfer {
    /// What clients notice, shown above the steps.
    pub clients: &'static str,
    pub notes: Vec<Text>,
    /// Steps while the leader still accepts writes.
    pub before: Vec<Step>,
    /// The transfer. It changes nothing if the member is no longer the leader.
    pub effect: Effect,
}

/// The checks of a transfer, for all engines.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum Leadership {
    /// The member is the only leader.
    Leads,
    /// Another member is.
    IsLed,
}

impl Leadership {
    /// The check for the member of a pod.
    pub fn check(&self, pod: &str) -> Check {
        let description = match self {
            Self::Leads => format!("{pod} is elected"),
            Self::IsLed => format!("another member than {pod} is elected"),
        };
        self.of(pod, description)
    }
}

impl Condition for Leadership {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let leaders: Vec<_> = answers.topology.leaders().collect();
        let [leader] = leaders[..] else {
            return Verdict::not_yet("no single member is known to be elected");
        };
        passes_if(
            (leader.pod.as_str() == pod) == matches!(self, Self::Leads),
            || format!("{} is elected", leader.pod),
        )
    }
}
