//! Two servers on the same storage. The judge is the path that each would write on the disk.

use serde_json::{Value, json};

use crate::exec::prints;
use crate::other_data::{add_old_claim, on_plain_claim};
use crate::report::{codes, finding};
use crate::sample::sample;
use crate::scene::Scene;

/// How the second server mounts its volume, and where it saves.
#[derive(Clone, Copy, Debug)]
struct Layout {
    sub_path: &'static str,
    /// `mount` or `claim`, if one of them is read-only.
    read_only: &'static str,
    directory: &'static str,
    file: &'static str,
}

const SAME: Layout = Layout {
    sub_path: "",
    read_only: "",
    directory: "/data",
    file: "dump.rdb",
};

fn redis(name: &str, claim: &str, layout: Layout) -> Value {
    let mut set = on_plain_claim(name, "redis:7", 1, claim);
    let pod = &mut set["spec"]["template"]["spec"];
    pod["volumes"][0]["persistentVolumeClaim"]["readOnly"] = json!(layout.read_only == "claim");
    let mount = &mut pod["containers"][0]["volumeMounts"][0];
    mount["readOnly"] = json!(layout.read_only == "mount");
    let is_expression = layout.sub_path.contains('$');
    mount[if is_expression {
        "subPathExpr"
    } else {
        "subPath"
    }] = json!(layout.sub_path);
    set
}

/// `blue` saves to the root of pvc/first. `sources` are those of the two PVs, if `green` has its
/// own PVC.
fn two_servers(sources: Option<[Value; 2]>, is_static: bool, layout: Layout) -> Scene {
    let scene = Scene::in_namespace("shop");
    scene.cluster(|cluster| cluster.make_node("node-4"));
    let claims = ["first", if sources.is_some() { "second" } else { "first" }];
    add_old_claim(&scene, "first");
    if let Some(sources) = sources {
        add_old_claim(&scene, "second");
        for (name, mut spec) in claims.into_iter().zip(sources) {
            if spec["local"].is_null() {
                spec["local"] = Value::Null;
                spec["nodeAffinity"] = Value::Null;
            }
            let provisioner = (!is_static).then_some("nas");
            let annotations = json!({"pv.kubernetes.io/provisioned-by": provisioner});
            let patch = json!({"metadata": {"annotations": annotations}, "spec": spec});
            scene.patch(&format!("persistentvolumes/{name}"), patch);
        }
    }
    scene.add("statefulsets", redis("blue", claims[0], SAME));
    scene.add("statefulsets", redis("green", claims[1], layout));
    scene.exec(move |_, call| {
        let Layout {
            directory, file, ..
        } = if call.pod == "blue-0" { SAME } else { layout };
        if !call.argv[2].contains("== next-start") {
            return prints("ok\n");
        }
        prints(format!(
            "== server\nredis_version:7.0.15\nredis_mode:standalone\n== replication\nrole:master\n\
             master_replid:{}\nmaster_repl_offset:0\n== appendonly\nappendonly\nyes\n== dir\ndir\n\
             {directory}\n== dbfilename\ndbfilename\n{file}\n== next-start\nsame\n\
             == sentinels\n0\n== end\n",
            call.pod
        ))
    });
    scene
}

fn nfs(path: &str) -> Value {
    json!({"nfs": {"server": "nas", "path": path}})
}

fn csi(driver: &str, handle: &str) -> Value {
    json!({"csi": {"driver": format!("{driver}.csi.k8s.io"), "volumeHandle": handle}})
}

#[test]
fn two_servers_are_critical_exactly_if_they_write_the_same_file() {
    let local = |path| json!({"local": {"path": path}});
    // With the path of the root of the second volume, where that of the first is `a`.
    let storages = [
        (None, false, "a"),
        (Some([nfs("/x/a"), nfs("/x/a/")]), true, "a"),
        (Some([nfs("/x/a"), nfs("/x/a")]), false, "a"),
        (Some([nfs("/x/a"), nfs("/x/ab")]), true, "ab"),
        (Some([nfs("/x/a"), nfs("/x")]), true, ""),
        (Some([local("/x/a"), local("/x/a")]), true, "a"),
        (
            Some([csi("smb", "nas/x#a#one#"), csi("smb", "nas/x#a#two#")]),
            false,
            "a",
        ),
        (
            Some([csi("smb", "nas/x#a##"), csi("smb", "nas/x#b##")]),
            false,
            "b",
        ),
        (
            Some([csi("nfs", "nas#x#a#one#"), csi("nfs", "nas#x#a#two#")]),
            false,
            "a",
        ),
    ];
    let layouts = [
        SAME,
        Layout {
            sub_path: "b",
            ..SAME
        },
        Layout {
            sub_path: "a",
            ..SAME
        },
        Layout {
            sub_path: "$(POD_NAME)",
            ..SAME
        },
        Layout {
            read_only: "mount",
            ..SAME
        },
        Layout {
            read_only: "claim",
            ..SAME
        },
        Layout {
            directory: "/data/a",
            ..SAME
        },
        Layout {
            file: "green.rdb",
            ..SAME
        },
    ];
    for ((sources, is_static, root), layout) in sample(itertools::iproduct!(storages, layouts)) {
        let written = [root, layout.sub_path, &layout.directory[5..], layout.file].join("/");
        let written: Vec<&str> = written.split('/').filter(|part| !part.is_empty()).collect();
        let is_same = written == ["a", "dump.rdb"] && layout.read_only.is_empty();

        let case = format!("{sources:?} {layout:?}");
        let scene = two_servers(sources, is_static, layout);
        for name in ["blue", "green"] {
            let report = scene.status(name);
            let is_reported = codes(&report).contains(&"data-directory-shared");
            assert_eq!(is_reported, is_same, "{name} {case}: {report}");
            let mut findings = report["findings"].as_array().unwrap().iter();
            let is_critical = findings.any(|one| one["severity"] == "critical");
            assert_eq!(is_critical, is_same, "{name} {case}: {report}");
        }
    }
}

#[test]
fn servers_on_one_file_fail_a_check_and_are_not_restarted() {
    let scene = two_servers(None, false, SAME);
    let evidence = "blue-0 and green-0 both write /data/dump.rdb on pvc/first";
    let checked = scene.run(&["status", "--check", "--probe"]);
    assert!(checked.code != Some(0), "{checked:?}");
    let refused = scene.run(&["restart", "blue", "--dry-run"]).expect_exit(4);
    assert!(refused.contains(evidence), "{refused:?}");

    let report = scene.status("blue");
    let dump = &finding(&report, "data-directory-shared")["options"][0]["command"];
    let dump = dump.as_str().unwrap();
    assert!(
        dump.contains("blue-0") && dump.contains("green-0"),
        "{dump}"
    );
}
