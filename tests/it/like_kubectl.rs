//! Kubeconfigs, flags and answers of the server, each through kubectl and through the plugin. Both
//! must end alike, and send the same credentials.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde_json::json;

use crate::support::program::{Home, PROGRAM, kubeconfig, require_program};
use crate::support::server::{Reply, Request, Server, sets};
use crate::support::tls::TLS;

const PLUGIN: &str = "{exec: {apiVersion: client.authentication.k8s.io/v1beta1, command: login}}";

const BUSY: &[u8] = b"HTTP/1.1 429 X\r\nretry-after: 2\r\ncontent-length: 0\r\n\r\n";

/// In the year 2100.
const LATER: u64 = 4_102_444_800;

#[derive(Clone, Copy, Debug, Default)]
struct Case {
    /// In a kubeconfig, `SERVER` stands for the address.
    user: &'static str,
    /// Further fields of the cluster; without any, it has the authority of the server.
    cluster: &'static str,
    flags: &'static [&'static str],
    is_plain_http: bool,
    /// A file that precedes the kubeconfig in `$KUBECONFIG`.
    first_file: Option<&'static str>,
    /// The seconds for which the token of the plugin `login` is valid.
    lifetime: u64,
    /// Whether the server refuses all requests for 1.5 s.
    is_busy: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Result {
    has_succeeded: bool,
    /// The credentials of the requests for StatefulSets.
    identities: BTreeSet<Vec<String>>,
    logins: usize,
    /// The refresh token in the kubeconfig afterwards.
    has_saved_renewal: bool,
}

fn jwt(expiry: u64) -> String {
    let parts = [json!({"alg": "none"}), json!({"exp": expiry}), json!({})];
    parts
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".")
}

fn header<'r>(request: &'r Request, name: &str) -> Option<&'r str> {
    let mut fields = request
        .headers
        .iter()
        .filter_map(|one| one.split_once(": "));
    Some(fields.find(|(own, _)| own.eq_ignore_ascii_case(name))?.1)
}

fn answer(request: &Request) -> Reply {
    let host = header(request, "host").unwrap();
    Reply::json(match request.path.as_str() {
        "/.well-known/openid-configuration" => {
            json!({"token_endpoint": format!("https://{host}/token")}).to_string()
        }
        "/token" => json!({
            "access_token": "a", "token_type": "bearer", "id_token": jwt(LATER),
            "refresh_token": "renewed",
        })
        .to_string(),
        // kubectl has renewed a token even if its request fails.
        "/version" => return Reply::Response(404, "text/plain", String::new()),
        _ => sets(&[]),
    })
}

