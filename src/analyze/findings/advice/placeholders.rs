//! The values of the `{words}` in the texts of the tables.

use super::surroundings::Surroundings;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::leadership::is_receiving;
use crate::analyze::facts::{revisions, state};
use crate::analyze::findings::crash::crashing_container;
use crate::analyze::findings::workload::nodes;
use crate::analyze::findings::{evidence, network};
use crate::model::{Code, Known, Member, NodeName, Phase, PodManagement, PodName, Role};
use crate::{engines, phrase};

/// A PVC that is older than its StatefulSet by more than this is from an earlier installation.
pub(super) const EARLIER_SECONDS: i64 = 60;

/// A name as it may be in a command.
pub(super) fn checked(name: &str) -> String {
    phrase::command("{}", &[&name])
}

impl Surroundings<'_, '_> {
    /// Replaces each `{word}`; `None` if one has no value.
    pub(super) fn fill(&self, template: &str, format: impl Fn(&str) -> String) -> Option<String> {
        let (mut filled, mut rest) = (String::new(), template);
        while let Some((before, word, after)) = next_placeholder(rest) {
            filled.extend([before, &format(&self.value(word)?)]);
            rest = after;
        }
        Some(filled + rest)
    }

    fn value(&self, word: &str) -> Option<String> {
        let (set, workload) = (self.set, self.set.workload);
        let pvc = || self.pvc();
        Some(match word {
            "name" => self.subject.name().to_owned(),
            "ns" => set.namespace().to_owned(),
            "set" => workload.meta.name.clone(),
            "database" => workload.database_name().to_owned(),
            "pod" => self.ordinal?.name.to_string(),
            "logs" => {
                let pod = self.ordinal?.pod?;
                let troubled = evidence::container(set, self.ordinal?, self.engine)
                    .map(|state| state.name.clone());
                troubled
                    .or_else(|| {
                        engines::container(engines::by_name(self.engine)?, workload, pod, None)
                    })?
                    .0
            }
            "crashed" => crashing_container(set.index, self.ordinal?.pod?)?
                .name
                .to_string(),
            "pvc" => pvc()?.name.to_string(),
            "pv" => pvc()?.claim?.volume.as_ref()?.to_string(),
            "node" => self
                .ordinal?
                .pod?
                .node
                .as_ref()
                .map(NodeName::as_str)
                .or(self.ordinal?.pinned_to())?
                .to_owned(),
            "pinned" => self.ordinal?.pinned_to()?.to_owned(),
            "unpinned" => self
                .ordinal
                .filter(|ordinal| ordinal.pinned_to().is_none())
                .filter(|ordinal| !ordinal.has_unpinned_directory())?
                .name
                .to_string(),
            "host" => self
                .ordinal
                .filter(|ordinal| ordinal.has_unpinned_directory())?
                .pod?
                .node
                .as_ref()?
                .to_string(),
            "replica" => self
                .ordinal
                .filter(|ordinal| self.has_other_copy(ordinal))?
                .name
                .to_string(),
            "uncopied" => self
                .ordinal
                .filter(|_| self.engine == "generic" || self.only_member().is_some())?
                .name
                .to_string(),
            "only" => self.only_member()?.name.to_string(),
            "former" => self.troubled()?.former_node()?.to_owned(),
            "later" => {
                let started = |pod: &PodName| {
                    let states = &set
                        .index
                        .pod(set.namespace(), pod.as_str())?
                        .container_states;
                    let starts = states.iter().filter_map(|state| match state.now {
                        Phase::Running { since } => since,
                        Phase::Waiting { .. } | Phase::Ended(_) | Phase::Unknown => None,
                    });
                    starts.min()
                };
                let own = started(&self.ordinal?.name)?;
                let seconds = own.duration_since(started(self.primary()?)?).as_secs();
                (seconds > 0).then(|| phrase::duration(seconds))?
            }
            "primary" => self.primary()?.to_string(),
            "older" => {
                let seconds = workload
                    .meta
                    .created?
                    .duration_since(pvc()?.claim?.meta.created?)
                    .as_secs();
                (seconds > EARLIER_SECONDS).then(|| phrase::duration(seconds))?
            }
            "alive" => self
                .ordinal
                .filter(|ordinal| self.takes_part_in_replication(ordinal))?
                .name
                .to_string(),
            "rejecting" => {
                let member = self.topology.member(&self.ordinal?.name)?;
                member.rejects_login.then(|| member.pod.to_string())?
            }
            "corrected" => self
                .ordinal
                .filter(|ordinal| revisions::is_left_behind(set, ordinal))?
                .name
                .to_string(),
            "blocked" => {
                let is_ordered = workload.pod_management == PodManagement::OrderedReady;
                set.desired_ordinals()
                    .find(|ordinal| is_ordered && ordinal.pod.is_none())?
                    .name
                    .to_string()
            }
            "original" => self
                .ordinal
                .filter(|ordinal| has_oldest_claim(set, ordinal))?
                .name
                .to_string(),
            "waited" => phrase::duration(self.waited_seconds()?),
            "patience" => phrase::duration(state::PATIENCE_SECONDS),
            "memory" => {
                let name = &evidence::container(set, self.ordinal?, self.engine)?.name;
                phrase::bytes(
                    self.ordinal?
                        .pod?
                        .containers
                        .iter()
                        .find(|one| one.name == *name)?
                        .limits
                        .memory_bytes?,
                )
            }
            "unresolved" => network::why_unresolved(set, &self.reported)?,
            "linked" => {
                let is_prefix = |name: &&String| {
                    workload
                        .template
                        .containers
                        .iter()
                        .any(|one| one.image_base().contains(*name))
                };
                let services = set
                    .index
                    .services_in(set.namespace())
                    .iter()
                    .filter(|service| !service.is_headless());
                services
                    .map(|service| &service.meta.name)
                    .find(is_prefix)?
                    .clone()
            }
            "most" => nodes::most_down(set)?,
            "id" => self.member_id?.clone(),
            _ => return None,
        })
    }

    /// Whether a member is seen to run: it responds, it receives changes, or only it can be the
    /// source of those that others receive.
    fn takes_part_in_replication(&self, ordinal: &OrdinalContext<'_>) -> bool {
        let members = &self.topology.members;
        let are_replicas = members
            .iter()
            .all(|member| member.pod == ordinal.name || member.role == Known::Value(Role::Replica));
        self.topology
            .member(&ordinal.name)
            .is_some_and(|own| own.role.value().is_some() || is_receiving(own))
            || self
                .topology
                .finding_about(&ordinal.name, Code::StalePrimary)
                .is_some()
            || are_replicas
                && self.topology.upstream.is_none()
                && members.iter().any(Member::receives_from_primary)
    }
}

/// Whether the PVC of an ordinal is clearly older than those of all others.
fn has_oldest_claim(set: &SetContext<'_>, own: &OrdinalContext<'_>) -> bool {
    let others = set.ordinals.iter().filter(|other| other.name != own.name);
    own.first_claim()
        .is_some_and(|claim| claim.predates(others.filter_map(OrdinalContext::first_claim)))
}

/// Splits a text at its first `{word}`. Other braces are those of JSON.
pub(super) fn next_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('{').find_map(|(at, _)| {
        let (word, after) = text[at + 1..].split_once('}')?;
        (!word.is_empty() && word.bytes().all(|letter| letter.is_ascii_lowercase()))
            .then(|| (&text[..at], word, after))
    })
}
