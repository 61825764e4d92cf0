//! Volumes without a running member: they are listed, moved, adopted and deleted.

use crate::any_workload::{data, fill, node_of, sh, unwrapped};
use crate::support::{
    Namespace, Node, Running, eventually, field, plain_set, proves, run, volume_state,
};

/// Its init container gives the volume to the server's user.
const DEPLOYMENT: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: board}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: board}
spec:
  selector: {matchLabels: {app: board}}
  template:
    metadata: {labels: {app: board}}
    spec:
      terminationGracePeriodSeconds: 3
      securityContext: {runAsNonRoot: true, runAsUser: 472, runAsGroup: 472, fsGroup: 472}
      initContainers:
        - name: owner
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command: [chown, -R, '472:472', /data]
          securityContext: {runAsNonRoot: false, runAsUser: 0}
          volumeMounts: [{name: storage, mountPath: /data}]
      containers:
        - name: board
          image: docker.io/library/busybox:1
          imagePullPolicy: Never
          command:
            [sh, -c, 'trap \"echo stopped >>/data/log; exit\" TERM; while sleep 1; do :; done']
          volumeMounts: [{name: storage, mountPath: /data}]
      volumes: [{name: storage, persistentVolumeClaim: {claimName: board}}]
";

fn scale(namespace: &Namespace, object: &str, replicas: &str) {
    namespace
        .kubectl(&["scale", object, "--replicas", replicas])
        .ok();
}

/// Runs a script in the Deployment once that is ready.
fn in_board(namespace: &Namespace, script: &str) -> String {
    eventually("a pod of the Deployment", || {
        let result = namespace.kubectl(&["exec", "deploy/board", "--", "sh", "-ec", script]);
        if result.code == 0 {
            Ok(result.stdout)
        } else {
            Err(result.stderr)
        }
    })
}

fn node_of_volume(volume: &str) -> String {
    let path = "{.spec.nodeAffinity.required.nodeSelectorTerms[0].matchExpressions[0].values[0]}";
    field(&format!("pv/{volume}"), path)
}

/// The first command on a screen that has these words.
fn command_with(screen: &str, words: &str) -> String {
    let screen = unwrapped(&screen.replace("\\\n", " "));
    let mut commands = screen.split('`').skip(1).step_by(2);
    let found = commands.find(|command| command.contains(words));
    found
        .unwrap_or_else(|| panic!("no `{words}` in {screen}"))
        .to_owned()
}

