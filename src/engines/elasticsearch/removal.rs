//! Removes a node: moves its shards to other nodes and excludes it from voting first; clears both
//! exclusions afterwards.

use serde::{Deserialize, Serialize};

use super::maintenance::MaintenanceCheck;
use super::node::{ListedNode, Settings, movability};
use super::operations::{CLEAR_VOTING_EXCLUSIONS, EXCLUDE_FROM_VOTING, SET_EXCLUSIONS};
use super::topology::{ClusterView, ProbedPod, ProbedPods, read_pods};
use super::{objections, watermark};
use crate::engine_api::condition::{Condition, WithId};
use crate::engine_api::removal::{ClusterAdmin, last_pod, observed_undo, passes_if};
use crate::engine_api::shortage::quorum_at_risk;
use crate::engine_api::{ProbeAnswers, Removal, RemovalRequest};
use crate::model::{Known, Measure, Objection, Rule, Verdict};
use crate::phrase::{count, few, name_or_quote};
use crate::plan::{Check, Step, Timeout, Undo};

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
    let probed_pods = read_pods(answers.pods, answers.outputs);
    let view = ClusterView::of(&probed_pods);
    let Some(probed) = probed_pods.named(request.name.as_str()) else {
        return Removal::refused(vec![unknown("pod not found".to_owned())]);
    };
    let mut objections = current_objections(probed, &probed_pods, &view);
    let removed: Vec<&str> = probed_pods
        .iter()
        .filter(|one| !request.remains(one.pod))
        .map(ProbedPod::node_name)
        .collect();
    objections.extend(too_few_nodes(&removed, &view));
    objections.extend(check_movable(answers, probed, &removed, &view));
    objections.extend(check_all_available(&view));
    objections.extend(check_settings(probed.node_name(), &view));
    objections.extend(watermark::objection(probed.node_name(), &removed, &view));
    objections.extend(last_pod(request));
    let has_no_pod = |node: &ListedNode| probed_pods.iter().all(|one| one.node_name() != node.name);
    if probed.server.is_err()
        && view.row(probed.node_name()).is_none()
        && view
            .nodes
            .value()
            .is_some_and(|nodes| nodes.iter().any(has_no_pod))
    {
        objections.push(unknown(format!(
            "{} does not respond, and may be one of the listed nodes",
            request.name
        )));
    }
    let Some(admin) = request.admin(probed.node_name()) else {
        return Removal::refused(objections);
    };
    let others = view
        .settings
        .value()
        .map_or_default(|settings| other_excluded_nodes(settings, &admin.id));
    let (exclude, include) = allocation_steps(&admin, &others);
    let is_master_eligible = view
        .row(&admin.id)
        .is_some_and(|row| row.roles.contains('m'));
    let (exclude_vote, include_vote) = is_master_eligible.then(|| voting_steps(&admin)).unzip();
    Removal {
        objections,
        before: std::iter::once(request.when_safe(exclude))
            .chain(exclude_vote)
            .collect(),
        still_empty: Some(is_empty(&admin)),
        removed_when: vec![check(&admin, NodeState::Removed, "gone from the cluster")],
        after: std::iter::once(include).chain(include_vote).collect(),
        ..Removal::default()
    }
}

pub(super) fn unknown(reason: String) -> Objection {
    Rule::NotRead
        .unknown(reason)
        .requirement("the cluster state must be known")
}

/// Adopts the objections of `status`, without the two that the removal itself resolves: only copies
/// and votes.
fn current_objections(
    probed: &ProbedPod<'_>,
    probed_pods: &ProbedPods<'_>,
    view: &ClusterView,
) -> Vec<Objection> {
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
            crate::engine_api::removal::for_good(one).requirement(limit)
        })
        .collect()
}

