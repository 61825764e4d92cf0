//! Shell completion: scripts, candidates, errors, and the integration with the real kubectl and
//! bash.

use kubectl_stateful::cli::completion::{Shell, script};

use crate::support::program::{Home, Outcome, PROGRAM, kubeconfig, require_program};
use crate::support::server::{Reply, Request, Server, closed_port, sets};

/// An API server with StatefulSets in two namespaces.
fn cluster() -> Server {
    Server::start(|request: &Request| {
        let path = request.path.split('?').next().unwrap_or_default();
        match path {
            "/apis/apps/v1/namespaces/shop/statefulsets" => Reply::json(sets(&["cache", "db"])),
            "/apis/apps/v1/namespaces/bank/statefulsets" => Reply::json(sets(&["ledger"])),
            "/api/v1/namespaces" => Reply::json(sets(&["bank", "shop"])),
            _ => Reply::Response(404, "text/plain", "404 page not found".to_owned()),
        }
    })
}

fn complete(home: &Home, words: &[&str]) -> Outcome {
    home.finish(home.command(PROGRAM).arg("__complete").args(words))
}

/// The candidates without their descriptions, and the directive.
fn candidates(outcome: &Outcome) -> Vec<String> {
    assert_eq!((outcome.code(), outcome.stderr().as_str()), (Some(0), ""));
    outcome
        .stdout()
        .lines()
        .map(|line| line.split('\t').next().unwrap().to_owned())
        .collect()
}

#[track_caller]
fn assert_completes(home: &Home, words: &[&str], expected: &[&str]) {
    assert_eq!(candidates(&complete(home, words)), expected, "{words:?}");
}

#[test]
fn scripts_in_the_repository_are_up_to_date() {
    let files = [
        (Shell::Bash, "kubectl-stateful.bash"),
        (Shell::Zsh, "kubectl-stateful.zsh"),
        (Shell::Fish, "kubectl-stateful.fish"),
        (Shell::Powershell, "kubectl-stateful.ps1"),
        (Shell::Kubectl, "kubectl_complete-stateful"),
    ];
    for (shell, file) in files {
        let path = format!("{}/completions/{file}", env!("CARGO_MANIFEST_DIR"));
        let committed = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            committed == script(shell).unwrap(),
            "completions/{file} is out of date: run scripts/completions"
        );
    }
}

#[test]
#[ignore = "needs zsh, fish"]
fn scripts_are_valid_in_their_shells() {
    let home = Home::new();
    for (shell, extension) in [
        ("bash", "bash"),
        ("zsh", "zsh"),
        ("fish", "fish"),
        ("sh", ""),
    ] {
        let file = if extension.is_empty() {
            "kubectl_complete-stateful".to_owned()
        } else {
            format!("kubectl-stateful.{extension}")
        };
        let path = format!("{}/completions/{file}", env!("CARGO_MANIFEST_DIR"));
        let outcome = home.finish(home.command(require_program(shell)).args(["-n", &path]));
        assert_eq!(
            (outcome.code(), outcome.stderr().as_str()),
            (Some(0), ""),
            "{shell} -n {file}"
        );
    }
}

const ALL: [&str; 23] = [
    "status",
    "report",
    "diff",
    "scale-down",
    "scale-up",
    "promote",
    "migrate",
    "drain",
    "resize",
    "rebuild",
    "adopt",
    "cleanup",
    "restart",
    "rollout",
    "recreate",
    "resume",
    "undo",
    "history",
    "exec",
    "debug",
    "completion",
    "options",
    ":4",
];

#[test]
fn commands_flags_and_values_are_completed() {
    let home = Home::new();
    assert_completes(&home, &[], &ALL);
    assert_completes(&home, &[""], &ALL);
    assert_completes(&home, &["st"], &["status", ":4"]);
    assert_completes(&home, &["completion", "f"], &["fish", ":4"]);
    assert_completes(
        &home,
        &["status", "-o", ""],
        &["wide", "json", "yaml", "name", "prometheus", ":4"],
    );
    assert_completes(&home, &["status", "--output=j"], &["--output=json", ":4"]);
    assert_completes(
        &home,
        &["status", "--engine", "p"],
        &["patroni", "postgres", ":4"],
    );
    assert_completes(&home, &["status", "--no-he"], &["--no-headers", ":4"]);
    assert_completes(&home, &["nonsense", ""], &ALL);
}

