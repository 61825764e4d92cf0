//! Commands in two containers, against a server that speaks the protocol of `pods/exec`.

use std::sync::{Arc, Mutex};

use futures_util::{SinkExt, StreamExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};

use super::*;

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const CLOSE: u8 = 255;

type Socket = WebSocketStream<TcpStream>;

async fn print(socket: &mut Socket, channel: u8, text: &str) {
    socket
        .send(Message::binary([&[channel], text.as_bytes()].concat()))
        .await
        .unwrap();
}

/// Reads the standard input until it contains a text, or until it is closed.
async fn read_until(socket: &mut Socket, text: &str) -> String {
    let mut read = String::new();
    while !read.contains(text) {
        match socket.next().await {
            Some(Ok(Message::Binary(bytes))) if bytes.first() == Some(&STDIN) => {
                read.push_str(&String::from_utf8_lossy(&bytes[1..]));
            }
            Some(Ok(Message::Binary(bytes))) if bytes[..] == [CLOSE, STDIN] => {
                return read + "(closed)";
            }
            Some(Ok(_)) => {}
            Some(Err(_)) | None => return read + "(lost)",
        }
    }
    read
}

/// Accepts a request for exec, and returns its path.
async fn accept(stream: TcpStream) -> (Socket, String) {
    let mut path = String::new();
    let accept = |request: &Request, mut response: Response| {
        path = request.uri().to_string();
        response.headers_mut().insert(
            "sec-websocket-protocol",
            "v5.channel.k8s.io".parse().unwrap(),
        );
        Ok(response)
    };
    let socket = tokio_tungstenite::accept_hdr_async(stream, accept)
        .await
        .unwrap();
    (socket, path)
}

fn cluster_at(address: std::net::SocketAddr) -> Cluster {
    let config = kube::Config::new(format!("http://{address}").parse().unwrap());
    Cluster::from_client(
        kube::Client::try_from(config).unwrap(),
        "shop",
        Duration::from_secs(10),
    )
}

/// Runs the two commands; `waits` plays the waiting one. Returns their results, the line that the
/// acting one gets, and the requests.
async fn coordinate(
    waits: &'static [(u8, &'static str)],
    first: Duration,
) -> ((Outcome, Outcome), String, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let line = Arc::new(Mutex::new(String::new()));
    let (seen, got) = (Arc::clone(&requests), Arc::clone(&line));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (seen, got) = (Arc::clone(&seen), Arc::clone(&got));
            tokio::spawn(async move {
                let (mut socket, path) = accept(stream).await;
                seen.lock().unwrap().push(path.clone());
                read_until(&mut socket, "\nkubectl-stateful\n").await;
                if path.contains("/db-1/") {
                    for (channel, text) in waits {
                        print(&mut socket, *channel, text).await;
                    }
                    tokio::time::sleep(Duration::from_millis(300)).await;
                } else {
                    print(&mut socket, STDOUT, "ready\n").await;
                    let line = read_until(&mut socket, "\n").await;
                    print(
                        &mut socket,
                        STDOUT,
                        if line == "act\n" {
                            "ok\n"
                        } else {
                            "failed not asked\n"
                        },
                    )
                    .await;
                    *got.lock().unwrap() = line;
                }
                // The waiting command may have ended already.
                let _ = socket
                    .send(Message::binary(
                        [&[STATUS], &br#"{"status":"Success"}"#[..]].concat(),
                    ))
                    .await;
                while let Some(Ok(_)) = socket.next().await {}
            });
        }
    });
    let cluster = cluster_at(address);
    let probe = Probe {
        id: "command",
        container: "main".into(),
        argv: Script::argv("secret script", &["argument"]),
    };
    let before = async {
        tokio::time::sleep(first).await;
        true
    };
    let namespace = "shop".into();
    let [waiting, acting] =
        ["db-1", "db-0"].map(|pod| ExecRequest::probe(&namespace, &pod.into(), &probe));
    let outcomes = cluster
        .exec_coordinated(&waiting, &acting, before, Duration::from_secs(10))
        .await;
    let (line, requests) = (
        line.lock().unwrap().clone(),
        requests.lock().unwrap().clone(),
    );
    (outcomes, line, requests)
}

const DONE: Outcome = Outcome::Done(String::new());

#[tokio::test]
async fn a_command_acts_once_the_other_one_is_ready() {
    let waits = &[
        (STDERR, "WARNING: ready\n"),
        (STDOUT, "already\nready\n"),
        (STDOUT, "ok\n"),
    ];
    let (outcomes, line, requests) = coordinate(waits, Duration::ZERO).await;
    assert_eq!((outcomes, line.as_str()), ((DONE, DONE), "act\n"));
    assert!(
        requests.len() == 2
            && !requests
                .iter()
                .any(|path| path.contains("secret") || path.contains("argument"))
    );
}

