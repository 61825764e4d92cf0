//! Installs the mover in a pod, and drives it (mover/README.md).

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use tokio::sync::oneshot;

use super::migrate::WORK_DIR;
use crate::cluster::{Cluster, ClusterError, ExecRequest};
use crate::execute::SendError;
use crate::model::{Answer, ContainerName, Measure, Namespace, PodName, Probe};
use crate::mover::event::{Event, FaultKind, Outcome};
use crate::mover::key::KeyPair;
use crate::mover::request::{
    Extent, PassKind, ReceiveRequest, STREAMS, SendRequest, TakeOwnership, VERSION, WRITE_SECONDS,
};
use crate::phrase::{Quote, bytes, text};

/// Timeout for installing the mover in a pod.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);

/// How long the receiver waits for the sender, in seconds.
const SENDER_SECONDS: u32 = 30;

/// How long to wait for the error of the other mover after one has failed.
const PEER_ERROR_TIMEOUT: Duration = Duration::from_secs(5);

/// One job of the two movers on one volume.
#[derive(Clone, Copy)]
pub(super) struct Session<'a> {
    /// The command of the mover: `send` or `verify`.
    pub(super) work: &'a str,
    pub(super) pass: PassKind,
    pub(super) verify: Extent,
    /// The label in the progress line.
    pub(super) description: &'a str,
}

impl Session<'_> {
    /// Copies while the member is running.
    pub(super) const LIVE: Self = Self {
        work: "send",
        pass: PassKind::Live,
        verify: Extent::Unverified,
        description: "",
    };
}

/// A job, with its two ends.
pub(super) struct Transfer<'a> {
    pub(super) session: Session<'a>,
    /// The PVC in the progress line.
    pub(super) claim: &'a str,
    pub(super) source: PathBuf,
    pub(super) target: PathBuf,
    pub(super) sender_address: IpAddr,
    pub(super) receiver_address: IpAddr,
    /// The name of the index. Each volume of a pod needs its own.
    pub(super) index: &'a str,
    pub(super) take_ownership: TakeOwnership,
    pub(super) keeps_root: bool,
    pub(super) bytes_per_second: Option<u64>,
}

/// The mover in one pod.
pub(super) struct Mover<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) namespace: &'a Namespace,
    pub(super) pod: PodName,
    pub(super) container: &'a ContainerName,
    pub(super) program: &'a [u8],
    /// Reports the progress and what remains.
    pub(super) on_progress: &'a dyn Fn(String, Option<Measure>),
}

/// The result of a job.
pub(super) struct Sent {
    pub(super) outcome: Outcome,
    /// The size of all files of the source; `None` after a verification, which lists none.
    pub(super) source_bytes: Option<u64>,
}

