//! The settings and users that a new node of a cluster gets from the masters. Its template gives it
//! only those with which they have started.

use std::collections::BTreeSet;

use crate::engine_api::{AdditionRequest, ProbeAnswers};
use crate::engines::redis::cluster::ClusterView;
use crate::engines::redis::operations::{
    ADOPT_CONFIGURATION, COPY_CONFIGURATION, EXPORT_CONFIGURATION,
};
use crate::model::{Applies, EntryKey, EntryKind, entry_names};
use crate::phrase::{few, list};
use crate::plan::Effect;

/// A new master has no replica yet, so with this setting it would refuse the keys of its slots.
const REQUIRED_REPLICAS: &str = "min-replicas-to-write";

#[derive(Default)]
pub(in crate::engines::redis) struct NewNode {
    pub(in crate::engines::redis) copies: Vec<Effect>,
    /// What it does not get.
    pub(in crate::engines::redis) caveats: Vec<String>,
}

impl NewNode {
    /// Takes each entry from the first master on which somebody has set it.
    pub(in crate::engines::redis) fn of(
        answers: &ProbeAnswers<'_>,
        view: &ClusterView<'_>,
        request: &AdditionRequest<'_>,
        is_master: bool,
    ) -> Self {
        let name = &request.name;
        let serving: Vec<&str> = view
            .serving_masters()
            .filter_map(|master| Some(view.probed_pod(master)?.name()))
            .collect();
        let masters = request.servers.iter();
        let import = if is_master {
            COPY_CONFIGURATION
        } else {
            ADOPT_CONFIGURATION
        };

        let mut node = Self::default();
        let mut copied = BTreeSet::new();
        let mut left: BTreeSet<EntryKey> = BTreeSet::new();
        let mut unread = Vec::new();
        for master in masters.filter(|server| serving.contains(&server.pod.name.as_str())) {
            let Some(configuration) = answers.topology.configuration_of(&master.name()) else {
                unread.push(&master.pod.name);
                continue;
            };
            let mut keys = BTreeSet::new();
            for (key, entry) in &configuration.entries {
                // The other kinds belong to one node, such as its role and its password.
                let is_shared = matches!(key.kind, EntryKind::Setting | EntryKind::User);
                if !entry.is_own() || !is_shared {
                    continue;
                }
                if entry.applies == Applies::Never || (is_master && key.name == REQUIRED_REPLICAS) {
                    left.insert(key.clone());
                } else if copied.insert(key) {
                    keys.insert(key.clone());
                }
            }
            if !keys.is_empty() {
                let names = few(&entry_names(&keys));
                node.copies.push(Effect::PipeToNewPod {
                    from: master.process(EXPORT_CONFIGURATION.with_entries(&keys)),
                    member: name.clone(),
                    container: request.container.clone(),
                    description: format!("configure {name} like {}: {names}", master.pod.name),
                    operation: import.with_entries(&keys),
                });
            }
        }

        if !left.is_empty() {
            let names = list(&entry_names(&left));
            node.caveats.push(format!("NOT copied to {name}: {names}"));
        }
        if !unread.is_empty() {
            node.caveats.push(format!(
                "the settings and users of {} are unreadable, and NOT copied to {name}",
                list(&unread)
            ));
        }
        node
    }
}
