//! Reads the kubeconfig like kubectl and converts it to the configuration of the client.
//!
//! The client could do this itself, but it uses the service account of the pod after any error,
//! does not follow all of kubectl's rules for proxies, and fails if one of several files in
//! `$KUBECONFIG` is missing.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use kube::Config;
use kube::config::{
    AuthInfo, Cluster, Context, ExecAuthCluster, ExecInteractiveMode, Kubeconfig, KubeconfigError,
    NamedCluster, NamedContext,
};

use super::connect::{ConnectArgs, Prompts};
use super::{ClusterError, kuberc, proxy};

/// Makes the configuration from flags, kubeconfig and environment. Also returns the name of the
/// context, if that selects the cluster.
pub(super) fn configure(args: &ConnectArgs) -> Result<(Config, Option<String>), ClusterError> {
    let Some(mut kubeconfig) = read(args)? else {
        return Ok((in_cluster(args).ok_or_else(no_cluster)?, None));
    };
    add_server(&mut kubeconfig, args);
    let context = context(&kubeconfig, args)?;
    let mut cluster = cluster(
        &kubeconfig,
        args.cluster.as_ref().unwrap_or(&context.cluster),
    )?;
    let mut user = user(&kubeconfig, args, &context)?;
    apply_overrides(&mut cluster, &mut user, args);
    kuberc::enforce(args.kuberc.as_deref(), &mut user)?;
    let name = args.context.clone().or(kubeconfig.current_context);
    let is_overridden = args.cluster.is_some() || args.server.is_some();
    Ok((
        config(&cluster, user, context.namespace)?,
        name.filter(|_| !is_overridden),
    ))
}

fn no_cluster() -> ClusterError {
    ClusterError::Config(
        "no cluster is configured: there is no kubeconfig file; set --kubeconfig or $KUBECONFIG"
            .to_owned(),
    )
}

/// Reads the kubeconfig; `None` if there is no file and none was specified.
fn read(args: &ConnectArgs) -> Result<Option<Kubeconfig>, ClusterError> {
    if let Some(path) = &args.kubeconfig {
        return read_file(path).map(Some);
    }
    let from_environment = std::env::var_os("KUBECONFIG").filter(|value| !value.is_empty());
    let found = if let Some(value) = from_environment {
        read_merged(&value)?
    } else {
        let default = std::env::home_dir().map(|home| home.join(".kube").join("config"));
        default
            .filter(|path| path.exists())
            .map(|path| read_file(&path))
            .transpose()?
    };
    Ok(found.or_else(|| args.server.is_some().then(Kubeconfig::default)))
}

/// Reads the files in `$KUBECONFIG`. Missing ones are skipped if at least one exists.
fn read_merged(value: &OsString) -> Result<Option<Kubeconfig>, ClusterError> {
    let named: Vec<PathBuf> = std::env::split_paths(value)
        .filter(|path| !path.as_os_str().is_empty())
        .collect();
    let existing: Vec<&PathBuf> = named.iter().filter(|path| path.exists()).collect();
    let files = if existing.is_empty() {
        named.iter().collect()
    } else {
        existing
    };
    let mut merged: Option<Kubeconfig> = None;
    for file in files {
        let next = read_file(file)?;
        merged = Some(match merged {
            None => next,
            Some(first) => first.merge(next).map_err(|error| describe(&error, file))?,
        });
    }
    Ok(merged)
}

fn read_file(path: &Path) -> Result<Kubeconfig, ClusterError> {
    let mut kubeconfig = Kubeconfig::read_from(path).map_err(|error| describe(&error, path))?;
    // For kubectl, an empty value is a missing one. The client has made an empty path that of the
    // file's directory.
    kubeconfig.current_context.take_if(|name| name.is_empty());
    let directory = path.parent().unwrap_or(path);
    let clear = |file: &mut Option<String>| _ = file.take_if(|file| Path::new(file) == directory);
    for cluster in kubeconfig
        .clusters
        .iter_mut()
        .flat_map(|one| &mut one.cluster)
    {
        clear(&mut cluster.certificate_authority);
    }
    for user in kubeconfig
        .auth_infos
        .iter_mut()
        .flat_map(|one| &mut one.auth_info)
    {
        clear(&mut user.client_certificate);
        clear(&mut user.client_key);
        clear(&mut user.token_file);
    }
    Ok(kubeconfig)
}

