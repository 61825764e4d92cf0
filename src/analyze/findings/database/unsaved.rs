//! A Redis server that cannot save. The usual cures for a volume restart the pod, and so would
//! discard the data in its memory.

use serde_json::json;

use crate::analyze::facts::context::SetContext;
use crate::engine_api::Engine;
use crate::engines;
use crate::model::{Call, Code, Command, Finding, Pod, Remedy, Request, Verb};
use crate::phrase::{CommandLine, command, is_plain};

const KEEP_RUNNING: &str =
    "DO NOT restart the pod or edit its template: its newest data is only in memory";

/// Replaces the advice of the tables, and adds a warning to that of all other findings.
pub(crate) fn protect(context: &SetContext<'_>, engine: &str, findings: &mut [Finding]) {
    let is_unsaved = |finding: &Finding| finding.code == Code::PersistenceFails;
    let Some(first) = findings.iter().position(is_unsaved) else {
        return;
    };
    let warning = format!(
        "do not restart {} or edit the pod template before it has saved its data",
        findings[first].subject
    );

    for finding in findings {
        if is_unsaved(finding) {
            advise(context, engine, finding);
        } else if !finding.options.is_empty() {
            finding
                .options
                .insert(0, Remedy::new(warning.clone(), None));
        }
    }
}

fn advise(context: &SetContext<'_>, engine: &str, finding: &mut Finding) {
    finding.options.retain(keeps_server_running);

    let pod = context
        .pods()
        .find(|pod| finding.subject.is_pod(&pod.name()));
    let Some((engine, pod)) = engines::by_name(engine).zip(pod) else {
        finding.options.insert(0, Remedy::new(KEEP_RUNNING, None));
        return;
    };
    let action = format!("{KEEP_RUNNING}; first copy it to this machine");
    finding
        .options
        .insert(0, Remedy::new(action, dump(engine, pod)));

    let logged = finding.logged();
    if logged.is_empty() || logged.contains("permission denied") {
        finding.options.push(Remedy::new(
            "for \"Permission denied\", give the volume to the server's user from a second pod, as \
             root; set fsGroup only after a successful save",
            chown(context, engine, pod),
        ));
    }
}

fn keeps_server_running(option: &Remedy) -> bool {
    option.command.as_ref().is_some_and(|command| {
        matches!(
            command.calls[..],
            [Call::Read(Verb::Logs, _) | Call::Plugin(_, Request::Resize { .. })]
        )
    })
}

fn dump(engine: &Engine, pod: &Pod) -> Option<Command> {
    let method = engine.dump?;
    let namespace = &pod.meta.namespace;
    let diskless = engines::DUMP_WITHOUT_DISK.without_arguments();
    let diskless = diskless.line(&pod.meta.name, namespace);
    let copy = method.line(&pod.name(), namespace);
    Some(Call::Line(diskless.and(copy)).into())
}

/// Pods on one node can share a `ReadWriteOnce` volume, and that node has the image of the server.
fn chown(context: &SetContext<'_>, engine: &Engine, pod: &Pod) -> Option<Command> {
    let server = engines::server(engine, context.workload, pod)?;
    let user = server
        .run_as_user
        .or(context.workload.template.run_as_user)?;
    let node = pod.node.as_ref()?;
    let [(volume, claim)] = &pod.claims[..] else {
        return None;
    };
    let (_, path) = server
        .mounts
        .iter()
        .find(|(mounted, _)| mounted == volume)?;
    // With a subPath, the rest of the volume may belong to other programs.
    if server.sub_paths.contains_key(path) || !server.image.split('@').all(is_plain) {
        return None;
    }

    let node = command("{}", &[node]);
    let claim = command("{}", &[claim]);
    let overrides = json!({"spec": {
        "nodeName": node,
        "securityContext": {"runAsUser": 0},
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}],
        "containers": [{
            "name": "chown",
            "image": server.image,
            "command": ["chown", "-hR", user.to_string(), "/v"],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        }],
    }});
    let run = command(
        "run {}-chown -n {} --rm --attach --restart Never",
        &[&pod.meta.name, &pod.meta.namespace],
    );
    let arguments = format!("{run} --image {} --overrides '{overrides}'", server.image);
    Some(Call::Line(CommandLine::new(arguments)).into())
}
