//! Workloads without an engine as their charts and operators install them, running or stopped.

use crate::support::{Namespace, Node, Running, field, plain_set, proves, run, volume_state};

/// Stands in for the operator, which does nothing while its resource is unchanged. The garbage
/// collector leaves an object alone if it does not know the kind of its owner.
pub(crate) const OWNED_BY_PROMETHEUS: &str = r#"{"metadata": {"ownerReferences": [{
    "apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "name": "k8s",
    "uid": "7c1f0c5e-0000-4000-8000-000000000001", "controller": true}]}}"#;

pub(crate) fn sh(namespace: &Namespace, script: &str) -> String {
    namespace
        .exec_in("web-0", "main", &["sh", "-ec", script])
        .ok()
}

/// Writes a file on the volume of web-0, and returns what [`data`] must return from then on.
pub(crate) fn fill(namespace: &Namespace) -> String {
    sh(namespace, "head -c 300000 /dev/urandom >/data/kept && sync");
    data(namespace)
}

pub(crate) fn data(namespace: &Namespace) -> String {
    sh(
        namespace,
        "sha256sum /data/kept && stat -c %u:%g /data/kept",
    )
}

pub(crate) fn node_of(namespace: &Namespace, pod: &str) -> Node {
    Node::new(&namespace.field(&format!("pod/{pod}"), "{.spec.nodeName}"))
}

/// The screen as one line, because sentences are wrapped.
pub(crate) fn unwrapped(screen: &str) -> String {
    screen.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_operators_prometheus_changes_its_node_class_and_size_without_an_override() {
    let namespace = Namespace::new("prometheus");
    let policy = "  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}";
    namespace.start(&plain_set("web", 1, policy), "web", 1);
    namespace.patch("statefulset/web", OWNED_BY_PROMETHEUS);
    let kept = fill(&namespace);
    let set = || namespace.field("statefulset/web", "{.metadata.uid} {.metadata.generation}");
    let claim = || {
        let fields = "{.spec.storageClassName} {.status.capacity.storage}";
        namespace.field("pvc/data-web-0", fields)
    };
    let change = |line: &str| {
        let words: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
        let output = namespace.changes(&words).combined();
        assert_eq!(data(&namespace), kept, "{line}");
        unwrapped(&output)
    };
    let (before, first) = (set(), node_of(&namespace, "web-0"));
    let _uncordoned = first.uncordoned_at_end();

    change("restart web");
    change("migrate web-0");
    assert_ne!(node_of(&namespace, "web-0").name, first.name);
    first.uncordon();
    let output = change("migrate web --storage-class network-sized --size 1Gi");
    assert_eq!(claim(), "network-sized 1Gi");
    assert!(
        output.contains("do not change spec.storage of prometheus/k8s yet"),
        "{output}"
    );
    assert_eq!(set(), before);
    proves("the member has another node and class, and its StatefulSet was not changed");

    let retain = r#"{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenDeleted":"Retain"}}}"#;
    namespace.patch("statefulset/web", retain);
    namespace.until_field("pvc/data-web-0", "{.metadata.ownerReferences}", "");
    let output = change("resize web --size 2Gi");
    assert_eq!(claim(), "network-sized 2Gi");
    assert!(
        output.contains("set 2Gi in spec.storage of prometheus/k8s"),
        "{output}"
    );
    change("migrate web --size 1Gi");
    assert_eq!(claim(), "network-sized 1Gi");

    // What the operator does when its resource has the new values.
    let delete = ["delete", "statefulset/web", "--cascade=foreground"];
    namespace.kubectl(&delete).ok();
    let larger = "resources: {requests: {storage: 3Gi}}\n        storageClassName: network-sized";
    let manifest =
        plain_set("web", 1, "").replace("resources: {requests: {storage: 64Mi}}", larger);
    namespace.start(&manifest, "web", 1);
    namespace.patch("statefulset/web", OWNED_BY_PROMETHEUS);
    assert_eq!(data(&namespace), kept);
    let cure = format!(
        "kubectl stateful resize web --size 3Gi -n {}",
        namespace.name
    );
    namespace.until_plain_status_shows(&cure);
    namespace.type_line(&cure);
    assert_eq!(claim(), "network-sized 3Gi");
    proves("the volume grows and shrinks, before or after the operator has the new size");
}

/// Leaves a member as `kubectl drain` does.
fn evict(namespace: &Namespace, pod: &str) {
    namespace.kubectl(&["delete", "pod", pod]).ok();
    namespace.until_unscheduled(pod);
}

#[test]
fn a_member_that_waits_for_its_cordoned_node_moves_with_its_volume() {
    let namespace = Namespace::new("pending");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    let kept = fill(&namespace);
    let (node, volume) = (
        node_of(&namespace, "web-0"),
        namespace.volume_of("data-web-0"),
    );
    let _cordoned = node.cordon();
    evict(&namespace, "web-0");

    let words = ["migrate", "web-0", "--yes"];
    let begun = Running::begin_until(&namespace, &words, "once it stops: done");
    begun.signal("-KILL");
    begun.end();
    let finalizers = namespace.field("pod/web-0", "{.metadata.finalizers}");
    assert!(finalizers.contains("kubectl-stateful"), "{finalizers}");
    namespace.changes(&["undo", "web", "--yes", "--take-over"]);
    namespace.until_unscheduled("web-0");
    assert_eq!(node.field("{.spec.unschedulable}"), "true");
    assert_eq!(namespace.volume_of("data-web-0"), volume);
    proves("an undo leaves the member pending with its volume, and the node cordoned");

    namespace.changes(&["drain", &node.name, "--for-good", "--yes"]);
    assert_ne!(node_of(&namespace, "web-0").name, node.name);
    assert_eq!(data(&namespace), kept);
    assert_eq!(node.field("{.spec.unschedulable}"), "true");
    assert!(volume_state(&volume).contains("Retain"));
    proves("it starts on another node with its data, and its old node was never uncordoned");
}

#[test]
fn a_pending_standby_of_postgresql_moves_and_catches_up() {
    let namespace = Namespace::new("pending-standby");
    namespace.start(&crate::support::workload("postgres"), "db", 3);
    namespace.until_ready("db", 3);
    namespace.sql("db-0", "CREATE TABLE t AS SELECT 1 AS n");
    let node = node_of(&namespace, "db-2");
    let _cordoned = node.cordon();
    evict(&namespace, "db-2");
    namespace.sql("db-0", "INSERT INTO t VALUES (2)");

    namespace.changes(&["migrate", "db-2", "--yes"]);
    assert_ne!(node_of(&namespace, "db-2").name, node.name);
    assert_eq!(namespace.sql("db-2", "SELECT sum(n) FROM t").trim(), "3");
    proves("the standby runs on another node, with the writes from while it was down");
}

/// Its own PVC, and an init container that gives the whole volume to the server's user.
pub(crate) const CHART: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: home, labels: {helm.sh/chart: web-VERSION}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {fsGroup: 3000}
      initContainers:
        - name: owner
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [chown, '1000:3000', /data]
          volumeMounts: [{name: data, mountPath: /data}]
      containers:
        - name: main
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sleep, '3600']
          securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 2000}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: home}}]