impl Mover<'_> {
    /// Stops earlier movers, and copies the program unless the pod has it. `image_flag` is the flag
    /// for another image.
    pub(super) async fn install(&self, image_flag: &str) -> Result<(), SendError> {
        let pod = &self.pod;
        let program = self.program;
        let file = mover_path(program);
        let namespace = self.namespace;
        let stop_and_test = format!("{}; test -x {file}", stop_movers_script(WORK_DIR));
        let cluster = self.cluster;
        let tested = cluster
            .exec(namespace, pod, &self.shell(&stop_and_test), INSTALL_TIMEOUT)
            .await;
        if let Answer::Ended { exit_code: 0, .. } = tested {
            return Ok(());
        }

        (self.on_progress)(format!("installing the mover in {pod}"), None);
        // A lost connection looks like the end of the input.
        let size = program.len();
        let install_script = format!(
            "new={file}.$$; head -c {size} >$new && [ $(wc -c <$new) -eq {size} ] && chmod 755 \
             $new && mv $new {file}"
        );
        let install = self.shell(&install_script);
        let command = ExecRequest::probe(namespace, pod, &install);
        match cluster
            .exec_with_input(&command, program, INSTALL_TIMEOUT)
            .await
        {
            Answer::Ended { exit_code: 0, .. } => {}
            Answer::Ended {
                exit_code, stderr, ..
            } => {
                let why = Quote::new(stderr.lines().next().unwrap_or_default());
                return Err(SendError::Refused(text!(
                    "cannot install the mover in {pod} ({exit_code}: {why}): its image needs `sh`, \
                     `head`, `wc`, `chmod` and `mv`; pass another one with {image_flag}"
                )));
            }
            Answer::Failed(why) => {
                return Err(SendError::OutcomeUnknown(text!(
                    "cannot install the mover in {pod}: {why}"
                )));
            }
        }
        Ok(())
    }

    fn shell(&self, script: &str) -> Probe {
        self.command(["sh", "-c", script].map(str::to_owned).to_vec())
    }

    fn command(&self, argv: Vec<String>) -> Probe {
        Probe {
            id: "mover",
            container: self.container.clone(),
            argv,
        }
    }

    /// Runs one job, with this mover as the sender.
    pub(super) async fn send_to(
        &self,
        writer: &Self,
        transfer: &Transfer<'_>,
    ) -> Result<Sent, SessionError> {
        let Session {
            work,
            pass,
            verify,
            description,
        } = transfer.session;
        let keys = || KeyPair::generate().map_err(|error| SessionError::Lost(error.to_string()));
        let sender_keys = keys()?;
        let receiver_keys = keys()?;

        let receive = ReceiveRequest {
            version: VERSION.to_owned(),
            root: transfer.target.clone(),
            key: receiver_keys.private,
            peer: sender_keys.public,
            listen: None,
            sender: Some(transfer.sender_address),
            wait_seconds: SENDER_SECONDS,
            take_ownership: transfer.take_ownership,
            keeps_root: transfer.keeps_root,
        };
        let (port_sender, port) = oneshot::channel();
        let mut port_sender = Some(port_sender);
        let receiving = writer.run("receive", &receive, |event| {
            if let (Event::Listening { port, .. }, Some(sender)) = (event, port_sender.take()) {
                // The sender is gone if it has failed.
                let _ = sender.send(*port);
            }
        });

        let sending = async {
            let port = port.await.map_err(|_| {
                SessionError::Lost("the mover on the target node did not start".to_owned())
            })?;
            let send = SendRequest {
                version: VERSION.to_owned(),
                root: transfer.source.clone(),
                key: sender_keys.private,
                peer: receiver_keys.public,
                connect: SocketAddr::new(transfer.receiver_address, port),
                index: PathBuf::from(format!("{WORK_DIR}/{}.index", transfer.index)),
                pass,
                verify,
                streams: STREAMS,
                write_seconds: WRITE_SECONDS,
                bytes_per_second: transfer.bytes_per_second,
            };
            let (mut outcome, mut source_bytes) = (None, None);
            self.run(work, &send, |event| match event {
                Event::Progress {
                    bytes,
                    bytes_total,
                    bytes_per_second,
                    ..
                } => {
                    self.report(
                        description,
                        transfer.claim,
                        *bytes,
                        *bytes_total,
                        *bytes_per_second,
                    );
                }
                Event::Done(done) => outcome = Some(done.clone()),
                Event::Scanned { contents, .. } => source_bytes = Some(contents.bytes),
                Event::Listening { .. }
                | Event::Running
                | Event::Received { .. }
                | Event::Manifest { .. }
                | Event::Failed { .. } => {}
            })
            .await?;
            let outcome = outcome.ok_or_else(|| {
                SessionError::Lost("the mover on the source node ended without a result".to_owned())
            })?;
            Ok(Sent {
                outcome,
                source_bytes,
            })
        };

        tokio::pin!(receiving, sending);
        tokio::select! {
            of_sender = &mut sending => {
                let outcome = of_sender?;
                receiving.await?;
                Ok(outcome)
            }
            received = &mut receiving => {
                let of_sender = tokio::time::timeout(PEER_ERROR_TIMEOUT, sending).await;
                match (received, of_sender) {
                    (Ok(()), Ok(outcome)) => outcome,
                    (Err(_), Ok(Err(failed))) | (Err(failed), _) => Err(failed),
                    (Ok(()), Err(_)) => Err(SessionError::Lost(
                        "the mover on the source node does not exit".to_owned(),
                    )),
                }
            }
        }
    }

    /// Reports how many bytes of a PVC are copied, of how many, and how many in a second.
    fn report(&self, description: &str, claim: &str, done: u64, total: u64, rate: u64) {
        let text = format!(
            "{description}: {} of {} of {claim}, {}/s",
            bytes(done),
            bytes(total),
            bytes(rate)
        );
        (self.on_progress)(
            text,
            Some(Measure {
                remaining: total.saturating_sub(done),
                total: Some(total),
            }),
        );
    }

    /// Runs one mover until it exits.
    pub(super) async fn run(
        &self,
        work: &str,
        request: &impl Serialize,
        mut on_line: impl FnMut(&Event),
    ) -> Result<(), SessionError> {
        let pod = &self.pod;
        let request = serde_json::to_string(request)
            .map_err(|error| SessionError::Lost(error.to_string()))?
            + "\n";
        let probe = self.command(vec![mover_path(self.program), work.to_owned()]);
        let command = ExecRequest::probe(self.namespace, pod, &probe);

        let mut failed = None;
        let mut unparsed = None;
        let ended = self
            .cluster
            .exec_streaming(
                &command,
                request.as_bytes(),
                |line| match serde_json::from_str(line) {
                    Ok(Event::Failed { kind, message }) => {
                        let message = Quote::from(message).unmarked().to_owned();
                        failed = Some(SessionError::Mover(kind, message));
                    }
                    Ok(event) => on_line(&event),
                    Err(_) => unparsed = Some(line.to_owned()),
                },
            )
            .await;

        match (ended, failed, unparsed) {
            (_, Some(failed), _) => Err(failed),
            (Ok(0), None, None) => Ok(()),
            (Ok(_), None, Some(line)) => Err(SessionError::Lost(format!(
                "unexpected output of the mover in {pod}: \"{line}\""
            ))),
            (Ok(code), None, None) => Err(SessionError::Lost(format!(
                "the mover in {pod} exited with code {code}"
            ))),
            (Err(why), None, _) => Err(SessionError::Lost(format!("the mover in {pod}: {why}"))),
        }
    }
}

