//! Where the content of a plan comes from. Other users may be able to write journals
//! (docs/security.md).

use itertools::Itertools;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    AppliedWhen, Check, Confirmation, Effect, Phase, Plan, Reversal, Run, Stage, Step, Summary,
    Undo, UndoRules,
};
use crate::model::Rule;
use crate::phrase::{Quote, Text, kubectl, mask, text};

/// The replacement of a stored reason.
const STORED_REASON: &str = "according to its journal";

/// The maximum length of a stored name.
const MAX_WORD_CHARS: usize = 400;

/// Who may have decided the content of a plan. A plan that is made from another one inherits it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// This machine, from a command line and the state of the cluster.
    #[default]
    Own,
    /// Any user who can write a journal.
    Foreign,
}

impl Run {
    pub fn is_foreign(&self) -> bool {
        self.plan.is_foreign()
    }

    /// Whether `resume` continues with further runs. Those of a foreign run must stay within its
    /// database.
    pub fn has_resumable_sequence(&self) -> bool {
        if self.is_foreign() && self.plan.drain().is_some() {
            return false;
        }
        self.plan.part_of.is_some()
    }

    /// Whether both have the same steps and the same progress, whatever their origins are.
    pub fn is_same_journal(&self, other: &Self) -> bool {
        let without_texts = |run: &Self| {
            let mut plan = run.plan.clone();
            plan.distrust();
            plan
        };
        self.entries == other.entries && without_texts(self) == without_texts(other)
    }
}

impl Plan {
    pub fn is_foreign(&self) -> bool {
        self.origin == Origin::Foreign
    }

    /// Marks a stored plan as foreign, and replaces its texts by ones that are made from its
    /// effects and checks. No screen can then show a stored sentence or a stored suggestion.
    pub fn distrust(&mut self) {
        self.origin = Origin::Foreign;
        self.summary = Summary::default();
        self.places.clear();
        self.caveats.clear();
        self.notes.clear();
        self.cleanup_notes = self.leftover_notes();
        self.interim_notes.clear();
        self.way_back_notes.clear();
        // `resume` and `undo` ask for those of the effects that they may send.
        self.confirmations.clear();

        // A journal cannot override the check of itself.
        self.accepted
            .retain(|accepted| accepted.rule != Rule::Journal);
        for accepted in &mut self.accepted {
            accepted.reason = violation(accepted.rule);
        }
        self.phases.iter_mut().for_each(reword_phase);
    }

    /// What its steps leave behind. No note has a command for a node, because a journal can name
    /// any node in a step that it calls done.
    fn leftover_notes(&self) -> Vec<Text> {
        let mut cordoned = self
            .stage(Stage::Cordon)
            .map(|(_, relocation)| &relocation.source.node);
        let mut out_of_service = None;
        for step in self.steps() {
            if let Effect::Cordon {
                node,
                cordoned: true,
            } = &step.effect
            {
                cordoned = Some(node);
            }
            if let Effect::OutOfService { node, tainted, .. } = &step.effect {
                out_of_service = tainted.then_some(node);
            }
        }

        let set = &self.workload;
        let cleanup = kubectl("stateful cleanup {} -n {}", &[&set.name, &set.namespace]);
        let mut notes = Vec::new();
        if self.stage(Stage::Finalize).is_some() {
            notes.push(text!("{} deletes the old volumes", cleanup));
        }
        if let Some(node) = cordoned {
            notes.push(text!("{} stays cordoned until you uncordon it", node.name));
        }
        if let Some(node) = out_of_service {
            notes.push(text!(
                "{} keeps the taint; when it is back, remove that with {}",
                node.name,
                cleanup
            ));
        }
        notes
    }

    /// Finds a sentence in the place of a name, a label or an image. Messages contain such values
    /// without quotation marks. The stored form is searched, so that a new field is checked too.
    pub fn misplaced_text(&self) -> Option<String> {
        let stored = serde_json::json!(self);
        find_text(&stored).map(|text| Quote::brief(text).to_string())
    }
}

