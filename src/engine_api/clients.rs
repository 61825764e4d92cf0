//! What a client finds on a member that serves, and the commands that cure its troubles.
//!
//! Only `status` and `report` run this probe. It prints these lines:
//!
//! ```text
//! listens|loopback PORT
//! rejected|tried USER VERSION SESSIONS
//! standalone
//! read-only SETTING [DATABASE]
//! memory USED LIMIT adjustable|fixed
//! transaction-age NUMBER
//! collation DATABASE RECORDED ACTUAL
//! locks WAITING SECONDS [holder|suspect ID idle|active SECONDS USER]
//! errors COUNTER NUMBER
//! missing-database DATABASE OWNER
//! protected-mode REFUSALS
//! unreachable-worker DATABASE NODE GROUP HOST PORT
//! ```

use super::Engine;
use super::repair::{self, Repair, RepairCall};
use super::script::probe_argv;
use crate::model::{Answer, ContainerName, Pod, Probe, ProbeOutput};

const ID: &str = "clients";

const PORTS: &str = include_str!("ports.sh");

/// The answer of a probe that has not ended. `clients.sh` tries no login after that.
pub(crate) const UNTESTED: &str = "untested";

/// The owner of a pod chooses its output, and most lines make a finding.
const MAX_LINES: usize = 200;

/// An engine's part in this. Each script is a list of files.
pub(crate) struct Clients {
    /// Follows `clients.sh`. Empty if only the ports are known.
    pub(crate) probe: &'static [&'static str],
    /// The repairs for `exec`.
    pub(crate) repairs: &'static [Repair],
    /// The repairs for `debug`, which need no login.
    pub(crate) stopped_repairs: &'static [Repair],
    pub(crate) cure: fn(Trouble<'_>) -> Option<Cure>,
    /// `None` if it is unknown which of its ports is for clients.
    pub(crate) listener: Option<Listener>,
}

/// The socket for clients, and the cure for a server that has it only on the loopback interface.
pub(crate) struct Listener {
    pub(crate) default_port: u16,
    /// In the imperative, with its condition and its price.
    pub(crate) action: &'static str,
    pub(crate) opening: Opening,
}

/// How a server is made to listen on all addresses.
pub(crate) enum Opening {
    /// By a repair without arguments.
    AtOnce(Repair),
    /// By such a repair, and a restart.
    AtRestart(Repair),
    /// By an argument, which the official images pass to the server.
    ByArgument {
        argument: &'static str,
        images: &'static [&'static str],
    },
}

impl Clients {
    pub(crate) const PORTS_ONLY: Self = Self {
        probe: &[],
        repairs: &[],
        stopped_repairs: &[],
        cure: |_| None,
        listener: None,
    };
}

/// A state of a running server that a command of its engine may end.
#[derive(Clone, Copy, Debug)]
pub enum Trouble<'a> {
    ReadOnly {
        setting: &'a str,
        database: Option<&'a str>,
    },
    NoConnections {
        limit: u32,
    },
    NoMemory {
        new_limit_bytes: u64,
    },
    SaveFailed,
    RewriteFailed,
    Wraparound,
    Collation,
    /// The session with this ID holds a lock that others wait for.
    Lock {
        session: u64,
    },
    /// Shards have replicas, and there is no other node for them.
    NoPlaceForReplicas,
    MissingDatabase {
        name: &'a str,
        owner: &'a str,
    },
    ProtectedMode,
    /// The coordinator of Citus has an old address for the `node`, which runs in `pod`.
    MovedWorker {
        database: &'a str,
        node: u32,
        pod: &'a str,
    },
}

/// The repair for a trouble.
pub(crate) struct Cure {
    /// In the imperative, with its condition and its price.
    pub(crate) action: &'static str,
    pub(crate) repair: RepairCall,
}

