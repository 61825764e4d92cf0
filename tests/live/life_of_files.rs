//! The rows of [`crate::life`] for workloads without an engine. A file is written before each job,
//! and all files must be there after it.

use crate::any_workload::{CHART, OWNED_BY_PROMETHEUS, WITHOUT_SHELL, node_of};
use crate::support::{Namespace, Running, plain_set, proves};

/// Runs the ordinary jobs on `web`. `busybox` is the path of that program in its image.
fn live_through(namespace: &Namespace, busybox: &str) {
    namespace.wait_for_ready_pods("web", 1);
    let sh = |script: &str| {
        let words = [busybox, "sh", "-ec", script];
        namespace.exec_in("web-0", "main", &words).ok()
    };
    let sums = format!("{busybox} sha256sum /data/file-*");
    let job = |line: &str, afterwards: &dyn Fn()| {
        let write = format!("{busybox} head -c 50000 /dev/urandom >/data/file-$RANDOM");
        let before = sh(&format!("{write}; {sums}"));
        let result = namespace.try_job(line);
        let screen = result.combined();
        assert_eq!(result.code, 0, "{screen}");
        for word in ["database", "primary", "in sync"] {
            assert!(!screen.contains(word), "{word}: {screen}");
        }
        afterwards();
        namespace.wait_for_ready_pods("web", 1);
        assert_eq!(sh(&sums), before, "{line}");
        proves(line);
    };

    namespace.stateful(&["status", "web", "--check"]).ok();
    job("restart web", &|| ());
    for line in ["migrate web", "drain NODE --for-good", "drain NODE"] {
        let node = node_of(namespace, "web-0");
        let _uncordoned = node.uncordoned_at_end();
        job(&line.replace("NODE", &node.name), &|| node.uncordon());
    }
    job("migrate web --pvc data --storage-class network", &|| ());
    job("resize web --pvc data --size 256Mi", &|| ());
    job("migrate web --pvc data --size 128Mi", &|| ());

    let mut cleanup = Running::at_terminal(namespace, &["cleanup --all"]);
    cleanup.confirm_each_plan();
    let cleanup = cleanup.end();
    assert_eq!(cleanup.code, 0, "{cleanup:?}");
    let claims = namespace.claims();
    assert!(
        claims
            .iter()
            .all(|name| !name.starts_with("kubectl-stateful")),
        "{claims:?}"
    );
}

#[test]
fn of_the_operators_prometheus() {
    let namespace = Namespace::new("life-prometheus");
    namespace.start(&plain_set("web", 1, ""), "web", 1);
    namespace.patch("statefulset/web", OWNED_BY_PROMETHEUS);
    live_through(&namespace, "/bin/busybox");
}

#[test]
fn of_an_image_without_a_shell() {
    let namespace = Namespace::new("life-no-shell");
    namespace.apply(WITHOUT_SHELL);
    live_through(&namespace, "/busybox");
}

#[test]
fn of_a_chart_with_its_own_pvc() {
    let namespace = Namespace::new("life-own-pvc");
    namespace.apply(CHART);
    live_through(&namespace, "/bin/busybox");
}
