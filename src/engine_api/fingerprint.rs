//! How a workload's engine is recognised, and which container runs it.

use std::fmt;

use itertools::Itertools;

use crate::model::{ContainerName, ContainerSpec, Pod, Workload};
use crate::phrase::name_or_quote;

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

/// Words in the name of a container that may say what its database is for. Others, such as
/// `sentinel` or `mongos`, name another program in the image of the server.
const PURPOSES: &[&str] = &[
    "admin", "client", "config", "log", "meta", "metrics", "monitor", "ui", "web",
];

/// Whether the ports of a container are no evidence of an engine, because its image or name is that
/// of another system.
fn is_other_system(container: &ContainerSpec) -> bool {
    let (image, name) = (
        split_name(container.image_base()),
        split_name(container.name.as_str()),
    );
    image
        .iter()
        .chain(&name)
        .any(|word| OTHER_SYSTEMS.contains(&word.as_str()))
}

/// What shows that a workload runs an engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Its name and tag, without the registry.
    Image(String),
    /// Its key and value.
    Label(&'static str, String),
    /// The weakest evidence: other systems use the same ports.
    Ports(Vec<u16>),
    Variable(String),
    Other(&'static str),
}

impl Evidence {
    pub(crate) fn image(container: &ContainerSpec) -> Self {
        let tag = container
            .image_tag()
            .map_or_default(|tag| format!(":{tag}"));
        Self::Image(name_or_quote(format!("{}{tag}", container.image_base())))
    }

    /// Finds one of these labels on a workload or its pods: the key, and the value if the key alone
    /// is ambiguous.
    pub(crate) fn label(
        workload: &Workload,
        labels: &[(&'static str, Option<&str>)],
    ) -> Option<Self> {
        labels.iter().find_map(|(key, required)| {
            let value = workload
                .meta
                .labels
                .get(*key)
                .or_else(|| workload.template.labels.get(*key))?;
            required
                .is_none_or(|required| required == value)
                .then(|| Self::Label(key, value.clone()))
        })
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Image(image) => write!(f, "image {image}"),
            Self::Label(key, value) => write!(f, "label {key}={value}"),
            Self::Ports(ports) => {
                let noun = if ports.len() == 1 { "port" } else { "ports" };
                write!(f, "{noun} {}", ports.iter().join(" and "))
            }
            Self::Variable(name) => write!(f, "variable {name}"),
            Self::Other(text) => f.write_str(text),
        }
    }
}

/// How an engine is recognised.
pub(crate) trait Recognition: Sync {
    /// Returns the evidence that the workload runs the engine.
    fn recognise(&self, workload: &Workload) -> Option<Evidence>;

    /// Returns the container of a pod that runs the engine.
    fn container(&self, pod: &Pod) -> Option<ContainerName>;
}

/// The characteristics of an engine.
pub(crate) struct Fingerprint {
    /// Labels: the key, and the value if the key alone is ambiguous.
    pub(crate) labels: &'static [(&'static str, Option<&'static str>)],
    /// Words in the image name of a server, or whole names.
    pub(crate) images: &'static [&'static str],
    /// Words in the image or container name of tools around a server: exporters, operators.
    pub(crate) sidecars: &'static [&'static str],
    /// Groups of ports that only a server declares together. Most ports are ambiguous alone.
    pub(crate) ports: &'static [&'static [u16]],
    /// Environment variables that only a server has. A final `*` matches any suffix.
    pub(crate) variables: &'static [&'static str],
}

impl Recognition for Fingerprint {
    /// Returns the characteristic that identifies the engine. The image is checked first, because
    /// it is the most specific.
    fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        let servers = self.possible_servers(&workload.template.containers);
        let image = || {
            servers
                .iter()
                .find(|container| self.has_image(container))
                .map(|server| Evidence::image(server))
        };
        let label = || Evidence::label(workload, self.labels).filter(|_| !servers.is_empty());
        let port = || {
            servers
                .iter()
                .filter(|one| !is_other_system(one))
                .find_map(|one| self.declared_ports(one))
        };
        let variable = || {
            servers
                .iter()
                .find_map(|container| self.variable(container))
        };
        image()
            .or_else(label)
            .or_else(|| port().map(|ports| Evidence::Ports(ports.into())))
            .or_else(|| variable().map(|name| Evidence::Variable(name.to_owned())))
    }

    /// Returns the server's container: by image and ports, by image, by ports, and finally the only
    /// container.
    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        let possible = self.possible_servers(&pod.containers);
        let servers = || possible.iter().copied();
        let only = || {
            if let [only] = pod.containers.as_slice() {
                Some(only)
            } else {
                None
            }
        };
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
    /// It matches no workload.
    pub(crate) const NONE: Self = Self {
        labels: &[],
        images: &[],
        sidecars: &[],
        ports: &[],
        variables: &[],
    };

    /// Whether a container has the image of the server, and not that of a tool for it.
    pub(crate) fn has_server_image(&self, container: &ContainerSpec) -> bool {
        self.has_image(container) && !self.names_tool(&split_name(container.image_base()))
    }

    fn has_image(&self, container: &ContainerSpec) -> bool {
        let image = container.image_base();
        self.images.contains(&image)
            || split_name(image)
                .iter()
                .any(|word| self.images.contains(&word.as_str()))
    }

    /// The containers with neither the image nor the name of a tool. A word for a purpose only
    /// chooses among several of them: the only one may be called `metrics-db`.
    fn possible_servers<'c>(&self, containers: &'c [ContainerSpec]) -> Vec<&'c ContainerSpec> {
        let mut servers: Vec<_> = containers
            .iter()
            .filter(|container| !self.names_tool(&split_name(container.image_base())))
            .collect();
        let is_only_one = matches!(servers[..], [only] if self.has_image(only));
        servers.retain(|container| {
            let mut words = split_name(container.name.as_str());
            if is_only_one {
                words.retain(|word| !PURPOSES.contains(&word.as_str()));
            }
            !self.names_tool(&words)
        });
        servers
    }

    fn names_tool(&self, words: &[String]) -> bool {
        words
            .iter()
            .any(|word| self.sidecars.contains(&word.as_str()))
    }

    fn declared_ports(&self, container: &ContainerSpec) -> Option<&'static [u16]> {
        self.ports
            .iter()
            .copied()
            .find(|group| group.iter().all(|port| container.ports.contains(port)))
    }

    fn variable<'c>(&self, container: &'c ContainerSpec) -> Option<&'c str> {
        container
            .env_names
            .iter()
            .map(String::as_str)
            .find(|name| self.is_server_variable(name))
    }

    fn is_server_variable(&self, name: &str) -> bool {
        self.variables
            .iter()
            .any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => name.starts_with(prefix),
                None => name == *pattern,
            })
    }
}

/// Splits a name into lower-case words without trailing version digits.
pub(crate) fn split_name(name: &str) -> Vec<String> {
    let strip_version = |word: &str| {
        word.trim_end_matches(|letter: char| letter.is_ascii_digit())
            .to_ascii_lowercase()
    };
    name.split(|letter: char| !letter.is_ascii_alphanumeric())
        .map(strip_version)
        .filter(|word| !word.is_empty())
        .collect()
}
