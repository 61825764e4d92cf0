//! `diff` and `recreate` before an upgrade by Helm or kubectl, and the pages of the book about
//! upgrades.

use crate::support::{
    BackgroundLoops, CommandResult, Fault, FaultyClient, KubectlProxy, Namespace, Running, Single,
    cases, edited, eventually, finding, load_image, proves, run, workload,
};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const MEMBERS: [&str; 3] = ["db-0", "db-1", "db-2"];

/// The number of kills in a run without `KUBECTL_STATEFUL_CASES`.
const KILLS: usize = 12;

/// A client that connects through the Service for each write, so that it notices every gap.
struct Writer<'n>(BackgroundLoops<'n>);

impl<'n> Writer<'n> {
    fn start(namespace: &'n Namespace) -> Self {
        namespace.sql("db-0", "CREATE TABLE written (n bigint)");
        namespace.create_client("db-2");
        namespace
            .kubectl(&[
                "wait",
                "pod/client",
                "--for=condition=Ready",
                "--timeout=4m",
            ])
            .ok();
        let loops = BackgroundLoops {
            namespace,
            pod: "client",
            container: "client",
        };
        loops.begin(
            "n=${EPOCHREALTIME/./}; if PGPASSWORD=not-a-secret psql -h db-rw -U postgres -Xqc \
             \"INSERT INTO written VALUES ($n)\" 2>>/tmp/failed; then echo $n >>/tmp/acknowledged; \
             fi; read -t 0.2 -u 8",
        );
        loops.until_written(3);
        Self(loops)
    }

    /// The errors since the last call, once writes succeed.
    fn take_failures(&self) -> String {
        self.0.until_written(3);
        let script = "cat /tmp/failed; : >/tmp/failed";
        self.0.namespace.exec("client", &["sh", "-c", script]).ok()
    }

    #[track_caller]
    fn end_without_loss(&self) -> usize {
        self.0.end();
        let acknowledged = self.0.acknowledged();
        for member in MEMBERS {
            eventually("all writes", || {
                let rows = self.0.namespace.sql(member, "SELECT n FROM written");
                let rows: Vec<u64> = rows.lines().filter_map(|n| n.trim().parse().ok()).collect();
                match acknowledged.iter().find(|n| !rows.contains(n)) {
                    Some(lost) => Err(format!("{member} lacks {lost}")),
                    None => Ok(()),
                }
            });
        }
        acknowledged.len()
    }
}

/// Changes if a pod is replaced or a container restarts.
fn pods(namespace: &Namespace) -> Vec<String> {
    let state = "{.metadata.uid} {.status.containerStatuses[0].restartCount}";
    MEMBERS
        .map(|pod| namespace.field(&format!("pod/{pod}"), state))
        .into()
}

/// The release `db` of `tests/chart`.
struct Release<'n> {
    namespace: &'n Namespace,
    /// The name of Helm in `scripts/tool`.
    tool: &'static str,
}

impl Release<'_> {
    fn helm(&self, verb: &[&str], values: &str) -> CommandResult {
        let chart = format!("{ROOT}/tests/chart");
        let values = format!("networkPolicy=true,antiAffinity=false,{values}");
        let release = ["db", &chart, "-n", &self.namespace.name, "--set", &values];
        let arguments = [&[self.tool], verb, &release].concat();
        run(&format!("{ROOT}/scripts/tool"), &arguments)
    }

    fn upgrade(&self, values: &str) -> CommandResult {
        self.helm(&["upgrade", "--install"], values)
    }

    /// Returns the path of the rendered manifests.
    fn render(&self, values: &str) -> String {
        let path = format!("{}/upgrade.yaml", self.namespace.directory());
        std::fs::write(&path, self.helm(&["template"], values).ok()).expect("a file");
        path
    }

    /// Types the command that `diff` prints, and upgrades.
    #[track_caller]
    fn recreate_as_printed(&self, values: &str, expected: &str) {
        let file = self.render(values);
        let diff = self.namespace.stateful(&["diff", "-f", &file]);
        assert!(diff.code == 8 && diff.stdout.contains(expected), "{diff:?}");
        let mut lines = diff.stdout.lines().map(str::trim);
        let line = lines.find(|line| line.starts_with("kubectl stateful recreate"));
        self.namespace.type_line(line.expect("a command"));

        let diff = self.namespace.stateful(&["diff", "-f", &file]).ok();
        let verdicts = ["no change of its data", "no problem with its data"];
        assert!(verdicts.iter().any(|one| diff.contains(one)), "{diff}");
        self.upgrade(values).ok();
    }
}

