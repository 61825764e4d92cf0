//! The revisions of a StatefulSet.

use k8s_openapi::api::apps::v1::ControllerRevision;
use serde_json::Value;

use super::{Cluster, ClusterError, Stored};
use crate::model::{Namespace, Revision, Uid};

impl Cluster {
    pub(crate) async fn revisions(
        &self,
        namespace: &Namespace,
        set: &Uid,
    ) -> Result<Vec<Revision>, ClusterError> {
        let all = self
            .namespaced::<ControllerRevision>(namespace)
            .list()
            .await?;
        let read = |stored: &Stored<ControllerRevision>| {
            Some(Revision {
                name: stored.name().to_owned(),
                number: stored.revision.try_into().ok()?,
                created: stored.metadata.creation_timestamp.as_ref().map(|at| at.0),
                template: template_of(stored)?,
            })
        };
        Ok(all
            .iter()
            .filter(|stored| stored.is_owned_by(set))
            .filter_map(read)
            .collect())
    }
}

/// The pod template in a `ControllerRevision`.
pub(crate) fn template_of(revision: &ControllerRevision) -> Option<Value> {
    let mut template = revision.data.as_ref()?.0["spec"]["template"]
        .as_object()?
        .clone();
    template.remove("$patch");
    Some(template.into())
}