impl Cure {
    /// `None` if an argument does not have the type of its parameter.
    pub(crate) fn new(action: &'static str, repair: Repair, arguments: &[&str]) -> Option<Self> {
        let repair = repair.call(arguments).ok()?;
        Some(Self { action, repair })
    }
}

/// A line of the probe.
#[derive(Clone, Copy)]
pub(crate) enum Observation<'a> {
    Untested,
    Listens(u16),
    /// A socket that only its own pod can reach.
    Loopback(u16),
    /// The server is in no replica set, so its passwords can be changed while it is stopped.
    Standalone,
    /// `sessions` are those of this user from other pods.
    Rejected {
        user: &'a str,
        sessions: u32,
    },
    ReadOnly {
        setting: &'a str,
        database: Option<&'a str>,
    },
    /// The bytes of a server that evicts nothing at its limit.
    Memory {
        used: u64,
        limit: u64,
        is_adjustable: bool,
    },
    TransactionAge(u32),
    Collation {
        database: &'a str,
        recorded: &'a str,
        actual: &'a str,
    },
    /// `seconds` is the longest wait.
    Locks {
        waiting: u32,
        seconds: u32,
        blocker: Option<Blocker<'a>>,
    },
    /// A counter of the server's own failures that has recently risen.
    Errors {
        counter: &'a str,
        number: u64,
    },
    UnreachableWorker(Worker<'a>),
    /// The container names a database that does not exist, and no client is connected.
    MissingDatabase {
        name: &'a str,
        owner: &'a str,
    },
    /// Redis turns all other pods away, and has done that to so many connections.
    ProtectedMode(u64),
}

/// The session that the longest wait for a lock is for.
#[derive(Clone, Copy)]
pub(crate) struct Blocker<'a> {
    /// Otherwise the server does not report holders, and this is its oldest transaction.
    pub(crate) is_certain: bool,
    pub(crate) session: u64,
    pub(crate) is_idle: bool,
    /// The age of its transaction.
    pub(crate) seconds: u32,
    pub(crate) user: &'a str,
}

/// A row of `pg_dist_node` on a coordinator of Citus.
#[derive(Clone, Copy)]
pub(crate) struct Worker<'a> {
    pub(crate) database: &'a str,
    pub(crate) node: u32,
    pub(crate) group: u32,
    pub(crate) host: &'a str,
    pub(crate) port: u16,
}

impl<'a> Blocker<'a> {
    fn parse(words: &[&'a str]) -> Option<Self> {
        let [kind, session, state, seconds, user] = *words else {
            return None;
        };
        Some(Self {
            is_certain: kind == "holder",
            session: session.parse().ok()?,
            is_idle: state == "idle",
            seconds: seconds.parse().ok()?,
            user,
        })
    }
}

impl<'a> Observation<'a> {
    /// Parses the answer among the outputs of one pod.
    pub(crate) fn all(mut outputs: impl Iterator<Item = &'a ProbeOutput>) -> Vec<Self> {
        let output = outputs.find(|output| output.id == ID);
        let Some(Answer::Ended { stdout, .. }) = output.map(|output| &output.answer) else {
            return Vec::new();
        };
        stdout
            .lines()
            .take(MAX_LINES)
            .filter_map(Self::parse)
            .collect()
    }

