//! The lock of a StatefulSet: a Lease that is renewed during a run, and can be taken over once its
//! holder has died.
//! <https://kubernetes.io/docs/concepts/architecture/leases/>

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{self as coordination, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use serde_json::{Value, json};

use super::storage::Storage;
use super::{JournalError, process};
use crate::cluster::{Api, Cluster, ClusterError, Stopwatch, Stored};
use crate::model::{Labels, Namespace};
use crate::plan::quote_author;

/// How long a Lease is valid after its last renewal.
const LEASE_DURATION: Duration = Duration::from_secs(30);

/// How often it is renewed.
const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// The annotation that identifies the process that holds the Lease.
const PROCESS_ANNOTATION: &str = "kubectl-stateful.io/process";

/// Maximum attempts to acquire a Lease that is deleted concurrently.
const MAX_ATTEMPTS: u32 = 5;

type StoredLease = Stored<coordination::Lease>;

/// A Lease that this process holds.
pub(super) struct Lease {
    namespace: Namespace,
    name: String,
    /// The `acquireTime` this process wrote. `holderIdentity` alone is not unique.
    acquired: Option<Timestamp>,
    version: String,
    renewed: Stopwatch,
}

/// Whether to take over a Lease that another process still holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TakeOver {
    No,
    Yes,
}

impl Lease {
    /// Acquires the Lease of a StatefulSet.
    pub(super) async fn acquire(
        cluster: &Cluster,
        storage: &Storage,
        labels: &Labels,
        holder: &str,
        now: Timestamp,
        take_over: TakeOver,
    ) -> Result<Self, JournalError> {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {
                "name": storage.name,
                "labels": labels,
                "annotations": {PROCESS_ANNOTATION: process::current_identity()},
                "ownerReferences": storage.owners,
            },
            "spec": spec(holder, now),
        });

        let mut attempts = 0;
        let acquired_lease = loop {
            attempts += 1;
            let acquired_lease = match api(cluster, &storage.namespace).create(&lease).await {
                Err(ClusterError::Conflict(_)) => {
                    acquire_existing(cluster, storage, labels, holder, now, take_over).await
                }
                acquired_lease => acquired_lease.map_err(JournalError::Cluster),
            };
            match acquired_lease {
                // The Lease that existed was deleted meanwhile.
                Err(JournalError::Cluster(ClusterError::NotFound(_)))
                    if attempts < MAX_ATTEMPTS => {}
                acquired_lease => break acquired_lease?,
            }
        };

        Ok(Self {
            namespace: storage.namespace.clone(),
            name: storage.name.clone(),
            acquired: acquire_time(&acquired_lease),
            version: acquired_lease.version().to_owned(),
            renewed: Stopwatch::start(),
        })
    }

    /// Returns a lock error that names the holder; `None` if the Lease is free or unreadable.
    pub(super) async fn lock_conflict(
        cluster: &Cluster,
        storage: &Storage,
        now: Timestamp,
    ) -> Option<JournalError> {
        let found = api(cluster, &storage.namespace)
            .get(&storage.name)
            .await
            .ok()?;
        if is_released(&found) || has_expired(&found, now) {
            return None;
        }
        Some(locked_error(&found))
    }

    /// Renews the Lease when due. An unresponsive API server does not stop the run: no step starts
    /// meanwhile, and later the resource version shows whether another process has taken over.
    pub(super) async fn renew(
        &mut self,
        cluster: &Cluster,
        now: Timestamp,
    ) -> Result<(), JournalError> {
        if self.renewed.elapsed() < RENEW_INTERVAL {
            return Ok(());
        }
        match self.confirm(cluster, now).await {
            Err(JournalError::Cluster(error))
                if error.is_outcome_unknown() || self.renewed.elapsed() < LEASE_DURATION =>
            {
                Ok(())
            }
            written => written,
        }
    }

    /// Renews the Lease once, if no other process has acquired it.
    pub(super) async fn confirm(
        &mut self,
        cluster: &Cluster,
        now: Timestamp,
    ) -> Result<(), JournalError> {
        let patch = json!({
            "metadata": {"resourceVersion": self.version},
            "spec": {"renewTime": MicroTime(now)},
        });
        let leases = api(cluster, &self.namespace);
        let lease = match leases.patch(&self.name, &patch).await {
            // Conflict: either the Lease was taken over, or the response to our last renewal was
            // lost.
            Err(ClusterError::Outdated(_)) => leases
                .get(&self.name)
                .await
                .map_err(JournalError::Cluster)?,
            written => written.map_err(JournalError::Cluster)?,
        };

        if holder(&lease).is_empty() {
            return Err(JournalError::TakenOver);
        }
        if acquire_time(&lease) != self.acquired {
            return Err(locked_error(&lease));
        }

        lease.version().clone_into(&mut self.version);
        self.renewed = Stopwatch::start();
        Ok(())
    }

    /// Releases the Lease. If this fails, it expires.
    pub(super) async fn release(self, cluster: &Cluster) {
        let patch =
            json!({"metadata": {"resourceVersion": self.version}, "spec": {"holderIdentity": ""}});
        let _ = api(cluster, &self.namespace)
            .patch(&self.name, &patch)
            .await;
    }
}

