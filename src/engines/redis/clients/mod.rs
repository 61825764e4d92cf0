//! What the clients of Redis and Valkey find, and the cures.

use super::CLIENT;
use crate::engine::clients::{Clients, Cure, Listener, Opening, RESET_PASSWORD, Trouble};

/// The repair that prints the password of a server as a rule for `ACL SETUSER`.
pub(crate) const PASSWORD_HASH: &str = "password-hash";

const ACCOUNTS: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("accounts.sh")
);

pub(super) const CLIENTS: Clients = Clients {
    probe: &[ACCOUNTS, CLIENT, include_str!("probe.sh")],
    repairs: &[
        (
            RESET_PASSWORD,
            &[ACCOUNTS, CLIENT, include_str!("reset-password.sh")],
        ),
        (
            PASSWORD_HASH,
            &[ACCOUNTS, CLIENT, include_str!("password-hash.sh")],
        ),
    ],
    // Its data has no passwords.
    reset_while_stopped: None,
    cure,
    listener: Some(Listener {
        default_port: 6379,
        action: "listen on all addresses (Redis 7 or later); correct `bind` in its configuration, \
                 too",
        opening: Opening::AtOnce("redis-cli CONFIG SET bind '* -::*'"),
    }),
};

fn cure(trouble: Trouble<'_>) -> Option<Cure> {
    match trouble {
        Trouble::NoMemory { new_limit_bytes } => Some(Cure {
            action: "raise the limit, and then in its configuration, too",
            program: format!(
                "redis-cli CONFIG SET maxmemory {}mb",
                new_limit_bytes.div_ceil(1 << 20)
            ),
        }),
        Trouble::NoConnections { .. } => Some(Cure {
            action: "for now, disconnect the clients; they must reconnect",
            program: "redis-cli CLIENT KILL TYPE normal".to_owned(),
        }),
        Trouble::ProtectedMode => Some(Cure {
            action: "give it a password; or, if every pod that reaches it may use it, end that \
                     mode, and then in its configuration, too",
            program: "redis-cli CONFIG SET protected-mode no".to_owned(),
        }),
        Trouble::SaveFailed => Some(Cure {
            action: "once the disk works, save again, which ends MISCONF",
            program: "redis-cli BGSAVE".to_owned(),
        }),
        Trouble::RewriteFailed => Some(Cure {
            action: "once the disk works, rewrite the append-only file",
            program: "redis-cli BGREWRITEAOF".to_owned(),
        }),
        Trouble::ReadOnly { .. }
        | Trouble::Wraparound
        | Trouble::Collation
        | Trouble::Lock { .. }
        | Trouble::MissingDatabase { .. }
        | Trouble::NoPlaceForReplicas => None,
    }
}
