//! The application: it writes numbers all the time, and records those that were acknowledged.

use std::collections::BTreeSet;

use serde_json::json;

use super::world::{Server, World};
use crate::support::{BackgroundLoops, Namespace, eventually};

const POSTGRES: &str = r#"
query() { PGPASSWORD=not-a-secret timeout 5 psql -U postgres -XAtq -h "$1" -c "$2"; }
create() { query "$1" 'CREATE TABLE IF NOT EXISTS written (n bigint)'; }
put() { query "$1" "INSERT INTO written VALUES ($2)"; }
rows() { query "$1" 'SELECT n FROM written'; }"#;

/// `admin` outlasts a new password of root.
const MYSQL: &str = r#"
query() { MYSQL_PWD=not-a-secret timeout 5 mysql -u "$1" -BN -h "$2" -e "$3"; }
create() {
  query root "$1" "CREATE DATABASE IF NOT EXISTS shop;
    CREATE TABLE IF NOT EXISTS shop.written (n BIGINT PRIMARY KEY);
    CREATE USER IF NOT EXISTS app IDENTIFIED BY 'not-a-secret', admin IDENTIFIED BY 'not-a-secret';
    GRANT ALL ON shop.* TO app; GRANT CREATE USER, RELOAD ON *.* TO admin"
}
put() { query "$user" "$1" "INSERT INTO shop.written VALUES ($2)"; }
rows() { query root "$1" 'SELECT n FROM shop.written'; }"#;

const REDIS: &str = r#"
query() { REDISCLI_AUTH=not-a-secret timeout 5 redis-cli -h "$@"; }
create() { [ "$(query "$1" PING)" = PONG ]; }
put() { [ "$(query "$1" SET "k:$2" 1 $expiry)" = OK ]; }
rows() { query "$1" KEYS 'k:*' | cut -c3-; }"#;

const FILES: &str = r#"
query() { timeout 5 bash -c 'exec 3<>/dev/tcp/$0/80 && echo $1 >&3 && cat <&3' "$1" "$2"; }
create() { query "$1" rows; }
put() { [ "$(query "$1" "$2")" = "$2" ]; }
rows() { query "$1" rows; }"#;

/// The functions `create HOST`, `put HOST NUMBER` and `rows HOST`.
pub(super) fn functions(world: &World) -> String {
    let user = if world.writes_as_root { "root" } else { "app" };
    let expiry = if world.keys_expire { "EX 86400" } else { "" };
    let functions = match world.server {
        Server::Postgres => POSTGRES,
        Server::Mariadb | Server::Mysql => MYSQL,
        Server::Redis => REDIS,
        Server::Files => FILES,
    };
    format!("user={user} expiry='{expiry}'{functions}\n")
}

pub(super) struct Client<'a> {
    pub(super) namespace: &'a Namespace,
    pub(super) world: &'a World,
}

impl Client<'_> {
    pub(super) const NODE: &'static str = "node-3";

    /// Creates its pod and its table, and begins to write.
    pub(super) fn install(&self) {
        let server = &self.world.usual_statefulset()["spec"]["template"]["spec"]["containers"][0];
        let image = match self.world.server {
            Server::Files => json!("docker.io/library/redis:7"),
            Server::Postgres | Server::Mariadb | Server::Mysql | Server::Redis => {
                server["image"].clone()
            }
        };
        let container = json!({
            "name": "client",
            "image": image,
            "imagePullPolicy": "Never",
            "command": ["sleep", "infinity"],
        });
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "client"},
            "spec": {"nodeName": Self::NODE, "containers": [container]},
        });
        self.namespace.apply(&pod.to_string());
        let wait = [
            "wait",
            "pod/client",
            "--for=condition=Ready",
            "--timeout=2m",
        ];
        self.namespace.kubectl(&wait).ok();
        eventually("a table", || {
            self.run(&format!("create {}", self.world.address()))
        });
        self.begin();
    }

    fn loops(&self) -> BackgroundLoops<'_> {
        BackgroundLoops {
            namespace: self.namespace,
            pod: "client",
            container: "client",
        }
    }

    pub(super) fn begin(&self) {
        self.loops().begin(&format!(
            "{}n=${{EPOCHREALTIME/./}}; put {} $n && echo $n >>/tmp/acknowledged; \
             read -t 0.5 -u 8 || true",
            functions(self.world),
            self.world.address()
        ));
    }

    pub(super) fn end(&self) {
        self.loops().end();
    }

    #[track_caller]
    pub(super) fn until_written(&self) {
        self.loops().until_written(2);
    }

    pub(super) fn acknowledged(&self) -> BTreeSet<u64> {
        self.loops().acknowledged()
    }

    /// Only the first `count` writes, and those from now on, remain expected.
    pub(super) fn forget_after(&self, count: usize) {
        let script = format!("sed -i '{},$d' /tmp/acknowledged", count + 1);
        self.run(&script).expect("a shorter record");
    }

    pub(super) fn run(&self, script: &str) -> Result<String, String> {
        let script = functions(self.world) + script;
        let result = self.namespace.exec("client", &["bash", "-c", &script]);
        match result.code {
            0 => Ok(result.stdout),
            _ => Err(result.stderr),
        }
    }

    pub(super) fn rows_on(&self, host: &str) -> Result<BTreeSet<u64>, String> {
        let rows = self.run(&format!("rows {host}"))?;
        Ok(rows.lines().filter_map(|line| line.parse().ok()).collect())
    }
}
