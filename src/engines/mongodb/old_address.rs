//! A replica set of one member whose configuration has the address of an earlier pod.

use super::Answer;
use super::clients::READDRESS_MEMBER;
use crate::engine_api::answer::identifier;
use crate::model::{Call, Code, Command, Finding, Pod, Severity, Workload};

pub(super) fn find(workload: &Workload, pod: &Pod, answer: &Answer) -> Option<Finding> {
    let hello = &answer.hello;
    if hello.is_writable_primary
        || hello.secondary
        || workload.replicas != 1
        || workload.service.is_empty()
    {
        return None;
    }
    let [member] = &answer.configuration.as_ref().ok()?.members[..] else {
        return None;
    };
    let (host, _) = member.host.rsplit_once(':')?;
    if hello.me.is_some() || pod.is_host(host) {
        return None;
    }

    let meta = &pod.meta;
    let repair = READDRESS_MEMBER.without_arguments();
    let exec = repair.line(&meta.name, &meta.namespace);
    Some(
        Finding::new(
            Severity::Critical,
            Code::MemberNotServing,
            pod,
            "is not in the configuration of its replica set",
        )
        .evidence(format!("the only member there is {}", identifier(host)))
        .why("nothing can be read or written")
        .option(
            "replace that address with the DNS name of the pod; the data is kept",
            Command::from(Call::Line(exec)),
        ),
    )
}
