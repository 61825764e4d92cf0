//! Reasons not to migrate a PVC and its PV.

use super::{MemberVolume, MemberVolumes};
use crate::analyze::facts::Reach;
use crate::model::{ClaimReference, Expansion, HELPER_LABEL, Objection, Rule, Volume};
use crate::phrase::{list, text};
use crate::planner::Situation;

/// The CSI drivers that refuse a second mount of a volume, unless its class calls it shared.
/// <https://openebs.io/docs/user-guides/local-storage-user-guide/local-pv-lvm/lvm-configuration>
const EXCLUSIVE_DRIVERS: [&str; 2] = ["local.csi.openebs.io", "zfs.csi.openebs.io"];

/// Why no second pod can read a volume while its member runs.
pub(super) fn why_exclusive(
    situation: &Situation<'_>,
    volume: &MemberVolume<'_>,
) -> Option<String> {
    let claim = volume.claim;
    let name = &claim.meta.name;
    let modes = &claim.access_modes;
    if modes.iter().any(|mode| mode == "ReadWriteOncePod") {
        return Some(format!("pvc/{name} is ReadWriteOncePod"));
    }

    let driver = volume.volume.driver()?;
    let mut classes = situation.snapshot.classes.iter();
    let is_shared =
        classes.any(|class| Some(&class.meta.name) == claim.class.as_ref() && class.is_shared);
    (EXCLUSIVE_DRIVERS.contains(&driver) && !is_shared)
        .then(|| format!("{driver} lets only one pod mount pvc/{name}"))
}

/// Reasons not to migrate a PVC.
pub(super) fn objections(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    volume: &MemberVolume<'_>,
) -> Vec<Objection> {
    let mut objections = match (volume.volume.is_fenced(), member.is_absent) {
        (true, true) if volume.claim.meta.deleting.is_some() => {
            let pod = &member.row.pod;
            let force = situation.force_deletion(&member.row.pod);
            vec![
                Rule::Claim
                    .permanent(format!("pvc/{} is terminating", volume.claim.meta.name))
                    .fix(text!(
                        "its PV is kept; {} gives {pod} an empty one, and {} then shows whether \
                         it has joined, or is a second primary",
                        force.line(),
                        situation.command("status", "")
                    )),
            ]
        }
        (true, true) => Vec::new(),
        (true, false) => {
            vec![Rule::Fence.permanent(format!("{} is a fenced former primary", member.row.pod))]
        }
        (false, true) if volume.is_deleted() && volume.claim.meta.deleting.is_none() => Vec::new(),
        (false, false) if volume.is_deleted() => {
            let reason = format!("the PV of pvc/{} was deleted", volume.claim.meta.name);
            let rule = "a member without its PV can only be rebuilt, and only once it is down";
            vec![Rule::Claim.permanent(reason).requirement(rule)]
        }
        (false, _) => check_bound(volume),
    };
    if volume.is_replaced {
        objections.extend(check_copyable(situation, volume));
        objections.extend(check_class(situation, volume, member.is_unpinned()));
    } else if !member.stays {
        objections.extend(check_reattachable(situation, volume));
    }

    objections.extend(check_not_shared(situation, member, volume));
    objections
}

pub(super) fn check_bound(member_volume: &MemberVolume<'_>) -> Vec<Objection> {
    let claim = member_volume.claim;
    let volume = &member_volume.volume;
    let mut objections = Vec::new();
    if claim.phase != "Bound" || claim.meta.deleting.is_some() {
        let state = if claim.meta.deleting.is_some() {
            "terminating"
        } else {
            &claim.phase
        };
        objections.push(Rule::Claim.permanent(format!("pvc/{} is {state}", claim.meta.name)));
    }
    if volume.phase != "Bound" && !member_volume.is_deleted() {
        objections
            .push(Rule::Volume.permanent(format!("pv/{} is {}", volume.meta.name, volume.phase)));
    }
    objections
}

