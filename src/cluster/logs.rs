//! Reads the log of a container.

use std::time::Duration;

use super::{Cluster, ClusterError};
use crate::model::{ContainerName, Meta, Namespace, Pod};
use crate::phrase::text;

/// The number of lines: a stack trace and a shutdown may follow the error.
const LINES: u32 = 200;

/// The limit of the response. The kubelet cuts the newest lines, which matter most, so it is far
/// above their usual size.
const MAX_BYTES: u32 = 256 << 10;

/// A kubelet that is down does not refuse the connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The kubelet returns one of these as the log of a container that the runtime has removed.
const REMOVED: [&str; 3] = [
    "unable to retrieve container logs",
    "failed to try resolving symlinks",
    "failed to open log file \"/var/log/pods/",
];

/// How often a removed log is requested. The kubelet refers to a removed container until it has
/// updated the status of the pod.
const ATTEMPTS: u32 = 3;

const RETRY_DELAY: Duration = Duration::from_secs(1);

fn removed(pod: &str) -> ClusterError {
    ClusterError::NotFound(text!("the log of {pod} was removed"))
}

impl Cluster {
    /// Reads the end of the log of a container, or of its previous instance. If a restart has just
    /// removed that log, it tries again, and then reads the other one.
    pub(crate) async fn log_tail(
        &self,
        pod: &Pod,
        container: &ContainerName,
        is_previous: bool,
    ) -> Result<String, ClusterError> {
        let namespace = &pod.meta.namespace;
        let name = &pod.meta.name;
        let wanted = format!("previous={is_previous}&tailLines={LINES}&");
        let other = format!("previous={}&tailLines={LINES}&", !is_previous);

        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            if let Some(log) = self.read_log(namespace, name, container, &wanted).await? {
                return Ok(log);
            }
        }

        // This comes last because an instance that still runs has not logged its error yet.
        match self.read_log(namespace, name, container, &other).await {
            Ok(Some(log)) if !log.is_empty() => Ok(log),
            Ok(_) | Err(_) => Err(removed(name)),
        }
    }

    /// Reads the last lines that a running container has logged since a time.
    pub(crate) async fn log_since(
        &self,
        pod: &Pod,
        container: &ContainerName,
        since: jiff::Timestamp,
    ) -> Result<String, ClusterError> {
        let Meta {
            namespace, name, ..
        } = &pod.meta;
        let since = since.strftime("%Y-%m-%dT%H:%M:%SZ");
        let query = format!("sinceTime={since}&tailLines={LINES}&");
        self.read_log(namespace, name, container, &query)
            .await?
            .ok_or_else(|| removed(name))
    }

    /// Reads the beginning of the log of a container.
    pub(crate) async fn log(
        &self,
        namespace: &Namespace,
        pod: &str,
        container: &ContainerName,
    ) -> Result<String, ClusterError> {
        self.read_log(namespace, pod, container, "")
            .await?
            .ok_or_else(|| removed(pod))
    }

    /// `None` if the log was removed.
    async fn read_log(
        &self,
        namespace: &Namespace,
        name: &str,
        container: &ContainerName,
        query: &str,
    ) -> Result<Option<String>, ClusterError> {
        let path = format!(
            "/api/v1/namespaces/{namespace}/pods/{name}/log?container={container}&\
             {query}limitBytes={MAX_BYTES}"
        );
        let response =
            tokio::time::timeout(TIMEOUT, self.get_once(&path, "*/*", "get pods/log")).await;
        let body = response
            .map_err(|_| ClusterError::TimedOut(format!("{TIMEOUT:?} for the log of {name}")))??;
        let text = String::from_utf8_lossy(&body);
        if REMOVED.iter().any(|message| text.starts_with(*message)) {
            Ok(None)
        } else {
            Ok(Some(text.into_owned()))
        }
    }
}
