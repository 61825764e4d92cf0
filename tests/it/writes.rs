//! Write requests: each is sent once, with its preconditions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response};
use http_body_util::BodyExt;
use jiff::Timestamp;
use kube::client::Body;
use kubectl_stateful::cluster::Cluster;
use kubectl_stateful::execute::{ExecutionTarget, LiveCluster, SendError};
use kubectl_stateful::plan::{
    Effect, FORMAT, Goal, ObjectRef, Origin, Plan, RunId, Summary, WorkloadRef,
};
use serde_json::{Value, json};
use tower_test::mock;

/// A request: method and path with query, content type, and body.
type RecordedRequest = (String, String, Value);

fn plan() -> Plan {
    Plan {
        format: FORMAT,
        converted_from: None,
        writable_replicas: Vec::new(),
        origin: Origin::Own,
        id: RunId("one".to_owned()),
        made_at: Timestamp::UNIX_EPOCH,
        goal: Goal::ScaleDown { from: 3, to: 2 },
        workload: WorkloadRef {
            namespace: "shop".into(),
            name: "db".into(),
            uid: "u-1".into(),
        },
        others: Vec::new(),
        engine: "generic".to_owned(),
        container: None,
        max_lag_bytes: 0,
        probe_timeout: None,
        accepted: Vec::new(),
        unverified: false,
        volume: None,
        summary: Summary::default(),
        notes: Vec::new(),
        confirmations: Vec::new(),
        max_downtime: None,
        failed_at: None,
        caveats: Vec::new(),
        cleanup_notes: Vec::new(),
        way_back_notes: Vec::new(),
        interim_notes: Vec::new(),
        unreachable: Vec::new(),
        left_down: Vec::new(),
        may_create_pod: None,
        stopped: None,
        part_of: None,
        places: Vec::new(),
        claims: Vec::new(),
        phases: Vec::new(),
    }
}

/// Sends an effect to a service with these responses. Also returns the requests.
#[expect(clippy::disallowed_types, reason = "the client under test")]
async fn send(
    effect: Effect,
    reply: impl Fn(&str) -> (u16, Value) + Send + 'static,
) -> (Result<(), SendError>, Vec<RecordedRequest>) {
    let (service, mut handle) = mock::pair::<Request<Body>, Response<Body>>();
    let log = Arc::new(Mutex::new(Vec::new()));
    let requests = Arc::clone(&log);
    let server = tokio::spawn(async move {
        while let Some((request, answer)) = handle.next_request().await {
            let (head, body) = request.into_parts();
            let line = format!("{} {}", head.method, head.uri);
            let content = head
                .headers
                .get("content-type")
                .map(|kind| kind.to_str().unwrap().to_owned());
            let body = body.collect().await.unwrap().to_bytes();
            let (code, document) = reply(&line);
            requests.lock().unwrap().push((
                line,
                content.unwrap_or_default(),
                serde_json::from_slice(&body).unwrap_or(Value::Null),
            ));
            let document = Body::from(document.to_string().into_bytes());
            answer.send_response(Response::builder().status(code).body(document).unwrap());
        }
    });
    let cluster = Cluster::from_client(
        kube::Client::new(service, "shop"),
        "shop",
        Duration::from_secs(10),
    );
    let plan = plan();
    let sent = LiveCluster::new(&cluster, &plan, || Timestamp::UNIX_EPOCH)
        .send(&effect)
        .await;
    server.abort();
    let requests = log.lock().unwrap().clone();
    (sent, requests)
}

const SCALE: &str = "/apis/apps/v1/namespaces/shop/statefulsets/db/scale";

const DOWN: Effect = Effect::SetReplicas { from: 3, to: 2 };

fn scale(uid: &str, replicas: u32) -> (u16, Value) {
    (
        200,
        json!({"metadata": {"uid": uid, "resourceVersion": "41"}, "spec": {"replicas": replicas}}),
    )
}

fn failure(code: u16) -> (u16, Value) {
    (
        code,
        json!({
            "kind": "Status",
            "status": "Failure",
            "message": format!("no: {code}"),
            "code": code,
        }),
    )
}

#[tokio::test]
async fn replicas_are_set_with_the_resource_version_that_was_read() {
    let (sent, requests) = send(DOWN, |_| scale("u-1", 3)).await;
    assert_eq!(sent, Ok(()));
    let patch = json!({"metadata": {"resourceVersion": "41"}, "spec": {"replicas": 2}});
    assert_eq!(requests[0].0, format!("GET {SCALE}"));
    let line = format!("PATCH {SCALE}?fieldManager=kubectl-stateful");
    assert_eq!(
        requests[1],
        (line, "application/merge-patch+json".to_owned(), patch)
    );
}

#[tokio::test]
async fn a_recreated_or_rescaled_statefulset_is_not_changed() {
    for (uid, replicas) in [("u-2", 3), ("u-1", 4), ("u-1", 2)] {
        let (sent, requests) = send(DOWN, move |_| scale(uid, replicas)).await;
        assert!(
            matches!(sent, Err(SendError::Refused(_))),
            "{uid} {replicas}: {sent:?}"
        );
        assert_eq!(requests.len(), 1, "{uid} {replicas}: no write");
    }
}

