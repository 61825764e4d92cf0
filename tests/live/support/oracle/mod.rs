//! Decides whether a database is the same after a job, without asking the plugin.
//!
//! [`Oracle::begin`] sets a running database up as in production, and starts an application and
//! [traffic](super::traffic). Each check compares what a client finds with the previous check, in
//! one command in the pod `client`. The node of that pod must not fail.

mod facts;
mod objects;
mod remains;
mod screens;

use std::cell::RefCell;

pub(crate) use facts::{Difference, Topic};
pub(crate) use screens::Job;

use super::{Clients, Namespace, READY, edited, eventually, proves};
use facts::Facts;
use objects::Objects;
use remains::Remains;
use screens::Screens;

/// All passwords and tokens of the tests begin with this text.
const SECRET: &str = "not-a-secret";

/// The scripts for one kind of server.
#[derive(Clone, Copy)]
pub(crate) struct Dialect {
    functions: &'static str,
    data: &'static str,
    clients: Clients,
    /// Whether a rebuild starts a background process in another member.
    has_detached_sender: bool,
    /// The facts that prove that the setup works, besides those of all engines.
    expected: &'static [(Topic, &'static str, &'static str)],
    /// Assignments for the shell of the client: `PGPORT=5433`.
    variables: &'static str,
}

impl Dialect {
    /// Also for Patroni and repmgr. The servers need `archive_mode`: see [`with_archive`].
    pub(crate) const POSTGRES: Self = Self {
        functions: include_str!("postgres.sh"),
        data: include_str!("postgres.sql"),
        clients: Clients::Bench("postgres"),
        has_detached_sender: false,
        expected: &[
            (Topic::Setting, "TimeZone", "Asia/Tokyo"),
            (Topic::Consumer, "barman", "receives"),
            (Topic::Archive, "restore", "complete"),
        ],
        variables: "",
    };

    /// Also for MariaDB.
    pub(crate) const MYSQL: Self = Self {
        functions: include_str!("mysql.sh"),
        data: include_str!("mysql.sql"),
        clients: Clients::Bench("mysql"),
        has_detached_sender: true,
        expected: &[
            (Topic::Setting, "time_zone", "+09:00"),
            (Topic::Event, "nightly", "runs"),
        ],
        variables: "",
    };

    /// Also for Valkey.
    pub(crate) const REDIS: Self = Self {
        functions: include_str!("redis.sh"),
        data: include_str!("redis.txt"),
        clients: Clients::Bench("redis"),
        has_detached_sender: false,
        expected: &[],
        variables: "",
    };

    pub(crate) fn with_variables(self, variables: &'static str) -> Self {
        Self { variables, ..self }
    }
}

/// Turns `archive_mode` on in the workload `postgres`: a running server cannot change it.
pub(crate) fn with_archive(manifest: &str) -> String {
    edited(
        manifest,
        &[(
            "-c, wal_log_hints",
            "-c, archive_mode=on, -c, wal_log_hints",
        )],
    )
}

pub(crate) struct Oracle<'n> {
    pub(crate) namespace: &'n Namespace,
    dialect: Dialect,
    facts: RefCell<Facts>,
    objects: RefCell<Objects>,
    remains: RefCell<Remains>,
}

/// The result of a comparison.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) announced: Vec<Difference>,
    pub(crate) unannounced: Vec<Difference>,
}

impl<'n> Oracle<'n> {
    /// `route` is the host that applications write to. All pods of StatefulSets are members.
    #[track_caller]
    pub(crate) fn begin(namespace: &'n Namespace, dialect: Dialect, route: &str) -> Self {
        if namespace.try_field("pod/client", READY).is_none() {
            let members = objects::member_addresses(namespace);
            namespace.create_client(members.keys().next_back().expect("a member"));
        }
        namespace.until_field("pod/client", READY, "True");

        let address = namespace.field("pod/client", "{.status.podIP}");
        let environment = format!("ROUTE={route} ADDRESS={address} {}\n", dialect.variables);
        let files = [
            ["oracle.sh", include_str!("oracle.sh")],
            ["archive.pl", include_str!("archive.pl")],
            ["engine.sh", dialect.functions],
            ["data", dialect.data],
            ["environment", environment.as_str()],
        ];
        let script = "mkdir /tmp/oracle; cd /tmp/oracle; while (($#)); do printf %s \"$2\" >$1; \
                      shift 2; done; . ./oracle.sh; begin";
        let mut argv = vec!["bash", "-ec", script, "oracle"];
        argv.extend(files.into_iter().flatten());
        namespace.exec("client", &argv).ok();
        namespace.start_traffic(dialect.clients, route, "client", dialect.variables);

        let oracle = Self {
            namespace,
            dialect,
            facts: RefCell::default(),
            objects: RefCell::default(),
            remains: RefCell::default(),
        };
        oracle.configure_primary();
        oracle
    }

