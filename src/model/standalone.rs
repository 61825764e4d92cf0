//! A PVC that belongs to no member is treated as the only volume of a StatefulSet with 0 replicas.
//! So it has plans, a lock and a journal like any other, although that StatefulSet does not exist.

use super::storage::short_hash;
use super::{Namespace, PodName, Uid, Workload, WorkloadName};

/// Begins the name of such a StatefulSet. That of a real one has no dot.
const PREFIX: &str = "pvc.";

/// The annotation of a created pod with the uid of such a StatefulSet. Kubernetes would delete a
/// pod whose owner does not exist.
pub const STANDALONE_OWNER: &str = "kubectl-stateful.io/owner";

/// The PVC for which a StatefulSet of this name stands; `None` for a real one.
pub fn standalone_claim(set: &str) -> Option<&str> {
    set.strip_prefix(PREFIX)
}

/// It does not depend on the uid of the PVC, which a migration replaces.
pub fn standalone_uid(namespace: &Namespace, claim: &str) -> Uid {
    Uid(format!(
        "pvc-{}",
        short_hash(&format!("{namespace}/{claim}"))
    ))
}

impl WorkloadName {
    pub fn for_claim(claim: &str) -> Self {
        Self(format!("{PREFIX}{claim}"))
    }

    pub fn is_standalone(&self) -> bool {
        standalone_claim(&self.0).is_some()
    }

    /// `statefulset/db`, or `pvc/data`.
    pub fn with_kind(&self) -> String {
        if self.is_standalone() {
            self.to_string()
        } else {
            format!("statefulset/{self}")
        }
    }
}

impl Workload {
    pub fn is_standalone(&self) -> bool {
        standalone_claim(&self.meta.name).is_some()
    }
}

impl std::fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match standalone_claim(&self.0) {
            Some(claim) => write!(f, "pvc/{claim}"),
            None => f.pad(&self.0),
        }
    }
}

impl std::fmt::Display for PodName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match standalone_claim(&self.0).and_then(|rest| rest.strip_suffix("-0")) {
            Some(claim) => write!(f, "pvc/{claim}"),
            None => f.pad(&self.0),
        }
    }
}
