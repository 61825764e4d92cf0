use serde_json::json;

use super::*;
use crate::model;

fn read(object: Value) -> Snapshot {
    let mut snapshot = Snapshot::default();
    read_any(object, &mut snapshot)
        .expect("a kind we know")
        .expect("well-formed");
    snapshot
}

#[test]
fn values_of_environment_variables_are_not_decoded() {
    let snapshot = read(json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": "db-0",
            "namespace": "shop",
            "uid": "u0",
            "creationTimestamp": "2026-05-01T10:00:00Z",
            "labels": null,
            "annotations": {"note": "is not read"},
            "ownerReferences": [{
                "apiVersion": "apps/v1",
                "kind": "StatefulSet",
                "name": "db",
                "uid": "s",
                "controller": true,
            }],
        },
        "spec": {
            "nodeName": "node-1",
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}},
                {"name": "tmp", "emptyDir": {}},
            ],
            "containers": [{
                "name": "pg",
                "image": "r.example:5000/x/postgres:15@sha256:00",
                "ports": [{"containerPort": 5432}],
                "env": [{"name": "POSTGRES_PASSWORD", "value": "hunter2"}],
                "readinessProbe": {"exec": {"command": ["true"]}},
            }],
        },
        "status": {
            "phase": "Running",
            "podIP": "10.0.0.1",
            "conditions": [{
                "type": "Ready",
                "status": "True",
                "lastTransitionTime": "2026-05-01T10:00:09Z",
            }],
            "containerStatuses": [{
                "name": "pg",
                "ready": true,
                "restartCount": 2,
                "state": {"running": {"startedAt": "2026-05-01T10:00:05Z"}},
                "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
            }],
        },
    }));
    let pod = &snapshot.pods[0];
    assert!(pod.is_ready());
    assert_eq!(pod.restarts(), 2);
    assert_eq!(pod.claims, [("data".to_owned(), "data-db-0".into())]);
    assert_eq!(pod.containers[0].image_base(), "postgres");
    assert_eq!(pod.containers[0].image_tag(), Some("15"));
    assert_eq!(
        pod.container_states[0]
            .last_end
            .as_ref()
            .map(|end| end.exit_code),
        Some(137)
    );
    assert!(pod.meta.annotations.is_empty());
    assert!(!format!("{pod:?}").contains("hunter2"));
}

#[test]
fn a_statefulset_is_decoded_with_ordinals_partition_and_retention() {
    let snapshot = read(json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {
            "name": "db",
            "namespace": "shop",
            "generation": 3,
            "annotations": {meta::LAST_APPLIED: "{password}", "keep": "this"},
        },
        "spec": {
            "replicas": 0,
            "ordinals": {"start": 5},
            "podManagementPolicy": "Parallel",
            "serviceName": "db",
            "updateStrategy": {
                "type": "RollingUpdate",
                "rollingUpdate": {"partition": 6, "maxUnavailable": "25%"},
            },
            "persistentVolumeClaimRetentionPolicy": {
                "whenDeleted": "Retain",
                "whenScaled": "Delete",
            },
            "volumeClaimTemplates": [{
                "metadata": {"name": "data"},
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "storageClassName": "fast",
                    "resources": {"requests": {"storage": "20Gi"}},
                },
            }],
        },
        "status": {"observedGeneration": 3, "updateRevision": "db-2"},
    }));
    let set = &snapshot.workloads[0];
    assert_eq!(set.meta.annotations.keys().collect::<Vec<_>>(), ["keep"]);
    assert_eq!(set.ordinals(), 5..5);
    assert_eq!(
        set.update,
        model::UpdateStrategy::RollingUpdate {
            partition: 6,
            max_unavailable: Some("25%".into())
        }
    );
    assert_eq!(set.when_scaled, model::ClaimPolicy::Delete);
    assert_eq!(set.claim_templates[0].size_bytes, Some(20 << 30));
    assert_eq!(set.ordinal_of("db-07"), None);
    assert_eq!(set.ordinal_of("db-7"), Some(7));
}

#[test]
fn kinds_with_the_same_name_in_other_groups_are_ignored() {
    let mut snapshot = Snapshot::default();
    let service = json!({
        "apiVersion": "serving.knative.dev/v1",
        "kind": "Service",
        "metadata": {"name": "x"},
    });
    assert_eq!(read_any(service, &mut snapshot), None);
    assert!(snapshot.services.is_empty());
}

#[test]
fn a_field_of_a_wrong_type_is_an_error_and_not_a_default() {
    let mut snapshot = Snapshot::default();
    let set =
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": "three"}});
    assert!(matches!(
        read_any(set, &mut snapshot),
        Some(Err(Malformed::Field(_)))
    ));
    assert!(snapshot.workloads.is_empty());
}

/// Adds the envelope of an API server to a message.
fn page(items: &[Vec<u8>], continue_token: &str) -> Bytes {
    let list = List {
        metadata: Some(ListMeta {
            continue_token: continue_token.to_owned(),
        }),
        items: items.iter().cloned().map(Bytes::from).collect(),
    };
    let envelope = Envelope {
        raw: list.encode_to_vec().into(),
    };
    [MAGIC, &envelope.encode_to_vec()].concat().into()
}

