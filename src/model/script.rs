//! Shell scripts in commands: how they reach their container, and how a command that changes
//! something reports its result.

use super::Answer;
use crate::phrase::Quote;

/// `$0` of the scripts of this program. It distinguishes them from commands of users, which have
/// only an exit code.
const NAME: &str = "kubectl-stateful";

/// Reads the script that comes on the standard input, up to a line with `$0`. `read` consumes no
/// byte after that line, so the script can read the rest. A script that was cut off does not run.
const LOADER: &str = r#"script= line=
while IFS= read -r line && [ "$line" != "$0" ]; do script="$script$line
"; done; [ "$line" = "$0" ] || exit"#;

/// Runs the rest of its arguments for at most `$1` seconds. A script finds that limit in
/// `$probe_seconds`, for the timeouts of its clients.
const LIMITER: &str = r#"export probe_seconds="$1"; shift; with_timeout "$probe_seconds" "$@""#;

/// Runs the script, and again for each line with a timeout. Without `sleep`, it could wait for that
/// line forever, so it ends after the first time.
const REPEATER: &str = r#"next_line() { read -r line && echo "$line"; }
export script probe_seconds="$2"; while :; do
with_timeout "$probe_seconds" sh -c 'eval "unset script; $script"' "$0"
echo "$1$?"; echo "$1" >&2
command -v sleep >/dev/null && probe_seconds=$(with_timeout "$3" next_line) || exit 0; done"#;

/// Follows a function `load`, which reads a script. Runs the first one in this shell, and keeps
/// `$2` more. Then it runs the one whose number is on the next line, until none comes for `$3`
/// seconds. PostgreSQL may take another exit code than 0 for a crash.
const WAITER: &str = r#"delimiter=$1 last=$2 idle_seconds=$3 number=0
next_line() { read -r line && echo "$line"; }
while [ "$number" -le "$last" ]; do
load; eval "script_$number=\$script"; number=$((number + 1)); done
eval "$script_0"
while echo "$delimiter$?"; do
echo "$delimiter" >&2
number=$(with_timeout "$idle_seconds" next_line) || exit 0
case $number in '' | *[!0-9]*) exit 0 ;; esac
(eval "script=\$script_$number"; eval "$script")
done"#;

/// A script in a command: `sh -c TEXT kubectl-stateful ARGUMENT...`.
///
/// Plans and probes have the whole command. The script and its arguments are sent on the standard
/// input: the URL of the request, the audit log and the process list have only [`Script::command`].
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    text: &'a str,
    arguments: &'a [String],
}

impl<'a> Script<'a> {
    /// A probe prints this once its answer is complete. If the rest takes too long, the answer
    /// still counts.
    pub const OPTIONAL_PART: &'static str = "\n== configuration\n";

    /// Takes the place of an optional part that has taken too long.
    pub const CUT_OFF: &'static str = "== cut off\n";

    /// Defines the function `with_timeout`.
    pub(crate) const WITH_TIMEOUT: &'static str = include_str!("timeout.sh");

    /// The variable with a password from another member of the same StatefulSet.
    pub(crate) const SHARED_PASSWORD: &'static str = "shared_password";

    /// The answer of a probe without its unfinished optional part; `None` if that has not begun.
    pub fn cut_off(stdout: &str) -> Option<Answer> {
        let (complete, _) = stdout.split_once(Self::OPTIONAL_PART)?;
        Some(Answer::Ended {
            exit_code: 0,
            stdout: [complete, Self::OPTIONAL_PART, Self::CUT_OFF].concat(),
            stderr: String::new(),
        })
    }

    /// Creates a command from a script and its arguments.
    pub fn argv(text: &str, arguments: &[&str]) -> Vec<String> {
        ["sh", "-c", text, NAME]
            .iter()
            .chain(arguments)
            .map(|word| (*word).to_owned())
            .collect()
    }

    /// Like [`Self::argv`], from parts without their comments, a third of the text: shells read it
    /// byte by byte.
    pub(crate) fn assemble(parts: &[&str], arguments: &[&str]) -> Vec<String> {
        let lines = parts
            .iter()
            .flat_map(|part| part.lines())
            .filter(|line| !line.trim_start().starts_with('#'));
        Self::argv(&lines.collect::<Vec<_>>().join("\n"), arguments)
    }

    /// Finds the script in a command; `None` if it is another program.
    pub fn of(argv: &'a [String]) -> Option<Self> {
        match argv {
            [shell, flag, text, name, arguments @ ..]
                if shell == "sh" && flag == "-c" && name == NAME =>
            {
                Some(Self { text, arguments })
            }
            _ => None,
        }
    }

