//! Operators that create StatefulSets from a custom resource, or run pods without them.

use std::collections::{BTreeMap, BTreeSet};

use crate::analyze::facts::Owner;
use crate::model::{Meta, Pod, is_name};
use crate::phrase::{CommandLine, Text, ToText, kubectl, text};

struct Operator {
    title: &'static str,
    /// API group and kind of the custom resource that owns the StatefulSets.
    resource: (&'static str, &'static str),
    /// A label that only this operator sets, `KEY` or `KEY=VALUE`, and the label with the name of
    /// the custom resource. For StatefulSets without an owner reference.
    labels: Option<(&'static str, &'static str)>,
    /// The field for the number of members; `{}` is the custom resource.
    instead: &'static str,
    /// Whether it refuses to scale down.
    only_grows: bool,
    /// How to switch the primary over, if the operator chooses it: from its documentation, or else
    /// from its source. The planner fills in `{primary}`, `{candidate}`, its `{ordinal}` and its
    /// StatefulSet as `{instance}`.
    switch: Option<fn() -> Text>,
    /// How to make it restart the members, from its documentation. Takes the custom resource.
    restart: fn(&str) -> Text,
    /// The field for the volumes, from its documentation.
    volumes: &'static str,
}

fn pgo_switchover() -> Text {
    let enable = patch(
        "postgrescluster",
        r#"{"patroni":{"switchover":{"enabled":true,"targetInstance":"{instance}"}}}"#,
    );
    let trigger = kubectl(
        "annotate postgrescluster {name} -n {namespace} --overwrite \
         postgres-operator.crunchydata.com/trigger-switchover=\"$(date)\"",
        &[],
    );
    enable.and(trigger).to_text()
}

/// Changes the `spec` of the custom resource.
fn patch(kind: &str, spec: &str) -> CommandLine {
    CommandLine::new(format!(
        r#"patch {kind} {{name}} -n {{namespace}} --type merge -p '{{"spec":{spec}}}'"#
    ))
}

fn rollout_restart(resource: &str) -> Text {
    text!(
        "run {} on the StatefulSet of {resource}",
        kubectl("rollout restart", &[])
    )
}

