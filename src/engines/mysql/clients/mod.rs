//! What the clients of MySQL and MariaDB find, and the cures.

use crate::engine::clients::{Clients, Cure, Listener, Opening, RESET_PASSWORD, Trouble};
use crate::phrase::command;

const ACCOUNTS: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../client.sh"),
    include_str!("accounts.sh"),
    include_str!("../../accounts.sh")
);

const RESET: &str = include_str!("reset-password.sh");

pub(super) const CLIENTS: Clients = Clients {
    probe: &[ACCOUNTS, include_str!("probe.sh")],
    repairs: &[(RESET_PASSWORD, &[ACCOUNTS, RESET])],
    reset_while_stopped: Some(&[ACCOUNTS, include_str!("private-server.sh"), RESET]),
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
        Trouble::ReadOnly { setting, .. } => Some(Cure {
            action: "unless that is intended, allow writes; correct its configuration, too",
            program: command("mysql -e 'SET GLOBAL {} = OFF'", &[&setting]),
        }),
        Trouble::NoConnections { limit } => Some(Cure {
            action: "for now, raise the limit; each connection needs memory",
            program: format!(
                "mysql -e 'SET GLOBAL max_connections = {}'",
                limit.saturating_add(limit / 2)
            ),
        }),
        Trouble::Lock { session } => Some(Cure {
            action: "if it holds the lock, and may be rolled back, end that session",
            program: format!("mysql -e 'KILL {session}'"),
        }),
        Trouble::NoMemory { .. }
        | Trouble::NoPlaceForReplicas
        | Trouble::MissingDatabase { .. }
        | Trouble::ProtectedMode
        | Trouble::SaveFailed
        | Trouble::RewriteFailed
        | Trouble::Wraparound
        | Trouble::Collation => None,
    }
}
