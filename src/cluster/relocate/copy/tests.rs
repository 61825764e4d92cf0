#[test]
fn a_mover_that_still_runs_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let script = format!(
        "set -e; cp $(command -v sleep) mover-1; ./mover-1 5 & until [ /proc/$!/exe -ef mover-1 ]; do kill -0 $!; done; {}; wait $!",
        super::stop_movers_script(".")
    );
    let output = std::process::Command::new("sh").args(["-c", &script]).current_dir(&directory).output().unwrap();
    assert_eq!(output.status.code(), Some(128 + 9), "{output:?}");
}
