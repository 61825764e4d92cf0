//! Each changing request of a switchover or failover, and each command in a container, fails in
//! several ways on a real cluster.

use std::time::Instant;

use crate::failover::{freeze, numbers, thaw};
use crate::postgres::start;
use crate::promote::{assert_nothing_lost, wait_for_primary, watch};
use crate::support::{
    Case, CommandResult, FAULTS, Fault, FaultyClient, KubectlProxy, Namespace, Node, cases,
    eventually, find_split_brain, print_screen, proves, row, truncate,
};

/// Number of cases, unless `KUBECTL_STATEFUL_CASES` is set: each takes one or two switchovers.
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

impl FaultyClient<'_> {
    /// Promotes a member, and returns the stopped processes of the primary. On a busy machine a
    /// member may be not ready for a moment, or have less data than another one, so the promotion
    /// is refused: it is then repeated, unless the injected fault caused the refusal.
    fn promote(
        &self,
        from: &str,
        kind: Kind,
        fault: Option<(u32, Fault)>,
    ) -> (CommandResult, Vec<String>) {
        let how: &[&str] = if kind == Kind::Failover {
            &["--failover", "--accept-loss", "any", "--allow", "data-loss"]
        } else {
            &[]
        };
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
                result => Ok((result, hung)),
            }
        })
    }

    /// Finds the member that accepts writes.
    fn primary(&self) -> String {
        let asked = ["db-0", "db-1", "db-2"]
            .map(|pod| (pod, self.namespace.sql(pod, "SELECT pg_is_in_recovery()")));
        let found: Vec<&str> = asked
            .iter()
            .filter(|(_, output)| output.trim() == "f")
            .map(|(pod, _)| *pod)
            .collect();
        assert_eq!(found.len(), 1, "one primary: {asked:?}");
        found[0].to_owned()
    }
}

/// The other one of the two members that take turns.
fn other(from: &str) -> &'static str {
    if from == "db-0" { "db-1" } else { "db-0" }
}

/// Injects a fault, then resumes or undoes the run; returns whether the fault happened.
fn case(client: &FaultyClient<'_>, from: &str, kind: Kind, (at, fault, back): Case) -> bool {
    let case = format!(
        "{fault:?} at {at}, {}",
        if back { "undone" } else { "resumed" }
    );
    print_screen(&case);
    let (first, hung) = client.promote(from, kind, Some((at, fault)));
    let happened = client.proxy.has_happened();
    // If a member does not respond before the first step, the promotion is refused.
    if first.code != 0 && first.code != 4 {
        client.resume_or_undo(&first, back, &case);
    }
    thaw(&hung);
    happened
}

#[test]
fn a_switchover_survives_faults_at_every_request_and_command() {
    let namespace = Namespace::new("promote-sweep");
    start(&namespace);
    let upstream = KubectlProxy::open();
    let client = FaultyClient::new(&namespace, &upstream);
    let loops = watch(&namespace, PAUSE);
    let began = Instant::now();
    let (clean, _) = client.promote("db-0", Kind::Switchover, None);
    assert_eq!(clean.code, 0, "{}", truncate(&clean.combined()));
    let requests = client.proxy.seen();
    let (all, chosen) = cases(requests, &FAULTS, CASES);
    let (mut result, mut happened) = (0, 0);
    let mut primary = client.primary();
    for chosen in chosen {
        wait_for_primary(&namespace, &primary);
        happened += usize::from(case(&client, &primary, Kind::Switchover, chosen));
        result += 1;
        primary = client.primary();
        loops.until_written(3);
    }
    wait_for_primary(&namespace, &primary);
    loops.end();
    let (seen, acknowledged) = (loops.seen(), loops.acknowledged());
    assert_eq!(find_split_brain(&seen), None);
    assert_nothing_lost(&namespace, &primary, &acknowledged);
    assert!(
        happened * 2 >= result,
        "only {happened} of {result} faults happened"
    );
    proves(format!(
        "{result} of {all} cases ({happened} faults happened): {} faults at each of {requests} \
         requests and commands, resumed and undone in turn; {} acknowledged writes exist, {} test \
         writes found one primary at a time, in {:.0?}",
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
    let nodes =
        ["db-0", "db-1"].map(|pod| Node::new(row(&report, pod)["node"].as_str().expect("node")));
    let upstream = KubectlProxy::open();
    let client = FaultyClient::new(&namespace, &upstream);
    let loops = watch(&namespace, PAUSE);
    let began = Instant::now();
    let (clean, hung) = client.promote("db-0", Kind::Failover, None);
    thaw(&hung);
    assert_eq!(clean.code, 0, "{}", truncate(&clean.combined()));
    let requests = client.proxy.seen();
    let (all, chosen) = cases(requests, &FAULTS, FAILOVERS);
    let (result, mut happened) = (chosen.len(), 0);
    for chosen in chosen {
        namespace.until_ready("db", 3);
        let from = client.primary();
        wait_for_primary(&namespace, &from);
        loops.until_written(3);
        happened += usize::from(case(&client, &from, Kind::Failover, chosen));
    }
    namespace.until_ready("db", 3);
    let primary = client.primary();
    wait_for_primary(&namespace, &primary);
    for node in &nodes {
        node.assert_schedulable();
    }
    loops.until_written(3);
    loops.end();
    let (seen, acknowledged) = (loops.seen(), loops.acknowledged());
    assert_eq!(find_split_brain(&seen), None);
    let lost = acknowledged
        .difference(&numbers(&namespace, &primary))
        .count();
    assert!(
        lost <= 3 * (result + 1),
        "standbys were streaming: {lost} writes are lost"
    );
    assert!(
        happened * 2 >= result,
        "only {happened} of {result} faults happened"
    );
    proves(format!(
        "{result} of {all} cases ({happened} faults happened): {} faults at each of {requests} \
         requests and commands of a failover, resumed or undone; {lost} of {} acknowledged writes \
         are lost, {} test writes found one primary at a time, in {:.0?}",
        FAULTS.len(),
        acknowledged.len(),
        seen.lines().count(),
        began.elapsed()
    ));
}
