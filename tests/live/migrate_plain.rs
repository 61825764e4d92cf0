//! `migrate` of a StatefulSet of an unknown engine, in a namespace with the restricted Pod Security
//! Standard.

use crate::migrate::{node_of, other_node};
use crate::support::{Namespace, Node, Running, VolumeWatch, proves};

/// Number of migrations after the first one, unless `KUBECTL_STATEFUL_MOVES` is set.
const MOVES: usize = 1;

/// Three members that start in parallel, each with two volumes, as a user without privileges.
pub(crate) const SET: &str = "
apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web, labels: {app: web}}
spec:
  replicas: 3
  serviceName: web
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 5
      securityContext:
        {runAsNonRoot: true, runAsUser: 1234, runAsGroup: 1234, fsGroup: 1234, \
          seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: main
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sh, -c, 'trap exit TERM; while true; do date >>/data/dates; usleep 300000; \
            done']
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}, {name: logs, mountPath: /logs}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
    - metadata: {name: logs}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
";

/// It refuses the CPU request of the reader.
const LIMIT_RANGE: &str = "
apiVersion: v1
kind: LimitRange
metadata: {name: minimum}
spec:
  limits: [{type: Container, min: {cpu: 20m}, defaultRequest: {cpu: 20m}}]
";

fn exec(namespace: &Namespace, script: &str) -> String {
    namespace
        .exec_in("web-0", "main", &["sh", "-ec", script])
        .ok()
}

/// What must be the same on both volumes after every migration.
fn kept(namespace: &Namespace) -> String {
    exec(
        namespace,
        "find /data/kept /logs/kept -exec stat -c '%n %f %u %g %s %Y' {} + && sha256sum \
         /data/kept/* /logs/kept/*",
    )
}

fn lines(namespace: &Namespace) -> usize {
    exec(namespace, "wc -l </data/dates")
        .trim()
        .parse()
        .expect("a number")
}

/// Starts a migration and kills the client while the member is down; another pod of the StatefulSet
/// is replaced in the meantime.
fn stays_down(namespace: &Namespace, target: &str) {
    let words = [
        "migrate",
        "web-0",
        "--to",
        target,
        "--yes",
        "--allow",
        "unknown-role",
    ];
    let begun = Running::begin_until(namespace, &words, "evict pod/web-0: done");
    begun.signal("-KILL");
    begun.end();
    namespace.until_held_down("web-0");
    let uids = |pod: &str| {
        namespace
            .try_field(&format!("pod/{pod}"), "{.metadata.uid}")
            .unwrap_or_default()
    };
    let before = uids("web-1");
    namespace.recreate(&["web-1"]);
    assert_ne!(uids("web-1"), before);
    assert!(namespace.is_held_down("web-0"));
    namespace.changes(&["resume", "web", "--yes", "--take-over"]);
    proves(
        "in a StatefulSet that starts its pods in parallel, one member stays down while another \
         one is replaced",
    );
}

