//! `migrate` on real nodes: a member moves to another node with the data of its volume, and no
//! other member is down.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::postgres::{start, start_from, streams};
use crate::promote::{Writer, assert_nothing_lost, wait_for_primary};
use crate::support::{
    Case, CommandResult, Dialect, FAULTS, Fault, FaultyClient, KubectlProxy, Namespace, Node,
    Oracle, Running, VolumeWatch, cases, edited, eventually, field, finding, print_screen, proves,
    row, rows, volume_state, with_archive, workload,
};

/// Number of faults to inject, unless `KUBECTL_STATEFUL_CASES` is set.
const CASES: usize = 2;

/// Lists a volume: names, types, modes, owners, links, times, contents. Equal trees have equal
/// lists.
const LISTING: &str = "cd /var/lib/postgresql/data/odd && find . -printf '%P %y %m %U %G %n %s %l \
                       %T@\\n' | grep -v ' d .* 4096 ' | sort && find . -type f -exec sha256sum {} \
                       + | sort -k2";

pub(crate) fn node_of(report: &Value, pod: &str) -> String {
    row(report, pod)["node"]
        .as_str()
        .expect("a node")
        .to_owned()
}

/// Names another node.
pub(crate) fn other_node(source: &str) -> String {
    let nodes = field("node?labelSelector=type!=kwok", "{.items[*].metadata.name}");
    nodes
        .split_whitespace()
        .find(|node| *node != source)
        .expect("another node")
        .to_owned()
}

/// The test cluster has no spare node, so a voter or a copy of a shard must join another one.
pub(crate) const TOGETHER: [&str; 2] = ["--allow", "redundancy"];

/// Migrates a member with its volume, and returns the result.
#[track_caller]
pub(crate) fn migrate_member(namespace: &Namespace, member: &str, flags: &[&str]) -> String {
    let place = || namespace.field(&format!("pod/{member}"), "{.spec.nodeName}");
    let source = Node::new(&place());
    // The node must be schedulable for other members.
    let _uncordoned = source.uncordoned_at_end();
    let command = ["migrate", member, "--yes", "--max-downtime", "120s"];
    let done = namespace.changes(&[&command, flags].concat());
    assert_ne!(place(), source.name);
    done.stdout.trim().to_owned()
}

/// Waits until a primary has two up-to-date replicas, and returns its name.
#[track_caller]
fn primary_of(namespace: &Namespace, set: &str) -> String {
    let report = namespace.until(set, "a primary with two up-to-date replicas", |report| {
        // The replication offset of Redis grows every second.
        let follows = |row: &&Value| {
            row["lag"]["bytes"]["value"]
                .as_u64()
                .is_some_and(|lag| lag < 4096)
        };
        let replicas = rows(report)
            .iter()
            .filter(|row| row["role"]["value"] == "replica")
            .filter(follows);
        report["head"]["ready"] == 3
            && report["head"]["primaries"]["value"]
                .as_array()
                .is_some_and(|all| all.len() == 1)
            && replicas.count() == 2
    });
    report["head"]["primaries"]["value"][0]
        .as_str()
        .expect("a primary")
        .to_owned()
}

/// Migrates the primary: after a switchover, it moves with its volume. `read` returns the data of a
/// member.
#[track_caller]
pub(crate) fn a_primary_is_migrated(
    namespace: &Namespace,
    set: &str,
    flags: &[&str],
    read: &dyn Fn(&str) -> String,
) {
    let old = primary_of(namespace, set);
    let data = read(&old);
    let done = migrate_member(namespace, &old, flags);
    let new = primary_of(namespace, set);
    assert_ne!(new, old, "{done}");
    assert_eq!(read(&old), data);
    proves(format!(
        "after a switchover from {old} to {new}, {old} was migrated with its data: {done}"
    ));
}

