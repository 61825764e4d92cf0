//! The roles in contrib, for a user who has nothing else.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::{ClusterObject, Namespace, command, run};

/// The user who has the roles of contrib/rbac.yaml.
pub(super) const OPERATOR: &str = "dba";

/// Returns a role of contrib/roles-by-command.yaml: `status` for `kubectl-stateful-status`.
#[track_caller]
fn documented(name: &str) -> Value {
    let file = include_str!("../../../contrib/roles-by-command.yaml");
    let roles = serde_saphyr::from_multiple::<Value>(file).expect("roles");
    roles
        .into_iter()
        .find(|role| role["metadata"]["name"] == format!("kubectl-stateful-{name}"))
        .expect("a documented role")
}

impl Namespace {
    /// Binds documented roles to a user. Its cluster-scoped objects are deleted with the result.
    #[track_caller]
    pub(crate) fn grant(&self, user: &str, roles: &[&str]) -> Vec<ClusterObject> {
        let mut objects = Vec::new();
        for role in roles {
            let (mut manifest, name) = (documented(role), format!("{}-{user}-{role}", self.name));
            manifest["metadata"]["name"] = name.as_str().into();
            self.apply_objects(std::slice::from_ref(&manifest));
            if manifest["kind"] == "Role" {
                self.kubectl(&[
                    "create",
                    "rolebinding",
                    &name,
                    "--role",
                    &name,
                    "--user",
                    user,
                ])
                .ok();
            } else {
                self.kubectl(&[
                    "create",
                    "clusterrolebinding",
                    &name,
                    "--clusterrole",
                    &name,
                    "--user",
                    user,
                ])
                .ok();
                objects.extend(
                    ["clusterrole", "clusterrolebinding"]
                        .map(|kind| ClusterObject::new(kind, &name)),
                );
            }
        }
        objects
    }

    /// From now on, the program has only the roles for `status`, those for all changes, and these.
    #[track_caller]
    pub(crate) fn restrict_to(&self, roles: &[&str]) -> Vec<ClusterObject> {
        self.act_as("restricted");
        self.grant(
            "restricted",
            &[&["status", "status-cluster", "change", "journal"], roles].concat(),
        )
    }

    /// From now on, the program has the roles of contrib/rbac.yaml, bound as docs/rbac.md does it.
    /// The cluster-scoped objects are the same for all tests, and stay.
    pub(super) fn use_roles_of_contrib(&self) {
        let roles = include_str!("../../../contrib/rbac.yaml");
        let mut objects = serde_saphyr::from_multiple::<Value>(roles).expect("roles");
        for (kind, role) in [
            ("RoleBinding", "kubectl-stateful-operate"),
            ("ClusterRoleBinding", "kubectl-stateful-inspect-all-pods"),
            ("ClusterRoleBinding", "kubectl-stateful-operate-nodes"),
            ("ClusterRoleBinding", "kubectl-stateful-operate-volumes"),
            ("ClusterRoleBinding", "kubectl-stateful-volume-usage"),
        ] {
            let group = "rbac.authorization.k8s.io";
            objects.push(json!({
                "apiVersion": format!("{group}/v1"),
                "kind": kind,
                "metadata": {"name": role},
                "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": role},
                "subjects": [{"apiGroup": group, "kind": "User", "name": OPERATOR}],
            }));
        }
        self.apply_objects(&objects);
        self.act_as(OPERATOR);
    }

    /// From now on, the program runs as this user, unless it gets `--as`.
    pub(crate) fn act_as(&self, user: &str) {
        let config = run(
            "kubectl",
            &["config", "view", "--raw", "--flatten", "-o", "json"],
        )
        .ok();
        let mut config: Value = serde_json::from_str(&config).expect("a kubeconfig");
        for login in config["users"].as_array_mut().expect("users") {
            login["user"]["as"] = user.into();
        }
        let path = self.kubeconfig.get_or_init(|| {
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.kubeconfig", self.name))
        });
        std::fs::write(path, config.to_string()).expect("a kubeconfig");
    }

    /// Prepares a command that starts the program.
    pub(super) fn program(&self, name: &str) -> Command {
        let mut program = command(name);
        program.envs(self.kubeconfig.get().map(|path| ("KUBECONFIG", path)));
        program
    }
}