#[tokio::test]
async fn a_change_is_sent_once_for_every_response() {
    for (code, is_permanent) in [
        (403, true),
        (409, true),
        (422, true),
        (429, false),
        (500, false),
        (503, false),
    ] {
        let reply = move |line: &str| {
            if line.starts_with("GET") {
                scale("u-1", 3)
            } else {
                failure(code)
            }
        };
        let (sent, requests) = send(DOWN, reply).await;
        let as_expected = match &sent {
            Err(SendError::Refused(_)) => is_permanent,
            Err(SendError::OutcomeUnknown(_)) => !is_permanent,
            Err(
                SendError::RetryLater(_) | SendError::Unfinished(_) | SendError::CopyOutdated(_),
            )
            | Ok(()) => false,
        };
        assert!(as_expected, "{code}: {sent:?}");
        assert_eq!(
            requests
                .iter()
                .filter(|(line, ..)| line.starts_with("PATCH"))
                .count(),
            1,
            "{code}: {requests:?}"
        );
    }
}

#[tokio::test]
async fn a_conflict_with_a_concurrent_change_can_be_retried() {
    let message =
        "Operation cannot be fulfilled on statefulsets.apps \"db\": the object has been modified";
    let changed = json!({"kind": "Status", "reason": "Conflict", "message": message});
    let reply = move |line: &str| {
        if line.starts_with("GET") {
            scale("u-1", 3)
        } else {
            (409, changed.clone())
        }
    };
    let (sent, _) = send(DOWN, reply).await;
    assert!(matches!(sent, Err(SendError::RetryLater(_))), "{sent:?}");
}

#[tokio::test]
async fn a_pvc_is_deleted_by_uid_and_may_not_exist() {
    let claim = ObjectRef {
        name: "data-db-2".to_owned(),
        uid: "c-1".into(),
    };
    let delete = || Effect::DeleteClaim {
        claim: claim.clone(),
    };
    let (sent, requests) = send(delete(), |_| {
        (200, json!({"kind": "Status", "status": "Success"}))
    })
    .await;
    assert_eq!(sent, Ok(()));
    let path = "DELETE /api/v1/namespaces/shop/persistentvolumeclaims/data-db-2";
    assert_eq!(requests.len(), 1);
    assert_eq!(requests[0].0, path);
    assert_eq!(requests[0].2["preconditions"], json!({"uid": "c-1"}));
    assert_eq!(requests[0].2["dryRun"], json!([]));
    let (sent, _) = send(delete(), |_| failure(404)).await;
    assert_eq!(sent, Ok(()), "already deleted");
    let (sent, _) = send(delete(), |_| failure(409)).await;
    assert!(
        matches!(sent, Err(SendError::Refused(_))),
        "another PVC with that name: {sent:?}"
    );
}

const NODE: &str = "/api/v1/nodes/node-3";

fn node(ready: &str, taints: &Value) -> (u16, Value) {
    let status = json!({
        "conditions": [
            {"type": "MemoryPressure", "status": "False"},
            {"type": "Ready", "status": ready},
        ],
    });
    let metadata = json!({"name": "node-3", "uid": "n-1", "resourceVersion": "41"});
    (
        200,
        json!({"metadata": metadata, "spec": {"taints": taints}, "status": status}),
    )
}

fn out_of_service(tainted: bool) -> Effect {
    Effect::OutOfService {
        node: ObjectRef {
            name: "node-3".to_owned(),
            uid: "n-1".into(),
        },
        tainted,
        member: "db-2".into(),
    }
}

#[tokio::test]
async fn the_out_of_service_taint_is_added_and_removed_without_changing_other_taints() {
    let down = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"});
    let off = json!({
        "key": "node.kubernetes.io/out-of-service",
        "value": "kubectl-stateful",
        "effect": "NoExecute",
    });
    let labels = |namespace: Value, pod: Value| {
        json!({
            "kubectl-stateful.io/out-of-service-in": namespace,
            "kubectl-stateful.io/out-of-service-for": pod,
        })
    };
    let patch = |taints: Value, labels: Value| {
        json!({
            "metadata": {"resourceVersion": "41", "labels": labels},
            "spec": {"taints": taints},
        })
    };
    let line = format!("PATCH {NODE}?fieldManager=kubectl-stateful");
    let kind = "application/merge-patch+json".to_owned();

    let before = json!([down]);
    let (sent, requests) = send(out_of_service(true), move |_| node("Unknown", &before)).await;
    assert_eq!(sent, Ok(()));
    let expected = patch(json!([down, off]), labels("shop".into(), "db-2".into()));
    assert_eq!(requests[1..], [(line.clone(), kind.clone(), expected)]);

    let before = json!([down, off]);
    let (sent, requests) = send(out_of_service(false), move |_| node("True", &before)).await;
    assert_eq!(sent, Ok(()));
    assert_eq!(
        requests[1..],
        [(
            line,
            kind,
            patch(json!([down]), labels(Value::Null, Value::Null))
        )]
    );
}

#[tokio::test]
async fn a_node_that_is_ready_or_tainted_by_another_user_is_not_changed() {
    let off = || json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
    let cases = [
        ("True", json!([]), "node/node-3 is Ready, not shut down"),
        (
            "Unknown",
            off(),
            "has tainted node/node-3 as out-of-service",
        ),
    ];
    for (ready, taints, message) in cases {
        let (sent, requests) = send(out_of_service(true), move |_| node(ready, &taints)).await;
        assert!(
            matches!(&sent, Err(SendError::Refused(why)) if why.without_flags().contains(message)),
            "{message}: {sent:?}"
        );
        assert_eq!(requests.len(), 1, "{message}: no write");
    }
    let (sent, requests) = send(out_of_service(false), |_| node("True", &json!([]))).await;
    assert_eq!(
        (sent, requests.len()),
        (Ok(()), 1),
        "a taint that is already removed is no error"
    );
}
