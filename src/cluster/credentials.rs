//! Gets the credentials that expire. The client would run a credential plugin for each of its
//! layers, and would renew an OIDC token without saving the new refresh token.

use std::process::{Command, Stdio};

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use jiff::{SignedDuration, Timestamp};
use kube::client::AuthError;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

use super::connect::ConnectArgs;
use super::error::describe_auth;
use crate::phrase::Quote;

/// kubectl renews an ID token this long before it expires.
const OIDC_MARGIN: SignedDuration = SignedDuration::from_secs(10);

/// <https://kubernetes.io/docs/reference/config-api/client-authentication.v1/>
#[derive(Deserialize)]
struct ExecCredential {
    status: PluginStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PluginStatus {
    expiration_timestamp: Option<Timestamp>,
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

#[expect(
    clippy::disallowed_methods,
    reason = "credentials expire by the real clock, whatever time a test has set"
)]
pub(super) fn has_passed(time: Timestamp) -> bool {
    time <= Timestamp::now()
}

/// When a token expires, if it is a JWT.
/// <https://www.rfc-editor.org/rfc/rfc7519#section-4.1.4>
pub(super) fn expiry_of(token: &str) -> Option<Timestamp> {
    let payload = BASE64_URL_SAFE_NO_PAD
        .decode(token.split('.').nth(1)?)
        .ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&payload).ok()?;
    Timestamp::from_second(claims["exp"].as_i64()?).ok()
}

/// Replaces the credential plugin of a user by its result, and returns when that expires.
pub(super) fn run_plugin(user: &mut AuthInfo) -> Result<Option<Timestamp>, String> {
    // Like kubectl, which prefers any other credentials.
    let has_other = user.token.is_some()
        || user.token_file.is_some()
        || user.username.is_some()
        || user.client_certificate.is_some()
        || user.client_certificate_data.is_some();
    // It is taken in either case, or the client would run it.
    let Some(plugin) = user.exec.take() else {
        return Ok(None);
    };
    if has_other {
        return Ok(None);
    }
    let status = status_of(&plugin).map_err(|error| {
        let why = describe_auth(&error, plugin.command.as_deref().unwrap_or_default());
        match plugin.install_hint.as_deref().map_or_default(str::trim) {
            "" => why,
            hint => format!("{why}; {hint}"),
        }
    })?;

    let encoded = |pem: String| BASE64_STANDARD.encode(pem);
    user.token = status.token.map(Into::into);
    user.client_certificate_data = status.client_certificate_data.map(encoded);
    user.client_key_data = status.client_key_data.map(encoded).map(Into::into);
    Ok(status.expiration_timestamp)
}

fn status_of(plugin: &ExecConfig) -> Result<PluginStatus, AuthError> {
    let program = plugin.command.as_ref().ok_or(AuthError::MissingCommand)?;
    let mut command = Command::new(program);
    command.args(plugin.args.iter().flatten());
    let variables = plugin.env.iter().flatten();
    command.envs(variables.filter_map(|one| one.get("name").zip(one.get("value"))));

    let is_interactive = plugin.interactive_mode != Some(ExecInteractiveMode::Never);
    if is_interactive {
        command.stdin(Stdio::inherit()).stderr(Stdio::inherit());
    }
    let mut request = json!({
        "apiVersion": plugin.api_version,
        "kind": "ExecCredential",
        "spec": {"interactive": is_interactive},
    });
    if let Some(cluster) = &plugin.cluster {
        request["spec"]["cluster"] = json!(cluster);
    }
    command.env("KUBERNETES_EXEC_INFO", request.to_string());

    let output = command.output().map_err(AuthError::AuthExecStart)?;
    if !output.status.success() {
        return Err(AuthError::AuthExecRun {
            cmd: program.clone(),
            out: Box::new(output),
        });
    }
    let credential: Result<ExecCredential, _> = serde_saphyr::from_slice(&output.stdout);
    let status = credential.ok().map(|credential| credential.status);
    status
        .filter(|status| status.token.is_some() || status.client_certificate_data.is_some())
        .ok_or(AuthError::ExecPluginFailed)
}

/// When the ID token of a user must be renewed; `None` unless the user has the provider `oidc`.
pub(super) fn oidc_renewal(user: &AuthInfo) -> Option<Timestamp> {
    let provider = user.auth_provider.as_ref()?;
    if provider.name != "oidc" || user.token.is_some() {
        return None;
    }
    let token = provider.config.get("id-token");
    let expiry = token.and_then(|token| expiry_of(token));
    let renewal = expiry.and_then(|expiry| expiry.checked_sub(OIDC_MARGIN).ok());
    Some(renewal.unwrap_or(Timestamp::UNIX_EPOCH))
}

/// Lets kubectl send a request, for which it renews the ID token and saves it in the kubeconfig.
/// Only that file shows the result, because the request may fail afterwards. Returns kubectl's
/// errors.
pub(super) fn renew_with_kubectl(args: &ConnectArgs) -> String {
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["get", "--raw", "/version", "--request-timeout=30s"]);
    match kubectl.args(args.kubectl_flags()).output() {
        Ok(output) => Quote::brief(String::from_utf8_lossy(&output.stderr).trim()).to_string(),
        Err(error) => error.to_string(),
    }
}