const OPERATORS: &[Operator] = &[
    Operator {
        title: "Zalando postgres-operator",
        volumes: "spec.volume",
        resource: ("acid.zalan.do", "postgresql"),
        labels: Some(("application=spilo", "cluster-name")),
        instead: "numberOfInstances of {}",
        only_grows: false,
        switch: Some(|| {
            kubectl("exec {primary} -n {namespace} -c postgres", &[])
                .followed_by("-- patronictl switchover --candidate {candidate} --force")
                .to_text()
        }),
        restart: |resource| text!("change an annotation in spec.podAnnotations of {resource}"),
    },
    Operator {
        title: "Crunchy PGO",
        volumes: "spec.instances[].dataVolumeClaimSpec",
        resource: ("postgres-operator.crunchydata.com", "PostgresCluster"),
        labels: Some((
            "postgres-operator.crunchydata.com/cluster",
            "postgres-operator.crunchydata.com/cluster",
        )),
        // Each member has its own StatefulSet.
        instead: "replicas of its instance set in {}",
        only_grows: false,
        switch: Some(pgo_switchover),
        restart: |resource| {
            text!("change an annotation in spec.metadata.annotations of {resource}")
        },
    },
    Operator {
        title: "cass-operator",
        volumes: "spec.storageConfig.cassandraDataVolumeClaimSpec",
        resource: ("cassandra.datastax.com", "CassandraDatacenter"),
        labels: Some((
            "cassandra.datastax.com/datacenter",
            "cassandra.datastax.com/datacenter",
        )),
        instead: "spec.size of {}, or of the K8ssandraCluster that manages it",
        only_grows: false,
        switch: None,
        restart: |resource| text!("create a CassandraTask with the command restart for {resource}"),
    },
    Operator {
        title: "ECK",
        volumes: "spec.nodeSets[].volumeClaimTemplates",
        resource: ("elasticsearch.k8s.elastic.co", "Elasticsearch"),
        labels: Some((
            "elasticsearch.k8s.elastic.co/cluster-name",
            "elasticsearch.k8s.elastic.co/cluster-name",
        )),
        instead: "the count of its nodeSet in {}",
        only_grows: false,
        switch: None,
        restart: |resource| {
            text!("change an annotation in the podTemplate of each nodeSet in {resource}")
        },
    },
    Operator {
        title: "MySQL Operator",
        volumes: "spec.datadirVolumeClaimTemplate",
        resource: ("mysql.oracle.com", "InnoDBCluster"),
        labels: Some(("mysql.oracle.com/cluster", "mysql.oracle.com/cluster")),
        instead: "spec.instances of {}",
        only_grows: false,
        switch: Some(|| {
            let command = kubectl("stateful exec {candidate} -n {namespace}", &[])
                .followed_by("-- become-group-primary");
            text!(
                "the operator has no switchover, and follows the group: {}",
                command
            )
        }),
        restart: |resource| text!("change an annotation in spec.podAnnotations of {resource}"),
    },
    Operator {
        title: "MOCO",
        volumes: "spec.volumeClaimTemplates",
        resource: ("moco.cybozu.com", "MySQLCluster"),
        labels: Some((
            "app.kubernetes.io/created-by=moco",
            "app.kubernetes.io/instance",
        )),
        instead: "spec.replicas of {}",
        only_grows: true,
        switch: Some(|| {
            let command = kubectl(
                "annotate pod {primary} -n {namespace} --overwrite moco.cybozu.com/demote=true",
                &[],
            );
            text!("MOCO chooses the candidate: {}", command)
        }),
        restart: |resource| text!("change an annotation in spec.podTemplate of {resource}"),
    },
    Operator {
        title: "mariadb-operator",
        volumes: "spec.storage",
        resource: ("k8s.mariadb.com", "MariaDB"),
        labels: None,
        instead: "spec.replicas of {}",
        only_grows: false,
        switch: Some(|| {
            let command = patch(
                "mariadb",
                r#"{"replication":{"primary":{"podIndex":{ordinal}}}}"#,
            );
            text!("{}; with Galera, write galera for replication", command)
        }),
        restart: |resource| text!("change an annotation in spec.podMetadata of {resource}"),
    },
    Operator {
        title: "Kubegres",
        volumes: "spec.database.size",
        resource: ("kubegres.reactive-tech.io", "Kubegres"),
        labels: None,
        instead: "spec.replicas of {}",
        only_grows: false,
        switch: Some(|| {
            let command = patch("kubegres", r#"{"failover":{"promotePod":"{candidate}"}}"#);
            text!(
                "it has only a failover, which deletes {{primary}} without waiting for its \
                 replicas: stop the writers, then run {}",
                command
            )
        }),
        restart: |resource| {
            text!("it documents no restart: delete the pods of {resource} one at a time")
        },
    },
    Operator {
        title: "Percona Operator for MySQL",
        volumes: "spec.mysql.volumeSpec",
        resource: ("ps.percona.com", "PerconaServerMySQL"),
        labels: None,
        instead: "spec.mysql.size of {}",
        only_grows: false,
        switch: Some(|| {
            let command = kubectl("delete pod {primary} -n {namespace}", &[]);
            text!(
                "it documents no switchover; it chooses another primary after {}",
                command
            )
        }),
        restart: rollout_restart,
    },
    Operator {
        title: "Percona XtraDB Cluster operator",
        volumes: "spec.pxc.volumeSpec",
        resource: ("pxc.percona.com", "PerconaXtraDBCluster"),
        labels: None,
        instead: "spec.pxc.size of {}",
        only_grows: false,
        switch: Some(|| {
            Text::from(
                "it has no switchover: its proxy writes to the first member, unless that has `SET \
                 GLOBAL pxc_maint_mode = 'MAINTENANCE'`",
            )
        }),
        restart: |resource| {
            text!("it documents no restart: delete the pods of {resource} one at a time")
        },
    },
    Operator {
        title: "OpsTree Redis operator",
        volumes: "spec.storage",
        resource: ("redis.redis.opstreelabs.in", "RedisReplication"),
        labels: None,
        instead: "spec.clusterSize of {}",
        only_grows: false,
        switch: Some(|| {
            Text::from(
                "it has no switchover; if a RedisSentinel monitors {name}, run `SENTINEL FAILOVER` \
                 there, which can lose the last writes",
            )
        }),
        restart: |resource| {
            text!("it documents no restart: delete the pods of {resource} one at a time")
        },
    },
    Operator {
        title: "OpsTree Redis operator",
        volumes: "spec.storage",
        resource: ("redis.redis.opstreelabs.in", "RedisCluster"),
        labels: None,
        instead: "spec.clusterSize of {}",
        only_grows: false,
        switch: Some(|| {
            let command = kubectl("exec {candidate} -n {namespace}", &[])
                .followed_by("-- redis-cli CLUSTER FAILOVER");
            text!("it has no switchover, and follows the cluster: {}", command)
        }),
        restart: |resource| {
            text!("it documents no restart: delete the pods of {resource} one at a time")
        },
    },
    Operator {
        title: "RabbitMQ cluster operator",
        volumes: "spec.persistence",
        resource: ("rabbitmq.com", "RabbitmqCluster"),
        labels: None,
        instead: "spec.replicas of {}",
        only_grows: true,
        switch: None,
        restart: rollout_restart,
    },
    Operator {
        title: "CockroachDB operator",
        volumes: "spec.dataStore.pvc",
        resource: ("crdb.cockroachlabs.com", "CrdbCluster"),
        labels: None,
        instead: "spec.nodes of {}",
        only_grows: false,
        switch: None,
        restart: |resource| text!("annotate {resource} with crdb.io/restarttype=Rolling"),
    },
];

/// Operators that run pods without a StatefulSet: title, label of the pods with the cluster's name,
/// and the command to use instead of this plugin.
pub const PODS_ONLY_OPERATORS: [(&str, &str, &str); 2] = [
    ("CloudNativePG", "cnpg.io/cluster", "cnpg status {} -n {}"),
    ("Strimzi", "strimzi.io/cluster", "get kafka {} -n {}"),
];

/// The clusters among these pods that run without a StatefulSet, each with the command to use.
/// `name` selects one.
pub fn pods_only_operator_hints(pods: &[Pod], name: Option<&str>) -> Vec<Text> {
    let mut hints = BTreeSet::new();
    for (title, label, command) in PODS_ONLY_OPERATORS {
        let clusters = pods
            .iter()
            .filter_map(|pod| Some((pod.meta.labels.get(label)?, &pod.meta.namespace)));
        for (cluster, namespace) in
            clusters.filter(|(cluster, _)| name.is_none_or(|name| name == *cluster))
        {
            hints.insert(text!(
                "{title} runs {cluster} without a StatefulSet: {}",
                kubectl(command, &[cluster, namespace])
            ));
        }
    }
    hints.into_iter().collect()
}

/// Finds the operator by the controlling owner, else by labels that only the operator sets.
pub(super) fn of(meta: &Meta) -> Option<Owner> {
    by_owner(meta).or_else(|| by_labels(meta))
}

fn by_owner(meta: &Meta) -> Option<Owner> {
    let owner = meta.controller()?;
    let group = owner.api_version.split('/').next().unwrap_or_default();
    let by = format!("owner {} {}", owner.kind, owner.name);
    let known = OPERATORS
        .iter()
        .find(|operator| operator.resource == (group, owner.kind.as_str()));
    Some(known.map_or_else(
        || Owner {
            title: format!("{} {}", owner.kind, owner.name),
            by: by.clone(),
            instead: Some(format!("{}/{}", owner.kind.to_lowercase(), owner.name)),
            switch: Some(text!("use the switchover of {}", owner.kind)),
            reverts: true,
            ..Owner::default()
        },
        |operator| operator.to_owner(by.clone(), Some(&owner.name)),
    ))
}

fn by_labels(meta: &Meta) -> Option<Owner> {
    OPERATORS.iter().find_map(|operator| {
        let (marker, named_by) = operator.labels?;
        let by = find_label(&meta.labels, marker)?;
        Some(operator.to_owner(format!("label {by}"), meta.labels.get(named_by)))
    })
}

/// The label as `KEY=VALUE` if it exists and has the required value.
fn find_label(labels: &BTreeMap<String, String>, marker: &str) -> Option<String> {
    let (key, required) = marker
        .split_once('=')
        .map_or((marker, None), |(key, value)| (key, Some(value)));
    let value = labels
        .get(key)
        .filter(|value| required.is_none_or(|required| required == *value))?;
    Some(format!("{key}={value}"))
}

impl Operator {
    fn to_owner(&self, by: String, name: Option<&String>) -> Owner {
        let resource = name.map(|name| format!("{}/{name}", self.resource.1.to_lowercase()));
        Owner {
            title: self.title.to_owned(),
            by,
            restart: resource.as_ref().map(|resource| (self.restart)(resource)),
            volumes: resource
                .as_ref()
                .map(|resource| format!("{} of {resource}", self.volumes)),
            instead: resource.map(|resource| self.instead.replace("{}", &resource)),
            only_grows: self.only_grows,
            switch: self.switch.map(|how| {
                how().replace(
                    "{name}",
                    name.filter(|name| is_name(name))
                        .map_or("NAME", String::as_str),
                )
            }),
            reverts: true,
            leaves_pods: false,
            is_gitops: false,
        }
    }
}
