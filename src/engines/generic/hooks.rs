//! Hooks: commands in annotations of a StatefulSet that return the state of its members and drain
//! them.
//!
//! The value of each annotation is a command as a JSON array. It runs without a shell, unless it
//! starts one. `{pod}` stands for the pod to be removed.

use crate::engine_api::operation::Parameter::{OneOf, Word};
use crate::engine_api::operation::operations;
use crate::model::Workload;
use crate::phrase::mask;
use crate::plan::Operation;

/// Prints the role of its member: `primary`, `replica` or `peer`.
pub(super) const ROLE: &str = "kubectl-stateful.io/hook-role";

/// Prints the replication lag of its member in bytes.
pub(super) const LAG: &str = "kubectl-stateful.io/hook-lag";

/// Runs in the pod to be removed, before its deletion. It may run twice.
pub(super) const BEFORE_REMOVAL: &str = "kubectl-stateful.io/hook-before-removal";

/// Runs in a remaining pod, repeatedly until it succeeds: the member was removed from its cluster.
pub(super) const REMOVED: &str = "kubectl-stateful.io/hook-removed";

/// Runs in a remaining pod when a removal is undone, once the pod exists again. It may run twice.
pub(super) const UNDO_REMOVAL: &str = "kubectl-stateful.io/hook-undo-removal";

operations! {
    /// The annotation, and the pod to be removed. The command is read from the StatefulSet when the
    /// step runs.
    HOOK = "hook" (OneOf(&[BEFORE_REMOVAL, REMOVED, UNDO_REMOVAL]), Word) => |_| Vec::new();
}

/// Whether the command of an operation is in an annotation of the StatefulSet.
pub fn is_hook(operation: &Operation) -> bool {
    operation.name == HOOK.name
}

/// Builds the command of a hook from the StatefulSet.
///
/// # Errors
/// If the StatefulSet has no such hook.
pub fn hook_argv(operation: &Operation, workload: &Workload) -> Result<Vec<String>, String> {
    let [annotation, pod] = &operation.arguments[..] else {
        return Err(format!("{operation} is not a hook"));
    };
    command(workload, annotation, pod)
        .unwrap_or_else(|| Err(format!("annotation {annotation} no longer exists")))
}

/// Removes the hooks that `status` would run (`--no-hooks`).
pub fn remove_probe_hooks(workload: &mut Workload) {
    workload
        .meta
        .annotations
        .retain(|key, _| ![ROLE, LAG].contains(&key.as_str()));
}

/// Returns the command of a hook; `None` if the annotation does not exist.
///
/// # Errors
/// If the annotation is not a JSON array of strings.
pub(super) fn command(
    workload: &Workload,
    annotation: &str,
    removed_pod: &str,
) -> Option<Result<Vec<String>, String>> {
    let text = workload.meta.annotations.get(annotation)?;
    let argv = serde_json::from_str::<Vec<String>>(text)
        .ok()
        .filter(|argv| !argv.is_empty());
    Some(match argv {
        Some(argv) => Ok(argv
            .into_iter()
            .map(|arg| arg.replace("{pod}", removed_pod))
            .collect()),
        None => Err(format!(
            "annotation {annotation} is not a JSON array of strings"
        )),
    })
}

/// A command as plans show it and journals store it: complete, but without passwords, and without
/// the backticks that mark the commands of this program.
pub(super) fn display(argv: &[String]) -> String {
    // Escapes would hide a password within a script; one that is an argument needs the whole list.
    let arguments: Vec<String> = argv.iter().map(|argument| mask(argument)).collect();
    mask(&format!("{arguments:?}")).replace('\x60', "\\x60")
}

/// Whether the StatefulSet has hooks that return the state of its members.
pub(in crate::engines) fn declares_probes(workload: &Workload) -> bool {
    [ROLE, LAG]
        .iter()
        .any(|annotation| workload.meta.annotations.contains_key(*annotation))
}

/// Whether the StatefulSet has any hooks.
pub(super) fn has_hooks(workload: &Workload) -> bool {
    declares_probes(workload)
        || [BEFORE_REMOVAL, REMOVED]
            .iter()
            .any(|annotation| workload.meta.annotations.contains_key(*annotation))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_hook(text: &str) -> Option<Result<Vec<String>, String>> {
        let mut workload = Workload::default();
        workload
            .meta
            .annotations
            .insert(REMOVED.to_owned(), text.to_owned());
        command(&workload, REMOVED, "web-2")
    }

    #[test]
    fn hooks_are_json_arrays_in_which_the_removed_pod_is_replaced() {
        let argv = parse_hook(r#"["sh", "-c", "test ! -e /members/{pod}"]"#);
        assert_eq!(
            argv,
            Some(Ok(["sh", "-c", "test ! -e /members/web-2"]
                .map(str::to_owned)
                .to_vec()))
        );
        for bad in ["", "[]", "sh -c true", r#"["sh", 1]"#, r#"{"a": "b"}"#] {
            assert!(parse_hook(bad).is_some_and(|read| read.is_err()), "{bad}");
        }
        assert_eq!(command(&Workload::default(), REMOVED, "web-2"), None);
    }
}
