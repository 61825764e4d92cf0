//! Other sizes and classes of volumes, CPU and memory, and snapshots.

use crate::rebuild::rebuild;
use crate::restart::uids;
use crate::support::{
    ClusterObject, CommandResult, Database, Namespace, POSTGRES, enable_snapshots, eventually,
    plain_set, proves, run,
};

pub(crate) fn helm_upgrade(namespace: &Namespace, values: &str) -> CommandResult {
    let [tool, chart] = ["scripts/tool", "tests/chart"]
        .map(|path| format!("{}/{path}", env!("CARGO_MANIFEST_DIR")));
    run(
        &tool,
        &[
            "helm",
            "upgrade",
            "--install",
            "db",
            &chart,
            "-n",
            &namespace.name,
            "--set",
            values,
        ],
    )
}

/// The size of the file system at `path`, rounded up to GiB.
fn gibibytes(namespace: &Namespace, pod: &str, path: &str) -> u64 {
    let script = format!("echo $(($(stat -f -c '%b * %S' {path})))");
    namespace
        .exec(pod, &["sh", "-c", &script])
        .ok()
        .trim()
        .parse::<u64>()
        .expect("bytes")
        .div_ceil(1 << 30)
}

#[test]
fn a_helm_release_is_expanded_shrunk_and_rebuilt_without_losing_a_write() {
    let values = |size: &str, class: &str| {
        format!("persistence.size={size},persistence.storageClass={class}")
    };
    let db = Database::install(POSTGRES, "resize", |namespace| {
        helm_upgrade(namespace, &values("1Gi", "network-sized")).ok();
    });
    let namespace = &db.namespace;
    let _roles = namespace.restrict_to(&["resize", "promote", "restart", "copy", "copy-cluster"]);
    let revision = || namespace.field("statefulset/db", "{.status.updateRevision}");
    let pods = || namespace.field("pod", "{.items[*].metadata.uid} {..restartCount}");
    let before = (pods(), revision());

    let output = db.run("resize db --size 10Gi").combined();
    assert!(output.contains("persistence.size=10Gi"), "{output}");
    assert_eq!(
        ["db-0", "db-1", "db-2"].map(|pod| gibibytes(namespace, pod, "$PGDATA")),
        [10; 3]
    );
    helm_upgrade(namespace, &values("10Gi", "network-sized")).ok();
    let outdated = helm_upgrade(namespace, &values("1Gi", "network-sized"));
    assert!(
        outdated.code != 0 && outdated.stderr.contains("updates to statefulset spec"),
        "{outdated:?}"
    );
    assert_eq!((pods(), revision()), before);
    proves("the volumes have grown without a restart, and Helm accepts only the new size");

    let resources = "resources.requests.cpu=100m,resources.requests.memory=128Mi";
    db.run("resize db --cpu 100m --memory 128Mi");
    helm_upgrade(
        namespace,
        &format!("{},{resources}", values("10Gi", "network-sized")),
    )
    .ok();
    assert_eq!(
        namespace.field(
            "pod/db-0",
            "{.status.containerStatuses[0].resources.requests.memory}"
        ),
        "128Mi"
    );
    assert_eq!(
        namespace.field("pod/db-0", "{.metadata.labels['controller-revision-hash']}"),
        revision()
    );
    assert_eq!(
        (db.assert_healthy("resize").as_str(), pods()),
        ("db-0", before.0)
    );

    db.run("restart db");
    assert_eq!(db.assert_healthy("restart"), "db-0");
    helm_upgrade(
        namespace,
        &format!("{},{resources}", values("10Gi", "network-sized")),
    )
    .ok();
    proves("a restart leaves the Service as the chart has it, and the next upgrade succeeds");

    let output = db
        .run("migrate db --storage-class local-path --size 2Gi --allow revert")
        .combined();
    assert_eq!(output.matches("writes paused").count(), 1, "{output}");
    let volumes = namespace.field_of_used_claims(
        "{.items[*].spec.storageClassName} {.items[*].status.capacity.storage}",
    );
    assert_eq!(volumes, "local-path local-path local-path 2Gi 2Gi 2Gi");
    db.run("cleanup db");
    // With an empty volume, the start-up script of this member would run initdb.
    rebuild(namespace, "db-0", &[]);
    // The Service of the chart selects this member.
    db.run("promote db --to db-0 --allow revert");
    assert_eq!(db.assert_healthy("another class and size, rebuild"), "db-0");

    helm_upgrade(
        namespace,
        &format!(
            "{},{resources},image=postgres:17",
            values("2Gi", "local-path")
        ),
    )
    .ok();
    assert_eq!(
        namespace.field(
            "statefulset/db",
            "{.spec.template.spec.containers[0].image}"
        ),
        "postgres:17"
    );
    proves("Helm can still change the image");
}

