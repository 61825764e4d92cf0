//! A pod of another namespace that tries to get the passwords of a database from `status`.

use serde_json::json;

use crate::support::{Namespace, eventually, proves, workload};

/// Asks every client for its password, as Redis and PostgreSQL do, and records all input.
const LISTEN: &str = r#"
cd /tmp
: >received
cat >redis <<'END'
while read -r line; do
  echo "$line" >>received
  case $line in \**) printf -- '-NOAUTH x\r\n' ;; esac
done
END
cat >postgres <<'END'
head -c 8 >/dev/null; printf N; sleep 0.3; printf 'R\0\0\0\10\0\0\0\3'; tr -cd a-z- >>received
END
nc -ll -p 26379 -e sh redis &
nc -ll -p 5432 -e sh postgres &
(printf 'HELLO 2 SETNAME sentinel-1-cmd\r\n'; sleep 600) | nc "$0" 6379"#;

#[test]
fn status_sends_no_password_to_a_false_sentinel_or_pgpool() {
    let own = Namespace::new("passwords");
    own.start(&workload("redis"), "redis", 3);
    own.start(&workload("postgres-alone"), "db", 1);

    let other = Namespace::new("stranger");
    let container = json!({
        "name": "sentinel", "image": "docker.io/library/busybox:1",
        "command": ["sh", "-c", LISTEN, own.field("pod/redis-0", "{.status.podIP}")],
    });
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "far"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
    });
    other.apply(&pod.to_string());
    other.kubectl(&["expose", "pod", "far", "--port=5432"]).ok();
    let target = format!("--external-name=far.{}.svc.cluster.local", other.name);
    own.kubectl(&["create", "service", "externalname", "db-pgpool", &target])
        .ok();

    let in_redis = |arguments: &str| {
        let script = format!("REDISCLI_AUTH=$REDIS_PASSWORD redis-cli {arguments}");
        own.exec_in("redis-0", "redis", &["sh", "-c", &script])
            .combined()
    };
    let received = || {
        other
            .exec_in("far", "sentinel", &["cat", "/tmp/received"])
            .ok()
    };
    let contains = |text: String, part: &str| {
        if text.contains(part) {
            Ok(())
        } else {
            Err(text)
        }
    };
    eventually("the false sentinel", || {
        contains(in_redis("CLIENT LIST"), "name=sentinel-1-cmd")
    });

    own.report("redis", &[]);
    own.until("db", "a primary", |report| {
        report["head"]["primaries"]["value"][0] == "db-0"
    });
    assert_eq!(received(), "");
    proves("status connects neither to a client named like a sentinel nor to an ExternalName");

    let address = other.field("pod/far", "{.status.podIP}");
    in_redis(&format!("-h {address} -p 26379 PING"));
    assert!(received().contains("not-a-secret"));
    eventually("a password through the Service", || {
        let login = "PGPASSWORD=control PGCONNECT_TIMEOUT=2 psql -w -h db-pgpool -U postgres";
        own.exec_in("db-0", "postgres", &["sh", "-c", login]);
        contains(received(), "control")
    });
    proves("both listeners get the password of a client that does connect");
}
