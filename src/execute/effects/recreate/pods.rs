//! The labels of the running pods, which no controller changes.

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::{Recreator, updated_pods};
use crate::cluster::{Api, ClusterError, Stored, template_of};
use crate::execute::effects::rollout::require_observed;
use crate::execute::effects::{StageProgress, selects};
use crate::model::{Labels, REVISION_LABEL, relabelled, split_ordinal};
use crate::phrase::text;

pub(super) fn labels_of(object: &Value) -> Labels {
    serde_json::from_value(object["metadata"]["labels"].clone()).unwrap_or_default()
}

impl Recreator<'_> {
    pub(super) fn pods(&self) -> Api<'_, Pod> {
        let pods = self.cluster.namespaced(&self.set.namespace);
        pods.with_mode(self.mode)
    }

    /// Whether a pod has the name of a member, and no controller of another name.
    pub(super) fn is_member(&self, pod: &Stored<Pod>) -> bool {
        let name = self.set.name.as_str();
        let mut controllers = pod
            .owners()
            .iter()
            .filter(|one| one.controller == Some(true));
        split_ordinal(pod.name()).is_some_and(|(set, _)| set == name)
            && pod.label(REVISION_LABEL).is_some()
            && controllers.all(|owner| owner.name == name)
    }

    pub(super) async fn members(&self) -> Result<Vec<Stored<Pod>>, ClusterError> {
        let mut pods = self.pods().list().await?;
        pods.retain(|pod| self.is_member(pod) && !pod.is_terminating());
        Ok(pods)
    }

    /// Gives a pod exactly these labels, and returns whether it had others.
    pub(super) async fn set_labels(
        &self,
        pod: &Stored<Pod>,
        labels: &Labels,
    ) -> Result<bool, ClusterError> {
        let Some(patch) = label_patch(pod.json(), labels) else {
            return Ok(false);
        };
        self.pods().patch(pod.name(), &patch).await?;
        Ok(true)
    }

    /// Whether the pod template of a StatefulSet has the planned labels.
    pub(super) fn has_new_labels(&self, set: &Stored<StatefulSet>) -> bool {
        let labels = labels_of(&set.json()["spec"]["template"]);
        let mut changes = self.change.labels.iter();
        changes.all(|(key, value)| labels.get(key) == value.as_ref())
    }

    fn new_labels(&self, object: &Value) -> Labels {
        let change = self.change;
        relabelled(&labels_of(object), &change.former_labels, &change.labels)
    }

    pub(super) async fn relabel(&self) -> Result<StageProgress, ClusterError> {
        if self.is_dry_run() {
            if let Some(pod) = self.members().await?.first() {
                self.set_labels(pod, &self.new_labels(pod.json())).await?;
            }
            return Ok(StageProgress::Done);
        }
        let set = self.current().await?;
        if !self.has_new_labels(&set) {
            return Ok(StageProgress::Done);
        }
        require_observed(&set)?;

        let is_updated = self.differs_only_in_labels(&set).await?;
        let mut has_changed = false;
        let members = self.members().await?;
        for pod in &members {
            if pod.label(REVISION_LABEL) != Some(&self.planned.revision.name) {
                continue;
            }
            let mut labels = self.new_labels(pod.json());
            if is_updated {
                labels.insert(REVISION_LABEL.to_owned(), set.update_revision().to_owned());
            }
            has_changed |= self.set_labels(pod, &labels).await?;
        }

        // With an older view of the pods, the controller would restart them after the freeze.
        let is_adopted = |pod: &Stored<Pod>| pod.is_owned_by(&set.uid().into());
        let is_counted = usize::try_from(set.pods()).is_ok_and(|pods| pods >= members.len())
            && (!is_updated || updated_pods(&set) == set.pods());
        if has_changed || !members.iter().all(is_adopted) || !is_counted {
            return Ok(StageProgress::Waiting(text!(
                "the new StatefulSet has not adopted its pods yet"
            )));
        }
        self.pass_on_revisions(&set).await?;
        Ok(StageProgress::Done)
    }

    /// Whether a relabelled pod is what the template would create. A webhook may have changed that.
    async fn differs_only_in_labels(
        &self,
        set: &Stored<StatefulSet>,
    ) -> Result<bool, ClusterError> {
        let revision = &self.planned.revision;
        let found = self
            .revisions()
            .find_same(&revision.name, &revision.uid)
            .await?;
        let new = &set.json()["spec"]["template"];
        Ok(found.and_then(|old| template_of(&old)).is_some_and(|old| {
            old["spec"] == new["spec"]
                && old["metadata"]["annotations"] == new["metadata"]["annotations"]
        }))
    }

    fn revisions(&self) -> Api<'_, ControllerRevision> {
        self.cluster.namespaced(&self.set.namespace)
    }

    /// Lets the new StatefulSet adopt the orphaned revisions, which nothing would ever delete.
    async fn pass_on_revisions(&self, set: &Stored<StatefulSet>) -> Result<(), ClusterError> {
        let selector = set.spec.as_ref().map(|spec| &spec.selector);
        let template = labels_of(&set.json()["spec"]["template"]);
        for revision in self.revisions().list().await? {
            let stem = revision.name().rsplit_once('-').map(|(stem, _)| stem);
            let mut labels = labels_of(revision.json());
            if stem != Some(set.name())
                || !revision.owners().is_empty()
                || selects(selector, &labels)
            {
                continue;
            }
            labels.extend(template.clone());
            let Some(patch) = label_patch(revision.json(), &labels) else {
                continue;
            };
            match self.revisions().patch(revision.name(), &patch).await {
                // The built-in role `edit` may only read them.
                Err(ClusterError::Forbidden { .. }) => {
                    self.cluster.warn(format!(
                        "the history of statefulset/{} lacks its earlier revisions: you may not \
                         patch controllerrevisions",
                        set.name()
                    ));
                    break;
                }
                patched => patched?,
            };
        }
        Ok(())
    }
}

/// The patch that gives an object exactly these labels; `None` if it has them.
fn label_patch(object: &Value, labels: &Labels) -> Option<Value> {
    let present = labels_of(object);
    let keys = present.keys().chain(labels.keys());
    let changes: serde_json::Map<_, _> = keys
        .filter(|key| present.get(*key) != labels.get(*key))
        .map(|key| (key.clone(), json!(labels.get(key))))
        .collect();
    let uid = &object["metadata"]["uid"];
    (!changes.is_empty()).then(|| json!({"metadata": {"uid": uid, "labels": changes}}))
}