/// A driver that grows a file system when it mounts it, and a policy that passes the dry run of a
/// creation, but not the creation.
const OBSTACLES: &str = "
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: resize}
provisioner: network.kubectl-stateful.test
parameters: {sized: 'true', expansion: restart}
allowVolumeExpansion: true
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: resize}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], \
      resources: [statefulsets]}]
  validations: [{expression: request.dryRun || object.spec.updateStrategy.type != 'OnDelete'}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: resize}
spec: {policyName: resize, validationActions: [Deny]}
";

#[test]
fn a_resize_survives_admission_control_and_its_snapshots_can_be_restored() {
    let namespace = Namespace::new("resize");
    enable_snapshots();
    namespace.apply(OBSTACLES);
    let kinds = [
        "storageclass",
        "validatingadmissionpolicy",
        "validatingadmissionpolicybinding",
    ];
    let [_class, _policy, binding] = kinds.map(|kind| ClusterObject::new(kind, "resize"));
    let manifest = plain_set(
        "q",
        2,
        "  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}",
    );
    let manifest = |size: &str| {
        manifest.replace(
            "64Mi}}",
            &format!("{size}}}}}\n        storageClassName: resize"),
        )
    };
    namespace.start(&manifest("1Gi"), "q", 2);
    let shell = |script: &str| namespace.exec("q-1", &["sh", "-c", script]).ok();
    shell("printf before >/data/file");

    let resize =
        "resize q --size 2Gi --snapshot --restart-after 1s --allow unknown-role,downtime --yes";
    let stopped = namespace.stateful(&resize.split(' ').collect::<Vec<_>>());
    assert!(
        stopped.code == 5
            && namespace
                .field("statefulset", "{.items[*].metadata.name}")
                .is_empty(),
        "{stopped:?}"
    );
    assert_eq!(
        ["q-0", "q-1"].map(|pod| gibibytes(&namespace, pod, "/data")),
        [2; 2]
    );
    assert!(
        namespace
            .stateful(&["status", "q"])
            .combined()
            .contains("stateful resume q")
    );
    let orphans = namespace.field("pod", "{.items[*].metadata.uid}");
    drop(binding);
    eventually("a StatefulSet", || {
        let result = namespace.stateful(&["resume", "q", "--yes"]);
        if result.code == 0 {
            Ok(())
        } else {
            Err(result.combined())
        }
    });
    let settings = namespace.field(
        "statefulset/q",
        "{.spec..whenDeleted} {.spec.updateStrategy.type}",
    );
    namespace.apply(&manifest("2Gi"));
    assert_eq!(
        (settings.as_str(), uids(&namespace, "q").join(" ")),
        ("Delete RollingUpdate", orphans)
    );
    proves(
        "members restart for a driver that needs it, and resume gives orphaned pods their \
         StatefulSet back",
    );

    shell("printf after >/data/file");
    let output = stopped.combined();
    let printed = |word: &str| {
        output
            .split('`')
            .find(|part| part.contains(word))
            .expect("the way back")
    };
    run("sh", &["-c", printed("--replicas 0")]).ok();
    namespace.kubectl(&["delete", "pvc", "--all"]).ok();
    run("sh", &["-c", printed("kubectl create -f")]).ok();
    namespace.start(&manifest("2Gi"), "q", 2);
    assert_eq!(shell("cat /data/file"), "before");
    proves("the printed command restores the snapshots");
}
