//! etcd, in an image without a shell: members are lost, migrated, removed and added again.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::migrate::migrate_member;
use crate::restart::restart;
use crate::support::{
    Namespace, codes, edited, finding, proves, row, rows, run_suggestion, short, suggestion,
    workload,
};

/// Whether there are three voting members, each of them safe to stop.
pub(crate) fn is_healthy(report: &Value) -> bool {
    report["head"]["ready"] == 3
        && rows(report).len() == 3
        && rows(report)
            .iter()
            .all(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
}

/// Stops the process of one of three members, and then of another one. Shared by the engines that
/// need a quorum.
pub(crate) fn loses_its_majority(namespace: &Namespace, set: &str, process: &str) {
    let [first, second, third] = [0, 1, 2].map(|ordinal| format!("{set}-{ordinal}"));
    let is_server = |name: &str, _: &str| name == process;
    let allowed = [
        "scale-down",
        set,
        "--replicas",
        "2",
        "--allow",
        "redundancy",
    ];
    let mut frozen = freeze(namespace, &second, is_server);
    let report = namespace.until(set, "two members with a quorum", |report| {
        let cluster = report["head"]["cluster"].as_str().unwrap_or_default();
        cluster.contains("2 of 3 voters up")
            && cluster.contains(", leader ")
            && row(report, &second)["role"]["unknown"].is_string()
    });
    assert!(
        codes(&report).contains(&"probe-failed"),
        "{}",
        short(&report)
    );
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["safe"]["answer"] != "yes"),
        "{}",
        short(&report)
    );
    namespace.screen(set);
    namespace.refuses(&allowed, &[&format!("role of {second} unknown")]);
    proves(
        "an unresponsive member is unknown; the other two have a quorum, and neither is safe to \
         stop",
    );

    frozen.extend(freeze(namespace, &third, is_server));
    let report = namespace.until_found(set, "no-primary");
    assert_eq!(
        finding(&report, "no-primary")["severity"],
        "critical",
        "{}",
        short(&report)
    );
    assert_eq!(
        row(&report, &first)["shownAs"],
        "no leader",
        "{}",
        short(&report)
    );
    namespace.screen(set);
    namespace.refuses(&allowed, &[&format!("role of {second} unknown")]);
    proves(
        "without a quorum the last member has no leader; this is reported, and no pod is safe to \
         stop",
    );

    thaw(&frozen);
    namespace.until(set, "three voting members", is_healthy);
    proves("the members find each other again");
}

fn etcdctl(namespace: &Namespace, pod: &str, words: &[&str]) -> String {
    namespace.exec(pod, &[&["etcdctl"], words].concat()).ok()
}

/// Makes the last member the leader, so that its removal has to move the leader first.
fn make_the_last_one_the_leader(namespace: &Namespace) {
    for to in ["etcd-1", "etcd-2"] {
        namespace.changes(&["promote", "etcd", "--to", to, "--yes"]);
        assert_eq!(
            etcdctl(namespace, to, &["endpoint", "status"])
                .split(", ")
                .nth(4),
            Some("true"),
            "{to} leads"
        );
    }
}

#[test]
pub(crate) fn etcd_members_are_migrated_removed_and_added_again() {
    let namespace = Namespace::new("etcd");
    namespace.start(&workload("etcd"), "etcd", 3);
    // A busy kubelet can time out once, which is a finding.
    namespace.until("etcd", "three voting members, and no finding", |report| {
        is_healthy(report) && codes(report).is_empty()
    });
    loses_its_majority(&namespace, "etcd", "etcd");
    make_the_last_one_the_leader(&namespace);
    let output = restart(&namespace, "etcd", &["etcd"]);
    assert!(
        output.contains("3  restart etcd-2"),
        "the leader is last: {output}"
    );
    a_member_without_a_shell_is_migrated(&namespace);
    the_leader_is_removed(&namespace);
    the_removed_member_is_added_again(&namespace);
    a_removed_member_is_rebuilt(&namespace);
    assert_eq!(kept(&namespace, "etcd-2"), "kept\n".repeat(10));
}

/// As in the guide of etcd for StatefulSets: peers and clients need a certificate, and the log has
/// a directory of its own.
#[test]
fn etcd_with_certificates_grows_and_rebuilds_a_member() {
    let namespace = Namespace::new("etcd-certificates");
    namespace.create_certificates("etcd");
    let tls = ["", "peer-"].map(|side| {
        format!(
            "- --{side}client-cert-auth\n        - --{side}trusted-ca-file=/tls/ca.crt\n        - \
             --{side}cert-file=/tls/tls.crt\n        - --{side}key-file=/tls/tls.key\n        "
        )
    });
    let options = format!("- --wal-dir=/data/wal\n        {}", tls.concat());
    let mount = "mountPath: /data}
        - {name: tls, mountPath: /tls}
      volumes: [{name: tls, secret: {secretName: tls}}]";
    let changes = [
        ("http://", "https://"),
        (
            "- --initial-cluster-token",
            &format!("{options}- --initial-cluster-token"),
        ),
        // Only the arguments of the server show how to connect.
        ("name: ETCDCTL_ENDPOINTS", "name: ADDRESS"),
        ("mountPath: /data}", mount),
        (
            "httpGet: {port: client, path: /health}",
            "tcpSocket: {port: client}",
        ),
    ];
    namespace.start(&edited(&workload("etcd"), &changes), "etcd", 3);
    namespace.until("etcd", "three voting members", is_healthy);
    namespace.console(&["etcd-0", "--", "etcdctl", "put", "key", "kept"]);
    let has_key = |pod| {
        let line = format!(
            "--endpoints={pod}.etcd:2379 --cacert=/tls/ca.crt --cert=/tls/tls.crt \
             --key=/tls/tls.key get key --consistency=s --print-value-only"
        );
        let read: Vec<&str> = line.split(' ').collect();
        assert_eq!(etcdctl(&namespace, pod, &read).trim(), "kept");
    };

    namespace.job("scale-up etcd --replicas 4");
    has_key("etcd-3");
    namespace.job("scale-down etcd --replicas 3");
    a_removed_member_is_rebuilt(&namespace);
    has_key("etcd-2");
}

