//! NATS with JetStream: servers are migrated, removed, lost and added again.

use crate::etcd::loses_its_majority;
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{
    Namespace, Node, codes, edited, eventually, finding, proves, row, rows, short, workload,
};

/// Sends a request to a server as a client without a name, and prints the response.
const REQUEST: &str = r#"{ printf 'CONNECT {}\r\nSUB answer 1\r\nPUB %s answer %s\r\n%s\r\n' "$1" \
  "${#2}" "$2"; sleep 1; } |
    nc 127.0.0.1 4222 | grep -m 1 '^{'"#;

/// Whether this number of servers is up and each of them is safe to stop.
fn are_safe(report: &serde_json::Value, servers: usize) -> bool {
    has_servers(report, servers)
        && rows(report)
            .iter()
            .all(|row| row["safe"]["answer"] == "yes")
}

/// Whether this number of servers is ready and in the JetStream meta group.
fn has_servers(report: &serde_json::Value, servers: usize) -> bool {
    let whole = format!("{servers} of {servers} voters up, leader ");
    report["head"]["ready"] == servers
        && report["head"]["cluster"]
            .as_str()
            .is_some_and(|cluster| cluster.starts_with(&whole))
}

#[track_caller]
fn request(namespace: &Namespace, subject: &str, text: &str) -> String {
    namespace
        .exec("nats-0", &["sh", "-c", REQUEST, "sh", subject, text])
        .ok()
}

