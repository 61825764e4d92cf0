//! The state of MySQL and MariaDB that does not replicate. Variables are carried; accounts, plugins
//! and MEMORY tables are only named. The status of events depends on the role, see
//! `promotion::events`.

use super::{operations, server};
use crate::engine_api::configuration::{Configurator, MemoryKeeper};

const SCRIPT: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../client.sh"),
    include_str!("connect.sh"),
    include_str!("variables.sh"),
    include_str!("accounts.sh"),
    include_str!("read.sh")
);

pub(super) const CONFIGURATOR: Configurator = Configurator {
    probe: server::ID,
    script: |_, _| SCRIPT.to_owned(),
    export: operations::EXPORT_CONFIGURATION,
    import: operations::IMPORT_CONFIGURATION,
    // A clone has the accounts and plugins, but not `mysqld-auto.cnf`.
    // https://dev.mysql.com/doc/refman/8.4/en/clone-plugin-limitations.html
    adopt: Some(operations::ADOPT_CONFIGURATION),
    revert: operations::REVERT_CONFIGURATION,
    discard: operations::DISCARD_CONFIGURATION,
    memory: Some(MemoryKeeper {
        save: operations::SAVE_CONFIGURATION,
        restore: operations::RESTORE_CONFIGURATION,
        required_replicas: None,
    }),
};
