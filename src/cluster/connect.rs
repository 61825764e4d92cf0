//! Creates a client from flags and kubeconfig, like kubectl.

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use secrecy::ExposeSecret;

use super::error::{describe_auth, is_file_error, root_cause};
use super::kubeconfig::{self, KubeconfigEntry};
use super::{ClusterError, credentials, proxy};

/// Which cluster to connect to, and as which user. The names are those of kubectl.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectArgs {
    /// Path to the kubeconfig file [default: $KUBECONFIG, then ~/.kube/config]
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Path to the kuberc file, for its policy on credential plugins [default: $KUBERC, then
    /// ~/.kube/kuberc]
    #[arg(long, global = true, value_name = "FILE")]
    pub kuberc: Option<PathBuf>,
    /// Context of the kubeconfig to use
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Cluster of the kubeconfig to use
    #[arg(long, global = true, value_name = "NAME")]
    pub cluster: Option<String>,
    /// User of the kubeconfig to use
    #[arg(long, global = true, value_name = "NAME")]
    pub user: Option<String>,
    /// Address and port of the API server
    #[arg(long, short = 's', global = true, value_name = "URL")]
    pub server: Option<String>,
    /// Bearer token for the API server; visible to other users of this machine, prefer a kubeconfig
    #[arg(long, global = true, value_name = "TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// User to impersonate
    #[arg(long = "as", global = true, value_name = "USER")]
    pub as_user: Option<String>,
    /// Group to impersonate, can be repeated
    #[arg(long, global = true, value_name = "GROUP")]
    pub as_group: Vec<String>,
    /// UID to impersonate
    #[arg(long, global = true, value_name = "UID")]
    pub as_uid: Option<String>,
    /// File with the certificate authority of the API server
    #[arg(long, global = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub certificate_authority: Option<String>,
    /// File with a client certificate
    #[arg(long, global = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub client_certificate: Option<String>,
    /// File with the key of the client certificate
    #[arg(long, global = true, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub client_key: Option<String>,
    /// Server name to use when verifying the certificate of the API server
    #[arg(long, global = true, value_name = "NAME")]
    pub tls_server_name: Option<String>,
    /// Do not verify the certificate of the API server; this makes the connection insecure
    #[arg(long, global = true)]
    pub insecure_skip_tls_verify: bool,
    /// Do not ask the API server to compress its responses
    #[arg(long, global = true)]
    pub disable_compression: bool,
    /// For kubectl's cache, which this plugin does not have
    #[arg(long, global = true, value_name = "DIR", hide = true)]
    pub cache_dir: Option<PathBuf>,
    /// Timeout of each request to the API server, for example 1s or 2m; 0 means no timeout
    #[arg(long, global = true, value_name = "TIME", default_value = "30s")]
    #[arg(value_parser = parse_duration)]
    pub request_timeout: Duration,
    /// Whether credential plugins may prompt the user.
    #[arg(skip)]
    pub prompts: Prompts,
}

impl ConnectArgs {
    /// The contexts, clusters or users of the kubeconfig, for completion; none if it cannot be
    /// read.
    pub fn kubeconfig_names(&self, entry: KubeconfigEntry) -> Vec<String> {
        kubeconfig::names(self, entry)
    }

    /// The flags with which kubectl reaches the same cluster as the same user. A session has no
    /// timeout.
    pub fn kubectl_flags(&self) -> Vec<String> {
        let path = |path: &PathBuf| path.display().to_string();
        let values = [
            ("kubeconfig", &self.kubeconfig.as_ref().map(path)),
            ("kuberc", &self.kuberc.as_ref().map(path)),
            ("context", &self.context),
            ("cluster", &self.cluster),
            ("user", &self.user),
            ("server", &self.server),
            ("token", &self.token),
            ("as", &self.as_user),
            ("as-uid", &self.as_uid),
            ("certificate-authority", &self.certificate_authority),
            ("client-certificate", &self.client_certificate),
            ("client-key", &self.client_key),
            ("tls-server-name", &self.tls_server_name),
            (
                "insecure-skip-tls-verify",
                &self.insecure_skip_tls_verify.then(|| true.to_string()),
            ),
        ];
        let given = values
            .into_iter()
            .filter_map(|(flag, value)| Some((flag, value.as_ref()?)));
        let groups = self.as_group.iter().map(|group| ("as-group", group));
        given
            .chain(groups)
            .map(|(flag, value)| format!("--{flag}={value}"))
            .collect()
    }
}

