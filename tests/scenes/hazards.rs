//! What must be true of the volumes of a database after every change of any object.
//!
//! The rules know nothing of how the program keeps a member down. They assume that somebody deletes
//! the member's pod at this instant, with its finalizers, and ask what the next pod would mount.

use std::collections::BTreeSet;

use crate::cluster::{Cluster, is_terminating};
use crate::controllers::name_of;
use crate::replication::{MEMBERS, Replication};

/// Lists the rules that are broken now.
pub(crate) fn find(cluster: &Cluster, database: &Replication) -> Vec<String> {
    let mut hazards = Vec::new();
    for (volume, origin) in &database.origins {
        if let Some(hazard) = volume_hazard(cluster, volume) {
            hazards.push(format!("pv/{volume}, at first of {origin}, {hazard}"));
        }
    }
    for member in MEMBERS {
        if let Some(hazard) = start_hazard(cluster, database, member) {
            hazards.push(format!("{member} could start {hazard}"));
        }
    }
    hazards
}

fn volume_hazard(cluster: &Cluster, name: &str) -> Option<&'static str> {
    let Some(volume) = cluster.find(&format!("persistentvolumes/{name}")) else {
        return Some("is erased");
    };
    if volume["spec"]["claimRef"].is_null() {
        return Some("is available to any PVC");
    }
    let is_bound = cluster
        .claim_of(volume)
        .is_some_and(|claim| !is_terminating(claim));
    if !is_bound && volume["spec"]["persistentVolumeReclaimPolicy"] != "Retain" {
        return Some("has neither a PVC nor the policy Retain");
    }
    // Other people and their tools take such a volume for garbage.
    (volume["status"]["phase"] == "Released").then_some("is Released")
}

fn start_hazard(cluster: &Cluster, database: &Replication, member: &str) -> Option<String> {
    let mut volumes = Vec::new();
    let mut is_blocked = false;
    for claim in &database.claims[member] {
        let Some(possible) = next_volumes(cluster, claim) else {
            is_blocked = true;
            continue;
        };
        let has_data = |volume: &String| database.origins.contains_key(volume);
        if possible.is_empty() || !possible.iter().all(has_data) {
            return Some(format!(
                "empty: pvc/{claim} has no PV with data, and none is reserved"
            ));
        }
        volumes.extend(possible);
    }
    if is_blocked {
        return None;
    }

    for (other, server) in &database.servers {
        if *other != member && server.volumes.iter().any(|volume| volumes.contains(volume)) {
            return Some(format!("on a volume on which {other} runs"));
        }
    }
    let origins: BTreeSet<&str> = volumes
        .iter()
        .map(|volume| database.origins[volume])
        .collect();
    // A single PVC gets only one of the PVs that are reserved for it.
    let may_mix = database.claims[member].len() > 1 && origins.len() > 1;
    may_mix.then(|| format!("on a mix of the volumes of {origins:?}"))
}

/// The existing PVs that a new pod could get under the name of a PVC; `None` if that PVC would keep
/// the pod from starting.
fn next_volumes(cluster: &Cluster, name: &str) -> Option<Vec<String>> {
    // A terminating PVC goes with the pod, and the StatefulSet controller creates the next one.
    let Some(claim) = cluster.claim(name).filter(|claim| !is_terminating(claim)) else {
        return Some(cluster.names("persistentvolumes", |volume| {
            cluster.is_reserved_for(volume, name)
        }));
    };
    match cluster.matching_volume(claim) {
        Some(volume) => Some(vec![name_of(volume).to_owned()]),
        None if claim["spec"]["volumeName"].is_null() => Some(Vec::new()),
        None => None,
    }
}
