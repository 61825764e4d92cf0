//! The life of an installation: its ordinary jobs in a row, as typed, without a needless override
//! or a false warning. A client that knows only the address of the database writes all the time,
//! and must find all its rows after each job.

use std::collections::BTreeSet;

use crate::support::{
    BackgroundLoops, Namespace, Node, Running, codes, edited, eventually, finding, proves, run,
    short, workload,
};

/// Each has its own connection, so that a Service with a replica behind it fails one of them.
const WRITES_PER_JOB: usize = 6;

/// Warnings about the placement that a test has asked for, which are true.
const TRUE_WARNINGS: [&str; 2] = ["node-shared", "volumes-in-one-zone"];

/// The statements of an engine. `$n` is a new number, which `write` must return.
#[derive(Clone, Copy)]
struct Statements {
    create: &'static str,
    write: &'static str,
    read: &'static str,
    /// The arguments of `exec` that precede a statement.
    console: &'static [&'static str],
}

const POSTGRES: Statements = Statements {
    create: "CREATE TABLE written (n bigint)",
    write: "INSERT INTO written VALUES ($n) RETURNING n",
    read: "SELECT n FROM written",
    console: &["-Atc"],
};

const MARIADB: Statements = Statements {
    create: "CREATE TABLE written (n bigint PRIMARY KEY)",
    write: "INSERT INTO written VALUES ($n) RETURNING n",
    read: "SELECT n FROM written",
    console: &["-BNe"],
};

const REDIS: Statements = Statements {
    create: "PING",
    write: r#"EVAL \"redis.call('SADD', KEYS[1], ARGV[1]) return ARGV[1]\" 1 written $n"#,
    read: "SMEMBERS written",
    console: &["redis-cli"],
};

/// An installation, and how its application uses it.
#[derive(Clone, Copy)]
struct Layout {
    /// Its manifest in `tests/cluster/workloads`.
    workload: &'static str,
    /// Its StatefulSets with their replicas. The first has the primary, and names the database.
    sets: &'static [(&'static str, u32)],
    /// Reads statements from its standard input.
    client: &'static str,
    statements: Statements,
}

const BUNDLED_REDIS: Layout = Layout {
    workload: "redis-bundled",
    sets: &[("queue", 1)],
    client: "env REDISCLI_AUTH=not-a-secret redis-cli -h queue",
    statements: REDIS,
};

const BUNDLED_POSTGRES: Layout = Layout {
    workload: "postgres-bundled",
    sets: &[("db", 1)],
    client: "env PGPASSWORD=not-a-secret psql -h db -U shop -d orders -XAtq",
    statements: POSTGRES,
};

struct Installation {
    namespace: Namespace,
    layout: Layout,
    name: &'static str,
}

impl Installation {
    fn start(layout: Layout) -> Self {
        Self::start_with(layout, layout.workload, &workload(layout.workload))
    }

    fn start_with(layout: Layout, test: &str, manifest: &str) -> Self {
        let namespace = Namespace::new(&format!("life-{test}"));
        namespace.apply(manifest);
        for (set, replicas) in layout.sets {
            namespace.wait_for_ready_pods(set, *replicas);
        }
        let db = Self {
            namespace,
            layout,
            name: layout.sets[0].0,
        };
        db.start_client_beside(&format!("{}-0", db.name));
        eventually("a table", || db.send(layout.statements.create));
        db.check_data();
        db
    }

    fn start_client_beside(&self, pod: &str) {
        self.namespace.create_client(pod);
        self.kubectl("wait pod/client --for=condition=Ready");
        let write = self.write_once();
        self.client()
            .begin(&format!("{write}; read -t 1 -u 8 || true"));
    }

