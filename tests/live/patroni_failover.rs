//! `promote --failover` while Patroni is paused and does not replace an unresponsive leader.

use crate::failover::freeze;
use crate::patroni::{members, patronictl, sql, wait_for_primary};
use crate::support::{Namespace, eventually, print_screen, proves, row, run};

const FAILOVER: [&str; 3] = ["promote", "pat", "--failover"];

/// Waits until a run ends with this exit code and message.
#[track_caller]
fn wait_for_output(namespace: &Namespace, arguments: &[&str], code: i32, expected: &str) -> String {
    eventually(expected, || {
        let result = namespace.stateful(&[&FAILOVER[..], arguments].concat());
        let output = result.combined().replace('\n', " ");
        if result.code == code && output.contains(expected) {
            Ok(output)
        } else {
            Err(result.combined())
        }
    })
}

/// The kubelet must not restart the unresponsive leader, which stays stopped until Patroni resumes.
pub(crate) fn the_leader_fails_while_patroni_is_paused(namespace: &Namespace) {
    let (first, others) = members(namespace);
    let patronictl = |pod: &str, words: &[&str]| patronictl(namespace, pod, words);
    namespace.refuses(
        &FAILOVER,
        &[
            &format!("{first} is the primary, and responds"),
            "without --failover",
        ],
    );
    patronictl(&first, &["pause", "--wait"]);
    sql(namespace, &first, "ALTER SYSTEM SET autovacuum = off");
    sql(namespace, &first, "SELECT pg_reload_conf()");
    sql(
        namespace,
        &first,
        "CREATE TABLE counted AS SELECT generate_series(1, 100) AS n",
    );
    wait_for_primary(namespace, &first);

    // No replica receives the next transactions.
    let receives = |_: &str, line: &str| line.contains("walreceiver");
    let frozen: Vec<String> = others
        .iter()
        .flat_map(|pod| freeze(namespace, pod, receives))
        .collect();
    sql(
        namespace,
        &first,
        "SELECT pg_terminate_backend(pid) FROM pg_stat_replication",
    );
    for number in 101..=107 {
        sql(
            namespace,
            &first,
            &format!("INSERT INTO counted VALUES ({number})"),
        );
    }
    freeze(namespace, &first, |name, _| {
        ["postgres", "patroni", "python3"].contains(&name)
    });
    for process in frozen {
        run("kill", &["-CONT", &process]).ok();
    }
    let locked = wait_for_output(
        namespace,
        &["--dry-run"],
        4,
        &format!("Patroni still has {first} as the leader"),
    );
    print_screen(&locked);
    proves("no failover while Patroni's DCS has a leader");
    let dry = wait_for_output(namespace, &["--dry-run"], 0, "7 committed transactions");
    print_screen(&dry);
    assert!(
        dry.contains("Patroni remains paused") && dry.contains("leader lock"),
        "{dry}"
    );
    let from = format!("failover from {first} to ");
    let second = dry
        .split(&from)
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next())
        .expect("a candidate")
        .to_owned();
    wait_for_output(
        namespace,
        &["--yes"],
        4,
        "unreplicated data (7 transactions)",
    );
    proves(
        "seven unreplicated transactions are counted, and the failover is refused unless their \
         loss is accepted",
    );

    let done = namespace.changes(
        &[
            &FAILOVER[..],
            &["--to", &second, "--yes", "--accept-loss", "1MiB"],
        ]
        .concat(),
    );
    assert!(
        done.combined()
            .contains(&format!("failover {first} -> {second} done")),
        "{done:?}"
    );
    sql(namespace, &second, "INSERT INTO counted VALUES (200)");
    let numbers = |pod: &str| sql(namespace, pod, "SELECT count(*), max(n) FROM counted");
    assert_eq!(numbers(&second).trim(), "101|200");
    assert_eq!(
        namespace.field(&format!("pod/{second}"), "{.metadata.labels.role}"),
        "primary"
    );
    eventually(
        "Patroni on the old leader runs, and its PostgreSQL is stopped",
        || {
            let list = patronictl(&second, &["list", "-f", "tsv"]);
            let own = list
                .lines()
                .find(|line| line.contains(&first))
                .unwrap_or_default()
                .to_owned();
            if own.contains("stopped") {
                Ok(())
            } else {
                Err(list)
            }
        },
    );
    let paused = namespace.report("pat", &[]);
    assert!(row(&paused, &first)["role"]["value"].is_null(), "{paused}");
    proves(format!(
        "{second} is the leader and accepts writes; PostgreSQL on {first} is stopped while Patroni \
         is paused"
    ));

    patronictl(&second, &["resume", "--wait"]);
    wait_for_primary(namespace, &second);
    eventually("the same on the old leader", || {
        let there = numbers(&first);
        if there.trim() == "101|200" {
            Ok(())
        } else {
            Err(there)
        }
    });
    proves(format!(
        "after resume, Patroni rewinds {first}, which streams without the seven transactions"
    ));
}
