//! The members that are removed, added and restarted.

use super::{Kind, Prediction, Running, Update};
use crate::analyze::facts::upgrade::short_image;
use crate::model::{
    Allow, Change, ChangedField, ClaimPolicy, Command, MAX_MEMBERS, Needs, ObjectionKind, PodName,
    Request, Severity, TemplateDifference, UpdateStrategy, Verb, Workload, new_labels,
};
use crate::phrase::{agree, few};

/// The most differences of a pod template that are listed.
const SHOWN_CHANGES: usize = 2;

pub(super) fn predict(update: &Update<'_>) -> Vec<Prediction> {
    let new = update.new;
    let found = [
        unknown_replicas(update),
        removed(update, new),
        added(update, new),
        restarted(update, new),
        restarted_together(update),
    ];
    found.into_iter().flatten().collect()
}

/// The manifest lacks `replicas`, and nothing shows whether the installed one had that field.
fn unknown_replicas(update: &Update<'_>) -> Option<Prediction> {
    let old = update.old;
    let applied = update
        .running
        .input
        .applied("StatefulSet", &old.meta.name)?;
    if !applied.uncertain.iter().any(|field| field == "replicas") {
        return None;
    }
    let reset = Workload {
        replicas: 1,
        ..update.new.clone()
    };
    let worst = removed(update, &reset).or_else(|| added(update, &reset))?;
    let message = "it is unknown whether replicas is reset to 1: it is, if the installed manifest \
                   has that field";
    let finding = Prediction::new(Severity::Warning, Kind::MembersUnknown, old, message);
    let details = [format!("then {}", worst.message)].into_iter();
    let action = format!(
        "look at the installed manifest, or set replicas: {}",
        old.replicas
    );
    Some(
        finding
            .details(details.chain(worst.details))
            .option(action, None),
    )
}

/// <https://kubernetes.io/docs/concepts/workloads/controllers/statefulset/#maximum-unavailable-pods>
fn restarted_together(update: &Update<'_>) -> Option<Prediction> {
    let Update { old, new, .. } = *update;
    let UpdateStrategy::RollingUpdate {
        max_unavailable: Some(limit),
        partition,
    } = &new.update
    else {
        return None;
    };
    let allowed = match limit.strip_suffix('%') {
        Some(percent) => new.replicas * percent.parse::<u32>().ok()?.min(100) / 100,
        None => limit.parse().ok()?,
    };
    let together = allowed.min(old.replicas.min(new.replicas).saturating_sub(*partition));
    if together < 2 || template_changes(update).is_empty() {
        return None;
    }
    let mut parts = update.running.topology.parts.iter();
    let has_votes = parts.any(|part| part.needs == Needs::Quorum);
    let (severity, result) = if has_votes && 2 * together >= new.replicas {
        (Severity::Critical, ", and the quorum is lost")
    } else {
        (Severity::Warning, "")
    };
    let message = format!(
        "{together} of {} members restart together{result}",
        new.replicas
    );
    let finding = Prediction::new(severity, Kind::RestartsTogether, old, message);
    let cause = "Kubernetes 1.37 obeys maxUnavailable, and earlier versions can".to_owned();
    Some(
        finding
            .details([cause])
            .option("set maxUnavailable: 1", None),
    )
}

/// The members of `set`, from the highest ordinal, for which `is_listed` is true.
fn members(set: &Workload, is_listed: impl Fn(u32) -> bool) -> Vec<PodName> {
    let ordinals = set
        .ordinals()
        .take(MAX_MEMBERS)
        .filter(|one| is_listed(*one));
    let mut members: Vec<_> = ordinals.map(|ordinal| set.pod_name(ordinal)).collect();
    members.reverse();
    members
}

fn claims(set: &Workload, members: &[PodName]) -> Vec<String> {
    let claims = members.iter().flat_map(|member| set.claims_of(member));
    let claims = claims.filter(|(_, name)| !set.has_plain_claim(name));
    claims.map(|(_, name)| format!("pvc/{name}")).collect()
}

