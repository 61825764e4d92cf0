//! The permissions that effects need, and the roles of `contrib/rbac.yaml` that grant them.

use crate::phrase::{Text, list, text};

const NAMESPACE_ROLE: &str = "kubectl-stateful-operate";
const READ_ROLE: &str = "kubectl-stateful-inspect-cluster";
const PODS_ROLE: &str = "kubectl-stateful-inspect-all-pods";
const NODES_ROLE: &str = "kubectl-stateful-operate-nodes";
const VOLUMES_ROLE: &str = "kubectl-stateful-operate-volumes";

/// A permission in the StatefulSet's namespace, or for objects that are in none.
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
        matches!(
            self.resource,
            "nodes"
                | "persistentvolumes"
                | "storageclasses"
                | "csinodes"
                | "volumeattachments"
                | "volumesnapshotclasses"
        )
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
    let mut roles = Vec::new();
    let mut others = Vec::new();
    for permission in missing {
        match (permission.verb, permission.resource) {
            ("patch", "nodes") => roles.push(NODES_ROLE),
            ("get" | "patch" | "delete", "persistentvolumes") => roles.push(VOLUMES_ROLE),
            (
                _,
                "nodes"
                | "persistentvolumes"
                | "storageclasses"
                | "csinodes"
                | "volumeattachments"
                | "volumesnapshotclasses",
            ) => roles.push(READ_ROLE),
            // No role has these, because they can direct a Service to any address.
            ("get" | "patch", "endpoints" | "endpointslices") => {
                others.push(format!("the permission to {permission}"));
            }
            _ => roles.push(NAMESPACE_ROLE),
        }
    }
    roles.sort_unstable();
    roles.dedup();
    // Both roles include the reads.
    if roles.contains(&NODES_ROLE) || roles.contains(&VOLUMES_ROLE) {
        roles.retain(|role| *role != READ_ROLE);
    }
    ask_for(&roles, &others)
}

/// The fix for a user who may change neither nodes nor PVs.
pub fn ask_for_cluster_role() -> Text {
    ask_for(&[NODES_ROLE, VOLUMES_ROLE], &[])
}

/// The fix for a user who may not cordon a node.
pub fn ask_for_nodes_role() -> Text {
    ask_for(&[NODES_ROLE], &[])
}

/// The fix for a user who may not bind a PV to another PVC.
pub fn ask_for_volumes_role() -> Text {
    ask_for(&[VOLUMES_ROLE], &[])
}

/// The fix for a user who may not read the heartbeat of a node, or its pods in other namespaces.
pub fn ask_for_pods_role() -> Text {
    ask_for(&[PODS_ROLE], &[])
}

fn ask_for(roles: &[&str], others: &[String]) -> Text {
    let mut wanted = Vec::new();
    for role in roles {
        let binding = if *role == NAMESPACE_ROLE {
            "RoleBinding"
        } else {
            "ClusterRoleBinding"
        };
        wanted.push(format!("the role {role} (with a {binding})"));
    }
    if let Some(last) = wanted.last_mut() {
        last.push_str(" of contrib/rbac.yaml");
    }
    wanted.extend_from_slice(others);
    text!("ask an administrator for {}", list(&wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_role_is_named_once_and_only_if_it_has_the_permission() {
        let patch = |resource| Permission::new("patch", "", resource);
        let missing = [
            Permission::new("get", "", "nodes"),
            patch("nodes"),
            patch("endpoints"),
        ];
        assert_eq!(
            role_to_ask_for(&missing),
            "ask an administrator for the role kubectl-stateful-operate-nodes (with a \
             ClusterRoleBinding) of contrib/rbac.yaml and the permission to patch endpoints"
        );
        assert!(role_to_ask_for(&[patch("pods")]).contains("operate (with a RoleBinding)"));
    }

    #[test]
    fn the_named_roles_exist() {
        let roles = include_str!("../../contrib/rbac.yaml");
        for role in [
            NAMESPACE_ROLE,
            READ_ROLE,
            PODS_ROLE,
            NODES_ROLE,
            VOLUMES_ROLE,
        ] {
            assert!(roles.contains(&format!("name: {role}\n")), "{role}");
        }
    }
}
