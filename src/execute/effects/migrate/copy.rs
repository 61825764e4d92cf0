//! Copies volumes: installs the two movers, runs one pass after another, and decides when the rest
//! is small enough.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use kubectl_stateful_mover::event::{Event, FaultKind, Outcome};
use kubectl_stateful_mover::request::{Extent, ManifestRequest, PassKind, VERSION, WRITE_SECONDS};
use tokio::time::Instant;

use super::owners::take_ownership;
use super::pods::{Side, VOLUMES_DIR};
use super::{FinalCopy, Migration};
use crate::cluster::Stopwatch;
use crate::execute::SendError;
use crate::execute::effects::mover::{Mover, Session, SessionError, Transfer};
use crate::execute::effects::{network_policies, statefulset};
use crate::model::{Measure, PodName};
use crate::phrase::{list, text};
use crate::plan::RelocatedClaim;

/// Estimated downtime in addition to the last pass: stop, bind the new volumes, start.
const FIXED_DOWNTIME: Duration = Duration::from_secs(10);

/// A pass that takes more than this share of an earlier one counts as not shorter.
const CONVERGENCE_RATIO: f64 = 0.9;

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
        self.mover(Side::Reader)
            .run("manifest", &request, on_event)
            .await?;
        Ok(found)
    }

    async fn install_movers(&self) -> Result<(), SendError> {
        for side in [Side::Reader, Side::Writer] {
            self.mover(side).install("--helper-image").await?;
        }
        Ok(())
    }

    fn mover(&self, side: Side) -> Mover<'_> {
        let [reader, writer] = &self.programs;
        let relocation = self.migration.relocation;
        Mover {
            cluster: self.migration.cluster,
            namespace: &self.migration.workload.namespace,
            pod: PodName(side.pod(relocation)),
            container: &relocation.container,
            program: match side {
                Side::Reader => reader,
                Side::Writer => writer,
            },
            on_progress: self.on_progress,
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
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let (sender, address) =
            tokio::try_join!(self.address_of(Side::Reader), self.address_of(Side::Writer))?;
        let set = statefulset::read(self.migration.cluster, self.migration.workload)
            .await
            .map_err(SessionError::Cluster)?;

        let transfer = Transfer {
            session,
            claim: &relocated.claim.name,
            source: root.clone(),
            target: root,
            sender_address: sender,
            receiver_address: address,
            index: &relocated.template,
            take_ownership: take_ownership(&set),
            bytes_per_second: self.migration.relocation.bytes_per_second,
        };
        self.mover(Side::Reader)
            .send_to(&self.mover(Side::Writer), &transfer)
            .await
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
}
