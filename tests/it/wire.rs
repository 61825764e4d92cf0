//! Read requests: paths, headers, pages and retries.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response};
use kube::client::Body;
use kubectl_stateful::cluster::{Cluster, ClusterError, ConnectArgs, Scope, Traffic};
use kubectl_stateful::collect::{Collected, Keep, ReadRequest, read_cluster};
use kubectl_stateful::model::Resource;
use tower_test::mock;

use crate::support::program::{Home, kubeconfig};
use crate::support::server::{Reply, Server};

const SETS: &str = "/apis/apps/v1/namespaces/shop/statefulsets";

/// A request: path, query and accepted content types.
#[derive(Clone, Debug)]
struct RecordedRequest {
    path: String,
    query: String,
    accept: String,
}

/// A response: status code and body.
type Answer = (u16, Vec<u8>);

/// Reads the objects of `status` in namespace shop from a service with these responses. Also
/// returns its requests.
async fn read(
    reply: impl Fn(&RecordedRequest) -> Answer + Send + 'static,
) -> (
    Result<Collected, ClusterError>,
    Vec<RecordedRequest>,
    Traffic,
) {
    read_as(status_request(), reply).await
}

/// The objects that `status` reads in a namespace if it queries no engine.
fn status_request() -> ReadRequest {
    ReadRequest::objects_of(Scope::One("shop".into()))
}

/// Reads the wanted objects from a service with these responses. Also returns its requests.
#[expect(clippy::disallowed_types, reason = "the client under test")]
async fn read_as(
    read_request: ReadRequest,
    reply: impl Fn(&RecordedRequest) -> Answer + Send + 'static,
) -> (
    Result<Collected, ClusterError>,
    Vec<RecordedRequest>,
    Traffic,
) {
    let (service, mut handle) = mock::pair::<Request<Body>, Response<Body>>();
    let log = Arc::new(Mutex::new(Vec::new()));
    let requests = Arc::clone(&log);
    let server = tokio::spawn(async move {
        while let Some((request, answer)) = handle.next_request().await {
            let one = RecordedRequest {
                path: request.uri().path().to_owned(),
                query: request.uri().query().unwrap_or_default().to_owned(),
                accept: request.headers()["accept"].to_str().unwrap().to_owned(),
            };
            let (code, body) = reply(&one);
            requests.lock().unwrap().push(one);
            answer.send_response(
                Response::builder()
                    .status(code)
                    .body(Body::from(body))
                    .unwrap(),
            );
        }
    });
    let cluster = Cluster::from_client(
        kube::Client::new(service, "shop"),
        "shop",
        Duration::from_secs(10),
    );
    let collected = read_cluster(
        &cluster,
        &read_request,
        Keep::Nothing,
        jiff::Timestamp::UNIX_EPOCH,
        &|_| (),
    )
    .await;
    let traffic = cluster.traffic();
    server.abort();
    let requests = log.lock().unwrap().clone();
    (collected, requests, traffic)
}

/// A protobuf field of type bytes.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let length = u8::try_from(content.len())
        .ok()
        .filter(|length| *length < 0x80)
        .expect("short enough for one byte");
    [&[number << 3 | 2, length][..], content].concat()
}

/// A list in protobuf: objects with these names, and the token for the next page.
fn page(names: &[&str], rest: &str) -> Vec<u8> {
    let object = |name: &&str| field(1, &[field(1, name.as_bytes()), field(3, b"shop")].concat());
    let items = names.iter().flat_map(|name| field(2, &object(name)));
    let list: Vec<u8> = field(1, &field(3, rest.as_bytes()))
        .into_iter()
        .chain(items)
        .collect();
    [b"k8s\0".to_vec(), field(2, &list)].concat()
}

