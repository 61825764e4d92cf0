//! Reads an installation (`tests/installations/README.md`), and creates its objects.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::cluster::merge;
use crate::controllers::name_of;
use crate::scene::{Scene, stateful_set};

/// The objects of one release or custom resource.
#[derive(Default)]
pub(super) struct Installation {
    pub(super) name: &'static str,
    pub(super) databases: Vec<Database>,
    pub(super) sets: Vec<Value>,
    /// The container of the server, by StatefulSet.
    pub(super) servers: BTreeMap<String, &'static str>,
    /// The variable with the password, by StatefulSet.
    pub(super) passwords: BTreeMap<String, &'static str>,
    /// Services and PDBs, with their resource.
    others: Vec<(&'static str, Value)>,
    pod_labels: Vec<(&'static str, Value)>,
    common_labels: Vec<&'static str>,
    owners: Value,
}

/// The StatefulSets that `status` must show together.
#[derive(Clone)]
pub(super) struct Database {
    pub(super) answers: &'static str,
    pub(super) sets: Vec<&'static str>,
    pub(super) expected: String,
}

fn pairs(words: &[&str]) -> Value {
    let pair = |word: &&str| {
        let (key, value) = word
            .split_once('=')
            .unwrap_or_else(|| panic!("{word} is not KEY=VALUE"));
        (
            if key.starts_with('/') {
                format!("app.kubernetes.io{key}")
            } else {
                key.to_owned()
            },
            json!(value),
        )
    };
    Value::Object(words.iter().map(pair).collect())
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) if items.contains(&item) => {}
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

fn last_container(set: &mut Value) -> &mut Value {
    set["spec"]["template"]["spec"]["containers"]
        .as_array_mut()
        .unwrap()
        .last_mut()
        .unwrap()
}

fn claim_template(name: &str) -> Value {
    let storage =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}});
    json!({"metadata": {"name": name}, "spec": storage})
}

impl Installation {
    /// Reads all installations of a file.
    pub(super) fn all(text: &'static str) -> impl Iterator<Item = Self> {
        text.split("== ").skip(1).map(|block| {
            let (name, lines) = block.split_once('\n').unwrap();
            let mut installation = Self {
                name,
                ..Self::default()
            };
            for line in lines
                .lines()
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
            {
                let words: Vec<&str> = line.split_whitespace().collect();
                if line.starts_with(' ') {
                    installation.read_detail(&words);
                } else {
                    installation.read_object(&words);
                }
            }
            installation
        })
    }

