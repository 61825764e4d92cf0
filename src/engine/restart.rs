//! What an engine needs when a member is down for a short time.

use super::{MemberServer, ProbeAnswers, RemovalRequest};
use crate::model::{Objection, PodName};
use crate::phrase::Text;
use crate::plan::{Check, Step};

/// An engine's part of a restart or migration.
pub struct Restart {
    /// Plans the steps around a short downtime, after which the member restarts on another node
    /// with its volumes. Excludes the member's own shutdown handling, and does not check that it is
    /// safe to stop.
    pub maintenance: fn(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> Maintenance,
    /// Plans the step that takes a member out of service before a restart, if its shutdown does not
    /// do that. A new pod serves again.
    pub drain: fn(&ProbeAnswers<'_>, &MemberServer) -> Option<Step>,
    /// Plans the steps for a member that is ready again: they check its data, or make its replicas
    /// reconnect.
    pub reconnect: fn(&ProbeAnswers<'_>, &RemovalRequest<'_>) -> Vec<Step>,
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
        drain: |_, _| None,
        reconnect: |_, _| Vec::new(),
        risk: |_, _| None,
        note: None,
        member_notes: |_, _| Vec::new(),
        shutdown: None,
    };
}

/// An engine's steps around a short downtime of a member: its pod is deleted, and a new one mounts
/// its volumes. Empty if the other members only wait for it.
#[derive(Clone, Debug, Default)]
pub struct Maintenance {
    /// Reasons not to take the member down.
    pub objections: Vec<Objection>,
    /// Steps that write large files. A migration runs them before its copy.
    pub early: Vec<Step>,
    /// Steps before it is taken down.
    pub before: Vec<Step>,
    /// Checks that the member has rejoined. Its pod may become ready only after the steps in
    /// `after`.
    pub rejoined_when: Vec<Check>,
    /// Steps after it has rejoined.
    pub after: Vec<Step>,
}
