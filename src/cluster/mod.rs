//! The client of the API server: connect, list, change, run commands in containers. It knows no
//! plan, and no other module uses the client library.
#![expect(clippy::disallowed_types, reason = "this module wraps the client")]

mod api;
mod connect;
mod credentials;
mod error;
mod exec;
mod kubeconfig;
mod kuberc;
mod list;
mod logs;
mod ownership;
mod pending;
mod proxy;
mod retry;
mod revisions;
mod standalone;
mod stopwatch;
mod stored;
mod usage;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, header};
use http_body_util::BodyExt;
use kube::Client;
use kube::client::Body;
use tokio::time::Instant;

pub use api::RequestMode;
pub(crate) use api::{Api, Confined, MANAGER};
pub use connect::{ConnectArgs, Prompts, parse_duration};
pub use error::{Cause, ClusterError};
pub(crate) use exec::ExecRequest;
pub(crate) use exec::{Standby, StandbyShells};
pub use kubeconfig::KubeconfigEntry;
pub(crate) use list::Filter;
pub use list::Scope;
pub(crate) use ownership::{NamedBy, NodeChange, Ownership, USED_ON_ANNOTATION};
pub(crate) use revisions::template_of;
pub(crate) use stopwatch::Stopwatch;
pub(crate) use stored::{Pv, Pvc, Stored, elements};

use crate::wire;

/// The preferred format of responses, with a fallback.
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf, application/json;q=0.5";

/// For API servers without protobuf, and for objects that are saved or changed.
const JSON: &str = "application/json";

/// For names only: neither specification nor status is sent.
const METADATA: &str =
    "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io, application/json;q=0.5";

/// The pauses before a failed read is retried; after these, it is reported.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(1)];

/// How often a read is repeated if the server says when to. As in kubectl.
const MAX_DEFERRALS: usize = 10;

/// A connection to a cluster.
pub struct Cluster {
    client: RefCell<Client>,
    /// The flags with which the credentials are loaded again.
    reconnect: Option<Box<ConnectArgs>>,
    token_expiry: Cell<Option<jiff::Timestamp>>,
    renewal: retry::Renewal,
    /// No request is sent before this time, which the server has asked for.
    not_before: Cell<Option<Instant>>,
    errors: retry::RecentErrors,
    server: String,
    context: Option<String>,
    namespace: String,
    timeout: Option<Duration>,
    traffic: Cell<Traffic>,
    pending: pending::PendingRequests,
    idle_shells: exec::IdleShells,
    pub(crate) timeouts: exec::RecentTimeouts,
    passwords: exec::SharedPasswords,
    used_nodes: ownership::UsedNodes,
    former_nodes: ownership::FormerNodes,
    warnings: RefCell<Vec<String>>,
    has_route_lasted: Cell<bool>,
}

/// The requests so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Requests sent.
    pub requests: u32,
    /// Bytes of the responses, after decompression.
    pub bytes: u64,
}

impl Cluster {
    /// Connects as specified by the flags and the kubeconfig.
    ///
    /// # Errors
    /// If there is no usable cluster or no credentials. No request is sent yet.
    pub async fn connect(args: &ConnectArgs) -> Result<Self, ClusterError> {
        let connection = connect::connect(args).await?;
        // The current context may change during a run.
        let reconnect = ConnectArgs {
            context: connection.context.clone().or(args.context.clone()),
            ..args.clone()
        };
        let timeout = args.request_timeout;
        Ok(Self {
            reconnect: Some(Box::new(reconnect)),
            token_expiry: Cell::new(connection.token_expiry),
            renewal: retry::Renewal::new(connection.renewal, args.prompts),
            server: connection.server,
            context: connection.context,
            timeout: (!timeout.is_zero()).then_some(timeout),
            ..Self::from_client(connection.client, &connection.namespace, timeout)
        })
    }

    /// Names the cluster in a question: "context prod", or else the address of its server.
    pub fn display(&self) -> String {
        self.context.as_ref().map_or_else(
            || format!("server {}", self.server),
            |name| format!("context {name}"),
        )
    }

    /// Wraps a client, which cannot connect again.
    pub fn from_client(client: Client, namespace: &str, timeout: Duration) -> Self {
        Self {
            client: RefCell::new(client),
            reconnect: None,
            token_expiry: Cell::default(),
            renewal: retry::Renewal::default(),
            not_before: Cell::default(),
            errors: retry::RecentErrors::default(),
            server: "test".to_owned(),
            context: None,
            namespace: namespace.to_owned(),
            timeout: Some(timeout),
            traffic: Cell::default(),
            pending: pending::PendingRequests::default(),
            used_nodes: ownership::UsedNodes::default(),
            former_nodes: ownership::FormerNodes::default(),
            warnings: RefCell::default(),
            has_route_lasted: Cell::default(),
            idle_shells: exec::IdleShells::default(),
            timeouts: exec::RecentTimeouts::default(),
            passwords: exec::SharedPasswords::default(),
        }
    }