#[test]
fn names_come_from_the_cluster() {
    let server = cluster();
    let home = Home::at(&server.url());
    assert_completes(&home, &["status", ""], &["cache", "db", ":4"]);
    assert_completes(&home, &["status", "d"], &["db", ":4"]);
    assert_completes(&home, &["status", "x"], &[":4"]);
    assert_completes(&home, &["status", "db", ""], &["cache", ":4"]);
    assert_completes(&home, &["status", "sts", "d"], &["db", ":4"]);
    assert_completes(&home, &["status", "sts/"], &["sts/cache", "sts/db", ":4"]);
    assert_completes(
        &home,
        &["status", "statefulset/d"],
        &["statefulset/db", ":4"],
    );
    assert_completes(&home, &["status", "deploy/"], &[":4"]);
    assert_completes(&home, &["report", ""], &["cache", "db", ":4"]);
    assert_completes(&home, &["status", "-n", ""], &["bank", "shop", ":4"]);
    assert_completes(
        &home,
        &["status", "--namespace=b"],
        &["--namespace=bank", ":4"],
    );
    assert_completes(&home, &["-n", "b"], &["bank", ":4"]);
    assert_completes(&home, &["status", "--context", ""], &["here", ":4"]);
    assert_completes(&home, &["--cluster", ""], &["main", ":4"]);
    assert_completes(&home, &["status", "--user="], &["--user=me", ":4"]);
}

#[test]
fn only_metadata_is_requested() {
    let server = cluster();
    let home = Home::at(&server.url());
    assert_completes(&home, &["status", ""], &["cache", "db", ":4"]);
    let requests = server.requests();
    assert_eq!(requests.len(), 1);
    assert!(
        requests[0]
            .headers
            .iter()
            .any(|line| line.contains("as=PartialObjectMetadataList")),
        "{requests:?}"
    );
    assert_completes(&home, &["status", "--no-probe", "--fr"], &["--from", ":4"]);
    assert_eq!(
        server.requests().len(),
        1,
        "completing a flag needs no names"
    );
}

#[test]
fn names_are_completed_with_the_connection_flags_on_the_line() {
    let server = cluster();
    let mut home = Home::at(&server.url());
    for words in [
        &["status", "-n", "bank", ""][..],
        &["status", "-nbank", ""],
        &["status", "-n=bank", ""],
        &["status", "--namespace", "bank", ""],
        &["status", "--namespace=bank", ""],
        &["status", "--namespace", "=", "bank", ""],
        &["-n", "bank", "status", ""],
        &["status", "-n", "shop", "-n", "bank", ""],
        &[
            "status",
            "--no-probe",
            "--max-lag",
            "1Mi",
            "-n",
            "bank",
            "-l",
            "a=b",
            "",
        ],
        &[
            "status",
            "--watch",
            "--quiet",
            "--output=wide",
            "--namespace=bank",
            "",
        ],
    ] {
        assert_completes(&home, words, &["ledger", ":4"]);
    }
    assert_completes(&home, &["status", "-A", ""], &[":4"]);
    let other = home.file("other", kubeconfig(&server.url(), "{}"));
    let other = other.to_str().unwrap().to_owned();
    home.kubeconfig(&kubeconfig(
        &format!("http://127.0.0.1:{}", closed_port()),
        "{}",
    ));
    assert_completes(
        &home,
        &["status", "--kubeconfig", &other, "d"],
        &["db", ":4"],
    );
    assert_completes(
        &home,
        &["status", "--server", &server.url(), "d"],
        &["db", ":4"],
    );
    assert_completes(&home, &["status", "d"], &[":4"]);
    home.set("KUBECONFIG", other);
    assert_completes(&home, &["status", "d"], &["db", ":4"]);
    assert_completes(&home, &["status", "--context", "nowhere", "d"], &[":4"]);
}

#[test]
fn names_come_from_the_file_of_the_from_flag() {
    let server = cluster();
    let home = Home::at(&server.url());
    home.file(
        "dump.json",
        r#"{"kind":"List","items":[
            {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"name":"es",
              "namespace":"logs"}},
            {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"name":"mq",
              "namespace":"shop"}}]}"#,
    );
    assert_completes(
        &home,
        &["status", "--from", "dump.json", ""],
        &["es", "mq", ":4"],
    );
    assert_completes(
        &home,
        &["status", "--from=dump.json", "-n", "logs", ""],
        &["es", ":4"],
    );
    assert_completes(
        &home,
        &["status", "--from=dump.json", "-n", ""],
        &["logs", "shop", ":4"],
    );
    assert_completes(&home, &["status", "--from", "-", ""], &[":4"]);
    assert_completes(&home, &["status", "--from", "nothing", ""], &[":4"]);
    assert_eq!(server.requests().len(), 0);
}

#[test]
fn the_shell_completes_files_only_for_flags_that_take_a_path() {
    let home = Home::new();
    home.file("dump.json", "{}");
    for words in [
        &["status", "--from", ""][..],
        &["status", "--from", "du"],
        &["status", "--from="],
        &["report", "--file", "d"],
        &["status", "--kubeconfig", ""],
        &["--kubeconfig="],
        &["status", "--certificate-authority", ""],
        &["status", "--client-key", ""],
    ] {
        assert_completes(&home, words, &[":0"]);
    }
    for words in [
        &["status", ""][..],
        &["status", "du"],
        &["status", "--container", ""],
        &["status", "-l", ""],
    ] {
        assert_completes(&home, words, &[":4"]);
    }
}

