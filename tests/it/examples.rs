//! The recorded clusters in `examples`, which `make demo` shows.

use std::path::Path;

use insta::assert_snapshot;
use serde_json::Value;

use crate::support::program::{Home, PROGRAM};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a command of `examples/README.md` in the root of the repository. Returns the ready pods and
/// the findings.
fn report(command: &str) -> String {
    let args = command
        .strip_prefix("kubectl stateful ")
        .unwrap()
        .split(' ');
    let home = Home::new();
    let ran = home.finish(
        home.command(PROGRAM)
            .current_dir(ROOT)
            .args(args)
            .args(["-o", "json"]),
    );
    assert_eq!(ran.code(), Some(0), "{command}: {}", ran.stderr());
    let list: Value = serde_json::from_str(&ran.stdout()).unwrap();
    let report = &list["items"][0];
    let word = |value: &Value| value.as_str().unwrap().to_owned();
    let findings = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] != "note");
    let findings = findings.map(|finding| {
        format!(
            "{} {}\n",
            word(&finding["severity"]),
            word(&finding["code"])
        )
    });
    format!(
        "{} of {} ready\n{}",
        report["head"]["ready"],
        report["head"]["replicas"],
        findings.collect::<String>()
    )
}

#[test]
fn every_example_has_the_described_findings() {
    let readme = std::fs::read_to_string(Path::new(ROOT).join("examples/README.md")).unwrap();
    let commands: Vec<&str> = readme
        .split('`')
        .filter(|code| code.starts_with("kubectl stateful status db --from examples/"))
        .collect();
    let [healthy, node_down, volume_terminating] = commands[..] else {
        panic!("three examples, not {commands:?}")
    };
    assert_snapshot!(report(healthy), @"3 of 3 ready");
    assert_snapshot!(report(node_down), @"
    2 of 3 ready
    critical node-not-ready
    critical volume-node-not-ready
    critical no-primary
    warning pod-not-ready
    warning replica-disconnected
    warning pdb-blocks
    ");
    assert_snapshot!(report(volume_terminating), @"
    3 of 3 ready
    critical pvc-terminating
    ");
}

#[test]
fn the_demo_shows_every_example() {
    let demo = std::fs::read_to_string(Path::new(ROOT).join("demo/run")).unwrap();
    let files = std::fs::read_dir(Path::new(ROOT).join("examples"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let snapshots: Vec<_> = files
        .filter(|path| path.extension().is_some_and(|end| end == "json"))
        .collect();
    assert_eq!(snapshots.len(), 3);
    for path in snapshots {
        let name = path.file_name().unwrap().display();
        assert!(
            demo.contains(&format!("status db --from examples/{name}")),
            "{name}"
        );
    }
}
