//! A proxy to the API server that injects a fault into one of the changing requests. Commands in
//! containers count as changing requests. Plain HTTP, in front of `kubectl proxy`, with one
//! connection for each request.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use super::{command, run};

/// A fault of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The connection is closed before the request arrives.
    Refused,
    /// The request is executed, and the connection is closed before the response.
    AnswerLost,
    /// The client is killed before the request arrives.
    KilledBefore,
    /// The request is executed, and the client is killed before the response.
    KilledAfter,
}

/// `kubectl proxy`, which adds the credentials.
pub(crate) struct KubectlProxy {
    child: Child,
    address: String,
}

impl KubectlProxy {
    pub(crate) fn open() -> Self {
        // By default it rejects exec requests.
        let mut child = command("kubectl")
            .args(["proxy", "--port=0", "--reject-paths=^$"])
            .stdout(Stdio::piped())
            .spawn()
            .expect("kubectl proxy");
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("stdout"))
            .read_line(&mut line)
            .expect("a line");
        let address = line
            .trim()
            .rsplit(' ')
            .next()
            .expect("an address")
            .to_owned();
        Self { child, address }
    }
}

impl Drop for KubectlProxy {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[derive(Default)]
struct State {
    /// The number of changing requests.
    seen: u32,
    fault: Option<(u32, Fault)>,
    happened: bool,
    client: Option<u32>,
}

/// The proxy that injects faults.
pub(crate) struct Proxy {
    port: u16,
    state: Arc<Mutex<State>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Proxy {
    /// Starts the proxy; it ends with the test.
    pub(crate) fn open(upstream: &KubectlProxy) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("bind");
        let port = listener.local_addr().expect("an address").port();
        let state = Arc::<Mutex<State>>::default();
        let (shared, upstream) = (Arc::clone(&state), upstream.address.clone());
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (state, upstream) = (Arc::clone(&shared), upstream.clone());
                thread::spawn(move || serve(client, &upstream, &state));
            }
        });
        Self { port, state }
    }

    /// Returns a kubeconfig for this proxy.
    pub(crate) fn kubeconfig(&self) -> String {
        format!(
            "apiVersion: v1\nkind: Config\n\
             current-context: a\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
             clusters: [{{name: a, cluster: {{server: \"http://127.0.0.1:{}\"}}}}]\n\
             users: [{{name: a, user: {{as: {}}}}}]\n",
            self.port,
            super::roles::OPERATOR
        )
    }

    /// Resets the counter, and sets the fault for the changing request with this number, from 1.
    pub(crate) fn set_fault(&self, fault: Option<(u32, Fault)>) {
        *lock(&self.state) = State {
            fault,
            ..State::default()
        };
    }

    /// Sets the process ID of the client.
    pub(crate) fn set_client(&self, pid: u32) {
        lock(&self.state).client = Some(pid);
    }

    /// Returns the number of changing requests.
    pub(crate) fn seen(&self) -> u32 {
        lock(&self.state).seen
    }

    /// Whether the fault has happened.
    pub(crate) fn has_happened(&self) -> bool {
        lock(&self.state).happened
    }
}

/// An HTTP request.
struct Request {
    head: String,
    body: Vec<u8>,
}

impl Request {
    fn read(from: &TcpStream) -> Option<Self> {
        let mut reader = BufReader::new(from);
        let (mut head, mut length) = (String::new(), 0);
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).ok()? == 0 {
                return None;
            }
            if line.trim().is_empty() {
                break;
            }
            let lower = line.to_ascii_lowercase();
            if let Some(value) = lower.strip_prefix("content-length:") {
                length = value.trim().parse().ok()?;
            }
            assert!(
                !lower.starts_with("transfer-encoding:"),
                "a body of unknown length"
            );
            if !lower.starts_with("connection:") {
                head.push_str(&line);
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).ok()?;
        let then = if upgrades(&head) { "Upgrade" } else { "close" };
        Some(Self {
            head: format!("{head}Connection: {then}\r\n\r\n"),
            body,
        })
    }

    fn changes(&self) -> bool {
        let line = self.head.lines().next().unwrap_or_default();
        // A deletion has its options in the body.
        let body = String::from_utf8_lossy(&self.body);
        if line.contains("dryRun=All") || body.contains(r#""dryRun":["All"]"#) {
            return false;
        }
        upgrades(&self.head) || !line.starts_with("GET ") && !line.contains("/selfsubject")
    }

    fn forward(&self, upstream: &str) -> Option<Vec<u8>> {
        let mut server = TcpStream::connect(upstream).ok()?;
        server
            .write_all(self.head.as_bytes())
            .and_then(|()| server.write_all(&self.body))
            .ok()?;
        let mut answer = Vec::new();
        server.read_to_end(&mut answer).ok()?;
        Some(answer)
    }
}

fn serve(mut client: TcpStream, upstream: &str, state: &Mutex<State>) {
    let Some(request) = Request::read(&client) else {
        return;
    };
    let fault = if request.changes() {
        count(state)
    } else {
        None
    };
    if upgrades(&request.head) {
        forward_exec(client, &request, upstream, state, fault);
        return;
    }
    let answer = match fault {
        None => request.forward(upstream),
        Some(Fault::Refused) => None,
        Some(Fault::AnswerLost) => {
            request.forward(upstream);
            None
        }
        Some(Fault::KilledBefore) => {
            kill(state);
            None
        }
        Some(Fault::KilledAfter) => {
            request.forward(upstream);
            kill(state);
            None
        }
    };
    // A client that was killed reads no answer.
    let _ = client.write_all(&answer.unwrap_or_default());
}

/// Whether a request upgrades the connection: a command in a container.
fn upgrades(head: &str) -> bool {
    head.to_ascii_lowercase().contains("\r\nupgrade:")
}

/// How long a command runs before its connection is closed.
const CUT_OFF: Duration = Duration::from_millis(300);

/// Forwards a command, or injects the fault.
fn forward_exec(
    mut client: TcpStream,
    request: &Request,
    upstream: &str,
    state: &Mutex<State>,
    fault: Option<Fault>,
) {
    match fault {
        Some(Fault::Refused) => return,
        Some(Fault::KilledBefore) => return kill(state),
        Some(Fault::AnswerLost | Fault::KilledAfter) | None => {}
    }
    let Ok(mut server) = TcpStream::connect(upstream) else {
        return;
    };
    if server.write_all(request.head.as_bytes()).is_err() {
        return;
    }
    let (Ok(mut up), Ok(mut down)) = (client.try_clone(), server.try_clone()) else {
        return;
    };
    let upward = thread::spawn(move || {
        // Either side may close first.
        let _ = std::io::copy(&mut up, &mut server);
        let _ = server.shutdown(Shutdown::Both);
    });
    if fault.is_some() {
        // The client sends its script only after the response to the upgrade.
        let (mut head, mut byte) = (Vec::new(), [0]);
        while !head.ends_with(b"\r\n\r\n") && down.read_exact(&mut byte).is_ok() {
            head.extend(byte);
        }
        let _ = client.write_all(&head);
        let ends = (client.try_clone(), down.try_clone());
        thread::sleep(CUT_OFF);
        if fault == Some(Fault::KilledAfter) {
            kill(state);
        }
        for end in [ends.0, ends.1].into_iter().flatten() {
            let _ = end.shutdown(Shutdown::Both);
        }
    } else {
        let _ = std::io::copy(&mut down, &mut client);
        let _ = client.shutdown(Shutdown::Both);
    }
    upward.join().expect("the forwarding thread");
}

/// Counts a changing request, and returns its fault.
fn count(state: &Mutex<State>) -> Option<Fault> {
    let mut state = lock(state);
    state.seen += 1;
    let fault = state
        .fault
        .filter(|(at, _)| *at == state.seen)
        .map(|(_, fault)| fault);
    state.happened |= fault.is_some();
    fault
}

fn kill(state: &Mutex<State>) {
    let pid = loop {
        if let Some(pid) = lock(state).client {
            break pid;
        }
        thread::sleep(Duration::from_millis(1));
    };
    run("kill", &["-KILL", &pid.to_string()]).ok();
}