#[test]
fn the_pvc_of_a_deployment_leaves_its_node_by_the_printed_commands() {
    let namespace = Namespace::new("deployment");
    namespace.apply(DEPLOYMENT);
    let sum = "sha256sum /data/kept && stat -c %u:%g /data /data/kept";
    let kept = in_board(
        &namespace,
        &format!("head -c 300000 /dev/urandom >/data/kept; {sum}"),
    );
    let old = namespace.volume_of("board");
    let node = Node::new(&node_of_volume(&old));

    let not_found = namespace.stateful(&["status", "board"]).stderr;
    let preview = namespace.type_line(&command_with(&not_found, "migrate pvc/board"));
    assert!(preview.contains("must be stopped first"), "{preview}");

    for (line, flag) in [
        ("restart pvc/board", ""),
        ("resize pvc/board --size 128Mi", " --dry-run"),
    ] {
        let refused = namespace.stateful(&line.split(' ').collect::<Vec<_>>());
        let hinted = command_with(&refused.stderr, "migrate pvc/board") + flag;
        assert!(namespace.type_line(&hinted).contains("stopped first"));
    }

    let refusal = namespace.stateful(&["migrate", "pvc/board", "--yes"]);
    assert_eq!(refusal.code, 4, "{}", refusal.combined());
    let line = command_with(&refusal.stderr, "migrate pvc/board");
    let _cordoned = node.cordon();
    for words in [
        &["status"][..],
        &["drain", &node.name, "--for-good", "--yes"],
    ] {
        let screen = namespace.stateful(words).combined();
        assert_eq!(command_with(&screen, "migrate pvc/board"), line);
    }
    let full = "create quota full --hard persistentvolumeclaims=1";
    namespace.kubectl(&full.split(' ').collect::<Vec<_>>()).ok();
    namespace.until_field("resourcequota/full", "{.status.used.*}", "1");
    let pod = || namespace.field("pod?labelSelector=app=board", "{.items[*].metadata.uid}");
    let before = pod();
    let printed = namespace.type_line(&line);
    assert!(printed.contains("resourcequota/full"), "{printed}");
    assert_eq!(pod(), before);
    namespace.kubectl(&["delete", "quota", "full"]).ok();
    proves("a move that would be refused does not stop the Deployment");

    namespace.type_line(&line);
    assert_eq!(in_board(&namespace, sum), kept);
    assert_eq!(in_board(&namespace, "cat /data/log"), "stopped\n");
    assert_ne!(node_of_volume(&namespace.volume_of("board")), node.name);
    namespace.changes(&["drain", &node.name, "--for-good", "--yes"]);
    proves("the Deployment runs on another node, with what it wrote while it stopped");

    let screen = namespace.stateful(&["status"]).combined();
    assert!(screen.contains(&old), "{screen}");
    let cleanup = command_with(&screen, "cleanup");

    namespace.start(&plain_set("other", 1, ""), "other", 1);
    let tight = "create quota tight --hard persistentvolumeclaims=3";
    namespace
        .kubectl(&tight.split(' ').collect::<Vec<_>>())
        .ok();
    namespace.until_field("resourcequota/tight", "{.status.used.*}", "3");
    let another_move = [
        "migrate",
        "other-0",
        "--allow=downtime,unknown-role",
        "--dry-run=server",
    ];
    let refusal = namespace.stateful(&another_move).stderr;
    assert_eq!(command_with(&refusal, "cleanup"), cleanup);
    namespace.type_line(&cleanup);
    namespace.until_field("resourcequota/tight", "{.status.used.*}", "2");
    namespace.stateful(&another_move).ok();
    assert_ne!(run("kubectl", &["get", "pv", &old]).code, 0);
    assert_eq!(in_board(&namespace, sum), kept);
    proves("`status` lists the old volume, and its command deletes it");
}

#[test]
fn a_drain_moves_only_the_workloads_that_fit_a_quota_together() {
    let namespace = Namespace::new("shared-quota");
    let [node, others @ ..] = ["node-1", "node-2", "node-3"].map(Node::new);
    let cordons = others.each_ref().map(Node::cordon);
    for name in ["first", "second"] {
        namespace.start(&plain_set(name, 1, ""), name, 1);
    }
    drop(cordons);
    let _uncordoned = node.uncordoned_at_end();
    let quota = "create quota tight --hard persistentvolumeclaims=3";
    namespace
        .kubectl(&quota.split(' ').collect::<Vec<_>>())
        .ok();
    let until_used = |used| namespace.until_field("resourcequota/tight", "{.status.used.*}", used);
    until_used("2");

    let drain = ["drain", "node-1", "--for-good", "--yes"];
    let partly = namespace.stateful(&drain);
    assert_eq!(partly.code, 4, "{}", partly.combined());
    assert!(
        partly
            .combined()
            .contains("persistentvolumeclaims 4 (limit 3)")
    );
    assert_ne!(node_of(&namespace, "first-0").name, "node-1");
    assert_eq!(node_of(&namespace, "second-0").name, "node-1");
    proves("the second workload stays, and no run of it has begun");

    until_used("3");
    let refusal = namespace.stateful(&drain).combined();
    namespace.type_line(&command_with(&refusal, "cleanup"));
    until_used("2");
    namespace.changes(&drain);
    assert_ne!(node_of(&namespace, "second-0").name, "node-1");
}

