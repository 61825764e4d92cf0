//! Complete screens of clusters without a primary, from recorded responses (`tests/data`).

use std::collections::BTreeMap;
use std::path::Path;

use kubectl_stateful::analyze::{Criteria, DEFAULT_MAX_LAG_BYTES, analyze};
use kubectl_stateful::model::{
    Answer, Claim, ClaimTemplate, Condition, ContainerSpec, Endpoint, Meta, OwnerReference, Pdb,
    Pod, ProbeOutput, Selector, Service, Snapshot, Workload,
};
use kubectl_stateful::phrase::Flags;
use kubectl_stateful::view::{Layout, Screen, Width, list, status};

const AT_80: Screen = Screen {
    width: Some(80),
    height: None,
    colour: false,
    unicode: true,
    flags: Flags::NONE,
    elided: None,
};
const WIDE: Layout = Layout {
    width: Width::Wide,
    no_headers: false,
};

fn recorded(path: &str) -> String {
    std::fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/data")
            .join(path),
    )
    .unwrap()
}

/// A StatefulSet with ordinals 1 to 3, all ready.
fn set(name: &str, image: &str) -> Snapshot {
    let container = ContainerSpec {
        name: "main".into(),
        image: image.to_owned(),
        ..ContainerSpec::default()
    };
    let mut workload = Workload {
        replicas: 3,
        first_ordinal: 1,
        service: name.to_owned(),
        ..Workload::default()
    };
    workload.meta.namespace = "shop".into();
    name.clone_into(&mut workload.meta.name);
    workload.meta.uid = "u".into();
    workload.template.containers = vec![container.clone()];
    workload.claim_templates = vec![ClaimTemplate {
        name: "data".to_owned(),
        ..ClaimTemplate::default()
    }];
    let pods = (1..=3).map(|ordinal| {
        let ready = Condition {
            kind: "Ready".to_owned(),
            status: "True".to_owned(),
            ..Condition::default()
        };
        let mut pod = Pod {
            phase: "Running".to_owned(),
            conditions: vec![ready],
            containers: vec![container.clone()],
            claims: vec![(
                "data".to_owned(),
                format!("data-{name}-{ordinal}").as_str().into(),
            )],
            ip: Some(format!("127.0.0.2{ordinal}")),
            ..Pod::default()
        };
        pod.meta.namespace = "shop".into();
        pod.meta.name = format!("{name}-{ordinal}");
        pod.meta.uid = format!("u{ordinal}").as_str().into();
        pod.meta.owners = vec![OwnerReference {
            api_version: "apps/v1".to_owned(),
            kind: "StatefulSet".to_owned(),
            name: name.to_owned(),
            uid: "u".into(),
            controller: true,
        }];
        pod
    });
    let mut snapshot = Snapshot {
        pods: pods.collect(),
        workloads: vec![workload],
        ..Snapshot::default()
    };
    add_related_objects(&mut snapshot, name);
    snapshot
}

/// Adds the Service, endpoints and PDB that prevent unrelated findings.
fn add_related_objects(snapshot: &mut Snapshot, name: &str) {
    let named = |name: &str| Meta {
        namespace: "shop".into(),
        name: name.to_owned(),
        ..Meta::default()
    };
    let all = || Selector {
        labels: BTreeMap::from([("app".to_owned(), name.to_owned())]),
        expressions: Vec::new(),
    };
    for pod in &mut snapshot.pods {
        pod.meta.labels = all().labels;
        let claim = Claim {
            meta: named(pod.claims[0].1.as_str()),
            phase: "Bound".to_owned(),
            ..Claim::default()
        };
        snapshot.claims.push(claim);
        snapshot.endpoints.push(Endpoint {
            namespace: "shop".into(),
            service: name.to_owned(),
            hostname: Some(pod.meta.name.clone()),
            pod: Some(pod.name()),
            addresses: pod.ip.iter().cloned().collect(),
            ready: true,
            written: None,
        });
    }
    snapshot.services = vec![Service {
        meta: named(name),
        cluster_ip: "None".to_owned(),
        selector: all().labels,
        ..Service::default()
    }];
    snapshot.pdbs = vec![Pdb {
        meta: named(name),
        selector: all(),
        has_selector: true,
        max_unavailable: Some("1".to_owned()),
        disruptions_allowed: 1,
        observed: true,
        ..Pdb::default()
    }];
}

fn output(pod: &str, id: &str, answer: Answer) -> ProbeOutput {
    let uid = format!("u{}", pod.rsplit('-').next().unwrap());
    ProbeOutput {
        obstacle: None,
        namespace: "shop".into(),
        pod: pod.into(),
        pod_uid: uid.as_str().into(),
        id: id.to_owned(),
        answer,
    }
}

