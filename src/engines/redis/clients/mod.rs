//! What the clients of Redis and Valkey find, and the cures.

use super::CLIENT;
use super::operations::{CHANGE, DATA_FILES, SNAPSHOTS, WRITES};
use crate::engine_api::clients::{Clients, Cure, Listener, Opening, Trouble};
use crate::engine_api::operation::Parameter::{self, Name, Number, Optional};
use crate::engine_api::repair::{RESET_PASSWORD, Repair, Streams};

const ACCOUNTS: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("accounts.sh")
);

const SESSION: &str = include_str!("session.sh");

/// The end of a script that sends one command.
const PRINT_REPLY: &str = r#"printf '%s\n' "$reply""#;

/// The script of a repair that sends one command. The first word is the pattern of its reply.
macro_rules! sending {
    ($words:literal) => {
        &[
            ACCOUNTS,
            CLIENT,
            SESSION,
            concat!("send ", $words, "\n"),
            PRINT_REPLY,
        ]
    };
}

/// The replica whose password the master is to accept.
pub(crate) const ACCEPT_PASSWORD: Repair = Repair {
    streams: Streams::Reads(&PASSWORD_HASH),
    ..Repair::new(
        "accept-password",
        &[Name],
        &[
            ACCOUNTS,
            CLIENT,
            SESSION,
            include_str!("accept-password.sh"),
        ],
    )
};

pub(super) const ALLOW_WRITES: Repair = Repair::new(
    "allow-writes",
    &[],
    &[
        ACCOUNTS,
        CLIENT,
        CHANGE,
        WRITES,
        DATA_FILES,
        SNAPSHOTS,
        include_str!("allow-writes.sh"),
    ],
);

/// The run ID of the server that has started without those writes.
pub(super) const LOAD_LAST_WRITES: Repair = Repair::new(
    "load-last-writes",
    &[Name],
    &[include_str!("load-last-writes.sh")],
);

const DISCONNECT_CLIENTS: Repair = Repair::new(
    "disconnect-clients",
    &[],
    sending!("'[0-9]*' CLIENT KILL TYPE normal"),
);

/// Otherwise the server writes a dump to its own disk first.
pub(crate) const DUMP_WITHOUT_DISK: Repair = Repair::new(
    "dump-without-disk",
    &[],
    sending!("OK CONFIG SET repl-diskless-sync yes"),
);

const END_PROTECTED_MODE: Repair = Repair::new(
    "end-protected-mode",
    &[],
    sending!("OK CONFIG SET protected-mode no"),
);

const LISTEN: Repair = Repair::new(
    "listen-on-all-addresses",
    &[],
    sending!("OK CONFIG SET bind '* -::*'"),
);

/// The port of the nodes of a cluster, and their pods.
pub(super) const MEET_NODES: Repair = Repair {
    repeated: &[Name],
    ..Repair::new(
        "meet-nodes",
        &[Number, Name],
        &[
            ACCOUNTS,
            CLIENT,
            SESSION,
            include_str!("../../recipients.sh"),
            include_str!("meet-nodes.sh"),
        ],
    )
};

const PASSWORD_HASH: Repair = Repair {
    streams: Streams::Prints(Parameter::PasswordHash),
    ..Repair::new(
        "password-hash",
        &[],
        &[ACCOUNTS, CLIENT, include_str!("password-hash.sh")],
    )
};

const REWRITE_AOF: Repair =
    Repair::new("rewrite-aof", &[], sending!("'Background *' BGREWRITEAOF"));

const SAVE_SNAPSHOT: Repair = Repair::new("save-snapshot", &[], sending!("'Background *' BGSAVE"));

/// The limit in MiB.
const SET_MAXMEMORY: Repair = Repair::new(
    "set-maxmemory-mib",
    &[Number],
    sending!(r#"OK CONFIG SET maxmemory "$1mb""#),
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[ACCOUNTS, CLIENT, include_str!("probe.sh")],
    repairs: &[
        ACCEPT_PASSWORD,
        ALLOW_WRITES,
        DISCONNECT_CLIENTS,
        DUMP_WITHOUT_DISK,
        END_PROTECTED_MODE,
        LISTEN,
        MEET_NODES,
        PASSWORD_HASH,
        Repair::new(
            RESET_PASSWORD,
            &[Optional(&Name)],
            &[ACCOUNTS, CLIENT, include_str!("reset-password.sh")],
        ),
        REWRITE_AOF,
        SAVE_SNAPSHOT,
        SET_MAXMEMORY,
    ],
    stopped_repairs: &[LOAD_LAST_WRITES],
    cure,
    listener: Some(Listener {
        default_port: 6379,
        action: "listen on all addresses (Redis 7 or later); correct `bind` in its configuration, \
                 too",
        opening: Opening::AtOnce(LISTEN),
    }),
};

fn cure(trouble: Trouble<'_>) -> Option<Cure> {
    match trouble {
        Trouble::NoMemory { new_limit_bytes } => Cure::new(
            "raise the limit, and then in its configuration, too",
            SET_MAXMEMORY,
            &[&new_limit_bytes.div_ceil(1 << 20).to_string()],
        ),
        Trouble::NoConnections { .. } => Cure::new(
            "for now, disconnect the clients; they must reconnect",
            DISCONNECT_CLIENTS,
            &[],
        ),
        Trouble::ProtectedMode => Cure::new(
            "give it a password; or, if every pod that reaches it may use it, end that mode, and \
             then in its configuration, too",
            END_PROTECTED_MODE,
            &[],
        ),
        Trouble::SaveFailed => Cure::new(
            "once the disk works, save again, which ends MISCONF",
            SAVE_SNAPSHOT,
            &[],
        ),
        Trouble::RewriteFailed => Cure::new(
            "once the disk works, rewrite the append-only file",
            REWRITE_AOF,
            &[],
        ),
        Trouble::ReadOnly { .. }
        | Trouble::Wraparound
        | Trouble::Collation
        | Trouble::Lock { .. }
        | Trouble::MissingDatabase { .. }
        | Trouble::MovedWorker { .. }
        | Trouble::NoPlaceForReplicas => None,
    }
}