/// Kills the movers that were started from a directory. The mover of a client that has died still
/// writes, and keeps the volume locked.
pub(super) fn stop_movers_script(directory: &str) -> String {
    format!(
        "for p in /proc/[0-9]*; do for m in {directory}/mover-*; do if [ $p/exe -ef $m ]; then \
         kill -KILL ${{p#/proc/}}; fi; done; done"
    )
}

/// The path of the mover in a pod. It contains the version, so a newer mover never runs an older
/// file.
fn mover_path(program: &[u8]) -> String {
    format!("{WORK_DIR}/mover-{VERSION}-{}", program.len())
}

/// Why a job failed.
pub(super) enum SessionError {
    /// A mover reported the error.
    Mover(FaultKind, String),
    /// A request to the cluster failed.
    Cluster(ClusterError),
    /// The result is unknown: no mover reported an error.
    Lost(String),
}

impl From<SessionError> for SendError {
    fn from(failed: SessionError) -> Self {
        match failed {
            SessionError::Cluster(error) => error.into(),
            SessionError::Mover(FaultKind::Changing, why) => Self::Refused(text!(
                "something still writes to the volume after its pod has ended: {why}"
            )),
            SessionError::Lost(why)
            | SessionError::Mover(
                FaultKind::Busy | FaultKind::Connection | FaultKind::Protocol | FaultKind::Io,
                why,
            ) => Self::OutcomeUnknown(why.into()),
            SessionError::Mover(
                FaultKind::Request
                | FaultKind::Version
                | FaultKind::NoSpace
                | FaultKind::Permission
                | FaultKind::Owner
                | FaultKind::Unsupported
                | FaultKind::Unreadable
                | FaultKind::Mismatch,
                why,
            ) => Self::Refused(why.into()),
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn a_mover_that_still_runs_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let script = format!(
            "set -e; cp $(command -v sleep) mover-1; ./mover-1 5 & until [ /proc/$!/exe -ef \
             mover-1 ]; do kill -0 $!; done; {}; wait $!",
            super::stop_movers_script(".")
        );
        let output = std::process::Command::new("sh")
            .args(["-c", &script])
            .current_dir(&directory)
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(128 + 9), "{output:?}");
    }
}
