//! The debug log of `-v`: one line on standard error for each `tracing` event of this program.
//!
//! Events of other crates are dropped: those of the Kubernetes client have URLs of commands and
//! whole responses, which may contain secrets.

use std::fmt::{Debug, Write as _};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use super::{Settings, Ui, Verbosity};

/// Starts the log if the settings ask for it.
pub fn start_debug_log(settings: Settings) {
    if settings.verbosity == Verbosity::Verbose {
        // It fails only if the log is started already.
        let _ = tracing::subscriber::set_global_default(DebugLog(Ui::of_process(settings)));
    }
}

struct DebugLog(Ui);

impl Subscriber for DebugLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event()
            && metadata.target().split("::").next() == Some(env!("CARGO_CRATE_NAME"))
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = "debug:".to_owned();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            // Writing to a string cannot fail.
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        self.0.detail(&line);
    }

    // No span is enabled.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
