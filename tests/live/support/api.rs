//! Reads and commands in containers. They are sent from this process: the start of kubectl takes
//! more CPU time than the request.
#![expect(clippy::disallowed_types, reason = "a test is a client of its own")]

use std::error::Error;
use std::sync::LazyLock;

use jsonpath_rust::JsonPath as _;
use k8s_openapi::api::core::v1::Pod;
use kube::api::AttachParams;
use kube::{Api, Client};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::runtime::{Builder, Runtime};

use super::{CommandResult, Namespace, eventually};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime")
});

/// Like [`Namespace::field`], for nodes and PVs.
#[track_caller]
pub(crate) fn field(object: &str, template: &str) -> String {
    fill(
        template,
        &get("", object).unwrap_or_else(|| panic!("{object} not found")),
    )
}

/// Like [`Namespace::until_field`], for nodes and PVs.
#[track_caller]
pub(crate) fn until_field(object: &str, template: &str, expected: &str) {
    wait_for_field("", object, template, expected);
}

/// Returns phase and reclaim policy of a PV; empty if it does not exist.
#[track_caller]
pub(crate) fn volume_state(volume: &str) -> String {
    let state = |volume| {
        fill(
            "{.status.phase} {.spec.persistentVolumeReclaimPolicy}",
            &volume,
        )
    };
    get("", &format!("pv/{volume}")).map_or_default(state)
}

impl Namespace {
    /// Reads fields of an object (`pod/db-0`) or of a list (`pod`). The template has queries of RFC
    /// 9535 in braces, without their `$`: `{.spec.replicas}`.
    #[track_caller]
    pub(crate) fn field(&self, object: &str, template: &str) -> String {
        self.try_field(object, template)
            .unwrap_or_else(|| panic!("{object} not found"))
    }

    /// The same for an object that may not exist.
    #[track_caller]
    pub(crate) fn try_field(&self, object: &str, template: &str) -> Option<String> {
        get(&self.name, object).map(|object| fill(template, &object))
    }

    /// Waits until an object exists, and [`Self::field`] returns this text.
    #[track_caller]
    pub(crate) fn until_field(&self, object: &str, template: &str, expected: &str) {
        wait_for_field(&self.name, object, template, expected);
    }

    /// Runs a command in the only container of a pod.
    pub(crate) fn exec(&self, pod: &str, argv: &[&str]) -> CommandResult {
        exec_result(&self.name, pod, &AttachParams::default(), argv)
    }

    /// Runs a command in one container of a pod.
    pub(crate) fn exec_in(&self, pod: &str, container: &str, argv: &[&str]) -> CommandResult {
        exec_result(
            &self.name,
            pod,
            &AttachParams::default().container(container),
            argv,
        )
    }
}

/// Like [`Namespace::exec`], in any namespace.
pub(super) fn exec_in_namespace(namespace: &str, pod: &str, argv: &[&str]) -> CommandResult {
    exec_result(namespace, pod, &AttachParams::default(), argv)
}

/// As with kubectl, a command that cannot be started has the exit code 1.
fn exec_result(
    namespace: &str,
    pod: &str,
    parameters: &AttachParams,
    argv: &[&str],
) -> CommandResult {
    let result = RUNTIME.block_on(exec(namespace, pod, parameters, argv));
    result.unwrap_or_else(|error| CommandResult {
        code: 1,
        stdout: String::new(),
        stderr: error.to_string(),
    })
}

#[track_caller]
fn wait_for_field(namespace: &str, object: &str, template: &str, expected: &str) {
    eventually(&format!("{object} with {template} {expected}"), || {
        let found = fill(template, &get(namespace, object).ok_or("not found")?);
        if found == expected {
            Ok(())
        } else {
            Err(found)
        }
    });
}

#[track_caller]
fn get(namespace: &str, object: &str) -> Option<Value> {
    let (kind, rest) = object.split_at(object.find(['/', '?']).unwrap_or(object.len()));
    let collection = match kind {
        "node" => "/api/v1/nodes".to_owned(),
        "pv" => "/api/v1/persistentvolumes".to_owned(),
        "configmap" | "pod" | "resourcequota" | "service" => {
            format!("/api/v1/namespaces/{namespace}/{kind}s")
        }
        "endpoints" => format!("/api/v1/namespaces/{namespace}/endpoints"),
        "pdb" => format!("/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets"),
        "pvc" => format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims"),
        "statefulset" => format!("/apis/apps/v1/namespaces/{namespace}/statefulsets"),
        "endpointslice" => {
            format!("/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices")
        }
        _ => panic!("unknown kind: {object}"),
    };
    let request = http::Request::get(collection + rest)
        .body(Vec::new())
        .expect("a request");
    match RUNTIME.block_on(async { Client::try_default().await?.request(request).await }) {
        Ok(found) => Some(found),
        Err(kube::Error::Api(status)) if status.code == 404 => None,
        Err(error) => panic!("{object}: {error}"),
    }
}

/// Replaces each query with its results, separated by spaces.
fn fill(template: &str, object: &Value) -> String {
    let results = |query: &str| {
        let found = object
            .query(&format!("${query}"))
            .unwrap_or_else(|error| panic!("{query}: {error}"));
        let text = |value: &Value| {
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        };
        found.into_iter().map(text).collect::<Vec<_>>().join(" ")
    };
    let parts = template.split(['{', '}']).enumerate();
    parts
        .map(|(at, part)| {
            if at % 2 == 0 {
                part.to_owned()
            } else {
                results(part)
            }
        })
        .collect()
}

async fn exec(
    namespace: &str,
    pod: &str,
    parameters: &AttachParams,
    argv: &[&str],
) -> Result<CommandResult, Box<dyn Error>> {
    let pods = Api::<Pod>::namespaced(Client::try_default().await?, namespace);
    let mut process = pods.exec(pod, argv.iter().copied(), parameters).await?;
    let status = process.take_status().expect("a status");
    let (stdout, stderr, status) =
        tokio::join!(read(process.stdout()), read(process.stderr()), status);
    let status = status.ok_or("the connection was closed")?;
    let causes = status
        .details
        .and_then(|details| details.causes)
        .unwrap_or_default();
    let code = match causes
        .into_iter()
        .find(|cause| cause.reason.as_deref() == Some("ExitCode"))
    {
        Some(cause) => cause.message.unwrap_or_default().parse()?,
        None if status.status.as_deref() == Some("Success") => 0,
        None => return Err(status.message.unwrap_or_default().into()),
    };
    Ok(CommandResult {
        code,
        stdout: stdout?,
        stderr: stderr?,
    })
}

async fn read(stream: Option<impl AsyncRead + Unpin>) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    stream.expect("a stream").read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[test]
fn templates_select_fields_like_those_of_kubectl() {
    let list = serde_json::json!({"items": [{"a.b/c-d": "x", "n": 1}, {"a.b/c-d": "y", "n": 2}]});
    assert_eq!(
        fill(
            "{.items[*]['a.b/c-d']}; {..n}{.missing}; {.items[?@['a.b/c-d']=='y'].n}",
            &list
        ),
        "x y; 1 2; 2"
    );
}
