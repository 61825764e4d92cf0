//! Scheduled events are disabled on replicas, and stay so after a promotion. A replica does not
//! even record which of them are enabled on its source.
//! <https://dev.mysql.com/doc/refman/8.4/en/replication-features-invoked.html>

use super::Switchover;
use super::steps::COMMAND_TIMEOUT;
use crate::engine_api::operation::Parameter;
use crate::engine_api::{MemberServer, Promotion};
use crate::engines::mysql::clients::ENABLE_EVENTS;
use crate::engines::mysql::operations;
use crate::engines::mysql::server::{Event, Server};
use crate::model::Namespace;
use crate::phrase::{Text, few, text};
use crate::plan::{AppliedWhen, Operation, Step, Undo};

/// Disables the events before the fence, and enables them on the new primary after the pause.
pub(super) fn carry<Details>(switchover: &Switchover<'_>, promotion: &mut Promotion<Details>) {
    let primary = switchover.primary;
    let names: Vec<&String> = enabled(primary).map(|event| &event.name).collect();
    if names.is_empty() && enabled(switchover.candidate).next().is_none() {
        return;
    }

    if !names.is_empty() {
        promotion.interim_notes.push(text!(
            "scheduled events skip the runs that are due during the switchover: {}",
            few(&names)
        ));
        // A group stops their writes with `super_read_only`, and may elect this member again.
        if !primary.is_group_member() {
            promotion.before.push(suspend(switchover.from, primary));
        }
    }

    let new_primary = switchover.request.new_primary();
    let effect = new_primary.poll(
        format!(
            "enable the same scheduled events on {} as before",
            new_primary.pod.name
        ),
        operation("take-over", primary),
    );
    let undo = Undo::not_needed("events run on the current primary");
    promotion
        .after
        .push(Step::idempotent(effect, undo, COMMAND_TIMEOUT));
}

/// Names the events that will not run on `primary` with the data of `server`, and how to enable
/// them. Only the user knows whether somebody had disabled one.
pub(super) fn disabled_notes(
    namespace: &Namespace,
    primary: &MemberServer,
    server: &Server,
) -> Vec<Text> {
    let pod = &primary.pod.name;
    let mut arguments = Vec::new();
    let mut legend = Vec::new();
    for event in server.events.iter().filter(|event| !event.is_enabled) {
        if Parameter::Name.accepts(&event.name) && !event.name.ends_with("...") {
            arguments.push(event.name.as_str());
        } else if Parameter::Name.accepts(&event.id) {
            arguments.push(event.id.as_str());
            legend.push(format!("{} for {}", event.id, event.name));
        }
    }
    let Ok(enable) = ENABLE_EVENTS.call(&arguments) else {
        return Vec::new();
    };

    let mut notes = vec![text!(
        "scheduled events do NOT run on {pod}; leave out any that were disabled on purpose, and \
         run {}",
        enable.line(pod, namespace)
    )
    .essential()];
    if !legend.is_empty() {
        notes.push(text!("that command has {}", few(&legend)));
    }
    notes
}

fn suspend(member: &MemberServer, primary: &Server) -> Step {
    let name = &member.pod.name;
    let effect = member.poll(
        format!("disable the scheduled events on {name}, and wait for running ones"),
        operation("suspend", primary),
    );
    let revert = member.poll(
        format!("enable the scheduled events on {name} again"),
        operation("resume", primary),
    );
    let undo = Undo::by(revert, AppliedWhen::Idempotent, Vec::new());
    Step::idempotent(effect, undo, COMMAND_TIMEOUT)
}

fn operation(action: &str, primary: &Server) -> Operation {
    let scheduler = if primary.is_on("event_scheduler") {
        "ON"
    } else {
        "OFF"
    };
    let mut arguments = vec![action, scheduler];
    arguments.extend(enabled(primary).map(|event| event.id.as_str()));
    operations::MOVE_EVENTS.with(&arguments)
}

fn enabled(server: &Server) -> impl Iterator<Item = &Event> {
    server.events.iter().filter(|event| event.is_enabled)
}
