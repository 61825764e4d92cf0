//! The commands that change MySQL or MariaDB, or whose output another command reads.

use crate::engine_api::operation::Parameter::{self, Host, Number, OneOf, Path, Text, Word};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::script::change_argv;
use crate::plan::HELPER_INPUT;

const CLIENT: &str = concat!(include_str!("../env_or_file.sh"), include_str!("client.sh"));

pub(super) const OPENING: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("client.sh"),
    include_str!("shared-client.sh"),
    include_str!("open-client.sh")
);

/// How long Group Replication waits for running transactions, in seconds.
const GROUP_TIMEOUT_SECONDS: &str = "30";

/// The system variables that a plan may set.
const VARIABLE: Parameter = OneOf(&[
    "rpl_semi_sync_source_enabled",
    "rpl_semi_sync_master_enabled",
    "rpl_semi_sync_replica_enabled",
    "rpl_semi_sync_slave_enabled",
]);

const PERSISTENCE: Parameter = OneOf(&["persist", "running"]);
const ON_OFF: Parameter = OneOf(&["ON", "OFF"]);

/// Whether the primary has the clone plugin only for one copy.
const PLUGIN: Parameter = OneOf(&["temporary", "permanent"]);

const COPY_MYSQL: &str = concat!(
    include_str!("clone/blocked.sh"),
    include_str!("events.sh"),
    include_str!("clone/mysql.sh")
);

const LOG_FILES: &str = include_str!("kept/log-files.sh");

const EVENTS: &str = concat!(include_str!("events.sh"), include_str!("replica-events.sh"));

