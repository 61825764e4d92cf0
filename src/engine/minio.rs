//! MinIO: objects are distributed over the drives of all servers in a pool, whose size is fixed.
//!
//! One probe per pod, without credentials: each server reports whether the cluster has a write quorum, now and without this server. The
//! HTTP codes are from the documentation and were confirmed on a real server.

use super::fingerprint::Fingerprint;
use super::peers::{self, Peer, PeerObjection};
use super::script::single_probe;
use super::sections::Sections;
use super::{Engine, RemovalMethod, Resync};
use crate::model::{Known, Pod, ProbeOutput, Topology};

/// How a workload is recognised as MinIO.
const FINGERPRINT: Fingerprint = Fingerprint {
    labels: &[("app.kubernetes.io/name", Some("minio")), ("v1.min.io/tenant", None)],
    images: &["minio"],
    sidecars: &["operator", "console", "exporter", "client", "sidecar", "kes", "init", "mc", "bucket", "provisioning"],
    ports: &[[9000, 9001]],
    variables: &["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD", "MINIO_VOLUMES"],
};

/// Name of the engine and ID of the probe.
const ID: &str = "minio";

const SCRIPT: &str = concat!(
    include_str!("sections.sh"),
    r#"
code() { curl -sSk -o /dev/null --max-time 2 -w '%{http_code}' "$scheme://127.0.0.1:${MINIO_API_PORT_NUMBER:-9000}/minio/health/$1"; }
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
    recognition: &FINGERPRINT,
    probes: |_, _, container| single_probe(ID, container, SCRIPT),
    read: |_, pods, outputs| read(pods, outputs),
    removal: RemovalMethod::Manual(
        "a pool cannot shrink; only a whole one can be removed, if there is another: `mc admin decommission start ALIAS POOL`",
    ),
    leader_transfer_hint: Some(
        "every server accepts all requests: redirect clients in the proxy or load balancer in front of it",
    ),
    resync: Resync::Never("healing an empty MinIO server has not been tested"),
    ..Engine::UNKNOWN
};

fn read(pods: &[&Pod], outputs: &[&ProbeOutput]) -> Topology {
    peers::topology(pods, |pod| {
        let sections = Sections::read(outputs, pod, ID)?;
        let code = |section| sections.text(section).map(str::trim);
        let serves = match (code("live")?, code("cluster")?) {
            ("200", "200") => true,
            ("200", "503") => false,
            (live, cluster) => return Err(format!("unexpected health status: HTTP {live} and {cluster}")),
        };
        let version = sections.text("version").ok().and_then(|text| text.split_whitespace().nth(2));
        Ok(Peer {
            serves,
            shown_as: (!serves).then(|| "no write quorum".to_owned()),
            version: Known::or_unknown(version.map(super::answer::one_line), "not reported"),
            objections: objections(code("maintenance")),
            ..Peer::named(pod.meta.name.clone())
        })
    })
}

/// The server reports whether the others have a quorum without it.
fn objections(code: Result<&str, String>) -> Vec<PeerObjection> {
    let why = match code {
        Ok("200") => return Vec::new(),
        Ok("412" | "503") => Known::Value("some objects would lose their quorum".to_owned()),
        Ok(other) => Known::unknown(format!("it is unknown whether a quorum would remain (HTTP {other})")),
        Err(why) => Known::unknown(format!("it is unknown whether a quorum would remain ({why})")),
    };
    vec![("quorum", why)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{blockers_of, pod, probe_stdout, removal_refusals, role_names};

    fn answer(cluster: &str, maintenance: &str) -> [ProbeOutput; 1] {
        let version = "minio version RELEASE.2024-11-07T00-52-20Z (commit-id=8a1c0e44)\nRuntime: go1.23.2 linux/amd64";
        let text =
            format!("# live\n200\n# cluster\n{cluster}\n# maintenance\n{maintenance}\n# version\n{version}\n# end\n");
        [probe_stdout("minio-0", "minio", &text)]
    }

    fn read(cluster: &str, maintenance: &str) -> Topology {
        crate::engine::tests::read(&ENGINE, &[pod("minio-0")], &answer(cluster, maintenance))
    }

    #[test]
    fn a_server_reports_whether_it_is_safe_to_stop() {
        let healthy = read("200", "200");
        assert_eq!(healthy.version, Known::Value("RELEASE.2024-11-07T00-52-20Z".to_owned()));
        assert_eq!((role_names(&healthy), blockers_of(&healthy, "minio-0")), (vec!["peer"], vec![]));
        let needed = blockers_of(&read("200", "412"), "minio-0");
        assert_eq!(needed, ["quorum: some objects would lose their quorum"]);
        let unresponsive = blockers_of(&read("200", "000"), "minio-0");
        assert_eq!(unresponsive, ["quorum? it is unknown whether a quorum would remain (HTTP 000)"]);
        assert_eq!(role_names(&read("503", "503")), ["detached"]);
        let unexpected = Known::unknown("unexpected health status: HTTP 200 and 403");
        assert_eq!(read("403", "403").members[0].role, unexpected);
    }

    #[test]
    fn a_server_cannot_be_removed() {
        let objections = removal_refusals(&ENGINE, &[pod("minio-0")], &answer("200", "200"), "minio-0");
        assert_eq!(objections, ["stillMember: minio-0 still has data or a vote"]);
    }
}
