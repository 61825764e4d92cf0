//! Findings about the PVCs of ordinals.

use super::{older_data, renamed};
use crate::analyze::facts::context::{ClaimContext, OrdinalContext, SetContext};
use crate::analyze::facts::owners;
use crate::analyze::facts::state::STARTUP_GRACE_SECONDS;
use crate::model::{
    Change, Claim, ClaimTemplate, Code, Command, Event, Expansion, Finding, Form, Request,
    Resource, Severity, StorageClass, Variant, Verb, Volume, VolumeSource,
};
use crate::phrase::{self, kubectl, text};

/// An expansion that takes longer is reported as stuck.
const EXPANSION_SECONDS: i64 = 600;

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    if !context.index.has_read(Resource::Claims) {
        return;
    }
    for template in &context.workload.claim_templates {
        findings.extend(check_template_size(context, template));
    }
    let highest = context
        .ordinals
        .iter()
        .rev()
        .find(|ordinal| ordinal.pod.is_some())
        .map(|ordinal| ordinal.ordinal);
    for ordinal in &context.ordinals {
        let has_higher = highest.is_some_and(|highest| highest > ordinal.ordinal);
        for pvc in &ordinal.claims {
            if let Some(finding) = renamed::check(context, ordinal, pvc) {
                findings.push(finding);
                continue;
            }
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
    findings: &mut Vec<Finding>,
) {
    if claim.meta.deleting.is_some() {
        findings.push(terminating_finding(context, ordinal, pvc));
    } else if claim.phase == "Lost" {
        if context.index.snapshot().is_given_away(claim) {
            findings.extend(given_away_finding(context, ordinal, pvc));
        } else if !ordinal.has_fenced_volumes() {
            let lost = lost_finding(ordinal, pvc, claim);
            findings.push(older_data::with_lost_volume(context, ordinal, pvc, lost));
        }
    } else if let Some(volume) = older_data::awaited_volume(context, pvc) {
        findings.push(older_data::report_awaited(
            context,
            &ordinal.name,
            pvc,
            volume,
        ));
    } else if claim.phase == "Pending" {
        findings.extend(check_pending(context, pvc, claim));
    } else {
        findings.extend(check_resize(context, pvc, claim));
    }
    findings.extend(
        pvc.template
            .and_then(|template| check_template_match(context, pvc, claim, template)),
    );
}

fn report_missing(
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
    findings: &mut Vec<Finding>,
) {
    let finding = Finding::new(
        Severity::Critical,
        Code::ClaimMissing,
        &pvc.name,
        "does not exist",
    );
    findings.push(match (ordinal.pod, pvc.template) {
        (Some(_), None) => finding.why("the pod references it and cannot start without it"),
        (Some(_), Some(_)) | (None, _) => finding.why(
            "the controller creates an empty PVC with the next pod: the old data is not on it",
        ),
    });
}

fn terminating_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Finding {
    let used = if ordinal.pod.is_some() {
        format!(" as soon as pod {} is deleted", ordinal.name)
    } else {
        String::new()
    };
    let finding = Finding::new(
        Severity::Critical,
        Code::ClaimTerminating,
        &pvc.name,
        format!("is terminating and will be deleted{used}"),
    );
    let rebind = |volume: &Volume| {
        let source = VolumeSource::Volume(volume.name());
        ordinal
            .pod
            .and_then(|_| older_data::adopt(context, &ordinal.name, source))
    };
    let restart = format!("restart {} with a new PVC for that PV", ordinal.name);
    match pvc.volume {
        Some(volume) if volume.is_fenced() => finding
            .why(format!(
                "pv/{} is kept, but that ends the fence: {} then starts on an empty volume, \
                 possibly as a primary",
                volume.meta.name, ordinal.name
            ))
            .option(
                "do not bind that PV again: it has the data of a former primary",
                None,
            ),
        Some(volume) if volume.reclaim_policy == "Delete" => finding
            .why("its data is deleted with it unless the PV's policy is set to Retain first")
            .next(context.change(Change::RetainVolume(volume.name())))
            .option(restart, rebind(volume)),
        Some(volume) => finding
            .why(format!(
                "pv/{} and its data are kept (reclaim policy Retain)",
                volume.meta.name
            ))
            .option(restart, rebind(volume)),
        None => finding.why("a deletion cannot be undone"),
    }
}

/// In the middle of an exchange, the other member has this volume already. That is a problem only
/// once no run is left to replace the PVC.
fn given_away_finding(
    context: &SetContext<'_>,
    ordinal: &OrdinalContext<'_>,
    pvc: &ClaimContext<'_>,
) -> Option<Finding> {
    let runs = context.index.runs()?;
    if runs
        .iter()
        .any(|run| run.state.blocks_changes() && run.members.contains(&ordinal.name))
    {
        return None;
    }
    let finding = Finding::new(Severity::Critical, Code::ClaimLost, &pvc.name, "is Lost")
        .why("an abandoned exchange has given its volume to another member");
    Some(finding.next(context.plugin(Request::Rebuild(ordinal.name.clone()))))
}

fn lost_finding(ordinal: &OrdinalContext<'_>, pvc: &ClaimContext<'_>, claim: &Claim) -> Finding {
    let volume = claim
        .volume
        .as_ref()
        .map_or_else(|| "its PV".to_owned(), |volume| format!("pv/{volume}"));
    let finding = Finding::new(Severity::Critical, Code::ClaimLost, &pvc.name, "is Lost");
    Finding {
        form: Form::Cause {
            plural: finding.predicate.clone(),
        },
        ..finding
    }
    .evidence(format!(
        "{volume} {}",
        if pvc.named_volume.is_some() {
            "is no longer bound to it"
        } else {
            "does not exist"
        }
    ))
    .why(if ordinal.is_running() {
        "do not delete or restart the pods: they still use the data, but a new pod could not mount \
         it"
    } else {
        "its data is unavailable until a PV of that name exists again"
    })
}

fn check_pending(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    claim: &Claim,
) -> Option<Finding> {
    let event = most_relevant_event(context, claim);
    let waits_for_consumer = event.is_some_and(Event::is_waiting_for_pod);
    let young = context
        .index
        .seconds_since(claim.meta.created)
        .is_some_and(|age| age < STARTUP_GRACE_SECONDS);
    if young && event.is_none_or(|event| event.severity == "Normal") {
        return None;
    }
    let finding = |severity, predicate: &str| {
        Finding::new(severity, Code::ClaimPending, &pvc.name, predicate)
    };
    if waits_for_consumer {
        return Some(
            finding(Severity::Note, "is pending until its pod is scheduled")
                .why("its volume is bound after that"),
        );
    }
    let (variant, no_class) = missing_class(context, claim).unzip();
    let reason =
        no_class.or_else(|| event.map(|event| format!("{} ({})", event.message, event.reason)));
    let gap = context
        .index
        .gap(Resource::Events)
        .filter(|_| reason.is_none());
    let unknown = gap.map_or_default(|gap| format!(" (reason unknown, no events: {})", gap.why));
    Some(
        finding(Severity::Warning, &format!("is pending{unknown}"))
            .variant(variant)
            .optional_evidence(reason)
            .why("a pod cannot start without its volume")
            .next(context.read(Verb::Describe, "pvc {}", &[&pvc.name])),
    )
}

/// The reason if no StorageClass can provision the volume. A static PV could still be bound.
fn missing_class(context: &SetContext<'_>, claim: &Claim) -> Option<(Variant, String)> {
    let classes = context.index.classes();
    let reason = match claim.class.as_deref() {
        None if !classes.iter().any(StorageClass::is_default) => (
            Variant::NoDefaultClass,
            "no StorageClass is named, and there is no default one".to_owned(),
        ),
        Some(class) if !class.is_empty() && context.index.class(class).is_none() => (
            Variant::UnknownClass,
            format!("there is no StorageClass {class}"),
        ),
        None | Some(_) => return None,
    };
    (context.index.has_read(Resource::Classes) && claim.volume.is_none()).then_some(reason)
}

/// The newest warning, else the newest event.
fn most_relevant_event<'a>(context: &SetContext<'a>, claim: &'a Claim) -> Option<&'a Event> {
    let events = context.index.events("PersistentVolumeClaim", &claim.meta);
    events.max_by_key(|event| (event.severity == "Warning", event.last_seen))
}

/// Adds the ways past a size that the driver refuses. It does not say which size it would accept.
fn with_other_volumes(context: &SetContext<'_>, pvc: &ClaimContext<'_>, found: Finding) -> Finding {
    let set = context.workload;
    let which = match pvc.template {
        Some(own) if set.claim_templates.len() > 1 => phrase::command(" --pvc {}", &[&own.name]),
        Some(_) | None => String::new(),
    };
    let line = |words: &str| {
        let template = format!("stateful {words}{which} -n {{}}");
        kubectl(&template, &[&set.meta.name, &set.meta.namespace])
    };
    let resize = line("resize {} --size SIZE");
    let migrate = line("migrate {} --storage-class CLASS");
    found
        .option(text!("request less with {}", resize), None)
        .option(text!("or copy the data with {}", migrate), None)
}

fn check_resize(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    claim: &Claim,
) -> Option<Finding> {
    let state = Some(claim.expansion()).filter(|state| *state != Expansion::Complete)?;
    let (requested, capacity) = (claim.requested_bytes, claim.capacity_bytes);
    let event = most_relevant_event(context, claim);
    let failed = event
        .filter(|event| event.reason.ends_with("ResizeFailed"))
        .map(|event| &event.message);
    let sizes = match (capacity, requested) {
        (Some(capacity), Some(requested)) if requested > capacity => {
            format!(
                "has {} of the requested {}",
                phrase::bytes(capacity),
                phrase::bytes(requested)
            )
        }
        _ => "is being resized".to_owned(),
    };
    let not_expandable = claim
        .class
        .as_ref()
        .and_then(|class| context.index.class(class))
        .filter(|class| !class.expandable);
    let finding = |severity, why: String| {
        Finding::new(severity, Code::ResizePending, &pvc.name, &sizes).why(why)
    };
    Some(match (state, failed, not_expandable) {
        (Expansion::Infeasible(why), ..) => {
            let finding = finding(Severity::Warning, format!("resizing is impossible: {why}"));
            with_other_volumes(context, pvc, finding)
        }
        (Expansion::Failing(why), ..) | (_, Some(why), _) => {
            finding(Severity::Warning, format!("resizing failed: {why}"))
        }
        (_, _, Some(class)) => finding(
            Severity::Warning,
            format!("StorageClass {} forbids expansion", class.meta.name),
        ),
        (Expansion::AwaitsNode { .. }, ..) => {
            let why = "some drivers resize the file system only when the volume is mounted again";
            let command = pvc
                .template
                .zip(requested)
                .map(|(template, bytes)| resize_command(context, template, bytes));
            finding(Severity::Warning, why.to_owned()).option(
                "finish the resize, with restarts if they are needed",
                command,
            )
        }
        (Expansion::InProgress(since), ..) => match context.index.seconds_since(
            since.or(event
                .filter(|one| one.reason == "ExternalExpanding")
                .and_then(|one| one.last_seen)),
        ) {
            Some(age) if age > EXPANSION_SECONDS => finding(
                Severity::Warning,
                format!(
                    "stuck for {}: the driver may have no resizer, or may expand only detached \
                     volumes",
                    phrase::duration(age)
                ),
            ),
            _ => finding(
                Severity::Note,
                "the storage driver has not finished yet".to_owned(),
            ),
        },
        (Expansion::Complete, ..) => return None,
    })
}

/// The command that gives all PVCs of a template, and the template itself, this size in bytes.
pub(crate) fn resize_command(
    context: &SetContext<'_>,
    template: &ClaimTemplate,
    bytes: u64,
) -> Command {
    let template = (context.workload.claim_templates.len() > 1).then(|| template.name.clone());
    context.plugin(Request::Resize {
        set: context.workload.name(),
        bytes,
        template,
    })
}

fn check_template_size(context: &SetContext<'_>, template: &ClaimTemplate) -> Option<Finding> {
    let own = context
        .desired_ordinals()
        .flat_map(|ordinal| &ordinal.claims)
        .filter(|pvc| pvc.template == Some(template));
    // A PV may be larger than requested, and an expansion that has failed is reported by itself.
    let largest = own
        .filter_map(|pvc| pvc.claim?.requested_bytes.min(pvc.claim?.capacity_bytes))
        .max()?;
    let size = template.size_bytes.filter(|size| *size < largest)?;
    // Some operators expand new PVCs themselves.
    owners::of(context.workload)
        .is_none_or(|owner| owner.is_gitops || !owner.reverts || owner.leaves_pods)
        .then_some(())?;
    let predicate = format!(
        "has PVCs of {}, but {} in volumeClaimTemplate {}",
        phrase::bytes(largest),
        phrase::bytes(size),
        template.name
    );
    let finding = Finding::new(
        Severity::Warning,
        Code::TemplateSmaller,
        context.workload,
        predicate,
    )
    .why("a new member gets a volume that may be too small for the data");
    let snapshot = context.index.snapshot();
    Some(
        match owners::template_advice(snapshot, context.workload, &phrase::quantity(largest)) {
            Some(advice) => finding.option(advice, None),
            None => finding.next(resize_command(context, template, largest)),
        },
    )
}

fn check_template_match(
    context: &SetContext<'_>,
    pvc: &ClaimContext<'_>,
    claim: &Claim,
    template: &ClaimTemplate,
) -> Option<Finding> {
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
    let predicate = format!("does not match volumeClaimTemplate {}", template.name);
    let evidence = differences.join("; ");
    let finding = Finding::new(Severity::Warning, Code::ClaimDiffers, &pvc.name, predicate)
        .evidence(evidence)
        .why("the StatefulSet controller never changes an existing PVC");
    let Some(command) = follow_template(context, claim, template) else {
        return Some(finding);
    };
    let snapshot = context.index.snapshot();
    let keep = owners::template_advice(snapshot, context.workload, "its size and class")
        .unwrap_or_else(|| "put its size and class into the template".into());
    Some(
        finding
            .option("if the template is right, change the PVCs", command)
            .option(text!("if the PVC is right, {}", keep), None),
    )
}

/// The command that gives the PVCs the size and the class of their template, if they lack either.
fn follow_template(
    context: &SetContext<'_>,
    claim: &Claim,
    template: &ClaimTemplate,
) -> Option<Command> {
    let bytes = differs_in_size(claim, template).and(template.size_bytes);
    if differs_in_class(claim, template).is_none() {
        return Some(resize_command(context, template, bytes?));
    }
    Some(context.plugin(Request::MigrateVolumes {
        set: context.workload.name(),
        class: template.class.clone(),
        bytes,
        template: (context.workload.claim_templates.len() > 1).then(|| template.name.clone()),
    }))
}

/// A larger PVC is a finding about the template.
fn differs_in_size(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let (have, want) = (claim.requested_bytes?, template.size_bytes?);
    (have < want).then(|| {
        format!(
            "size is {}, not {}",
            phrase::bytes(have),
            phrase::bytes(want)
        )
    })
}

/// A template without a class gets the default StorageClass of the day on which the PVC was
/// created: nothing to compare.
fn differs_in_class(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let want = template.class.as_ref()?;
    let have = claim.class.as_deref().unwrap_or("none");
    (have != want).then(|| format!("StorageClass is {have}, not {want}"))
}

fn differs_in_access(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let lacking: Vec<&String> = template
        .access_modes
        .iter()
        .filter(|mode| !claim.access_modes.contains(mode))
        .collect();
    (!lacking.is_empty()).then(|| {
        format!(
            "access modes are {}, not {}",
            claim.access_modes.join(", "),
            template.access_modes.join(", ")
        )
    })
}

fn differs_in_mode(claim: &Claim, template: &ClaimTemplate) -> Option<String> {
    let or_default = |mode: &str| {
        if mode.is_empty() {
            "Filesystem".to_owned()
        } else {
            mode.to_owned()
        }
    };
    let (have, want) = (
        or_default(&claim.volume_mode),
        or_default(&template.volume_mode),
    );
    (have != want).then(|| format!("volume mode is {have}, not {want}"))
}
