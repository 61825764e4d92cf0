//! A TLS connection that carries frames. Only one side sends at a time: data that arrives while
//! this side sends means that the other side failed.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::net::sockopt;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, StreamOwned};

use super::event::FaultKind;
use super::fault::Fault;
use super::frame::{Frame, MAX_FRAME_BYTES};
use super::request::VERSION;

/// Bytes collected before they are encrypted and sent.
const SEND_BUFFER_BYTES: usize = 256 * 1024;
/// Buffer size for reading from the network.
const READ_BUFFER_BYTES: usize = 256 * 1024;
/// Limit for encrypted data in memory. By default rustls sends only four records at a time.
const TLS_BUFFER_BYTES: usize = 1024 * 1024;
/// Timeout for the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);
/// Keepalive: a peer that does not respond to three probes, ten seconds apart, counts as dead.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 3;
/// Timeout for acknowledgements (`TCP_USER_TIMEOUT`), in milliseconds. A stalled disk can keep a
/// receiver from reading that long.
const ACK_TIMEOUT_MS: u32 = 300_000;

/// The two halves of a TCP connection. Reads are buffered, because rustls reads in small pieces.
#[derive(Debug)]
struct BufferedTcp {
    read: BufReader<TcpStream>,
    write: TcpStream,
}

impl Read for BufferedTcp {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.read.read(buffer)
    }
}