#[test]
fn a_pod_that_starts_during_the_copy_waits_and_loses_nothing() {
    let namespace = Namespace::new("meanwhile");
    namespace.apply(DEPLOYMENT);
    let sum = "sha256sum /data/kept";
    let kept = in_board(
        &namespace,
        &format!("head -c 3000000 /dev/urandom >/data/kept; {sum}"),
    );
    let old = namespace.volume_of("board");

    // Each run is killed in its copy, and a pod is created while no process holds the lock.
    let interrupt = || {
        scale(&namespace, "deploy/board", "0");
        let words = ["migrate", "pvc/board", "--bwlimit", "500KiB", "--yes"];
        let begun = Running::begin_until(&namespace, &words, "and keep them: done");
        begun.signal("-KILL");
        begun.end();
        scale(&namespace, "deploy/board", "1");
        let reasons = "{.items[*].status.conditions[0].reason}";
        namespace.until_field("pod?labelSelector=app=board", reasons, "Unschedulable");
    };
    interrupt();
    namespace.changes(&["undo", "pvc/board", "--yes", "--take-over"]);
    assert_eq!(in_board(&namespace, sum), kept);
    assert_eq!(namespace.volume_of("board"), old);
    assert_eq!(namespace.claims(), ["board"]);
    assert!(volume_state(&old).contains("Delete"));
    proves("after an undo, the pod starts on the old volume, and nothing is left");

    interrupt();
    namespace.changes(&["resume", "--yes", "--take-over"]);
    assert_eq!(in_board(&namespace, sum), kept);
    assert_ne!(namespace.volume_of("board"), old);
    namespace.refuses(&["undo", "pvc/board"], &["point of no return"]);
    proves("after `resume`, it starts on the new one");
}

#[test]
fn a_statefulset_at_zero_replicas_changes_its_node_and_its_class() {
    let namespace = Namespace::new("zero");
    namespace.start(&plain_set("web", 2, ""), "web", 2);
    let kept = fill(&namespace);
    let node = node_of(&namespace, "web-0");
    scale(&namespace, "statefulset/web", "0");

    namespace.changes(&["migrate", "web-0", "--yes"]);
    assert_ne!(
        node_of_volume(&namespace.volume_of("data-web-0")),
        node.name
    );
    node.assert_schedulable();
    namespace.changes(&["migrate", "web", "--storage-class", "network", "--yes"]);
    for claim in ["pvc/data-web-0", "pvc/data-web-1"] {
        assert_eq!(
            namespace.field(claim, "{.spec.storageClassName}"),
            "network"
        );
    }
    let template = "{.spec.replicas} {.spec.volumeClaimTemplates[0].spec.storageClassName}";
    assert_eq!(namespace.field("statefulset/web", template), "0 network");
    scale(&namespace, "statefulset/web", "2");
    namespace.wait_for_ready_pods("web", 2);
    assert_eq!(data(&namespace), kept);
    proves("the members start with their data on the new volumes");

    let kept_volumes = || namespace.claims().len() - 2;
    assert_eq!(kept_volumes(), 3);
    namespace
        .kubectl(&["delete", "statefulset/web", "--cascade=foreground"])
        .ok();
    let screen = namespace.stateful(&["status", "-o", "wide"]).combined();
    assert!(screen.contains("5 unused volumes"), "{screen}");
    let cleanup = command_with(&screen, "cleanup");
    assert!(namespace.type_line(&cleanup).contains("--allow data-loss"));
    assert_eq!(kept_volumes(), 3);
    namespace.type_line(&format!("{cleanup} --allow data-loss"));
    assert_eq!(namespace.claims(), ["data-web-0", "data-web-1"]);
    proves("without their members, the old volumes are deleted only with the override");
}

#[test]
fn adopt_stops_the_former_member_before_its_volume_can_be_deleted() {
    let former = Namespace::new("former");
    let policy = "  persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}";
    former.start(&plain_set("web", 1, policy), "web", 1);
    let kept = fill(&former);
    let namespace = Namespace::new("adopter");
    let manifest = plain_set("web", 1, "").replace(
        "          volumeMounts:",
        "          resources: {requests: {ephemeral-storage: 1M}, limits: {ephemeral-storage: 1P}}
          volumeMounts:",
    );
    namespace.start(&manifest, "web", 1);

    let words = [
        "adopt",
        "web",
        "--from",
        "pvc/data-web-0",
        "--from-namespace",
        &former.name,
        "--yes",
    ];
    namespace.changes(&words);
    assert_eq!(data(&namespace), kept);
    former.until_unscheduled("web-0");
    scale(&former, "statefulset/web", "0");
    eventually("the end of the former PVC", || match &former.claims()[..] {
        [] => Ok(()),
        left => Err(left.join(" ")),
    });
    namespace.recreate(&["web-0"]);
    namespace.wait_for_ready_pods("web", 1);
    assert_eq!(data(&namespace), kept);
    proves("one command moves the data, and it outlasts the PVC of the former member");
}

