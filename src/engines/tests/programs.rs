//! Scripts with programs that only print. `tests/scripts` runs others on real servers.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use itertools::iproduct;

use crate::engine_api::script::{change_argv, probe_argv};
use crate::model::{Answer, Outcome, Script};

/// The shells of common images, if they are installed.
fn shells() -> impl Iterator<Item = &'static [&'static str]> {
    let all: [&[&str]; 3] = [&["sh"], &["bash", "--posix"], &["busybox", "sh"]];
    all.into_iter().filter(|shell| {
        ["/bin", "/usr/bin"]
            .iter()
            .any(|path| Path::new(path).join(shell[0]).exists())
    })
}

/// Runs a command with these programs, which are shell scripts, and returns its result. All of them
/// print a warning first.
#[track_caller]
pub(in crate::engines) fn run(argv: &[String], programs: &[(&str, &str)]) -> Outcome {
    let outcomes: Vec<Outcome> = shells()
        .map(|shell| run_in(shell, argv, programs))
        .collect();
    let kind = std::mem::discriminant::<Outcome>;
    assert!(
        outcomes
            .iter()
            .all(|outcome| kind(outcome) == kind(&outcomes[0])),
        "the shells differ: {outcomes:?}"
    );
    outcomes[0].clone()
}

/// Runs a probe with these variables (`A=1 B=2`), and returns its output in one line; if it fails,
/// its last error message. `files` are programs as in [`run`], and appear in each of the
/// `directories`, too.
#[track_caller]
pub(in crate::engines) fn probe_output(
    argv: &[String],
    variables: &str,
    directories: &[&str],
    files: &[(&str, &str)],
) -> String {
    let probe = directories
        .iter()
        .fold(argv[2].clone(), |script, directory| {
            script.replace(directory, "$TEST")
        });
    let script = format!(
        "probe() (\nset +eu -a\n{variables}\n\
         set +a\n{probe}\n)\noutput=$(probe \"$@\" 2>\"$TEST/errors\") || output=$(tail -n 1 \
         \"$TEST/errors\")\nok \"$output\"\n"
    );
    let arguments: Vec<&str> = argv[4..].iter().map(String::as_str).collect();
    match run(&change_argv(&script, &arguments), files) {
        Outcome::Done(output) => output,
        other @ (Outcome::Warned(_)
        | Outcome::Again(_)
        | Outcome::More(_)
        | Outcome::Failed(_)
        | Outcome::Unknown(_)) => {
            panic!("{other:?}")
        }
    }
}

fn run_in(shell: &[&str], argv: &[String], programs: &[(&str, &str)]) -> Outcome {
    let directory = tempfile::tempdir().unwrap();
    for (name, script) in programs {
        let file = directory.path().join(name);
        fs::write(
            &file,
            format!("#!/bin/sh\necho 'WARNING: an error' >&2\n{script}\n"),
        )
        .unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = Command::new(shell[0]);
    command
        .args(&shell[1..])
        .args(&Script::command()[1..])
        .env_clear();
    command
        .env(
            "PATH",
            format!("{}:/usr/bin:/bin", directory.path().display()),
        )
        .env("TEST", directory.path());
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut process = command.spawn().unwrap();
    let input = Script::of(argv).unwrap().input(false);
    process
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    let output = process.wait_with_output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let exit_code = output.status.code().unwrap();
    Outcome::of(
        argv,
        Answer::Ended {
            exit_code,
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        },
    )
}

#[test]
fn a_script_reports_only_its_own_result() {
    let run = |script: &str, program: &str| {
        run(
            &change_argv(script, &["it's", "two\nlines"]),
            &[("program", program)],
        )
    };
    assert_eq!(
        run("program\nok \"$2\"\n", "echo ok"),
        Outcome::Done("two lines".to_owned())
    );
    let unknown = |why: &str| Outcome::Unknown(format!("it ended without a result: {why}"));
    assert_eq!(
        run("program\nok\n", "echo 'Error: no'; exit 1"),
        unknown("Error: no")
    );
    assert_eq!(
        run("value=$(program)\nok \"$value\"\n", "exit 1"),
        unknown("WARNING: an error")
    );
    assert_eq!(
        run("attempt program\nok\n", "echo 'Error: busy'; exit 1"),
        Outcome::Again("Error: busy".to_owned())
    );
    let denied = "Error: permission denied";
    assert_eq!(
        run("attempt program\nok\n", &format!("echo '{denied}'; exit 1")),
        Outcome::Failed(denied.to_owned())
    );
    assert!(matches!(
        run("attempt missing\nok\n", ""),
        Outcome::Failed(why) if why.contains("not found")
    ));
}

/// `ok "$(program)"` would report success if the program fails.
#[test]
fn no_script_reports_the_output_of_a_program_without_its_exit_code() {
    let mut directories = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().path())
        {
            if entry.is_dir() {
                directories.push(entry);
            } else if entry.extension().is_some_and(|end| end == "sh") {
                let text = fs::read_to_string(&entry).unwrap();
                let wrong = text
                    .lines()
                    .find(|line| line.trim_start().starts_with("ok ") && line.contains("$("));
                assert_eq!(wrong, None, "{}", entry.display());
            }
        }
    }
}

