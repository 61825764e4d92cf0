//! The steps that precede every method of a switchover.

use super::Switchover;
use super::failover_command::COMMAND_TIMEOUT;
use crate::engine_api::MemberServer;
use crate::engines::redis::operations;
use crate::plan::{Step, Undo};

/// Tests a new login of each replica at its future master. An open connection proves nothing: it
/// outlives a change of the password.
pub(super) fn test_logins<'m>(
    switchover: &Switchover<'_>,
    replicas: impl Iterator<Item = &'m MemberServer>,
    master: &MemberServer,
) -> Vec<Step> {
    let Some(host) = &master.host else {
        return Vec::new();
    };
    // Replicas may use a port other than the one that the master reports, for TLS.
    let Some(upstream) = &switchover.candidate.upstream else {
        return Vec::new();
    };
    if !switchover.primary.has_password && !switchover.candidate.has_password {
        return Vec::new();
    }

    let test = |replica: &MemberServer| {
        let effect = replica.command(
            format!(
                "check that {} can log in to {}",
                replica.pod.name, master.pod.name
            ),
            operations::TEST_LOGIN.with(&[host, &upstream.port]),
        );
        let undo = Undo::not_needed("it only tests the login");
        Step::idempotent(effect, undo, COMMAND_TIMEOUT)
    };
    replicas.map(test).collect()
}
