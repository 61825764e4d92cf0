//! The program as a process: messages when the cluster is unavailable.

use insta::assert_snapshot;

use crate::support::program::{Home, Outcome, kubeconfig};
use crate::support::server::{Reply, Server, closed_port};

fn output_of(args: &[&str]) -> String {
    Home::new().run(args).screen()
}

/// Runs `status` on a cluster that returns the same reply to every request.
fn status_with_reply(reply: Reply) -> Outcome {
    let server = Server::always(reply);
    Home::at(&server.url()).run(&["status"])
}

#[test]
fn invalid_kubeconfigs() {
    assert_snapshot!(output_of(&["status"]), @"
    exit code 2
    --- stderr
    error: no cluster is configured: there is no kubeconfig file; set --kubeconfig or $KUBECONFIG
    ");
    assert_snapshot!(output_of(&["status", "--kubeconfig", "nothing"]), @"
    exit code 7
    --- stderr
    error: the kubeconfig nothing cannot be read: No such file or directory (os error 2)
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    assert_snapshot!(output_of(&["status", "--kubeconfig", "."]), @"
    exit code 7
    --- stderr
    error: the kubeconfig . cannot be read: Is a directory (os error 21)
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    let with = |content: &str, args: &[&str]| {
        let mut home = Home::new();
        home.kubeconfig(content);
        home.run(&[&["status"], args].concat()).screen()
    };
    assert_snapshot!(with("{", &[]), @"
    exit code 7
    --- stderr
    error: the kubeconfig HOME/.kube/config is not valid: line 1 column 1: unclosed bracket '{'
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    assert_snapshot!(with("contexts: 7", &[]), @"
    exit code 7
    --- stderr
    error: the kubeconfig HOME/.kube/config is not valid: line 1 column 11: expected sequence start
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    assert_snapshot!(with("", &[]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no current context; choose one with --context or `kubectl config use-context`
    ");
    assert_snapshot!(with("apiVersion: v1\nkind: Config\n", &[]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no current context; choose one with --context or `kubectl config use-context`
    ");
    let good = kubeconfig("http://127.0.0.1:1", "{}");
    assert_snapshot!(with(&good, &["--context", "there"]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no context `there`; `kubectl config get-contexts` lists them
    ");
    assert_snapshot!(with(&good, &["--cluster", "other"]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no cluster `other`; `kubectl config get-clusters` lists them
    ");
    assert_snapshot!(with(&good, &["--user", "somebody"]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no user `somebody`; `kubectl config get-users` lists them
    ");
    assert_snapshot!(with(&good.replace("cluster: main", "cluster: gone"), &[]), @"
    exit code 2
    --- stderr
    error: the kubeconfig has no cluster `gone`; `kubectl config get-clusters` lists them
    ");
    assert_snapshot!(with(&kubeconfig("", "{}"), &[]), @"
    exit code 2
    --- stderr
    error: the kubeconfig's cluster has no server address; pass one with --server
    ");
    assert_snapshot!(with(&kubeconfig("not an address", "{}"), &[]), @"
    exit code 2
    --- stderr
    error: `not an address` is not the address of an API server
    ");
    assert_snapshot!(with(&good, &["--certificate-authority", "nothing.pem"]), @"
    exit code 7
    --- stderr
    error: the certificate authority of http://127.0.0.1:1: nothing.pem cannot be read: No such file or directory (os error 2)
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    let certificate = ["--client-certificate", "a.pem", "--client-key", "b.pem"];
    assert_snapshot!(with(&good.replace("http:", "https:"), &certificate), @"
    exit code 7
    --- stderr
    error: cannot create a client for https://127.0.0.1:1: a.pem cannot be read: No such file or directory (os error 2)
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
    assert_snapshot!(with(&kubeconfig("https://127.0.0.1:1", "{tokenFile: /nothing}"), &[]), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: /nothing cannot be read: No such file or directory (os error 2)
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
}

#[test]
fn a_kubeconfig_with_several_files_is_merged_as_by_kubectl() {
    let server = Server::always(Reply::Response(401, "text/plain", String::new()));
    let mut home = Home::at(&server.url());
    let config_path = home.path(".kube/config").display().to_string();
    home.set("KUBECONFIG", format!("/nothing:{config_path}:"));
    assert_eq!(home.run(&["status"]).code(), Some(7));
    assert!(!server.requests().is_empty());
    let mut home = Home::new();
    home.set("KUBECONFIG", "/nothing:/nowhere");
    assert_snapshot!(home.run(&["status"]).screen(), @"
    exit code 7
    --- stderr
    error: the kubeconfig /nothing cannot be read: No such file or directory (os error 2)
    hint: check the file with `kubectl config view`, or pass another one with --kubeconfig
    ");
}

#[test]
fn an_unreachable_server_is_reported() {
    let server = format!("http://127.0.0.1:{}", closed_port());
    let outcome = Home::at(&server).run(&["status"]);
    assert_snapshot!(outcome.screen(), @"
    exit code 7
    --- stderr
    error: the server at SERVER cannot be reached: Connection refused (os error 111)
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
    assert_snapshot!(Home::at("https://no-such-host.invalid:6443").run(&["status"]).screen(), @"
    exit code 7
    --- stderr
    error: the server at SERVER cannot be reached: failed to lookup address information: Name or service not known
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
}

#[test]
fn a_server_that_does_not_respond_is_reported_after_the_request_timeout() {
    let server = Server::always(Reply::Hang);
    let outcome = Home::at(&server.url()).run(&["status", "--request-timeout", "1s"]);
    assert_snapshot!(outcome.screen(), @"
    exit code 7
    --- stderr
    error: no response within 1s from SERVER (--request-timeout)
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
    let requests = server.requests();
    let lists = requests
        .iter()
        .filter(|request| request.path.contains("/statefulsets"));
    assert!(lists.count() <= 1, "a timeout is not retried");

    let half = Server::always(Reply::Bytes(b"HTTP/1.1 200 OK\r\n"));
    let outcome = Home::at(&half.url()).run(&["status", "--request-timeout", "1s"]);
    assert_eq!(outcome.code(), Some(7));
}

#[test]
fn http_errors() {
    let status = |code: u16, message: &str| {
        let body = format!(
            r#"{{"kind":"Status","apiVersion":"v1","status":"Failure","message":"{message}",
              "code":{code}}}"#
        );
        Reply::Response(code, "application/json", body)
    };
    assert_snapshot!(status_with_reply(status(401, "Unauthorized")).screen(), @"
    exit code 7
    --- stderr
    error: the server at SERVER does not accept these credentials (401 Unauthorized)
    hint: the credentials may have expired: log in again, then check with `kubectl auth whoami`
    ");
    assert_snapshot!(status_with_reply(status(403, "statefulsets.apps is forbidden: User \
        \\\"me\\\" cannot list")).screen(), @"
    exit code 7
    --- stderr
    error: forbidden: list statefulsets
    hint: docs/rbac.md lists the permissions for this command; yours: `kubectl auth can-i --list`
    ");
    assert_snapshot!(status_with_reply(status(500, "etcdserver: request timed out")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned 500 for "list statefulsets": etcdserver: request timed out
    hint: the API server or its backend may be unhealthy: check `kubectl get --raw '/readyz?verbose'`
    "#);
    assert_snapshot!(status_with_reply(status(429, "too many requests")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned 429 for "list statefulsets": too many requests
    hint: the API server or its backend may be unhealthy: check `kubectl get --raw '/readyz?verbose'`
    "#);
    let screen = status_with_reply(Reply::Response(
        404,
        "text/plain",
        "404 page not found".to_owned(),
    ))
    .screen();
    assert_snapshot!(screen, @r#"
    exit code 7
    --- stderr
    error: the server at SERVER does not support "list statefulsets" (404)
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    let screen = status_with_reply(Reply::Response(
        503,
        "text/html",
        "<html>busy</html>".to_owned(),
    ))
    .screen();
    assert_snapshot!(screen, @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned 503 for "list statefulsets": Service Unavailable
    hint: the API server or its backend may be unhealthy: check `kubectl get --raw '/readyz?verbose'`
    "#);
}

#[test]
fn responses_that_are_not_from_an_api_server() {
    let page = "<!doctype html><title>Sign in</title>".to_owned();
    assert_snapshot!(status_with_reply(Reply::Response(200, "text/html", page)).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": a web page
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    let screen = status_with_reply(Reply::Response(302, "text/html", String::new())).screen();
    assert_snapshot!(screen, @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned a redirect for "list statefulsets" (302 Found)
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    assert_snapshot!(status_with_reply(Reply::json("{}")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": not a list
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    assert_snapshot!(status_with_reply(Reply::json("{\"items\": [")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": not JSON: EOF while parsing a list at line 1 column 11
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    assert_snapshot!(status_with_reply(Reply::json("{\"items\": 7}")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": not a list
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    assert_snapshot!(status_with_reply(Reply::json("k8s\0\u{1}\u{2}rubbish")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": the response is incomplete or damaged: failed to decode Protobuf message: invalid tag value: 0
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    assert_snapshot!(status_with_reply(Reply::json("")).screen(), @r#"
    exit code 7
    --- stderr
    error: the server at SERVER returned no valid response for "list statefulsets": the response is not from a Kubernetes API server (no protobuf envelope)
    hint: a proxy or a login page may respond instead of the API server: check with `kubectl version`
    "#);
    let screen =
        status_with_reply(Reply::Bytes(b"\x16\x03\x01\x02garbage\x1b[31m\r\n\r\n")).screen();
    assert_snapshot!(screen, @"
    exit code 7
    --- stderr
    error: the server at SERVER cannot be reached: invalid HTTP version parsed
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
    assert_snapshot!(status_with_reply(Reply::Bytes(b"")).screen(), @"
    exit code 7
    --- stderr
    error: the server at SERVER cannot be reached: connection closed before message completed
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
    let half = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\
                content-length: 900\r\n\r\n\
                {\"items\": [";
    assert_snapshot!(status_with_reply(Reply::Bytes(half)).screen(), @"
    exit code 7
    --- stderr
    error: the server at SERVER cannot be reached: incomplete response: end of file before message length reached
    hint: check that the cluster is right: `kubectl config current-context`, `kubectl cluster-info`
    ");
}

/// A home directory whose kubeconfig gets credentials from a plugin.
fn with_plugin(script: Option<&str>, more: &str) -> Home {
    let mut home = Home::new();
    if let Some(script) = script {
        home.executable("cloud-login", &format!("#!/bin/sh\n{script}\n"));
    }
    let user = format!(
        "{{exec: {{apiVersion: client.authentication.k8s.io/v1, command: cloud-login, args: \
         [--secret, hunter2], env: [{{name: PASSWORD, value: hunter2}}]{more}}}}}"
    );
    home.kubeconfig(&kubeconfig("https://127.0.0.1:1", &user));
    home
}

#[test]
fn only_credential_plugins_that_kuberc_allows_are_run() {
    let mut home = Home::new();
    let plugin = home.executable("cloud-login", "#!/bin/sh\necho >\"$HOME/ran\"\n");
    let runs = |home: &Home, args: &[&str]| {
        home.run(args);
        std::fs::remove_file(home.path("ran")).is_ok()
    };
    let user = "{exec: {apiVersion: client.authentication.k8s.io/v1, command: cloud-login}}";
    home.kubeconfig(&kubeconfig("https://127.0.0.1:1", user));
    let list = |entry: &str| format!("Allowlist\ncredentialPluginAllowlist: [{entry}]");
    let set_policy = |home: &Home, policy: &str| {
        let head = "apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference";
        home.file(
            ".kube/kuberc",
            format!("{head}\ncredentialPluginPolicy: {policy}\n"),
        );
    };
    for (policy, is_allowed) in [
        ("AllowAll".to_owned(), true),
        (list("{name: cloud-login}"), true),
        (list(&format!("{{command: '{}'}}", plugin.display())), true),
        (list("{command: /elsewhere/cloud-login}"), false),
        (list(""), false),
        ("[broken".to_owned(), false),
        ("DenyAll".to_owned(), false),
    ] {
        set_policy(&home, &policy);
        assert_eq!(runs(&home, &["status"]), is_allowed, "{policy}");
    }
    assert!(
        home.run(&["status"])
            .stderr()
            .contains("credentialPluginPolicy is DenyAll")
    );
    assert!(!runs(&home, &["__complete", "status", ""]));
    home.set("KUBERC", "off");
    assert!(runs(&home, &["status"]));
    home.set("KUBERC", "");

    // The kubeconfig cannot substitute another program of that name.
    set_policy(&home, &list("{command: cloud-login}"));
    home.kubeconfig(&kubeconfig(
        "https://127.0.0.1:1",
        &user.replace("}}", ", env: [{name: PATH, value: /elsewhere}]}}"),
    ));
    assert!(runs(&home, &["status"]));
}

#[test]
fn failing_credential_plugins() {
    let output_of = |script: Option<&str>, more: &str| {
        let outcome = with_plugin(script, more).run(&["status"]);
        assert!(
            !outcome.stderr().contains("hunter2"),
            "{}",
            outcome.stderr()
        );
        outcome.screen()
    };
    assert_snapshot!(output_of(None, ""), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` is not installed, or not on PATH
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    assert_snapshot!(output_of(None, ", installHint: \"get it from example.com/login\\nthen log \
        in\\n\""), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` is not installed, or not on PATH; get it from example.com/login then log in
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    assert_snapshot!(output_of(Some("echo hunter2; exit 3"), ""), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` failed (exit status: 3)
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    let screen = output_of(
        Some("echo hunter2; echo session expired >&2; exit 3"),
        ", interactiveMode: Never",
    );
    assert_snapshot!(screen, @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` failed (exit status: 3): session expired
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    assert_snapshot!(output_of(Some("echo session expired >&2; exit 3"), ""), @"
    exit code 7
    --- stderr
    session expired
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` failed (exit status: 3)
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    assert_snapshot!(output_of(Some("echo hunter2"), ""), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` did not return valid credentials
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    let screen = output_of(
        Some("echo '{\"kind\":\"ExecCredential\",\"token\":\"hunter2\"}'"),
        "",
    );
    assert_snapshot!(screen, @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` did not return valid credentials
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
    assert_snapshot!(output_of(Some("kill -9 $$"), ""), @"
    exit code 7
    --- stderr
    error: no credentials for https://127.0.0.1:1: the credential plugin `cloud-login` failed (signal: 9 (SIGKILL))
    hint: check that `kubectl get pods` works; `kubectl config view --minify` shows the credential settings
    ");
}

#[test]
fn proxies_are_selected_as_by_kubectl() {
    let server = Server::always(Reply::Response(401, "text/plain", String::new()));
    let port = closed_port();
    let elsewhere = format!("http://u:hunter2@127.0.0.1:{port}");
    // No proxy is used for plain HTTP on a loopback address, so `--server` is set to another
    // address.
    let remote = "https://api.example.invalid:6443";
    let mut home = Home::at(&server.url());
    home.set("HTTPS_PROXY", &elsewhere);
    home.set("NO_PROXY", "localhost,");
    let outcome = home.run(&["status"]);
    assert_eq!(outcome.code(), Some(7));
    assert!(
        outcome.stderr().contains("401"),
        "a trailing comma is no error: {}",
        outcome.stderr()
    );
    let through = home.run(&["status", "--server", remote]);
    let named = format!("(through the proxy 127.0.0.1:{port})");
    assert!(
        through.stderr().contains("refused") && through.stderr().contains(&named),
        "{}",
        through.stderr()
    );
    assert!(
        !through.stderr().contains("hunter2"),
        "{}",
        through.stderr()
    );
    home.set("NO_PROXY", "10.0.0.0/8, example.invalid,");
    let around = home.run(&["status", "--server", remote]);
    assert!(
        !around.stderr().contains("refused"),
        "NO_PROXY covers the server: {}",
        around.stderr()
    );
    home.set("NO_PROXY", "");
    home.set("HTTPS_PROXY", "http://u:hunter2@[bad");
    assert_snapshot!(home.run(&["status", "--server", remote]).screen(), @"
    exit code 2
    --- stderr
    error: HTTPS_PROXY is not the address of a proxy: invalid authority
    ");
    home.set("HTTPS_PROXY", "gopher://u:hunter2@127.0.0.1:1");
    assert_snapshot!(home.run(&["status", "--server", remote]).screen(), @"
    exit code 2
    --- stderr
    error: HTTPS_PROXY names a proxy of the kind `gopher`: only http, https and socks5 are supported
    ");
}

/// An API server with a StatefulSet and this many ready PostgreSQL pods. It does not respond to
/// `exec` requests.
fn hanging(pods: usize) -> Server {
    let pod = |ordinal: usize| {
        format!(
            r#"{{"metadata":{{"name":"db-{ordinal}","namespace":"shop","uid":"p{ordinal}",
              "ownerReferences":[{{"apiVersion":"apps/v1",
            "kind":"StatefulSet","name":"db","uid":"u","controller":true}}]}},
              "spec":{{"containers":[{{"name":"pg",
            "image":"postgres:17"}}]}},"status":{{"phase":"Running",
              "containerStatuses":[{{"name":"pg","ready":true,
            "state":{{"running":{{}}}}}}]}}}}"#
        )
    };
    let pods = list(&(0..pods).map(pod).collect::<Vec<_>>().join(","));
    let set = list(
        r#"{"metadata":{"name":"db","namespace":"shop","uid":"u"},"spec":{"replicas":1,
          "template":{"spec":{"containers":[
        {"name":"pg","image":"postgres:17"}]}}}}"#,
    );
    Server::start(
        move |request| match request.path.split('?').next().unwrap_or_default() {
            path if path.ends_with("/exec") => Reply::Hang,
            path if path.ends_with("/statefulsets") => Reply::json(set.clone()),
            path if path.ends_with("/pods") => Reply::json(pods.clone()),
            _ => Reply::json(list("")),
        },
    )
}

fn list(items: &str) -> String {
    format!(r#"{{"kind":"List","apiVersion":"v1","metadata":{{}},"items":[{items}]}}"#)
}

#[test]
fn queries_are_skipped_after_several_pods_did_not_respond() {
    let server = hanging(600);
    let outcome =
        Home::at(&server.url()).run(&["status", "db", "-n", "shop", "--probe-timeout", "500ms"]);
    assert_eq!(outcome.code(), Some(0), "{}", outcome.screen());
    assert!(
        outcome.stdout().contains("no response within 500ms"),
        "{}",
        outcome.screen()
    );
    assert!(
        outcome
            .stdout()
            .contains("not queried: no response to other queries for 1s"),
        "{}",
        outcome.screen()
    );
    // A few rounds of 16.
    let queries = server
        .requests()
        .iter()
        .filter(|request| request.path.contains("/exec"))
        .count();
    assert!((1..100).contains(&queries), "{queries}");
}
