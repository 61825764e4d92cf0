//! What manifests would do: a headline for each StatefulSet, and its findings.

use serde::Serialize;

use super::paragraph::{self, Paragraph};
use super::style::{CRITICAL, DIM, HEADLINE, PLAIN, WARNING};
use super::{Screen, json};
use crate::analyze::diff::{Deletions, ObjectKind, Prediction, SetDiff, is_safe};
use crate::model::Severity;
use crate::phrase::count;

/// The most fields that a screen lists as not judged.
const MAX_NOT_JUDGED: usize = 12;

/// The output of `diff -o json`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DiffList<'a> {
    api_version: &'static str,
    kind: &'static str,
    /// Whether something that exists was compared, and nothing has a critical finding or a warning.
    safe: bool,
    /// The files that were read.
    files: &'a [String],
    deletions: &'a Deletions,
    items: &'a [SetDiff],
}

impl<'a> DiffList<'a> {
    pub fn new(items: &'a [SetDiff], files: &'a [String], deletions: &'a Deletions) -> Self {
        Self {
            api_version: json::API_VERSION,
            kind: "DiffList",
            safe: is_safe(items, deletions),
            files,
            deletions,
            items,
        }
    }
}

/// Draws all StatefulSets.
pub fn diffs(diffs: &[SetDiff], screen: &Screen) -> String {
    let sections: Vec<_> = diffs.iter().map(|diff| section(diff, screen)).collect();
    sections.join("\n")
}

fn section(diff: &SetDiff, screen: &Screen) -> String {
    let SetDiff {
        kind,
        name,
        namespace,
        engine,
        ..
    } = diff;
    let verdict = match diff.problems().count() {
        0 if !diff.exists => "nothing to compare".to_owned(),
        0 if !diff.not_judged.is_empty() => {
            format!("{} not judged", count(diff.not_judged.len(), "change"))
        }
        0 if *kind == ObjectKind::Deployment => {
            "no problem with its PVC, image or Services".to_owned()
        }
        0 if diff.findings.is_empty() && !diff.changed => {
            "no change of its data, members or Services".to_owned()
        }
        0 => "no problem with its data, members or Services".to_owned(),
        problems => count(problems, "problem"),
    };
    let engine = if engine.is_empty() {
        String::new()
    } else {
        format!(", {engine}")
    };
    let mut out = String::new();
    Paragraph::new(
        &format!("{kind}/{name} in {namespace}{engine}: {verdict}"),
        2,
    )
    .styled(HEADLINE)
    .write(&mut out, screen);

    let labels = diff.findings.iter().map(|one| one.severity.word().len());
    let indent = labels.max().unwrap_or_default() + 2;
    // A command that several findings need is shown once.
    let mut shown = Vec::new();
    for finding in &diff.findings {
        out.push('\n');
        write_finding(&mut out, finding, indent, screen);
        // Advice on a restart would distract from the problems.
        if finding.severity == Severity::Note && diff.problems().next().is_some() {
            continue;
        }
        for option in &finding.options {
            let command = option.command.as_ref();
            let command = command.map(|command| command.line().render(&screen.flags));
            if command.is_some() && shown.contains(&command) {
                line(
                    &mut out,
                    indent,
                    "- ",
                    "the command above mends that too",
                    screen,
                );
                continue;
            }
            line(
                &mut out,
                indent,
                "- ",
                &option.action.render(&screen.flags),
                screen,
            );
            if let Some(command) = &command {
                paragraph::command(&mut out, indent + 2, command, screen);
            }
            shown.push(command);
        }
    }
    if !diff.not_judged.is_empty() {
        let mut fields = diff.not_judged.clone();
        if fields.len() > MAX_NOT_JUDGED {
            let hidden = fields.split_off(MAX_NOT_JUDGED).len();
            fields.push(format!("and {hidden} more, which -o yaml lists"));
        }
        out.push_str(if diff.findings.is_empty() { "" } else { "\n" });
        line(&mut out, 0, "not judged: ", &fields.join(", "), screen);
    }
    out
}

fn write_finding(out: &mut String, finding: &Prediction, indent: usize, screen: &Screen) {
    let prefix_style = match finding.severity {
        Severity::Critical => CRITICAL,
        Severity::Warning => WARNING,
        Severity::Note => DIM,
    };
    Paragraph::new(&finding.message, indent)
        .after(
            &format!("{:indent$}", finding.severity.word()),
            prefix_style,
        )
        .write(out, screen);
    for detail in &finding.details {
        line(out, indent, "| ", detail, screen);
    }
}

fn line(out: &mut String, indent: usize, label: &str, body: &str, screen: &Screen) {
    Paragraph::new(body, indent + label.len())
        .after(&(" ".repeat(indent) + label), PLAIN)
        .write(out, screen);
}