/// Refuses a drain that would never end, with the reason of the cluster itself. What a sample
/// misses, the wait reports.
fn check_movable(
    answers: &ProbeAnswers<'_>,
    probed: &ProbedPod<'_>,
    removed: &[&str],
    view: &ClusterView,
) -> Option<Objection> {
    let explanations = movability(answers.outputs, probed.pod);
    // Such an index drops a replica instead.
    let mut fixed = explanations
        .iter()
        .filter(|one| !view.auto_expanded.contains_key(&one.index));
    let (index, why) = fixed.find_map(|one| Some((&one.index, one.without(removed)?)))?;
    let reason = format!(
        "no remaining node accepts a shard of {} from {}: {why}",
        name_or_quote(index),
        probed.node_name()
    );
    let objection = Rule::Allocation.permanent(reason);
    Some(
        objection
            .requirement("every shard must be able to move")
            .fix("change that setting, or add a node that it allows"),
    )
}

/// The shards of a node that is down are unassigned, so it appears to be empty.
fn check_all_available(view: &ClusterView) -> Option<Objection> {
    let lost = view.shards.value()?.unavailable();
    (!lost.is_empty()).then(|| {
        let (reason, rule) = (
            format!("no active copy of {}", few(&lost)),
            "the node may have the only copy",
        );
        Rule::CopyKept.transient(reason).requirement(rule)
    })
}

/// Each copy of a shard needs its own data node: with fewer nodes than copies, a node never becomes
/// empty.
fn too_few_nodes(removed: &[&str], view: &ClusterView) -> Vec<Objection> {
    let (shards, rows) = match (&view.shards, &view.nodes) {
        (Known::Value(shards), Known::Value(rows)) => (shards, rows),
        (Known::Unknown(why), _) | (_, Known::Unknown(why)) => {
            return vec![unknown(format!(
                "the location of the shards is unknown ({why})"
            ))];
        }
    };
    let remains = |row: &&ListedNode| !removed.contains(&row.name.as_str());
    let left = rows
        .iter()
        .filter(remains)
        .filter(|row| stores_data(row))
        .count();
    let mut over_replicated = shards.indices_with_more_copies_than(left);
    // An index with auto_expand_replicas drops a replica as soon as a node is excluded.
    over_replicated.retain(|index, _| {
        view.auto_expanded
            .get(*index)
            .is_none_or(|min_copies| *min_copies > left)
    });
    let masters = rows
        .iter()
        .filter(remains)
        .filter(|row| row.roles.contains('m'))
        .count();
    let mut found: Vec<Objection> = over_replicated
        .iter()
        .map(|(index, copies)| {
            Rule::CopyKept
                .permanent(format!("{} would remain", count(left, "data node")))
                .requirement(format!(
                    "index {index} needs {copies} data nodes, one for each copy of a shard"
                ))
                .fix(format!("lower index.number_of_replicas of {index} first"))
        })
        .collect();
    // A voting-only node (`v`) cannot be elected.
    if !rows
        .iter()
        .filter(remains)
        .any(|row| row.roles.contains('m') && !row.roles.contains('v'))
    {
        let rule = "at least one master-eligible node must remain";
        found.push(
            Rule::PrimaryKept
                .permanent("no master-eligible node would remain")
                .requirement(rule),
        );
    }
    let removes_master = rows
        .iter()
        .any(|row| removed.contains(&row.name.as_str()) && row.roles.contains('m'));
    found.extend(quorum_at_risk(masters, "master-eligible node").filter(|_| removes_master));
    found
}

/// Whether a node has a data role of any tier.
pub(super) fn stores_data(row: &ListedNode) -> bool {
    row.roles.contains(['d', 'h', 'w', 'c', 's', 'f'])
}

