//! Errors of requests to the cluster.

use crate::model::{Gap, Resource};
use crate::phrase::{Quote, Text};
use crate::wire::Status;
use http::StatusCode;

/// Why a request to the cluster failed.
///
/// Errors of libraries are never shown as they are: they repeat themselves, may contain secrets, or
/// use terms of Rust.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// The kubeconfig has no usable cluster.
    #[error("{0}")]
    Config(String),
    /// The kubeconfig, or a file named in it, cannot be read.
    #[error("{0}")]
    Unreadable(String),
    /// No credentials: a plugin is missing or failed, or a token file cannot be read.
    #[error("{0}")]
    Credentials(String),
    /// The server rejects the credentials.
    #[error("the server at {server} does not accept these credentials (401 Unauthorized)")]
    Unauthorized {
        /// The API server's address.
        server: String,
    },
    /// The user lacks a permission.
    #[error("forbidden: {action}")]
    Forbidden {
        /// Verb and resource: "list nodes".
        action: String,
    },
    /// The object does not exist.
    #[error("{}", .0.without_flags())]
    NotFound(Text),
    /// The server does not support this resource: it is too old, or not an API server.
    #[error("the server at {server} does not support \"{action}\" (404)")]
    NotServed {
        /// The API server's address.
        server: String,
        /// Verb and resource: "list nodes".
        action: String,
    },
    /// The connection failed.
    #[error("the server at {server} cannot be reached: {why}")]
    Unreachable {
        /// The API server's address.
        server: String,
        /// The cause.
        why: String,
    },
    /// There was no response in time.
    #[error("no response within {0}")]
    TimedOut(String),
    /// Another user or controller changed the object in the meantime.
    #[error("{0}")]
    Conflict(String),
    /// A conflict that the user can end with the command in the message.
    #[error("{}", .0.without_flags())]
    Blocked(Text),
    /// The object changed between reading and writing; nothing was written. Read it again and
    /// retry.
    #[error("{0}")]
    Outdated(String),
    /// The continue token of a paged list has expired.
    #[error("the list expired while it was read")]
    Expired,
    /// The server returned an error.
    #[error("the server at {server} returned {code} for \"{action}\": {message}")]
    Server {
        /// The API server's address.
        server: String,
        /// Verb and resource: "list nodes".
        action: String,
        /// The HTTP status.
        code: u16,
        message: String,
        cause: Option<Cause>,
    },
    /// The API server cannot connect to the kubelet of a node.
    #[error("the kubelet of {node} cannot be reached: {why}")]
    KubeletUnreachable {
        /// The node, or "its node" if the name is unknown.
        node: String,
        /// The message of the API server.
        why: String,
    },
    /// The response is not from a Kubernetes API server.
    #[error("{0}")]
    Malformed(String),
}

/// Why the admission of a request has failed. The HTTP status does not show that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    NamespaceTerminating,
    WebhookDown,
    /// The cache of an admission plugin is not filled yet.
    ServerStarting,
    Quota,
    /// A webhook has side effects.
    DryRunUnsupported,
    /// A webhook or a `ValidatingAdmissionPolicy` has denied the request.
    Policy,
    LimitRange,
}

/// The causes that only the message shows. The first match applies.
const CAUSE_MARKERS: [(&str, Cause); 7] = [
    ("failed calling webhook", Cause::WebhookDown),
    ("not yet ready to handle request", Cause::ServerStarting),
    ("exceeded quota", Cause::Quota),
    ("does not support dry run", Cause::DryRunUnsupported),
    (" denied ", Cause::Policy),
    ("usage per", Cause::LimitRange),
    ("limit to request ratio", Cause::LimitRange),
];

impl Cause {
    fn of(status: &Status) -> Option<Self> {
        if status.has_cause("NamespaceTerminating") {
            return Some(Self::NamespaceTerminating);
        }
        CAUSE_MARKERS
            .into_iter()
            .find(|(marker, _)| status.message.contains(*marker))
            .map(|(_, cause)| cause)
    }
}

impl ClusterError {
    /// The gap that this error leaves in a snapshot.
    pub(crate) fn to_gap(&self, resource: Resource) -> Gap {
        Gap {
            is_forbidden: matches!(self, Self::Forbidden { .. }),
            ..Gap::failed(resource, &self.to_string())
        }
    }

    /// The message for the user. Unlike `Display`, it keeps suggested commands as values.
    pub fn message(&self) -> Text {
        if let Self::NotFound(message) | Self::Blocked(message) = self {
            message.clone()
        } else {
            self.to_string().into()
        }
    }

