//! Servers that write the same files, unless `separation` reports all pods of the StatefulSet.

use crate::analyze::facts::context::SetContext;
use crate::analyze::facts::shared_files::{Overlap, Sharing};
use crate::engines;
use crate::model::{Call, Code, Command, Finding, Separation, Severity, Topology};
use crate::phrase::name_or_quote;

pub(crate) fn find(
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    sharings: &[Sharing<'_>],
) -> Option<Finding> {
    if matches!(topology.separation, Some(Separation::SharedDirectory(_))) {
        return None;
    }
    let (Sharing { own, other, .. }, path) =
        sharings.iter().find_map(|one| match &one.overlap {
            Overlap::Same(path) => Some((one, name_or_quote(path))),
            Overlap::Apart | Overlap::Unasked | Overlap::Unknown => None,
        })?;

    let namespace = &other.pod.meta.namespace;
    let is_foreign = *namespace != own.pod.meta.namespace;
    let mut evidence = format!("{} and {}", own.pod.meta.name, other.pod.meta.name);
    if is_foreign {
        evidence = format!("{evidence} in namespace {namespace}");
    }
    evidence = format!("{evidence} both write {path} on pvc/{}", own.claim);
    if is_foreign || other.claim != own.claim {
        evidence = format!("{evidence}, which pvc/{} leads to as well", other.claim);
    }

    let method = engines::by_name(engine).and_then(|engine| engine.dump);
    let dumps = method.map(|method| {
        let running = [own.pod, other.pod]
            .into_iter()
            .filter(|pod| pod.is_ready());
        let lines = running.map(|pod| method.line(&pod.name(), &pod.meta.namespace));
        lines
            .map(|line| Call::Line(line).into())
            .collect::<Command>()
    });
    let predicate = "shares its files with another server";
    let finding = Finding::new(
        Severity::Critical,
        Code::DataDirectoryShared,
        context.workload,
        predicate,
    );
    Some(
        finding
            .evidence(evidence)
            .why("they overwrite each other's files: do not stop either before you have its dump")
            .option(
                "stop the clients, and dump each running server",
                dumps.filter(|command| !command.calls.is_empty()),
            )
            .option(
                "afterwards, give each server its own new volume, and restore its dump there",
                None,
            ),
    )
}
