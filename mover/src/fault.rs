//! The errors of a mover: a code for the plugin and a message for people. Anything that cannot be
//! copied is an error; nothing is skipped.

use std::fmt;

use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::event::FaultKind;

/// An error that ends the session.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{message}")]
pub(super) struct Fault {
    /// The error code.
    pub(super) kind: FaultKind,
    /// The message, in lower case and without a final period.
    pub(super) message: String,
}

/// Prints a path inside a volume: the root as `.`, invalid UTF-8 with replacement characters.
pub(super) struct DisplayPath<'a>(pub(super) &'a [u8]);

impl fmt::Display for DisplayPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            f.write_str(".")
        } else {
            f.write_str(&String::from_utf8_lossy(self.0))
        }
    }
}

impl Fault {
    pub(super) fn new(kind: FaultKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
        }
    }

    /// The other side sent an invalid message.
    pub(super) fn protocol(message: impl Into<String>) -> Self {
        Self::new(FaultKind::Protocol, message)
    }

    /// A connection failed.
    pub(super) fn connection(what: &str, error: &std::io::Error) -> Self {
        Self::new(FaultKind::Connection, format!("{what}: {error}"))
    }

    /// A system call for a path inside the volume failed.
    pub(super) fn at(action: &str, path: &[u8], errno: Errno) -> Self {
        Self::system(&format!("{action} {}", DisplayPath(path)), errno)
    }

    /// Marks an I/O error as one of the source volume.
    pub(super) fn of_source(self) -> Self {
        if self.kind == FaultKind::Io {
            Self {
                kind: FaultKind::Unreadable,
                ..self
            }
        } else {
            self
        }
    }

    /// A system call failed.
    pub(super) fn system(action: &str, errno: Errno) -> Self {
        let kind = match errno {
            Errno::NOSPC | Errno::DQUOT => FaultKind::NoSpace,
            Errno::ACCESS | Errno::PERM => FaultKind::Permission,
            Errno::OPNOTSUPP => FaultKind::Unsupported,
            _ => FaultKind::Io,
        };
        Self::new(
            kind,
            format!("cannot {action}: {}", std::io::Error::from(errno)),
        )
    }
}
