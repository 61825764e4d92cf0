//! Refuses a switchover after which settings of the primary, and above all its archive, would not
//! be in effect. It judges the candidate as it will be once the planner has carried them over.

use super::Switchover;
use crate::model::{
    Applies, Configuration, Difference, Entry, EntryKey, EntryKind, Known, Objection, Place,
    PodName, Rule, entry_names, in_same_statefulset,
};
use crate::phrase::{Text, kubectl, list, text};

const ARCHIVE_MODE: &str = "archive_mode";
const ARCHIVE_COMMANDS: [&str; 2] = ["archive_command", "archive_library"];

struct Comparison<'a, 's> {
    switchover: &'a Switchover<'s>,
    wanted: &'a Configuration,
    present: &'a Configuration,
    differences: Vec<Difference>,
}

pub(super) fn objections(switchover: &Switchover<'_>) -> Vec<Objection> {
    let queried = |pod: PodName| {
        let member = switchover.answers.topology.member(&pod)?;
        member.configuration.as_ref()
    };
    // A run reads the configurations again only for a step that carries or compares them.
    let Some(of_primary) = queried(switchover.from.name()) else {
        return Vec::new();
    };
    let of_candidate = queried(switchover.request.candidate.name());

    // Unless both are readable, nothing is carried.
    let unreadable = Configuration::default();
    let mut comparison = Comparison {
        switchover,
        wanted: &unreadable,
        present: &unreadable,
        differences: Vec::new(),
    };
    if let Known::Value(wanted) = of_primary
        && let Some(Known::Value(present)) = of_candidate
    {
        comparison.wanted = wanted;
        comparison.present = present;
        comparison.differences = wanted.differences(present);
    }

    let mut found = comparison.check_archive();
    found.extend(comparison.check_other_settings());
    found
}

impl Comparison<'_, '_> {
    fn is_exchange(&self) -> bool {
        self.switchover.request.exchange.is_some()
    }

    fn check_archive(&self) -> Vec<Objection> {
        if !self.switchover.primary.archives() {
            return Vec::new();
        }
        let from = &self.switchover.from.pod.name;
        let to = &self.switchover.request.candidate.pod.name;
        let by_hand = |name: &str| {
            text!("set {name} on {to} as on {from}, also in its pod template, and restart it")
        };

        let mut found = Vec::new();
        if self.loses_archive_mode() {
            let key = setting(ARCHIVE_MODE);
            let fix = if self.awaits_restart(&key) {
                self.restart_fix()
            } else {
                // With the mode off, a server does not report whether it lacks the command too.
                by_hand("archive_mode and archive_command (or archive_library)")
            };
            let reason = format!("WAL archiving would stop: archive_mode differs on {to}");
            found.push(Rule::ArchiveKept.permanent(reason).fix(fix));
        }
        if self.loses_archive_command() {
            let reason = format!("WAL archiving would stop: {to} cannot get the command of {from}");
            let fix = by_hand("archive_command or archive_library");
            found.push(Rule::ArchiveKept.permanent(reason).fix(fix));
        }
        found
    }

    fn loses_archive_mode(&self) -> bool {
        if self.is_exchange() {
            return self.is_left_behind(ARCHIVE_MODE);
        }
        self.switchover.candidate.is_archive_mode_off() && !self.is_being_changed(ARCHIVE_MODE)
    }

    fn loses_archive_command(&self) -> bool {
        let any =
            |test: fn(&Self, &str) -> bool| ARCHIVE_COMMANDS.iter().any(|name| test(self, name));
        let candidate = self.switchover.candidate;
        if any(Self::is_carried) || any(Self::is_being_changed) {
            return false;
        }
        if self.is_exchange() {
            // The new timeline begins in the pod of the candidate.
            return any(Self::is_left_behind) || candidate.discards_wal();
        }
        if candidate.is_archive_mode_off() {
            // Such a server does not report its command.
            return any(Self::is_left_behind);
        }
        !candidate.archives()
    }

    /// An exchange restarts the data of the candidate; the other methods do not.
    fn check_other_settings(&self) -> Option<Objection> {
        if self.is_exchange() {
            return None;
        }
        let mut keys = self
            .wanted
            .keys_with(|entry| entry.place == Place::Volume && !entry.is_pending);
        keys.retain(|key| key.name != ARCHIVE_MODE && self.awaits_restart(key));
        if keys.is_empty() {
            return None;
        }

        let reason = format!(
            "{} needs a restart for these settings of the primary: {}",
            self.switchover.request.candidate.pod.name,
            list(&entry_names(&keys))
        );
        Some(
            Rule::ConfigurationInactive
                .permanent(reason)
                .fix(self.restart_fix()),
        )
    }

    fn difference(&self, key: &EntryKey) -> Option<&Difference> {
        self.differences
            .iter()
            .find(|difference| difference.key == *key)
    }

    /// Whether the candidate gets the primary's value, or returns to that of its template.
    fn is_carried(&self, name: &str) -> bool {
        self.difference(&setting(name))
            .is_some_and(|difference| difference.applies == Applies::Now)
    }

    /// Whether a value stays on the volume of the old primary.
    fn is_left_behind(&self, name: &str) -> bool {
        self.difference(&setting(name)).is_some_and(|difference| {
            difference.is_set_on_primary && difference.applies == Applies::Never
        })
    }

    /// Whether the primary would lose its value in a restart too: after an edit, or in a rollout.
    fn is_being_changed(&self, name: &str) -> bool {
        let entry = self.wanted.entries.get(&setting(name));
        entry.is_some_and(|entry| {
            entry.is_pending || (entry.place == Place::Template && self.is_primary_outdated())
        })
    }

    fn is_primary_outdated(&self) -> bool {
        let set = self.switchover.request.workload;
        let is_updated = |name: &str| {
            self.switchover.answers.pods.iter().any(|pod| {
                pod.meta.name == name && pod.revision() == Some(set.status.update_revision.as_str())
            })
        };
        let from = &self.switchover.from.pod.name;
        let to = &self.switchover.request.candidate.pod.name;
        in_same_statefulset(from, to) && is_updated(to) && !is_updated(from)
    }

    /// Whether [`Self::restart_fix`] activates the primary's value on the candidate.
    fn awaits_restart(&self, key: &EntryKey) -> bool {
        if let Some(difference) = self.difference(key) {
            return needs_copy_and_restart(difference);
        }
        let is_pending = |entry: &Entry| entry.is_pending && entry.applies == Applies::AtRestart;
        self.present.entries.get(key).is_some_and(is_pending)
    }

    fn restart_fix(&self) -> Text {
        let request = self.switchover.request;
        let namespace = &request.workload.meta.namespace;
        let restart = kubectl(
            "stateful restart {} -n {}",
            &[&request.candidate.pod.name, namespace],
        );
        if !self.differences.iter().any(needs_copy_and_restart) {
            return text!("run {}", restart);
        }
        let copy = kubectl(
            "stateful promote {} --to {} -n {}",
            &[
                &request.workload.meta.name,
                &self.switchover.from.pod.name,
                namespace,
            ],
        );
        text!("copy the settings with {}, then run {}", copy, restart)
    }
}

fn needs_copy_and_restart(difference: &Difference) -> bool {
    difference.is_set_on_primary && difference.applies == Applies::AtRestart
}

fn setting(name: &str) -> EntryKey {
    EntryKey {
        kind: EntryKind::Setting,
        name: name.to_owned(),
    }
}
