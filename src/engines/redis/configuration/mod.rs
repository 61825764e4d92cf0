//! The settings, users and modules of a server. None of them replicates.
//! <https://github.com/redis/redis/issues/6738>

use super::{CLIENT, operations, probe};
use crate::engine::configuration::{Configurator, MemoryKeeper};

const SCRIPT: &[&str] = &[
    CLIENT,
    include_str!("../settings.sh"),
    include_str!("tables.sh"),
    include_str!("read.sh"),
];

pub(super) const CONFIGURATOR: Configurator = Configurator {
    probe: probe::ID,
    script: |_, _| SCRIPT.concat(),
    export: operations::EXPORT_CONFIGURATION,
    import: operations::IMPORT_CONFIGURATION,
    revert: operations::REVERT_CONFIGURATION,
    discard: operations::DISCARD_CONFIGURATION,
    memory: Some(MemoryKeeper {
        save: operations::SAVE_CONFIGURATION,
        restore: operations::RESTORE_CONFIGURATION,
    }),
};