fn removed(update: &Update<'_>, new: &Workload) -> Option<Prediction> {
    let Update { running, old, .. } = *update;
    let removed = members(old, |ordinal| !new.ordinals().contains(&ordinal));
    if removed.is_empty() {
        return None;
    }

    let mut details = Vec::new();
    let primary = removed.iter().find(|member| running.is_primary(member));
    details.extend(primary.map(|primary| format!("{primary} is the primary: writes stop")));
    let deleted = claims(old, &removed);
    if new.when_scaled == ClaimPolicy::Delete && !deleted.is_empty() {
        let predicate = agree(deleted.len(), "is DELETED (whenScaled: Delete)");
        details.push(format!("{} {predicate}", few(&deleted)));
    }
    let severity = if details.is_empty() {
        Severity::Warning
    } else {
        Severity::Critical
    };

    let predicate = agree(removed.len(), "is removed without a drain");
    let message = format!("{} {predicate}", few(&removed));
    let finding = Prediction::new(severity, Kind::MembersRemoved, old, message).details(details);
    if new.first_ordinal != old.first_ordinal || new.replicas == 0 {
        return Some(finding.option("keep replicas and ordinals in the manifests", None));
    }
    let request = Request::ScaleDown {
        set: old.name(),
        replicas: new.replicas,
    };
    Some(finding.option("before the upgrade, scale down", running.plugin(request)))
}

fn added(update: &Update<'_>, new: &Workload) -> Option<Prediction> {
    let old = update.old;
    let mut added = members(new, |ordinal| !old.ordinals().contains(&ordinal));
    added.reverse();
    if added.is_empty() {
        return None;
    }

    let message = format!("{} {}", few(&added), agree(added.len(), "is added"));
    let finding = Prediction::new(Severity::Note, Kind::MembersAdded, old, message);
    if new.first_ordinal != old.first_ordinal || !update.running.engine.addition.is_verified {
        return Some(finding);
    }
    let request = Request::ScaleUp {
        set: old.name(),
        replicas: new.replicas,
    };
    Some(finding.option(
        "before the upgrade, let each one join and sync",
        update.running.plugin(request),
    ))
}

fn restarted(update: &Update<'_>, new: &Workload) -> Option<Prediction> {
    let Update { running, old, .. } = *update;
    let note = |message: String| Prediction::new(Severity::Note, Kind::Restart, old, message);
    let changes = template_changes(update);
    if changes.is_empty() {
        let why = "a report lacks variables, arguments and annotations";
        let unknown = note(format!("it is unknown whether pods restart: {why}"));
        return running.input.is_report.then_some(unknown);
    }
    let changes = summarise(update, changes);

    let rollout = running.plugin(Request::Rollout {
        set: old.name(),
        revision: None,
    });
    let restarted = members(old, |ordinal| {
        new.ordinals().contains(&ordinal) && !new.is_below_partition(ordinal)
    });
    if matches!(new.update, UpdateStrategy::Other(_)) {
        let message = "the pod template changes; it is unknown how this updateStrategy applies it";
        return Some(note(message.to_owned()).details(changes));
    }
    if new.update == UpdateStrategy::OnDelete || restarted.is_empty() {
        let finding = note("the pod template changes, but no pod restarts by itself".to_owned());
        let action = "after the upgrade, restart them by roles";
        return Some(finding.details(changes).option(action, rollout));
    }

    if let Some(loss) = loses_data(running, &restarted) {
        return Some(loss.details(changes));
    }

    let is_alone = running.near.workloads.len() == 1 && old.replicas == 1;
    let primary = restarted.iter().find(|member| running.is_primary(member));
    let clients = match primary {
        _ if is_alone => "the database is down meanwhile".to_owned(),
        Some(primary) => format!("no writes while {primary}, the primary, is down"),
        None if restarted
            .iter()
            .all(|member| running.topology.has_role(member)) =>
        {
            "clients must reconnect".to_owned()
        }
        None => "the roles are unknown, so writes may stop".to_owned(),
    };
    let order = if restarted.len() > 1 {
        ", in this order"
    } else {
        ""
    };
    let verb = agree(restarted.len(), "restarts");
    let finding = note(format!("{} {verb}{order}: {clients}", few(&restarted))).details(changes);
    if old.replicas == 1 || !running.engine.is_verified {
        return Some(finding);
    }

    // An upgrade that sets the strategy ends a freeze, or fails on it.
    let written = running.input.written.specs.get(&old.meta.name);
    Some(if written.is_some_and(|spec| spec.sets("updateStrategy")) {
        let action = "to restart by roles, upgrade with the updateStrategy OnDelete; then";
        finding.option(action, rollout)
    } else {
        let freeze = running.plugin(Request::FreezeRollout(old.name()));
        finding.option(
            "to restart by roles, freeze them before the upgrade",
            freeze,
        )
    })
}

