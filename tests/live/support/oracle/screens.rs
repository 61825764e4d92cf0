//! Whether the output of a job has announced a difference.

use std::time::Duration;

use super::{Difference, Topic};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Job {
    /// The primary responds, so the plan has to name each thing that changes.
    Planned,
    /// The plan may name only the kinds of things that it could not compare.
    Failover,
}

/// The output of the runs since the previous check, in lower case and without line breaks.
pub(super) struct Screens {
    pub(super) all: String,
    /// The plans without their steps: a step that copies a setting does not announce its loss.
    warnings: String,
    job: Job,
}

impl Screens {
    pub(super) fn new(transcript: &str, job: Job) -> Self {
        let transcript = anstream::adapter::strip_str(transcript)
            .to_string()
            .to_lowercase();
        let mut warnings = Vec::new();
        let mut is_in_plan = false;
        for line in transcript.lines() {
            if line.starts_with(|first: char| !first.is_whitespace()) || line.contains("plan for ")
            {
                is_in_plan = line.contains("plan for ");
            } else if is_in_plan && !is_step(line) {
                warnings.extend(line.split_whitespace());
            }
        }
        Self {
            all: transcript.split_whitespace().collect::<Vec<_>>().join(" "),
            warnings: warnings.join(" "),
            job,
        }
    }

    pub(super) fn announce(&self, difference: &Difference) -> bool {
        // Steps announce pauses and changes of objects. Only the run finds out whether WAL can be
        // saved, and which files it must keep.
        let text = if matches!(
            difference.topic,
            Topic::Object | Topic::Pause | Topic::Archive | Topic::File
        ) {
            &self.all
        } else {
            &self.warnings
        };
        if difference.terms.iter().any(|term| mentions(text, term)) {
            return true;
        }
        self.job == Job::Failover
            && kinds(difference.topic)
                .iter()
                .any(|term| mentions(text, term))
    }

    /// Whether a run has filled the volume of a member from another one.
    pub(super) fn has_copied_a_member(&self) -> bool {
        self.all.contains("onto the new volume in a helper pod")
    }

    /// Compares the longest pause of the client with the longest one that a run has reported.
    pub(super) fn understated_pause(&self, measured: Duration) -> Option<Difference> {
        // Writes have stopped before a failover begins.
        if self.job == Job::Failover {
            return None;
        }
        let reported = self
            .all
            .split("writes paused for at most ")
            .skip(1)
            .map(|rest| {
                let seconds = rest.split(' ').next().unwrap_or_default();
                Duration::from_secs_f64(seconds.parse().expect("seconds"))
            })
            .max();
        if measured <= reported.unwrap_or_default() {
            return None;
        }

        let change = format!("at least {measured:?}; reported: {reported:?}");
        let difference = Difference::defect(Topic::Pause, "writes", &change);
        if reported.is_some() {
            return Some(difference);
        }
        Some(difference.unless_announced_by(&[
            "writes pause",
            "write pause",
            "writes fail",
            "no writes",
            "allow downtime",
        ]))
    }
}

/// Whether a line begins with the number of a step, or with a range of them.
fn is_step(line: &str) -> bool {
    match line.trim_start().split_once("  ") {
        Some((numbers, _)) => numbers
            .split('-')
            .all(|number| number.parse::<u32>().is_ok()),
        None => false,
    }
}

/// The terms with which a failover announces all differences of a topic.
fn kinds(topic: Topic) -> &'static [&'static str] {
    match topic {
        Topic::Writes => &["unreplicated", "discard"],
        Topic::Setting => &["setting"],
        Topic::Login => &["access rule", "user"],
        Topic::Event => &["event", "scheduled job"],
        Topic::Consumer => &["slot", "consumer"],
        Topic::Data
        | Topic::Replica
        | Topic::Archive
        | Topic::Pause
        | Topic::Object
        | Topic::Zombie
        | Topic::OomKill
        | Topic::File
        | Topic::Secret => &[],
    }
}

/// Whether a text has a term or its plural, other than as a part of a longer name.
fn mentions(text: &str, term: &str) -> bool {
    let term = term.to_lowercase();
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices(term.as_str()).any(|(start, _)| {
        let rest = &text[start + term.len()..];
        let rest = rest.strip_prefix('s').unwrap_or(rest);
        !text[..start].ends_with(is_in_name) && !rest.starts_with(is_in_name)
    })
}

#[test]
fn only_a_warning_in_the_plan_announces_a_lost_setting() {
    let lost =
        Difference::defect(Topic::Setting, "work_mem", "").unless_announced_by(&["work_mem"]);
    for (lines, job, is_announced) in [
        (
            "\r\n  clients  lose \x1b[1mwork_mem\x1b[0m",
            Job::Planned,
            true,
        ),
        (
            "  2 settings are lost: TimeZone, work_mem",
            Job::Planned,
            true,
        ),
        ("  clients  lose maintenance_work_mem", Job::Planned, false),
        ("   1  copy work_mem to db-1", Job::Planned, false),
        ("1/1 promote\n  work_mem differs", Job::Planned, false),
        ("  - settings were not compared", Job::Planned, false),
        ("  - settings were not compared", Job::Failover, true),
        ("  1-3  remove a setting", Job::Failover, false),
    ] {
        let screens = Screens::new(&format!("plan for db\n{lines}\n"), job);
        assert_eq!(screens.announce(&lost), is_announced, "{lines}");
    }
}

#[test]
fn a_pause_that_is_longer_than_reported_is_a_defect() {
    let output = "plan for db\n  writes pause\ndone; writes paused for\nat most 2.5 s\n";
    let screens = Screens::new(output, Job::Planned);
    assert_eq!(screens.understated_pause(Duration::from_millis(2500)), None);
    let longer = screens.understated_pause(Duration::from_millis(2501));
    assert!(!screens.announce(&longer.expect("a difference")));
}