";

/// `helm` is its name in `scripts/tool`.
fn move_a_charts_own_pvc(helm: &str) {
    let namespace = Namespace::new("own-pvc");
    let baseline = "pod-security.kubernetes.io/enforce=baseline";
    let label = ["label", "--overwrite", "ns", &namespace.name, baseline];
    namespace.kubectl(&label).ok();
    let chart = format!("{}/chart", namespace.directory());
    std::fs::create_dir_all(format!("{chart}/templates")).expect("a directory");
    let upgrade = |version| {
        let manifest = namespace.save(&CHART.replace("VERSION", version));
        std::fs::copy(manifest, format!("{chart}/templates/web.yaml")).expect("a file");
        let description = format!("apiVersion: v2\nname: web\nversion: {version}.0.0\n");
        std::fs::write(format!("{chart}/Chart.yaml"), description).expect("a file");
        let arguments = [
            helm,
            "upgrade",
            "--install",
            "web",
            &chart,
            "-n",
            &namespace.name,
        ];
        run(
            concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/tool"),
            &arguments,
        )
        .ok();
    };
    upgrade("1");
    namespace.wait_for_ready_pods("web", 1);
    let kept = fill(&namespace);
    let node = node_of(&namespace, "web-0");
    let _uncordoned = node.uncordoned_at_end();

    namespace.changes(&["migrate", "web-0", "--yes"]);
    assert_ne!(node_of(&namespace, "web-0").name, node.name);
    let volume = namespace.volume_of("home");
    upgrade("2");
    let labels = namespace.field("pvc/home", "{.metadata.labels}");
    assert!(labels.contains("web-2"), "{labels}");
    assert_eq!(
        (namespace.volume_of("home"), data(&namespace)),
        (volume, kept)
    );
    proves("the volume has moved under `baseline`, and the next version of the chart applies");
}

#[test]
fn a_charts_own_pvc_keeps_the_owners_of_its_files_and_of_its_fields() {
    move_a_charts_own_pvc("helm");
}

#[test]
fn helm_3_upgrades_a_chart_whose_own_pvc_has_moved() {
    move_a_charts_own_pvc("helm3");
}

