//! How a workload's engine is recognised, and which container runs it.

use std::collections::BTreeMap;

use super::postgres::{describe_image, split_name};
use crate::model::{ContainerName, ContainerSpec, Pod, Workload};

/// Words in the image or container names of systems that have the ports of a supported engine.
const OTHER_SYSTEMS: &[&str] = &[
    "cloudsql",
    "crate",
    "cratedb",
    "materialized",
    "pd",
    "questdb",
    "risingwave",
    "scylla",
    "scylladb",
    "tidb",
    "tikv",
];

/// Whether the ports of a container are no evidence of an engine, because its image or name is that of another system.
pub(super) fn is_other_system(container: &ContainerSpec) -> bool {
    let (image, name) = (split_name(container.image_base()), split_name(container.name.as_str()));
    image.iter().chain(&name).any(|word| OTHER_SYSTEMS.contains(&word.as_str()))
}

/// How an engine is recognised.
pub(super) trait Recognition: Sync {
    /// Returns the evidence that the workload runs the engine.
    fn recognise(&self, workload: &Workload) -> Option<String>;

    /// Returns the container of a pod that runs the engine.
    fn container(&self, pod: &Pod) -> Option<ContainerName>;
}

/// The characteristics of an engine.
pub(super) struct Fingerprint {
    /// Labels: the key, and the value if the key alone is ambiguous.
    pub(super) labels: &'static [(&'static str, Option<&'static str>)],
    /// Words in the image name of a server.
    pub(super) images: &'static [&'static str],
    /// Words in the image or container name of tools around a server: exporters, operators.
    pub(super) sidecars: &'static [&'static str],
    /// Pairs of ports that only a server declares together. Each port alone is ambiguous.
    pub(super) ports: &'static [[u16; 2]],
    /// Environment variables that only a server has.
    pub(super) variables: &'static [&'static str],
}

impl Recognition for Fingerprint {
    /// Returns the characteristic that identifies the engine. The image is checked first, because it is the most specific.
    fn recognise(&self, workload: &Workload) -> Option<String> {
        let servers: Vec<_> =
            workload.template.containers.iter().filter(|container| !self.is_sidecar(container)).collect();
        let image = || servers.iter().find(|container| self.has_image(container)).map(|server| describe_image(server));
        let label = || self.label(&[&workload.meta.labels, &workload.template.labels]).filter(|_| !servers.is_empty());
        let port = || servers.iter().filter(|one| !is_other_system(one)).find_map(|one| self.declared_ports(one));
        let variable = || servers.iter().find_map(|container| self.variable(container));
        image()
            .or_else(label)
            .or_else(|| port().map(|[one, other]| format!("ports {one} and {other}")))
            .or_else(|| variable().map(|name| format!("variable {name}")))
    }

    /// Returns the server's container: by image and ports, by image, by ports, and finally the only container.
    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        let servers = || pod.containers.iter().filter(|container| !self.is_sidecar(container));
        let only = || if let [only] = pod.containers.as_slice() { Some(only) } else { None };
        servers()
            .filter(|container| self.has_image(container))
            .find(|container| self.declared_ports(container).is_some())
            .or_else(|| servers().find(|container| self.has_image(container)))
            .or_else(|| servers().find(|container| self.declared_ports(container).is_some()))
            .or_else(only)
            .map(|container| container.name.clone())
    }
}

impl Fingerprint {
    fn label(&self, labels: &[&BTreeMap<String, String>]) -> Option<String> {
        self.labels.iter().find_map(|(key, required)| {
            let value = labels.iter().find_map(|labels| labels.get(*key))?;
            required.is_none_or(|required| required == value).then(|| format!("label {key}={value}"))
        })
    }

    fn has_image(&self, container: &ContainerSpec) -> bool {
        split_name(container.image_base()).iter().any(|word| self.images.contains(&word.as_str()))
    }

    fn is_sidecar(&self, container: &ContainerSpec) -> bool {
        let (image, name) = (split_name(container.image_base()), split_name(container.name.as_str()));
        image.iter().chain(&name).any(|word| self.sidecars.contains(&word.as_str()))
    }

    fn declared_ports(&self, container: &ContainerSpec) -> Option<[u16; 2]> {
        self.ports.iter().copied().find(|both| both.iter().all(|port| container.ports.contains(port)))
    }

    fn variable<'c>(&self, container: &'c ContainerSpec) -> Option<&'c str> {
        container.env_names.iter().map(String::as_str).find(|name| self.variables.contains(name))
    }
}