/// The names of the contexts, clusters or users; none if the kubeconfig cannot be read.
pub(super) fn names(args: &ConnectArgs, entry: KubeconfigEntry) -> Vec<String> {
    let Ok(Some(kubeconfig)) = read(args) else {
        return Vec::new();
    };
    match entry {
        KubeconfigEntry::Contexts => kubeconfig
            .contexts
            .into_iter()
            .map(|named| named.name)
            .collect(),
        KubeconfigEntry::Clusters => kubeconfig
            .clusters
            .into_iter()
            .map(|named| named.name)
            .collect(),
        KubeconfigEntry::Users => kubeconfig
            .auth_infos
            .into_iter()
            .map(|named| named.name)
            .collect(),
    }
}

/// The lists of a kubeconfig.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KubeconfigEntry {
    /// `contexts`.
    Contexts,
    /// `clusters`.
    Clusters,
    /// `users`.
    Users,
}

/// Adds a context for `--server` if the kubeconfig has no current one.
fn add_server(kubeconfig: &mut Kubeconfig, args: &ConnectArgs) {
    const NAME: &str = "from-flags";
    let usable = args.context.is_some() || kubeconfig.current_context.is_some();
    if args.server.is_none() || usable {
        return;
    }
    let context = Context {
        cluster: NAME.to_owned(),
        ..Context::default()
    };
    kubeconfig.contexts.push(NamedContext {
        name: NAME.to_owned(),
        context: Some(context),
        ..Default::default()
    });
    kubeconfig.clusters.push(NamedCluster {
        name: NAME.to_owned(),
        cluster: Some(Cluster::default()),
        ..Default::default()
    });
    kubeconfig.current_context = Some(NAME.to_owned());
}

/// Uses the service account of the pod, but only if no flag selects something else.
fn in_cluster(args: &ConnectArgs) -> Option<Config> {
    let has_flags = args.kubeconfig.is_some()
        || args.context.is_some()
        || args.cluster.is_some()
        || args.user.is_some();
    let mut config = (!has_flags).then(|| Config::incluster().ok()).flatten()?;
    impersonate(&mut config.auth_info, args);
    Some(config)
}

fn context(kubeconfig: &Kubeconfig, args: &ConnectArgs) -> Result<Context, ClusterError> {
    let current = kubeconfig.current_context.as_ref();
    let name = args.context.as_ref().or(current).ok_or_else(|| {
        ClusterError::Config(
            "the kubeconfig has no current context; choose one with --context or `kubectl config \
             use-context`"
                .to_owned(),
        )
    })?;
    let found = kubeconfig.contexts.iter().find(|named| &named.name == name);
    found
        .and_then(|named| named.context.clone())
        .ok_or_else(|| {
            ClusterError::Config(format!(
                "the kubeconfig has no context `{name}`; `kubectl config get-contexts` lists them"
            ))
        })
}

fn cluster(kubeconfig: &Kubeconfig, name: &str) -> Result<Cluster, ClusterError> {
    let found = kubeconfig.clusters.iter().find(|named| named.name == name);
    found
        .and_then(|named| named.cluster.clone())
        .ok_or_else(|| {
            ClusterError::Config(format!(
                "the kubeconfig has no cluster `{name}`; `kubectl config get-clusters` lists them"
            ))
        })
}

/// Finds the user. Like kubectl, ignores a missing user of the context; one given with a flag must
/// exist.
fn user(
    kubeconfig: &Kubeconfig,
    args: &ConnectArgs,
    context: &Context,
) -> Result<AuthInfo, ClusterError> {
    let Some(name) = args.user.as_ref().or(context.user.as_ref()) else {
        return Ok(AuthInfo::default());
    };
    let found = kubeconfig
        .auth_infos
        .iter()
        .find(|named| &named.name == name);
    match found.and_then(|named| named.auth_info.clone()) {
        Some(user) => Ok(user),
        None if args.user.is_none() => Ok(AuthInfo::default()),
        None => Err(ClusterError::Config(format!(
            "the kubeconfig has no user `{name}`; `kubectl config get-users` lists them"
        ))),
    }
}

/// Applies the flags that override single fields of the kubeconfig.
fn apply_overrides(cluster: &mut Cluster, user: &mut AuthInfo, args: &ConnectArgs) {
    override_field(&mut cluster.server, args.server.as_ref());
    override_field(&mut cluster.tls_server_name, args.tls_server_name.as_ref());
    if let Some(file) = &args.certificate_authority {
        cluster.certificate_authority = Some(file.clone());
        cluster.certificate_authority_data = None;
    }
    if args.insecure_skip_tls_verify {
        cluster.insecure_skip_tls_verify = Some(true);
    }
    if args.disable_compression {
        cluster.disable_compression = Some(true);
    }
    if let Some(token) = &args.token {
        forget_tokens(user);
        user.token = Some(token.clone().into());
    }
    if let Some(file) = &args.client_certificate {
        user.client_certificate = Some(file.clone());
        user.client_certificate_data = None;
    }
    if let Some(file) = &args.client_key {
        user.client_key = Some(file.clone());
        user.client_key_data = None;
    }
    impersonate(user, args);
    if let (Prompts::Never, Some(plugin)) = (args.prompts, &mut user.exec) {
        plugin.interactive_mode = Some(ExecInteractiveMode::Never);
    }
}