/// The controller replaces a pod even if `restart` would refuse that, because its data ends with
/// it.
fn loses_data(running: &Running<'_>, restarted: &[PodName]) -> Option<Prediction> {
    let rows = running.rows.iter();
    let mut rows = rows.filter(|row| restarted.contains(&row.pod));
    let (pod, objection) = rows.find_map(|row| {
        let mut objections = row.objections.iter();
        let loss = objections.find(|one| {
            one.rule.allow() == Some(Allow::DataLoss) && one.kind == ObjectionKind::Permanent
        })?;
        Some((&row.pod, loss))
    })?;
    let message = format!("{pod} restarts, and LOSES data: {}", objection.reason);
    let status = Command::read(
        Verb::Status,
        "{} -n {}",
        &[&running.old.meta.name, &running.old.meta.namespace],
    );
    let finding = Prediction::new(
        Severity::Critical,
        Kind::RestartLosesData,
        running.old,
        message,
    );
    Some(finding.option("before the upgrade, see how to save it", status))
}

/// The new images, and the first of the other changes. Charts change labels with each version.
fn summarise(update: &Update<'_>, mut changes: Vec<TemplateDifference>) -> Vec<String> {
    let mut lines = Vec::new();
    for old in &update.old.template.containers {
        let mut containers = update.new.template.containers.iter();
        let Some(new) = containers.find(|new| new.name == old.name && new.image != old.image)
        else {
            continue;
        };
        let (from, to) = (short_image(&old.image), short_image(&new.image));
        let line = if from == to {
            format!("image {from} has another registry or digest")
        } else {
            format!("image {from} -> {to}")
        };
        if !lines.contains(&line) {
            lines.push(line);
        }

        // The line also stands for an init container with the same images.
        let shown = ChangedField::Image {
            from: old.image.clone(),
            to: new.image.clone(),
        };
        changes.retain(|change| change.field != shown);
    }

    changes.sort_by(|left, right| left.field.cmp(&right.field));
    lines.extend(changes.into_iter().map(|change| change.description));
    if lines.len() > SHOWN_CHANGES + 1 {
        let hidden = lines.split_off(SHOWN_CHANGES);
        lines.push(format!("and {} more", hidden.len()));
    }
    lines
}

/// Without the labels that `recreate` gives to the running pods.
fn template_changes(update: &Update<'_>) -> Vec<TemplateDifference> {
    let Update {
        old,
        old_spec,
        new_spec,
        ..
    } = update;
    if old_spec.immutable_differences(new_spec).is_empty() {
        return old_spec.template_differences(new_spec);
    }
    let labels = new_labels(old, update.new);
    old_spec.with_labels(&labels).template_differences(new_spec)
}

/// A StatefulSet of the release that the manifests lack.
pub(super) fn of_deleted_set(running: &Running<'_>) -> Prediction {
    let set = running.old;
    let message = "Helm deletes it with its pods: the manifests no longer have it";
    let finding = Prediction::new(Severity::Critical, Kind::StatefulsetDeleted, set, message);
    let claims = claims(set, &members(set, |_| true));
    if claims.is_empty() {
        return finding;
    }

    if set.when_deleted == ClaimPolicy::Retain {
        return finding.details([format!(
            "{} {}",
            few(&claims),
            agree(claims.len(), "is kept")
        )]);
    }
    let predicate = agree(claims.len(), "is DELETED with it (whenDeleted: Delete)");
    let retain = Command::change(&set.meta.namespace, Change::RetainWhenDeleted(set.name()));
    finding
        .details([format!("{} {predicate}", few(&claims))])
        .option("before the upgrade, keep the PVCs", retain)
}
