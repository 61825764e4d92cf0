//! A server in a crash loop runs for a moment at each attempt. A plan must not depend on whether it
//! is made in that moment.

use crate::analyze::is_crashing;
use crate::model::PodName;
use crate::planner::Situation;

/// Whether the server does not run, or only for the moment between two crashes.
pub(crate) fn is_server_down(situation: &Situation<'_>, member: &PodName) -> bool {
    let Some(pod) = situation.pod(member) else {
        return true;
    };
    let server = situation.container_of(member);
    if !pod.runs(&server) {
        return true;
    }
    !situation.topology.has_role(member) && is_crashing(situation.snapshot, pod, &server)
}
