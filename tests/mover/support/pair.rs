//! Two volumes and the two movers between them, driven like the plugin does it.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use kubectl_stateful::mover::event::{Event, FaultKind, Outcome};
use kubectl_stateful::mover::key::KeyPair;
use kubectl_stateful::mover::request::{
    Extent, PassKind, ReceiveRequest, SendRequest, TakeOwnership, VERSION,
};
use tempfile::TempDir;

/// Another user. The build directory may not be accessible to it, so it has its own copy of the
/// mover.
#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) id: u32,
    pub(crate) program: PathBuf,
}

/// The result of a mover.
pub(crate) type Ended<T> = Result<T, (FaultKind, String)>;

/// A source, a target, and a path for the index.
pub(crate) struct Pair {
    _place: TempDir,
    pub(crate) source: PathBuf,
    pub(crate) target: PathBuf,
    pub(crate) index: PathBuf,
    /// The user that runs both movers, if not the user of the test.
    pub(crate) user: Option<User>,
    pub(crate) take_ownership: TakeOwnership,
    pub(crate) keeps_root: bool,
    pub(crate) bytes_per_second: Option<u64>,
    /// Two seconds are enough for the writes of a test.
    pub(crate) write_seconds: u32,
}

/// A running mover.
pub(crate) struct Mover {
    pub(crate) child: Child,
    lines: std::io::Lines<BufReader<std::process::ChildStdout>>,
}

/// The keys of one session.
pub(crate) struct Keys {
    pub(crate) sender: KeyPair,
    pub(crate) receiver: KeyPair,
}

impl Keys {
    pub(crate) fn new() -> Self {
        Self {
            sender: KeyPair::generate().unwrap(),
            receiver: KeyPair::generate().unwrap(),
        }
    }
}

impl Mover {
    pub(crate) fn start(word: &str, request: &impl serde::Serialize, user: Option<&User>) -> Self {
        let mut command = match user {
            Some(user) => Command::new(&user.program),
            // `tests/platforms` passes the mover of another architecture.
            None => Command::new(
                std::env::var("MOVER_UNDER_TEST").unwrap_or_else(|_| crate::PROGRAM.to_owned()),
            ),
        };
        if let Some(user) = user {
            command.uid(user.id).gid(user.id);
        }
        let mut child = command
            .arg(word)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = serde_json::to_vec(request).unwrap();
        line.push(b'\n');
        // The write fails if the mover has already refused its arguments.
        let _ = child.stdin.take().unwrap().write_all(&line);
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    pub(crate) fn next(&mut self) -> Option<Event> {
        let line = self.lines.next()?.unwrap();
        Some(serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}")))
    }

    /// Waits for the mover to exit and returns its last event; a killed mover may have none.
    pub(crate) fn end(mut self) -> Option<Event> {
        let mut last = None;
        while let Some(event) = self.next() {
            last = Some(event);
        }
        let status = self.child.wait().unwrap();
        assert!(
            status.success() == !matches!(last, Some(Event::Failed { .. }))
                || status.code().is_none(),
            "{status}: {last:?}"
        );
        last
    }

    /// Kills the mover with SIGKILL.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
    }
}

impl Drop for Mover {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn outcome(event: Option<Event>) -> Ended<Outcome> {
    match event {
        Some(Event::Done(outcome)) => Ok(outcome),
        Some(Event::Failed { kind, message }) => Err((kind, message)),
        other => panic!("the mover ended with {other:?}"),
    }
}

impl Pair {
    pub(crate) fn new() -> Self {
        let place = TempDir::new().unwrap();
        let [source, target, index] =
            ["source", "target", "index"].map(|name| place.path().join(name));
        for volume in [&source, &target] {
            std::fs::create_dir(volume).unwrap();
        }
        Self {
            _place: place,
            source,
            target,
            index,
            user: None,
            take_ownership: TakeOwnership::MountPoints,
            keeps_root: false,
            bytes_per_second: None,
            write_seconds: 2,
        }
    }

