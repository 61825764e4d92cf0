//! What other people do to an installation, without a trace that the plugin could rely on.

use serde_json::{Value, json};

use super::client::functions;
use super::installation::Installation;
use super::world::Server;
use crate::support::eventually;

/// The number that only another database has.
pub(super) const FOREIGN_ROW: u64 = 1;

impl Installation<'_> {
    /// The application keeps its login, unless it has the same one as the plugin.
    pub(super) fn reject_login(&self) {
        let reject = r#"sed -i '1i local all all reject\nhost all all 127.0.0.1/32 reject' \
            "$PGDATA/pg_hba.conf" && kill -HUP 1"#;
        self.change_login(reject, "not-a-secret", "rotated");
    }

    pub(super) fn accept_login(&self) {
        let accept = r#"sed -i '/ reject$/d' "$PGDATA/pg_hba.conf" && kill -HUP 1"#;
        self.change_login(accept, "rotated", "not-a-secret");
    }

    /// A member that is down is left out: it may be the subject of a run that is still open.
    fn change_login(&self, of_postgres: &str, old: &str, new: &str) {
        let in_members = |script: &str| {
            for pod in self.members() {
                self.namespace.exec(&pod, &["sh", "-c", script]);
            }
        };
        match self.world.server {
            Server::Postgres => in_members(of_postgres),
            Server::Redis => {
                in_members(&format!(
                    "REDISCLI_AUTH={old} redis-cli CONFIG SET requirepass {new}"
                ));
            }
            Server::Mariadb | Server::Mysql => {
                let script = format!(
                    "query admin {} \"ALTER USER IF EXISTS root@localhost IDENTIFIED BY '{new}', \
                     root@'%' IDENTIFIED BY '{new}'\"",
                    self.world.address()
                );
                eventually("a new password", || self.client().run(&script));
            }
            Server::Files => {}
        }
    }

    /// Starts a pod on the PVC of a member, beside it.
    pub(super) fn start_second_user(&self, member: &str) {
        let container = json!({
            "name": "backup",
            "image": "docker.io/library/busybox:1",
            "command": ["sleep", "3600"],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        });
        let node = self
            .namespace
            .try_field(&format!("pod/{member}"), "{.spec.nodeName}");
        let spec = json!({"nodeName": node});
        self.start_pod("backup", spec, container, &format!("data-{member}"));
    }

    /// Runs a primary on a PVC, which is created if necessary, and writes [`FOREIGN_ROW`].
    pub(super) fn run_stranger_on(&self, claim: &str) {
        let set = &self.world.usual_statefulset()["spec"];
        if !self.namespace.claims().iter().any(|name| name == claim) {
            let object = json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {"name": claim},
                "spec": set["volumeClaimTemplates"][0]["spec"],
            });
            self.namespace.apply(&object.to_string());
        }

        let template = &set["template"]["spec"];
        let server = &template["containers"][0];
        let mut container = json!({
            "name": "server",
            "image": server["image"],
            "env": server["env"],
            "volumeMounts": [server["volumeMounts"][0]],
        });
        let (start, promote) = as_primary(self.world.server);
        container["command"] = json!(["sh", "-c", start]);
        let spec = json!({"securityContext": template["securityContext"]});
        self.start_pod("stranger", spec, container, claim);

        let write = match self.world.server {
            Server::Files => format!("echo {FOREIGN_ROW} >>/data/written"),
            Server::Postgres | Server::Mariadb | Server::Mysql | Server::Redis => format!(
                "{}{promote} && create 127.0.0.1 && \
                 {{ rows 127.0.0.1 | grep -x {FOREIGN_ROW} || put 127.0.0.1 {FOREIGN_ROW}; }}",
                functions(self.world)
            ),
        };
        let shell = if self.world.server == Server::Files {
            "sh"
        } else {
            "bash"
        };
        eventually("a foreign row", || {
            let result = self.namespace.exec("stranger", &[shell, "-c", &write]);
            (result.code == 0).then_some(()).ok_or(result.stderr)
        });
        self.kubectl("delete pod stranger --grace-period=10");
    }

    fn start_pod(&self, name: &str, mut spec: Value, mut container: Value, claim: &str) {
        container["imagePullPolicy"] = json!("Never");
        spec["containers"] = json!([container]);
        spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
        let pod =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
        self.namespace.apply(&pod.to_string());
        self.kubectl(&format!(
            "wait pod/{name} --for=condition=Ready --timeout=2m"
        ));
    }
}

/// The script that starts a server on any data, and the one that then makes it writable.
fn as_primary(server: Server) -> (&'static str, &'static str) {
    match server {
        Server::Postgres => (
            "rm -f $PGDATA/standby.signal; exec docker-entrypoint.sh postgres",
            "true",
        ),
        Server::Mariadb => (
            "rm -f /var/lib/mysql/master.info /var/lib/mysql/.my.cnf; \
             exec docker-entrypoint.sh mariadbd --server-id=100 \
             --log-bin=binlog --relay-log=relay --innodb-buffer-pool-size=32M",
            "true",
        ),
        Server::Mysql => (
            "exec docker-entrypoint.sh mysqld --server-id=100 --gtid-mode=ON \
             --enforce-gtid-consistency=ON --mysqlx=0 --innodb-buffer-pool-size=32M \
             --innodb-redo-log-capacity=16M --relay-log=relay --skip-replica-start",
            "query root 127.0.0.1 'SET PERSIST super_read_only = OFF; \
             SET PERSIST read_only = OFF; RESET REPLICA ALL'",
        ),
        Server::Redis => (
            "echo appendonly yes >redis.conf; \
             exec docker-entrypoint.sh redis.conf --requirepass not-a-secret",
            "true",
        ),
        Server::Files => ("trap exit TERM; while true; do sleep 1; done", "true"),
    }
}
