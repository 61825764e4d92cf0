//! Copies volumes: installs the two movers, runs one pass after another, and decides when the rest is small enough.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::RelocationContext;
use super::pods::{Side, VOLUMES_DIR, WORK_DIR};
use crate::cluster::{Address, Cluster, ClusterError};
use crate::model::{Answer, PodName, Probe};
use crate::phrase::bytes;
use crate::plan::{Measure, RelocatedClaim};
use kubectl_stateful_mover::event::{Event, FaultKind, Outcome};
use kubectl_stateful_mover::key::KeyPair;
use kubectl_stateful_mover::request::{
    Extent, ManifestRequest, PassKind, ReceiveRequest, STREAMS, SendRequest, VERSION, WRITE_SECONDS,
};

/// Timeout for installing the mover in a pod.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(120);

/// How long the receiver waits for the sender, in seconds.
const SENDER_SECONDS: u32 = 30;

/// How long to wait for the error of the other mover after one has failed.
const PEER_ERROR_TIMEOUT: Duration = Duration::from_secs(5);

/// Estimated downtime in addition to the last pass: stop, bind the new volumes, start.
const FIXED_DOWNTIME: Duration = Duration::from_secs(10);

/// A pass that takes more than this share of an earlier one counts as not shorter.
const CONVERGENCE_RATIO: f64 = 0.9;

/// Why a copy failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CopyError {
    /// Trying again would not help.
    Refused(String),
    /// Trying again may help, for example after a lost connection.
    Retryable(String),
}

impl From<ClusterError> for CopyError {
    fn from(error: ClusterError) -> Self {
        if error.is_outcome_unknown() { Self::Retryable(error.to_string()) } else { Self::Refused(error.to_string()) }
    }
}

/// One job of the two movers on one volume.
#[derive(Clone, Copy)]
struct Session<'a> {
    /// The command of the mover: `send` or `verify`.
    work: &'a str,
    pass: PassKind,
    verify: Extent,
    /// The label in the progress line.
    description: &'a str,
}

impl Session<'_> {
    /// Copies while the member is running.
    const LIVE: Self = Self { work: "send", pass: PassKind::Live, verify: Extent::Unverified, description: "" };
}

/// The copy of the volumes of one member.
pub(crate) struct VolumeCopy<'a> {
    /// The cluster.
    pub(crate) cluster: &'a Cluster,
    /// The migration.
    pub(crate) context: RelocationContext<'a>,
    /// The mover programs for the source and the target node.
    pub(crate) programs: [Vec<u8>; 2],
    /// Reports the progress and what remains.
    pub(crate) on_progress: &'a dyn Fn(String, Option<Measure>),
}

