//! Prompts. They need a terminal.

use std::io::{self, IsTerminal};

use console::Term;
use dialoguer::{Confirm, Input, Select};

use super::Ui;
use crate::view::text;

/// Shows the cursor again: dialoguer leaves it hidden after Ctrl-C.
struct CursorGuard(Term);

impl Drop for CursorGuard {
    fn drop(&mut self) {
        // Fails only without a terminal, which has no cursor.
        let _ = self.0.show_cursor();
    }
}

/// Columns for the suffix of a question: ` [y/N] yes`, and the cursor.
const SUFFIX_COLUMNS: usize = 11;

impl Ui {
    /// Prints a question except for its last line, and returns that: dialoguer redraws a prompt by erasing one line.
    fn begin_question(&self, question: &str) -> String {
        let width = self.stderr_screen().width.unwrap_or(usize::MAX).saturating_sub(SUFFIX_COLUMNS);
        let mut lines = text::wrap(&text::clean(question), width, width);
        let last = lines.pop().unwrap_or_default();
        for line in lines {
            self.print_stderr(&format!("{line}\n"));
        }
        last
    }

    /// Lets the user choose an item; the first is the default. `None` without a terminal and for Ctrl-C.
    ///
    /// # Errors
    /// When the terminal fails.
    pub fn choose(&self, question: &str, items: &[String]) -> io::Result<Option<usize>> {
        if !self.err_is_terminal || !io::stdin().is_terminal() {
            return Ok(None);
        }
        let guard = CursorGuard(Term::stderr());
        let items: Vec<_> = items.iter().map(|item| text::clean(item).into_owned()).collect();
        let question = self.begin_question(question);
        match Select::new().with_prompt(question).items(&items).default(0).interact_on_opt(&guard.0) {
            Ok(chosen) => Ok(chosen),
            Err(dialoguer::Error::IO(error)) if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            Err(dialoguer::Error::IO(error)) => Err(error),
        }
    }

    /// Asks the user to type a word. `None` without a terminal and for Ctrl-C.
    ///
    /// # Errors
    /// When the terminal fails.
    pub fn prompt_text(&self, question: &str) -> io::Result<Option<String>> {
        if !self.err_is_terminal || !io::stdin().is_terminal() {
            return Ok(None);
        }
        let guard = CursorGuard(Term::stderr());
        // The word may be as long as the name of a PV, so it gets its own line.
        self.print_stderr(&(self.begin_question(question) + "\n"));
        match Input::<String>::new().with_prompt("name").allow_empty(true).interact_on(&guard.0) {
            Ok(typed) => Ok(Some(typed.trim().to_owned())),
            Err(dialoguer::Error::IO(error)) if error.kind() == io::ErrorKind::Interrupted => Ok(None),
            Err(dialoguer::Error::IO(error)) => Err(error),
        }
    }

    /// Asks for confirmation; the default is no, and Enter is required. `None` without a terminal; Ctrl-C means no.
    ///
    /// # Errors
    /// When the terminal fails.
    pub fn confirm(&self, question: &str) -> io::Result<Option<bool>> {
        if !self.err_is_terminal || !io::stdin().is_terminal() {
            return Ok(None);
        }
        let guard = CursorGuard(Term::stderr());
        let question = self.begin_question(question);
        match Confirm::new().with_prompt(question).default(false).wait_for_newline(true).interact_on_opt(&guard.0) {
            Ok(answer) => Ok(Some(answer.unwrap_or(false))),
            Err(dialoguer::Error::IO(error)) if error.kind() == io::ErrorKind::Interrupted => Ok(Some(false)),
            Err(dialoguer::Error::IO(error)) => Err(error),
        }
    }
}
