//! The settings, users and modules of a server. None of them replicates.
//! <https://github.com/redis/redis/issues/6738>

mod new_node;

pub(super) use self::new_node::NewNode;
use super::{CLIENT, operations, probe};
use crate::engine_api::configuration::{Configurator, MemoryKeeper};
use crate::model::{ContainerName, Workload};

fn script(workload: &Workload, server: &ContainerName) -> String {
    let mut containers = workload.template.containers.iter();
    let omits_login =
        containers.any(|container| container.name == *server && container.omits_replication_login);
    let parameter = format!("template_omits_login={omits_login}\n");
    [
        CLIENT,
        include_str!("../settings.sh"),
        include_str!("tables.sh"),
        parameter.as_str(),
        include_str!("read.sh"),
    ]
    .concat()
}

pub(super) const CONFIGURATOR: Configurator = Configurator {
    probe: probe::ID,
    script,
    export: operations::EXPORT_CONFIGURATION,
    import: operations::IMPORT_CONFIGURATION,
    adopt: Some(operations::ADOPT_CONFIGURATION),
    revert: operations::REVERT_CONFIGURATION,
    discard: operations::DISCARD_CONFIGURATION,
    memory: Some(MemoryKeeper {
        save: operations::SAVE_CONFIGURATION,
        restore: operations::RESTORE_CONFIGURATION,
        required_replicas: Some("min-replicas-to-write"),
    }),
};