impl VolumeCopy<'_> {
    /// Copies while the member is running, until the rest fits into the maximum downtime.
    ///
    /// # Errors
    /// If copying fails, or the data changes faster than it is copied.
    pub(crate) async fn copy_live(&self) -> Result<(), CopyError> {
        self.install_movers().await?;
        for relocated in &self.context.relocation.claims {
            self.require_empty(relocated).await?;
        }
        let max_downtime = Duration::from_secs(self.context.relocation.max_downtime_seconds);
        let mut durations: Vec<Duration> = Vec::new();
        loop {
            let started = Instant::now();
            let pass = durations.len() + 1;
            for relocated in &self.context.relocation.claims {
                let description = format!("pass {pass}");
                self.run_session(relocated, Session { description: &description, ..Session::LIVE }).await?;
            }
            durations.push(started.elapsed());
            for relocated in &self.context.relocation.claims {
                match self
                    .run_session(relocated, Session { work: "verify", description: "verifying", ..Session::LIVE })
                    .await
                {
                    // The next pass copies the differences.
                    Ok(_) | Err(SessionError::Mover(FaultKind::Mismatch, _)) => {}
                    Err(failed) => return Err(failed.into()),
                }
            }
            let Some(last) = durations.last().filter(|_| pass > 1) else { continue };
            let predicted = *last * 2 + FIXED_DOWNTIME;
            if predicted <= max_downtime {
                return Ok(());
            }
            if let [.., first, second, third] = durations.as_slice()
                && third.as_secs_f64() > first.as_secs_f64() * CONVERGENCE_RATIO
                && second.as_secs_f64() > first.as_secs_f64() * CONVERGENCE_RATIO
            {
                return Err(CopyError::Refused(format!(
                    "the volume changes as fast as it is copied: a pass takes {} s, so {} would be down for \
                     about {} s, more than {} s (--max-downtime); it is still running and was not interrupted",
                    third.as_secs(),
                    self.context.relocation.member,
                    predicted.as_secs(),
                    max_downtime.as_secs()
                )));
            }
        }
    }

    /// Copies the remaining changes after the member has stopped, and verifies them.
    ///
    /// # Errors
    /// If copying fails, something still writes to the volume, or it exceeds the maximum downtime.
    pub(crate) async fn copy_final(&self) -> Result<(), CopyError> {
        let max_downtime = Duration::from_secs(self.context.relocation.max_downtime_seconds);
        let work = async {
            if let Err(error) = self.install_movers().await {
                // A deleted copy pod is not recreated now, so retrying would only keep the member down.
                tokio::try_join!(self.address_of(Side::Reader), self.address_of(Side::Writer))?;
                return Err(error);
            }
            let Err(failed) = self.last_pass().await else { return Ok(()) };
            if matches!(failed, SessionError::Mover(FaultKind::Io, _)) {
                self.cluster.retain_copies(&self.context).await?;
            }
            Err(failed.into())
        };
        tokio::time::timeout(max_downtime, work).await.unwrap_or_else(|_| {
            let seconds = max_downtime.as_secs();
            Err(CopyError::Refused(format!(
                "copying the remaining changes takes longer than {seconds} s (--max-downtime)"
            )))
        })
    }

    async fn last_pass(&self) -> Result<(), SessionError> {
        let last = Session { pass: PassKind::Final, description: "final pass", ..Session::LIVE };
        for relocated in &self.context.relocation.claims {
            self.run_session(relocated, last).await?;
            if self.context.relocation.verify_all {
                let all = Session { work: "verify", verify: Extent::Full, description: "verifying everything", ..last };
                self.run_session(relocated, all).await?;
            }
        }
        Ok(())
    }

    /// Refuses a new volume with files that this run did not copy: the first pass would delete them.
    async fn require_empty(&self, relocated: &RelocatedClaim) -> Result<(), CopyError> {
        if self.cluster.has_copy_started(&self.context, relocated).await? {
            return Ok(());
        }
        let [_, writer] = &self.programs;
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let request = ManifestRequest { version: VERSION.to_owned(), root, digest: false };
        let mut files = None;
        let listing = self.run(Side::Writer, writer, "manifest", &request, |event| {
            if let Event::Manifest { contents, .. } = event {
                files = Some(contents.sockets + contents.inodes.saturating_sub(contents.directories));
            }
        });
        listing.await?;
        match files {
            Some(0) => Ok(self.cluster.mark_copy_started(&self.context, relocated).await?),
            Some(files) => Err(CopyError::Refused(format!(
                "the new volume of {} is not empty: it has {files} files, which copying would delete",
                relocated.claim.name
            ))),
            None => Err(CopyError::Retryable(format!("the new volume of {} cannot be listed", relocated.claim.name))),
        }
    }

    async fn install_movers(&self) -> Result<(), CopyError> {
        for (side, program) in [Side::Reader, Side::Writer].into_iter().zip(&self.programs) {
            let (pod, file) = (PodName(side.pod(self.context.relocation)), mover_path(program));
            let namespace = &self.context.workload.namespace;
            if let Answer::Ended { exit_code: 0, .. } =
                self.cluster.exec(namespace, &pod, &self.shell(&stop_and_test_script(&file)), INSTALL_TIMEOUT).await
            {
                continue;
            }
            (self.on_progress)(format!("installing the mover in {pod}"), None);
            // A lost connection looks like the end of the input.
            let size = program.len();
            let install_script = format!(
                "new={file}.$$; cat >$new && [ $(wc -c <$new) -eq {size} ] && chmod 755 $new && mv $new {file}"
            );
            match self
                .cluster
                .exec_with_input(namespace, &pod, &self.shell(&install_script), program, INSTALL_TIMEOUT)
                .await
            {
                Answer::Ended { exit_code: 0, .. } => {}
                Answer::Ended { exit_code, stderr, .. } => {
                    let why = stderr.lines().next().unwrap_or("no error output").to_owned();
                    return Err(CopyError::Refused(format!(
                        "cannot install the mover in {pod} ({exit_code}: {why}): its image needs `sh`, `cat`, `wc`, `chmod` \
                         and `mv`; pass another one with --helper-image"
                    )));
                }
                Answer::Failed(why) => {
                    return Err(CopyError::Retryable(format!("cannot install the mover in {pod}: {why}")));
                }
            }
        }
        Ok(())
    }

    fn shell(&self, script: &str) -> Probe {
        self.command(["sh", "-c", script].map(str::to_owned).to_vec())
    }

    fn command(&self, argv: Vec<String>) -> Probe {
        Probe { id: "mover", container: self.context.relocation.container.clone(), argv }
    }

    /// Runs one job. If the movers cannot connect, the error names the `NetworkPolicies` that may block them.
    async fn run_session(&self, relocated: &RelocatedClaim, session: Session<'_>) -> Result<Outcome, SessionError> {
        (self.on_progress)(format!("{}: listing the files of {}", session.description, relocated.claim.name), None);
        match self.run_mover_pair(relocated, session).await {
            Err(SessionError::Mover(FaultKind::Connection, why)) => {
                let network_policy_hint = self.cluster.network_policy_hint(&self.context).await;
                Err(SessionError::Mover(FaultKind::Connection, why + &network_policy_hint))
            }
            outcome => outcome,
        }
    }

    async fn run_mover_pair(
        &self,
        relocated: &RelocatedClaim,
        Session { work, pass, verify, description }: Session<'_>,
    ) -> Result<Outcome, SessionError> {
        let [reader, writer] = &self.programs;
        let keys = || KeyPair::generate().map_err(|error| SessionError::Lost(error.to_string()));
        let (sender_keys, receiver_keys) = (keys()?, keys()?);
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let (sender, address) = tokio::try_join!(self.address_of(Side::Reader), self.address_of(Side::Writer))?;
        let receive = ReceiveRequest {
            version: VERSION.to_owned(),
            root: root.clone(),
            key: receiver_keys.private,
            peer: sender_keys.public,
            listen: None,
            sender: Some(sender),
            wait_seconds: SENDER_SECONDS,
        };
        let (port_sender, port) = oneshot::channel();
        let mut port_sender = Some(port_sender);
        let receiving = self.run(Side::Writer, writer, "receive", &receive, |event| {
            if let (Event::Listening { port, .. }, Some(sender)) = (event, port_sender.take()) {
                // The sender is gone if it has failed.
                let _ = sender.send(*port);
            }
        });
        let sending = async {
            let port =
                port.await.map_err(|_| SessionError::Lost("the mover on the target node did not start".to_owned()))?;
            let send = SendRequest {
                version: VERSION.to_owned(),
                root,
                key: sender_keys.private,
                peer: receiver_keys.public,
                connect: SocketAddr::new(address, port),
                index: PathBuf::from(format!("{WORK_DIR}/{}.index", relocated.template)),
                pass,
                verify,
                streams: STREAMS,
                write_seconds: WRITE_SECONDS,
                bytes_per_second: self.context.relocation.bytes_per_second,
            };
            let mut outcome = None;
            self.run(Side::Reader, reader, work, &send, |event| match event {
                Event::Progress { bytes, bytes_total, bytes_per_second, .. } => {
                    self.report(description, &relocated.claim.name, [*bytes, *bytes_total, *bytes_per_second]);
                }
                Event::Done(done) => outcome = Some(done.clone()),
                Event::Listening { .. }
                | Event::Running
                | Event::Scanned { .. }
                | Event::Received { .. }
                | Event::Manifest { .. }
                | Event::Failed { .. } => {}
            })
            .await?;
            outcome.ok_or_else(|| SessionError::Lost("the mover on the source node ended without a result".to_owned()))
        };
        tokio::pin!(receiving, sending);
        tokio::select! {
            sent = &mut sending => {
                let outcome = sent?;
                receiving.await?;
                Ok(outcome)
            }
            received = &mut receiving => match (received, tokio::time::timeout(PEER_ERROR_TIMEOUT, sending).await) {
                (Ok(()), Ok(outcome)) | (Err(_), Ok(outcome @ Err(_))) => outcome,
                (Err(failed), _) => Err(failed),
                (Ok(()), Err(_)) => Err(SessionError::Lost("the mover on the source node does not exit".to_owned())),
            },
        }
    }

    /// Reports how many bytes of a PVC are copied, of how many, and how many in a second.
    fn report(&self, description: &str, claim: &str, [done, total, rate]: [u64; 3]) {
        let text = format!("{description}: {} of {} of {claim}, {}/s", bytes(done), bytes(total), bytes(rate));
        (self.on_progress)(text, Some(Measure { remaining: total.saturating_sub(done), total: Some(total) }));
    }

    async fn address_of(&self, side: Side) -> Result<IpAddr, SessionError> {
        let name = side.pod(self.context.relocation);
        let address = Address::new("/api/v1", &self.context.workload.namespace, "pods", Some(&name));
        let pod = self.cluster.read_object(&address).await.map_err(SessionError::Cluster)?;
        let ip = pod.pointer("/status/podIP").and_then(Value::as_str).and_then(|ip| ip.parse().ok());
        ip.ok_or_else(|| SessionError::Lost(format!("{name} has no IP address")))
    }

    /// Runs one mover until it exits.
    async fn run(
        &self,
        side: Side,
        program: &[u8],
        work: &str,
        request: &impl Serialize,
        mut on_line: impl FnMut(&Event),
    ) -> Result<(), SessionError> {
        let pod = PodName(side.pod(self.context.relocation));
        let request = serde_json::to_string(request).map_err(|error| SessionError::Lost(error.to_string()))? + "\n";
        let probe = self.command(vec![mover_path(program), work.to_owned()]);
        let (mut failed, mut unparsed) = (None, None);
        let ended = self
            .cluster
            .exec_streaming(&self.context.workload.namespace, &pod, &probe, request.as_bytes(), |line| {
                match serde_json::from_str(line) {
                    Ok(Event::Failed { kind, message }) => failed = Some(SessionError::Mover(kind, message)),
                    Ok(event) => on_line(&event),
                    Err(_) => unparsed = Some(line.to_owned()),
                }
            })
            .await;
        match (ended, failed, unparsed) {
            (_, Some(failed), _) => Err(failed),
            (Ok(0), None, None) => Ok(()),
            (Ok(_), None, Some(line)) => {
                Err(SessionError::Lost(format!("unexpected output of the mover in {pod}: \"{line}\"")))
            }
            (Ok(code), None, None) => Err(SessionError::Lost(format!("the mover in {pod} exited with code {code}"))),
            (Err(why), None, _) => Err(SessionError::Lost(format!("the mover in {pod}: {why}"))),
        }
    }
}

