//! The fake API server of a scene, on its own port.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, UPGRADE,
};
use hyper::{Method, Request, Response, StatusCode, service::service_fn};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::clock::{self, Clock};
use super::cluster::{ApiError, Cluster};
use super::discovery;
use super::distance::{Distance, travel};
use super::exec::{
    Answer, Call, PROTOCOL, prints, respond, restore_command, stand_by, unreachable,
};
use super::fault::{FaultResponse, Interference, KillCondition, PlannedFault};
use super::request::{ApiRequest, Permission, Target};
use super::tls::{HANDSHAKE, TLS};
use super::wire::Wire;

type Exec = Box<dyn FnMut(&mut Cluster, &Call) -> Option<Answer> + Send>;

/// The state of the fake API server.
pub(crate) struct ServerState {
    pub(crate) cluster: Cluster,
    pub(crate) exec: Exec,
    /// The results of `exec` since the start of the latest `Scene::run`.
    pub(crate) answers: Vec<(Call, Answer)>,
    /// Permissions that the user does not have: `create configmaps`.
    pub(crate) forbidden: BTreeSet<String>,
    /// The requests that an admission webhook denies.
    pub(crate) denies: Option<fn(&ApiRequest) -> bool>,
    /// All requests so far.
    pub(crate) requests: Vec<ApiRequest>,
    /// The permissions that these requests required, and those that the program checked.
    pub(crate) permissions: BTreeSet<Permission>,
    /// Unexpected requests and commands. They fail the test.
    pub(crate) unexpected: Vec<String>,
    pub(crate) fault: Option<PlannedFault>,
    pub(crate) kill_when: Option<KillCondition>,
    pub(crate) interference: Option<Interference>,
    /// Whether requests wait.
    pub(crate) is_frozen: bool,
    /// How long each command in these pods takes.
    pub(crate) slow_pods: BTreeMap<String, Duration>,
    /// When each command in a slow pod has begun.
    pub(crate) slow_commands: Vec<(String, Timestamp)>,
    /// Set if round trips are counted. Shells then repeat their probes, as real ones do.
    pub(crate) distance: Option<Distance>,
    /// The only token that is accepted, if one is required.
    pub(crate) token: Option<String>,
    pub(crate) clock: Clock,
    /// The listener and the connections, which an outage ends.
    pub(crate) tasks: JoinSet<()>,
}

/// A running server. It stops when this is dropped.
pub(crate) struct Server {
    pub(crate) port: u16,
    pub(crate) state: Arc<Mutex<ServerState>>,
    /// Its event loop, which also serves the clock, and continues during an outage.
    pub(crate) runtime: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Starts the server on a free port.
    pub(crate) fn start(state: &Arc<Mutex<ServerState>>) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            // The clock relies on a task that yields continuing only after all others.
            .event_interval(u32::MAX)
            .build()
            .unwrap();
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::spawn(move || _ = runtime.block_on(stopped));
        let mut server = Self {
            port: 0,
            state: Arc::clone(state),
            runtime: handle,
            stop: Some(stop),
            thread: Some(thread),
        };
        server.port = server.listen();
        server
    }

    /// Accepts connections, and returns the port.
    pub(crate) fn listen(&self) -> u16 {
        let listener = TcpListener::bind(("127.0.0.1", self.port)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let serving = serve(listener, Arc::clone(&self.state));
        let tasks = &mut self.state.lock().unwrap().tasks;
        tasks.spawn_on(serving, &self.runtime);
        port
    }

    /// Closes all connections, and refuses new ones.
    pub(crate) fn close(&self) {
        let state = Arc::clone(&self.state);
        // On the thread of the server, so that no connection begins in between.
        let closing = self.runtime.spawn(async move {
            let mut tasks = std::mem::take(&mut state.lock().unwrap().tasks);
            tasks.shutdown().await;
        });
        self.runtime.block_on(closing).unwrap();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // A panic of the server has failed the test already.
            let _ = thread.join();
        }
    }
}