#[test]
fn failures_are_silent_and_fast() {
    let hanging = Server::always(Reply::Hang);
    let plugin = |script: &str| {
        let mut home = Home::new();
        home.executable(
            "plugin",
            &format!("#!/bin/sh\necho complaint >&2\n{script}\n"),
        );
        let user = "{exec: {apiVersion: client.authentication.k8s.io/v1, command: plugin, args: \
                    [hunter2]}}";
        home.kubeconfig(&kubeconfig(&hanging.url(), user));
        home
    };
    let configured = |content: &str| {
        let mut home = Home::new();
        home.kubeconfig(content);
        home
    };
    let at = |reply: Reply| {
        let server = Server::always(reply);
        (Home::at(&server.url()), server)
    };
    let servers = [
        at(Reply::Hang),
        at(Reply::json("{}")),
        at(Reply::json("[1, 2")),
        at(Reply::json(
            r#"{"items":[{"metadata":{"name":["db"]}}, 7, null]}"#,
        )),
        at(Reply::Bytes(b"\x16\x03garbage")),
        at(Reply::Bytes(
            b"HTTP/1.1 200 OK\r\ncontent-length: 900\r\n\r\n{\"items\": [",
        )),
        at(Reply::Response(403, "text/html", "<html>".to_owned())),
        at(Reply::Response(503, "text/plain", "busy".to_owned())),
    ];
    let homes = [
        Home::new(),
        Home::at(&format!("http://127.0.0.1:{}", closed_port())),
        Home::at("https://no-such-host.invalid"),
        Home::at("::::"),
        configured("{"),
        configured("contexts: 7"),
        configured(""),
        plugin("sleep 60; : >\"$HOME/awaited\""),
        plugin("exit 3"),
        plugin("echo hunter2"),
        plugin("echo garbage >&2; cat"),
    ];
    for (number, home) in servers
        .iter()
        .map(|(home, _)| home)
        .chain(&homes)
        .enumerate()
    {
        for words in [
            &["status", ""][..],
            &["status", "-n", ""],
            &["status", "--user", "x"],
        ] {
            let outcome = complete(home, words);
            assert_eq!(
                (candidates(&outcome), number),
                (vec![":4".to_owned()], number),
                "{words:?}"
            );
            assert!(
                !home.path("awaited").exists(),
                "it has waited for a credential plugin that hangs"
            );
        }
    }
}

#[test]
fn invalid_input_prints_no_errors() {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    let server = cluster();
    let home = Home::at(&server.url());
    for words in [
        &["--", "", "status"][..],
        &["status", "--request-timeout", "soon", ""],
        &["status", "--namespace", "--", ""],
        &["status", "=", "=", ""],
        &["status", "--bogus=1", "-Z", ""],
        &["status", "--help", ""],
        &["status", "\u{1b}[31m", "\n", "d\n"],
        &["status", "-"],
    ] {
        let outcome = complete(&home, words);
        assert_eq!(
            (outcome.code(), outcome.stderr().as_str()),
            (Some(0), ""),
            "{words:?}"
        );
        assert!(
            outcome.stdout().ends_with(":4\n"),
            "{words:?}: {}",
            outcome.stdout()
        );
    }
    let outcome = home.finish(
        home.command(PROGRAM)
            .arg("__complete")
            .arg("status")
            .arg(OsStr::from_bytes(b"\xff\xfe")),
    );
    assert_eq!(candidates(&outcome), [":4"]);
}

#[test]
fn the_program_completes_when_started_as_kubectl_complete_stateful() {
    let server = cluster();
    let home = Home::at(&server.url());
    home.file("bin/keep", "");
    let name = home.path("bin/kubectl_complete-stateful");
    std::os::unix::fs::symlink(PROGRAM, &name).unwrap();
    assert_eq!(
        candidates(&home.finish(home.command(&name).args(["status", ""]))),
        ["cache", "db", ":4"]
    );
    // The user's input may equal the name of the hidden command.
    assert_eq!(
        candidates(&home.finish(home.command(&name).args(["__complete"]))),
        [":4"]
    );
}