#[tokio::test]
async fn a_command_does_not_act_without_the_other_one() {
    let refused = Outcome::Failed("not asked".to_owned());
    let not_ready = &[
        (STDERR, "WARNING: ready\nready\n"),
        (STDOUT, "failed no WAL\n"),
    ];
    let ended = (Outcome::Failed("no WAL".to_owned()), refused);
    assert_eq!(
        coordinate(not_ready, Duration::ZERO).await.0,
        ended,
        "it was never ready"
    );
    let late = &[(STDOUT, "ready\nfailed no WAL\n")];
    let (outcomes, line, _) = coordinate(late, Duration::from_secs(1)).await;
    assert_eq!(
        (outcomes, line.as_str()),
        (ended, "(closed)"),
        "it has ended before the earlier steps"
    );
}

/// The script is larger than all buffers, and the server reads none of it.
#[tokio::test]
async fn a_command_that_is_not_started_or_loses_its_connection_ends_at_once() {
    let not_found =
        r#"{"status":"Failure","message":"unable to upgrade connection: container not found"}"#;
    for (status, expected) in [(Some(not_found), "Again"), (None, "the connection dropped")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let cluster = cluster_at(listener.local_addr().unwrap());
        let serve = async {
            let (mut socket, _) = accept(listener.accept().await.unwrap().0).await;
            print(&mut socket, STATUS, status?).await;
            Some(socket)
        };
        let probe = Probe {
            id: "command",
            container: "main".into(),
            argv: Script::argv(&"#".repeat(1 << 18), &[]),
        };
        let (namespace, pod) = ("shop".into(), "db-0".into());
        let command = ExecRequest::probe(&namespace, &pod, &probe);
        let (_open, outcome) = tokio::join!(
            serve,
            cluster.exec_change(&command, None, None, Duration::from_secs(20))
        );
        assert!(format!("{outcome:?}").contains(expected), "{outcome:?}");
    }
}

/// Each shell answers twice with the number of its connection. Then the first ends with its
/// container, and the others hang.
async fn serve_shells(listener: TcpListener) {
    for number in 1..=u32::MAX {
        let (mut socket, path) = accept(listener.accept().await.unwrap().0).await;
        let delimiter = form_urlencoded::parse(path.as_bytes())
            .find(|(_, word)| word.starts_with("end-"))
            .unwrap()
            .1
            .into_owned();
        tokio::spawn(async move {
            for (round, request) in ["\nkubectl-stateful\n", "\n"].into_iter().enumerate() {
                read_until(&mut socket, request).await;
                print(&mut socket, STDERR, &format!("{delimiter}\n")).await;
                print(
                    &mut socket,
                    STDOUT,
                    &format!("shell {number}{delimiter}{round}\n"),
                )
                .await;
            }
            read_until(&mut socket, "\n").await;
            if number == 1 {
                print(&mut socket, STATUS, r#"{"status":"Success"}"#).await;
            }
            read_until(&mut socket, "never").await;
        });
    }
}

#[tokio::test]
async fn a_shell_is_used_again_unless_it_has_ended_or_hung_or_its_pod_was_replaced() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let cluster = cluster_at(listener.local_addr().unwrap());
    tokio::spawn(serve_shells(listener));
    let probe = Probe {
        id: "state",
        container: "main".into(),
        argv: Script::argv("true", &[]),
    };
    let mut pod = crate::model::Pod::default();
    (pod.meta.namespace, pod.meta.name) = ("shop".into(), "db-0".into());
    let from = |shell: u8, exit_code| Answer::Ended {
        exit_code,
        stdout: format!("shell {shell}"),
        stderr: String::new(),
    };
    let hung = Answer::Failed("no response within 2s".to_owned());
    for expected in [
        from(1, 0),
        from(1, 1),
        from(2, 0),
        from(2, 1),
        hung,
        from(3, 0),
    ] {
        assert_eq!(
            cluster
                .exec_repeatedly(&pod, &probe, Duration::from_secs(2))
                .await
                .unwrap(),
            expected
        );
    }
    pod.meta.uid = "new".into();
    assert_eq!(
        cluster
            .exec_repeatedly(&pod, &probe, Duration::from_secs(2))
            .await
            .unwrap(),
        from(4, 0)
    );
}

#[tokio::test]
async fn an_answer_counts_if_only_its_optional_part_hangs() {
    let complete = format!("role\tprimary\t\n{}", Script::OPTIONAL_PART);
    for is_repeated in [false, true] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let cluster = cluster_at(listener.local_addr().unwrap());
        let printed = format!("{complete}setting\tsecret\n");
        tokio::spawn(async move {
            let (mut socket, _) = accept(listener.accept().await.unwrap().0).await;
            print(&mut socket, STDOUT, &printed).await;
            read_until(&mut socket, "never").await;
        });

        let probe = Probe {
            id: "state",
            container: "main".into(),
            argv: Script::argv("true", &[]),
        };
        let mut pod = crate::model::Pod::default();
        pod.meta.namespace = "shop".into();
        pod.meta.name = "db-0".into();
        let timeout = Duration::from_secs(2);
        let answer = if is_repeated {
            cluster.exec_repeatedly(&pod, &probe, timeout).await
        } else {
            cluster
                .probe(&pod.meta.namespace, &pod.name(), &probe, timeout)
                .await
        };
        let expected = Answer::Ended {
            exit_code: 0,
            stdout: complete.clone() + Script::CUT_OFF,
            stderr: String::new(),
        };
        assert_eq!(answer.unwrap(), expected);
    }
}
