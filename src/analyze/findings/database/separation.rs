//! Servers that do not replicate, and servers on one data directory.

use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::names;
use crate::engines;
use crate::model::{
    Call, Change, ClaimName, Code, Command, DumpMethod, Finding, PodName, Remedy, Request,
    Resource, Separation, Severity, Topology,
};
use crate::phrase::kubectl;

/// The findings that take the pods for copies of each other.
const OF_COPIES: [Code; 11] = [
    Code::TwoPrimaries,
    Code::StalePrimary,
    Code::FormerPrimary,
    Code::SeparateCluster,
    Code::TimelineDiverged,
    Code::ServerIdShared,
    Code::RolloutOrder,
    Code::PdbMissing,
    Code::NodeShared,
    Code::ZoneShared,
    Code::VolumesInOneZone,
];

/// Adds the finding, and removes those that it makes untrue.
pub(crate) fn find(
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    let Some(separation) = &topology.separation else {
        return;
    };
    let Some(method) = engines::by_name(engine).and_then(|engine| engine.dump) else {
        return;
    };
    let servers = Servers {
        context,
        topology,
        method,
        first: context.workload.pod_name(context.workload.first_ordinal),
    };
    findings.retain(|finding| !OF_COPIES.contains(&finding.code));
    findings.push(match separation {
        Separation::Independent => servers.independent(),
        Separation::SharedDirectory(claim) => servers.on_one_directory(claim),
    });
}

struct Servers<'s, 'a> {
    context: &'s SetContext<'a>,
    topology: &'s Topology,
    method: DumpMethod,
    /// The one that remains after a scale-down.
    first: PodName,
}

impl Servers<'_, '_> {
    fn independent(&self) -> Finding {
        let context = self.context;
        let pods: Vec<String> = self
            .topology
            .primaries()
            .map(|member| member.pod.to_string())
            .collect();
        let finding = |severity| {
            let predicate = format!("runs {} independent servers", pods.len());
            Finding::new(
                severity,
                Code::IndependentServers,
                context.workload,
                predicate,
            )
            .evidence(format!(
                "{} do not replicate, and each has its own data",
                names::list(&pods)
            ))
        };
        let services = context
            .index
            .services_selecting(context.namespace(), &context.workload.template.labels);
        let balancing = services.iter().find(|service| {
            let name = &service.meta.name;
            !service.is_headless() && !name.ends_with("metrics") && !name.ends_with("exporter")
        });
        let problem = match balancing {
            Some(service) => finding(Severity::Critical).why(format!(
                "service/{} sends each connection to any of them, so clients find only a part of \
                 their data",
                service.meta.name
            )),
            None if context.index.has_read(Resource::Services) => {
                return finding(Severity::Note).why("clients must connect to the name of a pod");
            }
            None => finding(Severity::Warning)
                .why("if a Service leads to all of them, clients find only a part of their data"),
        };

        // A snapshot on a PVC is a dump already. Asking for another one would count as replication.
        let removed = self
            .topology
            .primaries()
            .filter(|member| member.pod != self.first && member.snapshot_file.is_none());
        let dumps = removed.map(|member| self.dump(&member.pod));
        let command: Command = dumps.chain([self.scale_down()]).collect();
        let keep_first = Remedy::new(
            format!("stop the clients, and continue with {} alone", self.first),
            command,
        );
        problem
            .remedy(keep_first.remark("the other data is kept for you to merge"))
            .option(
                "if they are independent on purpose, give each pod its own Service instead",
                None,
            )
    }

    fn on_one_directory(&self, claim: &ClaimName) -> Finding {
        let first = &self.first;
        let predicate = "runs several servers on one data directory";
        let finding = Finding::new(
            Severity::Critical,
            Code::DataDirectoryShared,
            self.context.workload,
            predicate,
        )
        .evidence(format!("its pods share pvc/{claim}"));
        // A server that was not queried may have writes, too.
        let running: Vec<_> = self
            .context
            .ordinals
            .iter()
            .filter(|ordinal| ordinal.is_ready() || self.topology.has_role(&ordinal.name))
            .collect();
        let is_first_ready = self
            .context
            .ordinal_of(first)
            .is_some_and(OrdinalContext::is_ready);
        let only_one_runs = "a second server cannot start, or corrupts the files of the first";
        if running.len() < 2 && is_first_ready {
            return finding
                .why(only_one_runs)
                .option(format!("continue with {first} alone"), self.scale_down());
        }

        let dumps = running.iter().map(|ordinal| self.dump(&ordinal.name));
        let stop_others = if is_first_ready {
            self.scale_down()
        } else {
            self.stop_others_by_kubectl()
        };
        // The server that stops last leaves its state in the files. PostgreSQL also aborts once it
        // notices that the other one has removed the lock file.
        let restart = self.context.change(Change::DeletePod(first.clone()));
        let command: Command = dumps.chain([stop_others, restart]).collect();
        let finding = finding.option(
            format!("stop the clients, dump each running server, and restart {first} alone"),
            command,
        );
        if running.len() < 2 {
            return finding.why(only_one_runs);
        }
        finding
            .why("they overwrite each other's files: do not stop either before you have its dump")
            .option(
                "afterwards, restore the dumps on a new volume: these files may be damaged",
                None,
            )
    }

    /// The first pod may be down because another one has locked the files. `scale-down` then
    /// refuses, and with `OrderedReady` the controller removes no pod.
    fn stop_others_by_kubectl(&self) -> Command {
        let mut command = self.context.change(Change::Scale {
            set: self.context.workload.name(),
            replicas: 1,
        });
        for pod in self.context.pods() {
            if pod.name() != self.first {
                command.calls.push(Call::Line(kubectl(
                    "delete pod {} --ignore-not-found -n {}",
                    &[&pod.meta.name, &pod.meta.namespace],
                )));
            }
        }
        command
    }

    fn dump(&self, pod: &PodName) -> Command {
        Call::Line(self.method.line(pod, &self.context.workload.meta.namespace)).into()
    }

    fn scale_down(&self) -> Command {
        self.context.plugin(Request::ScaleDown {
            set: self.context.workload.name(),
            replicas: 1,
        })
    }
}