/// A home directory with the program and the shim on PATH, as installed by krew and the README.
fn home_with_plugin(server: &Server) -> Home {
    let mut home = Home::at(&server.url());
    let kubectl = require_program("kubectl");
    let directories = [
        home.path("bin"),
        kubectl.parent().unwrap().into(),
        "/usr/bin".into(),
        "/bin".into(),
    ];
    home.set(
        "PATH",
        std::env::join_paths(directories)
            .unwrap()
            .into_string()
            .unwrap(),
    );
    home.executable(
        "kubectl_complete-stateful",
        include_str!("../../completions/kubectl_complete-stateful"),
    );
    std::os::unix::fs::symlink(PROGRAM, home.path("bin/kubectl-stateful")).unwrap();
    home
}

#[test]
#[ignore = "needs kubectl"]
fn completion_works_through_kubectl() {
    let server = cluster();
    let home = home_with_plugin(&server);
    let complete = |words: &[&str]| {
        let outcome = home.finish(
            home.command(require_program("kubectl"))
                .arg("__complete")
                .arg("stateful")
                .args(words),
        );
        assert_eq!(outcome.code(), Some(0), "{}", outcome.stderr());
        outcome.stdout()
    };
    assert_eq!(complete(&["status", ""]), "cache\ndb\n:4\n");
    assert_eq!(complete(&["status", "sts/d"]), "sts/db\n:4\n");
    assert_eq!(
        complete(&["status", "--namespace=bank", ""]),
        "ledger\n:4\n"
    );
    assert_eq!(complete(&["status", "-n", "b"]), "bank\n:4\n");
    assert_eq!(complete(&["status", "--from", ""]), ":0\n");
    assert!(
        complete(&[""]).starts_with("status\tShow the members"),
        "{}",
        complete(&[""])
    );
}

/// Completes a line in bash with kubectl's completion loaded, and prints the candidates.
const TAB: &str = r#"
kubectl completion bash > kubectl.bash && source kubectl.bash
# A replacement for the function of the package bash-completion.
# Like the original with -n =:, it splits only at blanks.
_get_comp_words_by_ref() { words=("${COMP_WORDS[@]}") cword=$COMP_CWORD \
  cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD-1]}; }
__ltrim_colon_completions() { :; }
BASH_COMP_DEBUG_FILE=log
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_LINE="$*" COMP_TYPE=9 COMP_KEY=9
COMP_POINT=${#COMP_LINE}
# Outside of a real completion, compopt prints an error.
__start_kubectl 2>/dev/null
grep -o 'directive is: .*' log | tail -n 1
printf '%s\n' "${COMPREPLY[@]}"
"#;

#[test]
#[ignore = "needs kubectl"]
fn the_tab_key_works_in_bash() {
    let server = cluster();
    let home = home_with_plugin(&server);
    let tab = |words: &[&str]| {
        let mut bash = home.command(require_program("bash"));
        bash.args([
            "--norc",
            "--noprofile",
            "-c",
            TAB,
            "bash",
            "kubectl",
            "stateful",
        ])
        .args(words);
        let outcome = home.finish(&mut bash);
        assert_eq!((outcome.code(), outcome.stderr().as_str()), (Some(0), ""));
        outcome
            .stdout()
            .lines()
            .map(|line| line.trim().to_owned())
            .collect::<Vec<_>>()
    };
    let no_files = "directive is: 4";
    assert_eq!(tab(&["status", ""]), [no_files, "cache", "db"]);
    assert_eq!(tab(&["status", "sts/d"]), [no_files, "sts/db"]);
    assert_eq!(tab(&["status", "db", "-n", "s"]), [no_files, "shop"]);
    // No candidates, and the directive allows bash to complete files.
    assert_eq!(tab(&["status", "--from", ""]), ["directive is: 0", ""]);
    assert_eq!(tab(&["stat"]), [no_files, "status"]);
}

#[test]
#[ignore = "needs kubectl"]
fn the_bash_script_completes_kubectl_stateful() {
    let server = cluster();
    let home = home_with_plugin(&server);
    let script = format!(
        "{}/completions/kubectl-stateful.bash",
        env!("CARGO_MANIFEST_DIR")
    );
    let tab = r#"source "$1"; shift
COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_TYPE=9
_clap_complete_kubectl_stateful kubectl-stateful "${COMP_WORDS[COMP_CWORD]}" 2>/dev/null
IFS=$'\013'; printf '%s\n' "${COMPREPLY[@]}""#;
    let run = |words: &[&str]| {
        let mut bash = home.command(require_program("bash"));
        bash.args([
            "--norc",
            "--noprofile",
            "-c",
            tab,
            "bash",
            &script,
            "kubectl-stateful",
        ])
        .args(words);
        let outcome = home.finish(&mut bash);
        assert_eq!((outcome.code(), outcome.stderr().as_str()), (Some(0), ""));
        outcome
            .stdout()
            .lines()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert_eq!(run(&["status", "d"]), ["db"]);
    assert_eq!(run(&["status", "-n", "bank", "l"]), ["ledger"]);
    assert_eq!(run(&["stat"]), ["status"]);
}
