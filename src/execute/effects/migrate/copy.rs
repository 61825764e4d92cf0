//! Copies volumes: installs the two movers, runs one pass after another, and predicts the downtime
//! from the last one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;

use super::owners::take_ownership;
use super::pods::{Side, VOLUMES_DIR, lets_root_write_to_claim};
use super::{FinalCopy, Migration};
use crate::cluster::Stopwatch;
use crate::execute::SendError;
use crate::execute::effects::mover::{Mover, Sent, Session, SessionError, Transfer};
use crate::execute::effects::{network_policies, statefulset};
use crate::model::{Measure, PodName};
use crate::mover::event::{Contents, Event, FaultKind};
use crate::mover::request::{Extent, ManifestRequest, PassKind, VERSION};
use crate::phrase::{Text, bytes, duration, kubectl, list, text};
use crate::plan::{Estimate, RelocatedClaim};

/// After a shorter pass, the next one would find too few changes to be worth its time.
const LONG_PASS: Duration = Duration::from_secs(30);

/// A pass that takes more than this share of the previous one counts as not shorter.
const CONVERGENCE_RATIO: f64 = 0.7;

/// A measurement below this is not repeated: the stop and the start take as long.
const SHORT_PASS: Duration = Duration::from_secs(3);

/// The cost of one pass over all volumes.
struct Pass {
    took: Duration,
    bytes_read: u64,
}

/// The copy of the volumes of one member.
pub(in crate::execute) struct VolumeCopy<'a> {
    pub(in crate::execute) migration: Migration<'a>,
    /// The mover programs for the source and the target node.
    pub(in crate::execute) programs: [&'static [u8]; 2],
    /// Reports the progress and what remains.
    pub(in crate::execute) on_progress: &'a dyn Fn(String, Option<Measure>),
}

