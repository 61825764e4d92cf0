//! Pods that a finalizer of the program keeps after they have stopped.

use super::{Namespace, eventually, run};

/// Removes the finalizers of all pods of a namespace.
pub(super) fn remove_finalizers(namespace: &str) {
    let query = "jsonpath={.items[?(@.metadata.finalizers)].metadata.name}";
    let pods = run("kubectl", &["get", "pods", "-n", namespace, "-o", query]).ok();
    for pod in pods.split_whitespace() {
        let patch = r#"{"metadata": {"finalizers": null}}"#;
        // The pod may be gone by now.
        run(
            "kubectl",
            &[
                "patch",
                "pod",
                pod,
                "-n",
                namespace,
                "--type=merge",
                "-p",
                patch,
            ],
        );
    }
}

impl Namespace {
    /// Does what is commonly advised for pods that are stuck terminating.
    pub(crate) fn remove_finalizers(&self) {
        remove_finalizers(&self.name);
    }

    /// Whether any pod has a finalizer of the program.
    pub(crate) fn has_held_pods(&self) -> bool {
        self.field("pod", "{.items[*].metadata.finalizers}")
            .contains("kubectl-stateful")
    }

    /// Whether a pod is held, and its containers have ended.
    pub(crate) fn is_held_down(&self, pod: &str) -> bool {
        let state = self
            .try_field(
                &format!("pod/{pod}"),
                "{.status.phase} {.metadata.finalizers}",
            )
            .unwrap_or_default();
        let has_ended = state.starts_with("Succeeded") || state.starts_with("Failed");
        has_ended && state.contains("kubectl-stateful")
    }

    #[track_caller]
    pub(crate) fn until_held_down(&self, pod: &str) {
        eventually("a held pod that has ended", || {
            if self.is_held_down(pod) {
                Ok(())
            } else {
                Err(format!("{pod} runs, or is not held"))
            }
        });
    }

    /// Deletes a pod, if it exists, and waits until it has stopped. kubectl would wait for ever for
    /// a pod that is held.
    #[track_caller]
    pub(crate) fn stop_pod(&self, pod: &str) {
        let uid = || self.try_field(&format!("pod/{pod}"), "{.metadata.uid}");
        let before = uid();
        if before.is_none() {
            return;
        }
        self.kubectl(&["delete", "pod", pod, "--wait=false", "--ignore-not-found"])
            .ok();
        eventually("a pod that has stopped", || {
            if uid() != before || self.is_held_down(pod) {
                Ok(())
            } else {
                Err(format!("{pod} is terminating"))
            }
        });
    }
}
