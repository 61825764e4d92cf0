//! The findings, each with its consequence and the command to run next.

use crate::analyze::report::Report;
use crate::model::Severity;
use crate::view::paragraph::{self, Paragraph};
use crate::view::style::{CRITICAL, DIM, PLAIN, WARNING};
use crate::view::{Layout, Screen, Width};

pub(super) fn write(out: &mut String, report: &Report, layout: Layout, screen: &Screen) {
    let Some(longest) = report.findings.iter().map(|finding| finding.severity.word().len()).max() else { return };
    out.push('\n');
    let indent = longest + 2;
    let blank = " ".repeat(indent);
    for finding in &report.findings {
        let prefix = format!("{:indent$}", finding.severity.word());
        let prefix_style = match finding.severity {
            Severity::Critical => CRITICAL,
            Severity::Warning => WARNING,
            Severity::Note => DIM,
        };
        let message = match layout.width {
            Width::Default => finding.message.clone(),
            Width::Wide => format!("{} [{}]", finding.message, finding.code.as_str()),
        };
        Paragraph { prefix: &prefix, prefix_style, body: &message, body_style: PLAIN, indent }.write(out, screen);
        if !finding.why.is_empty() {
            Paragraph { prefix: &blank, prefix_style: PLAIN, body: &finding.why, body_style: DIM, indent }
                .write(out, screen);
        }
        if let Some(next) = &finding.next {
            paragraph::command(out, indent, next, screen);
        }
    }
}
