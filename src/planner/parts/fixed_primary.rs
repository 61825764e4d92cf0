//! Whether the installation ties the role of the primary to one name. If so, `promote` exchanges
//! volumes, and the other commands stop the primary without a switchover.

use super::clients::{check_route, governing};
use super::members::is_first_ordinal;
use super::volume_pairs::are_exchangeable;
use super::{pooler, role_reset};
use crate::engine_api::PrivilegedAccounts;
use crate::model::{Objection, Overrides, PodName, Rule};
use crate::planner::Situation;
use crate::planner::situation::pod_or_template;

/// Why the installation allows no other primary than this one, whatever the state of its members
/// is.
pub(crate) fn why_primary_stays(
    situation: &Situation<'_>,
    primary: &PodName,
    overrides: &Overrides,
) -> Option<String> {
    let has_others = situation
        .rows()
        .any(|row| row.wanted && row.pod != *primary);
    // Another manager may promote a member while the primary is down.
    if !situation.topology.has_manual_roles() || !has_others || situation.other_manager().is_some()
    {
        return None;
    }
    let reasons = overrides.remaining(check_other_primary(situation, primary, None));
    reasons.into_iter().next().map(|why| why.reason)
}

/// Why no other member can be the primary in this installation, whatever the state of its members
/// is. Empty if one can.
pub(crate) fn check_other_primary(
    situation: &Situation<'_>,
    primary: &PodName,
    successor: Option<&PodName>,
) -> Vec<Objection> {
    let mut reasons = Vec::from_iter(role_reset::check_fixed_roles(situation));

    if let Some(route) = situation.routes.to(primary).value() {
        let pod = pod_or_template(situation, primary);
        reasons.extend(check_route(situation, route, &pod));
        reasons.extend(governing::check_names(situation, route, &pod, successor));
    }
    reasons.extend(pooler::check_follow(situation, primary));

    // A start script that sets roles makes the first ordinal the primary. If another member has
    // that role, there is no such script.
    let set = situation.set_of(primary.as_str());
    if is_first_ordinal(situation, primary) {
        let members = situation
            .rows()
            .filter(|row| row.wanted)
            .map(|row| &row.pod);
        let changes_role =
            |pod: &&PodName| *pod == primary || successor.is_none_or(|successor| *pod == successor);
        reasons.extend(role_reset::check_roles_last(
            situation,
            members.filter(changes_role),
        ));
    }

    if let Some(promoter) = &situation.engine.promoter {
        reasons.extend(
            situation.with_answers(|answers| (promoter.why_primary_stays)(answers, set, primary)),
        );
    }
    reasons.extend(
        check_privileged_accounts(situation, primary, successor)
            .or_else(|| check_manifest_is_harmless(situation, primary)),
    );
    reasons
}

/// Refuses to make a running primary a replica that would accept the writes of privileged accounts.
/// A job may use the name of its pod and connect only once a night, so no session is evidence. It
/// applies only if an exchange can keep that name with the primary.
pub(crate) fn check_privileged_accounts(
    situation: &Situation<'_>,
    primary: &PodName,
    successor: Option<&PodName>,
) -> Option<Objection> {
    // Manifests and jobs name the first member, so the role may always return there.
    let returns = !is_first_ordinal(situation, primary)
        && successor.is_none_or(|pod| is_first_ordinal(situation, pod));
    if returns || !situation.topology.has_manual_roles() || situation.other_manager().is_some() {
        return None;
    }
    let find = situation.engine.promoter.as_ref()?.privileged_accounts;
    let PrivilegedAccounts { names, privileges } =
        situation.with_answers(|answers| find(answers, primary))?;

    // A replica that is still to be added gets the same kind of volumes as the primary.
    let is_candidate = |pod: &&PodName| match successor {
        Some(successor) => *pod == successor,
        None => *pod != primary || situation.is_alone(),
    };
    let members = situation.rows().filter(|row| row.wanted);
    let mut candidates = members.map(|row| &row.pod).filter(is_candidate);
    if !candidates.any(|candidate| are_exchangeable(situation, primary, candidate)) {
        return None;
    }

    let reason = format!(
        "other pods can log in as {names}, whose writes read_only would not stop on {primary} as a \
         replica (without {privileges} there, a switchover is faster)"
    );
    let objection = Rule::FormerPrimary
        .permanent(reason)
        .requirement("no client may write to the former primary");
    Some(objection.fix(format!(
        "revoke {privileges} from every account that can log in from another host"
    )))
}

/// The manifest of a Service names the first member, and may be applied again at any time. That
/// must stop writes, and not send them to a replica. This weaker rule remains for a failover, and
/// where no exchange is possible.
fn check_manifest_is_harmless(situation: &Situation<'_>, primary: &PodName) -> Option<Objection> {
    if !is_first_ordinal(situation, primary) {
        return None;
    }
    let route = situation.routes.to(primary);
    let service = &route.value()?.repointable.first()?.meta.name;
    let find_evidence = situation.engine.promoter.as_ref()?.privileged_clients;
    let evidence = situation.with_answers(|answers| find_evidence(answers, primary))?;
    let reason = format!(
        "the manifest of service/{service} would send clients back to it, and {evidence}, whom \
         read_only does not stop"
    );
    let fix = "let the application log in without SUPER and READ_ONLY ADMIN";
    Some(Rule::FormerPrimary.permanent(reason).fix(fix))
}
