//! Servers that respond to their administrator, while a client cannot log in or write.

use itertools::Itertools;

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::is_primary_label;
use crate::engine_api::answer::identifier;
use crate::engine_api::clients::{Blocker, Observation, Trouble, Worker};
use crate::engine_api::repair::RESET_PASSWORD;
use crate::engine_api::{Engine, RepairCall};
use crate::engines;
use crate::model::{
    Call, Code, Command, Finding, Known, Member, Meta, Pod, Remedy, Request, Role, Severity,
    Topology, Variant,
};
use crate::phrase::{bytes, count, duration, is_plain};

/// The largest `autovacuum_freeze_max_age`: autovacuum has failed if a database gets older.
const OLD_TRANSACTION_AGE: u32 = 2_000_000_000;

/// PostgreSQL assigns no transaction IDs once only 3 million are left.
/// <https://www.postgresql.org/docs/current/routine-vacuuming.html#VACUUM-FOR-WRAPAROUND>
const FINAL_TRANSACTION_AGE: u32 = (1 << 31) - 1 - 3_000_000;

/// Shorter waits for a lock are part of ordinary work.
const LONG_WAIT_SECONDS: u32 = 30;

/// A member with a pod.
struct Server<'s> {
    database: &'s DatabaseContext<'s>,
    context: &'s SetContext<'s>,
    engine: &'static Engine,
    topology: &'s Topology,
    member: &'s Member,
    pod: &'s Pod,
}

fn servers<'s>(
    database: &'s DatabaseContext<'s>,
    context: &'s SetContext<'s>,
    engine: &str,
    topology: &'s Topology,
) -> Vec<Server<'s>> {
    let engine = engines::by_name(engine);
    let server = |member: &'s Member| {
        Some(Server {
            database,
            context,
            engine: engine?,
            topology,
            member,
            pod: context.ordinal_of(&member.pod)?.pod?,
        })
    };
    topology.members.iter().filter_map(server).collect()
}

pub(crate) fn find(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut Vec<Finding>,
) {
    for server in servers(database, context, engine, topology) {
        for observation in Observation::all(context.index.outputs(server.pod)) {
            let Some(finding) = server.judge(observation) else {
                continue;
            };
            // One command cures the collations of all databases, and the probe of the role cannot
            // tell where a setting is from.
            let is_same = |other: &Finding| other.reference() == finding.reference();
            if finding.code == Code::CollationChanged && findings.iter().any(is_same) {
                continue;
            }
            if finding.code == Code::PrimaryReadOnly {
                findings.retain(|other| !is_same(other));
            }
            findings.push(finding);
        }
    }
}

/// Adds the engine's commands to the findings of other rules, after the advice of the tables.
pub(crate) fn add_cures(
    database: &DatabaseContext<'_>,
    context: &SetContext<'_>,
    engine: &str,
    topology: &Topology,
    findings: &mut [Finding],
) {
    for server in servers(database, context, engine, topology) {
        for finding in findings.iter_mut().filter(|finding| {
            finding.subject.is_pod(&server.member.pod)
                || finding.variant == Some(Variant::OnlyNode) && topology.members.len() == 1
        }) {
            server.add_cure(finding);
        }
    }
}

