//! The defects that following the fixes must find, in programs that have them.

use super::{Attempt, follow};
use crate::running::Output;

/// Follows `promote db` in a program that always refuses, with a screen for each command line.
fn defect_of(screen: fn(&str) -> &'static str) -> String {
    let refuse = |line: &str| Output {
        code: Some(4),
        stdout: String::new(),
        stderr: screen(line).to_owned(),
    };
    let run = |attempt: &Attempt| Some(refuse(&attempt.args.join(" ")));
    follow(&["promote", "db"], &refuse("promote db"), &run).unwrap_err()
}

#[test]
fn commands_that_refer_to_each_other_are_a_circle() {
    let report = defect_of(|line| {
        if line.contains("--failover") {
            "  reason  all respond\n  fix  run `promote` without --failover"
        } else {
            "  reason  no primary\n  fix  `kubectl stateful promote db -n shop --failover`"
        }
    });
    assert!(
        report.contains("a circle") && report.contains("all respond"),
        "{report}"
    );
}

#[test]
fn a_fix_that_changes_nothing_is_a_circle() {
    let report = defect_of(|_| "error: no node\nhint: run `kubectl uncordon node-1`");
    assert!(
        report.contains("this reason remains") && report.contains("$ kubectl uncordon"),
        "{report}"
    );
}

#[test]
fn an_obstacle_that_appears_after_an_override_is_a_dead_end() {
    let report = defect_of(|line| {
        if line.contains("--allow=revert") {
            "  reason  no GTIDs"
        } else {
            "  reason  Helm\n  to force  override with --allow revert"
        }
    });
    assert!(report.contains("a dead end"), "{report}");
}
