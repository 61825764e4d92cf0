//! What earlier versions have left on objects, and must not be taken for somebody else's.

/// Whether a taint is the fence of a failover in journal format 2. Without it, the failed primary
/// would start on its node as a second one.
pub fn is_fence_taint(key: &str) -> bool {
    key.starts_with("kubectl-stateful.io/fenced-")
}

/// Whether the uid in the `claimRef` of a PV is the fence of journal format 3. It means the same as
/// a reference to a keeper that was not created yet.
pub fn is_fence_uid(uid: &str) -> bool {
    uid == "fenced"
}
