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
