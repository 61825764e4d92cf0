//! `status --watch`: one screen or document after another.

use std::time::Duration;

use super::{Draft, Output, StatusView};
use crate::cluster::Cluster;
use crate::collect::Collected;
use crate::failure::{Failure, FailureKind};
use crate::model::VolumeUsage;
use crate::phrase::text;
use crate::terminal::Written;
use crate::view;

/// The pause between two updates of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// After this time without a response, `--watch` marks the screen as out of date.
const WATCH_STALE_AFTER: Duration = Duration::from_secs(5);

impl StatusView<'_> {
    /// Updates the output until interrupted.
    pub(super) async fn watch(&self, cluster: &Cluster) -> Result<(), Failure> {
        // One listener for all rounds: a new one per round would miss a signal in between.
        let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
        let mut redraw = self.context.ui.redraw();
        let mut last = None;
        loop {
            let round = async {
                let stamp = self.stamp();
                let mut collecting = std::pin::pin!(self.collect(cluster, Draft::Never));
                let collected = loop {
                    let waited = tokio::time::timeout(WATCH_STALE_AFTER, &mut collecting).await;
                    if let Ok(collected) = waited {
                        break collected;
                    }
                    // Only a terminal can be redrawn; in a pipe, each screen follows the one
                    // before.
                    if let Some(last) = &last
                        && self.context.ui.is_terminal()
                    {
                        let (Written::All | Written::ReaderGone) =
                            redraw.draw(&stale_screen("no response yet", last), &self.stamp())?;
                    }
                };
                let screen = self.render_watch_screen(collected, &stamp, &mut last)?;
                let written = redraw.draw(&screen, &stamp)?;
                tokio::time::sleep(WATCH_INTERVAL).await;
                Ok::<_, Failure>(written)
            };
            tokio::select! {
                written = round => if written? == Written::ReaderGone {
                    return Ok(());
                },
                _ = &mut interrupted => return Err(Failure::silent(FailureKind::Interrupted)),
            }
        }
    }

    /// Prints one document after another. Only an error in the first read ends it.
    pub(super) async fn stream(&self, cluster: &Cluster) -> Result<(), Failure> {
        if self.request.output == Some(Output::Prometheus) {
            return Err(Failure::new(
                FailureKind::Usage,
                "-o prometheus cannot be used with --watch",
            ));
        }
        let separator = if self.request.output == Some(Output::Yaml) {
            "---\n"
        } else {
            ""
        };
        let ui = &self.context.ui;
        let mut last = None;
        let documents = async {
            loop {
                match Box::pin(self.collect(cluster, Draft::Never)).await {
                    Err(failure) if last.is_some() => {
                        ui.warn(&text!("{} (retrying)", failure.message));
                    }
                    collected => {
                        let document =
                            self.render_watch_screen(collected, &self.stamp(), &mut last)?;
                        if ui.print(&format!("{separator}{document}"))? == Written::ReaderGone {
                            return Ok(());
                        }
                    }
                }
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
        };
        tokio::select! {
            ended = documents => ended,
            _ = tokio::signal::ctrl_c() => Err(Failure::silent(FailureKind::Interrupted)),
        }
    }

    pub(super) fn stamp(&self) -> String {
        (self.context.now)()
            .to_zoned(jiff::tz::TimeZone::system())
            .strftime("%H:%M:%S")
            .to_string()
    }

    /// One screen of `--watch`. An API error is shown above the last state and does not end the
    /// command. Only an error in the first round does: a wrong name or a missing permission would
    /// never go away.
    fn render_watch_screen(
        &self,
        collected: Result<Collected, Failure>,
        stamp: &str,
        last: &mut Option<LastScreen>,
    ) -> Result<String, Failure> {
        match (collected, &last) {
            (Ok(mut collected), _) => {
                let mut first_usage = last.take().map_or_default(|last| last.first_usage);
                for usage in &mut collected.snapshot.usage {
                    match first_usage.iter().find(|first| {
                        first.namespace == usage.namespace && first.claim == usage.claim
                    }) {
                        Some(first) => usage.seconds_until_full = usage.extrapolate(first),
                        None => first_usage.push(usage.clone()),
                    }
                }

                let (text, _) = self.render(&collected.snapshot, &self.context.ui.screen())?;
                let mut text = if text.is_empty() {
                    format!("{}\n", self.nothing_found())
                } else {
                    text
                };
                if matches!(self.request.output, None | Some(Output::Wide)) {
                    // The next screen would overwrite a warning on standard error.
                    for skipped in &collected.snapshot.skipped {
                        text.extend(["warning: ", &skipped.to_string(), "\n"]);
                    }
                    if let Some(note) = self.unqueried_note(&collected.snapshot) {
                        text.extend([&note, "\n"]);
                    }
                    for database in self.deployed_databases(&collected.snapshot) {
                        let label = if database.at_risk { "warning: " } else { "" };
                        text.extend([label, &view::text::clean(&database.message), "\n"]);
                    }
                } else {
                    self.warn_of_skipped(&collected.snapshot);
                }
                *last = Some(LastScreen {
                    at: stamp.to_owned(),
                    text: text.clone(),
                    first_usage,
                });
                Ok(text)
            }
            (Err(failure), None) => Err(failure),
            (Err(failure), Some(last)) => Ok(stale_screen(
                &text!("error: {} (retrying)", failure.message).render(self.context.ui.flags()),
                last,
            )),
        }
    }
}

/// The last screen of `--watch`, and its time.
struct LastScreen {
    at: String,
    text: String,
    /// The first measurement of each volume, from which its growth is extrapolated.
    first_usage: Vec<VolumeUsage>,
}

/// Prefixes the last screen with the reason why it is stale.
fn stale_screen(why: &str, last: &LastScreen) -> String {
    format!("{why}\nlast state, from {}:\n\n{}", last.at, last.text)
}
