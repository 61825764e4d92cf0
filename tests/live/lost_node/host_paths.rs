//! PVs that are hostPath directories without a node affinity.

use super::{FILES, REDIS, Workload, printed_taint};
use crate::support::{ClusterObject, Namespace, Node, eventually, proves};

const ONE_MEMBER: Workload = Workload {
    members: 1,
    ..FILES
};

/// Installs a workload with the member `lost` on the first node, and writes to it.
fn install(
    workload: &Workload,
    namespace: &Namespace,
    nodes: &[Node; 3],
    lost: u32,
) -> Vec<ClusterObject> {
    let create = |ordinal| {
        let pod = workload.pod(ordinal);
        let name = format!("{}-{pod}", namespace.name);
        // fsGroup does not apply to a hostPath.
        for node in nodes {
            node.sh(&format!("install -d -m 777 /var/lib/{name}"));
        }
        namespace.apply(&format!(
            "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{
              storageClassName: manual, capacity: {{storage: 1Gi}}, accessModes: [ReadWriteOnce],
              hostPath: {{path: /var/lib/{name}}},
              claimRef: {{namespace: {}, name: data-{pod}}}}}}}",
            namespace.name
        ));
        ClusterObject::new("persistentvolume", &name)
    };
    let volumes = (0..workload.members).map(create).collect();
    workload.install(namespace, "manual", nodes, &[lost]);
    workload.write(namespace, 0..3);
    workload.until_all_have(namespace, 0..3);
    volumes
}

#[test]
fn a_restart_is_refused_until_the_volume_is_pinned() {
    let namespace = Namespace::new("unpinned");
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    let _volumes = install(&ONE_MEMBER, &namespace, &nodes, 0);
    namespace.refuses(&["restart", "files"], &["may get another node"]);

    let typed = namespace.follow("files", "is not pinned");
    namespace.changes(&["restart", "files", "--yes"]);
    ONE_MEMBER.until_all_have(&namespace, 0..3);
    let _cordoned = nodes[0].cordon();
    namespace.kubectl(&["delete", "pod", "files-0"]).ok();
    namespace.until_unscheduled("files-0");
    proves(format!("the member stays with its data after {typed:?}"));
}

#[test]
fn the_only_member_starts_without_its_data_on_request() {
    let namespace = Namespace::new("lost-directory");
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    let _volumes = install(&ONE_MEMBER, &namespace, &nodes, 0);
    let _in_service = nodes[0].in_service_at_end();
    let _dead = nodes[0].kill();
    nodes[0].until_down();

    let taint = printed_taint(&namespace, "files");
    let options = namespace.report("files", &[])["findings"].to_string();
    assert!(options.contains("WITHOUT ITS DATA"), "{options}");
    namespace.type_line(&taint);
    ONE_MEMBER.write(&namespace, 3..6);
    ONE_MEMBER.until_all_have(&namespace, 3..6);
    proves(format!("an empty member after {taint}"));
}

#[test]
fn a_replica_is_replaced_and_its_neighbour_waits_for_its_data() {
    let namespace = Namespace::new("lost-neighbour");
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    let _own = install(&REDIS, &namespace, &nodes, 1);
    let _of_neighbour = install(&ONE_MEMBER, &namespace, &nodes, 0);
    let _in_service = nodes[0].in_service_at_end();
    let _dead = nodes[0].kill();
    nodes[0].until_down();

    let pin = eventually("the command that protects the neighbour", || {
        let report = namespace.report("redis", &[]);
        let findings = report["findings"].as_array().expect("findings");
        let options = findings.iter().filter_map(|one| one["options"].as_array());
        let actions = options.flatten().filter_map(|one| one["action"].as_str());
        let mut parts = actions.flat_map(|action| action.split('`'));
        let line = parts.find(|part| part.starts_with("kubectl patch pv "));
        line.map(str::to_owned)
            .ok_or_else(|| report["findings"].to_string())
    });
    assert!(!namespace.screen("redis").contains("kubectl taint "));
    namespace.type_line(&pin);
    let taint = printed_taint(&namespace, "redis");
    namespace.type_line(&taint);

    REDIS.write(&namespace, 3..6);
    REDIS.until_all_have(&namespace, 0..6);
    namespace.until_unscheduled("files-0");
    proves(format!("all members and writes after {pin}, and {taint}"));
}
