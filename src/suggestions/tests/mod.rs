mod recorded;

use super::*;
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::analyze::tests::build::{self, TestCluster, ago, labels, mk_claim, mk_event, mk_volume};
use crate::model::{ClaimPolicy, Finding, Subject};

/// The finding with a suggestion, as it would be shown after a change of a healthy cluster.
fn checked(suggest: impl FnOnce(Finding) -> Finding, change: build::Change) -> MergedFinding {
    let snapshot = TestCluster::with(change).snapshot;
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: Some("generic".to_owned()),
    };
    let mut reports = analyze(&snapshot, &criteria);
    let finding = Finding::new(
        Severity::Note,
        Code::NotRead,
        Subject::Pod("db-0".into()),
        "",
    );
    reports[0].findings.push(suggest(finding).into());
    check_commands(&snapshot, &criteria, None, &mut reports);
    reports[0].findings.pop().unwrap()
}

/// The command as it would be shown, or its action if it is withheld.
fn shown(command: &Change, change: build::Change) -> String {
    let remedy =
        Remedy::new("do it", Command::change(&"shop".into(), command.clone())).remark("details");
    let option = checked(|finding| finding.remedy(remedy), change)
        .options
        .remove(0);
    option
        .command
        .map_or(option.action.without_flags(), |command| command.to_string())
}

#[test]
fn a_printed_command_is_read_back_as_its_request() {
    let snapshot = TestCluster::healthy().snapshot;
    let (set, pod) = (&snapshot.workloads[0], PodName::from("db-1"));
    let read = |namespace: &str, request: &Request| {
        let line = Command::plugin(&namespace.into(), request.clone()).line();
        typed::request(&line, &[set]).map(|(_, request)| request)
    };
    for request in [
        Request::Migrate(pod.clone()),
        Request::Rebuild(pod.clone()),
        Request::Rejoin(pod.clone()),
        Request::Failover(set.name()),
        Request::Cleanup(set.name()),
        Request::Restart {
            set: set.name(),
            pod: Some(pod),
        },
        Request::Rollout {
            set: set.name(),
            revision: Some("2".to_owned()),
        },
        Request::Resize {
            set: set.name(),
            bytes: 1 << 30,
            template: Some("data".to_owned()),
        },
    ] {
        assert_eq!(read("shop", &request).as_ref(), Some(&request));
        assert_eq!(read("other", &request), None);
    }
}

#[test]
fn a_command_is_withheld_only_where_it_would_cause_trouble() {
    let cases: [(Change, &str, build::Change, &str); 8] = [
        (
            Change::CreatePdb {
                name: "new".to_owned(),
                selector: labels(&[("app", "db")]),
            },
            "create pdb new --selector=app=db --max-unavailable=1 -n shop",
            |_| {},
            "not now: afterwards, pods db-0, db-1 and db-2 are covered by 2 PDBs",
        ),
        (
            Change::DeletePod("db-2".into()),
            "delete pod db-2 -n shop",
            |cluster| cluster.not_ready(0),
            "not now: it is not created again until db-0 is ready",
        ),
        (
            Change::DeletePod("db-0".into()),
            "delete pod db-0 -n shop",
            |cluster| {
                cluster.remove_pod(2);
                cluster.snapshot.events.push(mk_event(
                    "StatefulSet",
                    "db",
                    "Warning",
                    "FailedCreate",
                    "quota",
                ));
            },
            "not now: the API server refuses new pods of statefulset/db",
        ),
        (
            Change::DeletePod("db-1".into()),
            "delete pod db-1 -n shop",
            |cluster| cluster.claim(1).meta.deleting = ago(5),
            "not yet: it could lose data",
        ),
        (
            Change::Scale {
                set: "db".into(),
                replicas: 2,
            },
            "scale statefulset db --replicas 2 -n shop",
            |cluster| cluster.set().when_scaled = ClaimPolicy::Delete,
            "not now: whenScaled: Delete would delete PVCs",
        ),
        (
            Change::DeleteClaims(vec!["data-db-3".into()]),
            "delete pvc data-db-3 -n shop",
            |cluster| {
                cluster.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
                cluster
                    .snapshot
                    .volumes
                    .push(mk_volume("pv-3", "data-db-3", "node-3"));
                cluster
                    .pod(2)
                    .claims
                    .push(("other".to_owned(), "data-db-3".into()));
            },
            "not now: pod/db-2 uses pvc/data-db-3",
        ),
        (
            Change::MarkOutOfService("node-4".into()),
            "taint nodes node-4 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
            |cluster| cluster.claim(0).meta.deleting = ago(5),
            "not yet: it could lose data",
        ),
        (
            Change::Select {
                service: "other".to_owned(),
                labels: [("app".to_owned(), Some("x".to_owned()))].into(),
            },
            r#"patch service other --type merge -p '{"spec":{"selector":{"app":"x"}}}' -n shop"#,
            |cluster| {
                "other".clone_into(&mut cluster.snapshot.services[0].meta.name);
                "other".clone_into(&mut cluster.set().service);
            },
            "not now: afterwards, service/other",
        ),
    ];
    for (command, printed, change, why) in cases {
        assert_eq!(
            shown(&command, |cluster| cluster.snapshot.pdbs.clear()),
            format!("kubectl {printed}")
        );
        let action = shown(&command, change);
        assert!(
            action.starts_with(&format!("do it ({why}")),
            "{printed}: {action}"
        );
    }
}

#[test]
fn a_withheld_command_without_an_action_is_described_in_words() {
    let delete = Command::change(&"shop".into(), Change::DeletePod("db-2".into()));
    let finding = checked(
        |finding| finding.next(delete),
        |cluster| cluster.not_ready(0),
    );
    assert_eq!(finding.next, None);
    assert_eq!(
        finding.options[0].action,
        "delete db-2 (not now: it is not created again until db-0 is ready)"
    );
}
