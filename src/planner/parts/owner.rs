//! The objection of the operator or the deployment tool that manages a StatefulSet.

use crate::analyze::facts::Owner;
use crate::model::{Objection, Rule};
use crate::phrase::Text;
use crate::planner::Situation;

/// The part of a database that a plan changes.
#[derive(Clone, Copy)]
pub(crate) enum Touched<'t> {
    /// They restart.
    Pods,
    /// The pods get a new one.
    Template,
    /// A member gets another node, or other volumes.
    Placement,
    /// This function fills in the operator's command for a switchover.
    Roles(&'t dyn Fn(&Text) -> Text),
    Replicas,
    /// All PVCs of a template get another size or class.
    Volumes,
    /// A setting that the resource of an operator has too.
    Setting(&'t str),
    /// The StatefulSet, which Argo CD or Flux would revert with this risk.
    Manifest(&'t str),
}

/// Refuses a change that the owner would revert, or react to.
pub(crate) fn check(situation: &Situation<'_>, touched: Touched<'_>) -> Option<Objection> {
    // A restart covers all StatefulSets of the database.
    if matches!(touched, Touched::Pods | Touched::Template) {
        let mut owners = situation.sets.iter().flat_map(|(_, head)| &head.owner);
        return owners.find_map(|owner| judge(owner, touched));
    }
    judge(situation.database.head.owner.as_ref()?, touched)
}

fn judge(owner: &Owner, touched: Touched<'_>) -> Option<Objection> {
    let refuse = |rule: Rule, requirement: &str| {
        let reason = format!("managed by {} ({})", owner.title, owner.by);
        rule.permanent(reason).requirement(requirement)
    };
    let restarts = || refuse(Rule::Owner, "the operator restarts its members");
    let is_operator = owner.reverts && !owner.is_gitops;
    let manages_pods = is_operator && !owner.leaves_pods;
    let sets = |setting: &str, field: Option<&String>| {
        let elsewhere = format!("{setting} in the operator's resource");
        let fix = format!("change {}", field.unwrap_or(&elsewhere));
        refuse(Rule::Owner, &format!("the operator sets {setting}")).fix(fix)
    };
    match touched {
        Touched::Pods => manages_pods.then(|| {
            let own_way = owner.restart.clone();
            let fix = own_way.unwrap_or_else(|| "use the restart of the operator".into());
            restarts().fix(fix).under(Rule::Operator)
        }),
        Touched::Template => is_operator.then(|| {
            restarts().fix(
                "change the template through the operator's resource; the operator then replaces \
                 the pods",
            )
        }),
        Touched::Placement => manages_pods.then(|| {
            refuse(
                Rule::Operator,
                "an operator has its own procedure for moving members, and may react while the pod \
                 is down",
            )
        }),
        Touched::Roles(fill_in) => owner.switch.as_ref().map(|switch| {
            let rule = "the operator would revert the roles, or create a second primary";
            refuse(Rule::Owner, rule).fix(fill_in(switch))
        }),
        Touched::Replicas => owner.reverts.then(|| {
            let objection = refuse(Rule::Owner, "a change of the replicas would be reverted");
            with_way_to_scale(objection, owner)
        }),
        Touched::Volumes => manages_pods.then(|| sets("the volumes", owner.volumes.as_ref())),
        Touched::Setting(setting) => is_operator.then(|| sets(setting, None)),
        Touched::Manifest(risk) => (owner.reverts && owner.is_gitops).then(|| {
            let source = owner.instead.as_deref().unwrap_or("its source");
            let fix = format!(
                "in this order: suspend its synchronization, repeat this command with --allow \
                 revert, put the new values into {source}, and resume the synchronization"
            );
            refuse(Rule::Gitops, risk).fix(fix)
        }),
    }
}

fn with_way_to_scale(objection: Objection, owner: &Owner) -> Objection {
    let objection = match &owner.instead {
        _ if owner.only_grows => objection.fix(format!(
            "{} can only add members: create a new, smaller cluster instead",
            owner.title
        )),
        Some(instead) => objection.fix(format!("change {instead}")),
        None => objection,
    };
    if owner.is_gitops {
        objection.under(Rule::Gitops)
    } else {
        objection
    }
}
