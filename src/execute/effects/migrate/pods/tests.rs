use super::*;
use crate::execute::effects::migrate::sub_path_note;
use crate::plan::{ObjectRef, RelocatedClaim, RelocationNode};

fn relocation() -> Relocation {
    let object_ref = |name: &str| ObjectRef {
        name: name.to_owned(),
        uid: format!("{name}-uid").into(),
    };
    let node = |name: &str| RelocationNode {
        node: object_ref(name),
        architecture: "amd64".to_owned(),
    };
    Relocation {
        is_unpinned: false,
        is_on_network: false,
        sources: Vec::new(),
        may_have_diverged: false,
        was_fenced: false,
        is_absent: false,
        member: "db-2".into(),
        source: node("n1"),
        target: node("n2"),
        container: "postgres".into(),
        image: None,
        spare_images: Vec::new(),
        claims: vec![RelocatedClaim {
            new: None,
            template: "data".to_owned(),
            claim: object_ref("data-db-2"),
            volume: object_ref("pv-1"),
            policy: "Delete".to_owned(),
            bytes: 1 << 30,
        }],
        is_offline: false,
        bytes_per_second: None,
        verify_all: false,
        empty: false,
    }
}

fn build_manifest(template: &Value, side: Side) -> Value {
    build_for_pod(template, None, Relabelling::Harmless, side)
}

fn build_for_pod(
    template: &Value,
    member: Option<&Value>,
    relabelling: Relabelling,
    side: Side,
) -> Value {
    let set =
        &json!({"metadata": {"name": "db", "uid": "u"}, "spec": {"template": {"spec": template}}});
    let run = &RunId("20261121-093015-001".to_owned());
    Blueprint {
        origin: Origin {
            set,
            admitted: member,
        },
        relocation: &relocation(),
        run,
        relabelling,
    }
    .manifest(side, &PodLabeller::default())
    .expect("a pod")
}

#[test]
fn the_writer_needs_the_resources_and_host_ports_of_all_containers_of_the_member() {
    let cpu = |cpu: &str| json!({"requests": {"cpu": cpu}});
    let template = json!({
        "containers": [{"name": "postgres", "image": "postgres:17"}],
        "affinity": {
            "podAntiAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": [{"labelSelector": {}}],
            },
        },
    });
    let ports = json!([{"containerPort": 5432, "hostPort": 5432}, {"containerPort": 80}]);
    let member = json!({
        "spec": {
            "containers": [
                {"name": "exporter", "resources": cpu("1")},
                {"name": "postgres", "ports": ports},
                {"name": "logs"},
            ],
            "initContainers": [
                {"name": "restore", "resources": cpu("3")},
                {"name": "proxy", "restartPolicy": "Always", "resources": cpu("2")},
            ],
        },
    });
    let spec = &build_for_pod(
        &template,
        Some(&member),
        Relabelling::Harmless,
        Side::Writer,
    )["spec"];
    let text = |object: &Value, path| {
        object
            .pointer(path)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    let requests = |kind: &str| -> Vec<String> {
        elements(&spec[kind])
            .map(|one| {
                format!(
                    "{} {}",
                    text(one, "/name"),
                    text(one, "/resources/requests/cpu")
                )
            })
            .collect()
    };
    assert_eq!(
        requests("containers"),
        ["postgres ", "exporter 1", "proxy 2"]
    );
    assert_eq!(requests("initContainers"), ["restore 3"]);
    assert_eq!(
        spec["containers"][0]["ports"],
        json!([{"containerPort": 5432, "hostPort": 5432}])
    );
    let term =
        &spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(
        term["labelSelector"]["matchExpressions"][0]["values"],
        json!(["db-2"])
    );
}

#[test]
fn the_reader_does_not_cause_another_selinux_label() {
    let template = json!({"containers": [{"name": "postgres", "image": "postgres:17"}]});
    for (context, level, is_read_only) in [
        (
            "system_u:system_r:container_t:s0:c12,c34\0",
            json!("s0:c12,c34"),
            false,
        ),
        ("cri-containerd.apparmor.d (enforce)\n", Value::Null, false),
        ("system_u:system_r:spc_t:s0-s0:c0.c1023", Value::Null, true),
    ] {
        let spec = &build_for_pod(
            &template,
            None,
            Relabelling::of_context(context),
            Side::Reader,
        )["spec"];
        assert_eq!(
            spec["securityContext"]["seLinuxOptions"]["level"], level,
            "{context}"
        );
        assert_eq!(
            spec["volumes"][0]["persistentVolumeClaim"]["readOnly"], is_read_only,
            "{context}"
        );
    }
}

#[test]
fn the_writer_has_the_scheduling_rules_of_the_member_and_one_possible_node() {
    let template = json!({
        "nodeSelector": {"disk": "ssd"},
        "affinity": {
            "nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": {
                    "nodeSelectorTerms": [{
                        "matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}],
                    }],
                },
            },
        },
        "containers": [{
            "name": "postgres",
            "image": "postgres:17",
            "resources": {"requests": {"cpu": "2"}},
        }],
    });
    let spec = &build_manifest(&template, Side::Writer)["spec"];
    assert_eq!(spec["nodeSelector"], json!({"disk": "ssd"}));
    let terms = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let term = &terms["nodeSelectorTerms"][0];
    assert_eq!(term["matchExpressions"][0]["key"], "zone");
    assert_eq!(
        term["matchFields"],
        json!([{"key": "metadata.name", "operator": "In", "values": ["n2"]}])
    );
    assert_eq!(
        spec["containers"][0]["resources"],
        json!({"requests": {"cpu": "2"}})
    );
    assert_eq!(
        spec["volumes"][0]["persistentVolumeClaim"]["claimName"],
        relocation().claims[0].copy_claim_name()
    );
    assert!(
        spec.get("nodeName").is_none(),
        "the scheduler must choose the node"
    );
}

