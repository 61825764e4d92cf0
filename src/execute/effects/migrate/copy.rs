//! Copies volumes: installs the two movers, runs one pass after another, and decides when the rest
//! is small enough.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use kubectl_stateful_mover::event::{Event, FaultKind, Outcome};
use kubectl_stateful_mover::key::KeyPair;
use kubectl_stateful_mover::request::{
    Extent, ManifestRequest, PassKind, ReceiveRequest, STREAMS, SendRequest, VERSION, WRITE_SECONDS,
};
use serde::Serialize;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::owners::take_ownership;
use super::pods::{Side, VOLUMES_DIR, WORK_DIR};
use super::{FinalCopy, Migration};
use crate::cluster::{ClusterError, ExecRequest, Stopwatch};
use crate::execute::SendError;
use crate::execute::effects::{network_policies, statefulset};
use crate::model::{Answer, Measure, PodName, Probe};
use crate::phrase::{Quote, bytes, list, text};
use crate::plan::RelocatedClaim;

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
    const LIVE: Self = Self {
        work: "send",
        pass: PassKind::Live,
        verify: Extent::Unverified,
        description: "",
    };
}

/// The copy of the volumes of one member.
pub(in crate::execute) struct VolumeCopy<'a> {
    pub(in crate::execute) migration: Migration<'a>,
    /// The mover programs for the source and the target node.
    pub(in crate::execute) programs: [Vec<u8>; 2],
    /// Reports the progress and what remains.
    pub(in crate::execute) on_progress: &'a dyn Fn(String, Option<Measure>),
}

