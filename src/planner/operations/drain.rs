//! What the members of one database need before their node goes down.
//!
//! ```text
//! switch over   from each primary or leader on the node to a member elsewhere; the old primary
//!        restarts there as a replica
//! cordon        only now, because that restart may need a new pod on the node
//! evict         each member: it starts on another node if its volumes allow that, and otherwise
//!               waits for its own
//! ```
//!
//! Each is a run of its own, and what remains always follows from the state of the cluster.

use jiff::Timestamp;
use serde::Serialize;

use super::promote::{Method, Promote, successors};
use super::restart::member::replace;
use crate::analyze::facts::placement::Placement;
use crate::analyze::facts::{PodState, Row};
use crate::model::{
    Accepted, Node, NodeName, Objection, Overrides, PodName, Resource, Rule, Volume,
};
use crate::phrase::{CommandLine, count, kubectl, list, text};
use crate::plan::{
    AppliedWhen, Check, Effect, Goal, NextNode, NodeIs, ObjectRef, Phase, Plan, Returns, RunId,
    Step, Timeout, Undo, When,
};
use crate::planner::Situation;
use crate::planner::parts::draft::Draft;
use crate::planner::parts::fixed_primary::why_primary_stays;
use crate::planner::parts::members::{is_primary, replicas_of};
use crate::planner::parts::pooler::can_pause_clients;
use crate::planner::parts::stop::{Moment, Stop, may_stop, may_stop_after};
use crate::planner::parts::{access, downtime, placement};

/// Timeout of one request.
const REQUEST_TIMEOUT: Timeout = Timeout::seconds(30);

/// A request to drain a node.
#[derive(Clone, Debug)]
pub struct Drain {
    pub node: NodeName,
    /// Whether the data leaves the node too (`--for-good`).
    pub for_good: bool,
    pub overrides: Overrides,
}

/// What happens to one member on the node.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Departure {
    pub member: PodName,
    /// The role in the engine's terms; `None` if it is unknown.
    pub role: Option<String>,
    /// The switchover that comes first.
    pub switchover: Option<Switchover>,
    pub way: Way,
    pub clients: Clients,
    /// The reasons why the member cannot leave the node.
    pub objections: Vec<Objection>,
    /// The objections that are overridden.
    pub accepted: Vec<Accepted>,
}

impl Departure {
    /// A member that stays, because nothing could be planned for its database.
    pub fn unplanned(member: PodName, objections: Vec<Objection>) -> Self {
        Self {
            member,
            role: None,
            switchover: None,
            way: Way::Stop,
            clients: Clients::Unknown,
            objections,
            accepted: Vec::new(),
        }
    }
}

/// The switchover from a member on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Switchover {
    pub to: PodName,
    /// Whether the two exchange their volumes. The candidate is then the member on the node.
    pub is_exchange: bool,
}

/// How a member leaves the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Way {
    /// It has no pod there, and waits for the node, which has its volume.
    Stopped,
    /// It stops, and waits for the node: no other one can run it.
    Stop,
    /// It starts on another node with the same volumes.
    Move,
    /// It starts on another node, with a copy of the volumes that are pinned to this one.
    Migrate,
}

/// What the clients of a member notice, from the least to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Clients {
    Nothing,
    /// Its sessions end, and other members serve.
    Reconnect,
    /// They wait in a connection pooler.
    Wait,
    /// Writes fail during a switchover.
    Switchover,
    /// Writes fail until a pod has restarted.
    Restart,
    Unknown,
    /// The database is down until the node is back.
    Outage,
}

impl Drain {
    /// The request for the switchover from a member. A member that takes its data along needs no
    /// exchange.
    pub fn switchover(&self, from: &PodName) -> Promote {
        Promote {
            expected: Some(from.clone()),
            overrides: self.overrides.clone(),
            may_exchange: !self.for_good,
            ..Promote::default()
        }
    }
}