    fn client(&self) -> BackgroundLoops<'_> {
        BackgroundLoops {
            namespace: &self.namespace,
            pod: "client",
            container: "client",
        }
    }

    /// The script that succeeds if a write is acknowledged, and records that.
    fn write_once(&self) -> String {
        let (client, write) = (self.layout.client, self.layout.statements.write);
        format!(
            "n=${{EPOCHREALTIME/./}}; [ \"$(timeout 5 {client} <<<\"{write}\")\" = $n ] && echo $n \
             >>/tmp/acknowledged"
        )
    }

    fn in_client(&self, script: &str) -> Result<String, String> {
        let result = self.namespace.exec("client", &["bash", "-c", script]);
        match result.code {
            0 => Ok(result.stdout),
            _ => Err(result.stderr),
        }
    }

    fn send(&self, statement: &str) -> Result<String, String> {
        self.in_client(&format!("{} <<<'{statement}'", self.layout.client))
    }

    #[track_caller]
    fn kubectl(&self, line: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        self.namespace.kubectl(&words).ok();
    }

    /// Proves that each new connection can write, and that no acknowledged write is missing.
    #[track_caller]
    fn check_data(&self) {
        // The nodes learn a new endpoint a moment after the API server.
        let write = self.write_once();
        eventually("a write", || self.in_client(&write));
        let writes = format!("for _ in {{1..{WRITES_PER_JOB}}}; do {write} || exit; done");
        self.in_client(&writes).expect("the writes succeed");
        let acknowledged = self.client().acknowledged();
        let rows = self.send(self.layout.statements.read);
        let stored = numbers(&rows.expect("the rows can be read"));
        assert_eq!(acknowledged.difference(&stored).count(), 0, "lost writes");
    }

    /// Runs a job once, and returns its screen.
    #[track_caller]
    fn job(&self, line: &str) -> String {
        let screen = self.job_with_outage(line);
        self.check_data();
        proves(line);
        screen
    }

    #[track_caller]
    fn job_with_outage(&self, line: &str) -> String {
        let result = self.namespace.try_job(line);
        assert_eq!(result.code, 0, "{}", result.combined());
        result.combined()
    }

    /// Types the last command with this text on a screen.
    #[track_caller]
    fn job_as_printed(&self, screen: &str, text: &str) -> String {
        let line = self.namespace.printed(screen, text);
        self.job(&line.unwrap_or_else(|| panic!("no {text}: {screen}")))
    }

    #[track_caller]
    fn refuses(&self, line: &str, text: &str) {
        let words: Vec<&str> = line.split(' ').collect();
        let refused = self.namespace.stateful(&words);
        assert!(
            refused.code == 4 && refused.stderr.contains(text),
            "{refused:?}"
        );
    }

    #[track_caller]
    fn assert_no_warning(&self) {
        wait_for_all_clear();
        for (set, _) in self.layout.sets {
            let report = self.namespace.report(set, &[]);
            let mut findings = report["findings"].as_array().expect("findings").iter();
            let is_fine = findings.all(|finding| {
                finding["severity"] == "note"
                    || TRUE_WARNINGS.iter().any(|code| finding["code"] == *code)
            });
            assert!(is_fine, "{}", short(&report));
        }
    }

    #[track_caller]
    fn assert_exec_finds_the_rows(&self) {
        let Statements { console, read, .. } = self.layout.statements;
        let mut arguments = [&[self.name, "--"], console].concat();
        if console == REDIS.console {
            arguments.extend(read.split(' '));
        } else {
            arguments.push(read);
        }
        let acknowledged = self.client().acknowledged();
        assert!(acknowledged.is_subset(&numbers(&self.namespace.console(&arguments))));
    }

    fn node_of(&self, pod: &str) -> Node {
        let pod = format!("pod/{pod}");
        Node::new(&self.namespace.field(&pod, "{.spec.nodeName}"))
    }

    fn primary(&self) -> String {
        let report = self.namespace.report(self.name, &[]);
        let primary = report["head"]["primaries"]["value"][0].as_str();
        primary.expect("a primary").to_owned()
    }

    #[track_caller]
    fn migrate(&self, pod: &str) {
        let node = self.node_of(pod);
        let _cordoned = node.uncordoned_at_end();
        self.job(&format!("migrate {pod}"));
        assert_ne!(self.node_of(pod).name, node.name);
    }

    /// The maintenance of the node of a member.
    #[track_caller]
    fn drain_node_of(&self, pod: &str) {
        let node = self.node_of(pod);
        let cordoned = node.uncordoned_at_end();
        self.job_with_outage(&format!("drain {}", node.name));
        drop(cordoned);
        wait_for_all_clear();
        self.check_data();
        proves("drain");
    }

    /// Cuts the power of the primary's node, and types what the screens print: first until writes
    /// work, and with the node back until every member has returned.
    #[track_caller]
    fn lose_node_of_primary(&self, survivor: &str) {
        let node = self.node_of(&self.primary());
        assert_ne!(self.node_of(survivor).name, node.name);
        // Replication is asynchronous, so only writes that have arrived are expected.
        self.client().end();
        wait_for_all_clear();
        let acknowledged = self.client().acknowledged();
        self.kubectl("delete pod client --grace-period=1");

        let _in_service = node.in_service_at_end();
        let dead = node.kill();
        node.until_down();
        self.namespace.restore_writes(self.name);
        self.start_client_beside(survivor);
        let lines: Vec<String> = acknowledged.iter().map(u64::to_string).collect();
        let record = format!("printf '%s\\n' {} >>/tmp/acknowledged", lines.join(" "));
        self.in_client(&record).expect("the record is written");
        self.check_data();
        proves("a failover");

        drop(dead);
        self.namespace.recover(self.name);
        self.check_data();
        proves("the way back");
    }

    /// Removes what the jobs have kept, and applies the manifest again.
    #[track_caller]
    fn finish(&self, manifest: &str) {
        for (set, _) in self.layout.sets {
            let mut running =
                Running::at_terminal(&self.namespace, &[&format!("cleanup sts/{set}")]);
            running.confirm_each_plan();
            let cleanup = running.end();
            assert_eq!(cleanup.code, 0, "{cleanup:?}");
        }
        self.namespace.apply(manifest);
        self.assert_no_warning();
        self.check_data();
    }
}

