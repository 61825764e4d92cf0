//! One confirmation for several runs.

use super::Change;
use crate::failure::Failure;
use crate::phrase::Text;
use crate::plan::{Consent, Plan};
use crate::ui::Written;
use crate::view::{self, plan::Detail, restart::Outline};

impl Change<'_> {
    /// Shows the actions, and asks for confirmation; `None` in a dry run.
    pub(in crate::commands) fn confirm_outline(
        &self,
        outline: &Outline,
        question: &str,
        place: &str,
    ) -> Result<Option<Consent>, Failure> {
        let draw = |detail, screen: &view::Screen| view::restart::outline(outline, detail, screen);
        self.confirm_runs(
            outline,
            &outline.plans().collect::<Vec<_>>(),
            draw,
            question,
            place,
        )
    }

    /// Shows any outline with these plans, and asks for confirmation; `None` in a dry run.
    pub(in crate::commands) fn confirm_runs(
        &self,
        outline: &impl serde::Serialize,
        plans: &[&Plan],
        draw: impl Fn(Detail, &view::Screen) -> String,
        question: &str,
        place: &str,
    ) -> Result<Option<Consent>, Failure> {
        let draw = |screen: &view::Screen| draw(self.args.detail(), screen);
        if self.args.is_dry_run() {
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

    /// Prints the result of all runs, and what remains for the user to do.
    pub(in crate::commands) fn report_completed(
        &self,
        result: &Text,
        notes: &[Text],
    ) -> Result<(), Failure> {
        let ui = &self.context.ui;
        self.context.set_result(result, notes);
        if self.args.data_format().is_none() {
            let (Written::All | Written::ReaderGone) =
                ui.print_wrapped(&result.render(ui.flags()))?;
        }
        ui.print_stderr(&view::plan::notes(notes, &ui.stderr_screen()));
        Ok(())
    }
}
