//! Adds a member as a learner, and promotes it when it has caught up. A learner has no vote, so a pod that fails to start costs no quorum.

use serde::{Deserialize, Serialize};

use super::client::{self, ADD_LEARNER, PROMOTE_LEARNER, REMOVE_LEARNER};
use super::removal::{belongs_to, judge_members};
use super::status::host;
use super::topology::{member_list, read_pods};
use crate::engine::condition::Condition;
use crate::engine::operation::Definition;
use crate::engine::removal::{holds_if, observed_undo};
use crate::engine::{Addition, AdditionRequest, OldVolume, ProbeAnswers};
use crate::model::{Objection, Rule, Verdict, is_at};
use crate::phrase::count;
use crate::plan::{Step, Timeout, Undo, When};

/// After a membership change, etcd refuses another one for some seconds.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// Returns the steps and objections of an addition.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let name = request.name.as_str();
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let members = member_list(&probed_pods).unwrap_or_default();
    let is_of = |pod: &str, url: &str| is_at(&request.workload.meta.namespace, pod, None, host(url));
    let listed = members.iter().find(|member| member.peer_urls.iter().any(|url| is_of(name, url)));
    let has_started = listed.is_some_and(|member| !member.name.is_empty());
    let stale = OldVolume::Stale("a removed etcd member can rejoin only with an empty volume".to_owned());
    let mut addition = Addition::new(if has_started { OldVolume::CatchesUp } else { stale });
    let example = request.servers.iter().find_map(|server| {
        let url = members.iter().flat_map(|member| &member.peer_urls).find(|url| is_of(&server.pod.name, url))?;
        Some((server, url.replacen(&server.pod.name, name, 1)))
    });
    let Some((server, (scheme, address))) =
        example.as_ref().and_then(|(server, url)| Some((server, url.split_once("://")?)))
    else {
        let measured = format!("the peer URL of {name} is unknown: the member list has no URL with a pod name");
        let objection = Rule::Settings.unknown(measured).limit("a member is added by its URL");
        return Addition::new(OldVolume::Unknown(objection.measured.clone())).refuse(objection.under(Rule::SelfJoin));
    };
    if has_started && !request.reuses_volume {
        let measured = format!("{name} is still in the member list, but would start with an empty volume");
        let objection = Rule::StillMember.permanent(measured).limit("a member must keep its log");
        return addition.refuse(objection.hint("keep its PVC, or remove it first (`etcdctl member remove ID`)"));
    }
    let size = members.len() + usize::from(listed.is_none()) + request.added_before as usize;
    if let Some(objection) = check_joins(request, size).filter(|_| !has_started) {
        return addition.refuse(objection);
    }
    let poll = |description: String, definition: &Definition, arguments: &[&str]| {
        let client = client::client(request.workload, &server.container);
        server.poll(description, definition.with(&[&[client], arguments].concat()))
    };
    let check = |condition: AdditionCheck, state| condition.of(name, format!("{name} is {state}"));
    let is_listed = check(AdditionCheck::Listed, "in the member list");
    if listed.is_none() {
        let removed = check(AdditionCheck::Unlisted, "no longer in the member list");
        let remove = poll(format!("remove the learner {name} (member remove)"), &REMOVE_LEARNER, &[address]);
        let undo = observed_undo(remove, removed);
        let add = poll(format!("add {name} as a learner (member add)"), &ADD_LEARNER, &[name, scheme, address]);
        addition.before.push(Step::observed(add, is_listed.clone(), undo, TIMEOUT));
    }
    if listed.is_none_or(|member| member.is_learner) {
        let description = format!("promote the learner {name} when it has caught up (member promote)");
        let undo = Undo::Impossible { why: "only a removal takes its vote away".to_owned() };
        let step = Step::observed(
            poll(description, &PROMOTE_LEARNER, &[address]),
            check(AdditionCheck::Voter, "a voter"),
            undo,
            TIMEOUT,
        );
        // etcdctl can fail after the promotion. The executor looks for the result between attempts only if a step requires something.
        addition.after.push(Step { when: When::UnlessApplied, requires: vec![is_listed], ..step });
    }
    addition
}

