//! The receiver: waits for its sender, serves one session, and exits.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rustix::fs::FlockOperation;
use rustls::ServerConfig;

use super::channel::Channel;
use super::clock::Moment;
use super::event::{Event, FaultKind};
use super::fault::Fault;
use super::pass::MAX_STREAMS;
use super::progress::EventWriter;
use super::request::{ReceiveRequest, VERSION};
use super::root::Root;
use super::session::Session;
use super::tls;

/// Maximum number of connections, including unauthenticated ones, from the address of the sender
/// and from all others. Others are served as well, because a network may translate the address.
const MAX_CONNECTIONS: u32 = 4 * MAX_STREAMS;
/// How long to wait for the reason of a failed session, which another connection may report.
const FAULT_REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// State shared by the threads that serve connections.
struct ServerState {
    session: Session,
    config: Arc<ServerConfig>,
    has_control: AtomicBool,
    sender: Option<IpAddr>,
    /// From other addresses, and from that of the sender.
    connections: [AtomicU32; 2],
}

/// Messages from the thread that serves the control connection.
enum SessionEvent {
    Started,
    Ended(Result<(), Fault>),
}

/// Receives one session.
pub(super) fn receive(request: &ReceiveRequest, events: &EventWriter) -> Result<(), Fault> {
    let root = Root::open(&request.root)?;
    rustix::fs::flock(root.fd(), FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        Fault::new(
            FaultKind::Busy,
            format!("another mover writes to {}", request.root.display()),
        )
    })?;
    let config = tls::server(&request.key, &request.peer)?;
    let listener = listen(request.listen)?;
    let port = listener
        .local_addr()
        .map_err(|error| Fault::connection("cannot listen", &error))?
        .port();
    events.write(&Event::Listening {
        version: VERSION.to_owned(),
        port,
    });
    let state = Arc::new(ServerState {
        session: Session::new(root, request.take_ownership, request.keeps_root),
        config,
        has_control: AtomicBool::new(false),
        sender: request.sender,
        connections: Default::default(),
    });
    let (sender, receiver) = channel();
    let accepting = Arc::clone(&state);
    // The thread ends with the process; it holds nothing that needs cleanup.
    std::thread::spawn(move || accept(&listener, &accepting, &sender));
    wait(&receiver, request.wait_seconds).map_err(|fault| root_cause(&state.session, fault))?;
    let bytes = state.session.written.load(Ordering::Relaxed);
    events.write(&Event::Received { bytes });
    Ok(())
}

/// A sender usually disconnects because one of its other connections failed. That reason is
/// reported instead.
fn root_cause(session: &Session, fault: Fault) -> Fault {
    if fault.kind != FaultKind::Connection {
        return fault;
    }
    let started = Moment::now();
    while session.first_fault().is_none()
        && started.elapsed_seconds() < FAULT_REPORT_TIMEOUT.as_secs_f64()
    {
        std::thread::sleep(FAULT_REPORT_TIMEOUT / 10);
    }
    session.first_fault().unwrap_or(fault)
}

fn wait(receiver: &Receiver<SessionEvent>, seconds: u32) -> Result<(), Fault> {
    let mut event = receiver.recv_timeout(Duration::from_secs(seconds.into()));
    while let Ok(SessionEvent::Started) = event {
        event = receiver.recv().map_err(|_| RecvTimeoutError::Disconnected);
    }
    match event {
        Ok(SessionEvent::Ended(ended)) => ended,
        Err(RecvTimeoutError::Timeout) => Err(Fault::new(
            FaultKind::Connection,
            format!("no sender with the expected key connected within {seconds} s"),
        )),
        Ok(SessionEvent::Started) | Err(RecvTimeoutError::Disconnected) => {
            Err(super::copy::thread_panicked())
        }
    }
}

fn listen(desired: Option<SocketAddr>) -> Result<TcpListener, Fault> {
    let listener = match desired {
        Some(address) => TcpListener::bind(address),
        // One socket for IPv6 and IPv4, unless the kernel has no IPv6.
        None => TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0))
            .or_else(|_| TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0))),
    };
    listener.map_err(|error| Fault::connection("cannot listen", &error))
}

fn accept(listener: &TcpListener, state: &Arc<ServerState>, sender: &Sender<SessionEvent>) {
    loop {
        match listener.accept() {
            Ok((tcp, peer)) => {
                let origin = usize::from(state.sender == Some(peer.ip().to_canonical()));
                if state.connections[origin].fetch_add(1, Ordering::Relaxed) >= MAX_CONNECTIONS {
                    state.connections[origin].fetch_sub(1, Ordering::Relaxed);
                    continue;
                }
                let (state, sender) = (Arc::clone(state), sender.clone());
                std::thread::spawn(move || {
                    serve(tcp, &state, &sender);
                    state.connections[origin].fetch_sub(1, Ordering::Relaxed);
                });
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // Out of file descriptors, or the client disconnected: retry after a pause.
            Err(_) => std::thread::sleep(Duration::from_millis(100)),
        }
    }
}

fn serve(tcp: TcpStream, state: &ServerState, sender: &Sender<SessionEvent>) {
    let (mut channel, stream) = match Channel::accept(tcp, Arc::clone(&state.config)) {
        Ok(accepted) => accepted,
        // A sender with the expected key and another version ends the session. Unauthenticated
        // clients do not.
        Err(fault) if fault.kind == FaultKind::Version => {
            let _ = sender.send(SessionEvent::Ended(Err(fault)));
            return;
        }
        Err(_) => return,
    };
    if stream > 0 {
        if let Err(fault) = state.session.serve_data(&mut channel) {
            state.session.record_fault(fault.clone());
            channel.fail(&fault);
        }
        return;
    }
    if state.has_control.swap(true, Ordering::Relaxed) {
        channel.fail(&Fault::new(
            FaultKind::Busy,
            "another sender is already connected",
        ));
        return;
    }
    let _ = sender.send(SessionEvent::Started);
    let ended = state.session.serve_control(&mut channel);
    if let Err(fault) = &ended {
        channel.fail(fault);
    }
    let _ = sender.send(SessionEvent::Ended(ended));
}