fn run(case: &Case, program: &str, words: &[&str]) -> Result {
    let (is_busy, first) = (case.is_busy, Mutex::new(None));
    let server = Server::start(move |request| {
        let since = *first.lock().unwrap().get_or_insert_with(Instant::now);
        if is_busy && since.elapsed() < Duration::from_millis(1500) {
            return Reply::Bytes(BUSY);
        }
        answer(request)
    });
    let scheme = if case.is_plain_http { "http" } else { "https" };
    let url = server.url().replace("http", scheme);

    let mut home = Home::new();
    let authority = home.file(".kube/ca.pem", &TLS.authority);
    home.set("SSL_CERT_FILE", authority.display().to_string());
    home.file(".kube/token", "from-a-file");
    std::fs::create_dir(home.path("bin")).unwrap();
    std::os::unix::fs::symlink(require_program("kubectl"), home.path("bin/kubectl")).unwrap();
    let status = format!(
        r#"{{"token":"t","expirationTimestamp":"'$(date -u -d +{}seconds +%FT%TZ)'"}}"#,
        case.lifetime
    );
    let output = format!(
        r#"{{"apiVersion":"client.authentication.k8s.io/v1beta1","kind":"ExecCredential",
        "status":{status}}}"#
    );
    let login = format!("#!/bin/sh\necho >>\"$HOME/logins\"\necho '{output}'\n");
    home.executable("login", &login);

    let cluster = match case.cluster {
        "" => "certificate-authority: ca.pem",
        fields => fields,
    };
    let user = case
        .user
        .replace("SERVER", &url)
        .replace("EXPIRED", &jwt(1))
        .replace("VALID", &jwt(LATER + 1));
    let config = kubeconfig(&url, &user).replace("{server:", &format!("{{{cluster}, server:"));
    let path = home.kubeconfig(&config);
    if let Some(content) = case.first_file {
        let first = home.file("first", content);
        home.set(
            "KUBECONFIG",
            format!("{}:{}", first.display(), path.display()),
        );
    }

    let outcome = home.finish(home.command(program).args(words).args(case.flags));
    let requests = server.requests();
    let identity = |request: &Request| {
        let names = ["authorization", "impersonate-user", "impersonate-group"];
        let value = |name| header(request, name).unwrap_or_default().to_owned();
        names.map(value).to_vec()
    };
    let lists = requests.iter().filter(|one| one.path.contains("/stateful"));
    if is_busy {
        assert!(lists.clone().count() <= 2, "{program}: {requests:#?}");
    }
    Result {
        has_succeeded: outcome.code() == Some(0),
        identities: lists.map(identity).collect(),
        logins: std::fs::read(home.path("logins")).map_or(0, |lines| lines.len()),
        has_saved_renewal: std::fs::read_to_string(path).unwrap().contains("renewed"),
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_plugin_connects_as_kubectl_does() {
    let with_user = |user| Case {
        user,
        lifetime: 900,
        ..Case::default()
    };
    let token = with_user("{token: t}");
    let with_flags = |flags| Case { flags, ..token };
    let cases = [
        token,
        with_user("{tokenFile: token}"),
        with_user("{username: me, password: mine}"),
        with_user("{token: t, as: viewer, as-groups: [readers]}"),
        with_user(PLUGIN),
        Case {
            lifetime: 45,
            ..with_user(PLUGIN)
        },
        Case {
            flags: &["--token", "given"],
            ..with_user(PLUGIN)
        },
        Case {
            flags: &["--token", "given"],
            ..with_user("{token: t, as: viewer}")
        },
        with_user(
            "{auth-provider: {name: oidc, config: {client-id: a, client-secret: b, \
             idp-issuer-url: 'SERVER', id-token: EXPIRED, refresh-token: first}}}",
        ),
        with_user(
            "{auth-provider: {name: oidc, config: {client-id: a, idp-issuer-url: 'SERVER', \
             id-token: VALID}}}",
        ),
        Case {
            is_plain_http: true,
            ..with_user("{token: t, as: viewer}")
        },
        Case {
            is_plain_http: true,
            ..with_user(PLUGIN)
        },
        Case {
            is_plain_http: true,
            ..with_flags(&["--token", "given"])
        },
        Case {
            cluster: "certificate-authority: ''",
            ..token
        },
        Case {
            cluster: "certificate-authority: missing.pem",
            ..token
        },
        Case {
            first_file: Some("apiVersion: v1\nkind: Config\nusers: null\ncurrent-context: ''\n"),
            ..token
        },
        Case {
            is_busy: true,
            ..token
        },
        with_flags(&["--as", "viewer", "--as-group", "readers"]),
        with_flags(&["--insecure-skip-tls-verify=true"]),
        with_flags(&["--insecure-skip-tls-verify=false"]),
        with_flags(&["--tls-server-name", "other.example"]),
        with_flags(&["--context", "missing"]),
        with_flags(&["-v=6"]),
        with_flags(&["--v", "0"]),
        with_flags(&["-n", "first", "-n", "second"]),
        with_flags(&["--cache-dir", "cache", "--disable-compression"]),
    ];
    let (mut successes, mut differences) = (0, Vec::new());
    for case in &cases {
        let list = ["get", "--raw", "/apis/apps/v1/namespaces/shop/statefulsets"];
        let expected = run(case, "kubectl", &list);
        let ours = run(case, PROGRAM, &["status", "--no-probe"]);
        if ours != expected {
            differences.push(format!("{case:?}: {ours:?} instead of {expected:?}"));
        }
        successes += usize::from(expected.has_succeeded);
    }
    assert!(differences.is_empty(), "{differences:#?}");
    assert_eq!(successes, cases.len() - 3);
}