/// Lists the members on the node in the order in which they leave it: the highest ordinal first.
pub fn departures(situation: &Situation<'_>, request: &Drain) -> Vec<Departure> {
    let node = &request.node;
    let is_on_node = |row: &&Row| {
        let set = situation.set_of(row.pod.as_str());
        let mut volumes = situation.snapshot.volumes_of(set, &row.pod);
        match &row.node {
            Some(own) => own == node,
            None => volumes.any(|(_, volume)| situation.nodes.depends_on(volume, node.as_str())),
        }
    };
    let mut departures = Vec::new();
    let mut stopped = Vec::new();
    let mut placement = placement::of(situation);
    for row in situation.rows().rev().filter(is_on_node) {
        let way = way(situation, row, request);
        let (switchover, mut objections) = match switchover(situation, row, way, request) {
            Ok(switchover) => (switchover, Vec::new()),
            Err(objections) => (None, objections),
        };
        let down = Down::of(row, switchover.as_ref());
        if objections.is_empty() {
            objections = check_departure(situation, row, way, switchover.as_ref(), request);
            objections.extend(check_together(situation, row, &down, &stopped));
            if matches!(way, Way::Move | Way::Migrate) {
                objections.extend(place(situation, &mut placement, &row.pod, node));
            }
        }

        let (accepted, objections) = match request.overrides.accept(objections) {
            Ok(accepted) => (accepted, Vec::new()),
            Err(remaining) => match check_other_nodes(situation, node) {
                // A member that waits for another node usually causes all other objections.
                Some(cause) => (Vec::new(), vec![cause]),
                None => (Vec::new(), remaining),
            },
        };
        if way == Way::Stop && objections.is_empty() {
            stopped.push(down);
        }

        departures.push(Departure {
            member: row.pod.clone(),
            role: situation.topology.role_word(&row.pod).map(str::to_owned),
            clients: clients(situation, row, way, switchover.as_ref()),
            switchover,
            way,
            objections,
            accepted,
        });
    }
    keep_running_if_one_stays(&mut departures, node);
    departures
}

/// Gives a member that leaves a node its next one, and returns the reason against that.
fn place(
    situation: &Situation<'_>,
    placement: &mut Placement<'_>,
    member: &PodName,
    drained: &NodeName,
) -> Option<Objection> {
    let nodes_for = |volumes: &[&Volume]| -> Vec<&Node> {
        let nodes = situation.snapshot.nodes.iter();
        nodes
            .filter(|node| node.name() != *drained && situation.can_run(member, volumes, node))
            .collect()
    };
    let mut nodes = nodes_for(&situation.mounted_volumes(member));
    if nodes.is_empty() {
        // Its volumes are copied.
        nodes = nodes_for(&[]);
    }
    let objection = placement::check(placement, member, &nodes);
    let ranked = nodes.iter();
    let best = ranked.min_by_key(|node| placement::rank(situation, placement, member, node))?;
    placement.move_to(member, &best.name());
    objection
}

/// A member that is down on the node, once any switchover from a member there has happened.
struct Down {
    name: PodName,
    /// The member that has its future role now. After a switchover, that is the candidate.
    stand_in: PodName,
}

impl Down {
    fn of(row: &Row, switchover: Option<&Switchover>) -> Self {
        let (name, stand_in) = match switchover {
            Some(one) if one.is_exchange => (&one.to, &one.to),
            Some(one) => (&row.pod, &one.to),
            None => (&row.pod, &row.pod),
        };
        Self {
            name: name.clone(),
            stand_in: stand_in.clone(),
        }
    }
}

/// A node that keeps one member cannot go down. Stopping the others would gain nothing, and would
/// use up the redundancy that this member needs to leave.
fn keep_running_if_one_stays(departures: &mut [Departure], node: &NodeName) {
    let Some(staying) = departures
        .iter()
        .find(|departure| !departure.objections.is_empty())
        .map(|departure| departure.member.clone())
    else {
        return;
    };

    for departure in departures {
        if departure.way == Way::Stop && departure.objections.is_empty() {
            let objection = Rule::Condition
                .permanent(format!("{staying} stays on {node}"))
                .requirement("a member stops only if its database can do without the node")
                .fix(format!("see the reasons for {staying}"));
            departure.objections.push(objection);
            departure.accepted.clear();
        }
    }
}