    /// Whether it reads a variable that may be unset.
    pub(crate) fn uses(&self, variable: &str) -> bool {
        self.text.contains(&format!("${{{variable}-}}"))
    }

    /// The command of this script, with a variable that is set first.
    pub(crate) fn with_variable(&self, variable: &str, value: &str) -> Vec<String> {
        let value = value.replace('\'', r"'\''");
        let mut argv = Self::argv(&format!("{variable}='{value}'\n{}", self.text), &[]);
        argv.extend_from_slice(self.arguments);
        argv
    }

    /// The command that runs any script from its standard input.
    pub fn command() -> Vec<String> {
        Self::argv(&format!(r#"{LOADER}; eval "$script""#), &[])
    }

    /// Reads an opening script and `count` more, and runs the opening one. Each further line has
    /// the number of a script to run. Each time, both streams end as in
    /// [`Self::repeating_command`]. It ends after `idle_seconds` without input.
    pub fn waiting_command(delimiter: &str, count: usize, idle_seconds: u64) -> Vec<String> {
        Self::assemble(
            &[Self::WITH_TIMEOUT, "load() {", LOADER, "}", WAITER],
            &[delimiter, &count.to_string(), &idle_seconds.to_string()],
        )
    }

    /// The start of a command that ends the rest of it after a timeout.
    pub fn timeout_prefix(seconds: u64) -> Vec<String> {
        Self::assemble(&[Self::WITH_TIMEOUT, LIMITER], &[&seconds.to_string()])
    }

    /// Like [`Self::command`], but it runs the script again for each further line of its input,
    /// which has the next timeout in seconds. Each time, both streams end with `delimiter`, and the
    /// standard output then has the exit code. It ends after `idle_seconds` without input.
    pub fn repeating_command(
        delimiter: &str,
        timeout_seconds: u64,
        idle_seconds: u64,
    ) -> Vec<String> {
        Self::assemble(
            &[LOADER, Self::WITH_TIMEOUT, REPEATER],
            &[
                delimiter,
                &timeout_seconds.to_string(),
                &idle_seconds.to_string(),
            ],
        )
    }

    /// The start of its standard input. `keep_stdin_open` means that more follows, which the script
    /// reads.
    pub fn input(&self, keep_stdin_open: bool) -> String {
        let quoted = self
            .arguments
            .iter()
            .map(|word| format!(" '{}'", word.replace('\'', r"'\''")));
        let arguments: String = quoted.collect();
        let closed = if keep_stdin_open {
            ""
        } else {
            "exec </dev/null\n"
        };
        format!("set --{arguments}\n{closed}{}\n{NAME}\n", self.text)
    }
}

/// The result of a command that changes something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is done, by this command or before, with the value that the command returned.
    Done(String),
    /// It is done, and the run ends with this warning.
    Warned(String),
    /// Not yet, with the reason. Repeating the command may help, and does no harm.
    Again(String),
    /// A part of the work is done, and the next call does the next one.
    More(String),
    /// The request was refused; retrying will not help.
    Failed(String),
    /// It is unknown whether anything was changed, with the reason.
    Unknown(String),
}

impl Outcome {
    /// Reads the result of a command. The last line of a script is `ok VALUE`, or another word
    /// of `engine_api/result.sh` with a reason. Other programs have only an exit code.
    pub fn of(argv: &[String], answer: Answer) -> Self {
        let (exit_code, stdout, stderr) = match answer {
            Answer::Ended {
                exit_code,
                stdout,
                stderr,
            } => (exit_code, stdout, stderr),
            Answer::Failed(why) => return Self::Unknown(Quote::from(why).unmarked().to_owned()),
        };
        match exit_code {
            _ if Script::of(argv).is_some() => Self::of_script(&stdout, &stderr),
            0 => Self::Done(stdout),
            _ => Self::Failed(format!("exit code {exit_code}: {}", last_error(&stderr))),
        }
    }

