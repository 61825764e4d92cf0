//! `status --watch` for scripts: standard output has only documents.

use super::{Draft, Output, StatusView, WATCH_INTERVAL};
use crate::cluster::Cluster;
use crate::failure::{Failure, FailureKind};
use crate::phrase::text;
use crate::ui::Written;

impl StatusView<'_> {
    /// Prints one document after another. Only an error in the first read ends it.
    pub(super) async fn stream(&self, cluster: &Cluster) -> Result<(), Failure> {
        if self.args.output == Some(Output::Prometheus) {
            return Err(Failure::new(
                FailureKind::Usage,
                "-o prometheus cannot be used with --watch",
            ));
        }
        let separator = if self.args.output == Some(Output::Yaml) {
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
}
