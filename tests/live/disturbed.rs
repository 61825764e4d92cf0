//! Each changing request of a switchover or failover, and each command in a container, fails in several ways on a real cluster.

use std::time::Instant;

use crate::failover::{freeze, numbers, thaw};
use crate::postgres::start;
use crate::promote::nothing_lost;
use crate::support::{
    Case, FAULTS, Fault, Gate, Namespace, Node, Ran, Way, cases, cut, eventually, look_at, proves, row, run,
    two_at_once,
};
use crate::switchovers::{until_led_by, watch};

/// Number of cases, unless `KUBECTL_STATEFUL_CASES` is set: each takes one or two switchovers and a new pod.
const CASES: usize = 4;

/// The same for failovers. Each also takes a helper pod, and nothing else may run.
const FAILOVERS: usize = 1;

/// Seconds between two writes, and between two checks: the cases need the two cores.
const PAUSE: f32 = 0.5;

/// The kind of promotion.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Switchover,
    Failover,
}

impl Way<'_> {
    /// Promotes a member, and returns the stopped processes of the primary. On a busy machine a member may be not ready for a moment, or have
    /// less data than another one, so the promotion is refused: it is then repeated, unless the injected fault caused the refusal.
    fn promote(&self, from: &str, kind: Kind, fault: Option<(u32, Fault)>) -> (Ran, Vec<String>) {
        let how: &[&str] = if kind == Kind::Failover { &["--failover", "--accept-loss", "any"] } else { &[] };
        let words = [&["promote", "db", "--to", other(from), "--yes"], how].concat();
        eventually("a promotion that begins", || {
            let hung = match kind {
                Kind::Switchover => Vec::new(),
                Kind::Failover => freeze(self.namespace, from, |name, _| name == "postgres"),
            };
            match self.call(&words, fault) {
                refused if refused.code == 4 && !self.proxy.has_happened() => {
                    thaw(&hung);
                    Err(refused.stderr)
                }
                ran => Ok((ran, hung)),
            }
        })
    }

    /// Finds the member that accepts writes.
    fn primary(&self) -> String {
        let asked = ["db-0", "db-1", "db-2"].map(|pod| (pod, self.namespace.sql(pod, "SELECT pg_is_in_recovery()")));
        let found: Vec<&str> = asked.iter().filter(|(_, said)| said.trim() == "f").map(|(pod, _)| *pod).collect();
        assert_eq!(found.len(), 1, "one primary: {asked:?}");
        found[0].to_owned()
    }
}

/// The other one of the two members that take turns.
fn other(from: &str) -> &'static str {
    if from == "db-0" { "db-1" } else { "db-0" }
}

/// Injects a fault, then resumes or undoes the run; returns whether the fault happened.
fn case(way: &Way<'_>, from: &str, kind: Kind, (at, fault, back): Case) -> bool {
    let case = format!("{fault:?} at {at}, {}", if back { "undone" } else { "resumed" });
    look_at(&case);
    let (first, hung) = way.promote(from, kind, Some((at, fault)));
    let happened = way.proxy.has_happened();
    // If a member does not respond before the first step, the promotion is refused.
    if first.code != 0 && first.code != 4 {
        way.on_or_back(&first, back, &case);
    }
    thaw(&hung);
    happened
}

#[test]
fn a_switchover_survives_faults_at_every_request_and_command() {
    let namespace = Namespace::new("promote-sweep");
    start(&namespace);
    let gate = Gate::open();
    let way = Way::new(&namespace, &gate);
    let beside = watch(&namespace, PAUSE);
    let began = Instant::now();
    let (clean, _) = way.promote("db-0", Kind::Switchover, None);
    assert_eq!(clean.code, 0, "{}", cut(&clean.everything()));
    let requests = way.proxy.seen();
    let (all, chosen) = cases(requests, &FAULTS, CASES);
    let (mut ran, mut happened) = (0, 0);
    let mut from = "db-0".to_owned();
    let mut primary = way.primary();
    for chosen in chosen {
        // A new pod has no restart back-off.
        if primary != from {
            namespace.kubectl(&["delete", "pod", &from, "--wait=true"]).ok();
        }
        until_led_by(&namespace, &primary);
        from = primary;
        happened += usize::from(case(&way, &from, Kind::Switchover, chosen));
        ran += 1;
        primary = way.primary();
        beside.until_written(3);
    }
    until_led_by(&namespace, &primary);
    beside.end();
    let (seen, acknowledged) = (beside.seen(), beside.acknowledged());
    assert_eq!(two_at_once(&seen), None);
    nothing_lost(&namespace, &primary, &acknowledged);
    assert!(happened * 2 >= ran, "only {happened} of {ran} faults happened");
    proves(format!(
        "{ran} of {all} cases ({happened} faults happened): {} faults at each of {requests} requests and commands, resumed and undone in \
         turn; {} acknowledged writes exist, {} test writes found one primary at a time, in {:.0?}",
        FAULTS.len(),
        acknowledged.len(),
        seen.lines().count(),
        began.elapsed()
    ));
}

#[test]
fn a_failover_survives_faults_at_every_request_and_command() {
    let namespace = Namespace::new("failover-sweep");
    let report = start(&namespace);
    let nodes = ["db-0", "db-1"].map(|pod| Node::new(row(&report, pod)["node"].as_str().expect("node")));
    let _uncordoned = nodes.each_ref().map(Node::uncordoned_at_end);
    let gate = Gate::open();
    let way = Way::new(&namespace, &gate);
    let beside = watch(&namespace, PAUSE);
    let began = Instant::now();
    let (clean, hung) = way.promote("db-0", Kind::Failover, None);
    thaw(&hung);
    assert_eq!(clean.code, 0, "{}", cut(&clean.everything()));
    let requests = way.proxy.seen();
    let (all, chosen) = cases(requests, &FAULTS, FAILOVERS);
    let (ran, mut happened) = (chosen.len(), 0);
    for chosen in chosen {
        namespace.until_ready("db", 3);
        let from = way.primary();
        until_led_by(&namespace, &from);
        beside.until_written(3);
        happened += usize::from(case(&way, &from, Kind::Failover, chosen));
    }
    namespace.until_ready("db", 3);
    let primary = way.primary();
    until_led_by(&namespace, &primary);
    for node in &nodes {
        let cordoned = run("kubectl", &["get", "node", &node.name, "-o", "jsonpath={.spec.unschedulable}"]).ok();
        assert_eq!(cordoned, "", "{} is uncordoned", node.name);
    }
    beside.until_written(3);
    beside.end();
    let (seen, acknowledged) = (beside.seen(), beside.acknowledged());
    assert_eq!(two_at_once(&seen), None);
    let lost = acknowledged.difference(&numbers(&namespace, &primary)).count();
    assert!(lost <= 3 * (ran + 1), "standbys were streaming: {lost} writes are lost");
    assert!(happened * 2 >= ran, "only {happened} of {ran} faults happened");
    proves(format!(
        "{ran} of {all} cases ({happened} faults happened): {} faults at each of {requests} requests and commands of a failover, \
         resumed or undone; {lost} of {} acknowledged writes are lost, {} test writes found one primary at a time, in {:.0?}",
        FAULTS.len(),
        acknowledged.len(),
        seen.lines().count(),
        began.elapsed()
    ));
}
