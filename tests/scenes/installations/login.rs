//! Runs the script of a probe with the variables of a container, and with clients that only record
//! their password.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::exec::Call;

const CLIENTS: [&str; 7] = [
    "clickhouse-client",
    "curl",
    "etcdctl",
    "mariadb",
    "mongosh",
    "psql",
    "redis-cli",
];

/// Whether the client gets the secret in `variable`, and not that of another one.
pub(super) fn passes_password(call: &Call, container: &Value, variable: &str) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    for client in CLIENTS {
        symlink(
            concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/scenes/installations/client.sh"
            ),
            path(client),
        )
        .unwrap();
    }
    let mut script = Command::new("/bin/sh");
    script
        .args(&call.argv[1..])
        .env_clear()
        .env("RECORD", path("record"));
    script.env(
        "PATH",
        format!("{}:/usr/bin:/bin", directory.path().display()),
    );
    for name in container["env"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|one| one["name"].as_str())
    {
        let secret = if name == variable {
            "right-secret"
        } else {
            "other"
        };
        if name.ends_with("_FILE") || name.ends_with("_PATH") {
            fs::write(path(name), secret).unwrap();
            script.env(name, path(name));
        } else {
            script.env(name, secret);
        }
    }
    script.stdin(Stdio::null()).output().unwrap();
    fs::read_to_string(path("record")).is_ok_and(|record| record.contains("right-secret"))
}
