//! Findings about the PVCs of ordinals.

use super::context::{ClaimContext, OrdinalContext, SetContext};
use super::findings::{Findings, Kind, RawFinding};
use super::state::STARTUP_GRACE_SECONDS;
use crate::model::{Claim, ClaimTemplate, Code, Event, Expansion, Resource, Severity, StorageClass};
use crate::phrase::{self, kubectl};

/// An expansion that takes longer is reported as stuck.
const EXPANSION_SECONDS: i64 = 600;

pub(super) fn find(context: &SetContext<'_>, findings: &mut Findings) {
    if !context.index.has_read(Resource::Claims) {
        return;
    }
    for template in &context.workload.claim_templates {
        findings.add_optional(check_template_size(context, template));
    }
    let highest = context.ordinals.iter().rev().find(|ordinal| ordinal.pod.is_some()).map(|ordinal| ordinal.ordinal);
    for ordinal in &context.ordinals {
        let has_higher = highest.is_some_and(|highest| highest > ordinal.ordinal);
        for pvc in &ordinal.claims {
            match pvc.claim {
                Some(claim) => check_claim(context, ordinal, pvc, claim, findings),
                // The controller creates the PVC of a new ordinal together with its pod.
                None if ordinal.pod.is_some() || (ordinal.wanted && has_higher) => {
                    report_missing(ordinal, pvc, findings);
                }
                None => {}
            }
        }
    }
}

fn check_claim(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
    claim: &Claim,
    findings: &mut Findings,
) {
    if claim.meta.deleting.is_some() {
        findings.add(terminating_finding(ordinal, pvc));
    } else if claim.phase == "Lost" {
        findings.add(lost_finding(ordinal, pvc, claim));
    } else if claim.phase == "Pending" {
        findings.add_optional(check_pending(context, pvc, claim));
    } else {
        findings.add_optional(check_resize(context, pvc, claim));
    }
    findings.add_optional(pvc.template.and_then(|template| check_template_match(pvc, claim, template)));
}

fn report_missing(ordinal: &OrdinalContext<'_>, pvc: &ClaimContext<'_>, findings: &mut Findings) {
    let name = pvc.name.as_str();
    let finding = RawFinding::new(Severity::Critical, Code::ClaimMissing, Kind::Claim, name, "does not exist");
    findings.add(match (ordinal.pod, pvc.template) {
        (Some(_), None) => finding.why("the pod references it and cannot start without it"),
        (Some(_), Some(_)) | (None, _) => {
            finding.why("the controller creates an empty PVC with the next pod: the old data is not on it")
        }
    });
}

fn terminating_finding(ordinal: &OrdinalContext<'_>, pvc: &ClaimContext<'_>) -> RawFinding {
    let used =
        if ordinal.pod.is_some() { format!(" as soon as pod {} is deleted", ordinal.name) } else { String::new() };
    let finding = RawFinding::new(
        Severity::Critical,
        Code::ClaimTerminating,
        Kind::Claim,
        pvc.name.as_str(),
        format!("is terminating and will be deleted{used}"),
    );
    match pvc.volume {
        Some(volume) if volume.reclaim_policy == "Delete" => {
            finding.why("its data is deleted with it unless the PV's policy is set to Retain first").next(kubectl(
                r#"patch pv {} --type merge -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'"#,
                &[&volume.meta.name],
            ))
        }
        Some(volume) => finding.why(format!("pv/{} and its data are kept (reclaim policy Retain)", volume.meta.name)),
        None => finding.why("a deletion cannot be undone"),
    }
}

fn lost_finding(ordinal: &OrdinalContext<'_>, pvc: &ClaimContext<'_>, claim: &Claim) -> RawFinding {
    let volume = claim.volume.as_ref().map_or_else(|| "its PV".to_owned(), |volume| format!("pv/{volume}"));
    let predicate = format!("is Lost: {volume} does not exist");
    RawFinding::new(Severity::Critical, Code::ClaimLost, Kind::Claim, pvc.name.as_str(), predicate)
        .with_own_evidence()
        .why(if ordinal.is_running() {
            "do not delete or restart the pods: they still use the data, but a new pod could not mount it"
        } else {
            "its data is unavailable until a PV of that name exists again"
        })
}

