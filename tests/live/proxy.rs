//! The API server behind a proxy that ends idle connections, as load balancers do after a minute.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;
use std::{io, thread};

use crate::support::{Namespace, plain_set, proves, row};

const IDLE_LIMIT: Duration = Duration::from_secs(12);

fn forward(mut from: TcpStream, mut to: TcpStream) {
    thread::spawn(move || {
        // Either side may be closed already.
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
}

/// The proxy has the address of the server, which its certificate names.
fn start_proxy(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind((server.ip(), 0)).expect("a port");
    let address = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let server = TcpStream::connect(server).expect("the API server");
            let copy = |stream: &TcpStream| stream.try_clone().expect("a socket");
            client.set_read_timeout(Some(IDLE_LIMIT)).expect("a socket");
            forward(copy(&client), copy(&server));
            forward(server, client);
        }
    });
    address
}

#[test]
fn a_silent_command_outlasts_the_idle_timeout_of_a_proxy() {
    let namespace = Namespace::new("proxy");
    namespace.start(&plain_set("app", 1, ""), "app", 1);
    let silence = 2 * IDLE_LIMIT.as_secs();
    let hook = format!(r#"kubectl-stateful.io/hook-role=["sh","-c","sleep {silence}; echo peer"]"#);
    namespace.kubectl(&["annotate", "sts/app", &hook]).ok();

    let query = "jsonpath={.clusters[0].cluster.server}";
    let url = namespace.kubectl(&["config", "view", "-o", query]).ok();
    let server = url.trim_start_matches("https://").parse();
    let proxy = format!("https://{}", start_proxy(server.expect("an address")));
    let report = namespace.report("app", &["--server", &proxy, "--probe-timeout", "1m"]);
    assert_eq!(row(&report, "app-0")["role"]["value"], "peer", "{report}");
    proves(format!("a command was silent for {silence} s"));
}
