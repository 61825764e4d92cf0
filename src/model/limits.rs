//! The largest databases that are examined. One number in a StatefulSet can ask for billions of
//! pods and PVCs, and analysis and planner do some work for each.

use std::collections::{HashMap, HashSet};
use std::fmt;

use itertools::Itertools;

use super::{Namespace, Pod, Snapshot, Workload, WorkloadName};

/// The members of a database.
pub const MAX_MEMBERS: usize = 5000;

/// The StatefulSets of a database.
const MAX_STATEFULSETS: usize = 100;

/// The PVCs of a member.
const MAX_CLAIMS: usize = 100;

/// The pods and PVCs of members without a pod, for all databases of a namespace. No quota limits
/// objects that do not exist.
const MAX_MISSING_IN_NAMESPACE: usize = 5000;

/// The same for all namespaces, of which a file can have any number.
const MAX_MISSING: usize = 100_000;

/// A database that lacks so few objects is examined whatever the others lack.
const FEW_MISSING: usize = 32;

/// A database that is too large to be examined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Oversized {
    pub namespace: Namespace,
    /// Its first StatefulSet.
    pub name: WorkloadName,
    /// The measured value and the limit.
    why: String,
}

impl Oversized {
    fn new(set: &Workload, why: String) -> Self {
        Self {
            namespace: set.meta.namespace.clone(),
            name: set.name(),
            why,
        }
    }

    /// Checks the StatefulSets of one database, and those of their pods that were read.
    pub fn of(sets: &[&Workload], pods: &[&Pod]) -> Option<Self> {
        let replicas: usize = sets.iter().map(|set| set.replicas as usize).sum();
        let of_templates = sets.iter().map(|set| claims_per_member(set));
        let of_pods = pods.iter().map(|pod| pod.claims.len());
        let claims = of_templates.chain(of_pods).max()?;
        for (noun, number, limit) in [
            ("StatefulSets", sets.len(), MAX_STATEFULSETS),
            ("replicas", replicas, MAX_MEMBERS),
            ("pods", pods.len(), MAX_MEMBERS),
            ("PVCs per member", claims, MAX_CLAIMS),
        ] {
            if number > limit {
                let why = format!("its database has {number} {noun}, limit {limit}");
                return Some(Self::new(sets[0], why));
            }
        }
        None
    }
}

impl fmt::Display for Oversized {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "statefulset/{} in {} is not examined: {}",
            self.name, self.namespace, self.why
        )
    }
}

fn claims_per_member(set: &Workload) -> usize {
    set.claim_templates.len() + set.plain_claims.len()
}

/// The pods of each controller, by its namespace and name: a file may have no uids.
struct ControlledPods<'a>(HashMap<(&'a Namespace, &'a str), Vec<&'a Pod>>);

impl<'a> ControlledPods<'a> {
    fn new(snapshot: &'a Snapshot) -> Self {
        let controllers = snapshot.pods.iter().filter_map(|pod| {
            let owner = pod.meta.controller()?;
            Some(((&pod.meta.namespace, owner.name.as_str()), pod))
        });
        Self(controllers.into_group_map())
    }

    fn existing(&self, set: &'a Workload) -> &[&'a Pod] {
        let key = (&set.meta.namespace, set.meta.name.as_str());
        self.0.get(&key).map_or(&[][..], Vec::as_slice)
    }

    /// The pods and PVCs of the members without a pod.
    fn missing(&self, sets: &[&'a Workload]) -> usize {
        let mut objects = 0;
        for set in sets {
            let members = (set.replicas as usize).saturating_sub(self.existing(set).len());
            objects += members * (1 + claims_per_member(set));
        }
        objects
    }
}

impl Snapshot {
    /// Divides databases into those that can be examined together, in any order, and the others.
    pub fn split_by_size<'a>(
        &'a self,
        mut databases: Vec<Vec<&'a Workload>>,
    ) -> (Vec<Vec<&'a Workload>>, Vec<Oversized>) {
        let controlled = ControlledPods::new(self);
        // The databases that lack the most are the first to be left out.
        databases.sort_by_cached_key(|sets| controlled.missing(sets));

        let mut examined = Vec::new();
        let mut oversized = Vec::new();
        let mut by_namespace: HashMap<&Namespace, usize> = HashMap::new();
        let mut total = 0;
        for sets in databases {
            let pods = sets
                .iter()
                .flat_map(|set| controlled.existing(set))
                .copied()
                .collect_vec();
            if let Some(excess) = Oversized::of(&sets, &pods) {
                oversized.push(excess);
                continue;
            }

            let first = sets[0];
            let missing = controlled.missing(&sets);
            let in_namespace = by_namespace.entry(&first.meta.namespace).or_default();
            if missing <= FEW_MISSING {
                examined.push(sets);
            } else if *in_namespace + missing <= MAX_MISSING_IN_NAMESPACE
                && total + missing <= MAX_MISSING
            {
                *in_namespace += missing;
                total += missing;
                examined.push(sets);
            } else {
                let why = format!(
                    "its missing members need {missing} pods and PVCs, limit \
                     {MAX_MISSING_IN_NAMESPACE} for a namespace and {MAX_MISSING} for all"
                );
                oversized.push(Oversized::new(first, why));
            }
        }
        (examined, oversized)
    }

    /// Removes the databases that are too large, and records them in `skipped`. Each is removed as
    /// a whole: without one of its StatefulSets, it could seem to have no primary.
    pub fn skip_oversized(&mut self) {
        let (examined, oversized) = self.split_by_size(self.databases());
        if oversized.is_empty() {
            return;
        }
        let key = |set: &Workload| (set.meta.namespace.clone(), set.name());
        let kept: HashSet<_> = examined.into_iter().flatten().map(key).collect();
        self.workloads.retain(|set| kept.contains(&key(set)));
        self.skipped.extend(oversized);
    }
}
