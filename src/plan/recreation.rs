//! The replacement of a StatefulSet by one with other immutable fields, which adopts its pods.

use std::collections::BTreeMap;
use std::fmt;

use itertools::Itertools;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::resize::Grant;
use super::{ObjectRef, VolumeChange, WorkloadRef};
use crate::model::{CLAIM_TEMPLATES, IMMUTABLE_FIELDS, Labels, MAX_MEMBERS, Selector, is_name};
use crate::phrase::list;

/// The label by which a selector keeps the pods of a StatefulSet while their other labels change.
pub const BRIDGE_LABEL: &str = "kubectl-stateful.io/member-of";

/// Everything that is needed to create a StatefulSet again after it was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Recreation {
    #[serde(flatten)]
    pub change: SetChange,
    /// The `ControllerRevision` with its pod template.
    pub revision: ObjectRef,
    /// Its manifest without any copy of the pod template, which may contain passwords.
    pub manifest: Value,
}

/// How the new StatefulSet differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum SetChange {
    /// In the size or the class of one `volumeClaimTemplate`.
    Volume(VolumeChange),
    /// As the manifests of `recreate` demand.
    Fields(Box<FieldChange>),
}

/// New immutable fields, and what must follow them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, rename_all = "camelCase")]
pub struct FieldChange {
    /// The fields of the spec that change; `Null` removes one.
    pub fields: BTreeMap<String, Value>,
    /// The labels of the pod template until now.
    pub former_labels: Labels,
    /// Their changes; `None` removes one.
    pub labels: BTreeMap<String, Option<String>>,
    /// The claim templates that get another name, by their old one.
    pub renamed: BTreeMap<String, String>,
    /// The claim templates that are new.
    pub added: Vec<String>,
    /// The selectors that would lose a pod with its labels.
    pub selectors: Vec<Reselection>,
    /// The new governing Service, if that does not exist yet.
    pub service: Option<HeadlessService>,
}

/// What the DNS names of pods need of a Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HeadlessService {
    pub labels: Labels,
    pub selector: Labels,
    pub ports: Value,
    pub publishes_unready: bool,
}

/// The kinds of objects that select pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "lowercase")]
pub enum SelectorKind {
    Service,
    Pdb,
    NetworkPolicy,
}

/// A selector in an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SelectorPlace {
    pub kind: SelectorKind,
    pub object: ObjectRef,
    /// The JSON pointer to it.
    pub pointer: String,
}

impl fmt::Display for SelectorPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.object.name)
    }
}

/// Three selectors of the same pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reselection {
    pub place: SelectorPlace,
    /// For their old labels.
    pub before: Selector,
    /// For both.
    pub during: Selector,
    /// For their new labels.
    pub after: Selector,
}

/// A stage of a recreation. Each detects its own progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum RecreateStage {
    /// Sets `whenDeleted: Retain`, and waits until the StatefulSet no longer owns the PVCs.
    RetainClaims,
    /// Creates the PVCs of the renamed and the added templates. The controller would give the
    /// former new volumes.
    CreateClaims,
    /// Reverts that.
    DeleteClaims,
    /// Sets the selectors [`Reselection::during`].
    Bridge,
    /// Reverts that.
    Unbridge,
    /// Deletes the StatefulSet without its pods, and creates the new one with `OnDelete`.
    Replace,
    /// Gives the pods the labels of the new template, and waits until they are adopted.
    Relabel,
    /// Creates the [`HeadlessService`].
    CreateService,
    /// Binds the PVs of the renamed templates to their new PVCs.
    MoveVolumes,
    /// Sets the selectors [`Reselection::after`].
    Reselect,
    /// Reverts the temporary settings of the StatefulSet.
    Restore,
}

impl FieldChange {
    /// Whether a selector needs [`BRIDGE_LABEL`].
    pub fn needs_bridge_label(&self) -> bool {
        let mut selectors = self.selectors.iter();
        selectors.any(|one| one.during.labels.contains_key(BRIDGE_LABEL))
    }

    /// Whether it changes nothing but immutable fields and selectors, as a forged one might.
    pub fn is_valid(&self) -> bool {
        let is_selector = |SelectorPlace {
                               object, pointer, ..
                           }: &SelectorPlace| {
            is_name(&object.name)
                && (pointer == "/spec/selector" || pointer.ends_with("/podSelector"))
        };
        let mut templates = self
            .renamed
            .keys()
            .chain(self.renamed.values())
            .chain(&self.added);
        self.fields
            .keys()
            .all(|field| IMMUTABLE_FIELDS.contains(&field.as_str()))
            && templates.all(|name| is_name(name))
            && self.selectors.iter().all(|one| is_selector(&one.place))
    }

    fn selecting_objects(&self) -> String {
        let objects = self.selectors.iter().map(|one| one.place.to_string());
        list(&objects.unique().collect_vec())
    }
}

impl Recreation {
    /// The change, if it is that of `recreate`.
    pub fn fields(&self) -> Option<&FieldChange> {
        match &self.change {
            SetChange::Fields(change) => Some(change),
            SetChange::Volume(_) => None,
        }
    }

