//! `promote --failover` of MySQL and MariaDB: with two and three members, with and without
//! unreplicated transactions.

use serde_json::Value;

use crate::failover::freeze;
use crate::migrate::node_of;
use crate::mysql::{Family, MARIADB, follows, has_primary};
use crate::support::{
    Namespace, Node, eventually, finding, print_screen, proves, row, rows, workload,
};

#[test]
fn an_unresponsive_mariadb_primary_rejoins_unless_it_has_unreplicated_transactions() {
    let fixture = Fixture {
        family: MARIADB,
        namespace: Namespace::new("maria-over"),
    };
    primary_of_two_is_unresponsive(&fixture);
    fixture
        .namespace
        .kubectl(&["scale", "statefulset/maria", "--replicas=3"])
        .ok();
    fixture.namespace.wait_for_ready_pods("maria", 3);
    second_primary_has_unreplicated_transactions(&fixture);
}

/// Fails over to the only replica, which is the only member that has the replication credentials.
fn primary_of_two_is_unresponsive(fixture: &Fixture) {
    let (family, namespace) = (fixture.family, &fixture.namespace);
    let (set, [first, second]) = (family.set, [0, 1].map(|at| family.pod(at)));
    namespace.start(
        &workload(family.manifest).replace("replicas: 3", "replicas: 2"),
        set,
        2,
    );
    let has_roles = |primary: &str, replica: &str| {
        let (primary, replica) = (serde_json::json!([primary]), replica.to_owned());
        move |report: &Value| {
            report["head"]["ready"] == 2
                && rows(report).len() == 2
                && report["head"]["primaries"]["value"] == primary
                && follows(row(report, &replica))
        }
    };
    namespace.until(set, "a primary and its replica", has_roles(&first, &second));
    fixture.sql(
        &first,
        "CREATE DATABASE shop; CREATE TABLE shop.written (n INT PRIMARY KEY)",
    );
    // With root as the only writer, a failover would exchange volumes.
    fixture.sql(
        &first,
        "CREATE USER app@'%' IDENTIFIED BY 'app'; GRANT INSERT ON shop.* TO app@'%'",
    );
    fixture.insert(&first, 1..=10);
    namespace.until(set, "the replica up to date", has_roles(&first, &second));
    freeze(namespace, &first, |name, _| name == family.server);
    let done = format!("failover {first} -> {second} done");
    let output = fixture.output(
        &["--to", "1", "--yes", "--allow", "data-loss"],
        0,
        &[
            "the latest writes may be LOST",
            "are saved in its data directory",
            &done,
        ],
    );
    print_screen(&output);
    assert!(!output.contains("not-a-secret"), "{output}");
    fixture.insert(&second, 0..=0);
    namespace.until(
        set,
        "the old primary replicates",
        has_roles(&second, &first),
    );
    assert_eq!(
        fixture.sql(
            &first,
            "SELECT COUNT(*) FROM shop.written; SELECT @@GLOBAL.read_only"
        ),
        "11\n1"
    );
    let files = namespace
        .exec(&second, &["ls", "-A", "/var/lib/mysql"])
        .ok();
    assert!(
        !files.contains("kubectl-stateful"),
        "the saved credentials still exist"
    );
    proves(format!(
        "{first} of two members rejoined {second}, which saved the replication credentials until \
         then"
    ));
}

/// A primary with two replicas.
struct Fixture {
    family: Family,
    namespace: Namespace,
}

fn second_primary_has_unreplicated_transactions(fixture: &Fixture) {
    let (family, namespace) = (fixture.family, &fixture.namespace);
    let (set, [first, second, third]) = (family.set, [0, 1, 2].map(|at| family.pod(at)));
    let refused = [
        &format!("{second} is the primary, and responds")[..],
        "without --failover",
    ];
    namespace.refuses(&["promote", set, "--failover"], &refused);
    let report = namespace.until(set, "all replicas up to date", |report| {
        has_primary(report, &second)
    });
    let node = Node::new(&node_of(&report, &second));
    fixture.counts_unreplicated([&second, &first, &third]);
    fixture.must_be_recloned([&second, &first, &third], &node);
}

impl Fixture {
    #[track_caller]
    fn sql(&self, pod: &str, statement: &str) -> String {
        self.family.sql(&self.namespace, pod, statement)
    }

    #[track_caller]
    fn insert(&self, pod: &str, numbers: std::ops::RangeInclusive<u32>) {
        let inserts: Vec<String> = numbers
            .map(|number| format!("INSERT INTO shop.written VALUES ({number})"))
            .collect();
        self.sql(pod, &inserts.join("; "));
    }

