//! A switchover under repmgr. `repmgr standby switchover` needs SSH, so repmgrd is made to elect
//! the candidate when the primary has shut down.
//!
//! ```text
//! before   every repmgrd is active, and prefers the candidate; the proxy knows the candidate
//! (down)   the primary shuts down cleanly, and its member cannot start
//! promote  repmgrd promotes the candidate
//! after    the old primary starts again, and its start script makes it a standby; a write through
//!          the proxy succeeds
//! ```

use super::check::PromotionCheck;
use super::steps::{self, REPLICATION_TIMEOUT};
use super::{Switchover, eligibility};
use crate::engine_api::condition::Condition;
use crate::engine_api::promotion::wait_until;
use crate::engine_api::{
    ElectionDetails, FailoverManager, MemberServer, ProbeAnswers, Promotion, Rebuild,
};
use crate::engines::postgres::operations;
use crate::phrase::text;
use crate::plan::{AppliedWhen, Step, Summary, Timeout, Undo};

/// Timeout for an election, and for a proxy to notice it. Both have intervals of their own.
const ELECTION_TIMEOUT: Timeout = Timeout::seconds(300);

pub(in crate::engines::postgres) const MANAGER: FailoverManager = FailoverManager {
    is_active,
    ..FailoverManager::NONE
};

pub(super) fn is_active(answers: &ProbeAnswers<'_>) -> bool {
    let mut variables = answers
        .pods
        .iter()
        .flat_map(|pod| &pod.containers)
        .flat_map(|container| &container.env_names);
    variables.any(|name| name.starts_with("REPMGR_"))
}

pub(super) fn election(switchover: &Switchover<'_>) -> Promotion<ElectionDetails> {
    let request = switchover.request;
    let from = switchover.from;
    let to = &switchover.request.candidate;
    let primary = &from.pod.name;
    let candidate = &to.pod.name;
    let port = steps::candidate_address(switchover).port;
    let reading = |effect| {
        Step::idempotent(
            effect,
            Undo::not_needed("it only reads"),
            REPLICATION_TIMEOUT,
        )
    };
    let daemons = switchover.replicas().map(|(member, _)| {
        reading(member.poll(
            format!("check that repmgrd is active on {}", member.pod.name),
            operations::CHECK_REPMGRD.with(&[]),
        ))
    });
    let backend = request.proxy.iter().map(|proxy| {
        let proxy = proxy.host();
        reading(from.poll(
            format!("check that service/{proxy} knows {candidate}"),
            operations::CHECK_BACKEND.with(&[proxy, &port, candidate]),
        ))
    });
    let restore = |on: &MemberServer| {
        on.poll(
            "restore the priorities in repmgr",
            operations::PREFER_NODE.with(&[]),
        )
    };
    let prefer = Step::idempotent(
        from.command(
            format!("make repmgrd prefer {candidate}"),
            operations::PREFER_NODE.with(&[candidate]),
        ),
        Undo::by(restore(from), AppliedWhen::Idempotent, Vec::new()),
        REPLICATION_TIMEOUT,
    );
    let elected = wait_until(
        PromotionCheck::Primary.of(candidate, format!("repmgrd has promoted {candidate}")),
        ELECTION_TIMEOUT,
    );
    let write = request
        .proxy
        .as_ref()
        .map(|proxy| steps::write_through(to, proxy.host(), &port));
    let restored = Step::idempotent(
        restore(to),
        Undo::not_needed("they are the original ones"),
        REPLICATION_TIMEOUT,
    );
    let awaited = switchover
        .siblings
        .iter()
        .filter(|(_, server)| !server.is_delayed());
    let followed = awaited.map(|(member, _)| {
        wait_until(
            steps::streams_from(&member.pod.name, candidate),
            ELECTION_TIMEOUT,
        )
    });

    let objections = eligibility::manager_objections(switchover);
    Promotion {
        objections,
        summary: Summary::lossless(
            "writes pause until repmgrd, and then a proxy, have noticed that the primary is down",
        ),
        interim_notes: vec![text!("the start script of {primary} may re-clone it")],
        before: daemons.chain(backend).chain([prefer]).collect(),
        promote: vec![elected],
        after: [restored].into_iter().chain(followed).collect(),
        details: ElectionDetails {
            await_writes: Vec::from_iter(write.map(|step| Step {
                timeout: ELECTION_TIMEOUT,
                ..step
            })),

            may_stop: vec![
                PromotionCheck::ReadyToStop {
                    candidate: candidate.clone(),
                }
                .of(primary, format!("{candidate} streams from {primary}")),
            ],
            await_rejoin: vec![wait_until(
                steps::all_stream_from(candidate),
                Rebuild::TIMEOUT,
            )],
        },
        ..Promotion::default()
    }
}