operations! {
    FLUSH = "mysql.flush" () => |args| script(include_str!("flush.sh"), args);
    RECONNECT = "mysql.reconnect" () => |args| on_replica(include_str!("reconnect.sh"), args);
    TEST_CONNECTION = "mysql.test-connection" (Host, Number)
        => |args| on_replica(include_str!("promotion/test-connection.sh"), args);
    MARK = "mysql.mark" (Word) [Word] => |args| script(include_str!("promotion/mark.sh"), args);
    FENCE = "mysql.fence" () => |args| script(include_str!("promotion/fence.sh"), args);
    UNFENCE = "mysql.unfence" () => |args| script(include_str!("promotion/unfence.sh"), args);
    EXECUTED_GTIDS = "mysql.executed-gtids" ()
        => |args| script(include_str!("promotion/executed-gtids.sh"), args);
    CATCH_UP = "mysql.catch-up" () => |args| script(include_str!("promotion/catch-up.sh"), args);
    SET_VARIABLES = "mysql.set-variables" () [VARIABLE, ON_OFF]
        => |args| script(include_str!("promotion/set-variables.sh"), args);
    DEMOTE = "mysql.demote" (Host, Number) [VARIABLE, ON_OFF]
        => |args| with_events(include_str!("promotion/demote.sh"), args);
    RESET_REPLICA = "mysql.reset-replica" () [VARIABLE, ON_OFF]
        => |args| script(include_str!("promotion/reset-replica.sh"), args);
    DISCONNECT_CLIENTS = "mysql.disconnect-clients" () => |args| {
        script(
            concat!(
                include_str!("../disconnect.sh"),
                include_str!("promotion/disconnect-clients.sh")
            ),
            args,
        )
    };
    PROMOTE = "mysql.promote" () => |args| script(include_str!("promotion/promote.sh"), args);
    CANCEL_PROMOTION = "mysql.cancel-promotion" ()
        => |args| script(include_str!("promotion/cancel-promotion.sh"), args);
    CHANGE_SOURCE = "mysql.change-source" (Host, Number)
        => |args| on_replica(include_str!("promotion/change-source.sh"), args);
    CREDENTIALS = "mysql.credentials" ()
        => |args| on_replica(include_str!("promotion/credentials.sh"), args);
    SAVE_CREDENTIALS = "mysql.save-credentials" ()
        => |args| script(include_str!("promotion/save-credentials.sh"), args);
    READ_SAVED_CREDENTIALS = "mysql.read-saved-credentials" ()
        => |args| script(include_str!("promotion/read-saved-credentials.sh"), args);
    CREATE_ACCOUNT = "mysql.create-account" ()
        => |args| script(include_str!("promotion/create-account.sh"), args);
    DELETE_SAVED_CREDENTIALS = "mysql.delete-saved-credentials" ()
        => |args| script(include_str!("promotion/delete-saved-credentials.sh"), args);
    DESCRIBE = "mysql.describe" () => |args| script(include_str!("promotion/describe.sh"), args);
    SET_GROUP_PRIMARY = "mysql.set-group-primary" (Word) => |args| {
        script(
            include_str!("promotion/set-group-primary.sh"),
            &[args[0], GROUP_TIMEOUT_SECONDS],
        )
    };
    STOP_WRITES = "mysql.stop-writes" (PERSISTENCE) => |args| {
        script(
            concat!(
                include_str!("promotion/stop-writes.sh"),
                include_str!("promotion/fence.sh")
            ),
            args,
        )
    };
    END_POSITION = "mysql.end-position" ()
        => |args| script(include_str!("promotion/end-position.sh"), args);
    WAIT_FOR_POSITION = "mysql.wait-for-position" ()
        => |args| script(include_str!("promotion/wait-for-position.sh"), args);
    WAIT_FOR_RECEIPT = "mysql.wait-for-receipt" ()
        => |args| script(include_str!("promotion/wait-for-receipt.sh"), args);
    PARK = "mysql.park" (OneOf(&["park", "resume"]))
        => |args| on_replica(include_str!("promotion/park.sh"), args);
    FOLLOW = "mysql.follow" () => |args| on_replica(include_str!("promotion/follow.sh"), args);
    HAND_OVER = "mysql.hand-over" () => |args| script(
        concat!(include_str!("promotion/carry-gtids.sh"), include_str!("promotion/hand-over.sh")),
        args,
    );
    KEEP_SOURCE = "mysql.keep-source" (PERSISTENCE)
        => |args| script(include_str!("promotion/keep-source.sh"), args);
    TAKE_OVER = "mysql.take-over" ()
        => |_| with_start_position(include_str!("promotion/take-over.sh"));
    START_POSITION = "mysql.start-position" () => |_| with_start_position("ok \"$first\"");
    SOURCE_OPTIONS = "mysql.source-options" ()
        => |_| with_start_position(include_str!("promotion/source-options.sh"));
    MOVE_EVENTS = "mysql.move-events" (OneOf(&["suspend", "resume", "take-over"]), ON_OFF) [Word]
        => |args| with_events(include_str!("promotion/move-events.sh"), args);
    EXPORT_CONFIGURATION = "mysql.export-configuration" (Word) [Word]
        => |args| with_variables(include_str!("configuration/export.sh"), args);
    IMPORT_CONFIGURATION = "mysql.import-configuration" (Word) [Word]
        => |args| with_variables(include_str!("configuration/import.sh"), args);
    ADOPT_CONFIGURATION = "mysql.adopt-configuration" (Word) [Word]
        => |args| with_variables(include_str!("configuration/adopt.sh"), args);
    REVERT_CONFIGURATION = "mysql.revert-configuration" ()
        => |args| with_variables(include_str!("configuration/revert.sh"), args);
    DISCARD_CONFIGURATION = "mysql.discard-configuration" ()
        => |args| with_variables(include_str!("configuration/discard.sh"), args);
    SAVE_CONFIGURATION = "mysql.save-configuration" (Word) [Word]
        => |args| with_template(include_str!("configuration/save.sh"), args);
    RESTORE_CONFIGURATION = "mysql.restore-configuration" ()
        => |args| with_template(include_str!("configuration/restore.sh"), args);
    CLONE_PLUGIN = "mysql.clone-plugin" (OneOf(&["install", "uninstall"]))
        => |args| with_variables(include_str!("clone/plugin.sh"), args);
    CLONE_WRITABLE = "mysql.clone-writable" (Host, Number, PLUGIN) [Word]
        => |args| clone(COPY_MYSQL, "ok", args);
    CLONE = "mysql.clone" (Host, Number, PLUGIN) [Word]
        => |args| clone(COPY_MYSQL, include_str!("promotion/start-read-only.sh"), args);
    SEND_BACKUP = "mariadb.send-backup" () => |args| {
        script(
            concat!(
                include_str!("clone/blocked.sh"),
                include_str!("clone/send-backup.sh")
            ),
            args,
        )
    };
    CLONE_MARIADB = "mariadb.clone" (Host, Number) [Word] => |args| {
        clone(
            include_str!("clone/mariadb.sh"),
            include_str!("promotion/start-read-only-mariadb.sh"),
            args,
        )
    };
    LIST_LOGS = "mysql.list-logs" ()
        => |args| script(&[LOG_FILES, include_str!("kept/list-logs.sh")].concat(), args);
    INSPECT_OLD_DATA = "mysql.inspect-old-data" (Path) => |args| {
        change_argv(
            &[LOG_FILES, include_str!("kept/inspect-old-data.sh")].concat(),
            &[&[HELPER_INPUT], args].concat(),
        )
    };
    LIMIT_DATA_LOSS = "mysql.limit-data-loss" (Word, Word, Number, Number) => |args| {
        limit_data_loss(
            include_str!("promotion/measure-data-loss.sh"),
            include_str!("promotion/limit-data-loss.sh"),
            args,
        )
    };
    LIMIT_DATA_LOSS_MARIADB = "mariadb.limit-data-loss" (Text, Text) => |args| {
        limit_data_loss(
            include_str!("promotion/measure-data-loss-mariadb.sh"),
            include_str!("promotion/limit-data-loss-mariadb.sh"),
            args,
        )
    };
    BOOTSTRAP_GALERA = "mysql.bootstrap-galera" ()
        => |args| script(include_str!("recovery/bootstrap-galera.sh"), args);
    BOOTSTRAP_GROUP = "mysql.bootstrap-group" ()
        => |_| in_group(include_str!("recovery/bootstrap-group.sh"));
    JOIN_GROUP = "mysql.join-group" () => |_| in_group(include_str!("recovery/join-group.sh"));
    READ_GALERA = "mysql.read-galera" () [Path]
        => |args| on_volume(include_str!("recovery/read-galera.sh"), args);
    PREPARE_GALERA = "mysql.prepare-galera" (OneOf(&["found", "join"])) [Path]
        => |args| on_volume(include_str!("recovery/prepare-galera.sh"), args);
    SEED_GALERA = "mysql.seed-galera" ()
        => |_| on_volume(include_str!("recovery/seed-galera.sh"), &[HELPER_INPUT]);
    READ_GROUP = "mysql.read-group" () [Path]
        => |args| on_volume(include_str!("recovery/read-group.sh"), args);
    RENAME_RELAY_LOGS = "mysql.rename-relay-logs" (Word, Word) [Path]
        => |args| on_volume(include_str!("recovery/rename-relay-logs.sh"), args);
    START_READ_ONLY = "mysql.start-read-only" ()
        => |_| change_argv(include_str!("promotion/start-read-only.sh"), &[HELPER_INPUT]);
    START_READ_ONLY_MARIADB = "mariadb.start-read-only" () => |_| {
        change_argv(
            &[CLIENT, include_str!("promotion/start-read-only-mariadb.sh")].concat(),
            &[HELPER_INPUT],
        )
    };
}

