//! Reasons why a server cannot be queried. None of them is evidence that it is down.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Answer, ContainerName};
use crate::phrase::{Quote, name_or_quote};

/// What keeps a probe from querying its server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum Obstacle {
    /// The user has no permission to run commands in pods.
    Forbidden,
    /// The user has only one of the two verbs that this needs, and lacks this one.
    NoVerb(ExecVerb),
    /// The image lacks a program.
    NoProgram {
        container: ContainerName,
        /// The program, or several alternatives.
        program: String,
    },
    /// The server requires a login, and this container has no credentials.
    NoCredentials(ContainerName),
    /// The server runs, but its address or its user cannot be found without a setting.
    NoSetting {
        container: ContainerName,
        /// A variable of the container, or an option of the server.
        setting: String,
    },
    /// The tool of the query would not fit below the memory limit of the container.
    #[serde(rename_all = "camelCase")]
    NoMemory {
        container: ContainerName,
        needed_mib: u32,
    },
}

/// The verbs of `pods/exec`. A WebSocket needs `get`, where kubectl can do without one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum ExecVerb {
    Get,
    Create,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forbidden | Self::NoVerb(_) => {
                write!(f, "forbidden: {}", self.permission().unwrap_or_default())
            }
            Self::NoProgram { container, program } => {
                write!(f, "container {container} has no {program}")
            }
            Self::NoCredentials(container) => write!(f, "no credentials in container {container}"),
            Self::NoSetting { container, setting } => {
                write!(f, "{setting} must be set in container {container}")
            }
            Self::NoMemory {
                container,
                needed_mib,
            } => write!(
                f,
                "container {container} has less than {needed_mib} MiB free below its memory limit"
            ),
        }
    }
}

impl From<Obstacle> for Answer {
    fn from(obstacle: Obstacle) -> Self {
        Self::Failed(obstacle.to_string())
    }
}

impl Obstacle {
    /// The exit code of a probe whose server requires a login that the container does not provide
    /// (`EX_NOPERM`).
    const NO_CREDENTIALS_EXIT_CODE: i32 = 77;

    /// The exit code of `no_setting` in a probe (`EX_CONFIG`).
    const NO_SETTING_EXIT_CODE: i32 = 78;

    /// The permission that is missing, if that is the obstacle.
    pub fn permission(&self) -> Option<&'static str> {
        match self {
            Self::Forbidden => Some("get and create pods/exec"),
            Self::NoVerb(ExecVerb::Get) => Some("get pods/exec"),
            Self::NoVerb(ExecVerb::Create) => Some("create pods/exec"),
            Self::NoProgram { .. }
            | Self::NoCredentials(_)
            | Self::NoSetting { .. }
            | Self::NoMemory { .. } => None,
        }
    }

    /// The variable to set, if the default user of the image does not exist in the data.
    pub fn missing_user_variable(&self) -> Option<&str> {
        if let Self::NoSetting { setting, .. } = self
            && setting.ends_with("_USER")
        {
            return Some(setting);
        }
        None
    }

    /// Finds the obstacle in the answer of a probe in `container`.
    ///
    /// A shell continues after a program that it has not found, so even an exit code of 0 does not
    /// prove that the output is complete.
    pub fn of(answer: &Answer, container: &ContainerName) -> Option<Self> {
        let error = match answer {
            Answer::Ended {
                exit_code: Self::NO_CREDENTIALS_EXIT_CODE,
                ..
            } => {
                return Some(Self::NoCredentials(container.clone()));
            }
            Answer::Ended {
                exit_code: Self::NO_SETTING_EXIT_CODE,
                stderr,
                ..
            } => {
                return Some(Self::NoSetting {
                    container: container.clone(),
                    setting: stderr.lines().find_map(missing_setting)?.to_owned(),
                });
            }
            Answer::Failed(error) | Answer::Ended { stderr: error, .. } => error,
        };
        if let Some(needed_mib) = error.lines().find_map(missing_memory) {
            return Some(Self::NoMemory {
                container: container.clone(),
                needed_mib,
            });
        }
        let program = error.lines().find_map(missing_program)?.to_owned();
        let obstacle = Self::NoProgram {
            container: container.clone(),
            program,
        };
        Some(obstacle.with_only_names())
    }

    /// Quotes a program or a setting that is no name. A pod or the sender of a report chooses it.
    pub fn with_only_names(mut self) -> Self {
        match &mut self {
            Self::NoProgram { program, .. } => {
                let mut names = program.split(" or ").flat_map(|part| part.split(", "));
                if !names.all(|name| name_or_quote(name) == name) {
                    *program = Quote::brief(program).to_string();
                }
            }
            Self::NoSetting { setting, .. } => *setting = name_or_quote(setting.as_str()),
            Self::Forbidden | Self::NoVerb(_) | Self::NoCredentials(_) | Self::NoMemory { .. } => {}
        }
        self
    }
}

