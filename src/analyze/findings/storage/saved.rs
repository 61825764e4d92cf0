//! The copies that `debug` has kept.

use crate::analyze::facts::context::SetContext;
use crate::model::{Code, Finding, Request, SavedCopy, SavedState, Severity, Subject};
use crate::phrase::{kubectl, text};

pub(crate) fn find(context: &SetContext<'_>, findings: &mut Vec<Finding>) {
    for claim in context.index.saved_claims() {
        if claim.meta.deleting.is_none()
            && let Some(copy) = SavedCopy::of(claim, context.workload)
        {
            findings.push(describe(context, &copy));
        }
    }
}

fn describe(context: &SetContext<'_>, copy: &SavedCopy<'_>) -> Finding {
    let set = context.workload;
    let member = &copy.member;
    let is_down = context
        .ordinal_of(member)
        .is_some_and(|ordinal| ordinal.wanted && !ordinal.is_ready());
    // A short screen omits notes, but after a failed repair the copy is the way out.
    let severity = if is_down {
        Severity::Warning
    } else {
        Severity::Note
    };
    let with_predicate = |predicate: String| {
        Finding::new(
            severity,
            Code::VolumeRetained,
            Subject::Claim(copy.claim.name()),
            predicate,
        )
    };

    let contents = format!("has the files of {member} from before `debug`");
    let finding = if copy.state == SavedState::Partial {
        with_predicate(format!("has an incomplete copy of {member}")).why("it cannot be restored")
    } else if copy.claim.meta.created < set.meta.created {
        with_predicate(contents).why("`undo` cannot restore it: the StatefulSet was recreated")
    } else {
        let undo = kubectl(
            "stateful undo {} --run {} -n {}",
            &[&set.meta.name, &copy.run, &set.meta.namespace],
        );
        with_predicate(format!("{contents}, for `undo`")).why(text!(
            "{} restores them; that erases all later writes, and needs --allow data-loss",
            undo
        ))
    };

    if is_down {
        return finding.option(format!("keep the copy until {member} works"), None);
    }
    finding.option(
        "if the database has all data, delete the copy",
        context.plugin(Request::Cleanup(set.name())),
    )
}
