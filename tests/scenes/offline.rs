//! `status --from` shows the same as the cluster for a snapshot, and what is possible for the
//! output of the real kubectl.

use crate::postgres::postgres;
use crate::scene::Scene;

/// The screens that are compared, as arguments after `status`.
const SCREENS: [&[&str]; 6] = [
    &["db"],
    &["db", "-o", "wide"],
    &["db", "-o", "json"],
    &["--probe"],
    &["--probe", "-o", "wide"],
    &["--probe", "-o", "json"],
];

/// Returns the output of `status` without its timestamp.
fn screen(scene: &Scene, args: &[&str]) -> String {
    let output = scene.run(&[&["status"], args].concat()).expect_exit(0);
    output
        .stdout
        .lines()
        .filter(|line| !line.contains("\"takenAt\""))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
#[ignore = "needs kubectl"]
fn snapshot_has_the_same_screens_as_the_cluster() {
    let scene = postgres();
    let live = SCREENS.map(|args| screen(&scene, args));
    assert!(live[0].contains("primary db-0"), "{}", live[0]);
    for command in ["report db", "report"] {
        scene
            .shell(&format!("kubectl stateful {command} -n shop > dump"))
            .expect_exit(0);
        for (args, live) in SCREENS.into_iter().zip(&live) {
            // A snapshot contains the output of the probes: no new ones are possible.
            let args = args
                .iter()
                .copied()
                .filter(|word| *word != "--probe")
                .chain(["--from", "dump"]);
            assert_eq!(
                screen(&scene, &args.collect::<Vec<_>>()),
                *live,
                "{command}"
            );
        }
    }
}

#[track_caller]
fn assert_shows_statefulset(scene: &Scene, source: &str, also: &str) {
    let shown = screen(scene, &["db", "--from", source]);
    assert!(
        shown.contains("db-2") && shown.contains("data-db-1") && shown.contains("3/3"),
        "{shown}"
    );
    assert!(shown.contains(also), "no {also} in\n{shown}");
    assert!(
        !shown.contains("primary db-0"),
        "no database was queried:\n{shown}"
    );
}

#[test]
#[ignore = "needs kubectl"]
fn output_of_kubectl_is_read_as_json_as_yaml_and_from_a_directory() {
    let scene = postgres();
    for format in ["json", "yaml"] {
        let file = format!("{format}/objects.{format}");
        let kinds = "sts,pods,pvc,pdb,svc,endpointslices";
        scene
            .shell(&format!(
                "mkdir {format} && kubectl get {kinds} -n shop -o {format} > {file}"
            ))
            .expect_exit(0);
        assert_shows_statefulset(&scene, &file, "PVs, nodes, time unknown");
        scene
            .shell(&format!(
                "kubectl get pv,nodes,sc -o {format} > {format}/cluster.{format}"
            ))
            .expect_exit(0);
        assert_shows_statefulset(&scene, format, "ZONE");
    }
    scene
        .shell("kubectl cluster-info dump --namespaces shop --output-directory info")
        .expect_exit(0);
    // `kubectl cluster-info dump` has no StatefulSets and PVCs; users add them.
    scene
        .shell("kubectl get sts,pvc -n shop -o yaml > info/sets.yaml")
        .expect_exit(0);
    assert_shows_statefulset(&scene, "info", "3/3");
}