/// Reasons not to copy a volume.
pub(super) fn check_copyable(
    situation: &Situation<'_>,
    volume: &MemberVolume<'_>,
) -> Vec<Objection> {
    let claim = volume.claim;
    let name = &claim.meta.name;
    let mut objections = Vec::new();
    let is_reserved = |other: &&Volume| {
        let is_for_claim = |reference: &ClaimReference| {
            reference.name == claim.name()
                && reference.namespace == claim.meta.namespace
                && reference.uid.is_empty()
        };
        other.meta.name != volume.volume.meta.name
            && other.keeper.is_none()
            && other.claim.as_ref().is_some_and(is_for_claim)
    };
    for other in situation.snapshot.volumes.iter().filter(is_reserved) {
        let reason = format!("pv/{} is reserved for pvc/{name}", other.meta.name);
        let objection = Rule::Volume
            .permanent(reason)
            .requirement("the new PVC could bind to this PV, whose data is out of date");
        objections.push(objection.fix(text!(
            "if it belongs to an abandoned migration, {} shows how to end that reservation",
            situation.command("status", "")
        )));
    }

    if claim.volume_mode == "Block" {
        objections.push(
            Rule::Unsupported
                .permanent(format!("pvc/{name} is a block device"))
                .requirement("only file systems can be copied"),
        );
    }

    // Other conditions, such as `Unused`, are about no change of the volume.
    if let Some(condition) = claim.conditions.iter().find(|condition| {
        let is_change = condition.kind.contains("Resiz") || condition.kind.starts_with("Modify");
        is_change
            && condition.status == "True"
            && !matches!(claim.expansion(), Expansion::Infeasible(_))
    }) {
        objections
            .push(Rule::Resize.permanent(format!("pvc/{name} has condition {}", condition.kind)));
    }

    let template = situation
        .workload
        .claim_templates
        .iter()
        .find(|template| template.name == volume.template);
    if template.is_some_and(|template| template.has_source) {
        let reason = format!("the template of pvc/{name} has a data source");
        objections.push(
            Rule::Unsupported
                .permanent(reason)
                .requirement("the new volume must start empty"),
        );
    }
    objections
}

/// Refuses a StorageClass that cannot provision the new volume where it is needed.
/// <https://kubernetes.io/docs/concepts/storage/storage-classes/#volume-binding-mode>
pub(super) fn check_class(
    situation: &Situation<'_>,
    volume: &MemberVolume<'_>,
    is_unpinned: bool,
) -> Option<Objection> {
    let classes = &situation.snapshot.classes;
    let Some(class) = classes
        .iter()
        .find(|class| Some(&class.meta.name) == volume.class.as_ref())
    else {
        let reason = match &volume.class {
            Some(class) => format!("StorageClass {class} does not exist"),
            None => format!("pvc/{} has no StorageClass", volume.claim.meta.name),
        };
        let names: Vec<&String> = classes.iter().map(|class| &class.meta.name).collect();
        let objection = Rule::Class.permanent(reason);
        return Some(if names.is_empty() {
            objection
        } else {
            objection.fix(format!("the classes are {}", list(&names)))
        });
    };
    if class.waits_for_consumer || class.follows_first_pod || is_unpinned {
        return None;
    }

    let reason = format!(
        "StorageClass {} has volumeBindingMode Immediate",
        class.meta.name
    );
    let rule = "the new volume must be provisioned on the node of its pod (WaitForFirstConsumer)";
    Some(Rule::Class.permanent(reason).requirement(rule))
}

/// Reasons not to reattach a volume.
fn check_reattachable(situation: &Situation<'_>, volume: &MemberVolume<'_>) -> Option<Objection> {
    if situation.nodes.reach(&volume.volume) != Reach::Unpinned {
        return None;
    }
    let reason = format!("pv/{} is a hostPath directory", volume.volume.meta.name);
    Some(
        Rule::Volume
            .permanent(reason)
            .requirement("its data would stay on the old node"),
    )
}

/// A pod that has ended still names its PVCs, but no longer mounts them.
fn check_not_shared(
    situation: &Situation<'_>,
    member: &MemberVolumes<'_>,
    volume: &MemberVolume<'_>,
) -> Option<Objection> {
    let name = &volume.claim.meta.name;
    let others = situation.snapshot.pods.iter().filter(|pod| {
        pod.meta.namespace == volume.claim.meta.namespace
            && pod.meta.uid != member.pod.uid
            && !pod.has_ended()
            && !pod.meta.labels.contains_key(HELPER_LABEL)
            && pod.claims.iter().any(|(_, claim)| claim.0 == *name)
    });
    let others: Vec<String> = others.map(|pod| pod.meta.name.clone()).collect();
    if others.is_empty() {
        return None;
    }
    let reason = format!("pvc/{name} is also used by {}", others.join(", "));
    Some(
        Rule::Claim
            .permanent(reason)
            .requirement("only one pod may use the volume"),
    )
}
