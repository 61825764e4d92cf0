//! Recognises what manages a StatefulSet: an operator, Argo CD, Flux, stolon or a Helm chart.

mod charts;
mod operators;
mod prometheus;

use super::Owner;
use crate::model::{Meta, Workload};
use crate::phrase::{Text, name_or_quote};
pub use operators::{PODS_ONLY_OPERATORS, pods_only_operator_hints};
pub(crate) use prometheus::template_advice;

pub(crate) fn of(workload: &Workload) -> Option<Owner> {
    let meta = &workload.meta;
    let deployer = || gitops_owner(meta, "apps/StatefulSet").or_else(|| charts::of(meta));
    prometheus::of(meta)
        .or_else(|| operators::of(meta))
        .or_else(|| detect_stolon(workload, deployer()))
}

/// Argo CD or Flux, if they manage an object and revert changes of it. `kind` as in Argo CD's
/// tracking ID: `apps/StatefulSet`, `/Service`.
pub(crate) fn gitops_owner(meta: &Meta, kind: &str) -> Option<Owner> {
    argo_cd(meta, kind).or_else(|| flux(meta))
}

fn argo_cd(meta: &Meta, kind: &str) -> Option<Owner> {
    let label = "argocd.argoproj.io/instance";
    let annotation = "argocd.argoproj.io/tracking-id";
    let by_label = meta
        .labels
        .get(label)
        .map(|name| (name.as_str(), format!("label {label}={name}")));
    let (name, by) = by_label.or_else(|| {
        // The ID is APPLICATION:GROUP/KIND:NAMESPACE/NAME. Controllers copy it to objects that they
        // derive from this one.
        let id = meta.annotations.get(annotation)?;
        let (application, object) = id.split_once(':')?;
        let own = object
            .strip_prefix(kind)
            .is_some_and(|rest| rest.starts_with(':'));
        own.then(|| (application, format!("annotation {annotation}")))
    })?;
    let instead = Some(format!("the source of application {}", name_or_quote(name)));
    Some(Owner {
        title: "Argo CD".to_owned(),
        by,
        instead,
        reverts: true,
        is_gitops: true,
        ..Owner::default()
    })
}

fn flux(meta: &Meta) -> Option<Owner> {
    let owner = |prefix: &str, resource: &str| {
        let key = format!("{prefix}.toolkit.fluxcd.io/name");
        let name = meta.labels.get(&key)?;
        Some(Owner {
            title: "Flux".to_owned(),
            by: format!("label {key}={name}"),
            instead: Some(format!("the source of {resource}/{name}")),
            reverts: true,
            is_gitops: true,
            ..Owner::default()
        })
    };
    owner("kustomize", "kustomization").or_else(|| owner("helm", "helmrelease"))
}

/// Stolon's sentinel chooses the primary, but does not manage the StatefulSet.
fn detect_stolon(workload: &Workload, deployer: Option<Owner>) -> Option<Owner> {
    let (key, value) = ("component", "stolon-keeper");
    let mut labels = [&workload.meta.labels, &workload.template.labels].into_iter();
    if !labels.any(|labels| labels.get(key).is_some_and(|found| found == value)) {
        return deployer;
    }
    let switch = Some(Text::from(
        "run `stolonctl failkeeper KEEPER` to promote another keeper",
    ));
    Some(match deployer {
        Some(owner) => Owner {
            title: format!("stolon, deployed by {}", owner.title),
            switch,
            ..owner
        },
        None => Owner {
            title: "stolon".to_owned(),
            by: format!("label {key}={value}"),
            switch,
            ..Owner::default()
        },
    })
}