#[test]
fn under_flux_or_argo_cd_only_a_change_of_the_statefulset_needs_their_steps() {
    let namespace = Namespace::new("gitops");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    let kept = fill(&namespace);
    let node = node_of(&namespace, "web-0");
    let _uncordoned = node.uncordoned_at_end();
    let flux = r#"{"metadata": {"labels": {"kustomize.toolkit.fluxcd.io/name": "apps",
        "kustomize.toolkit.fluxcd.io/namespace": "flux-system"}}}"#;
    let argo = format!(
        r#"{{"metadata": {{"labels": {{"kustomize.toolkit.fluxcd.io/name": null}}, "annotations":
            {{"argocd.argoproj.io/tracking-id": "apps:apps/StatefulSet:{}/web"}}}}}}"#,
        namespace.name
    );

    namespace.patch("statefulset/web", flux);
    namespace.job("migrate web-0");
    node.uncordon();
    for (marks, owner, job) in [
        (flux, "Flux", "migrate web --storage-class network"),
        (&argo, "Argo CD", "resize web --size 128Mi"),
    ] {
        namespace.patch("statefulset/web", marks);
        let refused = namespace.try_job(job);
        let screen = unwrapped(&refused.combined());
        assert_eq!(refused.code, 4, "{screen}");
        let steps = "in this order: suspend its synchronization, repeat this command with --allow \
                     revert, put the new values into";
        assert!(screen.contains(owner) && screen.contains(steps), "{screen}");
        namespace.job(&format!("{job} --allow revert"));
    }
    let fields = "{.spec.storageClassName} {.status.capacity.storage}";
    assert_eq!(namespace.field("pvc/data-web-0", fields), "network 128Mi");
    assert_eq!(data(&namespace), kept);
    proves("the member moves without an override, and the printed order changes its template");
}

/// A pod on the node `NODE` that keeps those of `web` away.
const REPELLING: &str = "
apiVersion: v1
kind: Pod
metadata: {name: other}
spec:
  nodeName: NODE
  terminationGracePeriodSeconds: 0
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}
  containers:
    - {name: main, image: docker.io/library/busybox:1, imagePullPolicy: Never, command: [sleep, 1h]}
";

#[test]
fn the_target_is_a_node_that_the_spread_and_other_pods_allow() {
    let namespace = Namespace::new("spread");
    let spread = "      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule,
           labelSelector: {matchLabels: {app: web}}}
      containers:";
    let manifest = plain_set("web", 2, "").replace("      containers:", spread);
    namespace.start(&manifest, "web", 2);
    let kept = fill(&namespace);
    let [own, taken] = ["web-0", "web-1"].map(|pod| node_of(&namespace, pod));
    let _uncordoned = own.uncordoned_at_end();
    let nodes = field("node?labelSelector=type!=kwok", "{.items[*].metadata.name}");
    let mut nodes = nodes.split_whitespace();
    let free = nodes
        .find(|name| *name != own.name && *name != taken.name)
        .expect("a third node");
    namespace.apply(&REPELLING.replace("NODE", free));

    let words = ["migrate", "web-0", "--allow", "unknown-role,downtime"];
    namespace.refuses(
        &[&words[..], &["--dry-run"]].concat(),
        &[
            &format!("{}: violates the pod's topology spread", taken.name),
            &format!("{free}: other runs there"),
        ],
    );
    // The scheduler agrees: a pod like that of web-0 fits only on its own node.
    let twin = "
apiVersion: v1
kind: Pod
metadata: {name: twin, labels: {app: web}}
spec:
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule,
       labelSelector: {matchLabels: {app: web}}}
  containers: [{name: main, image: docker.io/library/busybox:1, imagePullPolicy: Never}]
";
    namespace.apply(twin);
    namespace.until_unscheduled("twin");
    namespace.kubectl(&["delete", "pod", "twin"]).ok();
    namespace.kubectl(&["delete", "pod", "other"]).ok();

    namespace.changes(&[&words[..], &["--yes"]].concat());
    assert_eq!(node_of(&namespace, "web-0").name, free);
    assert_eq!(data(&namespace), kept);
    proves("nothing is copied to a node that the scheduler would refuse");
}

#[test]
fn a_member_whose_disk_is_lost_starts_empty_once_that_is_accepted() {
    let namespace = Namespace::new("lost-disk");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    fill(&namespace);
    let (node, volume) = (
        node_of(&namespace, "web-0"),
        namespace.volume_of("data-web-0"),
    );
    let _dead = node.kill();
    node.until_down();

    namespace.until_plain_status_shows("without its data");
    namespace.refuses(&["rebuild", "web-0"], &["--allow data-loss", "adopt"]);
    let words = ["rebuild", "web-0", "--allow", "data-loss,node-off", "--yes"];
    let output = namespace.changes(&words).combined();
    assert!(!output.contains("no data loss"), "{output}");
    assert_ne!(node_of(&namespace, "web-0").name, node.name);
    assert_eq!(sh(&namespace, "ls /data"), "");
    assert!(volume_state(&volume).contains("Retain"));
    proves("the member runs on another node with an empty volume, and the old one is kept");
}