    /// The ends of the names of the members' PVCs.
    fn member_names(&self, set: &WorkloadRef) -> Vec<String> {
        let spec = &self.manifest["spec"];
        let first = spec["ordinals"]["start"].as_u64().unwrap_or(0);
        let ordinals = first..first.saturating_add(spec["replicas"].as_u64().unwrap_or(1));
        ordinals
            .take(MAX_MEMBERS)
            .map(|ordinal| format!("{}-{ordinal}", set.name))
            .collect()
    }

    /// The old and the new name of each renamed PVC.
    pub fn renamed_claims(&self, set: &WorkloadRef) -> Vec<(String, String)> {
        let Some(change) = self.fields() else {
            return Vec::new();
        };
        let mut names = Vec::new();
        for member in self.member_names(set) {
            for (from, to) in &change.renamed {
                names.push((format!("{from}-{member}"), format!("{to}-{member}")));
            }
        }
        names
    }

    /// The name of each PVC of an added template, with that template.
    pub fn added_claims(&self, set: &WorkloadRef) -> Vec<(String, &Value)> {
        let Some(change) = self.fields() else {
            return Vec::new();
        };
        let templates = change.fields.get(CLAIM_TEMPLATES).and_then(Value::as_array);
        let mut claims = Vec::new();
        for template in templates.into_iter().flatten() {
            let name = template["metadata"]["name"].as_str().unwrap_or_default();
            if change.added.iter().any(|added| added == name) {
                let members = self.member_names(set).into_iter();
                claims.extend(members.map(|member| (format!("{name}-{member}"), template)));
            }
        }
        claims
    }

    /// What a stage does, in the imperative.
    pub(super) fn describe(&self, stage: RecreateStage) -> String {
        let none = FieldChange::default();
        let change = self.fields().unwrap_or(&none);
        let new_templates = || list(&change.renamed.values().chain(&change.added).collect_vec());
        match stage {
            RecreateStage::RetainClaims => "set whenDeleted: Retain on the StatefulSet".to_owned(),
            RecreateStage::CreateClaims => {
                format!("create the PVCs of template {}", new_templates())
            }
            RecreateStage::DeleteClaims => {
                format!("delete the unused PVCs of template {}", new_templates())
            }
            RecreateStage::Bridge => format!(
                "let {} select the pods by labels that stay",
                change.selecting_objects()
            ),
            RecreateStage::Unbridge => {
                format!("restore the selectors of {}", change.selecting_objects())
            }
            RecreateStage::Replace => {
                let what = match &self.change {
                    SetChange::Volume(volume) => volume.to_string(),
                    SetChange::Fields(_) if change.fields.is_empty() => "the new labels".to_owned(),
                    SetChange::Fields(_) => {
                        format!("the new {}", list(&change.fields.keys().collect_vec()))
                    }
                };
                format!("recreate the StatefulSet with {what}; its pods keep running")
            }
            RecreateStage::Relabel => "give the pods the labels of the new template".to_owned(),
            RecreateStage::CreateService => "create its new governing Service".to_owned(),
            RecreateStage::MoveVolumes => format!(
                "bind the volumes to their new PVCs, and delete the PVCs of template {}",
                list(&change.renamed.keys().collect_vec())
            ),
            RecreateStage::Reselect => {
                format!("let {} select the new labels", change.selecting_objects())
            }
            RecreateStage::Restore => {
                "restore the update strategy, the PVC retention policy and the field managers"
                    .to_owned()
            }
        }
    }

    pub(super) fn permissions(&self, stage: RecreateStage) -> Vec<Grant> {
        const CLAIMS: &str = "persistentvolumeclaims";
        let mut grants: Vec<Grant> = vec![
            (
                &["get", "create", "patch", "delete"],
                "apps",
                "statefulsets",
            ),
            (&["get"], "apps", "controllerrevisions"),
        ];
        let Some(change) = self.fields() else {
            return grants;
        };
        match stage {
            RecreateStage::RetainClaims | RecreateStage::Replace | RecreateStage::Restore => {}
            RecreateStage::CreateClaims | RecreateStage::DeleteClaims => {
                grants.push((&["get", "create", "delete"], "", CLAIMS));
            }
            RecreateStage::MoveVolumes => {
                grants.push((&["get", "list", "patch", "delete"], "", CLAIMS));
                grants.push((&["get", "patch"], "", "persistentvolumes"));
            }
            RecreateStage::Relabel => grants.push((&["list", "patch"], "", "pods")),
            RecreateStage::CreateService => {
                grants.push((&["get", "create", "patch"], "", "services"));
            }
            RecreateStage::Bridge | RecreateStage::Unbridge | RecreateStage::Reselect => {
                grants.push((&["list", "patch"], "", "pods"));
                for Reselection { place, .. } in &change.selectors {
                    let (group, resource) = match place.kind {
                        SelectorKind::Service => ("", "services"),
                        SelectorKind::Pdb => ("policy", "poddisruptionbudgets"),
                        SelectorKind::NetworkPolicy => ("networking.k8s.io", "networkpolicies"),
                    };
                    grants.push((&["get", "patch"], group, resource));
                }
            }
        }
        grants
    }
}
