//! Removes a node: moves its shards to other nodes and excludes it from voting first; clears both exclusions afterwards.

use super::node::{ListedNode, Settings};
use super::operations::{CLEAR_VOTING_EXCLUSIONS, EXCLUDE_FROM_VOTING, SET_EXCLUSIONS};
use super::topology::{ClusterView, ProbedPod};
use super::{maintenance, objections, watermark};
use crate::engine::removal::{holds_if, last_pod};
use crate::engine::shortage::quorum_at_risk;
use crate::engine::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{ContainerName, Known, Measure, Objection, PodName, Rule, Verdict};
use crate::phrase::{count, few};
use crate::plan::{AppliedWhen, Check, Effect, EngineCheck, ObjectRef, Operation, Step, Timeout, Undo, When};

/// Names of the nodes that are excluded from shard allocation.
pub(super) const EXCLUDE: &str = "cluster.routing.allocation.exclude._name";

/// Setting that enables or restricts shard allocation.
pub(super) const ENABLE: &str = "cluster.routing.allocation.enable";

/// Moving the shards of a large node takes hours.
pub(super) const DRAIN_TIMEOUT: Timeout = Timeout::seconds(24 * 60 * 60);

/// Changes of settings and votes apply immediately; the master reports them within 30 seconds.
const SETTING_TIMEOUT: Timeout = Timeout::seconds(120);

/// Returns the steps and objections of a removal.
pub(super) fn removal(answers: &ProbeAnswers<'_>, request: &RemovalRequest<'_>) -> Removal {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let Some(probed) = probed_pods.iter().find(|probed| probed.pod.meta.name == request.name.0) else {
        return Removal { objections: vec![unknown("pod not found".to_owned())], ..Removal::default() };
    };
    let mut objections = current_objections(probed, &probed_pods, &view);
    let removed: Vec<&str> = probed_pods.iter().filter(|one| !request.remains(one.pod)).map(ProbedPod::name).collect();
    objections.extend(too_few_nodes(&removed, &view));
    objections.extend(check_all_available(&view));
    objections.extend(check_settings(probed.name(), &view));
    objections.extend(watermark::objection(probed.name(), &removed, &view));
    objections.extend(last_pod(request));
    let has_no_pod = |node: &ListedNode| probed_pods.iter().all(|one| one.name() != node.name);
    if probed.node.is_err()
        && view.row(probed.name()).is_none()
        && view.nodes.value().is_some_and(|nodes| nodes.iter().any(has_no_pod))
    {
        objections.push(unknown(format!("{} does not respond, and may be one of the listed nodes", request.name)));
    }
    let Some((pod, container)) = request.any_remaining_pod() else {
        return Removal { objections, ..Removal::default() };
    };
    let excluded =
        view.settings.value().map(|settings| other_excluded_nodes(settings, probed.name())).unwrap_or_default();
    let admin = ClusterAdmin { pod, container, removed_pod: &request.name, node: probed.name(), excluded };
    let is_master_eligible = view.row(probed.name()).is_some_and(|row| row.roles.contains('m'));
    let vote = is_master_eligible.then(|| admin.exclude_from_voting());
    Removal {
        objections,
        before: std::iter::once(admin.exclude()).chain(vote).collect(),
        still_empty: Some(admin.is_empty()),
        removed_when: vec![admin.check("removed", "gone from the cluster")],
        after: std::iter::once(admin.include())
            .chain(is_master_eligible.then(|| admin.clear_voting_exclusion()))
            .collect(),
        ..Removal::default()
    }
}

pub(super) fn unknown(measured: String) -> Objection {
    Rule::NotRead.unknown(measured).limit("the cluster state must be known")
}

/// Adopts the objections of `status`, without the two that the removal itself resolves: only copies and votes.
fn current_objections(probed: &ProbedPod<'_>, probed_pods: &[ProbedPod<'_>], view: &ClusterView) -> Vec<Objection> {
    let blockers = objections::collect(probed, probed_pods, view).into_iter();
    let applies = |one: &Objection| !matches!(one.rule, Rule::LastCopy | Rule::Quorum);
    blockers
        .filter(applies)
        .map(|one| {
            let limit = if one.is_unknown() {
                "unknown counts as unsafe"
            } else {
                "the cluster must be green, with no shards relocating"
            };
            crate::engine::removal::for_good(one).limit(limit)
        })
        .collect()
}

/// The shards of a node that is down are unassigned, so it appears to be empty.
fn check_all_available(view: &ClusterView) -> Option<Objection> {
    let lost = view.shards.value()?.unavailable();
    (!lost.is_empty()).then(|| {
        let (measured, rule) = (format!("no active copy of {}", few(&lost)), "the node may have the only copy");
        Rule::CopyKept.transient(measured).limit(rule)
    })
}

