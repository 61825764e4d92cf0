//! kubectl's policy on the programs that a kubeconfig may run:
//! <https://kubernetes.io/docs/reference/kubectl/kuberc/>.

use std::env;
use std::path::{Path, PathBuf};

use kube::config::AuthInfo;
use serde::Deserialize;

use super::ClusterError;

#[derive(Deserialize)]
struct Preference {
    #[serde(rename = "credentialPluginPolicy")]
    policy: Option<String>,
    #[serde(rename = "credentialPluginAllowlist")]
    allowlist: Option<Vec<Entry>>,
}

#[derive(Deserialize)]
struct Entry {
    /// kubectl 1.35 has only `name`.
    #[serde(alias = "name")]
    command: String,
}

/// Fails unless the policy allows the credential plugin of this user. A policy that cannot be read
/// allows none.
pub(super) fn enforce(flag: Option<&Path>, user: &mut AuthInfo) -> Result<(), ClusterError> {
    let Some(path) = location(flag) else {
        return Ok(());
    };
    let plugin = user
        .exec
        .as_mut()
        .and_then(|plugin| plugin.command.as_mut());
    // Unlike kubectl, the client still runs the program of the old provider `gcp`.
    let provider = user
        .auth_provider
        .as_mut()
        .and_then(|provider| provider.config.get_mut("cmd-path"));
    for command in plugin.into_iter().chain(provider) {
        let text = std::fs::read_to_string(&path).map_err(|error| error.to_string());
        *command = text
            .and_then(|text| allowed(&text, command, find_program))
            .map_err(|why| {
                ClusterError::Credentials(format!(
                    "credential plugin {command} is not allowed by {}: {why}",
                    path.display()
                ))
            })?;
    }
    Ok(())
}

fn location(flag: Option<&Path>) -> Option<PathBuf> {
    let is_set = |name, value| env::var(name).is_ok_and(|found| found.eq_ignore_ascii_case(value));
    if flag.is_none() && (is_set("KUBERC", "off") || is_set("KUBECTL_KUBERC", "false")) {
        return None;
    }
    let variable = || {
        env::var_os("KUBERC")
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let default =
        || Some(env::home_dir()?.join(".kube").join("kuberc")).filter(|path| path.exists());
    flag.map(Path::to_owned).or_else(variable).or_else(default)
}

/// Returns the program to run. With an allowlist that is its path: the kubeconfig can set another
/// `PATH` for its plugin.
fn allowed(
    kuberc: &str,
    command: &str,
    find: impl Fn(&str) -> Option<PathBuf>,
) -> Result<String, String> {
    let documents: Vec<Preference> = serde_saphyr::from_multiple(kuberc).map_err(|error| {
        format!(
            "the file is not valid: {}",
            error.to_string().lines().next().unwrap_or_default()
        )
    })?;
    let Some(Preference { policy, allowlist }) = documents
        .into_iter()
        .find(|one| one.policy.is_some() || one.allowlist.is_some())
    else {
        return Ok(command.to_owned());
    };
    match (policy.as_deref().unwrap_or_default(), allowlist) {
        ("" | "AllowAll", None) => Ok(command.to_owned()),
        ("Allowlist", entries) => {
            let program = find(command).ok_or("it is not installed")?;
            let is_listed = entries
                .iter()
                .flatten()
                .any(|entry| find(&entry.command).as_ref() == Some(&program));
            is_listed
                .then(|| program.display().to_string())
                .ok_or_else(|| "it is not in credentialPluginAllowlist".to_owned())
        }
        (_, Some(_)) => Err("credentialPluginAllowlist requires the policy Allowlist".to_owned()),
        (policy, None) => Err(format!("credentialPluginPolicy is {policy}")),
    }
}

/// Finds a program like kubectl: a bare name on `PATH`, and without resolving symbolic links.
fn find_program(command: &str) -> Option<PathBuf> {
    let names = [
        command.to_owned(),
        format!("{command}{}", env::consts::EXE_SUFFIX),
    ];
    let directories: Vec<PathBuf> = if command.contains(std::path::is_separator) {
        vec![PathBuf::new()]
    } else {
        env::split_paths(&env::var_os("PATH")?)
            .filter(|directory| directory.is_absolute())
            .collect()
    };
    directories
        .iter()
        .flat_map(|directory| names.iter().map(|name| directory.join(name)))
        .find(|path| path.is_file())
}