fn a_removed_member_is_rebuilt(namespace: &Namespace) {
    namespace.job("scale-down etcd --replicas 2 --allow redundancy");
    let report = scale_up_by_hand(namespace);
    assert!(suggestion(finding(&report, "pod-restarting")).contains("rebuild etcd-2"));
    namespace.job("rebuild etcd-2");
    namespace.until("etcd", "three voting members", is_healthy);
}

fn a_member_without_a_shell_is_migrated(namespace: &Namespace) {
    namespace.screen("etcd");
    let no_shell = namespace.exec("etcd-0", &["sh", "-c", "true"]);
    assert_ne!(no_shell.code, 0, "the image must not have a shell");
    proves("status works without a shell in the image");

    for number in 0..10 {
        etcdctl(
            namespace,
            "etcd-1",
            &["put", &format!("shop/{number}"), "kept"],
        );
    }
    namespace.refuses(&["migrate", "etcd-1"], &["would cost the quorum"]);
    namespace.refuses(
        &["migrate", "etcd-1", "--allow", "redundancy"],
        &["helper pods use the image busybox"],
    );
    let done = migrate_member(
        namespace,
        "etcd-1",
        &[
            "--helper-image",
            "docker.io/library/busybox:1",
            "--allow",
            "redundancy",
        ],
    );
    namespace.until("etcd", "three voting members", is_healthy);
    assert_eq!(
        etcdctl(
            namespace,
            "etcd-1",
            &["get", "shop/9", "--print-value-only"]
        ),
        "kept\n"
    );
    proves(format!(
        "a member without a shell in its image is migrated with --helper-image: {done}"
    ));
}

/// Returns the values of all keys, as a member has them.
fn kept(namespace: &Namespace, pod: &str) -> String {
    etcdctl(
        namespace,
        pod,
        &["get", "--prefix", "shop/", "--print-value-only"],
    )
}

fn the_leader_is_removed(namespace: &Namespace) {
    make_the_last_one_the_leader(namespace);
    let down = ["scale-down", "etcd", "--replicas", "2"];
    let quorum = [
        "2 members would remain",
        "at least 3 members must remain to survive the loss of one",
    ];
    namespace.refuses(&down, &quorum);
    let planned = namespace
        .changes(&[&down[..], &["--allow", "redundancy", "--dry-run"]].concat())
        .combined();
    let planned = planned.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in [
        "move the leader from etcd-2",
        "(member remove ",
        "can rejoin only as a new member",
    ] {
        assert!(planned.contains(words), "no \"{words}\" in {planned}");
    }
    namespace.changes(&[&down[..], &["--allow", "redundancy", "--yes"]].concat());
    assert_eq!(kept(namespace, "etcd-0"), "kept\n".repeat(10));
    assert_eq!(
        etcdctl(namespace, "etcd-0", &["member", "list"])
            .lines()
            .count(),
        2
    );
    let report = namespace.until_ready("etcd", 2);
    assert!(
        rows(&report)
            .iter()
            .all(|row| row["role"]["value"] == "peer"),
        "{}",
        short(&report)
    );
    proves(
        "3 -> 2: the leader moved and etcd-2 was removed; two members vote, and every key exists",
    );

    namespace.refuses(
        &["scale-down", "etcd", "--by", "1"],
        &["1 member would remain"],
    );
    let back = namespace.stateful(&["undo", "etcd", "--yes"]);
    assert!(back.stderr.contains("cannot be undone"), "{back:?}");
    proves(
        "a second member is not removed without --allow, and the removal of the first one cannot \
         be undone",
    );
}

/// Starts the removed member on its old volume, and returns the report of its crashes.
fn scale_up_by_hand(namespace: &Namespace) -> Value {
    namespace
        .kubectl(&["scale", "statefulset", "etcd", "--replicas", "3"])
        .ok();
    namespace.until("etcd", "a pod that does not start", |report| {
        codes(report).contains(&"pod-without-member")
            && short(report).contains("does not match the member list")
    })
}

fn the_removed_member_is_added_again(namespace: &Namespace) {
    let report = scale_up_by_hand(namespace);
    assert_eq!(
        row(&report, "etcd-2")["shownAs"],
        "not listed",
        "{}",
        short(&report)
    );
    namespace.screen("etcd");
    let typed = run_suggestion(finding(&report, "pod-without-member"));
    proves(format!(
        "a removed member does not start on its old volume, and the finding suggests `{typed}`"
    ));

    let added = namespace.job("scale-up etcd --replicas 3").combined();
    assert!(added.contains("the old data of etcd-2 stays on"), "{added}");
    namespace.until("etcd", "three voting members", is_healthy);
    assert_eq!(kept(namespace, "etcd-2"), "kept\n".repeat(10));
    proves(
        "although the template bootstraps a cluster, scale-up adds a learner, which gets every key \
         and a vote",
    );
}