#[test]
fn a_repeated_script_runs_once_for_each_request_and_its_shell_ends_when_idle() {
    let argv = Script::argv(
        r#"printf %s "$1${seen-}"; seen=yes; cat; [ ! -e ran ] || exec sleep 60; : >ran; exit 3"#,
        &["it's"],
    );
    for shell in shells() {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new(shell[0]);
        command
            .args(&shell[1..])
            .args(&Script::repeating_command("|", 60, 1)[1..])
            .current_dir(&directory);
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut stays_open = process.stdin.take().unwrap();
        stays_open
            .write_all((Script::of(&argv).unwrap().input(false) + "1\n").as_bytes())
            .unwrap();
        let output = process.wait_with_output().unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "it's|3\nit's|124\n",
            "{shell:?}"
        );
        assert!(
            output.status.success(),
            "PostgreSQL as process 1 may take another exit code for a crash"
        );
    }
}

#[test]
fn a_waiting_shell_runs_the_scripts_that_are_asked_for_and_ends_when_idle() {
    let input = |text, reads| {
        Script::of(&Script::argv(text, &["it's"]))
            .unwrap()
            .input(reads)
    };
    let scripts = [
        input("opened=yes", true),
        input(r#"read -r line; printf %s "$1 $line"; exit 3"#, true),
        input(
            r#"set -e; echo "$opened"; opened=no; false; echo more"#,
            false,
        ),
    ]
    .concat();
    let requests = format!("{scripts}2\n1\nhere\n2\nunread\n1\nnever\n");
    let cases = [
        (scripts.as_str(), "|0\n"),
        (&requests, "|0\nyes\n|1\nit's here|3\nyes\n|1\n"),
    ];
    for (shell, (input, expected)) in iproduct!(shells(), cases) {
        let idle_seconds = if input == scripts { 1 } else { 60 };
        let mut process = Command::new(shell[0])
            .args(&shell[1..])
            .args(&Script::waiting_command("|", 2, idle_seconds)[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stays_open = process.stdin.take().unwrap();
        stays_open.write_all(input.as_bytes()).unwrap();
        let output = process.wait_with_output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(
            (printed.as_ref(), output.status.code()),
            (expected, Some(0)),
            "{shell:?}"
        );
    }
}

/// Process 1 of a container is its server, which reaps no orphans: like `sleep` here.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs root"]
fn a_probe_leaves_no_process_to_the_server() {
    let ends = "echo answer | cat";
    let hangs = "reply=$(sleep 600 | cat); sleep 600";
    for (shell, (script, expected)) in iproduct!(shells(), [(ends, 0), (hangs, 124)]) {
        let probe = [&Script::timeout_prefix(2)[1..], &Script::argv(script, &[])].concat();
        let count = r#"{ "$@" >/dev/null; code=$?; sleep 1.5; set -- /proc/[0-9]*
            echo "$code $#"; } & exec sleep 600"#;
        let mut container = Command::new("unshare")
            .args([
                "--pid",
                "--kill-child",
                "--mount-proc",
                "sh",
                "-c",
                count,
                "sh",
            ])
            .args(shell)
            .args(probe)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(container.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        container.kill().unwrap();
        container.wait().unwrap();
        // The server, and the shell that counts.
        assert_eq!(line, format!("{expected} 2\n"), "{shell:?}: {script}");
    }
}

/// Runs a tool that needs 64 MiB in a container with these files of its control group.
#[cfg(target_os = "linux")]
fn run_tool(membership: &str, files: &[(&str, u64)], stat: &str) -> String {
    let mut script = format!("mkdir -p $TEST/memory; echo '{membership}' >$TEST/cgroup\n");
    for (name, mib) in files {
        let line = format!("echo {} >$TEST/{name}\n", mib << 20);
        script.push_str(&line);
    }
    let line = format!("printf '{stat}' | tee $TEST/memory.stat >$TEST/memory/memory.stat\n");
    script.push_str(&line);
    script.push_str("with_room 64 heap_mib 48\n");
    let directories = ["/sys/fs/cgroup", "/proc/self"];
    probe_output(&probe_argv(&script, &[]), "", &directories, &[])
}

#[cfg(target_os = "linux")]
#[test]
fn a_tool_starts_only_with_room_below_the_memory_limit() {
    let no_room = "the container has less than 64 MiB free below its memory limit";
    let v1 = [
        ("memory/memory.limit_in_bytes", 768),
        ("memory/memory.usage_in_bytes", 758),
    ];
    let v2 = [("memory.max", 768), ("memory.current", 758)];
    let of_v1 = "5:cpu,cpuacct:/pod\n4:memory:/pod\n0::/";
    // 30 and 40 MiB of page cache. Shared memory cannot be reclaimed.
    let cached = "active_file 31457280\\ninactive_file 41943040\\nshmem 104857600\\n";
    let cached_in_v1 = cached.replace("inactive", "total_inactive");
    let cached_in_v1 = format!("total_{cached_in_v1}");

    assert_eq!(run_tool(of_v1, &v1, "total_rss 1\\n"), no_room);
    assert_eq!(run_tool(of_v1, &v1, &cached_in_v1), "32");
    assert_eq!(run_tool("0::/", &v2, "anon 1\\n"), no_room);
    assert_eq!(run_tool("0::/", &v2, cached), "32");
    assert_eq!(run_tool("0::/", &[], ""), "128", "without a limit");
}
