//! The requests to Patroni's REST API. Their arguments are names of members.

use serde_json::json;

use crate::engine_api::operation::Parameter::{Optional, Word};
use crate::engine_api::operation::operations;
use crate::engine_api::script::change_argv;

/// Concatenates the scripts of a command.
macro_rules! script {
    ($($name:literal),+) => {
        concat!(
            include_str!("../env_or_file.sh"),
            include_str!("client.sh"),
            $(include_str!(concat!("promotion/", $name))),+
        )
    };
}

operations! {
    TEST_API_ACCESS = "patroni.test-api-access" ()
        => |args| change_argv(script!("post.sh", "test-api-access.sh"), args);
    SWITCHOVER = "patroni.switchover" (Word, Word) => |args| {
        let body = json!({"leader": args[0], "candidate": args[1]}).to_string();
        change_argv(
            script!(
                "../../postgres/server.sh",
                "require-streaming.sh",
                "post.sh",
                "leader.sh",
                "switchover.sh"
            ),
            &[args[0], args[1], &body],
        )
    };
    WAIT_FOR_SWITCHOVER_EXPIRY = "patroni.wait-for-switchover-expiry" (Word, Word)
        => |args| change_argv(script!("leader.sh", "wait-for-switchover-expiry.sh"), args);
    FAILOVER = "patroni.failover" (Word) => |args| {
        let body = json!({"candidate": args[0]}).to_string();
        change_argv(script!("post.sh", "leader.sh", "failover.sh"), &[args[0], &body])
    };
    WAIT_FOR_FAILOVER_EXPIRY = "patroni.wait-for-failover-expiry" (Word)
        => |args| change_argv(script!("leader.sh", "wait-for-failover-expiry.sh"), args);
    WAIT_FOR_REPLICAS = "patroni.wait-for-replicas" (Word, Optional(&Word))
        => |args| change_argv(script!("wait-for-replicas.sh"), args);
}
