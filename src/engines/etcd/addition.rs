//! A member on new volumes: it is added as a learner, a helper pod makes its data directory that of
//! this learner, and it is promoted when it has caught up. A learner has no vote, so a pod that
//! fails to start costs no quorum.

use serde::{Deserialize, Serialize};

use super::client::{
    self, ADD_LEARNER, JOIN, PROMOTE_LEARNER, REMOVE_LEARNER, REMOVE_MEMBER, VERSION,
};
use super::recovery::directories;
use super::removal::{RemovalCheck, belongs_to, judge_members};
use super::status::{ListedMember, hex, host};
use super::topology::{member_list, read_pods};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::operation::Definition;
use crate::engine_api::rebuild::still_works;
use crate::engine_api::removal::{no_resync, observed_undo, passes_if};
use crate::engine_api::{
    Addition, AdditionRequest, HelperTask, MemberServer, OldVolume, ProbeAnswers, Rebuild,
    RebuildRequest,
};
use crate::model::{Objection, PodName, Rule, Verdict, Workload, is_at};
use crate::plan::{Check, Effect, Step, Timeout, Undo, When};

/// After a membership change, etcd refuses another one for some seconds.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// A member that is added, and the cluster as it is before.
struct Newcomer<'a> {
    name: &'a str,
    workload: &'a Workload,
    /// The member that runs the commands.
    via: &'a MemberServer,
    members: Vec<ListedMember>,
    /// The peer URL of `via`, which that of the newcomer resembles.
    example: String,
}

impl<'a> Newcomer<'a> {
    fn of(
        answers: &ProbeAnswers<'_>,
        (workload, name): (&'a Workload, &'a PodName),
        servers: &'a [MemberServer],
    ) -> Result<Self, Objection> {
        let members = member_list(&read_pods(answers.pods, answers.outputs))
            .unwrap_or_default()
            .to_vec();
        let is_up = |server: &&MemberServer| {
            answers
                .topology
                .serving()
                .any(|one| one.pod == server.name())
        };
        let example = servers.iter().filter(is_up).find_map(|server| {
            let mut urls = members.iter().flat_map(|member| &member.peer_urls);
            Some((
                server,
                urls.find(|url| {
                    is_at(&workload.meta.namespace, &server.pod.name, None, host(url))
                })?
                .clone(),
            ))
        });
        let (via, example) = example.ok_or_else(|| {
            let reason = format!(
                "the peer URL of {name} is unknown: no member with a leader is listed by the name \
                 of its pod"
            );
            Rule::Settings
                .unknown(reason)
                .requirement("a member is added by its URL")
        })?;
        Ok(Self {
            name: name.as_str(),
            workload,
            via,
            members,
            example,
        })
    }

    /// The scheme and the address of the peer URL of a pod.
    fn url_of(&self, pod: &str) -> (&str, String) {
        let (scheme, address) = self.example.split_once("://").unwrap_or_default();
        (scheme, address.replacen(&self.via.pod.name, pod, 1))
    }

    fn listed(&self) -> Option<&ListedMember> {
        let is_own =
            |url: &String| is_at(&self.workload.meta.namespace, self.name, None, host(url));
        self.members
            .iter()
            .find(|member| member.peer_urls.iter().any(is_own))
    }

    fn poll(&self, description: String, definition: &Definition, arguments: &[&str]) -> Effect {
        let client = client::client(self.workload, &self.via.container);
        self.via.poll(
            description,
            definition.with(&[&[client.as_str()], arguments].concat()),
        )
    }

    fn check(&self, condition: &AdditionCheck, state: &str) -> Check {
        condition.of(self.name, format!("{} is {state}", self.name))
    }

    fn remove(&self, old: &ListedMember) -> Step {
        let (name, id) = (self.name, &hex(old.id));
        let removed = WithId::new(id, RemovalCheck::IdRemoved)
            .of(name, format!("member {id} is no longer in the member list"));
        let effect = self.poll(
            format!("remove {name} from the cluster (member remove {id})"),
            &REMOVE_MEMBER,
            &[id],
        );
        Step::observed(
            effect,
            removed,
            Undo::impossible("its old volume never starts again"),
            TIMEOUT,
        )
    }

    fn add(&self) -> Step {
        let (name, (scheme, address)) = (self.name, self.url_of(self.name));
        let remove = self.poll(
            format!("remove the learner {name} (member remove)"),
            &REMOVE_LEARNER,
            &[&address],
        );
        let undo = observed_undo(
            remove,
            self.check(&AdditionCheck::Unlisted, "no longer in the member list"),
        );
        let add = self.poll(
            format!("add {name} as a learner (member add)"),
            &ADD_LEARNER,
            &[name, scheme, &address],
        );
        Step::observed(
            add,
            self.check(&AdditionCheck::Listed, "in the member list"),
            undo,
            TIMEOUT,
        )
    }

