//! The configuration files of PostgreSQL. Roles and jobs are in tables, which replicate.

use super::{PROBE_ID, operations};
use crate::engine_api::configuration::Configurator;

const SCRIPT: &str = concat!(
    include_str!("../../env_or_file.sh"),
    include_str!("../server.sh"),
    include_str!("tables.sh"),
    include_str!("read.sh")
);

pub(super) const CONFIGURATOR: Configurator = Configurator {
    probe: PROBE_ID,
    script: |_, _| SCRIPT.to_owned(),
    export: operations::EXPORT_CONFIGURATION,
    import: operations::IMPORT_CONFIGURATION,
    adopt: None,
    revert: operations::REVERT_CONFIGURATION,
    discard: operations::DISCARD_CONFIGURATION,
    memory: None,
};
