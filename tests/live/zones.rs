//! A zonal disk moves to another zone, and a volume gets another access mode.

use crate::support::{Namespace, Node, plain_set, proves};

const SUM: [&str; 2] = ["sha256sum", "/data/file"];

/// A file server on a disk of the class, and the checksum of its file.
fn start(namespace: &Namespace, class: &str) -> String {
    let modes = "accessModes: [ReadWriteOnce]";
    let with_class = format!("{modes}\n        storageClassName: {class}");
    let manifest = plain_set("store", 1, "").replace(modes, &with_class);
    namespace.start(&manifest, "store", 1);
    let fill = "head -c 3000000 /dev/urandom >/data/file";
    namespace.exec("store-0", &["sh", "-c", fill]).ok();
    namespace.exec("store-0", &SUM).ok()
}

#[test]
fn a_disk_is_copied_to_another_zone_also_for_a_pending_member() {
    let namespace = Namespace::new("zones");
    let nodes = ["node-1", "node-2", "node-3"].map(Node::new);
    let _uncordoned = nodes.each_ref().map(Node::uncordoned_at_end);
    let sum = start(&namespace, "network-zonal");

    for (is_pending, line) in [
        (false, "migrate store-0 --to OTHER"),
        (true, "migrate store-0"),
        (false, "drain OWN --for-good"),
        (true, "drain OWN --for-good"),
    ] {
        let node = || namespace.field("pod/store-0", "{.spec.nodeName}");
        let (own, others): (Vec<_>, Vec<_>) = nodes.iter().partition(|one| one.name == node());
        let _cordoned = is_pending.then(|| own[0].cordon());
        if is_pending {
            namespace.kubectl(&["delete", "pod", "store-0"]).ok();
            namespace.until_unscheduled("store-0");
        }

        let line = line
            .replace("OWN", &own[0].name)
            .replace("OTHER", &others[0].name);
        let done = namespace.job(&line).combined();
        assert!(done.contains("changes its zone"), "{done}");
        assert_ne!(node(), own[0].name);
        assert_eq!(namespace.exec("store-0", &SUM).ok(), sum);
        own[0].uncordon();
        namespace.job("cleanup store");
        proves(format!("{line}; pending: {is_pending}"));
    }
}

#[test]
fn a_volume_and_its_template_get_another_access_mode() {
    let namespace = Namespace::new("modes");
    let sum = start(&namespace, "network");
    for mode in ["ReadWriteOncePod", "ReadWriteOnce"] {
        namespace.job(&format!("migrate store --access-mode {mode}"));
        let of_claim = namespace.field("pvc/data-store-0", "{.spec.accessModes[0]}");
        let template = "{.spec.volumeClaimTemplates[0].spec.accessModes[0]}";
        let of_template = namespace.field("statefulset/store", template);
        assert_eq!([of_claim, of_template], [mode, mode]);
        assert_eq!(namespace.exec("store-0", &SUM).ok(), sum);
    }
}