fn status(code: u16, message: &str) -> Answer {
    (
        code,
        format!(r#"{{"kind":"Status","status":"Failure","message":"{message}","code":{code}}}"#)
            .into_bytes(),
    )
}

fn names(collected: &Result<Collected, ClusterError>) -> Vec<&str> {
    collected
        .as_ref()
        .unwrap()
        .snapshot
        .workloads
        .iter()
        .map(|set| set.meta.name.as_str())
        .collect()
}

fn statefulset_requests(requests: &[RecordedRequest]) -> Vec<&RecordedRequest> {
    requests.iter().filter(|one| one.path == SETS).collect()
}

#[tokio::test]
async fn lists_are_requested_in_protobuf_and_in_pages() {
    let (collected, requests, traffic) =
        read(
            |request| match (request.path.as_str(), request.query.as_str()) {
                (SETS, "limit=500") => (200, page(&["a", "b"], "next/+=")),
                (SETS, "limit=500&continue=next%2F%2B%3D") => (200, page(&["c"], "")),
                (SETS, query) => panic!("{query}"),
                _ => (200, page(&[], "")),
            },
        )
        .await;
    assert_eq!(names(&collected), ["a", "b", "c"]);
    assert!(
        requests.iter().all(|one| one
            .accept
            .starts_with("application/vnd.kubernetes.protobuf,")),
        "{requests:?}"
    );
    assert!(
        requests.iter().all(|one| one.query.starts_with("limit=")),
        "{requests:?}"
    );
    let pods = requests
        .iter()
        .find(|one| one.path.ends_with("/pods"))
        .unwrap();
    assert!(
        pods.query
            .contains("labelSelector=statefulset.kubernetes.io%2Fpod-name"),
        "{}",
        pods.query
    );
    assert_eq!(traffic.requests as usize, requests.len());
    let bodies = page(&["a", "b"], "next/+=").len()
        + page(&["c"], "").len()
        + (requests.len() - 2) * page(&[], "").len();
    assert_eq!(traffic.bytes, bodies as u64);
}

#[tokio::test]
async fn the_number_of_requests_is_constant_and_secrets_are_not_read() {
    let (collected, requests, _) = read(|_| (200, page(&[], ""))).await;
    assert_eq!(names(&collected), [""; 0]);
    let mut paths: Vec<&str> = requests.iter().map(|one| one.path.as_str()).collect();
    paths.sort_unstable();
    assert_eq!(
        paths,
        [
            "/api/v1/namespaces/shop/persistentvolumeclaims",
            // Without a StatefulSet, pods of the two operators that do not use StatefulSets are
            // searched.
            "/api/v1/namespaces/shop/pods",
            "/api/v1/namespaces/shop/pods",
            "/api/v1/namespaces/shop/pods",
            "/api/v1/namespaces/shop/services",
            "/api/v1/nodes",
            "/api/v1/persistentvolumes",
            SETS,
            "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers",
            "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices",
            "/apis/policy/v1/namespaces/shop/poddisruptionbudgets",
            "/apis/storage.k8s.io/v1/storageclasses",
        ]
    );
    assert!(
        !paths
            .iter()
            .any(|path| path.contains("secret") || path.contains("configmap"))
    );
}

#[tokio::test]
async fn volume_attachments_are_read_only_for_a_migration_and_may_be_forbidden() {
    let for_status = read(|_| (200, page(&[], ""))).await;
    let for_migration = read_as(
        ReadRequest {
            attachments: true,
            ..status_request()
        },
        |request| {
            if request.path.ends_with("/csinodes") {
                status(403, "forbidden")
            } else {
                (200, page(&[], ""))
            }
        },
    )
    .await;
    let paths = |requests: &[RecordedRequest]| {
        requests
            .iter()
            .map(|one| one.path.clone())
            .collect::<BTreeSet<_>>()
    };
    let more: Vec<String> = paths(&for_migration.1)
        .difference(&paths(&for_status.1))
        .cloned()
        .collect();
    assert_eq!(
        more,
        [
            "/apis/storage.k8s.io/v1/csinodes",
            "/apis/storage.k8s.io/v1/volumeattachments"
        ]
    );
    let gaps = |collected: Result<Collected, ClusterError>| {
        let snapshot = collected.unwrap().snapshot;
        let gap = |resource| {
            snapshot
                .gap(resource)
                .map(|gap| (gap.why.clone(), gap.attempted))
        };
        [Resource::Attachments, Resource::CsiNodes].map(gap)
    };
    let not_attempted = Some(("not read: only needed for a migration".to_owned(), false));
    assert_eq!(gaps(for_status.0), [not_attempted.clone(), not_attempted]);
    assert_eq!(
        gaps(for_migration.0),
        [None, Some(("forbidden: list csinodes".to_owned(), true))]
    );
}

/// Responds in JSON, as a cluster in which only node-3 is down, which runs db-2.
fn with_a_node_down(request: &RecordedRequest) -> Answer {
    if request.accept.contains("protobuf") {
        return status(
            406,
            "only the following media types are accepted: application/json",
        );
    }
    let owner =
        r#"{"apiVersion":"apps/v1","kind":"StatefulSet","name":"db","uid":"s","controller":true}"#;
    let pod = |name: &str, node: &str| {
        format!(
            r#"{{"metadata":{{"name":"{name}","namespace":"shop","ownerReferences":[{owner}]}},
              "spec":{{"nodeName":"{node}"}}}}"#
        )
    };
    let node = |name: &str, ready: &str| {
        format!(
            r#"{{"metadata":{{"name":"{name}"}},"status":{{"conditions":[{{"type":"Ready",
              "status":"{ready}"}}]}}}}"#
        )
    };
    let lease = concat!(
        r#"{"metadata":{"name":"node-3","namespace":"kube-node-lease"},"#,
        r#""spec":{"renewTime":"2026-11-21T09:30:15.123456Z"}}"#
    );
    let agent = r#"{"metadata":{"name":"agent","namespace":"web"},"spec":{"nodeName":"node-3",
        "tolerations":[{"key":"gpu","operator":"Exists","effect":"NoExecute"}]}}"#;
    let items = match request.path.as_str() {
        SETS => r#"{"metadata":{"name":"db","namespace":"shop","uid":"s"},"spec":{"replicas":3}}"#
            .to_owned(),
        "/api/v1/namespaces/shop/pods" => [pod("db-0", "node-1"), pod("db-2", "node-3")].join(","),
        "/api/v1/nodes" => [
            node("node-1", "True"),
            node("node-3", "Unknown"),
            node("node-4", "Unknown"),
        ]
        .join(","),
        "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases" => lease.to_owned(),
        "/api/v1/pods" => agent.to_owned(),
        _ => String::new(),
    };
    (
        200,
        format!(r#"{{"metadata":{{}},"items":[{items}]}}"#).into_bytes(),
    )
}