    /// Repeats a failover until it ends with this exit code and these messages.
    #[track_caller]
    fn output(&self, arguments: &[&str], code: i32, expected: &[&str]) -> String {
        eventually(&expected.join(", "), || {
            let result = self
                .namespace
                .stateful(&[&["promote", self.family.set, "--failover"][..], arguments].concat());
            let output = result.combined().replace('\n', " ");
            let all = result.code == code && expected.iter().all(|word| output.contains(word));
            if all {
                Ok(output)
            } else {
                Err(result.combined())
            }
        })
    }

    /// Stops a primary with seven unreplicated transactions, while one replica lacks three more,
    /// and checks how they are counted.
    fn counts_unreplicated(&self, [first, second, third]: [&str; 3]) {
        // The first replica gets three transactions more than the other one; no replica gets the
        // last seven.
        self.sql(third, self.family.stop_receiver);
        self.insert(first, 11..=13);
        eventually("three more", || {
            let count = self.sql(second, "SELECT COUNT(*) FROM shop.written");
            if count.trim() == "14" {
                Ok(())
            } else {
                Err(count)
            }
        });
        self.sql(second, self.family.stop_receiver);
        self.insert(first, 101..=107);
        freeze(&self.namespace, first, |name, _| name == self.family.server);

        let discards = format!("that exists only on {first}: 7 committed transactions");
        let dry = self.output(
            &["--dry-run"],
            0,
            &[&format!("failover from {first} to {second}"), &discards],
        );
        print_screen(&dry);
        let behind = format!("{second} has transactions that {third} does not have");
        self.output(&["--to", "2", "--dry-run"], 4, &[&behind]);
        let refusal = if self.family.server == "mysqld" {
            ["of unreplicated data (7 transactions)", "--accept-loss"]
        } else {
            [
                "7 committed transactions, size not measured",
                "--accept-loss any",
            ]
        };
        self.output(&["--yes"], 4, &refusal);
        proves(
            "seven unreplicated transactions are counted, and the failover is refused unless their \
             loss is accepted",
        );
        proves("a failover to a replica with fewer transactions is refused");
    }

    /// Accepts the loss: the old primary restarts read-only with its unreplicated transactions, and
    /// must be re-cloned.
    fn must_be_recloned(&self, [first, second, third]: [&str; 3], node: &Node) {
        let set = self.family.set;
        let ended = [
            &format!("failover {first} -> {second} done")[..],
            &format!("rebuild {first}"),
        ];
        let limit = if self.family.server == "mysqld" {
            "1MiB"
        } else {
            "any"
        };
        self.output(&["--yes", "--accept-loss", limit], 0, &ended);
        self.sql(second, "INSERT INTO shop.written VALUES (200)");
        let count = "SELECT COUNT(*), MAX(n) FROM shop.written";
        for pod in [second, third] {
            eventually("the received rows, and the new one", || {
                let there = self.sql(pod, count);
                if there.trim() == "15\t200" {
                    Ok(())
                } else {
                    Err(there)
                }
            });
        }
        assert_eq!(
            self.namespace.field(
                &format!("service/{set}-rw"),
                "{.spec.selector['statefulset.kubernetes.io/pod-name']}"
            ),
            second
        );
        node.assert_schedulable();
        let old = "SELECT @@GLOBAL.read_only; SELECT COUNT(*) FROM shop.written";
        assert_eq!(
            self.sql(first, old),
            "1\n21",
            "the unreplicated rows still exist"
        );
        let kept = self
            .namespace
            .exec_in(
                second,
                self.family.container,
                &["cat", "/var/lib/mysql/.my.cnf"],
            )
            .ok();
        assert!(
            !kept.contains("read_only"),
            "{second} would be read-only after a restart: {kept}"
        );
        let errant = self.namespace.until_found(set, "errant-transactions");
        print_screen(&errant["findings"].to_string());
        let message = finding(&errant, "errant-transactions")["message"].to_string();
        assert!(
            message.contains(&format!("{first} does not replicate")),
            "{message}"
        );
        self.namespace.recreate(&[first]);
        assert_eq!(self.sql(first, old), "1\n21");
        proves(format!(
            "{second} is the primary with all received transactions, {third} replicates from it; \
             {first} is read-only and keeps its unreplicated transactions"
        ));
        self.namespace.changes(&["rebuild", first, "--yes"]);
        assert_eq!(self.sql(first, old), "1\n15");
        proves(format!(
            "after its rebuild, {first} has the rows of the primary"
        ));
    }
}
