//! A rollout that is stuck, and pods that do not start.

use crate::support::{Namespace, codes, eventually, finding, plain_set, proves, row, run_suggestion, short};

/// This image does not exist, and is never pulled.
const BROKEN: &str = "main=docker.io/library/busybox:no-such-tag";

#[test]
fn the_suggested_commands_free_a_rollout_that_is_stuck_at_a_broken_revision() {
    let namespace = Namespace::new("stuck");
    namespace.apply(&plain_set("q", 2, ""));
    namespace.until_ready("q", 2);
    namespace.kubectl(&["set", "image", "statefulset/q", BROKEN]).ok();
    let report = namespace.until_found("q", "rollout-stuck");
    let stuck = finding(&report, "rollout-stuck");
    assert_eq!(stuck["subject"], "pod/q-1");
    assert_eq!(report["head"]["rollout"]["pod"], "q-1");
    assert_eq!(row(&report, "q-0")["safe"]["answer"], "no", "it would restart broken: {}", short(&report));
    namespace.screen("q");

    // First the template is reverted. That is not enough: the controller waits for the broken pod.
    let typed = run_suggestion(stuck);
    let revision = typed.split(' ').skip_while(|word| *word != "controllerrevision").nth(1).expect("a revision");
    let number = namespace.kubectl(&["get", "controllerrevision", revision, "-o", "jsonpath={.revision}"]).ok();
    namespace.kubectl(&["rollout", "undo", "statefulset/q", "--to-revision", number.trim()]).ok();
    let report = namespace.until("q", "the old revision is the broken one", |report| {
        codes(report).contains(&"rollout-stuck")
            && finding(report, "rollout-stuck")["message"].to_string().contains("has an old revision")
    });
    std::thread::sleep(std::time::Duration::from_secs(3));
    assert_ne!(namespace.report("q", &[])["head"]["ready"], 2, "it was not stuck");
    namespace.screen("q");
    let deleted = run_suggestion(finding(&report, "rollout-stuck"));
    namespace.until("q", "all ready again", |report| {
        report["head"]["ready"] == 2 && report["head"]["rollout"]["state"] == "complete"
    });
    proves(format!("`{typed}`, an undo to that revision, then `{deleted}` free a stuck rollout"));
}

#[test]
fn the_log_of_a_crashing_container_and_the_events_of_a_waiting_one_name_the_cause() {
    let namespace = Namespace::new("causes");
    let crash = "echo starting; echo PANIC could not write to file, No space left on device; echo bye; exit 1";
    namespace.apply(&plain_set("full", 1, "").replace("trap exit TERM; while true; do sleep 1; done", crash));
    let mount = "volumeMounts: [{name: data, mountPath: /data}, {name: key, mountPath: /key}]\n      volumes: [{name: key, secret: {secretName: key}}]";
    namespace.apply(&plain_set("waits", 1, "").replace("volumeMounts: [{name: data, mountPath: /data}]", mount));
    for (set, cause, evidence) in [
        ("full", "has no disk space left", "PANIC could not write"),
        ("waits", "cannot start with its configuration", "key"),
    ] {
        let report = namespace.until(set, cause, |report| report["findings"][0]["message"].to_string().contains(cause));
        assert!(report["findings"][0]["message"].to_string().contains(evidence), "{}", short(&report));
        proves(namespace.screen(set).lines().next().unwrap_or_default());
    }
    assert!(!namespace.stateful(&["snapshot", "full"]).ok().contains("PANIC"));
    // The container runs for a moment after each back-off.
    eventually("the log in a snapshot", || {
        let snapshot = namespace.stateful(&["snapshot", "full", "--logs"]).ok();
        if snapshot.contains("PANIC") { Ok(()) } else { Err(snapshot) }
    });
    proves("a snapshot has logs only with --logs");
}
