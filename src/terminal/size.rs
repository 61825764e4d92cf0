//! The size of the terminal, and whether it supports Unicode.

use console::Term;

/// Columns if the terminal does not report its size.
const DEFAULT_COLUMNS: usize = 80;
/// Rows if the terminal does not report its size.
pub(super) const DEFAULT_ROWS: usize = 24;

/// Source of the size.
pub(super) enum Size {
    /// There is no terminal.
    None,
    /// The terminal, queried each time.
    Terminal { term: Term, columns: Option<usize> },
    /// A fixed size, for tests.
    Fixed { columns: usize, rows: usize },
}

impl Size {
    /// The terminal of standard output; `COLUMNS` overrides its width.
    pub(super) fn of_terminal() -> Self {
        let columns = std::env::var("COLUMNS")
            .ok()
            .and_then(|columns| columns.parse().ok());
        Self::Terminal {
            term: Term::stdout(),
            columns: columns.filter(|columns| *columns > 0),
        }
    }

    /// The current columns and rows.
    pub(super) fn now(&self) -> Option<(usize, usize)> {
        match self {
            Self::None => None,
            Self::Fixed { columns, rows } => Some((*columns, *rows)),
            Self::Terminal { term, columns } => {
                let (rows, found) = term
                    .size_checked()
                    .map(|(rows, found)| (usize::from(rows), usize::from(found)))
                    // Pseudo-terminals without a size report 0 x 0.
                    .filter(|(rows, found)| *rows > 0 && *found > 0)
                    .unwrap_or((DEFAULT_ROWS, DEFAULT_COLUMNS));
                Some((columns.unwrap_or(found), rows))
            }
        }
    }
}

/// Whether the locale supports Unicode, by the variables that the C library uses.
pub(super) fn supports_unicode(variable: impl Fn(&str) -> Option<String>) -> bool {
    if cfg!(windows) {
        return true;
    }
    let set = ["LC_ALL", "LC_CTYPE", "LANG"]
        .into_iter()
        .find_map(|name| variable(name).filter(|value| !value.is_empty()));
    let locale = set.unwrap_or_default().to_ascii_lowercase();
    // macOS often sets no locale, but its terminals support Unicode.
    locale.contains("utf-8")
        || locale.contains("utf8")
        || (locale.is_empty() && cfg!(target_os = "macos"))
}