/// Each copy of a shard needs its own data node: with fewer nodes than copies, a node never becomes empty.
fn too_few_nodes(removed: &[&str], view: &ClusterView) -> Vec<Objection> {
    let (shards, rows) = match (&view.shards, &view.nodes) {
        (Known::Value(shards), Known::Value(rows)) => (shards, rows),
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => {
            return vec![unknown(format!("the location of the shards is unknown ({why})"))];
        }
    };
    let remains = |row: &&ListedNode| !removed.contains(&row.name.as_str());
    let left = rows.iter().filter(remains).filter(|row| holds_data(row)).count();
    let mut over_replicated = shards.indices_with_more_copies_than(left);
    // An index with auto_expand_replicas drops a replica as soon as a node is excluded.
    over_replicated.retain(|index, _| view.auto_expanded.get(*index).is_none_or(|min_copies| *min_copies > left));
    let masters = rows.iter().filter(remains).filter(|row| row.roles.contains('m')).count();
    let mut found: Vec<Objection> = over_replicated
        .iter()
        .map(|(index, copies)| {
            Rule::CopyKept
                .permanent(format!("{} would remain", count(left, "data node")))
                .limit(format!("index {index} needs {copies} data nodes, one for each copy of a shard"))
                .hint(format!("lower index.number_of_replicas of {index} first"))
        })
        .collect();
    // A voting-only node (`v`) cannot be elected.
    if !rows.iter().filter(remains).any(|row| row.roles.contains('m') && !row.roles.contains('v')) {
        let rule = "at least one master-eligible node must remain";
        found.push(Rule::PrimaryKept.permanent("no master-eligible node would remain").limit(rule));
    }
    let removes_master = rows.iter().any(|row| removed.contains(&row.name.as_str()) && row.roles.contains('m'));
    found.extend(quorum_at_risk(masters, "master-eligible node").filter(|_| removes_master));
    found
}

/// Whether a node has a data role of any tier. Whether a tier accepts the shards is seen only while they move.
pub(super) fn holds_data(row: &ListedNode) -> bool {
    row.roles.contains(['d', 'h', 'w', 'c', 's', 'f'])
}

fn check_settings(node: &str, view: &ClusterView) -> Vec<Objection> {
    let settings = match &view.settings {
        Known::Value(settings) => settings,
        Known::Unknown(why) => return vec![unknown(format!("cluster settings are unknown ({why})"))],
    };
    let mut found = Vec::new();
    found.extend(check_allocation_enabled(settings));
    if settings.transient.contains_key(EXCLUDE) {
        let measured = format!("{EXCLUDE} is set as a transient setting");
        let rule = "a transient setting overrides the exclusion that a removal sets";
        found.push(Rule::Allocation.permanent(measured).limit(rule).hint("remove the transient setting first"));
    }
    let others = other_excluded_nodes(settings, node).len();
    if others > 0 {
        let measured = format!("{} already excluded from shard allocation", count(others, "other node"));
        found.push(
            Rule::Allocation
                .permanent(measured)
                .limit("only one node can be removed at a time")
                .hint(format!("clear {EXCLUDE} first")),
        );
    }
    found
}

/// Returns an objection if shard allocation is restricted.
pub(super) fn check_allocation_enabled(settings: &Settings) -> Option<Objection> {
    let value = setting(settings, ENABLE).filter(|value| *value != "all")?;
    let measured = format!("{ENABLE} is {value}");
    Some(Rule::Allocation.permanent(measured).limit("shard allocation must be enabled").hint("set it to all first"))
}

pub(super) fn setting<'s>(settings: &'s Settings, key: &str) -> Option<&'s str> {
    settings.transient.get(key).or_else(|| settings.persistent.get(key)).and_then(serde_json::Value::as_str)
}

fn excluded(settings: &Settings) -> &str {
    settings.persistent.get(EXCLUDE).and_then(serde_json::Value::as_str).unwrap_or_default()
}

/// Names of the other nodes that are excluded from shard allocation.
fn other_excluded_nodes<'s>(settings: &'s Settings, node: &str) -> Vec<&'s str> {
    excluded(settings).split(',').filter(|name| !name.is_empty() && *name != node).collect()
}

/// Sends changes through a remaining node.
struct ClusterAdmin<'a> {
    pod: ObjectRef,
    container: ContainerName,
    removed_pod: &'a PodName,
    /// The `node.name` of that pod.
    node: &'a str,
    /// Other nodes that are excluded from shard allocation.
    excluded: Vec<&'a str>,
}

