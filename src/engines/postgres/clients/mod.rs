//! What the clients of PostgreSQL find, and the cures.

use crate::engine::clients::{Clients, Cure, Listener, Opening, RESET_PASSWORD, Trouble};
use crate::phrase::command;

const REFRESH_COLLATION: &str = "refresh-collation";

const ACCOUNTS: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../server.sh"),
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

const RESET: &str = include_str!("reset-password.sh");

pub(super) const CLIENTS: Clients = Clients {
    probe: &[ACCOUNTS, include_str!("probe.sh")],
    repairs: &[
        (RESET_PASSWORD, &[ACCOUNTS, RESET]),
        (
            REFRESH_COLLATION,
            &[ACCOUNTS, include_str!("refresh-collation.sh")],
        ),
        ("end-idle-sessions", &[include_str!("end-idle-sessions.sh")]),
    ],
    reset_while_stopped: Some(&[
        ACCOUNTS,
        include_str!("../own-start.sh"),
        include_str!("private-server.sh"),
        RESET,
    ]),
    cure,
    listener: Some(Listener {
        default_port: 5432,
        action: "set listen_addresses, and restart; if the arguments of the container set it, \
                 change those instead",
        opening: Opening::AtRestart(r#"psql -c "ALTER SYSTEM SET listen_addresses = '*'""#),
    }),
};

fn cure(trouble: Trouble<'_>) -> Option<Cure> {
    Some(match trouble {
        Trouble::ReadOnly { database, .. } => Cure {
            action: "unless that is intended, allow writes",
            program: match database {
                Some(database) => command(
                    "psql -c 'BEGIN READ WRITE; ALTER DATABASE \"{}\" RESET \
                     default_transaction_read_only; COMMIT'",
                    &[&database],
                ),
                None => {
                    "psql -d postgres -c 'ALTER SYSTEM SET default_transaction_read_only = off' \
                     -c 'SELECT pg_reload_conf()'"
                        .to_owned()
                }
            },
        },
        Trouble::NoConnections { .. } => Cure {
            action: "for now, end the idle sessions; their clients must reconnect",
            program: "psql -d postgres -c \"SELECT count(pg_terminate_backend(pid)) FROM \
                      pg_stat_activity WHERE state = 'idle'\""
                .to_owned(),
        },
        Trouble::Wraparound => Cure {
            action: "end old and prepared transactions, drop stale slots, then vacuum",
            // Truncation would need a transaction ID.
            program: "vacuumdb --all --no-truncate".to_owned(),
        },
        Trouble::Collation => Cure {
            action: "rebuild the indexes and record the new version; queries of each table wait \
                     meanwhile",
            program: REFRESH_COLLATION.to_owned(),
        },
        Trouble::MissingDatabase { name, owner } => Cure {
            action: "if it is to be a new, empty database, create it",
            program: command("createdb --owner {} {}", &[&owner, &name]),
        },
        Trouble::Lock { session } => Cure {
            action: "if its transaction may be rolled back, end that session",
            program: format!("psql -c 'SELECT pg_terminate_backend({session})'"),
        },
        Trouble::NoMemory { .. }
        | Trouble::SaveFailed
        | Trouble::RewriteFailed
        | Trouble::ProtectedMode
        | Trouble::NoPlaceForReplicas => return None,
    })
}
