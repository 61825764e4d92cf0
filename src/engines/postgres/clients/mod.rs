//! What the clients of PostgreSQL find, and the cures.

use crate::engine_api::clients::{Clients, Cure, Listener, Opening, Trouble};
use crate::engine_api::operation::Parameter::{Name, Number, OneOf, Optional};
use crate::engine_api::repair::{RESET_PASSWORD, Repair};
use crate::model::Namespace;
use crate::phrase::{Text, text};

const SERVER: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../server.sh")
);

const ACCOUNTS: &str = concat!(
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

const SESSION: &str = include_str!("session.sh");

const RESET: &str = include_str!("reset-password.sh");

/// The method of the login.
pub(super) const ADMIT_STANDBYS: Repair = Repair::new(
    "admit-standbys",
    &[OneOf(&["scram-sha-256", "md5", "trust"])],
    &[SERVER, SESSION, include_str!("admit-standbys.sh")],
);

/// The database, unless the whole server is read-only.
const ALLOW_WRITES: Repair = Repair::new(
    "allow-writes",
    &[Optional(&Name)],
    &[SERVER, SESSION, include_str!("allow-writes.sh")],
);

/// The database, and its owner.
const CREATE_DATABASE: Repair = Repair::new(
    "create-database",
    &[Name, Name],
    &[SERVER, SESSION, include_str!("create-database.sh")],
);

const END_IDLE_SESSIONS: Repair = Repair::new(
    "end-idle-sessions",
    &[],
    &[include_str!("end-idle-sessions.sh")],
);

const END_SESSION: Repair = Repair::new(
    "end-session",
    &[Number],
    &[SERVER, SESSION, include_str!("end-session.sh")],
);

const LISTEN: Repair = Repair::new(
    "listen-on-all-addresses",
    &[],
    &[SERVER, SESSION, include_str!("listen-on-all-addresses.sh")],
);

const REFRESH_COLLATION: Repair = Repair::new(
    "refresh-collation",
    &[],
    &[SERVER, SESSION, include_str!("refresh-collation.sh")],
);

const RESUME_REPLAY: Repair = Repair::new(
    "resume-replay",
    &[],
    &[SERVER, SESSION, include_str!("resume-replay.sh")],
);

const SHOW_PREPARED_TRANSACTIONS: Repair = Repair::new(
    "show-prepared-transactions",
    &[],
    &[
        SERVER,
        SESSION,
        include_str!("show-prepared-transactions.sh"),
    ],
);

const SHOW_WAL_RETENTION: Repair = Repair::new(
    "show-wal-retention",
    &[],
    &[SERVER, SESSION, include_str!("show-wal-retention.sh")],
);

/// The database, the ID of a node of Citus, and its pod.
const UPDATE_WORKER: Repair = Repair::new(
    "update-worker",
    &[Name, Number, Name],
    &[
        SERVER,
        SESSION,
        include_str!("../../recipients.sh"),
        include_str!("update-worker.sh"),
    ],
);

const VACUUM_DATABASES: Repair = Repair::new(
    "vacuum-databases",
    &[],
    &[SERVER, SESSION, include_str!("vacuum-databases.sh")],
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[SERVER, ACCOUNTS, include_str!("probe.sh")],
    repairs: &[
        ADMIT_STANDBYS,
        ALLOW_WRITES,
        CREATE_DATABASE,
        END_IDLE_SESSIONS,
        END_SESSION,
        LISTEN,
        REFRESH_COLLATION,
        Repair::new(
            RESET_PASSWORD,
            &[Optional(&Name)],
            &[SERVER, ACCOUNTS, RESET],
        ),
        RESUME_REPLAY,
        SHOW_PREPARED_TRANSACTIONS,
        SHOW_WAL_RETENTION,
        UPDATE_WORKER,
        VACUUM_DATABASES,
    ],
    stopped_repairs: &[Repair::new(
        RESET_PASSWORD,
        &[Optional(&Name)],
        &[
            SERVER,
            ACCOUNTS,
            include_str!("../own-start.sh"),
            include_str!("private-server.sh"),
            RESET,
        ],
    )],
    cure,
    listener: Some(Listener {
        default_port: 5432,
        action: "set listen_addresses, and restart; if the arguments of the container set it, \
                 change those instead",
        opening: Opening::AtRestart(LISTEN),
    }),
};

/// The fix for a standby whose replay is paused.
pub(in crate::engines) fn resume_replay_hint(pod: &str, namespace: &Namespace) -> Text {
    let resume = RESUME_REPLAY.without_arguments().line(&pod, namespace);
    text!("run {}", resume)
}

fn cure(trouble: Trouble<'_>) -> Option<Cure> {
    match trouble {
        Trouble::ReadOnly { database, .. } => Cure::new(
            "unless that is intended, allow writes",
            ALLOW_WRITES,
            database.as_slice(),
        ),
        Trouble::NoConnections { .. } => Cure::new(
            "for now, end the idle sessions; their clients must reconnect",
            END_IDLE_SESSIONS,
            &[],
        ),
        Trouble::Wraparound => Cure::new(
            "end old and prepared transactions, drop stale slots, then vacuum",
            VACUUM_DATABASES,
            &[],
        ),
        Trouble::Collation => Cure::new(
            "rebuild the indexes and record the new version; queries of each table wait meanwhile",
            REFRESH_COLLATION,
            &[],
        ),
        Trouble::MissingDatabase { name, owner } => Cure::new(
            "if it is to be a new, empty database, create it",
            CREATE_DATABASE,
            &[name, owner],
        ),
        Trouble::Lock { session } => Cure::new(
            "if its transaction may be rolled back, end that session",
            END_SESSION,
            &[&session.to_string()],
        ),
        Trouble::MovedWorker {
            database,
            node,
            pod,
        } => Cure::new(
            "give the coordinator that address",
            UPDATE_WORKER,
            &[database, &node.to_string(), pod],
        ),
        Trouble::NoMemory { .. }
        | Trouble::SaveFailed
        | Trouble::RewriteFailed
        | Trouble::ProtectedMode
        | Trouble::NoPlaceForReplicas => None,
    }
}
