//! The commands that plans can run.

use crate::engine::operation::Parameter::{Host, Json, OneOf, Word};
use crate::engine::operation::{Definition, operations};
use crate::engine::script::change_argv;
use crate::plan::HELPER_INPUT;

/// Defines `evaluate`, for every script.
pub(super) const CLIENT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"));

operations! {
    REMOVE = "mongodb.remove" (Host) => |args| script(include_str!("reconfigure.sh"), args);
    /// The host of the member, and its other settings.
    ADD = "mongodb.add" (Host, Json) => |args| script(include_str!("reconfigure.sh"), args);
    /// The candidate, and its rivals.
    FREEZE = "mongodb.freeze" (Host) [Host] => |args| script(include_str!("freeze.sh"), args);
    /// What becomes of the primary, the candidate, and its rivals.
    STEP_DOWN = "mongodb.step-down" (OneOf(&["hold", "release"]), Host) [Host] => |args| script(include_str!("step-down.sh"), args);
    DESCRIBE = "mongodb.describe" () => |args| script(include_str!("describe.sh"), args);
    /// The name of the replica set.
    SEED = "mongodb.seed" (Word) => |args| script(include_str!("seed.sh"), &[HELPER_INPUT, args[0]]);
}

pub(super) const PIPES: &[(Definition, Definition)] = &[(DESCRIBE, SEED)];

fn script(text: &str, args: &[&str]) -> Vec<String> {
    change_argv(&[CLIENT, text].concat(), args)
}
