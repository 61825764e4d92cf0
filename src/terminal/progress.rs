//! A progress line on standard error that is cleared at the end.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use console::Term;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle, TermLike};
use itertools::Itertools;

use crate::plan::Amount;
use crate::view::text;

/// The first line without and with a bar.
const LINE: &str = "{spinner} {wide_msg}";
const LINE_WITH_BAR: &str = "{spinner} {wide_msg} [{bar:16}] {percent:>3}%";

/// The columns that the spinner takes from each line, and those of the bar.
const INDENT: &str = "  ";
const BAR_COLUMNS: usize = 24;

/// The most lines of one message. Its end has the reason for a wait, so it is wrapped, not cut.
const MAX_LINES: usize = 8;

/// Shorter waits show nothing.
const SHOW_DELAY: Duration = Duration::from_millis(250);
/// Interval of the spinner.
const TICK: Duration = Duration::from_millis(120);

/// Columns that stay free for the `^C` that the terminal echoes. A line that wraps because of it
/// could not be cleared.
const MARGIN: u16 = 4;

/// Standard error with a narrower width.
#[derive(Debug)]
struct Narrow {
    term: Term,
    /// The columns that were written to the line of the cursor.
    column: AtomicUsize,
}

impl Narrow {
    fn new(term: Term) -> Self {
        Self {
            term,
            column: AtomicUsize::new(0),
        }
    }
}

impl TermLike for Narrow {
    fn width(&self) -> u16 {
        self.term.size().1.saturating_sub(MARGIN)
    }

    fn move_cursor_up(&self, lines: usize) -> io::Result<()> {
        self.term.move_cursor_up(lines)
    }

    fn move_cursor_down(&self, lines: usize) -> io::Result<()> {
        self.term.move_cursor_down(lines)
    }

    fn move_cursor_right(&self, columns: usize) -> io::Result<()> {
        self.term.move_cursor_right(columns)
    }

    fn move_cursor_left(&self, columns: usize) -> io::Result<()> {
        self.term.move_cursor_left(columns)
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.column.store(0, Ordering::Relaxed);
        self.term.write_line(text)
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        // indicatif fills each line with blanks, and leaves the line break to the terminal, which
        // is wider than it was told.
        let is_full = self.column.load(Ordering::Relaxed) >= usize::from(self.width());
        if is_full && !text.is_empty() {
            self.write_line("")?;
        }
        let width = console::measure_text_width(text);
        self.column.fetch_add(width, Ordering::Relaxed);
        self.term.write_str(text)
    }

    fn clear_line(&self) -> io::Result<()> {
        self.column.store(0, Ordering::Relaxed);
        self.term.clear_line()
    }

    fn flush(&self) -> io::Result<()> {
        // After a hangup every write fails, and indicatif would panic in the middle of a run. The
        // other methods only fill a buffer.
        let _ = self.term.flush();
        Ok(())
    }
}

/// The place for all progress lines: databases that are changed at the same time have one each.
pub(super) fn lines() -> MultiProgress {
    MultiProgress::with_draw_target(ProgressDrawTarget::term_like(Box::new(Narrow::new(
        Term::buffered_stderr(),
    ))))
}

/// A progress line that is shown until it is dropped.
#[derive(Default)]
pub struct Progress {
    shown: Option<Shown>,
}

struct Shown {
    bar: ProgressBar,
    /// Dropping it stops the thread that would show the line.
    cancel: Option<Sender<()>>,
    timer: Option<JoinHandle<()>>,
}

impl Progress {
    /// Shows nothing.
    pub fn none() -> Self {
        Self::default()
    }

    /// Shows `message` after `SHOW_DELAY`, below the other `lines`.
    pub(super) fn begin(message: &str, lines: &MultiProgress) -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden());
        set_template(&bar, LINE);
        bar.set_message(message.to_owned());
        let (cancel, cancelled) = mpsc::channel::<()>();
        let (line, lines) = (bar.clone(), lines.clone());
        let timer = thread::Builder::new()
            .name("progress".to_owned())
            .spawn(move || {
                if cancelled.recv_timeout(SHOW_DELAY) == Err(RecvTimeoutError::Timeout) {
                    lines.add(line).enable_steady_tick(TICK);
                }
            });
        Self {
            shown: Some(Shown {
                bar,
                cancel: Some(cancel),
                timer: timer.ok(),
            }),
        }
    }

    /// Changes the message.
    pub fn set(&self, message: &str) {
        self.set_with(message, None);
    }

    /// Changes the message, with a bar if the progress is known.
    pub fn set_with(&self, message: &str, progress: Option<Amount>) {
        let Some(Shown { bar, .. }) = &self.shown else {
            return;
        };
        let columns = usize::from(Narrow::new(Term::stderr()).width()).saturating_sub(INDENT.len());
        let (template, first_columns) = match progress {
            Some(_) => (LINE_WITH_BAR, columns.saturating_sub(BAR_COLUMNS)),
            None => (LINE, columns),
        };
        let lines = text::wrap(&text::clean(message), first_columns, columns);
        let mut lines = lines.into_iter().take(MAX_LINES);
        bar.set_message(lines.next().unwrap_or_default());

        // A name may be longer than a line, and one that the terminal wraps could not be cleared.
        let fit =
            |line: String| format!("{INDENT}{}", console::truncate_str(&line, columns, "..."));
        let further = lines.map(fit).join("\n");
        if further.is_empty() {
            set_template(bar, template);
        } else {
            set_template(bar, &format!("{template}\n{{prefix}}"));
        }
        bar.set_prefix(further);
        if let Some(Amount { done, total }) = progress {
            bar.set_length(total);
            bar.set_position(done);
        }
    }
}

fn set_template(bar: &ProgressBar, template: &str) {
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style.tick_chars("|/-\\ ").progress_chars("=> "));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        let Some(mut shown) = self.shown.take() else {
            return;
        };
        drop(shown.cancel.take());
        if let Some(timer) = shown.timer.take() {
            // The thread ends immediately. Without waiting, it could draw after the line was
            // cleared.
            let _ = timer.join();
        }
        shown.bar.finish_and_clear();
    }
}