/// Acquires an existing Lease if it is released or expired, or with `--take-over`.
async fn acquire_existing(
    cluster: &Cluster,
    storage: &Storage,
    labels: &Labels,
    author: &str,
    now: Timestamp,
    take_over: TakeOver,
) -> Result<StoredLease, JournalError> {
    let leases = api(cluster, &storage.namespace);
    let found = leases
        .get(&storage.name)
        .await
        .map_err(JournalError::Cluster)?;

    let mut now = now;
    if take_over == TakeOver::No && !is_released(&found) {
        // To allow for clock skew, wait one lease duration and acquire the Lease only if it was not
        // renewed.
        if !has_expired(&found, now) {
            return Err(locked_error(&found));
        }
        tokio::time::sleep(LEASE_DURATION).await;
        now += LEASE_DURATION;
    }

    let metadata = json!({
        "resourceVersion": found.version(),
        "labels": labels,
        "annotations": {PROCESS_ANNOTATION: process::current_identity()},
    });
    let patch = json!({"metadata": metadata, "spec": spec(author, now)});
    match leases.patch(&storage.name, &patch).await {
        Err(ClusterError::Outdated(_)) => Err(locked_error(&found)),
        taken => taken.map_err(JournalError::Cluster),
    }
}

pub(super) fn api<'c>(cluster: &'c Cluster, namespace: &Namespace) -> Api<'c, coordination::Lease> {
    cluster.namespaced(namespace)
}

/// Whether the Lease was released, or its process has ended on this machine.
fn is_released(lease: &StoredLease) -> bool {
    holder(lease).is_empty()
        || lease
            .annotation(PROCESS_ANNOTATION)
            .is_some_and(process::has_ended)
}

fn spec(holder: &str, now: Timestamp) -> Value {
    json!({
        "holderIdentity": holder, "leaseDurationSeconds": LEASE_DURATION.as_secs(),
        "acquireTime": MicroTime(now), "renewTime": MicroTime(now),
    })
}

fn holder(lease: &StoredLease) -> &str {
    lease
        .spec
        .as_ref()
        .and_then(|spec| spec.holder_identity.as_deref())
        .unwrap_or_default()
}

fn acquire_time(lease: &StoredLease) -> Option<Timestamp> {
    Some(lease.spec.as_ref()?.acquire_time.as_ref()?.0)
}

/// Whether the holder may have died. A renewal in the future counts, too: the clock of the holder
/// may be wrong.
fn has_expired(lease: &StoredLease, now: Timestamp) -> bool {
    let Some(LeaseSpec {
        renew_time: Some(MicroTime(renewed)),
        lease_duration_seconds,
        ..
    }) = lease.spec
    else {
        return false;
    };
    now.duration_since(renewed).as_secs().abs() > lease_duration_seconds.unwrap_or(0).into()
}

