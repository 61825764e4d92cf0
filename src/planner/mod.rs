//! Turns a snapshot and a request into a plan, or into the reasons to refuse it. Pure functions.
//!
//! ```text
//! Snapshot -> Situation  the StatefulSet with its analysis and its engine
//!             objections   reasons to refuse a smaller StatefulSet
//!             scale_down   the plan of a scale-down
//!             scale_up     the plan of a scale-up
//!             promote      the candidates and the plan of a promotion
//!             migrate      the plan of a migration
//!             restart      the order and the plans of a rolling restart
//!             resize       the plans for larger volumes, another template, and CPU and memory
//!             judge        whether a check holds
//! Plan     -> verified     whether the operation was tested on a real cluster of the engine
//!             scope        whether it changes only its own StatefulSet
//!             invariants   what must still hold when a run continues
//! Run      -> undo         the plan that reverts a run
//! ```

mod gitops;
mod helper;
mod invariants;
mod judge;
mod migrate;
mod objections;
mod promote;
mod resize;
mod restart;
mod scale;
mod scope;
mod situation;
mod undo;
mod verified;

pub use invariants::{ROLES_CONFIRMED, UNKNOWN_ROLE, invariants, invariants_after_absence};
pub use judge::{current_pod, data_loss_probe, judge, possible_other_primary, writable_replica};
pub use migrate::{Migrate, Strategy, finish, migrate, migration_state};
pub use promote::{AcceptedLoss, Candidate, Promote, candidates, measure_data_loss, promote, promoted_set, repair};
pub use resize::{
    ContainerResize, ContainerSizes, Quota, check_fit, check_quotas, plan_recreation, resize_containers, storage_notes,
    usage_probe,
};
pub use restart::{Action, Restart, outline, plan_action, select_pods};
pub use scale::down::{ScaleDown, scale_down};
pub use scale::up::{ScaleUp, scale_up};
pub use scope::{OUT_OF_SCOPE, out_of_scope, scope_reads, validate};
pub use situation::Situation;
pub use undo::{lost_source, restored_primary, undo};
pub use verified::{require_verified_engine, unverified_objection};

use crate::plan::Objection;

/// The values of `--allow`, each with the risk that it accepts.
pub const ALLOWED: &[(&str, &str)] = &[
    ("archive", "WAL that is not archived yet delays the shutdown of the primary"),
    ("autoscaler", "an autoscaler may scale the StatefulSet again"),
    (
        "current-volume",
        "the member keeps the volume that it got when its PVC was replaced; its earlier one is retained",
    ),
    ("diverged", "data that exists only on this member, or on its old volume, is lost"),
    ("downgrade", "the previous image may be unable to read data that the new one has written"),
    ("downtime", "clients wait while the primary or the only member is down"),
    (
        "durability",
        "the new master may evict keys, or lose them at a restart, and the other members then lose them too",
    ),
    ("ephemeral", "data that is only in memory, or on no PVC, is lost"),
    ("errant", "transactions that exist only on a replica spread to the other members, or stop their replication"),
    ("events", "scheduled events do not run on the new primary, and may still run on the old one"),
    ("failed-canary", "the new revision may have made other members fail, and then breaks all of them"),
    ("few-masters", "the Redis Cluster has too few masters left for automatic failover"),
    ("filters", "the new primary or its replicas do not have the data that replication filters exclude"),
    ("finalizer", "the member is down until another controller has removed its finalizer from the PVC"),
    ("free-space", "the remaining members may have too little disk space for the data of the removed member"),
    ("empty-primary", "the primary may start or have started empty, and the other members resync from it"),
    ("gitops", "GitOps or Helm may revert the change: Git or the chart still has the old value"),
    ("host-path", "data in hostPath volumes is not moved"),
    ("lag", "the remaining replicas may be behind"),
    ("less-memory", "the server is killed if its buffers or its heap no longer fit into its memory limit"),
    ("logical-slots", "subscribers of logical replication lose their position"),
    (
        "new-volume",
        "the member returns to its new volume, without the data that it has written since its PVC was replaced",
    ),
    ("no-drain", "it is unknown how to remove a member of this engine safely"),
    ("no-replica", "the primary has no replica left"),
    ("node-off", "the node is powered off, and does not start again by itself"),
    ("not-ready", "the member is not ready, and may not become ready on the new node"),
    ("old-data", "a new member may be unable to catch up from its orphaned PVCs, or may start with its old role"),
    ("old-volume", "the member returns to its old volume, without the data that it has written to another one"),
    ("on-delete", "with OnDelete, the recreated pod gets the newest revision"),
    ("operator", "an operator may react while the member is down"),
    ("other-node", "the scheduler may choose a node other than the one given with --to"),
    (OUT_OF_SCOPE, "the journal may be forged, and change other objects or send credentials to another host"),
    (
        "own-writes",
        "unless the template clones another member, this one may lack the data that it has written as the primary, or start a new database",
    ),
    ("pdb", "a PDB can no longer be satisfied"),
    ("primary-running", "the failed primary may still accept writes, and the last ones are lost when it is stopped"),
    ("quorum", "the remaining members may lose their quorum if one more fails"),
    ("resync", "a replica resyncs from the new primary, and loses the data that exists only on it"),
    ("role-reset", "a new pod may start with the old role of its member, and newer data may be lost"),
    (crate::engine::SELF_JOIN, "the pod template must add the new member to the cluster, or it may start a new one"),
    ("sentinels", "the remaining sentinels may be unable to elect a new master"),
    ("stale-data", "the old primary restarts with older data than its replicas, which resync from it"),
    (UNKNOWN_ROLE, "the role of the member is unknown"),
    ("unknown-seeds", "it is unknown which seeds the remaining members contact when they start"),
    ("unlogged", "unlogged tables are emptied"),
    ("unreachable", "a replica that cannot be reached may have newer data"),
];

/// The reasons why an operation is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The operation, for the heading of the refusal: "statefulset/db in shop, 3 -> 1 replicas".
    pub operation: String,
    /// The reasons, without duplicates.
    pub objections: Vec<Objection>,
}
