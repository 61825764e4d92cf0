//! The adopted data has its own users and passwords, which the pod may not have.

use crate::engine_api::clients::Observation;
use crate::model::PodName;
use crate::planner::Situation;

/// What to change if the server of a member runs, and rejects the login of its pod.
pub fn login_fix(situation: &Situation<'_>, member: &PodName) -> Option<String> {
    let server = situation.topology.member(member)?;
    if let Some(obstacle) = &server.obstacle
        && let Some(variable) = obstacle.missing_user_variable()
    {
        return Some(format!(
            "set {variable} in the pod template to the superuser of the adopted data"
        ));
    }

    // The probe for roles may need no password inside the pod.
    let outputs = situation.snapshot.probes.iter();
    let rejects_clients = Observation::all(outputs.filter(|output| output.pod == *member))
        .iter()
        .any(|observation| matches!(observation, Observation::Rejected { sessions: 0, .. }));
    if server.rejects_login || rejects_clients {
        return Some("give the pod the user and the password of the adopted data".to_owned());
    }
    None
}
