//! Changes the labels, selectors and endpoints by which clients find a member.

use super::LiveCluster;
use crate::cluster::RequestMode;
use crate::execute::effects::{routing, statefulset};
use crate::execute::target::SendError;
use crate::model::AddressList;
use crate::phrase::text;
use crate::plan::{EndpointTarget, ObjectRef};

impl LiveCluster<'_> {
    pub(super) async fn label(
        &self,
        pod: &ObjectRef,
        key: &str,
        from: Option<&str>,
        to: Option<&str>,
    ) -> Result<(), SendError> {
        let new = self.recreated_pod(pod).await?;
        // A new pod has only the labels of its template.
        let (pod_ref, from) = match &new {
            Some(new) => (
                ObjectRef::of(&new.meta),
                new.meta.labels.get(key).map(String::as_str),
            ),
            None => (pod.clone(), from),
        };
        let namespace = &self.plan.workload.namespace;
        routing::set_label(
            self.cluster,
            namespace,
            &pod_ref,
            key,
            from,
            to,
            RequestMode::Apply,
        )
        .await
        .map_err(SendError::from)
    }

    pub(super) async fn set_selector(
        &self,
        service: &ObjectRef,
        key: &str,
        from: &str,
        to: &str,
    ) -> Result<(), SendError> {
        let (cluster, namespace) = (self.cluster, &self.plan.workload.namespace);
        if let Some(read) = self.head_start.take_service(service)
            && routing::set_selector_as_read(cluster, namespace, &read, key, from, to).await?
        {
            return Ok(());
        }
        let mode = RequestMode::Apply;
        Ok(routing::set_selector(cluster, namespace, service, key, from, to, mode).await?)
    }

    pub(super) async fn replace_endpoint(
        &self,
        list: &AddressList,
        from: &EndpointTarget,
        to: &EndpointTarget,
    ) -> Result<(), SendError> {
        let current_from = self.current_endpoint(from).await.ok();
        let to = self.current_endpoint(to).await?;
        let from: Vec<&EndpointTarget> = std::iter::once(from).chain(&current_from).collect();
        Ok(routing::replace_endpoint(
            self.cluster,
            &self.plan.workload.namespace,
            list,
            &from,
            &to,
            RequestMode::Apply,
        )
        .await?)
    }

    /// The current address of a planned endpoint. It changes when the pod is recreated.
    async fn current_endpoint(
        &self,
        planned: &EndpointTarget,
    ) -> Result<EndpointTarget, SendError> {
        let name = &planned.pod.name;
        let no_address = || SendError::RetryLater(text!("{name} has no address yet"));
        let current = statefulset::member_pod(self.cluster, self.plan, name).await?;
        if let Some(pod) = self.successor(&planned.pod, current.as_ref()).await? {
            return EndpointTarget::of(&pod).ok_or_else(no_address);
        }

        // A journal can name any address and node beside the uid of a real pod.
        let pod = current.ok_or_else(no_address)?;
        let address = pod
            .status
            .as_ref()
            .and_then(|status| status.pod_ip.as_deref());
        Ok(EndpointTarget {
            pod: planned.pod.clone(),
            address: address.ok_or_else(no_address)?.to_owned(),
            node: pod.node().ok_or_else(no_address)?.into(),
        })
    }
}
