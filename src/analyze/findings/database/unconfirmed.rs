//! A database that no object declares. Every change is refused until the user has confirmed it.

use crate::analyze::facts::context::DatabaseContext;
use crate::model::{Code, Command, Finding, Severity, Workload};
use crate::phrase::list;

pub(crate) fn find(database: &DatabaseContext<'_>) -> Option<Finding> {
    let sets: Vec<&Workload> = database.sets.iter().map(|set| set.workload).collect();
    let confirmation = Command::confirm_database(&sets)?;
    let names: Vec<_> = sets.iter().map(|set| set.name()).collect();
    let message = format!(
        "StatefulSets {} replicate, but are not declared as one database",
        list(&names)
    );
    let subject = database.first().workload.database_subject();
    Some(
        Finding::sentence(Severity::Note, Code::DatabaseUnconfirmed, subject, message)
            .why("changes are refused until you confirm that")
            .next(confirmation),
    )
}
