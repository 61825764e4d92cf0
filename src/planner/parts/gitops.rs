//! Changes that Argo CD, Flux or Helm would revert, because their source still has the old value.

use crate::analyze::gitops_owner;
use crate::model::{Code, Finding, Objection, Rule, Service};
use crate::phrase::{Text, text};
use crate::planner::Situation;

/// Notes on controllers that may revert a change of the replicas: Argo CD, Flux, Helm and
/// autoscalers.
pub(crate) fn revert_notes(situation: &Situation<'_>, to: u32) -> Vec<Text> {
    let owner = situation
        .database
        .head
        .owner
        .as_ref()
        .filter(|owner| owner.is_gitops);
    let owner = owner.map(|owner| {
        let source = owner.instead.as_deref().unwrap_or("its source");
        let when = if owner.reverts {
            ""
        } else {
            " with the next upgrade"
        };
        // An earlier run may have left the StatefulSet with another number than its source has.
        text!(
            "{} reverts this{when}, unless {source} has the value {to}",
            owner.title
        )
    });
    let scalers = situation
        .database
        .findings
        .iter()
        .filter(|finding| finding.code == Code::AutoscalerPresent);
    owner
        .into_iter()
        .chain(scalers.map(Finding::message).map(Text::from))
        .collect()
}

/// The note on a rollout freeze that outlasts its command. This program stays the field manager of
/// the update strategy meanwhile, so that a server-side apply cannot restart the primary.
pub fn rollout_freeze_note(situation: &Situation<'_>) -> Option<Text> {
    let owner = situation.database.head.owner.as_ref()?;
    if !owner.is_gitops || owner.reverts {
        return None;
    }
    Some(
        "until then, an upgrade of a chart that sets RollingUpdate fails (Helm 4), or ends the \
         freeze (Helm 3)"
            .into(),
    )
}

/// What Helm does with a selector that differs from its chart. Helm 4 applies on the server, where
/// this program then owns the field.
/// <https://kubernetes.io/docs/reference/using-api/server-side-apply/#conflicts>
pub(crate) const HELM_UPGRADE: &str =
    "the next `helm upgrade` fails halfway (Helm 4), or sends writes to a replica (Helm 3)";

/// The Helm release that a Service belongs to.
pub(crate) fn helm_release(service: &Service) -> Option<&String> {
    service
        .meta
        .annotations
        .get(crate::model::RELEASE_ANNOTATION)
}

/// Refuses a switchover that makes a Service differ from its chart. A failover cannot wait for the
/// chart.
pub(crate) fn check_helm(service: &Service) -> Option<Objection> {
    let reason = format!(
        "service/{} belongs to the Helm release {}",
        service.meta.name,
        helm_release(service)?
    );
    let rule = format!("with another selector than in the chart, {HELM_UPGRADE}");
    let objection = Rule::Gitops.permanent(reason).requirement(rule);
    Some(
        objection
            .fix("select the new primary in the chart, or switch back, before the next upgrade"),
    )
}

/// Refuses to change a Service that Argo CD or Flux would revert: clients would be sent to the old
/// primary again.
pub(crate) fn check_service_owner(service: &Service) -> Option<Objection> {
    let owner = gitops_owner(&service.meta, "/Service")?;
    let reason = format!(
        "service/{} is managed by {} ({})",
        service.meta.name, owner.title, owner.by
    );
    let objection = Rule::Gitops
        .permanent(reason)
        .requirement("a reverted Service would send clients to the old primary");
    let source = owner.instead.unwrap_or_else(|| "its source".to_owned());
    Some(objection.fix(format!(
        "set the new primary in {source} at the same time, or suspend its synchronization"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_managed_by_gitops_is_not_changed() {
        let mut service = Service::default();
        "db-rw".clone_into(&mut service.meta.name);
        let message_and_hint = |service: &Service| {
            check_service_owner(service)
                .map(|objection| (objection.reason, objection.fix.unwrap_or_default()))
        };
        assert_eq!(message_and_hint(&service), None);
        let id = "argocd.argoproj.io/tracking-id";
        // Copied from the annotations of another object.
        service.meta.annotations.insert(
            id.to_owned(),
            "shop:example.com/Database:shop/db".to_owned(),
        );
        assert_eq!(message_and_hint(&service), None);
        service
            .meta
            .annotations
            .insert(id.to_owned(), "shop:/Service:shop/db-rw".to_owned());
        let (measured, hint) = message_and_hint(&service).unwrap();
        assert_eq!(
            measured,
            format!("service/db-rw is managed by Argo CD (annotation {id})")
        );
        assert_eq!(
            hint,
            "set the new primary in the source of application shop at the same time, or suspend \
             its synchronization"
        );
    }
}
