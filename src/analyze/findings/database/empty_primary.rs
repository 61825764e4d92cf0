//! A primary that may have lost its volume. Members that resync from it look healthy, so the
//! evidence is the age of PVCs.

use jiff::{SignedDuration, Timestamp};

use crate::analyze::facts::context::{DatabaseContext, OrdinalContext, SetContext};
use crate::analyze::facts::leadership::is_disconnected;
use crate::analyze::findings::storage::retained::retained_member;
use crate::engine_api::FollowEmpty;
use crate::engines;
use crate::model::{
    Code, Finding, Pod, Resource, Role, SUCCESSOR_LABEL, Severity, Topology, Volume,
};

/// A migration makes a new PVC as well, so an older one than this is no sign of an empty member.
const NEW_CLAIM_SECONDS: i64 = 24 * 60 * 60;

/// The StatefulSet controller creates a pod, and with `Parallel` all PVCs, within this time after a
/// PVC.
const CREATION_DELAY: SignedDuration = SignedDuration::from_secs(5);

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    findings.extend(find_empty_restart(context, engine, topology));
    findings.extend(find_empty_survivor(database, context, engine, topology));
    for volume in context.index.retained_volumes(context.namespace()) {
        findings.extend(find_last_copy(database, context, engine, topology, volume));
    }
}

/// Finds a Redis master that is down and has lost its volume, or never had one. Replicas of other
/// engines refuse to follow an empty primary.
fn find_empty_restart(
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Option<Finding> {
    let waits =
        || topology.primaries().next().is_none() && topology.members.iter().any(is_disconnected);
    (follow_empty(engine) == FollowEmpty::Primary && waits() && topology.has_manual_roles())
        .then_some(())?;
    topology
        .findings
        .iter()
        .all(|one| one.code != Code::PrimaryRestartsEmpty)
        .then_some(())?;
    let loss = |master: &OrdinalContext<'_>| {
        let replicas = context
            .ordinals
            .iter()
            .filter(|one| topology.has_role(&one.name));
        match master.first_claim() {
            None => (master.claims.is_empty() || context.index.has_read(Resource::Claims))
                .then_some("no PVC"),
            Some(own) => (own.volume.is_none()
                || replicas
                    .filter_map(OrdinalContext::first_claim)
                    .any(|old| old.predates([own])))
            .then_some("a new PVC"),
        }
    };
    let mut down = context
        .desired_ordinals()
        .filter(|one| !topology.has_role(&one.name));
    let (master, loss) = down.find_map(|one| Some((one, loss(one)?)))?;
    let predicate = format!("may be the master, and has {loss}");
    let evidence = "its next pod may start empty";
    let finding = Finding::new(
        Severity::Critical,
        Code::PrimaryRestartsEmpty,
        &master.name,
        predicate,
    )
    .evidence(evidence);
    Some(finding.why("its replicas then delete their data, too"))
}

/// Finds a Redis master or a Galera member that runs on a new PVC, while a member with older data
/// is down. Members that join it replace their data with its own.
fn find_empty_survivor(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
) -> Option<Finding> {
    let (running, down): (Vec<_>, Vec<_>) = database
        .ordinals()
        .partition(|one| topology.has_role(&one.name) || one.is_ready());
    let is_alone = running.len() == 1;
    let name = match follow_empty(engine) {
        FollowEmpty::Primary if topology.primaries().count() == 1 => {
            &topology.primaries().next()?.pod
        }
        FollowEmpty::FirstPeer if is_alone => {
            &topology
                .members
                .iter()
                .find(|one| one.role.value() == Some(&Role::Peer))?
                .pod
        }
        FollowEmpty::Never | FollowEmpty::Primary | FollowEmpty::FirstPeer => return None,
    };
    let survivor = context.ordinal_of(name)?;
    let own = survivor.first_claim()?;
    // After an exchange it has the data of a replica, whose PVC is younger as a rule.
    let is_recent =
        !own.is_exchanged && context.index.seconds_since(own.meta.created)? < NEW_CLAIM_SECONDS;
    let evidence = |other: &OrdinalContext<'_>| {
        if !other.wanted {
            return None;
        }
        let old = other.first_claim()?;
        if is_alone && is_recent && old.predates([own]) {
            return Some((
                "runs alone, and may have started empty",
                format!("the PVC of {} is older", other.name),
            ));
        }
        let installed = old.meta.created?.checked_add(CREATION_DELAY).ok()?;
        // PVCs are created in the order of ordinals. An unscheduled pod may have been recreated, so
        // its age proves nothing.
        let is_unscheduled = other.pod.is_none_or(|pod| pod.node.is_none());
        if is_recent
            && is_unscheduled
            && survivor.ordinal <= other.ordinal
            && has_new_volume_since(context, survivor, installed)
        {
            return Some((
                "may have started empty",
                format!(
                    "its PVC was replaced, and {} is down with an older one",
                    other.name
                ),
            ));
        }
        let since = ready_changed(other.pod?).filter(|since| *since > installed)?;
        let change = if has_new_volume_since(context, survivor, since) {
            "got a new PVC"
        } else {
            let has_restarted = ready_changed(survivor.pod?)? > since;
            (has_restarted && topology.member(name)?.is_empty)
                .then_some("no keys, and has restarted")?
        };
        Some((
            "may have started empty",
            format!("it has {change} since {} went down", other.name),
        ))
    };
    let (predicate, evidence) = down.into_iter().find_map(evidence)?;
    let action = format!(
        "check the data of {name}; if it is empty, copy the other volumes, and stop it before \
         another member starts"
    );
    let finding = Finding::new(
        Severity::Critical,
        Code::PrimaryRestartsEmpty,
        name,
        predicate,
    )
    .evidence(evidence);
    Some(
        finding
            .why("members that join it delete their own data")
            .option(action, None),
    )
}