fn upgrade_with(tool: &'static str) {
    let namespace = &Namespace::new(&format!("chart-{tool}"));
    let release = Release { namespace, tool };
    release.upgrade("selector=app: db").ok();
    namespace.wait_for_ready_pods("db", 3);
    let writer = Writer::start(namespace);
    let before = pods(namespace);

    // The label changes its value, so the selectors need a temporary one.
    let second = "selector=app: orders,podManagementPolicy=Parallel,persistence.labels.tier=gold";
    release.recreate_as_printed(second, "loses the primary, db-0");
    assert_eq!(writer.take_failures(), "");
    assert_eq!(pods(namespace), before);
    proves("selector, claim template and policy have changed, and no write has failed");

    let third = "selector=app.kubernetes.io/name: orders";
    let refused = release.upgrade(third);
    assert!(
        refused.stderr.contains("updates to statefulset spec"),
        "{refused:?}"
    );
    namespace.until_found("db", "writes-unrouted");
    release.recreate_as_printed(third, "selects no pod NOW");
    writer.take_failures();
    assert_eq!(pods(namespace), before);
    namespace.until_field("pdb/db", "{.status.currentHealthy}", "3");
    namespace.stateful(&["status", "db", "--wait"]).ok();
    proves("a refused upgrade is mended");

    // Helm reads Secrets, which the roles of the plugin do not allow.
    let helm = |verb: &str| {
        let line = format!("{ROOT}/scripts/tool {tool} {verb} -n {}", namespace.name);
        run("sh", &["-c", &line]).ok()
    };
    let file = format!("{}/first.yaml", namespace.directory());
    std::fs::write(&file, helm("get manifest db --revision 1")).expect("a file");
    let recreate = format!("kubectl stateful recreate -f - -n {}", namespace.name);
    namespace.type_line(&format!("cat {file} | {recreate}"));
    helm("rollback db 1");
    let selector = "{.spec.selector.matchLabels.app}";
    assert_eq!(namespace.field("statefulset/db", selector), "db");
    namespace.stateful(&["status", "db", "--wait"]).ok();
    let count = writer.end_without_loss();
    proves(format!("the rollback has worked; all {count} writes exist"));
}

#[test]
fn helm_3_upgrades_immutable_fields_after_recreate() {
    upgrade_with("helm3");
}

#[test]
fn helm_4_upgrades_immutable_fields_after_recreate() {
    upgrade_with("helm");
}

/// Each volume has two PVCs until its pod is replaced, which the standard quota does not allow.
#[track_caller]
fn raise_quota_as_printed(namespace: &Namespace, file: &str) {
    let refused = namespace.stateful(&["recreate", "-f", file, "--yes"]);
    assert_eq!(
        (refused.code, namespace.claims().len()),
        (4, 3),
        "{refused:?}"
    );
    let mut parts = refused.stderr.split('`');
    let fix = parts.find(|part| part.starts_with("kubectl patch resourcequota"));
    run("sh", &["-c", fix.expect("a command")]).ok();
    let limit = "{.status.hard.persistentvolumeclaims}";
    namespace.until_field("resourcequota/team", limit, "6");
}

