//! How an engine reads and carries the state that does not replicate.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use super::answer::stdout_of;
use super::first_login::NOTICE;
use super::operation::Definition;
use super::script::probe_argv;
use crate::model::{
    Answer, Applies, Configuration, ContainerName, Entry, EntryKey, EntryKind, Known, Pod, Probe,
    ProbeOutput, Script, Workload,
};
use crate::plan::Operation;

/// The ID under which a snapshot has the configuration of a member.
const ID: &str = "configuration";

/// The lines around the entries. Without the second one, they are incomplete.
const BEGIN: &str = Script::OPTIONAL_PART;
const END: &str = "== end\n";

const MAX_NAME_BYTES: usize = 200;

/// How well a query determines the [`crate::model::Place`] of each entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Places {
    /// For a report, which must be cheap and start no server. The script gets `$estimates_places`.
    Estimated,
    /// For a plan and its run.
    Exact,
}

/// An engine's part in keeping the configuration. The arguments of its operations are entries in
/// the form of [`EntryKey::word`].
pub(crate) struct Configurator {
    /// The probe in whose exec the script runs, if that has succeeded.
    pub(crate) probe: &'static str,
    /// Prints a line for each entry, with tabs between these columns, or fails:
    ///
    /// ```text
    /// KIND  NAME  default|template|volume|memory  now|at-restart|never  active|pending  VALUE
    /// ```
    ///
    /// The kinds are those of [`crate::model::EntryKind`], in lower case.
    ///
    /// It shares the arguments and the timeout of that probe, but no variables. A value that may be
    /// secret should be hashed, so that it stays in the container. A name with other characters
    /// than letters, digits and `_.:@-` cannot be carried, unless the script encodes it.
    pub(crate) script: fn(&Workload, &ContainerName) -> String,
    /// Returns the values of the given entries on the primary.
    pub(crate) export: Definition,
    /// Reads those, and sets the given entries, and no others. It resets the ones that the primary
    /// has not set, and keeps the earlier values unless they are kept already.
    pub(crate) import: Definition,
    /// Like `import`, on a new replica: it keeps no earlier values, and only warns of an entry that
    /// the server rejects. `None` if a copy of the data has the entries.
    pub(crate) adopt: Option<Definition>,
    /// Sets the earlier values again, if there are any, and discards them. Without arguments.
    pub(crate) revert: Definition,
    /// Only discards them. Without arguments.
    pub(crate) discard: Definition,
    /// `None` if no entry can exist only in memory.
    pub(crate) memory: Option<MemoryKeeper>,
}

/// Keeps entries that exist only in memory across a restart.
pub(crate) struct MemoryKeeper {
    /// Writes the given entries to a file on the data volume.
    pub(crate) save: Definition,
    /// Sets the entries of that file, if it exists, and deletes it. Without arguments. Writes may
    /// be paused, so it skips an entry that the server rejects: the last step reports that.
    pub(crate) restore: Definition,
    /// The name of the entry that makes writes depend on replicas.
    pub(crate) required_replicas: Option<&'static str>,
}

impl Definition {
    /// Creates an operation of a [`Configurator`] for these entries.
    pub(crate) fn with_entries(&self, keys: &BTreeSet<EntryKey>) -> Operation {
        Operation {
            arguments: keys.iter().map(EntryKey::word).collect(),
            ..self.with(&[])
        }
    }
}

impl Configurator {
    /// Lets the right one of the probes of a member also print its configuration.
    pub(super) fn extend(&self, workload: &Workload, pod: &Pod, places: Places, probe: &mut Probe) {
        if probe.id != self.probe || Script::of(&probe.argv).is_none() {
            return;
        }
        let added = probe_argv(&(self.script)(workload, &probe.container), &[]);
        let estimates = match places {
            Places::Estimated => "yes",
            Places::Exact => "",
        };
        let initialized = initialized_before_restart(pod, &probe.container)
            .map_or_default(|time| time.as_second().to_string());
        let run_first = match places {
            Places::Estimated => format!(
                "{{ part_errors=$(first_part \"$@\" 2>&1 >&4); }} 4>&1\n\
                 part_code=$?\nprintf %s \"$part_errors\" >&2\n\
                 case $part_errors in *'{NOTICE}'*) first_login=rejected ;; esac"
            ),
            Places::Exact => "first_part \"$@\"\npart_code=$?".to_owned(),
        };
        // `||` or `&&` after a subshell would disable `set -e` in it.
        probe.argv[2] = format!(
            "first_part() (\n{}\n)\nsecond_part() (\n\
             estimates_places={estimates} initialized_seconds={initialized}\n\
             {}\n)\n{run_first}\n[ \"$part_code\" = 0 ] || exit \"$part_code\"\n\
             printf '{BEGIN}'\nsecond_part \"$@\" 2>/dev/null\n\
             part_code=$?\n[ \"$part_code\" != 0 ] || printf '{END}'",
            probe.argv[2], added[2]
        );
    }
}

