//! How Redis and Valkey are recognised, and which containers of a pod are the server and the
//! sentinel.

use crate::engine_api::fingerprint::{Evidence, Fingerprint, Recognition, split_name};
use crate::model::{ContainerName, ContainerSpec, Pod, Workload};

/// Recognises servers, and sentinels in pods of their own.
pub(super) struct ServerOrSentinel;

impl Recognition for ServerOrSentinel {
    fn recognise(&self, workload: &Workload) -> Option<Evidence> {
        match only_sentinel(&workload.template.containers) {
            Some(sentinel) => Some(Evidence::image(sentinel)),
            None => FINGERPRINT.recognise(workload),
        }
    }

    fn container(&self, pod: &Pod) -> Option<ContainerName> {
        match only_sentinel(&pod.containers) {
            Some(sentinel) => Some(sentinel.name.clone()),
            None => FINGERPRINT.container(pod),
        }
    }
}

/// The fingerprint. Port 6379 alone is not enough: proxies and compatible servers use it, too.
pub(super) const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("redis")),
        ("app.kubernetes.io/name", Some("redis-cluster")),
        ("app.kubernetes.io/name", Some("valkey")),
        ("app.kubernetes.io/name", Some("valkey-cluster")),
    ],
    images: &["redis", "valkey"],
    sidecars: &[
        SENTINEL,
        "exporter",
        "metrics",
        "operator",
        "proxy",
        "predixy",
        "twemproxy",
        "haproxy",
        "envoy",
        "commander",
        "insight",
        "ui",
        "admin",
        "backup",
        "init",
        "config",
        "client",
        "shake",
    ],
    ports: &[&[SERVER_PORT, 16379], &[SERVER_PORT, SENTINEL_PORT]],
    variables: &[
        "REDIS_REPLICATION_MODE",
        "VALKEY_REPLICATION_MODE",
        "REDIS_AOF_ENABLED",
        "VALKEY_AOF_ENABLED",
    ],
};

/// Marks a sentinel in the names of images and containers.
const SENTINEL: &str = "sentinel";

/// Default port of a sentinel.
const SENTINEL_PORT: u16 = 26379;

/// Default port of a server.
const SERVER_PORT: u16 = 6379;

/// The sentinel of a pod that has no server.
pub(crate) fn only_sentinel(containers: &[ContainerSpec]) -> Option<&ContainerSpec> {
    let mut of_redis = containers
        .iter()
        .filter(|one| FINGERPRINT.has_server_image(one));
    let is_sentinel_image =
        |one: &&ContainerSpec| matches!(one.image_base(), "redis-sentinel" | "valkey-sentinel");
    let may_serve = containers
        .iter()
        .any(|one| one.ports.contains(&SERVER_PORT));
    match (of_redis.next(), of_redis.next()) {
        _ if may_serve => None,
        (Some(only), None) if is_sentinel(only) => Some(only),
        (None, _) => containers.iter().find(is_sentinel_image),
        (Some(_), _) => None,
    }
}

/// Returns the container of the sentinel of a pod.
pub(super) fn sentinel(pod: &Pod) -> Option<ContainerName> {
    if let Some(only) = only_sentinel(&pod.containers) {
        return Some(only.name.clone());
    }
    let server = FINGERPRINT.container(pod);
    let mut others = pod
        .containers
        .iter()
        .filter(|container| Some(&container.name) != server.as_ref());
    others
        .find(|container| is_sentinel(container))
        .map(|container| container.name.clone())
}

/// Whether a pod is declared as a sentinel. A user who can create it can also mount the Secrets of
/// its namespace, but a process cannot make its own pod match.
pub(crate) fn runs_sentinel(pod: &Pod) -> bool {
    let is_named = pod.meta.name.split('-').any(|word| word == SENTINEL);
    let has_program =
        |container: &ContainerSpec| FINGERPRINT.images.contains(&container.image_base());
    pod.containers.iter().any(is_sentinel) || (is_named && pod.containers.iter().any(has_program))
}

