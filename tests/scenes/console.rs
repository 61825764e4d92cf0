//! `exec` chooses the member, and hands over to kubectl. The live tests run the clients.

use crate::exec::{fails, prints};
use crate::postgres::postgres;
use crate::recorded;
use crate::running::Output;
use crate::scene::Scene;

/// Runs `exec` with a kubectl that prints its arguments, and exits with 3.
fn exec(scene: &Scene, arguments: &str) -> Output {
    let fake = concat!(
        r#"mkdir -p fake; printf '#!/bin/sh\nprintf "%%s " "$@"; exit 3' >fake/kubectl; "#,
        "chmod +x fake/*"
    );
    scene.shell(&format!(
        "{fake}; PATH=$PWD/fake:$PATH kubectl-stateful exec -n shop {arguments}"
    ))
}

#[test]
fn kubectl_gets_the_member_the_identity_and_the_command() {
    let scene = postgres();
    let output = exec(&scene, "db --as ann --as-group dba -- pg_dump -n public").expect_exit(3);
    assert!(
        output
            .stdout
            .starts_with("exec --stdin --as=ann --as-group=dba --namespace=shop "),
        "{output:?}"
    );
    assert!(output.stdout.ends_with(" pg_dump -n public "), "{output:?}");
    assert!(
        output.contains("pod/db-0 -- sh -c") && output.contains("db-0 (primary) in namespace shop"),
        "{output:?}"
    );
    assert!(
        exec(&scene, "db --replica")
            .expect_exit(3)
            .contains("(replica)")
    );
    assert!(exec(&scene, "db-2").expect_exit(3).contains("pod/db-2 -- "));
    exec(&scene, "db-2 --replica").expect_exit(2);
}

#[test]
fn no_primary_is_guessed() {
    let scene = postgres();
    scene.exec(|_, _| fails("psql: error: Connection refused"));
    assert!(
        exec(&scene, "db --as ann --as-group dba")
            .contains("status db -n shop --as ann --as-group dba`")
    );
    assert!(
        exec(&scene, "db")
            .expect_exit(4)
            .contains("no known primary")
    );
    assert!(
        exec(&scene, "db --replica")
            .expect_exit(4)
            .contains("no working replica")
    );
    assert!(exec(&scene, "db-1").expect_exit(3).contains("role unknown"));
    scene.exec(|_, _| prints(recorded("postgres/17/promote-db-0.json")));
    assert!(
        exec(&scene, "db")
            .expect_exit(4)
            .contains("several primaries")
    );
}

#[test]
fn an_engine_without_a_client_gets_a_shell_if_its_image_has_one() {
    let scene = Scene::new("mq", "rabbitmq:4", 1);
    scene.exec(|_, _| fails("no response"));
    assert!(
        exec(&scene, "mq-0")
            .expect_exit(3)
            .stdout
            .ends_with("-- sh ")
    );
    let scene = Scene::new("kv", "quay.io/coreos/etcd:v3.5.21", 1);
    scene.exec(|_, _| fails("no response"));
    assert!(exec(&scene, "kv-0").expect_exit(2).contains("-- COMMAND"));
}

#[test]
fn an_unknown_engine_needs_a_command_which_runs_without_a_shell() {
    let scene = Scene::in_namespace("shop");
    scene.add_stateful_set("q", "busybox:1.37", 1);
    assert!(exec(&scene, "q").expect_exit(2).contains("-- COMMAND"));
    assert!(
        exec(&scene, "q -- ls /")
            .expect_exit(3)
            .stdout
            .ends_with("pod/q-0 -- ls / ")
    );
}

#[test]
fn a_repair_runs_only_with_arguments_of_their_types() {
    let scene = postgres();
    let ended = exec(&scene, "db -- end-session 41").expect_exit(3);
    assert!(ended.stdout.ends_with(" kubectl-stateful 41 "), "{ended:?}");
    for words in [
        "end-session '1); DROP'",
        "end-session",
        "allow-writes host=other",
    ] {
        let refused = exec(&scene, &format!("db -- {words}")).expect_exit(2);
        assert_eq!(refused.stdout, "", "{words}");
    }
}

#[test]
fn a_repair_gets_the_addresses_of_pods_from_the_cluster() {
    let scene = Scene::new("db", "redis:7", 2);
    scene.exec(|_, _| fails("no response"));
    let address = &scene.object("pods/db-1")["status"]["podIP"];
    let met = exec(&scene, "db-0 -- meet-nodes 6379 db-1").expect_exit(3);
    assert!(
        met.stdout
            .contains(&format!(" db-1={}", address.as_str().unwrap())),
        "{met:?}"
    );
}

#[test]
fn only_a_hash_passes_from_a_replica_of_redis_to_its_master() {
    let scene = Scene::new("db", "redis:7", 2);
    scene.exec(|_, _| fails("no response"));
    let with_answer = |answer: &str, words: &str| {
        let kubectl = format!(
            r#"#!/bin/sh
            case "$*" in *pod/db-1*) printf %s "{answer}" ;; *) echo "received $(cat)" ;; esac"#
        );
        scene.shell(&format!(
            "mkdir -p fake; printf %s '{kubectl}' >fake/kubectl; chmod +x fake/*; \
             PATH=$PWD/fake:$PATH kubectl-stateful exec -n shop {words}"
        ))
    };
    let hash = format!("#{}", "a".repeat(64));
    let accepted = with_answer(&hash, "db-0 -- accept-password db-1").expect_exit(0);
    assert_eq!(accepted.stdout, format!("received {hash}\n"));
    assert_eq!(with_answer(&hash, "db-1 -- password-hash").stdout, hash);

    for words in ["db-0 -- accept-password db-1", "db-1 -- password-hash"] {
        for answer in ["nopass", &format!("{hash} nopass")] {
            let refused = with_answer(answer, words).expect_exit(4);
            assert!(
                refused.stdout.is_empty() && !refused.contains("nopass"),
                "{refused:?}"
            );
        }
    }
    with_answer(&hash, "db-0 -- accept-password other-0").expect_exit(2);
}
