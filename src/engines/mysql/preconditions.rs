//! The checks and preparations before a primary stops accepting writes. They are the same for a
//! switchover, an exchange, a restart and a migration. None of them refuses a failover.

use super::clients::END_SESSION;
use super::operations;
use super::probed_pod::{ProbedPod, ProbedPods, source};
use super::result_tables::{Row, cell};
use super::server::Server;
use crate::engine_api::answer::{identifier, quoted, stdout_of};
use crate::engine_api::replication::describe_untested_logins;
use crate::engine_api::script::probe_argv;
use crate::engine_api::{MemberServer, ProbeAnswers};
use crate::model::{ContainerName, Namespace, Objection, Probe, Rule};
use crate::phrase::{Text, text};
use crate::plan::{Step, Timeout, Undo};

const LOGIN_PROBE: &str = "mysql-login";

const LOGIN_SCRIPT: &str = concat!(
    // `statements.sh` ends with these functions, which only scripts for changes have.
    "unknown() { failed; }\nexit_on_error() { failed \"$2\"; }\n",
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("shared-client.sh"),
    include_str!("statements.sh"),
    include_str!("receiver.sh"),
    include_str!("replication-login.sh"),
    include_str!("login-probe.sh")
);

/// A buffer pool up to twice the default size is left to the shutdown. The amount of dirty pages
/// cannot decide, because it changes while the user reads the plan.
const SMALL_BUFFER_POOL_BYTES: u64 = 256 << 20;

/// Longer than the limit in `flush.sh`.
const FLUSH_TIMEOUT: Timeout = Timeout::seconds(120);

/// A session that would prolong a pause of writes. `probe.sh` has the thresholds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SlowSession {
    id: u64,
    user: String,
    seconds: u64,
    activity: Activity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    /// `SET read_only` waits for it, and blocks all other writes meanwhile.
    Write,
    /// A shutdown waits for its rollback.
    LargeTransaction,
    /// It waits for a lock of a client.
    BlockedApplier,
}

impl SlowSession {
    pub(super) fn read(row: &Row) -> Option<Self> {
        let activity = match cell(row, &["kind"])? {
            "write" => Activity::Write,
            "transaction" => Activity::LargeTransaction,
            "applier" => Activity::BlockedApplier,
            _ => return None,
        };
        Some(Self {
            id: cell(row, &["id"])?.parse().ok()?,
            user: identifier(cell(row, &["user"])?),
            seconds: cell(row, &["seconds"])?.parse().ok()?,
            activity,
        })
    }
}

/// Builds the probe with which a replica tests a new connection to its source.
pub(super) fn login_probe(container: &ContainerName) -> Probe {
    Probe {
        id: LOGIN_PROBE,
        container: container.clone(),
        argv: probe_argv(LOGIN_SCRIPT, &[]),
    }
}

/// The reasons not to stop the writes of a primary now. `login_rule` decides whether the user may
/// accept a replica that cannot reconnect.
pub(super) fn objections(
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    primary: &str,
    login_rule: Rule,
) -> Vec<Objection> {
    let mut found = Vec::new();
    for replica in replicas_of(probed_pods, primary) {
        let Some(error) = login_error(answers, replica) else {
            continue;
        };
        let name = replica.name();
        let statement = if replica.server().is_some_and(Server::is_mariadb) {
            "CHANGE MASTER TO MASTER_PASSWORD"
        } else {
            "CHANGE REPLICATION SOURCE TO SOURCE_PASSWORD"
        };
        found.push(
            login_rule
                .permanent(format!("a new replication login of {name} fails: {error}"))
                .requirement("every replica must be able to reconnect")
                .fix(format!(
                    "correct the account on {primary}, or the login on {name} (`{statement}`)"
                )),
        );
    }
    if let Ok(server) = probed_pods.answer_of(primary)
        && let Some(probed) = probed_pods.named(primary)
    {
        let namespace = &probed.pod.meta.namespace;
        for session in &server.slow_sessions {
            found.extend(check_write(primary, namespace, session));
        }
    }
    found
}

fn check_write(primary: &str, namespace: &Namespace, session: &SlowSession) -> Option<Objection> {
    let SlowSession {
        id,
        user,
        seconds,
        activity,
    } = session;
    let predicate = match activity {
        Activity::Write => format!("has been writing for {seconds}s"),
        Activity::LargeTransaction => "has a million uncommitted rows or more".to_owned(),
        Activity::BlockedApplier => return None,
    };
    let objection =
        Rule::LongStatement.transient(format!("session {id} of {user} on {primary} {predicate}"));
    Some(match END_SESSION.call(&[&id.to_string()]) {
        Ok(end) => objection.fix(text!(
            "wait for it, or run {}",
            end.line(&primary, namespace)
        )),
        Err(_) => objection,
    })
}

/// A replica with little lag may still be unable to catch up during the pause.
pub(super) fn check_applier(replica: &str, server: &Server) -> Option<Objection> {
    let is_blocked = server
        .slow_sessions
        .iter()
        .any(|session| session.activity == Activity::BlockedApplier);
    if !is_blocked || server.is_delayed() {
        return None;
    }
    Some(
        Rule::LongStatement
            .transient(format!(
                "replication on {replica} waits for the lock of another session"
            ))
            .fix("wait, or end the query or backup that holds it (`SHOW PROCESSLIST`)"),
    )
}

/// The members whose receivers are connected to `primary`, or try to connect to it.
pub(super) fn replicas_of<'s, 'a>(
    probed_pods: &'s ProbedPods<'a>,
    primary: &str,
) -> Vec<&'s ProbedPod<'a>> {
    let mut replicas = Vec::new();
    for (probed, server) in probed_pods.responding() {
        let follows = server.channels.iter().any(|channel| {
            channel.has_receiver()
                && source(probed_pods, channel).is_some_and(|found| found.name() == primary)
        });
        if follows {
            replicas.push(probed);
        }
    }
    replicas
}

/// Why the source of a replica has rejected a new connection.
pub(super) fn login_error(answers: &ProbeAnswers<'_>, replica: &ProbedPod<'_>) -> Option<String> {
    let output = stdout_of(answers.outputs, replica.pod, LOGIN_PROBE).ok()?;
    output.strip_prefix("rejected ").map(quoted)
}

/// Names the replicas whose probe has run, and could not test the login.
pub(super) fn untested_logins_note(
    answers: &ProbeAnswers<'_>,
    probed_pods: &ProbedPods<'_>,
    primary: &str,
) -> Option<Text> {
    let mut untested = Vec::new();
    for replica in replicas_of(probed_pods, primary) {
        let is_untested = match stdout_of(answers.outputs, replica.pod, LOGIN_PROBE) {
            Ok(output) => output.starts_with("untested"),
            Err(_) => answers
                .outputs
                .iter()
                .any(|output| output.id == LOGIN_PROBE),
        };
        if is_untested {
            untested.push(replica.name());
        }
    }
    describe_untested_logins(&untested)
}

/// The step that shortens the shutdown of a server with a large buffer pool.
pub(super) fn flush(member: &MemberServer, server: &Server) -> Option<Step> {
    let pool_bytes: u64 = server.variable("innodb_buffer_pool_size")?.parse().ok()?;
    if pool_bytes <= SMALL_BUFFER_POOL_BYTES {
        return None;
    }
    let effect = member.command(
        format!("flush the dirty pages of {}", member.pod.name),
        operations::FLUSH.with(&[]),
    );
    let undo = Undo::not_needed("flushing changes no data");
    Some(Step::idempotent(effect, undo, FLUSH_TIMEOUT))
}