    /// Reads the result of a script from its output; a log has both streams in one.
    pub fn of_script(stdout: &str, stderr: &str) -> Self {
        let last = stdout
            .lines()
            .map(str::trim_end)
            .rfind(|line| !line.is_empty())
            .unwrap_or_default();
        let (word, rest) = last.split_once(' ').unwrap_or((last, ""));
        let reason = || {
            if rest.is_empty() {
                last_error(stderr)
            } else {
                Quote::new(rest).unmarked().to_owned()
            }
        };
        match word {
            "ok" => match rest.strip_prefix("warning: ") {
                Some(warning) => Self::Warned(warning.to_owned()),
                None => Self::Done(rest.to_owned()),
            },
            "again" => Self::Again(reason()),
            "more" => Self::More(reason()),
            "failed" => Self::Failed(reason()),
            "unknown" => Self::Unknown(reason()),
            _ => Self::Unknown(format!("it ended without a result: {}", last_error(stderr))),
        }
    }
}

/// The last error message in a standard error, which also has warnings and stack traces; else its
/// last line.
fn last_error(stderr: &str) -> String {
    let stderr = Quote::new(stderr);
    let is_error = |line: &&str| {
        let line = line.to_ascii_lowercase();
        ["error", "fatal", "exception"]
            .iter()
            .any(|word| line.contains(word))
    };
    let lines = || {
        stderr
            .unmarked()
            .lines()
            .filter(|line| !line.starts_with(char::is_whitespace))
            .map(str::trim_end)
    };
    lines()
        .rfind(is_error)
        .or_else(|| lines().rfind(|line| !line.is_empty()))
        .unwrap_or("no error output")
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(stdout: &str, stderr: &str) -> Outcome {
        let answer = Answer::Ended {
            exit_code: 0,
            stdout: stdout.to_owned(),
            stderr: stderr.to_owned(),
        };
        Outcome::of(&Script::argv("", &[]), answer)
    }

    #[test]
    fn only_the_last_line_of_a_script_is_its_result() {
        let noise = "WARNING: database \"postgres\" has a collation version mismatch\n";
        assert_eq!(
            outcome("Welcome\nok\nok 0-1-7  x\n\n", noise),
            Outcome::Done("0-1-7  x".to_owned())
        );
        assert_eq!(
            outcome("ok warning: it is slow\n", noise),
            Outcome::Warned("it is slow".to_owned())
        );
        assert_eq!(
            outcome("ok\nagain it restarts\n", noise),
            Outcome::Again("it restarts".to_owned())
        );
        assert_eq!(
            outcome("failed no client found\r\n", noise),
            Outcome::Failed("no client found".to_owned())
        );
        assert_eq!(
            outcome("unknown no response", noise),
            Outcome::Unknown("no response".to_owned())
        );
        for other in ["", "ok\ndone", "okay", "OK", "ready\n"] {
            assert!(
                matches!(outcome(other, noise), Outcome::Unknown(_)),
                "{other}"
            );
        }
    }

    #[test]
    fn a_reason_is_the_last_error_message_without_warnings_and_stack_traces() {
        let stderr =
            "WARNING: old\npsql: error: FATAL:  password authentication failed\n\tIs it running?\n";
        let reason = "psql: error: FATAL:  password authentication failed".to_owned();
        assert_eq!(outcome("failed", stderr), Outcome::Failed(reason));
        let trace =
            "Exception in thread\n\tat a.Error.b\nCaused by: TimeoutException: late\n\tat c\nbye\n";
        assert_eq!(
            outcome("again", trace),
            Outcome::Again("Caused by: TimeoutException: late".to_owned())
        );
        assert_eq!(
            outcome("failed", "one\ntwo\n"),
            Outcome::Failed("two".to_owned())
        );
        assert_eq!(
            outcome("failed", ""),
            Outcome::Failed("no error output".to_owned())
        );
    }

    #[test]
    fn other_programs_have_only_an_exit_code() {
        let argv = ["sh", "-c", "true"].map(str::to_owned);
        let ended = |exit_code| Answer::Ended {
            exit_code,
            stdout: "x\n".to_owned(),
            stderr: "Error: no\n".to_owned(),
        };
        assert_eq!(
            Outcome::of(&argv, ended(0)),
            Outcome::Done("x\n".to_owned())
        );
        assert_eq!(
            Outcome::of(&argv, ended(3)),
            Outcome::Failed("exit code 3: Error: no".to_owned())
        );
        assert_eq!(
            Outcome::of(&argv, Answer::Failed("lost".to_owned())),
            Outcome::Unknown("lost".to_owned())
        );
    }

    #[test]
    fn scripts_and_their_arguments_are_not_in_the_command_that_is_sent() {
        let argv = Script::argv("echo \"$1\"", &["it's", "two\nlines"]);
        let script = Script::of(&argv).expect("a script");
        let sent =
            "set -- 'it'\\''s' 'two\nlines'\nexec </dev/null\necho \"$1\"\nkubectl-stateful\n";
        assert_eq!(script.input(false), sent);
        assert_eq!(script.input(true), sent.replace("exec </dev/null\n", ""));
        assert!(Script::of(&["sh", "-c", "echo"].map(str::to_owned)).is_none());
    }
}
