//! Replaces a node that is down. A cluster rejects an empty node that it still lists, so it forgets
//! the old one first. The new one joins, and the queues get their replicas back.
//! <https://www.rabbitmq.com/docs/clustering#removing-nodes>

use super::addition::{has_even_replicas, node_name};
use super::answers::{NodeReport, ProbedPods, Queue, read_pods};
use super::removal::{ADMIT, REPLICATION_TIMEOUT, forget_down, grow, is_serving};
use super::topology::has_several_clusters;
use crate::engine_api::answer::identifier;
use crate::engine_api::rebuild::still_works;
use crate::engine_api::removal::{ClusterAdmin, no_resync};
use crate::engine_api::{ProbeAnswers, Rebuild, RebuildRequest};
use crate::model::{Objection, PodName, Rule, Verdict};
use crate::phrase::{command, few};
use crate::plan::{Step, Undo};

/// A node that is down, as another one reports it.
struct LostNode<'a> {
    /// Its name, such as `rabbit@mq-0`.
    name: String,
    report: NodeReport<'a>,
}

impl<'a> LostNode<'a> {
    /// Fails unless the other nodes can go on without the node of this member.
    fn of(probed_pods: &'a ProbedPods<'_>, member: &PodName) -> Result<Self, Objection> {
        let own = probed_pods.iter().find(|one| one.pod.name() == *member);
        if let Some(own) = own.filter(|own| own.server.is_ok()) {
            return Err(still_works(member, &own.pod.meta.namespace));
        }
        if has_several_clusters(probed_pods) {
            return Err(Rule::CopyKept.permanent("the other nodes are not in one cluster"));
        }
        let Some(report) = probed_pods.iter().find_map(NodeReport::of) else {
            return Err(Rule::CopyKept.unknown("no other node lists the queues"));
        };
        let Some(name) = node_name(report.node, &report.pod.meta.name, member.as_str()) else {
            return Err(no_resync(format!(
                "the node {} is not named after its pod, so that of {member} is unknown",
                identifier(report.node)
            )));
        };
        let lost = Self { name, report };
        match lost.check_nodes().or_else(|| lost.check_quorums()) {
            Some(objection) => Err(objection),
            None => Ok(lost),
        }
    }

    fn check_nodes(&self) -> Option<Objection> {
        let cluster = self.report.cluster;
        if cluster.is_running(&self.name) {
            let reason = format!("the cluster reports {} as running", identifier(&self.name));
            let fix = "it notices a failed node after net_ticktime (60 s by default)";
            return Some(Rule::StillMember.transient(reason).fix(fix));
        }
        if !cluster.partitions.is_empty() {
            return Some(Rule::CopyKept.transient("the cluster has a network partition"));
        }
        let mut others = cluster.nodes().filter(|node| **node != self.name);
        let down = others.find(|node| !cluster.is_running(node))?;
        let forget = command("rabbitmqctl forget_cluster_node {}", &[down]);
        Some(
            Rule::MemberDown
                .transient(format!("{} is not running either", identifier(down)))
                .requirement("all other nodes must run while one joins")
                .fix(format!(
                    "bring it back; if it is lost, and no queue needs it, run `{forget}`"
                )),
        )
    }

    /// A queue changes its replicas only with a majority of them.
    fn check_quorums(&self) -> Option<Objection> {
        let names = self.dependent(|queue| queue.replicas().is_some());
        if names.is_empty() {
            return None;
        }
        let reason = format!(
            "without {}, too few replicas of {} are online",
            identifier(&self.name),
            few(&names)
        );
        let objection = Rule::QuorumKept.permanent(reason);
        Some(
            objection
                .requirement("a queue needs a majority of its replicas to replace one")
                .fix("bring the node back, or delete these queues"),
        )
    }

    /// Forgetting a node deletes its classic queues.
    fn check_classic_queues(&self) -> Option<Objection> {
        let names = self.dependent(|queue| queue.replicas().is_none() && queue.durable);
        if names.is_empty() {
            return None;
        }
        let reason = format!("only {} has {}", identifier(&self.name), few(&names));
        let fix = "bring the node back: a classic queue has no other replica";
        Some(
            Rule::NoDrain
                .permanent(reason)
                .requirement(Rule::CopyKept.text())
                .fix(fix),
        )
    }

    /// The names of the chosen queues that do not work without this node.
    fn dependent(&self, is_chosen: impl Fn(&Queue) -> bool) -> Vec<String> {
        let queues = self.report.queues.iter();
        queues
            .filter(|queue| is_chosen(queue) && queue.depends_on(&self.name))
            .map(Queue::display_name)
            .collect()
    }

    /// Whether the new node gets a replica of a queue. Once the old one is forgotten, only an even
    /// number of replicas shows that one is missing.
    fn had_replica(&self, queue: &Queue) -> bool {
        if self.report.cluster.nodes().any(|node| *node == self.name) {
            queue.nodes().contains(&self.name)
        } else {
            has_even_replicas(queue)
        }
    }
}

pub(super) fn can_refill(answers: &ProbeAnswers<'_>, name: &PodName) -> Option<Verdict> {
    let probed_pods = read_pods(answers.pods, answers.outputs);
    // An only node has no peers: the general check says so.
    probed_pods.except(name.as_str()).next()?;
    Some(Verdict::from_iter(LostNode::of(&probed_pods, name).err()))
}

/// Plans the replacement of a node.
pub(super) fn rebuild(answers: &ProbeAnswers<'_>, request: &RebuildRequest<'_>) -> Rebuild {
    if request.is_addition() {
        return Rebuild::default();
    }
    let member = request.name;
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let lost = match LostNode::of(&probed_pods, member) {
        Ok(lost) => lost,
        Err(objection) => return Rebuild::refused(objection),
    };
    let NodeReport {
        pod, node, queues, ..
    } = lost.report;
    let Some(via) = request.servers.iter().find(|one| one.name() == pod.name()) else {
        return Rebuild::refused(Rule::NotRead.unknown("no other node has a running container"));
    };
    let admin = ClusterAdmin {
        via: via.clone(),
        name: member.as_str(),
        id: lost.name.clone(),
    };

    let join = via.poll(
        format!("make {member} join, unless it has found the cluster (join_cluster)"),
        admin.operation(&ADMIT, &[node]),
    );
    let admission = Step {
        ensures: vec![is_serving(&admin)],
        ..Step::idempotent(
            join,
            Undo::impossible("it is a new node of the cluster"),
            Rebuild::TIMEOUT,
        )
    };
    let description = format!("give the queues their replicas on {member} (rabbitmq-queues grow)");
    let regrow = Step {
        ensures: vec![is_serving(&admin)],
        ..Step::idempotent(
            grow(&admin, queues, |queue| lost.had_replica(queue), description),
            Undo::not_needed("the queues had these replicas before"),
            REPLICATION_TIMEOUT,
        )
    };
    let undo = Undo::impossible("the cluster rejects the node on the old volume");
    Rebuild {
        objection: lost.check_classic_queues(),
        before: forget_down(&admin, queues, undo).into(),
        admission: Some(admission),
        after: vec![regrow],
        resynced_when: Some(is_serving(&admin)),
        ..Rebuild::default()
    }
}