fn check_settings(node: &str, view: &ClusterView) -> Vec<Objection> {
    let settings = match &view.settings {
        Known::Value(settings) => settings,
        Known::Unknown(why) => {
            return vec![unknown(format!("cluster settings are unknown ({why})"))];
        }
    };
    let mut found = Vec::new();
    found.extend(check_allocation_enabled(settings));
    if settings.transient.contains_key(EXCLUDE) {
        let reason = format!("{EXCLUDE} is set as a transient setting");
        let rule = "a transient setting overrides the exclusion that a removal sets";
        found.push(
            Rule::Allocation
                .permanent(reason)
                .requirement(rule)
                .fix("remove the transient setting first"),
        );
    }
    let others = other_excluded_nodes(settings, node).len();
    if others > 0 {
        let reason = format!(
            "{} already excluded from shard allocation",
            count(others, "other node")
        );
        found.push(
            Rule::Allocation
                .permanent(reason)
                .requirement("only one node can be removed at a time")
                .fix(format!("clear {EXCLUDE} first")),
        );
    }
    found
}

/// Returns an objection if shard allocation is restricted.
pub(super) fn check_allocation_enabled(settings: &Settings) -> Option<Objection> {
    let value = setting(settings, ENABLE).filter(|value| *value != "all")?;
    let reason = format!("{ENABLE} is {value}");
    Some(
        Rule::Allocation
            .permanent(reason)
            .requirement("shard allocation must be enabled")
            .fix("set it to all first"),
    )
}

pub(super) fn setting<'s>(settings: &'s Settings, key: &str) -> Option<&'s str> {
    settings
        .transient
        .get(key)
        .or_else(|| settings.persistent.get(key))
        .and_then(serde_json::Value::as_str)
}

fn excluded(settings: &Settings) -> &str {
    settings
        .persistent
        .get(EXCLUDE)
        .and_then(serde_json::Value::as_str)
        .unwrap_or_default()
}

/// Names of the other nodes that are excluded from shard allocation.
fn other_excluded_nodes<'s>(settings: &'s Settings, node: &str) -> Vec<&'s str> {
    excluded(settings)
        .split(',')
        .filter(|name| !name.is_empty() && *name != node)
        .collect()
}

/// Like [`ClusterAdmin::check`], with the name of the node, which may differ from that of its pod.
fn check(admin: &ClusterAdmin<'_>, state: NodeState, predicate: &str) -> Check {
    WithId::new(&admin.id, state).of(admin.name, format!("{} {predicate}", admin.id))
}

fn is_empty(admin: &ClusterAdmin<'_>) -> Check {
    check(admin, NodeState::Empty, "has no shards")
}

fn only_for_removal() -> Undo {
    Undo::not_needed("it is only needed for the removal")
}

/// Excludes the node from shard allocation, so that its shards move to other nodes, and clears that
/// once it is removed. The `others` stay excluded.
fn allocation_steps(admin: &ClusterAdmin<'_>, others: &[&str]) -> (Step, Step) {
    let node = admin.id.as_str();
    let set = |description, names: &[&str]| {
        admin
            .via
            .command(description, SET_EXCLUSIONS.with(&[&names.join(",")]))
    };
    let exclude = set(
        format!("exclude {node} from shard allocation (exclude._name)"),
        &[others, &[node]].concat(),
    );
    let clear = set(format!("clear the allocation exclusion of {node}"), others);
    let is_excluded = check(
        admin,
        NodeState::Excluded,
        "is excluded from shard allocation",
    );
    let is_included = check(
        admin,
        NodeState::Included,
        "is no longer excluded from shard allocation",
    );
    let undo = observed_undo(clear.clone(), is_included.clone());
    let mut exclude = Step::observed(exclude, is_excluded, undo, DRAIN_TIMEOUT);
    exclude.ensures.push(is_empty(admin));
    (
        exclude,
        Step::observed(clear, is_included, only_for_removal(), SETTING_TIMEOUT),
    )
}

