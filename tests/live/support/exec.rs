//! Commands in containers. They are sent from this process, because the start of kubectl takes twice the CPU time of the command itself.
#![expect(clippy::disallowed_types, reason = "a test is a client of its own")]

use std::error::Error;

use k8s_openapi::api::core::v1::Pod;
use kube::api::AttachParams;
use kube::{Api, Client};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{CommandResult, Namespace};

impl Namespace {
    /// Runs a command in the only container of a pod.
    pub(crate) fn exec(&self, pod: &str, argv: &[&str]) -> CommandResult {
        self.exec_with(pod, &AttachParams::default(), argv)
    }

    /// Runs a command in one container of a pod.
    pub(crate) fn exec_in(&self, pod: &str, container: &str, argv: &[&str]) -> CommandResult {
        self.exec_with(pod, &AttachParams::default().container(container), argv)
    }

    /// As with kubectl, a command that cannot be started has the exit code 1.
    fn exec_with(&self, pod: &str, parameters: &AttachParams, argv: &[&str]) -> CommandResult {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let result = runtime.block_on(exec(&self.name, pod, parameters, argv));
        result.unwrap_or_else(|error| CommandResult { code: 1, stdout: String::new(), stderr: error.to_string() })
    }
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
    let (stdout, stderr, status) = tokio::join!(read(process.stdout()), read(process.stderr()), status);
    let status = status.ok_or("the connection was closed")?;
    let causes = status.details.and_then(|details| details.causes).unwrap_or_default();
    let code = match causes.into_iter().find(|cause| cause.reason.as_deref() == Some("ExitCode")) {
        Some(cause) => cause.message.unwrap_or_default().parse()?,
        None if status.status.as_deref() == Some("Success") => 0,
        None => return Err(status.message.unwrap_or_default().into()),
    };
    Ok(CommandResult { code, stdout: stdout?, stderr: stderr? })
}

async fn read(stream: Option<impl AsyncRead + Unpin>) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    stream.expect("a stream").read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
