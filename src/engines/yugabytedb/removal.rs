//! Removes a tablet server: blacklists it, so that its tablets move to other servers first. Masters cannot be removed.

use super::universe::{ListedServer, Universe};
use super::{SCRIPT, belongs_to};
use crate::engine::operation::Parameter::{OneOf, Word};
use crate::engine::operation::operations;
use crate::engine::removal::{current_objections, holds_if, last_pod, none_remaining};
use crate::engine::script::change_argv;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Known, Objection, Pod, Rule, Verdict};
use crate::phrase::count;
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Step, Timeout, Undo, When};

/// Moving the tablets of a large server takes hours.
const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// The masters report a server as dead after one minute.
const SETTING_TIMEOUT: Timeout = Timeout::seconds(180);

operations! {
    CHANGE_BLACKLIST = "yugabytedb.change-blacklist" (OneOf(&["ADD", "REMOVE"]), Word)
        => |args| change_argv(SCRIPT, &["change_blacklist", args[0], args[1]]);
}

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let refused = |objection| Removal { objections: vec![objection], ..Removal::default() };
    let unknown = |why: &str| request.refuse_unknown(why, "the state of the universe must be known");
    let Some(pod) = answers.pods.iter().find(|pod| pod.meta.name == request.name.0) else {
        return unknown("pod not found");
    };
    let universe = match Universe::read(answers.outputs, pod) {
        Ok(universe) => universe,
        Err(why) => return unknown(&why),
    };
    if universe.masters.iter().any(|row| belongs_to(row, pod)) {
        return refused(master_objection(pod));
    }
    let servers = match &universe.servers {
        Ok(servers) => servers,
        Err(why) => return unknown(why),
    };
    let Some(own) = servers.iter().find(|row| belongs_to(row, pod)) else { return unknown("no master lists it") };
    let mut objections = objections(answers, request, &universe, own);
    objections.extend(last_pod(request));
    let Some((pod_ref, container)) = request.any_remaining_pod() else {
        return Removal { objections, ..Removal::default() };
    };
    let admin = ClusterAdmin { pod: pod_ref, container, server: own.address, name: request.name.as_str() };
    Removal {
        objections,
        before: vec![admin.drain()],
        still_empty: Some(admin.is_empty()),
        after: vec![admin.clear_blacklist()],
        bytes_to_move: Some(Known::or_unknown(own.bytes, "the amount of data on the server is unknown")),
        drains_data: true,
        ..Removal::default()
    }
}

fn master_objection(pod: &Pod) -> Objection {
    Rule::PrimaryKept
        .permanent(format!("{} is a master", pod.meta.name))
        .limit("the number of masters must match the replication factor and the master list of every server")
        .hint("change replicas.master of the chart, and the master list with `yb-admin change_master_config`")
}

fn objections(
    answers: &ProbeAnswers<'_>,
    request: &RemovalRequest<'_>,
    universe: &Universe<'_>,
    own: &ListedServer<'_>,
) -> Vec<Objection> {
    let requirement = "the universe must be healthy before a server is removed";
    let mut found: Vec<Objection> =
        current_objections(answers, request, requirement, |one| one.rule != Rule::Quorum).collect();
    let is_being_removed =
        |row: &ListedServer<'_>| answers.pods.iter().any(|pod| !request.remains(pod) && belongs_to(row, pod));
    let remaining = universe.servers.iter().flatten().filter(|row| row.is_alive() && !is_being_removed(row)).count();
    match &universe.replication_factor {
        Ok(replication_factor) if remaining < *replication_factor => found.push(
            Rule::CopyKept
                .permanent(format!("{} would remain", count(remaining, "tablet server")))
                .limit(format!("every tablet needs {replication_factor} replicas, each on its own server")),
        ),
        Ok(_) => {}
        Err(why) => {
            let measured = format!("the replication factor is unknown ({why})");
            found.push(Rule::CopyKept.unknown(measured).limit(requirement));
        }
    }
    let others = universe.blacklist.iter().flatten().filter(|address| *address != own.address).count();
    if others > 0 {
        let measured = format!("{} already blacklisted", count(others, "other server"));
        let hint = "`yb-admin get_universe_config` lists them; `yb-admin change_blacklist REMOVE` removes them";
        found.push(Rule::Allocation.permanent(measured).limit("only one server can be removed at a time").hint(hint));
    }
    found
}