impl Effect {
    /// The confirmation for the PVC or PV that it deletes.
    pub fn deletion_confirmation(&self) -> Option<Confirmation> {
        let (_, object) = self.deleted_storage()?;
        Some(Confirmation {
            statement: format!("{self} (cannot be undone)"),
            word: object.name.clone(),
            is_about_node_off: false,
        })
    }

    /// The confirmation for the node that it taints as out of service.
    pub fn power_off_confirmation(&self) -> Option<Confirmation> {
        let Self::OutOfService {
            node,
            tainted: true,
            ..
        } = self
        else {
            return None;
        };
        Some(Confirmation {
            statement: format!(
                "node/{} is powered off; the taint force-deletes the pods of ALL namespaces there",
                node.name
            ),
            word: node.name.clone(),
            is_about_node_off: true,
        })
    }
}

fn find_text(value: &Value) -> Option<&str> {
    match value {
        Value::String(text) if !is_word(text) => Some(text.as_str()),
        Value::Array(items) => items.iter().find_map(find_text),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(key, field)| find_text_in_field(key, field)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

fn find_text_in_field<'v>(key: &str, field: &'v Value) -> Option<&'v str> {
    const REWORDED: [&str; 6] = [
        "cleanupNotes",
        "description",
        "why",
        "measured",
        "risks",
        "barrier",
    ];
    const QUOTED_OR_NOT_SHOWN: [&str; 3] = ["arguments", "params", "manifest"];
    const WITH_ANY_KEYS: [&str; 3] = ["requests", "limits", "revisions"];

    if REWORDED.contains(&key) || QUOTED_OR_NOT_SHOWN.contains(&key) {
        return None;
    }
    if !WITH_ANY_KEYS.contains(&key) {
        return find_text(field);
    }
    field.as_object()?.iter().find_map(|(name, value)| {
        if is_word(name) {
            find_text(value)
        } else {
            Some(name.as_str())
        }
    })
}

/// Whether a text can be neither a sentence nor shell syntax.
pub fn is_word(text: &str) -> bool {
    text.len() <= MAX_WORD_CHARS
        && text
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-._/:@+=,[]".contains(letter))
}

/// An argument or a parameter. It is never cut, because the user confirms it.
pub(super) fn quote_unless_word(text: &str) -> String {
    if is_word(text) {
        return text.to_owned();
    }
    format!("{text:?}").replace('`', "\\x60")
}

/// The author of an entry or the holder of a lock, quoted unless it has the usual form.
pub fn quote_author(author: &str) -> String {
    let (user, process) = author.split_once(" pid ").unwrap_or((author, ""));
    if is_word(user) && is_word(process) {
        mask(author)
    } else {
        Quote::brief(author).to_string()
    }
}

fn violation(rule: Rule) -> String {
    format!("the journal lists a violation of the rule: {}", rule.text())
}

fn reword_phase(phase: &mut Phase) {
    let Phase {
        steps,
        invariants,
        invariants_after_resume,
        undo,
        outage: _,
        ends_pause: _,
        is_batch: _,
        on_failure: _,
        on_interruption: _,
        must_be_watched: _,
        stage: _,
        pause: _,
    } = phase;
    let UndoRules {
        requires,
        requires_if_finished,
        risks,
        notes,
        barrier,
        way_back,
        finally,
        restores: _,
        is_first: _,
        defers: _,
    } = undo;

    for step in steps
        .iter_mut()
        .chain(way_back)
        .chain(finally.as_deref_mut())
    {
        reword_step(step);
    }
    for checks in [
        invariants,
        invariants_after_resume,
        requires,
        requires_if_finished,
    ] {
        checks.iter_mut().for_each(reword_check);
    }
    for (rule, why) in risks {
        *why = violation(*rule);
    }
    notes.clear();
    if let Some(note) = barrier {
        "the earlier steps stay in effect".clone_into(note);
    }
}

