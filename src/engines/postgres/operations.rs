//! The commands that change PostgreSQL, or whose output another command reads.

use super::pgbouncer;
use crate::engine_api::operation::Parameter::{Host, Number, OneOf, Optional, Path, Text, Word};
use crate::engine_api::operation::{Definition, operations};
use crate::engine_api::script::change_argv;
use crate::plan::HELPER_INPUT;

/// Seconds that the candidate waits for the end of the old primary's WAL.
const WAL_END_TIMEOUT_SECONDS: u32 = 20;

/// Seconds that a promotion may take.
const PROMOTE_TIMEOUT_SECONDS: u32 = 60;

/// The end of the WAL that a standby has.
const RECEIVED_WAL: &str = "greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())";

const SUSPEND_ARCHIVING: &str = include_str!("archive/suspend.sh");

/// Finds the container's own server, and defines the encoding of connection strings.
const SERVER: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("server.sh"),
    include_str!("hex.sh")
);

operations! {
    CREATE_SLOTS = "postgres.create-slots" (Word) [Word] => |names| sql(&format!(
        "SELECT pg_create_physical_replication_slot(required.name, true) FROM {} WHERE NOT EXISTS \
         (SELECT FROM pg_replication_slots WHERE slot_name = required.name)",
        required(names)
    ));
    /// These slots retain WAL only from their first use.
    CREATE_UNUSED_SLOTS = "postgres.create-unused-slots" (Word) [Word] => |names| sql(&format!(
        "SELECT pg_create_physical_replication_slot(required.name) FROM {} WHERE NOT EXISTS \
         (SELECT FROM pg_replication_slots WHERE slot_name = required.name)",
        required(names)
    ));
    DROP_SLOTS = "postgres.drop-slots" (Word) [Word] => |names| sql(&format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots JOIN {} ON slot_name \
         = required.name WHERE NOT active",
        required(names)
    ));
    DROP_OUTSIDE_SLOTS = "postgres.drop-outside-slots" (OneOf(&["drop", "synchronize"])) [Word]
        => |args| script(include_str!("promotion/drop-outside-slots.sh"), args);
    SET_AWAITED_SLOTS = "postgres.set-awaited-slots" (Optional(&Word))
        => |args| script(include_str!("promotion/set-awaited-slots.sh"), args);
    WAIT_FOR_ARCHIVER = "postgres.wait-for-archiver" ()
        => |args| script(include_str!("archive/wait.sh"), args);
    VERIFY_ARCHIVER = "postgres.verify-archiver" ()
        => |args| script(include_str!("archive/verify.sh"), args);
    TRANSFER_WAL = "postgres.transfer-wal" () => |args| {
        script(
            concat!(
                include_str!("archive/transfer.sh"),
                include_str!("archive/from-standby.sh")
            ),
            args,
        )
    };
    MARK_ARCHIVE_GAP = "postgres.mark-archive-gap" (Number, OneOf(&["quiet", "warn"]))
        => |args| timeline_script(include_str!("archive/mark-gap.sh"), args);
    ARCHIVE_TIMELINE = "postgres.archive-timeline" ()
        => |args| timeline_script(include_str!("archive/begin-timeline.sh"), args);
    RECORD_ARCHIVE_GAP = "postgres.record-archive-gap" ()
        => |args| gap_script(include_str!("archive/record-gap.sh"), args);
    REPORT_ARCHIVE_GAP = "postgres.report-archive-gap" ()
        => |args| gap_script(include_str!("archive/report-gap.sh"), args);
    SET_SYNC_STANDBYS = "postgres.set-sync-standbys" (Optional(&Text))
        => |args| script(include_str!("promotion/set-sync-standbys.sh"), args);
    RESTORE_SYNC_STANDBYS = "postgres.restore-sync-standbys" ()
        => |args| script(include_str!("promotion/restore-sync-standbys.sh"), args);
    EXPORT_CONFIGURATION = "postgres.export-configuration" (Word) [Word]
        => |args| configuration_script(include_str!("configuration/export.sh"), args);
    IMPORT_CONFIGURATION = "postgres.import-configuration" (Word) [Word]
        => |args| configuration_script(include_str!("configuration/import.sh"), args);
    REVERT_CONFIGURATION = "postgres.revert-configuration" ()
        => |args| configuration_script(include_str!("configuration/revert.sh"), args);
    DISCARD_CONFIGURATION = "postgres.discard-configuration" ()
        => |args| script(include_str!("configuration/discard.sh"), args);
    SHOW_CONNINFO = "postgres.show-conninfo" ()
        => |args| script(include_str!("promotion/show-conninfo.sh"), args);
    CONFIGURE_STANDBY = "postgres.configure-standby"
        (Host, Number, Word, Optional(&Word), OneOf(&["fast", "safe"]))
        => |args| {
            script(
                concat!(
                    include_str!("promotion/next-start.sh"),
                    include_str!("promotion/configure-standby.sh")
                ),
                args,
            )
        };
    TAKE_PLACE = "postgres.take-place" (OneOf(&["copy", "keep"]), Optional(&Word)) => |args| {
        script(
            concat!(
                include_str!("promotion/next-start.sh"),
                include_str!("promotion/take-place.sh")
            ),
            args,
        )
    };
    RESTORE_PRIMARY = "postgres.restore-primary" ()
        => |args| script(include_str!("promotion/restore-primary.sh"), args);
    STOP = "postgres.stop" () [Text]
        => |args| script(include_str!("promotion/stop.sh"), &[&["now"], args].concat());
    STOP_ON_REQUEST = "postgres.stop-on-request" ()
        => |_| script(include_str!("promotion/stop.sh"), &["on-request"]);
    CHECKPOINT = "postgres.write-checkpoint" ()
        => |args| script(include_str!("preconditions/checkpoint.sh"), args);
    CHECK_UNLOGGED = "postgres.check-unlogged-tables" ()
        => |args| script(include_str!("preconditions/check-unlogged.sh"), args);
    CATCH_UP = "postgres.end-blocking-queries" () => |_| {
        script(
            include_str!("preconditions/catch-up.sh"),
            &[include_str!("promotion/end-conflicts.sql")],
        )
    };
    TEST_RESTORE_COMMAND = "postgres.test-restore-command" ()
        => |args| script(include_str!("promotion/test-restore-command.sh"), args);
    DISCONNECT_CLIENTS = "postgres.disconnect-clients" () => |args| {
        script(
            concat!(
                include_str!("../disconnect.sh"),
                include_str!("promotion/disconnect-clients.sh")
            ),
            args,
        )
    };
    PROMOTE = "postgres.promote" () => |_| promote_after("", "");
    PROMOTE_AT_WAL_END = "postgres.promote-at-wal-end" ()
        => |_| promote_after("", &wait_for_wal_end(RECEIVED_WAL));
    PROMOTE_AFTER_SHUTDOWN = "postgres.promote-after-shutdown" ()
        => |_| promote_after(SUSPEND_ARCHIVING, &wait_for_wal_end("NULL::pg_lsn"));
    CANCEL_PROMOTION = "postgres.cancel-promotion" ()
        => |args| script(include_str!("promotion/cancel-promotion.sh"), args);
    CHANGE_PRIMARY = "postgres.change-primary" (Host, Number, Optional(&Word))
        => |args| script(include_str!("promotion/change-primary.sh"), args);
    WAIT_FOR_STANDBY = "postgres.wait-for-standby" ()
        => |args| script(include_str!("promotion/wait-for-standby.sh"), args);
    CLEAN_UP_STANDBY = "postgres.clean-up-standby" () [Word]
        => |args| script(include_str!("promotion/clean-up-standby.sh"), args);
    VERIFY_WRITE = "postgres.verify-write" (Host, Number)
        => |args| script(include_str!("promotion/verify-write.sh"), args);
    CHECK_REPMGRD = "postgres.check-repmgrd" ()
        => |args| script(include_str!("promotion/check-repmgrd.sh"), args);
    PREFER_NODE = "postgres.prefer-node" () [Word]
        => |args| script(include_str!("promotion/prefer-node.sh"), args);
    CHECK_BACKEND = "postgres.check-backend" (Host, Number, Word)
        => |args| script(include_str!("promotion/check-backend.sh"), args);
    CONNINFO = "postgres.conninfo" (Host, Number, Word)
        => |args| script(include_str!("promotion/conninfo.sh"), args);
    REJOIN = "postgres.rejoin" (Path, Host, Number, Optional(&Word)) [Text, Number] => |args| {
        helper_script(
            concat!(
                include_str!("promotion/wal.sh"),
                include_str!("archive/gap.sh"),
                include_str!("archive/transfer.sh"),
                include_str!("archive/before-rejoin.sh"),
                include_str!("own-start.sh"),
                include_str!("promotion/rejoin.sh"),
                include_str!("archive/after-rejoin.sh")
            ),
            r#"report "$method""#,
            args,
        )
    };
    WAL_END = "postgres.wal-end" () => |args| script(include_str!("promotion/wal-end.sh"), args);
    LIMIT_DATA_LOSS = "postgres.limit-data-loss" (Path, Number, Number) => |args| {
        stopped_data_script(
            concat!(
                include_str!("promotion/wal.sh"),
                include_str!("promotion/limit-data-loss.sh")
            ),
            args,
        )
    };
    VERIFY_POOLS = "postgres.verify-pools"
        (Optional(&Word), Host, Number, Word) [Word, Host, Number, Word]
        => |args| pgbouncer::script(include_str!("pgbouncer/verify.sh"), args);
    PAUSE_POOLS = "postgres.pause-pools"
        (Number, Number, Optional(&Word), Host, Number, Word) [Word, Host, Number, Word]
        => |args| pgbouncer::script(include_str!("pgbouncer/pause.sh"), args);
    RESUME_POOLS = "postgres.resume-pools"
        (Number, OneOf(&["new-address", "same-address"]), Optional(&Word), Host, Number, Word)
        [Word, Host, Number, Word]
        => |args| pgbouncer::script(include_str!("pgbouncer/resume.sh"), args);
    DISCONNECT_POOLS = "postgres.disconnect-pools" (Optional(&Word)) [Word]
        => |args| pgbouncer::script(include_str!("pgbouncer/disconnect.sh"), args);
    CLONE = "postgres.clone" (Path, Host, Number, Optional(&Word)) [Path]
        => |args| helper_script(include_str!("clone.sh"), "ok", args);
    OLDEST_WAL = "postgres.oldest-wal" () => |args| script(include_str!("oldest-wal.sh"), args);
    /// The data directory.
    INSPECT_OLD_DATA = "postgres.inspect-old-data" (Path) [OneOf(&["slot"])]
        => |args| stopped_data_script(include_str!("inspect-old-data.sh"), args);
}

