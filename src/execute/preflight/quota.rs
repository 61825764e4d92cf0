//! Books the pods and PVCs of a plan against the quotas of the namespace, in the order of the plan.
//!
//! A dry run cannot do that: it counts a replacement in addition to the object that it replaces,
//! and does not count the objects of earlier steps.

use std::collections::BTreeMap;
use std::fmt::Display;

use k8s_openapi::api::core::v1::{
    PersistentVolume, Pod, ResourceQuota, ScopedResourceSelectorRequirement as Scope,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Problem;
use super::admission::{optional_keeper, without_keeper};
use super::needs::{Demand, Kind, Need};
use super::objects::{Objects, name_of};
use super::remaining::{Remaining, Weight};
use super::usage::{CPU, MEMORY, Usage, format_amount, parse_amount};
use super::waiting::{self, Waiting};
use crate::cluster::{Cluster, Stored};
use crate::journal::{JournalLocation, Journals};
use crate::model::{
    KEEPER_LABEL, Namespace, Objection, PodName, RETAINED_LABEL, Rule, retained_for,
};
use crate::phrase::{CommandLine, few, kubectl, list, text};
use crate::plan::Plan;

/// A line of the ledger.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    /// An object is created, unless one of its name exists.
    Create {
        kind: Kind,
        object: Value,
        weight: Weight,
        /// See [`optional_keeper`].
        keeps: Option<String>,
    },
    /// A PVC gets the size of this manifest.
    Grow(Value, Weight),
    Delete(Kind, String),
}

impl Entry {
    /// The entry of a need, if it has one. `created` is the object of its dry run.
    pub(super) fn of(demand: &Demand<'_>, created: Option<Value>) -> Option<Self> {
        if demand.source.is_way_back {
            return None;
        }
        let create = |kind, object| Self::Create {
            kind,
            object,
            weight: demand.weight,
            keeps: optional_keeper(demand).map(str::to_owned),
        };
        match &demand.need {
            Need::Creation(creation) => Some(create(creation.kind(), created?)),
            Need::Takes(kind, object) => Some(create(*kind, object.clone())),
            Need::Grows(claim) => Some(Self::Grow(claim.clone(), demand.weight)),
            Need::Frees(kind, name) => Some(Self::Delete(*kind, name.clone())),
            Need::Change(..)
            | Need::NextPod(_)
            | Need::ConfigMaps(_)
            | Need::Room(..)
            | Need::LastingVolume(_)
            | Need::EndOfUse(..)
            | Need::FileOwners(_)
            | Need::Unmet(_)
            | Need::Untestable(_) => None,
        }
    }
}

/// Reads the quotas, and reports those that are too small.
pub(super) async fn check(
    cluster: &Cluster,
    plan: &Plan,
    objects: &Objects,
    entries: &[Entry],
) -> Vec<(Problem, Weight)> {
    let weights = entries.iter().filter_map(|entry| match entry {
        Entry::Create { weight, .. } | Entry::Grow(_, weight) => Some(*weight),
        Entry::Delete(..) => None,
    });
    let Some(weight) = weights.max() else {
        return Vec::new();
    };
    let namespace = &objects.namespace;
    let quotas = match cluster.namespaced::<ResourceQuota>(namespace).list().await {
        Ok(quotas) => quotas,
        Err(error) => return vec![(Problem::unread(plan, "quotas", &error), weight)],
    };

    let mut problems = Vec::new();
    let mut ledger = Ledger::default();
    for quota in &quotas {
        if let Some(limits) = Limit::all_of(quota) {
            ledger.limits.extend(limits);
        } else {
            let subject = format!(
                "resourcequota/{} (its scope is not supported)",
                quota.name()
            );
            problems.push((Problem::Skipped(subject), weight));
        }
    }
    for pod in &objects.pods {
        ledger.objects.insert((Kind::Pod, pod.name()), pod.json());
    }
    for claim in &objects.claims {
        ledger
            .objects
            .insert((Kind::Pvc, claim.name()), claim.json());
    }

    let mut others = Vec::new();
    if ledger.limits_pods_of(entries) {
        match Box::pin(waiting::read(cluster, plan)).await {
            Ok(found) => others = found,
            Err(error) => {
                let subject = "other workloads that wait for a quota";
                problems.push((Problem::unread(plan, subject, &error), weight));
            }
        }
    }
    let alone = ledger.clone().book(entries);
    // A workload whose pod would fit now lacks it for another reason.
    others.retain(|other| ledger.room_for(&other.pod) == 0);
    ledger.waiting = others
        .iter()
        .map(|other| (&other.pod, other.count))
        .collect();

    if let Ok(warnings) = alone {
        for warning in warnings {
            problems.push((warning.into(), Weight::Advisory));
        }
        // The member may well win the race, and writes are down anyway.
        let weight = if plan.ends_outage() {
            Weight::Advisory
        } else {
            weight
        };
        let too_small = ledger.too_small(entries);
        for limits in too_small.chunk_by(|left, right| left.quota == right.quota) {
            problems.push((race(limits, &others, namespace).into(), weight));
        }
        return problems;
    }

    let is_enough = |mut deletions: Vec<Entry>| {
        deletions.extend_from_slice(entries);
        ledger.clone().book(&deletions).is_ok()
    };
    let Keepers { own, others } = find_keepers(cluster, plan, objects).await;
    let cleanup = if is_enough(own.clone()) {
        let name = &plan.workload.name;
        Some(kubectl("stateful cleanup {} -n {}", &[name, namespace]))
    } else {
        is_enough([own, others].concat())
            .then(|| kubectl("stateful cleanup --all -n {}", &[namespace]))
    };
    let too_small = ledger.too_small(entries);
    for limits in too_small.chunk_by(|left, right| left.quota == right.quota) {
        let mut fix = text!("raise the quota: {}", raise_command(limits, namespace));
        if let Some(cleanup) = &cleanup {
            fix = text!(
                "delete the volumes that earlier runs have kept with {}, or {}",
                cleanup.clone(),
                fix
            );
        }
        problems.push((shortage(limits).fix(fix).into(), Weight::Required));
    }
    problems
}