    /// The helper pod. etcd compares its initial cluster with the member list, which by then has
    /// the members that the plan adds first.
    fn join(&self) -> Result<HelperTask, Objection> {
        let container = self
            .workload
            .template
            .containers
            .iter()
            .find(|one| one.name == self.via.container);
        let container =
            container.ok_or_else(|| no_resync("the template has no container of etcd"))?;
        let own = self.workload.ordinal_of(self.name).unwrap_or_default();
        let earlier =
            (self.workload.ordinals().end..own).map(|ordinal| self.workload.pod_name(ordinal));
        let others = self
            .members
            .iter()
            .filter(|member| self.listed().is_none_or(|own| own.id != member.id));
        let listed = others.flat_map(|member| {
            member.peer_urls.iter().map(|url| {
                (
                    hex(member.id),
                    url.split("://").last().unwrap_or_default().to_owned(),
                )
            })
        });
        let peers: Vec<String> = listed
            .chain(earlier.map(|pod| (pod.to_string(), self.url_of(pod.as_str()).1)))
            .flat_map(<[_; 2]>::from)
            .collect();
        let ((scheme, address), tls) = (self.url_of(self.name), container.peer_options.join(" "));
        let [data, log] = directories(container)?;
        let arguments = [data, log, self.name, scheme, &address, &tls];
        let arguments: Vec<&str> = arguments
            .into_iter()
            .chain(peers.iter().map(String::as_str))
            .collect();
        Ok(HelperTask::alone(
            "make the new volume that of this learner, in a helper pod".to_owned(),
            JOIN.with(&arguments),
        ))
    }

    fn promote(&self) -> Step {
        let description = format!(
            "promote the learner {} when it has caught up (member promote)",
            self.name
        );
        let effect = self.poll(description, &PROMOTE_LEARNER, &[&self.url_of(self.name).1]);
        let undo = Undo::impossible("only a removal takes its vote away");
        let step = Step::observed(
            effect,
            self.check(&AdditionCheck::Voter, "a voter"),
            undo,
            Rebuild::TIMEOUT,
        );
        // etcdctl can fail after the promotion. The executor looks for the result between attempts
        // only if a step requires something.
        Step {
            when: When::UnlessApplied,
            requires: vec![self.check(&AdditionCheck::Listed, "in the member list")],
            ..step
        }
    }
}

/// Returns the steps and objections of an addition. [`rebuild`] adds the helper pod.
pub(super) fn addition(answers: &ProbeAnswers<'_>, request: &AdditionRequest<'_>) -> Addition {
    let member = match Newcomer::of(answers, (request.workload, &request.name), request.servers) {
        Ok(member) => member,
        Err(objection) => {
            return Addition::new(OldVolume::Unknown(objection.reason.clone()))
                .refuse(objection.under(Rule::SelfJoin));
        }
    };
    let listed = member.listed();
    let has_started = listed.is_some_and(|member| !member.name.is_empty());
    let stale =
        OldVolume::Stale("a removed etcd member can rejoin only with an empty volume".to_owned());
    let mut addition = Addition::new(if has_started {
        OldVolume::CatchesUp
    } else {
        stale
    });
    if has_started && !request.reuses_volume {
        let reason = format!(
            "{} is still in the member list, but would start with an empty volume",
            member.name
        );
        let objection = Rule::StillMember
            .permanent(reason)
            .requirement("a member must keep its log");
        return addition.refuse(
            objection.fix("keep its PVC, or remove it first (`etcdctl member remove ID`)"),
        );
    }
    addition
        .objections
        .extend(member.join().err().filter(|_| !has_started));
    addition
        .before
        .extend(listed.is_none().then(|| member.add()));
    addition.after.extend(
        listed
            .is_none_or(|member| member.is_learner)
            .then(|| member.promote()),
    );
    addition
}

/// Replaces a member that is down with a new one. A voter that started empty could elect a leader
/// that lacks committed entries.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    let plan = || {
        let member = Newcomer::of(answers, (request.workload, request.name), request.servers)?;
        let joining = Rebuild {
            clone: Some(member.join()?),
            ..Rebuild::default()
        };
        if request.is_addition() {
            return Ok(joining);
        }
        if answers
            .topology
            .serving()
            .any(|one| one.pod == *request.name)
        {
            return Err(still_works(request.name, &request.workload.meta.namespace));
        }
        let before = member
            .listed()
            .map(|old| member.remove(old))
            .into_iter()
            .chain([member.add()])
            .collect();
        let description = "check that a helper pod can run on the new volume".to_owned();
        Ok(Rebuild {
            rehearsal: Some(HelperTask::alone(description, VERSION.with(&[]))),
            before,
            // A learner refuses the request of `etcdctl endpoint health`.
            admission: Some(member.promote()),
            ..joining
        })
    };
    plan().unwrap_or_else(Rebuild::refused)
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
        judge_members(answers, |members| {
            match (
                self,
                members
                    .iter()
                    .find(|member| belongs_to(member, pod, answers)),
            ) {
                (Self::Listed, Some(_)) | (Self::Unlisted, None) => Verdict::Passes,
                (Self::Voter, Some(member)) => {
                    passes_if(member.is_voter, || format!("{pod} is still a learner"))
                }
                (Self::Listed | Self::Voter, None) => {
                    Verdict::not_yet(format!("the cluster does not list {pod}"))
                }
                (Self::Unlisted, Some(_)) => {
                    Verdict::not_yet(format!("the cluster still lists {pod}"))
                }
            }
        })
    }
}