/// Creates files that are difficult to copy correctly.
fn create_edge_case_files(namespace: &Namespace, pod: &str) {
    // The kubelet gives the volume's group full access whenever a pod starts.
    let script = "umask 0002 && mkdir -m 2770 /var/lib/postgresql/data/odd && cd \
                  /var/lib/postgresql/data/odd && truncate -s 64M sparse && printf end >>sparse && \
                  head -c 3000000 /dev/urandom >big && ln big twin && ln -s nowhere dangling && \
                  mkfifo pipe && : >'a name with  spaces' && chmod 4775 big && mkdir -m 2770 deep \
                  && printf x >deep/x && touch -d '2001-02-03 04:05:06.789' deep/x deep";
    namespace.exec(pod, &["bash", "-ec", script]).ok();
}

fn listing(namespace: &Namespace, pod: &str) -> String {
    namespace.exec(pod, &["bash", "-ec", LISTING]).ok()
}

/// Proves that no temporary object of a migration remains.
pub(crate) fn assert_no_leftovers(namespace: &Namespace, node: &str) {
    assert!(!namespace.has_held_pods(), "a pod is still held");
    let all = "{.items[*].metadata.name}";
    let names = [
        namespace.field("pod", all),
        namespace.field_of_used_claims(all),
    ]
    .join(" ");
    assert!(
        !names.contains("kubectl-stateful"),
        "no copy pod or temporary PVC remains: {names}"
    );
    let taints = Node::new(node).field("{.spec.taints[*].key}");
    assert!(!taints.contains("kubectl-stateful"), "{taints}");
    let marked = field(
        "pv?labelSelector=kubectl-stateful.io/run",
        "{.items[*].spec.claimRef.namespace}",
    );
    assert!(
        !marked.split(' ').any(|name| name == namespace.name),
        "no volume belongs to a run"
    );
}

fn uids(namespace: &Namespace) -> Vec<String> {
    ["db-0", "db-1"]
        .map(|pod| namespace.field(&format!("pod/{pod}"), "{.metadata.uid}"))
        .to_vec()
}

fn impossible_migrations_are_refused(namespace: &Namespace, source: &str) {
    for (arguments, expected) in [
        (
            &["migrate", "db-2", "--to", source][..],
            "db-2 is already on",
        ),
        (
            &["migrate", "db-2", "--to", "nowhere"],
            "node/nowhere does not exist",
        ),
    ] {
        namespace.refuses(arguments, &[expected]);
    }
    proves("the current node and an unknown node are refused as targets");
}