    /// Records a warning of an effect, a script or a helper pod. It is shown when the run ends.
    pub(crate) fn warn(&self, warning: String) {
        let mut warnings = self.warnings.borrow_mut();
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    pub(crate) fn take_warnings(&self) -> Vec<String> {
        self.warnings.take()
    }

    /// Records that an early route has lasted until its pod was ready. A process that has not seen
    /// this must assume a second pause.
    pub(crate) fn note_route_lasted(&self) {
        self.has_route_lasted.set(true);
    }

    pub(crate) fn take_route_lasted(&self) -> bool {
        self.has_route_lasted.take()
    }

    /// The client, once it may send a request with valid credentials.
    async fn client(&self) -> Client {
        if let Some(time) = self.not_before.get().filter(|time| *time > Instant::now()) {
            tokio::time::sleep_until(time).await;
        }
        if self.renewal.is_due() {
            Box::pin(self.renew_credentials()).await;
        }
        self.client.borrow().clone()
    }

    /// When the token expires, if nothing renews it and it has that information.
    pub fn token_expiry(&self) -> Option<jiff::Timestamp> {
        self.token_expiry.get()
    }

    /// The namespace of the kubeconfig context.
    pub fn default_namespace(&self) -> &str {
        &self.namespace
    }

    /// The address of the API server.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// The error for a response that is not from a Kubernetes API server.
    fn unexpected_response(&self, action: &str, why: impl std::fmt::Display) -> ClusterError {
        ClusterError::Malformed(format!(
            "the server at {} returned no valid response for \"{action}\": {why}",
            self.server
        ))
    }

    /// The requests so far.
    pub fn traffic(&self) -> Traffic {
        self.traffic.get()
    }

    /// Reads a path, and retries after a moment if the server is busy.
    async fn get(
        &self,
        path: &str,
        accept: &'static str,
        action: &str,
    ) -> Result<Bytes, ClusterError> {
        let (mut pauses, mut deferrals) = (RETRY_PAUSES.into_iter(), 0);
        loop {
            let error = match self.get_once(path, accept, action).await {
                Err(error) if error.is_transient() => error,
                done => return done,
            };
            let is_deferred = self.not_before.get() > Some(Instant::now());
            if is_deferred && deferrals < MAX_DEFERRALS {
                deferrals += 1;
            } else if !is_deferred && let Some(pause) = pauses.next() {
                tokio::time::sleep(pause).await;
            } else {
                return Err(error);
            }
        }
    }

    async fn get_once(
        &self,
        path: &str,
        accept: &'static str,
        action: &str,
    ) -> Result<Bytes, ClusterError> {
        let mut request = Request::get(path)
            .body(Body::empty())
            .map_err(|error| ClusterError::Malformed(format!("{action}: invalid path: {error}")))?;
        request
            .headers_mut()
            .insert(header::ACCEPT, HeaderValue::from_static(accept));
        self.send(request, action).await
    }

    /// Sends one request within the timeout, and counts it.
    async fn send(&self, request: Request<Body>, action: &str) -> Result<Bytes, ClusterError> {
        let _pending = self
            .pending
            .register(format!("the server at {}", self.server));
        // The query may have a continue token, so the log has only the path.
        let (method, path, started) = (
            request.method().clone(),
            request.uri().path().to_owned(),
            Instant::now(),
        );
        let client = self.client().await;
        let exchange = async {
            let response = client
                .send(request)
                .await
                .map_err(|error| ClusterError::from_client(&error, &self.server))?;
            let code = response.status();
            // That of an eviction is about a PDB, and not about the server.
            if !code.is_success() && !path.ends_with("/eviction") {
                self.defer_requests(response.headers());
            }
            let body = response.into_body().collect().await.map_err(|error| {
                ClusterError::Unreachable {
                    server: self.server.clone(),
                    why: format!("incomplete response: {}", error::root_cause(&error)),
                }
            })?;
            Ok((code, body.to_bytes()))
        };
        let response = self.with_timeout(exchange).await;
        let status = response.as_ref().map_or("none", |(code, _)| code.as_str());
        tracing::debug!(%status, ms = started.elapsed().as_millis(), "{method} {path}");
        let (code, body) = response.inspect_err(|error| self.errors.note(Some(error)))?;
        let before = self.traffic.get();
        self.traffic.set(Traffic {
            requests: before.requests + 1,
            bytes: before.bytes + body.len() as u64,
        });
        if code.is_success() {
            self.errors.note(None);
            return Ok(body);
        }
        let error =
            ClusterError::from_response(code, wire::read_status(&body), action, &self.server);
        self.errors.note(Some(&error));
        Err(error)
    }

    /// Obeys `Retry-After`, unless that exceeds the time that the user is willing to wait.
    fn defer_requests(&self, headers: &http::HeaderMap) {
        let value = headers.get(header::RETRY_AFTER);
        let seconds = value.and_then(|value| value.to_str().ok()?.parse::<u16>().ok());
        let delay = seconds.map(|seconds| Duration::from_secs(seconds.into()));
        if let Some(delay) = delay.filter(|delay| self.timeout.is_none_or(|own| *delay <= own)) {
            let time = Some(Instant::now() + delay);
            self.not_before.set(self.not_before.get().max(time));
        }
    }

    async fn with_timeout<T>(
        &self,
        exchange: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<T, ClusterError> {
        match self.timeout {
            None => exchange.await,
            Some(timeout) => tokio::time::timeout(timeout, exchange)
                .await
                .unwrap_or_else(|_| {
                    Err(ClusterError::TimedOut(format!(
                        "{timeout:?} from {} (--request-timeout)",
                        self.server
                    )))
                }),
        }
    }
}