fn check_pending(context: &SetContext<'_>, pvc: &ClaimContext<'_>, claim: &Claim) -> Option<RawFinding> {
    let event = most_relevant_event(context, claim);
    let waits_for_consumer = event.is_some_and(|event| event.reason == "WaitForFirstConsumer");
    let young = context.index.seconds_since(claim.meta.created).is_some_and(|age| age < STARTUP_GRACE_SECONDS);
    if young && event.is_none_or(|event| event.severity == "Normal") {
        return None;
    }
    let event_reason = event.map(|event| format!(": {} ({})", phrase::clause(&event.message), event.reason));
    let unknown = context.index.gap(Resource::Events).map(|gap| format!(" (reason unknown, no events: {})", gap.why));
    let reason = missing_class(context, claim).or(event_reason).or(unknown).unwrap_or_default();
    let severity = if waits_for_consumer { Severity::Note } else { Severity::Warning };
    let (predicate, why) = if waits_for_consumer {
        ("is pending until its pod is scheduled".to_owned(), "its volume is bound after that")
    } else {
        (format!("is pending{reason}"), "a pod cannot start without its volume")
    };
    let finding = RawFinding::new(severity, Code::ClaimPending, Kind::Claim, pvc.name.as_str(), predicate).why(why);
    Some(if waits_for_consumer { finding } else { finding.next(context.command("describe pvc {}", &[&pvc.name])) })
}

/// The reason if no StorageClass can provision the volume. A static PV could still be bound.
fn missing_class(context: &SetContext<'_>, claim: &Claim) -> Option<String> {
    let classes = context.index.classes();
    let reason = match claim.class.as_deref() {
        None if !classes.iter().any(StorageClass::is_default) => {
            "no StorageClass is named, and there is no default one".to_owned()
        }
        Some(class) if !class.is_empty() && context.index.class(class).is_none() => {
            format!("there is no StorageClass {class}")
        }
        None | Some(_) => return None,
    };
    (context.index.has_read(Resource::Classes) && claim.volume.is_none()).then(|| format!(": {reason}"))
}

/// The newest warning, else the newest event.
fn most_relevant_event<'a>(context: &SetContext<'a>, claim: &'a Claim) -> Option<&'a Event> {
    let events = context.index.events("PersistentVolumeClaim", &claim.meta);
    events.max_by_key(|event| (event.severity == "Warning", event.last_seen))
}

fn check_resize(context: &SetContext<'_>, pvc: &ClaimContext<'_>, claim: &Claim) -> Option<RawFinding> {
    let state = Some(claim.expansion()).filter(|state| *state != Expansion::Complete)?;
    let (requested, capacity) = (claim.requested_bytes, claim.capacity_bytes);
    let event = most_relevant_event(context, claim);
    let failed = event.filter(|event| event.reason.ends_with("ResizeFailed")).map(|event| event.message.as_str());
    let sizes = match (capacity, requested) {
        (Some(capacity), Some(requested)) if requested > capacity => {
            format!("has {} of the requested {}", phrase::bytes(capacity), phrase::bytes(requested))
        }
        _ => "is being resized".to_owned(),
    };
    let not_expandable =
        claim.class.as_ref().and_then(|class| context.index.class(class)).filter(|class| !class.expandable);
    let finding = |severity, why: String| {
        RawFinding::new(severity, Code::ResizePending, Kind::Claim, pvc.name.as_str(), &sizes).why(why)
    };
    Some(match (state, failed, not_expandable) {
        (Expansion::Infeasible(why), ..) => {
            finding(Severity::Warning, format!("resizing is impossible: {}", phrase::clause(why)))
                .option("request less with `resize --size`, or copy the data with `migrate --storage-class`", None)
        }
        (Expansion::Failing(why), ..) | (_, Some(why), _) => {
            finding(Severity::Warning, format!("resizing failed: {}", phrase::clause(why)))
        }
        (_, _, Some(class)) => {
            finding(Severity::Warning, format!("StorageClass {} forbids expansion", class.meta.name))
        }
        (Expansion::AwaitsNode { .. }, ..) => {
            let why = "some drivers resize the file system only when the volume is mounted again";
            let command = pvc.template.zip(requested).map(|(template, bytes)| resize_command(context, template, bytes));
            finding(Severity::Warning, why.to_owned())
                .option("finish the resize, with restarts if they are needed", command)
        }
        (Expansion::InProgress(since), ..) => match context.index.seconds_since(
            since.or(event.filter(|one| one.reason == "ExternalExpanding").and_then(|one| one.last_seen)),
        ) {
            Some(age) if age > EXPANSION_SECONDS => finding(
                Severity::Warning,
                format!(
                    "stuck for {}: the driver may have no resizer, or may expand only detached volumes",
                    phrase::duration(age)
                ),
            ),
            _ => finding(Severity::Note, "the storage driver has not finished yet".to_owned()),
        },
        (Expansion::Complete, ..) => return None,
    })
}

