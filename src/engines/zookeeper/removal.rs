//! Removes a server by dynamic reconfiguration, if it is enabled. The server then follows the
//! leader without a vote until its pod is deleted.

use serde::{Deserialize, Serialize};

use super::server::{SCRIPT, host};
use super::topology::{hidden_vote, read_pods, voting_group};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Parameter::{Host, Number, Optional, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::removal::{ClusterAdmin, observed_undo, passes_if};
use crate::engine_api::script::change_argv;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Objection, Rule, Verdict};
use crate::plan::{Step, Timeout, Undo};

/// A new configuration waits until a majority of its servers is in sync, and a leader that is
/// removed is replaced first.
const TIMEOUT: Timeout = Timeout::seconds(120);

/// ZooKeeper refuses to reconfigure to fewer voters.
const MIN_VOTERS: usize = 2;

operations! {
    REMOVE_SERVER = "zookeeper.remove-server" (Number)
        => |args| change_argv(SCRIPT, &["reconfig", "-remove", args[0]]);
    /// The ID, the host, the ports for other servers (`2888:3888:participant`), and the address for
    /// clients.
    ADD_SERVER = "zookeeper.add-server" (Number, Host, Word, Optional(&Word)) => |args| {
        let host = if args[1].contains(':') {
            format!("[{}]", args[1])
        } else {
            args[1].to_owned()
        };
        let server = format!("server.{}={host}:{};{}", args[0], args[2], args[3]);
        // After a comma, ZooKeeper would read another server.
        change_argv(
            SCRIPT,
            &[
                "reconfig",
                "-add",
                server
                    .split(',')
                    .next()
                    .unwrap_or_default()
                    .trim_end_matches(';'),
            ],
        )
    };
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let group = voting_group(&probed_pods);
    if let Some(why) = hidden_vote(&probed_pods, &request.name) {
        return request.refuse_unknown(why, "a majority of the remaining voters must be up");
    }
    let mut objections = group.removal_objections(request);
    let own = group.report(&request.name);
    let Some(member) = own.and_then(|report| group.member_of(report.pod)) else {
        return Removal::refused(objections);
    };
    let remaining = probed_pods
        .iter()
        .filter(|probed| request.remains(probed.pod));
    let servers: Vec<_> = remaining.filter_map(|probed| probed.server()).collect();
    objections
        .extend((!servers.iter().all(|server| server.reconfig_enabled)).then(reconfig_disabled));
    let voters = group.count_remaining_voters(request);
    objections.extend(
        (0 < voters && voters < MIN_VOTERS && member.is_voter).then(|| {
            let rule = format!("ZooKeeper needs at least {MIN_VOTERS} voters to reconfigure");
            Rule::QuorumKept
                .permanent(format!("{voters} voter would remain"))
                .requirement(rule)
        }),
    );
    let address = servers
        .iter()
        .find_map(|server| server.listed.as_ref().ok()?.get(&member.id));
    let step = request
        .admin(&member.id)
        .map(|admin| request.when_safe(remove_server(&admin, address.map(String::as_str))));
    Removal::in_one_step(step, objections)
}

fn reconfig_disabled() -> Objection {
    let rule = "removing a server needs dynamic reconfiguration (reconfigEnabled=true)";
    Rule::Settings
        .permanent("the server list cannot change at runtime")
        .requirement(rule)
        .fix(
            "remove it from the server list of every server and restart them with the smaller \
             ensemble (ZOO_SERVERS, or the chart's value), or set reconfigEnabled=true first",
        )
}

/// Removes the server through a remaining one. If it is the leader, the response is lost when it
/// steps down; the command is then repeated and changes nothing.
fn remove_server(admin: &ClusterAdmin<'_>, address: Option<&str>) -> Step {
    let (name, id) = (admin.name, &admin.id);
    let check = |state, description: String| WithId::new(id, state).of(name, description);
    // Some servers list themselves as 0.0.0.0, which others cannot reach.
    let reversal = address
        .filter(|address| host(address) != "0.0.0.0")
        .map(|address| {
            let (peers, clients) = address.split_once(';').unwrap_or((address, ""));
            let ports = peers.replacen(host(address), "", 1);
            let operation = ADD_SERVER.with(&[
                id,
                host(address),
                ports.trim_start_matches(['[', ']', ':']),
                clients,
            ]);
            let add = admin.via.poll(
                format!("add {name} to the ensemble again (reconfig -add {id})"),
                operation,
            );
            observed_undo(
                add,
                check(
                    ServerState::Listed,
                    format!("all other servers list {name} in their configuration"),
                ),
            )
        });
    let undo = reversal
        .unwrap_or_else(|| Undo::impossible("its address for the other servers is unknown"));
    let remove = admin.via.poll(
        format!("remove {name} from the ensemble (reconfig -remove {id})"),
        REMOVE_SERVER.with(&[id]),
    );
    let unlisted = check(
        ServerState::Unlisted,
        format!("no other server lists {name} in its configuration"),
    );
    let mut step = Step::observed(remove, unlisted, undo, TIMEOUT);
    // A removed leader keeps its role for a moment, and looks like the leader of another ensemble.
    step.ensures
        .push(admin.check(ServerState::NotLeader, "is not the leader"));
    step
}

/// The checks of a removal.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum ServerState {
    NotLeader,
    Listed,
    Unlisted,
}

impl Condition for WithId<ServerState> {
    /// All other servers must report their list: a new configuration does not reach them at the
    /// same time.
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let probed_pods = read_pods(answers.pods, answers.outputs);
        let should_be_listed = match self.condition {
            ServerState::NotLeader => {
                return passes_if(!voting_group(&probed_pods).is_leader(pod), || {
                    format!("{pod} has not stepped down yet")
                });
            }
            ServerState::Listed => true,
            ServerState::Unlisted => false,
        };
        let verdicts = probed_pods.except(pod).map(|other| {
            let name = other.name();
            match other
                .server
                .as_ref()
                .and_then(|server| server.listed.as_ref())
            {
                Err(why) => {
                    Verdict::unknown(format!("{name} does not report its server list ({why})"))
                }
                Ok(listed) if listed.contains_key(&self.id) == should_be_listed => Verdict::Passes,
                Ok(_) if should_be_listed => {
                    Verdict::not_yet(format!("{name} does not list {pod}"))
                }
                Ok(_) => Verdict::not_yet(format!("{name} still lists {pod}")),
            }
        });
        verdicts
            .reduce(Verdict::and)
            .unwrap_or_else(|| Verdict::unknown("no pod was queried"))
    }
}
