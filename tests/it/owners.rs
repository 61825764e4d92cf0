//! Detection of operators, Helm, Argo CD and Flux from the objects that they create, and the
//! recommended alternatives.

use std::fmt::Write as _;
use std::path::Path;

use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, pods_only_operator_hints};
use kubectl_stateful::archive;
use kubectl_stateful::cluster::Scope;
use kubectl_stateful::collect::not_found_message;
use kubectl_stateful::model::{Allow, Autoscaler, Overrides, Snapshot, Workload};
use kubectl_stateful::phrase::Text;
use kubectl_stateful::plan::{Plan, RunId};
use kubectl_stateful::planner::{Refusal, ScaleDown, Situation, scale_down};

use crate::support::simulation::FakeCluster;

/// All StatefulSets of the file.
fn sets() -> Vec<Workload> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/owners.yaml");
    let read = archive::read(
        &file.display().to_string(),
        std::io::empty(),
        jiff::Timestamp::UNIX_EPOCH,
    )
    .unwrap();
    assert_eq!(read.problems, [] as [&str; 0]);
    read.snapshot.workloads
}

/// A healthy StatefulSet with the labels, annotations and owners of `workload`.
fn snapshot_like(workload: &Workload) -> Snapshot {
    let mut snapshot = FakeCluster::new(3).snapshot();
    let set = &mut snapshot.workloads[0];
    set.meta.labels.clone_from(&workload.meta.labels);
    set.meta.annotations.clone_from(&workload.meta.annotations);
    set.meta.owners.clone_from(&workload.meta.owners);
    set.template.labels.extend(workload.template.labels.clone());
    snapshot
}

fn situation(snapshot: &Snapshot) -> Situation<'_> {
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: Some("generic".to_owned()),
    };
    Situation::new(snapshot, &snapshot.workloads[0].meta.uid, None, &criteria).unwrap()
}

/// Plans a scale-down by one member with these overrides.
fn plan_scale_down(snapshot: &Snapshot, allowed: &[Allow]) -> Result<Plan, Refusal> {
    let overrides = Overrides::Given([&[Allow::DataLoss], allowed].concat());
    let request = ScaleDown {
        to: 2,
        to_zero: false,
        delete_pvcs: false,
        overrides,
        step_timeout: None,
        throttle: None,
    };
    scale_down(
        &situation(snapshot),
        &request,
        RunId("one".to_owned()),
        snapshot.taken_at,
    )
}

/// The result of [`plan_scale_down`] in words: the notes of the plan, or the alternatives to a
/// refused one.
fn describe_scale_down(snapshot: &Snapshot, allowed: &[Allow]) -> String {
    match plan_scale_down(snapshot, allowed) {
        // The first note names the removed pod.
        Ok(plan) => ["planned".to_owned()]
            .into_iter()
            .chain(plan.notes[1..].iter().map(Text::without_flags))
            .collect::<Vec<_>>()
            .join("; "),
        Err(refusal) => {
            let hints = refusal.objections.iter().map(|one| {
                let allow = one
                    .rule
                    .allow()
                    .map_or_default(|word| format!(" (--allow {word})"));
                format!(
                    "{}{allow}",
                    one.fix.clone().unwrap_or_default().without_flags()
                )
            });
            format!("refused; {}", hints.collect::<Vec<_>>().join("; "))
        }
    }
}