/// Whether credential plugins may prompt the user and write to the terminal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Prompts {
    /// As configured in the kubeconfig.
    #[default]
    Allowed,
    /// Never: the user is typing a command line.
    Never,
}

/// Parses a duration like kubectl: `90`, `1s`, `2m30s`, `1h`; zero means no timeout.
///
/// # Errors
/// If the text is not a duration.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let seconds = if text.bytes().all(|byte| byte.is_ascii_digit()) {
        format!("{text}s")
    } else {
        text.to_owned()
    };
    let span: jiff::SignedDuration = seconds
        .parse()
        .map_err(|_| "write it as 30s, 2m or 1h".to_owned())?;
    Duration::try_from(span).map_err(|_| "it cannot be negative".to_owned())
}

/// A client with the address of its server and its default namespace.
pub(super) struct Connection {
    pub(super) client: Client,
    pub(super) server: String,
    pub(super) context: Option<String>,
    pub(super) namespace: String,
    /// When a token expires that nothing renews.
    pub(super) token_expiry: Option<Timestamp>,
    /// When another connection gets new credentials.
    pub(super) renewal: Option<Timestamp>,
}

/// Creates a client. Credential plugins run here, before any progress line, because they may prompt
/// the user.
pub(super) async fn connect(args: &ConnectArgs) -> Result<Connection, ClusterError> {
    let args = args.clone();
    tokio::task::spawn_blocking(move || connect_blocking(&args))
        .await
        .map_err(|error| ClusterError::Config(format!("cannot create the client: {error}")))?
}

fn connect_blocking(args: &ConnectArgs) -> Result<Connection, ClusterError> {
    let (mut config, context) = kubeconfig::configure(args)?;
    let url = config.cluster_url.to_string();
    let no_credentials = |why| {
        let server = url.trim_end_matches('/');
        ClusterError::Credentials(format!("no credentials for {server}: {why}"))
    };
    let is_due = |user: &kube::config::AuthInfo| {
        credentials::oidc_renewal(user).is_some_and(credentials::has_passed)
    };
    if is_due(&config.auth_info) {
        let errors = credentials::renew_with_kubectl(args);
        let (renewed, _) = kubeconfig::configure(args)?;
        if is_due(&renewed.auth_info) {
            let why = format!("the ID token has expired, and kubectl has not renewed it: {errors}");
            return Err(no_credentials(why));
        }
        config = renewed;
    }
    let token = config.auth_info.token.as_ref();
    let token_expiry = token.and_then(|token| credentials::expiry_of(token.expose_secret()));
    let renewal = credentials::run_plugin(&mut config.auth_info)
        .map_err(no_credentials)?
        .or(credentials::oidc_renewal(&config.auth_info));

    // `Cluster::with_timeout` has one timeout for connecting and the response together.
    config.connect_timeout = None;
    // `Cluster::get` retries: the client itself would retry for minutes without any message.
    config.default_retry = false;
    let mut server = config
        .cluster_url
        .to_string()
        .trim_end_matches('/')
        .to_owned();
    if let Some(proxy) = &config.proxy_url {
        server = format!("{server} (through the proxy {})", proxy::describe(proxy));
    }
    let namespace = config.default_namespace.clone();
    let client = Client::try_from(config).map_err(|error| to_cluster_error(&error, &server))?;
    Ok(Connection {
        client,
        server,
        context,
        namespace,
        token_expiry,
        // Credentials that are new and have expired would be fetched for every request.
        renewal: renewal.filter(|time| !credentials::has_passed(*time)),
    })
}

fn to_cluster_error(error: &kube::Error, server: &str) -> ClusterError {
    let kube::Error::Auth(error) = error else {
        let message = format!("cannot create a client for {server}: {}", root_cause(error));
        return if is_file_error(error) {
            ClusterError::Unreadable(message)
        } else {
            ClusterError::Config(message)
        };
    };
    let why = describe_auth(error, "auth-provider of the kubeconfig");
    ClusterError::Credentials(format!("no credentials for {server}: {why}"))
}
