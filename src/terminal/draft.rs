//! A preliminary screen while the rest is still being read.

use std::io;
use std::time::Duration;

use super::{Ui, Written};
use crate::view::text;

/// A screen that is replaced sooner would only flicker.
const SHOW_DELAY: Duration = Duration::from_millis(400);

impl Ui {
    /// Waits for `work`. If that takes longer, shows as much of the draft as fits the terminal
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
        let shown = self.size.now().map(|size| top(draft, size));
        if let Some((lines, rows @ 1..)) = shown
            && self.print(&lines)? == Written::All
        {
            let done = work.await;
            // Moves to the first line of the draft and clears everything below.
            let _: Written = self.print(&format!("\x1b[{rows}A\r\x1b[J"))?;
            return Ok(done);
        }
        Ok(work.await)
    }
}

/// The first lines of a screen, and their number of rows. A line that has scrolled away could not
/// be erased.
fn top(screen: &str, (columns, rows): (usize, usize)) -> (String, usize) {
    let (mut lines, mut used) = (String::new(), 0);
    for line in screen.split_inclusive('\n') {
        let width =
            text::width(&anstream::adapter::strip_str(line.trim_end_matches('\n')).to_string());
        let height = width.div_ceil(columns.max(1)).max(1);
        // One row is for the cursor, one for the progress line.
        if used + height + 2 > rows {
            break;
        }
        lines.push_str(line);
        used += height;
    }
    (lines, used)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draft_that_is_too_high_keeps_its_first_lines() {
        let screen = "down\nwrapped line\nlast\n";
        assert_eq!(top(screen, (8, 6)), (screen.to_owned(), 4));
        assert_eq!(top(screen, (8, 5)), ("down\nwrapped line\n".to_owned(), 3));
        assert_eq!(top(screen, (8, 2)), (String::new(), 0));
    }
}
