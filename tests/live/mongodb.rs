//! A replica set of MongoDB with a key file, under a client that writes with the write concern
//! `majority`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{
    Namespace, TEAM_LABEL, edited, eventually, load_image, proves, row, rows, short, workload,
};

/// Prints the time of each acknowledged write, which is also its ID.
const WRITER: &str = r#"for (;; sleep(100)) try {
  var id = Date.now(), reply = db.runCommand({insert: "written", documents: [{_id: id}],
    writeConcern: {w: "majority"}});
  if (reply.n === 1 && !reply.writeConcernError) print(id);
} catch (error) {}"#;

/// Loads the image of a version, and returns the manifest for it.
fn manifest(version: &str) -> String {
    load_image(&format!("mongodb:{version}"));
    let manifest = workload("mongodb").replace("mongo:8.0", &format!("mongo:{version}"));
    let too_new = "--setParameter shutdownTimeoutMillisForSignaledShutdown=3000";
    if version == "4.2" {
        return manifest.replace(too_new, "");
    }
    manifest
}

pub(crate) struct ReplicaSet {
    pub(crate) namespace: Namespace,
    shell: &'static str,
}

impl ReplicaSet {
    pub(crate) fn start(version: &str, test: &str) -> Self {
        Self::start_with(version, test, &manifest(version))
    }

    fn start_with(version: &str, test: &str, manifest: &str) -> Self {
        let shell = if version == "8.0" { "mongosh" } else { "mongo" };
        let set = Self {
            namespace: Namespace::new(&format!("mongo-{test}")),
            shell,
        };
        set.namespace.start(manifest, "mongo", 3);
        set.until_healthy(3);
        let uri = "mongodb://root:not-a-secret@mongo-0.mongo,mongo-1.mongo,mongo-2.mongo/\
                   shop?replicaSet=shop&authSource=admin";
        let image = format!("--image=docker.io/library/mongo:{version}");
        set.namespace
            .kubectl(&[
                "run",
                "client",
                "--labels",
                TEAM_LABEL,
                &image,
                "--command",
                "--",
                shell,
                "--quiet",
                uri,
                "--eval",
                WRITER,
            ])
            .ok();
        set.namespace
            .kubectl(&["wait", "pod/client", "--for=condition=Ready"])
            .ok();
        set.until_written();
        set
    }

    /// Waits for a primary, and for secondaries that are safe to stop.
    #[track_caller]
    pub(crate) fn until_healthy(&self, members: usize) -> Value {
        self.namespace
            .until("mongo", "a healthy replica set", |report| {
                let secondaries = rows(report).iter().filter(|row| {
                    row["role"]["value"] == "replica" && row["safe"]["answer"] == "yes"
                });
                report["head"]["primaries"]["value"][0].is_string()
                    && secondaries.count() == members - 1
            })
    }

    #[track_caller]
    pub(crate) fn eval(&self, pod: &str, script: &str) -> String {
        let login = [
            "--quiet",
            "-u",
            "root",
            "-p",
            "not-a-secret",
            "--authenticationDatabase",
            "admin",
            "shop",
            "--eval",
            script,
        ];
        self.namespace
            .exec(pod, &[&[self.shell], &login[..]].concat())
            .ok()
    }

    pub(crate) fn acknowledged(&self) -> Vec<u64> {
        numbers(&self.namespace.kubectl(&["logs", "client"]).ok())
    }

    #[track_caller]
    pub(crate) fn until_written(&self) {
        let before = self.acknowledged().len();
        eventually("a write", || {
            (self.acknowledged().len() > before)
                .then_some(())
                .ok_or_else(String::new)
        });
    }

    /// The longest time between two acknowledged writes, in milliseconds.
    fn longest_pause(&self) -> u64 {
        self.acknowledged()
            .windows(2)
            .map(|pair| pair[1] - pair[0])
            .max()
            .expect("writes")
    }

    #[track_caller]
    pub(crate) fn assert_has_every_write(&self, pod: &str) {
        self.until_written();
        let acknowledged = self.acknowledged();
        let read =
            r#"db.getMongo().setReadPref("nearest"); print(db.written.distinct("_id").join("\n"))"#;
        eventually(&format!("all writes on {pod}"), || {
            let stored: BTreeSet<u64> = numbers(&self.eval(pod, read)).into_iter().collect();
            let lost = acknowledged
                .iter()
                .filter(|id| !stored.contains(id))
                .count();
            if lost == 0 {
                Ok(())
            } else {
                Err(format!("{lost} are missing"))
            }
        });
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        self.namespace
            .changes(&line.split(' ').chain(["--yes"]).collect::<Vec<_>>())
            .combined()
    }

