//! Whether the Services keep the primary. A Service changes at once, and a pod only when it is
//! replaced: after a rejected update, never.

use super::{Kind, Prediction, Running};
use crate::analyze::facts::route::gives_names;
use crate::model::{
    Labels, Manifests, Pod, Request, Service, Severity, Snapshot, Subject, Workload, label_changes,
    relabelled,
};
use crate::phrase::few;

/// Whether a Service of the manifests selects the pods of a StatefulSet only once they have the
/// labels of its new template.
pub fn needs_new_labels(manifests: &Manifests, old: &Workload, new: &Workload) -> bool {
    let (before, after) = (&old.template.labels, &new.template.labels);
    let is_waiting = |service: &Service| {
        // The other labels are those of single pods, such as a name or a role.
        let mut wanted = service.selector.clone();
        wanted.retain(|key, _| after.contains_key(key));
        let is_in = |labels: &Labels| {
            wanted
                .iter()
                .all(|(key, value)| labels.get(key) == Some(value))
        };
        is_in(after) && !is_in(before)
    };
    manifests.objects.services.iter().any(is_waiting)
}

/// The Services whose present selectors would miss the pods of the new template.
pub fn lost_by_rollback(snapshot: &Snapshot, old: &Workload, new: &Workload) -> Vec<String> {
    let pods = snapshot.pods_of(&[old]);
    let is_lost = |service: &&Service| {
        pods.iter()
            .any(|pod| service.selects(pod) && !service.selects_labels(&next_labels(old, new, pod)))
    };
    let lost = snapshot.services.iter().filter(is_lost);
    lost.map(|service| service.meta.name.clone()).collect()
}

/// `new` is the next version of the StatefulSet, or the StatefulSet itself.
pub(super) fn predict(running: &Running<'_>, new: &Workload) -> Vec<Prediction> {
    let services = running.near.services.iter();
    services
        .filter_map(|service| predict_one(running, new, service))
        .collect()
}

fn predict_one(running: &Running<'_>, new: &Workload, service: &Service) -> Option<Prediction> {
    let name = &service.meta.name;
    let finding = |kind, message: String| {
        Prediction::new(
            Severity::Critical,
            kind,
            Subject::Service(name.clone()),
            message,
        )
    };
    let needed = needed_pods(running, service);
    // It may wait for pods with the labels of the new template.
    let may_wait = |(key, value)| new.template.labels.get(key) == Some(value);
    if needed.is_empty() && !service.selector.iter().any(may_wait) {
        return None;
    }
    let manifest = running.input.manifests.service(name);
    let next = manifest.unwrap_or(service);
    let is_selected_later = |pod: &&Pod| next.selects_labels(&next_labels(running.old, new, pod));

    if needed.is_empty() {
        let is_waiting = running
            .input
            .snapshot
            .pods
            .iter()
            .all(|pod| !service.selects(pod))
            && next.selector == service.selector
            && running.pods.iter().any(is_selected_later);
        let message = format!("service/{name} selects no pod NOW: it has the new selector already");
        return is_waiting.then(|| {
            finding(Kind::ServiceLosesPrimary, message)
                .option("give the running pods the new labels", running.recreate())
        });
    }

    let names: Vec<_> = needed.iter().map(|pod| pod.name()).collect();
    let has_primary = running.is_primary(&names[0]);
    let whom = if has_primary {
        format!("the primary, {}", few(&names))
    } else {
        few(&names)
    };
    if manifest.is_none() && running.releases.own(&service.meta) {
        // The finding about `serviceName` has the governing Service.
        let message = format!("Helm deletes service/{name}, which leads to {whom}");
        return (!gives_names(service, running.old)).then(|| {
            finding(Kind::ServiceLosesPrimary, message)
                .option("move its clients to another Service first", None)
        });
    }
    // Something else than Kubernetes then chooses its pods.
    if next.selector.is_empty() {
        return None;
    }

    let keeps = |is_selected: &dyn Fn(&&Pod) -> bool| {
        if has_primary {
            needed.iter().all(is_selected)
        } else {
            needed.iter().any(is_selected)
        }
    };
    if !keeps(&is_selected_later) {
        let finding = finding(
            Kind::ServiceLosesPrimary,
            format!("service/{name} loses {whom}"),
        )
        .details(missing_label(
            next,
            &next_labels(running.old, new, needed[0]),
        ));
        return Some(with_way_to_keep(running, finding, next));
    }
    if keeps(&|pod| next.selects(pod)) {
        return None;
    }
    let message = format!("service/{name} loses {whom} at once, even if the upgrade fails");
    Some(
        finding(Kind::ServiceLosesPrimary, message)
            .details(missing_label(next, &needed[0].meta.labels))
            .option(
                "first give the running pods the new labels",
                running.recreate(),
            ),
    )
}

/// The pods of this StatefulSet that the clients of a Service depend on: its primaries, or else all
/// that it selects.
fn needed_pods<'a>(running: &Running<'a>, service: &Service) -> Vec<&'a Pod> {
    let selected = running
        .pods
        .iter()
        .copied()
        .filter(|pod| service.selects(pod));
    let (primaries, others): (Vec<_>, Vec<_>) =
        selected.partition(|pod| running.is_primary(&pod.name()));
    if primaries.is_empty() {
        others
    } else {
        primaries
    }
}

/// The labels of the pod that replaces this one.
pub(super) fn next_labels(old: &Workload, new: &Workload, pod: &Pod) -> Labels {
    let mut changes = label_changes(old, new);
    let removed = old.template.labels.keys();
    let removed = removed.filter(|key| !new.template.labels.contains_key(*key));
    changes.extend(removed.map(|key| (key.clone(), None)));
    relabelled(&pod.meta.labels, &old.template.labels, &changes)
}

fn missing_label(service: &Service, labels: &Labels) -> Option<String> {
    let mut selector = service.selector.iter();
    let (key, value) = selector.find(|(key, value)| labels.get(*key) != Some(value))?;
    Some(format!("its selector needs the label {key}={value}"))
}

/// A chart may select the member that was the primary before a switchover.
fn with_way_to_keep(running: &Running<'_>, finding: Prediction, next: &Service) -> Prediction {
    let finding = finding.option("correct its selector", None);
    let selected: Vec<_> = running
        .pods
        .iter()
        .filter(|pod| next.selects(pod))
        .collect();
    let [only] = selected[..] else {
        return finding;
    };
    if !running.engine.can_switch_over() || running.is_primary(&only.name()) {
        return finding;
    }
    let request = Request::Promote {
        database: running.old.database_name().into(),
        to: Some(only.name()),
    };
    let action = format!("or make {} the primary before the upgrade", only.meta.name);
    finding.option(action, running.plugin(request))
}
