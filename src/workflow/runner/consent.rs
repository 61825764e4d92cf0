//! Shows a plan or an outline, and gets the answer of the user.

use std::collections::BTreeSet;
use std::io;

use super::Runner;
use crate::failure::Failure;
use crate::model::Namespace;
use crate::phrase;
use crate::plan::{Confirmation, Consent, Goal, Plan, Step};
use crate::terminal::Written;
use crate::view::plan::Detail;
use crate::view::{Screen, json};
use crate::workflow::hints::not_confirmed;
use crate::workflow::settings::Format;

impl Runner<'_> {
    pub(super) fn print_dry_run(
        &self,
        shown: &impl serde::Serialize,
        draw: impl Fn(&Screen) -> String,
    ) -> Result<(), Failure> {
        let flags = self.context.ui.flags();
        let text = match self.settings.output {
            None | Some(Format::Wide) => draw(&self.context.ui.screen()),
            Some(Format::Json) => json::document(shown, flags).map_err(unexpected)?,
            Some(Format::Yaml) => json::yaml_document(shown, flags).map_err(unexpected)?,
        };
        let (Written::All | Written::ReaderGone) = self.context.ui.print(&text)?;
        self.context.records.has_printed_plan.set(true);
        self.context.ui.status("dry run: nothing was changed");
        Ok(())
    }

    pub(super) fn confirm_plan(
        &self,
        shown: &Plan,
        draw: impl Fn(&Screen) -> String,
    ) -> Result<Consent, Failure> {
        let ui = &self.context.ui;
        ui.print_stderr(&draw(&ui.stderr_screen()));
        let question = match shown.step_count() {
            1 => "run this step".to_owned(),
            steps => format!("run these {steps} steps"),
        };
        let place = self.place([&shown.workload.namespace]);

        if let Some(Confirmation { word, .. }) = shown.confirmations.last()
            && !self.settings.yes
            && ui.can_ask()
        {
            self.require_word(&format!("type {word} to confirm this {place}"), word)?;
            return Ok(Consent::Prompt);
        }

        self.require_terminal_for_node_off(&[shown])?;
        let consent = self.consent(shown, &question)?;
        self.confirm_words(consent, &place, deletion_confirmations(shown.steps()))?;
        Ok(consent)
    }

    /// The usual hint, `--yes` alone, would lead to a refusal.
    fn require_terminal_for_node_off(&self, plans: &[&Plan]) -> Result<(), Failure> {
        if self.settings.yes || self.context.ui.can_ask() {
            return Ok(());
        }
        let mut confirmations = plans.iter().flat_map(|plan| &plan.confirmations);
        if confirmations.any(|confirmation| confirmation.is_about_node_off) {
            let may_lose_writes = plans.iter().any(|plan| {
                matches!(plan.goal, Goal::Promote { failover: true, .. })
                    && plan.confirmations.iter().any(|one| !one.is_about_node_off)
            });
            let hint = if may_lose_writes {
                "if the node is certainly powered off, and you accept the loss, pass --yes --allow \
                 node-off --accept-loss any"
            } else {
                "if the node is certainly powered off, pass --yes --allow node-off"
            };
            return Err(Failure::refused("no terminal to confirm on").hint(hint));
        }
        Ok(())
    }

    pub(super) fn require_word(&self, question: &str, word: &str) -> Result<(), Failure> {
        if self.context.ui.prompt_text(question)?.as_deref() == Some(word) {
            Ok(())
        } else {
            Err(Failure::refused(format!("the input does not match {word}")))
        }
    }

    /// Asks for the word of each confirmation, unless `--yes` is set.
    pub(super) fn confirm_words(
        &self,
        consent: Consent,
        place: &str,
        words: impl Iterator<Item = Confirmation>,
    ) -> Result<(), Failure> {
        if matches!(consent, Consent::Flag) {
            return Ok(());
        }
        for Confirmation {
            statement, word, ..
        } in words
        {
            self.require_word(
                &format!("{statement}: type {word} to confirm {place}"),
                &word,
            )?;
        }
        Ok(())
    }

    /// Gets the confirmation: from `--yes`, or at the prompt.
    pub(super) fn consent(&self, plan: &Plan, question: &str) -> Result<Consent, Failure> {
        self.ask(
            &format!("{question} on {}", plan.workload.name.with_kind()),
            &self.place([&plan.workload.namespace]),
        )
    }

    /// Where a change happens, for every question: "in namespace shop, context prod".
    pub(crate) fn place<'n>(&self, namespaces: impl IntoIterator<Item = &'n Namespace>) -> String {
        let names = Vec::from_iter(BTreeSet::from_iter(namespaces));
        let noun = if names.len() == 1 {
            "namespace"
        } else {
            "namespaces"
        };
        format!(
            "in {noun} {}, {}",
            phrase::list(&names),
            self.cluster.display()
        )
    }

    fn ask(&self, question: &str, place: &str) -> Result<Consent, Failure> {
        let ui = &self.context.ui;
        if self.settings.yes {
            return Ok(Consent::Flag);
        }
        if !ui.can_ask() {
            return Err(Failure::refused("no terminal to confirm on")
                .hint("pass --yes to run the plan without confirmation"));
        }
        if ui.confirm(&format!("{question} {place}?"))? {
            Ok(Consent::Prompt)
        } else {
            Err(not_confirmed())
        }
    }

    /// Asks again if a switchover of a sequence has other caveats than the `shown` ones. Its
    /// candidate may have been chosen only now.
    pub(crate) fn confirm_new_caveats(&self, plan: &Plan, shown: &[String]) -> Result<(), Failure> {
        let mut added = plan.caveats.clone();
        added.retain(|caveat| !shown.contains(caveat));
        if added.is_empty() || plan.new_primary().is_none() {
            return Ok(());
        }
        for caveat in added {
            self.context.ui.warn(&format!("{}: {caveat}", plan.goal));
        }
        self.ask(
            "run this switchover",
            &self.place([&plan.workload.namespace]),
        )?;
        Ok(())
    }

    /// Shows any outline with these plans, and asks for confirmation; `None` in a dry run.
    pub(crate) fn confirm_runs(
        &self,
        outline: &impl serde::Serialize,
        plans: &[&Plan],
        draw: impl Fn(Detail, &Screen) -> String,
        question: &str,
        place: &str,
    ) -> Result<Option<Consent>, Failure> {
        let draw = |screen: &Screen| draw(self.settings.detail(), screen);
        if !self.settings.applies_changes() {
            self.print_dry_run(outline, draw)?;
            return Ok(None);
        }

        self.context
            .ui
            .print_stderr(&draw(&self.context.ui.stderr_screen()));
        let consent = if plans.is_empty() {
            Consent::Earlier
        } else {
            self.require_terminal_for_node_off(plans)?;
            self.ask(question, place)?
        };

        let mut words: Vec<_> = plans
            .iter()
            .flat_map(|plan| plan.confirmations.clone())
            .collect();
        words.dedup();
        self.confirm_words(consent, place, words.into_iter())?;
        Ok(Some(consent))
    }
}

/// Returns a confirmation for each PVC or PV that the steps delete.
pub(super) fn deletion_confirmations<'s>(
    steps: impl IntoIterator<Item = &'s Step>,
) -> impl Iterator<Item = Confirmation> {
    steps
        .into_iter()
        .filter_map(|step| step.effect.deletion_confirmation())
}

fn unexpected(error: impl std::fmt::Display) -> Failure {
    Failure::from(io::Error::other(error.to_string()))
}
