//! The reasons for a refusal, each with its rule and a fix.

use super::Screen;
use super::paragraph::Paragraph;
use super::style::{DIM, PLAIN};
use crate::model::Objection;

/// Writes the reasons of a refusal, without the headline.
pub fn reasons(objections: &[Objection], screen: &Screen) -> String {
    let mut out = String::new();
    for objection in objections {
        let reason = objection.full_reason().render(&screen.flags);
        let fix = objection
            .offered_fix(objections)
            .map(|hint| hint.render(&screen.flags));
        let allow = objection
            .offered_override(objections)
            .map(|word| format!("--allow {word}"))
            .filter(|flag| !fix.as_ref().is_some_and(|fix| fix.ends_with(flag)))
            .map(|flag| format!("override with {flag}"));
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
            Paragraph {
                prefix,
                prefix_style: DIM,
                body,
                body_style: PLAIN,
                indent: prefix.len(),
            }
            .write(&mut out, screen);
        }
    }
    out
}