fn successful_answer(text: &str) -> Answer {
    Answer::Ended {
        exit_code: 0,
        stdout: text.to_owned(),
        stderr: String::new(),
    }
}

/// A Cassandra ring in which only these pods responded.
fn cassandra(scene: &str, responding: &[&str]) -> Snapshot {
    let mut snapshot = set("ca", "cassandra:5.0.6");
    for pod in responding {
        let text = recorded(&format!("cassandra/5.0.6/{scene}-{pod}.txt"));
        for part in text.split("== ").skip(1) {
            let (id, text) = part.split_once('\n').unwrap();
            snapshot
                .probes
                .push(output(pod, id, successful_answer(text)));
        }
    }
    add_probe_timeouts(
        snapshot,
        responding,
        &["cassandra-status", "cassandra-info"],
    )
}

/// An OpenSearch cluster in which only these pods responded.
fn opensearch(scene: &str, responding: &[&str]) -> Snapshot {
    let mut snapshot = set("os", "opensearchproject/opensearch:2.19.1");
    for pod in responding {
        let text = recorded(&format!(
            "elasticsearch/opensearch-2.19.1/{scene}-{pod}.txt"
        ));
        snapshot
            .probes
            .push(output(pod, "elasticsearch", successful_answer(&text)));
    }
    add_probe_timeouts(snapshot, responding, &["elasticsearch"])
}

fn add_probe_timeouts(mut snapshot: Snapshot, responding: &[&str], ids: &[&str]) -> Snapshot {
    let pods: Vec<String> = snapshot
        .pods
        .iter()
        .map(|pod| pod.meta.name.clone())
        .collect();
    for pod in pods
        .iter()
        .filter(|pod| !responding.contains(&pod.as_str()))
    {
        let failed = || Answer::Failed("no response within 5s".to_owned());
        snapshot
            .probes
            .extend(ids.iter().map(|id| output(pod, id, failed())));
    }
    snapshot
}

fn render(snapshot: &Snapshot, layout: Layout) -> String {
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    };
    let reports = analyze(snapshot, &criteria);
    status::render(&reports, layout, &AT_80)
}

fn screen(snapshot: &Snapshot) -> String {
    render(snapshot, Layout::default())
}