fn is_sentinel(container: &ContainerSpec) -> bool {
    let (image, name) = (
        split_name(container.image_base()),
        split_name(container.name.as_str()),
    );
    let is_exporter = |word: &String| word == "exporter" || word == "metrics";
    let named = image.iter().chain(&name).any(|word| word == SENTINEL)
        && !image.iter().chain(&name).any(is_exporter);
    named || container.starts_sentinel || container.ports.contains(&SENTINEL_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Workload;

    fn spec(name: &str, image: &str, ports: &[u16]) -> ContainerSpec {
        ContainerSpec {
            name: name.into(),
            image: image.to_owned(),
            ports: ports.to_vec(),
            ..ContainerSpec::default()
        }
    }

    fn evidence(containers: Vec<ContainerSpec>) -> Option<String> {
        let mut workload = Workload::default();
        workload.template.containers = containers;
        FINGERPRINT.recognise(&workload).map(|by| by.to_string())
    }

    #[test]
    fn server_images_are_recognised() {
        for (image, by) in [
            ("redis:7.2-alpine", "image redis:7.2-alpine"),
            ("docker.io/bitnami/redis:7.4.2", "image redis:7.4.2"),
            (
                "docker.io/bitnami/redis-cluster:7.4.2",
                "image redis-cluster:7.4.2",
            ),
            (
                "redis/redis-stack-server:latest",
                "image redis-stack-server:latest",
            ),
            ("valkey/valkey:8.1", "image valkey:8.1"),
        ] {
            assert_eq!(
                evidence(vec![spec("main", image, &[])]).as_deref(),
                Some(by),
                "{image}"
            );
        }
    }

    #[test]
    fn companion_images_are_not_recognised() {
        for image in [
            "oliver006/redis_exporter:v1.66",
            "bitnami/redis-sentinel:7.4",
            "rediscommander/redis-commander",
            "redis/redisinsight:2",
            "quay.io/spotahome/redis-operator:v1",
        ] {
            assert_eq!(evidence(vec![spec("c", image, &[])]), None, "{image}");
        }
        assert_eq!(
            evidence(vec![spec("sentinel", "redis:7", &[26379])]),
            None,
            "sentinels in a StatefulSet of their own have no data"
        );
    }

    #[test]
    fn a_pod_has_only_a_sentinel_if_nothing_in_it_may_be_a_server() {
        let by_command = ContainerSpec {
            starts_sentinel: true,
            ..spec("redis", "redis:7", &[])
        };
        let by_name = || spec("sentinel", "redis:7", &[]);
        let exporter = spec("metrics", "oliver006/redis_exporter:v1", &[9121]);
        for (containers, expected) in [
            (vec![by_command], true),
            (vec![exporter, by_name()], true),
            (vec![spec("main", "bitnami/redis-sentinel:7", &[])], true),
            (vec![spec("redis", "redis:7", &[]), by_name()], false),
            (vec![spec("both", "redis:7", &[6379, 26379])], false),
            (vec![spec("sentinel", "sorintlab/stolon:1", &[])], false),
        ] {
            let found = only_sentinel(&containers).is_some();
            assert_eq!(found, expected, "{containers:?}");
        }
    }

    #[test]
    fn server_and_sentinel_containers_are_distinguished() {
        let containers_of = |containers: Vec<ContainerSpec>| {
            let pod = Pod {
                containers,
                ..Pod::default()
            };
            (
                FINGERPRINT.container(&pod).map(|name| name.0),
                sentinel(&pod).map(|name| name.0),
            )
        };
        let expected = |server: &str, sidecar: Option<&str>| {
            (Some(server.to_owned()), sidecar.map(str::to_owned))
        };
        let server = || spec("redis", "bitnami/redis:7", &[6379]);
        let exporter = || spec("metrics", "bitnami/redis-exporter:1", &[9121]);
        assert_eq!(
            containers_of(vec![server(), exporter()]),
            expected("redis", None)
        );
        assert_eq!(
            containers_of(vec![
                spec("sentinel", "bitnami/redis-sentinel:7", &[26379]),
                exporter(),
                server()
            ]),
            expected("redis", Some("sentinel"))
        );
        let watcher = spec("watcher", "redis:7", &[26379]);
        assert_eq!(
            containers_of(vec![server(), watcher]),
            expected("redis", Some("watcher"))
        );
        let exporter = spec("sentinel-exporter", "oliver006/redis_exporter:v1", &[9121]);
        assert_eq!(
            containers_of(vec![server(), exporter]),
            expected("redis", None)
        );
    }
}
