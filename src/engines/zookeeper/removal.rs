//! Removes a server by dynamic reconfiguration, if it is enabled. The server then follows the leader without a vote until its pod is
//! deleted.

use super::server::{SCRIPT, host};
use super::topology::{ProbedPod, hidden_vote, voting_group};
use crate::engine::operation::Parameter::{Host, Number, Optional, Word};
use crate::engine::operation::operations;
use crate::engine::script::change_argv;
use crate::engine::voting_group::VotingMember;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Objection, Pod, Rule, Verdict};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Step, Timeout, Undo, When};

/// A new configuration waits until a majority of its servers is in sync, and a leader that is removed is replaced first.
const TIMEOUT: Timeout = Timeout::seconds(120);

/// ZooKeeper refuses to reconfigure to fewer voters.
const MIN_VOTERS: usize = 2;

operations! {
    REMOVE_SERVER = "zookeeper.remove-server" (Number) => |args| change_argv(SCRIPT, &["reconfig", "-remove", args[0]]);
    /// The ID, the host, the ports for other servers (`2888:3888:participant`), and the address for clients.
    ADD_SERVER = "zookeeper.add-server" (Number, Host, Word, Optional(&Word)) => |args| {
        let host = if args[1].contains(':') { format!("[{}]", args[1]) } else { args[1].to_owned() };
        let server = format!("server.{}={host}:{};{}", args[0], args[2], args[3]);
        // After a comma, ZooKeeper would read another server.
        change_argv(SCRIPT, &["reconfig", "-add", server.split(',').next().unwrap_or_default().trim_end_matches(';')])
    };
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let group = voting_group(&probed_pods);
    if let Some(why) = hidden_vote(&probed_pods, &request.name) {
        return request.refuse_unknown(why, "a majority of the remaining voters must be up");
    }
    let mut objections = group.removal_objections(request);
    let own = group.report(&request.name);
    let Some((pod, member)) = own.and_then(|report| Some((report.pod, group.member_of(report.pod)?))) else {
        return Removal { objections, ..Removal::default() };
    };
    let remaining = probed_pods.iter().filter(|probed| request.remains(probed.pod));
    let servers: Vec<_> = remaining.filter_map(|probed| probed.server.as_ref().ok()).collect();
    objections.extend((!servers.iter().all(|server| server.reconfig_enabled)).then(reconfig_disabled));
    let voters = group.count_remaining_voters(request);
    objections.extend((0 < voters && voters < MIN_VOTERS && member.is_voter).then(|| {
        let rule = format!("ZooKeeper needs at least {MIN_VOTERS} voters to reconfigure");
        Rule::QuorumKept.permanent(format!("{voters} voter would remain")).limit(rule)
    }));
    let address = servers.iter().find_map(|server| server.listed.as_ref().ok()?.get(&member.id));
    let step = request
        .any_remaining_pod()
        .map(|exec_target| remove_server(exec_target, pod, member, address.map(String::as_str)));
    Removal::in_one_step(step, objections)
}

fn reconfig_disabled() -> Objection {
    let rule = "removing a server needs dynamic reconfiguration (reconfigEnabled=true)";
    Rule::Settings.permanent("the server list cannot change at runtime").limit(rule).hint(
        "remove it from the server list of every server and restart them with the smaller ensemble (ZOO_SERVERS, or \
         the chart's value), or set reconfigEnabled=true first",
    )
}

/// Check that the other servers list a server, or that none does.
fn membership_check(code: &str, pod: &Pod, member: &VotingMember) -> Check {
    let name = &pod.meta.name;
    let description = match code {
        "listed" => format!("all other servers list {name} in their configuration"),
        _ => format!("no other server lists {name} in its configuration"),
    };
    Check::Engine(EngineCheck::new(code, &[("pod", name), ("id", &member.id)], description))
}

/// Removes the server through a remaining one. If it is the leader, the response is lost when it steps down; the command is then
/// repeated and changes nothing.
fn remove_server(
    (pod_ref, container): (ObjectRef, ContainerName),
    pod: &Pod,
    member: &VotingMember,
    address: Option<&str>,
) -> Step {
    let name = &pod.meta.name;
    let reconfigure = |description: String, operation| Effect::Poll {
        pod: pod_ref.clone(),
        container: container.clone(),
        description,
        operation,
    };
    // Some servers list themselves as 0.0.0.0, which others cannot reach.
    let reversal = address.filter(|address| host(address) != "0.0.0.0").map(|address| {
        let description = format!("add {name} to the ensemble again (reconfig -add {})", member.id);
        let (peers, clients) = address.split_once(';').unwrap_or((address, ""));
        let ports = peers.replacen(host(address), "", 1);
        let operation =
            ADD_SERVER.with(&[&member.id, host(address), ports.trim_start_matches(['[', ']', ':']), clients]);
        let effect = reconfigure(description, operation);
        Undo::by(
            effect,
            AppliedWhen::Observed(membership_check("listed", pod, member)),
            vec![membership_check("listed", pod, member)],
        )
    });
    let unlisted = membership_check("unlisted", pod, member);
    // A removed leader keeps its role for a moment, and looks like the leader of another ensemble.
    let not_leader = EngineCheck::new("not-leader", &[("pod", name)], format!("{name} is not the leader"));
    Step {
        when: When::Always,
        requires: vec![Check::SafeToRemove { pod: pod.name() }],
        effect: reconfigure(
            format!("remove {name} from the ensemble (reconfig -remove {})", member.id),
            REMOVE_SERVER.with(&[&member.id]),
        ),
        applied_when: AppliedWhen::Observed(unlisted.clone()),
        ensures: vec![unlisted, Check::Engine(not_leader)],
        undo: reversal
            .unwrap_or_else(|| Undo::Impossible { why: "its address for the other servers is unknown".to_owned() }),
        timeout: TIMEOUT,
    }
}

/// Evaluates whether a server still reports that it leads, or whether the others list it. All must report the list: a new configuration
/// does not reach them at the same time.
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let (name, id) = (check.param("pod"), check.param("id"));
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let should_be_listed = match check.code.as_str() {
        "not-leader" if voting_group(&probed_pods).is_leader(name) => {
            return Verdict::not_yet(format!("{name} has not stepped down yet"));
        }
        "not-leader" => return Verdict::Holds,
        "listed" => true,
        "unlisted" => false,
        other => return Verdict::broken(format!("ZooKeeper has no check named {other}")),
    };
    let others: Vec<_> = probed_pods.iter().filter(|probed| probed.pod.meta.name != name).collect();
    if others.is_empty() {
        return Verdict::unknown("no pod was queried");
    }
    others.into_iter().fold(Verdict::Holds, |sum, other| {
        let other_name = &other.pod.meta.name;
        sum.and(
            match other
                .server
                .as_ref()
                .map_err(String::as_str)
                .and_then(|server| server.listed.as_ref().map_err(String::as_str))
            {
                Err(why) => Verdict::unknown(format!("{other_name} does not report its server list ({why})")),
                Ok(listed) if listed.contains_key(id) == should_be_listed => Verdict::Holds,
                Ok(_) if should_be_listed => Verdict::not_yet(format!("{other_name} does not list {name}")),
                Ok(_) => Verdict::not_yet(format!("{other_name} still lists {name}")),
            },
        )
    })
}