fn numbers(lines: &str) -> BTreeSet<u64> {
    lines.lines().filter_map(|line| line.parse().ok()).collect()
}

fn with_size(manifest: &str) -> String {
    edited(manifest, &[("storage: 1Gi", "storage: 2Gi")])
}

/// The gate of the loop that reboots the nodes.
#[track_caller]
fn wait_for_all_clear() {
    let arguments = ["status", "-A", "--wait", "--timeout=3m"];
    let gate = run("kubectl-stateful", &arguments);
    assert_eq!(gate.code, 0, "{}", gate.combined());
}

#[test]
fn of_a_redis_in_the_chart_of_an_application() {
    let db = Installation::start(BUNDLED_REDIS);
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    db.job("restart queue");
    db.migrate("queue-0");
    db.drain_node_of("queue-0");
    db.finish(&workload("redis-bundled"));
}

#[test]
fn of_a_postgresql_in_the_chart_of_an_application() {
    let db = Installation::start(BUNDLED_POSTGRES);
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    db.job("restart db");
    db.migrate("db-0");
    db.job("resize db --size 2Gi");
    db.drain_node_of("db-0");

    db.job("scale-up db --replicas 2");
    db.job("promote db --to db-1");
    db.job("promote db --to db-0");
    // The removal of the last replica is meant to need this word.
    db.job("scale-down db --replicas 1 --allow redundancy");
    db.finish(&with_size(&workload("postgres-bundled")));
}

/// The application connects to the governing Service, whose name leads to all its pods.
#[test]
fn of_a_postgresql_with_only_a_headless_service() {
    let changes = [
        (
            "metadata: {name: db}\nspec:\n  selector: {app: db}\n  ports: [{name: postgres, port: \
             5432}]\n---\napiVersion: v1\nkind: Service\n",
            "",
        ),
        ("{name: db-hl}", "{name: db}"),
        ("serviceName: db-hl", "serviceName: db"),
    ];
    let manifest = edited(&workload("postgres-bundled"), &changes);
    let db = Installation::start_with(BUNDLED_POSTGRES, "headless", &manifest);
    let assert_name_leads_to_primary = || {
        let pods = "{.items[*].endpoints[*].targetRef.name}";
        assert_eq!(db.namespace.field("endpointslice", pods), db.primary());
    };

    db.job("scale-up db --replicas 2");
    assert_name_leads_to_primary();
    db.assert_no_warning();
    db.job("promote db --to db-1");
    assert_name_leads_to_primary();
    db.job("restart db");
    db.lose_node_of_primary("db-1");
    assert_name_leads_to_primary();
    db.assert_no_warning();
}

#[test]
fn of_a_chart_whose_first_member_is_always_the_primary() {
    let db = Installation::start(Layout {
        workload: "postgres-chart",
        sets: &[("pg", 3)],
        client: "env PGPASSWORD=not-a-secret psql -h pg -U shop -XAtq",
        statements: POSTGRES,
    });
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    db.job("restart pg");
    db.drain_node_of("pg-0");
    db.job("promote pg --to pg-1");
    db.lose_node_of_primary("pg-1");
    db.migrate("pg-2");

    db.job("scale-down pg --replicas 2");
    db.job("scale-up pg --replicas 3");

    // The primary removes the WAL that the old data needs.
    db.job("scale-down pg --replicas 2");
    for _ in 0..12 {
        db.send("SELECT txid_current(), pg_switch_wal(); CHECKPOINT")
            .unwrap();
    }
    let added = db.job("scale-up pg --replicas 3");
    assert!(added.contains("has removed the WAL"), "{added}");
    db.job("promote pg --to pg-2");
    db.finish(&workload("postgres-chart"));
}

