//! Elasticsearch and OpenSearch: tiers, master-eligible nodes, and indices with a copy on every
//! node.

use serde_json::{Value, json};

use crate::exec::{fails, prints};
use crate::report::{codes, finding, short};
use crate::scene::Scene;
use crate::scene::steps_of;

/// The state of a cluster, the same for every node.
pub(crate) struct Cluster {
    pub(crate) version: Value,
    /// Names and roles; the first three with the role `m` are the voting nodes.
    pub(crate) nodes: Vec<(String, &'static str)>,
    pub(crate) shards: Value,
}

impl Cluster {
    /// The output of the engine's script for these arguments: a name and a line of JSON for each
    /// request.
    pub(crate) fn answer(&self, pod: &str, args: &[&str]) -> String {
        let ids: Vec<String> = self
            .nodes
            .iter()
            .map(|(name, _)| format!("id-{name}"))
            .collect();
        let eligible = self
            .nodes
            .iter()
            .zip(&ids)
            .filter(|((_, role), _)| role.contains('m'))
            .map(|(_, id)| id);
        let mut voters: Vec<&String> = eligible.take(3).collect();
        // The voting configuration has an odd size.
        voters.truncate(if voters.len() == 2 { 1 } else { 3 });
        let nodes = self
            .nodes
            .iter()
            .zip(&ids)
            .map(|((name, role), id)| json!({"id": id, "name": name, "node.role": role}));
        let data = self
            .nodes
            .iter()
            .filter(|(_, role)| !["m", "i", "-"].contains(role));
        let disks = data.map(|(name, _)| {
            json!({
                "node": name,
                "disk.indices": "1000",
                "disk.used": "2000",
                "disk.total": "100000000",
            })
        });
        let coordination = json!({
            "term": 1,
            "last_committed_config": voters,
            "last_accepted_config": voters,
            "voting_config_exclusions": [],
        });
        let allocation = "cluster.routing.allocation.disk";
        let defaults = json!({
            format!("{allocation}.threshold_enabled"): "true",
            format!("{allocation}.watermark.low"): "85%",
            format!("{allocation}.watermark.high"): "90%",
        });
        let own = format!("id-{pod}");
        let health = json!({
            "status": "green",
            "active_shards": self.shards.as_array().map(Vec::len),
            "relocating_shards": 0,
            "initializing_shards": 0,
            "unassigned_shards": 0,
            "number_of_nodes": self.nodes.len(),
        });
        let indices = json!({
            ".opendistro_security": {"settings": {"index": {"auto_expand_replicas": "0-all"}}},
        });
        let answers = [
            (
                "root",
                json!({
                    "name": pod,
                    "cluster_name": "logs",
                    "cluster_uuid": "u",
                    "version": self.version,
                }),
            ),
            (
                "state",
                json!({
                    "cluster_uuid": "u",
                    "master_node": ids[0],
                    "metadata": {"cluster_coordination": coordination, "indices": indices},
                }),
            ),
            (
                "stats",
                json!({"nodes": {own: {"name": pod, "http": {"current_open": 1}}}}),
            ),
            ("health", health),
            ("nodes", nodes.collect()),
            ("shards", self.shards.clone()),
            ("settings", json!({"persistent": {}, "transient": {}})),
            ("defaults", json!({"defaults": defaults})),
            ("disks", disks.collect()),
        ];
        if args == ["movability"] {
            return "end\n".to_owned();
        }
        let (of_node, of_cluster) = answers.split_at(3);
        let answers = if args.is_empty() { of_node } else { of_cluster };
        let lines: Vec<String> = answers
            .iter()
            .map(|(word, answer)| format!("{word} {answer}"))
            .collect();
        lines.join("\n") + "\nend\n"
    }

