//! Keeps the scripts of `status` from repeating a rejected login, which could lock the account.
//!
//! A script gets `$first_login`. If its first login is rejected and it succeeds in another way, it
//! prints [`NOTICE`] to stderr, and later scripts skip that login.

use crate::model::{Answer, Probe, Script};

pub(super) const NOTICE: &str = "the first login was rejected";

/// The state of the login with the variables of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstLogin {
    Allowed,
    Rejected,
}

impl FirstLogin {
    /// The state after a probe with this answer.
    pub fn after(answer: &Answer) -> Self {
        match answer {
            Answer::Ended { stderr, .. } if stderr.contains(NOTICE) => Self::Rejected,
            Answer::Ended { .. } | Answer::Failed(_) => Self::Allowed,
        }
    }

    /// Passes the state to a script that reads it. The last call takes precedence.
    pub fn pass_to(self, probe: &mut Probe) {
        if Script::of(&probe.argv).is_none() || !probe.argv[2].contains("${first_login-}") {
            return;
        }
        let word = match self {
            Self::Allowed => "allowed",
            Self::Rejected => "rejected",
        };
        probe.argv[2].insert_str(0, &format!("first_login=${{first_login:-{word}}}\n"));
    }
}