/// Creates or updates a stream.
#[track_caller]
fn set(namespace: &Namespace, verb: &str, stream: &str, more: &str) {
    let settings = format!(
        r#"{{"name":"{stream}","subjects":["{stream}.*"],"storage":"file","retention":"limits",
          {more}}}"#
    );
    let set = request(
        namespace,
        &format!("$JS.API.STREAM.{verb}.{stream}"),
        &settings,
    );
    assert!(set.contains(r#""leader":"#), "{set}");
}

#[track_caller]
fn write(namespace: &Namespace, stream: &str) {
    for number in 1..=3 {
        let kept = request(namespace, &format!("{stream}.{number}"), "kept");
        assert!(kept.contains(&format!(r#""seq":{number}"#)), "{kept}");
    }
}

/// Proves that a stream has all messages.
#[track_caller]
fn assert_data_complete(namespace: &Namespace, stream: &str) {
    let last = request(
        namespace,
        &format!("$JS.API.STREAM.MSG.GET.{stream}"),
        r#"{"seq":3}"#,
    );
    assert!(last.contains(r#""data":"a2VwdA==""#), "{last}"); // "kept"
}

#[test]
fn nats_servers_are_migrated_removed_and_added_again() {
    let four = workload("nats")
        .replace("replicas: 3", "replicas: 4")
        .replace(
            "nats-2.nats:6222",
            "nats-2.nats:6222, nats://nats-3.nats:6222",
        )
        .replace(
            "server_name: $POD",
            "server_name: $POD, server_tags: [$POD]",
        );
    let namespace = Namespace::new("nats");
    namespace.start(&four, "nats", 4);
    let report = namespace.until("nats", "servers that are safe to stop", |report| {
        are_safe(report, 4)
    });
    assert_eq!(codes(&report), [] as [&str; 0], "{}", short(&report));
    a_server_is_migrated(&namespace);
    a_server_is_drained_and_removed(&namespace);
    // the server with its only replica is not safe to stop
    request(&namespace, "$JS.API.STREAM.DELETE.CART", "");
    loses_its_majority(&namespace, "nats", "nats-server");
    assert_data_complete(&namespace, "ORDERS");
    the_removed_server_rejoins(&namespace);
}

fn a_server_is_migrated(namespace: &Namespace) {
    let promote = ["promote", "nats", "--to", "1"];
    namespace.refuses(&promote, &["NATS has no primary", "none is needed"]);
    set(namespace, "CREATE", "ORDERS", r#""num_replicas":3"#);
    write(namespace, "ORDERS");
    let done = migrate_member(namespace, "nats-1", &TOGETHER);
    restart(namespace, "nats", &["nats"]);
    namespace.until("nats", "servers that are safe to stop", |report| {
        are_safe(report, 4)
    });
    assert_data_complete(namespace, "ORDERS");
    proves(format!(
        "a server is migrated with its stream replicas: {done}"
    ));
}

fn a_server_is_drained_and_removed(namespace: &Namespace) {
    // The tag places the stream; without it the stream can move later.
    set(
        namespace,
        "CREATE",
        "CART",
        r#""num_replicas":1,"placement":{"tags":["nats-3"]}"#,
    );
    set(namespace, "UPDATE", "CART", r#""num_replicas":1"#);
    write(namespace, "CART");
    let report = namespace.report("nats", &[]);
    assert_eq!(
        row(&report, "nats-3")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );
    namespace.screen("nats");
    proves("a server with the only replica of a stream is not safe to stop; no server is promoted");

    // A move of a stream was seen to never finish (2.10.27); the step would wait for a day.
    namespace.changes(&[
        "scale-down",
        "nats",
        "--replicas",
        "3",
        "--yes",
        "--timeout",
        "2m",
    ]);
    assert_data_complete(namespace, "ORDERS");
    assert_data_complete(namespace, "CART");
    let orders = request(namespace, "$JS.API.STREAM.INFO.ORDERS", "");
    assert_eq!(orders.matches(r#""current":true"#).count(), 2, "{orders}");
    namespace.until("nats", "three servers in the meta group", |report| {
        has_servers(report, 3)
    });
    proves(
        "4 -> 3: its streams moved to the other servers with all messages and replicas, and the \
         meta group no longer lists it",
    );

    let again = ["scale-down", "nats", "--by", "1", "--allow", "redundancy"];
    namespace.refuses(
        &again,
        &[
            "2 servers would remain",
            "streams with more replicas: ORDERS",
        ],
    );
    proves(
        "a second server is not removed, because a stream has as many replicas as there are \
         servers",
    );
}

fn the_removed_server_rejoins(namespace: &Namespace) {
    namespace
        .kubectl(&["scale", "statefulset", "nats", "--replicas", "4"])
        .ok();
    let report = namespace.until_found("nats", "pod-without-member");
    assert_eq!(
        row(&report, "nats-3")["shownAs"],
        "not listed",
        "{}",
        short(&report)
    );
    let why = finding(&report, "pod-without-member")["why"]
        .as_str()
        .unwrap_or_default();
    assert!(
        why.contains("only when a server that has restarted since then is the meta leader"),
        "{why}"
    );
    namespace.screen("nats");
    namespace
        .kubectl(&["rollout", "restart", "statefulset", "nats"])
        .ok();
    namespace.until("nats", "four servers in the meta group", |report| {
        has_servers(report, 4)
    });
    assert_data_complete(namespace, "ORDERS");
    proves(
        "the removed server rejoins with its old volume after the others have restarted, as the \
         finding says",
    );
}

#[test]
fn a_server_is_rebuilt_and_added_without_an_override() {
    let namespace = Namespace::new("nats");
    namespace.start(&workload("nats"), "nats", 3);
    namespace.until("nats", "three servers", |report| are_safe(report, 3));
    set(&namespace, "CREATE", "ORDERS", r#""num_replicas":3"#);
    write(&namespace, "ORDERS");
    namespace.job("rebuild nats-1");
    let own = namespace.exec("nats-1", &["wget", "-qO-", "127.0.0.1:8222/jsz"]);
    assert!(own.stdout.contains(r#""messages": 3,"#), "{own:?}");
    namespace.job("scale-up nats --replicas 4");
    namespace.until("nats", "four servers", |report| are_safe(report, 4));

    namespace.job("scale-down nats --replicas 3");
    let refused = namespace.try_job("scale-up nats --replicas 4");
    assert_eq!(refused.code, 4, "{refused:?}");
    let restart = namespace.printed(&refused.stderr, "restart");
    namespace.job(&restart.unwrap_or_else(|| panic!("no fix: {refused:?}")));
    namespace.job("scale-up nats --replicas 4");
    namespace.until("nats", "four servers", |report| are_safe(report, 4));
    assert_data_complete(&namespace, "ORDERS");
}

#[test]
fn a_rebuild_names_the_streams_that_only_a_lost_server_has() {
    let account = "no_auth_user: app\n    accounts: {SHOP: {jetstream: enabled, users: [{user: \
                   app, password: $SYSTEM_PASSWORD}]}, ";
    let changes = [
        ("accounts: {", account),
        (
            "server_name: $POD",
            "server_name: $POD, server_tags: [$POD]",
        ),
    ];
    let namespace = Namespace::new("nats");
    namespace.start(&edited(&workload("nats"), &changes), "nats", 3);
    namespace.until("nats", "three servers", |report| are_safe(report, 3));
    set(&namespace, "CREATE", "ORDERS", r#""num_replicas":3"#);
    set(&namespace, "CREATE", "PAIR", r#""num_replicas":2"#);
    write(&namespace, "ORDERS");
    write(&namespace, "PAIR");
    let pair = request(&namespace, "$JS.API.STREAM.INFO.PAIR", "");
    let lost = if pair.contains(r#""nats-1""#) {
        "nats-1"
    } else {
        "nats-2"
    };
    let placed = format!(r#""num_replicas":1,"placement":{{"tags":["{lost}"]}}"#);
    set(&namespace, "CREATE", "CART", &placed);

    let node = Node::new(&namespace.field(&format!("pod/{lost}"), "{.spec.nodeName}"));
    let _dead = node.kill();
    node.until_down();
    let rebuild = format!("rebuild {lost} --allow node-off");
    eventually("a refusal that names the stream", || {
        let refused = namespace.try_job(&rebuild);
        assert_eq!(refused.code, 4, "{refused:?}");
        let is_named = refused.stderr.contains("has a replica of CART\n");
        is_named.then_some(()).ok_or(refused.stderr)
    });
    namespace.job(&format!("{rebuild} --allow data-loss"));
    assert_data_complete(&namespace, "ORDERS");
    assert_data_complete(&namespace, "PAIR");
    proves("streams with two and three replicas survive a rebuild; one with a single one is named");

    set(&namespace, "CREATE", "BASKET", &placed);
    write(&namespace, "BASKET");
    let migrate = eventually("a refusal that offers a migration", || {
        let refused = namespace.try_job(&format!("rebuild {lost} --dry-run"));
        assert_eq!(refused.code, 4, "{refused:?}");
        let migrate = namespace.printed(&refused.stderr, "migrate");
        migrate.ok_or(refused.stderr)
    });
    namespace.job(&format!("{migrate} --allow downtime,redundancy"));
    assert_data_complete(&namespace, "BASKET");
    proves("a server that responds keeps the only replica of a stream by the printed migration");
}
