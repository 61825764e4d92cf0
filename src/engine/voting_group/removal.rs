//! The removal of a member whose vote counts until another member removes it from the cluster, after its pod is deleted.

use super::{VotingGroup, VotingMember};
use crate::engine::{Removal, RemovalRequest};
use crate::phrase::count;
use crate::plan::{
    Check, Effect, EngineCheck, Objection, ObjectionKind, Operation, Step, Timeout, Undo, Verdict, When,
};

/// Removing a member whose pod is deleted takes no time.
const TIMEOUT: Timeout = Timeout::seconds(60);

impl VotingGroup<'_> {
    /// Plans the removal. `remove_member` makes the command, which runs in another member's pod; `command_name` is its name.
    pub(in crate::engine) fn remove_after_pod_gone(
        &self,
        request: &RemovalRequest<'_>,
        command_name: &str,
        remove_member: impl Fn(&VotingMember) -> Operation,
        undo: Undo,
    ) -> Removal {
        let mut objections = self.removal_objections(request);
        let left = self.remaining_voters(request).len();
        objections.extend((left < 2).then(|| {
            let rule = "at least two servers must remain: a single one cannot remove the other";
            Objection::new("voters", ObjectionKind::Permanent, format!("{} would remain", count(left, "server")), rule)
        }));
        let member = self.report(&request.name).and_then(|own| self.member_of(own.pod));
        let after = member.zip(request.any_remaining_pod()).map(|(member, (pod, container))| {
            let name = request.name.as_str();
            let params = [("pod", name), ("id", &member.id)];
            let removed = EngineCheck::new("removed", &params, format!("{name} is no longer in the member list"));
            let description = format!("remove {name} from the member list ({command_name})");
            let effect = Effect::Command { pod, container, description, operation: remove_member(member) };
            Step { when: When::UnlessApplied, ..Step::observed(effect, Check::Engine(removed), undo, TIMEOUT) }
        });
        Removal { objections, after: after.into_iter().collect(), ..Removal::default() }
    }

    /// Evaluates whether a member was removed from the list.
    pub(in crate::engine) fn judge(&self, check: &EngineCheck) -> Verdict {
        let Some(members) = self.members.value() else { return Verdict::unknown("no server returns the member list") };
        match check.code.as_str() {
            "removed" if members.iter().any(|member| member.id == check.param("id")) => {
                Verdict::not_yet(format!("{} is still in the member list", check.param("pod")))
            }
            "removed" => Verdict::Holds,
            other => Verdict::broken(format!("there is no check named {other}")),
        }
    }
}
