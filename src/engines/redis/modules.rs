//! The modules that the official image of Redis 8 passes as arguments. After a `CONFIG REWRITE`, by
//! a sentinel or a person, the configuration file has them too, and the server cannot start again.
//! <https://github.com/redis/redis/issues/14178>

use std::collections::BTreeMap;

use super::operations;
use super::server::Server;
use crate::engine_api::MemberServer;
use crate::plan::{Step, Timeout, Undo};

/// Timeout for editing one small file.
const TIMEOUT: Timeout = Timeout::seconds(60);

/// Where the next start of a server finds the modules of its image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BundledModules {
    /// Not in its arguments, or it has no writable configuration file.
    Unaffected,
    /// Only in its arguments, until the next `CONFIG REWRITE`.
    Arguments,
    /// In its arguments and in its configuration file.
    Repeated,
}

impl BundledModules {
    pub(super) fn of(parts: &BTreeMap<&str, &str>) -> Self {
        match parts.get("bundled-modules").copied() {
            Some("arguments") => Self::Arguments,
            Some("repeated") => Self::Repeated,
            Some(_) | None => Self::Unaffected,
        }
    }
}

/// The step that lets a server start again, if it could not.
pub(super) fn before_stop(member: &MemberServer, server: &Server) -> Option<Step> {
    (server.bundled_modules == BundledModules::Repeated).then(|| remove_repeated(member))
}

/// The steps after a failover by Sentinel, which runs `CONFIG REWRITE` on these members.
pub(super) fn after_rewrite<'s>(
    members: impl Iterator<Item = (&'s MemberServer, &'s Server)>,
) -> Vec<Step> {
    members
        .filter(|(_, server)| server.bundled_modules != BundledModules::Unaffected)
        .map(|(member, _)| remove_repeated(member))
        .collect()
}

fn remove_repeated(member: &MemberServer) -> Step {
    let effect = member.command(
        format!(
            "remove the loadmodule lines of CONFIG REWRITE on {}: its arguments load these modules",
            member.pod.name
        ),
        operations::REMOVE_REPEATED_MODULES.with(&[]),
    );
    let undo = Undo::not_needed("the server cannot start with these lines");
    Step::idempotent(effect, undo, TIMEOUT)
}