/// Starts a task that an outage ends.
fn spawn<T>(state: &Mutex<ServerState>, task: impl Future<Output = T> + Send + 'static) {
    let tasks = &mut state.lock().unwrap().tasks;
    tasks.spawn(async move { _ = task.await });
}

async fn serve(listener: TcpListener, state: Arc<Mutex<ServerState>>) {
    let listener = tokio::net::TcpListener::from_std(listener).unwrap();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let wire = Wire::new(stream, Arc::clone(&state));
        spawn(&state, serve_http_or_https(wire, Arc::clone(&state)));
    }
}

async fn serve_http_or_https(wire: Wire, state: Arc<Mutex<ServerState>>) {
    if wire.peek().await.ok() != Some(HANDSHAKE) {
        return serve_connection(wire, state).await;
    }
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::clone(&TLS.server));
    if let Ok(stream) = acceptor.accept(wire).await {
        serve_connection(stream, state).await;
    }
}

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    state: Arc<Mutex<ServerState>>,
) {
    let service = service_fn(move |request| answer(Arc::clone(&state), request));
    let connection =
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    // The program may have been killed.
    _ = connection.with_upgrades().await;
}

async fn answer(
    state: Arc<Mutex<ServerState>>,
    mut request: Request<Incoming>,
) -> io::Result<Response<Full<Bytes>>> {
    let upgrade = request
        .headers()
        .contains_key(UPGRADE)
        .then(|| hyper::upgrade::on(&mut request));
    let key = request
        .headers()
        .get(SEC_WEBSOCKET_KEY)
        .map(|key| derive_accept_key(key.as_bytes()));
    let (parts, body) = request.into_parts();
    let body = body
        .collect()
        .await
        .map_or_default(http_body_util::Collected::to_bytes);
    let request = ApiRequest::new(&parts, &body);
    clock::until(&state, |state| !state.is_frozen).await;
    if !request.is_dry_run() {
        travel(&state, format!("{} {}", request.method, request.path)).await;
    }
    if let Some(pod) = request.path.strip_suffix("/exec") {
        let pod = pod.rsplit('/').next().unwrap_or_default();
        let delay = state.lock().unwrap().slow_pods.get(pod).copied();
        if let Some(delay) = delay {
            let command = (pod.to_owned(), state.lock().unwrap().cluster.now);
            state.lock().unwrap().slow_commands.push(command);
            clock::sleep(&state, delay).await;
        }
    }
    let token = state.lock().unwrap().token.clone();
    if let Some(token) = token
        && parts
            .headers
            .get(AUTHORIZATION)
            .is_none_or(|sent| !sent.as_bytes().ends_with(token.as_bytes()))
    {
        return Ok(reply(
            &ApiError::new(401, "Unauthorized", "Unauthorized").into(),
        ));
    }
    let fault = state.lock().unwrap().inject_fault(&request);
    match fault {
        None => {}
        Some(FaultResponse::Response(response)) => return Ok(reply(&response)),
        Some(FaultResponse::Disconnect) => return Err(io::ErrorKind::ConnectionReset.into()),
        Some(FaultResponse::Hang) => std::future::pending::<()>().await,
    }
    let result = state.lock().unwrap().answer(&request);
    let Some(result) = result else {
        state.lock().unwrap().unexpected.push(request.to_string());
        let message = format!("unexpected request: {request}");
        return Ok(reply(&ApiError::new(501, "NotImplemented", message).into()));
    };
    if let (Ok(_), Some(upgrade), Some(key)) = (&result, upgrade, key) {
        let has_stdin = request.parameter("stdin") == Some("true");
        let started_in = state.lock().unwrap().pod_uid(&request);
        let repeats = state.lock().unwrap().distance.is_some();
        let mut words = request.parameters("command").into_iter();
        let delimiter = words.find(|word| repeats && word.starts_with("end-"));
        let standby = match request.parameters("command").as_slice() {
            [.., word, count, _] if word.starts_with("standby-") => {
                Some((word.clone(), count.parse().expect("the number of scripts")))
            }
            _ => None,
        };
        let shared = Arc::clone(&state);
        let run = move |stdin: String| {
            let (state, request) = (Arc::clone(&shared), request.clone());
            let started_in = started_in.clone();
            async move {
                travel(&state, stdin.clone()).await;
                // A shell may wait for its script, and ends with its pod.
                if state.lock().unwrap().pod_uid(&request) != started_in {
                    return Some(unreachable("container not found"));
                }
                let answer = state.lock().unwrap().run(&request, stdin);
                let time = std::mem::take(&mut state.lock().unwrap().cluster.command_time);
                clock::sleep(&state, time).await;
                answer
            }
        };
        if let Some((delimiter, count)) = standby {
            spawn(&state, stand_by(upgrade, delimiter, count, run));
        } else {
            spawn(&state, respond(upgrade, has_stdin, delimiter, run));
        }
        return Ok(switching_protocols(&key));
    }
    Ok(reply(&result.into()))
}

