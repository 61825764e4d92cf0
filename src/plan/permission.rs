//! The permissions that effects need, and the roles of `contrib/rbac.yaml` that grant them.

use crate::phrase::{Text, list, text};

const NAMESPACE_ROLE: &str = "kubectl-stateful-operate (with a RoleBinding)";
const CLUSTER_ROLE: &str = "kubectl-stateful-operate-cluster (with a ClusterRoleBinding)";

/// A permission in the StatefulSet's namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// `patch`.
    pub verb: &'static str,
    /// `apps`, or empty for the core group.
    pub group: &'static str,
    /// `statefulsets`.
    pub resource: &'static str,
    /// `scale`, or empty.
    pub subresource: &'static str,
}

impl Permission {
    /// Whether its objects are in no namespace.
    pub fn is_cluster_scoped(&self) -> bool {
        matches!(self.resource, "nodes" | "persistentvolumes")
    }

    /// Creates a permission; `resource` may be `RESOURCE/SUBRESOURCE`.
    pub fn new(verb: &'static str, group: &'static str, resource: &'static str) -> Self {
        let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
        Self {
            verb,
            group,
            resource,
            subresource,
        }
    }
}

impl std::fmt::Display for Permission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        write!(
            f,
            "{} {}{slash}{}",
            self.verb, self.resource, self.subresource
        )
    }
}

/// The fix for missing permissions, of which there is at least one.
pub fn role_to_ask_for(missing: &[Permission]) -> Text {
    let mut wanted = Vec::new();
    for permission in missing {
        let grant = match (permission.verb, permission.resource) {
            (
                _,
                "nodes"
                | "persistentvolumes"
                | "storageclasses"
                | "csinodes"
                | "volumeattachments"
                | "volumesnapshotclasses",
            ) => describe_role(CLUSTER_ROLE),
            // No role has these, because they can direct a Service to any address.
            ("get" | "patch", "endpoints" | "endpointslices") => {
                format!("the permission to {permission}")
            }
            _ => describe_role(NAMESPACE_ROLE),
        };
        if !wanted.contains(&grant) {
            wanted.push(grant);
        }
    }
    text!("ask an administrator for {}", list(&wanted))
}

/// The fix for a user who may not read or change objects outside the namespace.
pub fn ask_for_cluster_role() -> Text {
    role_to_ask_for(&[Permission::new("patch", "", "persistentvolumes")])
}

fn describe_role(role: &str) -> String {
    format!("the role {role} of contrib/rbac.yaml")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_role_is_named_once_and_only_if_it_has_the_permission() {
        let patch = |resource| Permission::new("patch", "", resource);
        let missing = ["nodes", "persistentvolumes", "endpoints"].map(patch);
        assert_eq!(
            role_to_ask_for(&missing),
            "ask an administrator for the role kubectl-stateful-operate-cluster (with a \
             ClusterRoleBinding) of contrib/rbac.yaml and the permission to patch endpoints"
        );
        assert!(role_to_ask_for(&[patch("pods")]).contains(NAMESPACE_ROLE));
    }
}
