//! What the clients of MySQL and MariaDB find, and the cures.

use crate::engine_api::clients::{Clients, Cure, Listener, Opening, Trouble};
use crate::engine_api::operation::Parameter::{Name, Number, OneOf, Optional};
use crate::engine_api::repair::{RESET_PASSWORD, Repair};

const CLIENT: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../client.sh")
);

const ACCOUNTS: &str = concat!(
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

const SESSION: &str = include_str!("session.sh");

const RESET: &str = include_str!("reset-password.sh");

const ALLOW_WRITES: Repair = Repair::new(
    "allow-writes",
    &[OneOf(&[
        "read_only",
        "transaction_read_only",
        "tx_read_only",
    ])],
    &[CLIENT, SESSION, include_str!("allow-writes.sh")],
);

const BECOME_GROUP_PRIMARY: Repair = Repair::new(
    "become-group-primary",
    &[],
    &[CLIENT, SESSION, include_str!("become-group-primary.sh")],
);

/// Each event as `SCHEMA.NAME`, or by its ID.
pub(super) const ENABLE_EVENTS: Repair = Repair {
    repeated: &[Name],
    ..Repair::new(
        "enable-events",
        &[Name],
        &[
            CLIENT,
            SESSION,
            include_str!("../events.sh"),
            include_str!("enable-events.sh"),
        ],
    )
};

pub(super) const END_SESSION: Repair = Repair::new(
    "end-session",
    &[Number],
    &[CLIENT, SESSION, include_str!("end-session.sh")],
);

const PURGE_BINARY_LOGS: Repair = Repair::new(
    "purge-binary-logs",
    &[],
    &[CLIENT, SESSION, include_str!("purge-binary-logs.sh")],
);

/// The UUID of a server, and the first and the last number of its transactions.
pub(super) const RECORD_EMPTY_TRANSACTIONS: Repair = Repair::new(
    "record-empty-transactions",
    &[Name, Number, Number],
    &[
        CLIENT,
        SESSION,
        include_str!("record-empty-transactions.sh"),
    ],
);

const SET_MAX_CONNECTIONS: Repair = Repair::new(
    "set-max-connections",
    &[Number],
    &[CLIENT, SESSION, include_str!("set-max-connections.sh")],
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[CLIENT, ACCOUNTS, include_str!("probe.sh")],
    repairs: &[
        ALLOW_WRITES,
        BECOME_GROUP_PRIMARY,
        ENABLE_EVENTS,
        END_SESSION,
        PURGE_BINARY_LOGS,
        RECORD_EMPTY_TRANSACTIONS,
        Repair::new(
            RESET_PASSWORD,
            &[Optional(&Name)],
            &[CLIENT, ACCOUNTS, RESET],
        ),
        SET_MAX_CONNECTIONS,
    ],
    stopped_repairs: &[Repair::new(
        RESET_PASSWORD,
        &[Optional(&Name)],
        &[CLIENT, ACCOUNTS, include_str!("private-server.sh"), RESET],
    )],
    cure,
    listener: Some(Listener {
        default_port: 3306,
        action: "set bind-address=0.0.0.0 in its arguments or its option file, also in the \
                 manifest; that needs a restart",
        // No statement changes that setting.
        opening: Opening::ByArgument {
            argument: "--bind-address=0.0.0.0",
            images: &["mysql", "mariadb"],
        },
    }),
};

fn cure(trouble: Trouble<'_>) -> Option<Cure> {
    match trouble {
        Trouble::ReadOnly { setting, .. } => Cure::new(
            "unless that is intended, allow writes; correct its configuration, too",
            ALLOW_WRITES,
            &[setting],
        ),
        Trouble::NoConnections { limit } => Cure::new(
            "for now, raise the limit; each connection needs memory",
            SET_MAX_CONNECTIONS,
            &[&limit.saturating_add(limit / 2).to_string()],
        ),
        Trouble::Lock { session } => Cure::new(
            "if it holds the lock, and may be rolled back, end that session",
            END_SESSION,
            &[&session.to_string()],
        ),
        Trouble::NoMemory { .. }
        | Trouble::NoPlaceForReplicas
        | Trouble::MissingDatabase { .. }
        | Trouble::MovedWorker { .. }
        | Trouble::ProtectedMode
        | Trouble::SaveFailed
        | Trouble::RewriteFailed
        | Trouble::Wraparound
        | Trouble::Collation => None,
    }
}
