//! A service account with exactly the Roles of docs/rbac.md.

use crate::support::{Namespace, eventually, proves};

/// Binds the Roles of `status` and of changes in docs/rbac.md to a new service account, and returns its user name.
pub(crate) fn user_with_role(namespace: &Namespace, name: &str, change: impl Fn(&str) -> String) -> String {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rbac.md")).expect("docs/rbac.md");
    let roles: Vec<&str> = page.split("```").filter_map(|block| block.strip_prefix("yaml\n")).collect();
    let role = |kind: &str| {
        let title = format!("name: kubectl-stateful-{kind}\n");
        let role = roles.iter().find(|role| role.contains(&title)).expect("a Role");
        role.replace(&title, &format!("name: {name}-{kind}\n"))
    };
    namespace.kubectl(&["create", "serviceaccount", name]).ok();
    let account = format!("{}:{name}", namespace.name);
    for (role, kind) in [(role("status"), "status"), (change(&role("change")), "change")] {
        let own = format!("{name}-{kind}");
        namespace.apply(&role);
        namespace.kubectl(&["create", "rolebinding", &own, "--role", &own, "--serviceaccount", &account]).ok();
    }
    format!("system:serviceaccount:{account}")
}

pub(crate) fn the_documented_roles_are_sufficient_for_scale_down_and_undo(namespace: &Namespace) {
    let runs = namespace.journaled_plans().len();
    let user = user_with_role(namespace, "full", str::to_owned);
    let down = |more: &[&str]| {
        let words = [&["scale-down", "db", "--replicas=2", "--yes", "--as", &user], more].concat();
        eventually("a result other than a refusal", || {
            let result = namespace.stateful(&words);
            if result.code == 4 { Err(result.stderr) } else { Ok(result) }
        })
    };
    let done = down(&[]);
    assert_eq!((done.code, namespace.replicas("db")), (0, 2), "{done:?}");
    assert!(namespace.events("db", "Changed").contains(&format!("by {user}@")));
    namespace.stateful(&["undo", "db", "--yes", "--as", &user]).ok();
    assert_eq!((namespace.replicas("db"), namespace.journaled_plans().len()), (3, runs + 2));
    let refused = down(&["--delete-pvcs"]);
    assert_eq!(refused.code, 7, "{refused:?}");
    assert!(refused.stderr.contains("missing permission to delete persistentvolumeclaims"), "{refused:?}");
    proves(format!("the Roles of docs/rbac.md are sufficient for {user}, but not for --delete-pvcs"));
}
