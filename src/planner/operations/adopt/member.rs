//! Finds the pod of the member, and the PVC that is replaced.

use super::Adopt;
use crate::model::{Claim, Member, Objection, Pod, PodName, Rule, mount_containing};
use crate::phrase::{Text, alternatives, kubectl, text};
use crate::planner::Situation;

fn see_status(situation: &Situation<'_>) -> Text {
    text!("{} shows what to do first", situation.command("status", ""))
}

pub(super) fn pod<'a>(situation: &Situation<'a>, member: &PodName) -> Result<&'a Pod, Objection> {
    const HELD: &str = "only a member with a pod can be held; that pod need not start";
    let set = situation.workload;
    if set.replicas == 0 && *member == set.pod_name(set.first_ordinal) {
        let scale = kubectl(
            "scale statefulset {} --replicas 1 -n {}",
            &[&set.meta.name, situation.namespace()],
        );
        let objection = Rule::Unsupported.permanent(format!("{} has 0 replicas", set.display()));
        return Err(objection.requirement(HELD).fix(text!(
            "keep the clients stopped, and run {}; {member} starts on its present volume, or empty",
            scale
        )));
    }
    if !set.has_member(member.as_str()) {
        return Err(
            Rule::Unsupported.permanent(format!("{} has no member {member}", set.display()))
        );
    }
    situation.pod(member).ok_or_else(|| {
        let objection = Rule::Unsupported.transient(format!("{member} has no pod"));
        objection.requirement(HELD).fix(see_status(situation))
    })
}

/// The data directory in the container of the next pod, if it is known without a helper pod.
pub(super) fn data_directory<'s>(
    situation: &'s Situation<'_>,
    member: &PodName,
) -> Option<&'s str> {
    // Only the server has read its configuration files.
    if situation.pod(member)?.revision() == Some(situation.workload.status.update_revision.as_str())
        && let Some(reported) = situation
            .topology
            .member(member)
            .and_then(Member::directory)
    {
        return Some(reported);
    }
    situation.server_template(member)?.data_directory.as_deref()
}

fn volume_with_data<'a>(situation: &Situation<'a>, member: &PodName) -> Option<&'a str> {
    let directory = data_directory(situation, member)?;
    let (volume, _) = mount_containing(&situation.server_template(member)?.mounts, directory)?;
    Some(volume.as_str())
}

/// The name of the replaced volume in the pod template, and its PVC.
pub(super) fn claim<'a>(
    situation: &Situation<'a>,
    request: &Adopt,
) -> Result<(&'a str, &'a Claim), Objection> {
    let member = &request.member;
    let set = situation.workload;
    let own = situation.snapshot.own_claims(set, member);
    let volumes: Vec<&str> = own.iter().map(|(volume, _)| *volume).collect();
    let wanted = match (&request.template, &volumes[..]) {
        (_, []) => {
            return Err(Rule::Unsupported.permanent(format!("{member} has no PVC of its own")));
        }
        (Some(template), _) => Some(template.as_str()),
        (None, [only]) => Some(*only),
        (None, _) => volume_with_data(situation, member),
    };
    let Some((volume, name)) = own.into_iter().find(|(volume, _)| Some(*volume) == wanted) else {
        let objection =
            Rule::Unsupported.permanent(format!("it is unknown which PVC of {member} to replace"));
        return Err(objection.fix(format!("pass --pvc {}", alternatives(&volumes))));
    };

    match situation.snapshot.claim_named(set, &name) {
        Some(claim) if claim.meta.deleting.is_none() => Ok((volume, claim)),
        Some(_) => {
            let objection = Rule::Claim.permanent(format!("pvc/{name} is terminating"));
            Err(objection.fix(see_status(situation)))
        }
        None => Err(missing_claim(situation, member, &name)),
    }
}

fn missing_claim(situation: &Situation<'_>, member: &PodName, name: &str) -> Objection {
    let objection = Rule::Claim
        .permanent(format!("pvc/{name} does not exist"))
        .requirement("the new PVC is a copy of that one");
    if situation.workload.has_plain_claim(name) {
        return objection.fix("create it from its manifest; it may stay Pending");
    }

    // Replicas may resync from an empty primary, and a running pod may be all that keeps its data.
    if !situation.is_alone() || situation.pod(member).is_some_and(Pod::has_run) {
        return objection.fix(see_status(situation));
    }
    objection.fix(text!(
        "the next pod gets an empty one: {}",
        kubectl("delete pod {} -n {}", &[member, situation.namespace()])
    ))
}
