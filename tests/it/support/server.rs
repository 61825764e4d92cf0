//! An HTTP server with fixed responses.
//!
//! It simulates only the transport. The behaviour of controllers is tested on real clusters.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::tls::{HANDSHAKE, TLS};

/// A received request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// Path and query.
    pub(crate) path: String,
    /// Header lines, as sent.
    pub(crate) headers: Vec<String>,
}

/// The response to a request.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    /// Status code, content type and body.
    Response(u16, &'static str, String),
    /// These bytes, valid or not, before the connection is closed.
    Bytes(&'static [u8]),
    /// No response within any timeout.
    Hang,
}

impl Reply {
    pub(crate) fn json(body: impl Into<String>) -> Self {
        Self::Response(200, "application/json", body.into())
    }
}

/// Responds on its own port until the test ends.
pub(crate) struct Server {
    port: u16,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    pub(crate) fn start(reply: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (reply, log) = (Arc::new(reply), Arc::clone(&requests));
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (reply, log) = (Arc::clone(&reply), Arc::clone(&log));
                std::thread::spawn(move || accept(stream, &*reply, &log));
            }
        });
        Self { port, requests }
    }

    /// Sends the same response to every request.
    pub(crate) fn always(reply: Reply) -> Self {
        Self::start(move |_| reply.clone())
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

/// The port serves both HTTP and HTTPS.
fn accept(stream: TcpStream, reply: &dyn Fn(&Request) -> Reply, log: &Mutex<Vec<Request>>) {
    let mut first = [0];
    if stream.peek(&mut first).is_ok() && first == [HANDSHAKE] {
        let tls = rustls::ServerConnection::new(Arc::clone(&TLS.server)).unwrap();
        serve(rustls::StreamOwned::new(tls, stream), reply, log);
    } else {
        serve(stream, reply, log);
    }
}

fn serve(
    mut stream: impl Read + Write,
    reply: &dyn Fn(&Request) -> Reply,
    log: &Mutex<Vec<Request>>,
) {
    let mut lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let Some(first) = lines.next() else { return };
    let path = first.split(' ').nth(1).unwrap_or_default().to_owned();
    let request = Request {
        path,
        headers: lines.take_while(|line| !line.is_empty()).collect(),
    };
    log.lock().unwrap().push(request.clone());
    // The client may have closed the connection.
    let _ = match reply(&request) {
        Reply::Response(code, kind, body) => write!(
            stream,
            "HTTP/1.1 {code} X\r\ncontent-type: {kind}\r\n\
             content-length: {}\r\nconnection: close\r\n\
             \r\n{body}",
            body.len()
        ),
        Reply::Bytes(bytes) => stream.write_all(bytes),
        Reply::Hang => {
            std::thread::sleep(Duration::from_secs(120));
            Ok(())
        }
    };
}

/// A list of StatefulSets with these names.
pub(crate) fn sets(names: &[&str]) -> String {
    let items: Vec<String> = names
        .iter()
        .map(|name| format!(r#"{{"metadata":{{"name":"{name}","namespace":"shop"}}}}"#))
        .collect();
    format!(
        r#"{{"kind":"List","apiVersion":"v1","metadata":{{}},"items":[{}]}}"#,
        items.join(",")
    )
}

/// A port without a listener.
pub(crate) fn closed_port() -> u16 {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
}
