//! `drain` and `status --wait`: the loop of the book's page on node maintenance, over all nodes.

use std::time::Instant;

use crate::migrate::migrate_member;
use crate::support::{
    CommandResult, Database, MARIADB, Node, POSTGRES, REDIS, command, proves, run,
};

fn shell(line: &str) -> CommandResult {
    println!("$ {line}");
    CommandResult::of(command("sh").args(["-ec", line]), |_| ())
}

/// The command that a drain prints after a label.
#[track_caller]
fn printed<'o>(output: &'o CommandResult, label: &str) -> &'o str {
    let line = output
        .stderr
        .lines()
        .find_map(|line| line.trim_start().strip_prefix(label));
    line.unwrap_or_else(|| panic!("no {label}: {output:?}"))
        .trim()
}

#[test]
fn all_nodes_are_drained_in_turn_under_three_databases() {
    let by_ordinal = crate::exchange::postgres("local-path");
    let databases = [
        Database::install(POSTGRES.by_name(), "loop", |namespace| {
            namespace.apply(&by_ordinal);
        }),
        Database::start(MARIADB, "loop"),
        Database::start_on(REDIS, "network", "loop"),
    ];
    for name in ["node-1", "node-2", "node-3"] {
        let (node, started) = (Node::new(name), Instant::now());
        let _uncordoned = node.uncordoned_at_end();
        // Nine members are queried at once, and share half a core when all clusters are busy.
        let drained = run("kubectl-stateful", &["drain", name, "--yes"]);
        assert_eq!(drained.code, 0, "{drained:?}");
        println!("{}", drained.combined());
        let selection = [
            "-A",
            "-l",
            "statefulset.kubernetes.io/pod-name",
            &format!("--field-selector=spec.nodeName={name}"),
        ];
        assert_eq!(
            run(
                "kubectl",
                &[&["get", "pods", "-o", "name"], &selection[..]].concat()
            )
            .ok(),
            ""
        );
        for db in &databases {
            db.until_written(2);
        }
        // The clients have no controller, and must keep their records.
        shell(&format!(
            "{} --pod-selector run!=client",
            printed(&drained, "other pods")
        ))
        .ok();
        println!("{}", shell(printed(&drained, "afterwards")).ok());
        proves(format!(
            "{name} was drained, all databases accepted writes, and all were healthy after {:.0?}",
            started.elapsed()
        ));
    }
    for db in &databases {
        db.assert_healthy("all nodes were drained");
    }
}

#[test]
fn a_drain_that_is_killed_continues_when_it_is_typed_again() {
    let db = Database::start(POSTGRES, "drain");
    let node = db.node_of(0);
    let _uncordoned = node.uncordoned_at_end();
    // Only then does each step have a line.
    db.kill_at(&format!("drain {} -o wide", node.name), "point service");

    let drained = run("kubectl-stateful", &["drain", &node.name, "--yes"]);
    assert!(
        drained.code == 0 && drained.stdout.contains("is ready for maintenance"),
        "{drained:?}"
    );
    db.namespace.until_unscheduled("db-0");
    let waited = db
        .namespace
        .stateful(&["status", "--wait", "--timeout", "2s"]);
    assert_eq!(waited.code, 8, "{waited:?}");
    shell(printed(&drained, "afterwards")).ok();
    assert_ne!(db.assert_healthy("a drain that was killed"), "db-0");
}

#[test]
fn a_replica_that_would_be_down_with_another_is_migrated_as_printed() {
    let db = Database::start(POSTGRES, "crowded");
    let node = db.node_of(2);
    migrate_member(&db.namespace, "db-1", &["--to", &node.name]);
    let _uncordoned = node.uncordoned_at_end();
    let drain = || run("kubectl-stateful", &["drain", &node.name, "--yes"]);

    let refused = drain();
    assert_eq!(refused.code, 4, "{refused:?}");
    let fix = db.printed(&refused.combined(), "migrate");
    db.run(&fix.expect("a migration"));
    let drained = drain();
    assert_eq!(drained.code, 0, "{drained:?}");
    shell(printed(&drained, "afterwards")).ok();
    db.assert_healthy("a drain after the printed migration");
}