#[test]
fn copy_pods_have_no_privileges_of_the_pod_template() {
    for side in [Side::Reader, Side::Writer] {
        pod_template::assert_unprivileged(&build_manifest(
            &pod_template::privileged_template(),
            side,
        ));
    }
}

#[test]
fn the_reader_does_not_change_the_volume_of_the_member() {
    let template = json!({
        "securityContext": {"fsGroup": 999, "runAsUser": 999},
        "containers": [{"name": "postgres", "image": "postgres:17"}],
    });
    let pod = build_manifest(&template, Side::Reader);
    let spec = &pod["spec"];
    assert_eq!(
        spec["securityContext"],
        json!({"runAsUser": 999}),
        "fsGroup would change the group of every file"
    );
    assert_eq!(
        spec["containers"][0]["volumeMounts"][0]["readOnly"],
        json!(true)
    );
    assert_eq!(
        (
            &spec["nodeName"],
            &spec["containers"][0]["securityContext"]["runAsUser"]
        ),
        (&json!("n1"), &json!(0))
    );
}

#[test]
fn the_copy_runs_as_the_user_of_the_member_if_root_is_not_allowed() {
    let template = json!({
        "securityContext": {"fsGroup": 999, "runAsUser": 999, "runAsNonRoot": true},
        "containers": [{"name": "postgres", "image": "postgres:17"}],
    });
    let reader = &build_manifest(&template, Side::Reader)["spec"]["securityContext"];
    assert_eq!(
        (&reader["fsGroup"], &reader["supplementalGroups"]),
        (&Value::Null, &json!([999]))
    );
    let spec = &build_manifest(&template, Side::Writer)["spec"];
    assert_eq!(
        spec["securityContext"]["fsGroup"],
        json!(999),
        "without it the new volume is not writable"
    );
    assert_eq!(spec["containers"][0]["securityContext"], json!({}));
}

#[test]
fn copy_pods_mount_volumes_as_the_member_does() {
    let template = json!({
        "hostUsers": false,
        "securityContext": {"seLinuxChangePolicy": "Recursive"},
        "containers": [{"name": "postgres", "image": "postgres:17"}],
    });
    for side in [Side::Reader, Side::Writer] {
        let spec = &build_manifest(&template, side)["spec"];
        assert_eq!(spec["hostUsers"], false);
        assert_eq!(spec["securityContext"], template["securityContext"]);
    }
}

#[test]
fn the_copy_runs_as_the_user_that_admission_has_given_to_the_member() {
    let template = json!({"containers": [{"name": "postgres", "image": "postgres:17"}]});
    let context = json!({"runAsUser": 1_000_680_000, "runAsNonRoot": true});
    let member =
        json!({"spec": {"containers": [{"name": "postgres", "securityContext": context}]}});
    for side in [Side::Reader, Side::Writer] {
        let pod = build_for_pod(&template, Some(&member), Relabelling::Harmless, side);
        assert_eq!(pod["spec"]["containers"][0]["securityContext"], context);
    }
}

#[test]
fn a_new_owner_is_announced_only_for_a_sub_path_that_is_copied_without_root() {
    for (is_non_root, mount, has_note) in [
        (true, json!({"name": "data", "subPath": "db"}), true),
        (false, json!({"name": "data", "subPath": "db"}), false),
        (true, json!({"name": "conf", "subPath": "db"}), false),
        (true, json!({"name": "data"}), false),
    ] {
        let pod = json!({
            "spec": {
                "securityContext": {"runAsNonRoot": is_non_root},
                "containers": [{"name": "postgres", "volumeMounts": [mount]}],
            },
        });
        assert_eq!(
            sub_path_note(&pod, &relocation()).is_some(),
            has_note,
            "{pod}"
        );
    }
}

#[test]
fn the_copy_runs_as_root_if_an_admitted_init_container_writes_to_the_volume_as_root() {
    let spec = |mounted: &str| {
        json!({
            "securityContext": {"runAsNonRoot": true, "runAsUser": 472},
            "initContainers": [{
                "name": "chown",
                "securityContext": {"runAsNonRoot": false, "runAsUser": 0},
                "volumeMounts": [{"name": mounted}],
            }],
            "containers": [{"name": "postgres", "image": "grafana"}],
            "volumes": [
                {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-2"}},
                {"name": "mesh", "emptyDir": {}},
            ],
        })
    };
    let context = |mounted, is_admitted: bool| {
        let pod = json!({"spec": spec(mounted)});
        let admitted = is_admitted.then_some(&pod);
        let writer = build_for_pod(
            &spec(mounted),
            admitted,
            Relabelling::Harmless,
            Side::Writer,
        );
        let context = &writer["spec"]["containers"][0]["securityContext"];
        json!([context["runAsUser"], context["runAsNonRoot"]])
    };
    assert_eq!(context("data", true), json!([0, false]));
    assert_eq!(context("data", false), json!([null, null]));
    assert_eq!(context("mesh", true), json!([null, null]));
}