    pub(crate) fn receive_request(&self, keys: &Keys) -> ReceiveRequest {
        ReceiveRequest {
            version: VERSION.to_owned(),
            root: self.target.clone(),
            key: keys.receiver.private.clone(),
            peer: keys.sender.public,
            listen: Some(SocketAddr::from(([127, 0, 0, 1], 0))),
            sender: Some([127, 0, 0, 1].into()),
            wait_seconds: 20,
            take_ownership: self.take_ownership,
            keeps_root: self.keeps_root,
        }
    }

    pub(crate) fn send_request(&self, keys: &Keys, port: u16, pass: PassKind) -> SendRequest {
        SendRequest {
            version: VERSION.to_owned(),
            root: self.source.clone(),
            key: keys.sender.private.clone(),
            peer: keys.receiver.public,
            connect: SocketAddr::from(([127, 0, 0, 1], port)),
            index: self.index.clone(),
            pass,
            verify: Extent::Unverified,
            streams: 3,
            write_seconds: self.write_seconds,
            bytes_per_second: self.bytes_per_second,
        }
    }

    /// Starts a receiver and returns its port.
    pub(crate) fn receiver(&self, keys: &Keys) -> Ended<(Mover, u16)> {
        let mut receiver = Mover::start("receive", &self.receive_request(keys), self.user.as_ref());
        match receiver.next() {
            Some(Event::Listening { port, version }) => {
                assert_eq!(version, VERSION);
                Ok((receiver, port))
            }
            Some(Event::Failed { kind, message }) => Err((kind, message)),
            other => panic!("{other:?}"),
        }
    }

    /// Starts a receiver and a sender.
    pub(crate) fn start(&self, word: &str, pass: PassKind, extent: Extent) -> (Mover, Mover) {
        let keys = Keys::new();
        let (receiver, port) = self.receiver(&keys).unwrap();
        let request = SendRequest {
            verify: extent,
            ..self.send_request(&keys, port, pass)
        };
        (receiver, Mover::start(word, &request, self.user.as_ref()))
    }

    /// Starts a live pass that needs a minute for the file `name`, and returns when its first bytes
    /// are on the target.
    pub(crate) fn start_slow_copy(&mut self, name: &str) -> (Mover, Mover) {
        let content = std::fs::read(self.source.join(name)).unwrap();
        self.bytes_per_second = Some(content.len() as u64 / 60);
        let movers = self.start("send", PassKind::Live, Extent::Unverified);
        self.bytes_per_second = None;
        let deadline = Instant::now() + Duration::from_secs(50);
        while !std::fs::read(self.target.join(name))
            .is_ok_and(|copy| copy.starts_with(&content[..64]))
        {
            assert!(
                Instant::now() < deadline,
                "the copy of {name} has not started"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        movers
    }

    fn session(&self, word: &str, pass: PassKind, extent: Extent) -> Ended<Outcome> {
        let (receiver, sender) = self.start(word, pass, extent);
        let sent = outcome(sender.end());
        // A sender that fails may never have connected; its receiver is killed instead of waiting
        // for it.
        if sent.is_ok() {
            let other = receiver.end();
            assert!(matches!(other, Some(Event::Received { .. })), "{other:?}");
        }
        sent
    }

    pub(crate) fn live(&self) -> Ended<Outcome> {
        self.session("send", PassKind::Live, Extent::Unverified)
    }

    pub(crate) fn last(&self) -> Ended<Outcome> {
        self.session("send", PassKind::Final, Extent::Unverified)
    }

    pub(crate) fn last_with_full_verification(&self) -> Ended<Outcome> {
        self.session("send", PassKind::Final, Extent::Full)
    }

    pub(crate) fn verify(&self, extent: Extent) -> Ended<Outcome> {
        self.session("verify", PassKind::Live, extent)
    }
}
