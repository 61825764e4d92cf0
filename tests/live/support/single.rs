//! A database of one member, as most people install it, with rows and a client.

use super::{Namespace, READY, eventually};

/// The StatefulSet, its Secret and the Service of its clients are all called `db`.
pub(crate) struct Single {
    name: &'static str,
    tag: &'static str,
    port: u16,
    mount: &'static str,
    /// The items of `env`.
    variables: &'static str,
    /// A script that sends the statement `$0` through the Service, with the password `$1`.
    client: &'static str,
    seed: &'static str,
    /// Writes, and prints the number of the rows of `seed`.
    check: &'static str,
}

impl Single {
    /// The password in the manifest.
    pub(crate) const PASSWORD: &str = "first-password";

    pub(crate) const POSTGRES: Self = Self {
        name: "postgres",
        tag: "17",
        port: 5432,
        mount: "/var/lib/postgresql/data",
        variables: "{name: PGDATA, value: /var/lib/postgresql/data/pgdata}, {name: \
                    POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}",
        client: r#"PGCONNECT_TIMEOUT=10 PGPASSWORD=$1 psql -h db -U postgres -XAtqc "$0""#,
        seed: "create table if not exists orders as select generate_series(1, 1000) id",
        check: "insert into orders values (0); select count(*) from orders where id > 0",
    };

    /// As applications bundle it: the superuser and the database are called `shop`.
    pub(crate) const POSTGRES_OF_SHOP: Self = Self {
        variables: "{name: PGDATA, value: /var/lib/postgresql/data/pgdata}, {name: POSTGRES_USER, \
                    value: shop}, {name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, \
                    key: password}}}",
        client: r#"PGCONNECT_TIMEOUT=10 PGPASSWORD=$1 psql -h db -U shop -XAtqc "$0""#,
        ..Self::POSTGRES
    };

    pub(crate) const MARIADB: Self = Self {
        name: "mariadb",
        tag: "10.11",
        port: 3306,
        mount: "/var/lib/mysql",
        variables: "{name: MARIADB_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: \
                    password}}}",
        client: r#"MYSQL_PWD=$1 mysql --connect-timeout=10 -h db -uroot -Ne "$0""#,
        seed: "create database if not exists shop; create or replace table shop.orders as select \
               seq id from shop.seq_1_to_1000",
        check: "insert into shop.orders values (0); select count(*) from shop.orders where id > 0",
    };

    /// It has no password, and its statements are Lua.
    pub(crate) const REDIS: Self = Self {
        name: "redis",
        tag: "7",
        port: 6379,
        mount: "/data",
        variables: "",
        client: r#"timeout 20 redis-cli -e -h db eval "$0" 0"#,
        seed: "for id = 1, 1000 do redis.call('sadd', 'orders', id) end",
        check: "redis.call('incr', 'checks') return redis.call('scard', 'orders')",
    };

    /// Returns the manifest, to be changed with [`super::edited`].
    pub(crate) fn manifest(&self) -> String {
        let Self {
            name,
            tag,
            port,
            mount,
            variables,
            ..
        } = self;
        let password = Self::PASSWORD;
        format!(
            "
apiVersion: v1
kind: Secret
metadata: {{name: db}}
stringData: {{password: {password}}}
---
apiVersion: v1
kind: Service
metadata: {{name: db-hl}}
spec: {{clusterIP: None, selector: {{app: db}}, ports: [{{port: {port}}}]}}
---
apiVersion: v1
kind: Service
metadata: {{name: db}}
spec: {{selector: {{app: db}}, ports: [{{port: {port}}}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: db, labels: {{app: db}}}}
spec:
  serviceName: db-hl
  replicas: 1
  selector: {{matchLabels: {{app: db}}}}
  template:
    metadata: {{labels: {{app: db}}}}
    spec:
      containers:
      - name: {name}
        image: docker.io/library/{name}:{tag}
        args: []
        env: [{variables}]
        ports: [{{containerPort: {port}}}]
        readinessProbe: {{tcpSocket: {{port: {port}}}, periodSeconds: 2}}
        volumeMounts: [{{name: data, mountPath: {mount}}}]
{}",
            Self::CLAIM_TEMPLATE
        )
    }

    /// The end of the manifest, which the `volumes` of the pod can replace.
    pub(crate) const CLAIM_TEMPLATE: &str = "  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      storageClassName: local-path
      resources: {requests: {storage: 1Gi}}
";

    /// Starts the database and the pod `client`, and writes the rows.
    #[track_caller]
    pub(crate) fn start(&self, namespace: &Namespace, manifest: &str) {
        let Self { name, tag, .. } = self;
        let with_client = format!(
            "{manifest}
---
apiVersion: v1
kind: Pod
metadata: {{name: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{{name: client, image: 'docker.io/library/{name}:{tag}', command: [sleep, 1d]}}]
"
        );
        namespace.start(&with_client, "db", 1);
        namespace.until_field("pod/client", READY, "True");
        self.query(namespace, Self::PASSWORD, self.seed);
    }

    /// Sends a statement through the Service until it succeeds, and returns its output.
    #[track_caller]
    pub(crate) fn query(&self, namespace: &Namespace, password: &str, statement: &str) -> String {
        eventually(statement, || {
            let result = namespace.exec("client", &["sh", "-c", self.client, statement, password]);
            if result.code != 0 {
                return Err(result.combined());
            }
            Ok(result.stdout.trim().to_owned())
        })
    }

    /// Proves that a client logs in, writes, and finds all rows.
    #[track_caller]
    pub(crate) fn assert_serves(&self, namespace: &Namespace, password: &str) {
        assert_eq!(self.query(namespace, password, self.check), "1000");
    }
}
