//! Prompts. They need a terminal.

use std::fs::File;
use std::io;
use std::sync::atomic::Ordering;

use console::Term;
use dialoguer::{Input, Select};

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

/// Columns for the end of a question: `: yes`, and the cursor.
const ANSWER_COLUMNS: usize = 6;

impl Ui {
    /// Lets the user choose an item; the first is the default. `None` for Escape and Ctrl-C.
    ///
    /// # Errors
    /// When there is no terminal, or it fails.
    pub fn choose(&self, question: &str, items: &[String]) -> io::Result<Option<usize>> {
        let items: Vec<_> = items
            .iter()
            .map(|item| text::clean(item).into_owned())
            .collect();
        let menu = |line, terminal: &Term| {
            Select::new()
                .with_prompt(line)
                .items(&items)
                .default(0)
                .interact_on_opt(terminal)
        };
        Ok(self.ask(question, menu)?.flatten())
    }

    /// Asks the user to type a word. `None` for Ctrl-C.
    ///
    /// # Errors
    /// When there is no terminal, or it fails.
    pub fn prompt_text(&self, question: &str) -> io::Result<Option<String>> {
        self.ask(question, |line, terminal| {
            // The word may be as long as the name of a PV, so it gets its own line.
            self.print_stderr(&format!("{line}\n"));
            read_line("name".to_owned(), terminal)
        })
    }

    /// Asks for confirmation. Only a whole line `y` or `yes` confirms: `dialoguer::Confirm` would
    /// take the y in "not yet".
    ///
    /// # Errors
    /// When there is no terminal, or it fails.
    pub fn confirm(&self, question: &str) -> io::Result<bool> {
        let answer = self.ask(&format!("{question} [y/N]"), read_line)?;
        Ok(answer.is_some_and(|answer| ["y", "yes"].contains(&answer.to_lowercase().as_str())))
    }

    /// Whether there is a terminal for questions and their answers.
    pub fn can_ask(&self) -> bool {
        let has_keyboard = self.is_input_terminal()
            || self.is_input_used.load(Ordering::Relaxed) && controlling_terminal().is_ok();
        self.err_is_terminal && has_keyboard
    }

    /// Allows questions although standard input is a pipe, because that had the command's data.
    pub fn ask_on_controlling_terminal(&self) {
        self.is_input_used.store(true, Ordering::Relaxed);
    }

    /// Prints a question except for its last line, and passes that to `read`: dialoguer redraws a
    /// prompt by erasing one line.
    fn ask<T>(
        &self,
        question: &str,
        read: impl FnOnce(String, &Term) -> dialoguer::Result<T>,
    ) -> io::Result<Option<T>> {
        discard_pending_input()?;
        let width = self
            .stderr_screen()
            .width
            .unwrap_or(usize::MAX)
            .saturating_sub(ANSWER_COLUMNS);
        let mut lines = text::wrap(&text::clean(question), width, width);
        let last = lines.pop().unwrap_or_default();
        for line in lines {
            self.print_stderr(&format!("{line}\n"));
        }
        let guard = CursorGuard(Term::stderr());
        match read(last, &guard.0) {
            Ok(answer) => Ok(Some(answer)),
            Err(dialoguer::Error::IO(error)) if error.kind() == io::ErrorKind::Interrupted => {
                Ok(None)
            }
            Err(dialoguer::Error::IO(error)) => Err(error),
        }
    }
}

fn read_line(prompt: String, terminal: &Term) -> dialoguer::Result<String> {
    let line = Input::<String>::new()
        .with_prompt(&prompt)
        .allow_empty(true)
        .report(false)
        .interact_text_on(terminal)?;

    // dialoguer has erased only the last row of an answer that wraps.
    let answered = prompt + ": " + &line;
    let (_, columns) = terminal.size();
    let wrapped_rows = (console::measure_text_width(&answered) - 1) / usize::from(columns).max(1);
    terminal.clear_last_lines(wrapped_rows)?;
    terminal.write_line(&answered)?;
    Ok(line.trim().to_owned())
}

/// The device from which `console` reads keys if standard input is no terminal. Windows has none.
fn controlling_terminal() -> io::Result<File> {
    File::open("/dev/tty")
}

/// Input from before a question is no answer to it.
#[cfg(unix)]
fn discard_pending_input() -> io::Result<()> {
    use std::io::IsTerminal;

    use rustix::termios::{QueueSelector, tcflush};

    if io::stdin().is_terminal() {
        tcflush(io::stdin(), QueueSelector::IFlush)?;
    } else {
        tcflush(controlling_terminal()?, QueueSelector::IFlush)?;
    }
    Ok(())
}

#[cfg(windows)]
fn discard_pending_input() -> io::Result<()> {
    while crossterm::event::poll(std::time::Duration::ZERO)? {
        crossterm::event::read()?;
    }
    Ok(())
}