/// Finds a member that still waits for the end of another drain.
fn check_other_nodes(situation: &Situation<'_>, node: &NodeName) -> Option<Objection> {
    let mut unscheduled = situation.rows().filter(|row| row.node.is_none());
    let (member, other) = unscheduled.find_map(|row| {
        let other = situation
            .pinned_node_of(&row.pod)
            .filter(|other| other != node)?;
        if !situation.node(&other)?.unschedulable {
            return None;
        }
        Some((&row.pod, other))
    })?;
    let command = kubectl("uncordon {}", &[&other]).and(kubectl(
        "stateful status -n {} --wait",
        &[situation.namespace()],
    ));
    let objection =
        Rule::Condition.permanent(format!("{member} is down while {other} is cordoned"));
    Some(
        objection
            .requirement("the database cannot do without both nodes")
            .fix(text!("when {other} is back: {}", command)),
    )
}

fn way(situation: &Situation<'_>, row: &Row, request: &Drain) -> Way {
    let set = situation.set_of(row.pod.as_str());
    let volumes = situation.mounted_volumes(&row.pod);
    let has_own_volumes = situation
        .snapshot
        .volumes_of(set, &row.pod)
        .next()
        .is_some();
    let fits =
        |node: &Node| node.name() != request.node && situation.can_run(&row.pod, &volumes, node);
    let can_move = situation.snapshot.nodes.iter().any(fits);
    match (&row.node, request.for_good) {
        (None, true) if situation.pod(&row.pod).is_some() => Way::Migrate,
        (None, _) => Way::Stopped,
        (Some(_), true) if has_own_volumes || !can_move => Way::Migrate,
        (Some(_), _) if can_move => Way::Move,
        (Some(_), _) => Way::Stop,
    }
}

/// Chooses the switchover from a member; `None` if it needs none, or is better off without one.
fn switchover(
    situation: &Situation<'_>,
    row: &Row,
    way: Way,
    request: &Drain,
) -> Result<Option<Switchover>, Vec<Objection>> {
    let has_replicas = is_primary(situation, row) && replicas_of(situation, row).next().is_some();
    let leads = has_replicas || situation.is_leader(&row.pod);
    // A primary that moves is down for one restart, and an exchange would take as long.
    let restarts_in_place =
        way != Way::Stop && why_primary_stays(situation, &row.pod, &request.overrides).is_some();
    if !leads
        || !situation.engine.can_switch_over()
        || row.state != PodState::Ready
        || restarts_in_place
    {
        return Ok(None);
    }

    match best_candidate(situation, row, request) {
        // The others elect a new leader by themselves.
        Err(_) if !has_replicas || request.overrides.allows(Rule::Primary) => Ok(None),
        Err(mut objections) => {
            let reason = format!(
                "{} is the primary, and a switchover is refused for the reasons above",
                row.pod
            );
            objections.push(
                Rule::Primary
                    .permanent(reason)
                    .requirement("without one, there are no writes while it is down"),
            );
            Err(objections)
        }
        Ok(switchover) => Ok(Some(switchover)),
    }
}

fn best_candidate(
    situation: &Situation<'_>,
    from: &Row,
    request: &Drain,
) -> Result<Switchover, Vec<Objection>> {
    let own = situation.of_set(situation.set_of(from.pod.as_str()));
    let situation = own.as_ref().unwrap_or(situation);
    let promote = request.switchover(&from.pod);
    let node = Some(&request.node);
    let mut found =
        successors(situation, from, &promote, node, None).map_err(|refusal| refusal.objections)?;
    found.retain(|candidate| candidate.row.node.as_ref() != node);

    let no_replica = || {
        let objection =
            Rule::NoReplica.permanent(format!("{} has no replica on another node", from.pod));
        let Some(replica) = replicas_of(situation, from).next() else {
            return vec![objection];
        };
        let names: [&dyn std::fmt::Display; 2] = [&replica.pod, situation.namespace()];
        let migrate = kubectl("stateful migrate {} -n {}", &names);
        vec![objection.fix(text!("move one first: {}", migrate))]
    };
    let best = found.into_iter().next().ok_or_else(no_replica)?;
    if !best.is_eligible() {
        return Err(best.objections);
    }

    let method = Method::for_candidate(situation, &best.row.pod, &promote);
    let is_exchange = matches!(method, Ok(Method::Exchange(_)));
    // Only volumes that the node cannot use take the primary away from it.
    let volumes = situation.mounted_volumes(&best.row.pod);
    let could_return = |node: &Node| situation.can_run(&from.pod, &volumes, node);
    if is_exchange && situation.node(&request.node).is_some_and(could_return) {
        let (pod, node) = (&from.pod, &request.node);
        let reason = format!("after an exchange of volumes, {pod} could start on {node} again");
        let objection = Rule::NoReplica.permanent(reason);
        return Err(vec![
            objection.fix(format!("make room for {pod} on another node")),
        ]);
    }
    Ok(Switchover {
        to: best.row.pod,
        is_exchange,
    })
}

