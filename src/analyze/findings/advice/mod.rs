//! Adds to each finding what its evidence means and what to do, from the tables `symptoms.yaml` and
//! `remedies.yaml`.

mod placeholders;
mod surroundings;
mod table;

pub(crate) use table::log_texts;

use placeholders::checked;
use surroundings::{Surroundings, name_cause};
use table::{Advice, Named, REMEDIES, SYMPTOMS};

use crate::analyze::facts::context::{DatabaseContext, SetContext};
use crate::analyze::facts::role_reset;
use crate::model::{Code, Finding, Form, Remedy, Topology};

/// Findings whose remedies start a member with the data that it had when it went down.
const KEEP_MEMBER_DOWN: [Code; 8] = [
    Code::PodMissing,
    Code::PodPending,
    Code::VolumeOnOtherNode,
    Code::VolumeLabelDiffers,
    Code::NodeNotReady,
    Code::VolumeNotAttached,
    Code::VolumeNodeCordoned,
    Code::VolumeFull,
];

/// What comes before these remedies.
const FENCE_FIRST: &str = "if {pod} was the primary, fence it first, to avoid two primaries";

/// Findings about a member that an error in its log can explain, too.
const WITH_LOG: [Code; 5] = [
    Code::PodPending,
    Code::ReplicaDisconnected,
    Code::PersistenceFails,
    Code::MemberNotServing,
    Code::PodWithoutMember,
];

/// Findings in which a server itself reports a failure.
const SELF_REPORTED: [Code; 3] = [
    Code::ReplicaDisconnected,
    Code::PersistenceFails,
    Code::MemberNotServing,
];

/// The cause if the scheduler has different reasons for different nodes.
const SEVERAL_REASONS: &str = "fits on no node";

/// Completes the findings of a StatefulSet.
pub(crate) fn apply<'a>(
    database: &DatabaseContext<'a>,
    context: &SetContext<'a>,
    engine: &str,
    topology: &Topology,
    findings: &mut [Finding],
) {
    for finding in findings {
        let around = Surroundings::of(database, context, engine, topology, finding);
        let (code, variant) = (finding.code, finding.variant);
        let evidence = finding
            .evidence
            .as_deref()
            .unwrap_or_default()
            .to_ascii_lowercase();
        let logged = if around.ordinal.is_some() {
            finding.logged()
        } else {
            String::new()
        };
        // Damage needs the member's own log or answer.
        let is_from_event = finding.is_from_event;
        // Clients write into the log of a server that responds. So a grave cause needs more than
        // the log: the server is down, or reports a failure itself.
        let state_agrees = !around.responds() || SELF_REPORTED.contains(&code);
        let matches = |row: &&Advice| {
            let is_reported = row.is_for(engine, code)
                && row.fits(variant, &evidence)
                && !(is_from_event && row.critical);
            let reads_log = row.is_for(
                engine,
                if row.codes.is_empty() && WITH_LOG.contains(&code) {
                    Code::ProbeFailed
                } else {
                    code
                },
            );
            let is_logged =
                reads_log && row.fits(variant, &logged) && (state_agrees || !row.is_grave());
            (is_reported || is_logged)
                && row
                    .when
                    .iter()
                    .all(|fact| around.is_true(*fact, is_reported))
                && !row
                    .unless
                    .iter()
                    .any(|fact| around.is_true(*fact, is_reported))
                && row
                    .why
                    .iter()
                    .all(|why| around.fill(why, str::to_owned).is_some())
                && (row.options.is_empty()
                    || row
                        .options
                        .iter()
                        .any(|option| around.remedy(option).is_some()))
        };
        let mut symptoms = SYMPTOMS.iter().filter(matches);
        // A cause that its rule has computed needs no guess.
        if !matches!(finding.form, Form::Cause { .. })
            && let Some(symptom) = symptoms.next()
        {
            around.add(symptom, finding);
            for other in symptoms.filter(|other| symptom.cumulative && other.cumulative) {
                name_cause(finding, SEVERAL_REASONS);
                finding.options.extend(
                    other
                        .options
                        .iter()
                        .filter_map(|option| around.remedy(option)),
                );
            }
        }
        if finding.next.is_none()
            && finding.options.is_empty()
            && let Some(remedy) = REMEDIES.iter().find(matches)
        {
            around.add(remedy, finding);
        }
        around.offer_shell(finding);
        if let Some(member) = around.troubled() {
            member.offer_replacement(finding);
            member.offer_return(finding);
        }
        let may_return =
            |ordinal| role_reset::may_return_as_primary(database, around.set, topology, ordinal);
        if KEEP_MEMBER_DOWN.contains(&code) && around.ordinal.is_some_and(may_return) {
            let fence = |action| Remedy::new(action, around.command(Named::Repair));
            finding
                .options
                .splice(..0, around.fill(FENCE_FIRST, checked).map(fence));
        }
    }
}