#[test]
fn a_member_without_privileges_can_be_migrated_repeatedly_with_all_volumes() {
    let namespace = Namespace::new("plain");
    let _roles = namespace.restrict_to(&["copy", "copy-cluster"]);
    namespace.apply(LIMIT_RANGE);
    namespace.apply(SET);
    let report = namespace.until_ready("web", 3);
    let first = Node::new(&node_of(&report, "web-0"));
    let second = Node::new(&other_node(&first.name));
    let _uncordoned = [first.uncordoned_at_end(), second.uncordoned_at_end()];
    namespace.refuses(
        &["migrate", "web-0"],
        &["cluster role unknown", "--allow unknown-role"],
    );

    // Modes that the kubelet does not change: it gives the volume's group full access whenever a
    // pod starts.
    let files = "mkdir -m 2770 /data/kept /logs/kept && head -c 100000 /dev/urandom >/data/kept/a \
                 && cp /data/kept/a /logs/kept/b && chmod 660 /data/kept/a && chmod 770 \
                 /logs/kept/b";
    exec(&namespace, files);
    let before = kept(&namespace);
    let volume_watch = VolumeWatch::begin(&namespace);
    stays_down(&namespace, &second.name);
    assert_eq!(kept(&namespace), before);

    let migrations = std::env::var("KUBECTL_STATEFUL_MOVES")
        .map_or(MOVES, |text| text.parse().expect("a number"));
    for turn in 0..migrations {
        let (from, to) = if turn % 2 == 0 {
            (&second, &first)
        } else {
            (&first, &second)
        };
        for node in [&first, &second] {
            node.uncordon();
        }
        namespace.changes(&["cleanup", "web-0", "--yes"]);
        let written = lines(&namespace);
        namespace.changes(&[
            "migrate",
            "web-0",
            "--to",
            &to.name,
            "--yes",
            "--allow",
            "unknown-role",
        ]);
        let report = namespace.until_ready("web", 3);
        assert_eq!(node_of(&report, "web-0"), to.name, "from {}", from.name);
        assert_eq!(kept(&namespace), before, "turn {turn}");
        assert!(
            lines(&namespace) >= written,
            "turn {turn}: {} of {written} lines",
            lines(&namespace)
        );
    }
    proves(format!(
        "{} migrations with two volumes, in a restricted namespace: all files exist, and the data \
         was safe in all {} states of volumes and pods",
        migrations + 1,
        volume_watch.assert_never_at_risk()
    ));
}

/// One member without root, in a directory that the kubelet creates as root. Its second container
/// has another user.
const SUB_PATH_SET: &str = "
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web, annotations: {kubectl-stateful.io/container: main}}
spec:
  serviceName: web
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 1234
        runAsGroup: 1234
        fsGroup: 1234
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: main
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sleep, '3600']
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data, subPath: web/files}]
        - name: other
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [sleep, '3600']
          securityContext:
            {runAsUser: 4321, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data, subPath: web/files}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
";

#[test]
fn a_sub_path_is_migrated_without_root_and_files_of_other_users_are_found_first() {
    let namespace = Namespace::new("sub-path");
    namespace.apply(SUB_PATH_SET);
    let report = namespace.until_ready("web", 1);
    let first = Node::new(&node_of(&report, "web-0"));
    let second = Node::new(&other_node(&first.name));
    let _uncordoned = [first.uncordoned_at_end(), second.uncordoned_at_end()];
    let migrate = [
        "migrate",
        "web-0",
        "--yes",
        "--allow",
        "downtime,unknown-role",
    ];
    let as_other_user = |script: &str| {
        namespace
            .exec_in("web-0", "other", &["sh", "-ec", script])
            .ok()
    };

    exec(
        &namespace,
        "[ $(stat -c %u /data) = 0 ]; echo one >/data/own",
    );
    namespace.changes(&[&migrate[..], &["--to", second.name.as_str()]].concat());
    assert_eq!(
        node_of(&namespace.until_ready("web", 1), "web-0"),
        second.name
    );
    assert_eq!(exec(&namespace, "cat /data/own").trim(), "one");
    proves("a member without root is migrated although the kubelet has created its subPath");

    first.uncordon();
    namespace.changes(&["cleanup", "web-0", "--yes"]);
    let to_first_node = [&migrate[..], &["--to", first.name.as_str()]].concat();
    let setting = "kubectl-stateful.io/take-ownership=true";
    as_other_user("echo two >/data/foreign; chmod 600 /data/foreign");
    namespace.refuses(&to_first_node, &["/data/foreign", "unreadable", setting]);
    assert_eq!(namespace.claims().len(), 1);

    as_other_user("chmod 644 /data/foreign");
    namespace
        .kubectl(&["annotate", "statefulset", "web", "--overwrite", setting])
        .ok();
    namespace.changes(&to_first_node);
    assert_eq!(
        node_of(&namespace.until_ready("web", 1), "web-0"),
        first.name
    );
    let copied = exec(&namespace, "cat /data/foreign; stat -c %u /data/foreign");
    assert_eq!(copied.trim(), "two\n1234");
    proves("a file of another user is found before any change, and the printed fix works");
}