/// The reasons against one member leaving while all others stay as they are. A migration has checks
/// of its own.
fn check_departure(
    situation: &Situation<'_>,
    row: &Row,
    way: Way,
    switchover: Option<&Switchover>,
    request: &Drain,
) -> Vec<Objection> {
    let kinds = [
        Resource::Pods,
        Resource::Claims,
        Resource::Volumes,
        Resource::Nodes,
    ];
    if let Some(gap) = kinds
        .into_iter()
        .find_map(|kind| situation.snapshot.gap(kind))
    {
        return vec![access::not_read(gap)];
    }

    let node = &request.node;
    let pod = &row.pod;
    match way {
        Way::Stopped if request.for_good => {
            let reason = format!("{pod} has no pod, and its volume is on {node}");
            let hint = text!("{} shows how to start it", situation.command("status", ""));
            vec![
                Rule::NotReady
                    .permanent(reason)
                    .requirement("a volume is moved with the pod of its member")
                    .fix(hint),
            ]
        }
        Way::Stopped | Way::Migrate => Vec::new(),
        Way::Stop | Way::Move if !situation.node(node).is_some_and(Node::is_ready) => {
            let hint = text!("{} shows what to do", situation.command("status", ""));
            let objection = Rule::Node.permanent(format!("node/{node} is NotReady"));
            vec![
                objection
                    .requirement("only its kubelet can stop a member cleanly")
                    .fix(hint),
            ]
        }
        Way::Stop | Way::Move => {
            let mut found = check_eviction(situation, row, way == Way::Move, switchover.is_some());
            if let Some(successor) = switchover.and_then(|one| situation.row_of(&one.to)) {
                found.extend(may_stop(
                    situation,
                    successor,
                    Stop::Drain,
                    Moment::Successor,
                ));
            }
            found
        }
    }
}

/// The reasons against evicting a member from a cordoned node.
pub(in crate::planner) fn check_eviction(
    situation: &Situation<'_>,
    row: &Row,
    moves: bool,
    is_demoted_first: bool,
) -> Vec<Objection> {
    let mut found = may_stop(
        situation,
        row,
        Stop::Drain,
        Moment::of_stop(is_demoted_first),
    );

    let keeps_writes =
        moves || is_demoted_first || situation.is_alone() || !situation.is_primary(&row.pod);
    if !keeps_writes
        && found
            .iter()
            .all(|objection| objection.rule != Rule::Primary)
    {
        let reason = format!("{} is the primary, and no other node can run it", row.pod);
        found.push(
            Rule::Primary
                .permanent(reason)
                .requirement("there are no writes until its node is back"),
        );
    }
    found
}

/// The reasons against a member being down together with the members of its database that are
/// stopped `earlier`.
fn check_together(
    situation: &Situation<'_>,
    row: &Row,
    down: &Down,
    earlier: &[Down],
) -> Vec<Objection> {
    if earlier.is_empty() || row.node.is_none() {
        return Vec::new();
    }

    let stand_ins: Vec<PodName> = earlier.iter().map(|one| one.stand_in.clone()).collect();
    let stopped: Vec<PodName> = earlier.iter().map(|one| one.name.clone()).collect();
    let shortages = may_stop_after(situation, &down.stand_in, &stand_ins);
    let pdbs = situation.pdbs_of(&row.pod).into_iter();
    let exhausted = pdbs.filter(|pdb| {
        let is_covered = |other: &&PodName| situation.pdbs_of(other).contains(pdb);
        let used = stopped.iter().filter(is_covered).count();
        used > 0 && usize::try_from(pdb.disruptions_allowed).is_ok_and(|n| n <= used)
    });
    let of_pdbs = exhausted.map(|pdb| {
        Rule::Pdb.permanent(format!(
            "pdb/{} allows {}",
            pdb.meta.name,
            count(pdb.disruptions_allowed, "disruption")
        ))
    });
    let hint = text!(
        "first move {} to another node: {}",
        row.pod,
        migrate_command(situation, &row.pod)
    );
    let when = if down.name != row.pod {
        format!(
            "after {} has exchanged its volumes with {}, ",
            down.name, row.pod
        )
    } else if down.stand_in != row.pod {
        format!("after the switchover to {}, ", down.stand_in)
    } else {
        String::new()
    };
    let together = |objection: Objection| {
        let reason = format!(
            "{when}{} would be down together with {}, and then {}",
            down.name,
            list(&stopped),
            objection.reason
        );
        Objection {
            reason,
            about: None,
            ..objection
        }
        .fix(&hint)
    };
    shortages.into_iter().chain(of_pdbs).map(together).collect()
}