pub(super) const PIPES: &[(Definition, Definition)] = &[
    (CREDENTIALS, TEST_CONNECTION),
    (CREDENTIALS, DEMOTE),
    (CREDENTIALS, SAVE_CREDENTIALS),
    (DESCRIBE, CLONE),
    (DESCRIBE, SEED_GALERA),
    (DESCRIBE, CLONE_WRITABLE),
    (END_POSITION, WAIT_FOR_POSITION),
    (END_POSITION, WAIT_FOR_RECEIPT),
    (SOURCE_OPTIONS, DEMOTE),
    (START_POSITION, FOLLOW),
    (SEND_BACKUP, CLONE_MARIADB),
    (DESCRIBE, LIMIT_DATA_LOSS),
    (DESCRIBE, LIMIT_DATA_LOSS_MARIADB),
    (DESCRIBE, START_READ_ONLY_MARIADB),
    (DESCRIBE, START_READ_ONLY),
    (EXECUTED_GTIDS, CATCH_UP),
    (EXPORT_CONFIGURATION, IMPORT_CONFIGURATION),
    (EXPORT_CONFIGURATION, ADOPT_CONFIGURATION),
    (FENCE, CATCH_UP),
    (LIST_LOGS, INSPECT_OLD_DATA),
    (READ_SAVED_CREDENTIALS, DEMOTE),
    (READ_SAVED_CREDENTIALS, CREATE_ACCOUNT),
    (CREDENTIALS, CREATE_ACCOUNT),
];

pub(super) const CLEANUPS: &[Definition] = &[SET_VARIABLES];

fn script(text: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        CLIENT,
        include_str!("shared-client.sh"),
        include_str!("statements.sh"),
        text,
    ];
    change_argv(&parts.concat(), args)
}

fn on_replica(text: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        include_str!("receiver.sh"),
        include_str!("replication-login.sh"),
        text,
    ];
    script(&parts.concat(), args)
}

fn with_events(text: &str, args: &[&str]) -> Vec<String> {
    script(&[EVENTS, text].concat(), args)
}

fn with_variables(text: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        include_str!("configuration/variables.sh"),
        include_str!("configuration/values.sh"),
        text,
    ];
    with_events(&parts.concat(), args)
}

fn with_template(text: &str, args: &[&str]) -> Vec<String> {
    with_variables(
        &[include_str!("configuration/template.sh"), text].concat(),
        args,
    )
}

fn in_group(text: &str) -> Vec<String> {
    script(&[include_str!("recovery/group.sh"), text].concat(), &[])
}

/// The script of a helper pod that works on a data directory.
fn on_volume(text: &str, args: &[&str]) -> Vec<String> {
    change_argv(
        &[include_str!("recovery/data-directory.sh"), text].concat(),
        args,
    )
}

fn with_start_position(text: &str) -> Vec<String> {
    script(
        &[include_str!("promotion/start-position.sh"), text].concat(),
        &[],
    )
}

/// The script of a helper pod that fills an empty volume, and then configures its server to start
/// read-only. The last arguments name empty files for the data directory.
fn clone(copy: &str, start_read_only: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        CLIENT,
        include_str!("clone/start.sh"),
        copy,
        include_str!("clone/finish.sh"),
        start_read_only,
    ];
    change_argv(&parts.concat(), &[&[HELPER_INPUT], args].concat())
}

/// The script of a helper pod that runs `measure` on the data directory which its input names, and
/// then `limit`.
fn limit_data_loss(measure: &str, limit: &str, args: &[&str]) -> Vec<String> {
    let start = format!(
        "wait_for_input {HELPER_INPUT}\ngiven_dir=$(cut -d ' ' -f 3- {HELPER_INPUT})\n\
         measure() {{\n"
    );
    let end = "}\nmeasured=$(measure \"$@\")\n";
    change_argv(&[&start, measure, end, limit].concat(), args)
}
