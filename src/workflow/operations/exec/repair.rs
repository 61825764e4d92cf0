//! Runs a repair of `exec`. Its hosts come from the cluster, and a value passes from one member to
//! another only through a check of its type.

use std::io::{Read as _, Write as _};
use std::process::{Child, Stdio};

use super::{hand_over, not_started};
use crate::cluster::Cluster;
use crate::collect::read_recipients;
use crate::engine_api::RepairCall;
use crate::execute::kubectl_exec;
use crate::failure::{Failure, FailureKind};
use crate::model::{PodName, Recipient, RecipientKind, Uid};
use crate::planner::{Situation, session};
use crate::terminal::Written;
use crate::workflow::context::Context;

/// The most that is read of a value. The member may be compromised.
const MAX_VALUE_BYTES: u64 = 4096;

pub(super) async fn run(
    context: &Context,
    cluster: &Cluster,
    situation: &Situation<'_>,
    pod: &PodName,
    call: &RepairCall,
) -> Result<(), Failure> {
    if call.output().is_some() {
        let value = read_value(context, situation, pod, call)?;
        let (Written::All | Written::ReaderGone) = context.ui.print(&value)?;
        return Ok(());
    }

    let argv = with_hosts(cluster, situation, pod, call.argv()).await?;
    let Some((name, source)) = call.source() else {
        return Err(hand_over(context, situation, pod, &argv));
    };
    let other = session::member(situation, name).ok_or_else(|| {
        let why = format!("{name} is no pod of {}", situation.display());
        Failure::new(FailureKind::Usage, why)
    })?;
    let value = read_value(context, situation, &other, &source)?;

    // As an argument, the value would be in the audit log of the API server.
    let streams = [Stdio::piped(), Stdio::inherit()];
    let mut kubectl = start(context, situation, pod, &argv, streams)?;
    if let Some(mut input) = kubectl.stdin.take() {
        // If the repair has ended already, its exit code tells why.
        let _ = writeln!(input, "{value}");
    }
    require_success(&mut kubectl, pod)
}

/// Adds the addresses that the script asks for.
async fn with_hosts(
    cluster: &Cluster,
    situation: &Situation<'_>,
    pod: &PodName,
    mut argv: Vec<String>,
) -> Result<Vec<String>, Failure> {
    if let Some(kind) = RecipientKind::needed_by(&argv) {
        let sets = situation.statefulsets();
        let sets: Vec<Uid> = sets.map(|set| set.meta.uid.clone()).collect();
        let table = read_recipients(cluster, situation.namespace(), kind, &sets).await?;
        argv = table.add_to(&argv);
    }
    let set = situation.set_of(pod.as_str());
    if set.service.is_empty() {
        return Ok(argv);
    }
    Ok(Recipient::member(set, pod.as_str()).add_as_own_host(&argv))
}

/// Runs a repair that prints a value. Any other output is not shown: it may be a password.
fn read_value(
    context: &Context,
    situation: &Situation<'_>,
    pod: &PodName,
    call: &RepairCall,
) -> Result<String, Failure> {
    let streams = [Stdio::null(), Stdio::piped()];
    let mut kubectl = start(context, situation, pod, &call.argv(), streams)?;
    let mut bytes = Vec::new();
    if let Some(output) = kubectl.stdout.take() {
        output.take(MAX_VALUE_BYTES).read_to_end(&mut bytes)?;
    }
    require_success(&mut kubectl, pod)?;

    let value = String::from_utf8_lossy(&bytes).into_owned();
    match call.output() {
        Some(kind) if !kind.accepts(&value) => Err(Failure::new(
            FailureKind::Refused,
            format!("the answer of {pod} is no {}", kind.noun()),
        )),
        Some(_) | None => Ok(value),
    }
}

fn start(
    context: &Context,
    situation: &Situation<'_>,
    pod: &PodName,
    argv: &[String],
    [input, output]: [Stdio; 2],
) -> Result<Child, Failure> {
    let container = session::container(situation, pod);
    kubectl_exec(
        false,
        &context.connect,
        situation.namespace(),
        pod,
        &container,
    )
    .args(argv)
    .stdin(input)
    .stdout(output)
    .spawn()
    .map_err(|error| not_started(&error))
}

fn require_success(kubectl: &mut Child, pod: &PodName) -> Result<(), Failure> {
    if kubectl.wait()?.success() {
        return Ok(());
    }
    let why = format!("the repair has failed in {pod}");
    Err(Failure::new(FailureKind::Unexpected, why))
}