fn migrate_command(situation: &Situation<'_>, pod: &PodName) -> CommandLine {
    kubectl("stateful migrate {} -n {}", &[pod, situation.namespace()])
}

fn clients(
    situation: &Situation<'_>,
    row: &Row,
    way: Way,
    switchover: Option<&Switchover>,
) -> Clients {
    let serves_alone = situation.is_alone() || situation.is_primary(&row.pod);
    match (switchover, way, row.sessions.value()) {
        (_, Way::Stopped, _) => Clients::Nothing,
        (Some(_), ..) if can_pause_clients(situation, &row.pod) => Clients::Wait,
        (
            Some(Switchover {
                is_exchange: true, ..
            }),
            ..,
        ) => Clients::Restart,
        (Some(_), ..) if is_primary(situation, row) => Clients::Switchover,
        (None, Way::Stop, _) if serves_alone => Clients::Outage,
        (None, ..) if serves_alone && can_pause_clients(situation, &row.pod) => Clients::Wait,
        (None, ..) if serves_alone => Clients::Restart,
        _ if row.role.value().is_none() => Clients::Unknown,
        (.., Some(sessions)) if sessions.total() == 0 => Clients::Nothing,
        _ => Clients::Reconnect,
    }
}

/// Plans to cordon the node; `None` if it is cordoned, or does not exist.
pub fn cordon(
    situation: &Situation<'_>,
    node: &NodeName,
    id: RunId,
    now: Timestamp,
) -> Option<Plan> {
    let found = ObjectRef::of(
        &situation
            .node(node)
            .filter(|node| !node.unschedulable)?
            .meta,
    );
    let effect = |cordoned| Effect::Cordon {
        node: found.clone(),
        cordoned,
    };
    let is =
        |cordoned| AppliedWhen::Observed(Check::Node(found.clone(), NodeIs::Cordoned(cordoned)));
    let undo = Undo::by(effect(false), is(false), Vec::new());
    let step = Step {
        when: When::UnlessApplied,
        applied_when: is(true),
        ..Step::idempotent(effect(true), undo, REQUEST_TIMEOUT)
    };
    Some(
        situation
            .plan(id, now, Goal::Cordon { node: node.clone() }, Vec::new())
            .with_phases([Phase::of([step])]),
    )
}

/// Plans the eviction of a member that stops or moves, as after its switchover; `None` if it has no
/// pod.
pub fn evict(
    situation: &Situation<'_>,
    departure: &Departure,
    id: RunId,
    now: Timestamp,
) -> Option<Plan> {
    let member = &departure.member;
    let situation = &situation.of_set(situation.set_of(member.as_str()))?;
    let row = situation.row_of(member)?;
    let moves = departure.way == Way::Move;
    // A member that is not ready now may not become ready on another node either.
    let returns = if moves && row.state == PodState::Ready {
        Returns::Unchanged
    } else {
        Returns::Later
    };
    let mut stopped = downtime::stopped(situation, member, returns);
    stopped.is_primary &= departure.switchover.is_none();
    stopped.next_node = if moves {
        NextNode::Other
    } else {
        NextNode::Cordoned
    };

    let goal = Goal::Evict {
        pod: member.clone(),
        moves,
    };
    let mut draft = Draft::new(situation.plan(id, now, goal, departure.accepted.clone()));
    let node = ObjectRef::of(&situation.node(row.node.as_ref()?)?.meta);
    draft.require([Check::Node(node, NodeIs::Cordoned(true))]);
    replace(situation, &stopped, draft)
}