#[test]
fn a_terminating_pvc_is_replaced_by_the_printed_command() {
    let namespace = Namespace::new("terminating");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    let kept = fill(&namespace);
    let volume = namespace.volume_of("data-web-0");
    namespace
        .kubectl(&["delete", "pvc/data-web-0", "--wait=false"])
        .ok();

    let cure = format!(
        "kubectl stateful adopt web-0 --from pv/{volume} -n {}",
        namespace.name
    );
    namespace.until_plain_status_shows(&cure);
    namespace.type_line(&cure);
    assert_eq!(data(&namespace), kept);
    let state = "{.spec.volumeName} {.status.phase} {.metadata.deletionTimestamp}";
    assert_eq!(
        namespace.field("pvc/data-web-0", state).trim(),
        format!("{volume} Bound")
    );
    sh(&namespace, "touch /data/new");
    proves("the member has a new PVC with its own volume");
}

#[test]
fn a_node_with_only_a_kept_volume_is_free_after_the_printed_cleanup() {
    let namespace = Namespace::new("kept-on-node");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    let kept = fill(&namespace);
    let first = namespace.volume_of("data-web-0");
    let first_node = Node::new(&node_of_volume(&first));
    namespace.changes(&["migrate", "web-0", "--yes"]);
    first_node.uncordon();
    let node = Node::new(&node_of_volume(&namespace.volume_of("data-web-0")));
    let _uncordoned = node.uncordoned_at_end();
    namespace.changes(&["adopt", "web", "--from", &format!("pv/{first}"), "--yes"]);

    let drain = ["drain", &node.name, "--for-good", "--yes"];
    let refusal = namespace.stateful(&drain);
    assert_eq!(refusal.code, 4, "{}", refusal.combined());
    // The replaced volume may have newer files.
    let cleanup = command_with(&refusal.stderr, "cleanup");
    namespace.type_line(&format!("{cleanup} --allow data-loss"));
    namespace.changes(&drain);
    assert_eq!(data(&namespace), kept);
}

/// Gives a node another host name label until it is dropped.
struct Renamed<'a>(&'a Node);

fn set_host_label(node: &Node, value: &str) {
    let label = format!("kubernetes.io/hostname={value}");
    run(
        "kubectl",
        &["label", "node", &node.name, &label, "--overwrite"],
    )
    .ok();
}

impl Drop for Renamed<'_> {
    fn drop(&mut self) {
        set_host_label(self.0, &self.0.name);
    }
}

#[test]
fn the_printed_commands_pin_a_volume_to_the_new_host_name_of_its_node() {
    let namespace = Namespace::new("host-label");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    let kept = fill(&namespace);
    let (node, volume) = (
        node_of(&namespace, "web-0"),
        namespace.volume_of("data-web-0"),
    );
    let _renamed = Renamed(&node);
    set_host_label(&node, "other.example.net");
    namespace.refuses(
        &["restart", "web"],
        &["has other labels than the volume requires"],
    );
    namespace.kubectl(&["delete", "pod", "web-0"]).ok();
    namespace.until_unscheduled("web-0");

    // Only an administrator may create a PV.
    let cure = namespace.printed_cure("web", "matches no node");
    run(
        "sh",
        &["-c", &format!("cd {} && {cure}", namespace.directory())],
    )
    .ok();
    namespace.wait_for_ready_pods("web", 1);
    assert_eq!(namespace.volume_of("data-web-0"), volume);
    assert_eq!(data(&namespace), kept);
    proves("the member starts with its data");
}