fn locked_error(lease: &StoredLease) -> JournalError {
    let since = acquire_time(lease).map_or_default(|at| format!("{at:.6}"));
    JournalError::Locked {
        holder: quote_author(holder(lease)),
        since,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use kube::client::Body;
    use tokio::time::Instant;

    use super::*;

    /// The response to a patch of an older version.
    const OUTDATED: (u16, &str) = (
        409,
        r#"{"kind": "Status", "message": "the object has been modified"}"#,
    );

    fn storage() -> Storage {
        Storage::of(
            &crate::plan::WorkloadRef {
                namespace: "shop".into(),
                name: "db".into(),
                uid: "set".to_owned().into(),
            },
            None,
        )
    }

    fn stored(lease: Value) -> StoredLease {
        Stored::decode(lease).unwrap()
    }

    fn held_since(acquired: &str) -> Lease {
        let Storage {
            namespace, name, ..
        } = storage();
        let acquired = Some(acquired.parse().unwrap());
        Lease {
            namespace,
            name,
            acquired,
            version: "1".to_owned(),
            renewed: Stopwatch::start(),
        }
    }

    /// A server whose response depends only on the method.
    #[expect(clippy::disallowed_types, reason = "the client under test")]
    fn mock_cluster(reply: impl Fn(&str) -> (u16, &'static str) + Send + 'static) -> Cluster {
        let (service, mut handle) =
            tower_test::mock::pair::<http::Request<Body>, http::Response<Body>>();
        tokio::spawn(async move {
            while let Some((request, answer)) = handle.next_request().await {
                let (code, body) = reply(request.method().as_str());
                let body = Body::from(body.as_bytes().to_vec());
                answer.send_response(http::Response::builder().status(code).body(body).unwrap());
            }
        });
        Cluster::from_client(
            kube::Client::new(service, "shop"),
            "shop",
            Duration::from_secs(10),
        )
    }

    #[test]
    fn a_lease_expires_some_time_after_its_last_renewal() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let lease = stored(json!({
            "spec": {"renewTime": "2026-01-01T00:00:00.000000Z", "leaseDurationSeconds": 30},
        }));
        assert!(!has_expired(&lease, at("2026-01-01T00:00:30Z")));
        assert!(has_expired(&lease, at("2026-01-01T00:00:31Z")));
        assert!(
            has_expired(&lease, at("2025-12-31T00:00:00Z")),
            "a wrong clock does not lock for a day"
        );
        assert!(!has_expired(
            &stored(json!({"spec": {}})),
            at("2026-01-01T00:00:31Z")
        ));
    }

    #[test]
    fn a_lease_can_be_acquired_once_its_process_has_ended() {
        let now = Timestamp::UNIX_EPOCH;
        let held_by = |process: Option<String>| {
            let annotations = process.map(|process| json!({PROCESS_ANNOTATION: process}));
            stored(json!({
                "metadata": {"annotations": annotations},
                "spec": spec("me@here pid 1", now),
            }))
        };
        assert!(
            !is_released(&held_by(None)),
            "user names and process IDs are reused, so they prove nothing"
        );
        let Some(identity) = process::current_identity() else {
            return;
        };
        assert!(!is_released(&held_by(Some(identity.clone()))));
        assert!(
            is_released(&held_by(Some(identity + "9"))),
            "the process ID was reused"
        );
    }

    #[tokio::test]
    async fn a_lease_that_is_deleted_during_the_attempt_is_created_again() {
        for (vanishes, requests) in [(1, 3), (9, 2 * MAX_ATTEMPTS)] {
            let request_count = std::sync::Arc::new(std::sync::atomic::AtomicU32::new(0));
            let counter = std::sync::Arc::clone(&request_count);
            let cluster = mock_cluster(move |method| {
                let at = counter.fetch_add(1, Relaxed);
                match method {
                    "POST" if at < 2 * vanishes => {
                        (409, r#"{"kind": "Status", "message": "there is one"}"#)
                    }
                    "POST" => (201, r#"{"metadata": {"resourceVersion": "7"}}"#),
                    _ => (404, r#"{"kind": "Status", "message": "not found"}"#),
                }
            });
            let taken = Lease::acquire(
                &cluster,
                &storage(),
                &Labels::new(),
                "me",
                Timestamp::UNIX_EPOCH,
                TakeOver::No,
            )
            .await;
            assert_eq!(
                taken.map(|lease| lease.version).ok(),
                (vanishes == 1).then(|| "7".to_owned())
            );
            assert_eq!(request_count.load(Relaxed), requests);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_run_survives_an_unavailable_server_but_not_a_refusal() {
        for (code, continues) in [(503, true), (403, false)] {
            let cluster = mock_cluster(move |_| (code, ""));
            let mut lease = held_since("2026-01-01T00:00:00Z");
            tokio::time::advance(LEASE_DURATION * 2).await;
            let kept = lease.renew(&cluster, Timestamp::UNIX_EPOCH).await;
            assert_eq!(kept.is_ok(), continues, "{code}: {kept:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_the_same_user_has_taken_over_is_noticed() {
        const LEASE: &str = r#"{
            "metadata": {"resourceVersion": "9"},
            "spec": {"holderIdentity": "me", "acquireTime": "2026-01-01T00:00:00.000002Z"}
        }"#;
        for (acquired, still_held) in [
            ("2026-01-01T00:00:00.000002Z", true),
            ("2026-01-01T00:00:00.000001Z", false),
        ] {
            let cluster = mock_cluster(|method| {
                if method == "PATCH" {
                    OUTDATED
                } else {
                    (200, LEASE)
                }
            });
            let mut lease = held_since(acquired);
            assert_eq!(
                lease.confirm(&cluster, Timestamp::UNIX_EPOCH).await.is_ok(),
                still_held
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_lease_is_watched_before_it_is_taken_over() {
        const LEASE: &str = r#"{
            "spec": {"holderIdentity": "other", "renewTime": "1969-01-01T00:00:00Z",
                     "leaseDurationSeconds": 30}
        }"#;
        for (renewed, free) in [(false, true), (true, false)] {
            let cluster = mock_cluster(move |method| match method {
                "POST" => (409, "{}"),
                "PATCH" if renewed => OUTDATED,
                _ => (200, LEASE),
            });
            let began = Instant::now();
            let taken = Lease::acquire(
                &cluster,
                &storage(),
                &Labels::new(),
                "me",
                Timestamp::UNIX_EPOCH,
                TakeOver::No,
            )
            .await;
            assert_eq!((taken.is_ok(), began.elapsed()), (free, LEASE_DURATION));
        }
    }

    #[test]
    fn times_have_six_digits() {
        assert_eq!(
            spec("me", "2026-01-01T00:00:00Z".parse().unwrap())["renewTime"],
            "2026-01-01T00:00:00.000000Z"
        );
    }
}