#[tokio::test]
async fn leases_and_pods_are_read_only_for_failed_nodes() {
    let for_migration = || ReadRequest {
        attachments: true,
        ..status_request()
    };
    let (collected, requests, _) = read_as(for_migration(), with_a_node_down).await;
    let snapshot = collected.unwrap().snapshot;
    let heartbeats: Vec<_> = snapshot
        .heartbeats
        .iter()
        .map(|one| (one.node.as_str(), one.renewed))
        .collect();
    assert_eq!(
        heartbeats,
        [(
            "node-3",
            Some("2026-11-21T09:30:15.123456Z".parse().unwrap())
        )]
    );
    let [agent] = snapshot.stranded_pods.as_slice() else {
        panic!("{:?}", snapshot.stranded_pods)
    };
    assert_eq!(
        (
            agent.meta.name.as_str(),
            agent.node.as_str(),
            agent.scheduling.tolerations.len()
        ),
        ("agent", "node-3", 1)
    );
    let query = |end: &str| {
        let of = requests.iter().filter(|one| one.path.ends_with(end));
        of.map(|one| one.query.clone()).collect::<BTreeSet<_>>()
    };
    let only = |selector: &str| BTreeSet::from([format!("limit=500&fieldSelector={selector}")]);
    assert_eq!(
        query("/kube-node-lease/leases"),
        only("metadata.name%3Dnode-3"),
        "no pod of the StatefulSet is on node-4"
    );
    assert_eq!(query("/v1/pods"), only("spec.nodeName%3Dnode-3"));

    let (collected, requests, _) = read(with_a_node_down).await;
    assert!(
        !requests.iter().any(|one| one.path.ends_with("/leases")),
        "`status` does not read leases"
    );
    let gap = |gaps: &kubectl_stateful::model::Snapshot, resource| {
        gaps.gap(resource)
            .map(|gap| (gap.why.clone(), gap.attempted))
    };
    let not_attempted = Some(("not read: only needed for a migration".to_owned(), false));
    assert_eq!(
        gap(&collected.unwrap().snapshot, Resource::Heartbeats),
        not_attempted
    );

    let forbid_node_reads = |request: &RecordedRequest| {
        let hidden = request.path.ends_with("/leases") || request.path == "/api/v1/pods";
        if hidden && !request.accept.contains("protobuf") {
            status(403, "forbidden")
        } else {
            with_a_node_down(request)
        }
    };
    let snapshot = read_as(for_migration(), forbid_node_reads)
        .await
        .0
        .unwrap()
        .snapshot;
    assert_eq!(
        gap(&snapshot, Resource::Heartbeats),
        Some(("forbidden: list leases".to_owned(), true))
    );
    assert_eq!(
        gap(&snapshot, Resource::StrandedPods),
        Some(("forbidden: list pods".to_owned(), true))
    );
}