#[test]
fn a_renamed_template_and_a_new_governing_service_keep_the_data() {
    let namespace = &Namespace::new("db-renamed");
    let old = workload("postgres");
    namespace.start(&old, "db", 3);
    let writer = Writer::start(namespace);
    let volumes = |template| MEMBERS.map(|pod| namespace.volume_of(&format!("{template}-{pod}")));
    let before = volumes("data");

    let new = old
        .replace("{name: data", "{name: files")
        .replace("serviceName: db", "serviceName: db-hl")
        .replace(
            "metadata: {name: db, labels: {app: db}}\nspec:\n  clusterIP",
            "metadata: {name: db-hl, labels: {app: db}}\nspec:\n  clusterIP",
        );
    let file = namespace.save(&new);
    let diff = namespace.stateful(&["diff", "-f", &file]);
    assert!(diff.stdout.contains("each member starts EMPTY"), "{diff:?}");
    raise_quota_as_printed(namespace, &file);
    let done = namespace.stateful(&["recreate", "-f", &file, "--yes"]);
    let output = done.combined();
    assert_eq!(output.matches("writes paused").count(), 1, "{output}");
    // The manifest would send the writes to the former primary.
    assert_eq!(done.code, 8, "{output}");
    namespace.stateful(&["status", "db", "--wait"]).ok();
    namespace.job(&namespace.printed(&output, "promote").expect("a command"));
    namespace.stateful(&["status", "db", "--wait"]).ok();
    namespace.stateful(&["diff", "-f", &file]).ok();

    let restarted = pods(namespace);
    namespace.apply(&new);
    namespace.kubectl(&["delete", "service", "db"]).ok();
    namespace.stateful(&["status", "db", "--wait"]).ok();
    assert_eq!(volumes("files"), before);
    assert_eq!(namespace.claims().len(), 3, "{:?}", namespace.claims());
    assert_eq!(namespace.field("pod/db-0", "{.spec.subdomain}"), "db-hl");
    assert_eq!(pods(namespace), restarted);
    let count = writer.end_without_loss();
    proves(format!(
        "each member has its volume, and all {count} writes"
    ));
}

#[test]
fn a_member_that_fails_before_the_restart_for_a_renamed_template_comes_back() {
    let namespace = &Namespace::new("db-renamed");
    let old = workload("postgres");
    namespace.start(&old, "db", 3);
    let writer = Writer::start(namespace);
    let file = namespace.save(&old.replace("{name: data", "{name: files"));
    raise_quota_as_printed(namespace, &file);

    let mut run = Running::at_terminal(namespace, &["recreate", "-f", &file]);
    run.confirm();
    run.wait_for_output("run this rollout");
    run.answer("n");
    assert_eq!(run.end().code, 5);
    namespace.kubectl(&["delete", "pod", "db-1"]).ok();
    let diff = namespace.stateful(&["diff", "-f", &file]);
    assert!(
        diff.stdout.contains("kubectl stateful resume db"),
        "{diff:?}"
    );

    let report = namespace.until_found("db", "rollout-stuck");
    let resume = finding(&report, "rollout-stuck")["options"][0]["command"].as_str();
    namespace.type_line(resume.expect("a command"));
    namespace.stateful(&["status", "db", "--wait"]).ok();
    let count = writer.end_without_loss();
    proves(format!("all {count} writes exist"));
}

#[test]
fn a_recreation_that_is_killed_at_any_request_is_resumed_or_undone() {
    let namespace = &Namespace::new("db-recreate-kills");
    let manifest = workload("postgres");
    namespace.start(&manifest, "db", 3);
    let writer = Writer::start(namespace);
    let before = pods(namespace);
    let upstream = KubectlProxy::open();
    let client = FaultyClient::new(namespace, &upstream);
    let label = || namespace.field("statefulset/db", "{.spec.selector.matchLabels.app}");
    let recreate = |fault| {
        let next = if label() == "db" {
            "app: orders"
        } else {
            "app: db"
        };
        let file = namespace.save(&manifest.replace("app: db", next));
        client.call(&["recreate", "-f", &file, "--yes"], fault)
    };
    recreate(None).ok();
    let requests = client.proxy.seen();

    let (all, chosen) = cases(requests, &[Fault::KilledAfter], KILLS);
    for (at, fault, back) in &chosen {
        let case = format!("request {at}, undo first: {back}");
        let first = recreate(Some((*at, *fault)));
        client.resume_or_undo(&first, *back, &case);

        let label = label();
        let selected = [
            (
                "pod/db-0",
                "{.metadata.labels.app}{.metadata.labels['kubectl-stateful.io/member-of']}",
            ),
            ("service/db-rw", "{.spec.selector.app}"),
            ("pdb/db", "{.spec.selector.matchLabels.app}"),
        ];
        for (object, path) in selected {
            assert_eq!(namespace.field(object, path), label, "{case}: {object}");
        }
        let strategy = namespace.field("statefulset/db", "{.spec.updateStrategy.type}");
        assert_eq!(
            (pods(namespace), &*strategy),
            (before.clone(), "RollingUpdate"),
            "{case}"
        );
    }
    assert_eq!(writer.take_failures(), "");
    let count = writer.end_without_loss();
    proves(format!(
        "{} of {all} kills at {requests} requests: the same pods, and {count} writes succeeded",
        chosen.len()
    ));
}