fn switching_protocols(key: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(PROTOCOL));
    headers.insert(SEC_WEBSOCKET_ACCEPT, HeaderValue::from_str(key).unwrap());
    response
}

/// A status code and a body.
pub(crate) struct Reply(pub(crate) u16, pub(crate) Value);

impl From<Result<Value, ApiError>> for Reply {
    fn from(result: Result<Value, ApiError>) -> Self {
        match result {
            Ok(object) => Self(200, object),
            Err(refused) => refused.into(),
        }
    }
}

impl From<ApiError> for Reply {
    fn from(
        ApiError {
            code,
            reason,
            message,
        }: ApiError,
    ) -> Self {
        let status = json!({
            "kind": "Status",
            "apiVersion": "v1",
            "status": "Failure",
            "code": code,
            "reason": reason,
            "message": message,
        });
        Self(code, status)
    }
}

/// Builds the response; plain text is a string.
fn reply(Reply(code, body): &Reply) -> Response<Full<Bytes>> {
    let (content_type, text) = if let Some(text) = body.as_str() {
        ("text/plain", text.to_owned())
    } else if body["kind"] == discovery::KIND {
        (discovery::content_type(body), body.to_string())
    } else {
        ("application/json", body.to_string())
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = StatusCode::from_u16(*code).unwrap();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

impl ServerState {
    /// Returns the response to a request; `None` if the request is not supported.
    pub(crate) fn answer(&mut self, request: &ApiRequest) -> Option<Result<Value, ApiError>> {
        self.requests.push(request.clone());
        self.cluster.reconcile();
        self.cluster.write();
        match request.path.as_str() {
            "/apis/authentication.k8s.io/v1/selfsubjectreviews" => {
                return Some(Ok(json!({"status": {"userInfo": {"username": "alice"}}})));
            }
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews" => {
                let attributes = &request.body["spec"]["resourceAttributes"];
                let [verb, group, resource, subresource] =
                    ["verb", "group", "resource", "subresource"]
                        .map(|name| attributes[name].as_str().unwrap_or_default());
                let refused = self.missing_permission(vec![Permission::new(
                    verb,
                    group,
                    resource,
                    subresource,
                )]);
                return Some(Ok(json!({"status": {"allowed": refused.is_none()}})));
            }
            path if path.contains("/namespaces/empty/") => {
                return Some(Ok(json!({"metadata": {}, "items": []})));
            }
            _ => {
                if let Some(kinds) = discovery::discover(request) {
                    return Some(Ok(kinds));
                }
            }
        }
        let target = Target::of(&request.path, &self.cluster.namespace)?;
        if let Some(Permission {
            verb,
            group,
            resource,
        }) = self.missing_permission(target.permissions(&request.method))
        {
            let message = format!(
                "{resource} is forbidden: User \"alice\" cannot {verb} resource \"{resource}\" in \
                 API group \"{group}\" in the namespace \"{}\"",
                self.cluster.namespace
            );
            return Some(Err(ApiError::new(403, "Forbidden", message)));
        }
        if self.denies.as_ref().is_some_and(|denies| denies(request)) {
            return Some(Err(ApiError::new(
                400,
                "",
                "admission webhook \"policy.example.com\" denied the request",
            )));
        }
        if !request.is_dry_run() {
            return serve_object(&mut self.cluster, request, &target);
        }
        // A dry run changes only a copy.
        serve_object(&mut self.cluster.clone(), request, &target)
    }

    /// Records required permissions, and returns the first one that the user does not have.
    fn missing_permission(&mut self, required: Vec<Permission>) -> Option<Permission> {
        self.permissions.extend(required.iter().cloned());
        required
            .into_iter()
            .find(|permission| self.forbidden.contains(&permission.to_string()))
    }

    /// The uid of the pod in which a command is started.
    fn pod_uid(&self, request: &ApiRequest) -> Option<Value> {
        let name = request.path.rsplit('/').nth(1)?;
        let pod = self.cluster.find(&format!("pods/{name}"))?;
        Some(pod["metadata"]["uid"].clone())
    }

    /// Runs a command; `None` if the test does not expect it.
    fn run(&mut self, request: &ApiRequest, stdin: String) -> Option<Answer> {
        let pod = request
            .path
            .rsplit('/')
            .nth(1)
            .unwrap_or_default()
            .to_owned();
        let node = self
            .cluster
            .find(&format!("pods/{pod}"))
            .and_then(|pod| pod["spec"]["nodeName"].as_str());
        if let Err(why) = self.cluster.dial(node.unwrap_or_default()) {
            return Some(unreachable(why));
        }
        let found = self.cluster.find(&format!("pods/{pod}"));
        if found.is_some_and(super::controllers::has_ended) {
            return Some(unreachable("container not found"));
        }
        let (argv, stdin) = restore_command(request.parameters("command"), stdin);
        let call = Call {
            pod,
            container: request.parameters("container").concat(),
            argv,
            stdin,
        };
        // The program ignores the result of a shutdown, and its pod may be gone.
        if call.is_shutdown() {
            self.cluster.shutdowns.push(call.pod);
            return prints("");
        }
        if call.tests_clients() {
            self.cluster.earlier_logins.push(call.args()[1].to_owned());
        }
        if call.lists_ports() {
            return prints(self.cluster.clients);
        }
        if call.tests_preconditions() {
            return prints(self.cluster.preconditions);
        }
        if call.counts_rows() && !self.cluster.has_tables {
            return prints("end\n");
        }
        if let ["du", "-akx", .., mount] = call.args()[..] {
            return prints(format!("{}\t{mount}\n", self.cluster.used_bytes >> 10));
        }
        if call.is_survey() {
            return super::survey::answer(&self.cluster, &call);
        }
        if call.reads_log_file() {
            return prints(self.cluster.log_file);
        }
        // Every image of a scene has a shell and no SELinux level, unless the scene says otherwise.
        let is_shell_test = call.args().ends_with(&["sh", "-c", ":"]);
        let reads_selinux_level = call.args() == ["cat", "/proc/self/attr/current"];
        let answer = (self.exec)(&mut self.cluster, &call)
            .or_else(|| prints("").filter(|_| is_shell_test || reads_selinux_level));
        if let Some(answer) = &answer {
            self.answers.push((call, answer.clone()));
        } else {
            self.unexpected.push(format!(
                "command {:?} in {} with input {:?}",
                call.args(),
                call.pod,
                call.stdin
            ));
        }
        answer
    }
}

fn serve_object(
    cluster: &mut Cluster,
    request: &ApiRequest,
    target: &Target,
) -> Option<Result<Value, ApiError>> {
    let resource = target.kind.resource;
    let Some(name) = &target.name else {
        return match request.method {
            Method::GET => {
                let items = cluster.select(resource, &request.selection()?);
                let kind = format!("{}List", target.kind.name);
                Some(Ok(json!({
                    "kind": kind,
                    "apiVersion": target.kind.api,
                    "metadata": {},
                    "items": items,
                })))
            }
            Method::POST => Some(cluster.create(target.kind, request.body.clone())),
            _ => None,
        };
    };
    let path = format!("{resource}/{name}");
    let grace = |options: &Value| options["gracePeriodSeconds"].as_i64().unwrap_or(30);
    Some(match (&request.method, target.subresource.as_str()) {
        (&Method::GET, "" | "exec") => get_object(cluster, &path).cloned(),
        (&Method::PATCH, "") if resource == "nodes" => {
            cluster.patch_node(&path, &request.patch()?, request.parameter("fieldManager"))
        }
        (&Method::PUT, "") if request.is_dry_run() => Ok(request.body.clone()),
        (&Method::PATCH, "" | "resize") => cluster.patch(&path, &request.patch()?),
        (&Method::DELETE, "")
            if resource == "persistentvolumeclaims"
                && !request.is_dry_run()
                && !cluster.has_scheduler
                && cluster.is_mounted(name) =>
        {
            return None;
        }
        (&Method::DELETE, "") if request.body["propagationPolicy"] == "Orphan" => cluster
            .delete(&path, &request.body["preconditions"], 0)
            .inspect(|owner| cluster.orphan(owner)),
        (&Method::DELETE, "") => {
            cluster.delete(&path, &request.body["preconditions"], grace(&request.body))
        }
        (&Method::GET, "scale") => get_object(cluster, &path).map(scale),
        (&Method::PATCH, "scale") => cluster
            .patch(&path, &request.patch()?)
            .map(|set| scale(&set)),
        (&Method::POST, "eviction") => {
            let options = &request.body["deleteOptions"];
            let evicted = get_object(cluster, &path).and_then(|pod| check_eviction(cluster, pod));
            evicted.and_then(|()| cluster.delete(&path, &options["preconditions"], grace(options)))
        }
        (&Method::GET, "log") if cluster.removed_logs > 0 => {
            cluster.removed_logs -= 1;
            Ok(json!(
                "unable to retrieve container logs for containerd://1"
            ))
        }
        (&Method::GET, "log") => get_object(cluster, &path).map(|pod| {
            cluster
                .helper_log
                .filter(|_| super::controllers::is_helper(pod))
                .map_or_else(|| previous_log(pod), Value::from)
        }),
        (&Method::GET, "proxy/stats/summary") => {
            let unavailable = |why| {
                ApiError::new(
                    503,
                    "ServiceUnavailable",
                    format!("error trying to reach service: {why}"),
                )
            };
            cluster
                .dial(name)
                .map(|()| cluster.usage(name))
                .map_err(unavailable)
        }
        _ => return None,
    })
}

fn get_object<'w>(cluster: &'w Cluster, object: &str) -> Result<&'w Value, ApiError> {
    cluster
        .find(object)
        .ok_or_else(|| ApiError::new(404, "NotFound", format!("{object} not found")))
}

/// The log of the previous container, which its termination message repeats
/// (`FallbackToLogsOnError`).
fn previous_log(pod: &Value) -> Value {
    let message = &pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["message"];
    json!(message.as_str().unwrap_or_default())
}

fn scale(set: &Value) -> Value {
    let replicas = |of: &str| json!({"replicas": set[of]["replicas"]});
    json!({
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": set["metadata"],
        "spec": replicas("spec"),
        "status": replicas("status"),
    })
}

fn check_eviction(cluster: &Cluster, pod: &Value) -> Result<(), ApiError> {
    if super::cluster::is_terminating(pod) {
        return Ok(());
    }
    match cluster.pdbs_of(pod).as_slice() {
        [] => Ok(()),
        [pdb] if pdb["status"]["disruptionsAllowed"] != json!(0) => Ok(()),
        [_] => {
            let message = "Cannot evict pod as it would violate the pod's disruption budget.";
            Err(ApiError::new(429, "TooManyRequests", message))
        }
        _ => {
            let message = "This pod has more than one PodDisruptionBudget, which the eviction \
                           subresource does not support.";
            Err(ApiError::new(500, "InternalError", message))
        }
    }
}
