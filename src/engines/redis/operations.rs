//! The commands that change a server or a sentinel, or whose output another command reads.

use super::CLIENT;
use crate::engine_api::operation::Parameter::{
    self, Host, Name, Number, OneOf, Optional, Path, Text, Word,
};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::script::change_argv;
use crate::plan::HELPER_INPUT;

pub(super) const CHANGE: &str = concat!(include_str!("settings.sh"), include_str!("change.sh"));
pub(super) const DATA_FILES: &str = concat!(
    include_str!("started-empty.sh"),
    include_str!("data-files.sh")
);
pub(super) const WRITES: &str = include_str!("writes.sh");
pub(super) const SNAPSHOTS: &str = concat!(
    include_str!("child-process.sh"),
    include_str!("last-snapshot.sh")
);
const OWN_NODES: &str = concat!(
    include_str!("../recipients.sh"),
    include_str!("own-nodes.sh")
);
const FORGET: &str = include_str!("forget.sh");
const MEET: &str = include_str!("meet.sh");
const SLOTS: &str = concat!(include_str!("../recipients.sh"), include_str!("slots.sh"));
const MODULES: &str = include_str!("modules.sh");
const ENTRIES: &str = concat!(
    include_str!("configuration/tables.sh"),
    include_str!("configuration/values.sh")
);

const NEED: Parameter = OneOf(&["required", "optional"]);

