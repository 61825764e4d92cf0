//! What an engine needs when a member is down for a short time.

use super::{MemberServer, ProbeAnswers, RemovalRequest};
use crate::model::{Objection, PodName};
use crate::phrase::Text;
use crate::plan::{Check, Effect, ObjectRef, Returns, Step, Timeout};

/// An engine's part of a restart or migration.
pub struct Restart {
    /// Plans the engine's steps around a downtime of a member, whichever command causes it. It does
    /// not check that the other members can do without it.
    pub maintenance: fn(&ProbeAnswers<'_>, &StopRequest<'_>) -> Maintenance,
    /// Why the other members may lose data if a member whose node is down starts again with its
    /// volumes.
    pub risk: fn(&ProbeAnswers<'_>, &PodName) -> Option<String>,
    /// The state that every restart of a server loses, if it is not measured.
    pub note: Option<&'static str>,
    /// The measured consequences and risks of stopping one member.
    pub member_notes: fn(&ProbeAnswers<'_>, &PodName) -> Vec<Text>,
    /// The script that makes the server of an evicted pod stop cleanly, if SIGTERM does not. `note`
    /// announces it if it ends the server sooner than that signal would.
    pub(crate) shutdown: Option<&'static str>,
}

impl Restart {
    /// The stop signal is enough, and the other members only wait.
    pub(crate) const PLAIN: Self = Self {
        maintenance: |_, _| Maintenance::default(),
        risk: |_, _| None,
        note: None,
        member_notes: |_, _| Vec::new(),
        shutdown: None,
    };
}

/// The downtime for which an engine plans its [`Maintenance`].
pub struct StopRequest<'a> {
    /// The member that stops, and the others.
    pub member: RemovalRequest<'a>,
    pub returns: Returns,
    /// Whether writes are down already. A step that only shortens the shutdown gains nothing then.
    pub is_failover: bool,
}

impl StopRequest<'_> {
    /// The server that stops, if a command can run in it.
    pub(crate) fn server(&self, answers: &ProbeAnswers<'_>) -> Option<MemberServer> {
        let mut pods = answers.pods.iter();
        self.member
            .own_server(pods.find(|pod| pod.name() == self.member.name)?)
    }
}

/// An engine's steps around a short downtime of a member: its pod is deleted, and a new one mounts
/// its volumes. Empty if the other members only wait for it.
#[derive(Clone, Debug, Default)]
pub struct Maintenance {
    /// Reasons not to take the member down.
    pub objections: Vec<Objection>,
    /// Steps that write large files. A migration runs them before its copy.
    pub early: Vec<Step>,
    /// Steps before it is taken down, while it still serves.
    pub before: Vec<Step>,
    /// The step of `before` that writes what the shutdown would write. A migration also runs it
    /// before it measures its final pass.
    pub flush: Option<Step>,
    /// Set if the server has acknowledged writes only in memory.
    pub save: Option<LastSave>,
    /// The time that its eviction gives it at least, if it would lose data by being killed.
    pub grace_seconds: Option<u32>,
    /// The bytes that its shutdown writes from memory to a file.
    pub saved_bytes: u64,
    /// The bytes that its start reads into memory before it serves.
    pub loaded_bytes: u64,
    /// Whether the other members may discard changes that it needs after a long downtime.
    pub may_fall_behind: bool,
    /// The step that takes it out of service, if its shutdown does not do that. A new pod serves
    /// again.
    pub drain: Option<Step>,
    /// Checks that the member has rejoined, if its pod may become ready only after the steps in
    /// `after`.
    pub rejoined_when: Vec<Check>,
    /// Steps that check the data with which it has started.
    pub verify: Vec<Step>,
    /// Steps that make its replicas connect before their next retry.
    pub reconnect: Vec<Step>,
    /// Steps that revert those in `before`.
    pub after: Vec<Step>,
    /// Steps that make the other members forget its former pod.
    pub clean_up: Vec<Step>,
}

/// How a server saves its memory before its pod ends, so that the grace period does not matter.
#[derive(Clone, Debug)]
pub struct LastSave {
    pub pod: ObjectRef,
    /// Stops the writes until the process of the server ends, and saves the data.
    pub save: Effect,
    /// The undo of `save`.
    pub continue_writes: Effect,
    /// The check that the files of the server still have every write.
    pub is_saved: Check,
    pub timeout: Timeout,
}

impl Maintenance {
    pub(crate) fn draining(drain: Option<Step>) -> Self {
        Self {
            drain,
            ..Self::default()
        }
    }
}
