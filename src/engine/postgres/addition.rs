//! Addition of a standby. On an empty volume, the pod template clones the primary and creates the slot.

use super::promotion::{create_slots, replicate_from, streams_from};
use super::server::Server;
use crate::engine::{Addition, AdditionRequest, MemberServer, OldVolume, ProbeAnswers, SELF_JOIN};
use crate::model::{PodName, Role, Uid};
use crate::plan::{AppliedWhen, Check, ObjectRef, Objection, ObjectionKind, Step, When};

/// Plans the addition of a standby.
pub(in crate::engine) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let (name, topology) = (&request.name, answers.topology);
    let Some((primary, address)) = primary_with_address(answers, request) else {
        let why = "the primary or its host name is unknown";
        let objection = Objection::new("noPrimary", ObjectionKind::Unknown, why, "a standby must reach the primary");
        return Addition::new(OldVolume::Unknown(why.to_owned())).refuse(objection);
    };
    let own_slot = slot_name(name);
    let found = topology.slots.iter().find(|slot| slot.pod == primary.name() && slot.name == own_slot);
    let mut addition = Addition::new(match found.map(|slot| slot.state.as_deref()) {
        Some(Some("lost")) => OldVolume::Stale(format!("slot {own_slot} was invalidated: WAL is missing")),
        Some(_) => OldVolume::CatchesUp,
        None => OldVolume::Unknown(format!("{} has no slot {own_slot}, and may have removed WAL", primary.pod.name)),
    });
    if !request.reuses_volume {
        addition.objections.extend(check_clones(request.launch_settings));
        return addition;
    }
    let standbys: Vec<_> = topology.members.iter().filter(|one| one.role.value() == Some(&Role::Replica)).collect();
    let uses_slot = standbys.is_empty() || standbys.iter().any(|one| one.slot == Some(slot_name(&one.pod)));
    let slot = if uses_slot || found.is_some() { own_slot } else { String::new() };
    if uses_slot && found.is_none() {
        addition.before.extend(create_slots(primary, std::slice::from_ref(&slot)));
    }
    // The pod has no uid yet: its PVCs identify it.
    let pod = ObjectRef { name: name.to_string(), uid: Uid::default() };
    let standby = MemberServer { pod, container: primary.container.clone(), host: None };
    let ordinals = request.workload.replicas.saturating_add(request.added_before).saturating_add(1);
    // Its volume still has the primary of the time of its removal.
    addition.after.push(Step {
        // Without another standby as an example, it might stream without the new slot.
        when: if standbys.is_empty() { When::Always } else { When::UnlessApplied },
        requires: vec![Check::Ready { ordinals }, Check::Primary { pod: primary.name() }],
        applied_when: AppliedWhen::Observed(streams_from(name.as_str(), &primary.pod.name)),
        ..replicate_from(&standby, &primary.pod.name, &address, &slot)
    });
    addition
}

fn slot_name(pod: &PodName) -> String {
    pod.as_str().replace('-', "_")
}

/// Returns the primary with its host and port.
fn primary_with_address<'a>(
    answers: &ProbeAnswers<'_>,
    request: &AdditionRequest<'a>,
) -> Option<(&'a MemberServer, (String, String))> {
    let name = &answers.topology.primaries().next()?.pod;
    let primary = request.servers.iter().find(|server| server.name() == *name)?;
    let server = Server::read(answers.outputs, answers.pods.iter().find(|pod| pod.name() == *name)?).ok()?;
    Some((primary, (primary.host.clone()?, server.settings.port?)))
}

/// Commands and variables with which a pod template clones the primary.
const CLONE_SETTINGS: &[&str] = &["pg_basebackup", "REPMGR_PRIMARY_HOST=", "_REPLICATION_MODE=slave"];

/// Refuses unless the template names a way to clone the primary. A script in an image or a mounted file may do anything.
fn check_clones(launch_settings: &[String]) -> Option<Objection> {
    let clones = launch_settings.iter().any(|one| CLONE_SETTINGS.iter().any(|word| one.contains(word)));
    (!clones).then(|| {
        let measured = "nothing shows that the pod template clones the primary";
        let rule = "on an empty volume, the image runs `initdb` and starts a second primary";
        Objection::new("newCluster", ObjectionKind::Permanent, measured, rule).allow(SELF_JOIN)
    })
}
