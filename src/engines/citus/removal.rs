//! Removal of a server: a worker's shards move to the other workers, then it is removed from `pg_dist_node`.

use super::operations::{ADD_NODE, ALLOW_SHARDS, DRAIN, REMOVE_NODE};
use super::{CitusNode, NodeList};
use crate::engine::operation::Definition;
use crate::engine::removal::{last_pod, none_remaining};
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::engines::postgres;
use crate::model::{ContainerName, Known, Pod, Role, Rule, Verdict};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Step, Timeout, Undo};

/// Timeout for moving all shards: large ones take hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Timeout for a change of `pg_dist_node`, which waits for locks.
const METADATA_TIMEOUT: Timeout = Timeout::seconds(180);

/// Plans the removal of a server.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let name = request.name.as_str();
    let rule = "a server must be removed from pg_dist_node before its pod is deleted";
    let refused = |objection| Removal { objections: vec![objection], ..Removal::default() };
    let unknown = |why: &str| {
        let measured = format!("it is unknown whether {name} is in pg_dist_node ({why})");
        refused(Rule::StillMember.unknown(measured).limit(rule))
    };
    let Some(pod) = answers.pods.iter().find(|pod| pod.meta.name == name) else { return unknown("pod not found") };
    let local = match NodeList::read(answers.outputs, pod) {
        Ok(local) => local,
        Err(why) => return unknown(&why),
    };
    let is_replica = answers.topology.member(&request.name).is_some_and(|one| one.role == Known::Value(Role::Replica));
    if local.is_coordinator() && !is_replica {
        let measured = format!("{name} is the coordinator");
        return refused(Rule::PrimaryKept.permanent(measured).limit("clients connect to the coordinator"));
    }
    let other_databases = local
        .other_databases()
        .filter(|_| !is_replica)
        .map(|why| Rule::NoDrain.unknown(why).limit("only the shards of one database are moved"));
    // A primary can be listed under the name of a Service. A standby is listed only if queries may read from it.
    let group = (!is_replica && !local.nodes.is_empty()).then_some(local.group);
    let cluster = match answers
        .first_answer(|pod| request.remains(pod), |pod| NodeList::read_coordinator(answers.outputs, pod))
    {
        Ok(cluster) => cluster,
        Err(_) if !local.nodes.is_empty() => local,
        Err(why) => return unknown(&why),
    };
    let is_this_pod = |node: &&CitusNode| pod.is_host(&node.nodename) || group == Some(node.groupid);
    let Some(node) = cluster.nodes.iter().find(is_this_pod) else {
        let mut removal = postgres::ENGINE.removal(answers, request);
        removal.objections.extend(other_databases);
        return removal;
    };
    if is_replica {
        let remove = crate::phrase::command("SELECT citus_remove_node('{}', {})", &[&node.nodename, &node.nodeport]);
        let objection = Rule::StillMember.permanent(format!("{name} is in pg_dist_node, for reads")).limit(rule);
        return refused(objection.hint(format!("run `{remove}` on the coordinator")));
    }
    let is_removed =
        |node: &CitusNode| answers.pods.iter().any(|pod| !request.remains(pod) && pod.is_host(&node.nodename));
    let has_target =
        cluster.nodes.iter().any(|one| one.shouldhaveshards && one.nodeid != node.nodeid && !is_removed(one));
    let objection = (!has_target).then(|| {
        let measured = format!("no other worker is allowed to have the shards of {name}");
        let hint = "run `SELECT citus_set_node_property(HOST, PORT, 'shouldhaveshards', true)` on the coordinator for another worker";
        Rule::CopyKept.permanent(measured).limit("the shards must move to another worker").hint(hint)
    });
    let objections = objection.into_iter().chain(last_pod(request)).chain(other_databases).collect();
    let Some((pod_ref, container)) = request.any_remaining_pod() else {
        return Removal { objections, ..Removal::default() };
    };
    let admin = ClusterAdmin { pod: pod_ref, container, name, node };
    Removal {
        objections,
        before: vec![admin.drain(), admin.remove_node()],
        still_empty: Some(admin.is_empty()),
        drains_data: true,
        ..Removal::default()
    }
}