impl VolumeCopy<'_> {
    /// Copies while the member is running, as long as the passes are long and get shorter.
    ///
    /// # Errors
    /// If copying fails.
    pub(in crate::execute) async fn copy_live(&self) -> Result<(), SendError> {
        self.install_movers().await?;
        self.require_fit().await?;
        let mut previous: Option<Duration> = None;
        for number in 1_u32.. {
            let description = format!("pass {number}");
            let Pass { took, .. } = self.live_pass(&description, Extent::Unverified).await?;
            let has_converged = previous.is_some_and(|last| took > last.mul_f64(CONVERGENCE_RATIO));
            if took < LONG_PASS || has_converged {
                break;
            }
            previous = Some(took);
        }
        Ok(())
    }

    /// Times the work of the final pass after the server has flushed its memory, and returns the
    /// prediction of the downtime.
    ///
    /// # Errors
    /// If copying fails, or the downtime would exceed its limit. The copy is kept.
    pub(in crate::execute) async fn measure(&self) -> Result<Text, SendError> {
        self.install_movers().await?;
        let mut pass = self.live_pass("measuring", self.extent()).await?;
        // It has also sent the changes of a longer time than the final pass will. The next one
        // reads the same files: the mover distrusts the times of recent writes.
        if pass.took > SHORT_PASS {
            pass = self.live_pass("measuring again", self.extent()).await?;
        }

        let Migration { plan, workload, .. } = self.migration;
        let estimate = plan.summary.estimate.unwrap_or_default();
        let pass_seconds = pass.took.as_secs() + 1;
        let until_scheduled = [
            estimate.stop_seconds,
            pass_seconds,
            Estimate::REBIND_SECONDS,
        ]
        .into_iter()
        .fold(0, u64::saturating_add);
        let total = match estimate.start_seconds {
            Some(start) => duration(until_scheduled.saturating_add(start)),
            None => format!("{} and its start", duration(until_scheduled)),
        };
        let member = &self.migration.relocation.member;
        let cause = format!(
            "{} of them to read {} of changed files",
            duration(pass_seconds),
            bytes(pass.bytes_read)
        );

        // The final pass also gets what the shutdown writes.
        let with_margin = until_scheduled.saturating_add(pass_seconds / 2);
        let Some(limit) = plan
            .max_downtime
            .filter(|limit| limit.duration().as_secs() < with_margin)
        else {
            return Ok(text!("{member} will be down for about {total}, {cause}"));
        };
        let minutes = until_scheduled.saturating_mul(2).div_ceil(60);
        let accept = kubectl(
            "stateful resume {} --max-downtime {} -n {}",
            &[&workload.name, &format!("{minutes}m"), &workload.namespace],
        );
        Err(SendError::Refused(text!(
            "{member} would be down for about {total}, {cause}: too long for --max-downtime ({}); \
             it is still running and was not interrupted; {} accepts that, and uses the same copy",
            duration(limit.duration().as_secs()),
            accept
        )))
    }

    /// Copies and verifies the changes of all volumes once.
    async fn live_pass(&self, description: &str, verify: Extent) -> Result<Pass, SendError> {
        let started = Instant::now();
        let mut bytes_read = 0;
        for relocated in &self.migration.relocation.claims {
            let session = Session {
                verify,
                description,
                ..Session::LIVE
            };
            let sent = self.run_session(relocated, session).await;
            let sent = self.keep_copy_if_unreadable(relocated, sent).await?;
            bytes_read = sent.outcome.bytes_read.saturating_add(bytes_read);

            let session = Session {
                work: "verify",
                description: "verifying",
                ..session
            };
            match self.run_session(relocated, session).await {
                // The next pass copies the differences.
                Ok(_) | Err(SessionError::Mover(FaultKind::Mismatch, _)) => {}
                Err(failed) => return Err(failed.into()),
            }
        }
        Ok(Pass {
            took: started.elapsed(),
            bytes_read,
        })
    }

    /// Copies the remaining changes after the member has stopped, and verifies them.
    ///
    /// # Errors
    /// If copying fails, or something still writes to a volume.
    pub(in crate::execute) async fn copy_final(&self) -> Result<FinalCopy, SendError> {
        let started = Stopwatch::start();
        self.install_movers().await?;
        if self.migration.relocation.is_offline {
            self.require_fit().await?;
        }

        let session = Session {
            pass: PassKind::Final,
            verify: self.extent(),
            description: "final pass",
            ..Session::LIVE
        };
        let mut fingerprints = Vec::new();
        let mut bytes = BTreeMap::new();
        for relocated in &self.migration.relocation.claims {
            let sent = self.run_session(relocated, session).await;
            let sent = self.keep_copy_if_unreadable(relocated, sent).await?;
            fingerprints.push((relocated, sent.outcome.fingerprint));
            let name = &relocated.volume.name;
            bytes.extend(sent.source_bytes.map(|size| (name.clone(), size)));
        }

        // A pass detects writes only to its own volume. All volumes but the last may have changed
        // during a later pass.
        fingerprints.pop();
        for (relocated, fingerprint) in fingerprints {
            let (_, current) = self.list(relocated).await?;
            if Some(current) != fingerprint {
                let why = format!(
                    "pvc/{} has changed since its final pass",
                    relocated.claim.name
                );
                return Err(SessionError::Mover(FaultKind::Changing, why).into());
            }
        }

        Ok(FinalCopy { started, bytes })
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
        sent: Result<Sent, SessionError>,
    ) -> Result<Sent, SendError> {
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

    /// Refuses a smaller volume that the data would fill. The plan may not have known the usage.
    async fn require_fit(&self) -> Result<(), SendError> {
        for relocated in &self.migration.relocation.claims {
            if relocated.new_bytes() >= relocated.bytes {
                continue;
            }
            let (contents, _) = self.list(relocated).await?;
            if let Some(objection) = relocated.check_fit(contents.allocated_bytes) {
                let fix = objection.fix.clone().unwrap_or_default();
                return Err(SendError::Refused(text!(
                    "{}; {}",
                    objection.full_reason(),
                    fix
                )));
            }
        }
        Ok(())
    }

    /// Lists an old volume, and returns its statistics and its fingerprint.
    async fn list(&self, relocated: &RelocatedClaim) -> Result<(Contents, String), SessionError> {
        let root = PathBuf::from(format!("{VOLUMES_DIR}/{}", relocated.template));
        let request = ManifestRequest {
            version: VERSION.to_owned(),
            root,
        };
        let mut found = None;
        let on_event = |event: &Event| {
            if let Event::Manifest {
                contents,
                fingerprint,
            } = event
            {
                found = Some((contents.clone(), fingerprint.clone()));
            }
        };
        self.mover(Side::Reader)
            .run("manifest", &request, on_event)
            .await?;
        found.ok_or_else(|| SessionError::Lost("the mover has sent no list".to_owned()))
    }

    async fn install_movers(&self) -> Result<(), SendError> {
        let (reader, writer) = (self.mover(Side::Reader), self.mover(Side::Writer));
        tokio::try_join!(
            reader.install("--helper-image"),
            writer.install("--helper-image")
        )?;
        Ok(())
    }

    fn mover(&self, side: Side) -> Mover<'_> {
        let [reader, writer] = self.programs;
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
    ) -> Result<Sent, SessionError> {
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
    ) -> Result<Sent, SessionError> {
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
            // No pod proves that the copy may run as root, but such a container gives the volume
            // its owner at each start.
            keeps_root: self.migration.relocation.is_absent
                && lets_root_write_to_claim(&set.json()["spec"]["template"]["spec"]),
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
