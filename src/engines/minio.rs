//! MinIO: objects are distributed over the drives of all servers in a pool, whose size is fixed.
//!
//! One probe per pod, without credentials: each server reports whether the cluster has a write
//! quorum, now and without this server. `tests/data/minio` was recorded from a pool of four
//! servers.

use crate::engine_api::data_directory::DataFormat;
use crate::engine_api::fingerprint::Fingerprint;
use crate::engine_api::peers::{self, Peer};
use crate::engine_api::script::single_probe;
use crate::engine_api::sections::Sections;
use crate::engine_api::{
    AdditionMethod, Engine, Joining, LeaderTransfer, RemovalMethod, Resync, probed,
};
use crate::model::{Known, Objection, Pod, ProbeOutput, Rule, Topology};

/// How a workload is recognised as MinIO.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[
        ("app.kubernetes.io/name", Some("minio")),
        ("v1.min.io/tenant", None),
    ],
    images: &["minio"],
    sidecars: &[
        "operator",
        "console",
        "exporter",
        "client",
        "sidecar",
        "kes",
        "init",
        "mc",
        "bucket",
        "provisioning",
    ],
    ports: &[&[9000, 9001]],
    variables: &["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD", "MINIO_VOLUMES"],
};

/// Name of the engine and ID of the probe.
const ID: &str = "minio";

const SCRIPT: &str = concat!(
    include_str!("sections.sh"),
    r#"
code() {
  curl -sSk -o /dev/null --max-time 2 -w '%{http_code}' \
    "$scheme://127.0.0.1:${MINIO_API_PORT_NUMBER:-9000}/minio/health/$1"
}
command -v curl >/dev/null 2>&1 || { echo "curl not found in the container" >&2; exit 127; }
scheme=http
# A server with TLS does not respond properly to plain HTTP.
if [ "$(code live)" != 200 ]; then scheme=https; fi
print_section live code live || exit
print_section cluster code cluster
print_section maintenance code 'cluster?maintenance=true'
print_section version minio --version
echo '# end'
"#
);

/// The entry in `ENGINES`.
pub(super) const ENGINE: Engine = Engine {
    name: ID,
    title: "MinIO",
    directories: r#"configured "server MINIO_VOLUMES MINIO_DATA_DIR"; at /data /export*"#,
    is_verified: true,
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read: |_, pods, outputs| read(pods, outputs),
    removal: RemovalMethod::Manual(
        "a pool cannot shrink; only a whole one can be removed, if there is another: `mc admin \
         decommission start ALIAS POOL`",
    ),
    leader_transfer: LeaderTransfer::Manual(
        "every server accepts all requests: redirect clients in the proxy or load balancer in \
         front of it",
    ),
    resync: Resync::Manual {
        why: "without a login, no plan can tell when MinIO has healed an empty drive",
        steps: "delete its PVCs and its pod; MinIO heals the new drives by itself, and until then \
                no other server is safe to stop",
    },
    role_probes: &[ID],
    addition: AdditionMethod {
        joining: Joining::Template(|_, _| Some(fixed_pool())),
        risk: None,
        ..AdditionMethod::BY_TEMPLATE
    },
    peer_ports: &[9000],
    data_format: Some(DataFormat::Files),
    ..Engine::UNKNOWN
};

fn fixed_pool() -> Objection {
    let objection = Rule::Unsupported
        .permanent("a server pool of MinIO cannot grow")
        .requirement("its size is fixed");
    objection.fix("add another server pool instead")
}

fn read(pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    let probed_pods = probed::parse(pods, outputs, |outputs, pod| {
        Sections::read(outputs, pod, ID)
    });
    peers::topology(&probed_pods, |probed| {
        let sections = probed.answer()?;
        let code = |section| sections.text(section).map(str::trim);
        let serves = match (code("live")?, code("cluster")?) {
            ("200", "200") => true,
            ("200", "503") => false,
            (live, cluster) => {
                return Err(format!(
                    "unexpected health status: HTTP {live} and {cluster}"
                ));
            }
        };
        let version = sections
            .text("version")
            .ok()
            .and_then(|text| text.split_whitespace().nth(2));
        Ok(Peer {
            serves,
            shown_as: (!serves).then(|| "no write quorum".to_owned()),
            version: Known::or_unknown(
                version.map(crate::engine_api::answer::identifier),
                "not reported",
            ),
            objections: objections(code("maintenance")),
            ..Peer::named(probed.name().to_owned())
        })
    })
}

/// The server reports whether the others have a quorum without it.
fn objections(code: Result<&str, String>) -> Vec<Objection> {
    let why = match code {
        Ok("200") => return Vec::new(),
        Ok("412" | "503") => Known::Value("some objects would lose their quorum".to_owned()),
        Ok(other) => Known::unknown(format!(
            "it is unknown whether a quorum would remain (HTTP {other})"
        )),
        Err(why) => Known::unknown(format!(
            "it is unknown whether a quorum would remain ({why})"
        )),
    };
    vec![Rule::Quorum.for_now(why)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engines::tests::{
        blockers_of, pod, probe_stdout, recorded, removal_refusals, replace_in_outputs, role_names,
    };

    fn answer(scene: &str) -> [ProbeOutput; 1] {
        [probe_stdout(
            "minio-0",
            "minio",
            &recorded(&format!("minio/2025-01-20/{scene}.txt")),
        )]
    }

    fn read(outputs: &[ProbeOutput]) -> Topology {
        crate::engines::tests::read(&ENGINE, &[pod("minio-0")], outputs)
    }

    #[test]
    fn a_server_reports_whether_it_is_safe_to_stop() {
        let healthy = read(&answer("healthy"));
        assert_eq!(
            healthy.version,
            Known::Value("RELEASE.2025-01-20T14-49-07Z".to_owned())
        );
        assert_eq!(
            (role_names(&healthy), blockers_of(&healthy, "minio-0")),
            (vec!["peer"], vec![])
        );
        let needed = blockers_of(&read(&answer("one-down")), "minio-0");
        assert_eq!(needed, ["quorum: some objects would lose their quorum"]);
        assert_eq!(role_names(&read(&answer("quorum-lost"))), ["detached"]);
    }

    #[test]
    fn a_missing_or_unexpected_status_counts_as_unknown() {
        // For some seconds, the health check waits for a server that hangs.
        assert_eq!(
            read(&answer("one-unresponsive")).members[0].role,
            Known::unknown("no response for cluster")
        );
        let changed = |from, to| read(&replace_in_outputs(&answer("healthy"), from, to));
        let blockers = blockers_of(&changed("maintenance\n200", "maintenance\n500"), "minio-0");
        assert_eq!(
            blockers,
            ["quorum? it is unknown whether a quorum would remain (HTTP 500)"]
        );
        let unexpected = Known::unknown("unexpected health status: HTTP 200 and 403");
        assert_eq!(
            changed("cluster\n200", "cluster\n403").members[0].role,
            unexpected
        );
    }

    #[test]
    fn a_server_cannot_be_removed() {
        let objections =
            removal_refusals(&ENGINE, &[pod("minio-0")], &answer("healthy"), "minio-0");
        assert_eq!(
            objections,
            ["stillMember: minio-0 still has data or a vote"]
        );
    }
}
