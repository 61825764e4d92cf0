//! Screens with several StatefulSets.

use kubectl_stateful::phrase::Flags;
use kubectl_stateful::view::list::{self, Line, Namespaces};
use kubectl_stateful::view::{Layout, Screen};

use crate::support::reports;

const AT_80: Screen = Screen {
    width: Some(80),
    height: None,
    colour: false,
    unicode: true,
    flags: Flags::NONE,
    elided: None,
};
const AT_160: Screen = Screen {
    width: Some(160),
    height: None,
    colour: false,
    unicode: true,
    flags: Flags::NONE,
    elided: None,
};

#[test]
fn several_statefulsets_at_80_columns() {
    let lines = [
        reports::healthy(),
        reports::broken(),
        reports::generic(),
        reports::empty(),
    ];
    let lines: Vec<Line> = lines.iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Hidden, Layout::default(), &AT_80), @"
    NAME    READY   PRIMARY   LAG    PVCS   ORPHANED   SAFE      FINDINGS
    db      3/3     db-0      18Mi   3/3    -          2/3       -
    db      2/3     NONE      2Mi    3/3    1          none      1 critical
    queue   2/3     -         -      8/9    -          unknown   -
    db      0/0     -         -      -      2          -         -

    db: NO PRIMARY; node/node-1 has been NotReady for 5m

    4 StatefulSets, 1 critical
    ");
}

#[test]
fn statefulsets_in_all_namespaces() {
    let lines: Vec<Line> = reports::all().iter().map(Line::of).collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Shown, Layout::default(), &AT_160), @"
    NAMESPACE   NAME                                                            READY   SAFE      FINDINGS
    shop        db                                                              3/3     2/3       -
    shop        db                                                              2/3     none      1 critical
    shop        queue                                                           2/3     unknown   -
    shop        db                                                              0/0     -         -
    shop        db                                                              3/3     unknown   -
    shop        db                                                              12/12   11/12     -
    shop        a-very-long-name-that-somebody-once-thought-to-be-a-good-name   3/3     2/3       -
    shop        db                                                              2/3     2/3       1 warning
    shop        db                                                              3/3     2/3       -

    db in shop: NO PRIMARY; node/node-1 has been NotReady for 5m
    db in shop: db-1 は応答しませんデータベースシステムは起動処理中ですしばらくしてからもう一度試してください致命的エラー 🐘🔥 and \\u{202e}desrever\\u{202c},
      then\\u{200b}nothing

    9 StatefulSets, 1 critical, 1 with warnings
    ");
}

#[test]
fn several_statefulsets_through_a_pipe() {
    let lines: Vec<Line> = [reports::healthy(), reports::broken()]
        .iter()
        .map(Line::of)
        .collect();
    let screen = list::render(&lines, Namespaces::Shown, Layout::default(), &Screen::PLAIN);
    insta::assert_snapshot!(screen, @"
    NAMESPACE   NAME   READY   PRIMARY   LAG    PVCS   ORPHANED   SAFE   FINDINGS
    shop        db     3/3     db-0      18Mi   3/3    -          2/3    -
    shop        db     2/3     NONE      2Mi    3/3    1          none   1 critical: NO PRIMARY; node/node-1 has been NotReady for 5m
    ");
}

#[test]
fn without_roles_the_list_omits_their_columns() {
    let lines: Vec<Line> = [reports::generic(), reports::unresponsive()]
        .iter()
        .map(Line::of)
        .collect();
    insta::assert_snapshot!(list::render(&lines, Namespaces::Hidden, Layout::default(), &AT_80), @"
    NAME    READY   PVCS   FINDINGS
    queue   2/3     8/9    -
    db      3/3     3/3    -

    2 StatefulSets, no warnings
    ");
}

/// The list of all namespaces at 80 columns, in which the first StatefulSet is broken.
fn list_of(names: &[(&str, &str)], unicode: bool) -> String {
    let line = |(at, (namespace, name)): (usize, &(&str, &str))| {
        let mut report = if at == 0 {
            reports::broken()
        } else {
            reports::healthy()
        };
        (report.head.namespace, report.head.name) = ((*namespace).into(), (*name).into());
        Line::of(&report)
    };
    let lines: Vec<Line> = names.iter().enumerate().map(line).collect();
    list::render(
        &lines,
        Namespaces::Shown,
        Layout::default(),
        &Screen { unicode, ..AT_80 },
    )
}

#[test]
fn long_names_lose_their_middle() {
    let namespace = "customer-analytics-platform-production-europe-west-frankfurt-01";
    let name = "customer-analytics-warehouse-postgresql-high-availability-main1";
    let screen = list_of(
        &[(namespace, name), (namespace, "db"), ("shop", name)],
        true,
    );
    insta::assert_snapshot!(screen, @"
    NAMESPACE     NAME                                             READY  FINDINGS
    custom…rt-01  customer-analytics-ware…high-availability-main1  2/3    1 critical
    custom…rt-01  db                                               3/3    -
    shop          customer-analytics-ware…high-availability-main1  3/3    -

    customer-analytics-warehouse-postgresql-high-availability-main1 in
      customer-analytics-platform-production-europe-west-frankfurt-01: NO PRIMARY;
      node/node-1 has been NotReady for 5m

    3 StatefulSets, 1 critical
    ");
}

#[test]
fn names_that_fit_without_the_messages_stay_complete() {
    let name = "prometheus-kube-prometheus-stack-prometheus";
    assert!(list_of(&[("monitoring", name)], true).contains(name));
}

#[test]
fn names_that_differ_in_any_one_character_fit_and_stay_different() {
    let one = "a".repeat(63);
    for (at, unicode) in (0..63).flat_map(|at| [(at, true), (at, false)]) {
        let other = format!("{}b{}", &one[..at], &one[at + 1..]);
        for (names, column) in [
            ([(&*one, &*one), (&other, &one)], 0),
            ([(&one, &one), (&one, &other)], 1),
        ] {
            let list = list_of(&names, unicode);
            let cell = |row: usize| {
                list.lines()
                    .nth(row)
                    .unwrap()
                    .split_whitespace()
                    .nth(column)
            };
            assert!(
                cell(1) != cell(2) && list.lines().all(|line| line.chars().count() <= 80),
                "{list}"
            );
        }
    }
}