operations! {
    REJOIN = "redis.rejoin-cluster" (Host, Word, Optional(&Word))
        => |args| server(&[OWN_NODES, MEET, include_str!("rejoin.sh")].concat(), args);
    REMOVE_NODE = "redis.remove-node" (Word)
        => |args| server(&[OWN_NODES, FORGET, include_str!("remove-node.sh")].concat(), args);
    /// The pod of the new node, and the IDs of the nodes that it replaces.
    REPLACE_NODE = "redis.replace-node" (Name) [Word] => |args| {
        server(&[OWN_NODES, FORGET, MEET, include_str!("replace-node.sh")].concat(), args)
    };
    /// The node ID of the master, and those of the masters that get its slots.
    SPREAD_SLOTS = "redis.spread-slots" (Word, Word) [Word]
        => |args| server(&[SLOTS, include_str!("spread-slots.sh")].concat(), args);
    /// The new master.
    TAKE_SLOTS = "redis.take-slots" (Host)
        => |args| server(&[SLOTS, include_str!("take-slots.sh")].concat(), args);
    JOIN_CLUSTER = "redis.join-cluster" (Host, OneOf(&["master", "replica"]))
        => |args| server(&[OWN_NODES, MEET, include_str!("join-cluster.sh")].concat(), args);
    /// The new master.
    COPY_FUNCTIONS = "redis.copy-functions" (Host)
        => |args| server(include_str!("copy-functions.sh"), args);
    RESET_SENTINEL = "redis.reset-sentinel" (Text)
        => |args| sentinel(include_str!("reset-sentinel.sh"), args);
    TEST_CONNECTION = "redis.test-connection" (Host, Number)
        => |args| after_login(include_str!("promotion/test-connection.sh"), args);
    TEST_LOGIN = "redis.test-login" (Host, Number)
        => |args| after_login(include_str!("promotion/test-login.sh"), args);
    EXPORT_CONFIGURATION = "redis.export-configuration" (Word) [Word]
        => |args| with_entries(include_str!("configuration/export.sh"), args);
    IMPORT_CONFIGURATION = "redis.import-configuration" (Word) [Word]
        => |args| with_entries(include_str!("configuration/import.sh"), args);
    ADOPT_CONFIGURATION = "redis.adopt-configuration" (Word) [Word]
        => |args| on_new_member(include_str!("configuration/adopt.sh"), args);
    /// Like `ADOPT_CONFIGURATION`, for a member that must not get clients without the entries.
    COPY_CONFIGURATION = "redis.copy-configuration" (Word) [Word]
        => |args| on_new_member("", args);
    REVERT_CONFIGURATION = "redis.revert-configuration" ()
        => |args| with_entries(include_str!("configuration/revert.sh"), args);
    DISCARD_CONFIGURATION = "redis.discard-configuration" ()
        => |args| server(include_str!("configuration/discard.sh"), args);
    SAVE_CONFIGURATION = "redis.save-configuration" (Word) [Word]
        => |args| with_entries(include_str!("configuration/save.sh"), args);
    RESTORE_CONFIGURATION = "redis.restore-configuration" () => restore;
    SAVE_ROLE = "redis.save-role" () => |args| server(include_str!("promotion/save-role.sh"), args);
    REMOVE_REPEATED_MODULES = "redis.remove-repeated-modules" ()
        => |args| server(&[MODULES, include_str!("remove-repeated-modules.sh")].concat(), args);
    AWAIT_TAKEOVER = "redis.await-takeover" (Host, Number)
        => |args| server(include_str!("promotion/await-takeover.sh"), args);
    SWITCHOVER = "redis.switchover" (Host, Number, Number, Host)
        => |args| server(include_str!("promotion/switchover.sh"), args);
    CANCEL_SWITCHOVER = "redis.cancel-switchover" ()
        => |args| server(include_str!("promotion/cancel-switchover.sh"), args);
    CHANGE_MASTER = "redis.change-master" (Host, Number)
        => |args| server(include_str!("promotion/change-master.sh"), args);
    DISCONNECT_CLIENTS = "redis.disconnect-clients" () => |args| {
        server(
            concat!(
                include_str!("../disconnect.sh"),
                include_str!("promotion/disconnect-clients.sh")
            ),
            args,
        )
    };
    PROMOTE = "redis.promote" () => |args| server(include_str!("promotion/promote.sh"), args);
    CHECK_STILL_REPLICA = "redis.check-still-replica" (Optional(&Word))
        => |args| server(include_str!("promotion/check-still-replica.sh"), args);
    DEMOTE = "redis.demote" (Host, Number, Host, Number)
        => |args| server(include_str!("promotion/demote.sh"), args);
    FOLLOW = "redis.follow" (Host, Number) => |args| server(include_str!("follow.sh"), args);
    ROLE = "redis.role" () => |args| server(include_str!("promotion/role.sh"), args);
    CONFIGURE_REPLICA = "redis.configure-replica" (Path, Host, Number) => |args| {
        change_argv(
            include_str!("promotion/configure-replica.sh"),
            &[&[HELPER_INPUT], args].concat(),
        )
    };
    SHOW_CONFIG = "redis.show-config" ()
        => |args| server(&[MODULES, include_str!("show-config.sh")].concat(), args);
    SEED_CONFIG = "redis.seed-config" (Path, Host, Number, Word)
        => |args| change_argv(include_str!("seed-config.sh"), &[&[HELPER_INPUT], args].concat());
    SHOW_HISTORY = "redis.show-history" () => |args| server(include_str!("show-history.sh"), args);
    /// The snapshot, and the configuration file if that is on the volume.
    INSPECT_OLD_DATA = "redis.inspect-old-data" (Path) [Path] => |args| {
        change_argv(include_str!("inspect-old-data.sh"), &[&[HELPER_INPUT], args].concat())
    };
    CLUSTER_FAILOVER = "redis.cluster-failover" ()
        => |args| server(include_str!("promotion/cluster-failover.sh"), args);
    CLUSTER_FAILOVER_FORCE = "redis.cluster-failover-force" ()
        => |_| server(include_str!("promotion/cluster-failover.sh"), &["FORCE"]);
    CLUSTER_FAILOVER_TAKEOVER = "redis.cluster-failover-takeover" ()
        => |_| server(include_str!("promotion/cluster-failover.sh"), &["TAKEOVER"]);
    PREPARE_FILES = "redis.prepare-files" (OneOf(&["yes", "no"]))
        => |args| server(include_str!("promotion/prepare-files.sh"), args);
    SAVE_SNAPSHOT = "redis.save-snapshot" ()
        => |args| server(include_str!("promotion/save-snapshot.sh"), args);
    WRITE_AOF = "redis.write-aof" () => |args| server(include_str!("promotion/write-aof.sh"), args);
    /// Only stored runs have it.
    SAVE_AT_SHUTDOWN = "redis.save-at-shutdown" ()
        => |args| server(include_str!("save-at-shutdown.sh"), args);
    SAVE_BEFORE_STOP = "redis.save-before-stop" (NEED, OneOf(&["sentinels", "none"]))
        => |args| with_files(include_str!("save-before-stop.sh"), args);
    CONTINUE_WRITES = "redis.continue-writes" ()
        => |args| with_files(include_str!("continue-writes.sh"), args);
    SAVE_CANDIDATE = "redis.save-candidate" (NEED)
        => |args| with_files(include_str!("promotion/save-candidate.sh"), args);
    DROP_SPARE = "redis.drop-spare" () => |args| after_start(include_str!("drop-spare.sh"), args);
    WRITE_SPARE = "redis.write-spare" (OneOf(&["aof", "snapshot"]), NEED)
        => |args| with_files(include_str!("write-spare.sh"), args);
    COUNT_KEYS = "redis.count-keys" ()
        => |args| server(&[DATA_FILES, include_str!("count-keys.sh")].concat(), args);
    CHECK_KEYS = "redis.check-keys"
        (Text, OneOf(&["yes", "no"]), OneOf(&["current", "older"]))
        => |args| after_start(include_str!("check-keys.sh"), args);
    SET_MASTER = "redis.set-master" (Host, Number)
        => |args| server(concat!(include_str!("promotion/set-master.sh"), "ok"), args);
    UNSET_MASTER = "redis.unset-master" ()
        => |args| server(concat!(include_str!("promotion/set-master.sh"), "ok"), args);
    STAY_MASTER = "redis.stay-master" () => |args| {
        server(
            concat!(
                include_str!("promotion/set-master.sh"),
                include_str!("promotion/stay-master.sh"),
                "ok"
            ),
            args,
        )
    };
    SET_PRIORITY = "redis.set-priority" (Number)
        => |args| server(include_str!("promotion/set-priority.sh"), args);
    FENCE = "redis.fence" (Number) [Number]
        => |args| with_writes(include_str!("promotion/fence.sh"), args);
    UNFENCE = "redis.unfence" (Number)
        => |args| with_writes(include_str!("promotion/unfence.sh"), args);
    DEMOTE_AND_UNFENCE = "redis.demote-and-unfence" (Number, Host, Number)
        => |args| with_writes(include_str!("promotion/unfence.sh"), args);
    RESET_OUTSIDE_SENTINELS = "redis.reset-outside-sentinels" (Text)
        => |args| outside(include_str!("reset-outside-sentinels.sh"), args);
    OUTSIDE_SENTINEL_FAILOVER = "redis.outside-sentinel-failover" (Text) => |args| {
        outside(
            concat!(
                "use_sentinel \"${sentinels%%[[:space:]]*}\" || failed \"a sentinel: $refusal\"\n",
                include_str!("promotion/sentinel-failover.sh")
            ),
            args,
        )
    };
    SENTINEL_FAILOVER = "redis.sentinel-failover" (Text)
        => |args| sentinel(include_str!("promotion/sentinel-failover.sh"), args);
}