    #[track_caller]
    fn switch_over(&self, times: usize) {
        for turn in 1..=times {
            let to = format!("mongo-{}", turn % 3);
            self.run(&format!("promote mongo --to {to}"));
            assert_eq!(
                self.eval(&to, "print(db.isMaster().ismaster)").trim(),
                "true"
            );
            let reason = self.eval(
                &to,
                "print(rs.status().electionCandidateMetrics.lastElectionReason)",
            );
            assert!(
                reason.contains("stepUpRequest"),
                "the handover has stalled: {reason}"
            );
        }
        self.assert_has_every_write("mongo-0");
        let pause = self.longest_pause();
        proves(format!(
            "{times} switchovers end on the chosen member and lose no write; the longest pause is \
             {pause} ms"
        ));
    }
}

fn numbers(text: &str) -> Vec<u64> {
    text.lines().filter_map(|line| line.parse().ok()).collect()
}

fn life_cycle(set: &ReplicaSet) {
    let namespace = &set.namespace;
    let report = set.until_healthy(3);
    assert!(
        row(&report, "mongo-1")["sessions"]["value"].is_object(),
        "{}",
        short(&report)
    );
    assert!(!namespace.screen("mongo").contains("not-a-secret"));

    set.run("rebuild mongo-0");
    set.assert_has_every_write("mongo-0");
    proves("the member that would initiate a replica set on an empty volume is rebuilt");

    set.run("scale-up mongo --by 1");
    set.assert_has_every_write("mongo-3");
    set.run("scale-down mongo --by 1");
    assert_eq!(
        set.eval("mongo-1", "print(rs.conf().members.length)")
            .trim(),
        "3"
    );
    set.run("undo mongo");
    set.until_healthy(4);
    set.assert_has_every_write("mongo-3");
    proves("a member is added, removed, and added again by the undo");
}

#[test]
fn mongodb_members_are_promoted_rebuilt_added_and_removed() {
    let set = ReplicaSet::start("8.0", "members");
    set.switch_over(1);
    life_cycle(&set);
}

/// The longer tests use the old shell: mongosh needs seconds of CPU time for each call.
#[test]
fn twenty_switchovers_of_mongodb_never_stall() {
    ReplicaSet::start("4.2", "switchovers").switch_over(20);
}

#[test]
fn the_old_shell_of_mongodb_is_enough() {
    let set = ReplicaSet::start("4.2", "old-shell");
    assert!(
        restart(&set.namespace, "mongo", &["mongo"]).contains("switchover from mongo-0 to mongo-1")
    );
    life_cycle(&set);
}

/// A script has created the users, and no variable has a password.
#[test]
fn the_key_file_of_mongodb_is_enough_to_log_in() {
    for version in ["4.2", "8.0"] {
        let manifest = manifest(version).replace("MONGO_INITDB_ROOT", "UNUSED");
        let set = ReplicaSet::start_with(version, &format!("key-{}", &version[..1]), &manifest);
        set.run("restart mongo");
        set.assert_has_every_write("mongo-0");
        let count = ["mongo", "--", "--eval", "print(rs.conf().members.length)"];
        assert_eq!(set.namespace.console(&count).trim(), "3");
    }
}

/// The shell of 4.2 reads the settings from the arguments of the server, and mongosh from its file.
#[test]
fn mongodb_that_requires_tls_is_restarted_promoted_and_scaled() {
    let arguments =
        "--tlsMode requireTLS --tlsCertificateKeyFile /tls/both.pem --tlsCAFile=/tls/ca.crt";
    let file = "--config /scripts/tls.conf";
    for (version, shell, options) in [("4.2", "mongo", arguments), ("8.0", "mongosh", file)] {
        let namespace = Namespace::new(&format!("mongo-tls-{shell}"));
        namespace.create_certificates("mongo");
        let flags = "--tls --tlsAllowInvalidHostnames --tlsCAFile /tls/ca.crt \
                     --tlsCertificateKeyFile /tls/both.pem";
        let configuration = "data:
  tls.conf: |
    net:
      tls:
        mode: requireTLS
        certificateKeyFile: \"/tls/both.pem\"
        CAFile: /tls/ca.crt
  start.sh";
        let changes = [
            ("--bind_ip_all", &*format!("--bind_ip_all {options}")),
            ("--quiet admin", &format!("--quiet {flags} admin")),
            ("data:\n  start.sh", configuration),
            (
                "mountPath: /scripts}",
                "mountPath: /scripts}\n        - {name: tls, mountPath: /tls}",
            ),
            (
                "volumes: [",
                "volumes: [{name: tls, secret: {secretName: tls}}, ",
            ),
        ];
        namespace.start(&edited(&manifest(version), &changes), "mongo", 3);
        let set = ReplicaSet { namespace, shell };
        set.until_healthy(3);

        set.run("promote mongo --to mongo-1");
        let login = format!("{shell} --quiet {flags} --eval 'print(db.isMaster().ismaster)'");
        let answer = set.namespace.exec("mongo-1", &["sh", "-c", &login]).ok();
        assert!(answer.trim().ends_with("true"), "{answer}");
        if shell == "mongosh" {
            let size = ["mongo", "--", "--eval", "rs.conf().members.length"];
            assert_eq!(set.namespace.console(&size), "3");
        } else {
            set.run("restart mongo-2");
            set.run("scale-up mongo --by 1");
            set.until_healthy(4);
            set.run("scale-down mongo --by 1");
        }
    }
}

