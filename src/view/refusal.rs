//! The reasons for a refusal, each with its rule and a fix.

use super::Screen;
use super::paragraph::Paragraph;
use super::style::DIM;
use crate::model::{Allow, Objection};

/// Writes the reasons of a refusal, without the headline.
pub fn reasons(objections: &[Objection], screen: &Screen) -> String {
    let mut out = String::new();
    for objection in objections {
        let reason = objection.full_reason().render(&screen.flags);
        let fix = objection
            .offered_fix(objections)
            .map(|hint| hint.render(&screen.flags));
        let (fix, allow) = match (fix, objection.offered_override(objections)) {
            // That word confirms the fix, and is no alternative to it.
            (Some(fix), Some(word @ Allow::NodeOff)) => (
                Some(format!("{fix}, and confirm this with --allow {word}")),
                None,
            ),
            (fix, word) => (
                fix,
                word.map(|word| format!("override with --allow {word}")),
            ),
        };
        let lines = [
            ("  reason    ", Some(&reason)),
            ("  rule      ", Some(&objection.requirement)),
            ("  fix       ", fix.as_ref()),
            (
                if fix.is_some() {
                    "  or        "
                } else {
                    "  to force  "
                },
                allow.as_ref(),
            ),
        ];
        if !out.is_empty() {
            out.push('\n');
        }
        for (prefix, body) in lines
            .into_iter()
            .filter_map(|(prefix, body)| Some((prefix, body?)))
        {
            Paragraph::new(body, prefix.len())
                .after(prefix, DIM)
                .write(&mut out, screen);
        }
    }
    out
}