/// The command that gives all PVCs of a template, and the template itself, this size in bytes.
pub(super) fn resize_command(context: &SetContext<'_>, template: &ClaimTemplate, bytes: u64) -> String {
    let (set, size) = (&context.workload.meta.name, phrase::quantity(bytes));
    match context.workload.claim_templates.len() {
        1 => context.command("stateful resize {} --size {}", &[set, &size]),
        _ => context.command("stateful resize {} --size {} --pvc {}", &[set, &size, &template.name]),
    }
}

fn check_template_size(context: &SetContext<'_>, template: &ClaimTemplate) -> Option<RawFinding> {
    let own =
        context.desired_ordinals().flat_map(|ordinal| &ordinal.claims).filter(|pvc| pvc.template == Some(template));
    // A PV may be larger than requested, and an expansion that has failed is reported by itself.
    let largest = own.filter_map(|pvc| pvc.claim?.requested_bytes.min(pvc.claim?.capacity_bytes)).max()?;
    let size = template.size_bytes.filter(|size| *size < largest)?;
    // Some operators expand new PVCs themselves.
    super::owners::of(context.workload).is_none_or(|owner| owner.is_gitops || !owner.reverts).then_some(())?;
    let predicate = format!(
        "has PVCs of {}, but {} in volumeClaimTemplate {}",
        phrase::bytes(largest),
        phrase::bytes(size),
        template.name
    );
    let finding = RawFinding::new(
        Severity::Warning,
        Code::TemplateSmaller,
        Kind::Set,
        context.workload.meta.name.as_str(),
        predicate,
    );
    Some(
        finding
            .why("a new member gets a volume that may be too small for the data")
            .next(resize_command(context, template, largest)),
    )
}

fn check_template_match(pvc: &ClaimContext<'_>, claim: &Claim, template: &ClaimTemplate) -> Option<RawFinding> {
    let differences: Vec<String> = [
        differs_in_size(claim, template),
        differs_in_class(claim, template),
        differs_in_access(claim, template),
        differs_in_mode(claim, template),
    ]
    .into_iter()
    .flatten()
    .collect();
    if differences.is_empty() {
        return None;
    }
    let predicate = format!("does not match volumeClaimTemplate {}: {}", template.name, differences.join("; "));
    Some(
        RawFinding::new(Severity::Warning, Code::ClaimDiffers, Kind::Claim, pvc.name.as_str(), predicate)
            .why("the StatefulSet controller never changes an existing PVC"),
    )
}

/// A larger PVC is a finding about the template.
fn differs_in_size(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let (have, want) = (claim.requested_bytes?, template.size_bytes?);
    (have < want).then(|| format!("size is {}, not {}", phrase::bytes(have), phrase::bytes(want)))
}

/// A template without a class gets the default StorageClass of the day on which the PVC was created: nothing to
/// compare.
fn differs_in_class(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let want = template.class.as_ref()?;
    let have = claim.class.as_deref().unwrap_or("none");
    (have != want).then(|| format!("StorageClass is {have}, not {want}"))
}

fn differs_in_access(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let lacking: Vec<&String> =
        template.access_modes.iter().filter(|mode| !claim.access_modes.contains(mode)).collect();
    (!lacking.is_empty()).then(|| {
        format!("access modes are {}, not {}", claim.access_modes.join(", "), template.access_modes.join(", "))
    })
}

fn differs_in_mode(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let or_default = |mode: &str| if mode.is_empty() { "Filesystem".to_owned() } else { mode.to_owned() };
    let (have, want) = (or_default(&claim.volume_mode), or_default(&template.volume_mode));
    (have != want).then(|| format!("volume mode is {have}, not {want}"))
}
