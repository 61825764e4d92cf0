//! Tests what a client finds on the members that serve.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools;

use super::members::members;
use super::probes::{PendingProbe, send_probes};
use super::{Probing, ReadRequest};
use crate::analyze::{Analysis, Criteria};
use crate::cluster::Cluster;
use crate::engine_api::FirstLogin;
use crate::engine_api::answer::is_rejected_password;
use crate::engine_api::clients::{UNTESTED, attempts};
use crate::engines;
use crate::model::{Answer, ContainerState, Phase, Pod, ProbeOutput, Snapshot, Uid};

/// A server that is being initialised rejects its password for a while.
const INITIALISATION_SECONDS: i64 = 300;

/// The pods whose probes work without their first login, each with its number of restarts: a new
/// container reads its Secret again.
#[derive(Clone, Debug, Default)]
pub struct RejectedLogins(BTreeMap<Uid, u32>);

impl RejectedLogins {
    pub(super) fn state_of(&self, pod: &Pod) -> FirstLogin {
        if self.0.get(&pod.meta.uid) == Some(&pod.restarts()) {
            FirstLogin::Rejected
        } else {
            FirstLogin::Allowed
        }
    }

    fn add(&mut self, pod: &Pod) {
        self.0.insert(pod.meta.uid.clone(), pod.restarts());
    }
}

/// The logins that one command has tried. It repeats none, because failures can lock an account.
#[derive(Default)]
pub(crate) struct Logins {
    /// Those over the network, by pod.
    attempts: RefCell<BTreeMap<Uid, BTreeSet<String>>>,
    /// The probes whose own password was rejected, each with the state of its pod at that time.
    rejected: RefCell<Vec<(ProbeOutput, Vec<ContainerState>)>>,
    skipped: RefCell<RejectedLogins>,
}

impl Logins {
    /// The logins that the probes of the next read skip.
    pub(crate) fn to_skip(&self) -> RejectedLogins {
        self.skipped.borrow().clone()
    }

    /// Keeps the rejections in a snapshot for later reads, and returns those for the rest of this
    /// one.
    fn record(&self, snapshot: &Snapshot) -> RejectedLogins {
        let mut current = self.to_skip();
        let mut rejected = Vec::new();
        for output in &snapshot.probes {
            let has_other_login = FirstLogin::after(&output.answer) == FirstLogin::Rejected;
            if !has_other_login && !is_rejected_password(&output.answer) {
                continue;
            }
            let Some(pod) = snapshot
                .pods
                .iter()
                .find(|pod| pod.meta.uid == output.pod_uid)
            else {
                continue;
            };

            // With Patroni, a member has a role and gets the probe for clients without any login.
            current.add(pod);
            if may_be_initialising(snapshot, pod) {
                continue;
            }
            if has_other_login {
                self.skipped.borrow_mut().add(pod);
            } else {
                rejected.push((output.clone(), pod.container_states.clone()));
            }
        }
        self.rejected.replace(rejected);
        current
    }

    /// Adds the rejections of earlier reads to a snapshot, so that their probes are not sent again
    /// before a container has restarted or changed its readiness.
    pub(crate) fn recall(&self, snapshot: &mut Snapshot) {
        for (output, states) in self.rejected.borrow().iter() {
            let is_same =
                |pod: &Pod| pod.meta.uid == output.pod_uid && pod.container_states == *states;
            if snapshot.pods.iter().any(is_same) {
                snapshot.probes.push(output.clone());
            }
        }
    }