impl Server<'_> {
    fn judge(&self, observation: Observation<'_>) -> Option<Finding> {
        match observation {
            Observation::Untested if !self.engine.clients.probe.is_empty() => Some(
                Finding::new(
                    Severity::Note,
                    Code::ProbeFailed,
                    self.pod,
                    "has an incomplete status",
                )
                .evidence("the test of its logins has not ended"),
            ),
            Observation::Untested
            | Observation::Listens(_)
            | Observation::Loopback(_)
            | Observation::Standalone => None,
            Observation::Rejected { user, sessions } => self.rejected(user, sessions),
            Observation::ReadOnly { setting, database } => self.read_only(setting, database),
            Observation::Memory {
                used,
                limit,
                is_adjustable,
            } => {
                let mut finding = self.memory(used, limit)?;
                if is_adjustable {
                    finding
                        .options
                        .splice(..0, self.more_memory(used.max(limit)));
                }
                Some(finding)
            }
            Observation::TransactionAge(age) => self.wraparound(age),
            Observation::Collation {
                database,
                recorded,
                actual,
            } => Some(self.collation(database, recorded, actual)),
            Observation::Locks {
                waiting,
                seconds,
                blocker,
            } => self.locks(waiting, seconds, blocker),
            Observation::Errors { counter, number } => Some(
                Finding::new(
                    Severity::Warning,
                    Code::ErrorsRepeat,
                    self.pod,
                    "has recently counted errors",
                )
                .evidence(format!("{} is {number}", identifier(counter))),
            ),
            Observation::UnreachableWorker(worker) => Some(self.unreachable(worker)),
            Observation::MissingDatabase { name, owner } => {
                Some(self.missing_database(name, owner))
            }
            Observation::ProtectedMode(refusals) => Some(self.protected(refusals)),
        }
    }

    fn missing_database(&self, name: &str, owner: &str) -> Finding {
        let predicate = format!("lacks database {}, which its pod names", identifier(name));
        let finding = Finding::new(
            Severity::Warning,
            Code::MemberNotServing,
            self.pod,
            predicate,
        );
        let mut finding = finding
            .why("the image creates it only on an empty volume")
            .option("if the data is in another database, correct the name", None);
        let creation = self.cure(Trouble::MissingDatabase { name, owner });
        finding.options.extend(creation);
        finding
    }

    fn protected(&self, refusals: u64) -> Finding {
        let predicate = "refuses all other pods in protected mode";
        let mut finding = Finding::new(
            Severity::Critical,
            Code::MemberNotServing,
            self.pod,
            predicate,
        )
        .evidence(format!("{} rejected", count(refusals, "connection")));
        finding.options.extend(self.cure(Trouble::ProtectedMode));
        finding
    }

    fn locks(&self, waiting: u32, seconds: u32, blocker: Option<Blocker<'_>>) -> Option<Finding> {
        if seconds < LONG_WAIT_SECONDS {
            return None;
        }
        let predicate = format!(
            "has {} waiting for a lock, for up to {}",
            count(waiting, "session"),
            duration(seconds)
        );
        let mut finding = Finding::new(
            Severity::Warning,
            Code::SessionsBlocked,
            self.pod,
            predicate,
        );
        // A transaction that is younger than the wait has not caused it.
        let Some(blocker) = blocker.filter(|one| one.is_certain || one.seconds >= seconds) else {
            return Some(finding);
        };

        finding.evidence = Some(format!(
            "{} session {} of user {}, {} in a transaction of {}",
            if blocker.is_certain {
                "it is held by"
            } else {
                "the oldest transaction is that of"
            },
            blocker.session,
            identifier(blocker.user),
            if blocker.is_idle { "idle" } else { "active" },
            duration(blocker.seconds)
        ));
        let session = blocker.session;
        finding.options.extend(self.cure(Trouble::Lock { session }));
        Some(finding)
    }

    fn unreachable(&self, worker: Worker<'_>) -> Finding {
        let Worker {
            database,
            node,
            group,
            host,
            port,
        } = worker;
        let predicate = format!("gets no response from worker {group}");
        let finding = Finding::new(Severity::Critical, Code::DataUnserved, self.pod, predicate)
            .why("queries of its shards fail");
        let listed = format!("pg_dist_node has {}:{port}", identifier(host));
        if let Some(pod) = self.primary_of_group(group)
            && let Some(address) = &pod.ip
            && !pod.is_host(host)
            && let Some(update) = self.cure(Trouble::MovedWorker {
                database,
                node,
                pod: &pod.meta.name,
            })
        {
            return finding
                .evidence(format!("{listed}, and {} is at {address}", pod.meta.name))
                .remedy(update);
        }
        let update = "bring that worker back, or give the coordinator its new address with \
                      `pg_catalog.citus_update_node`";
        finding.evidence(listed).option(update, None)
    }

    /// The ready pod that Patroni has labelled as the primary of a Citus group.
    fn primary_of_group(&self, group: u32) -> Option<&Pod> {
        let is_primary = |pod: &&Pod| {
            let labels = &pod.meta.labels;
            pod.is_ready()
                && engines::citus_group(pod, self.pod) == Some(group)
                && labels
                    .iter()
                    .any(|(key, value)| is_primary_label(key, value))
        };
        let pods = self.context.index.pods_in(self.context.namespace());
        pods.iter().filter(is_primary).exactly_one().ok()
    }

    fn add_cure(&self, finding: &mut Finding) {
        if finding.variant == Some(Variant::OnlyNode) {
            finding.options = Vec::from_iter(self.cure(Trouble::NoPlaceForReplicas));
        }
        if finding.code == Code::PersistenceFails {
            let trouble = if finding.variant == Some(Variant::AppendOnly) {
                Trouble::RewriteFailed
            } else {
                Trouble::SaveFailed
            };
            finding.options.extend(self.cure(trouble));
        }
        if finding.code == Code::ConnectionsExhausted
            && let Some(connections) = self.member.connections
        {
            finding.options.extend(self.cure(Trouble::NoConnections {
                limit: connections.limit,
            }));
        }
        if finding.code == Code::PrimaryReadOnly
            && self.should_accept_writes()
            && finding
                .options
                .iter()
                .all(|option| option.command.is_none())
            && let Some(cure) = self.cure(Trouble::ReadOnly {
                setting: "default_transaction_read_only",
                database: None,
            })
        {
            finding.options = vec![cure];
        }
    }

    fn rejected(&self, user: &str, sessions: u32) -> Option<Finding> {
        if !is_plain(user) {
            return None;
        }
        let predicate = format!("rejects the password of {user} that the pod has");
        let finding =
            |severity| Finding::new(severity, Code::PasswordRejected, self.pod, predicate);
        // After a rotation only the pod has the old password, and a reset would lock clients out.
        if sessions > 0 {
            return Some(
                finding(Severity::Note)
                    .evidence(format!("that user has {}", count(sessions, "session")))
                    .why("its clients may have a newer password than the pod"),
            );
        }

        // The application may work as another user, or through a pooler in the pod.
        let severity = match self.member.sessions.value() {
            Some(all) if all.total() == 0 => Severity::Critical,
            Some(_) | None => Severity::Warning,
        };
        let mut finding = finding(severity).why(
            "clients with that password cannot log in; a server does not follow changes of its \
             Secret",
        );
        finding.options.extend(self.reset(user));
        Some(finding.option(
            "if another password works, put it into the Secret; the pod gets it at a restart",
            None,
        ))
    }

    fn reset(&self, user: &str) -> Option<Remedy> {
        let action = "unless clients have a newer password, set that of the pod";
        if let Some(repair) = self.engine.named_repair(RESET_PASSWORD, &[user]) {
            return Some(Remedy::new(action, self.exec(&repair)));
        }

        let is_standalone = Observation::all(self.context.index.outputs(self.pod))
            .iter()
            .any(|observation| matches!(observation, Observation::Standalone));
        if !is_standalone {
            return None;
        }
        let words = [RESET_PASSWORD, user].map(str::to_owned);
        let repair = self.engine.stopped_repair(&words)?.ok()?;
        let debug = self.context.plugin(Request::Debug {
            pod: self.member.pod.clone(),
            image: None,
            copy: false,
            command: repair.words(),
        });
        Some(Remedy::new(action, debug).remark("the member restarts, and keeps its data"))
    }

    /// A run or a person makes a member read-only to fence it, and so does a group without a
    /// majority. A member without a pod may be the primary.
    fn should_accept_writes(&self) -> bool {
        let is_primary = self.member.role == Known::Value(Role::Primary);
        let all_have_pods = self
            .database
            .ordinals()
            .all(|one| one.pod.is_some() || !one.wanted);
        !self.context.has_run()
            && !self.topology.has_lost_majority
            && (is_primary || all_have_pods)
            && self.member.role != Known::Value(Role::Replica)
            && self.topology.members.iter().all(|other| {
                other.pod == self.member.pod || other.role == Known::Value(Role::Replica)
            })
    }

    fn read_only(&self, setting: &str, database: Option<&str>) -> Option<Finding> {
        if !self.should_accept_writes() || !is_plain(setting) || !database.is_none_or(is_plain) {
            return None;
        }
        let evidence = match database {
            Some(database) => format!("{setting} is on in database {database}"),
            None => format!("{setting} is on"),
        };
        Some(
            Finding::new(
                Severity::Warning,
                Code::PrimaryReadOnly,
                self.pod,
                "is read-only",
            )
            .evidence(evidence)
            .why("clients cannot write")
            .remedy(self.cure(Trouble::ReadOnly { setting, database })?),
        )
    }

    fn memory(&self, used: u64, limit: u64) -> Option<Finding> {
        // A replica ignores the limit.
        if self.member.role == Known::Value(Role::Replica) {
            return None;
        }
        // A full server drops just below its limit whenever a client frees its buffers.
        let (severity, predicate) = match used.saturating_mul(100).checked_div(limit)? {
            0..95 => return None,
            95..99 => (Severity::Warning, "has little memory left"),
            _ => (Severity::Critical, "has no memory left"),
        };
        Some(
            Finding::new(severity, Code::MemoryExhausted, self.pod, predicate)
                .evidence(format!(
                    "{} used, maxmemory is {}",
                    bytes(used),
                    bytes(limit)
                ))
                .why("at the limit, writes are refused (OOM): maxmemory-policy evicts no key")
                .option(
                    "delete keys, or raise maxmemory together with the memory of the container; \
                     only for a cache, set maxmemory-policy to allkeys-lru",
                    None,
                ),
        )
    }

    /// Half as much again, if a quarter of the container remains for buffers and for a fork.
    fn more_memory(&self, needed_bytes: u64) -> Option<Remedy> {
        let container = engines::server(self.engine, self.context.workload, self.pod)?;
        let room = container.limits.memory_bytes.unwrap_or(u64::MAX) / 4 * 3;
        if room < needed_bytes.saturating_add(needed_bytes / 10) {
            return None;
        }
        self.cure(Trouble::NoMemory {
            new_limit_bytes: room.min(needed_bytes.saturating_add(needed_bytes / 2)),
        })
    }

    fn wraparound(&self, age: u32) -> Option<Finding> {
        if age <= OLD_TRANSACTION_AGE {
            return None;
        }
        let left = FINAL_TRANSACTION_AGE.saturating_sub(age);
        let severity = Severity::critical_if(left == 0);
        let predicate = format!("has {left} transaction IDs left");
        let mut finding = Finding::new(severity, Code::WraparoundNear, self.pod, predicate)
            .why("without any, writes are refused to prevent a wraparound");
        finding.options.extend(self.cure(Trouble::Wraparound));
        Some(finding)
    }

    fn collation(&self, database: &str, recorded: &str, actual: &str) -> Finding {
        let predicate = "sorts text with another collation version than its indexes";
        let mut finding = Finding::new(
            Severity::Warning,
            Code::CollationChanged,
            self.pod,
            predicate,
        )
        .evidence(format!(
            "database {} has {}, the image {}",
            identifier(database),
            identifier(recorded),
            identifier(actual)
        ))
        .why("queries may miss rows, and unique indexes may admit duplicates");
        finding.options.extend(self.cure(Trouble::Collation));
        finding
    }

    fn cure(&self, trouble: Trouble<'_>) -> Option<Remedy> {
        let cure = (self.engine.clients.cure)(trouble)?;
        Some(Remedy::new(cure.action, self.exec(&cure.repair)))
    }

    fn exec(&self, repair: &RepairCall) -> Command {
        let Meta {
            name, namespace, ..
        } = &self.pod.meta;
        Command::from(Call::Line(repair.line(name, namespace)))
    }
}
