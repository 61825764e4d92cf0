//! Checks an adoption that a finding or a note suggests, as far as a snapshot allows.

use super::{Adopt, FoundSource, Planning};
use crate::model::{ClaimName, Namespace, Objection, Overrides, PodName, VolumeSource};
use crate::plan::{ObjectRef, RunId};
use crate::planner::Situation;
use crate::planner::parts::access;
use crate::planner::parts::verified::unverified_objection;

fn plain_request(member: &PodName, source: VolumeSource, namespace: &Namespace) -> Adopt {
    Adopt {
        member: member.clone(),
        source,
        namespace: namespace.clone(),
        template: None,
        directory: None,
        may_chown: false,
        image: None,
        tag: String::new(),
        overrides: Overrides::default(),
    }
}

fn objections(situation: &Situation<'_>, request: &Adopt, found: &FoundSource) -> Vec<Objection> {
    match Planning::new(situation, request, found) {
        Ok(planning) => planning.objections_to_inspection(),
        Err(refusal) => refusal.objections,
    }
}

/// The objections to `adopt` with a PVC or a PV, before it has read any file.
pub fn check_suggestion(
    situation: &Situation<'_>,
    member: &PodName,
    source: &VolumeSource,
    namespace: &Namespace,
) -> Vec<Objection> {
    let snapshot = situation.snapshot;
    let volume = match source {
        VolumeSource::Volume(name) => snapshot
            .volumes
            .iter()
            .find(|volume| volume.name() == *name),
        VolumeSource::Claim(name) => {
            let bound = snapshot.volume_of(situation.workload, name.as_str());
            bound.map(|(_, volume)| volume)
        }
        VolumeSource::Snapshot(_) => None,
    };
    let Some(volume) = volume else {
        return Vec::from_iter(access::check_volumes(situation));
    };

    let mut users = Vec::new();
    let mut pods: u32 = 0;
    let mut claims = snapshot.claims.iter();
    if let Some(claim) = claims.find(|claim| claim.phase == "Bound" && volume.belongs_to(claim)) {
        for pod in &snapshot.pods {
            let has_claim = pod.claims.iter().any(|(_, name)| name.0 == claim.meta.name);
            if has_claim && pod.meta.namespace == claim.meta.namespace && !pod.has_ended() {
                users.push(pod.meta.name.clone());
                pods += 1;
            }
        }

        // A snapshot has only the pods of StatefulSets.
        for deployment in snapshot.deployments.iter().flatten() {
            let has_claim = deployment
                .claims
                .iter()
                .any(|(_, name)| name.as_str() == claim.meta.name);
            if has_claim
                && deployment.meta.namespace == claim.meta.namespace
                && deployment.replicas > 0
            {
                users.push(format!("deployment/{}", deployment.meta.name));
                pods = pods.saturating_add(deployment.replicas);
            }
        }
    }
    let found = FoundSource::Volume {
        uid: volume.meta.uid.clone(),
        users,
        can_stop_user: pods == 1,
    };
    let request = plain_request(member, source.clone(), namespace);
    let rebinding =
        super::rebind_terminating(situation, &request, RunId(String::new()), snapshot.taken_at);
    let mut all = match rebinding {
        Some(planned) => planned.err().map_or_default(|refusal| refusal.objections),
        None => objections(situation, &request, &found),
    };
    if !situation.engine.is_verified {
        all.push(unverified_objection(situation.engine));
    }
    all
}

/// The member and the PVC whose snapshot alone lets `adopt` restore the database, if there is one.
pub fn restoring_member(situation: &Situation<'_>) -> Option<(PodName, ClaimName)> {
    let member = match situation.topology.primaries().next() {
        Some(primary) => &primary.pod,
        None => &situation.database.rows.first()?.pod,
    };
    let situation = situation.of_set(situation.set_of(member.as_str()))?;
    let volumes = situation.bound_volumes(member);
    let [only] = &volumes[..] else {
        return None;
    };

    // The snapshot does not exist yet, and no objection depends on its name.
    let claim = ClaimName(only.claim.name.clone());
    let found = FoundSource::Snapshot {
        snapshot: ObjectRef {
            name: String::new(),
            uid: "".into(),
        },
        claim: Some(claim.clone()),
    };
    let request = plain_request(
        member,
        VolumeSource::Snapshot(String::new()),
        situation.namespace(),
    );
    if !objections(&situation, &request, &found).is_empty() {
        return None;
    }
    Some((member.clone(), claim))
}
