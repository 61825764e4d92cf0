//! Screens with several StatefulSets.

use kubectl_stateful::view::list::{self, Line, Namespaces};
use kubectl_stateful::view::{Layout, Screen};

use crate::support::reports;

const AT_80: Screen = Screen { width: Some(80), colour: false, unicode: true };
const AT_160: Screen = Screen { width: Some(160), colour: false, unicode: true };

#[test]
fn several_statefulsets_at_80_columns() {
    let lines = [reports::healthy(), reports::broken(), reports::generic(), reports::empty()];
    let lines: Vec<Line> = lines.iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Hidden, Layout::default(), &AT_80), @"
    NAME    READY   PRIMARY   LAG    PVCS   SAFE      FINDINGS
    db      3/3     db-0      18Mi   3/3    2/3       -
    db      2/3     NONE      2Mi    3/3    none      1 critical: NO PRIMARY; node/…
    queue   2/3     -         -      8/9    unknown   -
    db      0/0     -         -      -      -         -

    4 StatefulSets, 1 critical
    ");
}

#[test]
fn statefulsets_in_all_namespaces() {
    let lines: Vec<Line> = reports::all().iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Shown, Layout::default(), &AT_160), @"
    NAMESPACE   NAME                                                            READY   SAFE      FINDINGS
    shop        db                                                              3/3     2/3       -
    shop        db                                                              2/3     none      1 critical: NO PRIMARY; node/node-1 has been NotReady for 5m
    shop        queue                                                           2/3     unknown   -
    shop        db                                                              0/0     -         -
    shop        db                                                              3/3     unknown   -
    shop        db                                                              12/12   11/12     -
    shop        a-very-long-name-that-somebody-once-thought-to-be-a-good-name   3/3     2/3       -
    shop        db                                                              2/3     2/3       1 warning: db-1 は応答しませんデータベースシステムは起動処理中で…
    shop        db                                                              3/3     2/3       -

    9 StatefulSets, 1 critical, 1 with warnings
    ");
}

#[test]
fn several_statefulsets_through_a_pipe() {
    let lines: Vec<Line> = [reports::healthy(), reports::broken()].iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Shown, Layout::default(), &Screen::PLAIN), @"
    NAMESPACE   NAME   READY   PRIMARY   LAG    PVCS   ORPHANED   SAFE   FINDINGS
    shop        db     3/3     db-0      18Mi   3/3    -          2/3    -
    shop        db     2/3     NONE      2Mi    3/3    1          none   1 critical: NO PRIMARY; node/node-1 has been NotReady for 5m
    ");
}

#[test]
fn without_roles_the_list_omits_their_columns() {
    let lines: Vec<Line> = [reports::generic(), reports::unresponsive()].iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Hidden, Layout::default(), &AT_80), @"
    NAME    READY   PVCS   FINDINGS
    queue   2/3     8/9    -
    db      3/3     3/3    -

    2 StatefulSets, no warnings
    ");
}