    fn parse(line: &'a str) -> Option<Self> {
        let words: Vec<&str> = line.split_whitespace().collect();
        Some(match words[..] {
            [UNTESTED] => Self::Untested,
            ["standalone"] => Self::Standalone,
            ["listens", port] => Self::Listens(port.parse().ok()?),
            ["loopback", port] => Self::Loopback(port.parse().ok()?),
            ["rejected", user, _, sessions] => Self::Rejected {
                user,
                sessions: sessions.parse().ok()?,
            },
            ["read-only", setting] => Self::ReadOnly {
                setting,
                database: None,
            },
            ["read-only", setting, database] => Self::ReadOnly {
                setting,
                database: Some(database),
            },
            ["memory", used, limit, kind] => Self::Memory {
                used: used.parse().ok()?,
                limit: limit.parse().ok()?,
                is_adjustable: kind == "adjustable",
            },
            ["transaction-age", age] => Self::TransactionAge(age.parse().ok()?),
            ["collation", database, recorded, actual] => Self::Collation {
                database,
                recorded,
                actual,
            },
            ["locks", waiting, seconds, ref blocker @ ..] => Self::Locks {
                waiting: waiting.parse().ok()?,
                seconds: seconds.parse().ok()?,
                blocker: Blocker::parse(blocker),
            },
            ["errors", counter, number] => Self::Errors {
                counter,
                number: number.parse().ok()?,
            },
            ["missing-database", name, owner] => Self::MissingDatabase { name, owner },
            ["protected-mode", refusals] => Self::ProtectedMode(refusals.parse().ok()?),
            ["unreachable-worker", database, node, group, host, port] => {
                Self::UnreachableWorker(Worker {
                    database,
                    node: node.parse().ok()?,
                    group: group.parse().ok()?,
                    host,
                    port: port.parse().ok()?,
                })
            }
            _ => return None,
        })
    }
}

/// The parts of an answer that keep a later probe from repeating its logins.
pub(crate) fn attempts(answer: &str) -> impl Iterator<Item = &str> {
    answer
        .lines()
        .take(MAX_LINES)
        .filter(|line| {
            ["rejected ", "tried ", UNTESTED]
                .iter()
                .any(|start| line.starts_with(start))
        })
        .map(|line| line.trim_end_matches(|letter: char| letter.is_ascii_digit()))
}

/// The part of the probe that only lists the ports.
pub(crate) fn port_probe(container: &ContainerName) -> Probe {
    Probe {
        id: ID,
        container: container.clone(),
        argv: probe_argv(PORTS, &[]),
    }
}

/// Whether the answer to [`port_probe`] shows that other pods can connect to a port.
pub(crate) fn listens_on(answer: &Answer, port: u16) -> bool {
    let wanted = format!("listens {port}");
    matches!(answer, Answer::Ended { stdout, .. } if stdout.lines().any(|line| line == wanted))
}

impl Engine {
    /// The probe for what a client finds. It repeats no login that `earlier` answers have.
    pub fn client_probe(&self, pod: &Pod, container: &ContainerName, earlier: &str) -> Probe {
        let script = format!(
            "{}{PORTS}{}",
            include_str!("clients.sh"),
            self.clients.probe.concat()
        );
        let address = pod.ip.as_deref().unwrap_or("127.0.0.1");
        Probe {
            id: ID,
            container: container.clone(),
            argv: probe_argv(&script, &[address, earlier]),
        }
    }

    /// The repair that a finding prints.
    pub fn cure(&self, trouble: Trouble<'_>) -> Option<RepairCall> {
        Some((self.clients.cure)(trouble)?.repair)
    }

    /// All repairs for `exec`, without their arguments.
    pub fn repairs(&self) -> impl Iterator<Item = RepairCall> {
        let repairs = self.clients.repairs.iter();
        repairs.map(|repair| repair.without_arguments())
    }

    /// The repair that the words of `exec` name, if any, or what is wrong with its arguments.
    pub fn repair(&self, words: &[String]) -> Option<Result<RepairCall, String>> {
        repair::parse(self.clients.repairs, words)
    }

    /// The same for the words of `debug`.
    pub fn stopped_repair(&self, words: &[String]) -> Option<Result<RepairCall, String>> {
        repair::parse(self.clients.stopped_repairs, words)
    }

    /// The repair with this name, if the engine has it and the arguments are valid.
    pub(crate) fn named_repair(&self, name: &str, arguments: &[&str]) -> Option<RepairCall> {
        let mut repairs = self.clients.repairs.iter();
        let repair = repairs.find(|repair| repair.name == name)?;
        repair.call(arguments).ok()
    }
}