/// The server's image has only `/busybox`, and no `sh`.
pub(crate) const WITHOUT_SHELL: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001}
      initContainers:
        - name: init
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: ['true']
      containers:
        - name: main
          image: docker.io/local/pause:1
          imagePullPolicy: Never
          volumeMounts: [{name: data, mountPath: /data}, {name: logs, mountPath: /logs}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
    - metadata: {name: logs}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
";

#[test]
fn an_image_without_a_shell_needs_no_flag_and_two_pvcs_take_one_outage() {
    let namespace = Namespace::new("no-shell");
    namespace.start(WITHOUT_SHELL, "web", 1);
    let busybox = |line: &str| {
        let words: Vec<&str> = ["/busybox"].into_iter().chain(line.split(' ')).collect();
        namespace.exec_in("web-0", "main", &words).ok()
    };
    busybox("dd if=/dev/urandom of=/data/kept bs=1M count=8");
    busybox("dd if=/dev/urandom of=/logs/kept bs=1k count=8");
    let sums = || busybox("sha256sum /data/kept /logs/kept");
    let kept = sums();
    let pod = || namespace.field("pod/web-0", "{.metadata.uid}");

    let before = pod();
    let words = ["migrate", "web", "--pvc", "data", "--size", "8Mi", "--yes"];
    let failed = namespace.stateful(&words);
    let output = unwrapped(&failed.combined());
    assert!(
        failed.code != 0 && output.contains("pass at least --size"),
        "{output}"
    );
    assert_eq!(pod(), before);
    if output.contains("stateful undo") {
        namespace.changes(&["undo", "web", "--yes"]);
    }
    proves("data that does not fit is found before the member stops");

    namespace.changes(&["migrate", "web", "--pvc", "data", "--size", "32Mi", "--yes"]);
    assert_eq!(sums(), kept);
    let output = namespace.changes(&["migrate", "web", "--storage-class", "network", "--yes"]);
    assert_eq!(
        output.stdout.matches("web-0 migrated").count(),
        1,
        "{}",
        output.stdout
    );
    let classes = "{.spec.volumeClaimTemplates[*].spec.storageClassName}";
    assert_eq!(
        namespace.field("statefulset/web", classes),
        "network network"
    );
    for claim in ["pvc/data-web-0", "pvc/logs-web-0"] {
        assert_eq!(
            namespace.field(claim, "{.spec.storageClassName}"),
            "network"
        );
    }
    assert_eq!(sums(), kept);
    proves("the volumes shrink and change their class with the image of the init container");
}

#[test]
fn a_crashing_member_moves_without_an_override() {
    let namespace = Namespace::new("crashing");
    let manifest = plain_set("web", 1, "")
        .replace(
            "'trap exit TERM;",
            "'[ \"$NODE\" != \"$(cat /data/bad)\" ] || exit 1; trap exit TERM;",
        )
        .replace(
            "          volumeMounts:",
            "          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:",
        );
    namespace.start(&manifest, "web", 1);
    let kept = fill(&namespace);
    let node = node_of(&namespace, "web-0");
    let _uncordoned = node.uncordoned_at_end();
    sh(&namespace, "echo $NODE >/data/bad");
    namespace.kubectl(&["delete", "pod", "web-0"]).ok();
    namespace.until_field(
        "pod/web-0",
        "{.status.containerStatuses[0].restartCount}",
        "2",
    );

    namespace.changes(&["migrate", "web-0", "--yes"]);
    namespace.wait_for_ready_pods("web", 1);
    assert_ne!(node_of(&namespace, "web-0").name, node.name);
    assert_eq!(data(&namespace), kept);
    proves("a member that fails on its node runs on another one with its data");
}

#[test]
fn a_pair_without_roles_needs_no_override_once_its_pdb_lets_one_stop() {
    let namespace = Namespace::new("pair-with-pdb");
    namespace.start(&plain_set("web", 2, ""), "web", 2);
    let kept = fill(&namespace);
    let refusal = namespace.try_job("restart web");
    assert!(refusal.stderr.contains("unknown-role"), "{refusal:?}");

    namespace.apply(
        "
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}",
    );
    namespace.until_field("pdb/web", "{.status.disruptionsAllowed}", "1");
    namespace.changes(&["restart", "web", "--yes"]);
    namespace.changes(&["migrate", "web", "--storage-class", "network", "--yes"]);
    for claim in ["pvc/data-web-0", "pvc/data-web-1"] {
        namespace.until_field(claim, "{.spec.storageClassName}", "network");
    }
    assert_eq!(data(&namespace), kept);
    proves("both members are restarted and copied in turn");
}
