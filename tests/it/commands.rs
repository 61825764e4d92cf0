//! The program as a process: invalid arguments and names, and closed output.

use std::process::Stdio;

use insta::assert_snapshot;

use crate::support::program::{Home, PROGRAM, require_program};

fn output_of(args: &[&str]) -> String {
    Home::new().run(args).screen()
}

#[test]
fn help_shows_the_command_as_kubectl_stateful() {
    for args in [
        &["--help"][..],
        &["-h"],
        &["status", "--help"],
        &["status", "-h"],
        &["report", "--help"],
        &["completion", "--help"],
    ] {
        let outcome = Home::new().run(args);
        assert_eq!(
            (outcome.code(), outcome.stderr().as_str()),
            (Some(0), ""),
            "{args:?}"
        );
        let help = outcome.stdout();
        assert!(help.contains("Usage: kubectl stateful"), "{help}");
        let dashed = help
            .lines()
            .filter(|line| line.contains("kubectl-stateful"));
        let unexpected: Vec<&str> = dashed
            .filter(|line| args[0] != "completion" || line.contains("Usage"))
            .collect();
        assert!(unexpected.is_empty(), "{unexpected:?}");
    }
    let outcome = Home::new().run(&["--version"]);
    assert_eq!(
        (outcome.code(), outcome.stdout()),
        (
            Some(0),
            format!("kubectl-stateful {}\n", env!("CARGO_PKG_VERSION"))
        )
    );
}

#[test]
fn invalid_arguments() {
    assert_snapshot!(output_of(&["statsu"]), @"
    exit code 2
    --- stderr
    error: unrecognized subcommand 'statsu'

      tip: a similar subcommand exists: 'status'

    Usage: kubectl stateful [OPTIONS] <COMMAND>

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "--nmaespace", "shop"]), @"
    exit code 2
    --- stderr
    error: unexpected argument '--nmaespace' found

      tip: a similar argument exists: '--namespace'

    Usage: kubectl stateful status --namespace <NAME> [NAME]...

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "-o", "xml"]), @"
    exit code 2
    --- stderr
    error: invalid value 'xml' for '--output <FORMAT>'
      [possible values: wide, json, yaml, name, prometheus]

      tip: a similar value exists: 'yaml'

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "--request-timeout", "soon"]), @"
    exit code 2
    --- stderr
    error: invalid value 'soon' for '--request-timeout <TIME>': write it as 30s, 2m or 1h

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "--max-lag", "much"]), @"
    exit code 2
    --- stderr
    error: invalid value 'much' for '--max-lag <SIZE>': write it as 16MiB, 500M or a number of bytes

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["completion"]), @"
    exit code 2
    --- stderr
    error: the following required arguments were not provided:
      <SHELL>

    Usage: kubectl stateful completion <SHELL>

    For more information, try '--help'.
    ");
    let nothing = Home::new().run(&[]);
    assert_eq!(nothing.code(), Some(2));
    assert!(
        nothing
            .stderr()
            .contains("Usage: kubectl stateful [OPTIONS] <COMMAND>"),
        "{}",
        nothing.stderr()
    );
}

#[test]
fn invalid_names() {
    assert_snapshot!(output_of(&["status", "deploy/web"]), @"
    exit code 2
    --- stderr
    error: deploy/web is not a StatefulSet
    hint: pass a StatefulSet: NAME, sts/NAME or statefulset/NAME
    ");
    assert_snapshot!(output_of(&["status", "Web_1"]), @"
    exit code 2
    --- stderr
    error: `Web_1` is not a valid name of a StatefulSet
    hint: valid names have only lower-case letters, digits, dashes and dots; `kubectl stateful status` lists them
    ");
    assert_snapshot!(output_of(&["status", "db\u{1b}[2J"]), @r"
    exit code 2
    --- stderr
    error: `db\u{1b}[2J` is not a valid name of a StatefulSet
    hint: valid names have only lower-case letters, digits, dashes and dots; `kubectl stateful status` lists them
    ");
    assert_snapshot!(output_of(&["status", "sts/"]), @"
    exit code 2
    --- stderr
    error: `sts/` is not a valid name of a StatefulSet
    hint: valid names have only lower-case letters, digits, dashes and dots; `kubectl stateful status` lists them
    ");
    assert_snapshot!(output_of(&["report", "job/db"]), @"
    exit code 2
    --- stderr
    error: job/db is not a StatefulSet
    hint: pass a StatefulSet: NAME, sts/NAME or statefulset/NAME
    ");
    assert_snapshot!(output_of(&["status", "db", "-A"]), @"
    exit code 2
    --- stderr
    error: a StatefulSet cannot be selected by name across all namespaces
    hint: pass its namespace with -n, or omit the name
    ");
    assert_snapshot!(output_of(&["report", "db", "-A"]), @"
    exit code 2
    --- stderr
    error: a StatefulSet cannot be selected by name across all namespaces
    hint: pass its namespace with -n, or omit the name
    ");
    assert_snapshot!(output_of(&["status", "-n", "shop", "-A"]), @"
    exit code 2
    --- stderr
    error: the argument '--namespace <NAME>' cannot be used with '--all-namespaces'

    Usage: kubectl stateful status --namespace <NAME> [NAME]...

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "-n", "no/such", "db"]), @"
    exit code 2
    --- stderr
    error: invalid value 'no/such' for '--namespace <NAME>': a namespace has only lower-case letters, digits and dashes

    For more information, try '--help'.
    ");
    assert_snapshot!(output_of(&["status", "-n", ""]), @"
    exit code 2
    --- stderr
    error: no cluster is configured: there is no kubeconfig file; set --kubeconfig or $KUBECONFIG
    ");
}

#[test]
fn closed_output_is_not_an_error() {
    for args in [
        &["completion", "bash"][..],
        &["--help"],
        &["status", "--help"],
        &["__complete", ""],
    ] {
        let home = Home::new();
        let mut child = home.command(PROGRAM);
        let mut child = child
            .args(args)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        drop(child.stdout.take());
        let output = child.wait_with_output().unwrap();
        assert_eq!(
            (
                output.status.code(),
                String::from_utf8(output.stderr).unwrap()
            ),
            (Some(0), String::new()),
            "{args:?}"
        );
    }
    let outcome = Home::new();
    let mut bash = outcome.command(require_program("bash"));
    bash.args([
        "-c",
        "set -o pipefail; \"$0\" completion bash | head -n 1",
        PROGRAM,
    ]);
    let outcome = outcome.finish(&mut bash);
    assert_eq!((outcome.code(), outcome.stderr().as_str()), (Some(0), ""));
}