/// The checks of an addition. The member has no ID yet, so it is found by the name of its pod.
#[derive(Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum AdditionCheck {
    Listed,
    Voter,
    Unlisted,
}

impl Condition for AdditionCheck {
    fn judge(&self, pod: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        judge_members(answers, |members| match (self, members.iter().find(|member| belongs_to(member, pod, answers))) {
            (Self::Listed, Some(_)) | (Self::Unlisted, None) => Verdict::Holds,
            (Self::Voter, Some(member)) => holds_if(member.is_voter, || format!("{pod} is still a learner")),
            (Self::Listed | Self::Voter, None) => Verdict::not_yet(format!("the cluster does not list {pod}")),
            (Self::Unlisted, Some(_)) => Verdict::not_yet(format!("the cluster still lists {pod}")),
        })
    }
}

/// Refuses unless the pod template makes an empty member join a cluster that then has `size` members.
fn check_joins(request: &AdditionRequest<'_>, size: usize) -> Option<Objection> {
    let refuse = |measured: String, rule| Rule::NewCluster.permanent(measured).limit(rule);
    let rule = "an empty member must join the existing cluster, not bootstrap a new one";
    if request.workload.template.containers.iter().any(|one| one.image.contains("bitnami")) {
        return Some(
            refuse("Bitnami's image adds its member itself, which is untested".to_owned(), rule).under(Rule::SelfJoin),
        );
    }
    let states = setting(request.launch_settings, "--initial-cluster-state", "ETCD_INITIAL_CLUSTER_STATE");
    if states != ["existing"] {
        // etcd does not start if it has both the flag and the variable.
        let has_flag = request.launch_settings.iter().any(|text| text.contains("--initial-cluster-state"));
        let name = if has_flag { "--initial-cluster-state" } else { "ETCD_INITIAL_CLUSTER_STATE" };
        let objection = refuse("the pod template does not set the initial cluster state to existing".to_owned(), rule)
            .hint(format!("set {name}=existing in the pod template first, and list {} in the initial cluster; that restarts the members, which pauses writes if there are fewer than 3", request.name));
        // A script or a configuration file may set it.
        return Some(if states == ["new"] { objection } else { objection.under(Rule::SelfJoin) });
    }
    let [cluster] = setting(request.launch_settings, "--initial-cluster", "ETCD_INITIAL_CLUSTER")[..] else {
        return None;
    };
    let mut names: Vec<&str> = cluster.split(',').filter_map(|entry| Some(entry.split_once('=')?.0)).collect();
    names.dedup();
    (!names.is_empty() && names.len() != size).then(|| {
        let (listed, name) = (count(names.len(), "member"), &request.name);
        let measured = format!("the initial cluster of the pod template has {listed}; with {name} there are {size}");
        refuse(measured, "etcd starts a new member only if its initial cluster equals the member list")
            .hint("add one member at a time, and list it with the current members in --initial-cluster")
    })
}

/// Returns the values of a setting: `FLAG=VALUE`, `FLAG VALUE` or `VARIABLE=VALUE`, also in a script.
fn setting<'a>(launch_settings: &'a [String], flag: &str, variable: &str) -> Vec<&'a str> {
    let words: Vec<&str> = launch_settings.iter().flat_map(|text| text.split_whitespace()).collect();
    let value = |(at, word): (usize, &&'a str)| match word.split_once('=') {
        Some((key, value)) => [flag, variable].contains(&key).then_some(value),
        None => words.get(at + 1).copied().filter(|_| *word == flag),
    };
    words.iter().enumerate().filter_map(value).map(|value| value.trim_matches(['"', '\''])).collect()
}