#[test]
fn of_a_pair_of_postgresql_in_two_statefulsets() {
    let layout = Layout {
        workload: "postgres-pair",
        sets: &[("main", 1), ("copy", 1)],
        client: "env PGPASSWORD=not-a-secret psql -h main -U shop -XAtq",
        statements: POSTGRES,
    };
    // The manifest archives without a command, which is a true warning.
    let changes = [
        ("resources: {", "storageClassName: network, resources: {"),
        ("archive_mode=on", "archive_mode=off"),
    ];
    let manifest = edited(&workload(layout.workload), &changes);
    let db = Installation::start_with(layout, layout.workload, &manifest);
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    db.job("restart main");
    db.migrate("copy-0");

    let resized = db.job("resize main --size 2Gi");
    db.job_as_printed(&resized, "resize sts/copy");
    let sizes = "{.items[*].spec.resources.requests.storage}";
    assert_eq!(db.namespace.field("pvc", sizes), "2Gi 2Gi");

    db.job("promote main --to copy-0");
    db.job("scale-up copy --replicas 2");

    // Somebody promotes that replica, and removes it.
    let promote = ["psql", "-U", "shop", "-c", "SELECT pg_promote()"];
    db.namespace.exec("copy-1", &promote).ok();
    db.kubectl("scale statefulset copy --replicas 1");
    db.kubectl("wait pod/copy-1 --for=delete --timeout=2m");
    let added = db.job("scale-up copy --replicas 2");
    assert!(added.contains("that of a primary"), "{added}");
    db.job("scale-down copy --replicas 1 --delete-pvcs");

    // With a wrong port, the only replica is disconnected.
    let disconnect =
        "ALTER SYSTEM SET primary_conninfo = 'host=main port=1 user=shop password=not-a-secret'";
    for statement in [disconnect, "SELECT pg_reload_conf()"] {
        let psql = ["psql", "-U", "shop", "-c", statement];
        db.namespace.exec("copy-0", &psql).ok();
    }
    db.namespace.until_found("main", "replica-disconnected");
    db.job("rebuild copy-0");

    // The PVC from which it was cloned is replaced, and no data is lost by that.
    db.job("promote main --to copy-0");
    let nothing = db.job("cleanup main");
    assert!(db.namespace.printed(&nothing, "cleanup sts/copy").is_some());
    db.finish(&with_size(&manifest));
}

#[test]
fn of_a_pair_of_mariadb_whose_names_all_differ() {
    let db = Installation::start(Layout {
        workload: "mariadb-pair",
        sets: &[("sql-m-node", 1), ("sql-s-node", 1)],
        client: "env MYSQL_PWD=not-a-secret mariadb -h sql-m-node -u root -BN shop",
        statements: MARIADB,
    });
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    // Only its owner can confirm that the two belong together.
    db.namespace
        .job_with_fixes("promote sql-m-node --to sql-s-node-0");
    db.check_data();
    db.job("restart sql-m-node");
    db.drain_node_of("sql-m-node-0");
    db.lose_node_of_primary("sql-s-node-0");

    db.job("scale-up sql-s-node --replicas 2");
    db.job("scale-down sql-s-node --replicas 1");
    db.job("scale-up sql-s-node --replicas 2");

    // The primary removes the binary log that the old data needs.
    db.job("scale-down sql-s-node --replicas 1");
    eventually("one binary log", || {
        db.send("FLUSH LOGS; DO SLEEP(1); PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")?;
        let logs = db.send("SHOW BINARY LOGS")?;
        (logs.lines().count() == 1).then_some(()).ok_or(logs)
    });
    let added = db.job("scale-up sql-s-node --replicas 2");
    assert!(added.contains("needs new volumes"), "{added}");
    db.job("scale-down sql-s-node --replicas 1 --delete-pvcs");
    db.finish(&workload("mariadb-pair"));
}

#[test]
fn of_a_redis_with_sentinels_in_a_statefulset_of_their_own() {
    let db = Installation::start(Layout {
        workload: "redis-with-sentinel-set",
        sets: &[("store", 3), ("watch", 3)],
        client: "env REDISCLI_AUTH=not-a-secret redis-cli -h \"$(timeout 2 redis-cli -h watch -p \
                 5000 SENTINEL get-master-addr-by-name main | head -n 1)\"",
        statements: REDIS,
    });
    db.assert_no_warning();
    db.assert_exec_finds_the_rows();
    db.job("restart watch");
    db.job("scale-up watch --replicas 4");
    db.job("scale-down watch --replicas 3");
    db.job("scale-down store --replicas 2");
    db.job("scale-up store --replicas 3");
    db.job("promote store --to store-1");

    // The node takes one sentinel with it, and the other two then cannot agree by themselves.
    let set_quorum = |quorum: &str| {
        for pod in ["watch-0", "watch-1", "watch-2"] {
            let set = [
                "redis-cli",
                "-p",
                "5000",
                "SENTINEL",
                "SET",
                "main",
                "quorum",
                quorum,
            ];
            db.namespace.exec(pod, &set).ok();
        }
    };
    set_quorum("3");
    db.lose_node_of_primary("store-0");
    set_quorum("2");
    db.drain_node_of(&db.primary());
    db.assert_no_warning();
    db.job("restart store");
    db.migrate("store-2");
    db.finish(&workload("redis-with-sentinel-set"));
}

