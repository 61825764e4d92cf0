//! Plans that fill the new volumes of a member with a physical copy of the primary.

use serde_json::json;

use crate::exchange_sweep::two_network_volumes;
use crate::exec::prints;
use crate::recorded;
use crate::scene::{Scene, stateful_set};
use crate::volumes::DRIVER;

const REBUILD: [&str; 3] = ["rebuild", "db-2", "--dry-run"];

/// MySQL of this version, with these tables that CLONE omits.
fn mysql(version: &'static str, not_cloned: &'static str) -> Scene {
    let scene = Scene::in_namespace("shop");
    let class = json!({
        "metadata": {"name": "network"},
        "provisioner": DRIVER,
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    scene.add("storageclasses", class);
    let mut set = stateful_set("db", "mysql:9", 3);
    set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("network");
    scene.add("statefulsets", set);
    scene.add(
        "services",
        json!({
            "metadata": {"name": "db"},
            "spec": {"clusterIP": "None", "selector": {"app": "db"}},
        }),
    );
    scene.exec(move |_, call| {
        let text = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod));
        let text = text
            .replace("9.7.4", version)
            .replace("\nlog_bin\t", "\ndatadir\t/data/\nlog_bin\t");
        prints(format!(
            "kubectl_stateful\ncopy\nVariable_name\tValue\nnot_cloned\t{not_cloned}\n{text}"
        ))
    });
    scene
}

#[test]
fn mysql_is_cloned_from_the_first_version_that_has_the_plugin() {
    let plan = mysql("8.0.17", "NULL").run(&REBUILD).expect_exit(0);
    assert!(plan.contains("clone db-0 onto"), "{plan:?}");
}

#[test]
fn mysql_that_clone_cannot_copy_is_refused_unless_its_template_fills_the_member() {
    let scale_up = [
        "scale-up",
        "db",
        "--replicas",
        "4",
        "--unverified",
        "--dry-run",
    ];
    for (version, not_cloned, reason, fix) in [
        ("9.7.4", "shop.legacy", "shop.legacy", "ENGINE=InnoDB"),
        ("5.7.44", "NULL", "needs MySQL 8.0.17", "the template fills"),
    ] {
        let scene = mysql(version, not_cloned);
        for command in [&REBUILD[..], &scale_up] {
            let refused = scene.run(command).expect_exit(4);
            for text in [reason, fix, "--allow split-brain"] {
                assert!(refused.contains(text), "{refused:?}");
            }

            let overridden = [command, &["--allow", "split-brain"]].concat();
            let plan = scene.run(&overridden).expect_exit(0);
            assert!(!plan.contains("clone db-0 onto"), "{plan:?}");
        }
    }
}

#[test]
fn postgres_with_several_pvcs_is_rebuilt_without_an_override() {
    let scene = two_network_volumes();
    let plan = scene.run(&REBUILD).expect_exit(0);
    assert!(plan.contains("pg_basebackup"), "{plan:?}");
}