#[test]
fn priorities_hidden_members_and_arbiters_of_mongodb_are_respected() {
    let set = ReplicaSet::start("4.2", "settings");
    let namespace = &set.namespace;
    namespace
        .kubectl(&["scale", "statefulset", "mongo", "--replicas", "5"])
        .ok();
    namespace.wait_for_ready_pods("mongo", 5);
    set.eval(
        "mongo-0",
        r#"rs.add({host: "mongo-3.mongo:27017", hidden: true, priority: 0, votes: 0});
          rs.addArb("mongo-4.mongo:27017");
           var config = rs.conf(); config.members[0].priority = 5; rs.reconfig(config)"#,
    );
    let report = namespace.until("mongo", "a hidden member and an arbiter", |report| {
        row(report, "mongo-3")["shownAs"] == "hidden"
            && row(report, "mongo-4")["shownAs"] == "arbiter"
            && rows(report)
                .iter()
                .filter(|row| row["safe"]["answer"] == "yes")
                .count()
                == 1
    });
    // Of four voters, a majority of three needs all that have data.
    assert_eq!(
        row(&report, "mongo-3")["safe"]["answer"],
        "yes",
        "{}",
        short(&report)
    );
    namespace.screen("mongo");
    namespace.refuses(&["promote", "mongo", "--to", "3"], &["mongo-3 is hidden"]);

    set.run("scale-down mongo --by 1");
    assert!(
        set.run("promote mongo --to 1")
            .contains("mongo-0 has a higher priority (5 against 1)")
    );
    let is_back = |report: &Value| report["head"]["primaries"]["value"][0] == "mongo-0";
    namespace.until("mongo", "the preferred primary", is_back);
    proves("a higher priority takes the role back, as the plan says");

    let done = migrate_member(namespace, "mongo-0", &TOGETHER);
    namespace.until("mongo", "the preferred primary", is_back);
    set.assert_has_every_write("mongo-0");
    proves(format!("the preferred primary is migrated: {done}"));
}

#[test]
fn an_only_member_with_the_address_of_an_earlier_pod_is_reconfigured() {
    load_image("mongodb:8.0");
    let namespace = Namespace::new("mongo-address");
    let changes = [
        ("replicas: 3", "replicas: 1"),
        (r#"["mongo-1.mongo:27017", "mongo-2.mongo:27017"]"#, "[]"),
    ];
    namespace.start(&edited(&workload("mongodb"), &changes), "mongo", 1);
    let evaluate = |script: &str| {
        eventually(script, || {
            let login = ["-u", "root", "-p", "not-a-secret", "--eval", script];
            let result = namespace.exec("mongo-0", &[&["mongosh", "--quiet"], &login[..]].concat());
            if result.code != 0 {
                return Err(result.combined());
            }
            Ok(result.stdout.trim().to_owned())
        })
    };
    evaluate("db.orders.replaceOne({_id: 1}, {}, {upsert: true})");

    let address = namespace.field("pod/mongo-0", "{.status.podIP}");
    evaluate(&format!(
        "c = rs.conf(); c.members[0].host = '{address}:27017'; rs.reconfig(c, {{force: true}})"
    ));
    namespace.recreate(&["mongo-0"]);
    assert_ne!(namespace.field("pod/mongo-0", "{.status.podIP}"), address);

    let cause = "is not in the configuration of its replica set";
    namespace.type_line(&namespace.printed_cure("mongo", cause));
    let check = "db.checks.insertOne({}); db.orders.countDocuments()";
    assert_eq!(evaluate(check), "1");
}