    /// Gives only the primary new settings and access rules, restores what a failover has lost, and
    /// takes a new base backup. The next check compares with the result.
    #[track_caller]
    pub(crate) fn configure_primary(&self) {
        self.sh_with_members(r#"next_round "$@""#);
        self.accept_changes();

        let facts = self.facts.borrow();
        let logins = [
            (Topic::Login, "auditor", "permitted"),
            (Topic::Login, "contractor", "rejected"),
        ];
        for (topic, name, value) in logins.iter().chain(self.dialect.expected) {
            assert_eq!(facts.get(*topic, name), Some(*value), "{topic:?} {name}");
        }
        let deviations = facts.deviating_replicas();
        assert!(deviations.is_empty(), "{deviations:#?}");
    }

    /// Makes the present state the one to compare with, after the test itself has changed it.
    #[track_caller]
    pub(crate) fn accept_changes(&self) {
        self.judge(Job::Planned);
    }

    /// Compares with the previous state, and with the screens of the runs since then. All members
    /// must be running.
    #[track_caller]
    pub(crate) fn judge(&self, job: Job) -> Verdict {
        let screens = Screens::new(&self.namespace.take_transcript(), job);
        let facts = Facts::parse(&self.sh_with_members(r#"observe "$@""#));
        self.namespace.until_traffic_flows();
        let objects = Objects::read(self.namespace);
        let remains = Remains::read(self.namespace);

        let mut differences = facts.differences_from(&self.facts.borrow());
        differences.extend(objects.differences_from(&self.objects.borrow()));
        differences.extend(remains.differences_from(&self.remains.borrow()));
        // The book names this limit: the sender of a copy outlives its parent.
        if self.dialect.has_detached_sender && screens.has_copied_a_member() {
            differences.retain(|one| one.topic != Topic::Zombie || !one.name.starts_with("sh in "));
        }
        differences.extend(screens.understated_pause(facts.pause));
        for (place, text) in [("screen", &screens.all), ("journal", &objects.journals)] {
            if text.contains(SECRET) {
                differences.push(Difference::defect(Topic::Secret, place, "has a secret"));
            }
        }

        self.facts.replace(facts);
        self.objects.replace(objects);
        self.remains.replace(remains);
        let (announced, unannounced) = differences
            .into_iter()
            .partition(|difference| screens.announce(difference));
        Verdict {
            announced,
            unannounced,
        }
    }

    /// Proves that every difference was announced, and returns those of the database.
    #[track_caller]
    pub(crate) fn assert_announced(&self, job: Job, after: &str) -> Vec<Difference> {
        let Verdict {
            mut announced,
            unannounced,
        } = self.judge(job);
        assert!(
            unannounced.is_empty(),
            "{after}: not announced: {unannounced:#?}"
        );

        announced.retain(|difference| !matches!(difference.topic, Topic::Object | Topic::Pause));
        let names: Vec<&str> = announced
            .iter()
            .map(|difference| difference.name.as_str())
            .collect();
        proves(format!(
            "{after}: the same database; announced exceptions: {names:?}"
        ));
        announced
    }

    /// Proves that only Kubernetes objects have changed, and those as announced.
    #[track_caller]
    pub(crate) fn assert_same(&self, after: &str) {
        let differences = self.assert_announced(Job::Planned, after);
        assert!(differences.is_empty(), "{after}: {differences:#?}");
    }

    /// Stops all clients, for a test that continues with an idle database.
    pub(crate) fn end(self) {
        self.namespace.stop_traffic();
        self.sh("touch stop");
    }

    /// Runs statements on a member, as the administrator.
    #[track_caller]
    pub(crate) fn query(&self, pod: &str, statements: &str) -> String {
        let address = self
            .namespace
            .field(&format!("pod/{pod}"), "{.status.podIP}");
        self.sh_with(r#"query "$1" <<<"$2""#, &[address, statements.to_owned()])
    }

    /// Waits until a query on a member has this result.
    #[track_caller]
    pub(crate) fn until(&self, pod: &str, statements: &str, expected: &str) {
        eventually(statements, || {
            let found = self.query(pod, statements);
            if found == expected {
                Ok(())
            } else {
                Err(found)
            }
        });
    }

    /// Runs a script in the pod of the client, with the functions of `oracle.sh`.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        self.sh_with(script, &[])
    }

    #[track_caller]
    fn sh_with_members(&self, script: &str) -> String {
        let members: Vec<String> = objects::member_addresses(self.namespace)
            .iter()
            .map(|(pod, address)| format!("{pod}={address}"))
            .collect();
        self.sh_with(script, &members)
    }

    #[track_caller]
    fn sh_with(&self, script: &str, arguments: &[String]) -> String {
        let script = format!(". /tmp/oracle/oracle.sh; {script}");
        let mut argv = vec!["bash", "-c", script.as_str(), "oracle"];
        argv.extend(arguments.iter().map(String::as_str));
        let output = self.namespace.exec("client", &argv).ok();
        output.trim_end_matches('\n').to_owned()
    }
}