    fn read_object(&mut self, words: &[&'static str]) {
        let labels = |more: &[&str]| pairs(&[&self.common_labels, more].concat());
        let service = |name: &str, spec: Value| {
            (
                "services",
                json!({"metadata": {"name": name}, "spec": spec}),
            )
        };
        let address = format!("10.96.0.{}", self.others.len() + 1);
        match *words {
            ["labels", ref common @ ..] => self.common_labels = common.to_vec(),
            ["owner", api, kind, name] => {
                self.owners = json!([{
                    "apiVersion": api,
                    "kind": kind,
                    "name": name,
                    "uid": kind,
                    "controller": true,
                }]);
            }
            ["statefulset", name, ref fields @ ..] => {
                let fields = pairs(fields);
                let mut set = stateful_set(
                    name,
                    "",
                    fields["replicas"].as_str().unwrap().parse().unwrap(),
                );
                set["metadata"] = json!({"name": name, "labels": labels(&[])});
                set["spec"]["selector"] = json!({"matchLabels": labels(&[])});
                set["spec"]["template"] = json!({"metadata": {"labels": labels(&[])}, "spec": {}});
                let spec = json!({"serviceName": fields["service"], "volumeClaimTemplates": []});
                merge(
                    &mut set,
                    &json!({"metadata": {"ownerReferences": self.owners}, "spec": spec}),
                );
                self.sets.push(set);
            }
            [kind @ ("service" | "headless"), name, ref selector @ ..] => {
                let address = if kind == "headless" { "None" } else { &address };
                self.others.push(service(
                    name,
                    json!({"clusterIP": address, "selector": labels(selector)}),
                ));
            }
            ["service-without-selector", name] => self
                .others
                .push(service(name, json!({"clusterIP": address}))),
            ["pdb", name, rule, ref selector @ ..] => {
                let (field, value) = rule.split_once('=').unwrap();
                let value = value
                    .parse::<u32>()
                    .map_or_else(|_| json!(value), Value::from);
                let spec = json!({field: value, "selector": {"matchLabels": labels(selector)}});
                self.others.push((
                    "poddisruptionbudgets",
                    json!({"metadata": {"name": name}, "spec": spec}),
                ));
            }
            ["pod", name, ref labels @ ..] => self.pod_labels.push((name, pairs(labels))),
            ["database", answers, ref sets @ ..] => {
                self.databases.push(Database {
                    answers,
                    sets: sets.to_vec(),
                    expected: String::new(),
                });
            }
            _ => panic!("{}: unknown line {words:?}", self.name),
        }
    }

    fn read_detail(&mut self, words: &[&'static str]) {
        let set = self.sets.last_mut().unwrap();
        match *words {
            ["expect", ref facts @ ..] => {
                self.databases.last_mut().unwrap().expected = facts.join(" ");
            }
            ["labels", ref labels @ ..] => {
                let metadata = json!({"labels": pairs(labels)});
                let spec = json!({
                    "selector": {"matchLabels": pairs(labels)},
                    "template": {"metadata": metadata},
                });
                merge(set, &json!({"metadata": metadata, "spec": spec}));
            }
            ["set-labels", ref labels @ ..] => {
                merge(&mut set["metadata"]["labels"], &pairs(labels));
            }
            ["on-delete"] => set["spec"]["updateStrategy"] = json!({"type": "OnDelete"}),
            ["claim", volume, pvc] => {
                let volume = json!({"name": volume, "persistentVolumeClaim": {"claimName": pvc}});
                push(&mut set["spec"]["template"]["spec"]["volumes"], volume);
            }
            [kind @ ("server" | "container"), name, image, ref ports @ ..] => {
                let ports = ports
                    .iter()
                    .map(|port| json!({"containerPort": port.parse::<u16>().unwrap()}));
                let container =
                    json!({"name": name, "image": image, "ports": ports.collect::<Value>()});
                push(
                    &mut set["spec"]["template"]["spec"]["containers"],
                    container,
                );
                self.servers
                    .extend((kind == "server").then(|| (name_of(set).to_owned(), name)));
            }
            [kind @ ("env" | "password"), ref names @ ..] => {
                for name in names {
                    push(&mut last_container(set)["env"], json!({"name": name}));
                }
                self.passwords
                    .extend((kind == "password").then(|| (name_of(set).to_owned(), names[0])));
            }
            [kind @ ("pvc" | "mount"), ref mounts @ ..] => {
                for (name, path) in mounts.iter().map(|mount| mount.split_once(':').unwrap()) {
                    push(
                        &mut last_container(set)["volumeMounts"],
                        json!({"name": name, "mountPath": path}),
                    );
                    if kind == "pvc" {
                        push(
                            &mut set["spec"]["volumeClaimTemplates"],
                            claim_template(name),
                        );
                    }
                }
            }
            _ => panic!("{}: unknown line {words:?}", self.name),
        }
    }

    /// Creates the objects in a cluster with one node for each pod.
    pub(super) fn install(&self) -> Scene {
        let scene = Scene::in_namespace("shop");
        let pods: u64 = self
            .sets
            .iter()
            .filter_map(|set| set["spec"]["replicas"].as_u64())
            .sum();
        scene.cluster(|cluster| {
            cluster.spreads_pods = true;
            (2..=pods).for_each(|number| cluster.make_node(&format!("node-{number}")));
            for set in &self.sets {
                for volume in set["spec"]["template"]["spec"]["volumes"]
                    .as_array()
                    .into_iter()
                    .flatten()
                {
                    let pvc = volume["persistentVolumeClaim"]["claimName"]
                        .as_str()
                        .unwrap();
                    cluster.make_pvc(set, &claim_template(pvc), pvc, "");
                }
                cluster.make("statefulsets", set.clone());
            }
        });
        for (resource, object) in &self.others {
            scene.add(resource, object.clone());
        }
        for (pod, labels) in &self.pod_labels {
            scene.patch(
                &format!("pods/{pod}"),
                json!({"metadata": {"labels": labels}}),
            );
        }
        scene
    }
}