fn reword_step(step: &mut Step) {
    let Step {
        requires,
        effect,
        applied_when,
        ensures,
        undo,
        when: _,
        timeout: _,
    } = step;
    requires.iter_mut().for_each(reword_check);
    reword_change(effect, applied_when, ensures);
    match undo {
        Undo::Reverse(reversal) => reword_reversal(reversal),
        Undo::NotNeeded { why } => STORED_REASON.clone_into(why),
        Undo::Impossible { why } => *why = STORED_REASON.into(),
        Undo::PointOfNoReturn { by, why } => {
            reword_reversal(by);
            *why = format!("no undo is possible, {STORED_REASON}").into();
        }
    }
}

fn reword_reversal(reversal: &mut Reversal) {
    let Reversal {
        effect,
        applied_when,
        ensures,
    } = reversal;
    reword_change(effect, applied_when, ensures);
}

fn reword_change(effect: &mut Effect, applied_when: &mut AppliedWhen, ensures: &mut [Check]) {
    reword_effect(effect);
    if let AppliedWhen::Observed(check) = applied_when {
        reword_check(check);
    }
    ensures.iter_mut().for_each(reword_check);
}

fn reword_effect(effect: &mut Effect) {
    let commands: Vec<String> = effect
        .operations()
        .into_iter()
        .map(|(pod, operation)| operation.describe(pod))
        .collect();
    match effect {
        Effect::Command { description, .. }
        | Effect::Coordinate { description, .. }
        | Effect::Poolers { description, .. } => {
            *description = commands.join(", and ");
        }
        Effect::Poll { description, .. } => {
            *description = format!("{}, until that succeeds", commands.concat());
        }
        Effect::Pipe { description, .. } | Effect::PipeToNewPod { description, .. } => {
            *description = commands.join(", and with that ");
        }
        Effect::Wait { description } => "wait".clone_into(description),
        Effect::RunHelperPod(helper) => {
            let node = match &helper.node {
                Some(node) => format!(" on node/{node}"),
                None => String::new(),
            };
            let input = match &helper.input {
                Some(input) => format!(
                    "{}, and with that ",
                    input.operation.describe(&input.pod.name)
                ),
                None => String::new(),
            };
            helper.description = format!(
                "create pod/{}{node} with the image and volumes of {}, and {input}{}",
                helper.name,
                helper.member,
                helper.operation.describe("the new pod")
            );
        }
        Effect::SetReplicas { .. }
        | Effect::SetServiceSelector { .. }
        | Effect::ReplaceEndpoint { .. }
        | Effect::Label { .. }
        | Effect::EarlyRoute { .. }
        | Effect::Annotate { .. }
        | Effect::FreezeRollout { .. }
        | Effect::SetTemplate { .. }
        | Effect::Resize(_)
        | Effect::SnapshotClaims { .. }
        | Effect::DeleteClaim { .. }
        | Effect::DeleteVolume { .. }
        | Effect::Cordon { .. }
        | Effect::Hold { .. }
        | Effect::Release { .. }
        | Effect::Fence { .. }
        | Effect::SetAside { .. }
        | Effect::Rebind(_)
        | Effect::Adopt(_)
        | Effect::OutOfService { .. }
        | Effect::FormerTaint { .. }
        | Effect::DeletePod { .. }
        | Effect::Evict { .. }
        | Effect::TestEviction { .. }
        | Effect::Relocate { .. }
        | Effect::Debug { .. }
        | Effect::DeleteHelperPod { .. } => {}
    }
}

fn reword_check(check: &mut Check) {
    match check {
        Check::Engine(check) => {
            let parameters = check
                .params
                .iter()
                .map(|(key, value)| quote_unless_word(&format!("{key}={value}")))
                .join(", ");
            check.description = format!("{}({parameters})", check.code);
        }
        Check::Unless { exception, check } => {
            reword_check(exception);
            reword_check(check);
        }
        Check::StillEmpty(check) => reword_check(check),
        Check::Set(_)
        | Check::Pod(..)
        | Check::Helper(..)
        | Check::Member(..)
        | Check::Claim(..)
        | Check::ClaimsKept(_)
        | Check::Volume(..)
        | Check::NewVolumesUnused(_)
        | Check::Node(..)
        | Check::Route(_)
        | Check::Roles(_)
        | Check::Safe(_) => {}
    }
}