impl ClusterAdmin<'_> {
    fn check(&self, code: &str, description: &str) -> Check {
        Check::Engine(EngineCheck::new(code, &[("node", self.node)], format!("{} {description}", self.node)))
    }

    fn is_empty(&self) -> Check {
        self.check("empty", "has no shards")
    }

    fn send(&self, description: String, operation: Operation) -> Effect {
        Effect::Command { pod: self.pod.clone(), container: self.container.clone(), description, operation }
    }

    fn set_exclusions(&self, description: String, names: &str) -> Effect {
        self.send(description, SET_EXCLUSIONS.with(&[names]))
    }

    /// Excludes the node from shard allocation, so that its shards move to other nodes.
    fn exclude(&self) -> Step {
        let names = self.excluded.iter().copied().chain([self.node]).collect::<Vec<_>>().join(",");
        let is_excluded = self.check("excluded", "is excluded from shard allocation");
        let is_included = self.check("included", "is no longer excluded from shard allocation");
        Step {
            when: When::Always,
            requires: vec![Check::SafeToRemove { pod: self.removed_pod.clone() }],
            effect: self.set_exclusions(format!("exclude {} from shard allocation (exclude._name)", self.node), &names),
            applied_when: AppliedWhen::Observed(is_excluded.clone()),
            ensures: vec![is_excluded, self.is_empty()],
            undo: Undo::by(
                self.set_exclusions(
                    format!("clear the allocation exclusion of {}", self.node),
                    &self.excluded.join(","),
                ),
                AppliedWhen::Observed(is_included.clone()),
                vec![is_included],
            ),
            timeout: DRAIN_TIMEOUT,
        }
    }

    /// Clears the exclusion once the node is removed.
    fn include(&self) -> Step {
        let is_included = self.check("included", "is no longer excluded from shard allocation");
        Step::observed(
            self.set_exclusions(format!("clear the allocation exclusion of {}", self.node), &self.excluded.join(",")),
            is_included,
            Undo::NotNeeded { why: "it is only needed for the removal".to_owned() },
            SETTING_TIMEOUT,
        )
    }

    fn exclude_from_voting(&self) -> Step {
        let is_excluded = self.check("voting-excluded", "is excluded from voting");
        let is_included = self.check("voting-included", "is no longer excluded from voting");
        Step::observed(
            self.send(
                format!("exclude {} from voting (voting_config_exclusions)", self.node),
                EXCLUDE_FROM_VOTING.with(&[self.node]),
            ),
            is_excluded,
            Undo::by(
                self.clear(format!("clear the voting exclusion of {}", self.node)),
                AppliedWhen::Observed(is_included.clone()),
                vec![is_included],
            ),
            SETTING_TIMEOUT,
        )
    }

    /// Clears the voting exclusion: while it is set, the cluster has fewer voting nodes.
    fn clear_voting_exclusion(&self) -> Step {
        let is_included = self.check("voting-included", "is no longer excluded from voting");
        Step {
            when: When::Always,
            requires: Vec::new(),
            effect: self.clear(format!("clear the voting exclusion of {}", self.node)),
            applied_when: AppliedWhen::Observed(is_included.clone()),
            ensures: vec![is_included, self.check("green", "is removed and cluster health is green")],
            undo: Undo::NotNeeded { why: "it is only needed for the removal".to_owned() },
            timeout: SETTING_TIMEOUT,
        }
    }

    fn clear(&self, description: String) -> Effect {
        self.send(description, CLEAR_VOTING_EXCLUSIONS.with(&[]))
    }
}

/// Evaluates the checks of this engine. Missing information counts as "not yet".
pub(super) fn judge(check: &EngineCheck, answers: &ProbeAnswers<'_>) -> Verdict {
    let probed_pods = ProbedPod::all(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let name = check.param("node");
    let verdict = match check.code.as_str() {
        "excluded" | "included" => view.settings.value().map(|settings| {
            let is_excluded = excluded(settings).split(',').any(|one| one == name);
            holds_if(is_excluded == (check.code == "excluded"), || {
                format!("the allocation exclusion of {name} has not changed yet")
            })
        }),
        "voting-excluded" | "voting-included" => view.coordination.value().map(|coordination| {
            let exclusion = coordination.voting_config_exclusions.iter().find(|one| one.node_name == name);
            let changed = holds_if(exclusion.is_some() == (check.code == "voting-excluded"), || {
                format!("the voting exclusion of {name} has not changed yet")
            });
            // The exclusion is listed at once. The node keeps its vote until the other nodes can replace it.
            let mut voters = coordination.last_committed_config.iter().chain(&coordination.last_accepted_config);
            let has_vote = exclusion.is_some_and(|exclusion| voters.any(|id| *id == exclusion.node_id));
            changed.and(holds_if(!has_vote, || format!("{name} is still in the voting configuration")))
        }),
        "empty" => view.shards.value().zip(view.health.value()).map(|(shards, health)| {
            let left = shards.count_on(name);
            let moving = health.relocating_shards;
            if left == 0 && moving == 0 {
                return Verdict::Holds;
            }
            let why = format!("{} still on {name}, {moving} relocating", count(left, "shard"));
            Verdict::measured(why, u64::try_from(left).ok().map(|left| Measure { remaining: left, total: None }))
        }),
        "removed" => view.nodes.value().map(|rows| {
            holds_if(rows.iter().all(|row| row.name != name), || format!("the cluster still lists {name}"))
        }),
        "green" => view
            .health
            .value()
            .map(|health| holds_if(health.status == "green", || format!("cluster health is {}", health.status))),
        "allocation" => view.settings.value().map(|settings| maintenance::check_allocation(settings, check)),
        "rejoined" => return maintenance::has_rejoined(check, &probed_pods, &view),
        other => return Verdict::broken(format!("Elasticsearch has no check named {other}")),
    };
    verdict.unwrap_or_else(|| Verdict::unknown("the cluster does not report it"))
}
