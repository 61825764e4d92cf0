//! Recognises Patroni, and finds its container in a pod.

use crate::engine_api::fingerprint::{Evidence, Recognition, split_name};
use crate::engines::postgres;
use crate::model::{ContainerName, ContainerSpec, Pod, Workload};

/// The ports of PostgreSQL and of Patroni's REST API: only both together are evidence.
const PORTS: [u16; 2] = [5432, 8008];

/// Labels that only Patroni setups have: the key, and the value if the key alone is not evidence.
const LABELS: &[(&str, Option<&str>)] = &[
    ("application", Some("spilo")),
    ("postgres-operator.crunchydata.com/patroni", None),
];

/// Returns the evidence for Patroni.
pub(super) fn recognise(workload: &Workload) -> Option<Evidence> {
    let containers = &workload.template.containers;
    Evidence::label(workload, LABELS)
        .or_else(|| {
            containers
                .iter()
                .find(|container| has_image(container))
                .map(Evidence::image)
        })
        .or_else(|| {
            containers
                .iter()
                .find_map(find_variable)
                .map(|name| Evidence::Variable(name.to_owned()))
        })
        .or_else(|| {
            containers
                .iter()
                .any(has_ports)
                .then(|| Evidence::Ports(PORTS.into()))
        })
        .or_else(|| {
            containers
                .iter()
                .any(has_name)
                .then_some(Evidence::Other("container patroni"))
        })
}

/// Chooses Patroni's container, otherwise PostgreSQL's.
pub(super) fn container(pod: &Pod) -> Option<ContainerName> {
    let matchers: [fn(&ContainerSpec) -> bool; 4] = [
        has_ports,
        has_image,
        |container| find_variable(container).is_some(),
        has_name,
    ];
    let found = matchers
        .iter()
        .find_map(|matcher| pod.containers.iter().find(|container| matcher(container)));
    found
        .map(|container| container.name.clone())
        .or_else(|| postgres::FINGERPRINT.container(pod))
}

fn has_image(container: &ContainerSpec) -> bool {
    let parts = split_name(container.image_base());
    let has_part = |name: &str| parts.iter().any(|word| word == name);
    (has_part("spilo") || has_part("patroni")) && !has_part("exporter") && !has_part("operator")
}

/// Finds a variable that only Patroni or Spilo uses.
fn find_variable(container: &ContainerSpec) -> Option<&str> {
    let is_patroni = |name: &&String| name.starts_with("PATRONI_") || name.starts_with("SPILO_");
    container
        .env_names
        .iter()
        .find(is_patroni)
        .map(String::as_str)
}

fn has_ports(container: &ContainerSpec) -> bool {
    PORTS.iter().all(|port| container.ports.contains(port))
}

fn has_name(container: &ContainerSpec) -> bool {
    container.name.as_str() == "patroni"
}