/// When the init containers of a pod ended, if `container` has restarted since. Its server may then
/// have read a file in an emptyDir that somebody has edited.
fn initialized_before_restart(pod: &Pod, container: &ContainerName) -> Option<jiff::Timestamp> {
    let state = pod
        .container_states
        .iter()
        .find(|state| state.name == *container)?;
    if state.restarts == 0 {
        return None;
    }
    pod.conditions
        .iter()
        .find(|condition| condition.kind == "Initialized")?
        .since
}

/// Moves the configurations in the outputs of probes to outputs of their own, and replaces each
/// value by a digest. The `key` must be random, and never be stored: a weak password could be
/// guessed from a plain hash.
pub fn separate_configurations(outputs: &mut Vec<ProbeOutput>, key: &impl BuildHasher) {
    let mut separated = Vec::new();
    for output in outputs.iter_mut() {
        let Answer::Ended { stdout, .. } = &mut output.answer else {
            continue;
        };
        let Some(start) = stdout.find(BEGIN) else {
            continue;
        };
        let printed = stdout.split_off(start);
        let answer = match with_digests(&printed[BEGIN.len()..], key) {
            Some(stdout) => Answer::Ended {
                exit_code: 0,
                stdout,
                stderr: String::new(),
            },
            None => Answer::Failed("the query lacks privileges, or has timed out".to_owned()),
        };
        separated.push(ProbeOutput {
            id: ID.to_owned(),
            answer,
            ..output.clone()
        });
    }
    outputs.extend(separated);
}

/// Whether the members of one database, whose `outputs` these are, differ in tables, or in
/// accounts that no plan can carry. Those replicate, so a client may only have changed one between
/// two queries.
pub fn replicated_entries_differ(outputs: &[&ProbeOutput]) -> bool {
    let texts = outputs.iter().filter_map(|output| text_of(output));
    let configurations: Vec<Configuration> = texts.filter_map(parse).collect();
    let Some((first, others)) = configurations.split_first() else {
        return false;
    };
    let lacks_data = |one: &Configuration, other| !one.data_missing_on(other).is_empty();
    let mut differences = others.iter().flat_map(|other| first.differences(other));
    differences.any(|one| one.applies == Applies::Never && is_replicated(one.key.kind))
        || (others.iter()).any(|other| lacks_data(first, other) || lacks_data(other, first))
}

/// Removes the tables and accounts that clients are changing from the configurations in `outputs`.
/// `later` has a second answer of the members of one database.
pub fn remove_changing_entries(outputs: &mut [ProbeOutput], later: &[ProbeOutput]) {
    let mut members = Vec::new();
    let mut changing = BTreeSet::new();
    for output in outputs.iter_mut().filter(|output| output.id == ID) {
        let is_same = |other: &&ProbeOutput| other.id == ID && other.pod_uid == output.pod_uid;
        let Some(second) = later.iter().find(is_same) else {
            continue;
        };
        if let Some((before, after)) = text_of(output).zip(text_of(second)) {
            let [before, after] = [before, after].map(|text| text.lines().collect::<BTreeSet<_>>());
            let changed = before.symmetric_difference(&after);
            changing.extend(changed.filter_map(|line| replicated_name(line)));
        }
        members.push(output);
    }

    for output in members {
        if let Answer::Ended { stdout, .. } = &mut output.answer {
            let is_changing = |line| replicated_name(line).is_some_and(|n| changing.contains(&n));
            let lines = stdout.split_inclusive('\n');
            *stdout = lines.filter(|line| !is_changing(line)).collect();
        }
    }
}