    /// Converts an unsuccessful response; `action` is verb and resource.
    pub(super) fn from_response(
        code: StatusCode,
        status: Option<Status>,
        action: &str,
        server: &str,
    ) -> Self {
        let cause = status.as_ref().and_then(Cause::of);
        let message = status
            .map(|status| Quote::from(status.message).unmarked().to_owned())
            .filter(|message| !message.is_empty());
        match code {
            StatusCode::UNAUTHORIZED => Self::Unauthorized {
                server: server.to_owned(),
            },
            StatusCode::FORBIDDEN if !message.as_deref().is_some_and(is_admission_denial) => {
                Self::Forbidden {
                    action: action.to_owned(),
                }
            }
            StatusCode::NOT_FOUND => {
                let unknown = || Self::NotServed {
                    server: server.to_owned(),
                    action: action.to_owned(),
                };
                message.map(Text::from).map_or_else(unknown, Self::NotFound)
            }
            code if code.is_redirection() => Self::Malformed(format!(
                "the server at {server} returned a redirect for \"{action}\" ({code})"
            )),
            StatusCode::GONE => Self::Expired,
            StatusCode::CONFLICT if message.as_deref().is_some_and(is_version_conflict) => {
                Self::Outdated(message.unwrap_or_default())
            }
            StatusCode::CONFLICT => Self::Conflict(
                message.unwrap_or_else(|| "another user or controller changed it".to_owned()),
            ),
            _ => Self::Server {
                server: server.to_owned(),
                action: action.to_owned(),
                code: code.as_u16(),
                message: message
                    .unwrap_or_else(|| code.canonical_reason().unwrap_or("an error").to_owned()),
                cause,
            },
        }
    }

    /// Converts an error of the client.
    pub(super) fn from_client(error: &kube::Error, server: &str) -> Self {
        if let kube::Error::Auth(error) = error {
            return Self::Credentials(describe_auth(error, "auth-provider of the kubeconfig"));
        }
        Self::Unreachable {
            server: server.to_owned(),
            why: root_cause(error),
        }
    }

    pub(crate) fn has_cause(&self, expected: Cause) -> bool {
        matches!(self, Self::Server { cause, .. } if *cause == Some(expected))
    }

    /// Whether the admission webhook with this name has refused the request, or has failed.
    pub(crate) fn is_from_webhook(&self, name: &str) -> bool {
        matches!(self, Self::Server { message, .. } if message.contains(name))
    }

    /// Whether a `LimitRange` has refused a pod because its requests are too small.
    pub(crate) fn is_below_limit_range(&self) -> bool {
        let Self::Server { message, .. } = self else {
            return false;
        };
        self.has_cause(Cause::LimitRange)
            && (message.contains("minimum") || message.contains("limit to request ratio"))
    }

    /// Whether the credentials were rejected, or could not be loaded.
    pub(crate) fn needs_login(&self) -> bool {
        matches!(self, Self::Unauthorized { .. } | Self::Credentials(_))
    }

    /// Whether a `ResourceQuota` has refused the request.
    pub(crate) fn is_quota_exceeded(&self) -> bool {
        self.has_cause(Cause::Quota)
    }

    /// Whether an object cannot be created because its namespace is being deleted.
    pub(crate) fn is_namespace_terminating(&self) -> bool {
        self.has_cause(Cause::NamespaceTerminating)
    }

    /// Whether the same request may succeed a moment later.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::Server { code, .. } => matches!(code, 429 | 500 | 502 | 503 | 504),
            // Retrying would exceed the timeout that the user has set.
            Self::TimedOut(_)
            | Self::Config(_)
            | Self::Unreadable(_)
            | Self::Credentials(_)
            | Self::Unauthorized { .. }
            | Self::Forbidden { .. }
            | Self::NotFound(_)
            | Self::NotServed { .. }
            | Self::Expired
            | Self::Conflict(_)
            | Self::Blocked(_)
            | Self::Outdated(_)
            | Self::KubeletUnreachable { .. }
            | Self::Malformed(_) => false,
        }
    }

    /// Whether it is unknown if a change was applied, or the change may be sent again: the server
    /// was busy, or its response was lost.
    pub fn is_outcome_unknown(&self) -> bool {
        self.is_transient() || matches!(self, Self::TimedOut(_) | Self::Malformed(_))
    }

    /// Recognises in a message of the API server that it cannot connect to a kubelet.
    pub(super) fn kubelet_unreachable(message: &str, node: &str) -> Option<Self> {
        let prefixes = ["error dialing backend: ", "error trying to reach service: "];
        let (_, why) = prefixes
            .into_iter()
            .find_map(|prefix| message.split_once(prefix))?;
        let why = why.strip_prefix("dial tcp ").unwrap_or(why).to_owned();
        Some(Self::KubeletUnreachable {
            node: node.to_owned(),
            why,
        })
    }
}

/// Whether the object has changed. The server uses code 409 also for a recreated object and for a
/// name that exists already.
fn is_version_conflict(message: &str) -> bool {
    ["the object has been modified", "ResourceVersion in "]
        .iter()
        .any(|marker| message.contains(marker))
}

/// Whether an admission policy refused the request, not RBAC:
/// `pods "x" is forbidden: exceeded quota: ...` has the reason.
fn is_admission_denial(message: &str) -> bool {
    if message.starts_with("admission webhook ") {
        return true;
    }
    let Some((_, reason)) = message.split_once(" is forbidden: ") else {
        return false;
    };
    let is_rbac = reason.starts_with("User \"") && reason.contains("\" cannot ");
    !is_rbac
}

