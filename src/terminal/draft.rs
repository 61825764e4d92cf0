//! A preliminary screen while the rest is still being read.

use std::io;
use std::time::Duration;

use super::{Ui, Written};
use crate::view::text;

/// A screen that is replaced sooner would only flicker.
const SHOW_DELAY: Duration = Duration::from_millis(400);

impl Ui {
    /// Waits for `work`. If that takes longer and the draft fits the terminal, shows the draft
    /// until then.
    ///
    /// # Errors
    /// When the terminal fails.
    pub async fn show_draft_during<T>(
        &self,
        draft: &str,
        work: impl Future<Output = T>,
    ) -> io::Result<T> {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            done = &mut work => return Ok(done),
            () = tokio::time::sleep(SHOW_DELAY) => {}
        }
        let shown = self.height(draft);
        if let Some(rows) = shown
            && self.print(draft)? == Written::All
        {
            let done = work.await;
            // Moves to the first line of the draft and clears everything below.
            let _: Written = self.print(&format!("\x1b[{rows}A\r\x1b[J"))?;
            return Ok(done);
        }
        Ok(work.await)
    }

    /// The number of rows of a screen; `None` if it does not fit, or without a terminal.
    fn height(&self, screen: &str) -> Option<usize> {
        let (columns, rows) = self.size.now()?;
        let wrapped = |line: &str| {
            text::width(&anstream::adapter::strip_str(line).to_string())
                .div_ceil(columns.max(1))
                .max(1)
        };
        let height = screen.lines().map(wrapped).sum();
        // One row is for the cursor, one for the progress line.
        (height + 2 <= rows).then_some(height)
    }
}