#[test]
fn a_healthy_ring() {
    insta::assert_snapshot!(screen(&cassandra("healthy", &["ca-1", "ca-2", "ca-3"])), @"
    statefulset/ca in shop: healthy, 3/3 ready
      safe to stop: ca-1..ca-3, one at a time
      engine    Cassandra 5.0.6 (image cassandra:5.0.6), cluster t, 3 of 3 nodes UN
                in datacenter1
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/ca: 3/3 names resolve
      sessions  0 open, 0 active
      rollout   complete; pdb/ca allows 1 disruption
      unchecked whether the data is on a PVC, whether it has ever started empty

    POD    READY   ROLE   SHARE               SESSIONS   PVC         SAFE
    ca-1   yes     UN     95.71 KiB, 100.0%   0 (0)      data-ca-1   yes
    ca-2   yes     UN     80.04 KiB, 100.0%   0 (0)      data-ca-2   yes
    ca-3   yes     UN     30.89 KiB, 100.0%   0 (0)      data-ca-3   yes
    ");
}

#[test]
fn a_ring_during_a_decommission() {
    insta::assert_snapshot!(screen(&cassandra("leaving", &["ca-1", "ca-3"])), @"
    statefulset/ca in shop: 3/3 ready; pod/ca-2 has an unknown role
      engine    Cassandra 5.0.6 (image cassandra:5.0.6), cluster t, 2 of 3 nodes UN
                in datacenter1
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/ca: 3/3 names resolve
      sessions  unknown: not reported by ca-2
      rollout   complete; pdb/ca allows 1 disruption
      pods      unknown which pods are safe to stop: cluster role unknown (no
                response within 5s)

    POD    READY   ROLE   SHARE       SESSIONS   PVC         SAFE
    ca-1   yes     UN     25.35 MiB   4          data-ca-1   no (1,2,3)
    ca-2   yes     UN     23.37 MiB   unknown    data-ca-2   unknown (4)
    ca-3   yes     UL     29.89 MiB   4          data-ca-3   no (1,2,3)

    (1) ca-3 (UL) is joining, leaving or moving
    (2) keyspace k1 would lose quorum: 0 of 1 replica would remain
    (3) keyspaces k2 and shop would lose quorum: 1 of 2 replicas would remain
    (4) cluster role unknown (no response within 5s)

    NOTE  pod/ca-3 is leaving the ring (UL), 40% streamed
          do not add or remove nodes, and run no cleanup, until it finishes

    WARNING  pod/ca-2 has an unknown role: no response within 5s
             - find the reason in the log of the database
               kubectl logs ca-2 -c main -n shop --tail 50
             - if it is only slow, use a longer `--probe-timeout`

    WARNING  keyspace k1 of statefulset/ca has replication factor 1
             rows are unavailable while their node is down, and lost if its volume
             is lost
             - add replicas, unless the data can be created again
    ");
}

#[test]
fn a_ring_after_a_decommission() {
    insta::assert_snapshot!(screen(&cassandra("left", &["ca-1", "ca-2", "ca-3"])), @"
    statefulset/ca in shop: 3/3 ready; pod/ca-3 is decommissioned
      engine    Cassandra 5.0.6 (image cassandra:5.0.6), cluster t, 2 of 2 nodes UN
                in datacenter1
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/ca: 3/3 names resolve
      sessions  9 open
      rollout   complete; pdb/ca allows 1 disruption
      pods      safe to stop: ca-3

    POD    READY   ROLE             SHARE       SESSIONS   PVC         SAFE
    ca-1   yes     UN               39.23 MiB   3          data-ca-1   no (1,2)
    ca-2   yes     UN               23.37 MiB   3          data-ca-2   no (1,2)
    ca-3   yes     decommissioned   -           3          data-ca-3   yes

    (1) keyspace k1 would lose quorum: 0 of 1 replica would remain
    (2) keyspaces k2 and shop would lose quorum: 1 of 2 replicas would remain

    WARNING  pod/ca-3 is decommissioned: it runs but is not in the ring
             it does not start again on the same volume; it can rejoin only with an
             empty one
             - find the reason in the log of the database
               kubectl logs ca-3 -c main -n shop --tail 50

    WARNING  keyspace k1 of statefulset/ca has replication factor 1
             rows are unavailable while their node is down, and lost if its volume
             is lost
             - add replicas, unless the data can be created again
    ");
}

#[test]
fn a_healthy_cluster_of_nodes_with_roles() {
    let snapshot = opensearch("healthy", &["os-1", "os-2", "os-3"]);
    insta::assert_snapshot!(screen(&snapshot), @"
    statefulset/os in shop: healthy, 3/3 ready
      safe to stop: os-1..os-3, one at a time
      engine    OpenSearch 2.19.1 (image opensearch:2.19.1), cluster t green,
                elected cluster manager os-1, 3 nodes, 12 shards
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/os: 3/3 names resolve
      sessions  0 open, 0 active
      rollout   complete; pdb/os allows 1 disruption
      unchecked whether the data is on a PVC, whether it has ever started empty,
                members outside these pods

    POD    READY   ROLE    SHARE      SESSIONS   PVC         SAFE
    os-1   yes     dimr*   4 shards   0 (0)      data-os-1   yes
    os-2   yes     dimr    4 shards   0 (0)      data-os-2   yes
    os-3   yes     dimr    4 shards   0 (0)      data-os-3   yes
    ");
    insta::assert_snapshot!(render(&snapshot, WIDE), @"
    statefulset/os in shop: healthy, 3/3 ready
      safe to stop: os-1..os-3, one at a time
      engine    OpenSearch 2.19.1 (image opensearch:2.19.1), cluster t green,
                elected cluster manager os-1, 3 nodes, 12 shards
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/os: 3/3 names resolve
      sessions  0 open, 0 active
      rollout   complete; pdb/os allows 1 disruption
      unchecked whether the data is on a PVC, whether it has ever started empty,
                members outside these pods

    POD    READY   ROLE    SHARE      SESSIONS   PVC         IP           DNS                RESTARTS   SAFE
    os-1   yes     dimr*   4 shards   0 (0)      data-os-1   127.0.0.21   os-1.os.shop.svc   0          yes
    os-2   yes     dimr    4 shards   0 (0)      data-os-2   127.0.0.22   os-2.os.shop.svc   0          yes
    os-3   yes     dimr    4 shards   0 (0)      data-os-3   127.0.0.23   os-3.os.shop.svc   0          yes
    ");
}

#[test]
fn a_cluster_with_relocating_shards() {
    insta::assert_snapshot!(screen(&opensearch("draining", &["os-1", "os-3"])), @"
    statefulset/os in shop: 3/3 ready; excludes os-3 from shard allocation
      (transient cluster.routing.allocation.exclude._name)
      engine    OpenSearch 2.19.1 (image opensearch:2.19.1), cluster t green,
                elected cluster manager os-1, 3 nodes, 12 shards
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/os: 3/3 names resolve
      sessions  unknown: not reported by os-2
      rollout   complete; pdb/os allows 1 disruption
      pods      unknown which pods are safe to stop: cluster role unknown (no
                response within 5s)

    POD   READY  ROLE     SHARE                   SESSIONS  PVC        SAFE
    os-1  yes    dimr*    4 shards                0 (0)     data-os-1  no (1)
    os-2  yes    unknown  4 shards                unknown   data-os-2  unknown (2)
    os-3  yes    dimr     4 shards, 2 relocating  0 (0)     data-os-3  no (1)

    (1) 2 shards are relocating to other nodes
    (2) cluster role unknown (no response within 5s)

    WARNING  statefulset/os excludes os-3 from shard allocation (transient
             cluster.routing.allocation.exclude._name)
             expected during maintenance; if forgotten, nodes stay empty and missing
             copies are not rebuilt
             - reset the setting when the maintenance is over

    WARNING  pod/os-2 has an unknown role: no response within 5s
             - find the reason in the log of the database
               kubectl logs os-2 -c main -n shop --tail 50
             - if it is only slow, use a longer `--probe-timeout`
    ");
}

#[test]
fn a_cluster_with_a_node_down() {
    insta::assert_snapshot!(screen(&opensearch("one-down", &["os-1", "os-2"])), @"
    statefulset/os in shop: 3/3 ready; cluster health of statefulset/os is yellow
      engine    OpenSearch 2.19.1 (image opensearch:2.19.1), cluster t yellow,
                elected cluster manager os-1, 2 nodes, 8 shards
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/os: 3/3 names resolve
      sessions  unknown: not reported by os-3
      rollout   complete; pdb/os allows 1 disruption
      pods      unknown which pods are safe to stop: cluster role unknown (no
                response within 5s)

    POD    READY   ROLE      SHARE      SESSIONS   PVC         SAFE
    os-1   yes     dimr*     4 shards   0 (0)      data-os-1   no (1,2,3)
    os-2   yes     dimr      4 shards   0 (0)      data-os-2   no (1,3,4)
    os-3   yes     unknown   -          unknown    data-os-3   unknown (5)

    (1) cluster health is yellow: 4 shards unassigned
    (2) shard idx[1] would have no available copy
    (3) 1 of 3 voters would remain; a quorum needs 2
    (4) shard idx[2] would have no available copy
    (5) cluster role unknown (no response within 5s)

    WARNING  cluster health of statefulset/os is yellow: 4 of 12 shards unassigned,
             0 initializing
             shards have fewer copies than configured: losing another node can lose
             data
             - `GET _cluster/allocation/explain` shows the reason
             - after correcting it, run `POST _cluster/reroute?retry_failed=true`;
               allocating an empty or stale primary loses data

    WARNING  pod/os-3 has an unknown role: no response within 5s
             - find the reason in the log of the database
               kubectl logs os-3 -c main -n shop --tail 50
             - if it is only slow, use a longer `--probe-timeout`
    ");
}

#[test]
fn a_cluster_without_a_quorum() {
    insta::assert_snapshot!(screen(&opensearch("no-quorum", &["os-1"])), @"
    statefulset/os in shop: 3/3 ready; NO LEADER
      engine    OpenSearch 2.19.1 (image opensearch:2.19.1), roles unknown: not
                reported by os-2 and os-3, cluster t
      storage   unknown whether volumes are pinned to nodes: no ordinal has a
                volume; PVCs kept on scale-down and deletion
      network   ordinals 1-3, service/os: 3/3 names resolve
      rollout   complete; pdb/os allows 1 disruption
      pods      unknown which pods are safe to stop: cluster role unknown (no
                response within 5s)

    POD    READY   ROLE        SESSIONS   PVC         SAFE
    os-1   yes     no master   0 (0)      data-os-1   no (1)
    os-2   yes     unknown     unknown    data-os-2   unknown (2)
    os-3   yes     unknown     unknown    data-os-3   unknown (2)

    (1) it has no elected master: its data may differ from that of the other nodes
    (2) cluster role unknown (no response within 5s)

    CRITICAL  the only node of statefulset/os that responded has no elected cluster
              manager
              nothing can be written without a quorum of voting nodes
              - bring back a majority of the voting members, and check the network
                between them; do not delete their PVCs

    WARNING   pods os-2 and os-3 have an unknown role: no response within 5s
              - find the reason in the log of the database
                kubectl logs os-2 -c main -n shop --tail 50
              - if it is only slow, use a longer `--probe-timeout`
    ");
}

#[test]
fn the_list_reports_no_missing_primary_for_peer_clusters() {
    let criteria = Criteria {
        max_lag_bytes: DEFAULT_MAX_LAG_BYTES,
        engine: None,
    };
    let snapshot = opensearch("healthy", &["os-1", "os-2", "os-3"]);
    let lines: Vec<_> = analyze(&snapshot, &criteria)
        .iter()
        .map(list::Line::of)
        .collect();
    let text = list::render(&lines, list::Namespaces::Hidden, Layout::default(), &AT_80);
    assert!(text.contains("any") && !text.contains("NONE"), "{text}");
}