fn is_replicated(kind: EntryKind) -> bool {
    matches!(
        kind,
        EntryKind::User | EntryKind::Password | EntryKind::Data
    )
}

/// The name in a line, if that is about a table, or an account that no plan can carry.
fn replicated_name(line: &str) -> Option<String> {
    let [kind, name, _, applies, ..] = columns(line)?;
    let is_named_only = applies.parse() == Ok(Applies::Never);
    (is_named_only && is_replicated(kind.parse().ok()?)).then(|| name.to_owned())
}

fn text_of(output: &ProbeOutput) -> Option<&str> {
    match &output.answer {
        Answer::Ended { stdout, .. } if output.id == ID => Some(stdout),
        Answer::Ended { .. } | Answer::Failed(_) => None,
    }
}

fn with_digests(printed: &str, key: &impl BuildHasher) -> Option<String> {
    let mut lines = Vec::new();
    for line in printed.strip_suffix(END)?.lines() {
        let [kind, name, place, applies, state, value] = columns(line)?;
        let digest = key.hash_one((kind, name, value));
        lines.push(format!(
            "{kind}\t{name}\t{place}\t{applies}\t{state}\t{digest:016x}\n"
        ));
    }
    Some(lines.concat())
}

fn columns(line: &str) -> Option<[&str; 6]> {
    line.splitn(6, '\t').collect::<Vec<_>>().try_into().ok()
}

/// The configuration of a member; `None` if it was not queried.
pub(super) fn read(outputs: &[&ProbeOutput], pod: &Pod) -> Option<Known<Configuration>> {
    if !outputs
        .iter()
        .any(|output| output.id == ID && output.pod.0 == pod.meta.name)
    {
        return None;
    }
    Some(match stdout_of(outputs, pod, ID) {
        Ok(text) => Known::or_unknown(parse(text), "unexpected output"),
        Err(why) => Known::Unknown(why),
    })
}

fn parse(text: &str) -> Option<Configuration> {
    let mut configuration = Configuration::default();
    for line in text.lines() {
        let [kind, name, place, applies, state, digest] = columns(line)?;
        let key = EntryKey {
            kind: kind.parse().ok()?,
            name: as_word(name),
        };
        let entry = Entry {
            digest: digest.to_owned(),
            place: place.parse().ok()?,
            applies: if key.name == name {
                applies.parse().ok()?
            } else {
                Applies::Never
            },
            is_pending: state == "pending",
        };
        configuration.entries.insert(key, entry);
    }
    Some(configuration)
}

/// The owner of a pod chooses the names, which appear in sentences.
fn as_word(name: &str) -> String {
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"_.:@-".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("[{byte:02x}]")
        }
    };
    let mut word: String = name.bytes().take(MAX_NAME_BYTES).map(escape).collect();
    word.truncate(MAX_NAME_BYTES);
    word
}

#[cfg(test)]
mod tests {
    use std::hash::RandomState;

    use super::*;

    #[test]
    fn a_digest_cannot_be_reproduced_without_its_key() {
        let printed = "setting\trequirepass\tmemory\tnow\tactive\thunter2\n== end\n";
        let key = RandomState::new();
        let kept = with_digests(printed, &key).unwrap();
        assert!(!kept.contains("hunter2"));
        assert_eq!(with_digests(printed, &key).unwrap(), kept);
        assert_ne!(with_digests(printed, &RandomState::new()).unwrap(), kept);
        assert_eq!(with_digests(&printed.replace(END, ""), &key), None);
    }

    #[test]
    fn only_values_that_were_set_on_a_member_make_a_difference() {
        let of = |text: &str| parse(&text.replace(' ', "\t")).unwrap();
        let primary = of("setting a template now active 1\n\
                          setting b volume now active 1\n\
                          setting c volume now active 1\n\
                          user x;y memory now active 1\n");
        let replica = of("setting a template now active 2\n\
                          setting b template never active 2\n\
                          setting c default now active 1\n\
                          setting d volume at-restart active 1\n");
        let found: Vec<String> = primary
            .differences(&replica)
            .iter()
            .map(|one| format!("{} {:?} {}", one.key, one.applies, one.is_set_on_primary))
            .collect();
        assert_eq!(
            found,
            [
                "user x[3b]y Never true",
                "b Never true",
                "d AtRestart false"
            ]
        );
    }
}
