//! The terminal. No other module reads or writes it.
//!
//! Results go to standard output, messages to standard error. Each is checked on its own: one may
//! be a terminal while the other is a file.

mod colour;
mod draft;
mod log;
mod progress;
mod prompt;
mod redraw;
mod size;

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anstream::AutoStream;
use anstyle::{AnsiColor, Style};

pub use colour::ColourChoice;
pub use log::start_debug_log;
pub use progress::Progress;
pub use redraw::Redraw;

use crate::phrase::{Flags, Text, ToText};
use crate::view::{Screen, style, text};
use size::Size;

/// Which messages are shown besides the result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verbosity {
    /// Only warnings and errors (`--quiet`).
    Quiet,
    /// Also status messages, hints and progress.
    #[default]
    Normal,
    /// All messages; no progress lines, which would mix with them (`-v`).
    Verbose,
}

/// Options of the user for the terminal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `--color`.
    pub colour: ColourChoice,
    /// `--quiet`, `-v`.
    pub verbosity: Verbosity,
}

/// Whether a text was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// Completely.
    All,
    /// The reader has closed the pipe (`| head`): not an error, but the program can stop.
    ReaderGone,
}

type Sink = AutoStream<Box<dyn Write + Send>>;

/// Reads and writes the terminal.
pub struct Ui {
    out: Mutex<Sink>,
    err: Mutex<Sink>,
    size: Size,
    err_is_terminal: bool,
    /// Whether standard input had data, so that answers may come from the terminal itself.
    is_input_used: AtomicBool,
    colour: bool,
    unicode: bool,
    verbosity: Verbosity,
    flags: Flags,
    /// They are hidden while anything else is written.
    progress_lines: indicatif::MultiProgress,
}

impl Ui {
    /// Uses the streams and the environment of this process.
    pub fn of_process(settings: Settings) -> Self {
        let (out, err) = (io::stdout(), io::stderr());
        let out_colour = settings.colour.decide(AutoStream::choice(&out));
        let err_colour = settings.colour.decide(AutoStream::choice(&err));
        Self {
            size: if out.is_terminal() {
                Size::of_terminal()
            } else {
                Size::None
            },
            err_is_terminal: err.is_terminal(),
            is_input_used: AtomicBool::new(false),
            // Views decide about colours; redrawing moves the cursor even without them.
            out: Mutex::new(AutoStream::always(Box::new(out))),
            err: Mutex::new(AutoStream::new(Box::new(err), err_colour)),
            colour: out_colour != anstream::ColorChoice::Never,
            unicode: size::supports_unicode(|name| std::env::var(name).ok()),
            verbosity: settings.verbosity,
            flags: Flags::default(),
            progress_lines: progress::lines(),
        }
    }

    /// Writes into buffers, for tests. A screen with a width counts as a terminal.
    pub fn into_buffers(
        out: impl Write + Send + 'static,
        err: impl Write + Send + 'static,
        screen: Screen,
        verbosity: Verbosity,
    ) -> Self {
        let choice = if screen.colour {
            anstream::ColorChoice::AlwaysAnsi
        } else {
            anstream::ColorChoice::Never
        };
        Self {
            out: Mutex::new(AutoStream::always_ansi(Box::new(out))),
            err: Mutex::new(AutoStream::new(Box::new(err), choice)),
            size: screen.width.map_or(Size::None, |columns| Size::Fixed {
                columns,
                rows: size::DEFAULT_ROWS,
            }),
            err_is_terminal: false,
            is_input_used: AtomicBool::new(false),
            colour: screen.colour,
            unicode: screen.unicode,
            verbosity,
            flags: screen.flags,
            progress_lines: progress::lines(),
        }
    }

    /// Adds these flags to the commands in messages.
    pub fn with_flags(self, flags: Flags) -> Self {
        Self { flags, ..self }
    }

    /// The flags for suggested commands.
    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    /// Standard output as it is now: the terminal may have been resized.
    pub fn screen(&self) -> Screen {
        let (width, height) = self.size.now().unzip();
        Screen {
            width,
            height,
            colour: self.colour,
            unicode: self.unicode,
            flags: self.flags.clone(),
            elided: None,
        }
    }

    /// Standard error. Its stream removes colours where they are not supported.
    pub fn stderr_screen(&self) -> Screen {
        let size = if self.err_is_terminal {
            Size::of_terminal()
        } else {
            Size::None
        };
        let (width, height) = self.size.now().or(size.now()).unzip();
        Screen {
            width,
            height,
            colour: true,
            unicode: self.unicode,
            flags: self.flags.clone(),
            elided: None,
        }
    }

    /// Whether standard output is a terminal.
    pub fn is_terminal(&self) -> bool {
        !matches!(self.size, Size::None)
    }

    /// Whether standard input is a terminal.
    pub fn is_input_terminal(&self) -> bool {
        io::stdin().is_terminal()
    }