pub(super) const PIPES: &[(Definition, Definition)] = &[
    (CONNINFO, CLONE),
    (CONNINFO, REJOIN),
    (EXPORT_CONFIGURATION, IMPORT_CONFIGURATION),
    (OLDEST_WAL, INSPECT_OLD_DATA),
    (SHOW_CONNINFO, CONFIGURE_STANDBY),
    (SHOW_CONNINFO, TAKE_PLACE),
    (TRANSFER_WAL, RECORD_ARCHIVE_GAP),
    (WAL_END, LIMIT_DATA_LOSS),
];

pub(super) const CLEANUPS: &[Definition] = &[DROP_SLOTS, RESTORE_SYNC_STANDBYS];

/// A script that prepares the data directory of a standby in a helper pod. `result` is its last
/// command.
fn helper_script(text: &str, result: &str, args: &[&str]) -> Vec<String> {
    let parts = [
        SERVER,
        include_str!("promotion/connect-helper.sh"),
        include_str!("base-backup.sh"),
        text,
        include_str!("promotion/finish-standby.sh"),
        result,
    ];
    let (common, own) = args.split_at(4);
    change_argv(&parts.concat(), &[common, &[HELPER_INPUT], own].concat())
}

/// A script that only reads the data directory `args[0]` of a stopped member, in a helper pod.
fn stopped_data_script(text: &str, args: &[&str]) -> Vec<String> {
    let text = [include_str!("stopped-data.sh"), text].concat();
    change_argv(&text, &[&[HELPER_INPUT], args].concat())
}