#[test]
fn a_replica_is_migrated_with_its_volume_while_clients_write() {
    let namespace = Namespace::new("migrate");
    let report = start_from(&namespace, &with_archive(&workload("postgres")));
    wait_for_primary(&namespace, "db-0");
    let source = Node::new(&node_of(&report, "db-2"));
    let _uncordoned = source.uncordoned_at_end();
    let target = other_node(&source.name);
    impossible_migrations_are_refused(&namespace, &source.name);
    let shown = namespace.changes(&["migrate", "db-0", "--dry-run"]);
    assert!(
        shown.stdout.contains("switchover from db-0 to "),
        "{shown:?}"
    );
    assert!(
        shown
            .stderr
            .contains("db-0 is the primary. Two plans follow: switchover to "),
        "{shown:?}"
    );
    assert!(shown.stderr.contains(", then migrate db-0 "), "{shown:?}");

    let oracle = Oracle::begin(&namespace, Dialect::POSTGRES, "db-rw");
    create_edge_case_files(&namespace, "db-2");
    let (before, others_before) = (listing(&namespace, "db-2"), uids(&namespace));
    let generation = namespace.field("statefulset/db", "{.metadata.generation}");
    let old_volume = namespace.volume_of("data-db-2");
    let volume_watch = VolumeWatch::begin(&namespace);
    let writer = Writer::begin(&namespace, "db-1");
    let done = namespace.changes(&["migrate", "db-2", "--to", &target, "--yes"]);
    print_screen(&done.combined());
    assert!(
        done.stdout.contains(&format!(
            "migrate db-2 {} -> {target} done; db-2 was down for at most",
            source.name
        )),
        "{done:?}"
    );
    writer.until_more();
    let acknowledged = writer.end();
    let report = namespace.until("db", "db-2 streams on its new node", |report| {
        report["head"]["ready"] == 3
            && node_of(report, "db-2") == target
            && streams(row(report, "db-2"))
    });
    assert_eq!(
        listing(&namespace, "db-2"),
        before,
        "the same files on the volume"
    );
    assert_eq!(uids(&namespace), others_before, "no other pod was replaced");
    assert_eq!(
        namespace.field("statefulset/db", "{.metadata.generation}"),
        generation,
        "the StatefulSet is unchanged"
    );
    let there = || -> BTreeSet<u64> {
        namespace
            .sql("db-2", "SELECT n FROM written")
            .lines()
            .filter_map(|line| line.trim().parse().ok())
            .collect()
    };
    eventually("every acknowledged write on the migrated member", || {
        let missing = acknowledged.difference(&there()).count();
        if missing == 0 {
            Ok(())
        } else {
            Err(format!("{missing} missing"))
        }
    });
    assert_no_leftovers(&namespace, &source.name);
    assert_no_leftovers(&namespace, &target);
    assert_eq!(volume_state(&old_volume), "Bound Retain");
    let new = volume_state(&namespace.volume_of("data-db-2"));
    assert_eq!(
        new, "Bound Delete",
        "the new volume has the reclaim policy of the old one"
    );
    let next = finding(&report, "volume-retained")["next"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    assert!(next.contains("cleanup db"), "{next}");
    proves(format!(
        "db-2 moved from {} to {target} with hard links, holes, modes, owners and times; {} \
         acknowledged writes exist; no other member was down; {}",
        source.name,
        acknowledged.len(),
        done.stdout.trim()
    ));

    let removed = namespace.changes(&["cleanup", "db-2", "--yes"]);
    assert!(removed.stdout.contains("cleanup done"), "{removed:?}");
    let gone = volume_state(&old_volume);
    assert_eq!(gone, "", "the old volume is deleted");
    assert_eq!(namespace.claims().len(), 3, "and the PVC that kept it");
    assert_eq!(
        namespace
            .sql("db-2", "SELECT count(*) > 0 FROM written")
            .trim(),
        "t"
    );
    proves("cleanup deletes only the old volume");

    source.uncordon();
    oracle.assert_same("a migration");
    the_node_of_the_primary_is_emptied(&namespace);
    oracle.assert_same("a drain");
    volume_watch.assert_never_at_risk();
}

/// Migrates all members on the node of the primary, after a switchover.
fn the_node_of_the_primary_is_emptied(namespace: &Namespace) {
    let report = namespace.until_ready("db", 3);
    let emptied = Node::new(&node_of(&report, "db-0"));
    let _uncordoned = emptied.uncordoned_at_end();
    let stays = ["db-1", "db-2"]
        .into_iter()
        .find(|pod| node_of(&report, pod) != emptied.name)
        .expect("another node");
    namespace.sql("db-0", "TRUNCATE written");
    let writer = Writer::begin(namespace, stays);
    // On a busy machine a member may be not ready for a moment, so the migration is refused.
    let output = eventually("db-0 off its node", || {
        let result = namespace.stateful(&["drain", &emptied.name, "--for-good", "--yes"]);
        if result.stdout.contains("db-0 migrated") {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    assert!(
        output
            .combined()
            .contains(&format!("kubectl uncordon {}", emptied.name)),
        "{output:?}"
    );
    // Other tests may have volumes on the node.
    let has_others = output.combined().contains("of other namespaces");
    assert!(output.code == 0 || has_others, "{output:?}");
    let leads = |report: &Value| {
        let mut found = rows(report)
            .iter()
            .filter(|row| row["role"]["value"] == "primary");
        found
            .next()
            .and_then(|row| row["pod"].as_str())
            .map(str::to_owned)
    };
    let report = namespace.until(
        "db",
        "no member on the node, all replicas stream",
        |report| {
            let streaming = rows(report).iter().filter(|row| streams(row)).count();
            report["head"]["ready"] == 3
                && streaming == 2
                && rows(report).iter().all(|row| row["node"] != emptied.name)
        },
    );
    let primary = leads(&report).expect("a primary");
    assert_ne!(primary, "db-0", "another primary");
    writer.until_more();
    let acknowledged = writer.end();
    assert_nothing_lost(namespace, &primary, &acknowledged);
    proves(format!(
        "drain --for-good migrates every member, the primary after a switchover to {primary}: all \
         {} acknowledged writes exist",
        acknowledged.len()
    ));
}

fn slow_copies_and_lost_copy_pods_are_handled(namespace: &Namespace) {
    let report = start(namespace);
    let source = Node::new(&node_of(&report, "db-2"));
    let target = other_node(&source.name);
    let _uncordoned = source.uncordoned_at_end();

    // On a busy machine a member may be not ready for a moment, so the migration is refused.
    let undone = eventually("a migration that stops", || {
        let result = namespace.stateful(&[
            "migrate",
            "db-2",
            "--to",
            &target,
            "--yes",
            "--max-downtime",
            "3s",
        ]);
        if result.code == 5 {
            Ok(result)
        } else {
            Err(result.combined())
        }
    });
    assert!(
        undone.stderr.contains("--max-downtime")
            && undone
                .stderr
                .contains("is still running and was not interrupted"),
        "{undone:?}"
    );
    assert_eq!(
        namespace.field("pod/db-2", "{.status.containerStatuses[0].restartCount}"),
        "0"
    );
    namespace.changes(&["undo", "db", "--yes"]);
    assert_no_leftovers(namespace, &source.name);
    proves(
        "a migration that would exceed --max-downtime stops before the member is evicted, and undo \
         deletes the copy",
    );

    let moving = Running::begin_until(
        namespace,
        &["migrate", "db-2", "--to", &target, "--yes"],
        "evict pod/db-2: done",
    );
    // The last changes must not be copied before the copy pod is deleted.
    moving.signal("-STOP");
    namespace
        .kubectl(&[
            "delete",
            "pod",
            "kubectl-stateful-db-2-target",
            "--grace-period=1",
        ])
        .ok();
    moving.signal("-CONT");
    let ended = moving.end();
    assert_eq!(ended.code, 0, "{ended:?}");
    assert_eq!(node_of(&namespace.until_ready("db", 3), "db-2"), target);
    assert_no_leftovers(namespace, &source.name);
    proves(
        "a copy pod that is deleted while the member is down is created again for the final pass",
    );
}

impl FaultyClient<'_> {
    /// Migrates the member. On a busy machine a member may be not ready for a moment, so the
    /// migration is refused: it is then repeated, unless the injected fault caused the refusal.
    fn migrate(&self, to: &str, fault: Option<(u32, Fault)>) -> CommandResult {
        eventually("a migration that starts", || {
            match self.call(&["migrate", "db-2", "--to", to, "--yes"], fault) {
                refused if refused.code == 4 && !self.proxy.has_happened() => Err(refused.stderr),
                result => Ok(result),
            }
        })
    }
}

/// Injects a fault, then resumes or undoes the run; returns whether the fault happened.
fn case(client: &FaultyClient<'_>, to: &str, (at, fault, back): Case) -> bool {
    let case = format!(
        "{fault:?} at {at}, {}",
        if back { "undone" } else { "resumed" }
    );
    print_screen(&case);
    let first = client.migrate(to, Some((at, fault)));
    let happened = client.proxy.has_happened();
    // 4: refused before the first step. The run may also have undone all steps itself.
    if first.code != 0 && first.code != 4 && !first.stderr.contains("all steps were undone") {
        client.resume_or_undo(&first, back, &case);
    }
    happened
}

#[test]
fn a_migration_survives_faults_at_every_request_and_command() {
    let namespace = Namespace::new("migrate-sweep");
    slow_copies_and_lost_copy_pods_are_handled(&namespace);
    let report = wait_for_primary(&namespace, "db-0");
    create_edge_case_files(&namespace, "db-2");
    let before = listing(&namespace, "db-2");
    let first = node_of(&report, "db-2");
    let second = other_node(&first);
    let nodes = [Node::new(&first), Node::new(&second)];
    let _uncordoned = [nodes[0].uncordoned_at_end(), nodes[1].uncordoned_at_end()];
    let volume_watch = VolumeWatch::begin(&namespace);
    let upstream = KubectlProxy::open();
    let client = FaultyClient::new(&namespace, &upstream);
    let clean = client.migrate(&second, None);
    let lines: Vec<&str> = clean.stderr.lines().collect();
    assert_eq!(
        clean.code,
        0,
        "{}",
        lines[lines.len().saturating_sub(20)..].join("\n")
    );
    let requests = client.proxy.seen();
    let (all, chosen) = cases(requests, &FAULTS, CASES);
    let (mut result, mut happened) = (0, 0);
    for chosen in chosen {
        for node in &nodes {
            node.uncordon();
        }
        let report = namespace.until("db", "three healthy members", |report| {
            report["head"]["ready"] == 3 && streams(row(report, "db-2"))
        });
        assert_eq!(
            listing(&namespace, "db-2"),
            before,
            "the same files on the volume, before {chosen:?}"
        );
        let at = node_of(&report, "db-2");
        let to = if at == first { &second } else { &first };
        happened += usize::from(case(&client, to, chosen));
        assert_no_leftovers(&namespace, &at);
        result += 1;
    }
    namespace.until_ready("db", 3);
    assert_eq!(
        listing(&namespace, "db-2"),
        before,
        "the same files on the volume"
    );
    assert!(
        happened * 2 >= result,
        "only {happened} of {result} faults happened"
    );
    proves(format!(
        "{result} of {all} cases ({happened} faults happened): {} faults at each of {requests} \
         requests and commands, resumed or undone: the member runs on one of the two nodes with \
         all its files, and no temporary object remains; its data was safe in all {} states of \
         volumes and pods",
        FAULTS.len(),
        volume_watch.assert_never_at_risk()
    ));
}

#[test]
fn a_primary_with_one_replica_switches_over_unless_commits_would_hang() {
    let namespace = Namespace::new("migrate-pair");
    let manifest = workload("postgres").replace("replicas: 3", "replicas: 2");
    // Both members get the same node.
    let others = ["node-2", "node-3"].map(Node::new);
    let cordoned = others.each_ref().map(Node::cordon);
    namespace.start(&manifest, "db", 2);
    drop(cordoned);
    let is_primary = |pod| namespace.sql(pod, "SELECT pg_is_in_recovery()").trim() == "f";
    let until_standby = |pod, sync: &str| {
        namespace.until("db", sync, |report| {
            streams(row(report, pod)) && row(report, pod)["sync"] == sync
        });
    };

    until_standby("db-1", "async");
    namespace.sql(
        "db-0",
        "CREATE TABLE written (n bigint PRIMARY KEY, through text)",
    );
    let writer = Writer::begin_through(&namespace, "db-1", "0 1");
    let done = migrate_member(&namespace, "db-0", &[]);
    writer.until_more();
    assert!(is_primary("db-1") && !is_primary("db-0"));
    assert_nothing_lost(&namespace, "db-1", &writer.end());
    proves(format!(
        "with one replica on the same node, and no override: {done}"
    ));

    namespace.sql("db-1", "ALTER SYSTEM SET synchronous_standby_names = '*'");
    namespace.sql("db-1", "SELECT pg_reload_conf()");
    until_standby("db-0", "sync");
    namespace.refuses(&["migrate", "db-1", "--yes"], &["--allow downtime"]);
    assert!(is_primary("db-1"));
    proves("no switchover is made if the old primary would be the only synchronous standby");

    let writer = Writer::begin_through(&namespace, "db-0", "0 1");
    let done = migrate_member(&namespace, "db-1", &["--allow", "downtime"]);
    writer.until_more();
    assert!(is_primary("db-1") && !is_primary("db-0"));
    assert_nothing_lost(&namespace, "db-1", &writer.end());
    proves(format!(
        "with the override, it moves as the primary: {done}"
    ));
}

#[test]
fn a_volume_that_only_one_pod_may_mount_is_copied_while_its_member_is_down() {
    let namespace = Namespace::new("migrate-offline");
    let manifest = workload("postgres")
        .replace("replicas: 3", "replicas: 2")
        .replace("[ReadWriteOnce]", "[ReadWriteOncePod]");
    namespace.start(&manifest, "db", 2);
    namespace.sql(
        "db-0",
        "CREATE TABLE kept AS SELECT generate_series(1, 1000)",
    );
    let has_rows = || {
        namespace.until("db", "db-1 streams", |report| streams(row(report, "db-1")));
        assert_eq!(
            namespace.sql("db-1", "SELECT count(*) FROM kept").trim(),
            "1000"
        );
    };
    has_rows();
    let place = || namespace.field("pod/db-1", "{.spec.nodeName}");
    let source = Node::new(&place());
    let _uncordoned = source.uncordoned_at_end();

    let migrate = ["migrate", "db-1", "--yes"];
    let copying = Running::begin_until(&namespace, &migrate, "and verify the copy: done");
    copying.signal("-KILL");
    copying.end();
    namespace.changes(&["undo", "db", "--yes", "--take-over"]);
    has_rows();
    assert_eq!(place(), source.name);
    proves("after an undo, the member mounts the volume that the reader has had");

    let done = namespace.changes(&migrate);
    print_screen(&done.combined());
    has_rows();
    assert_ne!(place(), source.name);
    assert_no_leftovers(&namespace, &source.name);
}

#[test]
fn an_only_member_moves_through_the_temporary_replica_that_its_plan_offers() {
    let manifest = workload("postgres-bundled")
        .replace("network", "local-path")
        .replace("1Gi", "8Gi");
    // As in the official image.
    let manifest = edited(&manifest, &[(" 'host replication all all'", "")]);
    follow_offer(&Namespace::new("migrate-replica"), &manifest, "migrate");
}

#[test]
fn an_only_member_with_a_start_script_moves_to_its_temporary_replica_by_exchange() {
    let script = "        command: [sh, -c, 'exec docker-entrypoint.sh postgres']\n        env:";
    let manifest = workload("postgres-bundled")
        .replace("network", "local-path")
        .replace("1Gi", "8Gi")
        .replace("        env:", script);
    follow_offer(&Namespace::new("migrate-exchange"), &manifest, "promote");
}

/// Types the commands of the note in the plan, of which the second must be `second`.
fn follow_offer(namespace: &Namespace, manifest: &str, second: &str) {
    namespace.start(manifest, "db", 1);
    let sql = |statement: &str| {
        let client = format!("PGPASSWORD=not-a-secret psql -U shop orders -Atc '{statement}'");
        namespace.exec("db-0", &["sh", "-c", &client]).ok()
    };
    sql("CREATE TABLE kept AS SELECT generate_series(1, 1000)");
    let place = || namespace.field("pod/db-0", "{.spec.nodeName}");
    let source = Node::new(&place());
    let _uncordoned = source.uncordoned_at_end();

    let plan = namespace.changes(&["migrate", "db-0", "--dry-run"]);
    let plan = plan.combined();
    let offer = plan.lines().find(|line| line.contains("temporary replica"));
    let commands = offer.expect("an offer").split('`').skip(1).step_by(2);
    for (index, command) in commands.enumerate() {
        let words = command.split_whitespace().skip(2);
        let words: Vec<&str> = words.take_while(|word| *word != "-n").collect();
        assert!(index != 1 || words[0] == second, "{plan}");
        let line = [&words[..], &["--yes"]].concat();
        if index == 0 && !manifest.contains("host replication") {
            let refusal = namespace.stateful(&line);
            assert_eq!(refusal.code, 4, "{refusal:?}");
            let mut parts = refusal.stderr.split('`');
            let fix = parts.find(|part| part.starts_with("kubectl stateful exec"));
            namespace.type_line(fix.expect("a fix"));
        }
        namespace.changes(&line);
    }
    assert_ne!(place(), source.name);
    assert_eq!(sql("SELECT count(*) FROM kept").trim(), "1000");
    assert_eq!(namespace.field("statefulset/db", "{.spec.replicas}"), "1");
}
