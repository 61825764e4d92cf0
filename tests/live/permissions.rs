//! The roles of docs/rbac.md on a real API server.

use crate::support::{Namespace, eventually, proves};

/// The Roles that every change needs in the namespace.
pub(crate) const CHANGE: [&str; 3] = ["status", "change", "journal"];

pub(crate) fn the_documented_roles_are_sufficient_for_scale_down_and_undo(namespace: &Namespace) {
    let (runs, user) = (namespace.journaled_plans().len(), "scaler");
    namespace.grant(user, &[&CHANGE[..], &["scale-down"]].concat());
    let down = |more: &[&str]| {
        let words = [
            &["scale-down", "db", "--replicas=2", "--yes", "--as", user],
            more,
        ]
        .concat();
        eventually("a result other than a refusal", || {
            let result = namespace.stateful(&words);
            if result.code == 4 {
                Err(result.stderr)
            } else {
                Ok(result)
            }
        })
    };
    let done = down(&[]);
    assert_eq!((done.code, namespace.replicas("db")), (0, 2), "{done:?}");
    assert!(
        namespace
            .events("db", "Changed")
            .contains(&format!("by {user}@"))
    );
    namespace
        .stateful(&["undo", "db", "--yes", "--as", user])
        .ok();
    assert_eq!(
        (namespace.replicas("db"), namespace.journaled_plans().len()),
        (3, runs + 2)
    );
    let refused = down(&["--delete-pvcs"]);
    assert_eq!(refused.code, 7, "{refused:?}");
    assert!(
        refused
            .stderr
            .contains("missing permission to delete persistentvolumeclaims"),
        "{refused:?}"
    );
    proves(format!(
        "the Roles of docs/rbac.md are sufficient for {user}, but not for --delete-pvcs"
    ));

    namespace.changes(&[
        "scale-down",
        "db",
        "--replicas=2",
        "--yes",
        "--journal-namespace",
        "default",
    ]);
    namespace.changes(&["undo", "db", "--yes", "--journal-namespace", "default"]);
    assert_eq!(
        (namespace.replicas("db"), namespace.journaled_plans().len()),
        (3, runs + 2)
    );
    proves("a run and its undo keep their journals in another namespace");
}
