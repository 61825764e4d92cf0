use super::*;
use crate::analyze::DEFAULT_MAX_LAG_BYTES;
use crate::analyze::tests::build::{Change, TestCluster, ago, mk_claim, mk_event, mk_volume};
use crate::model::ClaimPolicy;

/// The command as it would be shown after a change of a healthy cluster, or its action if it is withheld.
fn shown(command: &str, change: Change) -> String {
    let snapshot = TestCluster::with(change).snapshot;
    let criteria = Criteria { max_lag_bytes: DEFAULT_MAX_LAG_BYTES, engine: Some("generic".to_owned()) };
    let mut reports = analyze(&snapshot, &criteria);
    let finding = Finding::new(Severity::Note, Code::NotRead, "pod/db-0", String::new());
    reports[0].findings.push(finding.option("do it; details", format!("kubectl {command}")));
    check_commands(&snapshot, &criteria, None, &mut reports);
    let option = reports[0].findings.pop().unwrap().options.remove(0);
    option.command.map_or(option.action, |command| command.replacen("kubectl ", "", 1))
}

#[test]
fn a_command_is_withheld_only_where_it_would_cause_trouble() {
    let cases: [(&str, Change, &str); 8] = [
        (
            "create pdb new --selector=app=db --max-unavailable=1 -n shop",
            |_| {},
            "not now: afterwards, pods db-0, db-1 and db-2 are covered by 2 PDBs",
        ),
        (
            "delete pod db-2 -n shop",
            |cluster| cluster.not_ready(0),
            "not now: it is not created again until db-0 is ready",
        ),
        (
            "delete pod db-0 -n shop",
            |cluster| {
                cluster.remove_pod(2);
                cluster.snapshot.events.push(mk_event("StatefulSet", "db", "Warning", "FailedCreate", "quota"));
            },
            "not now: the API server refuses new pods of statefulset/db",
        ),
        (
            "delete pod db-1 -n shop",
            |cluster| cluster.claim(1).meta.deleting = ago(5),
            "not before the data is safe: pvc-terminating",
        ),
        (
            "scale statefulset db --replicas 2 -n shop",
            |cluster| cluster.set().when_scaled = ClaimPolicy::Delete,
            "not now: whenScaled: Delete would delete PVCs",
        ),
        (
            "delete pvc data-db-3 -n shop",
            |cluster| {
                cluster.snapshot.claims.push(mk_claim("data-db-3", "pv-3"));
                cluster.snapshot.volumes.push(mk_volume("pv-3", "data-db-3", "node-3"));
                cluster.pod(2).claims.push(("other".to_owned(), "data-db-3".into()));
            },
            "not now: pod/db-2 uses pvc/data-db-3",
        ),
        (
            "taint nodes node-4 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
            |cluster| cluster.claim(0).meta.deleting = ago(5),
            "not before the data is safe: pvc-terminating",
        ),
        (
            r#"patch service other --type merge -p '{"spec":{"selector":{"app":"x"}}}' -n shop"#,
            |cluster| {
                "other".clone_into(&mut cluster.snapshot.services[0].meta.name);
                "other".clone_into(&mut cluster.set().service);
            },
            "not now: afterwards, service/other",
        ),
    ];
    for (command, change, why) in cases {
        assert_eq!(shown(command, |cluster| cluster.snapshot.pdbs.clear()), command);
        let action = shown(command, change);
        assert!(action.starts_with(&format!("do it ({why}")), "{command}: {action}");
    }
}

#[test]
fn a_change_with_an_unknown_effect_is_withheld() {
    for command in ["delete namespace shop", "get pods && kubectl drain node-1", "stateful scale-down db", "get 'pods"]
    {
        assert_eq!(shown(command, |_| {}), format!("do it (not now: {})", effect::UNKNOWN));
    }
}
