//! Interrupts: the first signal stops the run gracefully, a Ctrl-C after it immediately.

use std::cell::Cell;
use std::rc::Rc;

use tokio::sync::Notify;

/// A request to stop, shared by all waiting tasks.
#[derive(Clone, Default)]
pub struct Interrupt {
    shared: Rc<Shared>,
}

#[derive(Default)]
struct Shared {
    requested: Cell<bool>,
    notify: Notify,
}

impl Interrupt {
    /// Requests to stop.
    pub fn request(&self) {
        self.shared.requested.set(true);
        self.shared.notify.notify_waiters();
    }

    /// Whether a stop was requested.
    pub fn is_requested(&self) -> bool {
        self.shared.requested.get()
    }

    /// Waits for a request to stop.
    pub async fn requested(&self) {
        let notified = self.shared.notify.notified();
        if !self.is_requested() {
            notified.await;
        }
    }

    /// Handles signals (Ctrl-C, on Unix also SIGTERM and SIGHUP), and returns at a Ctrl-C after the
    /// first one. Other signals may come twice: a hangup comes from the terminal and from the
    /// shell.
    ///
    /// # Errors
    /// If signals cannot be handled. The run must not start then, because it could not be
    /// interrupted.
    pub async fn listen(&self, on_first_signal: impl Fn()) -> std::io::Result<()> {
        let mut signals = Signals::new()?;
        if !self.is_requested() {
            signals.next().await;
            on_first_signal();
            self.request();
        }
        signals.ctrl_c().await;
        Ok(())
    }
}

#[cfg(unix)]
struct Signals([tokio::signal::unix::Signal; 3]);

#[cfg(unix)]
impl Signals {
    fn new() -> std::io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    async fn next(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }

    async fn ctrl_c(&mut self) {
        let [interrupt, ..] = &mut self.0;
        interrupt.recv().await;
    }
}

#[cfg(not(unix))]
struct Signals;

#[cfg(not(unix))]
impl Signals {
    fn new() -> std::io::Result<Self> {
        Ok(Self)
    }

    async fn next(&mut self) {
        self.ctrl_c().await;
    }

    async fn ctrl_c(&mut self) {
        // Without a handler, Ctrl-C ends the process immediately, which is safe as well.
        let _ = tokio::signal::ctrl_c().await;
    }
}
