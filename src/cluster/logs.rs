//! Reads the log of a container.

use std::time::Duration;

use super::{Cluster, ClusterError};
use crate::model::{ContainerName, Namespace, Pod};
use crate::phrase::text;

/// The number of lines: a stack trace and a shutdown may follow the error.
const LINES: u32 = 200;

/// The limit of the response. The kubelet cuts the newest lines, which matter most, so it is far
/// above their usual size.
const MAX_BYTES: u32 = 256 << 10;

/// A kubelet that is down does not refuse the connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The kubelet returns this as the log of a container that the runtime has removed.
const REMOVED: &str = "unable to retrieve container logs";

impl Cluster {
    /// Reads the end of the log of a container, or of its previous instance.
    pub(crate) async fn log_tail(
        &self,
        pod: &Pod,
        container: &ContainerName,
        is_previous: bool,
    ) -> Result<String, ClusterError> {
        let query = format!("previous={is_previous}&tailLines={LINES}&");
        self.read_log(&pod.meta.namespace, &pod.meta.name, container, &query)
            .await
    }

    /// Reads the beginning of the log of a container.
    pub(crate) async fn log(
        &self,
        namespace: &Namespace,
        pod: &str,
        container: &ContainerName,
    ) -> Result<String, ClusterError> {
        self.read_log(namespace, pod, container, "").await
    }

    async fn read_log(
        &self,
        namespace: &Namespace,
        name: &str,
        container: &ContainerName,
        query: &str,
    ) -> Result<String, ClusterError> {
        let path = format!(
            "/api/v1/namespaces/{namespace}/pods/{name}/log?container={container}&\
             {query}limitBytes={MAX_BYTES}"
        );
        let response =
            tokio::time::timeout(TIMEOUT, self.get_once(&path, "*/*", "get pods/log")).await;
        let body = response
            .map_err(|_| ClusterError::TimedOut(format!("{TIMEOUT:?} for the log of {name}")))??;
        let text = String::from_utf8_lossy(&body);
        if text.starts_with(REMOVED) {
            Err(ClusterError::NotFound(text!(
                "the log of {name} was removed"
            )))
        } else {
            Ok(text.into_owned())
        }
    }
}