/// Excludes the node from voting, and clears that once it is removed: until then, the cluster has
/// fewer voting nodes.
fn voting_steps(admin: &ClusterAdmin<'_>) -> (Step, Step) {
    let node = admin.id.as_str();
    let description = format!("exclude {node} from voting (voting_config_exclusions)");
    let exclude = admin
        .via
        .command(description, EXCLUDE_FROM_VOTING.with(&[node]));
    let clear = admin.via.command(
        format!("clear the voting exclusion of {node}"),
        CLEAR_VOTING_EXCLUSIONS.with(&[]),
    );
    let is_excluded = check(admin, NodeState::VotingExcluded, "is excluded from voting");
    let is_included = check(
        admin,
        NodeState::VotingIncluded,
        "is no longer excluded from voting",
    );
    let undo = observed_undo(clear.clone(), is_included.clone());
    let mut clear = Step::observed(clear, is_included, only_for_removal(), SETTING_TIMEOUT);
    clear.ensures.push(MaintenanceCheck::Green.of(
        admin.name,
        format!("{node} is removed and cluster health is green"),
    ));
    (
        Step::observed(exclude, is_excluded, undo, SETTING_TIMEOUT),
        clear,
    )
}

/// The checks of a removal. The ID is the name of the node.
#[derive(PartialEq, Serialize, Deserialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub(super) enum NodeState {
    Excluded,
    Included,
    VotingExcluded,
    VotingIncluded,
    Empty,
    Removed,
}

impl Condition for WithId<NodeState> {
    fn judge(&self, _: &str, answers: &ProbeAnswers<'_>) -> Verdict {
        let view = ClusterView::of(&read_pods(answers.pods, answers.outputs));
        let Self {
            id: name,
            condition,
        } = self;
        match condition {
            NodeState::Excluded | NodeState::Included => {
                judge_reported(&view.settings, |settings| {
                    let is_excluded = excluded(settings).split(',').any(|one| one == name);
                    passes_if(is_excluded == (*condition == NodeState::Excluded), || {
                        format!("the allocation exclusion of {name} has not changed yet")
                    })
                })
            }
            NodeState::VotingExcluded | NodeState::VotingIncluded => {
                judge_reported(&view.coordination, |coordination| {
                    let exclusion = coordination
                        .voting_config_exclusions
                        .iter()
                        .find(|one| one.node_name == *name);
                    let changed = passes_if(
                        exclusion.is_some() == (*condition == NodeState::VotingExcluded),
                        || format!("the voting exclusion of {name} has not changed yet"),
                    );
                    // The exclusion is listed at once. The node keeps its vote until the other
                    // nodes can replace it.
                    let mut voters = coordination
                        .last_committed_config
                        .iter()
                        .chain(&coordination.last_accepted_config);
                    let has_vote = exclusion
                        .is_some_and(|exclusion| voters.any(|id| *id == exclusion.node_id));
                    changed.and(passes_if(!has_vote, || {
                        format!("{name} is still in the voting configuration")
                    }))
                })
            }
            NodeState::Empty => judge_reported(&view.shards, |shards| {
                judge_reported(&view.health, |health| {
                    let explanation = view.explanation.value().and_then(|it| it.for_node(name));
                    let moving = health.relocating_shards;
                    has_no_shards(name, shards.count_on(name), moving, explanation)
                })
            }),
            NodeState::Removed => judge_reported(&view.nodes, |rows| {
                passes_if(rows.iter().all(|row| row.name != *name), || {
                    format!("the cluster still lists {name}")
                })
            }),
        }
    }
}

fn has_no_shards(name: &str, left: usize, moving: u64, explanation: Option<String>) -> Verdict {
    if left == 0 && moving == 0 {
        return Verdict::Passes;
    }
    let why = format!(
        "{} still on {name}, {moving} relocating",
        count(left, "shard")
    );
    // Without a measure, a new reason is also reported where there is no terminal.
    if let Some(explanation) = explanation {
        return Verdict::not_yet(format!("{why}, because no node accepts one: {explanation}"));
    }
    Verdict::measured(
        why,
        u64::try_from(left).ok().map(|left| Measure {
            remaining: left,
            total: None,
        }),
    )
}

/// Judges a part of the cluster's state, if it is known.
pub(super) fn judge_reported<T>(part: &Known<T>, judge: impl FnOnce(&T) -> Verdict) -> Verdict {
    part.value()
        .map_or_else(|| Verdict::unknown("the cluster does not report it"), judge)
}
