//! The roles of docs/rbac.md on a real API server.

use crate::support::{Namespace, Single, eventually, plain_set, proves, run};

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

/// OpenSSL 3.0 signs certificates of version 1, which kubectl accepts and rustls does not.
#[test]
fn a_client_certificate_of_version_1_works_through_the_printed_proxy() {
    let namespace = Namespace::new("old-certificate");
    let database = Single::REDIS;
    database.start(&namespace, &database.manifest());
    let script = r#"cd "$0"
        openssl req -new -newkey rsa:2048 -nodes -subj /CN=dba -keyout v1.key -out v1.csr
        openssl x509 -req -in v1.csr -signkey v1.key -out v1.crt
        status="kubectl-stateful status db -n $1 --client-certificate v1.crt --client-key v1.key"
        hint=$($status 2>&1 | tr '\n' ' ')
        proxy=$(echo "$hint" | sed -n 's/.*keep `\(kubectl proxy[^`]*\)`.*/\1/p')
        [ -n "$proxy" ]
        eval "exec $proxy --port 0" >proxy.log &
        trap "kill $!" EXIT
        timeout 60 sh -c 'until grep -q serve proxy.log; do sleep 0.2; done'
        $status --check --server "http://$(sed 's/.* //' proxy.log)""#;
    run(
        "bash",
        &["-ec", script, &namespace.directory(), &namespace.name],
    )
    .ok();
}

#[test]
fn a_role_that_is_enough_for_kubectl_exec_learns_the_one_verb_that_it_lacks() {
    let namespace = Namespace::new("exec-verb");
    namespace.start(&plain_set("app", 1, ""), "app", 1);
    let hook = r#"kubectl-stateful.io/hook-role=["echo","peer"]"#;
    namespace.kubectl(&["annotate", "sts/app", hook]).ok();
    let allow = |role: &str, rule: &str| {
        for line in [
            format!("create role {role} {rule}"),
            format!("create rolebinding {role} --role {role} --user guest"),
        ] {
            namespace.kubectl(&line.split(' ').collect::<Vec<_>>()).ok();
        }
    };
    let status_until = |text: &str| {
        eventually(text, || {
            let screen = namespace.stateful(&["status", "app", "--as", "guest"]);
            let is_shown = screen.combined().contains(text);
            is_shown.then_some(()).ok_or(screen.combined())
        });
    };

    allow("read", "--verb get,list --resource sts,pods,pvc");
    status_until("missing permission to get and create pods/exec");
    allow("run", "--verb create --resource pods/exec");
    status_until("missing permission to get pods/exec");
    let exec = ["exec", "app-0", "--as", "guest", "--", "true"];
    namespace.kubectl(&exec).ok();
    allow("connect", "--verb get --resource pods/exec");
    status_until(" peer ");
}
