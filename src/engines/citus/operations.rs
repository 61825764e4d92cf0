//! The statements that change `pg_dist_node` or move shards. A node is given as host and port.

use crate::engine_api::operation::Parameter::{Host, Number};
use crate::engine_api::operation::operations;
use crate::engine_api::script::change_argv;

/// Runs a statement that changes something. If the connection is lost (exit code 2), it is unknown
/// what was changed.
const SCRIPT: &str = concat!(
    include_str!("../env_or_file.sh"),
    include_str!("../postgres/server.sh"),
    include_str!("run.sh"),
    "run \"$1\" || case $? in 2) unknown ;; *) failed ;; esac\nok\n"
);

const STOP_REBALANCE: &str = "DO $$ BEGIN PERFORM pg_catalog.citus_rebalance_stop(); EXCEPTION \
    WHEN OTHERS THEN NULL; END $$";

operations! {
    DRAIN = "citus.drain" (Host, Number) => |node| {
        on_coordinator(&[&rebalance(
            node,
            false,
            "pg_catalog.citus_rebalance_start(drain_only := true)",
        )])
    };
    ALLOW_SHARDS = "citus.allow-shards" (Host, Number) => |node| {
        on_coordinator(&[
            STOP_REBALANCE,
            &rebalance(node, true, "pg_catalog.citus_rebalance_start()"),
        ])
    };
    ADD_NODE = "citus.add-node" (Host, Number) => |node| {
        on_coordinator(&[&format!(
            "SELECT pg_catalog.citus_add_node({})",
            address(node)
        )])
    };
    REMOVE_NODE = "citus.remove-node" (Host, Number) => |node| {
        on_coordinator(&[&format!(
            "SELECT pg_catalog.citus_remove_node({})",
            address(node)
        )])
    };
    UPDATE_WORKER = "citus.update-worker" (Number, Host, Number)
        => |args| on_coordinator(&[&update_node(args)]);
    /// The coordinator itself cannot be reached through `pg_dist_node`, which still has its old
    /// name.
    UPDATE_COORDINATOR = "citus.update-coordinator" (Number, Host, Number) => |args| {
        change_argv(
            SCRIPT,
            &[&format!("SET statement_timeout = 0; {}", update_node(args))],
        )
    };
}

fn address(node: &[&str]) -> String {
    format!("'{}', {}", node[0], node[1])
}

/// Gives the node with the ID in the first argument another address. Sessions that wait for a
/// frozen primary never release their locks, so those that still block the change after two seconds
/// are ended.
fn update_node(args: &[&str]) -> String {
    format!(
        "SELECT pg_catalog.citus_update_node({}, {}, true, 2000)",
        args[0],
        address(&args[1..])
    )
}

/// Sets `shouldhaveshards` and starts the rebalancer, in one transaction.
fn rebalance(node: &[&str], allowed: bool, start: &str) -> String {
    // One column: `run_command_on_coordinator` returns only one.
    format!(
        "SELECT (pg_catalog.citus_set_node_property({}, 'shouldhaveshards', {allowed}), {start})",
        address(node)
    )
}

/// Runs statements on the coordinator, from any server, and fails with the first error. They must
/// qualify their functions: their session has the `search_path` that the owner of the database has
/// set.
fn on_coordinator(statements: &[&str]) -> Vec<String> {
    let literals: Vec<String> = statements
        .iter()
        .map(|one| format!("'{}'", one.replace('\'', "''")))
        .collect();
    let block = format!(
        "SET statement_timeout = 0; DO $do$ DECLARE statement text; outcome record; BEGIN FOREACH \
         statement IN ARRAY ARRAY[{}] LOOP SELECT * INTO outcome FROM \
         run_command_on_coordinator(statement); IF NOT outcome.success THEN RAISE EXCEPTION '%', \
         outcome.result; END IF; END LOOP; END $do$",
        literals.join(", ")
    );
    change_argv(SCRIPT, &[&block])
}