impl VolumeCopy<'_> {
    /// Copies while the member is running, until the rest fits into the maximum downtime.
    ///
    /// # Errors
    /// If copying fails, or the data changes faster than it is copied.
    pub(in crate::execute) async fn copy_live(&self) -> Result<(), SendError> {
        self.install_movers().await?;

        let max_downtime = Duration::from_secs(self.migration.relocation.max_downtime_seconds);
        let mut durations: Vec<Duration> = Vec::new();
        loop {
            let started = Instant::now();
            let pass = durations.len() + 1;
            for relocated in &self.migration.relocation.claims {
                // From the second pass on, the work is that of the final pass, so that its duration
                // is known.
                let verify = if pass > 1 {
                    self.extent()
                } else {
                    Extent::Unverified
                };
                let description = &format!("pass {pass}");
                let sent = self
                    .run_session(
                        relocated,
                        Session {
                            verify,
                            description,
                            ..Session::LIVE
                        },
                    )
                    .await;
                self.keep_copy_if_unreadable(relocated, sent).await?;

                let session = Session {
                    work: "verify",
                    description: "verifying",
                    verify,
                    ..Session::LIVE
                };
                match self.run_session(relocated, session).await {
                    // The next pass copies the differences.
                    Ok(_) | Err(SessionError::Mover(FaultKind::Mismatch, _)) => {}
                    Err(failed) => return Err(failed.into()),
                }
            }

            let took = started.elapsed();
            durations.push(took);
            // The first pass copies everything, so its duration predicts nothing.
            if pass == 1 {
                continue;
            }

            let predicted = took * 2 + FIXED_DOWNTIME;
            if predicted <= max_downtime {
                return Ok(());
            }

            // Files that were written shortly before the first pass are read again for a while,
            // even if nothing changes.
            let before_last_two: Duration = durations.iter().rev().skip(2).sum();
            let is_settled =
                before_last_two.as_secs() >= WRITE_SECONDS.into() || max_downtime <= FIXED_DOWNTIME;
            if let [.., first, second, third] = durations.as_slice()
                && is_settled
                && third.as_secs_f64() > first.as_secs_f64() * CONVERGENCE_RATIO
                && second.as_secs_f64() > first.as_secs_f64() * CONVERGENCE_RATIO
            {
                return Err(SendError::Refused(text!(
                    "the volume changes as fast as it is copied: a pass takes {} s, so {} would be \
                     down for about {} s, more than {} s (--max-downtime); it is still running and \
                     was not interrupted",
                    third.as_secs(),
                    self.migration.relocation.member,
                    predicted.as_secs(),
                    max_downtime.as_secs()
                )));
            }
        }
    }

    /// Copies the remaining changes after the member has stopped, and verifies them.
    ///
    /// # Errors
    /// If copying fails, or something still writes to a volume.
    pub(in crate::execute) async fn copy_final(&self) -> Result<FinalCopy, SendError> {
        let started = Stopwatch::start();
        self.install_movers().await?;

        let session = Session {
            pass: PassKind::Final,
            verify: self.extent(),
            description: "final pass",
            ..Session::LIVE
        };
        let mut fingerprints = Vec::new();
        for relocated in &self.migration.relocation.claims {
            let sent = self.run_session(relocated, session).await;
            let outcome = self.keep_copy_if_unreadable(relocated, sent).await?;
            fingerprints.push((relocated, outcome.fingerprint));
        }

        // A pass detects writes only to its own volume. All volumes but the last may have changed
        // during a later pass.
        fingerprints.pop();
        for (relocated, fingerprint) in fingerprints {
            let current = self.fingerprint(relocated).await?;
            if current.is_none() || current != fingerprint {
                let why = format!(
                    "pvc/{} has changed since its final pass",
                    relocated.claim.name
                );
                return Err(SessionError::Mover(FaultKind::Changing, why).into());
            }
        }

        Ok(FinalCopy { started })
    }

    fn extent(&self) -> Extent {
        if self.migration.relocation.verify_all {
            Extent::Full
        } else {
            Extent::Unverified
        }
    }

    /// If the disk of an old volume fails, the copy may be the better one of the two.
    async fn keep_copy_if_unreadable(
        &self,
        relocated: &RelocatedClaim,
        sent: Result<Outcome, SessionError>,
    ) -> Result<Outcome, SendError> {
        let Err(SessionError::Mover(FaultKind::Unreadable, why)) = sent else {
            return Ok(sent?);
        };
        let relocation = self.migration.relocation;
        let copies = self.migration.retain_copies().await?;
        Err(SendError::Refused(text!(
            "pv/{} on {} has a read error ({why}); the data that was copied so far is kept on {} \
             on {}",
            relocated.volume.name,
            relocation.source.node.name,
            list(&copies),
            relocation.target.node.name
        )))
    }

    /// Lists an old volume, and returns its fingerprint.
    async fn fingerprint(
        &self,
        relocated: &RelocatedClaim,
    ) -> Result<Option<String>, SessionError> {
        let [reader, _] = &self.programs;
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let request = ManifestRequest {
            version: VERSION.to_owned(),
            root,
        };
        let mut found = None;
        let on_event = |event: &Event| {
            if let Event::Manifest { fingerprint, .. } = event {
                found = Some(fingerprint.clone());
            }
        };
        self.run(Side::Reader, reader, "manifest", &request, on_event)
            .await?;
        Ok(found)
    }

    async fn install_movers(&self) -> Result<(), SendError> {
        for (side, program) in [Side::Reader, Side::Writer].into_iter().zip(&self.programs) {
            let pod = PodName(side.pod(self.migration.relocation));
            let file = mover_path(program);
            let namespace = &self.migration.workload.namespace;
            let stop_and_test = format!("{}; test -x {file}", stop_movers_script(WORK_DIR));
            let cluster = self.migration.cluster;
            let tested = cluster
                .exec(
                    namespace,
                    &pod,
                    &self.shell(&stop_and_test),
                    INSTALL_TIMEOUT,
                )
                .await;
            if let Answer::Ended { exit_code: 0, .. } = tested {
                continue;
            }

            (self.on_progress)(format!("installing the mover in {pod}"), None);
            // A lost connection looks like the end of the input.
            let size = program.len();
            let install_script = format!(
                "new={file}.$$; head -c {size} >$new && [ $(wc -c <$new) -eq {size} ] && chmod 755 \
                 $new && mv $new {file}"
            );
            let install = self.shell(&install_script);
            let command = ExecRequest::probe(namespace, &pod, &install);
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
                        "cannot install the mover in {pod} ({exit_code}: {why}): its image needs \
                         `sh`, `head`, `wc`, `chmod` and `mv`; pass another one with --helper-image"
                    )));
                }
                Answer::Failed(why) => {
                    return Err(SendError::OutcomeUnknown(text!(
                        "cannot install the mover in {pod}: {why}"
                    )));
                }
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
            container: self.migration.relocation.container.clone(),
            argv,
        }
    }

    /// Runs one job. If the movers cannot connect, the error names the `NetworkPolicies` that may
    /// block them.
    async fn run_session(
        &self,
        relocated: &RelocatedClaim,
        session: Session<'_>,
    ) -> Result<Outcome, SessionError> {
        (self.on_progress)(
            format!(
                "{}: listing the files of {}",
                session.description, relocated.claim.name
            ),
            None,
        );
        match self.run_mover_pair(relocated, session).await {
            Err(SessionError::Mover(FaultKind::Connection, why)) => {
                let Migration {
                    cluster,
                    workload,
                    run,
                    ..
                } = self.migration;
                let hint = network_policies::hint_for_copy_pods(cluster, workload, run).await;
                Err(SessionError::Mover(FaultKind::Connection, why + &hint))
            }
            outcome => outcome,
        }
    }

    async fn run_mover_pair(
        &self,
        relocated: &RelocatedClaim,
        session: Session<'_>,
    ) -> Result<Outcome, SessionError> {
        let Session {
            work,
            pass,
            verify,
            description,
        } = session;
        let [reader, writer] = &self.programs;
        let keys = || KeyPair::generate().map_err(|error| SessionError::Lost(error.to_string()));
        let sender_keys = keys()?;
        let receiver_keys = keys()?;
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let (sender, address) =
            tokio::try_join!(self.address_of(Side::Reader), self.address_of(Side::Writer))?;
        let set = statefulset::read(self.migration.cluster, self.migration.workload)
            .await
            .map_err(SessionError::Cluster)?;

        let receive = ReceiveRequest {
            version: VERSION.to_owned(),
            root: root.clone(),
            key: receiver_keys.private,
            peer: sender_keys.public,
            listen: None,
            sender: Some(sender),
            wait_seconds: SENDER_SECONDS,
            take_ownership: take_ownership(&set),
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
            let port = port.await.map_err(|_| {
                SessionError::Lost("the mover on the target node did not start".to_owned())
            })?;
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
                bytes_per_second: self.migration.relocation.bytes_per_second,
            };
            let mut outcome = None;
            self.run(Side::Reader, reader, work, &send, |event| match event {
                Event::Progress {
                    bytes,
                    bytes_total,
                    bytes_per_second,
                    ..
                } => {
                    self.report(
                        description,
                        &relocated.claim.name,
                        *bytes,
                        *bytes_total,
                        *bytes_per_second,
                    );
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
            outcome.ok_or_else(|| {
                SessionError::Lost("the mover on the source node ended without a result".to_owned())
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

    async fn address_of(&self, side: Side) -> Result<IpAddr, SessionError> {
        let name = side.pod(self.migration.relocation);
        let pod = self
            .migration
            .pods()
            .get(&name)
            .await
            .map_err(SessionError::Cluster)?;
        let ip = pod
            .status
            .as_ref()
            .and_then(|status| status.pod_ip.as_ref()?.parse().ok());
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
        let pod = PodName(side.pod(self.migration.relocation));
        let request = serde_json::to_string(request)
            .map_err(|error| SessionError::Lost(error.to_string()))?
            + "\n";
        let probe = self.command(vec![mover_path(program), work.to_owned()]);
        let command = ExecRequest::probe(&self.migration.workload.namespace, &pod, &probe);

        let mut failed = None;
        let mut unparsed = None;
        let ended = self
            .migration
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
enum SessionError {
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