/// Sends changes through a remaining server.
struct ClusterAdmin<'a> {
    pod: ObjectRef,
    container: ContainerName,
    server: &'a str,
    name: &'a str,
}

impl ClusterAdmin<'_> {
    fn check(&self, code: &str, description: &str) -> Check {
        let params = [("pod", self.name), ("server", self.server)];
        Check::Engine(EngineCheck::new(code, &params, format!("{} {description}", self.name)))
    }

    fn is_empty(&self) -> Check {
        self.check("empty", "has no tablets")
    }

    fn blacklist(&self, action: &str, description: String) -> Effect {
        Effect::Command {
            pod: self.pod.clone(),
            container: self.container.clone(),
            description,
            operation: CHANGE_BLACKLIST.with(&[action, self.server]),
        }
    }

    /// Blacklists the server, so that its tablets move to other servers.
    fn drain(&self) -> Step {
        let (blacklisted, not_blacklisted) =
            (self.check("blacklisted", "is blacklisted"), self.check("not-blacklisted", "is no longer blacklisted"));
        Step {
            when: When::Always,
            requires: vec![Check::SafeToRemove { pod: self.name.into() }],
            effect: self
                .blacklist("ADD", format!("move the tablets of {} to other servers (change_blacklist)", self.name)),
            applied_when: AppliedWhen::Observed(blacklisted),
            ensures: vec![self.is_empty()],
            undo: Undo::by(
                self.blacklist("REMOVE", format!("remove {} from the blacklist", self.name)),
                AppliedWhen::Observed(not_blacklisted.clone()),
                vec![not_blacklisted],
            ),
            timeout: DRAIN_TIMEOUT,
        }
    }

    /// Removes it from the blacklist once it is dead: a new server with its address would otherwise get no tablets.
    fn clear_blacklist(&self) -> Step {
        let not_blacklisted = self.check("not-blacklisted", "is no longer blacklisted");
        Step {
            when: When::Always,
            requires: vec![self.check("dead", "is dead according to the masters")],
            effect: self.blacklist("REMOVE", format!("remove {} from the blacklist", self.name)),
            applied_when: AppliedWhen::Observed(not_blacklisted.clone()),
            ensures: vec![not_blacklisted],
            undo: Undo::NotNeeded { why: "it is only needed for the removal".to_owned() },
            timeout: SETTING_TIMEOUT,
        }
    }
}

/// Evaluates the checks of a removal. Missing information counts as "not yet".
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let server = check.param("server");
    let mut universes = answers.pods.iter().filter_map(|pod| Universe::read(answers.outputs, pod).ok());
    let verdict = match check.code.as_str() {
        "blacklisted" | "not-blacklisted" => universes.find_map(|universe| universe.blacklist.ok()).map(|blacklist| {
            let is_listed = blacklist.iter().any(|address| address == server);
            holds_if(is_listed == (check.code == "blacklisted"), || {
                format!("the blacklist entry of {server} has not changed yet")
            })
        }),
        // Counted by the server itself: after a change of the master leader, the reported progress is 100% too early.
        "empty" => {
            let own = answers.pods.iter().find(|pod| pod.meta.name == check.param("pod"));
            own.and_then(|pod| Universe::read(answers.outputs, pod).ok()?.tablets.ok())
                .map(|remaining| none_remaining(remaining, "tablet", &format!("still on {}", check.param("pod"))))
        }
        "dead" => universes.find_map(|universe| universe.servers.ok()).map(|servers| {
            let alive = servers.iter().any(|row| row.address == server && row.is_alive());
            holds_if(!alive, || format!("the masters still report {server} as alive"))
        }),
        other => return Verdict::broken(format!("YugabyteDB has no check named {other}")),
    };
    verdict.unwrap_or_else(|| Verdict::unknown("the masters do not report it"))
}
