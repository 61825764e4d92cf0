//! `status --from`: valid, invalid and partly readable files.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::Stdio;

use insta::assert_snapshot;

use crate::support::program::{Home, PROGRAM, require_program};

const SET: &str = concat!(
    r#"{"apiVersion":"apps/v1","kind":"StatefulSet","#,
    r#""metadata":{"name":"db","namespace":"shop","uid":"u1"},
 "spec":{"replicas":1,"serviceName":"db","selector":{"matchLabels":{"app":"db"}},
  "template":{"metadata":{"labels":{"app":"db"}},"#,
    r#""spec":{"containers":[{"name":"c","image":"busybox"}]}}}}"#
);

fn list(items: &[&str]) -> String {
    format!(
        r#"{{"apiVersion":"v1","kind":"List","items":[{}]}}"#,
        items.join(",")
    )
}

fn set(name: &str) -> String {
    SET.replace(
        "\"name\":\"db\",\"namespace\"",
        &format!("\"name\":\"{name}\",\"namespace\""),
    )
}

/// The output of `status --from` for a file with this content.
fn from(content: impl AsRef<[u8]>) -> String {
    let home = Home::new();
    home.file("dump", content);
    home.run(&["status", "--from", "dump", "-o", "name"])
        .screen()
}

#[test]
fn two_snapshots_of_one_statefulset_are_not_mixed() {
    let home = Home::new();
    for day in ["monday", "tuesday"] {
        home.file(
            &format!("dumps/{day}.json"),
            SET.replace(r#""u1""#, &format!(r#""u1","resourceVersion":"{day}""#)),
        );
    }
    assert_snapshot!(home.run(&["status", "--from", "dumps"]).screen(), @"
    exit code 7
    --- stderr
    error: dumps contains statefulset/db of namespace shop from different times; read one dump at a time
    ");
}

#[test]
fn files_that_cannot_be_read() {
    let home = Home::new();
    std::fs::create_dir(home.path("empty")).unwrap();
    home.file("notes/readme.txt", "nothing for us");
    let output_of = |path: &str| home.run(&["status", "--from", path]).screen();
    assert_snapshot!(output_of("nothing.json"), @"
    exit code 7
    --- stderr
    error: nothing.json cannot be read: No such file or directory (os error 2)
    ");
    assert_snapshot!(output_of("empty"), @"
    exit code 7
    --- stderr
    error: empty contains no StatefulSet: it has no .json, .yaml or .yml files
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(output_of("notes"), @"
    exit code 7
    --- stderr
    error: notes contains no StatefulSet: it has no .json, .yaml or .yml files
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(output_of("/dev/null"), @"
    exit code 7
    --- stderr
    error: /dev/null contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(output_of(""), @"
    exit code 2
    --- stderr
    error: a value is required for '--from <FILE|DIR|->' but none was supplied

    For more information, try '--help'.
    ");
    std::os::unix::fs::symlink("loop", home.path("loop")).unwrap();
    assert_snapshot!(output_of("loop"), @"
    exit code 7
    --- stderr
    error: loop cannot be read: Too many levels of symbolic links (os error 40)
    ");
}

#[test]
fn files_that_are_not_output_of_kubectl() {
    assert_snapshot!(from(""), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("\n\n"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(&list(&[SET])[..180]), @"
    exit code 7
    --- stderr
    error: dump is cut off in line 2
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("{"), @"
    exit code 7
    --- stderr
    error: dump is cut off in line 1
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("[1, 2, 3]"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(format!("[{SET}]")), @"
    exit code 0
    --- stdout
    statefulset.apps/db
    ");
    assert_snapshot!(from("7"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("hello\u{1b}[31m: world: again"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(b"\x7fELF\x02\x01\x01\x00\x00\xff\xfe"), @"
    exit code 7
    --- stderr
    error: dump is neither text nor a .tar, .tar.gz or .zip archive
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("{} trailing"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet that can be read; dump: an object without a kind was skipped
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(list(&[SET]).replace("]}", "]} x")), @"
    exit code 7
    --- stderr
    error: dump has invalid JSON in line 3
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("error: You must be logged in to the server (Unauthorized)\n"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("<!doctype html><title>Sign in</title>"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(r#"{"kind":"List","items":{"a":1}}"#), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet that can be read; dump: an object without a kind was skipped
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("a: &a [*a]\n"), @"
    exit code 7
    --- stderr
    error: dump has invalid YAML in line 1
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("[".repeat(100_000)), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("{\"a\":".repeat(100_000)), @"
    exit code 7
    --- stderr
    error: dump has invalid JSON in line 1
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
}

#[test]
fn files_that_expand_without_limit_are_refused() {
    let mut bomb = "a: &a [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for (last, next) in "abcdefgh".chars().zip("bcdefghi".chars()) {
        writeln!(
            bomb,
            "{next}: &{next} [{}]",
            vec![format!("*{last}"); 10].join(", ")
        )
        .unwrap();
    }
    assert_snapshot!(from(bomb), @"
    exit code 7
    --- stderr
    error: dump has YAML with too many values, aliases or levels
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
}

#[test]
fn files_without_a_statefulset() {
    assert_snapshot!(from(list(&[])), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(r#"{"kind":"List","items":null}"#), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from("{}"), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet that can be read; dump: an object without a kind was skipped
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    let pod = r#"{"apiVersion":"v1","kind":"Pod","metadata":{"name":"db-0","namespace":"shop"}}"#;
    let map = r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"m"}}"#;
    assert_snapshot!(from(list(&[pod, map, map])), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet (it contains 1 Pod, 2 ConfigMap)
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    assert_snapshot!(from(SET.replace("apps/v1", "example.com/v1")), @"
    exit code 7
    --- stderr
    error: dump contains no StatefulSet (it contains 1 StatefulSet of example.com/v1)
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
}

#[test]
fn valid_objects_are_shown_beside_invalid_ones() {
    let broken = set("bad").replace(r#""replicas":1"#, r#""replicas":"many""#);
    assert_snapshot!(from(list(&[SET, &broken, &set("es")])), @r#"
    exit code 0
    --- stdout
    statefulset.apps/db
    statefulset.apps/es
    --- stderr
    warning: dump: statefulset/bad was skipped: invalid type: string "many", expected i32
    "#);
    assert_snapshot!(from(list(&["7", "null", "\"x\"", "[]", "{}", SET])), @"
    exit code 0
    --- stdout
    statefulset.apps/db
    --- stderr
    warning: dump: an object without a kind was skipped
    warning: dump: an object without a kind was skipped
    warning: dump: an object without a kind was skipped
    warning: dump: an object without a kind was skipped
    warning: dump: an object without a kind was skipped
    ");
    let unknown =
        r#"{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"w"},"spec":7}"#;
    assert_snapshot!(from(list(&[unknown, SET, unknown])), @"
    exit code 0
    --- stdout
    statefulset.apps/db
    ");
    let nameless = SET.replace(r#""name":"db","#, "");
    assert_snapshot!(from(list(&[&nameless, SET])), @"
    exit code 0
    --- stdout
    statefulset.apps/db
    --- stderr
    warning: dump: a statefulset without a name was skipped
    ");
    let many: Vec<String> = (0..14)
        .map(|at| broken.replace("bad", &format!("bad-{at}")))
        .collect();
    let many: Vec<&str> = many.iter().map(String::as_str).chain([SET]).collect();
    assert_snapshot!(from(list(&many)), @r#"
    exit code 0
    --- stdout
    statefulset.apps/db
    --- stderr
    warning: dump: statefulset/bad-0 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-1 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-2 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-3 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-4 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-5 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-6 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-7 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-8 was skipped: invalid type: string "many", expected i32
    warning: dump: statefulset/bad-9 was skipped: invalid type: string "many", expected i32
    warning: 4 more objects were skipped
    "#);
    let escaped = set("bad")
        .replace("bad", r"\u001b[2Jx")
        .replace(r#""replicas":1"#, r#""replicas":[]"#);
    assert_snapshot!(from(list(&[&escaped, SET])), @r#"
    exit code 0
    --- stdout
    statefulset.apps/db
    --- stderr
    warning: dump: a statefulset was skipped: "\u{1b}[2Jx" is not a valid name
    "#);
}

#[test]
fn every_output_format_of_kubectl_is_read() {
    let shown = "exit code 0\n--- stdout\nstatefulset.apps/db\n";
    let yaml = "apiVersion: apps/v1\nkind: StatefulSet\n\
                metadata: {name: db, namespace: shop}\n\
                spec: {replicas: 1}\n";
    assert_eq!(from(SET), shown);
    assert_eq!(from(list(&[SET])), shown);
    assert_eq!(from(list(&[&list(&[SET])])), shown, "a list in a list");
    assert_eq!(from(yaml), shown);
    assert_eq!(
        from(format!("---\n{yaml}---\nkind: Other\n")),
        shown,
        "several documents"
    );
    assert_eq!(
        from(format!("\u{feff}{yaml}")),
        shown,
        "a byte order mark, as written on Windows"
    );
    assert_eq!(from(format!("\u{feff}{}", list(&[SET]))), shown);
    assert_eq!(from(format!("  \n\t{SET}\n\n")), shown);
    let typed = concat!(
        r#"{"kind":"StatefulSetList","apiVersion":"apps/v1","items":[{"metadata":{"name":"db","#,
        r#""namespace":"shop"}}]}"#
    );
    assert_eq!(from(typed), shown);
    let utf16: Vec<u8> = [0xff, 0xfe]
        .into_iter()
        .chain(SET.encode_utf16().flat_map(u16::to_le_bytes))
        .collect();
    assert_eq!(
        from(utf16),
        shown,
        "UTF-16, as written by `>` in PowerShell"
    );
}

#[test]
fn all_files_of_a_directory_are_read() {
    let home = Home::new();
    home.file("dump/shop/sets.json", list(&[SET]));
    home.file(
        "dump/logs/sets.yaml",
        "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: es, namespace: logs}\n",
    );
    home.file("dump/shop/db-0/logs.txt", "not for us: {");
    let outcome = home.run(&["status", "--from", "dump", "-o", "name"]);
    assert_eq!(
        outcome.screen(),
        "exit code 0\n--- stdout\nstatefulset.apps/es\nstatefulset.apps/db\n"
    );
    home.file("dump/shop/broken.json", "{\"items\": [");
    assert_snapshot!(home.run(&["status", "--from", "dump", "-o", "name"]).screen(), @"
    exit code 0
    --- stdout
    statefulset.apps/es
    statefulset.apps/db
    --- stderr
    warning: dump/shop/broken.json is cut off in line 1
    ");
}

#[test]
fn names_that_are_not_in_the_file() {
    let home = Home::new();
    home.file("dump.json", list(&[SET, &set("es")]));
    let output_of = |args: &[&str]| {
        home.run(&[&["status", "--from", "dump.json", "-o", "name"], args].concat())
            .screen()
    };
    assert_snapshot!(output_of(&["mq"]), @"
    exit code 2
    --- stderr
    error: statefulset/mq not found in any namespace; existing: db, es
    ");
    assert_snapshot!(output_of(&["db", "-n", "logs"]), @"
    exit code 2
    --- stderr
    error: statefulset/db not found in namespace logs
    ");
    assert_snapshot!(output_of(&["-n", "logs"]), @"
    exit code 0
    --- stderr
    No StatefulSet in namespace logs.
    ");
    assert_snapshot!(output_of(&["sts/es"]), @"
    exit code 0
    --- stdout
    statefulset.apps/es
    ");
    assert_snapshot!(output_of(&["es", "-A"]), @"
    exit code 0
    --- stdout
    statefulset.apps/es
    ");
    assert_snapshot!(output_of(&["--watch"]), @"
    exit code 2
    --- stderr
    error: the argument '--from <FILE|DIR|->' cannot be used with '--watch'

    Usage: kubectl stateful status --from <FILE|DIR|-> --output <FORMAT> [NAME]...

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["-l", "a=b"]), @"
    exit code 2
    --- stderr
    error: the argument '--from <FILE|DIR|->' cannot be used with '--selector <SELECTOR>'

    Usage: kubectl stateful status --from <FILE|DIR|-> --output <FORMAT> [NAME]...

    For more information, try '--help'.
    ");
}

#[test]
fn standard_input_is_read_and_may_be_closed() {
    let home = Home::new();
    let mut child = home.command(PROGRAM);
    let mut child = child
        .args(["status", "--from", "-", "-o", "name"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(SET.as_bytes())
        .unwrap();
    assert_eq!(
        child.wait_with_output().unwrap().stdout,
        b"statefulset.apps/db\n"
    );
    assert_snapshot!(home.run(&["status", "--from", "-"]).screen(), @"
    exit code 7
    --- stderr
    error: standard input contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
    let mut bash = home.command(require_program("bash"));
    bash.args(["-c", "exec \"$0\" status --from - <&-", PROGRAM]);
    assert_snapshot!(home.finish(&mut bash).screen(), @"
    exit code 7
    --- stderr
    error: standard input contains no StatefulSet, and no other object
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
}

#[test]
fn too_large_files_are_refused_before_they_fill_the_memory() {
    let home = Home::new();
    let sparse = |name: &str, start: &str, length: u64| {
        let file = std::fs::File::create(home.path(name)).unwrap();
        (&file).write_all(start.as_bytes()).unwrap();
        file.set_len(length).unwrap();
    };
    sparse("huge.yaml", "a: b\n", (256 << 20) + 1);
    sparse("huge.json", "{\"items\": [", 5 << 30);
    let outcome = home.run(&["status", "--from", "huge.yaml"]);
    assert_snapshot!(outcome.screen(), @"
    exit code 7
    --- stderr
    error: huge.yaml is larger than 256 MiB; write it with `-o json`, which allows larger files
    ");
    assert_snapshot!(home.run(&["status", "--from", "huge.json"]).screen(), @"
    exit code 7
    --- stderr
    error: huge.json has invalid JSON in line 1
    hint: create a valid file with `kubectl stateful report -A > dump.json`, or `kubectl get sts,pods,pvc,pv,nodes,pdb,svc,endpointslices -A -o json > dump.json`
    ");
}

#[test]
fn closed_output_is_not_an_error() {
    let home = Home::new();
    // Even the names are more than the 64 KiB that a pipe holds.
    let sets: Vec<String> = (0..400).map(|at| set(&format!("db-{at:0>200}"))).collect();
    home.file(
        "dump.json",
        list(&sets.iter().map(String::as_str).collect::<Vec<_>>()),
    );
    for output in ["name", "json", "yaml", "wide"] {
        let mut bash = home.command(require_program("bash"));
        bash.args([
            "-c",
            "set -o pipefail; \"$0\" status --from dump.json -o \"$1\" | head -n 1 > /dev/null",
            PROGRAM,
            output,
        ]);
        let outcome = home.finish(&mut bash);
        let stderr = outcome.stderr();
        let mut errors = stderr.lines().filter(|line| !line.starts_with("servers "));
        assert_eq!(
            (outcome.code(), errors.next()),
            (Some(0), None),
            "-o {output}"
        );
    }
}
