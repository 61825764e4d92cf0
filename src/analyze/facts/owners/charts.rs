//! The Helm values that set the number of replicas, by chart.

use std::collections::BTreeMap;

use crate::analyze::facts::Owner;
use crate::model::Meta;

/// Chart, component, and the value for its replicas. The component is empty where a chart has a
/// single StatefulSet. Several vendors have charts named `redis` and `valkey`, with different
/// values; only Bitnami's have these components.
const VALUES: &[(&str, &str, &str)] = &[
    ("cassandra", "", "replicaCount"),
    ("clickhouse", "keeper", "keeper.replicaCount"),
    ("clickhouse", "clickhouse", "replicaCount"),
    ("cockroachdb", "", "statefulset.replicas"),
    ("consul", "", "replicaCount"),
    (
        "elasticsearch",
        "coordinating-only",
        "coordinating.replicaCount",
    ),
    ("elasticsearch", "data", "data.replicaCount"),
    ("elasticsearch", "ingest", "ingest.replicaCount"),
    ("elasticsearch", "master", "master.replicaCount"),
    ("elasticsearch", "", "replicas"),
    ("kafka", "broker", "broker.replicaCount"),
    ("kafka", "controller-eligible", "controller.replicaCount"),
    ("mariadb", "secondary", "secondary.replicaCount"),
    ("mariadb-galera", "", "replicaCount"),
    ("mongodb", "hidden", "hidden.replicaCount"),
    ("mongodb", "mongodb", "replicaCount"),
    ("mysql", "secondary", "secondary.replicaCount"),
    ("nats", "", "config.cluster.replicas"),
    (
        "opensearch",
        "coordinating-only",
        "coordinating.replicaCount",
    ),
    ("opensearch", "data", "data.replicaCount"),
    ("opensearch", "ingest", "ingest.replicaCount"),
    ("opensearch", "master", "master.replicaCount"),
    ("opensearch", "", "replicas"),
    ("postgresql", "read", "readReplicas.replicaCount"),
    ("postgresql-ha", "postgresql", "postgresql.replicaCount"),
    ("rabbitmq", "", "replicaCount"),
    ("redis", "master", "master.count"),
    ("redis", "node", "replica.replicaCount"),
    ("redis", "replica", "replica.replicaCount"),
    ("redis-cluster", "", "cluster.nodes"),
    ("valkey", "primary", "primary.replicaCount"),
    ("valkey", "node", "replica.replicaCount"),
    ("valkey", "replica", "replica.replicaCount"),
    ("valkey-cluster", "", "cluster.nodes"),
    ("yugabyte", "yb-master", "replicas.master"),
    ("yugabyte", "yb-tserver", "replicas.tserver"),
    ("zookeeper", "", "replicaCount"),
];

/// Labels with the name of the chart, with or without its version.
const CHART_LABELS: [&str; 2] = ["helm.sh/chart", "chart"];

/// Labels with the component of the chart; the first existing one counts.
const COMPONENT_LABELS: [&str; 3] = [
    "app.kubernetes.io/component",
    "app.kubernetes.io/name",
    "app",
];

/// The chart of a StatefulSet, with the value to change for another number of replicas.
pub(super) fn of(meta: &Meta) -> Option<Owner> {
    let labels = &meta.labels;
    let is_mark = |key: &&str| labels.get(*key).is_some_and(|by| by == "Helm");
    // `heritage` is the label of older charts that Helm did not install itself.
    let mark = ["app.kubernetes.io/managed-by", "heritage"]
        .into_iter()
        .find(is_mark)?;
    let setting = replicas_value(labels).unwrap_or("its number of replicas");
    let section = match labels.get(COMPONENT_LABELS[0]) {
        Some(part) if part == "primary" => "primary.",
        _ if replicas_value(labels).is_some() => "",
        _ => "[SECTION.]",
    };
    // Charts that are rendered and applied by other tools have no release.
    let source = match meta.annotations.get("meta.helm.sh/release-name") {
        Some(release) => format!("release {release}"),
        None => "its chart".to_owned(),
    };
    Some(Owner {
        title: "Helm".to_owned(),
        by: format!("label {mark}=Helm"),
        instead: Some(match replicas_value(labels) {
            // Charts of several vendors have the same name.
            Some(value) => format!("{value} or its equivalent in the values of {source}"),
            None => format!("{setting} in the values of {source}"),
        }),
        volumes: Some(format!(
            "{}persistence",
            setting
                .strip_suffix("replicaCount")
                .or(setting.strip_suffix("count"))
                .unwrap_or(section)
        )),
        is_gitops: true,
        // Helm reverts changes only with the next upgrade.
        ..Owner::default()
    })
}

fn replicas_value(labels: &BTreeMap<String, String>) -> Option<&'static str> {
    let chart = without_version(CHART_LABELS.iter().find_map(|key| labels.get(*key))?);
    let component = COMPONENT_LABELS
        .iter()
        .find_map(|key| labels.get(*key))
        .map_or("", String::as_str);
    let fits = |part: &str| part.is_empty() || part == component;
    VALUES
        .iter()
        .find(|(of, part, _)| *of == chart && fits(part))
        .map(|(_, _, value)| *value)
}

/// `postgresql-ha-14.0.2` without its version.
fn without_version(chart: &str) -> &str {
    match chart.rsplit_once('-') {
        Some((name, version)) if version.starts_with(|first: char| first.is_ascii_digit()) => name,
        _ => chart,
    }
}

#[cfg(test)]
mod tests {
    use super::replicas_value;
    use crate::analyze::tests::build::labels;

    #[test]
    fn a_value_is_named_only_for_the_chart_that_has_it() {
        for (chart, name) in [("valkey-0.11.0", "valkey"), ("redis-0.9.0", "redis")] {
            let mut labels = labels(&[("helm.sh/chart", chart), ("app.kubernetes.io/name", name)]);
            assert_eq!(replicas_value(&labels), None);
            labels.insert(
                "app.kubernetes.io/component".to_owned(),
                "replica".to_owned(),
            );
            assert_eq!(replicas_value(&labels), Some("replica.replicaCount"));
        }
    }
}