pub(super) const PIPES: &[(Definition, Definition)] = &[
    (EXPORT_CONFIGURATION, IMPORT_CONFIGURATION),
    (EXPORT_CONFIGURATION, ADOPT_CONFIGURATION),
    (EXPORT_CONFIGURATION, COPY_CONFIGURATION),
    (ROLE, CONFIGURE_REPLICA),
    (ROLE, FOLLOW),
    (SHOW_HISTORY, INSPECT_OLD_DATA),
    (SHOW_CONFIG, SEED_CONFIG),
];

pub(super) const CLEANUPS: &[Definition] = &[SET_PRIORITY, UNFENCE];

fn server(text: &str, args: &[&str]) -> Vec<String> {
    script(text, "server", args)
}

fn after_login(text: &str, args: &[&str]) -> Vec<String> {
    server(&[include_str!("promotion/login.sh"), text].concat(), args)
}

fn with_writes(text: &str, args: &[&str]) -> Vec<String> {
    server(&[WRITES, text].concat(), args)
}

fn with_files(text: &str, args: &[&str]) -> Vec<String> {
    with_writes(&[DATA_FILES, SNAPSHOTS, text].concat(), args)
}

fn after_start(text: &str, args: &[&str]) -> Vec<String> {
    with_files(&[include_str!("after-start.sh"), text].concat(), args)
}

fn with_entries(text: &str, args: &[&str]) -> Vec<String> {
    server(&[DATA_FILES, ENTRIES, text].concat(), args)
}

fn on_new_member(on_failure: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        include_str!("configuration/new-member.sh"),
        on_failure,
        include_str!("configuration/import.sh"),
    ];
    with_entries(&parts.concat(), args)
}

fn restore(_: &[&str]) -> Vec<String> {
    let parts = [
        include_str!("configuration/never-fail.sh"),
        CLIENT,
        CHANGE,
        DATA_FILES,
        ENTRIES,
        include_str!("configuration/restore.sh"),
    ];
    change_argv(&parts.concat(), &["server"])
}

/// A script in the container of a server, for the sentinels in other pods.
fn outside(text: &str, args: &[&str]) -> Vec<String> {
    server(
        &[
            include_str!("../recipients.sh"),
            include_str!("sentinels.sh"),
            include_str!("each-sentinel.sh"),
            text,
        ]
        .concat(),
        args,
    )
}

fn sentinel(text: &str, args: &[&str]) -> Vec<String> {
    script(text, "sentinel", args)
}

fn script(text: &str, process: &str, args: &[&str]) -> Vec<String> {
    let parts = [CLIENT, CHANGE, text];
    change_argv(&parts.concat(), &[&[process], args].concat())
}
