//! The streams of a command in a container, over a WebSocket. The client has its own, which pings
//! only every 60 s: too late for a proxy that closes a connection after that time.
//! <https://github.com/kubernetes/apimachinery/blob/v0.34.0/pkg/util/remotecommand/constants.go>

use std::time::Duration;

use futures_util::{Sink, SinkExt, Stream, StreamExt};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::client::Connection;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, interval_at};
use tokio_tungstenite::tungstenite::Message;

/// As in kubectl.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// Holds a whole script, so that it is sent in one message.
const BUFFER_BYTES: usize = 64 * 1024;

/// The first byte of a message.
const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const STATUS: u8 = 3;
const CLOSE: u8 = 255;

/// A running command. Its connection is closed when this is dropped. The two outputs end with the
/// command or with the connection.
pub(super) struct Process {
    /// `None` if it was started without one.
    pub(super) stdin: Option<DuplexStream>,
    pub(super) stdout: Option<DuplexStream>,
    pub(super) stderr: Option<DuplexStream>,
    /// Fails if the connection ends first.
    pub(super) status: Option<oneshot::Receiver<Status>>,
    task: JoinHandle<()>,
}

impl Drop for Process {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Process {
    pub(super) fn new(connection: Connection, has_input: bool) -> Self {
        let can_close_input = connection.supports_stream_close();
        let (sink, stream) = connection.into_stream().split();
        let (stdin, input) = duplex(BUFFER_BYTES);
        let (stdout, output) = duplex(BUFFER_BYTES);
        let (stderr, errors) = duplex(BUFFER_BYTES);
        let (report, status) = oneshot::channel();
        let task = tokio::spawn(async move {
            let input = has_input.then_some(input);
            let sending = async {
                send(sink, input, can_close_input).await;
                // A command that ends before it has read its input still has its status to tell.
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = sending => {}
                status = receive(stream, output, errors) => {
                    let _ = status.map(|status| report.send(status));
                }
            }
        });
        Self {
            stdin: has_input.then_some(stdin),
            stdout: Some(stdout),
            stderr: Some(stderr),
            status: Some(status),
            task,
        }
    }
}

/// Sends the input and the pings, until the connection fails.
async fn send(
    mut sink: impl Sink<Message> + Unpin,
    mut input: Option<DuplexStream>,
    can_close_input: bool,
) {
    let mut pings = interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
    let mut buffer = vec![STDIN; 1 + BUFFER_BYTES];
    loop {
        let read = async { input.as_mut()?.read(&mut buffer[1..]).await.ok() };
        let message = tokio::select! {
            _ = pings.tick() => Message::Ping(Vec::new().into()),
            Some(length) = read => match length {
                0 => {
                    input = None;
                    if can_close_input {
                        Message::binary(vec![CLOSE, STDIN])
                    } else {
                        Message::Close(None)
                    }
                }
                length => Message::binary(buffer[..=length].to_vec()),
            },
        };
        if sink.send(message).await.is_err() {
            return;
        }
    }
}

/// Passes the output on, and returns the status of the command.
async fn receive<E>(
    mut stream: impl Stream<Item = Result<Message, E>> + Unpin,
    mut output: DuplexStream,
    mut errors: DuplexStream,
) -> Option<Status> {
    loop {
        let Message::Binary(message) = stream.next().await?.ok()? else {
            continue;
        };
        match message.split_first() {
            Some((&STDOUT, data)) => output.write_all(data).await.ok()?,
            Some((&STDERR, data)) => errors.write_all(data).await.ok()?,
            // Each channel opens with an empty message.
            Some((&STATUS, data @ [_, ..])) => return serde_json::from_slice(data).ok(),
            Some(_) | None => {}
        }
    }
}
