//! Entry point of `stateful-mover`, which the plugin starts in a pod.

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    use kubectl_stateful_mover::command;

    command::main(
        std::env::args_os().collect(),
        std::io::stdin().lock(),
        Box::new(std::io::stdout()),
    )
}

/// It runs only on Linux nodes; other platforms build this stub.
#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    ExitCode::from(2)
}