#[test]
fn an_invalid_item_of_a_page_does_not_affect_the_others_but_makes_the_list_incomplete() {
    let mut good = Vec::new();
    prost::encoding::string::encode(1, &"db-0".to_owned(), &mut good);
    let mut pod = Vec::new();
    prost::encoding::bytes::encode(1, &good, &mut pod);
    let mut snapshot = Snapshot::default();
    let (items, continue_token) =
        open_protobuf_page(page(&[vec![0x0a, 0xff], pod], "more")).unwrap();
    let bad: Vec<_> = items
        .into_iter()
        .filter_map(|item| read_protobuf::<Pod>(item, &mut snapshot).err())
        .collect();
    assert_eq!((continue_token.as_deref(), bad.len()), (Some("more"), 1));
    assert_eq!(snapshot.pods[0].meta.name, "db-0");
    assert_eq!(
        snapshot.pod(&"another".into()).value(),
        None,
        "it may be the invalid one"
    );
}

#[test]
fn a_truncated_page_is_an_error_or_has_fewer_objects_and_never_panics() {
    let mut good = Vec::new();
    prost::encoding::string::encode(1, &"db-0".to_owned(), &mut good);
    let mut pod = Vec::new();
    prost::encoding::bytes::encode(1, &good, &mut pod);
    let whole = page(&[pod.clone(), pod], "");
    for end in 0..whole.len() {
        let mut snapshot = Snapshot::default();
        for item in open_protobuf_page(whole.slice(..end)).map_or_default(|(items, _)| items) {
            let _ = read_protobuf::<Pod>(item, &mut snapshot);
        }
        assert!(snapshot.pods.len() <= 2, "cut at {end}");
    }
}

/// A protobuf message with these fields, all of them bytes.
fn message(fields: &[(u32, &[u8])]) -> Vec<u8> {
    let mut raw = Vec::new();
    for (tag, content) in fields {
        prost::encoding::bytes::encode(*tag, &content.to_vec(), &mut raw);
    }
    raw
}

#[test]
fn volume_attachments_are_the_same_in_protobuf_and_json() {
    let from_json = read(json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "metadata": {"name": "csi-1"},
        "spec": {
            "attacher": "disk.example.com",
            "nodeName": "node-3",
            "source": {"persistentVolumeName": "pv-2"},
        },
        "status": {
            "attached": true,
            "attachError": {"time": null, "message": "of yesterday"},
            "detachError": {"message": "busy"},
        },
    }));
    let mut attached = Vec::new();
    prost::encoding::bool::encode(1, &true, &mut attached);
    let problems = message(&[
        (3, &message(&[(2, b"of yesterday")])),
        (4, &message(&[(2, b"busy")])),
    ]);
    let source = message(&[(1, b"pv-2")]);
    let spec = message(&[(1, b"disk.example.com"), (2, &source), (3, b"node-3")]);
    let raw = message(&[
        (1, &message(&[(1, b"csi-1")])),
        (2, &spec),
        (3, &[attached, problems].concat()),
    ]);
    let mut snapshot = Snapshot::default();
    read_protobuf::<VolumeAttachment>(raw.into(), &mut snapshot).expect("well-formed");
    let expected = model::Attachment {
        meta: model::Meta {
            name: "csi-1".to_owned(),
            ..model::Meta::default()
        },
        driver: "disk.example.com".to_owned(),
        node: "node-3".into(),
        volume: Some("pv-2".into()),
        attached: true,
        problem: Some("busy".into()),
    };
    assert_eq!(snapshot.attachments, [expected]);
    assert_eq!(snapshot.attachments, from_json.attachments);

    let inline = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "VolumeAttachment",
        "spec": {
            "attacher": "disk.example.com",
            "nodeName": "node-3",
            "source": {"inlineVolumeSpec": {}},
        },
    });
    let [inline] = &read(inline).attachments[..] else {
        panic!("one attachment")
    };
    assert_eq!(
        (&inline.volume, inline.attached, &inline.problem),
        (&None, false, &None)
    );
}

#[test]
fn csi_nodes_are_the_same_in_protobuf_and_json() {
    let from_json = read(json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": "node-3"},
        "spec": {
            "drivers": [
                {
                    "name": "disk.example.com",
                    "nodeID": "i-1",
                    "topologyKeys": ["zone"],
                    "allocatable": {"count": 25},
                },
                {"name": "files.example.com", "nodeID": "i-1", "topologyKeys": null},
            ],
        },
    }));
    let mut count = Vec::new();
    prost::encoding::int32::encode(1, &25, &mut count);
    let disk = message(&[
        (1, b"disk.example.com"),
        (2, b"i-1"),
        (3, b"zone"),
        (4, &count),
    ]);
    let files = message(&[(1, b"files.example.com"), (2, b"i-1")]);
    let raw = message(&[
        (1, &message(&[(1, b"node-3")])),
        (2, &message(&[(1, &disk), (1, &files)])),
    ]);
    let mut snapshot = Snapshot::default();
    read_protobuf::<CsiNode>(raw.into(), &mut snapshot).expect("well-formed");
    let [node] = &snapshot.csi_nodes[..] else {
        panic!("one node")
    };
    let limits: Vec<_> = node
        .drivers
        .iter()
        .map(|driver| (driver.name.as_str(), driver.limit))
        .collect();
    assert_eq!(
        limits,
        [("disk.example.com", Some(25)), ("files.example.com", None)]
    );
    assert_eq!(snapshot.csi_nodes, from_json.csi_nodes);
}