    fn serve(self, scene: &Scene) {
        scene.exec(move |_, call| {
            let args = call.args();
            matches!(args[..], [] | ["cluster" | "movability"])
                .then(|| prints(self.answer(&call.pod, &args)))?
        });
    }
}

/// A copy of a shard; `kind` is `p` (primary) or `r` (replica).
pub(crate) fn shard(index: &str, number: u32, kind: &str, node: &str) -> Value {
    json!({
        "index": index,
        "shard": number.to_string(),
        "prirep": kind,
        "state": "STARTED",
        "node": node,
    })
}

fn opensearch(nodes: u32, shards: &[Value]) -> Cluster {
    let nodes = (0..nodes).map(|at| (format!("os-{at}"), "dimr")).collect();
    Cluster {
        version: json!({"number": "3.6.0", "distribution": "opensearch"}),
        nodes,
        shards: json!(shards),
    }
}

/// The tiers have nothing in common but their cluster.
#[test]
fn last_node_of_a_tier_is_drained_through_another_statefulset_or_not_removed() {
    const IMAGE: &str = "docker.elastic.co/elasticsearch/elasticsearch:8.19.0";
    let scene = Scene::new("es-warm", IMAGE, 2);
    let tiers = [
        ("es-master", 3, "m"),
        ("es-hot", 3, "hs"),
        ("es-warm", 2, "w"),
    ];
    let nodes = tiers
        .iter()
        .flat_map(|(tier, nodes, role)| (0..*nodes).map(move |at| (format!("{tier}-{at}"), *role)));
    let shards = json!([
        shard("old-2025", 0, "p", "es-warm-0"),
        shard("old-2025", 1, "p", "es-warm-1"),
        shard("new", 0, "p", "es-hot-0"),
        shard("new", 0, "r", "es-hot-1"),
    ]);
    Cluster {
        version: json!({"number": "8.19.0"}),
        nodes: nodes.collect(),
        shards,
    }
    .serve(&scene);
    let down = [
        "scale-down",
        "es-warm",
        "--replicas",
        "0",
        "--to-zero",
        "--delete-pvcs",
    ];
    let refused = scene
        .run(&[&down[..], &["--dry-run"]].concat())
        .expect_exit(4);
    assert!(
        refused.contains("no pod of statefulset/es-warm would remain"),
        "{refused:?}"
    );
    scene.add_stateful_set("es-master", IMAGE, 3);
    scene.add_stateful_set("es-hot", IMAGE, 3);
    assert!(
        scene
            .run(&["status", "es-warm"])
            .contains("database/es-hot in ")
    );
    for set in ["es-master", "es-hot", "es-warm"] {
        scene.patch(
            &format!("statefulsets/{set}"),
            json!({"metadata": {"annotations": {"kubectl-stateful.io/database": "es"}}}),
        );
    }
    let plan = scene.plan(&down);
    let excludes = |step: &&Value| {
        step["effect"].to_string().contains("exclude")
            && step["effect"].to_string().contains("es-warm-0")
    };
    let drain = steps_of(&plan)
        .as_array()
        .unwrap()
        .iter()
        .rfind(excludes)
        .unwrap()["effect"]
        .to_string();
    assert!(drain.contains("es-hot-0"), "{drain}");
}

#[test]
fn index_with_a_copy_on_every_node_does_not_block_a_removal() {
    let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 4);
    // `.opendistro_security` has auto_expand_replicas 0-all.
    let security = (0..4).map(|at| {
        shard(
            ".opendistro_security",
            0,
            if at == 0 { "p" } else { "r" },
            &format!("os-{at}"),
        )
    });
    let logs = [shard("logs", 0, "p", "os-0"), shard("logs", 0, "r", "os-3")];
    opensearch(4, &security.chain(logs).collect::<Vec<_>>()).serve(&scene);
    let output = scene.run(&["scale-down", "os", "--replicas", "3", "--dry-run"]);
    assert_eq!(
        output.code,
        Some(0),
        "the index of the security plugin blocks every removal: {output:?}"
    );
}

#[test]
fn removal_to_two_master_eligible_nodes_is_refused() {
    let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 3);
    let shards = [
        ("logs2", "p", "os-0"),
        ("logs2", "r", "os-1"),
        ("logs", "p", "os-0"),
        ("logs", "r", "os-2"),
    ];
    opensearch(
        3,
        &shards.map(|(index, kind, node)| shard(index, 0, kind, node)),
    )
    .serve(&scene);
    let output = scene.run(&["scale-down", "os", "--replicas", "2", "--dry-run"]);
    assert_eq!(
        output.code,
        Some(4),
        "a removal to two master-eligible nodes is accepted: {output:?}"
    );
}