/// The MiB that `with_room` of a probe has not found (`engine_api/memory.sh`).
fn missing_memory(line: &str) -> Option<u32> {
    line.strip_prefix("the container has less than ")?
        .strip_suffix(" MiB free below its memory limit")?
        .parse()
        .ok()
}

fn missing_setting(line: &str) -> Option<&str> {
    let name = line.strip_prefix("missing setting ")?;
    let is_word = name
        .bytes()
        .all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
    (is_word && (1..=40).contains(&name.len())).then_some(name)
}

/// The program that a container runtime, a shell or `no_client` of a probe has not found.
fn missing_program(line: &str) -> Option<&str> {
    let is_name = |name: &&str| {
        (1..=80).contains(&name.len())
            && name
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || "-_./, ".contains(one))
    };
    // runc: `exec: "sh": executable file not found in $PATH`; crun: "executable file `sh` not found
    // in $PATH".
    let by_runc = || {
        line.split_once("\": executable file not found")?
            .0
            .rsplit('"')
            .next()
    };
    let by_crun = || {
        // A quotation has apostrophes in place of the backticks.
        let (_, rest) = line.split_once("executable file ")?;
        let (name, _) = rest.split_once(" not found")?;
        name.strip_prefix(['`', '\''])?.strip_suffix(['`', '\''])
    };
    let by_shell = || {
        let rest = line
            .strip_suffix(": not found")
            .or_else(|| line.strip_suffix(": command not found"))?;
        let shell = rest.split(':').next()?;
        (shell == "kubectl-stateful" || shell.ends_with("sh")).then(|| rest.rsplit(": ").next())?
    };
    let by_probe = || line.strip_prefix("no ")?.strip_suffix(" found");
    by_runc()
        .or_else(by_crun)
        .or_else(by_shell)
        .or_else(by_probe)
        .filter(is_name)
}

#[cfg(test)]
mod tests {
    use super::missing_program;

    #[test]
    fn missing_programs_are_found_in_the_messages_of_runtimes_and_shells() {
        for (line, program) in [
            (
                concat!(
                    r#"unable to start container process: exec: "sh": executable file not "#,
                    "found in $PATH: unknown"
                ),
                "sh",
            ),
            (
                "OCI runtime exec failed: executable file `sh` not found in $PATH: No such file or \
                 directory",
                "sh",
            ),
            ("kubectl-stateful: 1: eval: grep: not found", "grep"),
            ("sh: line 7: sed: command not found", "sed"),
            (
                "no redis-cli or valkey-cli found",
                "redis-cli or valkey-cli",
            ),
        ] {
            assert_eq!(missing_program(line), Some(program), "{line}");
        }
        for line in [
            r#"container not found ("postgres")"#,
            "Error: member: not found",
            "ERROR: role not found",
        ] {
            assert_eq!(missing_program(line), None, "{line}");
        }
    }

    #[test]
    fn the_message_of_crun_is_recognised_as_a_quotation_too() {
        let message = crate::phrase::Quote::new("executable file `sh` not found in $PATH");
        assert_eq!(missing_program(message.unmarked()), Some("sh"));
    }
}
