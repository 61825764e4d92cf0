//! `--watch` continues after an outage of the API server.

use crate::postgres::postgres;

#[test]
fn watch_continues_after_an_outage_and_ends_with_ctrl_c() {
    let scene = postgres();
    let watch = scene.start(&["status", "db", "--watch"]);
    // Each screen starts with a line of dashes, and an error is above the last state.
    let last = |printed: &str| printed.rsplit("--- ").next().unwrap_or_default().to_owned();
    let is_current =
        |printed: &str| last(printed).contains("3/3 ready") && !last(printed).contains("error:");
    watch.wait_until("the StatefulSet", is_current);
    scene.outage(|| {
        watch.wait_until("an error above the last state", |printed| {
            last(printed).contains("retrying") && last(printed).contains("3/3 ready")
        });
    });
    watch.wait_until("the StatefulSet again", is_current);
    watch.interrupt().expect_exit(130);
}

#[test]
fn watch_tries_a_login_once_and_a_plan_never() {
    let scene = postgres();
    scene.cluster(|cluster| cluster.clients = "rejected app 740 0\n");
    let earlier = || scene.cluster(|cluster| cluster.earlier_logins.clone());
    scene.run(&["restart", "db", "--dry-run"]);
    assert!(earlier().is_empty());

    let watch = scene.start(&["status", "db", "--watch"]);
    watch.wait_until("a second read", |printed| {
        printed.contains("-- reset-password app") && earlier().len() > 1
    });
    watch.interrupt().expect_exit(130);
    assert_eq!(earlier()[..2], ["", "rejected app 740 "]);
}