/// Finds a retained volume that may have data that the primary, and then all replicas, have lost
/// since.
fn find_last_copy(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    volume: &Volume,
) -> Option<Finding> {
    if !volume.is_unused() {
        return None;
    }
    let member = retained_member(context, volume)?;
    let current = context
        .ordinal_of(&member)
        .and_then(|one| one.claims.first()?.volume)
        .filter(|one| !one.is_static);
    // The run has started by creating the current volume. If that is the older one, the run was
    // undone or abandoned.
    let since = match current.and_then(|current| current.meta.created) {
        Some(created) if Some(created) > volume.meta.created => volume
            .phase_since
            .map_or(created, |since| since.min(created)),
        _ => volume.phase_since?,
    };
    // Unless it follows an empty primary, a replica whose volumes are that old has the data too.
    let is_witness = |one: &OrdinalContext<'_>| {
        let role = topology.member(&one.name).and_then(|one| one.role.value());
        role == Some(&Role::Replica) && one.name != member && has_volumes_from_before(one, since)
    };
    if follow_empty(engine) == FollowEmpty::Never && database.ordinals().any(is_witness) {
        return None;
    }

    // The first ordinal of Redis may have started as an empty master before a switchover.
    let may_have_led = |one: &&OrdinalContext<'_>| {
        topology.primaries().any(|primary| primary.pod == one.name)
            || follow_empty(engine) == FollowEmpty::Primary
                && one.ordinal == context.workload.first_ordinal
    };
    let mut primaries = database.ordinals().filter(may_have_led);
    let primary = &primaries
        .find(|one| one.name != member && has_new_volume_since(context, one, since))?
        .name;
    let predicate = "may have the only copy of the data";
    let evidence = format!("{primary} has got a new PVC meanwhile");
    let action = format!(
        "check the data of {primary}; if it is incomplete, see docs/findings.md, volume-last-copy"
    );
    let finding =
        Finding::new(Severity::Warning, Code::VolumeLastCopy, volume, predicate).evidence(evidence);
    Some(
        finding
            .why("if the primary has started empty, its replicas may be in sync and empty")
            .option(action, None),
    )
}

/// Whether all volumes of a member were in use at that time.
fn has_volumes_from_before(member: &OrdinalContext<'_>, time: Timestamp) -> bool {
    let is_older = |created: Option<Timestamp>| created.is_some_and(|created| created < time);
    !member.claims.is_empty()
        && member.claims.iter().all(|pvc| match pvc.volume {
            // A PV that no provisioner has made may have been waiting, empty.
            Some(volume) if volume.is_static => {
                is_older(pvc.claim.and_then(|one| one.meta.created))
            }
            Some(volume) => is_older(volume.meta.created),
            None => false,
        })
}

/// When a pod became ready, or went down.
fn ready_changed(pod: &Pod) -> Option<Timestamp> {
    pod.condition("Ready")
        .and_then(|ready| ready.since)
        .or(pod.meta.created)
}

/// Whether a member has a PVC that was created after `since`, other than by a migration, which
/// fills the PV first.
fn has_new_volume_since(
    context: &SetContext<'_>,
    member: &OrdinalContext<'_>,
    since: Timestamp,
) -> bool {
    let retained = context.index.retained_volumes(context.namespace());
    member.claims.iter().any(|pvc| {
        let created = pvc.claim.and_then(|claim| claim.meta.created);
        let is_copy = |volume: &Volume| {
            let uid = Some(volume.meta.uid.as_str());
            // A provisioner names a PV after its first PVC. Other PVs may have been waiting, empty,
            // for a long time.
            let was_used =
                volume.meta.name.starts_with("pvc-") || volume.meta.created >= Some(since);
            was_used && volume.meta.created < created
                || retained
                    .iter()
                    .any(|old| old.meta.labels.get(SUCCESSOR_LABEL).map(String::as_str) == uid)
        };
        created > Some(since) && !pvc.volume.is_some_and(is_copy)
    })
}

fn follow_empty(engine: &str) -> FollowEmpty {
    engines::by_name(engine).map_or(FollowEmpty::Never, |engine| engine.copies.follow_empty)
}
