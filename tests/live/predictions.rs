//! `diff` says what an apply does. The judge is that apply, by kubectl and by Helm.

use serde_json::Value;

use crate::support::{CommandResult, Namespace, eventually, plain_set, proves, run};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// A change by hand, and the replacement of a text in the manifests that follows it.
type Case = (&'static str, &'static str, &'static str);

const CASES: [Case; 9] = [
    ("", "", ""),
    ("", "  replicas: 2\n", ""),
    ("", "replicas: 2", "replicas: 1"),
    ("", "      terminationGracePeriodSeconds: 1\n", ""),
    ("", "storage: 64Mi", "storage: 128Mi"),
    ("", "clusterIP: None", "clusterIP: 10.0.0.99"),
    ("scale statefulset/SET --replicas 3", "", ""),
    ("scale statefulset/SET --replicas 3", "  replicas: 2\n", ""),
    ("set env statefulset/SET DEBUG=yes", "", ""),
];

#[derive(Clone, Copy, Debug)]
enum Tool {
    Kubectl(&'static str),
    /// Its name in `scripts/tool`.
    Helm(&'static str),
}

impl Tool {
    /// Saves a manifest as the only template of a chart, and returns its path.
    fn save(namespace: &Namespace, manifest: &str) -> String {
        let chart = namespace.directory();
        std::fs::create_dir_all(format!("{chart}/templates")).expect("a directory");
        let description = "{apiVersion: v2, name: plain, version: 1.0.0}";
        std::fs::write(format!("{chart}/Chart.yaml"), description).expect("a file");
        let path = format!("{chart}/templates/all.yaml");
        std::fs::write(&path, manifest).expect("a file");
        path
    }

    fn apply(self, namespace: &Namespace, set: &str, manifest: &str) -> CommandResult {
        let path = Self::save(namespace, manifest);
        match self {
            Self::Kubectl(flag) => namespace.kubectl(&["apply", flag, "-f", &path]),
            Self::Helm(helm) => {
                let (chart, name) = (&namespace.directory(), &namespace.name);
                let words = [helm, "upgrade", "--install", set, chart, "-n", name];
                run(&format!("{ROOT}/scripts/tool"), &words)
            }
        }
    }
}

/// The replicas of a StatefulSet, and the revision of its template.
fn state(namespace: &Namespace, set: &str) -> (u32, String) {
    let fields = "{.metadata.generation} {.status.observedGeneration} {.spec.replicas} \
                  {.status.updateRevision}";
    eventually("a current status", || {
        let line = namespace.field(&format!("statefulset/{set}"), fields);
        match line.split(' ').collect::<Vec<_>>()[..] {
            [wanted, observed, replicas, revision] if wanted == observed => {
                Ok((replicas.parse().expect("a number"), revision.to_owned()))
            }
            _ => Err(line),
        }
    })
}

fn predicted_codes(namespace: &Namespace, manifest: &str) -> Vec<String> {
    let file = Tool::save(namespace, manifest);
    let diff = namespace.stateful(&["diff", "-f", &file, "--no-probe", "-o", "json"]);
    let list: Value = serde_json::from_str(&diff.stdout).unwrap_or_else(|_| panic!("{diff:?}"));
    let items = list["items"].as_array().into_iter().flatten();
    let findings = items.flat_map(|item| item["findings"].as_array().into_iter().flatten());
    let codes = findings.filter_map(|finding| finding["code"].as_str());
    codes.map(str::to_owned).collect()
}

fn predicts(name: &str, tool: Tool) {
    let namespace = &Namespace::new(&format!("applied-{name}"));
    let mut wrong = Vec::new();
    for (index, case @ (by_hand, old, new)) in CASES.into_iter().enumerate() {
        let set = &format!("set{index}");
        let first = plain_set(set, 2, "");
        tool.apply(namespace, set, &first).ok();
        if !by_hand.is_empty() {
            let line = by_hand.replace("SET", set);
            namespace.kubectl(&line.split(' ').collect::<Vec<_>>()).ok();
        }
        let before = state(namespace, set);

        let second = first.replace(old, new);
        let codes = predicted_codes(namespace, &second);
        let has = |code: &str| codes.iter().any(|one| one == code);
        let has_failed = tool.apply(namespace, set, &second).code != 0;
        let after = state(namespace, set);

        let fails = has("immutable-field") || has("rejected") || has("conflict");
        let is_right = fails == has_failed
            && (has_failed
                || has("restart") == (before.1 != after.1)
                    && (has("members-unknown") || has("members-removed") == (after.0 < before.0)));
        if !is_right {
            wrong.push(format!(
                "{case:?}: {codes:?}, but failed: {has_failed}, {before:?} -> {after:?}"
            ));
        }
        namespace.kubectl(&["delete", "statefulset", set]).ok();
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    proves(format!("{tool:?} has done what `diff` said"));
}

#[test]
fn diff_predicts_kubectl_apply() {
    predicts("client", Tool::Kubectl("--server-side=false"));
}

#[test]
fn diff_predicts_a_server_side_apply() {
    predicts("server", Tool::Kubectl("--server-side"));
}

#[test]
fn diff_predicts_helm_3() {
    predicts("helm3", Tool::Helm("helm3"));
}

#[test]
fn diff_predicts_helm_4() {
    predicts("helm4", Tool::Helm("helm"));
}
