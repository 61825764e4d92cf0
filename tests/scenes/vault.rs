//! Vault in two Kubernetes clusters: members have the addresses of load balancers.

use serde_json::json;

use crate::exec::{Answer, Call, prints, sections};
use crate::recorded;
use crate::report::row;
use crate::scene::Scene;

fn answer(call: &Call) -> Option<Answer> {
    let elsewhere = |peers: String, at: u32| {
        let address = format!("vault-{at}-raft.example.com:8201");
        let id = format!("\"node_id\": \"a{at}f3c9d2-0000-4000-8000-00000000000{at}\"");
        let peers = peers.replace(&format!("vault-{at}.vault-internal:8201"), &address);
        peers.replace(&format!("\"node_id\": \"vault-{at}\""), &id)
    };
    let peers = (0..3).fold(recorded("vault/documented/peers-healthy.txt"), elsewhere);
    let role = if call.pod == "vault-0" {
        "active"
    } else {
        "standby"
    };
    let status = recorded(&format!("vault/documented/status-{role}.txt"));
    call.args().is_empty().then(|| {
        prints(sections([
            ("program", "vault"),
            ("status", status.as_str()),
            ("peers", &peers),
        ]))
    })?
}

/// Three members; pod/vault-1 does not exist.
fn two_of_three() -> Scene {
    let scene = Scene::new("vault", "hashicorp/vault:1.19.2", 3);
    scene.cluster(|cluster| cluster.delete_pod_permanently("vault", 1));
    scene.exec(|_, call| answer(call));
    scene
}

#[test]
fn member_required_for_quorum_is_not_safe_to_stop() {
    let report = two_of_three().status("vault");
    let safe = &row(&report, "vault-0")["safe"];
    assert_ne!(
        safe["answer"], "yes",
        "a member that is not found in the member list is safe to stop: {safe:?}"
    );
}

#[test]
fn no_member_is_safe_to_stop_if_the_pdb_allows_no_disruption() {
    let scene = two_of_three();
    let pdb = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"app": "vault"}}});
    scene.add(
        "poddisruptionbudgets",
        json!({"metadata": {"name": "vault"}, "spec": pdb}),
    );
    let report = scene.status("vault");
    for pod in ["vault-0", "vault-2"] {
        assert_eq!(row(&report, pod)["safe"]["answer"], "no", "{report:#}");
    }
}