/// Describes the failure of a credential plugin, without its command line, environment and standard
/// output, which may contain secrets.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client has many errors, and new versions add more"
)]
pub(super) fn describe_auth(error: &kube::client::AuthError, plugin: &str) -> String {
    use kube::client::AuthError;
    match error {
        AuthError::AuthExecStart(error) if error.kind() == std::io::ErrorKind::NotFound => {
            format!("the credential plugin `{plugin}` is not installed, or not on PATH")
        }
        AuthError::AuthExecStart(error) => {
            format!("the credential plugin `{plugin}` could not be started: {error}")
        }
        AuthError::AuthExecRun { out, .. } => {
            let stderr = String::from_utf8_lossy(&out.stderr);
            let stderr = stderr.lines().map(str::trim).find(|line| !line.is_empty());
            let stderr = stderr.map_or(String::new(), |line| format!(": {line}"));
            format!(
                "the credential plugin `{plugin}` failed ({}){stderr}",
                out.status
            )
        }
        AuthError::AuthExecParse(_) | AuthError::ExecPluginFailed => {
            format!("the credential plugin `{plugin}` did not return valid credentials")
        }
        other => root_cause(other),
    }
}

/// The innermost cause of an error: the outer ones repeat it, or name internal layers.
pub(super) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let unreadable_file = causes(error).find_map(unreadable_file);
    unreadable_file
        .or_else(|| causes(error).last().map(ToString::to_string))
        .unwrap_or_default()
}

/// Whether the cause is a file named in the kubeconfig.
pub(super) fn is_file_error(error: &(dyn std::error::Error + 'static)) -> bool {
    causes(error).find_map(unreadable_file).is_some()
}

fn causes<'a>(
    error: &'a (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'a (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |error| error.source())
}

/// Names the file that cannot be read: the innermost cause alone has only the reason.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client has many errors, and new versions add more"
)]
fn unreadable_file(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    use kube::client::AuthError;
    use kube::config::LoadDataError;
    let kubeconfig_file = match error.downcast_ref() {
        Some(LoadDataError::ReadFile(why, path)) => Some((path, why)),
        Some(LoadDataError::DecodeBase64(_) | LoadDataError::NoBase64DataOrFile) | None => None,
    };
    let token_file = || match error.downcast_ref()? {
        AuthError::ReadTokenFile(why, path) => Some((path, why)),
        _ => None,
    };
    let (path, why) = kubeconfig_file.or_else(token_file)?;
    Some(format!("{} cannot be read: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_object_is_distinguished_from_a_recreated_one() {
        for (message, is_outdated) in [
            (
                "the object has been modified; please apply your changes to the latest version and \
                 try again",
                true,
            ),
            (
                "the ResourceVersion in the precondition (7) does not match the ResourceVersion in \
                 record (8).",
                true,
            ),
            (
                "Precondition failed: UID in precondition: a, UID in object meta: b",
                false,
            ),
            ("leases \"x\" already exists", false),
        ] {
            let status = Status {
                message: message.to_owned(),
                ..Status::default()
            };
            let error = ClusterError::from_response(
                StatusCode::CONFLICT,
                Some(status),
                "patch leases",
                "https://cluster",
            );
            assert_eq!(
                matches!(error, ClusterError::Outdated(_)),
                is_outdated,
                "{message}"
            );
        }
    }

    #[test]
    fn a_refusing_policy_is_quoted_and_a_missing_permission_is_named() {
        let refused = |message: &str| {
            let status = Status {
                message: message.to_owned(),
                ..Status::default()
            };
            ClusterError::from_response(
                StatusCode::FORBIDDEN,
                Some(status),
                "create pods",
                "https://cluster",
            )
            .to_string()
        };
        let quota = "pods \"x\" is forbidden: exceeded quota: small, requested: cpu=2, used: \
                     cpu=3, limited: cpu=4";
        assert!(
            refused(quota).contains("exceeded quota: small"),
            "{}",
            refused(quota)
        );
        let user = "pods is forbidden: User \"eve\" cannot create resource \"pods\" in API group \
                    \"\" in the namespace \"shop\"";
        assert_eq!(refused(user), "forbidden: create pods");
        let policy = "pods \"x\" is forbidden: policy 'p' denied request: pods cannot be created";
        assert!(refused(policy).contains("pods cannot be created"));
    }

    #[test]
    fn only_its_cause_shows_that_a_namespace_is_terminating() {
        let message = "pods is forbidden: no new content in shop because it is being terminated";
        for (reason, expected) in [("NamespaceTerminating", true), ("FieldValueInvalid", false)] {
            let details = serde_json::json!({"causes": [{"reason": reason}]});
            let body = serde_json::json!({"message": message, "details": details});
            let status = crate::wire::read_status(&body.to_string().into());
            let error = ClusterError::from_response(StatusCode::FORBIDDEN, status, "", "");
            assert_eq!(error.is_namespace_terminating(), expected, "{reason}");
        }
    }
}
