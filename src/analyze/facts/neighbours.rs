//! The rules of the scheduler that depend on where other pods run: anti-affinity and topology
//! spread. Only the pods of the member's namespace are known.

use std::collections::BTreeMap;

use super::index::in_namespace;
use super::scheduling::Conflict;
use crate::model::{HELPER_LABEL, Node, Pod, PodName, REVISION_LABEL, Snapshot, Spread, Workload};

/// The conflicts of a new pod of `set` with the pods that stay.
pub(super) fn conflicts<'a>(
    snapshot: &'a Snapshot,
    set: &'a Workload,
    node: &Node,
    leaving: &[&PodName],
) -> Vec<Conflict<'a>> {
    let neighbours = Neighbours {
        snapshot,
        set,
        leaving,
    };
    let constraints = set.template.scheduling.spread.iter();
    let mut violated = constraints.filter(|spread| !neighbours.allow(spread, node));
    let spread = violated
        .next()
        .map(|spread| Conflict::Spread(&spread.topology));
    neighbours
        .anti_affinity(node)
        .into_iter()
        .chain(spread)
        .collect()
}

struct Neighbours<'a, 'l> {
    snapshot: &'a Snapshot,
    set: &'a Workload,
    leaving: &'l [&'l PodName],
}

impl<'a> Neighbours<'a, '_> {
    /// A helper pod ends before the member that it serves starts.
    fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        let namespace = self.set.meta.namespace.as_str();
        let pods = in_namespace(&self.snapshot.pods, namespace, |pod| &pod.meta);
        pods.iter().filter(|pod| {
            !pod.has_ended()
                && !pod.meta.labels.contains_key(HELPER_LABEL)
                && !self
                    .leaving
                    .iter()
                    .any(|name| name.as_str() == pod.meta.name)
        })
    }

    fn domain_of(&self, pod: &Pod, topology: &str) -> Option<&'a String> {
        let name = pod.node.as_ref()?;
        let node = self
            .snapshot
            .nodes
            .iter()
            .find(|one| one.meta.name == name.0)?;
        node.meta.labels.get(topology)
    }

    fn anti_affinity(&self, node: &Node) -> Option<Conflict<'a>> {
        let template = &self.set.template;
        self.pods().find_map(|pod| {
            let own = template.scheduling.anti_affinity.iter();
            let own = own.filter(|term| term.from.matches(&pod.meta.labels));
            let theirs = pod.anti_affinity.iter();
            let theirs = theirs.filter(|term| term.from.matches(&template.labels));
            let term = own.chain(theirs).find(|term| {
                let domain = node.meta.labels.get(&term.topology);
                domain.is_some() && domain == self.domain_of(pod, &term.topology)
            })?;
            Some(Conflict::AntiAffinity {
                pod: &pod.meta.name,
                topology: &term.topology,
            })
        })
    }

    /// <https://github.com/kubernetes/kubernetes/blob/master/pkg/scheduler/framework/plugins/podtopologyspread/filtering.go>
    fn allow(&self, spread: &Spread, node: &Node) -> bool {
        let Some(domain) = node.meta.labels.get(&spread.topology) else {
            return false;
        };
        let mut labels = self.set.template.labels.clone();
        labels.insert(
            REVISION_LABEL.to_owned(),
            self.set.status.update_revision.clone(),
        );
        let mut selector = spread.selector.clone();
        for key in &spread.same_labels {
            selector
                .labels
                .extend(labels.get(key).map(|value| (key.clone(), value.clone())));
        }
        if selector.is_empty() {
            return true;
        }

        let domains = self.domains_by_node(spread);
        let mut counts: BTreeMap<&String, usize> = domains.values().map(|one| (*one, 0)).collect();
        for pod in self.pods() {
            if pod.meta.deleting.is_none()
                && selector.matches(&pod.meta.labels)
                && let Some(domain) = pod.node.as_ref().and_then(|name| domains.get(&name.0))
            {
                *counts.entry(domain).or_default() += 1;
            }
        }
        let least = if counts.len() < spread.min_domains {
            0
        } else {
            counts.values().copied().min().unwrap_or_default()
        };
        let present = counts.get(domain).copied().unwrap_or_default();
        present + usize::from(selector.matches(&labels)) <= least + spread.max_skew
    }

    /// The domain of each node that counts for a constraint.
    fn domains_by_node(&self, spread: &Spread) -> BTreeMap<&'a String, &'a String> {
        let rules = &self.set.template.scheduling;
        let counts = |node: &&Node| {
            let labels = &node.meta.labels;
            rules
                .spread
                .iter()
                .all(|any| labels.contains_key(&any.topology))
                && (spread.ignores_affinity || rules.selects(node))
                && (spread.ignores_taints || node.taints.iter().all(|one| rules.tolerates(one)))
        };
        let nodes = self.snapshot.nodes.iter().filter(counts);
        nodes
            .filter_map(|node| Some((&node.meta.name, node.meta.labels.get(&spread.topology)?)))
            .collect()
    }
}