#[test]
fn of_a_redis_without_pvcs() {
    let db = Installation::start(Layout {
        workload: "redis-cache",
        sets: &[("cache", 2)],
        client: "redis-cli -h cache-0.cache",
        statements: REDIS,
    });
    wait_for_all_clear();
    db.assert_exec_finds_the_rows();
    db.job("scale-up cache --replicas 3");
    db.job("restart cache-2");
    db.job("scale-down cache --replicas 2");
    db.refuses("restart cache-0", "not on a PVC");
    wait_for_all_clear();
}

#[test]
fn of_an_only_member_that_lets_no_probe_in() {
    let db = Installation::start_with(BUNDLED_POSTGRES, "unseen", &workload("postgres-bundled"));
    let reject = r#"sed -i '1i local all all reject\nhost all all 127.0.0.1/32 reject' \
        "$PGDATA/pg_hba.conf" && kill -HUP 1"#;
    db.namespace.exec("db-0", &["sh", "-c", reject]).ok();
    db.namespace.until("db", "an unknown role", |report| {
        report["rows"][0]["role"]["value"].is_null()
    });

    db.job("restart db");
    db.migrate("db-0");
    db.drain_node_of("db-0");
}

/// The image declares a volume below the directory at which the PVC is mounted.
#[test]
fn of_a_database_whose_data_is_beside_its_pvc() {
    let mount = ("/postgresql/data}", "/postgresql}");
    let wrong = edited(&workload("postgres-bundled"), &[mount]);
    let db = Installation::start_with(BUNDLED_POSTGRES, "beside", &wrong);
    let report = db.namespace.report("db", &[]);
    let found = finding(&report, "data-without-pvc");
    assert_eq!(found["severity"], "critical", "{}", short(&report));

    for line in ["restart db", "migrate db-0"] {
        db.refuses(line, "not on a PVC");
    }
    let debug = db.namespace.debug(&["db-0", "--copy", "--", "true"]);
    assert!(
        debug.code == 4 && debug.stderr.contains("not on a PVC"),
        "{debug:?}"
    );
    db.check_data();
    proves("no command stops the server");

    // The rescue is a dump, so the application must have stopped.
    db.client().end();
    let rescue = found["options"][0]["command"].as_str();
    db.namespace.type_line(rescue.expect("a command"));
    db.job("restart db");
    assert!(!codes(&db.namespace.report("db", &[])).contains(&"data-without-pvc"));
}

#[test]
fn of_a_redis_whose_directory_is_not_its_pvc() {
    let mount = ("mountPath: /data", "mountPath: /var/lib/redis");
    let wrong = edited(&workload("redis-bundled"), &[mount]);
    let db = Installation::start_with(BUNDLED_REDIS, "elsewhere", &wrong);
    db.namespace.until_found("queue", "data-without-pvc");
    for line in ["restart queue", "migrate queue-0"] {
        db.refuses(line, "not on a PVC");
    }
}

#[test]
fn of_a_postgresql_with_a_tablespace_on_no_pvc() {
    let changes = [
        ("volumes: [", "volumes: [{name: fast, emptyDir: {}}, "),
        (
            "- {name: init, mountPath",
            "- {name: fast, mountPath: /fast}\n        - {name: init, mountPath",
        ),
    ];
    let manifest = edited(&workload("postgres-bundled"), &changes);
    let db = Installation::start_with(BUNDLED_POSTGRES, "tablespace", &manifest);
    db.namespace.exec("db-0", &["mkdir", "/fast/tables"]).ok();
    db.send("CREATE TABLESPACE fast LOCATION $$/fast/tables$$")
        .unwrap();
    db.assert_no_warning();

    db.send("ALTER TABLE written SET TABLESPACE fast").unwrap();
    db.namespace.until_found("db", "data-without-pvc");
    db.refuses("restart db", "not on a PVC");

    db.send("ALTER TABLE ALL IN TABLESPACE fast SET TABLESPACE pg_default; CHECKPOINT")
        .unwrap();
    db.job("restart db");
}