/// Removes all that would be sent in the header `Authorization`.
fn forget_tokens(user: &mut AuthInfo) {
    (user.token, user.token_file) = (None, None);
    (user.username, user.password) = (None, None);
    (user.exec, user.auth_provider) = (None, None);
}

fn impersonate(user: &mut AuthInfo, args: &ConnectArgs) {
    override_field(&mut user.impersonate, args.as_user.as_ref());
    override_field(&mut user.impersonate_uid, args.as_uid.as_ref());
    if !args.as_group.is_empty() {
        user.impersonate_groups = Some(args.as_group.clone());
    }
}

fn override_field(field: &mut Option<String>, value: Option<&String>) {
    if let Some(value) = value {
        *field = Some(value.clone());
    }
}

fn config(
    cluster: &Cluster,
    mut user: AuthInfo,
    namespace: Option<String>,
) -> Result<Config, ClusterError> {
    let server = cluster
        .server
        .as_deref()
        .filter(|server| !server.is_empty())
        .ok_or_else(|| {
            ClusterError::Config(
                "the kubeconfig's cluster has no server address; pass one with --server".to_owned(),
            )
        })?;
    // Like kubectl, accept `10.0.0.1:6443`.
    let url = if server.contains("://") {
        server.to_owned()
    } else {
        format!("https://{server}")
    };
    let url: http::Uri = url
        .parse()
        .ok()
        .filter(|url: &http::Uri| {
            url.host().is_some() && matches!(url.scheme_str(), Some("http" | "https"))
        })
        .ok_or_else(|| {
            ClusterError::Config(format!("`{server}` is not the address of an API server"))
        })?;
    // Like kubectl, use no credentials without TLS.
    if url.scheme_str() == Some("http") {
        forget_tokens(&mut user);
        user.client_certificate = None;
        user.client_certificate_data = None;
        user.client_key = None;
        user.client_key_data = None;
    }
    // The only public way to have the client read the certificates of the authority.
    let exec_cluster = ExecAuthCluster::try_from(cluster).map_err(|error| {
        ClusterError::Unreadable(format!(
            "the certificate authority of {server}: {}",
            root_cause(&error)
        ))
    })?;
    let mut config = Config::new(url);
    config.root_cert = exec_cluster
        .certificate_authority_data
        .as_deref()
        .map(certificates)
        .transpose()?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.disable_compression = cluster.disable_compression.unwrap_or(false);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.proxy_url = proxy::choose(cluster.proxy_url.as_deref(), &config.cluster_url, |name| {
        std::env::var(name).ok()
    })?;
    if let Some(namespace) = namespace.filter(|name| !name.is_empty()) {
        config.default_namespace = namespace;
    }
    if let Some(plugin) = user
        .exec
        .as_mut()
        .filter(|plugin| plugin.provide_cluster_info)
    {
        plugin.cluster = Some(exec_cluster);
    }
    config.auth_info = user;
    Ok(config)
}

fn certificates(pem: &[u8]) -> Result<Vec<Vec<u8>>, ClusterError> {
    let blocks = pem::parse_many(pem).map_err(|error| {
        ClusterError::Config(format!(
            "the certificate authority is not in PEM format: {error}"
        ))
    })?;
    Ok(blocks
        .into_iter()
        .filter(|block| block.tag() == "CERTIFICATE")
        .map(pem::Pem::into_contents)
        .collect())
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client has many errors, and new versions add more"
)]
fn describe(error: &KubeconfigError, path: &Path) -> ClusterError {
    let path = path.display();
    ClusterError::Unreadable(match error {
        KubeconfigError::ReadConfig(error, _) => {
            format!("the kubeconfig {path} cannot be read: {error}")
        }
        KubeconfigError::Parse(error) => {
            let why = error.to_string();
            let why = why.lines().next().unwrap_or_default();
            format!(
                "the kubeconfig {path} is not valid: {}",
                why.trim_start_matches("error: ")
            )
        }
        KubeconfigError::KindMismatch | KubeconfigError::ApiVersionMismatch => {
            format!(
                "the kubeconfig {path} has another kind or API version than the files before it"
            )
        }
        other => format!(
            "the kubeconfig {path} cannot be used: {}",
            root_cause(other)
        ),
    })
}

fn root_cause(error: &KubeconfigError) -> String {
    super::error::root_cause(error)
}