#[test]
fn managers_are_detected_and_reported_with_an_alternative() {
    let mut all = String::new();
    for workload in sets() {
        let snapshot = snapshot_like(&workload);
        let criteria = Criteria {
            max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
            engine: None,
        };
        let report = &kubectl_stateful::analyze::analyze(&snapshot, &criteria)[0];
        let owner = report.head.owner.clone();
        let by = owner.as_ref().map_or("no manager".to_owned(), |owner| {
            format!("{} ({})", owner.title, owner.by)
        });
        let _ = writeln!(
            all,
            "{}: {by}\n  smaller  {}",
            workload.meta.name,
            describe_scale_down(&snapshot, &[])
        );
        if let Some(switch) = owner.and_then(|owner| owner.switch) {
            let _ = writeln!(all, "  primary  {}", switch.without_flags());
        }
    }
    insta::assert_snapshot!(all, @r#"
    acid-minimal: Zalando postgres-operator (label application=spilo)
      smaller  refused; change numberOfInstances of postgresql/acid-minimal
      primary  `kubectl exec {primary} -n {namespace} -c postgres -- patronictl switchover --candidate {candidate} --force`
    acid-owned: Zalando postgres-operator (owner postgresql acid-owned)
      smaller  refused; change numberOfInstances of postgresql/acid-owned
      primary  `kubectl exec {primary} -n {namespace} -c postgres -- patronictl switchover --candidate {candidate} --force`
    by-argo: Argo CD (annotation argocd.argoproj.io/tracking-id)
      smaller  refused; change the source of application shop (--allow revert)
    by-argo-label: Argo CD (label argocd.argoproj.io/instance=shop)
      smaller  refused; change the source of application shop (--allow revert)
    by-hand: no manager
      smaller  planned
    by-helmrelease: Flux (label helm.toolkit.fluxcd.io/name=db)
      smaller  refused; change the source of helmrelease/db (--allow revert)
    by-kustomize: Flux (label kustomize.toolkit.fluxcd.io/name=apps)
      smaller  refused; change the source of kustomization/apps (--allow revert)
    cache-redis-node: Helm (label app.kubernetes.io/managed-by=Helm)
      smaller  planned; Helm reverts this with the next upgrade, unless replica.replicaCount or its equivalent in the values of release cache has the value 2
    copied-along: no manager
      smaller  planned
    events-server: RabbitMQ cluster operator (owner RabbitmqCluster events)
      smaller  refused; RabbitMQ cluster operator can only add members: create a new, smaller cluster instead
    hippo-instance1-4kfx: Crunchy PGO (owner PostgresCluster hippo)
      smaller  refused; change replicas of its instance set in postgrescluster/hippo
      primary  `kubectl patch postgrescluster hippo -n {namespace} --type merge -p '{"spec":{"patroni":{"switchover":{"enabled":true,"targetInstance":"{instance}"}}}}' && kubectl annotate postgrescluster hippo -n {namespace} --overwrite postgres-operator.crunchydata.com/trigger-switchover="$(date)"`
    ledger: CockroachDB operator (owner CrdbCluster ledger)
      smaller  refused; change spec.nodes of crdbcluster/ledger
    logs-es-data: ECK (owner Elasticsearch logs)
      smaller  refused; change the count of its nodeSet in elasticsearch/logs
    main-dc1-r1-sts: cass-operator (owner CassandraDatacenter dc1)
      smaller  refused; change spec.size of cassandradatacenter/dc1, or of the K8ssandraCluster that manages it
    metrics: Widget metrics (owner Widget metrics)
      smaller  refused; change widget/metrics
      primary  use the switchover of Widget
    moco-stock: MOCO (owner MySQLCluster stock)
      smaller  refused; MOCO can only add members: create a new, smaller cluster instead
      primary  MOCO chooses the candidate: `kubectl annotate pod {primary} -n {namespace} --overwrite moco.cybozu.com/demote=true`
    orders: MySQL Operator (owner InnoDBCluster orders)
      smaller  refused; change spec.instances of innodbcluster/orders
      primary  the operator has no switchover, and follows the group: `kubectl stateful exec {candidate} -n {namespace} -- become-group-primary`
    own-chart: Helm (label app.kubernetes.io/managed-by=Helm)
      smaller  planned; Helm reverts this with the next upgrade, unless its number of replicas in the values of release own has the value 2
    pg-postgresql-read: Helm (label app.kubernetes.io/managed-by=Helm)
      smaller  planned; Helm reverts this with the next upgrade, unless readReplicas.replicaCount or its equivalent in the values of release pg has the value 2
    prometheus-k8s: Prometheus operator (owner Prometheus k8s)
      smaller  refused; change spec.replicas of prometheus/k8s
    rendered: Helm (label heritage=Helm)
      smaller  planned; Helm reverts this with the next upgrade, unless replicas or its equivalent in the values of its chart has the value 2
    stolon-keeper: stolon (label component=stolon-keeper)
      smaller  planned
      primary  run `stolonctl failkeeper KEEPER` to promote another keeper
    wallet: mariadb-operator (owner MariaDB wallet)
      smaller  refused; change spec.replicas of mariadb/wallet
      primary  `kubectl patch mariadb wallet -n {namespace} --type merge -p '{"spec":{"replication":{"primary":{"podIndex":{ordinal}}}}}'`; with Galera, write galera for replication
    yb-tserver: Helm (label app.kubernetes.io/managed-by=Helm)
      smaller  planned; Helm reverts this with the next upgrade, unless replicas.tserver or its equivalent in the values of release yb has the value 2
    "#);
}

#[test]
fn the_plan_warns_that_gitops_reverts_it() {
    let argo = sets()
        .into_iter()
        .find(|set| set.meta.name == "by-argo")
        .unwrap();
    let note = "planned; Argo CD reverts this, unless the source of application shop has the \
                value 2";
    assert_eq!(
        describe_scale_down(&snapshot_like(&argo), &[Allow::Revert]),
        note
    );
}

#[test]
fn autoscalers_are_reported_with_the_command_that_pauses_them() {
    let scaled = |labels: &[(&str, &str)]| {
        let mut snapshot = FakeCluster::new(3).snapshot();
        let set = &snapshot.workloads[0];
        let mut scaler = Autoscaler {
            min_replicas: Some(2),
            max_replicas: 9,
            ..Autoscaler::default()
        };
        scaler.meta.namespace = set.meta.namespace.clone();
        "web".clone_into(&mut scaler.meta.name);
        scaler.meta.labels = labels
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        (scaler.target_kind, scaler.target_name) =
            ("StatefulSet".to_owned(), set.meta.name.clone());
        snapshot.autoscalers = vec![scaler];
        snapshot
    };
    let edit = "refused; pause it first: `kubectl edit horizontalpodautoscaler/web -n shop` \
                (--allow revert)";
    assert_eq!(describe_scale_down(&scaled(&[]), &[]), edit);
    let keda = scaled(&[("scaledobject.keda.sh/name", "load")]);
    let pause = "kubectl annotate scaledobject load autoscaling.keda.sh/paused=true -n shop";
    assert_eq!(
        describe_scale_down(&keda, &[]),
        format!("refused; pause it first: `{pause}` (--allow revert)")
    );
    let note = "planned; hpa/web (KEDA ScaledObject load) scales web between 2 and 9 replicas";
    assert_eq!(describe_scale_down(&keda, &[Allow::Revert]), note);
}

#[test]
fn operators_without_statefulsets_are_reported_with_their_command() {
    let pod = |label: &str, cluster: &str| {
        let mut pod = FakeCluster::new(1).snapshot().pods.remove(0);
        pod.meta.labels.insert(label.to_owned(), cluster.to_owned());
        pod
    };
    let pods = [
        pod("cnpg.io/cluster", "pg"),
        pod("cnpg.io/cluster", "pg"),
        pod("strimzi.io/cluster", "events"),
    ];
    let pg = "CloudNativePG runs pg without a StatefulSet: `kubectl cnpg status pg -n shop`";
    let events = "Strimzi runs events without a StatefulSet: `kubectl get kafka events -n shop`";
    let hints = |name| -> Vec<String> {
        pods_only_operator_hints(&pods, name)
            .iter()
            .map(Text::without_flags)
            .collect()
    };
    assert_eq!(hints(None), [pg, events]);
    let snapshot = Snapshot {
        pods: pods.to_vec(),
        ..Snapshot::default()
    };
    let message = not_found_message(&"pg".into(), &Scope::One("shop".into()), &[], &snapshot);
    assert_eq!(
        message.without_flags(),
        format!("statefulset/pg not found in namespace shop; {pg}")
    );
    assert_eq!(hints(Some("db")), [] as [&str; 0]);
}
