//! Plans that fill the new volumes of a member with a physical copy of the primary.

use crate::exchange_sweep::two_network_volumes;
use crate::exec::prints;
use crate::recorded;
use crate::scene::Scene;

const REBUILD: [&str; 3] = ["rebuild", "db-2", "--dry-run"];
const SCALE_UP: [&str; 6] = ["scale-up", "db", "--by", "1", "--unverified", "--dry-run"];

/// MySQL, whose members report this obstacle to a copy.
fn mysql(obstacle: &'static str) -> Scene {
    let scene = Scene::new("db", "mysql:9", 3);
    scene.exec(move |_, call| {
        let text = recorded(&format!("mysql/9.7.4/healthy-{}.txt", call.pod));
        let table = format!("\ncopy\nVariable_name\tValue\n{obstacle}\nkubectl_stateful\nlogs\n");
        prints(text.replace("\nlogs\n", &table))
    });
    scene
}

#[test]
fn tables_that_clone_would_leave_empty_are_named() {
    let scene = mysql("not_cloned\tshop.legacy");
    for command in [&REBUILD[..], &SCALE_UP[..]] {
        let refused = scene.run(command).expect_exit(4);
        assert!(
            refused.contains("shop.legacy") && refused.contains("ENGINE=InnoDB"),
            "{refused:?}"
        );
    }
}

#[test]
fn postgres_with_several_pvcs_is_rebuilt_without_an_override() {
    let scene = two_network_volumes();
    let plan = scene.run(&REBUILD).expect_exit(0);
    assert!(plan.contains("pg_basebackup"), "{plan:?}");
}