impl Write for BufferedTcp {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write.write(bytes)
    }

    fn write_vectored(&mut self, bytes: &[io::IoSlice<'_>]) -> io::Result<usize> {
        self.write.write_vectored(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.write.flush()
    }
}

#[derive(Debug)]
enum TlsStream {
    Client(StreamOwned<ClientConnection, BufferedTcp>),
    Server(StreamOwned<ServerConnection, BufferedTcp>),
}

/// A connection to the other mover.
#[derive(Debug)]
pub(super) struct Channel {
    stream: Box<TlsStream>,
    out: Vec<u8>,
    received: Vec<u8>,
}

impl Channel {
    /// Connects as the sender and checks the receiver's key and version.
    pub(super) fn connect(
        tcp: TcpStream,
        config: Arc<ClientConfig>,
        stream: u32,
    ) -> Result<Self, Fault> {
        let name = ServerName::IpAddress(
            tcp.peer_addr()
                .map_err(|error| connection_lost(&error))?
                .ip()
                .into(),
        );
        let mut connection = ClientConnection::new(config, name)
            .map_err(|error| Fault::protocol(format!("cannot start TLS: {error}")))?;
        connection.set_buffer_limit(Some(TLS_BUFFER_BYTES));
        let mut channel = Self::new(TlsStream::Client(StreamOwned::new(
            connection,
            configure_socket(tcp)?,
        )))?;
        channel.send(&Frame::Hello {
            version: VERSION.to_owned(),
            stream,
        })?;
        channel.receive_hello()?;
        channel.finish_handshake()?;
        Ok(channel)
    }

    /// Accepts a connection from the sender, checks its key and version, and returns the number of
    /// the connection.
    pub(super) fn accept(tcp: TcpStream, config: Arc<ServerConfig>) -> Result<(Self, u32), Fault> {
        let mut connection = ServerConnection::new(config)
            .map_err(|error| Fault::protocol(format!("cannot start TLS: {error}")))?;
        connection.set_buffer_limit(Some(TLS_BUFFER_BYTES));
        let mut channel = Self::new(TlsStream::Server(StreamOwned::new(
            connection,
            configure_socket(tcp)?,
        )))?;
        let hello = channel.receive_hello();
        // Sent before the check fails: a sender of another version then reports both versions, too.
        channel.send(&Frame::Hello {
            version: VERSION.to_owned(),
            stream: 0,
        })?;
        channel.flush()?;
        let stream = hello?;
        channel.finish_handshake()?;
        Ok((channel, stream))
    }

    fn new(stream: TlsStream) -> Result<Self, Fault> {
        let channel = Self {
            stream: Box::new(stream),
            out: Vec::new(),
            received: Vec::new(),
        };
        channel
            .tcp()
            .set_read_timeout(Some(HANDSHAKE_TIMEOUT))
            .map_err(|error| connection_lost(&error))?;
        Ok(channel)
    }

    fn finish_handshake(&self) -> Result<(), Fault> {
        self.tcp()
            .set_read_timeout(None)
            .map_err(|error| connection_lost(&error))
    }

    fn receive_hello(&mut self) -> Result<u32, Fault> {
        match self.receive()? {
            Frame::Hello { version, stream } if version == VERSION => Ok(stream),
            Frame::Hello { version, .. } => {
                let message = format!(
                    "this mover has version {VERSION}, the other one has version {version}"
                );
                Err(Fault::new(FaultKind::Version, message))
            }
            other => Err(unexpected(&other)),
        }
    }

    fn tcp(&self) -> &TcpStream {
        match self.stream.as_ref() {
            TlsStream::Client(stream) => &stream.sock.write,
            TlsStream::Server(stream) => &stream.sock.write,
        }
    }

    /// Queues a frame; it is sent once enough data is collected.
    pub(super) fn send(&mut self, frame: &Frame<'_>) -> Result<(), Fault> {
        frame.encode(&mut self.out);
        if self.out.len() >= SEND_BUFFER_BYTES {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Sends all queued frames.
    pub(super) fn flush(&mut self) -> Result<(), Fault> {
        let sent = match self.stream.as_mut() {
            TlsStream::Client(stream) => stream.write_all(&self.out).and_then(|()| stream.flush()),
            TlsStream::Server(stream) => stream.write_all(&self.out).and_then(|()| stream.flush()),
        };
        self.out.clear();
        match sent {
            Ok(()) => Ok(()),
            // The reason may have arrived before the connection broke.
            Err(error) => Err(self
                .read_peer_fault()
                .unwrap_or_else(|| connection_lost(&error))),
        }
    }

    fn read_peer_fault(&mut self) -> Option<Fault> {
        self.tcp()
            .set_read_timeout(Some(Duration::from_secs(1)))
            .ok()?;
        match self.read_frame() {
            Ok(Frame::Failed(fault)) => Some(fault),
            _ => None,
        }
    }

    /// Returns whether unrequested data arrived, which means that the other side failed.
    pub(super) fn peer_has_failed(&self) -> bool {
        let buffered = match self.stream.as_ref() {
            TlsStream::Client(stream) => !stream.sock.read.buffer().is_empty(),
            TlsStream::Server(stream) => !stream.sock.read.buffer().is_empty(),
        };
        let mut watched = [PollFd::new(self.tcp(), PollFlags::IN)];
        buffered
            || rustix::event::poll(&mut watched, Some(&Timespec::default()))
                .is_ok_and(|ready| ready > 0)
    }

    /// Sends all queued frames and waits for the next one. If the other side failed, its reason is
    /// returned as the error.
    pub(super) fn receive(&mut self) -> Result<Frame<'_>, Fault> {
        if !self.out.is_empty() {
            self.flush()?;
        }
        match self.read_frame()? {
            Frame::Failed(fault) => Err(fault),
            frame => Ok(frame),
        }
    }

    fn read_frame(&mut self) -> Result<Frame<'_>, Fault> {
        let mut length = [0; 4];
        self.read(&mut length)?;
        let length = u32::from_le_bytes(length);
        if length > MAX_FRAME_BYTES {
            return Err(Fault::protocol(format!(
                "a message has {length} bytes; the limit is {MAX_FRAME_BYTES}"
            )));
        }
        let mut received = std::mem::take(&mut self.received);
        received.resize(length as usize, 0);
        self.read(&mut received)?;
        self.received = received;
        Frame::decode(&self.received)
    }

    fn read(&mut self, into: &mut [u8]) -> Result<(), Fault> {
        let read = match self.stream.as_mut() {
            TlsStream::Client(stream) => stream.read_exact(into),
            TlsStream::Server(stream) => stream.read_exact(into),
        };
        read.map_err(|error| connection_lost(&error))
    }

    /// Sends the reason of a failure to the other side and waits until it is received or the
    /// connection ends: closing a connection with unread data would discard the reason.
    pub(super) fn fail(&mut self, fault: &Fault) {
        self.out.clear();
        let timeout = Some(HANDSHAKE_TIMEOUT);
        let reported = self.tcp().set_write_timeout(timeout).is_ok()
            && self.tcp().set_read_timeout(timeout).is_ok()
            && self.send(&Frame::Failed(fault.clone())).is_ok()
            && self.flush().is_ok();
        if reported {
            let _ = self.tcp().shutdown(std::net::Shutdown::Write);
            let mut rest = vec![0; 64 * 1024];
            while self.read_some(&mut rest).is_ok_and(|read| read > 0) {}
        }
    }

    fn read_some(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.stream.as_mut() {
            TlsStream::Client(stream) => stream.sock.read(into),
            TlsStream::Server(stream) => stream.sock.read(into),
        }
    }
}

/// The error for a frame that is not allowed at this point.
pub(super) fn unexpected(frame: &Frame<'_>) -> Fault {
    let text = format!("{frame:?}");
    let name: String = text
        .chars()
        .take_while(char::is_ascii_alphanumeric)
        .collect();
    Fault::protocol(format!("unexpected message {name}"))
}

fn connection_lost(error: &io::Error) -> Fault {
    Fault::connection("the connection to the other mover failed", error)
}

fn configure_socket(tcp: TcpStream) -> Result<BufferedTcp, Fault> {
    sockopt::set_tcp_nodelay(&tcp, true)
        .and_then(|()| sockopt::set_socket_keepalive(&tcp, true))
        .and_then(|()| sockopt::set_tcp_keepidle(&tcp, KEEPALIVE_INTERVAL))
        .and_then(|()| sockopt::set_tcp_keepintvl(&tcp, KEEPALIVE_INTERVAL))
        .and_then(|()| sockopt::set_tcp_keepcnt(&tcp, KEEPALIVE_PROBES))
        .and_then(|()| sockopt::set_tcp_user_timeout(&tcp, ACK_TIMEOUT_MS))
        .map_err(|errno| Fault::system("configure the connection", errno))?;
    let read = tcp.try_clone().map_err(|error| connection_lost(&error))?;
    Ok(BufferedTcp {
        read: BufReader::with_capacity(READ_BUFFER_BYTES, read),
        write: tcp,
    })
}