    /// Whether standard input and output are both terminals. Otherwise a remote terminal would
    /// corrupt the data.
    pub fn is_interactive(&self) -> bool {
        self.is_terminal() && self.is_input_terminal()
    }

    /// Writes a result to standard output, unchanged.
    pub fn print(&self, result: &str) -> io::Result<Written> {
        let mut out = lock(&self.out);
        tolerate_broken_pipe(
            self.without_progress(|| out.write_all(result.as_bytes()).and_then(|()| out.flush())),
        )
    }

    /// Writes one line to standard output; on a terminal, it is wrapped at spaces.
    pub fn print_wrapped(&self, line: &str) -> io::Result<Written> {
        let width = self.screen().width.unwrap_or(usize::MAX);
        self.print(&(text::wrap(text::clean(line).trim_end(), width, width).join("\n") + "\n"))
    }

    /// Shows a status message.
    pub fn status(&self, message: &(impl ToText + ?Sized)) {
        if self.verbosity != Verbosity::Quiet {
            self.write_message("", Style::new(), &message.to_text());
        }
    }

    /// Shows a message for troubleshooting (`-v`).
    pub fn detail(&self, message: &(impl ToText + ?Sized)) {
        if self.verbosity == Verbosity::Verbose {
            self.write_message("", Style::new().dimmed(), &message.to_text());
        }
    }

    /// Shows a warning.
    pub fn warn(&self, message: &(impl ToText + ?Sized)) {
        self.write_message("warning: ", style::WARNING.bold(), &message.to_text());
    }

    /// Shows an error.
    pub fn error(&self, message: &(impl ToText + ?Sized)) {
        self.write_message(
            "error: ",
            AnsiColor::Red.on_default().bold(),
            &message.to_text(),
        );
    }

    /// Shows what to do next.
    pub fn hint(&self, message: &(impl ToText + ?Sized)) {
        if self.verbosity != Verbosity::Quiet {
            self.write_message("hint: ", style::COMMAND.bold(), &message.to_text());
        }
    }

    /// Writes a formatted text to standard error.
    pub fn print_stderr(&self, preformatted: &str) {
        let mut err = lock(&self.err);
        // An error of standard error cannot be reported anywhere.
        let _ = self.without_progress(|| {
            err.write_all(preformatted.as_bytes())
                .and_then(|()| err.flush())
        });
    }

    fn without_progress<T>(&self, write: impl FnOnce() -> T) -> T {
        if self.shows_progress() {
            self.progress_lines.suspend(write)
        } else {
            write()
        }
    }

    /// Whether progress on standard error is visible to a person.
    pub fn shows_progress(&self) -> bool {
        self.err_is_terminal && self.verbosity == Verbosity::Normal
    }

    /// Shows a progress line until the result is dropped.
    pub fn progress(&self, message: &str) -> Progress {
        if self.err_is_terminal && self.verbosity == Verbosity::Normal {
            Progress::begin(&text::clean(message), &self.progress_lines)
        } else {
            Progress::none()
        }
    }

    /// Starts to show one screen after another (`--watch`).
    pub fn redraw(&self) -> Redraw<'_> {
        Redraw::new(self)
    }

    /// Writes one paragraph. Messages quote other users and servers, so they have no line breaks of
    /// their own, and continuation lines are indented: quoted text cannot pose as another message.
    fn write_message(&self, prefix: &str, style: Style, message: &Text) {
        let width = self.stderr_screen().width.unwrap_or(usize::MAX);
        let message = message.render(&self.flags);
        let message = text::clean(&message);
        let body = message.trim_start();
        let indent = message.len() - body.len();
        let hanging = indent + 2;
        let lines = text::wrap(
            body,
            width.saturating_sub(prefix.len() + indent),
            width.saturating_sub(hanging),
        );
        let line = |(at, line): (usize, &String)| match at {
            0 if prefix.is_empty() => format!("{style}{:indent$}{line}{style:#}\n", ""),
            0 => format!("{style}{prefix}{style:#}{line}\n"),
            _ => format!("{:hanging$}{line}\n", ""),
        };
        let (text, mut err) = (
            lines.iter().enumerate().map(line).collect::<String>(),
            lock(&self.err),
        );
        // An error of standard error cannot be reported anywhere.
        let _ = self.without_progress(|| err.write_all(text.as_bytes()).and_then(|()| err.flush()));
    }
}

fn lock(sink: &Mutex<Sink>) -> MutexGuard<'_, Sink> {
    // After a panic elsewhere, at most half a line was written.
    sink.lock().unwrap_or_else(PoisonError::into_inner)
}

fn tolerate_broken_pipe(result: io::Result<()>) -> io::Result<Written> {
    match result {
        Ok(()) => Ok(Written::All),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(Written::ReaderGone),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
