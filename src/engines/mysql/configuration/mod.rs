//! The state of MySQL and MariaDB that does not replicate. Variables are carried; accounts, plugins
//! and MEMORY tables are only named. The status of events depends on the role, see
//! `promotion::events`.

use super::{operations, server};
use crate::engine::configuration::{Configurator, MemoryKeeper};
use crate::engine::{MemberServer, ProbeAnswers};
use crate::model::{Applies, ContainerName, PodName, entry_names};
use crate::phrase::few;
use crate::plan::{Effect, Step, Timeout, Undo};

const TIMEOUT: Timeout = Timeout::seconds(60);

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
    revert: operations::REVERT_CONFIGURATION,
    discard: operations::DISCARD_CONFIGURATION,
    memory: Some(MemoryKeeper {
        save: operations::SAVE_CONFIGURATION,
        restore: operations::RESTORE_CONFIGURATION,
        required_replicas: None,
    }),
};

/// Gives a physical copy the variables that were set on the primary. The copy has its accounts and
/// plugins, but not `mysqld-auto.cnf`.
/// <https://dev.mysql.com/doc/refman/8.4/en/clone-plugin-limitations.html>
pub(super) fn configure_copy(
    answers: &ProbeAnswers<'_>,
    primary: &MemberServer,
    copy: &PodName,
    container: &ContainerName,
) -> Option<Step> {
    let from = primary.name();
    let configuration = answers.topology.configuration_of(&from)?;
    let keys = configuration.keys_with(|entry| entry.is_own() && entry.applies != Applies::Never);
    if keys.is_empty() {
        return None;
    }

    let effect = Effect::PipeToNewPod {
        from: primary.process(operations::EXPORT_CONFIGURATION.with_entries(&keys)),
        member: copy.clone(),
        container: container.clone(),
        description: format!("configure {copy} like {from}: {}", few(&entry_names(&keys))),
        operation: operations::ADOPT_CONFIGURATION.with_entries(&keys),
    };
    let undo = Undo::NotNeeded {
        why: "it changes only the new copy".to_owned(),
    };
    Some(Step::idempotent(effect, undo, TIMEOUT))
}