/// Runs statements on the coordinator, through a remaining server.
struct ClusterAdmin<'a> {
    pod: ObjectRef,
    container: ContainerName,
    name: &'a str,
    node: &'a CitusNode,
}

impl ClusterAdmin<'_> {
    fn check(&self, code: &str, description: &str) -> Check {
        let params = [
            ("pod", self.name),
            ("host", &self.node.nodename),
            ("port", &self.node.nodeport.to_string()),
            ("group", &self.node.groupid.to_string()),
        ];
        Check::Engine(EngineCheck::new(code, &params, format!("{} {description}", self.name)))
    }

    fn is_empty(&self) -> Check {
        self.check("empty", "has no shards")
    }

    fn command(&self, description: String, definition: &Definition) -> Effect {
        Effect::Command {
            pod: self.pod.clone(),
            container: self.container.clone(),
            description,
            operation: definition.with(&[&self.node.nodename, &self.node.nodeport.to_string()]),
        }
    }

    /// Moves the worker's shards to the others, in the background and one after another.
    fn drain(&self) -> Step {
        let allows_shards = self.check("shards-allowed", "is allowed to have shards");
        let undo = Undo::by(
            self.command(format!("allow shards on {} again (citus_rebalance_start)", self.name), &ALLOW_SHARDS),
            AppliedWhen::Observed(allows_shards.clone()),
            vec![allows_shards],
        );
        let drain = self
            .command(format!("move the shards of {} to the other workers (citus_rebalance_start)", self.name), &DRAIN);
        Step {
            requires: vec![Check::SafeToRemove { pod: self.name.into() }],
            applied_when: AppliedWhen::Observed(self.check("shards-disallowed", "is no longer allowed to have shards")),
            ..Step::observed(drain, self.is_empty(), undo, DRAIN_TIMEOUT)
        }
    }

    fn remove_node(&self) -> Step {
        let listed = self.check("listed", "is in pg_dist_node");
        let add_node = self.command(format!("add {} to pg_dist_node again (citus_add_node)", self.name), &ADD_NODE);
        let undo = Undo::by(add_node, AppliedWhen::Observed(listed.clone()), vec![listed]);
        let description = format!("remove {} from pg_dist_node (citus_remove_node)", self.name);
        let effect = self.command(description, &REMOVE_NODE);
        Step::observed(effect, self.check("unlisted", "is not in pg_dist_node"), undo, METADATA_TIMEOUT)
    }
}

/// Judges the checks of Citus by the metadata on another server; `None` for PostgreSQL's checks.
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Option<Verdict> {
    let code = check.code.as_str();
    if !["shards-disallowed", "shards-allowed", "empty", "listed", "unlisted", "listed-as-primary"].contains(&code) {
        return None;
    }
    let (pod, host, port, group) = (check.param("pod"), check.param("host"), check.param("port"), check.param("group"));
    // A removed worker has no metadata. A promoted standby has it, like all others.
    let can_report = |one: &Pod| code == "listed-as-primary" || one.meta.name != pod;
    let list = match answers.first_answer(can_report, |pod| NodeList::read_coordinator(answers.outputs, pod)) {
        Ok(metadata) => metadata,
        Err(why) => return Some(Verdict::unknown(format!("pg_dist_node is unknown ({why})"))),
    };
    let node = list.nodes.iter().find(|node| node.nodename == host && node.nodeport.to_string() == port);
    let verdict =
        |holds: bool, why: &str| if holds { Verdict::Holds } else { Verdict::not_yet(format!("{pod} {why}")) };
    Some(match code {
        "shards-disallowed" => {
            verdict(node.is_none_or(|node| !node.shouldhaveshards), "is still allowed to have shards")
        }
        "shards-allowed" => {
            verdict(node.is_some_and(|node| node.shouldhaveshards), "is not allowed to have shards yet")
        }
        "empty" => {
            none_remaining(list.shards.get(group).copied().unwrap_or_default(), "shard", &format!("left on {pod}"))
        }
        "listed" => verdict(node.is_some(), "is not in pg_dist_node yet"),
        "unlisted" => verdict(node.is_none(), "is still in pg_dist_node"),
        _ => verdict(
            node.is_some_and(|node| node.groupid.to_string() == group),
            "is not in pg_dist_node as the primary yet",
        ),
    })
}
