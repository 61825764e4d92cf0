//! The commands that plans can run.

use crate::engine_api::operation::Parameter::{Host, Json, OneOf, Path, Word};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::script::change_argv;
use crate::plan::HELPER_INPUT;

/// Defines `evaluate`, for every script.
pub(super) const CLIENT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("server.sh"),
    include_str!("client.sh")
);

operations! {
    REMOVE = "mongodb.remove" (Host) => |args| script(include_str!("reconfigure.sh"), args);
    /// The host of the member, and its other settings.
    ADD = "mongodb.add" (Host, Json) => |args| script(include_str!("reconfigure.sh"), args);
    /// The candidate, and its rivals.
    FREEZE = "mongodb.freeze" (Host) [Host] => |args| script(include_str!("freeze.sh"), args);
    /// What becomes of the primary, the candidate, and its rivals.
    STEP_DOWN = "mongodb.step-down" (OneOf(&["freeze", "release"]), Host) [Host]
        => |args| script(include_str!("step-down.sh"), args);
    DESCRIBE = "mongodb.describe" () => |args| script(include_str!("describe.sh"), args);
    /// The name of the replica set.
    SEED = "mongodb.seed" (Word)
        => |args| in_helper_pod(include_str!("seed.sh"), &[HELPER_INPUT, args[0]]);
    /// The mount paths.
    READ_POSITION = "mongodb.read-position" () [Path]
        => |args| in_helper_pod(include_str!("read-position.sh"), args);
    /// The pods of the other members that keep their votes.
    FORCE = "mongodb.force" () [Word] => |args| script(include_str!("force.sh"), args);
    /// The pod of the member.
    RESTORE_VOTE = "mongodb.restore-vote" (Word)
        => |args| script(include_str!("restore-vote.sh"), args);
}

pub(super) const PIPES: &[(Definition, Definition)] = &[(DESCRIBE, SEED)];

fn script(text: &str, args: &[&str]) -> Vec<String> {
    change_argv(&[CLIENT, text].concat(), args)
}

fn in_helper_pod(text: &str, args: &[&str]) -> Vec<String> {
    script(&[include_str!("standalone.sh"), text].concat(), args)
}
