//! File systems that hide a part of a PVC, although no manifest names them.
//!
//! The container runtime mounts a temporary directory at each `VOLUME` of an image. If a PVC is
//! mounted above that path, the server writes beside it, and only the container itself shows that.
//! <https://docs.docker.com/reference/dockerfile/#volume>
//!
//! The question is added to the probe of an engine, so that it costs no further request.

use crate::model::{Answer, ContainerSpec, Pod, Probe, ProbeOutput, Script};

/// The ID of the output with one mount point on each line.
const ID: &str = "inner-mounts";

/// Defines `print_inner_mounts`.
pub(crate) const SCRIPT: &str = include_str!("inner_mounts.sh");

/// Begins each line that `inner_mounts.sh` prints.
const PREFIX: &str = "== inner mount ";

/// Makes a script print the mounts inside the PVCs of its container, before its own output.
pub(crate) fn add_to(probe: &mut Probe, pod: &Pod) {
    let mut containers = pod.containers.iter();
    let Some(container) = containers.find(|container| container.name == probe.container) else {
        return;
    };
    let mut calls = String::new();
    for (volume, path) in &container.mounts {
        let is_claim = pod.claims.iter().any(|(name, _)| name == volume);
        // The kernel prints other characters with escapes, and the shell needs no quotes for these.
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/-_.".contains(letter);
        if is_claim && path.starts_with('/') && path.chars().all(is_plain) {
            calls += "print_inner_mounts ";
            calls += path.trim_end_matches('/');
            calls += "\n";
        }
    }
    if !calls.is_empty() && Script::of(&probe.argv).is_some() {
        let question = Script::assemble(&[SCRIPT, &calls], &[]).swap_remove(2);
        probe.argv[2].insert_str(0, &format!("{question}\n"));
    }
}

/// Takes those lines out of the output of such a probe, and returns them as an output of their own.
pub(crate) fn split_off(output: &mut ProbeOutput) -> Option<ProbeOutput> {
    let Answer::Ended { stdout, .. } = &mut output.answer else {
        return None;
    };
    let mut mount_points = String::new();
    let mut rest = stdout.as_str();
    while let Some((line, next)) = rest
        .strip_prefix(PREFIX)
        .and_then(|text| text.split_once('\n'))
    {
        mount_points += line;
        mount_points += "\n";
        rest = next;
    }
    if mount_points.is_empty() {
        return None;
    }

    *stdout = rest.to_owned();
    Some(ProbeOutput {
        id: ID.to_owned(),
        answer: Answer::Ended {
            exit_code: 0,
            stdout: mount_points,
            stderr: String::new(),
        },
        obstacle: None,
        ..output.clone()
    })
}

/// The mount points inside the PVCs of a container that have files, and that its pod does not
/// declare. Their files end with that container.
pub(crate) fn undeclared<'o>(
    outputs: &'o [ProbeOutput],
    pod: &Pod,
    container: &ContainerSpec,
) -> Vec<&'o str> {
    let mut own = outputs.iter();
    let own = own.find(|output| output.id == ID && output.pod_uid == pod.meta.uid);
    let Some(Answer::Ended { stdout, .. }) = own.map(|output| &output.answer) else {
        return Vec::new();
    };
    let is_declared = |point: &str| {
        let mut paths = container.mounts.iter().map(|(_, path)| path);
        paths.any(|path| path.trim_end_matches('/') == point)
    };
    stdout.lines().filter(|point| !is_declared(point)).collect()
}
