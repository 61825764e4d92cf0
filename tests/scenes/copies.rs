//! Plans that fill the new volumes of a member with a physical copy of the primary.

use serde_json::json;

use crate::exchange_sweep::two_network_volumes;
use crate::exec::prints;
use crate::recorded;
use crate::scene::{Scene, stateful_set};
use crate::volumes::DRIVER;

const REBUILD: [&str; 3] = ["rebuild", "db-2", "--dry-run"];

/// MySQL with a table that CLONE omits. These ordinals cannot send their files.
fn mysql(without_performance_schema: &'static [usize]) -> Scene {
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
        let table = "kubectl_stateful\ncopy\nVariable_name\tValue\nnot_cloned\tshop.legacy\n";
        let schema = if without_performance_schema.contains(&call.ordinal()) {
            "OFF"
        } else {
            "ON"
        };
        let variables = format!("\ndatadir\t/data/\nperformance_schema\t{schema}\nlog_bin\t");
        prints(format!(
            "{table}{}",
            text.replace("\nlog_bin\t", &variables)
        ))
    });
    scene
}

#[test]
fn tables_that_clone_would_leave_empty_are_copied_from_another_replica() {
    let scene = mysql(&[]);
    let plan = scene.run(&REBUILD).expect_exit(0);
    for text in [
        "clone db-1 onto",
        "db-1 applies no transactions",
        "SQL thread stopped",
        "SET GLOBAL changes its innodb_io_capacity",
        "shop.legacy",
    ] {
        assert!(plan.contains(text), "{plan:?}");
    }
}

#[test]
fn a_lock_on_the_primary_is_announced() {
    let refused = mysql(&[0, 1]).run(&REBUILD).expect_exit(4);
    assert!(refused.contains("performance_schema=ON"), "{refused:?}");

    let plan = mysql(&[1]).run(&REBUILD).expect_exit(0);
    let clients = "resyncs from the other members; WRITES WAIT on db-0";
    assert!(plan.contains(clients), "{plan:?}");
}

#[test]
fn postgres_with_several_pvcs_is_rebuilt_without_an_override() {
    let scene = two_network_volumes();
    let plan = scene.run(&REBUILD).expect_exit(0);
    assert!(plan.contains("pg_basebackup"), "{plan:?}");
}