/// Reports the quotas that have no room for the journal of an undo, without which that undo could
/// not end a pause. The journals may be in a namespace of their own.
pub(super) async fn check_journals(
    journals: &Journals<'_>,
    runs: &[Remaining<'_>],
) -> Vec<Problem> {
    if journals.location == JournalLocation::Local {
        return Vec::new();
    }
    if !runs.iter().any(Remaining::needs_undo_journal) {
        return Vec::new();
    }
    // Each run has a `ConfigMap`, and so has the undo.
    let count = runs.len() as u64 + 1;

    let namespace = journals.storage_namespace();
    let api = journals.cluster.namespaced::<ResourceQuota>(&namespace);
    let quotas = match api.list().await {
        Ok(quotas) => quotas,
        Err(error) => return vec![Problem::unanswered("quotas", &error)],
    };

    let mut problems = Vec::new();
    for quota in &quotas {
        let mut too_small = Vec::new();
        for mut limit in Limit::all_of(quota).unwrap_or_default() {
            limit.needed = limit.used.saturating_add(count);
            if matches!(limit.resource.as_str(), "configmaps" | "count/configmaps")
                && limit.needed > limit.hard
            {
                too_small.push(limit);
            }
        }
        if too_small.is_empty() {
            continue;
        }
        let objection = shortage(&too_small)
            .requirement("each run and its undo need a ConfigMap for their journals")
            .fix(text!(
                "keep them only on this machine with --journal local, or raise the quota: {}",
                raise_command(&too_small, &namespace)
            ));
        problems.push(objection.into());
    }
    problems
}

/// The deletions of keeper PVCs that `cleanup` would make. It leaves those of a fence.
#[derive(Default)]
struct Keepers {
    /// Those of the plan's StatefulSet. Its cleanup is refused as a whole if a member with an old
    /// volume is not ready, such as a fenced one.
    own: Vec<Entry>,
    /// Those that the runs of other workloads have left.
    others: Vec<Entry>,
}

async fn find_keepers(cluster: &Cluster, plan: &Plan, objects: &Objects) -> Keepers {
    let set = objects.set(plan.workload.name.as_str());
    let member_of = |label: &str| {
        let set = set?;
        (0..set.stored.replicas())
            .map(|index| PodName(set.member(index.into())))
            .find(|member| label == retained_for(&objects.namespace, member))
    };

    let volumes = cluster.cluster_scoped::<PersistentVolume>();
    let mut keepers = Keepers::default();
    let mut is_refused = false;
    for claim in &objects.claims {
        if claim.label(KEEPER_LABEL).is_some()
            && let Ok(volume) = volumes.get(claim.volume_name()).await
            && let Some(label) = volume.label(RETAINED_LABEL)
        {
            let deletion = Entry::Delete(Kind::Pvc, claim.name().to_owned());
            if let Some(member) = member_of(label) {
                let pod = objects.pod(member.as_str());
                is_refused |= !pod.is_some_and(Stored::<Pod>::is_ready);
                keepers.own.push(deletion);
            } else {
                keepers.others.push(deletion);
            }
        }
    }
    if is_refused {
        keepers.own.clear();
    }
    keepers
}

/// The objection for limits of one quota. It is transient, because the usage of a quota lags behind
/// the deletions of an earlier run.
fn shortage(limits: &[Limit]) -> Objection {
    let mut amounts = Vec::new();
    for limit in limits {
        let resource = &limit.resource;
        let needed = format_amount(resource, limit.needed);
        let hard = format_amount(resource, limit.hard);
        amounts.push(format!("{resource} {needed} (limit {hard})"));
    }
    Rule::Quota.transient(format!(
        "the plan would exceed resourcequota/{}: {}",
        limits[0].quota,
        list(&amounts)
    ))
}

/// The objection for limits of one quota that are too small only because of other workloads.
fn race(limits: &[Limit], others: &[Waiting], namespace: &Namespace) -> Objection {
    let names: Vec<&str> = others.iter().map(|other| other.name.as_str()).collect();
    Rule::NextPod
        .transient(format!(
            "{} could take the share of a stopped member in resourcequota/{}",
            few(&names),
            limits[0].quota
        ))
        .requirement("no other workload may be waiting for a quota that a member needs again")
        .fix(text!(
            "scale down or suspend the waiting workloads, or raise the quota: {}",
            raise_command(limits, namespace)
        ))
}

fn raise_command(limits: &[Limit], namespace: &Namespace) -> CommandLine {
    let mut words = vec![limits[0].quota.clone(), namespace.to_string()];
    for limit in limits {
        words.push(limit.resource.clone());
        words.push(format_amount(&limit.resource, limit.needed));
    }
    let names: Vec<&dyn Display> = words.iter().map(|word| word as &dyn Display).collect();

    let fields = [r#""{}":"{}""#].repeat(limits.len()).join(",");
    let start = r#"patch resourcequota {} -n {} --type merge -p '{"spec":{"hard":{"#;
    kubectl(&[start, fields.as_str(), "}}}'"].concat(), &names)
}

/// One resource of one quota.
#[derive(Clone)]
struct Limit {
    quota: String,
    /// The expressions of its scope selector.
    scopes: Vec<Scope>,
    resource: String,
    used: u64,
    hard: u64,
    /// The limit that the ledger applies: `hard`, until the plan is found to need more.
    needed: u64,
}

impl Limit {
    /// The limits in the status of a quota, which admission enforces; `None` if it is unknown which
    /// objects they apply to.
    fn all_of(quota: &ResourceQuota) -> Option<Vec<Self>> {
        let spec = quota.spec.clone().unwrap_or_default();
        let selector = spec.scope_selector.unwrap_or_default();
        let mut scopes = selector.match_expressions.unwrap_or_default();
        for scope_name in spec.scopes.unwrap_or_default() {
            scopes.push(Scope {
                scope_name,
                operator: "Exists".to_owned(),
                values: None,
            });
        }
        if scopes
            .iter()
            .any(|scope| is_in_scope(&Value::Null, scope).is_none())
        {
            return None;
        }

        let status = quota.status.clone().unwrap_or_default();
        let used = status.used.unwrap_or_default();
        let mut limits = Vec::new();
        for (resource, value) in status.hard.iter().flatten() {
            let hard = parse_amount(resource, &json!(value));
            limits.push(Self {
                quota: quota.metadata.name.clone().unwrap_or_default(),
                scopes: scopes.clone(),
                resource: resource.clone(),
                used: parse_amount(resource, &json!(used.get(resource))),
                hard,
                needed: hard,
            });
        }
        Some(limits)
    }

    fn amount_of(&self, kind: Kind, object: &Value) -> u64 {
        let applies = self
            .scopes
            .iter()
            .all(|scope| kind == Kind::Pod && is_in_scope(object, scope) == Some(true));
        if applies {
            Usage::of(kind, object).get(&self.resource)
        } else {
            0
        }
    }
}

/// Whether a pod is in the scope of a quota; `None` for a scope that is not supported.
/// <https://kubernetes.io/docs/concepts/policy/resource-quotas/#quota-scopes>
fn is_in_scope(pod: &Value, scope: &Scope) -> Option<bool> {
    let usage = Usage::of(Kind::Pod, pod);
    let is_best_effort = usage.get(CPU) == 0 && usage.get(MEMORY) == 0;
    let spec = Pod::deserialize(pod)
        .ok()
        .and_then(|pod| pod.spec)
        .unwrap_or_default();
    let has_deadline = spec.active_deadline_seconds.is_some();
    let class = spec.priority_class_name.as_ref();
    let mut values = scope.values.iter().flatten();
    let is_listed = values.any(|value| Some(value) == class);
    match (scope.scope_name.as_str(), scope.operator.as_str()) {
        ("Terminating", _) => Some(has_deadline),
        ("NotTerminating", _) => Some(!has_deadline),
        ("BestEffort", _) => Some(is_best_effort),
        ("NotBestEffort", _) => Some(!is_best_effort),
        ("PriorityClass", "In") => Some(is_listed),
        ("PriorityClass", "NotIn") => Some(!is_listed),
        ("PriorityClass", "Exists") => Some(class.is_some()),
        ("PriorityClass", "DoesNotExist") => Some(class.is_none()),
        _ => None,
    }
}

/// The limits, and the objects that count against them. No I/O.
#[derive(Clone, Default)]
struct Ledger<'a> {
    limits: Vec<Limit>,
    objects: BTreeMap<(Kind, &'a str), &'a Value>,
    /// The pods that other workloads create as soon as they fit, each with its number.
    waiting: Vec<(&'a Value, u64)>,
}

/// A limit that an object would exceed.
#[derive(Debug)]
struct Excess {
    /// The position of the limit in the ledger.
    index: usize,
    /// The usage with the object.
    total: u64,
}

impl<'a> Ledger<'a> {
    /// Books all entries. Returns a warning for each advisory object that does not fit, and fails
    /// at the first required one.
    fn book(mut self, entries: &'a [Entry]) -> Result<Vec<Objection>, Excess> {
        let mut warnings = Vec::new();
        for entry in entries {
            self.admit_waiting();
            match entry {
                Entry::Delete(kind, name) => self.delete(*kind, name),
                Entry::Grow(claim, weight) => {
                    let Err(excess) = self.put(Kind::Pvc, claim) else {
                        continue;
                    };
                    let why = self.tolerate(excess, *weight)?;
                    let name = name_of(claim);
                    warnings.push(Rule::Quota.transient(format!("pvc/{name} cannot grow: {why}")));
                }
                Entry::Create {
                    kind,
                    object,
                    weight,
                    keeps,
                } => {
                    let Err(excess) = self.create(*kind, object) else {
                        continue;
                    };
                    let why = self.tolerate(excess, *weight)?;
                    let name = name_of(object);
                    warnings.push(match keeps {
                        Some(volume) => without_keeper(volume, &why),
                        None => Objection {
                            claim: (*kind == Kind::Pvc).then(|| name.into()),
                            ..Rule::Quota
                                .transient(format!("{kind}/{name} cannot be created: {why}"))
                        },
                    });
                }
            }
        }
        Ok(warnings)
    }

    /// Whether a limit applies to a pod that the entries create.
    fn limits_pods_of(&self, entries: &[Entry]) -> bool {
        entries.iter().any(|entry| {
            let Entry::Create {
                kind: Kind::Pod,
                object,
                ..
            } = entry
            else {
                return false;
            };
            self.limits
                .iter()
                .any(|limit| limit.amount_of(Kind::Pod, object) > 0)
        })
    }

    /// How many such pods fit.
    fn room_for(&self, pod: &Value) -> u64 {
        let counts = self.limits.iter().filter_map(|limit| {
            let free = limit.needed.saturating_sub(limit.used);
            free.checked_div(limit.amount_of(Kind::Pod, pod))
        });
        counts.min().unwrap_or(u64::MAX)
    }

    fn admit_waiting(&mut self) {
        for (pod, count) in std::mem::take(&mut self.waiting) {
            let admitted = count.min(self.room_for(pod));
            for limit in &mut self.limits {
                limit.used += admitted * limit.amount_of(Kind::Pod, pod);
            }
            self.waiting.push((pod, count - admitted));
        }
    }

    /// The reason for the warning about an advisory entry. Fails for a required one.
    fn tolerate(&self, excess: Excess, weight: Weight) -> Result<String, Excess> {
        if weight == Weight::Required {
            return Err(excess);
        }
        let Limit {
            quota, resource, ..
        } = &self.limits[excess.index];
        Ok(format!("resourcequota/{quota} is full ({resource})"))
    }

    /// The limits that must be raised. A raised limit may admit a keeper PVC that takes the new
    /// room, so the entries are booked again after each raise. A limit never grows beyond the sum
    /// of all entries and waiting pods, which ends the loop.
    fn too_small(mut self, entries: &'a [Entry]) -> Vec<Limit> {
        while let Err(excess) = self.clone().book(entries) {
            self.limits[excess.index].needed = excess.total;
        }
        self.limits.retain(|limit| limit.needed > limit.hard);
        self.limits
    }

    fn create(&mut self, kind: Kind, object: &'a Value) -> Result<(), Excess> {
        if self.objects.contains_key(&(kind, name_of(object))) {
            return Ok(());
        }
        self.put(kind, object)
    }

    /// Adds or updates an object. Like the API server, it charges an update only for its increase.
    fn put(&mut self, kind: Kind, object: &'a Value) -> Result<(), Excess> {
        let key = (kind, name_of(object));
        let previous = self.objects.get(&key).copied();
        let increase = |limit: &Limit| {
            let before = previous.map_or(0, |previous| limit.amount_of(kind, previous));
            limit.amount_of(kind, object).saturating_sub(before)
        };

        for (index, limit) in self.limits.iter().enumerate() {
            let amount = increase(limit);
            let total = limit.used.saturating_add(amount);
            if amount > 0 && total > limit.needed {
                return Err(Excess { index, total });
            }
        }

        for limit in &mut self.limits {
            limit.used = limit.used.saturating_add(increase(limit));
        }
        self.objects.insert(key, object);
        Ok(())
    }

    fn delete(&mut self, kind: Kind, name: &'a str) {
        let Some(object) = self.objects.remove(&(kind, name)) else {
            return;
        };
        for limit in &mut self.limits {
            limit.used = limit.used.saturating_sub(limit.amount_of(kind, object));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Value {
        json!({"metadata": {"name": name}})
    }

    fn create(name: &str, weight: Weight) -> Entry {
        Entry::Create {
            kind: Kind::Pvc,
            object: named(name),
            weight,
            keeps: None,
        }
    }

    /// The limit that the entries need if `hard` is too small. Three PVCs exist, such as `data`.
    fn needed(hard: &str, entries: &[Entry]) -> Option<u64> {
        let quota = json!({"status": {
            "hard": {"persistentvolumeclaims": hard, "pods": "1"},
            "used": {"persistentvolumeclaims": "3", "pods": "3"},
        }});
        let data = named("data");
        let ledger = Ledger {
            limits: Limit::all_of(&serde_json::from_value(quota).unwrap()).unwrap_or_default(),
            objects: BTreeMap::from([((Kind::Pvc, "data"), &data)]),
            waiting: Vec::new(),
        };
        ledger.too_small(entries).pop().map(|limit| limit.needed)
    }

    #[test]
    fn a_replacement_fits_a_full_quota_but_not_an_exceeded_one() {
        let replacement = [
            create("keeper", Weight::Advisory),
            Entry::Delete(Kind::Pvc, "data".to_owned()),
            create("data", Weight::Required),
        ];
        assert_eq!(needed("3", &replacement), None);
        assert_eq!(needed("2", &replacement), Some(3));
    }

    #[test]
    fn a_raised_limit_also_has_room_for_the_keeper_that_it_admits() {
        let entries = [
            create("keeper", Weight::Advisory),
            create("copy", Weight::Required),
        ];
        assert_eq!(needed("3", &entries), Some(5));
    }

    #[test]
    fn a_quota_counts_only_the_pods_in_its_scope() {
        let scope = json!({"scopeName": "PriorityClass", "operator": "In", "values": ["high"]});
        let quota = json!({
            "spec": {"scopeSelector": {"matchExpressions": [scope]}},
            "status": {"hard": {"pods": "0"}},
        });
        let limits = Limit::all_of(&serde_json::from_value(quota).unwrap()).unwrap();
        for (class, amount) in [("high", 1), ("low", 0)] {
            let pod = json!({"spec": {"priorityClassName": class}});
            assert_eq!(limits[0].amount_of(Kind::Pod, &pod), amount);
        }
    }

    #[test]
    fn a_pvc_can_grow_although_there_are_too_many() {
        let growth = Entry::Grow(named("data"), Weight::Required);
        assert_eq!(needed("2", &[growth]), None);
    }
}