/// Succeeds if the mover is installed. It first kills the mover of a client that has died, which keeps the volume locked.
fn stop_and_test_script(file: &str) -> String {
    format!(
        "for p in /proc/[0-9]*; do if [ $p/exe -ef {file} ]; then kill -KILL ${{p#/proc/}}; fi; done; test -x {file}"
    )
}

/// The path of the mover in a pod. It contains the version, so a newer mover never runs an older file.
fn mover_path(program: &[u8]) -> String {
    format!("{WORK_DIR}/mover-{VERSION}-{}", program.len())
}

/// Why a job failed.
enum SessionError {
    /// A mover reported the error.
    Mover(FaultKind, String),
    /// A request to the cluster failed.
    Cluster(ClusterError),
    /// The result is unknown: no mover reported an error.
    Lost(String),
}

impl From<SessionError> for CopyError {
    fn from(failed: SessionError) -> Self {
        match failed {
            SessionError::Cluster(error) => error.into(),
            SessionError::Lost(why) => Self::Retryable(why),
            SessionError::Mover(FaultKind::Changing, why) => {
                Self::Refused(format!("something still writes to the volume after its pod has ended: {why}"))
            }
            SessionError::Mover(FaultKind::Busy | FaultKind::Connection | FaultKind::Protocol | FaultKind::Io, why) => {
                Self::Retryable(why)
            }
            SessionError::Mover(
                FaultKind::Request
                | FaultKind::Version
                | FaultKind::NoSpace
                | FaultKind::Permission
                | FaultKind::Unsupported
                | FaultKind::Mismatch,
                why,
            ) => Self::Refused(why),
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