/// Types the block of a page that has this text, in the namespace of the test.
pub(crate) fn type_block(namespace: &Namespace, page: &str, text: &str) -> String {
    let mut blocks = page
        .split("```")
        .filter_map(|block| block.strip_prefix("sh\n"));
    let block = blocks.find(|block| block.contains(text)).expect("a block");
    let mut output = String::new();
    for line in block.lines() {
        let line = line.replace("-n shop", &format!("-n {}", namespace.name));
        if line.starts_with("kubectl stateful") || line.contains("| kubectl stateful") {
            output += &namespace.type_line(&line);
        } else {
            // The roles of the plugin do not cover all of kubectl.
            output += &run("sh", &["-c", &line]).ok();
        }
    }
    output
}

/// The manifest of [`Single`] for another StatefulSet, without the Service of the clients.
fn named(name: &str) -> String {
    let manifest = Single::POSTGRES_OF_SHOP.manifest();
    let documents = manifest.split("\n---\n").filter(|document| {
        document.contains("kind: StatefulSet") || document.contains("clusterIP: None")
    });
    let renamed = documents.collect::<Vec<_>>().join("\n---\n");
    renamed
        .replace("db-hl", &format!("{name}-hl"))
        .replace("app: db", &format!("app: {name}"))
        .replace(
            "metadata: {name: db,",
            &format!("metadata: {{name: {name},"),
        )
}

#[test]
fn postgres_gets_a_new_major_version_and_returns_as_the_book_says() {
    let page = include_str!("../../docs/tasks/postgres-major.md");
    let namespace = &Namespace::new("pg-major-book");
    load_image("postgres:15");
    let database = Single::POSTGRES_OF_SHOP;
    database.start(
        namespace,
        &edited(&database.manifest(), &[("postgres:17", "postgres:15")]),
    );
    let version = || database.query(namespace, Single::PASSWORD, "SHOW server_version_num");

    let file = namespace.save(&database.manifest());
    let diff = namespace.stateful(&["diff", "-f", &file]);
    assert!(
        diff.code == 8 && diff.stdout.contains("cannot open the data"),
        "{diff:?}"
    );
    namespace.changes(&["rollout", "db", "--hold", "--yes"]);
    namespace.apply(&database.manifest());
    namespace.refuses(&["rollout", "db"], &["postgres:17 cannot open the data"]);
    namespace.follow("db", "has a template with which no member starts");

    let no_database = ("env: [", "env: [{name: POSTGRES_DB, value: postgres}, ");
    namespace.start(&edited(&named("db17"), &[no_database]), "db17", 1);
    for block in ["pg_terminate_backend", "pg_dumpall", "app=db17"] {
        type_block(namespace, page, block);
    }
    database.assert_serves(namespace, Single::PASSWORD);
    assert!(version().starts_with("17"));

    type_block(namespace, page, "app=db -n");
    eventually("the old version", || match version() {
        old if old.starts_with("15") => Ok(()),
        new => Err(new),
    });
    database.assert_serves(namespace, Single::PASSWORD);
}

#[test]
fn postgres_moves_to_another_chart_as_the_book_says() {
    let page = include_str!("../../docs/tasks/change-chart.md");
    let namespace = &Namespace::new("other-chart");
    let database = Single::POSTGRES_OF_SHOP;
    // Another user, and another directory on the volume.
    let as_nobody = "securityContext: {runAsUser: 65534}\n      containers:";
    let changes = [("containers:", as_nobody), ("data/pgdata", "data/data")];
    database.start(namespace, &edited(&database.manifest(), &changes));

    let as_postgres = "securityContext: {runAsUser: 999}\n      containers:";
    let new = edited(&named("new"), &[("containers:", as_postgres)]);
    namespace.start(&new, "new", 1);
    type_block(namespace, page, "--chown");
    type_block(namespace, page, "app=new");
    database.assert_serves(namespace, Single::PASSWORD);

    type_block(namespace, page, "undo new");
    namespace.wait_for_ready_pods("db", 1);
    database.assert_serves(namespace, Single::PASSWORD);

    for block in ["--chown", "app=new", "cleanup new"] {
        type_block(namespace, page, block);
    }
    database.assert_serves(namespace, Single::PASSWORD);
    assert_eq!(namespace.claims().len(), 1, "{:?}", namespace.claims());
}
