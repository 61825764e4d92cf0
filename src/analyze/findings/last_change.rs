//! A member that has never worked with its revision. The change comes before any diagnosis: going
//! back needs none.

use super::cures::Troubled;
use super::template::put_first;
use crate::analyze::facts::context::{OrdinalContext, SetContext};
use crate::analyze::facts::upgrade::short_image;
use crate::engine_api::Compatibility;
use crate::engines;
use crate::model::{Code, Finding, LastChange, Phase, Remedy, Request, Severity};

/// The most differences that a finding lists.
const SHOWN_DIFFERENCES: usize = 3;

/// The change since which a member has not worked, if there is one.
pub(super) fn of<'a>(set: &SetContext<'a>, ordinal: &OrdinalContext<'a>) -> Option<&'a LastChange> {
    let pod = ordinal.pod?;
    let changes = &set.index.snapshot().last_changes;
    changes.iter().find(|change| change.pod_uid == pod.meta.uid)
}

impl Troubled<'_, '_> {
    /// Adds the change and the way back to a finding about the pod.
    pub(super) fn offer_return(&self, finding: &mut Finding) {
        let is_about_pod = matches!(
            finding.code,
            Code::PodRestarting | Code::PodNotReady | Code::PodPending
        );
        let Some(change) = of(self.set, self.ordinal) else {
            return;
        };
        if !is_about_pod || finding.severity == Severity::Note {
            return;
        }

        let remedy = self.way_back(change);
        // A server that runs without an answer may be recovering, which a restart would repeat.
        let may_be_starting = finding.code == Code::PodNotReady
            && self.ordinal.fails_readiness_probe()
            && !self.topology.has_role(&self.ordinal.name);
        if may_be_starting {
            finding.options.push(remedy);
        } else {
            put_first(finding, remedy);
        }
    }

    fn way_back(&self, change: &LastChange) -> Remedy {
        let number = change.number;
        let since = format!(
            "it has not worked since this change: {}",
            differences(change)
        );
        let rollout = self.set.plugin(Request::Rollout {
            set: self.set.workload.name(),
            revision: Some(number.to_string()),
        });
        match self.effect_on_data(change) {
            Some((image, Compatibility::OneWay)) => Remedy::new(
                format!("{since}; do not go back, because {image} may have upgraded the data"),
                None,
            ),
            Some((image, Compatibility::Unknown(_))) => Remedy::new(
                format!(
                    "{since}; unless its log shows that {image} has upgraded the data, go back to \
                     revision {number}"
                ),
                rollout,
            ),
            Some((_, Compatibility::Compatible | Compatibility::Incompatible(_))) | None => {
                Remedy::new(format!("{since}; go back to revision {number}"), rollout)
            }
        }
    }

    /// The new image of the server, and what it does with the data; `None` if it has never run.
    fn effect_on_data(&self, change: &LastChange) -> Option<(String, Compatibility)> {
        let server = self.server()?;
        let mut states = self.ordinal.pod?.container_states.iter();
        let state = states.find(|state| state.name == server.name)?;
        if state.restarts == 0 && matches!(state.now, Phase::Waiting { .. } | Phase::Unknown) {
            return None;
        }
        let earlier = change.images.get(server.name.as_str())?;
        let upgrades = &engines::by_name(self.engine)?.upgrades;
        let effect = upgrades.judge(earlier, None, &server.image);
        Some((short_image(&server.image), effect))
    }
}

fn differences(change: &LastChange) -> String {
    let all = &change.differences;
    let mut shown: Vec<String> = all
        .iter()
        .take(SHOWN_DIFFERENCES)
        .map(ToString::to_string)
        .collect();
    if all.len() > shown.len() {
        shown.push(format!("and {} more", all.len() - shown.len()));
    }
    shown.join(", ")
}
