//! A copy of a manifest keeps the name of the PVC, so two servers of Redis save to one file.

use serde_json::json;

use crate::support::{Namespace, codes, finding, proves};

fn start(namespace: &Namespace, name: &str) {
    let labels = json!({"app": name});
    let set = json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "serviceName": name,
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "containers": [{
                        "name": "redis",
                        "image": "docker.io/library/redis:7",
                        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                    }],
                    "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "store"}}],
                },
            },
        },
    });
    namespace.start(&set.to_string(), name, 1);
}

#[test]
fn two_statefulsets_that_save_to_one_file_are_critical_and_can_be_dumped() {
    let namespace = Namespace::new("one-file");
    let claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "store"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "local-path",
            "resources": {"requests": {"storage": "100Mi"}},
        },
    });
    namespace.apply(&claim.to_string());
    for name in ["blue", "green"] {
        start(&namespace, name);
    }
    let redis = |pod, words: &[&str]| namespace.exec(pod, &[&["redis-cli"], words].concat()).ok();

    let report = namespace.until_found("blue", "data-directory-shared");
    redis("blue-0", &["SET", "only-in-blue", "1"]);
    redis("green-0", &["SET", "only-in-green", "1"]);
    let found = finding(&report, "data-directory-shared");
    assert_eq!(found["severity"], "critical");
    assert_eq!(
        namespace.stateful(&["status", "--check", "--probe"]).code,
        8
    );

    let dump = found["options"][0]["command"].as_str().expect("a command");
    let keys = namespace.type_line(&format!("{dump} && grep -ao 'only-in-[a-z]*' *.rdb"));
    assert!(
        keys.contains("only-in-blue") && keys.contains("only-in-green"),
        "{keys}"
    );
    proves("the printed line saves the keys of both servers");

    let arguments = r#"[{"op": "add", "path": "/spec/template/spec/containers/0/args",
        "value": ["--dbfilename", "green.rdb"]}]"#;
    namespace
        .kubectl(&["patch", "statefulset/green", "--type=json", "-p", arguments])
        .ok();
    namespace.until("green", "a server with its own file", |report| {
        report["head"]["primaries"]["value"] == json!(["green-0"])
            && !codes(report).contains(&"data-directory-shared")
    });
    assert!(!codes(&namespace.report("blue", &[])).contains(&"data-directory-shared"));
    proves("with another file name, the same PVC is no problem");
}