#[test]
fn tolerations_and_affinities_are_the_same_in_protobuf_and_json() {
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let own = json!({"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "zone"});
    let of_others = json!({"labelSelector": {}, "topologyKey": "zone", "namespaces": ["other"]});
    let by_revision = json!({
        "labelSelector": {},
        "topologyKey": "zone",
        "matchLabelKeys": ["pod-template-hash"],
    });
    let from_json = read(json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "spec": {
            "template": {
                "spec": {
                    "nodeSelector": {"disk": "ssd"},
                    "affinity": {
                        "nodeAffinity": {
                            required: {
                                "nodeSelectorTerms": [{
                                    "matchExpressions": [{
                                        "key": "zone",
                                        "operator": "In",
                                        "values": ["a"],
                                    }],
                                }],
                            },
                        },
                        "podAntiAffinity": {required: [own, of_others, by_revision]},
                    },
                    "tolerations": [{
                        "key": "dedicated",
                        "operator": "Equal",
                        "value": "db",
                        "effect": "NoSchedule",
                    }],
                },
            },
        },
    }));
    let expression = message(&[(1, b"zone"), (2, b"In"), (3, b"a")]);
    let node_affinity = message(&[(1, &message(&[(1, &message(&[(1, &expression)]))]))]);
    let labels = message(&[(1, &message(&[(1, b"app"), (2, b"db")]))]);
    let anti_affinity_terms = message(&[
        (1, &message(&[(1, &labels), (3, b"zone")])),
        (1, &message(&[(1, b""), (2, b"other"), (3, b"zone")])),
        (
            1,
            &message(&[(1, b""), (3, b"zone"), (5, b"pod-template-hash")]),
        ),
    ]);
    let spec = message(&[
        (7, &message(&[(1, b"disk"), (2, b"ssd")])),
        (
            18,
            &message(&[(1, &node_affinity), (3, &anti_affinity_terms)]),
        ),
        (
            22,
            &message(&[
                (1, b"dedicated"),
                (2, b"Equal"),
                (3, b"db"),
                (4, b"NoSchedule"),
            ]),
        ),
    ]);
    let mut snapshot = Snapshot::default();
    let raw = message(&[(2, &message(&[(3, &message(&[(2, &spec)]))]))]);
    read_protobuf::<StatefulSet>(raw.into(), &mut snapshot).expect("well-formed");
    let scheduling_rules = &snapshot.workloads[0].template.scheduling;
    assert_eq!(
        scheduling_rules,
        &from_json.workloads[0].template.scheduling
    );
    let dedicated = model::Taint {
        key: "dedicated".into(),
        value: "db".into(),
        effect: "NoSchedule".into(),
    };
    assert!(scheduling_rules.tolerates(&dedicated) && !scheduling_rules.tolerates_cordon());
    let mut node = model::Node::default();
    assert!(!scheduling_rules.selects(&node));
    node.meta.labels = [("disk", "ssd"), ("zone", "a")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    assert!(scheduling_rules.selects(&node));
    let [anti_affinity_terms] = &scheduling_rules.anti_affinity[..] else {
        panic!("what is said of other namespaces is left out: {scheduling_rules:?}")
    };
    assert_eq!(
        (
            anti_affinity_terms.topology.as_str(),
            anti_affinity_terms.from.labels["app"].as_str()
        ),
        ("zone", "db")
    );
}

#[test]
fn the_requests_of_a_template_count_init_containers_and_sidecars() {
    let sidecar = json!({"restartPolicy": "Always", "resources": {"limits": {"cpu": "100m"}}});
    let init = json!({"resources": {"requests": {"cpu": "2", "memory": "1Mi"}}});
    let server = json!({"resources": {"requests": {"cpu": "1", "memory": "1Gi"}}});
    let spec = json!({"initContainers": [sidecar, init], "containers": [server]});

    let template = pod::template(None, serde_json::from_value(spec).unwrap());
    assert_eq!(template.requests.millicores, Some(2100));
    assert_eq!(template.requests.memory_bytes, Some(1 << 30));
}

#[test]
fn an_in_tree_disk_has_the_driver_that_serves_it() {
    let mut snapshot = Snapshot::default();
    let raw = message(&[(2, &message(&[(2, &message(&[(2, b"")]))]))]);
    read_protobuf::<Volume>(raw.into(), &mut snapshot).expect("well-formed");
    let volume = &snapshot.volumes[0];
    assert_eq!(volume.driver(), Some("ebs.csi.aws.com"));
    assert!(volume.driver().is_some());
}
