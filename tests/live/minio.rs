//! A pool of MinIO: servers are restarted and migrated, but never removed.

use serde_json::Value;

use crate::failover::{freeze, thaw};
use crate::migrate::{TOGETHER, migrate_member};
use crate::restart::restart;
use crate::support::{Namespace, load_image, proves, row, rows, workload};

fn is_healthy(report: &Value) -> bool {
    rows(report)
        .iter()
        .filter(|row| row["role"]["value"] == "peer" && row["safe"]["answer"] == "yes")
        .count()
        == 4
}

#[track_caller]
fn s3(namespace: &Namespace, path: &str, options: &[&str]) -> String {
    let url = format!("http://127.0.0.1:9000/{path}");
    let curl = [
        "curl",
        "-sSf",
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "-u",
        "root:not-a-secret",
        &url,
    ];
    namespace
        .exec(
            "minio-0",
            &[
                &curl[..],
                &["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"],
                options,
            ]
            .concat(),
        )
        .ok()
}

#[test]
fn minio_servers_are_restarted_and_migrated() {
    load_image("minio:2025");
    let namespace = Namespace::new("minio");
    namespace.start(&workload("minio"), "minio", 4);
    namespace.until("minio", "four servers", is_healthy);
    s3(&namespace, "shop", &["-X", "PUT"]);
    s3(
        &namespace,
        "shop/object",
        &["-X", "PUT", "--data-binary", "kept"],
    );
    namespace.screen("minio");
    namespace.refuses(
        &["scale-down", "minio", "--by", "1"],
        &["a pool cannot shrink"],
    );

    let frozen = freeze(&namespace, "minio-3", |name, _| name == "minio");
    namespace.until("minio", "no server that is safe to stop", |report| {
        row(report, "minio-1")["safe"]["answer"] != "yes"
    });
    thaw(&frozen);
    namespace.until("minio", "four servers", is_healthy);

    restart(&namespace, "minio", &["minio"]);
    let done = migrate_member(&namespace, "minio-1", &TOGETHER);
    namespace.until("minio", "four servers", is_healthy);
    assert_eq!(s3(&namespace, "shop/object", &[]), "kept");
    proves(format!(
        "the object survives a restart and a migration: {done}"
    ));
}