#[tokio::test]
async fn json_is_requested_if_the_server_does_not_support_protobuf() {
    let (collected, requests, _) = read(|request| {
        if request.accept.contains("protobuf") {
            return status(
                406,
                "only the following media types are accepted: application/json",
            );
        }
        let item = if request.path == SETS {
            r#"{"metadata":{"name":"db","namespace":"shop"}}"#
        } else {
            ""
        };
        (
            200,
            format!(r#"{{"metadata":{{}},"items":[{item}]}}"#).into_bytes(),
        )
    })
    .await;
    assert_eq!(names(&collected), ["db"]);
    let accepted: Vec<&str> = statefulset_requests(&requests)
        .iter()
        .map(|one| one.accept.as_str())
        .collect();
    assert_eq!((accepted.len(), accepted[1]), (2, "application/json"));
}

#[tokio::test]
async fn a_list_with_an_expired_token_is_restarted_without_duplicates() {
    let lost = Mutex::new(false);
    let (collected, requests, _) =
        read(
            move |request| match (request.path.as_str(), request.query.contains("continue")) {
                (SETS, false) => (200, page(&["a"], "next")),
                (SETS, true) if !std::mem::replace(&mut lost.lock().unwrap(), true) => {
                    status(410, "Expired")
                }
                (SETS, true) => (200, page(&["b"], "")),
                _ => (200, page(&[], "")),
            },
        )
        .await;
    assert_eq!(names(&collected), ["a", "b"]);
    assert_eq!(statefulset_requests(&requests).len(), 4);

    let (collected, requests, _) =
        read(
            |request| match (request.path.as_str(), request.query.contains("continue")) {
                (SETS, false) => (200, page(&["a"], "next")),
                (SETS, true) => status(410, "Expired"),
                _ => (200, page(&[], "")),
            },
        )
        .await;
    assert_eq!(collected.unwrap_err(), ClusterError::Expired);
    assert_eq!(
        statefulset_requests(&requests).len(),
        6,
        "three attempts, then the error is returned"
    );
}

#[tokio::test]
async fn requests_to_a_busy_server_are_repeated_and_then_fail() {
    for code in [429, 503] {
        let times = Mutex::new(0);
        let (collected, requests, _) = read(move |request| {
            let mut times = times.lock().unwrap();
            *times += i32::from(request.path == SETS);
            if request.path == SETS && *times < 3 {
                status(code, "busy")
            } else {
                (200, page(&["db"], ""))
            }
        })
        .await;
        assert_eq!(
            (names(&collected), statefulset_requests(&requests).len()),
            (vec!["db"], 3)
        );

        let (collected, requests, _) = read(move |request| {
            if request.path == SETS {
                status(code, "busy")
            } else {
                (200, page(&[], ""))
            }
        })
        .await;
        let error = collected.unwrap_err();
        assert_eq!(
            error.to_string(),
            format!("the server at test returned {code} for \"list statefulsets\": busy")
        );
        assert_eq!(statefulset_requests(&requests).len(), 3);
    }
}

#[tokio::test]
async fn forbidden_requests_are_reported_and_not_repeated() {
    let (collected, requests, _) = read(|request| {
        if request.path.ends_with("nodes") {
            status(403, "nodes is forbidden")
        } else {
            (200, page(&[], ""))
        }
    })
    .await;
    let snapshot = collected.unwrap().snapshot;
    assert_eq!(
        snapshot.gap(Resource::Nodes).map(|gap| gap.why.as_str()),
        Some("forbidden: list nodes")
    );
    assert_eq!(
        requests
            .iter()
            .filter(|one| one.path.ends_with("nodes"))
            .count(),
        1
    );

    let (collected, requests, _) = read(|_| status(403, "forbidden")).await;
    assert_eq!(
        collected.unwrap_err(),
        ClusterError::Forbidden {
            action: "list statefulsets".to_owned()
        }
    );
    assert_eq!(statefulset_requests(&requests).len(), 1);
}

#[tokio::test]
async fn an_unsupported_resource_is_reported_as_a_gap() {
    let (collected, _, _) = read(|request| {
        if request.path.contains("autoscaling") {
            (404, b"404 page not found\n".to_vec())
        } else {
            (200, page(&[], ""))
        }
    })
    .await;
    assert!(!collected.unwrap().snapshot.has_read(Resource::Autoscalers));
}

/// The client's own retries would send 16 requests with pauses of up to minutes, so they must be
/// off.
#[tokio::test]
async fn the_clients_own_retries_are_off() {
    let server = Server::always(Reply::Response(429, "text/plain", "busy".to_owned()));
    let home = Home::new();
    let file = home.file("config", kubeconfig(&server.url(), "{}"));
    let args = ConnectArgs {
        kubeconfig: Some(file),
        request_timeout: Duration::from_secs(30),
        ..ConnectArgs::default()
    };
    let cluster = Cluster::connect(&args).await.unwrap();
    let collected = read_cluster(
        &cluster,
        &status_request(),
        Keep::Nothing,
        jiff::Timestamp::UNIX_EPOCH,
        &|_| (),
    )
    .await;
    assert!(matches!(
        collected.unwrap_err(),
        ClusterError::Server { code: 429, .. }
    ));
    let requests = server
        .requests()
        .iter()
        .filter(|one| one.path.starts_with(SETS))
        .count();
    assert_eq!(requests, 3, "our three attempts, each a single request");
}