    /// Adds the answers of the probe for clients to a snapshot that has the roles.
    pub(crate) async fn test(
        &self,
        cluster: &Cluster,
        request: &ReadRequest,
        criteria: &Criteria,
        snapshot: &mut Snapshot,
    ) {
        if let Probing::No(_) = request.probe {
            return;
        }
        let rejected = self.record(snapshot);

        let mut queries = self.queries(request, criteria, snapshot);
        for query in &mut queries {
            rejected.state_of(&query.pod).pass_to(&mut query.probe);
        }
        let answered = Box::pin(send_probes(cluster, request, queries)).await;
        for mut output in answered.probes {
            // An image without a shell is no trouble.
            if output.obstacle.is_some() {
                continue;
            }
            // A failed answer would mean that the member does not respond.
            let stdout = match output.answer {
                Answer::Ended { stdout, .. } => stdout,
                Answer::Failed(_) => UNTESTED.to_owned(),
            };
            self.attempts
                .borrow_mut()
                .entry(output.pod_uid.clone())
                .or_default()
                .extend(attempts(&stdout).map(str::to_owned));
            output.answer = Answer::Ended {
                exit_code: 0,
                stdout,
                stderr: String::new(),
            };
            snapshot.probes.push(output);
        }
        snapshot.sort();
    }

    fn queries(
        &self,
        request: &ReadRequest,
        criteria: &Criteria,
        snapshot: &Snapshot,
    ) -> Vec<PendingProbe> {
        let analysis = Analysis::new(snapshot, criteria);
        let mut tested = BTreeSet::new();
        for sets in snapshot.databases() {
            let topology = analysis.database(&sets).topology;
            // One peer stands for all. A sole member has clients, whatever its role is.
            let first = match &topology.members[..] {
                [only] if only.role.value().is_some() => Some(only),
                _ => topology.serving().next(),
            };
            for member in topology.primaries().chain(first) {
                tested.insert((sets[0].meta.namespace.clone(), member.pod.clone()));
            }
        }

        let attempts = self.attempts.borrow();
        let mut queries = Vec::new();
        for (set, pod) in members(snapshot) {
            if !tested.contains(&(pod.meta.namespace.clone(), pod.name())) {
                continue;
            }
            let (engine, _) = engines::recognise(set, request.engine.as_deref());
            if let Some(container) =
                engines::container(engine, set, pod, request.container.as_deref())
                && pod.runs(&container)
                && !engine.is_generic()
            {
                let earlier = attempts.get(&pod.meta.uid).into_iter().flatten().join(";");
                let probe = engine.client_probe(pod, &container, &earlier);
                queries.push(PendingProbe::of_member(snapshot, set, engine, pod, probe));
            }
        }
        queries
    }
}

/// A new pod on an old volume does not count: that is a reinstallation with a new password.
fn may_be_initialising(snapshot: &Snapshot, pod: &Pod) -> bool {
    let is_recent = |time: jiff::Timestamp| {
        snapshot.taken_at.duration_since(time).as_secs() < INITIALISATION_SECONDS
    };
    let is_new = |state: &ContainerState| {
        state.restarts == 0
            && matches!(state.now, Phase::Running { since: Some(since) } if is_recent(since))
    };
    let mut claims = snapshot.claims.iter().filter(|claim| {
        claim.meta.namespace == pod.meta.namespace
            && pod
                .claims
                .iter()
                .any(|(_, name)| name.as_str() == claim.meta.name)
    });
    pod.container_states.iter().any(is_new)
        && claims.all(|claim| claim.meta.created.is_none_or(is_recent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_first_login_is_skipped_in_all_later_reads_of_that_pod() {
        let mut pod = Pod::default();
        let output = ProbeOutput {
            namespace: pod.meta.namespace.clone(),
            pod: pod.name(),
            pod_uid: pod.meta.uid.clone(),
            id: "redis".to_owned(),
            obstacle: None,
            answer: Answer::Ended {
                exit_code: 0,
                stdout: String::new(),
                stderr: "the first login was rejected".to_owned(),
            },
        };
        let mut snapshot = Snapshot::default();
        snapshot.pods.push(pod.clone());
        snapshot.probes.push(output);

        let logins = Logins::default();
        assert_eq!(
            logins.record(&snapshot).state_of(&pod),
            FirstLogin::Rejected
        );
        snapshot.probes.clear();
        logins.record(&snapshot);
        assert_eq!(logins.to_skip().state_of(&pod), FirstLogin::Rejected);
        pod.meta.uid = "other".into();
        assert_eq!(logins.to_skip().state_of(&pod), FirstLogin::Allowed);
    }
}
