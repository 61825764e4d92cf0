//! Manifests as people save and type them. kubectl is the judge of what a file has.

use crate::scene::Scene;
use crate::upgrades::before_upgrade;

const MANIFEST: &str = include_str!("../cluster/workloads/postgres.yaml");

/// An upgrade that `diff` must not call safe.
fn harmful() -> String {
    MANIFEST.replace("postgres:17", "postgres:16")
}

fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    let units = "\u{feff}".encode_utf16().chain(text.encode_utf16());
    units.flat_map(order).collect()
}

/// The number of objects that kubectl finds, or `None` if it rejects the file.
fn objects(scene: &Scene, flags: &str) -> Option<usize> {
    let read = scene.shell(&format!("kubectl label --local {flags} a=b -o name"));
    (read.code == Some(0)).then(|| read.stdout.lines().count())
}

#[test]
#[ignore = "needs kubectl"]
fn every_form_gives_the_result_of_the_clean_file() {
    let (scene, clean) = (before_upgrade(), harmful());
    let diff = |content: &[u8]| {
        std::fs::write(scene.path("form.yaml"), content).unwrap();
        let count = objects(&scene, "-f form.yaml").unwrap();
        let output = scene.shell("kubectl-stateful diff -f form.yaml --no-probe");
        let read = format!("read {count} objects from form.yaml");
        assert!(output.contains(&read), "{output:?}");
        output.expect_exit(8).stdout
    };
    let expected = diff(clean.as_bytes());
    assert!(expected.contains("cannot open the data"), "{expected}");

    let printed = |format: &str| {
        scene.file("clean.yaml", &clean);
        let line = format!("kubectl label --local -f clean.yaml absent- -o {format}");
        let output = scene.shell(&format!("KUBECTL_KYAML=true {line}"));
        output.expect_exit(0).stdout.into_bytes()
    };
    let crlf = clean.replace('\n', "\r\n");
    for form in [
        format!("\u{feff}{clean}").into_bytes(),
        clean.replace("\n---\n", "\n---\n\u{feff}").into_bytes(),
        format!("---\n---\n# nothing\n---\n{clean}---\n").into_bytes(),
        utf16(&crlf, u16::to_le_bytes),
        utf16(&clean, u16::to_be_bytes),
        crlf.into_bytes(),
        printed("json"),
        printed("kyaml"),
    ] {
        assert_eq!(diff(&form), expected);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn what_kubectl_rejects_is_an_error_with_its_file_and_line() {
    let scene = before_upgrade();
    for (old, new) in [
        ("  replicas: 3\n", "<<<<<<< HEAD\n  replicas: 3\n=======\n"),
        ("  replicas: 3\n", "\treplicas: 3\n"),
        ("kind: StatefulSet\n", ""),
        ("apiVersion: apps/v1\n", "$ helm template db .\n"),
    ] {
        scene.file("bad.yaml", &harmful().replace(old, new));
        assert_eq!(objects(&scene, "-f bad.yaml"), None, "{new}");
        let output = scene.shell("kubectl-stateful diff -f bad.yaml");
        let error = output.expect_exit(2);
        assert!(
            error.contains("bad.yaml") && error.contains("line "),
            "{error:?}"
        );
    }
}

#[test]
#[ignore = "needs kubectl"]
fn subdirectories_are_read_only_with_their_flag() {
    let scene = before_upgrade();
    std::fs::create_dir_all(scene.path("all/drafts")).unwrap();
    scene.file("all/db.yaml", MANIFEST);
    scene.file("all/notes.txt", "no manifest");
    let draft = "{apiVersion: v1, kind: ConfigMap, metadata: {name: draft}}";
    scene.file("all/drafts/draft.yml", &format!("---\n{draft}\n"));
    let counts = ["-f all", "-R -f all"].map(|flags| {
        let count = objects(&scene, flags).unwrap();
        let output = scene.shell(&format!("kubectl-stateful diff {flags}"));
        assert!(
            output.contains(&format!("read {count} objects")),
            "{output:?}"
        );
        count
    });
    assert_eq!(counts[0] + 1, counts[1]);
}