#[test]
fn last_node_that_can_be_elected_is_not_removed() {
    let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 3);
    let mut cluster = opensearch(3, &[]);
    (cluster.nodes[0].1, cluster.nodes[1].1) = ("dmv", "dmv");
    cluster.serve(&scene);
    let output = scene
        .run(&[
            "scale-down",
            "os",
            "--replicas",
            "2",
            "--allow",
            "redundancy",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(
        output.contains("no master-eligible node would remain"),
        "{output:?}"
    );
}

#[test]
fn coordinating_nodes_need_no_pvc() {
    let scene = Scene::in_namespace("shop");
    let mut set = crate::scene::stateful_set("os", "opensearchproject/opensearch:3.6.0", 1);
    set["spec"]["volumeClaimTemplates"] = json!([]);
    scene.add("statefulsets", set);
    let with_roles = |roles| {
        let mut cluster = opensearch(4, &[]);
        cluster.nodes[0].1 = roles;
        cluster.nodes.rotate_left(1);
        cluster.serve(&scene);
        scene.status("os")
    };
    let report = with_roles("-");
    assert!(
        !codes(&report).contains(&"data-without-pvc"),
        "{}",
        short(&report)
    );
    assert_eq!(
        finding(&with_roles("di"), "data-without-pvc")["severity"],
        "critical"
    );
    scene.exec(|_, _| fails("connection refused"));
    assert_eq!(
        finding(&scene.status("os"), "data-without-pvc")["severity"],
        "warning"
    );
}

#[test]
fn throttle_is_refused_instead_of_ignored() {
    let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 4);
    opensearch(4, &[]).serve(&scene);
    let output = scene
        .run(&[
            "scale-down",
            "os",
            "--by",
            "1",
            "--throttle",
            "1MiB",
            "--dry-run",
        ])
        .expect_exit(4);
    assert!(output.contains("--throttle is not supported"), "{output:?}");
}

#[test]
fn a_drain_that_awareness_would_block_is_refused_beforehand() {
    let decider = |name: &str| json!({"decider": name, "decision": "NO", "explanation": "no"});
    let scale_down = |second: Value| {
        let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 4);
        let copies = [shard("shop", 0, "p", "os-0"), shard("shop", 0, "r", "os-3")];
        let cluster = opensearch(4, &copies);
        let explanation = json!({
            "index": "shop",
            "current_node": {"name": "os-3"},
            "node_allocation_decisions": [
                {"node_name": "os-0", "deciders": [decider("same_shard"), decider("awareness")]},
                {"node_name": "os-1", "deciders": second},
                {"node_name": "os-2", "deciders": [decider("awareness")]},
            ],
        });
        scene.exec(move |_, call| match call.args()[..] {
            ["movability"] if call.pod == "os-3" => {
                prints(format!("explanation {explanation}\nend\n"))
            }
            _ => prints(cluster.answer(&call.pod, &call.args())),
        });
        scene.run(&["scale-down", "os", "--by", "1", "--dry-run"])
    };
    let refused = scale_down(json!([decider("awareness")])).expect_exit(4);
    let reason = "no remaining node accepts a shard of shop from os-3: \"awareness: no\"";
    assert!(refused.contains(reason), "{refused:?}");
    scale_down(json!([])).expect_exit(0);
}

#[test]
fn ten_thousand_shards_are_shown_and_planned() {
    let scene = Scene::new("os", "opensearchproject/opensearch:3.6.0", 4);
    let mut copies = Vec::new();
    for number in 0..10_000 {
        let index = format!("logs-application-production-2027.01.{}", number / 2);
        for (kind, node) in [("p", number % 4), ("r", (number + 1) % 4)] {
            copies.push(shard(&index, number % 2, kind, &format!("os-{node}")));
        }
    }
    opensearch(4, &copies).serve(&scene);
    scene.assert_shown_and_planned("os");
}

/// Three nodes of `os` with shards, and these transient settings.
fn with_transient(settings: Value) -> Scene {
    let scene = Scene::new("os", "opensearchproject/opensearch:3", 3);
    let copies = [("p", "os-0"), ("r", "os-1"), ("r", "os-2")];
    let cluster = opensearch(3, &copies.map(|(kind, node)| shard("logs", 0, kind, node)));
    scene.exec(move |_, call| {
        let answer = cluster.answer(&call.pod, &call.args());
        prints(answer.replace(r#""transient":{}"#, &format!(r#""transient":{settings}"#)))
    });
    scene
}

/// No finding knows this setting.
pub(crate) fn with_transient_allocation() -> Scene {
    with_transient(json!({"cluster.routing.allocation.enable": "all"}))
}

#[test]
fn status_shows_what_would_refuse_the_restart_of_every_node() {
    assert!(!codes(&with_transient(json!({})).status("os")).contains(&"changes-refused"));

    let scene = with_transient_allocation();
    let reason = "cluster.routing.allocation.enable is set as a transient setting";
    let refused = scene.run(&["restart", "os", "--dry-run"]).expect_exit(4);
    assert!(refused.contains(reason), "{refused:?}");
    let note = finding(&scene.status("os"), "changes-refused").to_string();
    assert!(
        note.contains(reason) && note.contains("remove the transient setting"),
        "{note}"
    );
}
