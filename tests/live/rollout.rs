//! A rollout that is stuck, and pods that do not start.

use crate::restart::uids;
use crate::support::{
    Namespace, Running, eventually, finding, plain_set, proves, row, short, suggestion,
};

/// This image does not exist, and is never pulled.
const BROKEN_IMAGE: &str = r#"{"image":"docker.io/library/busybox:no-such-tag"}"#;
const BROKEN_PROBE: &str = r#"{"readinessProbe":{"exec":{"command":["false"]},"periodSeconds":1}}"#;
const CORRECTED: &str = concat!(
    r#"{"image":"docker.io/library/busybox:1","readinessProbe":null,"env":[{"name":"PASSWORD","#,
    r#""value":"hidden"}]}"#
);

const ROLLOUT: [&str; 5] = ["rollout", "q", "--allow", "unknown-role", "--yes"];

fn change_container(namespace: &Namespace, fields: &str) {
    let container = fields.replacen('{', r#"{"name":"main","#, 1);
    let patch = format!(r#"{{"spec":{{"template":{{"spec":{{"containers":[{container}]}}}}}}}}"#);
    namespace
        .kubectl(&["patch", "statefulset/q", "-p", &patch])
        .ok();
}

fn strategy(namespace: &Namespace) -> String {
    namespace.field("statefulset/q", "{.spec.updateStrategy}")
}

/// Waits until the controller has replaced the last pod with one that is not ready.
fn break_rollout(namespace: &Namespace, fields: &str, why: &str) -> Vec<String> {
    let before = uids(namespace, "q");
    change_container(namespace, fields);
    namespace.until("q", "a new pod that is not ready", |report| {
        let last = row(report, "q-2");
        last["revision"] == report["head"]["updateRevision"]
            && last["state"]["why"].to_string().contains(why)
    });
    before
}

#[test]
fn a_stuck_rollout_of_an_unverified_engine_goes_back_with_kubectl() {
    let namespace = Namespace::new("unverified");
    namespace.start(
        &plain_set("q", 3, "  podManagementPolicy: Parallel"),
        "q",
        3,
    );
    break_rollout(&namespace, BROKEN_IMAGE, "ErrImageNeverPull");
    namespace.until_found("q", "rollout-stuck");
    let report = namespace.report("q", &["--engine", "consul"]);
    let action = &finding(&report, "rollout-stuck")["options"][0]["action"];
    let undo = action.as_str().and_then(|text| text.split('`').nth(1));
    let undo = undo.unwrap_or_else(|| panic!("no command: {action}"));
    namespace.type_line(&undo.replace("NUMBER", "1"));
    let image = namespace.field("statefulset/q", "{.spec.template.spec.containers[0].image}");
    assert_eq!(image, "docker.io/library/busybox:1");
    proves(format!("`{undo}` restores the template"));
}

#[test]
fn rollouts_that_are_stuck_at_a_broken_image_or_probe_go_back_or_on() {
    for policy in ["OrderedReady", "Parallel"] {
        let namespace = Namespace::new(&policy.to_lowercase());
        namespace.start(
            &plain_set("q", 3, &format!("  podManagementPolicy: {policy}")),
            "q",
            3,
        );
        let own = strategy(&namespace);

        let before = break_rollout(&namespace, BROKEN_IMAGE, "ErrImageNeverPull");
        let report = namespace.until_found("q", "rollout-stuck");
        assert_eq!(
            row(&report, "q-0")["safe"]["answer"],
            "no",
            "it would restart broken: {}",
            short(&report)
        );
        namespace.screen("q");
        namespace.refuses(
            &ROLLOUT[..4],
            &["q-2", "ErrImageNeverPull", "busybox:1 ->", "--to-revision"],
        );
        let suggested = suggestion(finding(&report, "pod-pending"));
        let words = suggested
            .split(' ')
            .skip(2)
            .take_while(|word| *word != "-n");
        namespace.changes(&words.chain(["--yes"]).collect::<Vec<_>>());
        assert_eq!(
            (&uids(&namespace, "q")[..2], strategy(&namespace)),
            (&before[..2], own.clone())
        );
        proves(format!(
            "{policy}: `{suggested}` replaces only the pod with the broken image"
        ));

        let before = break_rollout(&namespace, BROKEN_PROBE, "probe");
        namespace.changes(&["rollout", "q", "--hold", "--yes"]);
        change_container(&namespace, CORRECTED);
        let output = namespace.changes(&ROLLOUT).combined();
        assert!(
            output.contains("readinessProbe") && !output.contains("hidden"),
            "{output}"
        );
        assert!(
            uids(&namespace, "q")
                .iter()
                .all(|uid| !before.contains(uid))
        );
        assert_eq!(strategy(&namespace), own);
        proves(format!(
            "{policy}: after a broken probe, the corrected template reaches all pods"
        ));
    }
}

#[test]
fn a_rollout_finishes_a_partition_and_stops_if_its_strategy_is_reverted() {
    let namespace = Namespace::new("partition");
    namespace.start(
        &plain_set("q", 3, "  updateStrategy: {rollingUpdate: {partition: 3}}"),
        "q",
        3,
    );
    let own = strategy(&namespace);
    change_container(&namespace, CORRECTED);
    let before = uids(&namespace, "q");
    let running = Running::begin_until(
        &namespace,
        &[&ROLLOUT[..], &["-o", "wide"]].concat(),
        "evict pod/q-2: done",
    );
    namespace.patch(
        "statefulset/q",
        &format!(r#"{{"spec":{{"updateStrategy":{own}}}}}"#),
    );
    let stopped = running.end();
    assert!(
        stopped.code != 0 && stopped.stderr.contains("reverted the update strategy"),
        "{}",
        stopped.stderr
    );
    assert_eq!(uids(&namespace, "q")[..2], before[..2]);
    proves("no further pod is replaced after the strategy was put back");

    // The partition may have recreated the first pod with the old revision.
    namespace.changes(&ROLLOUT);
    let after = uids(&namespace, "q");
    let status = |field| namespace.field("statefulset/q", &format!("{{.status.{field}}}"));
    eventually("a complete rollout", || {
        if status("currentRevision") == status("updateRevision") {
            Ok(())
        } else {
            Err(status("currentRevision"))
        }
    });
    assert_eq!((strategy(&namespace), uids(&namespace, "q")), (own, after));
    proves("the partition is restored, and no pod restarts");
}

#[test]
fn the_log_of_a_crashing_container_and_the_events_of_a_waiting_one_name_the_cause() {
    let namespace = Namespace::new("causes");
    let crash = "echo starting; echo PANIC could not write to file, No space left on device; echo \
                 bye; exit 1";
    namespace.apply(
        &plain_set("full", 1, "").replace("trap exit TERM; while true; do sleep 1; done", crash),
    );
    let mount = "volumeMounts: [{name: data, mountPath: /data}, {name: key, mountPath: \
                 /key}]\n      volumes: [{name: key, secret: {secretName: key}}]";
    namespace.apply(
        &plain_set("waits", 1, "").replace("volumeMounts: [{name: data, mountPath: /data}]", mount),
    );
    for (set, cause, evidence) in [
        ("full", "has no disk space left", "PANIC could not write"),
        ("waits", "cannot start with its configuration", "key"),
    ] {
        let report = namespace.until(set, cause, |report| {
            report["findings"][0]["message"].to_string().contains(cause)
        });
        assert!(
            report["findings"][0]["message"]
                .to_string()
                .contains(evidence),
            "{}",
            short(&report)
        );
        proves(namespace.screen(set).lines().next().unwrap_or_default());
    }
    assert!(
        !namespace
            .stateful(&["report", "full"])
            .ok()
            .contains("PANIC")
    );
    // The container runs for a moment after each back-off.
    eventually("the log in a snapshot", || {
        let snapshot = namespace.stateful(&["report", "full", "--logs"]).ok();
        if snapshot.contains("PANIC") {
            Ok(())
        } else {
            Err(snapshot)
        }
    });
    proves("a snapshot has logs only with --logs");
}