fn script(text: &str, args: &[&str]) -> Vec<String> {
    change_argv(&[SERVER, include_str!("settings.sh"), text].concat(), args)
}

fn configuration_script(text: &str, args: &[&str]) -> Vec<String> {
    let functions = concat!(
        include_str!("configuration/tables.sh"),
        include_str!("configuration/values.sh")
    );
    script(&[functions, text].concat(), args)
}

fn gap_script(text: &str, args: &[&str]) -> Vec<String> {
    script(&[include_str!("archive/gap.sh"), text].concat(), args)
}

fn timeline_script(text: &str, args: &[&str]) -> Vec<String> {
    gap_script(&[include_str!("archive/timeline.sh"), text].concat(), args)
}

fn sql(statements: &str) -> Vec<String> {
    script(include_str!("run.sh"), &[statements])
}

/// A table of slot names.
fn required(names: &[&str]) -> String {
    format!("(VALUES ('{}')) AS required (name)", names.join("'), ('"))
}

/// Waits until the last record of a standby is a shutdown checkpoint after the position `earliest`.
fn wait_for_wal_end(earliest: &str) -> String {
    include_str!("promotion/wait-for-wal-end.sql")
        .replace("{earliest}", earliest)
        .replace("{seconds}", &WAL_END_TIMEOUT_SECONDS.to_string())
}

/// Promotes a standby after the script `prepare` and the statements `wait`.
fn promote_after(prepare: &str, wait: &str) -> Vec<String> {
    let promote = include_str!("promotion/promote.sql")
        .replace("{seconds}", &PROMOTE_TIMEOUT_SECONDS.to_string());
    let [wait, promote] = [wait, &promote].map(|text| {
        text.replace(
            "{end conflicts}",
            include_str!("promotion/end-conflicts.sql"),
        )
    });
    let text = [prepare, include_str!("promotion/promote.sh")].concat();
    script(&text, &[&wait, &promote])
}
